//! Checks that our codecs agree, in every shared version, with the `kafka-protocol` crate, which is
//! generated from Kafka's schemas.
//!
//! Conformance 79, 304.

use super::sample::{Sample, Source};
use crate::codec::message::{Message, decode_message, encode_message, wire_format_for_version};
use crate::{ApiKey, EncodeError, Reader, RequestHeader, ResponseHeader, Writer};
use bytes::Bytes;
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any};
use proptest::test_runner::TestRunner;
use std::fmt::Debug;

/// Decodes a message in version `from` and re-encodes it in version `to`, using the
/// `kafka-protocol` crate. Returns `None` if version `to` cannot represent the message.
fn rewrite<M: Encodable + Decodable>(bytes: &Bytes, from: i16, to: i16) -> Option<Bytes> {
    let mut input = bytes.clone();
    let message = M::decode(&mut input, from).expect("they can read it");
    assert!(input.is_empty(), "they leave {} bytes unread", input.len());
    let mut output = bytes::BytesMut::new();
    message.encode(&mut output, to).ok()?;
    Some(output.freeze())
}

type Rewrite = fn(&Bytes, i16, i16) -> Option<Bytes>;

fn encoded<M: Message>(message: &M, version: i16) -> Result<Bytes, EncodeError> {
    let mut out = Writer::new();
    encode_message(message, version, &mut out)?;
    Ok(out.into_bytes().into())
}

