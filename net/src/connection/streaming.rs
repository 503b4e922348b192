//! Large responses leave piece by piece, from the memory that has their records. One copy of 50 MB
//! would stop the loop, and all commits, for tens of milliseconds.

use super::{Connection, Slot};
use bytes::{Buf, Bytes};
use quorate_wire::frame::{LARGE_FRAME_BYTES, LENGTH_SIZE};
use quorate_wire::{ApiResponse, ListenerKind, ResponseHeader, Writer};
use std::collections::VecDeque;

/// It is more than one send of a ring takes. So the end of a piece always wakes the loop.
const PIECE_BYTES: usize = 256 << 10;

/// A copy of smaller parts costs less than their description for the kernel.
const PART_BYTES_MIN: usize = 4 << 10;

/// The bytes that leave before the output of a connection.
#[derive(Debug, Default)]
pub(super) struct Stream {
    parts: VecDeque<Bytes>,
    pub(super) bytes: usize,
}

impl Stream {
    /// Removes up to `left` bytes from the front, and shows them to `each`.
    fn take(&mut self, mut left: usize, mut each: impl FnMut(&[u8])) {
        while left > 0
            && let Some(part) = self.parts.front_mut()
        {
            let count = part.len().min(left);
            each(&part[..count]);
            part.advance(count);
            (left, self.bytes) = (left - count, self.bytes - count);
            self.parts.pop_front_if(|part| part.is_empty());
        }
    }

    fn push(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.bytes += part.len();
            self.parts.push_back(part);
        }
    }
}

fn has_large_parts(response: &ApiResponse, bytes: usize) -> bool {
    let ApiResponse::Fetch(fetch) = response else {
        return false;
    };
    let partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);
    bytes >= PART_BYTES_MIN * partitions.map(|one| one.records.len()).sum::<usize>()
}

impl Connection {
    /// Takes a large response that is the next to leave. `None`: it must be written as a whole.
    pub(super) fn stream(&mut self, slot: Slot, response: &ApiResponse) -> Option<()> {
        let bytes = response.record_bytes();
        let pays = match self.kind {
            ListenerKind::Client => bytes > PIECE_BYTES,
            ListenerKind::Controller => {
                bytes >= LARGE_FRAME_BYTES && has_large_parts(response, bytes)
            }
        };
        if !pays || self.index_of(&slot) > 0 {
            return None;
        }
        let mut out = Writer::new();
        out.left_out = Some(Vec::new());
        out.int32(0);
        let correlation_id = slot.correlation_id;
        ResponseHeader { correlation_id }.encode(slot.api, slot.version, &mut out);
        response.encode(slot.version, &mut out).ok()?;
        let left_out = out.left_out.take()?;
        let bytes: usize = left_out.iter().map(|(_, records)| records.len()).sum();
        out.int32_at(0, i32::try_from(out.len() - LENGTH_SIZE + bytes).ok()?);
        let (frame, mut from) = (Bytes::from(out.into_bytes()), 0);
        self.stream.push(std::mem::take(&mut self.output).into());
        for (position, records) in left_out {
            self.stream.push(frame.slice(from..position));
            self.stream.push(records);
            from = position;
        }
        self.stream.push(frame.slice(from..));
        self.skip(slot);
        Some(())
    }

    /// Whether pieces of a large response are left.
    pub(crate) fn is_streaming(&self) -> bool {
        self.stream.bytes > 0
    }

    /// The next piece without a copy, unless its parts are small. It stays here until
    /// [`Self::on_parts_sent`].
    #[cfg(feature = "server")]
    pub(crate) fn next_parts(&self) -> Option<Vec<Bytes>> {
        // Commits wait for the responses to peers.
        let pieces = if self.kind == ListenerKind::Client {
            1
        } else {
            5
        };
        let mut left = self.stream.bytes.min(pieces * PIECE_BYTES);
        let parts = self.stream.parts.iter().take(left / PART_BYTES_MIN + 3);
        let parts = parts.map_while(|part| {
            let count = part.len().min(left);
            left -= count;
            (count > 0).then(|| part.slice(..count))
        });
        let parts = parts.collect();
        (left == 0).then_some(parts)
    }

    #[cfg(feature = "server")]
    pub(crate) fn on_parts_sent(&mut self, count: usize) {
        self.stream.take(count, |_| {});
    }

    /// Offers the next piece to `send` without a copy, unless it is the last of its part. `send`
    /// returns the bytes that it took. Returns whether it took any.
    #[cfg(feature = "server")]
    pub(crate) fn lend_piece(&mut self, send: impl FnOnce(&[u8]) -> usize) -> bool {
        // Without a copy, more bytes leave in the same time.
        const LENT_BYTES: usize = 3 * PIECE_BYTES;
        let Some(part) = self
            .stream
            .parts
            .front_mut()
            .filter(|part| part.len() > LENT_BYTES)
        else {
            return false;
        };
        let count = send(&part[..LENT_BYTES]);
        part.advance(count);
        self.stream.bytes -= count;
        count > 0
    }

    /// The last piece takes the output along, because its end may not wake the loop.
    pub(super) fn next_piece(&mut self) -> Vec<u8> {
        let mut piece = self.buffers.pop().unwrap_or_default();
        piece.reserve_exact(PIECE_BYTES);
        self.stream
            .take(PIECE_BYTES, |bytes| piece.extend_from_slice(bytes));
        if self.stream.bytes == 0 {
            piece.append(&mut self.output);
        }
        piece
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;
    use quorate_wire::ApiKey;
    use quorate_wire::fetch::{FetchPartitionResponse, FetchResponse, FetchTopicResponse};

    #[test]
    fn pieces_add_up_to_the_whole_responses_in_their_order() {
        let pieces = |kind, version| {
            let mut connection = Connection::new(kind, Limits::default());
            for size in [10, 500_001, 20, 100_000, 30] {
                let records = vec![vec![1; size].into(), vec![2; size].into()];
                let partitions = vec![FetchPartitionResponse {
                    records,
                    ..Default::default()
                }];
                let responses = vec![FetchTopicResponse {
                    partitions,
                    ..Default::default()
                }];
                let response = FetchResponse {
                    responses,
                    ..Default::default()
                };
                let slot = connection.open_slot(ApiKey::Fetch, version, 7);
                connection.respond_with(slot, &response.into()).unwrap();
            }
            let unsent = connection.unsent();
            let pieces: Vec<_> = std::iter::from_fn(|| connection.take_output()).collect();
            assert_eq!(pieces.concat().len(), unsent);
            pieces
        };
        for version in [4, 17] {
            let streamed = pieces(ListenerKind::Client, version);
            assert_eq!(streamed.len(), 4);
            assert!(streamed.concat() == pieces(ListenerKind::Controller, version).concat());
        }
    }
}
