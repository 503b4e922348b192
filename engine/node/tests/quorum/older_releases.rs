//! Tests upgrades, downgrades and mixed quorums with older releases, which the script
//! `build-releases` builds from the repository's history. `.ci/release upgrades` runs them.

mod expiry;
mod key_index;

use crate::common::keys::{set_policy, with_conditions};
use crate::common::{
    AuthMethod, Background, FailureDetection, Load, QUORATE, Secured, TestResult, WAIT_TIMEOUT,
    assert_refused, cluster, fixed_voters, quorate, read_all, run, s, scratch_dir, wait_for,
};
use crate::quorum::embedded_counter::count;
use crate::quorum::group_members::Member;
use crate::quorum::histories::{format_anew, stored_history, unformatted};
use crate::quorum::restoring::{SMALL, compact_past, put, run_client};
use crate::quorum::transfer::ensure_leader;
use quorate_raft::ErrorCode;
use quorate_testbed::archives::{LAST_RELEASE, RELEASES};
use quorate_testbed::{Voters, VotersBuilder};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit of the first release, which supports log version 0: fixed voters.
pub const FIRST: &str = RELEASES[0];
/// The commit of the second release, which supports log version 1: voters in the log. It has no
/// history ids and no gate for log versions.
pub const SECOND: &str = RELEASES[1];
/// The commit of the third release, which supports log version 2: conditions and state machines.
pub const THIRD: &str = RELEASES[2];
/// The commit of the fourth release, which supports log version 3: users and rules in the log.
pub const FOURTH: &str = RELEASES[3];
/// The commit of the fifth release, 0.5.0, which has the same log version as the fourth.
pub const FIFTH: &str = RELEASES[4];
/// The commit of the sixth release, 0.6.0, which was the last to read its whole log at each start.
pub const SIXTH: &str = RELEASES[5];
/// The commit of release 0.7.0, the last one without expiry.
pub const SEVENTH: &str = RELEASES[6];

/// Returns the path of an older release's binary, and builds the release if necessary.
pub fn release(commit: &str) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/quorum/build-releases");
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("releases");
    let mut build = Command::new(script);
    build.arg(&dir).arg(commit);
    run(build, "", s(1800)).expect_success();
    dir.join(commit)
}

/// Restarts node `id` with another binary, and waits until it has caught up.
pub fn switch(voters: &mut Voters, id: i32, program: &Path) -> TestResult {
    voters.stop(id)?;
    voters.set_node_binary(id, program);
    Ok(voters.restart(id)?)
}

/// Upgrades a quorum that an older release has bootstrapped. Its voters can go back again, unlike
/// those of a new quorum, which has expiry.
pub fn upgrade_all(voters: &mut Voters) -> TestResult {
    for id in Vec::from_iter(voters.ids()) {
        switch(voters, id, Path::new(QUORATE))?;
    }
    Ok(())
}

/// Describes three fixed voters that start with `program`, which may be an older release.
pub fn voters_running(program: impl Into<PathBuf>) -> VotersBuilder {
    Voters::of(3)
        .program(program)
        .among_few()
        .failure_detection(FailureDetection::Fixed)
}

fn rolling_upgrade_under_load(commit: &str) -> TestResult {
    let old = release(commit);
    let new = Path::new(QUORATE);
    let mut voters = voters_running(&old).start()?;
    voters.append("first\n")?;
    let mut tail = Command::new(new);
    tail.args(["tail", "--bootstrap-server", &voters.bootstrap()]);
    assert!(
        run(tail, "", WAIT_TIMEOUT)
            .expect_success()
            .contains("first")
    );
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    for id in 1..=3 {
        load.wait_for_acks(50);
        switch(&mut voters, id, new)?;
    }
    let history = stored_history(&voters, 1);
    // Node 2 is downgraded, becomes the leader, and is upgraded again.
    switch(&mut voters, 2, &old)?;
    ensure_leader(&voters, 2);
    load.wait_for_acks(50);
    switch(&mut voters, 2, new)?;
    load.wait_for_acks(50);
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    for id in 1..=3 {
        assert_eq!(stored_history(&voters, id), history);
    }
    voters.stop_all()?;
    for id in 1..=3 {
        assert!(!voters.log(id).contains("another history"));
    }
    Ok(())
}

