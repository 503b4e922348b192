//! The requests of one call.

use super::budget::{Account, Charge, FREE_BYTES, Pool, STALL};
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::framing::Framer;
use crate::hits::Limit;
use bytes::Bytes;
use h2::RecvStream;
use hyper::body::{Body, Incoming};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::time::{Sleep, sleep};

/// The body of a request.
pub enum Inlet {
    Http1(Incoming),
    Http2(RecvStream),
}

struct Reading {
    inlet: Inlet,
    has_ended: bool,
    framer: Framer,
    account: Arc<Account>,
    pool: Pool,
    charge: Charge,
    /// The bytes of the last message. They count until the next one is asked for.
    in_use: usize,
    /// A message that has begun must be whole by then.
    deadline: Option<Pin<Box<Sleep>>>,
}

/// The function of the call and [`Self::buffer`] share it, in one task.
pub struct Source(Mutex<Reading>);

impl Reading {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let broken = |error: &dyn std::error::Error| Error::new(INTERNAL, error);
        let data = match &mut self.inlet {
            Inlet::Http1(body) => ready!(Pin::new(body).poll_frame(cx))
                .transpose()
                .map_err(|error| broken(&error))?
                .map(|frame| frame.into_data().unwrap_or_default()),
            Inlet::Http2(body) => {
                (ready!(body.poll_data(cx)).transpose()).map_err(|error| broken(&error))?
            }
        };
        self.has_ended = data.is_none();
        self.framer.push(&data.unwrap_or_default());
        Poll::Ready(self.count())
    }

    fn count(&mut self) -> Result<()> {
        let bytes = self.framer.buffered() + self.in_use;
        if bytes <= self.charge.amount().max(FREE_BYTES) {
            self.charge.shrink_to(bytes);
        } else {
            self.charge = Charge::default();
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

    /// The window of a stream of HTTP/2 bounds what this takes.
    fn poll_buffer(&mut self, cx: &mut Context<'_>) -> Poll<Error> {
        while !self.has_ended && matches!(self.inlet, Inlet::Http2(_)) {
            if let Err(error) = ready!(self.poll_receive(cx)) {
                return Poll::Ready(error);
            }
        }
        Poll::Pending
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, is_due: bool) -> Poll<Result<Option<Bytes>>> {
        // Then the messages behind the next one are at hand too.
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
        if let Inlet::Http2(body) = &mut self.inlet {
            let window = body.flow_control();
            let _ = window.release_capacity(window.used_capacity());
        }
        if is_due || self.framer.buffered() > 0 {
            let deadline = self.deadline.get_or_insert_with(|| Box::pin(sleep(STALL)));
            ready!(deadline.as_mut().poll(cx));
            self.account.hit(Limit::SlowRequest);
            return Poll::Ready(Err(Error::TIMEOUT));
        }
        Poll::Pending
    }
}

impl Source {
    /// The unread bytes count against `pool`.
    pub fn new(inlet: Inlet, framer: Framer, account: Arc<Account>, pool: Pool) -> Self {
        Self(Mutex::new(Reading {
            inlet,
            has_ended: false,
            framer,
            account,
            pool,
            charge: Charge::default(),
            in_use: 0,
            deadline: None,
        }))
    }

    /// The only message. An empty body is an empty one.
    pub async fn single(&self) -> Result<Bytes> {
        let message = poll_fn(|cx| self.0.lock().poll_next(cx, true)).await?;
        Ok(message.unwrap_or_default())
    }

    /// Dropping this future loses no byte.
    pub async fn next(&self) -> Result<Option<Bytes>> {
        poll_fn(|cx| self.0.lock().poll_next(cx, false)).await
    }

    /// The next message, if it has arrived.
    pub fn next_at_hand(&self) -> Result<Option<Bytes>> {
        self.0.lock().pop()
    }

    /// Takes all that arrives while the function does something else, and ends only with an error.
    /// So the bytes in `h2` stay few, and the window of the connection can be wide: a stream that
    /// is not read uses up only its own.
    pub async fn buffer(&self) -> Error {
        poll_fn(|cx| self.0.lock().poll_buffer(cx)).await
    }
}
