//! Tests that backups finish during compaction, and that a restored quorum keeps its policy and
//! never reuses an offset.

use super::run_until_success;
use crate::common::{
    FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, assert_passing, assert_refused,
    commit_offset, committed_offset, consumer_from, fixed_voter, fixed_voters, format, get,
    numbered_batch, quorate, read_all, run, scratch_dir, server, voter, voters, wait_for,
};
use quorate_client::{Client, ListenerKind, Offset, read_records};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_storage::{FileDisk, read_history, read_log_version};
use quorate_testbed::Voters;
use rdkafka::Message;
use rdkafka::error::KafkaError;
use serde_json::Value;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use std::{fs, thread};

pub const GAP: i64 = 1_000_000_000_000;
pub const SMALL: &str = "internal.metadata.log.segment.bytes=65536
metadata.log.max.record.bytes.between.snapshots=65536";

pub fn run_client(voters: &Voters, arguments: &[&str]) -> String {
    run(voters.client(arguments), "", WAIT_TIMEOUT).expect_success()
}

pub fn lines(word: &str, count: usize) -> String {
    (0..count).map(|n| format!("{word} {n}\n")).collect()
}

pub fn leader_client(voters: &Voters) -> TestResult<RawClient> {
    let leader = voters.leader()?.leader_id;
    let client = RawClient::connect(&voters.address(leader))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    Ok(client)
}

pub fn put(voters: &Voters, key: &str, value: Option<&[u8]>) -> TestResult<i64> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        timestamp: 1,
        key: Some(key.as_bytes()),
        value,
        headers: &[],
    });
    let batch = builder.build();
    Ok(wait_for("an append", || {
        let produced = leader_client(voters).ok()?.produce(&batch).ok()?;
        (produced.error == 0).then_some(produced.offset)
    }))
}

pub fn log_start(voters: &Voters, id: i32) -> Option<i64> {
    let status = get(&voters.admin_address(id), "/api/status").ok()?;
    serde_json::from_str::<Value>(&status.body).ok()?["quorum"]["log_start_offset"].as_i64()
}

/// Updates one key until the logs of all nodes begin after `offset`.
pub fn compact_past(voters: &Voters, offset: i64) {
    wait_for("the log to begin later", || {
        put(voters, "filler", Some(&[7; 8192])).ok()?;
        let mut ids = voters.ids();
        ids.all(|id| log_start(voters, id) > Some(offset))
            .then_some(())
    });
}

pub fn upgrade(voters: &Voters) {
    wait_for("the upgrade", || {
        let upgraded = run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT);
        upgraded.status.success().then_some(())
    });
}

pub fn set_compact(voters: &Voters, delete_retention_ms: &str) {
    upgrade(voters);
    let retention = format!("delete.retention.ms={delete_retention_ms}");
    let policy = "cleanup.policy=compact";
    run_client(
        voters,
        &["quorum", "policy", "--set", policy, "--set", &retention],
    );
}

/// Kills and wipes all voters, and restores them from `backup`. Returns the output of the last
/// `quorate format`.
pub fn restore(voters: &mut Voters, backup: &Path) -> TestResult<String> {
    let ids: Vec<i32> = voters.ids().collect();
    voters.kill_all(&ids)?;
    let mut said = String::new();
    for id in ids {
        fs::remove_dir_all(voters.data_dir(id))?;
        let more = [
            "--cluster-id",
            "restored",
            "--from",
            &backup.to_string_lossy(),
        ];
        said = format(voters.config(id), &more).expect_success();
    }
    voters.start_all()?;
    Ok(said)
}

pub fn save(voters: &Voters, backup: &Path) {
    run_client(voters, &["snapshot", "save", &backup.to_string_lossy()]);
}

