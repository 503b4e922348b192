//! Responses that refuse a whole request, for a missing right or another reason. The error stands
//! where Kafka's clients look for it, and nothing else is said.

use crate::apis::{ApiRequest, ApiResponse, ListenerKind};
use crate::wire::alter_configs::AlterConfigsResponse;
use crate::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse;
use crate::wire::alter_user_scram_credentials::{AlterUserScramCredentialsResponse, AlteredUser};
use crate::wire::create_acls::{AclCreationResult, CreateAclsResponse};
use crate::wire::delete_acls::{DeleteAclsFilterResult, DeleteAclsResponse};
use crate::wire::delete_records::DeleteRecordsPartitionResponse;
use crate::wire::describe_configs::{
    DescribeConfigsResponse, DescribeConfigsResult, TOPIC_RESOURCE,
};
use crate::wire::elect_leaders::ElectionPartitionResponse;
use crate::wire::fetch::{FetchPartitionResponse, FetchResponse, FetchTopicResponse};
use crate::wire::find_coordinator::{Coordinator, FindCoordinatorResponse};
use crate::wire::incremental_alter_configs::{
    AlteredResourceResponse, IncrementalAlterConfigsResponse,
};
use crate::wire::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use crate::wire::offset_commit::{
    OffsetCommitPartitionResponse, OffsetCommitResponse, OffsetCommitTopicResponse,
};
use crate::wire::offset_fetch::{
    OffsetFetchGroupResponse, OffsetFetchPartitionResponse, OffsetFetchResponse,
    OffsetFetchTopicResponse,
};
use crate::wire::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
use crate::wire::produce::{ProducePartitionResponse, ProduceResponse, ProduceTopicResponse};
use quorate_raft::{ErrorCode, Offset};

/// First version of FindCoordinator that asks for several keys.
const COORDINATORS_SINCE: i16 = 4;

const LACKS_RIGHT: &str = "the user lacks the right. `quorate acl` manages the rights";

/// A response with nothing but an error code, or also a message.
macro_rules! bare {
    ($module:ident::$name:ident, $error:expr $(, $message:ident)?) => {
        crate::wire::$module::$name {
            error_code: $error,
            $(error_message: $message(),)?
            ..Default::default()
        }
        .into()
    };
}

/// A struct with one list, which has an entry for each item of a list in the request.
macro_rules! each {
    ($module:ident::$name:ident.$list:ident, $item:ident in $items:expr => $entry:ident {
        $($field:ident: $value:expr),* $(,)?
    }) => {{
        #[allow(clippy::needless_update)]
        let entry = $items.iter().map(|$item| crate::wire::$module::$entry {
            $($field: $value,)*
            ..Default::default()
        });
        crate::wire::$module::$name {
            $list: entry.collect(),
            ..Default::default()
        }
        .into()
    }};
}

/// The response to `request` of somebody who lacks the right. `None`: he waits for no response.
///
/// Metadata is answered without its topics instead: clients need the addresses to see the error.
pub(crate) fn refuse(
    kind: ListenerKind,
    request: &ApiRequest,
    version: i16,
) -> Option<ApiResponse> {
    match request {
        // The error of a replica's Fetch stands at its top.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            let cluster = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
            Some(bare!(fetch::FetchResponse, cluster))
        }
        // Earlier versions ask for one key, and have the error at the top.
        ApiRequest::FindCoordinator(_) if version < COORDINATORS_SINCE => {
            let refused = FindCoordinatorResponse {
                error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
                node_id: -1,
                port: -1,
                ..Default::default()
            };
            Some(refused.into())
        }
        _ => respond(request, version, None, LACKS_RIGHT),
    }
}

/// The response to a request that fails with this error. `None`: the client expects no response.
///
/// # Panics
/// For Metadata, ApiVersions and logins, which are never refused as a whole.
#[must_use]
pub fn with_error(
    request: &ApiRequest,
    version: i16,
    error: ErrorCode,
    text: &str,
) -> Option<ApiResponse> {
    respond(request, version, Some(error), text)
}

