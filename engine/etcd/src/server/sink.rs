//! The replies of one call, in gRPC or JSON. They are encoded only as fast as the client reads.

use super::budget::{Account, Charge, FREE_BYTES, STALL};
use super::call::Answer;
use super::outlet::{Chunk, Head, Message, Outlet};
use crate::api::error::{Error, Result};
use crate::api::framing::Format;
use crate::api::reply::Reply;
use crate::hits::Limit;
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

/// The most bytes of a stream that wait in `h2`.
pub const CHUNK_BYTES: usize = 64 << 10;
/// The memory of a chunk beside its bytes.
const CHUNK_OVERHEAD: usize = 256;
/// A call that has read nothing for so long gives way, if another one waits for its memory.
const PATIENCE: Duration = Duration::from_secs(5);

/// A page, or the refusal of a call in JSON.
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

/// The function of the call and [`Self::left`] share it, in one task.
pub struct Sink {
    outlet: Mutex<Outlet>,
    account: Arc<Account>,
    format: Format,
    /// The call counts until its response has left.
    place: Mutex<Charge>,
    /// The stream may wait for its client without end.
    is_patient: AtomicBool,
    /// A message has begun, and its rest is not sent.
    is_inside_message: AtomicBool,
}

impl Sink {
    pub fn new(outlet: Outlet, account: Arc<Account>, format: Format) -> Self {
        let (place, is_patient, is_inside_message) = Default::default();
        Self {
            outlet: Mutex::new(outlet),
            account,
            format,
            place,
            is_patient,
            is_inside_message,
        }
    }

    pub fn hold(&self, place: Charge) {
        *self.place.lock() = place;
    }

    fn head(&self, length: Option<usize>) -> Head {
        match self.format {
            Format::Grpc => head(200, "application/grpc", length),
            Format::Json => head(200, "application/json", length),
        }
    }

    /// Begins a stream of replies. One that is not patient waits for its client only for a while,
    /// because it keeps compacted versions in memory.
    pub fn open(&self, is_patient: bool) {
        self.is_patient.store(is_patient, Ordering::Relaxed);
        self.outlet.lock().begin(self.head(None));
    }

    pub async fn send(&self, reply: Reply) -> Result<()> {
        self.send_listed(reply, &Charge::default()).await
    }

    /// Sends a reply whose lists have this charge.
    pub async fn send_listed(&self, reply: Reply, lists: &Charge) -> Result<()> {
        self.write(reply.framed(true)?, lists).await
    }

    /// Sends the only reply.
    pub async fn respond(&self, Answer(reply, lists): Answer) -> Result<()> {
        let reply = reply.framed(false)?;
        if reply.bytes() > FREE_BYTES {
            self.open(false);
            return Box::pin(self.write(reply, &lists)).await;
        }
        let mut outlet = self.outlet.lock();
        outlet.begin(self.head(Some(reply.bytes())));
        outlet.put(reply, std::mem::take(&mut self.place.lock()));
        Ok(())
    }

    /// It is the whole response.
    pub fn show(&self, page: Page) {
        let mut outlet = self.outlet.lock();
        outlet.begin(head(page.status, page.content_type, Some(page.text.len())));
        let text = Reply::raw(self.format, page.text.into_bytes());
        outlet.put(text, std::mem::take(&mut self.place.lock()));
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
            (Format::Json, Some(error)) if !has_begun => self.show(Page {
                status: error.http_status(),
                content_type: "application/json",
                text: in_json(error).to_string(),
            }),
            // JSON has no place for an error there. HTTP/2 resets a stream that is dropped.
            (Format::Json, Some(_)) if self.is_inside_message.load(Ordering::Relaxed) => {
                if self.outlet.lock().messages().is_some() {
                    self.account.evicted.notify_one();
                }
            }
            (Format::Json, Some(error)) => {
                let line = format!("{}\n", json!({ "error": in_json(error) }));
                let mut outlet = self.outlet.lock();
                outlet.put(Reply::raw(self.format, line.into()), Charge::default());
                outlet.end(None);
            }
        }
    }

    /// Waits until the client has left.
    pub async fn left(&self) {
        let messages = self.outlet.lock().messages();
        match messages {
            Some(messages) => Box::pin(messages.closed()).await,
            None => poll_fn(|cx| self.outlet.lock().poll_reset(cx)).await,
        }
    }

    async fn write(&self, mut reply: Reply, lists: &Charge) -> Result<()> {
        let messages = self.outlet.lock().messages();
        if let Some(messages) = messages {
            let (progress, mut parts) = watch::channel(());
            // A single part leaves whole, even if the call ends meanwhile.
            (self.is_inside_message).store(reply.bytes() > FREE_BYTES, Ordering::Relaxed);
            let _ = messages.send(Message::new(reply, Some(progress)));
            while self.wait(Box::pin(parts.changed()), lists).await?.is_ok() {}
        } else {
            while !reply.is_sent() {
                let wanted = reply.bytes().min(CHUNK_BYTES);
                let room = poll_fn(|cx| self.outlet.lock().poll_room(wanted, cx));
                let room = self.wait(room, lists).await?.ok_or(Error::STOPPED)?;
                let charge = (self.account.take_chunk(room + CHUNK_OVERHEAD)).await?;
                self.is_inside_message.store(true, Ordering::Relaxed);
                (self.outlet.lock()).put_chunk(Chunk::new(reply.next_chunk(room), charge));
            }
        }
        self.is_inside_message.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Waits for the client to read on.
    async fn wait<T>(&self, progress: impl Future<Output = T>, lists: &Charge) -> Result<T> {
        let is_patient = self.is_patient.load(Ordering::Relaxed);
        if is_patient && lists.amount() == 0 {
            return Ok(progress.await);
        }
        let (mut progress, mut waited) = (pin!(progress), Duration::ZERO);
        loop {
            if let Ok(result) = timeout(PATIENCE, &mut progress).await {
                return Ok(result);
            }
            waited += PATIENCE;
            if lists.is_wanted() || !is_patient && waited >= 2 * STALL {
                self.account.hit(Limit::SlowCall);
                return Err(Error::TIMEOUT);
            }
        }
    }
}
