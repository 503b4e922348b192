//! The few operations that an archive needs from a directory or a bucket.
//!
//! A name is a path within the archive, with `/` between its components. A store reports a missing
//! file only if it is sure, because a run takes that as damage.

use crate::error::ArchiveError;
use std::fmt::Debug;
use std::io::Read;
use std::ops::Range;

/// Returns the object that release 0.8.0 has put into a bucket while it pruned a chain. A replica
/// keeps that object for ever, so it does not show that a chain is expendable.
pub(crate) fn old_pruning_marker(directory: &str) -> String {
    format!(".pruned-{directory}")
}

/// The end of a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The offset of `bytes` in the file.
    pub(crate) offset: u64,
    pub(crate) bytes: Vec<u8>,
}

pub(crate) trait Store: Debug + Send + Sync {
    /// Returns the last components of the entries in `directory`, which is empty for the root.
    fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError>;

    /// Returns a path before which the directories from `directory` on have no files, or `None`
    /// if none of them has any. A bucket can go on listing a directory that is gone.
    fn skip_empty(&self, directory: &str) -> Result<Option<String>, ArchiveError> {
        Ok(Some(directory.to_owned()))
    }

    /// Reads up to `count` bytes from the end of a file. Returns `None` if the file is missing.
    fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError>;

    /// Streams a part of a file, which must not be empty.
    fn read(&self, name: &str, range: Range<u64>) -> Result<Box<dyn Read + '_>, ArchiveError>;

    /// Prepares for new files, and for removals if `prunes`, and cleans up after killed runs. From
    /// then on, either no other run can add a file, or [`Upload::publish`] fails if one has.
    ///
    /// Returns the name of the last run's file, if the store knows it and the file is lost.
    fn begin_additions(&self, prunes: bool) -> Result<Option<String>, ArchiveError>;

    /// Prepares for removals alone, which must work although the store is full.
    fn begin_removals(&self) -> Result<(), ArchiveError>;

    /// Starts a file, which has no name yet.
    fn create(&self) -> Result<Box<dyn Upload + '_>, ArchiveError>;

    /// Removes a chain, whose `files` are given oldest first. A kill leaves all of them, none, or
    /// the oldest ones.
    fn remove_chain(&self, directory: &str, files: &[String]) -> Result<(), ArchiveError>;
}

/// A file that is being written. Dropping it discards the file.
pub(crate) trait Upload: Debug {
    fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError>;

    /// Makes the whole file durable, and visible as `name`.
    fn publish(self: Box<Self>, name: &str) -> Result<(), ArchiveError>;
}
