//! Limits the uncommitted bytes of bulk writes to what keeps the quorum busy.
//!
//! No fixed limit fits. One large append saturates a slow disk, but a long round trip needs tens of
//! megabytes in flight. So the window follows the commit latency, as delay-based congestion control
//! does. The *base latency* is the latency of a write that has not queued behind other bulk. The
//! *target* is 2.5 times the base plus 10 ms, which leaves room to receive, write and replicate
//! different appends at the same time. If a write took the time `L` with `B` bytes in flight, then
//! `B * target / L` bytes would meet the target, and that becomes the window.
//!
//! A queue that never empties would raise the base, and with it the queue. So the base rises only
//! by a *probe*, a write that was alone or within the smallest window. The window shrinks to that
//! size whenever the base is 10 s old.
//!
//! Several nodes can propose bulk at once, each through its own window. A probe then queues behind
//! the other nodes' writes, and only its share of the committed bytes counts towards the base.
//!
//! A short queue costs some throughput when commit times vary. So the window is twice as large
//! while there have been no small writes to protect for a minute.
//!
//! A write always passes if no other bulk is in flight, whatever its size.

use quorate_raft::Instant;
use std::collections::VecDeque;

/// The part of the target that does not depend on the base. It covers the jitter of fast disks.
const TARGET_SLACK_NS: u64 = 10_000_000;

/// The age at which the base latency is measured again.
const BASE_LIFETIME_NS: u64 = 10_000_000_000;

/// The shortest lifetime of the base in multiples of itself, because each measurement leaves the
/// quorum partly idle for about two commits.
const BASE_LIFETIME_IN_COMMITS: u64 = 50;

/// The age from which a probe that misses the target replaces the base, because the disk or the
/// network has become slower.
const BASE_LIFETIME_AFTER_SLOWDOWN_NS: u64 = 1_000_000_000;

/// How long a small write keeps the window at its normal size.
const SMALL_WRITE_MEMORY_MS: u64 = 60_000;

#[derive(Debug)]
struct BulkWrite {
    position: i64,
    bytes: usize,
    admitted_at: Instant,
    /// The bulk bytes in flight when the write was admitted, including its own.
    bytes_in_flight: usize,
    /// The value of [`BulkWindow::committed_log_bytes`] when the write was admitted.
    committed_log_bytes: u64,
}

/// The uncommitted bulk writes, and the limit on their total size.
#[derive(Debug)]
pub struct BulkWindow {
    writes: VecDeque<BulkWrite>,
    bytes_in_flight: usize,
    limit_bytes: usize,
    limit_bytes_min: usize,
    /// The base latency in nanoseconds, and when it was measured.
    base: Option<(u64, Instant)>,
    /// The total size that [`Self::on_batch_committed`] has reported.
    committed_log_bytes: u64,
    /// The lowest latency that [`Self::on_batch_committed`] has reported under this leader.
    lowest_latency_ns: u64,
    /// Whether a small write has been reported since the last bulk write was released.
    has_new_small_write: bool,
    expects_small_writes_until: Instant,
}

impl Default for BulkWindow {
    fn default() -> Self {
        Self::new(super::WINDOW_BYTES_MIN)
    }
}

impl BulkWindow {
    /// Creates a window that never shrinks below `limit_bytes_min`.
    #[must_use]
    pub fn new(limit_bytes_min: usize) -> Self {
        Self {
            writes: VecDeque::new(),
            bytes_in_flight: 0,
            limit_bytes: limit_bytes_min,
            limit_bytes_min,
            base: None,
            committed_log_bytes: 0,
            lowest_latency_ns: u64::MAX,
            has_new_small_write: false,
            expects_small_writes_until: Instant(0),
        }
    }

    /// Returns whether no bulk write is in flight.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Returns whether [`Self::release_up_to`] would remove a write.
    #[inline]
    #[must_use]
    pub fn has_write_up_to(&self, position: i64) -> bool {
        (self.writes.front()).is_some_and(|write| write.position <= position)
    }

    /// Returns whether a bulk write of `bytes` bytes may be appended now.
    #[must_use]
    pub fn has_room(&self, now: Instant, bytes: usize) -> bool {
        let limit = if self.needs_probe(now) {
            self.limit_bytes_min
        } else if self.has_new_small_write || now < self.expects_small_writes_until {
            self.limit_bytes
        } else {
            self.limit_bytes.saturating_mul(2)
        };
        self.is_empty() || self.bytes_in_flight + bytes <= limit
    }

