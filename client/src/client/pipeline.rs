//! Multiplexes the calls of many tasks over one connection.
//!
//! A background task receives calls through a channel and sends them without waiting for earlier
//! responses. Responses arrive in order, so each belongs to the oldest sent call. After a failover,
//! the task resends unanswered calls to the new leader.
//!
//! Each in-flight write has its own batch and producer id. A rejection therefore never affects
//! another caller, and the log can deduplicate a retry however many writes followed it.

use super::Client;
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::producer::Producer;
use crate::retry::{BACKOFF_MAX, BACKOFF_MIN};
use crate::session::Session;
use crate::successor::PROBE_DELAY;
use bytes::Bytes;
use quorate_format::FailedCondition;
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::get_key::GetKeyResponse;
use quorate_wire::{ApiKey, ApiResponse, ListenerKind};
use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::{Handle, Id};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

/// Maximum number of requests in flight on the connection.
const IN_FLIGHT_MAX: usize = 256;

/// Number of queued bytes at which no more requests are added to one socket write.
const SEND_BYTES: usize = 1 << 20;

type Reply<T> = oneshot::Sender<Result<T, KeyError>>;

pub(super) enum Request {
    Append(Bytes, Reply<Offset>),
    Get(Option<Bytes>, Reply<GetKeyResponse>),
}

struct Call {
    request: Request,
    began: Instant,
    /// The append's producer identity, assigned on the first attempt and reused for retries.
    producer: Option<Producer>,
    /// Number of append attempts whose outcome is unknown.
    open_attempts: u32,
}

/// The pipelines shared by a client and its clones, keyed by runtime and API. Reads are separate so
/// that they never wait behind a commit. Runtimes are separate because another runtime may not be
/// running.
#[derive(Default)]
pub(super) struct Pipelines(Mutex<HashMap<(Id, ApiKey), mpsc::UnboundedSender<Call>>>);

impl Client {
    /// Sends a request through the current runtime's pipeline and waits for the result.
    pub(super) async fn call<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, KeyError> {
        let (reply, result) = oneshot::channel();
        self.enqueue(request(reply))?;
        let ended = || ClientError::Runtime(io::Error::other("the loop of this call has ended"));
        result
            .await
            .unwrap_or_else(|_| Err(KeyError::Unknown(Arc::new(ended()))))
    }

    fn enqueue(&self, request: Request) -> Result<(), ClientError> {
        let api = match request {
            Request::Append(..) => ApiKey::Produce,
            Request::Get(..) => ApiKey::GetKey,
        };
        self.must_be(ListenerKind::Client, api)?;
        let place = (Handle::current().id(), api);
        let mut all = self
            .pipelines
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, calls| !calls.is_closed());
        let calls = all.entry(place).or_insert_with(|| {
            let (calls, incoming) = mpsc::unbounded_channel();
            // The task must not keep its own queue open.
            let client = Self {
                pipelines: Arc::default(),
                ..self.clone()
            };
            tokio::spawn(Pipeline::new(client, incoming).run());
            calls
        });
        let call = Call {
            request,
            began: Instant::now(),
            producer: None,
            open_attempts: 0,
        };
        let _ = calls.send(call);
        Ok(())
    }
}

struct Pipeline {
    /// A private clone of the client, used for leader discovery.
    client: Client,
    incoming: mpsc::UnboundedReceiver<Call>,
    unsent: VecDeque<Call>,
    sent: VecDeque<Call>,
    /// Calls that the leader rejected temporarily, with their retry times.
    deferred: VecDeque<(Instant, Call)>,
    idle_producers: Vec<Producer>,
    /// The backoff to apply after the next failure.
    pause: Duration,
}

impl Pipeline {
    fn new(client: Client, incoming: mpsc::UnboundedReceiver<Call>) -> Self {
        Self {
            client,
            incoming,
            unsent: VecDeque::new(),
            sent: VecDeque::new(),
            deferred: VecDeque::new(),
            idle_producers: Vec::new(),
            pause: Duration::ZERO,
        }
    }

