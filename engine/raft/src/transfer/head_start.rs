//! Gives a distant successor time to win its election after a transfer.
//!
//! The voter in second place starts an election 500 ms or less after EndQuorumEpoch, which is
//! before the Vote of a successor that is 150 ms away can arrive. A voter that the request does not
//! name waits for the whole election backoff, and each repetition restarts that wait. So the
//! resigned leader names only its successor and repeats the request, which works with every KIP-595
//! voter. It sends the full ranking when the head start ends, in case the successor has died.

use crate::raft::{Raft, State};
use crate::roles::leader::Leader;
use quorate_types::{Instant, NodeId};

/// The round trips from the resignation until the successor's Vote arrives, including those for
/// new connections.
const ROUND_TRIPS_UNTIL_VOTE: u64 = 5;

/// The notices per election backoff, so that one delayed notice starts no election.
const NOTICES_PER_BACKOFF: u64 = 4;

/// The share of the election backoff for which the ranking alone holds back four other voters.
const BACKOFF_DIVISOR_OF_SECOND_PLACE: u64 = 8;

/// The time during which a resigned leader holds back all voters but its successor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeadStart {
    successor: NodeId,
    pub(crate) ends_at: Instant,
    /// The next time to send EndQuorumEpoch to the other voters.
    next_notice_at: Instant,
}

impl Raft {
    /// Returns the head start for the successor of a finished transfer, if it needs one.
    pub(crate) fn plan_head_start(&self, now: Instant, leader: &Leader) -> Option<HeadStart> {
        let transfer = leader.transfer_state.active_transfer()?;
        let successor = leader.voters.get(&transfer.successor)?;
        // Both times include a round trip, unless a response happened to be under way.
        let round_trip_ms = now
            .ms_since(transfer.began_at)
            .max(successor.flush_timer.last_write_ms());
        let length_ms = (round_trip_ms * ROUND_TRIPS_UNTIL_VOTE).min(self.config.fetch_timeout_ms);
        let is_needed = leader.is_transfer_finished(self.log.end())
            && length_ms > self.config.election_backoff_max_ms / BACKOFF_DIVISOR_OF_SECOND_PLACE;
        let ends_at = now.plus_ms(length_ms);
        is_needed.then(|| HeadStart {
            successor: transfer.successor,
            ends_at,
            next_notice_at: self.next_notice_time(now, ends_at),
        })
    }

    fn next_notice_time(&self, now: Instant, ends_at: Instant) -> Instant {
        let interval_ms = self.config.election_backoff_max_ms / NOTICES_PER_BACKOFF;
        now.plus_ms(interval_ms.max(1)).min(ends_at)
    }

    pub(crate) fn head_start_deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Resigned(resigned) => resigned.head_start.map(|start| start.next_notice_at),
            _ => None,
        }
    }

    /// Schedules the next notice to the other voters if it is due. The head start ends early if the
    /// successor refuses connections.
    pub(crate) fn advance_head_start(&mut self, now: Instant) {
        let State::Resigned(resigned) = &self.state else {
            return;
        };
        let Some(start) = resigned.head_start else {
            return;
        };
        let is_over = start.ends_at <= now || self.unreachable_voters.contains(&start.successor);
        if !is_over && now < start.next_notice_at {
            return;
        }
        let is_to_be_told =
            |id: &NodeId| *id != start.successor || resigned.unacknowledged_voters.contains(id);
        let to_be_told = self.other_voters().filter(is_to_be_told).collect();
        let next_notice_at = self.next_notice_time(now, start.ends_at);
        if let State::Resigned(resigned) = &mut self.state {
            resigned.unacknowledged_voters = to_be_told;
            resigned.head_start = (!is_over).then_some(HeadStart {
                next_notice_at,
                ..start
            });
        }
    }
}
