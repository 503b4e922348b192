//! Bounds how far one message may raise the epoch.
//!
//! Epochs are 31 bits, and a replica never goes back to an older one. One flipped bit in a message
//! could therefore use up all epochs, and no election would be possible after it.

use crate::identity::gap::Gap;
use crate::identity::gap_clock::start_of_epoch;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{EPOCH_LIMIT, Raft, State};
use crate::types::{Epoch, Instant, NodeId, Offset};

/// A replica refuses an epoch that is more than this above its own, unless its log is empty.
///
/// A node that was away meets a leap of one for each election that it missed. An election every ten
/// seconds for five years makes 15.8 million.
pub const EPOCH_LEAP_MAX: i32 = 1 << 24;

const OUT_OF_REACH: &str = "an epoch that no quorum reaches by elections: more than 16,777,216 \
    above this node's. The message or its sender's quorum-state file is damaged";
const ALONE: &str = "a peer is more than 16,777,216 epochs behind: this node's quorum-state file \
    is damaged, or it took a wrong epoch while its log was empty. Format this node again";

impl Raft {
    /// Whether a peer may raise this replica's epoch to `epoch`.
    pub(crate) fn is_in_reach(&self, epoch: Epoch) -> bool {
        let leap = i64::from(epoch.0) - i64::from(self.epoch().0);
        let is_log_empty = self.log.end() == Offset(0) || self.is_mutant(Mutant::EpochLeapTaken);
        let is_of_clock = self.gap() == Gap::Open && start_of_epoch(epoch).is_some();
        epoch < EPOCH_LIMIT && (is_log_empty || is_of_clock || leap <= i64::from(EPOCH_LEAP_MAX))
    }

    /// A replica that is no voter is in a newer epoch than this leader. That happens to a removed
    /// voter that stood for election without pre-votes. It can never follow a leader of an older
    /// epoch, so the leader begins a newer one, if the other replica does not go away.
    pub(crate) fn on_newer_epoch_outside(&mut self, now: Instant, epoch: Epoch, out: &mut Outputs) {
        let patience_ms = 2 * self.config.fetch_timeout_ms;
        if epoch <= self.epoch()
            || !self.has_voters_in_log()
            || !self.is_in_reach(epoch)
            || !self.has_lease(now)
        {
            return;
        }
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let lately = leader
            .outrun
            .filter(|(_, last)| now.ms_since(*last) < patience_ms);
        let since = lately.map_or(now, |(since, _)| since);
        leader.outrun = Some((since, now));
        if leader.has_begun && now.ms_since(since) >= patience_ms {
            let reason = "a replica that is no voter is in a newer epoch";
            self.become_unattached(now, epoch, None, reason, out);
            self.become_prospective(now, reason, out);
            // Its followers would refuse a pre-vote, since they hear a leader: this one.
            if let State::Prospective(_) = self.state {
                self.become_candidate(now, reason, out);
            }
        }
    }

    /// Reports an epoch that is not [in reach](Self::is_in_reach). Nothing changes.
    pub(crate) fn refuse_leap(&self, from: NodeId, out: &mut Outputs) {
        self.conflict(OUT_OF_REACH, Some(from), out);
    }

    /// Reports a peer whose epoch is as far behind: its quorum refuses what this replica sends.
    pub(crate) fn review_lag(&self, from: NodeId, epoch: Epoch, out: &mut Outputs) {
        let lead = i64::from(self.epoch().0) - i64::from(epoch.0);
        let stamp = self.history.incoming;
        let may_leap = stamp.is_some_and(|stamp| stamp.is_empty() || stamp.gap == Gap::Open);
        if epoch >= Epoch(0) && !may_leap && lead > i64::from(EPOCH_LEAP_MAX) {
            self.conflict(ALONE, Some(from), out);
        }
    }
}
