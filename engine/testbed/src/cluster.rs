//! The harness that runs real nodes for tests and benchmarks.
//!
//! A [`Cluster`] owns everything that a group of nodes needs: a directory, a block of ports, a
//! share of the machine, and the processes with their logs. It starts, signals and reaps those
//! processes, and it releases everything when it is dropped.
//!
//! The cluster does not know how a node is configured. [`Voters`](crate::Voters) adds that for the
//! `quorate` binary. Other users, such as the tests of `quorate-etcd`, pass their command lines to
//! [`Cluster::spawn`]. Embedded nodes run inside the test, and use only the cluster's resources.
//!
//! Two rules keep tests free of races:
//!
//! - Stopping a node and accessing its log or its files first pass a barrier, which waits for the
//!   node's background writes. Killing a node passes no barrier, because it models a crash.
//! - Every wait is for a condition, and has the same generous limit.

pub(crate) mod barrier;
pub(crate) mod logs;
pub(crate) mod process;

use crate::machine::{MachineLock, PortBlock, SPARE_PORT_OFFSET};
use crate::network::Network;
use crate::wait::{WAIT_TIMEOUT, poll_until, timeout_message};
use process::{Process, open_log};
use quorate_raft::NodeId;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, fs, io, thread};
use tempfile::TempDir;

/// A group of nodes on this machine. `K` holds the configuration of their kind of node.
///
/// Dropping the cluster kills its processes. If a test is panicking at that time, the cluster
/// prints the tail of every log, and `QUORATE_TEST_KEEP=1` keeps its temporary directory.
pub struct Cluster<K = ()> {
    pub(crate) node_setup: K,
    /// The relays between the nodes. A node's relay refuses connections while the node is down.
    pub(crate) network: Option<Network>,
    /// The processes that have not been reaped yet.
    processes: BTreeMap<NodeId, Process>,
    /// The size of each node's log file at the node's most recent start.
    log_sizes_at_last_start: BTreeMap<NodeId, usize>,
    /// The start of each log file's name, which the node id follows.
    log_file_prefix: &'static str,
    /// Whether an error has already included the tails of the logs.
    has_reported_log_tails: AtomicBool,
    directory: PathBuf,
    temp_dir: Option<TempDir>,
    pub(crate) ports: PortBlock,
    _machine_lock: Option<MachineLock>,
}

impl<K: Default> Cluster<K> {
    /// Creates a cluster for a test, in a temporary directory below `parent`. It waits for a share
    /// of the machine first. Node `id` logs to the file `{log_prefix}{id}.log`.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be created or no ports are free.
    pub fn new(parent: impl AsRef<Path>, log_prefix: &'static str) -> Result<Self, Box<dyn Error>> {
        Self::temporary(parent.as_ref(), log_prefix, Some(MachineLock::acquire()?))
    }

    /// Creates a cluster like [`Self::new`], with the caller's choice of lock.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be created or no ports are free.
    pub fn temporary(
        parent: &Path,
        log_prefix: &'static str,
        machine: Option<MachineLock>,
    ) -> Result<Self, Box<dyn Error>> {
        let temporary = TempDir::with_prefix_in("quorate-", parent)?;
        let mut cluster = Self::in_directory(temporary.path(), log_prefix, machine)?;
        cluster.temp_dir = Some(temporary);
        Ok(cluster)
    }

    /// Creates a cluster in a directory that outlives it.
    pub(crate) fn in_directory(
        directory: &Path,
        log_file_prefix: &'static str,
        machine: Option<MachineLock>,
    ) -> Result<Self, Box<dyn Error>> {
        fs::create_dir_all(directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
        Ok(Self {
            node_setup: K::default(),
            network: None,
            processes: BTreeMap::new(),
            log_sizes_at_last_start: BTreeMap::new(),
            log_file_prefix,
            has_reported_log_tails: AtomicBool::new(false),
            directory: directory.canonicalize()?,
            temp_dir: None,
            ports: PortBlock::acquire()?,
            _machine_lock: machine,
        })
    }
}

impl<K> Cluster<K> {
    /// Returns the directory that holds the logs, and usually the data of the nodes.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the first port of the cluster's [`PortBlock`].
    #[must_use]
    pub fn base_port(&self) -> u16 {
        self.ports.base()
    }

