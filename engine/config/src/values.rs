//! Typed access to the properties of a configuration file.
//!
//! Aliases are resolved and unknown keys are rejected here. Checks that involve several keys belong
//! to `reader`.

use super::error::{ErrorCollector, literal_syntax_hint};
use super::keys::{self, Absent, Key, Kind};
use super::{ConfigError, ValueFault};
use quorate_properties::{PropertiesError, Property, with_home};
use quorate_security::{LOGIN_KEYS, QUORATE_SSL_CONFIG_KEYS, STORE_KEYS};
use quorate_storage::LogConfig;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The properties of a configuration file, indexed by canonical key name.
pub(super) struct ConfigValues {
    path: PathBuf,
    entries: BTreeMap<&'static str, Property>,
    /// The per-listener settings (`listener.name.NAME.*`), keyed by their full name in lowercase.
    pub(super) per_listener_entries: BTreeMap<String, Property>,
    /// Warnings about values that are valid but may not do what the operator intends.
    pub(super) warnings: Vec<String>,
}

/// Returns a warning with the effective path if a path setting is relative or looks mistyped. This
/// cannot be an error, because a node may already keep its files there.
fn suspicious_path_warning(
    file: &Path,
    Property { key, value, line }: &Property,
) -> Option<String> {
    let paths = [
        &keys::LOG_DIRS,
        &keys::METADATA_LOG_DIR,
        &keys::USERS_FILE,
        &keys::ACLS_FILE,
        &keys::SSL_KEYSTORE_LOCATION,
        &keys::SSL_TRUSTSTORE_LOCATION,
    ];
    paths.iter().find(|path| key.ends_with(path.name))?;
    let path = with_home(Path::new(value));
    let relative = "A relative path is resolved against the working directory: write an absolute \
                    path to run the node from any directory";
    let cause = literal_syntax_hint(value).or(path.is_relative().then_some(relative))?;
    let file = file.display();
    let path = std::path::absolute(path).ok()?;
    Some(format!(
        "{file}:{line}: {key} = {value:?} means {}. {cause}",
        path.display()
    ))
}

/// Clamps a segment size that Kafka allows but the log does not, and returns a warning. Such a
/// configuration must still start.
fn clamp_segment_size(file: &Path, Property { key, value, line }: &mut Property) -> Option<String> {
    let sizes = [&keys::SEGMENT_BYTES, &keys::INTERNAL_SEGMENT_BYTES];
    sizes.iter().find(|size| key == size.name)?;
    let max = LogConfig::SEGMENT_BYTES_MAX;
    let bytes = u64::try_from(value.parse::<i32>().ok()?).ok();
    let bytes = bytes.filter(|bytes| *bytes > max)?;
    *value = max.to_string();
    Some(format!(
        "{}:{line}: {key} = {bytes}, but a segment holds at most {max} bytes (1 GiB). The node \
         uses {max}. Set that value or a lower one",
        file.display()
    ))
}

