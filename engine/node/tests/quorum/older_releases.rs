//! This release beside the older ones, which `build-releases` builds from the repository.

use crate::common::keys::{set_policy, with_conditions};
use crate::common::{
    Load, QUORATE, TestResult, assert_refused, quorate, read_all, run, s, scratch_dir, voters,
    wait_for, wait_for_log,
};
use crate::group_members::Member;
use crate::histories::{format_anew, stored_history, unformatted};
use crate::restoring::{SMALL, ask, compact_past, put};
use quorate_raft::ErrorCode;
use quorate_testbed::Voters;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Log version 0: fixed voters.
const FIRST: &str = "ed5a09c";
/// Log version 1: voters in the log. It has no histories and no gate.
const SECOND: &str = "ab2ce7c";
/// Log version 2: conditions and state machines.
pub const THIRD: &str = "a60afe8";

pub fn release(commit: &str) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/quorum/build-releases");
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("releases");
    let mut build = Command::new(script);
    build.arg(&dir);
    run(build, "", s(1800)).expect_success();
    dir.join(commit)
}

pub fn switch(voters: &mut Voters, id: i32, program: &Path) -> TestResult {
    voters.stop(id)?;
    voters.set_program(id, program);
    Ok(voters.restart(id)?)
}

fn lead(voters: &Voters, id: i32) -> TestResult {
    if voters.leader()?.leader_id != id {
        voters.wait_until_caught_up(id)?;
        run(voters.transfer(id), "", s(30)).expect_success();
    }
    Ok(())
}

fn rolling_upgrade_under_load(commit: &str) -> TestResult {
    let (old, new) = (release(commit), Path::new(QUORATE));
    let mut voters = voters(3).program(&old).start()?;
    voters.append("first\n")?;
    let mut tail = Command::new(new);
    tail.args(["tail", "--bootstrap-server", &voters.bootstrap()]);
    assert!(run(tail, "", s(30)).expect_success().contains("first"));
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    for id in 1..=3 {
        load.wait_for_acks(50);
        switch(&mut voters, id, new)?;
    }
    let history = stored_history(&voters, 1);
    // A node goes back, leads, and is upgraded again.
    switch(&mut voters, 2, &old)?;
    lead(&voters, 2)?;
    load.wait_for_acks(50);
    switch(&mut voters, 2, new)?;
    load.wait_for_acks(50);
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    for id in 1..=3 {
        assert_eq!(stored_history(&voters, id), history);
        assert!(!voters.log(id).contains("another history"));
    }
    Ok(())
}

#[test]
fn first_release_is_upgraded_under_load_and_gets_a_history() -> TestResult {
    rolling_upgrade_under_load(FIRST)
}

#[test]
fn second_release_is_upgraded_under_load_and_gets_a_history() -> TestResult {
    rolling_upgrade_under_load(SECOND)
}

#[test]
fn third_release_is_upgraded_under_load() -> TestResult {
    rolling_upgrade_under_load(THIRD)
}

#[test]
fn list_has_the_same_result_if_the_client_or_the_node_is_of_the_third_release() -> TestResult {
    let mut voter = with_conditions(voters(1).start()?);
    for key in ["app/a", "other", "app/b", "app/a", "other"] {
        put(&voter, key, Some(b"value"))?;
    }
    let list = |voter: &Voters, program: &Path| {
        let mut command = Command::new(program);
        command.args(["list", "app/", "--bootstrap-server", &voter.bootstrap()]);
        run(command, "", s(60)).expect_success()
    };
    let (new, old) = (Path::new(QUORATE), release(THIRD));
    let listed = list(&voter, new);
    assert_eq!(listed.lines().count(), 2);
    assert_eq!(list(&voter, &old), listed);
    switch(&mut voter, 1, &old)?;
    assert_eq!(list(&voter, new), listed);
    Ok(())
}

