//! Nodes that run `quorate start` with command-line flags, for tests of those flags and of
//! bootstrap. Node ids start at 1, and all timeouts have their defaults.

use super::{CommandResult, QUORATE, Running, TOPIC, TestResult, WAIT_TIMEOUT, cluster, run};
use quorate_testbed::{
    Cluster, SKIP_BOOTSTRAP_WAIT, has_finished_bootstrap, needs_file_system_override, or_panic,
};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// A [`Cluster`] whose nodes are configured with command-line flags. Dropping it kills them.
pub struct Started {
    /// The value of `--voters`.
    pub voters: String,
    /// Whether each command sets `log.dirs.any.file.system`.
    pub takes_any_file_system: bool,
    cluster: Cluster,
    /// The parent of the data directories, if they are outside the cluster's directory.
    data_root: Option<TempDir>,
}

impl Started {
    /// Prepares a quorum with this number of initial voters, without starting any node.
    pub fn new(voters: u16) -> TestResult<Self> {
        let cluster = cluster()?;
        let mut nodes = Self {
            voters: String::new(),
            takes_any_file_system: needs_file_system_override(cluster.directory()),
            cluster,
            data_root: None,
        };
        nodes.voters = nodes.list(&Vec::from_iter(1..=voters));
        Ok(nodes)
    }

    /// Prepares a quorum like [`Self::new`], with the data directories below `root`.
    pub fn in_dir(voters: u16, root: TempDir) -> TestResult<Self> {
        let mut nodes = Self::new(voters)?;
        nodes.takes_any_file_system = needs_file_system_override(root.path());
        nodes.data_root = Some(root);
        Ok(nodes)
    }

    /// Formats the ids and addresses of these nodes as a value for `--voters`.
    pub fn list(&self, ids: &[u16]) -> String {
        Vec::from_iter(ids.iter().map(|id| format!("{id}@{}", self.peer(*id)))).join(",")
    }

