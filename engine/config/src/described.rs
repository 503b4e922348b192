//! The configuration of a node as DescribeConfigs reports it.

use super::keys::{self, Key, Kind};
use super::values::Values;
use quorate_wire::describe_configs::DescribedConfig;

/// Kafka's `ConfigSource` code for a value that is set in the node's static configuration.
const STATIC_CONFIG_SOURCE: i8 = 4;
const DEFAULT: i8 = 5;

/// Kafka's `ConfigType` code for a boolean setting.
const BOOLEAN: i8 = 1;
const STRING: i8 = 2;
const LONG: i8 = 5;
const PASSWORD: i8 = 9;

/// The suffixes of keys that hold secrets, or PEM text that may contain one.
const SECRETS: [&str; 5] = [
    ".password",
    ".key",
    ".jaas.config",
    ".certificate.chain",
    ".certificates",
];

/// Returns whether `key` was not configured and the application has not changed `value` from its
/// default.
pub(super) fn is_default(described: &[DescribedConfig], key: &Key, value: u64) -> bool {
    let found = described.iter().find(|one| one.name == key.name);
    found.is_some_and(|one| one.config_source == DEFAULT && one.value == Some(value.to_string()))
}

/// Returns the value of `key` if it was configured explicitly.
pub(super) fn explicit_value<'a>(described: &'a [DescribedConfig], key: &Key) -> Option<&'a str> {
    let found = described.iter().find(|one| one.name == key.name);
    found
        .filter(|one| one.config_source == STATIC_CONFIG_SOURCE)?
        .value
        .as_deref()
}

/// Builds the DescribeConfigs entries for all keys. The values of secrets and derived defaults are
/// omitted.
pub(super) fn describe(values: &Values) -> Vec<DescribedConfig> {
    let describe = |key: &&'static Key| {
        let is_sensitive = SECRETS.iter().any(|ending| key.name.ends_with(ending));
        let value = values.text(key).ok().flatten().filter(|_| !is_sensitive);
        DescribedConfig {
            name: key.name.to_owned(),
            value: value.map(str::to_owned),
            read_only: true,
            config_source: values.entry(key).map_or(DEFAULT, |_| STATIC_CONFIG_SOURCE),
            is_sensitive,
            synonyms: Vec::new(),
            config_type: match key.kind {
                _ if is_sensitive => PASSWORD,
                Kind::Int { .. } => LONG,
                Kind::Bool => BOOLEAN,
                Kind::OneOf(_) | Kind::Text(_) => STRING,
            },
            documentation: Some(key.doc.to_owned()),
        }
    };
    keys::ALL.iter().map(describe).collect()
}
