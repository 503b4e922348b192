//! The state of one consumer Fetch, and the logic that decides when it has enough records.

use super::broker::Broker;
use super::context::Requester;
use super::replica_reads::{FetchSource, ReplicaLimit};
use crate::key_index::wanted_keys::WantedKeys;
use crate::replica::{Replica, batches_end_offset};
use crate::work::page_keys::PageKeys;
use crate::work::response::Lane;
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_format::ConditionSupport;
use quorate_raft::{Instant, Offset};
use quorate_wire::fetch::{
    CommittedEnd, FetchPartitionResponse, FetchRequest, FetchResponse, KeyFilter,
};

/// A consumer Fetch in progress, which may be waiting for new records or for a disk read.
pub(super) struct ConsumerFetch {
    pub requester: Requester,
    pub response: FetchResponse,
    /// The topic and partition indexes at which the records go into the response.
    pub response_position: (usize, usize),
    /// The requested offset, advanced past any records that the key filter has already scanned.
    pub requested_offset: Offset,
    /// The offset at which the response starts, after skipping hidden control batches.
    pub response_start_offset: Offset,
    /// The offset of the next read. Earlier records were counted toward `fetch.min.bytes` and then
    /// dropped, so that a waiting Fetch holds no record data.
    pub next_read_offset: Offset,
    /// The number of bytes still needed to reach `fetch.min.bytes`.
    pub min_bytes_remaining: usize,
    pub bytes_max: usize,
    /// The size of the part of the log at `next_read_offset` that a list needs.
    pub key_scan_range_bytes: usize,
    /// The offset from which the consumer needs every tombstone, or negative if unspecified.
    pub tombstones_needed_from: Offset,
    /// The request's key filter. If present, it always has a prefix.
    pub key_filter: Option<Box<KeyFilter>>,
    /// The lowest keys so far of a paged list, except while a filter job has them.
    pub page_keys: Option<Box<PageKeys>>,
    pub hides_control_records: bool,
    /// Whether the reader also wants the overwritten records that the leader still has.
    pub prefers_uncompacted: bool,
    /// Whether the Fetch comes from a node that is repairing its log and needs unmodified batches.
    pub is_log_repair: bool,
    /// The condition under which a follower or an observer may serve the Fetch, if one may.
    pub replica_limit: Option<ReplicaLimit>,
    /// The end of the log that the reader has seen elsewhere, until it is compared with this log.
    pub unverified_end: Option<SeenEnd>,
    /// Whether the response names the end of the committed log, by which a rollback shows.
    pub wants_committed_end: bool,
    /// Whether the Fetch has waited for a commit.
    pub was_parked: bool,
    /// The time since which the Fetch has had something to read: its arrival or its last wake-up.
    pub ready_since: Instant,
    pub deadline: Instant,
}

/// The end of the committed log in a reader's last response.
pub(super) struct SeenEnd {
    pub end: CommittedEnd,
    /// Whether the Fetch also fails if the log is too compacted for a comparison.
    pub needs_proof: bool,
}

/// Returns whether the client may be segmentio/kafka-go's `Reader`, which delivers control records
/// as messages. Empty batches are no substitute, because they make it restart at offset 1.
pub(super) fn client_exposes_control_records(requester: Requester, request: &FetchRequest) -> bool {
    requester.connection_set != Lane::Controllers
        && requester.origin.version == 10
        && request.session_epoch == -1
}

impl ConsumerFetch {
    pub(super) fn partition_mut(&mut self) -> &mut FetchPartitionResponse {
        &mut self.response.responses[self.response_position.0].partitions[self.response_position.1]
    }

    /// Returns the capacity in which this node serves the Fetch, or `None` if it must refuse.
    #[inline]
    pub(super) fn source(&self, broker: &Broker, replica: &Replica) -> Option<FetchSource> {
        broker.fetch_source(replica, self.replica_limit)
    }

    /// Returns the key prefix if the Fetch waits only for records with that prefix. A list also
    /// waits for an offset, as does a reader whose seen end is not verified.
    pub(super) fn watched_prefix(&self) -> Option<&Bytes> {
        let filter = self.key_filter.as_ref()?;
        let awaits_offset = filter.wanted_end < Offset(i64::MAX) || self.unverified_end.is_some();
        filter.prefix.as_ref().filter(|_| !awaits_offset)
    }

