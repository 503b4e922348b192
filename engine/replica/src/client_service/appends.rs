//! The Produce pipeline. A request may first wait for an election (`held.rs`). It is then validated
//! (`checks.rs`), appended, and acknowledged after its commit (`produce.rs`).

use super::broker::Broker;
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

#[derive(Default)]
pub(super) struct ProducePipeline {
    held_appends: HeldAppends,
    validator: BatchValidator,
    commit_queue: CommitQueue,
}

impl PendingRequests for ProducePipeline {
    fn needs_polling(&self) -> bool {
        self.held_appends.len() > 0
            || self.validator.has_ready_jobs()
            || self.commit_queue.needs_polling()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.held_appends.drop_disconnected_requests(is_gone);
        self.validator.drop_disconnected_requests(is_gone);
        self.commit_queue.forget(is_gone);
    }

    fn deadline(&self) -> Option<Instant> {
        Instant::earliest([self.held_appends.deadline(), self.commit_queue.deadline()])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.commit_queue
            .on_leadership_lost(broker, replica, responses);
    }
}

impl ProducePipeline {
    pub(super) fn len(&self) -> usize {
        self.commit_queue.len() + self.held_appends.len()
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
        self.commit_queue
            .produce(cx, requester, request, &ValidationResults::default());
    }

    /// Handles a request with a batch that must be decompressed or rewritten.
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
        match self.validator.validate_inline(rules, request) {
            Some(validation) => self
                .commit_queue
                .produce(cx, requester, request, &validation),
            None => self.validator.enqueue_job(rules, requester, take(request)),
        }
    }

    pub(super) fn next_validation_job(&mut self) -> Option<BatchCheck> {
        self.validator.next_job()
    }

    pub(super) fn on_validated(
        &mut self,
        cx: &mut Context,
        id: BatchJobId,
        mut request: ProduceRequest,
        validation: &ValidationResults,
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
            self.commit_queue
                .produce(cx, validating_requester, &mut request, validation);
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
