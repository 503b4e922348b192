//! Runs the recipe that undoes a wrong delete, and checks what a restore does to logins.

use super::users::voter_with_users;
use super::{Archive, copy_tree, single_voter};
use crate::common::keys::{client_of, set_policy};
use crate::common::{
    CommandResult, QUORATE, Started, TestResult, WAIT_TIMEOUT, fixed_voter, quorate, run, s,
};
use crate::quorum::restoring_at_start::wipe;
use quorate_client::{Client, Write};
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, Codec, NewRecord, TTL_HEADER, compress_batch};
use quorate_raft::{Epoch, Offset};
use quorate_testbed::Process;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

/// Starts a scratch quorum, and returns it with its description.
pub(super) fn open(archive: &Archive, flags: &[&str]) -> TestResult<(Process, Value)> {
    // The tests themselves may run under `nohup`.
    let mut command = Command::new("env");
    command.args(["--default-signal=HUP", QUORATE]);
    command
        .args(["archive", "open", &archive.dir, "--json"])
        .args(flags);
    command.env("TMPDIR", archive.scratch.path());
    let mut process = Process::spawn(command.stdout(Stdio::piped()))?;
    let mut line = String::new();
    BufReader::new(process.stdout.as_mut().expect("piped")).read_line(&mut line)?;
    Ok((process, serde_json::from_str(&line)?))
}

pub(super) fn cluster_id(nodes: &Started) -> String {
    let archive = Archive::new();
    archive.update_from(nodes, &[]);
    let id = &archive.chains()[0]["cluster_id"];
    id.as_str().expect("a text").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_keys_come_back_without_locks_and_without_overwriting_newer_ones() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    for key in ["jobs/a", "jobs/b", "jobs/door/lock", "jobs/later/.waiters"] {
        nodes.until_done(&["put", key, "old", "--if-absent"]);
    }
    let client = quorate_client::connect(nodes.client(1)).await?;
    let _lock = client.lock("jobs/leader", "", s(3600)).await?;
    nodes.until_done(&["delete", "--prefix", "jobs/"]);
    nodes.put("jobs/b", "new");
    let _later_lock = client.lock("jobs/later", "", s(3600)).await?;

    archive.update_from(&nodes, &[]);
    let log = nodes.until_done(&["tail"]);
    let deletion = log.lines().find(|line| line.ends_with("= (no value)"));
    let (offset, _) = deletion
        .and_then(|line| line.split_once(':'))
        .expect("a deletion");
    let (mut scratch, opened) = open(&archive, &["--before-offset", offset])?;
    let from = opened["bootstrap_server"].as_str().expect("an address");
    let copied = nodes.until_done(&["copy-keys", "jobs/", "--from", from]);
    assert_eq!(copied, "jobs/a\njobs/door/lock\n");
    assert_eq!([nodes.get("jobs/a"), nodes.get("jobs/b")], ["old", "new"]);

    let pid = rustix::process::Pid::from_child(&scratch);
    rustix::process::kill_process(pid, Signal::INT)?;
    assert!(scratch.wait()?.success());
    assert_eq!(fs::read_dir(archive.scratch.path())?.count(), 1);
    Ok(())
}

#[test]
fn wrong_puts_are_undone_unless_their_keys_have_changed_again() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    for key in ["a", "b", "c", "gone"] {
        nodes.put(&format!("jobs/{key}"), "old");
    }
    let put_wrongly = |key| nodes.until_done(&["put", key, "wrong"]).trim().to_owned();
    let [first, _, _, last] = ["jobs/a", "jobs/b", "jobs/new", "jobs/c"].map(put_wrongly);
    nodes.put("jobs/b", "repaired");
    nodes.until_done(&["delete", "jobs/gone"]);
    archive.update_from(&nodes, &[]);

    let undo = format!("--undo-puts={first}-{last}");
    let copy_from_before = |offset: &str| -> TestResult<_> {
        let (_scratch, opened) = open(&archive, &["--before-offset", offset])?;
        let from = opened["bootstrap_server"].as_str().expect("an address");
        Ok(nodes.run_client(&["copy-keys", "jobs/", "--from", from, &undo]))
    };
    let too_early = copy_from_before(&(first.parse::<i64>()? - 1).to_string())?;
    assert!(too_early.stderr.contains("outdated"), "{too_early:?}");
    let live = nodes.run_client(&["copy-keys", "jobs/", "--from", &nodes.client(1), &undo]);
    assert!(live.stderr.contains("not a scratch quorum"), "{live:?}");
    let too_late = copy_from_before(&last)?;
    assert!(too_late.stderr.contains("put of jobs/a"), "{too_late:?}");
    assert!(!too_late.status.success() && too_late.stdout.is_empty());
    let undone = copy_from_before(&first)?;
    assert!(undone.stderr.contains("jobs/new stays"), "{undone:?}");
    assert_eq!(undone.stdout, "jobs/a\njobs/c\n");
    let values = ["a", "b", "c", "new"].map(|key| nodes.get(&format!("jobs/{key}")));
    assert_eq!(values, ["old", "repaired", "old", "wrong"]);
    assert!(!nodes.run_client(&["get", "jobs/gone"]).status.success());
    Ok(())
}

