//! Paces the chunks of large responses while clients are producing.
//!
//! A loop that sends chunks back to back never sleeps, which delays the threads that a commit
//! needs. A chunk is cheapest just after a commit has started, when the loop is only waiting for
//! the disk and the followers. So a connection pauses after each chunk, and the next Produce or a
//! timer ends the pause.
//!
//! Each produced byte also earns every connection a byte of *credit* to send without pausing, so
//! that consumers keep up.

use super::ConnectionSet;
use super::open::OpenConnection;
use quorate_raft::Instant;
use quorate_ring::Ring;
use rustix::net::{SendFlags, send};

/// How long to pause between the chunks of a large response, depending on how recently a Produce
/// arrived.
///
/// Each entry is `(age_ms, pause_ns)`. The first entry whose `age_ms` exceeds the time since the
/// last Produce applies. The second, shorter pause lets a stalled client or follower run.
const CHUNK_PAUSE_BY_PRODUCE_AGE: [(u64, u64); 2] = [(5, 1_500_000), (100, 500_000)];

/// The cap on a connection's send credit, in bytes. Credit is earned as clients produce, and lets
/// the connection send chunks of a large response without pausing.
const SEND_CREDIT_BYTES_MAX: u64 = 4 << 20;

#[derive(Default)]
pub(super) struct ResponsePacer {
    last_produce_at: Option<Instant>,
    produced_bytes: u64,
    has_produce_during_pause: bool,
    paused_connections: Vec<u32>,
    /// When the connections that are pausing between chunks of a large response resume sending.
    pub(super) resume_at: Option<Instant>,
}

impl ResponsePacer {
    pub(super) fn on_produce(&mut self, now: Instant, bytes: usize) {
        self.produced_bytes += bytes as u64;
        self.last_produce_at = Some(now);
        if self.resume_at.is_some() && !self.has_produce_during_pause {
            // The timer must not send a piece before this commit has started.
            (self.has_produce_during_pause, self.resume_at) = (true, Some(now.plus_ms(1)));
        }
    }

    /// Decides whether a connection must pause after sending a chunk of a large response.
    ///
    /// Each byte that clients produce earns the connection one byte of send credit. If the credit
    /// covers the chunk, the chunk is deducted from it. Otherwise the connection pauses, provided
    /// that a client has produced recently.
    pub(super) fn on_chunk_sent(
        &mut self,
        index: u32,
        open: &mut OpenConnection,
        bytes: usize,
        now: Instant,
    ) {
        if self.send_credit_bytes(open) >= bytes as u64 {
            open.send_credit_baseline_bytes =
                self.produced_bytes - self.send_credit_bytes(open) + bytes as u64;
        } else if let Some(end) = self.next_pause_deadline(now) {
            open.is_send_paused = true;
            self.paused_connections.push(index);
            self.resume_at.get_or_insert(end);
        }
    }

    fn send_credit_bytes(&self, open: &OpenConnection) -> u64 {
        (self.produced_bytes - open.send_credit_baseline_bytes).min(SEND_CREDIT_BYTES_MAX)
    }

    fn next_pause_deadline(&self, now: Instant) -> Option<Instant> {
        let quiet_ms = now.ms_since(self.last_produce_at?);
        let (_, pause_ns) = CHUNK_PAUSE_BY_PRODUCE_AGE
            .iter()
            .find(|(below_ms, _)| quiet_ms < *below_ms)?;
        Some(Instant(now.0 + pause_ns))
    }
}

impl ConnectionSet {
    /// Resumes the large responses that are paused between chunks, if a Produce request has arrived
    /// during the pause.
    ///
    /// Call this last in an event loop iteration, so that the I/O for committing the Produce
    /// reaches the kernel first.
    #[inline]
    pub fn send_pieces(&mut self, ring: &mut Ring) {
        if self.response_pacer.has_produce_during_pause {
            ring.submit();
            self.resume_paused_sends();
            self.flush(ring);
        }
    }

    pub(super) fn resume_paused_sends(&mut self) {
        let next_end = self.response_pacer.next_pause_deadline(self.now);
        let mut connections = std::mem::take(&mut self.response_pacer.paused_connections);
        // Only one connection gets a large piece, so that many cannot stop the loop for long.
        let mut may_lend = next_end.is_some();
        connections.retain(|&index| {
            let open = self.connections[index as usize].connection.as_mut();
            let Some(open) = open.filter(|open| open.is_send_paused) else {
                return false;
            };
            // The ring goes on from piece to piece while the credit lasts.
            let has_credit =
                self.response_pacer.send_credit_bytes(open) >= SEND_CREDIT_BYTES_MAX / 4;
            let is_sent = may_lend && !has_credit && open.send_chunk(self.now);
            may_lend &= !is_sent;
            open.is_send_paused = is_sent;
            self.charge_memory_and_mark_dirty(index);
            is_sent
        });
        self.response_pacer.has_produce_during_pause = false;
        self.response_pacer.resume_at = next_end.filter(|_| !connections.is_empty());
        self.response_pacer.paused_connections = connections;
    }
}

