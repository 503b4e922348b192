//! UpdateRaftVoter (api key 82): a voter tells the leader its endpoints and what it supports
//! (KIP-853).

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// A voter's report of its endpoints and supported versions to the leader.
    pub struct UpdateRaftVoterRequest {
        /// The sender's cluster ID. Kafka also accepts `None`.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The sender's epoch.
        current_leader_epoch: Epoch [0 +];
        /// The node ID of the voter.
        voter_id: NodeId [0 +];
        /// The voter's directory ID.
        voter_directory_id: DirectoryId [0 +];
        /// The voter's controller endpoints.
        listeners: Vec<LeaderEndpoint> [0 +];
        /// The `kraft.version` levels that the voter supports.
        kraft_version_feature: SupportedRange [0 +];
    }

    /// An inclusive range of supported feature levels.
    pub struct SupportedRange {
        /// The lowest supported level.
        min_supported_version: i16 [0 +];
        /// The highest supported level.
        max_supported_version: i16 [0 +];
    }

    /// The response to an UpdateRaftVoter request.
    pub struct UpdateRaftVoterResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The current leader as known to the responding node.
        current_leader: VoterUpdateLeader [0 +] [tag 0];
    }

    /// A leader with its endpoint.
    pub struct VoterUpdateLeader {
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +] [default -1];
        /// The leader's epoch, or -1 if unknown.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
        /// Host name or address; empty if unknown.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
    }
}
