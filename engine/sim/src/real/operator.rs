//! Injects planned faults into real voter processes and reverts them later.

use super::disks::{copy_log, read_log, roll_back_log};
use super::verifier::Verifier;
use quorate_raft::NodeId;
use quorate_sim::checkers::{LogCopy, Violation};
use quorate_sim::{Fault, Planned, Rng};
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
const PAUSE: Duration = Duration::from_millis(2);

/// An action that reverts a fault.
#[derive(Clone, Debug)]
enum Repair {
    Start(NodeId),
    Continue(NodeId),
    Free(Vec<(NodeId, NodeId)>),
}

/// Controls the voter processes and their links in order to inject and revert faults.
pub(super) struct Operator {
    voters: Voters,
    verifier: Arc<Verifier>,
    repairs: Vec<(Instant, Repair)>,
    /// The voters that have been signalled to exit.
    signalled: BTreeSet<NodeId>,
    /// The voters whose log has been checked since they exited.
    examined: BTreeSet<NodeId>,
    orders: Vec<Child>,
    /// Whether the logs have been copied for `--forgetful-disks`.
    is_copied: bool,
}

impl Operator {
    pub(super) fn new(voters: Voters, verifier: Arc<Verifier>) -> Self {
        Self {
            voters,
            verifier,
            repairs: Vec::new(),
            signalled: BTreeSet::new(),
            examined: BTreeSet::new(),
            orders: Vec::new(),
            is_copied: false,
        }
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.voters.ids().collect()
    }

    pub(super) fn start_all(&mut self) -> Result<(), Box<dyn Error>> {
        for id in self.ids() {
            self.start(id)?;
        }
        Ok(())
    }

    fn start(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        self.signalled.remove(&id);
        self.examined.remove(&id);
        Ok(self.voters.start(id)?)
    }

    /// Injects a fault and returns a description of it.
    pub(super) fn fault(
        &mut self,
        planned: Planned,
        leader: Option<NodeId>,
    ) -> Result<String, Box<dyn Error>> {
        let rng = &mut Rng::new(planned.seed);
        let (low, high) = rng.pick(&FAULT_DURATIONS_MS);
        let length = Duration::from_millis(rng.between(low, high));
        let ids = self.ids();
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
            Fault::Transfer => self.transfer(rng.pick(&ids))?,
            Fault::BreakConnections => {
                self.voters.network().break_connections(anybody);
                return Ok(format!("all connections of voter {anybody} break"));
            }
            Fault::CutLink => self.degrade_links(vec![(anybody, other)], severed_link(), length),
            Fault::CutOff => {
                self.degrade_links(random_links(rng, anybody, &ids), severed_link(), length)
            }
            Fault::CutOffLeader => {
                self.degrade_links(random_links(rng, leader, &ids), severed_link(), length)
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
            self.end(id, Signal::KILL)?;
            self.repair_in(length, Repair::Start(id));
        }
        let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
        Ok(format!("killed: voter {}", ids.join(", ")))
    }

    fn terminate(&mut self, id: NodeId, length: Duration) -> Result<String, Box<dyn Error>> {
        self.end(id, Signal::TERM)?;
        self.repair_in(length, Repair::Start(id));
        Ok(format!("voter {id} gets SIGTERM"))
    }

    /// Sends a terminating signal to a voter, unless it has already exited.
    fn end(&mut self, id: NodeId, signal: Signal) -> Result<(), Box<dyn Error>> {
        if self.voters.is_running(id)? {
            self.signalled.insert(id);
            self.voters.signal(id, signal)?;
        }
        Ok(())
    }

    fn pause(&mut self, id: NodeId, length: Duration) -> Result<String, Box<dyn Error>> {
        if self.voters.is_running(id)? {
            self.voters.signal(id, Signal::STOP)?;
            self.repair_in(length, Repair::Continue(id));
        }
        Ok(format!("voter {id} is suspended"))
    }

