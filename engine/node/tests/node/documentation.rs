//! Checks the metrics, commands, flags, links, crates and limits in the documentation against the
//! code.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use super::pages::{Page, code_spans, pages, root};
use crate::common;

use common::{TestResult, WAIT_TIMEOUT, get, quorate, run, voter};
use quorate_config::keys;
use quorate_config::keys::{Absent, Key};
use quorate_format::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Splits `text` into identifiers.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'))
}

#[test]
fn every_documented_metric_exists() -> TestResult {
    let voter = voter().start()?;
    voter.append("one\n")?;
    let answer = get(&voter.admin_address(1), "/metrics")?;
    let offered: BTreeSet<&str> = words(&answer.body).collect();
    let prefixes = ["quorate_", "kafka_server_"];
    let mut named = 0;
    for Page { name, text } in pages() {
        for code in
            code_spans(&text).filter(|code| !code.contains(['/', '*', '-']) && !code.contains("::"))
        {
            for word in words(code).filter(|word| prefixes.iter().any(|p| word.starts_with(p))) {
                named += 1;
                // The tests of `quorate-etcd` and of archives check their own metrics.
                let is_offered = offered.contains(word)
                    || word.starts_with("quorate_etcd_")
                    || word.starts_with("quorate_archive_");
                assert!(is_offered, "{name} names {word}");
            }
        }
    }
    assert!(named > 10, "{named} metrics on all pages");
    Ok(())
}

/// Returns the URL fragment that links to a Markdown heading.
fn anchor(heading: &str) -> String {
    let letters = heading.to_lowercase().replace(' ', "-");
    letters
        .chars()
        .filter(|c| c.is_alphanumeric() || "-_".contains(*c))
        .collect()
}

#[test]
fn every_link_target_in_the_docs_exists() {
    for page in pages() {
        let links = page
            .text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            assert!(!link.is_empty(), "{} has an empty link", page.name);
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let dir = Path::new(&page.name).parent().expect("a directory");
            let target = match file {
                "" => page.name.clone(),
                _ => dir.join(file).to_string_lossy().into_owned(),
            };
            assert!(root().join(&target).exists(), "{} has {link}", page.name);
            if !heading.is_empty() {
                let target = Page::read(&target);
                let mut headings = target.headings().into_iter();
                let is_there = headings.any(|there| anchor(there) == heading);
                assert!(is_there, "{} has {link}", page.name);
            }
        }
    }
}

#[test]
fn every_section_that_an_alert_refers_to_exists() {
    let rules = Page::read("packaging/monitoring/alerts.yml").text;
    let links = rules
        .split_whitespace()
        .filter(|word| word.starts_with("docs/"));
    for link in links.map(|link| link.trim_end_matches('.')) {
        let (file, heading) = link.split_once('#').unwrap_or((link, ""));
        let page = Page::read(file);
        let mut anchors = page.headings().into_iter().map(anchor);
        assert!(
            heading.is_empty() || anchors.any(|one| one == heading),
            "{link}"
        );
    }
}

#[test]
fn every_file_named_in_the_docs_exists() {
    let sources = ["engine/", "storage/", "net/", "client/", "bench/", "docs/"];
    let is_path = |code: &&str| {
        sources.iter().any(|source| code.starts_with(source)) && !code.contains(['*', ' ', '<'])
    };
    for Page { name, text } in pages() {
        for path in code_spans(&text).filter(is_path) {
            assert!(root().join(path).exists(), "{name} names {path}");
        }
    }
}

/// Returns the concatenated Rust sources of the workspace.
fn sources() -> String {
    let mut all = String::new();
    let mut dirs: Vec<PathBuf> = ["engine", "storage", "net", "client", "bench"]
        .map(|dir| root().join(dir))
        .into();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() && !path.ends_with("target") && !path.ends_with("corpus") {
                dirs.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                all += &fs::read_to_string(&path).expect("a source");
            }
        }
    }
    all
}

