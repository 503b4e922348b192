//! Runs the table "What a node does on a copy" of docs/identity.md, for one voter and for all.
//!
//! The harness numbers places, each with its own directory and addresses. Voter `id` begins at
//! place `id`, and its copies are at place `id + ELSEWHERE`.

use crate::common::{Started, TOPIC, TestResult, WAIT_TIMEOUT, get, quorate, run};
use quorate_testbed::Network;
use rustix::process::Signal;
use std::fs;
use std::net::{AddrParseError, SocketAddr};
use std::process::Command;

const ELSEWHERE: u16 = 10;
const ONE: &[u16] = &[2];
const ALL: &[u16] = &[1, 2, 3];

/// The name of a row in the manual, the routine that leads there, the voters that it applies to,
/// and the value that the quorum has afterwards. Each routine begins with `old` and writes `new`.
type Row = (
    &'static str,
    fn(&mut Started, &[u16]),
    &'static [u16],
    &'static str,
);

const TABLE: [Row; 11] = [
    ("the original", restart, ONE, "new"),
    ("the original", restart, ALL, "new"),
    ("moved", move_away, ONE, "new"),
    ("moved", move_away, ALL, "new"),
    ("copied file by file", restore_live_copy, ONE, "new"),
    ("copied file by file", restore_live_copy, ALL, "old"),
    ("outdated", roll_back, ONE, "new"),
    ("outdated", roll_back, ALL, "old"),
    ("cloned beside its original", clone, ONE, "new"),
    ("cloned beside its original", clone, ALL, "new"),
    ("left behind by a move", start_old_machine, ONE, "new"),
];

#[test]
fn each_copied_directory_scenario_behaves_as_documented() -> TestResult {
    let manual = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/identity.md"
    ))?;
    for (name, routine, ids, value) in TABLE {
        println!("{name}, for the voters {ids:?}");
        assert!(manual.contains(&format!("\n| {name}")));
        let mut nodes = quorum(ALL)?;
        routine(&mut nodes, ids);
        assert_eq!(nodes.get("key"), value);
        nodes.put("key", "last");
        nodes.wait_for_voters();
    }
    Ok(())
}

#[test]
fn cloned_directory_without_an_address_file_starts_only_after_recovery() -> TestResult {
    let mut nodes = quorum(ALL)?;
    copy_live(&nodes, 2);
    let dir = nodes.dir(2 + ELSEWHERE);
    fs::remove_file(dir.join("__cluster_metadata-0/quorate-address"))?;
    assert_refused(command_elsewhere(&nodes, 2, ALL), &nodes.peer(2));
    let config = dir.join("commands.properties").display().to_string();
    let dir = dir.display().to_string();
    let recover = [
        "recover",
        "--yes",
        "--dir",
        &dir,
        "--config",
        &config,
        "--assume-stopped",
    ];
    quorate(&recover, "", WAIT_TIMEOUT).expect_success();
    assert_serves_separately(&mut nodes, 2);
    Ok(())
}

#[test]
fn clone_of_a_sole_voter_starts_as_a_separate_quorum() -> TestResult {
    let mut nodes = quorum(&[1])?;
    copy_live(&nodes, 1);
    assert_serves_separately(&mut nodes, 1);
    Ok(())
}

#[test]
fn clone_of_an_observer_is_refused() -> TestResult {
    let mut nodes = quorum(&[1])?;
    let command = |nodes: &Started, place| {
        let [voter, own] = [1, place].map(|place| nodes.peer(place));
        nodes.command(
            place,
            &["--id", "2", "--join", &voter, "--listen-peers", &own],
        )
    };
    nodes.spawn(2, command(&nodes, 2));
    nodes.wait_for_bootstrap(2);
    copy_live(&nodes, 2);
    assert_refused(command(&nodes, 2 + ELSEWHERE), &nodes.peer(2));
    Ok(())
}

