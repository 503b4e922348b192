//! DescribeCluster (api key 60): nodes and controller; how clients of a controller listener find
//! the leader (KIP-919).

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_raft::{ErrorCode, NodeId};

/// `endpoint_type` of a client listener.
pub const ENDPOINT_TYPE_BROKER: i8 = 1;
/// `endpoint_type` of a controller listener.
pub const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

message! {
    /// Asks for the nodes of the cluster.
    pub struct DescribeClusterRequest {
        /// Whether to say what the client may do to the cluster.
        include_cluster_authorized_operations: bool [0 +];
        /// 1 for clients' listeners, 2 for controllers'.
        endpoint_type: i8 [1 +] [default ENDPOINT_TYPE_BROKER];
        /// Whether to list fenced brokers; Quorate has none.
        include_fenced_brokers: bool [2 +];
        /// The checksum of the users and rules of the node that asks; 0 if it has none.
        /// Not part of Kafka's protocol.
        security_checksum: i64 [0 +] [tag 10000] [ignorable];
        /// In which of those two files it has entries; 0 if it does not say it.
        security_files: i8 [0 +] [tag 10001] [ignorable];
        /// A checksum of the settings of its authorizer; 0 if it does not say it.
        authorizer_checksum: i64 [0 +] [tag 10002] [ignorable];
    }

    /// The nodes of the cluster.
    pub struct DescribeClusterResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, 114 or 115.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// As in the request. Dropped for versions that lack it.
        endpoint_type: i8 [1 +] [default ENDPOINT_TYPE_BROKER] [ignorable];
        /// The cluster.
        cluster_id: String [0 +];
        /// The leader; -1 if unknown.
        controller_id: NodeId [0 +] [default -1];
        /// The nodes, with their endpoints of the kind asked for.
        brokers: Vec<DescribeClusterBroker> [0 +];
        /// Bit set, or -2^31 when it was not asked for.
        cluster_authorized_operations: i32 [0 +] [default i32::MIN];
        /// The checksum of the users and rules of the node that responds, for other nodes.
        /// Not part of Kafka's protocol.
        security_checksum: i64 [0 +] [tag 10000] [ignorable];
        /// In which of those two files it has entries; 0 if it does not say it.
        security_files: i8 [0 +] [tag 10001] [ignorable];
        /// A checksum of the settings of its authorizer; 0 if it does not say it.
        authorizer_checksum: i64 [0 +] [tag 10002] [ignorable];
        /// The node that responds; -1 if it does not say it.
        node_id: NodeId [0 +] [default -1] [tag 10003] [ignorable];
        /// For so long, a new leader may not list all observers yet.
        observers_known_in_ms: i64 [0 +] [tag 10004] [ignorable];
        /// The id of the history of its log; 0 if it does not know or say it.
        history_id: i64 [0 +] [tag 10005] [ignorable];
        /// That history began with a restore or a recovery.
        is_restored: bool [0 +] [tag 10006] [ignorable];
    }

    /// A node.
    pub struct DescribeClusterBroker {
        /// The node.
        broker_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
        /// Never set by Quorate.
        rack: Option<String> [0 +] [nullable 0];
        /// Never set by Quorate. Dropped for versions that lack it.
        is_fenced: bool [2 +] [ignorable];
        /// All its client listeners, for other nodes. Not part of Kafka's protocol.
        listeners: Vec<LeaderEndpoint> [0 +] [tag 10000] [ignorable];
    }
}
