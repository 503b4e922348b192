//! Fuzzes the request and response codecs of every API version. Any message that decodes must
//! survive an encoding round trip.

use crate::source::FuzzInput;
use bytes::Bytes;
use quorate_net::{Connection, ConnectionError, Limits};
use quorate_wire::apis::ServedApi;
use quorate_wire::frame::{FRAME_BYTES_MAX, LENGTH_SIZE};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Reader, RequestHeader, Writer};

/// Chooses a listener kind, one of its APIs and a version from the fuzz input.
pub(crate) fn choose_api(source: &mut FuzzInput<'_>) -> (ListenerKind, ApiKey, i16) {
    let kinds = [ListenerKind::Client, ListenerKind::Controller];
    let kind = *source.choose(&kinds);
    let (api, version) = choose_listener_api(kind, source);
    (kind, api, version)
}

/// The APIs that were added after the corpus was created, grouped in order of addition.
const APIS_ADDED_AFTER_CORPUS: [&[ApiKey]; 3] = [
    &[
        ApiKey::OffsetCommit,
        ApiKey::OffsetFetch,
        ApiKey::FindCoordinator,
        ApiKey::JoinGroup,
        ApiKey::SaslHandshake,
        ApiKey::SaslAuthenticate,
        ApiKey::DescribeAcls,
        ApiKey::CreateAcls,
        ApiKey::DeleteAcls,
        ApiKey::DescribeUserScramCredentials,
        ApiKey::AlterUserScramCredentials,
    ],
    &[
        ApiKey::Heartbeat,
        ApiKey::LeaveGroup,
        ApiKey::SyncGroup,
        ApiKey::DescribeGroups,
        ApiKey::ListGroups,
        ApiKey::CreateTopics,
        ApiKey::DeleteTopics,
        ApiKey::DeleteRecords,
        ApiKey::AlterConfigs,
        ApiKey::CreatePartitions,
        ApiKey::DeleteGroups,
        ApiKey::ElectLeaders,
        ApiKey::OffsetDelete,
        ApiKey::DescribeTopicPartitions,
    ],
    &[ApiKey::DescribeClientQuotas],
];

/// The SASL APIs, which the connection handles internally.
const SASL_APIS: [ApiKey; 2] = [ApiKey::SaslHandshake, ApiKey::SaslAuthenticate];

/// Returns the APIs of a listener kind in the order in which fuzz inputs index them. Newer APIs
/// come last, so that existing inputs keep their meaning.
#[must_use]
pub fn apis_in_corpus_order(kind: ListenerKind) -> Vec<ServedApi> {
    let mut apis = kind.apis().to_vec();
    apis.sort_by_key(|(api, _)| {
        APIS_ADDED_AFTER_CORPUS
            .iter()
            .position(|step| step.contains(api))
    });
    apis
}

/// Chooses one of a listener's APIs and a version from the fuzz input.
pub(crate) fn choose_listener_api(kind: ListenerKind, source: &mut FuzzInput<'_>) -> (ApiKey, i16) {
    let apis = apis_in_corpus_order(kind);
    let (api, versions) = source.choose(&apis);
    let versions: Vec<i16> = versions.clone().collect();
    (*api, *source.choose(&versions))
}

/// Returns the listener kind, API and version that an input of [`requests`] selects.
#[must_use]
pub fn selected_listener_and_api(input: &[u8]) -> (ListenerKind, ApiKey, i16) {
    choose_api(&mut FuzzInput::new(input))
}

/// Fuzzes request decoding. The input is one byte each for the listener kind, API and version,
/// followed by the request body.
pub fn requests(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let (kind, api, version) = choose_api(&mut source);
    let body = Bytes::copy_from_slice(source.take_remaining());
    let decoded = ApiRequest::decode(api, version, &mut Reader::new(&body));
    let through_connection = decode_request_body(kind, api, version, &body);
    let Ok(request) = decoded else {
        let refused = matches!(through_connection, Err(ConnectionError::Request(_)));
        assert!(refused, "{api} {version}: {through_connection:?}");
        return;
    };
    let mut out = Writer::new();
    let encoded = request.encode(version, &mut out);
    assert_eq!(encoded, Ok(()), "{request:?}");
    let again = Bytes::from(out.into_bytes());
    let again = ApiRequest::decode(api, version, &mut Reader::new(&again));
    assert_eq!(again.as_ref(), Ok(&request));
    let heard = (!SASL_APIS.contains(&api)).then_some(request);
    assert_eq!(through_connection, Ok(heard), "{api} {version}");
}

/// Frames `body`, feeds it to a new connection, and returns the decoded request.
fn decode_request_body(
    kind: ListenerKind,
    api: ApiKey,
    version: i16,
    body: &Bytes,
) -> Result<Option<ApiRequest>, ConnectionError> {
    let mut connection = Connection::new(kind, Limits::default());
    connection.received(&build_request_frame(api, version, 7, body));
    let taken = connection.next_request()?;
    Ok(taken.map(|inbound| inbound.request))
}

/// Builds a request frame from a length prefix, a header and `body`.
pub(crate) fn build_request_frame(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    body: &[u8],
) -> Vec<u8> {
    let header = RequestHeader {
        api_key: api.code(),
        api_version: version,
        correlation_id,
        client_id: Some("fuzz".into()),
    };
    let mut out = Writer::new();
    header.encode(api, &mut out).expect("a short client id");
    let head = out.into_bytes();
    let length = head.len() + body.len();
    assert!(length <= FRAME_BYTES_MAX, "inputs are small");
    let length = u32::try_from(length).expect("small").to_be_bytes();
    assert_eq!(length.len(), LENGTH_SIZE);
    [&length[..], &head, body].concat()
}

/// Fuzzes response decoding. The input is one byte each for the listener kind, API and version,
/// followed by the response body.
pub fn responses(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let (_, api, version) = choose_api(&mut source);
    let body = Bytes::copy_from_slice(source.take_remaining());
    let Ok(response) = ApiResponse::decode(api, version, &mut Reader::new(&body)) else {
        return;
    };
    let mut out = Writer::new();
    let encoded = response.encode(version, &mut out);
    assert_eq!(encoded, Ok(()), "{response:?}");
    let again = Bytes::from(out.into_bytes());
    let again = ApiResponse::decode(api, version, &mut Reader::new(&again));
    assert_eq!(again, Ok(response));
}
