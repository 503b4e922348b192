//! The durable log: Kafka-compatible segments with group commit, crash recovery and snapshots.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! - [`open_log`] recovers or creates a log. It truncates torn writes but reports corruption of
//!   durable data, so that acknowledged records are not silently dropped.
//! - [`LogWriter`] collects appends into *write groups* that share one fsync. It is a sans-I/O
//!   state machine: it emits [`Io`] requests, takes their completions and reports [`LogEvent`]s.
//! - [`SegmentIndex`] follows those events and plans reads of the durable log. Recent batches are
//!   served from memory by [`tail`].
//! - [`DerivedState`] holds everything computed from the batches, such as producer sequences.
//! - Blocking I/O goes through [`Disk`], so the simulator can substitute [`sim_disk`].
//!
//! The codecs are in `quorate-format`. This crate contains no networking or election logic.
//!
//! # Disk assumptions
//!
//! - D1: Data covered by a completed flush is durable.
//! - D2: After a crash, each sector (512 bytes or more) of an unflushed write has either its old or
//!   its new content, and all other sectors are untouched.
#![forbid(unsafe_code)]

mod disk;
mod error;
mod log;
mod recovery;
mod segment;
mod snapshot;
mod tools;

pub use disk::data_dir::{
    DataDir, DataDirError, DirLock, FsKind, LockError, check_data_dir, lock_dir, lock_log_dir,
};
pub use disk::deleted_files::DeletedFiles;
pub use disk::file_disk::{FileDisk, LogFile};
pub use disk::replace::{is_no_room, replace_file, write_and_fsync};
pub use disk::sim_disk;
pub use disk::trial_dir::{OnlyForTrials, check_trial_dir, switch_copy_on_write_off};
pub use disk::{Disk, DiskFile, OpenMode};
pub use error::{Operation, ReadError, ReadFault, RecoveryError, StateFileError, StorageError};
pub use log::access_tables::{AccessRow, AccessTables};
pub use log::ages::{OffsetTimeline, RecordAges};
pub use log::command::{LogCommand, StampedBatch};
pub use log::config::LogConfig;
pub use log::consumer_groups::members::GroupMembers;
pub use log::consumer_groups::offsets::GroupOffsets;
pub use log::derived::{DerivedState, StateAt};
pub use log::dir_watch::{DirGone, DirWatch};
pub use log::disk_io;
pub use log::events::{Flushed, GroupTimes, LogDone, LogEvent, LogReport, WriterStats};
pub use log::history_file::{
    read_epoch_checksums, read_first_batch_header, read_history, write_history,
};
pub use log::job::{Job, JobDone};
pub use log::key_index_file::{
    FingerprintReads, KEY_INDEX_FILE_NAME, KeyIndexFile, KeyIndexFileError, KeyIndexFileWriter,
    KeyIndexScope,
};
pub use log::log_writer::{Io, JOURNAL_SETTLE_INTERVAL_MS, LogWriter, ZeroFillPolicy};
pub use log::outline::DerivedStateCheckpoints;
pub use log::producers::{
    BATCHES_KEPT, ProducerBatch, ProducerLimits, Producers, SequenceCheck, SequenceError,
    sequence_after,
};
pub use log::read::{LARGE_READ_BYTES, ReadPlan, ReadRequester, ReadState};
pub use log::saved_ages::{AGE_RANGES_MAX, AgeTable, SavedAges};
pub use log::scrub_position::ScrubPosition;
pub use log::segment_index::SegmentIndex;
pub use log::segment_repair::{FetchRecords, Repaired, SegmentRepair};
pub use log::state_file::{
    open_quorum_state, read_log_identity_hash, read_log_version, read_quorum_state,
    read_voter_holders, write_quorum_state, write_quorum_state_without_voters, write_voter_holders,
};
pub use log::tail;
pub use log::voter_sets::{LoggedSet, voters_in};
pub use log::write_group::{BlockWrite, GROUP_IOS_MAX, GroupIo, GroupLocation, JOURNAL_DEPTH_MAX};
pub use recovery::found::Torn;
pub use recovery::next_start::RestartabilityCheck;
pub use recovery::open::open_log;
pub use recovery::peer_repair::{
    PeerRepairOutcome, PeerRepairSource, repair_log_from_peers, voters_of_damaged_log,
};
pub use recovery::resume::{OpenedLog, RecoveryReport};
pub use recovery::strays::{is_log_dir, newest_snapshot_history_id, reject_foreign_snapshots};
pub use segment::BLOCK_BYTES;
pub use snapshot::download::{Download, DownloadError};
pub use snapshot::info::{SnapshotInfo, open_snapshot};
pub use snapshot::make::{Pace, SnapshotError, SnapshotPlan, snapshot_producers};
pub use snapshot::read::SnapshotRead;
pub use snapshot::room::reserve_snapshot_space;
pub use snapshot::superseded::{BatchVisitor, SupersededRecords};
pub use snapshot::times::{TimeIndex, TimeQuery, TimeSearch, TimedRecord};
pub use snapshot::write::{remove_older_snapshots, remove_snapshot};
pub use snapshot::{
    digest::StateDigest,
    state::{PendingStateSave, StateReader, read_state_machine_image},
};
pub use tools::backup::{
    Backup, BackupError, NewVoters, SnapshotContents, derived_state_in_snapshot, inspect_snapshot,
    open_backup, read_backup_access_flags,
};
pub use tools::backup_metadata::BackupMetadata;
pub use tools::checkpoint::CheckpointWriter;
pub use tools::dump::{BatchDump, Dump, DumpError, Listed, RecordDump, dump};
pub use tools::fresh_start::{GapRule, OFFSET_GAP};
pub use tools::live_copy::{live_copy_recoverable_end, trim_live_copy};
pub use tools::recover::Survivor;
pub use tools::remains::SurvivingLog;
pub use tools::restore::{Restore, is_left_by_restore, turn_backup_into_log};
pub use tools::restore_gap::extend_snapshot_over_gap;
pub use tools::rollback::DurablePosition;
pub use tools::successor::ReplacementLog;
pub use tools::swap::{ENFORCED_ACCESS_FILE_NAME, finish_swap, is_swap_interrupted};
pub use tools::verify::{VerifyFault, VerifyReport, verify_dir};
