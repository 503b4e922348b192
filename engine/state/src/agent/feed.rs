//! Sends committed batches to the applier, in log order and as fast as it consumes them.
//!
//! Batches come from the in-memory tail or from the segments. At startup, or if the needed records
//! have been trimmed, the applier is told to load a snapshot instead. The feed pauses while the
//! applier's queue is full, so the backlog of a slow state machine stays in the log rather than in
//! memory.

use super::context::{Context, RETRY_MS};
use super::proposals::Proposals;
use super::reads::RunningCalls;
use super::versions::Versions;
use super::window::Window;
use crate::order::Step;
use bytes::Bytes;
use quorate_format::{BatchHeader, LoggedMachine, is_state_check};
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch};
use quorate_replica::replica::{CommittedRead, ReadId};
use std::sync::atomic::Ordering;

const READ_BYTES: usize = 512 * 1024;
/// Delay before a failed log or snapshot read is retried. Repairing the damaged file may take
/// seconds.
const FAILED_MS: u64 = 250;

/// The components that are notified of each committed batch.
pub(super) struct CommitListeners<'a> {
    pub proposals: &'a mut Proposals,
    pub running: &'a mut RunningCalls,
    pub window: &'a mut Window,
    pub versions: &'a mut Versions,
}

#[derive(Default)]
pub(super) struct Feed {
    /// The next offset to queue for the state machine, and the epoch of the last batch queued.
    pub next: OffsetAndEpoch,
    /// The offset up to which the local log is known to be committed.
    pub committed: Offset,
    /// The highest high watermark that the leader has reported in a Propose response. A follower
    /// learns of commits sooner this way than through Fetch.
    leader_commit: OffsetAndEpoch,
    reading: Option<ReadId>,
    read: Option<Bytes>,
    loading: Option<OffsetAndEpoch>,
    pub retry_at: Option<Instant>,
    /// Whether the startup snapshot has been loaded, has failed to load or is not needed.
    pub has_begun: bool,
    /// Whether the last log read failed.
    is_log_unreadable: bool,
}

impl Feed {
    pub(super) fn new(next: Offset) -> Self {
        Self {
            next: OffsetAndEpoch::new(next, Epoch(0)),
            ..Self::default()
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    pub(super) fn on_leader_commit(&mut self, committed: OffsetAndEpoch) {
        if committed.offset > self.leader_commit.offset {
            self.leader_commit = committed;
        }
    }

    pub(super) fn awaits(&self, id: ReadId) -> bool {
        self.reading == Some(id)
    }

    pub(super) fn on_read(&mut self, now: Instant, batches: Option<Bytes>) {
        assert!(self.reading.is_some(), "a log read is in flight");
        (self.reading, self.read) = (None, batches.filter(|batches| !batches.is_empty()));
        self.is_log_unreadable = self.read.is_none();
        self.retry_at = self.is_log_unreadable.then(|| now.plus_ms(FAILED_MS));
    }

    pub(super) fn on_loaded(&mut self, now: Instant, is_loaded: bool, proposals: &mut Proposals) {
        let id = self.loading.take().expect("only an order loads a snapshot");
        self.has_begun = true;
        if is_loaded {
            proposals.on_snapshot(id.epoch);
            self.next = id;
        } else {
            self.retry_at = Some(now.plus_ms(FAILED_MS));
        }
    }

    /// Queues committed batches for the state machine until there are no more or the queue is full.
    pub(super) fn advance(&mut self, cx: &mut Context, listeners: &mut CommitListeners) {
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        if !self.has_begun && !self.is_loading() {
            // A state machine with its own storage resumes from the log, which is cheaper than a
            // restore.
            let next = self.next.offset;
            let continues = next > Offset(0) && next >= cx.raft().log_start_offset();
            self.has_begun = continues || !self.load_snapshot(cx);
        }
        if std::mem::take(&mut self.is_log_unreadable) {
            self.load_snapshot(cx);
        }
        if let Some(batches) = self.read.take() {
            self.order(cx, batches, listeners);
        }
        while self.next.offset < self.committed
            && self.reading.is_none()
            && self.retry_at.is_none()
            && !self.is_loading()
            && cx.applier_has_capacity()
        {
            match cx
                .replica
                .lend_log(self.next.offset, READ_BYTES, self.committed)
            {
                CommittedRead::Records(mut parts) if !parts.is_empty() => {
                    for batches in parts.drain(..) {
                        self.order(cx, batches, listeners);
                    }
                    cx.replica.recycle(parts);
                }
                CommittedRead::Pending(id) => self.reading = Some(id),
                CommittedRead::OutOfRange if self.load_snapshot(cx) => {}
                _ => self.retry_at = Some(cx.now.instant.plus_ms(RETRY_MS)),
            }
        }
    }

    pub(super) fn note_commit(&mut self, cx: &Context) {
        let raft = cx.raft();
        let mut known = raft.known_committed().max(raft.log_start_offset());
        // A log that ends in the leader's epoch is a prefix of the leader's log.
        if raft.last_epoch() == self.leader_commit.epoch {
            known = known.max(self.leader_commit.offset);
        }
        self.committed = self.committed.max(known.min(raft.log_end_offset()));
        cx.progress
            .committed
            .store(self.committed.0.cast_unsigned(), Ordering::Release);
    }

    /// Starts loading the newest snapshot into the state machine, if the snapshot ends after the
    /// batches queued so far. Returns whether a load was started.
    fn load_snapshot(&mut self, cx: &mut Context) -> bool {
        assert!(
            self.reading.is_none() && self.read.is_none() && !self.is_loading(),
            "a snapshot is loaded only while the feed is idle"
        );
        if let Some(info) = cx
            .replica
            .snapshot()
            .filter(|info| info.id.offset > self.next.offset)
        {
            self.loading = Some(info.id);
            cx.out.order(Step::Load(
                info.path(cx.replica.log_dir()),
                Box::new(info.clone()),
            ));
        }
        self.is_loading()
    }

    fn order(&mut self, cx: &mut Context, mut batches: Bytes, listeners: &mut CommitListeners) {
        assert!(!self.is_loading(), "batches wait for the snapshot load");
        let CommitListeners {
            proposals,
            running,
            window,
            versions,
        } = listeners;
        while !batches.is_empty() {
            let header = BatchHeader::parse(&batches).expect("the log gives whole batches");
            let batch = batches.split_to(header.size);
            let end = header.end_offset();
            assert!(
                (header.base_offset..end).contains(&self.next.offset) && end <= self.committed,
                "the state is at {}, and got a batch that ends at {end}",
                self.next.offset
            );
            self.next = OffsetAndEpoch::new(end, header.epoch);
            let caller = proposals.on_committed(cx, &header).map(|open| {
                window.on_committed(cx.now.instant, end, open.admitted_at);
                running.add_proposal(open.deadline, open.caller.clone());
                open.caller
            });
            let is_check = header.is_control() && is_state_check(&batch);
            if header.is_control()
                && let Some(machine) = LoggedMachine::in_batch(&batch)
            {
                versions.on_version_queued(machine.lowest_version);
            }
            cx.out.order(Step::Apply(batch, caller));
            if is_check {
                versions.request_snapshot(cx);
            }
        }
    }

    /// Checks that log reads and snapshot loads never overlap, since the state machine could
    /// otherwise receive records out of order.
    pub(super) fn check_invariants(&self) {
        assert!(self.reading.is_none() || self.read.is_none());
        if let Some(snapshot) = self.loading {
            assert!(self.reading.is_none() && self.read.is_none());
            assert!(
                snapshot.offset > self.next.offset,
                "a snapshot only moves the state forward"
            );
        }
    }
}
