//! A node repairs corruption that it finds at startup from the other voters, if that is safe.

use crate::common::{
    TestResult, WAIT_TIMEOUT, assert_refused, fault_voters, quorate, run, scratch_dir,
    stop_and_compare, voters, wait_for,
};
use crate::quorum::damaged_snapshots::{compacted_quorum, expect_all_keys_at, files, flip, put};
use quorate_storage::{FileDisk, GapRule, NewVoters, OFFSET_GAP, Restore};
use quorate_testbed::Voters;
use std::fs;
use std::path::{Path, PathBuf};

fn start_repaired(voters: &mut Voters, id: i32) -> TestResult {
    let count = |voters: &Voters| voters.log(id).matches("so no step is needed").count();
    let before = count(voters);
    voters.start(id)?;
    wait_for("the repair", || (count(voters) > before).then_some(()));
    Ok(())
}

#[test]
fn damaged_and_missing_segments_are_repaired_but_a_lost_log_tail_is_not() -> TestResult {
    let mut voters = fault_voters(3)
        .setting("internal.metadata.log.segment.bytes=131072")
        .start()?;
    put(&voters, 0..200);
    voters.wait_until_caught_up(1)?;
    voters.wait_until_caught_up(2)?;
    voters.kill_all(&[1, 2, 3])?;
    let segments = files(&voters, 1, "log");
    flip(segments.last().expect("a segment"), 100);
    flip(&segments[0], 5_000);
    fs::remove_file(&segments[1])?;
    // One intact voter is enough for the repair, even without a leader.
    voters.start(2)?;
    start_repaired(&mut voters, 1)?;
    expect_all_keys_at(&voters, 1);
    voters.start(3)?;
    stop_and_compare(&mut voters)?;

    // A killed node has not recorded its log end, so it cannot safely replace its last segment.
    voters.start_all()?;
    put(&voters, 0..10);
    voters.wait_until_caught_up(1)?;
    voters.kill(1)?;
    fs::remove_file(files(&voters, 1, "log").last().expect("a segment"))?;
    voters.start(1)?;
    assert_eq!(voters.wait_for_end(1)?.code(), Some(1));
    assert!(
        voters
            .log(1)
            .contains("The newest records of this node are lost")
    );
    Ok(())
}

#[test]
fn corrupt_or_missing_snapshot_is_downloaded_again_at_startup() -> TestResult {
    let mut voters = compacted_quorum()?;
    voters.kill(1)?;
    for snapshot in files(&voters, 1, "checkpoint") {
        flip(&snapshot, 70);
    }
    start_repaired(&mut voters, 1)?;
    expect_all_keys_at(&voters, 1);

    // The other voters continue in a later epoch, until their snapshots are ahead of this log.
    voters.stop(1)?;
    let left = files(&voters, 1, "log").pop().expect("a segment");
    put(&voters, std::iter::repeat_n(0, 300));
    for id in [2, 3] {
        wait_for("the log to begin later", || {
            let first = files(&voters, id, "log").into_iter().next()?;
            (first.file_name() > left.file_name()).then_some(())
        });
    }
    files(&voters, 1, "checkpoint")
        .iter()
        .try_for_each(fs::remove_file)?;
    start_repaired(&mut voters, 1)?;
    expect_all_keys_at(&voters, 1);
    Ok(())
}

#[test]
fn log_without_a_history_id_is_not_repaired_from_a_voter_that_has_one() -> TestResult {
    let mut voters = compacted_quorum()?;
    // Without compaction, the last records exist only in the last segment.
    let keep = ["quorum", "policy", "--set", "cleanup.policy=keep"];
    run(voters.client(&keep), "", WAIT_TIMEOUT).expect_success();
    put(&voters, 0..3);
    voters.wait_until_caught_up(3)?;
    for (id, extension) in [(2, "checkpoint"), (3, "log")] {
        voters.stop(id)?;
        fs::remove_file(voters.log_dir(id).join("quorate-history"))?;
        for file in files(&voters, id, extension) {
            match extension {
                "checkpoint" => flip(&file, 30),
                _ => fs::write(&file, &fs::read(&file)?[..100])?,
            }
        }
        voters.start(id)?;
        voters.wait_for_log(id, &["the log has no history id"]);
        voters.wait_for_queued_writes(id);
        voters.kill(id)?;
        // A segment with few records may need no copy.
        assert!(!voters.log(id).contains("repaired the log with the copy"));
    }
    Ok(())
}

#[test]
fn export_or_foreign_snapshot_in_the_log_directory_prevents_startup() -> TestResult {
    let mut own = voters(1).start()?;
    let other = scratch_dir();
    put(&own, 0..200);
    let export = |voters: &Voters, to: &Path| {
        let mut command = voters.client(&["checkpoint"]);
        command.arg("--to").arg(to);
        run(command, "", WAIT_TIMEOUT)
    };
    assert_refused(&export(&own, &own.log_dir(1)), &["keeps its log there"]);
    let exported = PathBuf::from(export(&own, other.path()).expect_success().trim());
    let name = exported.file_name().expect("a name");
    let backup = other.path().join("backup");
    let restored = other.path().join("restored");
    let mut save = own.client(&["snapshot", "save"]);
    save.arg(&backup);
    run(save, "", WAIT_TIMEOUT).expect_success();
    fs::create_dir(&restored)?;
    let restore = Restore {
        path: &backup,
        dir: &restored,
        cluster_id: Some("other"),
        voters: NewVoters::Configured(&[1]),
        gap: GapRule::Offsets(OFFSET_GAP),
    };
    let foreign = restore.run(&FileDisk, &mut |_| ())?.path(&restored);
    own.stop(1)?;
    for (file, name, words) in [
        (&exported, name, "is an export"),
        (
            &foreign,
            foreign.file_name().expect("a name"),
            "of cluster other",
        ),
    ] {
        fs::copy(file, own.log_dir(1).join(name))?;
        assert_refused(
            &run(own.node_command(1), "", WAIT_TIMEOUT),
            &[words, "Move the file"],
        );
        let verify = [Path::new("log"), Path::new("verify"), &own.log_dir(1)];
        assert_refused(
            &quorate(&verify, "", WAIT_TIMEOUT),
            &[words, "Move the file"],
        );
        fs::remove_file(own.log_dir(1).join(name))?;
    }
    own.start(1)?;
    expect_all_keys_at(&own, 1);
    Ok(())
}
