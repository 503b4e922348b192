//! Sends the responses of one call in gRPC or JSON, encoding them only as fast as the client reads.

use super::budget::{Account, Reservation, SOCKET_STALL_TIMEOUT, UNACCOUNTED_BYTES_MAX};
use super::call::ChargedResponse;
use super::outlet::{Chunk, Head, Message, Outlet};
use crate::api::error::{Error, Result};
use crate::api::framing::Format;
use crate::api::reply::Reply;
use crate::limit_hits::Limit;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use parking_lot::Mutex;
use serde_json::json;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The maximum number of bytes that `h2` buffers for sending on one stream.
pub const CHUNK_BYTES: usize = 64 << 10;
/// The fixed memory overhead charged for each response chunk.
const CHUNK_OVERHEAD: usize = 256;
/// How long a client may stop reading before its call is cancelled to free memory that another call
/// is waiting for.
const SLOW_READER_TIMEOUT: Duration = Duration::from_secs(5);

/// A complete plain HTTP response, such as the metrics or a JSON error.
pub struct Page {
    pub status: u16,
    pub content_type: &'static str,
    pub text: String,
}

fn head(status: u16, content_type: &'static str, length: Option<usize>) -> Head {
    let mut head = Response::new(length);
    *head.status_mut() = StatusCode::from_u16(status).expect("a status of HTTP");
    (head.headers_mut()).insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    head
}

fn trailers(error: Option<&Error>) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    let code = error.map_or(HeaderValue::from_static("0"), |error| {
        u16::from(error.code).into()
    });
    trailers.insert(const { HeaderName::from_static("grpc-status") }, code);
    if let Some(error) = error {
        let text = error
            .text
            .replace(|c| c == '%' || !(' '..='~').contains(&c), "?");
        trailers.insert("grpc-message", text.parse().expect("it is printable"));
    }
    trailers
}

fn in_json(error: &Error) -> serde_json::Value {
    json!({ "code": error.code, "message": error.text })
}

/// The sending half of a call. It is shared within one task by the RPC handler and
/// [`Self::client_disconnected`], which detects disconnects.
pub struct Sink {
    outlet: Mutex<Outlet>,
    account: Arc<Account>,
    format: Format,
    /// The call's slot in the concurrency limit, held until the response has been sent.
    concurrency_slot: Mutex<Reservation>,
    /// Whether the stream may wait indefinitely for its client to read.
    waits_forever: AtomicBool,
    /// Whether a message has been only partially sent.
    is_inside_message: AtomicBool,
}

impl Sink {
    pub fn new(outlet: Outlet, account: Arc<Account>, format: Format) -> Self {
        let (concurrency_slot, waits_forever, is_inside_message) = Default::default();
        Self {
            outlet: Mutex::new(outlet),
            account,
            format,
            concurrency_slot,
            waits_forever,
            is_inside_message,
        }
    }

    pub fn hold(&self, place: Reservation) {
        *self.concurrency_slot.lock() = place;
    }

    fn head(&self, length: Option<usize>) -> Head {
        match self.format {
            Format::Grpc => head(200, "application/grpc", length),
            Format::Json => head(200, "application/json", length),
        }
    }

    /// Starts a streaming response.
    ///
    /// Unless `waits_forever` is true, the stream times out when its client stops reading.
    /// This is for streams that would keep compacted versions in memory.
    pub fn open(&self, waits_forever: bool) {
        self.waits_forever.store(waits_forever, Ordering::Relaxed);
        self.outlet.lock().begin(self.head(None));
    }

    pub async fn send(&self, reply: Reply) -> Result<()> {
        self.send_listed(reply, &Reservation::default()).await
    }

    /// Sends one message of a stream. `lists` is the memory reservation for the message's result
    /// lists.
    pub async fn send_listed(&self, reply: Reply, lists: &Reservation) -> Result<()> {
        self.write(reply.framed(true)?, lists).await
    }

    /// Sends the response to a unary call.
    pub async fn respond(&self, ChargedResponse(reply, lists): ChargedResponse) -> Result<()> {
        let reply = reply.framed(false)?;
        if reply.bytes() > UNACCOUNTED_BYTES_MAX {
            self.open(false);
            return Box::pin(self.write(reply, &lists)).await;
        }
        let mut outlet = self.outlet.lock();
        outlet.begin(self.head(Some(reply.bytes())));
        outlet.put(reply, std::mem::take(&mut self.concurrency_slot.lock()));
        Ok(())
    }

