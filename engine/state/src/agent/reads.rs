//! Implements linearizable reads, and tracks the calls that are queued at the applier.
//!
//! As in Raft's ReadIndex, a read waits for a leadership confirmation round that began after the
//! call. The round yields a high watermark, and the read runs once the state has reached it. One
//! round covers all reads that are waiting when it starts.
//!
//! Reads have increasing sequence numbers, and `confirmed <= asked <= last`. Only the reads above
//! `confirmed` are waiting for a round.

use super::context::Context;
use crate::error::Error;
use crate::order::{Order, Query, Step};
use crate::pending::Caller;
use quorate_raft::{Instant, Offset, Round};
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct Read {
    pub query: Query,
    pub deadline: Instant,
    pub caller: Arc<dyn Caller>,
}

#[derive(Default)]
pub(super) struct Reads {
    /// Reads waiting for leadership confirmation, with their sequence numbers in ascending order.
    unconfirmed: VecDeque<(u64, Read)>,
    last: u64,
    /// The sequence number of the last read for which a read index has been requested from the
    /// leader.
    last_requested_sequence: u64,
    confirmed: u64,
    /// The highest read index (leader-confirmed high watermark) received so far.
    confirmed_end: Offset,
    /// This leader's pending checks that a majority still follows it, each with the sequence number
    /// of the last read that waits for the check.
    rounds: VecDeque<(Round, u64)>,
    /// Reads that wait for the state machine to catch up, each with the offset that must be applied
    /// first.
    awaiting_apply: VecDeque<(Offset, Read)>,
    /// The first read index (leader-confirmed high watermark) received after startup. The node has
    /// caught up once it reaches this offset.
    pub first_end: Option<Offset>,
}

impl Reads {
    /// Queues a linearizable read and returns its sequence number. Passing `None` requests a read
    /// index from the leader without running a read.
    pub(super) fn enqueue(&mut self, read: Option<Read>) -> u64 {
        self.last += 1;
        self.unconfirmed.extend(read.map(|read| (self.last, read)));
        self.last
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unconfirmed.is_empty() && self.awaiting_apply.is_empty()
    }

    /// Returns the offset that must be applied before the read with sequence number `number` may
    /// run, or `None` if the leader has not provided that offset yet.
    pub(super) fn end_of(&self, number: u64) -> Option<Offset> {
        assert!(number <= self.last, "the read has been queued");
        (number <= self.confirmed).then_some(self.confirmed_end)
    }

    /// Asserts the invariants that can be checked in constant time. This runs in every loop
    /// iteration, even in release builds.
    pub(super) fn assert_invariants(&self) {
        assert!(
            self.confirmed <= self.last_requested_sequence
                && self.last_requested_sequence <= self.last
        );
        let first = self.unconfirmed.front().map(|(number, _)| *number);
        assert!(first.is_none_or(|first| first > self.confirmed));
        assert!(
            self.rounds
                .back()
                .is_none_or(|(_, last)| *last <= self.last_requested_sequence)
        );
        let newest = self.awaiting_apply.back().map(|(end, _)| *end);
        assert!(newest.is_none_or(|end| end <= self.confirmed_end));
    }

    /// Makes all reads that still lack a read index request it again, because the requests in
    /// flight may be lost.
    pub(super) fn retry_read_index(&mut self) {
        self.last_requested_sequence = self.confirmed;
        self.rounds.clear();
    }

    /// Returns the sequence number of the newest read if any read has yet to request a read index.
    /// The caller must then make that request, because the reads are now marked as requested.
    pub(super) fn next_read_index_request(&mut self) -> Option<u64> {
        (std::mem::replace(&mut self.last_requested_sequence, self.last) < self.last)
            .then_some(self.last)
    }

