//! Tests that `quorate recover` keeps every record in the given directories, and reports a complete
//! log only if those directories prove it.

use crate::common::{
    CommandResult, FailureDetection, QUORATE, TestResult, WAIT_TIMEOUT, assert_refused,
    commit_offset, committed_offset, contents, fixed_voter, fixed_voters, format, numbered_batch,
    quorate, read_all, run, server, voter, voters, wait_for,
};
use crate::quorum::restoring::{
    GAP, assert_all_read, compact_past, leader_client, lines, put, run_client, set_compact, upgrade,
};
use crate::quorum::transfer::ensure_leader;
use quorate_format::{LogIdentity, encode_log_identity};
use quorate_storage::{FileDisk, read_history};
use quorate_testbed::Voters;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::{fs, io};

const PROVEN: &str = "no committed record is missing";
const LOSS_WARNING: &str = "committed records may be missing";

fn arguments(voters: &Voters, ids: &[i32], more: &[&str]) -> Vec<String> {
    let dir = |id: &i32| {
        [
            "--dir".to_owned(),
            voters.data_dir(*id).display().to_string(),
        ]
    };
    let mut all = vec!["recover".to_owned()];
    all.extend(ids.iter().flat_map(dir));
    all.extend(more.iter().map(|word| (*word).to_owned()));
    all
}

fn recover(voters: &Voters, ids: &[i32], more: &[&str]) -> CommandResult {
    quorate(&arguments(voters, ids, more), "", WAIT_TIMEOUT)
}

fn assert_plan(voters: &Voters, ids: &[i32], words: &[&str]) {
    let plan = recover(voters, ids, &["--plan"]).expect_success();
    assert!(words.iter().all(|word| plan.contains(word)), "{plan}");
    assert_ne!(plan.contains(PROVEN), plan.contains(LOSS_WARNING), "{plan}");
}

/// Runs `quorate recover` in a pseudo-terminal, with `typed` as the user's input.
fn recover_at_terminal(voters: &Voters, ids: &[i32], typed: &str) -> CommandResult {
    let line = format!("{QUORATE} {}", arguments(voters, ids, &[]).join(" "));
    let mut command = Command::new("script");
    command.args(["-qec", &line, "/dev/null"]);
    run(command, typed, WAIT_TIMEOUT)
}

/// Appends 10 records to all voters and 50 more without voter 2, and leaves all nodes down. Returns
/// the final high watermark.
fn leave_2_behind(voters: &mut Voters) -> TestResult<i64> {
    ensure_leader(voters, 1);
    voters.append(&lines("early", 10))?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    voters.stop(2)?;
    voters.append(&lines("late", 50))?;
    let end = voters.leader()?.high_watermark.0;
    voters.kill_all(&[1, 3])?;
    // The kernel closes the sockets of an io_uring instance shortly after its process has exited.
    for id in [1, 3] {
        wait_for("a closed port", || {
            TcpStream::connect(voters.peer_address(id)).err()
        });
    }
    Ok(end)
}

fn format_again(voters: &Voters, id: i32) -> TestResult {
    fs::remove_dir_all(voters.data_dir(id))?;
    format(voters.config(id), &["--cluster-id", "ours"]).expect_success();
    Ok(())
}

