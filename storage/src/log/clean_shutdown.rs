//! The clean-shutdown marker, `.quorate_cleanshutdown`. Startup checks the log against it and
//! durably removes it before accepting appends.
//!
//! The content is one line of JSON: `{"version":1,"log_end_offset":N,"epoch":N,"manifest":N}`. The
//! manifest is a CRC-32C over segment names and lengths, epochs, derived state and voter sets. If
//! it still matches, no segment was added, removed or truncated (`trust.rs`). Version 0 has no
//! manifest.
//!
//! `"knows_groups":true` means that the stored state includes consumer group offsets. Release 0.2.0
//! replicates but does not store them, so its logs are scanned in full.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, none_if_not_found, read_file};
use crate::error::{Context, Operation, StateFileError, StorageError};
use bytes::BufMut;
use quorate_format::{crc32c, encode_epoch_checkpoint};
use quorate_raft::{Epoch, EpochStart, Offset};
use serde::{Deserialize, Serialize};
use std::path::Path;

pub(crate) const CLEAN_SHUTDOWN_FILE_NAME: &str = ".quorate_cleanshutdown";
const FILE_BYTES_MAX: usize = 4096;

/// The content of the clean-shutdown marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CleanShutdown {
    /// The log end offset (exclusive) at shutdown.
    pub log_end_offset: Offset,
    /// The epoch of the last batch, or 0 for an empty log.
    pub epoch: Epoch,
    /// The checksum from [`directory_checksum`], or `None` to force a full scan at startup.
    pub directory_checksum: Option<u32>,
    /// Whether the state saved at shutdown includes consumer group offsets. Release 0.2.0 omits
    /// them.
    pub has_group_offsets: bool,
}

#[derive(Serialize, Deserialize)]
struct Json {
    version: i64,
    log_end_offset: i64,
    epoch: i32,
    #[serde(default)]
    manifest: Option<u32>,
    #[serde(default)]
    knows_groups: bool,
}

/// Computes a checksum of the log directory's metadata, so that startup can detect changes made
/// since shutdown.
///
/// It covers the segments' base offsets and lengths (in ascending order), the epochs, and the
/// contents of the producer and voter files.
pub(crate) fn directory_checksum(
    segments: &[(Offset, u64)],
    epochs: &[EpochStart],
    producers: &[u8],
    voters: &[u8],
) -> u32 {
    let mut content = Vec::with_capacity(segments.len() * 16 + 64);
    content.put_u64(segments.len() as u64);
    for (base, bytes) in segments {
        content.put_i64(base.0);
        content.put_u64(*bytes);
    }
    content.put_slice(&encode_epoch_checkpoint(epochs));
    content.put_u32(crc32c(producers));
    if !voters.is_empty() {
        content.put_u32(crc32c(voters));
    }
    crc32c(&content)
}

/// Durably writes the file that records a clean shutdown.
pub(crate) fn write_clean_shutdown<D: Disk>(
    disk: &D,
    dir: &Path,
    marker: CleanShutdown,
) -> Result<(), StorageError> {
    let json = Json {
        version: 1,
        log_end_offset: marker.log_end_offset.0,
        epoch: marker.epoch.0,
        manifest: marker.directory_checksum,
        knows_groups: marker.has_group_offsets,
    };
    let mut text = serde_json::to_vec(&json).expect("numbers can be written as JSON");
    text.push(b'\n');
    write_file_atomically(disk, dir, CLEAN_SHUTDOWN_FILE_NAME, &text).during(
        Operation::WriteStateFile,
        &dir.join(CLEAN_SHUTDOWN_FILE_NAME),
    )
}

/// Reads the clean-shutdown marker file. Returns `None` if it does not exist, as after a crash.
pub(crate) fn read_clean_shutdown<D: Disk>(
    disk: &D,
    dir: &Path,
) -> Result<Option<CleanShutdown>, StateFileError> {
    let path = dir.join(CLEAN_SHUTDOWN_FILE_NAME);
    let content =
        none_if_not_found(read_file(disk, &path, FILE_BYTES_MAX)).during(Operation::Read, &path)?;
    let Some(content) = content else {
        return Ok(None);
    };
    let json: Json = match serde_json::from_slice(&content) {
        Ok(json) => json,
        Err(error) => {
            let reason = error.to_string();
            return Err(StateFileError::Malformed { path, reason });
        }
    };
    if !(0..=1).contains(&json.version) {
        let found = json.version;
        let supported = "0 and 1";
        return Err(StateFileError::Version {
            path,
            found,
            supported,
        });
    }
    Ok(Some(CleanShutdown {
        log_end_offset: Offset(json.log_end_offset),
        epoch: Epoch(json.epoch),
        directory_checksum: json.manifest.filter(|_| json.version == 1),
        has_group_offsets: json.knows_groups,
    }))
}

/// Durably removes the clean-shutdown marker file.
pub(crate) fn remove_clean_shutdown<D: Disk>(disk: &D, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(CLEAN_SHUTDOWN_FILE_NAME);
    none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
    disk.sync_dir(dir).during(Operation::FlushDir, dir)
}
