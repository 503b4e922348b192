//! Tests wrong lengths, truncated frames and random corruption. No decoder may panic or allocate
//! more than a constant multiple of its input (KAFKA-2878: a small request allocated gigabytes).

use super::sample::{Sample, Source};
use crate::codec::message::{Message, decode_message, encode_message, wire_format_for_version};
use crate::{Reader, Writer};
use bytes::Bytes;
use fastrand::Rng;

/// The maximum array memory per input byte: the worst ratio of an element's size in memory to its
/// encoded size.
const RESERVED_PER_BYTE_MAX: usize = 64;

const SAMPLES: u64 = 4;
const MUTATIONS: u64 = 2_000;

/// Returns whether `bytes` decodes, and asserts that allocation stays bounded.
fn decodes<M: Message>(bytes: Vec<u8>, version: i16) -> bool {
    let bytes = Bytes::from(bytes);
    let mut reader = Reader::new(&bytes);
    let decoded = decode_message(&mut M::default(), version, &mut reader).is_ok();
    let bound = RESERVED_PER_BYTE_MAX * bytes.len();
    let reserved = reader.reserved_bytes;
    assert!(
        reserved <= bound,
        "{reserved} bytes reserved for {} received",
        bytes.len()
    );
    decoded
}

fn sample<M: Message + Sample>(seed: u64, version: i16) -> Writer {
    let mut chance = Rng::with_seed(seed);
    let entropy: Vec<u8> = (0..800).map(|_| chance.u8(..)).collect();
    let message = M::sample(
        &mut Source::new(&entropy),
        wire_format_for_version::<M>(version),
    );
    let mut out = Writer::new();
    encode_message(&message, version, &mut out).expect("samples fit their version");
    out
}

fn replace(bytes: &[u8], position: usize, size: usize, by: &[u8]) -> Vec<u8> {
    [&bytes[..position], by, &bytes[position + size..]].concat()
}

/// Replaces each length, count and size with boundary values that have broken other servers.
fn wrong_lengths<M: Message>(valid: &Writer, version: i16) {
    let bytes = valid.as_bytes();
    for at in &valid.lengths {
        let (always_wrong, maybe_right): (&[&[u8]], &[&[u8]]) = match (at.compact, at.size) {
            (true, _) => (
                &[
                    &[0xff; 5],
                    &[0xff; 10],
                    &[0xff, 0xff, 0xff, 0xff, 0x0f],
                    &[0x80; 5],
                ],
                &[&[0], &[1], &[0xff, 0xff, 0xff, 0xff, 0x07]],
            ),
            (false, 2) => (
                &[&[0xff, 0xfe], &[0x80, 0], &[0x7f, 0xff]],
                &[&[0xff, 0xff], &[0, 0]],
            ),
            (false, _) => (
                &[
                    &[0xff, 0xff, 0xff, 0xfe],
                    &[0x80, 0, 0, 0],
                    &[0x7f, 0xff, 0xff, 0xff],
                ],
                &[&[0xff; 4], &[0; 4]],
            ),
        };
        for wrong in always_wrong {
            let broken = replace(bytes, at.position, at.size, wrong);
            assert!(
                !decodes::<M>(broken, version),
                "version {version}, {at:?} as {wrong:?}"
            );
        }
        for odd in maybe_right {
            decodes::<M>(replace(bytes, at.position, at.size, odd), version);
        }
    }
}

fn truncations<M: Message>(valid: &Writer, version: i16) {
    let bytes = valid.as_bytes();
    for length in 0..bytes.len() {
        let cut = bytes[..length].to_vec();
        assert!(
            !decodes::<M>(cut, version),
            "version {version}, {length} of {}",
            bytes.len()
        );
    }
    // Kafka ignores what follows a request, and clients rely on it.
    for more in [&[0][..], &[0xff; 3], &[0xff; 4]] {
        let longer = [bytes, more].concat();
        assert_eq!(
            decodes::<M>(longer, version),
            M::IS_REQUEST,
            "version {version} with {more:?} after its end"
        );
    }
}

fn mutations<M: Message>(valid: &Writer, version: i16, chance: &mut Rng) {
    for _ in 0..MUTATIONS {
        let mut bytes = valid.as_bytes().to_vec();
        for _ in 0..=chance.usize(..4) {
            let position = chance.usize(..bytes.len().max(1));
            match chance.usize(..4) {
                0 => bytes.truncate(position),
                1 => bytes.insert(position, chance.u8(..)),
                _ if bytes.is_empty() => {}
                2 => bytes[position] = [0, 1, 0x7f, 0x80, 0xff][chance.usize(..5)],
                _ => bytes[position] = chance.u8(..),
            }
        }
        decodes::<M>(bytes, version);
    }
}

