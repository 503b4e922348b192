//! Tests that readers fail rather than pass a compaction, a restore or a rollback, and only if
//! they have to.

use super::archives::copy_tree;
use super::client_services::{compact_past, run_command, until};
use super::restoring::SMALL;
use crate::common::keys::{client_of, restore, set_policy, with_conditions};
use crate::common::{TestResult, WAIT_TIMEOUT, fixed_voter, scratch_dir, voter};
use quorate_client::internal::{BatchSource, BatchStream};
use quorate_client::{ClientBuilder, KeyError, Start};
use quorate_testbed::{Process, Voters};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Stdio};
use std::time::Duration;
use tokio::time::timeout;

/// A running `quorate tail --follow`.
struct Tail {
    process: Process,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Tail {
    fn start(nodes: &Voters, flags: &[&str]) -> TestResult<Self> {
        let mut command = nodes.client(&[&["tail", "--follow"], flags].concat());
        let mut process = Process::spawn(command.stdout(Stdio::piped()))?;
        let lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        Ok(Self { process, lines })
    }

    /// Returns whether the command prints `key` before it exits.
    fn prints(&mut self, key: &str) -> bool {
        let wanted = format!(": {key} = ");
        (self.lines).any(|line| line.expect("text").contains(&wanted))
    }

    fn signal(&self, signal: Signal) -> TestResult {
        Ok(kill_process(Pid::from_child(&self.process), signal)?)
    }

    fn assert_fails_before(mut self, key: &str) -> TestResult {
        assert!(!self.prints(key), "it has passed the gap");
        assert_eq!(self.process.wait()?.code(), Some(7));
        Ok(())
    }
}

fn compacting_voter() -> TestResult<Voters> {
    let voter = voter().setting(SMALL).start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    Ok(voter)
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_behind_a_compaction_gets_the_original_records_or_fails() -> TestResult {
    let mut voter = compacting_voter()?;
    let client = client_of(&voter).await?;
    client.put("first", "").await?;
    let mut tail = Tail::start(&voter, &[])?;
    for key in ["second", "third"] {
        client.put(key, "").await?;
        assert!(tail.prints(key));
    }
    tail.signal(Signal::STOP)?;
    // The restart ends the Fetch that the command has left waiting.
    voter.stop(1)?;
    voter.restart(1)?;
    let old = client.put("key", "old").await?;
    compact_past(&client, client.put("key", "new").await?).await?;

    // The leader still has the overwritten record in its memory.
    let mut watch = client.watch("key", Some(old)).await?;
    assert_eq!(watch.next().await?[0].offset, old);
    let mut records = client.records(old).await?;
    assert_eq!(records.next().await.expect("no end")?.offset, old);

    voter.stop(1)?;
    voter.restart(1)?;
    client.put("last", "").await?;
    tail.signal(Signal::CONT)?;
    tail.assert_fails_before("last")?;
    let refused = client.records(old).await?.next().await;
    assert!(matches!(refused, Some(Err(KeyError::Compacted(at))) if at == old));
    let mut skipping = client.records(old).await?.allow_skips();
    assert_eq!(skipping.next().await.expect("no end")?.offset.0, old.0 + 1);
    let from = format!("--from={old}");
    let refused = run_command(&voter, &["tail", &from]);
    assert_eq!(refused.status.code(), Some(7));
    assert!(refused.stderr.contains("--allow-skips"), "{refused:?}");

    // A reader from the start expects a compacted log.
    let mut all = client.records(Start::Earliest).await?;
    while all.next().await.expect("no end")?.key != Some("last".into()) {}
    assert!(Tail::start(&voter, &[])?.prints("last"));
    for flags in [&["--from=0"][..], &[&from, "--allow-skips"]] {
        let printed = run_command(&voter, &[&["tail"], flags].concat()).expect_success();
        assert!(printed.contains("key = new") && !printed.contains("key = old"));
    }

    // A later policy does not bring the records back.
    set_policy(&voter, &["cleanup.policy=keep"]).expect_success();
    let refused = client.records(old).await?.next().await;
    assert!(matches!(refused, Some(Err(KeyError::Compacted(at))) if at == old));
    Ok(())
}

/// Otherwise the compaction of an election's record would look like a skip to an idle reader.
#[tokio::test(flavor = "multi_thread")]
async fn idle_readers_pass_the_control_records_at_the_end_of_the_log() -> TestResult {
    let mut voter = compacting_voter()?;
    let client = client_of(&voter).await?;
    let data_end = client.put("key", "old").await? + 1;
    voter.stop(1)?;
    voter.restart(1)?;
    let mut watch = client.watch("key", Some(data_end)).await?;
    let mut records = client.records(data_end).await?;
    let waiting = async {
        while watch.position().min(records.position()) == data_end {
            let both = async { tokio::join!(watch.next(), records.next()) };
            assert!(timeout(Duration::from_millis(100), both).await.is_err());
        }
    };
    timeout(WAIT_TIMEOUT, waiting).await?;
    let offset = client.put("key", "new").await?;
    assert_eq!(watch.next().await?[0].offset, offset);
    assert_eq!(records.next().await.expect("no end")?.offset, offset);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tail_continues_after_a_restore_only_if_it_may_skip() -> TestResult {
    let mut voter = with_conditions(fixed_voter().start()?);
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    client_of(&voter).await?.put("kept", "").await?;
    run_command(&voter, &["snapshot", "save", &backup.to_string_lossy()]).expect_success();
    let lost = client_of(&voter).await?.put("lost", "").await?;
    let mut strict = Tail::start(&voter, &[])?;
    let mut skipping = Tail::start(&voter, &["--allow-skips"])?;
    assert!(strict.prints("lost") && skipping.prints("lost"));
    restore(&mut voter, &backup)?;
    client_of(&voter).await?.put("new", "").await?;
    assert!(skipping.prints("new"));

    // A saved offset shows whether its reader has seen a record that the restore has undone.
    let resume_at = |offset| run_command(&voter, &["tail", &format!("--from={offset}")]);
    for offset in [lost.0 - 1, lost.0] {
        assert!(resume_at(offset).expect_success().contains(": new = "));
    }
    assert_eq!(resume_at(lost.0 + 1).status.code(), Some(7));
    strict.assert_fails_before("new")
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_notice_a_rollback_also_at_an_observer_that_has_kept_running() -> TestResult {
    let mut nodes = voter().observers(1).start()?;
    client_of(&nodes).await?.put("first", "").await?;
    nodes.wait_until_caught_up(2)?;
    // The observer misses all records that the rollback undoes, so it follows the leader later.
    nodes.stop(1)?;
    nodes.pause(2)?;
    let volume = scratch_dir();
    copy_tree(&nodes.data_dir(1), volume.path())?;
    nodes.restart(1)?;
    let client = ClientBuilder::new(nodes.address(1)).read_from_replicas(None);
    let client = client.connect().await?;
    let mut watch = client.watch("", None).await?;
    let mut records = client.records(Start::Latest).await?;
    let mut tails = [
        Tail::start(&nodes, &[])?,
        Tail::start(&nodes, &["--replicas"])?,
    ];
    let undone = client.put("undone", "").await?;
    assert_eq!(watch.next().await?[0].offset, undone);
    assert_eq!(records.next().await.expect("no end")?.offset, undone);
    for tail in &mut tails {
        assert!(tail.prints("undone"));
        tail.signal(Signal::STOP)?;
    }

    nodes.stop(1)?;
    std::fs::remove_dir_all(nodes.data_dir(1))?;
    copy_tree(volume.path(), &nodes.data_dir(1))?;
    nodes.restart(1)?;
    nodes.resume(2)?;
    let writer = client_of(&nodes).await?;
    for key in ["replacement", "filler", "last"] {
        writer.put(key, "").await?;
    }
    nodes.wait_until_caught_up(2)?;
    let mut probe = client.clone();
    probe.describe_quorum().await?;
    let leader = probe.leader_address().cloned();
    until("the client reads at the observer", async || {
        let mut stream = BatchStream::new(undone, BatchSource::Replicas);
        stream.fetch(&mut probe).await?;
        Ok(probe.leader_address() != leader.as_ref())
    })
    .await?;

    assert!(matches!(watch.next().await, Err(KeyError::ListAgain(_))));
    let ended = records.next().await.expect("an open stream").unwrap_err();
    assert!(ended.to_string().contains("rollback"), "{ended}");
    for tail in tails {
        tail.signal(Signal::CONT)?;
        tail.assert_fails_before("last")?;
    }
    Ok(())
}
