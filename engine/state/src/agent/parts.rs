//! The agent's components, and the order in which one loop iteration runs them.

use super::admin::{Admin, Effects};
use super::admission::{Admission, ApplyProgress};
use super::backups::Backups;
use super::context::{Context, HOLD_MS, Leadership, NO_MAJORITY, Outbox, RETRY_MS};
use super::feed::{CommitListeners, Feed};
use super::hashes::Hashes;
use super::leading::Leading;
use super::maintenance::{Maintenance, name_machine};
use super::pace::{LagMonitor, Pace};
use super::proposals::Proposals;
use super::reads::{Reads, RunningCalls};
use super::requests::Requests;
use super::status::{OwnStatus, QueuedLogSummary};
use super::tasks;
use super::uplink::{OwnState, Uplink};
use super::versions::Versions;
use crate::error::Error;
use crate::peer::number_of_fault;
use crate::spec::Spec;
use quorate_raft::{Gap, Instant, Offset, OffsetAndEpoch};
use quorate_replica::replica::{MachineReport, Replica};
use quorate_wire::propose::{AdminTask, NodeState, PeerState, ProposeRequest, ProposeResponse};

/// Interval for periodic work, such as checking health and appending the leader's control records.
const TICK_MS: u64 = 100;
/// Minimum interval between snapshots that are taken to replace a damaged or failed snapshot, or to
/// free disk space.
const SAVE_EVERY_MS: u64 = 1_000;
const STATE_IS_BEHIND: &str = "the state machine of this node is behind the committed log";

#[derive(Default)]
pub(super) struct Parts {
    pub feed: Feed,
    pub admission: Admission,
    pub proposals: Proposals,
    pub reads: Reads,
    pub running: RunningCalls,
    pub requests: Requests,
    pub admin: Admin,
    pub uplink: Uplink,
    pub leading: Leading,
    pub hashes: Hashes,
    pub versions: Versions,
    pub backups: Backups,
    maintenance: Maintenance,
    lag_monitor: LagMonitor,
    status: OwnStatus,
    pub is_leaving: bool,
    /// The last offset at which the state machine declined to provide a snapshot.
    pub no_snapshot_at: Offset,
    /// When to next check for calls that have timed out.
    pub expire_at: Option<Instant>,
    tick_at: Instant,
    append_at: Option<Instant>,
    save_at: Instant,
    view: Leadership,
    /// The high watermark seen in the previous iteration.
    last_high_watermark: Option<Offset>,
    /// The offset at which the state machine resumed from its own storage. Cleared once the leader
    /// confirms that the log is committed up to this offset.
    unverified_offset: Option<Offset>,
}

