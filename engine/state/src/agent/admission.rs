//! Proposals wait here, in the order of their calls, for room in the window and for their version.
//! They have not left this node, so each refusal is certain.

use super::context::{Context, View};
use super::pace::Pace;
use super::proposals::{Open, Proposals};
use super::reads::Reads;
use super::versions::Versions;
use super::window::{self, Window};
use crate::error::Error;
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// A committed proposal that counts for this time shows that `apply` is the limit.
const APPLY_IS_LIMIT_MS: u64 = 200;
/// This number of nodes may propose as much as this one.
const SHARING_NODES: u64 = 3;
const TOO_SLOW: &str = "the state machine applies commands more slowly than they arrive. Propose \
                        less, or make apply faster";

/// A refusal must rest on a log that is at least as new as the call, like a read.
#[derive(Clone, Copy)]
enum VersionCheck {
    /// The quorum has the version, or will raise it by itself.
    Needless,
    /// It waits for the round of the read with this number.
    Round(u64),
    /// It waits until the applier has this offset.
    Log(Offset),
}

struct Waiting {
    open: Open,
    needs_version: u16,
    check: VersionCheck,
    /// Half of its timeout. The rest is for its commit and for `apply`.
    gives_up_at: Instant,
}

/// The facts of a turn by which proposals pass.
pub(super) struct Progression {
    pub own: Pace,
    /// The states of a majority have not come further.
    pub majority_applied: Option<Offset>,
    /// The applier has orders up to here.
    pub fed: Offset,
}

#[derive(Default)]
pub(super) struct Admission {
    waiting: VecDeque<Waiting>,
    pub window: Window,
    /// When to look at the states again. Their progress wakes no loop.
    pub retry_at: Option<Instant>,
    /// The first proposal waits for the states of other nodes.
    pub awaits_majority: bool,
    /// The node stops at this time at the latest.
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
        if let Some(error) = open.fence(View::of(cx.raft())) {
            return open.caller.fail(error);
        }
        let oldest = cx.setup.spec.oldest_version.unwrap_or(1);
        let check = match needs_version > versions.active.max(oldest) {
            true => VersionCheck::Round(reads.take(None)),
            false => VersionCheck::Needless,
        };
        let now = cx.now.instant;
        self.waiting.push_back(Waiting {
            gives_up_at: Instant(now.0 + (open.deadline.0 - now.0) / 2),
            needs_version: needs_version.max(oldest),
            check,
            open,
        });
    }

    /// Passes on or refuses the first proposals, until one must wait.
    pub(super) fn release(
        &mut self,
        cx: &Context,
        states: &Progression,
        (versions, reads): (&Versions, &Reads),
        proposals: &mut Proposals,
    ) {
        let (now, own) = (cx.now.instant, states.own);
        let applied = states.majority_applied.unwrap_or(own.applied);
        self.window.advance(now, applied.min(own.applied));
        (self.retry_at, self.awaits_majority) = (None, false);
        let apply_ns = cx.progress.apply_ns();
        let base = window::base(apply_ns);
        while let Some(first) = self.waiting.front_mut() {
            // A proposal that is sent too late ends as unknown. Other nodes add to the work.
            let open = (proposals.len() + self.window.len()) as u64;
            let work_ms = apply_ns.unwrap_or(0).saturating_mul(open) / 1_000_000;
            let deadline = first
                .open
                .deadline
                .min(self.stops_at.unwrap_or(Instant(u64::MAX)));
            let is_in_time = own.lag_ms + SHARING_NODES * work_ms <= deadline.ms_since(now);
            let refusal = if first.needs_version > versions.active.max(1) {
                let Some(refusal) = first.refuse_version(versions, reads, states.fed) else {
                    return;
                };
                Some(refusal)
            } else if is_in_time && self.window.has_room(base, proposals.len()) {
                None
            } else {
                let oldest = self.window.oldest();
                let waited_ms = oldest.map_or(0, |(_, at)| now.ms_since(at));
                let is_slow = !is_in_time || waited_ms >= APPLY_IS_LIMIT_MS;
                if !is_slow || now < first.gives_up_at {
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

    /// Ends the proposals that needed a leadership which is over.
    pub(super) fn on_view(&mut self, view: View) {
        self.waiting.retain(|Waiting { open, .. }| {
            let fence = open.fence(view);
            fence.map(|error| open.caller.fail(error)).is_none()
        });
    }

    /// Ends those whose time is over. Returns the next deadline.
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
    /// The refusal, once it is certain that the quorum lacked the version at the time of the call.
    fn refuse_version(&mut self, versions: &Versions, reads: &Reads, fed: Offset) -> Option<Error> {
        if let VersionCheck::Round(number) = self.check {
            self.check = VersionCheck::Log(reads.end_of(number)?);
        }
        let has_log = matches!(self.check, VersionCheck::Log(end) if end <= fed);
        let active = versions.exact()?;
        (has_log && active < self.needs_version).then_some(Error::NeedsVersion {
            needed: self.needs_version,
            active,
        })
    }
}
