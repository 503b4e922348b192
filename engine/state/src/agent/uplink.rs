//! Sends a follower's Propose requests to the leader.
//!
//! One request can carry proposals, a read confirmation, state hashes and apply progress. Several
//! requests are pipelined. If one fails, all are abandoned, and their unacknowledged contents are
//! resent after an exponential backoff.
//!
//! A leader that refuses proposals, as on a full disk, can still confirm reads. After a failure,
//! the waiting reads are therefore retried alone, and the proposals follow when that has succeeded.
//!
//! A read index is an offset in the leader's log, and says nothing about a log that differs from
//! it. So a read index is requested and accepted only while the replica follows its leader.

use super::context::{Context, Leadership, MAJORITY_WAIT_TIMEOUT_MS, RETRY_DELAY_MS};
use super::pace::NodeApplyProgress;
use super::proposals::{BYTES_PER_SUBMISSION, Proposals};
use super::reads::LinearizableReads;
use super::window;
use crate::call::FRAME_OVERHEAD_BYTES;
use quorate_raft::{Epoch, Instant, Offset};
use quorate_wire::propose::{NodeState, ProposeRequest, ProposeResponse};
use std::collections::VecDeque;

/// Maximum number of pipelined Propose requests. Further calls are batched into the next one.
const IN_FLIGHT_MAX: usize = 8;
/// Interval at which the version and state hashes are reported to the leader.
const STATE_REPORT_INTERVAL_MS: u64 = 1_000;
/// Minimum delay before a request that only reports apply progress.
const PROGRESS_REPORT_DELAY_MIN_MS: u64 = 5;
const PROGRESS_REPORT_DELAY_MAX_MS: u64 = 250;
/// The bandwidth (1 Mbit/s) that the timeout of a request's first attempt allows for.
const ASSUMED_BYTES_PER_MS: u64 = 125;
/// The most times that the assumed bandwidth is halved after timeouts.
const BANDWIDTH_HALVINGS_MAX: u32 = 8;
const RETRY_BACKOFF_MAX_MS: u64 = 160;

struct InFlightRequest {
    id: u64,
    epoch: Epoch,
    last_read_sequence: Option<u64>,
    /// Whether this request retries reads ahead of proposals that wait for its response.
    blocks_later_proposals: bool,
    deadline: Instant,
}

/// The local status that a follower reports to the leader.
pub(super) struct FollowerStatus<'a> {
    pub apply_progress: NodeApplyProgress,
    /// The offset up to which batches have been queued for the local state machine.
    pub apply_queue_end_offset: Offset,
    /// Whether local proposals are blocked until other nodes report more apply progress.
    pub awaits_majority_apply: bool,
    pub build_node_report: &'a dyn Fn(&Context) -> NodeState,
}

#[derive(Default)]
pub(super) struct LeaderLink {
    in_flight_requests: VecDeque<InFlightRequest>,
    backoff_until: Option<Instant>,
    backoff_ms: u64,
    /// The requests that have timed out since proposals last got through.
    timeout_count: u32,
    /// Whether the next request is the first one after a failure.
    is_retrying: bool,
    /// When to next report the version and state hashes.
    pub next_state_report_at: Instant,
    /// The error message if the last Propose request failed. On the leader, the error message if
    /// its last local append failed.
    pub last_error: Option<String>,
    /// The applied offset that this node last reported to the leader, and the time of that report.
    last_progress_report: (Offset, Instant),
    /// When to next check whether this node should report its applied offset to the leader.
    next_progress_check: Option<Instant>,
    /// The applied offset of the median voter, as reported by the leader. It is used to throttle
    /// proposals.
    pub majority_applied_offset: Option<Offset>,
}

