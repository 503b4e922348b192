//! Receives the request messages of one call, and charges buffered bytes to the connection's
//! budget.

use super::budget::{
    ConnectionBudget, Reservation, ResourcePool, SOCKET_STALL_TIMEOUT, UNACCOUNTED_BYTES_MAX,
};
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::framing::Framer;
use crate::limit_hits::Limit;
use bytes::Bytes;
use h2::RecvStream;
use hyper::body::{Body, Incoming};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Sleep, sleep, timeout};

/// How long [`RequestBody::discard`] waits for the end of a request.
const BODY_DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The size of the messages after which a stream lets other tasks run. With gzip, a few kilobytes
/// of buffered input can be the work of seconds.
const BYTES_BETWEEN_YIELDS: usize = 1 << 20;

/// The body of an HTTP/1 or HTTP/2 request.
pub enum RequestBody {
    Http1(Incoming),
    Http2(RecvStream),
}

impl RequestBody {
    /// Reads and discards the rest of an HTTP/2 request body.
    ///
    /// Dropping a stream before the end of its request resets it. Some clients, such as curl 7.88,
    /// then report a transport error in place of the response. The wait counts as a call, and is
    /// skipped if the connection has too many.
    pub async fn discard(self, account: &Arc<ConnectionBudget>) {
        if let Self::Http2(mut body) = self
            && !body.is_end_stream()
            && let Ok(_place) = account.try_reserve(ResourcePool::Calls, 1)
        {
            let read_to_end = async {
                loop {
                    let window = body.flow_control();
                    let _ = window.release_capacity(window.used_capacity());
                    if !matches!(body.data().await, Some(Ok(_))) {
                        break;
                    }
                }
            };
            let _ = Box::pin(timeout(BODY_DISCARD_TIMEOUT, read_to_end)).await;
        }
    }
}

struct RequestReader {
    body: RequestBody,
    has_ended: bool,
    framer: Framer,
    connection_budget: Arc<ConnectionBudget>,
    resource_pool: ResourcePool,
    reservation: Reservation,
    /// The size of the most recently returned message, which stays charged to the budget until the
    /// next one is requested.
    last_message_bytes: usize,
    /// The size of the messages that were returned since the stream last yielded.
    bytes_since_yield: usize,
    /// The deadline for receiving the rest of the current message.
    deadline: Option<Pin<Box<Sleep>>>,
}

/// The receiving half of a call. It is shared within one task by the RPC handler and
/// [`Self::read_ahead`].
pub struct RequestSource(Mutex<RequestReader>);

impl RequestReader {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let broken = |error: &dyn std::error::Error| Error::new(INTERNAL, error);
        let data = match &mut self.body {
            RequestBody::Http1(body) => ready!(Pin::new(body).poll_frame(cx))
                .transpose()
                .map_err(|error| broken(&error))?
                .map(|frame| frame.into_data().unwrap_or_default()),
            RequestBody::Http2(body) => {
                (ready!(body.poll_data(cx)).transpose()).map_err(|error| broken(&error))?
            }
        };
        self.has_ended = data.is_none();
        self.framer.push(&data.unwrap_or_default());
        Poll::Ready(self.update_reservation())
    }

    fn update_reservation(&mut self) -> Result<()> {
        let bytes = self.framer.buffered_bytes() + self.last_message_bytes;
        if bytes <= self.reservation.amount().max(UNACCOUNTED_BYTES_MAX) {
            self.reservation.shrink_to(bytes);
        } else {
            self.reservation = Reservation::default();
            self.reservation = self
                .connection_budget
                .try_reserve(self.resource_pool, bytes)?;
        }
        Ok(())
    }

    fn pop_message(&mut self) -> Result<Option<Bytes>> {
        let message = self.framer.pop()?;
        self.last_message_bytes = message.as_ref().map_or(0, Bytes::len);
        self.bytes_since_yield += self.last_message_bytes;
        self.deadline.take_if(|_| message.is_some());
        self.update_reservation().map(|()| message)
    }

    /// Buffers all available HTTP/2 data, which the stream's flow control window bounds. Becomes
    /// ready only on error.
    fn poll_read_ahead(&mut self, cx: &mut Context<'_>) -> Poll<Error> {
        while !self.has_ended && matches!(self.body, RequestBody::Http2(_)) {
            if let Err(error) = ready!(self.poll_receive(cx)) {
                return Poll::Ready(error);
            }
        }
        Poll::Pending
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, is_due: bool) -> Poll<Result<Option<Bytes>>> {
        if self.bytes_since_yield >= BYTES_BETWEEN_YIELDS {
            self.bytes_since_yield = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        // Buffer everything first, so that later messages are available for batching.
        if let Poll::Ready(error) = self.poll_read_ahead(cx) {
            return Poll::Ready(Err(error));
        }
        loop {
            if let Some(message) = self.pop_message()? {
                return Poll::Ready(Ok(Some(message)));
            } else if self.has_ended {
                return Poll::Ready(self.framer.check_no_partial_message().map(|()| None));
            } else if self.poll_receive(cx)?.is_pending() {
                break;
            }
        }
        // All whole messages are read, so the client may send more.
        if let RequestBody::Http2(body) = &mut self.body {
            let window = body.flow_control();
            let _ = window.release_capacity(window.used_capacity());
        }
        if is_due || self.framer.buffered_bytes() > 0 {
            let deadline = self
                .deadline
                .get_or_insert_with(|| Box::pin(sleep(SOCKET_STALL_TIMEOUT)));
            ready!(deadline.as_mut().poll(cx));
            self.connection_budget.record_limit_hit(Limit::SlowRequest);
            return Poll::Ready(Err(Error::TIMEOUT));
        }
        Poll::Pending
    }
}

impl RequestSource {
    /// Creates a source whose buffered request bytes are charged to `resource_pool`.
    pub fn new(
        body: RequestBody,
        framer: Framer,
        connection_budget: Arc<ConnectionBudget>,
        resource_pool: ResourcePool,
    ) -> Self {
        Self(Mutex::new(RequestReader {
            body,
            has_ended: false,
            framer,
            connection_budget,
            resource_pool,
            reservation: Reservation::default(),
            last_message_bytes: 0,
            bytes_since_yield: 0,
            deadline: None,
        }))
    }

    /// Releases the buffered bytes, and returns the unread part of the request body.
    pub fn into_body(self) -> RequestBody {
        self.0.into_inner().body
    }

    /// Reads the only request message of a call. An empty body yields an empty message.
    pub async fn read_single_message(&self) -> Result<Bytes> {
        let message = poll_fn(|cx| self.0.lock().poll_next(cx, true)).await?;
        Ok(message.unwrap_or_default())
    }

    /// Reads the next request message, or returns `None` at the end of the stream. This method is
    /// cancel safe.
    pub async fn next(&self) -> Result<Option<Bytes>> {
        poll_fn(|cx| self.0.lock().poll_next(cx, false)).await
    }

    /// Returns the next request message if it is already buffered, unless the stream has to yield.
    pub fn next_buffered(&self) -> Result<Option<Bytes>> {
        let mut reader = self.0.lock();
        if reader.bytes_since_yield >= BYTES_BETWEEN_YIELDS {
            return Ok(None);
        }
        reader.pop_message()
    }

    /// Buffers incoming data while the handler is busy, and returns only on error.
    ///
    /// This keeps little data inside `h2`, so the connection's flow control window can be large,
    /// and an unread stream exhausts only its own window.
    pub async fn read_ahead(&self) -> Error {
        poll_fn(|cx| self.0.lock().poll_read_ahead(cx)).await
    }
}
