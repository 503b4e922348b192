//! Keeps two timelines of one log apart after all voters were rolled back to snapshots of their
//! volumes.
//!
//! Rolled-back voters have forgotten their later votes, so they can use an epoch a second time. A
//! voter with a newer snapshot then has other records at the same epoch and offset. The first batch
//! of an epoch holds the time of its election, so the checksum of that batch tells the two apart.
//! Each Fetch carries the checksum for the follower's last epoch, and a leader with another one
//! treats that whole epoch as diverging. A checksum that either side lacks is never a mismatch.
//!
//! The follower then truncates as usual, unless it knows those records to be committed. In that
//! case it stays out and reports its leader. It also refuses votes to every log that ends in that
//! leader's epoch. A late voter with a higher epoch can therefore win one election, but it commits
//! nothing, and loses the next one to the voters that have committed since the rollback.
//!
//! That relies on the stored committed offset. It is normally written without an fsync, so each
//! process flushes it once, when it first covers an epoch that began after the start. After a
//! restart, later epochs may be committed without the follower knowing it. So a Fetch also carries
//! the checksum for the epoch of the known commit, which the leader checks first. Otherwise the
//! follower would drop those later epochs one by one before it refuses.

use crate::identity::stamp::SenderMetadata;
use crate::message::VoteRequest;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::log_view::FetchPositionValidity;
use alloc::vec::Vec;
use quorate_types::{Epoch, EpochStart, Instant, NodeId, Offset, OffsetAndEpoch};

/// The number of the newest epochs whose checksums a driver should read at startup.
pub const EPOCH_CHECKSUMS_AT_STARTUP: usize = 16;

/// The maximum number of refused leader epochs that are remembered.
const REFUSED_EPOCHS_MAX: usize = 16;

/// The maximum number of epochs that a leader lists for a client.
const LISTED_EPOCHS_MAX: usize = 64;

/// The conflict that a replica reports if another node claims the epoch of a known leader.
pub(crate) const SECOND_LEADER_MESSAGE: &str = "a second leader in one epoch";

/// The checksum of the first batch of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochChecksum {
    /// The epoch that the batch begins.
    pub epoch: Epoch,
    /// The CRC in the batch's header.
    pub crc: u32,
}

/// The committed records of one epoch that a log has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedEpoch {
    /// The epoch of the records.
    pub epoch: Epoch,
    /// The offset of the first record.
    pub start_offset: Offset,
    /// The offset after the last record.
    pub end_offset: Offset,
    /// The checksum of the epoch's first batch, if this process has seen that batch.
    pub crc: Option<u32>,
}

/// The state of the checks against a rollback.
#[derive(Debug)]
pub(crate) struct RollbackGuard {
    last_epoch_at_startup: Epoch,
    /// An epoch whose checksum a Fetch is waiting for.
    wanted_epoch: Option<Epoch>,
    /// The epochs whose leaders lacked records that this replica knows to be committed.
    refused_epochs: Vec<Epoch>,
}

impl RollbackGuard {
    pub(crate) fn new(last_epoch_at_startup: Epoch) -> Self {
        Self {
            last_epoch_at_startup,
            wanted_epoch: None,
            refused_epochs: Vec::new(),
        }
    }
}

impl Raft {
    /// Reports the checksum of the control batch at `offset`, which may begin its epoch.
    pub fn on_control_batch(&mut self, offset: Offset, checksum: EpochChecksum) {
        let EpochChecksum { epoch, crc } = checksum;
        if !self.has_planted_bug(Mutant::RollbackIgnored)
            && self.log.first_offset_of_epoch(epoch) == Some(offset)
        {
            self.log.set_epoch_checksum(epoch, Some(crc));
        }
    }

    /// Takes the start of an epoch whose first batch the driver must read. The driver reports the
    /// result to [`Raft::on_epoch_start_read`].
    pub fn take_wanted_epoch_start(&mut self) -> Option<EpochStart> {
        let epoch = self.rollback_guard.wanted_epoch.take()?;
        let start_offset = self.log.first_offset_of_epoch(epoch)?;
        Some(EpochStart {
            epoch,
            start_offset,
        })
    }

    /// Reports the checksum of the batch at `start`, or `None` if that batch cannot be read.
    pub fn on_epoch_start_read(&mut self, start: EpochStart, crc: Option<u32>) {
        if self.log.first_offset_of_epoch(start.epoch) == Some(start.start_offset) {
            self.log.set_epoch_checksum(start.epoch, crc);
        }
    }

    /// Returns the offset at which the epoch of the record at `offset` began, if the log has both.
    #[must_use]
    pub fn start_of_epoch_at(&self, offset: Offset) -> Option<Offset> {
        self.log
            .first_offset_of_epoch(self.log.epoch_at_offset(offset)?)
    }

