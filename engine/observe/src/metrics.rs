//! A node's metrics, which the event loops write and the admin listener reads.
//!
//! Each set of metrics belongs to one event loop, its only writer, and is aligned to avoid false
//! sharing with other loops. [`BackgroundCounts`] is the exception, with several writers. Updating
//! a metric takes no lock, allocates nothing and sends no message. Having a single writer also
//! keeps atomic additions off the commit path.

mod cell;
mod histogram;
mod labelled;
pub mod loops;
mod refusals;
mod replication;
mod stages;
mod window;

pub use cell::{Counter, Gauge};
pub use histogram::{Counts, Histogram};
pub use labelled::NamedCounters;
pub use quorate_storage::GroupTimes;
pub use refusals::{Refusals, refusal_of};
pub use replication::{ReplicationStages, ReplicationTrace};
pub use stages::{CommitStages, CommitTrace, SlowCommit};
pub use window::{Window, WindowRead};

use quorate_net::connection_set::{ConnectionSet, SetStats};
use quorate_raft::Instant;
use quorate_ring::Counters;
use quorate_storage::WriterStats;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

/// Statistics of the process's logging queue.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogQueue {
    /// The number of lines waiting to be written to standard error.
    pub waiting: i64,
    /// Lines that were dropped so far.
    pub dropped: u64,
}

/// All metrics of a node.
#[derive(Debug)]
pub struct Metrics {
    /// The metrics of the raft loop.
    pub raft: Arc<RaftMetrics>,
    /// The latency of each commit stage on the leader, written by the raft loop.
    pub commits: Arc<CommitStages>,
    /// The latency of each replication stage, written by the raft loop.
    pub replication: Arc<ReplicationStages>,
    /// The metrics of the log writer, written by the loop that runs it.
    pub log: Arc<LogMetrics>,
    /// The connection metrics of the controller listeners.
    pub controllers: Arc<SetMetrics>,
    /// The client connection metrics: one entry per client loop, or a single entry if the raft loop
    /// serves clients.
    pub clients: Vec<Arc<SetMetrics>>,
}

impl Metrics {
    /// Creates empty metrics for a node with `client_loops` client loops.
    #[must_use]
    pub fn new(client_loops: usize) -> Self {
        let raft = Arc::<RaftMetrics>::default();
        // Unknown until the log is open.
        raft.high_watermark.set(-1);
        Self {
            raft,
            commits: Arc::default(),
            replication: Arc::default(),
            log: Arc::default(),
            controllers: Arc::default(),
            clients: (0..client_loops.max(1)).map(|_| Arc::default()).collect(),
        }
    }
}

/// The metrics of the raft loop, which is their only writer.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct RaftMetrics {
    /// The number of loop iterations.
    pub turns: Counter,
    /// Time spent in the kernel, waiting or submitting, in ns.
    pub idle: Window,
    /// The time at which the loop entered the kernel, in ns on the node's clock, or 0 while it is
    /// working.
    pub idle_since: Counter,
    /// The counters of the loop's I/O ring.
    pub ring: RingMetrics,
    /// Records appended as leader, over a sliding window.
    pub appended: Window,
    /// Batches appended as leader.
    pub append_batches: Counter,
    /// Bytes appended as leader.
    pub append_bytes: Counter,
    /// Records appended as leader, since the start.
    pub append_records: Counter,
    /// Records fetched from a leader, over a sliding window.
    pub fetched: Window,
    /// Records fetched from a leader since startup.
    pub fetch_records: Counter,
    /// The time from starting an election until a leader is known, in ns.
    pub elections: Window,
    /// Raft state transitions, counted by reason. Indexed by the new state's position in [`ROLES`].
    pub transitions: [NamedCounters; ROLES.len()],
    /// Received messages that conflict with this node's state.
    pub conflicts: Counter,
    /// Reads of the log that found damage.
    pub read_faults: Counter,
    /// The number of log truncations.
    pub truncations: Counter,
    /// Error responses to peers and clients, by error code.
    pub refusals: Refusals,
    /// The high watermark (exclusive), or -1 if unknown.
    pub high_watermark: Gauge,
    /// The log end offset (exclusive).
    pub log_end: Gauge,
    /// Bytes appended and not flushed.
    pub unflushed_bytes: Gauge,
    /// Appends that wait for their commit.
    pub waiting_appends: Gauge,
    /// Consumers' Fetches that wait for records.
    pub waiting_fetches: Gauge,
    /// Commands queued for the log writer, if it runs on a separate loop.
    pub log_commands: Gauge,
    /// Batches of requests that client loops have queued for the raft loop.
    pub client_requests: Gauge,
}

/// The counters of an I/O ring.
#[derive(Debug, Default)]
pub struct RingMetrics {
    /// System calls made to submit or wait for I/O.
    pub enters: Counter,
    /// Operations submitted to the kernel.
    pub submissions: Counter,
    /// Operations completed.
    pub completions: Counter,
    /// Waits interrupted by a wake-up from another thread.
    pub wakes: Counter,
    /// Iterations in which the completion queue overflowed.
    pub overflows: Counter,
}

impl RingMetrics {
    /// Copies the ring's counters into these metrics.
    pub fn publish(&self, counters: Counters) {
        self.enters.set(counters.enters);
        self.submissions.set(counters.submissions);
        self.completions.set(counters.completions);
        self.wakes.set(counters.wakes);
        self.overflows.set(counters.overflows);
    }
}

