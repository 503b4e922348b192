//! Checks which users a moment gets if the quorum was restored, rolled back or copied after it.

use super::copies::{copy_elsewhere, wait_for_new_address};
use super::{Archive, copy_tree, single_voter};
use crate::common::{Started, TestResult, WAIT_TIMEOUT, quorate};
use crate::quorum::restoring::SMALL;
use rustix::process::Signal;
use std::fs;

pub(super) const WITH_ACLS: [&str; 2] = [
    "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set=super.users=User:ANONYMOUS",
];

/// Lets a node start although its log has users. The clients of these tests do not log in.
pub(super) const WITHOUT_LOGINS: &str = "--set=quorate.security.downgrade=true";

pub(super) fn voter_with_users(names: &[&str]) -> TestResult<Started> {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &WITH_ACLS);
    nodes.put("key", "value");
    for name in names {
        add_user(&nodes, name);
    }
    // Until a background thread has written this file, a restart checks the node's own acls.txt.
    let marker = nodes.dir(1).join("quorate-switched");
    quorate_testbed::wait_for("the marker of users in the log", || {
        marker.exists().then_some(())
    });
    Ok(nodes)
}

pub(super) fn add_user(nodes: &Started, name: &str) {
    let server = format!("--bootstrap-server={}", nodes.client(1));
    let add = ["user", "add", name, &server];
    quorate(&add, "long password\n", WAIT_TIMEOUT).expect_success();
}

/// Starts the voter, and waits until it serves, without a write that an archive would get.
fn start_quietly(nodes: &mut Started) {
    nodes.start_with(1, &[&WITH_ACLS[..], &[WITHOUT_LOGINS]].concat());
    nodes.get("key");
}

fn restore_in_place(nodes: &mut Started, backup: &str) -> TestResult {
    nodes.kill(1);
    fs::remove_dir_all(nodes.dir(1))?;
    let flags = ["--from", backup, WITHOUT_LOGINS];
    nodes.start_new(1, &[&WITH_ACLS[..], &flags].concat());
    nodes.put("key", "restored");
    Ok(())
}

/// Restores the end of the first chain, and returns which of the tests' users it has.
fn users_of_first_chain(archive: &Archive, flags: &[&str]) -> Vec<&'static str> {
    let flags = [&["--chain=1"], flags].concat();
    archive.restore(&flags).expect_success();
    let inspect = ["snapshot", "inspect", &archive.backup, "--json"];
    let printed = quorate(&inspect, "", WAIT_TIMEOUT).expect_success();
    let names = ["alice", "mallory"].into_iter();
    names.filter(|name| printed.contains(name)).collect()
}

#[test]
fn users_of_an_old_or_foreign_backup_enter_an_earlier_moment_only_by_choice() -> TestResult {
    for is_foreign in [false, true] {
        let mut nodes = voter_with_users(&["alice", "mallory"])?;
        let (archive, wrong) = (Archive::new(), Archive::new());
        let save = ["snapshot", "save", &wrong.backup];
        match is_foreign {
            true => voter_with_users(&["alice", "mallory"])?.until_done(&save),
            false => nodes.until_done(&save),
        };
        nodes.until_done(&["user", "remove", "mallory"]);
        archive.update_from(&nodes, &[]);
        restore_in_place(&mut nodes, &wrong.backup)?;
        archive.update_from(&nodes, &[]);

        let refused = archive.restore(&["--chain=1"]);
        assert!(refused.stderr.contains("--users-of-chain 1"), "{refused:?}");
        let users = |flag| users_of_first_chain(&archive, &[flag]);
        assert_eq!(users("--users-of-chain=1"), ["alice"]);
        assert_eq!(users("--users-of-chain=1001"), ["alice", "mallory"]);
        archive.restore(&[]).expect_success();
        let refused = archive.restore(&["--users-of-chain=1"]);
        assert!(refused.stderr.contains("is older"), "{refused:?}");
    }
    Ok(())
}