#[test]
fn voters_move_into_the_log_only_when_none_can_go_back() -> TestResult {
    let (first, second, new) = (release(FIRST), release(SECOND), Path::new(QUORATE));
    let mut voters = voters(3).observers(2).start()?;
    lead(&voters, 1)?;
    // The leader has met all of them with this release.
    for (id, old) in [(2, &first), (3, &second), (4, &first), (5, &second)] {
        voters.wait_until_caught_up(id)?;
        switch(&mut voters, id, old)?;
    }
    let refused = run(voters.client(&["quorum", "upgrade"]), "", s(60));
    assert_refused(&refused, &["kraft.version 1: 2, 3.", "0.3.0"]);
    // The refused command has locked nobody in.
    switch(&mut voters, 1, &first)?;
    for id in 1..=3 {
        switch(&mut voters, id, new)?;
    }
    run(voters.client(&["quorum", "upgrade"]), "", s(60)).expect_success();
    voters.append("after the switch\n")?;

    let leader = voters.leader()?.leader_id;
    wait_for_log(&voters, leader, &["node 4", "cannot read log version 1"]);
    let add = |ids| {
        run(
            voters.client(&["quorum", "reassign", "--voters", ids, "--wait"]),
            "",
            s(60),
        )
    };
    assert!(!add("1,2,3,4").status.success());
    add("1,2,3,5").expect_success();

    voters.stop(2)?;
    voters.set_program(2, &first);
    voters.start(2)?;
    assert_eq!(voters.wait_for_end(2)?.code(), Some(1));
    wait_for_log(&voters, 2, &["version 1"]);
    voters.set_program(2, &second);
    Ok(voters.restart(2)?)
}

#[test]
fn older_releases_follow_a_log_with_members_and_end_the_memberships_when_they_lead() -> TestResult {
    let mut voters = voters(3).start()?;
    switch(&mut voters, 2, &release(FIRST))?;
    switch(&mut voters, 3, &release(SECOND))?;
    for older in [2, 3] {
        lead(&voters, 1)?;
        let member = Member::join(&voters);
        voters.stop(older)?;
        voters.restart(older)?;
        assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
        lead(&voters, older)?;
        voters.append("one\n")?;
        lead(&voters, 1)?;
        assert_eq!(member.heartbeat(&voters), ErrorCode::UNKNOWN_MEMBER_ID);
    }
    assert_eq!(read_all(&voters.bootstrap()).len(), 2);

    // What an older release notes at its clean stop lacks the members.
    let member = Member::join(&voters);
    for upgraded in [2, 3] {
        voters.wait_until_caught_up(upgraded)?;
        switch(&mut voters, upgraded, Path::new(QUORATE))?;
    }
    lead(&voters, 3)?;
    assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
    Ok(())
}

/// Three voters of the second release, named in the log.
fn older_quorum() -> TestResult<Voters> {
    let mut voters = unformatted()?;
    for id in 1..=3 {
        format_anew(&voters, id, &["--standalone"][..usize::from(id == 1)]);
        voters.set_program(id, &release(SECOND));
        voters.set(id, SMALL)?;
    }
    voters.start_all()?;
    voters.wait_until_caught_up(2)?;
    voters.wait_until_caught_up(3)?;
    let grow = voters.client(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    run(grow, "", s(60)).expect_success();
    Ok(voters)
}

#[test]
fn upgraded_voters_without_a_history_id_do_not_follow_a_first_voter_that_is_formatted_again()
-> TestResult {
    let mut voters = older_quorum()?;
    voters.append(&"kept\n".repeat(60))?;
    begin_again(&mut voters, &[])?;
    voters.append(&"other\n".repeat(200))?;
    voters.start(2)?;
    voters.start(3)?;
    wait_for_log(&voters, 1, &["Resigned", "count this node among them"]);
    voters.kill(1)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 60);
    Ok(())
}

