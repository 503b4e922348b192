//! The background task of a pipeline, which moves bytes, follows the leader and enforces deadlines.
//!
//! The task takes a connection when there are calls, and returns it when they are done. It sends
//! and receives at the same time. Calls expire on time in every phase, also while it looks for a
//! leader.
//!
//! A deadline counts only the time in which the task could run. After a pause of the process, the
//! responses may be waiting in the socket, and the calls may not even have been sent. Nor does it
//! count the time of a slow transfer (`transfer.rs`), for which all calls of the pipeline wait.

use crate::connector::Connector;
use crate::error::ClientError;
use crate::retry::{BACKOFF_MAX, BACKOFF_MIN, jittered};
use crate::session::Session;
use crate::successor::NEW_LEADER_PROBE_DELAY;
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

/// The number of times in one deadline that the task checks whether it has been paused.
const PAUSE_CHECKS_PER_DEADLINE: u32 = 8;

/// The calls that a pipeline serves, and their state on its connection.
pub(super) trait Workload {
    /// Returns when the oldest call without a result began.
    fn oldest_call_started_at(&self) -> Option<Instant>;

    /// Returns the number of calls that have not been sent.
    fn unsent_call_count(&self) -> usize;

    /// Returns the end of a backoff, at which [`Self::send`] must be called again.
    fn backoff_until(&self) -> Option<Instant>;

    /// Queues requests on the session.
    fn send(&mut self, session: &mut Session, now: Instant);

    /// Returns whether [`Self::send`] has paused after lengthy work. It must be called again, once
    /// its requests are written and other tasks have run.
    fn has_yielded_early(&self) -> bool {
        false
    }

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
    fn expire_calls(&mut self, cutoff: Instant, error: &Arc<ClientError>);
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

/// Serves `workload` until the task is aborted. `arrival` signals new calls.
pub(super) async fn run(connector: Arc<Connector>, arrival: Arc<Notify>, workload: impl Workload) {
    let options = connector.options();
    // Even a deadline of zero allows one attempt.
    let call_timeout = options.deadline.max(BACKOFF_MIN);
    let limit = options.answer_timeout.min(call_timeout);
    let mut driver = Driver {
        connector: &connector,
        new_call_signal: &arrival,
        workload,
        call_timeout,
        deadlines_count_from: Instant::now(),
        next_pause_check_at: None,
        timer: Box::pin(sleep(Duration::ZERO)),
        last_failure: None,
        backoff: Duration::ZERO,
        has_concurrent_callers: false,
    };
    loop {
        while driver.workload.oldest_call_started_at().is_none() {
            driver.next_pause_check_at = None;
            arrival.notified().await;
        }
        let served = match driver
            .await_while_expiring_calls(connector.acquire_session(limit))
            .await
        {
            Ok(mut session) => {
                let served = driver.serve_calls(&mut session).await;
                connector.release_session(session, served.as_ref().err());
                served.map_err(ClientError::damage_into_disconnect)
            }
            Err(error) => Err(error),
        };
        if let Err(error) = served {
            driver.recover_from_error(error).await;
        }
    }
}

struct Driver<'a, W> {
    connector: &'a Connector,
    new_call_signal: &'a Notify,
    workload: W,
    call_timeout: Duration,
    /// The earliest time from which a deadline counts. Each pause of the task and each slow
    /// transfer moves it forward.
    deadlines_count_from: Instant,
    /// When the task looks at the deadlines again unless it is paused, or `None` without calls.
    next_pause_check_at: Option<Instant>,
    timer: Pin<Box<Sleep>>,
    /// The error for expired calls, if something has failed since the last response.
    last_failure: Option<Arc<ClientError>>,
    /// The pause after the next failure.
    backoff: Duration,
    /// Whether the last responses have woken several callers.
    has_concurrent_callers: bool,
}

