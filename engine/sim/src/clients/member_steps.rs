//! Takes the requests of the consumer in `member.rs` to a node, and checks the responses.

use crate::checkers::Violation;
use crate::world::World;
use crate::world::node::Running;
use crate::world::setup::{id_of, origin};
use quorate_raft::ErrorCode;
use quorate_replica::client_service::Lane;
use quorate_wire::ApiResponse;

/// The connections of the consumer and of the outsider.
pub(crate) const MEMBERS: Lane = Lane::Loop(1);

/// A new member needs no second JoinGroup in it, and DeleteGroups has it too.
const VERSION: i16 = 2;

impl World {
    /// The consumer sends its next request to this node, unless it knows a newer leader.
    pub(crate) fn step_member(&mut self, node: usize, running: &mut Running) {
        let raft = running.member.replica.raft();
        // An only voter with a full disk serves members that it cannot store.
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