    /// Returns the keys that a list still needs.
    pub(super) fn wanted_keys(&self) -> Option<WantedKeys<'_>> {
        let filter = self.key_filter.as_ref()?;
        let page = self.page_keys.as_deref();
        Some(WantedKeys {
            prefix: filter.prefix.as_deref()?,
            after_key: filter.after_key.as_deref(),
            end_key: (page.and_then(PageKeys::end_key)).or(filter.end_key.as_deref()),
            // With an end from the reader, the index leaves out the higher keys by itself.
            count_max: page
                .filter(|_| filter.end_key.is_none())
                .and_then(PageKeys::next_slice_value_count),
        })
    }

    /// Returns the size limit of the next read.
    pub(super) fn next_read_bytes_max(&self) -> usize {
        self.bytes_max.min(self.key_scan_range_bytes)
    }

    /// Returns the end of the log at the start of the reader's list, while the reader is in the
    /// first round of that list. It then needs only the live values below that end.
    pub(super) fn list_start_offset(&self) -> Option<Offset> {
        let filter = self.key_filter.as_ref()?;
        let end = filter.wanted_end;
        (filter.skips_replaced && self.next_read_offset < end && end < Offset(i64::MAX))
            .then_some(end)
    }

    pub(super) fn needs_removed_tombstones(&self, replica: &Replica) -> bool {
        let kept_from = || {
            replica
                .snapshot()
                .map(|info| info.tombstones_kept_from_offset)
        };
        // Without conditions on keys, retention may remove a key without a tombstone.
        self.tombstones_needed_from >= Offset(0)
            && (Some(self.tombstones_needed_from) < kept_from()
                || replica
                    .unsupported_conditions_message(ConditionSupport::On)
                    .is_some())
    }

    /// Returns the offset up to which this reader may read. Readers on a controller listener also
    /// see trailing control records, which repairs need.
    pub(super) fn readable_end_offset(&self, replica: &Replica) -> Option<Offset> {
        let committed = replica.raft().high_watermark()?;
        if self.requester.connection_set == Lane::Controllers || self.requested_offset >= committed
        {
            Some(committed)
        } else {
            Some(
                replica
                    .consumer_high_watermark()?
                    .max(self.requested_offset),
            )
        }
    }

    /// Returns the offset and the limits of a Fetch that needs no special handling. Readers with
    /// equal values can share one read.
    pub(super) fn shareable_read_params(&self) -> Option<(Offset, usize, Option<ReplicaLimit>)> {
        let is_plain = self.requester.connection_set != Lane::Controllers
            && !self.hides_control_records
            && !self.prefers_uncompacted
            && self.unverified_end.is_none()
            && self.key_filter.is_none()
            && self.min_bytes_remaining <= 1
            && self.next_read_offset == self.requested_offset
            && self.tombstones_needed_from < Offset(0);
        is_plain.then_some((self.requested_offset, self.bytes_max, self.replica_limit))
    }

    /// Moves the reader to `end` after its key filter has scanned all earlier records.
    pub(super) fn skip_to_offset(&mut self, end: Offset) {
        (
            self.requested_offset,
            self.response_start_offset,
            self.next_read_offset,
        ) = (end, end, end);
        self.partition_mut().next_offset = end;
        if self.tombstones_needed_from >= Offset(0) {
            self.tombstones_needed_from = self.tombstones_needed_from.max(end);
        }
    }

    pub(super) fn has_skipped_records(&self) -> bool {
        self.response.responses[self.response_position.0].partitions[self.response_position.1]
            .next_offset
            >= Offset(0)
    }

    /// Stops waiting for `fetch.min.bytes`. Returns whether counted records must be read again.
    pub(super) fn stop_waiting_for_min_bytes(&mut self) -> bool {
        self.min_bytes_remaining = 0;
        std::mem::replace(&mut self.next_read_offset, self.response_start_offset)
            != self.response_start_offset
    }

    /// Processes the batches read at `next_read_offset`. Returns the batches to respond with, or
    /// `None` if the caller must read again.
    pub(super) fn process_batches(
        &mut self,
        replica: &Replica,
        mut records: Vec<Bytes>,
    ) -> Option<Vec<Bytes>> {
        if !self.hides_control_records
            && self.min_bytes_remaining <= 1
            && self.next_read_offset == self.response_start_offset
        {
            return Some(records);
        }
        let Some(end) = records.last().and_then(|last| batches_end_offset(last)) else {
            return Some(records);
        };
        if self.hides_control_records {
            records = strip_control_batches(&records);
        }
        let bytes: usize = records.iter().map(Bytes::len).sum();
        if bytes == 0 && self.next_read_offset == self.response_start_offset {
            (self.response_start_offset, self.next_read_offset) = (end, end);
        } else if bytes < self.min_bytes_remaining && Some(end) >= self.readable_end_offset(replica)
        {
            (self.min_bytes_remaining, self.next_read_offset) =
                (self.min_bytes_remaining - bytes, end);
        } else if !self.stop_waiting_for_min_bytes() {
            return Some(records);
        }
        None
    }
}

fn strip_control_batches(parts: &[Bytes]) -> Vec<Bytes> {
    let mut kept = Vec::new();
    for part in parts {
        let mut from = 0;
        let mut at = 0;
        while let Ok(header) = BatchHeader::parse(&part[at..]) {
            if header.is_control() {
                kept.push(part.slice(from..at));
                from = at + header.size;
            }
            at += header.size;
        }
        kept.push(part.slice(from..));
    }
    kept.retain(|part| !part.is_empty());
    kept
}
