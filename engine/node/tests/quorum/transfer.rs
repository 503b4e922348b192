//! Tests `quorate quorum transfer` under load. The chosen voter must become the leader without
//! errors for producers, and a refused transfer must not disturb clients.

use crate::common::{
    Background, CommandResult, FailureDetection, Load, RawClient, Record, TestResult, WAIT_TIMEOUT,
    batch, read_all, run, stop_and_compare, voters, wait_for,
};
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::PREFERRED_VOTER_REASON;
use quorate_security::ClientSecurity;
use quorate_testbed::Voters;
use quorate_wire::ApiResponse;
use quorate_wire::metadata::MetadataRequest;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

const TRANSFERS: usize = 9;

fn transfer(voters: &Voters, to: i32) -> CommandResult {
    run(voters.transfer(to), "", WAIT_TIMEOUT)
}

/// Transfers the leadership, and returns the command's output. It repeats the command if the
/// successor does not catch up within an election timeout, as happens when the disk stalls.
fn transfer_when_caught_up(voters: &Voters, to: i32) -> String {
    wait_for("a transfer that succeeds", || {
        let finished = transfer(voters, to);
        let is_late = finished.stderr.contains("does not catch up");
        (!is_late).then(|| finished.expect_success())
    })
}

/// Makes voter `id` the leader, unless it already leads.
pub fn ensure_leader(voters: &Voters, id: i32) {
    wait_for(&format!("voter {id} leads"), || {
        if voters.try_leader()?.leader_id == id {
            return Some(());
        }
        // A transfer fails while the voter lags, and another voter can win its election.
        transfer(voters, id);
        None
    });
}

#[test]
fn transfer_elects_the_requested_voter_without_producer_errors() -> TestResult {
    let mut voters = voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 3);
    load.wait_for_acks(100);
    for _ in 0..TRANSFERS {
        let before = voters.leader()?;
        let to = before.leader_id % 3 + 1;
        let said = transfer_when_caught_up(&voters, to);
        assert!(said.starts_with(&format!("leader {to} ")), "{said}");
        load.wait_for_acks(100);
    }
    let before = voters.leader()?;
    let own = transfer(&voters, before.leader_id).expect_success();
    assert!(
        own.starts_with(&format!("leader {} ", before.leader_id)),
        "{own}"
    );

    // Transfers to a dead voter and to an unknown node are refused.
    let dead = before.leader_id % 3 + 1;
    voters.kill(dead)?;
    for (to, says) in [(dead, "does not catch up"), (9, "is not a voter")] {
        let refused = transfer(&voters, to);
        assert_eq!(refused.status.code(), Some(1));
        assert!(refused.stderr.contains(says), "{}", refused.stderr);
    }
    assert_eq!(voters.leader()?.leader_epoch, before.leader_epoch);
    voters.restart(dead)?;

    // A failed record would be missing from the log, and a repeated one would appear twice.
    load.finish().assert_each_once(&read_all(&bootstrap));
    stop_and_compare(&mut voters)?;
    Ok(())
}

#[test]
fn voter_of_last_resort_is_refused_and_hands_over_an_election_that_it_must_win() -> TestResult {
    let mut voters = voters(3).setting("quorum.leader.priorities=3:-1").start()?;
    ensure_leader(&voters, 1);
    wait_for("a refusal that names the setting", || {
        let refused = transfer(&voters, 3);
        (refused.stderr.contains("quorum.leader.priorities")).then_some(())
    });
    // Only voter 3 has this record once voter 1 is gone, so voter 2 cannot be elected.
    voters.stop(2)?;
    voters.append("needed\n")?;
    voters.kill(1)?;
    voters.restart(2)?;
    voters.wait_for_log(3, &[PREFERRED_VOTER_REASON]);
    wait_for("voter 2 leads", || {
        (voters.try_leader()?.leader_id == 2).then_some(())
    });
    Ok(())
}

/// The error code that a client without retries received for each value.
type ErrorCodes = HashMap<Vec<u8>, i16>;

/// Sends about one append per millisecond until `stop` is set, and then collects the outstanding
/// responses. Counts the successful responses in `commits` while it sends.
fn send_until_stopped(
    address: &str,
    name: usize,
    commits: &AtomicU64,
    stop: &AtomicBool,
) -> io::Result<ErrorCodes> {
    let mut client = RawClient::connect(address)?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let mut sent = Vec::new();
    let mut told = ErrorCodes::new();
    while !stop.load(Ordering::Acquire) {
        let value = format!("{name}-{}", sent.len()).into_bytes();
        client.send_produce(&batch(&value))?;
        sent.push(value);
        if !client.is_silent_for(Duration::from_millis(1))? {
            let error = client.receive_produce()?.error;
            commits.fetch_add(u64::from(error == 0), Ordering::Relaxed);
            told.insert(sent[told.len()].clone(), error);
        }
    }
    client.wait_for_responses(WAIT_TIMEOUT)?;
    while told.len() < sent.len() {
        told.insert(sent[told.len()].clone(), client.receive_produce()?.error);
    }
    Ok(told)
}

