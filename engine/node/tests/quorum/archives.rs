//! Tests `quorate archive`: its runs under faults, its restores, and its bad files.
//!
//! `SEED` selects other writes, faults and moments. The timing of real nodes still varies.

mod at_start;
mod bucket_faults;
mod bucket_harness;
mod copies;
mod costs;
mod drill;
mod exit_codes;
mod files;
mod model;
mod moments;
mod undo;
mod upkeep;
mod users;

use crate::common::{CommandResult, QUORATE, Started, TestResult, WAIT_TIMEOUT, run, scratch_dir};
use quorate_testbed::Voters;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// The offset and the value of each key.
type Keys = BTreeMap<String, (i64, String)>;

/// An archive, with a place for the backups that are restored from it.
struct Archive {
    scratch: TempDir,
    dir: String,
    backup: String,
    /// The variables that the commands need for a bucket.
    environment: Vec<(&'static str, String)>,
}

impl Archive {
    fn new() -> Self {
        let scratch = scratch_dir();
        let path = |name| scratch.path().join(name).display().to_string();
        Self {
            dir: path("archive"),
            backup: path("backup"),
            environment: Vec::new(),
            scratch,
        }
    }

    fn update(&self, voters: &Voters, flags: &[&str]) -> CommandResult {
        let mut command = voters.client(&["archive", "update", &self.dir]);
        command.args(flags).envs(self.environment.clone());
        run(command, "", WAIT_TIMEOUT)
    }

    /// Repeats a run until it has archived the newest state, even if earlier moments are lost.
    fn update_from(&self, nodes: &Started, flags: &[&str]) -> String {
        nodes.wait_for("a run of the archiver", || {
            let run = nodes.run_client(&[&["archive", "update", &self.dir], flags].concat());
            has_newest_state(&run).then_some(run.stdout)
        })
    }

    fn verify(&self) -> CommandResult {
        self.run(&["archive", "verify", &self.dir, "--json"])
    }

    fn run(&self, words: &[&str]) -> CommandResult {
        let mut command = Command::new(QUORATE);
        command.args(words).envs(self.environment.clone());
        run(command, "", WAIT_TIMEOUT)
    }

    fn chains(&self) -> Vec<Value> {
        let summary: Value = serde_json::from_str(&self.verify().expect_success()).expect("JSON");
        summary["chains"].as_array().expect("chains").clone()
    }

    fn restore(&self, flags: &[&str]) -> CommandResult {
        let _ = fs::remove_file(&self.backup);
        let words = [&["archive", "restore", &self.dir, &self.backup], flags].concat();
        self.run(&words)
    }

    /// Restores a moment, and returns the end offset and the keys of the backup.
    fn restored(&self, flags: &[&str]) -> (i64, Keys) {
        self.restore(flags).expect_success();
        read_backup(&self.backup)
    }

    /// Returns the paths of all bases and pieces, oldest first.
    fn files(&self) -> Vec<PathBuf> {
        let mut paths = vec![PathBuf::from(&self.dir)];
        for _ in 0..3 {
            let entries = paths.iter().flat_map(fs::read_dir).flatten().flatten();
            paths = entries.map(|entry| entry.path()).collect();
        }
        paths.sort();
        paths
    }
}

const LACKS_USERS: Option<i32> = Some(8);
const LOST_MOMENTS: Option<i32> = Some(9);

fn has_newest_state(run: &CommandResult) -> bool {
    run.status.success() || run.status.code() == LOST_MOMENTS
}

/// Returns the end offset and the keys of a backup file.
fn read_backup(path: &str) -> (i64, Keys) {
    let contents = quorate_storage::inspect_snapshot(Path::new(path), &mut drop);
    let end = contents.expect("a sound backup").info.id.offset.0;
    let bytes = fs::read(path).expect("a backup");
    let mut keys = Keys::new();
    let mut decompressor = quorate_format::Decompressor::new();
    for (header, range) in quorate_format::batches(&bytes).flatten() {
        let records = decompressor.records(&bytes[range]).expect("records");
        for record in records.flatten().filter(|_| !header.is_control()) {
            let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
            let key = text(record.key.expect("a key"));
            match record.value {
                Some(value) => keys.insert(key, (record.offset.0, text(value))),
                None => keys.remove(&key),
            };
        }
    }
    (end, keys)
}

pub fn copy_tree(from: &Path, to: &Path) -> TestResult {
    let status = Command::new("cp").arg("-aT").args([from, to]).status()?;
    assert!(status.success());
    Ok(())
}

fn single_voter() -> TestResult<Started> {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &[]);
    nodes.put("key", "first");
    Ok(nodes)
}

