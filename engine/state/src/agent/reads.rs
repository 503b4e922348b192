//! Implements linearizable reads, and tracks the calls that are queued at the applier.
//!
//! As in Raft's ReadIndex, a read waits for a leadership confirmation round that began after the
//! call. The round yields a high watermark, and the read runs once the state has reached it. One
//! round covers all reads that are waiting when it starts.
//!
//! Reads have increasing sequence numbers, and
//! `last_confirmed_sequence <= last_requested_sequence <= last_assigned_sequence`. Only the reads
//! above `last_confirmed_sequence` are waiting for a round.

use super::context::Context;
use crate::error::Error;
use crate::order::{ApplierTask, ApplierTaskKind, ReadCallback};
use crate::pending::AnyPromise;
use quorate_raft::{ConfirmationRound, Instant, Offset};
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct PendingRead {
    pub query: ReadCallback,
    pub deadline: Instant,
    pub result_promise: Arc<dyn AnyPromise>,
}

#[derive(Default)]
pub(super) struct LinearizableReads {
    /// Reads waiting for leadership confirmation, with their sequence numbers in ascending order.
    awaiting_read_index: VecDeque<(u64, PendingRead)>,
    last_assigned_sequence: u64,
    /// The sequence number of the last read for which a read index has been requested from the
    /// leader.
    last_requested_sequence: u64,
    last_confirmed_sequence: u64,
    /// The highest read index (leader-confirmed high watermark) received so far.
    highest_read_index: Offset,
    /// This leader's pending checks that a majority still follows it, each with the sequence number
    /// of the last read that waits for the check.
    confirmation_rounds: VecDeque<(ConfirmationRound, u64)>,
    /// Reads that wait for the state machine to catch up, each with the offset that must be applied
    /// first.
    awaiting_apply: VecDeque<(Offset, PendingRead)>,
    /// The first read index (leader-confirmed high watermark) received after startup. The node has
    /// caught up once it reaches this offset.
    pub first_read_index: Option<Offset>,
}

impl LinearizableReads {
    /// Queues a linearizable read and returns its sequence number. Passing `None` requests a read
    /// index from the leader without running a read.
    pub(super) fn enqueue(&mut self, read: Option<PendingRead>) -> u64 {
        self.last_assigned_sequence += 1;
        self.awaiting_read_index
            .extend(read.map(|read| (self.last_assigned_sequence, read)));
        self.last_assigned_sequence
    }

    pub(super) fn is_empty(&self) -> bool {
        self.awaiting_read_index.is_empty() && self.awaiting_apply.is_empty()
    }

    /// Returns the offset that must be applied before the read with sequence number `number` may
    /// run, or `None` if the leader has not provided that offset yet.
    pub(super) fn read_index_for_sequence(&self, number: u64) -> Option<Offset> {
        assert!(
            number <= self.last_assigned_sequence,
            "the read has been queued"
        );
        (number <= self.last_confirmed_sequence).then_some(self.highest_read_index)
    }

    /// Asserts the invariants that can be checked in constant time. This runs in every loop
    /// iteration, even in release builds.
    pub(super) fn assert_invariants(&self) {
        assert!(
            self.last_confirmed_sequence <= self.last_requested_sequence
                && self.last_requested_sequence <= self.last_assigned_sequence
        );
        let first = self.awaiting_read_index.front().map(|(number, _)| *number);
        assert!(first.is_none_or(|first| first > self.last_confirmed_sequence));
        assert!(
            self.confirmation_rounds
                .back()
                .is_none_or(|(_, last)| *last <= self.last_requested_sequence)
        );
        let newest = self.awaiting_apply.back().map(|(end, _)| *end);
        assert!(newest.is_none_or(|end| end <= self.highest_read_index));
    }

    /// Makes all reads that still lack a read index request it again, because the requests in
    /// flight may be lost.
    pub(super) fn retry_read_index(&mut self) {
        self.last_requested_sequence = self.last_confirmed_sequence;
        self.confirmation_rounds.clear();
    }

    /// Returns the sequence number of the newest read if any read has yet to request a read index.
    /// The caller must then make that request, because the reads are now marked as requested.
    pub(super) fn next_read_index_request(&mut self) -> Option<u64> {
        (std::mem::replace(
            &mut self.last_requested_sequence,
            self.last_assigned_sequence,
        ) < self.last_assigned_sequence)
            .then_some(self.last_assigned_sequence)
    }