#[test]
fn second_recovery_with_more_directories_picks_the_longest_original_log() -> TestResult {
    let mut voters = voters(3).start()?;
    leave_2_behind(&mut voters)?;
    let before = contents(&voters.log_dir(2));
    let twice = recover(&voters, &[2, 2], &[]);
    assert!(twice.stderr.contains("is given twice"), "{twice:?}");
    assert_plan(
        &voters,
        &[2],
        &[LOSS_WARNING, "voters 1, 3", "nothing was changed"],
    );
    let piped = quorate(&arguments(&voters, &[2], &[]), "y\n", WAIT_TIMEOUT);
    assert_eq!(piped.status.code(), Some(1), "{piped:?}");
    assert!(piped.stdout.contains(LOSS_WARNING), "{piped:?}");
    assert!(piped.stderr.contains("add --yes"), "{piped:?}");
    let declined = recover_at_terminal(&voters, &[2], "n\n");
    assert_eq!(declined.status.code(), Some(1), "{declined:?}");
    assert!(declined.stdout.contains("Continue?"), "{declined:?}");
    assert!(contents(&voters.log_dir(2)) == before);

    let first = recover_at_terminal(&voters, &[2], "y\n").expect_success();
    assert!(first.contains("node 2 is the only voter now"), "{first}");
    let kept = voters.log_dir(2).join("before-recover-1");
    for (path, content) in before
        .iter()
        .filter(|(path, _)| !path.ends_with("segment.spare"))
    {
        let name = path.file_name().expect("a name");
        assert!(fs::read(kept.join(name))? == *content, "{name:?}");
    }
    // The new epoch and voter set of the recovered log prove nothing, even after node 2 has led.
    voters.start(2)?;
    voters.leader()?;
    voters.stop(2)?;
    assert_plan(&voters, &[2], &[LOSS_WARNING]);

    let second = recover(&voters, &[2, 3], &[]).expect_success();
    let advice = "`quorate quorum reassign --voters IDS`";
    for words in [
        PROVEN,
        "node 3 is the only voter now",
        "never start",
        advice,
    ] {
        assert!(second.contains(words), "{second}");
    }
    voters.start(3)?;
    voters.leader()?;
    assert_eq!(read_all(&voters.address(3)).len(), 60);

    // Once the recovered log has a new record, its history differs from that of voter 1.
    voters.append("new\n")?;
    voters.stop(3)?;
    assert_refused(&recover(&voters, &[1, 3], &[]), &["different histories"]);
    Ok(())
}

#[test]
fn second_recovery_keeps_group_offsets_committed_after_the_first() -> TestResult {
    let mut voters = voter().start()?;
    voters.append(&lines("early", 10))?;
    for offset in [3, 7] {
        wait_for("a commit", || {
            commit_offset(voters.port(1), "g", offset)
                .is_none()
                .then_some(())
        });
        voters.stop(1)?;
        recover(&voters, &[1], &[]).expect_success();
        voters.start(1)?;
        assert_eq!(committed_offset(&voters, "g"), Some(offset));
    }
    Ok(())
}

#[test]
fn second_recovery_keeps_a_cleanup_policy_set_after_the_first() -> TestResult {
    let mut voters = voter().start()?;
    run_client(&voters, &["quorum", "policy", "--set", "conditions=off"]);
    for policy in ["delete", "keep"] {
        let setting = format!("cleanup.policy={policy}");
        run_client(&voters, &["quorum", "policy", "--set", &setting]);
        voters.stop(1)?;
        recover(&voters, &[1], &[]).expect_success();
        voters.start(1)?;
        let shown = run_client(&voters, &["quorum", "policy"]);
        assert!(shown.contains(&setting), "{shown}");
    }
    Ok(())
}

#[test]
fn recovery_is_not_declared_lossless_based_on_a_reformatted_directory() -> TestResult {
    for is_logged in [false, true] {
        let mut voters = fixed_voters(3).cluster_id("ours").start()?;
        if is_logged {
            upgrade(&voters);
        }
        leave_2_behind(&mut voters)?;
        assert_plan(&voters, &[2, 3], &[PROVEN, "node 3 becomes"]);
        format_again(&voters, 3)?;
        assert_plan(&voters, &[2, 3], &[LOSS_WARNING, "its log is empty"]);
        // Simulate that the reformatted voter has fetched the first records from the leader.
        fs::remove_dir_all(voters.log_dir(3))?;
        fs::create_dir(voters.log_dir(3))?;
        crate::common::copy_files(&voters.log_dir(2), &voters.log_dir(3));
        assert_plan(&voters, &[2, 3], &[LOSS_WARNING, "had another directory"]);
    }
    Ok(())
}

#[test]
fn recovery_is_not_declared_lossless_if_the_longest_log_lacks_committed_records() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    upgrade(&voters);
    voters.append(&lines("early", 10))?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    if voters.leader()?.leader_id != 1 {
        ensure_leader(&voters, 1);
        voters.wait_until_caught_up(2)?;
        voters.wait_until_caught_up(3)?;
    }
    voters.stop(2)?;
    voters.wait_until_caught_up(3)?;
    voters.stop(3)?;
    let older = voters.data_dir(3).with_extension("older");
    fs::create_dir(&older)?;
    crate::common::copy_files(&voters.log_dir(3), &older);
    voters.restart(3)?;
    voters.append(&lines("late", 10))?;
    voters.wait_until_caught_up(1)?;
    wait_for("node 1 notes the commit", || {
        let noted = read_history(&FileDisk, &voters.log_dir(1))
            .ok()?
            .committed_offset;
        (noted >= voters.try_leader()?.high_watermark).then_some(())
    });
    voters.kill_all(&[1, 3])?;
    // The older copy and the lagging voter continue without the late records.
    fs::remove_dir_all(voters.log_dir(3))?;
    fs::rename(older, voters.log_dir(3))?;
    voters.start(2)?;
    voters.restart(3)?;
    for _ in 0..3 {
        let other = 5 - voters.leader()?.leader_id;
        voters.wait_until_caught_up(other)?;
        ensure_leader(&voters, other);
    }
    voters.append(&lines("other", 50))?;
    voters.kill_all(&[2, 3])?;
    assert_plan(&voters, &[1, 2, 3], &[LOSS_WARNING, "knows of records"]);
    Ok(())
}

