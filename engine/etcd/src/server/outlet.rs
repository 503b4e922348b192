//! A common interface for writing one response to an HTTP/1 or HTTP/2 connection.

use super::budget::Reservation;
use crate::api::reply::Reply;
use bytes::{Buf, Bytes};
use h2::SendStream;
use h2::server::SendResponse;
use hyper::body::{Frame, SizeHint};
use hyper::{HeaderMap, Response};
use std::convert::Infallible;
use std::io::{Cursor, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::{mpsc, oneshot, watch};

/// The number of bytes of an HTTP/1 response message that are encoded at a time.
const PART_BYTES: usize = 32 << 10;

/// Encoded response bytes and their memory reservation, held by `h2` until they are written to the
/// socket.
pub struct Chunk {
    bytes: Cursor<Vec<u8>>,
    _charge: Reservation,
}

impl Chunk {
    pub fn new(bytes: Vec<u8>, charge: Reservation) -> Self {
        Self {
            bytes: Cursor::new(bytes),
            _charge: charge,
        }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }
}

/// A response message that is sent as a single HTTP/1 chunk and encoded as the socket drains. It
/// must be one chunk, however large, because some gateway clients parse each chunk as a message.
pub struct Message {
    part: Bytes,
    unsent: Reply,
    /// A channel that signals each time part of the message has been written, and closes when all
    /// of it has.
    progress: Option<watch::Sender<()>>,
}

impl Message {
    pub fn new(mut reply: Reply, progress: Option<watch::Sender<()>>) -> Self {
        Self {
            part: reply.next_chunk(PART_BYTES).into(),
            unsent: reply,
            progress,
        }
    }
}

impl Buf for Message {
    fn remaining(&self) -> usize {
        self.part.len() + self.unsent.bytes()
    }

    fn chunk(&self) -> &[u8] {
        &self.part
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = self.part.chunks_vectored(slices);
        if self.unsent.is_sent() {
            return filled;
        }
        // Fill the remaining slices, or a chained buffer would put the bytes that follow this
        // message there.
        slices[filled..].fill(IoSlice::new(&[]));
        slices.len()
    }

    fn advance(&mut self, count: usize) {
        self.part.advance(count);
        if self.part.is_empty() && !self.unsent.is_sent() {
            self.part = self.unsent.next_chunk(PART_BYTES).into();
            self.progress.iter().for_each(|to| to.send_replace(()));
        }
    }
}

/// A streaming HTTP/1 response body.
pub struct Body {
    pub messages: mpsc::UnboundedReceiver<Message>,
    pub length: Option<usize>,
}

impl hyper::body::Body for Body {
    type Data = Message;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Message>, Infallible>>> {
        let message = self.messages.poll_recv(cx);
        message.map(|message| message.map(Frame::data).map(Ok))
    }

    fn size_hint(&self) -> SizeHint {
        (self.length).map_or_else(SizeHint::new, |length| SizeHint::with_exact(length as u64))
    }
}

/// The status and headers of a response. The body slot holds the content length, if known.
pub type Head = Response<Option<usize>>;

pub enum Outlet {
    Http1 {
        head: Option<oneshot::Sender<Head>>,
        messages: mpsc::UnboundedSender<Message>,
    },
    Http2 {
        head: SendResponse<Chunk>,
        body: Option<SendStream<Chunk>>,
    },
}

// Send errors are ignored. They mean that the client has disconnected, which the call learns from
// `poll_reset` or from its channel.
impl Outlet {
    /// Returns the channel that feeds an HTTP/1 response body, or `None` for HTTP/2.
    pub fn messages(&self) -> Option<mpsc::UnboundedSender<Message>> {
        match self {
            Self::Http1 { messages, .. } => Some(messages.clone()),
            Self::Http2 { .. } => None,
        }
    }

    pub fn has_begun(&self) -> bool {
        match self {
            Self::Http1 { head, .. } => head.is_none(),
            Self::Http2 { body, .. } => body.is_some(),
        }
    }

    pub fn begin(&mut self, response: Head) {
        match self {
            Self::Http1 { head, .. } => _ = head.take().map(|to| to.send(response)),
            Self::Http2 { head, body } => {
                let is_end = *response.body() == Some(0);
                *body = head.send_response(response.map(drop), is_end).ok();
            }
        }
    }

    /// Queues a whole reply without waiting for flow control. With HTTP/2, `charge` is held until
    /// the bytes are written.
    pub fn put(&mut self, mut reply: Reply, charge: Reservation) {
        match self {
            Self::Http1 { messages, .. } => _ = messages.send(Message::new(reply, None)),
            Self::Http2 { .. } => self.put_chunk(Chunk::new(reply.next_chunk(usize::MAX), charge)),
        }
    }

    pub fn put_chunk(&mut self, chunk: Chunk) {
        if let Some(body) = self.stream() {
            let _ = body.send_data(chunk, false);
        }
    }

    pub fn end(&mut self, trailers: Option<HeaderMap>) {
        if let Some(body) = self.stream() {
            let _ = match trailers {
                Some(trailers) => body.send_trailers(trailers),
                None => body.send_data(Chunk::new(Vec::new(), Reservation::default()), true),
            };
        }
    }

    fn stream(&mut self) -> Option<&mut SendStream<Chunk>> {
        match self {
            Self::Http1 { .. } => None,
            Self::Http2 { body, .. } => body.as_mut(),
        }
    }

    /// Polls for HTTP/2 send capacity, up to `wanted` bytes. Yields `None` if the stream is closed.
    pub fn poll_capacity(&mut self, wanted: usize, cx: &mut Context<'_>) -> Poll<Option<usize>> {
        let Some(body) = self.stream() else {
            return Poll::Ready(None);
        };
        body.reserve_capacity(wanted);
        match body.capacity() {
            0 => body.poll_capacity(cx).map(|room| room?.ok()),
            room => Poll::Ready(Some(room)),
        }
        .map(|room| room.map(|room| room.min(wanted)))
    }

    /// Polls for the client resetting the HTTP/2 stream. Never becomes ready for HTTP/1.
    pub fn poll_reset(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Http1 { .. } => Poll::Pending,
            Self::Http2 {
                body: Some(body), ..
            } => body.poll_reset(cx).map(drop),
            Self::Http2 { head, .. } => head.poll_reset(cx).map(drop),
        }
    }
}
