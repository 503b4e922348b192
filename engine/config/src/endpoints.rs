//! Parses the address formats used in configuration: `host:port`, `NAME://host:port` and
//! `id@host:port`.
//!
//! Host names are not resolved here. IPv6 addresses must be in brackets.

use crate::uuid;
use quorate_raft::{DirectoryId, Endpoint, NodeId, ReplicaKey, Voter, VoterSet};
use std::collections::BTreeSet;
use thiserror::Error;

/// The specific reason why a configuration value is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ValueFault {
    /// An address has no port, or a port outside 1 to 65535.
    #[error("{text:?} does not end with a port from 1 to 65535")]
    BadPort {
        /// The address with the missing or invalid port.
        text: String,
    },
    /// The authorizer is empty, although other settings configure ACLs.
    #[error("it would turn off the ACLs that other keys configure. If you mean that, remove it")]
    EmptyAuthorizer,
    /// A node has a secret, and also settings for certificates of its own.
    #[error("the secret provides all certificates, but {other} is set too. Remove one of them")]
    OwnCertificates {
        /// The key that configures certificates.
        other: String,
    },
    /// A data directory does not exist, and its name has quotes, a comment or a variable.
    #[error("no directory has this name. If you mean it, create the directory first")]
    UnlikelyDirectory,
    /// An address lacks a required host.
    #[error("{text:?} has no host")]
    NoHost {
        /// The address that has no host.
        text: String,
    },
    /// A host contains invalid characters, or is an IPv6 address without brackets.
    #[error("{text:?} has no valid host (omit any scheme, and write IPv6 addresses in brackets)")]
    BadHost {
        /// The address with the invalid host.
        text: String,
    },
    /// A list item lacks its prefix, such as `NAME://` or `id@`.
    #[error("{text:?} does not begin with {prefix}")]
    NoPrefix {
        /// The list item that lacks the prefix.
        text: String,
        /// A description of the expected prefix.
        prefix: &'static str,
    },
    /// An initial voter is listed without a valid directory ID.
    #[error("{text:?} is not a voter as ID@HOST:PORT:DIRECTORY_ID. quorate random-uuid prints ids")]
    NoDirectory {
        /// The voter entry as it was written.
        text: String,
    },
    /// A comma-separated list contains an empty item.
    #[error("the list has an empty item")]
    EmptyItem,
    /// A list contains a duplicate, such as a repeated listener name, voter ID or address.
    #[error("{what} is listed twice")]
    Twice {
        /// A description of the duplicated item.
        what: String,
    },
    /// A listener name is not defined in `listeners`.
    #[error("{name} is not in listeners ({known})")]
    UnknownListener {
        /// The undefined listener name.
        name: String,
        /// The defined listener names, separated by commas.
        known: String,
    },
    /// A listener has an unknown security protocol.
    #[error("listener {name} has the unknown security protocol {protocol}")]
    SecurityProtocol {
        /// The name of the listener.
        name: String,
        /// The unknown protocol name.
        protocol: String,
    },
    /// `process.roles` includes `broker`, which Quorate does not support.
    #[error("Quorate is a metadata quorum and runs no brokers")]
    BrokerRole,
    /// The value is below the minimum imposed by another key.
    #[error("it must be at least {other} ({value})")]
    BelowOther {
        /// The key that imposes the minimum.
        other: &'static str,
        /// The minimum imposed by the other key.
        value: i64,
    },
    /// The value is above the maximum imposed by another key.
    #[error("it must be at most {other} ({value})")]
    AboveOther {
        /// The key that imposes the maximum.
        other: &'static str,
        /// The maximum imposed by the other key.
        value: i64,
    },
}

/// Splits a comma-separated list and trims each item.
///
/// # Errors
/// Fails if the list or any item is empty.
pub(super) fn split_comma_list(text: &str) -> Result<Vec<&str>, ValueFault> {
    let items: Vec<&str> = text.split(',').map(str::trim).collect();
    if items.iter().any(|item| item.is_empty()) {
        return Err(ValueFault::EmptyItem);
    }
    Ok(items)
}

