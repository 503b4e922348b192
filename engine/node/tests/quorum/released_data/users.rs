//! Tests the stored users and ACLs of a secured voter, in files and in the log, and its backups.

use super::fixtures;
use crate::common::{
    AuthMethod, CommandResult, PASSWORD, Secured, TestResult, USER, WAIT_TIMEOUT, assert_refused,
    fixed_voter, format, quorate, run, run_to_exit,
};
use crate::quorum::archives::copy_tree;
use crate::quorum::last_release::last_release;
use crate::quorum::restoring::{SMALL, compact_past, put, run_client, save, set_compact};
use quorate_testbed::CLUSTER_ID;
use std::fs;
use std::path::Path;

/// The user that was added before the snapshot, and may only read.
const READER: &str = "reader";
/// The user that was added after the snapshot, and may do anything on the topic except write.
const DENIED_WRITER: &str = "denied-writer";
/// The user that the snapshot has, but that was removed later.
const REMOVED: &str = "removed";

const ACLS: [&str; 6] = [
    "allow ALL topic * User:alice",
    "allow ALL topic * User:denied-writer",
    "allow DESCRIBE cluster * User:alice",
    "allow DESCRIBE topic * User:reader",
    "allow READ topic * User:reader",
    "deny WRITE topic * User:denied-writer",
];

/// Stores the directory of a killed voter and its backup. All users have the same password.
fn write_secured(fixture: &Path, switches_to_log: bool) -> TestResult {
    let mut secured = Secured::of(fixed_voter().program(last_release()).setting(SMALL))?;
    let voter = &mut secured.voters;
    let add_user = |name| {
        run(voter.client(&["user", "add", name]), PASSWORD, WAIT_TIMEOUT).expect_success();
    };
    // The release must write this user too, in place of the entry that the harness has made.
    add_user(USER);
    if switches_to_log {
        run_client(voter, &["security", "switch"]);
    }
    set_compact(voter, "86400000");
    add_user(READER);
    add_user(REMOVED);
    run_client(voter, &["acl", "add", ACLS[3], ACLS[4]]);
    compact_past(voter, put(voter, "key", Some(b"stored value"))?);
    add_user(DENIED_WRITER);
    run_client(voter, &["user", "remove", REMOVED]);
    run_client(voter, &["acl", "add", ACLS[1], ACLS[5]]);
    save(voter, &fixture.join("backup"));
    voter.kill(1)?;
    copy_tree(&voter.data_dir(1), &fixture.join("voter"))
}

/// Runs a client command that logs in with `mechanism`.
fn run_as(
    secured: &Secured,
    mechanism: &'static str,
    (user, password): (&str, &str),
    words: &[&str],
) -> TestResult<CommandResult> {
    let method = AuthMethod::Login(mechanism);
    let settings = secured.settings(method).replace(PASSWORD, "PASSWORD");
    let file = secured.file("login.properties");
    fs::write(
        &file,
        settings.replace(USER, user).replace("PASSWORD", password),
    )?;
    let server = format!("--bootstrap-server={}", secured.bootstrap(method));
    let config = format!("--command-config={}", file.display());
    Ok(quorate(
        &[words, &[&server, &config]].concat(),
        "line\n",
        WAIT_TIMEOUT,
    ))
}

/// Starts the voter, and asserts that it has the stored record, users and ACLs, and enforces them.
fn assert_access_is_whole(secured: &mut Secured) -> TestResult {
    secured.voters.start_all()?;
    let acls = run_client(&secured.voters, &["acl", "list"]);
    let mut acls = Vec::from_iter(acls.lines());
    acls.sort_unstable();
    assert_eq!(acls, ACLS);
    let users = run_client(&secured.voters, &["user", "list"]);
    let users = users.lines().filter_map(|line| line.split(' ').next());
    assert_eq!(Vec::from_iter(users), [USER, DENIED_WRITER, READER]);

    for (mechanism, user) in [
        ("SCRAM-SHA-256", READER),
        ("SCRAM-SHA-512", DENIED_WRITER),
        ("PLAIN", USER),
    ] {
        let log = run_as(secured, mechanism, (user, PASSWORD), &["tail"])?.expect_success();
        assert!(log.contains("stored value"));
        let appended = run_as(
            secured,
            mechanism,
            (user, PASSWORD),
            &["append", "--key=new"],
        )?;
        if user == USER {
            appended.expect_success();
        } else {
            assert_refused(&appended, &["AUTHORIZATION_FAILED"]);
        }
    }
    for login in [(REMOVED, PASSWORD), (READER, "wrong")] {
        assert_refused(&run_as(secured, "PLAIN", login, &["tail"])?, &["login"]);
    }
    Ok(())
}

/// Checks the directory and the backup of a fixture. A restore also gets the files `copied`.
fn assert_opens_whole(fixture: &Path, copied: &[&str]) -> TestResult {
    let mut secured = Secured::format(fixed_voter())?;
    let data_dir = secured.voters.data_dir(1);
    fs::remove_dir_all(&data_dir)?;
    fs::rename(fixture.join("voter"), &data_dir)?;
    assert_access_is_whole(&mut secured)?;

    // The oldest fixture has no backup, because it could not have recorded its protection.
    let backup = fixture.join("backup").display().to_string();
    if !fs::exists(&backup)? {
        return Ok(());
    }
    secured.voters.kill(1)?;
    fs::rename(&data_dir, fixture.join("voter"))?;
    let flags = ["--cluster-id", CLUSTER_ID, "--from", &backup];
    format(secured.voters.config(1), &flags).expect_success();
    for name in copied {
        fs::copy(fixture.join("voter").join(name), data_dir.join(name))?;
    }
    assert_access_is_whole(&mut secured)?;

    let unsecured = fixed_voter().configure()?;
    let mut refusal = format(unsecured.config(1), &flags);
    if refusal.status.success() {
        refusal = run_to_exit(&unsecured, 1);
    }
    assert_refused(&refusal, &["authorizer"]);
    Ok(())
}

#[test]
fn users_and_acls_in_files_open_whole() -> TestResult {
    for fixture in fixtures("users-in-files").unpack_each(|to| write_secured(to, false).unwrap()) {
        assert_opens_whole(fixture.path(), &["users.txt", "acls.txt"])?;
    }
    Ok(())
}

#[test]
fn users_and_acls_in_the_log_open_whole_and_restore() -> TestResult {
    for fixture in fixtures("users-in-log").unpack_each(|to| write_secured(to, true).unwrap()) {
        assert_opens_whole(fixture.path(), &[])?;
    }
    Ok(())
}
