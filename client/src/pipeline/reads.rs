//! Pipelines the reads that need no long poll. A read can be repeated, so a retry only puts it back
//! into the queue. The same is true of a renewal, which therefore counts as a read here.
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
use crate::renewal::Renewal;
use crate::retry::{BACKOFF_MIN, jittered};
use crate::session::{FetchSpec, FetchedRecords, Session};
use bytes::Bytes;
use quorate_types::Offset;
use quorate_wire::ApiResponse;
use quorate_wire::fetch::ReadOptions;
use quorate_wire::get_key::GetKeyResponse;
use quorate_wire::renewal::RenewalBatch;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The number of newest reads that go first for each wasted response.
const LIFO_READS_PER_WASTED_RESPONSE: usize = 16;

pub(crate) enum ReadRequest {
    /// Reads a key, or only the offsets of the log.
    Key(Option<Bytes>),
    Records(FetchSpec),
    Offset(OffsetSpec),
    Renewal(RenewalBatch),
}

pub(crate) enum ReadResult {
    Key(GetKeyResponse),
    Records(FetchedRecords),
    Offset(Offset),
    /// The index and the result of each key that was not renewed.
    Refusals(Vec<(usize, Renewal)>),
}

impl Request<ReadResult> for ReadRequest {}

/// A request that waits for its response.
struct SentRead {
    /// The call, unless it has expired.
    call: Option<Call<ReadRequest, ReadResult>>,
    sent_at: Instant,
    /// The number of requests that were in flight with this one as the last.
    in_flight_at_send: usize,
}

pub(super) struct ReadWorkload {
    queue: Arc<Queue<ReadRequest, ReadResult>>,
    in_flight_reads: VecDeque<SentRead>,
    window: ReadWindow,
    /// The number of reads that are still to be taken from the back of the queue.
    lifo_reads_left: usize,
    backoff_until: Option<Instant>,
}

impl ReadWorkload {
    pub(super) fn new(queue: &Arc<Queue<ReadRequest, ReadResult>>, deadline: Duration) -> Self {
        Self {
            queue: Arc::clone(queue),
            in_flight_reads: VecDeque::new(),
            backoff_until: None,
            window: ReadWindow::new(deadline),
            lifo_reads_left: 0,
        }
    }

    /// Returns the options of the oldest read in flight, which must be a Fetch. If its call has
    /// expired, nobody needs its result, so the default options will do.
    fn oldest_fetch_options(&self) -> ReadOptions {
        let call = self
            .in_flight_reads
            .front()
            .and_then(|sent| sent.call.as_ref());
        match call.map(|call| &call.request) {
            Some(ReadRequest::Records(spec)) => spec.options.clone(),
            _ => ReadOptions::default(),
        }
    }

    /// Takes as many calls as the window has space for.
    fn take_sendable_calls(&mut self) -> Vec<Call<ReadRequest, ReadResult>> {
        let mut free = self.in_flight_reads.len()..self.window.in_flight_limit;
        if self.lifo_reads_left > 0 && self.queue.len() > free.len() {
            let calls = self.queue.take_newest(free.len().min(self.lifo_reads_left));
            self.lifo_reads_left -= calls.len();
            return calls;
        }
        self.lifo_reads_left = 0;
        self.queue.take_while(|_| free.next().is_some())
    }
}

impl Workload for ReadWorkload {
    fn oldest_call_started_at(&self) -> Option<Instant> {
        let sent = self.in_flight_reads.iter().flat_map(|sent| &sent.call);
        sent.map(|call| call.started_at)
            .chain(self.queue.oldest_call_started_at())
            .min()
    }

    fn unsent_call_count(&self) -> usize {
        self.queue.len()
    }

    fn backoff_until(&self) -> Option<Instant> {
        self.backoff_until
    }

    fn send(&mut self, session: &mut Session, now: Instant) {
        self.backoff_until.take_if(|at| *at <= now);
        while self.backoff_until.is_none() {
            let calls = self.take_sendable_calls();
            if calls.is_empty() {
                return;
            }
            for call in calls {
                let queued = match &call.request {
                    ReadRequest::Key(key) => session.queue_get_key(key.clone()),
                    ReadRequest::Records(spec) => session.queue_fetch(spec),
                    ReadRequest::Offset(spec) => session.queue_list_offsets(*spec),
                    ReadRequest::Renewal(renewal) => session.queue_renewal(renewal),
                };
                match queued {
                    Ok(()) => self.in_flight_reads.push_back(SentRead {
                        call: Some(call),
                        sent_at: now,
                        in_flight_at_send: self.in_flight_reads.len() + 1,
                    }),
                    Err(error) => call.finish(Err(error.into())),
                }
            }
        }
    }

    fn on_response(
        &mut self,
        session: &mut Session,
        response: ApiResponse,
    ) -> Result<usize, ClientError> {
        let result = match response {
            ApiResponse::GetKey(response) => session
                .parse_get_key_response(response)
                .map(ReadResult::Key),
            ApiResponse::Fetch(response) => session
                .parse_fetch_response(response, &self.oldest_fetch_options())
                .map(ReadResult::Records),
            ApiResponse::ListOffsets(response) => session
                .parse_list_offsets_response(response)
                .map(ReadResult::Offset),
            ApiResponse::Renewal(response) => session
                .parse_renewal_response(response)
                .map(ReadResult::Refusals),
            _ => unreachable!("a response has the API of its request"),
        };
        let verdict = match result {
            Err(error) if !error.is_definite_refusal() => return Err(error),
            verdict => verdict,
        };
        session.remember_busy_error(verdict.as_ref().err());
        let SentRead {
            call,
            sent_at,
            in_flight_at_send,
        } = self
            .in_flight_reads
            .pop_front()
            .expect("each response has its request");
        self.window
            .on_response(in_flight_at_send, sent_at.elapsed());
        if call.as_ref().is_none_or(Call::is_cancelled) {
            self.lifo_reads_left += LIFO_READS_PER_WASTED_RESPONSE;
        }
        if verdict.as_ref().is_err_and(ClientError::is_leader_busy) {
            self.backoff_until = Some(Instant::now() + jittered(BACKOFF_MIN));
            self.queue.requeue(call);
        } else if let Some(call) = call {
            call.finish(verdict.map_err(KeyError::from));
        }
        Ok(1)
    }

    fn on_disconnect(&mut self) {
        self.window.on_disconnect();
        self.queue
            .requeue(self.in_flight_reads.drain(..).filter_map(|sent| sent.call));
    }

    fn expire_calls(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        for sent in &mut self.in_flight_reads {
            if let Some(call) = sent.call.take_if(|call| call.started_at <= cutoff) {
                call.finish(Err(KeyError::Failed(Arc::clone(error))));
            }
        }
        self.queue.expire_calls(cutoff, error);
    }
}

impl Drop for ReadWorkload {
    fn drop(&mut self) {
        self.queue.close();
    }
}