    /// Returns one of ten spare ports, which are numbered from 0.
    #[must_use]
    pub fn free_port(&self, number: u16) -> u16 {
        assert!(number < 10, "a cluster has only ten spare ports");
        self.base_port() + SPARE_PORT_OFFSET + number
    }

    /// Runs `command` as node `id`, and does not wait until it serves. Its standard error goes to
    /// the node's log, and the caller chooses the other streams. An earlier process of the node is
    /// killed first.
    ///
    /// # Errors
    /// Returns an error if the log cannot be opened or the command cannot be started.
    pub fn spawn(&mut self, id: NodeId, command: &mut Command) -> io::Result<()> {
        self.kill_if_running(id);
        let log = open_log(&self.messages(id))?;
        self.log_sizes_at_last_start
            .insert(id, log.metadata()?.len() as usize);
        let process = Process::spawn(command.stderr(log))?;
        self.processes.insert(id, process);
        if let Some(network) = &self.network {
            network.open(id);
        }
        Ok(())
    }

    /// Starts a process that is not a node, such as a client. All its output goes to `{name}.log`,
    /// which a failure prints together with the logs of the nodes.
    ///
    /// # Errors
    /// Returns an error if the log cannot be opened or the command cannot be started.
    pub fn spawn_helper_process(&self, name: &str, command: &mut Command) -> io::Result<Process> {
        let log = open_log(&self.directory.join(format!("{name}.log")))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?);
        Process::spawn(command.stderr(log))
    }

    /// Returns whether a node has ever been started in this cluster.
    #[must_use]
    pub fn was_started(&self, id: NodeId) -> bool {
        self.log_sizes_at_last_start.contains_key(&id)
    }

    /// Returns the ids of the nodes that have a process, in ascending order.
    #[must_use]
    pub fn running(&self) -> Vec<NodeId> {
        self.processes.keys().copied().collect()
    }

    /// Returns the process id of a node, or `None` if the node has no process.
    #[must_use]
    pub fn process(&self, id: NodeId) -> Option<u32> {
        self.processes.get(&id).map(|process| process.id())
    }

    /// Returns the process of a node, which gives access to its pipes.
    pub fn process_mut(&mut self, id: NodeId) -> Option<&mut Process> {
        self.processes.get_mut(&id)
    }

    /// Waits until a node has written the state files and the log lines that it has queued. Returns
    /// at once if the node is down or paused.
    pub fn wait_for_queued_writes(&self, id: NodeId) {
        if let Some(pid) = self.process(id) {
            barrier::wait_for_state_file_writes(pid);
            barrier::wait_for_queued_log_lines(pid);
        }
    }

