//! The event loop of `quorate dev`, which starts, monitors and stops the voters.
//!
//! Two threads feed one channel: one forwards signals, and the other polls the quorum's status.
//! SIGCHLD reports that a voter has exited. Each status update redraws the table and, once there
//! has been a leader, checks the directory for added or removed voters.
//!
//! Any other signal starts the shutdown. The voters get SIGTERM, followed by SIGKILL after a
//! timeout or a second signal.

use super::layout::{self, Layout, VoterPlan};
use super::screen::Screen;
use super::status::{self, Addresses, Event, QuorumStatus};
use super::table::{self, ProcessExit, VoterRow};
use super::voter::{VoterProcess, describe_end};
use super::{DevError, DevOptions, VoterLogging, secure};
use quorate_raft::{Epoch, NodeId};
use quorate_storage::OnlyForTrials;
use rustix::process::Signal;
use serde::Serialize;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{fs, thread};

/// The maximum time to wait for the first leader with `--json`, so that a calling script does not
/// hang.
const LEADER_WAIT: Duration = Duration::from_secs(60);
/// The time that voters get to shut down gracefully before they are killed.
const STOP_WAIT: Duration = Duration::from_secs(10);

/// The JSON line that `--json` prints once the quorum is ready.
#[derive(Serialize)]
struct Ready<'a> {
    cluster_id: &'a str,
    leader_id: NodeId,
    voters: Vec<ReadyVoter>,
    /// The path of the client settings file, if the quorum is secured.
    #[serde(skip_serializing_if = "Option::is_none")]
    command_config: Option<PathBuf>,
}

#[derive(Serialize)]
struct ReadyVoter {
    id: NodeId,
    address: String,
    peer_address: String,
    /// The URL of the voter's status page, or null if it has no admin listener.
    admin_address: Option<String>,
    pid: u32,
    dir: PathBuf,
}

/// The state of the parent process that runs and monitors the voters.
pub(super) struct Supervisor {
    dir: PathBuf,
    cluster_id: String,
    voters: Vec<VoterProcess>,
    rows: Vec<VoterRow>,
    json: bool,
    screen: Screen<io::Stdout>,
    events: Receiver<Event>,
    /// The IDs of removed voters that are still shutting down.
    leaving: Vec<NodeId>,
    program: PathBuf,
    logging: VoterLogging,
    addresses: Addresses,
    /// A guard that stops the status polling thread when dropped.
    _polling: Sender<()>,
    status: Option<QuorumStatus>,
    /// The most recently announced leader and its epoch, or `None` before the first leader.
    announced: Option<(NodeId, Epoch)>,
    /// The last printed hint, which other voters may repeat.
    last_hint: String,
}

impl Supervisor {
    /// Starts all voters and the status polling thread.
    pub(super) fn start(layout: &Layout, options: &DevOptions) -> Result<Self, DevError> {
        let (sender, events) = channel();
        forward_signals(sender.clone()).map_err(DevError::io("handle signals of", &layout.dir))?;
        let program = std::env::current_exe().map_err(DevError::io("find", "this program"))?;
        let mut voters = Vec::new();
        for plan in &layout.voters {
            // If this fails, the voters that were already started exit together with this process.
            voters.push(VoterProcess::start(
                &program,
                plan.clone(),
                options.logging,
            )?);
        }
        let asked = layout.voters.iter().filter_map(VoterPlan::address);
        let addresses = Addresses::new(Mutex::new(asked.cloned().collect()));
        let topic = layout.voters[0].config.topic_name.clone();
        let (polling, stop) = channel();
        let security = secure::security(&layout.dir)?;
        status::start(Addresses::clone(&addresses), topic, security, sender, stop)
            .map_err(DevError::io("start a thread for", &layout.dir))?;
        Ok(Self {
            dir: layout.dir.clone(),
            cluster_id: layout.cluster_id.clone(),
            rows: layout.voters.iter().map(row).collect(),
            voters,
            json: options.json,
            screen: Screen::stdout(),
            events,
            leaving: Vec::new(),
            program,
            logging: options.logging,
            addresses,
            _polling: polling,
            status: None,
            announced: None,
            last_hint: String::new(),
        })
    }