#[test]
fn every_test_named_in_cases_md_exists() {
    let page = Page::read("engine/node/tests/cases.md").text;
    let sources = sources();
    let is_test = |code: &&str| {
        let letters = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        code.matches('_').count() >= 3 && code.chars().all(letters)
    };
    let mut named = 0;
    for name in code_spans(&page).filter(is_test) {
        named += 1;
        assert!(sources.contains(&format!("fn {name}(")), "no test {name}");
    }
    assert!(named > 20, "{named} tests named");
}

/// A test is linked either as a scenario file, or by its name to the source file that defines it.
#[test]
fn every_documented_kip_595_rule_links_to_its_code_and_test() {
    let page = Page::read("docs/internals/kip-595.md").text;
    let is_rule = |line: &&str| line.starts_with("| ") && !line.starts_with("| **");
    let rows = Vec::from_iter(page.lines().filter(is_rule).skip(1));
    assert!(rows.len() >= 20, "{} rules", rows.len());
    for row in rows {
        let cells = Vec::from_iter(row.split('|'));
        assert!(cells[3].contains(".rs)"), "{row} links to no code");
        for link in cells[4].trim().split(", ") {
            let (name, file) = link.split_once("](../../").expect(row);
            let file = file.trim_end_matches(')');
            let source = Page::read(file).text;
            let function = format!("fn {}(", name.trim_matches(['[', '`']));
            assert!(
                file.starts_with("engine/raft/testdata/") || source.contains(&function),
                "{file} has no {function}"
            );
        }
    }
}

/// Each row of the table links to source files, and the link text names a test in that file.
#[test]
fn every_documented_guarantee_links_to_a_test() {
    let page = Page::read("docs/guarantees.md").text;
    let table = page
        .lines()
        .skip_while(|line| !line.starts_with("| guarantee |"));
    let rows = Vec::from_iter(table.skip(2).take_while(|line| line.starts_with('|')));
    assert!(rows.len() >= 12, "{} guarantees", rows.len());
    for row in rows {
        let tests = row.split('|').nth(2).expect("a second cell");
        let links = Vec::from_iter(tests.split('[').filter_map(|link| link.split_once("](")));
        assert!(!links.is_empty(), "{row} names no test");
        for (words, rest) in links {
            let (file, _) = rest.split_once(')').expect("the end of a link");
            let file = file.trim_start_matches("../");
            let function = format!("fn {}(", words.replace(' ', "_"));
            assert!(
                Page::read(file).text.contains(&function),
                "{file} has no {function}"
            );
        }
    }
}

#[test]
fn every_documented_command_and_flag_exists() {
    let mut help_of = BTreeMap::new();
    for page in pages() {
        let is_ours = |line: &String| !line.contains("cargo ");
        for line in page.commands().into_iter().filter(is_ours) {
            let spaced = format!(" {line}");
            let Some((_, rest)) = spaced.rsplit_once(" quorate ") else {
                continue;
            };
            let command = rest.split(['|', '>', '<', '#', ';']).next();
            let parts: Vec<&str> = command.unwrap_or_default().split_whitespace().collect();
            let is_name = |part: &&&str| {
                let mut letters = part.chars();
                !part.starts_with('-') && letters.all(|c| c.is_ascii_lowercase() || c == '-')
            };
            let names: Vec<&str> = parts.iter().take_while(is_name).copied().collect();
            let arguments = [&names[..], &["--help"]].concat();
            let help = help_of
                .entry(names.join(" "))
                .or_insert_with(|| quorate(&arguments, "", WAIT_TIMEOUT));
            let place = format!("{} shows {line}", page.name);
            assert!(help.status.success(), "{place}: {help:?}");
            for flag in parts.iter().filter(|part| part.starts_with("--")) {
                let mut known = help.stdout.split([' ', ',', '\n']);
                assert!(known.any(|word| word == *flag), "{place}: no {flag}");
            }
        }
    }
    let count = help_of.len();
    assert!(count > 10, "{count} commands on all pages");
}

