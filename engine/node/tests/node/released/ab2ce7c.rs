//! Each public path, function, field and variant of the release `ab2ce7c`, with its signature.
//!
//! The compiler makes the check. The file was generated once from the documentation of that commit.
//! Do not change it to match new code. Only types that mirror the protocol may gain fields or
//! variants here.

#![allow(unused, deprecated, unused_qualifications, clippy::all, clippy::pedantic)]

// Paths
const _: () = { use quorate::admin::{Admin, Facts, Shared, bind, start, start_on}; };
const _: () = { use quorate::admin::inquiry::{Change, Inquirer, NodeStatus, Respondent, Silence, inquiry}; };
const _: () = { use quorate::background::{Background, BackgroundCounts, Done, Mailbox, Task}; };
const _: () = { use quorate::blocking_client::{BlockingClient}; };
const _: () = { use quorate::cli::{CliError, RecoverError, main}; };
const _: () = { use quorate::client_loop::{ClientLane, ClientLoop, LANE_MAX, LaneIn, LaneOut}; };
const _: () = { use quorate::client_service::{Answer, BatchCheck, BatchChecked, BatchRules, ClientService, Forward, Lane, LeaderQuestion, NodeDescription, ProducerIds, Reply, random_u64}; };
const _: () = { use quorate::clock::{Clock, Now}; };
const _: () = { use quorate::config::{ConfigError, Cores, IoEngine, Listener, ServerConfig, ValueFault, Wait, parse_endpoint, parse_first_voters, parse_remote, parse_remotes}; };
const _: () = { use quorate::config::docs::{markdown}; };
const _: () = { use quorate::config::format::{BackupSource, FirstVoters, FormatError, FormatRequest, Formatted, Meta, check_formatted, format, format_from, format_with}; };
const _: () = { use quorate::config::keys::{ACLS_FILE, ADMIN_LISTENER, ADVERTISED_LISTENERS, ALL, ALLOW_EVERYONE, ANSWERS_BYTES_MAX, APPEND_LINGER, AUTHORIZER, Absent, BOOTSTRAP_SERVERS, CATCH_UP_BYTES, CLIENT_LOOPS, CLUSTER_ID_STRICT, COMMIT_SLOW, CONNECTIONS_MAX, CONNECTION_IDLE, CONTROLLER_LISTENER_NAMES, CORES, DECOMPRESSED_BYTES_MAX, ELECTION_BACKOFF_MAX, ELECTION_EARLY_JITTER, ELECTION_TIMEOUT, FETCH_HW_LINGER, FETCH_MAX_BYTES, FETCH_PIPELINE_DEPTH, FETCH_TIMEOUT, FLUSH_METHOD, FRAME_BYTES_MAX, GROUP_BYTES_MAX, INTERNAL_SEGMENT_BYTES, IN_FLIGHT_BYTES_MAX, IO_ENGINE, IO_URING_WITHOUT, Key, Kind, LEADER_PRIORITIES, LEADER_TERM_MIN, LISTENERS, LISTENER_SECURITY_PROTOCOL_MAP, LOG_BYTES_MAX, LOG_DIRS, MAX_REAUTH, METADATA_LOG_DIR, NODE_ID, OBSERVER_LAG_MAX, PIN_CPUS, PLAINTEXT_PEERS, PROCESS_ROLES, PRODUCER_IDS_MAX, PRODUCER_ID_EXPIRATION, PROGRESS_TIMEOUT, RECORDS, REQUEST_TIMEOUT, RETRY_BACKOFF, RETRY_BACKOFF_MAX, SASL_CONTROLLER_MECHANISM, SASL_JAAS, SASL_MECHANISMS, SEGMENT_BYTES, SLOW_DISK_GROUPS, SLOW_DISK_MS, SLOW_DISK_WINDOW, SNAPSHOT_INTERVAL, SSL_CLIENT_AUTH, SSL_IDENTIFICATION, SSL_KEYSTORE_CHAIN, SSL_KEYSTORE_KEY, SSL_KEYSTORE_LOCATION, SSL_KEYSTORE_PASSWORD, SSL_KEYSTORE_TYPE, SSL_KEY_PASSWORD, SSL_PRINCIPAL_RULES, SSL_PROTOCOLS, SSL_TRUSTSTORE_CERTIFICATES, SSL_TRUSTSTORE_LOCATION, SSL_TRUSTSTORE_PASSWORD, SSL_TRUSTSTORE_TYPE, SUPER_USERS, TAIL_BYTES, TOPIC_ID, TOPIC_NAME, UNFLUSHED_BYTES_MAX, USERS_FILE, VOTERS, WAIT, find, nearest}; };
const _: () = { use quorate::config::meta_properties::{FILE_NAME, FROM_QUORUM, Meta, MetaError, java_date, write_durably}; };
const _: () = { use quorate::config::properties::{PropertiesError, Property, entries, parse, write}; };
const _: () = { use quorate::config::uuid::{decode, encode, random}; };
const _: () = { use quorate::connections::{AnswerBudget, AnswerRoom, ConnectionCount, ConnectionId, ConnectionSet, Origin, RequestBudget, SHARE_BYTES, SetLimits, SetStats}; };
const _: () = { use quorate::connections::descriptors::{ConnectionShares}; };
const _: () = { use quorate::describe_client::{DescribeClient, LeaderClient}; };
const _: () = { use quorate::descriptors::{ConnectionShares}; };
const _: () = { use quorate::dev::{DevError, DevOptions, RunningQuorum, VoterLogging, keep_to_one_cpu, only, run, run_secured}; };
const _: () = { use quorate::dev::certs::{Authority}; };
const _: () = { use quorate::directory::{Directory}; };
const _: () = { use quorate::disk_io::{DiskOps, FlushMethod, GroupExecutor}; };
const _: () = { use quorate::flush_probe::{Choice, FILE_NAME, MEASURED, ProbeError, Row, choose, device_of, probe, read, write}; };
const _: () = { use quorate::format::{BackupSource, FirstVoters, FormatError, FormatRequest, Formatted, Meta, check_formatted, format, format_from, format_with}; };
const _: () = { use quorate::io_engine::{NoUring, choose}; };
const _: () = { use quorate::log_loop::{COMMANDS_MAX, LogCommand, LogDone, LogDriver, LogLoop, LogReport, REPORTS_MAX}; };
const _: () = { use quorate::logging::{EXIT_PATIENCE, Format, Throttle, dropped_lines, flush, say, start, tell_panic, waiting_lines}; };
const _: () = { use quorate::lone_log::{LoneLog, LoneLogError}; };
const _: () = { use quorate::member::{Action, Member, Stage}; };
const _: () = { use quorate::meta_properties::{FILE_NAME, FROM_QUORUM, Meta, MetaError, java_date, write_durably}; };
const _: () = { use quorate::metrics::{BackgroundCounts, CommitStages, CommitTrace, Counter, Counts, Gauge, GroupTimes, Histogram, LogMetrics, Metrics, NamedCounters, ROLES, RaftMetrics, Refusals, ReplicationStages, ReplicationTrace, RingMetrics, SetMetrics, SlowCommit, Window, WindowRead, refusal_of}; };
const _: () = { use quorate::peers::{PeerEvent, Peers, Total, Traffic}; };
const _: () = { use quorate::peers::directory::{Directory}; };
const _: () = { use quorate::problems::{Problem, ProblemKind, Problems, describe}; };
const _: () = { use quorate::problems::refused::{problem}; };
const _: () = { use quorate::problems::throttle::{Throttle}; };
const _: () = { use quorate::properties::{PropertiesError, Property, entries, parse, write}; };
const _: () = { use quorate::raft_loop::{Log, LoopError, Observer, OpenCluster, Parts, RaftLoop, WaitKind}; };
const _: () = { use quorate::raft_loop::tags::{CLIENTS, CONTROLLERS, LOG, PEERS}; };
const _: () = { use quorate::raft_service::{RaftService, Routed}; };
const _: () = { use quorate::raft_wire::{CLUSTER_FROM_QUORUM, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER, FromWire, Identity, client_endpoints, process_from_wire, process_to_wire, repair_request, repairs, request_from_wire, request_to_wire, response_from_wire, response_to_wire, say_worked, worked_us}; };
const _: () = { use quorate::replica::{CommittedRead, Effect, FULL_DISK_RETRY_MS, LogKeeping, LogSize, ProduceError, Produced, QuotaLevel, ReadId, RepairState, Replica, SnapshotDone, SnapshotTask, WholeSnapshot, voters_record}; };
const _: () = { use quorate::server::{ServerError, run, run_for_trial}; };
const _: () = { use quorate::signals::{NodeSignals, StopRequest, end_also_as_process_1, exit_code, survive_file_size_limit}; };
const _: () = { use quorate::tail::{Tail}; };
const _: () = { use quorate_client::{Address, ApiKey, BatchBuilder, BatchError, Bytes, Client, ClientError, ClientOptions, DirectoryId, Epoch, ErrorCode, FetchResult, Header, ListenerKind, NewRecord, NodeId, Offset, OffsetSpec, OutboundError, ProduceAck, QuorumInfo, Record, ReplicaInfo, Search, TargetInfo, TargetWait, UnsupportedVersion, batch, read_records, run}; };
const _: () = { use quorate_client::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER}; };
const _: () = { use quorate_client::describe_quorum::{DescribeQuorumListener, DescribeQuorumNode, DescribeQuorumPartition, DescribeQuorumPartitionResponse, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic, DescribeQuorumTopicResponse, DescribedProblem, DescribedReplica, DescribedTarget}; };
const _: () = { use quorate_config::{ConfigError, Cores, IoEngine, Listener, ServerConfig, ValueFault, Wait, parse_endpoint, parse_first_voters, parse_remote, parse_remotes}; };
const _: () = { use quorate_config::docs::{markdown}; };
const _: () = { use quorate_config::format::{BackupSource, FirstVoters, FormatError, FormatRequest, Formatted, Meta, check_formatted, format, format_from, format_with}; };
const _: () = { use quorate_config::keys::{ACLS_FILE, ADMIN_LISTENER, ADVERTISED_LISTENERS, ALL, ALLOW_EVERYONE, ANSWERS_BYTES_MAX, APPEND_LINGER, AUTHORIZER, Absent, BOOTSTRAP_SERVERS, CATCH_UP_BYTES, CLIENT_LOOPS, CLUSTER_ID_STRICT, COMMIT_SLOW, CONNECTIONS_MAX, CONNECTION_IDLE, CONTROLLER_LISTENER_NAMES, CORES, DECOMPRESSED_BYTES_MAX, ELECTION_BACKOFF_MAX, ELECTION_EARLY_JITTER, ELECTION_TIMEOUT, FETCH_HW_LINGER, FETCH_MAX_BYTES, FETCH_PIPELINE_DEPTH, FETCH_TIMEOUT, FLUSH_METHOD, FRAME_BYTES_MAX, GROUP_BYTES_MAX, INTERNAL_SEGMENT_BYTES, IN_FLIGHT_BYTES_MAX, IO_ENGINE, IO_URING_WITHOUT, Key, Kind, LEADER_PRIORITIES, LEADER_TERM_MIN, LISTENERS, LISTENER_SECURITY_PROTOCOL_MAP, LOG_BYTES_MAX, LOG_DIRS, MAX_REAUTH, METADATA_LOG_DIR, NODE_ID, OBSERVER_LAG_MAX, PIN_CPUS, PLAINTEXT_PEERS, PROCESS_ROLES, PRODUCER_IDS_MAX, PRODUCER_ID_EXPIRATION, PROGRESS_TIMEOUT, RECORDS, REQUEST_TIMEOUT, RETRY_BACKOFF, RETRY_BACKOFF_MAX, SASL_CONTROLLER_MECHANISM, SASL_JAAS, SASL_MECHANISMS, SEGMENT_BYTES, SLOW_DISK_GROUPS, SLOW_DISK_MS, SLOW_DISK_WINDOW, SNAPSHOT_INTERVAL, SSL_CLIENT_AUTH, SSL_IDENTIFICATION, SSL_KEYSTORE_CHAIN, SSL_KEYSTORE_KEY, SSL_KEYSTORE_LOCATION, SSL_KEYSTORE_PASSWORD, SSL_KEYSTORE_TYPE, SSL_KEY_PASSWORD, SSL_PRINCIPAL_RULES, SSL_PROTOCOLS, SSL_TRUSTSTORE_CERTIFICATES, SSL_TRUSTSTORE_LOCATION, SSL_TRUSTSTORE_PASSWORD, SSL_TRUSTSTORE_TYPE, SUPER_USERS, TAIL_BYTES, TOPIC_ID, TOPIC_NAME, UNFLUSHED_BYTES_MAX, USERS_FILE, VOTERS, WAIT, find, nearest}; };
const _: () = { use quorate_config::meta_properties::{FILE_NAME, FROM_QUORUM, Meta, MetaError, java_date, write_durably}; };
const _: () = { use quorate_config::properties::{PropertiesError, Property, entries, parse, write}; };
const _: () = { use quorate_config::uuid::{decode, encode, random}; };
const _: () = { use quorate_dev::{DevError, DevOptions, RunningQuorum, VoterLogging, keep_to_one_cpu, only, run, run_secured}; };
const _: () = { use quorate_dev::certs::{Authority}; };
const _: () = { use quorate_groups::{Coordinator, OffsetLog, fetch_offsets}; };
const _: () = { use quorate_host::io_engine::{NoUring, choose}; };
const _: () = { use quorate_host::mount::{warn_of_barriers}; };
const _: () = { use quorate_host::own_address::{warn_of_own_address}; };
const _: () = { use quorate_host::signals::{NodeSignals, StopRequest, end_also_as_process_1, exit_code, survive_file_size_limit}; };
const _: () = { use quorate_host::systemd::{report}; };
const _: () = { use quorate_net::{ApiKey, ApiRequest, ApiResponse, Connection, ConnectionError, DecodeError, EncodeError, Inbound, KRAFT_VERSIONS, KRAFT_VERSION_FEATURE, Limits, ListenerKind, Outbound, OutboundError, QUORATE_PEER_FEATURE, Reader, RequestHeader, Slot, UnsupportedVersion, Uuid, Writer}; };
const _: () = { use quorate_net::apis::{ApiRequest, ApiResponse, KRAFT_VERSIONS, KRAFT_VERSION_FEATURE, ListenerKind, QUORATE_PEER_FEATURE, RequestError, ServedApi, api_versions_response, api_versions_unsupported, check_served, decode_request}; };
const _: () = { use quorate_net::apis::refusals::{with_error}; };
const _: () = { use quorate_net::client::{Address, Client, ClientError, ClientOptions, FetchResult, OffsetSpec, ProduceAck, QuorumInfo, ReplicaInfo, Search, TargetInfo, TargetWait, run}; };
const _: () = { use quorate_net::client::access::{Listed, ask, change_node, exactly, list_rules, list_users, listed, listed_user}; };
const _: () = { use quorate_net::client::blocking_client::{BlockingClient}; };
const _: () = { use quorate_net::client::describe_client::{DescribeClient, LeaderClient}; };
const _: () = { use quorate_net::connection::{Connection, ConnectionError, Inbound, Limits, Slot}; };
const _: () = { use quorate_net::connection_set::{AnswerBudget, AnswerRoom, ConnectionCount, ConnectionId, ConnectionSet, Origin, RequestBudget, SHARE_BYTES, SetLimits, SetStats}; };
const _: () = { use quorate_net::connection_set::descriptors::{ConnectionShares}; };
const _: () = { use quorate_net::frame::{FRAME_BYTES_MAX, FrameError, FrameReader, FrameStart, LENGTH_SIZE, write_frame}; };
const _: () = { use quorate_net::outbound::{Outbound, OutboundError, SOFTWARE_NAME, SOFTWARE_VERSION, UnsupportedVersion}; };
const _: () = { use quorate_net::peers::{PeerEvent, Peers, Total, Traffic}; };
const _: () = { use quorate_net::peers::directory::{Directory}; };
const _: () = { use quorate_net::problems::{Problem, ProblemKind, Problems, describe}; };
const _: () = { use quorate_net::problems::refused::{problem}; };
const _: () = { use quorate_net::problems::throttle::{Throttle}; };
const _: () = { use quorate_net::raft_wire::{CLUSTER_FROM_QUORUM, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER, FromWire, Identity, client_endpoints, process_from_wire, process_to_wire, repair_request, repairs, request_from_wire, request_to_wire, response_from_wire, response_to_wire, say_worked, worked_us}; };
const _: () = { use quorate_net::security::{Account, Change, Channel, ClientLogin, ClientSecurity, Credential, Files, Gate, Guard, Hash, ITERATIONS, Keeper, LOGIN_KEYS, ListenerSettings, Login, LoginAnswer, Lookup, Mechanism, NodeSettings, Operation, Pattern, Protocol, Resource, Rights, Rule, Rules, STORE_KEYS, SecurityError, Speaker, UserChange, Users, Verdict, Visitor, answer_without_security, change_file, parse_rules, random, text_of, user_name, with_home}; };
const _: () = { use quorate_net::security::properties::{PropertiesError, Property, entries, parse, write}; };
const _: () = { use quorate_net::throttle::{Throttle}; };
const _: () = { use quorate_net::wire::{ApiKey, BrokerEndpoint, DecodeError, ELEMENTS_MAX, EncodeError, Few, LeaderEndpoint, LeaderIdAndEpoch, Name, NodeEndpoint, Reader, RequestHeader, ResponseHeader, TargetError, Uuid, Writer}; };
const _: () = { use quorate_net::wire::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse}; };
const _: () = { use quorate_net::wire::alter_configs::{AlterConfigsRequest, AlterConfigsResponse, ReplacedConfig, ReplacedResource}; };
const _: () = { use quorate_net::wire::alter_partition_reassignments::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignedPartition, ReassignedPartitionResponse, ReassignedTopic, ReassignedTopicResponse}; };
const _: () = { use quorate_net::wire::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlteredUser, ScramDeletion, ScramUpsertion}; };
const _: () = { use quorate_net::wire::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeature, PeerProcess, SupportedFeature}; };
const _: () = { use quorate_net::wire::begin_quorum_epoch::{BeginQuorumEpochPartition, BeginQuorumEpochPartitionResponse, BeginQuorumEpochRequest, BeginQuorumEpochResponse, BeginQuorumEpochTopic, BeginQuorumEpochTopicResponse, VoterHolder}; };
const _: () = { use quorate_net::wire::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse}; };
const _: () = { use quorate_net::wire::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsResult, CreatePartitionsTopic, PartitionReplicas}; };
const _: () = { use quorate_net::wire::create_topics::{CreateTopicsRequest, CreateTopicsResponse, CreatedTopic, CreatedTopicConfig, NewPartition, NewTopic, NewTopicConfig}; };
const _: () = { use quorate_net::wire::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse, DeletedAcl}; };
const _: () = { use quorate_net::wire::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse, DeletedGroup}; };
const _: () = { use quorate_net::wire::delete_records::{DeleteRecordsPartition, DeleteRecordsPartitionResponse, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic, DeleteRecordsTopicResponse}; };
const _: () = { use quorate_net::wire::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic, TopicToDelete}; };
const _: () = { use quorate_net::wire::describe_acls::{DescribeAclsRequest, DescribeAclsResponse, DescribedAcl, DescribedAclResource}; };
const _: () = { use quorate_net::wire::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER}; };
const _: () = { use quorate_net::wire::describe_configs::{ConfigSynonym, DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, DescribeConfigsResult, DescribedConfig, NODE_RESOURCE, TOPIC_RESOURCE}; };
const _: () = { use quorate_net::wire::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedMember}; };
const _: () = { use quorate_net::wire::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsTopic, LogDir, LogDirPartition, LogDirTopic}; };
const _: () = { use quorate_net::wire::describe_quorum::{DescribeQuorumListener, DescribeQuorumNode, DescribeQuorumPartition, DescribeQuorumPartitionResponse, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic, DescribeQuorumTopicResponse, DescribedProblem, DescribedReplica, DescribedTarget}; };
const _: () = { use quorate_net::wire::describe_topic_partitions::{Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, DescribedPartition, DescribedTopic, TopicName}; };
const _: () = { use quorate_net::wire::describe_user_scram_credentials::{CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, DescribedUser, UserName}; };
const _: () = { use quorate_net::wire::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse, ElectionPartitionResponse, ElectionTopic, ElectionTopicResponse}; };
const _: () = { use quorate_net::wire::end_quorum_epoch::{EndQuorumEpochPartition, EndQuorumEpochPartitionResponse, EndQuorumEpochRequest, EndQuorumEpochResponse, EndQuorumEpochTopic, EndQuorumEpochTopicResponse, PreferredCandidate}; };
const _: () = { use quorate_net::wire::fetch::{AbortedTransaction, EpochEndOffset, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic, FetchTopicResponse, ForgottenTopic, ReplicaState, SnapshotId}; };
const _: () = { use quorate_net::wire::fetch_snapshot::{FetchSnapshotPartition, FetchSnapshotPartitionResponse, FetchSnapshotRequest, FetchSnapshotResponse, FetchSnapshotTopic, FetchSnapshotTopicResponse, SnapshotLeader}; };
const _: () = { use quorate_net::wire::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse, KEY_TYPE_GROUP, KEY_TYPE_TRANSACTION}; };
const _: () = { use quorate_net::wire::heartbeat::{HeartbeatRequest, HeartbeatResponse}; };
const _: () = { use quorate_net::wire::incremental_alter_configs::{AlteredConfig, AlteredResource, AlteredResourceResponse, DELETE, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse}; };
const _: () = { use quorate_net::wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse}; };
const _: () = { use quorate_net::wire::join_group::{JoinGroupMember, JoinGroupProtocol, JoinGroupRequest, JoinGroupResponse}; };
const _: () = { use quorate_net::wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse, LeavingMember, LeftMember}; };
const _: () = { use quorate_net::wire::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup}; };
const _: () = { use quorate_net::wire::list_offsets::{EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP, FIRST_SEGMENT_TIMESTAMP, LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse, MAX_TIMESTAMP}; };
const _: () = { use quorate_net::wire::list_partition_reassignments::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, ListedTopic, MovingPartition, MovingTopic}; };
const _: () = { use quorate_net::wire::metadata::{MetadataBroker, MetadataPartition, MetadataRequest, MetadataResponse, MetadataTopic, MetadataTopicRequest, OPERATIONS_UNKNOWN}; };
const _: () = { use quorate_net::wire::offset_commit::{OffsetCommitPartition, OffsetCommitPartitionResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetCommitTopic, OffsetCommitTopicResponse}; };
const _: () = { use quorate_net::wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse}; };
const _: () = { use quorate_net::wire::offset_fetch::{OffsetFetchGroup, OffsetFetchGroupResponse, OffsetFetchPartitionResponse, OffsetFetchRequest, OffsetFetchResponse, OffsetFetchTopic, OffsetFetchTopicResponse}; };
const _: () = { use quorate_net::wire::offset_for_leader_epoch::{EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic, OffsetForLeaderTopicResult}; };
const _: () = { use quorate_net::wire::produce::{ProducePartition, ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopic, ProduceTopicResponse, RecordError}; };
const _: () = { use quorate_net::wire::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse}; };
const _: () = { use quorate_net::wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse}; };
const _: () = { use quorate_net::wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse}; };
const _: () = { use quorate_net::wire::sync_group::{MemberAssignment, SyncGroupRequest, SyncGroupResponse}; };
const _: () = { use quorate_net::wire::update_features::{FeatureUpdate, FeatureUpdateResult, UPGRADE_ONLY, UpdateFeaturesRequest, UpdateFeaturesResponse}; };
const _: () = { use quorate_net::wire::update_raft_voter::{SupportedRange, UpdateRaftVoterRequest, UpdateRaftVoterResponse, VoterUpdateLeader}; };
const _: () = { use quorate_net::wire::vote::{VotePartition, VotePartitionResponse, VoteRequest, VoteResponse, VoteTopic, VoteTopicResponse}; };
const _: () = { use quorate_observe::admin::{Admin, Facts, Shared, bind, start, start_on}; };
const _: () = { use quorate_observe::admin::inquiry::{Change, Inquirer, NodeStatus, Respondent, Silence, inquiry}; };
const _: () = { use quorate_observe::clock::{Clock}; };
const _: () = { use quorate_observe::logging::{EXIT_PATIENCE, Format, Throttle, dropped_lines, flush, say, start, tell_panic, waiting_lines}; };
const _: () = { use quorate_observe::metrics::{BackgroundCounts, CommitStages, CommitTrace, Counter, Counts, Gauge, GroupTimes, Histogram, LogMetrics, Metrics, NamedCounters, ROLES, RaftMetrics, Refusals, ReplicationStages, ReplicationTrace, RingMetrics, SetMetrics, SlowCommit, Window, WindowRead, refusal_of}; };
const _: () = { use quorate_observe::observer::{Observer}; };
const _: () = { use quorate_observe::progress::{Meter}; };
const _: () = { use quorate_raft::{Appended, BatchMeta, BeginQuorumEpochRequest, Config, DirectoryId, DiskTrouble, EPOCH_LEAP_MAX, ElectionSeq, ElectionState, EndQuorumEpochRequest, Endpoint, Epoch, EpochResponse, EpochStart, ErrorCode, FETCH_PIPELINE_DEPTH_MAX, FetchRequest, FetchResponse, FetchSession, FetchSnapshotRequest, FetchSnapshotResponse, Following, Generation, HandOver, Holder, Instant, Introduction, Lag, LeaderInfo, LogState, NodeId, NotLeader, Obstacle, Offset, OffsetAndEpoch, OffsetRange, Output, Outputs, Peer, QuorumDescription, RESPONSE_RATE_MIN, Raft, Reassignment, RefusalReason, RefusedPeer, ReplicaDescription, ReplicaKey, Request, RequestFailure, RequestId, RequestToken, Response, Role, SlowDisk, StoredSnapshot, TargetDescription, VoteRequest, VoteResponse, Voter, VoterChange, VoterChangeError, VoterSet, VotersRecord, epochs_from}; };
const _: () = { use quorate_replica::{Now}; };
const _: () = { use quorate_replica::client_service::{Answer, BatchCheck, BatchChecked, BatchRules, ClientService, Forward, Lane, LeaderQuestion, NodeDescription, ProducerIds, Reply, random_u64}; };
const _: () = { use quorate_replica::directory::{Directory}; };
const _: () = { use quorate_replica::member::{Action, Member, Stage}; };
const _: () = { use quorate_replica::replica::{CommittedRead, Effect, FULL_DISK_RETRY_MS, LogKeeping, LogSize, ProduceError, Produced, QuotaLevel, ReadId, RepairState, Replica, SnapshotDone, SnapshotTask, WholeSnapshot, voters_record}; };
const _: () = { use quorate_replica::tail::{Tail}; };
const _: () = { use quorate_ring::{AlignedBuf, BUFFER_ALIGNMENT, Completion, CompletionKind, Counters, Delivered, Engine, Facility, Ring, RingConfig, RingError, Wait, Waker, bind_all, delivered, give_way_to_loops, pin_to_cpu, probe, run_only_when_idle, use_built_in_resolver}; };
const _: () = { use quorate_storage::{Appended, BATCHES_KEPT, BLOCK_BYTES, Backup, BackupError, BatchDump, CheckpointWriter, DataDir, DataDirError, DirGone, DirLock, DirWatch, Disk, DiskFile, Download, DownloadError, Dump, DumpError, FetchRecords, FileDisk, Flushed, FsKind, GroupIo, GroupLocation, GroupOffsets, GroupTimes, IdleReads, Io, Job, JobDone, LARGE_READ_BYTES, Listed, LockError, LogCommand, LogConfig, LogDone, LogEvent, LogFile, LogReport, LogWriter, LoggedSet, NewVoters, OnlyForTrials, OpenMode, OpenedLog, Operation, Pace, ProducerBatch, ProducerLimits, ProducerSnapshot, ProducerStates, ReadError, ReadFault, ReadPlan, ReadState, RecordDump, RecoveryError, RecoveryReport, Repaired, SegmentIndex, SegmentRepair, SequenceCheck, SequenceError, SnapshotContents, SnapshotError, SnapshotInfo, SnapshotPace, SnapshotPlan, SnapshotRead, StampedBatch, StateFileError, StorageError, Survivor, TimeIndex, TimeQuery, TimeSearch, TimedRecord, Torn, VerifyFault, VerifyReport, WriterStats, check_data_dir, check_trial_dir, dump, inspect_snapshot, is_left_by_restore, is_no_room, lock_dir, lock_log_dir, look_at_survivor, make_only_voter, open_log, open_quorum_state, open_snapshot, read_quorum_state, read_voter_holders, remove_older_snapshots, restore_backup, sequence_after, snapshot_producers, switch_copy_on_write_off, verify_dir, voters_in, write_quorum_state, write_quorum_state_without_voters, write_voter_holders}; };
const _: () = { use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor}; };
const _: () = { use quorate_storage::format::{BATCH_BYTES_LIMIT, BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchBuilder, BatchError, BatchHeader, BatchInfo, Batches, Cleanup, CleanupPolicy, Codec, CommittedOffset, ControlError, ControlRecord, Decompressor, FileFormatError, GroupSums, Header, LeaderChange, LogIdentity, LoggedVoter, LoggedVoters, MARK_BYTES, Mark, MetadataRecord, NewRecord, POLICY_SETTINGS, PolicyError, Record, Records, VoterListener, batches, check_produced, crc32c, decode_control_record, decode_epoch_checkpoint, decode_log_identity, decode_metadata_record, decode_names_voters, decode_partition_metadata, decode_quorum_state, decode_quorum_state_voters, decode_voter_holders, decode_voters, encode_epoch_checkpoint, encode_log_identity, encode_log_identity_with_voters, encode_partition_metadata, encode_quorum_state_v0, encode_quorum_state_v1, encode_voter_holders, for_kraft, group_offset_batch, group_offset_in, leader_change_batch, records, snapshot_footer_batch, snapshot_header_batch, stamp, voters_batch, with_max_timestamp}; };
const _: () = { use quorate_storage::sim_disk::{CrashRules, EntryOrder, FlushFault, SimDisk, SimFile, Unsettled, WriteFault}; };
const _: () = { use quorate_storage::tail::{Tail}; };
const _: () = { use quorate_testbed::{CLUSTER_ID, Layout, MachineLock, Network, PortBlock, TOPIC, Voters, VotersBuilder, Way, Witness, free_base_port, own_quorate}; };

// quorate
fn background_start(a: std::path::PathBuf, b: Vec<quorate_raft::NodeId>, c: std::sync::Arc<quorate_observe::metrics::BackgroundCounts>, d: quorate_ring::Waker) -> std::io::Result<quorate::background::Background> { <quorate::background::Background>::start(a, b, c, d) }
fn background_start_secured(a: std::path::PathBuf, b: Vec<quorate_raft::NodeId>, c: std::sync::Arc<quorate_observe::metrics::BackgroundCounts>, d: quorate_ring::Waker, e: Option<std::sync::Arc<quorate_net::security::Guard>>) -> std::io::Result<quorate::background::Background> { <quorate::background::Background>::start_secured(a, b, c, d, e) }
fn background_for_loop(a: &quorate::background::Background, b: quorate_ring::Waker) -> quorate::background::Background { <quorate::background::Background>::for_loop(a, b) }
fn background_on_append(a: &quorate::background::Background, b: usize) { <quorate::background::Background>::on_append(a, b) }
fn background_start_task(a: &quorate::background::Background, b: quorate::background::Task) { <quorate::background::Background>::start_task(a, b) }
fn background_disk_free(a: &quorate::background::Background) -> Option<u64> { <quorate::background::Background>::disk_free(a) }
fn background_next_result(a: &quorate::background::Background) -> Option<quorate::background::Done> { <quorate::background::Background>::next_result(a) }
fn background_traits(it: quorate::background::Background) -> impl Clone + Send + Sync { it }
fn done(it: quorate::background::Done) { use quorate::background::Done as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::JobDone<quorate_storage::FileDisk>,) = (f0,); }
    It::ElectionPersisted { seq, result } => { let _: (quorate_raft::ElectionSeq, std::io::Result<()>,) = (seq, result,); }
    It::HoldersStored { version, result } => { let _: (u64, std::io::Result<()>,) = (version, result,); }
    It::Read { id, result } => { let _: (quorate_replica::replica::ReadId, Result<bytes::Bytes, quorate_storage::ReadError>,) = (id, result,); }
    It::Snapshot(f0) => { let _: (Box<quorate_replica::replica::SnapshotDone>,) = (f0,); }
    It::Repaired(f0) => { let _: (_,) = (f0,); }
    It::Checked(f0) => { let _: (quorate_replica::client_service::BatchChecked,) = (f0,); }
    It::DirGone(f0) => { let _: (quorate_storage::DirGone,) = (f0,); }
    It::Resolved { endpoint, result } => { let _: (quorate_raft::Endpoint, std::io::Result<Vec<std::net::SocketAddr>>,) = (endpoint, result,); }
    It::LeaderSaid(f0) => { let _: (Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse>,) = (f0,); }
    It::Forwarded(f0, f1) => { let _: (u64, Option<quorate_net::ApiResponse>,) = (f0, f1,); }
} }
fn done_traits(it: quorate::background::Done) -> impl Send + Sync + std::fmt::Debug { it }
fn mailbox_new<T>(a: usize, b: quorate_ring::Waker) -> std::sync::Arc<quorate::background::Mailbox<T>> { <quorate::background::Mailbox<T>>::new(a, b) }
fn mailbox_send<T>(a: &quorate::background::Mailbox<T>, b: T) -> Result<(), T> { <quorate::background::Mailbox<T>>::send(a, b) }
fn mailbox_wake<T>(a: &quorate::background::Mailbox<T>) { <quorate::background::Mailbox<T>>::wake(a) }
fn mailbox_receive<T>(a: &quorate::background::Mailbox<T>) -> Option<T> { <quorate::background::Mailbox<T>>::receive(a) }
fn mailbox_waiting<T>(a: &quorate::background::Mailbox<T>) -> usize { <quorate::background::Mailbox<T>>::waiting(a) }
fn task(it: quorate::background::Task) { use quorate::background::Task as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::Job<quorate_storage::FileDisk>,) = (f0,); }
    It::PersistElection { seq, election, are_voters_logged } => { let _: (quorate_raft::ElectionSeq, quorate_raft::ElectionState, bool,) = (seq, election, are_voters_logged,); }
    It::StoreHolders { version, own, holders } => { let _: (u64, quorate_raft::DirectoryId, Vec<quorate_raft::Holder>,) = (version, own, holders,); }
    It::Read { id, plan } => { let _: (quorate_replica::replica::ReadId, quorate_storage::ReadPlan,) = (id, plan,); }
    It::ReadSnapshot { id, read } => { let _: (quorate_replica::replica::ReadId, quorate_storage::SnapshotRead,) = (id, read,); }
    It::Snapshot(f0) => { let _: (quorate_replica::replica::SnapshotTask,) = (f0,); }
    It::Repair(f0) => { let _: (_,) = (f0,); }
    It::Check(f0) => { let _: (quorate_replica::client_service::BatchCheck,) = (f0,); }
    It::Resolve { endpoint } => { let _: (quorate_raft::Endpoint,) = (endpoint,); }
    It::AskLeader(f0) => { let _: (quorate_replica::client_service::LeaderQuestion,) = (f0,); }
    It::Forward(f0) => { let _: (quorate_replica::client_service::Forward,) = (f0,); }
} }
fn task_traits(it: quorate::background::Task) -> impl Send + Sync + std::fmt::Debug { it }
fn cli_error(it: quorate::cli::CliError) { use quorate::cli::CliError as It; match it {
    It::Config(f0) => { let _: (quorate_config::ConfigError,) = (f0,); }
    It::Format(f0) => { let _: (quorate_config::format::FormatError,) = (f0,); }
    It::FlushProbe(f0) => { let _: (quorate::flush_probe::ProbeError,) = (f0,); }
    It::DataDir(f0) => { let _: (quorate_storage::DataDirError,) = (f0,); }
    It::Server(f0) => { let _: (quorate::server::ServerError,) = (f0,); }
    It::Dev(f0) => { let _: (quorate_dev::DevError,) = (f0,); }
    It::Security(f0) => { let _: (quorate_net::security::SecurityError,) = (f0,); }
    It::NotOnAllNodes { nodes } => { let _: (String,) = (nodes,); }
    It::NoPassword => {}
    It::Client(f0) => { let _: (quorate_net::client::ClientError,) = (f0,); }
    It::NoAnswer { seconds, answers } => { let _: (f64, String,) = (seconds, answers,); }
    It::NoQuorum => {}
    It::NotAVoter { id } => { let _: (quorate_raft::NodeId,) = (id,); }
    It::NotCaughtUp { id } => { let _: (quorate_raft::NodeId,) = (id,); }
    It::OtherLeader { wanted, leader } => { let _: (quorate_raft::NodeId, quorate_raft::NodeId,) = (wanted, leader,); }
    It::LineTooLong { number } => { let _: (usize,) = (number,); }
    It::BatchTooLarge => {}
    It::BeyondEnd { from, end } => { let _: (quorate_raft::Offset, quorate_raft::Offset,) = (from, end,); }
    It::Trimmed { start } => { let _: (quorate_raft::Offset,) = (start,); }
    It::NothingCommitted => {}
    It::Checkpoint { dir, source } => { let _: (std::path::PathBuf, std::io::Error,) = (dir, source,); }
    It::Backup(f0) => { let _: (quorate_storage::BackupError,) = (f0,); }
    It::SavedTooSlowly { ms } => { let _: (u64,) = (ms,); }
    It::Batch { offset, source } => { let _: (quorate_raft::Offset, quorate_storage::format::BatchError,) = (offset, source,); }
    It::NoLog { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::Dump(f0) => { let _: (quorate_storage::DumpError,) = (f0,); }
    It::Verify(f0) => { let _: (Box<quorate_storage::VerifyFault>,) = (f0,); }
    It::Recover(f0) => { let _: (quorate::cli::RecoverError,) = (f0,); }
    It::Recovery(f0) => { let _: (quorate_storage::RecoveryError,) = (f0,); }
    It::Lock(f0) => { let _: (quorate_storage::LockError,) = (f0,); }
    It::ParentGone { parent } => { let _: (i32,) = (parent,); }
    It::DevNodeMissing { id, dir } => { let _: (quorate_raft::NodeId, std::path::PathBuf,) = (id, dir,); }
    It::Io(f0) => { let _: (std::io::Error,) = (f0,); }
} }
fn cli_error_exit_code(a: &quorate::cli::CliError) -> u8 { <quorate::cli::CliError>::exit_code(a) }
fn cli_error_traits(it: quorate::cli::CliError) -> impl From<Box<quorate_storage::VerifyFault>> + From<quorate::cli::RecoverError> + From<quorate::flush_probe::ProbeError> + From<quorate::server::ServerError> + From<quorate_config::ConfigError> + From<quorate_config::format::FormatError> + From<quorate_dev::DevError> + From<quorate_net::client::ClientError> + From<quorate_net::security::SecurityError> + From<quorate_storage::BackupError> + From<quorate_storage::DataDirError> + From<quorate_storage::DumpError> + From<quorate_storage::LockError> + From<quorate_storage::RecoveryError> + From<quorate_storage::StorageError> + From<std::io::Error> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn recover_error(it: quorate::cli::RecoverError) { use quorate::cli::RecoverError as It; match it {
    It::NoNode { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::OtherCluster { dir, found, first, first_id } => { let _: (std::path::PathBuf, String, std::path::PathBuf, String,) = (dir, found, first, first_id,); }
    It::VoterRuns { id, endpoint } => { let _: (quorate_raft::NodeId, quorate_raft::Endpoint,) = (id, endpoint,); }
    It::NoAddresses { id } => { let _: (quorate_raft::NodeId,) = (id,); }
    It::OtherConfig { config, found, dir, id } => { let _: (std::path::PathBuf, quorate_raft::NodeId, std::path::PathBuf, quorate_raft::NodeId,) = (config, found, dir, id,); }
} }
fn recover_error_traits(it: quorate::cli::RecoverError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn main() -> std::process::ExitCode { quorate::cli::main() }
fn client_lane(it: quorate::client_loop::ClientLane) { let quorate::client_loop::ClientLane { requests, answers } = it; let _: (std::sync::Arc<quorate::background::Mailbox<quorate::client_loop::LaneIn>>, std::sync::Arc<quorate::background::Mailbox<quorate::client_loop::LaneOut>>,) = (requests, answers,); }
fn client_lane_traits(it: quorate::client_loop::ClientLane) -> impl Send + Sync { it }
fn client_loop_new(a: quorate_ring::Ring, b: quorate_observe::clock::Clock, c: Vec<std::sync::Arc<std::os::fd::OwnedFd>>, d: quorate_net::connection_set::SetLimits, e: quorate::client_loop::ClientLane, f: std::sync::Arc<std::sync::atomic::AtomicBool>, g: quorate::raft_loop::WaitKind, h: std::sync::Arc<quorate_observe::metrics::SetMetrics>) -> quorate::client_loop::ClientLoop { <quorate::client_loop::ClientLoop>::new(a, b, c, d, e, f, g, h) }
fn client_loop_secured(a: quorate::client_loop::ClientLoop, b: Vec<quorate_net::security::Gate>) -> quorate::client_loop::ClientLoop { <quorate::client_loop::ClientLoop>::secured(a, b) }
fn client_loop_run(a: quorate::client_loop::ClientLoop) -> std::io::Result<()> { <quorate::client_loop::ClientLoop>::run(a) }
fn lane_max() -> usize { quorate::client_loop::LANE_MAX }
fn lane_in(it: quorate::client_loop::LaneIn) { let quorate::client_loop::LaneIn { requests, gone, .. } = it; let _: (Vec<(quorate_net::connection_set::Origin, quorate_net::ApiRequest)>, Vec<quorate_net::connection_set::ConnectionId>,) = (requests, gone,); }
fn lane_in_traits(it: quorate::client_loop::LaneIn) -> impl Default + Send + Sync { it }
fn lane_out(a: quorate::client_loop::LaneOut) -> Vec<quorate_replica::client_service::Answer> { a }
fn choice(it: quorate::flush_probe::Choice) { let quorate::flush_probe::Choice { method, device, rows } = it; let _: (String, String, Vec<quorate::flush_probe::Row>,) = (method, device, rows,); }
fn choice_traits(it: quorate::flush_probe::Choice) -> impl Clone + PartialEq + Send + Sync + serde::Serialize + std::fmt::Debug + std::fmt::Display { it }
fn file_name() -> &'static str { quorate::flush_probe::FILE_NAME }
fn measured() -> std::time::Duration { quorate::flush_probe::MEASURED }
fn probe_error(it: quorate::flush_probe::ProbeError) { use quorate::flush_probe::ProbeError as It; match it {
    It::Log { dir, source } => { let _: (std::path::PathBuf, quorate::lone_log::LoneLogError,) = (dir, source,); }
    It::Io { what, path, source } => { let _: (&'static str, std::path::PathBuf, std::io::Error,) = (what, path, source,); }
} }
fn probe_error_lacks_ring(a: &quorate::flush_probe::ProbeError) -> bool { <quorate::flush_probe::ProbeError>::lacks_ring(a) }
fn probe_error_traits(it: quorate::flush_probe::ProbeError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn row(it: quorate::flush_probe::Row) { let quorate::flush_probe::Row { method, groups, idle_p50_us, idle_p99_us, busy_p50_us, busy_p99_us } = it; let _: (String, u64, f64, f64, f64, f64,) = (method, groups, idle_p50_us, idle_p99_us, busy_p50_us, busy_p99_us,); }
fn row_traits(it: quorate::flush_probe::Row) -> impl Clone + PartialEq + Send + Sync + serde::Serialize + std::fmt::Debug { it }
fn choose(a: &quorate_config::ServerConfig) -> quorate_storage::disk_io::FlushMethod { quorate::flush_probe::choose(a) }
fn device_of(a: &std::path::Path) -> Result<String, quorate::flush_probe::ProbeError> { quorate::flush_probe::device_of(a) }
fn probe(a: &std::path::Path, b: quorate_ring::Engine, c: std::time::Duration) -> Result<quorate::flush_probe::Choice, quorate::flush_probe::ProbeError> { quorate::flush_probe::probe(a, b, c) }
fn read(a: &std::path::Path) -> Result<Option<quorate::flush_probe::Choice>, quorate::flush_probe::ProbeError> { quorate::flush_probe::read(a) }
fn write(a: &std::path::Path, b: &quorate::flush_probe::Choice) -> Result<(), quorate::flush_probe::ProbeError> { quorate::flush_probe::write(a, b) }
fn commands_max() -> usize { quorate::log_loop::COMMANDS_MAX }
fn log_driver_new(a: quorate_storage::LogWriter<quorate_storage::FileDisk>, b: &mut quorate_ring::Ring, c: quorate_storage::disk_io::DiskOps, d: quorate_storage::disk_io::FlushMethod, e: quorate::background::Background, f: std::sync::Arc<quorate_observe::metrics::LogMetrics>) -> quorate::log_loop::LogDriver { <quorate::log_loop::LogDriver>::new(a, b, c, d, e, f) }
fn log_driver_stop_noting(a: &mut quorate::log_loop::LogDriver) { <quorate::log_loop::LogDriver>::stop_noting(a) }
fn log_driver_next_deadline(a: &quorate::log_loop::LogDriver) -> Option<quorate_raft::Instant> { <quorate::log_loop::LogDriver>::next_deadline(a) }
fn log_driver_has_spare(a: &quorate::log_loop::LogDriver) -> bool { <quorate::log_loop::LogDriver>::has_spare(a) }
fn log_driver_stats<'s>(a: &'s quorate::log_loop::LogDriver) -> &'s quorate_storage::WriterStats { <quorate::log_loop::LogDriver>::stats(a) }
fn log_driver_on_command(a: &mut quorate::log_loop::LogDriver, b: quorate_storage::LogCommand) { <quorate::log_loop::LogDriver>::on_command(a, b) }
fn log_driver_start_io(a: &mut quorate::log_loop::LogDriver, b: &mut quorate_ring::Ring, c: quorate_raft::Instant) { <quorate::log_loop::LogDriver>::start_io(a, b, c) }
fn log_driver_on_completion(a: &mut quorate::log_loop::LogDriver, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: u64, e: quorate_ring::CompletionKind) -> Result<Option<quorate_storage::LogDone>, quorate_storage::StorageError> { <quorate::log_loop::LogDriver>::on_completion(a, b, c, d, e) }
fn log_driver_on_job_done(a: &mut quorate::log_loop::LogDriver, b: quorate_storage::JobDone<quorate_storage::FileDisk>) -> Result<Option<quorate_storage::LogDone>, quorate_storage::StorageError> { <quorate::log_loop::LogDriver>::on_job_done(a, b) }
fn log_driver_traits(it: quorate::log_loop::LogDriver) -> impl Send + Sync { it }
fn log_loop_ring_entries() { let _: u32 = <quorate::log_loop::LogLoop>::RING_ENTRIES; }
fn log_loop_new(a: quorate_ring::Ring, b: quorate_observe::clock::Clock, c: quorate_storage::LogWriter<quorate_storage::FileDisk>, d: quorate_storage::disk_io::FlushMethod, e: quorate::background::Background, f: std::sync::Arc<quorate_observe::metrics::LogMetrics>, g: std::sync::Arc<quorate::background::Mailbox<Vec<quorate_storage::LogCommand>>>, h: std::sync::Arc<quorate::background::Mailbox<quorate_storage::LogReport>>, i: quorate::raft_loop::WaitKind) -> quorate::log_loop::LogLoop { <quorate::log_loop::LogLoop>::new(a, b, c, d, e, f, g, h, i) }
fn log_loop_run(a: quorate::log_loop::LogLoop) { <quorate::log_loop::LogLoop>::run(a) }
fn reports_max() -> usize { quorate::log_loop::REPORTS_MAX }
fn lone_log_open(a: quorate_storage::LogConfig, b: quorate_ring::Engine, c: quorate_storage::disk_io::FlushMethod) -> Result<quorate::lone_log::LoneLog, quorate::lone_log::LoneLogError> { <quorate::lone_log::LoneLog>::open(a, b, c) }
fn lone_log_report<'s>(a: &'s quorate::lone_log::LoneLog) -> &'s quorate_storage::RecoveryReport { <quorate::lone_log::LoneLog>::report(a) }
fn lone_log_append(a: &mut quorate::lone_log::LoneLog, b: Vec<u8>) { <quorate::lone_log::LoneLog>::append(a, b) }
fn lone_log_append_stamped(a: &mut quorate::lone_log::LoneLog, b: bytes::Bytes) { <quorate::lone_log::LoneLog>::append_stamped(a, b) }
fn lone_log_turn(a: &mut quorate::lone_log::LoneLog, b: quorate_ring::Wait) -> Result<(), quorate::lone_log::LoneLogError> { <quorate::lone_log::LoneLog>::turn(a, b) }
fn lone_log_prepare(a: &mut quorate::lone_log::LoneLog) -> Result<(), quorate::lone_log::LoneLogError> { <quorate::lone_log::LoneLog>::prepare(a) }
fn lone_log_flush(a: &mut quorate::lone_log::LoneLog) -> Result<(), quorate::lone_log::LoneLogError> { <quorate::lone_log::LoneLog>::flush(a) }
fn lone_log_close(a: quorate::lone_log::LoneLog) -> Result<(), quorate::lone_log::LoneLogError> { <quorate::lone_log::LoneLog>::close(a) }
fn lone_log_has_spare(a: &quorate::lone_log::LoneLog) -> bool { <quorate::lone_log::LoneLog>::has_spare(a) }
fn lone_log_rolls(a: &quorate::lone_log::LoneLog) -> u64 { <quorate::lone_log::LoneLog>::rolls(a) }
fn lone_log_appended_end(a: &quorate::lone_log::LoneLog) -> quorate_raft::Offset { <quorate::lone_log::LoneLog>::appended_end(a) }
fn lone_log_flushed_end(a: &quorate::lone_log::LoneLog) -> quorate_raft::Offset { <quorate::lone_log::LoneLog>::flushed_end(a) }
fn lone_log_counters(a: &quorate::lone_log::LoneLog) -> quorate_ring::Counters { <quorate::lone_log::LoneLog>::counters(a) }
fn lone_log_metrics<'s>(a: &'s quorate::lone_log::LoneLog) -> &'s quorate_observe::metrics::LogMetrics { <quorate::lone_log::LoneLog>::metrics(a) }
fn lone_log_error(it: quorate::lone_log::LoneLogError) { use quorate::lone_log::LoneLogError as It; match it {
    It::Recovery(f0) => { let _: (quorate_storage::RecoveryError,) = (f0,); }
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::Ring(f0) => { let _: (quorate_ring::RingError,) = (f0,); }
    It::Os(f0) => { let _: (std::io::Error,) = (f0,); }
} }
fn lone_log_error_traits(it: quorate::lone_log::LoneLogError) -> impl From<quorate_ring::RingError> + From<quorate_storage::RecoveryError> + From<quorate_storage::StorageError> + From<std::io::Error> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn log(it: quorate::raft_loop::Log) { use quorate::raft_loop::Log as It; match it {
    It::Fused(f0) => { let _: (Box<quorate::log_loop::LogDriver>,) = (f0,); }
    It::Split { commands, pending, reports } => { let _: (std::sync::Arc<quorate::background::Mailbox<Vec<quorate_storage::LogCommand>>>, Vec<quorate_storage::LogCommand>, std::sync::Arc<quorate::background::Mailbox<quorate_storage::LogReport>>,) = (commands, pending, reports,); }
} }
fn log_traits(it: quorate::raft_loop::Log) -> impl Send + Sync { it }
fn loop_error(it: quorate::raft_loop::LoopError) { use quorate::raft_loop::LoopError as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::ElectionState(f0) => { let _: (std::io::Error,) = (f0,); }
    It::DirGone(f0) => { let _: (quorate_storage::DirGone,) = (f0,); }
    It::Ring(f0) => { let _: (std::io::Error,) = (f0,); }
    It::WrongCluster { cluster_id, voters } => { let _: (String, std::collections::BTreeSet<quorate_raft::NodeId>,) = (cluster_id, voters,); }
} }
fn loop_error_is_hardware(a: &quorate::raft_loop::LoopError) -> bool { <quorate::raft_loop::LoopError>::is_hardware(a) }
fn loop_error_traits(it: quorate::raft_loop::LoopError) -> impl From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn open_cluster(it: quorate::raft_loop::OpenCluster) { let quorate::raft_loop::OpenCluster(f0) = it; let _: (Option<std::path::PathBuf>,) = (f0,); }
fn open_cluster_traits(it: quorate::raft_loop::OpenCluster) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn parts(it: quorate::raft_loop::Parts) { let quorate::raft_loop::Parts { ring, clock, replica, raft_service, client_service, controllers, clients, answers, lanes, peers, log, background, stop, wait, unflushed_bytes_max, observer, problems, open_cluster } = it; let _: (quorate_ring::Ring, quorate_observe::clock::Clock, quorate_replica::replica::Replica, quorate::raft_service::RaftService, quorate_replica::client_service::ClientService, quorate_net::connection_set::ConnectionSet, Option<quorate_net::connection_set::ConnectionSet>, std::sync::Arc<quorate_net::connection_set::AnswerBudget>, Vec<quorate::client_loop::ClientLane>, quorate_net::peers::Peers, quorate::raft_loop::Log, quorate::background::Background, quorate_host::signals::StopRequest, quorate::raft_loop::WaitKind, usize, quorate_observe::observer::Observer, quorate_net::problems::Problems, quorate::raft_loop::OpenCluster,) = (ring, clock, replica, raft_service, client_service, controllers, clients, answers, lanes, peers, log, background, stop, wait, unflushed_bytes_max, observer, problems, open_cluster,); }
fn raft_loop_new(a: quorate::raft_loop::Parts) -> quorate::raft_loop::RaftLoop { <quorate::raft_loop::RaftLoop>::new(a) }
fn raft_loop_run(a: quorate::raft_loop::RaftLoop) -> Result<(), quorate::raft_loop::LoopError> { <quorate::raft_loop::RaftLoop>::run(a) }
fn wait_kind(it: quorate::raft_loop::WaitKind) { use quorate::raft_loop::WaitKind as It; match it {
    It::Block => {}
    It::Adaptive { spin } => { let _: (std::time::Duration,) = (spin,); }
} }
fn wait_kind_until(a: quorate::raft_loop::WaitKind, b: Option<std::time::Duration>) -> quorate_ring::Wait { <quorate::raft_loop::WaitKind>::until(a, b) }
fn wait_kind_traits(it: quorate::raft_loop::WaitKind) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn clients() -> u8 { quorate::raft_loop::tags::CLIENTS }
fn controllers() -> u8 { quorate::raft_loop::tags::CONTROLLERS }
fn log_2() -> u8 { quorate::raft_loop::tags::LOG }
fn peers() -> u8 { quorate::raft_loop::tags::PEERS }
fn raft_service_new(a: std::sync::Arc<quorate_net::raft_wire::Identity>, b: std::sync::Arc<quorate_observe::metrics::ReplicationStages>) -> quorate::raft_service::RaftService { <quorate::raft_service::RaftService>::new(a, b) }
fn raft_service_identity(a: &quorate::raft_service::RaftService) -> std::sync::Arc<quorate_net::raft_wire::Identity> { <quorate::raft_service::RaftService>::identity(a) }
fn raft_service_cluster_id<'s>(a: &'s quorate::raft_service::RaftService) -> &'s str { <quorate::raft_service::RaftService>::cluster_id(a) }
fn raft_service_on_request(a: &mut quorate::raft_service::RaftService, b: quorate_net::connection_set::Origin, c: quorate_net::ApiRequest) -> quorate::raft_service::Routed { <quorate::raft_service::RaftService>::on_request(a, b, c) }
fn raft_service_sender<'s>(a: &'s quorate::raft_service::RaftService, b: quorate_net::connection_set::ConnectionId) -> Option<&'s quorate_raft::Introduction> { <quorate::raft_service::RaftService>::sender(a, b) }
fn raft_service_take_senders(a: &mut quorate::raft_service::RaftService, b: &[quorate_net::connection_set::ConnectionId]) -> Vec<quorate_raft::Introduction> { <quorate::raft_service::RaftService>::take_senders(a, b) }
fn raft_service_forget(a: &mut quorate::raft_service::RaftService, b: &[quorate_net::connection_set::ConnectionId]) -> Vec<quorate_raft::RequestToken> { <quorate::raft_service::RaftService>::forget(a, b) }
fn raft_service_respond(a: &mut quorate::raft_service::RaftService, b: quorate_raft::Instant, c: &mut quorate_net::connection_set::ConnectionSet, d: quorate_raft::RequestToken, e: quorate_raft::Response, f: Vec<bytes::Bytes>) { <quorate::raft_service::RaftService>::respond(a, b, c, d, e, f) }
fn raft_service_traits(it: quorate::raft_service::RaftService) -> impl Send + Sync { it }
fn routed(it: quorate::raft_service::Routed) { use quorate::raft_service::Routed as It; match it {
    It::Raft(f0, f1) => { let _: (quorate_raft::RequestToken, quorate_raft::Request,) = (f0, f1,); }
    It::Refused(f0) => { let _: (quorate_net::ApiResponse,) = (f0,); }
    It::Other(f0) => { let _: (quorate_net::ApiRequest,) = (f0,); }
} }
fn routed_traits(it: quorate::raft_service::Routed) -> impl Send + Sync + std::fmt::Debug { it }
fn server_error(it: quorate::server::ServerError) { use quorate::server::ServerError as It; match it {
    It::NoUring(f0) => { let _: (quorate_host::io_engine::NoUring,) = (f0,); }
    It::Ring(f0) => { let _: (quorate_ring::RingError,) = (f0,); }
    It::Format(f0) => { let _: (quorate_config::format::FormatError,) = (f0,); }
    It::DataDir(f0) => { let _: (quorate_storage::DataDirError,) = (f0,); }
    It::FileSizeLimit { limit, needed } => { let _: (u64, u64,) = (limit, needed,); }
    It::Lock(f0) => { let _: (quorate_storage::LockError,) = (f0,); }
    It::Recovery(f0) => { let _: (quorate_storage::RecoveryError,) = (f0,); }
    It::StateFile(f0) => { let _: (quorate_storage::StateFileError,) = (f0,); }
    It::Listen { name, address, source } => { let _: (String, String, std::io::Error,) = (name, address, source,); }
    It::Security { config, source } => { let _: (std::path::PathBuf, quorate_net::security::SecurityError,) = (config, source,); }
    It::ListenAdmin { address, source } => { let _: (String, std::io::Error,) = (address, source,); }
    It::Os { what, source } => { let _: (&'static str, std::io::Error,) = (what, source,); }
    It::BadVoters { offset } => { let _: (quorate_raft::Offset,) = (offset,); }
    It::Loop(f0) => { let _: (quorate::raft_loop::LoopError,) = (f0,); }
    It::Hurried { signal } => { let _: (i32,) = (signal,); }
    It::Panicked(f0) => { let _: (&'static str,) = (f0,); }
} }
fn server_error_exit_code(a: &quorate::server::ServerError) -> u8 { <quorate::server::ServerError>::exit_code(a) }
fn server_error_traits(it: quorate::server::ServerError) -> impl From<quorate::raft_loop::LoopError> + From<quorate_config::format::FormatError> + From<quorate_host::io_engine::NoUring> + From<quorate_ring::RingError> + From<quorate_storage::DataDirError> + From<quorate_storage::LockError> + From<quorate_storage::RecoveryError> + From<quorate_storage::StateFileError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn run(a: quorate_config::ServerConfig) -> Result<(), quorate::server::ServerError> { quorate::server::run(a) }
fn run_for_trial(a: quorate_config::ServerConfig) -> Result<(), quorate::server::ServerError> { quorate::server::run_for_trial(a) }

// quorate-client
fn batch<V: AsRef<[u8]>>(a: impl IntoIterator<Item = V>) -> bytes::Bytes { quorate_client::batch::<V>(a) }
fn read_records(a: &quorate_net::client::FetchResult, b: quorate_raft::Offset, c: impl FnMut(quorate_storage::format::Record<'_>)) -> Result<quorate_raft::Offset, quorate_storage::format::BatchError> { quorate_client::read_records(a, b, c) }

// quorate-config
fn config_error(it: quorate_config::ConfigError) { use quorate_config::ConfigError as It; match it {
    It::Read { path, source } => { let _: (std::path::PathBuf, std::io::Error,) = (path, source,); }
    It::Syntax { path, source } => { let _: (std::path::PathBuf, quorate_net::security::properties::PropertiesError,) = (path, source,); }
    It::UnknownKey { path, line, key, value, nearest } => { let _: (std::path::PathBuf, usize, String, String, &'static str,) = (path, line, key, value, nearest,); }
    It::InvalidValue { path, entry, allowed, fault } => { let _: (std::path::PathBuf, Box<quorate_net::security::properties::Property>, quorate_config::keys::Kind, Option<Box<quorate_config::ValueFault>>,) = (path, entry, allowed, fault,); }
    It::MissingKey { path, key, allowed } => { let _: (std::path::PathBuf, &'static str, quorate_config::keys::Kind,) = (path, key, allowed,); }
    It::MissingEither { path, key, or } => { let _: (std::path::PathBuf, &'static str, &'static str,) = (path, key, or,); }
    It::AliasConflict { path, first, second } => { let _: (std::path::PathBuf, Box<quorate_net::security::properties::Property>, Box<quorate_net::security::properties::Property>,) = (path, first, second,); }
    It::Several { path, faults, advice } => { let _: (std::path::PathBuf, Vec<quorate_config::ConfigError>, Vec<&'static str>,) = (path, faults, advice,); }
} }
fn config_error_traits(it: quorate_config::ConfigError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn cores(it: quorate_config::Cores) { use quorate_config::Cores as It; match it {
    It::Auto => {}
    It::Fused => {}
    It::Split => {}
} }
fn cores_traits(it: quorate_config::Cores) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn io_engine(it: quorate_config::IoEngine) { use quorate_config::IoEngine as It; match it {
    It::Auto => {}
    It::Uring => {}
    It::Threads => {}
} }
fn io_engine_traits(it: quorate_config::IoEngine) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn listener(it: quorate_config::Listener) { let quorate_config::Listener { name, bind, advertised } = it; let _: (String, quorate_raft::Endpoint, quorate_raft::Endpoint,) = (name, bind, advertised,); }
fn listener_traits(it: quorate_config::Listener) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn server_config(it: quorate_config::ServerConfig) { let quorate_config::ServerConfig { path, node_id, controller_listeners, client_listeners, log_dir, voters, bootstrap_servers, election_timeout_ms, fetch_timeout_ms, progress_timeout_ms, observer_lag_max_ms, election_backoff_max_ms, election_early_jitter_ms, hand_over, request_timeout_ms, retry_backoff_ms, retry_backoff_max_ms, fetch_bytes_max, fetch_pipeline_depth, is_pipeline_adaptive, fetch_hw_linger_ms, topic_name, topic_id, cluster_id_strict, segment_bytes, snapshot_interval_bytes, group_bytes_max, flush_method, unflushed_bytes_max, log_bytes_max, catch_up_bytes_per_s, tail_bytes, batch_rules, producers, io_engine, io_uring_without, cores, wait, pin_cpus, client_loops, frame_bytes_max, described, connections_max, in_flight_bytes_max, answers_bytes_max, connection_idle_ms, admin_listener, commit_slow_ms, security } = it; let _: (std::path::PathBuf, quorate_raft::NodeId, Vec<quorate_config::Listener>, Vec<quorate_config::Listener>, std::path::PathBuf, quorate_raft::VoterSet, Vec<quorate_raft::Endpoint>, u64, u64, u64, Option<u64>, u64, u64, quorate_raft::HandOver, u64, u64, u64, i32, usize, bool, u64, String, [u8; 16], bool, u64, u64, usize, Option<quorate_storage::disk_io::FlushMethod>, usize, Option<u64>, u64, usize, quorate_replica::client_service::BatchRules, quorate_storage::ProducerLimits, quorate_config::IoEngine, Option<quorate_ring::Facility>, quorate_config::Cores, quorate_config::Wait, Vec<usize>, usize, usize, Vec<quorate_net::wire::describe_configs::DescribedConfig>, usize, usize, usize, u64, Option<quorate_raft::Endpoint>, u64, quorate_net::security::NodeSettings,) = (path, node_id, controller_listeners, client_listeners, log_dir, voters, bootstrap_servers, election_timeout_ms, fetch_timeout_ms, progress_timeout_ms, observer_lag_max_ms, election_backoff_max_ms, election_early_jitter_ms, hand_over, request_timeout_ms, retry_backoff_ms, retry_backoff_max_ms, fetch_bytes_max, fetch_pipeline_depth, is_pipeline_adaptive, fetch_hw_linger_ms, topic_name, topic_id, cluster_id_strict, segment_bytes, snapshot_interval_bytes, group_bytes_max, flush_method, unflushed_bytes_max, log_bytes_max, catch_up_bytes_per_s, tail_bytes, batch_rules, producers, io_engine, io_uring_without, cores, wait, pin_cpus, client_loops, frame_bytes_max, described, connections_max, in_flight_bytes_max, answers_bytes_max, connection_idle_ms, admin_listener, commit_slow_ms, security,); }
fn server_config_plain_listeners<'s>(a: &'s quorate_config::ServerConfig) -> Vec<&'s str> { <quorate_config::ServerConfig>::plain_listeners(a) }
fn server_config_from_file(a: &std::path::Path) -> Result<quorate_config::ServerConfig, quorate_config::ConfigError> { <quorate_config::ServerConfig>::from_file(a) }
fn server_config_with_warnings(a: &std::path::Path) -> Result<(quorate_config::ServerConfig, Vec<String>), quorate_config::ConfigError> { <quorate_config::ServerConfig>::with_warnings(a) }
fn server_config_from_text(a: &std::path::Path, b: &str, c: &str) -> Result<quorate_config::ServerConfig, quorate_config::ConfigError> { <quorate_config::ServerConfig>::from_text(a, b, c) }
fn server_config_is_voter(a: &quorate_config::ServerConfig) -> bool { <quorate_config::ServerConfig>::is_voter(a) }
fn server_config_knows_only_itself(a: &quorate_config::ServerConfig) -> bool { <quorate_config::ServerConfig>::knows_only_itself(a) }
fn server_config_raft_listener<'s>(a: &'s quorate_config::ServerConfig) -> &'s quorate_config::Listener { <quorate_config::ServerConfig>::raft_listener(a) }
fn server_config_topic_dir(a: &quorate_config::ServerConfig) -> std::path::PathBuf { <quorate_config::ServerConfig>::topic_dir(a) }
fn server_config_traits(it: quorate_config::ServerConfig) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn value_fault(it: quorate_config::ValueFault) { use quorate_config::ValueFault as It; match it {
    It::BadPort { text } => { let _: (String,) = (text,); }
    It::NoHost { text } => { let _: (String,) = (text,); }
    It::BadHost { text } => { let _: (String,) = (text,); }
    It::NoPrefix { text, prefix } => { let _: (String, &'static str,) = (text, prefix,); }
    It::NoDirectory { text } => { let _: (String,) = (text,); }
    It::EmptyItem => {}
    It::Twice { what } => { let _: (String,) = (what,); }
    It::UnknownListener { name, known } => { let _: (String, String,) = (name, known,); }
    It::SecurityProtocol { name, protocol } => { let _: (String, String,) = (name, protocol,); }
    It::BrokerRole => {}
    It::BelowOther { other, value } => { let _: (&'static str, i64,) = (other, value,); }
    It::AboveOther { other, value } => { let _: (&'static str, i64,) = (other, value,); }
} }
fn value_fault_traits(it: quorate_config::ValueFault) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn wait(it: quorate_config::Wait) { use quorate_config::Wait as It; match it {
    It::Auto => {}
    It::Block => {}
    It::Adaptive => {}
} }
fn wait_traits(it: quorate_config::Wait) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn markdown() -> String { quorate_config::docs::markdown() }
fn backup_source<'a>(it: quorate_config::format::BackupSource<'a>) { let quorate_config::format::BackupSource { path, progress } = it; let _: (&'a std::path::Path, &'a mut dyn FnMut(u64),) = (path, progress,); }
fn first_voters(it: quorate_config::format::FirstVoters) { use quorate_config::format::FirstVoters as It; match it {
    It::Configured => {}
    It::OnlyThis => {}
    It::These(f0) => { let _: (quorate_raft::VoterSet,) = (f0,); }
} }
fn first_voters_traits(it: quorate_config::format::FirstVoters) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn format_error(it: quorate_config::format::FormatError) { use quorate_config::format::FormatError as It; match it {
    It::NotFormatted { dir, config } => { let _: (std::path::PathBuf, std::path::PathBuf,) = (dir, config,); }
    It::AlreadyFormatted { dir, node_id, cluster_id } => { let _: (std::path::PathBuf, quorate_raft::NodeId, String,) = (dir, node_id, cluster_id,); }
    It::OtherNode { path, found, config, configured } => { let _: (std::path::PathBuf, quorate_raft::NodeId, std::path::PathBuf, quorate_raft::NodeId,) = (path, found, config, configured,); }
    It::OtherCluster { path, found, given } => { let _: (std::path::PathBuf, String, String,) = (path, found, given,); }
    It::OtherTopic { path, found, config, configured } => { let _: (std::path::PathBuf, String, std::path::PathBuf, String,) = (path, found, config, configured,); }
    It::LogMissing { meta, node_id, missing } => { let _: (std::path::PathBuf, quorate_raft::NodeId, std::path::PathBuf,) = (meta, node_id, missing,); }
    It::TwoVoterLists { config } => { let _: (std::path::PathBuf,) = (config,); }
    It::NotAFirstVoter { node_id } => { let _: (quorate_raft::NodeId,) = (node_id,); }
    It::OnlyItself { config } => { let _: (std::path::PathBuf,) = (config,); }
    It::LogWithoutMeta { log, dir } => { let _: (std::path::PathBuf, std::path::PathBuf,) = (log, dir,); }
    It::BadClusterId { given } => { let _: (String,) = (given,); }
    It::Meta(f0) => { let _: (quorate_config::meta_properties::MetaError,) = (f0,); }
    It::BadPartitionMetadata { path, source } => { let _: (std::path::PathBuf, quorate_storage::format::FileFormatError,) = (path, source,); }
    It::BackupWithoutVoters => {}
    It::Backup(f0) => { let _: (quorate_storage::BackupError,) = (f0,); }
    It::Io { operation, path, source } => { let _: (&'static str, std::path::PathBuf, std::io::Error,) = (operation, path, source,); }
} }
fn format_error_traits(it: quorate_config::format::FormatError) -> impl From<quorate_config::meta_properties::MetaError> + From<quorate_storage::BackupError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn format_request<'a>(it: quorate_config::format::FormatRequest<'a>) { let quorate_config::format::FormatRequest { cluster_id, ignore_formatted, now_s } = it; let _: (Option<&'a str>, bool, u64,) = (cluster_id, ignore_formatted, now_s,); }
fn formatted(it: quorate_config::format::Formatted) { use quorate_config::format::Formatted as It; match it {
    It::New(f0) => { let _: (quorate_config::format::Meta,) = (f0,); }
    It::Already(f0) => { let _: (quorate_config::format::Meta,) = (f0,); }
} }
fn formatted_traits(it: quorate_config::format::Formatted) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn meta(it: quorate_config::format::Meta) { let quorate_config::format::Meta { cluster_id, node_id, directory_id } = it; let _: (String, quorate_raft::NodeId, [u8; 16],) = (cluster_id, node_id, directory_id,); }
fn meta_parse(a: &std::path::Path, b: &str) -> Result<quorate_config::format::Meta, quorate_config::meta_properties::MetaError> { <quorate_config::format::Meta>::parse(a, b) }
fn meta_encode(a: &quorate_config::format::Meta, b: u64) -> String { <quorate_config::format::Meta>::encode(a, b) }
fn meta_read(a: &std::path::Path) -> Result<Option<quorate_config::format::Meta>, quorate_config::meta_properties::MetaError> { <quorate_config::format::Meta>::read(a) }
fn meta_adopt_cluster(a: &std::path::Path, b: &str, c: u64) -> std::io::Result<()> { <quorate_config::format::Meta>::adopt_cluster(a, b, c) }
fn meta_write(a: &quorate_config::format::Meta, b: &std::path::Path, c: u64) -> std::io::Result<()> { <quorate_config::format::Meta>::write(a, b, c) }
fn meta_traits(it: quorate_config::format::Meta) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn check_formatted(a: &quorate_config::ServerConfig) -> Result<quorate_config::format::Meta, quorate_config::format::FormatError> { quorate_config::format::check_formatted(a) }
fn format(a: &quorate_config::ServerConfig, b: quorate_config::format::FormatRequest<'_>) -> Result<quorate_config::format::Formatted, quorate_config::format::FormatError> { quorate_config::format::format(a, b) }
fn format_from(a: &quorate_config::ServerConfig, b: quorate_config::format::FormatRequest<'_>, c: &quorate_config::format::FirstVoters, d: Option<quorate_config::format::BackupSource<'_>>) -> Result<quorate_config::format::Formatted, quorate_config::format::FormatError> { quorate_config::format::format_from(a, b, c, d) }
fn format_with(a: &quorate_config::ServerConfig, b: quorate_config::format::FormatRequest<'_>, c: &quorate_config::format::FirstVoters) -> Result<quorate_config::format::Formatted, quorate_config::format::FormatError> { quorate_config::format::format_with(a, b, c) }
fn absent(it: quorate_config::keys::Absent) { use quorate_config::keys::Absent as It; match it {
    It::Required => {}
    It::Value(f0) => { let _: (&'static str,) = (f0,); }
    It::Derived(f0) => { let _: (&'static str,) = (f0,); }
} }
fn absent_traits(it: quorate_config::keys::Absent) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn key(it: quorate_config::keys::Key) { let quorate_config::keys::Key { name, aliases, kind, default, doc } = it; let _: (&'static str, &'static [&'static str], quorate_config::keys::Kind, quorate_config::keys::Absent, &'static str,) = (name, aliases, kind, default, doc,); }
fn key_traits(it: quorate_config::keys::Key) -> impl Send + Sync + std::fmt::Debug { it }
fn kind(it: quorate_config::keys::Kind) { use quorate_config::keys::Kind as It; match it {
    It::Int { min, max, unit } => { let _: (i64, i64, &'static str,) = (min, max, unit,); }
    It::Bool => {}
    It::OneOf(f0) => { let _: (&'static [&'static str],) = (f0,); }
    It::Text(f0) => { let _: (&'static str,) = (f0,); }
} }
fn kind_traits(it: quorate_config::keys::Kind) -> impl Clone + Copy + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn find(a: &str) -> Option<&'static quorate_config::keys::Key> { quorate_config::keys::find(a) }
fn nearest(a: &str) -> &'static str { quorate_config::keys::nearest(a) }
fn file_name_2() -> &'static str { quorate_config::meta_properties::FILE_NAME }
fn meta_error(it: quorate_config::meta_properties::MetaError) { use quorate_config::meta_properties::MetaError as It; match it {
    It::Read { path, source } => { let _: (std::path::PathBuf, std::io::Error,) = (path, source,); }
    It::Syntax { path, source } => { let _: (std::path::PathBuf, quorate_net::security::properties::PropertiesError,) = (path, source,); }
    It::UnknownVersion { path, version } => { let _: (std::path::PathBuf, String,) = (path, version,); }
    It::MissingKey { path, key } => { let _: (std::path::PathBuf, &'static str,) = (path, key,); }
    It::InvalidValue { path, key, value, expected } => { let _: (std::path::PathBuf, &'static str, String, &'static str,) = (path, key, value, expected,); }
} }
fn meta_error_traits(it: quorate_config::meta_properties::MetaError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn java_date(a: u64) -> String { quorate_config::meta_properties::java_date(a) }
fn write_durably(a: &std::path::Path, b: &str, c: &[u8]) -> std::io::Result<()> { quorate_config::meta_properties::write_durably(a, b, c) }
fn parse_endpoint(a: &str) -> Result<quorate_raft::Endpoint, quorate_config::ValueFault> { quorate_config::parse_endpoint(a) }
fn parse_first_voters(a: &str) -> Result<quorate_raft::VoterSet, quorate_config::ValueFault> { quorate_config::parse_first_voters(a) }
fn parse_remote(a: &str) -> Result<quorate_raft::Endpoint, quorate_config::ValueFault> { quorate_config::parse_remote(a) }
fn parse_remotes(a: &str) -> Result<Vec<quorate_raft::Endpoint>, quorate_config::ValueFault> { quorate_config::parse_remotes(a) }
fn decode(a: &str) -> Option<[u8; 16]> { quorate_config::uuid::decode(a) }
fn encode(a: [u8; 16]) -> String { quorate_config::uuid::encode(a) }
fn random() -> std::io::Result<[u8; 16]> { quorate_config::uuid::random() }

// quorate-dev
fn dev_error(it: quorate_dev::DevError) { use quorate_dev::DevError as It; match it {
    It::OtherVoters { dir, found, asked } => { let _: (std::path::PathBuf, usize, usize,) = (dir, found, asked,); }
    It::NotSecured { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::Incomplete { dir, missing } => { let _: (std::path::PathBuf, std::path::PathBuf,) = (dir, missing,); }
    It::Edited { path, reason } => { let _: (std::path::PathBuf, &'static str,) = (path, reason,); }
    It::NothingThere { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::NoSuchVoter { dir, id, voters } => { let _: (std::path::PathBuf, quorate_raft::NodeId, usize,) = (dir, id, voters,); }
    It::NotRunning { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::NoIdLeft { dir, last } => { let _: (std::path::PathBuf, quorate_raft::NodeId,) = (dir, last,); }
    It::InUse { dir, id } => { let _: (std::path::PathBuf, quorate_raft::NodeId,) = (dir, id,); }
    It::PortsTooHigh { base_port, last } => { let _: (u16, u32,) = (base_port, last,); }
    It::UnusablePath { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::DataDir(f0) => { let _: (quorate_storage::DataDirError,) = (f0,); }
    It::Config(f0) => { let _: (quorate_config::ConfigError,) = (f0,); }
    It::Format(f0) => { let _: (quorate_config::format::FormatError,) = (f0,); }
    It::DidNotStart { id, reason, log } => { let _: (quorate_raft::NodeId, String, std::path::PathBuf,) = (id, reason, log,); }
    It::NoLeader { seconds, dir } => { let _: (u64, std::path::PathBuf,) = (seconds, dir,); }
    It::AllGone { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::Io { operation, path, source } => { let _: (&'static str, std::path::PathBuf, std::io::Error,) = (operation, path, source,); }
    It::Output(f0) => { let _: (std::io::Error,) = (f0,); }
} }
fn dev_error_traits(it: quorate_dev::DevError) -> impl From<quorate_config::ConfigError> + From<quorate_config::format::FormatError> + From<quorate_storage::DataDirError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn dev_options(it: quorate_dev::DevOptions) { let quorate_dev::DevOptions { voters, dir, base_port, json, logging, now_s } = it; let _: (Option<u8>, std::path::PathBuf, Option<u16>, bool, quorate_dev::VoterLogging, u64,) = (voters, dir, base_port, json, logging, now_s,); }
fn dev_options_traits(it: quorate_dev::DevOptions) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn running_quorum_find(a: &quorate_dev::DevOptions) -> Result<quorate_dev::RunningQuorum, quorate_dev::DevError> { <quorate_dev::RunningQuorum>::find(a) }
fn running_quorum_addresses(a: &quorate_dev::RunningQuorum) -> Vec<quorate_raft::Endpoint> { <quorate_dev::RunningQuorum>::addresses(a) }
fn running_quorum_has(a: &quorate_dev::RunningQuorum, b: quorate_raft::NodeId) -> bool { <quorate_dev::RunningQuorum>::has(a, b) }
fn running_quorum_topic<'s>(a: &'s quorate_dev::RunningQuorum) -> &'s str { <quorate_dev::RunningQuorum>::topic(a) }
fn running_quorum_client_file(a: &quorate_dev::RunningQuorum) -> Option<std::path::PathBuf> { <quorate_dev::RunningQuorum>::client_file(a) }
fn running_quorum_next_id(a: &quorate_dev::RunningQuorum) -> Result<quorate_raft::NodeId, quorate_dev::DevError> { <quorate_dev::RunningQuorum>::next_id(a) }
fn running_quorum_make_voter(a: &quorate_dev::RunningQuorum, b: u64) -> Result<quorate_raft::NodeId, quorate_dev::DevError> { <quorate_dev::RunningQuorum>::make_voter(a, b) }
fn running_quorum_note_removed(a: &quorate_dev::RunningQuorum, b: quorate_raft::NodeId) -> Result<(), quorate_dev::DevError> { <quorate_dev::RunningQuorum>::note_removed(a, b) }
fn running_quorum_traits(it: quorate_dev::RunningQuorum) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn voter_logging(it: quorate_dev::VoterLogging) { let quorate_dev::VoterLogging { level, format } = it; let _: (Option<&'static str>, Option<&'static str>,) = (level, format,); }
fn voter_logging_traits(it: quorate_dev::VoterLogging) -> impl Clone + Copy + Default + Send + Sync + std::fmt::Debug { it }
fn authority_open(a: &std::path::Path, b: u64) -> Result<quorate_dev::certs::Authority, quorate_dev::DevError> { <quorate_dev::certs::Authority>::open(a, b) }
fn authority_path(a: &quorate_dev::certs::Authority) -> std::path::PathBuf { <quorate_dev::certs::Authority>::path(a) }
fn authority_issue(a: &quorate_dev::certs::Authority, b: &str, c: &[String], d: u64) -> Result<std::path::PathBuf, quorate_dev::DevError> { <quorate_dev::certs::Authority>::issue(a, b, c, d) }
fn authority_traits(it: quorate_dev::certs::Authority) -> impl Send + Sync { it }
fn keep_to_one_cpu(a: Option<rustix::process::Pid>, b: quorate_raft::NodeId) { quorate_dev::keep_to_one_cpu(a, b) }
fn only(a: &quorate_dev::DevOptions, b: quorate_raft::NodeId) -> Result<quorate_config::ServerConfig, quorate_dev::DevError> { quorate_dev::only(a, b) }
fn run_2(a: &quorate_dev::DevOptions) -> Result<(), quorate_dev::DevError> { quorate_dev::run(a) }
fn run_secured(a: &quorate_dev::DevOptions) -> Result<(), quorate_dev::DevError> { quorate_dev::run_secured(a) }

// quorate-groups
fn coordinator_list<T>(a: &quorate_groups::Coordinator<T>, b: &quorate_storage::GroupOffsets, c: &quorate_net::wire::list_groups::ListGroupsRequest) -> quorate_net::wire::list_groups::ListGroupsResponse { <quorate_groups::Coordinator<T>>::list(a, b, c) }
fn coordinator_describe<T>(a: &quorate_groups::Coordinator<T>, b: &quorate_storage::GroupOffsets, c: i16, d: &quorate_net::wire::describe_groups::DescribeGroupsRequest) -> quorate_net::wire::describe_groups::DescribeGroupsResponse { <quorate_groups::Coordinator<T>>::describe(a, b, c, d) }
fn coordinator_commit<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: &mut impl quorate_groups::OffsetLog, d: &quorate_net::wire::offset_commit::OffsetCommitRequest) -> quorate_net::wire::offset_commit::OffsetCommitResponse { <quorate_groups::Coordinator<T>>::commit(a, b, c, d) }
fn coordinator_delete_groups<T>(a: &quorate_groups::Coordinator<T>, b: &mut impl quorate_groups::OffsetLog, c: &quorate_net::wire::delete_groups::DeleteGroupsRequest) -> quorate_net::wire::delete_groups::DeleteGroupsResponse { <quorate_groups::Coordinator<T>>::delete_groups(a, b, c) }
fn coordinator_delete_offsets<T>(a: &quorate_groups::Coordinator<T>, b: &mut impl quorate_groups::OffsetLog, c: &quorate_net::wire::offset_delete::OffsetDeleteRequest) -> quorate_net::wire::offset_delete::OffsetDeleteResponse { <quorate_groups::Coordinator<T>>::delete_offsets(a, b, c) }
fn coordinator_new<T>(a: quorate_raft::Epoch, b: &str) -> quorate_groups::Coordinator<T> { <quorate_groups::Coordinator<T>>::new(a, b) }
fn coordinator_next_deadline<T>(a: &quorate_groups::Coordinator<T>) -> Option<quorate_raft::Instant> { <quorate_groups::Coordinator<T>>::next_deadline(a) }
fn coordinator_join<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: T, d: i16, e: quorate_net::wire::join_group::JoinGroupRequest, f: &mut Vec<(T, quorate_net::ApiResponse)>) { <quorate_groups::Coordinator<T>>::join(a, b, c, d, e, f) }
fn coordinator_sync<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: T, d: &quorate_net::wire::sync_group::SyncGroupRequest, e: &mut Vec<(T, quorate_net::ApiResponse)>) { <quorate_groups::Coordinator<T>>::sync(a, b, c, d, e) }
fn coordinator_heartbeat<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: &quorate_net::wire::heartbeat::HeartbeatRequest) -> quorate_net::wire::heartbeat::HeartbeatResponse { <quorate_groups::Coordinator<T>>::heartbeat(a, b, c) }
fn coordinator_leave<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: &quorate_net::wire::leave_group::LeaveGroupRequest, d: &mut Vec<(T, quorate_net::ApiResponse)>) -> quorate_net::wire::leave_group::LeaveGroupResponse { <quorate_groups::Coordinator<T>>::leave(a, b, c, d) }
fn coordinator_on_tick<T>(a: &mut quorate_groups::Coordinator<T>, b: quorate_raft::Instant, c: &mut Vec<(T, quorate_net::ApiResponse)>) { <quorate_groups::Coordinator<T>>::on_tick(a, b, c) }
fn coordinator_forget<T>(a: &mut quorate_groups::Coordinator<T>, b: impl Fn(&T) -> bool) { <quorate_groups::Coordinator<T>>::forget(a, b) }
fn coordinator_close<T>(a: quorate_groups::Coordinator<T>, b: &mut Vec<(T, quorate_net::ApiResponse)>) { <quorate_groups::Coordinator<T>>::close(a, b) }
#[derive(Clone, Debug)] struct OwnOffsetLog;
impl quorate_groups::OffsetLog for OwnOffsetLog {
    fn offsets(self: &Self) -> &quorate_storage::GroupOffsets { unreachable!() }
    fn time_ms(self: &Self) -> i64 { unreachable!() }
    fn append(self: &mut Self, _: &str, _: Option<&quorate_storage::format::CommittedOffset>) -> Result<(), quorate_raft::ErrorCode> { unreachable!() }
}
fn offset_log_offsets<'s, Own: quorate_groups::OffsetLog>(a: &'s Own) -> &'s quorate_storage::GroupOffsets { Own::offsets(a) }
fn offset_log_time_ms<Own: quorate_groups::OffsetLog>(a: &Own) -> i64 { Own::time_ms(a) }
fn offset_log_append<Own: quorate_groups::OffsetLog>(a: &mut Own, b: &str, c: Option<&quorate_storage::format::CommittedOffset>) -> Result<(), quorate_raft::ErrorCode> { Own::append(a, b, c) }
fn fetch_offsets(a: &quorate_storage::GroupOffsets, b: &str, c: i16, d: &quorate_net::wire::offset_fetch::OffsetFetchRequest) -> quorate_net::wire::offset_fetch::OffsetFetchResponse { quorate_groups::fetch_offsets(a, b, c, d) }

// quorate-host
fn no_uring_traits(it: quorate_host::io_engine::NoUring) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn choose_2(a: quorate_config::IoEngine) -> Result<quorate_ring::Engine, quorate_host::io_engine::NoUring> { quorate_host::io_engine::choose(a) }
fn warn_of_barriers(a: &[&std::path::Path]) { quorate_host::mount::warn_of_barriers(a) }
fn warn_of_own_address(a: &quorate_config::ServerConfig) { quorate_host::own_address::warn_of_own_address(a) }
fn node_signals_start(a: std::sync::Arc<std::sync::OnceLock<quorate_ring::Waker>>) -> std::io::Result<quorate_host::signals::NodeSignals> { <quorate_host::signals::NodeSignals>::start(a) }
fn node_signals_start_with(a: std::sync::Arc<std::sync::OnceLock<quorate_ring::Waker>>, b: Option<std::sync::Arc<std::sync::atomic::AtomicBool>>) -> std::io::Result<quorate_host::signals::NodeSignals> { <quorate_host::signals::NodeSignals>::start_with(a, b) }
fn node_signals_take_over(a: &quorate_host::signals::NodeSignals) -> std::io::Result<quorate_host::signals::StopRequest> { <quorate_host::signals::NodeSignals>::take_over(a) }
fn node_signals_traits(it: quorate_host::signals::NodeSignals) -> impl Send + Sync { it }
fn stop_request(it: quorate_host::signals::StopRequest) { let quorate_host::signals::StopRequest { graceful, hurried_by } = it; let _: (std::sync::Arc<std::sync::atomic::AtomicBool>, std::sync::Arc<std::sync::atomic::AtomicI32>,) = (graceful, hurried_by,); }
fn stop_request_second_signal(a: &quorate_host::signals::StopRequest) -> Option<i32> { <quorate_host::signals::StopRequest>::second_signal(a) }
fn stop_request_traits(it: quorate_host::signals::StopRequest) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn end_also_as_process_1() -> std::io::Result<()> { quorate_host::signals::end_also_as_process_1() }
fn exit_code(a: i32) -> i32 { quorate_host::signals::exit_code(a) }
fn survive_file_size_limit() -> std::io::Result<()> { quorate_host::signals::survive_file_size_limit() }
fn report(a: std::sync::Arc<quorate_observe::metrics::RaftMetrics>, b: quorate_ring::Waker) -> std::io::Result<()> { quorate_host::systemd::report(a, b) }

// quorate-net
fn api_key(it: quorate_net::ApiKey) { use quorate_net::ApiKey as It; match it {
    It::Produce => {}
    It::Fetch => {}
    It::ListOffsets => {}
    It::Metadata => {}
    It::OffsetCommit => {}
    It::OffsetFetch => {}
    It::FindCoordinator => {}
    It::JoinGroup => {}
    It::Heartbeat => {}
    It::LeaveGroup => {}
    It::SyncGroup => {}
    It::DescribeGroups => {}
    It::ListGroups => {}
    It::SaslHandshake => {}
    It::ApiVersions => {}
    It::CreateTopics => {}
    It::DeleteTopics => {}
    It::DeleteRecords => {}
    It::InitProducerId => {}
    It::OffsetForLeaderEpoch => {}
    It::DescribeAcls => {}
    It::CreateAcls => {}
    It::DeleteAcls => {}
    It::DescribeConfigs => {}
    It::AlterConfigs => {}
    It::DescribeLogDirs => {}
    It::SaslAuthenticate => {}
    It::CreatePartitions => {}
    It::DeleteGroups => {}
    It::ElectLeaders => {}
    It::IncrementalAlterConfigs => {}
    It::AlterPartitionReassignments => {}
    It::ListPartitionReassignments => {}
    It::OffsetDelete => {}
    It::DescribeUserScramCredentials => {}
    It::AlterUserScramCredentials => {}
    It::Vote => {}
    It::BeginQuorumEpoch => {}
    It::EndQuorumEpoch => {}
    It::DescribeQuorum => {}
    It::UpdateFeatures => {}
    It::FetchSnapshot => {}
    It::DescribeCluster => {}
    It::DescribeTopicPartitions => {}
    It::AddRaftVoter => {}
    It::RemoveRaftVoter => {}
    It::UpdateRaftVoter => {}
    _ => {}
} }
fn api_key_all() { let _: [quorate_net::ApiKey; _] = <quorate_net::ApiKey>::ALL; }
fn api_key_from_code(a: i16) -> Option<quorate_net::ApiKey> { <quorate_net::ApiKey>::from_code(a) }
fn api_key_code(a: quorate_net::ApiKey) -> i16 { <quorate_net::ApiKey>::code(a) }
fn api_key_flexible_since(a: quorate_net::ApiKey) -> i16 { <quorate_net::ApiKey>::flexible_since(a) }
fn api_key_request_header_has_tags(a: quorate_net::ApiKey, b: i16) -> bool { <quorate_net::ApiKey>::request_header_has_tags(a, b) }
fn api_key_response_header_has_tags(a: quorate_net::ApiKey, b: i16) -> bool { <quorate_net::ApiKey>::response_header_has_tags(a, b) }
fn api_key_traits(it: quorate_net::ApiKey) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
fn api_request(it: quorate_net::ApiRequest) { use quorate_net::ApiRequest as It; match it {
    It::Produce(f0) => { let _: (quorate_net::wire::produce::ProduceRequest,) = (f0,); }
    It::Fetch(f0) => { let _: (quorate_net::wire::fetch::FetchRequest,) = (f0,); }
    It::ListOffsets(f0) => { let _: (quorate_net::wire::list_offsets::ListOffsetsRequest,) = (f0,); }
    It::Metadata(f0) => { let _: (quorate_net::wire::metadata::MetadataRequest,) = (f0,); }
    It::OffsetCommit(f0) => { let _: (quorate_net::wire::offset_commit::OffsetCommitRequest,) = (f0,); }
    It::OffsetFetch(f0) => { let _: (quorate_net::wire::offset_fetch::OffsetFetchRequest,) = (f0,); }
    It::FindCoordinator(f0) => { let _: (quorate_net::wire::find_coordinator::FindCoordinatorRequest,) = (f0,); }
    It::JoinGroup(f0) => { let _: (quorate_net::wire::join_group::JoinGroupRequest,) = (f0,); }
    It::Heartbeat(f0) => { let _: (quorate_net::wire::heartbeat::HeartbeatRequest,) = (f0,); }
    It::LeaveGroup(f0) => { let _: (quorate_net::wire::leave_group::LeaveGroupRequest,) = (f0,); }
    It::SyncGroup(f0) => { let _: (quorate_net::wire::sync_group::SyncGroupRequest,) = (f0,); }
    It::DescribeGroups(f0) => { let _: (quorate_net::wire::describe_groups::DescribeGroupsRequest,) = (f0,); }
    It::ListGroups(f0) => { let _: (quorate_net::wire::list_groups::ListGroupsRequest,) = (f0,); }
    It::SaslHandshake(f0) => { let _: (quorate_net::wire::sasl_handshake::SaslHandshakeRequest,) = (f0,); }
    It::ApiVersions(f0) => { let _: (quorate_net::wire::api_versions::ApiVersionsRequest,) = (f0,); }
    It::CreateTopics(f0) => { let _: (quorate_net::wire::create_topics::CreateTopicsRequest,) = (f0,); }
    It::DeleteTopics(f0) => { let _: (quorate_net::wire::delete_topics::DeleteTopicsRequest,) = (f0,); }
    It::DeleteRecords(f0) => { let _: (quorate_net::wire::delete_records::DeleteRecordsRequest,) = (f0,); }
    It::InitProducerId(f0) => { let _: (quorate_net::wire::init_producer_id::InitProducerIdRequest,) = (f0,); }
    It::OffsetForLeaderEpoch(f0) => { let _: (quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest,) = (f0,); }
    It::DescribeAcls(f0) => { let _: (quorate_net::wire::describe_acls::DescribeAclsRequest,) = (f0,); }
    It::CreateAcls(f0) => { let _: (quorate_net::wire::create_acls::CreateAclsRequest,) = (f0,); }
    It::DeleteAcls(f0) => { let _: (quorate_net::wire::delete_acls::DeleteAclsRequest,) = (f0,); }
    It::DescribeConfigs(f0) => { let _: (quorate_net::wire::describe_configs::DescribeConfigsRequest,) = (f0,); }
    It::AlterConfigs(f0) => { let _: (quorate_net::wire::alter_configs::AlterConfigsRequest,) = (f0,); }
    It::DescribeLogDirs(f0) => { let _: (quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest,) = (f0,); }
    It::SaslAuthenticate(f0) => { let _: (quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest,) = (f0,); }
    It::CreatePartitions(f0) => { let _: (quorate_net::wire::create_partitions::CreatePartitionsRequest,) = (f0,); }
    It::DeleteGroups(f0) => { let _: (quorate_net::wire::delete_groups::DeleteGroupsRequest,) = (f0,); }
    It::ElectLeaders(f0) => { let _: (quorate_net::wire::elect_leaders::ElectLeadersRequest,) = (f0,); }
    It::IncrementalAlterConfigs(f0) => { let _: (quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest,) = (f0,); }
    It::AlterPartitionReassignments(f0) => { let _: (quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest,) = (f0,); }
    It::ListPartitionReassignments(f0) => { let _: (quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest,) = (f0,); }
    It::OffsetDelete(f0) => { let _: (quorate_net::wire::offset_delete::OffsetDeleteRequest,) = (f0,); }
    It::DescribeUserScramCredentials(f0) => { let _: (quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest,) = (f0,); }
    It::AlterUserScramCredentials(f0) => { let _: (quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest,) = (f0,); }
    It::Vote(f0) => { let _: (quorate_net::wire::vote::VoteRequest,) = (f0,); }
    It::BeginQuorumEpoch(f0) => { let _: (quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest,) = (f0,); }
    It::EndQuorumEpoch(f0) => { let _: (quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest,) = (f0,); }
    It::DescribeQuorum(f0) => { let _: (quorate_net::wire::describe_quorum::DescribeQuorumRequest,) = (f0,); }
    It::UpdateFeatures(f0) => { let _: (quorate_net::wire::update_features::UpdateFeaturesRequest,) = (f0,); }
    It::FetchSnapshot(f0) => { let _: (quorate_net::wire::fetch_snapshot::FetchSnapshotRequest,) = (f0,); }
    It::DescribeCluster(f0) => { let _: (quorate_net::wire::describe_cluster::DescribeClusterRequest,) = (f0,); }
    It::DescribeTopicPartitions(f0) => { let _: (quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest,) = (f0,); }
    It::AddRaftVoter(f0) => { let _: (quorate_net::wire::add_raft_voter::AddRaftVoterRequest,) = (f0,); }
    It::RemoveRaftVoter(f0) => { let _: (quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest,) = (f0,); }
    It::UpdateRaftVoter(f0) => { let _: (quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest,) = (f0,); }
    _ => {}
} }
fn api_request_api(a: &quorate_net::ApiRequest) -> quorate_net::ApiKey { <quorate_net::ApiRequest>::api(a) }
fn api_request_empty(a: quorate_net::ApiKey) -> quorate_net::ApiRequest { <quorate_net::ApiRequest>::empty(a) }
fn api_request_decode(a: quorate_net::ApiKey, b: i16, c: &mut quorate_net::Reader<'_>) -> Result<quorate_net::ApiRequest, quorate_net::DecodeError> { <quorate_net::ApiRequest>::decode(a, b, c) }
fn api_request_encode(a: &quorate_net::ApiRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::ApiRequest>::encode(a, b, c) }
fn api_request_traits(it: quorate_net::ApiRequest) -> impl Clone + Eq + From<quorate_net::wire::add_raft_voter::AddRaftVoterRequest> + From<quorate_net::wire::alter_configs::AlterConfigsRequest> + From<quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest> + From<quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest> + From<quorate_net::wire::api_versions::ApiVersionsRequest> + From<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest> + From<quorate_net::wire::create_acls::CreateAclsRequest> + From<quorate_net::wire::create_partitions::CreatePartitionsRequest> + From<quorate_net::wire::create_topics::CreateTopicsRequest> + From<quorate_net::wire::delete_acls::DeleteAclsRequest> + From<quorate_net::wire::delete_groups::DeleteGroupsRequest> + From<quorate_net::wire::delete_records::DeleteRecordsRequest> + From<quorate_net::wire::delete_topics::DeleteTopicsRequest> + From<quorate_net::wire::describe_acls::DescribeAclsRequest> + From<quorate_net::wire::describe_cluster::DescribeClusterRequest> + From<quorate_net::wire::describe_configs::DescribeConfigsRequest> + From<quorate_net::wire::describe_groups::DescribeGroupsRequest> + From<quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest> + From<quorate_net::wire::describe_quorum::DescribeQuorumRequest> + From<quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest> + From<quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest> + From<quorate_net::wire::elect_leaders::ElectLeadersRequest> + From<quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest> + From<quorate_net::wire::fetch::FetchRequest> + From<quorate_net::wire::fetch_snapshot::FetchSnapshotRequest> + From<quorate_net::wire::find_coordinator::FindCoordinatorRequest> + From<quorate_net::wire::heartbeat::HeartbeatRequest> + From<quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest> + From<quorate_net::wire::init_producer_id::InitProducerIdRequest> + From<quorate_net::wire::join_group::JoinGroupRequest> + From<quorate_net::wire::leave_group::LeaveGroupRequest> + From<quorate_net::wire::list_groups::ListGroupsRequest> + From<quorate_net::wire::list_offsets::ListOffsetsRequest> + From<quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest> + From<quorate_net::wire::metadata::MetadataRequest> + From<quorate_net::wire::offset_commit::OffsetCommitRequest> + From<quorate_net::wire::offset_delete::OffsetDeleteRequest> + From<quorate_net::wire::offset_fetch::OffsetFetchRequest> + From<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest> + From<quorate_net::wire::produce::ProduceRequest> + From<quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest> + From<quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest> + From<quorate_net::wire::sasl_handshake::SaslHandshakeRequest> + From<quorate_net::wire::sync_group::SyncGroupRequest> + From<quorate_net::wire::update_features::UpdateFeaturesRequest> + From<quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest> + From<quorate_net::wire::vote::VoteRequest> + PartialEq + Send + Sync + std::fmt::Debug { it }
fn api_response(it: quorate_net::ApiResponse) { use quorate_net::ApiResponse as It; match it {
    It::Produce(f0) => { let _: (quorate_net::wire::produce::ProduceResponse,) = (f0,); }
    It::Fetch(f0) => { let _: (quorate_net::wire::fetch::FetchResponse,) = (f0,); }
    It::ListOffsets(f0) => { let _: (quorate_net::wire::list_offsets::ListOffsetsResponse,) = (f0,); }
    It::Metadata(f0) => { let _: (quorate_net::wire::metadata::MetadataResponse,) = (f0,); }
    It::OffsetCommit(f0) => { let _: (quorate_net::wire::offset_commit::OffsetCommitResponse,) = (f0,); }
    It::OffsetFetch(f0) => { let _: (quorate_net::wire::offset_fetch::OffsetFetchResponse,) = (f0,); }
    It::FindCoordinator(f0) => { let _: (quorate_net::wire::find_coordinator::FindCoordinatorResponse,) = (f0,); }
    It::JoinGroup(f0) => { let _: (quorate_net::wire::join_group::JoinGroupResponse,) = (f0,); }
    It::Heartbeat(f0) => { let _: (quorate_net::wire::heartbeat::HeartbeatResponse,) = (f0,); }
    It::LeaveGroup(f0) => { let _: (quorate_net::wire::leave_group::LeaveGroupResponse,) = (f0,); }
    It::SyncGroup(f0) => { let _: (quorate_net::wire::sync_group::SyncGroupResponse,) = (f0,); }
    It::DescribeGroups(f0) => { let _: (quorate_net::wire::describe_groups::DescribeGroupsResponse,) = (f0,); }
    It::ListGroups(f0) => { let _: (quorate_net::wire::list_groups::ListGroupsResponse,) = (f0,); }
    It::SaslHandshake(f0) => { let _: (quorate_net::wire::sasl_handshake::SaslHandshakeResponse,) = (f0,); }
    It::ApiVersions(f0) => { let _: (quorate_net::wire::api_versions::ApiVersionsResponse,) = (f0,); }
    It::CreateTopics(f0) => { let _: (quorate_net::wire::create_topics::CreateTopicsResponse,) = (f0,); }
    It::DeleteTopics(f0) => { let _: (quorate_net::wire::delete_topics::DeleteTopicsResponse,) = (f0,); }
    It::DeleteRecords(f0) => { let _: (quorate_net::wire::delete_records::DeleteRecordsResponse,) = (f0,); }
    It::InitProducerId(f0) => { let _: (quorate_net::wire::init_producer_id::InitProducerIdResponse,) = (f0,); }
    It::OffsetForLeaderEpoch(f0) => { let _: (quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse,) = (f0,); }
    It::DescribeAcls(f0) => { let _: (quorate_net::wire::describe_acls::DescribeAclsResponse,) = (f0,); }
    It::CreateAcls(f0) => { let _: (quorate_net::wire::create_acls::CreateAclsResponse,) = (f0,); }
    It::DeleteAcls(f0) => { let _: (quorate_net::wire::delete_acls::DeleteAclsResponse,) = (f0,); }
    It::DescribeConfigs(f0) => { let _: (quorate_net::wire::describe_configs::DescribeConfigsResponse,) = (f0,); }
    It::AlterConfigs(f0) => { let _: (quorate_net::wire::alter_configs::AlterConfigsResponse,) = (f0,); }
    It::DescribeLogDirs(f0) => { let _: (quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse,) = (f0,); }
    It::SaslAuthenticate(f0) => { let _: (quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse,) = (f0,); }
    It::CreatePartitions(f0) => { let _: (quorate_net::wire::create_partitions::CreatePartitionsResponse,) = (f0,); }
    It::DeleteGroups(f0) => { let _: (quorate_net::wire::delete_groups::DeleteGroupsResponse,) = (f0,); }
    It::ElectLeaders(f0) => { let _: (quorate_net::wire::elect_leaders::ElectLeadersResponse,) = (f0,); }
    It::IncrementalAlterConfigs(f0) => { let _: (quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse,) = (f0,); }
    It::AlterPartitionReassignments(f0) => { let _: (quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse,) = (f0,); }
    It::ListPartitionReassignments(f0) => { let _: (quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse,) = (f0,); }
    It::OffsetDelete(f0) => { let _: (quorate_net::wire::offset_delete::OffsetDeleteResponse,) = (f0,); }
    It::DescribeUserScramCredentials(f0) => { let _: (quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse,) = (f0,); }
    It::AlterUserScramCredentials(f0) => { let _: (quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse,) = (f0,); }
    It::Vote(f0) => { let _: (quorate_net::wire::vote::VoteResponse,) = (f0,); }
    It::BeginQuorumEpoch(f0) => { let _: (quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse,) = (f0,); }
    It::EndQuorumEpoch(f0) => { let _: (quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse,) = (f0,); }
    It::DescribeQuorum(f0) => { let _: (quorate_net::wire::describe_quorum::DescribeQuorumResponse,) = (f0,); }
    It::UpdateFeatures(f0) => { let _: (quorate_net::wire::update_features::UpdateFeaturesResponse,) = (f0,); }
    It::FetchSnapshot(f0) => { let _: (quorate_net::wire::fetch_snapshot::FetchSnapshotResponse,) = (f0,); }
    It::DescribeCluster(f0) => { let _: (quorate_net::wire::describe_cluster::DescribeClusterResponse,) = (f0,); }
    It::DescribeTopicPartitions(f0) => { let _: (quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse,) = (f0,); }
    It::AddRaftVoter(f0) => { let _: (quorate_net::wire::add_raft_voter::AddRaftVoterResponse,) = (f0,); }
    It::RemoveRaftVoter(f0) => { let _: (quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse,) = (f0,); }
    It::UpdateRaftVoter(f0) => { let _: (quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse,) = (f0,); }
    _ => {}
} }
fn api_response_api(a: &quorate_net::ApiResponse) -> quorate_net::ApiKey { <quorate_net::ApiResponse>::api(a) }
fn api_response_decode(a: quorate_net::ApiKey, b: i16, c: &mut quorate_net::Reader<'_>) -> Result<quorate_net::ApiResponse, quorate_net::DecodeError> { <quorate_net::ApiResponse>::decode(a, b, c) }
fn api_response_encode(a: &quorate_net::ApiResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::ApiResponse>::encode(a, b, c) }
fn api_response_traits(it: quorate_net::ApiResponse) -> impl Clone + Eq + From<quorate_net::wire::add_raft_voter::AddRaftVoterResponse> + From<quorate_net::wire::alter_configs::AlterConfigsResponse> + From<quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse> + From<quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse> + From<quorate_net::wire::api_versions::ApiVersionsResponse> + From<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse> + From<quorate_net::wire::create_acls::CreateAclsResponse> + From<quorate_net::wire::create_partitions::CreatePartitionsResponse> + From<quorate_net::wire::create_topics::CreateTopicsResponse> + From<quorate_net::wire::delete_acls::DeleteAclsResponse> + From<quorate_net::wire::delete_groups::DeleteGroupsResponse> + From<quorate_net::wire::delete_records::DeleteRecordsResponse> + From<quorate_net::wire::delete_topics::DeleteTopicsResponse> + From<quorate_net::wire::describe_acls::DescribeAclsResponse> + From<quorate_net::wire::describe_cluster::DescribeClusterResponse> + From<quorate_net::wire::describe_configs::DescribeConfigsResponse> + From<quorate_net::wire::describe_groups::DescribeGroupsResponse> + From<quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse> + From<quorate_net::wire::describe_quorum::DescribeQuorumResponse> + From<quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse> + From<quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse> + From<quorate_net::wire::elect_leaders::ElectLeadersResponse> + From<quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse> + From<quorate_net::wire::fetch::FetchResponse> + From<quorate_net::wire::fetch_snapshot::FetchSnapshotResponse> + From<quorate_net::wire::find_coordinator::FindCoordinatorResponse> + From<quorate_net::wire::heartbeat::HeartbeatResponse> + From<quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse> + From<quorate_net::wire::init_producer_id::InitProducerIdResponse> + From<quorate_net::wire::join_group::JoinGroupResponse> + From<quorate_net::wire::leave_group::LeaveGroupResponse> + From<quorate_net::wire::list_groups::ListGroupsResponse> + From<quorate_net::wire::list_offsets::ListOffsetsResponse> + From<quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse> + From<quorate_net::wire::metadata::MetadataResponse> + From<quorate_net::wire::offset_commit::OffsetCommitResponse> + From<quorate_net::wire::offset_delete::OffsetDeleteResponse> + From<quorate_net::wire::offset_fetch::OffsetFetchResponse> + From<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse> + From<quorate_net::wire::produce::ProduceResponse> + From<quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse> + From<quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse> + From<quorate_net::wire::sasl_handshake::SaslHandshakeResponse> + From<quorate_net::wire::sync_group::SyncGroupResponse> + From<quorate_net::wire::update_features::UpdateFeaturesResponse> + From<quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse> + From<quorate_net::wire::vote::VoteResponse> + PartialEq + Send + Sync + std::fmt::Debug { it }
fn connection_new(a: quorate_net::ListenerKind, b: quorate_net::Limits) -> quorate_net::Connection { <quorate_net::Connection>::new(a, b) }
fn connection_with_login(a: quorate_net::Connection, b: Option<quorate_net::security::Login>) -> quorate_net::Connection { <quorate_net::Connection>::with_login(a, b) }
fn connection_excuse_login(a: &mut quorate_net::Connection) { <quorate_net::Connection>::excuse_login(a) }
fn connection_login<'s>(a: &'s quorate_net::Connection) -> Option<&'s quorate_net::security::Login> { <quorate_net::Connection>::login(a) }
fn connection_waits_for_login(a: &quorate_net::Connection) -> bool { <quorate_net::Connection>::waits_for_login(a) }
fn connection_received(a: &mut quorate_net::Connection, b: &[u8]) { <quorate_net::Connection>::received(a, b) }
fn connection_next_request(a: &mut quorate_net::Connection) -> Result<Option<quorate_net::Inbound>, quorate_net::ConnectionError> { <quorate_net::Connection>::next_request(a) }
fn connection_respond(a: &mut quorate_net::Connection, b: quorate_net::Slot, c: impl FnOnce(&mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError>) -> Result<(), quorate_net::EncodeError> { <quorate_net::Connection>::respond(a, b, c) }
fn connection_respond_with(a: &mut quorate_net::Connection, b: quorate_net::Slot, c: &quorate_net::ApiResponse) -> Result<(), quorate_net::EncodeError> { <quorate_net::Connection>::respond_with(a, b, c) }
fn connection_skip(a: &mut quorate_net::Connection, b: quorate_net::Slot) { <quorate_net::Connection>::skip(a, b) }
fn connection_take_output(a: &mut quorate_net::Connection) -> Option<Vec<u8>> { <quorate_net::Connection>::take_output(a) }
fn connection_recycle(a: &mut quorate_net::Connection, b: Vec<u8>) { <quorate_net::Connection>::recycle(a, b) }
fn connection_has_output(a: &quorate_net::Connection) -> bool { <quorate_net::Connection>::has_output(a) }
fn connection_wants_input(a: &quorate_net::Connection) -> bool { <quorate_net::Connection>::wants_input(a) }
fn connection_buffered(a: &quorate_net::Connection) -> usize { <quorate_net::Connection>::buffered(a) }
fn connection_unsent(a: &quorate_net::Connection) -> usize { <quorate_net::Connection>::unsent(a) }
fn connection_is_request_arriving(a: &quorate_net::Connection) -> bool { <quorate_net::Connection>::is_request_arriving(a) }
fn connection_requests_in_flight(a: &quorate_net::Connection) -> usize { <quorate_net::Connection>::requests_in_flight(a) }
fn connection_is_between_requests(a: &quorate_net::Connection) -> bool { <quorate_net::Connection>::is_between_requests(a) }
fn connection_traits(it: quorate_net::Connection) -> impl Send + quorate_net::security::Speaker + std::fmt::Debug { it }
fn connection_error(it: quorate_net::ConnectionError) { use quorate_net::ConnectionError as It; match it {
    It::Frame(f0) => { let _: (quorate_net::frame::FrameError,) = (f0,); }
    It::Request(f0) => { let _: (quorate_net::apis::RequestError,) = (f0,); }
    It::AnswerLost(f0) => { let _: (quorate_net::EncodeError,) = (f0,); }
    It::Login(f0) => { let _: (quorate_net::security::SecurityError,) = (f0,); }
} }
fn connection_error_traits(it: quorate_net::ConnectionError) -> impl Clone + Eq + From<quorate_net::apis::RequestError> + From<quorate_net::frame::FrameError> + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn decode_error(it: quorate_net::DecodeError) { use quorate_net::DecodeError as It; match it {
    It::Truncated { field, needed, remaining, .. } => { let _: (&'static str, usize, usize,) = (field, needed, remaining,); }
    It::NegativeLength { field, length, .. } => { let _: (&'static str, i64,) = (field, length,); }
    It::CountTooLarge { field, count, remaining, .. } => { let _: (&'static str, usize, usize,) = (field, count, remaining,); }
    It::TooManyElements { field, count, .. } => { let _: (&'static str, usize,) = (field, count,); }
    It::Null { field, .. } => { let _: (&'static str,) = (field,); }
    It::StringTooLong { field, length, .. } => { let _: (&'static str, usize,) = (field, length,); }
    It::NotUtf8 { field, .. } => { let _: (&'static str,) = (field,); }
    It::VarintRange { field, .. } => { let _: (&'static str,) = (field,); }
    It::TagOrder { field, tag, previous, .. } => { let _: (&'static str, u32, u32,) = (field, tag, previous,); }
    It::TagSize { field, tag, unread, .. } => { let _: (&'static str, u32, usize,) = (field, tag, unread,); }
    It::TrailingBytes { unread, .. } => { let _: (usize,) = (unread,); }
    It::Version { api, version, .. } => { let _: (quorate_net::ApiKey, i16,) = (api, version,); }
    _ => {}
} }
fn decode_error_traits(it: quorate_net::DecodeError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn encode_error(it: quorate_net::EncodeError) { use quorate_net::EncodeError as It; match it {
    It::FieldNotInVersion { field, version, .. } => { let _: (&'static str, i16,) = (field, version,); }
    It::Null { field, version, .. } => { let _: (&'static str, i16,) = (field, version,); }
    It::TooLong { field, length, .. } => { let _: (&'static str, usize,) = (field, length,); }
    It::Version { api, version, .. } => { let _: (quorate_net::ApiKey, i16,) = (api, version,); }
    _ => {}
} }
fn encode_error_traits(it: quorate_net::EncodeError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn inbound(it: quorate_net::Inbound) { let quorate_net::Inbound { slot, header, request, frame_bytes } = it; let _: (quorate_net::Slot, quorate_net::RequestHeader, quorate_net::ApiRequest, usize,) = (slot, header, request, frame_bytes,); }
fn inbound_traits(it: quorate_net::Inbound) -> impl Send + Sync + std::fmt::Debug { it }
fn kraft_versions() -> std::ops::RangeInclusive<i16> { quorate_net::KRAFT_VERSIONS }
fn kraft_version_feature() -> &'static str { quorate_net::KRAFT_VERSION_FEATURE }
fn limits(it: quorate_net::Limits) { let quorate_net::Limits { frame_bytes_max, question_bytes_max, requests_in_flight_max, fetches_in_flight_max, output_bytes_max, kept_bytes_max } = it; let _: (usize, usize, usize, usize, usize, usize,) = (frame_bytes_max, question_bytes_max, requests_in_flight_max, fetches_in_flight_max, output_bytes_max, kept_bytes_max,); }
fn limits_traits(it: quorate_net::Limits) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn listener_kind(it: quorate_net::ListenerKind) { use quorate_net::ListenerKind as It; match it {
    It::Client => {}
    It::Controller => {}
} }
fn listener_kind_apis(a: quorate_net::ListenerKind) -> &'static [quorate_net::apis::ServedApi] { <quorate_net::ListenerKind>::apis(a) }
fn listener_kind_versions(a: quorate_net::ListenerKind, b: quorate_net::ApiKey) -> Option<std::ops::RangeInclusive<i16>> { <quorate_net::ListenerKind>::versions(a, b) }
fn listener_kind_traits(it: quorate_net::ListenerKind) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn outbound_new(a: &str) -> quorate_net::Outbound { <quorate_net::Outbound>::new(a) }
fn outbound_introducing(a: &str, b: quorate_net::wire::api_versions::PeerProcess) -> quorate_net::Outbound { <quorate_net::Outbound>::introducing(a, b) }
fn outbound_with_login(a: quorate_net::Outbound, b: Option<quorate_net::security::ClientLogin>) -> quorate_net::Outbound { <quorate_net::Outbound>::with_login(a, b) }
fn outbound_login_lifetime_ms(a: &quorate_net::Outbound) -> u64 { <quorate_net::Outbound>::login_lifetime_ms(a) }
fn outbound_is_ready(a: &quorate_net::Outbound) -> bool { <quorate_net::Outbound>::is_ready(a) }
fn outbound_requests_in_flight(a: &quorate_net::Outbound) -> usize { <quorate_net::Outbound>::requests_in_flight(a) }
fn outbound_is_receiving(a: &quorate_net::Outbound) -> bool { <quorate_net::Outbound>::is_receiving(a) }
fn outbound_version_of(a: &quorate_net::Outbound, b: quorate_net::ApiKey) -> Option<i16> { <quorate_net::Outbound>::version_of(a, b) }
fn outbound_peer_has_feature(a: &quorate_net::Outbound, b: &str) -> bool { <quorate_net::Outbound>::peer_has_feature(a, b) }
fn outbound_peer_versions<'s>(a: &'s quorate_net::Outbound) -> Option<&'s quorate_net::wire::api_versions::ApiVersionsResponse> { <quorate_net::Outbound>::peer_versions(a) }
fn outbound_enqueue(a: &mut quorate_net::Outbound, b: &quorate_net::ApiRequest, c: i32) -> Result<(), quorate_net::UnsupportedVersion> { <quorate_net::Outbound>::enqueue(a, b, c) }
fn outbound_received(a: &mut quorate_net::Outbound, b: &[u8]) { <quorate_net::Outbound>::received(a, b) }
fn outbound_next_response(a: &mut quorate_net::Outbound) -> Result<Option<(i32, quorate_net::ApiResponse)>, quorate_net::OutboundError> { <quorate_net::Outbound>::next_response(a) }
fn outbound_take_output(a: &mut quorate_net::Outbound) -> Option<Vec<u8>> { <quorate_net::Outbound>::take_output(a) }
fn outbound_recycle(a: &mut quorate_net::Outbound, b: Vec<u8>) { <quorate_net::Outbound>::recycle(a, b) }
fn outbound_traits(it: quorate_net::Outbound) -> impl Send + Sync + quorate_net::security::Speaker + std::fmt::Debug { it }
fn outbound_error(it: quorate_net::OutboundError) { use quorate_net::OutboundError as It; match it {
    It::Frame(f0) => { let _: (quorate_net::frame::FrameError,) = (f0,); }
    It::Unasked { correlation_id } => { let _: (i32,) = (correlation_id,); }
    It::WrongCorrelation { api, expected, got } => { let _: (quorate_net::ApiKey, i32, i32,) = (api, expected, got,); }
    It::Decode { api, version, error } => { let _: (quorate_net::ApiKey, i16, quorate_net::DecodeError,) = (api, version, error,); }
    It::Negotiation { error } => { let _: (quorate_raft::ErrorCode,) = (error,); }
} }
fn outbound_error_traits(it: quorate_net::OutboundError) -> impl Clone + Eq + From<quorate_net::frame::FrameError> + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn quorate_peer_feature() -> &'static str { quorate_net::QUORATE_PEER_FEATURE }
fn reader_new<'a>(a: &'a bytes::Bytes) -> quorate_net::Reader<'a> { <quorate_net::Reader<'a>>::new(a) }
fn reader_remaining<'a>(a: &quorate_net::Reader<'a>) -> usize { <quorate_net::Reader<'a>>::remaining(a) }
fn reader_position<'a>(a: &quorate_net::Reader<'a>) -> usize { <quorate_net::Reader<'a>>::position(a) }
fn reader_finish<'a>(a: &quorate_net::Reader<'a>) -> Result<(), quorate_net::DecodeError> { <quorate_net::Reader<'a>>::finish(a) }
fn request_header(it: quorate_net::RequestHeader) { let quorate_net::RequestHeader { api_key, api_version, correlation_id, client_id, .. } = it; let _: (i16, i16, i32, Option<quorate_net::wire::Name>,) = (api_key, api_version, correlation_id, client_id,); }
fn request_header_decode_start(a: &mut quorate_net::Reader<'_>) -> Result<quorate_net::RequestHeader, quorate_net::DecodeError> { <quorate_net::RequestHeader>::decode_start(a) }
fn request_header_decode_rest(a: &mut quorate_net::RequestHeader, b: quorate_net::ApiKey, c: &mut quorate_net::Reader<'_>) -> Result<(), quorate_net::DecodeError> { <quorate_net::RequestHeader>::decode_rest(a, b, c) }
fn request_header_encode(a: &quorate_net::RequestHeader, b: quorate_net::ApiKey, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::RequestHeader>::encode(a, b, c) }
fn request_header_traits(it: quorate_net::RequestHeader) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn slot_nowhere(a: quorate_net::ApiKey, b: i16) -> quorate_net::Slot { <quorate_net::Slot>::nowhere(a, b) }
fn slot_api(a: &quorate_net::Slot) -> quorate_net::ApiKey { <quorate_net::Slot>::api(a) }
fn slot_version(a: &quorate_net::Slot) -> i16 { <quorate_net::Slot>::version(a) }
fn slot_traits(it: quorate_net::Slot) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn unsupported_version(it: quorate_net::UnsupportedVersion) { use quorate_net::UnsupportedVersion as It; match it {
    It::NotKnownYet => {}
    It::Api { api } => { let _: (quorate_net::ApiKey,) = (api,); }
    It::Content { api, error } => { let _: (quorate_net::ApiKey, quorate_net::EncodeError,) = (api, error,); }
} }
fn unsupported_version_traits(it: quorate_net::UnsupportedVersion) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn uuid(it: quorate_net::Uuid) { let quorate_net::Uuid(f0) = it; let _: ([u8; 16],) = (f0,); }
fn uuid_zero() { let _: quorate_net::Uuid = <quorate_net::Uuid>::ZERO; }
fn uuid_traits(it: quorate_net::Uuid) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr { it }
fn writer_new() -> quorate_net::Writer { <quorate_net::Writer>::new() }
fn writer_appending_to(a: Vec<u8>) -> quorate_net::Writer { <quorate_net::Writer>::appending_to(a) }
fn writer_as_bytes<'s>(a: &'s quorate_net::Writer) -> &'s [u8] { <quorate_net::Writer>::as_bytes(a) }
fn writer_into_bytes(a: quorate_net::Writer) -> Vec<u8> { <quorate_net::Writer>::into_bytes(a) }
fn writer_len(a: &quorate_net::Writer) -> usize { <quorate_net::Writer>::len(a) }
fn writer_is_empty(a: &quorate_net::Writer) -> bool { <quorate_net::Writer>::is_empty(a) }
fn writer_put(a: &mut quorate_net::Writer, b: &[u8]) { <quorate_net::Writer>::put(a, b) }
fn writer_traits(it: quorate_net::Writer) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn request_error(it: quorate_net::apis::RequestError) { use quorate_net::apis::RequestError as It; match it {
    It::UnknownApi { api_key, kind } => { let _: (i16, quorate_net::ListenerKind,) = (api_key, kind,); }
    It::UnsupportedVersion { api, version } => { let _: (quorate_net::ApiKey, i16,) = (api, version,); }
    It::Header(f0) => { let _: (quorate_net::DecodeError,) = (f0,); }
    It::Body { api, version, error } => { let _: (quorate_net::ApiKey, i16, quorate_net::DecodeError,) = (api, version, error,); }
} }
fn request_error_traits(it: quorate_net::apis::RequestError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn served_api(a: quorate_net::apis::ServedApi) -> (quorate_net::ApiKey, std::ops::RangeInclusive<i16>) { a }
fn api_versions_response(a: quorate_net::ListenerKind, b: i16, c: &quorate_net::wire::api_versions::ApiVersionsRequest) -> quorate_net::wire::api_versions::ApiVersionsResponse { quorate_net::apis::api_versions_response(a, b, c) }
fn api_versions_unsupported(a: quorate_net::ListenerKind) -> quorate_net::wire::api_versions::ApiVersionsResponse { quorate_net::apis::api_versions_unsupported(a) }
fn check_served(a: quorate_net::ListenerKind, b: &quorate_net::RequestHeader) -> Result<quorate_net::ApiKey, quorate_net::apis::RequestError> { quorate_net::apis::check_served(a, b) }
fn decode_request(a: quorate_net::ListenerKind, b: &quorate_net::RequestHeader, c: &bytes::Bytes) -> Result<quorate_net::ApiRequest, quorate_net::apis::RequestError> { quorate_net::apis::decode_request(a, b, c) }
fn with_error(a: &quorate_net::ApiRequest, b: i16, c: quorate_raft::ErrorCode, d: &str) -> Option<quorate_net::ApiResponse> { quorate_net::apis::refusals::with_error(a, b, c, d) }
fn address(it: quorate_net::client::Address) { let quorate_net::client::Address { host, port } = it; let _: (String, u16,) = (host, port,); }
fn address_traits(it: quorate_net::client::Address) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
async fn client_committed_offsets(a: &mut quorate_net::client::Client) -> Result<Vec<(String, quorate_net::wire::offset_fetch::OffsetFetchPartitionResponse)>, quorate_net::client::ClientError> { <quorate_net::client::Client>::committed_offsets(a).await }
async fn client_log_settings(a: &mut quorate_net::client::Client) -> Result<Vec<(String, String)>, quorate_net::client::ClientError> { <quorate_net::client::Client>::log_settings(a).await }
async fn client_change_log_settings(a: &mut quorate_net::client::Client, b: &[(String, Option<String>)]) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::change_log_settings(a, b).await }
async fn client_quorum_info(a: &mut quorate_net::client::Client) -> Result<quorate_net::client::QuorumInfo, quorate_net::client::ClientError> { <quorate_net::client::Client>::quorum_info(a).await }
async fn client_add_voter(a: &mut quorate_net::client::Client, b: quorate_raft::NodeId) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::add_voter(a, b).await }
async fn client_remove_voter(a: &mut quorate_net::client::Client, b: quorate_raft::NodeId) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::remove_voter(a, b).await }
async fn client_upgrade_voters(a: &mut quorate_net::client::Client) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::upgrade_voters(a).await }
async fn client_reassign_voters(a: &mut quorate_net::client::Client, b: Option<&[quorate_raft::NodeId]>) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::reassign_voters(a, b).await }
async fn client_connect(a: &[(String, u16)], b: quorate_net::ListenerKind) -> Result<quorate_net::client::Client, quorate_net::client::ClientError> { <quorate_net::client::Client>::connect(a, b).await }
async fn client_connect_with(a: &[(String, u16)], b: quorate_net::ListenerKind, c: quorate_net::client::ClientOptions) -> Result<quorate_net::client::Client, quorate_net::client::ClientError> { <quorate_net::client::Client>::connect_with(a, b, c).await }
async fn client_connect_searching(a: &[(String, u16)], b: quorate_net::ListenerKind, c: quorate_net::client::ClientOptions, d: quorate_net::client::Search) -> Result<quorate_net::client::Client, quorate_net::client::ClientError> { <quorate_net::client::Client>::connect_searching(a, b, c, d).await }
async fn client_connect_secured(a: &[(String, u16)], b: quorate_net::ListenerKind, c: quorate_net::client::ClientOptions, d: quorate_net::client::Search, e: quorate_net::security::ClientSecurity) -> Result<quorate_net::client::Client, quorate_net::client::ClientError> { <quorate_net::client::Client>::connect_secured(a, b, c, d, e).await }
fn client_leader_address<'s>(a: &'s quorate_net::client::Client) -> Option<&'s quorate_net::client::Address> { <quorate_net::client::Client>::leader_address(a) }
async fn client_produce(a: &mut quorate_net::client::Client, b: bytes::Bytes) -> Result<quorate_net::client::ProduceAck, quorate_net::client::ClientError> { <quorate_net::client::Client>::produce(a, b).await }
async fn client_produce_many(a: &mut quorate_net::client::Client, b: &[bytes::Bytes], c: impl FnMut(usize, quorate_net::client::ProduceAck)) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::produce_many(a, b, c).await }
async fn client_fetch(a: &mut quorate_net::client::Client, b: quorate_raft::Offset, c: i32, d: i32) -> Result<quorate_net::client::FetchResult, quorate_net::client::ClientError> { <quorate_net::client::Client>::fetch(a, b, c, d).await }
async fn client_list_offsets(a: &mut quorate_net::client::Client, b: quorate_net::client::OffsetSpec) -> Result<quorate_raft::Offset, quorate_net::client::ClientError> { <quorate_net::client::Client>::list_offsets(a, b).await }
async fn client_describe_quorum(a: &mut quorate_net::client::Client) -> Result<quorate_net::wire::describe_quorum::DescribeQuorumResponse, quorate_net::client::ClientError> { <quorate_net::client::Client>::describe_quorum(a).await }
async fn client_describe_cluster(a: &mut quorate_net::client::Client) -> Result<quorate_net::wire::describe_cluster::DescribeClusterResponse, quorate_net::client::ClientError> { <quorate_net::client::Client>::describe_cluster(a).await }
async fn client_end_epoch(a: &mut quorate_net::client::Client, b: quorate_raft::NodeId) -> Result<(), quorate_net::client::ClientError> { <quorate_net::client::Client>::end_epoch(a, b).await }
fn client_traits(it: quorate_net::client::Client) -> impl Send + Sync { it }
fn client_error(it: quorate_net::client::ClientError) { use quorate_net::client::ClientError as It; match it {
    It::NoBootstrap => {}
    It::Runtime(f0) => { let _: (std::io::Error,) = (f0,); }
    It::Connect { address, error } => { let _: (quorate_net::client::Address, std::io::Error,) = (address, error,); }
    It::Disconnected { address, error } => { let _: (quorate_net::client::Address, std::io::Error,) = (address, error,); }
    It::Timeout { address, limit } => { let _: (quorate_net::client::Address, std::time::Duration,) = (address, limit,); }
    It::Protocol { address, error } => { let _: (quorate_net::client::Address, quorate_net::OutboundError,) = (address, error,); }
    It::Unsupported { address, error } => { let _: (quorate_net::client::Address, quorate_net::UnsupportedVersion,) = (address, error,); }
    It::Server { address, api, error, message } => { let _: (quorate_net::client::Address, quorate_net::ApiKey, quorate_raft::ErrorCode, Option<String>,) = (address, api, error, message,); }
    It::Incomplete { address, api } => { let _: (quorate_net::client::Address, quorate_net::ApiKey,) = (address, api,); }
    It::NoLeader { address } => { let _: (quorate_net::client::Address,) = (address,); }
    It::NotOnController { api } => { let _: (quorate_net::ApiKey,) = (api,); }
    It::GaveUp { after, last } => { let _: (std::time::Duration, Box<quorate_net::client::ClientError>,) = (after, last,); }
} }
fn client_error_is_retriable(a: &quorate_net::client::ClientError) -> bool { <quorate_net::client::ClientError>::is_retriable(a) }
fn client_error_address<'s>(a: &'s quorate_net::client::ClientError) -> Option<&'s quorate_net::client::Address> { <quorate_net::client::ClientError>::address(a) }
fn client_error_error_code(a: &quorate_net::client::ClientError) -> Option<quorate_raft::ErrorCode> { <quorate_net::client::ClientError>::error_code(a) }
fn client_error_traits(it: quorate_net::client::ClientError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn client_options(it: quorate_net::client::ClientOptions) { let quorate_net::client::ClientOptions { client_id, topic, deadline, answer_timeout, batches_in_flight_max } = it; let _: (String, String, std::time::Duration, std::time::Duration, usize,) = (client_id, topic, deadline, answer_timeout, batches_in_flight_max,); }
fn client_options_traits(it: quorate_net::client::ClientOptions) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn fetch_result(it: quorate_net::client::FetchResult) { let quorate_net::client::FetchResult { records, high_watermark, log_start } = it; let _: (bytes::Bytes, quorate_raft::Offset, quorate_raft::Offset,) = (records, high_watermark, log_start,); }
fn fetch_result_traits(it: quorate_net::client::FetchResult) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_spec(it: quorate_net::client::OffsetSpec) { use quorate_net::client::OffsetSpec as It; match it {
    It::Earliest => {}
    It::FirstSegment => {}
    It::Latest => {}
} }
fn offset_spec_traits(it: quorate_net::client::OffsetSpec) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_ack(it: quorate_net::client::ProduceAck) { let quorate_net::client::ProduceAck { base_offset } = it; let _: (quorate_raft::Offset,) = (base_offset,); }
fn produce_ack_traits(it: quorate_net::client::ProduceAck) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn quorum_info(it: quorate_net::client::QuorumInfo) { let quorate_net::client::QuorumInfo { leader_id, leader_epoch, high_watermark, voters, target_voters, observers, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch, Option<quorate_raft::Offset>, Vec<quorate_net::client::ReplicaInfo>, Vec<quorate_net::client::TargetInfo>, Vec<quorate_net::client::ReplicaInfo>,) = (leader_id, leader_epoch, high_watermark, voters, target_voters, observers,); }
fn quorum_info_traits(it: quorate_net::client::QuorumInfo) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replica_info(it: quorate_net::client::ReplicaInfo) { let quorate_net::client::ReplicaInfo { id, directory_id, log_end_offset, last_fetch_ms, last_caught_up_ms, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, Option<quorate_raft::Offset>, Option<i64>, Option<i64>,) = (id, directory_id, log_end_offset, last_fetch_ms, last_caught_up_ms,); }
fn replica_info_traits(it: quorate_net::client::ReplicaInfo) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn search_lasts(a: &quorate_net::client::Search) -> Option<std::time::Duration> { <quorate_net::client::Search>::lasts(a) }
fn search_answers(a: &quorate_net::client::Search) -> Vec<String> { <quorate_net::client::Search>::answers(a) }
fn search_traits(it: quorate_net::client::Search) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn target_info(it: quorate_net::client::TargetInfo) { let quorate_net::client::TargetInfo { id, directory_id, waits_for, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, Option<quorate_net::client::TargetWait>,) = (id, directory_id, waits_for,); }
fn target_info_traits(it: quorate_net::client::TargetInfo) -> impl Clone + Copy + Eq + From<&'static quorate_net::wire::describe_quorum::DescribedTarget> + PartialEq + Send + Sync + std::fmt::Debug { it }
fn target_wait(it: quorate_net::client::TargetWait) { use quorate_net::client::TargetWait as It; match it {
    It::Silent => {}
    It::Lagging(f0) => { let _: (u64,) = (f0,); }
    It::Unsupported => {}
    _ => {}
} }
fn target_wait_traits(it: quorate_net::client::TargetWait) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn listed(it: quorate_net::client::access::Listed) { let quorate_net::client::access::Listed { lines, .. } = it; let _: (Vec<String>,) = (lines,); }
fn listed_contains(a: &quorate_net::client::access::Listed, b: &String) -> bool { <quorate_net::client::access::Listed>::contains(a, b) }
fn listed_has_hashed(a: &quorate_net::client::access::Listed, b: &str, c: i32) -> bool { <quorate_net::client::access::Listed>::has_hashed(a, b, c) }
fn listed_traits(it: quorate_net::client::access::Listed) -> impl Send + Sync { it }
fn ask(a: &(String, u16), b: &quorate_net::ApiRequest, c: &quorate_net::security::ClientSecurity) -> Result<quorate_net::ApiResponse, quorate_net::security::SecurityError> { quorate_net::client::access::ask(a, b, c) }
fn change_node(a: &(String, u16), b: &quorate_net::security::ClientSecurity, c: &quorate_net::ApiRequest, d: &quorate_net::ApiRequest, e: impl Fn(&quorate_net::client::access::Listed) -> bool) -> Result<(), quorate_net::security::SecurityError> { quorate_net::client::access::change_node(a, b, c, d, e) }
fn exactly(a: &quorate_net::wire::create_acls::AclCreation) -> quorate_net::wire::delete_acls::DeleteAclsFilter { quorate_net::client::access::exactly(a) }
fn list_rules() -> quorate_net::ApiRequest { quorate_net::client::access::list_rules() }
fn list_users() -> quorate_net::ApiRequest { quorate_net::client::access::list_users() }
fn listed_2(a: quorate_net::ApiResponse) -> Result<quorate_net::client::access::Listed, quorate_net::security::SecurityError> { quorate_net::client::access::listed(a) }
fn listed_user(a: &str, b: impl Iterator<Item = quorate_net::security::Hash>) -> String { quorate_net::client::access::listed_user(a, b) }
fn blocking_client_open(a: &str, b: u16, c: &str, d: std::time::Duration) -> std::io::Result<quorate_net::client::blocking_client::BlockingClient> { <quorate_net::client::blocking_client::BlockingClient>::open(a, b, c, d) }
fn blocking_client_open_secured(a: &str, b: u16, c: &str, d: std::time::Duration, e: &quorate_net::security::ClientSecurity) -> std::io::Result<quorate_net::client::blocking_client::BlockingClient> { <quorate_net::client::blocking_client::BlockingClient>::open_secured(a, b, c, d, e) }
fn blocking_client_ask(a: &mut quorate_net::client::blocking_client::BlockingClient, b: &quorate_net::ApiRequest) -> std::io::Result<quorate_net::ApiResponse> { <quorate_net::client::blocking_client::BlockingClient>::ask(a, b) }
fn blocking_client_traits(it: quorate_net::client::blocking_client::BlockingClient) -> impl Send + Sync { it }
fn describe_client_open(a: &quorate_raft::Endpoint, b: std::time::Duration) -> std::io::Result<quorate_net::client::describe_client::DescribeClient> { <quorate_net::client::describe_client::DescribeClient>::open(a, b) }
fn describe_client_open_secured(a: &quorate_raft::Endpoint, b: std::time::Duration, c: &quorate_net::security::ClientSecurity) -> std::io::Result<quorate_net::client::describe_client::DescribeClient> { <quorate_net::client::describe_client::DescribeClient>::open_secured(a, b, c) }
fn describe_client_ask(a: &mut quorate_net::client::describe_client::DescribeClient, b: &str) -> std::io::Result<Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse>> { <quorate_net::client::describe_client::DescribeClient>::ask(a, b) }
fn describe_client_traits(it: quorate_net::client::describe_client::DescribeClient) -> impl Send + Sync { it }
fn leader_client_secured(a: impl Fn() -> quorate_net::security::ClientSecurity + Send + 'static) -> quorate_net::client::describe_client::LeaderClient { <quorate_net::client::describe_client::LeaderClient>::secured(a) }
fn leader_client_ask(a: &mut quorate_net::client::describe_client::LeaderClient, b: &quorate_raft::Endpoint, c: &str, d: std::time::Duration) -> Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse> { <quorate_net::client::describe_client::LeaderClient>::ask(a, b, c, d) }
fn leader_client_traits(it: quorate_net::client::describe_client::LeaderClient) -> impl Default + Send { it }
fn run_3<F: Future>(a: F) -> Result<F::Output, quorate_net::client::ClientError> { quorate_net::client::run::<F>(a) }
fn answer_budget_new(a: usize) -> std::sync::Arc<quorate_net::connection_set::AnswerBudget> { <quorate_net::connection_set::AnswerBudget>::new(a) }
fn answer_budget_used(a: &quorate_net::connection_set::AnswerBudget) -> usize { <quorate_net::connection_set::AnswerBudget>::used(a) }
fn answer_budget_room(a: &quorate_net::connection_set::AnswerBudget) -> quorate_net::connection_set::AnswerRoom { <quorate_net::connection_set::AnswerBudget>::room(a) }
fn answer_budget_charge(a: &quorate_net::connection_set::AnswerBudget, b: &quorate_net::ApiResponse) { <quorate_net::connection_set::AnswerBudget>::charge(a, b) }
fn answer_budget_discharge(a: &quorate_net::connection_set::AnswerBudget, b: &quorate_net::ApiResponse) { <quorate_net::connection_set::AnswerBudget>::discharge(a, b) }
fn answer_budget_traits(it: quorate_net::connection_set::AnswerBudget) -> impl Send + Sync + std::fmt::Debug { it }
fn answer_room(it: quorate_net::connection_set::AnswerRoom) { let quorate_net::connection_set::AnswerRoom { plenty, last } = it; let _: (usize, usize,) = (plenty, last,); }
fn answer_room_take(a: &mut quorate_net::connection_set::AnswerRoom, b: usize) { <quorate_net::connection_set::AnswerRoom>::take(a, b) }
fn answer_room_traits(it: quorate_net::connection_set::AnswerRoom) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn connection_count_new(a: usize) -> std::sync::Arc<quorate_net::connection_set::ConnectionCount> { <quorate_net::connection_set::ConnectionCount>::new(a) }
fn connection_count_traits(it: quorate_net::connection_set::ConnectionCount) -> impl Send + Sync + std::fmt::Debug { it }
fn connection_id_of_number(a: u64) -> quorate_net::connection_set::ConnectionId { <quorate_net::connection_set::ConnectionId>::of_number(a) }
fn connection_id_number(a: quorate_net::connection_set::ConnectionId) -> u64 { <quorate_net::connection_set::ConnectionId>::number(a) }
fn connection_id_traits(it: quorate_net::connection_set::ConnectionId) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn connection_set_take_progress(a: &mut quorate_net::connection_set::ConnectionSet) -> Vec<(quorate_net::connection_set::ConnectionId, usize)> { <quorate_net::connection_set::ConnectionSet>::take_progress(a) }
fn connection_set_send_pieces(a: &mut quorate_net::connection_set::ConnectionSet, b: &mut quorate_ring::Ring) { <quorate_net::connection_set::ConnectionSet>::send_pieces(a, b) }
fn connection_set_new(a: quorate_net::ListenerKind, b: u8, c: Vec<std::sync::Arc<std::os::fd::OwnedFd>>, d: quorate_net::connection_set::SetLimits) -> quorate_net::connection_set::ConnectionSet { <quorate_net::connection_set::ConnectionSet>::new(a, b, c, d) }
fn connection_set_secured(a: quorate_net::connection_set::ConnectionSet, b: Vec<quorate_net::security::Gate>) -> quorate_net::connection_set::ConnectionSet { <quorate_net::connection_set::ConnectionSet>::secured(a, b) }
fn connection_set_stats(a: &quorate_net::connection_set::ConnectionSet) -> quorate_net::connection_set::SetStats { <quorate_net::connection_set::ConnectionSet>::stats(a) }
fn connection_set_open(a: &quorate_net::connection_set::ConnectionSet) -> usize { <quorate_net::connection_set::ConnectionSet>::open(a) }
fn connection_set_request_bytes(a: &quorate_net::connection_set::ConnectionSet) -> usize { <quorate_net::connection_set::ConnectionSet>::request_bytes(a) }
fn connection_set_answer_bytes(a: &quorate_net::connection_set::ConnectionSet) -> usize { <quorate_net::connection_set::ConnectionSet>::answer_bytes(a) }
fn connection_set_next_deadline(a: &quorate_net::connection_set::ConnectionSet) -> Option<quorate_raft::Instant> { <quorate_net::connection_set::ConnectionSet>::next_deadline(a) }
fn connection_set_on_tick(a: &mut quorate_net::connection_set::ConnectionSet, b: &mut quorate_ring::Ring, c: quorate_raft::Instant) { <quorate_net::connection_set::ConnectionSet>::on_tick(a, b, c) }
fn connection_set_on_completion(a: &mut quorate_net::connection_set::ConnectionSet, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: u64, e: quorate_ring::CompletionKind) { <quorate_net::connection_set::ConnectionSet>::on_completion(a, b, c, d, e) }
fn connection_set_has_ready(a: &quorate_net::connection_set::ConnectionSet) -> bool { <quorate_net::connection_set::ConnectionSet>::has_ready(a) }
fn connection_set_waits_for_answers(a: &quorate_net::connection_set::ConnectionSet) -> bool { <quorate_net::connection_set::ConnectionSet>::waits_for_answers(a) }
fn connection_set_next_request(a: &mut quorate_net::connection_set::ConnectionSet) -> Option<(quorate_net::connection_set::Origin, quorate_net::ApiRequest)> { <quorate_net::connection_set::ConnectionSet>::next_request(a) }
fn connection_set_take_abandoned(a: &mut quorate_net::connection_set::ConnectionSet) -> Vec<quorate_net::connection_set::ConnectionId> { <quorate_net::connection_set::ConnectionSet>::take_abandoned(a) }
fn connection_set_respond(a: &mut quorate_net::connection_set::ConnectionSet, b: quorate_net::connection_set::Origin, c: &quorate_net::ApiResponse) { <quorate_net::connection_set::ConnectionSet>::respond(a, b, c) }
fn connection_set_skip(a: &mut quorate_net::connection_set::ConnectionSet, b: quorate_net::connection_set::Origin) { <quorate_net::connection_set::ConnectionSet>::skip(a, b) }
fn connection_set_hang_up(a: &mut quorate_net::connection_set::ConnectionSet, b: quorate_net::connection_set::Origin) { <quorate_net::connection_set::ConnectionSet>::hang_up(a, b) }
fn connection_set_flush(a: &mut quorate_net::connection_set::ConnectionSet, b: &mut quorate_ring::Ring) { <quorate_net::connection_set::ConnectionSet>::flush(a, b) }
fn connection_set_traits(it: quorate_net::connection_set::ConnectionSet) -> impl Send { it }
fn origin(it: quorate_net::connection_set::Origin) { let quorate_net::connection_set::Origin { connection, slot, version, frame_bytes, received } = it; let _: (quorate_net::connection_set::ConnectionId, quorate_net::Slot, i16, usize, quorate_raft::Instant,) = (connection, slot, version, frame_bytes, received,); }
fn origin_weight(a: &quorate_net::connection_set::Origin, b: &quorate_net::ApiRequest) -> usize { <quorate_net::connection_set::Origin>::weight(a, b) }
fn origin_traits(it: quorate_net::connection_set::Origin) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn request_budget_new(a: usize) -> std::sync::Arc<quorate_net::connection_set::RequestBudget> { <quorate_net::connection_set::RequestBudget>::new(a) }
fn request_budget_traits(it: quorate_net::connection_set::RequestBudget) -> impl Send + Sync + std::fmt::Debug { it }
fn share_bytes() -> usize { quorate_net::connection_set::SHARE_BYTES }
fn set_limits(it: quorate_net::connection_set::SetLimits) { let quorate_net::connection_set::SetLimits { connections, requests, answers, idle_ms, connection } = it; let _: (std::sync::Arc<quorate_net::connection_set::ConnectionCount>, std::sync::Arc<quorate_net::connection_set::RequestBudget>, std::sync::Arc<quorate_net::connection_set::AnswerBudget>, u64, quorate_net::Limits,) = (connections, requests, answers, idle_ms, connection,); }
fn set_limits_traits(it: quorate_net::connection_set::SetLimits) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn set_stats(it: quorate_net::connection_set::SetStats) { let quorate_net::connection_set::SetStats { accepted, refused, broken, idle_closed, late_closed, shed } = it; let _: (u64, u64, u64, u64, u64, u64,) = (accepted, refused, broken, idle_closed, late_closed, shed,); }
fn set_stats_traits(it: quorate_net::connection_set::SetStats) -> impl Clone + Copy + Default + Send + Sync + std::fmt::Debug { it }
fn connection_shares(it: quorate_net::connection_set::descriptors::ConnectionShares) { let quorate_net::connection_set::descriptors::ConnectionShares { clients, controllers } = it; let _: (usize, usize,) = (clients, controllers,); }
fn connection_shares_of_process(a: usize) -> quorate_net::connection_set::descriptors::ConnectionShares { <quorate_net::connection_set::descriptors::ConnectionShares>::of_process(a) }
fn connection_shares_traits(it: quorate_net::connection_set::descriptors::ConnectionShares) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn frame_bytes_max() -> usize { quorate_net::frame::FRAME_BYTES_MAX }
fn frame_error(it: quorate_net::frame::FrameError) { use quorate_net::frame::FrameError as It; match it {
    It::Negative { length } => { let _: (i32,) = (length,); }
    It::TooLarge { length, bytes_max } => { let _: (usize, usize,) = (length, bytes_max,); }
} }
fn frame_error_traits(it: quorate_net::frame::FrameError) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn frame_reader_new(a: usize) -> quorate_net::frame::FrameReader { <quorate_net::frame::FrameReader>::new(a) }
fn frame_reader_received(a: &mut quorate_net::frame::FrameReader, b: &[u8]) { <quorate_net::frame::FrameReader>::received(a, b) }
fn frame_reader_next_frame(a: &mut quorate_net::frame::FrameReader) -> Result<Option<bytes::Bytes>, quorate_net::frame::FrameError> { <quorate_net::frame::FrameReader>::next_frame(a) }
fn frame_reader_peek(a: &quorate_net::frame::FrameReader) -> Result<Option<quorate_net::frame::FrameStart>, quorate_net::frame::FrameError> { <quorate_net::frame::FrameReader>::peek(a) }
fn frame_reader_buffered(a: &quorate_net::frame::FrameReader) -> usize { <quorate_net::frame::FrameReader>::buffered(a) }
fn frame_reader_is_empty(a: &quorate_net::frame::FrameReader) -> bool { <quorate_net::frame::FrameReader>::is_empty(a) }
fn frame_reader_traits(it: quorate_net::frame::FrameReader) -> impl Send + Sync + std::fmt::Debug { it }
fn frame_start(it: quorate_net::frame::FrameStart) { let quorate_net::frame::FrameStart { length, first_int16, is_whole } = it; let _: (usize, i16, bool,) = (length, first_int16, is_whole,); }
fn frame_start_traits(it: quorate_net::frame::FrameStart) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn length_size() -> usize { quorate_net::frame::LENGTH_SIZE }
fn write_frame<E>(a: &mut quorate_net::Writer, b: impl FnOnce(&mut quorate_net::Writer) -> Result<(), E>) -> Result<(), E> { quorate_net::frame::write_frame::<E>(a, b) }
fn software_name() -> &'static str { quorate_net::outbound::SOFTWARE_NAME }
fn software_version() -> &'static str { quorate_net::outbound::SOFTWARE_VERSION }
fn peer_event(it: quorate_net::peers::PeerEvent) { use quorate_net::peers::PeerEvent as It; match it {
    It::Response { from, id, response, records } => { let _: (quorate_raft::NodeId, quorate_raft::RequestId, quorate_raft::Response, bytes::Bytes,) = (from, id, response, records,); }
    It::Failed { from, id, failure } => { let _: (quorate_raft::NodeId, quorate_raft::RequestId, quorate_raft::RequestFailure,) = (from, id, failure,); }
    It::Arriving { from, bytes } => { let _: (quorate_raft::NodeId, usize,) = (from, bytes,); }
    It::Met { id, is_quorate } => { let _: (quorate_raft::NodeId, bool,) = (id, is_quorate,); }
    It::ClientEndpoints { from, endpoints } => { let _: (quorate_raft::NodeId, Vec<(quorate_raft::NodeId, quorate_raft::Endpoint)>,) = (from, endpoints,); }
    It::Resolve { endpoint } => { let _: (quorate_raft::Endpoint,) = (endpoint,); }
} }
fn peer_event_traits(it: quorate_net::peers::PeerEvent) -> impl Send + Sync + std::fmt::Debug { it }
fn peers_announce_voter(a: &mut quorate_net::peers::Peers, b: Option<quorate_raft::Epoch>) { <quorate_net::peers::Peers>::announce_voter(a, b) }
fn peers_measure_round_trips(a: &mut quorate_net::peers::Peers) { <quorate_net::peers::Peers>::measure_round_trips(a) }
fn peers_take_round_trip_us(a: &mut quorate_net::peers::Peers) -> Option<u64> { <quorate_net::peers::Peers>::take_round_trip_us(a) }
fn peers_new(a: u8, b: std::sync::Arc<quorate_net::raft_wire::Identity>) -> quorate_net::peers::Peers { <quorate_net::peers::Peers>::new(a, b) }
fn peers_secured(a: quorate_net::peers::Peers, b: std::sync::Arc<quorate_net::security::Guard>) -> quorate_net::peers::Peers { <quorate_net::peers::Peers>::secured(a, b) }
fn peers_know_voters(a: &quorate_net::peers::Peers, b: &[quorate_raft::NodeId]) { <quorate_net::peers::Peers>::know_voters(a, b) }
fn peers_report_to(a: &mut quorate_net::peers::Peers, b: quorate_net::problems::Problems) { <quorate_net::peers::Peers>::report_to(a, b) }
fn peers_count_in(a: &mut quorate_net::peers::Peers, b: std::sync::Arc<quorate_net::peers::Traffic>) { <quorate_net::peers::Peers>::count_in(a, b) }
fn peers_introduce(a: &mut quorate_net::peers::Peers, b: &quorate_raft::Introduction) { <quorate_net::peers::Peers>::introduce(a, b) }
fn peers_take_introductions(a: &mut quorate_net::peers::Peers) -> Vec<(quorate_raft::NodeId, quorate_raft::Introduction)> { <quorate_net::peers::Peers>::take_introductions(a) }
fn peers_set_directory_complete(a: &mut quorate_net::peers::Peers, b: bool) { <quorate_net::peers::Peers>::set_directory_complete(a, b) }
fn peers_take_events(a: &mut quorate_net::peers::Peers, b: &mut Vec<quorate_net::peers::PeerEvent>) { <quorate_net::peers::Peers>::take_events(a, b) }
fn peers_send(a: &mut quorate_net::peers::Peers, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: quorate_raft::Peer, e: quorate_raft::RequestId, f: quorate_raft::Request) { <quorate_net::peers::Peers>::send(a, b, c, d, e, f) }
fn peers_has_events(a: &quorate_net::peers::Peers) -> bool { <quorate_net::peers::Peers>::has_events(a) }
fn peers_on_resolved(a: &mut quorate_net::peers::Peers, b: &mut quorate_ring::Ring, c: &quorate_raft::Endpoint, d: std::io::Result<Vec<std::net::SocketAddr>>) { <quorate_net::peers::Peers>::on_resolved(a, b, c, d) }
fn peers_on_completion(a: &mut quorate_net::peers::Peers, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: u64, e: quorate_ring::CompletionKind) { <quorate_net::peers::Peers>::on_completion(a, b, c, d, e) }
fn peers_flush(a: &mut quorate_net::peers::Peers, b: &mut quorate_ring::Ring, c: quorate_raft::Instant) { <quorate_net::peers::Peers>::flush(a, b, c) }
fn peers_traits(it: quorate_net::peers::Peers) -> impl Send + Sync { it }
fn total_get(a: &quorate_net::peers::Total) -> u64 { <quorate_net::peers::Total>::get(a) }
fn total_traits(it: quorate_net::peers::Total) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn traffic(it: quorate_net::peers::Traffic) { let quorate_net::peers::Traffic { received_bytes, sent_bytes, requests, responses, .. } = it; let _: (quorate_net::peers::Total, quorate_net::peers::Total, quorate_net::peers::Total, quorate_net::peers::Total,) = (received_bytes, sent_bytes, requests, responses,); }
fn traffic_traits(it: quorate_net::peers::Traffic) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn directory_new(a: quorate_raft::NodeId, b: Option<quorate_raft::Endpoint>) -> quorate_net::peers::directory::Directory { <quorate_net::peers::directory::Directory>::new(a, b) }
fn directory_meet(a: &mut quorate_net::peers::directory::Directory, b: quorate_raft::NodeId, c: bool) { <quorate_net::peers::directory::Directory>::meet(a, b, c) }
fn directory_is_kafka(a: &quorate_net::peers::directory::Directory, b: quorate_raft::NodeId) -> bool { <quorate_net::peers::directory::Directory>::is_kafka(a, b) }
fn directory_host_of(a: &quorate_net::peers::directory::Directory, b: quorate_raft::NodeId) -> Option<quorate_raft::NodeId> { <quorate_net::peers::directory::Directory>::host_of(a, b) }
fn directory_learn(a: &mut quorate_net::peers::directory::Directory, b: quorate_raft::NodeId, c: Vec<(quorate_raft::NodeId, quorate_raft::Endpoint)>) { <quorate_net::peers::directory::Directory>::learn(a, b, c) }
fn directory_learn_presence(a: &mut quorate_net::peers::directory::Directory, b: quorate_raft::NodeId, c: &[(quorate_raft::NodeId, quorate_raft::Endpoint)]) { <quorate_net::peers::directory::Directory>::learn_presence(a, b, c) }
fn directory_is_absent(a: &quorate_net::peers::directory::Directory, b: quorate_raft::NodeId) -> bool { <quorate_net::peers::directory::Directory>::is_absent(a, b) }
fn directory_get<'s>(a: &'s quorate_net::peers::directory::Directory, b: quorate_raft::NodeId) -> Option<&'s quorate_raft::Endpoint> { <quorate_net::peers::directory::Directory>::get(a, b) }
fn directory_iter<'s>(a: &'s quorate_net::peers::directory::Directory) -> impl Iterator<Item = (quorate_raft::NodeId, &'s quorate_raft::Endpoint)> { <quorate_net::peers::directory::Directory>::iter(a) }
fn directory_is_complete(a: &quorate_net::peers::directory::Directory, b: &quorate_raft::VoterSet) -> bool { <quorate_net::peers::directory::Directory>::is_complete(a, b) }
fn directory_traits(it: quorate_net::peers::directory::Directory) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn problem(it: quorate_net::problems::Problem) { let quorate_net::problems::Problem { kind, id, address, text } = it; let _: (quorate_net::problems::ProblemKind, quorate_raft::NodeId, String, String,) = (kind, id, address, text,); }
fn problem_traits(it: quorate_net::problems::Problem) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn problem_kind(it: quorate_net::problems::ProblemKind) { use quorate_net::problems::ProblemKind as It; match it {
    It::Unreachable => {}
    It::Refused => {}
    It::DamagedLog => {}
    It::FillingDisk => {}
    It::DifferentRights => {}
} }
fn problem_kind_name(a: quorate_net::problems::ProblemKind) -> &'static str { <quorate_net::problems::ProblemKind>::name(a) }
fn problem_kind_traits(it: quorate_net::problems::ProblemKind) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug { it }
fn problems_report(a: &quorate_net::problems::Problems, b: quorate_raft::Instant, c: quorate_net::problems::Problem) { <quorate_net::problems::Problems>::report(a, b, c) }
fn problems_resolve(a: &quorate_net::problems::Problems, b: quorate_net::problems::ProblemKind, c: quorate_raft::NodeId) { <quorate_net::problems::Problems>::resolve(a, b, c) }
fn problems_current(a: &quorate_net::problems::Problems, b: quorate_raft::Instant) -> Vec<quorate_net::problems::Problem> { <quorate_net::problems::Problems>::current(a, b) }
fn problems_traits(it: quorate_net::problems::Problems) -> impl Clone + Default + Send + Sync { it }
fn describe(a: &str, b: quorate_raft::NodeId, c: &str, d: &str) -> String { quorate_net::problems::describe(a, b, c, d) }
fn problem_2(a: &quorate_raft::RefusedPeer, b: &quorate_raft::VoterSet) -> quorate_net::problems::Problem { quorate_net::problems::refused::problem(a, b) }
fn cluster_from_quorum() -> &'static str { quorate_net::raft_wire::CLUSTER_FROM_QUORUM }
fn endpoint_type_broker() -> i8 { quorate_net::raft_wire::ENDPOINT_TYPE_BROKER }
fn endpoint_type_controller() -> i8 { quorate_net::raft_wire::ENDPOINT_TYPE_CONTROLLER }
fn from_wire(it: quorate_net::raft_wire::FromWire) { use quorate_net::raft_wire::FromWire as It; match it {
    It::Raft(f0) => { let _: (quorate_raft::Request,) = (f0,); }
    It::Refused(f0) => { let _: (quorate_net::ApiResponse,) = (f0,); }
    It::Other(f0) => { let _: (quorate_net::ApiRequest,) = (f0,); }
} }
fn from_wire_traits(it: quorate_net::raft_wire::FromWire) -> impl PartialEq + Send + Sync + std::fmt::Debug { it }
fn identity(it: quorate_net::raft_wire::Identity) { let quorate_net::raft_wire::Identity { node_id, directory_id, cluster_id, cluster_id_strict, topic_name, topic_id, listener_name, voters } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, String, bool, String, [u8; 16], String, quorate_raft::VoterSet,) = (node_id, directory_id, cluster_id, cluster_id_strict, topic_name, topic_id, listener_name, voters,); }
fn identity_known_cluster_id<'s>(a: &'s quorate_net::raft_wire::Identity) -> Option<&'s str> { <quorate_net::raft_wire::Identity>::known_cluster_id(a) }
fn identity_is_other_cluster(a: &quorate_net::raft_wire::Identity, b: &str) -> bool { <quorate_net::raft_wire::Identity>::is_other_cluster(a, b) }
fn identity_traits(it: quorate_net::raft_wire::Identity) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn client_endpoints(a: &quorate_net::wire::describe_cluster::DescribeClusterResponse) -> Vec<(quorate_raft::NodeId, quorate_raft::Endpoint)> { quorate_net::raft_wire::client_endpoints(a) }
fn process_from_wire(a: &[quorate_net::wire::api_versions::PeerProcess]) -> Option<quorate_raft::Introduction> { quorate_net::raft_wire::process_from_wire(a) }
fn process_to_wire(a: &quorate_raft::Introduction) -> quorate_net::wire::api_versions::PeerProcess { quorate_net::raft_wire::process_to_wire(a) }
fn repair_request(a: &quorate_net::raft_wire::Identity, b: quorate_raft::Offset) -> quorate_net::ApiRequest { quorate_net::raft_wire::repair_request(a, b) }
fn repairs(a: &quorate_net::wire::fetch::FetchRequest) -> bool { quorate_net::raft_wire::repairs(a) }
fn request_from_wire(a: &quorate_net::raft_wire::Identity, b: quorate_net::ApiRequest) -> quorate_net::raft_wire::FromWire { quorate_net::raft_wire::request_from_wire(a, b) }
fn request_to_wire(a: &quorate_net::raft_wire::Identity, b: &quorate_raft::Peer, c: &quorate_raft::Request) -> quorate_net::ApiRequest { quorate_net::raft_wire::request_to_wire(a, b, c) }
fn response_from_wire(a: quorate_net::ApiResponse) -> Option<(quorate_raft::Response, bytes::Bytes)> { quorate_net::raft_wire::response_from_wire(a) }
fn response_to_wire(a: &quorate_net::raft_wire::Identity, b: i16, c: quorate_raft::Response, d: Vec<bytes::Bytes>) -> quorate_net::ApiResponse { quorate_net::raft_wire::response_to_wire(a, b, c, d) }
fn say_worked(a: &mut quorate_net::ApiRequest, b: u64) { quorate_net::raft_wire::say_worked(a, b) }
fn worked_us(a: &quorate_net::ApiRequest) -> Option<u64> { quorate_net::raft_wire::worked_us(a) }
fn account_new(a: quorate_net::security::Mechanism, b: &str, c: &str) -> quorate_net::security::Account { <quorate_net::security::Account>::new(a, b, c) }
fn account_traits(it: quorate_net::security::Account) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn change(it: quorate_net::security::Change) { use quorate_net::security::Change as It; match it {
    It::Users(f0) => { let _: (Vec<quorate_net::security::UserChange>,) = (f0,); }
    It::Rules(f0, f1) => { let _: (Vec<quorate_net::security::Rule>, Vec<quorate_net::security::Rule>,) = (f0, f1,); }
} }
fn change_traits(it: quorate_net::security::Change) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn channel_is_encrypted(a: &quorate_net::security::Channel) -> bool { <quorate_net::security::Channel>::is_encrypted(a) }
fn channel_is_open(a: &quorate_net::security::Channel) -> bool { <quorate_net::security::Channel>::is_open(a) }
fn channel_received(a: &mut quorate_net::security::Channel, b: &[u8], c: &mut impl quorate_net::security::Speaker) -> Result<(), quorate_net::security::SecurityError> { <quorate_net::security::Channel>::received(a, b, c) }
fn channel_take_output(a: &mut quorate_net::security::Channel, b: &mut impl quorate_net::security::Speaker) -> Option<Vec<u8>> { <quorate_net::security::Channel>::take_output(a, b) }
fn channel_recycle(a: &mut quorate_net::security::Channel, b: Vec<u8>, c: &mut impl quorate_net::security::Speaker) { <quorate_net::security::Channel>::recycle(a, b, c) }
fn channel_traits(it: quorate_net::security::Channel) -> impl Default + Send + Sync { it }
fn client_login_mechanism(a: &quorate_net::security::ClientLogin) -> &'static str { <quorate_net::security::ClientLogin>::mechanism(a) }
fn client_login_first(a: &quorate_net::security::ClientLogin) -> Vec<u8> { <quorate_net::security::ClientLogin>::first(a) }
fn client_login_on_message(a: &mut quorate_net::security::ClientLogin, b: &[u8]) -> Result<Option<Vec<u8>>, quorate_net::security::SecurityError> { <quorate_net::security::ClientLogin>::on_message(a, b) }
fn client_login_traits(it: quorate_net::security::ClientLogin) -> impl Send + Sync + std::fmt::Debug { it }
fn client_security_from_file(a: &std::path::Path) -> Result<quorate_net::security::ClientSecurity, quorate_net::security::SecurityError> { <quorate_net::security::ClientSecurity>::from_file(a) }
fn client_security_from_settings(a: &quorate_net::security::Lookup<'_>, b: &quorate_net::security::Files) -> Result<quorate_net::security::ClientSecurity, quorate_net::security::SecurityError> { <quorate_net::security::ClientSecurity>::from_settings(a, b) }
fn client_security_plain(a: &quorate_net::security::ClientSecurity) -> Option<quorate_net::security::ClientSecurity> { <quorate_net::security::ClientSecurity>::plain(a) }
fn client_security_user<'s>(a: &'s quorate_net::security::ClientSecurity) -> Option<&'s str> { <quorate_net::security::ClientSecurity>::user(a) }
fn client_security_channel(a: &quorate_net::security::ClientSecurity, b: &str) -> Result<quorate_net::security::Channel, quorate_net::security::SecurityError> { <quorate_net::security::ClientSecurity>::channel(a, b) }
fn client_security_login(a: &quorate_net::security::ClientSecurity) -> Option<quorate_net::security::ClientLogin> { <quorate_net::security::ClientSecurity>::login(a) }
fn client_security_traits(it: quorate_net::security::ClientSecurity) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn credential_of_password(a: quorate_net::security::Hash, b: &str) -> quorate_net::security::Credential { <quorate_net::security::Credential>::of_password(a, b) }
fn credential_of_salted(a: quorate_net::security::Hash, b: &[u8], c: &[u8], d: u32) -> quorate_net::security::Credential { <quorate_net::security::Credential>::of_salted(a, b, c, d) }
fn credential_parse(a: &str) -> Option<quorate_net::security::Credential> { <quorate_net::security::Credential>::parse(a) }
fn credential_iterations(a: &quorate_net::security::Credential) -> u32 { <quorate_net::security::Credential>::iterations(a) }
fn credential_fits(a: &quorate_net::security::Credential, b: quorate_net::security::Hash, c: &str) -> bool { <quorate_net::security::Credential>::fits(a, b, c) }
fn credential_traits(it: quorate_net::security::Credential) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn files_bytes(a: &quorate_net::security::Files, b: &std::path::Path) -> Result<Vec<u8>, quorate_net::security::SecurityError> { <quorate_net::security::Files>::bytes(a, b) }
fn files_text(a: &quorate_net::security::Files, b: &std::path::Path) -> Result<String, quorate_net::security::SecurityError> { <quorate_net::security::Files>::text(a, b) }
fn files_text_if_any(a: &quorate_net::security::Files, b: &std::path::Path) -> Result<Option<String>, quorate_net::security::SecurityError> { <quorate_net::security::Files>::text_if_any(a, b) }
fn files_traits(it: quorate_net::security::Files) -> impl Default + Send + std::fmt::Debug { it }
fn gate_listener<'s>(a: &'s quorate_net::security::Gate) -> &'s quorate_net::security::ListenerSettings { <quorate_net::security::Gate>::listener(a) }
fn gate_traits(it: quorate_net::security::Gate) -> impl Clone + Send + Sync { it }
fn guard_open(a: quorate_net::security::NodeSettings, b: quorate_net::problems::Problems) -> Result<std::sync::Arc<quorate_net::security::Guard>, quorate_net::security::SecurityError> { <quorate_net::security::Guard>::open(a, b) }
fn guard_gates(a: &std::sync::Arc<quorate_net::security::Guard>, b: quorate_net::ListenerKind) -> Vec<quorate_net::security::Gate> { <quorate_net::security::Guard>::gates(a, b) }
fn guard_peers(a: &quorate_net::security::Guard) -> quorate_net::security::ClientSecurity { <quorate_net::security::Guard>::peers(a) }
fn guard_days_left(a: &quorate_net::security::Guard, b: i64) -> Vec<(String, i64)> { <quorate_net::security::Guard>::days_left(a, b) }
fn guard_checksum(a: &quorate_net::security::Guard) -> i64 { <quorate_net::security::Guard>::checksum(a) }
fn guard_own_listeners(a: &quorate_net::security::Guard) -> Vec<quorate_net::wire::LeaderEndpoint> { <quorate_net::security::Guard>::own_listeners(a) }
fn guard_listeners_of(a: &quorate_net::security::Guard, b: quorate_raft::NodeId) -> Vec<quorate_net::wire::LeaderEndpoint> { <quorate_net::security::Guard>::listeners_of(a, b) }
fn guard_learn(a: &quorate_net::security::Guard, b: quorate_raft::NodeId, c: &[quorate_net::wire::LeaderEndpoint], d: bool) { <quorate_net::security::Guard>::learn(a, b, c, d) }
fn guard_know_voters(a: &quorate_net::security::Guard, b: impl Iterator<Item = quorate_raft::NodeId>) { <quorate_net::security::Guard>::know_voters(a, b) }
fn guard_compare(a: &quorate_net::security::Guard, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: &str, e: i64) { <quorate_net::security::Guard>::compare(a, b, c, d, e) }
fn guard_traits(it: quorate_net::security::Guard) -> impl Send + Sync { it }
fn hash(it: quorate_net::security::Hash) { use quorate_net::security::Hash as It; match it {
    It::Sha256 => {}
    It::Sha512 => {}
} }
fn hash_all() { let _: [quorate_net::security::Hash; 2] = <quorate_net::security::Hash>::ALL; }
fn hash_mechanism(a: quorate_net::security::Hash) -> &'static str { <quorate_net::security::Hash>::mechanism(a) }
fn hash_code(a: quorate_net::security::Hash) -> i8 { <quorate_net::security::Hash>::code(a) }
fn hash_salted(a: quorate_net::security::Hash, b: &str, c: &[u8], d: u32) -> Vec<u8> { <quorate_net::security::Hash>::salted(a, b, c, d) }
fn hash_traits(it: quorate_net::security::Hash) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn iterations() -> u32 { quorate_net::security::ITERATIONS }
fn keeper_new(a: std::sync::Arc<quorate_net::security::Guard>) -> quorate_net::security::Keeper { <quorate_net::security::Keeper>::new(a) }
fn keeper_turn(a: &mut quorate_net::security::Keeper, b: impl Fn() -> bool) { <quorate_net::security::Keeper>::turn(a, b) }
fn keeper_traits(it: quorate_net::security::Keeper) -> impl Send { it }
fn login_keys() -> &'static [&'static str] { quorate_net::security::LOGIN_KEYS }
fn listener_settings(it: quorate_net::security::ListenerSettings) { let quorate_net::security::ListenerSettings { name, kind, protocol, advertised } = it; let _: (String, quorate_net::ListenerKind, quorate_net::security::Protocol, quorate_raft::Endpoint,) = (name, kind, protocol, advertised,); }
fn listener_settings_traits(it: quorate_net::security::ListenerSettings) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn login_count(a: &quorate_net::security::Login) -> u32 { <quorate_net::security::Login>::count(a) }
fn login_user<'s>(a: &'s quorate_net::security::Login) -> Option<&'s str> { <quorate_net::security::Login>::user(a) }
fn login_is_bare(a: &quorate_net::security::Login) -> bool { <quorate_net::security::Login>::is_bare(a) }
fn login_lifetime_ms(a: &quorate_net::security::Login) -> u64 { <quorate_net::security::Login>::lifetime_ms(a) }
fn login_mechanisms(a: &quorate_net::security::Login) -> Vec<String> { <quorate_net::security::Login>::mechanisms(a) }
fn login_choose(a: &mut quorate_net::security::Login, b: &str, c: i16) -> Result<(), quorate_raft::ErrorCode> { <quorate_net::security::Login>::choose(a, b, c) }
fn login_on_message(a: &mut quorate_net::security::Login, b: &[u8]) -> Result<quorate_net::security::LoginAnswer, quorate_net::security::SecurityError> { <quorate_net::security::Login>::on_message(a, b) }
fn login_traits(it: quorate_net::security::Login) -> impl Send + std::fmt::Debug { it }
fn login_answer(it: quorate_net::security::LoginAnswer) { let quorate_net::security::LoginAnswer { message, lifetime_ms } = it; let _: (Vec<u8>, u64,) = (message, lifetime_ms,); }
fn login_answer_traits(it: quorate_net::security::LoginAnswer) -> impl Send + Sync { it }
fn mechanism(it: quorate_net::security::Mechanism) { use quorate_net::security::Mechanism as It; match it {
    It::Scram(f0) => { let _: (quorate_net::security::Hash,) = (f0,); }
    It::Plain => {}
} }
fn mechanism_all() { let _: [quorate_net::security::Mechanism; 3] = <quorate_net::security::Mechanism>::ALL; }
fn mechanism_name(a: quorate_net::security::Mechanism) -> &'static str { <quorate_net::security::Mechanism>::name(a) }
fn mechanism_find(a: &str) -> Option<quorate_net::security::Mechanism> { <quorate_net::security::Mechanism>::find(a) }
fn mechanism_traits(it: quorate_net::security::Mechanism) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn node_settings(it: quorate_net::security::NodeSettings) { let quorate_net::security::NodeSettings { node_id, topic, listeners, values, users_file, rules_file, super_users, allows_without_rule, takes_plain_peers } = it; let _: (quorate_raft::NodeId, String, Vec<quorate_net::security::ListenerSettings>, std::collections::BTreeMap<String, String>, std::path::PathBuf, Option<std::path::PathBuf>, Vec<String>, bool, bool,) = (node_id, topic, listeners, values, users_file, rules_file, super_users, allows_without_rule, takes_plain_peers,); }
fn node_settings_value(a: &quorate_net::security::NodeSettings, b: &str, c: &str) -> Option<String> { <quorate_net::security::NodeSettings>::value(a, b, c) }
fn node_settings_has_login(a: &quorate_net::security::NodeSettings) -> bool { <quorate_net::security::NodeSettings>::has_login(a) }
fn node_settings_is_secured(a: &quorate_net::security::NodeSettings) -> bool { <quorate_net::security::NodeSettings>::is_secured(a) }
fn node_settings_raft_listener<'s>(a: &'s quorate_net::security::NodeSettings) -> Option<&'s quorate_net::security::ListenerSettings> { <quorate_net::security::NodeSettings>::raft_listener(a) }
fn node_settings_traits(it: quorate_net::security::NodeSettings) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn operation(it: quorate_net::security::Operation) { use quorate_net::security::Operation as It; match it {
    It::All => {}
    It::Read => {}
    It::Write => {}
    It::Create => {}
    It::Delete => {}
    It::Alter => {}
    It::Describe => {}
    It::ClusterAction => {}
    It::DescribeConfigs => {}
    It::AlterConfigs => {}
    It::IdempotentWrite => {}
} }
fn operation_name(a: quorate_net::security::Operation) -> &'static str { <quorate_net::security::Operation>::name(a) }
fn operation_of_code(a: i8) -> Option<quorate_net::security::Operation> { <quorate_net::security::Operation>::of_code(a) }
fn operation_traits(it: quorate_net::security::Operation) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug { it }
fn pattern(it: quorate_net::security::Pattern) { use quorate_net::security::Pattern as It; match it {
    It::Cluster => {}
    It::Topic(f0) => { let _: (String,) = (f0,); }
    It::Prefix(f0) => { let _: (String,) = (f0,); }
} }
fn pattern_traits(it: quorate_net::security::Pattern) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn protocol(it: quorate_net::security::Protocol) { use quorate_net::security::Protocol as It; match it {
    It::Plaintext => {}
    It::Ssl => {}
    It::SaslPlaintext => {}
    It::SaslSsl => {}
} }
fn protocol_find(a: &str) -> Option<quorate_net::security::Protocol> { <quorate_net::security::Protocol>::find(a) }
fn protocol_is_encrypted(a: quorate_net::security::Protocol) -> bool { <quorate_net::security::Protocol>::is_encrypted(a) }
fn protocol_has_login(a: quorate_net::security::Protocol) -> bool { <quorate_net::security::Protocol>::has_login(a) }
fn protocol_traits(it: quorate_net::security::Protocol) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn resource(it: quorate_net::security::Resource) { use quorate_net::security::Resource as It; match it {
    It::Cluster => {}
    It::Topic => {}
} }
fn resource_traits(it: quorate_net::security::Resource) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug { it }
fn rights_all() { let _: quorate_net::security::Rights = <quorate_net::security::Rights>::ALL; }
fn rights_has(a: quorate_net::security::Rights, b: quorate_net::security::Resource, c: quorate_net::security::Operation) -> bool { <quorate_net::security::Rights>::has(a, b, c) }
fn rights_traits(it: quorate_net::security::Rights) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn rule(it: quorate_net::security::Rule) { let quorate_net::security::Rule { is_deny, operation, pattern, host, principal } = it; let _: (bool, quorate_net::security::Operation, quorate_net::security::Pattern, Option<std::net::IpAddr>, String,) = (is_deny, operation, pattern, host, principal,); }
fn rule_from_wire(a: &quorate_net::wire::create_acls::AclCreation) -> Result<quorate_net::security::Rule, quorate_net::security::SecurityError> { <quorate_net::security::Rule>::from_wire(a) }
fn rule_to_wire(a: &quorate_net::security::Rule) -> quorate_net::wire::create_acls::AclCreation { <quorate_net::security::Rule>::to_wire(a) }
fn rule_traits(it: quorate_net::security::Rule) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn rules(it: quorate_net::security::Rules) { let quorate_net::security::Rules { rules, super_users, allows_without_rule, topic } = it; let _: (Vec<quorate_net::security::Rule>, Vec<String>, bool, String,) = (rules, super_users, allows_without_rule, topic,); }
fn rules_rights(a: &quorate_net::security::Rules, b: &str, c: std::net::IpAddr) -> quorate_net::security::Rights { <quorate_net::security::Rules>::rights(a, b, c) }
fn rules_traits(it: quorate_net::security::Rules) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn store_keys() -> &'static [&'static str] { quorate_net::security::STORE_KEYS }
fn security_error_new(a: impl Into<String>) -> quorate_net::security::SecurityError { <quorate_net::security::SecurityError>::new(a) }
fn security_error_at(a: &quorate_net::security::SecurityError, b: impl std::fmt::Display) -> quorate_net::security::SecurityError { <quorate_net::security::SecurityError>::at(a, b) }
fn security_error_traits(it: quorate_net::security::SecurityError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
#[derive(Clone, Debug)] struct OwnSpeaker;
impl quorate_net::security::Speaker for OwnSpeaker {
    fn received(self: &mut Self, _: &[u8]) { unreachable!() }
    fn take_output(self: &mut Self) -> Option<Vec<u8>> { unreachable!() }
    fn recycle(self: &mut Self, _: Vec<u8>) { unreachable!() }
}
fn speaker_received<Own: quorate_net::security::Speaker>(a: &mut Own, b: &[u8]) { Own::received(a, b) }
fn speaker_take_output<Own: quorate_net::security::Speaker>(a: &mut Own) -> Option<Vec<u8>> { Own::take_output(a) }
fn speaker_recycle<Own: quorate_net::security::Speaker>(a: &mut Own, b: Vec<u8>) { Own::recycle(a, b) }
fn user_change(it: quorate_net::security::UserChange) { use quorate_net::security::UserChange as It; match it {
    It::Set(f0, f1, f2) => { let _: (String, quorate_net::security::Hash, quorate_net::security::Credential,) = (f0, f1, f2,); }
    It::Remove(f0, f1) => { let _: (String, quorate_net::security::Hash,) = (f0, f1,); }
} }
fn user_change_traits(it: quorate_net::security::UserChange) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn users_parse(a: &str) -> Result<quorate_net::security::Users, quorate_net::security::SecurityError> { <quorate_net::security::Users>::parse(a) }
fn users_get<'s>(a: &'s quorate_net::security::Users, b: &str, c: quorate_net::security::Hash) -> Option<&'s quorate_net::security::Credential> { <quorate_net::security::Users>::get(a, b, c) }
fn users_fits(a: &quorate_net::security::Users, b: &str, c: &str) -> bool { <quorate_net::security::Users>::fits(a, b, c) }
fn users_iter<'s>(a: &'s quorate_net::security::Users) -> impl Iterator<Item = (&'s str, &'s std::collections::BTreeMap<quorate_net::security::Hash, quorate_net::security::Credential>)> { <quorate_net::security::Users>::iter(a) }
fn users_traits(it: quorate_net::security::Users) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn verdict(it: quorate_net::security::Verdict) { use quorate_net::security::Verdict as It; match it {
    It::Pass => {}
    It::Answer(f0) => { let _: (Box<quorate_net::ApiResponse>,) = (f0,); }
    It::HangUp(f0) => { let _: (Option<quorate_net::security::SecurityError>,) = (f0,); }
} }
fn verdict_traits(it: quorate_net::security::Verdict) -> impl Send + Sync + std::fmt::Debug { it }
fn visitor(it: quorate_net::security::Visitor) { let quorate_net::security::Visitor { channel, .. } = it; let _: (quorate_net::security::Channel,) = (channel,); }
fn visitor_enter(a: &quorate_net::security::Gate, b: std::net::IpAddr) -> Result<(quorate_net::security::Visitor, Option<quorate_net::security::Login>), quorate_net::security::SecurityError> { <quorate_net::security::Visitor>::enter(a, b) }
fn visitor_judge(a: &mut quorate_net::security::Visitor, b: quorate_raft::Instant, c: Option<&quorate_net::security::Login>, d: &mut quorate_net::ApiRequest, e: i16) -> quorate_net::security::Verdict { <quorate_net::security::Visitor>::judge(a, b, c, d, e) }
fn visitor_note_login(a: &mut quorate_net::security::Visitor, b: quorate_raft::Instant, c: Option<&quorate_net::security::Login>) { <quorate_net::security::Visitor>::note_login(a, b, c) }
fn visitor_is_excused(a: &quorate_net::security::Visitor) -> bool { <quorate_net::security::Visitor>::is_excused(a) }
fn visitor_edit<'a>(a: &quorate_net::security::Visitor, b: &'a quorate_net::ApiResponse) -> std::borrow::Cow<'a, quorate_net::ApiResponse> { <quorate_net::security::Visitor>::edit(a, b) }
fn visitor_traits(it: quorate_net::security::Visitor) -> impl Default + Send + Sync { it }
fn answer_without_security(a: &quorate_net::ApiRequest) -> quorate_net::ApiResponse { quorate_net::security::answer_without_security(a) }
fn change_file(a: &std::path::Path, b: &quorate_net::security::Change) -> Result<(), quorate_net::security::SecurityError> { quorate_net::security::change_file(a, b) }
fn parse_rules(a: &str) -> Result<Vec<quorate_net::security::Rule>, quorate_net::security::SecurityError> { quorate_net::security::parse_rules(a) }
fn properties_error(it: quorate_net::security::properties::PropertiesError) { use quorate_net::security::properties::PropertiesError as It; match it {
    It::BadUnicodeEscape { line } => { let _: (usize,) = (line,); }
    It::EmptyKey { line } => { let _: (usize,) = (line,); }
    It::DuplicateKey { key, first_line, line } => { let _: (String, usize, usize,) = (key, first_line, line,); }
} }
fn properties_error_line(a: &quorate_net::security::properties::PropertiesError) -> usize { <quorate_net::security::properties::PropertiesError>::line(a) }
fn properties_error_traits(it: quorate_net::security::properties::PropertiesError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn property(it: quorate_net::security::properties::Property) { let quorate_net::security::properties::Property { key, value, line } = it; let _: (String, String, usize,) = (key, value, line,); }
fn property_traits(it: quorate_net::security::properties::Property) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn entries(a: &str) -> impl Iterator<Item = Result<quorate_net::security::properties::Property, quorate_net::security::properties::PropertiesError>> { quorate_net::security::properties::entries(a) }
fn parse(a: &str) -> Result<Vec<quorate_net::security::properties::Property>, quorate_net::security::properties::PropertiesError> { quorate_net::security::properties::parse(a) }
fn write_2(a: &[&str], b: &[(&str, &str)]) -> String { quorate_net::security::properties::write(a, b) }
fn random_2<const N: usize>() -> [u8; N] { quorate_net::security::random::<N>() }
fn text_of(a: &[u8]) -> String { quorate_net::security::text_of(a) }
fn user_name(a: &str) -> Result<String, quorate_net::security::SecurityError> { quorate_net::security::user_name(a) }
fn with_home(a: &std::path::Path) -> std::path::PathBuf { quorate_net::security::with_home(a) }
const fn throttle_new(a: u32, b: u64) -> quorate_net::throttle::Throttle { <quorate_net::throttle::Throttle>::new(a, b) }
fn throttle_admit(a: &mut quorate_net::throttle::Throttle, b: quorate_raft::Instant) -> Option<u64> { <quorate_net::throttle::Throttle>::admit(a, b) }
fn throttle_traits(it: quorate_net::throttle::Throttle) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn broker_endpoint(it: quorate_net::wire::BrokerEndpoint) { let quorate_net::wire::BrokerEndpoint { node_id, host, port, rack, .. } = it; let _: (quorate_raft::NodeId, String, i32, Option<String>,) = (node_id, host, port, rack,); }
fn broker_endpoint_traits(it: quorate_net::wire::BrokerEndpoint) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn elements_max() -> usize { quorate_net::wire::ELEMENTS_MAX }
fn leader_endpoint(it: quorate_net::wire::LeaderEndpoint) { let quorate_net::wire::LeaderEndpoint { name, host, port, .. } = it; let _: (String, String, u16,) = (name, host, port,); }
fn leader_endpoint_traits(it: quorate_net::wire::LeaderEndpoint) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn leader_id_and_epoch(it: quorate_net::wire::LeaderIdAndEpoch) { let quorate_net::wire::LeaderIdAndEpoch { leader_id, leader_epoch, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch,) = (leader_id, leader_epoch,); }
fn leader_id_and_epoch_traits(it: quorate_net::wire::LeaderIdAndEpoch) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn name(a: quorate_net::wire::Name) -> compact_str::CompactString { a }
fn node_endpoint(it: quorate_net::wire::NodeEndpoint) { let quorate_net::wire::NodeEndpoint { node_id, host, port, .. } = it; let _: (quorate_raft::NodeId, String, u16,) = (node_id, host, port,); }
fn node_endpoint_traits(it: quorate_net::wire::NodeEndpoint) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn response_header(it: quorate_net::wire::ResponseHeader) { let quorate_net::wire::ResponseHeader { correlation_id, .. } = it; let _: (i32,) = (correlation_id,); }
fn response_header_decode(a: quorate_net::ApiKey, b: i16, c: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::ResponseHeader, quorate_net::DecodeError> { <quorate_net::wire::ResponseHeader>::decode(a, b, c) }
fn response_header_encode(a: quorate_net::wire::ResponseHeader, b: quorate_net::ApiKey, c: i16, d: &mut quorate_net::Writer) { <quorate_net::wire::ResponseHeader>::encode(a, b, c, d) }
fn response_header_traits(it: quorate_net::wire::ResponseHeader) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn target_error(it: quorate_net::wire::TargetError) { let quorate_net::wire::TargetError { voter_id, error_code, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::ErrorCode,) = (voter_id, error_code,); }
fn target_error_traits(it: quorate_net::wire::TargetError) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn add_raft_voter_request(it: quorate_net::wire::add_raft_voter::AddRaftVoterRequest) { let quorate_net::wire::add_raft_voter::AddRaftVoterRequest { cluster_id, timeout_ms, voter_id, voter_directory_id, listeners, ack_when_committed, .. } = it; let _: (Option<String>, i32, quorate_raft::NodeId, quorate_raft::DirectoryId, Vec<quorate_net::wire::LeaderEndpoint>, bool,) = (cluster_id, timeout_ms, voter_id, voter_directory_id, listeners, ack_when_committed,); }
fn add_raft_voter_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::add_raft_voter::AddRaftVoterRequest, quorate_net::DecodeError> { <quorate_net::wire::add_raft_voter::AddRaftVoterRequest>::decode(a, b) }
fn add_raft_voter_request_encode(a: &quorate_net::wire::add_raft_voter::AddRaftVoterRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::add_raft_voter::AddRaftVoterRequest>::encode(a, b, c) }
fn add_raft_voter_request_traits(it: quorate_net::wire::add_raft_voter::AddRaftVoterRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn add_raft_voter_response(it: quorate_net::wire::add_raft_voter::AddRaftVoterResponse) { let quorate_net::wire::add_raft_voter::AddRaftVoterResponse { throttle_time_ms, error_code, error_message, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>,) = (throttle_time_ms, error_code, error_message,); }
fn add_raft_voter_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::add_raft_voter::AddRaftVoterResponse, quorate_net::DecodeError> { <quorate_net::wire::add_raft_voter::AddRaftVoterResponse>::decode(a, b) }
fn add_raft_voter_response_encode(a: &quorate_net::wire::add_raft_voter::AddRaftVoterResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::add_raft_voter::AddRaftVoterResponse>::encode(a, b, c) }
fn add_raft_voter_response_traits(it: quorate_net::wire::add_raft_voter::AddRaftVoterResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn alter_configs_request(it: quorate_net::wire::alter_configs::AlterConfigsRequest) { let quorate_net::wire::alter_configs::AlterConfigsRequest { resources, validate_only, .. } = it; let _: (Vec<quorate_net::wire::alter_configs::ReplacedResource>, bool,) = (resources, validate_only,); }
fn alter_configs_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_configs::AlterConfigsRequest, quorate_net::DecodeError> { <quorate_net::wire::alter_configs::AlterConfigsRequest>::decode(a, b) }
fn alter_configs_request_encode(a: &quorate_net::wire::alter_configs::AlterConfigsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_configs::AlterConfigsRequest>::encode(a, b, c) }
fn alter_configs_request_traits(it: quorate_net::wire::alter_configs::AlterConfigsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn alter_configs_response(it: quorate_net::wire::alter_configs::AlterConfigsResponse) { let quorate_net::wire::alter_configs::AlterConfigsResponse { throttle_time_ms, responses, .. } = it; let _: (i32, Vec<quorate_net::wire::incremental_alter_configs::AlteredResourceResponse>,) = (throttle_time_ms, responses,); }
fn alter_configs_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_configs::AlterConfigsResponse, quorate_net::DecodeError> { <quorate_net::wire::alter_configs::AlterConfigsResponse>::decode(a, b) }
fn alter_configs_response_encode(a: &quorate_net::wire::alter_configs::AlterConfigsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_configs::AlterConfigsResponse>::encode(a, b, c) }
fn alter_configs_response_traits(it: quorate_net::wire::alter_configs::AlterConfigsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn replaced_config(it: quorate_net::wire::alter_configs::ReplacedConfig) { let quorate_net::wire::alter_configs::ReplacedConfig { name, value, .. } = it; let _: (String, Option<String>,) = (name, value,); }
fn replaced_config_traits(it: quorate_net::wire::alter_configs::ReplacedConfig) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replaced_resource(it: quorate_net::wire::alter_configs::ReplacedResource) { let quorate_net::wire::alter_configs::ReplacedResource { resource_type, resource_name, configs, .. } = it; let _: (i8, String, Vec<quorate_net::wire::alter_configs::ReplacedConfig>,) = (resource_type, resource_name, configs,); }
fn replaced_resource_traits(it: quorate_net::wire::alter_configs::ReplacedResource) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn alter_partition_reassignments_request(it: quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest) { let quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest { timeout_ms, allow_replication_factor_change, topics, .. } = it; let _: (i32, bool, Vec<quorate_net::wire::alter_partition_reassignments::ReassignedTopic>,) = (timeout_ms, allow_replication_factor_change, topics,); }
fn alter_partition_reassignments_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest, quorate_net::DecodeError> { <quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest>::decode(a, b) }
fn alter_partition_reassignments_request_encode(a: &quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest>::encode(a, b, c) }
fn alter_partition_reassignments_request_traits(it: quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn alter_partition_reassignments_response(it: quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse) { let quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse { throttle_time_ms, allow_replication_factor_change, error_code, error_message, responses, .. } = it; let _: (i32, bool, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::alter_partition_reassignments::ReassignedTopicResponse>,) = (throttle_time_ms, allow_replication_factor_change, error_code, error_message, responses,); }
fn alter_partition_reassignments_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse, quorate_net::DecodeError> { <quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse>::decode(a, b) }
fn alter_partition_reassignments_response_encode(a: &quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse>::encode(a, b, c) }
fn alter_partition_reassignments_response_traits(it: quorate_net::wire::alter_partition_reassignments::AlterPartitionReassignmentsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn reassigned_partition(it: quorate_net::wire::alter_partition_reassignments::ReassignedPartition) { let quorate_net::wire::alter_partition_reassignments::ReassignedPartition { partition_index, replicas, .. } = it; let _: (i32, Option<Vec<quorate_raft::NodeId>>,) = (partition_index, replicas,); }
fn reassigned_partition_traits(it: quorate_net::wire::alter_partition_reassignments::ReassignedPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn reassigned_partition_response(it: quorate_net::wire::alter_partition_reassignments::ReassignedPartitionResponse) { let quorate_net::wire::alter_partition_reassignments::ReassignedPartitionResponse { partition_index, error_code, error_message, target_errors, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::TargetError>,) = (partition_index, error_code, error_message, target_errors,); }
fn reassigned_partition_response_traits(it: quorate_net::wire::alter_partition_reassignments::ReassignedPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn reassigned_topic(it: quorate_net::wire::alter_partition_reassignments::ReassignedTopic) { let quorate_net::wire::alter_partition_reassignments::ReassignedTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::alter_partition_reassignments::ReassignedPartition>,) = (name, partitions,); }
fn reassigned_topic_traits(it: quorate_net::wire::alter_partition_reassignments::ReassignedTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn reassigned_topic_response(it: quorate_net::wire::alter_partition_reassignments::ReassignedTopicResponse) { let quorate_net::wire::alter_partition_reassignments::ReassignedTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::alter_partition_reassignments::ReassignedPartitionResponse>,) = (name, partitions,); }
fn reassigned_topic_response_traits(it: quorate_net::wire::alter_partition_reassignments::ReassignedTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn alter_user_scram_credentials_request(it: quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest) { let quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest { deletions, upsertions, for_this_node, .. } = it; let _: (Vec<quorate_net::wire::alter_user_scram_credentials::ScramDeletion>, Vec<quorate_net::wire::alter_user_scram_credentials::ScramUpsertion>, bool,) = (deletions, upsertions, for_this_node,); }
fn alter_user_scram_credentials_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest, quorate_net::DecodeError> { <quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest>::decode(a, b) }
fn alter_user_scram_credentials_request_encode(a: &quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest>::encode(a, b, c) }
fn alter_user_scram_credentials_request_traits(it: quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn alter_user_scram_credentials_response(it: quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse) { let quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse { throttle_time_ms, results, .. } = it; let _: (i32, Vec<quorate_net::wire::alter_user_scram_credentials::AlteredUser>,) = (throttle_time_ms, results,); }
fn alter_user_scram_credentials_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse, quorate_net::DecodeError> { <quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse>::decode(a, b) }
fn alter_user_scram_credentials_response_encode(a: &quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse>::encode(a, b, c) }
fn alter_user_scram_credentials_response_traits(it: quorate_net::wire::alter_user_scram_credentials::AlterUserScramCredentialsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn altered_user(it: quorate_net::wire::alter_user_scram_credentials::AlteredUser) { let quorate_net::wire::alter_user_scram_credentials::AlteredUser { user, error_code, error_message, .. } = it; let _: (String, quorate_raft::ErrorCode, Option<String>,) = (user, error_code, error_message,); }
fn altered_user_traits(it: quorate_net::wire::alter_user_scram_credentials::AlteredUser) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn scram_deletion(it: quorate_net::wire::alter_user_scram_credentials::ScramDeletion) { let quorate_net::wire::alter_user_scram_credentials::ScramDeletion { name, mechanism, .. } = it; let _: (String, i8,) = (name, mechanism,); }
fn scram_deletion_traits(it: quorate_net::wire::alter_user_scram_credentials::ScramDeletion) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn scram_upsertion(it: quorate_net::wire::alter_user_scram_credentials::ScramUpsertion) { let quorate_net::wire::alter_user_scram_credentials::ScramUpsertion { name, mechanism, iterations, salt, salted_password, .. } = it; let _: (String, i8, i32, Option<bytes::Bytes>, Option<bytes::Bytes>,) = (name, mechanism, iterations, salt, salted_password,); }
fn scram_upsertion_traits(it: quorate_net::wire::alter_user_scram_credentials::ScramUpsertion) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn api_version(it: quorate_net::wire::api_versions::ApiVersion) { let quorate_net::wire::api_versions::ApiVersion { api_key, min_version, max_version, .. } = it; let _: (i16, i16, i16,) = (api_key, min_version, max_version,); }
fn api_version_traits(it: quorate_net::wire::api_versions::ApiVersion) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn api_versions_request(it: quorate_net::wire::api_versions::ApiVersionsRequest) { let quorate_net::wire::api_versions::ApiVersionsRequest { client_software_name, client_software_version, cluster_id, node_id, process, .. } = it; let _: (String, String, Option<String>, quorate_raft::NodeId, Vec<quorate_net::wire::api_versions::PeerProcess>,) = (client_software_name, client_software_version, cluster_id, node_id, process,); }
fn api_versions_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::api_versions::ApiVersionsRequest, quorate_net::DecodeError> { <quorate_net::wire::api_versions::ApiVersionsRequest>::decode(a, b) }
fn api_versions_request_encode(a: &quorate_net::wire::api_versions::ApiVersionsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::api_versions::ApiVersionsRequest>::encode(a, b, c) }
fn api_versions_request_traits(it: quorate_net::wire::api_versions::ApiVersionsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn api_versions_response_2(it: quorate_net::wire::api_versions::ApiVersionsResponse) { let quorate_net::wire::api_versions::ApiVersionsResponse { error_code, api_keys, throttle_time_ms, supported_features, finalized_features_epoch, finalized_features, zk_migration_ready, process, .. } = it; let _: (quorate_raft::ErrorCode, Vec<quorate_net::wire::api_versions::ApiVersion>, i32, Vec<quorate_net::wire::api_versions::SupportedFeature>, i64, Vec<quorate_net::wire::api_versions::FinalizedFeature>, bool, Vec<quorate_net::wire::api_versions::PeerProcess>,) = (error_code, api_keys, throttle_time_ms, supported_features, finalized_features_epoch, finalized_features, zk_migration_ready, process,); }
fn api_versions_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::api_versions::ApiVersionsResponse, quorate_net::DecodeError> { <quorate_net::wire::api_versions::ApiVersionsResponse>::decode(a, b) }
fn api_versions_response_encode(a: &quorate_net::wire::api_versions::ApiVersionsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::api_versions::ApiVersionsResponse>::encode(a, b, c) }
fn api_versions_response_traits(it: quorate_net::wire::api_versions::ApiVersionsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn finalized_feature(it: quorate_net::wire::api_versions::FinalizedFeature) { let quorate_net::wire::api_versions::FinalizedFeature { name, max_version_level, min_version_level, .. } = it; let _: (String, i16, i16,) = (name, max_version_level, min_version_level,); }
fn finalized_feature_traits(it: quorate_net::wire::api_versions::FinalizedFeature) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn peer_process(it: quorate_net::wire::api_versions::PeerProcess) { let quorate_net::wire::api_versions::PeerProcess { node_id, directory_id, start_id, voters, host, port, client_host, client_port, kraft_version, loads_snapshots, client_listeners, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, i64, Vec<quorate_raft::NodeId>, String, u16, String, u16, i16, bool, Vec<quorate_net::wire::LeaderEndpoint>,) = (node_id, directory_id, start_id, voters, host, port, client_host, client_port, kraft_version, loads_snapshots, client_listeners,); }
fn peer_process_traits(it: quorate_net::wire::api_versions::PeerProcess) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn supported_feature(it: quorate_net::wire::api_versions::SupportedFeature) { let quorate_net::wire::api_versions::SupportedFeature { name, min_version, max_version, .. } = it; let _: (String, i16, i16,) = (name, min_version, max_version,); }
fn supported_feature_traits(it: quorate_net::wire::api_versions::SupportedFeature) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_partition(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartition) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartition { partition_index, voter_directory_id, leader_id, leader_epoch, .. } = it; let _: (i32, quorate_raft::DirectoryId, quorate_raft::NodeId, quorate_raft::Epoch,) = (partition_index, voter_directory_id, leader_id, leader_epoch,); }
fn begin_quorum_epoch_partition_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_partition_response(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartitionResponse) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartitionResponse { partition_index, error_code, leader_id, leader_epoch, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_raft::NodeId, quorate_raft::Epoch,) = (partition_index, error_code, leader_id, leader_epoch,); }
fn begin_quorum_epoch_partition_response_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_request(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest { cluster_id, voter_id, topics, leader_endpoints, holders, .. } = it; let _: (Option<String>, quorate_raft::NodeId, Vec<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopic>, Vec<quorate_net::wire::LeaderEndpoint>, Vec<quorate_net::wire::begin_quorum_epoch::VoterHolder>,) = (cluster_id, voter_id, topics, leader_endpoints, holders,); }
fn begin_quorum_epoch_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest, quorate_net::DecodeError> { <quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest>::decode(a, b) }
fn begin_quorum_epoch_request_encode(a: &quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest>::encode(a, b, c) }
fn begin_quorum_epoch_request_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_response(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse { error_code, topics, node_endpoints, .. } = it; let _: (quorate_raft::ErrorCode, Vec<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopicResponse>, Vec<quorate_net::wire::NodeEndpoint>,) = (error_code, topics, node_endpoints,); }
fn begin_quorum_epoch_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse, quorate_net::DecodeError> { <quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse>::decode(a, b) }
fn begin_quorum_epoch_response_encode(a: &quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse>::encode(a, b, c) }
fn begin_quorum_epoch_response_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn begin_quorum_epoch_topic(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopic) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopic { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartition>,) = (topic_name, partitions,); }
fn begin_quorum_epoch_topic_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_topic_response(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopicResponse) { let quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopicResponse { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochPartitionResponse>,) = (topic_name, partitions,); }
fn begin_quorum_epoch_topic_response_traits(it: quorate_net::wire::begin_quorum_epoch::BeginQuorumEpochTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voter_holder(it: quorate_net::wire::begin_quorum_epoch::VoterHolder) { let quorate_net::wire::begin_quorum_epoch::VoterHolder { voter_id, voter_directory_id, start_id, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, i64,) = (voter_id, voter_directory_id, start_id,); }
fn voter_holder_traits(it: quorate_net::wire::begin_quorum_epoch::VoterHolder) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn acl_creation(it: quorate_net::wire::create_acls::AclCreation) { let quorate_net::wire::create_acls::AclCreation { resource_type, resource_name, resource_pattern_type, principal, host, operation, permission_type, .. } = it; let _: (i8, String, i8, String, String, i8, i8,) = (resource_type, resource_name, resource_pattern_type, principal, host, operation, permission_type,); }
fn acl_creation_traits(it: quorate_net::wire::create_acls::AclCreation) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn acl_creation_result(it: quorate_net::wire::create_acls::AclCreationResult) { let quorate_net::wire::create_acls::AclCreationResult { error_code, error_message, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>,) = (error_code, error_message,); }
fn acl_creation_result_traits(it: quorate_net::wire::create_acls::AclCreationResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_acls_request(it: quorate_net::wire::create_acls::CreateAclsRequest) { let quorate_net::wire::create_acls::CreateAclsRequest { creations, for_this_node, .. } = it; let _: (Vec<quorate_net::wire::create_acls::AclCreation>, bool,) = (creations, for_this_node,); }
fn create_acls_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_acls::CreateAclsRequest, quorate_net::DecodeError> { <quorate_net::wire::create_acls::CreateAclsRequest>::decode(a, b) }
fn create_acls_request_encode(a: &quorate_net::wire::create_acls::CreateAclsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_acls::CreateAclsRequest>::encode(a, b, c) }
fn create_acls_request_traits(it: quorate_net::wire::create_acls::CreateAclsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_acls_response(it: quorate_net::wire::create_acls::CreateAclsResponse) { let quorate_net::wire::create_acls::CreateAclsResponse { throttle_time_ms, results, .. } = it; let _: (i32, Vec<quorate_net::wire::create_acls::AclCreationResult>,) = (throttle_time_ms, results,); }
fn create_acls_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_acls::CreateAclsResponse, quorate_net::DecodeError> { <quorate_net::wire::create_acls::CreateAclsResponse>::decode(a, b) }
fn create_acls_response_encode(a: &quorate_net::wire::create_acls::CreateAclsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_acls::CreateAclsResponse>::encode(a, b, c) }
fn create_acls_response_traits(it: quorate_net::wire::create_acls::CreateAclsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn create_partitions_request(it: quorate_net::wire::create_partitions::CreatePartitionsRequest) { let quorate_net::wire::create_partitions::CreatePartitionsRequest { topics, timeout_ms, validate_only, .. } = it; let _: (Vec<quorate_net::wire::create_partitions::CreatePartitionsTopic>, i32, bool,) = (topics, timeout_ms, validate_only,); }
fn create_partitions_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_partitions::CreatePartitionsRequest, quorate_net::DecodeError> { <quorate_net::wire::create_partitions::CreatePartitionsRequest>::decode(a, b) }
fn create_partitions_request_encode(a: &quorate_net::wire::create_partitions::CreatePartitionsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_partitions::CreatePartitionsRequest>::encode(a, b, c) }
fn create_partitions_request_traits(it: quorate_net::wire::create_partitions::CreatePartitionsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_partitions_response(it: quorate_net::wire::create_partitions::CreatePartitionsResponse) { let quorate_net::wire::create_partitions::CreatePartitionsResponse { throttle_time_ms, results, .. } = it; let _: (i32, Vec<quorate_net::wire::create_partitions::CreatePartitionsResult>,) = (throttle_time_ms, results,); }
fn create_partitions_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_partitions::CreatePartitionsResponse, quorate_net::DecodeError> { <quorate_net::wire::create_partitions::CreatePartitionsResponse>::decode(a, b) }
fn create_partitions_response_encode(a: &quorate_net::wire::create_partitions::CreatePartitionsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_partitions::CreatePartitionsResponse>::encode(a, b, c) }
fn create_partitions_response_traits(it: quorate_net::wire::create_partitions::CreatePartitionsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn create_partitions_result(it: quorate_net::wire::create_partitions::CreatePartitionsResult) { let quorate_net::wire::create_partitions::CreatePartitionsResult { name, error_code, error_message, .. } = it; let _: (String, quorate_raft::ErrorCode, Option<String>,) = (name, error_code, error_message,); }
fn create_partitions_result_traits(it: quorate_net::wire::create_partitions::CreatePartitionsResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_partitions_topic(it: quorate_net::wire::create_partitions::CreatePartitionsTopic) { let quorate_net::wire::create_partitions::CreatePartitionsTopic { name, count, assignments, .. } = it; let _: (String, i32, Option<Vec<quorate_net::wire::create_partitions::PartitionReplicas>>,) = (name, count, assignments,); }
fn create_partitions_topic_traits(it: quorate_net::wire::create_partitions::CreatePartitionsTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn partition_replicas(it: quorate_net::wire::create_partitions::PartitionReplicas) { let quorate_net::wire::create_partitions::PartitionReplicas { broker_ids, .. } = it; let _: (Vec<i32>,) = (broker_ids,); }
fn partition_replicas_traits(it: quorate_net::wire::create_partitions::PartitionReplicas) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_topics_request(it: quorate_net::wire::create_topics::CreateTopicsRequest) { let quorate_net::wire::create_topics::CreateTopicsRequest { topics, timeout_ms, validate_only, .. } = it; let _: (Vec<quorate_net::wire::create_topics::NewTopic>, i32, bool,) = (topics, timeout_ms, validate_only,); }
fn create_topics_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_topics::CreateTopicsRequest, quorate_net::DecodeError> { <quorate_net::wire::create_topics::CreateTopicsRequest>::decode(a, b) }
fn create_topics_request_encode(a: &quorate_net::wire::create_topics::CreateTopicsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_topics::CreateTopicsRequest>::encode(a, b, c) }
fn create_topics_request_traits(it: quorate_net::wire::create_topics::CreateTopicsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn create_topics_response(it: quorate_net::wire::create_topics::CreateTopicsResponse) { let quorate_net::wire::create_topics::CreateTopicsResponse { throttle_time_ms, topics, .. } = it; let _: (i32, Vec<quorate_net::wire::create_topics::CreatedTopic>,) = (throttle_time_ms, topics,); }
fn create_topics_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::create_topics::CreateTopicsResponse, quorate_net::DecodeError> { <quorate_net::wire::create_topics::CreateTopicsResponse>::decode(a, b) }
fn create_topics_response_encode(a: &quorate_net::wire::create_topics::CreateTopicsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::create_topics::CreateTopicsResponse>::encode(a, b, c) }
fn create_topics_response_traits(it: quorate_net::wire::create_topics::CreateTopicsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn created_topic(it: quorate_net::wire::create_topics::CreatedTopic) { let quorate_net::wire::create_topics::CreatedTopic { name, topic_id, error_code, error_message, topic_config_error_code, num_partitions, replication_factor, configs, .. } = it; let _: (String, quorate_net::Uuid, quorate_raft::ErrorCode, Option<String>, quorate_raft::ErrorCode, i32, i16, Option<Vec<quorate_net::wire::create_topics::CreatedTopicConfig>>,) = (name, topic_id, error_code, error_message, topic_config_error_code, num_partitions, replication_factor, configs,); }
fn created_topic_traits(it: quorate_net::wire::create_topics::CreatedTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn created_topic_config(it: quorate_net::wire::create_topics::CreatedTopicConfig) { let quorate_net::wire::create_topics::CreatedTopicConfig { name, value, read_only, config_source, is_sensitive, .. } = it; let _: (String, Option<String>, bool, i8, bool,) = (name, value, read_only, config_source, is_sensitive,); }
fn created_topic_config_traits(it: quorate_net::wire::create_topics::CreatedTopicConfig) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn new_partition(it: quorate_net::wire::create_topics::NewPartition) { let quorate_net::wire::create_topics::NewPartition { partition_index, broker_ids, .. } = it; let _: (i32, Vec<i32>,) = (partition_index, broker_ids,); }
fn new_partition_traits(it: quorate_net::wire::create_topics::NewPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn new_topic(it: quorate_net::wire::create_topics::NewTopic) { let quorate_net::wire::create_topics::NewTopic { name, num_partitions, replication_factor, assignments, configs, .. } = it; let _: (String, i32, i16, Vec<quorate_net::wire::create_topics::NewPartition>, Vec<quorate_net::wire::create_topics::NewTopicConfig>,) = (name, num_partitions, replication_factor, assignments, configs,); }
fn new_topic_traits(it: quorate_net::wire::create_topics::NewTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn new_topic_config(it: quorate_net::wire::create_topics::NewTopicConfig) { let quorate_net::wire::create_topics::NewTopicConfig { name, value, .. } = it; let _: (String, Option<String>,) = (name, value,); }
fn new_topic_config_traits(it: quorate_net::wire::create_topics::NewTopicConfig) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_acls_filter(it: quorate_net::wire::delete_acls::DeleteAclsFilter) { let quorate_net::wire::delete_acls::DeleteAclsFilter { resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation, permission_type, .. } = it; let _: (i8, Option<String>, i8, Option<String>, Option<String>, i8, i8,) = (resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation, permission_type,); }
fn delete_acls_filter_traits(it: quorate_net::wire::delete_acls::DeleteAclsFilter) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_acls_filter_result(it: quorate_net::wire::delete_acls::DeleteAclsFilterResult) { let quorate_net::wire::delete_acls::DeleteAclsFilterResult { error_code, error_message, matching_acls, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::delete_acls::DeletedAcl>,) = (error_code, error_message, matching_acls,); }
fn delete_acls_filter_result_traits(it: quorate_net::wire::delete_acls::DeleteAclsFilterResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_acls_request(it: quorate_net::wire::delete_acls::DeleteAclsRequest) { let quorate_net::wire::delete_acls::DeleteAclsRequest { filters, for_this_node, .. } = it; let _: (Vec<quorate_net::wire::delete_acls::DeleteAclsFilter>, bool,) = (filters, for_this_node,); }
fn delete_acls_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_acls::DeleteAclsRequest, quorate_net::DecodeError> { <quorate_net::wire::delete_acls::DeleteAclsRequest>::decode(a, b) }
fn delete_acls_request_encode(a: &quorate_net::wire::delete_acls::DeleteAclsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_acls::DeleteAclsRequest>::encode(a, b, c) }
fn delete_acls_request_traits(it: quorate_net::wire::delete_acls::DeleteAclsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_acls_response(it: quorate_net::wire::delete_acls::DeleteAclsResponse) { let quorate_net::wire::delete_acls::DeleteAclsResponse { throttle_time_ms, filter_results, .. } = it; let _: (i32, Vec<quorate_net::wire::delete_acls::DeleteAclsFilterResult>,) = (throttle_time_ms, filter_results,); }
fn delete_acls_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_acls::DeleteAclsResponse, quorate_net::DecodeError> { <quorate_net::wire::delete_acls::DeleteAclsResponse>::decode(a, b) }
fn delete_acls_response_encode(a: &quorate_net::wire::delete_acls::DeleteAclsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_acls::DeleteAclsResponse>::encode(a, b, c) }
fn delete_acls_response_traits(it: quorate_net::wire::delete_acls::DeleteAclsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn deleted_acl(it: quorate_net::wire::delete_acls::DeletedAcl) { let quorate_net::wire::delete_acls::DeletedAcl { error_code, error_message, resource_type, resource_name, pattern_type, principal, host, operation, permission_type, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, i8, String, i8, String, String, i8, i8,) = (error_code, error_message, resource_type, resource_name, pattern_type, principal, host, operation, permission_type,); }
fn deleted_acl_traits(it: quorate_net::wire::delete_acls::DeletedAcl) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_groups_request(it: quorate_net::wire::delete_groups::DeleteGroupsRequest) { let quorate_net::wire::delete_groups::DeleteGroupsRequest { groups_names, .. } = it; let _: (Vec<String>,) = (groups_names,); }
fn delete_groups_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_groups::DeleteGroupsRequest, quorate_net::DecodeError> { <quorate_net::wire::delete_groups::DeleteGroupsRequest>::decode(a, b) }
fn delete_groups_request_encode(a: &quorate_net::wire::delete_groups::DeleteGroupsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_groups::DeleteGroupsRequest>::encode(a, b, c) }
fn delete_groups_request_traits(it: quorate_net::wire::delete_groups::DeleteGroupsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_groups_response(it: quorate_net::wire::delete_groups::DeleteGroupsResponse) { let quorate_net::wire::delete_groups::DeleteGroupsResponse { throttle_time_ms, results, .. } = it; let _: (i32, Vec<quorate_net::wire::delete_groups::DeletedGroup>,) = (throttle_time_ms, results,); }
fn delete_groups_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_groups::DeleteGroupsResponse, quorate_net::DecodeError> { <quorate_net::wire::delete_groups::DeleteGroupsResponse>::decode(a, b) }
fn delete_groups_response_encode(a: &quorate_net::wire::delete_groups::DeleteGroupsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_groups::DeleteGroupsResponse>::encode(a, b, c) }
fn delete_groups_response_traits(it: quorate_net::wire::delete_groups::DeleteGroupsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn deleted_group(it: quorate_net::wire::delete_groups::DeletedGroup) { let quorate_net::wire::delete_groups::DeletedGroup { group_id, error_code, .. } = it; let _: (String, quorate_raft::ErrorCode,) = (group_id, error_code,); }
fn deleted_group_traits(it: quorate_net::wire::delete_groups::DeletedGroup) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_records_partition(it: quorate_net::wire::delete_records::DeleteRecordsPartition) { let quorate_net::wire::delete_records::DeleteRecordsPartition { partition_index, offset, .. } = it; let _: (i32, quorate_raft::Offset,) = (partition_index, offset,); }
fn delete_records_partition_traits(it: quorate_net::wire::delete_records::DeleteRecordsPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_records_partition_response(it: quorate_net::wire::delete_records::DeleteRecordsPartitionResponse) { let quorate_net::wire::delete_records::DeleteRecordsPartitionResponse { partition_index, low_watermark, error_code, .. } = it; let _: (i32, quorate_raft::Offset, quorate_raft::ErrorCode,) = (partition_index, low_watermark, error_code,); }
fn delete_records_partition_response_traits(it: quorate_net::wire::delete_records::DeleteRecordsPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_records_request(it: quorate_net::wire::delete_records::DeleteRecordsRequest) { let quorate_net::wire::delete_records::DeleteRecordsRequest { topics, timeout_ms, .. } = it; let _: (Vec<quorate_net::wire::delete_records::DeleteRecordsTopic>, i32,) = (topics, timeout_ms,); }
fn delete_records_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_records::DeleteRecordsRequest, quorate_net::DecodeError> { <quorate_net::wire::delete_records::DeleteRecordsRequest>::decode(a, b) }
fn delete_records_request_encode(a: &quorate_net::wire::delete_records::DeleteRecordsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_records::DeleteRecordsRequest>::encode(a, b, c) }
fn delete_records_request_traits(it: quorate_net::wire::delete_records::DeleteRecordsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_records_response(it: quorate_net::wire::delete_records::DeleteRecordsResponse) { let quorate_net::wire::delete_records::DeleteRecordsResponse { throttle_time_ms, topics, .. } = it; let _: (i32, Vec<quorate_net::wire::delete_records::DeleteRecordsTopicResponse>,) = (throttle_time_ms, topics,); }
fn delete_records_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_records::DeleteRecordsResponse, quorate_net::DecodeError> { <quorate_net::wire::delete_records::DeleteRecordsResponse>::decode(a, b) }
fn delete_records_response_encode(a: &quorate_net::wire::delete_records::DeleteRecordsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_records::DeleteRecordsResponse>::encode(a, b, c) }
fn delete_records_response_traits(it: quorate_net::wire::delete_records::DeleteRecordsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn delete_records_topic(it: quorate_net::wire::delete_records::DeleteRecordsTopic) { let quorate_net::wire::delete_records::DeleteRecordsTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::delete_records::DeleteRecordsPartition>,) = (name, partitions,); }
fn delete_records_topic_traits(it: quorate_net::wire::delete_records::DeleteRecordsTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_records_topic_response(it: quorate_net::wire::delete_records::DeleteRecordsTopicResponse) { let quorate_net::wire::delete_records::DeleteRecordsTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::delete_records::DeleteRecordsPartitionResponse>,) = (name, partitions,); }
fn delete_records_topic_response_traits(it: quorate_net::wire::delete_records::DeleteRecordsTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_topics_request(it: quorate_net::wire::delete_topics::DeleteTopicsRequest) { let quorate_net::wire::delete_topics::DeleteTopicsRequest { topics, topic_names, timeout_ms, .. } = it; let _: (Vec<quorate_net::wire::delete_topics::TopicToDelete>, Vec<String>, i32,) = (topics, topic_names, timeout_ms,); }
fn delete_topics_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_topics::DeleteTopicsRequest, quorate_net::DecodeError> { <quorate_net::wire::delete_topics::DeleteTopicsRequest>::decode(a, b) }
fn delete_topics_request_encode(a: &quorate_net::wire::delete_topics::DeleteTopicsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_topics::DeleteTopicsRequest>::encode(a, b, c) }
fn delete_topics_request_traits(it: quorate_net::wire::delete_topics::DeleteTopicsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete_topics_response(it: quorate_net::wire::delete_topics::DeleteTopicsResponse) { let quorate_net::wire::delete_topics::DeleteTopicsResponse { throttle_time_ms, responses, .. } = it; let _: (i32, Vec<quorate_net::wire::delete_topics::DeletedTopic>,) = (throttle_time_ms, responses,); }
fn delete_topics_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::delete_topics::DeleteTopicsResponse, quorate_net::DecodeError> { <quorate_net::wire::delete_topics::DeleteTopicsResponse>::decode(a, b) }
fn delete_topics_response_encode(a: &quorate_net::wire::delete_topics::DeleteTopicsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::delete_topics::DeleteTopicsResponse>::encode(a, b, c) }
fn delete_topics_response_traits(it: quorate_net::wire::delete_topics::DeleteTopicsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn deleted_topic(it: quorate_net::wire::delete_topics::DeletedTopic) { let quorate_net::wire::delete_topics::DeletedTopic { name, topic_id, error_code, error_message, .. } = it; let _: (Option<String>, quorate_net::Uuid, quorate_raft::ErrorCode, Option<String>,) = (name, topic_id, error_code, error_message,); }
fn deleted_topic_traits(it: quorate_net::wire::delete_topics::DeletedTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn topic_to_delete(it: quorate_net::wire::delete_topics::TopicToDelete) { let quorate_net::wire::delete_topics::TopicToDelete { name, topic_id, .. } = it; let _: (Option<String>, quorate_net::Uuid,) = (name, topic_id,); }
fn topic_to_delete_traits(it: quorate_net::wire::delete_topics::TopicToDelete) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_acls_request(it: quorate_net::wire::describe_acls::DescribeAclsRequest) { let quorate_net::wire::describe_acls::DescribeAclsRequest { resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation, permission_type, .. } = it; let _: (i8, Option<String>, i8, Option<String>, Option<String>, i8, i8,) = (resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation, permission_type,); }
fn describe_acls_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_acls::DescribeAclsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_acls::DescribeAclsRequest>::decode(a, b) }
fn describe_acls_request_encode(a: &quorate_net::wire::describe_acls::DescribeAclsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_acls::DescribeAclsRequest>::encode(a, b, c) }
fn describe_acls_request_traits(it: quorate_net::wire::describe_acls::DescribeAclsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_acls_response(it: quorate_net::wire::describe_acls::DescribeAclsResponse) { let quorate_net::wire::describe_acls::DescribeAclsResponse { throttle_time_ms, error_code, error_message, resources, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::describe_acls::DescribedAclResource>,) = (throttle_time_ms, error_code, error_message, resources,); }
fn describe_acls_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_acls::DescribeAclsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_acls::DescribeAclsResponse>::decode(a, b) }
fn describe_acls_response_encode(a: &quorate_net::wire::describe_acls::DescribeAclsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_acls::DescribeAclsResponse>::encode(a, b, c) }
fn describe_acls_response_traits(it: quorate_net::wire::describe_acls::DescribeAclsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn described_acl(it: quorate_net::wire::describe_acls::DescribedAcl) { let quorate_net::wire::describe_acls::DescribedAcl { principal, host, operation, permission_type, .. } = it; let _: (String, String, i8, i8,) = (principal, host, operation, permission_type,); }
fn described_acl_traits(it: quorate_net::wire::describe_acls::DescribedAcl) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_acl_resource(it: quorate_net::wire::describe_acls::DescribedAclResource) { let quorate_net::wire::describe_acls::DescribedAclResource { resource_type, resource_name, pattern_type, acls, .. } = it; let _: (i8, String, i8, Vec<quorate_net::wire::describe_acls::DescribedAcl>,) = (resource_type, resource_name, pattern_type, acls,); }
fn described_acl_resource_traits(it: quorate_net::wire::describe_acls::DescribedAclResource) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_cluster_broker(it: quorate_net::wire::describe_cluster::DescribeClusterBroker) { let quorate_net::wire::describe_cluster::DescribeClusterBroker { broker_id, host, port, rack, is_fenced, listeners, .. } = it; let _: (quorate_raft::NodeId, String, i32, Option<String>, bool, Vec<quorate_net::wire::LeaderEndpoint>,) = (broker_id, host, port, rack, is_fenced, listeners,); }
fn describe_cluster_broker_traits(it: quorate_net::wire::describe_cluster::DescribeClusterBroker) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_cluster_request(it: quorate_net::wire::describe_cluster::DescribeClusterRequest) { let quorate_net::wire::describe_cluster::DescribeClusterRequest { include_cluster_authorized_operations, endpoint_type, include_fenced_brokers, security_checksum, .. } = it; let _: (bool, i8, bool, i64,) = (include_cluster_authorized_operations, endpoint_type, include_fenced_brokers, security_checksum,); }
fn describe_cluster_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_cluster::DescribeClusterRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_cluster::DescribeClusterRequest>::decode(a, b) }
fn describe_cluster_request_encode(a: &quorate_net::wire::describe_cluster::DescribeClusterRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_cluster::DescribeClusterRequest>::encode(a, b, c) }
fn describe_cluster_request_traits(it: quorate_net::wire::describe_cluster::DescribeClusterRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_cluster_response(it: quorate_net::wire::describe_cluster::DescribeClusterResponse) { let quorate_net::wire::describe_cluster::DescribeClusterResponse { throttle_time_ms, error_code, error_message, endpoint_type, cluster_id, controller_id, brokers, cluster_authorized_operations, security_checksum, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, i8, String, quorate_raft::NodeId, Vec<quorate_net::wire::describe_cluster::DescribeClusterBroker>, i32, i64,) = (throttle_time_ms, error_code, error_message, endpoint_type, cluster_id, controller_id, brokers, cluster_authorized_operations, security_checksum,); }
fn describe_cluster_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_cluster::DescribeClusterResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_cluster::DescribeClusterResponse>::decode(a, b) }
fn describe_cluster_response_encode(a: &quorate_net::wire::describe_cluster::DescribeClusterResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_cluster::DescribeClusterResponse>::encode(a, b, c) }
fn describe_cluster_response_traits(it: quorate_net::wire::describe_cluster::DescribeClusterResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn config_synonym(it: quorate_net::wire::describe_configs::ConfigSynonym) { let quorate_net::wire::describe_configs::ConfigSynonym { name, value, source, .. } = it; let _: (String, Option<String>, i8,) = (name, value, source,); }
fn config_synonym_traits(it: quorate_net::wire::describe_configs::ConfigSynonym) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_configs_request(it: quorate_net::wire::describe_configs::DescribeConfigsRequest) { let quorate_net::wire::describe_configs::DescribeConfigsRequest { resources, include_synonyms, include_documentation, .. } = it; let _: (Vec<quorate_net::wire::describe_configs::DescribeConfigsResource>, bool, bool,) = (resources, include_synonyms, include_documentation,); }
fn describe_configs_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_configs::DescribeConfigsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_configs::DescribeConfigsRequest>::decode(a, b) }
fn describe_configs_request_encode(a: &quorate_net::wire::describe_configs::DescribeConfigsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_configs::DescribeConfigsRequest>::encode(a, b, c) }
fn describe_configs_request_traits(it: quorate_net::wire::describe_configs::DescribeConfigsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_configs_resource(it: quorate_net::wire::describe_configs::DescribeConfigsResource) { let quorate_net::wire::describe_configs::DescribeConfigsResource { resource_type, resource_name, configuration_keys, .. } = it; let _: (i8, String, Option<Vec<String>>,) = (resource_type, resource_name, configuration_keys,); }
fn describe_configs_resource_traits(it: quorate_net::wire::describe_configs::DescribeConfigsResource) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_configs_response(it: quorate_net::wire::describe_configs::DescribeConfigsResponse) { let quorate_net::wire::describe_configs::DescribeConfigsResponse { throttle_time_ms, results, .. } = it; let _: (i32, Vec<quorate_net::wire::describe_configs::DescribeConfigsResult>,) = (throttle_time_ms, results,); }
fn describe_configs_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_configs::DescribeConfigsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_configs::DescribeConfigsResponse>::decode(a, b) }
fn describe_configs_response_encode(a: &quorate_net::wire::describe_configs::DescribeConfigsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_configs::DescribeConfigsResponse>::encode(a, b, c) }
fn describe_configs_response_traits(it: quorate_net::wire::describe_configs::DescribeConfigsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn describe_configs_result(it: quorate_net::wire::describe_configs::DescribeConfigsResult) { let quorate_net::wire::describe_configs::DescribeConfigsResult { error_code, error_message, resource_type, resource_name, configs, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, i8, String, Vec<quorate_net::wire::describe_configs::DescribedConfig>,) = (error_code, error_message, resource_type, resource_name, configs,); }
fn describe_configs_result_traits(it: quorate_net::wire::describe_configs::DescribeConfigsResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_config(it: quorate_net::wire::describe_configs::DescribedConfig) { let quorate_net::wire::describe_configs::DescribedConfig { name, value, read_only, config_source, is_sensitive, synonyms, config_type, documentation, .. } = it; let _: (String, Option<String>, bool, i8, bool, Vec<quorate_net::wire::describe_configs::ConfigSynonym>, i8, Option<String>,) = (name, value, read_only, config_source, is_sensitive, synonyms, config_type, documentation,); }
fn described_config_traits(it: quorate_net::wire::describe_configs::DescribedConfig) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn node_resource() -> i8 { quorate_net::wire::describe_configs::NODE_RESOURCE }
fn topic_resource() -> i8 { quorate_net::wire::describe_configs::TOPIC_RESOURCE }
fn describe_groups_request(it: quorate_net::wire::describe_groups::DescribeGroupsRequest) { let quorate_net::wire::describe_groups::DescribeGroupsRequest { groups, include_authorized_operations, .. } = it; let _: (Vec<String>, bool,) = (groups, include_authorized_operations,); }
fn describe_groups_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_groups::DescribeGroupsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_groups::DescribeGroupsRequest>::decode(a, b) }
fn describe_groups_request_encode(a: &quorate_net::wire::describe_groups::DescribeGroupsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_groups::DescribeGroupsRequest>::encode(a, b, c) }
fn describe_groups_request_traits(it: quorate_net::wire::describe_groups::DescribeGroupsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_groups_response(it: quorate_net::wire::describe_groups::DescribeGroupsResponse) { let quorate_net::wire::describe_groups::DescribeGroupsResponse { throttle_time_ms, groups, .. } = it; let _: (i32, Vec<quorate_net::wire::describe_groups::DescribedGroup>,) = (throttle_time_ms, groups,); }
fn describe_groups_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_groups::DescribeGroupsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_groups::DescribeGroupsResponse>::decode(a, b) }
fn describe_groups_response_encode(a: &quorate_net::wire::describe_groups::DescribeGroupsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_groups::DescribeGroupsResponse>::encode(a, b, c) }
fn describe_groups_response_traits(it: quorate_net::wire::describe_groups::DescribeGroupsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn described_group(it: quorate_net::wire::describe_groups::DescribedGroup) { let quorate_net::wire::describe_groups::DescribedGroup { error_code, error_message, group_id, group_state, protocol_type, protocol_data, members, authorized_operations, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, String, String, String, String, Vec<quorate_net::wire::describe_groups::DescribedMember>, i32,) = (error_code, error_message, group_id, group_state, protocol_type, protocol_data, members, authorized_operations,); }
fn described_group_traits(it: quorate_net::wire::describe_groups::DescribedGroup) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_member(it: quorate_net::wire::describe_groups::DescribedMember) { let quorate_net::wire::describe_groups::DescribedMember { member_id, group_instance_id, client_id, client_host, member_metadata, member_assignment, .. } = it; let _: (String, Option<String>, String, String, Option<bytes::Bytes>, Option<bytes::Bytes>,) = (member_id, group_instance_id, client_id, client_host, member_metadata, member_assignment,); }
fn described_member_traits(it: quorate_net::wire::describe_groups::DescribedMember) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_log_dirs_request(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest) { let quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest { topics, .. } = it; let _: (Option<Vec<quorate_net::wire::describe_log_dirs::DescribeLogDirsTopic>>,) = (topics,); }
fn describe_log_dirs_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest>::decode(a, b) }
fn describe_log_dirs_request_encode(a: &quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest>::encode(a, b, c) }
fn describe_log_dirs_request_traits(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_log_dirs_response(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse) { let quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse { throttle_time_ms, error_code, results, .. } = it; let _: (i32, quorate_raft::ErrorCode, Vec<quorate_net::wire::describe_log_dirs::LogDir>,) = (throttle_time_ms, error_code, results,); }
fn describe_log_dirs_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse>::decode(a, b) }
fn describe_log_dirs_response_encode(a: &quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse>::encode(a, b, c) }
fn describe_log_dirs_response_traits(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn describe_log_dirs_topic(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsTopic) { let quorate_net::wire::describe_log_dirs::DescribeLogDirsTopic { topic, partitions, .. } = it; let _: (String, Vec<i32>,) = (topic, partitions,); }
fn describe_log_dirs_topic_traits(it: quorate_net::wire::describe_log_dirs::DescribeLogDirsTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_dir(it: quorate_net::wire::describe_log_dirs::LogDir) { let quorate_net::wire::describe_log_dirs::LogDir { error_code, log_dir, topics, total_bytes, usable_bytes, is_cordoned, .. } = it; let _: (quorate_raft::ErrorCode, String, Vec<quorate_net::wire::describe_log_dirs::LogDirTopic>, i64, i64, bool,) = (error_code, log_dir, topics, total_bytes, usable_bytes, is_cordoned,); }
fn log_dir_traits(it: quorate_net::wire::describe_log_dirs::LogDir) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_dir_partition(it: quorate_net::wire::describe_log_dirs::LogDirPartition) { let quorate_net::wire::describe_log_dirs::LogDirPartition { partition_index, partition_size, offset_lag, is_future_key, .. } = it; let _: (i32, i64, i64, bool,) = (partition_index, partition_size, offset_lag, is_future_key,); }
fn log_dir_partition_traits(it: quorate_net::wire::describe_log_dirs::LogDirPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_dir_topic(it: quorate_net::wire::describe_log_dirs::LogDirTopic) { let quorate_net::wire::describe_log_dirs::LogDirTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::describe_log_dirs::LogDirPartition>,) = (name, partitions,); }
fn log_dir_topic_traits(it: quorate_net::wire::describe_log_dirs::LogDirTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_listener(it: quorate_net::wire::describe_quorum::DescribeQuorumListener) { let quorate_net::wire::describe_quorum::DescribeQuorumListener { name, host, port, .. } = it; let _: (String, String, u16,) = (name, host, port,); }
fn describe_quorum_listener_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumListener) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_node(it: quorate_net::wire::describe_quorum::DescribeQuorumNode) { let quorate_net::wire::describe_quorum::DescribeQuorumNode { node_id, listeners, .. } = it; let _: (quorate_raft::NodeId, Vec<quorate_net::wire::describe_quorum::DescribeQuorumListener>,) = (node_id, listeners,); }
fn describe_quorum_node_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumNode) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_partition(it: quorate_net::wire::describe_quorum::DescribeQuorumPartition) { let quorate_net::wire::describe_quorum::DescribeQuorumPartition { partition_index, .. } = it; let _: (i32,) = (partition_index,); }
fn describe_quorum_partition_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_partition_response(it: quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse) { let quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse { partition_index, error_code, error_message, leader_id, leader_epoch, high_watermark, current_voters, observers, targets, problems, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, quorate_raft::NodeId, quorate_raft::Epoch, quorate_raft::Offset, Vec<quorate_net::wire::describe_quorum::DescribedReplica>, Vec<quorate_net::wire::describe_quorum::DescribedReplica>, Vec<quorate_net::wire::describe_quorum::DescribedTarget>, Vec<quorate_net::wire::describe_quorum::DescribedProblem>,) = (partition_index, error_code, error_message, leader_id, leader_epoch, high_watermark, current_voters, observers, targets, problems,); }
fn describe_quorum_partition_response_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_request(it: quorate_net::wire::describe_quorum::DescribeQuorumRequest) { let quorate_net::wire::describe_quorum::DescribeQuorumRequest { topics, .. } = it; let _: (Vec<quorate_net::wire::describe_quorum::DescribeQuorumTopic>,) = (topics,); }
fn describe_quorum_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_quorum::DescribeQuorumRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_quorum::DescribeQuorumRequest>::decode(a, b) }
fn describe_quorum_request_encode(a: &quorate_net::wire::describe_quorum::DescribeQuorumRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_quorum::DescribeQuorumRequest>::encode(a, b, c) }
fn describe_quorum_request_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_response(it: quorate_net::wire::describe_quorum::DescribeQuorumResponse) { let quorate_net::wire::describe_quorum::DescribeQuorumResponse { error_code, error_message, topics, nodes, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::describe_quorum::DescribeQuorumTopicResponse>, Vec<quorate_net::wire::describe_quorum::DescribeQuorumNode>,) = (error_code, error_message, topics, nodes,); }
fn describe_quorum_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_quorum::DescribeQuorumResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_quorum::DescribeQuorumResponse>::decode(a, b) }
fn describe_quorum_response_encode(a: &quorate_net::wire::describe_quorum::DescribeQuorumResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_quorum::DescribeQuorumResponse>::encode(a, b, c) }
fn describe_quorum_response_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn describe_quorum_topic(it: quorate_net::wire::describe_quorum::DescribeQuorumTopic) { let quorate_net::wire::describe_quorum::DescribeQuorumTopic { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::describe_quorum::DescribeQuorumPartition>,) = (topic_name, partitions,); }
fn describe_quorum_topic_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_quorum_topic_response(it: quorate_net::wire::describe_quorum::DescribeQuorumTopicResponse) { let quorate_net::wire::describe_quorum::DescribeQuorumTopicResponse { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse>,) = (topic_name, partitions,); }
fn describe_quorum_topic_response_traits(it: quorate_net::wire::describe_quorum::DescribeQuorumTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_problem(it: quorate_net::wire::describe_quorum::DescribedProblem) { let quorate_net::wire::describe_quorum::DescribedProblem { kind, node_id, address, text, .. } = it; let _: (String, quorate_raft::NodeId, String, String,) = (kind, node_id, address, text,); }
fn described_problem_traits(it: quorate_net::wire::describe_quorum::DescribedProblem) -> impl Clone + Default + Eq + From<&'static quorate_net::problems::Problem> + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_replica(it: quorate_net::wire::describe_quorum::DescribedReplica) { let quorate_net::wire::describe_quorum::DescribedReplica { replica_id, replica_directory_id, log_end_offset, last_fetch_timestamp, last_caught_up_timestamp, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, quorate_raft::Offset, i64, i64,) = (replica_id, replica_directory_id, log_end_offset, last_fetch_timestamp, last_caught_up_timestamp,); }
fn described_replica_traits(it: quorate_net::wire::describe_quorum::DescribedReplica) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_target(it: quorate_net::wire::describe_quorum::DescribedTarget) { let quorate_net::wire::describe_quorum::DescribedTarget { replica_id, replica_directory_id, error_code, lag, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, quorate_raft::ErrorCode, i64,) = (replica_id, replica_directory_id, error_code, lag,); }
fn described_target_traits(it: quorate_net::wire::describe_quorum::DescribedTarget) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn cursor(it: quorate_net::wire::describe_topic_partitions::Cursor) { let quorate_net::wire::describe_topic_partitions::Cursor { topic_name, partition_index, .. } = it; let _: (String, i32,) = (topic_name, partition_index,); }
fn cursor_traits(it: quorate_net::wire::describe_topic_partitions::Cursor) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_topic_partitions_request(it: quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest) { let quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest { topics, response_partition_limit, cursor, .. } = it; let _: (Vec<quorate_net::wire::describe_topic_partitions::TopicName>, i32, Option<quorate_net::wire::describe_topic_partitions::Cursor>,) = (topics, response_partition_limit, cursor,); }
fn describe_topic_partitions_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest>::decode(a, b) }
fn describe_topic_partitions_request_encode(a: &quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest>::encode(a, b, c) }
fn describe_topic_partitions_request_traits(it: quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_topic_partitions_response(it: quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse) { let quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse { throttle_time_ms, topics, next_cursor, .. } = it; let _: (i32, Vec<quorate_net::wire::describe_topic_partitions::DescribedTopic>, Option<quorate_net::wire::describe_topic_partitions::Cursor>,) = (throttle_time_ms, topics, next_cursor,); }
fn describe_topic_partitions_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse>::decode(a, b) }
fn describe_topic_partitions_response_encode(a: &quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse>::encode(a, b, c) }
fn describe_topic_partitions_response_traits(it: quorate_net::wire::describe_topic_partitions::DescribeTopicPartitionsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn described_partition(it: quorate_net::wire::describe_topic_partitions::DescribedPartition) { let quorate_net::wire::describe_topic_partitions::DescribedPartition { error_code, partition_index, leader_id, leader_epoch, replica_nodes, isr_nodes, eligible_leader_replicas, last_known_elr, offline_replicas, .. } = it; let _: (quorate_raft::ErrorCode, i32, i32, quorate_raft::Epoch, Vec<i32>, Vec<i32>, Option<Vec<i32>>, Option<Vec<i32>>, Vec<i32>,) = (error_code, partition_index, leader_id, leader_epoch, replica_nodes, isr_nodes, eligible_leader_replicas, last_known_elr, offline_replicas,); }
fn described_partition_traits(it: quorate_net::wire::describe_topic_partitions::DescribedPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn described_topic(it: quorate_net::wire::describe_topic_partitions::DescribedTopic) { let quorate_net::wire::describe_topic_partitions::DescribedTopic { error_code, name, topic_id, is_internal, partitions, topic_authorized_operations, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, quorate_net::Uuid, bool, Vec<quorate_net::wire::describe_topic_partitions::DescribedPartition>, i32,) = (error_code, name, topic_id, is_internal, partitions, topic_authorized_operations,); }
fn described_topic_traits(it: quorate_net::wire::describe_topic_partitions::DescribedTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn topic_name(it: quorate_net::wire::describe_topic_partitions::TopicName) { let quorate_net::wire::describe_topic_partitions::TopicName { name, .. } = it; let _: (String,) = (name,); }
fn topic_name_traits(it: quorate_net::wire::describe_topic_partitions::TopicName) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn credential_info(it: quorate_net::wire::describe_user_scram_credentials::CredentialInfo) { let quorate_net::wire::describe_user_scram_credentials::CredentialInfo { mechanism, iterations, .. } = it; let _: (i8, i32,) = (mechanism, iterations,); }
fn credential_info_traits(it: quorate_net::wire::describe_user_scram_credentials::CredentialInfo) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_user_scram_credentials_request(it: quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest) { let quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest { users, .. } = it; let _: (Option<Vec<quorate_net::wire::describe_user_scram_credentials::UserName>>,) = (users,); }
fn describe_user_scram_credentials_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest, quorate_net::DecodeError> { <quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest>::decode(a, b) }
fn describe_user_scram_credentials_request_encode(a: &quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest>::encode(a, b, c) }
fn describe_user_scram_credentials_request_traits(it: quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn describe_user_scram_credentials_response(it: quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse) { let quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse { throttle_time_ms, error_code, error_message, results, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::describe_user_scram_credentials::DescribedUser>,) = (throttle_time_ms, error_code, error_message, results,); }
fn describe_user_scram_credentials_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse, quorate_net::DecodeError> { <quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse>::decode(a, b) }
fn describe_user_scram_credentials_response_encode(a: &quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse>::encode(a, b, c) }
fn describe_user_scram_credentials_response_traits(it: quorate_net::wire::describe_user_scram_credentials::DescribeUserScramCredentialsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn described_user(it: quorate_net::wire::describe_user_scram_credentials::DescribedUser) { let quorate_net::wire::describe_user_scram_credentials::DescribedUser { user, error_code, error_message, credential_infos, .. } = it; let _: (String, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::describe_user_scram_credentials::CredentialInfo>,) = (user, error_code, error_message, credential_infos,); }
fn described_user_traits(it: quorate_net::wire::describe_user_scram_credentials::DescribedUser) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn user_name_2(it: quorate_net::wire::describe_user_scram_credentials::UserName) { let quorate_net::wire::describe_user_scram_credentials::UserName { name, .. } = it; let _: (String,) = (name,); }
fn user_name_traits(it: quorate_net::wire::describe_user_scram_credentials::UserName) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn elect_leaders_request(it: quorate_net::wire::elect_leaders::ElectLeadersRequest) { let quorate_net::wire::elect_leaders::ElectLeadersRequest { election_type, topic_partitions, timeout_ms, .. } = it; let _: (i8, Option<Vec<quorate_net::wire::elect_leaders::ElectionTopic>>, i32,) = (election_type, topic_partitions, timeout_ms,); }
fn elect_leaders_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::elect_leaders::ElectLeadersRequest, quorate_net::DecodeError> { <quorate_net::wire::elect_leaders::ElectLeadersRequest>::decode(a, b) }
fn elect_leaders_request_encode(a: &quorate_net::wire::elect_leaders::ElectLeadersRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::elect_leaders::ElectLeadersRequest>::encode(a, b, c) }
fn elect_leaders_request_traits(it: quorate_net::wire::elect_leaders::ElectLeadersRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn elect_leaders_response(it: quorate_net::wire::elect_leaders::ElectLeadersResponse) { let quorate_net::wire::elect_leaders::ElectLeadersResponse { throttle_time_ms, error_code, results, .. } = it; let _: (i32, quorate_raft::ErrorCode, Vec<quorate_net::wire::elect_leaders::ElectionTopicResponse>,) = (throttle_time_ms, error_code, results,); }
fn elect_leaders_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::elect_leaders::ElectLeadersResponse, quorate_net::DecodeError> { <quorate_net::wire::elect_leaders::ElectLeadersResponse>::decode(a, b) }
fn elect_leaders_response_encode(a: &quorate_net::wire::elect_leaders::ElectLeadersResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::elect_leaders::ElectLeadersResponse>::encode(a, b, c) }
fn elect_leaders_response_traits(it: quorate_net::wire::elect_leaders::ElectLeadersResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn election_partition_response(it: quorate_net::wire::elect_leaders::ElectionPartitionResponse) { let quorate_net::wire::elect_leaders::ElectionPartitionResponse { partition_index, error_code, error_message, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>,) = (partition_index, error_code, error_message,); }
fn election_partition_response_traits(it: quorate_net::wire::elect_leaders::ElectionPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn election_topic(it: quorate_net::wire::elect_leaders::ElectionTopic) { let quorate_net::wire::elect_leaders::ElectionTopic { topic, partitions, .. } = it; let _: (String, Vec<i32>,) = (topic, partitions,); }
fn election_topic_traits(it: quorate_net::wire::elect_leaders::ElectionTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn election_topic_response(it: quorate_net::wire::elect_leaders::ElectionTopicResponse) { let quorate_net::wire::elect_leaders::ElectionTopicResponse { topic, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::elect_leaders::ElectionPartitionResponse>,) = (topic, partitions,); }
fn election_topic_response_traits(it: quorate_net::wire::elect_leaders::ElectionTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_partition(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartition) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartition { partition_index, leader_id, leader_epoch, preferred_successors, preferred_candidates, .. } = it; let _: (i32, quorate_raft::NodeId, quorate_raft::Epoch, Vec<quorate_raft::NodeId>, Vec<quorate_net::wire::end_quorum_epoch::PreferredCandidate>,) = (partition_index, leader_id, leader_epoch, preferred_successors, preferred_candidates,); }
fn end_quorum_epoch_partition_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_partition_response(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartitionResponse) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartitionResponse { partition_index, error_code, leader_id, leader_epoch, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_raft::NodeId, quorate_raft::Epoch,) = (partition_index, error_code, leader_id, leader_epoch,); }
fn end_quorum_epoch_partition_response_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_request(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest { cluster_id, topics, leader_endpoints, has_slow_disk, .. } = it; let _: (Option<String>, Vec<quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopic>, Vec<quorate_net::wire::LeaderEndpoint>, bool,) = (cluster_id, topics, leader_endpoints, has_slow_disk,); }
fn end_quorum_epoch_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest, quorate_net::DecodeError> { <quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest>::decode(a, b) }
fn end_quorum_epoch_request_encode(a: &quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest>::encode(a, b, c) }
fn end_quorum_epoch_request_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_response(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse { error_code, topics, node_endpoints, .. } = it; let _: (quorate_raft::ErrorCode, Vec<quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopicResponse>, Vec<quorate_net::wire::NodeEndpoint>,) = (error_code, topics, node_endpoints,); }
fn end_quorum_epoch_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse, quorate_net::DecodeError> { <quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse>::decode(a, b) }
fn end_quorum_epoch_response_encode(a: &quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse>::encode(a, b, c) }
fn end_quorum_epoch_response_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn end_quorum_epoch_topic(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopic) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopic { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartition>,) = (topic_name, partitions,); }
fn end_quorum_epoch_topic_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_topic_response(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopicResponse) { let quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopicResponse { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::end_quorum_epoch::EndQuorumEpochPartitionResponse>,) = (topic_name, partitions,); }
fn end_quorum_epoch_topic_response_traits(it: quorate_net::wire::end_quorum_epoch::EndQuorumEpochTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn preferred_candidate(it: quorate_net::wire::end_quorum_epoch::PreferredCandidate) { let quorate_net::wire::end_quorum_epoch::PreferredCandidate { candidate_id, candidate_directory_id, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId,) = (candidate_id, candidate_directory_id,); }
fn preferred_candidate_traits(it: quorate_net::wire::end_quorum_epoch::PreferredCandidate) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn aborted_transaction(it: quorate_net::wire::fetch::AbortedTransaction) { let quorate_net::wire::fetch::AbortedTransaction { producer_id, first_offset, .. } = it; let _: (i64, quorate_raft::Offset,) = (producer_id, first_offset,); }
fn aborted_transaction_traits(it: quorate_net::wire::fetch::AbortedTransaction) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn epoch_end_offset(it: quorate_net::wire::fetch::EpochEndOffset) { let quorate_net::wire::fetch::EpochEndOffset { epoch, end_offset, .. } = it; let _: (quorate_raft::Epoch, quorate_raft::Offset,) = (epoch, end_offset,); }
fn epoch_end_offset_traits(it: quorate_net::wire::fetch::EpochEndOffset) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_partition(it: quorate_net::wire::fetch::FetchPartition) { let quorate_net::wire::fetch::FetchPartition { partition, current_leader_epoch, fetch_offset, last_fetched_epoch, log_start_offset, partition_max_bytes, replica_directory_id, high_watermark, wants_lag, worked_us, pipeline_session, session_answers, is_disk_full, damaged_from, damaged_end, is_repair, .. } = it; let _: (i32, quorate_raft::Epoch, quorate_raft::Offset, quorate_raft::Epoch, quorate_raft::Offset, i32, quorate_raft::DirectoryId, quorate_raft::Offset, bool, i32, i64, i64, bool, quorate_raft::Offset, quorate_raft::Offset, bool,) = (partition, current_leader_epoch, fetch_offset, last_fetched_epoch, log_start_offset, partition_max_bytes, replica_directory_id, high_watermark, wants_lag, worked_us, pipeline_session, session_answers, is_disk_full, damaged_from, damaged_end, is_repair,); }
fn fetch_partition_traits(it: quorate_net::wire::fetch::FetchPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_partition_response(it: quorate_net::wire::fetch::FetchPartitionResponse) { let quorate_net::wire::fetch::FetchPartitionResponse { partition_index, error_code, high_watermark, last_stable_offset, log_start_offset, diverging_epoch, current_leader, snapshot_id, leader_end, caught_up_ms_ago, next_offset, aborted_transactions, preferred_read_replica, records, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_raft::Offset, quorate_raft::Offset, quorate_raft::Offset, quorate_net::wire::fetch::EpochEndOffset, quorate_net::wire::LeaderIdAndEpoch, quorate_net::wire::fetch::SnapshotId, quorate_raft::Offset, i64, quorate_raft::Offset, Option<Vec<quorate_net::wire::fetch::AbortedTransaction>>, quorate_raft::NodeId, Vec<bytes::Bytes>,) = (partition_index, error_code, high_watermark, last_stable_offset, log_start_offset, diverging_epoch, current_leader, snapshot_id, leader_end, caught_up_ms_ago, next_offset, aborted_transactions, preferred_read_replica, records,); }
fn fetch_partition_response_traits(it: quorate_net::wire::fetch::FetchPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_request(it: quorate_net::wire::fetch::FetchRequest) { let quorate_net::wire::fetch::FetchRequest { cluster_id, replica_id, replica_state, max_wait_ms, min_bytes, max_bytes, isolation_level, session_id, session_epoch, topics, forgotten_topics_data, rack_id, .. } = it; let _: (Option<String>, quorate_raft::NodeId, quorate_net::wire::fetch::ReplicaState, i32, i32, i32, i8, i32, i32, Vec<quorate_net::wire::fetch::FetchTopic>, Vec<quorate_net::wire::fetch::ForgottenTopic>, String,) = (cluster_id, replica_id, replica_state, max_wait_ms, min_bytes, max_bytes, isolation_level, session_id, session_epoch, topics, forgotten_topics_data, rack_id,); }
fn fetch_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::fetch::FetchRequest, quorate_net::DecodeError> { <quorate_net::wire::fetch::FetchRequest>::decode(a, b) }
fn fetch_request_encode(a: &quorate_net::wire::fetch::FetchRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::fetch::FetchRequest>::encode(a, b, c) }
fn fetch_request_fetching_replica(a: &quorate_net::wire::fetch::FetchRequest) -> quorate_raft::NodeId { <quorate_net::wire::fetch::FetchRequest>::fetching_replica(a) }
fn fetch_request_is_placed_for(a: &quorate_net::wire::fetch::FetchRequest, b: i16) -> bool { <quorate_net::wire::fetch::FetchRequest>::is_placed_for(a, b) }
fn fetch_request_place_replica(a: &mut quorate_net::wire::fetch::FetchRequest, b: i16) { <quorate_net::wire::fetch::FetchRequest>::place_replica(a, b) }
fn fetch_request_traits(it: quorate_net::wire::fetch::FetchRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_response(it: quorate_net::wire::fetch::FetchResponse) { let quorate_net::wire::fetch::FetchResponse { throttle_time_ms, error_code, session_id, responses, node_endpoints, held_us, .. } = it; let _: (i32, quorate_raft::ErrorCode, i32, Vec<quorate_net::wire::fetch::FetchTopicResponse>, Vec<quorate_net::wire::BrokerEndpoint>, i32,) = (throttle_time_ms, error_code, session_id, responses, node_endpoints, held_us,); }
fn fetch_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::fetch::FetchResponse, quorate_net::DecodeError> { <quorate_net::wire::fetch::FetchResponse>::decode(a, b) }
fn fetch_response_encode(a: &quorate_net::wire::fetch::FetchResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::fetch::FetchResponse>::encode(a, b, c) }
fn fetch_response_traits(it: quorate_net::wire::fetch::FetchResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn fetch_topic(it: quorate_net::wire::fetch::FetchTopic) { let quorate_net::wire::fetch::FetchTopic { topic, topic_id, partitions, .. } = it; let _: (String, quorate_net::Uuid, Vec<quorate_net::wire::fetch::FetchPartition>,) = (topic, topic_id, partitions,); }
fn fetch_topic_traits(it: quorate_net::wire::fetch::FetchTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_topic_response(it: quorate_net::wire::fetch::FetchTopicResponse) { let quorate_net::wire::fetch::FetchTopicResponse { topic, topic_id, partitions, .. } = it; let _: (String, quorate_net::Uuid, Vec<quorate_net::wire::fetch::FetchPartitionResponse>,) = (topic, topic_id, partitions,); }
fn fetch_topic_response_traits(it: quorate_net::wire::fetch::FetchTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn forgotten_topic(it: quorate_net::wire::fetch::ForgottenTopic) { let quorate_net::wire::fetch::ForgottenTopic { topic, topic_id, partitions, .. } = it; let _: (String, quorate_net::Uuid, Vec<i32>,) = (topic, topic_id, partitions,); }
fn forgotten_topic_traits(it: quorate_net::wire::fetch::ForgottenTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replica_state(it: quorate_net::wire::fetch::ReplicaState) { let quorate_net::wire::fetch::ReplicaState { replica_id, replica_epoch, .. } = it; let _: (quorate_raft::NodeId, i64,) = (replica_id, replica_epoch,); }
fn replica_state_traits(it: quorate_net::wire::fetch::ReplicaState) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn snapshot_id(it: quorate_net::wire::fetch::SnapshotId) { let quorate_net::wire::fetch::SnapshotId { end_offset, epoch, .. } = it; let _: (quorate_raft::Offset, quorate_raft::Epoch,) = (end_offset, epoch,); }
fn snapshot_id_traits(it: quorate_net::wire::fetch::SnapshotId) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_partition(it: quorate_net::wire::fetch_snapshot::FetchSnapshotPartition) { let quorate_net::wire::fetch_snapshot::FetchSnapshotPartition { partition, current_leader_epoch, snapshot_id, position, replica_directory_id, .. } = it; let _: (i32, quorate_raft::Epoch, quorate_net::wire::fetch::SnapshotId, i64, quorate_raft::DirectoryId,) = (partition, current_leader_epoch, snapshot_id, position, replica_directory_id,); }
fn fetch_snapshot_partition_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_partition_response(it: quorate_net::wire::fetch_snapshot::FetchSnapshotPartitionResponse) { let quorate_net::wire::fetch_snapshot::FetchSnapshotPartitionResponse { index, error_code, snapshot_id, current_leader, size, position, unaligned_records, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_net::wire::fetch::SnapshotId, quorate_net::wire::fetch_snapshot::SnapshotLeader, i64, i64, Vec<bytes::Bytes>,) = (index, error_code, snapshot_id, current_leader, size, position, unaligned_records,); }
fn fetch_snapshot_partition_response_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_request(it: quorate_net::wire::fetch_snapshot::FetchSnapshotRequest) { let quorate_net::wire::fetch_snapshot::FetchSnapshotRequest { cluster_id, replica_id, max_bytes, topics, .. } = it; let _: (Option<String>, quorate_raft::NodeId, i32, Vec<quorate_net::wire::fetch_snapshot::FetchSnapshotTopic>,) = (cluster_id, replica_id, max_bytes, topics,); }
fn fetch_snapshot_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::fetch_snapshot::FetchSnapshotRequest, quorate_net::DecodeError> { <quorate_net::wire::fetch_snapshot::FetchSnapshotRequest>::decode(a, b) }
fn fetch_snapshot_request_encode(a: &quorate_net::wire::fetch_snapshot::FetchSnapshotRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::fetch_snapshot::FetchSnapshotRequest>::encode(a, b, c) }
fn fetch_snapshot_request_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_response(it: quorate_net::wire::fetch_snapshot::FetchSnapshotResponse) { let quorate_net::wire::fetch_snapshot::FetchSnapshotResponse { throttle_time_ms, error_code, topics, node_endpoints, .. } = it; let _: (i32, quorate_raft::ErrorCode, Vec<quorate_net::wire::fetch_snapshot::FetchSnapshotTopicResponse>, Vec<quorate_net::wire::NodeEndpoint>,) = (throttle_time_ms, error_code, topics, node_endpoints,); }
fn fetch_snapshot_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::fetch_snapshot::FetchSnapshotResponse, quorate_net::DecodeError> { <quorate_net::wire::fetch_snapshot::FetchSnapshotResponse>::decode(a, b) }
fn fetch_snapshot_response_encode(a: &quorate_net::wire::fetch_snapshot::FetchSnapshotResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::fetch_snapshot::FetchSnapshotResponse>::encode(a, b, c) }
fn fetch_snapshot_response_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn fetch_snapshot_topic(it: quorate_net::wire::fetch_snapshot::FetchSnapshotTopic) { let quorate_net::wire::fetch_snapshot::FetchSnapshotTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::fetch_snapshot::FetchSnapshotPartition>,) = (name, partitions,); }
fn fetch_snapshot_topic_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_topic_response(it: quorate_net::wire::fetch_snapshot::FetchSnapshotTopicResponse) { let quorate_net::wire::fetch_snapshot::FetchSnapshotTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::fetch_snapshot::FetchSnapshotPartitionResponse>,) = (name, partitions,); }
fn fetch_snapshot_topic_response_traits(it: quorate_net::wire::fetch_snapshot::FetchSnapshotTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn snapshot_leader(it: quorate_net::wire::fetch_snapshot::SnapshotLeader) { let quorate_net::wire::fetch_snapshot::SnapshotLeader { leader_id, leader_epoch, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch,) = (leader_id, leader_epoch,); }
fn snapshot_leader_traits(it: quorate_net::wire::fetch_snapshot::SnapshotLeader) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn coordinator(it: quorate_net::wire::find_coordinator::Coordinator) { let quorate_net::wire::find_coordinator::Coordinator { key, node_id, host, port, error_code, error_message, .. } = it; let _: (String, quorate_raft::NodeId, String, i32, quorate_raft::ErrorCode, Option<String>,) = (key, node_id, host, port, error_code, error_message,); }
fn coordinator_traits(it: quorate_net::wire::find_coordinator::Coordinator) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn find_coordinator_request(it: quorate_net::wire::find_coordinator::FindCoordinatorRequest) { let quorate_net::wire::find_coordinator::FindCoordinatorRequest { key, key_type, coordinator_keys, .. } = it; let _: (String, i8, Vec<String>,) = (key, key_type, coordinator_keys,); }
fn find_coordinator_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::find_coordinator::FindCoordinatorRequest, quorate_net::DecodeError> { <quorate_net::wire::find_coordinator::FindCoordinatorRequest>::decode(a, b) }
fn find_coordinator_request_encode(a: &quorate_net::wire::find_coordinator::FindCoordinatorRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::find_coordinator::FindCoordinatorRequest>::encode(a, b, c) }
fn find_coordinator_request_traits(it: quorate_net::wire::find_coordinator::FindCoordinatorRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn find_coordinator_response(it: quorate_net::wire::find_coordinator::FindCoordinatorResponse) { let quorate_net::wire::find_coordinator::FindCoordinatorResponse { throttle_time_ms, error_code, error_message, node_id, host, port, coordinators, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, quorate_raft::NodeId, String, i32, Vec<quorate_net::wire::find_coordinator::Coordinator>,) = (throttle_time_ms, error_code, error_message, node_id, host, port, coordinators,); }
fn find_coordinator_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::find_coordinator::FindCoordinatorResponse, quorate_net::DecodeError> { <quorate_net::wire::find_coordinator::FindCoordinatorResponse>::decode(a, b) }
fn find_coordinator_response_encode(a: &quorate_net::wire::find_coordinator::FindCoordinatorResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::find_coordinator::FindCoordinatorResponse>::encode(a, b, c) }
fn find_coordinator_response_traits(it: quorate_net::wire::find_coordinator::FindCoordinatorResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn key_type_group() -> i8 { quorate_net::wire::find_coordinator::KEY_TYPE_GROUP }
fn key_type_transaction() -> i8 { quorate_net::wire::find_coordinator::KEY_TYPE_TRANSACTION }
fn heartbeat_request(it: quorate_net::wire::heartbeat::HeartbeatRequest) { let quorate_net::wire::heartbeat::HeartbeatRequest { group_id, generation_id, member_id, group_instance_id, .. } = it; let _: (String, i32, String, Option<String>,) = (group_id, generation_id, member_id, group_instance_id,); }
fn heartbeat_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::heartbeat::HeartbeatRequest, quorate_net::DecodeError> { <quorate_net::wire::heartbeat::HeartbeatRequest>::decode(a, b) }
fn heartbeat_request_encode(a: &quorate_net::wire::heartbeat::HeartbeatRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::heartbeat::HeartbeatRequest>::encode(a, b, c) }
fn heartbeat_request_traits(it: quorate_net::wire::heartbeat::HeartbeatRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn heartbeat_response(it: quorate_net::wire::heartbeat::HeartbeatResponse) { let quorate_net::wire::heartbeat::HeartbeatResponse { throttle_time_ms, error_code, .. } = it; let _: (i32, quorate_raft::ErrorCode,) = (throttle_time_ms, error_code,); }
fn heartbeat_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::heartbeat::HeartbeatResponse, quorate_net::DecodeError> { <quorate_net::wire::heartbeat::HeartbeatResponse>::decode(a, b) }
fn heartbeat_response_encode(a: &quorate_net::wire::heartbeat::HeartbeatResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::heartbeat::HeartbeatResponse>::encode(a, b, c) }
fn heartbeat_response_traits(it: quorate_net::wire::heartbeat::HeartbeatResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn altered_config(it: quorate_net::wire::incremental_alter_configs::AlteredConfig) { let quorate_net::wire::incremental_alter_configs::AlteredConfig { name, config_operation, value, .. } = it; let _: (String, i8, Option<String>,) = (name, config_operation, value,); }
fn altered_config_traits(it: quorate_net::wire::incremental_alter_configs::AlteredConfig) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn altered_resource(it: quorate_net::wire::incremental_alter_configs::AlteredResource) { let quorate_net::wire::incremental_alter_configs::AlteredResource { resource_type, resource_name, configs, .. } = it; let _: (i8, String, Vec<quorate_net::wire::incremental_alter_configs::AlteredConfig>,) = (resource_type, resource_name, configs,); }
fn altered_resource_traits(it: quorate_net::wire::incremental_alter_configs::AlteredResource) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn altered_resource_response(it: quorate_net::wire::incremental_alter_configs::AlteredResourceResponse) { let quorate_net::wire::incremental_alter_configs::AlteredResourceResponse { error_code, error_message, resource_type, resource_name, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, i8, String,) = (error_code, error_message, resource_type, resource_name,); }
fn altered_resource_response_traits(it: quorate_net::wire::incremental_alter_configs::AlteredResourceResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delete() -> i8 { quorate_net::wire::incremental_alter_configs::DELETE }
fn incremental_alter_configs_request(it: quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest) { let quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest { resources, validate_only, .. } = it; let _: (Vec<quorate_net::wire::incremental_alter_configs::AlteredResource>, bool,) = (resources, validate_only,); }
fn incremental_alter_configs_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest, quorate_net::DecodeError> { <quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest>::decode(a, b) }
fn incremental_alter_configs_request_encode(a: &quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest>::encode(a, b, c) }
fn incremental_alter_configs_request_traits(it: quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn incremental_alter_configs_response(it: quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse) { let quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse { throttle_time_ms, responses, .. } = it; let _: (i32, Vec<quorate_net::wire::incremental_alter_configs::AlteredResourceResponse>,) = (throttle_time_ms, responses,); }
fn incremental_alter_configs_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse, quorate_net::DecodeError> { <quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse>::decode(a, b) }
fn incremental_alter_configs_response_encode(a: &quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse>::encode(a, b, c) }
fn incremental_alter_configs_response_traits(it: quorate_net::wire::incremental_alter_configs::IncrementalAlterConfigsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn init_producer_id_request(it: quorate_net::wire::init_producer_id::InitProducerIdRequest) { let quorate_net::wire::init_producer_id::InitProducerIdRequest { transactional_id, transaction_timeout_ms, producer_id, producer_epoch, enable_2pc, keep_prepared_txn, .. } = it; let _: (Option<String>, i32, i64, i16, bool, bool,) = (transactional_id, transaction_timeout_ms, producer_id, producer_epoch, enable_2pc, keep_prepared_txn,); }
fn init_producer_id_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::init_producer_id::InitProducerIdRequest, quorate_net::DecodeError> { <quorate_net::wire::init_producer_id::InitProducerIdRequest>::decode(a, b) }
fn init_producer_id_request_encode(a: &quorate_net::wire::init_producer_id::InitProducerIdRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::init_producer_id::InitProducerIdRequest>::encode(a, b, c) }
fn init_producer_id_request_traits(it: quorate_net::wire::init_producer_id::InitProducerIdRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn init_producer_id_response(it: quorate_net::wire::init_producer_id::InitProducerIdResponse) { let quorate_net::wire::init_producer_id::InitProducerIdResponse { throttle_time_ms, error_code, producer_id, producer_epoch, ongoing_txn_producer_id, ongoing_txn_producer_epoch, .. } = it; let _: (i32, quorate_raft::ErrorCode, i64, i16, i64, i16,) = (throttle_time_ms, error_code, producer_id, producer_epoch, ongoing_txn_producer_id, ongoing_txn_producer_epoch,); }
fn init_producer_id_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::init_producer_id::InitProducerIdResponse, quorate_net::DecodeError> { <quorate_net::wire::init_producer_id::InitProducerIdResponse>::decode(a, b) }
fn init_producer_id_response_encode(a: &quorate_net::wire::init_producer_id::InitProducerIdResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::init_producer_id::InitProducerIdResponse>::encode(a, b, c) }
fn init_producer_id_response_traits(it: quorate_net::wire::init_producer_id::InitProducerIdResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn join_group_member(it: quorate_net::wire::join_group::JoinGroupMember) { let quorate_net::wire::join_group::JoinGroupMember { member_id, group_instance_id, metadata, .. } = it; let _: (String, Option<String>, Option<bytes::Bytes>,) = (member_id, group_instance_id, metadata,); }
fn join_group_member_traits(it: quorate_net::wire::join_group::JoinGroupMember) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn join_group_protocol(it: quorate_net::wire::join_group::JoinGroupProtocol) { let quorate_net::wire::join_group::JoinGroupProtocol { name, metadata, .. } = it; let _: (String, Option<bytes::Bytes>,) = (name, metadata,); }
fn join_group_protocol_traits(it: quorate_net::wire::join_group::JoinGroupProtocol) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn join_group_request(it: quorate_net::wire::join_group::JoinGroupRequest) { let quorate_net::wire::join_group::JoinGroupRequest { group_id, session_timeout_ms, rebalance_timeout_ms, member_id, group_instance_id, protocol_type, protocols, reason, client_id, client_host, .. } = it; let _: (String, i32, i32, String, Option<String>, String, Vec<quorate_net::wire::join_group::JoinGroupProtocol>, Option<String>, String, String,) = (group_id, session_timeout_ms, rebalance_timeout_ms, member_id, group_instance_id, protocol_type, protocols, reason, client_id, client_host,); }
fn join_group_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::join_group::JoinGroupRequest, quorate_net::DecodeError> { <quorate_net::wire::join_group::JoinGroupRequest>::decode(a, b) }
fn join_group_request_encode(a: &quorate_net::wire::join_group::JoinGroupRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::join_group::JoinGroupRequest>::encode(a, b, c) }
fn join_group_request_traits(it: quorate_net::wire::join_group::JoinGroupRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn join_group_response(it: quorate_net::wire::join_group::JoinGroupResponse) { let quorate_net::wire::join_group::JoinGroupResponse { throttle_time_ms, error_code, generation_id, protocol_type, protocol_name, leader, skip_assignment, member_id, members, .. } = it; let _: (i32, quorate_raft::ErrorCode, i32, Option<String>, Option<String>, String, bool, String, Vec<quorate_net::wire::join_group::JoinGroupMember>,) = (throttle_time_ms, error_code, generation_id, protocol_type, protocol_name, leader, skip_assignment, member_id, members,); }
fn join_group_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::join_group::JoinGroupResponse, quorate_net::DecodeError> { <quorate_net::wire::join_group::JoinGroupResponse>::decode(a, b) }
fn join_group_response_encode(a: &quorate_net::wire::join_group::JoinGroupResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::join_group::JoinGroupResponse>::encode(a, b, c) }
fn join_group_response_traits(it: quorate_net::wire::join_group::JoinGroupResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn leave_group_request(it: quorate_net::wire::leave_group::LeaveGroupRequest) { let quorate_net::wire::leave_group::LeaveGroupRequest { group_id, member_id, members, .. } = it; let _: (String, String, Vec<quorate_net::wire::leave_group::LeavingMember>,) = (group_id, member_id, members,); }
fn leave_group_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::leave_group::LeaveGroupRequest, quorate_net::DecodeError> { <quorate_net::wire::leave_group::LeaveGroupRequest>::decode(a, b) }
fn leave_group_request_encode(a: &quorate_net::wire::leave_group::LeaveGroupRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::leave_group::LeaveGroupRequest>::encode(a, b, c) }
fn leave_group_request_traits(it: quorate_net::wire::leave_group::LeaveGroupRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn leave_group_response(it: quorate_net::wire::leave_group::LeaveGroupResponse) { let quorate_net::wire::leave_group::LeaveGroupResponse { throttle_time_ms, error_code, members, .. } = it; let _: (i32, quorate_raft::ErrorCode, Vec<quorate_net::wire::leave_group::LeftMember>,) = (throttle_time_ms, error_code, members,); }
fn leave_group_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::leave_group::LeaveGroupResponse, quorate_net::DecodeError> { <quorate_net::wire::leave_group::LeaveGroupResponse>::decode(a, b) }
fn leave_group_response_encode(a: &quorate_net::wire::leave_group::LeaveGroupResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::leave_group::LeaveGroupResponse>::encode(a, b, c) }
fn leave_group_response_traits(it: quorate_net::wire::leave_group::LeaveGroupResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn leaving_member(it: quorate_net::wire::leave_group::LeavingMember) { let quorate_net::wire::leave_group::LeavingMember { member_id, group_instance_id, reason, .. } = it; let _: (String, Option<String>, Option<String>,) = (member_id, group_instance_id, reason,); }
fn leaving_member_traits(it: quorate_net::wire::leave_group::LeavingMember) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn left_member(it: quorate_net::wire::leave_group::LeftMember) { let quorate_net::wire::leave_group::LeftMember { member_id, group_instance_id, error_code, .. } = it; let _: (String, Option<String>, quorate_raft::ErrorCode,) = (member_id, group_instance_id, error_code,); }
fn left_member_traits(it: quorate_net::wire::leave_group::LeftMember) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_groups_request(it: quorate_net::wire::list_groups::ListGroupsRequest) { let quorate_net::wire::list_groups::ListGroupsRequest { states_filter, types_filter, .. } = it; let _: (Vec<String>, Vec<String>,) = (states_filter, types_filter,); }
fn list_groups_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_groups::ListGroupsRequest, quorate_net::DecodeError> { <quorate_net::wire::list_groups::ListGroupsRequest>::decode(a, b) }
fn list_groups_request_encode(a: &quorate_net::wire::list_groups::ListGroupsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_groups::ListGroupsRequest>::encode(a, b, c) }
fn list_groups_request_traits(it: quorate_net::wire::list_groups::ListGroupsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_groups_response(it: quorate_net::wire::list_groups::ListGroupsResponse) { let quorate_net::wire::list_groups::ListGroupsResponse { throttle_time_ms, error_code, groups, .. } = it; let _: (i32, quorate_raft::ErrorCode, Vec<quorate_net::wire::list_groups::ListedGroup>,) = (throttle_time_ms, error_code, groups,); }
fn list_groups_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_groups::ListGroupsResponse, quorate_net::DecodeError> { <quorate_net::wire::list_groups::ListGroupsResponse>::decode(a, b) }
fn list_groups_response_encode(a: &quorate_net::wire::list_groups::ListGroupsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_groups::ListGroupsResponse>::encode(a, b, c) }
fn list_groups_response_traits(it: quorate_net::wire::list_groups::ListGroupsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn listed_group(it: quorate_net::wire::list_groups::ListedGroup) { let quorate_net::wire::list_groups::ListedGroup { group_id, protocol_type, group_state, group_type, .. } = it; let _: (String, String, String, String,) = (group_id, protocol_type, group_state, group_type,); }
fn listed_group_traits(it: quorate_net::wire::list_groups::ListedGroup) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn earliest_local_timestamp() -> i64 { quorate_net::wire::list_offsets::EARLIEST_LOCAL_TIMESTAMP }
fn earliest_pending_upload_timestamp() -> i64 { quorate_net::wire::list_offsets::EARLIEST_PENDING_UPLOAD_TIMESTAMP }
fn earliest_timestamp() -> i64 { quorate_net::wire::list_offsets::EARLIEST_TIMESTAMP }
fn first_segment_timestamp() -> i64 { quorate_net::wire::list_offsets::FIRST_SEGMENT_TIMESTAMP }
fn latest_tiered_timestamp() -> i64 { quorate_net::wire::list_offsets::LATEST_TIERED_TIMESTAMP }
fn latest_timestamp() -> i64 { quorate_net::wire::list_offsets::LATEST_TIMESTAMP }
fn list_offsets_partition(it: quorate_net::wire::list_offsets::ListOffsetsPartition) { let quorate_net::wire::list_offsets::ListOffsetsPartition { partition_index, current_leader_epoch, timestamp, .. } = it; let _: (i32, quorate_raft::Epoch, i64,) = (partition_index, current_leader_epoch, timestamp,); }
fn list_offsets_partition_traits(it: quorate_net::wire::list_offsets::ListOffsetsPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_offsets_partition_response(it: quorate_net::wire::list_offsets::ListOffsetsPartitionResponse) { let quorate_net::wire::list_offsets::ListOffsetsPartitionResponse { partition_index, error_code, timestamp, offset, leader_epoch, .. } = it; let _: (i32, quorate_raft::ErrorCode, i64, quorate_raft::Offset, quorate_raft::Epoch,) = (partition_index, error_code, timestamp, offset, leader_epoch,); }
fn list_offsets_partition_response_traits(it: quorate_net::wire::list_offsets::ListOffsetsPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_offsets_request(it: quorate_net::wire::list_offsets::ListOffsetsRequest) { let quorate_net::wire::list_offsets::ListOffsetsRequest { replica_id, isolation_level, topics, timeout_ms, .. } = it; let _: (quorate_raft::NodeId, i8, Vec<quorate_net::wire::list_offsets::ListOffsetsTopic>, i32,) = (replica_id, isolation_level, topics, timeout_ms,); }
fn list_offsets_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_offsets::ListOffsetsRequest, quorate_net::DecodeError> { <quorate_net::wire::list_offsets::ListOffsetsRequest>::decode(a, b) }
fn list_offsets_request_encode(a: &quorate_net::wire::list_offsets::ListOffsetsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_offsets::ListOffsetsRequest>::encode(a, b, c) }
fn list_offsets_request_traits(it: quorate_net::wire::list_offsets::ListOffsetsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_offsets_response(it: quorate_net::wire::list_offsets::ListOffsetsResponse) { let quorate_net::wire::list_offsets::ListOffsetsResponse { throttle_time_ms, topics, .. } = it; let _: (i32, Vec<quorate_net::wire::list_offsets::ListOffsetsTopicResponse>,) = (throttle_time_ms, topics,); }
fn list_offsets_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_offsets::ListOffsetsResponse, quorate_net::DecodeError> { <quorate_net::wire::list_offsets::ListOffsetsResponse>::decode(a, b) }
fn list_offsets_response_encode(a: &quorate_net::wire::list_offsets::ListOffsetsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_offsets::ListOffsetsResponse>::encode(a, b, c) }
fn list_offsets_response_traits(it: quorate_net::wire::list_offsets::ListOffsetsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn list_offsets_topic(it: quorate_net::wire::list_offsets::ListOffsetsTopic) { let quorate_net::wire::list_offsets::ListOffsetsTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::list_offsets::ListOffsetsPartition>,) = (name, partitions,); }
fn list_offsets_topic_traits(it: quorate_net::wire::list_offsets::ListOffsetsTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_offsets_topic_response(it: quorate_net::wire::list_offsets::ListOffsetsTopicResponse) { let quorate_net::wire::list_offsets::ListOffsetsTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::list_offsets::ListOffsetsPartitionResponse>,) = (name, partitions,); }
fn list_offsets_topic_response_traits(it: quorate_net::wire::list_offsets::ListOffsetsTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn max_timestamp() -> i64 { quorate_net::wire::list_offsets::MAX_TIMESTAMP }
fn list_partition_reassignments_request(it: quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest) { let quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest { timeout_ms, topics, .. } = it; let _: (i32, Option<Vec<quorate_net::wire::list_partition_reassignments::ListedTopic>>,) = (timeout_ms, topics,); }
fn list_partition_reassignments_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest, quorate_net::DecodeError> { <quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest>::decode(a, b) }
fn list_partition_reassignments_request_encode(a: &quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest>::encode(a, b, c) }
fn list_partition_reassignments_request_traits(it: quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn list_partition_reassignments_response(it: quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse) { let quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse { throttle_time_ms, error_code, error_message, topics, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::list_partition_reassignments::MovingTopic>,) = (throttle_time_ms, error_code, error_message, topics,); }
fn list_partition_reassignments_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse, quorate_net::DecodeError> { <quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse>::decode(a, b) }
fn list_partition_reassignments_response_encode(a: &quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse>::encode(a, b, c) }
fn list_partition_reassignments_response_traits(it: quorate_net::wire::list_partition_reassignments::ListPartitionReassignmentsResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn listed_topic(it: quorate_net::wire::list_partition_reassignments::ListedTopic) { let quorate_net::wire::list_partition_reassignments::ListedTopic { name, partition_indexes, .. } = it; let _: (String, Vec<i32>,) = (name, partition_indexes,); }
fn listed_topic_traits(it: quorate_net::wire::list_partition_reassignments::ListedTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn moving_partition(it: quorate_net::wire::list_partition_reassignments::MovingPartition) { let quorate_net::wire::list_partition_reassignments::MovingPartition { partition_index, replicas, adding_replicas, removing_replicas, target_errors, .. } = it; let _: (i32, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>, Vec<quorate_net::wire::TargetError>,) = (partition_index, replicas, adding_replicas, removing_replicas, target_errors,); }
fn moving_partition_traits(it: quorate_net::wire::list_partition_reassignments::MovingPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn moving_topic(it: quorate_net::wire::list_partition_reassignments::MovingTopic) { let quorate_net::wire::list_partition_reassignments::MovingTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::list_partition_reassignments::MovingPartition>,) = (name, partitions,); }
fn moving_topic_traits(it: quorate_net::wire::list_partition_reassignments::MovingTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_broker(it: quorate_net::wire::metadata::MetadataBroker) { let quorate_net::wire::metadata::MetadataBroker { node_id, host, port, rack, .. } = it; let _: (quorate_raft::NodeId, String, i32, Option<String>,) = (node_id, host, port, rack,); }
fn metadata_broker_traits(it: quorate_net::wire::metadata::MetadataBroker) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_partition(it: quorate_net::wire::metadata::MetadataPartition) { let quorate_net::wire::metadata::MetadataPartition { error_code, partition_index, leader_id, leader_epoch, replica_nodes, isr_nodes, offline_replicas, .. } = it; let _: (quorate_raft::ErrorCode, i32, quorate_raft::NodeId, quorate_raft::Epoch, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>,) = (error_code, partition_index, leader_id, leader_epoch, replica_nodes, isr_nodes, offline_replicas,); }
fn metadata_partition_traits(it: quorate_net::wire::metadata::MetadataPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_request(it: quorate_net::wire::metadata::MetadataRequest) { let quorate_net::wire::metadata::MetadataRequest { topics, allow_auto_topic_creation, include_cluster_authorized_operations, include_topic_authorized_operations, .. } = it; let _: (Option<Vec<quorate_net::wire::metadata::MetadataTopicRequest>>, bool, bool, bool,) = (topics, allow_auto_topic_creation, include_cluster_authorized_operations, include_topic_authorized_operations,); }
fn metadata_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::metadata::MetadataRequest, quorate_net::DecodeError> { <quorate_net::wire::metadata::MetadataRequest>::decode(a, b) }
fn metadata_request_encode(a: &quorate_net::wire::metadata::MetadataRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::metadata::MetadataRequest>::encode(a, b, c) }
fn metadata_request_traits(it: quorate_net::wire::metadata::MetadataRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_response(it: quorate_net::wire::metadata::MetadataResponse) { let quorate_net::wire::metadata::MetadataResponse { throttle_time_ms, brokers, cluster_id, controller_id, topics, cluster_authorized_operations, error_code, .. } = it; let _: (i32, Vec<quorate_net::wire::metadata::MetadataBroker>, Option<String>, quorate_raft::NodeId, Vec<quorate_net::wire::metadata::MetadataTopic>, i32, quorate_raft::ErrorCode,) = (throttle_time_ms, brokers, cluster_id, controller_id, topics, cluster_authorized_operations, error_code,); }
fn metadata_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::metadata::MetadataResponse, quorate_net::DecodeError> { <quorate_net::wire::metadata::MetadataResponse>::decode(a, b) }
fn metadata_response_encode(a: &quorate_net::wire::metadata::MetadataResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::metadata::MetadataResponse>::encode(a, b, c) }
fn metadata_response_traits(it: quorate_net::wire::metadata::MetadataResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn metadata_topic(it: quorate_net::wire::metadata::MetadataTopic) { let quorate_net::wire::metadata::MetadataTopic { error_code, name, topic_id, is_internal, partitions, topic_authorized_operations, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, quorate_net::Uuid, bool, Vec<quorate_net::wire::metadata::MetadataPartition>, i32,) = (error_code, name, topic_id, is_internal, partitions, topic_authorized_operations,); }
fn metadata_topic_traits(it: quorate_net::wire::metadata::MetadataTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_topic_request(it: quorate_net::wire::metadata::MetadataTopicRequest) { let quorate_net::wire::metadata::MetadataTopicRequest { topic_id, name, .. } = it; let _: (quorate_net::Uuid, Option<String>,) = (topic_id, name,); }
fn metadata_topic_request_traits(it: quorate_net::wire::metadata::MetadataTopicRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn operations_unknown() -> i32 { quorate_net::wire::metadata::OPERATIONS_UNKNOWN }
fn offset_commit_partition(it: quorate_net::wire::offset_commit::OffsetCommitPartition) { let quorate_net::wire::offset_commit::OffsetCommitPartition { partition_index, committed_offset, committed_leader_epoch, committed_metadata, .. } = it; let _: (i32, quorate_raft::Offset, quorate_raft::Epoch, Option<String>,) = (partition_index, committed_offset, committed_leader_epoch, committed_metadata,); }
fn offset_commit_partition_traits(it: quorate_net::wire::offset_commit::OffsetCommitPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_commit_partition_response(it: quorate_net::wire::offset_commit::OffsetCommitPartitionResponse) { let quorate_net::wire::offset_commit::OffsetCommitPartitionResponse { partition_index, error_code, .. } = it; let _: (i32, quorate_raft::ErrorCode,) = (partition_index, error_code,); }
fn offset_commit_partition_response_traits(it: quorate_net::wire::offset_commit::OffsetCommitPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_commit_request(it: quorate_net::wire::offset_commit::OffsetCommitRequest) { let quorate_net::wire::offset_commit::OffsetCommitRequest { group_id, generation_id_or_member_epoch, member_id, group_instance_id, retention_time_ms, topics, .. } = it; let _: (String, i32, String, Option<String>, i64, Vec<quorate_net::wire::offset_commit::OffsetCommitTopic>,) = (group_id, generation_id_or_member_epoch, member_id, group_instance_id, retention_time_ms, topics,); }
fn offset_commit_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_commit::OffsetCommitRequest, quorate_net::DecodeError> { <quorate_net::wire::offset_commit::OffsetCommitRequest>::decode(a, b) }
fn offset_commit_request_encode(a: &quorate_net::wire::offset_commit::OffsetCommitRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_commit::OffsetCommitRequest>::encode(a, b, c) }
fn offset_commit_request_traits(it: quorate_net::wire::offset_commit::OffsetCommitRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_commit_response(it: quorate_net::wire::offset_commit::OffsetCommitResponse) { let quorate_net::wire::offset_commit::OffsetCommitResponse { throttle_time_ms, topics, .. } = it; let _: (i32, Vec<quorate_net::wire::offset_commit::OffsetCommitTopicResponse>,) = (throttle_time_ms, topics,); }
fn offset_commit_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_commit::OffsetCommitResponse, quorate_net::DecodeError> { <quorate_net::wire::offset_commit::OffsetCommitResponse>::decode(a, b) }
fn offset_commit_response_encode(a: &quorate_net::wire::offset_commit::OffsetCommitResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_commit::OffsetCommitResponse>::encode(a, b, c) }
fn offset_commit_response_traits(it: quorate_net::wire::offset_commit::OffsetCommitResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn offset_commit_topic(it: quorate_net::wire::offset_commit::OffsetCommitTopic) { let quorate_net::wire::offset_commit::OffsetCommitTopic { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::offset_commit::OffsetCommitPartition>,) = (name, partitions,); }
fn offset_commit_topic_traits(it: quorate_net::wire::offset_commit::OffsetCommitTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_commit_topic_response(it: quorate_net::wire::offset_commit::OffsetCommitTopicResponse) { let quorate_net::wire::offset_commit::OffsetCommitTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::offset_commit::OffsetCommitPartitionResponse>,) = (name, partitions,); }
fn offset_commit_topic_response_traits(it: quorate_net::wire::offset_commit::OffsetCommitTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_delete_request(it: quorate_net::wire::offset_delete::OffsetDeleteRequest) { let quorate_net::wire::offset_delete::OffsetDeleteRequest { group_id, topics, .. } = it; let _: (String, Vec<quorate_net::wire::offset_fetch::OffsetFetchTopic>,) = (group_id, topics,); }
fn offset_delete_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_delete::OffsetDeleteRequest, quorate_net::DecodeError> { <quorate_net::wire::offset_delete::OffsetDeleteRequest>::decode(a, b) }
fn offset_delete_request_encode(a: &quorate_net::wire::offset_delete::OffsetDeleteRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_delete::OffsetDeleteRequest>::encode(a, b, c) }
fn offset_delete_request_traits(it: quorate_net::wire::offset_delete::OffsetDeleteRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_delete_response(it: quorate_net::wire::offset_delete::OffsetDeleteResponse) { let quorate_net::wire::offset_delete::OffsetDeleteResponse { error_code, throttle_time_ms, topics, .. } = it; let _: (quorate_raft::ErrorCode, i32, Vec<quorate_net::wire::offset_commit::OffsetCommitTopicResponse>,) = (error_code, throttle_time_ms, topics,); }
fn offset_delete_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_delete::OffsetDeleteResponse, quorate_net::DecodeError> { <quorate_net::wire::offset_delete::OffsetDeleteResponse>::decode(a, b) }
fn offset_delete_response_encode(a: &quorate_net::wire::offset_delete::OffsetDeleteResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_delete::OffsetDeleteResponse>::encode(a, b, c) }
fn offset_delete_response_traits(it: quorate_net::wire::offset_delete::OffsetDeleteResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn offset_fetch_group(it: quorate_net::wire::offset_fetch::OffsetFetchGroup) { let quorate_net::wire::offset_fetch::OffsetFetchGroup { group_id, member_id, member_epoch, topics, .. } = it; let _: (String, Option<String>, i32, Option<Vec<quorate_net::wire::offset_fetch::OffsetFetchTopic>>,) = (group_id, member_id, member_epoch, topics,); }
fn offset_fetch_group_traits(it: quorate_net::wire::offset_fetch::OffsetFetchGroup) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_fetch_group_response(it: quorate_net::wire::offset_fetch::OffsetFetchGroupResponse) { let quorate_net::wire::offset_fetch::OffsetFetchGroupResponse { group_id, topics, error_code, .. } = it; let _: (String, Vec<quorate_net::wire::offset_fetch::OffsetFetchTopicResponse>, quorate_raft::ErrorCode,) = (group_id, topics, error_code,); }
fn offset_fetch_group_response_traits(it: quorate_net::wire::offset_fetch::OffsetFetchGroupResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_fetch_partition_response(it: quorate_net::wire::offset_fetch::OffsetFetchPartitionResponse) { let quorate_net::wire::offset_fetch::OffsetFetchPartitionResponse { partition_index, committed_offset, committed_leader_epoch, metadata, error_code, .. } = it; let _: (i32, quorate_raft::Offset, quorate_raft::Epoch, Option<String>, quorate_raft::ErrorCode,) = (partition_index, committed_offset, committed_leader_epoch, metadata, error_code,); }
fn offset_fetch_partition_response_traits(it: quorate_net::wire::offset_fetch::OffsetFetchPartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_fetch_request(it: quorate_net::wire::offset_fetch::OffsetFetchRequest) { let quorate_net::wire::offset_fetch::OffsetFetchRequest { group_id, topics, groups, require_stable, .. } = it; let _: (String, Option<Vec<quorate_net::wire::offset_fetch::OffsetFetchTopic>>, Vec<quorate_net::wire::offset_fetch::OffsetFetchGroup>, bool,) = (group_id, topics, groups, require_stable,); }
fn offset_fetch_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_fetch::OffsetFetchRequest, quorate_net::DecodeError> { <quorate_net::wire::offset_fetch::OffsetFetchRequest>::decode(a, b) }
fn offset_fetch_request_encode(a: &quorate_net::wire::offset_fetch::OffsetFetchRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_fetch::OffsetFetchRequest>::encode(a, b, c) }
fn offset_fetch_request_traits(it: quorate_net::wire::offset_fetch::OffsetFetchRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_fetch_response(it: quorate_net::wire::offset_fetch::OffsetFetchResponse) { let quorate_net::wire::offset_fetch::OffsetFetchResponse { throttle_time_ms, topics, error_code, groups, .. } = it; let _: (i32, Vec<quorate_net::wire::offset_fetch::OffsetFetchTopicResponse>, quorate_raft::ErrorCode, Vec<quorate_net::wire::offset_fetch::OffsetFetchGroupResponse>,) = (throttle_time_ms, topics, error_code, groups,); }
fn offset_fetch_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_fetch::OffsetFetchResponse, quorate_net::DecodeError> { <quorate_net::wire::offset_fetch::OffsetFetchResponse>::decode(a, b) }
fn offset_fetch_response_encode(a: &quorate_net::wire::offset_fetch::OffsetFetchResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_fetch::OffsetFetchResponse>::encode(a, b, c) }
fn offset_fetch_response_traits(it: quorate_net::wire::offset_fetch::OffsetFetchResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn offset_fetch_topic(it: quorate_net::wire::offset_fetch::OffsetFetchTopic) { let quorate_net::wire::offset_fetch::OffsetFetchTopic { name, partition_indexes, .. } = it; let _: (String, Vec<i32>,) = (name, partition_indexes,); }
fn offset_fetch_topic_traits(it: quorate_net::wire::offset_fetch::OffsetFetchTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_fetch_topic_response(it: quorate_net::wire::offset_fetch::OffsetFetchTopicResponse) { let quorate_net::wire::offset_fetch::OffsetFetchTopicResponse { name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::offset_fetch::OffsetFetchPartitionResponse>,) = (name, partitions,); }
fn offset_fetch_topic_response_traits(it: quorate_net::wire::offset_fetch::OffsetFetchTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn epoch_end_offset_2(it: quorate_net::wire::offset_for_leader_epoch::EpochEndOffset) { let quorate_net::wire::offset_for_leader_epoch::EpochEndOffset { error_code, partition, leader_epoch, end_offset, .. } = it; let _: (quorate_raft::ErrorCode, i32, quorate_raft::Epoch, quorate_raft::Offset,) = (error_code, partition, leader_epoch, end_offset,); }
fn epoch_end_offset_traits_2(it: quorate_net::wire::offset_for_leader_epoch::EpochEndOffset) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_for_leader_epoch_request(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest) { let quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest { replica_id, topics, .. } = it; let _: (quorate_raft::NodeId, Vec<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopic>,) = (replica_id, topics,); }
fn offset_for_leader_epoch_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest, quorate_net::DecodeError> { <quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest>::decode(a, b) }
fn offset_for_leader_epoch_request_encode(a: &quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest>::encode(a, b, c) }
fn offset_for_leader_epoch_request_traits(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_for_leader_epoch_response(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse) { let quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse { throttle_time_ms, topics, .. } = it; let _: (i32, Vec<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopicResult>,) = (throttle_time_ms, topics,); }
fn offset_for_leader_epoch_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse, quorate_net::DecodeError> { <quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse>::decode(a, b) }
fn offset_for_leader_epoch_response_encode(a: &quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse>::encode(a, b, c) }
fn offset_for_leader_epoch_response_traits(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderEpochResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn offset_for_leader_partition(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderPartition) { let quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch, .. } = it; let _: (i32, quorate_raft::Epoch, quorate_raft::Epoch,) = (partition, current_leader_epoch, leader_epoch,); }
fn offset_for_leader_partition_traits(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderPartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_for_leader_topic(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopic) { let quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopic { topic, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderPartition>,) = (topic, partitions,); }
fn offset_for_leader_topic_traits(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset_for_leader_topic_result(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopicResult) { let quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopicResult { topic, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::offset_for_leader_epoch::EpochEndOffset>,) = (topic, partitions,); }
fn offset_for_leader_topic_result_traits(it: quorate_net::wire::offset_for_leader_epoch::OffsetForLeaderTopicResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_partition(it: quorate_net::wire::produce::ProducePartition) { let quorate_net::wire::produce::ProducePartition { index, records, .. } = it; let _: (i32, Option<bytes::Bytes>,) = (index, records,); }
fn produce_partition_traits(it: quorate_net::wire::produce::ProducePartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_partition_response(it: quorate_net::wire::produce::ProducePartitionResponse) { let quorate_net::wire::produce::ProducePartitionResponse { index, error_code, base_offset, log_append_time_ms, log_start_offset, record_errors, error_message, current_leader, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_raft::Offset, i64, quorate_raft::Offset, Vec<quorate_net::wire::produce::RecordError>, Option<String>, quorate_net::wire::LeaderIdAndEpoch,) = (index, error_code, base_offset, log_append_time_ms, log_start_offset, record_errors, error_message, current_leader,); }
fn produce_partition_response_traits(it: quorate_net::wire::produce::ProducePartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_request(it: quorate_net::wire::produce::ProduceRequest) { let quorate_net::wire::produce::ProduceRequest { transactional_id, acks, timeout_ms, topic_data, .. } = it; let _: (Option<String>, i16, i32, quorate_net::wire::Few<quorate_net::wire::produce::ProduceTopic>,) = (transactional_id, acks, timeout_ms, topic_data,); }
fn produce_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::produce::ProduceRequest, quorate_net::DecodeError> { <quorate_net::wire::produce::ProduceRequest>::decode(a, b) }
fn produce_request_encode(a: &quorate_net::wire::produce::ProduceRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::produce::ProduceRequest>::encode(a, b, c) }
fn produce_request_traits(it: quorate_net::wire::produce::ProduceRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_response(it: quorate_net::wire::produce::ProduceResponse) { let quorate_net::wire::produce::ProduceResponse { responses, throttle_time_ms, node_endpoints, .. } = it; let _: (quorate_net::wire::Few<quorate_net::wire::produce::ProduceTopicResponse>, i32, Vec<quorate_net::wire::BrokerEndpoint>,) = (responses, throttle_time_ms, node_endpoints,); }
fn produce_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::produce::ProduceResponse, quorate_net::DecodeError> { <quorate_net::wire::produce::ProduceResponse>::decode(a, b) }
fn produce_response_encode(a: &quorate_net::wire::produce::ProduceResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::produce::ProduceResponse>::encode(a, b, c) }
fn produce_response_traits(it: quorate_net::wire::produce::ProduceResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn produce_topic(it: quorate_net::wire::produce::ProduceTopic) { let quorate_net::wire::produce::ProduceTopic { name, topic_id, partition_data, .. } = it; let _: (quorate_net::wire::Name, quorate_net::Uuid, quorate_net::wire::Few<quorate_net::wire::produce::ProducePartition>,) = (name, topic_id, partition_data,); }
fn produce_topic_traits(it: quorate_net::wire::produce::ProduceTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_topic_response(it: quorate_net::wire::produce::ProduceTopicResponse) { let quorate_net::wire::produce::ProduceTopicResponse { name, topic_id, partition_responses, .. } = it; let _: (quorate_net::wire::Name, quorate_net::Uuid, quorate_net::wire::Few<quorate_net::wire::produce::ProducePartitionResponse>,) = (name, topic_id, partition_responses,); }
fn produce_topic_response_traits(it: quorate_net::wire::produce::ProduceTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn record_error(it: quorate_net::wire::produce::RecordError) { let quorate_net::wire::produce::RecordError { batch_index, batch_index_error_message, .. } = it; let _: (i32, Option<String>,) = (batch_index, batch_index_error_message,); }
fn record_error_traits(it: quorate_net::wire::produce::RecordError) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn remove_raft_voter_request(it: quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest) { let quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id, .. } = it; let _: (Option<String>, quorate_raft::NodeId, quorate_raft::DirectoryId,) = (cluster_id, voter_id, voter_directory_id,); }
fn remove_raft_voter_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest, quorate_net::DecodeError> { <quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest>::decode(a, b) }
fn remove_raft_voter_request_encode(a: &quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest>::encode(a, b, c) }
fn remove_raft_voter_request_traits(it: quorate_net::wire::remove_raft_voter::RemoveRaftVoterRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn remove_raft_voter_response(it: quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse) { let quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse { throttle_time_ms, error_code, error_message, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>,) = (throttle_time_ms, error_code, error_message,); }
fn remove_raft_voter_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse, quorate_net::DecodeError> { <quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse>::decode(a, b) }
fn remove_raft_voter_response_encode(a: &quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse>::encode(a, b, c) }
fn remove_raft_voter_response_traits(it: quorate_net::wire::remove_raft_voter::RemoveRaftVoterResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn sasl_authenticate_request(it: quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest) { let quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest { auth_bytes, .. } = it; let _: (Option<bytes::Bytes>,) = (auth_bytes,); }
fn sasl_authenticate_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest, quorate_net::DecodeError> { <quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest>::decode(a, b) }
fn sasl_authenticate_request_encode(a: &quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest>::encode(a, b, c) }
fn sasl_authenticate_request_traits(it: quorate_net::wire::sasl_authenticate::SaslAuthenticateRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sasl_authenticate_response(it: quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse) { let quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse { error_code, error_message, auth_bytes, session_lifetime_ms, .. } = it; let _: (quorate_raft::ErrorCode, Option<String>, Option<bytes::Bytes>, i64,) = (error_code, error_message, auth_bytes, session_lifetime_ms,); }
fn sasl_authenticate_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse, quorate_net::DecodeError> { <quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse>::decode(a, b) }
fn sasl_authenticate_response_encode(a: &quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse>::encode(a, b, c) }
fn sasl_authenticate_response_traits(it: quorate_net::wire::sasl_authenticate::SaslAuthenticateResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn sasl_handshake_request(it: quorate_net::wire::sasl_handshake::SaslHandshakeRequest) { let quorate_net::wire::sasl_handshake::SaslHandshakeRequest { mechanism, .. } = it; let _: (String,) = (mechanism,); }
fn sasl_handshake_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sasl_handshake::SaslHandshakeRequest, quorate_net::DecodeError> { <quorate_net::wire::sasl_handshake::SaslHandshakeRequest>::decode(a, b) }
fn sasl_handshake_request_encode(a: &quorate_net::wire::sasl_handshake::SaslHandshakeRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sasl_handshake::SaslHandshakeRequest>::encode(a, b, c) }
fn sasl_handshake_request_traits(it: quorate_net::wire::sasl_handshake::SaslHandshakeRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sasl_handshake_response(it: quorate_net::wire::sasl_handshake::SaslHandshakeResponse) { let quorate_net::wire::sasl_handshake::SaslHandshakeResponse { error_code, mechanisms, .. } = it; let _: (quorate_raft::ErrorCode, Vec<String>,) = (error_code, mechanisms,); }
fn sasl_handshake_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sasl_handshake::SaslHandshakeResponse, quorate_net::DecodeError> { <quorate_net::wire::sasl_handshake::SaslHandshakeResponse>::decode(a, b) }
fn sasl_handshake_response_encode(a: &quorate_net::wire::sasl_handshake::SaslHandshakeResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sasl_handshake::SaslHandshakeResponse>::encode(a, b, c) }
fn sasl_handshake_response_traits(it: quorate_net::wire::sasl_handshake::SaslHandshakeResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn member_assignment(it: quorate_net::wire::sync_group::MemberAssignment) { let quorate_net::wire::sync_group::MemberAssignment { member_id, assignment, .. } = it; let _: (String, Option<bytes::Bytes>,) = (member_id, assignment,); }
fn member_assignment_traits(it: quorate_net::wire::sync_group::MemberAssignment) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sync_group_request(it: quorate_net::wire::sync_group::SyncGroupRequest) { let quorate_net::wire::sync_group::SyncGroupRequest { group_id, generation_id, member_id, group_instance_id, protocol_type, protocol_name, assignments, .. } = it; let _: (String, i32, String, Option<String>, Option<String>, Option<String>, Vec<quorate_net::wire::sync_group::MemberAssignment>,) = (group_id, generation_id, member_id, group_instance_id, protocol_type, protocol_name, assignments,); }
fn sync_group_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sync_group::SyncGroupRequest, quorate_net::DecodeError> { <quorate_net::wire::sync_group::SyncGroupRequest>::decode(a, b) }
fn sync_group_request_encode(a: &quorate_net::wire::sync_group::SyncGroupRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sync_group::SyncGroupRequest>::encode(a, b, c) }
fn sync_group_request_traits(it: quorate_net::wire::sync_group::SyncGroupRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sync_group_response(it: quorate_net::wire::sync_group::SyncGroupResponse) { let quorate_net::wire::sync_group::SyncGroupResponse { throttle_time_ms, error_code, protocol_type, protocol_name, assignment, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Option<String>, Option<bytes::Bytes>,) = (throttle_time_ms, error_code, protocol_type, protocol_name, assignment,); }
fn sync_group_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::sync_group::SyncGroupResponse, quorate_net::DecodeError> { <quorate_net::wire::sync_group::SyncGroupResponse>::decode(a, b) }
fn sync_group_response_encode(a: &quorate_net::wire::sync_group::SyncGroupResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::sync_group::SyncGroupResponse>::encode(a, b, c) }
fn sync_group_response_traits(it: quorate_net::wire::sync_group::SyncGroupResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn feature_update(it: quorate_net::wire::update_features::FeatureUpdate) { let quorate_net::wire::update_features::FeatureUpdate { feature, max_version_level, allow_downgrade, upgrade_type, .. } = it; let _: (String, i16, bool, i8,) = (feature, max_version_level, allow_downgrade, upgrade_type,); }
fn feature_update_traits(it: quorate_net::wire::update_features::FeatureUpdate) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn feature_update_result(it: quorate_net::wire::update_features::FeatureUpdateResult) { let quorate_net::wire::update_features::FeatureUpdateResult { feature, error_code, error_message, .. } = it; let _: (String, quorate_raft::ErrorCode, Option<String>,) = (feature, error_code, error_message,); }
fn feature_update_result_traits(it: quorate_net::wire::update_features::FeatureUpdateResult) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn upgrade_only() -> i8 { quorate_net::wire::update_features::UPGRADE_ONLY }
fn update_features_request(it: quorate_net::wire::update_features::UpdateFeaturesRequest) { let quorate_net::wire::update_features::UpdateFeaturesRequest { timeout_ms, feature_updates, validate_only, .. } = it; let _: (i32, Vec<quorate_net::wire::update_features::FeatureUpdate>, bool,) = (timeout_ms, feature_updates, validate_only,); }
fn update_features_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::update_features::UpdateFeaturesRequest, quorate_net::DecodeError> { <quorate_net::wire::update_features::UpdateFeaturesRequest>::decode(a, b) }
fn update_features_request_encode(a: &quorate_net::wire::update_features::UpdateFeaturesRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::update_features::UpdateFeaturesRequest>::encode(a, b, c) }
fn update_features_request_traits(it: quorate_net::wire::update_features::UpdateFeaturesRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn update_features_response(it: quorate_net::wire::update_features::UpdateFeaturesResponse) { let quorate_net::wire::update_features::UpdateFeaturesResponse { throttle_time_ms, error_code, error_message, results, .. } = it; let _: (i32, quorate_raft::ErrorCode, Option<String>, Vec<quorate_net::wire::update_features::FeatureUpdateResult>,) = (throttle_time_ms, error_code, error_message, results,); }
fn update_features_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::update_features::UpdateFeaturesResponse, quorate_net::DecodeError> { <quorate_net::wire::update_features::UpdateFeaturesResponse>::decode(a, b) }
fn update_features_response_encode(a: &quorate_net::wire::update_features::UpdateFeaturesResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::update_features::UpdateFeaturesResponse>::encode(a, b, c) }
fn update_features_response_traits(it: quorate_net::wire::update_features::UpdateFeaturesResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn supported_range(it: quorate_net::wire::update_raft_voter::SupportedRange) { let quorate_net::wire::update_raft_voter::SupportedRange { min_supported_version, max_supported_version, .. } = it; let _: (i16, i16,) = (min_supported_version, max_supported_version,); }
fn supported_range_traits(it: quorate_net::wire::update_raft_voter::SupportedRange) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn update_raft_voter_request(it: quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest) { let quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest { cluster_id, current_leader_epoch, voter_id, voter_directory_id, listeners, kraft_version_feature, .. } = it; let _: (Option<String>, quorate_raft::Epoch, quorate_raft::NodeId, quorate_raft::DirectoryId, Vec<quorate_net::wire::LeaderEndpoint>, quorate_net::wire::update_raft_voter::SupportedRange,) = (cluster_id, current_leader_epoch, voter_id, voter_directory_id, listeners, kraft_version_feature,); }
fn update_raft_voter_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest, quorate_net::DecodeError> { <quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest>::decode(a, b) }
fn update_raft_voter_request_encode(a: &quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest>::encode(a, b, c) }
fn update_raft_voter_request_traits(it: quorate_net::wire::update_raft_voter::UpdateRaftVoterRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn update_raft_voter_response(it: quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse) { let quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse { throttle_time_ms, error_code, current_leader, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_net::wire::update_raft_voter::VoterUpdateLeader,) = (throttle_time_ms, error_code, current_leader,); }
fn update_raft_voter_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse, quorate_net::DecodeError> { <quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse>::decode(a, b) }
fn update_raft_voter_response_encode(a: &quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse>::encode(a, b, c) }
fn update_raft_voter_response_traits(it: quorate_net::wire::update_raft_voter::UpdateRaftVoterResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn voter_update_leader(it: quorate_net::wire::update_raft_voter::VoterUpdateLeader) { let quorate_net::wire::update_raft_voter::VoterUpdateLeader { leader_id, leader_epoch, host, port, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch, String, i32,) = (leader_id, leader_epoch, host, port,); }
fn voter_update_leader_traits(it: quorate_net::wire::update_raft_voter::VoterUpdateLeader) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_partition(it: quorate_net::wire::vote::VotePartition) { let quorate_net::wire::vote::VotePartition { partition_index, replica_epoch, replica_id, replica_directory_id, voter_directory_id, last_offset_epoch, last_offset, pre_vote, .. } = it; let _: (i32, quorate_raft::Epoch, quorate_raft::NodeId, quorate_raft::DirectoryId, quorate_raft::DirectoryId, quorate_raft::Epoch, quorate_raft::Offset, bool,) = (partition_index, replica_epoch, replica_id, replica_directory_id, voter_directory_id, last_offset_epoch, last_offset, pre_vote,); }
fn vote_partition_traits(it: quorate_net::wire::vote::VotePartition) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_partition_response(it: quorate_net::wire::vote::VotePartitionResponse) { let quorate_net::wire::vote::VotePartitionResponse { partition_index, error_code, leader_id, leader_epoch, vote_granted, .. } = it; let _: (i32, quorate_raft::ErrorCode, quorate_raft::NodeId, quorate_raft::Epoch, bool,) = (partition_index, error_code, leader_id, leader_epoch, vote_granted,); }
fn vote_partition_response_traits(it: quorate_net::wire::vote::VotePartitionResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_request(it: quorate_net::wire::vote::VoteRequest) { let quorate_net::wire::vote::VoteRequest { cluster_id, voter_id, topics, .. } = it; let _: (Option<String>, quorate_raft::NodeId, Vec<quorate_net::wire::vote::VoteTopic>,) = (cluster_id, voter_id, topics,); }
fn vote_request_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::vote::VoteRequest, quorate_net::DecodeError> { <quorate_net::wire::vote::VoteRequest>::decode(a, b) }
fn vote_request_encode(a: &quorate_net::wire::vote::VoteRequest, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::vote::VoteRequest>::encode(a, b, c) }
fn vote_request_traits(it: quorate_net::wire::vote::VoteRequest) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_response(it: quorate_net::wire::vote::VoteResponse) { let quorate_net::wire::vote::VoteResponse { error_code, topics, node_endpoints, .. } = it; let _: (quorate_raft::ErrorCode, Vec<quorate_net::wire::vote::VoteTopicResponse>, Vec<quorate_net::wire::NodeEndpoint>,) = (error_code, topics, node_endpoints,); }
fn vote_response_decode(a: i16, b: &mut quorate_net::Reader<'_>) -> Result<quorate_net::wire::vote::VoteResponse, quorate_net::DecodeError> { <quorate_net::wire::vote::VoteResponse>::decode(a, b) }
fn vote_response_encode(a: &quorate_net::wire::vote::VoteResponse, b: i16, c: &mut quorate_net::Writer) -> Result<(), quorate_net::EncodeError> { <quorate_net::wire::vote::VoteResponse>::encode(a, b, c) }
fn vote_response_traits(it: quorate_net::wire::vote::VoteResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + TryFrom<quorate_net::ApiResponse> + std::fmt::Debug { it }
fn vote_topic(it: quorate_net::wire::vote::VoteTopic) { let quorate_net::wire::vote::VoteTopic { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::vote::VotePartition>,) = (topic_name, partitions,); }
fn vote_topic_traits(it: quorate_net::wire::vote::VoteTopic) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_topic_response(it: quorate_net::wire::vote::VoteTopicResponse) { let quorate_net::wire::vote::VoteTopicResponse { topic_name, partitions, .. } = it; let _: (String, Vec<quorate_net::wire::vote::VotePartitionResponse>,) = (topic_name, partitions,); }
fn vote_topic_response_traits(it: quorate_net::wire::vote::VoteTopicResponse) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }

// quorate-observe
fn admin(it: quorate_observe::admin::Admin) { let quorate_observe::admin::Admin { facts, metrics, shared, inquirer, clock } = it; let _: (quorate_observe::admin::Facts, std::sync::Arc<quorate_observe::metrics::Metrics>, quorate_observe::admin::Shared, quorate_observe::admin::inquiry::Inquirer, quorate_observe::clock::Clock,) = (facts, metrics, shared, inquirer, clock,); }
fn admin_traits(it: quorate_observe::admin::Admin) -> impl Send { it }
fn facts(it: quorate_observe::admin::Facts) { let quorate_observe::admin::Facts { node_id, cluster_id, directory_id, started_ms, topic, log_dir, client_loops } = it; let _: (quorate_raft::NodeId, String, String, i64, String, std::path::PathBuf, usize,) = (node_id, cluster_id, directory_id, started_ms, topic, log_dir, client_loops,); }
fn facts_traits(it: quorate_observe::admin::Facts) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn shared(it: quorate_observe::admin::Shared) { let quorate_observe::admin::Shared { background, problems, guard } = it; let _: (std::sync::Arc<quorate_observe::metrics::BackgroundCounts>, quorate_net::problems::Problems, Option<std::sync::Arc<quorate_net::security::Guard>>,) = (background, problems, guard,); }
fn shared_traits(it: quorate_observe::admin::Shared) -> impl Clone + Default + Send + Sync { it }
fn bind(a: &quorate_raft::Endpoint) -> std::io::Result<std::net::TcpListener> { quorate_observe::admin::bind(a) }
fn change_2(it: quorate_observe::admin::inquiry::Change) { let quorate_observe::admin::inquiry::Change { wall_ms, reason } = it; let _: (i64, &'static str,) = (wall_ms, reason,); }
fn change_traits_2(it: quorate_observe::admin::inquiry::Change) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn inquirer_ask<'s>(a: &'s mut quorate_observe::admin::inquiry::Inquirer, b: quorate_raft::Instant, c: std::time::Duration) -> Result<&'s quorate_observe::admin::inquiry::NodeStatus, quorate_observe::admin::inquiry::Silence> { <quorate_observe::admin::inquiry::Inquirer>::ask(a, b, c) }
fn inquirer_last<'s>(a: &'s quorate_observe::admin::inquiry::Inquirer) -> Option<&'s quorate_observe::admin::inquiry::NodeStatus> { <quorate_observe::admin::inquiry::Inquirer>::last(a) }
fn inquirer_traits(it: quorate_observe::admin::inquiry::Inquirer) -> impl Send { it }
fn node_status(it: quorate_observe::admin::inquiry::NodeStatus) { let quorate_observe::admin::inquiry::NodeStatus { at, wall_ms, role, is_voter, epoch, voted, leader, high_watermark, log_start, log_end, log_size, keeping, is_disk_full, last_epoch, flushed, leader_high_watermark, lag, hears_leader, is_pipelining, caught_up_at, has_majority, disk_stalled_since, is_stopping, voters, targets, quorum, changed } = it; let _: (quorate_raft::Instant, i64, quorate_raft::Role, bool, quorate_raft::Epoch, Option<quorate_raft::NodeId>, quorate_raft::LeaderInfo, Option<quorate_raft::Offset>, quorate_raft::Offset, quorate_raft::Offset, quorate_replica::replica::LogSize, quorate_replica::replica::LogKeeping, bool, quorate_raft::Epoch, quorate_raft::Offset, Option<quorate_raft::Offset>, Option<(quorate_raft::Instant, quorate_raft::Lag)>, bool, bool, Option<quorate_raft::Instant>, bool, Option<quorate_raft::Instant>, bool, quorate_raft::VoterSet, Vec<quorate_raft::NodeId>, Option<quorate_raft::QuorumDescription>, quorate_observe::admin::inquiry::Change,) = (at, wall_ms, role, is_voter, epoch, voted, leader, high_watermark, log_start, log_end, log_size, keeping, is_disk_full, last_epoch, flushed, leader_high_watermark, lag, hears_leader, is_pipelining, caught_up_at, has_majority, disk_stalled_since, is_stopping, voters, targets, quorum, changed,); }
fn node_status_traits(it: quorate_observe::admin::inquiry::NodeStatus) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn respondent_is_asked(a: &quorate_observe::admin::inquiry::Respondent) -> bool { <quorate_observe::admin::inquiry::Respondent>::is_asked(a) }
fn respondent_answer(a: &mut quorate_observe::admin::inquiry::Respondent, b: quorate_observe::admin::inquiry::NodeStatus) { <quorate_observe::admin::inquiry::Respondent>::answer(a, b) }
fn respondent_traits(it: quorate_observe::admin::inquiry::Respondent) -> impl Send + Sync { it }
fn silence(it: quorate_observe::admin::inquiry::Silence) { use quorate_observe::admin::inquiry::Silence as It; match it {
    It::NotStarted => {}
    It::Since(f0) => { let _: (quorate_raft::Instant,) = (f0,); }
} }
fn silence_traits(it: quorate_observe::admin::inquiry::Silence) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn inquiry(a: std::sync::Arc<std::sync::OnceLock<quorate_ring::Waker>>) -> (quorate_observe::admin::inquiry::Inquirer, quorate_observe::admin::inquiry::Respondent) { quorate_observe::admin::inquiry::inquiry(a) }
fn start(a: std::net::TcpListener, b: quorate_observe::admin::Admin) -> std::io::Result<()> { quorate_observe::admin::start(a, b) }
fn start_on(a: Vec<std::net::TcpListener>, b: quorate_observe::admin::Admin, c: std::sync::Arc<quorate_net::peers::Traffic>) -> std::io::Result<()> { quorate_observe::admin::start_on(a, b, c) }
fn clock_new() -> quorate_observe::clock::Clock { <quorate_observe::clock::Clock>::new() }
fn clock_instant(a: &quorate_observe::clock::Clock) -> quorate_raft::Instant { <quorate_observe::clock::Clock>::instant(a) }
fn clock_read(a: &quorate_observe::clock::Clock) -> quorate_replica::Now { <quorate_observe::clock::Clock>::read(a) }
fn clock_traits(it: quorate_observe::clock::Clock) -> impl Clone + Copy + Default + Send + Sync + std::fmt::Debug { it }
fn exit_patience() -> std::time::Duration { quorate_observe::logging::EXIT_PATIENCE }
fn format_2(it: quorate_observe::logging::Format) { use quorate_observe::logging::Format as It; match it {
    It::Text => {}
    It::Json => {}
} }
fn format_traits(it: quorate_observe::logging::Format) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn dropped_lines() -> u64 { quorate_observe::logging::dropped_lines() }
fn flush(a: std::time::Duration) { quorate_observe::logging::flush(a) }
fn say(a: &str) { quorate_observe::logging::say(a) }
fn start_2(a: tracing_subscriber::filter::EnvFilter, b: quorate_observe::logging::Format, c: bool) { quorate_observe::logging::start(a, b, c) }
fn tell_panic(a: &std::panic::PanicHookInfo<'_>) { quorate_observe::logging::tell_panic(a) }
fn waiting_lines() -> i64 { quorate_observe::logging::waiting_lines() }
fn background_counts(it: quorate_observe::metrics::BackgroundCounts) { let quorate_observe::metrics::BackgroundCounts { files, reads, snapshots, checks, names, disk_free } = it; let _: (std::sync::atomic::AtomicI64, std::sync::atomic::AtomicI64, std::sync::atomic::AtomicI64, std::sync::atomic::AtomicI64, std::sync::atomic::AtomicI64, std::sync::atomic::AtomicU64,) = (files, reads, snapshots, checks, names, disk_free,); }
fn background_counts_traits(it: quorate_observe::metrics::BackgroundCounts) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn commit_stages(it: quorate_observe::metrics::CommitStages) { let quorate_observe::metrics::CommitStages { queue, group, write, flush, acknowledge, answer, total, commit, commit_window, slow } = it; let _: (quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Window, quorate_observe::metrics::Counter,) = (queue, group, write, flush, acknowledge, answer, total, commit, commit_window, slow,); }
fn commit_stages_traits(it: quorate_observe::metrics::CommitStages) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn commit_trace_new(a: std::sync::Arc<quorate_observe::metrics::CommitStages>, b: Option<std::time::Duration>) -> quorate_observe::metrics::CommitTrace { <quorate_observe::metrics::CommitTrace>::new(a, b) }
fn commit_trace_on_appended(a: &mut quorate_observe::metrics::CommitTrace, b: quorate_raft::Instant, c: quorate_raft::Offset, d: u64, e: quorate_raft::Instant) { <quorate_observe::metrics::CommitTrace>::on_appended(a, b, c, d, e) }
fn commit_trace_on_flushed(a: &mut quorate_observe::metrics::CommitTrace, b: quorate_raft::Offset, c: quorate_storage::GroupTimes) { <quorate_observe::metrics::CommitTrace>::on_flushed(a, b, c) }
fn commit_trace_on_committed(a: &mut quorate_observe::metrics::CommitTrace, b: quorate_raft::Instant, c: quorate_raft::Offset) { <quorate_observe::metrics::CommitTrace>::on_committed(a, b, c) }
fn commit_trace_on_answered(a: &mut quorate_observe::metrics::CommitTrace, b: quorate_raft::Instant) -> Option<quorate_observe::metrics::SlowCommit> { <quorate_observe::metrics::CommitTrace>::on_answered(a, b) }
fn commit_trace_clear(a: &mut quorate_observe::metrics::CommitTrace) { <quorate_observe::metrics::CommitTrace>::clear(a) }
fn commit_trace_traits(it: quorate_observe::metrics::CommitTrace) -> impl Send + Sync + std::fmt::Debug { it }
fn counter_add(a: &quorate_observe::metrics::Counter, b: u64) { <quorate_observe::metrics::Counter>::add(a, b) }
fn counter_set(a: &quorate_observe::metrics::Counter, b: u64) { <quorate_observe::metrics::Counter>::set(a, b) }
fn counter_raise(a: &quorate_observe::metrics::Counter, b: u64) { <quorate_observe::metrics::Counter>::raise(a, b) }
fn counter_get(a: &quorate_observe::metrics::Counter) -> u64 { <quorate_observe::metrics::Counter>::get(a) }
fn counter_traits(it: quorate_observe::metrics::Counter) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn counts_count(a: &quorate_observe::metrics::Counts) -> u64 { <quorate_observe::metrics::Counts>::count(a) }
fn counts_sum(a: &quorate_observe::metrics::Counts) -> u64 { <quorate_observe::metrics::Counts>::sum(a) }
fn counts_since(a: &quorate_observe::metrics::Counts, b: &quorate_observe::metrics::Counts) -> quorate_observe::metrics::Counts { <quorate_observe::metrics::Counts>::since(a, b) }
fn counts_below(a: &quorate_observe::metrics::Counts, b: u64) -> u64 { <quorate_observe::metrics::Counts>::below(a, b) }
fn counts_at_most(a: &quorate_observe::metrics::Counts, b: u64) -> u64 { <quorate_observe::metrics::Counts>::at_most(a, b) }
fn counts_quantile(a: &quorate_observe::metrics::Counts, b: u64) -> Option<u64> { <quorate_observe::metrics::Counts>::quantile(a, b) }
fn counts_traits(it: quorate_observe::metrics::Counts) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn gauge_set(a: &quorate_observe::metrics::Gauge, b: i64) { <quorate_observe::metrics::Gauge>::set(a, b) }
fn gauge_set_size(a: &quorate_observe::metrics::Gauge, b: usize) { <quorate_observe::metrics::Gauge>::set_size(a, b) }
fn gauge_get(a: &quorate_observe::metrics::Gauge) -> i64 { <quorate_observe::metrics::Gauge>::get(a) }
fn gauge_traits(it: quorate_observe::metrics::Gauge) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn histogram_record(a: &quorate_observe::metrics::Histogram, b: u64) { <quorate_observe::metrics::Histogram>::record(a, b) }
fn histogram_record_many(a: &quorate_observe::metrics::Histogram, b: u64, c: u64) { <quorate_observe::metrics::Histogram>::record_many(a, b, c) }
fn histogram_read(a: &quorate_observe::metrics::Histogram) -> quorate_observe::metrics::Counts { <quorate_observe::metrics::Histogram>::read(a) }
fn histogram_traits(it: quorate_observe::metrics::Histogram) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn log_metrics(it: quorate_observe::metrics::LogMetrics) { let quorate_observe::metrics::LogMetrics { write, flush, group_bytes, group_batches, groups, rolls } = it; let _: (quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter,) = (write, flush, group_bytes, group_batches, groups, rolls,); }
fn log_metrics_on_group(a: &quorate_observe::metrics::LogMetrics, b: quorate_storage::GroupTimes, c: &quorate_storage::WriterStats, d: &quorate_storage::WriterStats) { <quorate_observe::metrics::LogMetrics>::on_group(a, b, c, d) }
fn log_metrics_traits(it: quorate_observe::metrics::LogMetrics) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn metrics(it: quorate_observe::metrics::Metrics) { let quorate_observe::metrics::Metrics { raft, commits, replication, log, controllers, clients } = it; let _: (std::sync::Arc<quorate_observe::metrics::RaftMetrics>, std::sync::Arc<quorate_observe::metrics::CommitStages>, std::sync::Arc<quorate_observe::metrics::ReplicationStages>, std::sync::Arc<quorate_observe::metrics::LogMetrics>, std::sync::Arc<quorate_observe::metrics::SetMetrics>, Vec<std::sync::Arc<quorate_observe::metrics::SetMetrics>>,) = (raft, commits, replication, log, controllers, clients,); }
fn metrics_new(a: usize) -> quorate_observe::metrics::Metrics { <quorate_observe::metrics::Metrics>::new(a) }
fn metrics_traits(it: quorate_observe::metrics::Metrics) -> impl Send + Sync + std::fmt::Debug { it }
fn named_counters_count(a: &quorate_observe::metrics::NamedCounters, b: &'static str) { <quorate_observe::metrics::NamedCounters>::count(a, b) }
fn named_counters_read(a: &quorate_observe::metrics::NamedCounters) -> impl Iterator<Item = (&'static str, u64)> { <quorate_observe::metrics::NamedCounters>::read(a) }
fn named_counters_traits(it: quorate_observe::metrics::NamedCounters) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn roles() -> [&'static str; 6] { quorate_observe::metrics::ROLES }
fn raft_metrics(it: quorate_observe::metrics::RaftMetrics) { let quorate_observe::metrics::RaftMetrics { turns, idle, idle_since, ring, appended, append_batches, append_bytes, append_records, fetched, fetch_records, elections, transitions, conflicts, read_faults, truncations, refusals, high_watermark, log_end, unflushed_bytes, waiting_appends, waiting_fetches, log_commands, client_requests } = it; let _: (quorate_observe::metrics::Counter, quorate_observe::metrics::Window, quorate_observe::metrics::Counter, quorate_observe::metrics::RingMetrics, quorate_observe::metrics::Window, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Window, quorate_observe::metrics::Counter, quorate_observe::metrics::Window, [quorate_observe::metrics::NamedCounters; 6], quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Refusals, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge,) = (turns, idle, idle_since, ring, appended, append_batches, append_bytes, append_records, fetched, fetch_records, elections, transitions, conflicts, read_faults, truncations, refusals, high_watermark, log_end, unflushed_bytes, waiting_appends, waiting_fetches, log_commands, client_requests,); }
fn raft_metrics_idle_ratio(a: &quorate_observe::metrics::RaftMetrics, b: quorate_raft::Instant) -> f64 { <quorate_observe::metrics::RaftMetrics>::idle_ratio(a, b) }
fn raft_metrics_traits(it: quorate_observe::metrics::RaftMetrics) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn refusals_count(a: &quorate_observe::metrics::Refusals, b: quorate_raft::ErrorCode) { <quorate_observe::metrics::Refusals>::count(a, b) }
fn refusals_read(a: &quorate_observe::metrics::Refusals) -> impl Iterator<Item = (quorate_raft::ErrorCode, u64)> { <quorate_observe::metrics::Refusals>::read(a) }
fn refusals_traits(it: quorate_observe::metrics::Refusals) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn replication_stages(it: quorate_observe::metrics::ReplicationStages) { let quorate_observe::metrics::ReplicationStages { wire, group, write, flush, total } = it; let _: (quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram, quorate_observe::metrics::Histogram,) = (wire, group, write, flush, total,); }
fn replication_stages_traits(it: quorate_observe::metrics::ReplicationStages) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn replication_trace_new(a: std::sync::Arc<quorate_observe::metrics::ReplicationStages>) -> quorate_observe::metrics::ReplicationTrace { <quorate_observe::metrics::ReplicationTrace>::new(a) }
fn replication_trace_on_appended(a: &mut quorate_observe::metrics::ReplicationTrace, b: quorate_raft::Instant, c: quorate_raft::Offset) { <quorate_observe::metrics::ReplicationTrace>::on_appended(a, b, c) }
fn replication_trace_on_flushed(a: &mut quorate_observe::metrics::ReplicationTrace, b: quorate_raft::Offset, c: quorate_storage::GroupTimes) { <quorate_observe::metrics::ReplicationTrace>::on_flushed(a, b, c) }
fn replication_trace_clear(a: &mut quorate_observe::metrics::ReplicationTrace) { <quorate_observe::metrics::ReplicationTrace>::clear(a) }
fn replication_trace_traits(it: quorate_observe::metrics::ReplicationTrace) -> impl Send + Sync + std::fmt::Debug { it }
fn ring_metrics(it: quorate_observe::metrics::RingMetrics) { let quorate_observe::metrics::RingMetrics { enters, submissions, completions, wakes, overflows } = it; let _: (quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter,) = (enters, submissions, completions, wakes, overflows,); }
fn ring_metrics_publish(a: &quorate_observe::metrics::RingMetrics, b: quorate_ring::Counters) { <quorate_observe::metrics::RingMetrics>::publish(a, b) }
fn ring_metrics_traits(it: quorate_observe::metrics::RingMetrics) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn set_metrics(it: quorate_observe::metrics::SetMetrics) { let quorate_observe::metrics::SetMetrics { open, in_flight_bytes, answer_bytes, accepted, refused, broken, idle_closed, late_closed, shed } = it; let _: (quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Gauge, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter, quorate_observe::metrics::Counter,) = (open, in_flight_bytes, answer_bytes, accepted, refused, broken, idle_closed, late_closed, shed,); }
fn set_metrics_publish_set(a: &quorate_observe::metrics::SetMetrics, b: &quorate_net::connection_set::ConnectionSet) { <quorate_observe::metrics::SetMetrics>::publish_set(a, b) }
fn set_metrics_publish(a: &quorate_observe::metrics::SetMetrics, b: usize, c: usize, d: quorate_net::connection_set::SetStats) { <quorate_observe::metrics::SetMetrics>::publish(a, b, c, d) }
fn set_metrics_traits(it: quorate_observe::metrics::SetMetrics) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn slow_commit(it: quorate_observe::metrics::SlowCommit) { let quorate_observe::metrics::SlowCommit { end, total_ms, stage, stage_ms, untold } = it; let _: (quorate_raft::Offset, u64, &'static str, u64, u64,) = (end, total_ms, stage, stage_ms, untold,); }
fn slow_commit_traits(it: quorate_observe::metrics::SlowCommit) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn window_record(a: &quorate_observe::metrics::Window, b: quorate_raft::Instant, c: u64, d: u64) { <quorate_observe::metrics::Window>::record(a, b, c, d) }
fn window_read(a: &quorate_observe::metrics::Window, b: quorate_raft::Instant) -> quorate_observe::metrics::WindowRead { <quorate_observe::metrics::Window>::read(a, b) }
fn window_traits(it: quorate_observe::metrics::Window) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn window_read_2(it: quorate_observe::metrics::WindowRead) { let quorate_observe::metrics::WindowRead { sum, count, max, span_ns } = it; let _: (u64, u64, u64, u64,) = (sum, count, max, span_ns,); }
fn window_read_average(a: &quorate_observe::metrics::WindowRead) -> f64 { <quorate_observe::metrics::WindowRead>::average(a) }
fn window_read_per_second(a: &quorate_observe::metrics::WindowRead) -> f64 { <quorate_observe::metrics::WindowRead>::per_second(a) }
fn window_read_traits(it: quorate_observe::metrics::WindowRead) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn refusal_of(a: &quorate_net::ApiResponse) -> quorate_raft::ErrorCode { quorate_observe::metrics::refusal_of(a) }
fn observer_new(a: std::sync::Arc<quorate_observe::metrics::Metrics>, b: quorate_observe::admin::inquiry::Respondent, c: u64) -> quorate_observe::observer::Observer { <quorate_observe::observer::Observer>::new(a, b, c) }
fn observer_on_request(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant, c: quorate_net::connection_set::Origin, d: &quorate_net::ApiRequest) { <quorate_observe::observer::Observer>::on_request(a, b, c, d) }
fn observer_on_append(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Role, c: &quorate_storage::StampedBatch) { <quorate_observe::observer::Observer>::on_append(a, b, c) }
fn observer_on_log(a: &mut quorate_observe::observer::Observer, b: &quorate_storage::LogDone) { <quorate_observe::observer::Observer>::on_log(a, b) }
fn observer_on_truncate(a: &mut quorate_observe::observer::Observer) { <quorate_observe::observer::Observer>::on_truncate(a) }
fn observer_on_committed(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant, c: quorate_raft::Offset) { <quorate_observe::observer::Observer>::on_committed(a, b, c) }
fn observer_on_became(a: &mut quorate_observe::observer::Observer, b: quorate_replica::Now, c: quorate_raft::Role, d: Option<quorate_raft::NodeId>, e: &'static str) { <quorate_observe::observer::Observer>::on_became(a, b, c, d, e) }
fn observer_on_conflict(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant, c: &'static str, d: Option<quorate_raft::NodeId>) { <quorate_observe::observer::Observer>::on_conflict(a, b, c, d) }
fn observer_on_read_fault(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant, c: &quorate_storage::ReadError) { <quorate_observe::observer::Observer>::on_read_fault(a, b, c) }
fn observer_on_refusal(a: &quorate_observe::observer::Observer, b: quorate_raft::ErrorCode) { <quorate_observe::observer::Observer>::on_refusal(a, b) }
fn observer_on_answer(a: &quorate_observe::observer::Observer, b: &quorate_net::ApiResponse) { <quorate_observe::observer::Observer>::on_answer(a, b) }
fn observer_on_worked(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant, c: quorate_raft::Instant, d: &quorate_replica::replica::Replica) { <quorate_observe::observer::Observer>::on_worked(a, b, c, d) }
fn observer_know_disk_free(a: &mut quorate_observe::observer::Observer, b: Option<u64>) { <quorate_observe::observer::Observer>::know_disk_free(a, b) }
fn observer_report_to(a: &mut quorate_observe::observer::Observer, b: quorate_net::problems::Problems) { <quorate_observe::observer::Observer>::report_to(a, b) }
fn observer_on_returned(a: &quorate_observe::observer::Observer, b: quorate_raft::Instant, c: quorate_raft::Instant) { <quorate_observe::observer::Observer>::on_returned(a, b, c) }
fn observer_metrics<'s>(a: &'s quorate_observe::observer::Observer) -> &'s quorate_observe::metrics::Metrics { <quorate_observe::observer::Observer>::metrics(a) }
fn observer_wants_gauges(a: &mut quorate_observe::observer::Observer, b: quorate_raft::Instant) -> bool { <quorate_observe::observer::Observer>::wants_gauges(a, b) }
fn observer_maybe_answer(a: &mut quorate_observe::observer::Observer, b: quorate_replica::Now, c: &quorate_replica::replica::Replica, d: bool) { <quorate_observe::observer::Observer>::maybe_answer(a, b, c, d) }
fn observer_traits(it: quorate_observe::observer::Observer) -> impl Send + Sync { it }
fn meter_new(a: &'static str, b: bool) -> quorate_observe::progress::Meter { <quorate_observe::progress::Meter>::new(a, b) }
fn meter_tell(a: &mut quorate_observe::progress::Meter, b: u64, c: u64) { <quorate_observe::progress::Meter>::tell(a, b, c) }
fn meter_elapsed_ms(a: &quorate_observe::progress::Meter) -> u64 { <quorate_observe::progress::Meter>::elapsed_ms(a) }
fn meter_traits(it: quorate_observe::progress::Meter) -> impl Send + Sync { it }

// quorate-raft
fn appended(it: quorate_raft::Appended) { let quorate_raft::Appended { base_offset, epoch } = it; let _: (quorate_raft::Offset, quorate_raft::Epoch,) = (base_offset, epoch,); }
fn appended_traits(it: quorate_raft::Appended) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn batch_meta(it: quorate_raft::BatchMeta) { let quorate_raft::BatchMeta { base_offset, end_offset, epoch, .. } = it; let _: (quorate_raft::Offset, quorate_raft::Offset, quorate_raft::Epoch,) = (base_offset, end_offset, epoch,); }
fn batch_meta_traits(it: quorate_raft::BatchMeta) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn begin_quorum_epoch_request_2(it: quorate_raft::BeginQuorumEpochRequest) { let quorate_raft::BeginQuorumEpochRequest { voter, leader_id, epoch, endpoint, holders, .. } = it; let _: (Option<quorate_raft::ReplicaKey>, quorate_raft::NodeId, quorate_raft::Epoch, Option<quorate_raft::Endpoint>, Vec<quorate_raft::Holder>,) = (voter, leader_id, epoch, endpoint, holders,); }
fn begin_quorum_epoch_request_traits_2(it: quorate_raft::BeginQuorumEpochRequest) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn config(it: quorate_raft::Config) { let quorate_raft::Config { local, voters, bootstrap, local_endpoint, election_timeout_ms, fetch_timeout_ms, progress_timeout_ms, election_backoff_max_ms, election_early_jitter_ms, request_timeout_ms, retry_backoff_ms, retry_backoff_max_ms, fetch_max_wait_ms, fetch_max_bytes, fetch_pipeline_depth, fetch_hw_linger_ms, response_rate_min, hand_over, seed } = it; let _: (quorate_raft::ReplicaKey, quorate_raft::VoterSet, Vec<quorate_raft::Peer>, quorate_raft::Endpoint, u64, u64, u64, u64, u64, u64, u64, u64, i32, i32, usize, u64, u64, quorate_raft::HandOver, u64,) = (local, voters, bootstrap, local_endpoint, election_timeout_ms, fetch_timeout_ms, progress_timeout_ms, election_backoff_max_ms, election_early_jitter_ms, request_timeout_ms, retry_backoff_ms, retry_backoff_max_ms, fetch_max_wait_ms, fetch_max_bytes, fetch_pipeline_depth, fetch_hw_linger_ms, response_rate_min, hand_over, seed,); }
fn config_with_defaults(a: quorate_raft::ReplicaKey, b: quorate_raft::VoterSet, c: quorate_raft::Endpoint) -> quorate_raft::Config { <quorate_raft::Config>::with_defaults(a, b, c) }
fn config_traits(it: quorate_raft::Config) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn directory_id(it: quorate_raft::DirectoryId) { let quorate_raft::DirectoryId(f0) = it; let _: ([u8; 16],) = (f0,); }
fn directory_id_undefined() { let _: quorate_raft::DirectoryId = <quorate_raft::DirectoryId>::UNDEFINED; }
fn directory_id_is_defined(a: quorate_raft::DirectoryId) -> bool { <quorate_raft::DirectoryId>::is_defined(a) }
fn directory_id_traits(it: quorate_raft::DirectoryId) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn disk_trouble(it: quorate_raft::DiskTrouble) { let quorate_raft::DiskTrouble { is_full, damaged } = it; let _: (bool, Option<quorate_raft::OffsetRange>,) = (is_full, damaged,); }
fn disk_trouble_traits(it: quorate_raft::DiskTrouble) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn epoch_leap_max() -> i32 { quorate_raft::EPOCH_LEAP_MAX }
fn election_seq(it: quorate_raft::ElectionSeq) { let quorate_raft::ElectionSeq(f0) = it; let _: (u64,) = (f0,); }
fn election_seq_traits(it: quorate_raft::ElectionSeq) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn election_state(it: quorate_raft::ElectionState) { let quorate_raft::ElectionState { epoch, leader_id, voted } = it; let _: (quorate_raft::Epoch, Option<quorate_raft::NodeId>, Option<quorate_raft::ReplicaKey>,) = (epoch, leader_id, voted,); }
fn election_state_traits(it: quorate_raft::ElectionState) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn end_quorum_epoch_request_2(it: quorate_raft::EndQuorumEpochRequest) { let quorate_raft::EndQuorumEpochRequest { leader_id, epoch, preferred_candidates, endpoint, has_slow_disk, .. } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch, Vec<quorate_raft::ReplicaKey>, Option<quorate_raft::Endpoint>, bool,) = (leader_id, epoch, preferred_candidates, endpoint, has_slow_disk,); }
fn end_quorum_epoch_request_traits_2(it: quorate_raft::EndQuorumEpochRequest) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn endpoint(it: quorate_raft::Endpoint) { let quorate_raft::Endpoint { host, port } = it; let _: (std::sync::Arc<str>, u16,) = (host, port,); }
fn endpoint_traits(it: quorate_raft::Endpoint) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
fn epoch(it: quorate_raft::Epoch) { let quorate_raft::Epoch(f0) = it; let _: (i32,) = (f0,); }
fn epoch_traits(it: quorate_raft::Epoch) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
fn epoch_response(it: quorate_raft::EpochResponse) { let quorate_raft::EpochResponse { error, leader, .. } = it; let _: (quorate_raft::ErrorCode, quorate_raft::LeaderInfo,) = (error, leader,); }
fn epoch_response_traits(it: quorate_raft::EpochResponse) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn epoch_start(it: quorate_raft::EpochStart) { let quorate_raft::EpochStart { epoch, start_offset } = it; let _: (quorate_raft::Epoch, quorate_raft::Offset,) = (epoch, start_offset,); }
fn epoch_start_traits(it: quorate_raft::EpochStart) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn error_code(it: quorate_raft::ErrorCode) { let quorate_raft::ErrorCode(f0) = it; let _: (i16,) = (f0,); }
fn error_code_unknown_server_error() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNKNOWN_SERVER_ERROR; }
fn error_code_none() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NONE; }
fn error_code_offset_out_of_range() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::OFFSET_OUT_OF_RANGE; }
fn error_code_corrupt_message() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::CORRUPT_MESSAGE; }
fn error_code_unknown_topic_or_partition() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNKNOWN_TOPIC_OR_PARTITION; }
fn error_code_leader_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::LEADER_NOT_AVAILABLE; }
fn error_code_not_leader_or_follower() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NOT_LEADER_OR_FOLLOWER; }
fn error_code_request_timed_out() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::REQUEST_TIMED_OUT; }
fn error_code_broker_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::BROKER_NOT_AVAILABLE; }
fn error_code_replica_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::REPLICA_NOT_AVAILABLE; }
fn error_code_message_too_large() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::MESSAGE_TOO_LARGE; }
fn error_code_offset_metadata_too_large() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::OFFSET_METADATA_TOO_LARGE; }
fn error_code_network_exception() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NETWORK_EXCEPTION; }
fn error_code_coordinator_load_in_progress() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::COORDINATOR_LOAD_IN_PROGRESS; }
fn error_code_coordinator_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::COORDINATOR_NOT_AVAILABLE; }
fn error_code_not_coordinator() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NOT_COORDINATOR; }
fn error_code_not_enough_replicas() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NOT_ENOUGH_REPLICAS; }
fn error_code_invalid_required_acks() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_REQUIRED_ACKS; }
fn error_code_illegal_generation() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::ILLEGAL_GENERATION; }
fn error_code_inconsistent_group_protocol() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INCONSISTENT_GROUP_PROTOCOL; }
fn error_code_invalid_group_id() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_GROUP_ID; }
fn error_code_unknown_member_id() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNKNOWN_MEMBER_ID; }
fn error_code_invalid_session_timeout() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_SESSION_TIMEOUT; }
fn error_code_rebalance_in_progress() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::REBALANCE_IN_PROGRESS; }
fn error_code_invalid_commit_offset_size() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_COMMIT_OFFSET_SIZE; }
fn error_code_topic_authorization_failed() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::TOPIC_AUTHORIZATION_FAILED; }
fn error_code_group_authorization_failed() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::GROUP_AUTHORIZATION_FAILED; }
fn error_code_cluster_authorization_failed() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::CLUSTER_AUTHORIZATION_FAILED; }
fn error_code_invalid_timestamp() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_TIMESTAMP; }
fn error_code_unsupported_sasl_mechanism() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNSUPPORTED_SASL_MECHANISM; }
fn error_code_illegal_sasl_state() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::ILLEGAL_SASL_STATE; }
fn error_code_unsupported_version() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNSUPPORTED_VERSION; }
fn error_code_topic_already_exists() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::TOPIC_ALREADY_EXISTS; }
fn error_code_invalid_replica_assignment() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_REPLICA_ASSIGNMENT; }
fn error_code_invalid_config() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_CONFIG; }
fn error_code_not_controller() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NOT_CONTROLLER; }
fn error_code_invalid_request() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_REQUEST; }
fn error_code_unsupported_for_message_format() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNSUPPORTED_FOR_MESSAGE_FORMAT; }
fn error_code_policy_violation() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::POLICY_VIOLATION; }
fn error_code_out_of_order_sequence_number() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::OUT_OF_ORDER_SEQUENCE_NUMBER; }
fn error_code_duplicate_sequence_number() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::DUPLICATE_SEQUENCE_NUMBER; }
fn error_code_invalid_producer_epoch() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_PRODUCER_EPOCH; }
fn error_code_transactional_id_authorization_failed() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::TRANSACTIONAL_ID_AUTHORIZATION_FAILED; }
fn error_code_security_disabled() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::SECURITY_DISABLED; }
fn error_code_kafka_storage_error() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::KAFKA_STORAGE_ERROR; }
fn error_code_sasl_authentication_failed() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::SASL_AUTHENTICATION_FAILED; }
fn error_code_reassignment_in_progress() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::REASSIGNMENT_IN_PROGRESS; }
fn error_code_non_empty_group() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NON_EMPTY_GROUP; }
fn error_code_group_id_not_found() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::GROUP_ID_NOT_FOUND; }
fn error_code_fenced_leader_epoch() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::FENCED_LEADER_EPOCH; }
fn error_code_unknown_leader_epoch() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNKNOWN_LEADER_EPOCH; }
fn error_code_unsupported_compression_type() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNSUPPORTED_COMPRESSION_TYPE; }
fn error_code_offset_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::OFFSET_NOT_AVAILABLE; }
fn error_code_member_id_required() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::MEMBER_ID_REQUIRED; }
fn error_code_preferred_leader_not_available() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::PREFERRED_LEADER_NOT_AVAILABLE; }
fn error_code_group_max_size_reached() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::GROUP_MAX_SIZE_REACHED; }
fn error_code_fenced_instance_id() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::FENCED_INSTANCE_ID; }
fn error_code_no_reassignment_in_progress() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::NO_REASSIGNMENT_IN_PROGRESS; }
fn error_code_group_subscribed_to_topic() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::GROUP_SUBSCRIBED_TO_TOPIC; }
fn error_code_invalid_record() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_RECORD; }
fn error_code_resource_not_found() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::RESOURCE_NOT_FOUND; }
fn error_code_inconsistent_voter_set() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INCONSISTENT_VOTER_SET; }
fn error_code_invalid_update_version() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_UPDATE_VERSION; }
fn error_code_snapshot_not_found() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::SNAPSHOT_NOT_FOUND; }
fn error_code_position_out_of_range() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::POSITION_OUT_OF_RANGE; }
fn error_code_unknown_topic_id() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNKNOWN_TOPIC_ID; }
fn error_code_inconsistent_cluster_id() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INCONSISTENT_CLUSTER_ID; }
fn error_code_mismatched_endpoint_type() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::MISMATCHED_ENDPOINT_TYPE; }
fn error_code_unsupported_endpoint_type() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::UNSUPPORTED_ENDPOINT_TYPE; }
fn error_code_invalid_voter_key() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::INVALID_VOTER_KEY; }
fn error_code_duplicate_voter() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::DUPLICATE_VOTER; }
fn error_code_voter_not_found() { let _: quorate_raft::ErrorCode = <quorate_raft::ErrorCode>::VOTER_NOT_FOUND; }
fn error_code_name(a: quorate_raft::ErrorCode) -> &'static str { <quorate_raft::ErrorCode>::name(a) }
fn error_code_is_none(a: quorate_raft::ErrorCode) -> bool { <quorate_raft::ErrorCode>::is_none(a) }
fn error_code_traits(it: quorate_raft::ErrorCode) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
fn fetch_pipeline_depth_max() -> usize { quorate_raft::FETCH_PIPELINE_DEPTH_MAX }
fn fetch_request_2(it: quorate_raft::FetchRequest) { let quorate_raft::FetchRequest { replica, current_leader_epoch, fetch_offset, last_fetched_epoch, max_wait_ms, max_bytes, high_watermark, wants_lag, session, trouble, connection, .. } = it; let _: (quorate_raft::ReplicaKey, quorate_raft::Epoch, quorate_raft::Offset, quorate_raft::Epoch, i32, i32, Option<quorate_raft::Offset>, bool, Option<quorate_raft::FetchSession>, quorate_raft::DiskTrouble, u64,) = (replica, current_leader_epoch, fetch_offset, last_fetched_epoch, max_wait_ms, max_bytes, high_watermark, wants_lag, session, trouble, connection,); }
fn fetch_request_traits_2(it: quorate_raft::FetchRequest) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_response_2(it: quorate_raft::FetchResponse) { let quorate_raft::FetchResponse { error, leader, high_watermark, log_start_offset, diverging, records_from, lag, next_offset, snapshot, .. } = it; let _: (quorate_raft::ErrorCode, quorate_raft::LeaderInfo, Option<quorate_raft::Offset>, quorate_raft::Offset, Option<quorate_raft::OffsetAndEpoch>, Option<quorate_raft::Offset>, Option<quorate_raft::Lag>, Option<quorate_raft::Offset>, Option<quorate_raft::OffsetAndEpoch>,) = (error, leader, high_watermark, log_start_offset, diverging, records_from, lag, next_offset, snapshot,); }
fn fetch_response_traits_2(it: quorate_raft::FetchResponse) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_session(it: quorate_raft::FetchSession) { let quorate_raft::FetchSession { id, answers, .. } = it; let _: (i64, u64,) = (id, answers,); }
fn fetch_session_is_first(a: &quorate_raft::FetchSession) -> bool { <quorate_raft::FetchSession>::is_first(a) }
fn fetch_session_traits(it: quorate_raft::FetchSession) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_request_2(it: quorate_raft::FetchSnapshotRequest) { let quorate_raft::FetchSnapshotRequest { replica, current_leader_epoch, id, position, max_bytes, connection, .. } = it; let _: (quorate_raft::ReplicaKey, quorate_raft::Epoch, quorate_raft::OffsetAndEpoch, i64, i32, u64,) = (replica, current_leader_epoch, id, position, max_bytes, connection,); }
fn fetch_snapshot_request_traits_2(it: quorate_raft::FetchSnapshotRequest) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fetch_snapshot_response_2(it: quorate_raft::FetchSnapshotResponse) { let quorate_raft::FetchSnapshotResponse { error, leader, id, size, position, bytes, .. } = it; let _: (quorate_raft::ErrorCode, quorate_raft::LeaderInfo, quorate_raft::OffsetAndEpoch, u64, i64, u64,) = (error, leader, id, size, position, bytes,); }
fn fetch_snapshot_response_traits_2(it: quorate_raft::FetchSnapshotResponse) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn following(it: quorate_raft::Following) { let quorate_raft::Following { leader_high_watermark, has_fetched, fetch_deadline, lag, is_pipelining } = it; let _: (Option<quorate_raft::Offset>, bool, quorate_raft::Instant, Option<(quorate_raft::Instant, quorate_raft::Lag)>, bool,) = (leader_high_watermark, has_fetched, fetch_deadline, lag, is_pipelining,); }
fn following_traits(it: quorate_raft::Following) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn generation(it: quorate_raft::Generation) { let quorate_raft::Generation(f0) = it; let _: (u64,) = (f0,); }
fn generation_traits(it: quorate_raft::Generation) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn hand_over(it: quorate_raft::HandOver) { let quorate_raft::HandOver { priorities, term_min_ms, slow_disk } = it; let _: (Vec<(quorate_raft::NodeId, u32)>, u64, quorate_raft::SlowDisk,) = (priorities, term_min_ms, slow_disk,); }
fn hand_over_traits(it: quorate_raft::HandOver) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn holder(it: quorate_raft::Holder) { let quorate_raft::Holder { id, directory_id, start } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId, u64,) = (id, directory_id, start,); }
fn holder_traits(it: quorate_raft::Holder) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn instant(it: quorate_raft::Instant) { let quorate_raft::Instant(f0) = it; let _: (u64,) = (f0,); }
fn instant_since(a: quorate_raft::Instant, b: quorate_raft::Instant) -> std::time::Duration { <quorate_raft::Instant>::since(a, b) }
fn instant_plus_ms(a: quorate_raft::Instant, b: u64) -> quorate_raft::Instant { <quorate_raft::Instant>::plus_ms(a, b) }
fn instant_earliest<const N: usize>(a: [Option<quorate_raft::Instant>; N]) -> Option<quorate_raft::Instant> { <quorate_raft::Instant>::earliest::<N>(a) }
fn instant_ms_since(a: quorate_raft::Instant, b: quorate_raft::Instant) -> u64 { <quorate_raft::Instant>::ms_since(a, b) }
fn instant_traits(it: quorate_raft::Instant) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn introduction(it: quorate_raft::Introduction) { let quorate_raft::Introduction { replica, start, voters, endpoint, client_endpoint, kraft_version, loads_snapshots } = it; let _: (quorate_raft::ReplicaKey, u64, Vec<quorate_raft::NodeId>, quorate_raft::Endpoint, Option<quorate_raft::Endpoint>, i16, bool,) = (replica, start, voters, endpoint, client_endpoint, kraft_version, loads_snapshots,); }
fn introduction_traits(it: quorate_raft::Introduction) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn lag(it: quorate_raft::Lag) { let quorate_raft::Lag { leader_end, caught_up_ms_ago, .. } = it; let _: (quorate_raft::Offset, Option<u64>,) = (leader_end, caught_up_ms_ago,); }
fn lag_traits(it: quorate_raft::Lag) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn leader_info(it: quorate_raft::LeaderInfo) { let quorate_raft::LeaderInfo { epoch, leader_id, endpoint, .. } = it; let _: (quorate_raft::Epoch, Option<quorate_raft::NodeId>, Option<quorate_raft::Endpoint>,) = (epoch, leader_id, endpoint,); }
fn leader_info_traits(it: quorate_raft::LeaderInfo) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_state(it: quorate_raft::LogState) { let quorate_raft::LogState { start_offset, end_offset, epochs } = it; let _: (quorate_raft::Offset, quorate_raft::Offset, Vec<quorate_raft::EpochStart>,) = (start_offset, end_offset, epochs,); }
fn log_state_traits(it: quorate_raft::LogState) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn node_id(a: quorate_raft::NodeId) -> i32 { a }
fn not_leader(it: quorate_raft::NotLeader) { let quorate_raft::NotLeader { leader } = it; let _: (quorate_raft::LeaderInfo,) = (leader,); }
fn not_leader_traits(it: quorate_raft::NotLeader) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn obstacle(it: quorate_raft::Obstacle) { use quorate_raft::Obstacle as It; match it {
    It::Silent => {}
    It::Unsupported => {}
    It::Lagging(f0) => { let _: (u64,) = (f0,); }
} }
fn obstacle_traits(it: quorate_raft::Obstacle) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn offset(it: quorate_raft::Offset) { let quorate_raft::Offset(f0) = it; let _: (i64,) = (f0,); }
fn offset_traits(it: quorate_raft::Offset) -> impl Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash { it }
fn offset_and_epoch(it: quorate_raft::OffsetAndEpoch) { let quorate_raft::OffsetAndEpoch { offset, epoch } = it; let _: (quorate_raft::Offset, quorate_raft::Epoch,) = (offset, epoch,); }
fn offset_and_epoch_traits(it: quorate_raft::OffsetAndEpoch) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn offset_range(it: quorate_raft::OffsetRange) { let quorate_raft::OffsetRange { first, end } = it; let _: (quorate_raft::Offset, quorate_raft::Offset,) = (first, end,); }
fn offset_range_traits(it: quorate_raft::OffsetRange) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn output(it: quorate_raft::Output) { use quorate_raft::Output as It; match it {
    It::Send { to, id, request } => { let _: (quorate_raft::Peer, quorate_raft::RequestId, quorate_raft::Request,) = (to, id, request,); }
    It::Respond { token, response } => { let _: (quorate_raft::RequestToken, quorate_raft::Response,) = (token, response,); }
    It::RespondFetch { token, response, max_bytes, records_end, tell_end } => { let _: (quorate_raft::RequestToken, quorate_raft::FetchResponse, i32, quorate_raft::Offset, Option<quorate_raft::ReplicaKey>,) = (token, response, max_bytes, records_end, tell_end,); }
    It::AppendLeaderChange { base_offset, epoch, voters, granting } => { let _: (quorate_raft::Offset, quorate_raft::Epoch, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>,) = (base_offset, epoch, voters, granting,); }
    It::AppendVoters { base_offset, epoch, record } => { let _: (quorate_raft::Offset, quorate_raft::Epoch, quorate_raft::VotersRecord,) = (base_offset, epoch, record,); }
    It::AppendFetched { count } => { let _: (usize,) = (count,); }
    It::Truncate { end_offset, generation } => { let _: (quorate_raft::Offset, quorate_raft::Generation,) = (end_offset, generation,); }
    It::RespondSnapshot { token, response, max_bytes } => { let _: (quorate_raft::RequestToken, quorate_raft::FetchSnapshotResponse, i32,) = (token, response, max_bytes,); }
    It::StoreSnapshot { id, position, size } => { let _: (quorate_raft::OffsetAndEpoch, u64, u64,) = (id, position, size,); }
    It::ReplaceLog { id, generation, names_voters } => { let _: (quorate_raft::OffsetAndEpoch, quorate_raft::Generation, bool,) = (id, generation, names_voters,); }
    It::PersistElection { seq, election } => { let _: (quorate_raft::ElectionSeq, quorate_raft::ElectionState,) = (seq, election,); }
    It::Commit { high_watermark } => { let _: (quorate_raft::Offset,) = (high_watermark,); }
    It::Become { role, epoch, leader_id, reason } => { let _: (quorate_raft::Role, quorate_raft::Epoch, Option<quorate_raft::NodeId>, &'static str,) = (role, epoch, leader_id, reason,); }
    It::Conflict { what, from } => { let _: (&'static str, Option<quorate_raft::NodeId>,) = (what, from,); }
    It::ShutdownComplete => {}
} }
fn output_traits(it: quorate_raft::Output) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn outputs(a: quorate_raft::Outputs) -> Vec<quorate_raft::Output> { a }
fn peer(it: quorate_raft::Peer) { let quorate_raft::Peer { id, endpoint } = it; let _: (quorate_raft::NodeId, quorate_raft::Endpoint,) = (id, endpoint,); }
fn peer_traits(it: quorate_raft::Peer) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn quorum_description(it: quorate_raft::QuorumDescription) { let quorate_raft::QuorumDescription { leader_id, leader_epoch, high_watermark, voters, observers, targets } = it; let _: (quorate_raft::NodeId, quorate_raft::Epoch, Option<quorate_raft::Offset>, Vec<quorate_raft::ReplicaDescription>, Vec<quorate_raft::ReplicaDescription>, Vec<quorate_raft::TargetDescription>,) = (leader_id, leader_epoch, high_watermark, voters, observers, targets,); }
fn quorum_description_traits(it: quorate_raft::QuorumDescription) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn response_rate_min() -> u64 { quorate_raft::RESPONSE_RATE_MIN }
fn raft_on_response_arriving(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: usize) { <quorate_raft::Raft>::on_response_arriving(a, b, c, d) }
fn raft_on_response_leaving(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: u64, d: usize) { <quorate_raft::Raft>::on_response_leaving(a, b, c, d) }
fn raft_on_disk_room(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: bool, d: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_disk_room(a, b, c, d) }
fn raft_is_disk_full(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::is_disk_full(a) }
fn raft_is_handing_over(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::is_handing_over(a) }
fn raft_identify(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::Introduction, d: &[quorate_raft::Holder]) { <quorate_raft::Raft>::identify(a, b, c, d) }
fn raft_introduction<'s>(a: &'s quorate_raft::Raft) -> Option<&'s quorate_raft::Introduction> { <quorate_raft::Raft>::introduction(a) }
fn raft_on_request_from(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::RequestToken, d: Option<&quorate_raft::Introduction>, e: &quorate_raft::Request, f: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_request_from(a, b, c, d, e, f) }
fn raft_on_introduced(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: &quorate_raft::Introduction) { <quorate_raft::Raft>::on_introduced(a, b, c, d) }
fn raft_on_sender_left(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &quorate_raft::Introduction) { <quorate_raft::Raft>::on_sender_left(a, b, c) }
fn raft_is_unknown_to_leader(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::is_unknown_to_leader(a) }
fn raft_holders_version(a: &quorate_raft::Raft) -> u64 { <quorate_raft::Raft>::holders_version(a) }
fn raft_holders(a: &quorate_raft::Raft) -> Vec<quorate_raft::Holder> { <quorate_raft::Raft>::holders(a) }
fn raft_on_holders_stored(a: &mut quorate_raft::Raft, b: u64) { <quorate_raft::Raft>::on_holders_stored(a, b) }
fn raft_refused_peers<'s>(a: &'s quorate_raft::Raft) -> impl Iterator<Item = &'s quorate_raft::RefusedPeer> { <quorate_raft::Raft>::refused_peers(a) }
fn raft_change_voters(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &quorate_raft::VoterChange, d: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::change_voters(a, b, c, d) }
fn raft_reassign_voters(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &[quorate_raft::ReplicaKey], d: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::reassign_voters(a, b, c, d) }
fn raft_cancel_reassignment(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::cancel_reassignment(a, b, c) }
fn raft_upgrade_voters(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::upgrade_voters(a, b, c) }
fn raft_move_voters_to_log(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::VoterSet, d: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::move_voters_to_log(a, b, c, d) }
fn raft_on_voter_candidate(a: &mut quorate_raft::Raft, b: quorate_raft::Voter) { <quorate_raft::Raft>::on_voter_candidate(a, b) }
fn raft_endpoint_of(a: &quorate_raft::Raft, b: quorate_raft::ReplicaKey) -> Option<quorate_raft::Endpoint> { <quorate_raft::Raft>::endpoint_of(a, b) }
fn raft_replica_with_id(a: &quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId) -> Option<quorate_raft::ReplicaKey> { <quorate_raft::Raft>::replica_with_id(a, b, c) }
fn raft_has_two_directories(a: &quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId) -> bool { <quorate_raft::Raft>::has_two_directories(a, b, c) }
fn raft_obstacle(a: &quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::ReplicaKey) -> Option<quorate_raft::Obstacle> { <quorate_raft::Raft>::obstacle(a, b, c) }
fn raft_is_silent(a: &quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId) -> bool { <quorate_raft::Raft>::is_silent(a, b, c) }
fn raft_on_round_trip(a: &mut quorate_raft::Raft, b: u64) { <quorate_raft::Raft>::on_round_trip(a, b) }
fn raft_on_records_sent(a: &mut quorate_raft::Raft, b: quorate_raft::ReplicaKey, c: quorate_raft::RequestToken, d: quorate_raft::Offset) { <quorate_raft::Raft>::on_records_sent(a, b, c, d) }
fn raft_new(a: quorate_raft::Config, b: quorate_raft::ElectionState, c: quorate_raft::LogState, d: quorate_raft::Instant, e: &mut quorate_raft::Outputs) -> quorate_raft::Raft { <quorate_raft::Raft>::new(a, b, c, d, e) }
fn raft_with_voters(a: quorate_raft::Config, b: quorate_raft::ElectionState, c: quorate_raft::LogState, d: Vec<quorate_raft::VotersRecord>, e: quorate_raft::Instant, f: &mut quorate_raft::Outputs) -> quorate_raft::Raft { <quorate_raft::Raft>::with_voters(a, b, c, d, e, f) }
fn raft_on_request(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::RequestToken, d: &quorate_raft::Request, e: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_request(a, b, c, d, e) }
fn raft_forget_request(a: &mut quorate_raft::Raft, b: quorate_raft::RequestToken) { <quorate_raft::Raft>::forget_request(a, b) }
fn raft_on_response(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: quorate_raft::RequestId, e: &quorate_raft::Response, f: &[quorate_raft::BatchMeta], g: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_response(a, b, c, d, e, f, g) }
fn raft_on_response_with_voters(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: quorate_raft::RequestId, e: &quorate_raft::Response, f: &[quorate_raft::BatchMeta], g: Vec<quorate_raft::VotersRecord>, h: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_response_with_voters(a, b, c, d, e, f, g, h) }
fn raft_on_request_failed(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::NodeId, d: quorate_raft::RequestId, e: quorate_raft::RequestFailure, f: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_request_failed(a, b, c, d, e, f) }
fn raft_on_flushed(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::Generation, d: quorate_raft::Offset, e: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_flushed(a, b, c, d, e) }
fn raft_on_election_persisted(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::ElectionSeq, d: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_election_persisted(a, b, c, d) }
fn raft_on_tick(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_tick(a, b, c) }
fn raft_next_deadline(a: &quorate_raft::Raft) -> Option<quorate_raft::Instant> { <quorate_raft::Raft>::next_deadline(a) }
fn raft_append(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: u32) -> Result<quorate_raft::Appended, quorate_raft::NotLeader> { <quorate_raft::Raft>::append(a, b, c) }
fn raft_finish_turn(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::finish_turn(a, b, c) }
fn raft_on_storage_failed(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_storage_failed(a, b, c) }
fn raft_shutdown(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::shutdown(a, b, c) }
fn raft_role(a: &quorate_raft::Raft) -> quorate_raft::Role { <quorate_raft::Raft>::role(a) }
fn raft_epoch(a: &quorate_raft::Raft) -> quorate_raft::Epoch { <quorate_raft::Raft>::epoch(a) }
fn raft_leader_id(a: &quorate_raft::Raft) -> Option<quorate_raft::NodeId> { <quorate_raft::Raft>::leader_id(a) }
fn raft_leader_info(a: &quorate_raft::Raft) -> quorate_raft::LeaderInfo { <quorate_raft::Raft>::leader_info(a) }
fn raft_high_watermark(a: &quorate_raft::Raft) -> Option<quorate_raft::Offset> { <quorate_raft::Raft>::high_watermark(a) }
fn raft_log_start_offset(a: &quorate_raft::Raft) -> quorate_raft::Offset { <quorate_raft::Raft>::log_start_offset(a) }
fn raft_log_end_offset(a: &quorate_raft::Raft) -> quorate_raft::Offset { <quorate_raft::Raft>::log_end_offset(a) }
fn raft_flushed_offset(a: &quorate_raft::Raft) -> quorate_raft::Offset { <quorate_raft::Raft>::flushed_offset(a) }
fn raft_last_epoch(a: &quorate_raft::Raft) -> quorate_raft::Epoch { <quorate_raft::Raft>::last_epoch(a) }
fn raft_generation(a: &quorate_raft::Raft) -> quorate_raft::Generation { <quorate_raft::Raft>::generation(a) }
fn raft_epochs<'s>(a: &'s quorate_raft::Raft) -> &'s [quorate_raft::EpochStart] { <quorate_raft::Raft>::epochs(a) }
fn raft_is_voter(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::is_voter(a) }
fn raft_node_id(a: &quorate_raft::Raft) -> quorate_raft::NodeId { <quorate_raft::Raft>::node_id(a) }
fn raft_voters<'s>(a: &'s quorate_raft::Raft) -> &'s quorate_raft::VoterSet { <quorate_raft::Raft>::voters(a) }
fn raft_end_offset_for_epoch(a: &quorate_raft::Raft, b: quorate_raft::Epoch) -> quorate_raft::OffsetAndEpoch { <quorate_raft::Raft>::end_offset_for_epoch(a, b) }
fn raft_behind_ms(a: &quorate_raft::Raft, b: quorate_raft::Instant) -> Option<u64> { <quorate_raft::Raft>::behind_ms(a, b) }
fn raft_describe(a: &quorate_raft::Raft, b: quorate_raft::Instant) -> Option<quorate_raft::QuorumDescription> { <quorate_raft::Raft>::describe(a, b) }
fn raft_acknowledged_by(a: &quorate_raft::Raft, b: quorate_raft::NodeId) -> Option<quorate_raft::Offset> { <quorate_raft::Raft>::acknowledged_by(a, b) }
fn raft_leads_for_sure(a: &quorate_raft::Raft, b: quorate_raft::Instant) -> bool { <quorate_raft::Raft>::leads_for_sure(a, b) }
fn raft_following(a: &quorate_raft::Raft) -> Option<quorate_raft::Following> { <quorate_raft::Raft>::following(a) }
fn raft_voted(a: &quorate_raft::Raft) -> Option<quorate_raft::NodeId> { <quorate_raft::Raft>::voted(a) }
fn raft_check_invariants(a: &quorate_raft::Raft) { <quorate_raft::Raft>::check_invariants(a) }
fn raft_know_snapshots(a: &mut quorate_raft::Raft, b: &[quorate_raft::StoredSnapshot]) { <quorate_raft::Raft>::know_snapshots(a, b) }
fn raft_know_start_epoch(a: &mut quorate_raft::Raft, b: quorate_raft::Epoch) { <quorate_raft::Raft>::know_start_epoch(a, b) }
fn raft_newest_snapshot(a: &quorate_raft::Raft) -> Option<quorate_raft::OffsetAndEpoch> { <quorate_raft::Raft>::newest_snapshot(a) }
fn raft_log_start(a: &quorate_raft::Raft) -> quorate_raft::OffsetAndEpoch { <quorate_raft::Raft>::log_start(a) }
fn raft_leader_log_start(a: &quorate_raft::Raft) -> quorate_raft::Offset { <quorate_raft::Raft>::leader_log_start(a) }
fn raft_on_log_trimmed(a: &mut quorate_raft::Raft, b: quorate_raft::OffsetAndEpoch) { <quorate_raft::Raft>::on_log_trimmed(a, b) }
fn raft_loading_snapshot(a: &quorate_raft::Raft) -> Option<(quorate_raft::OffsetAndEpoch, u64)> { <quorate_raft::Raft>::loading_snapshot(a) }
fn raft_look_for_snapshot(a: &mut quorate_raft::Raft) { <quorate_raft::Raft>::look_for_snapshot(a) }
fn raft_repeat_voters(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: bool, d: &mut quorate_raft::Outputs) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_raft::Raft>::repeat_voters(a, b, c, d) }
fn raft_on_snapshot_stored(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::OffsetAndEpoch, d: u64, e: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_snapshot_stored(a, b, c, d, e) }
fn raft_on_snapshot_loaded(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::OffsetAndEpoch, d: Option<quorate_raft::VotersRecord>, e: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_snapshot_loaded(a, b, c, d, e) }
fn raft_on_snapshot_refused(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::OffsetAndEpoch, d: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_snapshot_refused(a, b, c, d) }
fn raft_disk_trouble(a: &quorate_raft::Raft) -> quorate_raft::DiskTrouble { <quorate_raft::Raft>::disk_trouble(a) }
fn raft_on_log_damaged(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: quorate_raft::OffsetRange, d: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_log_damaged(a, b, c, d) }
fn raft_on_log_repaired(a: &mut quorate_raft::Raft, b: quorate_raft::Instant, c: Option<quorate_raft::OffsetRange>, d: &mut quorate_raft::Outputs) { <quorate_raft::Raft>::on_log_repaired(a, b, c, d) }
fn raft_damaged_records(a: &quorate_raft::Raft) -> Option<quorate_raft::OffsetRange> { <quorate_raft::Raft>::damaged_records(a) }
fn raft_has_sounder_voter(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::has_sounder_voter(a) }
fn raft_voters_record<'s>(a: &'s quorate_raft::Raft) -> Option<&'s quorate_raft::VotersRecord> { <quorate_raft::Raft>::voters_record(a) }
fn raft_has_voters_in_log(a: &quorate_raft::Raft) -> bool { <quorate_raft::Raft>::has_voters_in_log(a) }
fn raft_traits(it: quorate_raft::Raft) -> impl Send + Sync + std::fmt::Debug { it }
fn reassignment(it: quorate_raft::Reassignment) { let quorate_raft::Reassignment { target, original } = it; let _: (Vec<quorate_raft::ReplicaKey>, Vec<quorate_raft::ReplicaKey>,) = (target, original,); }
fn reassignment_traits(it: quorate_raft::Reassignment) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn refusal_reason(it: quorate_raft::RefusalReason) { use quorate_raft::RefusalReason as It; match it {
    It::OtherDirectory => {}
    It::CopiedDirectory => {}
    It::LostRecords => {}
    It::OtherVoters => {}
} }
fn refusal_reason_traits(it: quorate_raft::RefusalReason) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn refused_peer(it: quorate_raft::RefusedPeer) { let quorate_raft::RefusedPeer { reason, replica, start, endpoint, voters, holder, holder_endpoint, since, at } = it; let _: (quorate_raft::RefusalReason, quorate_raft::ReplicaKey, u64, Option<quorate_raft::Endpoint>, Vec<quorate_raft::NodeId>, quorate_raft::DirectoryId, Option<quorate_raft::Endpoint>, quorate_raft::Instant, quorate_raft::Instant,) = (reason, replica, start, endpoint, voters, holder, holder_endpoint, since, at,); }
fn refused_peer_traits(it: quorate_raft::RefusedPeer) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replica_description(it: quorate_raft::ReplicaDescription) { let quorate_raft::ReplicaDescription { replica, log_end_offset, last_fetch, last_caught_up, trouble } = it; let _: (quorate_raft::ReplicaKey, Option<quorate_raft::Offset>, Option<quorate_raft::Instant>, Option<quorate_raft::Instant>, quorate_raft::DiskTrouble,) = (replica, log_end_offset, last_fetch, last_caught_up, trouble,); }
fn replica_description_traits(it: quorate_raft::ReplicaDescription) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replica_key(it: quorate_raft::ReplicaKey) { let quorate_raft::ReplicaKey { id, directory_id } = it; let _: (quorate_raft::NodeId, quorate_raft::DirectoryId,) = (id, directory_id,); }
fn replica_key_of(a: quorate_raft::NodeId) -> quorate_raft::ReplicaKey { <quorate_raft::ReplicaKey>::of(a) }
fn replica_key_matches(a: quorate_raft::ReplicaKey, b: quorate_raft::ReplicaKey) -> bool { <quorate_raft::ReplicaKey>::matches(a, b) }
fn replica_key_traits(it: quorate_raft::ReplicaKey) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn request(it: quorate_raft::Request) { use quorate_raft::Request as It; match it {
    It::Vote(f0) => { let _: (quorate_raft::VoteRequest,) = (f0,); }
    It::BeginQuorumEpoch(f0) => { let _: (quorate_raft::BeginQuorumEpochRequest,) = (f0,); }
    It::EndQuorumEpoch(f0) => { let _: (quorate_raft::EndQuorumEpochRequest,) = (f0,); }
    It::Fetch(f0) => { let _: (quorate_raft::FetchRequest,) = (f0,); }
    It::FetchSnapshot(f0) => { let _: (quorate_raft::FetchSnapshotRequest,) = (f0,); }
    _ => {}
} }
fn request_continues_session(a: &quorate_raft::Request) -> bool { <quorate_raft::Request>::continues_session(a) }
fn request_traits(it: quorate_raft::Request) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn request_failure(it: quorate_raft::RequestFailure) { use quorate_raft::RequestFailure as It; match it {
    It::Disconnected => {}
    It::Refused => {}
    It::UnsupportedVersion => {}
} }
fn request_failure_traits(it: quorate_raft::RequestFailure) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn request_id(it: quorate_raft::RequestId) { let quorate_raft::RequestId(f0) = it; let _: (u64,) = (f0,); }
fn request_id_traits(it: quorate_raft::RequestId) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn request_token(it: quorate_raft::RequestToken) { let quorate_raft::RequestToken(f0) = it; let _: (u64,) = (f0,); }
fn request_token_traits(it: quorate_raft::RequestToken) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn response(it: quorate_raft::Response) { use quorate_raft::Response as It; match it {
    It::Vote(f0) => { let _: (quorate_raft::VoteResponse,) = (f0,); }
    It::BeginQuorumEpoch(f0) => { let _: (quorate_raft::EpochResponse,) = (f0,); }
    It::EndQuorumEpoch(f0) => { let _: (quorate_raft::EpochResponse,) = (f0,); }
    It::Fetch(f0) => { let _: (quorate_raft::FetchResponse,) = (f0,); }
    It::FetchSnapshot(f0) => { let _: (quorate_raft::FetchSnapshotResponse,) = (f0,); }
    _ => {}
} }
fn response_error(a: &quorate_raft::Response) -> quorate_raft::ErrorCode { <quorate_raft::Response>::error(a) }
fn response_traits(it: quorate_raft::Response) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn role(it: quorate_raft::Role) { use quorate_raft::Role as It; match it {
    It::Unattached => {}
    It::Prospective => {}
    It::Candidate => {}
    It::Leader => {}
    It::Follower => {}
    It::Resigned => {}
} }
fn role_traits(it: quorate_raft::Role) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn slow_disk(it: quorate_raft::SlowDisk) { let quorate_raft::SlowDisk { late_ms, late_groups, window } = it; let _: (u64, u32, u32,) = (late_ms, late_groups, window,); }
fn slow_disk_traits(it: quorate_raft::SlowDisk) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn stored_snapshot(it: quorate_raft::StoredSnapshot) { let quorate_raft::StoredSnapshot { id, size } = it; let _: (quorate_raft::OffsetAndEpoch, u64,) = (id, size,); }
fn stored_snapshot_traits(it: quorate_raft::StoredSnapshot) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn target_description(it: quorate_raft::TargetDescription) { let quorate_raft::TargetDescription { replica, obstacle } = it; let _: (quorate_raft::ReplicaKey, Option<quorate_raft::Obstacle>,) = (replica, obstacle,); }
fn target_description_traits(it: quorate_raft::TargetDescription) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_request_2(it: quorate_raft::VoteRequest) { let quorate_raft::VoteRequest { voter, epoch, replica, last, pre_vote, .. } = it; let _: (Option<quorate_raft::ReplicaKey>, quorate_raft::Epoch, quorate_raft::ReplicaKey, quorate_raft::OffsetAndEpoch, bool,) = (voter, epoch, replica, last, pre_vote,); }
fn vote_request_traits_2(it: quorate_raft::VoteRequest) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn vote_response_2(it: quorate_raft::VoteResponse) { let quorate_raft::VoteResponse { error, leader, granted, .. } = it; let _: (quorate_raft::ErrorCode, quorate_raft::LeaderInfo, bool,) = (error, leader, granted,); }
fn vote_response_traits_2(it: quorate_raft::VoteResponse) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voter(it: quorate_raft::Voter) { let quorate_raft::Voter { key, endpoint } = it; let _: (quorate_raft::ReplicaKey, quorate_raft::Endpoint,) = (key, endpoint,); }
fn voter_traits(it: quorate_raft::Voter) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voter_change(it: quorate_raft::VoterChange) { use quorate_raft::VoterChange as It; match it {
    It::Add(f0) => { let _: (quorate_raft::Voter,) = (f0,); }
    It::Remove(f0) => { let _: (quorate_raft::ReplicaKey,) = (f0,); }
    It::Update(f0) => { let _: (quorate_raft::Voter,) = (f0,); }
} }
fn voter_change_traits(it: quorate_raft::VoterChange) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voter_change_error(it: quorate_raft::VoterChangeError) { use quorate_raft::VoterChangeError as It; match it {
    It::NotLeader(f0) => { let _: (quorate_raft::LeaderInfo,) = (f0,); }
    It::ConfiguredVoters => {}
    It::LoggedVoters => {}
    It::Unsupported(f0) => { let _: (Vec<quorate_raft::NodeId>,) = (f0,); }
    It::NotReady => {}
    It::Reassigning => {}
    It::NotReassigning => {}
    It::AlreadyVoter => {}
    It::NotVoter => {}
    It::NotCaughtUp => {}
    It::NoMajority => {}
    It::InvalidVoters => {}
    It::HandingOver => {}
    It::NoSuccessor => {}
} }
fn voter_change_error_traits(it: quorate_raft::VoterChangeError) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voter_set_new(a: Vec<quorate_raft::Voter>) -> quorate_raft::VoterSet { <quorate_raft::VoterSet>::new(a) }
fn voter_set_voters<'s>(a: &'s quorate_raft::VoterSet) -> &'s [quorate_raft::Voter] { <quorate_raft::VoterSet>::voters(a) }
fn voter_set_len(a: &quorate_raft::VoterSet) -> usize { <quorate_raft::VoterSet>::len(a) }
fn voter_set_is_empty(a: &quorate_raft::VoterSet) -> bool { <quorate_raft::VoterSet>::is_empty(a) }
fn voter_set_majority(a: &quorate_raft::VoterSet) -> usize { <quorate_raft::VoterSet>::majority(a) }
fn voter_set_get<'s>(a: &'s quorate_raft::VoterSet, b: quorate_raft::NodeId) -> Option<&'s quorate_raft::Voter> { <quorate_raft::VoterSet>::get(a, b) }
fn voter_set_contains(a: &quorate_raft::VoterSet, b: quorate_raft::ReplicaKey) -> bool { <quorate_raft::VoterSet>::contains(a, b) }
fn voter_set_traits(it: quorate_raft::VoterSet) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn voters_record(it: quorate_raft::VotersRecord) { let quorate_raft::VotersRecord { offset, voters, order, reassignment } = it; let _: (quorate_raft::Offset, quorate_raft::VoterSet, Vec<quorate_raft::NodeId>, Option<quorate_raft::Reassignment>,) = (offset, voters, order, reassignment,); }
fn voters_record_traits(it: quorate_raft::VotersRecord) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn epochs_from(a: &[quorate_raft::EpochStart], b: quorate_raft::Offset, c: quorate_raft::Offset) -> Vec<quorate_raft::EpochStart> { quorate_raft::epochs_from(a, b, c) }

// quorate-replica
fn now(it: quorate_replica::Now) { let quorate_replica::Now { instant, wall_ms } = it; let _: (quorate_raft::Instant, i64,) = (instant, wall_ms,); }
fn now_wall_ms_of(a: quorate_replica::Now, b: quorate_raft::Instant) -> i64 { <quorate_replica::Now>::wall_ms_of(a, b) }
fn now_traits(it: quorate_replica::Now) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn answer(it: quorate_replica::client_service::Answer) { let quorate_replica::client_service::Answer { lane, origin, reply } = it; let _: (quorate_replica::client_service::Lane, quorate_net::connection_set::Origin, quorate_replica::client_service::Reply,) = (lane, origin, reply,); }
fn answer_response<'s>(a: &'s quorate_replica::client_service::Answer) -> Option<&'s quorate_net::ApiResponse> { <quorate_replica::client_service::Answer>::response(a) }
fn answer_give(a: quorate_replica::client_service::Answer, b: &mut quorate_net::connection_set::ConnectionSet) { <quorate_replica::client_service::Answer>::give(a, b) }
fn answer_traits(it: quorate_replica::client_service::Answer) -> impl Send + Sync + std::fmt::Debug { it }
fn batch_check_run(a: quorate_replica::client_service::BatchCheck, b: &mut quorate_storage::format::Decompressor) -> quorate_replica::client_service::BatchChecked { <quorate_replica::client_service::BatchCheck>::run(a, b) }
fn batch_check_traits(it: quorate_replica::client_service::BatchCheck) -> impl Send + Sync + std::fmt::Debug { it }
fn batch_checked_traits(it: quorate_replica::client_service::BatchChecked) -> impl Send + Sync + std::fmt::Debug { it }
fn batch_rules(it: quorate_replica::client_service::BatchRules) { let quorate_replica::client_service::BatchRules { bytes_max, for_kraft } = it; let _: (u64, bool,) = (bytes_max, for_kraft,); }
fn batch_rules_traits(it: quorate_replica::client_service::BatchRules) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn client_service_next_check(a: &mut quorate_replica::client_service::ClientService) -> Option<quorate_replica::client_service::BatchCheck> { <quorate_replica::client_service::ClientService>::next_check(a) }
fn client_service_on_checked(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &mut quorate_replica::replica::Replica, d: quorate_replica::client_service::BatchChecked, e: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_checked(a, b, c, d, e) }
fn client_service_set_node_description(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::client_service::NodeDescription) { <quorate_replica::client_service::ClientService>::set_node_description(a, b) }
fn client_service_next_forward(a: &mut quorate_replica::client_service::ClientService) -> Option<quorate_replica::client_service::Forward> { <quorate_replica::client_service::ClientService>::next_forward(a) }
fn client_service_on_forwarded(a: &mut quorate_replica::client_service::ClientService, b: u64, c: Option<quorate_net::ApiResponse>, d: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_forwarded(a, b, c, d) }
fn client_service_next_question(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &quorate_replica::replica::Replica, d: &mut Vec<quorate_replica::client_service::Answer>) -> Option<quorate_replica::client_service::LeaderQuestion> { <quorate_replica::client_service::ClientService>::next_question(a, b, c, d) }
fn client_service_on_leader_said(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &quorate_replica::replica::Replica, d: Option<&quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse>, e: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_leader_said(a, b, c, d, e) }
fn client_service_on_read(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &mut quorate_replica::replica::Replica, d: quorate_replica::replica::ReadId, e: Result<bytes::Bytes, quorate_raft::ErrorCode>, f: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_read(a, b, c, d, e, f) }
fn client_service_new(a: std::sync::Arc<quorate_net::raft_wire::Identity>, b: quorate_net::peers::directory::Directory, c: quorate_replica::client_service::ProducerIds, d: quorate_replica::client_service::BatchRules) -> quorate_replica::client_service::ClientService { <quorate_replica::client_service::ClientService>::new(a, b, c, d) }
fn client_service_set_problems(a: &mut quorate_replica::client_service::ClientService, b: quorate_net::problems::Problems) { <quorate_replica::client_service::ClientService>::set_problems(a, b) }
fn client_service_set_observer_lag_max(a: &mut quorate_replica::client_service::ClientService, b: Option<u64>) { <quorate_replica::client_service::ClientService>::set_observer_lag_max(a, b) }
fn client_service_set_room(a: &mut quorate_replica::client_service::ClientService, b: quorate_net::connection_set::AnswerRoom) { <quorate_replica::client_service::ClientService>::set_room(a, b) }
fn client_service_look_who_leads(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &quorate_replica::replica::Replica) { <quorate_replica::client_service::ClientService>::look_who_leads(a, b, c) }
fn client_service_directory_mut<'s>(a: &'s mut quorate_replica::client_service::ClientService) -> &'s mut quorate_net::peers::directory::Directory { <quorate_replica::client_service::ClientService>::directory_mut(a) }
fn client_service_refuse_appends(a: &mut quorate_replica::client_service::ClientService) { <quorate_replica::client_service::ClientService>::refuse_appends(a) }
fn client_service_has_uncommitted(a: &quorate_replica::client_service::ClientService) -> bool { <quorate_replica::client_service::ClientService>::has_uncommitted(a) }
fn client_service_waiting_appends(a: &quorate_replica::client_service::ClientService) -> usize { <quorate_replica::client_service::ClientService>::waiting_appends(a) }
fn client_service_waiting_fetches(a: &quorate_replica::client_service::ClientService) -> usize { <quorate_replica::client_service::ClientService>::waiting_fetches(a) }
fn client_service_next_deadline(a: &quorate_replica::client_service::ClientService) -> Option<quorate_raft::Instant> { <quorate_replica::client_service::ClientService>::next_deadline(a) }
fn client_service_on_request(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &mut quorate_replica::replica::Replica, d: quorate_replica::client_service::Lane, e: quorate_net::connection_set::Origin, f: quorate_net::ApiRequest, g: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_request(a, b, c, d, e, f, g) }
fn client_service_on_commit(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &mut quorate_replica::replica::Replica, d: quorate_raft::Offset, e: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_commit(a, b, c, d, e) }
fn client_service_on_leadership_lost(a: &mut quorate_replica::client_service::ClientService, b: &mut quorate_replica::replica::Replica, c: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_leadership_lost(a, b, c) }
fn client_service_forget(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::client_service::Lane, c: &[quorate_net::connection_set::ConnectionId]) { <quorate_replica::client_service::ClientService>::forget(a, b, c) }
fn client_service_on_tick(a: &mut quorate_replica::client_service::ClientService, b: quorate_replica::Now, c: &mut quorate_replica::replica::Replica, d: &mut Vec<quorate_replica::client_service::Answer>) { <quorate_replica::client_service::ClientService>::on_tick(a, b, c, d) }
fn client_service_traits(it: quorate_replica::client_service::ClientService) -> impl Send + Sync { it }
fn forward(it: quorate_replica::client_service::Forward) { let quorate_replica::client_service::Forward { id, .. } = it; let _: (u64,) = (id,); }
fn forward_send(a: &quorate_replica::client_service::Forward) -> Option<quorate_net::ApiResponse> { <quorate_replica::client_service::Forward>::send(a) }
fn forward_send_secured(a: &quorate_replica::client_service::Forward, b: &quorate_net::security::ClientSecurity) -> Option<quorate_net::ApiResponse> { <quorate_replica::client_service::Forward>::send_secured(a, b) }
fn forward_traits(it: quorate_replica::client_service::Forward) -> impl Send + Sync + std::fmt::Debug { it }
fn lane(it: quorate_replica::client_service::Lane) { use quorate_replica::client_service::Lane as It; match it {
    It::Controllers => {}
    It::Clients => {}
    It::Loop(f0) => { let _: (usize,) = (f0,); }
} }
fn lane_traits(it: quorate_replica::client_service::Lane) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn leader_question_ask(a: &quorate_replica::client_service::LeaderQuestion, b: &mut quorate_net::client::describe_client::LeaderClient) -> Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse> { <quorate_replica::client_service::LeaderQuestion>::ask(a, b) }
fn leader_question_traits(it: quorate_replica::client_service::LeaderQuestion) -> impl Send + Sync + std::fmt::Debug { it }
fn node_description(it: quorate_replica::client_service::NodeDescription) { let quorate_replica::client_service::NodeDescription { configs, log_dir } = it; let _: (Vec<quorate_net::wire::describe_configs::DescribedConfig>, String,) = (configs, log_dir,); }
fn node_description_traits(it: quorate_replica::client_service::NodeDescription) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn producer_ids_new(a: u64) -> quorate_replica::client_service::ProducerIds { <quorate_replica::client_service::ProducerIds>::new(a) }
fn producer_ids_random() -> std::io::Result<quorate_replica::client_service::ProducerIds> { <quorate_replica::client_service::ProducerIds>::random() }
fn producer_ids_traits(it: quorate_replica::client_service::ProducerIds) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn reply(it: quorate_replica::client_service::Reply) { use quorate_replica::client_service::Reply as It; match it {
    It::Response(f0) => { let _: (quorate_net::ApiResponse,) = (f0,); }
    It::Silence => {}
    It::HangUp(f0) => { let _: (quorate_raft::ErrorCode,) = (f0,); }
} }
fn reply_traits(it: quorate_replica::client_service::Reply) -> impl Send + Sync + std::fmt::Debug { it }
fn random_u64() -> std::io::Result<u64> { quorate_replica::client_service::random_u64() }
fn action(it: quorate_replica::member::Action) { use quorate_replica::member::Action as It; match it {
    It::Send(f0, f1, f2) => { let _: (quorate_raft::Peer, quorate_raft::RequestId, quorate_raft::Request,) = (f0, f1, f2,); }
    It::Respond(f0, f1, f2) => { let _: (quorate_raft::RequestToken, quorate_raft::Response, Vec<bytes::Bytes>,) = (f0, f1, f2,); }
    It::Answer(f0) => { let _: (quorate_replica::client_service::Answer,) = (f0,); }
    It::Log(f0) => { let _: (quorate_storage::LogCommand,) = (f0,); }
    It::PersistElection(f0, f1) => { let _: (quorate_raft::ElectionSeq, quorate_raft::ElectionState,) = (f0, f1,); }
    It::StoreHolders(f0, f1, f2) => { let _: (u64, quorate_raft::DirectoryId, Vec<quorate_raft::Holder>,) = (f0, f1, f2,); }
    It::Read(f0, f1) => { let _: (quorate_replica::replica::ReadId, quorate_storage::ReadPlan,) = (f0, f1,); }
    It::ReadSnapshot(f0, f1) => { let _: (quorate_replica::replica::ReadId, quorate_storage::SnapshotRead,) = (f0, f1,); }
    It::Snapshot(f0) => { let _: (quorate_replica::replica::SnapshotTask,) = (f0,); }
    It::Repair(f0, f1) => { let _: (quorate_storage::SegmentRepair, Vec<quorate_raft::Endpoint>,) = (f0, f1,); }
    It::Check(f0) => { let _: (quorate_replica::client_service::BatchCheck,) = (f0,); }
    It::AskLeader(f0) => { let _: (quorate_replica::client_service::LeaderQuestion,) = (f0,); }
    It::Forward(f0) => { let _: (quorate_replica::client_service::Forward,) = (f0,); }
    It::Committed(f0) => { let _: (quorate_raft::Offset,) = (f0,); }
    It::Became(f0, f1, f2, f3) => { let _: (quorate_raft::Role, quorate_raft::Epoch, Option<quorate_raft::NodeId>, &'static str,) = (f0, f1, f2, f3,); }
    It::Conflict(f0, f1) => { let _: (&'static str, Option<quorate_raft::NodeId>,) = (f0, f1,); }
    It::ReadFault(f0) => { let _: (quorate_storage::ReadError,) = (f0,); }
} }
fn action_traits(it: quorate_replica::member::Action) -> impl Send + Sync + std::fmt::Debug { it }
fn member(it: quorate_replica::member::Member) { let quorate_replica::member::Member { replica, service, .. } = it; let _: (quorate_replica::replica::Replica, quorate_replica::client_service::ClientService,) = (replica, service,); }
fn member_new(a: quorate_replica::replica::Replica, b: quorate_replica::client_service::ClientService) -> quorate_replica::member::Member { <quorate_replica::member::Member>::new(a, b) }
fn member_stage(a: &quorate_replica::member::Member) -> quorate_replica::member::Stage { <quorate_replica::member::Member>::stage(a) }
fn member_next_deadline(a: &quorate_replica::member::Member) -> Option<quorate_raft::Instant> { <quorate_replica::member::Member>::next_deadline(a) }
fn member_next_action(a: &mut quorate_replica::member::Member, b: quorate_replica::Now) -> Option<quorate_replica::member::Action> { <quorate_replica::member::Member>::next_action(a, b) }
fn member_on_client_request(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: quorate_replica::client_service::Lane, d: quorate_net::connection_set::Origin, e: quorate_net::ApiRequest) { <quorate_replica::member::Member>::on_client_request(a, b, c, d, e) }
fn member_on_checked(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: quorate_replica::client_service::BatchChecked) { <quorate_replica::member::Member>::on_checked(a, b, c) }
fn member_on_leader_said(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: Option<&quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse>) { <quorate_replica::member::Member>::on_leader_said(a, b, c) }
fn member_on_forwarded(a: &mut quorate_replica::member::Member, b: u64, c: Option<quorate_net::ApiResponse>) { <quorate_replica::member::Member>::on_forwarded(a, b, c) }
fn member_on_log_event(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: &quorate_storage::LogEvent) { <quorate_replica::member::Member>::on_log_event(a, b, c) }
fn member_on_election_persisted(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: quorate_raft::ElectionSeq, d: std::io::Result<()>) -> std::io::Result<()> { <quorate_replica::member::Member>::on_election_persisted(a, b, c, d) }
fn member_on_holders_stored(a: &mut quorate_replica::member::Member, b: quorate_replica::Now, c: u64, d: std::io::Result<()>) -> std::io::Result<()> { <quorate_replica::member::Member>::on_holders_stored(a, b, c, d) }
fn member_fail(a: &mut quorate_replica::member::Member, b: quorate_replica::Now) { <quorate_replica::member::Member>::fail(a, b) }
fn member_stop(a: &mut quorate_replica::member::Member, b: quorate_replica::Now) { <quorate_replica::member::Member>::stop(a, b) }
fn member_stop_at_once(a: &mut quorate_replica::member::Member, b: quorate_replica::Now) { <quorate_replica::member::Member>::stop_at_once(a, b) }
fn member_finish_turn(a: &mut quorate_replica::member::Member, b: quorate_replica::Now) { <quorate_replica::member::Member>::finish_turn(a, b) }
fn member_traits(it: quorate_replica::member::Member) -> impl Send + Sync { it }
fn stage(it: quorate_replica::member::Stage) { use quorate_replica::member::Stage as It; match it {
    It::Running => {}
    It::Draining => {}
    It::Leaving => {}
    It::Lingering => {}
    It::Closing => {}
    It::Failed => {}
    It::Done => {}
} }
fn stage_traits(it: quorate_replica::member::Stage) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn committed_read(it: quorate_replica::replica::CommittedRead) { use quorate_replica::replica::CommittedRead as It; match it {
    It::Records(f0) => { let _: (Vec<bytes::Bytes>,) = (f0,); }
    It::AtEnd => {}
    It::Pending(f0) => { let _: (quorate_replica::replica::ReadId,) = (f0,); }
    It::Busy => {}
    It::OutOfRange => {}
    It::NotAvailable => {}
    It::NotLeader => {}
} }
fn committed_read_traits(it: quorate_replica::replica::CommittedRead) -> impl Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn effect(it: quorate_replica::replica::Effect) { use quorate_replica::replica::Effect as It; match it {
    It::Send { to, id, request } => { let _: (quorate_raft::Peer, quorate_raft::RequestId, quorate_raft::Request,) = (to, id, request,); }
    It::Respond { token, response, records } => { let _: (quorate_raft::RequestToken, quorate_raft::Response, Vec<bytes::Bytes>,) = (token, response, records,); }
    It::Append(f0) => { let _: (quorate_storage::StampedBatch,) = (f0,); }
    It::Truncate { end_offset, generation } => { let _: (quorate_raft::Offset, quorate_raft::Generation,) = (end_offset, generation,); }
    It::PersistElection { seq, election } => { let _: (quorate_raft::ElectionSeq, quorate_raft::ElectionState,) = (seq, election,); }
    It::Read { id, plan } => { let _: (quorate_replica::replica::ReadId, quorate_storage::ReadPlan,) = (id, plan,); }
    It::ReadSnapshot { id, read } => { let _: (quorate_replica::replica::ReadId, quorate_storage::SnapshotRead,) = (id, read,); }
    It::Snapshot(f0) => { let _: (quorate_replica::replica::SnapshotTask,) = (f0,); }
    It::Repair { repair, others } => { let _: (quorate_storage::SegmentRepair, Vec<quorate_raft::Endpoint>,) = (repair, others,); }
    It::Prove(f0) => { let _: (quorate_storage::ProducerSnapshot,) = (f0,); }
    It::Trim { start } => { let _: (quorate_raft::OffsetAndEpoch,) = (start,); }
    It::ReplaceLog { at, generation, names_voters } => { let _: (quorate_raft::OffsetAndEpoch, quorate_raft::Generation, bool,) = (at, generation, names_voters,); }
    It::ConsumerRead { id, records } => { let _: (quorate_replica::replica::ReadId, Result<bytes::Bytes, quorate_raft::ErrorCode>,) = (id, records,); }
    It::ReadFault(f0) => { let _: (quorate_storage::ReadError,) = (f0,); }
    It::Committed(f0) => { let _: (quorate_raft::Offset,) = (f0,); }
    It::Became { role, epoch, leader_id, reason } => { let _: (quorate_raft::Role, quorate_raft::Epoch, Option<quorate_raft::NodeId>, &'static str,) = (role, epoch, leader_id, reason,); }
    It::Conflict { what, from } => { let _: (&'static str, Option<quorate_raft::NodeId>,) = (what, from,); }
    It::ShutdownComplete => {}
} }
fn effect_traits(it: quorate_replica::replica::Effect) -> impl Send + Sync + std::fmt::Debug { it }
fn full_disk_retry_ms() -> u64 { quorate_replica::replica::FULL_DISK_RETRY_MS }
fn log_keeping(it: quorate_replica::replica::LogKeeping) { let quorate_replica::replica::LogKeeping { policy, snapshot_end, snapshot_bytes, snapshot_made_ms, making_percent, loaded_bytes, repair } = it; let _: (quorate_storage::format::CleanupPolicy, Option<quorate_raft::Offset>, u64, Option<i64>, Option<u64>, Option<u64>, quorate_replica::replica::RepairState,) = (policy, snapshot_end, snapshot_bytes, snapshot_made_ms, making_percent, loaded_bytes, repair,); }
fn log_keeping_traits(it: quorate_replica::replica::LogKeeping) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_size(it: quorate_replica::replica::LogSize) { let quorate_replica::replica::LogSize { bytes, max } = it; let _: (u64, Option<u64>,) = (bytes, max,); }
fn log_size_level(a: &quorate_replica::replica::LogSize) -> quorate_replica::replica::QuotaLevel { <quorate_replica::replica::LogSize>::level(a) }
fn log_size_percent(a: &quorate_replica::replica::LogSize) -> u64 { <quorate_replica::replica::LogSize>::percent(a) }
fn log_size_traits(it: quorate_replica::replica::LogSize) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn produce_error(it: quorate_replica::replica::ProduceError) { use quorate_replica::replica::ProduceError as It; match it {
    It::NotLeader(f0) => { let _: (quorate_raft::LeaderInfo,) = (f0,); }
    It::NotReady => {}
    It::QuotaUsedUp { max } => { let _: (u64,) = (max,); }
    It::DiskFull => {}
    It::Sequence(f0) => { let _: (quorate_storage::SequenceError,) = (f0,); }
} }
fn produce_error_error_code(a: &quorate_replica::replica::ProduceError) -> quorate_raft::ErrorCode { <quorate_replica::replica::ProduceError>::error_code(a) }
fn produce_error_traits(it: quorate_replica::replica::ProduceError) -> impl Clone + Eq + From<quorate_storage::SequenceError> + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn produced(it: quorate_replica::replica::Produced) { use quorate_replica::replica::Produced as It; match it {
    It::Appended { base_offset, end_offset } => { let _: (quorate_raft::Offset, quorate_raft::Offset,) = (base_offset, end_offset,); }
    It::Duplicate { base_offset, end_offset } => { let _: (quorate_raft::Offset, quorate_raft::Offset,) = (base_offset, end_offset,); }
    It::Older { below } => { let _: (quorate_raft::Offset,) = (below,); }
} }
fn produced_traits(it: quorate_replica::replica::Produced) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn quota_level(it: quorate_replica::replica::QuotaLevel) { use quorate_replica::replica::QuotaLevel as It; match it {
    It::Ample => {}
    It::Alarm => {}
    It::UsedUp => {}
} }
fn quota_level_traits(it: quorate_replica::replica::QuotaLevel) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug { it }
fn read_id(it: quorate_replica::replica::ReadId) { let quorate_replica::replica::ReadId(f0) = it; let _: (u64,) = (f0,); }
fn read_id_traits(it: quorate_replica::replica::ReadId) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::hash::Hash { it }
fn repair_state(it: quorate_replica::replica::RepairState) { use quorate_replica::replica::RepairState as It; match it {
    It::Sound => {}
    It::Repairing => {}
    It::Lacking => {}
} }
fn repair_state_traits(it: quorate_replica::replica::RepairState) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn replica_set_catch_up_rate(a: &mut quorate_replica::replica::Replica, b: u64) { <quorate_replica::replica::Replica>::set_catch_up_rate(a, b) }
fn replica_earliest_offset(a: &quorate_replica::replica::Replica) -> quorate_raft::Offset { <quorate_replica::replica::Replica>::earliest_offset(a) }
fn replica_read_committed(a: &mut quorate_replica::replica::Replica, b: quorate_raft::Offset, c: usize) -> quorate_replica::replica::CommittedRead { <quorate_replica::replica::Replica>::read_committed(a, b, c) }
fn replica_is_disk_full(a: &quorate_replica::replica::Replica) -> bool { <quorate_replica::replica::Replica>::is_disk_full(a) }
fn replica_on_election_found_no_room(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::ElectionSeq) { <quorate_replica::replica::Replica>::on_election_found_no_room(a, b, c) }
fn replica_append_group_offset(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &str, d: Option<&quorate_storage::format::CommittedOffset>) -> Result<(), quorate_raft::ErrorCode> { <quorate_replica::replica::Replica>::append_group_offset(a, b, c, d) }
fn replica_produce(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &[u8], d: &quorate_storage::format::BatchInfo) -> Result<quorate_replica::replica::Produced, quorate_replica::replica::ProduceError> { <quorate_replica::replica::Replica>::produce(a, b, c, d) }
fn replica_know_earlier_producers(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: (quorate_raft::Offset, quorate_storage::ProducerStates)) { <quorate_replica::replica::Replica>::know_earlier_producers(a, b, c) }
fn replica_knows_producer(a: &quorate_replica::replica::Replica, b: i64) -> bool { <quorate_replica::replica::Replica>::knows_producer(a, b) }
fn replica_producers<'s>(a: &'s quorate_replica::replica::Replica) -> Option<&'s quorate_storage::ProducerStates> { <quorate_replica::replica::Replica>::producers(a) }
fn replica_producer_snapshot(a: &quorate_replica::replica::Replica) -> Option<quorate_storage::ProducerSnapshot> { <quorate_replica::replica::Replica>::producer_snapshot(a) }
fn replica_set_log_bytes_max(a: &mut quorate_replica::replica::Replica, b: Option<u64>) { <quorate_replica::replica::Replica>::set_log_bytes_max(a, b) }
fn replica_log_size(a: &quorate_replica::replica::Replica) -> quorate_replica::replica::LogSize { <quorate_replica::replica::Replica>::log_size(a) }
fn replica_repair_state(a: &quorate_replica::replica::Replica) -> quorate_replica::replica::RepairState { <quorate_replica::replica::Replica>::repair_state(a) }
fn replica_plan_repair_read(a: &quorate_replica::replica::Replica, b: quorate_raft::Offset, c: usize) -> Option<quorate_storage::ReadPlan> { <quorate_replica::replica::Replica>::plan_repair_read(a, b, c) }
fn replica_on_repaired(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &quorate_storage::SegmentRepair, d: Result<quorate_storage::Repaired, quorate_storage::StorageError>) { <quorate_replica::replica::Replica>::on_repaired(a, b, c, d) }
fn replica_know_snapshot(a: &mut quorate_replica::replica::Replica, b: Option<quorate_replica::replica::WholeSnapshot>, c: quorate_storage::ProducerLimits) { <quorate_replica::replica::Replica>::know_snapshot(a, b, c) }
fn replica_set_snapshot_interval(a: &mut quorate_replica::replica::Replica, b: u64) { <quorate_replica::replica::Replica>::set_snapshot_interval(a, b) }
fn replica_cleanup_policy(a: &quorate_replica::replica::Replica) -> quorate_storage::format::CleanupPolicy { <quorate_replica::replica::Replica>::cleanup_policy(a) }
fn replica_snapshot<'s>(a: &'s quorate_replica::replica::Replica) -> Option<&'s quorate_storage::SnapshotInfo> { <quorate_replica::replica::Replica>::snapshot(a) }
fn replica_log_keeping(a: &quorate_replica::replica::Replica) -> quorate_replica::replica::LogKeeping { <quorate_replica::replica::Replica>::log_keeping(a) }
fn replica_change_policy(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_storage::format::CleanupPolicy) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_replica::replica::Replica>::change_policy(a, b, c) }
fn replica_on_snapshot_done(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_replica::replica::SnapshotDone) { <quorate_replica::replica::Replica>::on_snapshot_done(a, b, c) }
fn replica_know_voters(a: &mut quorate_replica::replica::Replica, b: &str, c: &[quorate_storage::LoggedSet]) { <quorate_replica::replica::Replica>::know_voters(a, b, c) }
fn replica_propose_cluster_id(a: &mut quorate_replica::replica::Replica, b: &str) { <quorate_replica::replica::Replica>::propose_cluster_id(a, b) }
fn replica_cluster_id<'s>(a: &'s quorate_replica::replica::Replica) -> Option<&'s str> { <quorate_replica::replica::Replica>::cluster_id(a) }
fn replica_note_voters(a: &mut quorate_replica::replica::Replica, b: &[quorate_storage::format::LoggedVoter]) { <quorate_replica::replica::Replica>::note_voters(a, b) }
fn replica_change_voters(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &quorate_raft::VoterChange) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_replica::replica::Replica>::change_voters(a, b, c) }
fn replica_reassign_voters(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &[quorate_raft::ReplicaKey]) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_replica::replica::Replica>::reassign_voters(a, b, c) }
fn replica_cancel_reassignment(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_replica::replica::Replica>::cancel_reassignment(a, b) }
fn replica_upgrade_voters(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) -> Result<quorate_raft::Offset, quorate_raft::VoterChangeError> { <quorate_replica::replica::Replica>::upgrade_voters(a, b) }
fn replica_on_voter_candidate(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_storage::format::LoggedVoter) { <quorate_replica::replica::Replica>::on_voter_candidate(a, b, c) }
fn replica_new(a: quorate_raft::Raft, b: quorate_raft::Outputs, c: quorate_storage::SegmentIndex, d: quorate_storage::ProducerStates, e: usize, f: quorate_replica::Now) -> quorate_replica::replica::Replica { <quorate_replica::replica::Replica>::new(a, b, c, d, e, f) }
fn replica_raft<'s>(a: &'s quorate_replica::replica::Replica) -> &'s quorate_raft::Raft { <quorate_replica::replica::Replica>::raft(a) }
fn replica_take_effects(a: &mut quorate_replica::replica::Replica, b: &mut Vec<quorate_replica::replica::Effect>) { <quorate_replica::replica::Replica>::take_effects(a, b) }
fn replica_unflushed_bytes(a: &quorate_replica::replica::Replica) -> usize { <quorate_replica::replica::Replica>::unflushed_bytes(a) }
fn replica_next_deadline(a: &quorate_replica::replica::Replica) -> Option<quorate_raft::Instant> { <quorate_replica::replica::Replica>::next_deadline(a) }
fn replica_on_round_trip(a: &mut quorate_replica::replica::Replica, b: u64) { <quorate_replica::replica::Replica>::on_round_trip(a, b) }
fn replica_on_request(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::RequestToken, d: &quorate_raft::Request) { <quorate_replica::replica::Replica>::on_request(a, b, c, d) }
fn replica_on_request_from(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::RequestToken, d: Option<&quorate_raft::Introduction>, e: &quorate_raft::Request) { <quorate_replica::replica::Replica>::on_request_from(a, b, c, d, e) }
fn replica_on_introduced(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::NodeId, d: &quorate_raft::Introduction) { <quorate_replica::replica::Replica>::on_introduced(a, b, c, d) }
fn replica_on_sender_left(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &quorate_raft::Introduction) { <quorate_replica::replica::Replica>::on_sender_left(a, b, c) }
fn replica_on_holders_stored(a: &mut quorate_replica::replica::Replica, b: u64) { <quorate_replica::replica::Replica>::on_holders_stored(a, b) }
fn replica_forget_request(a: &mut quorate_replica::replica::Replica, b: quorate_raft::RequestToken) { <quorate_replica::replica::Replica>::forget_request(a, b) }
fn replica_on_response(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::NodeId, d: quorate_raft::RequestId, e: &quorate_raft::Response, f: &bytes::Bytes) { <quorate_replica::replica::Replica>::on_response(a, b, c, d, e, f) }
fn replica_on_response_arriving(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::NodeId, d: usize) { <quorate_replica::replica::Replica>::on_response_arriving(a, b, c, d) }
fn replica_on_response_leaving(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: u64, d: usize) { <quorate_replica::replica::Replica>::on_response_leaving(a, b, c, d) }
fn replica_on_request_failed(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::NodeId, d: quorate_raft::RequestId, e: quorate_raft::RequestFailure) { <quorate_replica::replica::Replica>::on_request_failed(a, b, c, d, e) }
fn replica_on_log_event(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: &quorate_storage::LogEvent) { <quorate_replica::replica::Replica>::on_log_event(a, b, c) }
fn replica_on_election_persisted(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now, c: quorate_raft::ElectionSeq) { <quorate_replica::replica::Replica>::on_election_persisted(a, b, c) }
fn replica_on_read(a: &mut quorate_replica::replica::Replica, b: quorate_replica::replica::ReadId, c: Result<bytes::Bytes, quorate_storage::ReadError>) { <quorate_replica::replica::Replica>::on_read(a, b, c) }
fn replica_on_tick(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) { <quorate_replica::replica::Replica>::on_tick(a, b) }
fn replica_finish_turn(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) { <quorate_replica::replica::Replica>::finish_turn(a, b) }
fn replica_on_storage_failed(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) { <quorate_replica::replica::Replica>::on_storage_failed(a, b) }
fn replica_shutdown(a: &mut quorate_replica::replica::Replica, b: quorate_replica::Now) { <quorate_replica::replica::Replica>::shutdown(a, b) }
fn replica_traits(it: quorate_replica::replica::Replica) -> impl Send + Sync { it }
fn snapshot_done(it: quorate_replica::replica::SnapshotDone) { use quorate_replica::replica::SnapshotDone as It; match it {
    It::Made(f0) => { let _: (Result<Option<Box<quorate_replica::replica::WholeSnapshot>>, quorate_storage::SnapshotError>,) = (f0,); }
    It::Stored { number, download, result } => { let _: (u64, quorate_storage::Download, Result<Option<Box<quorate_replica::replica::WholeSnapshot>>, quorate_storage::DownloadError>,) = (number, download, result,); }
    It::Searched(f0, f1) => { let _: (Result<Option<quorate_storage::TimedRecord>, quorate_storage::ReadError>, quorate_storage::TimeIndex,) = (f0, f1,); }
    It::Removed => {}
} }
fn snapshot_done_traits(it: quorate_replica::replica::SnapshotDone) -> impl Send + Sync + std::fmt::Debug { it }
fn snapshot_task(it: quorate_replica::replica::SnapshotTask) { use quorate_replica::replica::SnapshotTask as It; match it {
    It::Make { plan, dir, limits, progress } => { let _: (Box<quorate_storage::SnapshotPlan>, std::path::PathBuf, quorate_storage::ProducerLimits, std::sync::Arc<std::sync::atomic::AtomicU64>,) = (plan, dir, limits, progress,); }
    It::Store(f0) => { let _: (_,) = (f0,); }
    It::Search(f0, f1) => { let _: (Box<quorate_storage::TimeSearch>, quorate_storage::TimeIndex,) = (f0, f1,); }
    It::Remove { dir, below } => { let _: (std::path::PathBuf, quorate_raft::Offset,) = (dir, below,); }
} }
fn snapshot_task_run<D: quorate_storage::Disk>(a: quorate_replica::replica::SnapshotTask, b: &D, c: quorate_storage::Pace<'_>) -> quorate_replica::replica::SnapshotDone { <quorate_replica::replica::SnapshotTask>::run::<D>(a, b, c) }
fn snapshot_task_traits(it: quorate_replica::replica::SnapshotTask) -> impl Send + Sync + std::fmt::Debug { it }
fn whole_snapshot(it: quorate_replica::replica::WholeSnapshot) { let quorate_replica::replica::WholeSnapshot { info, producers } = it; let _: (quorate_storage::SnapshotInfo, quorate_storage::ProducerStates,) = (info, producers,); }
fn whole_snapshot_traits(it: quorate_replica::replica::WholeSnapshot) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn voters_record_2(a: &str, b: &quorate_storage::LoggedSet) -> Option<quorate_raft::VotersRecord> { quorate_replica::replica::voters_record(a, b) }

// quorate-ring
fn aligned_buf_zeroed(a: usize) -> quorate_ring::AlignedBuf { <quorate_ring::AlignedBuf>::zeroed(a) }
fn aligned_buf_contiguous(a: usize) -> quorate_ring::AlignedBuf { <quorate_ring::AlignedBuf>::contiguous(a) }
fn aligned_buf_len(a: &quorate_ring::AlignedBuf) -> usize { <quorate_ring::AlignedBuf>::len(a) }
fn aligned_buf_capacity(a: &quorate_ring::AlignedBuf) -> usize { <quorate_ring::AlignedBuf>::capacity(a) }
fn aligned_buf_set_len(a: &mut quorate_ring::AlignedBuf, b: usize) { <quorate_ring::AlignedBuf>::set_len(a, b) }
fn aligned_buf_traits(it: quorate_ring::AlignedBuf) -> impl Send + Sync + std::fmt::Debug + std::ops::Deref + std::ops::DerefMut { it }
fn buffer_alignment() -> usize { quorate_ring::BUFFER_ALIGNMENT }
fn completion(it: quorate_ring::Completion) { let quorate_ring::Completion { user, kind } = it; let _: (u64, quorate_ring::CompletionKind,) = (user, kind,); }
fn completion_traits(it: quorate_ring::Completion) -> impl Send + Sync + std::fmt::Debug { it }
fn completion_kind(it: quorate_ring::CompletionKind) { use quorate_ring::CompletionKind as It; match it {
    It::Accepted { socket } => { let _: (std::os::fd::OwnedFd,) = (socket,); }
    It::AcceptEnded { error } => { let _: (Option<std::io::Error>,) = (error,); }
    It::Connected(f0) => { let _: (std::io::Result<()>,) = (f0,); }
    It::Received { buf, result } => { let _: (Vec<u8>, std::io::Result<usize>,) = (buf, result,); }
    It::Sent { buf, result } => { let _: (Vec<u8>, std::io::Result<usize>,) = (buf, result,); }
    It::Wrote { buf, result } => { let _: (quorate_ring::AlignedBuf, std::io::Result<usize>,) = (buf, result,); }
    It::Flushed(f0) => { let _: (std::io::Result<()>,) = (f0,); }
    It::Read { buf, result } => { let _: (quorate_ring::AlignedBuf, std::io::Result<usize>,) = (buf, result,); }
} }
fn completion_kind_traits(it: quorate_ring::CompletionKind) -> impl Send + Sync + std::fmt::Debug { it }
fn counters(it: quorate_ring::Counters) { let quorate_ring::Counters { enters, submissions, completions, wakes, overflows, severed, retries } = it; let _: (u64, u64, u64, u64, u64, u64, u64,) = (enters, submissions, completions, wakes, overflows, severed, retries,); }
fn counters_traits(it: quorate_ring::Counters) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn delivered(it: quorate_ring::Delivered) { let quorate_ring::Delivered { bytes, is_all } = it; let _: (u64, bool,) = (bytes, is_all,); }
fn delivered_traits(it: quorate_ring::Delivered) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn engine(it: quorate_ring::Engine) { use quorate_ring::Engine as It; match it {
    It::Uring => {}
    It::Threads => {}
} }
fn engine_traits(it: quorate_ring::Engine) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn facility(it: quorate_ring::Facility) { use quorate_ring::Facility as It; match it {
    It::DeferTaskrun => {}
    It::RegisteredFile => {}
    It::RegisteredBuffers => {}
} }
fn facility_traits(it: quorate_ring::Facility) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn ring_new(a: &quorate_ring::RingConfig) -> Result<quorate_ring::Ring, quorate_ring::RingError> { <quorate_ring::Ring>::new(a) }
fn ring_accept(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: u64) { <quorate_ring::Ring>::accept(a, b, c) }
fn ring_connect(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: std::net::SocketAddr, d: u64) { <quorate_ring::Ring>::connect(a, b, c, d) }
fn ring_recv(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: Vec<u8>, d: u64) { <quorate_ring::Ring>::recv(a, b, c, d) }
fn ring_send(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: Vec<u8>, d: usize, e: u64) { <quorate_ring::Ring>::send(a, b, c, d, e) }
fn ring_send_quietly(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: Vec<u8>, d: u64) { <quorate_ring::Ring>::send_quietly(a, b, c, d) }
fn ring_write(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: u64, d: quorate_ring::AlignedBuf, e: u64, f: bool) { <quorate_ring::Ring>::write(a, b, c, d, e, f) }
fn ring_write_dsync(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: u64, d: quorate_ring::AlignedBuf, e: u64, f: bool) { <quorate_ring::Ring>::write_dsync(a, b, c, d, e, f) }
fn ring_fdatasync(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: u64) { <quorate_ring::Ring>::fdatasync(a, b, c) }
fn ring_register_buffers(a: &mut quorate_ring::Ring, b: &mut [&mut quorate_ring::AlignedBuf]) -> std::io::Result<()> { <quorate_ring::Ring>::register_buffers(a, b) }
fn ring_register_file(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>) -> std::io::Result<()> { <quorate_ring::Ring>::register_file(a, b) }
fn ring_read(a: &mut quorate_ring::Ring, b: &std::sync::Arc<std::os::fd::OwnedFd>, c: u64, d: quorate_ring::AlignedBuf, e: u64) { <quorate_ring::Ring>::read(a, b, c, d, e) }
fn ring_cancel_all_of(a: &mut quorate_ring::Ring, b: u64) { <quorate_ring::Ring>::cancel_all_of(a, b) }
fn ring_turn(a: &mut quorate_ring::Ring, b: quorate_ring::Wait, c: &mut Vec<quorate_ring::Completion>) -> std::io::Result<()> { <quorate_ring::Ring>::turn(a, b, c) }
fn ring_submit(a: &mut quorate_ring::Ring) { <quorate_ring::Ring>::submit(a) }
fn ring_waker(a: &quorate_ring::Ring) -> quorate_ring::Waker { <quorate_ring::Ring>::waker(a) }
fn ring_counters(a: &quorate_ring::Ring) -> quorate_ring::Counters { <quorate_ring::Ring>::counters(a) }
fn ring_engine(a: &quorate_ring::Ring) -> quorate_ring::Engine { <quorate_ring::Ring>::engine(a) }
fn ring_config(it: quorate_ring::RingConfig) { let quorate_ring::RingConfig { engine, entries, disk_threads, without } = it; let _: (quorate_ring::Engine, u32, bool, Option<quorate_ring::Facility>,) = (engine, entries, disk_threads, without,); }
fn ring_config_locked_bytes(a: &quorate_ring::RingConfig) -> u64 { <quorate_ring::RingConfig>::locked_bytes(a) }
fn ring_config_traits(it: quorate_ring::RingConfig) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn ring_error(it: quorate_ring::RingError) { use quorate_ring::RingError as It; match it {
    It::Forbidden { call, errno, hint } => { let _: (&'static str, i32, &'static str,) = (call, errno, hint,); }
    It::Unsupported { feature } => { let _: (&'static str,) = (feature,); }
    It::LockedMemory { limit, needed } => { let _: (u64, u64,) = (limit, needed,); }
    It::Os(f0) => { let _: (std::io::Error,) = (f0,); }
} }
fn ring_error_traits(it: quorate_ring::RingError) -> impl From<std::io::Error> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn wait_2(it: quorate_ring::Wait) { use quorate_ring::Wait as It; match it {
    It::No => {}
    It::Until { timeout } => { let _: (Option<std::time::Duration>,) = (timeout,); }
    It::Spin { for_, timeout } => { let _: (std::time::Duration, Option<std::time::Duration>,) = (for_, timeout,); }
} }
fn wait_traits_2(it: quorate_ring::Wait) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn waker_wake(a: &quorate_ring::Waker) { <quorate_ring::Waker>::wake(a) }
fn waker_traits(it: quorate_ring::Waker) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn bind_all(a: &str, b: u16) -> std::io::Result<Vec<std::net::TcpListener>> { quorate_ring::bind_all(a, b) }
fn delivered_2(a: &impl std::os::fd::AsFd) -> std::io::Result<quorate_ring::Delivered> { quorate_ring::delivered(a) }
fn give_way_to_loops() { quorate_ring::give_way_to_loops() }
fn pin_to_cpu(a: usize) -> std::io::Result<()> { quorate_ring::pin_to_cpu(a) }
fn probe_2() -> Result<(), quorate_ring::RingError> { quorate_ring::probe() }
fn run_only_when_idle() { quorate_ring::run_only_when_idle() }
fn use_built_in_resolver() { quorate_ring::use_built_in_resolver() }

// quorate-storage
fn appended_add(a: &quorate_storage::Appended, b: usize) { <quorate_storage::Appended>::add(a, b) }
fn appended_traits_2(it: quorate_storage::Appended) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn batches_kept() -> usize { quorate_storage::BATCHES_KEPT }
fn block_bytes() -> usize { quorate_storage::BLOCK_BYTES }
fn backup_create<'a>(a: &'a std::path::Path, b: quorate_raft::Offset, c: &str, d: quorate_storage::format::LoggedVoters, e: quorate_storage::GroupOffsets, f: i64) -> Result<quorate_storage::Backup<'a>, quorate_storage::StorageError> { <quorate_storage::Backup<'a>>::create(a, b, c, d, e, f) }
fn backup_add<'a>(a: &mut quorate_storage::Backup<'a>, b: &[u8]) -> Result<(), quorate_storage::StorageError> { <quorate_storage::Backup<'a>>::add(a, b) }
fn backup_finish<'a>(a: quorate_storage::Backup<'a>, b: quorate_raft::Offset) -> Result<quorate_storage::SnapshotInfo, quorate_storage::StorageError> { <quorate_storage::Backup<'a>>::finish(a, b) }
fn backup_give_up<'a>(a: quorate_storage::Backup<'a>) { <quorate_storage::Backup<'a>>::give_up(a) }
fn backup_error(it: quorate_storage::BackupError) { use quorate_storage::BackupError as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::Damaged { path, position, expected, found } => { let _: (std::path::PathBuf, u64, String, String,) = (path, position, expected, found,); }
    It::Renumbered { path } => { let _: (std::path::PathBuf,) = (path,); }
} }
fn backup_error_traits(it: quorate_storage::BackupError) -> impl From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn batch_dump(it: quorate_storage::BatchDump) { let quorate_storage::BatchDump { segment, position, size, base_offset, last_offset, epoch, count, crc, codec, max_timestamp, producer_id, producer_epoch, base_sequence, control, records, unreadable } = it; let _: (String, u64, usize, i64, i64, i32, i32, u32, quorate_storage::format::Codec, i64, i64, i16, i32, Vec<String>, Option<Vec<quorate_storage::RecordDump>>, Option<String>,) = (segment, position, size, base_offset, last_offset, epoch, count, crc, codec, max_timestamp, producer_id, producer_epoch, base_sequence, control, records, unreadable,); }
fn batch_dump_traits(it: quorate_storage::BatchDump) -> impl Clone + PartialEq + Send + Sync + serde::Serialize + std::fmt::Debug { it }
fn checkpoint_writer_create(a: &std::path::Path, b: quorate_raft::Offset, c: quorate_raft::Epoch, d: i64) -> std::io::Result<quorate_storage::CheckpointWriter> { <quorate_storage::CheckpointWriter>::create(a, b, c, d) }
fn checkpoint_writer_add(a: &mut quorate_storage::CheckpointWriter, b: &[u8]) -> std::io::Result<()> { <quorate_storage::CheckpointWriter>::add(a, b) }
fn checkpoint_writer_add_voters(a: &mut quorate_storage::CheckpointWriter, b: &quorate_storage::format::LoggedVoters) -> std::io::Result<()> { <quorate_storage::CheckpointWriter>::add_voters(a, b) }
fn checkpoint_writer_finish(a: quorate_storage::CheckpointWriter) -> std::io::Result<std::path::PathBuf> { <quorate_storage::CheckpointWriter>::finish(a) }
fn checkpoint_writer_traits(it: quorate_storage::CheckpointWriter) -> impl Send + Sync + std::fmt::Debug { it }
fn data_dir(it: quorate_storage::DataDir) { let quorate_storage::DataDir { alignment, fs_kind } = it; let _: (u32, quorate_storage::FsKind,) = (alignment, fs_kind,); }
fn data_dir_traits(it: quorate_storage::DataDir) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn data_dir_error(it: quorate_storage::DataDirError) { use quorate_storage::DataDirError as It; match it {
    It::NotDurable { dir, kind } => { let _: (std::path::PathBuf, quorate_storage::FsKind,) = (dir, kind,); }
    It::CopyOnWrite { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::NoDirectIo { dir, kind } => { let _: (std::path::PathBuf, quorate_storage::FsKind,) = (dir, kind,); }
    It::Alignment { dir, alignment } => { let _: (std::path::PathBuf, u32,) = (dir, alignment,); }
    It::Io { dir, what, source } => { let _: (std::path::PathBuf, &'static str, std::io::Error,) = (dir, what, source,); }
} }
fn data_dir_error_traits(it: quorate_storage::DataDirError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn dir_gone(it: quorate_storage::DirGone) { let quorate_storage::DirGone { witness, source } = it; let _: (std::path::PathBuf, Option<std::io::Error>,) = (witness, source,); }
fn dir_gone_traits(it: quorate_storage::DirGone) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn dir_lock_traits(it: quorate_storage::DirLock) -> impl Send + Sync + std::fmt::Debug { it }
fn dir_watch_new(a: &std::path::Path) -> std::io::Result<quorate_storage::DirWatch> { <quorate_storage::DirWatch>::new(a) }
fn dir_watch_check(a: &quorate_storage::DirWatch) -> Result<(), quorate_storage::DirGone> { <quorate_storage::DirWatch>::check(a) }
fn dir_watch_traits(it: quorate_storage::DirWatch) -> impl Send + Sync + std::fmt::Debug { it }
#[derive(Clone, Debug)] struct OwnDisk;
impl quorate_storage::Disk for OwnDisk {
    type File = OwnDiskFile;
    fn create_dir_all(self: &Self, _: &std::path::Path) -> std::io::Result<()> { unreachable!() }
    fn list(self: &Self, _: &std::path::Path) -> std::io::Result<Vec<String>> { unreachable!() }
    fn open(self: &Self, _: &std::path::Path, _: quorate_storage::OpenMode) -> std::io::Result<Self::File> { unreachable!() }
    fn rename(self: &Self, _: &std::path::Path, _: &std::path::Path) -> std::io::Result<()> { unreachable!() }
    fn remove(self: &Self, _: &std::path::Path) -> std::io::Result<()> { unreachable!() }
    fn sync_dir(self: &Self, _: &std::path::Path) -> std::io::Result<()> { unreachable!() }
    fn unique_id(self: &Self) -> std::io::Result<[u8; 16]> { unreachable!() }
}
fn disk_create_dir_all<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path) -> std::io::Result<()> { Own::create_dir_all(a, b) }
fn disk_list<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path) -> std::io::Result<Vec<String>> { Own::list(a, b) }
fn disk_open<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path, c: quorate_storage::OpenMode) -> std::io::Result<Own::File> { Own::open(a, b, c) }
fn disk_file_bytes<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path) -> std::io::Result<u64> { Own::file_bytes(a, b) }
fn disk_rename<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path, c: &std::path::Path) -> std::io::Result<()> { Own::rename(a, b, c) }
fn disk_remove<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path) -> std::io::Result<()> { Own::remove(a, b) }
fn disk_sync_dir<Own: quorate_storage::Disk>(a: &Own, b: &std::path::Path) -> std::io::Result<()> { Own::sync_dir(a, b) }
fn disk_unique_id<Own: quorate_storage::Disk>(a: &Own) -> std::io::Result<[u8; 16]> { Own::unique_id(a) }
#[derive(Clone, Debug)] struct OwnDiskFile;
impl quorate_storage::DiskFile for OwnDiskFile {
    fn len(self: &Self) -> std::io::Result<u64> { unreachable!() }
    fn read_at(self: &Self, _: &mut [u8], _: u64) -> std::io::Result<usize> { unreachable!() }
    fn write_at(self: &Self, _: &[u8], _: u64) -> std::io::Result<usize> { unreachable!() }
    fn set_len(self: &Self, _: u64) -> std::io::Result<()> { unreachable!() }
    fn reserve_room(self: &Self, _: u64) -> std::io::Result<()> { unreachable!() }
    fn sync_data(self: &Self) -> std::io::Result<()> { unreachable!() }
    fn sync_all(self: &Self) -> std::io::Result<()> { unreachable!() }
}
fn disk_file_len<Own: quorate_storage::DiskFile>(a: &Own) -> std::io::Result<u64> { Own::len(a) }
fn disk_file_is_empty<Own: quorate_storage::DiskFile>(a: &Own) -> std::io::Result<bool> { Own::is_empty(a) }
fn disk_file_read_at<Own: quorate_storage::DiskFile>(a: &Own, b: &mut [u8], c: u64) -> std::io::Result<usize> { Own::read_at(a, b, c) }
fn disk_file_write_at<Own: quorate_storage::DiskFile>(a: &Own, b: &[u8], c: u64) -> std::io::Result<usize> { Own::write_at(a, b, c) }
fn disk_file_set_len<Own: quorate_storage::DiskFile>(a: &Own, b: u64) -> std::io::Result<()> { Own::set_len(a, b) }
fn disk_file_reserve_room<Own: quorate_storage::DiskFile>(a: &Own, b: u64) -> std::io::Result<()> { Own::reserve_room(a, b) }
fn disk_file_sync_data<Own: quorate_storage::DiskFile>(a: &Own) -> std::io::Result<()> { Own::sync_data(a) }
fn disk_file_sync_all<Own: quorate_storage::DiskFile>(a: &Own) -> std::io::Result<()> { Own::sync_all(a) }
fn download_new(a: &std::path::Path, b: quorate_raft::OffsetAndEpoch) -> quorate_storage::Download { <quorate_storage::Download>::new(a, b) }
fn download_id(a: &quorate_storage::Download) -> quorate_raft::OffsetAndEpoch { <quorate_storage::Download>::id(a) }
fn download_stored(a: &quorate_storage::Download) -> u64 { <quorate_storage::Download>::stored(a) }
fn download_store<D: quorate_storage::Disk>(a: &mut quorate_storage::Download, b: &D, c: &bytes::Bytes, d: u64) -> Result<Option<quorate_storage::SnapshotInfo>, quorate_storage::DownloadError> { <quorate_storage::Download>::store::<D>(a, b, c, d) }
fn download_traits(it: quorate_storage::Download) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn download_error(it: quorate_storage::DownloadError) { use quorate_storage::DownloadError as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::Damaged(f0) => { let _: (String,) = (f0,); }
} }
fn download_error_traits(it: quorate_storage::DownloadError) -> impl From<quorate_storage::RecoveryError> + From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn dump_traits(it: quorate_storage::Dump) -> impl Iterator + Send + Sync + std::fmt::Debug { it }
fn dump_error(it: quorate_storage::DumpError) { use quorate_storage::DumpError as It; match it {
    It::Io { path, source } => { let _: (std::path::PathBuf, std::io::Error,) = (path, source,); }
    It::Fault { path, position, fault } => { let _: (std::path::PathBuf, u64, quorate_storage::format::BatchError,) = (path, position, fault,); }
} }
fn dump_error_traits(it: quorate_storage::DumpError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn file_disk_traits(it: quorate_storage::FileDisk) -> impl Clone + Copy + Default + Send + Sync + quorate_storage::Disk + std::fmt::Debug { it }
fn flushed(it: quorate_storage::Flushed) { let quorate_storage::Flushed { generation, end_offset, epoch, located } = it; let _: (quorate_raft::Generation, quorate_raft::Offset, quorate_raft::Epoch, quorate_storage::GroupLocation,) = (generation, end_offset, epoch, located,); }
fn flushed_traits(it: quorate_storage::Flushed) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn fs_kind(it: quorate_storage::FsKind) { use quorate_storage::FsKind as It; match it {
    It::Ext4 => {}
    It::Xfs => {}
    It::F2fs => {}
    It::Btrfs => {}
    It::Tmpfs => {}
    It::Ramfs => {}
    It::Overlay => {}
    It::Nfs => {}
    It::Fuse => {}
    It::Zfs => {}
    It::Bcachefs => {}
    It::Other(f0) => { let _: (u64,) = (f0,); }
} }
fn fs_kind_traits(it: quorate_storage::FsKind) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn group_io<D: quorate_storage::Disk>(it: quorate_storage::GroupIo<D>) { let quorate_storage::GroupIo { file, data_position, data, mark_position, mark, .. } = it; let _: (std::sync::Arc<D::File>, u64, quorate_ring::AlignedBuf, u64, quorate_ring::AlignedBuf,) = (file, data_position, data, mark_position, mark,); }
fn group_io_run_blocking<D: quorate_storage::Disk>(a: &quorate_storage::GroupIo<D>) -> std::io::Result<()> { <quorate_storage::GroupIo<D>>::run_blocking(a) }
fn group_location(it: quorate_storage::GroupLocation) { let quorate_storage::GroupLocation { segment_base, base_offset, position, end_position } = it; let _: (quorate_raft::Offset, quorate_raft::Offset, u64, u64,) = (segment_base, base_offset, position, end_position,); }
fn group_location_traits(it: quorate_storage::GroupLocation) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn group_offsets_bytes_max() { let _: usize = <quorate_storage::GroupOffsets>::BYTES_MAX; }
fn group_offsets_get<'s>(a: &'s quorate_storage::GroupOffsets, b: &str) -> Option<&'s quorate_storage::format::CommittedOffset> { <quorate_storage::GroupOffsets>::get(a, b) }
fn group_offsets_iter<'s>(a: &'s quorate_storage::GroupOffsets) -> impl Iterator<Item = (&'s String, &'s quorate_storage::format::CommittedOffset)> { <quorate_storage::GroupOffsets>::iter(a) }
fn group_offsets_fits(a: &quorate_storage::GroupOffsets, b: &str, c: &quorate_storage::format::CommittedOffset) -> bool { <quorate_storage::GroupOffsets>::fits(a, b, c) }
fn group_offsets_set(a: &mut quorate_storage::GroupOffsets, b: String, c: Option<quorate_storage::format::CommittedOffset>) { <quorate_storage::GroupOffsets>::set(a, b, c) }
fn group_offsets_traits(it: quorate_storage::GroupOffsets) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn group_times(it: quorate_storage::GroupTimes) { let quorate_storage::GroupTimes { started, written, flushed } = it; let _: (quorate_raft::Instant, quorate_raft::Instant, quorate_raft::Instant,) = (started, written, flushed,); }
fn group_times_end(a: &mut quorate_storage::GroupTimes, b: quorate_raft::Instant) { <quorate_storage::GroupTimes>::end(a, b) }
fn group_times_is_flush_all(a: &quorate_storage::GroupTimes) -> bool { <quorate_storage::GroupTimes>::is_flush_all(a) }
fn group_times_traits(it: quorate_storage::GroupTimes) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn idle_reads_accept(a: &quorate_storage::IdleReads, b: &quorate_storage::ReadPlan) -> Option<std::time::Instant> { <quorate_storage::IdleReads>::accept(a, b) }
fn idle_reads_run<D: quorate_storage::Disk>(a: &quorate_storage::IdleReads, b: &quorate_storage::ReadPlan, c: std::time::Instant, d: &D, e: &mut quorate_storage::ReadState) -> Result<bytes::Bytes, quorate_storage::ReadError> { <quorate_storage::IdleReads>::run::<D>(a, b, c, d, e) }
fn idle_reads_traits(it: quorate_storage::IdleReads) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn io<D: quorate_storage::Disk>(it: quorate_storage::Io<D>) { use quorate_storage::Io as It; match it {
    It::Group(f0) => { let _: (quorate_storage::GroupIo<D>,) = (f0,); }
    It::Job(f0) => { let _: (quorate_storage::Job<D>,) = (f0,); }
} }
fn job_is_prepare<D: quorate_storage::Disk>(a: &quorate_storage::Job<D>) -> bool { <quorate_storage::Job<D>>::is_prepare(a) }
fn job_is_urgent<D: quorate_storage::Disk>(a: &quorate_storage::Job<D>) -> bool { <quorate_storage::Job<D>>::is_urgent(a) }
fn job_name<D: quorate_storage::Disk>(a: &quorate_storage::Job<D>) -> &'static str { <quorate_storage::Job<D>>::name(a) }
fn job_run<D: quorate_storage::Disk>(a: quorate_storage::Job<D>) -> quorate_storage::JobDone<D> { <quorate_storage::Job<D>>::run(a) }
fn job_done_is_ok<D: quorate_storage::Disk>(a: &quorate_storage::JobDone<D>) -> bool { <quorate_storage::JobDone<D>>::is_ok(a) }
fn large_read_bytes() -> usize { quorate_storage::LARGE_READ_BYTES }
fn listed_3(it: quorate_storage::Listed) { use quorate_storage::Listed as It; match it {
    It::Headers => {}
    It::Records => {}
    It::ClusterMetadata => {}
} }
fn listed_traits_2(it: quorate_storage::Listed) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn lock_error(it: quorate_storage::LockError) { use quorate_storage::LockError as It; match it {
    It::InUse { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::LogInUse { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::Io { path, source } => { let _: (std::path::PathBuf, std::io::Error,) = (path, source,); }
} }
fn lock_error_traits(it: quorate_storage::LockError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn log_command(it: quorate_storage::LogCommand) { use quorate_storage::LogCommand as It; match it {
    It::Append(f0) => { let _: (quorate_storage::StampedBatch,) = (f0,); }
    It::Truncate { end_offset, generation } => { let _: (quorate_raft::Offset, quorate_raft::Generation,) = (end_offset, generation,); }
    It::Prove(f0) => { let _: (quorate_storage::ProducerSnapshot,) = (f0,); }
    It::Trim { start } => { let _: (quorate_raft::OffsetAndEpoch,) = (start,); }
    It::Replace { at, generation, names_voters } => { let _: (quorate_raft::OffsetAndEpoch, quorate_raft::Generation, bool,) = (at, generation, names_voters,); }
    It::Close(f0) => { let _: (Option<quorate_storage::ProducerSnapshot>,) = (f0,); }
} }
fn log_command_traits(it: quorate_storage::LogCommand) -> impl Send + Sync + std::fmt::Debug { it }
fn log_config(it: quorate_storage::LogConfig) { let quorate_storage::LogConfig { dir, topic_id, segment_bytes, group_bytes_max, index_interval_bytes, producers } = it; let _: (std::path::PathBuf, [u8; 16], u64, usize, u64, quorate_storage::ProducerLimits,) = (dir, topic_id, segment_bytes, group_bytes_max, index_interval_bytes, producers,); }
fn log_config_segment_file_bytes(a: &quorate_storage::LogConfig) -> u64 { <quorate_storage::LogConfig>::segment_file_bytes(a) }
fn log_config_new(a: std::path::PathBuf, b: [u8; 16]) -> quorate_storage::LogConfig { <quorate_storage::LogConfig>::new(a, b) }
fn log_config_traits(it: quorate_storage::LogConfig) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn log_done(it: quorate_storage::LogDone) { let quorate_storage::LogDone { event, times } = it; let _: (quorate_storage::LogEvent, Option<quorate_storage::GroupTimes>,) = (event, times,); }
fn log_done_traits(it: quorate_storage::LogDone) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn log_event(it: quorate_storage::LogEvent) { use quorate_storage::LogEvent as It; match it {
    It::Flushed(f0) => { let _: (quorate_storage::Flushed,) = (f0,); }
    It::Truncated { generation, end_offset } => { let _: (quorate_raft::Generation, quorate_raft::Offset,) = (generation, end_offset,); }
    It::Trimmed { start } => { let _: (quorate_raft::OffsetAndEpoch,) = (start,); }
    It::Replaced { generation, at } => { let _: (quorate_raft::Generation, quorate_raft::OffsetAndEpoch,) = (generation, at,); }
    It::Closed => {}
    It::DiskFull => {}
    It::DiskHasRoom => {}
} }
fn log_event_traits(it: quorate_storage::LogEvent) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_file_fd<'s>(a: &'s quorate_storage::LogFile) -> &'s std::sync::Arc<std::os::fd::OwnedFd> { <quorate_storage::LogFile>::fd(a) }
fn log_file_traits(it: quorate_storage::LogFile) -> impl Clone + Send + Sync + quorate_storage::DiskFile + std::fmt::Debug { it }
fn log_report(a: quorate_storage::LogReport) -> Result<quorate_storage::LogDone, quorate_storage::StorageError> { a }
fn log_writer_on_job_done<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_storage::JobDone<D>) -> Result<Option<quorate_storage::LogEvent>, quorate_storage::StorageError> { <quorate_storage::LogWriter<D>>::on_job_done(a, b) }
fn log_writer_waits_for_room<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> bool { <quorate_storage::LogWriter<D>>::waits_for_room(a) }
fn log_writer_on_command<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_storage::LogCommand) { <quorate_storage::LogWriter<D>>::on_command(a, b) }
fn log_writer_append<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_storage::StampedBatch) { <quorate_storage::LogWriter<D>>::append(a, b) }
fn log_writer_truncate<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_raft::Offset, c: quorate_raft::Generation) { <quorate_storage::LogWriter<D>>::truncate(a, b, c) }
fn log_writer_trim<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_raft::OffsetAndEpoch) { <quorate_storage::LogWriter<D>>::trim(a, b) }
fn log_writer_replace<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_raft::OffsetAndEpoch, c: quorate_raft::Generation, d: bool) { <quorate_storage::LogWriter<D>>::replace(a, b, c, d) }
fn log_writer_close<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: Option<quorate_storage::ProducerSnapshot>) { <quorate_storage::LogWriter<D>>::close(a, b) }
fn log_writer_unflushed_bytes<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> usize { <quorate_storage::LogWriter<D>>::unflushed_bytes(a) }
fn log_writer_appended_end<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> quorate_raft::Offset { <quorate_storage::LogWriter<D>>::appended_end(a) }
fn log_writer_flushed_end<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> quorate_raft::Offset { <quorate_storage::LogWriter<D>>::flushed_end(a) }
fn log_writer_has_spare<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> bool { <quorate_storage::LogWriter<D>>::has_spare(a) }
fn log_writer_why_full<'s, D: quorate_storage::Disk>(a: &'s quorate_storage::LogWriter<D>) -> Option<&'s quorate_storage::StorageError> { <quorate_storage::LogWriter<D>>::why_full(a) }
fn log_writer_try_again<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>) { <quorate_storage::LogWriter<D>>::try_again(a) }
fn log_writer_has_unnoted_end<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> bool { <quorate_storage::LogWriter<D>>::has_unnoted_end(a) }
fn log_writer_note_end<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>) { <quorate_storage::LogWriter<D>>::note_end(a) }
fn log_writer_stats<'s, D: quorate_storage::Disk>(a: &'s quorate_storage::LogWriter<D>) -> &'s quorate_storage::WriterStats { <quorate_storage::LogWriter<D>>::stats(a) }
fn log_writer_group_buffers<'s, D: quorate_storage::Disk>(a: &'s mut quorate_storage::LogWriter<D>) -> impl Iterator<Item = &'s mut quorate_ring::AlignedBuf> { <quorate_storage::LogWriter<D>>::group_buffers(a) }
fn log_writer_fill_next_group<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>) { <quorate_storage::LogWriter<D>>::fill_next_group(a) }
fn log_writer_waiting_bytes<D: quorate_storage::Disk>(a: &quorate_storage::LogWriter<D>) -> usize { <quorate_storage::LogWriter<D>>::waiting_bytes(a) }
fn log_writer_poll<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>) -> Option<quorate_storage::Io<D>> { <quorate_storage::LogWriter<D>>::poll(a) }
fn log_writer_on_group_written<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>) { <quorate_storage::LogWriter<D>>::on_group_written(a) }
fn log_writer_on_group_done<D: quorate_storage::Disk>(a: &mut quorate_storage::LogWriter<D>, b: quorate_storage::GroupIo<D>, c: std::io::Result<()>) -> Result<Option<quorate_storage::LogEvent>, quorate_storage::StorageError> { <quorate_storage::LogWriter<D>>::on_group_done(a, b, c) }
fn logged_set(it: quorate_storage::LoggedSet) { let quorate_storage::LoggedSet { offset, voters } = it; let _: (quorate_raft::Offset, quorate_storage::format::LoggedVoters,) = (offset, voters,); }
fn logged_set_traits(it: quorate_storage::LoggedSet) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn new_voters<'a>(it: quorate_storage::NewVoters<'a>) { use quorate_storage::NewVoters as It; match it {
    It::Logged(f0) => { let _: (quorate_storage::format::LoggedVoters,) = (f0,); }
    It::Configured(f0) => { let _: (&'a [quorate_raft::NodeId],) = (f0,); }
} }
fn only_for_trials(it: quorate_storage::OnlyForTrials) { let quorate_storage::OnlyForTrials { dir, file_system } = it; let _: (std::path::PathBuf, String,) = (dir, file_system,); }
fn only_for_trials_traits(it: quorate_storage::OnlyForTrials) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn open_mode(it: quorate_storage::OpenMode) { use quorate_storage::OpenMode as It; match it {
    It::Read => {}
    It::ReadDirect => {}
    It::Create => {}
    It::Update => {}
    It::Direct => {}
    It::CreateDirect => {}
} }
fn open_mode_is_direct(a: quorate_storage::OpenMode) -> bool { <quorate_storage::OpenMode>::is_direct(a) }
fn open_mode_traits(it: quorate_storage::OpenMode) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn opened_log<D: quorate_storage::Disk>(it: quorate_storage::OpenedLog<D>) { let quorate_storage::OpenedLog { writer, index, log_start, start_epoch, snapshot, log_end, epochs, voters, producers, earlier_producers, report } = it; let _: (quorate_storage::LogWriter<D>, quorate_storage::SegmentIndex, quorate_raft::Offset, quorate_raft::Epoch, Option<quorate_storage::SnapshotInfo>, quorate_raft::Offset, Vec<quorate_raft::EpochStart>, Vec<quorate_storage::LoggedSet>, quorate_storage::ProducerStates, Option<(quorate_raft::Offset, quorate_storage::ProducerStates)>, quorate_storage::RecoveryReport,) = (writer, index, log_start, start_epoch, snapshot, log_end, epochs, voters, producers, earlier_producers, report,); }
fn operation_2(it: quorate_storage::Operation) { use quorate_storage::Operation as It; match it {
    It::CreateDir => {}
    It::List => {}
    It::Open => {}
    It::Read => {}
    It::Write => {}
    It::Allocate => {}
    It::Flush => {}
    It::SetLen => {}
    It::Rename => {}
    It::Remove => {}
    It::FlushDir => {}
    It::WriteGroup => {}
    It::WriteStateFile => {}
    It::Truncate => {}
} }
fn operation_traits_2(it: quorate_storage::Operation) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn producer_batch(it: quorate_storage::ProducerBatch) { let quorate_storage::ProducerBatch { producer_id, producer_epoch, first_sequence, last_sequence } = it; let _: (i64, i16, i32, i32,) = (producer_id, producer_epoch, first_sequence, last_sequence,); }
fn producer_batch_of(a: &quorate_storage::format::BatchHeader) -> Option<quorate_storage::ProducerBatch> { <quorate_storage::ProducerBatch>::of(a) }
fn producer_batch_traits(it: quorate_storage::ProducerBatch) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn producer_limits(it: quorate_storage::ProducerLimits) { let quorate_storage::ProducerLimits { ids_max, expiration_ms } = it; let _: (usize, u64,) = (ids_max, expiration_ms,); }
fn producer_limits_traits(it: quorate_storage::ProducerLimits) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn producer_snapshot_traits(it: quorate_storage::ProducerSnapshot) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn producer_states_snapshot(a: &quorate_storage::ProducerStates, b: quorate_raft::Offset) -> quorate_storage::ProducerSnapshot { <quorate_storage::ProducerStates>::snapshot(a, b) }
fn producer_states_new(a: quorate_storage::ProducerLimits, b: quorate_raft::Offset) -> quorate_storage::ProducerStates { <quorate_storage::ProducerStates>::new(a, b) }
fn producer_states_clear(a: &mut quorate_storage::ProducerStates, b: quorate_raft::Offset) { <quorate_storage::ProducerStates>::clear(a, b) }
fn producer_states_len(a: &quorate_storage::ProducerStates) -> usize { <quorate_storage::ProducerStates>::len(a) }
fn producer_states_is_empty(a: &quorate_storage::ProducerStates) -> bool { <quorate_storage::ProducerStates>::is_empty(a) }
fn producer_states_knows(a: &quorate_storage::ProducerStates, b: i64) -> bool { <quorate_storage::ProducerStates>::knows(a, b) }
fn producer_states_check(a: &mut quorate_storage::ProducerStates, b: quorate_raft::Instant, c: &quorate_storage::ProducerBatch) -> Result<quorate_storage::SequenceCheck, quorate_storage::SequenceError> { <quorate_storage::ProducerStates>::check(a, b, c) }
fn producer_states_observe(a: &mut quorate_storage::ProducerStates, b: quorate_raft::Instant, c: &quorate_storage::format::BatchHeader) { <quorate_storage::ProducerStates>::observe(a, b, c) }
fn producer_states_observe_batch(a: &mut quorate_storage::ProducerStates, b: quorate_raft::Instant, c: &quorate_storage::format::BatchHeader, d: &[u8]) { <quorate_storage::ProducerStates>::observe_batch(a, b, c, d) }
fn producer_states_groups<'s>(a: &'s quorate_storage::ProducerStates) -> &'s quorate_storage::GroupOffsets { <quorate_storage::ProducerStates>::groups(a) }
fn producer_states_seen_all(a: &mut quorate_storage::ProducerStates, b: quorate_raft::Instant) { <quorate_storage::ProducerStates>::seen_all(a, b) }
fn producer_states_is_same(a: &quorate_storage::ProducerStates, b: &quorate_storage::ProducerStates) -> bool { <quorate_storage::ProducerStates>::is_same(a, b) }
fn producer_states_traits(it: quorate_storage::ProducerStates) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn read_error(it: quorate_storage::ReadError) { use quorate_storage::ReadError as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::Corrupt { segment, position, offset, fault } => { let _: (std::path::PathBuf, u64, quorate_raft::Offset, quorate_storage::ReadFault,) = (segment, position, offset, fault,); }
    It::Gone { segment, offset } => { let _: (std::path::PathBuf, quorate_raft::Offset,) = (segment, offset,); }
} }
fn read_error_traits(it: quorate_storage::ReadError) -> impl From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn read_fault(it: quorate_storage::ReadFault) { use quorate_storage::ReadFault as It; match it {
    It::Batch(f0) => { let _: (quorate_storage::format::BatchError,) = (f0,); }
    It::Offset { found } => { let _: (quorate_raft::Offset,) = (found,); }
    It::Epoch { expected, found } => { let _: (quorate_raft::Epoch, quorate_raft::Epoch,) = (expected, found,); }
} }
fn read_fault_traits(it: quorate_storage::ReadFault) -> impl From<quorate_storage::format::BatchError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn read_plan_generation(a: &quorate_storage::ReadPlan) -> quorate_raft::Generation { <quorate_storage::ReadPlan>::generation(a) }
fn read_plan_may_wait(a: &quorate_storage::ReadPlan) -> bool { <quorate_storage::ReadPlan>::may_wait(a) }
fn read_plan_run<D: quorate_storage::Disk>(a: &quorate_storage::ReadPlan, b: &D) -> Result<bytes::Bytes, quorate_storage::ReadError> { <quorate_storage::ReadPlan>::run::<D>(a, b) }
fn read_plan_run_with<D: quorate_storage::Disk>(a: &quorate_storage::ReadPlan, b: &D, c: &mut quorate_storage::ReadState, d: &mut impl FnMut(usize) -> bool) -> Result<bytes::Bytes, quorate_storage::ReadError> { <quorate_storage::ReadPlan>::run_with::<D>(a, b, c, d) }
fn read_plan_segment(a: &quorate_storage::ReadPlan) -> std::path::PathBuf { <quorate_storage::ReadPlan>::segment(a) }
fn read_plan_traits(it: quorate_storage::ReadPlan) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn read_state_traits(it: quorate_storage::ReadState) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn record_dump(it: quorate_storage::RecordDump) { let quorate_storage::RecordDump { offset, timestamp, key, value, metadata, headers } = it; let _: (i64, i64, Option<String>, Option<String>, Option<quorate_storage::format::MetadataRecord>, Vec<(String, Option<String>)>,) = (offset, timestamp, key, value, metadata, headers,); }
fn record_dump_traits(it: quorate_storage::RecordDump) -> impl Clone + PartialEq + Send + Sync + serde::Serialize + std::fmt::Debug { it }
fn recovery_error(it: quorate_storage::RecoveryError) { use quorate_storage::RecoveryError as It; match it {
    It::Corrupt { segment, position, expected, found } => { let _: (std::path::PathBuf, u64, String, String,) = (segment, position, expected, found,); }
    It::MissingSegment { from, to, next } => { let _: (quorate_raft::Offset, quorate_raft::Offset, std::path::PathBuf,) = (from, to, next,); }
    It::MissingSnapshot { dir, log_start } => { let _: (std::path::PathBuf, quorate_raft::Offset,) = (dir, log_start,); }
    It::NoSegments { dir } => { let _: (std::path::PathBuf,) = (dir,); }
    It::EndLost { file, fault } => { let _: (std::path::PathBuf, String,) = (file, fault,); }
    It::EndMismatch { dir, closed_end, found_end } => { let _: (std::path::PathBuf, quorate_raft::Offset, quorate_raft::Offset,) = (dir, closed_end, found_end,); }
    It::EpochAhead { dir, log_epoch, quorum_epoch } => { let _: (std::path::PathBuf, quorate_raft::Epoch, quorate_raft::Epoch,) = (dir, log_epoch, quorum_epoch,); }
    It::EpochLeap { path, quorum_epoch, log_epoch } => { let _: (std::path::PathBuf, quorate_raft::Epoch, quorate_raft::Epoch,) = (path, quorum_epoch, log_epoch,); }
    It::TopicIdMismatch { path } => { let _: (std::path::PathBuf,) = (path,); }
    It::NoRoom { dir, needed, source } => { let _: (std::path::PathBuf, u64, quorate_storage::StorageError,) = (dir, needed, source,); }
    It::StateFile(f0) => { let _: (quorate_storage::StateFileError,) = (f0,); }
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
} }
fn recovery_error_traits(it: quorate_storage::RecoveryError) -> impl From<quorate_storage::StateFileError> + From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn recovery_report(it: quorate_storage::RecoveryReport) { let quorate_storage::RecoveryReport { dir, is_new, is_clean, is_foreign, segments, batches, read_from, bytes, log_start, log_end, end_epoch, rewritten_bytes, torn, epochs_dropped } = it; let _: (std::path::PathBuf, bool, bool, bool, usize, Option<u64>, quorate_raft::Offset, u64, quorate_raft::Offset, quorate_raft::Offset, quorate_raft::Epoch, u64, Option<quorate_storage::Torn>, usize,) = (dir, is_new, is_clean, is_foreign, segments, batches, read_from, bytes, log_start, log_end, end_epoch, rewritten_bytes, torn, epochs_dropped,); }
fn recovery_report_traits(it: quorate_storage::RecoveryReport) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn repaired(it: quorate_storage::Repaired) { use quorate_storage::Repaired as It; match it {
    It::Whole { batches } => { let _: (u64,) = (batches,); }
    It::Lacking(f0) => { let _: (quorate_raft::Offset,) = (f0,); }
} }
fn repaired_traits(it: quorate_storage::Repaired) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn segment_index_on_event(a: &mut quorate_storage::SegmentIndex, b: &quorate_storage::LogEvent) { <quorate_storage::SegmentIndex>::on_event(a, b) }
fn segment_index_bytes(a: &quorate_storage::SegmentIndex) -> u64 { <quorate_storage::SegmentIndex>::bytes(a) }
fn segment_index_dir<'s>(a: &'s quorate_storage::SegmentIndex) -> &'s std::path::Path { <quorate_storage::SegmentIndex>::dir(a) }
fn segment_index_segment_of(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset) -> Option<quorate_raft::Offset> { <quorate_storage::SegmentIndex>::segment_of(a, b) }
fn segment_index_epoch_before(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset) -> Option<quorate_raft::Epoch> { <quorate_storage::SegmentIndex>::epoch_before(a, b) }
fn segment_index_bytes_from(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset) -> u64 { <quorate_storage::SegmentIndex>::bytes_from(a, b) }
fn segment_index_log_start(a: &quorate_storage::SegmentIndex) -> quorate_raft::Offset { <quorate_storage::SegmentIndex>::log_start(a) }
fn segment_index_flushed_end(a: &quorate_storage::SegmentIndex) -> quorate_raft::Offset { <quorate_storage::SegmentIndex>::flushed_end(a) }
fn segment_index_generation(a: &quorate_storage::SegmentIndex) -> quorate_raft::Generation { <quorate_storage::SegmentIndex>::generation(a) }
fn segment_index_plan(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset, c: usize, d: quorate_raft::Offset) -> Option<quorate_storage::ReadPlan> { <quorate_storage::SegmentIndex>::plan(a, b, c, d) }
fn segment_index_plan_for_consumer(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset, c: usize, d: quorate_raft::Offset) -> Option<quorate_storage::ReadPlan> { <quorate_storage::SegmentIndex>::plan_for_consumer(a, b, c, d) }
fn segment_index_repair(a: &quorate_storage::SegmentIndex, b: quorate_raft::Offset, c: quorate_raft::Offset) -> Option<quorate_storage::SegmentRepair> { <quorate_storage::SegmentIndex>::repair(a, b, c) }
fn segment_index_unreadable(a: &quorate_storage::SegmentIndex, b: &quorate_storage::ReadError) -> Option<quorate_raft::OffsetRange> { <quorate_storage::SegmentIndex>::unreadable(a, b) }
fn segment_index_traits(it: quorate_storage::SegmentIndex) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn segment_repair_base(a: &quorate_storage::SegmentRepair) -> quorate_raft::Offset { <quorate_storage::SegmentRepair>::base(a) }
fn segment_repair_end(a: &quorate_storage::SegmentRepair) -> quorate_raft::Offset { <quorate_storage::SegmentRepair>::end(a) }
fn segment_repair_run<D: quorate_storage::Disk>(a: &quorate_storage::SegmentRepair, b: &D, c: quorate_storage::FetchRecords<'_>) -> Result<quorate_storage::Repaired, quorate_storage::StorageError> { <quorate_storage::SegmentRepair>::run::<D>(a, b, c) }
fn segment_repair_traits(it: quorate_storage::SegmentRepair) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn sequence_check(it: quorate_storage::SequenceCheck) { use quorate_storage::SequenceCheck as It; match it {
    It::Next => {}
    It::Duplicate { base_offset, end_offset } => { let _: (quorate_raft::Offset, quorate_raft::Offset,) = (base_offset, end_offset,); }
    It::Older { below } => { let _: (quorate_raft::Offset,) = (below,); }
} }
fn sequence_check_traits(it: quorate_storage::SequenceCheck) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sequence_error(it: quorate_storage::SequenceError) { use quorate_storage::SequenceError as It; match it {
    It::OutOfOrder { producer_id, expected, found } => { let _: (i64, i32, i32,) = (producer_id, expected, found,); }
    It::OldEpoch { producer_id, current, found } => { let _: (i64, i16, i16,) = (producer_id, current, found,); }
} }
fn sequence_error_error_code(a: &quorate_storage::SequenceError) -> quorate_raft::ErrorCode { <quorate_storage::SequenceError>::error_code(a) }
fn sequence_error_traits(it: quorate_storage::SequenceError) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn snapshot_contents(it: quorate_storage::SnapshotContents) { let quorate_storage::SnapshotContents { info, batches, records } = it; let _: (quorate_storage::SnapshotInfo, u64, u64,) = (info, batches, records,); }
fn snapshot_contents_traits(it: quorate_storage::SnapshotContents) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn snapshot_error(it: quorate_storage::SnapshotError) { use quorate_storage::SnapshotError as It; match it {
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
    It::Read(f0) => { let _: (quorate_storage::ReadError,) = (f0,); }
    It::Corrupt { path, position, fault } => { let _: (std::path::PathBuf, u64, String,) = (path, position, fault,); }
    It::Stopped => {}
} }
fn snapshot_error_traits(it: quorate_storage::SnapshotError) -> impl From<quorate_storage::ReadError> + From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn snapshot_info(it: quorate_storage::SnapshotInfo) { let quorate_storage::SnapshotInfo { id, bytes, last_timestamp_ms, readable_from, cluster_id, voters, .. } = it; let _: (quorate_raft::OffsetAndEpoch, u64, i64, Option<quorate_raft::Offset>, Option<String>, Option<quorate_storage::LoggedSet>,) = (id, bytes, last_timestamp_ms, readable_from, cluster_id, voters,); }
fn snapshot_info_path(a: &quorate_storage::SnapshotInfo, b: &std::path::Path) -> std::path::PathBuf { <quorate_storage::SnapshotInfo>::path(a, b) }
fn snapshot_info_made_ms(a: &quorate_storage::SnapshotInfo) -> Option<i64> { <quorate_storage::SnapshotInfo>::made_ms(a) }
fn snapshot_info_traits(it: quorate_storage::SnapshotInfo) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn snapshot_pace_new(a: quorate_storage::Appended) -> quorate_storage::SnapshotPace { <quorate_storage::SnapshotPace>::new(a) }
fn snapshot_pace_pass(a: &mut quorate_storage::SnapshotPace, b: u64) { <quorate_storage::SnapshotPace>::pass(a, b) }
fn snapshot_pace_traits(it: quorate_storage::SnapshotPace) -> impl Send + Sync { it }
fn snapshot_plan_new(a: &quorate_storage::SegmentIndex, b: Option<&quorate_storage::SnapshotInfo>, c: quorate_raft::Offset, d: quorate_storage::format::CleanupPolicy, e: Option<&str>, f: quorate_storage::ProducerLimits, g: i64) -> quorate_storage::SnapshotPlan { <quorate_storage::SnapshotPlan>::new(a, b, c, d, e, f, g) }
fn snapshot_plan_with_keys_max(a: quorate_storage::SnapshotPlan, b: usize) -> quorate_storage::SnapshotPlan { <quorate_storage::SnapshotPlan>::with_keys_max(a, b) }
fn snapshot_plan_work_bytes(a: &quorate_storage::SnapshotPlan) -> u64 { <quorate_storage::SnapshotPlan>::work_bytes(a) }
fn snapshot_plan_made_ms(a: &quorate_storage::SnapshotPlan) -> i64 { <quorate_storage::SnapshotPlan>::made_ms(a) }
fn snapshot_plan_run<D: quorate_storage::Disk>(a: &quorate_storage::SnapshotPlan, b: &D, c: quorate_storage::Pace<'_>) -> Result<Option<quorate_storage::SnapshotInfo>, quorate_storage::SnapshotError> { <quorate_storage::SnapshotPlan>::run::<D>(a, b, c) }
fn snapshot_plan_traits(it: quorate_storage::SnapshotPlan) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn snapshot_read_records(a: &std::path::Path, b: &quorate_storage::SnapshotInfo, c: quorate_raft::Offset, d: quorate_raft::Offset, e: usize) -> quorate_storage::SnapshotRead { <quorate_storage::SnapshotRead>::records(a, b, c, d, e) }
fn snapshot_read_part(a: &std::path::Path, b: &quorate_storage::SnapshotInfo, c: u64, d: usize) -> quorate_storage::SnapshotRead { <quorate_storage::SnapshotRead>::part(a, b, c, d) }
fn snapshot_read_run<D: quorate_storage::Disk>(a: &quorate_storage::SnapshotRead, b: &D) -> Result<bytes::Bytes, quorate_storage::ReadError> { <quorate_storage::SnapshotRead>::run::<D>(a, b) }
fn snapshot_read_traits(it: quorate_storage::SnapshotRead) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn stamped_batch(it: quorate_storage::StampedBatch) { let quorate_storage::StampedBatch { bytes, base_offset, end_offset, epoch } = it; let _: (bytes::Bytes, quorate_raft::Offset, quorate_raft::Offset, quorate_raft::Epoch,) = (bytes, base_offset, end_offset, epoch,); }
fn stamped_batch_traits(it: quorate_storage::StampedBatch) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn state_file_error(it: quorate_storage::StateFileError) { use quorate_storage::StateFileError as It; match it {
    It::Malformed { path, reason } => { let _: (std::path::PathBuf, String,) = (path, reason,); }
    It::Version { path, found, supported } => { let _: (std::path::PathBuf, i64, &'static str,) = (path, found, supported,); }
    It::Missing { path } => { let _: (std::path::PathBuf,) = (path,); }
    It::OtherVoters { path, stored, configured } => { let _: (std::path::PathBuf, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>,) = (path, stored, configured,); }
    It::Storage(f0) => { let _: (quorate_storage::StorageError,) = (f0,); }
} }
fn state_file_error_traits(it: quorate_storage::StateFileError) -> impl From<quorate_storage::StorageError> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn storage_error(it: quorate_storage::StorageError) { let quorate_storage::StorageError { operation, path, position, source } = it; let _: (quorate_storage::Operation, std::path::PathBuf, u64, std::io::Error,) = (operation, path, position, source,); }
fn storage_error_is_no_room(a: &quorate_storage::StorageError) -> bool { <quorate_storage::StorageError>::is_no_room(a) }
fn storage_error_traits(it: quorate_storage::StorageError) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn survivor(it: quorate_storage::Survivor) { let quorate_storage::Survivor { dir, quorum_epoch, last_epoch, log_end, voters, configured } = it; let _: (std::path::PathBuf, quorate_raft::Epoch, quorate_raft::Epoch, quorate_raft::Offset, Option<quorate_storage::LoggedSet>, Vec<quorate_raft::NodeId>,) = (dir, quorum_epoch, last_epoch, log_end, voters, configured,); }
fn survivor_traits(it: quorate_storage::Survivor) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn time_index_traits(it: quorate_storage::TimeIndex) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn time_query(it: quorate_storage::TimeQuery) { use quorate_storage::TimeQuery as It; match it {
    It::AtOrAfter(f0) => { let _: (i64,) = (f0,); }
    It::Latest => {}
} }
fn time_query_traits(it: quorate_storage::TimeQuery) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn time_search(it: quorate_storage::TimeSearch) { let quorate_storage::TimeSearch { query, index, snapshot, readable, unflushed } = it; let _: (quorate_storage::TimeQuery, quorate_storage::SegmentIndex, Option<quorate_storage::SnapshotInfo>, std::ops::Range<quorate_raft::Offset>, Vec<bytes::Bytes>,) = (query, index, snapshot, readable, unflushed,); }
fn time_search_run<D: quorate_storage::Disk>(a: &quorate_storage::TimeSearch, b: &D, c: &mut quorate_storage::TimeIndex) -> Result<Option<quorate_storage::TimedRecord>, quorate_storage::ReadError> { <quorate_storage::TimeSearch>::run::<D>(a, b, c) }
fn time_search_traits(it: quorate_storage::TimeSearch) -> impl Send + Sync + std::fmt::Debug { it }
fn timed_record(it: quorate_storage::TimedRecord) { let quorate_storage::TimedRecord { offset, timestamp, epoch } = it; let _: (quorate_raft::Offset, i64, quorate_raft::Epoch,) = (offset, timestamp, epoch,); }
fn timed_record_traits(it: quorate_storage::TimedRecord) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn torn(it: quorate_storage::Torn) { let quorate_storage::Torn { segment, position, reason } = it; let _: (std::path::PathBuf, u64, String,) = (segment, position, reason,); }
fn torn_traits(it: quorate_storage::Torn) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn verify_fault(it: quorate_storage::VerifyFault) { let quorate_storage::VerifyFault { segment, position, fault } = it; let _: (std::path::PathBuf, u64, quorate_storage::RecoveryError,) = (segment, position, fault,); }
fn verify_fault_traits(it: quorate_storage::VerifyFault) -> impl Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn verify_report(it: quorate_storage::VerifyReport) { let quorate_storage::VerifyReport { segments, batches, bytes, log_start, log_end, epochs, is_clean, torn } = it; let _: (usize, u64, u64, quorate_raft::Offset, quorate_raft::Offset, Vec<quorate_raft::EpochStart>, bool, Option<quorate_storage::Torn>,) = (segments, batches, bytes, log_start, log_end, epochs, is_clean, torn,); }
fn verify_report_traits(it: quorate_storage::VerifyReport) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn writer_stats(it: quorate_storage::WriterStats) { let quorate_storage::WriterStats { groups, batches, bytes, flushes, rolls, truncations } = it; let _: (u64, u64, u64, u64, u64, u64,) = (groups, batches, bytes, flushes, rolls, truncations,); }
fn writer_stats_traits(it: quorate_storage::WriterStats) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn check_data_dir(a: &std::path::Path) -> Result<quorate_storage::DataDir, quorate_storage::DataDirError> { quorate_storage::check_data_dir(a) }
fn check_trial_dir(a: &std::path::Path) -> Result<(quorate_storage::DataDir, Option<quorate_storage::OnlyForTrials>), quorate_storage::DataDirError> { quorate_storage::check_trial_dir(a) }
fn disk_ops(it: quorate_storage::disk_io::DiskOps) { let quorate_storage::disk_io::DiskOps { data, mark, flush } = it; let _: (u64, u64, u64,) = (data, mark, flush,); }
fn disk_ops_traits(it: quorate_storage::disk_io::DiskOps) -> impl Clone + Copy + Send + Sync + std::fmt::Debug { it }
fn flush_method(it: quorate_storage::disk_io::FlushMethod) { use quorate_storage::disk_io::FlushMethod as It; match it {
    It::Parallel => {}
    It::Linked => {}
    It::Dsync => {}
    It::Thread => {}
} }
fn flush_method_all() { let _: [quorate_storage::disk_io::FlushMethod; 4] = <quorate_storage::disk_io::FlushMethod>::ALL; }
fn flush_method_name(a: quorate_storage::disk_io::FlushMethod) -> &'static str { <quorate_storage::disk_io::FlushMethod>::name(a) }
fn flush_method_from_name(a: &str) -> Option<quorate_storage::disk_io::FlushMethod> { <quorate_storage::disk_io::FlushMethod>::from_name(a) }
fn flush_method_needs_disk_threads(a: quorate_storage::disk_io::FlushMethod) -> bool { <quorate_storage::disk_io::FlushMethod>::needs_disk_threads(a) }
fn flush_method_traits(it: quorate_storage::disk_io::FlushMethod) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn group_executor_new(a: quorate_storage::disk_io::DiskOps, b: quorate_storage::disk_io::FlushMethod) -> quorate_storage::disk_io::GroupExecutor { <quorate_storage::disk_io::GroupExecutor>::new(a, b) }
fn group_executor_start(a: &mut quorate_storage::disk_io::GroupExecutor, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: quorate_storage::GroupIo<quorate_storage::FileDisk>) { <quorate_storage::disk_io::GroupExecutor>::start(a, b, c, d) }
fn group_executor_is_written(a: &quorate_storage::disk_io::GroupExecutor) -> bool { <quorate_storage::disk_io::GroupExecutor>::is_written(a) }
fn group_executor_on_completion(a: &mut quorate_storage::disk_io::GroupExecutor, b: &mut quorate_ring::Ring, c: quorate_raft::Instant, d: u64, e: quorate_ring::CompletionKind) -> Option<(quorate_storage::GroupIo<quorate_storage::FileDisk>, std::io::Result<()>, quorate_storage::GroupTimes)> { <quorate_storage::disk_io::GroupExecutor>::on_completion(a, b, c, d, e) }
fn group_executor_traits(it: quorate_storage::disk_io::GroupExecutor) -> impl Send + Sync { it }
fn dump(a: &std::path::Path, b: quorate_storage::Listed) -> Result<quorate_storage::Dump, quorate_storage::DumpError> { quorate_storage::dump(a, b) }
fn batch_bytes_limit() -> usize { quorate_storage::format::BATCH_BYTES_LIMIT }
fn batch_bytes_max() -> usize { quorate_storage::format::BATCH_BYTES_MAX }
fn batch_header_bytes() -> usize { quorate_storage::format::BATCH_HEADER_BYTES }
fn batch_builder_new(a: quorate_raft::Offset, b: quorate_raft::Epoch) -> quorate_storage::format::BatchBuilder { <quorate_storage::format::BatchBuilder>::new(a, b) }
fn batch_builder_produced() -> quorate_storage::format::BatchBuilder { <quorate_storage::format::BatchBuilder>::produced() }
fn batch_builder_control(a: quorate_raft::Offset, b: quorate_raft::Epoch) -> quorate_storage::format::BatchBuilder { <quorate_storage::format::BatchBuilder>::control(a, b) }
fn batch_builder_idempotent(a: quorate_storage::format::BatchBuilder, b: i64, c: i16, d: i32) -> quorate_storage::format::BatchBuilder { <quorate_storage::format::BatchBuilder>::idempotent(a, b, c, d) }
fn batch_builder_push(a: &mut quorate_storage::format::BatchBuilder, b: quorate_storage::format::NewRecord<'_>) { <quorate_storage::format::BatchBuilder>::push(a, b) }
fn batch_builder_count(a: &quorate_storage::format::BatchBuilder) -> i32 { <quorate_storage::format::BatchBuilder>::count(a) }
fn batch_builder_size(a: &quorate_storage::format::BatchBuilder) -> usize { <quorate_storage::format::BatchBuilder>::size(a) }
fn batch_builder_build(a: quorate_storage::format::BatchBuilder) -> Vec<u8> { <quorate_storage::format::BatchBuilder>::build(a) }
fn batch_builder_traits(it: quorate_storage::format::BatchBuilder) -> impl Clone + Send + Sync + std::fmt::Debug { it }
fn batch_error(it: quorate_storage::format::BatchError) { use quorate_storage::format::BatchError as It; match it {
    It::Cut { needed, found } => { let _: (usize, usize,) = (needed, found,); }
    It::Length(f0) => { let _: (i64,) = (f0,); }
    It::TooLarge { bytes, limit } => { let _: (usize, usize,) = (bytes, limit,); }
    It::Magic(f0) => { let _: (i8,) = (f0,); }
    It::Crc { expected, found } => { let _: (u32, u32,) = (expected, found,); }
    It::Field { field, value } => { let _: (&'static str, i64,) = (field, value,); }
    It::TrailingBytes(f0) => { let _: (usize,) = (f0,); }
    It::Record { index, fault } => { let _: (i32, &'static str,) = (index, fault,); }
    It::UnknownCodec(f0) => { let _: (u8,) = (f0,); }
    It::Compression(f0) => { let _: (quorate_storage::format::Codec,) = (f0,); }
    It::Decompressed(f0) => { let _: (u64,) = (f0,); }
    It::Compressed(f0) => { let _: (quorate_storage::format::Codec,) = (f0,); }
} }
fn batch_error_error_code(a: &quorate_storage::format::BatchError) -> quorate_raft::ErrorCode { <quorate_storage::format::BatchError>::error_code(a) }
fn batch_error_traits(it: quorate_storage::format::BatchError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn batch_header(it: quorate_storage::format::BatchHeader) { let quorate_storage::format::BatchHeader { base_offset, size, epoch, crc, attributes, last_offset_delta, base_timestamp, max_timestamp, producer_id, producer_epoch, base_sequence, count } = it; let _: (quorate_raft::Offset, usize, quorate_raft::Epoch, u32, i16, i32, i64, i64, i64, i16, i32, i32,) = (base_offset, size, epoch, crc, attributes, last_offset_delta, base_timestamp, max_timestamp, producer_id, producer_epoch, base_sequence, count,); }
fn batch_header_parse(a: &[u8]) -> Result<quorate_storage::format::BatchHeader, quorate_storage::format::BatchError> { <quorate_storage::format::BatchHeader>::parse(a) }
fn batch_header_parse_whole(a: &[u8]) -> Result<quorate_storage::format::BatchHeader, quorate_storage::format::BatchError> { <quorate_storage::format::BatchHeader>::parse_whole(a) }
fn batch_header_check_whole(a: &quorate_storage::format::BatchHeader, b: &[u8]) -> Result<(), quorate_storage::format::BatchError> { <quorate_storage::format::BatchHeader>::check_whole(a, b) }
fn batch_header_last_offset(a: &quorate_storage::format::BatchHeader) -> quorate_raft::Offset { <quorate_storage::format::BatchHeader>::last_offset(a) }
fn batch_header_end_offset(a: &quorate_storage::format::BatchHeader) -> quorate_raft::Offset { <quorate_storage::format::BatchHeader>::end_offset(a) }
fn batch_header_is_control(a: &quorate_storage::format::BatchHeader) -> bool { <quorate_storage::format::BatchHeader>::is_control(a) }
fn batch_header_is_transactional(a: &quorate_storage::format::BatchHeader) -> bool { <quorate_storage::format::BatchHeader>::is_transactional(a) }
fn batch_header_codec(a: &quorate_storage::format::BatchHeader) -> quorate_storage::format::Codec { <quorate_storage::format::BatchHeader>::codec(a) }
fn batch_header_meta(a: &quorate_storage::format::BatchHeader) -> quorate_raft::BatchMeta { <quorate_storage::format::BatchHeader>::meta(a) }
fn batch_header_traits(it: quorate_storage::format::BatchHeader) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn batch_info(it: quorate_storage::format::BatchInfo) { let quorate_storage::format::BatchInfo { count, size, codec, base_timestamp, max_timestamp, producer_id, producer_epoch, base_sequence } = it; let _: (i32, usize, quorate_storage::format::Codec, i64, i64, i64, i16, i32,) = (count, size, codec, base_timestamp, max_timestamp, producer_id, producer_epoch, base_sequence,); }
fn batch_info_traits(it: quorate_storage::format::BatchInfo) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn cleanup(it: quorate_storage::format::Cleanup) { use quorate_storage::format::Cleanup as It; match it {
    It::Keep => {}
    It::Compact => {}
    It::Delete => {}
} }
fn cleanup_traits(it: quorate_storage::format::Cleanup) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn cleanup_policy(it: quorate_storage::format::CleanupPolicy) { let quorate_storage::format::CleanupPolicy { cleanup, delete_retention_ms, retention_bytes, retention_ms } = it; let _: (quorate_storage::format::Cleanup, i64, i64, i64,) = (cleanup, delete_retention_ms, retention_bytes, retention_ms,); }
fn cleanup_policy_set(a: &mut quorate_storage::format::CleanupPolicy, b: &str, c: Option<&str>) -> Result<(), quorate_storage::format::PolicyError> { <quorate_storage::format::CleanupPolicy>::set(a, b, c) }
fn cleanup_policy_settings(a: &quorate_storage::format::CleanupPolicy) -> [(&'static str, String); 4] { <quorate_storage::format::CleanupPolicy>::settings(a) }
fn cleanup_policy_traits(it: quorate_storage::format::CleanupPolicy) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn codec(it: quorate_storage::format::Codec) { use quorate_storage::format::Codec as It; match it {
    It::None => {}
    It::Gzip => {}
    It::Snappy => {}
    It::Lz4 => {}
    It::Zstd => {}
    It::Unknown(f0) => { let _: (u8,) = (f0,); }
} }
fn codec_traits(it: quorate_storage::format::Codec) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
fn committed_offset(it: quorate_storage::format::CommittedOffset) { let quorate_storage::format::CommittedOffset { offset, epoch, time_ms, metadata } = it; let _: (quorate_raft::Offset, quorate_raft::Epoch, i64, String,) = (offset, epoch, time_ms, metadata,); }
fn committed_offset_traits(it: quorate_storage::format::CommittedOffset) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn control_error(it: quorate_storage::format::ControlError) { use quorate_storage::format::ControlError as It; match it {
    It::Key => {}
    It::Value(f0) => { let _: (i16,) = (f0,); }
} }
fn control_error_traits(it: quorate_storage::format::ControlError) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn control_record(it: quorate_storage::format::ControlRecord) { use quorate_storage::format::ControlRecord as It; match it {
    It::LeaderChange(f0) => { let _: (quorate_storage::format::LeaderChange,) = (f0,); }
    It::SnapshotHeader { last_contained_log_timestamp } => { let _: (i64,) = (last_contained_log_timestamp,); }
    It::SnapshotFooter => {}
    It::KRaftVersion(f0) => { let _: (i16,) = (f0,); }
    It::KRaftVoters { count } => { let _: (u64,) = (count,); }
    It::Unknown(f0) => { let _: (i16,) = (f0,); }
} }
fn control_record_traits(it: quorate_storage::format::ControlRecord) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn decompressor_new() -> quorate_storage::format::Decompressor { <quorate_storage::format::Decompressor>::new() }
fn decompressor_check(a: &mut quorate_storage::format::Decompressor, b: &[u8], c: u64) -> Result<u64, quorate_storage::format::BatchError> { <quorate_storage::format::Decompressor>::check(a, b, c) }
fn decompressor_records<'a>(a: &'a mut quorate_storage::format::Decompressor, b: &'a [u8]) -> Result<quorate_storage::format::Records<'a>, quorate_storage::format::BatchError> { <quorate_storage::format::Decompressor>::records(a, b) }
fn decompressor_traits(it: quorate_storage::format::Decompressor) -> impl Default + Send + Sync + std::fmt::Debug { it }
fn file_format_error(it: quorate_storage::format::FileFormatError) { use quorate_storage::format::FileFormatError as It; match it {
    It::Malformed(f0) => { let _: (String,) = (f0,); }
    It::Version(f0) => { let _: (i64,) = (f0,); }
} }
fn file_format_error_traits(it: quorate_storage::format::FileFormatError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn group_sums_of(a: &[u8], b: usize) -> quorate_storage::format::GroupSums { <quorate_storage::format::GroupSums>::of(a, b) }
fn group_sums_traits(it: quorate_storage::format::GroupSums) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn leader_change(it: quorate_storage::format::LeaderChange) { let quorate_storage::format::LeaderChange { leader_id, voters, granting_voters } = it; let _: (quorate_raft::NodeId, Vec<quorate_raft::NodeId>, Vec<quorate_raft::NodeId>,) = (leader_id, voters, granting_voters,); }
fn leader_change_traits(it: quorate_storage::format::LeaderChange) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn log_identity(it: quorate_storage::format::LogIdentity) { let quorate_storage::format::LogIdentity(f0) = it; let _: ([u8; 16],) = (f0,); }
fn log_identity_traits(it: quorate_storage::format::LogIdentity) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn logged_voter(it: quorate_storage::format::LoggedVoter) { let quorate_storage::format::LoggedVoter { key, listeners, versions } = it; let _: (quorate_raft::ReplicaKey, Vec<quorate_storage::format::VoterListener>, (i16, i16),) = (key, listeners, versions,); }
fn logged_voter_traits(it: quorate_storage::format::LoggedVoter) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn logged_voters(it: quorate_storage::format::LoggedVoters) { let quorate_storage::format::LoggedVoters { voters, target, original, cluster_id, policy } = it; let _: (Vec<quorate_storage::format::LoggedVoter>, Vec<quorate_raft::ReplicaKey>, Vec<quorate_raft::ReplicaKey>, Option<String>, Option<quorate_storage::format::CleanupPolicy>,) = (voters, target, original, cluster_id, policy,); }
fn logged_voters_traits(it: quorate_storage::format::LoggedVoters) -> impl Clone + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn mark_bytes() -> usize { quorate_storage::format::MARK_BYTES }
fn mark(it: quorate_storage::format::Mark) { let quorate_storage::format::Mark { segment_base, sequence, durable_position, durable_offset, durable_epoch, start_position, end_position, end_offset, end_epoch, sums } = it; let _: (quorate_raft::Offset, u64, u64, quorate_raft::Offset, quorate_raft::Epoch, u64, u64, quorate_raft::Offset, quorate_raft::Epoch, quorate_storage::format::GroupSums,) = (segment_base, sequence, durable_position, durable_offset, durable_epoch, start_position, end_position, end_offset, end_epoch, sums,); }
fn mark_of_spare() -> quorate_storage::format::Mark { <quorate_storage::format::Mark>::of_spare() }
fn mark_encode(a: &quorate_storage::format::Mark, b: quorate_storage::format::LogIdentity, c: &mut [u8]) { <quorate_storage::format::Mark>::encode(a, b, c) }
fn mark_decode(a: &[u8], b: quorate_storage::format::LogIdentity, c: quorate_raft::Offset) -> Option<quorate_storage::format::Mark> { <quorate_storage::format::Mark>::decode(a, b, c) }
fn mark_slots(a: &quorate_storage::format::Mark) -> u64 { <quorate_storage::format::Mark>::slots(a) }
fn mark_first_block_position(a: &quorate_storage::format::Mark) -> u64 { <quorate_storage::format::Mark>::first_block_position(a) }
fn mark_traits(it: quorate_storage::format::Mark) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn metadata_record(it: quorate_storage::format::MetadataRecord) { let quorate_storage::format::MetadataRecord { kind, version, data } = it; let _: (&'static str, i16, _,) = (kind, version, data,); }
fn metadata_record_traits(it: quorate_storage::format::MetadataRecord) -> impl Clone + PartialEq + Send + Sync + serde::Serialize + std::fmt::Debug + std::fmt::Display { it }
fn new_record<'a>(it: quorate_storage::format::NewRecord<'a>) { let quorate_storage::format::NewRecord { timestamp, key, value, headers } = it; let _: (i64, Option<&'a [u8]>, Option<&'a [u8]>, &'a [quorate_storage::format::Header<'a>],) = (timestamp, key, value, headers,); }
fn new_record_value<'a>(a: i64, b: &'a [u8]) -> quorate_storage::format::NewRecord<'a> { <quorate_storage::format::NewRecord<'a>>::value(a, b) }
fn policy_settings() -> [&'static str; 4] { quorate_storage::format::POLICY_SETTINGS }
fn policy_error(it: quorate_storage::format::PolicyError) { use quorate_storage::format::PolicyError as It; match it {
    It::UnknownSetting { name } => { let _: (String,) = (name,); }
    It::InvalidValue { name, value, allowed } => { let _: (&'static str, String, &'static str,) = (name, value, allowed,); }
} }
fn policy_error_traits(it: quorate_storage::format::PolicyError) -> impl Clone + Eq + PartialEq + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn record<'a>(it: quorate_storage::format::Record<'a>) { let quorate_storage::format::Record { offset, timestamp, key, value, headers } = it; let _: (quorate_raft::Offset, i64, Option<&'a [u8]>, Option<&'a [u8]>, Vec<(&'a [u8], Option<&'a [u8]>)>,) = (offset, timestamp, key, value, headers,); }
fn voter_listener(it: quorate_storage::format::VoterListener) { let quorate_storage::format::VoterListener { name, endpoint } = it; let _: (String, quorate_raft::Endpoint,) = (name, endpoint,); }
fn voter_listener_traits(it: quorate_storage::format::VoterListener) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn batches(a: &[u8]) -> quorate_storage::format::Batches<'_> { quorate_storage::format::batches(a) }
fn check_produced(a: &[u8]) -> Result<quorate_storage::format::BatchInfo, quorate_storage::format::BatchError> { quorate_storage::format::check_produced(a) }
fn crc32c(a: &[u8]) -> u32 { quorate_storage::format::crc32c(a) }
fn decode_control_record(a: &quorate_storage::format::Record<'_>) -> Result<quorate_storage::format::ControlRecord, quorate_storage::format::ControlError> { quorate_storage::format::decode_control_record(a) }
fn decode_epoch_checkpoint(a: &[u8]) -> Result<Vec<quorate_raft::EpochStart>, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_epoch_checkpoint(a) }
fn decode_log_identity(a: &[u8]) -> Result<quorate_storage::format::LogIdentity, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_log_identity(a) }
fn decode_metadata_record(a: &[u8]) -> Option<quorate_storage::format::MetadataRecord> { quorate_storage::format::decode_metadata_record(a) }
fn decode_names_voters(a: &[u8]) -> Result<bool, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_names_voters(a) }
fn decode_partition_metadata(a: &[u8]) -> Result<[u8; 16], quorate_storage::format::FileFormatError> { quorate_storage::format::decode_partition_metadata(a) }
fn decode_quorum_state(a: &[u8]) -> Result<quorate_raft::ElectionState, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_quorum_state(a) }
fn decode_quorum_state_voters(a: &[u8]) -> Result<Option<Vec<quorate_raft::NodeId>>, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_quorum_state_voters(a) }
fn decode_voter_holders(a: quorate_raft::DirectoryId, b: &[u8]) -> Result<Vec<quorate_raft::Holder>, quorate_storage::format::FileFormatError> { quorate_storage::format::decode_voter_holders(a, b) }
fn decode_voters(a: &quorate_storage::format::Record<'_>) -> Option<quorate_storage::format::LoggedVoters> { quorate_storage::format::decode_voters(a) }
fn encode_epoch_checkpoint(a: &[quorate_raft::EpochStart]) -> Vec<u8> { quorate_storage::format::encode_epoch_checkpoint(a) }
fn encode_log_identity(a: quorate_storage::format::LogIdentity) -> Vec<u8> { quorate_storage::format::encode_log_identity(a) }
fn encode_log_identity_with_voters(a: quorate_storage::format::LogIdentity) -> Vec<u8> { quorate_storage::format::encode_log_identity_with_voters(a) }
fn encode_partition_metadata(a: [u8; 16]) -> Vec<u8> { quorate_storage::format::encode_partition_metadata(a) }
fn encode_quorum_state_v0(a: &quorate_raft::ElectionState, b: &[quorate_raft::NodeId]) -> Vec<u8> { quorate_storage::format::encode_quorum_state_v0(a, b) }
fn encode_quorum_state_v1(a: &quorate_raft::ElectionState) -> Vec<u8> { quorate_storage::format::encode_quorum_state_v1(a) }
fn encode_voter_holders(a: quorate_raft::DirectoryId, b: &[quorate_raft::Holder]) -> Vec<u8> { quorate_storage::format::encode_voter_holders(a, b) }
fn for_kraft(a: &[u8], b: u64, c: &mut quorate_storage::format::Decompressor) -> Result<Vec<u8>, quorate_storage::format::BatchError> { quorate_storage::format::for_kraft(a, b, c) }
fn group_offset_batch(a: &str, b: Option<&quorate_storage::format::CommittedOffset>, c: i64) -> Vec<u8> { quorate_storage::format::group_offset_batch(a, b, c) }
fn group_offset_in(a: &[u8]) -> Option<(String, Option<quorate_storage::format::CommittedOffset>)> { quorate_storage::format::group_offset_in(a) }
fn leader_change_batch(a: quorate_raft::Offset, b: quorate_raft::Epoch, c: i64, d: &quorate_storage::format::LeaderChange) -> Vec<u8> { quorate_storage::format::leader_change_batch(a, b, c, d) }
fn records(a: &[u8]) -> Result<quorate_storage::format::Records<'_>, quorate_storage::format::BatchError> { quorate_storage::format::records(a) }
fn snapshot_footer_batch(a: i64) -> Vec<u8> { quorate_storage::format::snapshot_footer_batch(a) }
fn snapshot_header_batch(a: i64) -> Vec<u8> { quorate_storage::format::snapshot_header_batch(a) }
fn stamp(a: &mut [u8], b: quorate_raft::Offset, c: quorate_raft::Epoch) { quorate_storage::format::stamp(a, b, c) }
fn voters_batch(a: quorate_raft::Offset, b: quorate_raft::Epoch, c: i64, d: bool, e: &quorate_storage::format::LoggedVoters) -> Vec<u8> { quorate_storage::format::voters_batch(a, b, c, d, e) }
fn with_max_timestamp(a: &[u8], b: &mut quorate_storage::format::Decompressor) -> Result<Vec<u8>, quorate_storage::format::BatchError> { quorate_storage::format::with_max_timestamp(a, b) }
fn inspect_snapshot(a: &std::path::Path, b: &'_ mut dyn FnMut(u64)) -> Result<quorate_storage::SnapshotContents, quorate_storage::BackupError> { quorate_storage::inspect_snapshot(a, b) }
fn is_left_by_restore(a: &str) -> bool { quorate_storage::is_left_by_restore(a) }
fn is_no_room(a: &std::io::Error) -> bool { quorate_storage::is_no_room(a) }
fn lock_dir(a: &std::path::Path) -> Result<quorate_storage::DirLock, quorate_storage::LockError> { quorate_storage::lock_dir(a) }
fn lock_log_dir(a: &std::path::Path) -> Result<quorate_storage::DirLock, quorate_storage::LockError> { quorate_storage::lock_log_dir(a) }
fn look_at_survivor(a: &std::path::Path) -> Result<quorate_storage::Survivor, quorate_storage::RecoveryError> { quorate_storage::look_at_survivor(a) }
fn make_only_voter(a: &quorate_storage::Survivor, b: quorate_storage::format::LoggedVoter, c: quorate_raft::Epoch, d: &str, e: i64) -> Result<quorate_raft::Offset, quorate_storage::RecoveryError> { quorate_storage::make_only_voter(a, b, c, d, e) }
fn open_log<D: quorate_storage::Disk>(a: D, b: quorate_storage::LogConfig, c: quorate_raft::Epoch) -> Result<quorate_storage::OpenedLog<D>, quorate_storage::RecoveryError> { quorate_storage::open_log::<D>(a, b, c) }
fn open_quorum_state<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: quorate_raft::NodeId, d: &[quorate_raft::NodeId]) -> Result<quorate_raft::ElectionState, quorate_storage::StateFileError> { quorate_storage::open_quorum_state::<D>(a, b, c, d) }
fn open_snapshot<D: quorate_storage::Disk>(a: &D, b: &std::path::Path) -> Result<quorate_storage::SnapshotInfo, quorate_storage::RecoveryError> { quorate_storage::open_snapshot::<D>(a, b) }
fn read_quorum_state<D: quorate_storage::Disk>(a: &D, b: &std::path::Path) -> Result<Option<quorate_raft::ElectionState>, quorate_storage::StateFileError> { quorate_storage::read_quorum_state::<D>(a, b) }
fn read_voter_holders<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: quorate_raft::DirectoryId) -> Result<Vec<quorate_raft::Holder>, quorate_storage::StateFileError> { quorate_storage::read_voter_holders::<D>(a, b, c) }
fn remove_older_snapshots<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: quorate_raft::Offset) -> Result<(), quorate_storage::StorageError> { quorate_storage::remove_older_snapshots::<D>(a, b, c) }
fn restore_backup(a: &std::path::Path, b: &std::path::Path, c: Option<&str>, d: quorate_storage::NewVoters<'_>, e: &'_ mut dyn FnMut(u64)) -> Result<quorate_storage::SnapshotInfo, quorate_storage::BackupError> { quorate_storage::restore_backup(a, b, c, d, e) }
fn sequence_after(a: i32, b: i32) -> i32 { quorate_storage::sequence_after(a, b) }
fn crash_rules(it: quorate_storage::sim_disk::CrashRules) { let quorate_storage::sim_disk::CrashRules { sector_bytes, entries } = it; let _: (usize, quorate_storage::sim_disk::EntryOrder,) = (sector_bytes, entries,); }
fn crash_rules_traits(it: quorate_storage::sim_disk::CrashRules) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn entry_order(it: quorate_storage::sim_disk::EntryOrder) { use quorate_storage::sim_disk::EntryOrder as It; match it {
    It::Journal => {}
    It::Any => {}
} }
fn entry_order_traits(it: quorate_storage::sim_disk::EntryOrder) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn flush_fault(it: quorate_storage::sim_disk::FlushFault) { use quorate_storage::sim_disk::FlushFault as It; match it {
    It::InDoubt => {}
    It::Gone => {}
    It::Lost => {}
} }
fn flush_fault_traits(it: quorate_storage::sim_disk::FlushFault) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn sim_disk_new() -> quorate_storage::sim_disk::SimDisk { <quorate_storage::sim_disk::SimDisk>::new() }
fn sim_disk_duplicate(a: &quorate_storage::sim_disk::SimDisk) -> quorate_storage::sim_disk::SimDisk { <quorate_storage::sim_disk::SimDisk>::duplicate(a) }
fn sim_disk_operations(a: &quorate_storage::sim_disk::SimDisk) -> u64 { <quorate_storage::sim_disk::SimDisk>::operations(a) }
fn sim_disk_crash_after(a: &quorate_storage::sim_disk::SimDisk, b: u64) { <quorate_storage::sim_disk::SimDisk>::crash_after(a, b) }
fn sim_disk_is_crashed(a: &quorate_storage::sim_disk::SimDisk) -> bool { <quorate_storage::sim_disk::SimDisk>::is_crashed(a) }
fn sim_disk_fail_flush(a: &quorate_storage::sim_disk::SimDisk, b: u64) { <quorate_storage::sim_disk::SimDisk>::fail_flush(a, b) }
fn sim_disk_disturb_flush(a: &quorate_storage::sim_disk::SimDisk, b: u64, c: quorate_storage::sim_disk::FlushFault) { <quorate_storage::sim_disk::SimDisk>::disturb_flush(a, b, c) }
fn sim_disk_fail_write(a: &quorate_storage::sim_disk::SimDisk, b: u64, c: std::io::ErrorKind) { <quorate_storage::sim_disk::SimDisk>::fail_write(a, b, c) }
fn sim_disk_disturb_write(a: &quorate_storage::sim_disk::SimDisk, b: u64, c: quorate_storage::sim_disk::WriteFault) { <quorate_storage::sim_disk::SimDisk>::disturb_write(a, b, c) }
fn sim_disk_fail_read(a: &quorate_storage::sim_disk::SimDisk, b: u64, c: std::io::ErrorKind) { <quorate_storage::sim_disk::SimDisk>::fail_read(a, b, c) }
fn sim_disk_counts(a: &quorate_storage::sim_disk::SimDisk) -> (u64, u64, u64) { <quorate_storage::sim_disk::SimDisk>::counts(a) }
fn sim_disk_limit_room(a: &quorate_storage::sim_disk::SimDisk, b: Option<u64>) { <quorate_storage::sim_disk::SimDisk>::limit_room(a, b) }
fn sim_disk_used_room(a: &quorate_storage::sim_disk::SimDisk) -> u64 { <quorate_storage::sim_disk::SimDisk>::used_room(a) }
fn sim_disk_flip(a: &quorate_storage::sim_disk::SimDisk, b: &std::path::Path, c: usize, d: u8) { <quorate_storage::sim_disk::SimDisk>::flip(a, b, c, d) }
fn sim_disk_make_unreadable(a: &quorate_storage::sim_disk::SimDisk, b: &std::path::Path, c: u64) { <quorate_storage::sim_disk::SimDisk>::make_unreadable(a, b, c) }
fn sim_disk_crash(a: &quorate_storage::sim_disk::SimDisk, b: &mut dyn FnMut() -> u64) { <quorate_storage::sim_disk::SimDisk>::crash(a, b) }
fn sim_disk_crash_keeping(a: &quorate_storage::sim_disk::SimDisk, b: quorate_storage::sim_disk::CrashRules, c: &mut dyn FnMut(quorate_storage::sim_disk::Unsettled) -> bool) { <quorate_storage::sim_disk::SimDisk>::crash_keeping(a, b, c) }
fn sim_disk_revive(a: &quorate_storage::sim_disk::SimDisk) { <quorate_storage::sim_disk::SimDisk>::revive(a) }
fn sim_disk_durable_only(a: &quorate_storage::sim_disk::SimDisk) -> quorate_storage::sim_disk::SimDisk { <quorate_storage::sim_disk::SimDisk>::durable_only(a) }
fn sim_disk_content(a: &quorate_storage::sim_disk::SimDisk, b: &std::path::Path) -> Option<Vec<u8>> { <quorate_storage::sim_disk::SimDisk>::content(a, b) }
fn sim_disk_edit(a: &quorate_storage::sim_disk::SimDisk, b: &std::path::Path, c: impl FnOnce(&mut Vec<u8>)) { <quorate_storage::sim_disk::SimDisk>::edit(a, b, c) }
fn sim_disk_put(a: &quorate_storage::sim_disk::SimDisk, b: &std::path::Path, c: &[u8]) { <quorate_storage::sim_disk::SimDisk>::put(a, b, c) }
fn sim_disk_traits(it: quorate_storage::sim_disk::SimDisk) -> impl Clone + Default + Send + Sync + quorate_storage::Disk + std::fmt::Debug { it }
fn sim_file_traits(it: quorate_storage::sim_disk::SimFile) -> impl Send + Sync + quorate_storage::DiskFile + std::fmt::Debug { it }
fn unsettled(it: quorate_storage::sim_disk::Unsettled) { use quorate_storage::sim_disk::Unsettled as It; match it {
    It::Entry => {}
    It::Length { file } => { let _: (u64,) = (file,); }
    It::Sector { file, write } => { let _: (u64, usize,) = (file, write,); }
} }
fn unsettled_traits(it: quorate_storage::sim_disk::Unsettled) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn write_fault(it: quorate_storage::sim_disk::WriteFault) { use quorate_storage::sim_disk::WriteFault as It; match it {
    It::Fails(f0) => { let _: (std::io::ErrorKind,) = (f0,); }
    It::Short(f0) => { let _: (usize,) = (f0,); }
    It::Lost => {}
    It::Misdirected { path, at } => { let _: (std::path::PathBuf, u64,) = (path, at,); }
} }
fn write_fault_traits(it: quorate_storage::sim_disk::WriteFault) -> impl Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug { it }
fn snapshot_producers<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: &quorate_storage::SnapshotInfo, d: quorate_storage::ProducerLimits) -> Result<quorate_storage::ProducerStates, quorate_storage::StorageError> { quorate_storage::snapshot_producers::<D>(a, b, c, d) }
fn switch_copy_on_write_off(a: &std::path::Path) -> std::io::Result<()> { quorate_storage::switch_copy_on_write_off(a) }
fn tail_new(a: quorate_raft::Offset, b: usize) -> quorate_storage::tail::Tail { <quorate_storage::tail::Tail>::new(a, b) }
fn tail_stamp(a: &mut quorate_storage::tail::Tail, b: &[u8], c: quorate_raft::Offset, d: quorate_raft::Epoch) -> bytes::Bytes { <quorate_storage::tail::Tail>::stamp(a, b, c, d) }
fn tail_push(a: &mut quorate_storage::tail::Tail, b: quorate_storage::StampedBatch) { <quorate_storage::tail::Tail>::push(a, b) }
fn tail_on_flushed(a: &mut quorate_storage::tail::Tail, b: quorate_raft::Offset) { <quorate_storage::tail::Tail>::on_flushed(a, b) }
fn tail_truncate(a: &mut quorate_storage::tail::Tail, b: quorate_raft::Offset) { <quorate_storage::tail::Tail>::truncate(a, b) }
fn tail_reset(a: &mut quorate_storage::tail::Tail, b: quorate_raft::Offset) { <quorate_storage::tail::Tail>::reset(a, b) }
fn tail_unflushed_bytes(a: &quorate_storage::tail::Tail) -> usize { <quorate_storage::tail::Tail>::unflushed_bytes(a) }
fn tail_read(a: &quorate_storage::tail::Tail, b: quorate_raft::Offset, c: usize, d: quorate_raft::Offset) -> Option<Vec<bytes::Bytes>> { <quorate_storage::tail::Tail>::read(a, b, c, d) }
fn tail_traits(it: quorate_storage::tail::Tail) -> impl Send + Sync { it }
fn verify_dir(a: &std::path::Path, b: &mut dyn FnMut(&std::path::Path, u64)) -> Result<quorate_storage::VerifyReport, quorate_storage::VerifyFault> { quorate_storage::verify_dir(a, b) }
fn voters_in(a: &[u8]) -> Option<quorate_storage::LoggedSet> { quorate_storage::voters_in(a) }
fn write_quorum_state<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: &quorate_raft::ElectionState, d: &[quorate_raft::NodeId]) -> std::io::Result<()> { quorate_storage::write_quorum_state::<D>(a, b, c, d) }
fn write_quorum_state_without_voters<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: &quorate_raft::ElectionState) -> std::io::Result<()> { quorate_storage::write_quorum_state_without_voters::<D>(a, b, c) }
fn write_voter_holders<D: quorate_storage::Disk>(a: &D, b: &std::path::Path, c: quorate_raft::DirectoryId, d: &[quorate_raft::Holder]) -> std::io::Result<()> { quorate_storage::write_voter_holders::<D>(a, b, c, d) }

// quorate-testbed
fn cluster_id() -> &'static str { quorate_testbed::CLUSTER_ID }
fn layout<'a>(it: quorate_testbed::Layout<'a>) { let quorate_testbed::Layout { program, directory, voters, network, settings, flush_method } = it; let _: (Option<&'a std::path::Path>, &'a std::path::Path, u16, Option<quorate_testbed::Network>, &'a [String], Option<&'a str>,) = (program, directory, voters, network, settings, flush_method,); }
fn machine_lock_acquire() -> std::io::Result<quorate_testbed::MachineLock> { <quorate_testbed::MachineLock>::acquire() }
fn machine_lock_acquire_alone() -> std::io::Result<quorate_testbed::MachineLock> { <quorate_testbed::MachineLock>::acquire_alone() }
fn machine_lock_traits(it: quorate_testbed::MachineLock) -> impl Send + Sync { it }
fn network_overheard_by(a: std::sync::Arc<dyn quorate_testbed::Witness>) -> quorate_testbed::Network { <quorate_testbed::Network>::overheard_by(a) }
fn network_relay(a: &quorate_testbed::Network, b: u16, c: quorate_raft::NodeId, d: u16) -> std::io::Result<()> { <quorate_testbed::Network>::relay(a, b, c, d) }
fn network_set_way(a: &quorate_testbed::Network, b: quorate_raft::NodeId, c: quorate_raft::NodeId, d: quorate_testbed::Way) { <quorate_testbed::Network>::set_way(a, b, c, d) }
fn network_cut_off(a: &quorate_testbed::Network, b: quorate_raft::NodeId, c: impl IntoIterator<Item = quorate_raft::NodeId>) { <quorate_testbed::Network>::cut_off(a, b, c) }
fn network_heal(a: &quorate_testbed::Network) { <quorate_testbed::Network>::heal(a) }
fn network_break_connections(a: &quorate_testbed::Network, b: quorate_raft::NodeId) { <quorate_testbed::Network>::break_connections(a, b) }
fn network_close(a: &quorate_testbed::Network, b: quorate_raft::NodeId) { <quorate_testbed::Network>::close(a, b) }
fn network_open(a: &quorate_testbed::Network, b: quorate_raft::NodeId) { <quorate_testbed::Network>::open(a, b) }
fn network_traits(it: quorate_testbed::Network) -> impl Clone + Default + Send + Sync { it }
fn port_block_acquire() -> Result<quorate_testbed::PortBlock, Box<dyn std::error::Error>> { <quorate_testbed::PortBlock>::acquire() }
fn port_block_base(a: &quorate_testbed::PortBlock) -> u16 { <quorate_testbed::PortBlock>::base(a) }
fn port_block_traits(it: quorate_testbed::PortBlock) -> impl Send + Sync { it }
fn topic() -> &'static str { quorate_testbed::TOPIC }
fn voters_of(a: u16) -> quorate_testbed::VotersBuilder { <quorate_testbed::Voters>::of(a) }
fn voters_format(a: quorate_testbed::Layout<'_>) -> Result<quorate_testbed::Voters, Box<dyn std::error::Error>> { <quorate_testbed::Voters>::format(a) }
fn voters_ids<'s>(a: &'s quorate_testbed::Voters) -> impl Iterator<Item = quorate_raft::NodeId> + Clone + 's { <quorate_testbed::Voters>::ids(a) }
fn voters_others(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Vec<quorate_raft::NodeId> { <quorate_testbed::Voters>::others(a, b) }
fn voters_listener(a: &quorate_testbed::Voters, b: quorate_raft::NodeId, c: &str) -> String { <quorate_testbed::Voters>::listener(a, b, c) }
fn voters_address(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> String { <quorate_testbed::Voters>::address(a, b) }
fn voters_peer_address(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> String { <quorate_testbed::Voters>::peer_address(a, b) }
fn voters_admin_address(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> String { <quorate_testbed::Voters>::admin_address(a, b) }
fn voters_bootstrap(a: &quorate_testbed::Voters) -> String { <quorate_testbed::Voters>::bootstrap(a) }
fn voters_port(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> u16 { <quorate_testbed::Voters>::port(a, b) }
fn voters_admin_port(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> u16 { <quorate_testbed::Voters>::admin_port(a, b) }
fn voters_free_port(a: &quorate_testbed::Voters, b: u16) -> u16 { <quorate_testbed::Voters>::free_port(a, b) }
fn voters_config<'s>(a: &'s quorate_testbed::Voters, b: quorate_raft::NodeId) -> &'s std::path::Path { <quorate_testbed::Voters>::config(a, b) }
fn voters_set(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId, c: &str) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::set(a, b, c) }
fn voters_data_dir(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::path::PathBuf { <quorate_testbed::Voters>::data_dir(a, b) }
fn voters_log_dir(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::path::PathBuf { <quorate_testbed::Voters>::log_dir(a, b) }
fn voters_messages(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::path::PathBuf { <quorate_testbed::Voters>::messages(a, b) }
fn voters_log(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> String { <quorate_testbed::Voters>::log(a, b) }
fn voters_network<'s>(a: &'s quorate_testbed::Voters) -> &'s quorate_testbed::Network { <quorate_testbed::Voters>::network(a) }
fn voters_start(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::io::Result<()> { <quorate_testbed::Voters>::start(a, b) }
fn voters_start_all(a: &mut quorate_testbed::Voters) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::start_all(a) }
fn voters_restart(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::restart(a, b) }
fn voters_signal(a: &quorate_testbed::Voters, b: quorate_raft::NodeId, c: rustix::process::Signal) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::signal(a, b, c) }
fn voters_pause(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::pause(a, b) }
fn voters_resume(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::resume(a, b) }
fn voters_kill_all(a: &mut quorate_testbed::Voters, b: &[quorate_raft::NodeId]) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::kill_all(a, b) }
fn voters_kill(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::kill(a, b) }
fn voters_stop(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::stop(a, b) }
fn voters_stop_all(a: &mut quorate_testbed::Voters) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::stop_all(a) }
fn voters_process(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Option<u32> { <quorate_testbed::Voters>::process(a, b) }
fn voters_is_running(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::io::Result<bool> { <quorate_testbed::Voters>::is_running(a, b) }
fn voters_ended(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::io::Result<Option<std::process::ExitStatus>> { <quorate_testbed::Voters>::ended(a, b) }
fn voters_wait_for_end(a: &mut quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<std::process::ExitStatus, Box<dyn std::error::Error>> { <quorate_testbed::Voters>::wait_for_end(a, b) }
fn voters_client(a: &quorate_testbed::Voters, b: &[&str]) -> std::process::Command { <quorate_testbed::Voters>::client(a, b) }
fn voters_transfer(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> std::process::Command { <quorate_testbed::Voters>::transfer(a, b) }
fn voters_append(a: &quorate_testbed::Voters, b: &str) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::append(a, b) }
fn voters_describe(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse> { <quorate_testbed::Voters>::describe(a, b) }
fn voters_try_leader(a: &quorate_testbed::Voters) -> Option<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse> { <quorate_testbed::Voters>::try_leader(a) }
fn voters_leader(a: &quorate_testbed::Voters) -> Result<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse, Box<dyn std::error::Error>> { <quorate_testbed::Voters>::leader(a) }
fn voters_leader_after(a: &quorate_testbed::Voters, b: quorate_raft::Epoch) -> Result<quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse, Box<dyn std::error::Error>> { <quorate_testbed::Voters>::leader_after(a, b) }
fn voters_wait_until_caught_up(a: &quorate_testbed::Voters, b: quorate_raft::NodeId) -> Result<(), Box<dyn std::error::Error>> { <quorate_testbed::Voters>::wait_until_caught_up(a, b) }
fn voters_traits(it: quorate_testbed::Voters) -> impl Send + Sync { it }
fn voters_builder_observers(a: quorate_testbed::VotersBuilder, b: u16) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::observers(a, b) }
fn voters_builder_program(a: quorate_testbed::VotersBuilder, b: impl Into<std::path::PathBuf>) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::program(a, b) }
fn voters_builder_directory(a: quorate_testbed::VotersBuilder, b: impl Into<std::path::PathBuf>) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::directory(a, b) }
fn voters_builder_cluster_id(a: quorate_testbed::VotersBuilder, b: &str) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::cluster_id(a, b) }
fn voters_builder_flush_method(a: quorate_testbed::VotersBuilder, b: &str) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::flush_method(a, b) }
fn voters_builder_network(a: quorate_testbed::VotersBuilder, b: quorate_testbed::Network) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::network(a, b) }
fn voters_builder_setting(a: quorate_testbed::VotersBuilder, b: impl Into<String>) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::setting(a, b) }
fn voters_builder_setting_of(a: quorate_testbed::VotersBuilder, b: quorate_raft::NodeId, c: impl Into<String>) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::setting_of(a, b, c) }
fn voters_builder_data_dir(a: quorate_testbed::VotersBuilder, b: quorate_raft::NodeId, c: &std::path::Path) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::data_dir(a, b, c) }
fn voters_builder_prepare(a: quorate_testbed::VotersBuilder, b: impl Fn(&mut std::process::Command) + Send + Sync + 'static) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::prepare(a, b) }
fn voters_builder_other_program(a: quorate_testbed::VotersBuilder, b: quorate_raft::NodeId, c: impl Fn(&std::path::Path) -> std::process::Command + Send + Sync + 'static) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::other_program(a, b, c) }
fn voters_builder_among_few(a: quorate_testbed::VotersBuilder) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::among_few(a) }
fn voters_builder_alone(a: quorate_testbed::VotersBuilder) -> quorate_testbed::VotersBuilder { <quorate_testbed::VotersBuilder>::alone(a) }
fn voters_builder_configure(a: quorate_testbed::VotersBuilder) -> Result<quorate_testbed::Voters, Box<dyn std::error::Error>> { <quorate_testbed::VotersBuilder>::configure(a) }
fn voters_builder_format(a: quorate_testbed::VotersBuilder) -> Result<quorate_testbed::Voters, Box<dyn std::error::Error>> { <quorate_testbed::VotersBuilder>::format(a) }
fn voters_builder_start(a: quorate_testbed::VotersBuilder) -> Result<quorate_testbed::Voters, Box<dyn std::error::Error>> { <quorate_testbed::VotersBuilder>::start(a) }
fn voters_builder_traits(it: quorate_testbed::VotersBuilder) -> impl Send + Sync { it }
fn way(it: quorate_testbed::Way) { let quorate_testbed::Way { is_cut, delay, loses_one_of, bytes_per_s } = it; let _: (bool, std::time::Duration, u32, u32,) = (is_cut, delay, loses_one_of, bytes_per_s,); }
fn way_traits(it: quorate_testbed::Way) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display { it }
#[derive(Clone, Debug)] struct OwnWitness;
impl quorate_testbed::Witness for OwnWitness {
    fn on_request(self: &Self, _: quorate_raft::NodeId, _: quorate_raft::NodeId, _: &quorate_net::ApiRequest) { unreachable!() }
    fn on_answer(self: &Self, _: quorate_raft::NodeId, _: quorate_raft::NodeId, _: &quorate_net::ApiRequest, _: &quorate_net::ApiResponse) { unreachable!() }
    fn on_nonsense(self: &Self, _: quorate_raft::NodeId, _: quorate_raft::NodeId, _: quorate_net::DecodeError) { unreachable!() }
}
fn witness_on_request<Own: quorate_testbed::Witness>(a: &Own, b: quorate_raft::NodeId, c: quorate_raft::NodeId, d: &quorate_net::ApiRequest) { Own::on_request(a, b, c, d) }
fn witness_on_answer<Own: quorate_testbed::Witness>(a: &Own, b: quorate_raft::NodeId, c: quorate_raft::NodeId, d: &quorate_net::ApiRequest, e: &quorate_net::ApiResponse) { Own::on_answer(a, b, c, d, e) }
fn witness_on_nonsense<Own: quorate_testbed::Witness>(a: &Own, b: quorate_raft::NodeId, c: quorate_raft::NodeId, d: quorate_net::DecodeError) { Own::on_nonsense(a, b, c, d) }
fn free_base_port(a: u16) -> Result<u16, Box<dyn std::error::Error>> { quorate_testbed::free_base_port(a) }
fn own_quorate() -> Result<std::path::PathBuf, Box<dyn std::error::Error>> { quorate_testbed::own_quorate() }
