//! Injects planned faults into real voter processes and reverts them later.

use super::disks::{copy_log, read_log, roll_back_log};
use super::verifier::Verifier;
use quorate_raft::NodeId;
use quorate_sim::internal::{Fault, LogCopy, Planned, Rng, Violation};
use quorate_testbed::{Voters, Way};
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::process::Child;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The ranges of fault durations. Some are long enough to trigger an election and some are not.
const FAULT_DURATIONS_MS: [(u64, u64); 4] =
    [(20, 200), (200, 1_500), (1_500, 3_500), (3_500, 6_000)];
/// How long a process may take to exit after it is signalled.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The polling interval while waiting for a process to exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// An action that reverts a fault.
#[derive(Clone, Debug)]
enum FaultUndo {
    Start(NodeId),
    Continue(NodeId),
    Free(Vec<(NodeId, NodeId)>),
}

/// Controls the voter processes and their links in order to inject and revert faults.
pub(super) struct FaultInjector {
    voters: Voters,
    verifier: Arc<Verifier>,
    scheduled_undos: Vec<(Instant, FaultUndo)>,
    /// The voters that have been signalled to exit.
    exiting_voters: BTreeSet<NodeId>,
    /// The voters whose log has been checked since they exited.
    voters_with_checked_log: BTreeSet<NodeId>,
    leader_transfer_commands: Vec<Child>,
    /// Whether the logs have been copied for `--forgetful-disks`.
    has_copied_logs: bool,
}

impl FaultInjector {
    pub(super) fn new(voters: Voters, verifier: Arc<Verifier>) -> Self {
        Self {
            voters,
            verifier,
            scheduled_undos: Vec::new(),
            exiting_voters: BTreeSet::new(),
            voters_with_checked_log: BTreeSet::new(),
            leader_transfer_commands: Vec::new(),
            has_copied_logs: false,
        }
    }

    pub(super) fn voter_ids(&self) -> Vec<NodeId> {
        self.voters.ids().collect()
    }

    pub(super) fn start_all(&mut self) -> Result<(), Box<dyn Error>> {
        for id in self.voter_ids() {
            self.start(id)?;
        }
        Ok(())
    }

    fn start(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.exiting_voters.remove(&id);
        self.voters_with_checked_log.remove(&id);
        Ok(self.voters.start(id)?)
    }

    /// Injects a fault and returns a description of it.
    pub(super) fn inject_fault(
        &mut self,
        planned: Planned,
        leader: Option<NodeId>,
    ) -> Result<String, Box<dyn Error>> {
        let rng = &mut Rng::new(planned.seed);
        let (low, high) = rng.pick(&FAULT_DURATIONS_MS);
        let length = Duration::from_millis(rng.between(low, high));
        let ids = self.voter_ids();
        let anybody = rng.pick(&ids);
        let other = *ids.iter().find(|id| **id != anybody).unwrap_or(&anybody);
        let leader = leader.unwrap_or(anybody);
        let what = match planned.fault {
            Fault::Crash => self.kill(&[anybody], length)?,
            Fault::CrashLeader => self.kill(&[leader], length)?,
            Fault::CrashAll => self.kill(&ids, length / 4)?,
            Fault::Shutdown => self.terminate(anybody, length)?,
            Fault::ShutdownLeader => self.terminate(leader, length)?,
            Fault::Pause => self.pause(anybody, length)?,
            Fault::PauseLeader => self.pause(leader, length)?,
            Fault::Transfer => self.transfer_leadership(rng.pick(&ids))?,
            Fault::BreakConnections => {
                self.voters.network().break_connections(anybody);
                return Ok(format!("all connections of voter {anybody} break"));
            }
            Fault::CutLink => self.degrade_links(vec![(anybody, other)], Way::severed(), length),
            Fault::CutOff => {
                self.degrade_links(random_links(rng, anybody, &ids), Way::severed(), length)
            }
            Fault::CutOffLeader => {
                self.degrade_links(random_links(rng, leader, &ids), Way::severed(), length)
            }
            Fault::SlowLinks => {
                let slow = Way {
                    delay: Duration::from_millis(rng.between(1, 60)),
                    ..Way::default()
                };
                let lossy = Way {
                    loses_one_of: 5 + rng.below(100) as u32,
                    ..Way::default()
                };
                let way = rng.pick(&[slow, lossy]);
                self.degrade_links(random_links(rng, anybody, &ids), way, length)
            }
            other => unreachable!("{other:?} is not available for real voters"),
        };
        Ok(format!("{what}, for {length:.1?}"))
    }

