//! Encoders and decoders for the contents of a log directory.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The crate covers Kafka's record batches, control records and state files, and Quorate's
//! additions to them, such as the [`Mark`] that accompanies each write group. It performs no I/O
//! and reads no clock.
//!
//! Input comes from disks, clients and peers, so decoders treat it as untrusted: malformed bytes
//! produce a typed error, never a panic.
#![forbid(unsafe_code)]

mod access;
mod batch;
mod builder;
mod compress;
mod compressed;
mod condition_settings;
mod conditions;
mod control;
mod crc;
mod epoch_checkpoint;
mod group_members;
mod group_offset;
mod group_sums;
mod header_names;
mod headers;
mod journal;
mod kraft;
mod log_identity;
mod machine;
mod mark;
mod metadata_layouts;
mod metadata_record;
mod partition_metadata;
mod policy;
mod printable;
mod produced;
mod quorum_state_file;
mod record;
mod record_check;
mod refusal;
mod retained;
mod snapshot;
mod stored_states;
mod ttl;
mod ttl_ages;
mod varint;
mod voter_holders;
mod voters;
pub mod wall_clock;

pub use access::{
    AccessControlEdit, AccessControlTable, access_edits_in_batch, build_access_edits_batch,
    redact_access_batches,
};
pub use batch::{
    BATCH_BYTES_LIMIT, BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchError, BatchHeader, Batches,
    Codec, batches, stamp,
};
pub use builder::{BatchBuilder, Header, NewRecord};
pub use compressed::Decompressor;
pub use condition_settings::{ConditionSettings, ConditionSupport, LOG_VERSION_SETTING};
pub use conditions::{Condition, FailedCondition, WRITER_CHECKS_HEADER};
pub use control::{
    ControlError, ControlRecord, LeaderChange, decode_control_record, leader_change_batch,
    leader_change_batch_keeping_groups, no_op_batch, snapshot_footer_batch, snapshot_header_batch,
};
pub use control::{NO_OP_RECORD_TYPE, clears_group_memberships};
pub use crc::crc32c;
pub use epoch_checkpoint::{decode_epoch_checkpoint, encode_epoch_checkpoint};
pub use group_members::group_members_batch;
pub use group_members::{decode_group_members, decode_group_members_batch, encode_group_members};
pub use group_offset::{CommittedOffset, group_offset_batch, group_offset_in};
pub use group_offset::{decode_group_offset, encode_group_offset};
pub use group_sums::{
    BLOCK_BYTES, BLOCK_BYTES_U64, ChunkIntegrity, GroupSums, RunningChecksums, SECTOR_BYTES,
    WRITE_GROUP_BLOCKS_MAX,
};
pub use header_names::{is_condition_header, is_misspelt_header};
pub use headers::Headers;
pub use journal::{
    EntryBody, JOURNAL_BLOCKS_MAX, JOURNAL_BLOCKS_MIN, JournalEntry, JournalImage, Stamp,
    WholeEntry, journal_blocks_for_batches, journal_blocks_in_stamps, journal_blocks_promised,
    journal_content_bytes, stamp_empty_blocks, with_batches_placed,
};
pub use kraft::for_kraft;
pub use log_identity::LogFormat;
pub use log_identity::{
    LogIdentity, decode_log_identity, decode_names_voters, encode_log_identity,
    encode_log_identity_with_voters,
};
pub use machine::{
    STATE_MACHINE_NAME_SETTING, StateImageMetadata, StateMachineBatch, StateMachineRecord,
    describe_state_machine_batch, is_state_hash_check_batch, state_hash_check_batch,
};
pub use mark::{
    MARK_BYTES, Mark, RECOVERY_MARKS_PER_SEGMENT, is_recovery_mark, log_identity_in_mark,
};
pub use metadata_record::{MetadataRecord, decode_metadata_record};
pub use partition_metadata::{decode_partition_metadata, encode_partition_metadata};
pub use policy::{Cleanup, CleanupPolicy, POLICY_SETTINGS, PolicyError};
pub use printable::printable_text;
pub use produced::{
    BatchInfo, check_produced, copy_with_mapped_producer_id, copy_with_producer_fields,
    dedup_floor_offset, mark_batch_as_proposal, set_dedup_floor_offset,
    validate_and_detect_conditions, validate_proposed_batch, with_max_timestamp,
};
pub use quorum_state_file::{
    add_quorum_state_checksum, decode_quorum_state, decode_quorum_state_voters,
    encode_quorum_state_v0, encode_quorum_state_v1,
};
pub use record::{Record, Records, records};
pub use record_check::CheckedRecords;
pub use refusal::RefusedBatchRecord;
pub use retained::{
    BatchRecordFilter, KeyedRecord, compress_batch, copy_matching_records, copy_without_values,
    keyed_records,
};
pub use snapshot::{
    SnapshotFooter, SnapshotHeader, SnapshotLogRange, encode_snapshot_footer,
    encode_snapshot_header, offset_and_epoch_checksum,
};
pub use stored_states::{
    ACCESS_TABLES_SECTION_TAG, CONDITIONS_SECTION_TAG, join_derived_state_sections,
    split_derived_state_sections,
};
pub use ttl::{EXPIRY_OFF_MESSAGE, TTL_HEADER, TTL_RANGE_MS, parse_ttl};
pub use ttl_ages::{AgeRange, AgesRecord};
pub use voter_holders::{decode_voter_holders, encode_voter_holders};
pub use voters::{LoggedVoter, LoggedVoters, VoterListener, decode_voters, voters_batch};

/// An error from decoding a state file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FileFormatError {
    /// The content is invalid, for the given reason.
    #[error("{0}")]
    Malformed(String),
    /// The file has a version that this release does not support.
    #[error("version {0}")]
    Version(i64),
}

pub(crate) fn malformed_file_error(reason: impl Into<String>) -> FileFormatError {
    FileFormatError::Malformed(reason.into())
}
