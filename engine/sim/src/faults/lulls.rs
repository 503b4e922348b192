//! Once faults end with a sound majority, a commit follows.
//!
//! In a lull the network and the disks work, crashed nodes restart, and no new fault begins. The
//! lasting faults stay: hung and dead nodes, lost disks, moved and wrong addresses, and a second
//! history. The operator does nothing. The lull ends when a leader has committed a new batch.

use crate::checkers::{OpId, Violation};
use crate::faults::plan::Phase;
use crate::trace::Who;
use crate::world::disk::disarm;
use crate::world::queue::{MS, Nanos, S};
use crate::world::{Event, Sequel, World};

/// Between two batches that test the leader.
const PROBE_INTERVAL: Nanos = 100 * MS;
/// A graceful shutdown and the restart after it take at most so long.
const RESTART_MAX: Nanos = 7 * S;
/// After that, a leader has to commit within so many election timeouts.
const ELECTION_TIMEOUTS_MAX: u64 = 20;
/// Of 1000 lulls, those that begin with a restart of the leader, so that an election is needed.
const ELECTION_PER_MILLE: u64 = 300;

impl World {
    /// Begins a lull, unless there is one or the faults are over.
    pub(crate) fn begin_lull(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let has_faults = !self.scenario.faults.is_empty();
        if self.rng.chance(ELECTION_PER_MILLE)
            && let Some(leader) = self.leader().filter(|_| has_faults)
        {
            let rng = &mut self.rng.fork();
            self.crash_and_restart(leader, rng);
        }
        self.trace.note(self.now, Who::World, "a lull begins", 0, 0);
        self.end_passing_faults();
        self.newest_acknowledged = None;
        self.phase = Phase::Lull {
            since: self.now,
            first: self.batches.next_op(),
        };
        self.later(PROBE_INTERVAL, Sequel::Probe);
    }

    /// Ends all faults that end by themselves sooner or later.
    pub(crate) fn end_passing_faults(&mut self) {
        self.network.heal();
        if !self.is_stray_lasting() {
            self.stop_stray();
        }
        for node in 0..self.scenario.nodes() {
            let place = &mut self.nodes[node];
            disarm(&place.disk);
            (place.paused_until, place.slow_until, place.refuses_until) = (0, 0, 0);
            self.wake(node, self.now);
            let at = self.now + self.rng.between(MS, 100 * MS);
            self.queue.push(at, Event::Start(node));
        }
    }

    /// Ends the lull if a new batch was acknowledged. Otherwise sends another one.
    pub(crate) fn probe(&mut self) -> Result<(), Violation> {
        let Phase::Lull { since, first } = self.phase else {
            unreachable!("only a lull is probed");
        };
        if self.newest_acknowledged >= Some::<OpId>(first) {
            self.end_lull();
            return Ok(());
        }
        let timeout = self.scenario.election_timeout_ms * MS;
        if self.now > since + RESTART_MAX + ELECTION_TIMEOUTS_MAX * timeout {
            if self.is_first_commit_unknown() {
                self.end_lull();
                return Ok(());
            }
            return Err(Violation::NoCommit {
                waited_ms: (self.now - since) / MS,
                nodes: self.describe_nodes(),
            });
        }
        if let Some(leader) = self.leader() {
            self.send_one_batch(leader);
        }
        self.later(PROBE_INTERVAL, Sequel::Probe);
        Ok(())
    }

    fn end_lull(&mut self) {
        self.trace.note(self.now, Who::World, "the lull ends", 0, 0);
        self.stats.lulls += 1;
        self.phase = Phase::Faults;
        self.end_outages();
        self.end_second_history();
        self.correct_addresses();
        if self.is_last_lull {
            self.heal();
        } else {
            self.network.disturb();
        }
    }
}
