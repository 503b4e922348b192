//! Checks that `engine/raft/tests/conformance.md` is up to date.
//!
//! That page lists numbered protocol situations, each with the tests that cover it or the reason
//! why it has none. A test declares what it covers with a marker such as `Conformance 3, 4.` at the
//! start of a comment line. This module collects the markers from Rust sources and scenario files,
//! and compares them with the page.
//!
//! `REWRITE=1 cargo test -p quorate-raft --test quick conformance::` updates the page.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The highest situation number in `conformance.md`. Numbering starts at 1.
const LAST: u32 = 324;

/// The heading of the section that lists untested situations, with the reason in the last column.
const LEFT_OUT: &str = "## Left out";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the repository-relative path and the contents of each Rust source and scenario file that
/// may contain markers.
fn files() -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut dirs: Vec<PathBuf> = ["engine", "storage", "net", "client"]
        .map(|dir| root().join(dir))
        .into();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("a directory") {
            let path = entry.expect("an entry").path();
            let is_scenario = path
                .parent()
                .is_some_and(|dir| dir.ends_with("raft/testdata"));
            if path.is_dir() {
                dirs.push(path);
            } else if is_scenario || path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("a text");
                let name = path.strip_prefix(root()).expect("below the root");
                found.push((name.display().to_string(), text));
            }
        }
    }
    found.sort();
    found
}

/// Parses the situation numbers from a marker line such as `Conformance 3, 4. Description`. Returns
/// an empty list for any other line.
fn numbers(line: &str) -> Vec<u32> {
    let line = line.trim().trim_start_matches(['/', '!', '#', ' ']);
    let Some(list) = line.strip_prefix("Conformance ") else {
        return Vec::new();
    };
    let end = list.find(|c: char| !(c.is_ascii_digit() || c == ',' || c == ' '));
    let items = list[..end.unwrap_or(list.len())].split(',').map(str::trim);
    items
        .map(|item| {
            item.parse()
                .unwrap_or_else(|_| panic!("no number in {line:?}"))
        })
        .collect()
}

/// Returns the label of a test in `conformance.md`. `rest` holds the file's lines, starting at the
/// marker.
///
/// The label is the scenario's name, the test function with its file, or only the file if the
/// marker is in the module header.
fn name_of(path: &str, rest: &[&str]) -> String {
    if rest[0].starts_with("//!") {
        return format!("`{path}`");
    }
    if let Some(scenario) = path.strip_suffix(".txt") {
        let name = scenario.rsplit('/').next().expect("a name");
        return format!("`{name}`");
    }
    let signature = rest
        .iter()
        .position(|line| line.trim().starts_with("fn "))
        .expect("a test after its numbers");
    let is_test = rest[..signature]
        .iter()
        .any(|line| line.trim() == "#[test]");
    assert!(is_test, "{path}: {:?} is not above a test", rest[0]);
    let name = rest[signature].trim().trim_start_matches("fn ");
    let name = name.split('(').next().unwrap_or_default();
    format!("`{name}` (`{path}`)")
}

/// Maps each situation number to the tests whose markers declare it.
fn tests_by_situation() -> BTreeMap<u32, Vec<String>> {
    let mut shown: BTreeMap<u32, Vec<String>> = BTreeMap::new();
    for (path, text) in files() {
        let lines: Vec<&str> = text.lines().collect();
        for (index, line) in lines.iter().enumerate() {
            for number in numbers(line) {
                let tests = shown.entry(number).or_default();
                let name = name_of(&path, &lines[index..]);
                if !tests.contains(&name) {
                    tests.push(name);
                }
            }
        }
    }
    shown
}

/// Parses the situation numbers in a table cell: `12`, `12 to 15`, or a comma-separated list of
/// these forms.
fn situations(cell: &str) -> Option<Vec<u32>> {
    let mut all = Vec::new();
    for item in cell.split(", ") {
        let (first, last) = item.split_once(" to ").unwrap_or((item, item));
        let first: u32 = first.parse().ok()?;
        let last: u32 = last.parse().ok()?;
        all.extend(first..=last);
    }
    Some(all)
}

/// Returns `page` with its column of test names regenerated from `shown`. Panics if a situation is
/// missing, duplicated or in the wrong section.
fn up_to_date(page: &str, shown: &BTreeMap<u32, Vec<String>>) -> String {
    let mut text = String::new();
    let mut seen = BTreeSet::new();
    let mut is_left_out = false;
    for line in page.lines() {
        is_left_out |= line == LEFT_OUT;
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let row = match cells[..] {
            ["", numbers, what, _, ""] => situations(numbers).map(|numbers| (numbers, what)),
            _ => None,
        };
        let Some((numbers, what)) = row else {
            text += &format!("{line}\n");
            continue;
        };
        for number in &numbers {
            assert!(seen.insert(*number), "situation {number} is there twice");
            let has_test = shown.contains_key(number);
            assert!(
                !(is_left_out && has_test),
                "{number} has a test: give it a row"
            );
            assert!(
                is_left_out || has_test,
                "{number} has no test: list it as left out"
            );
        }
        if is_left_out {
            text += &format!("{line}\n");
            continue;
        }
        let [number] = numbers[..] else {
            panic!("{line}: a test shows one situation: give each a row");
        };
        text += &format!("| {number} | {what} | {} |\n", shown[&number].join(", "));
    }
    let missing: Vec<u32> = (1..=LAST).filter(|number| !seen.contains(number)).collect();
    assert!(missing.is_empty(), "situations without a row: {missing:?}");
    text
}

#[test]
fn every_documented_situation_names_a_test() {
    let path = root().join("engine/raft/tests/conformance.md");
    let page = fs::read_to_string(&path).expect("the page");
    let shown = tests_by_situation();
    assert!(shown.keys().all(|number| (1..=LAST).contains(number)));
    let right = up_to_date(&page, &shown);
    if std::env::var_os("REWRITE").is_some() {
        fs::write(&path, right).expect("the page can be written");
    } else {
        assert!(
            page == right,
            "run with REWRITE=1 and review the difference"
        );
    }
}
