//! Configuration errors. All problems in a file are collected and reported in one message.

use crate::endpoints::ValueFault;
use crate::{keys, unknown};
use quorate_properties::{PropertiesError, Property};
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// An error in reading or validating a configuration. The message names the file and, where
/// possible, the line.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The configuration file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Read {
        /// The path of the configuration file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not valid `.properties` syntax.
    #[error("{}:{}: {source}", path.display(), source.line())]
    Syntax {
        /// The path of the configuration file.
        path: PathBuf,
        /// The syntax error, including its line number.
        source: PropertiesError,
    },
    /// The configuration contains an unknown key.
    #[error(
        "{}:{line}: {}",
        path.display(), unknown::unknown_key_message(key, value)
    )]
    UnknownKey {
        /// The path of the configuration file.
        path: PathBuf,
        /// The line number of the unknown key.
        line: usize,
        /// The unknown key as it was written.
        key: String,
        /// The unknown key's value. Error messages omit it, because a misspelled key may hold a
        /// secret.
        value: String,
        /// The known key with the most similar spelling.
        nearest: &'static str,
    },
    /// A key has an invalid value.
    #[error(
        "{}:{}: {}",
        path.display(), entry.line, invalid_value_message(entry, *allowed, fault.as_deref())
    )]
    InvalidValue {
        /// The path of the configuration file.
        path: PathBuf,
        /// The key, value and line number of the invalid setting.
        entry: Box<Property>,
        /// The values that the key accepts.
        allowed: keys::Kind,
        /// The specific reason why the value is invalid, if known.
        fault: Option<Box<ValueFault>>,
    },
    /// A required key is missing.
    #[error("{}: {key} is missing. Allowed: {allowed}", path.display())]
    MissingKey {
        /// The path of the configuration file.
        path: PathBuf,
        /// The name of the missing key.
        key: &'static str,
        /// The values that the missing key accepts.
        allowed: keys::Kind,
    },
    /// One of two alternative keys is required, but both are missing.
    #[error("{}: {key} and {or} are both missing. Set one of them", path.display())]
    MissingEither {
        /// The path of the configuration file.
        path: PathBuf,
        /// The first of the two alternative keys.
        key: &'static str,
        /// The second of the two alternative keys.
        or: &'static str,
    },
    /// Two aliases of the same key are set to different values.
    #[error(
        "{}: {} (line {}, {}) and {} (line {}, {}) are two names of the same key, but their \
         values differ. Remove one of them",
        path.display(), first.key, first.line, redacted_value(&first.key, &first.value),
        second.key, second.line, redacted_value(&second.key, &second.value)
    )]
    AliasConflict {
        /// The path of the configuration file.
        path: PathBuf,
        /// The earlier of the two conflicting settings.
        first: Box<Property>,
        /// The later of the two conflicting settings.
        second: Box<Property>,
    },
    /// The configuration has more than one error.
    #[error(
        "{}: the file needs these changes. {}",
        path.display(), format_error_list(path, faults, advice)
    )]
    Several {
        /// The path of the configuration file.
        path: PathBuf,
        /// The individual errors found in the configuration.
        faults: Vec<ConfigError>,
        /// Additional migration hints for a file that was written for Kafka.
        advice: Vec<&'static str>,
    },
}

/// Formats a value for an error message, hiding it if the key may hold a secret.
fn redacted_value(key: &str, value: &str) -> String {
    let key = key.to_lowercase();
    if ["password", "jaas", "secret", "keystore.key"]
        .iter()
        .any(|word| key.contains(word))
    {
        "(hidden)".to_owned()
    } else {
        format!("{value:?}")
    }
}

/// Returns a hint if `value` contains quotes, a trailing comment or a variable, all of which
/// `.properties` files take literally.
#[must_use]
pub fn literal_syntax_hint(value: &str) -> Option<&'static str> {
    if value.starts_with(['"', '\'', '“', '‘']) {
        Some("Quotes are part of the value: remove them")
    } else if value.contains(" #") || value.contains("\t#") {
        Some("The text from # on is part of the value: move a comment to a line of its own")
    } else if value.starts_with('$') || value.contains("${") {
        Some("Variables are not expanded: write the value itself")
    } else {
        None
    }
}

