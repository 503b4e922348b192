//! Sends the responses of one call in gRPC or JSON, encoding them only as fast as the client reads.

use super::budget::{ConnectionBudget, Reservation, SOCKET_STALL_TIMEOUT, UNACCOUNTED_BYTES_MAX};
use super::call::BudgetedResponse;
use super::outlet::{Http1Message, Http2Chunk, HttpResponder, ResponseHead};
use crate::api::error::{Error, Result};
use crate::api::framing::WireFormat;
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
pub const SEND_BUFFER_BYTES_MAX: usize = 64 << 10;
/// The fixed memory overhead charged for each response chunk.
const CHUNK_OVERHEAD_BYTES: usize = 256;
/// How long a client may stop reading before its call is cancelled to free memory that another call
/// is waiting for.
const SLOW_READER_TIMEOUT: Duration = Duration::from_secs(5);

/// A complete plain HTTP response, such as the metrics or a JSON error.
pub struct PlainHttpResponse {
    pub status: u16,
    pub content_type: &'static str,
    pub body: String,
}

fn response_head(status: u16, content_type: &'static str, length: Option<usize>) -> ResponseHead {
    let mut head = Response::new(length);
    *head.status_mut() = StatusCode::from_u16(status).expect("a status of HTTP");
    (head.headers_mut()).insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    head
}