impl<W: Workload> Driver<'_, W> {
    async fn recover_from_error(&mut self, error: ClientError) {
        self.workload.on_disconnect();
        if error.is_retriable() {
            self.last_failure = Some(deadline_error(self.connector, Some(error)));
        } else {
            self.workload.expire_calls(Instant::now(), &Arc::new(error));
        }
        self.await_while_expiring_calls(sleep(jittered(self.backoff)))
            .await;
        self.backoff = (2 * self.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX);
    }

    /// Waits for `future`, and meanwhile ends the calls that reach their deadlines.
    async fn await_while_expiring_calls<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        loop {
            let due = self.expire_calls(Instant::now());
            if let Some(output) = self.await_unless_call_arrives(due, &mut future).await {
                return output;
            }
        }
    }

    /// Ends the calls that have reached their deadlines, and returns when to do so again.
    fn expire_calls(&mut self, now: Instant) -> Option<Instant> {
        let expected_at = self.next_pause_check_at.take();
        let mut began = self.oldest_deadline_start()?;
        if expected_at.is_none_or(|at| at < now) {
            // The task had no calls, so it runs for the first time since they began, or it is late.
            began = expected_at.map_or(now, |at| now.min(began + (now - at)));
            self.deadlines_count_from = began;
        }
        if began + self.call_timeout <= now {
            let error = self
                .last_failure
                .clone()
                .unwrap_or_else(|| deadline_error(self.connector, None));
            self.workload.expire_calls(now - self.call_timeout, &error);
            began = self.oldest_deadline_start()?;
        }
        let check_at = now + self.call_timeout / PAUSE_CHECKS_PER_DEADLINE;
        self.next_pause_check_at = Some(check_at);
        Some(check_at.min(began + self.call_timeout))
    }

    /// Stops the deadlines for `slow_time`, which the connection has just spent on a transfer.
    fn extend_deadlines(&mut self, slow_time: Duration, now: Instant) {
        if !slow_time.is_zero()
            && let Some(began) = self.oldest_deadline_start()
        {
            self.deadlines_count_from = now.min(began + slow_time);
        }
    }

    fn oldest_deadline_start(&self) -> Option<Instant> {
        let began = self.workload.oldest_call_started_at()?;
        Some(began.max(self.deadlines_count_from))
    }

    /// Waits for `future`. Returns `None` if a call arrives first, and no later than `due`.
    async fn await_unless_call_arrives<T>(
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
        let mut arrival = pin!(self.new_call_signal.notified());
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
        let mut waiting = self.workload.unsent_call_count();
        while before < waiting && waiting < COALESCED_CALLS_MAX {
            yield_now().await;
            (before, waiting) = (waiting, self.workload.unsent_call_count());
        }
    }

    /// Serves calls until none is left, the SASL session expires or the connection fails.
    async fn serve_calls(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let successor = Arc::clone(&session.new_leader_detector);
        let mut heard_at = Instant::now();
        let mut probe = None;
        loop {
            if self.workload.has_yielded_early() {
                yield_now().await;
            } else if self.has_concurrent_callers {
                self.yield_to_callers().await;
            }
            let now = Instant::now();
            let is_ending = session.transport.is_login_expiring();
            let mut due = self.expire_calls(now);
            if !session.transport.awaits_response() {
                if due.is_none() || is_ending {
                    return Ok(());
                }
                heard_at = now;
            }
            if !is_ending {
                self.workload.send(session, now);
                if self.workload.has_yielded_early() {
                    self.new_call_signal.notify_one();
                }
                // Cancelled calls may have been the only ones.
                if !session.transport.awaits_response()
                    && self.workload.oldest_call_started_at().is_none()
                {
                    return Ok(());
                }
                due = due.into_iter().chain(self.workload.backoff_until()).min();
            }
            let is_waiting = session.transport.awaits_response();
            let silence_limit = |session: &Session| {
                let timeout = session.response_timeout;
                session.transport.progress.silence_limit(timeout)
            };
            if is_waiting {
                if probe.is_none() && now - heard_at >= NEW_LEADER_PROBE_DELAY {
                    probe = Some(Box::pin(successor.wait_for_new_leader(Duration::ZERO)));
                }
                let silence = match probe {
                    Some(_) => silence_limit(session),
                    None => silence_limit(session).min(NEW_LEADER_PROBE_DELAY),
                };
                due = due.into_iter().chain([heard_at + silence]).min();
            }
            let progress =
                poll_fn(
                    |cx| match (session.transport.poll_send_and_receive(cx), &mut probe) {
                        (Poll::Pending, Some(probe)) => probe.as_mut().poll(cx).map(Err),
                        (progress, _) => progress,
                    },
                );
            if self
                .await_unless_call_arrives(due, progress)
                .await
                .transpose()?
                .is_some()
            {
                (heard_at, probe) = (Instant::now(), None);
                self.extend_deadlines(session.transport.progress.take_slow_time(), heard_at);
                self.take_responses(session)?;
            } else if is_waiting && heard_at.elapsed() >= silence_limit(session) {
                return Err(session.transport.timeout_error(silence_limit(session)));
            }
        }
    }

    fn take_responses(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let mut calls = 0;
        while let Some(response) = session.transport.next_response()? {
            calls += self.workload.on_response(session, response)?;
        }
        if calls > 0 {
            let search = &self.connector.discovery.settings.leader_search;
            match &session.last_busy_error {
                Some(error) => search.on_failure(error),
                None => search.end(),
            }
            self.last_failure = session
                .last_busy_error
                .take()
                .map(|busy| deadline_error(self.connector, Some(busy)));
            (self.backoff, self.has_concurrent_callers) = (Duration::ZERO, calls > 1);
            session.new_leader_detector.close_idle_connections();
        }
        Ok(())
    }
}