#[test]
fn clone_of_a_sole_voter_refuses_to_start_with_another_node_as_bootstrap_server() -> TestResult {
    let nodes = quorum(&[1])?;
    copy_live(&nodes, 1);
    let mut command = command_elsewhere(&nodes, 1, ALL);
    command.arg(format!(
        "--set=controller.quorum.bootstrap.servers={}",
        nodes.peer(2)
    ));
    assert_refused(command, &nodes.peer(1));
    Ok(())
}

#[test]
fn cloned_node_is_rejected_at_startup_even_if_the_original_changed_address() -> TestResult {
    let mut nodes = quorum(ALL)?;
    move_away(&mut nodes, ONE);
    let moved_to = nodes.peer(2 + ELSEWHERE);
    nodes.wait_for("the quorum uses the new address", || {
        let status = get(&nodes.admin(1), "/api/status").ok()?.body;
        status.contains(&moved_to).then_some(())
    });
    nodes.put("key", "moved");
    nodes.wait_for_voters();
    let voters = nodes.voters.replace(&nodes.peer(2), &nodes.peer(8));
    assert_refused(nodes.command(2, &["--voters", &voters]), &moved_to);
    Ok(())
}

#[test]
fn all_voters_can_change_address_while_another_quorum_uses_the_old_addresses() -> TestResult {
    let mut nodes = quorum(ALL)?;
    for &id in ALL {
        nodes.kill(id);
        fs::rename(nodes.dir(id), nodes.dir(id + ELSEWHERE))?;
    }
    ALL.iter().rev().for_each(|id| nodes.start_new(*id, &[]));
    ALL.iter().for_each(|id| nodes.wait_for_bootstrap(*id));
    for &id in ALL {
        nodes.spawn(id + ELSEWHERE, command_elsewhere(&nodes, id, ALL));
    }
    let moved = nodes.client(1 + ELSEWHERE);
    assert_eq!(
        nodes.until_done(&["get", "key", "--bootstrap-server", &moved]),
        "old"
    );
    Ok(())
}

#[test]
fn stale_copy_of_a_sole_voter_exits_if_the_since_expanded_quorum_has_a_leader() -> TestResult {
    // The copy meets a leader of its own epoch, of a later one and of an earlier one.
    for (elections, earlier_starts) in [(1, 0), (3, 0), (1, 3)] {
        let mut nodes = quorum(&[1])?;
        copy_live(&nodes, 1);
        for _ in 0..earlier_starts {
            assert_serves_separately(&mut nodes, 1);
        }
        join_two(&mut nodes);
        nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
        for successor in &["2", "3", "2"][..elections] {
            nodes.until_done(&["quorum", "transfer", "--to", successor]);
        }
        nodes.kill(1);
        nodes.put("key", "new");
        fs::remove_dir_all(nodes.dir(1))?;
        fs::rename(nodes.dir(1 + ELSEWHERE), nodes.dir(1))?;
        assert_refused(nodes.command(1, &[]), "added voters");
        assert_eq!(nodes.get("key"), "new");
    }
    Ok(())
}

#[test]
fn stale_copy_of_a_sole_voter_exits_without_truncating_newer_voters_logs() -> TestResult {
    for earlier_starts in [0, 3] {
        let mut nodes = quorum(&[1])?;
        copy_live(&nodes, 1);
        for _ in 0..earlier_starts {
            assert_serves_separately(&mut nodes, 1);
        }
        join_two(&mut nodes);
        nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
        nodes.put("key", "new");
        nodes.wait_for_voters();
        (1..=3).for_each(|id| nodes.kill(id));
        fs::remove_dir_all(nodes.dir(1))?;
        fs::rename(nodes.dir(1 + ELSEWHERE), nodes.dir(1))?;
        // One voter cannot elect a leader, so the copy is the only leader that it finds.
        join(&mut nodes, 2);
        assert_refused(nodes.command(1, &[]), "added voters");
        join(&mut nodes, 3);
        assert_eq!(nodes.get("key"), "new");
    }
    Ok(())
}