    /// Sends a signal to the process of a node.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub fn signal(&self, id: NodeId, signal: Signal) -> Result<(), Box<dyn Error>> {
        let process = self.processes.get(&id);
        let process = process.ok_or_else(|| format!("node {id} is not running"))?;
        Ok(process.signal(signal)?)
    }

    /// Suspends a node with SIGSTOP, and waits until the signal has taken effect.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub fn pause(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.signal(id, Signal::STOP)?;
        self.wait_allowing_node_exits(&format!("node {id} is suspended"), || {
            barrier::is_suspended(self.process(id)?).then_some(())
        })
    }

    /// Resumes a node that [`Self::pause`] has suspended.
    ///
    /// # Errors
    /// Returns an error if the node is not running.
    pub fn resume(&self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.signal(id, Signal::CONT)
    }

    /// Kills a node and waits until its process has exited.
    ///
    /// # Errors
    /// Returns an error if the node had already exited.
    pub fn kill(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.kill_all(&[id])
    }

    /// Kills several nodes at the same moment, and waits until their processes have exited.
    ///
    /// # Errors
    /// Returns an error if one of the nodes had already exited.
    pub fn kill_all(&mut self, ids: &[NodeId]) -> Result<(), Box<dyn Error>> {
        for id in ids {
            if let Some(status) = self.ended(*id)? {
                return self.fail(&format!("node {id} had exited by itself: {status}"));
            }
            self.signal(*id, Signal::KILL)?;
        }
        ids.iter()
            .try_for_each(|id| self.wait_for_end(*id).map(drop))
    }

    /// Kills and reaps the process of a node. Unlike [`Self::kill`], it accepts a stopped node.
    pub fn kill_if_running(&mut self, id: NodeId) {
        if self.processes.remove(&id).is_some()
            && let Some(network) = &self.network
        {
            network.close(id);
        }
    }

    /// Stops a node gracefully and waits until its process has exited.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if the node exits with a failure.
    pub fn stop(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.stop_nodes(&[id])
    }

    /// Stops all nodes gracefully at the same moment, and waits until they have exited.
    ///
    /// # Errors
    /// See [`Self::stop`].
    pub fn stop_all(&mut self) -> Result<(), Box<dyn Error>> {
        self.stop_nodes(&self.running())
    }

    fn stop_nodes(&mut self, ids: &[NodeId]) -> Result<(), Box<dyn Error>> {
        for id in ids {
            self.wait_for_queued_writes(*id);
        }
        for id in ids {
            self.signal(*id, Signal::TERM)?;
        }
        for id in ids {
            let status = self.wait_for_end(*id)?;
            if !status.success() {
                return self.fail(&format!("node {id} did not stop cleanly: {status}"));
            }
        }
        Ok(())
    }

    /// Returns whether a node has a process that has not exited.
    pub fn is_running(&self, id: NodeId) -> bool {
        !self.has_exited(id)
    }

    fn has_exited(&self, id: NodeId) -> bool {
        self.processes.get(&id).is_none_or(Process::has_exited)
    }

    /// Reaps the process of a node if it has exited, and returns its exit status once.
    ///
    /// # Errors
    /// Returns an error if the operating system cannot report the status.
    pub fn ended(&mut self, id: NodeId) -> io::Result<Option<ExitStatus>> {
        let Some(process) = self.processes.get_mut(&id) else {
            return Ok(None);
        };
        let status = process.try_wait()?;
        if status.is_some() {
            self.kill_if_running(id);
        }
        Ok(status)
    }

    /// Waits until the process of a node exits, and returns its exit status.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if the node has no process or does not exit.
    pub fn wait_for_end(&mut self, id: NodeId) -> Result<ExitStatus, Box<dyn Error>> {
        self.wait_allowing_node_exits(&format!("node {id} exits"), || {
            self.has_exited(id).then_some(())
        })?;
        match self.ended(id)? {
            Some(status) => Ok(status),
            None => self.fail(&format!("node {id} is not running")),
        }
    }

    /// Calls `poll` until it returns a value.
    ///
    /// # Errors
    /// Returns an error with the tail of every log if a node exits or the wait times out.
    pub fn wait_for<T>(
        &self,
        what: &str,
        mut poll: impl FnMut() -> Option<T>,
    ) -> Result<T, Box<dyn Error>> {
        let outcome = self.wait_allowing_node_exits(what, || {
            let exited = self.processes.keys().find(|id| self.has_exited(**id));
            poll().map(Ok).or(exited.map(Err))
        })?;
        outcome.or_else(|id| self.fail(&format!("node {id} exited while waiting for: {what}")))
    }

    /// Waits like [`Self::wait_for`], in a situation where the test may expect a node to exit.
    pub(crate) fn wait_allowing_node_exits<T>(
        &self,
        what: &str,
        poll: impl FnMut() -> Option<T>,
    ) -> Result<T, Box<dyn Error>> {
        poll_until(WAIT_TIMEOUT, poll).map_or_else(|| self.fail(&timeout_message(what)), Ok)
    }
}

impl<K> Drop for Cluster<K> {
    fn drop(&mut self) {
        if thread::panicking() {
            if !self.has_reported_log_tails.load(Ordering::Relaxed) {
                eprintln!("{}", self.log_tails());
            }
            if let Some(temporary) = &mut self.temp_dir {
                temporary.disable_cleanup(env::var_os("QUORATE_TEST_KEEP").is_some());
            }
        }
        // All nodes are killed before any is reaped, so that the survivors start no election.
        for process in self.processes.values_mut() {
            let _ = process.kill();
        }
        for id in self.running() {
            self.kill_if_running(id);
        }
    }
}
