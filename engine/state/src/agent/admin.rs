//! The caller's side of administrative calls. Each call sends a task to the leader (`tasks.rs`) and
//! completes once its effect is visible on this node.

use super::context::{Context, MAJORITY_WAIT_TIMEOUT_MS};
use super::tasks::{
    NON_RETRIABLE_ERROR_CODE, TASK_DESCRIBE_PEERS, TASK_RAISE_VERSION, TASK_SNAPSHOT_ALL_NODES,
    UNKNOWN_TASK_MESSAGE,
};
use crate::call::AdminCall as Call;
use crate::error::Error;
use crate::peer::Peer;
use quorate_raft::{Instant, Offset};
use quorate_wire::propose::{AdminTask, ProposeResponse};

/// Delay before an administrative request is sent to the leader again.
const RETRY_DELAY_MS: u64 = 100;
const SNAPSHOT_UNSUPPORTED_MESSAGE: &str =
    "the state machine has no snapshot. Implement StateMachine::snapshot";

enum AdminCallStage {
    /// The administrative request is to be sent to the leader at the given time.
    Due(Instant),
    /// The administrative request is in flight, with the given request id and deadline.
    Sent(u64, Instant),
    /// The leader has executed the administrative request, and its log then ended at the given
    /// offset. The appended record may be uncommitted, so a leader change can still lose it.
    Appended(Offset),
}

struct PendingAdminCall {
    call: Call,
    called_at: Instant,
    deadline: Instant,
    stage: AdminCallStage,
    /// The last retriable error message from the leader.
    last_error: Option<String>,
    /// The number of times this call was sent to the leader without being rejected. Each such
    /// attempt may have appended a record.
    possibly_appended_attempts: u32,
    /// The number of snapshots that had already failed when the call was made. Only later failures
    /// fail the call.
    snapshot_failures_at_start: u64,
}

impl PendingAdminCall {
    fn fail(&self, cause: String, stopped: Option<&Error>) {
        let is_raise = matches!(self.call, Call::RaiseVersion(..));
        self.call.result_promise().fail(match stopped {
            _ if is_raise && self.possibly_appended_attempts > 0 => Error::Unknown(cause),
            Some(stopped) => stopped.clone(),
            None if is_raise => Error::NotCommitted(cause),
            None => Error::Unavailable(cause),
        });
    }
}

/// The local state that determines whether an administrative call has taken effect.
pub(super) struct AdminCompletionState {
    pub active_version: u16,
    /// Whether a captured state is still waiting to be written as a snapshot.
    pub is_writing_snapshot: bool,
    /// The last offset at which the state machine declined to provide a snapshot.
    pub snapshot_declined_offset: Offset,
}

#[derive(Default)]
pub(super) struct AdminCalls(Vec<PendingAdminCall>);

impl AdminCalls {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn enqueue_call(&mut self, cx: &Context, call: Call, deadline: Instant) {
        let now = cx.now.instant;
        self.0.push(PendingAdminCall {
            call,
            called_at: now,
            deadline,
            stage: AdminCallStage::Due(now),
            last_error: None,
            possibly_appended_attempts: 0,
            snapshot_failures_at_start: cx.replica.snapshot_failures().count,
        });
    }

    /// Schedules all pending administrative requests to be resent after a leader change. Executing
    /// a request twice is harmless.
    pub(super) fn on_leader_change(&mut self, now: Instant) {
        for open in &mut self.0 {
            open.stage = AdminCallStage::Due(now);
        }
    }

    /// Returns the next administrative request that is due to be sent to the leader, with its
    /// request id. Retries need no timer, because this method is polled periodically.
    pub(super) fn next_request_to_send(&mut self, cx: &mut Context) -> Option<(u64, AdminTask)> {
        let now = cx.now.instant;
        let is_due = |open: &&mut PendingAdminCall| match open.stage {
            AdminCallStage::Due(at) | AdminCallStage::Sent(_, at) => at <= now,
            AdminCallStage::Appended(_) => false,
        };
        let open = self.0.iter_mut().find(is_due)?;
        let id = cx.outbox.next_request_id();
        open.stage = AdminCallStage::Sent(id, now.plus_ms(2 * MAJORITY_WAIT_TIMEOUT_MS));
        open.possibly_appended_attempts += 1;
        let (kind, version) = match open.call {
            Call::RaiseVersion(version, _) => (TASK_RAISE_VERSION, version),
            Call::Snapshot(_) => (TASK_SNAPSHOT_ALL_NODES, 0),
            Call::Peers(_) => (TASK_DESCRIBE_PEERS, 0),
        };
        let waited_ms = now.ms_since(open.called_at).try_into().unwrap_or(i32::MAX);
        let task = AdminTask {
            kind,
            version,
            waited_ms,
        };
        Some((id, task))
    }