/// Fails on the first duplicate in `items`, using `name` to describe it.
pub(super) fn reject_duplicates<T: Ord>(
    items: impl IntoIterator<Item = T>,
    name: impl Fn(&T) -> String,
) -> Result<(), ValueFault> {
    let mut seen = BTreeSet::new();
    for item in items {
        let what = name(&item);
        if !seen.insert(item) {
            return Err(ValueFault::Twice { what });
        }
    }
    Ok(())
}

/// Parses a `host:port` address, in which the host may be empty.
///
/// # Errors
/// Fails if the host is invalid or the port is not in 1 to 65535.
pub fn parse_endpoint(text: &str) -> Result<Endpoint, ValueFault> {
    let bad_port = || ValueFault::BadPort { text: text.into() };
    let (host, port) = text.rsplit_once(':').ok_or_else(bad_port)?;
    let digits = !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit());
    let port = port.parse::<u16>().ok().filter(|port| digits && *port > 0);
    let port = port.ok_or_else(bad_port)?;
    let bracketed = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
    let valid = match bracketed {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => host
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_')),
    };
    if !valid {
        return Err(ValueFault::BadHost { text: text.into() });
    }
    let host = bracketed.unwrap_or(host).into();
    Ok(Endpoint { host, port })
}

/// Parses the `host:port` of the admin listener or the HTTP listener. Port 0 selects any free port,
/// and `none` disables the listener.
///
/// # Errors
/// Fails like [`parse_endpoint`], except that port 0 is allowed.
pub fn parse_admin_listener(text: &str) -> Result<Option<Endpoint>, ValueFault> {
    if text == "none" {
        return Ok(None);
    }
    // `parse_endpoint` rejects port 0, so validate with a placeholder port.
    let host = text.strip_suffix(":0");
    let with_port = host.map_or_else(|| text.to_owned(), |host| format!("{host}:1"));
    let mut endpoint = parse_endpoint(&with_port)?;
    if host.is_some() {
        endpoint.port = 0;
    }
    Ok(Some(endpoint))
}

/// Parses the `host:port` address of a remote node.
///
/// # Errors
/// Fails like [`parse_endpoint`], and also if the host is empty.
pub fn parse_remote(text: &str) -> Result<Endpoint, ValueFault> {
    let endpoint = parse_endpoint(text)?;
    if endpoint.host.is_empty() {
        return Err(ValueFault::NoHost { text: text.into() });
    }
    Ok(endpoint)
}

/// Parses a comma-separated list of remote `host:port` addresses.
///
/// # Errors
/// Fails on the first invalid address.
pub fn parse_remotes(text: &str) -> Result<Vec<Endpoint>, ValueFault> {
    split_comma_list(text)?
        .into_iter()
        .map(parse_remote)
        .collect()
}

/// Parses a voter list of the form `id@host:port,...`, without directory IDs. A bare ID denotes a
/// voter whose address is unknown.
///
/// # Errors
/// Fails on a malformed item, or on a duplicate ID or address.
pub fn parse_voters(text: &str) -> Result<VoterSet, ValueFault> {
    let voter = |item: &str| -> Result<Voter, ValueFault> {
        if let Some(id) = item.parse::<NodeId>().ok().filter(|id| *id >= 0) {
            let key = ReplicaKey::of(id);
            let endpoint = Endpoint::unknown();
            return Ok(Voter { key, endpoint });
        }
        let (id, address) = split_required_prefix(item, "@", "a node id and '@'")?;
        let id = id.parse::<NodeId>().ok().filter(|id| *id >= 0);
        let id = id.ok_or_else(|| ValueFault::NoPrefix {
            text: item.into(),
            prefix: "a node id and '@'",
        })?;
        let key = ReplicaKey::of(id);
        let endpoint = parse_remote(address)?;
        Ok(Voter { key, endpoint })
    };
    let voters = split_comma_list(text)?
        .into_iter()
        .map(voter)
        .collect::<Result<Vec<_>, _>>()?;
    reject_duplicates(voters.iter().map(|v| v.key.id), |id| format!("voter {id}"))?;
    let located = voters.iter().filter(|voter| voter.endpoint.is_known());
    reject_duplicates(located.map(|v| v.endpoint.to_string()), String::clone)?;
    Ok(VoterSet::new(voters))
}

