//! Finds the flag for each key of etcd's config file.

use super::yaml::{self, Node, Section};

const TLS_SECTIONS: [&str; 2] = ["client-transport-security", "peer-transport-security"];

/// A key with a value that is not empty.
pub struct Entry {
    /// As the file has it, for messages.
    pub key: String,
    /// It may be unknown.
    pub flag: String,
    /// The value, or the values of a list. `None`: it has a section.
    pub items: Option<Vec<String>>,
    pub is_list: bool,
    /// It stands in a section of TLS.
    pub is_about_tls: bool,
}

impl Entry {
    fn new(key: String, flag: String, value: &Node) -> Self {
        let text = |node: &Node| match node {
            Node::Text(text) => Some(text.clone()),
            _ => None,
        };
        Self {
            key,
            flag,
            items: match value {
                Node::List(all) => all.iter().map(|one| text(one)).collect(),
                one => text(one).map(|text| vec![text]),
            },
            is_list: matches!(value, Node::List(_)),
            is_about_tls: false,
        }
    }
}

/// The keys with a value, each also in lower case.
fn filled(section: &Section) -> impl Iterator<Item = (&String, String, &Node)> {
    (section.iter())
        .filter(|(_, value)| !value.is_empty())
        .map(|(key, value)| (key, key.to_lowercase(), &**value))
}

/// A later entry overrides an earlier one.
pub fn entries(bytes: &[u8]) -> Result<Vec<Entry>, String> {
    let (document, has_more) = yaml::first_document(bytes)?;
    let (mut outer, mut inner) = (Vec::new(), Vec::new());
    let top = match &*document {
        Node::Section(top) => top,
        empty if empty.is_empty() => &Section::new(),
        _ => return Err("expected lines of `name: value`".to_owned()),
    };
    for (key, name, value) in filled(top) {
        let is_about_tls = TLS_SECTIONS.contains(&&*name);
        let flag_of: fn(&str) -> String = match &*name {
            "client-transport-security" => client_flag,
            "peer-transport-security" => peer_flag,
            "socket-options" => |key| format!("socket-{key}"),
            // Only these sections give etcd a revocation list.
            "clienttlsinfo" => |key| key.replace("crlfile", "client-crl-file"),
            "peertlsinfo" => |key| key.replace("crlfile", "peer-crl-file"),
            "discovery-config" if uses_discovery(value) => {
                return Err(format!(
                    "{key} is not supported. Name the members in initial-cluster"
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
        inner.extend(filled(section).map(|(own, name, value)| Entry {
            is_about_tls,
            ..Entry::new(format!("{key}.{own}"), flag_of(&name), value)
        }));
    }
    if has_more {
        let key = "the documents after the first".to_owned();
        outer.push(Entry::new(key, String::new(), &Node::List(Vec::new())));
    }
    outer.append(&mut inner);
    Ok(outer)
}

fn client_flag(key: &str) -> String {
    match key {
        "allowed-cn" | "allowed-hostname" => format!("client-cert-{key}"),
        "crl-file" | "cert-allowed-hostname" => format!("client-{key}"),
        _ => key.to_owned(),
    }
}

/// The samples of older releases repeat `peer-` in this section.
fn peer_flag(key: &str) -> String {
    match key {
        "allowed-cn" | "allowed-hostname" => format!("peer-cert-{key}"),
        _ => format!("peer-{}", key.trim_start_matches("peer-")),
    }
}

/// Programs that write all of etcd's settings give this section timeouts, also while it is off.
fn uses_discovery(value: &Node) -> bool {
    let Node::Section(section) = value else {
        return false;
    };
    filled(section).any(|(_, name, value)| {
        matches!(&*name, "token" | "endpoints") || name == "client" && uses_discovery(value)
    })
}
