//! The Produce pipeline. A request may first wait for an election (`held.rs`). It is then validated
//! (`checks.rs`), waits if it is bulk (`bulk_appends.rs`), is appended, and is acknowledged after
//! its commit (`produce.rs`). Each stage keeps the order of a connection's requests.

use super::broker::Broker;
use super::bulk_appends::BulkAppends;
use super::checks::{BatchValidator, ConnectionQueue};
use super::context::{Context, PendingRequests, Requester};
use super::held::HeldAppends;
use super::produce::CommitQueue;
use crate::replica::{ReadId, Replica};
use crate::work::batch_check::{BatchCheck, BatchJobId, ValidationResults};
use crate::work::response::Answer;
use bytes::Bytes;
use quorate_raft::{Instant, Offset};
use quorate_wire::produce::ProduceRequest;
use std::mem::take;

/// The bytes of waiting requests that one iteration appends, so that votes and Fetches get a turn.
const RESUMED_BYTES_PER_ITERATION: usize = 1024 * 1024;

#[derive(Default)]
pub(super) struct ProducePipeline {
    held_appends: HeldAppends,
    validator: BatchValidator,
    bulk_appends: BulkAppends,
    commit_queue: CommitQueue,
}

impl PendingRequests for ProducePipeline {
    fn needs_polling(&self) -> bool {
        self.held_appends.len() > 0
            || self.validator.has_ready_jobs()
            || self.bulk_appends.may_be_ready()
            || self.commit_queue.needs_polling()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.held_appends.drop_disconnected_requests(is_gone);
        self.validator.drop_disconnected_requests(is_gone);
        self.bulk_appends.drop_disconnected_requests(is_gone);
        self.commit_queue.forget(is_gone);
    }

    fn deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.held_appends.deadline(),
            self.bulk_appends.deadline(),
            self.commit_queue.deadline(),
        ])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.bulk_appends.on_leadership_lost();
        self.commit_queue
            .on_leadership_lost(broker, replica, responses);
    }
}

impl ProducePipeline {
    pub(super) fn new(connection_allowance_bytes: usize) -> Self {
        Self {
            bulk_appends: BulkAppends::new(connection_allowance_bytes),
            ..Self::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.commit_queue.len() + self.held_appends.len() + self.bulk_appends.len()
    }

    pub(super) fn has_uncommitted_appends(&self) -> bool {
        self.commit_queue.len() > 0
    }

    /// Validates and appends a Produce request, or queues it if it must wait for a worker thread or
    /// an election.
    pub(super) fn handle_produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
    ) {
        if let Some(queue) = self.validator.connection_queue_mut(requester) {
            return queue.push_back((requester, take(request)));
        }
        if !cx.broker.refuses_appends
            && self
                .held_appends
                .must_hold_append(cx.now.instant, cx.replica)
        {
            return self.held_appends.push(requester, take(request));
        }
        // A non-leader rejects every batch, so validation is unnecessary.
        let batch_rules = cx.broker.options.batch_rules;
        if cx.broker.accepts_appends(cx.replica) && batch_rules.may_have_batch_to_validate(request)
        {
            return self.validate_and_produce(cx, requester, request);
        }
        self.append_or_queue(cx, requester, request, &mut ValidationResults::default());
    }

    /// Appends a validated request, unless it must wait as bulk or for the key index.
    #[inline(always)]
    fn append_or_queue(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        validation: &mut ValidationResults,
    ) {
        // The size of a compressed request says nothing about the number of its keys.
        let awaits_index = is_key_index_busy(cx)
            && (cx.replica.is_indexing_large_batch() || validation.memory_bytes() > 0);
        if !awaits_index && (self.bulk_appends).admit_as_small(cx.replica.raft(), &requester) {
            self.commit_queue
                .produce(cx, requester, request, validation);
        } else {
            self.append_or_queue_bulk(cx, requester, request, validation);
        }
    }

    #[inline(never)]
    fn append_or_queue_bulk(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        validation: &mut ValidationResults,
    ) {
        let now = cx.now.instant;
        if self.bulk_appends.has_room(now, &requester) && !is_key_index_busy(cx) {
            self.append_bulk(cx, requester, request, validation);
        } else {
            self.bulk_appends
                .push(now, requester, take(request), take(validation));
        }
    }