#[test]
fn revocation_after_a_restore_with_the_same_users_reaches_an_earlier_moment() -> TestResult {
    let (mut nodes, archive) = (voter_with_users(&["alice", "mallory"])?, Archive::new());
    archive.update_from(&nodes, &[]);
    archive.restore(&[]).expect_success();
    restore_in_place(&mut nodes, &archive.backup)?;
    nodes.until_done(&["user", "remove", "mallory"]);
    archive.update_from(&nodes, &[]);
    assert_eq!(users_of_first_chain(&archive, &[]), ["alice"]);
    Ok(())
}

#[test]
fn rollback_that_undoes_only_a_revocation_is_noticed() -> TestResult {
    for reuses_epoch in [true, false] {
        let (mut nodes, archive) = (voter_with_users(&["alice", "mallory"])?, Archive::new());
        let volume = archive.scratch.path().join("volume");
        if reuses_epoch {
            nodes.stop(1);
            copy_tree(&nodes.dir(1), &volume)?;
            start_quietly(&mut nodes);
        } else {
            nodes.pause(1);
            copy_tree(&nodes.dir(1), &volume)?;
            nodes.signal(1, Signal::CONT);
        }
        nodes.until_done(&["user", "remove", "mallory"]);
        archive.update_from(&nodes, &[]);
        nodes.stop(1);
        fs::remove_dir_all(nodes.dir(1))?;
        fs::rename(&volume, nodes.dir(1))?;
        start_quietly(&mut nodes);
        // The log grows beyond its archived end again.
        add_user(&nodes, "bob");
        add_user(&nodes, "carol");

        let printed = archive.update_from(&nodes, &[]);
        assert!(printed.contains("was rolled back"), "{printed}");
        let refused = archive.restore(&["--chain=1"]);
        assert!(refused.stderr.contains("\"mallory\""), "{refused:?}");
        let users = users_of_first_chain(&archive, &["--users-of-chain=1"]);
        assert_eq!(users, ["alice"]);
    }
    Ok(())
}

#[test]
fn user_that_is_added_around_a_restart_or_a_new_base_reaches_an_earlier_moment() -> TestResult {
    let (mut nodes, archive) = (voter_with_users(&[])?, Archive::new());
    add_user(&nodes, "bob");
    archive.update_from(&nodes, &[]);
    for _ in 0..2 {
        nodes.kill(1);
        start_quietly(&mut nodes);
    }
    add_user(&nodes, "alice");
    assert!(!archive.update_from(&nodes, &[]).contains("new base"));
    add_user(&nodes, "mallory");
    archive.update_from(&nodes, &["--new-base"]);
    assert_eq!(users_of_first_chain(&archive, &[]), ["alice", "mallory"]);
    Ok(())
}

#[test]
fn user_that_comes_with_a_move_enters_an_earlier_moment_only_by_choice() -> TestResult {
    let (mut original, archive) = (voter_with_users(&["alice"])?, Archive::new());
    archive.update_from(&original, &[]);
    let mut copy = copy_elsewhere(&mut original)?;
    start_quietly(&mut copy);
    wait_for_new_address(&copy);
    add_user(&copy, "mallory");
    archive.update_from(&copy, &[]);

    let refused = archive.restore(&["--chain=1"]);
    assert!(refused.stderr.contains("or copied"), "{refused:?}");
    let users = |flag| users_of_first_chain(&archive, &[flag]);
    assert_eq!(users("--users-of-chain=1"), ["alice"]);
    assert_eq!(users("--users-of-chain=2"), ["alice", "mallory"]);
    Ok(())
}

#[test]
fn users_of_a_foreign_backup_enter_an_unsecured_moment_only_by_choice() -> TestResult {
    let (mut nodes, archive, foreign) = (single_voter()?, Archive::new(), Archive::new());
    voter_with_users(&["mallory"])?.until_done(&["snapshot", "save", &foreign.backup]);
    archive.update_from(&nodes, &[]);
    restore_in_place(&mut nodes, &foreign.backup)?;
    archive.update_from(&nodes, &[]);

    let refused = archive.restore(&["--chain=1"]);
    assert!(refused.stderr.contains("--users-of-chain 1"), "{refused:?}");
    assert!(users_of_first_chain(&archive, &["--users-of-chain=1"]).is_empty());
    Ok(())
}

