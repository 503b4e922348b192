//! Which APIs each kind of listener serves, and typed requests and responses of all of them.
//!
//! As in Kafka the raft APIs are on controller listeners only: a stranger on a client listener
//! cannot even say that it is a voter. Nothing here knows what an answer should be, except that of
//! ApiVersions.

pub mod refusals;

use crate::wire::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use crate::wire::alter_configs::{AlterConfigsRequest, AlterConfigsResponse};
use crate::wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};
use crate::wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use crate::wire::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, SupportedFeature,
};
use crate::wire::begin_quorum_epoch::{BeginQuorumEpochRequest, BeginQuorumEpochResponse};
use crate::wire::create_acls::{CreateAclsRequest, CreateAclsResponse};
use crate::wire::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use crate::wire::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use crate::wire::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use crate::wire::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use crate::wire::delete_records::{DeleteRecordsRequest, DeleteRecordsResponse};
use crate::wire::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use crate::wire::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use crate::wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use crate::wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse};
use crate::wire::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use crate::wire::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use crate::wire::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use crate::wire::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
};
use crate::wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use crate::wire::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use crate::wire::end_quorum_epoch::{EndQuorumEpochRequest, EndQuorumEpochResponse};
use crate::wire::fetch::{FetchRequest, FetchResponse};
use crate::wire::fetch_snapshot::{FetchSnapshotRequest, FetchSnapshotResponse};
use crate::wire::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use crate::wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use crate::wire::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use crate::wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use crate::wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use crate::wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
use crate::wire::list_groups::{ListGroupsRequest, ListGroupsResponse};
use crate::wire::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use crate::wire::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use crate::wire::metadata::{MetadataRequest, MetadataResponse};
use crate::wire::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use crate::wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
use crate::wire::offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
use crate::wire::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use crate::wire::produce::{ProduceRequest, ProduceResponse};
use crate::wire::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use crate::wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use crate::wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::wire::sync_group::{SyncGroupRequest, SyncGroupResponse};
use crate::wire::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use crate::wire::update_raft_voter::{UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use crate::wire::vote::{VoteRequest, VoteResponse};
use crate::wire::{ApiKey, DecodeError, EncodeError, Reader, RequestHeader, Writer};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use std::ops::RangeInclusive;

/// Who connects to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListenerKind {
    /// Producers, consumers, tools.
    Client,
    /// Replicas, and tools that speak to controllers (KIP-919).
    Controller,
}

/// An API and the versions of it that a listener serves.
pub type ServedApi = (ApiKey, RangeInclusive<i16>);

const CLIENT_APIS: &[ServedApi] = &[
    (ApiKey::Produce, 3..=13),
    (ApiKey::Fetch, 4..=18),
    (ApiKey::ListOffsets, 1..=11),
    (ApiKey::Metadata, 0..=13),
    (ApiKey::OffsetCommit, 2..=9),
    (ApiKey::OffsetFetch, 1..=9),
    (ApiKey::FindCoordinator, 0..=6),
    (ApiKey::JoinGroup, 0..=9),
    (ApiKey::Heartbeat, 0..=4),
    (ApiKey::LeaveGroup, 0..=5),
    (ApiKey::SyncGroup, 0..=5),
    (ApiKey::DescribeGroups, 0..=6),
    (ApiKey::ListGroups, 0..=5),
    (ApiKey::SaslHandshake, 0..=1),
    (ApiKey::ApiVersions, 0..=5),
    (ApiKey::CreateTopics, 2..=7),
    (ApiKey::DeleteTopics, 1..=6),
    (ApiKey::DeleteRecords, 0..=2),
    (ApiKey::InitProducerId, 0..=5),
    (ApiKey::OffsetForLeaderEpoch, 2..=4),
    (ApiKey::DescribeAcls, 1..=3),
    (ApiKey::CreateAcls, 1..=3),
    (ApiKey::DeleteAcls, 1..=3),
    (ApiKey::DescribeConfigs, 1..=4),
    (ApiKey::AlterConfigs, 0..=2),
    (ApiKey::DescribeLogDirs, 1..=5),
    (ApiKey::SaslAuthenticate, 0..=2),
    (ApiKey::CreatePartitions, 0..=3),
    (ApiKey::DeleteGroups, 0..=2),
    (ApiKey::ElectLeaders, 0..=2),
    (ApiKey::IncrementalAlterConfigs, 0..=1),
    (ApiKey::AlterPartitionReassignments, 0..=1),
    (ApiKey::ListPartitionReassignments, 0..=0),
    (ApiKey::OffsetDelete, 0..=0),
    (ApiKey::DescribeUserScramCredentials, 0..=0),
    (ApiKey::AlterUserScramCredentials, 0..=0),
    (ApiKey::DescribeQuorum, 0..=2),
    (ApiKey::UpdateFeatures, 0..=2),
    (ApiKey::DescribeCluster, 0..=2),
    (ApiKey::DescribeTopicPartitions, 0..=0),
    (ApiKey::AddRaftVoter, 0..=1),
    (ApiKey::RemoveRaftVoter, 0..=0),
];

