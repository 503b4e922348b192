//! Serves UpdateRaftVoter, with which a voter reports its endpoints and `kraft.version` support.
//!
//! Kafka's voters repeat the request until they get a response. Quorate nodes send the same
//! information when they introduce themselves.

use super::broker::Broker;
use super::reads::leader_epoch_error;
use crate::now::Now;
use crate::replica::Replica;
use quorate_format::{LoggedVoter, VoterListener};
use quorate_raft::{Endpoint, ErrorCode, ReplicaKey, Role};
use quorate_wire::KRAFT_VERSIONS;
use quorate_wire::update_raft_voter::{
    UpdateRaftVoterRequest, UpdateRaftVoterResponse, VoterUpdateLeader,
};

impl Broker {
    pub(super) fn update_raft_voter(
        &self,
        now: Now,
        replica: &mut Replica,
        request: &UpdateRaftVoterRequest,
    ) -> UpdateRaftVoterResponse {
        let fault = self.validate_voter_update(replica, request);
        let range = &request.kraft_version_feature;
        if fault.is_none() && range.max_supported_version >= *KRAFT_VERSIONS.end() {
            let listeners = request.listeners.iter().map(|listener| VoterListener {
                name: listener.name.clone(),
                endpoint: Endpoint::new(&listener.host, listener.port),
            });
            let voter = LoggedVoter {
                key: ReplicaKey::new(request.voter_id, request.voter_directory_id),
                listeners: listeners.collect(),
                versions: (range.min_supported_version, range.max_supported_version),
            };
            replica.on_voter_candidate(now, voter);
        }
        let leader = replica.raft().leader_info();
        let endpoint = leader.endpoint.as_ref();
        UpdateRaftVoterResponse {
            error_code: fault.unwrap_or_default(),
            current_leader: VoterUpdateLeader {
                leader_id: leader.leader_id.unwrap_or(-1),
                leader_epoch: leader.epoch,
                host: endpoint.map_or_else(String::new, |endpoint| endpoint.host.to_string()),
                port: endpoint.map_or(0, |endpoint| endpoint.port.into()),
            },
            ..Default::default()
        }
    }

    /// Validates the request, in the same order as `KafkaRaftClient.handleUpdateVoterRequest`.
    fn validate_voter_update(
        &self,
        replica: &Replica,
        request: &UpdateRaftVoterRequest,
    ) -> Option<ErrorCode> {
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return Some(ErrorCode::INCONSISTENT_CLUSTER_ID);
        }
        if let Some(fault) = leader_epoch_error(replica, request.current_leader_epoch) {
            return Some(fault);
        }
        if replica.raft().role() != Role::Leader {
            return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let range = &request.kraft_version_feature;
        let supports_ours = range.min_supported_version == 0 && range.max_supported_version >= 0;
        if request.listeners.is_empty() || !supports_ours {
            return Some(ErrorCode::INVALID_REQUEST);
        }
        let key = ReplicaKey::new(request.voter_id, request.voter_directory_id);
        (!replica.raft().voters().contains(key)).then_some(ErrorCode::VOTER_NOT_FOUND)
    }
}
