//! The builder that configures, formats and starts a test quorum. See [`Voters::of`].

use crate::machine::{
    ADMIN_OR_RELAY_PORT_OFFSET, HTTP_PORT_OFFSET, MachineLock, PEER_PORT_OFFSET, PortBlock,
    needs_file_system_override,
};
use crate::network::Network;
use crate::program::own_quorate;
use crate::settings::Settings;
use crate::timeouts::FailureDetection;
use crate::voters::{CommandFactory, CommandHook, Node, ServerSetup, StartupMode, Voters};
use quorate_raft::NodeId;
use std::error::Error;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// The default cluster id for formatted data directories.
pub const CLUSTER_ID: &str = "testbed";

/// The parameters of [`Voters::format`]. The builder from [`Voters::of`] has more options.
pub struct Layout<'a> {
    /// The binary that the voters run. `None` selects [`own_quorate`](crate::own_quorate).
    pub program: Option<&'a Path>,
    /// The directory for the voters' data. Any existing contents are deleted.
    pub directory: &'a Path,
    /// The number of voters. Their ids start at 1.
    pub voters: u16,
    /// An optional proxy network between the voters, used to inject partitions and delays.
    pub network: Option<Network>,
    /// Additional `KEY=VALUE` settings for every voter.
    pub settings: &'a [String],
    /// The flush method passed to `quorate format`. `None` selects `parallel`.
    pub flush_method: Option<&'a str>,
}

impl Voters {
    /// Describes a quorum for a test. Its nodes run `quorate start`, have ids from 1, and wait for
    /// a share of the machine. Failure detection is off, unless there is only one voter, which no
    /// other node could replace.
    #[must_use]
    pub fn servers(voters: u16) -> VotersBuilder {
        let mut builder = Self::of(voters).among_few();
        builder.startup_mode = StartupMode::Start;
        if voters > 1 {
            builder.failure_detection = FailureDetection::Off;
        }
        builder
    }

    /// Describes a quorum of fixed voters with ids from 1 and default timeouts. Its nodes run
    /// `quorate format` and `quorate server`, and do not wait for a share of the machine.
    #[must_use]
    pub fn of(voters: u16) -> VotersBuilder {
        VotersBuilder {
            voters,
            observers: 0,
            startup_mode: StartupMode::Formatted,
            failure_detection: FailureDetection::Default,
            binary_path: None,
            directory: None,
            cluster_id: CLUSTER_ID.to_owned(),
            flush_method: "parallel".to_owned(),
            network: None,
            settings: Vec::new(),
            command_hook: None,
            custom_node_commands: Vec::new(),
            acquire_machine_lock: None,
            uses_ports_of_fixtures: false,
            has_http: false,
        }
    }

    /// Formats a data directory for each voter, without starting any of them.
    ///
    /// # Errors
    /// Returns an error if the binary is missing, formatting fails, or no ports are free.
    pub fn format(layout: Layout<'_>) -> Result<Self, Box<dyn Error>> {
        // Data left by an earlier run belongs to a different quorum.
        let _ = fs::remove_dir_all(layout.directory);
        let mut voters = Self::of(layout.voters)
            .directory(layout.directory)
            .flush_method(layout.flush_method.unwrap_or("parallel"))
            .setting(layout.settings.join("\n"));
        if let Some(program) = layout.program {
            voters = voters.program(program);
        }
        if let Some(network) = layout.network {
            voters = voters.network(network);
        }
        voters.format()
    }
}

/// A builder for a [`Voters`] cluster.
pub struct VotersBuilder {
    voters: u16,
    observers: u16,
    startup_mode: StartupMode,
    failure_detection: FailureDetection,
    binary_path: Option<PathBuf>,
    directory: Option<PathBuf>,
    cluster_id: String,
    flush_method: String,
    network: Option<Network>,
    has_http: bool,
    /// Additional settings, each with the node it applies to. `None` means all nodes.
    settings: Vec<(Option<NodeId>, String)>,
    command_hook: Option<CommandHook>,
    custom_node_commands: Vec<(NodeId, CommandFactory)>,
    acquire_machine_lock: Option<fn() -> io::Result<MachineLock>>,
    uses_ports_of_fixtures: bool,
}

impl VotersBuilder {
    /// Gives each node an HTTP API.
    #[must_use]
    pub fn http(mut self) -> Self {
        self.has_http = true;
        self
    }

    /// Uses `quorate format`, `quorate server` and fixed voters instead of `quorate start`.
    #[must_use]
    pub fn preformatted_static_voters(mut self) -> Self {
        self.startup_mode = StartupMode::Formatted;
        self
    }

