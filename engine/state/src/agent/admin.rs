//! The calls of this node that administer the quorum. Each asks the leader for a task (`tasks.rs`),
//! and waits until this node has its effect.

use super::context::{Context, HOLD_MS};
use super::tasks::{DESCRIBE_PEERS, RAISE_VERSION, REFUSED, SAVE_STATES, UNKNOWN_TASK};
use crate::call::Admin as Call;
use crate::error::Error;
use crate::peer::Peer;
use quorate_raft::{Instant, Offset};
use quorate_wire::propose::{AdminTask, ProposeResponse};

/// The pause before the leader is asked again.
const AGAIN_MS: u64 = 100;
const NO_SNAPSHOT: &str = "the state has no snapshot. Implement StateMachine::snapshot";

enum Stage {
    /// The leader is asked at this time.
    Due(Instant),
    /// The id of the request, and when it is given up.
    Sent(u64, Instant),
    /// The log has the task's record before this offset, unless the leader changes.
    Appended(Offset),
}

struct Open {
    call: Call,
    called_at: Instant,
    deadline: Instant,
    stage: Stage,
    /// The leader's last reason for a delay.
    trouble: Option<String>,
    /// The requests that were not refused. Each may have left a record in a log.
    unrefused: u32,
    /// The snapshots that had failed before this call.
    earlier_failures: u64,
}

impl Open {
    fn fail(&self, cause: String, stopped: Option<&Error>) {
        let is_raise = matches!(self.call, Call::RaiseVersion(..));
        self.call.caller().fail(match stopped {
            _ if is_raise && self.unrefused > 0 => Error::Unknown(cause),
            Some(stopped) => stopped.clone(),
            None if is_raise => Error::NotCommitted(cause),
            None => Error::Unavailable(cause),
        });
    }
}

/// The facts of this node that calls wait for.
pub(super) struct Effects {
    pub active_version: u16,
    /// A view of the state waits for its snapshot.
    pub is_saving: bool,
    /// The last offset at which the state has given no view.
    pub viewless_at: Offset,
}

#[derive(Default)]
pub(super) struct Admin(Vec<Open>);

impl Admin {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn take(&mut self, cx: &Context, call: Call, deadline: Instant) {
        let now = cx.now.instant;
        self.0.push(Open {
            call,
            called_at: now,
            deadline,
            stage: Stage::Due(now),
            trouble: None,
            unrefused: 0,
            earlier_failures: cx.replica.snapshot_failures().count,
        });
    }

    /// All tasks go to the next leader. Doing one twice does no harm.
    pub(super) fn on_view(&mut self, now: Instant) {
        for open in &mut self.0 {
            open.stage = Stage::Due(now);
        }
    }

    /// The next task for the leader, with the id of its request. Ticks bring the later ones.
    pub(super) fn next_task(&mut self, cx: &mut Context) -> Option<(u64, AdminTask)> {
        let now = cx.now.instant;
        let is_due = |open: &&mut Open| match open.stage {
            Stage::Due(at) | Stage::Sent(_, at) => at <= now,
            Stage::Appended(_) => false,
        };
        let open = self.0.iter_mut().find(is_due)?;
        let id = cx.out.next_id();
        open.stage = Stage::Sent(id, now.plus_ms(2 * HOLD_MS));
        open.unrefused += 1;
        let (kind, version) = match open.call {
            Call::RaiseVersion(version, _) => (RAISE_VERSION, version),
            Call::Snapshot(_) => (SAVE_STATES, 0),
            Call::Peers(_) => (DESCRIBE_PEERS, 0),
        };
        let waited_ms = now.ms_since(open.called_at).try_into().unwrap_or(i32::MAX);
        let task = AdminTask {
            kind,
            version,
            waited_ms,
        };
        Some((id, task))
    }

    fn place_of(&self, id: u64) -> Option<usize> {
        let mut all = self.0.iter();
        all.position(|open| matches!(open.stage, Stage::Sent(sent, _) if sent == id))
    }

    pub(super) fn awaits(&self, id: u64) -> bool {
        self.place_of(id).is_some()
    }

    pub(super) fn on_response(&mut self, now: Instant, id: u64, response: Option<ProposeResponse>) {
        let place = self.place_of(id).expect("the response is awaited");
        let open = &mut self.0[place];
        open.stage = Stage::Due(now.plus_ms(AGAIN_MS));
        let Some(mut response) = response else {
            return;
        };
        open.unrefused -= u32::from(response.results.is_empty());
        match (response.results.pop(), &open.call) {
            (Some(result), Call::Peers(caller)) => {
                caller.finish(Ok(result.peers.iter().map(Peer::of).collect()));
            }
            (Some(result), _) => (open.stage, open.trouble) = (Stage::Appended(result.end), None),
            (None, _) if response.error_code == REFUSED => {
                open.fail(response.error_message.unwrap_or_default(), None);
            }
            (None, _) if response.error_code.is_none() => open.fail(UNKNOWN_TASK.to_owned(), None),
            (None, _) => open.trouble = response.error_message,
        }
        self.0.retain(|open| !open.call.caller().is_done());
    }

    /// Ends the calls whose effects this node has.
    pub(super) fn finish(&mut self, cx: &Context, effects: &Effects) {
        let saved = cx.replica.snapshot().map(|info| info.id.offset);
        for open in &mut self.0 {
            match (&open.call, &open.stage) {
                (Call::RaiseVersion(version, caller), _) if *version <= effects.active_version => {
                    caller.finish(Ok(()));
                }
                (Call::Snapshot(caller), &Stage::Appended(end)) => {
                    let failures = cx.replica.snapshot_failures();
                    if let Some(saved) = saved.filter(|saved| *saved >= end) {
                        caller.finish(Ok(saved.0.cast_unsigned()));
                    } else if effects.viewless_at >= end {
                        caller.finish(Err(Error::Invalid(NO_SNAPSHOT.to_owned())));
                    } else if let Some(reason) = &failures.reason
                        && failures.count > open.earlier_failures
                    {
                        open.fail(reason.clone(), None);
                    } else if effects.is_saving {
                        // A large state takes its time.
                        open.deadline = open.deadline.max(cx.now.instant.plus_ms(HOLD_MS));
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|open| !open.call.caller().is_done());
    }

    /// Ends those whose time is over. Returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, cause: &str) -> Option<Instant> {
        for open in self.0.extract_if(.., |open| open.deadline <= now) {
            open.fail(open.trouble.as_deref().unwrap_or(cause).to_owned(), None);
        }
        self.0.iter().map(|open| open.deadline).min()
    }

    pub(super) fn close(&mut self, stopped: &Error) {
        for open in self.0.drain(..) {
            open.fail(stopped.to_string(), Some(stopped));
        }
    }
}