/// Parses the initial voters of a new quorum, given as `id@host:port:directory-id,...`.
///
/// # Errors
/// Fails on a malformed item, or on a duplicate ID or address.
pub fn parse_first_voters(text: &str) -> Result<VoterSet, ValueFault> {
    let mut addresses = Vec::new();
    let mut directories = Vec::new();
    for item in split_comma_list(text)? {
        let parts = item.rsplit_once(':');
        let directory = parts.and_then(|(_, id)| uuid::decode(id));
        let (Some((address, _)), Some(directory)) = (parts, directory) else {
            return Err(ValueFault::NoDirectory { text: item.into() });
        };
        split_required_prefix(address, "@", "a node id and '@'")?;
        addresses.push(address);
        directories.push(DirectoryId(directory));
    }
    let mut voters = Vec::new();
    for (address, directory_id) in addresses.iter().zip(directories) {
        for voter in parse_voters(address)?.voters() {
            let mut voter = voter.clone();
            voter.key.directory_id = directory_id;
            voters.push(voter);
        }
    }
    // Parse the whole list again to detect duplicates.
    parse_voters(&addresses.join(","))?;
    Ok(VoterSet::new(voters))
}

/// Parses `NAME://host:port,...` into pairs of uppercase listener name and address.
///
/// # Errors
/// Fails on a malformed item or a duplicate name.
pub(super) fn parse_listeners(text: &str) -> Result<Vec<(String, Endpoint)>, ValueFault> {
    let listener = |item: &str| -> Result<(String, Endpoint), ValueFault> {
        let (name, address) = split_required_prefix(item, "://", "a listener name and '://'")?;
        Ok((name.to_uppercase(), parse_endpoint(address)?))
    };
    let listeners = split_comma_list(text)?
        .into_iter()
        .map(listener)
        .collect::<Result<Vec<_>, _>>()?;
    reject_duplicates(listeners.iter().map(|(name, _)| name), |name| {
        format!("listener {name}")
    })?;
    Ok(listeners)
}

/// Returns a listener's security protocol from `map`, or else the protocol implied by its name.
///
/// # Errors
/// Fails if an item of `map` is not of the form `NAME:PROTOCOL`.
pub(super) fn security_protocol(map: Option<&str>, name: &str) -> Result<String, ValueFault> {
    for item in map.map_or(Ok(Vec::new()), split_comma_list)? {
        let (listener, protocol) = split_required_prefix(item, ":", "a listener name and ':'")?;
        if listener.eq_ignore_ascii_case(name) {
            return Ok(protocol.to_uppercase());
        }
    }
    // A typo such as SASL_SLL must yield an unknown protocol instead of an unsecured listener.
    let names_itself = name.starts_with("SSL") || name.starts_with("SASL");
    Ok(if names_itself { name } else { "PLAINTEXT" }.into())
}

/// Returns the uppercase names of the listeners in the security protocol map.
///
/// # Errors
/// Fails like [`security_protocol`].
pub(super) fn listeners_in_protocol_map(map: Option<&str>) -> Result<Vec<String>, ValueFault> {
    let name = |item| {
        Ok(split_required_prefix(item, ":", "a listener name and ':'")?
            .0
            .to_uppercase())
    };
    map.map_or(Ok(Vec::new()), split_comma_list)?
        .into_iter()
        .map(name)
        .collect()
}

fn split_required_prefix<'a>(
    item: &'a str,
    separator: &str,
    prefix: &'static str,
) -> Result<(&'a str, &'a str), ValueFault> {
    let missing = || ValueFault::NoPrefix {
        text: item.into(),
        prefix,
    };
    let (before, after) = item.split_once(separator).ok_or_else(missing)?;
    if before.is_empty() {
        return Err(missing());
    }
    Ok((before.trim(), after.trim()))
}