#[test]
fn rollback_starts_a_separate_chain_and_makes_its_offsets_ambiguous() -> TestResult {
    roll_back_between_two_runs(false)
}

#[test]
fn rollback_is_noticed_although_compaction_has_passed_the_last_archived_batch() -> TestResult {
    roll_back_between_two_runs(true)
}

fn roll_back_between_two_runs(compacts: bool) -> TestResult {
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    if compacts {
        let policy = [
            "--set=cleanup.policy=compact",
            "--set=delete.retention.ms=1",
        ];
        nodes.until_done(&[&["quorum", "policy"], &policy[..]].concat());
    }
    let copy = archive.scratch.path().join("volume");
    nodes.stop(1);
    copy_tree(&nodes.dir(1), &copy)?;
    for value in ["lost", "kept"] {
        nodes.start(1);
        nodes.put("key", value);
        if compacts && value == "kept" {
            nodes.put("other", "overwritten");
            nodes.until_done(&["delete", "other"]);
            nodes.put("last", "");
            nodes.wait_for("a compaction", || {
                (!nodes.until_done(&["tail"]).contains("overwritten")).then_some(())
            });
        }
        let printed = archive.update_from(&nodes, &[]);
        assert_eq!(
            printed.contains("rolled back"),
            value == "kept",
            "{printed}"
        );
        nodes.stop(1);
        if value == "lost" {
            fs::remove_dir_all(nodes.dir(1))?;
            fs::rename(&copy, nodes.dir(1))?;
        }
    }
    assert_eq!(archive.restored(&[]).1["key"].1, "kept");
    let offset = format!("--before-offset={}", archive.restored(&["--chain=1"]).0);
    assert!(archive.restore(&[&offset]).stderr.contains("--chain"));
    assert_eq!(archive.restored(&[&offset, "--chain=1"]).1["key"].1, "lost");
    Ok(())
}

#[test]
fn archive_follows_a_restore_in_place_but_refuses_another_cluster() -> TestResult {
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    archive.restore(&[]).expect_success();

    let mut staging = Started::new(1)?;
    staging.start_new(1, &["--from", &archive.backup]);
    assert_eq!(staging.get("key"), "first");
    let refused = staging.run_client(&["archive", "update", &archive.dir]);
    assert!(refused.stderr.contains("--accept-cluster"), "{refused:?}");
    assert_eq!(archive.files().len(), 1);

    nodes.kill(1);
    fs::remove_dir_all(nodes.dir(1))?;
    nodes.start_new(1, &["--from", &archive.backup]);
    assert_eq!(nodes.get("key"), "first");
    assert!(
        archive
            .update_from(&nodes, &[])
            .contains("cannot be restored")
    );
    for value in ["second", "third"] {
        nodes.put("key", value);
        assert!(!archive.update_from(&nodes, &[]).contains("new base"));
        assert_eq!(archive.restored(&[]).1["key"].1, value);
    }
    assert_eq!(archive.chains().len(), 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_of_a_small_log_between_two_runs_leaves_no_gap() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    let policy = [
        "--set=cleanup.policy=compact",
        "--set=delete.retention.ms=1",
    ];
    nodes.until_done(&[&["quorum", "policy"], &policy[..]].concat());
    archive.update_from(&nodes, &[]);
    let client = quorate_client::connect(nodes.client(1)).await?;
    client.put("key", "overwritten").await?;
    let overwrite = client.put("key", "newest").await?;
    client.put("other", "").await?;
    nodes.wait_for("a compaction", || {
        (!nodes.until_done(&["tail"]).contains("overwritten")).then_some(())
    });

    // An operator who has made a mistake may stop the compaction first.
    nodes.until_done(&["quorum", "policy", "--set=cleanup.policy=keep"]);
    let printed = archive.update_from(&nodes, &[]);
    assert!(!printed.contains("cannot be restored"), "{printed}");
    let (_, keys) = archive.restored(&[&format!("--before-offset={overwrite}")]);
    assert_eq!(keys["key"].1, "overwritten");

    // The newest moment has only what the log has, although it is no longer compacted.
    archive.restore(&[]).expect_success();
    assert!(!String::from_utf8_lossy(&fs::read(&archive.backup)?).contains("overwritten"));
    Ok(())
}

#[test]
fn offset_is_restored_from_the_run_that_ended_there_instead_of_a_later_base() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    let moment = format!("--before-offset={}", archive.restored(&[]).0);
    nodes.put("key", "second");
    archive.update_from(&nodes, &["--new-base"]);
    let printed = archive.restore(&[&moment]).expect_success();
    assert!(printed.contains("of chain 1, the end of"), "{printed}");
    Ok(())
}

