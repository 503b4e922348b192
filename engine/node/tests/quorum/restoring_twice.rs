//! Tests the offset gap after a restore, which is derived from the clock unless an operator sets
//! it.

use crate::common::{
    FailureDetection, TestResult, fixed_voter, fixed_voters, format, read_all, scratch_dir,
    wait_for,
};
use crate::quorum::restoring::{lines, log_start, put, restore, save};
use quorate_storage::{FileDisk, read_history};
use quorate_testbed::Voters;
use std::fs;
use std::path::Path;

fn format_again(voters: &Voters, id: i32, backup: &Path, more: &[&str]) -> TestResult<String> {
    fs::remove_dir_all(voters.data_dir(id))?;
    let from = ["--cluster-id", "new", "--from", &backup.to_string_lossy()];
    Ok(format(voters.config(id), &[&from, more].concat()).expect_success())
}

fn snapshots(voters: &Voters, id: i32) -> TestResult<usize> {
    let files = fs::read_dir(voters.log_dir(id))?.flatten();
    let is_snapshot = |name: &str| name.ends_with(".checkpoint");
    Ok((files.filter(|file| is_snapshot(&file.file_name().to_string_lossy()))).count())
}

#[test]
fn later_restore_reuses_no_offset_or_epoch_of_an_earlier_one() -> TestResult {
    for count in [1, 3] {
        let mut voters = fixed_voters(count)
            .failure_detection(FailureDetection::Fixed)
            .start()?;
        let dir = scratch_dir();
        let backup = dir.path().join("backup");
        voters.append(&lines("saved", 10))?;
        save(&voters, &backup);
        let saved = read_all(&voters.bootstrap());
        let mut used = 0;
        let mut histories = Vec::new();
        for _ in 0..3 {
            restore(&mut voters, &backup)?;
            let first = put(&voters, "lock", Some(b"holder"))?;
            assert!(first > used && first < 1 << 53, "{first} after {used}");
            assert_eq!(read_all(&voters.bootstrap())[..10], saved);
            voters.append(&lines("lost", 50))?;
            used = voters.leader()?.high_watermark.0;
            let history = wait_for("the id of the history", || {
                let stored = read_history(&FileDisk, &voters.log_dir(1)).ok()?;
                Some(stored.history_id.id).filter(|id| *id != 0)
            });
            assert!(!histories.contains(&history));
            histories.push(history);
        }
    }
    Ok(())
}

#[test]
fn late_starting_voter_adopts_the_offset_gap_of_the_restored_quorum() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    voters.append(&lines("saved", 10))?;
    save(&voters, &backup);
    voters.kill_all(&[1, 2, 3])?;
    for id in [1, 2] {
        let said = format_again(&voters, id, &backup, &[])?;
        assert!(said.contains("follows the clock"), "{said}");
        voters.start(id)?;
    }
    let first = put(&voters, "key", Some(b"1"))?;
    format_again(&voters, 3, &backup, &[])?;
    voters.start(3)?;
    let start = log_start(&voters, 1).ok_or("no status")?;
    assert!((start..start + 10).contains(&first));
    wait_for("the same start", || {
        log_start(&voters, 3).filter(|own| *own == start)
    });
    voters.kill_all(&[1])?;
    let second = put(&voters, "key", Some(b"2"))?;
    assert!((first + 1..first + 20).contains(&second));
    assert_eq!(read_all(&voters.address(2)).len(), 12);
    for id in [2, 3] {
        wait_for("the first copy is removed", || {
            (snapshots(&voters, id).ok()? == 1).then_some(())
        });
    }
    Ok(())
}

#[test]
fn explicit_offset_gap_gives_a_fixed_start_offset_and_epoch() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    voters.append(&lines("saved", 10))?;
    let before = voters.leader()?;
    save(&voters, &backup);
    voters.stop(1)?;
    let said = format_again(&voters, 1, &backup, &["--offset-gap", "5000"])?;
    let start = before.high_watermark.0 + 5000;
    assert!(said.contains(&format!("at offset {start},")), "{said}");
    voters.start_all()?;
    assert_eq!(put(&voters, "key", Some(b"new"))?, start + 1);
    let epoch = voters.leader()?.leader_epoch.0;
    assert_eq!(epoch, before.leader_epoch.0 + 100_001);
    Ok(())
}

#[test]
fn restored_directory_chooses_its_offset_gap_at_first_start_not_at_restore_time() -> TestResult {
    let mut voters = fixed_voter().start()?;
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    let spare = voters.data_dir(1).with_extension("spare");
    voters.append(&lines("saved", 10))?;
    save(&voters, &backup);
    voters.stop(1)?;
    format_again(&voters, 1, &backup, &[])?;
    fs::rename(voters.data_dir(1), &spare)?;
    fs::create_dir(voters.data_dir(1))?;
    format_again(&voters, 1, &backup, &[])?;
    voters.start_all()?;
    let first = put(&voters, "lock", Some(b"first"))?;
    voters.stop(1)?;
    fs::remove_dir_all(voters.data_dir(1))?;
    fs::rename(&spare, voters.data_dir(1))?;
    voters.start_all()?;
    assert!(put(&voters, "lock", Some(b"second"))? > first + 1_000_000);
    Ok(())
}