#[test]
fn first_release_upgrades_under_load_and_gets_a_history_id() -> TestResult {
    rolling_upgrade_under_load(FIRST)
}

#[test]
fn second_release_upgrades_under_load_and_gets_a_history_id() -> TestResult {
    rolling_upgrade_under_load(SECOND)
}

#[test]
fn third_release_is_upgraded_under_load() -> TestResult {
    rolling_upgrade_under_load(THIRD)
}

#[test]
fn secured_fourth_release_is_upgraded_under_load_and_downgrades() -> TestResult {
    secured_upgrade_and_downgrade(FOURTH)
}

#[test]
fn secured_fifth_release_is_upgraded_under_load_and_downgrades() -> TestResult {
    secured_upgrade_and_downgrade(FIFTH)
}

#[test]
fn secured_sixth_release_is_upgraded_under_load_and_downgrades() -> TestResult {
    secured_upgrade_and_downgrade(SIXTH)
}

#[test]
fn secured_last_release_is_upgraded_under_load_and_downgrades() -> TestResult {
    secured_upgrade_and_downgrade(LAST_RELEASE)
}

/// Upgrades secured voters of the release `commit` under load, and then downgrades them.
fn secured_upgrade_and_downgrade(commit: &str) -> TestResult {
    let old = release(commit);
    let mut secured = Secured::of(voters_running(&old))?;
    secured.switch();
    let load = Load::start_idempotent(&secured.voters.bootstrap(), 2);
    for program in [Path::new(QUORATE), &old] {
        for id in 1..=3 {
            load.wait_for_acks(50);
            switch(&mut secured.voters, id, program)?;
        }
        let as_user = |words| secured.client(AuthMethod::Login("SCRAM-SHA-256"), words);
        run(as_user(&["quorum", "describe"])?, "", WAIT_TIMEOUT).expect_success();
        assert_refused(
            &run(as_user(&["quorum", "upgrade"])?, "", WAIT_TIMEOUT),
            &["AUTHORIZATION_FAILED"],
        );
    }
    load.wait_for_acks(50);
    load.finish()
        .assert_each_once(&read_all(&secured.voters.bootstrap()));
    Ok(())
}

#[test]
fn secured_embedded_nodes_of_the_fourth_release_upgrade_under_load_and_downgrade() -> TestResult {
    embedded_upgrade_and_downgrade(FOURTH)
}

#[test]
fn secured_embedded_nodes_of_the_fifth_release_upgrade_under_load_and_downgrade() -> TestResult {
    embedded_upgrade_and_downgrade(FIFTH)
}

#[test]
fn secured_embedded_nodes_of_the_sixth_release_upgrade_under_load_and_downgrade() -> TestResult {
    embedded_upgrade_and_downgrade(SIXTH)
}

#[test]
fn secured_embedded_nodes_of_the_last_release_upgrade_under_load_and_downgrade() -> TestResult {
    embedded_upgrade_and_downgrade(LAST_RELEASE)
}

