//! An in-memory model of a log, unaffected by retention and compaction.

use super::Violation;
use crate::checkers::Entry;
use quorate_raft::{Epoch, NodeId, Offset};

/// A model of a log that holds a summary of every batch from offset 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogCopy {
    entries: Vec<Entry>,
}

impl LogCopy {
    /// Returns the batches in offset order.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the log end offset (exclusive).
    #[must_use]
    pub fn end(&self) -> Offset {
        self.entries.last().map_or(Offset(0), |entry| entry.end)
    }

    /// Appends a batch. `node` names the log's owner in the error.
    ///
    /// # Errors
    /// Fails if the batch is empty, does not start at the log end, or has a lower epoch than the
    /// last batch.
    pub fn push(&mut self, node: NodeId, batch: Entry) -> Result<(), Violation> {
        let epoch = self.entries.last().map_or(Epoch(0), |last| last.epoch);
        if batch.base != self.end() || batch.end <= batch.base || batch.epoch < epoch {
            return Err(Violation::NotContiguous {
                node,
                end: self.end(),
                batch,
            });
        }
        self.entries.push(batch);
        Ok(())
    }

    /// Returns a copy with only the batches that end at or before `end`.
    #[must_use]
    pub fn up_to(&self, end: Offset) -> Self {
        Self {
            entries: self.entries[..self.count_batches_before_offset(end)].to_vec(),
        }
    }

    /// Truncates the log to `end` and returns the removed batches. A batch that straddles `end` is
    /// removed entirely.
    pub fn cut(&mut self, end: Offset) -> Vec<Entry> {
        self.entries
            .split_off(self.count_batches_before_offset(end))
    }

    /// Returns how many batches end at or before `end`. Most lookups concern the newest batches, so
    /// those are searched first.
    fn count_batches_before_offset(&self, end: Offset) -> usize {
        const NEWEST: usize = 16;
        let newest = self.entries.len().saturating_sub(NEWEST);
        let is_new = newest > 0 && self.entries[newest - 1].end <= end;
        let first = if is_new { newest } else { 0 };
        first + self.entries[first..].partition_point(|entry| entry.end <= end)
    }

    /// Returns the batch that contains `offset`.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<Entry> {
        self.entries
            .get(self.count_batches_before_offset(offset))
            .copied()
            .filter(|entry| entry.base <= offset)
    }

    /// Returns the base offset of the batch with the content hash `content`.
    #[must_use]
    pub fn offset_of(&self, content: u64) -> Option<Offset> {
        let found = self.entries.iter().rev();
        let mut found = found.filter(|entry| entry.content == content);
        found.next().map(|entry| entry.base)
    }

    /// Returns the batch that contains the offset `from` and all later batches.
    #[must_use]
    pub fn from(&self, from: Offset) -> &[Entry] {
        &self.entries[self.count_batches_before_offset(from)..]
    }

    /// Returns whether this log is a prefix of `other`.
    #[must_use]
    pub fn is_prefix_of(&self, other: &Self) -> bool {
        other.entries.starts_with(&self.entries)
    }

    /// Returns the end offset of the longest common prefix of this log and `other`.
    #[must_use]
    pub fn parts_from(&self, other: &Self) -> Offset {
        let pairs = self.entries.iter().zip(&other.entries);
        pairs
            .take_while(|(a, b)| a == b)
            .last()
            .map_or(Offset(0), |(shared, _)| shared.end)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn entry(base: i64, end: i64, epoch: i32, content: u64) -> Entry {
        let base = Offset(base);
        let end = Offset(end);
        Entry {
            base,
            end,
            epoch: Epoch(epoch),
            content,
            is_control: false,
        }
    }

    pub(crate) fn log(entries: &[Entry]) -> LogCopy {
        let mut log = LogCopy::default();
        entries
            .iter()
            .for_each(|entry| log.push(1, *entry).unwrap());
        log
    }

    #[test]
    fn offset_gap_and_decreasing_epoch_are_detected() {
        let mut log = log(&[entry(0, 2, 3, 7)]);
        assert!(log.push(1, entry(3, 4, 3, 8)).is_err());
        assert!(log.push(1, entry(1, 4, 3, 8)).is_err());
        assert!(log.push(1, entry(2, 4, 2, 8)).is_err());
        assert!(log.push(1, entry(2, 4, 3, 8)).is_ok());
    }

    #[test]
    fn batch_lookup_works_by_any_of_its_offsets() {
        let log = log(&[entry(0, 2, 1, 7), entry(2, 5, 1, 8)]);
        assert_eq!(log.at(Offset(1)), Some(entry(0, 2, 1, 7)));
        assert_eq!(log.at(Offset(4)), Some(entry(2, 5, 1, 8)));
        assert_eq!(log.at(Offset(5)), None);
        assert_eq!(log.from(Offset(3)).len(), 1);
    }

    #[test]
    fn truncation_inside_a_batch_removes_the_whole_batch() {
        let mut log = log(&[entry(0, 2, 1, 7), entry(2, 5, 1, 8)]);
        assert_eq!(log.cut(Offset(4)), [entry(2, 5, 1, 8)]);
        assert_eq!(log.end(), Offset(2));
    }

    #[test]
    fn logs_diverge_after_their_last_shared_batch() {
        let a = log(&[entry(0, 2, 1, 7), entry(2, 5, 1, 8)]);
        let b = log(&[entry(0, 2, 1, 7), entry(2, 5, 1, 9)]);
        assert_eq!(a.parts_from(&b), Offset(2));
        assert!(!a.is_prefix_of(&b));
    }
}
