//! Bounds how far one message may raise the epoch.
//!
//! Epochs are 31 bits, and a replica never goes back to an older one. One flipped bit in a message
//! could therefore use up all epochs, and no election would be possible after it. So a message may
//! raise the epoch by at most 16,777,216.

use crate::identity::gap::RestoreGapState;
use crate::identity::gap_clock::restore_position_from_epoch;
use crate::identity::stamp::SenderMetadata;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{EPOCH_LIMIT, Raft, State};
use quorate_types::{Epoch, Instant, NodeId, Offset};

/// The largest epoch increase that a replica with a non-empty log accepts from a peer. The jump to
/// a clock-derived epoch right after a restore is exempt.
///
/// A node that was offline falls behind by one epoch per election. One election every ten seconds
/// for five years adds up to 15.8 million, which is below this limit.
pub const EPOCH_LEAP_MAX: i32 = 1 << 24;

const EPOCH_TOO_FAR_AHEAD_MESSAGE: &str = "an epoch that no quorum reaches by elections: more than \
    16,777,216 above this node's. The message or its sender's quorum-state file is damaged";
const PEER_TOO_FAR_BEHIND_MESSAGE: &str = "a peer is more than 16,777,216 epochs behind: this \
    node's quorum-state file is damaged, or it took a wrong epoch while its log was empty. Format \
    this node again";

impl Raft {
    /// Returns whether a peer may raise this replica's epoch to `epoch`.
    pub(crate) fn is_plausible_epoch(&self, epoch: Epoch) -> bool {
        let leap = i64::from(epoch.0) - i64::from(self.epoch().0);
        let is_log_empty =
            self.log.end() == Offset(0) || self.has_planted_bug(Mutant::EpochLeapTaken);
        let is_of_clock = self.restore_gap() == RestoreGapState::Open
            && restore_position_from_epoch(epoch).is_some();
        epoch < EPOCH_LIMIT && (is_log_empty || is_of_clock || leap <= i64::from(EPOCH_LEAP_MAX))
    }

    /// Handles a non-voter whose epoch is newer than this leader's.
    ///
    /// This happens when a removed voter started an election without a pre-vote. It can never
    /// follow a leader of an older epoch, so after two fetch timeouts the leader starts an election
    /// in a newer one. Does nothing unless the log defines the voters and the leader holds its
    /// lease.
    pub(crate) fn on_non_voter_with_newer_epoch(
        &mut self,
        now: Instant,
        epoch: Epoch,
        out: &mut Outputs,
    ) {
        let grace_ms = 2 * self.config.fetch_timeout_ms;
        if epoch <= self.epoch()
            || !self.has_voters_in_log()
            || !self.is_plausible_epoch(epoch)
            || !self.has_lease(now)
        {
            return;
        }
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let lately = leader
            .newer_epoch_seen_period
            .filter(|(_, last)| now.ms_since(*last) < grace_ms);
        let since = lately.map_or(now, |(since, _)| since);
        leader.newer_epoch_seen_period = Some((since, now));
        if leader.has_appended_leader_change && now.ms_since(since) >= grace_ms {
            let reason = "a replica that is no voter is in a newer epoch";
            self.become_unattached(now, epoch, None, reason, out);
            self.become_prospective(now, reason, out);
            // Skip the pre-vote. The followers would refuse it, because they are in contact with
            // this leader.
            if let State::Prospective(_) = self.state {
                self.become_candidate(now, reason, out);
            }
        }
    }

    /// Reports a conflict for a peer's epoch that is implausibly far ahead. No state changes.
    pub(crate) fn report_implausible_epoch(&self, from: NodeId, out: &mut Outputs) {
        self.report_conflict(EPOCH_TOO_FAR_AHEAD_MESSAGE, Some(from), out);
    }

    /// Reports a conflict if a peer is so many epochs behind that it will reject this replica's
    /// messages.
    pub(crate) fn check_peer_epoch_lag(
        &self,
        from: NodeId,
        epoch: Epoch,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let lead = i64::from(self.epoch().0) - i64::from(epoch.0);
        let may_leap = stamp.is_some_and(|stamp| {
            stamp.has_empty_log() || stamp.restore_gap == RestoreGapState::Open
        });
        if epoch >= Epoch(0) && !may_leap && lead > i64::from(EPOCH_LEAP_MAX) {
            self.report_conflict(PEER_TOO_FAR_BEHIND_MESSAGE, Some(from), out);
        }
    }
}
