//! The API for users of the release `a60afe8`, as far as `ab2ce7c.rs` does not check it.
//!
//! The compiler makes the check. The file was generated once from the documentation of that commit.
//! Do not change it to match new code. Only types that mirror the protocol may gain fields or
//! variants here. `simulate` is in `engine/sim/tests/long/seeds/a60afe8.rs`.

#![allow(unused, deprecated, unused_qualifications, clippy::all, clippy::pedantic)]

// A state and its output need not be `Sync`, or have any other trait but `Send`.
type OnlySend = Box<dyn Send>;
fn is_send(_: impl Send) {}

// Paths
const _: () = { use quorate::{cli}; };
const _: () = { use quorate_client::{Change, ClientBuilder, ClientSecurity, Condition, Entry, FailedCondition, Files, KeyError, Listing, Lookup, SecurityError, Watch, Write, describe_cluster, describe_quorum}; };
const _: () = { use quorate_engine::{Applied, Committed, Config, Error, Node, Pending, Proposal, Record, Save, Snapshot, StateMachine, Status, write_backup}; };

// quorate
fn cli_error_traits(it: quorate::cli::CliError) -> impl Unpin { it }
fn recover_error_traits(it: quorate::cli::RecoverError) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn recover_error_traits_2(it: quorate::cli::CliError) -> impl From<quorate::cli::RecoverError> { it }

