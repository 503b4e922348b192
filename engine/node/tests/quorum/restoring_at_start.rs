//! Checks that `quorate start --from` restores a lost quorum, and never replaces a living one.

use crate::common::{Started, TOPIC, TestResult};
use rustix::process::Signal;
use std::fs;
use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const ALL: [u16; 3] = [1, 2, 3];
const RESTORING: &str = "have restored the same backup";
const OBSERVING: &str = "joins as an observer";

/// Returns a quorum in which `color` is `new`, and the path of a backup in which it is `old`.
fn quorum_with_backup() -> TestResult<(Started, String)> {
    let mut nodes = Started::new(3)?;
    for id in ALL {
        nodes.start_new(id, &[]);
    }
    nodes.put("color", "old");
    let backup = save(&nodes, "backup");
    write_new_color(&nodes);
    Ok((nodes, backup))
}

fn save(nodes: &Started, name: &str) -> String {
    let path = nodes.dir(1).with_file_name(name).display().to_string();
    nodes.until_done(&["snapshot", "save", &path]);
    path
}

fn write_new_color(nodes: &Started) {
    nodes.put("color", "new");
    nodes.wait_for_voters();
    for id in ALL {
        nodes.wait_for_bootstrap(id);
    }
}

pub(super) fn wipe(nodes: &mut Started, ids: &[u16]) {
    for &id in ids {
        nodes.kill(id);
        fs::remove_dir_all(nodes.dir(id)).expect("a directory to lose");
    }
}

fn start_from(nodes: &mut Started, ids: &[u16], backup: &str) {
    for &id in ids {
        nodes.start_with(id, &["--from", backup]);
    }
}

fn promote(nodes: &Started, observers: &[u16]) {
    nodes.wait_for("the wiped nodes observe", || {
        let described = nodes.describe();
        let listed = described["observers"].as_array()?;
        observers
            .iter()
            .all(|id| listed.iter().any(|one| one["id"] == *id))
            .then_some(())
    });
    nodes.until_done(&["quorum", "reassign", "--voters", "1,2,3", "--wait"]);
}

#[test]
fn restore_needs_the_same_backup_on_all_voters_and_later_starts_ignore_it() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    let other = save(&nodes, "other");
    wipe(&mut nodes, &ALL);
    let refused = nodes.expect_refused_start(1, &["--from", "missing"]);
    assert!(
        refused.stderr.contains("cannot restore missing"),
        "{refused:?}"
    );

    // Kill node 1 during or just after its restore.
    start_from(&mut nodes, &[1], &backup);
    nodes.wait_for_log(1, RESTORING);
    start_from(&mut nodes, &[1, 2], &backup);
    start_from(&mut nodes, &[3], &other);
    nodes.wait_for_log(3, "different backups");
    start_from(&mut nodes, &[3], &backup);
    assert_eq!(nodes.get("color"), "old");

    write_new_color(&nodes);
    fs::remove_file(&backup)?;
    for id in ALL {
        nodes.kill(id);
    }
    start_from(&mut nodes, &ALL, &backup);
    assert_eq!(nodes.get("color"), "new");
    Ok(())
}

#[test]
fn backup_with_a_damaged_record_is_refused_and_leaves_the_directory_usable() -> TestResult {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &[]);
    nodes.put("color", "precious");
    let backup = save(&nodes, "backup");
    let mut bytes = fs::read(&backup)?;
    let at = bytes.windows(8).position(|word| word == b"precious");
    bytes[at.ok_or("no record")?] ^= 1;
    fs::write(&backup, bytes)?;
    wipe(&mut nodes, &[1]);
    let refused = nodes.expect_refused_start(1, &["--from", &backup]);
    assert!(refused.stderr.contains("Correct --from"), "{refused:?}");
    nodes.start_new(1, &[]);
    assert_eq!(nodes.until_done(&["list", ""]), "");
    Ok(())
}

#[test]
fn single_wiped_voter_becomes_an_observer_instead_of_restoring_the_backup() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    wipe(&mut nodes, &[3]);
    start_from(&mut nodes, &[3], &backup);
    nodes.wait_for_log(3, OBSERVING);
    promote(&nodes, &[3]);
    nodes.wait_for_voters();

    wipe(&mut nodes, &[1]);
    for id in [2, 3] {
        nodes.pause(id);
    }
    start_from(&mut nodes, &[1], &backup);
    nodes.wait_for_log(1, RESTORING);
    for id in [2, 3] {
        nodes.signal(id, Signal::CONT);
    }
    nodes.wait_for_log(1, OBSERVING);
    promote(&nodes, &[1]);
    assert_eq!(nodes.get("color"), "new");
    Ok(())
}

