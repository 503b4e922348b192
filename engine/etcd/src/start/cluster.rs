//! Determines this member's identity and peers from the current flags and those stored at its first
//! start.

use super::directory::FirstFlags;
use super::flags::Flags;
use crate::api::messages::MemberInfo;
use crate::state::ids::{member_id, node_id};
use crate::url::Url;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub struct ClusterConfig {
    pub node_id: i32,
    pub member_name: String,
    pub listen_peer_url: Url,
    /// The peer URL that other members use to reach this member.
    pub advertised_peer_url: Url,
    /// The advertised peer URL according to the flags, ignoring any MemberUpdate.
    pub peer_url_from_flags: Url,
    /// The peer URLs of the other initial voters, or of the cluster being joined, keyed by member
    /// name.
    pub other_peer_urls: BTreeMap<String, Url>,
    /// The peer URLs of all other members in the current `--initial-cluster`.
    pub configured_peer_urls: Vec<Url>,
    pub stored_flags: FirstFlags,
    pub is_first_start: bool,
}

/// Parses `--initial-cluster` into a peer URL for each member name. If a name has several URLs, the
/// first is used.
pub fn parse_initial_cluster(text: &str) -> Result<BTreeMap<String, Url>, String> {
    let mut members = BTreeMap::<String, Url>::new();
    for entry in text.split_terminator(',') {
        let (name, url) = entry
            .split_once('=')
            .ok_or("each member must have the form NAME=URL")?;
        let name = name.trim();
        let url: Url = url.parse()?;
        let others = members.iter().filter(|(other, _)| *other != name);
        for (other, its_url) in others {
            if node_id(other) == node_id(name) {
                return Err(format!(
                    "the names {name} and {other} map to the same member id. Rename one of them"
                ));
            } else if *its_url == url {
                return Err(format!("{name} and {other} have the same URL. Correct one"));
            }
        }
        members.entry(name.to_owned()).or_insert(url);
    }
    Ok(members)
}

/// Selects the single URL to listen on for peers. If `--listen-peer-urls` has several, picks the
/// one that matches the advertised URL `called`.
fn select_listen_peer_url(flags: &Flags, called: Option<&Url>) -> Result<Url, String> {
    let Some(all) = flags.get_list::<Url>("listen-peer-urls")? else {
        return "http://127.0.0.1:2380".parse();
    };
    if let [only] = &all[..] {
        return Ok(only.clone());
    }
    let takes_any_host = |url: &&Url| {
        **url != url.wildcard_to_loopback() && called.is_some_and(|called| called.port == url.port)
    };
    let found = all.iter().find(|url| Some(*url) == called);
    let found = found.or(all.iter().find(takes_any_host));
    let found = found
        .ok_or("--listen-peer-urls must be a single URL, or include the advertised peer URL")?;
    tracing::warn!("this member listens for peers only on {found}");
    Ok(found.clone())
}

impl FirstFlags {
    /// Returns the peer URL that MemberUpdate has substituted for `url`, if any.
    fn peer_url_override(&self, url: &Url) -> Option<&str> {
        let [from, to] = self.moved.as_ref()?;
        (*from == url.to_string()).then_some(to)
    }

    /// Returns the peer URL that MemberUpdate has substituted for `url`, or else `url` itself.
    fn effective_peer_url(&self, url: Url) -> Url {
        let updated = self.peer_url_override(&url).and_then(|to| to.parse().ok());
        updated.unwrap_or(url)
    }
}

impl ClusterConfig {
    /// Returns whether the peer port is 0, which lets the OS choose a port at each start.
    pub fn has_ephemeral_peer_port(&self) -> bool {
        self.listen_peer_url.port == 0
    }

