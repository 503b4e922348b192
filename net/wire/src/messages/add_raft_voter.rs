//! AddRaftVoter (api key 80): makes a replica that has caught up a voter (KIP-853).

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_types::{DirectoryId, ErrorCode, NodeId};

message! {
    /// Asks the leader to add a voter.
    pub struct AddRaftVoterRequest {
        /// The cluster ID, or `None` if the client does not know it.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +];
        /// The node ID of the new voter.
        voter_id: NodeId [0 +];
        /// The voter's directory ID.
        voter_directory_id: DirectoryId [0 +];
        /// The voter's controller endpoints.
        listeners: Vec<LeaderEndpoint> [0 +];
        /// Whether the response waits for the commit, not only for the append.
        ack_when_committed: bool [1 +] [default true];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10000] [ignorable];
    }

    /// The response to an AddRaftVoter request.
    pub struct AddRaftVoterResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0] [ignorable];
    }
}
