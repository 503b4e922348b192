//! One call, in gRPC or JSON: its requests come from a body of HTTP, and its replies go into one.

use super::budget::{Account, Charge, FREE_BYTES, Pool, STALL};
use super::member::{Member, unavailable};
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::framing::{Format, Framer};
use crate::api::reply::Reply;
use crate::api::schema::Message;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use serde_json::json;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

/// gRPC takes this much more than `--max-request-bytes`.
const OVERHEAD_BYTES: usize = 512 << 10;

/// The body of a response: at most one chunk and the trailers, or the frames of a task.
#[derive(Default)]
pub struct Body {
    chunk: Option<Bytes>,
    trailers: Option<HeaderMap>,
    frames: Option<mpsc::Receiver<Frame<Bytes>>>,
    charge: Charge,
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<std::result::Result<Frame<Bytes>, Infallible>>> {
        match &mut self.frames {
            Some(frames) => frames.poll_recv(cx),
            None => Poll::Ready(
                self.chunk
                    .take()
                    .map(Frame::data)
                    .or_else(|| self.trailers.take().map(Frame::trailers)),
            ),
        }
        .map(|frame| frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.size_hint().exact() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.frames, &self.trailers) {
            (None, None) => SizeHint::with_exact(self.chunk.as_ref().map_or(0, Bytes::len) as u64),
            _ => SizeHint::new(),
        }
    }
}

impl Body {
    /// The call counts until its response has left.
    pub fn hold(&mut self, charge: Charge) {
        self.charge = charge;
    }
}

pub fn page(status: u16, content_type: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body {
        chunk: Some(text.into()),
        ..Body::default()
    });
    *response.status_mut() = StatusCode::from_u16(status).expect("a status of HTTP");
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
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

#[derive(Clone)]
pub struct Call {
    pub member: Arc<Member>,
    pub account: Arc<Account>,
    pub format: Format,
    /// The client has sent the metadata `hasleader`.
    pub needs_leader: bool,
}

/// A reply, and the charge for its lists.
pub struct Answer(pub Reply, pub Charge);

impl Call {
    pub fn reply(&self, message: &impl Message) -> Reply {
        Reply::of(self.format, message)
    }

    pub fn answer(&self, message: &impl Message) -> Answer {
        Answer(self.reply(message), Charge::default())
    }

    /// Does long work on another thread. Its result may take `bytes` of memory.
    pub async fn scan<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<(T, Charge)> {
        // Few calls come here, so the others do not carry its state.
        Box::pin(async {
            let charge = self.account.take(Pool::Lists, bytes).await?;
            let thread = Arc::clone(&self.member.scans).acquire_owned().await;
            let task = tokio::task::spawn_blocking(move || {
                let _thread = thread;
                work().map(|result| (result, charge))
            });
            task.await.map_err(|error| Error::new(INTERNAL, error))?
        })
        .await
    }

    /// Ends when a call that waits for others must end.
    pub async fn interrupted(&self) -> Error {
        let [mut cut_off, mut stopping] =
            [&self.member.is_cut_off, &self.member.is_stopping].map(|flag| flag.subscribe());
        let mut stuck = self.member.stuck.subscribe();
        tokio::select! {
            Ok(Some(fault)) = async { stuck.wait_for(Option::is_some).await.map(|one| *one) } => {
                unavailable(fault)
            }
            _ = cut_off.wait_for(|is_set| *is_set), if self.needs_leader => Error::NO_LEADER,
            _ = stopping.wait_for(|is_set| *is_set) => Error::STOPPED,
        }
    }

    fn response(&self, chunk: impl Into<Bytes>) -> Response<Body> {
        match self.format {
            Format::Grpc => page(200, "application/grpc", chunk),
            Format::Json => page(200, "application/json", chunk),
        }
    }

    pub fn refuse(&self, error: &Error) -> Response<Body> {
        if self.format == Format::Json {
            return page(
                error.http_status(),
                "application/json",
                in_json(error).to_string(),
            );
        }
        let mut response = self.response("");
        response.headers_mut().extend(trailers(Some(error)));
        response
    }

    pub fn respond(&self, Answer(reply, charge): Answer) -> Result<Response<Body>> {
        let mut reply = reply.framed(false)?;
        if reply.bytes() > FREE_BYTES {
            return Ok(self.stream(true, |sink| async move {
                let _lists = charge;
                sink.send_framed(reply).await
            }));
        }
        let mut response = self.response(reply.next_chunk());
        response.body_mut().trailers = (self.format == Format::Grpc).then(|| trailers(None));
        Ok(response)
    }

