//! Reads settings from environment variables. For example, `QUORATE_LOG_MAX_BYTES` sets
//! `log.max.bytes`.
//!
//! Other software also sets variables with this prefix, so an unknown one only causes a warning. A
//! variable that resembles a key is rejected, because it may be a security setting that the
//! operator relies on.

use crate::{keys, unknown, values};
use std::collections::BTreeMap;
use std::ffi::OsString;

const ENV_PREFIX: &str = "QUORATE_";

/// The variables of Quorate's own build, which may still be set when the node starts.
const BUILD_TIME_VARIABLES: [&str; 3] = ["COMMIT", "BUILT_FROM", "VERSION_SUFFIX"];

/// The settings found in the environment.
#[derive(Debug, Default)]
pub(crate) struct EnvSettings {
    /// A map from each configuration key to the name and value of the variable that sets it.
    pub variables_by_key: BTreeMap<String, (String, String)>,
    pub warnings: Vec<String>,
}

/// Reads all `QUORATE_*` variables, except those listed in `flags`.
pub(crate) fn read_env_settings(
    environment: impl Iterator<Item = (OsString, OsString)>,
    flags: &[&str],
) -> Result<EnvSettings, String> {
    let mut found = EnvSettings::default();
    for (variable, value) in environment.collect::<BTreeMap<_, _>>() {
        let variable = variable.to_string_lossy().into_owned();
        let upper = variable.to_uppercase();
        let Some(rest) = upper.strip_prefix(ENV_PREFIX) else {
            continue;
        };
        if value.is_empty()
            || flags.contains(&&*variable)
            || is_kubernetes_service_var(rest, &value)
        {
            continue;
        }
        if BUILD_TIME_VARIABLES.contains(&rest) {
            continue;
        }
        let name = to_key_name(rest);
        let Some(key) = canonical_key(&name) else {
            if resembles_config_key(&name) || flags.iter().any(|flag| is_typo(&upper, flag)) {
                return Err(unknown_variable_message(&variable, &name, flags));
            }
            let warning = format!("{variable} names no key, so the node ignores it");
            found.warnings.push(warning);
            continue;
        };
        let value = (value.into_string()).map_err(|_| format!("{variable} is not UTF-8"))?;
        if let Some((other, _)) = found
            .variables_by_key
            .get(&key)
            .filter(|(_, other)| *other != value)
        {
            return Err(format!(
                "{other} and {variable} give {key} different values. Remove one of them"
            ));
        }
        found.variables_by_key.insert(key, (variable, value));
    }
    Ok(found)
}

/// Converts a variable name to a key name. As in Kafka's container images, `_` becomes `.`, `__`
/// becomes `_`, and `___` becomes `-`.
fn to_key_name(name: &str) -> String {
    let name = name.to_lowercase().replace("___", "-");
    let parts: Vec<String> = name
        .split("__")
        .map(|part| part.replace('_', "."))
        .collect();
    parts.join("_")
}

/// Returns the canonical key for a dotted variable name, in which a leading `quorate.` is optional.
fn canonical_key(name: &str) -> Option<String> {
    let known = keys::find(name).or_else(|| keys::find(&format!("quorate.{name}")));
    known
        .map(|key| key.name.to_owned())
        .or_else(|| values::canonical_listener_key(name))
}

/// Returns whether the variable is one that Kubernetes injects for a service whose name starts with
/// `quorate`.
fn is_kubernetes_service_var(name: &str, value: &OsString) -> bool {
    let name = format!("_{name}");
    let is_url = value.to_string_lossy().contains("://");
    let of_port = name.split_once("_PORT_").is_some_and(|(_, rest)| {
        rest.starts_with(|first: char| first.is_ascii_digit()) && rest.contains('_')
    });
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.ends_with("_PORT") && is_url
        || of_port
}

fn resembles_config_key(name: &str) -> bool {
    fn first_word(key: &str) -> Option<&str> {
        key.split_once('.').map(|(first, _)| first)
    }
    let shares_start = |key: &&keys::Key| {
        let key = key.name.strip_prefix("quorate.").unwrap_or(key.name);
        first_word(name).is_some() && first_word(key) == first_word(name)
    };
    unknown::is_kafka_only(name)
        || keys::suggest_key_for_typo(name).is_some()
        || keys::suggest_key_for_typo(&format!("quorate.{name}")).is_some()
        || keys::ALL.iter().any(shares_start)
}

