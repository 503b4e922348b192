//! conformance.md names the test of each situation, or the reason why there is none. This test
//! compares the page with the numbers that the tests state themselves.
//!
//! `REWRITE=1 cargo test -p quorate-raft --test conformance` updates the page.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Situations are numbered from 1 to this.
const LAST: u32 = 324;

/// Heading of the situations without a test. Their last column has the reason.
const LEFT_OUT: &str = "## Left out";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Rust sources and scenarios, by their paths from the root.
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

/// The numbers in a line such as `Conformance 3, 4. What is shown`.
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

/// The name of a test on the page: a scenario by its name, a function with its file, and the file
/// alone if its header has the numbers.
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

/// The tests that show each situation, as they say themselves.
fn shown() -> BTreeMap<u32, Vec<String>> {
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

/// The situations of a row: `12`, `12 to 15`, or several of these with commas.
fn situations(cell: &str) -> Option<Vec<u32>> {
    let mut all = Vec::new();
    for item in cell.split(", ") {
        let (first, last) = item.split_once(" to ").unwrap_or((item, item));
        let (first, last): (u32, u32) = (first.parse().ok()?, last.parse().ok()?);
        all.extend(first..=last);
    }
    Some(all)
}

/// The page with its last column as it should be.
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
fn the_page_names_the_test_of_every_situation() {
    let path = root().join("engine/raft/tests/conformance.md");
    let page = fs::read_to_string(&path).expect("the page");
    let shown = shown();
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