fn grpc_trailers(error: Option<&Error>) -> HeaderMap {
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

fn error_to_json(error: &Error) -> serde_json::Value {
    json!({ "code": error.code, "message": error.text })
}

/// The sending half of a call. It is shared within one task by the RPC handler and
/// [`Self::client_disconnected`], which detects disconnects.
pub struct ResponseSink {
    responder: Mutex<HttpResponder>,
    connection_budget: Arc<ConnectionBudget>,
    format: WireFormat,
    /// The call's slot in the concurrency limit, held until the response has been sent.
    concurrency_slot: Mutex<Reservation>,
    /// Whether the stream may wait indefinitely for its client to read.
    is_send_timeout_disabled: AtomicBool,
    /// Whether a message has been only partially sent.
    is_message_partly_sent: AtomicBool,
}

impl ResponseSink {
    pub fn new(
        outlet: HttpResponder,
        connection_budget: Arc<ConnectionBudget>,
        format: WireFormat,
    ) -> Self {
        let (concurrency_slot, is_send_timeout_disabled, is_message_partly_sent) =
            Default::default();
        Self {
            responder: Mutex::new(outlet),
            connection_budget,
            format,
            concurrency_slot,
            is_send_timeout_disabled,
            is_message_partly_sent,
        }
    }

    pub fn hold_concurrency_slot(&self, place: Reservation) {
        *self.concurrency_slot.lock() = place;
    }

    fn response_head(&self, length: Option<usize>) -> ResponseHead {
        match self.format {
            WireFormat::Grpc => response_head(200, "application/grpc", length),
            WireFormat::Json => response_head(200, "application/json", length),
        }
    }

    /// Starts a streaming response.
    ///
    /// Unless `waits_forever` is true, the stream times out when its client stops reading.
    /// This is for streams that would keep compacted versions in memory.
    pub fn start_stream(&self, waits_forever: bool) {
        self.is_send_timeout_disabled
            .store(waits_forever, Ordering::Relaxed);
        self.responder.lock().send_headers(self.response_head(None));
    }

    pub async fn send(&self, reply: Reply) -> Result<()> {
        self.send_with_reservation(reply, &Reservation::default())
            .await
    }

    /// Sends one message of a stream. `lists` is the memory reservation for the message's result
    /// lists.
    pub async fn send_with_reservation(&self, reply: Reply, lists: &Reservation) -> Result<()> {
        self.write(reply.with_framing(true)?, lists).await
    }

    /// Sends the response to a unary call.
    pub async fn send_unary_response(
        &self,
        BudgetedResponse(reply, lists): BudgetedResponse,
    ) -> Result<()> {
        let reply = reply.with_framing(false)?;
        if reply.remaining_bytes() > UNACCOUNTED_BYTES_MAX {
            self.start_stream(false);
            return Box::pin(self.write(reply, &lists)).await;
        }
        let mut outlet = self.responder.lock();
        outlet.send_headers(self.response_head(Some(reply.remaining_bytes())));
        outlet.queue_reply(reply, std::mem::take(&mut self.concurrency_slot.lock()));
        Ok(())
    }

    /// Sends `page` as the complete HTTP response.
    pub fn send_plain_response(&self, page: PlainHttpResponse) {
        let mut outlet = self.responder.lock();
        outlet.send_headers(response_head(
            page.status,
            page.content_type,
            Some(page.body.len()),
        ));
        let text = Reply::from_encoded(self.format, page.body.into_bytes());
        outlet.queue_reply(text, std::mem::take(&mut self.concurrency_slot.lock()));
        outlet.end_response(None);
    }

    pub fn finish(&self, error: Option<&Error>) {
        let has_begun = self.responder.lock().has_sent_headers();
        match (self.format, error) {
            (WireFormat::Grpc, _) if has_begun => self
                .responder
                .lock()
                .end_response(Some(grpc_trailers(error))),
            (WireFormat::Grpc, _) => {
                let mut head = self.response_head(Some(0));
                head.headers_mut().extend(grpc_trailers(error));
                self.responder.lock().send_headers(head);
            }
            (WireFormat::Json, None) => self.responder.lock().end_response(None),
            (WireFormat::Json, Some(error)) if !has_begun => {
                self.send_plain_response(PlainHttpResponse {
                    status: error.http_status(),
                    content_type: "application/json",
                    body: error_to_json(error).to_string(),
                })
            }
            // An error cannot be reported in the middle of a JSON message, so close an HTTP/1
            // connection. HTTP/2 resets the stream on drop.
            (WireFormat::Json, Some(_)) if self.is_message_partly_sent.load(Ordering::Relaxed) => {
                if self.responder.lock().http1_body_sender().is_some() {
                    self.connection_budget.eviction_signal.notify_one();
                }
            }
            (WireFormat::Json, Some(error)) => {
                let line = format!("{}\n", json!({ "error": error_to_json(error) }));
                let mut outlet = self.responder.lock();
                outlet.queue_reply(
                    Reply::from_encoded(self.format, line.into()),
                    Reservation::default(),
                );
                outlet.end_response(None);
            }
        }
    }

    /// Waits until the client disconnects or cancels the call.
    pub async fn client_disconnected(&self) {
        let messages = self.responder.lock().http1_body_sender();
        match messages {
            Some(messages) => Box::pin(messages.closed()).await,
            None => poll_fn(|cx| self.responder.lock().poll_reset(cx)).await,
        }
    }

    async fn write(&self, mut reply: Reply, lists: &Reservation) -> Result<()> {
        let messages = self.responder.lock().http1_body_sender();
        if let Some(messages) = messages {
            let (progress, mut parts) = watch::channel(());
            // A small message is sent in full, even if the call ends meanwhile.
            (self.is_message_partly_sent).store(
                reply.remaining_bytes() > UNACCOUNTED_BYTES_MAX,
                Ordering::Relaxed,
            );
            let _ = messages.send(Http1Message::new(reply, Some(progress)));
            while self
                .wait_for_client_read(Box::pin(parts.changed()), lists)
                .await?
                .is_ok()
            {}
        } else {
            while !reply.is_sent() {
                let wanted = reply.remaining_bytes().min(SEND_BUFFER_BYTES_MAX);
                let room = poll_fn(|cx| self.responder.lock().poll_capacity(wanted, cx));
                let room = self
                    .wait_for_client_read(room, lists)
                    .await?
                    .ok_or(Error::STOPPED)?;
                let charge = (self
                    .connection_budget
                    .reserve_chunk_memory(room + CHUNK_OVERHEAD_BYTES))
                .await?;
                self.is_message_partly_sent.store(true, Ordering::Relaxed);
                (self.responder.lock())
                    .queue_chunk(Http2Chunk::new(reply.next_chunk(room), charge));
            }
        }
        self.is_message_partly_sent.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Waits for the client to read more of the response. Fails if a stalled client times out or
    /// holds memory that other calls need.
    async fn wait_for_client_read<T>(
        &self,
        progress: impl Future<Output = T>,
        lists: &Reservation,
    ) -> Result<T> {
        let waits_forever = self.is_send_timeout_disabled.load(Ordering::Relaxed);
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
                self.connection_budget.record_limit_hit(Limit::SlowCall);
                return Err(Error::TIMEOUT);
            }
        }
    }
}