/// Upgrades embedded nodes of the release `commit` under load, and then downgrades them.
fn embedded_upgrade_and_downgrade(commit: &str) -> TestResult {
    let old = release(commit).with_file_name(format!("{commit}-counter"));
    let mut cluster = cluster()?;
    let dir = cluster.directory().display().to_string();
    quorate(
        &["certs", "--node", "localhost,127.0.0.1", "--dir", &dir],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let voters = [1, 2, 3]
        .map(|id| format!("{id}@127.0.0.1:{}", cluster.free_port(id)))
        .join(",");
    let old_node = |id: i32| {
        let mut command = Command::new(&old);
        command.args([&dir, &id.to_string(), &voters]);
        command
    };
    let values = |id| fs::read_to_string(format!("{dir}/values-{id}")).unwrap_or_default();
    let wait_for_commits = |id| {
        let wanted = values(id).lines().count() + 30;
        wait_for("more commits", || {
            (values(id).lines().count() >= wanted).then_some(())
        });
    };
    (1..=3).try_for_each(|id| cluster.spawn(id, &mut old_node(id)))?;
    (1..=3).for_each(wait_for_commits);
    let mut upgraded = Vec::new();
    for id in 1..=3 {
        cluster.kill(id)?;
        let dir = dir.clone();
        let voters = voters.clone();
        upgraded.push(Background::start(move |is_stopped| {
            count(&dir, id, &voters, is_stopped)
        }));
        wait_for_commits(id);
    }
    for (id, node) in (1..).zip(upgraded) {
        node.stop();
        node.join();
        cluster.spawn(id, &mut old_node(id))?;
        wait_for_commits(id);
    }
    cluster.kill_all(&[1, 2, 3])?;
    // After the loss of a commit, its value would be acknowledged a second time.
    let all = [1, 2, 3].map(values).concat();
    assert_eq!(
        all.lines().collect::<std::collections::BTreeSet<_>>().len(),
        all.lines().count()
    );
    Ok(())
}

#[test]
fn key_listing_is_the_same_if_the_client_or_the_node_is_of_the_third_release() -> TestResult {
    let mut voter = with_conditions(fixed_voters(1).start()?);
    for key in ["app/a", "other", "app/b", "app/a", "other"] {
        put(&voter, key, Some(b"value"))?;
    }
    let list = |voter: &Voters, program: &Path| {
        let mut command = Command::new(program);
        command.args(["list", "app/", "--bootstrap-server", &voter.bootstrap()]);
        run(command, "", WAIT_TIMEOUT).expect_success()
    };
    let new = Path::new(QUORATE);
    let old = release(THIRD);
    let listed = list(&voter, new);
    assert_eq!(listed.lines().count(), 2);
    assert_eq!(list(&voter, &old), listed);
    switch(&mut voter, 1, &old)?;
    assert_eq!(list(&voter, new), listed);
    Ok(())
}

#[test]
fn voter_set_moves_into_the_log_only_when_no_voter_can_downgrade() -> TestResult {
    let first = release(FIRST);
    let second = release(SECOND);
    let new = Path::new(QUORATE);
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .observers(2)
        .start()?;
    ensure_leader(&voters, 1);
    // The leader sees each node run the current release before that node is downgraded.
    for (id, old) in [(2, &first), (3, &second), (4, &first), (5, &second)] {
        voters.wait_until_caught_up(id)?;
        switch(&mut voters, id, old)?;
    }
    let refused = run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT);
    assert_refused(&refused, &["kraft.version 1: 2, 3.", "0.3.0"]);
    // A downgrade is still possible after the refused command.
    switch(&mut voters, 1, &first)?;
    for id in 1..=3 {
        switch(&mut voters, id, new)?;
    }
    run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    voters.append("after the switch\n")?;

    let leader = voters.leader()?.leader_id;
    voters.wait_for_log(leader, &["node 4", "cannot read log version 1"]);
    let add = |ids| {
        run(
            voters.client(&["quorum", "reassign", "--voters", ids, "--wait"]),
            "",
            WAIT_TIMEOUT,
        )
    };
    assert!(!add("1,2,3,4").status.success());
    add("1,2,3,5").expect_success();

    voters.stop(2)?;
    voters.set_node_binary(2, &first);
    voters.start(2)?;
    assert_eq!(voters.wait_for_end(2)?.code(), Some(1));
    voters.wait_for_log(2, &["version 1"]);
    voters.set_node_binary(2, &second);
    Ok(voters.restart(2)?)
}

#[test]
fn older_releases_replicate_consumer_group_membership_but_discard_it_as_leader() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    switch(&mut voters, 2, &release(FIRST))?;
    switch(&mut voters, 3, &release(SECOND))?;
    for older in [2, 3] {
        ensure_leader(&voters, 1);
        let member = Member::join(&voters);
        voters.stop(older)?;
        voters.restart(older)?;
        assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
        ensure_leader(&voters, older);
        voters.append("one\n")?;
        ensure_leader(&voters, 1);
        assert_eq!(member.heartbeat(&voters), ErrorCode::UNKNOWN_MEMBER_ID);
    }
    assert_eq!(read_all(&voters.bootstrap()).len(), 2);

    // The state that an older release saves at a clean shutdown does not include group members.
    let member = Member::join(&voters);
    for upgraded in [2, 3] {
        voters.wait_until_caught_up(upgraded)?;
        switch(&mut voters, upgraded, Path::new(QUORATE))?;
    }
    ensure_leader(&voters, 3);
    assert_eq!(member.heartbeat(&voters), ErrorCode::NONE);
    Ok(())
}

