//! The event loop of `quorate dev`, which starts, monitors and stops the voters.
//!
//! Two threads feed one channel: one forwards signals, and the other polls the quorum's status.
//! SIGCHLD reports that a voter has exited. Each status update redraws the table and, once there
//! has been a leader, checks the directory for added or removed voters.
//!
//! Any other signal starts the shutdown. The voters get SIGTERM, followed by SIGKILL after a
//! timeout or a second signal.

use super::layout::{self, QuorumLayout, VoterSpec};
use super::screen::Screen;
use super::status::{self, QuorumStatus, SharedVoterAddresses, SupervisorEvent};
use super::table::{self, ProcessExit, VoterRow, describe_node};
use super::voter::{VoterProcess, describe_exit_status};
use super::{DevError, DevOptions, VoterLogging, secure};
use crate::cli::shell_word;
use quorate_format::wall_clock::unix_ms;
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
use std::time::{Duration, Instant};
use std::{fs, thread};

/// The maximum time to wait for the first leader with `--json`, so that a calling script does not
/// hang.
const FIRST_LEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that voters get to shut down gracefully before they are killed.
const GRACEFUL_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The JSON line that `--json` prints once the quorum is ready.
#[derive(Serialize)]
struct QuorumReadyJson<'a> {
    cluster_id: &'a str,
    leader_id: NodeId,
    voters: Vec<VoterJson>,
    /// The path of the client settings file, if the quorum is secured.
    #[serde(skip_serializing_if = "Option::is_none")]
    command_config: Option<PathBuf>,
}

#[derive(Serialize)]
struct VoterJson {
    id: NodeId,
    address: String,
    peer_address: String,
    /// The URL of the voter's status page, or null if it has no admin listener.
    admin_address: Option<String>,
    /// The URL of the voter's HTTP API, or null if it has none.
    http_address: Option<String>,
    pid: u32,
    dir: PathBuf,
}

/// The state of the parent process that runs and monitors the voters.
pub(super) struct Supervisor {
    dir: PathBuf,
    cluster_id: String,
    voters: Vec<VoterProcess>,
    table_rows: Vec<VoterRow>,
    is_json_output: bool,
    screen: Screen<io::Stdout>,
    events: Receiver<SupervisorEvent>,
    /// The IDs of removed voters that are still shutting down.
    stopping_voters: Vec<NodeId>,
    executable: PathBuf,
    logging: VoterLogging,
    client_addresses: SharedVoterAddresses,
    /// A guard that stops the status polling thread when dropped.
    _poller_guard: Sender<()>,
    status: Option<QuorumStatus>,
    /// The most recently announced leader and its epoch, or `None` before the first leader.
    announced_leader: Option<(NodeId, Epoch)>,
    /// The last printed hint, which other voters may repeat.
    last_printed_hint: String,
}

impl Supervisor {
    /// Starts all voters and the status polling thread.
    pub(super) fn start(layout: &QuorumLayout, options: &DevOptions) -> Result<Self, DevError> {
        let (sender, events) = channel();
        forward_signals(sender.clone()).map_err(DevError::io("handle signals of", &layout.dir))?;
        let executable = std::env::current_exe().map_err(DevError::io("find", "this program"))?;
        let mut voters = Vec::new();
        for plan in &layout.voters {
            // If this fails, the voters that were already started exit together with this process.
            voters.push(VoterProcess::start(
                &executable,
                plan.clone(),
                options.logging,
            )?);
        }
        let asked = layout.voters.iter().filter_map(VoterSpec::client_address);
        let client_addresses = SharedVoterAddresses::new(Mutex::new(asked.cloned().collect()));
        let topic = layout.voters[0].config.topic_name.clone();
        let (polling, stop) = channel();
        let security = secure::load_client_security(&layout.dir)?;
        status::spawn_status_poller(
            SharedVoterAddresses::clone(&client_addresses),
            topic,
            security,
            sender,
            stop,
        )
        .map_err(DevError::io("start a thread for", &layout.dir))?;
        Ok(Self {
            dir: layout.dir.clone(),
            cluster_id: layout.cluster_id.clone(),
            table_rows: layout.voters.iter().map(voter_table_row).collect(),
            voters,
            is_json_output: options.json,
            screen: Screen::stdout(),
            events,
            stopping_voters: Vec::new(),
            executable,
            logging: options.logging,
            client_addresses,
            _poller_guard: polling,
            status: None,
            announced_leader: None,
            last_printed_hint: String::new(),
        })
    }

