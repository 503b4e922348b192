//! Pipelines the reads that need no long poll. A read can be repeated, so a retry only puts it back
//! into the queue.
//!
//! Reads are sent in order for as long as all of them succeed. Under overload, the oldest ones have
//! too little time left, and would all expire in flight. So each response that arrives after its
//! caller has given up lets some of the newest reads go first. The excess then expires in the
//! queue, where it costs the link nothing.

use super::driver::Workload;
use super::queue::{Call, Queue, Request};
use super::read_window::ReadWindow;
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::outcomes::OffsetSpec;
use crate::retry::BACKOFF_MIN;
use crate::session::{FetchSpec, Fetched, Session};
use bytes::Bytes;
use quorate_raft::Offset;
use quorate_wire::ApiResponse;
use quorate_wire::get_key::GetKeyResponse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The number of newest reads that go first for each wasted response.
const LIFO_READS_PER_WASTED_RESPONSE: usize = 16;

pub(crate) enum Read {
    /// Reads a key, or only the offsets of the log.
    Key(Option<Bytes>),
    Records(FetchSpec),
    Offset(OffsetSpec),
}

pub(crate) enum ReadResult {
    Key(GetKeyResponse),
    Records(Fetched),
    Offset(Offset),
}

impl Request<ReadResult> for Read {}

/// A request that waits for its response.
struct SentRead {
    /// The call, unless it has expired.
    call: Option<Call<Read, ReadResult>>,
    at: Instant,
    /// The number of requests that were in flight with this one as the last.
    depth: usize,
}

pub(super) struct Reads {
    queue: Arc<Queue<Read, ReadResult>>,
    sent: VecDeque<SentRead>,
    window: ReadWindow,
    /// The number of reads that are still to be taken from the back of the queue.
    lifo_reads_left: usize,
    resume_at: Option<Instant>,
    /// When a part of the next response last arrived. Its call's deadline counts from no earlier.
    arriving_at: Option<Instant>,
}

impl Reads {
    pub(super) fn new(queue: &Arc<Queue<Read, ReadResult>>, deadline: Duration) -> Self {
        Self {
            queue: Arc::clone(queue),
            sent: VecDeque::new(),
            resume_at: None,
            arriving_at: None,
            window: ReadWindow::new(deadline),
            lifo_reads_left: 0,
        }
    }

    /// Takes as many calls as the window has space for.
    fn take_calls(&mut self) -> Vec<Call<Read, ReadResult>> {
        let mut free = self.sent.len()..self.window.limit;
        if self.lifo_reads_left > 0 && self.queue.len() > free.len() {
            let calls = self.queue.take_newest(free.len().min(self.lifo_reads_left));
            self.lifo_reads_left -= calls.len();
            return calls;
        }
        self.lifo_reads_left = 0;
        self.queue.take_while(|_| free.next().is_some())
    }
}

impl Workload for Reads {
    fn oldest(&self) -> Option<Instant> {
        let others = self
            .sent
            .iter()
            .skip(self.arriving_at.is_some().into())
            .flat_map(|sent| &sent.call);
        let began = [
            self.arriving_at,
            others.map(|call| call.began).min(),
            self.queue.oldest(),
        ];
        began.into_iter().flatten().min()
    }

    fn waiting(&self) -> usize {
        self.queue.len()
    }

    fn resume_at(&self) -> Option<Instant> {
        self.resume_at
    }

    fn send(&mut self, session: &mut Session, now: Instant) {
        self.resume_at.take_if(|at| *at <= now);
        while self.resume_at.is_none() {
            let calls = self.take_calls();
            if calls.is_empty() {
                return;
            }
            for call in calls {
                let queued = match &call.request {
                    Read::Key(key) => session.queue_get(key.clone()),
                    Read::Records(spec) => session.queue_fetch(spec),
                    Read::Offset(spec) => session.queue_list_offsets(*spec),
                };
                match queued {
                    Ok(()) => self.sent.push_back(SentRead {
                        call: Some(call),
                        at: now,
                        depth: self.sent.len() + 1,
                    }),
                    Err(error) => call.finish(Err(error.into())),
                }
            }
        }
    }

    fn on_partial_response(&mut self, now: Instant) {
        self.arriving_at = Some(now);
    }

    fn on_response(
        &mut self,
        session: &mut Session,
        response: ApiResponse,
    ) -> Result<usize, ClientError> {
        let result = match response {
            ApiResponse::GetKey(response) => session.get_result(response).map(ReadResult::Key),
            ApiResponse::Fetch(response) => session.fetch_result(response).map(ReadResult::Records),
            ApiResponse::ListOffsets(response) => {
                session.listed_offset(response).map(ReadResult::Offset)
            }
            _ => unreachable!("a response has the API of its request"),
        };
        let verdict = match result {
            Err(error) if !error.is_definite_refusal() => return Err(error),
            verdict => verdict,
        };
        self.arriving_at = None;
        session.remember_busy_error(verdict.as_ref().err());
        let SentRead { call, at, depth } = self
            .sent
            .pop_front()
            .expect("each response has its request");
        self.window.on_response(depth, at.elapsed());
        if call.as_ref().is_none_or(Call::is_cancelled) {
            self.lifo_reads_left += LIFO_READS_PER_WASTED_RESPONSE;
        }
        if verdict.as_ref().is_err_and(ClientError::is_busy) {
            self.resume_at = Some(Instant::now() + BACKOFF_MIN);
            self.queue.requeue(call);
        } else if let Some(call) = call {
            call.finish(verdict.map_err(KeyError::from));
        }
        Ok(1)
    }

    fn on_disconnect(&mut self) {
        self.arriving_at = None;
        self.window.on_disconnect();
        self.queue
            .requeue(self.sent.drain(..).filter_map(|sent| sent.call));
    }

    fn expire(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        self.arriving_at.take_if(|at| *at <= cutoff);
        for sent in self.sent.iter_mut().skip(self.arriving_at.is_some().into()) {
            if let Some(call) = sent.call.take_if(|call| call.began <= cutoff) {
                call.finish(Err(KeyError::Failed(Arc::clone(error))));
            }
        }
        self.queue.expire(cutoff, error);
    }
}

impl Drop for Reads {
    fn drop(&mut self) {
        self.queue.close();
    }
}
