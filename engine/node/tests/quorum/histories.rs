//! An operator wipes a voter's disk and repeats its original `format` command. No acknowledged
//! record is lost, and the nodes log the cause.

use super::run_until_success;
use crate::common::keys::set_policy;
use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, assert_refused, fault_voters, fixed_voter,
    fixed_voters, format, get, read_all, run, server, wait_for,
};
use quorate_storage::{FileDisk, read_history};
use quorate_testbed::{CLUSTER_ID, Voters};
use std::error::Error;
use std::fs;

/// Configures three unformatted nodes that find each other through bootstrap servers.
fn unformatted() -> Result<Voters, Box<dyn Error>> {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .configure()?;
    replace_voters_by_bootstrap_servers(&mut voters)?;
    Ok(voters)
}

/// Configures three nodes to learn the voters from the log or from each other.
pub fn replace_voters_by_bootstrap_servers(voters: &mut Voters) -> Result<(), Box<dyn Error>> {
    let servers: Vec<_> = voters.ids().map(|id| voters.peer_address(id)).collect();
    let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
    for id in 1..=3 {
        voters.set(id, &format!("controller.quorum.voters=\n{servers}"))?;
    }
    Ok(())
}

pub fn format_anew(voters: &Voters, id: i32, options: &[&str]) {
    let _ = fs::remove_dir_all(voters.data_dir(id));
    let options = [&["--cluster-id", CLUSTER_ID], options].concat();
    format(voters.config(id), &options).expect_success();
}

fn lines(count: usize) -> String {
    "kept\n".repeat(count)
}

/// Waits until a node has stored a history id, and returns that id.
pub fn stored_history(voters: &Voters, id: i32) -> u64 {
    wait_for(&format!("node {id} stores a history"), || {
        let stored = read_history(&FileDisk, &voters.log_dir(id)).ok()?;
        Some(stored.history_id.id).filter(|id| *id != 0)
    })
}

#[test]
fn voters_do_not_follow_a_reformatted_initial_voter() -> TestResult {
    let mut voters = unformatted()?;
    format_anew(&voters, 1, &["--standalone"]);
    format_anew(&voters, 2, &[]);
    format_anew(&voters, 3, &[]);
    voters.start_all()?;
    voters.wait_until_caught_up(2)?;
    voters.wait_until_caught_up(3)?;
    let grow = voters.client(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    run(grow, "", WAIT_TIMEOUT).expect_success();
    voters.append(&lines(60))?;
    let old = stored_history(&voters, 1);
    assert_eq!([2, 3].map(|id| stored_history(&voters, id)), [old; 2]);
    voters.kill_all(&[1, 2, 3])?;

    // The new log has the same epoch as the old one, and reaches beyond its end.
    format_anew(&voters, 1, &["--standalone"]);
    voters.start(1)?;
    voters.append(&"other\n".repeat(200))?;
    let new = stored_history(&voters, 1);
    voters.start(2)?;
    voters.start(3)?;
    let old = format!("{old:016x}");
    let new = format!("{new:016x}");
    for id in 1..=3 {
        voters.wait_for_log(id, &["another history", &old, &new, "as new nodes"]);
    }
    let problems = wait_for("node 1 gives way to its former peers", || {
        let ready = get(&voters.admin_address(1), "/readyz?verbose").ok()?;
        (ready.status == 503).then_some(ready.body)
    });
    assert!(problems.contains("another history"), "{problems}");
    voters.kill(1)?;
    let records = read_all(&voters.bootstrap());
    assert_eq!(records.len(), 60);

    // After joining as a new node, node 1 adopts the original history.
    format_anew(&voters, 1, &[]);
    voters.start(1)?;
    assert_eq!(format!("{:016x}", stored_history(&voters, 1)), old);
    Ok(())
}

#[test]
fn voter_reformatted_with_a_new_cluster_id_resigns_and_the_mismatch_is_logged() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    voters.append(&lines(10))?;
    voters.kill(1)?;
    let servers = format!(
        "controller.quorum.bootstrap.servers={}",
        voters.peer_address(2)
    );
    voters.set(1, &format!("controller.quorum.voters=\n{servers}"))?;
    fs::remove_dir_all(voters.data_dir(1))?;
    format(voters.config(1), &["--standalone"]).expect_success();
    voters.start(1)?;
    voters.wait_for_log(1, &["Resigned", "count this node among them"]);
    voters.wait_for_log(1, &["refused: node", "another cluster"]);
    assert_eq!(get(&voters.admin_address(1), "/readyz")?.status, 503);
    wait_for("an intact voter names node 1", || {
        let logs = voters.log(2) + &voters.log(3);
        logs.contains("refused: node 1").then_some(())
    });
    Ok(())
}

