//! Loads the certificates and the SASL settings of a node's listeners and of its peer connections.

use super::names::PrincipalMappingRules;
use super::principal::Principal;
use super::secret::SecretFile;
use crate::client::ClientSecurity;
use crate::files::Files;
use crate::login::Mechanism;
use crate::settings::{ListenerSettings, NodeSettings, Protocol};
use crate::tls::stores::{CertificateExpiry, CertificateHealth, Identity, TlsSettings, now_s};
use crate::tls::trust::ListenerTlsConfig;
use crate::{SecurityError, tls};
use quorate_wire::ListenerKind;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The age at which a node replaces the certificate that it has signed with a secret.
const RENEWAL_INTERVAL_S: u64 = 12 * 60 * 60;

/// The loaded TLS and SASL configuration of one listener.
pub(super) struct ListenerState {
    pub(super) tls: Option<Arc<ListenerTlsConfig>>,
    pub(super) principal_mapping_rules: PrincipalMappingRules,
    pub(super) mechanisms: Option<Arc<[Mechanism]>>,
    pub(super) session_lifetime_ms: u64,
}

/// The loaded TLS and SASL configuration of all listeners and of connections to peers.
pub struct Listeners {
    pub(super) listener_states: Vec<ListenerState>,
    /// The settings for connecting to other voters.
    pub(super) peer_client_security: ClientSecurity,
    /// The settings for connecting to client listeners, if a secured node has an HTTP listener.
    pub(super) delegation_security: Option<ClientSecurity>,
    /// The principal as which other voters see this node.
    pub(super) own_principal: Principal,
    /// A certificate problem that may cause some peers or clients to reject this node.
    pub(super) certificate_warning: Option<SecurityError>,
    /// Each TLS listener's name and certificate expiry.
    pub(super) certificate_expiries: Vec<(String, CertificateExpiry)>,
    /// The other certificates that the node relies on: each trust store, and its own chain for
    /// calling peers.
    trusted_and_client_certificates: Vec<Vec<CertificateDer<'static>>>,
    /// The Unix time at which the node has signed its own certificate, if it has a secret.
    issued_at_s: Option<i64>,
    /// The CAs that the secret file signs with and trusts, if the node has one.
    pub(super) secret_summary: Option<String>,
}

impl Listeners {
    /// Returns a warning for each trusted certificate or client certificate that expires soon.
    pub fn expiry_warnings(&self) -> BTreeSet<String> {
        self.trusted_and_client_certificates
            .iter()
            .flat_map(|store| tls::reload::expiry_warnings(store))
            .collect()
    }

    /// Returns whether the certificate from a secret should be replaced. That includes a clock that
    /// was set back, since the certificate may then not be valid yet.
    pub(super) fn needs_renewal(&self, now_s: i64) -> bool {
        (self.issued_at_s).is_some_and(|at_s| now_s.abs_diff(at_s) >= RENEWAL_INTERVAL_S)
    }

    pub(super) fn load(settings: &NodeSettings, files: &Files) -> Result<Self, SecurityError> {
        let Some(path) = &settings.secret_file else {
            return Self::load_stores(settings, files);
        };
        let issued_at_s = Some(now_s());
        let secret = SecretFile::read(path, files)?;
        let with_certificates = secret.add_certificates(settings)?;
        Ok(Self {
            issued_at_s,
            secret_summary: Some(secret.summary()?),
            ..Self::load_stores(&with_certificates, files)?
        })
    }

