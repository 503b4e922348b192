//! The process that `hosts` starts in its scratch directory on each host. It reads one request in
//! JSON from each line of its input, and answers each with one line.

use super::survey::Timing;
use crate::commands::own_hosts::flame;
use crate::measure::{Outcome, machine};
use crate::systems::floor::bound;
use crate::systems::processes::{capture_stdout, spawn_server};
use quorate_testbed::{Process, poll_until};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The start of each response, which sets it apart from the output of login scripts.
pub(super) const RESPONSE_PREFIX: &str = "quorate-bench-agent:";
/// The time without a request or a heartbeat (an empty line) after which the agent gives up.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_LINES_SHOWN: usize = 5;

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Responds with [`HostInfo`] in JSON.
    Describe,
    /// Listens on these addresses in place of the previous ones.
    Listen(Vec<SocketAddr>),
    /// Checks that these addresses accept connections.
    Connect(Vec<SocketAddr>),
    /// Responds with the [`Timing`] of a small write and its fsync, in JSON.
    TimeFsync,
    /// Serves one measurement of round trips on this address.
    Echo(SocketAddr),
    /// Responds with the [`Timing`] of a round trip to this address, in JSON.
    TimeRoundTrip(SocketAddr),
    /// Starts a member of the floor with these arguments, and waits until it listens.
    StartFloor(Vec<String>),
    /// Runs `quorate` with these arguments to its end.
    Run(Vec<String>),
    StartVoter {
        slot: u16,
        arguments: Vec<String>,
    },
    KillVoter {
        slot: u16,
    },
    /// Kills a voter, and deletes its data.
    RemoveVoter {
        slot: u16,
    },
    /// Responds with a voter's folded stacks.
    Profile {
        slot: u16,
        seconds: f64,
    },
    /// Fails if a voter has exited by itself.
    Check,
}

#[derive(Serialize, Deserialize)]
pub(super) struct HostInfo {
    pub(super) machine: String,
    pub(super) version: String,
    pub(super) free_bytes: u64,
    pub(super) has_uring: bool,
    /// The local address of the ssh connection, if there is one.
    pub(super) ssh_address: Option<IpAddr>,
}

struct Agent {
    /// The thread that reads the requests, which ends with the input.
    stdin_thread: JoinHandle<()>,
    voters: BTreeMap<u16, Process>,
    floor_member: Option<Process>,
    listeners: Vec<TcpListener>,
}

pub(crate) fn run() -> Outcome<()> {
    let (sender, lines) = channel();
    let stdin_thread = thread::spawn(move || {
        let _ = io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|line| sender.send(line));
    });
    let mut agent = Agent {
        stdin_thread,
        voters: BTreeMap::new(),
        floor_member: None,
        listeners: Vec::new(),
    };
    respond(Ok(String::new()))?;
    while let Ok(line) = lines.recv_timeout(IDLE_TIMEOUT) {
        if !line.is_empty() {
            respond(agent.handle(serde_json::from_str(&line)?))?;
        }
    }
    Ok(())
}

fn respond(outcome: Outcome<String>) -> Outcome<()> {
    let response = serde_json::to_string(&outcome.map_err(|error| error.to_string()))?;
    Ok(writeln!(io::stdout(), "{RESPONSE_PREFIX}{response}")?)
}

/// Returns a command for the copy of `quorate`. It gets no environment, where variables could point
/// it at the files or addresses of a real quorum.
fn quorate_command() -> Command {
    let mut command = Command::new("./quorate");
    command.env_clear().stdin(Stdio::null());
    command
}

pub(super) fn connect_to_all(addresses: &[SocketAddr]) -> Outcome<()> {
    for address in addresses {
        TcpStream::connect_timeout(address, CONNECT_TIMEOUT).map_err(|error| {
            format!("cannot connect to {address}: {error}. Open that port, or correct --addresses")
        })?;
    }
    Ok(())
}

pub(super) fn time_round_trip(address: SocketAddr) -> Outcome<Timing> {
    let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    Ok(Timing::from_latencies(&bound::time_round_trips(stream)?))
}