/// Starts three voters of the second release, with the voter set in the log.
fn older_quorum() -> TestResult<Voters> {
    let mut voters = unformatted()?;
    for id in 1..=3 {
        format_anew(&voters, id, &["--standalone"][..usize::from(id == 1)]);
        voters.set_node_binary(id, &release(SECOND));
        voters.set(id, SMALL)?;
    }
    voters.start_all()?;
    voters.wait_until_caught_up(2)?;
    voters.wait_until_caught_up(3)?;
    let grow = voters.client(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
    run(grow, "", WAIT_TIMEOUT).expect_success();
    Ok(voters)
}

#[test]
fn upgraded_voters_without_a_history_id_do_not_follow_a_reformatted_voter() -> TestResult {
    let mut voters = older_quorum()?;
    voters.append(&"kept\n".repeat(60))?;
    reformat_first_voter(&mut voters, &[])?;
    voters.append(&"other\n".repeat(200))?;
    voters.start(2)?;
    voters.start(3)?;
    voters.wait_for_log(1, &["Resigned", "count this node among them"]);
    voters.kill(1)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 60);
    Ok(())
}

/// Kills all voters and upgrades their binaries. Then reformats voter 1 as a standalone quorum and
/// starts it.
fn reformat_first_voter(voters: &mut Voters, more: &[&str]) -> TestResult {
    voters.kill_all(&[1, 2, 3])?;
    (1..=3).for_each(|id| voters.set_node_binary(id, Path::new(QUORATE)));
    format_anew(voters, 1, &[&["--standalone"], more].concat());
    Ok(voters.start(1)?)
}