    /// Supervises the voters until a stop signal or an error, then stops them. `only_for_trials` is
    /// a file system warning to print first.
    pub(super) fn run(mut self, only_for_trials: Option<OnlyForTrials>) -> Result<(), DevError> {
        let outcome = self
            .print_banner(only_for_trials)
            .and_then(|()| self.watch());
        self.stop();
        outcome
    }

    fn watch(&mut self) -> Result<(), DevError> {
        let deadline = now() + LEADER_WAIT;
        loop {
            let remaining = deadline.saturating_duration_since(now());
            if self.json && self.announced.is_none() && remaining.is_zero() {
                return Err(DevError::NoLeader {
                    seconds: LEADER_WAIT.as_secs(),
                    dir: self.dir.clone(),
                });
            }
            // The polling thread sends several events per second, so this does not block for long.
            match self.events.recv() {
                Ok(Event::Signal(SIGCHLD)) => self.on_sigchld()?,
                Ok(Event::Signal(_)) | Err(_) => return Ok(()),
                Ok(Event::Status(status)) => self.on_status(status)?,
            }
        }
    }

    fn print_banner(&mut self, only_for_trials: Option<OnlyForTrials>) -> Result<(), DevError> {
        if let Some(reason) = only_for_trials {
            self.warn(&format!("warning: {reason}"))?;
        }
        let greeting = format!(
            "{} voters of cluster {}, each with its data and log.txt in\n{}/voter-*",
            self.voters.len(),
            self.cluster_id,
            self.dir.display()
        );
        self.print_line(&greeting)?;
        if cfg!(debug_assertions) {
            self.print_line("this is a debug build; to measure its speed, build with --release")?;
        }
        if let Some(path) = self.client_file() {
            let lines = fs::read_to_string(&path).map_err(DevError::io("read", &path))?;
            let path = path.display();
            self.print_line(&format!(
                "clients need these settings (--command-config {path}):\n{lines}"
            ))?;
        }
        if self.screen.is_terminal() {
            return self.show();
        }
        let row = |row: &VoterRow| {
            format!(
                "voter {}: clients {}, peers {}, page {}",
                row.id, row.address, row.peer_address, row.page
            )
        };
        let rows: Vec<_> = self.rows.iter().map(row).collect();
        rows.iter().try_for_each(|line| self.print_line(line))
    }

    /// Starts newly added voters and stops removed ones.
    fn sync_voter_processes(&mut self) -> Result<(), DevError> {
        let known: Vec<NodeId> = self.rows.iter().map(|row| row.id).collect();
        if let Some(plan) = layout::added_voter(&self.dir, &known)? {
            let id = plan.id;
            let added = row(&plan);
            let process = VoterProcess::start(&self.program, plan, self.logging)?;
            self.voters.push(process);
            self.rows.push(added);
            self.print_line(&format!("node {id} was added and starts"))?;
            self.publish_addresses();
        }
        let removed = layout::removed_ids(&self.dir)?;
        for voter in &self.voters {
            if removed.contains(&voter.plan.id) && !self.leaving.contains(&voter.plan.id) {
                voter.signal(Signal::TERM);
                self.leaving.push(voter.plan.id);
            }
        }
        Ok(())
    }

    fn print_topic_hints(&mut self) -> Result<(), DevError> {
        let hints = self
            .voters
            .iter_mut()
            .flat_map(VoterProcess::new_topic_hints);
        let hints: Vec<_> = hints.flatten().collect();
        for hint in hints {
            if hint != self.last_hint {
                self.warn(&format!("warning: {hint}"))?;
                self.last_hint = hint;
            }
        }
        Ok(())
    }

    fn publish_addresses(&self) {
        let voters = self.voters.iter();
        let known = voters.filter_map(|voter| voter.plan.address().cloned());
        *self
            .addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = known.collect();
    }

    fn on_status(&mut self, status: Option<QuorumStatus>) -> Result<(), DevError> {
        self.status = status;
        if self.announced.is_some() {
            self.sync_voter_processes()?;
            self.print_topic_hints()?;
        }
        let status = self.status.as_ref().filter(|one| status::commits(one));
        let leader = status.map(|status| (status.leader_id, status.leader_epoch));
        if let Some((leader_id, epoch)) = leader.filter(|_| self.announced != leader) {
            if self.json && self.announced.is_none() {
                self.print_ready(leader_id)?;
            } else if !self.screen.is_terminal() {
                self.print_line(&format!("voter {leader_id} leads epoch {epoch}"))?;
                if self.announced.is_none() {
                    self.print_usage_hints()?;
                }
            }
            self.announced = leader;
        }
        self.show()
    }