#[test]
fn two_wiped_voters_wait_for_an_unreachable_third_and_keep_its_newer_records() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    // The flag has stayed in the commands since an earlier restore of the same file.
    wipe(&mut nodes, &ALL);
    start_from(&mut nodes, &ALL, &backup);
    write_new_color(&nodes);

    nodes.pause(3);
    wipe(&mut nodes, &[1, 2]);
    start_from(&mut nodes, &[1, 2], &backup);
    for id in [1, 2] {
        nodes.wait_for_log(id, "continues after the offset gap");
    }
    start_from(&mut nodes, &[2], &backup);
    nodes.wait_for_log(2, &format!("waiting for {}", nodes.list(&[3])));
    nodes.signal(3, Signal::CONT);
    for id in [1, 2] {
        nodes.wait_for_log(id, OBSERVING);
    }

    for id in ALL {
        nodes.kill(id);
    }
    let config = nodes
        .dir(3)
        .join("commands.properties")
        .display()
        .to_string();
    let dir = nodes.dir(3).display().to_string();
    nodes
        .run_client(&["recover", "--yes", "--dir", &dir, "--config", &config])
        .expect_success();
    start_from(&mut nodes, &ALL, &backup);
    promote(&nodes, &[1, 2]);
    assert_eq!(nodes.get("color"), "new");
    Ok(())
}

#[test]
fn a_log_that_has_lost_its_identity_file_is_not_overwritten() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    for id in ALL {
        nodes.kill(id);
    }
    fs::remove_file(nodes.dir(1).join("meta.properties"))?;
    for _ in 0..2 {
        let refused = nodes.expect_refused_start(1, &["--from", &backup]);
        assert!(
            refused.stderr.contains("has no meta.properties"),
            "{refused:?}"
        );
    }
    assert!(
        nodes
            .dir(1)
            .join(format!("{TOPIC}-0/{:020}.log", 0))
            .exists()
    );
    Ok(())
}

#[test]
fn node_with_acls_rejects_clients_until_all_voters_agree_on_the_restore() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    wipe(&mut nodes, &ALL);
    let flags = [
        "--from",
        &backup,
        "--set=super.users=User:ANONYMOUS",
        "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ];
    nodes.start_with(1, &flags);
    nodes.wait_for_log(1, "waiting for");
    let mut client = TcpStream::connect(nodes.client(1))?;
    // The node closes the connection before any login, so an old password is never accepted.
    client.set_read_timeout(Some(Duration::from_secs(60)))?;
    assert_eq!(client.read(&mut [0])?, 0);
    for id in [2, 3] {
        nodes.start_with(id, &flags);
    }
    assert_eq!(nodes.get("color"), "old");
    Ok(())
}

#[test]
fn a_log_that_is_moved_back_after_a_failed_restore_is_not_deleted() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    let log = nodes.dir(1).join(format!("{TOPIC}-0"));
    let aside = nodes.dir(1).with_file_name("aside");
    nodes.kill(1);
    fs::rename(&log, &aside)?;
    fs::remove_dir_all(nodes.dir(1))?;
    wipe(&mut nodes, &[2, 3]);
    let taken_port = nodes.wait_for("a free port", || TcpListener::bind(nodes.client(1)).ok());
    nodes.expect_refused_start(1, &["--from", &backup]);
    drop(taken_port);
    assert!(nodes.dir(1).join("quorate-restoring").exists());

    fs::rename(&aside, &log)?;
    let refused = nodes.expect_refused_start(1, &["--from", &backup]);
    assert!(
        refused.stderr.contains("has no meta.properties"),
        "{refused:?}"
    );
    assert!(log.join(format!("{:020}.log", 0)).exists());
    Ok(())
}

#[test]
fn second_restore_reports_a_leftover_log_and_completes_once_it_is_removed() -> TestResult {
    let (mut nodes, backup) = quorum_with_backup()?;
    wipe(&mut nodes, &ALL);
    start_from(&mut nodes, &ALL, &backup);
    write_new_color(&nodes);
    nodes.kill(3);
    wipe(&mut nodes, &[1, 2]);
    start_from(&mut nodes, &[1], &backup);
    nodes.wait_for_log(1, "waiting for");
    start_from(&mut nodes, &[3], &backup);
    nodes.wait_for_log(1, "still has a log from an earlier restore");
    nodes.stop(1);
    wipe(&mut nodes, &[3]);
    start_from(&mut nodes, &ALL, &backup);
    assert_eq!(nodes.get("color"), "old");
    Ok(())
}