const CONTROLLER_APIS: &[ServedApi] = &[
    (ApiKey::Fetch, 4..=18),
    (ApiKey::SaslHandshake, 0..=1),
    (ApiKey::ApiVersions, 0..=5),
    (ApiKey::DescribeAcls, 1..=3),
    (ApiKey::CreateAcls, 1..=3),
    (ApiKey::DeleteAcls, 1..=3),
    (ApiKey::DescribeConfigs, 1..=4),
    (ApiKey::SaslAuthenticate, 0..=2),
    (ApiKey::IncrementalAlterConfigs, 0..=1),
    (ApiKey::AlterPartitionReassignments, 0..=1),
    (ApiKey::ListPartitionReassignments, 0..=0),
    (ApiKey::DescribeUserScramCredentials, 0..=0),
    (ApiKey::AlterUserScramCredentials, 0..=0),
    (ApiKey::Vote, 0..=2),
    (ApiKey::BeginQuorumEpoch, 0..=1),
    (ApiKey::EndQuorumEpoch, 0..=1),
    (ApiKey::DescribeQuorum, 0..=2),
    (ApiKey::UpdateFeatures, 0..=2),
    (ApiKey::FetchSnapshot, 0..=1),
    (ApiKey::DescribeCluster, 0..=2),
    (ApiKey::AddRaftVoter, 0..=1),
    (ApiKey::RemoveRaftVoter, 0..=0),
    (ApiKey::UpdateRaftVoter, 0..=0),
];

/// Feature by which Quorate nodes know each other.
pub const QUORATE_PEER_FEATURE: &str = "quorate.peer";

/// Kafka's feature of voter sets in the log (KIP-853). A leader asks a new voter for it.
pub const KRAFT_VERSION_FEATURE: &str = "kraft.version";

/// The levels of [`KRAFT_VERSION_FEATURE`] that a node supports. Level 1 promises that the node
/// follows a change of voters. Kafka adds a voter only if its node promises that.
pub const KRAFT_VERSIONS: RangeInclusive<i16> = 0..=1;

/// First ApiVersions version whose clients can read a feature with lowest level 0 (KAFKA-17011).
const FEATURE_MIN_ZERO_SINCE: i16 = 4;

impl ListenerKind {
    /// What it serves, ascending by API.
    #[must_use]
    pub fn apis(self) -> &'static [ServedApi] {
        match self {
            Self::Client => CLIENT_APIS,
            Self::Controller => CONTROLLER_APIS,
        }
    }

    /// The versions of `api` that it serves, if it serves any.
    #[must_use]
    pub fn versions(self, api: ApiKey) -> Option<RangeInclusive<i16>> {
        let served = self.apis().iter().find(|(served, _)| *served == api);
        served.map(|(_, versions)| versions.clone())
    }
}

macro_rules! api_enums {
    ($($api:ident($request:ident, $response:ident),)*) => {
        /// A request, typed.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiRequest {
            $(#[doc = concat!("A ", stringify!($api), " request.")] $api($request),)*
        }

        /// A response, typed.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiResponse {
            $(#[doc = concat!("A ", stringify!($api), " response.")] $api($response),)*
        }

        impl ApiRequest {
            /// Its API.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self { $(Self::$api(_) => ApiKey::$api,)* }
            }

            /// A request of this API in which every field has its default.
            #[must_use]
            pub fn empty(api: ApiKey) -> Self {
                match api { $(ApiKey::$api => Self::$api($request::default()),)* }
            }

            /// Reads the body of a request.
            ///
            /// # Errors
            /// Whatever is wrong with the bytes, or a version without a codec.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                match api {
                    $(ApiKey::$api => $request::decode(version, reader).map(Self::$api),)*
                }
            }

            /// Appends the body.
            ///
            /// # Errors
            /// A value that this version cannot say.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self { $(Self::$api(request) => request.encode(version, out),)* }
            }
        }

        impl ApiResponse {
            /// Its API.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self { $(Self::$api(_) => ApiKey::$api,)* }
            }

            /// Reads the body of a response.
            ///
            /// # Errors
            /// Whatever is wrong with the bytes, or a version without a codec.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                match api {
                    $(ApiKey::$api => $response::decode(version, reader).map(Self::$api),)*
                }
            }

            /// Appends the body.
            ///
            /// # Errors
            /// A value that this version cannot say.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self { $(Self::$api(response) => response.encode(version, out),)* }
            }
        }

        $(
            impl From<$request> for ApiRequest {
                fn from(request: $request) -> Self {
                    Self::$api(request)
                }
            }

            impl TryFrom<ApiResponse> for $response {
                type Error = ApiResponse;

                /// The response back if it is one of another API.
                fn try_from(response: ApiResponse) -> Result<Self, ApiResponse> {
                    match response {
                        ApiResponse::$api(response) => Ok(response),
                        other => Err(other),
                    }
                }
            }

            impl From<$response> for ApiResponse {
                fn from(response: $response) -> Self {
                    Self::$api(response)
                }
            }
        )*
    };
}