    pub(super) fn on_confirmed(&mut self, last: u64, committed: Offset) {
        assert!(
            last <= self.last_requested_sequence,
            "a round confirms only reads before it"
        );
        self.confirmed = self.confirmed.max(last);
        self.confirmed_end = self.confirmed_end.max(committed);
        self.first_end.get_or_insert(committed);
        while let Some((_, read)) = self.unconfirmed.pop_front_if(|(number, _)| *number <= last) {
            self.awaiting_apply.push_back((committed, read));
        }
    }

    pub(super) fn confirm_as_leader(&mut self, cx: &mut Context) {
        if let Some(last) = self.next_read_index_request() {
            self.rounds
                .extend(cx.replica.begin_round(cx.now).map(|round| (round, last)));
        }
        while let Some(committed) = cx.committed_as_leader()
            && let Some((_, last)) = self
                .rounds
                .pop_front_if(|(round, _)| cx.raft().is_confirmed(*round))
        {
            self.on_confirmed(last, committed);
        }
    }

    /// Removes and returns the next waiting read, if its read index is at most `end`.
    pub(super) fn next_ready(&mut self, end: Offset) -> Option<Read> {
        self.awaiting_apply
            .pop_front_if(|(needed, _)| *needed <= end)
            .map(|(_, read)| read)
    }

    /// Fails the reads that have timed out, and returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, error: &Error) -> Option<Instant> {
        while let Some((_, read)) = self
            .awaiting_apply
            .pop_front_if(|(_, read)| read.deadline <= now)
        {
            read.caller.fail(error.clone());
        }
        while let Some((_, read)) = self
            .unconfirmed
            .pop_front_if(|(_, read)| read.deadline <= now)
        {
            read.caller.fail(error.clone());
        }
        let first = self.awaiting_apply.front().map(|(_, read)| read.deadline);
        first.or(self.unconfirmed.front().map(|(_, read)| read.deadline))
    }

    /// Checks the counters and queue order, and that only a leader has leadership checks pending.
    pub(super) fn check_invariants(&self, leads: bool) {
        self.assert_invariants();
        assert!(leads || self.rounds.is_empty());
        assert!(self.rounds.iter().is_sorted_by(|a, b| a.1 < b.1));
        assert!(self.unconfirmed.iter().is_sorted_by(|a, b| a.0 < b.0));
        assert!(
            self.awaiting_apply
                .iter()
                .all(|(end, _)| *end <= self.confirmed_end)
        );
        assert_eq!(self.first_end.is_some(), self.confirmed > 0);
    }
}

/// Calls that are queued for the state machine's thread, tracked so that they can time out while
/// that thread is busy.
#[derive(Default)]
pub(super) struct RunningCalls(VecDeque<(Instant, bool, Arc<dyn Caller>)>);

impl RunningCalls {
    pub(super) fn add_proposal(&mut self, deadline: Instant, caller: Arc<dyn Caller>) {
        self.0.push_back((deadline, true, caller));
    }

    pub(super) fn start_read(&mut self, cx: &mut Context, read: Read) {
        cx.out.order(Step::Read(read.query));
        self.0.push_back((read.deadline, false, read.caller));
    }

    /// Queues a non-linearizable read for the state machine, ahead of any queued batches.
    pub(super) fn start_local_read(&mut self, cx: &mut Context, read: Read) {
        cx.out.local_reads.push(Order(Step::Read(read.query)));
        self.0.push_back((read.deadline, false, read.caller));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn forget_finished(&mut self) {
        while self
            .0
            .pop_front_if(|(.., caller)| caller.is_done())
            .is_some()
        {}
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn expire(
        &mut self,
        now: Instant,
        cause: &str,
        of_reads: &Error,
    ) -> Option<Instant> {
        self.0.retain(|(deadline, is_proposal, caller)| {
            if *deadline <= now {
                caller.fail(if *is_proposal {
                    Error::Unknown(format!("the proposal is committed, but {cause}"))
                } else {
                    of_reads.clone()
                });
            }
            !caller.is_done()
        });
        self.0.iter().map(|(deadline, ..)| *deadline).min()
    }
}
