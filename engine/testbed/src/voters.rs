//! A cluster of `quorate` processes: their configuration, their addresses and their leader.

use crate::cluster::Cluster;
use crate::cluster::barrier::{has_finished_bootstrap, stored_cluster_id};
use crate::network::Network;
use crate::settings::Settings;
use crate::timeouts::SKIP_BOOTSTRAP_WAIT;
use quorate_format::wall_clock::unix_ms;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{Epoch, NodeId};
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

/// The default topic name of the replicated log.
pub const TOPIC: &str = "__cluster_metadata";

/// The timeout for querying a node with DescribeQuorum.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// A callback that adjusts each `quorate` command before it runs.
pub(crate) type CommandHook = Box<dyn Fn(&mut Command) + Send + Sync>;

/// A callback that builds a node's command line from the path of its configuration file.
pub(crate) type CommandFactory = Arc<dyn Fn(&Path) -> Command + Send + Sync>;

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) settings: Settings,
    pub(crate) config_path: PathBuf,
    /// The command to run instead of the binary under test, if any.
    pub(crate) custom_command: Option<CommandFactory>,
    /// The time of the node's latest start, in milliseconds since the Unix epoch.
    pub(crate) last_start_unix_ms: i64,
}

/// How the nodes are set up and started.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum StartupMode {
    /// `quorate start`, which keeps the voter set in the log.
    #[default]
    Start,
    /// `quorate format` and `quorate server`, with a fixed voter set.
    Formatted,
}

/// The configuration of the `quorate` processes in a [`Cluster`].
#[derive(Default)]
pub struct ServerSetup {
    pub(crate) binary_path: PathBuf,
    pub(crate) startup_mode: StartupMode,
    /// The voters, followed by the observers.
    pub(crate) nodes: Vec<Node>,
    pub(crate) voter_count: usize,
    pub(crate) command_hook: Option<CommandHook>,
}

/// A [`Cluster`] of `quorate` processes.
pub type Voters = Cluster<ServerSetup>;

impl Voters {
    /// Formats the directories of all nodes at the same time.
    pub(crate) fn format_nodes(&self, cluster: &str, method: &str) -> Result<(), Box<dyn Error>> {
        let format = |node: &Node| {
            let mut command = self.quorate_command(&["format", "--cluster-id", cluster]);
            command.args(["--flush-method", method, "--config"]);
            command.arg(&node.config_path).stdout(Stdio::null());
            command.stderr(Stdio::piped()).spawn()
        };
        let ours = self
            .node_setup
            .nodes
            .iter()
            .filter(|node| node.custom_command.is_none());
        let formats = ours.map(format).collect::<io::Result<Vec<_>>>()?;
        for format in formats {
            expect_success(&format.wait_with_output()?)?;
        }
        Ok(())
    }

