//! Checks that the files which pin the API of each release never change.
//!
//! `.ci/pins.sha256` has a checksum for each pin, so the check needs no repository. Where the
//! history is available, a pin must also match the first checksum that was committed for it, so
//! editing the list does not help. A new release only appends lines.

use super::{is_generated, root};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

const CHECKSUMS: &str = ".ci/pins.sha256";
/// The directory in which every file is a pin.
const NODE_PINS: &str = "engine/node/tests/node/released";
/// The directory in which the pins of the simulator lie beside other tests.
const SIMULATOR_PINS: &str = "engine/sim/tests/long/seeds";

/// Returns the standard output of a command, which is empty if the command cannot run.
fn output_of(dir: &Path, program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    // A git hook sets these, and they would select its repository instead of `dir`.
    for variable in ["GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"] {
        command.env_remove(variable);
    }
    let output = command.args(arguments).current_dir(dir).output();
    String::from_utf8_lossy(&output.map(|output| output.stdout).unwrap_or_default()).into_owned()
}

/// Parses lines in the format of `sha256sum`, and returns the first checksum of each path.
fn first_checksums<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, &'a str> {
    let mut checksums = BTreeMap::new();
    for (checksum, path) in lines.filter_map(|line| line.split_once("  ")) {
        checksums.entry(path).or_insert(checksum);
    }
    checksums
}

fn pin_paths(root: &Path) -> Vec<String> {
    let mut paths = Vec::new();
    for dir in [NODE_PINS, SIMULATOR_PINS] {
        for entry in fs::read_dir(root.join(dir)).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            if dir == NODE_PINS || is_generated(&name) {
                paths.push(format!("{dir}/{name}"));
            }
        }
    }
    paths
}

/// Describes each pin below `root` that was edited or removed, or that has no checksum.
fn faults(root: &Path) -> Vec<String> {
    let listed = fs::read_to_string(root.join(CHECKSUMS)).unwrap();
    let log = ["log", "--reverse", "--patch", "--format=", "--no-color"];
    let history = output_of(root, "git", &[&log[..], &["--", CHECKSUMS]].concat());
    let committed = history.lines().filter_map(|line| line.strip_prefix('+'));
    let expected = first_checksums(committed.chain(listed.lines()));
    let paths = Vec::from_iter(expected.keys().copied());
    let actual = output_of(root, "sha256sum", &paths);
    let actual = first_checksums(actual.lines());

    let mut faults = Vec::new();
    for (path, checksum) in &expected {
        if actual.get(path) != Some(checksum) {
            faults.push(format!(
                "{path} was edited or removed, but it pins a released API. Restore it, and change \
                 the code so that programs of that release still compile"
            ));
        }
    }
    for path in pin_paths(root) {
        if !listed.contains(&path) {
            faults.push(format!(
                "{path} has no checksum. Add it with `sha256sum {path} >> {CHECKSUMS}`"
            ));
        }
    }
    faults
}

#[test]
fn no_pin_of_a_released_api_has_changed() {
    let faults = faults(&root());
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn an_edited_pin_fails_the_check_and_a_new_one_passes_with_its_checksum() {
    let tree = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let run = |script: &str| {
        let script = format!("{script} && echo done");
        output_of(tree.path(), "sh", &["-c", &script]).ends_with("done\n")
    };
    let assert_faults = |script: &str, expected: &[&str]| {
        assert!(run(script), "{script}");
        let faults = faults(tree.path());
        assert_eq!(faults.len(), expected.len(), "{script}: {faults:?}");
        for (fault, words) in faults.iter().zip(expected) {
            assert!(fault.contains(words), "{script}: {fault}");
        }
    };
    let (old, new) = (format!("{NODE_PINS}/old.rs"), format!("{NODE_PINS}/new.rs"));
    let record = format!("sha256sum {NODE_PINS}/* > {CHECKSUMS}");
    let create = format!("mkdir -p .ci {NODE_PINS} {SIMULATOR_PINS} && echo 1 > {old}");
    assert_faults(&format!("{create} && {record}"), &[]);
    assert_faults(&format!("echo 2 > {old}"), &["old.rs was edited"]);
    assert_faults(&format!("rm {old}"), &["old.rs was edited or removed"]);
    assert_faults(&format!("echo 1 | tee {old} {new}"), &["new.rs has no"]);
    assert_faults(&record, &[]);

    // The quick tests do not require git.
    if run("git init -q") {
        let commit = "git add . && git -c user.name=a -c user.email=a@example.com \
                      -c commit.gpgsign=false commit -q --no-verify -m pins";
        assert_faults(commit, &[]);
        let edit = |text| format!("echo {text} > {old} && {record} && {commit}");
        assert_faults(&edit("2"), &["old.rs was edited"]);
        assert_faults(&edit("1"), &[]);
    }
}
