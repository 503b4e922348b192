//! Everything in a backup except its batches, in a form that an archive can store.

use crate::disk::file_disk::FileDisk;
use crate::error::StorageError;
use crate::log::derived::DerivedState;
use crate::tools::backup::{Backup, derived_state_in_header};
use quorate_format::{
    LoggedVoters, SnapshotHeader, SnapshotLogRange, StateImageMetadata, encode_snapshot_header,
};
use quorate_raft::{Epoch, Offset, OffsetAndEpoch};
use std::path::Path;

/// The settings and the derived state with which a backup begins.
#[derive(Clone, Debug)]
pub struct BackupMetadata {
    /// The id of the cluster from which the backup was taken.
    pub cluster_id: String,
    /// The voters and the cleanup policy.
    pub voters: LoggedVoters,
    /// The group offsets, users, settings for conditions and state machine descriptor.
    pub state: DerivedState,
    /// The description of the saved state machine that precedes the batches, if there is one.
    pub state_image: Option<StateImageMetadata>,
    /// The value of [`SnapshotHeader::access_control_flags`].
    pub access_control_flags: u8,
    /// The lowest offset that a consumer can read.
    pub first_readable_offset: Offset,
}

impl BackupMetadata {
    /// Starts a backup at `path` with this metadata.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn begin_backup(self, path: &Path, now_ms: i64) -> Result<Backup<'_>, StorageError> {
        Backup::begin_with_state(
            &FileDisk,
            path,
            self.first_readable_offset,
            &self.cluster_id,
            self.voters,
            (self.state, self.state_image),
            self.access_control_flags,
            now_ms,
        )
    }

    /// Encodes the metadata as the header batch of a snapshot without an end. Equal metadata gives
    /// equal bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let header = SnapshotHeader {
            log_range: Some(SnapshotLogRange {
                snapshot_id: OffsetAndEpoch::new(Offset(i64::MAX), Epoch(0)),
                first_readable_offset: self.first_readable_offset,
            }),
            cluster_id: Some(self.cluster_id.clone()),
            voters: Some(self.voters.clone()),
            state_image: self.state_image,
            access_control_flags: self.access_control_flags,
            encoded_derived_state: Some(self.state.encode_for_snapshot(Offset(i64::MAX))),
            ..SnapshotHeader::default()
        };
        encode_snapshot_header(&header, Epoch(0))
    }

    /// Decodes the result of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let header = SnapshotHeader::decode(bytes)?;
        Some(Self {
            state: derived_state_in_header(&header, Offset(i64::MAX))?,
            cluster_id: header.cluster_id?,
            voters: header.voters.unwrap_or_default(),
            state_image: header.state_image,
            access_control_flags: header.access_control_flags,
            first_readable_offset: header.log_range?.first_readable_offset,
        })
    }
}
