//! Tests the client side of a connection against Quorate's server side, and against older or
//! misbehaving peers.

use quorate_net::outbound::{Outbound, OutboundError, UnsupportedVersion};
use quorate_net::{Connection, Inbound, Limits};
use quorate_raft::ErrorCode;
use quorate_wire::api_versions::{ApiVersion, ApiVersionsResponse};
use quorate_wire::apis::api_versions_response;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use quorate_wire::frame::write_frame;
use quorate_wire::vote::{VotePartition, VoteRequest, VoteResponse, VoteTopic};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, EncodeError, ListenerKind, QUORATE_PEER_FEATURE,
    ResponseHeader, Writer,
};

fn controller() -> Connection {
    Connection::new(ListenerKind::Controller, Limits::default())
}

/// Delivers the client's pending output to the server.
fn deliver(outbound: &mut Outbound, server: &mut Connection) {
    while let Some(bytes) = outbound.take_output() {
        server.received(&bytes);
        outbound.recycle(bytes);
    }
}

/// Delivers the server's pending output to the client.
fn deliver_back(server: &mut Connection, outbound: &mut Outbound) {
    while let Some(bytes) = server.take_output() {
        outbound.received(&bytes);
        server.recycle(bytes);
    }
}

fn take(server: &mut Connection) -> Inbound {
    server
        .next_request()
        .expect("a good request")
        .expect("a whole request")
}

/// Negotiates API versions with a server that responds with `versions`.
fn connected_to(versions: ApiVersionsResponse) -> (Outbound, Connection) {
    let mut outbound = Outbound::new("a client");
    let mut server = controller();
    deliver(&mut outbound, &mut server);
    let asked = take(&mut server);
    server
        .respond_with(asked.slot, &versions.into())
        .expect("it can be said");
    deliver_back(&mut server, &mut outbound);
    assert_eq!(
        outbound.next_response(),
        Ok(None),
        "the negotiation is not the caller's"
    );
    (outbound, server)
}

fn connected() -> (Outbound, Connection) {
    connected_to(api_versions_response(
        ListenerKind::Controller,
        5,
        &Default::default(),
    ))
}

/// Builds an ApiVersions response that advertises a single API.
fn serving(api: ApiKey, min_version: i16, max_version: i16) -> ApiVersionsResponse {
    ApiVersionsResponse {
        api_keys: vec![ApiVersion {
            api_key: api.code(),
            min_version,
            max_version,
        }],
        ..Default::default()
    }
}

fn vote(pre_vote: bool) -> ApiRequest {
    let partition = VotePartition {
        pre_vote,
        ..Default::default()
    };
    let topic = VoteTopic {
        topic_name: "t".to_owned(),
        partitions: vec![partition],
    };
    let request = VoteRequest {
        topics: vec![topic],
        ..Default::default()
    };
    request.into()
}

/// Builds a response frame whose header has no tagged fields.
fn response_frame(correlation_id: i32, body: &[u8]) -> Vec<u8> {
    let mut out = Writer::new();
    write_frame(&mut out, |out| -> Result<(), EncodeError> {
        ResponseHeader { correlation_id }.encode(ApiKey::ApiVersions, 0, out);
        out.put(body);
        Ok(())
    })
    .expect("short");
    out.into_bytes()
}

#[test]
fn first_request_is_api_versions_and_identifies_the_client() {
    let mut outbound = Outbound::new("raft-client-1");
    let mut server = controller();
    assert!(!outbound.is_ready());
    assert_eq!(
        outbound.enqueue(&vote(false), 1),
        Err(UnsupportedVersion::NotKnownYet)
    );
    deliver(&mut outbound, &mut server);
    let asked = take(&mut server);
    assert_eq!(asked.header.client_id.as_deref(), Some("raft-client-1"));
    assert_eq!(asked.header.api_version, 5);
    let ApiRequest::ApiVersions(request) = asked.request else {
        panic!("{:?}", asked.request);
    };
    assert_eq!(request.client_software_name, "quorate");
    assert_eq!(request.client_software_version, env!("CARGO_PKG_VERSION"));
}

