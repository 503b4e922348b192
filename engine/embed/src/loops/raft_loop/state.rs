//! Drives the agent of an embedded node's state machine.

use super::RaftLoop;
use super::alarm::Alarm;
use crate::crew;
use crate::link::{LoopEnd, STOPPED_BY_PROGRAM};
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_replica::replica::Replica;
use quorate_state::driver::{Agent, Spec};
use std::path::Path;
use std::sync::atomic::Ordering;

/// Calls of the program in one turn, so that votes and Fetches get theirs.
const CALLS_PER_TURN: usize = 2048;
/// A stop waits this long for the open calls, or for a leader that could serve them.
const DRAIN_MS: u64 = 3_000;
const DRAIN_WITHOUT_LEADER_MS: u64 = 1_000;
/// The end of a call wakes no loop.
const DRAIN_LOOK_MS: u64 = 2;

/// The agent, and the queues around it.
pub(crate) struct State {
    pub agent: Agent,
    end: LoopEnd,
    alarm: Alarm,
    /// Since when a stop waits for the open calls, and when it looks again.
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

    /// Whether the open calls of a node that stops have ended, or have had their time.
    fn is_drained(&mut self, now: Instant, has_leader: bool) -> bool {
        let since = self.draining.map_or(now, |(since, _)| since);
        let limit_ms = match has_leader {
            true => DRAIN_MS,
            false => DRAIN_WITHOUT_LEADER_MS,
        };
        self.agent.stop_by(since.plus_ms(DRAIN_MS));
        let has_calls = self.agent.has_open_calls() || !self.end.link.calls.is_empty();
        let waits = has_calls && now.ms_since(since) < limit_ms;
        self.draining = waits.then(|| (since, now.plus_ms(DRAIN_LOOK_MS)));
        !waits
    }
}

impl RaftLoop {
    /// Passes calls and reports to the agent, and carries its work out.
    #[inline(never)]
    pub(super) fn serve_state(&mut self, now: Now) {
        let Some(mut state) = self.state.take() else {
            return;
        };
        let State {
            agent, end, alarm, ..
        } = &mut *state;
        alarm.follow(agent, &self.member.replica);
        if crew::is_over() {
            // Another thread has panicked. It may be the one that would close the log.
            self.member.fail(now);
        }
        let (is_leaving, replica) = (
            self.member.stage() != Stage::Running,
            &mut self.member.replica,
        );
        while let Some(report) = end.link.reports.pop() {
            agent.on_report(now, replica, report);
        }
        for call in std::iter::from_fn(|| end.link.calls.pop()).take(CALLS_PER_TURN) {
            agent.on_call(now, replica, call);
        }
        if !end.link.calls.is_empty() {
            end.link.wake_loop();
        }
        agent.turn(now, replica, is_leaving);
        // An empty list of orders wakes the thread of the state too.
        if !agent.out.orders.is_empty() || !agent.out.local_reads.is_empty() {
            for read in agent.out.local_reads.drain(..) {
                end.link.local_reads.push(read);
            }
            let spare = end.link.spare_orders.pop().unwrap_or_default();
            // The thread of the state ends early only with a panic.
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
            .for_each(|mut answer| self.hand_out(&mut answer));
        if let Some(reason) = agent.closed() {
            self.refuse_to_run(now, reason);
        } else if let Some(begun) = end.begun.take_if(|_| agent.has_begun()) {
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

    /// A node without a state machine could neither make its snapshots nor guard its log.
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

    /// The log is sound, so the node hands over and closes it as usual.
    fn refuse_to_run(&mut self, now: Now, reason: &str) {
        if self.refusal.is_none() {
            tracing::error!("the node stops: {reason}");
            self.refusal = Some(reason.to_owned());
            self.member.stop(now);
        }
    }

    /// Ends the calls that are still open.
    pub(super) fn close_state(&mut self) {
        if let Some(mut state) = self.state.take().filter(|_| !crew::is_over()) {
            state.agent.close(
                self.failure
                    .as_ref()
                    .map_or(STOPPED_BY_PROGRAM.to_owned(), ToString::to_string),
            );
        }
    }
}
