//! Tests that a formatted node refuses to start if it has lost its identity, its vote or its log.
//!
//! The error names the affected file. A refused start changes nothing on disk, so the operator can
//! still put back what was lost.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::copy_files;
use crate::common::{
    FailureDetection, TestResult, assert_refused, contents, fixed_voter, fixed_voters, format,
    pause, read_all, server, voters, wait_for,
};
use quorate_testbed::{CLUSTER_ID, Voters};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Returns a single voter that has committed this number of records and has then been killed.
fn killed_voter(records: usize) -> TestResult<Voters> {
    let mut voter = fixed_voter().start()?;
    if records > 0 {
        voter.append(&"a record\n".repeat(records))?;
        quorate_testbed::wait_for_placement(&voter.log_dir(1));
    }
    voter.kill(1)?;
    Ok(voter)
}

/// Asserts that the node refuses to start with an error that contains `words`, and changes no file.
fn assert_start_refused(voter: &Voters, words: &[&str]) {
    let before = contents(&voter.data_dir(1));
    assert_refused(&server(voter.config(1)), words);
    assert_eq!(contents(&voter.data_dir(1)), before, "{words:?}");
}

/// A wiped voter has lost its votes and its records, so it must not start as a new node, even if a
/// majority was wiped.
#[test]
fn wiped_voters_do_not_start_and_elect_nobody() -> TestResult {
    let mut voters = fixed_voters(3).start()?;
    voters.append("kept\n")?;
    let leader = voters.leader()?.leader_id;
    voters.kill_all(&[1, 2, 3])?;
    for id in voters.others(leader) {
        let dir = voters.data_dir(id);
        fs::remove_dir_all(voters.log_dir(id))?;
        fs::remove_file(dir.join("meta.properties"))?;
        let refused = server(voters.config(id));
        assert_refused(&refused, &["is not formatted", &dir.to_string_lossy()]);
        assert!(!voters.log_dir(id).exists());
    }
    Ok(())
}

#[test]
fn missing_data_directory_is_not_created() -> TestResult {
    let voter = fixed_voter().configure()?;
    let dir = voter.data_dir(1);
    let words = ["is not formatted", &dir.to_string_lossy()];
    assert_refused(&server(voter.config(1)), &words);
    assert!(!dir.exists());
    // An empty mount point looks the same.
    fs::create_dir(&dir)?;
    assert_start_refused(&voter, &["is not formatted", "mounted"]);
    Ok(())
}

/// The existence of `meta.properties` proves that the directory once had a log.
#[test]
fn start_without_the_log_or_its_segments_is_refused() -> TestResult {
    let voter = killed_voter(3)?;
    let log = voter.log_dir(1);
    let away = voter.data_dir(1).with_extension("away");
    fs::rename(&log, &away)?;
    assert_start_refused(&voter, &["its log is missing"]);

    // Restore the log directory, but delete its segments.
    fs::rename(&away, &log)?;
    for entry in fs::read_dir(&log)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            fs::remove_file(path)?;
        }
    }
    assert_start_refused(&voter, &["has no segment"]);
    Ok(())
}

/// The vote file is what keeps a voter from voting twice in an epoch.
///
/// Conformance 15.
#[test]
fn start_with_a_missing_or_damaged_quorum_state_is_refused() -> TestResult {
    for records in [0, 3] {
        let mut voter = killed_voter(records)?;
        let file = voter.log_dir(1).join("quorum-state");
        let good = fs::read(&file)?;
        let path = file.to_string_lossy();
        fs::remove_file(&file)?;
        assert_start_refused(&voter, &[&path, "is missing"]);
        for bad in [
            &b""[..],
            &good[..good.len() / 2],
            b"\0\0\0\0\0\0\0\0",
            b"{\"data_version\":99}",
        ] {
            fs::write(&file, bad)?;
            assert_start_refused(&voter, &[&path]);
        }
        let text = String::from_utf8(good)?;
        fs::write(&file, text.replacen("Epoch\":1", "Epoch\":3", 1))?;
        assert_start_refused(&voter, &[&path, "checksum"]);
        // The original content is accepted, even with an unknown key from a later release.
        let text = without_checksum(&text);
        let extended = text.replacen('{', "{\"aLaterKey\":[1,{}],", 1);
        fs::write(&file, extended)?;
        voter.start_all()?;
    }
    Ok(())
}

/// An outdated vote file has a lower epoch than the log.
#[test]
fn start_with_an_older_copy_of_quorum_state_is_refused() -> TestResult {
    let mut voter = killed_voter(1)?;
    let file = voter.log_dir(1).join("quorum-state");
    let old = fs::read(&file)?;
    voter.start_all()?;
    voter.kill(1)?;
    fs::write(&file, old)?;
    assert_start_refused(&voter, &["has records of epoch 2", "ends at epoch 1"]);
    Ok(())
}

/// Removes the checksum from a vote file, which gives the format of Kafka and of release 0.3.0.
fn without_checksum(text: &str) -> String {
    let (before, _) = text.rsplit_once(',').expect("a last key");
    format!("{before}}}")
}

