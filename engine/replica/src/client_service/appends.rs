//! The way of a Produce request: it may wait for a leader (`held.rs`), is checked (`checks.rs`),
//! and is appended and waits for its commit (`produce.rs`).

use super::broker::Broker;
use super::checks::{Checks, Line};
use super::context::{Context, Requester, Waits};
use super::held::Held;
use super::produce::Commits;
use crate::replica::Replica;
use crate::work::batch_check::{BatchCheck, CheckId, Verdicts};
use crate::work::response::Answer;
use quorate_raft::{Instant, Offset};
use quorate_wire::produce::ProduceRequest;
use std::mem::take;

#[derive(Default)]
pub(super) struct Appends {
    held: Held,
    checks: Checks,
    commits: Commits,
}

impl Waits for Appends {
    fn needs_each_turn(&self) -> bool {
        self.held.len() > 0 || self.checks.has_ready() || self.commits.needs_each_turn()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.held.forget(is_gone);
        self.checks.forget(is_gone);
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

    /// A Produce came in: it is checked and appended, or gets in line, or waits for a leader.
    pub(super) fn take(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
    ) {
        if let Some(line) = self.checks.line_of(requester) {
            return line.push_back((requester, take(request)));
        }
        if !cx.broker.refuses_appends && self.held.must_wait(cx.now.instant, cx.replica) {
            return self.held.push(requester, take(request));
        }
        let rules = (cx.broker.options.rules, cx.replica.key_rules());
        // A node that does not lead refuses every batch, whatever is in it.
        let verdicts = match cx.broker.takes_appends(cx.replica) {
            true => self.checks.at_once(rules, request),
            false => Some(Verdicts::default()),
        };
        match verdicts {
            Some(verdicts) => self.commits.produce(cx, requester, request, &verdicts),
            None => self.checks.hand_out(rules, requester, take(request)),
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
        verdicts: &Verdicts,
    ) {
        let Some(Line { first, mut others }) = self.checks.finish(id) else {
            return;
        };
        match self.held.must_wait(cx.now.instant, cx.replica) {
            true => self.held.push(first, request),
            false => self.commits.produce(cx, first, &mut request, verdicts),
        }
        while let Some((requester, mut request)) = others.pop_front() {
            self.take(cx, requester, &mut request);
            if let Some(line) = self.checks.line_of(first) {
                *line = others;
                return;
            }
        }
    }

    /// Serves the appends that waited, once it is known who leads. Call it in each turn.
    pub(super) fn serve_held(&mut self, cx: &mut Context) {
        let released = self
            .held
            .release(cx.now.instant, cx.replica, cx.broker.refuses_appends);
        if let Some(requests) = released {
            for (requester, mut request) in requests {
                self.take(cx, requester, &mut request);
            }
        }
    }

    pub(super) fn on_commit(&mut self, cx: &mut Context, high_watermark: Offset) {
        self.commits
            .on_commit(cx.replica.raft(), high_watermark, cx.responses);
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        self.commits.on_tick(cx);
    }
}