#[test]
fn deleted_key_does_not_come_back_with_a_value_that_it_had_lost_before() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    for key in ["jobs/changed", "jobs/repeated", "jobs/untouched"] {
        nodes.put(key, "old");
    }
    archive.update_from(&nodes, &[]);
    nodes.put("jobs/changed", "new");
    nodes.put("jobs/repeated", "old");
    nodes.until_done(&["delete", "--prefix", "jobs/"]);
    nodes.put("other", "");
    let (_scratch, opened) = open(&archive, &[])?;
    let from = opened["bootstrap_server"].as_str().expect("an address");
    let copied = nodes.run_client(&["copy-keys", "jobs/", "--from", from]);
    assert!(copied.stderr.contains("jobs/changed got"), "{copied:?}");
    assert!(copied.stderr.contains("--before-offset"), "{copied:?}");
    assert_eq!(copied.expect_success(), "jobs/repeated\njobs/untouched\n");
    Ok(())
}

/// Follows the manual's steps to undo the put at `offset`, with more `flags` for the moment.
fn undo_put(
    nodes: &Started,
    archive: &Archive,
    offset: &str,
    flags: &[&str],
) -> TestResult<CommandResult> {
    let (_scratch, opened) = open(archive, &[&["--before-offset", offset], flags].concat())?;
    let from = opened["bootstrap_server"].as_str().expect("an address");
    Ok(nodes.run_client(&["copy-keys", "", "--from", from, "--undo-puts", offset]))
}

#[test]
fn undo_refuses_the_moment_of_another_cluster_but_not_that_of_a_predecessor() -> TestResult {
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    let (staging, foreign) = (single_voter()?, Archive::new());
    for _ in 0..10 {
        staging.put("key", "staging");
    }
    foreign.update_from(&staging, &[]);
    let wrong = nodes.until_done(&["put", "key", "wrong"]);
    let refused = undo_put(&nodes, &foreign, wrong.trim(), &[])?;
    assert!(refused.stderr.contains("target is cluster"), "{refused:?}");
    assert_eq!(nodes.get("key"), "wrong");

    archive.update_from(&nodes, &[]);
    archive.restore(&[]).expect_success();
    wipe(&mut nodes, &[1]);
    nodes.start_new(1, &["--from", &archive.backup]);
    archive.update_from(&nodes, &[]);
    undo_put(&nodes, &archive, wrong.trim(), &["--chain=1"])?.expect_success();
    assert_eq!(nodes.get("key"), "first");
    Ok(())
}

