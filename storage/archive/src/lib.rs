//! The archive of a continuous backup: immutable files in a directory or a bucket.
//! `docs/internals/archive-format.md` describes the format.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! Each *run* of the archiver writes one file. The first run of a *chain* writes a *base*, which
//! has what a backup has. Each later run writes a *piece* with the batches since the run before it.
//! A restore joins a base and some of its pieces into an ordinary backup file.
//!
//! Every file ends with a manifest, which has the checksum of the file's content and that of the
//! previous file's manifest. So a file that is damaged, missing or foreign is noticed, and named.
//! The newest manifest has all that the next run needs, which keeps the cost of a run constant.

#![forbid(unsafe_code)]

mod archive;
mod bucket;
mod catalog;
mod chains;
mod check;
mod commit;
mod directory;
mod error;
mod file;
mod layout;
mod manifest;
mod moment;
mod names;
pub mod progress;
mod pruning;
mod replaced;
mod restore;
mod small_files;
mod store;
#[cfg(test)]
mod tests;
mod time;
mod upkeep;
mod users;
mod writer;

pub use archive::{Archive, is_bucket};
pub use catalog::Catalog;
pub use chains::Chain;
pub use error::ArchiveError;
pub use file::NewFile;
pub use manifest::{BatchId, FileLink, LogEnd, Manifest};
pub use moment::Moment;
pub use replaced::ChainCheck;
pub use restore::RestorePlan;
pub use time::{format_time, parse_duration, parse_time};
pub use upkeep::{SHORT_PERIOD, Upkeep, UserCoverage};
pub use users::{check_users_continue, first_fault_after, is_secured};
pub use writer::{ArchiveWriter, Head, IntactChain};
