//! A replica whose disk is full, or cannot give some of its records. It votes and follows as far as
//! its log goes, and it leaves leading to others: a leader hands over, and a voter with a full disk
//! stands later than those that could take writes.
//!
//! Nothing here is needed for safety. If all voters are in the same trouble, the leader stays, so
//! that what is committed can be read.

use crate::handover::Cause;
use crate::handover::trouble::Severity;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::types::Instant;
use core::cmp::Reverse;
use core::mem::replace;

/// How long a leader in trouble stays, in fetch timeouts, if it has led with it before: the
/// leadership came back. A voter that does not report its trouble, such as Kafka's, may be no
/// better off.
const TERM_FETCH_TIMEOUTS: u64 = 5;

impl Raft {
    /// The disk is full, or has room again. A full one can still keep the election, and records as
    /// long as the log has room that was taken before; what it cannot keep is not reported as
    /// flushed.
    pub fn on_disk_room(&mut self, now: Instant, has_room: bool, out: &mut Outputs) {
        self.is_disk_full = !has_room;
        self.on_trouble_changed(now, out);
        self.settle(now, out);
    }

    /// Whether the disk is full.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    /// Whether this replica leads, and too few other voters have room to commit with it. It must
    /// take no records then: a voter that cannot store them confirms no reads and no new leader.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn is_majority_full(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let with_room = || leader.voters.values().filter(|one| !one.trouble.is_full);
        leader.has_met_full_voter && with_room().count() + 1 < self.voters().majority()
    }

    /// When a leader that is elected now is to hand over. The first time that is as soon as others
    /// have what it has: it may have been elected for a few records that they had not.
    pub(crate) fn hand_over_deadline(&mut self, now: Instant) -> Option<Instant> {
        if self.disk_trouble().severity() == Severity::Sound {
            return None;
        }
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let term_ms = match replace(&mut self.has_led_ailing, true) {
            true => fetch_timeout_ms.saturating_mul(TERM_FETCH_TIMEOUTS),
            false => fetch_timeout_ms / 4,
        };
        Some(now.plus_ms(term_ms))
    }

    /// Hands over if somebody is there who is in less trouble and has all that is committed; else
    /// looks again later. First to a successor that gets all the rest as well: what only this
    /// replica had it would have to cut off, and a cut needs room. If that takes too long, a leader
    /// with a full disk leaves it to an election.
    pub(crate) fn maybe_hand_over(&mut self, now: Instant, out: &mut Outputs) {
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let committed = self.committed;
        let severity = self.disk_trouble().severity();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if leader.hand_over_deadline.is_none_or(|due| due > now) {
            return;
        }
        let successor = leader.voters.values().filter(|voter| {
            voter.trouble.severity() < severity
                && voter.has_fetched_within(now, fetch_timeout_ms)
                && voter.end >= committed
        });
        let successor = successor.max_by_key(|voter| {
            (
                Reverse(voter.trouble.severity()),
                voter.end,
                Reverse(voter.key),
            )
        });
        let Some(successor) = successor.map(|voter| voter.key.id) else {
            leader.hand_over_deadline = Some(now.plus_ms((fetch_timeout_ms / 2).max(1)));
            return;
        };
        let cause = match severity {
            Severity::Full => Cause::FullDisk,
            _ => Cause::DamagedLog,
        };
        let has_tried = replace(&mut leader.has_tried_transfer, true);
        if has_tried && cause == Cause::FullDisk {
            self.resign(now, cause.reason(), out);
            return;
        }
        let pause_ms = match has_tried {
            true => fetch_timeout_ms,
            false => self.config.election_timeout_ms,
        };
        leader.hand_over_deadline = Some(now.plus_ms(pause_ms));
        self.begin_transfer(now, successor, cause, None, out);
    }

    /// Puts off the election of a follower whose leader is gone, once, so that one with room stands
    /// first. Whether it did.
    pub(crate) fn puts_off_election(&mut self, now: Instant) -> bool {
        let pause_ms = self.config.election_timeout_ms.saturating_mul(2);
        let is_full = self.is_disk_full;
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        if !is_full || follower.has_put_off {
            return false;
        }
        follower.has_put_off = true;
        follower.fetch_deadline = now.plus_ms(pause_ms);
        let early = &mut follower.early.deadline;
        *early = early.map(|_| follower.fetch_deadline);
        true
    }
}
