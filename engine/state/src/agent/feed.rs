//! Feeds the applier with committed batches, as fast as it takes them: from memory, from the
//! segments, or from a snapshot.

use super::context::{Context, RETRY_MS};
use super::proposals::Proposals;
use super::reads::Running;
use super::versions::Versions;
use super::window::Window;
use crate::order::Step;
use bytes::Bytes;
use quorate_format::{BatchHeader, LoggedMachine, is_state_check};
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch};
use quorate_replica::replica::{CommittedRead, ReadId};
use std::sync::atomic::Ordering;

const READ_BYTES: usize = 512 * 1024;
/// The pause after a read that has failed. A repair may take seconds.
const FAILED_MS: u64 = 250;

/// The parts that follow the committed batches.
pub(super) struct Listeners<'a> {
    pub proposals: &'a mut Proposals,
    pub running: &'a mut Running,
    pub window: &'a mut Window,
    pub versions: &'a mut Versions,
}

#[derive(Default)]
pub(super) struct Feed {
    /// The applier has orders for all before this offset. The epoch is that of the last batch.
    pub next: OffsetAndEpoch,
    /// The own log is committed up to here.
    pub committed: Offset,
    /// A high watermark from a response to this agent. It comes sooner than with a Fetch.
    told: OffsetAndEpoch,
    reading: Option<ReadId>,
    read: Option<Bytes>,
    loading: Option<OffsetAndEpoch>,
    pub retry_at: Option<Instant>,
    /// The snapshot of the start was tried, or there is none.
    pub has_begun: bool,
    /// The last read of the log has failed.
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

    pub(super) fn on_told(&mut self, committed: OffsetAndEpoch) {
        if committed.offset > self.told.offset {
            self.told = committed;
        }
    }

    pub(super) fn awaits(&self, id: ReadId) -> bool {
        self.reading == Some(id)
    }

    pub(super) fn on_read(&mut self, now: Instant, batches: Option<Bytes>) {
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

    /// Orders all that is committed, as far as the applier has room.
    pub(super) fn advance(&mut self, cx: &mut Context, listeners: &mut Listeners) {
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        if !self.has_begun && !self.is_loading() {
            // A state with its own files continues in the log, which costs less than a restore.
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
            && cx.applier_has_room()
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
        // A log that ends in the leader's epoch is the beginning of the leader's log.
        if raft.last_epoch() == self.told.epoch {
            known = known.max(self.told.offset);
        }
        self.committed = self.committed.max(known.min(raft.log_end_offset()));
        cx.progress
            .committed
            .store(self.committed.0.cast_unsigned(), Ordering::Release);
    }

    /// Returns whether there is a snapshot that is ahead of the state.
    fn load_snapshot(&mut self, cx: &mut Context) -> bool {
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

    fn order(&mut self, cx: &mut Context, mut batches: Bytes, listeners: &mut Listeners) {
        let Listeners {
            proposals,
            running,
            window,
            versions,
        } = listeners;
        while !batches.is_empty() {
            let header = BatchHeader::parse(&batches).expect("the log gives whole batches");
            let (batch, end) = (batches.split_to(header.size), header.end_offset());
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
                versions.on_fed(machine.lowest_version);
            }
            cx.out.order(Step::Apply(batch, caller));
            if is_check {
                versions.order_save(cx);
            }
        }
    }
}
