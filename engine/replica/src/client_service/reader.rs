//! One Fetch of a consumer: decides whether the records that were read are enough for its response.

use super::context::Requester;
use crate::replica::{Replica, end_of_batches};
use crate::work::response::Lane;
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_format::Conditions;
use quorate_raft::{Instant, Offset};
use quorate_wire::fetch::{FetchPartitionResponse, FetchRequest, FetchResponse, KeyFilter};

/// A Fetch with too little to read yet, or whose records are being read from the disk.
pub(super) struct Reader {
    pub requester: Requester,
    pub response: FetchResponse,
    /// The positions of the topic and the partition in the response.
    pub at: (usize, usize),
    /// The offset in the request, or the one that its filter has reached.
    pub asked: Offset,
    /// The start of the response. Only hidden control batches are between `asked` and here.
    pub start: Offset,
    /// The start of the next read. The records from `start` to here were counted and dropped, so
    /// that a waiting Fetch holds no memory.
    pub next: Offset,
    /// The part of `fetch.min.bytes` that is still missing.
    pub lacking: usize,
    pub bytes_max: usize,
    /// The consumer needs all tombstones from here on; negative if it does not say.
    pub tombstones_from: Offset,
    /// Only a filter with a prefix is here.
    pub filter: Option<Box<KeyFilter>>,
    pub hides_control: bool,
    /// Another node repairs its log, and needs the batches as they stand in the segments.
    pub is_repair: bool,
    pub deadline: Instant,
}

/// Whether the client may be the `Reader` of segmentio/kafka-go, which shows control records as
/// messages. Empty batches are no way out: it starts again at offset 1 after one.
pub(super) fn shows_control_records(requester: Requester, request: &FetchRequest) -> bool {
    requester.lane != Lane::Controllers
        && requester.origin.version == 10
        && request.session_epoch == -1
}

impl Reader {
    pub(super) fn partition_mut(&mut self) -> &mut FetchPartitionResponse {
        &mut self.response.responses[self.at.0].partitions[self.at.1]
    }

    pub(super) fn misses_tombstones(&self, replica: &Replica) -> bool {
        let kept_from = || replica.snapshot().map(|info| info.tombstones_from);
        // Without conditions on keys, retention may remove a key without a tombstone.
        self.tombstones_from >= Offset(0)
            && (Some(self.tombstones_from) < kept_from()
                || replica.lacks_conditions(Conditions::On).is_some())
    }

    /// The end of the log for this reader. Repairs, on controller listeners, need all records.
    pub(super) fn end(&self, replica: &Replica) -> Option<Offset> {
        let committed = replica.raft().high_watermark()?;
        match self.requester.lane == Lane::Controllers || self.asked >= committed {
            true => Some(committed),
            false => Some(replica.visible_end()?.max(self.asked)),
        }
    }

    /// All that decides the next read, if the reader takes any records as they are.
    pub(super) fn plain_read(&self) -> Option<(Offset, usize)> {
        let is_plain = self.requester.lane != Lane::Controllers
            && !self.hides_control
            && self.filter.is_none()
            && self.lacking <= 1
            && self.next == self.asked
            && self.tombstones_from < Offset(0);
        is_plain.then_some((self.asked, self.bytes_max))
    }

    /// The filter has passed all records before `end`. The reader goes on like a new Fetch from
    /// there.
    pub(super) fn advance(&mut self, end: Offset) {
        (self.asked, self.start, self.next) = (end, end, end);
        self.partition_mut().next_offset = end;
        if self.tombstones_from >= Offset(0) {
            self.tombstones_from = self.tombstones_from.max(end);
        }
    }

    pub(super) fn has_advanced(&self) -> bool {
        self.response.responses[self.at.0].partitions[self.at.1].next_offset >= Offset(0)
    }

    /// Stops waiting for `fetch.min.bytes`. Returns whether counted records must be read again.
    pub(super) fn rewind(&mut self) -> bool {
        self.lacking = 0;
        std::mem::replace(&mut self.next, self.start) != self.start
    }

    /// Takes the batches from `next` on. Returns those for the response; `None`: read again.
    pub(super) fn take(
        &mut self,
        replica: &Replica,
        mut records: Vec<Bytes>,
    ) -> Option<Vec<Bytes>> {
        if !self.hides_control && self.lacking <= 1 && self.next == self.start {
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
        } else if bytes < self.lacking && Some(end) >= self.end(replica) {
            (self.lacking, self.next) = (self.lacking - bytes, end);
        } else if !self.rewind() {
            return Some(records);
        }
        None
    }
}

fn without_control(parts: &[Bytes]) -> Vec<Bytes> {
    let mut kept = Vec::new();
    for part in parts {
        let (mut from, mut at) = (0, 0);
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