    fn load_stores(settings: &NodeSettings, files: &Files) -> Result<Self, SecurityError> {
        let mut listener_states = Vec::new();
        let mut certificate_expiries = Vec::new();
        let mut trusted_and_client_certificates = Vec::new();
        let mut signing_fault = None;
        for listener in &settings.listeners {
            let (gate, facts) = load_listener(settings, listener, files)
                .map_err(|error| error.at(format!("listener {}", listener.name)))?;
            certificate_expiries.extend(facts.expiry.map(|at| (listener.name.clone(), at)));
            trusted_and_client_certificates.push(facts.trusted_certificates);
            signing_fault = signing_fault.or(facts.subject_without_signing_usage.map(|subject| {
                SecurityError::new(format!(
                    "listener {}: Java clients refuse the certificate of {subject}. Reissue it \
                     with keyUsage=digitalSignature",
                    listener.name
                ))
            }));
            listener_states.push(gate);
        }
        let (peer_client_security, own_principal) =
            load_peer_client_security(settings, files, &listener_states)?;
        if let Some(listener) = settings
            .raft_listener()
            .filter(|listener| listener.protocol.is_encrypted())
        {
            let stores =
                TlsSettings::read_for_client(&|key| settings.value(&listener.name, key), files)?;
            let own = certificate_expiries
                .iter_mut()
                .find(|(name, _)| *name == listener.name);
            if let Some(((_, own), caller)) =
                own.zip(stores.certificate_health(stores.verifies_servers).expiry)
            {
                own.key_store_expiry_s = own.key_store_expiry_s.min(caller.key_store_expiry_s);
                own.effective_expiry_s = own.effective_expiry_s.min(caller.effective_expiry_s);
            }
            trusted_and_client_certificates.extend(stores.identity.map(|identity| identity.chain));
        }
        Ok(Self {
            certificate_warning: self_test_tls_handshake(settings, files, &listener_states)?
                .or(signing_fault),
            listener_states,
            peer_client_security,
            delegation_security: load_delegation_security(settings, files)?,
            own_principal,
            certificate_expiries,
            trusted_and_client_certificates,
            issued_at_s: None,
            secret_summary: None,
        })
    }
}

/// Checks that this node could connect to its own controller listener, using an in-memory TLS
/// handshake.
///
/// A failed handshake is normally an `Err`. It is returned as `Ok(Some(_))` if peers with different
/// TLS settings might still succeed.
fn self_test_tls_handshake(
    settings: &NodeSettings,
    files: &Files,
    gates: &[ListenerState],
) -> Result<Option<SecurityError>, SecurityError> {
    let mut listeners = settings.listeners.iter().zip(gates);
    let raft = listeners.find(|(listener, _)| listener.kind == ListenerKind::Controller);
    let Some((listener, ListenerState { tls: Some(own), .. })) = raft else {
        return Ok(None);
    };
    let get = |key: &str| settings.value(&listener.name, key);
    let client = tls::build_client_config(TlsSettings::read_for_client(&get, files)?)?;
    let Err(error) = tls::handshake_in_memory(client, Arc::clone(own), &listener.advertised.host)
    else {
        return Ok(None);
    };
    let fault = SecurityError::new(format!(
        "listener {}: other nodes with these settings would refuse this node: {}",
        listener.name,
        tls::describe_tls_error(&error)
    ));
    if tls::is_verifier_specific_error(&error) {
        Ok(Some(fault))
    } else {
        Err(fault)
    }
}

fn load_listener(
    settings: &NodeSettings,
    listener: &ListenerSettings,
    files: &Files,
) -> Result<(ListenerState, CertificateHealth), SecurityError> {
    let get = |key: &str| match key {
        // As in Kafka: clients that log in need a certificate only if their listener says so.
        "ssl.client.auth" if listener.protocol.has_login() => {
            settings.listener_override(&listener.name, key)
        }
        _ => settings.value(&listener.name, key),
    };
    if settings.takes_plain_peers
        && listener.kind == ListenerKind::Controller
        && listener.protocol == Protocol::SaslPlaintext
    {
        return Err(SecurityError::new(
            "quorate.plaintext.peers is for a migration to SSL or SASL_SSL, not to SASL_PLAINTEXT. \
             Remove the setting",
        ));
    }
    let mut tls = None;
    let mut facts = CertificateHealth::default();
    if listener.protocol.is_encrypted() {
        let verifies_clients = get("ssl.client.auth").is_some_and(|asks| asks != "none");
        let stores = match TlsSettings::read(&get, files) {
            // This listener does not use its trust store. `load_peer_client_security` reads the one
            // for peers.
            Err(_) if !verifies_clients => TlsSettings::read(
                &|key| get(key).filter(|_| !key.starts_with("ssl.truststore.")),
                files,
            )?,
            stores => stores?,
        };
        facts = stores.certificate_health(verifies_clients);
        tls = Some(tls::build_listener_config(stores)?);
    }
    let mechanisms = if listener.protocol.has_login() {
        Some(settings.sasl_mechanisms(&listener.name)?.into())
    } else {
        None
    };
    let relogin = get("connections.max.reauth.ms").unwrap_or_else(|| "0".to_owned());
    let gate = ListenerState {
        tls,
        principal_mapping_rules: PrincipalMappingRules::parse(
            &get("ssl.principal.mapping.rules").unwrap_or_default(),
        )
        .map_err(|error| error.at("ssl.principal.mapping.rules"))?,
        mechanisms,
        session_lifetime_ms: relogin.parse().map_err(|_| {
            SecurityError::new("connections.max.reauth.ms must be a whole number of milliseconds")
        })?,
    };
    Ok((gate, facts))
}

