//! Drives the agent of an embedded node's state machine.

use super::RaftLoop;
use super::alarm::Alarm;
use crate::link::{LoopEnd, STOPPED_BY_PROGRAM};
use crate::thread_group;
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_replica::replica::Replica;
use quorate_state::driver::{Agent, Spec};
use std::path::Path;
use std::sync::atomic::Ordering;

/// Maximum number of application calls per iteration, so that votes and Fetches are not starved.
const CALLS_PER_ITERATION: usize = 2048;
/// Time that a graceful stop waits for open calls while there is a leader.
const DRAIN_MS: u64 = 3_000;
const DRAIN_WITHOUT_LEADER_MS: u64 = 1_000;
/// Polling interval while draining open calls, whose completion does not wake the loop.
const DRAIN_POLL_MS: u64 = 2;

/// The raft loop's side of an embedded state machine: the agent that handles calls, and its queues.
pub(crate) struct State {
    pub agent: Agent,
    end: LoopEnd,
    alarm: Alarm,
    /// The start time of a graceful stop's drain phase, and the time of the next poll.
    draining: Option<(Instant, Instant)>,
}

impl State {
    pub(crate) fn new(mut agent: Agent, end: LoopEnd, dir: &Path) -> Self {
        Self {
            alarm: Alarm::resume(dir, &mut agent),
            agent,
            end,
            draining: None,
        }
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Option<Instant> {
        let look_at = self.draining.map(|(_, look_at)| look_at);
        Instant::earliest([self.agent.deadline(replica), look_at])
    }

    /// Returns whether shutdown may proceed, because all open calls have finished or the drain
    /// timed out.
    fn is_drained(&mut self, now: Instant, has_leader: bool) -> bool {
        let since = self.draining.map_or(now, |(since, _)| since);
        let limit_ms = if has_leader {
            DRAIN_MS
        } else {
            DRAIN_WITHOUT_LEADER_MS
        };
        self.agent.stop_by(since.plus_ms(DRAIN_MS));
        let has_calls = self.agent.has_open_calls() || !self.end.link.calls.is_empty();
        let waits = has_calls && now.ms_since(since) < limit_ms;
        self.draining = waits.then(|| (since, now.plus_ms(DRAIN_POLL_MS)));
        !waits
    }
}

impl RaftLoop {
    /// Feeds application calls and apply results to the state machine's agent, and executes its
    /// output.
    #[inline(never)]
    pub(super) fn drive_state_machine(&mut self, now: Now) {
        let Some(mut state) = self.state.take() else {
            return;
        };
        let State {
            agent, end, alarm, ..
        } = &mut *state;
        alarm.sync_alarm_files(agent, &self.member.replica);
        if thread_group::is_stopping() {
            // Another thread has panicked. It may be the one that would close the log.
            self.member.fail(now);
        }
        let is_leaving = self.member.stage() != Stage::Running;
        let replica = &mut self.member.replica;
        while let Some(report) = end.link.apply_results.pop() {
            agent.on_report(now, replica, report);
        }
        for call in std::iter::from_fn(|| end.link.calls.pop()).take(CALLS_PER_ITERATION) {
            agent.on_call(now, replica, call);
        }
        if !end.link.calls.is_empty() {
            end.link.wake_loop();
        }
        while let Some(observer) = end.link.observers_to_invite.pop() {
            replica.invite(now, observer);
        }
        agent.turn(now, replica, is_leaving);
        // Even an empty batch wakes the apply thread for local reads.
        if !agent.out.orders.is_empty() || !agent.out.local_reads.is_empty() {
            for read in agent.out.local_reads.drain(..) {
                end.link.local_reads.push(read);
            }
            let spare = end.link.spare_orders.pop().unwrap_or_default();
            // The apply thread exits early only after a panic.
            let _ = end
                .orders
                .send(std::mem::replace(&mut agent.out.orders, spare));
        }
        for (forward, deadline) in agent.out.forwards.drain(..) {
            self.peers.forward(
                &mut self.ring,
                now.instant,
                forward.leader,
                (forward.id, deadline),
                forward.request,
            );
        }
        agent
            .out
            .answers
            .drain(..)
            .for_each(|mut answer| self.send_response(&mut answer));
        if let Some(reason) = agent.closed() {
            self.refuse_to_run(now, reason);
        } else if let Some(begun) = end.startup_promise.take_if(|_| agent.has_begun()) {
            begun.finish(Ok(()));
        }
        if self.member.stage() != Stage::Running {
            state.draining = None;
        } else if state.end.link.is_stopping.load(Ordering::Acquire) {
            let has_leader = state.end.link.progress.status().leader.is_some();
            if state.is_drained(now.instant, has_leader) {
                self.member.stop(now);
            }
        }
        self.state = Some(state);
    }

    /// Stops a plain server whose log belongs to a state machine, since it could neither snapshot
    /// nor protect that log.
    pub(super) fn check_plain_log(&mut self, now: Now) {
        let log = self
            .member
            .replica
            .derived_state()
            .filter(|_| self.state.is_none());
        if let Some(Err(reason)) = log.map(|log| Spec::check(None, log)) {
            self.refuse_to_run(now, &reason);
        }
    }

    /// Stops a node that has replicated users or ACL rules, but has no access control.
    pub(super) fn check_protection(&mut self, now: Now) {
        if let Err(error) = self.member.service.check_protection(&self.member.replica) {
            self.refuse_to_run(now, &error.to_string());
        }
    }

    /// Stops the node gracefully for `reason`. The log is intact, so leadership is transferred and
    /// the log is closed normally.
    pub(super) fn refuse_to_run(&mut self, now: Now, reason: &str) {
        if self.stop_reason.is_none() {
            tracing::error!("the node stops: {reason}");
            self.stop_reason = Some(reason.to_owned());
            self.member.stop(now);
        }
    }

    /// Fails the application calls that are still open at shutdown.
    pub(super) fn close_state(&mut self) {
        if let Some(mut state) = self.state.take().filter(|_| !thread_group::is_stopping()) {
            state.agent.close(
                self.failure
                    .as_ref()
                    .map_or(STOPPED_BY_PROGRAM.to_owned(), ToString::to_string),
            );
        }
    }
}
