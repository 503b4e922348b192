//! Checks log matching: an offset and an epoch identify the same batch on every node, at all times.

use super::{Entry, Violation};
use quorate_raft::{Epoch, NodeId};
use std::collections::BTreeMap;

/// Tracks every batch that has ever been in any node's log.
#[derive(Debug, Default)]
pub struct Contents {
    /// The batches of each epoch, sorted by offset and non-overlapping.
    batches_by_epoch: BTreeMap<Epoch, Vec<Entry>>,
}

impl Contents {
    /// Records that `batch` is in the log of `node`.
    ///
    /// # Errors
    /// Fails if the batch overlaps a different batch of the same epoch.
    pub fn on_batch(&mut self, node: NodeId, batch: Entry) -> Result<(), Violation> {
        let seen = self.batches_by_epoch.entry(batch.epoch).or_default();
        let place = seen.partition_point(|other| other.base < batch.end);
        // If any known batch overlaps the new one, the last one that starts before its end does.
        let last = seen[..place].last().copied();
        match last.filter(|last| last.end > batch.base) {
            Some(last) if last == batch => Ok(()),
            Some(first) => Err(Violation::TwoContents {
                offset: first.base.max(batch.base),
                epoch: batch.epoch,
                first,
                second: batch,
                node,
            }),
            None => {
                seen.insert(place, batch);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::entry;
    use super::*;
    use quorate_raft::Offset;

    #[test]
    fn two_different_batches_at_one_offset_are_detected() {
        let mut contents = Contents::default();
        contents.on_batch(1, entry(4, 7, 2, 9)).unwrap();
        assert_eq!(contents.on_batch(2, entry(4, 7, 2, 9)), Ok(()));
        assert_eq!(
            contents.on_batch(2, entry(4, 7, 3, 8)),
            Ok(()),
            "another epoch"
        );
        assert!(matches!(
            contents.on_batch(2, entry(6, 8, 2, 9)),
            Err(Violation::TwoContents {
                offset: Offset(6),
                node: 2,
                ..
            })
        ));
        assert!(contents.on_batch(2, entry(3, 5, 2, 9)).is_err());
        assert!(contents.on_batch(2, entry(5, 6, 2, 9)).is_err());
        assert_eq!(contents.on_batch(2, entry(7, 8, 2, 9)), Ok(()));
    }
}