#[test]
fn wiped_voter_reusing_its_directory_id_cannot_elect_a_lagging_voter() -> TestResult {
    let mut voters = unformatted()?;
    let voter = |id| format!("{id}@{}:AAAAAAAAAAAAAAAAAAA{id}AA", voters.peer_address(id));
    let initial = [1, 2, 3].map(voter).join(",");
    let first_command = ["--initial-controllers", initial.as_str()];
    for id in 1..=3 {
        format_anew(&voters, id, &first_command);
    }
    voters.start_all()?;
    voters.append(&lines(10))?;
    let leader = voters.leader()?.leader_id;
    let [emptied, lagging] = voters.others(leader)[..] else {
        unreachable!("three voters")
    };
    wait_for("the lagging voter knows both others", || {
        let known = fs::read_to_string(voters.log_dir(lagging).join("quorate-voters")).ok()?;
        (known.matches("\"start\"").count() == 2).then_some(())
    });
    voters.stop(lagging)?;
    voters.append(&lines(50))?;
    voters.kill_all(&[leader, emptied])?;
    format_anew(&voters, emptied, &first_command);
    voters.start(emptied)?;
    voters.start(lagging)?;
    voters.wait_for_log(lagging, &["was emptied", "Start all other voters"]);
    assert!(voters.try_leader().is_none());

    voters.start(leader)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 60);
    // The new directory replaces the old one, and then counts towards the majority.
    voters.wait_until_caught_up(emptied)?;
    voters.kill(lagging)?;
    Ok(voters.append("after\n")?)
}

#[test]
fn corrupt_history_file_prevents_startup_until_it_is_removed() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let history = stored_history(&voters, 2);
    voters.stop(2)?;
    let file = voters.log_dir(2).join("quorate-history");
    fs::write(&file, "1 damaged\n")?;
    assert_refused(
        &run(voters.node_command(2), "", WAIT_TIMEOUT),
        &["quorate-history", "Remove"],
    );
    fs::remove_file(file)?;
    voters.restart(2)?;
    assert_eq!(stored_history(&voters, 2), history);
    Ok(())
}

#[test]
fn startup_rejects_a_foreign_snapshot_and_reads_the_history_id_from_a_local_one() -> TestResult {
    let [mut own, mut other] = [fixed_voter().start()?, fixed_voter().start()?];
    let snapshots = [&own, &other].map(|one| {
        run_until_success(one, &["quorum", "upgrade"]);
        set_policy(one, &["cleanup.policy=compact", "delete.retention.ms=0"]).expect_success();
        wait_for("a snapshot", || {
            run(one.client(&["append", "--key", "k"]), "v\n", WAIT_TIMEOUT).expect_success();
            let names = one.log_dir(1).read_dir().ok()?.flatten();
            names
                .map(|entry| entry.path())
                .find(|path| path.extension() == Some("checkpoint".as_ref()))
        })
    });
    let history = stored_history(&own, 1);
    own.stop(1)?;
    fs::remove_file(own.log_dir(1).join("quorate-history"))?;
    own.restart(1)?;
    assert_eq!(stored_history(&own, 1), history);
    own.stop(1)?;
    other.stop(1)?;
    let mut files = other
        .log_dir(1)
        .read_dir()?
        .flatten()
        .map(|entry| entry.path());
    let stray = files.find(|path| path.extension() == snapshots[1].extension());
    let stray = stray.expect("a snapshot");
    fs::copy(
        &stray,
        own.log_dir(1).join(stray.file_name().expect("a name")),
    )?;
    assert_refused(
        &server(own.config(1)),
        &["another history", "Move the file"],
    );
    Ok(())
}
