//! Makes the Produce requests of bulk connections wait, so that small requests can overtake them.
//!
//! While little is uncommitted, every request passes. Beyond that, each connection has a small
//! allowance, and the rest of its requests need room in the bulk window (see `bulk.rs`). A request
//! without room waits here, and so do all later Produce requests of its connection, which keeps
//! their order. The waiting requests stay charged to the connections' request budget. That bounds
//! their memory, and stops the reading of only those connections that exceed their own share.
//!
//! Requests also wait here while the key index is busy (`replica/derived/keys.rs`).
//!
//! Waiting never creates a gap in a connection's appends. A request whose timeout passes is
//! appended regardless of the window, and then times out like any other uncommitted append. Only a
//! closed connection loses its waiting requests, unless they expected no response (`acks=0`).

use super::context::{ConnectionKey, Requester, non_negative_ms};
use crate::bulk::{
    Allowance, BulkWindow, CONNECTION_ALLOWANCE_BYTES, FairQueue, SHARED_ALLOWANCE_BYTES,
    WINDOW_BYTES_MIN,
};
use crate::work::batch_check::ValidationResults;
use quorate_raft::{Instant, Offset, Raft};
use quorate_wire::produce::ProduceRequest;
use std::collections::{HashMap, VecDeque};

/// The interval between scans for waiting requests that have timed out.
const TIMEOUT_SWEEP_INTERVAL_MS: u64 = 100;

/// The memory for the hashed keys of waiting requests, above which no more are validated.
const VALIDATION_MEMORY_BYTES_MAX: usize = 32 << 20;

/// A validated Produce request that has not been appended.
pub(super) struct WaitingAppend {
    pub requester: Requester,
    pub request: ProduceRequest,
    pub validation: ValidationResults,
    deadline: Instant,
}

/// The bulk window of a leader, and the requests that wait for it.
pub(super) struct BulkAppends {
    shared_allowance: Allowance,
    connection_allowance_bytes: usize,
    /// The bytes that each connection has appended since the shared allowance ran out.
    used_allowances: HashMap<ConnectionKey, usize>,
    window: BulkWindow,
    /// The waiting requests of each connection in their order of arrival. No queue is empty.
    waiting: HashMap<ConnectionKey, VecDeque<WaitingAppend>>,
    /// The connections in `waiting`, in the order in which they are served.
    schedule: FairQueue<ConnectionKey>,
    /// Requests that no longer wait for the window. They precede those in `waiting`.
    overdue: VecDeque<WaitingAppend>,
    /// The number of requests in `waiting` and `overdue`.
    len: usize,
    /// The memory of their validation results, which no connection's budget covers.
    validation_memory_bytes: usize,
    /// Whether a waiting request may have become ready since the last call of `next_ready`.
    may_be_ready: bool,
    next_timeout_sweep_at: Instant,
}

impl Default for BulkAppends {
    fn default() -> Self {
        Self::new(CONNECTION_ALLOWANCE_BYTES)
    }
}