    /// Supervises the voters until a stop signal or an error, then stops them. `only_for_trials` is
    /// a file system warning to print first.
    pub(super) fn run(mut self, only_for_trials: Option<OnlyForTrials>) -> Result<(), DevError> {
        let outcome = self
            .print_banner(only_for_trials)
            .and_then(|()| self.run_event_loop());
        self.stop();
        outcome
    }

    fn run_event_loop(&mut self) -> Result<(), DevError> {
        let deadline = now() + FIRST_LEADER_TIMEOUT;
        loop {
            let remaining = deadline.saturating_duration_since(now());
            if self.is_json_output && self.announced_leader.is_none() && remaining.is_zero() {
                return Err(DevError::NoLeader {
                    seconds: FIRST_LEADER_TIMEOUT.as_secs(),
                    dir: self.dir.clone(),
                });
            }
            // The polling thread sends several events per second, so this does not block for long.
            match self.events.recv() {
                Ok(SupervisorEvent::Signal(SIGCHLD)) => self.on_sigchld()?,
                Ok(SupervisorEvent::Signal(_)) | Err(_) => return Ok(()),
                Ok(SupervisorEvent::Status(status)) => self.on_status(status)?,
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
        if let Some(path) = self.client_config_path() {
            let lines = fs::read_to_string(&path).map_err(DevError::io("read", &path))?;
            let path = shell_word(path);
            self.print_line(&format!(
                "clients need these settings (--command-config {path}):\n{lines}"
            ))?;
        }
        if self.screen.is_terminal() {
            return self.redraw_table();
        }
        let row = |row: &VoterRow| {
            format!(
                "{}: clients {}, peers {}, page {}, http {}",
                describe_node(row.id, self.status.as_ref()),
                row.address,
                row.peer_address,
                row.status_page_url,
                row.http_url
            )
        };
        let rows: Vec<_> = self.table_rows.iter().map(row).collect();
        rows.iter().try_for_each(|line| self.print_line(line))
    }

    /// Starts newly added voters and stops removed ones.
    fn sync_voter_processes(&mut self) -> Result<(), DevError> {
        let known: Vec<NodeId> = self.table_rows.iter().map(|row| row.id).collect();
        if let Some(plan) = layout::find_added_voter(&self.dir, &known)? {
            let id = plan.id;
            let added = voter_table_row(&plan);
            let process = VoterProcess::start(&self.executable, plan, self.logging)?;
            self.voters.push(process);
            self.table_rows.push(added);
            self.print_line(&format!("node {id} was added and starts"))?;
            self.update_poller_addresses();
        }
        let removed = layout::removed_voter_ids(&self.dir)?;
        for voter in &self.voters {
            if removed.contains(&voter.spec.id) && !self.stopping_voters.contains(&voter.spec.id) {
                voter.signal(Signal::TERM);
                self.stopping_voters.push(voter.spec.id);
            }
        }
        Ok(())
    }

    fn print_unknown_topic_hints(&mut self) -> Result<(), DevError> {
        let hints = self
            .voters
            .iter_mut()
            .flat_map(VoterProcess::read_unknown_topic_hints);
        let hints: Vec<_> = hints.flatten().collect();
        for hint in hints {
            if hint != self.last_printed_hint {
                self.warn(&format!("warning: {hint}"))?;
                self.last_printed_hint = hint;
            }
        }
        Ok(())
    }

    fn update_poller_addresses(&self) {
        let voters = self.voters.iter();
        let known = voters.filter_map(|voter| voter.spec.client_address().cloned());
        *self
            .client_addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = known.collect();
    }

    fn on_status(&mut self, status: Option<QuorumStatus>) -> Result<(), DevError> {
        self.status = status;
        if self.announced_leader.is_some() {
            self.sync_voter_processes()?;
            self.print_unknown_topic_hints()?;
            self.voters.iter_mut().for_each(VoterProcess::rotate_output);
        }
        let status = self
            .status
            .as_ref()
            .filter(|one| status::has_leader_committed(one));
        let leader = status.map(|status| (status.leader_id, status.leader_epoch));
        if let Some((leader_id, epoch)) = leader.filter(|_| self.announced_leader != leader) {
            if self.is_json_output && self.announced_leader.is_none() {
                self.print_ready_json(leader_id)?;
            } else if !self.screen.is_terminal() {
                self.print_line(&format!("voter {leader_id} leads epoch {epoch}"))?;
                if self.announced_leader.is_none() {
                    self.print_usage_hints()?;
                }
            }
            self.announced_leader = leader;
        }
        self.redraw_table()
    }

    /// Prints how to connect and how to stop, for non-terminal output. On a terminal, the table
    /// includes these hints.
    fn print_usage_hints(&mut self) -> Result<(), DevError> {
        let addresses = table::format_client_addresses(&self.table_rows, usize::MAX);
        self.print_line(&format!("clients connect to {addresses}"))?;
        let pid = std::process::id();
        self.print_line(&format!(
            "to stop all voters: Ctrl-C, or kill {pid}; their data stays"
        ))
    }

    /// Returns the path of the client settings file, if the quorum is secured.
    fn client_config_path(&self) -> Option<PathBuf> {
        Some(secure::client_config_path(&self.dir)).filter(|path| path.exists())
    }

    fn print_ready_json(&mut self, leader_id: NodeId) -> Result<(), DevError> {
        let voter = |(voter, row): (&VoterProcess, &VoterRow)| VoterJson {
            id: row.id,
            address: row.address.clone(),
            peer_address: row.peer_address.clone(),
            admin_address: voter.spec.status_page_url(),
            http_address: voter.spec.http_url(),
            pid: voter.pid(),
            dir: voter.spec.dir.clone(),
        };
        let ready = QuorumReadyJson {
            cluster_id: &self.cluster_id,
            leader_id,
            voters: self
                .voters
                .iter()
                .zip(&self.table_rows)
                .map(voter)
                .collect(),
            command_config: self.client_config_path(),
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
                self.on_voter_exit(at, status)?;
            }
        }
        self.drop_removed_voters()?;
        if self.voters.iter().any(VoterProcess::is_running) {
            return self.redraw_table();
        }
        let dir = self.dir.clone();
        Err(DevError::AllGone { dir })
    }

    /// Drops removed voters from the table once their processes have exited.
    fn drop_removed_voters(&mut self) -> Result<(), DevError> {
        let mut stopped = Vec::new();
        let leaving = &self.stopping_voters;
        self.voters.retain(|voter| {
            let is_gone = leaving.contains(&voter.spec.id) && !voter.is_running();
            if is_gone {
                stopped.push((voter.spec.id, voter.spec.dir.clone()));
            }
            !is_gone
        });
        for (id, dir) in stopped {
            self.table_rows.retain(|row| row.id != id);
            self.stopping_voters.retain(|leaving| *leaving != id);
            self.update_poller_addresses();
            let dir = dir.display();
            self.print_line(&format!(
                "voter {id} was removed and has stopped; its data stays in\n{dir}"
            ))?;
        }
        Ok(())
    }

    fn on_voter_exit(&mut self, at: usize, status: ExitStatus) -> Result<(), DevError> {
        let voter = &self.voters[at];
        let id = voter.spec.id;
        if self.stopping_voters.contains(&id) {
            return Ok(());
        }
        let how = describe_exit_status(status);
        let words = voter.last_error().filter(|_| status.code() == Some(1));
        // A voter that was killed by a signal does not count as a startup failure.
        if self.announced_leader.is_none() && status.code().is_some() {
            let log = voter.spec.output_log_path();
            let mut reason = words.unwrap_or(how);
            if reason.contains("cannot listen on") {
                reason += ". With --base-port, the voters use other ports";
            }
            return Err(DevError::DidNotStart { id, reason, log });
        }
        let reason = words.map_or_else(|| how.clone(), |words| format!("{how}: {words}"));
        let message = format!(
            "{} has stopped ({reason}). To start it again:\nquorate dev --dir {} --only {id}",
            describe_node(id, self.status.as_ref()),
            shell_word(&self.dir)
        );
        let exited_at_ms = unix_ms();
        self.table_rows[at].exit = Some(ProcessExit {
            exit_status: how,
            exited_at_ms,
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
        let waiting = self.running_voter_ids();
        if waiting.is_empty() {
            return;
        }
        // The table's usage hints no longer apply.
        let _ = self.screen.remove_table();
        let _ = self.print_line(&format!("stopping voters {}", waiting.join(", ")));
        self.signal_all(Signal::TERM);
        let deadline = now() + GRACEFUL_STOP_TIMEOUT;
        while !self.running_voter_ids().is_empty() {
            let remaining = deadline.saturating_duration_since(now());
            match self.events.recv_timeout(remaining) {
                Ok(SupervisorEvent::Signal(SIGCHLD)) => self.reap(),
                Ok(SupervisorEvent::Status(_)) if !remaining.is_zero() => {}
                // A second stop signal arrived, or the timeout expired.
                _ => return self.kill(),
            }
        }
        let restarted_voters: Vec<NodeId> = self
            .voters
            .iter()
            .filter(|voter| layout::is_running(&voter.spec.config))
            .map(|voter| voter.spec.id)
            .collect();
        if restarted_voters.is_empty() {
            let _ = self.print_line("all voters stopped; their data stays");
        }
        for id in restarted_voters {
            let _ = self.print_line(&format!(
                "{} still runs, because it was started separately. Stop it there",
                describe_node(id, self.status.as_ref())
            ));
        }
    }

    fn kill(&mut self) {
        let killed = self.running_voter_ids();
        self.signal_all(Signal::KILL);
        while !self.running_voter_ids().is_empty() {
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

    fn running_voter_ids(&self) -> Vec<String> {
        let running = self.voters.iter().filter(|voter| voter.is_running());
        running.map(|voter| voter.spec.id.to_string()).collect()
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
        if self.is_json_output {
            return Ok(());
        }
        self.screen.print_line(line).map_err(DevError::Output)
    }

    /// Prints a warning. In JSON mode it goes to standard error.
    fn warn(&mut self, line: &str) -> Result<(), DevError> {
        if self.is_json_output {
            // A closed standard error is no reason to stop the voters.
            let _ = writeln!(io::stderr(), "{line}");
        }
        self.print_line(line)
    }

    fn redraw_table(&mut self) -> Result<(), DevError> {
        if self.is_json_output {
            return Ok(());
        }
        let status = self.status.as_ref();
        let table = table::format_table(&self.table_rows, status, unix_ms());
        self.screen.show_table(table).map_err(DevError::Output)
    }
}

fn voter_table_row(voter: &VoterSpec) -> VoterRow {
    VoterRow {
        id: voter.id,
        address: voter
            .client_address()
            .map_or("-".into(), ToString::to_string),
        peer_address: voter.peer_address().to_string(),
        status_page_url: voter.status_page_url().unwrap_or("-".into()),
        http_url: voter.http_url().unwrap_or("-".into()),
        exit: None,
    }
}

/// Spawns a thread that forwards signals to `events`. Ctrl-C then no longer terminates the process
/// directly.
fn forward_signals(events: Sender<SupervisorEvent>) -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGCHLD])?;
    if !is_signal_ignored(SIGHUP) {
        signals.add_signal(SIGHUP)?;
    }
    let forward = move || {
        for signal in signals.forever() {
            if events.send(SupervisorEvent::Signal(signal)).is_err() {
                return;
            }
        }
    };
    let thread = thread::Builder::new().name("dev-signals".into());
    thread.spawn(forward).map(drop)
}

/// Returns whether this process is set to ignore `signal`, as SIGHUP is under `nohup`.
fn is_signal_ignored(signal: i32) -> bool {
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