#[test]
fn recovery_from_only_half_of_the_voters_is_not_declared_lossless() -> TestResult {
    let mut voters = voters(2).start()?;
    voters.append("one\n")?;
    voters.stop_all()?;
    assert_plan(&voters, &[2], &[LOSS_WARNING, "voter 1"]);
    assert_plan(&voters, &[1, 2], &[PROVEN]);
    Ok(())
}

#[test]
fn consumer_ahead_of_the_recovered_log_receives_every_new_record() -> TestResult {
    let mut voters = fixed_voters(3).start()?;
    let producer = leader_client(&voters)?.init_producer_id(None)?.id;
    let numbered = numbered_batch(b"numbered", producer, 0, 0);
    let appended = leader_client(&voters)?.produce(&numbered)?;
    assert!(commit_offset(voters.port(voters.leader()?.leader_id), "g", 1).is_none());
    let position = leave_2_behind(&mut voters)?;
    let config = voters.config(2).display().to_string();
    let said = recover(&voters, &[2], &["--yes", "--config", &config]).expect_success();
    assert!(said.contains(LOSS_WARNING), "{said}");

    // Simulate an interruption while the new files are being moved into place.
    let log = voters.log_dir(2);
    let new = voters.log_dir(2).join("recover-new");
    fs::create_dir(&new)?;
    for name in ["partition.metadata", "quorum-state"] {
        fs::rename(log.join(name), new.join(name))?;
    }
    assert_refused(
        &server(voters.config(2)),
        &["was interrupted. Run it again"],
    );
    assert_refused(&recover(&voters, &[2], &["--plan"]), &["interrupted"]);
    let said = recover(&voters, &[2], &["--yes", "--config", &config]).expect_success();
    assert!(said.contains("completed an interrupted run"), "{said}");
    assert!(!log.join("before-recover-2").exists());
    quorate(&["log", "verify", &log.to_string_lossy()], "", WAIT_TIMEOUT).expect_success();

    voters.start(2)?;
    assert!(voters.leader()?.high_watermark.0 > GAP);
    assert_eq!(read_all(&voters.address(2)).len(), 11);
    assert_eq!(committed_offset(&voters, "g"), Some(1));
    let retried = leader_client(&voters)?.produce(&numbered)?;
    assert_eq!(retried, appended, "a retry is not appended again");
    voters.append(&lines("new", 80))?;
    assert_all_read(&voters, position, &lines("new", 80))
}

#[test]
fn recovery_keeps_a_compacted_logs_records_and_cleanup_policy() -> TestResult {
    let mut voters = voter()
        .setting("internal.metadata.log.segment.bytes=65536")
        .setting("metadata.log.max.record.bytes.between.snapshots=65536")
        .start()?;
    set_compact(&voters, "86400000");
    compact_past(&voters, put(&voters, "in the snapshot", Some(b"1"))?);
    put(&voters, "in the log", Some(b"2"))?;
    let read = |voters: &Voters| {
        let mut records = read_all(&voters.bootstrap());
        records.retain(|record| record.key.as_deref() != Some(b"filler"));
        records
    };
    let before = read(&voters);
    assert_eq!(before.len(), 2);
    voters.kill(1)?;
    recover(&voters, &[1], &[]).expect_success();
    voters.start_all()?;
    assert!(run_client(&voters, &["quorum", "policy"]).contains("cleanup.policy=compact"));
    compact_past(&voters, put(&voters, "filler", Some(b""))?);
    assert_eq!(read(&voters), before);
    Ok(())
}

