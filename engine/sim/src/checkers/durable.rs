//! Checks durability: what a node's disk must contain after a crash, and what it may contain.
//!
//! The input comes from the simulator code that executes writes and flushes, not from the storage
//! code under test. A batch counts as durable once a flush of the file that holds its bytes has
//! succeeded. A recovered log must include all durable batches, and must be a prefix of what the
//! node had appended.

use super::{Entry, LogCopy, Violation};
use bytes::Bytes;
use quorate_raft::{Epoch, NodeId, Offset};
use std::collections::VecDeque;

/// A model of one node's log that tracks which batches are appended and which are flushed.
#[derive(Debug, Default)]
pub struct DurableLog {
    node: NodeId,
    appended: LogCopy,
    flushed: LogCopy,
    /// The batches that are appended but not yet flushed, with their bytes.
    pending: VecDeque<(Entry, Bytes)>,
    /// The offset below which the log has been read back from disk since it was written.
    read_to: Offset,
    /// Copies of the log from before each truncation that has not yet completed on disk.
    before_truncations: Vec<LogCopy>,
}

impl DurableLog {
    /// Creates an empty log for `node`.
    #[must_use]
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            ..Self::default()
        }
    }

    /// Creates a fully flushed log from the batches found on the disk of a stopped node.
    #[must_use]
    pub fn found(node: NodeId, log: LogCopy) -> Self {
        Self {
            read_to: log.end(),
            appended: log.clone(),
            flushed: log,
            ..Self::new(node)
        }
    }

    /// Returns all appended batches, flushed or not.
    #[must_use]
    pub fn appended(&self) -> &LogCopy {
        &self.appended
    }

    /// Returns the flushed batches, which must survive a crash.
    #[must_use]
    pub fn flushed(&self) -> &LogCopy {
        &self.flushed
    }

    /// Returns the prefix of the log that was read from disk at an earlier startup and has not been
    /// truncated since.
    #[must_use]
    pub fn read_back(&self) -> LogCopy {
        self.flushed.up_to(self.read_to)
    }

    /// Records that the node has appended a batch.
    ///
    /// # Errors
    /// Fails if the batch does not continue the log.
    pub fn on_append(&mut self, batch: Entry, bytes: Bytes) -> Result<(), Violation> {
        self.appended.push(self.node, batch)?;
        self.pending.push_back((batch, bytes));
        Ok(())
    }

    /// Records the start of a truncation, after which nothing beyond `end` has to survive a crash.
    /// Returns the removed batches.
    pub fn on_cut(&mut self, end: Offset) -> Vec<Entry> {
        self.before_truncations.push(self.appended.clone());
        self.read_to = self.read_to.min(end);
        self.flushed.cut(end);
        self.pending.retain(|(batch, _)| batch.end <= end);
        self.appended.cut(end)
    }

    /// Records that the node starts to replace its whole log with a snapshot that represents `log`.
    /// Until that completes, only the common prefix of both logs must survive a crash.
    pub fn on_replace(&mut self, log: LogCopy) {
        let shared = self.flushed.parts_from(&log);
        self.before_truncations.push(self.appended.clone());
        self.read_to = self.read_to.min(shared);
        self.flushed.cut(shared);
        self.pending.clear();
        self.appended = log;
    }

    /// Records that a snapshot has durably replaced the log.
    pub fn on_replaced(&mut self) {
        self.before_truncations.clear();
        let end = self.pending.front().map(|(batch, _)| batch.base);
        self.flushed = match end {
            Some(end) => self.appended.up_to(end),
            None => self.appended.clone(),
        };
    }

    /// Records that the latest truncation has completed on disk.
    pub fn on_cut_done(&mut self) {
        self.before_truncations.clear();
    }

    /// Records that the written bytes `data` were flushed, and marks the pending batches among them
    /// as durable.
    ///
    /// # Errors
    /// Fails if batches were written out of order.
    pub fn on_flush(&mut self, data: &[u8]) -> Result<(), Violation> {
        let Some((_, first)) = self.pending.front() else {
            return Ok(());
        };
        let Some(mut at) = find_subslice(first, data) else {
            return Ok(());
        };
        while let Some((batch, bytes)) = self.pending.front()
            && data[at..].starts_with(bytes)
        {
            at += bytes.len();
            self.flushed.push(self.node, *batch)?;
            self.pending.pop_front();
        }
        Ok(())
    }

    /// Checks the node's claim to have flushed its log up to `end`, with a last batch from `epoch`.
    ///
    /// # Errors
    /// Fails if the flushed log has no such batch.
    pub fn on_acknowledge(&self, end: Offset, epoch: Epoch) -> Result<(), Violation> {
        let last = self.flushed.at(Offset(end.0 - 1));
        let is_flushed = match last {
            Some(batch) => batch.end == end && batch.epoch == epoch,
            None => end == Offset(0),
        };
        if is_flushed {
            return Ok(());
        }
        let node = self.node;
        let durable = self.flushed.end();
        Err(Violation::AcknowledgedUnflushed {
            node,
            acknowledged: end,
            epoch,
            durable,
        })
    }

    /// Checks the log that the node recovered at a restart, and marks all of it as durable.
    ///
    /// # Errors
    /// Fails if a flushed batch is missing, or if `recovered` is a prefix neither of the appended
    /// log nor of the log before an unfinished truncation.
    pub fn on_recovered(&mut self, recovered: LogCopy) -> Result<(), Violation> {
        let was_there = recovered.is_prefix_of(&self.appended)
            || self
                .before_truncations
                .iter()
                .any(|log| recovered.is_prefix_of(log));
        if !was_there || !self.flushed.is_prefix_of(&recovered) {
            return Err(Violation::RecoveredWrongly {
                node: self.node,
                recovered: recovered.end(),
                durable: self.flushed.end(),
                at: recovered.parts_from(&self.appended),
            });
        }
        self.before_truncations.clear();
        self.pending.clear();
        self.read_to = recovered.end();
        self.appended = recovered.clone();
        self.flushed = recovered;
        Ok(())
    }
}

