//! Tests of `quorate start`, which both bootstraps a new quorum and restarts an existing node.

#![allow(clippy::disallowed_methods)] // two waits let timers of the nodes expire

use crate::common::{
    FIRST_OFFSET, FailureDetection, Started, TestResult, WAIT_TIMEOUT, assert_refused, contents,
    fixed_voters, run, s,
};
use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::thread;
use std::time::Duration;

/// A duration that covers an empty node's wait for an existing quorum and the election after it.
const BOOTSTRAP_TIME: Duration = s(5);

/// Twice the interval at which a node compares its voter list with the log.
const LIST_CHECK_TIME: Duration = s(1);

/// Starts three voters, and waits until all have finished bootstrap and stored the key `color`.
fn bootstrapped() -> TestResult<Started> {
    let mut nodes = Started::new(3)?;
    [2, 3, 1]
        .into_iter()
        .for_each(|id| nodes.start_new(id, &[]));
    nodes.put("color", "blue");
    nodes.wait_for_voters();
    (1..=3).for_each(|id| nodes.wait_for_bootstrap(id));
    Ok(nodes)
}

/// Asserts that none of these nodes wins an election, from its start until [`BOOTSTRAP_TIME`] has
/// passed.
fn assert_no_leader(nodes: &Started, ids: &[u16]) {
    for id in ids {
        nodes.wait_for_log(*id, "log opened");
    }
    // Elapsed time is the input here, because only a timeout could make these nodes campaign.
    thread::sleep(BOOTSTRAP_TIME);
    nodes.assert_running();
    for id in ids {
        let log = nodes.log(*id);
        assert!(!log.contains(HAS_WON), "{log}");
    }
}

const HAS_WON: &str = "a majority voted for this replica";

#[test]
fn quorum_bootstraps_only_with_all_voters_and_survives_restarts() -> TestResult {
    let mut nodes = Started::new(3)?;
    nodes.start(3);
    nodes.start(1);
    nodes.wait_for_log(1, &format!("waiting for {}: ", nodes.list(&[2])));
    assert_no_leader(&nodes, &[1, 3]);
    // The quorum does not exist yet, so a waiting node can safely lose its disk.
    nodes.empty(3);
    nodes.start(2);
    let offset = nodes.until_done(&["put", "color", "blue", "--if-absent"]);
    let offset: i64 = offset.trim_end().parse()?;
    // A busy machine can cause further elections, and each of them adds at most one record.
    nodes.wait_for(
        &format!("the elections that explain offset {offset}"),
        || {
            let wins: usize = (1..=3)
                .map(|id| nodes.log(id).matches(HAS_WON).count())
                .sum();
            (FIRST_OFFSET..FIRST_OFFSET + wins as i64)
                .contains(&offset)
                .then_some(())
        },
    );
    (1..=3).for_each(|id| nodes.wait_for_bootstrap(id));
    nodes.wait_for_voters();
    for id in 1..=3 {
        let path = nodes.dir(id).join("__cluster_metadata-0/quorum-state");
        nodes.wait_for("a quorum-state without the first voters", || {
            let state = fs::read_to_string(&path).ok()?;
            (!state.contains("currentVoters")).then_some(())
        });
    }

    (1..=3).for_each(|id| nodes.kill(id));
    nodes.start(2);
    nodes.start(3);
    assert_eq!(nodes.get("color"), "blue");
    // The check runs on a timer and is silent when it passes, so elapsed time is the input. The
    // commit needs node 2, which proves that its event loop ran after the timer expired.
    thread::sleep(LIST_CHECK_TIME);
    nodes.put("color", "green");
    nodes.stop(2);
    assert!(!nodes.log(2).contains("Correct the list"));
    Ok(())
}

