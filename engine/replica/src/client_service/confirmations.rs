//! Holds requests until a majority has confirmed that this node still leads.
//!
//! Another leader can be elected within the lease, for example when this node's port refuses
//! connections. So a response that claims to be current waits for a round that began after its
//! request arrived. Requests for the offsets of groups wait for their round in `groups`.

use super::{Answer, ClientService, Requester};
use crate::now::Now;
use crate::replica::Replica;
use quorate_raft::{ErrorCode, Instant, Role, Round};
use quorate_wire::ApiRequest;
use std::collections::VecDeque;

/// How long a request waits for a majority. Then the client looks for the leader again.
pub(super) const WAIT_MS: u64 = 2_000;

/// Requests that may wait. Further clients retry.
const WAITING_MAX: usize = 16_384;

struct Waiting {
    requester: Requester,
    request: ApiRequest,
    round: Round,
    deadline: Instant,
}

/// The requests in the order of their arrival, which is also the order of their rounds.
#[derive(Default)]
pub(super) struct Confirmations(VecDeque<Waiting>);

impl Confirmations {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.front().map(|first| first.deadline)
    }

    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.0.retain(|one| !is_gone(one.requester));
    }

    /// The leadership has ended.
    pub(super) fn close(&mut self, responses: &mut Vec<Answer>) {
        let all = self.0.drain(..);
        responses.extend(all.map(|one| refusal(one.requester, &one.request)));
    }
}

fn refusal(requester: Requester, request: &ApiRequest) -> Answer {
    let error = match request {
        ApiRequest::ListOffsets(_) | ApiRequest::OffsetForLeaderEpoch(_) | ApiRequest::Fetch(_) => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        _ => ErrorCode::NOT_COORDINATOR,
    };
    let text = "no majority of the voters confirms that this node leads. Look for the leader";
    requester.answer(requester.refusal(request, error, text))
}

impl ClientService {
    /// Whether this node would give a wrong response to `request` if it had been replaced.
    pub(super) fn needs_confirmation(&self, replica: &Replica, request: &ApiRequest) -> bool {
        let claims_to_be_current = match request {
            ApiRequest::ListOffsets(request) => {
                super::list_offsets::depends_on_end(request) && self.serves_reads(replica)
            }
            ApiRequest::OffsetForLeaderEpoch(_) => self.serves_reads(replica),
            // OFFSET_OUT_OF_RANGE would reset a consumer that has read from a newer leader.
            ApiRequest::Fetch(request) => {
                let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
                let end = replica.raft().log_end_offset();
                asked.any(|one| one.fetch_offset > end && !one.is_repair)
                    && self.serves_reads(replica)
            }
            ApiRequest::JoinGroup(_)
            | ApiRequest::SyncGroup(_)
            | ApiRequest::Heartbeat(_)
            | ApiRequest::LeaveGroup(_)
            | ApiRequest::DescribeGroups(_) => self.has_groups(replica),
            _ => false,
        };
        claims_to_be_current && replica.raft().role() == Role::Leader
    }

    /// Serves `request` after a round that begins now.
    pub(super) fn confirm(
        &mut self,
        now: Now,
        replica: &mut Replica,
        requester: Requester,
        request: ApiRequest,
        responses: &mut Vec<Answer>,
    ) {
        let has_room = self.confirmations.0.len() < WAITING_MAX;
        let Some(round) = replica.begin_round(now).filter(|_| has_room) else {
            return responses.push(refusal(requester, &request));
        };
        self.confirmations.0.push_back(Waiting {
            requester,
            request,
            round,
            deadline: now.instant.plus_ms(WAIT_MS),
        });
        // An only voter is its own majority.
        self.serve_confirmed(now, replica, responses);
    }

    /// Serves the requests whose round is confirmed, and refuses those that have timed out.
    pub(super) fn serve_confirmed(
        &mut self,
        now: Now,
        replica: &mut Replica,
        responses: &mut Vec<Answer>,
    ) {
        while let Some(first) = self.confirmations.0.front() {
            let is_confirmed = replica.raft().is_confirmed(first.round);
            let is_over = |first: &mut Waiting| is_confirmed || first.deadline <= now.instant;
            let Some(Waiting {
                requester, request, ..
            }) = self.confirmations.0.pop_front_if(is_over)
            else {
                return;
            };
            match request {
                request if !is_confirmed => responses.push(refusal(requester, &request)),
                ApiRequest::ListOffsets(request) => {
                    self.list_offsets(replica, requester, &request, responses);
                }
                ApiRequest::Fetch(request) => {
                    self.fetch(now, replica, requester, &request, responses)
                }
                ApiRequest::OffsetForLeaderEpoch(request) => {
                    let response = self.offset_for_leader_epoch(replica, &request);
                    responses.push(requester.answer(response.into()));
                }
                request => self.serve_group(now, replica, requester, request, responses),
            }
        }
    }
}
