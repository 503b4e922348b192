//! Voters as processes of their own.

use crate::machine::{MachineLock, PortBlock, SPARE_PORT_DISTANCE};
use crate::network::Network;
use crate::settings::Settings;
use quorate_client::blocking_client::BlockingClient;
use quorate_raft::{Epoch, NodeId};
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::process::{Pid, Signal, kill_process};
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, thread};
use tempfile::TempDir;

/// Name of the log's topic.
pub const TOPIC: &str = "__cluster_metadata";

/// How long a voter may take to answer a question.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// The longest wait. A busy machine needs much more time for an election than a free one.
const LIMIT: Duration = Duration::from_secs(120);

/// Between two looks whether a wait is over.
const PAUSE: Duration = Duration::from_millis(5);

/// Log lines of each node in an error.
const LOG_LINES_SHOWN: usize = 40;

/// What is done to each command.
pub(crate) type Prepare = Box<dyn Fn(&mut Command) + Send + Sync>;

/// Makes the command of another program from the path of its configuration.
pub(crate) type MakeCommand = Arc<dyn Fn(&Path) -> Command + Send + Sync>;

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) settings: Settings,
    pub(crate) config: PathBuf,
    /// Instead of the program under test.
    pub(crate) other: Option<MakeCommand>,
    pub(crate) process: Option<Child>,
    /// When its process was started, in ms since 1970.
    pub(crate) started_ms: i64,
}

/// A quorum. Its processes are killed with it. If a test panics, their last log lines are printed;
/// `QUORATE_TEST_KEEP=1` then also keeps the files.
pub struct Voters {
    pub(crate) program: PathBuf,
    /// Voters, and observers after them.
    pub(crate) nodes: Vec<Node>,
    pub(crate) voters: usize,
    pub(crate) network: Option<Network>,
    pub(crate) prepare: Prepare,
    pub(crate) ports: PortBlock,
    /// An error already has the last log lines.
    pub(crate) has_told: AtomicBool,
    pub(crate) scratch: Option<TempDir>,
    pub(crate) _machine: Option<MachineLock>,
}

impl Voters {
    /// Formats the directories of all nodes at the same time.
    pub(crate) fn format_nodes(&self, cluster: &str, method: &str) -> Result<(), Box<dyn Error>> {
        let format = |node: &Node| {
            let mut command = self.command(&["format", "--cluster-id", cluster]);
            command.args(["--flush-method", method, "--config"]);
            command.arg(&node.config).stdout(Stdio::null());
            command.stderr(Stdio::piped()).spawn()
        };
        let ours = self.nodes.iter().filter(|node| node.other.is_none());
        let formats = ours.map(format).collect::<io::Result<Vec<_>>>()?;
        for format in formats {
            expect_success(&format.wait_with_output()?)?;
        }
        Ok(())
    }

