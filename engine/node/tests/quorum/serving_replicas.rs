//! Tests which Fetches a follower or an observer serves, and when it stops.

use crate::common::stranger::{Stranger, decode_answer, frame};
use crate::common::{
    AuthMethod, Door, Secured, TOPIC, TestResult, USER, WAIT_TIMEOUT, call, fault_voters, run,
    scrape, voters, wait_for,
};
use quorate_raft::{ErrorCode, NodeId, Offset};
use quorate_testbed::Voters;
use quorate_wire::fetch::{
    FetchOptions, FetchPartition, FetchPartitionResponse, FetchRequest, FetchTopic, ReadOptions,
};
use quorate_wire::metadata::{MetadataRequest, MetadataResponse};
use quorate_wire::{ApiKey, ApiResponse, Writer};
use std::collections::BTreeSet;
use std::io;

const VERSION: i16 = 12;
const REFUSED: ErrorCode = ErrorCode::NOT_LEADER_OR_FOLLOWER;

/// Returns options that let any replica serve a Fetch, whatever its lag.
fn any_replica() -> ReadOptions {
    ReadOptions {
        replica_lag_max_ms: Some(u32::MAX),
        ..Default::default()
    }
}

fn send_fetch(link: &mut Stranger, from: Offset, max_wait_ms: i32, read: ReadOptions) {
    let partition = FetchPartition {
        fetch_offset: from,
        partition_max_bytes: 1 << 20,
        options: FetchOptions {
            read,
            ..Default::default()
        },
        ..Default::default()
    };
    let request = FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        topics: vec![FetchTopic {
            topic: TOPIC.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut body = Writer::new();
    request.encode(VERSION, &mut body).expect("it fits");
    link.send(&frame(ApiKey::Fetch.code(), VERSION, body.as_bytes()));
}

fn receive(link: &mut Stranger) -> io::Result<FetchPartitionResponse> {
    match decode_answer(ApiKey::Fetch, VERSION, link.receive()?)? {
        ApiResponse::Fetch(mut response) => Ok(response.responses[0].partitions.remove(0)),
        other => panic!("{other:?}"),
    }
}

fn fetch(voters: &Voters, id: NodeId, from: i64, options: ReadOptions) -> FetchPartitionResponse {
    let mut link = Stranger::connect(&voters.address(id));
    send_fetch(&mut link, Offset(from), 0, options);
    receive(&mut link).expect("a response")
}

fn contains(response: &FetchPartitionResponse, value: &str) -> bool {
    let bytes = response.records.concat();
    (bytes.windows(value.len())).any(|part| part == value.as_bytes())
}

fn lag_ms(response: &FetchPartitionResponse) -> Option<u64> {
    response.consumer_report(&any_replica()).replica_lag_ms
}

fn wait_until_served(voters: &Voters, id: NodeId, value: &str) -> FetchPartitionResponse {
    wait_for("the replica serves the record", || {
        Some(fetch(voters, id, 0, any_replica())).filter(|response| contains(response, value))
    })
}

fn wait_until_refused(voters: &Voters, id: NodeId) {
    wait_for("the replica refuses its readers", || {
        (fetch(voters, id, 0, any_replica()).error_code == REFUSED).then_some(())
    });
}

#[test]
fn replicas_serve_only_the_fetches_that_allow_it_and_report_their_readers() -> TestResult {
    let voters = voters(3).observers(1).start()?;
    voters.append("first\n")?;
    let leader = voters.leader()?;
    for id in voters.others(leader.leader_id) {
        let served = wait_until_served(&voters, id, "first");
        assert!(lag_ms(&served).is_some(), "{served:?}");
        let asks_for_age = ReadOptions {
            age_of: Some(Offset(1)),
            ..any_replica()
        };
        for options in [ReadOptions::default(), asks_for_age] {
            assert_eq!(fetch(&voters, id, 0, options).error_code, REFUSED);
        }
        // Only the leader may reset a reader's position.
        assert_eq!(fetch(&voters, id, -5, any_replica()).error_code, REFUSED);
        let ahead = fetch(&voters, id, 1_000_000, any_replica());
        assert_eq!(ahead.error_code, ErrorCode::OFFSET_NOT_AVAILABLE);

        wait_for("the metrics show the readers", || {
            let metrics = scrape(&voters.admin_address(id));
            let is_positive = |name: &&str| metrics[*name] > 0.0;
            let names = [
                "quorate_readers",
                "quorate_reader_sent_bytes_total",
                "quorate_reader_delay_seconds_count",
            ];
            names.iter().all(is_positive).then_some(())
        });
    }
    let at_leader = fetch(&voters, leader.leader_id, 0, any_replica());
    assert!(contains(&at_leader, "first") && lag_ms(&at_leader).is_none());
    Ok(())
}

#[test]
fn replicas_without_a_leader_stop_serving_and_resume_with_one() -> TestResult {
    let mut voters = fault_voters(3).observers(1).start()?;
    voters.append("first\n")?;
    for id in [1, 4] {
        wait_until_served(&voters, id, "first");
    }
    voters.kill_all(&[2, 3])?;
    for id in [1, 4] {
        wait_until_refused(&voters, id);
    }
    // Kafka's clients would keep asking an observer that lists itself.
    wait_for("the observer names only the voters", || {
        let metadata: MetadataResponse = call(voters.port(4), MetadataRequest::default());
        let listed = BTreeSet::from_iter(metadata.brokers.iter().map(|one| one.node_id));
        (listed == BTreeSet::from([1, 2, 3])).then_some(())
    });
    voters.restart(2)?;
    for id in [1, 2, 4] {
        wait_until_served(&voters, id, "first");
    }
    wait_for("the observer lists itself again", || {
        let metadata: MetadataResponse = call(voters.port(4), MetadataRequest::default());
        metadata.brokers.into_iter().find(|one| one.node_id == 4)
    });
    Ok(())
}

#[test]
fn observer_with_a_lag_limit_refuses_long_before_it_gives_up_its_leader() -> TestResult {
    // Failure detection is off, so only the limit can end the observer's service.
    let voters = voters(1)
        .observers(1)
        .setting("observer.max.lag.ms=100")
        .start()?;
    voters.append("first\n")?;
    // The leader holds the Fetch of an idle observer for longer than the limit, which is no lag.
    wait_for("the observer serves late in its own Fetch", || {
        let response = fetch(&voters, 2, 0, any_replica());
        (contains(&response, "first") && lag_ms(&response) > Some(100)).then_some(())
    });
    voters.pause(1)?;
    wait_until_refused(&voters, 2);
    voters.resume(1)?;
    wait_until_served(&voters, 2, "first");
    Ok(())
}

#[test]
fn follower_serves_no_record_from_after_the_removal_of_the_readers_permission() -> TestResult {
    let secured = Secured::with_access_in_log(3)?;
    let voters = &secured.voters;
    voters.append("first\n")?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    let door = Door {
        address: voters.listener(follower, AuthMethod::Certificate.listener()),
        security: Some(secured.security(AuthMethod::Certificate)?),
    };
    let (mut link, end) = wait_for("the follower serves the user", || {
        let mut link = Stranger::try_connect(&door).ok()?;
        send_fetch(&mut link, Offset(0), 0, any_replica());
        let response = receive(&mut link).ok()?;
        contains(&response, "first").then_some((link, response.high_watermark))
    });
    send_fetch(&mut link, end, 8_000, any_replica());

    // The first record answers the follower's own Fetch. One response then brings it the removal,
    // the next record and the commit of both.
    voters.pause(follower)?;
    let leader = voters.address(voters.leader()?.leader_id);
    let at_leader = |words: &[&str], input: &str| {
        let mut command = std::process::Command::new(crate::common::QUORATE);
        command.args(words).args(["--bootstrap-server", &leader]);
        run(command, input, WAIT_TIMEOUT).expect_success();
    };
    at_leader(&["append"], "allowed\n");
    at_leader(
        &["acl", "remove", &format!("allow ALL topic * User:{USER}")],
        "",
    );
    at_leader(&["append"], "secret\n");
    voters.resume(follower)?;

    let mut is_denied = false;
    while !is_denied && let Ok(response) = receive(&mut link) {
        assert!(!contains(&response, "secret"), "{response:?}");
        is_denied = response.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        send_fetch(&mut link, end, 100, any_replica());
    }
    wait_until_served(voters, follower, "secret");
    Ok(())
}
