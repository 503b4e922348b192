//! Manages the child processes and data directories of the compared systems.

use super::Cluster;
use super::scratch::spawn_watchdog;
use crate::measure::Outcome;
use quorate_testbed::{Process, poll_until};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The nodes of one system, numbered from 0 in start order. Dropping this value kills them and
/// deletes their directory.
pub(crate) struct Processes {
    pub(crate) cluster: quorate_testbed::Cluster,
    pub(super) servers: Vec<String>,
    commands: Vec<Command>,
    _watchdog: Option<Process>,
}

impl Processes {
    /// Creates an empty cluster with a new directory under `parent`. It takes no machine lock,
    /// because a benchmark must not queue behind tests.
    pub(crate) fn new(parent: &Path) -> Outcome<Processes> {
        fs::create_dir_all(parent).map_err(|error| format!("{}: {error}", parent.display()))?;
        let cluster = quorate_testbed::Cluster::temporary(parent, "node-", None)?;
        Ok(Processes {
            _watchdog: spawn_watchdog(cluster.directory()),
            cluster,
            servers: Vec::new(),
            commands: Vec::new(),
        })
    }

    /// Returns the directory that holds the data and the logs of the nodes.
    pub(crate) fn directory(&self) -> &Path {
        self.cluster.directory()
    }

    /// Starts the next node, and sends all its output to its log.
    pub(crate) fn start(&mut self, mut command: Command) -> Outcome<()> {
        let log = self.cluster.messages(self.commands.len() as i32);
        let log = fs::File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(log);
        self.spawn(command)
    }

    /// Kills a process, and starts it again.
    pub(crate) fn restart(&mut self, index: usize) -> std::io::Result<()> {
        self.cluster.spawn(index as i32, &mut self.commands[index])
    }

    /// Starts the next node with piped stdin and stdout, for use with [`Self::query_stdio`].
    pub(crate) fn start_piped(&mut self, mut command: Command) -> Outcome<()> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        self.spawn(command)
    }

    /// Writes `line` to a process's stdin and returns the next line from its stdout.
    pub(crate) fn query_stdio(&mut self, index: usize, line: &str) -> Outcome<String> {
        let process = self.cluster.process_mut(index as i32);
        let process = process.expect("the node was started");
        let sent = writeln!(process.stdin.as_ref().expect("stdin is piped"), "{line}");
        let output = BufReader::new(process.stdout.as_mut().expect("stdout is piped"));
        match sent.ok().and_then(|()| output.lines().next()) {
            Some(response) => Ok(response?),
            None => self.cluster.fail("a node has ended"),
        }
    }

    fn spawn(&mut self, mut command: Command) -> Outcome<()> {
        self.cluster
            .spawn(self.commands.len() as i32, &mut command)?;
        self.commands.push(command);
        Ok(())
    }
}

impl Cluster for Processes {
    fn error_with_logs(&self, what: &str) -> Outcome<()> {
        self.cluster.fail(what)
    }

    fn servers(&self) -> Vec<String> {
        self.servers.clone()
    }

    /// Returns the process IDs in start order, including those of nodes that have exited.
    fn process_ids(&self) -> Vec<u32> {
        let nodes = self.cluster.running().into_iter();
        nodes.filter_map(|id| self.cluster.process(id)).collect()
    }
}

/// Runs `command` and returns its standard output, or an error with its standard error.
pub(crate) fn capture_stdout(command: &mut Command) -> Outcome<String> {
    let program = command.get_program().display().to_string();
    let output = command
        .output()
        .map_err(|error| format!("cannot start {program}: {error}"))?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{program} failed: {}", cause.trim()).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Waits like [`poll_until`], but leaves at least `pause` between two polls. Use this if a poll
/// causes work on a node that is being measured.
pub(crate) fn poll_with_pause<T>(
    limit: Duration,
    pause: Duration,
    mut poll: impl FnMut() -> Option<T>,
) -> Option<T> {
    let mut due = Instant::now();
    poll_until(limit, || {
        if Instant::now() < due {
            return None;
        }
        let found = poll();
        due = Instant::now() + pause;
        found
    })
}

/// Returns the path of a file that `bench/peers/get` installs in `peers`, or an error with
/// instructions if it is missing.
pub(crate) fn installed_path(peers: &Path, name: &str) -> Outcome<PathBuf> {
    let path = peers.join(name);
    if path.exists() {
        Ok(path.canonicalize()?)
    } else {
        Err(format!(
            "{} does not exist. Run `bench/peers/get {}` to get it (it needs Go, Maven \
             and Java)",
            path.display(),
            peers.display()
        )
        .into())
    }
}

/// Starts a server whose first line of output is its address, and waits for that line.
pub(crate) fn spawn_server(command: &mut Command) -> Outcome<(Process, SocketAddr)> {
    let mut server = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
    let mut line = String::new();
    BufReader::new(server.stdout.take().expect("piped above")).read_line(&mut line)?;
    match line.trim().parse() {
        Ok(address) => Ok((server, address)),
        Err(_) => Err(format!("{command:?} did not start ({})", server.wait()?).into()),
    }
}