    /// Records that a bulk write has been appended at `position`.
    pub fn on_admitted(&mut self, now: Instant, position: i64, bytes: usize) {
        self.bytes_in_flight += bytes;
        self.writes.push_back(BulkWrite {
            position,
            bytes,
            admitted_at: now,
            bytes_in_flight: self.bytes_in_flight,
            committed_log_bytes: self.committed_log_bytes,
        });
    }

    /// Records a write of `bytes` bytes that may have to wait behind the bulk, if it is small.
    #[inline]
    pub fn on_other_write(&mut self, bytes: usize) {
        self.has_new_small_write |= bytes <= super::CONNECTION_ALLOWANCE_BYTES;
    }

    /// Records a committed batch of any size and from any node, with its latency if it is this
    /// node's. Only a window that shares the log with other windows needs these reports.
    #[inline]
    pub fn on_batch_committed(&mut self, bytes: usize, latency_ns: Option<u64>) {
        self.on_other_write(bytes);
        self.committed_log_bytes += bytes as u64;
        self.lowest_latency_ns = self.lowest_latency_ns.min(latency_ns.unwrap_or(u64::MAX));
    }

    /// Removes the writes up to `position`, and adapts the limit to their latencies.
    pub fn release_up_to(&mut self, now: Instant, position: i64) {
        if std::mem::take(&mut self.has_new_small_write) {
            self.expects_small_writes_until = now.plus_ms(SMALL_WRITE_MEMORY_MS);
        }
        while let Some(write) = self.writes.pop_front_if(|write| write.position <= position) {
            self.bytes_in_flight -= write.bytes;
            let latency_ns = now.0.saturating_sub(write.admitted_at.0).max(1);
            let target_ns = target_ns(self.update_base(now, &write, latency_ns));
            let fitting = scale(write.bytes_in_flight as u64, target_ns, latency_ns);
            let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
            // A fast write that had little in flight says nothing against a larger window.
            self.limit_bytes = if latency_ns < target_ns {
                self.limit_bytes.max(fitting)
            } else {
                self.limit_bytes.min(fitting).max(self.limit_bytes_min)
            };
        }
    }

    /// Forgets the measurements, because they do not apply to a new leader.
    pub fn on_leader_change(&mut self) {
        self.limit_bytes = self.limit_bytes_min;
        (self.base, self.lowest_latency_ns) = (None, u64::MAX);
    }

    fn needs_probe(&self, now: Instant) -> bool {
        self.base.is_none_or(|(base_ns, measured_at)| {
            let lifetime_ns =
                BASE_LIFETIME_NS.max(base_ns.saturating_mul(BASE_LIFETIME_IN_COMMITS));
            now.0.saturating_sub(measured_at.0) >= lifetime_ns
        })
    }

    /// Updates the base latency with a committed write, and returns it.
    fn update_base(&mut self, now: Instant, write: &BulkWrite, latency_ns: u64) -> u64 {
        let is_probe = write.bytes_in_flight <= write.bytes.max(self.limit_bytes_min);
        let own_bytes = write.bytes_in_flight as u64;
        let all_bytes = (self.committed_log_bytes - write.committed_log_bytes).max(own_bytes);
        // No share of a latency can be below the fixed cost of a commit.
        let own_ns = scale(latency_ns, own_bytes, all_bytes);
        let own_ns = own_ns.max(self.lowest_latency_ns.min(latency_ns));
        let measured_ns = if is_probe { own_ns } else { latency_ns };
        if let Some((base_ns, measured_at)) = self.base {
            let has_slowed_down = latency_ns > target_ns(base_ns)
                && now.0.saturating_sub(measured_at.0) >= BASE_LIFETIME_AFTER_SLOWDOWN_NS;
            let may_rise = is_probe && (has_slowed_down || self.needs_probe(now));
            if measured_ns > base_ns && !may_rise {
                return base_ns;
            }
        }
        self.base = Some((measured_ns, now));
        measured_ns
    }
}

fn target_ns(base_ns: u64) -> u64 {
    scale(base_ns, 5, 2).saturating_add(TARGET_SLACK_NS)
}

/// Returns `value * numerator / denominator` without overflow.
fn scale(value: u64, numerator: u64, denominator: u64) -> u64 {
    let scaled = u128::from(value) * u128::from(numerator) / u128::from(denominator.max(1));
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