#[test]
fn clone_of_a_sole_voter_behind_a_nat_grows_without_calling_its_original() -> TestResult {
    let mut nodes = quorum(&[1])?;
    copy_live(&nodes, 1);
    nodes.put("key", "only in the original");

    // The other nodes reach the clone's advertised address, but the clone itself does not.
    let place = 1 + ELSEWHERE;
    let [inner, outer] = [place, place + 1].map(|place| nodes.peer(place));
    let nat = Network::default();
    nat.relay(port_of(&outer)?, 1, port_of(&inner)?)?;
    nat.cut_off(1, [1]);
    let voters = format!("1@{outer}");
    let flags = ["--id", "1", "--voters", &voters, "--listen-peers", &inner];
    nodes.start_with(place, &flags);
    let join_clone = |nodes: &mut Started, id| {
        let own = nodes.peer(id);
        nodes.start_with(id, &["--join", &outer, "--listen-peers", &own]);
    };
    (2..=3).for_each(|id| join_clone(&mut nodes, id));
    let server = format!("--bootstrap-server={}", nodes.client(place));
    nodes.until_done(&["quorum", "reassign", "--voters=1,2,3", "--wait", &server]);

    // A voter that starts first calls all addresses in its log.
    [2, 3, place].into_iter().for_each(|id| nodes.kill(id));
    join_clone(&mut nodes, 2);
    nodes.wait_for_log(2, "unreachable");
    assert!(!nodes.log(2).contains(&nodes.peer(1)));
    nodes.kill(2);
    nodes.stop(1);
    nodes.start(1);
    assert_eq!(nodes.get("key"), "only in the original");
    Ok(())
}

#[test]
fn grown_clone_does_not_disturb_its_original_if_its_addresses_lead_there() -> TestResult {
    for (originals, misled) in [(&ALL[..1], 1), (ALL, 1), (ALL, 2)] {
        let mut nodes = quorum(&[1])?;
        copy_live(&nodes, 1);
        if originals == ALL {
            join_two(&mut nodes);
            nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
        }
        let server_of = |place| format!("--bootstrap-server={}", nodes.client(place));
        let [original, clone] = [1, 3 + ELSEWHERE].map(server_of);
        let epoch = nodes.describe()["leader_epoch"].clone();
        assert!(epoch.is_number());

        // The clone gains voters of its own, and gets ahead of the original by several epochs.
        let first = nodes.peer(1 + ELSEWHERE);
        nodes.spawn(1 + ELSEWHERE, command_elsewhere(&nodes, 1, ALL));
        for id in [2, 3] {
            let own = nodes.peer(id + ELSEWHERE);
            let flags = ["--join", &first, "--listen-peers", &own];
            nodes.start_with(
                id + ELSEWHERE,
                &[&flags[..], &["--id", &id.to_string()]].concat(),
            );
        }
        nodes.until_done(&["quorum", "reassign", "--voters=1,2,3", "--wait", &clone]);
        for successor in [3, misled] {
            nodes.until_done(&["quorum", "transfer", &format!("--to={successor}"), &clone]);
        }

        // The address of the clone's leader now leads to the original voter with the same id.
        nodes.kill(misled + ELSEWHERE);
        let [stale, reached] = [misled + ELSEWHERE, misled].map(|place| nodes.peer(place));
        let [stale, reached] = [port_of(&stale)?, port_of(&reached)?];
        // The kernel closes the killed node's ring, and with it the listener, a little later.
        nodes.wait_for("the port of the killed node", || {
            Network::default().relay(stale, misled.into(), reached).ok()
        });
        nodes.wait_for_log(misled, "a clone of this quorum");
        nodes.until_done(&["put", "key", "in the clone", &clone]);
        nodes.until_done(&["put", "other", "in the original", &original]);
        assert_eq!(nodes.until_done(&["get", "key", &original]), "old");
        assert_eq!(nodes.until_done(&["list", "other", &clone]), "");
        let described = nodes.until_done(&["quorum", "describe", "--json", &original]);
        let described: serde_json::Value = serde_json::from_str(&described)?;
        assert_eq!(described["leader_epoch"], epoch);
    }
    Ok(())
}