    /// Serves calls until the last clone of the client is dropped.
    async fn run(mut self) {
        while !self.incoming.is_closed() {
            if self.unsent.is_empty() {
                let Some(call) = self.incoming.recv().await else {
                    return;
                };
                self.unsent.push_back(call);
            }
            let limit = self.limit_for(&self.unsent[0], Instant::now());
            let history = self.client.log.history;
            let found = self.client.take_session(limit).await;
            if history != 0 && history != self.client.log.history {
                self.on_restore();
            }
            let error = match found {
                Ok(mut session) => {
                    let Err(error) = self.serve(&mut session).await else {
                        continue;
                    };
                    self.client.keep_session(session, Some(&error));
                    error
                }
                Err(error) => error,
            };
            self.on_failure(error);
            sleep(self.pause).await;
            self.pause = (2 * self.pause).clamp(BACKOFF_MIN, BACKOFF_MAX);
        }
    }

    /// Returns the response timeout for `call`, shortened if its deadline is near.
    fn limit_for(&self, call: &Call, now: Instant) -> Duration {
        let options = &self.client.options;
        let left = options.deadline.saturating_sub(now - call.began);
        options.answer_timeout.min(left.max(BACKOFF_MIN))
    }

    /// Serves calls until the connection fails, the SASL session expires or the client is dropped.
    async fn serve(&mut self, session: &mut Session) -> Result<(), ClientError> {
        session.limit = self.client.options.answer_timeout;
        let mut heard_at = Instant::now();
        let mut timer = pin!(sleep_until(heard_at));
        while !self.incoming.is_closed() {
            let now = Instant::now();
            if self.sent.is_empty() {
                heard_at = now;
            }
            let is_ending = session.transport.has_ended();
            while let Some((_, call)) = self
                .deferred
                .pop_front_if(|(at, _)| is_ending || *at <= now)
            {
                self.unsent.push_back(call);
            }
            if is_ending && self.sent.is_empty() {
                break;
            }
            if !is_ending {
                self.send(session).await?;
            }
            let limit = self
                .sent
                .front()
                .map(|first| self.limit_for(first, heard_at));
            let timeout_at = limit.and_then(|limit| heard_at.checked_add(limit));
            let doubt_at = limit.map(|_| heard_at + PROBE_DELAY);
            let is_silent = doubt_at.is_some_and(|at| at <= now);
            let wake_at = timeout_at
                .into_iter()
                .chain(
                    self.deferred
                        .front()
                        .map(|(at, _)| *at)
                        .filter(|_| !is_silent),
                )
                .chain(doubt_at.filter(|_| !is_silent))
                .min();
            wake_at.inspect(|at| timer.as_mut().reset(*at));
            let has_received = {
                let mut receiving = pin!(session.transport.receive());
                let mut replaced = pin!(session.successor.find(Duration::ZERO));
                poll_fn(|cx| {
                    let mut has_news = wake_at.is_some() && timer.as_mut().poll(cx).is_ready();
                    // New calls wait meanwhile, so that they do not interrupt the search.
                    while !is_silent && let Poll::Ready(call) = self.incoming.poll_recv(cx) {
                        has_news = true;
                        let Some(call) = call else { break };
                        self.unsent.push_back(call);
                    }
                    match receiving.as_mut().poll(cx) {
                        Poll::Pending if has_news => Poll::Ready(Ok(false)),
                        Poll::Pending if is_silent => replaced.as_mut().poll(cx).map(Err),
                        received => received.map_ok(|()| true),
                    }
                })
                .await?
            };
            if has_received {
                heard_at = Instant::now();
                while let Some(response) = session.transport.next_response()? {
                    self.on_response(session, response)?;
                }
            } else if let Some(limit) = limit.filter(|limit| heard_at.elapsed() >= *limit) {
                let address = session.transport.address().clone();
                return Err(ClientError::Timeout { address, limit });
            }
        }
        Ok(())
    }

    async fn send(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let mut bytes = 0;
        while self.sent.len() < IN_FLIGHT_MAX
            && bytes < SEND_BYTES
            && let Some(mut call) = self.unsent.pop_front()
        {
            let queued = match &call.request {
                Request::Append(batch, reply) if !reply.is_closed() => {
                    let idle = || self.idle_producers.pop().unwrap_or_else(Producer::new);
                    bytes += batch.len();
                    let queued =
                        session.queue_append(call.producer.get_or_insert_with(idle).number(batch));
                    queued.map(|()| call.open_attempts += 1)
                }
                Request::Get(key, reply) if !reply.is_closed() => session.queue_get(key.clone()),
                // The caller cancelled.
                _ => {
                    self.finish(call);
                    continue;
                }
            };
            match queued {
                Ok(()) => self.sent.push_back(call),
                Err(error) => self.fail(call, Arc::new(error)),
            }
        }
        let limit = self
            .sent
            .front()
            .map(|first| self.limit_for(first, Instant::now()));
        let sent = session.transport.flush(limit.unwrap_or(session.limit));
        session.successor.unless_found(Duration::ZERO, sent).await
    }

