//! What quorum to make: see [`Voters::of`].

use crate::machine::{
    MachineLock, PEER_PORT_DISTANCE, PortBlock, THIRD_PORT_DISTANCE, needs_any_file_system,
};
use crate::network::Network;
use crate::program::own_quorate;
use crate::settings::Settings;
use crate::voters::{MakeCommand, Node, Prepare, Voters};
use quorate_raft::NodeId;
use std::error::Error;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The cluster that voters belong to if nothing else is said.
pub const CLUSTER_ID: &str = "testbed";

/// What quorum to make. [`Voters::of`] has more choices.
pub struct Layout<'a> {
    /// Program to start voters with; `None`: [`own_quorate`](crate::own_quorate).
    pub program: Option<&'a Path>,
    /// Where the voters keep their data. It is emptied first.
    pub directory: &'a Path,
    /// How many there are, with ids from 1.
    pub voters: u16,
    /// What stands between them, if they can be cut off from each other.
    pub network: Option<Network>,
    /// `KEY=VALUE` for the configuration of each, beside its addresses.
    pub settings: &'a [String],
    /// How their logs are flushed, as `quorate format` is told: to try the methods out takes it two
    /// seconds for each voter. `None`: the default, which `quorate dev` has as well.
    pub flush_method: Option<&'a str>,
}

impl Voters {
    /// So many voters, with ids from 1, and with ports and directories of their own.
    #[must_use]
    pub fn of(voters: u16) -> VotersBuilder {
        VotersBuilder {
            voters,
            observers: 0,
            program: None,
            directory: None,
            cluster_id: CLUSTER_ID.to_owned(),
            flush_method: "parallel".to_owned(),
            network: None,
            settings: Vec::new(),
            prepare: Box::new(|_| ()),
            others: Vec::new(),
            lock: None,
        }
    }

