//! The socket of a connection of HTTP/2, with a buffer in each direction.
//!
//! `h2` flushes after each frame above 1 KiB. Here that does nothing, and the connection calls
//! [`Socket::poll_send`] once for all responses of a round.

use super::authority::{self, HEAD_BYTES};
use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// `h2` refuses a longer frame.
const FRAME_BYTES_MAX: usize = HEAD_BYTES + (16 << 10);
const READ_BYTES: usize = 16 << 10;
/// Writes wait while so many bytes are unsent.
const UNSENT_MAX: usize = 128 << 10;

/// The totals of all sockets, without the bytes that TLS adds.
pub static SENT_BYTES: AtomicU64 = AtomicU64::new(0);
pub static RECEIVED_BYTES: AtomicU64 = AtomicU64::new(0);

pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

struct Buffered {
    stream: Box<dyn Stream>,
    received: BytesMut,
    /// The number of bytes at the start of `received` that may go to `h2`. Some are yet to come.
    checked: usize,
    has_request: bool,
    unsent: BytesMut,
}

/// All clones are used by one task.
#[derive(Clone)]
pub struct Socket(Arc<Mutex<Buffered>>);

impl Buffered {
    /// Returns 0 at the end of the stream.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.received.reserve(READ_BYTES / 2);
        let read = ready!(pin!(self.stream.read_buf(&mut self.received)).poll(cx))?;
        RECEIVED_BYTES.fetch_add(read as u64, Ordering::Relaxed);
        self.check_frames();
        Poll::Ready(Ok(read))
    }

    /// Passes over the frames that have arrived. Headers wait until they are whole.
    fn check_frames(&mut self) {
        let (mut from, mut to) = (self.checked, self.checked);
        let bytes = &mut self.received;
        while let Some(head) = bytes.get(from..).and_then(<[u8]>::first_chunk) {
            let (length, is_headers) = authority::frame_of(head);
            self.has_request |= is_headers;
            let (end, mut kept) = (bytes.len().min(from + length), length);
            if is_headers && length <= FRAME_BYTES_MAX {
                if end < from + length {
                    break;
                }
                kept = authority::replace(&mut bytes[from..end]);
            }
            if to < from {
                bytes.copy_within(from..end.min(from + kept), to);
            }
            (from, to) = (from + length, to + kept);
        }
        if to < from {
            let (end, saved) = (bytes.len(), from - to);
            bytes.copy_within(from.min(end).., from.min(end) - saved);
            bytes.truncate(end - saved);
        }
        self.checked = to;
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            let sent = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))?;
            SENT_BYTES.fetch_add(sent as u64, Ordering::Relaxed);
            match sent {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                // An idle connection must not keep the memory of a large response.
                sent if sent == self.unsent.len() && sent > READ_BYTES => {
                    self.unsent = BytesMut::new();
                }
                sent => self.unsent.advance(sent),
            }
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

impl Socket {
    /// `received` begins with [`PREFACE`].
    pub fn new(stream: Box<dyn Stream>, received: &[u8]) -> Self {
        let mut buffered = Buffered {
            stream,
            received: BytesMut::with_capacity(READ_BYTES),
            checked: PREFACE.len(),
            has_request: false,
            unsent: BytesMut::new(),
        };
        RECEIVED_BYTES.fetch_add(received.len() as u64, Ordering::Relaxed);
        buffered.received.extend_from_slice(received);
        buffered.check_frames();
        Self(Arc::new(Mutex::new(buffered)))
    }

    /// Waits until the client has begun a request, has sent much else, or has left.
    pub fn poll_request(&self, cx: &mut Context<'_>) -> Poll<()> {
        let own = &mut *self.0.lock();
        while !own.has_request
            && own.received.len() < READ_BYTES
            && matches!(ready!(own.poll_receive(cx)), Ok(1..))
        {}
        Poll::Ready(())
    }

    pub fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_send(cx)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let own = &mut *self.0.lock();
        while own.checked.min(own.received.len()) == 0 && ready!(own.poll_receive(cx))? > 0 {}
        let length = own.checked.min(own.received.len()).min(into.remaining());
        into.put_slice(&own.received[..length]);
        own.received.advance(length);
        own.checked -= length;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let own = &mut *self.0.lock();
        if own.unsent.len() >= UNSENT_MAX {
            ready!(own.poll_send(cx))?;
        }
        own.unsent.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let own = &mut *self.0.lock();
        ready!(own.poll_send(cx))?;
        Pin::new(&mut own.stream).poll_shutdown(cx)
    }
}
