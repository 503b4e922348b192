//! Checks the responses to producers against the final log.
//!
//! An acknowledged batch must be at its reported offset, a rejected batch must be absent, and no
//! batch may appear twice. The batches of an idempotent producer must appear in the order of their
//! creation, however often they were retried.

use super::{DeterministicHashMap, LogCopy, Violation};
use crate::checkers::OpId;
use quorate_raft::Offset;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchOutcome {
    /// The client received no response, or one that leaves the outcome undetermined.
    Unknown,
    Refused,
    Acknowledged(Offset),
}

/// Tracks every batch that a client has sent and the outcome that was reported for it.
#[derive(Debug, Default)]
pub struct Acknowledged {
    /// The id and outcome of each batch, by content hash.
    outcomes_by_content_hash: DeterministicHashMap<u64, (OpId, BatchOutcome)>,
    /// The producer of each idempotent batch, by content hash.
    idempotent_producer_by_batch: DeterministicHashMap<u64, usize>,
    /// The content hashes of the tombstones of expired keys, which `expiry.rs` checks.
    expiry_contents: BTreeSet<u64>,
}

impl Acknowledged {
    /// Records that a client has sent a batch with the content hash `content`.
    ///
    /// # Panics
    /// Panics if the hash was already recorded, because clients only generate unique batches.
    pub fn on_sent(&mut self, op: OpId, content: u64) {
        let before = self
            .outcomes_by_content_hash
            .insert(content, (op, BatchOutcome::Unknown));
        assert!(before.is_none(), "two batches with the same content");
    }

    /// Records a new batch of an idempotent producer, which retries the batch until it is
    /// acknowledged.
    pub fn on_sent_in_order(&mut self, op: OpId, content: u64, producer: usize) {
        self.on_sent(op, content);
        self.idempotent_producer_by_batch.insert(content, producer);
    }

    /// Returns whether a client has sent the batch with the content hash `content`.
    pub(crate) fn is_sent(&self, content: u64) -> bool {
        self.outcomes_by_content_hash.contains_key(&content)
    }

    /// Records that a leader has made a batch of tombstones.
    pub(crate) fn on_expiry(&mut self, content: u64) {
        self.expiry_contents.insert(content);
    }

    /// Records that a batch was rejected. Has no effect for idempotent producers, because they
    /// retry.
    pub fn on_refused(&mut self, op: OpId, content: u64) {
        if !self.idempotent_producer_by_batch.contains_key(&content) {
            self.outcomes_by_content_hash
                .insert(content, (op, BatchOutcome::Refused));
        }
    }

    /// Records that a batch was acknowledged at `offset`, and defers the check until the final log
    /// is known.
    pub fn on_told(&mut self, op: OpId, content: u64, offset: Offset) {
        self.outcomes_by_content_hash
            .insert(content, (op, BatchOutcome::Acknowledged(offset)));
    }

    /// Records that a batch was acknowledged at `offset`, and checks this against the committed
    /// log.
    ///
    /// # Errors
    /// Fails if the batch is not committed at that offset.
    pub fn on_acknowledged(
        &mut self,
        op: OpId,
        content: u64,
        offset: Offset,
        committed: &LogCopy,
    ) -> Result<(), Violation> {
        self.on_told(op, content, offset);
        match committed.at(offset) {
            Some(batch) if batch.base == offset && batch.content == content => Ok(()),
            found => Err(Violation::AcknowledgedUncommitted { op, offset, found }),
        }
    }

