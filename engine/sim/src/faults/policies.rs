//! Policies that the operator sets, also while a node is down, and the clocks by which records age.

use crate::checkers::Entry;
use crate::clients::change::Change;
use crate::faults::voters::place_of_id;
use crate::rng::Rng;
use crate::world::clocks::true_wall_ms;
use crate::world::queue::{MS, S};
use crate::world::{Sequel, World};
use quorate_format::{BatchHeader, Cleanup, CleanupPolicy};

/// A leader's clock may be so far ahead of the majority's and still count.
const CLOCK_TOLERANCE_MS: i64 = 2_000;

impl World {
    pub(crate) fn some_policy(&mut self) -> CleanupPolicy {
        use Cleanup::{Compact, Delete, Keep};
        let cleanup = match &self.program {
            Some(program) if program.subject.is_compacted() => Compact,
            _ => self.rng.pick(&[Compact, Compact, Compact, Delete, Keep]),
        };
        self.policy(cleanup)
    }

    fn policy(&mut self, cleanup: Cleanup) -> CleanupPolicy {
        let limits = [
            (-1, 2_000),
            (-1, 10_000),
            (32 << 10, -1),
            (128 << 10, 5_000),
        ];
        let (retention_bytes, retention_ms) = self.rng.pick(&limits);
        CleanupPolicy {
            cleanup,
            delete_retention_ms: self.scenario.tombstones_ms,
            retention_bytes,
            retention_ms,
        }
    }

    /// The operator sets a policy that removes records. `node` is to miss its end.
    pub(crate) fn change_policy_twice(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.voters.are_logged || self.leader().is_none_or(|leader| leader == node) {
            return false;
        }
        let policy = self.policy(Cleanup::Delete);
        self.ask(Change::Policy(policy));
        self.later(rng.between(100 * MS, S), Sequel::MissPolicy(node));
        true
    }

    /// `node` is down while the operator replaces that policy.
    pub(crate) fn miss_policy(&mut self, node: usize, rng: &mut Rng) {
        if self.checkers.kept.policy().cleanup != Cleanup::Delete || !self.nodes[node].is_up() {
            return;
        }
        self.stats.missed_policies += 1;
        self.crash(node);
        self.start_later(node, 2 * S, 6 * S);
        let policy = self.policy(rng.pick(&[Cleanup::Keep, Cleanup::Compact]));
        self.later(rng.below(500 * MS), Sequel::Change(Change::Policy(policy)));
    }

    /// The wall clock of one node is ahead for some seconds, while records are removed by age.
    pub(crate) fn wall_clock_ahead(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.voters.are_logged {
            return false;
        }
        if rng.chance(500) {
            let policy = CleanupPolicy {
                retention_bytes: -1,
                retention_ms: 20_000,
                ..self.policy(Cleanup::Delete)
            };
            self.ask(Change::Policy(policy));
        }
        let ms = rng.pick(&[30_000, 3_600_000, 30 * 24 * 3_600_000]);
        self.stats.clock_jumps += 1;
        self.trace
            .note(self.now, node, "has a clock {a} ms ahead", ms, 0);
        self.nodes[node].clocks.jump_wall(ms.cast_signed());
        self.later(rng.between(S, 12 * S), Sequel::SetClock(node));
        true
    }

    pub(crate) fn set_clock(&mut self, node: usize) {
        self.follow_policy(node);
        self.trace
            .note(self.now, node, "has its wall clock corrected", 0, 0);
        self.nodes[node].clocks.set_wall();
    }

    /// A node appends a batch that may carry a policy.
    pub(crate) fn note_for_policy(
        &mut self,
        entry: Entry,
        header: &BatchHeader,
        policy: Option<CleanupPolicy>,
    ) {
        let time_ms = true_wall_ms(self.now).min(header.max_timestamp);
        // Leaders stamp their own batches, whatever their clocks say. They hold no client's record.
        let time_ms = if entry.is_control { 0 } else { time_ms };
        let kept = &mut self.checkers.kept;
        kept.on_append(entry.content, header.size as u64, time_ms, policy);
    }

    /// Tells the checker what the policy in force allows now, seen from `node`.
    pub(crate) fn follow_policy(&mut self, node: usize) {
        let now_ms = match self.checkers.kept.policy().cleanup {
            Cleanup::Delete => self.time_of_majority(node),
            Cleanup::Keep | Cleanup::Compact => true_wall_ms(self.now),
        };
        let checkers = &mut self.checkers;
        let (committed, own) = (checkers.committed.log(), checkers.logs[node].appended());
        let now_ms = now_ms + CLOCK_TOLERANCE_MS;
        checkers.kept.follow(committed, own, now_ms);
    }

    /// The true time, or a later one that the clocks of a majority have reached.
    fn time_of_majority(&self, node: usize) -> i64 {
        let voters = self.voters.of(node).iter();
        let clocks = voters.map(|key| self.nodes[place_of_id(key.id)].clocks(self.now).wall_ms);
        let mut clocks: Vec<i64> = clocks.collect();
        clocks.sort_unstable();
        clocks[(clocks.len() - 1) / 2].max(true_wall_ms(self.now))
    }
}
