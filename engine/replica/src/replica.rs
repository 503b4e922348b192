//! The replica, which combines the Raft core with the contents of the log.
//!
//! The Raft core deals only in offsets and epochs. The replica turns its outputs into work that
//! carries data, such as batches to write and responses with records. The raft loop executes that
//! work with real I/O, and the simulator executes it on a simulated disk and network.
//!
//! ```text
//! peer messages, log events, --> Replica <--> Raft core
//! read results, time                |
//!                                   +--> work: send, append, read, snapshot, repair
//! ```
//!
//! Recent batches are served from an in-memory tail, and older ones are located through the segment
//! index. The core and the tail run ahead of the log writer, while the index mirrors the files.
//! Each truncation starts a new log generation, and segments are read only when the index has
//! reached the core's generation.
//!
//! The replica also maintains the state derived from the log, and schedules snapshots, retention
//! and repair.

mod access_records;
mod appending;
mod catch_up;
mod catch_up_pace;
mod cleanup;
mod clock_check;
mod commit_ages;
mod committed;
mod conditions;
#[cfg(test)]
mod damaged_fetch_tests;
mod derived;
mod epoch_checksums;
mod expiry;
mod fetches;
mod full_disk;
mod gap;
mod group_records;
mod health;
mod history;
mod index_cache;
mod indexing;
mod loading;
mod machine;
mod old_address;
mod options;
mod outputs;
mod paced_responses;
mod producers;
mod quota;
mod read_results;
mod reads;
mod repair;
mod snapshot_repair;
mod snapshots;
mod space;
mod speed;
mod times;
mod ttl_ages;
mod visible_end;
mod voters;
mod waits;

use crate::key_index::batch_keys::KeyHasher;
use crate::now::Now;
use crate::ttl::TtlRules;
pub use crate::work::batch_check::RecordFilter;
pub use crate::work::read_id::ReadId;
pub use crate::work::snapshot_tasks::{SnapshotDone, SnapshotTask, WholeSnapshot};
use crate::work::{Emitted, Work};
use bytes::Bytes;
use catch_up::CatchUpThrottle;
use cleanup::Cleaner;
pub use committed::CommittedRead;
pub(crate) use conditions::AppendError;
use derived::{LogDerivedState, REPLAY_BYTES_PER_ITERATION};
pub use expiry::ExpiryCounts;
pub(crate) use expiry::RefusedRenewals;
use full_disk::ElectionStateWrite;
pub use full_disk::FULL_DISK_RETRY_MS;
pub use group_records::ConsumerGroupReport;
pub use health::{
    CAUGHT_UP_LAG_MAX_MS, DISK_STALL_THRESHOLD_MS, Fault, Health, HealthIndicators, HealthMonitor,
};
use index_cache::IndexCache;
pub use indexing::KeyIndexStats;
pub(crate) use indexing::KeyState;
use loading::SnapshotTransfers;
pub use machine::StateMachineReport;
pub use old_address::{OldAddresses, StartingNode};
pub use options::{ReplicaOptions, StoredCaches, StoredLog};
pub use producers::{ProduceError, Produced};
use quorate_format::{BatchHeader, ConditionSettings, batches};
use quorate_raft::{
    BatchMeta, ConfirmationRound, ElectionSeq, ErrorCode, FetchResponse, Instant, Introduction,
    NodeId, Offset, OffsetRange, Outputs, Raft, RequestFailure, RequestId, RequestToken, Response,
    RestoreGapState, Role, SenderMetadata,
};
use quorate_storage::tail::Tail;
use quorate_storage::{
    DerivedState, LogEvent, ReadError, ReadPlan, SegmentIndex, StampedBatch, StateAt, voters_in,
};
use quorate_wire::problems::throttle::Throttle;
pub use quota::{LogSize, QuotaLevel, segment_bytes_for_quota};
use reads::{DiskReads, PendingRead};
use repair::LogDamage;
pub use repair::RepairState;
use snapshot_repair::SnapshotScrub;
pub use snapshots::LogKeeping;
use snapshots::Snapshots;
pub use space::SnapshotFailures;
use std::collections::VecDeque;
pub use voters::voters_record;
pub use waits::REFUSED_MESSAGE;

