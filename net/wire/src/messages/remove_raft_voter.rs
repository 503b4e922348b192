//! RemoveRaftVoter (api key 81): makes a voter an observer (KIP-853).

use crate::codec::message::message;
use quorate_raft::{DirectoryId, ErrorCode, NodeId};

message! {
    /// Asks the leader to remove a voter.
    pub struct RemoveRaftVoterRequest {
        /// The cluster; null if the client does not know it.
        cluster_id: Option<String> [0 +] [nullable 0];
        /// The voter.
        voter_id: NodeId [0 +];
        /// Its data directory.
        voter_directory_id: DirectoryId [0 +];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [0 +] [tag 10000] [ignorable];
    }

    /// Response to a RemoveRaftVoter.
    pub struct RemoveRaftVoterResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or why the voters are as before.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0] [ignorable];
    }
}
