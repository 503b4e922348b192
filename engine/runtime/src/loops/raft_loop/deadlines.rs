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
        let mut of_member = self.quorum_member.schedule_next_iteration();
        let wakes = self.ring.counters().wakes;
        if let Some(state) = &self.state_machine {
            of_member =
                Instant::earliest([of_member, state.next_deadline(&self.quorum_member.replica)]);
        }
        loop {
            self.submit_io(now, worked);
            let deadline = self.next_deadline(of_member);
            let wait = if self.quorum_member.stage() == Stage::Done || self.has_more_work() {
                Wait::No
            } else {
                self.waiter.until(worked, deadline)
            };
            self.ring
                .turn(wait, &mut self.completions)
                .map_err(LoopError::Ring)?;
            now = self.clock.read();
            self.telemetry.on_idle_ended(worked, now.instant);
            self.should_run_replica = !has_only_write_completions(&self.completions)
                || self.ring.counters().wakes != wakes;
            self.handle_io_completions(now);
            if self.should_run_replica
                || self.has_more_work()
                || deadline.is_some_and(|at| at <= now.instant)
            {
                return Ok(now);
            }
            worked = now.instant;
            self.telemetry.metrics().raft.idle_since.set(worked.0);
        }
    }

    fn next_deadline(&self, of_member: Option<Instant>) -> Option<Instant> {
        let of_log = match &self.log {
            // Nothing is tried again on a disk that failed.
            Log::Fused(driver) if self.fatal_error.is_none() => driver.next_deadline(),
            _ => None,
        };
        let of_clients = self
            .client_connections
            .as_ref()
            .and_then(ConnectionSet::next_deadline);
        Instant::earliest([
            of_member,
            // The log writer does not run during a hold.
            of_log.filter(|_| self.quorum_member.write_hold_deadline().is_none()),
            self.peers.next_deadline(),
            self.controller_connections.next_deadline(),
            of_clients,
        ])
    }
}

/// Returns whether `completions` has at least one disk write, and otherwise only successful sends.
fn has_only_write_completions(completions: &[Completion]) -> bool {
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
