//! The table of all APIs, and one module with the messages of each.
//!
//! A row starts with the API's name, key, module and message types. Its second line has:
//!
//! 1. The versions served. `decodes` names a later version that only the codec supports.
//! 2. The first version with compact lengths and tagged fields (`flexibleVersions` in Kafka).
//! 3. The listeners that serve the API.
//! 4. The required permission. The authorizer adds exceptions that depend on request fields.
//! 5. The authorization error, and where a rejection puts its error: in the top-level fields
//!    (`code`, `code_and_message`), or as the request's `error_response` method decides (`own`).
//!
//! Renewals and speed probes have no row, because they have no API key (`apis/tunneled.rs`).

pub mod add_raft_voter;
pub mod alter_configs;
pub mod alter_partition_reassignments;
pub mod alter_user_scram_credentials;
pub mod api_versions;
pub mod ask_state;
pub mod begin_quorum_epoch;
pub mod create_acls;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_client_quotas;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_quorum;
pub mod describe_topic_partitions;
pub mod describe_traffic;
pub mod describe_user_scram_credentials;
pub mod elect_leaders;
pub mod end_quorum_epoch;
pub mod fetch;
pub mod fetch_snapshot;
pub mod fetch_state;
pub mod find_coordinator;
pub mod get_key;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod join_group;
pub mod leave_group;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod metadata;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod propose;
pub mod remove_raft_voter;
pub mod renewal;
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod speed_probe;
pub mod sync_group;
pub mod update_features;
pub mod update_raft_voter;
pub mod vote;

pub(crate) mod common;

