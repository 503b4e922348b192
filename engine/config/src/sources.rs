//! Layered configuration: a file, overridden by settings from the application, the command line or
//! the environment. Error messages name the source of the offending setting.

use crate::{ServerConfig, host_name, keys, read_config_file, reader, values, variables};
use quorate_properties::{Property, entries};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The first synthetic line number for settings that do not come from the file.
///
/// Validation identifies settings by line, and these numbers are later replaced with source names
/// in messages. They all have the same length, so none is a prefix of another.
const FIRST_SYNTHETIC_LINE_NUMBER: usize = 1_000_000_000;

#[derive(Clone)]
struct Setting {
    key: String,
    value: String,
    /// The origin of the setting as shown in messages, such as `--set`.
    source: String,
}

/// An optional configuration file together with the settings that override it.
#[derive(Clone)]
pub struct Sources {
    /// The name shown in messages in place of a path when there is no file.
    display_name: &'static str,
    file: Option<PathBuf>,
    overrides: Vec<Setting>,
}

/// Returns the canonical name of `key`, resolving aliases.
fn canonical_name(key: &str) -> String {
    let of_table = keys::find(key).map(|key| key.name.to_owned());
    of_table
        .or_else(|| values::canonical_listener_key(key))
        .unwrap_or_else(|| key.to_owned())
}

impl Sources {
    /// Creates a configuration based on `file`. If there is no file, messages use `display_name`
    /// instead.
    #[must_use]
    pub fn new(display_name: &'static str, file: Option<PathBuf>) -> Self {
        Self {
            display_name,
            file,
            overrides: Vec::new(),
        }
    }

    /// Sets a key, overriding the file and earlier calls. `source` names its origin in messages.
    pub fn set(&mut self, source: &str, key: &str, value: impl ToString) {
        let name = canonical_name(key);
        self.overrides
            .retain(|one| canonical_name(&one.key) != name);
        self.overrides.push(Setting {
            key: key.to_owned(),
            value: value.to_string(),
            source: source.to_owned(),
        });
    }

    /// Applies the `QUORATE_*` environment variables, except those listed in `flags`. Returns a
    /// warning for each variable that resembles no key.
    ///
    /// # Errors
    /// Fails if a variable looks like a misspelled key, because it may be an intended security
    /// setting. Also fails on conflicting or non-UTF-8 values.
    pub fn apply_env_variables(
        &mut self,
        environment: impl Iterator<Item = (OsString, OsString)>,
        flags: &[&str],
    ) -> Result<Vec<String>, String> {
        let found = variables::read_env_settings(environment, flags)?;
        for (key, (variable, value)) in found.variables_by_key {
            self.set(&variable, &key, value);
        }
        Ok(found.warnings)
    }

    /// Returns the keys that were set from sources other than the file.
    pub fn overridden_keys(&self) -> impl Iterator<Item = &str> {
        self.overrides.iter().map(|one| &*one.key)
    }

    /// Returns the value of `key` and its source, or `None` if the key is unset or empty.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn get(&self, key: &keys::Key) -> Result<Option<(String, String)>, String> {
        let is_it = |name: &str| canonical_name(name) == key.name;
        let found = match self.overrides.iter().find(|one| is_it(&one.key)) {
            Some(one) => Some((one.value.trim().to_owned(), one.source.clone())),
            None => entries(&self.file_text()?)
                .flatten()
                .find(|entry| is_it(&entry.key))
                .map(|Property { value, line, .. }| {
                    let source = format!("{}:{line}", self.path().display());
                    (value.trim().to_owned(), source)
                }),
        };
        Ok(found.filter(|(value, _)| !value.is_empty()))
    }

    /// Merges and validates all sources. Returns the configuration, and warnings about values that
    /// may not do what was intended.
    ///
    /// # Errors
    /// Returns a single-line message that lists all problems.
    pub fn read(&self) -> Result<(ServerConfig, Vec<String>), String> {
        let text = self.file_text()?;
        let replaced: Vec<String> = self.overridden_keys().map(canonical_name).collect();
        let is_replaced = |entry: &Property| replaced.contains(&canonical_name(&entry.key));
        let of_file = entries(&text).filter(|entry| !entry.as_ref().is_ok_and(is_replaced));
        let others = self
            .overrides
            .iter()
            .zip(FIRST_SYNTHETIC_LINE_NUMBER..)
            .map(|(one, line)| {
                let key = one.key.clone();
                let value = one.value.clone();
                Ok(Property { key, value, line })
            });
        match reader::read_config(self.path(), of_file.chain(others), &host_name()) {
            Ok((config, warnings)) => {
                let warnings = warnings
                    .into_iter()
                    .map(|text| self.insert_source_names(text));
                Ok((config, warnings.collect()))
            }
            Err(error) => Err(self.insert_source_names(error.to_string())),
        }
    }

    fn path(&self) -> &Path {
        self.file.as_deref().unwrap_or(Path::new(self.display_name))
    }

    fn file_text(&self) -> Result<String, String> {
        let Some(path) = &self.file else {
            return Ok(String::new());
        };
        read_config_file(path).map_err(|error| error.to_string())
    }

    /// Replaces the synthetic line numbers in a message with the names of the settings' sources.
    fn insert_source_names(&self, mut text: String) -> String {
        let in_file = format!("{}:", self.path().display());
        for (setting, line) in self.overrides.iter().zip(FIRST_SYNTHETIC_LINE_NUMBER..) {
            for before in [&*in_file, "Line ", "line "] {
                text = text.replace(&format!("{before}{line}"), &setting.source);
            }
        }
        match self.file {
            Some(_) => text,
            None => text
                .replace("the file needs", "the settings need")
                .replace("emove the line", "emove it"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const FILE: &str = "node.id=1\nprocess.roles=controller\nquorum.voters=1@a:9093\n\
                        listeners=CONTROLLER://a:9093\ncontroller.listener.names=CONTROLLER\n\
                        log.dirs=/data\n";

    fn over(text: &str) -> (Sources, tempfile::NamedTempFile) {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), text).unwrap();
        (Sources::new("test", Some(file.path().to_owned())), file)
    }

    #[test]
    fn later_config_source_overrides_a_key_and_its_aliases() {
        let (mut sources, _file) = over(FILE);
        sources.set("first", "quorum.voters", "1@b:9093");
        sources.set("second", "controller.quorum.voters", "1@c:9093");
        let (config, _) = sources.read().unwrap();
        assert_eq!(config.voters.voters()[0].endpoint.to_string(), "c:9093");
        let found = sources.get(&keys::VOTERS).unwrap();
        assert_eq!(found, Some(("1@c:9093".to_owned(), "second".to_owned())));
    }

    #[test]
    fn each_error_names_the_source_of_its_setting() {
        let (mut sources, _file) = over(&format!("{FILE}commit.slow.ms=x\n"));
        sources.set("--set", "log.tail.bytes", "y");
        let error = sources.read().unwrap_err();
        assert!(error.contains("Line 7: commit.slow.ms"), "{error}");
        assert!(error.contains("--set: log.tail.bytes"), "{error}");
        sources.set("--set", "commit.slow.ms", 5);
        let error = sources.read().unwrap_err();
        assert!(error.starts_with("--set: log.tail.bytes"), "{error}");
    }
}
