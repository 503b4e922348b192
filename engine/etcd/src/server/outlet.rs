//! The way of one response into a connection of HTTP/1 or HTTP/2.

use super::budget::Charge;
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

/// A message of HTTP/1 is encoded in parts of this size.
const PART_BYTES: usize = 32 << 10;

/// Bytes that `h2` holds until its socket takes them.
pub struct Chunk {
    bytes: Cursor<Vec<u8>>,
    _charge: Charge,
}

impl Chunk {
    pub fn new(bytes: Vec<u8>, charge: Charge) -> Self {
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

/// One chunk of HTTP/1, which is encoded as its socket takes it. Some clients of the gateway take
/// each chunk as one message, however large that is.
pub struct Message {
    part: Bytes,
    rest: Reply,
    /// Signals each part that has left. Its end signals that all have.
    progress: Option<watch::Sender<()>>,
}

impl Message {
    pub fn new(mut reply: Reply, progress: Option<watch::Sender<()>>) -> Self {
        Self {
            part: reply.next_chunk(PART_BYTES).into(),
            rest: reply,
            progress,
        }
    }
}

impl Buf for Message {
    fn remaining(&self) -> usize {
        self.part.len() + self.rest.bytes()
    }

    fn chunk(&self) -> &[u8] {
        &self.part
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = self.part.chunks_vectored(slices);
        if self.rest.is_sent() {
            return filled;
        }
        // A chain of buffers would put the bytes that follow this message into the free slices.
        slices[filled..].fill(IoSlice::new(&[]));
        slices.len()
    }

    fn advance(&mut self, count: usize) {
        self.part.advance(count);
        if self.part.is_empty() && !self.rest.is_sent() {
            self.part = self.rest.next_chunk(PART_BYTES).into();
            self.progress.iter().for_each(|to| to.send_replace(()));
        }
    }
}

/// The body of a response of HTTP/1.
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

/// The head of a response. Its body is the length of what follows, if that is known.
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

// A failure to send means that the client has left, and the call learns that from `poll_reset` or
// from its channel.
impl Outlet {
    /// The channel of a response of HTTP/1.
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

    /// Hands bytes over without a wait. `charge` lasts while HTTP/2 holds them.
    pub fn put(&mut self, mut reply: Reply, charge: Charge) {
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
                None => body.send_data(Chunk::new(Vec::new(), Charge::default()), true),
            };
        }
    }

    fn stream(&mut self) -> Option<&mut SendStream<Chunk>> {
        match self {
            Self::Http1 { .. } => None,
            Self::Http2 { body, .. } => body.as_mut(),
        }
    }

    /// How many of `wanted` bytes the client of HTTP/2 takes now. `None`: it has left.
    pub fn poll_room(&mut self, wanted: usize, cx: &mut Context<'_>) -> Poll<Option<usize>> {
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

    /// Waits until the client of HTTP/2 has left.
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
