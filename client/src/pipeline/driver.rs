//! The background task of a pipeline, which moves bytes, follows the leader and enforces deadlines.
//!
//! The task takes a connection when there are calls, and returns it when they are done. It sends
//! and receives at the same time. Calls expire on time in every phase, also while it looks for a
//! leader.

use crate::connector::Connector;
use crate::error::ClientError;
use crate::retry::{BACKOFF_MAX, BACKOFF_MIN};
use crate::session::Session;
use crate::successor::PROBE_DELAY;
use quorate_wire::ApiResponse;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep};

/// The number of waiting calls at which the task stops letting other tasks add more.
const COALESCED_CALLS_MAX: usize = 256;

/// The calls that a pipeline serves, and their state on its connection.
pub(super) trait Workload {
    /// Returns when the oldest call without a result began.
    fn oldest(&self) -> Option<Instant>;

    /// Returns the number of calls that have not been sent.
    fn waiting(&self) -> usize;

    /// Returns the end of a backoff, at which [`Self::send`] must be called again.
    fn resume_at(&self) -> Option<Instant>;

    /// Queues requests on the session.
    fn send(&mut self, session: &mut Session, now: Instant);

    /// Returns whether [`Self::send`] has paused after lengthy work. It must be called again, once
    /// its requests are written and other tasks have run.
    fn has_paused(&self) -> bool {
        false
    }

    /// Notes that more of the next response has arrived.
    fn on_partial_response(&mut self, _now: Instant) {}

    /// Handles the response to the oldest request, and returns the number of calls that it
    /// concerns. After an error, the connection is closed.
    fn on_response(
        &mut self,
        session: &mut Session,
        response: ApiResponse,
    ) -> Result<usize, ClientError>;

    /// Prepares the retries of the requests that have no response.
    fn on_disconnect(&mut self);

    /// Ends the calls that began at or before `cutoff`.
    fn expire(&mut self, cutoff: Instant, error: &Arc<ClientError>);
}

/// Returns the error of a call that has reached its deadline after the failure `last`.
pub(super) fn deadline_error(connector: &Connector, last: Option<ClientError>) -> Arc<ClientError> {
    let after = connector.options().deadline;
    let last = last.unwrap_or_else(|| ClientError::Timeout {
        address: connector.discovery.likely_leader(),
        limit: after,
    });
    Arc::new(ClientError::GaveUp {
        after,
        last: Box::new(last),
    })
}

/// Serves `work` until the task is aborted. `arrival` signals new calls.
pub(super) async fn run(connector: Arc<Connector>, arrival: Arc<Notify>, work: impl Workload) {
    let options = connector.options();
    // Even a deadline of zero allows one attempt.
    let deadline = options.deadline.max(BACKOFF_MIN);
    let limit = options.answer_timeout.min(deadline);
    let mut driver = Driver {
        connector: &connector,
        arrival: &arrival,
        work,
        deadline,
        timer: Box::pin(sleep(Duration::ZERO)),
        failure: None,
        backoff: Duration::ZERO,
        is_concurrent: false,
    };
    loop {
        while driver.work.oldest().is_none() {
            arrival.notified().await;
        }
        let served = match driver
            .await_while_expiring_calls(connector.session(limit))
            .await
        {
            Ok(mut session) => {
                let served = driver.serve(&mut session).await;
                connector.release(session, served.as_ref().err());
                served
            }
            Err(error) => Err(error),
        };
        if let Err(error) = served {
            driver.recover(error).await;
        }
    }
}

struct Driver<'a, W> {
    connector: &'a Connector,
    arrival: &'a Notify,
    work: W,
    deadline: Duration,
    timer: Pin<Box<Sleep>>,
    /// The error for expired calls, if something has failed since the last response.
    failure: Option<Arc<ClientError>>,
    /// The pause after the next failure.
    backoff: Duration,
    /// Whether the last responses have woken several callers.
    is_concurrent: bool,
}