/// `error` stands in place of a missing right.
#[expect(clippy::too_many_lines, reason = "one arm for each request")]
fn respond(
    request: &ApiRequest,
    version: i16,
    error: Option<ErrorCode>,
    text: &str,
) -> Option<ApiResponse> {
    let message = || Some(text.to_owned());
    let topic_error = error.unwrap_or(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let group_error = error.unwrap_or(ErrorCode::GROUP_AUTHORIZATION_FAILED);
    let cluster_error = error.unwrap_or(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    Some(match request {
        ApiRequest::Produce(request) if request.acks == 0 => return None,
        ApiRequest::Produce(request) => {
            let refused = |index| ProducePartitionResponse {
                index,
                error_code: topic_error,
                base_offset: Offset(-1),
                error_message: message(),
                ..Default::default()
            };
            let topics = request.topic_data.iter().map(|topic| ProduceTopicResponse {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partition_responses: (topic.partition_data.iter())
                    .map(|partition| refused(partition.index))
                    .collect(),
            });
            ProduceResponse {
                responses: topics.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::Fetch(request) => {
            let refused = |partition_index| FetchPartitionResponse {
                partition_index,
                error_code: topic_error,
                high_watermark: Offset(-1),
                ..Default::default()
            };
            let topics = request.topics.iter().map(|topic| FetchTopicResponse {
                topic: topic.topic.clone(),
                topic_id: topic.topic_id,
                partitions: (topic.partitions.iter())
                    .map(|partition| refused(partition.partition))
                    .collect(),
            });
            FetchResponse {
                responses: topics.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::ListOffsets(request) => {
            let refused = |partition_index| ListOffsetsPartitionResponse {
                partition_index,
                error_code: topic_error,
                ..Default::default()
            };
            let topics = request.topics.iter().map(|topic| ListOffsetsTopicResponse {
                name: topic.name.clone(),
                partitions: (topic.partitions.iter())
                    .map(|partition| refused(partition.partition_index))
                    .collect(),
            });
            ListOffsetsResponse {
                topics: topics.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::OffsetForLeaderEpoch(request) => {
            let refused = |partition| EpochEndOffset {
                partition,
                error_code: topic_error,
                ..Default::default()
            };
            let topics = request
                .topics
                .iter()
                .map(|topic| OffsetForLeaderTopicResult {
                    topic: topic.topic.clone(),
                    partitions: (topic.partitions.iter())
                        .map(|partition| refused(partition.partition))
                        .collect(),
                });
            OffsetForLeaderEpochResponse {
                topics: topics.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::OffsetCommit(request) => {
            let refused = |partition_index| OffsetCommitPartitionResponse {
                partition_index,
                error_code: group_error,
            };
            let topics = request
                .topics
                .iter()
                .map(|topic| OffsetCommitTopicResponse {
                    name: topic.name.clone(),
                    partitions: (topic.partitions.iter())
                        .map(|partition| refused(partition.partition_index))
                        .collect(),
                });
            OffsetCommitResponse {
                topics: topics.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::OffsetFetch(request) => {
            let groups = request.groups.iter().map(|group| OffsetFetchGroupResponse {
                group_id: group.group_id.clone(),
                error_code: group_error,
                ..Default::default()
            });
            // Version 1 has errors only for partitions.
            let refused = |index: &i32| OffsetFetchPartitionResponse {
                partition_index: *index,
                committed_offset: Offset(-1),
                error_code: group_error,
                ..Default::default()
            };
            let topics = request.topics.iter().flatten().filter(|_| version < 2);
            let topics = topics.map(|topic| OffsetFetchTopicResponse {
                name: topic.name.clone(),
                partitions: topic.partition_indexes.iter().map(refused).collect(),
            });
            OffsetFetchResponse {
                topics: topics.collect(),
                error_code: if request.groups.is_empty() {
                    group_error
                } else {
                    ErrorCode::NONE
                },
                groups: groups.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::FindCoordinator(request) => {
            let keys = request.coordinator_keys.iter().map(|key| Coordinator {
                key: key.clone(),
                node_id: -1,
                port: -1,
                error_code: group_error,
                ..Default::default()
            });
            FindCoordinatorResponse {
                coordinators: keys.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::JoinGroup(_) => bare!(join_group::JoinGroupResponse, group_error),
        ApiRequest::SyncGroup(_) => bare!(sync_group::SyncGroupResponse, group_error),
        ApiRequest::Heartbeat(_) => bare!(heartbeat::HeartbeatResponse, group_error),
        ApiRequest::LeaveGroup(_) => bare!(leave_group::LeaveGroupResponse, group_error),
        ApiRequest::ListGroups(_) => bare!(list_groups::ListGroupsResponse, group_error),
        ApiRequest::OffsetDelete(_) => bare!(offset_delete::OffsetDeleteResponse, group_error),
        ApiRequest::DescribeGroups(request) => each!(
            describe_groups::DescribeGroupsResponse.groups,
            group in request.groups => DescribedGroup {
                group_id: group.clone(),
                error_code: group_error,
                error_message: message(),
            }
        ),
        ApiRequest::DeleteGroups(request) => each!(
            delete_groups::DeleteGroupsResponse.results,
            group in request.groups_names => DeletedGroup {
                group_id: group.clone(),
                error_code: group_error,
            }
        ),
        ApiRequest::DescribeTopicPartitions(request) => each!(
            describe_topic_partitions::DescribeTopicPartitionsResponse.topics,
            topic in request.topics => DescribedTopic {
                name: Some(topic.name.clone()),
                error_code: topic_error,
            }
        ),
        ApiRequest::CreateTopics(request) => each!(
            create_topics::CreateTopicsResponse.topics,
            topic in request.topics => CreatedTopic {
                name: topic.name.clone(),
                error_code: topic_error,
                error_message: message(),
            }
        ),
        ApiRequest::CreatePartitions(request) => each!(
            create_partitions::CreatePartitionsResponse.results,
            topic in request.topics => CreatePartitionsResult {
                name: topic.name.clone(),
                error_code: topic_error,
                error_message: message(),
            }
        ),
        ApiRequest::DeleteTopics(request) if request.topics.is_empty() => each!(
            delete_topics::DeleteTopicsResponse.responses,
            name in request.topic_names => DeletedTopic {
                name: Some(name.clone()),
                error_code: topic_error,
                error_message: message(),
            }
        ),
        ApiRequest::DeleteTopics(request) => each!(
            delete_topics::DeleteTopicsResponse.responses,
            topic in request.topics => DeletedTopic {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                error_code: topic_error,
                error_message: message(),
            }
        ),
        ApiRequest::DeleteRecords(request) => {
            let refused = |partition_index| DeleteRecordsPartitionResponse {
                partition_index,
                low_watermark: Offset(-1),
                error_code: topic_error,
            };
            each!(
                delete_records::DeleteRecordsResponse.topics,
                topic in request.topics => DeleteRecordsTopicResponse {
                    name: topic.name.clone(),
                    partitions: (topic.partitions.iter())
                        .map(|partition| refused(partition.partition_index))
                        .collect(),
                }
            )
        }
        ApiRequest::ElectLeaders(request) => {
            let Some(topics) = &request.topic_partitions else {
                return Some(bare!(elect_leaders::ElectLeadersResponse, cluster_error));
            };
            let refused = |index: &i32| ElectionPartitionResponse {
                partition_index: *index,
                error_code: cluster_error,
                error_message: message(),
            };
            each!(
                elect_leaders::ElectLeadersResponse.results,
                topic in topics => ElectionTopicResponse {
                    topic: topic.topic.clone(),
                    partitions: topic.partitions.iter().map(refused).collect(),
                }
            )
        }
        ApiRequest::AlterConfigs(request) => {
            let responses = request
                .resources
                .iter()
                .map(|resource| AlteredResourceResponse {
                    error_code: topic_error,
                    error_message: message(),
                    resource_type: resource.resource_type,
                    resource_name: resource.resource_name.clone(),
                });
            AlterConfigsResponse {
                responses: responses.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::InitProducerId(_) => {
            bare!(init_producer_id::InitProducerIdResponse, cluster_error)
        }
        ApiRequest::DescribeAcls(_) => {
            bare!(describe_acls::DescribeAclsResponse, cluster_error, message)
        }
        ApiRequest::CreateAcls(request) => {
            let refused = |_| AclCreationResult {
                error_code: cluster_error,
                error_message: message(),
            };
            CreateAclsResponse {
                results: request.creations.iter().map(refused).collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::DeleteAcls(request) => {
            let refused = |_| DeleteAclsFilterResult {
                error_code: cluster_error,
                error_message: message(),
                ..Default::default()
            };
            DeleteAclsResponse {
                filter_results: request.filters.iter().map(refused).collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::DescribeConfigs(request) => {
            let results = request
                .resources
                .iter()
                .map(|resource| DescribeConfigsResult {
                    error_code: match resource.resource_type {
                        TOPIC_RESOURCE => topic_error,
                        _ => cluster_error,
                    },
                    error_message: message(),
                    resource_type: resource.resource_type,
                    resource_name: resource.resource_name.clone(),
                    ..Default::default()
                });
            DescribeConfigsResponse {
                results: results.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::IncrementalAlterConfigs(request) => {
            let responses = request
                .resources
                .iter()
                .map(|resource| AlteredResourceResponse {
                    error_code: topic_error,
                    error_message: message(),
                    resource_type: resource.resource_type,
                    resource_name: resource.resource_name.clone(),
                });
            IncrementalAlterConfigsResponse {
                responses: responses.collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::DescribeLogDirs(_) => {
            bare!(describe_log_dirs::DescribeLogDirsResponse, cluster_error)
        }
        ApiRequest::AlterPartitionReassignments(_) => AlterPartitionReassignmentsResponse {
            error_code: cluster_error,
            error_message: message(),
            ..Default::default()
        }
        .into(),
        ApiRequest::ListPartitionReassignments(_) => {
            bare!(
                list_partition_reassignments::ListPartitionReassignmentsResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::DescribeUserScramCredentials(_) => {
            bare!(
                describe_user_scram_credentials::DescribeUserScramCredentialsResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::AlterUserScramCredentials(request) => {
            let removed = request.deletions.iter().map(|one| &one.name);
            let names = removed.chain(request.upsertions.iter().map(|one| &one.name));
            let mut names: Vec<&String> = names.collect();
            names.sort();
            names.dedup();
            let refused = |name: &String| AlteredUser {
                user: name.clone(),
                error_code: cluster_error,
                error_message: message(),
            };
            AlterUserScramCredentialsResponse {
                results: names.into_iter().map(refused).collect(),
                ..Default::default()
            }
            .into()
        }
        ApiRequest::Vote(_) => bare!(vote::VoteResponse, cluster_error),
        ApiRequest::BeginQuorumEpoch(_) => {
            bare!(begin_quorum_epoch::BeginQuorumEpochResponse, cluster_error)
        }
        ApiRequest::EndQuorumEpoch(_) => {
            bare!(end_quorum_epoch::EndQuorumEpochResponse, cluster_error)
        }
        ApiRequest::FetchSnapshot(_) => bare!(fetch_snapshot::FetchSnapshotResponse, cluster_error),
        ApiRequest::DescribeQuorum(_) => {
            bare!(
                describe_quorum::DescribeQuorumResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::UpdateFeatures(_) => {
            bare!(
                update_features::UpdateFeaturesResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::DescribeCluster(_) => {
            bare!(
                describe_cluster::DescribeClusterResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::AddRaftVoter(_) => {
            bare!(add_raft_voter::AddRaftVoterResponse, cluster_error, message)
        }
        ApiRequest::RemoveRaftVoter(_) => {
            bare!(
                remove_raft_voter::RemoveRaftVoterResponse,
                cluster_error,
                message
            )
        }
        ApiRequest::UpdateRaftVoter(_) => {
            bare!(update_raft_voter::UpdateRaftVoterResponse, cluster_error)
        }
        ApiRequest::Metadata(_)
        | ApiRequest::ApiVersions(_)
        | ApiRequest::SaslHandshake(_)
        | ApiRequest::SaslAuthenticate(_) => {
            unreachable!("these are answered without the right")
        }
    })
}