    fn kill(&mut self, ids: &[NodeId], length: Duration) -> Result<String, Box<dyn Error>> {
        for &id in ids {
            self.send_exit_signal(id, Signal::KILL)?;
            self.schedule_undo(length, FaultUndo::Start(id));
        }
        let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
        Ok(format!("killed: voter {}", ids.join(", ")))
    }

    fn terminate(&mut self, id: NodeId, length: Duration) -> Result<String, Box<dyn Error>> {
        self.send_exit_signal(id, Signal::TERM)?;
        self.schedule_undo(length, FaultUndo::Start(id));
        Ok(format!("voter {id} gets SIGTERM"))
    }

    /// Sends a terminating signal to a voter, unless it has already exited.
    fn send_exit_signal(&mut self, id: NodeId, signal: Signal) -> Result<(), Box<dyn Error>> {
        if self.voters.is_running(id) {
            self.exiting_voters.insert(id);
            self.voters.signal(id, signal)?;
        }
        Ok(())
    }

    fn pause(&mut self, id: NodeId, length: Duration) -> Result<String, Box<dyn Error>> {
        if self.voters.is_running(id) {
            self.voters.signal(id, Signal::STOP)?;
            self.schedule_undo(length, FaultUndo::Continue(id));
        }
        Ok(format!("voter {id} is suspended"))
    }

    fn transfer_leadership(&mut self, to: NodeId) -> Result<String, Box<dyn Error>> {
        self.leader_transfer_commands.push(
            self.voters
                .transfer(to)
                .stderr(std::process::Stdio::null())
                .spawn()?,
        );
        Ok(format!("an operator moves leadership to voter {to}"))
    }

    fn degrade_links(&mut self, ways: Vec<(NodeId, NodeId)>, way: Way, length: Duration) -> String {
        for &(from, to) in &ways {
            self.voters.network().set_way(from, to, way);
        }
        let ends: Vec<String> = ways
            .iter()
            .map(|(from, to)| format!("{from} to {to}"))
            .collect();
        let what = format!("from voter {}: {way}", ends.join(", "));
        self.schedule_undo(length, FaultUndo::Free(ways));
        what
    }

    fn schedule_undo(&mut self, length: Duration, repair: FaultUndo) {
        self.scheduled_undos.push((Instant::now() + length, repair));
    }

    /// Checks for unexpected exits and reverts expired faults. Must be called every few
    /// milliseconds.
    pub(super) fn poll(&mut self) -> Result<(), Box<dyn Error>> {
        for id in self.voter_ids() {
            self.check_unexpected_exit(id)?;
        }
        self.leader_transfer_commands
            .retain_mut(|order| matches!(order.try_wait(), Ok(None)));
        let now = Instant::now();
        let due = self.scheduled_undos.extract_if(.., |(at, _)| *at <= now);
        for (_, repair) in due.collect::<Vec<_>>() {
            self.undo_fault(repair)?;
        }
        Ok(())
    }

    fn undo_fault(&mut self, repair: FaultUndo) -> Result<(), Box<dyn Error>> {
        match repair {
            FaultUndo::Start(id) if self.voters.is_running(id) => {
                if self.exiting_voters.contains(&id) {
                    // The process has not exited yet.
                    self.schedule_undo(EXIT_POLL_INTERVAL, FaultUndo::Start(id));
                }
            }
            FaultUndo::Start(id) => {
                self.check_stopped_voter_log(id)?;
                self.start(id)?;
            }
            FaultUndo::Continue(id) if self.voters.is_running(id) => {
                self.voters.signal(id, Signal::CONT)?;
            }
            FaultUndo::Continue(_) => {}
            FaultUndo::Free(ways) => {
                for (from, to) in ways {
                    self.voters.network().set_way(from, to, Way::default());
                }
            }
        }
        Ok(())
    }

