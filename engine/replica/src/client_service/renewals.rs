//! Serves renewals, which restart the TTL of keys without writing a record.
//!
//! A renewal takes effect when it arrives. Its response waits for a confirmation round that begins
//! later, because the next leader knows nothing of what a deposed one has renewed. A client may
//! allow that round to wait, so that a fleet's renewals share a few rounds.
//!
//! Renewals have a queue of their own, so neither bulk appends nor a flood of reads delay them. The
//! limits on the requests that a connection has in flight bound that queue.

use super::broker::Broker;
use super::confirmations::CONFIRMATION_TIMEOUT_MS;
use super::context::{Context, PendingRequests, Requester};
use crate::replica::{RefusedRenewals, Replica};
use crate::work::response::Answer;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Mutant, Offset, Role};
use quorate_wire::ApiResponse;
use quorate_wire::renewal::{RENEWAL_LINGER_MS_MAX, RenewalBatch, RenewalRequest, RenewalResponse};
use std::collections::VecDeque;

type RenewalError = (ErrorCode, &'static str);

const NOT_LEADER_ERROR: RenewalError = (
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    "this node is not the leader, or could not confirm its leadership. Find the leader, and try \
     again",
);

const NOT_READY_ERROR: RenewalError = (
    ErrorCode::NOT_ENOUGH_REPLICAS,
    "the leader has just been elected, or is still building its key index. Try again",
);

const MALFORMED_ERROR: RenewalError = (
    ErrorCode::INVALID_REQUEST,
    "the renewal is malformed, or has more than 4,096 keys",
);

/// A renewal that has taken effect, and whose response waits for a confirmation round.
struct Renewal {
    requester: Requester,
    response: RenewalResponse,
}

impl Renewal {
    /// Returns the prepared response, or one with `error` in place of the results of the keys.
    fn into_answer(mut self, error: Option<RenewalError>) -> Answer {
        if let Some((code, message)) = error {
            self.response.error_code = code;
            self.response.error_message = Some(message.to_owned());
            self.response.refused_keys.clear();
        }
        let response = ApiResponse::Renewal(self.response);
        self.requester.to_client_response(response)
    }
}

/// The renewals that share a confirmation round.
struct RenewalRound {
    round: ConfirmationRound,
    /// The offset that must be committed too, so that no voided age survives.
    ages_record_end: Offset,
    deadline: Instant,
    renewals: Vec<Renewal>,
}

#[derive(Default)]
pub(super) struct Renewals {
    /// The renewals whose round has not begun, and the time at which it must begin.
    lingering: Vec<Renewal>,
    round_due_at: Option<Instant>,
    rounds: VecDeque<RenewalRound>,
    /// The renewals that wait until the key index has applied a large batch.
    postponed: Vec<(Requester, RenewalRequest)>,
}

impl PendingRequests for Renewals {
    fn needs_polling(&self) -> bool {
        !self.rounds.is_empty() || !self.postponed.is_empty()
    }

    fn deadline(&self) -> Option<Instant> {
        let timeout = self.rounds.front().map(|first| first.deadline);
        Instant::earliest([self.round_due_at, timeout])
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.postponed.retain(|(requester, _)| !is_gone(*requester));
        let in_rounds = self.rounds.iter_mut().map(|round| &mut round.renewals);
        for renewals in in_rounds.chain([&mut self.lingering]) {
            renewals.retain(|renewal| !is_gone(renewal.requester));
        }
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        self.round_due_at = None;
        let in_rounds = self.rounds.drain(..).flat_map(|round| round.renewals);
        let renewals = in_rounds.chain(self.lingering.drain(..));
        responses.extend(renewals.map(|renewal| renewal.into_answer(Some(NOT_LEADER_ERROR))));
    }
}

impl Renewals {
    /// Renews the keys of `request` at once, and holds the response back until a confirmation round
    /// has shown that this node still leads. An error is sent immediately.
    #[inline(never)]
    pub(super) fn handle_renewal(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut RenewalRequest,
    ) {
        if cx.replica.is_indexing_large_batch() {
            return self.postponed.push((requester, std::mem::take(request)));
        }
        let response = RenewalResponse {
            topic: request.topic.clone(),
            topic_id: request.topic_id,
            ..Default::default()
        };
        let mut renewal = Renewal {
            requester,
            response,
        };
        let renewed = take_batch(cx, requester, request).and_then(|batch| {
            renewal.response.refused_keys = renew_keys(cx, &batch)?;
            Ok(batch.linger_ms)
        });
        let asked_linger_ms = match renewed {
            Ok(linger_ms) => linger_ms,
            Err(error) => return cx.responses.push(renewal.into_answer(Some(error))),
        };
        let raft = cx.replica.raft();
        if raft.has_planted_bug(Mutant::DeposedLeaderRenews) {
            return cx.responses.push(renewal.into_answer(None));
        }
        // A sole voter's round costs nothing, so it does not wait for others to share it.
        let linger_ms = match raft.voters().len() {
            1 => 0,
            _ => asked_linger_ms.min(RENEWAL_LINGER_MS_MAX),
        };
        self.lingering.push(renewal);
        let due_at = cx.now.instant.plus_ms(linger_ms.into());
        self.round_due_at = Instant::earliest([self.round_due_at, Some(due_at)]);
        cx.replica.request_full_iteration();
    }

    /// Begins a round if one is due, or if `is_round_free` says that other requests need one
    /// anyway. Responds to the renewals whose rounds have ended.
    pub(super) fn on_tick(&mut self, cx: &mut Context, is_round_free: bool) {
        let now = cx.now.instant;
        for (requester, mut request) in std::mem::take(&mut self.postponed) {
            self.handle_renewal(cx, requester, &mut request);
        }
        if self
            .round_due_at
            .take_if(|at| *at <= now || is_round_free)
            .is_some()
        {
            let Some(round) = cx.replica.begin_confirmation_round(cx.now) else {
                return self.on_leadership_lost(cx.broker, cx.replica, cx.responses);
            };
            self.rounds.push_back(RenewalRound {
                round,
                ages_record_end: cx.replica.ages_record_end(),
                deadline: now.plus_ms(CONFIRMATION_TIMEOUT_MS),
                renewals: std::mem::take(&mut self.lingering),
            });
        }
        while let Some(first) = self.rounds.front() {
            let raft = cx.replica.raft();
            let is_confirmed = raft.is_leadership_confirmed(first.round)
                && raft.high_watermark() >= Some(first.ages_record_end);
            let has_ended = |first: &mut RenewalRound| is_confirmed || first.deadline <= now;
            let Some(ended) = self.rounds.pop_front_if(has_ended) else {
                break;
            };
            let error = (!is_confirmed).then_some(NOT_LEADER_ERROR);
            let answers = ended.renewals.into_iter();
            cx.responses
                .extend(answers.map(|renewal| renewal.into_answer(error)));
        }
    }
}

/// Takes the keys out of `request`, if it is well-formed and names the quorum's topic.
fn take_batch(
    cx: &Context,
    requester: Requester,
    request: &mut RenewalRequest,
) -> Result<RenewalBatch, RenewalError> {
    let batch = request.batch.take().ok_or(MALFORMED_ERROR)?;
    let (origin, partition) = (requester.origin, request.partition);
    match cx
        .broker
        .topic_error(origin, &request.topic, request.topic_id, partition)
    {
        Some(code) => Err((code, "the quorum has no such topic")),
        None => Ok(batch),
    }
}

fn renew_keys(cx: &mut Context, batch: &RenewalBatch) -> Result<RefusedRenewals, RenewalError> {
    if cx.replica.raft().role() != Role::Leader || cx.replica.has_begun_handover() {
        return Err(NOT_LEADER_ERROR);
    }
    if let Some(message) = cx.replica.unsupported_expiry_message() {
        return Err((ErrorCode::POLICY_VIOLATION, message));
    }
    let refused = cx.replica.renew_keys(cx.now, &batch.keys);
    refused.ok_or(NOT_READY_ERROR)
}
