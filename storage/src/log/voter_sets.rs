//! The newest batches of the log that name the voters. Whoever opens the log must know them, and a
//! clean stop stores them in the file `quorate-voter-sets`, so that the next start need not read
//! the log for them. The file has the batches one after the other, as they stand in the log.

use crate::disk::{Disk, OpenMode, found, read_file};
use crate::error::{Context, Operation, StorageError};
use crate::log::scan::Scanner;
use crate::segment::{is_first_snapshot, parse_snapshot_name};
use bytes::Bytes;
use quorate_format::{BatchHeader, LoggedVoters, batches, decode_voters, records};
use quorate_raft::Offset;
use std::path::Path;

pub(crate) const VOTER_SETS_NAME: &str = "quorate-voter-sets";

/// A leader names other voters only when the record before is committed. So a truncation takes the
/// last one at most; one more is kept to be sure.
const KEPT: usize = 3;

/// Larger than any file with so few records; a record has at most some thousand voters.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// Voters as a record of the log names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedSet {
    /// Offset of the record; -1 for the voters that the quorum was formatted with.
    pub offset: Offset,
    /// What it says.
    pub voters: LoggedVoters,
}

/// The last voters that a control batch names, if it names any.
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

/// The newest batches that name the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoterSets {
    /// Ascending, at most [`KEPT`].
    batches: Vec<Bytes>,
}

impl VoterSets {
    /// Takes note of the next batch of the log if it names voters. Whether it does.
    pub(crate) fn observe(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        let names_voters = header.is_control() && voters_in(batch).is_some();
        if names_voters {
            if self.batches.len() == KEPT {
                self.batches.remove(0);
            }
            self.batches.push(Bytes::copy_from_slice(batch));
        }
        names_voters
    }

    /// The log ends at `end` (exclusive) now.
    pub(crate) fn truncate_to(&mut self, end: Offset) {
        let is_kept = |batch: &Bytes| {
            BatchHeader::parse(batch).is_ok_and(|header| header.end_offset() <= end)
        };
        self.batches.retain(is_kept);
    }

    /// The file's content.
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.batches.concat()
    }

    /// `None` if this is not the content of such a file.
    pub(crate) fn decode(content: &[u8]) -> Option<Self> {
        let mut sets = Self::default();
        let mut end = 0;
        for found in batches(content) {
            let (header, range) = found.ok()?;
            end = range.end;
            if !sets.observe(&header, &content[range]) {
                return None;
            }
        }
        (end == content.len()).then_some(sets)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// What the batches say, ascending.
    pub(crate) fn sets(&self) -> Vec<LoggedSet> {
        let named = self.batches.iter();
        named.filter_map(|batch| voters_in(batch)).collect()
    }
}

/// The content of the file in `dir`; nothing if there is none.
pub(crate) fn read_voter_sets<D: Disk>(disk: &D, dir: &Path) -> std::io::Result<Vec<u8>> {
    let content = found(read_file(disk, &dir.join(VOTER_SETS_NAME), BYTES_MAX))?;
    Ok(content.unwrap_or_default())
}

/// The voters that a snapshot names, for a log that begins at `log_start`: those that the quorum
/// was formatted with, or those before the records that Kafka has removed. `names`: all files of
/// the directory.
pub(crate) fn voters_of_snapshot<D: Disk>(
    disk: &D,
    dir: &Path,
    names: &[String],
    log_start: Offset,
) -> Result<Option<LoggedSet>, StorageError> {
    let all = names
        .iter()
        .filter_map(|name| Some((parse_snapshot_name(name)?, name)));
    let mut before = all.filter(|(end, name)| match log_start {
        Offset(0) => is_first_snapshot(name),
        _ => *end >= log_start,
    });
    // The names are sorted.
    let Some((end, name)) = before.next() else {
        return Ok(None);
    };
    let path = dir.join(name);
    let file = disk.open(&path, OpenMode::Read);
    let file = file.during(Operation::Open, &path)?;
    let mut scanner = Scanner::new(&file, 0, u64::MAX).during(Operation::Read, &path)?;
    let mut named = None;
    // They stand before all other records. What is wrong with the file is told elsewhere.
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
        sets.sets().iter().map(|set| set.offset.0).collect()
    }

    #[test]
    fn newest_sets_are_kept_and_a_truncation_takes_its_own() {
        let mut sets = VoterSets::default();
        for offset in [2, 5, 6, 9] {
            let batch = batch(offset);
            assert!(sets.observe(&BatchHeader::parse(&batch).unwrap(), &batch));
        }
        assert_eq!(offsets(&sets), [5, 6, 9]);
        assert_eq!(VoterSets::decode(&sets.encode()), Some(sets.clone()));
        sets.truncate_to(Offset(9));
        assert_eq!(offsets(&sets), [5, 6]);
        sets.truncate_to(Offset(0));
        assert!(sets.is_empty());
    }

    #[test]
    fn content_that_is_cut_off_is_none() {
        let content = [batch(2), batch(5)].concat();
        for end in 1..content.len() {
            let whole = end == content.len() / 2;
            assert_eq!(VoterSets::decode(&content[..end]).is_some(), whole, "{end}");
        }
    }
}
