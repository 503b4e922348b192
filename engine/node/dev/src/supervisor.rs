//! The loop of `quorate dev`: what happens to the voters, what is told, how it all ends.

use super::layout::{self, Layout, VoterPlan};
use super::screen::Screen;
use super::status::{self, Addresses, Event, QuorumStatus};
use super::table::{self, Gone, VoterRow};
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

/// With `--json` a script waits for the line: a leader that is not there by then never comes.
const LEADER_WAIT: Duration = Duration::from_secs(60);
/// What a voter gets to stop gracefully.
const STOP_WAIT: Duration = Duration::from_secs(10);

/// The one line of `--json`.
#[derive(Serialize)]
struct Ready<'a> {
    cluster_id: &'a str,
    leader_id: NodeId,
    voters: Vec<ReadyVoter>,
    /// The settings of clients, if the listeners are secured.
    #[serde(skip_serializing_if = "Option::is_none")]
    command_config: Option<PathBuf>,
}

#[derive(Serialize)]
struct ReadyVoter {
    id: NodeId,
    address: String,
    peer_address: String,
    /// The URL of its page; null if it has none.
    admin_address: Option<String>,
    pid: u32,
    dir: PathBuf,
}

/// The voters' parent.
pub(super) struct Supervisor {
    dir: PathBuf,
    cluster_id: String,
    voters: Vec<VoterProcess>,
    rows: Vec<VoterRow>,
    json: bool,
    screen: Screen<io::Stdout>,
    events: Receiver<Event>,
    /// Removed voters that are stopping.
    leaving: Vec<NodeId>,
    program: PathBuf,
    logging: VoterLogging,
    addresses: Addresses,
    /// Ends the asking when dropped.
    _asking: Sender<()>,
    status: Option<QuorumStatus>,
    /// The last leader that was told of, and its epoch.
    told: Option<(NodeId, Epoch)>,
}

