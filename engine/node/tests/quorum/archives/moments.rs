//! Checks the size of a restored moment, and what a restore says if it may not be the expected one.

use super::{Archive, copy_tree, single_voter};
use crate::common::{QUORATE, TestResult, WAIT_TIMEOUT, run};
use quorate_client::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

fn flip_bit_in(file: &Path, text: &str) -> TestResult {
    let mut bytes = fs::read(file)?;
    let mut windows = bytes.windows(text.len());
    let at = windows.position(|window| window == text.as_bytes());
    bytes[at.expect("the text")] ^= 1;
    Ok(fs::write(file, bytes)?)
}

fn record_count(backup: &str) -> TestResult<u64> {
    Ok(quorate_storage::inspect_snapshot(Path::new(backup), &mut drop)?.records)
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_of_a_compacted_log_has_one_record_for_each_key() -> TestResult {
    // That is more keys than the first key map of a restore has room for.
    const KEYS: u64 = 3000;
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    let client = quorate_client::connect(nodes.client(1)).await?;
    let mut moments = Vec::new();
    for value in ["a", "b", "c"] {
        let writes = (0..KEYS).map(|key| Write::put(format!("many/{key}"), value));
        client.write(&Vec::from_iter(writes)).await?;
        archive.update_from(&nodes, &[]);
        moments.push(archive.restored(&[]));
    }
    assert_eq!(record_count(&archive.backup)?, 3 * KEYS + 1);

    nodes.until_done(&["quorum", "policy", "--set=cleanup.policy=compact"]);
    archive.update_from(&nodes, &[]);
    assert_eq!(archive.restored(&[]).1, moments[2].1);
    assert_eq!(record_count(&archive.backup)?, KEYS + 1);

    // A consumer may not have read the tombstones yet.
    client.delete_prefix("many/").await?;
    client.put("key", "last").await?;
    archive.update_from(&nodes, &[]);
    let (_, keys) = archive.restored(&[]);
    assert_eq!((keys.len(), record_count(&archive.backup)?), (1, KEYS + 1));

    nodes.until_done(&["quorum", "policy", "--set=delete.retention.ms=1"]);
    archive.update_from(&nodes, &[]);
    assert_eq!(archive.restored(&[]).1, keys);
    assert_eq!(record_count(&archive.backup)?, 1);
    let first = fs::read(&archive.backup)?;
    archive.restore(&[]).expect_success();
    assert!(first == fs::read(&archive.backup)?, "two restores differ");

    nodes.kill(1);
    fs::remove_dir_all(nodes.dir(1))?;
    nodes.start_new(1, &["--from", &archive.backup]);
    assert_eq!(nodes.get("key"), "last");
    Ok(())
}

#[test]
fn copy_with_the_runs_from_before_and_after_a_rollback_of_the_archiver_restores_both() -> TestResult
{
    let (nodes, archive, copy) = (single_voter()?, Archive::new(), Archive::new());
    let run_with = |value| {
        nodes.put("key", value);
        archive.update_from(&nodes, &[]);
        copy_tree(archive.dir.as_ref(), copy.dir.as_ref())
    };
    run_with("one")?;
    let old_disk = archive.scratch.path().join("disk");
    copy_tree(archive.dir.as_ref(), &old_disk)?;
    run_with("two")?;
    run_with("three")?;
    let time = archive.chains()[0]["last_time"].clone();
    fs::remove_dir_all(&archive.dir)?;
    fs::rename(old_disk, &archive.dir)?;
    for value in ["four", "five", "six"] {
        run_with(value)?;
        assert_eq!(copy.restored(&[]).1["key"].1, value);
    }
    let flags = ["--time", time.as_str().expect("a time")];
    assert_eq!(copy.restored(&flags).1["key"].1, "three");
    copy.verify().expect_success();
    Ok(())
}

#[test]
fn restore_names_the_archive_from_before_a_loss_of_all_disks() -> TestResult {
    let (mut nodes, lost, copy) = (single_voter()?, Archive::new(), Archive::new());
    lost.update_from(&nodes, &[]);
    assert_eq!(lost.restore(&[]).stderr, "");
    let time = lost.chains()[0]["last_time"].clone();
    nodes.kill(1);
    fs::remove_dir_all(nodes.dir(1))?;
    nodes.start_new(1, &[]);
    copy.update_from(&nodes, &[]);
    copy_tree(lost.dir.as_ref(), copy.dir.as_ref())?;

    for flags in [&[][..], &["--time", time.as_str().expect("a time")]] {
        let warning = copy.restore(flags).stderr;
        let (_, rest) = warning.split_once("--archive-id ").expect("a warning");
        let id = rest.split(' ').next().expect("an id");
        let (_, keys) = copy.restored(&[flags, &["--archive-id", id]].concat());
        assert_eq!(keys["key"].1, "first");
    }
    let refused = copy.restore(&["--archive-id=7"]);
    assert!(refused.stderr.contains("no archive with"), "{refused:?}");
    Ok(())
}

#[test]
fn damage_blocks_no_moment_that_intact_files_can_restore() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    archive.update_from(&nodes, &[]);
    nodes.put("key", "second");
    archive.update_from(&nodes, &[]);
    let offset = format!("--before-offset={}", archive.restored(&[]).0);
    let time = archive.chains()[0]["last_time"].clone();
    let time = format!("--time={}", time.as_str().expect("a time"));
    nodes.put("key", "third");
    archive.update_from(&nodes, &["--new-base"]);

    let files = archive.files();
    let assert_restores = |flags: &[&str]| {
        for moment in [&offset, &time] {
            let (_, keys) = archive.restored(&[flags, &[moment.as_str()]].concat());
            assert_eq!(keys["key"].1, "second");
        }
    };
    fs::write(&files[1], "this piece had no records")?;
    assert_restores(&["--chain=1"]);

    // The log keeps all records, so the second base has these moments too.
    flip_bit_in(&files[0], "first")?;
    assert_restores(&[]);
    let refused = archive.restore(&[&offset, "--chain=1"]);
    assert!(refused.stderr.contains(".base is damaged"), "{refused:?}");
    fs::remove_file(&files[0])?;
    assert_restores(&[]);
    Ok(())
}

#[test]
fn old_state_gets_a_warning_and_an_unknown_zone_a_refusal() -> TestResult {
    let archive = Archive::new();
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/quorum/archives/sample");
    let restore = |zone: &str, time: &str| {
        let _ = fs::remove_file(&archive.backup);
        let mut command = Command::new(QUORATE);
        command.args([
            "archive",
            "restore",
            sample,
            &archive.backup,
            "--time",
            time,
        ]);
        command.env("TZ", zone);
        run(command, "", WAIT_TIMEOUT)
    };
    for (zone, time) in [
        ("Etc/UTC", "2027-01-03 10:05"),
        ("CET-1", "2027-01-03 11:05"),
        ("Europe/Berlim", "2027-01-03 11:05+01:00"),
    ] {
        let restored = restore(zone, time);
        assert!(
            restored.status.success() && restored.stderr.is_empty(),
            "{restored:?}"
        );
    }
    let refused = restore("Europe/Berlim", "2027-01-03 11:05");
    assert!(
        !refused.status.success() && refused.stderr.contains("Berlim"),
        "{refused:?}"
    );
    let late = restore("UTC", "2027-01-03 13:10");
    assert!(
        late.status.success() && late.stderr.contains("3 h 6 min older"),
        "{late:?}"
    );
    Ok(())
}
