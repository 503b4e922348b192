//! A `floor` member on io_uring. The leader forwards each frame before its own write, and responds
//! after any two flushes, even if its own is still pending.

use super::member_blocking::Sockets;
use super::quorum::Quorum;
use super::{FRAME_BYTES, RESPONSE_BYTES, disk};
use crate::measure::Outcome;
use crate::measure::machine::new_ring;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, Wait};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time to busy-poll before sleeping. Spinning for longer than a flush would only waste CPU.
const SPIN: Duration = Duration::from_micros(50);

/// The peer index of the upstream connection. Followers start at 1, and sockets use the index as
/// their completion tag.
const UPSTREAM: usize = 0;
const DISK: u64 = 1001;
const RECEIVE_BYTES: usize = 256 << 10;
const WRITE_BYTES_MAX: usize = 1 << 20;

/// The bytes for one peer. Only one send is in flight, so that they stay in order.
#[derive(Clone, Default)]
struct Outbox {
    queued: Vec<u8>,
    /// The number of bytes of the buffer in flight that have been sent, if there is such a buffer.
    sent: Option<usize>,
}

struct Member {
    outboxes: Vec<Outbox>,
    /// The buffer for writes, unless a write is in flight.
    blocks: Option<AlignedBuf>,
    position: u64,
    ring: Ring,
    peers: Vec<Arc<OwnedFd>>,
    file: Arc<OwnedFd>,
    quorum: Quorum,
    /// The highest frame number received.
    received: u64,
    in_disk: Option<u64>,
    answered: u64,
    upstream_closed: bool,
}

/// Serves until the upstream closes.
pub(crate) fn serve(sockets: Sockets, dir: &Path, spin: bool) -> Outcome<()> {
    let ring = new_ring(32)?;
    let file = Arc::new(disk::prepare(dir)?.into());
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
        blocks: Some(AlignedBuf::zeroed(WRITE_BYTES_MAX)),
        position: 0,
        ring,
        peers,
        file,
        received: 0,
        in_disk: None,
        answered: 0,
        upstream_closed: false,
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
                for_: SPIN,
                timeout: None,
            }
        } else {
            Wait::Until { timeout: None }
        };
        let mut done = Vec::new();
        while !self.upstream_closed {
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
        outbox.queued.extend_from_slice(bytes);
        if outbox.sent.is_none() && !outbox.queued.is_empty() {
            outbox.sent = Some(0);
            self.ring.send(
                &self.peers[peer],
                std::mem::take(&mut outbox.queued),
                0,
                peer as u64,
            );
        }
    }

    fn on_sent(&mut self, peer: usize, buf: Vec<u8>, count: usize) {
        let outbox = &mut self.outboxes[peer];
        outbox.sent = outbox
            .sent
            .map(|sent| sent + count)
            .filter(|sent| *sent < buf.len());
        match outbox.sent {
            Some(sent) => self.ring.send(&self.peers[peer], buf, sent, peer as u64),
            None => self.send(peer, &[]),
        }
    }

    fn on_completion(&mut self, completion: Completion) -> io::Result<()> {
        match completion.kind {
            CompletionKind::Received { buf, result } => {
                if result? == 0 {
                    self.upstream_closed = true;
                } else {
                    self.on_bytes(completion.user as usize, buf);
                }
            }
            CompletionKind::Sent { buf, result } => {
                self.on_sent(completion.user as usize, buf, result?)
            }
            CompletionKind::Wrote { buf, result } => {
                assert_eq!(result?, buf.len());
                self.blocks = Some(buf);
            }
            CompletionKind::Flushed(result) => {
                result?;
                let number = self.in_disk.take().expect("one write at a time");
                self.quorum.on_flushed(0, number);
            }
            other => panic!("never asked for: {other:?}"),
        }
        Ok(())
    }

    fn on_bytes(&mut self, peer: usize, mut buf: Vec<u8>) {
        let size = if peer == UPSTREAM {
            FRAME_BYTES
        } else {
            RESPONSE_BYTES
        };
        let whole = buf.len() / size * size;
        if let Some(message) = buf[..whole].chunks_exact(size).last() {
            let number = u64::from_le_bytes(message[..8].try_into().expect("8 bytes"));
            if peer == UPSTREAM {
                self.received = number;
                (1..self.peers.len()).for_each(|follower| self.send(follower, &buf[..whole]));
            } else {
                self.quorum.on_flushed(peer, number);
            }
        }
        buf.drain(..whole);
        self.receive(peer, buf);
    }

    /// Writes and flushes as many bytes as have arrived, unless a write is in flight. Frames that
    /// arrive in the meantime share the next write.
    fn write_received(&mut self) {
        let flushed = self.quorum.flushed_by(0);
        if self.in_disk.is_none()
            && self.received > flushed
            && let Some(mut blocks) = self.blocks.take()
        {
            let bytes = ((self.received - flushed) as usize * FRAME_BYTES).min(WRITE_BYTES_MAX);
            let number = flushed + (bytes / FRAME_BYTES) as u64;
            blocks.set_len(bytes.next_multiple_of(disk::BLOCK_BYTES));
            blocks.fill(number as u8 | 1);
            let position = self.position % (disk::FILE_BYTES - WRITE_BYTES_MAX as u64);
            self.position += blocks.len() as u64;
            self.ring.write(&self.file, position, blocks, DISK, true);
            self.ring.fdatasync(&self.file, DISK);
            self.in_disk = Some(number);
        }
    }

    fn respond_to_committed(&mut self) {
        let committed = self.quorum.committed();
        if committed > self.answered {
            self.answered = committed;
            self.send(UPSTREAM, &committed.to_le_bytes());
        }
    }
}
