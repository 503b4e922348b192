//! Sends committed batches to the applier, in log order and as fast as it consumes them.
//!
//! Batches come from the in-memory tail or from the segments. At startup, or if the needed records
//! have been trimmed, the applier is told to load a snapshot instead. The feed pauses while the
//! applier's queue is full, so the backlog of a slow state machine stays in the log rather than in
//! memory.

use super::context::{Context, RETRY_DELAY_MS};
use super::proposals::Proposals;
use super::reads::CallsInApplier;
use super::versions::VersionTracker;
use super::window::FlowControlWindow;
use crate::order::ApplierTaskKind;
use bytes::Bytes;
use quorate_format::{BatchHeader, StateMachineRecord, is_state_hash_check_batch};
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch};
use quorate_replica::bulk::BulkWindow;
use quorate_replica::replica::{CommittedRead, ReadId};
use std::sync::atomic::Ordering;

const READ_CHUNK_BYTES: usize = 512 * 1024;
/// Delay before a failed log or snapshot read is retried. Repairing the damaged file may take
/// seconds.
const FAILED_READ_RETRY_MS: u64 = 250;

/// The components that are notified of each committed batch.
pub(super) struct CommitListeners<'a> {
    pub proposals: &'a mut Proposals,
    pub calls_in_applier: &'a mut CallsInApplier,
    pub flow_control_window: &'a mut FlowControlWindow,
    pub bulk_window: &'a mut BulkWindow,
    pub version_tracker: &'a mut VersionTracker,
}

#[derive(Default)]
pub(super) struct ApplyFeed {
    /// The next offset to queue for the state machine, and the epoch of the last batch queued.
    pub next_to_queue: OffsetAndEpoch,
    /// The offset up to which the local log is known to be committed.
    pub committed_offset: Offset,
    /// The highest high watermark that the leader has reported in a Propose response. A follower
    /// learns of commits sooner this way than through Fetch.
    leader_high_watermark: OffsetAndEpoch,
    pending_read: Option<ReadId>,
    batches_from_disk: Option<Bytes>,
    loading_snapshot_id: Option<OffsetAndEpoch>,
    pub retry_at: Option<Instant>,
    /// Whether the startup snapshot has been loaded, has failed to load or is not needed.
    pub is_startup_load_done: bool,
    /// Whether the last log read failed.
    is_log_unreadable: bool,
}

impl ApplyFeed {
    pub(super) fn new(next: Offset) -> Self {
        Self {
            next_to_queue: OffsetAndEpoch::new(next, Epoch(0)),
            ..Self::default()
        }
    }

    pub(super) fn is_loading_snapshot(&self) -> bool {
        self.loading_snapshot_id.is_some()
    }

    pub(super) fn on_leader_commit(&mut self, committed: OffsetAndEpoch) {
        if committed.offset > self.leader_high_watermark.offset {
            self.leader_high_watermark = committed;
        }
    }

    pub(super) fn awaits_disk_read(&self, id: ReadId) -> bool {
        self.pending_read == Some(id)
    }

    pub(super) fn on_disk_read(&mut self, now: Instant, batches: Option<Bytes>) {
        assert!(self.pending_read.is_some(), "a log read is in flight");
        (self.pending_read, self.batches_from_disk) =
            (None, batches.filter(|batches| !batches.is_empty()));
        self.is_log_unreadable = self.batches_from_disk.is_none();
        self.retry_at = self
            .is_log_unreadable
            .then(|| now.plus_ms(FAILED_READ_RETRY_MS));
    }

    pub(super) fn on_snapshot_loaded(
        &mut self,
        now: Instant,
        is_loaded: bool,
        proposals: &mut Proposals,
    ) {
        let id = self
            .loading_snapshot_id
            .take()
            .expect("only an order loads a snapshot");
        self.is_startup_load_done = true;
        if is_loaded {
            proposals.on_snapshot_loaded(id.epoch);
            self.next_to_queue = id;
        } else {
            self.retry_at = Some(now.plus_ms(FAILED_READ_RETRY_MS));
        }
    }