/// A flipped bit in the vote file could produce an epoch that no other voter accepts.
#[test]
fn a_vote_file_with_an_epoch_far_ahead_of_the_log_is_refused() -> TestResult {
    let voter = killed_voter(1)?;
    let file = voter.log_dir(1).join("quorum-state");
    let text = without_checksum(&fs::read_to_string(&file)?);
    let leapt = text.replacen("\"leaderEpoch\":1", "\"leaderEpoch\":134217729", 1);
    assert_ne!(leapt, text);
    fs::write(&file, leapt)?;
    let words = ["quorum-state has epoch 134217729", "ends at epoch 1"];
    assert_start_refused(&voter, &words);
    Ok(())
}

/// A crash during startup or an election leaves an intact vote file, whose epoch never decreases.
#[test]
fn a_node_killed_at_any_moment_starts_again_in_a_later_epoch() -> TestResult {
    let mut voter = fixed_voter().format()?;
    let file = voter.log_dir(1).join("quorum-state");
    let mut last = 0;
    for round in 0..40_u64 {
        let begin = fs::metadata(&file).and_then(|meta| meta.modified()).ok();
        voter.start(1)?;
        if round % 2 == 0 {
            // The delay is the input, because it chooses the moment of the crash.
            pause(Duration::from_millis(round % 20));
        } else {
            // Crash right after the vote file was replaced.
            wait_for("an election", || {
                let now = fs::metadata(&file).and_then(|meta| meta.modified()).ok();
                (now != begin).then_some(())
            });
        }
        voter.kill(1)?;
        if let Ok(text) = fs::read_to_string(&file) {
            let state: Value = serde_json::from_str(&text).expect("a whole file");
            let epoch = state["leaderEpoch"].as_i64().expect("an epoch");
            assert!(epoch >= last, "epoch {epoch} after {last}");
            last = epoch;
        }
    }
    voter.start_all()?;
    voter.stop(1)?;
    // No partial state file may remain. The spare segment may be incomplete, and the file with the
    // log end offset always ends in `.tmp`.
    let left: Vec<_> = contents(&voter.data_dir(1))
        .into_iter()
        .map(|(path, _)| path.file_name().expect("a file").to_owned())
        .filter(|name| {
            let name = name.to_string_lossy();
            name.ends_with(".tmp") && name != "segment.spare.tmp" && name != "quorate-end.tmp"
        })
        .collect();
    assert!(left.is_empty(), "{left:?}");
    Ok(())
}

/// The error shows both the configured value and the stored value.
#[test]
fn config_that_contradicts_the_data_dir_fails_with_an_error_showing_both_values() -> TestResult {
    let mut voter = killed_voter(1)?;
    let text = fs::read_to_string(voter.config(1))?;
    let address = voter.peer_address(1);
    let voters = format!("controller.quorum.voters=1@{address}");
    let with = |from: &str, to: &str, words: &[&str]| {
        assert!(text.contains(from), "{from}");
        let changed = text.replace(from, to);
        fs::write(voter.config(1), changed).expect("a configuration");
        assert_start_refused(&voter, words);
    };
    let meta = voter.data_dir(1).join("meta.properties");

    let words = [&*meta.to_string_lossy(), "node.id=1", "node.id=7"];
    with("node.id=1", "node.id=7", &words);
    let state = voter.log_dir(1).join("quorum-state");
    let words = [
        &*state.to_string_lossy(),
        "stores voter ids [1]",
        "lists [1, 2, 3]",
    ];
    with(
        &voters,
        &format!("{voters},2@127.0.0.1:1,3@127.0.0.1:2"),
        &words,
    );
    with(
        "controller.listener.names=CONTROLLER",
        "controller.listener.names=CONTROLER",
        &["controller.listener.names", "CONTROLER"],
    );
    let ours = "AAAAAAAAAAAAAAAAAAAAAQ";
    let other = "BBBBBBBBBBBBBBBBBBBBBA";
    let topic = format!("node.id=1\nquorum.topic.id={other}");
    with("node.id=1", &topic, &["topic_id", other, ours]);
    with(
        "node.id=1",
        "node.id=1\nquorate.typo=1",
        &["quorate.typo", ":2"],
    );
    let listener = format!("CONTROLLER://{address}");
    with(&listener, "CONTROLLER://127.0.0.1:70000", &["70000", ":4"]);
    with(&format!("@{address}"), "@127.0.0.1:0", &[":0"]);
    let twice = format!("{voters},1@127.0.0.1:9");
    with(&voters, &twice, &["controller.quorum.voters", "1"]);

    // The original configuration still works, and trailing spaces are ignored.
    fs::write(voter.config(1), text.replace("node.id=1", "node.id=1  "))?;
    voter.start_all()?;
    let leader = voter.leader()?;
    let epoch = leader.leader_epoch.0;
    let end = leader.high_watermark.0;
    assert_eq!(
        (epoch, end),
        (2, 3),
        "a record and two LeaderChange records"
    );
    Ok(())
}

