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
const HTTP1_ENCODE_STEP_BYTES: usize = 32 << 10;

/// Encoded response bytes and their memory reservation, held by `h2` until they are written to the
/// socket.
pub struct Http2Chunk {
    bytes: Cursor<Vec<u8>>,
    _reservation: Reservation,
}

impl Http2Chunk {
    pub fn new(bytes: Vec<u8>, charge: Reservation) -> Self {
        Self {
            bytes: Cursor::new(bytes),
            _reservation: charge,
        }
    }
}

impl Buf for Http2Chunk {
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
pub struct Http1Message {
    encoded_part: Bytes,
    unsent_reply: Reply,
    /// A channel that signals each time part of the message has been written, and closes when all
    /// of it has.
    write_progress: Option<watch::Sender<()>>,
}

impl Http1Message {
    pub fn new(mut reply: Reply, write_progress: Option<watch::Sender<()>>) -> Self {
        Self {
            encoded_part: reply.next_chunk(HTTP1_ENCODE_STEP_BYTES).into(),
            unsent_reply: reply,
            write_progress,
        }
    }
}

impl Buf for Http1Message {
    fn remaining(&self) -> usize {
        self.encoded_part.len() + self.unsent_reply.remaining_bytes()
    }

    fn chunk(&self) -> &[u8] {
        &self.encoded_part
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = self.encoded_part.chunks_vectored(slices);
        if self.unsent_reply.is_sent() {
            return filled;
        }
        // Fill the remaining slices, or a chained buffer would put the bytes that follow this
        // message there.
        slices[filled..].fill(IoSlice::new(&[]));
        slices.len()
    }

    fn advance(&mut self, count: usize) {
        self.encoded_part.advance(count);
        if self.encoded_part.is_empty() && !self.unsent_reply.is_sent() {
            self.encoded_part = self.unsent_reply.next_chunk(HTTP1_ENCODE_STEP_BYTES).into();
            self.write_progress
                .iter()
                .for_each(|to| to.send_replace(()));
        }
    }
}

/// A streaming HTTP/1 response body.
pub struct Http1Body {
    pub messages: mpsc::UnboundedReceiver<Http1Message>,
    pub content_length: Option<usize>,
}

impl hyper::body::Body for Http1Body {
    type Data = Http1Message;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Http1Message>, Infallible>>> {
        let message = self.messages.poll_recv(cx);
        message.map(|message| message.map(Frame::data).map(Ok))
    }

    fn size_hint(&self) -> SizeHint {
        (self.content_length)
            .map_or_else(SizeHint::new, |length| SizeHint::with_exact(length as u64))
    }
}

/// The status and headers of a response. The body slot holds the content length, if known.
pub type ResponseHead = Response<Option<usize>>;

pub enum HttpResponder {
    Http1 {
        head: Option<oneshot::Sender<ResponseHead>>,
        messages: mpsc::UnboundedSender<Http1Message>,
    },
    Http2 {
        head: SendResponse<Http2Chunk>,
        body: Option<SendStream<Http2Chunk>>,
    },
}

// Send errors are ignored. They mean that the client has disconnected, which the call learns from
// `poll_reset` or from its channel.
impl HttpResponder {
    /// Returns the channel that feeds an HTTP/1 response body, or `None` for HTTP/2.
    pub fn http1_body_sender(&self) -> Option<mpsc::UnboundedSender<Http1Message>> {
        match self {
            Self::Http1 { messages, .. } => Some(messages.clone()),
            Self::Http2 { .. } => None,
        }
    }

    pub fn has_sent_headers(&self) -> bool {
        match self {
            Self::Http1 { head, .. } => head.is_none(),
            Self::Http2 { body, .. } => body.is_some(),
        }
    }

    pub fn send_headers(&mut self, response: ResponseHead) {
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
    pub fn queue_reply(&mut self, mut reply: Reply, charge: Reservation) {
        match self {
            Self::Http1 { messages, .. } => _ = messages.send(Http1Message::new(reply, None)),
            Self::Http2 { .. } => {
                self.queue_chunk(Http2Chunk::new(reply.next_chunk(usize::MAX), charge))
            }
        }
    }

    pub fn queue_chunk(&mut self, chunk: Http2Chunk) {
        if let Some(body) = self.http2_stream() {
            let _ = body.send_data(chunk, false);
        }
    }

    pub fn end_response(&mut self, trailers: Option<HeaderMap>) {
        if let Some(body) = self.http2_stream() {
            let _ = match trailers {
                Some(trailers) => body.send_trailers(trailers),
                None => body.send_data(Http2Chunk::new(Vec::new(), Reservation::default()), true),
            };
        }
    }

    fn http2_stream(&mut self) -> Option<&mut SendStream<Http2Chunk>> {
        match self {
            Self::Http1 { .. } => None,
            Self::Http2 { body, .. } => body.as_mut(),
        }
    }

    /// Polls for HTTP/2 send capacity, up to `wanted` bytes. Yields `None` if the stream is closed.
    pub fn poll_capacity(&mut self, wanted: usize, cx: &mut Context<'_>) -> Poll<Option<usize>> {
        let Some(body) = self.http2_stream() else {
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
