//! The agent's components, and the order in which one loop iteration runs them.

use super::admin::{AdminCalls, AdminCompletionState};
use super::admission::{AdmissionControl, QuorumApplyProgress};
use super::backups::Backups;
use super::context::{
    Context, Leadership, MAJORITY_WAIT_TIMEOUT_MS, NO_MAJORITY_MESSAGE, Outbox, RETRY_DELAY_MS,
};
use super::feed::{ApplyFeed, CommitListeners};
use super::hashes::DivergenceDetector;
use super::leading::LeaderState;
use super::maintenance::{LeaderMaintenance, append_state_machine_descriptor};
use super::pace::{LagMonitor, NodeApplyProgress};
use super::proposals::Proposals;
use super::reads::{CallsInApplier, LinearizableReads};
use super::requests::AskLeaderRequests;
use super::status::{ApplyQueueSummary, StatusPublisher};
use super::tasks;
use super::uplink::{FollowerStatus, LeaderLink};
use super::versions::VersionTracker;
use crate::error::Error;
use crate::peer::fault_wire_code;
use crate::spec::StateMachineSpec;
use quorate_raft::{Instant, Offset, OffsetAndEpoch, RestoreGapState};
use quorate_replica::replica::{REFUSED_MESSAGE, Replica, StateMachineReport};
use quorate_wire::propose::{AdminTask, NodeState, PeerState, ProposeRequest, ProposeResponse};

/// Interval for periodic work, such as checking health and appending the leader's control records.
const TICK_INTERVAL_MS: u64 = 100;
/// Minimum interval between snapshots that are taken to replace a damaged or failed snapshot, or to
/// free disk space.
const FORCED_SNAPSHOT_INTERVAL_MS: u64 = 1_000;
const STATE_MACHINE_BEHIND_MESSAGE: &str =
    "the state machine of this node is behind the committed log";

#[derive(Default)]
pub(super) struct AgentComponents {
    pub apply_feed: ApplyFeed,
    pub admission_control: AdmissionControl,
    pub proposals: Proposals,
    pub linearizable_reads: LinearizableReads,
    pub calls_in_applier: CallsInApplier,
    pub ask_leader_requests: AskLeaderRequests,
    pub admin_calls: AdminCalls,
    pub leader_link: LeaderLink,
    pub leader_state: LeaderState,
    pub divergence_detector: DivergenceDetector,
    pub version_tracker: VersionTracker,
    pub backups: Backups,
    leader_maintenance: LeaderMaintenance,
    lag_monitor: LagMonitor,
    status_publisher: StatusPublisher,
    pub is_shutting_down: bool,
    /// The last offset at which the state machine declined to provide a snapshot.
    pub snapshot_declined_offset: Offset,
    /// When to next check for calls that have timed out.
    pub next_timeout_check_at: Option<Instant>,
    next_tick_at: Instant,
    next_append_at: Option<Instant>,
    next_forced_snapshot_at: Instant,
    leadership: Leadership,
    /// The high watermark seen in the previous iteration.
    last_high_watermark: Option<Offset>,
    /// The offset at which the state machine resumed from its own storage. Cleared once the leader
    /// confirms that the log is committed up to this offset.
    unverified_resume_offset: Option<Offset>,
}