#[test]
fn responses_are_matched_to_several_requests_in_flight() {
    let (mut outbound, mut server) = connected();
    assert!(outbound.is_ready());
    assert!(outbound.peer_has_feature(QUORATE_PEER_FEATURE));
    assert!(!outbound.peer_has_feature("no.such"));
    for id in [40, 41, 42] {
        outbound
            .enqueue(&vote(true), id)
            .expect("a Quorate peer knows it");
    }
    deliver(&mut outbound, &mut server);
    let slots: Vec<_> = (0..3).map(|_| take(&mut server)).collect();
    assert!(slots.iter().all(|inbound| inbound.request == vote(true)));
    for inbound in slots.iter().rev() {
        let error_code = ErrorCode(i16::try_from(inbound.header.correlation_id).expect("small"));
        let response = VoteResponse {
            error_code,
            ..Default::default()
        };
        server
            .respond_with(inbound.slot, &response.into())
            .expect("it can be said");
    }
    deliver_back(&mut server, &mut outbound);
    for expected in [40, 41, 42] {
        let (id, response) = outbound.next_response().expect("good").expect("there");
        assert_eq!(id, expected);
        let response_expected = VoteResponse {
            error_code: ErrorCode(i16::try_from(id).expect("small")),
            ..Default::default()
        };
        assert_eq!(response, ApiResponse::Vote(response_expected));
    }
    assert_eq!(outbound.requests_in_flight(), 0);
}

#[test]
fn highest_common_version_is_used() {
    let own_max = |max| {
        connected_to(serving(ApiKey::Vote, 0, max))
            .0
            .version_of(ApiKey::Vote)
    };
    assert_eq!(own_max(1), Some(1));
    assert_eq!(own_max(2), Some(2));
    assert_eq!(own_max(9), Some(2));
    let (outbound, _) = connected_to(serving(ApiKey::Vote, 3, 9));
    assert_eq!(outbound.version_of(ApiKey::Vote), None);
    assert_eq!(outbound.version_of(ApiKey::Fetch), None);
}

/// Conformance 79. Checks that a pre-vote is not sent to a peer whose Vote version lacks the
/// `pre_vote` field. That peer would treat it as a real vote request.
#[test]
fn pre_vote_is_not_sent_to_a_peer_that_would_treat_it_as_a_vote() {
    let (mut outbound, mut server) = connected_to(serving(ApiKey::Vote, 0, 1));
    let refused = outbound.enqueue(&vote(true), 1);
    let error = EncodeError::FieldNotInVersion {
        field: "VotePartition.pre_vote",
        version: 1,
    };
    let api = ApiKey::Vote;
    assert_eq!(refused, Err(UnsupportedVersion::Content { api, error }));
    assert_eq!(outbound.take_output(), None, "nothing of it was written");
    outbound
        .enqueue(&vote(false), 2)
        .expect("a vote can be said");
    deliver(&mut outbound, &mut server);
    assert_eq!(take(&mut server).header.correlation_id, 2);
}

/// Conformance 301. Checks that a request fails locally, as unsupported, if the peer does not
/// advertise its API.
#[test]
fn request_fails_locally_if_the_peer_does_not_support_the_api() {
    let (mut outbound, _) = connected_to(serving(ApiKey::Fetch, 4, 18));
    let refused = outbound.enqueue(&vote(false), 1);
    assert_eq!(refused, Err(UnsupportedVersion::Api { api: ApiKey::Vote }));
}

