//! A child process that runs many clients, and exchanges lines of JSON with its parent.

use crate::measure::Outcome;
use quorate_testbed::Process;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{ChildStdout, Command, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The time in which all clients must reach a state that the parent waits for.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_PERIOD: Duration = Duration::from_millis(5);

/// The parent's handle to the child. Dropping it kills the child with SIGKILL.
pub(super) struct Child {
    pub(super) process: Process,
    output: BufReader<ChildStdout>,
}

impl Child {
    /// Runs a hidden `subcommand` of this program, and waits for its empty response to `spec`.
    pub(super) fn start(subcommand: &str, spec: &impl Serialize) -> Outcome<Self> {
        // The child stays in the session of the nodes. With autogroups, Linux shares the CPUs
        // equally between sessions, and a priority counts only within one.
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(subcommand);
        let mut process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let output = BufReader::new(process.stdout.take().expect("piped above"));
        let mut child = Self { process, output };
        child.call::<()>(spec)?;
        Ok(child)
    }

    pub(super) fn call<R: DeserializeOwned>(&mut self, request: &impl Serialize) -> Outcome<R> {
        let input = self.process.stdin.as_ref().expect("stdin is piped");
        let response = write_line(input, request).and_then(|()| read_line(&mut self.output));
        Ok(response.map_err(|_| "the process of the clients has failed. Its error is above")?)
    }
}

pub(super) fn write_line(mut output: impl Write, value: &impl Serialize) -> io::Result<()> {
    output.write_all((serde_json::to_string(value)? + "\n").as_bytes())
}

pub(super) fn read_line<T: DeserializeOwned>(mut input: impl BufRead) -> io::Result<T> {
    let mut line = String::new();
    input.read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Waits until `is_done` has held for the number and the state of each client. `what` completes
/// the error "client 7 has not ...".
pub(super) async fn wait_for_all<S>(
    states: &[Rc<RefCell<S>>],
    what: &str,
    is_done: impl Fn(usize, &S) -> bool,
) -> Outcome<()> {
    let start = Instant::now();
    for (number, state) in states.iter().enumerate() {
        while !is_done(number, &state.borrow()) {
            if start.elapsed() > WAIT_TIMEOUT {
                return Err(format!("client {number} has not {what} in {WAIT_TIMEOUT:?}").into());
            }
            sleep(POLL_PERIOD).await;
        }
    }
    Ok(())
}
