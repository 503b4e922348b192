//! Each public path of the release `ed5a09c`, and its items that `ab2ce7c` lacked.
//!
//! The compiler makes the check. Struct literals and exhaustive matches of that release cannot
//! coexist with the fields and variants of `ab2ce7c`, so they are not here.

#![allow(unused, deprecated, unused_qualifications, clippy::all, clippy::pedantic)]

// Paths
const _: () = { use quorate::admin::{Admin, Facts, Shared, bind, start}; };
const _: () = { use quorate::admin::inquiry::{Change, Inquirer, NodeStatus, Respondent, Silence, inquiry}; };
const _: () = { use quorate::background::{Background, BackgroundCounts, Done, Mailbox, Task}; };
const _: () = { use quorate::blocking_client::{BlockingClient}; };
const _: () = { use quorate::cli::{CliError, main}; };
const _: () = { use quorate::client_loop::{ClientLane, ClientLoop, LANE_MAX, LaneIn, LaneOut}; };
const _: () = { use quorate::client_service::{Answer, BatchCheck, BatchChecked, BatchRules, ClientService, Lane, LeaderQuestion, ProducerIds, Reply}; };
const _: () = { use quorate::clock::{Clock, Now}; };
const _: () = { use quorate::config::{ConfigError, Cores, IoEngine, Listener, ServerConfig, ValueFault, Wait, parse_endpoint, parse_remote, parse_remotes}; };
const _: () = { use quorate::config::docs::{markdown}; };
const _: () = { use quorate::config::keys::{ADMIN_LISTENER, ADVERTISED_LISTENERS, ALL, ANSWERS_BYTES_MAX, APPEND_LINGER, Absent, BOOTSTRAP_SERVERS, CATCH_UP_BYTES, CLIENT_LOOPS, CLUSTER_ID_STRICT, COMMIT_SLOW, CONNECTIONS_MAX, CONNECTION_IDLE, CONTROLLER_LISTENER_NAMES, CORES, DECOMPRESSED_BYTES_MAX, ELECTION_BACKOFF_MAX, ELECTION_EARLY_JITTER, ELECTION_TIMEOUT, FETCH_HW_LINGER, FETCH_MAX_BYTES, FETCH_PIPELINE_DEPTH, FETCH_TIMEOUT, FLUSH_METHOD, FRAME_BYTES_MAX, GROUP_BYTES_MAX, INTERNAL_SEGMENT_BYTES, IN_FLIGHT_BYTES_MAX, IO_ENGINE, IO_URING_WITHOUT, Key, Kind, LEADER_PRIORITIES, LEADER_TERM_MIN, LISTENERS, LISTENER_SECURITY_PROTOCOL_MAP, LOG_BYTES_MAX, LOG_DIRS, METADATA_LOG_DIR, NODE_ID, PIN_CPUS, PROCESS_ROLES, PRODUCER_IDS_MAX, PRODUCER_ID_EXPIRATION, PROGRESS_TIMEOUT, RECORDS, REQUEST_TIMEOUT, RETRY_BACKOFF, RETRY_BACKOFF_MAX, SEGMENT_BYTES, SLOW_DISK_GROUPS, SLOW_DISK_MS, SLOW_DISK_WINDOW, TAIL_BYTES, TOPIC_ID, TOPIC_NAME, UNFLUSHED_BYTES_MAX, VOTERS, WAIT, find, nearest}; };
const _: () = { use quorate::config::uuid::{decode, encode, random}; };
const _: () = { use quorate::connections::{AnswerBudget, AnswerRoom, ConnectionCount, ConnectionId, ConnectionSet, Origin, RequestBudget, SHARE_BYTES, SetLimits, SetStats}; };
const _: () = { use quorate::describe_client::{DescribeClient, LeaderClient}; };
const _: () = { use quorate::descriptors::{ConnectionShares}; };
const _: () = { use quorate::dev::{DevError, DevOptions, VoterLogging, keep_to_one_cpu, only, run}; };
const _: () = { use quorate::directory::{Directory}; };
const _: () = { use quorate::disk_io::{DiskOps, FlushMethod, GroupExecutor}; };
const _: () = { use quorate::flush_probe::{Choice, FILE_NAME, MEASURED, ProbeError, Row, choose, device_of, probe, read, write}; };
const _: () = { use quorate::format::{FormatError, FormatRequest, Formatted, Meta, check_formatted, format}; };
const _: () = { use quorate::io_engine::{NoUring, choose}; };
const _: () = { use quorate::log_loop::{COMMANDS_MAX, LogCommand, LogDone, LogDriver, LogLoop, LogReport, REPORTS_MAX}; };
const _: () = { use quorate::logging::{EXIT_PATIENCE, Format, Throttle, dropped_lines, flush, say, start, tell_panic, waiting_lines}; };
const _: () = { use quorate::lone_log::{LoneLog, LoneLogError}; };
const _: () = { use quorate::meta_properties::{FILE_NAME, Meta, MetaError}; };
const _: () = { use quorate::metrics::{CommitStages, CommitTrace, Counter, Counts, Gauge, GroupTimes, Histogram, LogMetrics, Metrics, NamedCounters, ROLES, RaftMetrics, Refusals, ReplicationStages, ReplicationTrace, RingMetrics, SetMetrics, SlowCommit, Window, WindowRead, refusal_of}; };
const _: () = { use quorate::peers::{PeerEvent, Peers}; };
const _: () = { use quorate::properties::{PropertiesError, Property, parse, write}; };
const _: () = { use quorate::raft_loop::{Log, LoopError, Observer, Parts, RaftLoop, WaitKind}; };
const _: () = { use quorate::raft_loop::tags::{CLIENTS, CONTROLLERS, LOG, PEERS}; };
const _: () = { use quorate::raft_service::{RaftService, Routed}; };
const _: () = { use quorate::raft_wire::{ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER, FromWire, Identity, client_endpoints, request_from_wire, request_to_wire, response_from_wire, response_to_wire, say_worked, worked_us}; };
const _: () = { use quorate::replica::{CommittedRead, Effect, FULL_DISK_RETRY_MS, LogSize, ProduceError, Produced, QuotaLevel, ReadId, Replica}; };
const _: () = { use quorate::server::{ServerError, run}; };
const _: () = { use quorate::tail::{Tail}; };
const _: () = { use quorate_net::{ApiKey, ApiRequest, ApiResponse, Connection, ConnectionError, DecodeError, EncodeError, Inbound, Limits, ListenerKind, Outbound, OutboundError, QUORATE_PEER_FEATURE, Reader, RequestHeader, Slot, UnsupportedVersion, Uuid, Writer}; };
const _: () = { use quorate_net::apis::{ApiRequest, ApiResponse, KRAFT_VERSION_FEATURE, ListenerKind, QUORATE_PEER_FEATURE, RequestError, ServedApi, api_versions_response, api_versions_unsupported, check_served, decode_request}; };
const _: () = { use quorate_net::client::{Address, Client, ClientError, ClientOptions, FetchResult, OffsetSpec, ProduceAck, run}; };
const _: () = { use quorate_net::connection::{Connection, ConnectionError, Inbound, Limits, Slot}; };
const _: () = { use quorate_net::frame::{FRAME_BYTES_MAX, FrameError, FrameReader, FrameStart, LENGTH_SIZE, write_frame}; };
const _: () = { use quorate_net::outbound::{Outbound, OutboundError, SOFTWARE_NAME, SOFTWARE_VERSION, UnsupportedVersion}; };
const _: () = { use quorate_net::wire::{ApiKey, BrokerEndpoint, DecodeError, ELEMENTS_MAX, EncodeError, Few, LeaderEndpoint, LeaderIdAndEpoch, Name, NodeEndpoint, Reader, RequestHeader, ResponseHeader, Uuid, Writer}; };
const _: () = { use quorate_net::wire::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeature, SupportedFeature}; };
const _: () = { use quorate_net::wire::begin_quorum_epoch::{BeginQuorumEpochPartition, BeginQuorumEpochPartitionResponse, BeginQuorumEpochRequest, BeginQuorumEpochResponse, BeginQuorumEpochTopic, BeginQuorumEpochTopicResponse}; };
const _: () = { use quorate_net::wire::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse, ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER}; };
const _: () = { use quorate_net::wire::describe_quorum::{DescribeQuorumListener, DescribeQuorumNode, DescribeQuorumPartition, DescribeQuorumPartitionResponse, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic, DescribeQuorumTopicResponse, DescribedReplica}; };
const _: () = { use quorate_net::wire::end_quorum_epoch::{EndQuorumEpochPartition, EndQuorumEpochPartitionResponse, EndQuorumEpochRequest, EndQuorumEpochResponse, EndQuorumEpochTopic, EndQuorumEpochTopicResponse, PreferredCandidate}; };
const _: () = { use quorate_net::wire::fetch::{AbortedTransaction, EpochEndOffset, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchTopic, FetchTopicResponse, ForgottenTopic, ReplicaState, SnapshotId}; };
const _: () = { use quorate_net::wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse}; };
const _: () = { use quorate_net::wire::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse}; };
const _: () = { use quorate_net::wire::metadata::{MetadataBroker, MetadataPartition, MetadataRequest, MetadataResponse, MetadataTopic, MetadataTopicRequest, OPERATIONS_UNKNOWN}; };
const _: () = { use quorate_net::wire::offset_for_leader_epoch::{EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic, OffsetForLeaderTopicResult}; };
const _: () = { use quorate_net::wire::produce::{ProducePartition, ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopic, ProduceTopicResponse, RecordError}; };
const _: () = { use quorate_net::wire::update_raft_voter::{SupportedRange, UpdateRaftVoterRequest, UpdateRaftVoterResponse, VoterUpdateLeader}; };
const _: () = { use quorate_net::wire::vote::{VotePartition, VotePartitionResponse, VoteRequest, VoteResponse, VoteTopic, VoteTopicResponse}; };
const _: () = { use quorate_raft::{Appended, BatchMeta, BeginQuorumEpochRequest, Config, DirectoryId, ElectionSeq, ElectionState, EndQuorumEpochRequest, Endpoint, Epoch, EpochResponse, EpochStart, ErrorCode, FETCH_PIPELINE_DEPTH_MAX, FetchRequest, FetchResponse, FetchSession, Following, Generation, HandOver, Instant, Lag, LeaderInfo, LogState, NodeId, NotLeader, Offset, OffsetAndEpoch, Output, Outputs, Peer, QuorumDescription, Raft, ReplicaDescription, ReplicaKey, Request, RequestFailure, RequestId, RequestToken, Response, Role, SlowDisk, VoteRequest, VoteResponse, Voter, VoterSet}; };
const _: () = { use quorate_ring::{AlignedBuf, BUFFER_ALIGNMENT, Completion, CompletionKind, Counters, Engine, Facility, Ring, RingConfig, RingError, Wait, Waker, pin_to_cpu, probe}; };
const _: () = { use quorate_storage::{BATCHES_KEPT, BLOCK_BYTES, BatchDump, CheckpointWriter, DataDir, DataDirError, DirGone, DirLock, DirWatch, Disk, DiskFile, Dump, DumpError, FileDisk, Flushed, FsKind, GroupIo, GroupLocation, Io, Job, JobDone, Listed, LockError, LogConfig, LogEvent, LogFile, LogWriter, OpenMode, OpenedLog, Operation, ProducerBatch, ProducerLimits, ProducerSnapshot, ProducerStates, ReadError, ReadFault, ReadPlan, RecordDump, RecoveryError, RecoveryReport, SegmentIndex, SequenceCheck, SequenceError, StampedBatch, StateFileError, StorageError, Torn, VerifyFault, VerifyReport, WriterStats, check_data_dir, dump, is_no_room, lock_dir, open_log, open_quorum_state, read_quorum_state, sequence_after, verify_dir, write_quorum_state}; };
const _: () = { use quorate_storage::format::{BATCH_BYTES_LIMIT, BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchBuilder, BatchError, BatchHeader, BatchInfo, Batches, Codec, ControlError, ControlRecord, Decompressor, FileFormatError, GroupSums, Header, LeaderChange, LogIdentity, MARK_BYTES, Mark, MetadataRecord, NewRecord, Record, Records, batches, check_produced, crc32c, decode_control_record, decode_epoch_checkpoint, decode_log_identity, decode_metadata_record, decode_partition_metadata, decode_quorum_state, decode_quorum_state_voters, encode_epoch_checkpoint, encode_log_identity, encode_partition_metadata, encode_quorum_state_v0, encode_quorum_state_v1, for_kraft, leader_change_batch, records, snapshot_footer_batch, snapshot_header_batch, stamp}; };
const _: () = { use quorate_storage::sim_disk::{CrashRules, EntryOrder, FlushFault, SimDisk, SimFile, Unsettled, WriteFault}; };
const _: () = { use quorate_testbed::{Layout, Network, TOPIC, Voters, Way, Witness, free_base_port, own_quorate}; };

// Items
fn shared_traits(it: quorate::admin::Shared) -> impl Clone + Default + Send + Sync + std::fmt::Debug { it }
fn connection_set_publish(a: &quorate::connections::ConnectionSet, b: &quorate::metrics::SetMetrics) { <quorate::connections::ConnectionSet>::publish(a, b) }
fn connection_set_traits(it: quorate::connections::ConnectionSet) -> impl Send + Sync { it }
fn leader_client_traits(it: quorate::describe_client::LeaderClient) -> impl Default + Send + Sync { it }
fn connection_traits(it: quorate_net::Connection) -> impl Send + Sync + std::fmt::Debug { it }