/// Asserts that `quorate tail`, the client library and librdkafka all read exactly `expected`,
/// starting at offset `from`.
pub fn assert_all_read(voters: &Voters, from: i64, expected: &str) -> TestResult {
    let tailed = run_client(
        voters,
        &["tail", "--allow-skips", "--from", &from.to_string()],
    );
    let values = tailed.lines().filter_map(|line| line.split_once(": "));
    let tailed: String = values.map(|(_, value)| format!("{value}\n")).collect();
    assert_eq!(tailed, expected, "tail");

    let bootstrap = [(
        "127.0.0.1".to_owned(),
        voters.port(voters.leader()?.leader_id),
    )];
    let read = quorate_client::run(async {
        let mut client = Client::connect(&bootstrap, ListenerKind::Client).await?;
        let mut next = Offset(from);
        let mut read = Vec::new();
        loop {
            let fetched = client.fetch(next, 0, 1 << 20).await?;
            next = read_records(&fetched, next, |record| {
                read.extend([record.value.unwrap_or_default(), b"\n"].concat());
            })?;
            if next >= fetched.high_watermark {
                return TestResult::Ok(read);
            }
        }
    })?;
    assert_eq!(String::from_utf8_lossy(&read.expect("records")), expected);

    let consumer = consumer_from(&voters.bootstrap(), from);
    let mut read = Vec::new();
    wait_for("librdkafka reads to the end", || {
        loop {
            match consumer.poll(Duration::from_millis(100))? {
                Ok(message) => read.extend([message.payload().unwrap_or_default(), b"\n"].concat()),
                Err(KafkaError::PartitionEOF(_)) => return Some(()),
                Err(error) => {
                    assert_passing(&error);
                    return None;
                }
            }
        }
    });
    assert_eq!(String::from_utf8_lossy(&read), expected, "librdkafka");
    Ok(())
}

#[test]
fn consumer_that_was_ahead_of_the_backup_gets_every_new_record() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    voters.append(&lines("saved", 100))?;
    assert!(commit_offset(voters.port(1), "g", 17).is_none());
    save(&voters, &backup);
    let saved = read_all(&voters.bootstrap());
    // The restart gives the lost records a later epoch than any in the backup.
    voters.stop(1)?;
    voters.start_all()?;
    voters.append(&lines("lost", 50))?;
    let producer = leader_client(&voters)?.init_producer_id(None)?.id;
    let numbered = |sequence| numbered_batch(b"numbered", producer, 0, sequence);
    assert_eq!(leader_client(&voters)?.produce(&numbered(0))?.error, 0);
    let lost = voters.leader()?;

    // This consumer keeps its position and its epoch across the restore.
    let running = consumer_from(&voters.bootstrap(), 0);
    let next_value = || match running.poll(Duration::from_millis(100))? {
        Ok(message) => message.payload().map(<[u8]>::to_vec),
        Err(KafkaError::PartitionEOF(_)) => None,
        Err(error) => {
            assert_passing(&error);
            None
        }
    };
    wait_for("the last lost record", || {
        next_value().filter(|value| value == b"numbered")
    });

    let said = restore(&mut voters, &backup)?;
    assert!(said.contains("follows the clock"), "{said}");
    assert_eq!(read_all(&voters.bootstrap()), saved);
    assert_eq!(committed_offset(&voters, "g"), Some(17));
    assert!(voters.leader()?.leader_epoch > lost.leader_epoch);
    voters.append(&lines("new", 80))?;
    for value in lines("new", 80).lines() {
        assert_eq!(wait_for("a new record", next_value), value.as_bytes());
    }
    assert_all_read(&voters, lost.high_watermark.0, &lines("new", 80))?;

    // The producer continues, and a retry is still appended once.
    let first = leader_client(&voters)?.produce(&numbered(1))?;
    assert_eq!((first.error, first.offset > GAP), (0, true));
    assert_eq!(leader_client(&voters)?.produce(&numbered(1))?, first);

    // The backup of a restored quorum contains an offset gap.
    save(&voters, &backup);
    let saved = read_all(&voters.bootstrap());
    assert_eq!(saved.len(), 181);
    voters.append(&lines("lost", 5))?;
    let position = voters.leader()?.high_watermark.0;
    restore(&mut voters, &backup)?;
    assert_eq!(read_all(&voters.bootstrap()), saved);
    voters.append(&lines("newer", 9))?;
    assert_all_read(&voters, position, &lines("newer", 9))
}

#[test]
fn static_quorum_keeps_the_backups_cleanup_policy_after_a_restore() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .setting(SMALL)
        .start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    set_compact(&voters, "0");
    put(&voters, "stays", Some(b"old"))?;
    put(&voters, "deleted", Some(b"value"))?;
    put(&voters, "stays", Some(b"new"))?;
    put(&voters, "deleted", None)?;
    save(&voters, &backup);
    let said = restore(&mut voters, &backup)?;
    assert!(said.contains("cleanup.policy=compact"), "{said}");
    let origin = |id| {
        read_history(&FileDisk, &voters.log_dir(id)).map(|one| one.history_id.restore_origin_id)
    };
    assert_ne!(origin(1)?, 0);
    assert_eq!([origin(2)?, origin(3)?], [origin(1)?; 2]);

    // The tombstone expires, and the value before it must not come back.
    let values = wait_for("the tombstone to expire", || {
        compact_past(&voters, put(&voters, "filler", Some(b"")).ok()?);
        let mut records = read_all(&voters.bootstrap());
        records.retain(|record| record.key.as_deref() != Some(b"filler"));
        let values = records.into_iter().map(|record| record.value);
        values.collect::<Option<Vec<_>>>()
    });
    assert_eq!(values, [b"new"]);

    voters.kill_all(&[1, 2, 3])?;
    voters.start_all()?;
    let is_compacted =
        || run_client(&voters, &["quorum", "policy"]).contains("cleanup.policy=compact");
    assert!(is_compacted());
    upgrade(&voters);
    assert!(is_compacted());
    Ok(())
}

