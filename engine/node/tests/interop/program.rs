//! Runs a client program and collects its output.
//!
//! The programs of all languages share one command-line interface. They print results to standard
//! output, and everything else, including the client's debug log, to standard error.
//!
//! - `produce BOOTSTRAP TOPIC COUNT SETTINGS` appends `value-0`, `value-1` and so on, about five
//!   records every 5 ms. It prints `acked VALUE OFFSET` for each acknowledgement, and exits after
//!   the last one. `SETTINGS` is `defaults` or `idempotent`.
//! - `consume BOOTSTRAP TOPIC` prints `OFFSET VALUE` for each record from the start of the log, and
//!   never exits.
//! - `subscribe BOOTSTRAP TOPIC` prints like `consume`, but joins the group `readers` and commits
//!   its offset.
//! - `time BOOTSTRAP TOPIC MS` prints the first offset at or after that timestamp.
//! - `commit BOOTSTRAP TOPIC` joins the same group, prints each value and commits after it. It
//!   exits if a commit fails.
//! - `steps BOOTSTRAP TOPIC STEPS` runs an idempotent producer with small batches. The letter at
//!   index N sends `value-N`: `k` with a key, and `n` without one. A `.` waits for all results. The
//!   program prints `acked VALUE OFFSET` or `failed VALUE` for each record.
//! - `write BOOTSTRAP TOPIC SETTINGS` reads lines of the form `WRITER KEY VALUE HEADER ARGUMENT`.
//!   Each writer has its own producer, which sends the record immediately. The program prints
//!   `VALUE acked OFFSET` or `VALUE failed ERROR`, and never exits.
//!
//! Environment variables configure security. `QUORATE_CA` names the CA certificate and enables TLS.
//! `QUORATE_USER` and `QUORATE_PASSWORD` enable a SCRAM-SHA-256 login, and `QUORATE_CERT` names a
//! client certificate. Java reads the same settings from the file `QUORATE_SETTINGS`.
//! With Java, confluent-kafka and franz-go, `QUORATE_CLIENT_ID` and `QUORATE_CLIENT_RACK` set the
//! client id and the rack of `consume`. kafkajs takes the rack too.

use crate::common::{scratch_dir, wait_for};
use rustix::process::{Pid, Signal, kill_process_group};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use tempfile::TempDir;

/// The number of lines from the end of a program's log that a failure shows.
const LOG_LINES_SHOWN: usize = 60;
const LOG_COLUMNS_SHOWN: usize = 240;

/// A running client program. Dropping it kills its whole process group.
pub struct Program {
    child: Child,
    lines: Arc<Mutex<Vec<String>>>,
    reader: Option<JoinHandle<()>>,
    dir: TempDir,
}

impl Program {
    /// Starts `command` with `arguments`.
    pub fn start(command: Command, arguments: &[&str]) -> Self {
        Self::spawn(command, arguments, Stdio::null())
    }

    /// Starts a program that receives its standard input from [`Self::send`].
    pub fn start_with_input(command: Command, arguments: &[&str]) -> Self {
        Self::spawn(command, arguments, Stdio::piped())
    }

    fn spawn(mut command: Command, arguments: &[&str], input: Stdio) -> Self {
        let dir = scratch_dir();
        let log = File::create(dir.path().join("log.txt")).expect("a file for the log");
        command
            .args(arguments)
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(log)
            .process_group(0);
        let mut child = command
            .spawn()
            .unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let lines = Arc::default();
        let reader = collect(child.stdout.take().expect("piped"), Arc::clone(&lines));
        Self {
            child,
            lines,
            reader: Some(reader),
            dir,
        }
    }

    /// Writes a line to the program's standard input.
    pub fn send(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().expect("a program with input");
        writeln!(input, "{line}").expect("the program reads its input");
    }

    /// Sends a signal to the program's process group.
    pub fn signal(&self, signal: Signal) {
        kill_process_group(Pid::from_child(&self.child), signal).expect("the program runs");
    }

