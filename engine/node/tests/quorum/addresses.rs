//! Voters whose addresses are unknown, outdated or wrong.

use super::{make_leader, run_until_success};
use crate::common::{
    FailureDetection, TestError, TestResult, WAIT_TIMEOUT, call, fixed_voter, fixed_voters, get,
    quorate, run, s, voter, voters, wait_for, wait_within,
};
use quorate_raft::Epoch;
use quorate_testbed::Voters;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use std::fs::{self, File};
use std::io::Read;

/// Sets `controller.quorum.voters` to `listed` on every node, and makes `servers` the bootstrap
/// servers.
fn configure(voters: &mut Voters, listed: &str, servers: &[i32]) -> TestResult {
    let servers: Vec<_> = servers.iter().map(|id| voters.peer_address(*id)).collect();
    let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
    for id in voters.ids().collect::<Vec<_>>() {
        voters.set(id, &format!("controller.quorum.voters={listed}\n{servers}"))?;
    }
    Ok(())
}

/// Starts three voters, with node 1 as the leader. After a restart, the nodes know the voter set
/// only from the log.
fn logged_voters(observers: u16, detection: FailureDetection) -> TestResult<Voters> {
    let mut voters = voters(3)
        .observers(observers)
        .failure_detection(detection)
        .start()?;
    voters.append("a line\n")?;
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    configure(&mut voters, "", &[1, 2, 3])?;
    make_leader(&voters, 1);
    Ok(voters)
}

/// Moves a node's controller listener to another loopback address at its next start.
fn move_away(voters: &mut Voters, id: i32) -> TestResult {
    let client = voters.address(id);
    let peer = voters.port(id) + 100;
    let listeners = format!("listeners=CLIENT://{client},CONTROLLER://127.0.0.1{id}:{peer}");
    Ok(voters.set(id, &listeners)?)
}

/// Restarts a node so that it advertises an unreachable controller address, and returns that
/// address.
fn advertise_wrongly(voters: &mut Voters, id: i32) -> Result<String, TestError> {
    let wrong = format!("127.0.0.1:{}", voters.free_port(id.try_into()?));
    voters.stop(id)?;
    voters.set(id, &format!("advertised.listeners=CONTROLLER://{wrong}"))?;
    voters.restart(id)?;
    Ok(wrong)
}

/// Returns whether a segment of node `id` contains `address` in the encoding of a voters record.
fn is_in_log(voters: &Voters, id: i32, address: &str) -> bool {
    let (host, port) = address.split_once(':').expect("an address");
    let port: u16 = port.parse().expect("a port");
    let wanted = [host.as_bytes(), &port.to_be_bytes()].concat();
    quorate_testbed::wait_for_placement(&voters.log_dir(id));
    let files = fs::read_dir(voters.log_dir(id)).expect("a log");
    let paths = files.map(|file| file.expect("a file").path());
    let mut segments = paths.filter(|path| path.extension().is_some_and(|it| it == "log"));
    segments.any(|path| {
        // The log is short, and the rest of the segment is preallocated space.
        let mut written = Vec::new();
        let read = File::open(path).and_then(|file| file.take(1 << 16).read_to_end(&mut written));
        read.is_ok() && written.windows(wanted.len()).any(|bytes| bytes == wanted)
    })
}

fn wait_for_problem(voters: &Voters, id: i32, words: &str) {
    wait_for(words, || {
        let ready = get(&voters.admin_address(id), "/readyz?verbose").ok()?;
        ready.body.contains(words).then_some(())
    });
}

#[test]
fn voters_that_all_change_address_elect_a_leader_and_store_the_new_addresses() -> TestResult {
    let mut voters = logged_voters(0, FailureDetection::Default)?;
    voters.stop_all()?;
    for id in 1..=3 {
        move_away(&mut voters, id)?;
    }
    // Nodes 2 and 3 find each other through node 1.
    configure(&mut voters, "", &[1])?;
    voters.start_all()?;
    for id in 1..=3 {
        wait_for("the log has the new address", || {
            is_in_log(&voters, 1, &voters.peer_address(id)).then_some(())
        });
    }
    Ok(())
}

#[test]
fn election_succeeds_if_a_lagging_voter_changes_address_while_the_leader_is_down() -> TestResult {
    let mut voters = logged_voters(0, FailureDetection::Default)?;
    voters.stop(3)?;
    voters.append("a line that 3 lacks\n")?;
    let epoch = make_leader(&voters, 1);
    voters.kill(1)?;
    move_away(&mut voters, 3)?;
    configure(&mut voters, "", &[1, 2, 3])?;
    voters.start(3)?;
    assert_eq!(voters.leader_after(epoch)?.leader_id, 2);
    Ok(())
}

#[test]
fn wrong_advertised_addresses_are_reported_and_not_written_to_the_log() -> TestResult {
    let mut voters = logged_voters(0, FailureDetection::Fixed)?;
    let wrong = [
        advertise_wrongly(&mut voters, 2)?,
        advertise_wrongly(&mut voters, 3)?,
    ];
    for (id, wrong) in (2..).zip(&wrong) {
        let words = format!("node {id} at {wrong}: the node advertises");
        wait_for_problem(&voters, id, &words);
    }
    let epoch = make_leader(&voters, 1);
    voters.kill(1)?;
    let leader = voters.leader_after(epoch)?.leader_id;
    voters.append("a line\n")?;
    assert!(is_in_log(&voters, leader, &voters.peer_address(2)));
    assert!(!wrong.iter().any(|wrong| is_in_log(&voters, leader, wrong)));
    Ok(())
}