    pub fn from_flags(flags: &Flags, stored: Option<FirstFlags>) -> Result<Self, String> {
        let member_name = flags
            .get("name")?
            .or(stored.as_ref().map(|first| first.name.clone()))
            .unwrap_or("default".to_owned());
        let is_first_start = stored.is_none();
        let advertised = flags
            .get_list::<Url>("initial-advertise-peer-urls")?
            .unwrap_or_default();
        let mut given = flags
            .parse_value("initial-cluster", parse_initial_cluster)?
            .unwrap_or_default();
        let listed = given.remove(&member_name);
        // The initial members bootstrap only if they all use the same address for each of them.
        let is_listed = |url: &&Url| {
            Some(url.wildcard_to_loopback()) == listed.as_ref().map(Url::wildcard_to_loopback)
        };
        let wanted = advertised
            .iter()
            .find(is_listed)
            .or(advertised.first())
            .cloned();
        let configured_peer_urls = given.values().cloned().collect();
        let mut stored_flags = match stored {
            Some(first) => first,
            None if listed.is_none() && !given.is_empty() => {
                return Err(format!(
                    "--initial-cluster has no member {member_name}. Correct it or --name"
                ));
            }
            None => FirstFlags {
                name: member_name.clone(),
                cluster: flags.get_str("initial-cluster").to_owned(),
                joins: flags.get_choice(
                    "initial-cluster-state",
                    &[("new", false), ("existing", true)],
                )? == Some(true),
                ..FirstFlags::default()
            },
        };
        let mut other_peer_urls = parse_initial_cluster(&stored_flags.cluster)?;
        let known = other_peer_urls.remove(&stored_flags.name);
        if other_peer_urls.contains_key(&member_name) {
            return Err(format!(
                "the data directory belongs to the member {}. Correct --name or --data-dir",
                stored_flags.name
            ));
        }
        if let (Some(wanted), Some(listed)) = (&wanted, &listed)
            && is_first_start
            && !is_listed(&wanted)
        {
            return Err(format!(
                "--initial-advertise-peer-urls has {wanted}, but --initial-cluster has {listed}"
            ));
        }
        let is_alone = other_peer_urls.is_empty() && flags.get_str("initial-cluster").is_empty();
        // On later starts, flags can change addresses, but only the log adds or removes voters.
        given.retain(|name, _| {
            *name != stored_flags.name && (stored_flags.joins || other_peer_urls.contains_key(name))
        });
        other_peer_urls.extend(given);
        let named = wanted.or(listed);
        let called = named
            .clone()
            .or(known.clone())
            .map(|url| stored_flags.effective_peer_url(url));
        let listen_peer_url = select_listen_peer_url(flags, called.as_ref())?;
        let follows_listener = is_alone
            && !flags.get_str("listen-peer-urls").is_empty()
            && listen_peer_url == listen_peer_url.wildcard_to_loopback();
        let flagged = named.or(known.filter(|_| !follows_listener));
        let peer_url_from_flags = flagged
            .as_ref()
            .unwrap_or(&listen_peer_url)
            .wildcard_to_loopback();
        if stored_flags.cluster.is_empty() {
            stored_flags.cluster = format!("{member_name}={peer_url_from_flags}");
        }
        if stored_flags.cluster_id.is_none() {
            stored_flags.others = other_peer_urls.values().map(Url::to_string).collect();
        }
        let mut advertised_peer_url = stored_flags.effective_peer_url(peer_url_from_flags.clone());
        // The member may not yet have seen the MemberUpdate that switches it to https.
        advertised_peer_url.is_tls |= listen_peer_url.is_tls && !is_first_start;
        let cluster = Self {
            node_id: stored_flags.id.unwrap_or(node_id(&stored_flags.name)),
            member_name,
            listen_peer_url,
            advertised_peer_url,
            peer_url_from_flags,
            other_peer_urls,
            configured_peer_urls,
            stored_flags,
            is_first_start,
        };
        cluster.validate().map(|()| cluster)
    }

