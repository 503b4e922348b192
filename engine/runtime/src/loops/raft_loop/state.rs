//! Drives the agent of an embedded node's state machine.

use super::RaftLoop;
use super::alarm::DivergenceAlarm;
use crate::link::{APPLICATION_STOP_REASON, RaftLoopChannels};
use crate::thread_group;
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_replica::replica::Replica;
use quorate_state::driver::{Agent, StateMachineSpec};
use std::path::Path;
use std::sync::atomic::Ordering;

/// Maximum number of application calls per iteration, so that votes and Fetches are not starved.
const APP_CALLS_PER_ITERATION: usize = 2048;
/// Time that a graceful stop waits for open calls while there is a leader.
const DRAIN_TIMEOUT_MS: u64 = 3_000;
const LEADERLESS_DRAIN_TIMEOUT_MS: u64 = 1_000;
/// Polling interval while draining open calls, whose completion does not wake the loop.
const DRAIN_POLL_INTERVAL_MS: u64 = 2;

/// The raft loop's side of an embedded state machine: the agent that handles calls, and its queues.
pub(crate) struct StateMachineHost {
    pub driver: Agent,
    channels: RaftLoopChannels,
    divergence_alarm: DivergenceAlarm,
    /// The start time of a graceful stop's drain phase, and the time of the next poll.
    drain_timers: Option<(Instant, Instant)>,
}

impl StateMachineHost {
    pub(crate) fn new(mut driver: Agent, channels: RaftLoopChannels, dir: &Path) -> Self {
        Self {
            divergence_alarm: DivergenceAlarm::restore_from_disk(dir, &mut driver),
            driver,
            channels,
            drain_timers: None,
        }
    }

    pub(super) fn next_deadline(&self, replica: &Replica) -> Option<Instant> {
        let look_at = self.drain_timers.map(|(_, look_at)| look_at);
        Instant::earliest([self.driver.deadline(replica), look_at])
    }

    /// Returns whether shutdown may proceed, because all open calls have finished or the drain
    /// timed out.
    fn is_drained(&mut self, now: Instant, has_leader: bool) -> bool {
        let since = self.drain_timers.map_or(now, |(since, _)| since);
        let limit_ms = if has_leader {
            DRAIN_TIMEOUT_MS
        } else {
            LEADERLESS_DRAIN_TIMEOUT_MS
        };
        self.driver
            .set_shutdown_deadline(since.plus_ms(DRAIN_TIMEOUT_MS));
        let has_calls =
            self.driver.has_pending_calls() || !self.channels.shared.queued_calls.is_empty();
        let waits = has_calls && now.ms_since(since) < limit_ms;
        self.drain_timers = waits.then(|| (since, now.plus_ms(DRAIN_POLL_INTERVAL_MS)));
        !waits
    }
}

impl RaftLoop {
    /// Feeds application calls and apply results to the state machine's agent, and executes its
    /// output.
    #[inline(never)]
    pub(super) fn drive_state_machine(&mut self, now: Now) {
        let Some(mut state) = self.state_machine.take() else {
            return;
        };
        let StateMachineHost {
            driver,
            channels,
            divergence_alarm,
            ..
        } = &mut *state;
        divergence_alarm.sync_alarm_files(driver, &self.quorum_member.replica);
        if thread_group::is_stopping() {
            // Another thread has panicked. It may be the one that would close the log.
            self.quorum_member.fail(now);
        }
        let is_leaving = self.quorum_member.stage() != Stage::Running;
        let replica = &mut self.quorum_member.replica;
        while let Some(report) = channels.shared.apply_results.pop() {
            driver.on_applier_report(now, replica, report);
        }
        for call in
            std::iter::from_fn(|| channels.shared.queued_calls.pop()).take(APP_CALLS_PER_ITERATION)
        {
            driver.on_application_call(now, replica, call);
        }
        if !channels.shared.queued_calls.is_empty() {
            channels.shared.wake_raft_loop();
        }
        while let Some(observer) = channels.shared.observers_to_invite.pop() {
            replica.announce_leader_to_observer(now, observer);
        }
        driver.run_iteration(now, replica, is_leaving);
        // Even an empty batch wakes the apply thread for local reads.
        if !driver.outbox.applier_tasks.is_empty() || !driver.outbox.local_reads.is_empty() {
            for read in driver.outbox.local_reads.drain(..) {
                channels.shared.local_reads.push(read);
            }
            let spare = channels
                .shared
                .recycled_apply_batches
                .pop()
                .unwrap_or_default();
            // The apply thread exits early only after a panic.
            let _ = channels
                .apply_sender
                .send(std::mem::replace(&mut driver.outbox.applier_tasks, spare));
        }
        for (forward, deadline) in driver.outbox.requests_to_leader.drain(..) {
            self.peers.forward(
                &mut self.ring,
                now.instant,
                forward.leader,
                (forward.id, deadline),
                forward.request,
            );
        }
        driver
            .outbox
            .responses
            .drain(..)
            .for_each(|mut answer| self.send_response(&mut answer));
        if let Some(reason) = driver.stop_reason() {
            self.stop_with_reason(now, reason);
        } else if let Some(begun) = channels
            .startup_promise
            .take_if(|_| driver.is_startup_load_done())
        {
            begun.finish(Ok(()));
        }
        if self.quorum_member.stage() != Stage::Running {
            state.drain_timers = None;
        } else if state.channels.shared.is_stopping.load(Ordering::Acquire) {
            let has_leader = state
                .channels
                .shared
                .apply_progress
                .status()
                .leader
                .is_some();
            if state.is_drained(now.instant, has_leader) {
                self.quorum_member.stop(now);
            }
        }
        self.state_machine = Some(state);
    }

    /// Stops a plain server whose log belongs to a state machine, since it could neither snapshot
    /// nor protect that log.
    pub(super) fn stop_if_state_machine_missing(&mut self, now: Now) {
        let log = self
            .quorum_member
            .replica
            .derived_state()
            .filter(|_| self.state_machine.is_none());
        if let Some(Err(reason)) =
            log.map(|log| StateMachineSpec::check_log_compatibility(None, log))
        {
            self.stop_with_reason(now, &reason);
        }
    }

    /// Stops a node that has replicated users or ACL rules, but has no access control.
    pub(super) fn stop_if_access_control_missing(&mut self, now: Now) {
        if let Err(error) = self
            .quorum_member
            .service
            .check_access_control_enabled(&self.quorum_member.replica)
        {
            self.stop_with_reason(now, &error.to_string());
        }
    }

    /// Stops the node gracefully for `reason`. The log is intact, so leadership is transferred and
    /// the log is closed normally.
    pub(super) fn stop_with_reason(&mut self, now: Now, reason: &str) {
        if self.stop_reason.is_none() {
            tracing::error!("the node stops: {reason}");
            self.stop_reason = Some(reason.to_owned());
            self.quorum_member.stop(now);
        }
    }

    /// Fails the application calls that are still open at shutdown.
    pub(super) fn fail_open_application_calls(&mut self) {
        if let Some(mut state) = self
            .state_machine
            .take()
            .filter(|_| !thread_group::is_stopping())
        {
            state.driver.close(
                self.fatal_error
                    .as_ref()
                    .map_or(APPLICATION_STOP_REASON.to_owned(), ToString::to_string),
            );
        }
    }
}
