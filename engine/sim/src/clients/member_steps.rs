//! Sends the requests of the consumer in `member.rs` and checks the responses.

use crate::checkers::Violation;
use crate::world::World;
use crate::world::node::Running;
use crate::world::setup::{id_of, origin};
use quorate_raft::ErrorCode;
use quorate_replica::client_service::Lane;
use quorate_wire::ApiResponse;

/// The client loop that serves the simulated group member and the DeleteGroups requests.
pub(crate) const MEMBERS: Lane = Lane::Loop(1);

/// The API version of all group requests. In this version a new member needs only one JoinGroup,
/// and DeleteGroups supports it too.
const VERSION: i16 = 2;

impl World {
    /// Sends the consumer's next request to `node`, unless the consumer has seen a newer leader.
    pub(crate) fn step_member(&mut self, node: usize, running: &mut Running) {
        let raft = running.member.replica.raft();
        // A sole voter with a full disk serves members without persisting them.
        let stores_none =
            running.member.replica.is_disk_full() && raft.voters().voters().len() == 1;
        if Some(raft.epoch()) < self.member.assigned_in || stores_none {
            return;
        }
        let request = self.member.next_request(raft.log_end_offset());
        let now = self.nodes[node].clocks(self.now);
        let origin = origin(self.member.requests, request.api(), VERSION, now);
        (running.member).on_client_request(now, MEMBERS, origin, request);
    }

    pub(crate) fn on_member_response(
        &mut self,
        node: usize,
        running: &Running,
        (request, response): (u64, ApiResponse),
    ) -> Result<(), Violation> {
        let member = &mut self.member;
        if request != member.requests {
            return Ok(());
        }
        let error = match response {
            ApiResponse::JoinGroup(joined) if joined.error_code.is_none() => {
                member.joined = Some((joined.member_id, joined.generation_id));
                return Ok(());
            }
            ApiResponse::SyncGroup(synced) if synced.error_code.is_none() => {
                member.assigned_in = Some(running.member.replica.raft().epoch());
                return Ok(());
            }
            ApiResponse::SyncGroup(_) => {
                member.joined = None;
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
            let node = id_of(node);
            return Err(Violation::MemberForgotten { node, error });
        }
        Ok(())
    }
}
