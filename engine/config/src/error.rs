//! Why a file is no configuration. One message lists all faults of a file.

use crate::endpoints::ValueFault;
use crate::{keys, unknown};
use quorate_properties::{PropertiesError, Property};
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Why a file is no configuration. Every message names the file and, where there is one, the line.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The file is no properties file.
    #[error("{}:{}: {source}", path.display(), source.line())]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The fault, with its line.
        source: PropertiesError,
    },
    /// A key that does not exist.
    #[error(
        "{}:{line}: {}",
        path.display(), unknown::describe(key, value)
    )]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// Where.
        line: usize,
        /// The key.
        key: String,
        /// Its value. No message has it: a misspelt key may hold a secret.
        value: String,
        /// The key that is spelt most like it.
        nearest: &'static str,
    },
    /// A value that its key does not take.
    #[error(
        "{}:{}: {}",
        path.display(), entry.line, invalid_value(entry, *allowed, fault.as_deref())
    )]
    InvalidValue {
        /// The file.
        path: PathBuf,
        /// The entry.
        entry: Box<Property>,
        /// The values that the key takes.
        allowed: keys::Kind,
        /// The exact fault, if more can be said.
        fault: Option<Box<ValueFault>>,
    },
    /// A key that must be given.
    #[error("{}: {key} is missing. Allowed: {allowed}", path.display())]
    MissingKey {
        /// The file.
        path: PathBuf,
        /// The key.
        key: &'static str,
        /// The values that it takes.
        allowed: keys::Kind,
    },
    /// Neither of two keys of which one is needed.
    #[error("{}: {key} and {or} are both missing. Set one of them", path.display())]
    MissingEither {
        /// The file.
        path: PathBuf,
        /// One.
        key: &'static str,
        /// The other.
        or: &'static str,
    },
    /// A key under two names, with two values.
    #[error(
        "{}: {} (line {}, {}) and {} (line {}, {}) are two names of the same key, but their \
         values differ. Remove one of them",
        path.display(), first.key, first.line, shown(&first.key, &first.value),
        second.key, second.line, shown(&second.key, &second.value)
    )]
    AliasConflict {
        /// The file.
        path: PathBuf,
        /// The earlier one.
        first: Box<Property>,
        /// The later one.
        second: Box<Property>,
    },
    /// More than one of the faults above.
    #[error("{}: the file needs these changes. {}", path.display(), list(path, faults, advice))]
    Several {
        /// The file.
        path: PathBuf,
        /// All of its faults.
        faults: Vec<ConfigError>,
        /// Further steps for a file that was written for Kafka.
        advice: Vec<&'static str>,
    },
}

/// The value of a key for a message, unless it may be a secret.
fn shown(key: &str, value: &str) -> String {
    let key = key.to_lowercase();
    match ["password", "jaas", "secret", "keystore.key"]
        .iter()
        .any(|word| key.contains(word))
    {
        true => "(hidden)".to_owned(),
        false => format!("{value:?}"),
    }
}

/// Names what other formats remove from a value, and Java's properties keep in it.
pub(crate) fn stray_text(value: &str) -> Option<&'static str> {
    if value.starts_with(['"', '\'', '“', '‘']) {
        Some("Quotes are part of the value: remove them")
    } else if value.contains(" #") || value.contains("\t#") {
        Some("The text from # on is part of the value: move a comment to a line of its own")
    } else if value.starts_with('$') || value.contains("${") {
        Some("Variables are not replaced: write the value itself")
    } else {
        None
    }
}

fn invalid_value(entry: &Property, allowed: keys::Kind, fault: Option<&ValueFault>) -> String {
    let value = shown(&entry.key, &entry.value);
    let mut text = format!("{} = {value} is not allowed", entry.key);
    if let Some(fault) = fault {
        write!(text, ": {fault}").expect("a String takes everything");
    }
    if let Some(cause) = stray_text(&entry.value) {
        write!(text, ". {cause}").expect("a String takes everything");
    }
    write!(text, ". Allowed: {allowed}").expect("a String takes everything");
    text
}

/// The faults that were found in a file so far.
#[derive(Default)]
pub(crate) struct Faults(Vec<ConfigError>);

/// A file with more faults is no configuration at all, and a longer list would not help.
const FAULTS_MAX: usize = 200;

impl Faults {
    /// Notes a fault once, although several checks may read the same key.
    pub(crate) fn add(&mut self, fault: ConfigError) {
        let text = fault.to_string();
        if self.0.len() < FAULTS_MAX && !self.0.iter().any(|known| known.to_string() == text) {
            self.0.push(fault);
        }
    }

    /// The value, or `None` after its fault is noted.
    pub(crate) fn note<T>(&mut self, read: Result<T, ConfigError>) -> Option<T> {
        read.map_err(|fault| self.add(fault)).ok()
    }

    /// The value, or a placeholder with which the other keys can still be checked.
    pub(crate) fn take<T: Default>(&mut self, read: Result<T, ConfigError>) -> T {
        self.note(read).unwrap_or_default()
    }

    /// Fails with all faults, if there are any. `advice` is for a file that was written for Kafka.
    pub(crate) fn finish(
        mut self,
        path: &Path,
        mut advice: Vec<&'static str>,
    ) -> Result<(), ConfigError> {
        if self.0.len() <= 1 {
            return self.0.pop().map_or(Ok(()), Err);
        }
        if !self.0.iter().any(|fault| kafka_key(fault).is_some()) {
            advice.clear();
        }
        Err(ConfigError::Several {
            path: path.to_owned(),
            faults: self.0,
            advice,
        })
    }
}

/// The key and the line, if the fault is a key that only Kafka has.
fn kafka_key(fault: &ConfigError) -> Option<(&str, usize)> {
    match fault {
        ConfigError::UnknownKey { key, line, .. } if unknown::is_kafkas(key) => Some((key, *line)),
        _ => None,
    }
}

/// The faults as a numbered list in one line. Kafka's keys form one item.
fn list(path: &Path, faults: &[ConfigError], advice: &[&str]) -> String {
    let (mut items, mut unused, mut hints) = (Vec::new(), Vec::new(), Vec::new());
    let file = format!("{}:", path.display());
    for fault in faults {
        if let Some((key, line)) = kafka_key(fault) {
            unused.push(format!("{key} (line {line})"));
            hints.extend(unknown::instead(key).filter(|hint| !hints.contains(hint)));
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
