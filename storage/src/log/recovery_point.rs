//! The recovery point, `quorate-proof.tmp`, which bounds the log scan after a crash.
//!
//! It is written about once per segment. It stores an offset below which the log is durable and
//! committed, the derived state there, and the lengths and latest voter sets of the earlier
//! segments. If those lengths still match, recovery starts at the segment that contains the offset.
//! The scrubber verifies the skipped segments in the background, and damage is repaired from
//! another voter while the node runs. Scanning everything at startup would take minutes for a large
//! log, and would still miss damage that occurs later.
//!
//! Releases up to 0.2.0 do not know the file but delete `.tmp` files at startup, so anything they
//! write is always scanned.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | `QPRF` |
//! | 4 | version 1 |
//! | 8 | the offset |
//! | 4 | segment count, then each segment's base offset (8) and length (8) |
//! | 4 | length of the voters batches, then the batches |
//! | 4 | length of the derived state, then the state |
//! | 4 | CRC-32C of all preceding bytes |
//!
//! A recovery point needs a copy of the producer state. The node makes that copy after each 32 MiB
//! of log, or after `log.tail.bytes` if that is less. With many producers, the interval grows to
//! 128 bytes of log per producer.

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, none_if_not_found, read_file};
use crate::error::{Context, Operation, StorageError};
use crate::log::derived::{PRODUCERS_FILE_BYTES_MAX, StateAt};
use crate::segment::{SegmentFile, segment_path};
use bytes::{Buf, BufMut};
use quorate_format::crc32c;
use quorate_raft::Offset;
use std::path::Path;

pub(crate) const RECOVERY_POINT_FILE_NAME: &str = "quorate-proof.tmp";
const MAGIC: u32 = u32::from_be_bytes(*b"QPRF");
const VERSION: u32 = 1;
/// The maximum size of the file that stores a [`RecoveryPoint`].
const FILE_BYTES_MAX: usize = PRODUCERS_FILE_BYTES_MAX + 64 * 1024 * 1024;

/// A checkpoint that lets crash recovery skip older segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecoveryPoint {
    pub offset: Offset,
    /// Base offset and length of the segments before the one that holds `offset`.
    pub segment_lengths: Vec<(Offset, u64)>,
    pub voter_set_batches: Vec<u8>,
    pub encoded_derived_state: Vec<u8>,
}

/// The inputs of the job that writes a [`RecoveryPoint`].
#[derive(Debug)]
pub(crate) struct RecoveryPointPlan {
    pub segments: Vec<Offset>,
    pub voter_set_batches: Vec<u8>,
    pub derived_state: StateAt,
}

impl RecoveryPointPlan {
    /// Durably writes the recovery checkpoint. A full disk is ignored, because a missing checkpoint
    /// only slows the next startup.
    pub(crate) fn run<D: Disk>(&self, disk: &D, dir: &Path) -> Result<(), StorageError> {
        let Some(segment_lengths) = segment_lengths_if_all_exist(disk, dir, &self.segments)? else {
            return Ok(());
        };
        let point = RecoveryPoint {
            offset: self.derived_state.end_offset,
            segment_lengths,
            voter_set_batches: self.voter_set_batches.clone(),
            encoded_derived_state: self.derived_state.encode(),
        };
        let written = write_file_atomically(disk, dir, RECOVERY_POINT_FILE_NAME, &point.encode())
            .during(
                Operation::WriteStateFile,
                &dir.join(RECOVERY_POINT_FILE_NAME),
            );
        match written {
            Err(error) if error.is_no_room() => Ok(()),
            written => written,
        }
    }
}