    /// Waits for the first line that begins with `start`. Returns the rest of that line.
    pub fn wait_for_line(&mut self, start: &str) -> String {
        let find = |lines: &[String]| {
            lines
                .iter()
                .find_map(|line| line.strip_prefix(start).map(str::to_owned))
        };
        self.wait_until(&format!("a line {start:?}"), |lines| find(lines).is_some());
        find(&self.lines.lock().expect("no panic")).expect("lines stay")
    }

    /// Returns whether the program is still running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Returns the lines that the program has printed so far.
    pub fn lines(&self) -> Vec<String> {
        self.lines.lock().expect("no panic").clone()
    }

    /// Returns the number of lines that the program has printed.
    pub fn line_count(&self) -> usize {
        self.lines.lock().expect("no panic").len()
    }

    /// Waits until the program has printed `count` lines. Panics if it exits with fewer.
    pub fn wait_for_lines(&mut self, count: usize) {
        self.wait_until(&format!("{count} lines"), |lines| lines.len() >= count);
    }

    /// Waits until the program exits successfully, and returns its output lines and its log.
    pub fn finish(mut self) -> (Vec<String>, String) {
        let status = wait_for("the program ends", || {
            self.child.try_wait().expect("a child to wait for")
        });
        assert!(status.success(), "the program failed: {status}");
        self.into_output()
    }

    /// Waits until the printed lines satisfy `is_met`. Panics if the program fails, or exits
    /// without printing such lines.
    pub fn wait_until(&mut self, what: &str, is_met: impl Fn(&[String]) -> bool) {
        wait_for(what, || {
            let status = self.child.try_wait().expect("a child to wait for");
            if let Some(status) = status {
                assert!(status.success(), "the program failed: {status}");
            }
            // After the exit, the last lines may still be in the pipe.
            let has_read_all = self.reader.as_ref().is_none_or(JoinHandle::is_finished);
            if is_met(&self.lines.lock().expect("no panic")) {
                return Some(());
            }
            assert!(
                status.is_none() || !has_read_all,
                "the program exited before {what}"
            );
            None
        });
    }

    /// Kills the program once its last line begins with `offset`. Returns its output lines and its
    /// log.
    pub fn stop_after(mut self, offset: i64) -> (Vec<String>, String) {
        let start = format!("{offset} ");
        self.wait_until(&format!("the record at {offset}"), |lines| {
            lines.last().is_some_and(|line| line.starts_with(&start))
        });
        self.stop()
    }

    /// Kills the program, and returns its output lines and its log.
    pub fn stop(mut self) -> (Vec<String>, String) {
        self.kill();
        self.into_output()
    }

    fn into_output(mut self) -> (Vec<String>, String) {
        // The reader thread finishes because the program's exit has closed the pipe.
        self.reader.take().expect("once").join().expect("a reader");
        let lines = std::mem::take(&mut *self.lines.lock().expect("no panic"));
        (lines, self.log())
    }

    fn log(&self) -> String {
        let log = fs::read(self.dir.path().join("log.txt")).expect("the log");
        String::from_utf8_lossy(&log).into_owned()
    }

    fn kill(&mut self) {
        if !self.is_running() {
            return;
        }
        let group = Pid::from_raw(self.child.id() as i32).expect("positive");
        // The child has not been reaped, so its id cannot have been reused. The rest of the group
        // may have exited already.
        let _ = kill_process_group(group, Signal::KILL);
        let _ = self.child.wait();
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            show_end(&self.log());
        }
    }
}

fn collect(stdout: ChildStdout, lines: Arc<Mutex<Vec<String>>>) -> JoinHandle<()> {
    thread::spawn(move || {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            lines.lock().expect("no panic").push(line);
        }
    })
}

fn show_end(log: &str) {
    let lines: Vec<&str> = log.lines().collect();
    eprintln!("--- the end of a client's log ({} lines)", lines.len());
    for line in &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..] {
        let cut: String = line.chars().take(LOG_COLUMNS_SHOWN).collect();
        eprintln!("{cut}");
    }
}

#[test]
fn harness_reads_the_output_of_a_program_that_has_already_exited() {
    let mut program = Program::start(Command::new("echo"), &["last line"]);
    wait_for("the exit", || (!program.is_running()).then_some(()));
    assert_eq!(program.wait_for_line("last "), "line");
}
