//! Sends the requests of the consumer in `member.rs` and checks the responses.

use crate::checkers::Violation;
use crate::world::World;
use crate::world::node::RunningNode;
use crate::world::setup::{client_request_origin, node_index_to_id};
use quorate_raft::ErrorCode;
use quorate_replica::client_service::Lane;
use quorate_wire::ApiResponse;

/// The client loop that serves the simulated group member and the DeleteGroups requests.
pub(crate) const GROUP_CLIENT_LOOP: Lane = Lane::Loop(1);

/// The API version of all group requests. In this version a new member needs only one JoinGroup,
/// and DeleteGroups supports it too.
const GROUP_API_VERSION: i16 = 2;

impl World {
    /// Sends the consumer's next request to `node`, unless the consumer has seen a newer leader.
    pub(crate) fn send_group_member_request(&mut self, node: usize, running: &mut RunningNode) {
        let raft = running.member.replica.raft();
        // A sole voter with a full disk serves members without persisting them.
        let stores_none =
            running.member.replica.is_disk_full() && raft.voters().voters().len() == 1;
        if Some(raft.epoch()) < self.consumer_group_member.assignment_leader_epoch || stores_none {
            return;
        }
        let request = self
            .consumer_group_member
            .next_request(raft.log_end_offset());
        let now = self.nodes[node].clocks(self.now);
        let origin = client_request_origin(
            self.consumer_group_member.requests_sent,
            request.api(),
            GROUP_API_VERSION,
            now,
        );
        (running.member).on_client_request(now, GROUP_CLIENT_LOOP, origin, request);
    }

    pub(crate) fn on_group_member_response(
        &mut self,
        node: usize,
        running: &RunningNode,
        (request, response): (u64, ApiResponse),
    ) -> Result<(), Violation> {
        let member = &mut self.consumer_group_member;
        if request != member.requests_sent {
            return Ok(());
        }
        let error = match response {
            ApiResponse::JoinGroup(joined) if joined.error_code.is_none() => {
                member.member_id_and_generation = Some((joined.member_id, joined.generation_id));
                return Ok(());
            }
            ApiResponse::SyncGroup(synced) if synced.error_code.is_none() => {
                member.assignment_leader_epoch = Some(running.member.replica.raft().epoch());
                return Ok(());
            }
            ApiResponse::SyncGroup(_) => {
                member.member_id_and_generation = None;
                return Ok(());
            }
            ApiResponse::Heartbeat(response) => response.error_code,
            ApiResponse::OffsetCommit(response) => response.topics[0].partitions[0].error_code,
            ApiResponse::DeleteGroups(response) => match response.results[0].error_code {
                ErrorCode::NONE => ErrorCode::GROUP_ID_NOT_FOUND,
                error => error,
            },
            _ => return Ok(()),
        };
        self.stats.member_requests += u64::from(error.is_none());
        let is_forgotten = [
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::GROUP_ID_NOT_FOUND,
        ];
        if is_forgotten.contains(&error) {
            let node = node_index_to_id(node);
            return Err(Violation::MemberForgotten { node, error });
        }
        Ok(())
    }
}