    /// Sends `page` as the complete HTTP response.
    pub fn send_page(&self, page: Page) {
        let mut outlet = self.outlet.lock();
        outlet.begin(head(page.status, page.content_type, Some(page.text.len())));
        let text = Reply::raw(self.format, page.text.into_bytes());
        outlet.put(text, std::mem::take(&mut self.concurrency_slot.lock()));
        outlet.end(None);
    }

    pub fn finish(&self, error: Option<&Error>) {
        let has_begun = self.outlet.lock().has_begun();
        match (self.format, error) {
            (Format::Grpc, _) if has_begun => self.outlet.lock().end(Some(trailers(error))),
            (Format::Grpc, _) => {
                let mut head = self.head(Some(0));
                head.headers_mut().extend(trailers(error));
                self.outlet.lock().begin(head);
            }
            (Format::Json, None) => self.outlet.lock().end(None),
            (Format::Json, Some(error)) if !has_begun => self.send_page(Page {
                status: error.http_status(),
                content_type: "application/json",
                text: in_json(error).to_string(),
            }),
            // An error cannot be reported in the middle of a JSON message, so close an HTTP/1
            // connection. HTTP/2 resets the stream on drop.
            (Format::Json, Some(_)) if self.is_inside_message.load(Ordering::Relaxed) => {
                if self.outlet.lock().messages().is_some() {
                    self.account.evicted.notify_one();
                }
            }
            (Format::Json, Some(error)) => {
                let line = format!("{}\n", json!({ "error": in_json(error) }));
                let mut outlet = self.outlet.lock();
                outlet.put(Reply::raw(self.format, line.into()), Reservation::default());
                outlet.end(None);
            }
        }
    }

    /// Waits until the client disconnects or cancels the call.
    pub async fn client_disconnected(&self) {
        let messages = self.outlet.lock().messages();
        match messages {
            Some(messages) => Box::pin(messages.closed()).await,
            None => poll_fn(|cx| self.outlet.lock().poll_reset(cx)).await,
        }
    }

    async fn write(&self, mut reply: Reply, lists: &Reservation) -> Result<()> {
        let messages = self.outlet.lock().messages();
        if let Some(messages) = messages {
            let (progress, mut parts) = watch::channel(());
            // A small message is sent in full, even if the call ends meanwhile.
            (self.is_inside_message)
                .store(reply.bytes() > UNACCOUNTED_BYTES_MAX, Ordering::Relaxed);
            let _ = messages.send(Message::new(reply, Some(progress)));
            while self.wait(Box::pin(parts.changed()), lists).await?.is_ok() {}
        } else {
            while !reply.is_sent() {
                let wanted = reply.bytes().min(CHUNK_BYTES);
                let room = poll_fn(|cx| self.outlet.lock().poll_capacity(wanted, cx));
                let room = self.wait(room, lists).await?.ok_or(Error::STOPPED)?;
                let charge = (self.account.take_chunk(room + CHUNK_OVERHEAD)).await?;
                self.is_inside_message.store(true, Ordering::Relaxed);
                (self.outlet.lock()).put_chunk(Chunk::new(reply.next_chunk(room), charge));
            }
        }
        self.is_inside_message.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Waits for the client to read more of the response. Fails if a stalled client times out or
    /// holds memory that other calls need.
    async fn wait<T>(&self, progress: impl Future<Output = T>, lists: &Reservation) -> Result<T> {
        let waits_forever = self.waits_forever.load(Ordering::Relaxed);
        if waits_forever && lists.amount() == 0 {
            return Ok(progress.await);
        }
        let mut progress = pin!(progress);
        let mut waited = Duration::ZERO;
        loop {
            if let Ok(result) = timeout(SLOW_READER_TIMEOUT, &mut progress).await {
                return Ok(result);
            }
            waited += SLOW_READER_TIMEOUT;
            if lists.has_waiters() || !waits_forever && waited >= 2 * SOCKET_STALL_TIMEOUT {
                self.account.hit(Limit::SlowCall);
                return Err(Error::TIMEOUT);
            }
        }
    }
}
