//! Drives the agent of an embedded node's state machine.

use super::RaftLoop;
use crate::crew;
use crate::link::{LoopEnd, STOPPED_BY_PROGRAM};
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_replica::replica::Replica;
use quorate_state::driver::{Agent, Spec};

/// Calls of the program in one turn, so that votes and Fetches get theirs.
const CALLS_PER_TURN: usize = 2048;

/// The first snapshot that differed from another one. The leader's may replace a right state.
const DISPUTED_FILE: &str = "state-disputed.backup";

/// The agent, and the queues around it.
pub(crate) struct State {
    pub agent: Agent,
    pub end: LoopEnd,
    pub has_disputed_file: bool,
}

impl State {
    /// Keeps the disputed snapshot once, on a thread of its own.
    fn keep_evidence(&mut self, replica: &Replica) {
        let differs_at = replica
            .machine_report()
            .and_then(|report| report.differs_at);
        if let Some(offset) = differs_at.filter(|_| !self.has_disputed_file)
            && let Some(info) = replica
                .snapshot()
                .filter(|info| info.state.is_some() && info.id.offset >= offset)
        {
            let (from, to) = (
                info.path(replica.log_dir()),
                replica.log_dir().with_file_name(DISPUTED_FILE),
            );
            let link = move || {
                if !to.exists()
                    && let Err(error) = std::fs::hard_link(from, to)
                {
                    tracing::error!("cannot write {DISPUTED_FILE}: {error}");
                }
            };
            self.has_disputed_file = crew::spawn("evidence", link).is_ok();
        }
    }
}

impl RaftLoop {
    /// Passes calls and reports to the agent, and carries its work out.
    #[inline(never)]
    pub(super) fn serve_state(&mut self, now: Now) {
        let Some(mut state) = self.state.take() else {
            return;
        };
        state.keep_evidence(&self.member.replica);
        let State { agent, end, .. } = &mut *state;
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
        if !agent.out.orders.is_empty() {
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
