//! Keeps this node's bulk proposals from delaying small ones (see [`quorate_replica::bulk`]).
//!
//! A node's proposals are applied in call order, so all of them together count as one connection:
//! beyond a small allowance they need room in the bulk window, and none overtakes another. That
//! protects the small proposals of the other nodes.
//!
//! An *unordered* proposal has given up its place in the call order. If it is large, it waits in a
//! separate queue, where the small proposals of the same node overtake it too.

use super::proposals::Proposals;
use quorate_raft::Instant;
use quorate_replica::bulk::{Allowance, BulkWindow, FairQueue};

/// The size up to which an unordered proposal never counts as bulk.
const SMALL_PROPOSAL_BYTES_MAX: usize = 4096;

/// The bulk window of a node, and the unordered proposals that wait for it.
pub(super) struct BulkProposals<T> {
    allowance: Allowance,
    pub window: BulkWindow,
    pub unordered: FairQueue<T>,
}

impl<T> Default for BulkProposals<T> {
    fn default() -> Self {
        Self {
            allowance: Allowance::default(),
            window: BulkWindow::default(),
            unordered: FairQueue::default(),
        }
    }
}

impl<T> BulkProposals<T> {
    /// Deducts `bytes` from the allowance if it has that many left, and returns whether it did.
    #[inline]
    pub(super) fn take_allowance(&mut self, bytes: usize, proposals: &Proposals) -> bool {
        let allowance = &mut self.allowance;
        allowance.take(bytes)
            || allowance.renew(
                proposals.last_settled_sequence(),
                proposals.last_assigned_sequence(),
            ) && allowance.take(bytes)
    }

    /// Returns whether an unordered proposal may bypass the window.
    #[inline]
    pub(super) fn admit_as_small(&mut self, bytes: usize, proposals: &Proposals) -> bool {
        bytes <= SMALL_PROPOSAL_BYTES_MAX || self.take_allowance(bytes, proposals)
    }

    /// Frees the room of the proposals that have committed or failed.
    #[inline]
    pub(super) fn release_settled(&mut self, now: Instant, proposals: &Proposals) {
        if !self.window.is_empty() {
            self.window
                .release_up_to(now, proposals.last_settled_sequence());
        }
    }
}
