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
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse, RecordError,
};
use quorate_wire::renewal::{RENEWAL_LINGER_MS_MAX, RenewalRequest};
use quorate_wire::{Name, Uuid};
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

struct Renewal {
    requester: Requester,
    topic: (Name, Uuid),
    refused: RefusedRenewals,
}

impl Renewal {
    fn into_answer(self, error: Option<RenewalError>) -> Answer {
        // Leaving out the topic saves three quarters of the bytes that an idle fleet receives.
        if error.is_none() && self.refused.is_empty() {
            let response = ProduceResponse::default();
            return self.requester.to_client_response(response.into());
        }
        let refused = self.refused.into_iter().filter(|_| error.is_none());
        let record_errors = refused.map(|(batch_index, refusal)| RecordError {
            batch_index,
            batch_index_error_message: Some(refusal.message().to_owned()),
        });
        let partition = ProducePartitionResponse {
            error_code: error.map_or(ErrorCode::NONE, |(code, _)| code),
            error_message: error.map(|(_, message)| message.to_owned()),
            base_offset: Offset(-1),
            record_errors: record_errors.collect(),
            ..Default::default()
        };
        let topic = ProduceTopicResponse {
            name: self.topic.0,
            topic_id: self.topic.1,
            partition_responses: [partition].into(),
        };
        let response = ProduceResponse {
            responses: [topic].into(),
            ..Default::default()
        };
        self.requester.to_client_response(response.into())
    }
}

/// The renewals that share a confirmation round.
struct RenewalRound {
    round: ConfirmationRound,
    deadline: Instant,
    renewals: Vec<Renewal>,
}

#[derive(Default)]
pub(super) struct Renewals {
    /// The renewals whose round has not begun, and the time at which it must begin.
    lingering: Vec<Renewal>,
    round_due_at: Option<Instant>,
    rounds: VecDeque<RenewalRound>,
}

impl PendingRequests for Renewals {
    fn needs_polling(&self) -> bool {
        !self.rounds.is_empty()
    }

    fn deadline(&self) -> Option<Instant> {
        let timeout = self.rounds.front().map(|first| first.deadline);
        Instant::earliest([self.round_due_at, timeout])
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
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
    #[inline(never)]
    pub(super) fn handle_renewal(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &mut ProduceRequest,
    ) {
        let topic = request.topic_data.first();
        let mut renewal = Renewal {
            requester,
            topic: topic.map_or_else(Default::default, |it| (it.name.clone(), it.topic_id)),
            refused: Vec::new(),
        };
        let renewed = decode_renewal(cx, requester, request).and_then(|request| {
            renewal.refused = renew_keys(cx, &request)?;
            Ok(request.linger_ms)
        });
        let linger_ms = match renewed {
            Ok(_)
                if cx
                    .replica
                    .raft()
                    .has_planted_bug(Mutant::DeposedLeaderRenews) =>
            {
                return cx.responses.push(renewal.into_answer(None));
            }
            // A sole voter's round costs nothing.
            Ok(_) if cx.replica.raft().voters().len() == 1 => 0,
            Ok(linger_ms) => linger_ms.min(RENEWAL_LINGER_MS_MAX),
            Err(error) => return cx.responses.push(renewal.into_answer(Some(error))),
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
                deadline: now.plus_ms(CONFIRMATION_TIMEOUT_MS),
                renewals: std::mem::take(&mut self.lingering),
            });
        }
        while let Some(first) = self.rounds.front() {
            let is_confirmed = cx.replica.raft().is_leadership_confirmed(first.round);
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

fn decode_renewal(
    cx: &Context,
    requester: Requester,
    request: &mut ProduceRequest,
) -> Result<RenewalRequest, RenewalError> {
    let [topic] = &mut request.topic_data[..] else {
        return Err(MALFORMED_ERROR);
    };
    let [partition] = &mut topic.partition_data[..] else {
        return Err(MALFORMED_ERROR);
    };
    let origin = requester.origin;
    if let Some(code) = cx
        .broker
        .topic_error(origin, &topic.name, topic.topic_id, partition.index)
    {
        return Err((code, "the quorum has no such topic"));
    }
    let payload = partition.records.take();
    let payload = payload.filter(|_| !origin.slot.is_oversized_produce());
    payload
        .and_then(RenewalRequest::decode)
        .ok_or(MALFORMED_ERROR)
}

fn renew_keys(cx: &mut Context, request: &RenewalRequest) -> Result<RefusedRenewals, RenewalError> {
    if cx.replica.raft().role() != Role::Leader {
        return Err(NOT_LEADER_ERROR);
    }
    if let Some(message) = cx.replica.unsupported_expiry_message() {
        return Err((ErrorCode::POLICY_VIOLATION, message));
    }
    let refused = cx.replica.renew_keys(cx.now, &request.keys);
    refused.ok_or(NOT_READY_ERROR)
}