api_enums! {
    Produce(ProduceRequest, ProduceResponse),
    Fetch(FetchRequest, FetchResponse),
    ListOffsets(ListOffsetsRequest, ListOffsetsResponse),
    Metadata(MetadataRequest, MetadataResponse),
    OffsetCommit(OffsetCommitRequest, OffsetCommitResponse),
    OffsetFetch(OffsetFetchRequest, OffsetFetchResponse),
    FindCoordinator(FindCoordinatorRequest, FindCoordinatorResponse),
    JoinGroup(JoinGroupRequest, JoinGroupResponse),
    Heartbeat(HeartbeatRequest, HeartbeatResponse),
    LeaveGroup(LeaveGroupRequest, LeaveGroupResponse),
    SyncGroup(SyncGroupRequest, SyncGroupResponse),
    DescribeGroups(DescribeGroupsRequest, DescribeGroupsResponse),
    ListGroups(ListGroupsRequest, ListGroupsResponse),
    SaslHandshake(SaslHandshakeRequest, SaslHandshakeResponse),
    ApiVersions(ApiVersionsRequest, ApiVersionsResponse),
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse),
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse),
    DeleteRecords(DeleteRecordsRequest, DeleteRecordsResponse),
    InitProducerId(InitProducerIdRequest, InitProducerIdResponse),
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse),
    DescribeAcls(DescribeAclsRequest, DescribeAclsResponse),
    CreateAcls(CreateAclsRequest, CreateAclsResponse),
    DeleteAcls(DeleteAclsRequest, DeleteAclsResponse),
    DescribeConfigs(DescribeConfigsRequest, DescribeConfigsResponse),
    AlterConfigs(AlterConfigsRequest, AlterConfigsResponse),
    DescribeLogDirs(DescribeLogDirsRequest, DescribeLogDirsResponse),
    SaslAuthenticate(SaslAuthenticateRequest, SaslAuthenticateResponse),
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse),
    DeleteGroups(DeleteGroupsRequest, DeleteGroupsResponse),
    ElectLeaders(ElectLeadersRequest, ElectLeadersResponse),
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse),
    AlterPartitionReassignments(
        AlterPartitionReassignmentsRequest,
        AlterPartitionReassignmentsResponse
    ),
    ListPartitionReassignments(
        ListPartitionReassignmentsRequest,
        ListPartitionReassignmentsResponse
    ),
    OffsetDelete(OffsetDeleteRequest, OffsetDeleteResponse),
    DescribeUserScramCredentials(
        DescribeUserScramCredentialsRequest,
        DescribeUserScramCredentialsResponse
    ),
    AlterUserScramCredentials(
        AlterUserScramCredentialsRequest,
        AlterUserScramCredentialsResponse
    ),
    Vote(VoteRequest, VoteResponse),
    BeginQuorumEpoch(BeginQuorumEpochRequest, BeginQuorumEpochResponse),
    EndQuorumEpoch(EndQuorumEpochRequest, EndQuorumEpochResponse),
    DescribeQuorum(DescribeQuorumRequest, DescribeQuorumResponse),
    UpdateFeatures(UpdateFeaturesRequest, UpdateFeaturesResponse),
    FetchSnapshot(FetchSnapshotRequest, FetchSnapshotResponse),
    DescribeCluster(DescribeClusterRequest, DescribeClusterResponse),
    DescribeTopicPartitions(DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse),
    AddRaftVoter(AddRaftVoterRequest, AddRaftVoterResponse),
    RemoveRaftVoter(RemoveRaftVoterRequest, RemoveRaftVoterResponse),
    UpdateRaftVoter(UpdateRaftVoterRequest, UpdateRaftVoterResponse),
}