fn check<M: Message + Sample + PartialEq + Debug>(last_known_to_them: i16, rewrite: Rewrite) {
    let mut runner = TestRunner::new(ProptestConfig {
        cases: 200,
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    let entropy = vec(any::<u8>(), 0..1500);
    let outcome = runner.run(&entropy, |entropy| {
        for version in M::VERSIONS {
            let message = M::sample(
                &mut Source::new(&entropy),
                wire_format_for_version::<M>(version),
            );
            check_message(&message, version, last_known_to_them, rewrite);
        }
        Ok(())
    });
    outcome.expect("they agree");
}

fn check_message<M: Message + PartialEq + Debug>(
    message: &M,
    version: i16,
    last_known_to_them: i16,
    rewrite: Rewrite,
) {
    let ours = encoded(message, version).expect("samples fit their version");
    let mut read = M::default();
    let read = decode_message(&mut read, version, &mut Reader::new(&ours)).map(|()| read);
    assert_eq!(read.as_ref(), Ok(message), "version {version}");
    if version > last_known_to_them {
        return;
    }
    let theirs = rewrite(&ours, version, version);
    assert_eq!(
        theirs.as_ref(),
        Some(&ours),
        "version {version} of {message:?}"
    );
    // The previous version must omit exactly the new fields, and we must encode whatever the
    // reference can. The converse does not hold: we drop some response hints that it rejects.
    let before = version - 1;
    if M::VERSIONS.contains(&before)
        && let Some(theirs) = rewrite(&ours, version, before)
    {
        let ours = encoded(message, before);
        if !ours.as_ref().is_err_and(only_we_refuse) {
            assert_eq!(ours, Ok(theirs), "version {before} of {message:?}");
        }
    }
}

/// Returns whether `error` is a known case in which our encoder is stricter than the
/// `kafka-protocol` crate. That crate writes invalid nulls and drops significant tagged fields.
fn only_we_refuse(error: &EncodeError) -> bool {
    match error {
        EncodeError::Null { .. } => true,
        EncodeError::FieldNotInVersion { field, .. } => [
            "FetchRequest.replica_state",
            "FetchPartition.is_repair",
            "FetchPartition.tombstones_from",
            "FetchPartitionResponse.diverging_epoch",
            "FetchPartitionResponse.snapshot_id",
        ]
        .contains(field),
        _ => false,
    }
}

macro_rules! agrees {
    ($($test:ident: $module:ident::$name:ident up_to $last:literal;)*) => {$(
        #[test]
        fn $test() {
            check::<crate::$module::$name>($last, rewrite::<theirs::$name>);
        }
    )*};
}

agrees! {
    client_quotas_requests_agree: describe_client_quotas::DescribeClientQuotasRequest up_to 0;
    client_quotas_responses_agree: describe_client_quotas::DescribeClientQuotasResponse up_to 0;
    find_coordinator_requests_agree: find_coordinator::FindCoordinatorRequest up_to 6;
    find_coordinator_responses_agree: find_coordinator::FindCoordinatorResponse up_to 6;
    join_group_requests_agree: join_group::JoinGroupRequest up_to 9;
    join_group_responses_agree: join_group::JoinGroupResponse up_to 9;
    offset_commit_requests_agree: offset_commit::OffsetCommitRequest up_to 9;
    offset_commit_responses_agree: offset_commit::OffsetCommitResponse up_to 9;
    offset_fetch_requests_agree: offset_fetch::OffsetFetchRequest up_to 9;
    offset_fetch_responses_agree: offset_fetch::OffsetFetchResponse up_to 9;
    heartbeat_requests_agree: heartbeat::HeartbeatRequest up_to 4;
    heartbeat_responses_agree: heartbeat::HeartbeatResponse up_to 4;
    leave_group_requests_agree: leave_group::LeaveGroupRequest up_to 5;
    leave_group_responses_agree: leave_group::LeaveGroupResponse up_to 5;
    sync_group_requests_agree: sync_group::SyncGroupRequest up_to 5;
    sync_group_responses_agree: sync_group::SyncGroupResponse up_to 5;
    describe_groups_requests_agree: describe_groups::DescribeGroupsRequest up_to 6;
    describe_groups_responses_agree: describe_groups::DescribeGroupsResponse up_to 6;
    list_groups_requests_agree: list_groups::ListGroupsRequest up_to 5;
    list_groups_responses_agree: list_groups::ListGroupsResponse up_to 5;
    create_topics_requests_agree: create_topics::CreateTopicsRequest up_to 7;
    create_topics_responses_agree: create_topics::CreateTopicsResponse up_to 7;
    delete_topics_requests_agree: delete_topics::DeleteTopicsRequest up_to 6;
    delete_topics_responses_agree: delete_topics::DeleteTopicsResponse up_to 6;
    delete_records_requests_agree: delete_records::DeleteRecordsRequest up_to 2;
    delete_records_responses_agree: delete_records::DeleteRecordsResponse up_to 2;
    replace_configs_requests_agree: alter_configs::AlterConfigsRequest up_to 2;
    replace_configs_responses_agree: alter_configs::AlterConfigsResponse up_to 2;
    create_partitions_requests_agree: create_partitions::CreatePartitionsRequest up_to 3;
    create_partitions_responses_agree: create_partitions::CreatePartitionsResponse up_to 3;
    delete_groups_requests_agree: delete_groups::DeleteGroupsRequest up_to 2;
    delete_groups_responses_agree: delete_groups::DeleteGroupsResponse up_to 2;
    elect_leaders_requests_agree: elect_leaders::ElectLeadersRequest up_to 2;
    elect_leaders_responses_agree: elect_leaders::ElectLeadersResponse up_to 2;
    offset_delete_requests_agree: offset_delete::OffsetDeleteRequest up_to 0;
    offset_delete_responses_agree: offset_delete::OffsetDeleteResponse up_to 0;
    describe_topic_partitions_requests_agree:
        describe_topic_partitions::DescribeTopicPartitionsRequest up_to 0;
    describe_topic_partitions_responses_agree:
        describe_topic_partitions::DescribeTopicPartitionsResponse up_to 0;
    produce_requests_agree: produce::ProduceRequest up_to 13;
    produce_responses_agree: produce::ProduceResponse up_to 13;
    fetch_requests_agree: fetch::FetchRequest up_to 18;
    fetch_responses_agree: fetch::FetchResponse up_to 18;
    list_offsets_requests_agree: list_offsets::ListOffsetsRequest up_to 10;
    list_offsets_responses_agree: list_offsets::ListOffsetsResponse up_to 10;
    metadata_requests_agree: metadata::MetadataRequest up_to 13;
    metadata_responses_agree: metadata::MetadataResponse up_to 13;
    api_versions_requests_agree: api_versions::ApiVersionsRequest up_to 4;
    api_versions_responses_agree: api_versions::ApiVersionsResponse up_to 4;
    init_producer_id_requests_agree: init_producer_id::InitProducerIdRequest up_to 5;
    init_producer_id_responses_agree: init_producer_id::InitProducerIdResponse up_to 5;
    epoch_end_requests_agree:
        offset_for_leader_epoch::OffsetForLeaderEpochRequest up_to 4;
    epoch_end_responses_agree:
        offset_for_leader_epoch::OffsetForLeaderEpochResponse up_to 4;
    describe_configs_requests_agree: describe_configs::DescribeConfigsRequest up_to 4;
    describe_configs_responses_agree: describe_configs::DescribeConfigsResponse up_to 4;
    fetch_snapshot_requests_agree: fetch_snapshot::FetchSnapshotRequest up_to 1;
    fetch_snapshot_responses_agree: fetch_snapshot::FetchSnapshotResponse up_to 1;
    sasl_handshake_requests_agree:
        sasl_handshake::SaslHandshakeRequest up_to 1;
    sasl_handshake_responses_agree:
        sasl_handshake::SaslHandshakeResponse up_to 1;
    sasl_authenticate_requests_agree:
        sasl_authenticate::SaslAuthenticateRequest up_to 2;
    sasl_authenticate_responses_agree:
        sasl_authenticate::SaslAuthenticateResponse up_to 2;
    describe_acls_requests_agree:
        describe_acls::DescribeAclsRequest up_to 3;
    describe_acls_responses_agree:
        describe_acls::DescribeAclsResponse up_to 3;
    create_acls_requests_agree:
        create_acls::CreateAclsRequest up_to 3;
    create_acls_responses_agree:
        create_acls::CreateAclsResponse up_to 3;
    delete_acls_requests_agree:
        delete_acls::DeleteAclsRequest up_to 3;
    delete_acls_responses_agree:
        delete_acls::DeleteAclsResponse up_to 3;
    describe_users_requests_agree:
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest up_to 0;
    describe_users_responses_agree:
        describe_user_scram_credentials::DescribeUserScramCredentialsResponse up_to 0;
    alter_users_requests_agree:
        alter_user_scram_credentials::AlterUserScramCredentialsRequest up_to 0;
    alter_users_responses_agree:
        alter_user_scram_credentials::AlterUserScramCredentialsResponse up_to 0;
    vote_requests_agree: vote::VoteRequest up_to 2;
    vote_responses_agree: vote::VoteResponse up_to 2;
    begin_requests_agree: begin_quorum_epoch::BeginQuorumEpochRequest up_to 1;
    begin_responses_agree: begin_quorum_epoch::BeginQuorumEpochResponse up_to 1;
    end_requests_agree: end_quorum_epoch::EndQuorumEpochRequest up_to 1;
    end_responses_agree: end_quorum_epoch::EndQuorumEpochResponse up_to 1;
    describe_quorum_requests_agree: describe_quorum::DescribeQuorumRequest up_to 2;
    describe_quorum_responses_agree: describe_quorum::DescribeQuorumResponse up_to 2;
    describe_cluster_requests_agree: describe_cluster::DescribeClusterRequest up_to 2;
    describe_cluster_responses_agree: describe_cluster::DescribeClusterResponse up_to 2;
    log_dirs_requests_agree: describe_log_dirs::DescribeLogDirsRequest up_to 4;
    log_dirs_responses_agree: describe_log_dirs::DescribeLogDirsResponse up_to 4;
    alter_configs_requests_agree: incremental_alter_configs::IncrementalAlterConfigsRequest up_to 1;
    alter_configs_responses_agree:
        incremental_alter_configs::IncrementalAlterConfigsResponse up_to 1;
    alter_reassignments_requests_agree:
        alter_partition_reassignments::AlterPartitionReassignmentsRequest up_to 1;
    alter_reassignments_responses_agree:
        alter_partition_reassignments::AlterPartitionReassignmentsResponse up_to 1;
    list_reassignments_requests_agree:
        list_partition_reassignments::ListPartitionReassignmentsRequest up_to 0;
    list_reassignments_responses_agree:
        list_partition_reassignments::ListPartitionReassignmentsResponse up_to 0;
    update_features_requests_agree: update_features::UpdateFeaturesRequest up_to 2;
    update_features_responses_agree: update_features::UpdateFeaturesResponse up_to 2;
    add_voter_requests_agree: add_raft_voter::AddRaftVoterRequest up_to 0;
    add_voter_responses_agree: add_raft_voter::AddRaftVoterResponse up_to 0;
    remove_voter_requests_agree: remove_raft_voter::RemoveRaftVoterRequest up_to 0;
    remove_voter_responses_agree: remove_raft_voter::RemoveRaftVoterResponse up_to 0;
    update_voter_requests_agree: update_raft_voter::UpdateRaftVoterRequest up_to 0;
    update_voter_responses_agree: update_raft_voter::UpdateRaftVoterResponse up_to 0;
}

#[test]
fn header_versions_match_the_reference_codec_for_every_api_and_version() {
    for api in ApiKey::ALL.into_iter().filter(|api| *api < ApiKey::GetKey) {
        let known = theirs::ApiKey::try_from(api.code()).expect("they know it");
        for version in 0..=18 {
            let request = if api.request_header_has_tags(version) {
                2
            } else {
                1
            };
            assert_eq!(
                request,
                known.request_header_version(version),
                "{api} {version}"
            );
            let response = i16::from(api.response_header_has_tags(version));
            assert_eq!(
                response,
                known.response_header_version(version),
                "{api} {version}"
            );
        }
    }
}

#[test]
fn headers_match_the_reference_codec() {
    for (api, version) in [
        (ApiKey::Fetch, 11),
        (ApiKey::Fetch, 12),
        (ApiKey::ApiVersions, 3),
    ] {
        for client_id in [None, Some(""), Some("a client")] {
            let header = RequestHeader {
                api_key: api.code(),
                api_version: version,
                correlation_id: -7,
                client_id: client_id.map(Into::into),
            };
            let mut out = Writer::new();
            header.encode(api, &mut out).expect("short client id");
            let bytes = Bytes::from(out.into_bytes());
            let tags = i16::from(api.request_header_has_tags(version));
            let theirs = rewrite::<theirs::RequestHeader>(&bytes, 1 + tags, 1 + tags);
            assert_eq!(theirs, Some(bytes));
        }
        let header = ResponseHeader { correlation_id: 9 };
        let mut out = Writer::new();
        header.encode(api, version, &mut out);
        let bytes = Bytes::from(out.into_bytes());
        let tags = i16::from(api.response_header_has_tags(version));
        let theirs = rewrite::<theirs::ResponseHeader>(&bytes, tags, tags);
        assert_eq!(theirs.as_ref(), Some(&bytes));
        let read = ResponseHeader::decode(api, version, &mut Reader::new(&bytes));
        assert_eq!(read, Ok(header));
    }
}
