//! Nodes find their quorum through a load balancer, and while all addresses change.

use super::make_leader;
use crate::common::stranger::Stranger;
use crate::common::{
    FailureDetection, TestResult, fault_voters, fixed_voters, get, poll_until, s, voter_list,
    voters, wait_for, wait_within,
};
use quorate_raft::Offset;
use quorate_testbed::Voters;
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::metadata::MetadataRequest;
use quorate_wire::{ApiRequest, ApiResponse};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

/// Starts a round-robin proxy for `targets`, and returns its connection counter. The proxy stops
/// after the counter is dropped.
fn virtual_address(port: u16, targets: Vec<String>) -> Arc<AtomicUsize> {
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
    let taken = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&taken);
    listener.set_nonblocking(true).expect("a socket");
    thread::spawn(move || {
        while Arc::strong_count(&count) > 1 {
            let Some((client, _)) = poll_until(s(1), || listener.accept().ok()) else {
                continue;
            };
            let index = count.fetch_add(1, Ordering::Relaxed);
            let target = TcpStream::connect(&targets[index % targets.len()]);
            if let Ok(target) = target {
                forward(&client, &target);
                forward(&target, &client);
            }
        }
    });
    taken
}

/// Copies bytes in a background thread until either socket closes.
fn forward(from: &TcpStream, to: &TcpStream) {
    let mut from = from.try_clone().expect("a socket");
    let mut to = to.try_clone().expect("a socket");
    thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    });
}

/// Moves a voter's listeners to `host` at its next start.
fn move_to(voters: &mut Voters, id: i32, host: &str) -> TestResult {
    let client = voters.port(id);
    let peer = voters.port(id) + 100;
    let listeners = format!("CLIENT://{host}:{client},CONTROLLER://{host}:{peer}");
    voters.set(id, &format!("listeners={listeners}"))?;
    Ok(())
}

/// Writes the current addresses of all voters into the configuration of voter `id`.
fn update_voter_list(voters: &mut Voters, id: i32) -> TestResult {
    let list = voter_list(voters, &[1, 2, 3]);
    voters.set(id, &format!("controller.quorum.voters={list}"))?;
    Ok(())
}

/// Commits a record and waits until voter `id` has it.
fn append_and_reach(voters: &Voters, id: i32) -> TestResult {
    voters.append("a line\n")?;
    voters.wait_until_caught_up(id)?;
    Ok(())
}

/// Returns the log end offset that the leader reports for observer `id`.
fn observed_end(voters: &Voters, id: i32) -> Option<Offset> {
    let leader = voters.try_leader()?;
    let mut observers = leader.observers.iter();
    Some(
        observers
            .find(|observer| observer.replica_id == id)?
            .log_end_offset,
    )
}

/// Observer 5 knows only an unreachable address. Observer 4 also knows a proxy, which connects it
/// to observer 5 twice before it reaches a voter.
#[test]
fn observer_finds_the_leader_through_an_address_of_any_node() -> TestResult {
    let mut voters = fault_voters(3).observers(2).configure()?;
    let nobody = voters.free_port(0);
    let anybody = voters.free_port(1);
    for (id, known) in [
        (4, format!("127.0.0.1:{nobody},127.0.0.1:{anybody}")),
        (5, format!("127.0.0.1:{nobody}")),
    ] {
        let bootstrap = format!("controller.quorum.bootstrap.servers={known}");
        voters.set(id, &format!("controller.quorum.voters=\n{bootstrap}"))?;
    }
    let targets = [5, 5, 1, 2, 3].map(|id| voters.peer_address(id));
    let taken = virtual_address(anybody, targets.into());
    // Observer 5 never finishes bootstrap, which `start_all` would wait for.
    for id in (1..=5).rev() {
        voters.start(id)?;
    }
    voters.leader()?;
    append_and_reach(&voters, 4)?;
    assert!(taken.load(Ordering::Relaxed) >= 3, "it was led to 5 twice");
    assert_eq!(observed_end(&voters, 5), None, "it knows nobody");
    let admin = voters.admin_address(4);
    wait_for("the leader says how far behind the observer is", || {
        let metrics = get(&admin, "/metrics").ok()?.body;
        let told = [
            "quorate_leader_log_end_offset ",
            "quorate_observer_caught_up_seconds ",
        ];
        told.iter().all(|name| metrics.contains(name)).then_some(())
    });

    let leader = voters.leader()?;
    voters.kill(leader.leader_id)?;
    voters.leader_after(leader.leader_epoch)?;
    append_and_reach(&voters, 4)
}

