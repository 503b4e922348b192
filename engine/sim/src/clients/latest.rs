//! A client that queries the latest offset with ListOffsets. It queries every node that claims to
//! lead, so a deposed leader receives requests until it steps down.

use crate::checkers::Violation;
use crate::world::World;
use crate::world::node::{Input, RunningNode};
use crate::world::service::CONSUMER_CONNECTION_LANE;
use crate::world::setup::{TOPIC, client_request_origin, node_index_to_id};
use quorate_raft::{ErrorCode, Role};
use quorate_wire::list_offsets::{
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopic,
};

/// The probability, per mille, that a periodic sweep queries the current leader.
const LEADER_PER_MILLE: u64 = 300;
/// The probability, per mille, that a periodic sweep queries a node that is not a leader.
const OTHER_PER_MILLE: u64 = 10;

const VERSION: i16 = 9;

impl World {
    /// Queries all deposed leaders, and randomly chosen other nodes, for the latest offset.
    pub(crate) fn ask_for_latest(&mut self) {
        let newest = self.leader();
        for node in 0..self.scenario.nodes() {
            let Some(running) = &mut self.nodes[node].running_state else {
                continue;
            };
            let per_mille = match running.member.replica.raft().role() {
                Role::Leader if newest == Some(node) => LEADER_PER_MILLE,
                Role::Leader => 1000,
                _ => OTHER_PER_MILLE,
            };
            if self.rng.chance(per_mille) {
                self.last_request_id += 1;
                let request_id = self.last_request_id;
                let known = self.checkers.stale_reads.known();
                running.pending_list_offsets.insert(request_id, known);
                self.deliver_input(node, Input::Latest(request_id));
            }
        }
    }

    /// Delivers a ListOffsets request for the latest offset to a node.
    pub(crate) fn list_latest(&mut self, node: usize, running: &mut RunningNode, request_id: u64) {
        let partition = ListOffsetsPartition {
            timestamp: LATEST_TIMESTAMP,
            ..Default::default()
        };
        let topic = ListOffsetsTopic {
            name: TOPIC.to_owned(),
            partitions: vec![partition],
        };
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: vec![topic],
            ..Default::default()
        };
        let now = self.nodes[node].clocks(self.now);
        let origin =
            client_request_origin(request_id, quorate_wire::ApiKey::ListOffsets, VERSION, now);
        let member = &mut running.member;
        member.on_client_request(now, CONSUMER_CONNECTION_LANE, origin, request.into());
    }

    pub(crate) fn on_latest_response(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        request_id: u64,
        response: &ListOffsetsResponse,
    ) -> Result<(), Violation> {
        let known = running.pending_list_offsets.remove(&request_id);
        let known = known.expect("a request has one response");
        let listed = &response.topics[0].partitions[0];
        let id = node_index_to_id(node);
        match listed.error_code {
            ErrorCode::NONE => {}
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::REQUEST_TIMED_OUT => return Ok(()),
            error => return Err(Violation::WronglyRefused { node: id, error }),
        }
        let what = "reports the latest offset {a}";
        let end = listed.offset;
        self.trace
            .record_event(self.now, node, what, end.0.unsigned_abs(), 0);
        self.stats.latest_offsets += 1;
        let committed = self.checkers.committed_log.log();
        self.checkers
            .stale_reads
            .on_latest(id, known, end, committed)
    }
}
