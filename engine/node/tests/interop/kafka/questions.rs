//! The sample requests that `versions.rs` sends for group membership and topic administration.

use crate::interop::kafka::versions::{GROUP, TOPIC};
use bytes::Bytes;
use quorate_raft::Offset;
use quorate_wire::alter_configs::{AlterConfigsRequest, ReplacedConfig, ReplacedResource};
use quorate_wire::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsTopic, PartitionReplicas,
};
use quorate_wire::create_topics::{CreateTopicsRequest, NewPartition, NewTopic, NewTopicConfig};
use quorate_wire::delete_groups::DeleteGroupsRequest;
use quorate_wire::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use quorate_wire::delete_topics::{DeleteTopicsRequest, TopicToDelete};
use quorate_wire::describe_groups::DescribeGroupsRequest;
use quorate_wire::describe_topic_partitions::{Cursor, DescribeTopicPartitionsRequest, TopicName};
use quorate_wire::elect_leaders::{ElectLeadersRequest, ElectionTopic};
use quorate_wire::heartbeat::HeartbeatRequest;
use quorate_wire::leave_group::{LeaveGroupRequest, LeavingMember};
use quorate_wire::list_groups::ListGroupsRequest;
use quorate_wire::offset_delete::OffsetDeleteRequest;
use quorate_wire::offset_fetch::OffsetFetchTopic;
use quorate_wire::sync_group::{MemberAssignment, SyncGroupRequest};
use quorate_wire::{ApiKey, ApiRequest};

const MEMBER: &str = "member-1";
const TIMEOUT_MS: i32 = 10_000;

/// Builds a sample request in which no list of this API version is empty.
pub fn about_groups_and_topics(api: ApiKey, version: i16) -> ApiRequest {
    let since = |first, text: &str| (version >= first).then(|| text.to_owned());
    let group_id = GROUP.to_owned();
    let member_id = MEMBER.to_owned();
    let group_instance_id = since(3, "instance-1");
    match api {
        ApiKey::Heartbeat => HeartbeatRequest {
            group_id,
            generation_id: 1,
            member_id,
            group_instance_id,
        }
        .into(),
        ApiKey::LeaveGroup if version < 3 => LeaveGroupRequest {
            group_id,
            member_id,
            members: Vec::new(),
        }
        .into(),
        ApiKey::LeaveGroup => LeaveGroupRequest {
            group_id,
            member_id: String::new(),
            members: vec![LeavingMember {
                member_id,
                group_instance_id,
                reason: since(5, "done"),
            }],
        }
        .into(),
        ApiKey::SyncGroup => SyncGroupRequest {
            group_id,
            generation_id: 1,
            member_id,
            group_instance_id,
            protocol_type: since(5, "consumer"),
            protocol_name: since(5, "range"),
            assignments: vec![MemberAssignment {
                member_id: MEMBER.to_owned(),
                assignment: Some(Bytes::from_static(b"all")),
            }],
        }
        .into(),
        // The earlier JoinGroup v3 request has left a member in the first group.
        ApiKey::DescribeGroups => DescribeGroupsRequest {
            groups: vec![format!("{GROUP}-3"), group_id, "unknown".to_owned()],
            include_authorized_operations: version >= 3,
        }
        .into(),
        ApiKey::ListGroups => ListGroupsRequest {
            states_filter: Vec::from_iter(since(4, "Empty")),
            types_filter: Vec::from_iter(since(5, "classic")),
        }
        .into(),
        ApiKey::DeleteGroups => DeleteGroupsRequest {
            groups_names: vec![format!("{GROUP}-9"), "unknown".to_owned()],
        }
        .into(),
        ApiKey::OffsetDelete => OffsetDeleteRequest {
            group_id,
            topics: vec![OffsetFetchTopic {
                name: TOPIC.to_owned(),
                partition_indexes: vec![0],
            }],
        }
        .into(),
        _ => about_topics(api, version),
    }
}

fn about_topics(api: ApiKey, version: i16) -> ApiRequest {
    let name = TOPIC.to_owned();
    let made = format!("topic-{version}");
    let key = "cleanup.policy".to_owned();
    let value = Some("compact".to_owned());
    match api {
        ApiKey::CreateTopics => CreateTopicsRequest {
            topics: vec![NewTopic {
                name: made,
                num_partitions: -1,
                replication_factor: -1,
                assignments: vec![NewPartition {
                    partition_index: 0,
                    broker_ids: vec![1],
                }],
                configs: vec![NewTopicConfig { name: key, value }],
            }],
            ..Default::default()
        }
        .into(),
        ApiKey::DeleteTopics if version < 6 => DeleteTopicsRequest {
            topics: Vec::new(),
            topic_names: vec![made],
            timeout_ms: TIMEOUT_MS,
        }
        .into(),
        ApiKey::DeleteTopics => DeleteTopicsRequest {
            topics: vec![TopicToDelete {
                name: Some(made),
                ..Default::default()
            }],
            topic_names: Vec::new(),
            timeout_ms: TIMEOUT_MS,
        }
        .into(),
        ApiKey::DeleteRecords => DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name,
                partitions: vec![DeleteRecordsPartition {
                    partition_index: 0,
                    offset: Offset(1),
                }],
            }],
            timeout_ms: TIMEOUT_MS,
        }
        .into(),
        ApiKey::AlterConfigs => AlterConfigsRequest {
            resources: vec![ReplacedResource {
                resource_type: 2,
                resource_name: name,
                configs: vec![ReplacedConfig { name: key, value }],
            }],
            validate_only: true,
        }
        .into(),
        ApiKey::CreatePartitions => CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name,
                count: 2,
                assignments: Some(vec![PartitionReplicas {
                    broker_ids: vec![1],
                }]),
            }],
            timeout_ms: TIMEOUT_MS,
            validate_only: true,
        }
        .into(),
        ApiKey::ElectLeaders => ElectLeadersRequest {
            topic_partitions: Some(vec![ElectionTopic {
                topic: name,
                partitions: vec![0],
            }]),
            ..Default::default()
        }
        .into(),
        // The second topic does not fit, so the response has a cursor too.
        ApiKey::DescribeTopicPartitions => DescribeTopicPartitionsRequest {
            topics: [TOPIC, "topic-7"]
                .map(|name| TopicName { name: name.into() })
                .into(),
            response_partition_limit: 1,
            cursor: Some(Cursor {
                topic_name: name,
                partition_index: 0,
            }),
        }
        .into(),
        ApiKey::DescribeClientQuotas => ApiRequest::empty(api),
        _ => panic!("there is no request for {api}"),
    }
}