impl Supervisor {
    /// Starts all voters, and the asking.
    pub(super) fn start(layout: &Layout, options: &DevOptions) -> Result<Self, DevError> {
        let (sender, events) = channel();
        forward_signals(sender.clone()).map_err(DevError::io("handle signals of", &layout.dir))?;
        let program = std::env::current_exe().map_err(DevError::io("find", "this program"))?;
        let mut voters = Vec::new();
        for plan in &layout.voters {
            // If one cannot be started, those before it end with this process.
            voters.push(VoterProcess::start(
                &program,
                plan.clone(),
                options.logging,
            )?);
        }
        let asked = layout.voters.iter().filter_map(VoterPlan::address);
        let addresses = Addresses::new(Mutex::new(asked.cloned().collect()));
        let topic = layout.voters[0].config.topic_name.clone();
        let (asking, stop) = channel();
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
            _asking: asking,
            status: None,
            told: None,
        })
    }

    /// Runs until a signal says stop. `only_for_trials` is what the file system does not promise.
    pub(super) fn run(mut self, only_for_trials: Option<OnlyForTrials>) -> Result<(), DevError> {
        let outcome = self.greet(only_for_trials).and_then(|()| self.watch());
        self.stop();
        outcome
    }

    fn watch(&mut self) -> Result<(), DevError> {
        let deadline = now() + LEADER_WAIT;
        loop {
            let patience = deadline.saturating_duration_since(now());
            if self.json && self.told.is_none() && patience.is_zero() {
                return Err(DevError::NoLeader {
                    seconds: LEADER_WAIT.as_secs(),
                    dir: self.dir.clone(),
                });
            }
            // The asking thread sends several events a second, so this does not wait long.
            match self.events.recv() {
                Ok(Event::Signal(SIGCHLD)) => self.on_child()?,
                Ok(Event::Signal(_)) | Err(_) => return Ok(()),
                Ok(Event::Status(status)) => self.on_status(status)?,
            }
        }
    }

    fn greet(&mut self, only_for_trials: Option<OnlyForTrials>) -> Result<(), DevError> {
        if let Some(reason) = only_for_trials {
            self.warn(&format!("warning: {reason}"))?;
        }
        let greeting = format!(
            "{} voters of cluster {}, each with its data and log.txt in\n{}/voter-*",
            self.voters.len(),
            self.cluster_id,
            self.dir.display()
        );
        self.say(&greeting)?;
        if let Some(path) = self.client_file() {
            let lines = fs::read_to_string(&path).map_err(DevError::io("read", &path))?;
            let path = path.display();
            self.say(&format!(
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
        rows.iter().try_for_each(|line| self.say(line))
    }

    /// Starts voters that somebody has added, and stops those that were removed.
    fn follow_changes(&mut self) -> Result<(), DevError> {
        let known: Vec<NodeId> = self.rows.iter().map(|row| row.id).collect();
        if let Some(plan) = layout::added_voter(&self.dir, &known)? {
            let (id, added) = (plan.id, row(&plan));
            let process = VoterProcess::start(&self.program, plan, self.logging)?;
            self.voters.push(process);
            self.rows.push(added);
            self.say(&format!("node {id} was added and starts"))?;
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
        if self.told.is_some() {
            self.follow_changes()?;
        }
        let status = self.status.as_ref().filter(|one| status::commits(one));
        let leader = status.map(|status| (status.leader_id, status.leader_epoch));
        if let Some((leader_id, epoch)) = leader.filter(|_| self.told != leader) {
            if self.json && self.told.is_none() {
                self.tell_ready(leader_id)?;
            } else if !self.screen.is_terminal() {
                self.say(&format!("voter {leader_id} leads epoch {epoch}"))?;
                if self.told.is_none() {
                    self.say_how_to_use()?;
                }
            }
            self.told = leader;
        }
        self.show()
    }

    /// For a log or a pipe. On a terminal the table ends with it.
    fn say_how_to_use(&mut self) -> Result<(), DevError> {
        let addresses = table::addresses(&self.rows, usize::MAX);
        self.say(&format!("clients connect to {addresses}"))?;
        let pid = std::process::id();
        self.say(&format!(
            "to stop all voters: Ctrl-C, or kill {pid}; their data stays"
        ))
    }

    /// The settings of clients, if the listeners are secured.
    fn client_file(&self) -> Option<PathBuf> {
        Some(secure::client_file(&self.dir)).filter(|path| path.exists())
    }

    fn tell_ready(&mut self, leader_id: NodeId) -> Result<(), DevError> {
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

    /// Notes which voters ended.
    fn on_child(&mut self) -> Result<(), DevError> {
        for at in 0..self.voters.len() {
            if let Some(status) = self.voters[at].poll_end() {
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

    /// Takes the removed voters that have stopped out of the table.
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
            self.say(&format!(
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
        let words = voter.last_words().filter(|_| status.code() == Some(1));
        // Killed by somebody is no failure to start.
        if self.told.is_none() && status.code().is_some() {
            let log = voter.plan.log_path();
            let mut reason = words.unwrap_or(how);
            if reason.contains("cannot listen on") {
                reason += ". With --base-port, the voters use other ports";
            }
            return Err(DevError::DidNotStart { id, reason, log });
        }
        let reason = words.map_or_else(|| how.clone(), |words| format!("{how}: {words}"));
        let told = format!(
            "voter {id} has stopped ({reason}). To start it again:\nquorate dev --dir {} --only \
             {id}",
            self.dir.display()
        );
        let at_ms = unix_ms();
        self.rows[at].gone = Some(Gone { how, at_ms });
        if self.status.as_ref().is_some_and(|s| s.leader_id == id) {
            self.status = None;
        }
        self.warn(&told)
    }

    /// Asks all voters to stop, waits, and kills what is left. That nobody can be told of it is no
    /// reason to leave them running.
    fn stop(&mut self) {
        // Several may have ended at once, with one signal for all.
        self.reap();
        let waiting = self.running();
        if waiting.is_empty() {
            return;
        }
        // It tells how to use what ends now.
        let _ = self.screen.end_table();
        let _ = self.say(&format!("stopping voters {}", waiting.join(", ")));
        self.signal_all(Signal::TERM);
        let deadline = now() + STOP_WAIT;
        while !self.running().is_empty() {
            let patience = deadline.saturating_duration_since(now());
            match self.events.recv_timeout(patience) {
                Ok(Event::Signal(SIGCHLD)) => self.reap(),
                Ok(Event::Status(_)) if !patience.is_zero() => {}
                // A second Ctrl-C, or out of patience.
                _ => return self.kill(),
            }
        }
        let _ = self.say("all voters stopped; their data stays");
    }

    fn kill(&mut self) {
        let killed = self.running();
        self.signal_all(Signal::KILL);
        while !self.running().is_empty() {
            // SIGKILL cannot be ignored: an event comes for each.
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
            voter.poll_end();
        }
    }

    /// A line for people. A script is not told.
    fn say(&mut self, line: &str) -> Result<(), DevError> {
        if self.json {
            return Ok(());
        }
        self.screen.say(line).map_err(DevError::Output)
    }

    /// A line that matters to scripts as well: those find it on standard error.
    fn warn(&mut self, line: &str) -> Result<(), DevError> {
        if self.json {
            // Nobody reads it: no reason to stop the voters.
            let _ = writeln!(io::stderr(), "{line}");
        }
        self.say(line)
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
        gone: None,
    }
}

/// Signals become events. From here on Ctrl-C does not end this process by itself.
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

/// Whether whoever started this process wants it to go on despite a signal, as nohup does.
fn is_ignored(signal: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mut lines = status.lines();
    let ignored = lines.find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
}

#[allow(clippy::disallowed_methods)] // this loop is where time comes in
fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods)] // as above
fn unix_ms() -> i64 {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
