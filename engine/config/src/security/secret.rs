//! The settings that `quorate.secret.file` implies. The node derives the certificates later.

use crate::values::ConfigValues;
use crate::{ConfigError, ValueFault, endpoints, keys};
use quorate_properties::with_home;
use quorate_security::{ListenerSettings, NodeSettings, Protocol, SECRET_PRINCIPAL};
use quorate_wire::ListenerKind;
use std::path::{Path, PathBuf};

/// The TLS settings that leave the certificates and their verification as they are.
const COMPATIBLE_TLS_KEYS: [&keys::Key; 2] = [&keys::SSL_PROTOCOLS, &keys::SSL_CIPHER_SUITES];

/// Turns on TLS, logins and ACLs in `settings` if the node has a secret.
///
/// # Errors
/// Fails if another setting configures certificates too.
pub(super) fn apply_secret(
    values: &ConfigValues,
    settings: &mut NodeSettings,
    rules_file: PathBuf,
) -> Result<(), ConfigError> {
    let Some(entry) = values.explicit_entry(&keys::SECRET_FILE) else {
        return Ok(());
    };
    let is_compatible = |key: &str| COMPATIBLE_TLS_KEYS.iter().any(|it| key.ends_with(it.name));
    let is_about_certificates = |key: &&String| {
        let key = Some(super::split_listener_key(key).1)
            .filter(|rest| !rest.is_empty())
            .unwrap_or(key);
        (key.starts_with("ssl.") || key.starts_with("quorate.ssl.")) && !is_compatible(key)
    };
    if let Some(other) = settings.values.keys().find(is_about_certificates).cloned() {
        let fault = ValueFault::OwnCertificates { other };
        return Err(values.invalid_value_error(&keys::SECRET_FILE, Some(fault)));
    }
    settings.secret_file = Some(with_home(Path::new(&entry.value)));
    let map = values.string_value(&keys::LISTENER_SECURITY_PROTOCOL_MAP)?;
    let mapped = endpoints::listeners_in_protocol_map(map).unwrap_or_default();
    for listener in &mut settings.listeners {
        let client_auth = secure_listener(listener, &mapped);
        let key = format!(
            "listener.name.{}.ssl.client.auth",
            listener.name.to_lowercase()
        );
        settings.values.insert(key, client_auth.to_owned());
    }
    settings.super_users.push(SECRET_PRINCIPAL.to_owned());
    // Without a client listener, only holders of the secret can connect. With plaintext peers, ACLs
    // would lock out the nodes that have no secret yet.
    if settings.has_login() && !settings.takes_plain_peers {
        settings.rules_file = Some(rules_file);
    }
    Ok(())
}

/// Sets the protocol of `listener`, and returns its value for `ssl.client.auth`.
fn secure_listener(listener: &mut ListenerSettings, mapped: &[String]) -> &'static str {
    let has_own_protocol =
        mapped.contains(&listener.name) || Protocol::find(&listener.name).is_some();
    if listener.kind == ListenerKind::Controller {
        listener.protocol = Protocol::Ssl;
    } else if !has_own_protocol {
        listener.protocol = Protocol::SaslSsl;
    }
    // A command proves with a certificate that it has the secret. Other clients log in.
    if listener.protocol.has_login() {
        "requested"
    } else {
        "required"
    }
}