    /// Checks all recorded outcomes against the final committed log.
    ///
    /// # Errors
    /// Fails if an acknowledged batch is missing, or if the log contains a rejected, unknown,
    /// duplicated or reordered batch.
    pub fn on_final(&self, log: &LogCopy) -> Result<(), Violation> {
        let mut places = DeterministicHashMap::default();
        let mut newest = DeterministicHashMap::default();
        for &batch in log.entries().iter().filter(|batch| !batch.is_control) {
            let sent = self.outcomes_by_content_hash.get(&batch.content);
            let is_first = places.insert(batch.content, batch.base).is_none();
            match sent {
                Some((op, BatchOutcome::Refused)) => {
                    return Err(Violation::RefusedAppeared {
                        op: *op,
                        offset: batch.base,
                    });
                }
                Some((op, _)) if is_first => {
                    if let Some(producer) = self.idempotent_producer_by_batch.get(&batch.content)
                        && newest
                            .insert(producer, *op)
                            .is_some_and(|before| before > *op)
                    {
                        return Err(Violation::OutOfOrder {
                            op: *op,
                            offset: batch.base,
                        });
                    }
                }
                None if self.expiry_contents.contains(&batch.content) => {}
                _ => return Err(Violation::NotFromClients { batch }),
            }
        }
        for (content, (op, outcome)) in &self.outcomes_by_content_hash {
            if let BatchOutcome::Acknowledged(offset) = *outcome
                && places.get(content) != Some(&offset)
            {
                return Err(Violation::AcknowledgedLost { op: *op, offset });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    fn sent(outcome: BatchOutcome) -> Acknowledged {
        let mut acknowledged = Acknowledged::default();
        acknowledged.on_sent(OpId(4), 7);
        acknowledged
            .outcomes_by_content_hash
            .insert(7, (OpId(4), outcome));
        acknowledged
    }

    #[test]
    fn acknowledgement_of_an_uncommitted_batch_is_detected() {
        let mut acknowledged = sent(BatchOutcome::Unknown);
        let committed = log(&[entry(0, 2, 1, 7)]);
        assert!(
            acknowledged
                .on_acknowledged(OpId(4), 7, Offset(2), &committed)
                .is_err()
        );
        assert!(
            acknowledged
                .on_acknowledged(OpId(4), 8, Offset(0), &committed)
                .is_err()
        );
        assert_eq!(
            acknowledged.on_acknowledged(OpId(4), 7, Offset(0), &committed),
            Ok(())
        );
    }

    #[test]
    fn lost_moved_and_duplicated_batches_are_detected() {
        let acknowledged = sent(BatchOutcome::Acknowledged(Offset(0)));
        assert_eq!(acknowledged.on_final(&log(&[entry(0, 2, 1, 7)])), Ok(()));
        assert!(acknowledged.on_final(&log(&[])).is_err());
        let moved = sent(BatchOutcome::Acknowledged(Offset(3)));
        assert!(moved.on_final(&log(&[entry(0, 2, 1, 7)])).is_err());
        let doubled = log(&[entry(0, 2, 1, 7), entry(2, 4, 1, 7)]);
        assert!(acknowledged.on_final(&doubled).is_err());
    }

    #[test]
    fn reordered_idempotent_batches_are_detected() {
        let mut acknowledged = Acknowledged::default();
        acknowledged.on_sent_in_order(OpId(1), 7, 0);
        acknowledged.on_sent_in_order(OpId(2), 8, 0);
        acknowledged.on_sent_in_order(OpId(3), 9, 1);
        acknowledged.on_refused(OpId(1), 7);
        let good = log(&[entry(0, 2, 1, 9), entry(2, 4, 1, 7), entry(4, 5, 1, 8)]);
        assert_eq!(acknowledged.on_final(&good), Ok(()));
        let swapped = log(&[entry(0, 1, 1, 8), entry(1, 3, 1, 7), entry(3, 5, 1, 9)]);
        assert!(acknowledged.on_final(&swapped).is_err());
    }

    #[test]
    fn refused_or_never_sent_batches_in_the_log_are_detected() {
        let refused = sent(BatchOutcome::Refused);
        assert!(refused.on_final(&log(&[entry(0, 2, 1, 7)])).is_err());
        assert!(refused.on_final(&log(&[entry(0, 2, 1, 6)])).is_err());
        assert_eq!(refused.on_final(&log(&[])), Ok(()));
    }
}
