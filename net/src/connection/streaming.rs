//! Sends large responses in chunks, straight from the buffers that hold their records. Copying 50
//! MB at once would stall the event loop, and all commits, for tens of milliseconds.

use super::{Connection, Slot};
use bytes::{Buf, Bytes};
use quorate_wire::frame::{LARGE_FRAME_THRESHOLD_BYTES, LENGTH_SIZE};
use quorate_wire::{ApiResponse, ListenerKind, ResponseHeader, Writer};
use std::collections::VecDeque;

/// The size of the chunks in which large responses are sent. A chunk is too large for a single send
/// operation, which guarantees that the event loop is woken when the chunk has been sent.
const CHUNK_BYTES: usize = 256 << 10;

/// The minimum average buffer size for a vectored send. Smaller buffers are cheaper to copy.
const VECTORED_BUFFER_BYTES_MIN: usize = 4 << 10;

/// The unsent buffers of large responses, which are sent before the connection's regular output.
#[derive(Debug, Default)]
pub(super) struct StreamedOutput {
    buffers: VecDeque<Bytes>,
    pub(super) unsent_bytes: usize,
    /// The bytes of the first buffer that have been sent. Its memory is freed only as a whole.
    pub(super) retained_bytes: usize,
}

impl StreamedOutput {
    /// Removes up to `left` bytes from the front and passes them to `each`.
    fn drain_front(&mut self, mut left: usize, mut each: impl FnMut(&[u8])) {
        while left > 0
            && let Some(part) = self.buffers.front()
        {
            let count = part.len().min(left);
            each(&part[..count]);
            left -= count;
            self.advance_first_buffer(count);
        }
    }

    fn advance_first_buffer(&mut self, count: usize) {
        self.buffers[0].advance(count);
        self.unsent_bytes -= count;
        self.retained_bytes += count;
        if self.buffers.pop_front_if(|part| part.is_empty()).is_some() {
            self.retained_bytes = 0;
        }
    }

    fn push(&mut self, part: Bytes) {
        if !part.is_empty() {
            self.unsent_bytes += part.len();
            self.buffers.push_back(part);
        }
    }
}

fn has_large_record_buffers(response: &ApiResponse, bytes: usize) -> bool {
    let ApiResponse::Fetch(fetch) = response else {
        return false;
    };
    let partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);
    bytes >= VECTORED_BUFFER_BYTES_MIN * partitions.map(|one| one.records.len()).sum::<usize>()
}

impl Connection {
    /// Queues a large response to be sent in chunks, without copying its records first.
    ///
    /// Returns `None` if the caller must encode the response normally, for example because it is
    /// small or an earlier request is still unanswered.
    pub(super) fn try_stream_response(&mut self, slot: Slot, response: &ApiResponse) -> Option<()> {
        let bytes = response.record_bytes();
        let pays = match self.listener_kind {
            ListenerKind::Client => bytes > CHUNK_BYTES,
            ListenerKind::Controller => {
                bytes >= LARGE_FRAME_THRESHOLD_BYTES && has_large_record_buffers(response, bytes)
            }
        };
        if !pays || self.response_queue_index(&slot) > 0 {
            return None;
        }
        let mut out = Writer::new();
        out.left_out = Some(Vec::new());
        out.write_int32(0);
        let correlation_id = slot.correlation_id;
        ResponseHeader { correlation_id }.encode(slot.api, slot.version, &mut out);
        response.encode(slot.version, &mut out).ok()?;
        let left_out = out.left_out.take()?;
        let bytes: usize = left_out.iter().map(|(_, records)| records.len()).sum();
        out.overwrite_int32(0, i32::try_from(out.len() - LENGTH_SIZE + bytes).ok()?);
        let frame = Bytes::from(out.into_bytes());
        let mut from = 0;
        self.streamed_output
            .push(std::mem::take(&mut self.output).into());
        for (position, records) in left_out {
            self.streamed_output.push(frame.slice(from..position));
            self.streamed_output.push(records);
            from = position;
        }
        self.streamed_output.push(frame.slice(from..));
        self.skip(slot);
        Some(())
    }

    /// Returns the memory of the responses that have not been taken, which includes the sent part
    /// of a large buffer.
    pub(crate) fn response_memory_bytes(&self) -> usize {
        self.unsent() + self.streamed_output.retained_bytes
    }

    /// Returns whether a streamed response has unsent bytes.
    pub(crate) fn is_streaming(&self) -> bool {
        self.streamed_output.unsent_bytes > 0
    }

    /// Returns the next chunk of a large response as a list of buffers for a vectored send. The
    /// bytes stay queued until [`Self::on_vectored_bytes_sent`].
    ///
    /// Returns `None` if the buffers are so small that copying them is cheaper.
    pub(crate) fn next_vectored_chunk(&self) -> Option<Vec<Bytes>> {
        // Commits wait for the responses to peers.
        let pieces = if self.listener_kind == ListenerKind::Client {
            1
        } else {
            5
        };
        let mut left = self.streamed_output.unsent_bytes.min(pieces * CHUNK_BYTES);
        let parts = self
            .streamed_output
            .buffers
            .iter()
            .take(left / VECTORED_BUFFER_BYTES_MIN + 3);
        let parts = parts.map_while(|part| {
            let count = part.len().min(left);
            left -= count;
            (count > 0).then(|| part.slice(..count))
        });
        let parts = parts.collect();
        (left == 0).then_some(parts)
    }

    pub(crate) fn on_vectored_bytes_sent(&mut self, count: usize) {
        self.streamed_output.drain_front(count, |_| {});
    }

    /// Passes the next chunk of a large response to `send` without copying it, and returns whether
    /// any bytes were written. `send` must return the number of bytes that it wrote.
    ///
    /// Does nothing unless the first queued buffer is larger than the chunk.
    pub(crate) fn send_chunk_zero_copy(&mut self, send: impl FnOnce(&[u8]) -> usize) -> bool {
        // Without a copy, more bytes leave in the same time.
        const LENT_BYTES: usize = 3 * CHUNK_BYTES;
        let Some(part) = self
            .streamed_output
            .buffers
            .front()
            .filter(|part| part.len() > LENT_BYTES)
        else {
            return false;
        };
        let count = send(&part[..LENT_BYTES]);
        self.streamed_output.advance_first_buffer(count);
        count > 0
    }

    /// Copies the next chunk of a large response into a send buffer.
    ///
    /// Any responses queued behind the large one are appended to its final chunk, because the event
    /// loop may not be woken after that chunk is sent.
    pub(super) fn copy_next_chunk(&mut self) -> Vec<u8> {
        let mut piece = self.spare_buffers.pop().unwrap_or_default();
        piece.reserve_exact(CHUNK_BYTES);
        self.streamed_output
            .drain_front(CHUNK_BYTES, |bytes| piece.extend_from_slice(bytes));
        if self.streamed_output.unsent_bytes == 0 {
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
    fn streamed_chunks_reassemble_into_the_responses_in_order() {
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
                let slot = connection.reserve_response_slot(ApiKey::Fetch, version, 7);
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