/// The voters move one at a time. Only the moving voter gets an updated voter list, so the others
/// must learn the leader's address from the leader.
#[test]
fn quorum_survives_changing_every_address_one_by_one() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .format()?;
    for id in 1..=3 {
        move_to(&mut voters, id, &format!("127.0.0.{id}"))?;
    }
    for id in 1..=3 {
        update_voter_list(&mut voters, id)?;
    }
    voters.start_all()?;
    for id in [2, 3, 1] {
        voters.stop(id)?;
        move_to(&mut voters, id, &format!("127.0.0.1{id}"))?;
        // Voter 2 moves first, so its list becomes outdated when the others move.
        update_voter_list(&mut voters, id)?;
        voters.start(id)?;
        append_and_reach(&voters, id)?;
    }
    // Failover still works with the outdated lists.
    for _ in 0..3 {
        let leader = voters.leader()?;
        voters.kill(leader.leader_id)?;
        voters.leader_after(leader.leader_epoch)?;
        voters.start(leader.leader_id)?;
        append_and_reach(&voters, leader.leader_id)?;
    }
    Ok(())
}

/// Only the client listener of voter 2 moves. Its controller listener keeps its address.
#[test]
fn clients_are_directed_to_the_leaders_current_address() -> TestResult {
    let mut voters = voters(3).start()?;
    let all_know = |voters: &Voters, leader: i32, host: &str| {
        make_leader(voters, leader);
        for id in [1, 3] {
            wait_within("a node names the leader's client address", s(20), || {
                (leader_host(&voters.address(id))? == host).then_some(())
            });
        }
    };
    all_know(&voters, 2, "127.0.0.1");
    all_know(&voters, 1, "127.0.0.1");
    voters.stop(2)?;
    let client = voters.port(2);
    let peer = voters.peer_address(2);
    let listeners = format!("listeners=CLIENT://127.0.0.12:{client},CONTROLLER://{peer}");
    voters.set(2, &listeners)?;
    voters.restart(2)?;
    all_know(&voters, 2, "127.0.0.12");
    Ok(())
}

/// Returns the leader's host from a Metadata response of the node at `address`.
fn leader_host(address: &str) -> Option<String> {
    let request = ApiRequest::Metadata(MetadataRequest::default());
    let answer = Stranger::try_connect(address).ok()?.ask(12, &request);
    let ApiResponse::Metadata(answer) = answer.ok()? else {
        return None;
    };
    let mut nodes = answer.brokers.into_iter();
    let leader = nodes.find(|node| node.node_id == answer.controller_id)?;
    Some(leader.host)
}

#[test]
fn voter_without_a_quorum_lists_itself_in_metadata_only_for_librdkafka() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    voters.leader()?;
    voters.kill_all(&[1, 2, 3])?;
    voters.start(1)?;
    let response = wait_for("a response", || {
        let mut client = Stranger::try_connect(&voters.address(1)).ok()?;
        client.ask(12, &MetadataRequest::default().into()).ok()
    });
    let is_empty = matches!(&response, ApiResponse::Metadata(said) if said.brokers.is_empty());
    assert!(is_empty, "{response:?}");
    for name in ["librdkafka", "confluent-kafka-python"] {
        let mut client = Stranger::try_connect(&voters.address(1))?;
        let named = ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: "2".to_owned(),
            ..Default::default()
        };
        client.ask(3, &named.into())?;
        let response = client.ask(12, &MetadataRequest::default().into())?;
        let has_one = matches!(&response, ApiResponse::Metadata(said) if said.brokers.len() == 1);
        assert!(has_one, "{name}: {response:?}");
    }
    Ok(())
}