impl RecoveryPoint {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u32(MAGIC);
        out.put_u32(VERSION);
        out.put_i64(self.offset.0);
        out.put_u32(u32::try_from(self.segment_lengths.len()).expect("few segments"));
        for (base, bytes) in &self.segment_lengths {
            out.put_i64(base.0);
            out.put_u64(*bytes);
        }
        for part in [&self.voter_set_batches, &self.encoded_derived_state] {
            out.put_u32(u32::try_from(part.len()).expect("small parts"));
            out.put_slice(part);
        }
        let sum = crc32c(&out);
        out.put_u32(sum);
        out
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let (mut rest, mut sum) = content.split_at_checked(content.len().checked_sub(4)?)?;
        if sum.get_u32() != crc32c(rest) {
            return None;
        }
        if rest.try_get_u32().ok()? != MAGIC || rest.try_get_u32().ok()? != VERSION {
            return None;
        }
        let offset = Offset(rest.try_get_i64().ok()?);
        let count = rest.try_get_u32().ok()?;
        let mut segment_lengths = Vec::new();
        for _ in 0..count {
            let base = Offset(rest.try_get_i64().ok()?);
            segment_lengths.push((base, rest.try_get_u64().ok()?));
        }
        let mut part = || {
            let bytes = usize::try_from(rest.try_get_u32().ok()?).ok()?;
            let (part, behind) = rest.split_at_checked(bytes)?;
            rest = behind;
            Some(part.to_vec())
        };
        Some(Self {
            offset,
            segment_lengths,
            voter_set_batches: part()?,
            encoded_derived_state: part()?,
        })
    }

    /// Reads the recovery checkpoint. Returns `None` if it is missing or corrupt, in which case
    /// recovery scans the whole log.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path) -> Option<Self> {
        let content = none_if_not_found(read_file(
            disk,
            &dir.join(RECOVERY_POINT_FILE_NAME),
            FILE_BYTES_MAX,
        ));
        Self::decode(&content.ok()??)
    }
}

/// Returns the base offset and file length of each segment.
pub(crate) fn segment_lengths<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
) -> Result<Vec<(Offset, u64)>, StorageError> {
    let length = |base: &Offset| {
        let path = segment_path(dir, *base, SegmentFile::Log);
        let bytes = disk.file_bytes(&path).during(Operation::Read, &path)?;
        Ok((*base, bytes))
    };
    segments.iter().map(length).collect()
}

/// Returns the segment lengths, or `None` if a segment is missing. That is not fatal, because
/// another voter can supply it.
pub(crate) fn segment_lengths_if_all_exist<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
) -> Result<Option<Vec<(Offset, u64)>>, StorageError> {
    match segment_lengths(disk, dir, segments) {
        Err(error) if error.source.kind() == std::io::ErrorKind::NotFound => Ok(None),
        lengths => lengths.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_segment_gives_no_recovery_point_and_no_error() {
        let dir = tempfile::tempdir().unwrap();
        let state = crate::DerivedState::new(crate::ProducerLimits::default(), Offset(0));
        let plan = RecoveryPointPlan {
            segments: vec![Offset(0)],
            voter_set_batches: Vec::new(),
            derived_state: state.snapshot(Offset(9)),
        };
        plan.run(&crate::FileDisk, dir.path()).unwrap();
        assert_eq!(RecoveryPoint::read(&crate::FileDisk, dir.path()), None);
    }

    #[test]
    fn recovery_point_round_trips_and_a_damaged_one_is_ignored() {
        let point = RecoveryPoint {
            offset: Offset(77),
            segment_lengths: vec![(Offset(0), 500), (Offset(12), 900)],
            voter_set_batches: vec![1, 2, 3],
            encoded_derived_state: vec![7; 40],
        };
        let content = point.encode();
        assert_eq!(RecoveryPoint::decode(&content), Some(point));
        for at in 0..content.len() {
            let mut damaged = content.clone();
            damaged[at] ^= 1;
            assert_eq!(RecoveryPoint::decode(&damaged), None, "byte {at}");
            assert_eq!(RecoveryPoint::decode(&content[..at]), None, "cut to {at}");
        }
    }
}
