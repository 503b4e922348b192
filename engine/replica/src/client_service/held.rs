//! Holds Produce requests during a leadership transfer.
//!
//! A transfer takes a few milliseconds. Rejecting appends immediately would send clients looking
//! for a leader that does not exist yet, and most of them back off before they try again. So the
//! requests wait until the outcome is known. They are then redirected to the new leader in arrival
//! order, or served if this node remains the leader.

use super::context::Requester;
use crate::replica::Replica;
use quorate_raft::{Instant, Role};
use quorate_wire::produce::ProduceRequest;
use std::collections::VecDeque;

/// Maximum time that an append waits for a new leader. It is reached only if elections fail.
const NEW_LEADER_WAIT_MAX_MS: u64 = 1_000;

/// Appends held during a leadership transfer. The connections' request budget bounds their size.
#[derive(Default)]
pub(super) struct HeldAppends {
    /// When to stop holding appends. Set from the start of a transfer until a leader is known.
    hold_deadline: Option<Instant>,
    /// The held requests. Validation results are not kept, because another node may end up serving
    /// them.
    requests: VecDeque<(Requester, ProduceRequest)>,
}

impl HeldAppends {
    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.hold_deadline.filter(|_| !self.requests.is_empty())
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.requests.retain(|(requester, _)| !is_gone(*requester));
    }

    pub(super) fn push(&mut self, requester: Requester, request: ProduceRequest) {
        self.requests.push_back((requester, request));
    }

    /// Returns whether a new append must be held, either for a new leader or behind earlier
    /// appends.
    pub(super) fn must_hold_append(&mut self, now: Instant, replica: &Replica) -> bool {
        !self.requests.is_empty() || self.is_leader_transfer_pending(now, replica)
    }

    /// Takes the held appends once they need not wait any longer. If `is_leaving`, the node is
    /// shutting down and releases them at once.
    pub(super) fn release(
        &mut self,
        now: Instant,
        replica: &Replica,
        is_leaving: bool,
    ) -> Option<VecDeque<(Requester, ProduceRequest)>> {
        let waits = !is_leaving && self.is_leader_transfer_pending(now, replica);
        (!waits && !self.requests.is_empty()).then(|| std::mem::take(&mut self.requests))
    }

    /// Returns whether a leadership transfer from this node is still undecided and has not timed
    /// out.
    pub(super) fn is_leader_transfer_pending(&mut self, now: Instant, replica: &Replica) -> bool {
        let raft = replica.raft();
        // The leader may resign in the same step in which it starts the transfer.
        if raft.is_handing_over() || raft.role() == Role::Resigned {
            let until = now.plus_ms(NEW_LEADER_WAIT_MAX_MS);
            return now < *self.hold_deadline.get_or_insert(until);
        }
        let is_decided = match raft.role() {
            Role::Leader | Role::Follower => true,
            _ => self.hold_deadline.is_none_or(|until| until <= now),
        };
        if is_decided {
            self.hold_deadline = None;
        }
        !is_decided
    }
}
