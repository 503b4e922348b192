//! Reads a node's security settings. A setting that cannot take effect produces an error or a
//! warning.

pub(super) mod exposure;
mod secret;
mod warnings;

pub(super) use warnings::security_warnings;

use super::error::ErrorCollector;
use super::values::{ConfigValues, parse_value};
use super::{ConfigError, Listener, ValueFault, endpoints, keys, listeners};
use quorate_properties::with_home;
use quorate_raft::NodeId;
use quorate_security::{ListenerSettings, NodeSettings};
use quorate_wire::ListenerKind;
use std::path::Path;

/// The keys that have an effect only with an authorizer.
const ACL_KEYS: [&keys::Key; 3] = [&keys::SUPER_USERS, &keys::ALLOW_EVERYONE, &keys::ACLS_FILE];

const AUTHORIZER_CHOICES: &[(&str, bool)] = &[(
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    true,
)];

/// Returns the security protocol of each listener.
pub(super) fn read_listener_protocols(
    values: &ConfigValues,
    controllers: &[Listener],
    clients: &[Listener],
    faults: &mut ErrorCollector,
) -> Vec<ListenerSettings> {
    let mut listeners = faults.value_or_default(listeners::resolve_protocols(
        values,
        ListenerKind::Controller,
        controllers,
    ));
    listeners.extend(faults.value_or_default(listeners::resolve_protocols(
        values,
        ListenerKind::Client,
        clients,
    )));
    if !listeners.is_empty() {
        faults.ok_or_record(check_listener_keys(values, &listeners));
    }
    listeners
}

pub(super) fn read_security(
    values: &ConfigValues,
    node_id: NodeId,
    listeners: Vec<ListenerSettings>,
    log_dir: &Path,
    faults: &mut ErrorCollector,
) -> NodeSettings {
    let path = |key, name: &str| match values.explicit_entry(key) {
        Some(given) => with_home(Path::new(&given.value)),
        None => log_dir.join(name),
    };
    let super_users = faults
        .value_or_default(values.string_value(&keys::SUPER_USERS))
        .unwrap_or_default()
        .split(';');
    let super_users = super_users.map(str::trim).filter(|user| !user.is_empty());
    let rules_file = path(&keys::ACLS_FILE, "acls.txt");
    let has_rules = faults.value_or_default(has_authorizer(values));
    // Only the range is checked here. Each listener reads the value where it is used.
    faults.value_or_default(values.required_int::<u64>(&keys::MAX_REAUTH));
    let mut security = values.security_settings();
    if faults.value_or_default(values.bool_value(&keys::SECURITY_DOWNGRADE)) {
        security.insert(keys::SECURITY_DOWNGRADE.name.to_owned(), "true".to_owned());
    }
    let host_names = parse_value(values, &keys::HOST_NAMES, parse_host_names);
    let is_insecure = faults.value_or_default(values.bool_value(&keys::INSECURE));
    let has_own_choice = values.explicit_entry(&keys::INSECURE).is_some();
    let mut settings = NodeSettings {
        node_id,
        topic: faults.value_or_default(read_topic_name(values)),
        listeners,
        values: security,
        users_file: path(&keys::USERS_FILE, "users.txt"),
        rules_file: has_rules.then(|| rules_file.clone()),
        super_users: super_users.map(str::to_owned).collect(),
        allows_without_rule: faults.value_or_default(values.bool_value(&keys::ALLOW_EVERYONE)),
        takes_plain_peers: faults.value_or_default(values.bool_value(&keys::PLAINTEXT_PEERS)),
        secret_file: None,
        host_names: faults.value_or_default(host_names).unwrap_or_default(),
        is_insecure: is_insecure || !has_own_choice && exposure::is_insecure_by_variable(),
        has_http_listener: (values.explicit_entry(&keys::HTTP_LISTENER))
            .is_some_and(|entry| entry.value.trim() != "none"),
    };
    faults.ok_or_record(secret::apply_secret(values, &mut settings, rules_file));
    settings
}

/// Parses a list of host names and IP addresses.
fn parse_host_names(text: &str) -> Result<Vec<String>, ValueFault> {
    let parse = |name: &str| {
        let name = name.trim_matches(['[', ']']);
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte);
        if name.parse::<std::net::IpAddr>().is_ok() || name.bytes().all(is_legal) {
            Ok(name.to_owned())
        } else {
            Err(ValueFault::BadHost { text: name.into() })
        }
    };
    endpoints::split_comma_list(text)?
        .into_iter()
        .map(parse)
        .collect()
}

/// Returns whether the authorizer is set. An empty one among other ACL settings is refused, because
/// it usually comes from an unset variable of a template, and would give every client all
/// permissions. A secret turns ACLs on by itself.
fn has_authorizer(values: &ConfigValues) -> Result<bool, ConfigError> {
    let is_set = |key: &keys::Key| values.explicit_entry(key).is_some();
    if is_set(&keys::AUTHORIZER) {
        values.parse_choice(&keys::AUTHORIZER, AUTHORIZER_CHOICES)
    } else if is_set(&keys::SECRET_FILE) {
        Ok(false)
    } else if values.is_empty(&keys::AUTHORIZER) && ACL_KEYS.into_iter().any(is_set) {
        Err(values.invalid_value_error(&keys::AUTHORIZER, Some(ValueFault::EmptyAuthorizer)))
    } else {
        Ok(false)
    }
}

/// Reads the topic name and validates it by Kafka's rules
/// (`org.apache.kafka.common.internals.Topic`), which also prevent path traversal.
fn read_topic_name(values: &ConfigValues) -> Result<String, ConfigError> {
    let name = values.string_value(&keys::TOPIC_NAME)?.unwrap_or_default();
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    let valid = (1..=249).contains(&name.len()) && name.bytes().all(legal);
    if !valid || matches!(name, "." | "..") {
        return Err(values.invalid_value_error(&keys::TOPIC_NAME, None));
    }
    Ok(name.into())
}

/// Splits `listener.name.NAME.KEY` into `(NAME, KEY)`.
fn split_listener_key(key: &str) -> (&str, &str) {
    let rest = key.strip_prefix("listener.name.");
    rest.and_then(|rest| rest.split_once('.'))
        .unwrap_or_default()
}

/// Rejects per-listener settings for unknown listeners, because a typo would leave the intended
/// listener unsecured.
///
/// Names from a protocol map that covers all listeners are accepted, because nodes with different
/// listeners may share their settings.
fn check_listener_keys(values: &ConfigValues, all: &[ListenerSettings]) -> Result<(), ConfigError> {
    let map = values.string_value(&keys::LISTENER_SECURITY_PROTOCOL_MAP)?;
    let mapped = endpoints::listeners_in_protocol_map(map).unwrap_or_default();
    let is_complete = all.iter().all(|one| mapped.contains(&one.name));
    let mapped = mapped.iter().filter(|_| is_complete);
    let names: Vec<&String> = mapped.chain(all.iter().map(|one| &one.name)).collect();
    for (key, entry) in &values.per_listener_entries {
        let (name, rest) = split_listener_key(key);
        if !names.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            let known: Vec<&str> = all.iter().map(|one| &*one.name).collect();
            return Err(ConfigError::InvalidValue {
                path: values.path().to_owned(),
                entry: Box::new(entry.clone()),
                allowed: keys::find(rest).unwrap_or(&keys::SASL_JAAS).kind,
                fault: Some(Box::new(ValueFault::UnknownListener {
                    name: name.to_uppercase(),
                    known: known.join(", "),
                })),
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
