//! AddRaftVoter (api key 80): makes a replica that has caught up a voter (KIP-853).

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_raft::{DirectoryId, ErrorCode, NodeId};

message! {
    /// Asks the leader to add a voter.
    pub struct AddRaftVoterRequest {
        /// The cluster; null if the client does not know it.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +];
        /// The new voter.
        voter_id: NodeId [0 +];
        /// Its data directory.
        voter_directory_id: DirectoryId [0 +];
        /// Its endpoints for other nodes.
        listeners: Vec<LeaderEndpoint> [0 +];
        /// Whether the response waits for the commit, not only for the append.
        ack_when_committed: bool [1 +] [default true];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10000] [ignorable];
    }

    /// Response to an AddRaftVoter.
    pub struct AddRaftVoterResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or why the voters are as before.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0] [ignorable];
    }
}
