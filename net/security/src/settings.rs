//! What a configuration says of a node's security. Nothing is read here but the values.

use crate::SecurityError;
use crate::login::Mechanism;
use crate::login::account::Account;
use quorate_raft::{Endpoint, NodeId};
use quorate_wire::ListenerKind;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// Keys beside those of certificates.
pub const LOGIN_KEYS: &[&str] = &[
    "ssl.principal.mapping.rules",
    "sasl.enabled.mechanisms",
    "sasl.mechanism.controller.protocol",
    "sasl.jaas.config",
    "connections.max.reauth.ms",
];

/// How a listener speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Neither encrypted nor with a login.
    Plaintext,
    /// Encrypted.
    Ssl,
    /// With a login.
    SaslPlaintext,
    /// Both.
    SaslSsl,
}

impl Protocol {
    /// The protocol of this name.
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

    /// Whether it uses TLS.
    #[must_use]
    pub fn is_encrypted(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether it asks for a login.
    #[must_use]
    pub fn has_login(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// One listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSettings {
    /// Its name, in capitals.
    pub name: String,
    /// For whom it is.
    pub kind: ListenerKind,
    /// How it speaks.
    pub protocol: Protocol,
    /// Where others find it.
    pub advertised: Endpoint,
}

/// Everything that a configuration says of security.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeSettings {
    /// The node.
    pub node_id: NodeId,
    /// Name of the log's topic.
    pub topic: String,
    /// All listeners. The first one for controllers is that of the voters.
    pub listeners: Vec<ListenerSettings>,
    /// Keys that begin with `ssl.` or `sasl.`, also behind `listener.name.NAME.`, and their values.
    pub values: BTreeMap<String, String>,
    /// Where users are stored.
    pub users_file: PathBuf,
    /// Where rules are stored, if rules count (`authorizer.class.name`).
    pub rules_file: Option<PathBuf>,
    /// `super.users`
    pub super_users: Vec<String>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_rule: bool,
    /// `quorate.plaintext.peers`: the quorum is on its way to encryption.
    pub takes_plain_peers: bool,
}

/// Without the values, which hold secrets.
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
    /// The value of a key for a listener: its own one, or that of all. An empty value counts.
    #[must_use]
    pub fn value(&self, listener: &str, key: &str) -> Option<String> {
        self.own_value(listener, key)
            .or_else(|| self.values.get(key).cloned())
    }

    /// The value that a key has for a listener alone.
    pub(crate) fn own_value(&self, listener: &str, key: &str) -> Option<String> {
        let own = format!("listener.name.{}.{key}", listener.to_lowercase());
        self.values.get(&own).cloned()
    }

    /// Whether a listener asks for a login.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.listeners
            .iter()
            .any(|listener| listener.protocol.has_login())
    }

    /// Whether anything here is secured.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        let is_plain = |one: &ListenerSettings| one.protocol == Protocol::Plaintext;
        self.rules_file.is_some() || !self.listeners.iter().all(is_plain)
    }

    /// The listener by which the voters reach each other.
    #[must_use]
    pub fn raft_listener(&self) -> Option<&ListenerSettings> {
        let mut listeners = self.listeners.iter();
        listeners.find(|one| one.kind == ListenerKind::Controller)
    }

    /// The mechanisms of a listener.
    pub(crate) fn mechanisms(&self, listener: &str) -> Result<Vec<Mechanism>, SecurityError> {
        let key = "sasl.enabled.mechanisms";
        let Some(names) = self.value(listener, key) else {
            return Ok(Mechanism::ALL[..2].to_vec());
        };
        let names = names
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        names.map(|name| mechanism(key, name)).collect()
    }

    /// How this node logs in at the listeners of the other voters.
    pub(crate) fn account(&self, listener: &str) -> Result<Account, SecurityError> {
        let key = "sasl.mechanism.controller.protocol";
        let name = self.value(listener, key).ok_or_else(|| {
            SecurityError::new(format!("{key} is missing: the voters log in at each other"))
        })?;
        let mechanism = mechanism(key, &name)?;
        let jaas = "sasl.jaas.config";
        let own = format!("{}.{jaas}", mechanism.name().to_lowercase());
        let value = self
            .value(listener, &own)
            .or_else(|| self.value(listener, jaas));
        let value = value.ok_or_else(|| {
            SecurityError::new(format!(
                "{jaas} is missing: the voters log in at each other"
            ))
        })?;
        Account::parse(mechanism, &value)
    }
}

pub(crate) fn mechanism(key: &str, name: &str) -> Result<Mechanism, SecurityError> {
    Mechanism::find(name).ok_or_else(|| {
        let known = Mechanism::ALL.map(Mechanism::name).join(", ");
        SecurityError::new(format!("{key} = {name:?} is not allowed. Allowed: {known}"))
    })
}
