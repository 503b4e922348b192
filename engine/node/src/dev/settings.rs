//! Stores the values of `--set` and `--topic` at the end of a voter's configuration file.

use super::DevError;
use quorate_config::ServerConfig;
use quorate_properties::{Property, entries};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The line above the settings. What follows it does not count as an edit of the generated file.
const SETTINGS_HEADER_LINE: &str = "# The settings of --set and --topic.";

/// The beginnings of the keys that `quorate quorum policy` changes.
const POLICY_KEY_PREFIXES: [&str; 5] = [
    "cleanup.",
    "retention.",
    "delete.",
    "min.compaction.",
    "conditions",
];

/// A configuration key with its value.
pub(super) type Setting = (String, String);

/// Splits a configuration file at the beginning of its settings.
pub(super) fn split_at_settings_header(text: &str) -> (&str, &str) {
    text.split_at(text.find(SETTINGS_HEADER_LINE).unwrap_or(text.len()))
}

/// Returns the validated `text` of the file at `path`, with `settings` added or replaced.
pub(super) fn merge(path: &Path, text: &str, settings: &[Setting]) -> Result<String, DevError> {
    if settings.is_empty() {
        return Ok(text.to_owned());
    }
    let refuse = |reason: String| DevError::io("add a setting to", path)(io::Error::other(reason));
    let (base, earlier) = split_at_settings_header(text);
    let earlier = entries(earlier).flatten();
    let mut merged: BTreeMap<_, _> = earlier.map(|entry| (entry.key, entry.value)).collect();
    for (key, value) in settings {
        if POLICY_KEY_PREFIXES
            .iter()
            .any(|start| key.starts_with(start))
        {
            return Err(refuse(format!(
                "{key} is a setting of the log. Start the quorum, and run: quorate quorum policy \
                 --set {key}={value}"
            )));
        }
        if settings
            .iter()
            .any(|other| other.0 == *key && other.1 != *value)
        {
            return Err(refuse(format!(
                "{key} is given two values. Remove one of them"
            )));
        }
        if let Some(Property { line, .. }) = entries(base).flatten().find(|one| one.key == *key) {
            return Err(refuse(format!(
                "line {line} sets {key} for this voter. Edit the file instead, or use --dir, \
                 --base-port or --voters"
            )));
        }
        merged.insert(key.clone(), value.clone());
    }
    let pairs: Vec<_> = merged
        .iter()
        .map(|(key, value)| (&**key, &**value))
        .collect();
    let lines = quorate_properties::write(&[], &pairs);
    let text = format!(
        "{}\n{SETTINGS_HEADER_LINE}\n{lines}",
        base.trim_end_matches('\n')
    );
    ServerConfig::from_text(path, &text, "localhost")?;
    Ok(text)
}