    /// Queues committed batches for the state machine until there are no more or the queue is full.
    pub(super) fn feed_committed_batches(
        &mut self,
        cx: &mut Context,
        listeners: &mut CommitListeners,
    ) {
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        if !self.is_startup_load_done && !self.is_loading_snapshot() {
            // A state machine with its own storage resumes from the log, which is cheaper than a
            // restore.
            let next = self.next_to_queue.offset;
            let continues = next > Offset(0) && next >= cx.raft().log_start_offset();
            self.is_startup_load_done = continues || !self.load_snapshot(cx);
        }
        if std::mem::take(&mut self.is_log_unreadable) {
            self.load_snapshot(cx);
        }
        if let Some(batches) = self.batches_from_disk.take() {
            self.queue_batches_for_apply(cx, batches, listeners);
        }
        while self.next_to_queue.offset < self.committed_offset
            && self.pending_read.is_none()
            && self.retry_at.is_none()
            && !self.is_loading_snapshot()
            && cx.applier_has_capacity()
        {
            match cx.replica.read_log_for_state_machine(
                self.next_to_queue.offset,
                READ_CHUNK_BYTES,
                self.committed_offset,
            ) {
                CommittedRead::Records(mut parts) if !parts.is_empty() => {
                    for batches in parts.drain(..) {
                        self.queue_batches_for_apply(cx, batches, listeners);
                    }
                    cx.replica.recycle_record_buffer(parts);
                }
                CommittedRead::Pending(id) => self.pending_read = Some(id),
                CommittedRead::OutOfRange if self.load_snapshot(cx) => {}
                _ => self.retry_at = Some(cx.now.instant.plus_ms(RETRY_DELAY_MS)),
            }
        }
    }

    pub(super) fn update_committed_offset(&mut self, cx: &Context) {
        let raft = cx.raft();
        let mut known = raft.known_committed_offset().max(raft.log_start_offset());
        // A log that ends in the leader's epoch is a prefix of the leader's log.
        if raft.last_epoch() == self.leader_high_watermark.epoch {
            known = known.max(self.leader_high_watermark.offset);
        }
        self.committed_offset = self.committed_offset.max(known.min(raft.log_end_offset()));
        cx.shared_progress
            .committed_offset
            .store(self.committed_offset.0.cast_unsigned(), Ordering::Release);
    }

    /// Starts loading the newest snapshot into the state machine, if the snapshot ends after the
    /// batches queued so far. Returns whether a load was started.
    fn load_snapshot(&mut self, cx: &mut Context) -> bool {
        assert!(
            self.pending_read.is_none()
                && self.batches_from_disk.is_none()
                && !self.is_loading_snapshot(),
            "a snapshot is loaded only while the feed is idle"
        );
        if let Some(info) = cx
            .replica
            .snapshot()
            .filter(|info| info.id.offset > self.next_to_queue.offset)
        {
            self.loading_snapshot_id = Some(info.id);
            cx.outbox.queue_applier_task(ApplierTaskKind::Load(
                info.path(cx.replica.log_dir()),
                Box::new(info.clone()),
            ));
        }
        self.is_loading_snapshot()
    }

    fn queue_batches_for_apply(
        &mut self,
        cx: &mut Context,
        mut batches: Bytes,
        listeners: &mut CommitListeners,
    ) {
        assert!(
            !self.is_loading_snapshot(),
            "batches wait for the snapshot load"
        );
        let CommitListeners {
            proposals,
            calls_in_applier,
            flow_control_window,
            bulk_window,
            version_tracker,
        } = listeners;
        while !batches.is_empty() {
            let header = BatchHeader::parse(&batches).expect("the log gives whole batches");
            let batch = batches.split_to(header.size);
            let end = header.end_offset();
            assert!(
                (header.base_offset..end).contains(&self.next_to_queue.offset)
                    && end <= self.committed_offset,
                "the state is at {}, and got a batch that ends at {end}",
                self.next_to_queue.offset
            );
            self.next_to_queue = OffsetAndEpoch::new(end, header.epoch);
            let own = proposals.on_committed(cx, &header);
            let latency_ns =
                (own.as_ref()).map(|open| cx.now.instant.0.saturating_sub(open.admitted_at.0));
            bulk_window.on_batch_committed(header.size, latency_ns);
            let caller = own.map(|open| {
                flow_control_window.on_committed(cx.now.instant, end, open.admitted_at);
                calls_in_applier.add_proposal(open.deadline, open.result_promise.clone());
                open.result_promise
            });
            let is_check = header.is_control() && is_state_hash_check_batch(&batch);
            if header.is_control()
                && let Some(machine) = StateMachineRecord::from_control_batch(&batch)
            {
                version_tracker.on_version_record_queued(machine.lowest_voter_version);
            }
            cx.outbox
                .queue_applier_task(ApplierTaskKind::Apply(batch, caller));
            if is_check {
                version_tracker.request_snapshot(cx);
            }
        }
    }

    /// Checks that log reads and snapshot loads never overlap, since the state machine could
    /// otherwise receive records out of order.
    pub(super) fn check_invariants(&self) {
        assert!(self.pending_read.is_none() || self.batches_from_disk.is_none());
        if let Some(snapshot) = self.loading_snapshot_id {
            assert!(self.pending_read.is_none() && self.batches_from_disk.is_none());
            assert!(
                snapshot.offset > self.next_to_queue.offset,
                "a snapshot only moves the state forward"
            );
        }
    }
}
