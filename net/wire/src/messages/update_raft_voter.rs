//! UpdateRaftVoter (api key 82): a voter tells the leader its endpoints and what it supports
//! (KIP-853).

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId};

message! {
    /// A voter says what it is.
    pub struct UpdateRaftVoterRequest {
        /// The sender's cluster; null is accepted by Kafka.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The sender's epoch.
        current_leader_epoch: Epoch [0 +];
        /// The voter.
        voter_id: NodeId [0 +];
        /// Its data directory.
        voter_directory_id: DirectoryId [0 +];
        /// Its endpoints for other nodes.
        listeners: Vec<LeaderEndpoint> [0 +];
        /// The levels of `kraft.version` that it supports.
        kraft_version_feature: SupportedRange [0 +];
    }

    /// Levels of a feature.
    pub struct SupportedRange {
        /// Lowest.
        min_supported_version: i16 [0 +];
        /// Highest.
        max_supported_version: i16 [0 +];
    }

    /// Response to an UpdateRaftVoter.
    pub struct UpdateRaftVoterResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or why the voter is none.
        error_code: ErrorCode [0 +];
        /// The leader as whoever responds knows it.
        current_leader: VoterUpdateLeader [0 +] [tag 0];
    }

    /// A leader with its endpoint.
    pub struct VoterUpdateLeader {
        /// The leader; -1 if unknown.
        leader_id: NodeId [0 +] [default -1];
        /// Its epoch; -1 if unknown.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
        /// Host name or address; empty if unknown.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
    }
}