// quorate-client
fn address_traits(it: quorate_client::Address) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn api_key(it: quorate_client::ApiKey) { use quorate_client::ApiKey as It; match it {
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
    It::GetKey => {}
    It::Propose => {}
    It::AskState => {}
    It::FetchState => {}
    _ => {}
} }
fn api_key_all() { let _: [quorate_client::ApiKey; 51] = <quorate_client::ApiKey>::ALL; }
fn api_key_traits(it: quorate_client::ApiKey) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn batch_builder_traits(it: quorate_client::BatchBuilder) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn batch_error_traits(it: quorate_client::BatchError) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn bytes(a: quorate_client::Bytes) -> bytes::Bytes { a }
fn change(it: quorate_client::Change) { let quorate_client::Change { key, value, offset, .. } = it; let _: (bytes::Bytes, Option<bytes::Bytes>, quorate_client::Offset,) = (key, value, offset,); }
fn change_traits(it: quorate_client::Change) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn client_committed_offsets_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::committed_offsets(a)) }
async fn client_describe_groups(a: &mut quorate_client::Client, b: Option<&str>) -> Result<Vec<quorate_wire::describe_groups::DescribedGroup>, quorate_client::ClientError> { <quorate_client::Client>::describe_groups(a, b).await }
fn client_describe_groups_is_send(a: &mut quorate_client::Client, b: Option<&str>) { is_send(<quorate_client::Client>::describe_groups(a, b)) }
async fn client_commit_offset(a: &mut quorate_client::Client, b: &str, c: quorate_client::Offset) -> Result<(), quorate_client::ClientError> { <quorate_client::Client>::commit_offset(a, b, c).await }
fn client_commit_offset_is_send(a: &mut quorate_client::Client, b: &str, c: quorate_client::Offset) { is_send(<quorate_client::Client>::commit_offset(a, b, c)) }
async fn client_delete_group(a: &mut quorate_client::Client, b: &str) -> Result<(), quorate_client::ClientError> { <quorate_client::Client>::delete_group(a, b).await }
fn client_delete_group_is_send(a: &mut quorate_client::Client, b: &str) { is_send(<quorate_client::Client>::delete_group(a, b)) }
async fn client_append(a: &quorate_client::Client, b: bytes::Bytes) -> Result<quorate_client::Offset, quorate_client::KeyError> { <quorate_client::Client>::append(a, b).await }
fn client_append_is_send(a: &quorate_client::Client, b: bytes::Bytes) { is_send(<quorate_client::Client>::append(a, b)) }
async fn client_write(a: &quorate_client::Client, b: &[quorate_client::Write]) -> Result<quorate_client::Offset, quorate_client::KeyError> { <quorate_client::Client>::write(a, b).await }
fn client_write_is_send(a: &quorate_client::Client, b: &[quorate_client::Write]) { is_send(<quorate_client::Client>::write(a, b)) }
async fn client_put(a: &quorate_client::Client, b: impl AsRef<[u8]>, c: impl AsRef<[u8]>) -> Result<quorate_client::Offset, quorate_client::KeyError> { <quorate_client::Client>::put(a, b, c).await }
fn client_put_is_send(a: &quorate_client::Client, b: impl AsRef<[u8]> + Send, c: impl AsRef<[u8]> + Send) { is_send(<quorate_client::Client>::put(a, b, c)) }
async fn client_delete(a: &quorate_client::Client, b: impl AsRef<[u8]>) -> Result<quorate_client::Offset, quorate_client::KeyError> { <quorate_client::Client>::delete(a, b).await }
fn client_delete_is_send(a: &quorate_client::Client, b: impl AsRef<[u8]> + Send) { is_send(<quorate_client::Client>::delete(a, b)) }
async fn client_get(a: &quorate_client::Client, b: impl AsRef<[u8]>) -> Result<quorate_client::Lookup, quorate_client::KeyError> { <quorate_client::Client>::get(a, b).await }
fn client_get_is_send(a: &quorate_client::Client, b: impl AsRef<[u8]> + Send) { is_send(<quorate_client::Client>::get(a, b)) }
fn client_log_settings_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::log_settings(a)) }
fn client_change_log_settings_is_send(a: &mut quorate_client::Client, b: &[(String, Option<String>)]) { is_send(<quorate_client::Client>::change_log_settings(a, b)) }
fn client_quorum_info_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::quorum_info(a)) }
fn client_add_voter_is_send(a: &mut quorate_client::Client, b: quorate_client::NodeId) { is_send(<quorate_client::Client>::add_voter(a, b)) }
fn client_remove_voter_is_send(a: &mut quorate_client::Client, b: quorate_client::NodeId) { is_send(<quorate_client::Client>::remove_voter(a, b)) }
fn client_upgrade_voters_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::upgrade_voters(a)) }
fn client_reassign_voters_is_send(a: &mut quorate_client::Client, b: Option<&[quorate_client::NodeId]>) { is_send(<quorate_client::Client>::reassign_voters(a, b)) }
async fn client_watch(a: &quorate_client::Client, b: impl AsRef<[u8]>, c: Option<quorate_client::Offset>) -> Result<quorate_client::Watch, quorate_client::KeyError> { <quorate_client::Client>::watch(a, b, c).await }
fn client_watch_is_send(a: &quorate_client::Client, b: impl AsRef<[u8]> + Send, c: Option<quorate_client::Offset>) { is_send(<quorate_client::Client>::watch(a, b, c)) }
async fn client_list(a: &quorate_client::Client, b: impl AsRef<[u8]>) -> Result<quorate_client::Listing, quorate_client::KeyError> { <quorate_client::Client>::list(a, b).await }
fn client_list_is_send(a: &quorate_client::Client, b: impl AsRef<[u8]> + Send) { is_send(<quorate_client::Client>::list(a, b)) }
fn client_connect_is_send(a: &[(String, u16)], b: quorate_client::ListenerKind) { is_send(<quorate_client::Client>::connect(a, b)) }
fn client_builder(a: &[(String, u16)], b: quorate_client::ListenerKind) -> quorate_client::ClientBuilder { <quorate_client::Client>::builder(a, b) }
fn client_topic(a: &quorate_client::Client) -> &str { <quorate_client::Client>::topic(a) }
fn client_leader_address(a: &quorate_client::Client) -> Option<&quorate_client::Address> { <quorate_client::Client>::leader_address(a) }
fn client_produce_is_send(a: &mut quorate_client::Client, b: bytes::Bytes) { is_send(<quorate_client::Client>::produce(a, b)) }
fn client_produce_many_is_send(a: &mut quorate_client::Client, b: &[bytes::Bytes], c: impl FnMut(usize, quorate_client::ProduceAck) + Send) { is_send(<quorate_client::Client>::produce_many(a, b, c)) }
fn client_fetch_is_send(a: &mut quorate_client::Client, b: quorate_client::Offset, c: i32, d: i32) { is_send(<quorate_client::Client>::fetch(a, b, c, d)) }
fn client_list_offsets_is_send(a: &mut quorate_client::Client, b: quorate_client::OffsetSpec) { is_send(<quorate_client::Client>::list_offsets(a, b)) }
fn client_describe_quorum_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::describe_quorum(a)) }
fn client_describe_cluster_is_send(a: &mut quorate_client::Client) { is_send(<quorate_client::Client>::describe_cluster(a)) }
fn client_end_epoch_is_send(a: &mut quorate_client::Client, b: quorate_client::NodeId) { is_send(<quorate_client::Client>::end_epoch(a, b)) }
fn client_traits(it: quorate_client::Client) -> impl Clone + Unpin { it }
fn client_builder_options(a: quorate_client::ClientBuilder, b: quorate_client::ClientOptions) -> quorate_client::ClientBuilder { <quorate_client::ClientBuilder>::options(a, b) }
fn client_builder_security(a: quorate_client::ClientBuilder, b: quorate_client::ClientSecurity) -> quorate_client::ClientBuilder { <quorate_client::ClientBuilder>::security(a, b) }
fn client_builder_search(a: quorate_client::ClientBuilder, b: quorate_client::Search) -> quorate_client::ClientBuilder { <quorate_client::ClientBuilder>::search(a, b) }
async fn client_builder_connect(a: quorate_client::ClientBuilder) -> Result<quorate_client::Client, quorate_client::ClientError> { <quorate_client::ClientBuilder>::connect(a).await }
fn client_builder_connect_is_send(a: quorate_client::ClientBuilder) { is_send(<quorate_client::ClientBuilder>::connect(a)) }
fn client_builder_traits(it: quorate_client::ClientBuilder) -> impl Send + Sync + Unpin { it }
fn client_error_address(a: &quorate_client::ClientError) -> Option<&quorate_client::Address> { <quorate_client::ClientError>::address(a) }
fn client_error_traits(it: quorate_client::ClientError) -> impl Unpin { it }
fn client_error_traits_2(it: quorate_client::KeyError) -> impl From<quorate_client::ClientError> { it }
fn client_options_traits(it: quorate_client::ClientOptions) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn client_security_user(a: &quorate_client::ClientSecurity) -> Option<&str> { <quorate_client::ClientSecurity>::user(a) }
fn client_security_traits(it: quorate_client::ClientSecurity) -> impl Unpin { it }
fn condition(a: quorate_client::Condition) -> quorate_format::Condition<bytes::Bytes> { a }
fn directory_id_traits(it: quorate_client::DirectoryId) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn entry(it: quorate_client::Entry) { let quorate_client::Entry { key, value, offset, .. } = it; let _: (bytes::Bytes, bytes::Bytes, quorate_client::Offset,) = (key, value, offset,); }
fn entry_traits(it: quorate_client::Entry) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn epoch_traits(it: quorate_client::Epoch) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn error_code_traits(it: quorate_client::ErrorCode) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn failed_condition(it: quorate_client::FailedCondition) { let quorate_client::FailedCondition { record, name, actual, .. } = it; let _: (u32, &'static str, Option<quorate_client::Offset>,) = (record, name, actual,); }
fn failed_condition_from_message(a: &str) -> Option<quorate_client::FailedCondition> { <quorate_client::FailedCondition>::from_message(a) }
fn failed_condition_traits(it: quorate_client::FailedCondition) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn fetch_result_traits(it: quorate_client::FetchResult) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn files_contents(a: quorate_client::Files) { let _ = <quorate_client::Files>::contents(a); }
fn files_traits(it: quorate_client::Files) -> impl Unpin + std::panic::UnwindSafe { it }
fn header<'a>(a: quorate_client::Header<'a>) -> (&'a str, Option<&'a [u8]>) { a }
fn key_error(it: quorate_client::KeyError) { use quorate_client::KeyError as It; match it {
    It::ConditionFailed(f0) => { let _: (quorate_client::FailedCondition,) = (f0,); }
    It::Unknown(f0) => { let _: (std::sync::Arc<quorate_client::ClientError>,) = (f0,); }
    It::Failed(f0) => { let _: (std::sync::Arc<quorate_client::ClientError>,) = (f0,); }
    It::ListAgain(f0) => { let _: (quorate_client::Offset,) = (f0,); }
    It::Invalid(f0) => { let _: (&'static str,) = (f0,); }
    It::Damaged(f0) => { let _: (quorate_client::BatchError,) = (f0,); }
    _ => {}
} }
fn key_error_traits(it: quorate_client::KeyError) -> impl Clone + From<quorate_client::BatchError> + From<quorate_client::ClientError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display { it }
fn listener_kind_traits(it: quorate_client::ListenerKind) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn listing(it: quorate_client::Listing) { let quorate_client::Listing { entries, end, .. } = it; let _: (Vec<quorate_client::Entry>, quorate_client::Offset,) = (entries, end,); }
fn listing_traits(it: quorate_client::Listing) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn lookup(it: quorate_client::Lookup) { let quorate_client::Lookup { entry, end, .. } = it; let _: (Option<quorate_client::Entry>, quorate_client::Offset,) = (entry, end,); }
fn lookup_unchanged(a: &quorate_client::Lookup) -> quorate_client::Condition { <quorate_client::Lookup>::unchanged(a) }
fn lookup_traits(it: quorate_client::Lookup) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn new_record_traits<'a>(it: quorate_client::NewRecord<'a>) -> impl Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn offset_traits(it: quorate_client::Offset) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn offset_spec_traits(it: quorate_client::OffsetSpec) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn outbound_error_traits(it: quorate_client::OutboundError) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn produce_ack_traits(it: quorate_client::ProduceAck) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn quorum_info_traits(it: quorate_client::QuorumInfo) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn record_traits<'a>(it: quorate_client::Record<'a>) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn replica_info_traits(it: quorate_client::ReplicaInfo) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn search_traits(it: quorate_client::Search) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn security_error_traits(it: quorate_client::SecurityError) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn target_info(it: quorate_client::TargetInfo) { let quorate_client::TargetInfo { id, directory_id, waits_for, log_end_offset, last_fetch_ms, last_caught_up_ms, .. } = it; let _: (quorate_client::NodeId, quorate_client::DirectoryId, Option<quorate_client::TargetWait>, Option<quorate_client::Offset>, Option<i64>, Option<i64>,) = (id, directory_id, waits_for, log_end_offset, last_fetch_ms, last_caught_up_ms,); }
fn target_info_traits(it: quorate_client::TargetInfo) -> impl for<'a> From<&'a quorate_client::describe_quorum::DescribedTarget> + Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn target_wait_traits(it: quorate_client::TargetWait) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn unsupported_version_traits(it: quorate_client::UnsupportedVersion) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn watch_position(a: &quorate_client::Watch) -> quorate_client::Offset { <quorate_client::Watch>::position(a) }
async fn watch_next(a: &mut quorate_client::Watch) -> Result<Vec<quorate_client::Change>, quorate_client::KeyError> { <quorate_client::Watch>::next(a).await }
fn watch_next_is_send(a: &mut quorate_client::Watch) { is_send(<quorate_client::Watch>::next(a)) }
fn watch_traits(it: quorate_client::Watch) -> impl Send + Sync + Unpin { it }
fn write_put(a: impl AsRef<[u8]>, b: impl AsRef<[u8]>) -> quorate_client::Write { <quorate_client::Write>::put(a, b) }
fn write_delete(a: impl AsRef<[u8]>) -> quorate_client::Write { <quorate_client::Write>::delete(a) }
fn write_only_if(a: quorate_client::Write, b: quorate_client::Condition) -> quorate_client::Write { <quorate_client::Write>::only_if(a, b) }
fn write_traits(it: quorate_client::Write) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_cluster_broker_traits(it: quorate_client::describe_cluster::DescribeClusterBroker) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_cluster_request(it: quorate_client::describe_cluster::DescribeClusterRequest) { let quorate_client::describe_cluster::DescribeClusterRequest { include_cluster_authorized_operations, endpoint_type, include_fenced_brokers, security_checksum, security_files, authorizer_checksum, .. } = it; let _: (bool, i8, bool, i64, i8, i64,) = (include_cluster_authorized_operations, endpoint_type, include_fenced_brokers, security_checksum, security_files, authorizer_checksum,); }
fn describe_cluster_request_traits(it: quorate_client::describe_cluster::DescribeClusterRequest) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_cluster_response(it: quorate_client::describe_cluster::DescribeClusterResponse) { let quorate_client::describe_cluster::DescribeClusterResponse { throttle_time_ms, error_code, error_message, endpoint_type, cluster_id, controller_id, brokers, cluster_authorized_operations, security_checksum, security_files, authorizer_checksum, node_id, observers_known_in_ms, history_id, is_restored, .. } = it; let _: (i32, quorate_client::ErrorCode, Option<String>, i8, String, quorate_client::NodeId, Vec<quorate_client::describe_cluster::DescribeClusterBroker>, i32, i64, i8, i64, quorate_client::NodeId, i64, i64, bool,) = (throttle_time_ms, error_code, error_message, endpoint_type, cluster_id, controller_id, brokers, cluster_authorized_operations, security_checksum, security_files, authorizer_checksum, node_id, observers_known_in_ms, history_id, is_restored,); }
fn describe_cluster_response_traits(it: quorate_client::describe_cluster::DescribeClusterResponse) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn endpoint_type_broker() { let _: i8 = quorate_client::describe_cluster::ENDPOINT_TYPE_BROKER; }
fn endpoint_type_controller() { let _: i8 = quorate_client::describe_cluster::ENDPOINT_TYPE_CONTROLLER; }
fn describe_quorum_listener_traits(it: quorate_client::describe_quorum::DescribeQuorumListener) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_node_traits(it: quorate_client::describe_quorum::DescribeQuorumNode) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_partition_traits(it: quorate_client::describe_quorum::DescribeQuorumPartition) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_partition_response_traits(it: quorate_client::describe_quorum::DescribeQuorumPartitionResponse) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_request_traits(it: quorate_client::describe_quorum::DescribeQuorumRequest) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_response_traits(it: quorate_client::describe_quorum::DescribeQuorumResponse) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_topic_traits(it: quorate_client::describe_quorum::DescribeQuorumTopic) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn describe_quorum_topic_response_traits(it: quorate_client::describe_quorum::DescribeQuorumTopicResponse) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn described_problem_traits(it: quorate_client::describe_quorum::DescribedProblem) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn described_replica_traits(it: quorate_client::describe_quorum::DescribedReplica) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn described_target_traits(it: quorate_client::describe_quorum::DescribedTarget) -> impl Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }

// quorate-engine
fn applied<T>(it: quorate_engine::Applied<T>) { let quorate_engine::Applied { offset, epoch, output, .. } = it; let _: (u64, u32, T,) = (offset, epoch, output,); }
fn applied_traits<T>(it: quorate_engine::Applied<T>) -> impl Send where T: Send { it }
fn applied_traits_2<T>(it: quorate_engine::Applied<T>) -> impl Sync where T: Sync { it }
fn applied_traits_3<T>(it: quorate_engine::Applied<T>) -> impl Unpin where T: Unpin { it }
fn applied_traits_4<T>(it: quorate_engine::Applied<T>) -> impl std::panic::UnwindSafe where T: std::panic::UnwindSafe { it }
fn applied_traits_5<T>(it: quorate_engine::Applied<T>) -> impl std::panic::RefUnwindSafe where T: std::panic::RefUnwindSafe { it }
fn applied_traits_6<T: Clone>(it: quorate_engine::Applied<T>) -> impl Clone { it }
fn applied_traits_7<T: std::fmt::Debug>(it: quorate_engine::Applied<T>) -> impl std::fmt::Debug { it }
fn applied_traits_8<T: PartialEq>(it: quorate_engine::Applied<T>) -> impl PartialEq { it }
fn applied_traits_9<T: Eq>(it: quorate_engine::Applied<T>) -> impl Eq { it }
fn committed<'a>(it: quorate_engine::Committed<'a>) { let quorate_engine::Committed { records, value, end, epoch, time_ms, .. } = it; let _: (&'a [(u64, quorate_engine::Record<'a>)], &'a [u8], u64, u32, i64,) = (records, value, end, epoch, time_ms,); }
fn committed_traits<'a>(it: quorate_engine::Committed<'a>) -> impl Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn config_new(a: impl AsRef<std::path::Path>, b: i32, c: &str) -> quorate_engine::Config { <quorate_engine::Config>::new(a, b, c) }
fn config_join(a: impl AsRef<std::path::Path>, b: i32, c: &str, d: &str) -> quorate_engine::Config { <quorate_engine::Config>::join(a, b, c, d) }
fn config_from_file(a: impl AsRef<std::path::Path>) -> quorate_engine::Config { <quorate_engine::Config>::from_file(a) }
fn config_set(a: quorate_engine::Config, b: &str, c: impl ToString) -> quorate_engine::Config { <quorate_engine::Config>::set(a, b, c) }
fn config_format_if_empty(a: quorate_engine::Config) -> quorate_engine::Config { <quorate_engine::Config>::format_if_empty(a) }
fn config_restore_if_empty(a: quorate_engine::Config, b: impl AsRef<std::path::Path>) -> quorate_engine::Config { <quorate_engine::Config>::restore_if_empty(a, b) }
fn config_traits(it: quorate_engine::Config) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn error(it: quorate_engine::Error) { use quorate_engine::Error as It; match it {
    It::Busy => {}
    It::NotCommitted(f0) => { let _: (String,) = (f0,); }
    It::Unknown(f0) => { let _: (String,) = (f0,); }
    It::Unavailable(f0) => { let _: (String,) = (f0,); }
    It::Invalid(f0) => { let _: (String,) = (f0,); }
    It::Stopped(f0) => { let _: (String,) = (f0,); }
    It::Setup(f0) => { let _: (String,) = (f0,); }
    _ => {}
} }
fn error_traits(it: quorate_engine::Error) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn node_start<S: quorate_engine::StateMachine>(a: quorate_engine::Config, b: S) -> Result<quorate_engine::Node<S>, quorate_engine::Error> { <quorate_engine::Node<S>>::start(a, b) }
fn node_propose<'a, S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: impl Into<quorate_engine::Proposal<'a>>) -> quorate_engine::Pending<quorate_engine::Applied<S::Output>> { <quorate_engine::Node<S>>::propose(a, b) }
fn node_read<S: quorate_engine::StateMachine, T: Send + 'static>(a: &quorate_engine::Node<S>, b: impl FnOnce(&S) -> T + Send + 'static) -> quorate_engine::Pending<T> { <quorate_engine::Node<S>>::read::<T>(a, b) }
fn node_read_stale<S: quorate_engine::StateMachine, T: Send + 'static>(a: &quorate_engine::Node<S>, b: impl FnOnce(&S) -> T + Send + 'static) -> quorate_engine::Pending<T> { <quorate_engine::Node<S>>::read_stale::<T>(a, b) }
fn node_ask_leader<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: impl AsRef<[u8]>) -> quorate_engine::Pending<Vec<u8>> { <quorate_engine::Node<S>>::ask_leader(a, b) }
fn node_status<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Status { <quorate_engine::Node<S>>::status(a) }
async fn node_client<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> Result<quorate_client::Client, quorate_engine::Error> { <quorate_engine::Node<S>>::client(a).await }
fn node_client_is_send<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) { is_send(<quorate_engine::Node<S>>::client(a)) }
fn node_stop<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Pending<()> { <quorate_engine::Node<S>>::stop(a) }
fn node_stopped<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Pending<()> { <quorate_engine::Node<S>>::stopped(a) }
fn node_traits<S>(it: quorate_engine::Node<S>) -> impl Clone + Send + Sync + Unpin { it }
fn node_traits_2<S: quorate_engine::StateMachine>(it: quorate_engine::Node<S>) -> impl std::fmt::Debug { it }
fn pending_wait<T>(a: quorate_engine::Pending<T>) -> Result<T, quorate_engine::Error> { <quorate_engine::Pending<T>>::wait(a) }
fn pending_traits<T>(it: quorate_engine::Pending<T>) -> impl Send + Sync where T: Send { it }
fn pending_traits_2<T>(it: quorate_engine::Pending<T>) -> impl Future<Output = Result<T, quorate_engine::Error>> + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn proposal<'a>(it: quorate_engine::Proposal<'a>) { let quorate_engine::Proposal { records, only_in_epoch, timeout } = it; let _: (Vec<quorate_engine::Record<'a>>, Option<u32>, std::time::Duration,) = (records, only_in_epoch, timeout,); }
fn proposal_traits<'a>(it: quorate_engine::Proposal<'a>) -> impl Clone + Eq + From<quorate_engine::Record<'a>> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn proposal_traits_2(it: quorate_engine::Proposal<'_>) -> impl Default + From<String> + From<Vec<u8>> { it }
fn proposal_traits_3<'a, T: AsRef<[u8]> + ?Sized>(it: quorate_engine::Proposal<'a>) -> impl From<&'a T> { it }
fn record<'a>(it: quorate_engine::Record<'a>) { let quorate_engine::Record { key, value, headers } = it; let _: (Option<std::borrow::Cow<'a, [u8]>>, Option<std::borrow::Cow<'a, [u8]>>, Vec<(std::borrow::Cow<'a, str>, std::borrow::Cow<'a, [u8]>)>,) = (key, value, headers,); }
fn record_traits_2<'a>(it: quorate_engine::Record<'a>) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn record_traits_3<'a>(it: quorate_engine::Proposal<'a>) -> impl From<quorate_engine::Record<'a>> { it }
fn save(a: quorate_engine::Save) -> Box<dyn FnOnce(&mut dyn std::io::Write) -> std::io::Result<()> + Send> { a }
fn snapshot<'a>(it: quorate_engine::Snapshot<'a>) { let quorate_engine::Snapshot { end, version, .. } = it; let _: (u64, u16,) = (end, version,); }
fn snapshot_traits<'a>(it: quorate_engine::Snapshot<'a>) -> impl Unpin { it }
fn snapshot_traits_2(it: quorate_engine::Snapshot<'_>) -> impl std::io::Read { it }
struct LeastStateMachine(OnlySend);
impl quorate_engine::StateMachine for LeastStateMachine {
    const NAME: &'static str = "own";
    type Output = OnlySend;
    fn apply(&mut self, _: &quorate_engine::Committed<'_>) -> std::io::Result<Self::Output> { loop {} }
    fn restore(&mut self, _: &mut quorate_engine::Snapshot<'_>) -> std::io::Result<()> { loop {} }
}
struct WholeStateMachine;
impl quorate_engine::StateMachine for WholeStateMachine {
    const NAME: &'static str = "own";
    const VERSION: u16 = 1;
    const COMPACTED: bool = false;
    type Output = OnlySend;
    fn apply(&mut self, _: &quorate_engine::Committed<'_>) -> std::io::Result<Self::Output> { loop {} }
    fn snapshot(&self) -> Option<quorate_engine::Save> { loop {} }
    fn restore(&mut self, _: &mut quorate_engine::Snapshot<'_>) -> std::io::Result<()> { loop {} }
    fn next_offset(&self) -> u64 { loop {} }
    fn on_status(&mut self, _: &quorate_engine::Status) { loop {} }
    fn on_request(&mut self, _: &[u8]) -> Vec<u8> { loop {} }
    fn on_backup_restored(&mut self, _: u64) -> std::io::Result<()> { loop {} }
    fn admits(_: &quorate_engine::Record<'_>) -> bool { loop {} }
}
fn state_machine_bounds<Own: quorate_engine::StateMachine>(it: Own) -> impl Send + 'static { it }
fn state_machine_name<Own: quorate_engine::StateMachine>() { let _: &'static str = Own::NAME; }
fn state_machine_version<Own: quorate_engine::StateMachine>() { let _: u16 = Own::VERSION; }
fn state_machine_compacted<Own: quorate_engine::StateMachine>() { let _: bool = Own::COMPACTED; }
fn state_machine_output<Own: quorate_engine::StateMachine>(it: Own::Output) -> impl Send + 'static { it }
fn state_machine_apply<Own: quorate_engine::StateMachine>(a: &mut Own, b: &quorate_engine::Committed<'_>) -> std::io::Result<Own::Output> { Own::apply(a, b) }
fn state_machine_snapshot<Own: quorate_engine::StateMachine>(a: &Own) -> Option<quorate_engine::Save> { Own::snapshot(a) }
fn state_machine_restore<Own: quorate_engine::StateMachine>(a: &mut Own, b: &mut quorate_engine::Snapshot<'_>) -> std::io::Result<()> { Own::restore(a, b) }
fn state_machine_next_offset<Own: quorate_engine::StateMachine>(a: &Own) -> u64 { Own::next_offset(a) }
fn state_machine_on_status<Own: quorate_engine::StateMachine>(a: &mut Own, b: &quorate_engine::Status) { Own::on_status(a, b) }
fn state_machine_on_request<Own: quorate_engine::StateMachine>(a: &mut Own, b: &[u8]) -> Vec<u8> { Own::on_request(a, b) }
fn state_machine_on_backup_restored<Own: quorate_engine::StateMachine>(a: &mut Own, b: u64) -> std::io::Result<()> { Own::on_backup_restored(a, b) }
fn state_machine_admits<Own: quorate_engine::StateMachine>(a: &quorate_engine::Record<'_>) -> bool { Own::admits(a) }
fn status(it: quorate_engine::Status) { let quorate_engine::Status { leader, leads, epoch, voters, is_voter, committed, applied, lowest_version, .. } = it; let _: (Option<i32>, bool, u32, Vec<i32>, bool, u64, u64, u16,) = (leader, leads, epoch, voters, is_voter, committed, applied, lowest_version,); }
fn status_traits(it: quorate_engine::Status) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn write_backup<S: quorate_engine::StateMachine>(a: &S, b: impl AsRef<std::path::Path>) -> std::io::Result<()> { quorate_engine::write_backup::<S>(a, b) }

// The types that `ab2ce7c.rs` checks under another path
fn same_address(a: quorate_client::Address) -> quorate_net::client::Address { a }
fn same_api_key(a: quorate_client::ApiKey) -> quorate_net::ApiKey { a }
fn same_batch_builder(a: quorate_client::BatchBuilder) -> quorate_storage::format::BatchBuilder { a }
fn same_batch_error(a: quorate_client::BatchError) -> quorate_storage::format::BatchError { a }
fn same_client(a: quorate_client::Client) -> quorate_net::client::Client { a }
fn same_client_error(a: quorate_client::ClientError) -> quorate_net::client::ClientError { a }
fn same_client_options(a: quorate_client::ClientOptions) -> quorate_net::client::ClientOptions { a }
fn same_client_security(a: quorate_client::ClientSecurity) -> quorate_net::security::ClientSecurity { a }
fn same_directory_id(a: quorate_client::DirectoryId) -> quorate_raft::DirectoryId { a }
fn same_epoch(a: quorate_client::Epoch) -> quorate_raft::Epoch { a }
fn same_error_code(a: quorate_client::ErrorCode) -> quorate_raft::ErrorCode { a }
fn same_fetch_result(a: quorate_client::FetchResult) -> quorate_net::client::FetchResult { a }
fn same_files(a: quorate_client::Files) -> quorate_net::security::Files { a }
fn same_listener_kind(a: quorate_client::ListenerKind) -> quorate_net::ListenerKind { a }
fn same_new_record<'a>(a: quorate_client::NewRecord<'a>) -> quorate_storage::format::NewRecord<'a> { a }
fn same_offset(a: quorate_client::Offset) -> quorate_raft::Offset { a }
fn same_offset_spec(a: quorate_client::OffsetSpec) -> quorate_net::client::OffsetSpec { a }
fn same_outbound_error(a: quorate_client::OutboundError) -> quorate_net::OutboundError { a }
fn same_produce_ack(a: quorate_client::ProduceAck) -> quorate_net::client::ProduceAck { a }
fn same_quorum_info(a: quorate_client::QuorumInfo) -> quorate_net::client::QuorumInfo { a }
fn same_record<'a>(a: quorate_client::Record<'a>) -> quorate_storage::format::Record<'a> { a }
fn same_replica_info(a: quorate_client::ReplicaInfo) -> quorate_net::client::ReplicaInfo { a }
fn same_search(a: quorate_client::Search) -> quorate_net::client::Search { a }
fn same_security_error(a: quorate_client::SecurityError) -> quorate_net::security::SecurityError { a }
fn same_target_info(a: quorate_client::TargetInfo) -> quorate_net::client::TargetInfo { a }
fn same_target_wait(a: quorate_client::TargetWait) -> quorate_net::client::TargetWait { a }
fn same_unsupported_version(a: quorate_client::UnsupportedVersion) -> quorate_net::UnsupportedVersion { a }
fn same_describe_cluster_broker(a: quorate_client::describe_cluster::DescribeClusterBroker) -> quorate_net::wire::describe_cluster::DescribeClusterBroker { a }
fn same_describe_cluster_request(a: quorate_client::describe_cluster::DescribeClusterRequest) -> quorate_net::wire::describe_cluster::DescribeClusterRequest { a }
fn same_describe_cluster_response(a: quorate_client::describe_cluster::DescribeClusterResponse) -> quorate_net::wire::describe_cluster::DescribeClusterResponse { a }
fn same_describe_quorum_listener(a: quorate_client::describe_quorum::DescribeQuorumListener) -> quorate_net::wire::describe_quorum::DescribeQuorumListener { a }
fn same_describe_quorum_node(a: quorate_client::describe_quorum::DescribeQuorumNode) -> quorate_net::wire::describe_quorum::DescribeQuorumNode { a }
fn same_describe_quorum_partition(a: quorate_client::describe_quorum::DescribeQuorumPartition) -> quorate_net::wire::describe_quorum::DescribeQuorumPartition { a }
fn same_describe_quorum_partition_response(a: quorate_client::describe_quorum::DescribeQuorumPartitionResponse) -> quorate_net::wire::describe_quorum::DescribeQuorumPartitionResponse { a }
fn same_describe_quorum_request(a: quorate_client::describe_quorum::DescribeQuorumRequest) -> quorate_net::wire::describe_quorum::DescribeQuorumRequest { a }
fn same_describe_quorum_response(a: quorate_client::describe_quorum::DescribeQuorumResponse) -> quorate_net::wire::describe_quorum::DescribeQuorumResponse { a }
fn same_describe_quorum_topic(a: quorate_client::describe_quorum::DescribeQuorumTopic) -> quorate_net::wire::describe_quorum::DescribeQuorumTopic { a }
fn same_describe_quorum_topic_response(a: quorate_client::describe_quorum::DescribeQuorumTopicResponse) -> quorate_net::wire::describe_quorum::DescribeQuorumTopicResponse { a }
fn same_described_problem(a: quorate_client::describe_quorum::DescribedProblem) -> quorate_net::wire::describe_quorum::DescribedProblem { a }
fn same_described_replica(a: quorate_client::describe_quorum::DescribedReplica) -> quorate_net::wire::describe_quorum::DescribedReplica { a }
fn same_described_target(a: quorate_client::describe_quorum::DescribedTarget) -> quorate_net::wire::describe_quorum::DescribedTarget { a }
