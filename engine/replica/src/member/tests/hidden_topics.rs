//! Tests what Metadata tells a client that may not describe the topic.

use super::*;
use quorate_security::ConnectionAccess;
use quorate_wire::metadata::{MetadataRequest, MetadataTopic, MetadataTopicRequest};
use quorate_wire::{ApiKey, Uuid};

/// Returns the topics in the response to an unauthorized client that asks for `topics`.
fn visible_topics(version: i16, topics: Option<Vec<MetadataTopicRequest>>) -> Vec<MetadataTopic> {
    let Harness {
        mut member, now, ..
    } = Harness::leader(1);
    let access = ConnectionAccess {
        hides_topics: true,
        ..Default::default()
    };
    let origin = Origin {
        connection: ConnectionId::of_number(0),
        slot: Slot::nowhere(ApiKey::Metadata, version).with_access(access),
        version,
        frame_bytes: 0,
        received: now.instant,
    };
    let request = MetadataRequest {
        topics,
        ..Default::default()
    };
    member.on_client_request(now, Lane::Clients, origin, request.into());
    loop {
        if let Work::Answer(answer) = member.next_work(now).expect("a response")
            && let Some(ApiResponse::Metadata(response)) = answer.response()
        {
            return response.topics.clone();
        }
    }
}

#[test]
fn metadata_reveals_no_topic_name_that_was_not_requested() {
    // Version 0 asks for all topics with an empty list, later ones with null.
    assert_eq!(visible_topics(0, Some(Vec::new())), []);
    assert_eq!(visible_topics(12, None), []);
    for name in [None, Some(TOPIC.to_owned())] {
        let asked = MetadataTopicRequest {
            topic_id: Uuid([7; 16]),
            name: name.clone(),
        };
        let topic = visible_topics(12, Some(vec![asked])).remove(0);
        assert_eq!(topic.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        assert_eq!((topic.name, topic.topic_id), (name, Uuid::ZERO));
        assert_eq!(topic.partitions, []);
    }
}