/// Conformance 149, 302. Checks that Fetch carries the replica ID in `replica_id` in version 14,
/// and in `replica_state` in version 18.
#[test]
fn fetch_replica_id_is_encoded_in_the_field_of_the_negotiated_version() {
    for (max_version, replica_id, in_state) in [(14, 3, -1), (18, -1, 3)] {
        let (mut outbound, mut server) = connected_to(serving(ApiKey::Fetch, 4, max_version));
        let topic = FetchTopic {
            partitions: vec![FetchPartition::default()],
            ..Default::default()
        };
        let request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: 3,
                replica_epoch: -1,
            },
            topics: vec![topic],
            ..Default::default()
        };
        outbound
            .enqueue(&request.into(), 1)
            .expect("it can be said");
        deliver(&mut outbound, &mut server);
        let ApiRequest::Fetch(fetch) = take(&mut server).request else {
            panic!("not a Fetch");
        };
        assert_eq!(
            (fetch.replica_id, fetch.replica_state.replica_id),
            (replica_id, in_state)
        );
        assert_eq!(fetch.fetching_replica(), 3);
    }
}

#[test]
fn api_versions_is_retried_in_the_version_that_an_older_peer_supports() {
    let mut outbound = Outbound::new("a client");
    let mut server = controller();
    deliver(&mut outbound, &mut server);
    let _first = take(&mut server);
    // A v0 response with UNSUPPORTED_VERSION (35) and one API: ApiVersions (18), v0 to v3.
    outbound.received(&response_frame(0, &[0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 3]));
    assert_eq!(outbound.next_response(), Ok(None));
    deliver(&mut outbound, &mut server);
    assert_eq!(take(&mut server).header.api_version, 3);
    // A v3 response with no error, one API (Vote v0 to v2), no throttling and no tagged fields.
    outbound.received(&response_frame(
        0,
        &[0, 0, 2, 0, 52, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0],
    ));
    assert_eq!(outbound.next_response(), Ok(None));
    assert!(outbound.is_ready());
    assert_eq!(outbound.version_of(ApiKey::Vote), Some(2));
}

#[test]
fn peer_that_refuses_every_version_ends_the_connection() {
    let mut outbound = Outbound::new("a client");
    outbound.received(&response_frame(0, &[0, 35, 0, 0, 0, 0]));
    assert_eq!(
        outbound.next_response(),
        Ok(None),
        "one more try in version 0"
    );
    outbound.received(&response_frame(0, &[0, 35, 0, 0, 0, 0]));
    let error = ErrorCode::UNSUPPORTED_VERSION;
    assert_eq!(
        outbound.next_response(),
        Err(OutboundError::Negotiation { error })
    );
}

#[test]
fn negotiation_ends_if_the_peer_refuses_its_own_advertised_version() {
    let mut outbound = Outbound::new("a client");
    for _ in 0..5 {
        // The peer returns UNSUPPORTED_VERSION (35), although it advertises ApiVersions v0 to v5.
        outbound.received(&response_frame(0, &[0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5]));
        assert_eq!(outbound.next_response(), Ok(None));
    }
    outbound.received(&response_frame(0, &[0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5]));
    outbound
        .next_response()
        .expect_err("version 0 was the last to try");
}

#[test]
fn unsolicited_response_closes_the_connection() {
    let (mut outbound, _) = connected();
    outbound.received(&response_frame(5, &[0]));
    assert_eq!(
        outbound.next_response(),
        Err(OutboundError::Unasked { correlation_id: 5 })
    );
}

#[test]
fn out_of_order_response_closes_the_connection() {
    let (mut outbound, _) = connected();
    outbound.enqueue(&vote(false), 1).expect("it can be said");
    outbound.received(&response_frame(2, &[0, 0, 0, 1, 0]));
    let expected = OutboundError::WrongCorrelation {
        api: ApiKey::Vote,
        expected: 1,
        got: 2,
    };
    assert_eq!(outbound.next_response(), Err(expected));
}

#[test]
fn malformed_response_ends_the_connection() {
    let (mut outbound, _) = connected();
    outbound.enqueue(&vote(false), 1).expect("it can be said");
    outbound.received(&response_frame(1, &[0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f]));
    let error = outbound
        .next_response()
        .expect_err("it announces 4 G topics");
    assert!(
        error
            .to_string()
            .starts_with("malformed Vote response of version 2"),
        "{error}"
    );
}