    fn validate(&self) -> Result<(), String> {
        let listener = &self.listen_peer_url;
        let others = self.other_peer_urls.values();
        // The stored URLs of the other members may predate their switch to TLS.
        let mut all = others
            .clone()
            .filter(|_| self.is_first_start)
            .chain([&self.advertised_peer_url]);
        if let Some(other) = all.find(|url| url.is_tls != listener.is_tls) {
            return Err(format!(
                "the peer URLs {listener} and {other} use different schemes. Use https for all \
                 peers, or for none"
            ));
        }
        let mut all = others.chain([listener, &self.advertised_peer_url]);
        if !self.other_peer_urls.is_empty() && all.any(|url| url.port == 0) {
            return Err(
                "only a cluster of one can use the peer port 0. Give each member a fixed port"
                    .to_owned(),
            );
        }
        if self.stored_flags.joins && self.other_peer_urls.is_empty() {
            return Err(
                "to join an existing cluster, list its other members in --initial-cluster"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Returns whether the peer URL was set by MemberUpdate and the flags have not changed it
    /// since.
    pub fn has_updated_peer_url(&self) -> bool {
        self.stored_flags
            .peer_url_override(&self.peer_url_from_flags)
            .is_some()
    }

    /// Reduces the initial cluster to this member alone.
    pub fn remove_other_members(&mut self) {
        self.other_peer_urls.clear();
        self.stored_flags.others.clear();
        self.stored_flags.cluster =
            format!("{}={}", self.stored_flags.name, self.peer_url_from_flags);
        self.stored_flags.joins = false;
    }

    /// Returns the settings with which this member joins the `listed` members from scratch.
    pub fn flags_for_rejoin(&self, listed: &[MemberInfo]) -> FirstFlags {
        let own_urls = [&self.peer_url_from_flags, &self.advertised_peer_url].map(Url::to_string);
        let others = listed
            .iter()
            .filter(|one| one.name != self.member_name)
            .filter_map(|one| {
                let url = one
                    .peer_urls
                    .first()
                    .filter(|url| !own_urls.contains(url))?;
                // A member that has never started has no name, so all are named by their IDs.
                Some(format!(",{:x}={url}", one.id))
            });
        FirstFlags {
            name: self.member_name.clone(),
            cluster: format!(
                "{}={}{}",
                self.member_name,
                self.peer_url_from_flags,
                String::from_iter(others)
            ),
            joins: true,
            moved: self.stored_flags.moved.clone(),
            ..FirstFlags::default()
        }
    }

    /// Formats the members for the engine's configuration, as `ID@HOST:PORT,..`.
    pub fn voter_list(&self) -> String {
        let others = self
            .other_peer_urls
            .iter()
            .map(|(name, url)| (node_id(name), url));
        let own = (!self.stored_flags.joins).then_some((self.node_id, &self.advertised_peer_url));
        let all = BTreeMap::from_iter(others.chain(own));
        let all = all
            .iter()
            .map(|(id, url)| format!("{id}@{}", url.wildcard_to_loopback().address()));
        Vec::from_iter(all).join(",")
    }

    /// Returns all known peer addresses of the other members, from both the flags and membership
    /// RPCs.
    pub fn other_peer_addresses(&self) -> BTreeSet<String> {
        let told = self
            .stored_flags
            .peers
            .iter()
            .filter_map(|url| url.parse().ok());
        let all = self.other_peer_urls.values().cloned().chain(told);
        all.map(|url| url.address()).collect()
    }

    /// Returns the other configured members, with IDs derived from their names. Those IDs are
    /// correct for initial voters.
    pub fn initial_members(&self) -> Vec<MemberInfo> {
        let info = |(name, url): (&String, &Url)| MemberInfo {
            id: member_id(node_id(name)),
            name: name.clone(),
            peer_urls: vec![url.to_string()],
            ..MemberInfo::default()
        };
        self.other_peer_urls.iter().map(info).collect()
    }
}
