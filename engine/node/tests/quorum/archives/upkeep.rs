//! Tests what a run reports and removes: its metrics, its gaps, and pruning.

use super::{Archive, copy_tree, single_voter};
use crate::common::{Started, TestResult, WAIT_TIMEOUT, run, voters};
use crate::quorum::last_release::last_release;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Runs `update`, and returns whether it has succeeded, and which of the times of the last success,
/// gap and damage are set.
fn update_with_metrics(archive: &Archive, nodes: &Started) -> (bool, [bool; 3]) {
    let path = archive.scratch.path().join("archive.prom");
    let flag = format!("--metrics-file={}", path.display());
    let result = archive.update_with(nodes, &[&flag], &[]);
    let text = fs::read_to_string(path).expect("metrics");
    let is_set = |name| {
        let start = format!(
            "quorate_archive_{name}_seconds{{archive=\"{}\"}} ",
            archive.dir
        );
        let value = text.lines().find_map(|line| line.strip_prefix(&start));
        value.expect("a sample") != "0"
    };
    let times = ["time", "gap_time", "damage_time"].map(is_set);
    (result.status.success(), times)
}

#[test]
fn metrics_show_an_archive_that_never_worked_old_damage_and_a_gap() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    let update = || update_with_metrics(&archive, &nodes);
    fs::write(&archive.dir, "a file in place of the directory")?;
    assert_eq!(update(), (false, [false; 3]));
    fs::remove_file(&archive.dir)?;
    for _ in 0..3 {
        assert_eq!(update(), (true, [true, false, false]));
    }
    let other_cluster = single_voter()?;
    let refused = update_with_metrics(&archive, &other_cluster);
    assert_eq!(refused, (false, [true, false, false]));

    let base = &archive.files()[0];
    let mut bytes = fs::read(base)?;
    bytes[70] ^= 1;
    fs::write(base, bytes)?;
    assert_eq!(update(), (false, [true, false, true]));
    assert_eq!(update(), (true, [true, false, true]));
    assert_eq!(archive.restored(&[]).1["key"].1, "first");

    let policy = ["--set=conditions=off", "--set=cleanup.policy=delete"];
    nodes.until_done(&[&["quorum", "policy"], &policy[..]].concat());
    nodes.put("key", "lost");
    nodes.until_done(&["quorum", "policy", "--set=retention.ms=1000"]);
    nodes.wait_for("retention", || {
        nodes.until_done(&["tail"]).is_empty().then_some(())
    });
    assert_eq!(update(), (false, [true; 3]));
    assert_eq!(update(), (true, [true; 3]));
    Ok(())
}

#[test]
fn metrics_show_a_missing_settings_file_and_an_archive_that_has_vanished() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    let path = archive.scratch.path().join("archive.prom");
    let flag = format!("--metrics-file={}", path.display());
    let failed = archive.update_with(&nodes, &[&flag, "--command-config=missing"], &[]);
    assert!(!failed.status.success() && fs::read_to_string(path)?.contains("} 0\n"));
    let update = || update_with_metrics(&archive, &nodes);
    assert_eq!(update(), (true, [true, false, false]));
    fs::remove_dir_all(&archive.dir)?;
    assert_eq!(update(), (false, [true, true, false]));
    assert_eq!(update(), (true, [true, true, false]));
    Ok(())
}

#[test]
fn failed_run_prunes_nothing_and_a_copy_is_pruned_without_a_quorum() -> TestResult {
    let (nodes, archive, copy) = (single_voter()?, Archive::new(), Archive::new());
    archive.update_from(&nodes, &["--keep=10m"]);
    for _ in 0..2 {
        archive.update_from(&nodes, &["--keep=10m", "--new-base"]);
    }
    let refused = archive.update_with(&single_voter()?, &["--keep=1ms"], &[]);
    assert!(refused.stderr.contains("--accept-cluster"), "{refused:?}");
    assert_eq!(archive.chains().len(), 3);

    let prune = |flags: &[&str]| copy.run(&[&["archive", "prune", &copy.dir], flags].concat());
    assert!(!prune(&["--keep=7d"]).status.success() && !Path::new(&copy.dir).exists());
    copy_tree(Path::new(&archive.dir), Path::new(&copy.dir))?;
    prune(&["--keep=7d"]).expect_success();
    assert!(prune(&["--keep=1ms"]).stderr.contains("--yes"));
    assert_eq!(copy.chains().len(), 3);

    // The older chains may be the best that is left of a copy with a bad file.
    copy.update_from(&nodes, &[]);
    let piece = copy.files().pop().expect("a file");
    let content = fs::read(&piece)?;
    fs::write(&piece, "")?;
    assert!(prune(&["--keep=1ms"]).stderr.contains("nothing is pruned"));
    fs::write(&piece, content)?;
    prune(&["--keep=1ms", "--yes"]).expect_success();
    assert_eq!(copy.chains().len(), 1);
    assert_eq!(copy.restored(&[]).1["key"].1, "first");
    Ok(())
}

#[test]
fn restart_of_a_quiet_compacted_quorum_causes_no_later_gap() -> TestResult {
    // The second round overwrites the last archived record too.
    for key in ["job", "key"] {
        let (mut nodes, archive) = (single_voter()?, Archive::new());
        let policy = [
            "--set=cleanup.policy=compact",
            "--set=delete.retention.ms=1",
        ];
        nodes.until_done(&[&["quorum", "policy"], &policy[..]].concat());
        let wait_until_compacted = |nodes: &Started, value| {
            let is_gone = || !nodes.until_done(&["tail"]).contains(value);
            nodes.wait_for("a compaction", || is_gone().then_some(()));
        };
        nodes.put("key", "second");
        archive.update_from(&nodes, &[]);
        wait_until_compacted(&nodes, "first");
        nodes.stop(1);
        nodes.start(1);
        archive.update_from(&nodes, &[]);

        nodes.put(key, "precious");
        let mistake = nodes.until_done(&["put", key, "wrong"]);
        nodes.put("other", "");
        wait_until_compacted(&nodes, "precious");
        let printed = archive.update_from(&nodes, &[]);
        assert!(!printed.contains("new base"), "{printed}");
        let (_, keys) = archive.restored(&["--before-offset", mistake.trim()]);
        assert_eq!(keys[key].1, "precious");
    }
    Ok(())
}

#[test]
fn runs_of_the_last_release_and_of_this_build_continue_and_restore_each_other() -> TestResult {
    let (old, archive) = (last_release(), Archive::new());
    let nodes = voters(1).program(old.clone()).start()?;
    let server = nodes.bootstrap();
    let run_old = |words: &[&str]| {
        let mut command = Command::new(&old);
        command
            .arg("archive")
            .args(words)
            .env("QUORATE_BOOTSTRAP_SERVER", &server);
        run(command, "", WAIT_TIMEOUT).expect_success()
    };
    for value in ["a", "b", "c"] {
        run_old(&["update", &archive.dir, "--keep=7d"]);
        run(nodes.client(&["put", "key", value]), "", WAIT_TIMEOUT).expect_success();
        let printed = archive.update(&nodes, &["--keep=7d"]).expect_success();
        assert!(printed.contains(".piece"), "{printed}");
    }
    assert!(run_old(&["verify", &archive.dir]).contains("6 runs"));
    run_old(&["restore", &archive.dir, &archive.backup]);
    assert_eq!(super::read_backup(&archive.backup).1["key"].1, "c");
    assert_eq!(archive.restored(&[]).1["key"].1, "c");
    Ok(())
}