impl BulkAppends {
    /// Creates an empty queue whose limits are all in proportion to `connection_allowance_bytes`.
    pub(super) fn new(connection_allowance_bytes: usize) -> Self {
        let scaled = |bytes| bytes / CONNECTION_ALLOWANCE_BYTES * connection_allowance_bytes;
        Self {
            shared_allowance: Allowance::new(scaled(SHARED_ALLOWANCE_BYTES)),
            connection_allowance_bytes,
            used_allowances: HashMap::new(),
            window: BulkWindow::new(scaled(WINDOW_BYTES_MIN)),
            waiting: HashMap::new(),
            schedule: FairQueue::default(),
            overdue: VecDeque::new(),
            len: 0,
            validation_memory_bytes: 0,
            may_be_ready: false,
            next_timeout_sweep_at: Instant(0),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there is memory for the validation result of a further request.
    pub(super) fn may_validate_more(&self) -> bool {
        self.validation_memory_bytes < VALIDATION_MEMORY_BYTES_MAX
    }

    pub(super) fn may_be_ready(&self) -> bool {
        self.may_be_ready
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.len {
            0 => None,
            _ if self.may_be_ready => Some(Instant(0)),
            _ => Some(self.next_timeout_sweep_at),
        }
    }

    /// Returns whether a request may be appended at once, without counting as bulk.
    #[inline]
    pub(super) fn admit_as_small(&mut self, raft: &Raft, requester: &Requester) -> bool {
        self.len == 0 && self.shared_allowance.take(requester.origin.frame_bytes)
            || self.admit_as_small_under_load(raft, requester)
    }

    #[inline(never)]
    fn admit_as_small_under_load(&mut self, raft: &Raft, requester: &Requester) -> bool {
        if self.has_waiting_request(requester.connection()) {
            return false;
        }
        let bytes = requester.origin.frame_bytes;
        self.window.on_other_write(bytes);
        if self.shared_allowance.take(bytes) {
            return true;
        }
        let committed = raft.high_watermark().unwrap_or_default();
        if (self.shared_allowance).renew(committed.0, raft.log_end_offset().0) {
            self.used_allowances.clear();
            if self.shared_allowance.take(bytes) {
                return true;
            }
        }
        if bytes > self.connection_allowance_bytes {
            return false;
        }
        let used = (self.used_allowances.entry(requester.connection())).or_default();
        let fits = *used + bytes <= self.connection_allowance_bytes;
        *used += if fits { bytes } else { 0 };
        fits
    }

    fn has_waiting_request(&self, connection: ConnectionKey) -> bool {
        self.waiting.contains_key(&connection)
            || (self.overdue.iter()).any(|append| append.requester.connection() == connection)
    }

    /// Returns whether a bulk request may be appended at once.
    pub(super) fn has_room(&self, now: Instant, requester: &Requester) -> bool {
        self.len == 0 && self.window.has_room(now, requester.origin.frame_bytes)
    }

    /// Records that a bulk request of `bytes` bytes has extended the log to `end`.
    pub(super) fn on_appended(&mut self, now: Instant, end: Offset, bytes: usize) {
        self.window.on_admitted(now, end.0, bytes);
    }

    /// Queues a request behind the earlier ones of its connection.
    pub(super) fn push(
        &mut self,
        now: Instant,
        requester: Requester,
        request: ProduceRequest,
        validation: ValidationResults,
    ) {
        let queue = self.waiting.entry(requester.connection()).or_default();
        if queue.is_empty() {
            (self.schedule).push(requester.origin.frame_bytes, requester.connection());
            self.may_be_ready = true;
        }
        self.validation_memory_bytes += validation.memory_bytes();
        queue.push_back(WaitingAppend {
            requester,
            deadline: now.plus_ms(non_negative_ms(request.timeout_ms)),
            request,
            validation,
        });
        self.len += 1;
    }

    #[inline]
    pub(super) fn on_commit(&mut self, now: Instant, high_watermark: Offset) {
        // Each full iteration reports the high watermark again, which must not wake the loop.
        if self.window.has_write_up_to(high_watermark.0) {
            self.window.release_up_to(now, high_watermark.0);
            self.may_be_ready = self.len > 0;
        }
    }

    /// Forgets the appends in flight, whose offsets may be truncated.
    pub(super) fn on_leadership_lost(&mut self) {
        let Self {
            shared_allowance,
            window,
            ..
        } = Self::new(self.connection_allowance_bytes);
        (self.shared_allowance, self.window) = (shared_allowance, window);
        self.may_be_ready = self.len > 0;
    }

    /// Leaves all requests waiting until the next sweep or the next call of `next_ready`.
    pub(super) fn pause(&mut self, now: Instant) {
        self.may_be_ready = false;
        self.next_timeout_sweep_at = now.plus_ms(TIMEOUT_SWEEP_INTERVAL_MS);
    }

    /// Removes the next request that may be appended, and reduces its timeout by its wait.
    pub(super) fn next_ready(
        &mut self,
        now: Instant,
        ignores_window: bool,
    ) -> Option<WaitingAppend> {
        if now >= self.next_timeout_sweep_at {
            self.next_timeout_sweep_at = now.plus_ms(TIMEOUT_SWEEP_INTERVAL_MS);
            self.mark_overdue(|append| append.deadline <= now);
        }
        self.may_be_ready = false;
        let mut append = match self.overdue.pop_front() {
            Some(append) => append,
            None => self.next_scheduled(now, ignores_window)?,
        };
        self.len -= 1;
        self.validation_memory_bytes -= append.validation.memory_bytes();
        self.may_be_ready = self.len > 0;
        let left_ms = append.deadline.ms_since(now);
        append.request.timeout_ms = i32::try_from(left_ms).unwrap_or(i32::MAX);
        Some(append)
    }

    fn next_scheduled(&mut self, now: Instant, ignores_window: bool) -> Option<WaitingAppend> {
        let connection = *self.schedule.first()?;
        let queue = self.waiting.get_mut(&connection).expect("it is scheduled");
        let append = queue.pop_front_if(|first| {
            ignores_window || (self.window).has_room(now, first.requester.origin.frame_bytes)
        })?;
        self.schedule.pop();
        match queue.front() {
            Some(next) => (self.schedule).push(next.requester.origin.frame_bytes, connection),
            None => drop(self.waiting.remove(&connection)),
        }
        Some(append)
    }

    /// Ends the wait of the matching requests, and of all earlier ones on their connections.
    fn mark_overdue(&mut self, is_overdue: impl Fn(&WaitingAppend) -> bool) {
        // The schedule, unlike the hash map, has the same order in each run of a simulation.
        self.schedule.retain(|connection| {
            let queue = self.waiting.get_mut(connection).expect("it is scheduled");
            if let Some(last) = queue.iter().rposition(&is_overdue) {
                self.overdue.extend(queue.drain(..=last));
            }
            !queue.is_empty() || self.waiting.remove(connection).is_none()
        });
    }

    /// Drops the waiting requests of closed connections. A producer with `acks=0` may close its
    /// connection as soon as it has sent its requests, so those are appended instead.
    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        if self.len == 0 {
            return;
        }
        self.mark_overdue(|append| append.request.acks == 0 && is_gone(append.requester));
        self.waiting.retain(|_, queue| !is_gone(queue[0].requester));
        (self.schedule).retain(|connection| self.waiting.contains_key(connection));
        let all = self.waiting.values().flatten().chain(&self.overdue);
        self.len = all.clone().count();
        self.validation_memory_bytes = all.map(|append| append.validation.memory_bytes()).sum();
        self.may_be_ready = self.len > 0;
    }
}
