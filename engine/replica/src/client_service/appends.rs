//! The Produce pipeline. A request may first wait for an election (`held.rs`). It is then validated
//! (`checks.rs`), appended, and acknowledged after its commit (`produce.rs`).

use super::broker::Broker;
use super::checks::{Checks, ConnectionQueue};
use super::context::{Context, PendingRequests, Requester};
use super::held::HeldAppends;
use super::produce::Commits;
use crate::replica::{ReadId, Replica};
use crate::work::batch_check::{BatchCheck, CheckId, ValidationResults};
use crate::work::response::Answer;
use bytes::Bytes;
use quorate_raft::{Instant, Offset};
use quorate_wire::produce::ProduceRequest;
use std::mem::take;

#[derive(Default)]
pub(super) struct Appends {
    held: HeldAppends,
    checks: Checks,
    commits: Commits,
}

impl PendingRequests for Appends {
    fn needs_polling(&self) -> bool {
        self.held.len() > 0 || self.checks.has_ready() || self.commits.needs_polling()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.held.drop_closed_requests(is_gone);
        self.checks.drop_closed_requests(is_gone);
        self.commits.forget(is_gone);
    }

    fn deadline(&self) -> Option<Instant> {
        Instant::earliest([self.held.deadline(), self.commits.deadline()])
    }

    fn on_leadership_lost(
        &mut self,
        broker: &Broker,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) {
        self.commits.on_leadership_lost(broker, replica, responses);
    }
}

impl Appends {
    pub(super) fn len(&self) -> usize {
        self.commits.len() + self.held.len()
    }

    pub(super) fn has_uncommitted(&self) -> bool {
        self.commits.len() > 0
    }

    /// Validates and appends a Produce request, or queues it if it must wait for a worker thread or
    /// an election.
    pub(super) fn handle_produce(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
    ) {
        if let Some(queue) = self.checks.queue_of(requester) {
            return queue.push_back((requester, take(request)));
        }
        if !cx.broker.refuses_appends && self.held.must_wait(cx.now.instant, cx.replica) {
            return self.held.push(requester, take(request));
        }
        let rules = (cx.broker.options.rules, cx.replica.key_rules());
        // A non-leader rejects every batch, so validation is unnecessary.
        let validation = if cx.broker.takes_appends(cx.replica) {
            self.checks.check_inline(rules, request)
        } else {
            Some(ValidationResults::default())
        };
        match validation {
            Some(validation) => self.commits.produce(cx, requester, request, &validation),
            None => self.checks.dispatch_jobs(rules, requester, take(request)),
        }
    }

    pub(super) fn next_check(&mut self) -> Option<BatchCheck> {
        self.checks.next()
    }

    pub(super) fn on_checked(
        &mut self,
        cx: &mut Context,
        id: CheckId,
        mut request: ProduceRequest,
        validation: &ValidationResults,
    ) {
        let Some(ConnectionQueue { first, mut others }) = self.checks.finish(id) else {
            return;
        };
        if self.held.must_wait(cx.now.instant, cx.replica) {
            self.held.push(first, request);
        } else {
            self.commits.produce(cx, first, &mut request, validation);
        }
        while let Some((requester, mut request)) = others.pop_front() {
            self.handle_produce(cx, requester, &mut request);
            if let Some(queue) = self.checks.queue_of(first) {
                *queue = others;
                return;
            }
        }
    }

    /// Resumes the appends held during an election once the leader is known. Call this in every
    /// iteration.
    pub(super) fn serve_held(&mut self, cx: &mut Context) {
        let released = self
            .held
            .release(cx.now.instant, cx.replica, cx.broker.refuses_appends);
        if let Some(requests) = released {
            for (requester, mut request) in requests {
                self.handle_produce(cx, requester, &mut request);
            }
        }
    }

    pub(super) fn on_commit(&mut self, cx: &mut Context, high_watermark: Offset) {
        self.commits
            .on_commit(cx.replica.raft(), high_watermark, cx.responses);
    }

    pub(super) fn awaits_read(&self, id: ReadId) -> bool {
        self.commits.awaits_read(id)
    }

    pub(super) fn on_read(&mut self, cx: &mut Context, batches: Bytes) {
        self.commits.on_read(cx, batches);
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        self.commits.on_tick(cx);
    }
}