/// The metrics of the log writer. Only the loop that runs it updates them.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct LogMetrics {
    /// The time from submitting a write group's writes to their completion, in ns.
    pub write: Histogram,
    /// The time from submitting a write group's flush to its completion, in ns.
    pub flush: Histogram,
    /// The total size of the batches in each write group.
    pub group_bytes: Histogram,
    /// The number of batches in each write group.
    pub group_batches: Histogram,
    /// The number of flushed write groups.
    pub groups: Counter,
    /// Segments sealed because they were full.
    pub rolls: Counter,
}

impl LogMetrics {
    /// Records a flushed write group. `before` and `after` are the writer's statistics without and
    /// with that group.
    pub fn on_group(&self, times: GroupTimes, before: &WriterStats, after: &WriterStats) {
        let flush_ns = times.flushed.0.saturating_sub(times.written.0);
        let write_ns = if times.is_flush_all() {
            flush_ns
        } else {
            times.written.0.saturating_sub(times.started.0)
        };
        self.write.record(write_ns);
        self.flush.record(flush_ns);
        self.group_bytes.record(after.bytes - before.bytes);
        self.group_batches.record(after.batches - before.batches);
        self.groups.set(after.groups);
        self.rolls.set(after.rolls);
    }
}

/// The metrics of a connection set. Only the loop that owns the set updates them.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct SetMetrics {
    /// Connections open now.
    pub open: Gauge,
    /// Bytes of requests that are still being received or await a response.
    pub in_flight_bytes: Gauge,
    /// Bytes of responses that clients have not read yet. All connection sets of a listener kind
    /// share one budget, so they report the same value.
    pub answer_bytes: Gauge,
    /// Connections accepted.
    pub accepted: Counter,
    /// Connections refused because the connection limit was reached.
    pub refused: Counter,
    /// Connections closed because they sent an invalid request.
    pub broken: Counter,
    /// Connections closed for being idle.
    pub idle_closed: Counter,
    /// Connections closed because a request took too long to arrive.
    pub late_closed: Counter,
    /// Stalled connections that were closed to free their buffers under memory pressure.
    pub shed: Counter,
}

impl SetMetrics {
    /// Updates all metrics from the current state of a connection set.
    pub fn publish_set(&self, set: &ConnectionSet) {
        self.publish(set.open(), set.request_bytes(), set.stats());
        self.answer_bytes.set_size(set.answer_bytes());
    }

    /// Updates all metrics except `answer_bytes` from the given values.
    pub fn publish(&self, open: usize, in_flight_bytes: usize, stats: SetStats) {
        self.open.set_size(open);
        self.in_flight_bytes.set_size(in_flight_bytes);
        self.accepted.set(stats.accepted);
        self.refused.set(stats.refused);
        self.broken.set(stats.broken);
        self.idle_closed.set(stats.idle_closed);
        self.late_closed.set(stats.late_closed);
        self.shed.set(stats.shed);
    }
}

/// The number of queued or running background jobs of each kind, and the free disk space.
#[derive(Debug, Default)]
pub struct BackgroundCounts {
    /// Pending file jobs: state file writes, segment rolls, truncations and preallocation.
    pub files: AtomicI64,
    /// Pending disk reads.
    pub reads: AtomicI64,
    /// Pending snapshot jobs.
    pub snapshots: AtomicI64,
    /// Pending validations of compressed batches.
    pub checks: AtomicI64,
    /// Pending host name lookups.
    pub names: AtomicI64,
    /// Bytes that are free on the disk of the log; 0 if that is not known, and 1 if none are.
    pub disk_free: AtomicU64,
}

impl BackgroundCounts {
    /// Stands for a full disk. No file system reports this value, because free space is counted in
    /// blocks.
    const FULL_DISK_SENTINEL: u64 = 1;

    /// Records the measured number of free bytes on the disk of the log.
    pub fn set_free_bytes(&self, bytes: u64) {
        let stored = bytes.max(Self::FULL_DISK_SENTINEL);
        self.disk_free.store(stored, Relaxed);
    }

    /// Returns the number of free bytes on the disk of the log, if it has been measured.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        match self.disk_free.load(Relaxed) {
            0 => None,
            Self::FULL_DISK_SENTINEL => Some(0),
            bytes => Some(bytes),
        }
    }
}

/// The names of the replica states, as in Kafka's `current-state` metric.
pub const ROLES: [&str; 6] = [
    "unattached",
    "prospective",
    "candidate",
    "leader",
    "follower",
    "resigned",
];

impl RaftMetrics {
    /// Returns the fraction of the last 30 to 60 s that the raft loop spent idle.
    #[must_use]
    #[allow(clippy::cast_precision_loss)] // only used for display
    pub fn idle_ratio(&self, now: Instant) -> f64 {
        let idle = self.idle.read(now);
        // The node may have been running for less than the window's span.
        let running = now.0.min(idle.span_ns).max(1);
        let since = self.idle_since.get();
        let asleep = if since == 0 {
            0
        } else {
            now.0.saturating_sub(since)
        };
        ((idle.sum + asleep) as f64 / running as f64).min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_free_bytes_is_distinguished_from_unmeasured_disk_space() {
        let counts = BackgroundCounts::default();
        assert_eq!(counts.free_bytes(), None);
        for bytes in [4096, 0] {
            counts.set_free_bytes(bytes);
            assert_eq!(counts.free_bytes(), Some(bytes));
        }
    }
}