    /// Prints how to connect and how to stop, for non-terminal output. On a terminal, the table
    /// includes these hints.
    fn print_usage_hints(&mut self) -> Result<(), DevError> {
        let addresses = table::addresses(&self.rows, usize::MAX);
        self.print_line(&format!("clients connect to {addresses}"))?;
        let pid = std::process::id();
        self.print_line(&format!(
            "to stop all voters: Ctrl-C, or kill {pid}; their data stays"
        ))
    }

    /// Returns the path of the client settings file, if the quorum is secured.
    fn client_file(&self) -> Option<PathBuf> {
        Some(secure::client_file(&self.dir)).filter(|path| path.exists())
    }

    fn print_ready(&mut self, leader_id: NodeId) -> Result<(), DevError> {
        let voter = |(voter, row): (&VoterProcess, &VoterRow)| ReadyVoter {
            id: row.id,
            address: row.address.clone(),
            peer_address: row.peer_address.clone(),
            admin_address: voter.plan.page_address(),
            pid: voter.pid(),
            dir: voter.plan.dir.clone(),
        };
        let ready = Ready {
            cluster_id: &self.cluster_id,
            leader_id,
            voters: self.voters.iter().zip(&self.rows).map(voter).collect(),
            command_config: self.client_file(),
        };
        let line = serde_json::to_string(&ready).map_err(|error| DevError::Output(error.into()))?;
        let mut out = io::stdout().lock();
        writeln!(out, "{line}")
            .and_then(|()| out.flush())
            .map_err(DevError::Output)
    }

    /// Handles SIGCHLD by reaping and reporting exited voters. Fails if no voter is left.
    fn on_sigchld(&mut self) -> Result<(), DevError> {
        for at in 0..self.voters.len() {
            if let Some(status) = self.voters[at].poll_exit() {
                self.on_end(at, status)?;
            }
        }
        self.forget_removed()?;
        if self.voters.iter().any(VoterProcess::is_running) {
            return self.show();
        }
        let dir = self.dir.clone();
        Err(DevError::AllGone { dir })
    }

    /// Drops removed voters from the table once their processes have exited.
    fn forget_removed(&mut self) -> Result<(), DevError> {
        let mut stopped = Vec::new();
        let leaving = &self.leaving;
        self.voters.retain(|voter| {
            let is_gone = leaving.contains(&voter.plan.id) && !voter.is_running();
            if is_gone {
                stopped.push((voter.plan.id, voter.plan.dir.clone()));
            }
            !is_gone
        });
        for (id, dir) in stopped {
            self.rows.retain(|row| row.id != id);
            self.leaving.retain(|leaving| *leaving != id);
            self.publish_addresses();
            let dir = dir.display();
            self.print_line(&format!(
                "voter {id} was removed and has stopped; its data stays in\n{dir}"
            ))?;
        }
        Ok(())
    }

    fn on_end(&mut self, at: usize, status: ExitStatus) -> Result<(), DevError> {
        let voter = &self.voters[at];
        let id = voter.plan.id;
        if self.leaving.contains(&id) {
            return Ok(());
        }
        let how = describe_end(status);
        let words = voter.last_error().filter(|_| status.code() == Some(1));
        // A voter that was killed by a signal does not count as a startup failure.
        if self.announced.is_none() && status.code().is_some() {
            let log = voter.plan.log_path();
            let mut reason = words.unwrap_or(how);
            if reason.contains("cannot listen on") {
                reason += ". With --base-port, the voters use other ports";
            }
            return Err(DevError::DidNotStart { id, reason, log });
        }
        let reason = words.map_or_else(|| how.clone(), |words| format!("{how}: {words}"));
        let message = format!(
            "voter {id} has stopped ({reason}). To start it again:\nquorate dev --dir {} --only \
             {id}",
            self.dir.display()
        );
        let at_ms = unix_ms();
        self.rows[at].exit = Some(ProcessExit {
            exit_status: how,
            at_ms,
        });
        if self.status.as_ref().is_some_and(|s| s.leader_id == id) {
            self.status = None;
        }
        self.warn(&message)
    }

