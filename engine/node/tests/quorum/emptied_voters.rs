//! Tests that a voter with a new directory regains its vote by itself, and only when that is safe.

use crate::common::{Deadline, Started, TestResult, get, pause, s};
use serde_json::Value;
use std::fs;
use std::time::Duration;

/// The place, with its own directory and ports, of a process that has a voter's id by mistake.
const MISTYPED: u16 = 12;

/// The place of a new machine for voter 3.
const MOVED: u16 = 13;

/// Several times the silence after which a leader may replace a voter's directory.
const LONG_SILENCE: Duration = s(8);

fn quorum(count: u16) -> TestResult<Started> {
    let mut nodes = Started::new(count)?;
    (1..=count).for_each(|id| nodes.start_new(id, &[]));
    (1..=count).for_each(|id| nodes.wait_for_bootstrap(id));
    nodes.put("key", "first");
    nodes.wait_for_voters();
    Ok(nodes)
}

fn wait_until_ready(nodes: &Started, place: u16) {
    nodes.wait_for(&format!("node {place} is ready"), || {
        let response = get(&nodes.admin(place), "/readyz").ok()?;
        (response.status == 200).then_some(())
    });
}

/// Checks that the `directory` of voter `id` stays in place through a long silence.
fn assert_not_replaced(nodes: &Started, id: u16, directory: &Value) {
    let silence = Deadline::after(LONG_SILENCE);
    while silence.is_in_future() {
        assert_eq!(voting_directory(nodes, id), *directory);
        pause(Duration::from_millis(50));
    }
}

fn voting_directory(nodes: &Started, id: u16) -> Value {
    let described = nodes.describe();
    let voters = described["voters"].as_array().expect("a list");
    let voter = voters.iter().find(|voter| voter["id"] == id);
    let directory = voter.expect("a voter")["directory_id"].clone();
    assert!(directory.is_string(), "{described}");
    directory
}

#[test]
fn each_voter_may_be_emptied_as_soon_as_the_previous_one_is_ready() -> TestResult {
    let mut nodes = quorum(3)?;
    for id in [1, 2, 3, 1] {
        nodes.empty(id);
        wait_until_ready(&nodes, id);
    }
    nodes.kill(2);
    assert_eq!(nodes.get("key"), "first");
    nodes.put("key", "last");
    Ok(())
}

#[test]
fn emptied_voter_is_not_reported_as_an_observer_once_it_votes() -> TestResult {
    let mut nodes = quorum(3)?;
    for id in 1..=3 {
        nodes.empty(id);
        wait_until_ready(&nodes, id);
        let described = nodes.describe().to_string();
        assert!(!described.contains("only observes"), "{described}");
        let own_checks = get(&nodes.admin(id), "/readyz?verbose")?.body;
        assert!(!own_checks.contains("only observes"), "{own_checks}");
    }
    Ok(())
}

#[test]
fn emptied_voter_that_spells_its_address_differently_is_ready_once_it_votes() -> TestResult {
    let mut nodes = quorum(3)?;
    let old = voting_directory(&nodes, 3);
    let own = nodes.peer(3);
    let respelt = own.replace("127.0.0.1", "localhost");
    nodes.voters = nodes.voters.replace(&own, &respelt);
    nodes.empty(3);
    wait_until_ready(&nodes, 3);
    nodes.kill(2);
    nodes.put("key", "last");
    assert_ne!(voting_directory(&nodes, 3), old);
    Ok(())
}

#[test]
fn observer_that_missed_a_replacement_and_new_host_names_catches_up() -> TestResult {
    let mut nodes = quorum(3)?;
    let [server, own] = [1, 4].map(|id| nodes.peer(id));
    let flags = ["--join", &server, "--listen-peers", &own];
    nodes.start_with(4, &flags);
    wait_until_ready(&nodes, 4);
    nodes.stop(4);
    nodes.empty(3);
    wait_until_ready(&nodes, 3);
    nodes.voters = nodes.voters.replace("127.0.0.1", "localhost");
    for id in 1..=3 {
        nodes.stop(id);
        nodes.start(id);
        wait_until_ready(&nodes, id);
    }
    for id in 1..=3 {
        nodes.wait_for("the new addresses", || {
            let status = get(&nodes.admin(id), "/api/status").ok()?.body;
            let has_name =
                |voter| status.contains(&nodes.peer(voter).replace("127.0.0.1", "localhost"));
            (1..=3).all(has_name).then_some(())
        });
    }
    nodes.put("key", "last");
    nodes.wait_for_voters();
    nodes.start_with(4, &flags);
    wait_until_ready(&nodes, 4);
    Ok(())
}

/// Starts a new directory for voter 3 at a new address, which its list of voters has too.
fn start_third_voter_elsewhere(nodes: &mut Started) {
    let listed = nodes.voters.replace(&nodes.peer(3), &nodes.peer(MOVED));
    nodes.start_with(MOVED, &["--id", "3", "--voters", &listed]);
}

fn wait_until_unready_for_its_vote(nodes: &Started, place: u16) {
    nodes.wait_for("the reason", || {
        let response = get(&nodes.admin(place), "/readyz?verbose").ok()?;
        (response.status == 503 && response.body.contains("[-]vote")).then_some(())
    });
}

#[test]
fn emptied_voter_at_a_new_address_is_unready_until_it_is_reassigned() -> TestResult {
    let mut nodes = quorum(3)?;
    let old = voting_directory(&nodes, 3);
    nodes.kill(3);
    start_third_voter_elsewhere(&mut nodes);
    wait_until_unready_for_its_vote(&nodes, MOVED);
    assert_not_replaced(&nodes, 3, &old);
    assert_eq!(get(&nodes.admin(MOVED), "/readyz")?.status, 503);
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    wait_until_ready(&nodes, MOVED);
    nodes.kill(1);
    nodes.put("key", "last");
    Ok(())
}

