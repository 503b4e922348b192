//! Faults that target retention: cleanup policy changes, including those that a stopped node
//! misses, and wall clocks that run ahead.

use crate::checkers::Entry;
use crate::clients::change::OperatorChange;
use crate::faults::voters::node_id_to_index;
use crate::rng::Rng;
use crate::world::clocks::true_wall_ms;
use crate::world::queue::{MS, S};
use crate::world::{FaultFollowUp, World};
use quorate_format::{BatchHeader, Cleanup, CleanupPolicy};

/// How far a leader's clock may be ahead of the majority's and still be used to expire records.
const CLOCK_TOLERANCE_MS: i64 = 2_000;

impl World {
    pub(crate) fn random_cleanup_policy(&mut self) -> CleanupPolicy {
        use Cleanup::{Compact, Delete, Keep};
        let cleanup = match &self.application {
            Some(program) if program.state_machine_under_test.is_compacted() => Compact,
            _ => self.rng.pick(&[Compact, Compact, Compact, Delete, Keep]),
        };
        self.build_cleanup_policy(cleanup)
    }

    fn build_cleanup_policy(&mut self, cleanup: Cleanup) -> CleanupPolicy {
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
            min_compaction_lag_ms: 0,
        }
    }

    /// Requests the `delete` policy, and schedules its replacement for a time when `node` is down.
    /// Returns false if the fault must be postponed.
    pub(crate) fn change_cleanup_policy_twice(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.voter_sets.has_voters_in_log || self.leader().is_none_or(|leader| leader == node) {
            return false;
        }
        let policy = self.build_cleanup_policy(Cleanup::Delete);
        self.send_operator_request(OperatorChange::Policy(policy));
        self.schedule_fault_follow_up(rng.between(100 * MS, S), FaultFollowUp::MissPolicy(node));
        true
    }

    /// Crashes `node` and replaces the `delete` policy while the node is down.
    pub(crate) fn crash_node_and_change_policy(&mut self, node: usize, rng: &mut Rng) {
        if self.checkers.retention_checker.policy().cleanup != Cleanup::Delete
            || !self.nodes[node].is_up()
        {
            return;
        }
        self.stats.missed_policies += 1;
        self.crash(node);
        self.schedule_node_start(node, 2 * S, 6 * S);
        let policy = self.build_cleanup_policy(rng.pick(&[Cleanup::Keep, Cleanup::Compact]));
        self.schedule_fault_follow_up(
            rng.below(500 * MS),
            FaultFollowUp::Change(OperatorChange::Policy(policy)),
        );
    }

    /// Sets a node's wall clock far ahead for a few seconds, and half of the time also enables
    /// time-based retention. Returns false if the fault must be postponed.
    pub(crate) fn set_wall_clock_ahead(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.voter_sets.has_voters_in_log {
            return false;
        }
        if rng.chance(500) {
            let policy = CleanupPolicy {
                retention_bytes: -1,
                retention_ms: 20_000,
                ..self.build_cleanup_policy(Cleanup::Delete)
            };
            self.send_operator_request(OperatorChange::Policy(policy));
        }
        let ms = rng.pick(&[30_000, 3_600_000, 30 * 24 * 3_600_000]);
        self.stats.clock_jumps += 1;
        self.trace
            .record_event(self.now, node, "has a clock {a} ms ahead", ms, 0);
        self.nodes[node].clocks.jump_wall_clock(ms.cast_signed());
        self.schedule_fault_follow_up(rng.between(S, 12 * S), FaultFollowUp::SetClock(node));
        true
    }

    pub(crate) fn reset_wall_clock(&mut self, node: usize) {
        self.advance_retention_checker(node);
        self.trace
            .record_event(self.now, node, "has its wall clock corrected", 0, 0);
        self.nodes[node].clocks.reset_wall_clock();
    }

    /// Reports an appended batch, and any cleanup policy in it, to the retention checker.
    pub(crate) fn report_to_retention_checker(
        &mut self,
        entry: Entry,
        header: &BatchHeader,
        policy: Option<CleanupPolicy>,
    ) {
        let time_ms = true_wall_ms(self.now).min(header.max_timestamp);
        // Control batches carry the leader's possibly wrong time. They hold no client records, so
        // treat them as expired.
        let time_ms = if entry.is_control { 0 } else { time_ms };
        let kept = &mut self.checkers.retention_checker;
        kept.on_append(entry.content, header.size as u64, time_ms, policy);
    }

    /// Advances the retention checker to the current time, using the log and the voter set of
    /// `node`.
    pub(crate) fn advance_retention_checker(&mut self, node: usize) {
        let now_ms = match self.checkers.retention_checker.policy().cleanup {
            Cleanup::Delete => self.majority_wall_clock_ms(node),
            Cleanup::Keep | Cleanup::Compact => true_wall_ms(self.now),
        };
        let checkers = &mut self.checkers;
        let committed = checkers.committed_log.log();
        let own = checkers.durability_by_node[node].appended();
        let now_ms = now_ms + CLOCK_TOLERANCE_MS;
        checkers.retention_checker.follow(committed, own, now_ms);
    }

    /// Returns the latest wall-clock time that a majority of the voters have reached, or the true
    /// time if that is later.
    fn majority_wall_clock_ms(&self, node: usize) -> i64 {
        let voters = self.voter_sets.latest_voters(node).iter();
        let clocks = voters.map(|key| {
            self.nodes[node_id_to_index(key.id)]
                .clocks(self.now)
                .wall_ms
        });
        let mut clocks: Vec<i64> = clocks.collect();
        clocks.sort_unstable();
        clocks[(clocks.len() - 1) / 2].max(true_wall_ms(self.now))
    }
}
