//! Tests that `quorate recover` accepts the files of a running node, copied at different moments.

use crate::common::{Started, TOPIC, TestResult, assert_refused};
use quorate_testbed::wait_for_placement;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const SEGMENT: &str = "00000000000000000000.log";

type Files = BTreeMap<String, Vec<u8>>;

fn read_files(dir: &Path) -> TestResult<Files> {
    let mut files = Files::new();
    for entry in fs::read_dir(dir)?.flatten() {
        // A running node may rename a temporary file meanwhile.
        if let Ok(bytes) = fs::read(entry.path()) {
            files.insert(entry.file_name().display().to_string(), bytes);
        }
    }
    Ok(files)
}

fn write_files(dir: &Path, files: &Files) -> TestResult {
    fs::remove_dir_all(dir)?;
    fs::create_dir(dir)?;
    for (name, bytes) in files {
        fs::write(dir.join(name), bytes)?;
    }
    Ok(())
}

fn with_file(files: &Files, name: &str, bytes: &[u8]) -> Files {
    let mut files = files.clone();
    files.insert(name.to_owned(), bytes.to_vec());
    files
}

#[test]
fn copy_of_a_running_node_needs_recovery_to_start_and_corrupt_copies_are_rejected() -> TestResult {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &[]);
    nodes.put("color", "blue");
    nodes.wait_for_bootstrap(1);
    let dir = nodes.dir(1).display().to_string();
    let log = nodes.dir(1).join(format!("{TOPIC}-0"));
    wait_for_placement(&log);
    let early = read_files(&log)?;
    for _ in 0..3 {
        nodes.put("later", "yes");
    }
    wait_for_placement(&log);
    let late = read_files(&log)?;
    // A restart rolls the segment and begins an epoch.
    nodes.start(1);
    nodes.put("later", "yes");
    nodes.kill(1);
    let rolled = read_files(&log)?;
    let overtaken = [&early[SEGMENT][..65_536], &late[SEGMENT][65_536..]].concat();
    let mut padded = rolled[SEGMENT].clone();
    padded.resize(late[SEGMENT].len(), 0);
    let mixed = |most: &Files, name: &str, other: &Files| with_file(most, name, &other[name]);

    let mut flipped = overtaken.clone();
    flipped[30] ^= 1;
    for damaged in [
        with_file(&late, SEGMENT, &flipped),
        with_file(&late, SEGMENT, &[]),
        with_file(&late, SEGMENT, &vec![0; padded.len()]),
        with_file(&rolled, SEGMENT, &overtaken),
    ] {
        write_files(&log, &damaged)?;
        assert!(
            !nodes
                .expect_refused_start(1, &[])
                .stderr
                .contains("file backup")
        );
        assert!(
            !nodes
                .run_client(&["recover", "--yes", "--dir", &dir])
                .status
                .success()
        );
    }
    for copy in [
        with_file(&late, SEGMENT, &overtaken),
        with_file(&late, SEGMENT, &padded),
        with_file(&rolled, SEGMENT, &padded),
        mixed(&late, SEGMENT, &rolled),
        mixed(&late, "quorate-end.tmp", &rolled),
        mixed(&rolled, "quorum-state", &late),
        mixed(&rolled, "leader-epoch-checkpoint", &late),
    ] {
        write_files(&log, &copy)?;
        assert_refused(
            &nodes.expect_refused_start(1, &[]),
            &["file backup", "quorate recover"],
        );
        let plan = nodes
            .run_client(&["recover", "--dir", &dir, "--plan"])
            .expect_success();
        assert!(
            plan.contains("are kept") && plan.contains("may be missing"),
            "{plan}"
        );
        assert!(read_files(&log)? == copy, "the files have changed");
        for _ in 0..2 {
            nodes
                .run_client(&["recover", "--yes", "--dir", &dir, "--offset-gap=1000"])
                .expect_success();
        }
        nodes.start(1);
        assert_eq!(nodes.get("color"), "blue");
        nodes.kill(1);
    }
    Ok(())
}