    /// Returns the newest epochs of the log in ascending order, so that a client can notice a
    /// rollback. The list is empty unless this replica leads, and has committed in its epoch.
    #[must_use]
    pub fn committed_epochs(&self) -> Vec<CommittedEpoch> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let Some(high_watermark) = leader.high_watermark else {
            return Vec::new();
        };
        let epochs = self.log.epochs();
        let newest = &epochs[epochs.len().saturating_sub(LISTED_EPOCHS_MAX)..];
        let later_starts = newest.iter().skip(1).map(|next| next.start_offset);
        let describe = |(start, end_offset): (&EpochStart, Offset)| CommittedEpoch {
            epoch: start.epoch,
            start_offset: start.start_offset,
            end_offset,
            crc: self.log.epoch_checksum(start.epoch).flatten(),
        };
        let ends = later_starts.chain([high_watermark]);
        newest.iter().zip(ends).map(describe).collect()
    }

    /// Returns the high watermark with the epoch of the record before it, and the checksum of that
    /// epoch if it is known. A reader presents them later to [`Raft::has_committed_end`].
    #[must_use]
    pub fn committed_end(&self) -> Option<(OffsetAndEpoch, Option<u32>)> {
        let offset = self.high_watermark()?;
        let epoch = self.log.epoch_at_offset(Offset(offset.0 - 1));
        let epoch = epoch.unwrap_or(self.log.start_position().epoch);
        let crc = self.log.epoch_checksum(epoch).flatten();
        Some((OffsetAndEpoch::new(offset, epoch), crc))
    }

    /// Returns whether the committed log continues one that had this [`Raft::committed_end`], or
    /// `None` if the records that would tell are gone.
    #[must_use]
    pub fn has_committed_end(&self, end: OffsetAndEpoch, crc: Option<u32>) -> Option<bool> {
        let checksums = crc.zip(self.log.epoch_checksum(end.epoch).flatten());
        let is_same_epoch = checksums.map(|(seen, own)| seen == own);
        if Some(end.offset) > self.high_watermark() || is_same_epoch == Some(false) {
            return Some(false);
        }
        let start = self.log.start_position();
        match self.log.epoch_at_offset(Offset(end.offset.0 - 1)) {
            _ if end.epoch == Epoch(0) => None,
            Some(epoch) => Some(epoch == end.epoch),
            None if start.epoch == Epoch(0) => None,
            None if start.offset == end.offset || start.epoch < end.epoch => {
                Some(start.epoch == end.epoch)
            }
            None => is_same_epoch.filter(|_| start.epoch == end.epoch),
        }
    }

    /// Returns the checksum for the epoch from which this follower fetches.
    pub(crate) fn fetched_epoch_checksum(&self) -> Option<EpochChecksum> {
        if matches!(self.state, State::Leader(_)) {
            return None;
        }
        let epoch = self.log.durable_position().epoch;
        let crc = self.log.epoch_checksum(epoch)??;
        Some(EpochChecksum { epoch, crc })
    }

    /// Returns the checksum for the epoch of the last record that this follower knows to be
    /// committed, if its log continues with a later epoch.
    pub(crate) fn committed_epoch_checksum(&self) -> Option<EpochChecksum> {
        if matches!(self.state, State::Leader(_)) {
            return None;
        }
        let last_committed = Offset(self.known_committed_offset().0 - 1);
        let epoch = self.log.epoch_at_offset(last_committed)?;
        if epoch == self.log.durable_position().epoch {
            return None;
        }
        let crc = self.log.epoch_checksum(epoch)??;
        Some(EpochChecksum { epoch, crc })
    }

    /// Checks whether the log of a fetcher is a prefix of this one. Returns `None` if a checksum
    /// has to be read first.
    pub(crate) fn compare_fetched_log(
        &mut self,
        position: OffsetAndEpoch,
        stamp: Option<&SenderMetadata>,
    ) -> Option<FetchPositionValidity> {
        let validity = self.log.validate_fetch_position(position);
        let Some(stamp) = stamp.filter(|_| !self.has_planted_bug(Mutant::RollbackIgnored)) else {
            return Some(validity);
        };
        if matches!(validity, FetchPositionValidity::NeedsSnapshot(_)) {
            return Some(validity);
        }
        // A stamp can be newer than its request.
        let committed = stamp
            .committed_epoch_checksum
            .filter(|theirs| theirs.epoch < position.epoch);
        if let Some(theirs) = committed
            && (self.skips_epoch(theirs.epoch) || self.has_other_checksum(theirs)?)
        {
            return Some(self.divergence_before(theirs.epoch));
        }
        if let Some(theirs) = stamp.fetched_epoch_checksum
            && theirs.epoch == position.epoch
            && self.has_other_checksum(theirs)?
        {
            return Some(self.divergence_before(theirs.epoch));
        }
        Some(validity)
    }

    /// Returns whether this log has a peer's epoch, with the same first batch. Returns `None` if
    /// that batch has been deleted, or has not been read.
    pub(crate) fn has_same_epoch(&self, theirs: EpochChecksum) -> Option<bool> {
        if self.skips_epoch(theirs.epoch) {
            return Some(false);
        }
        Some(self.log.epoch_checksum(theirs.epoch)?? == theirs.crc)
    }

    /// Returns whether this log has records from before `epoch`, but none of that epoch.
    fn skips_epoch(&self, epoch: Epoch) -> bool {
        let end = self.log.end_offset_for_epoch(epoch);
        end.epoch < epoch && end.offset > self.log.start()
    }

    /// Returns whether this log begins an epoch with another batch than a peer's log does. Returns
    /// `None` if that batch has to be read first.
    fn has_other_checksum(&mut self, theirs: EpochChecksum) -> Option<bool> {
        match self.log.epoch_checksum(theirs.epoch) {
            Some(own) => Some(own.is_some_and(|crc| crc != theirs.crc)),
            None if self.log.first_offset_of_epoch(theirs.epoch).is_some() => {
                self.rollback_guard.wanted_epoch = Some(theirs.epoch);
                None
            }
            None => Some(false),
        }
    }

    fn divergence_before(&self, epoch: Epoch) -> FetchPositionValidity {
        FetchPositionValidity::Diverging(self.log.end_offset_for_epoch(Epoch(epoch.0 - 1)))
    }

    /// Returns the offset to which this follower truncates its log for a `diverging` epoch.
    ///
    /// Only the follower's last epoch has been compared. The leader's end of an earlier epoch may
    /// belong to the other timeline, and lie inside a local batch. So the follower first drops the
    /// later epochs, and its next Fetch has that earlier epoch compared.
    pub(crate) fn verified_truncation_offset(&self, diverging: OffsetAndEpoch) -> Offset {
        let own_end = self.log.end_offset_for_epoch(diverging.epoch).offset;
        if !self.has_planted_bug(Mutant::RollbackIgnored)
            && diverging.epoch > Epoch(0)
            && own_end < self.log.end()
        {
            own_end
        } else {
            self.log.truncation_offset(diverging)
        }
    }

    /// Records that the current leader lacks records that this replica knows to be committed.
    pub(crate) fn refuse_votes_for_current_epoch(&mut self) {
        let epoch = self.epoch();
        let guard = &mut self.rollback_guard;
        if !guard.refused_epochs.contains(&epoch) {
            guard.refused_epochs.insert(0, epoch);
            guard.refused_epochs.truncate(REFUSED_EPOCHS_MAX);
        }
    }

    /// Returns whether the log of a candidate is known to lack committed records.
    pub(crate) fn candidate_lacks_committed_records(&self, request: &VoteRequest) -> bool {
        let refused = &self.rollback_guard.refused_epochs;
        refused.contains(&request.last.epoch) && !self.has_planted_bug(Mutant::RollbackIgnored)
    }

    /// Reports that `from` names another leader for the current epoch. If this process has only
    /// read its leader from the disk, that leader may belong to the other timeline. The process
    /// then moves to the next epoch, because it could otherwise never follow anybody.
    pub(crate) fn on_second_leader(&mut self, now: Instant, from: NodeId, out: &mut Outputs) {
        self.report_conflict(SECOND_LEADER_MESSAGE, Some(from), out);
        let has_joined = self.committed_offset.is_some() || matches!(self.state, State::Leader(_));
        if let Some(epoch) = self.next_epoch()
            && !self.has_planted_bug(Mutant::RollbackIgnored)
            && !has_joined
        {
            self.become_unattached(now, epoch, None, SECOND_LEADER_MESSAGE, out);
        }
    }

    /// Ends the leadership of this replica after a voter has named another leader for its epoch.
    ///
    /// A rollback across a change of the voters can leave two majorities. Both would go on in the
    /// same epoch, but after an election the side with the older epoch stops.
    pub(crate) fn resign_beside_second_leader(&mut self, now: Instant, out: &mut Outputs) {
        if !self.has_planted_bug(Mutant::RollbackIgnored) && matches!(self.state, State::Leader(_))
        {
            self.resign(now, SECOND_LEADER_MESSAGE, out);
        }
    }

    /// Returns whether `committed` covers an epoch that began after this process started, and the
    /// stored committed offset does not.
    pub(crate) fn is_first_commit_since_startup(&self, committed: Offset) -> bool {
        let stored = self.log_identity.persisted_identity().committed_offset;
        let old_epoch = self.rollback_guard.last_epoch_at_startup;
        let old_end = self.log.end_offset_for_epoch(old_epoch);
        (stored..committed).contains(&old_end.offset)
    }
}
