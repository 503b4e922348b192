//! Receives the request messages of one call, and charges buffered bytes to the connection's
//! budget.

use super::budget::{Account, Pool, Reservation, SOCKET_STALL_TIMEOUT, UNACCOUNTED_BYTES_MAX};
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
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub async fn discard(self, account: &Arc<Account>) {
        if let Self::Http2(mut body) = self
            && !body.is_end_stream()
            && let Ok(_place) = account.try_take(Pool::Calls, 1)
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
            let _ = Box::pin(timeout(DISCARD_TIMEOUT, read_to_end)).await;
        }
    }
}

struct Reading {
    inlet: RequestBody,
    has_ended: bool,
    framer: Framer,
    account: Arc<Account>,
    pool: Pool,
    charge: Reservation,
    /// The size of the most recently returned message, which stays charged to the budget until the
    /// next one is requested.
    in_use: usize,
    /// The deadline for receiving the rest of the current message.
    deadline: Option<Pin<Box<Sleep>>>,
}

/// The receiving half of a call. It is shared within one task by the RPC handler and
/// [`Self::buffer`].
pub struct Source(Mutex<Reading>);

impl Reading {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let broken = |error: &dyn std::error::Error| Error::new(INTERNAL, error);
        let data = match &mut self.inlet {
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
        Poll::Ready(self.count())
    }

    fn count(&mut self) -> Result<()> {
        let bytes = self.framer.buffered() + self.in_use;
        if bytes <= self.charge.amount().max(UNACCOUNTED_BYTES_MAX) {
            self.charge.shrink_to(bytes);
        } else {
            self.charge = Reservation::default();
            self.charge = self.account.try_take(self.pool, bytes)?;
        }
        Ok(())
    }

    fn pop(&mut self) -> Result<Option<Bytes>> {
        let message = self.framer.pop()?;
        self.in_use = message.as_ref().map_or(0, Bytes::len);
        self.deadline.take_if(|_| message.is_some());
        self.count().map(|()| message)
    }

    /// Buffers all available HTTP/2 data, which the stream's flow control window bounds. Becomes
    /// ready only on error.
    fn poll_buffer(&mut self, cx: &mut Context<'_>) -> Poll<Error> {
        while !self.has_ended && matches!(self.inlet, RequestBody::Http2(_)) {
            if let Err(error) = ready!(self.poll_receive(cx)) {
                return Poll::Ready(error);
            }
        }
        Poll::Pending
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, is_due: bool) -> Poll<Result<Option<Bytes>>> {
        // Buffer everything first, so that later messages are available for batching.
        if let Poll::Ready(error) = self.poll_buffer(cx) {
            return Poll::Ready(Err(error));
        }
        loop {
            if let Some(message) = self.pop()? {
                return Poll::Ready(Ok(Some(message)));
            } else if self.has_ended {
                return Poll::Ready(self.framer.finish().map(|()| None));
            } else if self.poll_receive(cx)?.is_pending() {
                break;
            }
        }
        // All whole messages are read, so the client may send more.
        if let RequestBody::Http2(body) = &mut self.inlet {
            let window = body.flow_control();
            let _ = window.release_capacity(window.used_capacity());
        }
        if is_due || self.framer.buffered() > 0 {
            let deadline = self
                .deadline
                .get_or_insert_with(|| Box::pin(sleep(SOCKET_STALL_TIMEOUT)));
            ready!(deadline.as_mut().poll(cx));
            self.account.hit(Limit::SlowRequest);
            return Poll::Ready(Err(Error::TIMEOUT));
        }
        Poll::Pending
    }
}

impl Source {
    /// Creates a source whose buffered request bytes are charged to `pool`.
    pub fn new(inlet: RequestBody, framer: Framer, account: Arc<Account>, pool: Pool) -> Self {
        Self(Mutex::new(Reading {
            inlet,
            has_ended: false,
            framer,
            account,
            pool,
            charge: Reservation::default(),
            in_use: 0,
            deadline: None,
        }))
    }

    /// Releases the buffered bytes, and returns the unread part of the request body.
    pub fn into_body(self) -> RequestBody {
        self.0.into_inner().inlet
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

    /// Returns the next request message if it is already buffered.
    pub fn next_buffered(&self) -> Result<Option<Bytes>> {
        self.0.lock().pop()
    }

    /// Buffers incoming data while the handler is busy, and returns only on error.
    ///
    /// This keeps little data inside `h2`, so the connection's flow control window can be large,
    /// and an unread stream exhausts only its own window.
    pub async fn buffer(&self) -> Error {
        poll_fn(|cx| self.0.lock().poll_buffer(cx)).await
    }
}
