//! Maps the keys of etcd's YAML config file to flag names.

use super::yaml::{self, Mapping, Node};

const TLS_SECTIONS: [&str; 2] = ["client-transport-security", "peer-transport-security"];

/// A config file setting with a non-empty value.
pub struct Entry {
    /// The key as written in the config file, for error messages.
    pub key: String,
    /// The flag name that the key maps to, which is not necessarily a known flag.
    pub flag_name: String,
    /// The scalar value or the list items, or `None` if the value is nested more deeply.
    pub values: Option<Vec<String>>,
    pub is_list: bool,
    /// Whether the setting is in the client or peer `transport-security` section.
    pub is_in_tls_section: bool,
}

impl Entry {
    fn new(key: String, flag_name: String, value: &Node) -> Self {
        let text = |node: &Node| match node {
            Node::Text(text) => Some(text.clone()),
            _ => None,
        };
        Self {
            key,
            flag_name,
            values: match value {
                Node::List(all) => all.iter().map(|one| text(one)).collect(),
                one => text(one).map(|text| vec![text]),
            },
            is_list: matches!(value, Node::List(_)),
            is_in_tls_section: false,
        }
    }
}

/// Returns the non-empty settings of a section, as `(key, lowercase key, value)`.
fn nonempty_settings(section: &Mapping) -> impl Iterator<Item = (&String, String, &Node)> {
    (section.iter())
        .filter(|(_, value)| !value.is_empty())
        .map(|(key, value)| (key, key.to_lowercase(), &**value))
}

/// Parses a config file into a list of settings, in which later entries override earlier ones.
pub fn parse_entries(bytes: &[u8]) -> Result<Vec<Entry>, String> {
    let document = yaml::parse_file(bytes)?;
    let mut outer = Vec::new();
    let mut inner = Vec::new();
    let top = match &*document {
        Node::Section(top) => top,
        empty if empty.is_empty() => &Mapping::new(),
        _ => return Err("expected lines of `name: value`".to_owned()),
    };
    for (key, name, value) in nonempty_settings(top) {
        let is_in_tls_section = TLS_SECTIONS.contains(&&*name);
        let flag_of: fn(&str) -> String = match &*name {
            "client-transport-security" => client_tls_flag_name,
            "peer-transport-security" => peer_tls_flag_name,
            "socket-options" => |key| format!("socket-{key}"),
            // These sections are the only way to configure a revocation list in etcd's config file.
            "clienttlsinfo" => |key| key.replace("crlfile", "client-crl-file"),
            "peertlsinfo" => |key| key.replace("crlfile", "peer-crl-file"),
            "discovery-config" if uses_discovery(value) => {
                return Err(format!(
                    "{key} is not supported. List the members in initial-cluster"
                ));
            }
            "discovery-config" => continue,
            _ => {
                let is_meant = |known: &&str| strsim::osa_distance(known, &name) <= 3;
                if let Some(meant) = TLS_SECTIONS.into_iter().find(is_meant) {
                    return Err(format!("{key} is unknown. Did you mean {meant}?"));
                }
                outer.push(Entry::new(key.clone(), name, value));
                continue;
            }
        };
        let Node::Section(section) = value else {
            return Err(format!("{key} needs lines of `name: value` below it"));
        };
        inner.extend(nonempty_settings(section).map(|(own, name, value)| Entry {
            is_in_tls_section,
            ..Entry::new(format!("{key}.{own}"), flag_of(&name), value)
        }));
    }
    outer.append(&mut inner);
    Ok(outer)
}

fn client_tls_flag_name(key: &str) -> String {
    match key {
        "allowed-cn" | "allowed-hostname" => format!("client-cert-{key}"),
        "crl-file" | "cert-allowed-hostname" => format!("client-{key}"),
        _ => key.to_owned(),
    }
}

/// Maps a key in the `peer-transport-security` section to its flag. Accepts a redundant `peer-`
/// prefix, which older etcd sample configs use.
fn peer_tls_flag_name(key: &str) -> String {
    match key {
        "allowed-cn" | "allowed-hostname" => format!("peer-cert-{key}"),
        _ => format!("peer-{}", key.trim_start_matches("peer-")),
    }
}

/// Returns whether a `discovery-config` section actually enables discovery. Generated config files
/// set timeouts there even when it is disabled.
fn uses_discovery(value: &Node) -> bool {
    let Node::Section(section) = value else {
        return false;
    };
    nonempty_settings(section).any(|(_, name, value)| {
        matches!(&*name, "token" | "endpoints") || name == "client" && uses_discovery(value)
    })
}
