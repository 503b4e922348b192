//! The few operations that an archive needs from a directory or a bucket.
//!
//! A name is a path within the archive, with `/` between its components. A store reports a missing
//! file only if it is sure, because a run takes that as damage.

use crate::error::ArchiveError;
use std::fmt::Debug;
use std::io::Read;
use std::ops::Range;

/// The end of a file.
pub(crate) struct Tail {
    /// The offset of `bytes` in the file.
    pub(crate) offset: u64,
    pub(crate) bytes: Vec<u8>,
}

pub(crate) trait Store: Debug + Send + Sync {
    /// Returns the last components of the entries in `directory`, which is empty for the root.
    fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError>;

    /// Reads up to `count` bytes from the end of a file. Returns `None` if the file is missing.
    fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError>;

    /// Streams a part of a file, which must not be empty.
    fn read(&self, name: &str, range: Range<u64>) -> Result<Box<dyn Read>, ArchiveError>;

    /// Prepares for the changes below, and cleans up after killed runs. From then on, either no
    /// other run can add a file, or [`Upload::publish`] fails if one has.
    fn begin_changes(&self) -> Result<(), ArchiveError>;

    /// Starts a file, which has no name yet.
    fn create(&self) -> Result<Box<dyn Upload + '_>, ArchiveError>;

    /// Removes a directory of the root. Readers see all of it or nothing, even after a kill.
    fn remove_chain(&self, directory: &str) -> Result<(), ArchiveError>;
}

/// A file that is being written. Dropping it discards the file.
pub(crate) trait Upload: Debug {
    fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError>;

    /// Makes the whole file durable, and visible as `name`.
    fn publish(self: Box<Self>, name: &str) -> Result<(), ArchiveError>;
}