#[test]
fn node_is_not_promoted_until_its_wrong_advertised_address_is_fixed() -> TestResult {
    let mut voters = logged_voters(1, FailureDetection::Fixed)?;
    let wrong = advertise_wrongly(&mut voters, 4)?;
    let reassign = ["quorum", "reassign", "--voters", "1,2,3,4"];
    run(voters.client(&reassign), "", WAIT_TIMEOUT).expect_success();
    let leader = voters.leader()?.leader_id;
    wait_for_problem(&voters, leader, &format!("node 4 at {wrong}"));
    assert_eq!(voters.leader()?.current_voters.len(), 3);
    voters.stop(4)?;
    voters.set(4, "advertised.listeners=")?;
    voters.start(4)?;
    wait_for("4 is a voter", || {
        (voters.try_leader()?.current_voters.len() == 4).then_some(())
    });
    assert!(!is_in_log(&voters, 1, &wrong));
    Ok(())
}

#[test]
fn observer_finds_the_new_leader_when_its_only_bootstrap_server_hangs() -> TestResult {
    let mut voters = logged_voters(1, FailureDetection::Default)?;
    configure(&mut voters, "", &[1])?;
    voters.stop(4)?;
    voters.restart(4)?;
    let epoch = make_leader(&voters, 1);
    voters.pause(1)?;
    voters.leader_after(epoch)?;
    Ok(voters.wait_until_caught_up(4)?)
}

#[test]
fn voters_listed_without_addresses_survive_losing_their_only_bootstrap_server() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .format()?;
    configure(&mut voters, "1,2,3", &[1])?;
    voters.start_all()?;
    voters.leader_after(Epoch(0))?;
    for (id, other) in [(2, 3), (3, 2)] {
        wait_for("a voter knows the address of the other", || {
            let status = get(&voters.admin_address(id), "/api/status").ok()?;
            let address = format!("\"{}\"", voters.peer_address(other));
            status.body.contains(&address).then_some(())
        });
    }
    let epoch = make_leader(&voters, 1);
    voters.kill(1)?;
    voters.leader_after(epoch)?;
    // Node 1 is its own only bootstrap server, so the other voters must contact it.
    voters.restart(1)?;
    run_until_success(&voters, &["quorum", "upgrade"]);
    let leader = voters.leader()?.leader_id;
    assert!((1..=3).all(|id| is_in_log(&voters, leader, &voters.peer_address(id))));
    Ok(())
}

#[test]
fn voter_ids_without_addresses_require_bootstrap_servers() -> TestResult {
    let mut voters = fixed_voter().configure()?;
    voters.set(1, "controller.quorum.voters=\nquorum.voters=1,2,3")?;
    let config = voters.config(1).to_string_lossy();
    let refused = quorate(&["format", "--config", &config], "", WAIT_TIMEOUT);
    let words = "controller.quorum.bootstrap.servers is missing";
    assert!(refused.stderr.contains(words), "{refused:?}");
    Ok(())
}

#[test]
fn using_a_client_listener_as_a_bootstrap_server_is_reported_as_a_problem() -> TestResult {
    let mut voters = voters(1).observers(1).configure()?;
    let client = voters.address(1);
    let servers = format!("controller.quorum.bootstrap.servers={client}");
    voters.set(2, &format!("controller.quorum.voters=\n{servers}"))?;
    voters.start(1)?;
    voters.start(2)?;
    let words = format!("a bootstrap server at {client}: this is a client listener");
    wait_for_problem(&voters, 2, &words);
    voters.wait_for_log(2, &[&words]);
    Ok(())
}

/// A wrong address would stay in the log when a second voter is added.
#[test]
fn sole_voter_logs_its_new_address_only_after_verifying_it() -> TestResult {
    let mut voters = voter().start()?;
    let wrong = advertise_wrongly(&mut voters, 1)?;
    wait_for_problem(&voters, 1, &format!("at {wrong}: the node advertises"));
    voters.append("a line\n")?;
    assert!(!is_in_log(&voters, 1, &wrong));
    voters.stop(1)?;
    move_away(&mut voters, 1)?;
    let right = voters.peer_address(1);
    voters.set(1, &format!("advertised.listeners=CONTROLLER://{right}"))?;
    voters.start(1)?;
    wait_for("the log has the new address", || {
        is_in_log(&voters, 1, &right).then_some(())
    });
    Ok(())
}

#[test]
fn leader_elected_right_after_a_restart_lists_all_nodes_in_describe_cluster() -> TestResult {
    let mut voters = voters(3).start()?;
    let id = voters.leader()?.leader_id % 3 + 1;
    voters.stop(id)?;
    voters.restart(id)?;
    make_leader(&voters, id);
    wait_within("all nodes in the response", s(20), || {
        let cluster: DescribeClusterResponse =
            call(voters.port(id), DescribeClusterRequest::default());
        (cluster.brokers.len() == 3).then_some(())
    });
    Ok(())
}
