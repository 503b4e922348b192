//! Checks that Quorate's extensions of Kafka's messages have the bytes of release 0.8.0, on which a
//! rolling upgrade depends. `extensions.txt` has those bytes.

use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Offset};
use quorate_wire::ask_state::AskStateRequest;
use quorate_wire::fetch::*;
use quorate_wire::produce::{ProduceRequest, ProduceResponse};
use quorate_wire::renewal::*;
use quorate_wire::speed_probe::*;
use quorate_wire::update_features::{AccessImportRequest, UpdateFeaturesRequest};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, Reader, TunneledApi, Uuid, Writer,
};

const TOPIC_ID: Uuid = Uuid([9; 16]);
const COMMITTED_END: CommittedEnd = CommittedEnd {
    offset: Offset(0x21),
    epoch: Epoch(0x22),
    checksum: 0x23,
};

fn released_bytes(name: &str) -> Bytes {
    let mut lines = include_str!("extensions.txt").lines();
    let hex = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    let hex = hex.expect("a known name");
    let byte_at = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(byte_at).collect()
}

fn encode_request(request: &ApiRequest, version: i16) -> Bytes {
    let mut out = Writer::new();
    request.encode(version, &mut out).unwrap();
    out.into_bytes().into()
}

/// Encodes `request`, and returns what the receiver decodes.
fn received(request: ApiRequest, version: i16) -> ApiRequest {
    let bytes = encode_request(&request, version);
    ApiRequest::decode(request.api(), version, &mut Reader::new(&bytes)).unwrap()
}

#[track_caller]
fn check_request(name: &str, version: i16, request: ApiRequest) {
    assert_eq!(encode_request(&request, version), released_bytes(name));
    assert_eq!(received(request.clone(), version), request);
}

#[track_caller]
fn check_response_encoding(name: &str, version: i16, response: &ApiResponse) {
    let mut out = Writer::new();
    response.encode(version, &mut out).unwrap();
    assert_eq!(out.as_bytes(), released_bytes(name));
}

#[track_caller]
fn check_options(name: &str, options: FetchOptions) {
    let partition = FetchPartition {
        options,
        ..Default::default()
    };
    let topic = FetchTopic {
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        topics: vec![topic],
        ..Default::default()
    };
    check_request(name, 18, request.into());
}

/// Checks the encoding of a Fetch response with `partition`, and returns the decoded partition.
#[track_caller]
fn check_report(name: &str, partition: FetchPartitionResponse) -> FetchPartitionResponse {
    let topic = FetchTopicResponse {
        partitions: vec![partition],
        ..Default::default()
    };
    let response = FetchResponse {
        responses: vec![topic],
        ..Default::default()
    };
    check_response_encoding(name, 18, &response.into());
    let decoded = FetchResponse::decode(18, &mut Reader::new(&released_bytes(name)));
    decoded.unwrap().responses.remove(0).partitions.remove(0)
}

#[test]
fn fetch_options_keep_their_bytes() {
    let none = FetchOptions::default();
    check_options("fetch_without_options", none.clone());
    let key_filter = KeyFilter {
        prefix: Some("p".into()),
        after_key: Some("pa".into()),
        end_key: Some("pz".into()),
        wanted_end: Offset(0x11),
        skips_replaced: true,
        omits_values: true,
        key_limit: None,
    };
    let read = ReadOptions {
        age_of: Some(Offset(0x12)),
        prefers_uncompacted: true,
        replica_lag_max_ms: Some(1_500),
        seen_end: Some(COMMITTED_END),
        requires_seen_end: true,
        wants_committed_end: true,
    };
    let [mut filtered, mut with_read_options, mut with_readers] = [(); 3].map(|()| none.clone());
    filtered.key_filter = key_filter;
    with_read_options.read = read;
    with_readers.has_readers = true;
    check_options("fetch_with_key_filter", filtered);
    check_options("fetch_with_read_options", with_read_options);
    check_options("fetch_with_readers", with_readers);
}

#[test]
fn report_to_a_replica_keeps_its_bytes() {
    let full = ReplicaReport {
        cleanup: Some(LeaderCleanup {
            earliest: Offset(0x31),
            compacted_end: Offset(0x32),
            tombstones_end: Offset(0x33),
        }),
        lag: Some(ObserverLag {
            leader_end: Offset(0x34),
            caught_up_ms_ago: Some(0x35),
        }),
    };
    for (name, report) in [
        ("replica_report", full),
        ("no_report", ReplicaReport::default()),
    ] {
        let partition = FetchPartitionResponse::default().with_replica_report(report);
        assert_eq!(check_report(name, partition).replica_report(), report);
    }
}