/// Returns the canonical form of a per-listener key, or `None` if `name` is not one.
pub(super) fn canonical_listener_key(name: &str) -> Option<String> {
    let (listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    // This also accepts the JAAS key of a specific SASL mechanism.
    let is_login = key.ends_with(".sasl.jaas.config");
    let mut known = STORE_KEYS
        .iter()
        .chain(LOGIN_KEYS)
        .chain(QUORATE_SSL_CONFIG_KEYS);
    (is_login || known.any(|known| *known == key)).then(|| {
        let listener = listener.to_lowercase();
        format!("listener.name.{listener}.{key}")
    })
}

/// Checks that two aliases of the same key have the same value.
fn check_aliases_agree(
    path: &Path,
    earlier: &Property,
    property: Property,
) -> Result<(), ConfigError> {
    if earlier.value == property.value {
        return Ok(());
    }
    Err(ConfigError::AliasConflict {
        path: path.to_owned(),
        first: Box::new(earlier.clone()),
        second: Box::new(property),
    })
}

/// Parses the value of `key` with `parse`, adding the key and line number to any error.
pub(super) fn parse_value<T>(
    values: &ConfigValues,
    key: &'static Key,
    parse: impl FnOnce(&str) -> Result<T, ValueFault>,
) -> Result<Option<T>, ConfigError> {
    let parse = |text| parse(text).map_err(|fault| values.invalid_value_error(key, Some(fault)));
    values.string_value(key)?.map(parse).transpose()
}

impl ConfigValues {
    /// Indexes the properties by key, recording syntax errors, unknown keys and conflicts in
    /// `faults`.
    pub(super) fn new(
        path: &Path,
        entries: impl Iterator<Item = Result<Property, PropertiesError>>,
        faults: &mut ErrorCollector,
    ) -> Self {
        let syntax = |source| ConfigError::Syntax {
            path: path.to_owned(),
            source,
        };
        let mut values = Self {
            path: path.to_owned(),
            entries: BTreeMap::new(),
            per_listener_entries: BTreeMap::new(),
            warnings: Vec::new(),
        };
        for entry in entries {
            let Some(mut property) = faults.ok_or_record(entry.map_err(syntax)) else {
                continue;
            };
            let trimmed = property.value.trim_end();
            property.value.truncate(trimmed.len());
            values
                .warnings
                .extend(suspicious_path_warning(path, &property));
            let reduced = clamp_segment_size(path, &mut property);
            values.warnings.extend(reduced);
            faults.ok_or_record(values.add(property));
        }
        values
    }

    fn add(&mut self, property: Property) -> Result<(), ConfigError> {
        if let Some(key) = canonical_listener_key(&property.key) {
            let earlier = self
                .per_listener_entries
                .entry(key)
                .or_insert(property.clone());
            return check_aliases_agree(&self.path, earlier, property);
        }
        let Some(key) = keys::find(&property.key) else {
            return Err(ConfigError::UnknownKey {
                path: self.path.clone(),
                line: property.line,
                nearest: keys::nearest(&property.key),
                key: property.key,
                value: property.value,
            });
        };
        let earlier = self.entries.entry(key.name).or_insert(property.clone());
        check_aliases_agree(&self.path, earlier, property)
    }

    /// Returns the path of the configuration file.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the property that explicitly sets `key`. An empty value counts as unset, as in
    /// Kafka's templates.
    pub(super) fn explicit_entry(&self, key: &Key) -> Option<&Property> {
        self.entries
            .get(key.name)
            .filter(|entry| !entry.value.is_empty())
    }

    /// Returns the configured TLS and SASL settings, including per-listener ones.
    pub(super) fn security_settings(&self) -> BTreeMap<String, String> {
        let known = STORE_KEYS
            .iter()
            .chain(LOGIN_KEYS)
            .chain(QUORATE_SSL_CONFIG_KEYS);
        let common = known.filter_map(|key| {
            let value = self.entries.get(key)?.value.clone();
            Some(((*key).to_owned(), value))
        });
        let own = self.per_listener_entries.iter();
        let all = common.chain(own.map(|(key, entry)| (key.clone(), entry.value.clone())));
        // For this key, an empty value is meaningful: it disables host name verification.
        let says = |key: &str| key.ends_with("ssl.endpoint.identification.algorithm");
        all.filter(|(key, value)| !value.is_empty() || says(key))
            .collect()
    }

    /// Returns the value of `key` or its default, or `None` if it is unset and has no fixed
    /// default.
    ///
    /// # Errors
    /// Fails if a required key is missing.
    pub(super) fn string_value(&self, key: &'static Key) -> Result<Option<&str>, ConfigError> {
        if let Some(entry) = self.explicit_entry(key) {
            return Ok(Some(&entry.value));
        }
        match key.default {
            Absent::Value(text) => Ok(Some(text)),
            Absent::Derived(_) => Ok(None),
            Absent::Required => Err(self.missing_key_error(key)),
        }
    }

    /// Returns the integer value of `key`, or `None` if it is unset and has no fixed default.
    ///
    /// # Errors
    /// Fails if the value is not an integer in the key's range, or a required key is missing.
    pub(super) fn int_value<N: TryFrom<i64>>(
        &self,
        key: &'static Key,
    ) -> Result<Option<N>, ConfigError> {
        let Kind::Int { min, max, .. } = key.kind else {
            panic!("{} is no number", key.name)
        };
        let Some(text) = self.string_value(key)? else {
            return Ok(None);
        };
        let number = text.parse().ok();
        let allowed = number.filter(|number| (min..=max).contains(number));
        let fits = allowed.and_then(|number| N::try_from(number).ok());
        fits.map(Some)
            .ok_or_else(|| self.invalid_value_error(key, None))
    }

    /// Returns the integer value of a key that is required or has a fixed default.
    ///
    /// # Errors
    /// Fails like [`ConfigValues::int_value`].
    pub(super) fn required_int<N: TryFrom<i64>>(
        &self,
        key: &'static Key,
    ) -> Result<N, ConfigError> {
        let number = self.int_value(key)?;
        Ok(number.expect("the key has a default or is required"))
    }

    /// Returns the boolean value of `key`.
    ///
    /// # Errors
    /// Fails unless the value is `true` or `false`, ignoring case as Kafka does.
    pub(super) fn bool_value(&self, key: &'static Key) -> Result<bool, ConfigError> {
        match self
            .string_value(key)?
            .map(str::to_ascii_lowercase)
            .as_deref()
        {
            Some("true") => Ok(true),
            Some("false") => Ok(false),
            _ => Err(self.invalid_value_error(key, None)),
        }
    }

    /// Looks up the value of `key` in `choices`, ignoring case.
    ///
    /// # Errors
    /// Fails if no choice matches.
    pub(super) fn parse_choice<T: Copy>(
        &self,
        key: &'static Key,
        choices: &[(&str, T)],
    ) -> Result<T, ConfigError> {
        let text = self.string_value(key)?.unwrap_or_default();
        let choice = choices
            .iter()
            .find(|(word, _)| word.eq_ignore_ascii_case(text));
        choice
            .map(|(_, choice)| *choice)
            .ok_or_else(|| self.invalid_value_error(key, None))
    }

    /// Builds the error for an invalid value of `key`, with `fault` as an optional specific reason.
    pub(super) fn invalid_value_error(
        &self,
        key: &'static Key,
        fault: Option<ValueFault>,
    ) -> ConfigError {
        let Some(entry) = self.entries.get(key.name) else {
            return self.missing_key_error(key);
        };
        ConfigError::InvalidValue {
            path: self.path.clone(),
            entry: Box::new(entry.clone()),
            allowed: key.kind,
            fault: fault.map(Box::new),
        }
    }

    /// Returns whether `key` is written with an empty value.
    pub(super) fn is_empty(&self, key: &Key) -> bool {
        self.entries
            .get(key.name)
            .is_some_and(|entry| entry.value.is_empty())
    }

    /// Builds the error for a missing required key.
    pub(super) fn missing_key_error(&self, key: &'static Key) -> ConfigError {
        ConfigError::MissingKey {
            path: self.path.clone(),
            key: key.name,
            allowed: key.kind,
        }
    }
}
