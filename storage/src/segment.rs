//! Names and layout of segment files, without I/O: `log/disk_io.rs` writes to them.
//!
//! A segment is named by the offset of its first record. While it is active it has its full length:
//! batches, zeros, and four mark slots in the last four blocks. Sealed, it is cut to its batches
//! and is what Kafka would have written.

pub use quorate_format::BLOCK_BYTES;
pub(crate) use quorate_format::{BLOCK_BYTES_U64, RECOVERY_MARKS_PER_SEGMENT};
use quorate_raft::{Epoch, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};

const _: () = assert!(BLOCK_BYTES == quorate_ring::BUFFER_ALIGNMENT);

/// The number of trailing segments that a running node may modify: the active one and the one being
/// sealed.
pub(crate) const UNSEALED_SEGMENTS_MAX: usize = 2;

/// The file name of a preallocated segment.
pub(crate) const SPARE_SEGMENT_FILE_NAME: &str = "segment.spare";
/// The file name of a segment during preallocation. Recovery deletes it.
pub(crate) const SPARE_SEGMENT_TEMP_FILE_NAME: &str = "segment.spare.tmp";
/// The suffix of temporary files, which are safe to delete.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";
/// The suffix of incomplete snapshots.
pub(crate) const PARTIAL_SNAPSHOT_SUFFIX: &str = ".part";

/// The files that belong to a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentFile {
    Log,
    OffsetIndex,
    TimeIndex,
}

impl SegmentFile {
    pub(crate) const ALL: [Self; 3] = [Self::Log, Self::OffsetIndex, Self::TimeIndex];

    fn extension(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::OffsetIndex => "index",
            Self::TimeIndex => "timeindex",
        }
    }
}

/// Returns the path of a segment's file: twenty digits and the extension (Kafka's `LogFileUtils`).
pub(crate) fn segment_path(dir: &Path, base: Offset, file: SegmentFile) -> PathBuf {
    dir.join(format!("{:020}.{}", base.0, file.extension()))
}

/// Returns the base offset in a segment's file name, and which of its files it is.
pub(crate) fn parse_segment_name(name: &str) -> Option<(Offset, SegmentFile)> {
    let (base, extension) = parse_offset_and_extension(name)?;
    let mut files = SegmentFile::ALL.into_iter();
    let file = files.find(|file| file.extension() == extension)?;
    Some((base, file))
}

/// Returns the offset and the extension of a file that is named by an offset.
fn parse_offset_and_extension(name: &str) -> Option<(Offset, &str)> {
    let (digits, extension) = name.split_once('.')?;
    if digits.len() != 20 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((Offset(digits.parse().ok()?), extension))
}

/// Returns whether `name` is a Kafka producer snapshot. Kafka writes one whenever it opens a log,
/// and rebuilds missing ones.
pub(crate) fn is_kafka_producer_snapshot(name: &str) -> bool {
    parse_offset_and_extension(name).is_some_and(|(_, extension)| extension == "snapshot")
}

/// Returns the file name of the snapshot with end offset `end` and last epoch `epoch`.
pub(crate) fn snapshot_name(end: Offset, epoch: Epoch) -> String {
    format!("{:020}-{:010}.checkpoint", end.0, epoch.0)
}

/// Returns the end offset and the epoch in a snapshot's name: twenty digits, `-`, ten digits,
/// `.checkpoint`.
pub(crate) fn parse_snapshot_id(name: &str) -> Option<OffsetAndEpoch> {
    let (end, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if end.len() != 20 || epoch.len() != 10 || !is_number(end) || !is_number(epoch) {
        return None;
    }
    Some(OffsetAndEpoch::new(
        Offset(end.parse().ok()?),
        Epoch(epoch.parse().ok()?),
    ))
}

/// Returns the end offset in a snapshot's name.
pub(crate) fn parse_snapshot_name(name: &str) -> Option<Offset> {
    parse_snapshot_id(name).map(|id| id.offset)
}

/// Returns whether this is a snapshot that was not finished, or that Kafka was about to remove.
pub(crate) fn is_unfinished_snapshot(name: &str) -> bool {
    name.ends_with(".checkpoint.part") || name.ends_with(".checkpoint.deleted")
}

/// Returns whether `name` is the bootstrap snapshot, which holds the initial voters.
pub(crate) fn is_bootstrap_snapshot(name: &str) -> bool {
    name == snapshot_name(Offset(0), Epoch(0))
}

/// Rounds `position` down to a block boundary.
pub(crate) fn round_down_to_block(position: u64) -> u64 {
    position / BLOCK_BYTES_U64 * BLOCK_BYTES_U64
}

/// Rounds `position` up to a block boundary.
pub(crate) fn round_up_to_block(position: u64) -> u64 {
    position.div_ceil(BLOCK_BYTES_U64) * BLOCK_BYTES_U64
}

/// Layout of an active segment's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentLayout {
    file_bytes: u64,
}