#[test]
fn node_with_a_voters_id_is_ready_if_that_voter_runs_or_it_has_only_joined() -> TestResult {
    let mut nodes = quorum(3)?;
    nodes.until_done(&["quorum", "transfer", "--to", "1"]);
    start_third_voter_elsewhere(&mut nodes);
    wait_until_ready(&nodes, MOVED);
    nodes.kill(3);
    wait_until_unready_for_its_vote(&nodes, MOVED);

    nodes.kill(MOVED);
    let [server, own] = [1, MISTYPED].map(|place| nodes.peer(place));
    let flags = ["--id", "3", "--join", &server, "--listen-peers", &own];
    nodes.start_with(MISTYPED, &flags);
    wait_until_ready(&nodes, MISTYPED);
    Ok(())
}

#[test]
fn reassignment_to_a_stopped_observer_ends_with_its_successor_as_a_voter() -> TestResult {
    let mut nodes = quorum(3)?;
    let [server, own] = [1, 4].map(|id| nodes.peer(id));
    let flags = ["--join", &server, "--listen-peers", &own];
    nodes.start_with(4, &flags);
    wait_until_ready(&nodes, 4);
    nodes.kill(4);
    fs::remove_dir_all(nodes.dir(4))?;
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3,4"]);
    nodes.start_with(4, &flags);
    nodes.wait_for("four voters", || {
        (nodes.describe()["voters"].as_array()?.len() == 4).then_some(())
    });
    nodes.kill(1);
    nodes.put("key", "last");
    Ok(())
}

#[test]
fn emptied_leader_counts_no_conflict_after_all_nodes_restart() -> TestResult {
    let mut nodes = quorum(3)?;
    nodes.until_done(&["quorum", "transfer", "--to", "1"]);
    nodes.wait_for_voters();
    (1..=3).for_each(|id| nodes.kill(id));
    nodes.empty(1);
    (2..=3).for_each(|id| nodes.start(id));
    wait_until_ready(&nodes, 1);
    let metrics = get(&nodes.admin(1), "/metrics")?.body;
    assert!(metrics.contains("\nquorate_conflicts_total 0\n"));
    Ok(())
}

#[test]
fn emptied_voter_alone_is_unready_while_another_voter_is_down() -> TestResult {
    let mut nodes = quorum(5)?;
    let old = voting_directory(&nodes, 4);
    let [server, own] = [1, 6].map(|id| nodes.peer(id));
    nodes.start_with(6, &["--join", &server, "--listen-peers", &own]);
    nodes.kill(5);
    nodes.empty(4);
    wait_until_unready_for_its_vote(&nodes, 4);
    assert_not_replaced(&nodes, 4, &old);
    for id in [1, 2, 3, 6] {
        wait_until_ready(&nodes, id);
    }

    // An operator who knows that the old directory is lost need not wait for the other voter.
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3,4,5", "--wait"]);
    wait_until_ready(&nodes, 4);
    assert_ne!(voting_directory(&nodes, 4), old);
    Ok(())
}

#[test]
fn node_with_a_mistyped_id_does_not_replace_a_rebooting_voter() -> TestResult {
    let mut nodes = quorum(3)?;
    let old = voting_directory(&nodes, 2);
    let [server, own] = [1, MISTYPED].map(|place| nodes.peer(place));
    let listed = nodes.voters.clone();
    // With the list of voters, the node advertises the address of the real voter.
    for quorum_flag in [["--join", &server], ["--voters", &listed]] {
        nodes.kill(2);
        let flags = [quorum_flag, ["--id", "2"], ["--listen-peers", &own]];
        nodes.start_with(MISTYPED, flags.as_flattened());
        nodes.wait_for_bootstrap(MISTYPED);
        assert_not_replaced(&nodes, 2, &old);
        nodes.kill(MISTYPED);
        fs::remove_dir_all(nodes.dir(MISTYPED))?;
        nodes.start(2);
        wait_until_ready(&nodes, 2);
    }
    nodes.kill(1);
    nodes.put("key", "last");
    Ok(())
}

#[test]
fn volume_that_was_not_mounted_regains_the_vote_when_it_returns() -> TestResult {
    let mut nodes = quorum(3)?;
    let old = voting_directory(&nodes, 2);
    let (mount_point, volume) = (nodes.dir(2), nodes.dir(2).with_extension("volume"));
    nodes.kill(2);
    fs::rename(&mount_point, &volume)?;
    nodes.start(2);
    wait_until_ready(&nodes, 2);
    assert_ne!(voting_directory(&nodes, 2), old);
    nodes.put("key", "without the volume");

    nodes.kill(2);
    fs::remove_dir_all(&mount_point)?;
    fs::rename(&volume, &mount_point)?;
    nodes.start(2);
    wait_until_ready(&nodes, 2);
    nodes.kill(1);
    assert_eq!(nodes.get("key"), "without the volume");
    assert_eq!(voting_directory(&nodes, 2), old);
    Ok(())
}

#[test]
fn survivor_of_two_emptied_voters_does_not_advise_to_start_them() -> TestResult {
    let mut nodes = quorum(3)?;
    (1..=2).for_each(|id| nodes.kill(id));
    for id in 1..=2 {
        fs::remove_dir_all(nodes.dir(id))?;
        nodes.start(id);
    }
    let checks = nodes.wait_for("the survivor names both directories", || {
        let checks = get(&nodes.admin(3), "/readyz?verbose").ok()?.body;
        checks
            .contains("directory of node 1 and node 2")
            .then_some(checks)
    });
    assert!(!checks.contains("Start node"), "{checks}");
    Ok(())
}