/// Empties voter 1 of a stopped quorum, and formats it as an only voter. All get this release.
fn begin_again(voters: &mut Voters, more: &[&str]) -> TestResult {
    voters.kill_all(&[1, 2, 3])?;
    (1..=3).for_each(|id| voters.set_program(id, Path::new(QUORATE)));
    format_anew(voters, 1, &[&["--standalone"], more].concat());
    Ok(voters.start(1)?)
}

/// Voters 2 and 3 refuse voter 1, and keep so many records.
fn assert_kept(voters: &mut Voters, records: usize) -> TestResult {
    for id in [2, 3] {
        voters.start(id)?;
        wait_for_log(voters, id, &["another history"]);
    }
    voters.kill(1)?;
    let values = read_all(&voters.bootstrap()).into_iter();
    assert_eq!(
        values
            .filter(|one| one.value.as_deref() == Some(b"kept"))
            .count(),
        records
    );
    Ok(())
}

#[test]
fn restored_voter_erases_no_voters_without_an_id() -> TestResult {
    let (mut voters, dir) = (older_quorum()?, scratch_dir());
    let backup = dir.path().join("backup").display().to_string();
    voters.append("kept\n")?;
    ask(&voters, &["snapshot", "save", &backup]);
    voters.append(&"kept\n".repeat(59))?;
    begin_again(&mut voters, &["--from", &backup])?;
    assert_kept(&mut voters, 60)
}

#[test]
fn new_first_voter_mixes_with_no_compacted_log_without_an_id() -> TestResult {
    let mut voters = older_quorum()?;
    ask(
        &voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    compact_past(&voters, put(&voters, "key", Some(b"kept"))?);
    begin_again(&mut voters, &[])?;
    voters.append(&"other\n".repeat(2000))?;
    voters.stop(1)?;
    let dirs = [1, 2].map(|id| voters.data_dir(id).display().to_string());
    let recover = ["recover", "--plan", "--dir", &dirs[0], "--dir", &dirs[1]];
    assert_refused(&quorate(&recover, "", s(60)), &["different histories"]);
    voters.start(1)?;
    assert_kept(&mut voters, 1)
}

#[test]
fn emptied_voter_elects_no_lagging_one_that_knew_it_under_the_first_release() -> TestResult {
    emptied_voter_elects_nobody(&release(FIRST), Path::new(QUORATE))
}

#[test]
fn emptied_voter_that_runs_the_first_release_elects_no_lagging_one() -> TestResult {
    emptied_voter_elects_nobody(Path::new(QUORATE), &release(FIRST))
}

/// All voters run `before`. Then the emptied one runs `after`, and the others this release.
fn emptied_voter_elects_nobody(before: &Path, after: &Path) -> TestResult {
    let mut voters = voters(3).program(before).start()?;
    voters.append(&"kept\n".repeat(10))?;
    let leader = voters.leader()?.leader_id;
    let [emptied, lagging] = voters.others(leader)[..] else {
        unreachable!("three voters")
    };
    voters.wait_until_caught_up(lagging)?;
    wait_for("the lagging voter knows both others", s(30), || {
        let known = fs::read_to_string(voters.log_dir(lagging).join("quorate-voters"));
        let count = known.unwrap_or_default().matches("\"start\"").count();
        (count == 2 || before != Path::new(QUORATE)).then_some(())
    });
    voters.stop(lagging)?;
    voters.append(&"kept\n".repeat(50))?;
    voters.kill_all(&[leader, emptied])?;
    (1..=3).for_each(|id| voters.set_program(id, Path::new(QUORATE)));
    format_anew(&voters, emptied, &[]);
    voters.set_program(emptied, after);
    voters.start(emptied)?;
    voters.start(lagging)?;
    wait_for("two failed elections", s(60), || {
        let log = voters.log(lagging);
        (log.matches("Prospective").count() > 4).then_some(())
    });
    assert!(voters.try_leader().is_none());
    voters.start(leader)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 60);
    Ok(())
}