    /// Returns the ids of all voters and observers in ascending order.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + Clone + '_ {
        self.node_setup.nodes.iter().map(|node| node.id)
    }

    /// Returns the ids of all nodes except `id`.
    #[must_use]
    pub fn others(&self, id: NodeId) -> Vec<NodeId> {
        self.ids().filter(|other| *other != id).collect()
    }

    fn node(&self, id: NodeId) -> &Node {
        let found = self.node_setup.nodes.iter().find(|node| node.id == id);
        found.expect("the id of a voter")
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let found = self.node_setup.nodes.iter_mut().find(|node| node.id == id);
        found.expect("the id of a voter")
    }

    /// Returns the `HOST:PORT` at which a node's listener `name` is reachable from this machine.
    ///
    /// # Panics
    /// Panics if the node has no such listener.
    #[must_use]
    pub fn listener(&self, id: NodeId, name: &str) -> String {
        let found = self.node(id).settings.listener_address(name);
        found.unwrap_or_else(|| panic!("voter {id} has no listener {name}"))
    }

    /// Returns the `HOST:PORT` of a node's client listener.
    #[must_use]
    pub fn address(&self, id: NodeId) -> String {
        self.listener(id, "CLIENT")
    }

    /// Returns the `HOST:PORT` of a node's controller listener.
    #[must_use]
    pub fn peer_address(&self, id: NodeId) -> String {
        self.listener(id, "CONTROLLER")
    }

    /// Returns the `HOST:PORT` of a node's admin listener. Nodes behind a [`Network`] have none.
    #[must_use]
    pub fn admin_address(&self, id: NodeId) -> String {
        let address = self.node(id).settings.get("admin.listener");
        address.unwrap_or_default().to_owned()
    }

    /// Returns the `HOST:PORT` of a node's [HTTP API](crate::VotersBuilder::http).
    #[must_use]
    pub fn http_address(&self, id: NodeId) -> String {
        let address = self.node(id).settings.get("http.listener");
        address.expect("the node has an HTTP listener").to_owned()
    }

    /// Returns the voters' client addresses as a comma-separated list of bootstrap servers.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let voters = self
            .node_setup
            .nodes
            .iter()
            .take(self.node_setup.voter_count);
        let addresses: Vec<_> = voters
            .filter_map(|node| node.settings.listener_address("CLIENT"))
            .collect();
        addresses.join(",")
    }

    /// Returns the port of a node's client listener.
    #[must_use]
    pub fn port(&self, id: NodeId) -> u16 {
        parse_port(&self.address(id))
    }

    /// Returns the port of a node's admin listener. Nodes behind a [`Network`] have none.
    #[must_use]
    pub fn admin_port(&self, id: NodeId) -> u16 {
        parse_port(&self.admin_address(id))
    }

    /// Returns the path of a node's configuration file.
    #[must_use]
    pub fn config(&self, id: NodeId) -> &Path {
        &self.node(id).config_path
    }

    /// Updates a node's configuration file with `KEY=VALUE` settings, one per line. They take
    /// effect at the node's next start. An empty value removes the key.
    ///
    /// # Errors
    /// Returns an error if a line is malformed or the file cannot be written.
    pub fn set(&mut self, id: NodeId, settings: &str) -> Result<(), Box<dyn Error>> {
        let node = self.node_mut(id);
        node.settings.set(settings)?;
        Ok(fs::write(&node.config_path, node.settings.to_string())?)
    }

    /// Returns the data directory of a node, after the node has written its queued state files.
    #[must_use]
    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        self.wait_for_queued_writes(id);
        let settings = &self.node(id).settings;
        let dir = settings
            .get("metadata.log.dir")
            .or(settings.get("log.dirs"));
        dir.unwrap_or_default().into()
    }

    /// Returns the directory that holds a node's log and election state.
    #[must_use]
    pub fn log_dir(&self, id: NodeId) -> PathBuf {
        let topic = self.node(id).settings.get("quorum.topic.name");
        self.data_dir(id)
            .join(format!("{}-0", topic.unwrap_or(TOPIC)))
    }

    /// Returns the fault-injecting network between the nodes.
    ///
    /// # Panics
    /// Panics if the cluster was built without a network.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("a layout with a network")
    }

    /// Starts a node's process without waiting for it to become ready.
    ///
    /// # Errors
    /// Returns an error if the process cannot be spawned.
    pub fn start(&mut self, id: NodeId) -> io::Result<()> {
        let mut command = self.node_command(id);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        self.node_mut(id).last_start_unix_ms = unix_ms();
        self.spawn(id, &mut command)
    }

    /// Returns the command that the next [`Self::start`] of a node would run.
    #[must_use]
    pub fn node_command(&self, id: NodeId) -> Command {
        let config = self.config(id);
        if let Some(make) = &self.node(id).custom_command {
            return make(config);
        }
        let config = config.to_string_lossy();
        if self.node_setup.startup_mode != StartupMode::Start {
            return self.quorate_command(&["server", "--config", &config]);
        }
        if self.was_started(id) {
            return self.quorate_command(&["start", "--config", &config]);
        }
        let (key, value) = SKIP_BOOTSTRAP_WAIT;
        self.quorate_command(&[
            "start",
            "--config",
            &config,
            "--set",
            &format!("{key}={value}"),
        ])
    }

    /// Returns the cluster id in the data directory of the first node that has one.
    ///
    /// # Panics
    /// Panics if no node has finished bootstrap or has been formatted with an id.
    #[must_use]
    pub fn cluster_id(&self) -> String {
        let stored = self
            .ids()
            .find_map(|id| stored_cluster_id(&self.data_dir(id)));
        stored.expect("a node has stored the cluster id")
    }

    /// Sets the binary that a node runs from its next start, for example to test another release.
    pub fn set_node_binary(&mut self, id: NodeId, program: &Path) {
        let program = program.to_owned();
        self.node_mut(id).custom_command = Some(Arc::new(move |config| {
            let mut command = Command::new(&program);
            command.args(["server", "--config"]).arg(config);
            command
        }));
    }

    /// Starts all nodes and waits until a leader has committed a record. If the quorum is new, it
    /// also waits until every node has finished bootstrap.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if a node exits or no leader is elected.
    pub fn start_all(&mut self) -> Result<(), Box<dyn Error>> {
        let ids: Vec<_> = self.ids().collect();
        let is_new = |node: &Node| node.custom_command.is_none() && !self.was_started(node.id);
        let bootstraps = self.node_setup.nodes.iter().all(is_new);
        // The lowest id may request votes immediately, so it starts last.
        for id in ids.iter().rev() {
            self.start(*id)?;
        }
        self.wait_for("a leader after the start", || self.try_leader())?;
        if bootstraps {
            self.wait_for_bootstrap()?;
        }
        Ok(())
    }

    /// Waits until every running node has stored which quorum it belongs to.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if a node exits or the wait times out.
    pub fn wait_for_bootstrap(&self) -> Result<(), Box<dyn Error>> {
        for id in self.running() {
            let log_dir = self.log_dir(id);
            self.wait_for(&format!("node {id} finishes bootstrap"), || {
                has_finished_bootstrap(&log_dir).then_some(())
            })?;
            self.wait_for_queued_writes(id);
        }
        Ok(())
    }

    /// Starts a stopped node and waits until it has caught up with the leader.
    ///
    /// # Errors
    /// See [`Self::start`] and [`Self::wait_until_caught_up`].
    pub fn restart(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.start(id)?;
        self.wait_until_caught_up(id)
    }

    /// Builds a `quorate` command and applies the `VotersBuilder::prepare` callback to it.
    fn quorate_command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.node_setup.binary_path);
        command.args(arguments);
        if let Some(prepare) = &self.node_setup.command_hook {
            prepare(&mut command);
        }
        command
    }

    /// Builds a client command, such as `quorate append`, with the voters as bootstrap servers.
    #[must_use]
    pub fn client(&self, arguments: &[&str]) -> Command {
        let mut command = self.quorate_command(arguments);
        command.args(["--bootstrap-server", &self.bootstrap()]);
        command
    }

    /// Builds a command that transfers leadership to voter `to`.
    #[must_use]
    pub fn transfer(&self, to: NodeId) -> Command {
        let voters = self.ids().take(self.node_setup.voter_count);
        let controllers: Vec<_> = voters.map(|id| self.peer_address(id)).collect();
        let mut command = self.quorate_command(&["quorum", "transfer", "--to", &to.to_string()]);
        command.args(["--bootstrap-controller", &controllers.join(",")]);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Commits each line as a record by running `quorate append`.
    ///
    /// # Errors
    /// Returns an error if the command fails.
    pub fn append(&self, lines: &str) -> Result<(), Box<dyn Error>> {
        let mut command = self.client(&["append"]);
        command.stdin(Stdio::piped()).stdout(Stdio::null());
        let mut append = command.stderr(Stdio::piped()).spawn()?;
        if let Some(mut input) = append.stdin.take() {
            // If the command exits early, its own error is more useful than a broken pipe.
            let _ = input.write_all(lines.as_bytes());
        }
        let output = append.wait_with_output()?;
        expect_success(&output).or_else(|error| self.fail(&error.to_string()))
    }

    /// Sends DescribeQuorum to a node. Returns `None` unless the node is the leader and responds in
    /// time.
    #[must_use]
    pub fn describe(&self, id: NodeId) -> Option<DescribeQuorumPartitionResponse> {
        let address = self.node(id).settings.listener_address("CLIENT")?;
        let (host, port) = address.rsplit_once(':')?;
        let (host, port) = (host.trim_matches(['[', ']']), port.parse().ok()?);
        let client =
            BlockingClient::connect(host, port, "testbed", RESPONSE_TIMEOUT, &Default::default());
        client.ok()?.describe_quorum(TOPIC).ok()?
    }

    /// Returns the DescribeQuorum response of the newest leader that has committed a record in its
    /// epoch, or `None` if there is no such leader.
    #[must_use]
    pub fn try_leader(&self) -> Option<DescribeQuorumPartitionResponse> {
        let running = self.ids().filter(|id| self.process(*id).is_some());
        let responses = running.filter_map(|id| self.describe(id));
        responses
            .filter(|response| response.high_watermark.0 > 0)
            .max_by_key(|response| response.leader_epoch)
    }

    /// Waits until a leader has committed a record in its epoch, and returns its DescribeQuorum
    /// response.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if the wait times out.
    pub fn leader(&self) -> Result<DescribeQuorumPartitionResponse, Box<dyn Error>> {
        self.leader_after(Epoch(0))
    }

    /// Waits until a leader has committed a record in an epoch after `epoch`, and returns its
    /// DescribeQuorum response.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if the wait times out.
    pub fn leader_after(
        &self,
        epoch: Epoch,
    ) -> Result<DescribeQuorumPartitionResponse, Box<dyn Error>> {
        self.wait_allowing_node_exits(&format!("a leader after epoch {epoch}"), || {
            self.try_leader()
                .filter(|leader| leader.leader_epoch > epoch)
        })
    }

    /// Waits until the leader reports that node `id` has replicated all records committed so far.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if the wait times out.
    pub fn wait_until_caught_up(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        let target = self.leader()?.high_watermark;
        self.wait_allowing_node_exits(&format!("voter {id} has offset {target}"), || {
            let leader = self.try_leader()?;
            let mut replicas = leader.current_voters.iter().chain(&leader.observers);
            let has_it = replicas.any(|replica| {
                // Ignore an offset that the leader recorded before the node was restarted.
                let is_new = replica.last_fetch_timestamp >= self.node(id).last_start_unix_ms;
                replica.replica_id == id && is_new && replica.log_end_offset >= target
            });
            has_it.then_some(())
        })
    }
}

fn parse_port(address: &str) -> u16 {
    let port = address
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse().ok());
    port.unwrap_or_else(|| panic!("{address:?} has no port"))
}

fn expect_success(output: &Output) -> Result<(), Box<dyn Error>> {
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).trim().into()),
    }
}
