//! Copied configurations, copied data directories and differing voter lists: no acknowledged record
//! is lost, and the log names both processes.

use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, directory_id, fixed_voters, format, run, s,
    voter_list, wait_for, wait_within,
};
use quorate_testbed::{CLUSTER_ID, Voters};
use std::fs;
use std::process::Command;

/// Wipes and formats the data directory of a node.
fn replace_disk(voters: &Voters, id: i32) -> TestResult {
    fs::remove_dir_all(voters.data_dir(id))?;
    format(voters.config(id), &["--cluster-id", CLUSTER_ID]).expect_success();
    Ok(())
}

fn three_voters_and_an_unstarted_node() -> TestResult<Voters> {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(1)
        .format()?;
    for id in 1..=3 {
        voters.start(id)?;
    }
    voters.wait_for_bootstrap()?;
    Ok(voters)
}

/// Node 4 runs with a copy of a voter's configuration, including its `node.id`.
#[test]
fn second_process_with_a_voters_config_does_not_count_toward_commits() -> TestResult {
    let mut voters = three_voters_and_an_unstarted_node()?;
    voters.append("first\n")?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    let leader = voters.leader()?.leader_id;
    let others: Vec<_> = (1..=3).filter(|id| *id != leader).collect();
    let voter = others[0];
    voters.set(4, &format!("node.id={voter}"))?;
    replace_disk(&voters, 4)?;
    for id in &others {
        voters.pause(*id)?;
    }
    voters.start(4)?;
    let reason = [
        "controller.quorum.voters lists node",
        "reach another process",
    ];
    voters.wait_for_log(4, &reason);
    let appended = run(
        voters.client(&["append"]),
        "never acknowledged\n",
        WAIT_TIMEOUT,
    );
    assert!(!appended.status.success(), "{appended:?}");
    let words = [
        format!("node.id {voter}"),
        directory_id(&voters.data_dir(4)),
        directory_id(&voters.data_dir(voter)),
        voters.peer_address(4),
        voters.peer_address(voter),
    ];
    voters.wait_for_log(leader, &words.each_ref().map(String::as_str));
    voters.kill_all(&[4, leader])?;
    for id in &others {
        voters.resume(*id)?;
    }
    let read = wait_for("the other two go on", || {
        let read = run(voters.client(&["tail", "--from", "0"]), "", WAIT_TIMEOUT);
        read.status.success().then_some(read.stdout)
    });
    assert!(read.contains("first"), "{read}");
    Ok(())
}

#[test]
fn process_with_a_copied_data_directory_is_refused_while_the_voter_lives() -> TestResult {
    let mut voters = three_voters_and_an_unstarted_node()?;
    let leader = voters.leader()?.leader_id;
    let voter = leader % 3 + 1;
    voters.wait_until_caught_up(voter)?;
    voters.stop(voter)?;
    let from = voters.data_dir(voter);
    let to = voters.data_dir(4);
    fs::remove_dir_all(&to)?;
    let copied = Command::new("cp").arg("-a").args([&from, &to]).status()?;
    assert!(copied.success());
    voters.set(4, &format!("node.id={voter}"))?;
    voters.restart(voter)?;
    voters.start(4)?;
    assert!(!voters.wait_for_end(4)?.success());
    voters.wait_for_log(4, &["as a clone", &voters.peer_address(voter)]);
    // Without a record of its old address, the clone learns from the leader what it is.
    for name in ["quorate-clone", "quorate-address"] {
        fs::remove_file(voters.log_dir(4).join(name))?;
    }
    voters.start(4)?;
    assert!(!voters.wait_for_end(4)?.success());
    voters.wait_for_log(4, &["as a clone", "the leader accepted"]);
    let words = [
        directory_id(&from),
        voters.peer_address(4),
        voters.peer_address(voter),
    ];
    voters.wait_for_log(leader, &words.each_ref().map(String::as_str));
    voters.append("beside the copy\n")?;
    voters.wait_until_caught_up(voter)?;
    Ok(())
}

/// Node 1 lists only itself, so it leads its own quorum. The other two reject it and elect a leader
/// without it.
#[test]
fn fresh_nodes_with_different_voter_lists_refuse_each_other() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .format()?;
    let alone = voter_list(&voters, &[1]);
    voters.set(1, &format!("controller.quorum.voters={alone}"))?;
    for id in 1..=3 {
        voters.start(id)?;
    }
    for id in [2, 3] {
        voters.wait_for_log(id, &["controller.quorum.voters", "[1]", "[1, 2, 3]"]);
    }
    let described = wait_for("nodes 2 and 3 elect a leader", || voters.describe(2));
    assert_ne!(described.leader_id, 1);
    Ok(())
}

/// Voter 3 has a different topic id, so it cannot join, and both sides log the reason.
#[test]
fn node_with_another_topic_id_is_reported() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .format()?;
    voters.set(3, "quorum.topic.id=AAAAAAAAAAAAAAAAAAAAAw")?;
    replace_disk(&voters, 3)?;
    // Voter 3 never finishes bootstrap, which `start_all` would wait for.
    for id in 1..=3 {
        voters.start(id)?;
    }
    let leader = voters.leader()?.leader_id;
    voters.wait_for_log(leader, &["refused: node 3", "quorum.topic.id"]);
    voters.wait_for_log(3, &[&format!("refused: node {leader}"), "quorum.topic.id"]);
    Ok(())
}

#[test]
fn voter_with_a_new_disk_rejoins_and_its_old_disk_is_then_rejected() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let leader = voters.leader()?.leader_id;
    let voter = leader % 3 + 1;
    voters.wait_until_caught_up(voter)?;
    voters.kill(voter)?;
    let data_dir = voters.data_dir(voter);
    let [old, new] = ["old", "new"].map(|name| data_dir.with_extension(name));
    fs::rename(&data_dir, &old)?;
    format(voters.config(voter), &["--cluster-id", CLUSTER_ID]).expect_success();
    voters.restart(voter)?;
    // After 30 s, the refusal would expire anyway.
    wait_within("nobody is refused any more", s(20), || {
        let described = run(voters.client(&["quorum", "describe"]), "", WAIT_TIMEOUT);
        let is_over = described.status.success() && !described.stdout.contains("refused");
        is_over.then_some(())
    });
    // When the old disk returns, the leader must reject it.
    voters.kill(voter)?;
    fs::rename(&data_dir, new)?;
    fs::rename(&old, &data_dir)?;
    voters.start(voter)?;
    let words = [format!("node.id {voter}"), directory_id(&data_dir)];
    voters.wait_for_log(leader, &words.each_ref().map(String::as_str));
    Ok(())
}
