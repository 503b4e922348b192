//! The caller's side of administrative calls. Each call sends a task to the leader (`tasks.rs`) and
//! completes once its effect is visible on this node.

use super::context::{Context, HOLD_MS};
use super::tasks::{DESCRIBE_PEERS, RAISE_VERSION, REFUSED_ERROR_CODE, SAVE_STATES, UNKNOWN_TASK};
use crate::call::Admin as Call;
use crate::error::Error;
use crate::peer::Peer;
use quorate_raft::{Instant, Offset};
use quorate_wire::propose::{AdminTask, ProposeResponse};

/// Delay before an administrative request is sent to the leader again.
const RETRY_DELAY_MS: u64 = 100;
const NO_SNAPSHOT: &str = "the state machine has no snapshot. Implement StateMachine::snapshot";

enum Stage {
    /// The administrative request is to be sent to the leader at the given time.
    Due(Instant),
    /// The administrative request is in flight, with the given request id and deadline.
    Sent(u64, Instant),
    /// The leader has executed the administrative request, and its log then ended at the given
    /// offset. The appended record may be uncommitted, so a leader change can still lose it.
    Appended(Offset),
}

struct Open {
    call: Call,
    called_at: Instant,
    deadline: Instant,
    stage: Stage,
    /// The last retriable error message from the leader.
    last_error: Option<String>,
    /// The number of times this call was sent to the leader without being rejected. Each such
    /// attempt may have appended a record.
    unrejected_attempts: u32,
    /// The number of snapshots that had already failed when the call was made. Only later failures
    /// fail the call.
    earlier_failures: u64,
}

impl Open {
    fn fail(&self, cause: String, stopped: Option<&Error>) {
        let is_raise = matches!(self.call, Call::RaiseVersion(..));
        self.call.caller().fail(match stopped {
            _ if is_raise && self.unrejected_attempts > 0 => Error::Unknown(cause),
            Some(stopped) => stopped.clone(),
            None if is_raise => Error::NotCommitted(cause),
            None => Error::Unavailable(cause),
        });
    }
}

/// The local state that determines whether an administrative call has taken effect.
pub(super) struct Effects {
    pub active_version: u16,
    /// Whether a captured state is still waiting to be written as a snapshot.
    pub is_saving: bool,
    /// The last offset at which the state machine declined to provide a snapshot.
    pub no_snapshot_at: Offset,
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
            last_error: None,
            unrejected_attempts: 0,
            earlier_failures: cx.replica.snapshot_failures().count,
        });
    }

    /// Schedules all pending administrative requests to be resent after a leader change. Executing
    /// a request twice is harmless.
    pub(super) fn on_leader_change(&mut self, now: Instant) {
        for open in &mut self.0 {
            open.stage = Stage::Due(now);
        }
    }

    /// Returns the next administrative request that is due to be sent to the leader, with its
    /// request id. Retries need no timer, because this method is polled periodically.
    pub(super) fn next_task(&mut self, cx: &mut Context) -> Option<(u64, AdminTask)> {
        let now = cx.now.instant;
        let is_due = |open: &&mut Open| match open.stage {
            Stage::Due(at) | Stage::Sent(_, at) => at <= now,
            Stage::Appended(_) => false,
        };
        let open = self.0.iter_mut().find(is_due)?;
        let id = cx.out.next_id();
        open.stage = Stage::Sent(id, now.plus_ms(2 * HOLD_MS));
        open.unrejected_attempts += 1;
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
        open.stage = Stage::Due(now.plus_ms(RETRY_DELAY_MS));
        let Some(mut response) = response else {
            return;
        };
        open.unrejected_attempts -= u32::from(response.results.is_empty());
        match (response.results.pop(), &open.call) {
            (Some(result), Call::Peers(caller)) => {
                caller.finish(Ok(result.peers.iter().map(Peer::of).collect()));
            }
            (Some(result), _) => {
                (open.stage, open.last_error) = (Stage::Appended(result.end), None)
            }
            (None, _) if response.error_code == REFUSED_ERROR_CODE => {
                open.fail(response.error_message.unwrap_or_default(), None);
            }
            (None, _) if response.error_code.is_none() => open.fail(UNKNOWN_TASK.to_owned(), None),
            (None, _) => open.last_error = response.error_message,
        }
        self.0.retain(|open| !open.call.caller().is_done());
    }

    /// Completes the calls that have taken effect on this node.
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
                    } else if effects.no_snapshot_at >= end {
                        caller.finish(Err(Error::Invalid(NO_SNAPSHOT.to_owned())));
                    } else if let Some(reason) = &failures.reason
                        && failures.count > open.earlier_failures
                    {
                        open.fail(reason.clone(), None);
                    } else if effects.is_saving {
                        // Saving a large state takes time, so extend the deadline.
                        open.deadline = open.deadline.max(cx.now.instant.plus_ms(HOLD_MS));
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|open| !open.call.caller().is_done());
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, cause: &str) -> Option<Instant> {
        for open in self.0.extract_if(.., |open| open.deadline <= now) {
            open.fail(open.last_error.as_deref().unwrap_or(cause).to_owned(), None);
        }
        self.0.iter().map(|open| open.deadline).min()
    }

    pub(super) fn close(&mut self, stopped: &Error) {
        for open in self.0.drain(..) {
            open.fail(stopped.to_string(), Some(stopped));
        }
    }

    /// Asserts that `unrejected_attempts` is nonzero for every call that is in flight or appended.
    /// Otherwise a call whose record is in the log could wrongly return `Error::NotCommitted`.
    pub(super) fn check_invariants(&self) {
        for open in &self.0 {
            assert!(matches!(open.stage, Stage::Due(_)) || open.unrejected_attempts > 0);
        }
    }
}
