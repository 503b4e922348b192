//! Appends produced batches, and deduplicates the retries of idempotent producers.
//!
//! While the derived state is being rebuilt, idempotent producers get a retriable error.

use super::Replica;
use crate::now::Now;
use quorate_format::BatchInfo;
use quorate_raft::{Appended, ErrorCode, LeaderInfo, Offset};
use quorate_storage::tail::NewBatch;
use quorate_storage::{ProducerBatch, SequenceCheck, SequenceError};
use std::ops::Range;

/// The outcome of successfully producing a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Produced {
    /// The batch was appended. It is committed once the high watermark reaches `end_offset`.
    Appended {
        /// The offset of the batch's first record.
        base_offset: Offset,
        /// The offset after the batch's last record.
        end_offset: Offset,
    },
    /// The batch is already in the log. It is committed once the high watermark reaches
    /// `end_offset`.
    Duplicate {
        /// The offset of the original batch's first record.
        base_offset: Offset,
        /// The offset after the original batch's last record.
        end_offset: Offset,
    },
    /// The batch is an old duplicate whose exact offsets are no longer known. It is committed once
    /// the high watermark reaches `below`.
    Older {
        /// An exclusive upper bound on the original batch's offsets.
        below: Offset,
    },
}

impl Produced {
    /// Returns the high watermark at which the batch is committed.
    pub(crate) fn end_offset(self) -> Offset {
        match self {
            Self::Appended { end_offset, .. } | Self::Duplicate { end_offset, .. } => end_offset,
            Self::Older { below } => below,
        }
    }
}

/// The reason why a produced batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// This replica is not the leader.
    #[error("this node is not the leader")]
    NotLeader(LeaderInfo),
    /// The state of idempotent producers is being rebuilt.
    #[error("this leader is still reading the state of the producers. Send the batch again")]
    NotReady,
    /// The log has reached `log.max.bytes`.
    #[error("the log has reached log.max.bytes ({max} bytes)")]
    QuotaUsedUp {
        /// The quota in bytes.
        max: u64,
    },
    /// The local disk is full, or too many other voters have full disks.
    #[error("the disk of this node is full, or those of too many other voters")]
    DiskFull,
    /// The batch's sequence number or producer epoch is invalid.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
}

impl ProduceError {
    /// Returns the Kafka error code to send to the producer.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::NotLeader(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            // This code makes clients retry in order, without looking for another leader.
            Self::NotReady => ErrorCode::NOT_ENOUGH_REPLICAS,
            // Clients report this code to the user and do not retry.
            Self::QuotaUsedUp { .. } => ErrorCode::POLICY_VIOLATION,
            // Clients refresh their metadata and retry, by which time the leader has probably
            // changed.
            Self::DiskFull => ErrorCode::KAFKA_STORAGE_ERROR,
            Self::Sequence(error) => error.error_code(),
        }
    }
}

impl Replica {
    pub(crate) fn check_room(&self, has_only_tombstones: bool) -> Result<(), ProduceError> {
        let is_exempt = || has_only_tombstones && self.has_allowance_for_tombstones();
        if self.lacks_disk_space() && !is_exempt() {
            return Err(ProduceError::DiskFull);
        }
        if let Some(max) = self.quota_if_exhausted().filter(|_| !is_exempt()) {
            return Err(ProduceError::QuotaUsedUp { max });
        }
        Ok(())
    }

    /// Appends a validated batch without checking its sequence numbers.
    pub(crate) fn append_produced(
        &mut self,
        now: Now,
        batch: NewBatch,
        info: &BatchInfo,
    ) -> Result<Produced, ProduceError> {
        let bytes = batch.bytes().len();
        let placed = self.append_as_leader(now, batch, info.count.unsigned_abs());
        let placed = placed.map_err(ProduceError::NotLeader)?;
        self.catch_up.on_append(now.instant, bytes);
        self.catch_up.pace.on_append(now.instant, bytes, placed.end);
        Ok(Produced::Appended {
            base_offset: placed.start,
            end_offset: placed.end,
        })
    }

    /// Assigns offsets to a batch of `count` records and appends it.
    pub(super) fn append_as_leader<'a>(
        &mut self,
        now: Now,
        batch: impl Into<NewBatch<'a>>,
        count: u32,
    ) -> Result<Range<Offset>, LeaderInfo> {
        let appended = self
            .raft
            .append(now.instant, count)
            .map_err(|refused| refused.leader)?;
        Ok(self.append_at(now, batch.into(), appended, count))
    }

    /// Appends a batch of `count` records, to which the Raft core has just assigned offsets.
    #[inline]
    pub(super) fn append_at(
        &mut self,
        now: Now,
        batch: NewBatch<'_>,
        Appended { base_offset, epoch }: Appended,
        count: u32,
    ) -> Range<Offset> {
        let end_offset = Offset(base_offset.0 + i64::from(count));
        let bytes = self
            .log_tail
            .assign_offset_and_epoch(batch, base_offset, epoch);
        self.append(now, bytes);
        assert_eq!(
            self.log_tail.end_offset(),
            end_offset,
            "the batch has {count} offsets"
        );
        base_offset..end_offset
    }

    /// Checks a batch's sequence numbers. Returns its location if it is a duplicate, or `None` if
    /// it is new.
    pub(crate) fn find_produced(
        &mut self,
        now: Now,
        batch: &ProducerBatch,
    ) -> Result<Option<Produced>, ProduceError> {
        let state = self
            .derived
            .replay
            .up_to_date_state_mut()
            .ok_or(ProduceError::NotReady)?;
        let found = match state.producers.check(now.instant, batch)? {
            SequenceCheck::Next => None,
            SequenceCheck::Duplicate {
                base_offset,
                end_offset,
            } => Some(Produced::Duplicate {
                base_offset,
                end_offset,
            }),
            SequenceCheck::Older { below } => Some(Produced::Older { below }),
        };
        Ok(found)
    }

    /// Returns whether the log may have forgotten that it stored or refused `batch`, or the batch
    /// before it. No copy of the batch lies below `floor`.
    pub(crate) fn may_have_evicted_batch_state(
        &self,
        batch: &ProducerBatch,
        floor: Offset,
    ) -> bool {
        let (state, id) = (self.derived.replay.state(), batch.producer_id);
        let knows_appends = (batch.first_sequence == 0
            && state.producers.has_no_eviction_since_offset(floor))
            || state.producers.knows(id);
        let knows_refusals = state.refused_batches.has_no_eviction_since_offset(floor)
            || state.refused_batches.get(id).is_some();
        // A floor beyond the end comes from a log that a restore has replaced.
        !knows_appends || !knows_refusals || floor > self.raft.log_end_offset()
    }

    /// Returns whether the log still has state for this producer id.
    #[must_use]
    pub fn knows_producer(&self, producer_id: i64) -> bool {
        self.derived.replay.state().producers.knows(producer_id)
    }
}