    pub(super) fn on_read_index_confirmed(&mut self, last: u64, committed: Offset) {
        assert!(
            last <= self.last_requested_sequence,
            "a round confirms only reads before it"
        );
        self.last_confirmed_sequence = self.last_confirmed_sequence.max(last);
        self.highest_read_index = self.highest_read_index.max(committed);
        self.first_read_index.get_or_insert(committed);
        while let Some((_, read)) = self
            .awaiting_read_index
            .pop_front_if(|(number, _)| *number <= last)
        {
            self.awaiting_apply.push_back((committed, read));
        }
    }

    pub(super) fn confirm_read_index_as_leader(&mut self, cx: &mut Context) {
        if let Some(last) = self.next_read_index_request() {
            self.confirmation_rounds.extend(
                cx.replica
                    .begin_confirmation_round(cx.now)
                    .map(|round| (round, last)),
            );
        }
        while let Some(committed) = cx.high_watermark_if_leader()
            && let Some((_, last)) = self
                .confirmation_rounds
                .pop_front_if(|(round, _)| cx.raft().is_leadership_confirmed(*round))
        {
            self.on_read_index_confirmed(last, committed);
        }
    }

    /// Removes and returns the next waiting read, if its read index is at most `end`.
    pub(super) fn next_ready_read(&mut self, end: Offset) -> Option<PendingRead> {
        self.awaiting_apply
            .pop_front_if(|(needed, _)| *needed <= end)
            .map(|(_, read)| read)
    }

    /// Fails the reads that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_reads(&mut self, now: Instant, error: &Error) -> Option<Instant> {
        while let Some((_, read)) = self
            .awaiting_apply
            .pop_front_if(|(_, read)| read.deadline <= now)
        {
            read.result_promise.fail(error.clone());
        }
        while let Some((_, read)) = self
            .awaiting_read_index
            .pop_front_if(|(_, read)| read.deadline <= now)
        {
            read.result_promise.fail(error.clone());
        }
        let first = self.awaiting_apply.front().map(|(_, read)| read.deadline);
        first.or(self
            .awaiting_read_index
            .front()
            .map(|(_, read)| read.deadline))
    }

    /// Checks the counters and queue order, and that only a leader has leadership checks pending.
    pub(super) fn check_invariants(&self, leads: bool) {
        self.assert_invariants();
        assert!(leads || self.confirmation_rounds.is_empty());
        assert!(
            self.confirmation_rounds
                .iter()
                .is_sorted_by(|a, b| a.1 < b.1)
        );
        assert!(
            self.awaiting_read_index
                .iter()
                .is_sorted_by(|a, b| a.0 < b.0)
        );
        assert!(
            self.awaiting_apply
                .iter()
                .all(|(end, _)| *end <= self.highest_read_index)
        );
        assert_eq!(
            self.first_read_index.is_some(),
            self.last_confirmed_sequence > 0
        );
    }
}

/// Calls that are queued for the state machine's thread, tracked so that they can time out while
/// that thread is busy.
#[derive(Default)]
pub(super) struct CallsInApplier(VecDeque<(Instant, bool, Arc<dyn AnyPromise>)>);

impl CallsInApplier {
    pub(super) fn add_proposal(&mut self, deadline: Instant, caller: Arc<dyn AnyPromise>) {
        self.0.push_back((deadline, true, caller));
    }

    pub(super) fn start_read(&mut self, cx: &mut Context, read: PendingRead) {
        cx.outbox
            .queue_applier_task(ApplierTaskKind::Read(read.query));
        self.0
            .push_back((read.deadline, false, read.result_promise));
    }

    /// Queues a non-linearizable read for the state machine, ahead of any queued batches.
    pub(super) fn start_local_read(&mut self, cx: &mut Context, read: PendingRead) {
        cx.outbox
            .local_reads
            .push(ApplierTask(ApplierTaskKind::Read(read.query)));
        self.0
            .push_back((read.deadline, false, read.result_promise));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn remove_finished_calls(&mut self) {
        while self
            .0
            .pop_front_if(|(.., caller)| caller.is_done())
            .is_some()
        {}
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_calls(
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
