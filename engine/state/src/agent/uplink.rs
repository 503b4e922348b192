//! Sends a follower's Propose requests to the leader.
//!
//! One request can carry proposals, a read confirmation, state hashes and apply progress. Several
//! requests are pipelined. If one fails, all are abandoned, and their unacknowledged contents are
//! resent after an exponential backoff.
//!
//! A leader that refuses proposals, as on a full disk, can still confirm reads. After a failure,
//! the waiting reads are therefore retried alone, and the proposals follow when that has succeeded.

use super::context::{Context, HOLD_MS, Leadership, RETRY_MS};
use super::pace::Pace;
use super::proposals::{Proposals, STEP_BYTES};
use super::reads::Reads;
use super::window;
use crate::call::FRAME_EXTRA_BYTES;
use quorate_raft::{Epoch, Instant, Offset};
use quorate_wire::propose::{NodeState, ProposeRequest, ProposeResponse};
use std::collections::VecDeque;

/// Maximum number of pipelined Propose requests. Further calls are batched into the next one.
const IN_FLIGHT_MAX: usize = 8;
/// Interval at which the version and state hashes are reported to the leader.
const STATE_REPORT_INTERVAL_MS: u64 = 1_000;
/// Minimum delay before a request that only reports apply progress.
const PROGRESS_REPORT_MIN_MS: u64 = 5;
const PACE_MAX_MS: u64 = 250;
/// The lowest bandwidth (1 Mbit/s) that request timeouts allow for.
const BYTES_PER_MS: usize = 125;
const RETRY_MAX_MS: u64 = 160;

struct InFlightRequest {
    id: u64,
    epoch: Epoch,
    last_read: Option<u64>,
    /// Whether this request retries reads ahead of proposals that wait for its response.
    holds_proposals_back: bool,
    deadline: Instant,
}

/// The local status that a follower reports to the leader.
pub(super) struct OwnState<'a> {
    pub pace: Pace,
    /// The offset up to which batches have been queued for the local state machine.
    pub queued_end: Offset,
    /// Whether local proposals are blocked until other nodes report more apply progress.
    pub awaits_majority: bool,
    pub report: &'a dyn Fn(&Context) -> NodeState,
}

#[derive(Default)]
pub(super) struct Uplink {
    flights: VecDeque<InFlightRequest>,
    paused_until: Option<Instant>,
    pause_ms: u64,
    /// Whether the next request is the first one after a failure.
    is_retrying: bool,
    /// When to next report the version and state hashes.
    pub state_at: Instant,
    /// The error message if the last Propose request failed. On the leader, the error message if
    /// its last local append failed.
    pub last_error: Option<String>,
    /// The applied offset that this node last reported to the leader, and the time of that report.
    last_progress_report: (Offset, Instant),
    /// When to next check whether this node should report its applied offset to the leader.
    next_progress_check: Option<Instant>,
    /// The applied offset of the median voter, as reported by the leader. It is used to throttle
    /// proposals.
    pub majority_applied: Option<Offset>,
}