/// Maps a read error to a Kafka error code. Kafka replicas retry after either code, but a consumer
/// may raise an exception for `CORRUPT_MESSAGE`.
fn read_error_code(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::Corrupt { .. } => ErrorCode::CORRUPT_MESSAGE,
        ReadError::Storage(_) | ReadError::Gone { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}

/// Returns the end offset (exclusive) of the last complete batch in `bytes`.
pub(crate) fn batches_end_offset(mut bytes: &[u8]) -> Option<Offset> {
    let mut end = None;
    while let Ok(header) = BatchHeader::parse(bytes)
        && let Some(rest) = bytes.get(header.size..)
    {
        end = Some(header.end_offset());
        bytes = rest;
    }
    end
}

/// A replica of the log: the Raft core, the in-memory tail, the segment index and derived state.
pub struct Replica {
    raft: Raft,
    raft_outputs: Outputs,
    pub(crate) emitted: VecDeque<Emitted>,
    /// The batches that the [`Emitted::Appended`] entries of `emitted` count.
    appended_batches: VecDeque<StampedBatch>,
    log_tail: Tail,
    segment_index: SegmentIndex,
    disk_reads: DiskReads,
    /// The batches of the Fetch response that is being handled, until they are appended.
    fetched_records: Bytes,
    fetched_batch_sizes: Vec<usize>,
    fetched_batch_metas: Vec<BatchMeta>,
    pub(crate) derived: LogDerivedState,
    index_cache: IndexCache,
    index_build: Option<indexing::IndexBuild>,
    pub(crate) log_bytes_max: Option<u64>,
    election_state_write: ElectionStateWrite,
    pub(crate) catch_up: CatchUpThrottle,
    paced_responses: Vec<paced_responses::PacedResponse>,
    snapshot_transfers: SnapshotTransfers,
    pub(crate) state_machine: machine::AttachedStateMachine,
    pub(crate) snapshots: Snapshots,
    cleaner: Cleaner,
    pub(crate) started_at: Instant,
    log_damage: LogDamage,
    snapshot_scrub: SnapshotScrub,
    disk_space: space::DiskSpace,
    consumer_group_records_end: Offset,
    timestamp_search: times::TimestampSearchState,
    commit_ages: commit_ages::CommitAgeTracker,
    expiry: expiry::Expiry,
    age_records: ttl_ages::AgeRecords,
    ttl_rules: TtlRules,
    unchecked_writer_log_throttle: Throttle,
    /// The number of unflushed bytes above which the driver reads no client requests.
    unflushed_bytes_max: usize,
    initial_condition_settings: Option<ConditionSettings>,
    has_voters_of_this_release: bool,
    /// Records that a read just found to be damaged. They are reported to the Raft core at the end
    /// of the iteration.
    damaged_records: Option<OffsetRange>,
    /// Whether only replication traffic has occurred since the last full iteration, so that the
    /// fast path may be used.
    pub(crate) is_replication_only: bool,
    /// The end offset of the last control batch. Iterations are full until it is committed, because
    /// many components wait for that.
    last_control_batch_end: Offset,
    /// The access tables after each new user or ACL record, queued for the client service.
    pub(crate) queued_access_tables: Vec<access_records::AccessTablesVersion>,
}

impl Replica {
    /// Creates a replica from a new Raft core and a recovered log. `raft_outputs` holds what the
    /// core emitted during its construction.
    #[must_use]
    pub fn start(
        raft: Raft,
        raft_outputs: Outputs,
        log: StoredLog,
        options: ReplicaOptions,
        now: Now,
    ) -> Self {
        let StoredLog {
            mut index,
            derived_state,
            earlier_state_checkpoint,
            voters,
            snapshot,
            caches,
        } = log;
        let tail_bytes_max = options.tail_bytes_max;
        let end = raft.log_end_offset();
        let log_tail = Tail::new(end, tail_bytes_max);
        let mut derived = LogDerivedState::new(now, derived_state, end, tail_bytes_max);
        // The secret cannot change later, because requests that are in progress hold hashes.
        let saved_secret = caches.key_index.map(|file| file.scope.hash_secret);
        if let Some((first, second)) = saved_secret.or(options.key_hash_secret) {
            derived.key_indexer.hasher = KeyHasher(first, second);
        }
        let mut replica = Self {
            raft,
            raft_outputs,
            emitted: VecDeque::new(),
            appended_batches: VecDeque::new(),
            log_tail,
            cleaner: Cleaner::new(now, index.take_record_ages()),
            started_at: now.instant,
            segment_index: index,
            disk_reads: DiskReads::default(),
            fetched_records: Bytes::new(),
            fetched_batch_sizes: Vec::new(),
            fetched_batch_metas: Vec::new(),
            derived,
            index_cache: IndexCache::new(caches.key_index, options.key_index_save_bytes_min),
            index_build: None,
            log_bytes_max: options.log_bytes_max,
            election_state_write: ElectionStateWrite::default(),
            catch_up: CatchUpThrottle::new(options.catch_up_bytes_per_s),
            paced_responses: Vec::new(),
            snapshot_transfers: SnapshotTransfers::default(),
            state_machine: machine::AttachedStateMachine::default(),
            snapshots: Snapshots::new(options.producer_limits, options.snapshot_interval_bytes),
            log_damage: LogDamage::default(),
            snapshot_scrub: SnapshotScrub::default(),
            disk_space: space::DiskSpace::default(),
            consumer_group_records_end: Offset(0),
            timestamp_search: times::TimestampSearchState::default(),
            commit_ages: commit_ages::CommitAgeTracker::default(),
            expiry: expiry::Expiry::default(),
            age_records: ttl_ages::AgeRecords::default(),
            ttl_rules: options.ttl_rules,
            unchecked_writer_log_throttle: Throttle::new(1, 60_000),
            unflushed_bytes_max: usize::MAX,
            initial_condition_settings: options.initial_condition_settings,
            has_voters_of_this_release: options.has_voters_of_this_release,
            damaged_records: None,
            is_replication_only: false,
            last_control_batch_end: Offset(0),
            queued_access_tables: Vec::new(),
        };
        replica.raft.set_wall_clock(now.instant, now.wall_ms);
        replica.process_raft_outputs(now);
        let derived = &mut replica.derived;
        derived.voters.listener = options.listener;
        derived.voters.cluster_id = derived.voters.cluster_id.take().or(options.cluster_id);
        voters.iter().for_each(|set| derived.note_set(set));
        if let Some(earlier) = earlier_state_checkpoint {
            derived.replay.take_earlier(now, earlier);
        }
        if let Some(snapshot) = snapshot {
            replica.start_with_snapshot(snapshot);
        }
        replica.resume_scrub(now, caches.scrub_position);
        replica.apply_condition_settings();
        replica.track_key_index_build(now);
        replica
    }

    /// Returns the state derived from the whole log, or `None` while it is being rebuilt after a
    /// truncation.
    #[must_use]
    pub fn derived_state(&self) -> Option<&DerivedState> {
        self.derived.replay.up_to_date_state()
    }

    /// Returns a copy of the derived state at the end of the log, to be stored on a clean shutdown.
    pub(crate) fn state_at_end(&self) -> Option<StateAt> {
        Some(self.derived_state()?.snapshot(self.raft.log_end_offset()))
    }

    /// Returns a read-only reference to the Raft core.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns the number of bytes appended but not yet flushed. The driver uses it for
    /// backpressure.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        self.log_tail.unflushed_bytes()
    }

    /// Sets the limit for [`Self::is_backpressured`]. By default there is none.
    pub fn set_unflushed_bytes_max(&mut self, bytes: usize) {
        self.unflushed_bytes_max = bytes;
    }

    /// Returns whether the driver must pause client requests because too many bytes are unflushed.
    #[inline]
    #[must_use]
    pub fn is_backpressured(&self) -> bool {
        self.unflushed_bytes() > self.unflushed_bytes_max
    }

    /// Returns an empty vector for a response's records, reusing an allocation if possible.
    pub(crate) fn recycled_record_buffer(&mut self) -> Vec<Bytes> {
        self.log_tail.take_pooled_vector()
    }

    /// Reclaims a response's record vector for reuse.
    pub fn recycle_record_buffer(&mut self, records: Vec<Bytes>) {
        self.log_tail.recycle(records);
    }

    /// Returns when [`Self::on_tick`] or [`Self::finish_turn`] should next be called.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([self.raft.next_deadline(), self.background_deadline()])
    }

    /// Forces a full iteration. Call this after any input other than peer messages, client requests
    /// and flushes.
    pub fn request_full_iteration(&mut self) {
        self.is_replication_only = false;
    }

    pub(crate) fn background_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.election_write_retry_at(),
            self.catch_up.next_deadline(),
            self.paced_response_deadline(),
            self.raft.history_write_deadline(),
            self.raft.speed_measurement_deadline(),
            self.derived.replay.next_deadline(),
            self.derived.key_indexer.next_deadline(),
            self.key_index_save_deadline(),
            self.commit_ages.deadline(),
            self.expiry.next_step_at,
            self.snapshot_maintenance_deadline(),
            self.cleanup_deadline(),
            self.scrub_or_repair_deadline(),
        ])
    }

    /// Starts a leadership confirmation round. See [`Raft::begin_confirmation_round`].
    pub fn begin_confirmation_round(&mut self, now: Now) -> Option<ConfirmationRound> {
        self.raft.begin_confirmation_round(now.instant)
    }

    /// Records a measured round-trip time. See [`Raft::on_round_trip`].
    pub fn on_round_trip(&mut self, round_trip_us: u64) {
        self.raft.on_round_trip(round_trip_us);
    }

    /// Returns the directory that contains the log.
    #[must_use]
    pub fn log_dir(&self) -> &std::path::Path {
        self.segment_index.dir()
    }

    /// Records the identity of the process that answered a connection to `peer`.
    pub fn on_introduced(&mut self, now: Now, peer: NodeId, process: &Introduction) {
        self.raft.on_introduced(now.instant, peer, process);
    }

    /// Notifies the Raft core that the peer process `sender` has closed its connection.
    pub fn on_sender_left(&mut self, now: Now, sender: &Introduction) {
        self.raft.on_sender_left(now.instant, sender);
    }

    /// Notifies the Raft core that `version` of the voter identity table is durable.
    pub fn on_holders_stored(&mut self, version: u64) {
        self.raft.on_holders_stored(version);
    }

    /// Drops a pending peer request whose connection has closed.
    pub fn forget_request(&mut self, token: RequestToken) {
        self.raft.forget_request(token);
        self.disk_reads.cancel_reads(token);
        self.paced_responses.retain(|paced| paced.token != token);
        self.catch_up
            .retain(|(id, _)| self.disk_reads.is_pending(*id));
    }

    /// Handles a peer's response. `records` is the payload of a Fetch or FetchSnapshot response.
    ///
    /// The first corrupt batch and all later ones are reported and ignored. If the very first batch
    /// is corrupt, the whole response is treated as an error.
    pub fn on_stamped_response(
        &mut self,
        now: Now,
        request @ (from, _): (NodeId, RequestId),
        stamp: Option<SenderMetadata>,
        response: &Response,
        records: &Bytes,
    ) {
        self.is_replication_only &= matches!(response, Response::Fetch(fetch)
            if fetch.error.is_none()
                && fetch.snapshot.is_none()
                && fetch.cleanup == self.raft.leader_cleanup_progress());
        if let Response::FetchSnapshot(_) = response {
            self.snapshot_transfers.on_chunk_received(records.clone());
            let out = &mut self.raft_outputs;
            self.raft
                .on_peer_response(now.instant, request, stamp, response, &[], Vec::new(), out);
            return self.process_raft_outputs(now);
        }
        self.fetched_batch_metas.clear();
        let mut is_damaged = false;
        let mut voters = Vec::new();
        self.fetched_records = self.log_tail.adopt_fetched(records);
        for found in batches(records) {
            let Ok((header, range)) = found else {
                is_damaged = true;
                break;
            };
            if header.is_control()
                && let Some(set) = voters_in(&records[range])
            {
                let Some(record) = voters_record(&self.derived.voters.listener, &set) else {
                    is_damaged = true;
                    break;
                };
                voters.push(record);
            }
            self.fetched_batch_metas.push(header.meta());
            self.fetched_batch_sizes.push(header.size);
        }
        let has_none = !records.is_empty() && self.fetched_batch_metas.is_empty();
        if is_damaged || has_none {
            let what = "the leader's response contains damaged records";
            let from = Some(from);
            self.emit_work(Work::Conflict(what, from));
        }
        let damaged = match response {
            Response::Fetch(answer) if has_none => Some(Response::Fetch(FetchResponse {
                error: ErrorCode::CORRUPT_MESSAGE,
                ..answer.clone()
            })),
            _ => None,
        };
        let response = damaged.as_ref().unwrap_or(response);
        let metas = &self.fetched_batch_metas;
        let out = &mut self.raft_outputs;
        self.raft
            .on_peer_response(now.instant, request, stamp, response, metas, voters, out);
        self.process_raft_outputs(now);
        self.fetched_records = Bytes::new();
        self.fetched_batch_sizes.clear();
    }

    /// Notifies the Raft core that part of a response from a peer has arrived.
    pub fn on_response_arriving(&mut self, now: Now, from: NodeId, bytes: usize) {
        self.raft.on_response_arriving(now.instant, from, bytes);
    }

    /// Notifies the Raft core that part of a response on `connection` has reached the peer.
    pub fn on_response_leaving(&mut self, now: Now, connection: u64, bytes: usize) {
        self.raft
            .on_response_leaving(now.instant, connection, bytes);
    }

    /// Handles a peer request that could not be delivered or got no response.
    pub fn on_request_failed(
        &mut self,
        now: Now,
        from: NodeId,
        id: RequestId,
        failure: RequestFailure,
    ) {
        self.raft
            .on_request_failed(now.instant, from, id, failure, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Handles an event from the log writer.
    pub fn on_log_event(&mut self, now: Now, event: &LogEvent) {
        self.is_replication_only &= matches!(event, LogEvent::Flushed(_));
        let (generation, end_offset) = match event {
            LogEvent::Flushed(flushed) => (flushed.generation, flushed.end_offset),
            LogEvent::Truncated {
                generation,
                end_offset,
            } => (*generation, *end_offset),
            LogEvent::Trimmed { start } => {
                self.segment_index.on_event(event);
                return self.on_trimmed(now, *start);
            }
            LogEvent::Replaced { generation, at } => {
                self.snapshots.abandon_trim();
                (*generation, at.offset)
            }
            LogEvent::DiskFull => return self.on_disk_space_changed(now, false),
            LogEvent::DiskHasRoom => return self.on_disk_space_changed(now, true),
            LogEvent::Closed => return,
        };
        // The index mirrors the writer's files, so it needs every event. The core and the tail run
        // ahead of the writer, and an event from an older generation may refer to data they have
        // truncated.
        self.segment_index.on_event(event);
        if generation != self.raft.generation() {
            return;
        }
        self.log_tail.on_flushed(end_offset);
        self.raft
            .on_flushed(now.instant, generation, end_offset, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Notifies the Raft core that election state `seq` is durable in the quorum-state file.
    pub fn on_election_persisted(&mut self, now: Now, seq: ElectionSeq) {
        self.raft
            .on_election_persisted(now.instant, seq, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Fires the timers that are due.
    pub fn on_tick(&mut self, now: Now) {
        self.retry_election_state_write(now);
        self.start_queued_reads(now.instant);
        self.send_due_responses(now.instant);
        self.raft.set_wall_clock(now.instant, now.wall_ms);
        self.raft.on_tick(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Ends a loop iteration by responding to parked fetches and advancing background work.
    pub fn finish_turn(&mut self, now: Now) {
        if let Some(range) = self.damaged_records.take() {
            self.record_damaged_range(now, range);
            self.raft
                .on_log_damaged(now.instant, range, &mut self.raft_outputs);
            self.process_raft_outputs(now);
        }
        self.finish_bootstrap(now);
        self.respond_to_parked_fetches(now);
        self.read_wanted_epoch_start();
        self.advance_state_replay(now);
        self.apply_condition_settings();
        self.maintain_key_index_file(now);
        self.advance_key_index(now);
        self.track_key_index_build(now);
        self.tick_commit_ages(now.instant);
        self.tick_cleanup(now);
        match self.raft.restore_gap() {
            RestoreGapState::Settled => self.maintain_snapshots(now),
            RestoreGapState::Open | RestoreGapState::Agreed => {
                self.advance_restored_snapshot_copy(now)
            }
        }
        self.scrub_and_repair(now);
        self.remove_abandoned_download();
        let has_joined = self.raft.role() == Role::Leader
            || self.raft.following().is_some_and(|own| own.has_fetched);
        self.is_replication_only = has_joined
            && self.raft.high_watermark()
                >= Some(self.last_control_batch_end.min(self.raft.log_end_offset()));
    }

    #[inline]
    pub(crate) fn finish_fast_path_iteration(&mut self, now: Now) {
        if self.raft.role() == Role::Leader {
            self.respond_to_parked_fetches(now);
        }
        if self.derived.key_indexer.index.is_some() {
            self.advance_key_index(now);
            self.is_replication_only &= self.up_to_date_key_index().is_some();
        }
    }

    fn respond_to_parked_fetches(&mut self, now: Now) {
        self.raft.finish_turn(now.instant, &mut self.raft_outputs);
        while !self.raft_outputs.is_empty() {
            self.process_raft_outputs(now);
            // The next Fetch of a session may pick up the records that did not fit in this
            // response.
            self.raft.continue_turn(now.instant, &mut self.raft_outputs);
        }
    }

    /// Handles a disk failure. The replica acknowledges nothing further, and resigns if it is the
    /// leader.
    pub fn on_storage_failed(&mut self, now: Now) {
        self.raft
            .on_storage_failed(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Begins the graceful shutdown.
    pub fn shutdown(&mut self, now: Now) {
        self.raft.shutdown(now.instant, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Returns whether the segment files match the Raft core's view of the log. They do not while a
    /// truncation is in progress.
    fn may_read_segment_files(&self) -> bool {
        self.segment_index.generation() == self.raft.generation()
    }

    #[inline(always)]
    fn emit_work(&mut self, work: Work) {
        self.emitted.push_back(Emitted::Work(work));
    }

    fn start_disk_read(&mut self, plan: ReadPlan, read: PendingRead) -> ReadId {
        let id = self.register_pending_read(read);
        self.emit_work(Work::Read(id, plan));
        id
    }

    fn register_pending_read(&mut self, read: PendingRead) -> ReadId {
        self.is_replication_only = false;
        self.disk_reads.register_read(self.raft.generation(), read)
    }

    /// Advances the rebuild of the derived state by one step, starting a disk read if needed.
    fn advance_state_replay(&mut self, now: Now) {
        let start = self.raft.log_start_offset();
        let end = self.raft.log_end_offset();
        if let Some(next) = self
            .derived
            .replay
            .advance_replay(now, &self.log_tail, start, end)
            && self.may_read_segment_files()
            && let Some(plan) = self
                .segment_index
                .plan(next, REPLAY_BYTES_PER_ITERATION, end)
        {
            let id = self.start_disk_read(plan, PendingRead::Replay);
            self.derived.replay.on_disk_read_started(id);
        }
    }
}
