//! Keeps leadership away from replicas with a full disk or unreadable records.
//!
//! Such a replica still votes, and follows as far as it can. As a leader it transfers leadership to
//! a healthier voter. With a full disk it also starts elections later than voters that can accept
//! writes.
//!
//! None of this is needed for safety. If all voters have the same problem, the leader stays, so
//! that committed records remain readable.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::transfer::TransferCause;
use crate::transfer::trouble::Severity;
use core::cmp::Reverse;
use core::mem::replace;
use quorate_types::Instant;

/// How many fetch timeouts a leader waits before another transfer if it is re-elected with the same
/// disk problem. Voters that do not report problems, such as Kafka nodes, may be no healthier.
const FETCH_TIMEOUTS_BETWEEN_TRANSFERS: u64 = 5;

impl Raft {
    /// Reports whether the disk has free space.
    ///
    /// A full disk can still persist the election state, and records that fit into preallocated
    /// space. Records that do not fit must not be reported as flushed.
    pub fn on_disk_room(&mut self, now: Instant, has_room: bool, out: &mut Outputs) {
        self.leader_eligibility.set_disk_full(!has_room);
        self.on_disk_problem_changed(now, out);
        self.run_after_input(now, out);
    }

    /// Returns whether the local disk is full.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.leader_eligibility.disk_problems().is_full
    }

    /// Returns whether this replica is the leader and too few voters have free disk space to form a
    /// majority with it.
    ///
    /// The leader must not accept records then, because a voter that cannot store them can confirm
    /// neither reads nor a new leader.
    #[inline]
    #[must_use]
    pub fn is_majority_out_of_disk_space(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let with_room = || {
            leader
                .voters
                .values()
                .filter(|one| !one.disk_problems.is_full)
        };
        leader.has_seen_full_disk_voter && with_room().count() + 1 < self.voters().majority()
    }

    /// Returns when a newly elected leader should transfer leadership because of disk problems, or
    /// `None` if its disk is healthy. The first time, it only waits briefly for the others to fetch
    /// the records that they lack.
    pub(super) fn first_disk_problem_transfer_at(&mut self, now: Instant) -> Option<Instant> {
        if self.disk_trouble().severity() == Severity::Healthy {
            return None;
        }
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let term_ms = if self.leader_eligibility.on_leading_with_disk_problem() {
            fetch_timeout_ms.saturating_mul(FETCH_TIMEOUTS_BETWEEN_TRANSFERS)
        } else {
            fetch_timeout_ms / 4
        };
        Some(now.plus_ms(term_ms))
    }

    /// Transfers leadership to a live, caught-up voter with a healthier disk if that is due.
    /// Voters that may not lead are skipped. Retries later if no voter qualifies.
    ///
    /// An orderly transfer is tried first, because otherwise this replica might have to truncate
    /// its log, which needs free space. If that fails, a leader with a full disk resigns.
    pub(crate) fn maybe_transfer_for_disk_problem(&mut self, now: Instant, out: &mut Outputs) {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let committed = self.committed_offset;
        let severity = self.disk_trouble().severity();
        let hand_over = &self.config.hand_over;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if leader
            .transfer_state
            .disk_problem_transfer_at
            .is_none_or(|due| due > now)
        {
            return;
        }
        let successor = leader.voters.values().filter(|voter| {
            voter.disk_problems.severity() < severity
                && !voter.is_ineligible_to_lead()
                && voter.has_fetched_within(now, fetch_timeout_ms)
                && (voter.flushed_end_offset >= committed
                    || voter.has_caught_up_within(now, fetch_timeout_ms))
        });
        let successor = successor.max_by_key(|voter| {
            (
                Reverse(voter.disk_problems.severity()),
                !hand_over.is_last_resort(voter.key.id),
                !voter.is_building_key_index(),
                voter.flushed_end_offset,
                Reverse(voter.key),
            )
        });
        let Some(successor) = successor.map(|voter| voter.key.id) else {
            leader.transfer_state.disk_problem_transfer_at =
                Some(now.plus_ms((fetch_timeout_ms / 2).max(1)));
            return;
        };
        let cause = match severity {
            Severity::Full => TransferCause::FullDisk,
            _ => TransferCause::DamagedLog,
        };
        let has_tried = replace(&mut leader.transfer_state.has_tried_transfer, true);
        if has_tried && cause == TransferCause::FullDisk {
            self.resign(now, cause.reason(), out);
            return;
        }
        let mut pause_ms = if has_tried {
            fetch_timeout_ms
        } else {
            self.config.election_timeout_ms
        };
        if cause == TransferCause::DamagedLog {
            // The next attempt aborts this one, whose two steps may wait for slow disks.
            pause_ms += 2 * self.log_drain_ms(now, successor);
        }
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.disk_problem_transfer_at = Some(now.plus_ms(pause_ms));
        }
        self.begin_transfer(now, successor, cause, None, out);
    }

    /// Returns whether this replica lets other voters start their elections first, because its disk
    /// is full or it is a last resort.
    pub(crate) fn campaigns_late(&self) -> bool {
        self.is_disk_full() || self.is_last_resort(self.local_id())
    }

    /// Postpones the election of a follower that [campaigns late](Self::campaigns_late) once.
    /// Returns whether it was postponed.
    pub(crate) fn postpone_election(&mut self, now: Instant) -> bool {
        let pause_ms = self.config.election_timeout_ms.saturating_mul(2);
        let campaigns_late = self.campaigns_late();
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        if !campaigns_late || follower.has_postponed_election {
            return false;
        }
        follower.has_postponed_election = true;
        follower.fetch_deadline = now.plus_ms(pause_ms);
        let early = &mut follower.early_pre_vote.deadline;
        *early = early.map(|_| follower.fetch_deadline);
        true
    }
}