fn harm<M: Message + Sample>() {
    for version in M::VERSIONS {
        for seed in 0..SAMPLES {
            let valid = sample::<M>(seed, version);
            assert!(decodes::<M>(valid.as_bytes().to_vec(), version));
            wrong_lengths::<M>(&valid, version);
            truncations::<M>(&valid, version);
        }
        let mut chance = Rng::with_seed(version.unsigned_abs().into());
        mutations::<M>(&sample::<M>(7, version), version, &mut chance);
    }
}

macro_rules! withstands {
    ($($test:ident: $module:ident::$name:ident;)*) => {$(
        #[test]
        fn $test() {
            harm::<crate::$module::$name>();
        }
    )*};
}

withstands! {
    client_quotas_requests_withstand_harm: describe_client_quotas::DescribeClientQuotasRequest;
    client_quotas_responses_withstand_harm: describe_client_quotas::DescribeClientQuotasResponse;
    find_coordinator_requests_withstand_harm: find_coordinator::FindCoordinatorRequest;
    find_coordinator_responses_withstand_harm: find_coordinator::FindCoordinatorResponse;
    join_group_requests_withstand_harm: join_group::JoinGroupRequest;
    join_group_responses_withstand_harm: join_group::JoinGroupResponse;
    heartbeat_requests_withstand_harm: heartbeat::HeartbeatRequest;
    heartbeat_responses_withstand_harm: heartbeat::HeartbeatResponse;
    leave_group_requests_withstand_harm: leave_group::LeaveGroupRequest;
    leave_group_responses_withstand_harm: leave_group::LeaveGroupResponse;
    sync_group_requests_withstand_harm: sync_group::SyncGroupRequest;
    sync_group_responses_withstand_harm: sync_group::SyncGroupResponse;
    describe_groups_requests_withstand_harm: describe_groups::DescribeGroupsRequest;
    describe_groups_responses_withstand_harm: describe_groups::DescribeGroupsResponse;
    list_groups_requests_withstand_harm: list_groups::ListGroupsRequest;
    list_groups_responses_withstand_harm: list_groups::ListGroupsResponse;
    create_topics_requests_withstand_harm: create_topics::CreateTopicsRequest;
    create_topics_responses_withstand_harm: create_topics::CreateTopicsResponse;
    delete_topics_requests_withstand_harm: delete_topics::DeleteTopicsRequest;
    delete_topics_responses_withstand_harm: delete_topics::DeleteTopicsResponse;
    delete_records_requests_withstand_harm: delete_records::DeleteRecordsRequest;
    delete_records_responses_withstand_harm: delete_records::DeleteRecordsResponse;
    replace_configs_requests_withstand_harm: alter_configs::AlterConfigsRequest;
    replace_configs_responses_withstand_harm: alter_configs::AlterConfigsResponse;
    create_partitions_requests_withstand_harm: create_partitions::CreatePartitionsRequest;
    create_partitions_responses_withstand_harm: create_partitions::CreatePartitionsResponse;
    delete_groups_requests_withstand_harm: delete_groups::DeleteGroupsRequest;
    delete_groups_responses_withstand_harm: delete_groups::DeleteGroupsResponse;
    elect_leaders_requests_withstand_harm: elect_leaders::ElectLeadersRequest;
    elect_leaders_responses_withstand_harm: elect_leaders::ElectLeadersResponse;
    offset_delete_requests_withstand_harm: offset_delete::OffsetDeleteRequest;
    offset_delete_responses_withstand_harm: offset_delete::OffsetDeleteResponse;
    describe_topic_partitions_requests_withstand_harm:
        describe_topic_partitions::DescribeTopicPartitionsRequest;
    describe_topic_partitions_responses_withstand_harm:
        describe_topic_partitions::DescribeTopicPartitionsResponse;
    offset_commit_requests_withstand_harm: offset_commit::OffsetCommitRequest;
    offset_commit_responses_withstand_harm: offset_commit::OffsetCommitResponse;
    offset_fetch_requests_withstand_harm: offset_fetch::OffsetFetchRequest;
    offset_fetch_responses_withstand_harm: offset_fetch::OffsetFetchResponse;
    produce_requests_withstand_harm: produce::ProduceRequest;
    produce_responses_withstand_harm: produce::ProduceResponse;
    fetch_requests_withstand_harm: fetch::FetchRequest;
    fetch_responses_withstand_harm: fetch::FetchResponse;
    list_offsets_requests_withstand_harm: list_offsets::ListOffsetsRequest;
    list_offsets_responses_withstand_harm: list_offsets::ListOffsetsResponse;
    metadata_requests_withstand_harm: metadata::MetadataRequest;
    metadata_responses_withstand_harm: metadata::MetadataResponse;
    api_versions_requests_withstand_harm: api_versions::ApiVersionsRequest;
    api_versions_responses_withstand_harm: api_versions::ApiVersionsResponse;
    init_producer_id_requests_withstand_harm: init_producer_id::InitProducerIdRequest;
    init_producer_id_responses_withstand_harm: init_producer_id::InitProducerIdResponse;
    epoch_end_requests_withstand_harm: offset_for_leader_epoch::OffsetForLeaderEpochRequest;
    epoch_end_responses_withstand_harm: offset_for_leader_epoch::OffsetForLeaderEpochResponse;
    sasl_handshake_requests_withstand_harm:
        sasl_handshake::SaslHandshakeRequest;
    sasl_handshake_responses_withstand_harm:
        sasl_handshake::SaslHandshakeResponse;
    sasl_authenticate_requests_withstand_harm:
        sasl_authenticate::SaslAuthenticateRequest;
    sasl_authenticate_responses_withstand_harm:
        sasl_authenticate::SaslAuthenticateResponse;
    describe_acls_requests_withstand_harm:
        describe_acls::DescribeAclsRequest;
    describe_acls_responses_withstand_harm:
        describe_acls::DescribeAclsResponse;
    create_acls_requests_withstand_harm:
        create_acls::CreateAclsRequest;
    create_acls_responses_withstand_harm:
        create_acls::CreateAclsResponse;
    delete_acls_requests_withstand_harm:
        delete_acls::DeleteAclsRequest;
    delete_acls_responses_withstand_harm:
        delete_acls::DeleteAclsResponse;
    describe_users_requests_withstand_harm:
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
    describe_users_responses_withstand_harm:
        describe_user_scram_credentials::DescribeUserScramCredentialsResponse;
    alter_users_requests_withstand_harm:
        alter_user_scram_credentials::AlterUserScramCredentialsRequest;
    alter_users_responses_withstand_harm:
        alter_user_scram_credentials::AlterUserScramCredentialsResponse;
    vote_requests_withstand_harm: vote::VoteRequest;
    vote_responses_withstand_harm: vote::VoteResponse;
    begin_requests_withstand_harm: begin_quorum_epoch::BeginQuorumEpochRequest;
    begin_responses_withstand_harm: begin_quorum_epoch::BeginQuorumEpochResponse;
    end_requests_withstand_harm: end_quorum_epoch::EndQuorumEpochRequest;
    end_responses_withstand_harm: end_quorum_epoch::EndQuorumEpochResponse;
    describe_quorum_requests_withstand_harm: describe_quorum::DescribeQuorumRequest;
    describe_quorum_responses_withstand_harm: describe_quorum::DescribeQuorumResponse;
    describe_cluster_requests_withstand_harm: describe_cluster::DescribeClusterRequest;
    describe_cluster_responses_withstand_harm: describe_cluster::DescribeClusterResponse;
    log_dirs_requests_withstand_harm: describe_log_dirs::DescribeLogDirsRequest;
    log_dirs_responses_withstand_harm: describe_log_dirs::DescribeLogDirsResponse;
    alter_configs_requests_withstand_harm:
        incremental_alter_configs::IncrementalAlterConfigsRequest;
    alter_configs_responses_withstand_harm:
        incremental_alter_configs::IncrementalAlterConfigsResponse;
    alter_reassignments_requests_withstand_harm:
        alter_partition_reassignments::AlterPartitionReassignmentsRequest;
    alter_reassignments_responses_withstand_harm:
        alter_partition_reassignments::AlterPartitionReassignmentsResponse;
    list_reassignments_requests_withstand_harm:
        list_partition_reassignments::ListPartitionReassignmentsRequest;
    list_reassignments_responses_withstand_harm:
        list_partition_reassignments::ListPartitionReassignmentsResponse;
    update_features_requests_withstand_harm: update_features::UpdateFeaturesRequest;
    update_features_responses_withstand_harm: update_features::UpdateFeaturesResponse;
    describe_configs_requests_withstand_harm: describe_configs::DescribeConfigsRequest;
    describe_configs_responses_withstand_harm: describe_configs::DescribeConfigsResponse;
    fetch_snapshot_requests_withstand_harm: fetch_snapshot::FetchSnapshotRequest;
    fetch_snapshot_responses_withstand_harm: fetch_snapshot::FetchSnapshotResponse;
    add_voter_requests_withstand_harm: add_raft_voter::AddRaftVoterRequest;
    add_voter_responses_withstand_harm: add_raft_voter::AddRaftVoterResponse;
    remove_voter_requests_withstand_harm: remove_raft_voter::RemoveRaftVoterRequest;
    remove_voter_responses_withstand_harm: remove_raft_voter::RemoveRaftVoterResponse;
    update_voter_requests_withstand_harm: update_raft_voter::UpdateRaftVoterRequest;
    update_voter_responses_withstand_harm: update_raft_voter::UpdateRaftVoterResponse;
}