#[test]
fn appends_during_transfers_are_committed_once_or_refused() -> TestResult {
    const NOT_LEADER: i16 = 6;
    const REQUEST_TIMED_OUT: i16 = 7;
    const CLIENTS: usize = 12;
    const COMMITS_BETWEEN: u64 = 100;
    let commits = Arc::new(AtomicU64::new(0));
    let voters = voters(3).start()?;
    let before = voters.leader()?;
    let ids = voters.ids().cycle().take(CLIENTS);
    let clients: Vec<_> = ids
        .enumerate()
        .map(|(name, id)| {
            let address = voters.address(id);
            let commits = Arc::clone(&commits);
            Background::start(move |stop| send_until_stopped(&address, name, &commits, stop))
        })
        .collect();
    for _ in 0..TRANSFERS {
        let to = voters.leader()?.leader_id % 3 + 1;
        transfer_when_caught_up(&voters, to);
        let before = commits.load(Ordering::Relaxed);
        wait_for("commits under the new leader", || {
            let since = commits.load(Ordering::Relaxed) - before;
            (since >= COMMITS_BETWEEN).then_some(())
        });
    }
    clients.iter().for_each(Background::stop);
    let told = clients.into_iter().map(Background::join);
    let told: Vec<ErrorCodes> = told.map(|told| told.expect("all answers")).collect();

    // On a busy machine an extra election can occur, whose winner may commit a refused record.
    let epochs = voters.leader()?.leader_epoch.0 - before.leader_epoch.0;
    let is_as_ordered = epochs == TRANSFERS as i32;

    let mut log: HashMap<Vec<u8>, usize> = HashMap::new();
    for Record { value, .. } in read_all(&voters.bootstrap()) {
        *log.entry(value.unwrap_or_default()).or_default() += 1;
    }
    let mut refused = 0;
    for (value, error) in told.iter().flatten() {
        let count = log.get(value).copied().unwrap_or_default();
        let value = String::from_utf8_lossy(value);
        match *error {
            0 => assert_eq!(count, 1, "{value:?} was acknowledged"),
            // A leader commits every record that it has accepted before it transfers leadership.
            NOT_LEADER if is_as_ordered => assert_eq!(count, 0, "{value:?} was refused"),
            // These errors leave it open whether the record was committed.
            NOT_LEADER | REQUEST_TIMED_OUT => {
                assert!(count <= 1, "{value:?} is there {count} times");
            }
            other => panic!("{value:?}: error {other}"),
        }
        refused += usize::from(*error == NOT_LEADER);
    }
    println!("{} committed, {refused} refused", log.len());
    assert!(log.len() > 100 && refused > 100);
    Ok(())
}

/// A producer with acks=0 gets no responses, so only a closed connection can tell it that the
/// leader has changed.
#[test]
fn producer_with_acks_0_loses_its_connection_when_the_node_no_longer_leads() -> TestResult {
    let voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    let mut client = RawClient::connect(&voters.address(leader)).expect("a connection");
    let end = voters.leader()?.high_watermark;
    client.send_produce_with(0, &batch(b"heard")).expect("sent");
    wait_for("the commit", || {
        (voters.try_leader()?.high_watermark > end).then_some(())
    });
    assert!(
        client
            .is_silent_for(Duration::from_millis(300))
            .expect("open")
    );
    transfer_when_caught_up(&voters, leader % 3 + 1);
    client.send_produce_with(0, &batch(b"lost")).expect("sent");
    let is_silent = client.is_silent_for(WAIT_TIMEOUT).unwrap_or(false);
    assert!(!is_silent, "the connection stays open");
    let values = read_all(&voters.bootstrap()).into_iter();
    let values: Vec<_> = values.filter_map(|record| record.value).collect();
    assert_eq!(values, [b"heard"]);
    Ok(())
}

#[test]
fn metadata_lists_a_new_leader_that_was_recently_unreachable() -> TestResult {
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let [away, third] = voters.others(voters.leader()?.leader_id)[..] else {
        unreachable!("three voters")
    };
    let security = ClientSecurity::default();
    let port = voters.port(third);
    let mut client = BlockingClient::connect("127.0.0.1", port, "test", WAIT_TIMEOUT, &security)?;
    let mut leader_and_nodes = || match client.ask(&MetadataRequest::default().into()) {
        Ok(ApiResponse::Metadata(said)) => {
            let nodes: Vec<i32> = said.brokers.iter().map(|one| one.node_id).collect();
            (said.controller_id, nodes)
        }
        other => panic!("{other:?}"),
    };
    wait_for("all nodes", || {
        leader_and_nodes().1.contains(&away).then_some(())
    });
    voters.stop(away)?;
    wait_for("the absence", || {
        (!leader_and_nodes().1.contains(&away)).then_some(())
    });
    voters.start(away)?;
    wait_for("the new leader", || {
        run(voters.transfer(away), "", WAIT_TIMEOUT);
        let (leader, nodes) = leader_and_nodes();
        assert!(leader < 0 || nodes.contains(&leader), "{leader} {nodes:?}");
        (leader == away).then_some(())
    });
    Ok(())
}

#[tokio::test]
async fn confirm_leader_finds_the_new_leader_after_a_transfer() -> TestResult {
    let voters = voters(3).start()?;
    let mut client = crate::common::keys::client_with(&voters, Default::default()).await?;
    client.switch_to_controllers().await?;
    client.confirm_leader().await?;
    let next = voters.leader()?.leader_id % 3 + 1;
    transfer_when_caught_up(&voters, next);
    client.confirm_leader().await?;
    let found = client.leader_address().map(ToString::to_string);
    assert_eq!(found, Some(voters.peer_address(next)));
    Ok(())
}