    /// Formats a directory for each voter; none runs yet.
    ///
    /// # Errors
    /// The program is not there, or refuses, or there are no free ports.
    pub fn format(layout: Layout<'_>) -> Result<Self, Box<dyn Error>> {
        // What a run before left, if there is anything, is not of this quorum.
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

/// A quorum that is not there yet.
pub struct VotersBuilder {
    voters: u16,
    observers: u16,
    program: Option<PathBuf>,
    directory: Option<PathBuf>,
    cluster_id: String,
    flush_method: String,
    network: Option<Network>,
    /// For one node, or for all.
    settings: Vec<(Option<NodeId>, String)>,
    prepare: Prepare,
    others: Vec<(NodeId, MakeCommand)>,
    lock: Option<fn() -> io::Result<MachineLock>>,
}

impl VotersBuilder {
    /// Adds nodes without a vote. Their ids follow those of the voters.
    #[must_use]
    pub fn observers(mut self, count: u16) -> Self {
        self.observers = count;
        self
    }

    /// The program to start. Default: [`own_quorate`].
    #[must_use]
    pub fn program(mut self, path: impl Into<PathBuf>) -> Self {
        self.program = Some(path.into());
        self
    }

    /// Where data, configurations and logs are kept. Default: a directory beside the program, which
    /// is removed in the end.
    #[must_use]
    pub fn directory(mut self, path: impl Into<PathBuf>) -> Self {
        self.directory = Some(path.into());
        self
    }

    /// The cluster to format the directories for. Default: [`CLUSTER_ID`].
    #[must_use]
    pub fn cluster_id(mut self, id: &str) -> Self {
        id.clone_into(&mut self.cluster_id);
        self
    }

    /// How the logs are flushed, as `quorate format --flush-method` takes it. Default: `parallel`,
    /// since `auto` measures for two seconds.
    #[must_use]
    pub fn flush_method(mut self, name: &str) -> Self {
        name.clone_into(&mut self.flush_method);
        self
    }

    /// Puts a network between the nodes that can cut them off from each other. They have no admin
    /// listener then.
    #[must_use]
    pub fn network(mut self, network: Network) -> Self {
        self.network = Some(network);
        self
    }

    /// `KEY=VALUE` for the configuration of all nodes, or several of them, one a line.
    #[must_use]
    pub fn setting(mut self, setting: impl Into<String>) -> Self {
        self.settings.push((None, setting.into()));
        self
    }

    /// The same for one node.
    #[must_use]
    pub fn setting_of(mut self, id: NodeId, setting: impl Into<String>) -> Self {
        self.settings.push((Some(id), setting.into()));
        self
    }

    /// Where one node keeps its data, for example on a disk that fails.
    #[must_use]
    pub fn data_dir(self, id: NodeId, path: &Path) -> Self {
        self.setting_of(id, format!("log.dirs={}", path.display()))
    }

    /// Applies `prepare` to every command, when it has its arguments: a user, limits, forbidden
    /// system calls.
    #[must_use]
    pub fn prepare(mut self, prepare: impl Fn(&mut Command) + Send + Sync + 'static) -> Self {
        self.prepare = Box::new(prepare);
        self
    }

    /// Runs another program as one of the nodes. `command` makes its command from the path of its
    /// configuration. Its data directory is made, and not formatted.
    #[must_use]
    pub fn other_program(
        mut self,
        id: NodeId,
        command: impl Fn(&Path) -> Command + Send + Sync + 'static,
    ) -> Self {
        self.others.push((id, Arc::new(command)));
        self
    }

    /// Has the quorum wait until few others run: see [`MachineLock::acquire`].
    #[must_use]
    pub fn among_few(mut self) -> Self {
        self.lock = Some(MachineLock::acquire);
        self
    }

    /// Has the quorum wait until no others run: see [`MachineLock::acquire_alone`].
    #[must_use]
    pub fn alone(mut self) -> Self {
        self.lock = Some(MachineLock::acquire_alone);
        self
    }

    /// Writes the configurations. No directory is formatted and no node runs.
    ///
    /// # Errors
    /// The program is not there, there are no free ports, or a file cannot be written.
    pub fn configure(self) -> Result<Voters, Box<dyn Error>> {
        let machine = self.lock.map(|lock| lock()).transpose()?;
        let program = match &self.program {
            Some(program) => program.clone(),
            None => own_quorate()?,
        };
        let (directory, scratch) = match &self.directory {
            Some(directory) => (directory.clone(), None),
            None => {
                let beside = program.parent().ok_or("the program is in no directory")?;
                let scratch = tempfile::tempdir_in(beside)?;
                (scratch.path().to_owned(), Some(scratch))
            }
        };
        fs::create_dir_all(&directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
        let directory = directory.canonicalize()?;
        let ports = PortBlock::acquire()?;
        let ids = 1..=NodeId::from(self.voters + self.observers);
        let node = |id| self.node(id, &directory, ports.base());
        let nodes = ids.map(node).collect::<Result<_, _>>()?;
        Ok(Voters {
            program,
            nodes,
            voters: usize::from(self.voters),
            network: self.network,
            prepare: self.prepare,
            ports,
            has_told: AtomicBool::default(),
            scratch,
            _machine: machine,
        })
    }

    /// Writes the configuration of a node, and puts a relay in front of it if there is a network.
    fn node(&self, id: NodeId, directory: &Path, base: u16) -> Result<Node, Box<dyn Error>> {
        let port = |id: NodeId| base + id as u16 - 1;
        let (client, peer) = (port(id), port(id) + PEER_PORT_DISTANCE);
        let (distance, admin, advertised) = match &self.network {
            None => {
                let admin = format!("127.0.0.1:{}", client + THIRD_PORT_DISTANCE);
                (PEER_PORT_DISTANCE, admin, String::new())
            }
            Some(network) => {
                let relay = client + THIRD_PORT_DISTANCE;
                network.relay(relay, id, peer)?;
                let advertised =
                    format!("CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{relay}");
                (THIRD_PORT_DISTANCE, "none".to_owned(), advertised)
            }
        };
        let voter = |id| format!("{id}@127.0.0.1:{}", port(id) + distance);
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
        if needs_any_file_system(directory) {
            settings.set("log.dirs.any.file.system=true")?;
        }
        let more = self.settings.iter();
        for (_, more) in more.filter(|(of, _)| of.is_none_or(|of| of == id)) {
            settings.set(more)?;
        }
        let config = directory.join(format!("voter-{id}.properties"));
        fs::write(&config, settings.to_string())?;
        let other = self.others.iter().find(|(of, _)| *of == id);
        if let (Some(_), Some(data)) = (other, settings.get("log.dirs")) {
            fs::create_dir_all(data)?;
        }
        Ok(Node {
            id,
            settings,
            config,
            other: other.map(|(_, make)| Arc::clone(make)),
            process: None,
            started_ms: 0,
        })
    }

    /// Formats the directories. No node runs.
    ///
    /// # Errors
    /// See [`Self::configure`]; or a directory cannot be formatted.
    pub fn format(self) -> Result<Voters, Box<dyn Error>> {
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
        let mut voters = self.format()?;
        voters.start_all()?;
        Ok(voters)
    }
}