    pub fn client(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.base_port() + id)
    }

    pub fn http(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.base_port() + 50 + id)
    }

    pub fn peer(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.base_port() + 100 + id)
    }

    pub fn admin(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.base_port() + 150 + id)
    }

    /// Returns the data directory of a node, after the node has written its queued state files.
    pub fn dir(&self, id: u16) -> PathBuf {
        self.cluster.wait_for_queued_writes(id.into());
        let root = self.data_root.as_ref();
        let root = root.map_or(self.cluster.directory(), TempDir::path);
        root.join(format!("data-{id}"))
    }

    /// Returns what a node has logged since its most recent start.
    pub fn log(&self, id: u16) -> String {
        self.cluster.log_since_start(id.into())
    }

    /// Builds a node's `quorate start` command. A flag in `more` replaces the default for that
    /// flag.
    pub fn command(&self, id: u16, more: &[&str]) -> Command {
        let mut command = Command::new(QUORATE);
        command.arg("start").args(more);
        let dir = self.dir(id).display().to_string();
        for (flag, replacement, value) in [
            ("--id", "--id", id.to_string()),
            ("--dir", "--dir", dir),
            ("--voters", "--join", self.voters.clone()),
            ("--listen", "--listen", self.client(id)),
        ] {
            if !more.contains(&flag) && !more.contains(&replacement) {
                command.args([flag, &value]);
            }
        }
        command.env("QUORATE_ADMIN_LISTENER", self.admin(id));
        command.env("QUORATE_INTERNAL_METADATA_LOG_SEGMENT_BYTES", "1048576");
        if self.takes_any_file_system {
            command.env("QUORATE_LOG_DIRS_ANY_FILE_SYSTEM", "true");
        }
        command
    }

    /// Runs a node that must refuse to start, and returns its output.
    pub fn expect_refused_start(&self, id: u16, more: &[&str]) -> CommandResult {
        run(self.command(id, more), "", WAIT_TIMEOUT)
    }

    pub fn start(&mut self, id: u16) {
        self.start_with(id, &[]);
    }

    pub fn start_with(&mut self, id: u16, more: &[&str]) {
        self.spawn(id, self.command(id, more));
    }

    /// Starts a node of a new quorum, which skips the wait for an existing quorum.
    pub fn start_new(&mut self, id: u16, more: &[&str]) {
        let (key, value) = SKIP_BOOTSTRAP_WAIT;
        self.start_with(id, &[more, &["--set", &format!("{key}={value}")]].concat());
    }

    /// Waits until the data directory of node `id` records which quorum it belongs to.
    pub fn wait_for_bootstrap(&self, id: u16) {
        let log_dir = self.dir(id).join(format!("{TOPIC}-0"));
        self.wait_for(&format!("node {id} finishes bootstrap"), || {
            has_finished_bootstrap(&log_dir).then_some(())
        });
        self.cluster.wait_for_queued_writes(id.into());
    }

    /// Runs `command` as node `id`, after killing any earlier process of that node.
    pub fn spawn(&mut self, id: u16, mut command: Command) {
        command.stdin(Stdio::null());
        or_panic(self.cluster.spawn(id.into(), &mut command));
    }

    /// Kills a node if it is running.
    pub fn kill(&mut self, id: u16) {
        self.cluster.kill_if_running(id.into());
    }

    /// Stops a node gracefully, so that its log is complete.
    pub fn stop(&mut self, id: u16) {
        or_panic(self.cluster.stop(id.into()));
    }

    /// Suspends a node, and waits until it no longer runs.
    pub fn pause(&self, id: u16) {
        or_panic(self.cluster.pause(id.into()));
    }

    /// Returns the process id of a running node.
    pub fn pid(&self, id: u16) -> u32 {
        self.cluster.process(id.into()).expect("it runs")
    }

    pub fn signal(&self, id: u16, signal: Signal) {
        or_panic(self.cluster.signal(id.into(), signal));
    }

    /// Kills a node, deletes its data directory, and starts it again with the default flags.
    pub fn empty(&mut self, id: u16) {
        self.kill(id);
        fs::remove_dir_all(self.dir(id)).expect("a directory to lose");
        self.start(id);
    }

    /// Calls `poll` until it returns a value. Fails the test immediately if a node exits.
    #[track_caller]
    pub fn wait_for<T>(&self, what: &str, poll: impl FnMut() -> Option<T>) -> T {
        let found = or_panic(self.cluster.wait_for(what, poll));
        self.assert_running();
        found
    }

    /// Panics if a node has exited by itself.
    #[track_caller]
    pub fn assert_running(&self) {
        for id in self.cluster.running() {
            let pid = self.cluster.process(id).expect("a process");
            assert!(
                Running::new(pid as i32).is_running(),
                "node {id} has exited"
            );
        }
    }

    /// Waits until the log of a node's current process contains `words`.
    #[track_caller]
    pub fn wait_for_log(&self, id: u16, words: &str) {
        self.wait_for(words, || self.log(id).contains(words).then_some(()));
    }

    /// Runs a client command with the running nodes as its bootstrap servers.
    pub fn run_client(&self, words: &[&str]) -> CommandResult {
        let running = self.cluster.running().into_iter();
        let servers = Vec::from_iter(running.map(|id| self.client(id as u16))).join(",");
        let mut command = Command::new(QUORATE);
        command.args(words).env("QUORATE_BOOTSTRAP_SERVER", servers);
        run(command, "", WAIT_TIMEOUT)
    }

    /// Repeats a command until it succeeds. Returns its output.
    pub fn until_done(&self, words: &[&str]) -> String {
        self.wait_for(&words.join(" "), || {
            let finished = self.run_client(words);
            finished.status.success().then_some(finished.stdout)
        })
    }

    pub fn put(&self, key: &str, value: &str) {
        self.until_done(&["put", key, value]);
    }

    pub fn get(&self, key: &str) -> String {
        self.until_done(&["get", key]).trim_end().to_owned()
    }

    /// Returns the parsed output of `quorate quorum describe --json`.
    pub fn describe(&self) -> Value {
        serde_json::from_str(&self.until_done(&["quorum", "describe", "--json"])).expect("JSON")
    }

    /// Waits until each voter has all records.
    pub fn wait_for_voters(&self) {
        self.wait_for("all voters in sync", || {
            let described = self.describe();
            let mut voters = described["voters"].as_array()?.iter();
            let has_all = |voter: &Value| voter["log_end_offset"] == described["high_watermark"];
            voters.all(has_all).then_some(())
        });
    }
}
