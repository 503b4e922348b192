//! DescribeQuorum (api key 55): voters and observers, and how far each of them is (KIP-595).

use crate::codec::message::message;
use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};

message! {
    /// Asks the leader for the state of the quorum.
    pub struct DescribeQuorumRequest {
        /// The quorum's topic.
        topics: Vec<DescribeQuorumTopic> [0 +];
    }

    /// A topic of the question.
    pub struct DescribeQuorumTopic {
        /// Its name.
        topic_name: String [0 +];
        /// Its partitions.
        partitions: Vec<DescribeQuorumPartition> [0 +];
    }

    /// A partition of the question.
    pub struct DescribeQuorumPartition {
        /// The partition.
        partition_index: i32 [0 +];
    }

    /// State of the quorum.
    pub struct DescribeQuorumResponse {
        /// NONE, or what is wrong with the request as a whole.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [2 +] [nullable 2] [ignorable];
        /// As in the request.
        topics: Vec<DescribeQuorumTopicResponse> [0 +];
        /// The voters and their listeners. Dropped for versions that lack it.
        nodes: Vec<DescribeQuorumNode> [2 +] [ignorable];
    }

    /// A topic of the response.
    pub struct DescribeQuorumTopicResponse {
        /// Its name.
        topic_name: String [0 +];
        /// As in the request.
        partitions: Vec<DescribeQuorumPartitionResponse> [0 +];
    }

    /// The quorum of a partition.
    pub struct DescribeQuorumPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// NONE, 3 or 6.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [2 +] [nullable 2] [ignorable];
        /// The leader; -1 if unknown.
        leader_id: NodeId [0 +];
        /// Its epoch.
        leader_epoch: Epoch [0 +];
        /// First offset that is not committed; -1 if unknown.
        high_watermark: Offset [0 +];
        /// The voters.
        current_voters: Vec<DescribedReplica> [0 +];
        /// Who fetches without being a voter.
        observers: Vec<DescribedReplica> [0 +];
        /// The voters at the end of the reassignment that is under way. Quorate's own.
        targets: Vec<DescribedTarget> [0 +] [tag 10000] [ignorable];
        /// Problems that the leader has noticed. Quorate's own.
        problems: Vec<DescribedProblem> [0 +] [tag 10001] [ignorable];
    }

    /// A voter that a reassignment is to have.
    pub struct DescribedTarget {
        /// The replica.
        replica_id: NodeId [0 +];
        /// Its data directory.
        replica_directory_id: DirectoryId [0 +];
        /// NONE if it is a voter or could be one; 8 if it does not fetch, 9 if it lacks records, 35
        /// if it cannot be a voter.
        error_code: ErrorCode [0 +];
        /// Records that it lacks.
        lag: i64 [0 +];
    }

    /// A problem of the quorum.
    pub struct DescribedProblem {
        /// What is wrong, as a name.
        kind: String [0 +];
        /// The node that it is about.
        node_id: NodeId [0 +];
        /// Where that node is, or should be.
        address: String [0 +];
        /// The details.
        text: String [0 +];
    }

    /// How far one replica is, as the leader knows it.
    pub struct DescribedReplica {
        /// The replica.
        replica_id: NodeId [0 +];
        /// Its data directory. Dropped for versions that lack it.
        replica_directory_id: DirectoryId [2 +] [ignorable];
        /// Its log end offset; -1 if unknown.
        log_end_offset: Offset [0 +];
        /// When it last fetched, in ms since 1970; -1 if unknown.
        last_fetch_timestamp: i64 [1 +] [default -1] [ignorable];
        /// When it last had everything, in ms since 1970; -1 if unknown.
        last_caught_up_timestamp: i64 [1 +] [default -1] [ignorable];
    }

    /// A voter and where it listens.
    pub struct DescribeQuorumNode {
        /// The voter.
        node_id: NodeId [2 +];
        /// Its listeners.
        listeners: Vec<DescribeQuorumListener> [2 +];
    }

    /// A listener of a voter.
    pub struct DescribeQuorumListener {
        /// Name of the listener.
        name: String [2 +];
        /// Host name or address.
        host: String [2 +];
        /// TCP port.
        port: u16 [2 +];
    }
}

impl DescribeQuorumRequest {
    /// Asks about the log of `topic`.
    #[doc(hidden)]
    #[must_use]
    pub fn of(topic: &str) -> Self {
        let partitions = vec![DescribeQuorumPartition::default()];
        Self {
            topics: vec![DescribeQuorumTopic {
                topic_name: topic.to_owned(),
                partitions,
            }],
        }
    }
}

impl DescribeQuorumResponse {
    /// The description of the log, if a leader has given it.
    #[doc(hidden)]
    #[must_use]
    pub fn leaders_view(&self) -> Option<&DescribeQuorumPartitionResponse> {
        let mut partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let led = partitions.find(|one| one.error_code.is_none() && one.leader_id >= 0);
        led.filter(|_| self.error_code.is_none())
    }
}
