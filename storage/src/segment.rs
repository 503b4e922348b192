//! Names and layout of segment files, without I/O: `log/disk_io.rs` writes to them.
//!
//! A segment is named by the offset of its first record. While it is active it has its full length:
//! batches, zeros, and the journal in the last blocks. Sealed, it is cut to its batches and is what
//! Kafka would have written.

pub use quorate_format::BLOCK_BYTES;
pub(crate) use quorate_format::BLOCK_BYTES_U64;
use quorate_format::{JOURNAL_BLOCKS_MAX, JOURNAL_BLOCKS_MIN};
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

/// The default journal takes this fraction of the segment's capacity, so that it shrinks with the
/// segments of a quota or a full disk.
const JOURNAL_CAPACITY_DIVISOR: u64 = 32;
/// The smallest journal in which an entry without batches has two blocks. Only the segments with
/// which a node starts on a full disk are too small to get it.
const DEFAULT_JOURNAL_BLOCKS_MIN: u64 = 8;
/// The largest default journal in blocks, which is 1 MiB.
const DEFAULT_JOURNAL_BLOCKS_MAX: u64 = 256;
/// The journal blocks of the largest group that is written twice. Larger groups gained nothing,
/// and their second write raised the tail of the latency.
const SMALL_GROUP_BLOCKS_MAX: u64 = 2;
/// The length of the longest journal entry, with its padding.
pub(crate) const ENTRY_BLOCKS_MAX: u64 = 2 * SMALL_GROUP_BLOCKS_MAX - 1;

/// Layout of an active segment's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentLayout {
    data_bytes: u64,
    /// The number of blocks after the data. In a segment of a release up to 0.8, they hold marks.
    journal_blocks: u64,
}

impl SegmentLayout {
    /// Returns the layout with room for `data_bytes` of batches (rounded down to blocks, at least
    /// one), and with the default journal for that size.
    pub(crate) fn with_data_capacity(data_bytes: u64) -> Self {
        let data_blocks = (data_bytes / BLOCK_BYTES_U64).max(1);
        let blocks_min = (data_blocks / 2).clamp(JOURNAL_BLOCKS_MIN, DEFAULT_JOURNAL_BLOCKS_MIN);
        Self {
            data_bytes: data_blocks * BLOCK_BYTES_U64,
            journal_blocks: (data_blocks / JOURNAL_CAPACITY_DIVISOR)
                .clamp(blocks_min, DEFAULT_JOURNAL_BLOCKS_MAX),
        }
    }

    /// Returns this layout with the journal size that the format allows closest to `blocks`.
    pub(crate) fn with_journal_blocks(self, blocks: u64) -> Self {
        Self {
            journal_blocks: blocks.clamp(JOURNAL_BLOCKS_MIN, JOURNAL_BLOCKS_MAX),
            ..self
        }
    }

    /// Returns the layout of a file that ends with `journal_blocks`, if an active segment can have
    /// its length.
    pub(crate) fn of_file(file_bytes: u64, journal_blocks: u64) -> Option<Self> {
        let data_bytes = file_bytes.checked_sub(journal_blocks * BLOCK_BYTES_U64)?;
        (data_bytes > 0 && data_bytes.is_multiple_of(BLOCK_BYTES_U64)).then_some(Self {
            data_bytes,
            journal_blocks,
        })
    }

    /// Returns the length of the file.
    pub(crate) fn file_bytes(self) -> u64 {
        self.data_bytes + self.journal_blocks * BLOCK_BYTES_U64
    }

    /// Returns the segment's capacity for batches in bytes. The journal starts at this position.
    pub(crate) fn data_capacity_bytes(self) -> u64 {
        self.data_bytes
    }

    pub(crate) fn journal_blocks(self) -> u64 {
        self.journal_blocks
    }

    /// Returns the file position of the journal entry with this sequence number.
    pub(crate) fn journal_position(self, sequence: u64) -> u64 {
        self.data_bytes + sequence % self.journal_blocks * BLOCK_BYTES_U64
    }

    /// Returns the number of journal blocks up to which a group is small. A quarter of the ring is
    /// the most with which one padded entry fits between two padded entries without batches.
    pub(crate) fn small_group_blocks_max(self) -> u64 {
        (self.journal_blocks / 4).min(SMALL_GROUP_BLOCKS_MAX)
    }

    /// Returns the number of blocks for an entry that only records a placement. Two let recovery
    /// find the end of an idle log despite a destroyed block, but the smallest rings lack the room.
    pub(crate) fn record_entry_blocks(self) -> u64 {
        self.small_group_blocks_max().min(2)
    }

    /// Returns the length of the entry `sequence`, whose content takes `needed` blocks.
    ///
    /// An entry is one write, so it cannot wrap around. It is therefore padded to the end of the
    /// ring if the next entry might not fit in between.
    pub(crate) fn entry_blocks(self, sequence: u64, needed: u64) -> u64 {
        let left = self.journal_blocks - sequence % self.journal_blocks;
        assert!(needed <= left, "an entry of {needed} blocks in {left}");
        if left - needed < self.small_group_blocks_max() {
            left
        } else {
            needed
        }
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
    fn journal_follows_the_data_and_shrinks_with_the_segment() {
        let layout = SegmentLayout::with_data_capacity(10_000);
        assert_eq!(
            (layout.data_capacity_bytes(), layout.file_bytes()),
            (8192, 24576)
        );
        assert_eq!(layout.journal_position(4), 8192);
        assert_eq!(layout.journal_position(7), 20480);
        assert_eq!(SegmentLayout::of_file(24576, 4), Some(layout));
        assert_eq!(SegmentLayout::of_file(16384, 4), None);
        assert_eq!(SegmentLayout::of_file(24000, 4), None);
        let blocks = |bytes| SegmentLayout::with_data_capacity(bytes).journal_blocks();
        let sizes = [16 << 10, 64 << 10, 2 << 20, 64 << 20];
        assert_eq!(sizes.map(blocks), [4, 8, 16, 256]);
    }

    #[test]
    fn entry_near_the_end_of_the_ring_is_padded_to_it() {
        let layout = SegmentLayout::with_data_capacity(64 << 20);
        assert_eq!(layout.entry_blocks(253, 1), 1);
        assert_eq!(layout.entry_blocks(254, 1), 2);
        assert_eq!(layout.entry_blocks(256 + 253, 2), ENTRY_BLOCKS_MAX);
    }
}