#[test]
fn restored_directory_has_a_format_version_that_the_first_release_rejects() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    voters.append("saved\n")?;
    save(&voters, &backup);
    voters.stop(1)?;
    fs::remove_dir_all(voters.data_dir(1))?;
    let more = ["--cluster-id", "new", "--from", &backup.to_string_lossy()];
    format(voters.config(1), &more).expect_success();
    assert_eq!(read_log_version(&FileDisk, &voters.log_dir(1))?, 1);
    Ok(())
}

#[test]
fn caught_up_consumer_continues_after_restoring_a_log_emptied_by_retention() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    upgrade(&voters);
    voters.append(&lines("old", 20))?;
    let position = voters.leader()?.high_watermark.0;
    let set = |setting| run_client(&voters, &["quorum", "policy", "--set", setting]);
    set("cleanup.policy=delete");
    set("retention.ms=500");
    wait_for("retention", || {
        log_start(&voters, 1).filter(|start| *start >= position)
    });
    set("retention.ms=3600000");
    save(&voters, &backup);
    restore(&mut voters, &backup)?;
    voters.append(&lines("new", 5))?;
    assert_all_read(&voters, position, &lines("new", 5))
}

#[test]
fn caught_up_consumer_continues_after_the_restored_records_expire() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    voters.append(&lines("old", 20))?;
    let position = voters.leader()?.high_watermark.0;
    save(&voters, &backup);
    restore(&mut voters, &backup)?;
    upgrade(&voters);
    let set = |setting| run_client(&voters, &["quorum", "policy", "--set", setting]);
    set("cleanup.policy=delete");
    set("retention.ms=500");
    wait_for("retention", || {
        run_until_success(&voters, &["tail"])
            .is_empty()
            .then_some(())
    });
    set("retention.ms=3600000");
    voters.append(&lines("new", 5))?;
    assert_all_read(&voters, position, &lines("new", 5))
}

#[test]
fn concurrent_policy_changes_all_take_effect() -> TestResult {
    let voters = voters(3).start()?;
    let names = ["retention.ms", "retention.bytes", "delete.retention.ms"];
    for round in 0..30 {
        let settings = names.map(|name| format!("{name}={}", 90_000_000 + round));
        thread::scope(|scope| {
            for setting in &settings {
                let command = voters.client(&["quorum", "policy", "--set", setting]);
                scope.spawn(|| run(command, "", WAIT_TIMEOUT).expect_success());
            }
        });
        let policy = run_client(&voters, &["quorum", "policy"]);
        let is_set = |setting: &String| policy.lines().any(|line| line == setting);
        assert!(settings.iter().all(is_set), "round {round}: {policy}");
    }
    Ok(())
}

/// The state with which a test holds back the Fetch requests that pass through a relay.
#[derive(Default)]
struct Hold {
    is_on: AtomicBool,
    held: AtomicUsize,
}

fn relay(listener: TcpListener, to: String, hold: &Arc<Hold>) {
    fn pass(mut client: TcpStream, to: &str, hold: &Hold) -> io::Result<()> {
        let mut server = TcpStream::connect(to)?;
        let mut responses = server.try_clone()?;
        let mut back = client.try_clone()?;
        thread::spawn(move || io::copy(&mut responses, &mut back));
        let mut size = [0; 4];
        while client.read_exact(&mut size).is_ok() {
            let mut request = vec![0; u32::from_be_bytes(size) as usize];
            client.read_exact(&mut request)?;
            if request[..2] == [0, 1] && hold.is_on.load(SeqCst) {
                hold.held.fetch_add(1, SeqCst);
                wait_for("the release", || (!hold.is_on.load(SeqCst)).then_some(()));
            }
            server.write_all(&[&size[..], &request].concat())?;
        }
        server.shutdown(Shutdown::Both)
    }
    let hold = Arc::clone(hold);
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let to = to.clone();
            let hold = Arc::clone(&hold);
            thread::spawn(move || pass(client, &to, &hold));
        }
    });
}

