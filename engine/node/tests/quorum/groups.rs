//! Consumer groups and committed offsets with librdkafka. The `interop` tests cover other clients.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use super::make_leader;
use crate::common::{
    FailureDetection, TOPIC, TestResult, WAIT_TIMEOUT, client_config, commit_offset,
    committed_offset, fault_voters, fixed_voter, s, voters, wait_for, watermarks,
};
use quorate_raft::ErrorCode;
use rdkafka::TopicPartitionList;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::types::RDKafkaErrorCode;
use std::time::{Duration, Instant};

/// The time limit for closing a consumer. Without a coordinator, librdkafka would need 45 s.
const CLOSE_LIMIT: Duration = s(20);

/// Returns the configuration of a group consumer that starts at the earliest offset.
fn with_group(bootstrap: &str) -> ClientConfig {
    let mut config = client_config(bootstrap);
    config
        .set("group.id", "readers")
        .set("auto.offset.reset", "earliest");
    config
}

fn close(consumer: BaseConsumer) {
    let begun = Instant::now();
    drop(consumer);
    assert!(begun.elapsed() < CLOSE_LIMIT, "{:?}", begun.elapsed());
}

#[test]
fn consumer_with_a_group_id_reads_an_assigned_partition_and_closes_promptly() -> TestResult {
    let voters = voters(3).start()?;
    let bootstrap = voters.bootstrap();
    voters.append("first\nsecond\n")?;
    // No periodic commit may precede the check for a committed offset.
    let consumer: BaseConsumer = with_group(&bootstrap)
        .set("auto.commit.interval.ms", "600000")
        .create()
        .expect("a consumer");
    // Without an explicit offset, the consumer fetches its group's committed offset.
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition(TOPIC, 0);
    consumer.assign(&partitions).expect("an assignment");
    for expected in [b"first".as_slice(), b"second"] {
        let message = wait_for("a record", || consumer.poll(Duration::from_millis(100)));
        let message = message.expect("no error");
        assert_eq!(message.payload(), Some(expected));
    }
    let committed = consumer.committed(WAIT_TIMEOUT).expect("an answer");
    let offset = committed.elements()[0].offset();
    assert_eq!(offset, rdkafka::Offset::Invalid, "no offset is committed");
    // Closing a consumer blocks while any of its partition lists still exists.
    drop((partitions, committed));
    close(consumer);
    Ok(())
}

#[test]
fn subscribing_to_a_kraft_format_log_fails_and_the_consumer_closes_promptly() -> TestResult {
    let voters = fixed_voter().setting("records=kraft").start()?;
    let consumer: BaseConsumer = with_group(&voters.bootstrap()).create().unwrap();
    consumer.subscribe(&[TOPIC]).expect("a subscription");
    let polled = wait_for("an error", || consumer.poll(Duration::from_millis(100)));
    let error = polled.map(|message| message.offset()).unwrap_err();
    assert_eq!(
        error.rdkafka_error_code(),
        Some(RDKafkaErrorCode::GroupAuthorizationFailed),
        "{error}"
    );
    close(consumer);
    Ok(())
}

fn member(bootstrap: &str) -> BaseConsumer {
    let mut config = with_group(bootstrap);
    config
        .set("heartbeat.interval.ms", "200")
        .set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&[TOPIC]).expect("a subscription");
    consumer
}

fn poll(consumer: &BaseConsumer) -> Option<String> {
    let message = consumer.poll(Duration::from_millis(50))?.ok()?;
    Some(String::from_utf8_lossy(message.payload()?).into_owned())
}

#[test]
fn standby_consumer_resumes_at_the_committed_offset_after_a_failover() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    voters.append("first\n")?;
    let epoch = voters.leader()?.leader_epoch;
    let first = member(&voters.bootstrap());
    let commit = || {
        wait_for("a commit", || {
            let result = first.commit_consumer_state(CommitMode::Sync);
            if let Err(error) = &result {
                assert!(
                    voters.leader_after(epoch).is_ok(),
                    "without an election: {error}"
                );
            }
            result.ok()
        });
    };
    assert_eq!(wait_for("a record", || poll(&first)), "first");
    commit();
    let second = member(&voters.bootstrap());
    wait_for("two members", || {
        assert_eq!((poll(&first), poll(&second)), (None, None));
        let list = first.fetch_group_list(Some("readers"), s(5)).ok()?;
        let group = list.groups().first()?;
        (group.state() == "Stable" && group.members().len() == 2).then_some(())
    });
    voters.append("second\n")?;
    assert_eq!(wait_for("a record", || poll(&first)), "second");
    commit();
    assert_eq!(poll(&second), None);
    let (_, end) = watermarks(&voters);
    assert_eq!(
        committed_offset(&voters, "readers"),
        Some(end),
        "a commit causes no lag"
    );

    close(first);
    voters.kill(voters.leader()?.leader_id)?;
    voters.append("third\n")?;
    assert_eq!(wait_for("a record", || poll(&second)), "third");
    Ok(())
}

#[test]
fn committed_offset_survives_each_node_failure_and_a_full_restart() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    for id in 1..=3 {
        wait_for("a commit", || {
            let port = voters.port(voters.try_leader()?.leader_id);
            commit_offset(port, "g", id.into()).is_none().then_some(())
        });
        voters.kill(id)?;
        assert_eq!(committed_offset(&voters, "g"), Some(id.into()));
        voters.start(id)?;
        voters.wait_until_caught_up(id)?;
    }
    voters.stop_all()?;
    voters.start_all()?;
    assert_eq!(committed_offset(&voters, "g"), Some(3));
    Ok(())
}

#[test]
fn offset_commit_without_a_majority_is_unacknowledged_and_undone_by_truncation() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let old = voters.leader()?;
    let port = voters.port(old.leader_id);
    let others = voters.others(old.leader_id);
    assert_eq!(commit_offset(port, "g", 1), ErrorCode::NONE);
    assert_eq!(
        commit_offset(voters.port(others[0]), "g", 7),
        ErrorCode::NOT_COORDINATOR
    );
    voters.kill_all(&others)?;
    assert_ne!(commit_offset(port, "g", 2), ErrorCode::NONE);
    voters.kill(old.leader_id)?;
    others.iter().try_for_each(|id| voters.start(*id))?;
    voters.leader_after(old.leader_epoch)?;
    voters.start(old.leader_id)?;
    make_leader(&voters, old.leader_id);
    assert_eq!(committed_offset(&voters, "g"), Some(1));
    Ok(())
}

/// librdkafka 2.2 and later adds trailing bytes to a Metadata request for all topics.
#[test]
fn client_that_lists_all_topics_is_answered() -> TestResult {
    let voters = voters(1).start()?;
    let consumer: BaseConsumer = client_config(&voters.bootstrap()).create().unwrap();
    let metadata = consumer
        .fetch_metadata(None, WAIT_TIMEOUT)
        .expect("metadata");
    let topics: Vec<&str> = metadata.topics().iter().map(|topic| topic.name()).collect();
    assert_eq!(topics, [TOPIC]);
    Ok(())
}