/// Without `controller.quorum.voters`, a node is an observer. A voter must not become one by
/// accident, because the quorum would lose its vote and the node would then accept any voter list.
#[test]
fn voter_restarted_without_its_voter_list_fails_and_keeps_the_stored_voter_set() -> TestResult {
    let mut voter = killed_voter(1)?;
    let text = fs::read_to_string(voter.config(1))?;
    let bootstrap = "controller.quorum.bootstrap.servers=127.0.0.1:1";
    voter.set(1, &format!("controller.quorum.voters=\n{bootstrap}"))?;
    let state = voter.log_dir(1).join("quorum-state");
    assert_start_refused(
        &voter,
        &[
            &state.to_string_lossy(),
            "stores voter ids [1]",
            "controller.quorum.voters is not set",
        ],
    );
    fs::write(voter.config(1), text)?;
    voter.start_all()?;
    Ok(())
}

/// The node uses a kernel file lock, so the content of the lock file is irrelevant.
#[test]
fn node_starts_whatever_its_lock_file_contains() -> TestResult {
    let mut voter = killed_voter(1)?;
    let lock = fs::read_dir(voter.data_dir(1))?
        .map(|entry| entry.expect("an entry").path())
        .find(|path| path.to_string_lossy().contains("lock"))
        .expect("a lock file");
    for content in [&b""[..], b"garbage", b"4194303\n"] {
        fs::write(&lock, content)?;
        voter.start_all()?;
        voter.kill(1)?;
    }
    fs::remove_file(&lock)?;
    voter.start_all()?;
    Ok(())
}

/// A reformatted voter fetches the whole log again, provided that a majority has survived.
#[test]
fn reformatted_voter_catches_up_from_an_intact_majority() -> TestResult {
    // The leader accepts the new directory once the old one has been silent for a fetch timeout.
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    voters.append("kept\n")?;
    let lost = 1 + voters.leader()?.leader_id % 3;
    voters.kill(lost)?;
    fs::remove_dir_all(voters.data_dir(lost))?;
    format(voters.config(lost), &["--cluster-id", CLUSTER_ID]).expect_success();
    voters.restart(lost)?;
    Ok(())
}

/// Every release must open the directories that release 0.1 left after a clean stop or a SIGKILL.
#[test]
fn directories_of_release_0_1_open_with_all_their_records() -> TestResult {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/release-0.1");
    for kind in ["clean", "killed"] {
        let mut voter = fixed_voter().configure()?;
        copy_files(&stored.join(kind), &voter.data_dir(1));
        voter.start_all()?;
        voter.append("new\n")?;
        let mut expected: Vec<String> = Vec::new();
        for run in 1..=2 {
            expected.extend((1..=500).map(|n| format!("{kind} run {run} record {n} ")));
        }
        expected.push("new".to_owned());
        let found = read_all(&voter.bootstrap());
        assert_eq!(found.len(), expected.len());
        for (record, expected) in found.iter().zip(&expected) {
            let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
            assert!(value.contains(expected.as_str()), "{expected:?}: {value:?}");
        }
    }
    Ok(())
}

/// The error names the file whose format version is unknown.
#[test]
fn files_of_a_later_release_are_refused_and_left_alone() -> TestResult {
    let voter = killed_voter(1)?;
    let data_dir = voter.data_dir(1);
    let log = voter.log_dir(1);
    let later = |path: &Path, from: &str, to: &str, words: &[&str]| {
        let good = fs::read_to_string(path).expect("a file");
        assert!(good.contains(from), "{good}");
        fs::write(path, good.replace(from, to)).expect("a file");
        assert_start_refused(&voter, words);
        fs::write(path, good).expect("a file");
    };
    later(
        &data_dir.join("meta.properties"),
        "version=1",
        "version=2",
        &["meta.properties", "version \"2\""],
    );
    later(
        &log.join("quorum-state"),
        "\"data_version\":0",
        "\"data_version\":2",
        &["quorum-state", "version 2"],
    );
    later(
        &log.join("partition.metadata"),
        "version: 0",
        "version: 1",
        &["partition.metadata", "version"],
    );
    let checkpoint = log.join("leader-epoch-checkpoint");
    let good = fs::read_to_string(&checkpoint).expect("a file");
    fs::write(&checkpoint, good.replacen('0', "1", 1)).expect("a file");
    assert_start_refused(&voter, &["leader-epoch-checkpoint", "version 1"]);
    fs::write(&checkpoint, good).expect("a file");

    let segment = log.join("00000000000000000000.log");
    let mut bytes = fs::read(&segment).expect("a segment");
    bytes[16] = 3;
    fs::write(&segment, &bytes).expect("a segment");
    assert_start_refused(&voter, &["00000000000000000000.log", "magic"]);
    Ok(())
}

/// Failure detection is off, so only the closed connection tells the leader that the old process
/// has ended, and that the new one is not a copy of it.
#[test]
fn a_follower_that_dies_between_two_fetches_rejoins_at_once() -> TestResult {
    let mut voters = voters(3).setting("fetch.pipeline.depth=1").start()?;
    let follower = voters.others(voters.leader()?.leader_id)[0];
    voters.pause(follower)?;
    voters.append("this record answers the last Fetch of the follower\n")?;
    voters.kill(follower)?;
    Ok(voters.restart(follower)?)
}
