//! What can go wrong with the log on disk, one enum per caller's task. Peers' mistakes are not here
//! (they are `format::BatchError`), nor are our own (they are asserts).

use crate::disk::replace::is_no_room;
use quorate_raft::{Epoch, NodeId, Offset};
use std::path::{Path, PathBuf};
use std::{fmt, io};

/// What storage was doing with a file.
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
    /// Writing a group or a block.
    Write,
    /// Finding room for a file that will grow.
    Allocate,
    /// Flushing a file.
    Flush,
    /// Cutting a file.
    SetLen,
    /// Renaming a file.
    Rename,
    /// Removing a file.
    Remove,
    /// Flushing a directory.
    FlushDir,
    /// Writing a group and flushing it.
    WriteGroup,
    /// Replacing a small file as a whole.
    WriteStateFile,
    /// Finding the batch boundary to cut at.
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

/// The disk failed, or what is on it is not what was written. Final: the log takes nothing more and
/// the node stops. Nothing is tried again, as after a failed flush nobody knows what is durable.
/// Only where there is no room for something that nothing depends on yet, the log goes on and says
/// so: [`LogEvent::DiskFull`](crate::LogEvent::DiskFull).
#[derive(Debug, thiserror::Error)]
#[error("cannot {operation} {} at byte {position}: {source}{}", path.display(), advice(.source))]
pub struct StorageError {
    /// What was done.
    pub operation: Operation,
    /// To which file or directory.
    pub path: PathBuf,
    /// At which byte; 0 where there is none.
    pub position: u64,
    /// What the file system said.
    pub source: io::Error,
}

/// Names a limit that the kernel's words do not name.
fn advice(error: &io::Error) -> &'static str {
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
    /// Whether there was no room, on the file system or for this user, and that is all. After a
    /// failed flush nobody knows what is durable, whatever the reason.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        let flushes = [Operation::Flush, Operation::FlushDir, Operation::WriteGroup];
        is_no_room(&self.source) && !flushes.contains(&self.operation)
    }

    /// Whether the file cannot be read because it is damaged. Another try would fail as well.
    #[doc(hidden)]
    #[must_use]
    pub fn is_damage(&self) -> bool {
        /// What Linux says of a sector that cannot be read.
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

/// Names the operation and the file of a failed call.
pub(crate) trait Context<T> {
    /// The same, as a [`StorageError`].
    fn during(self, operation: Operation, path: &Path) -> Result<T, StorageError>;
}

impl<T> Context<T> for io::Result<T> {
    fn during(self, operation: Operation, path: &Path) -> Result<T, StorageError> {
        self.map_err(|source| StorageError::new(operation, path, 0, source))
    }
}

/// What to do about a damaged log.
const ADVICE: &str = "Restore the undamaged file, or format this voter again if all other voters \
                      run and are in sync (see \"Damage\" in docs/repair.md)";

/// Why the log was not opened. Unless it is `Storage`, nothing on the disk was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// Bytes that were durable are not what was written: neither a crash nor a torn write does
    /// that. Restore the directory from another voter, or format it anew where that is safe.
    #[error(
        "{} is corrupt at byte {position}: expected {expected}, found {found}. {}",
        segment.display(), ADVICE
    )]
    Corrupt {
        /// The segment file.
        segment: PathBuf,
        /// Byte of the segment where the fault begins.
        position: u64,
        /// What should stand there.
        expected: String,
        /// What stands there.
        found: String,
    },
    /// The segments do not follow each other.
    #[error(
        "no segment holds offsets {from} to {to}: {} is missing, or the segment before it is \
         truncated. The next segment is {}. {}",
        next.with_file_name(format!("{:020}.log", from.0)).display(), next.display(), ADVICE
    )]
    MissingSegment {
        /// End of the log before the gap (exclusive).
        from: Offset,
        /// Base offset of the segment behind the gap.
        to: Offset,
        /// That segment.
        next: PathBuf,
    },
    /// The log does not begin at 0 and no snapshot covers what is before it.
    #[error(
        "{} begins at offset {log_start}, but no snapshot contains the records before it. {}",
        dir.display(), ADVICE
    )]
    MissingSnapshot {
        /// Directory of the log.
        dir: PathBuf,
        /// Its first offset.
        log_start: Offset,
    },
    /// There were records, and there is no segment.
    #[error(
        "{} has no segment, but its other files show that the log contained records. Check that \
         the right volume is mounted. {}",
        dir.display(), ADVICE
    )]
    NoSegments {
        /// Directory of the log.
        dir: PathBuf,
    },
    /// The node was killed, and the end of its log is not what it was then. The records may have
    /// been acknowledged.
    #[error(
        "{} {fault}. The newest records of this node are lost, so it does not start. {}",
        file.display(), ADVICE
    )]
    EndLost {
        /// The segment file.
        file: PathBuf,
        /// What is wrong with it.
        fault: String,
    },
    /// The clean-shutdown marker names another end than the log has.
    #[error(
        "{} was closed cleanly at offset {closed_end}, but its segments end at {found_end}. \
         {}",
        dir.display(), ADVICE
    )]
    EndMismatch {
        /// Directory of the log.
        dir: PathBuf,
        /// What the marker says (exclusive).
        closed_end: Offset,
        /// What the segments hold (exclusive).
        found_end: Offset,
    },
    /// The log has an epoch that quorum-state does not know: the vote of that epoch may be lost.
    #[error(
        "{} has records of epoch {log_epoch}, but its quorum-state file ends at epoch \
         {quorum_epoch}. Restore the newest quorum-state file, or format this voter again (see \
         \"Damage\" in docs/repair.md)",
        dir.display()
    )]
    EpochAhead {
        /// Directory of the log.
        dir: PathBuf,
        /// Epoch of a batch in the log.
        log_epoch: Epoch,
        /// What quorum-state says.
        quorum_epoch: Epoch,
    },
    /// quorum-state has an epoch that no quorum reaches by elections after the log's last one.
    #[error(
        "{} has epoch {quorum_epoch}, but the log beside it ends at epoch {log_epoch}. No quorum \
         has that many elections, so the file is damaged. Format this voter again (see \"Damage\" \
         in docs/repair.md)",
        path.display()
    )]
    EpochLeap {
        /// The quorum-state file.
        path: PathBuf,
        /// What it says.
        quorum_epoch: Epoch,
        /// Epoch of the last record.
        log_epoch: Epoch,
    },
    /// The directory belongs to another topic.
    #[error(
        "{} has another topic_id than the configuration. Correct quorum.topic.id or log.dirs",
        path.display()
    )]
    TopicIdMismatch {
        /// The partition.metadata file.
        path: PathBuf,
    },
    /// There is no room for what a log needs to begin with.
    #[error(
        "no room for the log in {}: it needs {needed} bytes free on this file system ({source}). \
         Free disk space, or reduce metadata.log.segment.bytes",
        dir.display()
    )]
    NoRoom {
        /// Directory of the log.
        dir: PathBuf,
        /// Bytes for a segment and the small files.
        needed: u64,
        /// What could not be done.
        source: StorageError,
    },
    /// A small file of the log is unreadable.
    #[error(transparent)]
    StateFile(#[from] StateFileError),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A small file (quorum-state, leader-epoch-checkpoint, ...) cannot be used. It is never guessed
/// at: a lost vote may be cast twice.
#[derive(Debug, thiserror::Error)]
pub enum StateFileError {
    /// The file is there, but is not what it should be.
    #[error("{} is malformed: {reason}{}", path.display(), restore_advice(path))]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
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
        /// Versions that are read.
        supported: &'static str,
    },
    /// It must be there and is not.
    #[error(
        "{} is missing, although the log was in use. Without the file, this node would forget its \
         votes. Restore it, or format this voter again (see \"Damage\" in docs/repair.md)",
        path.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The voters are not those that the file was written with.
    #[error(
        "{} stores voter ids {stored:?}, but controller.quorum.voters {}. Voter ids cannot change: \
         restore the stored ids in the configuration",
        path.display(), has_voters(configured)
    )]
    OtherVoters {
        /// The file.
        path: PathBuf,
        /// In the file, ascending.
        stored: Vec<NodeId>,
        /// In the configuration, ascending.
        configured: Vec<NodeId>,
    },
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// The node itself replaces a damaged `quorate-voters`.
fn restore_advice(path: &Path) -> String {
    match path.file_name().and_then(|name| name.to_str()) {
        Some("quorate-voters") => String::new(),
        Some("quorate-history") => ". Remove the file if this directory surely belongs to the \
                                    quorum: the node then takes the history of its leader"
            .to_owned(),
        Some("quorate-name") => ". Remove the file: the node takes the name of its quorum".into(),
        _ => format!(". {ADVICE}. For an only voter, run `quorate recover`"),
    }
}

