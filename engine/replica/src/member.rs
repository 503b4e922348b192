//! One member of the quorum: its replica, its client service and its shutdown sequence.
//!
//! The driver runs the member in loop iterations, which method names call turns. In each iteration
//! it passes in any number of inputs in any order, calls [`Member::finish_turn`], and executes
//! everything that [`Member::next_work`] returns. Peer messages and disk read results concern only
//! the replica, so they go directly to [`Member::replica`].
//!
//! A member stops by passing through these stages:
//!
//! ```text
//! graceful:  Running -> Draining -> Leaving -> Lingering -> Closing -> Done
//! failure:   any stage -> Failed -> Done
//! ```

mod gathering;
mod group_hold;
mod iterations;

use crate::client_service::{Answer, BatchChecked, ClientService, Lane, Reply};
use crate::now::Now;
use crate::replica::{FULL_DISK_RETRY_MS, Replica};
use crate::work::{Emitted, Work};
use quorate_net::connection_set::Origin;
use quorate_raft::{ElectionSeq, Instant, Role};
use quorate_storage::{LogCommand, LogEvent, StampedBatch, is_no_room};
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::VecDeque;
use std::io;

/// How long a stopping leader waits for its pending appends and the ages of its keys to be
/// committed.
const SHUTDOWN_DRAIN_TIMEOUT_MS: u64 = 500;
/// How long a stopping leader waits for another voter to take over.
const SUCCESSOR_WAIT_MS: u64 = 5_000;
/// Time allowed for sending the last responses during shutdown.
const SHUTDOWN_LINGER_MS: u64 = 50;
/// Time allowed for a failed member to notify the other voters that it resigns.
const RESIGN_TIMEOUT_MS: u64 = 300;

/// The lifecycle stage of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Serving clients and peers.
    Running,
    /// Rejecting new appends while waiting for pending ones to be committed.
    Draining,
    /// Transferring leadership to another voter.
    Leaving,
    /// Waiting briefly for the last responses to be sent.
    Lingering,
    /// Waiting for the log writer to seal and close the log.
    Closing,
    /// Resigning after a disk failure or another fatal error.
    Failed,
    /// Fully stopped.
    Done,
}

/// One member of the quorum.
pub struct Member {
    /// The member's Raft state and log.
    pub replica: Replica,
    /// The client service. Pass requests to it through [`Member::on_client_request`].
    pub service: ClientService,
    lifecycle_stage: Stage,
    /// The deadline for the current shutdown stage.
    shutdown_stage_deadline: Option<Instant>,
    /// The latest version of the voter identity table (which process holds each voter id) that the
    /// driver was asked to store.
    voter_table_version: u64,
    /// When to retry storing the voter identity table after the disk was full.
    voter_table_store_retry_at: Option<Instant>,
    full_disk_log_throttle: Throttle,
    /// Client responses that the service has produced and the driver has not started to collect.
    responses: Vec<Answer>,
    outgoing_responses: VecDeque<Answer>,
    pending_work: VecDeque<Work>,
    /// Whether an iteration has just ended during shutdown, so that the stage may need to advance.
    is_iteration_over: bool,
    iteration_schedule: iterations::IterationSchedule,
    write_group_hold: group_hold::WriteGroupHold,
}

/// Pops the next item from `queue`. An empty queue is first refilled by swapping buffers with
/// `waiting`.
fn pop_or_refill<T>(queue: &mut VecDeque<T>, waiting: &mut Vec<T>) -> Option<T> {
    if queue.is_empty() && !waiting.is_empty() {
        let empty = Vec::from(std::mem::take(queue));
        *queue = std::mem::replace(waiting, empty).into();
    }
    queue.pop_front()
}

impl Member {
    /// Creates a member in the [`Stage::Running`] stage.
    #[must_use]
    pub fn new(replica: Replica, service: ClientService) -> Self {
        Self {
            voter_table_version: replica.raft().stored_voter_table_version(),
            replica,
            service,
            lifecycle_stage: Stage::Running,
            shutdown_stage_deadline: None,
            voter_table_store_retry_at: None,
            full_disk_log_throttle: Throttle::new(3, 60_000),
            responses: Vec::new(),
            outgoing_responses: VecDeque::new(),
            pending_work: VecDeque::new(),
            is_iteration_over: false,
            iteration_schedule: iterations::IterationSchedule::default(),
            write_group_hold: group_hold::WriteGroupHold::default(),
        }
    }

