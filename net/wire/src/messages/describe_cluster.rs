//! DescribeCluster (api key 60): nodes and controller; how clients of a controller listener find
//! the leader (KIP-919).
//!
//! These structs gain fields with the protocol, so end their patterns and literals with `..`.

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_types::{ErrorCode, NodeId};

/// `endpoint_type` of a client listener.
pub const ENDPOINT_TYPE_BROKER: i8 = 1;
/// `endpoint_type` of a controller listener.
pub const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

message! {
    /// Asks for the nodes of the cluster.
    pub struct DescribeClusterRequest {
        /// Whether the response should list the operations that the client may perform.
        include_cluster_authorized_operations: bool [0 +];
        /// The kind of endpoint to list: 1 for client listeners, 2 for controller listeners.
        endpoint_type: i8 [1 +] [default ENDPOINT_TYPE_BROKER];
        /// Whether to list fenced brokers; Quorate has none.
        include_fenced_brokers: bool [2 +];
        /// A checksum of the sending node's users and ACL rules, or 0 if it has none. A Quorate
        /// extension between nodes.
        security_checksum: i64 [0 +] [tag 10000] [ignorable];
        /// Bit flags that describe the sender's security setup, or 0 if not reported.
        ///
        /// - bit 0: set between nodes. Clients get only bits 3 to 7
        /// - bit 1: the users file has entries
        /// - bit 2: the ACL file has entries
        /// - bit 3: an authorizer is configured
        /// - bits 4 to 7: which listeners require a login or a certificate
        security_files: i8 [0 +] [tag 10001] [ignorable];
        /// A checksum of the sender's authorizer settings, or 0 if not reported.
        authorizer_checksum: i64 [0 +] [tag 10002] [ignorable];
    }

    /// The response to a DescribeCluster request.
    pub struct DescribeClusterResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, such as `NONE`, `MISMATCHED_ENDPOINT_TYPE` or
        /// `UNSUPPORTED_ENDPOINT_TYPE`.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The kind of endpoint listed, echoed from the request.
        endpoint_type: i8 [1 +] [default ENDPOINT_TYPE_BROKER] [ignorable];
        /// The cluster ID.
        cluster_id: String [0 +];
        /// The node ID of the leader, or -1 if unknown.
        controller_id: NodeId [0 +] [default -1];
        /// The nodes and their endpoints of the requested kind.
        brokers: Vec<DescribeClusterBroker> [0 +];
        /// A bit set of the operations that the client may perform, or `i32::MIN` if not reported.
        cluster_authorized_operations: i32 [0 +] [default i32::MIN];
        /// A checksum of the sending node's users and ACL rules, or 0 if it has none. A Quorate
        /// extension between nodes.
        security_checksum: i64 [0 +] [tag 10000] [ignorable];
        /// Bit flags that describe the sender's security setup, or 0 if not reported.
        ///
        /// - bit 0: set between nodes. Clients get only bits 3 to 7
        /// - bit 1: the users file has entries
        /// - bit 2: the ACL file has entries
        /// - bit 3: an authorizer is configured
        /// - bits 4 to 7: which listeners require a login or a certificate
        security_files: i8 [0 +] [tag 10001] [ignorable];
        /// A checksum of the sender's authorizer settings, or 0 if not reported.
        authorizer_checksum: i64 [0 +] [tag 10002] [ignorable];
        /// The ID of the responding node, or -1 if not reported.
        node_id: NodeId [0 +] [default -1] [tag 10003] [ignorable];
        // Release 0.8.0 sends the tag 10004, so it cannot get another meaning.
        /// The ID shared by all logs that descend from the same bootstrap, restore or recovery as
        /// the responding node's log. It is 0 if unknown.
        history_id: i64 [0 +] [tag 10005] [ignorable];
        /// Whether the log was created by a restore from a backup or by a recovery.
        is_restored: bool [0 +] [tag 10006] [ignorable];
        /// The IP addresses from which voters are connected to the responding node. Only other
        /// nodes get them.
        voter_sources: Vec<VoterSource> [0 +] [tag 10007] [ignorable];
        /// The newest epochs of the log in ascending order. Only a leader that has committed in
        /// its epoch lists them, and only for a client that may describe the log.
        epochs: Vec<LogEpoch> [0 +] [tag 10008] [ignorable];
        /// A hash of the backup from which the log was restored, a random number after a recovery,
        /// or else 0.
        restore_origin_id: i64 [0 +] [tag 10020] [ignorable];
    }

    /// The committed records of one epoch that a log has. A Quorate extension.
    pub struct LogEpoch {
        /// The epoch.
        epoch: i32 [0 +];
        /// The offset of the first record that the log still has.
        start_offset: i64 [0 +];
        /// The offset after the last committed record.
        end_offset: i64 [0 +];
        /// The checksum of the epoch's first batch, or -1 if it is unknown.
        checksum: i64 [0 +];
    }

    /// The IP address from which a voter is connected. A Quorate extension.
    pub struct VoterSource {
        /// The node ID of the voter.
        node_id: NodeId [0 +];
        /// The ID of the current run of the voter's process.
        start_id: i64 [0 +];
        /// The IP address, as text.
        ip: String [0 +];
    }

    /// A node in a DescribeCluster response.
    pub struct DescribeClusterBroker {
        /// The node ID.
        broker_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
        /// The node's rack (`broker.rack`), if it has one.
        rack: Option<String> [0 +] [nullable 0];
        /// Whether the broker is fenced. Quorate never sets it.
        is_fenced: bool [2 +] [ignorable];
        /// All client listeners of the node, followed by an entry for its rack if it has one. A
        /// Quorate extension that is sent only to other nodes.
        listeners: Vec<LeaderEndpoint> [0 +] [tag 10000] [ignorable];
    }
}