    /// Chooses how the nodes detect failures. An explicit [`Self::setting`] takes precedence.
    #[must_use]
    pub fn failure_detection(mut self, detection: FailureDetection) -> Self {
        self.failure_detection = detection;
        self
    }

    /// Sets the number of non-voting nodes. Their ids follow those of the voters.
    #[must_use]
    pub fn observers(mut self, count: u16) -> Self {
        self.observers = count;
        self
    }

    /// Sets the binary that the nodes run. Defaults to [`own_quorate`].
    #[must_use]
    pub fn program(mut self, path: impl Into<PathBuf>) -> Self {
        self.binary_path = Some(path.into());
        self
    }

    /// Sets the directory for data, configuration and log files. Defaults to a temporary directory
    /// next to the binary.
    #[must_use]
    pub fn directory(mut self, path: impl Into<PathBuf>) -> Self {
        self.directory = Some(path.into());
        self
    }

    /// Sets the cluster id used to format the data directories. Defaults to [`CLUSTER_ID`].
    #[must_use]
    pub fn cluster_id(mut self, id: &str) -> Self {
        id.clone_into(&mut self.cluster_id);
        self
    }

    /// Sets the value of `quorate format --flush-method`. Defaults to `parallel`.
    #[must_use]
    pub fn flush_method(mut self, name: &str) -> Self {
        name.clone_into(&mut self.flush_method);
        self
    }

    /// Routes traffic between the nodes through `network`, so that a test can partition them. The
    /// nodes then have no admin listeners, because the relays use those ports.
    #[must_use]
    pub fn network(mut self, network: Network) -> Self {
        self.network = Some(network);
        self
    }

    /// Adds `KEY=VALUE` settings, one per line, to the configuration of every node.
    #[must_use]
    pub fn setting(mut self, setting: impl Into<String>) -> Self {
        self.settings.push((None, setting.into()));
        self
    }

    /// Adds `KEY=VALUE` settings, one per line, to the configuration of node `id`.
    #[must_use]
    pub fn setting_of(mut self, id: NodeId, setting: impl Into<String>) -> Self {
        self.settings.push((Some(id), setting.into()));
        self
    }

    /// Sets the data directory of node `id`, for example to put it on a failing disk.
    #[must_use]
    pub fn data_dir(self, id: NodeId, path: &Path) -> Self {
        self.setting_of(id, format!("log.dirs={}", path.display()))
    }

    /// Sets a callback that adjusts each `quorate` command before it runs, for example to change
    /// the user, set resource limits or block system calls.
    #[must_use]
    pub fn prepare(mut self, prepare: impl Fn(&mut Command) + Send + Sync + 'static) -> Self {
        self.command_hook = Some(Box::new(prepare));
        self
    }

    /// Runs a different application as node `id`. `command` builds its command line from the path
    /// of the configuration file. The node's data directory is created but not formatted.
    #[must_use]
    pub fn other_program(
        mut self,
        id: NodeId,
        command: impl Fn(&Path) -> Command + Send + Sync + 'static,
    ) -> Self {
        self.custom_node_commands.push((id, Arc::new(command)));
        self
    }

    /// Makes the quorum wait for a share of the machine. See [`MachineLock::acquire`].
    #[must_use]
    pub fn among_few(mut self) -> Self {
        self.acquire_machine_lock = Some(MachineLock::acquire);
        self
    }

    /// Makes the quorum wait for exclusive use of the machine. See [`MachineLock::acquire_alone`].
    #[must_use]
    pub fn alone(mut self) -> Self {
        self.acquire_machine_lock = Some(MachineLock::acquire_alone);
        self
    }

    /// Puts the nodes at the addresses that stored fixtures have. See [`PortBlock::of_fixtures`].
    #[must_use]
    pub fn ports_of_fixtures(mut self) -> Self {
        self.uses_ports_of_fixtures = true;
        self
    }

    /// Writes the configuration files, without formatting or starting any node.
    ///
    /// # Errors
    /// Returns an error if the binary is missing, no ports are free, or a file cannot be written.
    pub fn configure(self) -> Result<Voters, Box<dyn Error>> {
        let machine = self.acquire_machine_lock.map(|lock| lock()).transpose()?;
        let binary_path = match &self.binary_path {
            Some(program) => program.clone(),
            None => own_quorate()?,
        };
        let mut cluster = match &self.directory {
            Some(directory) => Voters::in_directory(directory, "voter-", machine)?,
            None => {
                let parent = binary_path
                    .parent()
                    .ok_or("the program is in no directory")?;
                Voters::temporary(parent, "voter-", machine)?
            }
        };
        if self.uses_ports_of_fixtures {
            cluster.ports = PortBlock::of_fixtures()?;
        }
        let ids = 1..=NodeId::from(self.voters + self.observers);
        let node = |id| self.configure_node(id, cluster.directory(), cluster.base_port());
        cluster.node_setup = ServerSetup {
            binary_path,
            startup_mode: self.startup_mode,
            nodes: ids.map(node).collect::<Result<_, _>>()?,
            voter_count: usize::from(self.voters),
            command_hook: self.command_hook,
        };
        cluster.network = self.network;
        Ok(cluster)
    }