#[test]
fn rollback_to_snapshots_from_around_an_election_loses_no_later_write() -> TestResult {
    let mut nodes = quorum(ALL)?;
    nodes.until_done(&["quorum", "transfer", "--to", "1"]);
    nodes.wait_for_voters();
    copy_live(&nodes, 1);
    copy_live(&nodes, 2);
    nodes.until_done(&["quorum", "transfer", "--to", "3"]);
    nodes.put("key", "rolled back");
    nodes.wait_for_voters();
    copy_live(&nodes, 3);
    for &id in ALL {
        nodes.kill(id);
    }
    for &id in ALL {
        fs::remove_dir_all(nodes.dir(id))?;
        fs::rename(nodes.dir(id + ELSEWHERE), nodes.dir(id))?;
    }

    // These two voters use the epoch of the third snapshot again.
    (1..=2).for_each(|id| nodes.start(id));
    let keys = Vec::from_iter((0..5).map(|number| format!("later/{number}")));
    keys.iter().for_each(|key| nodes.put(key, "kept"));
    nodes.start(3);
    let follows = nodes.wait_for("the late voter follows, or says why it cannot", || {
        let is_ready = get(&nodes.admin(3), "/readyz").ok()?.status == 200;
        (is_ready || nodes.log(3).contains("rolled back")).then_some(is_ready)
    });
    if !follows {
        nodes.empty(3);
    }
    nodes.until_done(&["quorum", "transfer", "--to", "3"]);
    for key in &keys {
        assert_eq!(nodes.get(key), "kept");
    }
    assert_eq!(nodes.get("key"), "old");
    Ok(())
}

#[test]
fn node_that_refuses_its_rolled_back_leader_is_alive_but_names_no_leader() -> TestResult {
    let mut nodes = quorum(ALL)?;
    copy_live(&nodes, 1);
    copy_live(&nodes, 2);
    nodes.until_done(&["quorum", "transfer", "--to", "3"]);
    nodes.put("key", "rolled back");
    nodes.wait_for_voters();
    (1..=2).for_each(|id| nodes.kill(id));
    nodes.stop(3);
    for id in 1..=2 {
        fs::remove_dir_all(nodes.dir(id))?;
        fs::rename(nodes.dir(id + ELSEWHERE), nodes.dir(id))?;
        nodes.start(id);
    }
    // The late voter must not be ahead in epochs, or it could win an election.
    for id in ["1", "2", "1", "2"] {
        nodes.until_done(&["quorum", "transfer", "--to", id]);
    }
    nodes.put("key", "kept");
    nodes.start(3);
    nodes.wait_for_log(3, "rolled back");
    let ready = get(&nodes.admin(3), "/readyz?verbose")?;
    assert_eq!(ready.status, 503);
    assert!(ready.body.contains("refuses the other"), "{}", ready.body);
    assert_eq!(get(&nodes.admin(3), "/livez")?.status, 200);
    let metrics = get(&nodes.admin(3), "/metrics")?.body;
    assert!(metrics.contains("raftmetrics_current_leader -1\n"));
    // A client that knows only this node learns the addresses of the others.
    let read = nodes.until_done(&["get", "key", "--bootstrap-server", &nodes.client(3)]);
    assert_eq!(read.trim_end(), "kept");
    Ok(())
}