impl LeaderLink {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.backoff_until
            .or(self.in_flight_requests.front().map(|first| first.deadline))
            .or(self.next_progress_check)
    }

    /// Returns whether to send the leader a request that only reports this node's applied offset.
    ///
    /// Other nodes throttle their proposals based on that offset. A voter therefore reports
    /// promptly whenever it has advanced by half the minimum flow control window.
    fn is_progress_report_due(&mut self, cx: &Context, own: &FollowerStatus) -> bool {
        let now = cx.now.instant;
        let (reported, at) = self.last_progress_report;
        let step =
            (window::base_window_size(cx.shared_progress.average_apply_ns()) as i64 / 2).max(1);
        let has_passed =
            |offset: Offset, step| offset.0 - reported.0 >= step && cx.raft().is_voter();
        let is_urgent =
            own.awaits_majority_apply || has_passed(own.apply_progress.applied_offset, step);
        let look_ms = (own.apply_progress.lag_ms / 8).clamp(1, PROGRESS_REPORT_DELAY_MAX_MS);
        self.next_progress_check = (is_urgent || has_passed(own.apply_queue_end_offset, step))
            .then(|| {
                now.plus_ms(look_ms)
                    .max(at.plus_ms(PROGRESS_REPORT_DELAY_MIN_MS))
            });
        let silent_ms = now.ms_since(at);
        self.in_flight_requests.is_empty()
            && (is_urgent && silent_ms >= PROGRESS_REPORT_DELAY_MIN_MS
                || has_passed(own.apply_progress.applied_offset, 1)
                    && silent_ms >= PROGRESS_REPORT_DELAY_MAX_MS)
    }

    /// Returns the timeout of a request with `bytes` of proposals. Each timeout halves the assumed
    /// bandwidth, or a large proposal on a thin link would be sent again for ever.
    fn request_timeout_ms(&self, bytes: usize) -> u64 {
        let halvings = self.timeout_count.min(BANDWIDTH_HALVINGS_MAX);
        let travel_ms = ((bytes as u64) << halvings) / ASSUMED_BYTES_PER_MS;
        MAJORITY_WAIT_TIMEOUT_MS + 500 + travel_ms
    }

    fn may_send(&self) -> bool {
        self.backoff_until.is_none()
            && self.in_flight_requests.len() < IN_FLIGHT_MAX
            && self
                .in_flight_requests
                .front()
                .is_none_or(|first| !first.blocks_later_proposals)
    }

    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        mut proposals: Option<&mut Proposals>,
        reads: &mut LinearizableReads,
        own: &FollowerStatus,
    ) {
        let now = cx.now.instant;
        let epoch = cx.raft().epoch();
        let follows = cx.raft().follows_leader(now);
        self.backoff_until.take_if(|until| *until <= now);
        while self.may_send() {
            let has_proposals = proposals.as_mut().is_some_and(|own| own.has_unsent(epoch));
            let last_read_sequence = follows.then(|| reads.next_read_index_request()).flatten();
            let has_state = self.next_state_report_at <= now;
            if !has_proposals
                && last_read_sequence.is_none()
                && !has_state
                && !self.is_progress_report_due(cx, own)
            {
                return;
            }
            let blocks_later_proposals = std::mem::take(&mut self.is_retrying)
                && has_proposals
                && last_read_sequence.is_some();
            let mut request = ProposeRequest {
                has_reads: last_read_sequence.is_some(),
                applied: own.apply_progress.applied_offset,
                lag_ms: own.apply_progress.lag_ms.try_into().unwrap_or(i32::MAX),
                keeps_pace: own.apply_progress.is_keeping_up,
                ..cx.new_propose_request()
            };
            self.last_progress_report = (own.apply_progress.applied_offset, now);
            if let Some(proposals) = proposals
                .as_mut()
                .filter(|_| has_proposals && !blocks_later_proposals)
            {
                proposals.fill_propose_request(
                    &mut request,
                    BYTES_PER_SUBMISSION
                        .min(cx.config.limits.frame_bytes_max - FRAME_OVERHEAD_BYTES),
                );
            }
            if has_state {
                request.states.push((own.build_node_report)(cx));
                self.next_state_report_at = now.plus_ms(STATE_REPORT_INTERVAL_MS);
            }
            let bytes = request.batches.as_ref().map_or(0, |all| all.len());
            let id = cx.outbox.next_request_id();
            let deadline = now.plus_ms(self.request_timeout_ms(bytes));
            self.in_flight_requests.push_back(InFlightRequest {
                id,
                epoch,
                last_read_sequence,
                blocks_later_proposals,
                deadline,
            });
            cx.send_to_leader(id, request, deadline);
        }
    }

    /// Ignores the read indexes that are in flight, so that their reads ask for new ones.
    #[cold]
    pub(super) fn discard_read_indexes(&mut self, reads: &mut LinearizableReads) {
        for request in &mut self.in_flight_requests {
            request.last_read_sequence = None;
        }
        reads.retry_read_index();
    }

    /// Returns the id of the oldest request if it has timed out.
    pub(super) fn timed_out_request_id(&self, now: Instant) -> Option<u64> {
        self.in_flight_requests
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
        reads: &mut LinearizableReads,
    ) -> Option<Epoch> {
        let flight = self.in_flight_requests.remove(
            self.in_flight_requests
                .iter()
                .position(|one| one.id == id)?,
        )?;
        if let Some(response) = response {
            proposals.on_response(flight.epoch, response);
        }
        let Some(done) = response.filter(|response| response.error_code.is_none()) else {
            let said = response.and_then(|response| response.error_message.clone());
            self.last_error =
                Some(said.unwrap_or_else(|| "the leader does not respond".to_owned()));
            self.backoff_ms = (2 * self.backoff_ms).clamp(RETRY_DELAY_MS, RETRY_BACKOFF_MAX_MS);
            (self.backoff_until, self.next_state_report_at) =
                (Some(now.plus_ms(self.backoff_ms)), now);
            let has_timed_out = response.is_none() && flight.deadline <= now;
            self.timeout_count = self.timeout_count.saturating_add(has_timed_out.into());
            self.in_flight_requests.clear();
            self.is_retrying = true;
            proposals.mark_for_resend();
            reads.retry_read_index();
            return None;
        };
        if !flight.blocks_later_proposals {
            (self.last_error, self.backoff_ms, self.timeout_count) = (None, 0, 0);
        }
        self.majority_applied_offset = (done.applied >= Offset(0)).then_some(done.applied);
        if let Some(last) = flight.last_read_sequence {
            reads.on_read_index_confirmed(last, done.committed);
        }
        Some(flight.epoch)
    }

    /// Checks that requests are in flight only to the current leader, and never during a backoff.
    pub(super) fn check_invariants(&self, view: Leadership) {
        assert!(self.in_flight_requests.len() <= IN_FLIGHT_MAX);
        let may_send = view.leader.is_some() && !view.is_leader && self.backoff_until.is_none();
        assert!(may_send || self.in_flight_requests.is_empty());
        assert!(
            self.in_flight_requests
                .iter()
                .all(|one| one.epoch == view.epoch)
        );
        let reads = self
            .in_flight_requests
            .iter()
            .filter_map(|one| one.last_read_sequence);
        assert!(reads.is_sorted_by(|a, b| a < b));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends `bytes` of proposals over a link on which they take `travel_ms`, and returns whether
    /// the response came in time.
    fn send_over_link(link: &mut LeaderLink, bytes: usize, travel_ms: u64) -> bool {
        let timeout_ms = link.request_timeout_ms(bytes);
        link.in_flight_requests.push_back(InFlightRequest {
            id: 1,
            epoch: Epoch(1),
            last_read_sequence: None,
            blocks_later_proposals: false,
            deadline: Instant(0).plus_ms(timeout_ms),
        });
        let response = (travel_ms < timeout_ms).then(ProposeResponse::default);
        let now = Instant(0).plus_ms(travel_ms.min(timeout_ms));
        let (mut proposals, mut reads) = Default::default();
        let epoch = link.on_response(now, 1, response.as_ref(), &mut proposals, &mut reads);
        epoch.is_some()
    }

    #[test]
    fn large_proposal_gets_through_a_thin_link_after_a_few_timeouts() {
        let mut link = LeaderLink::default();
        let usual_ms = link.request_timeout_ms(1_000_000);
        // The link carries 0.2 Mbit/s.
        let attempts = (1..20).find(|_| send_over_link(&mut link, 1_000_000, 40_000));
        assert_eq!(attempts, Some(4));
        assert_eq!(link.request_timeout_ms(1_000_000), usual_ms);
    }

    #[test]
    fn timeouts_do_not_lengthen_the_wait_for_a_read() {
        let mut link = LeaderLink::default();
        let usual_ms = link.request_timeout_ms(0);
        assert!((0..20).all(|_| !send_over_link(&mut link, 0, u64::MAX)));
        assert_eq!(link.request_timeout_ms(0), usual_ms);
    }
}