    /// Writes the configuration of a node, and puts a relay in front of it if there is a network.
    fn configure_node(
        &self,
        id: NodeId,
        directory: &Path,
        base: u16,
    ) -> Result<Node, Box<dyn Error>> {
        let port = |id: NodeId| base + id as u16 - 1;
        let (client, peer) = (port(id), port(id) + PEER_PORT_OFFSET);
        let (distance, admin, advertised) = match &self.network {
            None => {
                let admin = format!("127.0.0.1:{}", client + ADMIN_OR_RELAY_PORT_OFFSET);
                (PEER_PORT_OFFSET, admin, String::new())
            }
            Some(network) => {
                let relay = client + ADMIN_OR_RELAY_PORT_OFFSET;
                network.relay(relay, id, peer)?;
                let advertised =
                    format!("CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{relay}");
                (ADMIN_OR_RELAY_PORT_OFFSET, "none".to_owned(), advertised)
            }
        };
        let address = |id| format!("127.0.0.1:{}", port(id) + distance);
        let voter = |id| format!("{id}@{}", address(id));
        let voters: Vec<_> = (1..=NodeId::from(self.voters)).map(voter).collect();
        let mut settings = Settings::default();
        settings.set(&format!(
            "node.id={id}\nprocess.roles=controller\ncontroller.quorum.voters={}\n\
             listeners=CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}\n\
             advertised.listeners={advertised}\ncontroller.listener.names=CONTROLLER\n\
             log.dirs={}\nadmin.listener={admin}",
            voters.join(","),
            directory.join(format!("voter-{id}")).display(),
        ))?;
        if self.startup_mode == StartupMode::Start && id > NodeId::from(self.voters) {
            // This is what `quorate start --join` configures.
            let servers = Vec::from_iter((1..=NodeId::from(self.voters)).map(address)).join(",");
            settings.set("controller.quorum.voters=")?;
            settings.set(&format!("controller.quorum.bootstrap.servers={servers}"))?;
        }
        if self.has_http {
            settings.set(&format!(
                "http.listener=127.0.0.1:{}",
                client + HTTP_PORT_OFFSET
            ))?;
        }
        for (key, value) in self.failure_detection.settings() {
            settings.set(&format!("{key}={value}"))?;
        }
        if needs_file_system_override(directory) {
            settings.set("log.dirs.any.file.system=true")?;
        }
        let more = self.settings.iter();
        for (_, more) in more.filter(|(of, _)| of.is_none_or(|of| of == id)) {
            settings.set(more)?;
        }
        let config_path = directory.join(format!("voter-{id}.properties"));
        fs::write(&config_path, settings.to_string())?;
        let other = self.custom_node_commands.iter().find(|(of, _)| *of == id);
        if let (Some(_), Some(data)) = (other, settings.get("log.dirs")) {
            fs::create_dir_all(data)?;
        }
        Ok(Node {
            id,
            settings,
            config_path,
            custom_command: other.map(|(_, make)| Arc::clone(make)),
            last_start_unix_ms: 0,
        })
    }

    /// Configures the nodes and formats their data directories, without starting them.
    ///
    /// # Errors
    /// Returns an error if [`Self::configure`] or formatting fails, or if the nodes are set up to
    /// run `quorate start`, which needs no formatting.
    pub fn format(self) -> Result<Voters, Box<dyn Error>> {
        if self.startup_mode == StartupMode::Start {
            return Err("`quorate start` needs no formatting. Call configure() instead".into());
        }
        let (cluster_id, method) = (self.cluster_id.clone(), self.flush_method.clone());
        let voters = self.configure()?;
        voters.format_nodes(&cluster_id, &method)?;
        Ok(voters)
    }

    /// Starts all nodes and waits until a leader has committed.
    ///
    /// # Errors
    /// See [`Self::format`] and [`Voters::start_all`].
    pub fn start(self) -> Result<Voters, Box<dyn Error>> {
        let mut voters = match self.startup_mode {
            StartupMode::Start => self.configure()?,
            StartupMode::Formatted => self.format()?,
        };
        voters.start_all()?;
        Ok(voters)
    }
}
