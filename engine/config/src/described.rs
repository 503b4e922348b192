//! The configuration of a node as DescribeConfigs reports it.

use super::keys::{self, Key, Kind};
use super::values::ConfigValues;
use quorate_wire::describe_configs::DescribedConfig;

/// Kafka's `ConfigSource` code for a value that is set in the node's static configuration.
const STATIC_CONFIG_SOURCE: i8 = 4;
const DEFAULT_CONFIG_SOURCE: i8 = 5;

/// Kafka's `ConfigType` code for a boolean setting.
const CONFIG_TYPE_BOOLEAN: i8 = 1;
const CONFIG_TYPE_STRING: i8 = 2;
const CONFIG_TYPE_LONG: i8 = 5;
const CONFIG_TYPE_PASSWORD: i8 = 9;

/// The suffixes of keys that hold secrets, or PEM text that may contain one.
const SECRET_KEY_SUFFIXES: [&str; 5] = [
    ".password",
    ".key",
    ".jaas.config",
    ".certificate.chain",
    ".certificates",
];

/// Builds the DescribeConfigs entries for all keys. The values of secrets and derived defaults are
/// omitted.
pub(super) fn describe_configs(values: &ConfigValues) -> Vec<DescribedConfig> {
    let describe = |key: &&'static Key| {
        let is_sensitive = SECRET_KEY_SUFFIXES
            .iter()
            .any(|ending| key.name.ends_with(ending));
        let value = values
            .string_value(key)
            .ok()
            .flatten()
            .filter(|_| !is_sensitive);
        DescribedConfig {
            name: key.name.to_owned(),
            value: value.map(str::to_owned),
            read_only: true,
            config_source: values
                .explicit_entry(key)
                .map_or(DEFAULT_CONFIG_SOURCE, |_| STATIC_CONFIG_SOURCE),
            is_sensitive,
            synonyms: Vec::new(),
            config_type: match key.kind {
                _ if is_sensitive => CONFIG_TYPE_PASSWORD,
                Kind::Int { .. } => CONFIG_TYPE_LONG,
                Kind::Bool => CONFIG_TYPE_BOOLEAN,
                Kind::OneOf(_) | Kind::Text(_) => CONFIG_TYPE_STRING,
            },
            documentation: Some(key.doc.to_owned()),
        }
    };
    keys::ALL.iter().map(describe).collect()
}
