//! Forwards DescribeQuorum and changes to voters, log settings, users and ACL rules to the leader.
//! Kafka's brokers do the same, so Kafka's tools ask only one node.

use super::access_changes::should_handle_via_log;
use super::context::{Context, PendingRequests, Requester};
use super::refusals::{Refusal, not_leader_refusal};
use crate::work::forward::Forward;
use crate::work::response::{Answer, Lane};
use quorate_raft::{Instant, NodeId, Role};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::VecDeque;

/// Maximum number of forwarded changes in flight. Further requests get a not-leader error.
const FORWARDED_CHANGES_MAX: usize = 16;
const FORWARDED_DESCRIBES_MAX: usize = 64;

/// A forwarded request that is waiting for the leader's response.
struct ForwardedRequest {
    id: u64,
    requester: Requester,
    /// The leader to which the request was forwarded.
    leader: Option<NodeId>,
    /// The fallback response, used if the leader gives no usable one.
    fallback_response: ApiResponse,
    deadline: Instant,
}

impl ForwardedRequest {
    fn is_describe_request(&self) -> bool {
        matches!(self.fallback_response, ApiResponse::DescribeQuorum(_))
    }
}

#[derive(Default)]
pub(super) struct RequestForwarder {
    last_request_id: u64,
    unsent_requests: VecDeque<Forward>,
    pending_requests: Vec<ForwardedRequest>,
}

impl PendingRequests for RequestForwarder {
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.pending_requests.retain(|one| !is_gone(one.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        self.pending_requests.iter().map(|one| one.deadline).min()
    }
}

impl RequestForwarder {
    /// Returns whether `request` should be forwarded: it needs the leader, another node is known to
    /// lead, and the in-flight limit allows it.
    pub(super) fn should_forward(
        &self,
        cx: &Context,
        requester: Requester,
        request: &ApiRequest,
    ) -> bool {
        let (is_describe, max) = match request {
            // Clients of a controller listener look for the leader themselves.
            _ if requester.connection_set == Lane::Controllers => return false,
            ApiRequest::DescribeQuorum(_) => {
                let problems = &cx.broker.options.problems;
                if cx
                    .replica
                    .diagnose_lost_majority(cx.now.instant, problems)
                    .is_some()
                {
                    return false;
                }
                (true, FORWARDED_DESCRIBES_MAX)
            }
            ApiRequest::AddRaftVoter(_) | ApiRequest::RemoveRaftVoter(_) => {
                (false, FORWARDED_CHANGES_MAX)
            }
            ApiRequest::IncrementalAlterConfigs(one) if cx.broker.request_changes_policy(one) => {
                (false, FORWARDED_CHANGES_MAX)
            }
            _ if request.api().changes_users_or_acls() && should_handle_via_log(cx, requester) => {
                (false, FORWARDED_CHANGES_MAX)
            }
            _ => return false,
        };
        let raft = cx.replica.raft();
        let leader = raft.leader_for_clients();
        let alike = self
            .pending_requests
            .iter()
            .filter(|one| one.is_describe_request() == is_describe);
        raft.role() != Role::Leader
            && leader.leader_id.and(leader.endpoint).is_some()
            && alike.count() < max
    }

    pub(super) fn enqueue_request(
        &mut self,
        cx: &Context,
        requester: Requester,
        request: ApiRequest,
    ) {
        let fallback_response = match &request {
            ApiRequest::DescribeQuorum(one) => {
                cx.broker.describe_quorum(cx.now, cx.replica, one).into()
            }
            change => {
                let Refusal { error, message, .. } = not_leader_refusal();
                requester.error_response(change, error, &message)
            }
        };
        self.last_request_id += 1;
        let info = cx.replica.raft().leader_for_clients();
        let leader = info.leader_id;
        let forward =
            Forward::new(self.last_request_id, info, request).expect("the leader is known");
        let deadline = cx.now.instant.plus_ms(forward.timeout_ms());
        self.pending_requests.push(ForwardedRequest {
            id: forward.id,
            requester,
            leader,
            fallback_response,
            deadline,
        });
        self.unsent_requests.push_back(forward);
    }

    pub(super) fn next_unsent_request(&mut self) -> Option<Forward> {
        self.unsent_requests.pop_front()
    }

    pub(super) fn on_response(&mut self, id: u64, response: Option<ApiResponse>) -> Option<Answer> {
        let at = self.pending_requests.iter().position(|one| one.id == id)?;
        let ForwardedRequest {
            requester,
            fallback_response,
            ..
        } = self.pending_requests.swap_remove(at);
        let is_of_use = |response: &ApiResponse| match response {
            ApiResponse::DescribeQuorum(quorum) => quorum.partition_with_leader().is_some(),
            other => other.api() == fallback_response.api(),
        };
        Some(requester.to_client_response(response.filter(is_of_use).unwrap_or(fallback_response)))
    }

    /// Sends the fallback response for requests that timed out, or whose leader was replaced and
    /// may never respond.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.pending_requests.is_empty() {
            return;
        }
        let now = cx.now.instant;
        let leader = cx.replica.raft().leader_for_clients().leader_id;
        let is_late = |one: &mut ForwardedRequest| {
            one.deadline <= now || (leader.is_some() && leader != one.leader)
        };
        for late in self.pending_requests.extract_if(.., is_late) {
            cx.respond(late.requester, late.fallback_response);
        }
    }
}
