//! Stops a sole voter whose data directory is a copy from before other voters were added.
//!
//! Such a copy elects itself at once, possibly in a later epoch than the real quorum's. The other
//! voters would follow it and truncate their records. Their committed offset does not protect them,
//! because it lags after a restart, and because a log is truncated one epoch at a time.
//!
//! So each request of a voter carries the position of a committed voters record that lists several
//! voters. A rightful sole voter has every committed record, and became the only voter after that
//! one. A leader for which this is not true refuses the request, and its driver stops the node.
//! The evidence is a committed record, so it stays true however long the request was delayed. A
//! leader sends no such position, but nobody can lead a rightful sole voter's epoch or a later one.
//!
//! Until it is called, the copy would serve old data, and accept writes that are then lost. So a
//! sole voter whose configuration lists other voters waits for a fetch timeout before it leads.
//!
//! The original of a clone that has grown finds the same evidence, if a voter of the clone calls it
//! because of an old address or a wrong bootstrap server. The clone's log does not list the
//! original's address (see `moved_sole_voter`), so the original only refuses such a request. It
//! does the same if a name that the clone lists leads to it (see `misdirected`).

use crate::identity::stamp::{PeerRejectionReason, SenderMetadata};
use crate::message::Request;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use quorate_types::{Epoch, Instant, Offset, OffsetAndEpoch};

impl Raft {
    /// Returns the position of the last committed voters record, if it lists several voters. The
    /// epoch is 0 if the record precedes the log start.
    pub(crate) fn committed_voters_position(&self) -> Option<OffsetAndEpoch> {
        // An observer may be ahead of a sole voter that was rolled back on purpose.
        if matches!(self.state, State::Leader(_)) || !self.voters.is_local_voter() {
            return None;
        }
        let committed = self.known_committed_offset().max(self.log.start());
        let record = self.voters.last_committed_record(committed)?;
        let is_evidence = record.offset >= Offset(0) && record.voters.voters().len() > 1;
        is_evidence.then(|| {
            let epoch = self.log.epoch_at_offset(record.offset).unwrap_or_default();
            OffsetAndEpoch::new(record.offset, epoch)
        })
    }

    /// Postpones the election of a restarted sole voter if other voters may have continued its log.
    /// Returns whether it did.
    pub(crate) fn wait_for_added_voters(&mut self, now: Instant) -> bool {
        let (State::Resigned(resigned), 2..) = (&mut self.state, self.config.voters.len()) else {
            return false;
        };
        resigned.election_deadline = now.plus_ms(self.config.fetch_timeout_ms);
        resigned.campaigns_immediately = true;
        true
    }

    /// Returns the reason to reject `request` if this replica has led alone, but the sender's log
    /// has continued with other voters. Sets [`Raft::clone_evidence`] if it lists this address.
    #[inline]
    pub(crate) fn check_sole_voter_is_current(
        &mut self,
        peer: &SenderMetadata,
        request: &Request,
    ) -> Option<PeerRejectionReason> {
        let alone_since = self.voters.sole_voter_since_offset()?;
        let is_lacking = |record: OffsetAndEpoch| {
            let own_epoch = self.log.epoch_at_offset(record.offset);
            record.offset >= alone_since
                || record.epoch > Epoch(0) && own_epoch.is_some_and(|own| own != record.epoch)
        };
        let is_rival = |id, epoch| id >= 0 && id != self.local_id() && epoch >= self.epoch();
        let has_continued = match request {
            Request::BeginQuorumEpoch(begin) => is_rival(begin.leader_id, begin.epoch),
            Request::EndQuorumEpoch(end) => is_rival(end.leader_id, end.epoch),
            _ => false,
        } || peer.committed_voters_position.is_some_and(is_lacking);
        let is_same_log = peer.history_id.id != 0 && peer.history_id == self.history_id();
        let has_led = matches!(self.state, State::Leader(_) | State::Resigned(_));
        if !(has_led && is_same_log && has_continued)
            || self.has_planted_bug(Mutant::OutgrownVoterLeads)
        {
            return None;
        }
        if peer.is_sent_to_unlisted_address() {
            return Some(PeerRejectionReason::GrownClone);
        }
        self.clone_evidence = Some("that process added voters, which have continued the log");
        Some(PeerRejectionReason::Outgrown)
    }

    /// Returns whether `committed` covers the addition of a second voter, and the stored committed
    /// offset does not. No other record proves that commit after a restart.
    pub(crate) fn is_second_voter_newly_committed(&self, committed: Offset) -> bool {
        let unstored = self.log_identity.persisted_identity().committed_offset..committed;
        self.voters.latest_record().is_some_and(|record| {
            record.voters.voters().len() == 2 && unstored.contains(&record.offset)
        })
    }
}