    fn index_of_request(&self, id: u64) -> Option<usize> {
        let mut all = self.0.iter();
        all.position(|open| matches!(open.stage, AdminCallStage::Sent(sent, _) if sent == id))
    }

    pub(super) fn awaits_response(&self, id: u64) -> bool {
        self.index_of_request(id).is_some()
    }

    pub(super) fn on_response(&mut self, now: Instant, id: u64, response: Option<ProposeResponse>) {
        let place = self.index_of_request(id).expect("the response is awaited");
        let open = &mut self.0[place];
        open.stage = AdminCallStage::Due(now.plus_ms(RETRY_DELAY_MS));
        let Some(mut response) = response else {
            return;
        };
        open.possibly_appended_attempts -= u32::from(response.results.is_empty());
        match (response.results.pop(), &open.call) {
            (Some(result), Call::Peers(caller)) => {
                caller.finish(Ok(result.peers.iter().map(Peer::from_peer_state).collect()));
            }
            (Some(result), _) => {
                (open.stage, open.last_error) = (AdminCallStage::Appended(result.end), None)
            }
            (None, _) if response.error_code == NON_RETRIABLE_ERROR_CODE => {
                open.fail(response.error_message.unwrap_or_default(), None);
            }
            (None, _) if response.error_code.is_none() => {
                open.fail(UNKNOWN_TASK_MESSAGE.to_owned(), None)
            }
            (None, _) => open.last_error = response.error_message,
        }
        self.0.retain(|open| !open.call.result_promise().is_done());
    }

    /// Completes the calls that have taken effect on this node.
    pub(super) fn complete_finished_calls(&mut self, cx: &Context, effects: &AdminCompletionState) {
        let saved = cx.replica.snapshot().map(|info| info.id.offset);
        for open in &mut self.0 {
            match (&open.call, &open.stage) {
                (Call::RaiseVersion(version, caller), _) if *version <= effects.active_version => {
                    caller.finish(Ok(()));
                }
                (Call::Snapshot(caller), &AdminCallStage::Appended(end)) => {
                    let failures = cx.replica.snapshot_failures();
                    if let Some(saved) = saved.filter(|saved| *saved >= end) {
                        caller.finish(Ok(saved.0.cast_unsigned()));
                    } else if effects.snapshot_declined_offset >= end {
                        caller.finish(Err(Error::Invalid(SNAPSHOT_UNSUPPORTED_MESSAGE.to_owned())));
                    } else if let Some(reason) = &failures.reason
                        && failures.count > open.snapshot_failures_at_start
                    {
                        open.fail(reason.clone(), None);
                    } else if effects.is_writing_snapshot {
                        // Saving a large state takes time, so extend the deadline.
                        open.deadline = open
                            .deadline
                            .max(cx.now.instant.plus_ms(MAJORITY_WAIT_TIMEOUT_MS));
                    }
                }
                _ => {}
            }
        }
        self.0.retain(|open| !open.call.result_promise().is_done());
    }

    /// Fails the calls that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_calls(&mut self, now: Instant, cause: &str) -> Option<Instant> {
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

    /// Asserts that `possibly_appended_attempts` is nonzero for every call that is in flight or
    /// appended. Otherwise a call whose record is in the log could wrongly return
    /// `Error::NotCommitted`.
    pub(super) fn check_invariants(&self) {
        for open in &self.0 {
            assert!(
                matches!(open.stage, AdminCallStage::Due(_)) || open.possibly_appended_attempts > 0
            );
        }
    }
}