#[test]
fn report_to_a_list_keeps_its_bytes() {
    let asked = ReadOptions::default();
    let mut partition = FetchPartitionResponse::default();
    let empty = check_report("no_report", partition.clone()).consumer_report(&asked);
    assert_eq!(empty, ConsumerReport::default());
    partition.report_compacted_read(Some(Offset(0x41)));
    partition.report_committed_end(&COMMITTED_END);
    partition.report_uncommitted_skips(Offset(0x42));
    partition.report_replica_lag(0x43);
    let expected = ConsumerReport {
        committed_end: Some(COMMITTED_END),
        compacted_end: Some(Offset(0x41)),
        has_uncommitted_skips: true,
        replica_lag_ms: Some(0x43),
        ..Default::default()
    };
    let decoded = check_report("list_report", partition);
    assert_eq!(decoded.consumer_report(&asked), expected);
}

#[test]
fn report_of_an_age_keeps_its_bytes_and_is_no_lag() {
    let asked = ReadOptions {
        age_of: Some(Offset(1)),
        ..Default::default()
    };
    let mut partition = FetchPartitionResponse::default();
    partition.report_compacted_read(None);
    partition.report_record_age(0x51, Some(Offset(0x52)));
    let expected = ConsumerReport {
        record_age_ms: Some(0x51),
        expiry_start: Some(Offset(0x52)),
        ..Default::default()
    };
    let decoded = check_report("age_report", partition);
    assert_eq!(decoded.consumer_report(&asked), expected);
}