/// A request that a listener cannot take.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The listener does not serve this API.
    #[error("api key {api_key} is not served on a {kind:?} listener")]
    UnknownApi {
        /// Number of the API.
        api_key: i16,
        /// The listener's kind.
        kind: ListenerKind,
    },
    /// The listener serves the API, in other versions.
    #[error("{api} version {version} is not served")]
    UnsupportedVersion {
        /// The API.
        api: ApiKey,
        /// The version asked for.
        version: i16,
    },
    /// The header is malformed.
    #[error("malformed request header: {0}")]
    Header(DecodeError),
    /// The body is malformed.
    #[error("malformed {api} request of version {version}: {error}")]
    Body {
        /// The API.
        api: ApiKey,
        /// Its version.
        version: i16,
        /// What is wrong.
        error: DecodeError,
    },
}

/// Checks that `kind` serves what the header asks for.
///
/// # Errors
/// `UnknownApi` or `UnsupportedVersion`.
pub fn check_served(kind: ListenerKind, header: &RequestHeader) -> Result<ApiKey, RequestError> {
    let api_key = header.api_key;
    let unknown = RequestError::UnknownApi { api_key, kind };
    let Some(api) = ApiKey::from_code(api_key) else {
        return Err(unknown);
    };
    let Some(versions) = kind.versions(api) else {
        return Err(unknown);
    };
    let version = header.api_version;
    if !versions.contains(&version) {
        return Err(RequestError::UnsupportedVersion { api, version });
    }
    Ok(api)
}

/// Reads the body of a request. `body` is all that follows the header.
///
/// # Errors
/// An API or version that `kind` does not serve, or malformed bytes.
pub fn decode_request(
    kind: ListenerKind,
    header: &RequestHeader,
    body: &Bytes,
) -> Result<ApiRequest, RequestError> {
    let api = check_served(kind, header)?;
    let version = header.api_version;
    ApiRequest::decode(api, version, &mut Reader::new(body)).map_err(|error| RequestError::Body {
        api,
        version,
        error,
    })
}

/// The answer to an ApiVersions request of a version that is served.
///
/// 42 if the client names a cluster without a node or a node without a cluster (v5). Whether they
/// are the right ones the caller must judge.
#[must_use]
pub fn api_versions_response(
    kind: ListenerKind,
    version: i16,
    request: &ApiVersionsRequest,
) -> ApiVersionsResponse {
    if request.cluster_id.is_some() != (request.node_id != -1) {
        return ApiVersionsResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..ApiVersionsResponse::default()
        };
    }
    ApiVersionsResponse {
        api_keys: kind.apis().iter().map(to_api_version).collect(),
        supported_features: supported_features(version),
        ..ApiVersionsResponse::default()
    }
}

/// The answer to an ApiVersions request of a version that is not served; written in version 0, so
/// that every client can read it and learn the right version (KIP-511).
#[must_use]
pub fn api_versions_unsupported(kind: ListenerKind) -> ApiVersionsResponse {
    let own = kind
        .apis()
        .iter()
        .filter(|(api, _)| *api == ApiKey::ApiVersions);
    ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: own.map(to_api_version).collect(),
        ..ApiVersionsResponse::default()
    }
}

fn to_api_version((api, versions): &ServedApi) -> ApiVersion {
    let min_version = match api {
        // Nobody is served in 0 to 2, but librdkafka before 2.11.1 does not compress unless they
        // are named (KAFKA-18659). Kafka names them as well.
        ApiKey::Produce => 0,
        _ => *versions.start(),
    };
    ApiVersion {
        api_key: api.code(),
        min_version,
        max_version: *versions.end(),
    }
}

fn supported_features(version: i16) -> Vec<SupportedFeature> {
    let mut features = Vec::new();
    if version >= FEATURE_MIN_ZERO_SINCE {
        features.push(supported_feature(KRAFT_VERSION_FEATURE, KRAFT_VERSIONS));
    }
    features.push(supported_feature(QUORATE_PEER_FEATURE, 1..=1));
    features
}

fn supported_feature(name: &str, levels: RangeInclusive<i16>) -> SupportedFeature {
    SupportedFeature {
        name: name.to_owned(),
        min_version: *levels.start(),
        max_version: *levels.end(),
    }
}

impl ApiResponse {
    /// The bytes of records in a response to a Fetch; 0 for other responses.
    pub(crate) fn record_bytes(&self) -> usize {
        let Self::Fetch(fetch) = self else {
            return 0;
        };
        let partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);
        let parts = partitions.flat_map(|partition| &partition.records);
        parts.map(Bytes::len).sum()
    }
}
