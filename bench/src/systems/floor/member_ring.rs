//! A `floor` member on io_uring. The leader forwards each frame before its own write, and responds
//! after any two flushes, even if its own is still pending.

use super::member_blocking::Sockets;
use super::quorum::Quorum;
use super::{FRAME_BYTES, RESPONSE_BYTES, disk};
use crate::measure::Outcome;
use crate::measure::machine::new_ring;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, Wait};
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time to poll before sleeping, which is as long as a node polls after a commit.
const SPIN_TIME: Duration = Duration::from_millis(200);

/// The peer index of the upstream connection. Followers start at 1, and sockets use the index as
/// their completion tag.
const UPSTREAM_PEER: usize = 0;
const RECEIVE_BYTES: usize = 256 << 10;
const WRITE_BYTES_MAX: usize = 1 << 20;

/// The bytes for one peer. Only one send is in flight, so that they stay in order.
#[derive(Clone, Default)]
struct Outbox {
    buffer: Vec<u8>,
    /// The number of bytes of the buffer in flight that have been sent, if there is such a buffer.
    sent_bytes: Option<usize>,
}

struct Member {
    outboxes: Vec<Outbox>,
    /// The buffers of the writes that are not in flight.
    write_buffers: Vec<AlignedBuf>,
    file_position: u64,
    ring: Ring,
    peers: Vec<Arc<OwnedFd>>,
    file: Arc<OwnedFd>,
    quorum: Quorum,
    /// The highest frame number received.
    received_frame: u64,
    /// The last frame of each write that is in flight or waits for an earlier one, and whether the
    /// write is durable.
    flushing_frames: VecDeque<(u64, bool)>,
    acked_frame: u64,
    is_upstream_closed: bool,
}

/// Serves until the upstream closes, with at most `depth` writes in flight.
pub(crate) fn serve(sockets: Sockets, dir: &Path, spin: bool, depth: usize) -> Outcome<()> {
    let ring = new_ring(32)?;
    let file = Arc::new(disk::create_file(dir)?.into());
    let mut peers: Vec<Arc<OwnedFd>> = vec![Arc::new(sockets.accept()?.into())];
    peers.extend(
        sockets
            .followers
            .into_iter()
            .map(|stream| Arc::new(stream.into())),
    );
    let mut member = Member {
        quorum: Quorum::new(peers.len()),
        outboxes: vec![Outbox::default(); peers.len()],
        write_buffers: (0..depth)
            .map(|_| AlignedBuf::zeroed(WRITE_BYTES_MAX))
            .collect(),
        file_position: 0,
        ring,
        peers,
        file,
        received_frame: 0,
        flushing_frames: VecDeque::new(),
        acked_frame: 0,
        is_upstream_closed: false,
    };
    member.run(spin)
}

impl Member {
    fn run(&mut self, spin: bool) -> Outcome<()> {
        for peer in 0..self.peers.len() {
            self.receive(peer, Vec::with_capacity(RECEIVE_BYTES));
        }
        let wait = if spin {
            Wait::Spin {
                for_: SPIN_TIME,
                timeout: None,
            }
        } else {
            Wait::Until { timeout: None }
        };
        let mut done = Vec::new();
        while !self.is_upstream_closed {
            self.ring.turn(wait, &mut done)?;
            for completion in done.drain(..) {
                self.on_completion(completion)?;
            }
            self.write_received();
            self.respond_to_committed();
        }
        Ok(())
    }

    fn receive(&mut self, peer: usize, buf: Vec<u8>) {
        self.ring.recv(&self.peers[peer], buf, peer as u64);
    }

    fn send(&mut self, peer: usize, bytes: &[u8]) {
        let outbox = &mut self.outboxes[peer];
        outbox.buffer.extend_from_slice(bytes);
        if outbox.sent_bytes.is_none() && !outbox.buffer.is_empty() {
            outbox.sent_bytes = Some(0);
            self.ring.send(
                &self.peers[peer],
                std::mem::take(&mut outbox.buffer),
                0,
                peer as u64,
            );
        }
    }

    fn on_sent(&mut self, peer: usize, buf: Vec<u8>, count: usize) {
        let outbox = &mut self.outboxes[peer];
        outbox.sent_bytes = outbox
            .sent_bytes
            .map(|sent| sent + count)
            .filter(|sent| *sent < buf.len());
        match outbox.sent_bytes {
            Some(sent) => self.ring.send(&self.peers[peer], buf, sent, peer as u64),
            None => self.send(peer, &[]),
        }
    }

    fn on_completion(&mut self, completion: Completion) -> io::Result<()> {
        match completion.kind {
            CompletionKind::Received { buf, result } => {
                if result? == 0 {
                    self.is_upstream_closed = true;
                } else {
                    self.on_bytes(completion.user as usize, buf);
                }
            }
            CompletionKind::Sent { buf, result } => {
                self.on_sent(completion.user as usize, buf, result?)
            }
            CompletionKind::Wrote { buf, result } => {
                assert_eq!(result?, buf.len());
                self.write_buffers.push(buf);
                self.on_durable(completion.user);
            }
            other => panic!("never asked for: {other:?}"),
        }
        Ok(())
    }

    fn on_bytes(&mut self, peer: usize, mut buf: Vec<u8>) {
        let size = if peer == UPSTREAM_PEER {
            FRAME_BYTES
        } else {
            RESPONSE_BYTES
        };
        let whole = buf.len() / size * size;
        if let Some(message) = buf[..whole].chunks_exact(size).last() {
            let number = u64::from_le_bytes(message[..8].try_into().expect("8 bytes"));
            if peer == UPSTREAM_PEER {
                self.received_frame = number;
                (1..self.peers.len()).for_each(|follower| self.send(follower, &buf[..whole]));
            } else {
                self.quorum.on_flushed(peer, number);
            }
        }
        buf.drain(..whole);
        self.receive(peer, buf);
    }

    /// Records that the write up to `frame` is durable. It counts once all earlier writes are.
    fn on_durable(&mut self, frame: u64) {
        for (last, is_durable) in &mut self.flushing_frames {
            *is_durable |= *last == frame;
        }
        while let Some((last, _)) = self
            .flushing_frames
            .pop_front_if(|(_, is_durable)| *is_durable)
        {
            self.quorum.on_flushed(0, last);
        }
    }

    /// Writes as many bytes as have arrived synchronously, unless all buffers are in flight. Frames
    /// that arrive in the meantime share the next write.
    fn write_received(&mut self) {
        let newest = self.flushing_frames.back();
        let written = newest.map_or(self.quorum.flushed_frame(0), |(last, _)| *last);
        if self.received_frame > written
            && let Some(mut blocks) = self.write_buffers.pop()
        {
            let bytes =
                ((self.received_frame - written) as usize * FRAME_BYTES).min(WRITE_BYTES_MAX);
            let number = written + (bytes / FRAME_BYTES) as u64;
            blocks.set_len(bytes.next_multiple_of(disk::BLOCK_BYTES));
            blocks.fill(number as u8 | 1);
            let position = self.file_position % (disk::FILE_BYTES - WRITE_BYTES_MAX as u64);
            self.file_position += blocks.len() as u64;
            self.ring
                .write_dsync(&self.file, position, blocks, number, false);
            self.flushing_frames.push_back((number, false));
        }
    }

    fn respond_to_committed(&mut self) {
        let committed = self.quorum.committed_frame();
        if committed > self.acked_frame {
            self.acked_frame = committed;
            self.send(UPSTREAM_PEER, &committed.to_le_bytes());
        }
    }
}