fn has_voters(configured: &[NodeId]) -> String {
    match configured {
        [] => "is not set".into(),
        _ => format!("lists {configured:?}"),
    }
}

/// Why a read of the log gave nothing. The log itself goes on.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A batch is not what was written.
    #[error("{} is corrupt at byte {position}, offset {offset}: {fault}", segment.display())]
    Corrupt {
        /// The segment file.
        segment: PathBuf,
        /// Where the batch begins.
        position: u64,
        /// The offset that should stand there.
        offset: Offset,
        /// What is wrong with it.
        fault: ReadFault,
    },
    /// The log was cut or its files replaced since the read was planned. Plan again.
    #[error("{} no longer contains offset {offset}", segment.display())]
    Gone {
        /// The segment file.
        segment: PathBuf,
        /// The offset that was looked for.
        offset: Offset,
    },
}

/// What is wrong with a batch that was read.
#[derive(Debug, thiserror::Error)]
pub enum ReadFault {
    /// It is no whole batch with a matching checksum.
    #[error(transparent)]
    Batch(#[from] quorate_format::BatchError),
    /// It is whole, and stands in another's place.
    #[error("the batch has offset {found}")]
    Offset {
        /// Where it says that it belongs.
        found: Offset,
    },
    /// It is whole, and not of the epoch that the log has there.
    #[error("the batch has epoch {found}, but the log has epoch {expected} at this offset")]
    Epoch {
        /// What the log has.
        expected: Epoch,
        /// What the batch says.
        found: Epoch,
    },
}

/// A fault at a position of a segment or a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub position: u64,
    pub expected: String,
    pub found: String,
}

impl Fault {
    pub(crate) fn corrupt(self, segment: &Path) -> RecoveryError {
        RecoveryError::Corrupt {
            segment: segment.to_path_buf(),
            position: self.position,
            expected: self.expected,
            found: self.found,
        }
    }
}
