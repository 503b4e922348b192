//! Helpers that run a command to completion, and that inspect or signal a process by its id.

use quorate_testbed::{Process, poll_until};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs;
use std::io::{Read, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// The path of the binary under test.
pub const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");

/// The result of a command that has exited.
#[derive(Debug)]
pub struct CommandResult {
    /// The command's exit status.
    pub status: ExitStatus,
    /// The command's complete standard output.
    pub stdout: String,
    /// The command's complete standard error.
    pub stderr: String,
    /// The time between spawning the command and noticing its exit.
    pub took: Duration,
}

impl CommandResult {
    /// Returns the standard output. Panics if the command failed.
    pub fn expect_success(self) -> String {
        assert!(self.status.success(), "{self:?}");
        self.stdout
    }
}

/// Runs `quorate` with `arguments` to completion, as [`run`] does.
pub fn quorate<A: AsRef<OsStr>>(arguments: &[A], input: &str, limit: Duration) -> CommandResult {
    let mut command = Command::new(QUORATE);
    command.args(arguments);
    run(command, input, limit)
}

/// Runs `command` to completion, with `input` on its standard input.
///
/// # Panics
/// Kills the command and panics if it has not exited within `limit`.
pub fn run(mut command: Command, input: &str, limit: Duration) -> CommandResult {
    let start = Instant::now();
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = Process::spawn(&mut command).expect("a process");
    let stdout = drain(child.stdout.take().expect("piped"));
    let stderr = drain(child.stderr.take().expect("piped"));
    feed(&mut child, input.to_owned());
    if let Some(status) = poll_until(limit, || child.try_wait().expect("a child to wait for")) {
        return CommandResult {
            status,
            stdout: stdout.join().expect("a reader"),
            stderr: stderr.join().expect("a reader"),
            took: start.elapsed(),
        };
    }
    child.kill().expect("a child to kill");
    let stdout = stdout.join();
    let stderr = stderr.join();
    panic!("{command:?} is not done after {limit:?}: {stdout:?} {stderr:?}");
}

fn drain(mut from: impl Read + Send + 'static) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut text = Vec::new();
        from.read_to_end(&mut text).expect("output to read");
        String::from_utf8_lossy(&text).into_owned()
    })
}

/// Writes `input` from a separate thread, so that a command that does not read cannot block the
/// test.
fn feed(child: &mut Child, input: String) {
    let mut stdin = child.stdin.take().expect("piped");
    // The command may exit without reading all its input.
    thread::spawn(move || drop(stdin.write_all(input.as_bytes())));
}

/// A process that is known only by its id, such as a voter that `quorate dev` has spawned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Running {
    pid: i32,
}

impl Running {
    /// Creates a handle to the process `pid`.
    pub fn new(pid: i32) -> Self {
        assert!(pid > 1, "{pid} is none of ours");
        Self { pid }
    }

    /// Returns the process id.
    pub fn pid(self) -> i32 {
        self.pid
    }

    /// Returns whether the process is alive. A zombie counts as alive until its last thread has
    /// exited, because its files stay open until then.
    pub fn is_running(self) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid)).unwrap_or_default();
        // The state follows the parenthesized command name, which may itself contain parentheses.
        let state = stat
            .rsplit_once(") ")
            .and_then(|(_, rest)| rest.chars().next());
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).map_or(0, Iterator::count);
        match state {
            None | Some('X') => false,
            Some('Z') => threads > 1,
            Some(_) => true,
        }
    }

    /// Returns whether the process runs the binary under test, which guards against a reused id.
    fn is_ours(self) -> bool {
        let program = fs::canonicalize(QUORATE).expect("the program under test");
        let path = fs::read_link(format!("/proc/{}/exe", self.pid));
        // The link ends in " (deleted)" if the binary has been rebuilt.
        path.is_ok_and(|path| {
            path.to_string_lossy()
                .starts_with(&*program.to_string_lossy())
        })
    }

    /// Sends `signal` if the process is a live `quorate`. Returns whether the signal was sent.
    pub fn signal(self, signal: Signal) -> bool {
        let pid = Pid::from_raw(self.pid).expect("positive");
        self.is_running() && self.is_ours() && kill_process(pid, signal).is_ok()
    }
}
