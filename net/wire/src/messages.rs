//! All APIs: one file with the fields of each, and one table with a row for each.
//!
//! A row has the name, the key, the file and the two messages. Its second line has:
//!
//! 1. The versions that are served. `decodes` names a later one that only the codec knows.
//! 2. The first version with compact lengths and tagged fields (`flexibleVersions` in Kafka).
//! 3. The listeners that serve it.
//! 4. The right that a request needs. The authorizer has the exceptions that depend on its fields.
//! 5. The authorization error for a missing right, and where a refusal puts its error: `code` or
//!    `code_and_message` at the top of the response, `own` as the request's `refused` says.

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
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_quorum;
pub mod describe_topic_partitions;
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
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod sync_group;
pub mod update_features;
pub mod update_raft_voter;
pub mod vote;

pub(crate) mod common;

/// Passes all rows, in the order of their keys, to the macro `$each`.
macro_rules! api_table {
    ($each:ident) => {
        $each! {
            /// Append records.
            Produce = 0, produce::{ProduceRequest, ProduceResponse},
                3..=13, 9, CLIENT, topic(Write), TOPIC own;
            /// Read records; between replicas also the acknowledgement.
            Fetch = 1, fetch::{FetchRequest, FetchResponse},
                4..=18, 12, BOTH, topic(Read), TOPIC own;
            /// First or last offset, or the one at a timestamp.
            ListOffsets = 2, list_offsets::{ListOffsetsRequest, ListOffsetsResponse},
                1..=11, 6, CLIENT, topic(Describe), TOPIC own;
            /// Brokers, topics and their leaders.
            Metadata = 3, metadata::{MetadataRequest, MetadataResponse},
                0..=13, 9, CLIENT, topic(Describe), TOPIC never;
            /// Store how far a consumer group has read.
            OffsetCommit = 8, offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
                2..=9, 8, CLIENT, topic(Read), GROUP own;
            /// How far a consumer group has read.
            OffsetFetch = 9, offset_fetch::{OffsetFetchRequest, OffsetFetchResponse},
                1..=9, 6, CLIENT, topic(Describe), GROUP own;
            /// The node that looks after a consumer group.
            FindCoordinator = 10, find_coordinator::{
                FindCoordinatorRequest, FindCoordinatorResponse
            },
                0..=6, 3, CLIENT, topic(Describe), GROUP own;
            /// Become a member of a consumer group.
            JoinGroup = 11, join_group::{JoinGroupRequest, JoinGroupResponse},
                0..=9, 6, CLIENT, topic(Read), GROUP code;
            /// Stay in a consumer group.
            Heartbeat = 12, heartbeat::{HeartbeatRequest, HeartbeatResponse},
                0..=4, 4, CLIENT, topic(Read), GROUP code;
            /// Leave a consumer group.
            LeaveGroup = 13, leave_group::{LeaveGroupRequest, LeaveGroupResponse},
                0..=5, 4, CLIENT, topic(Read), GROUP code;
            /// Distribute the partitions in a consumer group.
            SyncGroup = 14, sync_group::{SyncGroupRequest, SyncGroupResponse},
                0..=5, 4, CLIENT, topic(Read), GROUP code;
            /// State and members of consumer groups.
            DescribeGroups = 15, describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse},
                0..=6, 5, CLIENT, topic(Describe), GROUP own;
            /// The names of consumer groups.
            ListGroups = 16, list_groups::{ListGroupsRequest, ListGroupsResponse},
                0..=5, 3, CLIENT, topic(Describe), GROUP code;
            /// Begin a login.
            SaslHandshake = 17, sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
                0..=1, NEVER, BOTH, None, CLUSTER never;
            /// What the server speaks.
            ApiVersions = 18, api_versions::{ApiVersionsRequest, ApiVersionsResponse},
                0..=5, 3, BOTH, None, CLUSTER never;
            /// New topics.
            CreateTopics = 19, create_topics::{CreateTopicsRequest, CreateTopicsResponse},
                2..=7, 5, CLIENT, topic(Describe), TOPIC own;
            /// Fewer topics.
            DeleteTopics = 20, delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
                1..=6, 4, CLIENT, topic(Delete), TOPIC own;
            /// Remove the records before an offset.
            DeleteRecords = 21, delete_records::{DeleteRecordsRequest, DeleteRecordsResponse},
                0..=2, 2, CLIENT, topic(Delete), TOPIC own;
            /// An id for a producer.
            InitProducerId = 22, init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
                0..=5 decodes 6, 2, CLIENT, topic(Write), CLUSTER code;
            /// Where an epoch ended.
            OffsetForLeaderEpoch = 23, offset_for_leader_epoch::{
                OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse
            },
                2..=4, 4, CLIENT, topic(Describe), TOPIC own;
            /// The rules that say who may do what.
            DescribeAcls = 29, describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
                1..=3, 2, BOTH, cluster(Describe), CLUSTER code_and_message;
            /// More such rules.
            CreateAcls = 30, create_acls::{CreateAclsRequest, CreateAclsResponse},
                1..=3, 2, BOTH, cluster(Alter), CLUSTER own;
            /// Fewer such rules.
            DeleteAcls = 31, delete_acls::{DeleteAclsRequest, DeleteAclsResponse},
                1..=3, 2, BOTH, cluster(Alter), CLUSTER own;
            /// Configuration keys and their values.
            DescribeConfigs = 32, describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResponse
            },
                1..=4, 4, BOTH, topic(DescribeConfigs), TOPIC own;
            /// Replace all configuration keys of a resource.
            AlterConfigs = 33, alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
                0..=2, 2, CLIENT, topic(AlterConfigs), TOPIC own;
            /// The data directories of a node.
            DescribeLogDirs = 35, describe_log_dirs::{
                DescribeLogDirsRequest, DescribeLogDirsResponse
            },
                1..=5, 2, CLIENT, cluster(Describe), CLUSTER code;
            /// Go on with a login.
            SaslAuthenticate = 36, sasl_authenticate::{
                SaslAuthenticateRequest, SaslAuthenticateResponse
            },
                0..=2, 2, BOTH, None, CLUSTER never;
            /// More partitions.
            CreatePartitions = 37, create_partitions::{
                CreatePartitionsRequest, CreatePartitionsResponse
            },
                0..=3, 2, CLIENT, topic(Alter), TOPIC own;
            /// Remove consumer groups.
            DeleteGroups = 42, delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
                0..=2, 2, CLIENT, topic(Delete), GROUP own;
            /// Elect the leaders of partitions.
            ElectLeaders = 43, elect_leaders::{ElectLeadersRequest, ElectLeadersResponse},
                0..=2, 2, CLIENT, cluster(Alter), CLUSTER own;
            /// Other values of configuration keys.
            IncrementalAlterConfigs = 44, incremental_alter_configs::{
                IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
            },
                0..=1, 1, BOTH, topic(AlterConfigs), TOPIC own;
            /// Other replicas of a partition.
            AlterPartitionReassignments = 45, alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse
            },
                0..=1, 0, BOTH, cluster(Alter), CLUSTER code_and_message;
            /// The partitions whose replicas change.
            ListPartitionReassignments = 46, list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse
            },
                0..=0, 0, BOTH, cluster(Describe), CLUSTER code_and_message;
            /// Remove committed offsets.
            OffsetDelete = 47, offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse},
                0..=0, NEVER, CLIENT, topic(Delete), GROUP code;
            /// Who can log in.
            DescribeUserScramCredentials = 50, describe_user_scram_credentials::{
                DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse
            },
                0..=0, 0, BOTH, cluster(Describe), CLUSTER code_and_message;
            /// Other users and passwords.
            AlterUserScramCredentials = 51, alter_user_scram_credentials::{
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse
            },
                0..=0, 0, BOTH, cluster(Alter), CLUSTER own;
            /// Ask for a vote.
            Vote = 52, vote::{VoteRequest, VoteResponse},
                0..=2, 0, CONTROLLER, cluster(ClusterAction), CLUSTER code;
            /// A new leader announces itself.
            BeginQuorumEpoch = 53, begin_quorum_epoch::{
                BeginQuorumEpochRequest, BeginQuorumEpochResponse
            },
                0..=1, 1, CONTROLLER, cluster(ClusterAction), CLUSTER code;
            /// A leader resigns.
            EndQuorumEpoch = 54, end_quorum_epoch::{EndQuorumEpochRequest, EndQuorumEpochResponse},
                0..=1, 1, CONTROLLER, cluster(ClusterAction), CLUSTER code;
            /// State of the quorum as its leader sees it.
            DescribeQuorum = 55, describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse},
                0..=2, 0, BOTH, cluster(Describe), CLUSTER code_and_message;
            /// Other levels of features.
            UpdateFeatures = 57, update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
                0..=2, 0, BOTH, cluster(Alter), CLUSTER code_and_message;
            /// Read a piece of a snapshot.
            FetchSnapshot = 59, fetch_snapshot::{FetchSnapshotRequest, FetchSnapshotResponse},
                0..=1, 0, CONTROLLER, cluster(ClusterAction), CLUSTER code;
            /// Nodes of the cluster and its controller.
            DescribeCluster = 60, describe_cluster::{
                DescribeClusterRequest, DescribeClusterResponse
            },
                0..=2, 0, BOTH, cluster(Describe), CLUSTER code_and_message;
            /// Topics and their leaders, page by page.
            DescribeTopicPartitions = 75, describe_topic_partitions::{
                DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
            },
                0..=0, 0, CLIENT, topic(Describe), TOPIC own;
            /// A new voter.
            AddRaftVoter = 80, add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
                0..=1, 0, BOTH, cluster(Alter), CLUSTER code_and_message;
            /// A voter becomes an observer.
            RemoveRaftVoter = 81, remove_raft_voter::{
                RemoveRaftVoterRequest, RemoveRaftVoterResponse
            },
                0..=0, 0, BOTH, cluster(Alter), CLUSTER code_and_message;
            /// A voter says what it is.
            UpdateRaftVoter = 82, update_raft_voter::{
                UpdateRaftVoterRequest, UpdateRaftVoterResponse
            },
                0..=0, 0, CONTROLLER, cluster(ClusterAction), CLUSTER code;
            /// The newest record of a key. Not part of Kafka's protocol.
            GetKey = 16000, get_key::{GetKeyRequest, GetKeyResponse},
                0..=0, 0, CLIENT, topic(Read), TOPIC code_and_message;
            /// The proposals and reads of a node with a state machine. Not Kafka's.
            Propose = 16001, propose::{ProposeRequest, ProposeResponse},
                0..=0, 0, CONTROLLER, cluster(ClusterAction), CLUSTER code_and_message;
            /// A request to the leader's state. Not Kafka's.
            AskState = 16002, ask_state::{AskStateRequest, AskStateResponse},
                0..=0, 0, CONTROLLER, cluster(ClusterAction), CLUSTER code_and_message;
            /// The snapshot and the log of a state machine, for a backup. Not Kafka's.
            FetchState = 16003, fetch_state::{FetchStateRequest, FetchStateResponse},
                0..=0, 0, BOTH, topic(Read), TOPIC code_and_message;
        }
    };
}
pub(crate) use api_table;