/// Invokes the macro `$each` with the table of all supported APIs, sorted by API key.
macro_rules! api_table {
    ($each:ident) => {
        $each! {
            /// Appends records.
            Produce = 0, produce::{ProduceRequest, ProduceResponse},
                3..=13, 9, CLIENT_LISTENER, topic_permission(Write), TOPIC_AUTH_ERROR own;
            /// Reads records. A replica's Fetch also acknowledges earlier records.
            Fetch = 1, fetch::{FetchRequest, FetchResponse},
                4..=18, 12, BOTH_LISTENERS, topic_permission(Read), TOPIC_AUTH_ERROR own;
            /// Looks up the earliest offset, the latest offset, or the offset at a timestamp.
            ListOffsets = 2, list_offsets::{ListOffsetsRequest, ListOffsetsResponse},
                1..=11, 6, CLIENT_LISTENER, topic_permission(Describe), TOPIC_AUTH_ERROR own;
            /// Lists brokers, topics and their leaders.
            Metadata = 3, metadata::{MetadataRequest, MetadataResponse},
                0..=13, 9, CLIENT_LISTENER, topic_permission(Describe), TOPIC_AUTH_ERROR never;
            /// Commits a consumer group's offsets.
            OffsetCommit = 8, offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
                2..=9, 8, CLIENT_LISTENER, topic_permission(Read), GROUP_AUTH_ERROR own;
            /// Reads a consumer group's committed offsets.
            OffsetFetch = 9, offset_fetch::{OffsetFetchRequest, OffsetFetchResponse},
                1..=9, 6, CLIENT_LISTENER, topic_permission(Describe), GROUP_AUTH_ERROR own;
            /// Locates the coordinator of a consumer group.
            FindCoordinator = 10, find_coordinator::{
                FindCoordinatorRequest, FindCoordinatorResponse
            },
                0..=6, 3, CLIENT_LISTENER, topic_permission(Describe), GROUP_AUTH_ERROR own;
            /// Joins a consumer group.
            JoinGroup = 11, join_group::{JoinGroupRequest, JoinGroupResponse},
                0..=9, 6, CLIENT_LISTENER, topic_permission(Read), GROUP_AUTH_ERROR code;
            /// Keeps a consumer group membership alive.
            Heartbeat = 12, heartbeat::{HeartbeatRequest, HeartbeatResponse},
                0..=4, 4, CLIENT_LISTENER, topic_permission(Read), GROUP_AUTH_ERROR code;
            /// Leaves a consumer group.
            LeaveGroup = 13, leave_group::{LeaveGroupRequest, LeaveGroupResponse},
                0..=5, 4, CLIENT_LISTENER, topic_permission(Read), GROUP_AUTH_ERROR code;
            /// Distributes a consumer group's partition assignment.
            SyncGroup = 14, sync_group::{SyncGroupRequest, SyncGroupResponse},
                0..=5, 4, CLIENT_LISTENER, topic_permission(Read), GROUP_AUTH_ERROR code;
            /// Describes the state and members of consumer groups.
            DescribeGroups = 15, describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse},
                0..=6, 5, CLIENT_LISTENER, topic_permission(Describe), GROUP_AUTH_ERROR own;
            /// Lists consumer groups.
            ListGroups = 16, list_groups::{ListGroupsRequest, ListGroupsResponse},
                0..=5, 3, CLIENT_LISTENER, topic_permission(Describe), GROUP_AUTH_ERROR code;
            /// Selects a SASL mechanism.
            SaslHandshake = 17, sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
                0..=1, NO_FLEXIBLE_VERSION, BOTH_LISTENERS, None, CLUSTER_AUTH_ERROR never;
            /// Lists the API versions that the server supports.
            ApiVersions = 18, api_versions::{ApiVersionsRequest, ApiVersionsResponse},
                0..=5, 3, BOTH_LISTENERS, None, CLUSTER_AUTH_ERROR never;
            /// Creates topics.
            CreateTopics = 19, create_topics::{CreateTopicsRequest, CreateTopicsResponse},
                2..=7, 5, CLIENT_LISTENER, topic_permission(Describe), TOPIC_AUTH_ERROR own;
            /// Deletes topics.
            DeleteTopics = 20, delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
                1..=6, 4, CLIENT_LISTENER, topic_permission(Delete), TOPIC_AUTH_ERROR own;
            /// Deletes the records before an offset.
            DeleteRecords = 21, delete_records::{DeleteRecordsRequest, DeleteRecordsResponse},
                0..=2, 2, CLIENT_LISTENER, topic_permission(Delete), TOPIC_AUTH_ERROR own;
            /// Allocates a producer ID.
            InitProducerId = 22, init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
                0..=5 decodes 6, 2, CLIENT_LISTENER,
                topic_permission(Write), CLUSTER_AUTH_ERROR code;
            /// Looks up the end offset of a leader epoch.
            OffsetForLeaderEpoch = 23, offset_for_leader_epoch::{
                OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse
            },
                2..=4, 4, CLIENT_LISTENER, topic_permission(Describe), TOPIC_AUTH_ERROR own;
            /// Lists ACL rules.
            DescribeAcls = 29, describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
                1..=3, 2, BOTH_LISTENERS,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
            /// Adds ACL rules.
            CreateAcls = 30, create_acls::{CreateAclsRequest, CreateAclsResponse},
                1..=3, 2, BOTH_LISTENERS, cluster_permission(Alter), CLUSTER_AUTH_ERROR own;
            /// Removes ACL rules.
            DeleteAcls = 31, delete_acls::{DeleteAclsRequest, DeleteAclsResponse},
                1..=3, 2, BOTH_LISTENERS, cluster_permission(Alter), CLUSTER_AUTH_ERROR own;
            /// Reads the configuration of a resource.
            DescribeConfigs = 32, describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResponse
            },
                1..=4, 4, BOTH_LISTENERS, topic_permission(DescribeConfigs), TOPIC_AUTH_ERROR own;
            /// Replaces the whole configuration of a resource.
            AlterConfigs = 33, alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
                0..=2, 2, CLIENT_LISTENER, topic_permission(AlterConfigs), TOPIC_AUTH_ERROR own;
            /// Describes a node's data directories.
            DescribeLogDirs = 35, describe_log_dirs::{
                DescribeLogDirsRequest, DescribeLogDirsResponse
            },
                1..=5, 2, CLIENT_LISTENER, cluster_permission(Describe), CLUSTER_AUTH_ERROR code;
            /// Exchanges SASL messages.
            SaslAuthenticate = 36, sasl_authenticate::{
                SaslAuthenticateRequest, SaslAuthenticateResponse
            },
                0..=2, 2, BOTH_LISTENERS, None, CLUSTER_AUTH_ERROR never;
            /// Adds partitions to a topic.
            CreatePartitions = 37, create_partitions::{
                CreatePartitionsRequest, CreatePartitionsResponse
            },
                0..=3, 2, CLIENT_LISTENER, topic_permission(Alter), TOPIC_AUTH_ERROR own;
            /// Deletes consumer groups.
            DeleteGroups = 42, delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
                0..=2, 2, CLIENT_LISTENER, topic_permission(Delete), GROUP_AUTH_ERROR own;
            /// Triggers partition leader elections.
            ElectLeaders = 43, elect_leaders::{ElectLeadersRequest, ElectLeadersResponse},
                0..=2, 2, CLIENT_LISTENER, cluster_permission(Alter), CLUSTER_AUTH_ERROR own;
            /// Changes individual configuration entries.
            IncrementalAlterConfigs = 44, incremental_alter_configs::{
                IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
            },
                0..=1, 1, BOTH_LISTENERS, topic_permission(AlterConfigs), TOPIC_AUTH_ERROR own;
            /// Starts or cancels a partition reassignment.
            AlterPartitionReassignments = 45, alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse
            },
                0..=1, 0, BOTH_LISTENERS,
                cluster_permission(Alter), CLUSTER_AUTH_ERROR code_and_message;
            /// Lists the reassignments in progress.
            ListPartitionReassignments = 46, list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse
            },
                0..=0, 0, BOTH_LISTENERS,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
            /// Deletes committed offsets.
            OffsetDelete = 47, offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse},
                0..=0, NO_FLEXIBLE_VERSION, CLIENT_LISTENER,
                topic_permission(Delete), GROUP_AUTH_ERROR code;
            /// Lists the rate limits of users and clients.
            DescribeClientQuotas = 48, describe_client_quotas::{
                DescribeClientQuotasRequest, DescribeClientQuotasResponse
            },
                0..=0, 1, BOTH_LISTENERS, None, CLUSTER_AUTH_ERROR code_and_message;
            /// Lists SCRAM users.
            DescribeUserScramCredentials = 50, describe_user_scram_credentials::{
                DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse
            },
                0..=0, 0, BOTH_LISTENERS,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
            /// Sets or removes SCRAM credentials.
            AlterUserScramCredentials = 51, alter_user_scram_credentials::{
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse
            },
                0..=0, 0, BOTH_LISTENERS, cluster_permission(Alter), CLUSTER_AUTH_ERROR own;
            /// Requests a vote or pre-vote.
            Vote = 52, vote::{VoteRequest, VoteResponse},
                0..=2, 0, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code;
            /// Announces a new leader.
            BeginQuorumEpoch = 53, begin_quorum_epoch::{
                BeginQuorumEpochRequest, BeginQuorumEpochResponse
            },
                0..=1, 1, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code;
            /// Announces a leader's resignation.
            EndQuorumEpoch = 54, end_quorum_epoch::{EndQuorumEpochRequest, EndQuorumEpochResponse},
                0..=1, 1, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code;
            /// Reports the leader's view of the quorum.
            DescribeQuorum = 55, describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse},
                0..=2, 0, BOTH_LISTENERS,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
            /// Changes feature levels.
            UpdateFeatures = 57, update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
                0..=2, 0, BOTH_LISTENERS,
                cluster_permission(Alter), CLUSTER_AUTH_ERROR code_and_message;
            /// Reads a chunk of a snapshot.
            FetchSnapshot = 59, fetch_snapshot::{FetchSnapshotRequest, FetchSnapshotResponse},
                0..=1, 0, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code;
            /// Lists the cluster's nodes and its controller.
            DescribeCluster = 60, describe_cluster::{
                DescribeClusterRequest, DescribeClusterResponse
            },
                0..=2, 0, BOTH_LISTENERS,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
            /// Describes topics and partitions, with pagination.
            DescribeTopicPartitions = 75, describe_topic_partitions::{
                DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
            },
                0..=0, 0, CLIENT_LISTENER, topic_permission(Describe), TOPIC_AUTH_ERROR own;
            /// Adds a voter.
            AddRaftVoter = 80, add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
                0..=1, 0, BOTH_LISTENERS,
                cluster_permission(Alter), CLUSTER_AUTH_ERROR code_and_message;
            /// Demotes a voter to an observer.
            RemoveRaftVoter = 81, remove_raft_voter::{
                RemoveRaftVoterRequest, RemoveRaftVoterResponse
            },
                0..=0, 0, BOTH_LISTENERS,
                cluster_permission(Alter), CLUSTER_AUTH_ERROR code_and_message;
            /// Reports a voter's endpoints and supported versions.
            UpdateRaftVoter = 82, update_raft_voter::{
                UpdateRaftVoterRequest, UpdateRaftVoterResponse
            },
                0..=0, 0, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code;
            /// Reads the latest record of a key. A Quorate extension.
            GetKey = 16000, get_key::{GetKeyRequest, GetKeyResponse},
                0..=0, 0, CLIENT_LISTENER,
                topic_permission(Read), TOPIC_AUTH_ERROR code_and_message;
            /// Forwards state machine proposals and reads to the leader. A Quorate extension.
            Propose = 16001, propose::{ProposeRequest, ProposeResponse},
                0..=0, 0, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code_and_message;
            /// Queries the leader's state machine. A Quorate extension.
            AskState = 16002, ask_state::{AskStateRequest, AskStateResponse},
                0..=0, 0, CONTROLLER_LISTENER,
                cluster_permission(ClusterAction), CLUSTER_AUTH_ERROR code_and_message;
            /// Reads a state machine's snapshot and log for a backup. A Quorate extension.
            FetchState = 16003, fetch_state::{FetchStateRequest, FetchStateResponse},
                0..=0, 0, BOTH_LISTENERS, topic_permission(Read), TOPIC_AUTH_ERROR code_and_message;
            /// Reports the requests and bytes of a node's clients. A Quorate extension.
            DescribeTraffic = 16004, describe_traffic::{
                DescribeTrafficRequest, DescribeTrafficResponse
            },
                0..=0, 0, CLIENT_LISTENER,
                cluster_permission(Describe), CLUSTER_AUTH_ERROR code_and_message;
        }
    };
}
pub(crate) use api_table;
