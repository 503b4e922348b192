//! The keys of a node's security. Each setting counts, or the node says why it does not.

use super::error::Faults;
use super::keys;
use super::values::Values;
use super::{
    AUTHORIZERS, ConfigError, Listener, ValueFault, listeners, read_log_dir, read_topic_name,
};
use crate::properties::Property;
use quorate_net::ListenerKind;
use quorate_net::security::{ListenerSettings, NodeSettings, Protocol, with_home};
use quorate_raft::NodeId;
use std::path::Path;

pub(super) fn read_security(
    values: &Values,
    node_id: NodeId,
    controllers: &[Listener],
    clients: &[Listener],
    faults: &mut Faults,
) -> NodeSettings {
    let mut listeners = faults.take(listeners::secured(
        values,
        ListenerKind::Controller,
        controllers,
    ));
    listeners.extend(faults.take(listeners::secured(values, ListenerKind::Client, clients)));
    if !listeners.is_empty() {
        faults.note(check_listener_keys(values, &listeners));
    }
    let log_dir = faults.take(read_log_dir(values));
    let path = |key, name: &str| match values.entry(key) {
        Some(given) => with_home(Path::new(&given.value)),
        None => log_dir.join(name),
    };
    let super_users = faults
        .take(values.text(&keys::SUPER_USERS))
        .unwrap_or_default()
        .split(';');
    let super_users = super_users.map(str::trim).filter(|user| !user.is_empty());
    let rules_file = path(&keys::ACLS_FILE, "acls.txt");
    let has_rules = match faults.take(values.text(&keys::AUTHORIZER)) {
        None => false,
        Some(_) => faults.take(values.one_of(&keys::AUTHORIZER, AUTHORIZERS)),
    };
    // Its range is checked here, and its value for each listener where it is used.
    faults.take(values.set_int::<u64>(&keys::MAX_REAUTH));
    NodeSettings {
        node_id,
        topic: faults.take(read_topic_name(values)),
        listeners,
        values: values.security(),
        users_file: path(&keys::USERS_FILE, "users.txt"),
        rules_file: has_rules.then_some(rules_file),
        super_users: super_users.map(str::to_owned).collect(),
        allows_without_rule: faults.take(values.bool(&keys::ALLOW_EVERYONE)),
        takes_plain_peers: faults.take(values.bool(&keys::PLAINTEXT_PEERS)),
    }
}

/// The listener and the rest of a key behind `listener.name.`.
fn split(key: &str) -> (&str, &str) {
    let rest = key.strip_prefix("listener.name.");
    rest.and_then(|rest| rest.split_once('.'))
        .unwrap_or_default()
}

/// A key for a listener that does not exist leaves the one that was meant open. A name in a
/// complete protocol map is no typo: nodes with different listeners may share their settings.
fn check_listener_keys(values: &Values, all: &[ListenerSettings]) -> Result<(), ConfigError> {
    let map = values.text(&keys::LISTENER_SECURITY_PROTOCOL_MAP)?;
    let mapped = crate::endpoints::mapped_listeners(map).unwrap_or_default();
    let is_complete = all.iter().all(|one| mapped.contains(&one.name));
    let mapped = mapped.iter().filter(|_| is_complete);
    let names: Vec<&String> = mapped.chain(all.iter().map(|one| &one.name)).collect();
    for (key, entry) in &values.of_listeners {
        let (name, rest) = split(key);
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

/// Whether a listener of this protocol reads the key. `is_own`: the key is for it alone.
fn is_read(key: &str, protocol: Protocol, is_own: bool) -> bool {
    match key {
        // As in Kafka.
        "ssl.client.auth" if !is_own => protocol == Protocol::Ssl,
        _ if key.starts_with("ssl.") => protocol.is_encrypted(),
        _ => protocol.has_login(),
    }
}

/// A warning for each setting that promises a guard, and has no effect.
pub(super) fn without_effect(values: &Values, settings: &NodeSettings) -> Vec<String> {
    const MAP: &str = "Check listener.security.protocol.map";
    let file = values.path().display();
    let mut warnings = Vec::new();
    let mut warn = |Property { key, line, .. }: &Property, why: &str| {
        warnings.push(format!("{file}:{line}: {key} has no effect: {why}"));
    };
    let all = &settings.listeners;
    for (key, entry) in &values.of_listeners {
        let (name, key) = split(key);
        let mut named = all.iter().filter(|one| one.name.eq_ignore_ascii_case(name));
        if named.clone().next().is_none() {
            warn(entry, "this listener is not in listeners");
        } else if !named.any(|one| is_read(key, one.protocol, true)) {
            warn(
                entry,
                &format!("the protocol of this listener does not use it. {MAP}"),
            );
        } else if key.ends_with("sasl.jaas.config") && entry.value.contains(" user_") {
            warn(
                entry,
                "it cannot name users. Add them with `quorate user add`",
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
        let entry = values.entry(key).filter(|entry| entry.value != "none");
        if let Some(entry) = entry
            && !all.iter().any(|one| is_read(key.name, one.protocol, false))
        {
            warn(
                entry,
                &format!("no listener has a protocol that uses it. {MAP}"),
            );
        }
    }
    if settings.rules_file.is_none() {
        let keys = [&keys::SUPER_USERS, &keys::ALLOW_EVERYONE, &keys::ACLS_FILE];
        for entry in keys.into_iter().filter_map(|key| values.entry(key)) {
            warn(
                entry,
                "each client has all rights. Set authorizer.class.name",
            );
        }
        let is_open = |one: &&ListenerSettings| {
            let asks = settings.value(&one.name, keys::SSL_CLIENT_AUTH.name);
            let asks = asks.is_some_and(|asks| asks.eq_ignore_ascii_case("required"));
            let is_named = one.protocol.has_login() || (one.protocol.is_encrypted() && asks);
            one.kind == ListenerKind::Controller && (!is_named || settings.takes_plain_peers)
        };
        if let Some(open) = all.iter().find(is_open).filter(|_| settings.has_login()) {
            warnings.push(format!(
                "{file}: listener {} needs no login, so each client of it can add users. Secure \
                 it, or set authorizer.class.name",
                open.name
            ));
        }
    }
    let map = values.text(&keys::LISTENER_SECURITY_PROTOCOL_MAP).ok();
    let mapped = crate::endpoints::mapped_listeners(map.flatten()).unwrap_or_default();
    let is_forgotten = |one: &&ListenerSettings| {
        one.protocol == Protocol::Plaintext
            && one.name != "PLAINTEXT"
            && !mapped.contains(&one.name)
    };
    if all.iter().any(|one| one.protocol != Protocol::Plaintext) {
        warnings.extend(all.iter().filter(is_forgotten).map(|one| {
            format!(
                "{file}: listener {} has no protocol, so it is open. {MAP}",
                one.name
            )
        }));
    }
    warnings
}

#[cfg(test)]
mod tests;