impl SegmentLayout {
    /// Returns the layout with room for `data_bytes` of batches (rounded down to blocks, at least
    /// one).
    pub(crate) fn with_data_capacity(data_bytes: u64) -> Self {
        Self {
            file_bytes: round_down_to_block(data_bytes).max(BLOCK_BYTES_U64)
                + RECOVERY_MARKS_PER_SEGMENT * BLOCK_BYTES_U64,
        }
    }

    /// Returns the layout of a file of this length, if an active segment can be that long.
    pub(crate) fn from_file_length(file_bytes: u64) -> Option<Self> {
        let fits = file_bytes.is_multiple_of(BLOCK_BYTES_U64)
            && file_bytes > RECOVERY_MARKS_PER_SEGMENT * BLOCK_BYTES_U64;
        fits.then_some(Self { file_bytes })
    }

    /// Returns the length of the file.
    pub(crate) fn file_bytes(self) -> u64 {
        self.file_bytes
    }

    /// Returns the segment's capacity for batches in bytes. The recovery metadata starts at this
    /// position.
    pub(crate) fn data_capacity_bytes(self) -> u64 {
        self.capacity_excluding_blocks(RECOVERY_MARKS_PER_SEGMENT)
    }

    /// Returns the segment's capacity for batches if its last `slots` blocks hold recovery
    /// metadata.
    pub(crate) fn capacity_excluding_blocks(self, slots: u64) -> u64 {
        self.file_bytes - slots * BLOCK_BYTES_U64
    }

    /// Returns the file position of the recovery metadata for write number `sequence`. Writes use
    /// the segment's last blocks in rotation.
    pub(crate) fn recovery_mark_position(self, sequence: u64) -> u64 {
        self.data_capacity_bytes() + sequence % RECOVERY_MARKS_PER_SEGMENT * BLOCK_BYTES_U64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Conformance 297. Segment and snapshot file names use Kafka's format, and parsing rejects
    /// other names.
    #[test]
    fn segment_file_names_match_kafka_and_round_trip() {
        let path = segment_path(Path::new("d"), Offset(42), SegmentFile::TimeIndex);
        assert_eq!(path, Path::new("d/00000000000000000042.timeindex"));
        let name = path.file_name().unwrap().to_str().unwrap();
        assert_eq!(
            parse_segment_name(name),
            Some((Offset(42), SegmentFile::TimeIndex))
        );
        for name in [
            "42.log",
            "00000000000000000042.log.deleted",
            "quorum-state",
            "99999999999999999999.log",
            "+0000000000000000042.log",
        ] {
            assert_eq!(parse_segment_name(name), None, "{name}");
        }
        let snapshot = "00000000000000000007-0000000002.checkpoint";
        assert_eq!(parse_snapshot_name(snapshot), Some(Offset(7)));
        assert_eq!(parse_snapshot_name("bootstrap.checkpoint"), None);
        assert_eq!(parse_snapshot_name(&format!("{snapshot}.part")), None);
        assert!(is_unfinished_snapshot(&format!("{snapshot}.part")));
    }

    #[test]
    fn recovery_marks_rotate_through_the_last_four_blocks() {
        let layout = SegmentLayout::with_data_capacity(10_000);
        assert_eq!(
            (layout.data_capacity_bytes(), layout.file_bytes()),
            (8192, 24576)
        );
        assert_eq!(layout.recovery_mark_position(4), 8192);
        assert_eq!(layout.recovery_mark_position(7), 20480);
        assert_eq!(SegmentLayout::from_file_length(24576), Some(layout));
        assert_eq!(SegmentLayout::from_file_length(16384), None);
        assert_eq!(SegmentLayout::from_file_length(24000), None);
    }
}