#[test]
fn undo_refuses_a_moment_that_a_rollback_has_undone() -> TestResult {
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    let volume = archive.scratch.path().join("volume");
    nodes.stop(1);
    copy_tree(&nodes.dir(1), &volume)?;
    nodes.start(1);
    for _ in 0..10 {
        nodes.put("key", "undone");
    }
    archive.update_from(&nodes, &[]);
    wipe(&mut nodes, &[1]);
    fs::rename(volume, nodes.dir(1))?;
    nodes.start(1);
    nodes.put("other", "");
    let wrong = nodes.until_done(&["put", "key", "wrong"]);
    let refused = undo_put(&nodes, &archive, wrong.trim(), &[])?;
    assert!(refused.stderr.contains("has another log"), "{refused:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_gives_the_value_that_shares_a_batch_with_the_wrong_put() -> TestResult {
    for policy in ["keep", "compact"] {
        let (nodes, archive) = (single_voter()?, Archive::new());
        nodes.until_done(&[
            "quorum",
            "policy",
            &format!("--set=cleanup.policy={policy}"),
        ]);
        archive.update_from(&nodes, &[]);
        let client = quorate_client::connect(nodes.client(1)).await?;
        let writes = [("key", "today"), ("key", "typo"), ("last", "")];
        let first = client
            .write(&writes.map(|(key, value)| Write::put(key, value)))
            .await?;
        archive.update_from(&nodes, &[]);
        undo_put(&nodes, &archive, &(first + 1).to_string(), &[])?.expect_success();
        assert_eq!(nodes.get("key"), "today");
    }
    Ok(())
}

#[test]
fn printed_command_deletes_the_key_that_a_wrong_put_has_created() -> TestResult {
    const KEY: &str = "-it's a $KEY";
    let (nodes, archive) = (single_voter()?, Archive::new());
    let server = format!("--bootstrap-server={}", nodes.client(1));
    let wrong = quorate(&["put", &server, "--", KEY, ""], "", WAIT_TIMEOUT).expect_success();
    archive.update_from(&nodes, &[]);
    let advice = undo_put(&nodes, &archive, wrong.trim(), &[])?.stderr;
    let (_, command) = advice.split_once("run: quorate").expect("a command");
    let mut shell = Command::new("sh");
    let words = command.lines().next().expect("a line");
    shell.args(["-c", &format!("\"$0\"{words}"), QUORATE]);
    run(shell, "", WAIT_TIMEOUT).expect_success();
    assert_eq!(nodes.until_done(&["list", "", "--keys-only"]), "key\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_keys_and_values_that_a_producer_can_store_are_copied() -> TestResult {
    let (source, target) = (single_voter()?, single_voter()?);
    let client = quorate_client::connect(source.client(1)).await?;
    let batch_of = |key: &[u8], value: &[u8]| {
        let mut batch = BatchBuilder::produced();
        batch.push(NewRecord {
            key: Some(key),
            ..NewRecord::value(0, value)
        });
        batch.build()
    };
    let mut random = vec![0; BATCH_BYTES_MAX];
    fastrand::Rng::with_seed(1).fill(&mut random);
    let overhead = batch_of(b"jobs/full", &random).len() - random.len();
    let packed = batch_of(b"jobs/packed", &vec![b'x'; BATCH_BYTES_MAX + 1000]);
    for batch in [
        batch_of(b"jobs/full", &random[overhead..]),
        batch_of(format!("jobs/{}", "k".repeat(40_000)).as_bytes(), b"long"),
        compress_batch(&packed, Codec::Lz4).expect("a smaller batch"),
        batch_of(b"jobs/z", b"small"),
    ] {
        client.append(batch.into()).await?;
    }
    let copied = target.run_client(&["copy-keys", "jobs/", "--from", &source.client(1)]);
    assert!(copied.status.success(), "{}", copied.stderr);
    let copy = quorate_client::connect(target.client(1)).await?;
    let [old, new] = [client.list("jobs/").await?, copy.list("jobs/").await?]
        .map(|all| Vec::from_iter(all.entries.into_iter().map(|one| (one.key, one.value))));
    assert!(old.len() == 4 && old == new, "{} keys", new.len());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn scratch_quorum_refuses_appends_but_stores_the_offsets_of_groups() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    nodes.put("newer", "");
    let (_scratch, opened) = open(&archive, &[])?;
    let address = opened["bootstrap_server"].as_str().expect("an address");
    let (live, scratch) = (nodes.client(1), format!("--bootstrap-server={address}"));
    for words in [&["copy-keys", "", "--from", &live][..], &["append"]] {
        let refused = quorate(&[words, &[&scratch]].concat(), "line\n", WAIT_TIMEOUT);
        assert!(
            !refused.status.success() && refused.stderr.contains("read-only"),
            "{refused:?}"
        );
    }
    let mut client = quorate_client::connect(address).await?;
    let entries = client.list("").await?.entries;
    assert_eq!(entries.len(), 1);
    client.commit_offset("readers", entries[0].offset).await?;
    assert_eq!(client.committed_offsets().await?.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_finishes_although_nobody_reads_its_output() -> TestResult {
    let (source, target) = (single_voter()?, single_voter()?);
    let client = quorate_client::connect(source.client(1)).await?;
    for key in ["jobs/a", "jobs/b", "jobs/c"] {
        client.put(key, "x".repeat(20_000)).await?;
    }
    let (reader, writer) = std::io::pipe()?;
    drop(reader);
    let status = Command::new(QUORATE)
        .args(["copy-keys", "jobs/", "--from", &source.client(1)])
        .args(["--bootstrap-server", &target.client(1)])
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .status()?;
    assert!(status.success());
    assert_eq!(target.until_done(&["list", "jobs/"]).lines().count(), 3);
    Ok(())
}

/// Writes `key` with a TTL header, and returns its offset.
async fn put_with_ttl(client: &Client, key: &str, ttl_ms: &str) -> TestResult<i64> {
    let mut batch = BatchBuilder::new(Offset(0), Epoch(0));
    batch.push(NewRecord {
        key: Some(key.as_bytes()),
        value: Some(b"alive"),
        headers: &[(TTL_HEADER, Some(ttl_ms.as_bytes()))],
        ..NewRecord::default()
    });
    Ok(client.append(batch.build().into()).await?.0)
}

#[tokio::test(flavor = "multi_thread")]
async fn key_with_a_ttl_is_never_copied_and_expires_only_after_a_real_restore() -> TestResult {
    // Unlike `quorate start`, such a quorum begins without expiry.
    let (voter, archive) = (fixed_voter().start()?, Archive::new());
    run(voter.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    set_policy(&voter, &["cleanup.policy=compact", "conditions=on"]).expect_success();
    archive.update(&voter, &[]).expect_success();
    set_policy(&voter, &["expiry=on"]).expect_success();
    let client = client_of(&voter).await?;
    client.put("jobs/plain", "").await?;
    let end = put_with_ttl(&client, "jobs/worker", "100").await? + 1;
    client.put("jobs/later", "").await?;
    archive.update(&voter, &[]).expect_success();

    // The moment lies within the run that has the switch.
    let moment = format!("--before-offset={end}");
    let (_scratch, opened) = open(&archive, &[&moment])?;
    let from = opened["bootstrap_server"].as_str().expect("an address");
    assert_eq!(archive.restored(&[&moment]).1.len(), 2);
    let mut restored = Started::new(1)?;
    restored.start_new(1, &["--from", &archive.backup]);
    restored.wait_for("the expiry of the key", || {
        (!restored.until_done(&["list", "jobs/"]).contains("worker")).then_some(())
    });

    restored.until_done(&["delete", "jobs/plain"]);
    let copied = restored.run_client(&["copy-keys", "jobs/", "--from", from]);
    assert!(
        copied.stderr.contains("jobs/worker has a TTL"),
        "{copied:?}"
    );
    assert_eq!(copied.stdout, "jobs/plain\n");
    Ok(())
}

#[test]
fn scratch_quorum_stops_and_deletes_its_data_when_its_terminal_closes() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    let (mut scratch, opened) = open(&archive, &[])?;
    let address = opened["bootstrap_server"].as_str().expect("an address");
    let get = ["get", "key", "--bootstrap-server", address];
    assert_eq!(quorate(&get, "", WAIT_TIMEOUT).expect_success(), "first");

    rustix::process::kill_process(rustix::process::Pid::from_child(&scratch), Signal::HUP)?;
    let status = nodes.wait_for("the end of the scratch quorum", || {
        scratch.try_wait().ok()?
    });
    assert!(status.success());
    assert_eq!(fs::read_dir(archive.scratch.path())?.count(), 1);
    Ok(())
}

#[test]
fn restore_keeps_a_later_revocation_and_a_scratch_quorum_needs_its_certificate() -> TestResult {
    let (nodes, archive) = (voter_with_users(&["alice"])?, Archive::new());
    nodes.put("secret", "value");
    archive.update_from(&nodes, &[]);
    let moment = format!("--before-offset={}", archive.restored(&[]).0);
    nodes.until_done(&["user", "remove", "alice"]);
    archive.update_from(&nodes, &[]);

    let has_alice = || {
        let inspect = ["snapshot", "inspect", &archive.backup, "--json"];
        quorate(&inspect, "", WAIT_TIMEOUT)
            .expect_success()
            .contains("alice")
    };
    assert!(
        archive
            .restore(&[&moment])
            .expect_success()
            .contains("0 users")
            && !has_alice()
    );
    let printed = archive.restore(&[&moment, "--old-users"]).expect_success();
    assert!(printed.contains("works again: alice") && has_alice());

    // An open quorum that replaces this one does not take the protection from its moments.
    let (open_quorum, continued) = (single_voter()?, Archive::new());
    copy_tree(archive.dir.as_ref(), continued.dir.as_ref())?;
    let accept = format!("--accept-cluster={}", cluster_id(&open_quorum));
    continued.update_from(&open_quorum, &[&accept]);
    let printed = continued.restore(&["--chain=1"]).expect_success();
    assert!(printed.contains("0 users"), "{printed}");

    // This file has the removal, and a later one refers to it.
    archive.update_from(&nodes, &[]);
    fs::remove_file(&archive.files()[1])?;
    let refused = archive.restore(&[&moment]);
    assert!(
        refused.stderr.contains("is missing, so a login"),
        "{refused:?}"
    );
    archive.restore(&[&moment, "--old-users"]).expect_success();

    let (_scratch, opened) = open(&archive, &[&moment])?;
    let [address, config] =
        ["bootstrap_server", "command_config"].map(|name| opened[name].as_str().expect("a text"));
    let get = [
        "get",
        "secret",
        "--bootstrap-server",
        address,
        "--command-config",
        config,
    ];
    assert_eq!(quorate(&get, "", WAIT_TIMEOUT).expect_success(), "value");
    assert!(!quorate(&get[..4], "", WAIT_TIMEOUT).status.success());
    Ok(())
}