fn invalid_value_message(
    entry: &Property,
    allowed: keys::Kind,
    fault: Option<&ValueFault>,
) -> String {
    let value = redacted_value(&entry.key, &entry.value);
    let mut text = format!("{} = {value} is not allowed", entry.key);
    if let Some(fault) = fault {
        write!(text, ": {fault}").expect("a String takes everything");
    }
    if let Some(cause) = literal_syntax_hint(&entry.value) {
        write!(text, ". {cause}").expect("a String takes everything");
    }
    write!(text, ". Allowed: {allowed}").expect("a String takes everything");
    text
}

/// A collector for the errors found while validating a configuration.
#[derive(Default)]
pub(crate) struct ErrorCollector(Vec<ConfigError>);

/// The maximum number of errors reported. A file with more is unlikely to be a configuration at
/// all.
const ERRORS_MAX: usize = 200;

impl ErrorCollector {
    /// Records an error. Duplicates are dropped, because several checks may read the same key.
    pub(crate) fn add(&mut self, fault: ConfigError) {
        let text = fault.to_string();
        if self.0.len() < ERRORS_MAX && !self.0.iter().any(|known| known.to_string() == text) {
            self.0.push(fault);
        }
    }

    /// Returns the value of `read`, or records its error and returns `None`.
    pub(crate) fn ok_or_record<T>(&mut self, read: Result<T, ConfigError>) -> Option<T> {
        read.map_err(|fault| self.add(fault)).ok()
    }

    /// Returns the value of `read`, or records its error and returns a default so that validation
    /// can continue.
    pub(crate) fn value_or_default<T: Default>(&mut self, read: Result<T, ConfigError>) -> T {
        self.ok_or_record(read).unwrap_or_default()
    }

    /// Fails with the collected errors, if any. `advice` is included if there are several and the
    /// file contains Kafka-only keys.
    pub(crate) fn finish(
        mut self,
        path: &Path,
        mut advice: Vec<&'static str>,
    ) -> Result<(), ConfigError> {
        if self.0.len() <= 1 {
            return self.0.pop().map_or(Ok(()), Err);
        }
        if !self
            .0
            .iter()
            .any(|fault| kafka_only_key_and_line(fault).is_some())
        {
            advice.clear();
        }
        Err(ConfigError::Several {
            path: path.to_owned(),
            faults: self.0,
            advice,
        })
    }
}

/// Returns the key and its line number if the error is about a Kafka-only key.
fn kafka_only_key_and_line(fault: &ConfigError) -> Option<(&str, usize)> {
    match fault {
        ConfigError::UnknownKey { key, line, .. } if unknown::is_kafka_only(key) => {
            Some((key, *line))
        }
        _ => None,
    }
}

/// Formats errors as a numbered list on one line, combining all Kafka-only keys into one item.
fn format_error_list(path: &Path, faults: &[ConfigError], advice: &[&str]) -> String {
    let mut items = Vec::new();
    let mut unused = Vec::new();
    let mut hints = Vec::new();
    let file = format!("{}:", path.display());
    for fault in faults {
        if let Some((key, line)) = kafka_only_key_and_line(fault) {
            unused.push(format!("{key} (line {line})"));
            hints.extend(unknown::kafka_key_hint(key).filter(|hint| !hints.contains(hint)));
            continue;
        }
        let text = fault.to_string();
        let text = text.strip_prefix(&file).unwrap_or(&text);
        items.push(match text.strip_prefix(' ') {
            Some(without_line) => without_line.to_owned(),
            None => format!("Line {text}"),
        });
    }
    if !unused.is_empty() {
        let remove = format!("Remove the keys that only Kafka has: {}", unused.join(", "));
        items.push([&[&*remove], &hints[..]].concat().join(". "));
    }
    items.extend(advice.iter().map(|&text| text.to_owned()));
    let numbered = items
        .iter()
        .zip(1..)
        .map(|(item, number)| format!("({number}) {item}"));
    numbered.collect::<Vec<_>>().join(". ")
}