/// Returns the settings for connecting to other voters, and this node's principal on those
/// connections.
fn load_peer_client_security(
    settings: &NodeSettings,
    files: &Files,
    gates: &[ListenerState],
) -> Result<(ClientSecurity, Principal), SecurityError> {
    let mut listeners = settings.listeners.iter().zip(gates);
    let raft = listeners.find(|(listener, _)| listener.kind == ListenerKind::Controller);
    let Some((listener, gate)) = raft else {
        return Ok((ClientSecurity::default(), Principal::anonymous()));
    };
    let get = |key: &str| settings.value(&listener.name, key);
    let load = || {
        let protocol = listener.protocol;
        let account = protocol
            .has_login()
            .then(|| settings.peer_sasl_account(&listener.name));
        let account = account.transpose()?;
        let principal = match &account {
            Some(account) => Some(Principal::from_user_name(&account.user)),
            None if protocol.is_encrypted() => {
                let identity = TlsSettings::read_for_client(&get, files)?.identity;
                let name = |own: Identity| {
                    let subject = &own.leaf_info.subject;
                    let is_needed = settings.rules_file.is_some()
                        && get("ssl.client.auth").is_some_and(|asks| asks != "none");
                    match gate
                        .principal_mapping_rules
                        .certificate_principal(&own.leaf_info)
                    {
                        None if is_needed => Err(SecurityError::new(format!(
                            "ssl.principal.mapping.rules has no rule for {subject}, the \
                             certificate of this node. Add one, such as RULE:^.*CN=([^,]*).*$/$1/"
                        ))),
                        name => Ok(name),
                    }
                };
                identity.map(name).transpose()?.flatten()
            }
            None => None,
        };
        let principal = principal.unwrap_or_else(Principal::anonymous);
        let security = ClientSecurity::new(protocol, &get, files, account)?;
        Ok((
            security.with_plaintext_fallback(settings.takes_plain_peers),
            principal,
        ))
    };
    load().map_err(|error: SecurityError| error.at(format!("listener {}", listener.name)))
}

/// Loads the settings with which a node connects to the first client listener of the leader, on
/// behalf of the callers of its HTTP listener.
fn load_delegation_security(
    settings: &NodeSettings,
    files: &Files,
) -> Result<Option<ClientSecurity>, SecurityError> {
    let mut listeners = settings.listeners.iter();
    let listener = listeners.find(|listener| listener.kind == ListenerKind::Client);
    let Some(listener) = listener.filter(|_| settings.has_http_listener && settings.is_secured())
    else {
        return Ok(None);
    };
    let (name, protocol) = (&listener.name, listener.protocol);
    // The certificate from a secret takes the place of a login.
    let needs_login =
        protocol.has_login() && !(settings.secret_file.is_some() && protocol.is_encrypted());
    let account = needs_login.then(|| settings.peer_sasl_account(name));
    let get = |key: &str| settings.value(name, key);
    let security = account
        .transpose()
        .and_then(|account| ClientSecurity::new(protocol, &get, files, account));
    security.map(Some).map_err(|error| {
        error.at(format!(
            "with http.listener, the node itself connects to the listener {name}"
        ))
    })
}

/// Loads the settings with which a node connects to its peers, without reading users or ACL rules.
///
/// # Errors
/// Fails if a setting or certificate is invalid.
pub fn load_node_client_security(settings: &NodeSettings) -> Result<ClientSecurity, SecurityError> {
    Ok(Listeners::load(settings, &Files::default())?.peer_client_security)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Endpoint;

    #[test]
    fn certificate_from_a_secret_is_due_for_renewal_after_half_a_day_in_either_direction() {
        let secret = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&secret, SecretFile::generate().to_text()).unwrap();
        let settings = NodeSettings {
            listeners: vec![ListenerSettings {
                name: "CONTROLLER".to_owned(),
                kind: ListenerKind::Controller,
                protocol: Protocol::Ssl,
                advertised: Endpoint::new("one.example", 9093),
            }],
            secret_file: Some(secret.path().to_owned()),
            ..NodeSettings::default()
        };
        let loaded = Listeners::load(&settings, &Files::default()).unwrap();
        for (hours, is_due) in [(-13, true), (0, false), (11, false), (13, true)] {
            assert_eq!(loaded.needs_renewal(now_s() + hours * 3600), is_due);
        }
    }
}