#[test]
fn wiped_voter_stays_an_observer_until_reassigned() -> TestResult {
    let mut nodes = bootstrapped()?;
    nodes.kill(3);
    nodes.empty(1);
    assert_no_leader(&nodes, &[1]);
    assert!(!nodes.run_client(&["put", "color", "red"]).status.success());

    nodes.start(3);
    nodes.wait_for_log(1, "run: quorate quorum reassign --voters 1,2,3");
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    nodes.wait_for_voters();
    nodes.kill(2);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn wiped_majority_bootstraps_no_second_quorum_and_the_survivor_recovers() -> TestResult {
    let mut nodes = bootstrapped()?;
    nodes.pause(3);
    nodes.kill(2);
    nodes.empty(1);
    nodes.empty(2);
    assert_no_leader(&nodes, &[1, 2]);
    nodes.kill(3);
    assert_no_leader(&nodes, &[1, 2]);
    nodes.start(3);
    nodes.wait_for_log(1, "its quorum exists already");
    assert_no_leader(&nodes, &[1, 2, 3]);

    (1..=3).for_each(|id| nodes.kill(id));
    let dir = nodes.dir(3).display().to_string();
    let config = format!("{dir}/commands.properties");
    let recover = ["recover", "--yes", "--dir", &dir, "--config", &config];
    nodes.run_client(&recover).expect_success();
    (1..=3).for_each(|id| nodes.start(id));
    assert_eq!(nodes.get("color"), "blue");
    nodes.wait_for_log(3, "Keep the list if the others are to vote again");
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    nodes.wait_for_voters();
    nodes.kill(3);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn new_nodes_join_via_voters_or_join_flag_and_warn_of_a_stale_voter_list() -> TestResult {
    let mut nodes = bootstrapped()?;
    let first = nodes.voters.clone();
    let peer = nodes.peer(4);
    nodes.start_with(4, &["--join", &first, "--listen-peers", &peer]);
    let all = nodes.list(&[1, 2, 3, 4, 5]);
    nodes.start_with(5, &["--voters", &all]);
    for id in [4, 5] {
        nodes.wait_for_log(id, &format!("run: quorate quorum add-voter --id {id}"));
    }
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3,4,5", "--wait"]);
    nodes.wait_for_log(
        1,
        &format!("lists the voters {first}, but the log names {all}"),
    );
    nodes.kill(1);
    nodes.kill(2);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn voters_whose_addresses_all_change_find_each_other_by_the_new_list() -> TestResult {
    let mut nodes = bootstrapped()?;
    (1..=3).for_each(|id| nodes.kill(id));
    let moved = (1..=3).map(|id| format!("{id}@{}", nodes.peer(10 + id)));
    nodes.voters = Vec::from_iter(moved).join(",");
    (1..=3).for_each(|id| nodes.start(id));
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn differing_voter_lists_block_bootstrap_until_corrected() -> TestResult {
    let mut nodes = Started::new(3)?;
    let other_address = nodes.voters.replacen("1@127.0.0.1", "1@localhost", 1);
    for (wrong, words) in [
        (nodes.list(&[2, 3]), "lists the ids [2, 3]"),
        (nodes.list(&[3]), "lists the ids [3]"),
        (other_address, "its list of first voters differs"),
    ] {
        nodes.start(1);
        nodes.start(2);
        nodes.wait_for_log(1, "log opened");
        // After the first round, node 2 also sees node 3 with the previous wrong list.
        nodes.wait_for_log(2, "waiting for");
        nodes.start_with(3, &["--voters", &wrong]);
        nodes.wait_for_log(2, words);
        assert_no_leader(&nodes, &[1, 2, 3]);
    }
    nodes.start(3);
    nodes.put("color", "blue");
    Ok(())
}

#[test]
fn invalid_arguments_give_a_one_line_error_and_change_nothing() -> TestResult {
    let mut nodes = Started::new(1)?;
    let twice = format!("{},1@{}", nodes.voters, nodes.peer(2));
    let peer = nodes.peer(1);
    let file = nodes.dir(9);
    fs::write(&file, "listeners=SSL://:9092,CONTROLLER://:9093\n")?;
    let file = file.display().to_string();
    for (flags, words) in [
        (&["--voters", &twice][..], "voter 1 is listed twice"),
        (&["--voters", "a:9093"], "--voters is wrong"),
        (&["--id", "7"], "--voters has no entry 7@"),
        (&["--listen", &peer], "for clients and for peers"),
        (
            &["--join", &peer, "--listen-peers", &peer],
            "only this node",
        ),
        (&["--set", "log.max.byte=1"], "--set: unknown key"),
        (&["--set", "node.id=2"], "--id means node.id=1"),
        (
            &["--set", "quorum.founding=majority"],
            "quorum.founding=all",
        ),
        (&["--config", &file], "SSL://:9092"),
    ] {
        assert_refused(&nodes.expect_refused_start(1, flags), &[words]);
    }
    for address in [nodes.client(1), nodes.peer(1), nodes.admin(1)] {
        let _taken = TcpListener::bind(&address)?;
        assert_refused(
            &nodes.expect_refused_start(1, &[]),
            &["cannot listen on", &address],
        );
    }
    assert!(!nodes.dir(1).exists());

    nodes.start_new(1, &[]);
    nodes.put("color", "blue");
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["is in use by another process"],
    );
    nodes.kill(1);
    let dir = nodes.dir(1);
    let before = contents(&nodes.dir(1));
    let flags = [
        "--dir",
        &dir.to_string_lossy(),
        "--voters",
        &nodes.list(&[2]),
    ];
    assert_refused(
        &nodes.expect_refused_start(2, &flags),
        &["belongs to another node", "--id"],
    );
    assert!(contents(&dir) == before);
    Ok(())
}

#[test]
fn node_stops_if_its_directory_belongs_to_another_quorum() -> TestResult {
    let mut nodes = bootstrapped()?;
    nodes.kill(3);
    let other = nodes.dir(8).display().to_string();
    let alone = nodes.list(&[3]);
    let stray = alone.replace(&nodes.peer(3), &nodes.peer(8));
    nodes.start_new(3, &["--dir", &other, "--voters", &stray]);
    nodes.wait_for_log(3, "this node belongs to cluster");
    nodes.wait_for_bootstrap(8);
    nodes.kill(3);
    let before = contents(nodes.dir(8).as_path());
    let refused = nodes.expect_refused_start(3, &["--dir", &other]);
    assert_refused(&refused, &["another cluster", "--dir"]);
    assert!(contents(nodes.dir(8).as_path()) == before);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn stored_voter_set_overrides_a_configured_list_pointing_to_another_quorum() -> TestResult {
    let mut nodes = bootstrapped()?;
    let stray = nodes.list(&[8]);
    nodes.start_new(8, &["--voters", &stray]);
    nodes.wait_for_log(8, "this node belongs to cluster");
    nodes.wait_for_bootstrap(8);
    nodes.kill(3);
    let other = nodes.peer(8);
    let own = nodes.peer(3);
    nodes.start_with(3, &["--join", &other, "--listen-peers", &own]);
    nodes.wait_for_voters();
    nodes.kill(2);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

#[test]
fn host_name_that_resolves_to_another_node_gets_no_request() -> TestResult {
    let mut nodes = Started::new(3)?;
    let name = nodes.peer(1).replace("127.0.0.1", "localhost");
    let list = nodes.voters.replace(&nodes.peer(2), &name);
    nodes.start_with(1, &["--voters", &list]);
    nodes.wait_for_log(1, "its host name resolves to node 1");
    Ok(())
}

#[test]
fn set_flag_overrides_environment_which_overrides_the_file() -> TestResult {
    let mut nodes = Started::new(1)?;
    let file = nodes.dir(9);
    fs::write(&file, "quorum.topic.name=of-file\n")?;
    let config = ["--config", &file.to_string_lossy()].map(str::to_owned);
    for (variable, set, name) in [
        ("", "commit.slow.ms=0", "of-file"),
        ("of-variable", "commit.slow.ms=0", "of-variable"),
        ("of-variable", "quorum.topic.name=of-set", "of-set"),
    ] {
        let mut command = nodes.command(1, &[&config[0], &config[1], "--set", set]);
        command.env("QUORATE_QUORUM_TOPIC_NAME", variable);
        nodes.spawn(1, command);
        nodes.wait_for_log(1, "log opened");
        nodes.kill(1);
        assert!(nodes.dir(1).join(format!("{name}-0")).is_dir(), "{name}");
        fs::remove_dir_all(nodes.dir(1))?;
    }
    Ok(())
}

/// Switches a quorum from `quorate format` and `quorate server` to `quorate start`.
#[test]
fn start_command_keeps_static_voters_and_a_wiped_majority_does_not_bootstrap() -> TestResult {
    let mut old = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    old.append("hello\n")?;
    (1..=3).try_for_each(|id| old.wait_until_caught_up(id))?;
    old.stop_all()?;
    let mut nodes = Started::new(0)?;
    let start = |nodes: &mut Started, id: u16| {
        let mut command = Command::new(crate::common::QUORATE);
        command
            .args(["start", "--config"])
            .arg(old.config(id.into()));
        nodes.spawn(id, command);
    };
    let servers = format!("--bootstrap-server={}", old.bootstrap());
    start(&mut nodes, 1);
    start(&mut nodes, 2);
    assert!(nodes.until_done(&["tail", &servers]).contains("hello"));
    let policy = nodes.until_done(&["quorum", "policy", &servers]);
    assert!(policy.contains("conditions=off"), "{policy}");
    let added = nodes.run_client(&["quorum", "remove-voter", "--id", "3", &servers]);
    assert!(added.stderr.contains("quorate quorum upgrade"), "{added:?}");

    for id in [1, 2] {
        nodes.kill(id);
    }
    for id in [1, 2] {
        fs::remove_dir_all(old.data_dir(id.into()))?;
        start(&mut nodes, id);
    }
    assert_no_leader(&nodes, &[1, 2]);
    start(&mut nodes, 3);
    nodes.wait_for_log(1, "its quorum exists already");
    assert_no_leader(&nodes, &[1, 2, 3]);
    Ok(())
}

/// Restores a machine image that was taken while its node was waiting for bootstrap.
#[test]
fn directory_copied_before_bootstrap_does_not_vote() -> TestResult {
    let mut nodes = Started::new(3)?;
    nodes.start(2);
    nodes.wait_for_log(2, "waiting for");
    nodes.kill(2);
    let image = nodes.dir(2).with_extension("image");
    let mut copy = Command::new("cp");
    copy.arg("-a").args([&nodes.dir(2), &image]);
    run(copy, "", WAIT_TIMEOUT).expect_success();
    (1..=3).for_each(|id| nodes.start(id));
    nodes.put("color", "blue");
    nodes.wait_for_voters();
    (1..=3).for_each(|id| nodes.wait_for_bootstrap(id));
    nodes.kill(3);
    nodes.put("color", "green");
    [1, 2].into_iter().for_each(|id| nodes.kill(id));
    fs::remove_dir_all(nodes.dir(2))?;
    fs::rename(image, nodes.dir(2))?;
    [2, 3].into_iter().for_each(|id| nodes.start(id));
    assert_no_leader(&nodes, &[2, 3]);
    nodes.start(1);
    assert_eq!(nodes.get("color"), "green");
    Ok(())
}

#[test]
fn different_quorum_name_blocks_a_new_node_and_only_warns_a_member() -> TestResult {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &["--set", "quorum.name=production"]);
    nodes.wait_for_bootstrap(1);
    nodes.put("color", "blue");
    let first = nodes.peer(1);
    let own = nodes.peer(2);
    let join = ["--join", &first, "--listen-peers", &own];
    nodes.start_with(2, &[&join[..], &["--set", "quorum.name=staging"]].concat());
    nodes.wait_for_log(2, "another name");
    nodes.kill(1);
    nodes.start_with(1, &["--set", "quorum.name=staging"]);
    nodes.wait_for_log(1, "belongs to a quorum with another name than");
    Ok(())
}