/// Asserts that voters 2 and 3 refuse to follow voter 1, and still have `records` old records.
fn assert_kept(voters: &mut Voters, records: usize) -> TestResult {
    for id in [2, 3] {
        voters.start(id)?;
        voters.wait_for_log(id, &["another history"]);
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
fn restored_voter_does_not_overwrite_logs_of_voters_without_a_history_id() -> TestResult {
    let mut voters = older_quorum()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup").display().to_string();
    voters.append("kept\n")?;
    run_client(&voters, &["snapshot", "save", &backup]);
    voters.append(&"kept\n".repeat(59))?;
    reformat_first_voter(&mut voters, &["--from", &backup])?;
    assert_kept(&mut voters, 60)
}

#[test]
fn reformatted_voter_does_not_overwrite_a_compacted_log_without_a_history_id() -> TestResult {
    let mut voters = older_quorum()?;
    run_client(
        &voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    compact_past(&voters, put(&voters, "key", Some(b"kept"))?);
    reformat_first_voter(&mut voters, &[])?;
    voters.append(&"other\n".repeat(2000))?;
    voters.stop(1)?;
    let dirs = [1, 2].map(|id| voters.data_dir(id).display().to_string());
    let recover = ["recover", "--plan", "--dir", &dirs[0], "--dir", &dirs[1]];
    assert_refused(
        &quorate(&recover, "", WAIT_TIMEOUT),
        &["different histories"],
    );
    voters.start(1)?;
    assert_kept(&mut voters, 1)
}

#[test]
fn wiped_voter_cannot_elect_a_lagging_voter_upgraded_from_the_first_release() -> TestResult {
    emptied_voter_elects_nobody(&release(FIRST), Path::new(QUORATE))
}

#[test]
fn wiped_voter_running_the_first_release_cannot_elect_a_lagging_voter() -> TestResult {
    emptied_voter_elects_nobody(Path::new(QUORATE), &release(FIRST))
}

/// Checks that a wiped voter cannot elect a lagging one. All voters first run the binary `before`.
/// Afterwards the wiped voter runs `after`, and the others run the current release.
fn emptied_voter_elects_nobody(before: &Path, after: &Path) -> TestResult {
    let mut voters = voters_running(before).start()?;
    voters.append(&"kept\n".repeat(10))?;
    let leader = voters.leader()?.leader_id;
    let [emptied, lagging] = voters.others(leader)[..] else {
        unreachable!("three voters")
    };
    voters.wait_until_caught_up(lagging)?;
    wait_for("the lagging voter knows both others", || {
        let known = fs::read_to_string(voters.log_dir(lagging).join("quorate-voters"));
        let count = known.unwrap_or_default().matches("\"start\"").count();
        (count == 2 || before != Path::new(QUORATE)).then_some(())
    });
    voters.stop(lagging)?;
    voters.append(&"kept\n".repeat(50))?;
    voters.kill_all(&[leader, emptied])?;
    (1..=3).for_each(|id| voters.set_node_binary(id, Path::new(QUORATE)));
    format_anew(&voters, emptied, &[]);
    voters.set_node_binary(emptied, after);
    voters.start(emptied)?;
    voters.start(lagging)?;
    wait_for("two failed elections", || {
        let log = voters.log(lagging);
        (log.matches("Prospective").count() > 4).then_some(())
    });
    assert!(voters.try_leader().is_none());
    voters.start(leader)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 60);
    Ok(())
}

#[test]
fn last_intact_voter_of_an_older_release_keeps_its_log_despite_two_wiped_voters() -> TestResult {
    let mut voters = voters_running(release(FIRST)).start()?;
    voters.append(&"kept\n".repeat(60))?;
    voters.wait_until_caught_up(3)?;
    voters.kill_all(&[1, 2, 3])?;
    (1..=3).for_each(|id| voters.set_node_binary(id, Path::new(QUORATE)));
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
    assert_refused(
        &quorate(&recover, "", WAIT_TIMEOUT),
        &["different histories"],
    );
    (1..=3).try_for_each(|id| voters.start(id))?;
    voters.wait_for_log(3, &["another history"]);
    voters.stop(3)?;
    assert!(!voters.log(3).contains("truncating the log"));
    Ok(())
}

#[test]
fn readers_reach_the_end_of_a_backup_of_the_second_release() -> TestResult {
    let mut voters = older_quorum()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup").display().to_string();
    voters.append("kept\n")?;
    let mut save = Command::new(release(SECOND));
    save.args(["snapshot", "save", &backup, "--bootstrap-server"]);
    save.arg(voters.bootstrap());
    run(save, "", WAIT_TIMEOUT).expect_success();
    reformat_first_voter(&mut voters, &["--from", &backup])?;
    assert!(run_client(&voters, &["tail"]).contains("kept"));
    Ok(())
}

#[test]
fn conditional_writes_are_enabled_only_when_every_voter_supports_them() -> TestResult {
    let old = release(SECOND);
    let new = Path::new(QUORATE);
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    switch(&mut voters, 2, &old)?;
    ensure_leader(&voters, 2);
    run_client(&voters, &["put", "key", "old"]);
    let put = |voters: &Voters| {
        run(
            voters.client(&["put", "key", "new", "--if-absent"]),
            "",
            WAIT_TIMEOUT,
        )
    };
    assert_refused(&put(&voters), &["no conditions", "0.3.0"]);
    ensure_leader(&voters, 1);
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
    assert_eq!(run_client(&voters, &["get", "key"]), "old");

    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    crate::quorum::restoring::save(&voters, &backup);
    let mut inspect = Command::new(&old);
    inspect.args(["snapshot", "inspect"]).arg(&backup);
    assert_eq!(run(inspect, "", WAIT_TIMEOUT).status.code(), Some(1));

    voters.stop(2)?;
    voters.set_node_binary(2, &old);
    voters.start(2)?;
    assert_eq!(voters.wait_for_end(2)?.code(), Some(1));
    voters.wait_for_log(2, &["version 2"]);
    Ok(())
}