/// Returns whether `variable` is a likely typo of `flag`, such as `QUORATE_CONF` or
/// `QUORATE_CONFIG_FILE` for `QUORATE_CONFIG`.
fn is_typo(variable: &str, flag: &str) -> bool {
    let allowed = (flag.len() - ENV_PREFIX.len()) / 2;
    variable.starts_with(flag) || strsim::levenshtein(variable, flag) <= allowed.min(3)
}

fn unknown_variable_message(variable: &str, name: &str, flags: &[&str]) -> String {
    let as_variable = |key: &str| format!("{ENV_PREFIX}{}", key.to_uppercase().replace('.', "_"));
    let flag = flags
        .iter()
        .find(|flag| is_typo(&variable.to_uppercase(), flag));
    let similar = flag
        .map(|flag| (*flag).to_owned())
        .or_else(|| keys::suggest_key_for_typo(name).map(as_variable));
    match similar {
        Some(right) => format!("{variable} names no key. The most similar variable is {right}"),
        None => format!(
            "{variable} names no key: docs/configuration.md has no {name}. Correct or remove the \
             variable"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(pairs: &[(&str, &str)]) -> Result<EnvSettings, String> {
        let pairs = pairs
            .iter()
            .map(|(name, value)| (name.into(), value.into()));
        read_env_settings(pairs, &["QUORATE_CONFIG", "QUORATE_BOOTSTRAP_SERVER"])
    }

    #[test]
    fn each_key_has_an_environment_variable() {
        for key in keys::ALL {
            let variable = format!("{ENV_PREFIX}{}", key.name.to_uppercase().replace('.', "_"));
            let found = read_all(&[(&variable, "x")]).unwrap();
            assert_eq!(Vec::from_iter(found.variables_by_key.keys()), [key.name]);
        }
        let found = read_all(&[
            ("QUORATE_CORES", "split"),
            (
                "QUORATE_LISTENER_NAME_MY__NAME_SCRAM___SHA___256_SASL_JAAS_CONFIG",
                "x",
            ),
        ]);
        let listener = "listener.name.my_name.scram-sha-256.sasl.jaas.config";
        assert_eq!(
            Vec::from_iter(found.unwrap().variables_by_key.keys()),
            [listener, "quorate.cores"]
        );
    }

    #[test]
    fn misspelt_security_variable_is_refused_without_showing_its_value() {
        for variable in [
            "QUORATE_SSL_CLIENT_AUT",
            "QUORATE_SSL_REQUIRE_CERTIFICATES",
            "QUORATE_AUTORIZER_CLASS_NAME",
            "QUORATE_PLAINTEXT_PEER",
            "QUORATE_CONFIG_FILE",
            "QUORATE_CFG",
            "quorate_config",
        ] {
            let error = read_all(&[(variable, "secret")]).unwrap_err();
            assert!(
                error.starts_with(variable) && !error.contains("secret"),
                "{error}"
            );
        }
    }

    #[test]
    fn unrelated_environment_variables_cause_no_error() {
        let found = read_all(&[
            ("QUORATE_SERVICE_HOST", "10.0.0.1"),
            ("QUORATE_ADMIN_SERVICE_PORT_HTTP", "9644"),
            ("QUORATE_PORT", "tcp://10.0.0.1:9092"),
            ("QUORATE_ADMIN_PORT_9644_TCP_PROTO", "tcp"),
            ("QUORATE_BOOTSTRAP_SERVER", "a:9092"),
            ("QUORATE_VERSION", "1"),
            ("QUORATE_COMMIT", "e9249222"),
            ("PATH", "/bin"),
        ]);
        let found = found.unwrap();
        assert!(found.variables_by_key.is_empty(), "{found:?}");
        assert_eq!(
            found.warnings,
            ["QUORATE_VERSION names no key, so the node ignores it"]
        );
    }

    #[test]
    fn conflicting_environment_variables_for_one_key_are_rejected() {
        let error = read_all(&[
            ("QUORATE_CORES", "split"),
            ("QUORATE_QUORATE_CORES", "fused"),
        ]);
        assert!(error.unwrap_err().contains("different values"));
    }
}
