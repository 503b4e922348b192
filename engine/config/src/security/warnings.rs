//! Warnings about settings that leave a node less secure than they suggest.

use super::split_listener_key;
use crate::keys;
use crate::values::ConfigValues;
use quorate_properties::Property;
use quorate_security::{ListenerSettings, NodeSettings, Protocol};
use quorate_wire::ListenerKind;

const PROTOCOL_MAP_HINT: &str = "Check listener.security.protocol.map";

/// Returns all warnings about a node's security settings.
pub(crate) fn security_warnings(values: &ConfigValues, settings: &NodeSettings) -> Vec<String> {
    [unused_setting_warnings, unsecured_listener_warnings]
        .map(|find| find(values, settings))
        .concat()
}

/// Returns whether a listener with `protocol` uses `key`. `is_own` is true if the key was set
/// specifically for that listener.
fn is_key_used_by_listener(key: &str, protocol: Protocol, is_own: bool) -> bool {
    match key {
        // As in Kafka, the global key does not apply to SASL_SSL listeners.
        "ssl.client.auth" if !is_own => protocol == Protocol::Ssl,
        _ if key.starts_with("ssl.") => protocol.is_encrypted(),
        _ => protocol.has_login(),
    }
}

/// Returns a warning for each security setting that has no effect.
fn unused_setting_warnings(values: &ConfigValues, settings: &NodeSettings) -> Vec<String> {
    let file = values.path().display();
    let mut warnings = Vec::new();
    let mut warn = |Property { key, line, .. }: &Property, why: &str| {
        warnings.push(format!("{file}:{line}: {key} has no effect: {why}"));
    };
    let all = &settings.listeners;
    for (key, entry) in &values.per_listener_entries {
        let (name, key) = split_listener_key(key);
        let mut named = all.iter().filter(|one| one.name.eq_ignore_ascii_case(name));
        if named.clone().next().is_none() {
            warn(entry, "this listener is not in listeners");
        } else if !named.any(|one| is_key_used_by_listener(key, one.protocol, true)) {
            warn(
                entry,
                &format!("the protocol of this listener does not use it. {PROTOCOL_MAP_HINT}"),
            );
        } else if key.ends_with("sasl.jaas.config") && entry.value.contains(" user_") {
            warn(
                entry,
                "this key cannot define users. Add them with `quorate user add`",
            );
        }
    }
    for key in [
        &keys::SSL_KEYSTORE_LOCATION,
        &keys::SSL_KEYSTORE_CHAIN,
        &keys::SSL_CLIENT_AUTH,
        &keys::SASL_MECHANISMS,
        &keys::MAX_REAUTH,
        &keys::USERS_FILE,
    ] {
        let entry = values
            .explicit_entry(key)
            .filter(|entry| entry.value != "none");
        if let Some(entry) = entry
            && !all
                .iter()
                .any(|one| is_key_used_by_listener(key.name, one.protocol, false))
        {
            warn(
                entry,
                &format!("no listener has a protocol that uses it. {PROTOCOL_MAP_HINT}"),
            );
        }
    }
    let asks = values.explicit_entry(&keys::SSL_CLIENT_AUTH);
    let with_logins = all.iter().filter(|one| one.protocol == Protocol::SaslSsl);
    let mut own_keys =
        with_logins.map(|one| format!("listener.name.{}.ssl.client.auth", one.name.to_lowercase()));
    if let Some(entry) = asks.filter(|entry| entry.value != "none")
        && all.iter().any(|one| one.protocol == Protocol::Ssl)
        && let Some(own) = own_keys.find(|own| !values.per_listener_entries.contains_key(own))
    {
        warn(entry, &format!("a listener with SASL needs {own}"));
    }
    if settings.rules_file.is_none() {
        for entry in super::ACL_KEYS
            .into_iter()
            .filter_map(|key| values.explicit_entry(key))
        {
            warn(
                entry,
                "every client has all permissions. Set authorizer.class.name",
            );
        }
    }
    warnings
}

/// Returns warnings about listeners that are left unsecured while others are secured.
fn unsecured_listener_warnings(values: &ConfigValues, settings: &NodeSettings) -> Vec<String> {
    let file = values.path().display();
    let all = &settings.listeners;
    let mut warnings = Vec::new();
    let is_open = |one: &&ListenerSettings| {
        one.kind == ListenerKind::Controller
            && (!settings.requires_authentication(one) || settings.takes_plain_peers)
    };
    let remedy = match settings.rules_file {
        None => Some("set authorizer.class.name"),
        Some(_) if settings.allows_without_rule => {
            Some("make sure that an ACL covers the cluster resource")
        }
        Some(_) => None,
    };
    if let Some((open, remedy)) = all.iter().find(is_open).zip(remedy)
        && settings.has_login()
    {
        warnings.push(format!(
            "{file}: listener {} needs no login, so any of its clients can add users. Secure it, \
             or {remedy}",
            open.name
        ));
    }
    let map = values
        .string_value(&keys::LISTENER_SECURITY_PROTOCOL_MAP)
        .ok();
    let mapped = crate::endpoints::listeners_in_protocol_map(map.flatten()).unwrap_or_default();
    let is_forgotten = |one: &&ListenerSettings| {
        one.protocol == Protocol::Plaintext
            && one.name != "PLAINTEXT"
            && !mapped.contains(&one.name)
    };
    if all.iter().any(|one| one.protocol != Protocol::Plaintext) {
        warnings.extend(all.iter().filter(is_forgotten).map(|one| {
            format!(
                "{file}: listener {} has no protocol, so it is open to all clients, without \
                 encryption. {PROTOCOL_MAP_HINT}",
                one.name
            )
        }));
    }
    warnings
}