    /// All ids, ascending.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + Clone + '_ {
        self.nodes.iter().map(|node| node.id)
    }

    /// All ids but one.
    #[must_use]
    pub fn others(&self, id: NodeId) -> Vec<NodeId> {
        self.ids().filter(|other| *other != id).collect()
    }

    fn node(&self, id: NodeId) -> &Node {
        let found = self.nodes.iter().find(|node| node.id == id);
        found.expect("the id of a voter")
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let found = self.nodes.iter_mut().find(|node| node.id == id);
        found.expect("the id of a voter")
    }

    /// HOST:PORT where a listener of a voter is reached from this machine.
    ///
    /// # Panics
    /// If it has no such listener.
    #[must_use]
    pub fn listener(&self, id: NodeId, name: &str) -> String {
        let found = self.node(id).settings.listener(name);
        found.unwrap_or_else(|| panic!("voter {id} has no listener {name}"))
    }

    /// HOST:PORT of a voter's client listener.
    #[must_use]
    pub fn address(&self, id: NodeId) -> String {
        self.listener(id, "CLIENT")
    }

    /// HOST:PORT of a voter's controller listener.
    #[must_use]
    pub fn peer_address(&self, id: NodeId) -> String {
        self.listener(id, "CONTROLLER")
    }

    /// HOST:PORT of a voter's admin listener. Only without a network between the voters.
    #[must_use]
    pub fn admin_address(&self, id: NodeId) -> String {
        let address = self.node(id).settings.get("admin.listener");
        address.unwrap_or_default().to_owned()
    }

    /// Addresses of the voters' client listeners, as clients take them.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let voters = self.nodes.iter().take(self.voters);
        let addresses: Vec<_> = voters
            .filter_map(|node| node.settings.listener("CLIENT"))
            .collect();
        addresses.join(",")
    }

    /// Port of a voter's client listener.
    #[must_use]
    pub fn port(&self, id: NodeId) -> u16 {
        port_of(&self.address(id))
    }

    /// Port of a voter's admin listener. Only without a network between the voters.
    #[must_use]
    pub fn admin_port(&self, id: NodeId) -> u16 {
        port_of(&self.admin_address(id))
    }

    /// One of ten ports for whatever else takes part, from 0.
    #[must_use]
    pub fn free_port(&self, number: u16) -> u16 {
        assert!(number < 10, "there are ten");
        self.ports.base() + SPARE_PORT_DISTANCE + number
    }

    /// Configuration file of a voter.
    #[must_use]
    pub fn config(&self, id: NodeId) -> &Path {
        &self.node(id).config
    }

    /// Gives a voter other settings, `KEY=VALUE`, one a line. They count from its next start on. An
    /// empty value removes the key.
    ///
    /// # Errors
    /// A line is no setting, or the file cannot be written.
    pub fn set(&mut self, id: NodeId, settings: &str) -> Result<(), Box<dyn Error>> {
        let node = self.node_mut(id);
        node.settings.set(settings)?;
        Ok(fs::write(&node.config, node.settings.to_string())?)
    }

    /// Directory of all data of a voter.
    #[must_use]
    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        let settings = &self.node(id).settings;
        let dir = settings
            .get("metadata.log.dir")
            .or(settings.get("log.dirs"));
        dir.unwrap_or_default().into()
    }

    /// Directory of a voter's log and election state.
    #[must_use]
    pub fn log_dir(&self, id: NodeId) -> PathBuf {
        let topic = self.node(id).settings.get("quorum.topic.name");
        self.data_dir(id)
            .join(format!("{}-0", topic.unwrap_or(TOPIC)))
    }

    /// The file with what a voter has said since the beginning.
    #[must_use]
    pub fn messages(&self, id: NodeId) -> PathBuf {
        self.node(id).config.with_extension("log")
    }

    /// All that a voter has logged. A thread writes the lines, so a test must wait for a line
    /// while the voter runs.
    #[must_use]
    pub fn log(&self, id: NodeId) -> String {
        let log = fs::read(self.messages(id)).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// What stands between the voters.
    ///
    /// # Panics
    /// If nothing does: the layout had none.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("a layout with a network")
    }

    /// Starts the process of a voter, and does not wait for it to serve.
    ///
    /// # Errors
    /// What the system says.
    pub fn start(&mut self, id: NodeId) -> io::Result<()> {
        let mut options = File::options();
        let log = options.create(true).append(true).open(self.messages(id))?;
        let config = self.config(id);
        let mut command = match &self.node(id).other {
            Some(make) => make(config),
            None => self.command(&["server", "--config", &config.to_string_lossy()]),
        };
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let started_ms = now.map_or(0, |now| now.as_millis() as i64);
        let node = self.node_mut(id);
        node.process = Some(command.stderr(log).spawn()?);
        node.started_ms = started_ms;
        if let Some(network) = &self.network {
            network.open(id);
        }
        Ok(())
    }

    /// Has a node run `program` from its next start on, such as another release.
    pub fn set_program(&mut self, id: NodeId, program: &Path) {
        let program = program.to_owned();
        self.node_mut(id).other = Some(Arc::new(move |config| {
            let mut command = Command::new(&program);
            command.args(["server", "--config"]).arg(config);
            command
        }));
    }

    /// Starts all nodes and waits until a leader has committed.
    ///
    /// # Errors
    /// One of them ends, or nobody leads. With the last log lines of all.
    pub fn start_all(&mut self) -> Result<(), Box<dyn Error>> {
        let ids: Vec<_> = self.ids().collect();
        for id in &ids {
            self.start(*id)?;
        }
        let end = Instant::now() + LIMIT;
        while self.try_leader().is_none() {
            for id in &ids {
                if let Some(status) = self.ended(*id)? {
                    return self.fail(&format!("voter {id} did not start: {status}"));
                }
            }
            if Instant::now() > end {
                return self.fail("no leader after the start");
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Starts a voter again and waits until it has everything.
    ///
    /// # Errors
    /// See [`Self::wait_until_caught_up`].
    pub fn restart(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.start(id)?;
        self.wait_until_caught_up(id)
    }

    /// Sends a signal to the process of a voter.
    ///
    /// # Errors
    /// It does not run.
    pub fn signal(&self, id: NodeId, signal: Signal) -> Result<(), Box<dyn Error>> {
        let process = self.node(id).process.as_ref();
        let process = process.ok_or_else(|| format!("voter {id} is not running"))?;
        Ok(kill_process(Pid::from_child(process), signal)?)
    }

    /// Has a voter stand still.
    ///
    /// # Errors
    /// It does not run.
    pub fn pause(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.signal(id, Signal::STOP)?;
        // Until a thread has taken the signal, the others still respond.
        let stat = format!("/proc/{}/stat", self.process(id).unwrap_or_default());
        self.wait_for(&format!("voter {id} stops"), || {
            let stat = fs::read_to_string(&stat).unwrap_or_default();
            let state = stat.rsplit_once(") ").map(|(_, rest)| rest);
            (!state.is_some_and(|state| state.starts_with(['R', 'S']))).then_some(())
        })
    }

    /// Has a voter go on that stands still.
    ///
    /// # Errors
    /// It does not run.
    pub fn resume(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.signal(id, Signal::CONT)
    }

    /// Kills voters at the same moment, as a crash would, and waits until they are gone.
    ///
    /// # Errors
    /// One had ended by itself.
    pub fn kill_all(&mut self, ids: &[NodeId]) -> Result<(), Box<dyn Error>> {
        for id in ids {
            if let Some(status) = self.ended(*id)? {
                return self.fail(&format!("voter {id} had ended by itself: {status}"));
            }
            self.signal(*id, Signal::KILL)?;
        }
        ids.iter()
            .try_for_each(|id| self.wait_for_end(*id).map(drop))
    }

    /// Kills a voter and waits until it is gone.
    ///
    /// # Errors
    /// It had ended by itself.
    pub fn kill(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.kill_all(&[id])
    }

    /// Stops a voter gracefully and waits until it is gone.
    ///
    /// # Errors
    /// It ends with an error. With the last log lines of all.
    pub fn stop(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.stop_each(&[id])
    }

    /// Stops all nodes at the same moment and waits until they are gone.
    ///
    /// # Errors
    /// See [`Self::stop`].
    pub fn stop_all(&mut self) -> Result<(), Box<dyn Error>> {
        let running = self.ids().filter(|id| self.process(*id).is_some());
        let running: Vec<_> = running.collect();
        self.stop_each(&running)
    }

    fn stop_each(&mut self, ids: &[NodeId]) -> Result<(), Box<dyn Error>> {
        for id in ids {
            self.signal(*id, Signal::TERM)?;
        }
        for id in ids {
            let status = self.wait_for_end(*id)?;
            if !status.success() {
                return self.fail(&format!("voter {id} was stopped: {status}"));
            }
        }
        Ok(())
    }

    /// The id of a voter's process, if it has one.
    #[must_use]
    pub fn process(&self, id: NodeId) -> Option<u32> {
        self.node(id).process.as_ref().map(Child::id)
    }

    /// Whether a voter has a process that has not ended.
    ///
    /// # Errors
    /// What the system says.
    pub fn is_running(&mut self, id: NodeId) -> io::Result<bool> {
        match &mut self.node_mut(id).process {
            Some(process) => Ok(process.try_wait()?.is_none()),
            None => Ok(false),
        }
    }

    /// How the process of a voter has ended, if it has since this was asked last. From then on its
    /// port refuses connections.
    ///
    /// # Errors
    /// What the system says.
    pub fn ended(&mut self, id: NodeId) -> io::Result<Option<ExitStatus>> {
        let Some(process) = &mut self.node_mut(id).process else {
            return Ok(None);
        };
        let ended = process.try_wait()?;
        if ended.is_some() {
            self.node_mut(id).process = None;
            if let Some(network) = &self.network {
                network.close(id);
            }
        }
        Ok(ended)
    }

    /// Waits until the process of a voter ends.
    ///
    /// # Errors
    /// It does not run, or does not end. With the last log lines of all.
    pub fn wait_for_end(&mut self, id: NodeId) -> Result<ExitStatus, Box<dyn Error>> {
        let end = Instant::now() + LIMIT;
        while self.process(id).is_some() && Instant::now() < end {
            if let Some(status) = self.ended(id)? {
                return Ok(status);
            }
            thread::sleep(PAUSE);
        }
        self.fail(&format!("voter {id} does not run, or does not end"))
    }

    /// A command with what `VotersBuilder::prepare` asks for.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments);
        (self.prepare)(&mut command);
        command
    }

    /// A client's command, such as `append`, that finds the voters.
    #[must_use]
    pub fn client(&self, arguments: &[&str]) -> Command {
        let mut command = self.command(arguments);
        command.args(["--bootstrap-server", &self.bootstrap()]);
        command
    }

    /// A command that has the leader hand over to voter `to`.
    #[must_use]
    pub fn transfer(&self, to: NodeId) -> Command {
        let voters = self.ids().take(self.voters);
        let controllers: Vec<_> = voters.map(|id| self.peer_address(id)).collect();
        let mut command = self.command(&["quorum", "transfer", "--to", &to.to_string()]);
        command.args(["--bootstrap-controller", &controllers.join(",")]);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Commits each line as a record, by `quorate append`.
    ///
    /// # Errors
    /// The command fails.
    pub fn append(&self, lines: &str) -> Result<(), Box<dyn Error>> {
        let mut command = self.client(&["append"]);
        command.stdin(Stdio::piped()).stdout(Stdio::null());
        let mut append = command.stderr(Stdio::piped()).spawn()?;
        if let Some(mut input) = append.stdin.take() {
            // The command says it better why it does not read.
            let _ = input.write_all(lines.as_bytes());
        }
        let output = append.wait_with_output()?;
        expect_success(&output).or_else(|error| self.fail(&error.to_string()))
    }

    /// What a voter says of the quorum, if it leads and answers soon.
    #[must_use]
    pub fn describe(&self, id: NodeId) -> Option<DescribeQuorumPartitionResponse> {
        let address = self.node(id).settings.listener("CLIENT")?;
        let (host, port) = address.rsplit_once(':')?;
        let (host, port) = (host.trim_matches(['[', ']']), port.parse().ok()?);
        let client =
            BlockingClient::connect(host, port, "testbed", RESPONSE_TIMEOUT, &Default::default());
        client.ok()?.describe_quorum(TOPIC).ok()?
    }

    /// What the leader of the newest epoch says, if there is one that has committed in it.
    #[must_use]
    pub fn try_leader(&self) -> Option<DescribeQuorumPartitionResponse> {
        let running = self.ids().filter(|id| self.process(*id).is_some());
        let responses = running.filter_map(|id| self.describe(id));
        responses
            .filter(|response| response.high_watermark.0 > 0)
            .max_by_key(|response| response.leader_epoch)
    }

    /// The same, once there is one.
    ///
    /// # Errors
    /// Nobody leads. With the last log lines of all.
    pub fn leader(&self) -> Result<DescribeQuorumPartitionResponse, Box<dyn Error>> {
        self.leader_after(Epoch(0))
    }

    /// What the leader of an epoch above `epoch` says, once it has committed in it.
    ///
    /// # Errors
    /// There is none. With the last log lines of all.
    pub fn leader_after(
        &self,
        epoch: Epoch,
    ) -> Result<DescribeQuorumPartitionResponse, Box<dyn Error>> {
        self.wait_for(&format!("a leader after epoch {epoch}"), || {
            self.try_leader()
                .filter(|leader| leader.leader_epoch > epoch)
        })
    }

    /// Waits until a node has, as the leader knows, everything that is committed now.
    ///
    /// # Errors
    /// It does not get there. With the last log lines of all.
    pub fn wait_until_caught_up(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        let target = self.leader()?.high_watermark;
        self.wait_for(&format!("voter {id} has offset {target}"), || {
            let leader = self.try_leader()?;
            let mut replicas = leader.current_voters.iter().chain(&leader.observers);
            let has_it = replicas.any(|replica| {
                // The leader also remembers the end of a log that a dead process had.
                let is_new = replica.last_fetch_timestamp >= self.node(id).started_ms;
                replica.replica_id == id && is_new && replica.log_end_offset >= target
            });
            has_it.then_some(())
        })
    }

    /// Looks until there is something.
    fn wait_for<T>(
        &self,
        what: &str,
        mut look: impl FnMut() -> Option<T>,
    ) -> Result<T, Box<dyn Error>> {
        let end = Instant::now() + LIMIT;
        while Instant::now() < end {
            if let Some(found) = look() {
                return Ok(found);
            }
            thread::sleep(PAUSE);
        }
        self.fail(&format!("waited {LIMIT:?} in vain for this: {what}"))
    }

    /// An error with the last log lines of all nodes.
    fn fail<T>(&self, what: &str) -> Result<T, Box<dyn Error>> {
        self.has_told.store(true, Ordering::Relaxed);
        Err(format!("{what}{}", self.last_log_lines()).into())
    }

    fn last_log_lines(&self) -> String {
        let last = |id| {
            let log = self.log(id);
            let count = log.lines().count();
            let lines = log.lines().skip(count.saturating_sub(LOG_LINES_SHOWN));
            let lines: String = lines.map(|line| format!("\n{line}")).collect();
            format!("\n--- log of voter {id}, the end of {count} lines{lines}")
        };
        self.ids().map(last).collect()
    }
}

fn port_of(address: &str) -> u16 {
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

impl Drop for Voters {
    fn drop(&mut self) {
        if thread::panicking() {
            if !self.has_told.load(Ordering::Relaxed) {
                eprintln!("{}", self.last_log_lines());
            }
            if let Some(scratch) = &mut self.scratch {
                scratch.disable_cleanup(env::var_os("QUORATE_TEST_KEEP").is_some());
            }
        }
        for node in &mut self.nodes {
            if let Some(process) = &mut node.process {
                // It may have ended already.
                let _ = process.kill();
                let _ = process.wait();
            }
            if let Some(network) = &self.network {
                network.close(node.id);
            }
        }
    }
}