    /// Sends SIGTERM to all voters and kills those that do not exit in time. Output errors are
    /// ignored, so that they cannot leave voters running.
    fn stop(&mut self) {
        // One SIGCHLD may stand for several exits.
        self.reap();
        let waiting = self.running();
        if waiting.is_empty() {
            return;
        }
        // The table's usage hints no longer apply.
        let _ = self.screen.end_table();
        let _ = self.print_line(&format!("stopping voters {}", waiting.join(", ")));
        self.signal_all(Signal::TERM);
        let deadline = now() + STOP_WAIT;
        while !self.running().is_empty() {
            let remaining = deadline.saturating_duration_since(now());
            match self.events.recv_timeout(remaining) {
                Ok(Event::Signal(SIGCHLD)) => self.reap(),
                Ok(Event::Status(_)) if !remaining.is_zero() => {}
                // A second stop signal arrived, or the timeout expired.
                _ => return self.kill(),
            }
        }
        let _ = self.print_line("all voters stopped; their data stays");
    }

    fn kill(&mut self) {
        let killed = self.running();
        self.signal_all(Signal::KILL);
        while !self.running().is_empty() {
            // SIGKILL cannot be ignored, so a SIGCHLD is certain to follow.
            match self.events.recv() {
                Ok(_) => self.reap(),
                Err(_) => break,
            }
        }
        let killed = killed.join(", ");
        let _ = self.warn(&format!(
            "voters {killed} had not stopped in time and were killed"
        ));
    }

    fn running(&self) -> Vec<String> {
        let running = self.voters.iter().filter(|voter| voter.is_running());
        running.map(|voter| voter.plan.id.to_string()).collect()
    }

    fn signal_all(&self, signal: Signal) {
        self.voters.iter().for_each(|voter| voter.signal(signal));
    }

    fn reap(&mut self) {
        for voter in &mut self.voters {
            voter.poll_exit();
        }
    }

    /// Prints a human-readable message, except in JSON mode.
    fn print_line(&mut self, line: &str) -> Result<(), DevError> {
        if self.json {
            return Ok(());
        }
        self.screen.print_line(line).map_err(DevError::Output)
    }

    /// Prints a warning. In JSON mode it goes to standard error.
    fn warn(&mut self, line: &str) -> Result<(), DevError> {
        if self.json {
            // A closed standard error is no reason to stop the voters.
            let _ = writeln!(io::stderr(), "{line}");
        }
        self.print_line(line)
    }

    fn show(&mut self) -> Result<(), DevError> {
        if self.json {
            return Ok(());
        }
        let status = self.status.as_ref();
        let table = table::lines(&self.rows, status, unix_ms());
        self.screen.show(table).map_err(DevError::Output)
    }
}

fn row(voter: &VoterPlan) -> VoterRow {
    VoterRow {
        id: voter.id,
        address: voter.address().map_or("-".into(), ToString::to_string),
        peer_address: voter.peer_address().to_string(),
        page: voter.page_address().unwrap_or("-".into()),
        exit: None,
    }
}

/// Spawns a thread that forwards signals to `events`. Ctrl-C then no longer terminates the process
/// directly.
fn forward_signals(events: Sender<Event>) -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGCHLD])?;
    if !is_ignored(SIGHUP) {
        signals.add_signal(SIGHUP)?;
    }
    let forward = move || {
        for signal in signals.forever() {
            if events.send(Event::Signal(signal)).is_err() {
                return;
            }
        }
    };
    let thread = thread::Builder::new().name("dev-signals".into());
    thread.spawn(forward).map(drop)
}

/// Returns whether this process is set to ignore `signal`, as SIGHUP is under `nohup`.
fn is_ignored(signal: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mut lines = status.lines();
    let ignored = lines.find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
}

#[allow(clippy::disallowed_methods)] // the supervisor may read the real clock
fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods)] // the supervisor may read the real clock
fn unix_ms() -> i64 {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
