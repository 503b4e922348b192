//! Words the engine's startup errors for an operator who knows etcd's flags.

use quorate_engine::Error;
use quorate_engine::internal::{StartError, StartErrorCause};

const MIXED_BACKUP_FILES_HINT: &str = "If you copied a backup over this directory, newer files \
                                       are still mixed with it. Move the directory away, and put \
                                       the backup into an empty one";

pub fn describe_with_etcd_flags(error: StartError) -> Error {
    let message = match error.cause {
        StartErrorCause::Unformatted(dir) => format!(
            "{} has no log. If this node ran before, check that its volume is mounted. A new node \
             needs an empty directory",
            dir.display()
        ),
        StartErrorCause::LogMissing(file) => format!(
            "the data directory was in use, but its log is missing: {} does not exist. Check the \
             volume and --data-dir. Without its log, this node would forget its votes and the \
             records that it acknowledged",
            file.display()
        ),
        StartErrorCause::DirectoryInUse(dir) => format!(
            "{} is in use by another process. Stop that process, or correct --data-dir",
            dir.display()
        ),
        StartErrorCause::DirectoryOfOtherNode(file) => format!(
            "{} shows that the data directory belongs to another node. Correct --data-dir",
            file.display()
        ),
        StartErrorCause::VoterRunning(id, address) => format!(
            "voter {id} still runs at {address}, so --force-new-cluster could split the quorum. \
             Stop all other voters, or start this node without that option. If an unrelated \
             process uses that address, add --assume-stopped"
        ),
        StartErrorCause::DamagedLog => format!("{}. {MIXED_BACKUP_FILES_HINT}", error.message),
        StartErrorCause::LiveCopy {
            damage,
            recoverable_end,
        } => format!(
            "cannot open the log: {damage}. {MIXED_BACKUP_FILES_HINT}. If this is a file backup \
             of a running node, and no quorum is left, use --force-new-cluster. That keeps the \
             records before offset {recoverable_end}"
        ),
        _ => error.message,
    };
    Error::Setup(message)
}