impl AgentComponents {
    /// Creates the components for a state machine that resumes at offset `next`.
    pub(super) fn new(next: Offset) -> Self {
        let mut parts = Self {
            apply_feed: ApplyFeed::new(next),
            divergence_detector: DivergenceDetector::new(next),
            unverified_resume_offset: (next > Offset(0)).then_some(next),
            ..Self::default()
        };
        // The first confirmation round determines the offset at which the state counts as caught
        // up.
        parts.linearizable_reads.enqueue(None);
        parts
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Option<Instant> {
        let raft = replica.raft();
        if Leadership::from_raft(raft) != self.leadership
            || raft.high_watermark() != self.last_high_watermark
        {
            return Some(Instant(0));
        }
        // These components are paused while the replica rebuilds its derived state.
        let retries = [
            self.next_append_at,
            self.admission_control.retry_at,
            self.apply_feed.retry_at,
            self.ask_leader_requests.retry_at,
            self.leader_link.deadline(),
        ];
        let retry_at = Instant::earliest(retries).filter(|_| has_state_machine_descriptor(replica));
        Instant::earliest([
            Some(self.next_tick_at),
            self.next_timeout_check_at,
            retry_at,
        ])
    }

    /// Resets all per-leader state if the leader or the epoch has changed.
    pub(super) fn reset_on_leader_change(&mut self, cx: &mut Context) {
        let view = Leadership::from_raft(cx.raft());
        if std::mem::replace(&mut self.leadership, view) != view {
            (self.leader_link, self.leader_maintenance) = Default::default();
            self.proposals.on_leader_change(view);
            self.admission_control.on_leader_change(view);
            self.admin_calls.on_leader_change(cx.now.instant);
            self.linearizable_reads.retry_read_index();
            self.ask_leader_requests.on_leader_change(cx.outbox);
            self.leader_state.on_leadership_lost(cx.outbox);
        }
    }

    pub(super) fn on_propose_response(
        &mut self,
        cx: &mut Context,
        id: u64,
        response: Option<ProposeResponse>,
    ) -> Result<(), String> {
        let follows = cx.raft().follows_leader(cx.now.instant);
        if !follows {
            self.leader_link
                .discard_read_indexes(&mut self.linearizable_reads);
        }
        let epoch = self.leader_link.on_response(
            cx.now.instant,
            id,
            response.as_ref(),
            &mut self.proposals,
            &mut self.linearizable_reads,
        );
        let Some((epoch, response)) = epoch.zip(response) else {
            return Ok(());
        };
        if follows {
            self.apply_feed
                .on_leader_commit(OffsetAndEpoch::new(response.committed, epoch));
        }
        if response.states.is_empty() {
            Ok(())
        } else {
            self.compare_state_with_voters(cx, &response.states)
        }
    }

    /// Compares this node's state hashes and state machine version with those that the voters
    /// reported. An error means that the node must stop.
    fn compare_state_with_voters(
        &mut self,
        cx: &Context,
        states: &[NodeState],
    ) -> Result<(), String> {
        let voters = cx.raft().voters().len();
        self.divergence_detector.compare_with_voters(
            cx.config.state_machine_spec.version,
            voters,
            states,
        );
        if cx.shared_progress.has_caught_up() {
            self.version_tracker.check_version_compatibility(cx, states)
        } else {
            Ok(())
        }
    }

    pub(super) fn local_node_state(&self, cx: &Context) -> NodeState {
        build_node_report(cx, &self.divergence_detector)
    }

    /// Executes an administrative task on the leader.
    pub(super) fn execute_admin_task(
        &mut self,
        cx: &mut Context,
        task: &AdminTask,
    ) -> ProposeResponse {
        let own = PeerState {
            node_id: cx.raft().node_id(),
            is_voter: true,
            leads: true,
            is_reachable: true,
            log_end: cx.raft().log_end_offset(),
            applied: cx.shared_progress.applied_offset(),
            version: cx.config.state_machine_spec.version,
            fault: fault_wire_code(cx.shared_progress.health().fault),
        };
        tasks::execute_admin_task(
            cx,
            task,
            (
                &mut self.leader_state.peer_reports,
                &mut self.leader_maintenance,
            ),
            own,
        )
    }

    /// Returns whether any local call is still pending.
    pub(super) fn has_pending_calls(&self) -> bool {
        !(self.admission_control.is_empty()
            && self.proposals.len() == 0
            && self.linearizable_reads.is_empty()
            && self.calls_in_applier.is_empty()
            && self.ask_leader_requests.is_empty()
            && self.admin_calls.is_empty())
    }

    pub(super) fn run_iteration(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        (self.last_high_watermark, self.next_append_at) = (cx.raft().high_watermark(), None);
        self.calls_in_applier.remove_finished_calls();
        self.status_publisher
            .update_health(cx, self.next_tick_at <= now, &self.lag_monitor);
        while let Some((id, read)) = cx.replica.next_completed_read() {
            if self.apply_feed.awaits_disk_read(id) {
                self.apply_feed.on_disk_read(now, read.ok());
            } else {
                self.backups.on_disk_read(cx.outbox, id, read);
            }
        }
        if let Some(log) = cx.replica.derived_state() {
            StateMachineSpec::check_log_compatibility(Some(&cx.config.state_machine_spec), log)?;
            self.apply_feed.is_startup_load_done |= log.state_machine.is_none();
            if log.state_machine.is_none() && self.leadership.is_leader {
                append_state_machine_descriptor(cx);
            }
        }
        if has_state_machine_descriptor(cx.replica) {
            self.process_pending_calls(cx)?;
        } else {
            self.publish_status(cx);
        }
        if self.next_tick_at <= now {
            self.next_tick_at = now.plus_ms(TICK_INTERVAL_MS);
            self.tick(cx)?;
        }
        if self.next_timeout_check_at.is_some_and(|at| at <= now) {
            self.fail_timed_out_calls(cx);
        }
        self.proposals.assert_invariants();
        self.linearizable_reads.assert_invariants();
        let report = StateMachineReport {
            name: cx.config.state_machine_spec.name,
            version: cx.config.state_machine_spec.version,
            active_version: self.version_tracker.active_version,
            applied_offset: cx.shared_progress.applied_offset(),
            has_caught_up: cx.shared_progress.has_caught_up(),
            hash_verified_offset: self.divergence_detector.last_majority_match_offset,
            divergence_offset: self.divergence_detector.divergence_offset,
        };
        cx.replica.update_state_machine_status(
            report,
            self.apply_feed
                .next_to_queue
                .offset
                .min(self.backups.lowest_needed_offset(now)),
        );
        Ok(())
    }

    /// Does one iteration's work on all pending proposals, reads, administrative calls and backups,
    /// both local and from other nodes.
    fn process_pending_calls(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        self.feed_state_machine(cx);
        if self
            .divergence_detector
            .collect_snapshot_hashes(now, self.apply_feed.next_to_queue.offset)
        {
            (self.leader_link.next_state_report_at, self.next_tick_at) = (now, now);
        }
        if self.leadership.is_leader {
            self.linearizable_reads.confirm_read_index_as_leader(cx);
        }
        self.verify_resume_offset(cx)?;
        self.publish_status(cx);
        self.ask_leader_requests.send_to_leader(cx, self.leadership);
        self.submit_proposals(cx)?;
        while let Some(read) = self
            .linearizable_reads
            .next_ready_read(self.apply_feed.next_to_queue.offset)
        {
            self.calls_in_applier.start_read(cx, read);
        }
        if self.status_publisher.published_status.leads {
            self.ask_leader_requests
                .dispatch_to_state_machine(cx, self.apply_feed.next_to_queue.offset);
        }
        if !self.admin_calls.is_empty() {
            self.process_admin_calls(cx);
        }
        self.backups.start_confirmed_backups(cx);
        Ok(())
    }

    fn feed_state_machine(&mut self, cx: &mut Context) {
        self.apply_feed.update_committed_offset(cx);
        if self.divergence_detector.is_checking_determinism() {
            self.apply_feed.retry_at = None;
            return;
        }
        let listeners = &mut CommitListeners {
            proposals: &mut self.proposals,
            calls_in_applier: &mut self.calls_in_applier,
            flow_control_window: &mut self.admission_control.flow_control_window,
            bulk_window: &mut self.admission_control.bulk_proposals.window,
            version_tracker: &mut self.version_tracker,
        };
        self.apply_feed.feed_committed_batches(cx, listeners);
    }

    /// Submits the queued proposals that flow control allows.
    ///
    /// The leader appends them to its log. A follower sends them to the leader, in requests that
    /// also carry its read confirmations and status.
    fn submit_proposals(&mut self, cx: &mut Context) -> Result<(), String> {
        let local_progress = self.lag_monitor.apply_progress(cx);
        let states = QuorumApplyProgress {
            local_progress,
            majority_applied_offset: if self.leadership.is_leader {
                self.leader_state
                    .peer_reports
                    .majority_applied_offset(cx, local_progress)
            } else {
                self.leader_link.majority_applied_offset
            },
            apply_queue_end_offset: self.apply_feed.next_to_queue.offset,
        };
        let gate = (&self.version_tracker, &self.linearizable_reads);
        self.admission_control
            .admit_queued_proposals(cx, &states, gate, &mut self.proposals);
        let may_propose = !self.is_shutting_down
            && self.unverified_resume_offset.is_none()
            && !self.apply_feed.is_loading_snapshot()
            && cx.raft().restore_gap() == RestoreGapState::Settled;
        if self.leadership.is_leader {
            if may_propose {
                self.append_local_proposals(cx);
            }
            self.leader_state
                .send_ready_responses(cx, states.majority_applied_offset);
        } else if self.leadership.leader.is_some() {
            self.send_to_leader(cx, local_progress, may_propose)?;
        }
        Ok(())
    }

    fn send_to_leader(
        &mut self,
        cx: &mut Context,
        apply_progress: NodeApplyProgress,
        may_propose: bool,
    ) -> Result<(), String> {
        if let Some(id) = self.leader_link.timed_out_request_id(cx.now.instant) {
            self.on_propose_response(cx, id, None)?;
        }
        let own = FollowerStatus {
            apply_progress,
            apply_queue_end_offset: self.apply_feed.next_to_queue.offset,
            awaits_majority_apply: self.admission_control.awaits_majority_apply,
            build_node_report: &|cx| build_node_report(cx, &self.divergence_detector),
        };
        let proposals = may_propose.then_some(&mut self.proposals);
        self.leader_link
            .send(cx, proposals, &mut self.linearizable_reads, &own);
        Ok(())
    }

    fn process_admin_calls(&mut self, cx: &mut Context) {
        let now = cx.now.instant;
        while self.leadership.leader.is_some()
            && !self.is_shutting_down
            && let Some((id, task)) = self.admin_calls.next_request_to_send(cx)
        {
            if self.leadership.is_leader {
                let response = self.execute_admin_task(cx, &task);
                self.admin_calls.on_response(now, id, Some(response));
            } else {
                let request = ProposeRequest {
                    tasks: vec![task],
                    ..cx.new_propose_request()
                };
                cx.send_to_leader(id, request, now.plus_ms(MAJORITY_WAIT_TIMEOUT_MS));
            }
        }
        let effects = AdminCompletionState {
            active_version: self.status_publisher.published_status.lowest_version,
            is_writing_snapshot: self.divergence_detector.is_writing_snapshot(),
            snapshot_declined_offset: self.snapshot_declined_offset,
        };
        self.admin_calls.complete_finished_calls(cx, &effects);
    }

    fn append_local_proposals(&mut self, cx: &mut Context) {
        if !self.proposals.has_unsent(self.leadership.epoch) || !cx.disk_has_space() {
            return;
        }
        self.leader_link.last_error = self
            .proposals
            .append_as_leader(cx)
            .err()
            .map(|error| error.to_string());
        let pause_ms = self
            .leader_link
            .last_error
            .as_ref()
            .map_or(0, |_| RETRY_DELAY_MS);
        self.next_append_at = self
            .proposals
            .has_unsent(self.leadership.epoch)
            .then(|| cx.now.instant.plus_ms(pause_ms));
    }

    /// Verifies that a state machine with its own storage is not ahead of the quorum. Being ahead
    /// of the local log is normal after a power failure.
    fn verify_resume_offset(&mut self, cx: &Context) -> Result<(), String> {
        let Some((next, committed)) = self
            .unverified_resume_offset
            .zip(self.linearizable_reads.first_read_index)
        else {
            return Ok(());
        };
        if next > committed {
            // Persist the failure, because the log may have grown enough to hide it by the next
            // start.
            return Err(cx.shared_progress.record_divergence(format!(
                "next_offset of the state is {next}, but the log of the quorum ends at \
                 {committed}. The state's own files belong to another log. Remove them, and then \
                 the file state-differs"
            )));
        }
        self.unverified_resume_offset = None;
        Ok(())
    }

    fn publish_status(&mut self, cx: &mut Context) {
        let fed = self.apply_feed.next_to_queue;
        self.version_tracker
            .sync_with_log(cx, fed.offset, self.apply_feed.committed_offset);
        let reach = ApplyQueueSummary {
            epoch: fed.epoch,
            active_version: self.version_tracker.active_version,
            has_caught_up: self
                .linearizable_reads
                .first_read_index
                .is_some_and(|end| end <= fed.offset),
        };
        self.status_publisher.publish(cx, self.leadership, reach);
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let committed = self.apply_feed.committed_offset;
        let is_loading = self.apply_feed.is_loading_snapshot();
        self.lag_monitor
            .sample_apply_progress(cx, committed, is_loading);
        if !has_state_machine_descriptor(cx.replica) || self.is_shutting_down {
            return Ok(());
        }
        let needs_check = self.request_snapshot_if_needed(cx)?;
        if self.leadership.is_leader {
            let own = self.local_node_state(cx);
            let states = self.leader_state.peer_reports.voter_states(cx, own);
            self.compare_state_with_voters(cx, &states)?;
            self.leader_maintenance
                .append_due_control_records(cx, &states, needs_check);
            self.leader_state
                .maybe_transfer_leadership(cx, self.lag_monitor.apply_progress(cx));
        }
        Ok(())
    }

    /// Requests a local snapshot if one is needed to test snapshot determinism, to replace a
    /// damaged or failed snapshot, or to free disk space.
    ///
    /// Returns `true` if a new snapshot is needed but the existing one already ends at the log end
    /// offset. The leader must then append a record first. An error means that this node's state
    /// has diverged.
    fn request_snapshot_if_needed(&mut self, cx: &mut Context) -> Result<bool, String> {
        let now = cx.now.instant;
        let fed = self.apply_feed.next_to_queue.offset;
        if fed > self.apply_feed.committed_offset || self.apply_feed.is_loading_snapshot() {
            return Ok(false);
        }
        let is_due = self.divergence_detector.advance_determinism_check(now);
        if is_due.map_err(|reason| cx.shared_progress.record_divergence(reason))?
            && !self.version_tracker.request_snapshot(cx)
        {
            self.divergence_detector
                .on_determinism_check_snapshot(now, false);
        }
        if now < self.next_forced_snapshot_at
            || !cx.applier_has_capacity()
            || !cx.replica.needs_state_snapshot()
        {
            return Ok(false);
        }
        self.next_forced_snapshot_at = now.plus_ms(FORCED_SNAPSHOT_INTERVAL_MS);
        let saved = cx.replica.snapshot().map(|info| info.id.offset);
        let saved = saved.unwrap_or_default();
        if fed > saved {
            self.version_tracker.request_snapshot(cx);
        }
        Ok(saved == cx.raft().log_end_offset())
    }

    /// Fails the calls that have timed out, reporting the most likely cause.
    fn fail_timed_out_calls(&mut self, cx: &Context) {
        let now = cx.now.instant;
        let of_disk = self
            .status_publisher
            .health
            .fault
            .filter(|fault| fault.is_disk_fault());
        let of_disk = of_disk.map(|fault| fault.to_string());
        let cause = match &self.leader_link.last_error {
            _ if let Some(fault) = &of_disk => fault,
            _ if self.status_publisher.published_status.leader.is_none()
                && cx.raft().awaits_existing_quorum() =>
            {
                "this node has a new data directory, and is waiting for an existing quorum. Start \
                 the voters that have the quorum's log, or recover one of them. To bootstrap a \
                 new quorum, stop all nodes before you move their directories aside"
            }
            _ if cx.raft().is_refused() => REFUSED_MESSAGE,
            _ if self.status_publisher.published_status.leader.is_none() => {
                "this node knows no leader. A majority of the voters must be running and accept \
                 this node"
            }
            _ if cx.replica.state_machine_descriptor().is_none() => {
                "the leader has not sent this node the log of a state machine"
            }
            Some(last_error) => last_error,
            None if self.apply_feed.next_to_queue.offset < self.apply_feed.committed_offset => {
                STATE_MACHINE_BEHIND_MESSAGE
            }
            None if self.leadership.is_leader && !cx.raft().leads_for_sure(now) => {
                NO_MAJORITY_MESSAGE
            }
            None => "the leader, its state machine or a majority of the voters is too slow",
        };
        let unavailable = |cause: &str| Error::Unavailable(cause.to_owned());
        let unsent = Error::NotCommitted(format!("its timeout has passed, and {cause}"));
        let next = Instant::earliest([
            self.admission_control
                .fail_timed_out_proposals(now, &unsent),
            self.proposals.fail_timed_out_proposals(now, cause),
            self.admin_calls.fail_timed_out_calls(now, cause),
            self.linearizable_reads
                .fail_timed_out_reads(now, &unavailable(cause)),
            self.ask_leader_requests
                .fail_timed_out_requests(now, &unavailable(cause)),
            self.calls_in_applier.fail_timed_out_calls(
                now,
                STATE_MACHINE_BEHIND_MESSAGE,
                &unavailable(STATE_MACHINE_BEHIND_MESSAGE),
            ),
        ]);
        self.next_timeout_check_at = next.map(|at| at.max(now.plus_ms(RETRY_DELAY_MS)));
    }

    pub(super) fn close(&mut self, out: &mut Outbox, stopped: &Error) {
        let never = Instant(u64::MAX);
        self.leader_state.on_leadership_lost(out);
        self.ask_leader_requests.on_leader_change(out);
        self.ask_leader_requests
            .fail_timed_out_requests(never, stopped);
        self.admission_control
            .fail_timed_out_proposals(never, stopped);
        self.proposals.close(stopped);
        self.admin_calls.close(stopped);
        self.linearizable_reads.fail_timed_out_reads(never, stopped);
        self.calls_in_applier
            .fail_timed_out_calls(never, &stopped.to_string(), stopped);
    }

    /// Returns whether an iteration at `now` is due to run the periodic background work.
    pub(super) fn is_tick_due(&self, now: Instant) -> bool {
        self.next_tick_at <= now
    }

    /// Checks every component, and that each pending call will eventually time out.
    pub(super) fn check_invariants(&self) {
        self.apply_feed.check_invariants();
        self.admission_control
            .flow_control_window
            .check_invariants(self.apply_feed.next_to_queue.offset);
        self.lag_monitor
            .check_invariants(self.apply_feed.committed_offset);
        self.proposals.check_invariants();
        self.linearizable_reads
            .check_invariants(self.leadership.is_leader);
        self.ask_leader_requests
            .check_invariants(self.leadership.is_leader);
        self.leader_state
            .check_invariants(self.leadership.is_leader);
        self.leader_link.check_invariants(self.leadership);
        self.admin_calls.check_invariants();
        self.backups.check_invariants();
        self.divergence_detector.assert_invariants();
        assert!(
            self.next_timeout_check_at.is_some() || !self.has_pending_calls(),
            "a pending call has a timer"
        );
        assert!(
            self.status_publisher.published_status.lowest_version
                <= self.version_tracker.active_version,
            "a published version stays active"
        );
    }
}

/// Builds this node's report of its version, health and state hashes.
fn build_node_report(cx: &Context, hashes: &DivergenceDetector) -> NodeState {
    NodeState {
        node_id: cx.raft().node_id(),
        version: cx.config.state_machine_spec.version,
        oldest_version: cx.config.state_machine_spec.oldest_version.unwrap_or(0),
        fault: fault_wire_code(cx.shared_progress.health().fault),
        ..hashes.build_hash_report()
    }
}

/// Returns whether the log is known to contain the control record that names its state machine.
fn has_state_machine_descriptor(replica: &Replica) -> bool {
    replica
        .derived_state()
        .is_some_and(|log| log.state_machine.is_some())
}
