//! Style checks for user-facing text: errors, log messages and command-line help.
//!
//! A message must begin with its subject and use standard, searchable terms. Any documentation page
//! or section that it refers to must exist.

use super::{files, root};
use std::fs;
use std::path::Path;

/// Words that a message must not start with, because they obscure its subject.
const OPENINGS: &[&str] = &["who ", "what ", "of ", "so many "];

/// Words that are forbidden in messages, each with the standard term to use instead.
const PRIVATE_WORDS: &[(&str, &str)] = &[
    ("anew", "again"),
    ("everybody", "all nodes"),
    ("heir", "preferred successor"),
    ("nobody", "no node"),
    ("on its way", "in flight"),
    ("on their way", "in flight"),
    ("somebody", "a client, a process"),
    ("stands still", "is suspended, makes no progress"),
    ("stranger", "untrusted client"),
    ("told", "reported"),
    ("under way", "in flight"),
    ("untold", "suppressed"),
    ("whoever", "the process that"),
];

/// A released value of the metric label `reason`. It is exempt from the wording check because
/// dashboards depend on it.
const RELEASED: &str = "nobody listens at the leader's address";

/// Returns the string literals that precede a source file's tests, with their line numbers.
fn literals(source: &str) -> Vec<(usize, String)> {
    let source = source.split("\n#[cfg(test)]\n").next().unwrap_or_default();
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(next) = source[at..].find(['"', '\'', '/']) {
        at += next;
        let rest = &source[at..];
        at += if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("'\"'") {
            3
        } else if rest.starts_with('"') {
            let length = length_of(rest);
            let line = source[..at].matches('\n').count() + 1;
            found.push((line, join_continuations(&rest[1..length - 1])));
            length
        } else {
            1
        };
    }
    found
}

/// Returns the length of the string literal at the start of `rest`, including its quotes.
fn length_of(rest: &str) -> usize {
    let mut is_escaped = false;
    let end = rest.char_indices().skip(1).find(|(_, c)| {
        let ends = *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        ends
    });
    end.map_or(rest.len(), |(end, _)| end + 1)
}

/// Removes backslash line continuations from a string literal.
fn join_continuations(literal: &str) -> String {
    let mut lines = literal.split("\\\n");
    let first = lines.next().unwrap_or_default().to_owned();
    lines.fold(first, |text, line| text + line.trim_start())
}

/// Replaces each format placeholder with `_`, so that variable names are not checked as prose.
fn without_placeholders(text: &str) -> String {
    let parts = text.split('{').enumerate();
    let plain = parts.map(|(index, part)| match (index, part.split_once('}')) {
        (1.., Some((_, rest))) => rest,
        _ => part,
    });
    plain.collect::<Vec<_>>().join("_")
}

/// Returns whether `path` is a source file under `src` that is not test or fuzzing code.
fn is_of_a_program(path: &Path) -> bool {
    let has = |part: &str| path.components().any(|one| one.as_os_str() == part);
    has("src") && !has("tests") && !has("fuzz") && !path.ends_with("tests.rs")
}

/// Collects user-facing text with its source location: multi-word string literals, and the doc
/// comments that become command-line help.
fn texts() -> Vec<(String, String)> {
    let mut texts = Vec::new();
    for (path, source) in files("rs") {
        if !is_of_a_program(&path) {
            continue;
        }
        let mut add = |line: usize, text: String| {
            if without_placeholders(&text).trim().contains(' ') {
                texts.push((format!("{}:{line}", path.display()), text));
            }
        };
        for (line, text) in literals(&source) {
            add(line, text);
        }
        if path.ends_with("cli/args.rs") {
            for (index, line) in source.lines().enumerate() {
                if let Some(help) = line.trim().strip_prefix("/// ") {
                    add(index + 1, help.to_owned());
                }
            }
        }
    }
    texts
}

#[test]
fn user_messages_begin_with_their_subject_and_use_standard_terms() {
    let mut faults = Vec::new();
    for (place, text) in texts() {
        let plain = without_placeholders(&text).to_lowercase();
        if OPENINGS.iter().any(|opening| plain.starts_with(opening)) {
            faults.push(format!("{place}: begin with the subject: {text}"));
        }
        let words: Vec<_> = plain
            .split(|c: char| !c.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .collect();
        let words = format!(" {} ", words.join(" "));
        for (word, term) in PRIVATE_WORDS {
            if words.contains(&format!(" {word} ")) && text != RELEASED {
                faults.push(format!("{place}: {word:?} is {term:?} here: {text}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Returns the documentation pages that `text` refers to, each with its section if one is given, as
/// in `"Damage" in docs/repair.md`.
fn named_pages(text: &str) -> Vec<(&str, Option<&str>)> {
    let pages = text.match_indices("docs/").filter_map(|(at, _)| {
        let (before, rest) = text.split_at(at);
        let end = rest.find(".md")? + ".md".len();
        let quoted = before.strip_suffix("\\\" in ");
        let section = quoted.and_then(|quoted| Some(quoted.rsplit_once('"')?.1));
        Some((&rest[..end], section))
    });
    pages.collect()
}

#[test]
fn doc_pages_and_sections_referenced_by_messages_exist() {
    let mut sections = 0;
    for (place, text) in texts() {
        for (page, section) in named_pages(&text) {
            let content = fs::read_to_string(root().join(page));
            let content = content.unwrap_or_else(|error| panic!("{place} names {page}: {error}"));
            let Some(section) = section else { continue };
            let mut headings = content.lines().filter(|line| line.starts_with('#'));
            assert!(
                headings.any(|line| line.trim_start_matches('#').trim().starts_with(section)),
                "{place} names the section {section:?} of {page}, which has none"
            );
            sections += 1;
        }
    }
    assert!(sections > 0, "errors of a damaged log name a section");
}

/// Operators search the manual for the text of an error, so quoted messages must match the code.
#[test]
fn messages_quoted_in_the_manual_exist_in_the_code() {
    let read = |name| fs::read_to_string(root().join(name)).expect("the page");
    let page = read("docs/errors.md") + &read("docs/repair.md");
    let rows = page
        .lines()
        .skip_while(|line| !line.starts_with("| message contains |"))
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    let messages = rows.map(|row| row.split('|').nth(1).expect("a first cell"));
    let refusals = page.lines().filter_map(|line| {
        let (_, refusal) = line.split_once("It refuses to start: ")?;
        refusal.split('|').next()
    });
    let texts = texts();
    let mut explained = 0;
    for cell in messages.chain(refusals) {
        for words in cell.split('`').skip(1).step_by(2) {
            assert!(
                texts.iter().any(|(_, text)| text.contains(words)),
                "the manual explains {words:?}, which no message contains"
            );
            explained += 1;
        }
    }
    assert!(explained > 0, "the page has a table of messages");
}