fn renewal_of(keys: &[(&'static str, i64)]) -> RenewalRequest {
    let keys = keys.iter().map(|&(key, offset)| RenewedKey {
        key: key.into(),
        offset: Offset(offset),
    });
    let batch = RenewalBatch {
        linger_ms: 50,
        keys: keys.collect(),
    };
    RenewalRequest {
        batch: Some(batch),
        ..Default::default()
    }
}

#[test]
fn renewal_request_keeps_its_bytes() {
    let mut by_name = renewal_of(&[("a", 7), ("bc", 8)]);
    let mut by_id = by_name.clone();
    by_name.topic = "log".into();
    by_id.topic_id = TOPIC_ID;
    check_request("renewal_v9", 9, ApiRequest::Renewal(by_name));
    check_request("renewal_v13", 13, ApiRequest::Renewal(by_id));
}

#[test]
fn renewal_has_no_batch_if_it_is_truncated_or_has_too_many_keys() {
    let has_batch = |carrier: ProduceRequest| match received(carrier.into(), 13) {
        ApiRequest::Renewal(renewal) => renewal.batch.is_some(),
        other => panic!("{other:?}"),
    };
    let carrier_of = |count| renewal_of(&vec![("worker", 7); count]).to_carrier();
    assert!(has_batch(carrier_of(RENEWED_KEYS_MAX)));
    assert!(!has_batch(carrier_of(RENEWED_KEYS_MAX + 1)));
    // Two bytes are a renewal without keys, and 20 bytes have the whole key.
    for length in 0..=20 {
        let mut carrier = carrier_of(1);
        let payload = &mut carrier.topic_data[0].partition_data[0].records;
        payload.as_mut().unwrap().truncate(length);
        assert_eq!(has_batch(carrier), length == 2 || length == 20, "{length}");
    }
    let mut two_topics = carrier_of(1);
    two_topics.topic_data.push(two_topics.topic_data[0].clone());
    assert!(!has_batch(two_topics));
}

#[test]
fn reused_request_alternates_between_a_renewal_and_an_append() {
    let renewal = ApiRequest::Renewal(renewal_of(&[("a", 7)]));
    let append = ApiRequest::empty(ApiKey::Produce);
    let mut reused = append.clone();
    for request in [&renewal, &renewal, &append, &renewal] {
        let bytes = encode_request(request, 13);
        let decoded = reused.decode_into(ApiKey::Produce, 13, &mut Reader::new(&bytes));
        assert_eq!((decoded, &reused), (Ok(()), request));
    }
}

#[test]
fn renewal_response_keeps_its_bytes() {
    let refused = RenewalResponse {
        topic_id: TOPIC_ID,
        refused_keys: vec![
            (0, RenewalRefusal::Replaced),
            (2, RenewalRefusal::Expired),
            (3, RenewalRefusal::NoTtl),
        ],
        ..Default::default()
    };
    let failed = RenewalResponse {
        topic_id: TOPIC_ID,
        error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
        error_message: Some("no".to_owned()),
        ..Default::default()
    };
    for (name, response) in [
        ("renewal_granted", RenewalResponse::default()),
        ("renewal_refused", refused),
        ("renewal_failed", failed),
    ] {
        let (response, bytes) = (ApiResponse::Renewal(response), released_bytes(name));
        check_response_encoding(name, 13, &response);
        let decoded = TunneledApi::Renewal.decode_response(13, &mut Reader::new(&bytes));
        assert_eq!(decoded, Ok(response));
    }
}

#[test]
fn refusal_with_an_unknown_text_is_an_error_and_not_a_renewed_key() {
    let mut bytes = released_bytes("renewal_refused").to_vec();
    let at = bytes.windows(3).position(|text| text == b"TTL").unwrap();
    bytes[at] = b'X';
    let decoded = TunneledApi::Renewal.decode_response(13, &mut Reader::new(&bytes.into()));
    assert!(matches!(decoded, Err(DecodeError::UnknownValue { .. })));
}

#[test]
fn speed_probe_and_its_report_keep_their_bytes() {
    let body = SpeedProbeBody {
        is_urgent: true,
        padding_bytes: 12,
        operator_transfer_epoch: Epoch(7),
    };
    let probe = SpeedProbeRequest { sender: 3, body };
    check_request("speed_probe", 0, ApiRequest::SpeedProbe(probe));

    let round_trip = ReportedRoundTrip {
        node_id: 2,
        mean_us: 4,
        shortest_us: 5,
    };
    let report = SpeedReportBody {
        node_id: 1,
        history: 2,
        start: 3,
        round_trips: vec![round_trip],
        failed_part: 3,
        is_demoted: true,
        finished_burst: 14,
        finished_burst_us: 15,
        ..Default::default()
    };
    let padded_with = |padding_bytes| {
        ApiResponse::SpeedProbe(SpeedProbeResponse {
            report: Some(report.clone()),
            padding_bytes,
            ..Default::default()
        })
    };
    check_response_encoding("speed_report", 0, &padded_with(12));
    let bytes = released_bytes("speed_report");
    let decoded = TunneledApi::SpeedProbe.decode_response(0, &mut Reader::new(&bytes));
    assert_eq!(decoded, Ok(padded_with(0)));
}

#[test]
fn query_of_a_state_machine_is_no_probe_and_an_error_is_no_report() {
    let probe = released_bytes("speed_probe");
    let mut query = AskStateRequest::decode(0, &mut Reader::new(&probe)).unwrap();
    query.epoch = Epoch(4);
    assert_eq!(received(query.clone().into(), 0), query.into());

    let mut bytes = released_bytes("speed_report").to_vec();
    bytes[..2].copy_from_slice(&ErrorCode::INVALID_REQUEST.0.to_be_bytes());
    let decoded = TunneledApi::SpeedProbe.decode_response(0, &mut Reader::new(&bytes.into()));
    let expected = SpeedProbeResponse {
        error_code: ErrorCode::INVALID_REQUEST,
        ..Default::default()
    };
    assert_eq!(decoded, Ok(ApiResponse::SpeedProbe(expected)));
}

#[test]
fn empty_list_of_client_quotas_keeps_its_bytes() {
    let response = ApiResponse::empty(ApiKey::DescribeClientQuotas);
    check_response_encoding("no_client_quotas", 0, &response);
}

#[test]
fn extended_dedup_window_keeps_its_bytes() {
    let bytes = released_bytes("extended_dedup_window");
    let mut response = ProduceResponse::decode(13, &mut Reader::new(&bytes)).unwrap();
    let partition = &mut response.responses[0].partition_responses[0];
    assert!(partition.has_extended_dedup_window());
    partition.log_append_time_ms = -1;
    assert!(!partition.has_extended_dedup_window());
    partition.set_extended_dedup_window();
    check_response_encoding("extended_dedup_window", 13, &response.into());
}

#[test]
fn access_import_keeps_its_bytes_and_needs_its_checksum() {
    let mut request = UpdateFeaturesRequest::for_access_import(-42);
    check_request("access_import", 2, request.clone().into());
    let import = |files_checksum| Some(AccessImportRequest { files_checksum });
    assert_eq!(request.access_import(), import(Some(-42)));
    request.feature_updates[0].feature = "quorate.access".to_owned();
    assert_eq!(request.access_import(), import(None));
    request.feature_updates[0].feature = "kraft.version".to_owned();
    assert_eq!(request.access_import(), None);
}