fn voter_behind_relay() -> TestResult<(Voters, Arc<Hold>)> {
    let mut voters = voter().setting(SMALL).configure()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let hold = Arc::<Hold>::default();
    let front = listener.local_addr()?;
    let peer = voters.peer_address(1);
    voters.set(
        1,
        &format!("advertised.listeners=CLIENT://{front},CONTROLLER://{peer}"),
    )?;
    relay(listener, voters.address(1), &hold);
    voters.start_all()?;
    Ok((voters, hold))
}

fn compacted_behind_relay() -> TestResult<(Voters, Arc<Hold>)> {
    let (voters, hold) = voter_behind_relay()?;
    set_compact(&voters, "86400000");
    Ok((voters, hold))
}

#[test]
fn backup_and_checkpoint_complete_although_their_last_records_are_compacted() -> TestResult {
    let (voters, hold) = compacted_behind_relay()?;
    let dir = scratch_dir();
    let to = dir.path().to_string_lossy();
    let backup = dir.path().join("backup");
    let backup = backup.to_string_lossy();
    for arguments in [["snapshot", "save", &backup], ["checkpoint", "--to", &to]] {
        let last = put(&voters, "moved", Some(b"before"))?;
        hold.held.store(0, SeqCst);
        hold.is_on.store(true, SeqCst);
        let printed = thread::scope(|scope| {
            let command = scope.spawn(|| run_client(&voters, &arguments));
            wait_for("a Fetch", || (hold.held.load(SeqCst) > 0).then_some(()));
            let moved = put(&voters, "moved", Some(b"meanwhile")).expect("an offset");
            compact_past(&voters, moved.max(last));
            hold.is_on.store(false, SeqCst);
            command.join().expect("a command that ends")
        });
        let path = match arguments[0] {
            "snapshot" => &backup,
            _ => printed.trim(),
        };
        quorate(&["snapshot", "inspect", path], "", WAIT_TIMEOUT).expect_success();
        let content = fs::read(path)?;
        assert!(
            content.windows(9).any(|bytes| bytes == b"meanwhile"),
            "{path}"
        );
    }
    Ok(())
}

#[test]
fn tail_begins_at_the_new_start_if_retention_overtakes_its_first_fetch() -> TestResult {
    let (voters, hold) = voter_behind_relay()?;
    upgrade(&voters);
    let set = |setting| run_client(&voters, &["quorum", "policy", "--set", setting]);
    set("conditions=off");
    set("cleanup.policy=delete");
    for arguments in [&["tail"][..], &["tail", "--lines=5"]] {
        set("retention.ms=3600000");
        voters.append(&lines("old", 5))?;
        let end = Some(voters.leader()?.high_watermark.0);
        hold.held.store(0, SeqCst);
        hold.is_on.store(true, SeqCst);
        let printed = thread::scope(|scope| -> TestResult<String> {
            let command = scope.spawn(|| run_client(&voters, arguments));
            wait_for("a Fetch", || (hold.held.load(SeqCst) > 0).then_some(()));
            set("retention.ms=500");
            wait_for("retention", || (log_start(&voters, 1) >= end).then_some(()));
            set("retention.ms=3600000");
            voters.append(&lines("new", 1))?;
            hold.is_on.store(false, SeqCst);
            Ok(command.join().expect("a command that succeeds"))
        })?;
        assert_eq!(printed.lines().count(), 1, "{printed}");
        assert!(printed.contains(": new"), "{printed}");
    }
    Ok(())
}

#[test]
fn backup_fails_if_tombstone_retention_is_shortened_while_it_runs() -> TestResult {
    let (voters, hold) = compacted_behind_relay()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    put(&voters, "deleted", Some(b"value"))?;
    hold.is_on.store(true, SeqCst);
    let command = voters.client(&["snapshot", "save", &backup.to_string_lossy()]);
    let saved = thread::scope(|scope| {
        let command = scope.spawn(|| run(command, "", WAIT_TIMEOUT));
        wait_for("a Fetch", || (hold.held.load(SeqCst) > 0).then_some(()));
        run_client(
            &voters,
            &["quorum", "policy", "--set", "delete.retention.ms=1"],
        );
        compact_past(&voters, put(&voters, "deleted", None).expect("an offset"));
        hold.is_on.store(false, SeqCst);
        command.join().expect("a command that ends")
    });
    assert!(saved.stderr.contains("took longer than"), "{saved:?}");
    assert!(!saved.status.success() && !backup.exists(), "{saved:?}");
    Ok(())
}

