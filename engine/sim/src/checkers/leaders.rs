//! Checks that each epoch has at most one leader, and that a leader commits records of older epochs
//! only together with a record of its own epoch (KIP-595, Fetch, step 3). Until then, the older
//! records could still be overwritten.

use super::{Entry, Violation};
use quorate_raft::{Epoch, NodeId};
use std::collections::BTreeMap;

/// Tracks the leader of each epoch.
#[derive(Debug, Default)]
pub struct Leaders {
    leader_by_epoch: BTreeMap<Epoch, NodeId>,
}

impl Leaders {
    /// Records that `node` leads `epoch`. Returns true if the epoch had no known leader before.
    ///
    /// # Errors
    /// Fails if another node has led the epoch.
    pub fn on_leader(&mut self, node: NodeId, epoch: Epoch) -> Result<bool, Violation> {
        match self.leader_by_epoch.insert(epoch, node) {
            Some(first) if first != node => Err(Violation::TwoLeaders {
                epoch,
                first,
                second: node,
            }),
            before => Ok(before.is_none()),
        }
    }

    /// Checks a commit by the leader of `epoch`, where `last` is the last committed batch.
    ///
    /// # Errors
    /// Fails if that batch is from an older epoch.
    pub fn on_commit(
        &self,
        node: NodeId,
        epoch: Epoch,
        last: Option<Entry>,
    ) -> Result<(), Violation> {
        match last {
            Some(batch) if batch.epoch < epoch => {
                Err(Violation::CommittedOldEpoch { node, epoch, batch })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::entry;
    use super::*;

    #[test]
    fn commit_without_a_record_of_the_current_epoch_is_detected() {
        let leaders = Leaders::default();
        let last = Some(entry(0, 2, 3, 7));
        assert_eq!(leaders.on_commit(1, Epoch(3), last), Ok(()));
        assert!(leaders.on_commit(1, Epoch(4), last).is_err());
    }

    #[test]
    fn second_leader_of_an_epoch_is_detected() {
        let mut leaders = Leaders::default();
        assert_eq!(leaders.on_leader(1, Epoch(3)), Ok(true));
        assert_eq!(leaders.on_leader(1, Epoch(3)), Ok(false));
        assert_eq!(leaders.on_leader(2, Epoch(4)), Ok(true));
        let found = leaders.on_leader(2, Epoch(3));
        assert_eq!(
            found,
            Err(Violation::TwoLeaders {
                epoch: Epoch(3),
                first: 1,
                second: 2
            })
        );
    }
}
