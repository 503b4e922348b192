//! One connection for the calls of many tasks. A task of its own sends them without waiting for the
//! earlier ones, and sends them again to the next leader.
//!
//! Each write in flight has its own batch and its own producer id. So no refusal touches another
//! caller, and the log remembers the result of each write, however many follow it.

use super::Client;
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::producer::Producer;
use crate::session::Session;
use crate::successor::PATIENCE;
use crate::tries::{BACKOFF_MAX, BACKOFF_MIN};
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

/// A node reads no further requests of one connection.
const IN_FLIGHT_MAX: usize = 256;

/// No further request joins those that are written to the socket at once.
const SEND_BYTES: usize = 1 << 20;

type Reply<T> = oneshot::Sender<Result<T, KeyError>>;

pub(super) enum Request {
    Append(Bytes, Reply<Offset>),
    Get(Option<Bytes>, Reply<GetKeyResponse>),
}

struct Call {
    request: Request,
    began: Instant,
    /// An append has one from its first attempt on.
    producer: Option<Producer>,
    /// Attempts of an append that a leader may have taken.
    open_attempts: u32,
}

/// The pipelines of a client and its clones. Reads have their own, so that they wait for no commit.
/// So has each tokio loop, because another loop may not run.
#[derive(Default)]
pub(super) struct Pipelines(Mutex<HashMap<(Id, ApiKey), mpsc::UnboundedSender<Call>>>);

impl Client {
    /// Has the pipeline of this loop carry out a request.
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
    /// Finds the leader.
    client: Client,
    incoming: mpsc::UnboundedReceiver<Call>,
    unsent: VecDeque<Call>,
    sent: VecDeque<Call>,
    /// This leader has asked to send them again, each after its time.
    deferred: VecDeque<(Instant, Call)>,
    idle_producers: Vec<Producer>,
    /// The pause after the next failure.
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

    /// Ends with the last clone of its client.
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

    /// How long the leader may take from `now` on.
    fn limit_for(&self, call: &Call, now: Instant) -> Duration {
        let options = &self.client.options;
        let left = options.deadline.saturating_sub(now - call.began);
        options.answer_timeout.min(left.max(BACKOFF_MIN))
    }

    /// Serves calls until the connection fails, its login ends, or the client is gone.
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
            let doubt_at = limit.map(|_| heard_at + PATIENCE);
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
                // Its caller has gone.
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

    /// An error ends the connection.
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

    /// There is no connection. The calls wait for the next one, in their order, if that can help.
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

    /// A restored log may have a write, and not know its retry. So the result stays unknown.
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
            // The log has this refusal, so it covers all attempts.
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
