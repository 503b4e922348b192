//! Appends that come while the leader hands over: they wait, and then they are served or sent on.
//!
//! A hand-over takes some milliseconds. To refuse appends at once would send clients looking for a
//! leader that is not there yet, and most of them pause before they look again. Whoever waits is
//! told who leads, in the order in which it asked, or is served if this leader stays.

use super::context::Requester;
use crate::replica::Replica;
use quorate_raft::{Instant, Role};
use quorate_wire::produce::ProduceRequest;
use std::collections::VecDeque;

/// How long an append waits for a leader at most. Nobody stands that long unless elections fail.
const HOLD_MAX_MS: u64 = 1_000;

/// The appends that wait. Bounded as all that gets no response: by the connections' budget.
#[derive(Default)]
pub(super) struct Held {
    /// Until when at most; `None` unless a hand-over is under way, or over without a new leader.
    until: Option<Instant>,
    /// Unchecked: what was checked before a hand-over may be another node's to check.
    requests: VecDeque<(Requester, ProduceRequest)>,
}

impl Held {
    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.until.filter(|_| !self.requests.is_empty())
    }

    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.requests.retain(|(requester, _)| !is_gone(*requester));
    }

    pub(super) fn push(&mut self, requester: Requester, request: ProduceRequest) {
        self.requests.push_back((requester, request));
    }

    /// Whether an append has to wait: for a leader, or for those that came before it.
    pub(super) fn must_wait(&mut self, now: Instant, replica: &Replica) -> bool {
        !self.requests.is_empty() || self.is_open(now, replica)
    }

    /// The appends that need not wait any more. `is_leaving`: this node will not lead again.
    pub(super) fn release(
        &mut self,
        now: Instant,
        replica: &Replica,
        is_leaving: bool,
    ) -> Option<VecDeque<(Requester, ProduceRequest)>> {
        let waits = !is_leaving && self.is_open(now, replica);
        (!waits && !self.requests.is_empty()).then(|| std::mem::take(&mut self.requests))
    }

    /// Whether it is open who leads next, because this node hands over.
    fn is_open(&mut self, now: Instant, replica: &Replica) -> bool {
        let raft = replica.raft();
        // It may resign in the very moment in which it begins to hand over.
        if raft.is_handing_over() || raft.role() == Role::Resigned {
            let until = now.plus_ms(HOLD_MAX_MS);
            return now < *self.until.get_or_insert(until);
        }
        let is_decided = match raft.role() {
            Role::Leader | Role::Follower => true,
            _ => self.until.is_none_or(|until| until <= now),
        };
        if is_decided {
            self.until = None;
        }
        !is_decided
    }
}