    /// Runs `serve` until it ends or the client leaves. One that `holds_keys` waits for its client
    /// only for a while, because it keeps compacted versions in memory.
    pub fn stream<F: Future<Output = Result<()>> + Send + 'static>(
        &self,
        holds_keys: bool,
        serve: impl FnOnce(Sink) -> F,
    ) -> Response<Body> {
        let ((frames, receiver), call) = (mpsc::channel(1), self.clone());
        let served = Box::pin(serve(Sink {
            frames: frames.clone(),
            account: Arc::clone(&self.account),
            holds_keys,
        }));
        tokio::spawn(async move {
            let error = tokio::select! {
                biased;
                result = served => result.err(),
                error = call.interrupted(), if !holds_keys => Some(error),
                () = frames.closed() => return,
            };
            let last = match (call.format, error) {
                (Format::Grpc, error) => Frame::trailers(trailers(error.as_ref())),
                (Format::Json, Some(error)) => {
                    Frame::data(format!("{}\n", json!({ "error": in_json(&error) })).into())
                }
                (Format::Json, None) => return,
            };
            let _ = frames.send(last).await;
        });
        let mut response = self.response("");
        response.body_mut().frames = Some(receiver);
        response
    }
}

/// Takes replies as fast as the client reads them.
pub struct Sink {
    frames: mpsc::Sender<Frame<Bytes>>,
    account: Arc<Account>,
    holds_keys: bool,
}

struct Chunk {
    bytes: Vec<u8>,
    _charge: Charge,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Sink {
    pub async fn send(&self, reply: Reply) -> Result<()> {
        self.send_framed(reply.framed(true)?).await
    }

    async fn send_framed(&self, mut reply: Reply) -> Result<()> {
        while !reply.is_sent() {
            let place = match self.holds_keys {
                true => timeout(2 * STALL, self.frames.reserve())
                    .await
                    .map_err(|_| Error::TIMEOUT)?,
                false => self.frames.reserve().await,
            };
            let _charge = self
                .account
                .take(Pool::Chunks, reply.chunk_bytes_max())
                .await?;
            let chunk = Bytes::from_owner(Chunk {
                bytes: reply.next_chunk(),
                _charge,
            });
            place.map_err(|_| Error::STOPPED)?.send(Frame::data(chunk));
        }
        Ok(())
    }
}

/// The requests of a call. The last one counts against the budget until the next is asked for.
pub struct Source {
    body: Incoming,
    framer: Framer,
    account: Arc<Account>,
    charge: Charge,
    /// A message that has begun must be whole by then.
    deadline: Option<Instant>,
}

impl Source {
    pub fn new(call: &Call, body: Incoming) -> Self {
        let framer = Framer::new(
            call.format,
            call.member.limits.request_bytes + OVERHEAD_BYTES,
        );
        Self {
            body,
            framer,
            account: Arc::clone(&call.account),
            charge: Charge::default(),
            deadline: None,
        }
    }

    /// The only message. An empty body is an empty one.
    pub async fn single(&mut self) -> Result<Bytes> {
        self.deadline = Some(Instant::now() + STALL);
        Ok(self.next().await?.unwrap_or_default())
    }

    /// Dropping this future loses no byte.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            self.charge = Charge::default();
            let message = self.framer.pop()?;
            let bytes = self.framer.buffered() + message.as_ref().map_or(0, Bytes::len);
            if bytes > FREE_BYTES {
                self.charge = self.account.try_take(Pool::Requests, bytes)?;
            }
            if let Some(message) = message {
                self.deadline = None;
                return Ok(Some(message));
            }
            if self.framer.buffered() > 0 {
                self.deadline.get_or_insert_with(|| Instant::now() + STALL);
            }
            let frame = match self.deadline {
                Some(deadline) => timeout_at(deadline, self.body.frame())
                    .await
                    .map_err(|_| Error::TIMEOUT)?,
                None => self.body.frame().await,
            };
            match frame
                .transpose()
                .map_err(|error| Error::new(INTERNAL, error))?
            {
                Some(frame) => self.framer.push(frame.data_ref().map_or(&[], |data| data)),
                None => return self.framer.finish().map(|()| None),
            }
        }
    }
}
