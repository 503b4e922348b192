//! Pipelines the reads that need no long poll. A read can be repeated, so a retry only puts it back
//! into the queue.

use super::driver::Workload;
use super::queue::{Call, Queue, Request};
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
use tokio::time::Instant;

/// Maximum number of requests in flight.
const IN_FLIGHT_MAX: usize = 256;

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

pub(super) struct Reads {
    queue: Arc<Queue<Read, ReadResult>>,
    /// The calls that wait for a response. A call that has expired leaves `None`.
    sent: VecDeque<Option<Call<Read, ReadResult>>>,
    resume_at: Option<Instant>,
    /// When a part of the next response last arrived. Its call's deadline counts from no earlier.
    arriving_at: Option<Instant>,
}

impl Reads {
    pub(super) fn new(queue: &Arc<Queue<Read, ReadResult>>) -> Self {
        Self {
            queue: Arc::clone(queue),
            sent: VecDeque::new(),
            resume_at: None,
            arriving_at: None,
        }
    }
}

impl Workload for Reads {
    fn oldest(&self) -> Option<Instant> {
        let mut others = self
            .sent
            .iter()
            .skip(self.arriving_at.is_some().into())
            .flatten();
        let began = [
            self.arriving_at,
            others.next().map(|call| call.began),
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
            let mut free = self.sent.len()..IN_FLIGHT_MAX;
            let calls = self.queue.take_while(|_| free.next().is_some());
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
                    Ok(()) => self.sent.push_back(Some(call)),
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
            Err(error) if !error.is_verdict() => return Err(error),
            verdict => verdict,
        };
        self.arriving_at = None;
        session.note_verdict(verdict.as_ref().err());
        let call = self
            .sent
            .pop_front()
            .expect("each response has its request");
        if verdict.as_ref().is_err_and(ClientError::is_busy) {
            self.resume_at = Some(Instant::now() + BACKOFF_MIN);
            self.queue.put_back(call);
        } else if let Some(call) = call {
            call.finish(verdict.map_err(KeyError::from));
        }
        Ok(1)
    }

    fn on_disconnect(&mut self) {
        self.arriving_at = None;
        self.queue.put_back(self.sent.drain(..).flatten());
    }

    fn expire(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        self.arriving_at.take_if(|at| *at <= cutoff);
        for place in self.sent.iter_mut().skip(self.arriving_at.is_some().into()) {
            if let Some(call) = place.take_if(|call| call.began <= cutoff) {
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