#[test]
fn only_intact_voter_of_an_older_release_keeps_its_log_beside_two_emptied_ones() -> TestResult {
    let mut voters = voters(3).program(release(FIRST)).start()?;
    voters.append(&"kept\n".repeat(60))?;
    voters.wait_until_caught_up(3)?;
    voters.kill_all(&[1, 2, 3])?;
    (1..=3).for_each(|id| voters.set_program(id, Path::new(QUORATE)));
    for id in [1, 2] {
        format_anew(&voters, id, &[]);
        // The new log begins in a later epoch, as after a split vote.
        let state = r#"{"leaderId":-1,"leaderEpoch":50,"votedId":-1,"appliedOffset":0,
            "clusterId":"","currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}],
            "data_version":0}"#;
        fs::write(voters.log_dir(id).join("quorum-state"), state)?;
        voters.start(id)?;
    }
    voters.append("other\n")?;
    let history = stored_history(&voters, 1);
    assert_eq!(stored_history(&voters, 2), history);
    voters.stop(1)?;
    voters.stop(2)?;
    let dirs = [1, 3].map(|id| voters.data_dir(id).display().to_string());
    let recover = ["recover", "--plan", "--dir", &dirs[0], "--dir", &dirs[1]];
    assert_refused(&quorate(&recover, "", s(60)), &["different histories"]);
    (1..=3).try_for_each(|id| voters.start(id))?;
    wait_for_log(&voters, 3, &["another history"]);
    assert!(!voters.log(3).contains("truncating the log"));
    Ok(())
}

#[test]
fn readers_reach_the_end_of_a_backup_of_the_second_release() -> TestResult {
    let (mut voters, dir) = (older_quorum()?, scratch_dir());
    let backup = dir.path().join("backup").display().to_string();
    voters.append("kept\n")?;
    let mut save = Command::new(release(SECOND));
    save.args(["snapshot", "save", &backup, "--bootstrap-server"]);
    save.arg(voters.bootstrap());
    run(save, "", s(60)).expect_success();
    begin_again(&mut voters, &["--from", &backup])?;
    assert!(ask(&voters, &["tail"]).contains("kept"));
    Ok(())
}

#[test]
fn conditions_begin_only_when_no_voter_can_ignore_them() -> TestResult {
    let (old, new) = (release(SECOND), Path::new(QUORATE));
    let mut voters = voters(3).start()?;
    switch(&mut voters, 2, &old)?;
    lead(&voters, 2)?;
    ask(&voters, &["put", "key", "old"]);
    let put = |voters: &Voters| {
        run(
            voters.client(&["put", "key", "new", "--if-absent"]),
            "",
            s(60),
        )
    };
    assert_refused(&put(&voters), &["no conditions", "0.3.0"]);
    lead(&voters, 1)?;
    assert_refused(
        &set_policy(&voters, &["conditions=on"]),
        &["conditions: 2.", "0.3.0"],
    );
    // Neither that nor the default has locked anybody in.
    set_policy(&voters, &["conditions=off"]).expect_success();
    switch(&mut voters, 1, &old)?;
    (1..=2).try_for_each(|id| switch(&mut voters, id, new))?;
    set_policy(&voters, &["conditions=on"]).expect_success();
    assert_eq!(put(&voters).status.code(), Some(4));
    assert_eq!(ask(&voters, &["get", "key"]), "old");

    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    crate::restoring::save(&voters, &backup);
    let mut inspect = Command::new(&old);
    inspect.args(["snapshot", "inspect"]).arg(&backup);
    assert_eq!(run(inspect, "", s(30)).status.code(), Some(1));

    voters.stop(2)?;
    voters.set_program(2, &old);
    voters.start(2)?;
    assert_eq!(voters.wait_for_end(2)?.code(), Some(1));
    wait_for_log(&voters, 2, &["version 2"]);
    Ok(())
}