    /// Handles the response to the oldest sent call. On error, the connection must be closed.
    fn on_response(&mut self, session: &Session, response: ApiResponse) -> Result<(), ClientError> {
        let mut call = self
            .sent
            .pop_front()
            .expect("each response has its request");
        let result = match response {
            ApiResponse::Produce(response) => session
                .produce_ack(response)
                .map(|ack| (ack.base_offset, None)),
            ApiResponse::GetKey(mut found) => {
                let checked =
                    session.check(ApiKey::GetKey, found.error_code, found.error_message.take());
                checked.map(|()| (found.offset, Some(found)))
            }
            _ => unreachable!("a response has the API of its request"),
        };
        let error = match result {
            Ok(result) => {
                self.pause = Duration::ZERO;
                self.client.search.end();
                match (self.finish(call), result) {
                    (Request::Append(_, reply), (offset, _)) => drop(reply.send(Ok(offset))),
                    (Request::Get(_, reply), (_, found)) => {
                        drop(reply.send(Ok(found.expect("it was a GetKey"))))
                    }
                }
                return Ok(());
            }
            Err(error) => error,
        };
        let is_busy = matches!(
            error.error_code(),
            Some(ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::OFFSET_NOT_AVAILABLE)
        );
        if error.is_retriable() && !is_busy {
            self.sent.push_front(call);
            return Err(error);
        }
        call.open_attempts = call.open_attempts.saturating_sub(1);
        if !is_busy {
            self.fail(call, Arc::new(error));
        } else if self.is_late(&call) {
            self.fail(call, self.gave_up(error));
        } else {
            self.client.search.on_failure(&error);
            self.deferred
                .push_back((Instant::now() + BACKOFF_MIN, call));
        }
        Ok(())
    }

    /// Handles a connection failure. Calls are requeued in order, unless the error is fatal or
    /// their deadline has passed.
    fn on_failure(&mut self, error: ClientError) {
        let mut calls: Vec<Call> = self.deferred.drain(..).map(|(_, call)| call).collect();
        calls.extend(self.sent.drain(..).chain(self.unsent.drain(..)));
        calls.extend(std::iter::from_fn(|| self.incoming.try_recv().ok()));
        let is_final = !error.is_retriable();
        let error = if is_final {
            Arc::new(error)
        } else {
            self.gave_up(error)
        };
        for call in calls {
            match is_final || self.is_late(&call) {
                true => self.fail(call, Arc::clone(&error)),
                false => self.unsent.push_back(call),
            }
        }
    }

    /// Fails appends with an unknown outcome after the log was restored from a backup. The restored
    /// log may contain the write without being able to deduplicate a retry.
    fn on_restore(&mut self) {
        let error = Arc::new(ClientError::Connect {
            address: self.client.bootstrap[0].clone(),
            error: io::Error::other("a restored log has replaced the one that got the write"),
        });
        for call in std::mem::take(&mut self.unsent) {
            match call.open_attempts {
                0 => self.unsent.push_back(call),
                _ => self.fail(call, Arc::clone(&error)),
            }
        }
    }

    fn is_late(&self, call: &Call) -> bool {
        call.began.elapsed() + self.pause >= self.client.options.deadline
    }

    fn gave_up(&self, last: ClientError) -> Arc<ClientError> {
        Arc::new(ClientError::GaveUp {
            after: self.client.options.deadline,
            last: Box::new(last),
        })
    }

    fn fail(&mut self, call: Call, error: Arc<ClientError>) {
        let failed = match &*error {
            ClientError::Server {
                error: ErrorCode::OFFSET_OUT_OF_RANGE,
                message: Some(message),
                ..
            } => FailedCondition::from_message(message),
            _ => None,
        };
        let error = match failed {
            // The rejection is recorded in the log, so it covers all attempts.
            Some(failed) => KeyError::ConditionFailed(failed),
            None if call.open_attempts > 0 => KeyError::Unknown(error),
            None => KeyError::Failed(error),
        };
        match self.finish(call) {
            Request::Append(_, reply) => drop(reply.send(Err(error))),
            Request::Get(_, reply) => drop(reply.send(Err(error))),
        }
    }

    fn finish(&mut self, call: Call) -> Request {
        self.idle_producers
            .extend(call.producer.map(Producer::in_next_epoch));
        call.request
    }
}
