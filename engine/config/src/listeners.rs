//! Determines a node's listeners, their roles and their advertised addresses, without binding any
//! socket.
//!
//! They are defined jointly by `listeners`, `advertised.listeners`, `controller.listener.names` and
//! `listener.security.protocol.map`.

use super::ConfigError;
use super::endpoints::{self, ValueFault};
use super::keys::{self, Key};
use super::values::{ConfigValues, parse_value};
use quorate_raft::{Endpoint, NodeId, VoterSet};
use quorate_security::{ListenerSettings, Protocol};
use quorate_wire::ListenerKind;

/// A named network listener of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The listener's name, in uppercase.
    pub name: String,
    /// The address to bind. An empty host means all interfaces.
    pub bind: Endpoint,
    /// The address advertised to clients and peers. Its host is never empty or a wildcard.
    pub advertised: Endpoint,
}

/// The host names to advertise for listeners that are bound to all interfaces.
pub(super) struct DefaultAdvertisedHosts {
    /// The host advertised for the Raft listener, taken from this node's entry in the voter list if
    /// there is one.
    raft_listener_host: String,
    /// The host advertised for all listeners except the Raft listener.
    other_listeners_host: String,
}

impl DefaultAdvertisedHosts {
    pub(super) fn new(node_id: NodeId, voters: &VoterSet, host_name: &str) -> Self {
        let other = if host_name.is_empty() {
            "localhost"
        } else {
            host_name
        };
        let own = voters.get(node_id).filter(|own| own.endpoint.is_known());
        let raft = own.map_or(other, |own| &own.endpoint.host);
        Self {
            raft_listener_host: raft.into(),
            other_listeners_host: other.into(),
        }
    }
}

/// The names and bind addresses from `listeners`, against which the other listener keys are
/// validated.
struct BindAddresses(Vec<(String, Endpoint)>);

impl BindAddresses {
    fn listener_index(&self, name: &str) -> Result<usize, ValueFault> {
        let found = self.0.iter().position(|(known, _)| known == name);
        found.ok_or_else(|| {
            let known: Vec<_> = self.0.iter().map(|(name, _)| name.as_str()).collect();
            ValueFault::UnknownListener {
                name: name.into(),
                known: known.join(", "),
            }
        })
    }

    /// Returns the indices of the listeners in `controller.listener.names`, in that key's order.
    fn controller_listener_indexes(&self, names: &str) -> Result<Vec<usize>, ValueFault> {
        let find = |name: &str| self.listener_index(&name.to_uppercase());
        let found: Result<Vec<_>, _> = endpoints::split_comma_list(names)?
            .into_iter()
            .map(find)
            .collect();
        let found = found?;
        endpoints::reject_duplicates(&found, |at| format!("listener {}", self.0[**at].0))?;
        Ok(found)
    }

    fn parse_advertised_listeners(
        &self,
        text: &str,
    ) -> Result<Vec<(String, Endpoint)>, ValueFault> {
        let advertised = endpoints::parse_listeners(text)?;
        for (name, endpoint) in &advertised {
            self.listener_index(name)?;
            if endpoints::is_wildcard(&endpoint.host) {
                let text = format!("{name}://{endpoint}");
                return Err(ValueFault::NoHost { text });
            }
        }
        Ok(advertised)
    }

    fn check_protocols(&self, map: Option<&str>) -> Result<(), ValueFault> {
        let mut names = self.0.iter().map(|(name, _)| name);
        names.try_for_each(|name| listener_protocol(map, name).map(drop))?;
        let mapped = endpoints::listeners_in_protocol_map(map)?;
        endpoints::reject_duplicates(&mapped, |name| format!("listener {name}"))?;
        // An unknown name may be a typo that leaves a real listener unsecured. Protocol names are
        // allowed, because Kafka's usual map contains them.
        let is_open = |name: &String| listener_protocol(None, name) == Ok(Protocol::Plaintext);
        let mut unmapped = self.0.iter().filter(|(name, _)| !mapped.contains(name));
        if unmapped.any(|(name, _)| is_open(name)) {
            let mut own = mapped.iter().filter(|name| Protocol::find(name).is_none());
            own.try_for_each(|name| self.listener_index(name).map(drop))?;
        }
        Ok(())
    }
}