    /// Reports a violation if a voter has exited without being signalled.
    fn check_unexpected_exit(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        let Some(status) = self.voters.ended(id)? else {
            return Ok(());
        };
        if !self.exiting_voters.contains(&id) {
            let messages = std::fs::read_to_string(self.voters.messages(id))?;
            let last = messages.lines().last().unwrap_or("it left no message");
            let what = format!("voter {id} stopped unexpectedly ({status}): {last}");
            self.verifier.report_violation(Violation::Panicked(what));
        }
        Ok(())
    }

    /// Reads the log of a stopped voter and passes it to the checkers.
    fn check_stopped_voter_log(&mut self, id: NodeId) -> Result<LogCopy, Box<dyn Error>> {
        match read_log(id, &self.voters.log_dir(id))? {
            Ok(log) => {
                if self.voters_with_checked_log.insert(id) {
                    self.verifier.check_stopped_voter(id, &log);
                }
                Ok(log)
            }
            Err(violation) => {
                self.verifier.report_violation(violation.clone());
                Err(violation.into())
            }
        }
    }

    /// Reverts all active faults.
    pub(super) fn heal(&mut self) -> Result<(), Box<dyn Error>> {
        self.voters.network().heal();
        for (_, repair) in std::mem::take(&mut self.scheduled_undos) {
            self.undo_fault(repair)?;
        }
        Ok(())
    }

    /// Returns whether all faults are reverted and all signalled voters have been restarted.
    pub(super) fn is_healed(&self) -> bool {
        self.scheduled_undos.is_empty() && self.exiting_voters.is_empty()
    }

    /// Stops all voters with `signal` and returns their logs.
    pub(super) fn stop_all_and_read_logs(
        &mut self,
        signal: Signal,
    ) -> Result<BTreeMap<NodeId, LogCopy>, Box<dyn Error>> {
        self.scheduled_undos.clear();
        for id in self.voter_ids() {
            self.send_exit_signal(id, signal)?;
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for id in self.voter_ids() {
            while self.voters.is_running(id) {
                if Instant::now() > deadline {
                    return Err(format!("voter {id} does not stop within {EXIT_TIMEOUT:?}").into());
                }
                sleep(EXIT_POLL_INTERVAL);
            }
        }
        let logs = self
            .voter_ids()
            .into_iter()
            .map(|id| Ok((id, self.check_stopped_voter_log(id)?)));
        logs.collect()
    }

    /// Kills and restarts all voters. The first call copies their logs, and later calls roll the
    /// logs back to those copies. No quorum survives this loss of flushed data, so the checkers
    /// must report it.
    pub(super) fn inject_flushed_data_loss(&mut self) -> Result<(), Box<dyn Error>> {
        self.stop_all_and_read_logs(Signal::KILL)?;
        for id in self.voter_ids() {
            let dir = self.voters.log_dir(id);
            let copies = dir.with_extension("copy");
            if self.has_copied_logs {
                roll_back_log(&dir, &copies)?;
            } else {
                copy_log(&dir, &copies)?;
            }
        }
        self.has_copied_logs = true;
        self.start_all()
    }
}

/// Returns a voter's outgoing links, incoming links or both, chosen at random.
fn random_links(rng: &mut Rng, voter: NodeId, ids: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    let others = || ids.iter().copied().filter(|id| *id != voter);
    let from = others().map(|other| (voter, other));
    let to = others().map(|other| (other, voter));
    match rng.below(4) {
        0 => from.collect(),
        1 => to.collect(),
        _ => from.chain(to).collect(),
    }
}
