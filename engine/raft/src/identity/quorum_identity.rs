//! The part of a [`SenderMetadata`](super::stamp::SenderMetadata) that tells quorums apart.
//!
//! A replica compares the identity in every incoming message with its own, so it computes this part
//! without the rest of its metadata.

use crate::identity::gap::RestoreGapState;
use crate::identity::name::QuorumNameHashes;
use crate::identity::stamp::{FirstBatchFingerprint, LogLineage};
use crate::raft::Raft;
use quorate_types::HistoryId;

/// The fields of a node's metadata that identify its quorum and its log.
#[derive(Default)]
pub(super) struct QuorumIdentity {
    pub history_id: HistoryId,
    pub is_bootstrapping: bool,
    pub first_batch: Option<FirstBatchFingerprint>,
    pub log_lineage: LogLineage,
    pub quorum_name_hashes: QuorumNameHashes,
    pub restore_gap: RestoreGapState,
}

impl QuorumIdentity {
    /// Returns whether two nodes certainly have unrelated logs or different quorum names.
    #[inline]
    pub(super) fn proves_different_quorum(&self, other: &Self) -> bool {
        let own = self.history_id;
        let its = other.history_id;
        let knows_origin = |stamp: &Self| stamp.history_id.is_known() || stamp.is_bootstrapping;
        let other_origin = knows_origin(self)
            && knows_origin(other)
            && own.restore_origin_id != its.restore_origin_id;
        let other_id = match (own.id, its.id) {
            (0, 0) => false,
            (0, _) => self.is_bootstrapping,
            (_, 0) => other.is_bootstrapping,
            (own, its) => own != its,
        };
        let firsts = self.first_batch.zip(other.first_batch);
        let agreed = |stamp: &Self| {
            (stamp.log_lineage.restore_epoch).filter(|_| stamp.restore_gap != RestoreGapState::Open)
        };
        let starts = agreed(self).zip(agreed(other));
        other_origin
            || other_id
            || starts.is_some_and(|(own, its)| own != its)
            || self
                .quorum_name_hashes
                .conflicts_with(other.quorum_name_hashes)
            || firsts.is_some_and(|(own, its)| own.contradicts(its))
            || self.log_lineage.proves_logs_unrelated(other.log_lineage)
            || other.log_lineage.proves_logs_unrelated(self.log_lineage)
    }
}

impl Raft {
    /// Returns the identity that this replica announces.
    #[inline(always)]
    pub(super) fn quorum_identity(&self) -> QuorumIdentity {
        QuorumIdentity {
            history_id: self.log_identity.announced_id(),
            is_bootstrapping: self.is_creating_new_log(),
            first_batch: self.first_batch_fingerprint(),
            log_lineage: self.log_lineage(),
            quorum_name_hashes: self.quorum_name_hashes(),
            restore_gap: self.restore_gap(),
        }
    }
}
