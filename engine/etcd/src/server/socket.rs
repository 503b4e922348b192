//! The socket of an HTTP/2 connection, buffered in both directions.
//!
//! `h2` flushes after each frame above 1 KiB. To batch writes, flushing is a no-op here, and the
//! connection calls [`Socket::poll_send`] once per iteration for all responses.

use super::authority::{self, FRAME_HEADER_BYTES};
use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

pub const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The size of the largest HTTP/2 frame that `h2` accepts.
const FRAME_BYTES_MAX: usize = FRAME_HEADER_BYTES + (16 << 10);
const READ_BUFFER_BYTES: usize = 16 << 10;
/// The number of buffered unsent bytes at which further writes wait.
const UNSENT_BYTES_MAX: usize = 128 << 10;

/// The total bytes sent on all HTTP/2 client connections, excluding TLS overhead.
pub static SENT_BYTES: AtomicU64 = AtomicU64::new(0);
pub static RECEIVED_BYTES: AtomicU64 = AtomicU64::new(0);

pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

struct BufferedSocket {
    stream: Box<dyn Stream>,
    receive_buffer: BytesMut,
    /// The number of bytes at the start of `receive_buffer` that may be passed to `h2`. Exceeds the
    /// buffer's length while a frame is still arriving.
    scanned_frame_bytes: usize,
    has_request: bool,
    send_buffer: BytesMut,
}

/// A shared handle to a buffered HTTP/2 socket. All clones are used by the same task.
#[derive(Clone)]
pub struct Socket(Arc<Mutex<BufferedSocket>>);

impl BufferedSocket {
    /// Reads from the stream into the receive buffer. Returns the number of bytes read, which is 0
    /// at EOF.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.receive_buffer.reserve(READ_BUFFER_BYTES / 2);
        let read = ready!(pin!(self.stream.read_buf(&mut self.receive_buffer)).poll(cx))?;
        RECEIVED_BYTES.fetch_add(read as u64, Ordering::Relaxed);
        self.rewrite_received_frames();
        Poll::Ready(Ok(read))
    }

    /// Scans newly received frames and rewrites their `:authority` header. A HEADERS frame is held
    /// back until it is complete.
    fn rewrite_received_frames(&mut self) {
        let mut from = self.scanned_frame_bytes;
        let mut to = self.scanned_frame_bytes;
        let bytes = &mut self.receive_buffer;
        while let Some(head) = bytes.get(from..).and_then(<[u8]>::first_chunk) {
            let (length, is_headers) = authority::parse_frame_header(head);
            self.has_request |= is_headers;
            let end = bytes.len().min(from + length);
            let mut kept = length;
            if is_headers && length <= FRAME_BYTES_MAX {
                if end < from + length {
                    break;
                }
                kept = authority::rewrite_authority_header(&mut bytes[from..end]);
            }
            if to < from {
                bytes.copy_within(from..end.min(from + kept), to);
            }
            (from, to) = (from + length, to + kept);
        }
        if to < from {
            let end = bytes.len();
            let saved = from - to;
            bytes.copy_within(from.min(end).., from.min(end) - saved);
            bytes.truncate(end - saved);
        }
        self.scanned_frame_bytes = to;
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.send_buffer.is_empty() {
            let sent = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.send_buffer))?;
            SENT_BYTES.fetch_add(sent as u64, Ordering::Relaxed);
            match sent {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                // An idle connection must not keep the memory of a large response.
                sent if sent == self.send_buffer.len() && sent > READ_BUFFER_BYTES => {
                    self.send_buffer = BytesMut::new();
                }
                sent => self.send_buffer.advance(sent),
            }
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

impl Socket {
    /// Wraps `stream` in buffers. `received` holds the bytes already read from it, starting with
    /// [`HTTP2_PREFACE`].
    pub fn new(stream: Box<dyn Stream>, received: &[u8]) -> Self {
        let mut buffered = BufferedSocket {
            stream,
            receive_buffer: BytesMut::with_capacity(READ_BUFFER_BYTES),
            scanned_frame_bytes: HTTP2_PREFACE.len(),
            has_request: false,
            send_buffer: BytesMut::new(),
        };
        RECEIVED_BYTES.fetch_add(received.len() as u64, Ordering::Relaxed);
        buffered.receive_buffer.extend_from_slice(received);
        buffered.rewrite_received_frames();
        Self(Arc::new(Mutex::new(buffered)))
    }

    /// Polls until the client starts a request, sends `READ_BUFFER_BYTES` of other data, or
    /// disconnects.
    pub fn poll_first_request(&self, cx: &mut Context<'_>) -> Poll<()> {
        let own = &mut *self.0.lock();
        while !own.has_request
            && own.receive_buffer.len() < READ_BUFFER_BYTES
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
        while own.scanned_frame_bytes.min(own.receive_buffer.len()) == 0
            && ready!(own.poll_receive(cx))? > 0
        {}
        let length = own
            .scanned_frame_bytes
            .min(own.receive_buffer.len())
            .min(into.remaining());
        into.put_slice(&own.receive_buffer[..length]);
        own.receive_buffer.advance(length);
        own.scanned_frame_bytes -= length;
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
        if own.send_buffer.len() >= UNSENT_BYTES_MAX {
            ready!(own.poll_send(cx))?;
        }
        own.send_buffer.extend_from_slice(bytes);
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