#[test]
fn every_package_and_test_in_a_documented_cargo_command_exists() {
    let mut cargo = Command::new(std::env::var_os("CARGO").expect("it runs this test"));
    cargo.args([
        "metadata",
        "--no-deps",
        "--offline",
        "--format-version",
        "1",
    ]);
    cargo.current_dir(root());
    let metadata = run(cargo, "", WAIT_TIMEOUT).expect_success();
    let metadata: Value = serde_json::from_str(&metadata).expect("JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    let is_package = |name: &str| packages.iter().any(|package| package["name"] == name);
    let is_feature = |name: &str| {
        let mut features = packages.iter().map(|package| &package["features"][name]);
        features.any(|feature| !feature.is_null())
    };
    let is_target = |kind: &str, name: &str| {
        let targets = packages
            .iter()
            .flat_map(|package| package["targets"].as_array());
        let mut targets = targets.flatten();
        targets.any(|target| target["name"] == name && target["kind"][0] == kind)
    };
    let mut named = 0;
    for page in pages() {
        for line in page
            .commands()
            .iter()
            .filter(|line| line.contains("cargo "))
        {
            let command = line.split(" -- ").next().unwrap_or_default();
            let words: Vec<&str> = command.split_whitespace().collect();
            for pair in words.windows(2) {
                let name = pair[1];
                let is_there = match pair[0] {
                    "-p" => is_package(name),
                    "--features" => is_feature(name),
                    "--test" => name == "'*'" || is_target("test", name),
                    "--example" => is_target("example", name),
                    "--path" => root().join(name).join("Cargo.toml").exists(),
                    _ => continue,
                };
                named += 1;
                assert!(
                    is_there,
                    "{} shows {line}, but there is no {name}",
                    page.name
                );
            }
        }
    }
    assert!(named > 10, "{named} names on all pages");
}

/// Returns the default value of a configuration key.
fn default_of(key: &Key) -> &'static str {
    match key.default {
        Absent::Value(value) => value,
        _ => panic!("{} has no default of its own", key.name),
    }
}

/// Returns the numeric default of a configuration key, divided by `unit`.
fn number(key: &Key, unit: u64) -> u64 {
    default_of(key).parse::<u64>().expect("a number") / unit
}

const MIB: u64 = 1 << 20;

#[test]
fn documented_limits_and_defaults_match_the_code() {
    let fetch_timeout_ms = number(&keys::FETCH_TIMEOUT, 1);
    let claims = [
        (
            "docs/clients.md",
            format!("At most {} MiB", BATCH_BYTES_MAX as u64 / MIB),
        ),
        (
            "docs/clients.md",
            format!(
                "{} MiB (`{}`)",
                number(&keys::DECOMPRESSED_BYTES_MAX, MIB),
                keys::DECOMPRESSED_BYTES_MAX.name
            ),
        ),
        (
            "docs/retention.md",
            format!("takes the bytes of its records and {BATCH_HEADER_BYTES} more"),
        ),
        (
            "docs/existing-installations.md",
            format!(
                "three fetch timeouts ({} s by default)",
                3 * fetch_timeout_ms / 1000
            ),
        ),
        (
            "docs/maintenance.md",
            format!(
                "`{}` ({} s by default)",
                keys::FETCH_TIMEOUT.name,
                fetch_timeout_ms / 1000
            ),
        ),
        (
            "docs/monitoring.md",
            format!(
                "`admin.listener`, which is `{}` by default",
                default_of(&keys::ADMIN_LISTENER)
            ),
        ),
    ];
    for (name, claim) in claims {
        let text = Page::read(name).text;
        let text: Vec<&str> = text.split_whitespace().collect();
        assert!(
            text.join(" ").contains(&claim),
            "{name} does not say: {claim}"
        );
    }
}