/// Returns the position of `needle` in `hay`.
fn find_subslice(needle: &[u8], hay: &[u8]) -> Option<usize> {
    (0..=hay.len().checked_sub(needle.len())?).find(|at| hay[*at..].starts_with(needle))
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    fn bytes(byte: u8) -> Bytes {
        Bytes::from(vec![byte; 61])
    }

    /// Returns a log of three batches, of which the first two are flushed.
    fn three() -> DurableLog {
        let mut log = DurableLog::new(1);
        for (base, byte) in [(0, 1), (1, 2), (2, 3)] {
            log.on_append(entry(base, base + 1, 1, u64::from(byte)), bytes(byte))
                .unwrap();
        }
        let data = [&[0; 10][..], &bytes(1), &bytes(2), &[0; 100]].concat();
        log.on_flush(&data).unwrap();
        log
    }

    #[test]
    fn only_what_was_written_before_the_flush_is_durable() {
        let log = three();
        assert_eq!(log.flushed().end(), Offset(2));
        assert_eq!(log.on_acknowledge(Offset(2), Epoch(1)), Ok(()));
        assert!(log.on_acknowledge(Offset(3), Epoch(1)).is_err());
        assert!(log.on_acknowledge(Offset(2), Epoch(2)).is_err());
        assert_eq!(
            DurableLog::new(1).on_acknowledge(Offset(0), Epoch(0)),
            Ok(())
        );
    }

    #[test]
    fn crash_may_lose_only_unflushed_batches() {
        let all: Vec<Entry> = three().appended().entries().to_vec();
        assert_eq!(three().on_recovered(log(&all)), Ok(()));
        assert_eq!(three().on_recovered(log(&all[..2])), Ok(()));
        assert!(three().on_recovered(log(&all[..1])).is_err());
    }

    #[test]
    fn recovery_of_a_truncated_batch_is_detected() {
        let all: Vec<Entry> = three().appended().entries().to_vec();
        let mut cut = three();
        cut.on_cut(Offset(1));
        cut.on_append(entry(1, 2, 2, 9), bytes(9)).unwrap();
        assert_eq!(cut.flushed().end(), Offset(1));
        let revived = log(&[all[0], entry(1, 2, 2, 9), entry(2, 3, 2, 3)]);
        assert!(cut.on_recovered(revived).is_err());

        // Until the truncation completes, a crash may bring back the untruncated log.
        assert_eq!(cut.on_recovered(log(&all)), Ok(()));
        let mut cut = three();
        cut.on_cut(Offset(1));
        cut.on_cut_done();
        assert!(cut.on_recovered(log(&all)).is_err());
    }
}
