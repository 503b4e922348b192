//! Counts a node's readers, the bytes that it sends them, and their waits, for the metrics.

use super::context::{ConnectionKey, Requester};
use foldhash::HashMap;
use quorate_raft::{Instant, Offset};
use quorate_wire::ApiRequest;
use quorate_wire::fetch::FetchRequest;

/// The time after the end of a Fetch's wait for which its connection still counts as a reader.
const READER_IDLE_MS: u64 = 5_000;

/// Maximum number of waits that are kept until the driver takes them.
const UNREPORTED_WAITS_MAX: usize = 1024;

/// The kinds of read requests, as metrics name them.
pub const READ_KINDS: [&str; 5] = ["get", "list", "watch", "log", "offsets"];

/// Statistics of the consumers that fetch from a node.
#[derive(Default)]
pub struct ReaderStats {
    /// The connections that have fetched recently, each with the time until which it counts.
    readers: HashMap<ConnectionKey, Instant>,
    next_expiry_at: Option<Instant>,
    sent_bytes: u64,
    read_counts: [u64; READ_KINDS.len()],
    unreported_waits_ns: Vec<u64>,
}

impl ReaderStats {
    /// Returns the number of connections that have a pending Fetch, or have had one recently.
    #[must_use]
    pub fn reader_count(&self) -> usize {
        self.readers.len()
    }

    /// Returns the bytes of records that were sent to consumers since the start.
    #[must_use]
    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    /// Returns the number of requests since the start for each of the [`READ_KINDS`].
    #[must_use]
    pub fn read_counts(&self) -> [u64; READ_KINDS.len()] {
        self.read_counts
    }

    /// Counts `request` if it reads a key or offsets.
    pub(super) fn count_lookup(&mut self, request: &ApiRequest) {
        let [get, .., offsets] = &mut self.read_counts;
        match request {
            ApiRequest::GetKey(request) if request.key.is_some() => *get += 1,
            ApiRequest::GetKey(_) | ApiRequest::ListOffsets(_) => *offsets += 1,
            _ => {}
        }
    }

    pub(super) fn count_fetch(&mut self, request: &FetchRequest) {
        let [_, list, watch, log, _] = &mut self.read_counts;
        let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        let filter = partitions.next().map(|one| &one.options.key_filter);
        match filter.filter(|filter| filter.prefix.is_some()) {
            Some(filter) if filter.wanted_end < Offset(i64::MAX) => *list += 1,
            Some(_) => *watch += 1,
            None => *log += 1,
        }
    }

    /// Passes the wait of each response since the last call to `report`, in nanoseconds. A wait
    /// lasts from the moment at which the node had both the Fetch and its committed records.
    #[inline]
    pub fn report_waits(&mut self, report: impl FnMut(u64)) {
        if !self.unreported_waits_ns.is_empty() {
            self.unreported_waits_ns.drain(..).for_each(report);
        }
    }

    pub(super) fn on_fetch(&mut self, requester: Requester, deadline: Instant) {
        let counts_until = deadline.plus_ms(READER_IDLE_MS);
        self.readers.insert(requester.connection(), counts_until);
        self.next_expiry_at.get_or_insert(counts_until);
    }

    pub(super) fn count_sent_bytes(&mut self, bytes: usize) {
        self.sent_bytes += bytes as u64;
    }

    pub(super) fn on_records_sent(&mut self, now: Instant, ready_since: Instant, bytes: usize) {
        self.count_sent_bytes(bytes);
        if bytes > 0 && self.unreported_waits_ns.len() < UNREPORTED_WAITS_MAX {
            let wait_ns = now.0.saturating_sub(ready_since.0);
            self.unreported_waits_ns.push(wait_ns);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.next_expiry_at
    }

    /// Stops counting the connections that no longer fetch.
    pub(super) fn on_tick(&mut self, now: Instant) {
        if self.next_expiry_at.is_some_and(|at| at <= now) {
            self.readers.retain(|_, counts_until| *counts_until > now);
            self.next_expiry_at = (!self.readers.is_empty()).then(|| now.plus_ms(1_000));
        }
    }
}
