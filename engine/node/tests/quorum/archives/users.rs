//! Checks which users a moment gets if the quorum was restored after it.

use super::Archive;
use crate::common::{Started, TestResult, WAIT_TIMEOUT, quorate};
use std::fs;

const WITH_ACLS: [&str; 2] = [
    "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set=super.users=User:ANONYMOUS",
];

fn voter_with_users(names: &[&str]) -> TestResult<Started> {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &WITH_ACLS);
    nodes.put("key", "value");
    let server = format!("--bootstrap-server={}", nodes.client(1));
    for name in names {
        let add = ["user", "add", name, &server];
        quorate(&add, "long password\n", WAIT_TIMEOUT).expect_success();
    }
    Ok(nodes)
}

fn restore_in_place(nodes: &mut Started, backup: &str) -> TestResult {
    nodes.kill(1);
    fs::remove_dir_all(nodes.dir(1))?;
    // The clients of these tests do not log in.
    let flags = ["--from", backup, "--set=quorate.security.downgrade=true"];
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
        assert_eq!(users("--users-of-chain=2"), ["alice", "mallory"]);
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
    archive.update_from(&nodes, &[]);
    nodes.until_done(&["user", "remove", "mallory"]);
    archive.update_from(&nodes, &[]);
    assert_eq!(users_of_first_chain(&archive, &[]), ["alice"]);
    Ok(())
}