#[test]
fn archive_that_began_again_is_not_mixed_with_the_earlier_one_in_its_copy() -> TestResult {
    let (nodes, lost, bucket) = (single_voter()?, Archive::new(), Archive::new());
    lost.update_from(&nodes, &[]);
    lost.update_from(&nodes, &["--new-base"]);
    nodes.put("key", "second");
    bucket.update_from(&nodes, &[]);
    for entry in fs::read_dir(&lost.dir)?.flatten() {
        fs::rename(entry.path(), Path::new(&bucket.dir).join(entry.file_name()))?;
    }
    assert_eq!(bucket.restored(&[]).1["key"].1, "second");
    let verified = nodes.until_done(&["archive", "verify", &bucket.dir]);
    assert!(
        verified.contains("also has an earlier archive"),
        "{verified}"
    );
    assert!(!bucket.update_from(&nodes, &["--keep=1h"]).contains("base"));
    Ok(())
}

#[test]
fn pruning_keeps_the_last_chain_that_began_before_the_kept_period() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    let numbers = || Vec::from_iter(archive.chains().iter().map(|one| one["chain"].clone()));
    archive.update_from(&nodes, &[]);
    for _ in 0..2 {
        archive.update_from(&nodes, &["--new-base", "--keep=1h"]);
    }
    assert_eq!(numbers(), [1, 2, 3]);
    let warned = nodes.run_client(&["archive", "update", &archive.dir, "--keep=1ms"]);
    assert!(warned.stderr.contains("a month is 30d"), "{warned:?}");
    assert_eq!(numbers(), [1, 2, 3]);
    // Each chain is older than this period, so the third one is needed until the fourth is.
    let printed = archive.update_from(&nodes, &["--keep=1ms"]);
    assert!(printed.contains("pruned 000002") && !printed.contains("cannot be restored"));
    assert_eq!(numbers(), [3, 4]);
    Ok(())
}

#[test]
fn save_before_an_offset_ends_at_a_whole_batch() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    let first: i64 = nodes.until_done(&["put", "other", ""]).trim().parse()?;
    nodes.until_done(&["put", "other/", ""]);
    nodes.until_done(&["delete", "--prefix", "other"]);
    let save = |offset: i64| {
        let flag = format!("--before-offset={offset}");
        nodes.run_client(&["snapshot", "save", &archive.backup, &flag])
    };
    save(first + 3).expect_success();
    let (end, keys) = read_backup(&archive.backup);
    assert_eq!((end, keys.len()), (first + 2, 3));
    assert!(save(first + 100).stderr.contains("but not before"));
    Ok(())
}