#[test]
fn observer_that_is_pointed_back_at_the_original_stops_serving_the_copy() -> TestResult {
    const COPY: u16 = 1 + ELSEWHERE;
    let mut nodes = quorum(&[1])?;
    let join_at = |nodes: &mut Started, place| {
        let [voter, own] = [place, 2].map(|place| nodes.peer(place));
        nodes.start_with(2, &["--join", &voter, "--listen-peers", &own]);
    };
    let wait_until_it_serves = |nodes: &Started, value: &str| {
        let read = nodes.until_done(&["get", "key", "--bootstrap-server", &nodes.client(2)]);
        assert_eq!(read.trim_end(), value);
        nodes.wait_for("the observer is ready", || {
            (get(&nodes.admin(2), "/readyz").ok()?.status == 200).then_some(())
        });
    };
    join_at(&mut nodes, 1);
    wait_until_it_serves(&nodes, "old");
    nodes.stop(2);
    nodes.stop(1);
    run(copy_command(&nodes, 1), "", WAIT_TIMEOUT).expect_success();
    nodes.spawn(COPY, command_elsewhere(&nodes, 1, &[1]));
    join_at(&mut nodes, COPY);
    nodes.put("key", "staging");
    wait_until_it_serves(&nodes, "staging");
    nodes.wait_for("the observer's log lists the copy's address", || {
        (count_voters_records(&nodes, 2) > count_voters_records(&nodes, 1)).then_some(())
    });

    // Without the original, this is a voter that has moved, and an outdated `--join`.
    nodes.stop(2);
    join_at(&mut nodes, 1);
    wait_until_it_serves(&nodes, "staging");

    nodes.start(1);
    nodes.wait_for_log(2, "lead to another leader");
    assert_eq!(get(&nodes.admin(2), "/readyz")?.status, 503);
    nodes.stop(2);
    fs::remove_dir_all(nodes.dir(2))?;
    join_at(&mut nodes, 1);
    wait_until_it_serves(&nodes, "old");
    nodes.assert_running();
    Ok(())
}

#[test]
fn observer_that_joins_through_another_observer_follows_after_each_restart() -> TestResult {
    let mut nodes = quorum(&[1])?;
    join(&mut nodes, 2);
    let [other, own] = [2, 3].map(|place| nodes.peer(place));
    for _ in 0..3 {
        nodes.start_with(3, &["--join", &other, "--listen-peers", &own]);
        for _ in 0..2 {
            nodes.wait_for("the observer is ready", || {
                (get(&nodes.admin(3), "/readyz").ok()?.status == 200).then_some(())
            });
            nodes.stop(1);
            nodes.start(1);
            nodes.put("key", "new");
        }
        nodes.stop(3);
        assert!(!nodes.log(3).contains("lead to another leader"));
    }
    Ok(())
}

fn count_voters_records(nodes: &Started, place: u16) -> usize {
    let dir = nodes.dir(place).join(format!("{TOPIC}-0"));
    let dump = ["log", "dump", "--records", &dir.to_string_lossy()];
    quorate(&dump, "", WAIT_TIMEOUT)
        .stdout
        .matches("VOTERS")
        .count()
}

fn port_of(address: &str) -> Result<u16, AddrParseError> {
    address.parse().map(|parsed: SocketAddr| parsed.port())
}

fn join_two(nodes: &mut Started) {
    join(nodes, 2);
    join(nodes, 3);
}

fn join(nodes: &mut Started, id: u16) {
    let [voter, own] = [1, id].map(|place| nodes.peer(place));
    nodes.start_with(id, &["--join", &voter, "--listen-peers", &own]);
}

fn quorum(ids: &[u16]) -> TestResult<Started> {
    let mut nodes = Started::new(ids.len().try_into()?)?;
    ids.iter().rev().for_each(|id| nodes.start_new(*id, &[]));
    ids.iter().for_each(|id| nodes.wait_for_bootstrap(*id));
    nodes.put("key", "old");
    nodes.wait_for_voters();
    Ok(nodes)
}

fn restart(nodes: &mut Started, ids: &[u16]) {
    nodes.put("key", "new");
    ids.iter().for_each(|id| nodes.kill(*id));
    ids.iter().for_each(|id| nodes.start(*id));
}

fn move_away(nodes: &mut Started, ids: &[u16]) {
    nodes.put("key", "new");
    ids.iter().for_each(|id| nodes.kill(*id));
    for &id in ids {
        run(copy_command(nodes, id), "", WAIT_TIMEOUT).expect_success();
        nodes.spawn(id + ELSEWHERE, command_elsewhere(nodes, id, ids));
    }
}