impl<W: Workload> Driver<'_, W> {
    async fn recover(&mut self, error: ClientError) {
        self.work.on_disconnect();
        if error.is_retriable() {
            self.failure = Some(deadline_error(self.connector, Some(error)));
        } else {
            self.work.expire(Instant::now(), &Arc::new(error));
        }
        self.await_while_expiring_calls(sleep(self.backoff)).await;
        self.backoff = (2 * self.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX);
    }

    /// Waits for `future`, and meanwhile ends the calls that reach their deadlines.
    async fn await_while_expiring_calls<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        let mut due = self.work.oldest().map(|began| began + self.deadline);
        loop {
            if let Some(output) = self.wait(due, &mut future).await {
                return output;
            }
            due = self.expire(Instant::now());
        }
    }

    /// Ends the calls that have reached their deadlines, and returns the next deadline.
    fn expire(&mut self, now: Instant) -> Option<Instant> {
        let due = self.work.oldest()? + self.deadline;
        if now < due {
            return Some(due);
        }
        let error = self
            .failure
            .clone()
            .unwrap_or_else(|| deadline_error(self.connector, None));
        self.work.expire(now - self.deadline, &error);
        Some(self.work.oldest()? + self.deadline)
    }

    /// Waits for `future`. Returns `None` if a call arrives first, and no later than `due`.
    async fn wait<T>(
        &mut self,
        due: Option<Instant>,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        // A timer that fires too early costs less than moving it for every call.
        if let Some(due) = due.filter(|due| self.timer.is_elapsed() || *due < self.timer.deadline())
        {
            self.timer.as_mut().reset(due);
        }
        let mut future = pin!(future);
        let mut arrival = pin!(self.arrival.notified());
        poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            _ if due.is_some() && self.timer.as_mut().poll(cx).is_ready() => Poll::Ready(None),
            _ => arrival.as_mut().poll(cx).map(|()| None),
        })
        .await
    }

    /// Lets the tasks that are ready to run make their calls, so that those share a batch. The
    /// first few would otherwise take all places in flight, with one call each.
    async fn yield_to_callers(&mut self) {
        let mut before = 0;
        let mut waiting = self.work.waiting();
        while before < waiting && waiting < COALESCED_CALLS_MAX {
            yield_now().await;
            (before, waiting) = (waiting, self.work.waiting());
        }
    }

    /// Serves calls until none is left, the SASL session expires or the connection fails.
    async fn serve(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let successor = Arc::clone(&session.successor);
        let mut heard_at = Instant::now();
        let mut probe = None;
        loop {
            if self.work.has_paused() {
                yield_now().await;
            } else if self.is_concurrent {
                self.yield_to_callers().await;
            }
            let now = Instant::now();
            let is_ending = session.transport.is_login_expiring();
            let mut due = self.expire(now);
            if !session.transport.awaits_response() {
                if due.is_none() || is_ending {
                    return Ok(());
                }
                heard_at = now;
            }
            if !is_ending {
                self.work.send(session, now);
                if self.work.has_paused() {
                    self.arrival.notify_one();
                }
                // Cancelled calls may have been the only ones.
                if !session.transport.awaits_response() && self.work.oldest().is_none() {
                    return Ok(());
                }
                due = due.into_iter().chain(self.work.resume_at()).min();
            }
            let is_waiting = session.transport.awaits_response();
            if is_waiting {
                if probe.is_none() && now - heard_at >= PROBE_DELAY {
                    probe = Some(Box::pin(successor.find(Duration::ZERO)));
                }
                let silence = match probe {
                    Some(_) => session.limit,
                    None => session.limit.min(PROBE_DELAY),
                };
                due = due.into_iter().chain([heard_at + silence]).min();
            }
            let progress = poll_fn(
                |cx| match (session.transport.poll_progress(cx), &mut probe) {
                    (Poll::Pending, Some(probe)) => probe.as_mut().poll(cx).map(Err),
                    (progress, _) => progress,
                },
            );
            if self.wait(due, progress).await.transpose()?.is_some() {
                (heard_at, probe) = (Instant::now(), None);
                self.take_responses(session, heard_at)?;
            } else if is_waiting && heard_at.elapsed() >= session.limit {
                return Err(session.transport.timeout(session.limit));
            }
        }
    }

    fn take_responses(&mut self, session: &mut Session, now: Instant) -> Result<(), ClientError> {
        let mut calls = 0;
        while let Some(response) = session.transport.next_response()? {
            calls += self.work.on_response(session, response)?;
        }
        if session.transport.is_receiving() {
            self.work.on_partial_response(now);
        }
        if calls > 0 {
            let search = &self.connector.discovery.settings.search;
            match &session.busy {
                Some(error) => search.on_failure(error),
                None => search.end(),
            }
            self.failure = session
                .busy
                .take()
                .map(|busy| deadline_error(self.connector, Some(busy)));
            (self.backoff, self.is_concurrent) = (Duration::ZERO, calls > 1);
            session.successor.close_unused();
        }
        Ok(())
    }
}