impl Parts {
    /// Creates the components for a state machine that resumes at offset `next`.
    pub(super) fn new(next: Offset) -> Self {
        let mut parts = Self {
            feed: Feed::new(next),
            hashes: Hashes::new(next),
            unverified_offset: (next > Offset(0)).then_some(next),
            ..Self::default()
        };
        // The first confirmation round determines the offset at which the state counts as caught
        // up.
        parts.reads.enqueue(None);
        parts
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Option<Instant> {
        let raft = replica.raft();
        if Leadership::of(raft) != self.view || raft.high_watermark() != self.last_high_watermark {
            return Some(Instant(0));
        }
        // These components are paused while the replica rebuilds its derived state.
        let retries = [
            self.append_at,
            self.admission.retry_at,
            self.feed.retry_at,
            self.requests.retry_at,
            self.uplink.deadline(),
        ];
        let retry_at = Instant::earliest(retries).filter(|_| log_names_machine(replica));
        Instant::earliest([Some(self.tick_at), self.expire_at, retry_at])
    }

    /// Resets all per-leader state if the leader or the epoch has changed.
    pub(super) fn reset_on_leader_change(&mut self, cx: &mut Context) {
        let view = Leadership::of(cx.raft());
        if std::mem::replace(&mut self.view, view) != view {
            (self.uplink, self.maintenance) = Default::default();
            self.proposals.on_leader_change(view);
            self.admission.on_leader_change(view);
            self.admin.on_leader_change(cx.now.instant);
            self.reads.retry_read_index();
            self.requests.on_leader_change(cx.out);
            self.leading.end(cx.out);
        }
    }

    pub(super) fn on_proposed(
        &mut self,
        cx: &mut Context,
        id: u64,
        response: Option<ProposeResponse>,
    ) -> Result<(), String> {
        let epoch = self.uplink.on_response(
            cx.now.instant,
            id,
            response.as_ref(),
            &mut self.proposals,
            &mut self.reads,
        );
        let Some((epoch, response)) = epoch.zip(response) else {
            return Ok(());
        };
        self.feed
            .on_leader_commit(OffsetAndEpoch::new(response.committed, epoch));
        if response.states.is_empty() {
            Ok(())
        } else {
            self.compare(cx, &response.states)
        }
    }

    /// Compares this node's state hashes and state machine version with those that the voters
    /// reported. An error means that the node must stop.
    fn compare(&mut self, cx: &Context, states: &[NodeState]) -> Result<(), String> {
        let voters = cx.raft().voters().len();
        self.hashes.compare(cx.setup.spec.version, voters, states);
        if cx.progress.has_caught_up() {
            self.versions.check(cx, states)
        } else {
            Ok(())
        }
    }

    pub(super) fn own_state(&self, cx: &Context) -> NodeState {
        report(cx, &self.hashes)
    }

    /// Executes an administrative task on the leader.
    pub(super) fn serve_task(&mut self, cx: &mut Context, task: &AdminTask) -> ProposeResponse {
        let own = PeerState {
            node_id: cx.raft().node_id(),
            is_voter: true,
            leads: true,
            is_reachable: true,
            log_end: cx.raft().log_end_offset(),
            applied: cx.progress.applied(),
            version: cx.setup.spec.version,
            fault: number_of_fault(cx.progress.health().fault),
        };
        tasks::serve(
            cx,
            task,
            (&mut self.leading.roster, &mut self.maintenance),
            own,
        )
    }

    /// Returns whether any local call is still pending.
    pub(super) fn has_open_calls(&self) -> bool {
        !(self.admission.is_empty()
            && self.proposals.len() == 0
            && self.reads.is_empty()
            && self.running.is_empty()
            && self.requests.is_empty()
            && self.admin.is_empty())
    }

    pub(super) fn run_iteration(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        (self.last_high_watermark, self.append_at) = (cx.raft().high_watermark(), None);
        self.running.forget_finished();
        self.status
            .update_health(cx, self.tick_at <= now, &self.lag_monitor);
        while let Some((id, read)) = cx.replica.next_lent() {
            if self.feed.awaits(id) {
                self.feed.on_read(now, read.ok());
            } else {
                self.backups.on_read(cx.out, id, read);
            }
        }
        if let Some(log) = cx.replica.derived_state() {
            Spec::check(Some(&cx.setup.spec), log)?;
            self.feed.has_begun |= log.machine.is_none();
            if log.machine.is_none() && self.view.leads {
                name_machine(cx);
            }
        }
        if log_names_machine(cx.replica) {
            self.serve(cx)?;
        } else {
            self.publish_status(cx);
        }
        if self.tick_at <= now {
            self.tick_at = now.plus_ms(TICK_MS);
            self.tick(cx)?;
        }
        if self.expire_at.is_some_and(|at| at <= now) {
            self.expire(cx);
        }
        self.proposals.assert_invariants();
        self.reads.assert_invariants();
        let report = MachineReport {
            name: cx.setup.spec.name,
            version: cx.setup.spec.version,
            lowest_version: self.versions.active,
            applied: cx.progress.applied(),
            has_caught_up: cx.progress.has_caught_up(),
            checked: self.hashes.last_confirmed_offset,
            differs_at: self.hashes.differs_at,
        };
        cx.replica.know_machine(
            report,
            self.feed.next.offset.min(self.backups.needed_from(now)),
        );
        Ok(())
    }

    /// Does one iteration's work on all pending proposals, reads, administrative calls and backups,
    /// both local and from other nodes.
    fn serve(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        self.feed_state(cx);
        if self.hashes.collect(now, self.feed.next.offset) {
            (self.uplink.state_at, self.tick_at) = (now, now);
        }
        if self.view.leads {
            self.reads.confirm_as_leader(cx);
        }
        self.verify_resume_offset(cx)?;
        self.publish_status(cx);
        self.requests.send(cx, self.view);
        self.serve_proposals(cx)?;
        while let Some(read) = self.reads.next_ready(self.feed.next.offset) {
            self.running.start_read(cx, read);
        }
        if self.status.published.leads {
            self.requests.serve(cx, self.feed.next.offset);
        }
        if !self.admin.is_empty() {
            self.serve_admin(cx);
        }
        self.backups.begin(cx);
        Ok(())
    }

    fn feed_state(&mut self, cx: &mut Context) {
        self.feed.note_commit(cx);
        if self.hashes.is_self_checking() {
            self.feed.retry_at = None;
            return;
        }
        let listeners = &mut CommitListeners {
            proposals: &mut self.proposals,
            running: &mut self.running,
            window: &mut self.admission.window,
            versions: &mut self.versions,
        };
        self.feed.advance(cx, listeners);
    }

    /// Submits the queued proposals that flow control allows.
    ///
    /// The leader appends them to its log. A follower sends them to the leader, in requests that
    /// also carry its read confirmations and status.
    fn serve_proposals(&mut self, cx: &mut Context) -> Result<(), String> {
        let own = self.lag_monitor.pace(cx);
        let states = ApplyProgress {
            own,
            majority_applied: if self.view.leads {
                self.leading.roster.applied_by_majority(cx, own)
            } else {
                self.uplink.majority_applied
            },
            queued_end: self.feed.next.offset,
        };
        let gate = (&self.versions, &self.reads);
        self.admission
            .release(cx, &states, gate, &mut self.proposals);
        let may_propose = !self.is_leaving
            && self.unverified_offset.is_none()
            && !self.feed.is_loading()
            && cx.raft().gap() == Gap::Settled;
        if self.view.leads {
            if may_propose {
                self.append(cx);
            }
            self.leading.respond(cx, states.majority_applied);
        } else if self.view.leader.is_some() {
            self.send_to_leader(cx, own, may_propose)?;
        }
        Ok(())
    }

    fn send_to_leader(
        &mut self,
        cx: &mut Context,
        pace: Pace,
        may_propose: bool,
    ) -> Result<(), String> {
        if let Some(id) = self.uplink.overdue(cx.now.instant) {
            self.on_proposed(cx, id, None)?;
        }
        let own = OwnState {
            pace,
            queued_end: self.feed.next.offset,
            awaits_majority: self.admission.awaits_majority,
            report: &|cx| report(cx, &self.hashes),
        };
        let proposals = may_propose.then_some(&mut self.proposals);
        self.uplink.send(cx, proposals, &mut self.reads, &own);
        Ok(())
    }

    fn serve_admin(&mut self, cx: &mut Context) {
        let now = cx.now.instant;
        while self.view.leader.is_some()
            && !self.is_leaving
            && let Some((id, task)) = self.admin.next_task(cx)
        {
            if self.view.leads {
                let response = self.serve_task(cx, &task);
                self.admin.on_response(now, id, Some(response));
            } else {
                let request = ProposeRequest {
                    tasks: vec![task],
                    ..cx.propose_request()
                };
                cx.send(id, request, now.plus_ms(HOLD_MS));
            }
        }
        let effects = Effects {
            active_version: self.status.published.lowest_version,
            is_saving: self.hashes.is_saving(),
            no_snapshot_at: self.no_snapshot_at,
        };
        self.admin.finish(cx, &effects);
    }

    fn append(&mut self, cx: &mut Context) {
        if !self.proposals.has_unsent(self.view.epoch) || !cx.disk_has_space() {
            return;
        }
        self.uplink.last_error = self
            .proposals
            .append(cx)
            .err()
            .map(|error| error.to_string());
        let pause_ms = self.uplink.last_error.as_ref().map_or(0, |_| RETRY_MS);
        self.append_at = self
            .proposals
            .has_unsent(self.view.epoch)
            .then(|| cx.now.instant.plus_ms(pause_ms));
    }

    /// Verifies that a state machine with its own storage is not ahead of the quorum. Being ahead
    /// of the local log is normal after a power failure.
    fn verify_resume_offset(&mut self, cx: &Context) -> Result<(), String> {
        let Some((next, committed)) = self.unverified_offset.zip(self.reads.first_end) else {
            return Ok(());
        };
        if next > committed {
            // Persist the failure, because the log may have grown enough to hide it by the next
            // start.
            return Err(cx.progress.differs(format!(
                "next_offset of the state is {next}, but the log of the quorum ends at \
                 {committed}. The state's own files belong to another log. Remove them, and then \
                 the file state-differs"
            )));
        }
        self.unverified_offset = None;
        Ok(())
    }

    fn publish_status(&mut self, cx: &mut Context) {
        let fed = self.feed.next;
        self.versions
            .sync_with_log(cx, fed.offset, self.feed.committed);
        let reach = QueuedLogSummary {
            epoch: fed.epoch,
            version: self.versions.active,
            has_caught_up: self.reads.first_end.is_some_and(|end| end <= fed.offset),
        };
        self.status.publish(cx, self.view, reach);
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let committed = self.feed.committed;
        let is_loading = self.feed.is_loading();
        self.lag_monitor.measure(cx, committed, is_loading);
        if !log_names_machine(cx.replica) || self.is_leaving {
            return Ok(());
        }
        let needs_check = self.save_if_needed(cx)?;
        if self.view.leads {
            let own = self.own_state(cx);
            let states = self.leading.roster.states_of_voters(cx, own);
            self.compare(cx, &states)?;
            self.maintenance.run(cx, &states, needs_check);
            self.leading
                .maybe_transfer_leadership(cx, self.lag_monitor.pace(cx));
        }
        Ok(())
    }

    /// Requests a local snapshot if one is needed to test snapshot determinism, to replace a
    /// damaged or failed snapshot, or to free disk space.
    ///
    /// Returns `true` if a new snapshot is needed but the existing one already ends at the log end
    /// offset. The leader must then append a record first. An error means that this node's state
    /// has diverged.
    fn save_if_needed(&mut self, cx: &mut Context) -> Result<bool, String> {
        let now = cx.now.instant;
        let fed = self.feed.next.offset;
        if fed > self.feed.committed || self.feed.is_loading() {
            return Ok(false);
        }
        let is_due = self.hashes.continue_self_check(now);
        if is_due.map_err(|reason| cx.progress.differs(reason))?
            && !self.versions.request_snapshot(cx)
        {
            self.hashes.on_self_check_snapshot(now, false);
        }
        if now < self.save_at || !cx.applier_has_capacity() || !cx.replica.needs_saved_state() {
            return Ok(false);
        }
        self.save_at = now.plus_ms(SAVE_EVERY_MS);
        let saved = cx.replica.snapshot().map(|info| info.id.offset);
        let saved = saved.unwrap_or_default();
        if fed > saved {
            self.versions.request_snapshot(cx);
        }
        Ok(saved == cx.raft().log_end_offset())
    }

    /// Fails the calls that have timed out, reporting the most likely cause.
    fn expire(&mut self, cx: &Context) {
        let now = cx.now.instant;
        let of_disk = self.status.health.fault.filter(|fault| fault.is_of_disk());
        let of_disk = of_disk.map(|fault| fault.to_string());
        let cause = match &self.uplink.last_error {
            _ if let Some(fault) = &of_disk => fault,
            _ if self.status.published.leader.is_none() && cx.raft().awaits_existing_quorum() => {
                "this node has a new data directory, and is waiting for an existing quorum. Start \
                 the voters that have the quorum's log, or recover one of them. To bootstrap a \
                 new quorum, stop all nodes before you empty their directories"
            }
            _ if self.status.published.leader.is_none() => {
                "this node knows no leader. A majority of the voters must be running and accept \
                 this node"
            }
            _ if cx.replica.logged_machine().is_none() => {
                "the leader has not sent this node the log of a state machine"
            }
            Some(last_error) => last_error,
            None if self.feed.next.offset < self.feed.committed => STATE_IS_BEHIND,
            None if self.view.leads && !cx.raft().leads_for_sure(now) => NO_MAJORITY,
            None => "the leader, its state machine or a majority of the voters is too slow",
        };
        let unavailable = |cause: &str| Error::Unavailable(cause.to_owned());
        let unsent = Error::NotCommitted(format!("its timeout has passed, and {cause}"));
        let next = Instant::earliest([
            self.admission.expire(now, &unsent),
            self.proposals.expire(now, cause),
            self.admin.expire(now, cause),
            self.reads.expire(now, &unavailable(cause)),
            self.requests.expire(now, &unavailable(cause)),
            self.running
                .expire(now, STATE_IS_BEHIND, &unavailable(STATE_IS_BEHIND)),
        ]);
        self.expire_at = next.map(|at| at.max(now.plus_ms(RETRY_MS)));
    }

    pub(super) fn close(&mut self, out: &mut Outbox, stopped: &Error) {
        let never = Instant(u64::MAX);
        self.leading.end(out);
        self.requests.on_leader_change(out);
        self.requests.expire(never, stopped);
        self.admission.expire(never, stopped);
        self.proposals.close(stopped);
        self.admin.close(stopped);
        self.reads.expire(never, stopped);
        self.running.expire(never, &stopped.to_string(), stopped);
    }

    /// Returns whether an iteration at `now` is due to run the periodic background work.
    pub(super) fn is_tick_due(&self, now: Instant) -> bool {
        self.tick_at <= now
    }

    /// Checks every component, and that each pending call will eventually time out.
    pub(super) fn check_invariants(&self) {
        self.feed.check_invariants();
        self.admission
            .window
            .check_invariants(self.feed.next.offset);
        self.lag_monitor.check_invariants(self.feed.committed);
        self.proposals.check_invariants();
        self.reads.check_invariants(self.view.leads);
        self.requests.check_invariants(self.view.leads);
        self.leading.check_invariants(self.view.leads);
        self.uplink.check_invariants(self.view);
        self.admin.check_invariants();
        self.backups.check_invariants();
        self.hashes.assert_invariants();
        assert!(
            self.expire_at.is_some() || !self.has_open_calls(),
            "a pending call has a timer"
        );
        assert!(
            self.status.published.lowest_version <= self.versions.active,
            "a published version stays active"
        );
    }
}

/// Builds this node's report of its version, health and state hashes.
fn report(cx: &Context, hashes: &Hashes) -> NodeState {
    NodeState {
        node_id: cx.raft().node_id(),
        version: cx.setup.spec.version,
        oldest_version: cx.setup.spec.oldest_version.unwrap_or(0),
        fault: number_of_fault(cx.progress.health().fault),
        ..hashes.report()
    }
}

/// Returns whether the log is known to contain the control record that names its state machine.
fn log_names_machine(replica: &Replica) -> bool {
    replica
        .derived_state()
        .is_some_and(|log| log.machine.is_some())
}
