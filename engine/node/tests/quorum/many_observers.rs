//! Thousands of observers fit on a leader, and no number of them keeps a voter out.
//!
//! Most observers here are plain connections that send the Fetches of Apache Kafka's brokers.
//! Their quorums have static voters, because Kafka cannot read the log of `quorate start`.

use crate::common::stranger::{Stranger, decode_answer, frame};
use crate::common::{
    Background, FailureDetection, PASSWORD, Secured, TestResult, USER, WAIT_TIMEOUT, fixed_voters,
    run, voters,
};
use quorate_raft::{Epoch, NodeId, Offset};
use quorate_testbed::{Voters, VotersBuilder};
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::{ApiKey, ApiResponse, Uuid, Writer};
use std::net::TcpStream;
use std::sync::atomic::Ordering;

const FETCH_VERSION: i16 = 13;
const SETTING: &str = "quorate.controller.connections.max";

/// A position in the log: an end offset, and the epoch of the record before it.
type Position = (Offset, Epoch);

fn log_end(voters: &Voters) -> TestResult<Position> {
    let leader = voters.leader()?;
    Ok((leader.high_watermark, leader.leader_epoch))
}

/// Sends a Fetch as the observer `id`, which the leader may hold for `max_wait_ms`.
fn send_fetch(link: &mut Stranger, id: NodeId, (offset, epoch): Position, max_wait_ms: i32) {
    let partition = FetchPartition {
        current_leader_epoch: epoch,
        fetch_offset: offset,
        last_fetched_epoch: epoch,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let request = FetchRequest {
        replica_id: id,
        max_wait_ms,
        topics: vec![FetchTopic {
            topic_id: Uuid(1_u128.to_be_bytes()),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut body = Writer::new();
    request.encode(FETCH_VERSION, &mut body).expect("it fits");
    link.send(&frame(ApiKey::Fetch.code(), FETCH_VERSION, body.as_bytes()));
}

/// Reads a Fetch response, and returns the size of its records.
fn receive_records(link: &mut Stranger) -> TestResult<usize> {
    let response = decode_answer(ApiKey::Fetch, FETCH_VERSION, link.receive()?)?;
    let ApiResponse::Fetch(response) = response else {
        panic!("{response:?}")
    };
    let partition = &response.responses[0].partitions[0];
    assert!(partition.error_code.is_none(), "{partition:?}");
    Ok(partition.records.iter().map(|part| part.len()).sum())
}

/// Connects `count` observers that wait at the end of the log, and waits until the leader lists
/// them all.
fn park_observers(voters: &Voters, count: usize) -> TestResult<Vec<Stranger>> {
    let (address, end) = (
        voters.peer_address(voters.leader()?.leader_id),
        log_end(voters)?,
    );
    let park = |id| {
        let mut link = Stranger::connect(&address);
        send_fetch(&mut link, id, end, 5_000);
        link
    };
    let links = (1000..).take(count).map(park).collect();
    voters.wait_for("the leader lists all observers", || {
        (voters.try_leader()?.observers.len() == count).then_some(())
    })?;
    Ok(links)
}

#[test]
fn two_thousand_observers_are_listed_and_get_every_commit() -> TestResult {
    // The leader and this process each need a descriptor for every observer.
    assert!(quorate_ring::raise_open_files_limit() >= 4096);
    let clients = "quorate.connections.max=100";
    let mut voters = fixed_voters(3).setting(clients).start()?;
    voters.append("first\n")?;
    let mut observers = park_observers(&voters, 2000)?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    let mut end = log_end(&voters)?;
    for bytes in [10, 10, 70_000] {
        voters.append(&format!("{}\n", "x".repeat(bytes)))?;
        let start = std::mem::replace(&mut end, log_end(&voters)?);
        for (id, link) in (1000..).zip(&mut observers) {
            let mut received = receive_records(link)?;
            // The leader may have ended the wait before the append.
            if received == 0 {
                send_fetch(link, id, start, 0);
                received = receive_records(link)?;
            }
            assert!(received > bytes, "observer {id} got {received} bytes");
            send_fetch(link, id, end, 5_000);
        }
    }
    voters.kill(follower)?;
    Ok(voters.restart(follower)?)
}

#[test]
fn quorum_commits_while_unread_responses_to_observers_exhaust_the_memory() -> TestResult {
    let mut voters = fixed_voters(3)
        .setting("quorate.answers.max.bytes=1048576")
        .start()?;
    voters.append("first\n")?;
    let leader = voters.leader()?.leader_id;
    let start = log_end(&voters)?;
    voters.append(&format!("{}\n", "x".repeat(900_000)))?;
    // Each observer asks for more than its socket can buffer. Most wait for the memory, and they
    // use it up again whenever the leader disconnects others.
    let mut observers = Vec::new();
    for id in 1000..1200 {
        let mut link = Stranger::connect(&voters.peer_address(leader));
        (0..16).for_each(|_| send_fetch(&mut link, id, start, 0));
        observers.push(link);
    }
    voters.wait_for_log(leader, &["left their responses unread"]);
    for follower in voters.others(leader) {
        voters.kill(follower)?;
        voters.restart(follower)?;
        voters.append("more\n")?;
    }
    Ok(())
}

/// Returns three voters whose controller listeners each take one connection.
fn with_one_slot() -> VotersBuilder {
    voters(3)
        .failure_detection(FailureDetection::Fixed)
        .setting(format!("{SETTING}=1"))
}

/// Fills the controller listeners of all running nodes, and their reserves, with idle connections.
fn flood(voters: &Voters) -> TestResult<Vec<TcpStream>> {
    let mut idle = Vec::new();
    for id in voters.running() {
        for _ in 0..100 {
            idle.push(TcpStream::connect(voters.peer_address(id))?);
        }
        voters.wait_for_log(id, &["too many are open", SETTING]);
    }
    Ok(idle)
}

/// Restarts a follower and then replaces the leader, each time with full listeners.
fn restart_and_elect_with_full_listeners(voters: &mut Voters) -> TestResult {
    let follower = voters.others(voters.leader()?.leader_id)[0];
    voters.kill(follower)?;
    let _idle = flood(voters)?;
    voters.restart(follower)?;
    let _idle = flood(voters)?;
    let old = voters.leader()?;
    voters.kill(old.leader_id)?;
    voters.leader_after(old.leader_epoch)?;
    let _idle = flood(voters)?;
    voters.append("after the election\n")?;
    Ok(voters.restart(old.leader_id)?)
}

#[test]
fn voters_restart_and_elect_a_leader_although_all_listeners_are_full() -> TestResult {
    restart_and_elect_with_full_listeners(&mut with_one_slot().start()?)
}

#[test]
fn voters_with_tls_restart_and_elect_a_leader_although_all_listeners_are_full() -> TestResult {
    restart_and_elect_with_full_listeners(&mut Secured::of(with_one_slot())?.voters)
}

#[test]
fn voters_with_sasl_restart_and_elect_a_leader_although_all_listeners_are_full() -> TestResult {
    let mut secured = Secured::format(with_one_slot())?;
    let settings = format!(
        "listener.security.protocol.map=\
         CLIENT:PLAINTEXT,CONTROLLER:SASL_SSL,SECURE:SASL_SSL,MUTUAL:SSL\n\
         listener.name.controller.ssl.client.auth=none\n\
         super.users=User:{USER};User:ANONYMOUS\n\
         sasl.mechanism.controller.protocol=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{USER}\" password=\"{PASSWORD}\";"
    );
    for id in 1..=3 {
        secured.voters.set(id, &settings)?;
    }
    secured.voters.start_all()?;
    restart_and_elect_with_full_listeners(&mut secured.voters)
}

fn repeat_until_success(voters: &Voters, command: &str) -> TestResult {
    let arguments: Vec<_> = command.split(' ').collect();
    Ok(voters.wait_for(command, || {
        let said = run(voters.client(&arguments), "", WAIT_TIMEOUT);
        said.status.success().then_some(())
    })?)
}

#[test]
fn refused_observer_gets_in_once_a_reassignment_names_it() -> TestResult {
    let limit = format!("{SETTING}=8");
    let mut voters = fixed_voters(3).observers(1).setting(limit).start()?;
    voters.wait_until_caught_up(4)?;
    repeat_until_success(&voters, "quorum upgrade")?;
    voters.kill(4)?;
    voters.append("first\n")?;
    let (leader, end) = (voters.leader()?.leader_id, log_end(&voters)?);
    let mut admitted = Vec::new();
    for id in 1000.. {
        let mut link = Stranger::connect(&voters.peer_address(leader));
        send_fetch(&mut link, id, end, 0);
        if link.receive().is_err() {
            break;
        }
        admitted.push((id, link));
    }
    // The admitted observers keep fetching, so none of them may lose its slot.
    let fetching = Background::start(move |stop| {
        while !stop.load(Ordering::Acquire) {
            for (id, link) in &mut admitted {
                send_fetch(link, *id, end, 10);
                link.receive().expect("an admitted observer stays");
            }
        }
    });
    voters.start(4)?;
    repeat_until_success(&voters, "quorum reassign --voters 1,2,3,4 --wait")?;
    fetching.stop();
    fetching.join();
    Ok(())
}
