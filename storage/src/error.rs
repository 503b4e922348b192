//! Errors from opening, writing and reading the log. Invalid input from peers is a
//! `quorate_format::BatchError` instead, and internal bugs are assertions.

use crate::disk::replace::is_no_room;
use quorate_raft::{Epoch, NodeId, Offset};
use std::path::{Path, PathBuf};
use std::{fmt, io};

/// The file operation during which an error occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Creating a directory.
    CreateDir,
    /// Listing a directory.
    List,
    /// Opening or creating a file.
    Open,
    /// Reading.
    Read,
    /// Writing to a file.
    Write,
    /// Preallocating disk space for a file.
    Allocate,
    /// Flushing a file.
    Flush,
    /// Changing a file's length.
    SetLen,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
    /// Flushing a directory.
    FlushDir,
    /// Writing batches to a segment and flushing them (a group commit).
    WriteGroup,
    /// Replacing a state file.
    WriteStateFile,
    /// Finding the batch boundary for a log truncation.
    Truncate,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CreateDir => "create directory",
            Self::List => "list",
            Self::Open => "open",
            Self::Read => "read",
            Self::Write => "write",
            Self::Allocate => "allocate disk space for",
            Self::Flush => "fsync",
            Self::SetLen => "shorten",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::FlushDir => "fsync directory",
            Self::WriteGroup => "write and fsync records in",
            Self::WriteStateFile => "replace",
            Self::Truncate => "truncate",
        })
    }
}

/// An I/O failure or unexpected file content.
///
/// On the write path this is fatal and never retried, because durability is unknown after a failed
/// flush. The exception is running out of space for a file that nothing depends on yet, which is
/// reported as [`LogEvent::DiskFull`](crate::LogEvent::DiskFull).
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot {operation} {} at byte {position}: {source}{}",
    path.display(), resource_limit_advice(.source)
)]
pub struct StorageError {
    /// The operation that failed.
    pub operation: Operation,
    /// The affected file or directory.
    pub path: PathBuf,
    /// The byte position in the file, or 0 if not applicable.
    pub position: u64,
    /// The underlying I/O error.
    pub source: io::Error,
}

/// Returns advice for errors caused by a process resource limit.
fn resource_limit_advice(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if error.raw_os_error() == Some(rustix::io::Errno::MFILE.raw_os_error()) => {
            ". Raise the limit of this process: `ulimit -n`, or systemd's LimitNOFILE="
        }
        io::ErrorKind::FileTooLarge => {
            ". The file size limit of this process is too low: raise RLIMIT_FSIZE (`ulimit -f`, \
             systemd's LimitFSIZE=, or prlimit on the running process)"
        }
        _ => "",
    }
}

impl StorageError {
    /// Returns whether this is a retriable out-of-space or quota error. A failed flush never is,
    /// because it leaves durability unknown.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        let flushes = [Operation::Flush, Operation::FlushDir, Operation::WriteGroup];
        is_no_room(&self.source) && !flushes.contains(&self.operation)
    }

    /// Returns whether a read failed because of corruption, so that retrying would not help.
    #[must_use]
    pub fn is_corruption(&self) -> bool {
        /// The Linux error number for an unreadable sector.
        const EIO: i32 = 5;
        let kinds = [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof];
        let source = &self.source;
        self.operation == Operation::Read
            && (source.raw_os_error() == Some(EIO) || kinds.contains(&source.kind()))
    }

    pub(crate) fn new(operation: Operation, path: &Path, position: u64, source: io::Error) -> Self {
        let path = path.to_path_buf();
        Self {
            operation,
            path,
            position,
            source,
        }
    }
}

/// An extension trait that adds the operation and path to an I/O error.
pub(crate) trait Context<T> {
    /// Wraps the error in a [`StorageError`].
    fn during(self, operation: Operation, path: &Path) -> Result<T, StorageError>;
}

impl<T> Context<T> for io::Result<T> {
    fn during(self, operation: Operation, path: &Path) -> Result<T, StorageError> {
        self.map_err(|source| StorageError::new(operation, path, 0, source))
    }
}

/// The repair advice appended to corruption errors.
const CORRUPTION_REPAIR_ADVICE: &str = "Restore the undamaged file, or format this voter again if \
                      all other voters run and are in sync (see \"Damage\" in docs/repair.md)";

