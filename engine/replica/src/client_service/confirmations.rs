//! Holds requests until a majority has confirmed that this node is still the leader.
//!
//! A lease is not enough, because another leader can be elected before it expires, for example when
//! this node's port refuses connections. So a response that must be up to date waits for a
//! confirmation round that began after its request arrived, as in Raft's ReadIndex. Requests for
//! group offsets do the same in `groups.rs`.

use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester};
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Role};
use quorate_wire::ApiRequest;
use std::collections::VecDeque;

/// Timeout for confirming leadership, after which the client is told to look for the leader.
pub(super) const CONFIRMATION_TIMEOUT_MS: u64 = 2_000;

/// Maximum number of pending requests. Further requests get a retriable error.
const PENDING_REQUESTS_MAX: usize = 16_384;

struct UnconfirmedRequest {
    requester: Requester,
    request: ApiRequest,
    confirmation_round: ConfirmationRound,
    deadline: Instant,
}

/// Requests waiting for leadership confirmation, in arrival order and therefore in round order.
#[derive(Default)]
pub(super) struct LeadershipConfirmations(VecDeque<UnconfirmedRequest>);

impl PendingRequests for LeadershipConfirmations {
    fn needs_polling(&self) -> bool {
        !self.0.is_empty()
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.front().map(|first| first.deadline)
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.0.retain(|one| !is_gone(one.requester));
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        let all = self.0.drain(..);
        responses.extend(all.map(|one| not_leader_response(one.requester, &one.request)));
    }
}

fn not_leader_response(requester: Requester, request: &ApiRequest) -> Answer {
    let error = match request {
        ApiRequest::ListOffsets(_)
        | ApiRequest::OffsetForLeaderEpoch(_)
        | ApiRequest::Fetch(_)
        | ApiRequest::GetKey(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ApiRequest::IncrementalAlterConfigs(_)
        | ApiRequest::DescribeConfigs(_)
        | ApiRequest::ListPartitionReassignments(_) => ErrorCode::NOT_CONTROLLER,
        _ => ErrorCode::NOT_COORDINATOR,
    };
    let text = "this node could not confirm its leadership with a majority of the voters. Find \
                the current leader, and try again";
    requester.to_client_response(requester.error_response(request, error, text))
}

/// Returns whether `request` needs leadership confirmation, because a deposed leader would answer
/// it incorrectly.
pub(super) fn needs_leadership_confirmation(cx: &Context, request: &ApiRequest) -> bool {
    let broker = cx.broker;
    let replica = &*cx.replica;
    let claims_to_be_current = match request {
        ApiRequest::ListOffsets(request) => {
            super::list_offsets::depends_on_high_watermark(request) && broker.serves_reads(replica)
        }
        ApiRequest::OffsetForLeaderEpoch(_) => broker.serves_reads(replica),
        ApiRequest::GetKey(_) | ApiRequest::ListPartitionReassignments(_) => true,
        // An unchanged setting appends no record, so no commit would confirm the leadership.
        ApiRequest::IncrementalAlterConfigs(request) => {
            broker.request_sets_same_policy(replica, request)
        }
        ApiRequest::DescribeConfigs(request) => request
            .resources
            .iter()
            .any(|one| broker.is_log_topic(one.resource_type, &one.resource_name)),
        // OFFSET_OUT_OF_RANGE would reset a consumer that has read from a newer leader.
        ApiRequest::Fetch(request) => {
            let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
            let raft = replica.raft();
            asked.any(|one| {
                let seen_end = one.options.read.seen_end.as_ref().map(|end| end.offset);
                one.fetch_offset > raft.log_end_offset() && !one.is_repair
                    || seen_end > raft.high_watermark()
            }) && broker.serves_reads(replica)
        }
        ApiRequest::JoinGroup(_)
        | ApiRequest::SyncGroup(_)
        | ApiRequest::Heartbeat(_)
        | ApiRequest::LeaveGroup(_)
        | ApiRequest::DescribeGroups(_) => broker.supports_consumer_groups(replica),
        _ => false,
    };
    claims_to_be_current && replica.raft().role() == Role::Leader
}
impl LeadershipConfirmations {
    /// Starts a leadership confirmation round and holds `request` until it completes.
    pub(super) fn start_confirmation(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
    ) {
        let has_room = self.0.len() < PENDING_REQUESTS_MAX;
        let Some(confirmation_round) = cx
            .replica
            .begin_confirmation_round(cx.now)
            .filter(|_| has_room)
        else {
            return cx.responses.push(not_leader_response(requester, &request));
        };
        let deadline = cx.now.instant.plus_ms(CONFIRMATION_TIMEOUT_MS);
        self.0.push_back(UnconfirmedRequest {
            requester,
            request,
            confirmation_round,
            deadline,
        });
    }

    /// Returns the next request for which leadership is confirmed, rejecting any that have timed
    /// out.
    pub(super) fn next_confirmed_request(
        &mut self,
        cx: &mut Context,
    ) -> Option<(Requester, ApiRequest)> {
        loop {
            let is_confirmed = cx
                .replica
                .raft()
                .is_leadership_confirmed(self.0.front()?.confirmation_round);
            let is_over =
                |first: &mut UnconfirmedRequest| is_confirmed || first.deadline <= cx.now.instant;
            let first = self.0.pop_front_if(is_over)?;
            if is_confirmed {
                return Some((first.requester, first.request));
            }
            cx.responses
                .push(not_leader_response(first.requester, &first.request));
        }
    }
}
