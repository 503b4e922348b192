//! Admission control for this node's proposals.
//!
//! Proposals wait in call order until the flow control window has capacity (`window.rs`) and the
//! state machine version they need is active. A queued proposal has not left the node, so any
//! failure here guarantees that it was not committed. Under overload, rejecting a proposal here is
//! therefore better than letting it time out later with an unknown outcome.
//!
//! Each node has its own window. A limit at the leader would leave the outcome of rejected
//! proposals unknown, and would let one node crowd out the others.

use super::context::{Context, Leadership};
use super::pace::Pace;
use super::proposals::{Open, Proposals};
use super::reads::Reads;
use super::versions::Versions;
use super::window::{self, Window};
use crate::error::Error;
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// Time that a committed proposal may stay unapplied before `apply` is considered the bottleneck.
const APPLY_IS_LIMIT_MS: u64 = 200;
/// The number of nodes assumed to propose at this node's rate when estimating the apply backlog.
const ASSUMED_PROPOSER_COUNT: u64 = 3;
const TOO_SLOW: &str = "the state machine applies commands more slowly than they arrive. Lower \
                        the proposal rate, or make apply faster";

/// The stage of the check whether the state machine version that a proposal requires is active.
///
/// The check works like a linearizable read, so that a node with a stale log does not wrongly
/// reject the proposal.
#[derive(Clone, Copy)]
enum VersionCheck {
    /// No check is needed, because the version is active or will be activated automatically.
    Needless,
    /// Waiting for the leader to confirm the read with this sequence number.
    Round(u64),
    /// Waiting until the log up to this offset has been queued for the state machine.
    Log(Offset),
}

struct Waiting {
    open: Open,
    needs_version: u16,
    check: VersionCheck,
    /// The time from which the proposal is rejected if the state machine is overloaded. It lies
    /// halfway through the proposal's timeout, which leaves the other half for committing and
    /// applying.
    overload_deadline: Instant,
}

/// How far this node and the other voters have applied the log. Flow control uses this to decide
/// whether to accept more proposals.
pub(super) struct ApplyProgress {
    pub own: Pace,
    /// The applied offset of the median voter, if known. A majority of the voters has applied no
    /// further than this offset.
    pub majority_applied: Option<Offset>,
    /// The offset up to which batches have been queued for the local state machine.
    pub queued_end: Offset,
}

#[derive(Default)]
pub(super) struct Admission {
    waiting: VecDeque<Waiting>,
    pub window: Window,
    /// When to check again whether queued proposals can proceed. Polling is needed because applying
    /// a batch does not wake the event loop.
    pub retry_at: Option<Instant>,
    /// Whether the first queued proposal is waiting for other voters to apply earlier proposals.
    pub awaits_majority: bool,
    /// The shutdown deadline, if the node is stopping.
    pub stops_at: Option<Instant>,
}

impl Admission {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn take(
        &mut self,
        cx: &Context,
        open: Open,
        needs_version: u16,
        versions: &Versions,
        reads: &mut Reads,
    ) {
        if let Some(error) = open.fencing_error(Leadership::of(cx.raft())) {
            return open.caller.fail(error);
        }
        let oldest = cx.setup.spec.oldest_version.unwrap_or(1);
        let check = if needs_version > versions.active.max(oldest) {
            VersionCheck::Round(reads.enqueue(None))
        } else {
            VersionCheck::Needless
        };
        let now = cx.now.instant;
        self.waiting.push_back(Waiting {
            overload_deadline: Instant(now.0 + (open.deadline.0 - now.0) / 2),
            needs_version: needs_version.max(oldest),
            check,
            open,
        });
    }

    /// Admits or rejects queued proposals in order, stopping at the first that must wait.
    pub(super) fn release(
        &mut self,
        cx: &Context,
        states: &ApplyProgress,
        (versions, reads): (&Versions, &Reads),
        proposals: &mut Proposals,
    ) {
        let now = cx.now.instant;
        let own = states.own;
        let applied = states.majority_applied.unwrap_or(own.applied);
        self.window.advance(now, applied.min(own.applied));
        (self.retry_at, self.awaits_majority) = (None, false);
        let apply_ns = cx.progress.apply_ns();
        let base = window::base_window(apply_ns);
        while let Some(first) = self.waiting.front_mut() {
            // A proposal sent too late would time out with an unknown outcome. Other nodes add to
            // the backlog too.
            let open = (proposals.len() + self.window.len()) as u64;
            let work_ms = apply_ns.unwrap_or(0).saturating_mul(open) / 1_000_000;
            let deadline = first
                .open
                .deadline
                .min(self.stops_at.unwrap_or(Instant(u64::MAX)));
            let is_in_time =
                own.lag_ms + ASSUMED_PROPOSER_COUNT * work_ms <= deadline.ms_since(now);
            let refusal = if first.needs_version > versions.active.max(1) {
                let Some(refusal) = first.refuse_version(versions, reads, states.queued_end) else {
                    return;
                };
                Some(refusal)
            } else if is_in_time && self.window.has_capacity(base, proposals.len()) {
                None
            } else {
                let oldest = self.window.oldest();
                let waited_ms = oldest.map_or(0, |(_, at)| now.ms_since(at));
                let is_slow = !is_in_time || waited_ms >= APPLY_IS_LIMIT_MS;
                if !is_slow || now < first.overload_deadline {
                    self.retry_at = oldest.map(|_| now.plus_ms((waited_ms / 32).clamp(1, 20)));
                    self.awaits_majority = oldest.is_some_and(|(end, _)| end <= own.applied);
                    return;
                }
                Some(Error::NotCommitted(TOO_SLOW.to_owned()))
            };
            let Waiting { open, .. } = self.waiting.pop_front().expect("it was the first");
            match refusal {
                Some(error) => open.caller.fail(error),
                None => proposals.take(cx, open),
            }
        }
    }

    /// Fails the proposals whose `only_in_epoch` is an epoch that this node no longer leads.
    pub(super) fn on_leader_change(&mut self, view: Leadership) {
        self.waiting.retain(|Waiting { open, .. }| {
            let fence = open.fencing_error(view);
            fence.map(|error| open.caller.fail(error)).is_none()
        });
    }

    /// Fails the proposals that have timed out, and returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, error: &Error) -> Option<Instant> {
        self.waiting.retain(|Waiting { open, .. }| {
            if open.deadline <= now {
                open.caller.fail(error.clone());
            }
            open.deadline > now
        });
        self.waiting.iter().map(|one| one.open.deadline).min()
    }
}

impl Waiting {
    /// Returns a `NeedsVersion` error if the state machine version that this proposal requires was
    /// not active at the time of the call. Returns `None` until that is certain.
    fn refuse_version(&mut self, versions: &Versions, reads: &Reads, fed: Offset) -> Option<Error> {
        if let VersionCheck::Round(number) = self.check {
            self.check = VersionCheck::Log(reads.end_of(number)?);
        }
        let has_log = matches!(self.check, VersionCheck::Log(end) if end <= fed);
        let active = versions.known_queued_version()?;
        (has_log && active < self.needs_version).then_some(Error::NeedsVersion {
            needed: self.needs_version,
            active,
        })
    }
}
