//! RemoveRaftVoter (api key 81): makes a voter an observer (KIP-853).

use crate::codec::message::message;
use quorate_types::{DirectoryId, ErrorCode, NodeId};

message! {
    /// Asks the leader to remove a voter.
    pub struct RemoveRaftVoterRequest {
        /// The cluster ID, or `None` if the client does not know it.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The node ID of the voter.
        voter_id: NodeId [0 +];
        /// The voter's directory ID.
        voter_directory_id: DirectoryId [0 +];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10000] [ignorable];
    }

    /// The response to a RemoveRaftVoter request.
    pub struct RemoveRaftVoterResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0] [ignorable];
    }
}