/// Returns whether `host` is a wildcard address that means all interfaces.
#[must_use]
pub fn is_wildcard(host: &str) -> bool {
    matches!(host, "" | "0.0.0.0" | "::")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(endpoint: &Endpoint) -> String {
        endpoint.to_string()
    }

    #[test]
    fn an_address_parses_into_host_and_port() {
        for address in ["a.b-c_d:1", "127.0.0.1:65535", "[::1]:9092", ":9092"] {
            assert_eq!(text(&parse_endpoint(address).unwrap()), address);
        }
        assert_eq!(&*parse_endpoint("[fe80::1]:1").unwrap().host, "fe80::1");
    }

    #[test]
    fn ports_out_of_range_are_refused() {
        for address in ["h:0", "h:70000", "h:-1", "h:+1", "h:", "h", "h:x", ""] {
            let fault = ValueFault::BadPort {
                text: address.into(),
            };
            assert_eq!(parse_endpoint(address), Err(fault));
        }
    }

    #[test]
    fn invalid_host_names_are_refused() {
        for address in ["::1:9092", "[h]:1", "a b:1", "a/b:1", "[::1:1"] {
            let fault = ValueFault::BadHost {
                text: address.into(),
            };
            assert_eq!(parse_endpoint(address), Err(fault));
        }
        let fault = ValueFault::NoHost { text: ":1".into() };
        assert_eq!(parse_remote(":1"), Err(fault));
    }

    #[test]
    fn voter_list_parses_into_ids_and_addresses() {
        let voters = parse_voters("2@b:2, 1@[::1]:1").unwrap();
        let ids: Vec<_> = voters.voters().iter().map(|v| v.key.id).collect();
        assert_eq!(ids, [1, 2]);
        assert_eq!(text(&voters.get(1).unwrap().endpoint), "[::1]:1");
    }

    #[test]
    fn invalid_voter_lists_give_specific_errors() {
        for (list, says) in [
            ("1@a:1,1@b:2", "voter 1 is listed twice"),
            ("1@a:1,2@a:1", "a:1 is listed twice"),
            ("a:1", "does not begin with a node id and '@'"),
            ("x@a:1", "does not begin with a node id and '@'"),
            ("-1@a:1", "does not begin with a node id and '@'"),
            ("1@a:1,", "empty item"),
            ("1@:1", "no host"),
        ] {
            let fault = parse_voters(list).unwrap_err().to_string();
            assert!(fault.contains(says), "{list}: {fault}");
        }
    }

    /// Conformance 269.
    #[test]
    fn initial_voter_list_includes_directory_ids() {
        let voters =
            parse_first_voters("2@b:1:AAAAAAAAAAAAAAAAAAAAAg,1@[::1]:2:AAAAAAAAAAAAAAAAAAAAAQ");
        let voters = voters.unwrap();
        let ids: Vec<_> = voters.voters().iter().map(|voter| voter.key.id).collect();
        assert_eq!(ids, [1, 2]);
        assert_eq!(voters.voters()[0].key.directory_id.0[15], 1);
        assert_eq!(voters.voters()[0].endpoint.to_string(), "[::1]:2");
        for (text, part) in [
            ("1@a:1", "DIRECTORY_ID"),
            ("1@a:1:x", "DIRECTORY_ID"),
            ("1@a:AAAAAAAAAAAAAAAAAAAAAQ", "port"),
            (
                "1@a:1:AAAAAAAAAAAAAAAAAAAAAQ,1@b:1:AAAAAAAAAAAAAAAAAAAAAg",
                "twice",
            ),
        ] {
            let fault = parse_first_voters(text).unwrap_err().to_string();
            assert!(fault.contains(part), "{text}: {fault}");
        }
    }

    #[test]
    fn listener_names_are_case_insensitive() {
        let listeners = parse_listeners("controller://:1,Client://h:2").unwrap();
        assert_eq!(listeners[0].0, "CONTROLLER");
        assert_eq!(listeners[1].0, "CLIENT");
        assert!(parse_listeners("A://:1,a://:2").is_err());
        assert!(parse_listeners("h:1").is_err());
    }

    #[test]
    fn listener_named_after_a_protocol_uses_that_protocol_unless_mapped() {
        assert_eq!(security_protocol(None, "SSL").unwrap(), "SSL");
        assert_eq!(security_protocol(None, "CLIENT").unwrap(), "PLAINTEXT");
        let map = Some("ssl:plaintext, CLIENT:SASL_SSL");
        assert_eq!(security_protocol(map, "SSL").unwrap(), "PLAINTEXT");
        assert_eq!(security_protocol(map, "CLIENT").unwrap(), "SASL_SSL");
    }
}