#[test]
fn recovery_prefers_an_intact_log_to_an_equally_long_damaged_one() -> TestResult {
    let small = "internal.metadata.log.segment.bytes=65536";
    let mut voters = voters(3).setting(small).start()?;
    for _ in 0..8 {
        voters.append(&lines("kept", 2_000))?;
    }
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    // The leader stops last, so that no election appends a record. After a clean shutdown, opening
    // the log does not read its old segments.
    let leader = voters.leader()?.leader_id;
    let others: Vec<i32> = voters.ids().filter(|id| *id != leader).collect();
    for id in [others[0], others[1], leader] {
        voters.stop(id)?;
    }
    let sound = others[0];
    let damaged = others[1];
    let segment = voters.log_dir(damaged).join("00000000000000000000.log");
    let mut bytes = fs::read(&segment)?;
    let at = bytes.windows(4).position(|word| word == b"kept");
    bytes[at.expect("a record")] ^= 1;
    fs::write(&segment, bytes)?;
    let plan = format!("plan: node {sound} ");
    assert_plan(&voters, &[sound, damaged], &["is damaged", &plan]);
    let alone = recover(&voters, &[damaged], &[]);
    assert_eq!(alone.status.code(), Some(1), "{alone:?}");
    assert!(alone.stderr.contains("longest log is damaged"), "{alone:?}");
    Ok(())
}

#[test]
fn recovery_is_refused_while_a_bootstrap_server_is_running() -> TestResult {
    let mut voters = voter().start()?;
    voters.append("kept\n")?;
    voters.stop(1)?;
    let moved = TcpListener::bind(("127.0.0.1", voters.free_port(0)))?;
    let address = moved.local_addr()?;
    voters.set(1, &format!("controller.quorum.bootstrap.servers={address}"))?;
    let config = voters.config(1).display().to_string();
    let refused = recover(&voters, &[1], &["--config", &config]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(refused.stderr.contains(&address.to_string()), "{refused:?}");
    drop(moved);
    recover(&voters, &[1], &["--config", &config]).expect_success();
    Ok(())
}

#[test]
fn wiped_voter_cannot_elect_a_lagging_voter_that_lost_its_voters_file() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .cluster_id("ours")
        .start()?;
    voters.append("first\n")?;
    crate::quorum::histories::stored_history(&voters, 2);
    leave_2_behind(&mut voters)?;
    fs::remove_file(voters.log_dir(2).join("quorate-voters"))?;
    format_again(&voters, 3)?;
    voters.start(2)?;
    voters.start(3)?;
    voters.wait_for_log(2, &["another data directory"]);
    assert!(voters.try_leader().is_none());
    voters.restart(1)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 61);
    Ok(())
}

/// Applies `harm` to the state file `name`, once after a clean stop and once after a kill, and
/// asserts that `quorate recover` keeps all records.
fn assert_recovers(name: &str, harm: impl Fn(&Path) -> io::Result<()>) -> TestResult {
    for is_killed in [false, true] {
        let mut voter = fixed_voter().start()?;
        voter.append(&lines("kept", 3))?;
        if is_killed {
            voter.kill(1)?;
        } else {
            voter.stop(1)?;
        }
        let file = voter.log_dir(1).join(name);
        assert!(file.exists() || is_killed, "{name}");
        harm(&file)?;
        let config = voter.config(1).display().to_string();
        recover(&voter, &[1], &["--yes", "--config", &config]).expect_success();
        voter.restart(1)?;
        assert_eq!(read_all(&voter.bootstrap()).len(), 3, "{name} {is_killed}");
    }
    Ok(())
}

const SMALL_FILES: [&str; 8] = [
    "quorum-state",
    "leader-epoch-checkpoint",
    "quorate-log",
    "partition.metadata",
    "quorate-history",
    ".quorate_cleanshutdown",
    "quorate-producers",
    "../meta.properties",
];

#[test]
fn sole_voter_is_recoverable_with_any_state_file_empty() -> TestResult {
    for name in SMALL_FILES {
        assert_recovers(name, |file| fs::write(file, ""))?;
    }
    Ok(())
}

#[test]
fn sole_voter_is_recoverable_with_any_state_file_missing() -> TestResult {
    for name in SMALL_FILES {
        assert_recovers(name, |file| {
            if file.exists() {
                fs::remove_file(file)
            } else {
                Ok(())
            }
        })?;
    }
    Ok(())
}

#[test]
fn sole_voter_is_recoverable_with_a_changed_log_id() -> TestResult {
    let other = encode_log_identity(LogIdentity([7; 16]));
    assert_recovers("quorate-log", |file| fs::write(file, &other))
}