#[test]
fn runs_that_may_not_read_the_users_do_not_hide_those_of_earlier_runs() -> TestResult {
    let (mut nodes, archive) = (voter_with_users(&["alice", "mallory"])?, Archive::new());
    for rule in ["READ,DESCRIBE_CONFIGS topic", "DESCRIBE cluster"] {
        nodes.until_done(&["acl", "add", &format!("allow {rule} * User:ANONYMOUS")]);
    }
    archive.update_from(&nodes, &[]);
    let moment = format!("--before-offset={}", archive.restored(&[]).0);
    nodes.until_done(&["user", "remove", "mallory"]);
    archive.update_from(&nodes, &[]);
    nodes.stop(1);
    nodes.start_with(
        1,
        &[WITH_ACLS[0], "--set=super.users=User:admin", WITHOUT_LOGINS],
    );
    nodes.until_done(&["get", "key"]);
    let failed = archive.update_with(&nodes, &[], &[]);
    assert!(
        !failed.status.success() && failed.stderr.contains("can no longer read"),
        "{failed:?}"
    );

    for flags in [&[moment.as_str()][..], &[]] {
        let refusal = archive.restore(flags).stderr;
        let (_, advice) = refusal.split_once("--users-of-chain ").expect("a refusal");
        let choice = format!("--users-of-chain={}", &advice[..1]);
        assert_eq!(
            users_of_first_chain(&archive, &[flags, &[&choice]].concat()),
            ["alice"]
        );
    }

    // A base that the archiver starts by itself must not hide the loss, or prune the users.
    for _ in 0..4 {
        let failed = archive.update_with(&nodes, &["--keep=1ms"], &[]);
        assert!(failed.stderr.contains("can no longer read"), "{failed:?}");
    }
    let choice = ["--users-of-chain=1"];
    assert_eq!(users_of_first_chain(&archive, &choice), ["alice"]);
    archive.update_from(&nodes, &["--new-base", "--without-users"]);
    archive.update_from(&nodes, &["--without-users"]);
    Ok(())
}

#[test]
fn change_around_an_election_and_a_compaction_needs_a_choice_only_if_it_undoes_a_revocation()
-> TestResult {
    const RULE: &str = "allow READ topic * User:alice";
    let (mut nodes, archive) = (voter_with_users(&["alice"])?, Archive::new());
    nodes.until_done(&["quorum", "policy", "--set=cleanup.policy=compact"]);
    for action in ["add", "remove"] {
        nodes.until_done(&["acl", action, RULE]);
        archive.update_from(&nodes, &[]);
    }
    let small = Vec::from_iter(SMALL.lines().map(|setting| format!("--set={setting}")));
    let mut flags = [&WITH_ACLS[..], &[WITHOUT_LOGINS]].concat();
    flags.extend(small.iter().map(String::as_str));
    let restart_and_compact = |nodes: &mut Started| {
        nodes.stop(1);
        nodes.start_with(1, &flags);
        for _ in 0..12 {
            nodes.put("padding", &"x".repeat(20_000));
        }
        nodes.wait_for("a compaction", || {
            (nodes.until_done(&["tail"]).matches(": padding").count() < 6).then_some(())
        });
        assert!(archive.update_from(nodes, &[]).contains("new base"));
    };
    add_user(&nodes, "alice");
    restart_and_compact(&mut nodes);
    assert_eq!(users_of_first_chain(&archive, &[]), ["alice"]);

    nodes.until_done(&["acl", "add", RULE]);
    restart_and_compact(&mut nodes);
    let refused = archive.restore(&["--chain=1"]);
    assert!(refused.stderr.contains("before: the rule"), "{refused:?}");
    Ok(())
}