impl Agent {
    fn handle(&mut self, request: Request) -> Outcome<String> {
        match request {
            Request::Describe => return Ok(serde_json::to_string(&describe_host()?)?),
            Request::Listen(addresses) => self.listen(&addresses)?,
            Request::Connect(addresses) => connect_to_all(&addresses)?,
            Request::TimeFsync => {
                // The copied binaries must not be written back during a measurement.
                for binary in ["quorate", "quorate-bench"] {
                    File::open(binary)?.sync_all()?;
                }
                let flushes = bound::time_flushes(&std::env::current_dir()?, 1)?;
                return Ok(serde_json::to_string(&Timing::from_latencies(&flushes))?);
            }
            Request::Echo(address) => {
                bound::start_echo(address)?;
            }
            Request::TimeRoundTrip(address) => {
                return Ok(serde_json::to_string(&time_round_trip(address)?)?);
            }
            Request::StartFloor(arguments) => self.start_floor(&arguments)?,
            Request::Run(arguments) => self.run_command(&arguments)?,
            Request::StartVoter { slot, arguments } => {
                let mut command = quorate_command();
                command.args(arguments).arg(format!("--dir=voter-{slot}"));
                command
                    .stdout(Stdio::null())
                    .stderr(File::create(format!("voter-{slot}.log"))?);
                self.voters.insert(slot, Process::spawn(&mut command)?);
            }
            Request::KillVoter { slot } => drop(self.voters.remove(&slot)),
            Request::RemoveVoter { slot } => {
                // A voter that has failed stays in the list, so that `Check` can say why.
                self.voters
                    .retain(|other, voter| *other != slot || voter.has_exited());
                fs::remove_dir_all(format!("voter-{slot}"))?;
            }
            Request::Profile { slot, seconds } => {
                let voter = self.voters.get(&slot).ok_or("the voter does not run")?;
                return flame::profile_process(voter.id(), seconds, Path::new("."));
            }
            Request::Check => self.check_voters_alive()?,
        }
        Ok(String::new())
    }

    /// Runs `quorate`, but does not let its retries delay the cleanup.
    fn run_command(&self, arguments: &[String]) -> Outcome<()> {
        const LOG: &str = "command.log";
        let mut command = Process::spawn(
            quorate_command()
                .args(arguments)
                .stdout(Stdio::null())
                .stderr(File::create(LOG)?),
        )?;
        poll_until(IDLE_TIMEOUT, || {
            (command.has_exited() || self.stdin_thread.is_finished()).then_some(())
        });
        match command.try_wait()? {
            Some(status) if status.success() => Ok(()),
            _ => Err(fs::read_to_string(LOG)?.trim().into()),
        }
    }

    fn listen(&mut self, addresses: &[SocketAddr]) -> Outcome<()> {
        self.listeners.clear();
        for address in addresses {
            self.listeners
                .push(TcpListener::bind(address).map_err(|error| {
                    format!(
                        "cannot listen on {address}: {error}. Change --base-port or --addresses"
                    )
                })?);
        }
        Ok(())
    }

    fn start_floor(&mut self, arguments: &[String]) -> Outcome<()> {
        self.floor_member = None;
        let mut command = Command::new("./quorate-bench");
        command
            .args(["floor-member", "--dir"])
            .arg(std::env::current_dir()?)
            .args(arguments);
        self.floor_member = Some(spawn_server(&mut command)?.0);
        Ok(())
    }

    fn check_voters_alive(&mut self) -> Outcome<()> {
        for (slot, voter) in &mut self.voters {
            if let Some(status) = voter.try_wait()? {
                let log = fs::read_to_string(format!("voter-{slot}.log"))?;
                let lines = Vec::from_iter(log.lines());
                let last = lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n");
                return Err(format!("the voter has ended ({status}):\n{last}").into());
            }
        }
        Ok(())
    }
}

fn describe_host() -> Outcome<HostInfo> {
    let space = rustix::fs::statvfs(".")?;
    let connection = std::env::var("SSH_CONNECTION").unwrap_or_default();
    Ok(HostInfo {
        machine: machine::describe(&std::env::current_dir()?)?,
        version: capture_stdout(quorate_command().arg("--version"))?
            .trim()
            .to_owned(),
        has_uring: machine::has_uring(),
        free_bytes: space.f_bavail * space.f_frsize,
        ssh_address: connection
            .split(' ')
            .nth(2)
            .and_then(|address| address.parse().ok()),
    })
}
