//! A node's security settings. This module reads no files.

use crate::SecurityError;
use crate::login::Mechanism;
use crate::login::account::Account;
use quorate_types::{Endpoint, NodeId};
use quorate_wire::ListenerKind;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// The configuration keys for SASL and principal mapping.
pub const LOGIN_KEYS: &[&str] = &[
    "ssl.principal.mapping.rules",
    "sasl.enabled.mechanisms",
    "sasl.mechanism.controller.protocol",
    "sasl.jaas.config",
    "connections.max.reauth.ms",
];

/// The key that lets a node start with less access control than its data has had.
pub(crate) const ALLOW_DOWNGRADE_CONFIG_KEY: &str = "quorate.security.downgrade";

/// The security protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// No encryption and no authentication.
    Plaintext,
    /// TLS without SASL.
    Ssl,
    /// SASL authentication without encryption.
    SaslPlaintext,
    /// SASL authentication over TLS.
    SaslSsl,
}

impl Protocol {
    /// Looks up a protocol by its Kafka name, ignoring case.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        match name.to_uppercase().as_str() {
            "PLAINTEXT" => Some(Self::Plaintext),
            "SSL" => Some(Self::Ssl),
            "SASL_PLAINTEXT" => Some(Self::SaslPlaintext),
            "SASL_SSL" => Some(Self::SaslSsl),
            _ => None,
        }
    }

    /// Returns whether the protocol uses TLS.
    #[must_use]
    pub fn is_encrypted(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Returns whether the protocol requires SASL authentication.
    #[must_use]
    pub fn has_login(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// The configuration of one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSettings {
    /// The listener name, in upper case.
    pub name: String,
    /// Whether the listener serves clients or controllers.
    pub kind: ListenerKind,
    /// The listener's security protocol.
    pub protocol: Protocol,
    /// The address advertised to clients and peers.
    pub advertised: Endpoint,
}

/// The security-related configuration of a node.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct NodeSettings {
    /// The ID of this node.
    pub node_id: NodeId,
    /// Name of the log's topic.
    pub topic: String,
    /// All listeners. Voters use the first controller listener.
    pub listeners: Vec<ListenerSettings>,
    /// The `ssl.*` and `sasl.*` settings, including overrides prefixed with `listener.name.NAME.`.
    pub values: BTreeMap<String, String>,
    /// The path of the users file.
    pub users_file: PathBuf,
    /// The path of the ACL file, or `None` if `authorizer.class.name` is not set.
    pub rules_file: Option<PathBuf>,
    /// The principals that have all permissions (`super.users`).
    pub super_users: Vec<String>,
    /// Whether resources without any rule are open to everyone (`allow.everyone.if.no.acl.found`).
    pub allows_without_rule: bool,
    /// Whether plaintext peers are accepted during a migration to TLS (`quorate.plaintext.peers`).
    pub takes_plain_peers: bool,
    /// The path of the secret from which the node derives its certificates.
    pub secret_file: Option<PathBuf>,
    /// The names under which the node is reached, besides the advertised ones.
    pub host_names: Vec<String>,
    /// Whether listeners may admit anyone on the network (`quorate.insecure`).
    pub is_insecure: bool,
    /// Whether the node serves HTTP callers, by the rules of its first client listener.
    pub has_http_listener: bool,
}

/// Omits the setting values, which contain secrets.
impl fmt::Debug for NodeSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<&String> = self.values.keys().collect();
        f.debug_struct("NodeSettings")
            .field("listeners", &self.listeners)
            .field("keys", &keys)
            .finish_non_exhaustive()
    }
}

impl NodeSettings {
    /// Returns the value of the setting `key` for a listener. A listener-specific value takes
    /// precedence over the global one, even if it is empty.
    #[must_use]
    pub fn value(&self, listener: &str, key: &str) -> Option<String> {
        self.listener_override(listener, key)
            .or_else(|| self.values.get(key).cloned())
    }

    /// Returns the listener's override for `key`, ignoring the global value.
    pub(crate) fn listener_override(&self, listener: &str, key: &str) -> Option<String> {
        let own = format!("listener.name.{}.{key}", listener.to_lowercase());
        self.values.get(&own).cloned()
    }

    /// Returns whether any listener requires SASL.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.listeners
            .iter()
            .any(|listener| listener.protocol.has_login())
    }

    /// Returns whether `listener` requires a login or a certificate.
    #[must_use]
    pub fn requires_authentication(&self, listener: &ListenerSettings) -> bool {
        let needs_certificate = self
            .value(&listener.name, "ssl.client.auth")
            .is_some_and(|value| value.eq_ignore_ascii_case("required"));
        listener.protocol.has_login() || (listener.protocol.is_encrypted() && needs_certificate)
    }

    /// Returns whether a connection to `listener` can do without a login and a certificate.
    #[must_use]
    pub fn admits_anyone(&self, listener: &ListenerSettings) -> bool {
        !self.requires_authentication(listener)
            || (self.takes_plain_peers && listener.kind == ListenerKind::Controller)
    }

    pub(crate) fn allows_downgrade(&self) -> bool {
        self.values
            .get(ALLOW_DOWNGRADE_CONFIG_KEY)
            .is_some_and(|value| value == "true")
    }

    /// Returns whether TLS, SASL or an authorizer is configured.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        let is_plain = |one: &ListenerSettings| one.protocol == Protocol::Plaintext;
        self.rules_file.is_some() || !self.listeners.iter().all(is_plain)
    }

    /// Returns the listener that voters use to reach each other.
    #[must_use]
    pub fn raft_listener(&self) -> Option<&ListenerSettings> {
        let mut listeners = self.listeners.iter();
        listeners.find(|one| one.kind == ListenerKind::Controller)
    }

    /// Returns the SASL mechanisms enabled on a listener, by default both SCRAM variants.
    pub(crate) fn sasl_mechanisms(&self, listener: &str) -> Result<Vec<Mechanism>, SecurityError> {
        let key = "sasl.enabled.mechanisms";
        let Some(names) = self.value(listener, key) else {
            return Ok(Mechanism::ALL[..2].to_vec());
        };
        let names = names
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        names.map(|name| parse_sasl_mechanism(key, name)).collect()
    }

    /// Returns the SASL account with which this node authenticates to other voters.
    pub(crate) fn peer_sasl_account(&self, listener: &str) -> Result<Account, SecurityError> {
        let key = "sasl.mechanism.controller.protocol";
        let name = self.value(listener, key).ok_or_else(|| {
            SecurityError::new(format!(
                "{key} is missing. The voters need it to authenticate to each other"
            ))
        })?;
        let mechanism = parse_sasl_mechanism(key, &name)?;
        let jaas = "sasl.jaas.config";
        let own = format!("{}.{jaas}", mechanism.name().to_lowercase());
        let value = self
            .value(listener, &own)
            .or_else(|| self.value(listener, jaas));
        let value = value.ok_or_else(|| {
            SecurityError::new(format!(
                "{jaas} is missing. The voters need it to authenticate to each other"
            ))
        })?;
        Account::parse(mechanism, &value)
    }
}

pub(crate) fn parse_sasl_mechanism(key: &str, name: &str) -> Result<Mechanism, SecurityError> {
    Mechanism::find(name).ok_or_else(|| {
        let known = Mechanism::ALL.map(Mechanism::name).join(", ");
        SecurityError::new(format!("{key} = {name:?} is not allowed. Allowed: {known}"))
    })
}
