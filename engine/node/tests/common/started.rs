//! Nodes of `quorate start`, with the ids 1, 2, 3 and so on.

use super::{Finished, QUORATE, REFUSAL_LIMIT, Running, TestResult, run, s, scratch_dir, wait_for};
use quorate_testbed::{MachineLock, PortBlock, needs_any_file_system};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Their directories, ports and processes. Dropping it kills them.
pub struct Started {
    /// The value of `--voters`.
    pub voters: String,
    /// Each command has the key for all file systems.
    pub takes_any_file_system: bool,
    running: BTreeMap<u16, Child>,
    root: TempDir,
    ports: PortBlock,
    _machine: Option<MachineLock>,
}

impl Started {
    /// Prepares this number of first voters, and starts none.
    pub fn new(voters: u16) -> TestResult<Self> {
        Self::in_dir(voters, scratch_dir())
    }

    /// The same with the data in `root`.
    pub fn in_dir(voters: u16, root: TempDir) -> TestResult<Self> {
        let mut nodes = Self::with(Some(MachineLock::acquire()?), root)?;
        nodes.voters = nodes.list(&Vec::from_iter(1..=voters));
        Ok(nodes)
    }

    /// For a test that holds a share of the machine already, and gives each node its command.
    pub fn beside_others() -> TestResult<Self> {
        Self::with(None, scratch_dir())
    }

    fn with(machine: Option<MachineLock>, root: TempDir) -> TestResult<Self> {
        Ok(Self {
            voters: String::new(),
            takes_any_file_system: needs_any_file_system(root.path()),
            running: BTreeMap::new(),
            root,
            ports: PortBlock::acquire()?,
            _machine: machine,
        })
    }

    /// These nodes as `--voters` takes them.
    pub fn list(&self, ids: &[u16]) -> String {
        Vec::from_iter(ids.iter().map(|id| format!("{id}@{}", self.peer(*id)))).join(",")
    }

    pub fn client(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base() + id)
    }

    pub fn peer(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base() + 100 + id)
    }

    pub fn admin(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base() + 150 + id)
    }

    pub fn dir(&self, id: u16) -> PathBuf {
        self.root.path().join(format!("data-{id}"))
    }

    fn log_file(&self, id: u16) -> PathBuf {
        self.root.path().join(format!("log-{id}"))
    }

    /// All that the node has logged since its last start.
    pub fn log(&self, id: u16) -> String {
        fs::read_to_string(self.log_file(id)).unwrap_or_default()
    }

    /// The usual command of a node. A flag in `more` replaces the usual one.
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

    /// Runs a command of a node that must end by itself.
    pub fn refused(&self, id: u16, more: &[&str]) -> Finished {
        run(self.command(id, more), "", REFUSAL_LIMIT)
    }

    pub fn start(&mut self, id: u16) {
        self.start_with(id, &[]);
    }

    pub fn start_with(&mut self, id: u16, more: &[&str]) {
        self.spawn(id, self.command(id, more));
    }

    /// Runs any command as the node `id`, in place of its earlier process.
    pub fn spawn(&mut self, id: u16, mut command: Command) {
        self.kill(id);
        let log = File::create(self.log_file(id)).expect("a log");
        let child = command.stdin(Stdio::null()).stderr(log).spawn();
        self.running.insert(id, child.expect("a process"));
    }

    pub fn kill(&mut self, id: u16) {
        if let Some(mut child) = self.running.remove(&id) {
            let _ = (child.kill(), child.wait());
        }
    }

    pub fn signal(&self, id: u16, signal: Signal) {
        assert!(Running::new(self.running[&id].id() as i32).signal(signal));
    }

    /// The node loses its disk, and starts again with the same command.
    pub fn empty(&mut self, id: u16) {
        self.kill(id);
        fs::remove_dir_all(self.dir(id)).expect("a directory to lose");
        self.start(id);
    }

    /// As [`wait_for`], but a node that ends fails the test at once.
    pub fn wait<T>(&self, what: &str, limit: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
        wait_for(what, limit, || {
            for (id, child) in &self.running {
                let is_running = Running::new(child.id() as i32).is_running();
                assert!(is_running, "node {id} has ended before: {what}");
            }
            poll()
        })
    }

    pub fn wait_for_log(&self, id: u16, words: &str) {
        self.wait(words, s(60), || self.log(id).contains(words).then_some(()));
    }

    /// Runs a client's command against the nodes that run.
    pub fn ask(&self, words: &[&str]) -> Finished {
        let servers = Vec::from_iter(self.running.keys().map(|id| self.client(*id))).join(",");
        let mut command = Command::new(QUORATE);
        command.args(words).env("QUORATE_BOOTSTRAP_SERVER", servers);
        run(command, "", s(60))
    }

    /// Repeats a command until it succeeds. Returns its output.
    pub fn until_done(&self, words: &[&str]) -> String {
        self.wait(&words.join(" "), s(90), || {
            let finished = self.ask(words);
            finished.status.success().then_some(finished.stdout)
        })
    }

    pub fn put(&self, key: &str, value: &str) {
        self.until_done(&["put", key, value]);
    }

    pub fn get(&self, key: &str) -> String {
        self.until_done(&["get", key]).trim_end().to_owned()
    }

    /// The output of `quorate quorum describe --json`.
    pub fn describe(&self) -> Value {
        serde_json::from_str(&self.until_done(&["quorum", "describe", "--json"])).expect("JSON")
    }

    /// Waits until each voter has all records.
    pub fn wait_for_voters(&self) {
        self.wait("all voters in sync", s(60), || {
            let described = self.describe();
            let mut voters = described["voters"].as_array()?.iter();
            let has_all = |voter: &Value| voter["log_end_offset"] == described["high_watermark"];
            voters.all(has_all).then_some(())
        });
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        for id in Vec::from_iter(self.running.keys().copied()) {
            self.kill(id);
            if std::thread::panicking() {
                eprintln!("node {id}:\n{}", self.log(id));
            }
        }
    }
}