    /// Returns the member's lifecycle stage.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.lifecycle_stage
    }

    /// Returns when [`Self::finish_turn`] must next be called, even if no input arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([self.service.next_reader_share_at(), self.timer_deadline()])
    }

    /// Returns the earliest deadline that needs a full iteration.
    fn timer_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.replica.next_deadline(),
            self.service.timer_deadline(),
            self.voter_table_store_retry_at,
            self.shutdown_stage_deadline,
        ])
    }

    /// Returns whether [`Self::next_work`] may have work to return.
    #[inline]
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.is_iteration_over
            || self.replica.emitted.len()
                + self.pending_work.len()
                + self.outgoing_responses.len()
                + self.responses.len()
                > 0
    }

    /// Swaps the replica's pending output into `empty`, and returns whether there was any.
    ///
    /// This avoids the per-item moves of [`Self::next_work`]. The caller must pass each item to
    /// [`Self::on_replica_output`], and take the batches of each run with
    /// [`Self::take_appended_batch`].
    #[inline]
    pub fn swap_replica_outputs(&mut self, empty: &mut VecDeque<Emitted>) -> bool {
        let has_some = !self.replica.emitted.is_empty();
        if has_some {
            std::mem::swap(&mut self.replica.emitted, empty);
        }
        has_some
    }

    /// Takes the next batch of a run that [`Emitted::Appended`] has announced.
    #[inline]
    pub fn take_appended_batch(&mut self) -> StampedBatch {
        let batch = self.replica.take_appended_batch();
        self.add_append_to_forecast(&batch);
        batch
    }

    /// Returns whether the input since all work was last executed has produced more than one run of
    /// batches.
    #[inline]
    #[must_use]
    pub fn has_work_besides_appends(&self) -> bool {
        let emitted = &self.replica.emitted;
        let runs = usize::from(matches!(emitted.front(), Some(Emitted::Appended(_))));
        emitted.len() > runs || !self.responses.is_empty() || !self.pending_work.is_empty()
    }

    /// Swaps the pending client responses into `empty`, unless other work must come first. Returns
    /// whether it did.
    #[inline]
    pub fn swap_responses(&mut self, empty: &mut Vec<Answer>) -> bool {
        let are_next = !self.responses.is_empty()
            && self.replica.emitted.len() + self.pending_work.len() + self.outgoing_responses.len()
                == 0;
        if are_next {
            std::mem::swap(&mut self.responses, empty);
        }
        are_next
    }

    /// Reclaims the buffers of a sent Fetch response for reuse.
    #[inline]
    pub fn recycle_fetch_response(&mut self, answer: &mut Answer) {
        if let Reply::Response(ApiResponse::Fetch(response)) = &mut answer.reply {
            self.service
                .recycle_fetch_response(&mut self.replica, response);
        }
    }

    /// Returns the next work item for the driver. It may be called in the middle of an iteration to
    /// send responses early.
    #[inline(never)]
    pub fn next_work(&mut self, now: Now) -> Option<Work> {
        loop {
            if let Some(mut emitted) = self.replica.next_single_output() {
                self.on_replica_output(now, &mut emitted);
                if let Emitted::Work(work) = emitted {
                    return Some(work);
                }
            } else if !self.has_work() {
                return None;
            } else if let Some(work) = self.next_work_except_replica_outputs(now) {
                return Some(work);
            }
        }
    }

    /// Returns the next work item of the member itself, or advances the shutdown if there is none.
    /// The replica's outputs must have been executed. A shutdown can add new ones, so check
    /// [`Self::has_work`] after `None`.
    #[inline(never)]
    pub fn next_work_except_replica_outputs(&mut self, now: Now) -> Option<Work> {
        if let Some(task) = self.pending_work.pop_front() {
            return Some(task);
        }
        // Responses come after commit reports, so metrics and checkers see a commit before clients
        // do.
        if let Some(response) = pop_or_refill(&mut self.outgoing_responses, &mut self.responses) {
            return Some(Work::Answer(response));
        }
        if std::mem::take(&mut self.is_iteration_over) {
            self.advance_shutdown(now);
        }
        None
    }

    /// Handles a client request.
    pub fn on_client_request(
        &mut self,
        now: Now,
        lane: Lane,
        origin: Origin,
        mut request: ApiRequest,
    ) {
        self.on_client_request_by_ref(now, lane, origin, &mut request);
    }

    /// Handles a client request by reference, so that the caller can reuse its buffers.
    pub fn on_client_request_by_ref(
        &mut self,
        now: Now,
        lane: Lane,
        origin: Origin,
        request: &mut ApiRequest,
    ) {
        self.replica.is_replication_only &= matches!(
            request,
            ApiRequest::Produce(_) | ApiRequest::Renewal(_) | ApiRequest::Fetch(_)
        );
        if !self.replica.is_replication_only {
            self.service.sync_access_control(now, &mut self.replica);
        }
        // After a pause or a partition another leader may exist, and reads would be stale. An
        // append needs no lease, but its commit can complete a waiting read.
        if !matches!(request, ApiRequest::Produce(_) | ApiRequest::Renewal(_))
            || self.service.waiting_fetches() > 0
        {
            self.service.look_who_leads(now, &self.replica);
        }
        let replica = &mut self.replica;
        let responses = &mut self.responses;
        self.service
            .handle_request(now, replica, lane, origin, request, responses);
    }

    /// Handles the result of a batch validation, hashing or filter job.
    pub fn on_checked(&mut self, now: Now, checked: BatchChecked) {
        let replica = &mut self.replica;
        let responses = &mut self.responses;
        self.service.on_checked(now, replica, checked, responses);
    }

    /// Completes a forwarded request. `response` is `None` if the leader did not respond.
    pub fn on_forwarded(&mut self, id: u64, response: Option<ApiResponse>) {
        self.service.on_forwarded(id, response, &mut self.responses);
    }

    /// Handles an event from the log writer.
    pub fn on_log_event(&mut self, now: Now, event: &LogEvent) {
        if *event == LogEvent::Closed {
            self.enter_stage(Stage::Done, None);
        }
        self.replica.on_log_event(now, event);
    }

    /// Handles the result of writing election state `seq` to the quorum-state file.
    ///
    /// # Errors
    /// Returns the I/O error and fails the member. A full disk is not an error, because the write
    /// is retried.
    pub fn on_election_persisted(
        &mut self,
        now: Now,
        seq: ElectionSeq,
        result: io::Result<()>,
    ) -> io::Result<()> {
        if self.check_state_file_write(now, result)? {
            self.replica.on_election_persisted(now, seq);
        } else {
            self.replica.on_election_found_no_room(now, seq);
        }
        Ok(())
    }

    /// Handles the result of storing `version` of the voter identity table, which records the
    /// process that holds each voter id.
    ///
    /// # Errors
    /// See [`Self::on_election_persisted`].
    pub fn on_holders_stored(
        &mut self,
        now: Now,
        version: u64,
        result: io::Result<()>,
    ) -> io::Result<()> {
        if self.check_state_file_write(now, result)? {
            self.replica.on_holders_stored(version);
        } else {
            self.voter_table_version = version - 1;
            self.voter_table_store_retry_at = Some(now.instant.plus_ms(FULL_DISK_RETRY_MS));
        }
        Ok(())
    }

    /// Handles the result of the write requested by [`Replica::next_history_file_write`].
    ///
    /// # Errors
    /// See [`Self::on_election_persisted`].
    pub fn on_history_file_written(&mut self, now: Now, result: io::Result<()>) -> io::Result<()> {
        let is_stored = self.check_state_file_write(now, result)?;
        self.replica.on_history_file_written(now, is_stored);
        Ok(())
    }

    /// Classifies the result of a state file write. `Ok(false)` means that the disk is full and the
    /// write must be retried. Any other error fails the member.
    fn check_state_file_write(&mut self, now: Now, result: io::Result<()>) -> io::Result<bool> {
        match result {
            Ok(()) => Ok(true),
            Err(error) if is_no_room(&error) => {
                if self.full_disk_log_throttle.admit(now.instant).is_some() {
                    tracing::error!(
                        %error,
                        "cannot write a state file: the disk is full or over quota. Free disk \
                         space; the node retries every second"
                    );
                }
                Ok(false)
            }
            Err(error) => {
                self.fail(now);
                Err(error)
            }
        }
    }

    /// Stops the member after a disk failure or another fatal error. It acknowledges nothing
    /// further, and resigns if it is the leader.
    pub fn fail(&mut self, now: Now) {
        if !matches!(self.lifecycle_stage, Stage::Failed | Stage::Done) {
            self.enter_stage(Stage::Failed, Some(now.instant.plus_ms(RESIGN_TIMEOUT_MS)));
            self.service.refuse_appends();
            self.replica.on_storage_failed(now);
        }
    }

    /// Starts a graceful shutdown. Does nothing if the member is already stopping.
    pub fn stop(&mut self, now: Now) {
        if self.lifecycle_stage == Stage::Running {
            tracing::info!("shutting down");
            self.service.refuse_appends();
            self.enter_stage(
                Stage::Draining,
                Some(now.instant.plus_ms(SHUTDOWN_DRAIN_TIMEOUT_MS)),
            );
        }
    }

    /// Shuts down without waiting for commits or a successor. The last responses are still sent,
    /// and the log is sealed.
    pub fn stop_at_once(&mut self, now: Now) {
        if !matches!(
            self.lifecycle_stage,
            Stage::Running | Stage::Draining | Stage::Leaving
        ) {
            return;
        }
        tracing::warn!("second signal: the node stops without handing over leadership");
        if self.lifecycle_stage != Stage::Leaving {
            self.service.refuse_appends();
            self.replica.shutdown(now);
        }
        self.begin_shutdown_linger(now);
    }

    /// Ends a loop iteration by firing due timers and responding to waiting fetches. A shutdown
    /// advances to its next stage only after the resulting work is drained.
    #[inline(never)]
    pub fn finish_turn(&mut self, now: Now) {
        self.service.look_who_leads(now, &self.replica);
        let replica = &mut self.replica;
        let responses = &mut self.responses;
        while let Some(forward) = self.service.next_forward() {
            self.pending_work.push_back(Work::Forward(forward));
        }
        if replica.next_deadline().is_some_and(|at| at <= now.instant) {
            replica.on_tick(now);
        }
        self.service.on_tick(now, replica, responses);
        while let Some(check) = self.service.next_check() {
            self.pending_work.push_back(Work::Check(check));
        }
        self.service.end_iteration();
        replica.finish_turn(now);
        self.service.sync_access_control(now, replica);
        if let Some(check) = replica.next_key_hash_job() {
            self.pending_work.push_back(Work::Check(check));
        }
        self.store_voter_table(now);
        self.is_iteration_over = self.lifecycle_stage != Stage::Running;
    }

    /// Notifies the client service and the group hold of a single append, commit, role change or
    /// read result that the replica emitted. The batches of a run are reported as they are taken.
    #[inline]
    pub fn on_replica_output(&mut self, now: Now, emitted: &mut Emitted) {
        self.update_append_forecast(emitted);
        let service = &mut self.service;
        let replica = &mut self.replica;
        let responses = &mut self.responses;
        match emitted {
            Emitted::Work(Work::Committed(end)) => service.on_commit(now, replica, *end, responses),
            Emitted::Work(Work::Became(role, ..)) if *role != Role::Leader => {
                service.on_leadership_lost(replica, responses)
            }
            Emitted::ConsumerRead(id, records) => service.on_read(
                now,
                replica,
                *id,
                std::mem::replace(records, Ok(Default::default())),
                responses,
            ),
            Emitted::ShutdownComplete if self.lifecycle_stage == Stage::Leaving => {
                self.begin_shutdown_linger(now)
            }
            _ => {}
        }
    }

    /// Asks the driver to store the voter identity table if it has changed.
    fn store_voter_table(&mut self, now: Now) {
        let raft = self.replica.raft();
        let version = raft.holders_version();
        let is_due = self
            .voter_table_store_retry_at
            .is_none_or(|at| at <= now.instant);
        if version > self.voter_table_version && is_due {
            let own = raft.introduction().replica.directory_id;
            let task = Work::StoreHolders(version, own, raft.holders());
            self.pending_work.push_back(task);
            self.voter_table_version = version;
            self.voter_table_store_retry_at = None;
        }
    }

    fn enter_stage(&mut self, stage: Stage, ends: Option<Instant>) {
        (self.lifecycle_stage, self.shutdown_stage_deadline) = (stage, ends);
    }

    fn begin_shutdown_linger(&mut self, now: Now) {
        self.enter_stage(
            Stage::Lingering,
            Some(now.instant.plus_ms(SHUTDOWN_LINGER_MS)),
        );
    }

    fn advance_shutdown(&mut self, now: Now) {
        let is_late = self
            .shutdown_stage_deadline
            .is_some_and(|at| at <= now.instant);
        let is_drained = !self.service.has_uncommitted() && !self.replica.is_handover_pending();
        match self.lifecycle_stage {
            Stage::Draining if is_late || is_drained => {
                self.enter_stage(Stage::Leaving, Some(now.instant.plus_ms(SUCCESSOR_WAIT_MS)));
                self.replica.shutdown(now);
            }
            Stage::Leaving if is_late => {
                tracing::warn!("no other voter took over leadership in time");
                self.enter_stage(Stage::Lingering, Some(now.instant));
            }
            Stage::Lingering if is_late => {
                let producers = self.replica.state_at_end();
                let close = Work::Log(LogCommand::Close(producers));
                self.pending_work.push_back(close);
                self.enter_stage(Stage::Closing, None);
            }
            Stage::Failed if is_late => self.enter_stage(Stage::Done, None),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