/// Returns the controller listeners, in the order of `controller.listener.names`, and the client
/// listeners.
///
/// # Errors
/// Fails on the first listener setting that is missing or invalid.
pub(super) fn read_listeners(
    values: &ConfigValues,
    hosts: &DefaultAdvertisedHosts,
) -> Result<(Vec<Listener>, Vec<Listener>), ConfigError> {
    let named = parse_required_value(values, &keys::LISTENERS, |text| {
        let listeners = endpoints::parse_listeners(text)?;
        let addresses = listeners.iter().map(|(_, bind)| bind.to_string());
        endpoints::reject_duplicates(addresses, String::clone)?;
        Ok(BindAddresses(listeners))
    })?;
    check_security_protocols(values, &named)?;
    let names = &keys::CONTROLLER_LISTENER_NAMES;
    let controllers = parse_required_value(values, names, |text| {
        named.controller_listener_indexes(text)
    })?;
    let advertised = parse_value(values, &keys::ADVERTISED_LISTENERS, |text| {
        named.parse_advertised_listeners(text)
    })?;
    let advertised = advertised.unwrap_or_default();

    let mut listeners = (Vec::new(), Vec::new());
    for at in &controllers {
        let is_raft = listeners.0.is_empty();
        let wildcard = if is_raft {
            &hosts.raft_listener_host
        } else {
            &hosts.other_listeners_host
        };
        listeners
            .0
            .push(build_listener(&named.0[*at], &advertised, wildcard));
    }
    for (at, bound) in named.0.iter().enumerate() {
        if !controllers.contains(&at) {
            listeners.1.push(build_listener(
                bound,
                &advertised,
                &hosts.other_listeners_host,
            ));
        }
    }
    Ok(listeners)
}

fn parse_required_value<T>(
    values: &ConfigValues,
    key: &'static Key,
    parse: impl FnOnce(&str) -> Result<T, ValueFault>,
) -> Result<T, ConfigError> {
    parse_value(values, key, parse)?.ok_or_else(|| values.missing_key_error(key))
}

/// Validates the listeners' security protocols. An error is reported against the protocol map if it
/// is set, and otherwise against `listeners`.
fn check_security_protocols(
    values: &ConfigValues,
    named: &BindAddresses,
) -> Result<(), ConfigError> {
    let map = &keys::LISTENER_SECURITY_PROTOCOL_MAP;
    let text = values.string_value(map)?;
    let key = if text.is_some() {
        map
    } else {
        &keys::LISTENERS
    };
    named
        .check_protocols(text)
        .map_err(|fault| values.invalid_value_error(key, Some(fault)))
}

fn listener_protocol(map: Option<&str>, name: &str) -> Result<Protocol, ValueFault> {
    let protocol = endpoints::security_protocol(map, name)?;
    Protocol::find(&protocol).ok_or_else(|| ValueFault::SecurityProtocol {
        name: name.into(),
        protocol,
    })
}

/// Resolves the security protocol of each listener.
///
/// # Errors
/// Fails if a protocol is unknown.
pub(super) fn resolve_protocols(
    values: &ConfigValues,
    kind: ListenerKind,
    listeners: &[Listener],
) -> Result<Vec<ListenerSettings>, ConfigError> {
    let key = &keys::LISTENER_SECURITY_PROTOCOL_MAP;
    let map = values.string_value(key)?;
    let settings = |listener: &Listener| {
        let protocol = listener_protocol(map, &listener.name);
        Ok(ListenerSettings {
            name: listener.name.clone(),
            kind,
            protocol: protocol.map_err(|fault| values.invalid_value_error(key, Some(fault)))?,
            advertised: listener.advertised.clone(),
        })
    };
    listeners.iter().map(settings).collect()
}

fn build_listener(
    (name, bind): &(String, Endpoint),
    advertised: &[(String, Endpoint)],
    wildcard: &str,
) -> Listener {
    let endpoint = advertised.iter().find(|(known, _)| known == name);
    let mut endpoint = endpoint.map_or(bind, |(_, endpoint)| endpoint).clone();
    if endpoints::is_wildcard(&endpoint.host) {
        endpoint.host = wildcard.into();
    }
    Listener {
        name: name.clone(),
        bind: bind.clone(),
        advertised: endpoint,
    }
}
