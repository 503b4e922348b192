//! ApiVersions (api key 18): lists the API versions and features that a server supports.

use crate::codec::message::message;
use crate::{LeaderEndpoint, RequestSender};
use quorate_types::{DirectoryId, ErrorCode, NodeId};

message! {
    /// A request for the server's supported API versions, sent first on each connection.
    pub struct ApiVersionsRequest {
        /// Name of the client's software.
        client_software_name: String [3 +] [ignorable];
        /// Version of the client's software.
        client_software_version: String [3 +] [ignorable];
        /// The cluster ID that the client expects. It must be set together with `node_id`.
        cluster_id: Option<String> [5 +] [nullable 5] [ignorable];
        /// The node that the client expects to find, or -1.
        node_id: NodeId [5 +] [default -1] [ignorable];
        /// The sender's identity if it is a Quorate node, with at most one element. A Quorate
        /// extension.
        process: Vec<PeerProcess> [3 +] [tag 10000] [ignorable];
        /// The client as whom all later requests of the connection are authorized, with at most one
        /// element. Only a node may send it, to a client listener. A Quorate extension.
        on_behalf_of: Vec<RequestSender> [3 +] [tag 10001] [ignorable];
    }

    /// The identity and capabilities of a running Quorate process.
    pub struct PeerProcess {
        /// The node ID.
        node_id: NodeId [3 +];
        /// The ID of the node's data directory.
        directory_id: DirectoryId [3 +];
        /// Identifies one run of the process. It combines a disk identifier with random bits.
        start_id: i64 [3 +];
        /// The voter IDs in the node's configuration, in ascending order.
        voters: Vec<NodeId> [3 +];
        /// The host of the controller listener.
        host: String [3 +];
        /// The port of the controller listener.
        port: u16 [3 +];
        /// The host of the client listener, or empty if there is none.
        client_host: String [3 +];
        /// The port of the client listener.
        client_port: u16 [3 +];
        /// The highest `kraft.version` that the node supports.
        kraft_version: i16 [3 +];
        /// Whether the node can catch up from a snapshot.
        loads_snapshots: bool [3 +] [tag 0] [ignorable];
        /// All client listeners of the node, followed by an entry for its rack if it has one.
        client_listeners: Vec<LeaderEndpoint> [3 +] [tag 1] [ignorable];
        /// Bit flags that describe the sender's security setup, or 0 if not reported.
        ///
        /// - bit 0: always set
        /// - bit 1: the users file has entries
        /// - bit 2: the ACL file has entries
        /// - bit 3: an authorizer is configured
        /// - bits 4 to 7: which listeners require a login or a certificate
        security_files: i8 [3 +] [tag 2] [ignorable];
    }

    /// The response to an ApiVersions request.
    pub struct ApiVersionsResponse {
        /// The error code, such as `NONE`, `UNSUPPORTED_VERSION` or `INVALID_REQUEST`.
        error_code: ErrorCode [0 +];
        /// The APIs of this listener.
        api_keys: Vec<ApiVersion> [0 +];
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The features and feature levels that the server supports.
        supported_features: Vec<SupportedFeature> [3 +] [tag 0] [ignorable];
        /// The epoch of the finalized features, or -1 if unknown.
        finalized_features_epoch: i64 [3 +] [tag 1] [default -1] [ignorable];
        /// Features and the levels in force in the cluster.
        finalized_features: Vec<FinalizedFeature> [3 +] [tag 2] [ignorable];
        /// Whether a Kafka controller is ready to migrate from ZooKeeper. Quorate never sets it.
        zk_migration_ready: bool [3 +] [tag 3] [ignorable];
        /// The identity of the responding process. It is set only if the requester sent its own
        /// identity. A Quorate extension.
        process: Vec<PeerProcess> [3 +] [tag 10000] [ignorable];
    }

    /// The supported version range of one API.
    pub struct ApiVersion {
        /// The API key, which may be unknown to this crate.
        api_key: i16 [0 +];
        /// Lowest version, inclusive.
        min_version: i16 [0 +];
        /// Highest version, inclusive.
        max_version: i16 [0 +];
    }

    /// The range of levels that the server supports for one feature.
    pub struct SupportedFeature {
        /// Name of the feature.
        name: String [3 +];
        /// Lowest level, inclusive.
        min_version: i16 [3 +];
        /// Highest level, inclusive.
        max_version: i16 [3 +];
    }

    /// The cluster-wide finalized level of one feature.
    pub struct FinalizedFeature {
        /// Name of the feature.
        name: String [3 +];
        /// Highest level in force.
        max_version_level: i16 [3 +];
        /// Lowest level in force.
        min_version_level: i16 [3 +];
    }
}
