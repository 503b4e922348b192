//! ApiVersions (api key 18): what the server speaks, and the features that it has.

use crate::LeaderEndpoint;
use crate::codec::message::message;
use quorate_raft::{DirectoryId, ErrorCode, NodeId};

message! {
    /// Asks what the server speaks; the first request on a connection.
    pub struct ApiVersionsRequest {
        /// Name of the client's software.
        client_software_name: String [3 +] [ignorable];
        /// Version of the client's software.
        client_software_version: String [3 +] [ignorable];
        /// The cluster that the client expects to find; goes together with `node_id`.
        cluster_id: Option<String> [5 +] [nullable 5] [ignorable];
        /// The node that the client expects to find, or -1.
        node_id: NodeId [5 +] [default -1] [ignorable];
        /// The Quorate process that asks, if it is one: none or one. Not part of Kafka's protocol.
        process: Vec<PeerProcess> [3 +] [tag 10000] [ignorable];
    }

    /// One start of a Quorate node.
    pub struct PeerProcess {
        /// Its node id.
        node_id: NodeId [3 +];
        /// Its data directory.
        directory_id: DirectoryId [3 +];
        /// Drawn at random when it started.
        start_id: i64 [3 +];
        /// The voter ids of its configuration, ascending.
        voters: Vec<NodeId> [3 +];
        /// Host of its controller listener.
        host: String [3 +];
        /// Port of its controller listener.
        port: u16 [3 +];
        /// Host of its client listener; empty if it has none.
        client_host: String [3 +];
        /// Port of its client listener.
        client_port: u16 [3 +];
        /// The highest `kraft.version` that it supports.
        kraft_version: i16 [3 +];
        /// It can go on from a snapshot.
        loads_snapshots: bool [3 +] [tag 0] [ignorable];
        /// All its client listeners.
        client_listeners: Vec<LeaderEndpoint> [3 +] [tag 1] [ignorable];
        /// In which of its files of users and rules it has entries; 0 if it does not say it.
        security_files: i8 [3 +] [tag 2] [ignorable];
    }

    /// What the server speaks.
    pub struct ApiVersionsResponse {
        /// NONE, 35 or 42.
        error_code: ErrorCode [0 +];
        /// The APIs of this listener.
        api_keys: Vec<ApiVersion> [0 +];
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// Features and the levels that the server can do.
        supported_features: Vec<SupportedFeature> [3 +] [tag 0] [ignorable];
        /// Counts changes of the finalized features; -1 if unknown.
        finalized_features_epoch: i64 [3 +] [tag 1] [default -1] [ignorable];
        /// Features and the levels in force in the cluster.
        finalized_features: Vec<FinalizedFeature> [3 +] [tag 2] [ignorable];
        /// Of Kafka's migration from ZooKeeper; never set by Quorate.
        zk_migration_ready: bool [3 +] [tag 3] [ignorable];
        /// The Quorate process that responds, if the request named one. Not part of Kafka's
        /// protocol.
        process: Vec<PeerProcess> [3 +] [tag 10000] [ignorable];
    }

    /// Versions of one API.
    pub struct ApiVersion {
        /// Number of the API; maybe one without a codec here.
        api_key: i16 [0 +];
        /// Lowest version, inclusive.
        min_version: i16 [0 +];
        /// Highest version, inclusive.
        max_version: i16 [0 +];
    }

    /// Levels of one feature that the server can do.
    pub struct SupportedFeature {
        /// Name of the feature.
        name: String [3 +];
        /// Lowest level, inclusive.
        min_version: i16 [3 +];
        /// Highest level, inclusive.
        max_version: i16 [3 +];
    }

    /// Level of one feature that is in force.
    pub struct FinalizedFeature {
        /// Name of the feature.
        name: String [3 +];
        /// Highest level in force.
        max_version_level: i16 [3 +];
        /// Lowest level in force.
        min_version_level: i16 [3 +];
    }
}