/// An error from opening the log. A log that fails validation is left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// Durable data is corrupt in a way that no crash or torn write explains. Restore the directory
    /// from another voter, or reformat it if that is safe.
    #[error(
        "{} is corrupt at byte {position}: expected {expected}, found {found}. {}",
        segment.display(), CORRUPTION_REPAIR_ADVICE
    )]
    Corrupt {
        /// The segment file.
        segment: PathBuf,
        /// The byte position of the corruption in the segment.
        position: u64,
        /// A description of the expected content.
        expected: String,
        /// A description of the actual content.
        found: String,
    },
    /// There is an offset gap between segments.
    #[error(
        "no segment holds offsets {from} to {to}: {} is missing, or the segment before it is \
         truncated. The next segment is {}. {}",
        next.with_file_name(format!("{:020}.log", from.0)).display(),
        next.display(),
        CORRUPTION_REPAIR_ADVICE
    )]
    MissingSegment {
        /// End of the log before the gap (exclusive).
        from: Offset,
        /// The base offset of the segment after the gap.
        to: Offset,
        /// The path of the segment after the gap.
        next: PathBuf,
    },
    /// The log does not begin at 0 and no snapshot covers what is before it.
    #[error(
        "{} begins at offset {log_start}, but no snapshot contains the records before it. {}",
        dir.display(), CORRUPTION_REPAIR_ADVICE
    )]
    MissingSnapshot {
        /// Directory of the log.
        dir: PathBuf,
        /// The log start offset.
        log_start: Offset,
    },
    /// No segment exists, although other files show that the log had records.
    #[error(
        "{} has no segment, but its other files show that the log contained records. Check that \
         the right volume is mounted. {}",
        dir.display(), CORRUPTION_REPAIR_ADVICE
    )]
    NoSegments {
        /// Directory of the log.
        dir: PathBuf,
    },
    /// The log is shorter than it was before a crash. The missing records may have been
    /// acknowledged.
    #[error(
        "{} {fault}. The newest records of this node are lost, so it does not start. {}",
        file.display(), CORRUPTION_REPAIR_ADVICE
    )]
    EndLost {
        /// The segment file.
        file: PathBuf,
        /// A description of the problem with the segment.
        fault: String,
    },
    /// The log end differs from the one in the clean-shutdown marker.
    #[error(
        "{} was closed cleanly at offset {closed_end}, but its segments end at {found_end}. \
         {}",
        dir.display(), CORRUPTION_REPAIR_ADVICE
    )]
    EndMismatch {
        /// Directory of the log.
        dir: PathBuf,
        /// The end offset (exclusive) in the clean-shutdown marker.
        closed_end: Offset,
        /// The end offset (exclusive) found in the segments.
        found_end: Offset,
    },
    /// The log has a later epoch than `quorum-state`, so a vote may have been lost.
    #[error(
        "{} has records of epoch {log_epoch}, but its quorum-state file ends at epoch \
         {quorum_epoch}. Restore the newest quorum-state file, or format this voter again if all \
         other voters run and are in sync (see \"Damage\" in docs/repair.md)",
        dir.display()
    )]
    EpochAhead {
        /// Directory of the log.
        dir: PathBuf,
        /// Epoch of a batch in the log.
        log_epoch: Epoch,
        /// The epoch stored in `quorum-state`.
        quorum_epoch: Epoch,
    },
    /// The epoch in `quorum-state` is implausibly far ahead of the log.
    #[error(
        "{} has epoch {quorum_epoch}, but the log beside it ends at epoch {log_epoch}. No quorum \
         has that many elections, so the file is damaged. Format this voter again if all other \
         voters run and are in sync (see \"Damage\" in docs/repair.md)",
        path.display()
    )]
    EpochLeap {
        /// The quorum-state file.
        path: PathBuf,
        /// The epoch stored in `quorum-state`.
        quorum_epoch: Epoch,
        /// Epoch of the last record.
        log_epoch: Epoch,
    },
    /// The directory belongs to another topic.
    #[error(
        "{} has a different topic_id from the configuration. Correct quorum.topic.id or log.dirs",
        path.display()
    )]
    TopicIdMismatch {
        /// The partition.metadata file.
        path: PathBuf,
    },
    /// There is not enough disk space to open the log.
    #[error(
        "not enough space for the log in {}: it needs {needed} bytes free on this file system \
         ({source}). Free disk space, or reduce metadata.log.segment.bytes",
        dir.display()
    )]
    NoRoom {
        /// Directory of the log.
        dir: PathBuf,
        /// The free bytes needed for one segment and the state files.
        needed: u64,
        /// The operation that ran out of space.
        source: StorageError,
    },
    /// A state file is missing or invalid.
    #[error(transparent)]
    StateFile(#[from] StateFileError),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// An error from loading a state file such as `quorum-state`. There is no fallback to defaults,
/// because a node that forgets its vote could vote twice.
#[derive(Debug, thiserror::Error)]
pub enum StateFileError {
    /// The file's content is invalid.
    #[error("{} is malformed: {reason}{}", path.display(), state_file_repair_advice(path))]
    Malformed {
        /// The file.
        path: PathBuf,
        /// Why the content is invalid.
        reason: String,
    },
    /// The file has a format of a later release.
    #[error(
        "{} has version {found}, but this release supports only {supported}. Start the release \
         that wrote the file, or a newer one",
        path.display()
    )]
    Version {
        /// The file.
        path: PathBuf,
        /// Version in the file.
        found: i64,
        /// The versions that this release can read.
        supported: &'static str,
    },
    /// A required state file does not exist.
    #[error(
        "{} is missing, although the log was in use. Without the file, this node would forget its \
         votes. Restore it, or format this voter again if all other voters run and are in sync \
         (see \"Damage\" in docs/repair.md)",
        path.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The configured voters differ from those stored in the file.
    #[error(
        "{} stores voter ids {stored:?}, but controller.quorum.voters {}. Voter ids cannot change: \
         restore the stored ids in the configuration",
        path.display(), describe_configured_voters(configured)
    )]
    OtherVoters {
        /// The file.
        path: PathBuf,
        /// The voter IDs in the file, sorted.
        stored: Vec<NodeId>,
        /// The voter IDs in the configuration, sorted.
        configured: Vec<NodeId>,
    },
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Returns repair advice for a corrupt state file. `quorate-voters` needs none, because the node
/// replaces it.
fn state_file_repair_advice(path: &Path) -> String {
    match path.file_name().and_then(|name| name.to_str()) {
        Some("quorate-voters") => String::new(),
        Some("quorate-history") => ". Remove the file only if you are sure that this directory \
                                    belongs to the quorum: the node then adopts the history of its \
                                    leader"
            .to_owned(),
        Some("quorate-name") => {
            ". Remove the file: the node then adopts the name of its quorum".into()
        }
        _ => format!(
            ". {CORRUPTION_REPAIR_ADVICE}. If this is the only voter, run `quorate recover`"
        ),
    }
}