impl Uplink {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.paused_until
            .or(self.flights.front().map(|first| first.deadline))
            .or(self.next_progress_check)
    }

    /// Returns whether to send the leader a request that only reports this node's applied offset.
    ///
    /// Other nodes throttle their proposals based on that offset. A voter therefore reports
    /// promptly whenever it has advanced by half the minimum flow control window.
    fn is_progress_report_due(&mut self, cx: &Context, own: &OwnState) -> bool {
        let now = cx.now.instant;
        let (reported, at) = self.last_progress_report;
        let step = (window::base_window(cx.progress.apply_ns()) as i64 / 2).max(1);
        let has_passed =
            |offset: Offset, step| offset.0 - reported.0 >= step && cx.raft().is_voter();
        let is_urgent = own.awaits_majority || has_passed(own.pace.applied, step);
        let look_ms = (own.pace.lag_ms / 8).clamp(1, PACE_MAX_MS);
        self.next_progress_check = (is_urgent || has_passed(own.queued_end, step))
            .then(|| now.plus_ms(look_ms).max(at.plus_ms(PROGRESS_REPORT_MIN_MS)));
        let silent_ms = now.ms_since(at);
        self.flights.is_empty()
            && (is_urgent && silent_ms >= PROGRESS_REPORT_MIN_MS
                || has_passed(own.pace.applied, 1) && silent_ms >= PACE_MAX_MS)
    }

    fn may_send(&self) -> bool {
        self.paused_until.is_none()
            && self.flights.len() < IN_FLIGHT_MAX
            && self
                .flights
                .front()
                .is_none_or(|first| !first.holds_proposals_back)
    }

    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        mut proposals: Option<&mut Proposals>,
        reads: &mut Reads,
        own: &OwnState,
    ) {
        let now = cx.now.instant;
        let epoch = cx.raft().epoch();
        self.paused_until.take_if(|until| *until <= now);
        while self.may_send() {
            let has_proposals = proposals.as_mut().is_some_and(|own| own.has_unsent(epoch));
            let last_read = reads.next_read_index_request();
            let has_state = self.state_at <= now;
            if !has_proposals
                && last_read.is_none()
                && !has_state
                && !self.is_progress_report_due(cx, own)
            {
                return;
            }
            let holds_proposals_back =
                std::mem::take(&mut self.is_retrying) && has_proposals && last_read.is_some();
            let mut request = ProposeRequest {
                has_reads: last_read.is_some(),
                applied: own.pace.applied,
                lag_ms: own.pace.lag_ms.try_into().unwrap_or(i32::MAX),
                keeps_pace: own.pace.keeps_pace,
                ..cx.propose_request()
            };
            self.last_progress_report = (own.pace.applied, now);
            if let Some(proposals) = proposals
                .as_mut()
                .filter(|_| has_proposals && !holds_proposals_back)
            {
                proposals.fill_request(
                    &mut request,
                    STEP_BYTES.min(cx.setup.limits.frame_bytes_max - FRAME_EXTRA_BYTES),
                );
            }
            if has_state {
                request.states.push((own.report)(cx));
                self.state_at = now.plus_ms(STATE_REPORT_INTERVAL_MS);
            }
            let travel_ms = request
                .batches
                .as_ref()
                .map_or(0, |all| all.len() / BYTES_PER_MS);
            let id = cx.out.next_id();
            let deadline = now.plus_ms(HOLD_MS + 500 + travel_ms as u64);
            self.flights.push_back(InFlightRequest {
                id,
                epoch,
                last_read,
                holds_proposals_back,
                deadline,
            });
            cx.send(id, request, deadline);
        }
    }

    /// Returns the id of the oldest request if it has timed out.
    pub(super) fn overdue(&self, now: Instant) -> Option<u64> {
        self.flights
            .front()
            .filter(|first| first.deadline <= now)
            .map(|first| first.id)
    }

    /// Handles a response, or a failure if `response` is `None`. Returns the leader's epoch on
    /// success.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        id: u64,
        response: Option<&ProposeResponse>,
        proposals: &mut Proposals,
        reads: &mut Reads,
    ) -> Option<Epoch> {
        let flight = self
            .flights
            .remove(self.flights.iter().position(|one| one.id == id)?)?;
        if let Some(response) = response {
            proposals.on_response(flight.epoch, response);
        }
        let Some(done) = response.filter(|response| response.error_code.is_none()) else {
            let said = response.and_then(|response| response.error_message.clone());
            self.last_error =
                Some(said.unwrap_or_else(|| "the leader does not respond".to_owned()));
            self.pause_ms = (2 * self.pause_ms).clamp(RETRY_MS, RETRY_MAX_MS);
            (self.paused_until, self.state_at) = (Some(now.plus_ms(self.pause_ms)), now);
            self.flights.clear();
            self.is_retrying = true;
            proposals.mark_for_resend();
            reads.retry_read_index();
            return None;
        };
        if !flight.holds_proposals_back {
            (self.last_error, self.pause_ms) = (None, 0);
        }
        self.majority_applied = (done.applied >= Offset(0)).then_some(done.applied);
        if let Some(last) = flight.last_read {
            reads.on_confirmed(last, done.committed);
        }
        Some(flight.epoch)
    }

    /// Checks that requests are in flight only to the current leader, and never during a backoff.
    pub(super) fn check_invariants(&self, view: Leadership) {
        assert!(self.flights.len() <= IN_FLIGHT_MAX);
        let may_send = view.leader.is_some() && !view.leads && self.paused_until.is_none();
        assert!(may_send || self.flights.is_empty());
        assert!(self.flights.iter().all(|one| one.epoch == view.epoch));
        let reads = self.flights.iter().filter_map(|one| one.last_read);
        assert!(reads.is_sorted_by(|a, b| a < b));
    }
}