impl OpenConnection {
    /// Sends the next chunk of a large response with a non-blocking system call, which saves a copy
    /// and several event loop iterations.
    ///
    /// Returns `false` if nothing was sent. The caller then uses a regular asynchronous send, which
    /// handles full sockets and errors.
    fn send_chunk(&mut self, now: Instant) -> bool {
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        let is_possible =
            !self.is_sending && !self.is_closing && !self.security.channel.is_encrypted();
        let send = |piece: &[u8]| send(&self.socket, piece, flags).unwrap_or(0);
        let is_sent = is_possible && self.protocol_state.send_chunk_zero_copy(send);
        if is_sent {
            (self.last_active_at, self.last_send_progress_at) = (now, now);
            self.undelivered_bytes += super::SHARE_BYTES;
        }
        is_sent
    }
}

#[cfg(test)]
mod tests {
    use crate::connection_set::Origin;
    use crate::connection_set::one_client::SingleClientFixture;
    use quorate_wire::fetch::{
        FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopicResponse,
    };
    use quorate_wire::frame::write_frame;
    use quorate_wire::produce::ProduceRequest;
    use quorate_wire::{ApiKey, ApiRequest, RequestHeader, Writer};
    use std::io::{Read, Write};

    fn records() -> Vec<u8> {
        (0..1_500_000_u32).flat_map(u32::to_be_bytes).collect()
    }

    fn ask(one: &mut SingleClientFixture, api: ApiKey, request: &ApiRequest) -> Origin {
        let header = RequestHeader {
            api_key: api.code(),
            api_version: 4,
            correlation_id: 0,
            client_id: None,
        };
        let mut out = Writer::new();
        let written = write_frame(&mut out, |out| {
            header.encode(api, out)?;
            request.encode(4, out)
        });
        written.unwrap();
        one.client.write_all(out.as_bytes()).unwrap();
        (0..3_000)
            .find_map(|_| one.poll_for_request())
            .expect("the request arrives")
    }

    fn produce(one: &mut SingleClientFixture) {
        let _ = ask(
            one,
            ApiKey::Produce,
            &ApiRequest::Produce(ProduceRequest::default()),
        );
    }

    /// Returns a fixture that starts streaming a large response just after a Produce.
    fn streaming() -> SingleClientFixture {
        let mut one = SingleClientFixture::new();
        one.client.set_nonblocking(true).unwrap();
        let origin = ask(
            &mut one,
            ApiKey::Fetch,
            &ApiRequest::Fetch(FetchRequest::default()),
        );
        produce(&mut one);
        let partitions = vec![FetchPartitionResponse {
            records: vec![records().into()],
            ..Default::default()
        }];
        let responses = vec![FetchTopicResponse {
            partitions,
            ..Default::default()
        }];
        one.connection_set.respond(
            origin,
            &FetchResponse {
                responses,
                ..Default::default()
            }
            .into(),
        );
        one
    }

    /// Runs the loop until all started sends are delivered. Returns the number of new bytes
    /// received.
    fn drain(one: &mut SingleClientFixture, received: &mut Vec<u8>) -> usize {
        let before = received.len();
        loop {
            one.run_iteration();
            let open = one.connection_set.connections[0]
                .connection
                .as_ref()
                .unwrap();
            let is_done = !open.is_sending && quorate_ring::delivered(&open.socket).unwrap().is_all;
            let _ = one.client.read_to_end(received);
            if is_done {
                return received.len() - before;
            }
        }
    }

    #[test]
    fn large_response_is_paced_chunk_by_chunk_while_clients_produce() {
        let mut one = streaming();
        let mut received = Vec::new();
        let piece = 1..=768 << 10;
        assert!(piece.contains(&drain(&mut one, &mut received)));
        assert_eq!(drain(&mut one, &mut received), 0);
        produce(&mut one);
        assert!(piece.contains(&drain(&mut one, &mut received)));
        one.now = one.connection_set.next_deadline().unwrap();
        assert!(piece.contains(&drain(&mut one, &mut received)));
        one.now = one.now.plus_ms(100);
        drain(&mut one, &mut received);
        assert!(received.ends_with(&records()));
        assert_eq!(one.connection_set.answer_bytes(), 0);
    }

    #[test]
    fn produced_bytes_earn_credit_to_send_response_chunks_without_pausing() {
        let mut one = streaming();
        let mut received = Vec::new();
        drain(&mut one, &mut received);
        one.connection_set
            .response_pacer
            .on_produce(one.now, 3 << 20);
        assert!((3 << 20..4 << 20).contains(&drain(&mut one, &mut received)));
    }

    #[test]
    fn client_disconnect_during_a_send_pause_frees_the_response_memory() {
        let mut one = streaming();
        drain(&mut one, &mut Vec::new());
        one.client.shutdown(std::net::Shutdown::Both).unwrap();
        while one.connection_set.open() > 0 {
            one.run_iteration();
        }
        one.now = one.now.plus_ms(2);
        one.run_iteration();
        assert_eq!(
            (
                one.connection_set.answer_bytes(),
                one.connection_set.next_deadline()
            ),
            (0, None)
        );
    }
}