fn describe_configured_voters(configured: &[NodeId]) -> String {
    match configured {
        [] => "is not set".into(),
        _ => format!("lists {configured:?}"),
    }
}

/// An error from reading the log. The log remains usable.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A batch failed validation.
    #[error("{} is corrupt at byte {position}, offset {offset}: {fault}", segment.display())]
    Corrupt {
        /// The segment file.
        segment: PathBuf,
        /// Where the batch begins.
        position: u64,
        /// The expected base offset of the batch.
        offset: Offset,
        /// The check that the batch failed.
        fault: ReadFault,
    },
    /// The log was truncated or its files replaced after the read was planned. Plan a new read.
    #[error("{} no longer contains offset {offset}", segment.display())]
    Gone {
        /// The segment file.
        segment: PathBuf,
        /// The offset that was looked for.
        offset: Offset,
    },
}

/// The reason why a batch failed validation during a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadFault {
    /// The batch is incomplete, malformed or fails its checksum.
    #[error(transparent)]
    Batch(#[from] quorate_format::BatchError),
    /// The batch is intact but has the wrong base offset.
    #[error("the batch has offset {found}")]
    Offset {
        /// The base offset in the batch header.
        found: Offset,
    },
    /// The batch is intact but has the wrong leader epoch.
    #[error("the batch has epoch {found}, but the log has epoch {expected} at this offset")]
    Epoch {
        /// The log's epoch at this offset.
        expected: Epoch,
        /// The epoch in the batch header.
        found: Epoch,
    },
}

/// The position and description of corruption found in a segment or snapshot file.
#[derive(Clone, Debug)]
pub(crate) struct FileCorruption {
    pub position: u64,
    pub expected: String,
    pub found: String,
}

impl FileCorruption {
    pub(crate) fn into_recovery_error(self, segment: &Path) -> RecoveryError {
        RecoveryError::Corrupt {
            segment: segment.to_path_buf(),
            position: self.position,
            expected: self.expected,
            found: self.found,
        }
    }
}
