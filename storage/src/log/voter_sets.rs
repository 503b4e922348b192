//! Tracks the latest voter sets in the log. A clean shutdown concatenates their batches into
//! `quorate-voter-sets`, so that startup need not scan for them.

use crate::disk::{Disk, OpenMode, none_if_not_found, read_file};
use crate::error::{Context, Operation, StorageError};
use crate::log::scan::BatchScanner;
use crate::segment::{is_bootstrap_snapshot, parse_snapshot_name};
use bytes::Bytes;
use quorate_format::{BatchHeader, LoggedVoters, batches, decode_voters, records};
use quorate_raft::Offset;
use std::path::Path;

pub(crate) const VOTER_SETS_FILE_NAME: &str = "quorate-voter-sets";

/// The number of voter sets kept. Only one change can be uncommitted, so a truncation needs two;
/// the third is a safety margin.
const RETAINED_VOTER_SETS_MAX: usize = 3;

/// The size limit of `quorate-voter-sets`, ample for thousands of voters.
const FILE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A voter set and the offset of the record that defined it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedSet {
    /// Offset of the record; -1 for the voters that the quorum was formatted with.
    pub offset: Offset,
    /// The decoded voters record.
    pub voters: LoggedVoters,
}

/// Returns the last voter set in a control batch, if any.
#[must_use]
pub fn voters_in(batch: &[u8]) -> Option<LoggedSet> {
    let header = BatchHeader::parse(batch).ok()?;
    if !header.is_control() {
        return None;
    }
    let all = (header.base_offset.0..).zip(records(batch).ok()?);
    let named = all.filter_map(|(offset, record)| {
        let voters = decode_voters(&record.ok()?)?;
        let offset = Offset(offset);
        Some(LoggedSet { offset, voters })
    });
    named.last()
}

/// The most recent batches that contain a voter set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoterSets {
    /// At most [`RETAINED_VOTER_SETS_MAX`] batches, in offset order.
    batches: Vec<Bytes>,
}

impl VoterSets {
    /// Keeps `batch` if it contains a voter set, and returns whether it does.
    #[inline]
    pub(crate) fn observe_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        header.is_control() && self.observe_control_batch(batch)
    }

    #[cold]
    fn observe_control_batch(&mut self, batch: &[u8]) -> bool {
        let names_voters = voters_in(batch).is_some();
        if names_voters {
            if self.batches.len() == RETAINED_VOTER_SETS_MAX {
                self.batches.remove(0);
            }
            self.batches.push(Bytes::copy_from_slice(batch));
        }
        names_voters
    }

    /// Drops the voter sets at or after `end`.
    pub(crate) fn truncate_to(&mut self, end: Offset) {
        let is_kept = |batch: &Bytes| {
            BatchHeader::parse(batch).is_ok_and(|header| header.end_offset() <= end)
        };
        self.batches.retain(is_kept);
    }

    /// Encodes the `quorate-voter-sets` file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.batches.concat()
    }

    /// Decodes a `quorate-voter-sets` file. Returns `None` if it is malformed.
    pub(crate) fn decode(content: &[u8]) -> Option<Self> {
        let mut sets = Self::default();
        let mut end = 0;
        for found in batches(content) {
            let (header, range) = found.ok()?;
            end = range.end;
            if !sets.observe_batch(&header, &content[range]) {
                return None;
            }
        }
        (end == content.len()).then_some(sets)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the decoded voter sets in offset order.
    pub(crate) fn decoded_sets(&self) -> Vec<LoggedSet> {
        let named = self.batches.iter();
        named.filter_map(|batch| voters_in(batch)).collect()
    }
}

/// Reads `quorate-voter-sets`. A missing file reads as empty.
pub(crate) fn read_voter_sets<D: Disk>(disk: &D, dir: &Path) -> std::io::Result<Vec<u8>> {
    let content = none_if_not_found(read_file(
        disk,
        &dir.join(VOTER_SETS_FILE_NAME),
        FILE_BYTES_MAX,
    ))?;
    Ok(content.unwrap_or_default())
}

/// Reads the initial voter set from a snapshot. `names` is the directory listing.
///
/// A log that starts at offset 0 uses the bootstrap snapshot. Any other log uses the oldest
/// snapshot that ends at or after `log_start`.
pub(crate) fn read_snapshot_voter_set<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &[String],
    log_start: Offset,
) -> Result<Option<LoggedSet>, StorageError> {
    let all = names
        .iter()
        .filter_map(|name| Some((parse_snapshot_name(name)?, name)));
    let mut before = all.filter(|(end, name)| match log_start {
        Offset(0) => is_bootstrap_snapshot(name),
        _ => *end >= log_start,
    });
    // The names are sorted.
    let Some((end, name)) = before.next() else {
        return Ok(None);
    };
    let path = dir.join(name);
    let file = disk.open(&path, OpenMode::Read);
    let file = file.during(Operation::Open, &path)?;
    let mut scanner = BatchScanner::new(&file, 0, u64::MAX).during(Operation::Read, &path)?;
    let mut named = None;
    // Voters precede all data records. Corruption is reported elsewhere.
    while let Ok(Some(batch)) = scanner.next() {
        if !batch.header.is_control() {
            break;
        }
        named = voters_in(batch.bytes).or(named);
    }
    let offset = Offset(end.0 - 1);
    Ok(named.map(|set| LoggedSet { offset, ..set }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::voters_batch;
    use quorate_raft::Epoch;

    fn batch(offset: i64) -> Vec<u8> {
        voters_batch(Offset(offset), Epoch(1), 7, false, &LoggedVoters::default())
    }

    fn offsets(sets: &VoterSets) -> Vec<i64> {
        sets.decoded_sets().iter().map(|set| set.offset.0).collect()
    }

    #[test]
    fn newest_voter_sets_are_kept_and_truncated_ones_are_dropped() {
        let mut sets = VoterSets::default();
        for offset in [2, 5, 6, 9] {
            let batch = batch(offset);
            assert!(sets.observe_batch(&BatchHeader::parse(&batch).unwrap(), &batch));
        }
        assert_eq!(offsets(&sets), [5, 6, 9]);
        assert_eq!(VoterSets::decode(&sets.encode()), Some(sets.clone()));
        sets.truncate_to(Offset(9));
        assert_eq!(offsets(&sets), [5, 6]);
        sets.truncate_to(Offset(0));
        assert!(sets.is_empty());
    }

    #[test]
    fn truncated_voter_set_encoding_is_not_decoded() {
        let content = [batch(2), batch(5)].concat();
        for end in 1..content.len() {
            let whole = end == content.len() / 2;
            assert_eq!(VoterSets::decode(&content[..end]).is_some(), whole, "{end}");
        }
    }
}
