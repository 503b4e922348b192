//! Metadata (api key 3): brokers, topics and their leaders; how clients find the leader.

use crate::Uuid;
use crate::codec::message::message;
use quorate_types::{Epoch, ErrorCode, NodeId};

/// The value of an authorized-operations field that was not requested.
pub const OPERATIONS_UNKNOWN: i32 = i32::MIN;

message! {
    /// Asks for brokers and topics.
    pub struct MetadataRequest {
        /// The topics to describe. `None` means all. An empty list means all in version 0 and none
        /// in later versions.
        topics: Option<Vec<MetadataTopicRequest>> [0 +] [nullable 1] [default Some(Vec::new())];
        /// Whether an unknown topic may be created; Quorate creates none.
        allow_auto_topic_creation: bool [4 +] [default true];
        /// Whether the response should list the operations that the client may perform.
        include_cluster_authorized_operations: bool [8 - 10];
        /// Whether the response should list the operations that the client may perform.
        include_topic_authorized_operations: bool [8 +];
    }

    /// A topic that is asked for, by name or by id.
    pub struct MetadataTopicRequest {
        /// The topic ID, or zero for a lookup by name.
        topic_id: Uuid [10 +] [ignorable];
        /// The topic name, or `None` for a lookup by ID.
        name: Option<String> [0 +] [nullable 10] [default Some(String::new())];
    }

    /// The response to a Metadata request.
    pub struct MetadataResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [3 +] [ignorable];
        /// All nodes that serve clients.
        brokers: Vec<MetadataBroker> [0 +];
        /// The cluster ID, if known.
        cluster_id: Option<String> [2 +] [nullable 2] [ignorable];
        /// The node ID of the leader, or -1 if unknown.
        controller_id: NodeId [1 +] [default -1] [ignorable];
        /// The result for each topic.
        topics: Vec<MetadataTopic> [0 +];
        /// A bit set of the operations that the client may perform, or `i32::MIN` if not reported.
        cluster_authorized_operations: i32 [8 - 10] [default OPERATIONS_UNKNOWN] [ignorable];
        /// The top-level error code. `REBOOTSTRAP_REQUIRED` tells the client to rediscover the
        /// cluster.
        error_code: ErrorCode [13 +] [ignorable];
    }

    /// A node that serves clients.
    pub struct MetadataBroker {
        /// The node ID.
        node_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
        /// The node's rack (`broker.rack`), if it has one.
        rack: Option<String> [1 +] [nullable 1] [ignorable];
    }

    /// The metadata of one topic.
    pub struct MetadataTopic {
        /// The error code, such as `NONE`, `UNKNOWN_TOPIC_OR_PARTITION` or `UNKNOWN_TOPIC_ID`.
        error_code: ErrorCode [0 +];
        /// The topic name, or `None` if an unknown ID was requested.
        name: Option<String> [0 +] [nullable 12] [default Some(String::new())];
        /// The topic ID.
        topic_id: Uuid [10 +] [ignorable];
        /// Whether this is an internal Kafka topic.
        is_internal: bool [1 +] [ignorable];
        /// The partitions of this topic.
        partitions: Vec<MetadataPartition> [0 +];
        /// A bit set of the operations that the client may perform, or `i32::MIN` if not reported.
        topic_authorized_operations: i32 [8 +] [default OPERATIONS_UNKNOWN] [ignorable];
    }

    /// The leader and replicas of one partition.
    pub struct MetadataPartition {
        /// The error code, which is `LEADER_NOT_AVAILABLE` while there is no leader.
        error_code: ErrorCode [0 +];
        /// The partition index.
        partition_index: i32 [0 +];
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +];
        /// The leader's epoch; -1 if unknown.
        leader_epoch: Epoch [7 +] [default Epoch(-1)] [ignorable];
        /// The nodes that host a replica of the partition.
        replica_nodes: Vec<NodeId> [0 +];
        /// The in-sync replicas.
        isr_nodes: Vec<NodeId> [0 +];
        /// The replicas that are offline.
        offline_replicas: Vec<NodeId> [5 +] [ignorable];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DecodeError, EncodeError, Reader, Writer};
    use bytes::Bytes;

    #[test]
    fn null_topic_list_is_accepted_only_in_nullable_versions() {
        let null = Bytes::from_static(&[0xff; 4]);
        let all = MetadataRequest {
            topics: None,
            ..Default::default()
        };
        let field = "MetadataRequest.topics";
        let read = MetadataRequest::decode(0, &mut Reader::new(&null));
        assert_eq!(read, Err(DecodeError::Null { field }));
        assert_eq!(
            MetadataRequest::decode(1, &mut Reader::new(&null)),
            Ok(all.clone())
        );
        let written = all.encode(0, &mut Writer::new());
        assert_eq!(written, Err(EncodeError::Null { field, version: 0 }));
    }

    #[test]
    fn string_over_the_kafka_length_limit_fails_to_encode_and_decode() {
        let long = MetadataTopicRequest {
            name: Some("x".repeat(32_768)),
            ..Default::default()
        };
        let request = MetadataRequest {
            topics: Some(vec![long]),
            ..Default::default()
        };
        let field = "MetadataTopicRequest.name";
        let length = 32_768;
        let written = request.encode(12, &mut Writer::new());
        assert_eq!(written, Err(EncodeError::TooLong { field, length }));
        // One topic without an id, whose name has a compact length of 32,768.
        let mut bytes = vec![2];
        bytes.extend([0; 16]);
        bytes.extend([0x81, 0x80, 0x02]);
        bytes.resize(40_000, b'x');
        let read = MetadataRequest::decode(12, &mut Reader::new(&bytes.into()));
        assert_eq!(read, Err(DecodeError::StringTooLong { field, length }));
    }
}
