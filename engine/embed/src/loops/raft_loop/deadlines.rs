//! All deadlines of the raft loop, and its wait for the next event that concerns the member.
//!
//! One timer serves many iterations. The completion of a write concerns only the log writer, which
//! then starts the fsync, so that wake-up does not touch the replica.

use super::{Log, LoopError, RaftLoop};
use quorate_net::connection_set::ConnectionSet;
use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_ring::{Completion, CompletionKind, Wait};

impl RaftLoop {
    /// Submits I/O and handles completions until the member needs to run. Returns the time of the
    /// last wake-up.
    ///
    /// A completed write only starts the fsync, so it does not end the wait.
    pub(super) fn wait_for_events(
        &mut self,
        mut now: Now,
        mut worked: Instant,
    ) -> Result<Now, LoopError> {
        let mut of_member = self.member.plan_turn();
        let wakes = self.ring.counters().wakes;
        if let Some(state) = &self.state {
            of_member = Instant::earliest([of_member, state.deadline(&self.member.replica)]);
        }
        loop {
            self.submit(now, worked);
            let deadline = self.next_deadline(of_member);
            let wait = if self.member.stage() == Stage::Done || self.has_more_work() {
                Wait::No
            } else {
                self.wait.until(deadline.map(|at| at.since(worked)))
            };
            self.ring
                .turn(wait, &mut self.completions)
                .map_err(LoopError::Ring)?;
            now = self.clock.read();
            self.observer.on_returned(worked, now.instant);
            self.must_run_member =
                !are_only_writes(&self.completions) || self.ring.counters().wakes != wakes;
            self.take_completions(now);
            if self.must_run_member
                || self.has_more_work()
                || deadline.is_some_and(|at| at <= now.instant)
            {
                return Ok(now);
            }
            worked = now.instant;
            self.observer.metrics().raft.idle_since.set(worked.0);
        }
    }

    fn next_deadline(&self, of_member: Option<Instant>) -> Option<Instant> {
        let of_log = match &self.log {
            // Nothing is tried again on a disk that failed.
            Log::Fused(driver) if self.failure.is_none() => driver.next_deadline(),
            _ => None,
        };
        let of_clients = self.clients.as_ref().and_then(ConnectionSet::next_deadline);
        Instant::earliest([
            of_member,
            // The log writer does not run during a hold.
            of_log.filter(|_| self.member.held_until().is_none()),
            self.peers.next_deadline(),
            self.controllers.next_deadline(),
            of_clients,
        ])
    }
}

/// Returns whether `completions` has at least one disk write, and otherwise only successful sends.
fn are_only_writes(completions: &[Completion]) -> bool {
    let kinds = completions.iter().map(|completion| &completion.kind);
    let mut others = kinds
        .filter(|kind| {
            !matches!(
                kind,
                CompletionKind::Sent {
                    result: Ok(1..),
                    ..
                }
            )
        })
        .peekable();
    others.peek().is_some() && others.all(|kind| matches!(kind, CompletionKind::Wrote { .. }))
}
