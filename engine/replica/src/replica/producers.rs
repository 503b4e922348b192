//! Appends of producers: each batch once, however often it is sent.
//!
//! While the derived state is behind the log, a leader asks idempotent producers to send again.

use super::Replica;
use crate::now::Now;
use quorate_format::BatchInfo;
use quorate_raft::{ErrorCode, LeaderInfo, Offset};
use quorate_storage::tail::NewBatch;
use quorate_storage::{ProducerBatch, SequenceCheck, SequenceError, StampedBatch};
use std::ops::Range;

/// What became of a producer's batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Produced {
    /// It was appended. Committed once the high watermark is at its end.
    Appended {
        /// Offset of its first record.
        base_offset: Offset,
        /// Behind its last record.
        end_offset: Offset,
    },
    /// It was there already. Committed once the high watermark is at its end.
    Duplicate {
        /// Offset of its first record.
        base_offset: Offset,
        /// Behind its last record.
        end_offset: Offset,
    },
    /// It was there already, somewhere below `below`; committed once the high watermark is there.
    Older {
        /// Exclusive.
        below: Offset,
    },
}

impl Produced {
    /// The high watermark at which the batch is committed.
    pub(crate) fn end(self) -> Offset {
        match self {
            Self::Appended { end_offset, .. } | Self::Duplicate { end_offset, .. } => end_offset,
            Self::Older { below } => below,
        }
    }
}

/// Why a producer's batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// This replica does not lead.
    #[error("this node is not the leader")]
    NotLeader(LeaderInfo),
    /// The states of idempotent producers are being made anew.
    #[error("this leader is still reading the state of the producers. Send the batch again")]
    NotReady,
    /// The log has the size that it may have.
    #[error("the log has reached log.max.bytes ({max} bytes)")]
    QuotaUsedUp {
        /// Bytes.
        max: u64,
    },
    /// There is no room for it.
    #[error("the disk of this node is full, or those of too many other voters")]
    DiskFull,
    /// The batch does not follow its producer's last one.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
}

impl ProduceError {
    /// What the producer is told.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::NotLeader(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            // Any error that makes clients send again, in order and without looking for
            // another leader.
            Self::NotReady => ErrorCode::NOT_ENOUGH_REPLICAS,
            // Clients tell their users, and do not send again.
            Self::QuotaUsedUp { .. } => ErrorCode::POLICY_VIOLATION,
            // Clients look for the leader again, who is soon another, and send again.
            Self::DiskFull => ErrorCode::KAFKA_STORAGE_ERROR,
            Self::Sequence(error) => error.error_code(),
        }
    }
}

impl Replica {
    pub(crate) fn check_room(&self, batch: &[u8]) -> Result<(), ProduceError> {
        if self.lacks_room() && !self.frees_space(batch) {
            return Err(ProduceError::DiskFull);
        }
        if let Some(max) = self.used_up_quota().filter(|_| !self.frees_space(batch)) {
            return Err(ProduceError::QuotaUsedUp { max });
        }
        Ok(())
    }

    /// Appends a checked batch, whatever its sequence numbers are.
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
        Ok(Produced::Appended {
            base_offset: placed.start,
            end_offset: placed.end,
        })
    }

    /// Gives a batch of `count` records its offsets, and appends it.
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
        let (base_offset, epoch) = (appended.base_offset, appended.epoch);
        let end_offset = Offset(base_offset.0 + i64::from(count));
        let bytes = self.tail.place(batch.into(), base_offset, epoch);
        self.append(
            now,
            StampedBatch {
                bytes,
                base_offset,
                end_offset,
                epoch,
            },
        );
        Ok(base_offset..end_offset)
    }

    /// Where a batch that is there already is; `None` if it is to be appended.
    pub(crate) fn find_produced(
        &mut self,
        now: Now,
        batch: &ProducerBatch,
    ) -> Result<Option<Produced>, ProduceError> {
        let state = self
            .derived
            .replay
            .current_mut()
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

    /// Whether a producer with this id has written to the log, as far as is remembered.
    #[must_use]
    pub fn knows_producer(&self, producer_id: i64) -> bool {
        self.derived.replay.state().producers.knows(producer_id)
    }
}
