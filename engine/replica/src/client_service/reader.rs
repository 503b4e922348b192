//! The state of one consumer Fetch, and the logic that decides when it has enough records.

use super::context::Requester;
use crate::replica::{Replica, end_of_batches};
use crate::work::response::Lane;
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_format::Conditions;
use quorate_raft::{Instant, Offset};
use quorate_wire::fetch::{FetchPartitionResponse, FetchRequest, FetchResponse, KeyFilter};

/// A consumer Fetch in progress, which may be waiting for new records or for a disk read.
pub(super) struct Reader {
    pub requester: Requester,
    pub response: FetchResponse,
    /// The topic and partition indexes at which the records go into the response.
    pub at: (usize, usize),
    /// The requested offset, advanced past any records that the key filter has already scanned.
    pub requested_offset: Offset,
    /// The offset at which the response starts, after skipping hidden control batches.
    pub start: Offset,
    /// The offset of the next read. Earlier records were counted toward `fetch.min.bytes` and then
    /// dropped, so that a waiting Fetch holds no record data.
    pub next: Offset,
    /// The number of bytes still needed to reach `fetch.min.bytes`.
    pub missing_bytes: usize,
    pub bytes_max: usize,
    /// The size of the part of the log at `next` that a list needs.
    pub needed_bytes: usize,
    /// The offset from which the consumer needs every tombstone, or negative if unspecified.
    pub tombstones_from: Offset,
    /// The request's key filter. If present, it always has a prefix.
    pub filter: Option<Box<KeyFilter>>,
    pub hides_control: bool,
    /// Whether the Fetch comes from a node that is repairing its log and needs unmodified batches.
    pub is_repair: bool,
    pub deadline: Instant,
}

/// Returns whether the client may be segmentio/kafka-go's `Reader`, which delivers control records
/// as messages. Empty batches are no substitute, because they make it restart at offset 1.
pub(super) fn shows_control_records(requester: Requester, request: &FetchRequest) -> bool {
    requester.lane != Lane::Controllers
        && requester.origin.version == 10
        && request.session_epoch == -1
}

impl Reader {
    pub(super) fn partition_mut(&mut self) -> &mut FetchPartitionResponse {
        &mut self.response.responses[self.at.0].partitions[self.at.1]
    }

    /// Returns the size limit of the next read.
    pub(super) fn read_bytes(&self) -> usize {
        self.bytes_max.min(self.needed_bytes)
    }

    pub(super) fn misses_tombstones(&self, replica: &Replica) -> bool {
        let kept_from = || replica.snapshot().map(|info| info.tombstones_from);
        // Without conditions on keys, retention may remove a key without a tombstone.
        self.tombstones_from >= Offset(0)
            && (Some(self.tombstones_from) < kept_from()
                || replica.lacks_conditions(Conditions::On).is_some())
    }

    /// Returns the offset up to which this reader may read. Readers on a controller listener also
    /// see trailing control records, which repairs need.
    pub(super) fn end(&self, replica: &Replica) -> Option<Offset> {
        let committed = replica.raft().high_watermark()?;
        if self.requester.lane == Lane::Controllers || self.requested_offset >= committed {
            Some(committed)
        } else {
            Some(replica.visible_end()?.max(self.requested_offset))
        }
    }

    /// Returns the offset and size limit of a Fetch that needs no special handling. Readers with
    /// equal values can share one read.
    pub(super) fn plain_read(&self) -> Option<(Offset, usize)> {
        let is_plain = self.requester.lane != Lane::Controllers
            && !self.hides_control
            && self.filter.is_none()
            && self.missing_bytes <= 1
            && self.next == self.requested_offset
            && self.tombstones_from < Offset(0);
        is_plain.then_some((self.requested_offset, self.bytes_max))
    }

    /// Moves the reader to `end` after its key filter has scanned all earlier records.
    pub(super) fn advance(&mut self, end: Offset) {
        (self.requested_offset, self.start, self.next) = (end, end, end);
        self.partition_mut().next_offset = end;
        if self.tombstones_from >= Offset(0) {
            self.tombstones_from = self.tombstones_from.max(end);
        }
    }

    pub(super) fn has_advanced(&self) -> bool {
        self.response.responses[self.at.0].partitions[self.at.1].next_offset >= Offset(0)
    }

    /// Stops waiting for `fetch.min.bytes`. Returns whether counted records must be read again.
    pub(super) fn stop_waiting_for_min_bytes(&mut self) -> bool {
        self.missing_bytes = 0;
        std::mem::replace(&mut self.next, self.start) != self.start
    }

    /// Processes the batches read at `next`. Returns the batches to respond with, or `None` if the
    /// caller must read again.
    pub(super) fn process_batches(
        &mut self,
        replica: &Replica,
        mut records: Vec<Bytes>,
    ) -> Option<Vec<Bytes>> {
        if !self.hides_control && self.missing_bytes <= 1 && self.next == self.start {
            return Some(records);
        }
        let Some(end) = records.last().and_then(|last| end_of_batches(last)) else {
            return Some(records);
        };
        if self.hides_control {
            records = without_control(&records);
        }
        let bytes: usize = records.iter().map(Bytes::len).sum();
        if bytes == 0 && self.next == self.start {
            (self.start, self.next) = (end, end);
        } else if bytes < self.missing_bytes && Some(end) >= self.end(replica) {
            (self.missing_bytes, self.next) = (self.missing_bytes - bytes, end);
        } else if !self.stop_waiting_for_min_bytes() {
            return Some(records);
        }
        None
    }
}

fn without_control(parts: &[Bytes]) -> Vec<Bytes> {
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