    fn transfer(&mut self, to: NodeId) -> Result<String, Box<dyn Error>> {
        self.orders.push(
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
        self.repair_in(length, Repair::Free(ways));
        what
    }

    fn repair_in(&mut self, length: Duration, repair: Repair) {
        self.repairs.push((Instant::now() + length, repair));
    }

    /// Checks for unexpected exits and reverts expired faults. Must be called every few
    /// milliseconds.
    pub(super) fn poll(&mut self) -> Result<(), Box<dyn Error>> {
        for id in self.ids() {
            self.check_exit(id)?;
        }
        self.orders
            .retain_mut(|order| matches!(order.try_wait(), Ok(None)));
        let now = Instant::now();
        let due = self.repairs.extract_if(.., |(at, _)| *at <= now);
        for (_, repair) in due.collect::<Vec<_>>() {
            self.repair(repair)?;
        }
        Ok(())
    }

    fn repair(&mut self, repair: Repair) -> Result<(), Box<dyn Error>> {
        match repair {
            Repair::Start(id) if self.voters.is_running(id)? => {
                if self.signalled.contains(&id) {
                    // The process has not exited yet.
                    self.repair_in(PAUSE, Repair::Start(id));
                }
            }
            Repair::Start(id) => {
                self.examine(id)?;
                self.start(id)?;
            }
            Repair::Continue(id) if self.voters.is_running(id)? => {
                self.voters.signal(id, Signal::CONT)?;
            }
            Repair::Continue(_) => {}
            Repair::Free(ways) => {
                for (from, to) in ways {
                    self.voters.network().set_way(from, to, Way::default());
                }
            }
        }
        Ok(())
    }

    /// Reports a violation if a voter has exited without being signalled.
    fn check_exit(&mut self, id: NodeId) -> Result<(), Box<dyn Error>> {
        let Some(status) = self.voters.ended(id)? else {
            return Ok(());
        };
        if !self.signalled.contains(&id) {
            let messages = std::fs::read_to_string(self.voters.messages(id))?;
            let last = messages.lines().last().unwrap_or("it left no message");
            let what = format!("voter {id} stopped unexpectedly ({status}): {last}");
            self.verifier.report_violation(Violation::Panicked(what));
        }
        Ok(())
    }

    /// Reads the log of a stopped voter and passes it to the checkers.
    fn examine(&mut self, id: NodeId) -> Result<LogCopy, Box<dyn Error>> {
        match read_log(id, &self.voters.log_dir(id))? {
            Ok(log) => {
                if self.examined.insert(id) {
                    self.verifier.on_stopped(id, &log);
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
        for (_, repair) in std::mem::take(&mut self.repairs) {
            self.repair(repair)?;
        }
        Ok(())
    }

    /// Returns whether all faults are reverted and all signalled voters have been restarted.
    pub(super) fn is_healed(&self) -> bool {
        self.repairs.is_empty() && self.signalled.is_empty()
    }

    /// Stops all voters with `signal` and returns their logs.
    pub(super) fn end_all(
        &mut self,
        signal: Signal,
    ) -> Result<BTreeMap<NodeId, LogCopy>, Box<dyn Error>> {
        self.repairs.clear();
        for id in self.ids() {
            self.end(id, signal)?;
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for id in self.ids() {
            while self.voters.is_running(id)? {
                if Instant::now() > deadline {
                    return Err(format!("voter {id} does not stop within {EXIT_TIMEOUT:?}").into());
                }
                sleep(PAUSE);
            }
        }
        let logs = self.ids().into_iter().map(|id| Ok((id, self.examine(id)?)));
        logs.collect()
    }

    /// Kills and restarts all voters. The first call copies their logs, and later calls roll the
    /// logs back to those copies. No quorum survives this loss of flushed data, so the checkers
    /// must report it.
    pub(super) fn forget(&mut self) -> Result<(), Box<dyn Error>> {
        self.end_all(Signal::KILL)?;
        for id in self.ids() {
            let dir = self.voters.log_dir(id);
            let copies = dir.with_extension("copy");
            if self.is_copied {
                roll_back_log(&dir, &copies)?;
            } else {
                copy_log(&dir, &copies)?;
            }
        }
        self.is_copied = true;
        self.start_all()
    }
}

fn severed_link() -> Way {
    Way {
        is_cut: true,
        ..Way::default()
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