fn restore_live_copy(nodes: &mut Started, ids: &[u16]) {
    ids.iter().for_each(|id| copy_live(nodes, *id));
    put_back(nodes, ids);
}

fn roll_back(nodes: &mut Started, ids: &[u16]) {
    for &id in ids {
        nodes.stop(id);
        run(copy_command(nodes, id), "", WAIT_TIMEOUT).expect_success();
        nodes.start(id);
    }
    put_back(nodes, ids);
}

fn put_back(nodes: &mut Started, ids: &[u16]) {
    nodes.put("key", "new");
    nodes.wait_for_voters();
    ids.iter().for_each(|id| nodes.kill(*id));
    // The newest copy starts first, as the manual asks. It would otherwise stay out.
    for &id in ids.iter().rev() {
        fs::remove_dir_all(nodes.dir(id)).expect("the original");
        fs::rename(nodes.dir(id + ELSEWHERE), nodes.dir(id)).expect("the copy");
        nodes.start(id);
    }
}

fn clone(nodes: &mut Started, ids: &[u16]) {
    ids.iter().for_each(|id| copy_live(nodes, *id));
    for &id in ids {
        assert_refused(command_elsewhere(nodes, id, ids), &nodes.peer(id));
        nodes.stop(id);
        assert_refused(command_elsewhere(nodes, id, ids), &nodes.peer(id));
        nodes.start(id);
        nodes.put("key", "new");
    }
}

fn start_old_machine(nodes: &mut Started, ids: &[u16]) {
    move_away(nodes, ids);
    for &id in ids {
        nodes.wait_for("the quorum uses the new address", || {
            let status = get(&nodes.admin(1), "/api/status").ok()?.body;
            status.contains(&nodes.peer(id + ELSEWHERE)).then_some(())
        });
        nodes.put("key", "new");
        nodes.wait_for_voters();
        assert_refused(nodes.command(id, &[]), "the leader accepted");
        nodes.kill(id + ELSEWHERE);
        assert_refused(nodes.command(id, &[]), "the leader accepted");
        nodes.spawn(id + ELSEWHERE, command_elsewhere(nodes, id, ids));
    }
}

fn copy_command(nodes: &Started, id: u16) -> Command {
    let mut copy = Command::new("cp");
    copy.arg("-a")
        .args([nodes.dir(id), nodes.dir(id + ELSEWHERE)]);
    copy
}

/// Copies the directory of a running node as of one instant, like a snapshot of its volume.
fn copy_live(nodes: &Started, id: u16) {
    let copy = copy_command(nodes, id);
    nodes.pause(id);
    run(copy, "", WAIT_TIMEOUT).expect_success();
    nodes.signal(id, Signal::CONT);
}

/// Returns the command for the copy of voter `id`, with new addresses for the voters `moved`.
fn command_elsewhere(nodes: &Started, id: u16, moved: &[u16]) -> Command {
    let mut voters = nodes.voters.clone();
    for id in moved {
        voters = voters.replace(&nodes.peer(*id), &nodes.peer(id + ELSEWHERE));
    }
    nodes.command(
        id + ELSEWHERE,
        &["--id", &id.to_string(), "--voters", &voters],
    )
}

#[track_caller]
fn assert_refused(command: Command, evidence: &str) {
    let finished = run(command, "", WAIT_TIMEOUT);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let is_refusal = |line: &str| line.contains("as a clone") && line.contains(evidence);
    assert!(finished.stderr.lines().any(is_refusal), "{finished:?}");
}

/// Starts the copy of voter `id`, and checks that a write to it does not reach the original.
fn assert_serves_separately(nodes: &mut Started, id: u16) {
    nodes.spawn(id + ELSEWHERE, command_elsewhere(nodes, id, ALL));
    let copy = nodes.client(id + ELSEWHERE);
    nodes.until_done(&["put", "key", "trial", "--bootstrap-server", &copy]);
    nodes.kill(id + ELSEWHERE);
    assert_eq!(nodes.get("key"), "old");
}