#[test]
fn backup_of_a_restored_quorum_without_new_records_keeps_the_offset_gap() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    voters.append(&lines("saved", 10))?;
    let mut starts = Vec::new();
    for name in ["first", "second"] {
        save(&voters, &dir.path().join(name));
        restore(&mut voters, &dir.path().join(name))?;
        assert_eq!(read_all(&voters.bootstrap()).len(), 10);
        starts.push(log_start(&voters, 1).ok_or("no status")?);
    }
    assert!(starts[1] > starts[0] && put(&voters, "key", Some(b"new"))? > starts[1]);
    Ok(())
}

#[test]
fn snapshot_save_follows_symlinks_and_rejects_a_concurrent_save_to_the_same_file() -> TestResult {
    let voters = voter().start()?;
    let dir = scratch_dir();
    let [file, link, lock] = ["file", "link", "file.lock"].map(|name| dir.path().join(name));
    fs::write(&file, "old")?;
    std::os::unix::fs::symlink(&file, &link)?;
    let other = fs::File::create(&lock)?;
    other.lock()?;
    let refused = run(
        voters.client(&["snapshot", "save", &link.to_string_lossy()]),
        "",
        WAIT_TIMEOUT,
    );
    assert!(
        refused.stderr.contains("another save writes"),
        "{refused:?}"
    );
    assert_eq!(fs::read(&file)?, b"old");
    other.unlock()?;
    run_client(
        &voters,
        &["snapshot", "save", "--replace", &link.to_string_lossy()],
    );
    assert!(link.is_symlink() && fs::read(&file)? != b"old" && !lock.exists());
    Ok(())
}

#[test]
fn snapshot_save_overwrites_only_a_backup_of_its_own_or_of_a_restored_quorum() -> TestResult {
    let (mut own, other) = (
        fixed_voter().start()?,
        fixed_voter().cluster_id("other").start()?,
    );
    let dir = scratch_dir();
    let [backup, notes] = ["backup", "notes"].map(|name| dir.path().join(name));
    own.append("one\n")?;
    // A script may have created the file with `mktemp`.
    fs::write(&backup, "")?;
    save(&own, &backup);
    save(&own, &backup);
    fs::write(&notes, "notes")?;
    for (file, cause) in [
        (&backup, "this is cluster other"),
        (&notes, "not a readable backup"),
    ] {
        let before = fs::read(file)?;
        let command = other.client(&["snapshot", "save", &file.to_string_lossy()]);
        assert_refused(&run(command, "", WAIT_TIMEOUT), &[cause, "--replace"]);
        assert_eq!(fs::read(file)?, before);
    }
    let before = fs::read(&backup)?;
    restore(&mut own, &backup)?;
    own.append("two\n")?;
    save(&own, &backup);
    assert_ne!(fs::read(&backup)?, before);
    Ok(())
}

/// The configuration file that `quorate start` writes for other commands has no security settings.
#[test]
fn node_restored_without_its_acls_denies_access_even_if_formatted_without_authorizer() -> TestResult
{
    let mut voter = fixed_voter().start()?;
    let dir = scratch_dir();
    voter.append("secret\n")?;
    let backup = dir.path().join("backup").display().to_string();
    run_client(&voter, &["snapshot", "save", &backup]);
    voter.kill(1)?;
    fs::remove_dir_all(voter.data_dir(1))?;
    format(
        voter.config(1),
        &["--cluster-id", "restored", "--from", &backup],
    )
    .expect_success();
    let rules = voter.data_dir(1).join("acls.txt");
    fs::write(&rules, "allow READ topic * User:alice")?;
    assert_refused(
        &server(voter.config(1)),
        &["authorizer.class.name is not set"],
    );
    fs::remove_file(&rules)?;
    voter.set(
        1,
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         allow.everyone.if.no.acl.found=true",
    )?;
    for start in ["first", "second"] {
        voter.start(1)?;
        wait_for(&format!("a lock at the {start} start"), || {
            let ready = get(&voter.admin_address(1), "/readyz?verbose").ok()?;
            assert_ne!(ready.status, 200);
            ready.body.contains("acls.txt is missing").then_some(())
        });
        voter.kill(1)?;
    }
    fs::write(&rules, "")?;
    voter.start_all()?;
    assert_eq!(read_all(&voter.bootstrap()).len(), 1);
    Ok(())
}