    fn append_bulk(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
        validation: &ValidationResults,
    ) {
        let end_before = cx.replica.raft().log_end_offset();
        self.commit_queue
            .produce(cx, requester, request, validation);
        let end = cx.replica.raft().log_end_offset();
        // A rejected request or a duplicate takes no room.
        if end > end_before {
            self.bulk_appends
                .on_appended(cx.now.instant, end, requester.origin.frame_bytes);
        }
    }

    /// Appends the waiting bulk requests for which the window has room, or rejects all of them if
    /// this node no longer accepts appends. During a leadership transfer they keep waiting.
    pub(super) fn resume_bulk_appends(&mut self, cx: &mut Context) {
        if self.bulk_appends.len() == 0 {
            return;
        }
        let now = cx.now.instant;
        if !cx.broker.refuses_appends
            && self
                .held_appends
                .is_leader_transfer_pending(now, cx.replica)
        {
            return self.bulk_appends.pause(now);
        }
        let rejects_all = !cx.broker.accepts_appends(cx.replica);
        let mut bytes = 0;
        while (rejects_all || bytes < RESUMED_BYTES_PER_ITERATION && !is_key_index_busy(cx))
            && let Some(mut append) = self.bulk_appends.next_ready(now, rejects_all)
        {
            bytes += append.requester.origin.frame_bytes;
            self.append_bulk(
                cx,
                append.requester,
                &mut append.request,
                &append.validation,
            );
        }
    }

    /// Handles a request with a batch that is large, or must be decompressed or rewritten.
    #[inline(never)]
    fn validate_and_produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
    ) {
        let rules = (
            cx.broker.options.batch_rules,
            cx.replica.key_validation_rules(),
        );
        let may_validate = self.bulk_appends.may_validate_more();
        let inline = may_validate.then(|| self.validator.validate_inline(rules, request));
        match inline.flatten() {
            Some(mut validation) => self.append_or_queue(cx, requester, request, &mut validation),
            None => self.validator.enqueue_job(rules, requester, take(request)),
        }
    }

    pub(super) fn next_validation_job(&mut self) -> Option<BatchCheck> {
        let may_validate = self.bulk_appends.may_validate_more();
        may_validate.then(|| self.validator.next_job())?
    }

    /// Renews the budget for validation on the raft loop. Call this at the end of every iteration.
    #[inline]
    pub(super) fn end_iteration(&mut self) {
        self.validator.renew_inline_budget();
    }

    pub(super) fn on_validated(
        &mut self,
        cx: &mut Context,
        id: BatchJobId,
        mut request: ProduceRequest,
        mut validation: ValidationResults,
    ) {
        let Some(ConnectionQueue {
            validating_requester,
            mut waiting_requests,
        }) = self.validator.finish_job(id)
        else {
            return;
        };
        if self
            .held_appends
            .must_hold_append(cx.now.instant, cx.replica)
        {
            self.held_appends.push(validating_requester, request);
        } else {
            self.append_or_queue(cx, validating_requester, &mut request, &mut validation);
        }
        while let Some((requester, mut request)) = waiting_requests.pop_front() {
            self.handle_produce(cx, requester, &mut request);
            if let Some(queue) = self.validator.connection_queue_mut(validating_requester) {
                *queue = waiting_requests;
                return;
            }
        }
    }

    /// Resumes the appends held during an election once the leader is known. Call this in every
    /// iteration.
    pub(super) fn resume_held_appends(&mut self, cx: &mut Context) {
        let released =
            self.held_appends
                .release(cx.now.instant, cx.replica, cx.broker.refuses_appends);
        if let Some(requests) = released {
            for (requester, mut request) in requests {
                self.handle_produce(cx, requester, &mut request);
            }
        }
    }

    pub(super) fn on_commit(&mut self, cx: &mut Context, high_watermark: Offset) {
        self.bulk_appends.on_commit(cx.now.instant, high_watermark);
        self.commit_queue
            .on_commit(cx.replica.raft(), high_watermark, cx.responses);
    }

    pub(super) fn awaits_disk_read(&self, id: ReadId) -> bool {
        self.commit_queue.awaits_disk_read(id)
    }

    pub(super) fn on_disk_read(&mut self, cx: &mut Context, batches: Bytes) {
        self.commit_queue.on_disk_read(cx, batches);
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        self.commit_queue.on_tick(cx);
    }
}

/// Returns whether appends have to wait for the key index. A rejection never waits.
#[inline]
fn is_key_index_busy(cx: &Context) -> bool {
    cx.replica.is_key_index_busy() && cx.broker.accepts_appends(cx.replica)
}
