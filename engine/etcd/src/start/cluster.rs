//! Determines this member's identity and peers from the current flags and those stored at its first
//! start.

use super::directory::FirstFlags;
use super::flags::Flags;
use crate::api::messages::MemberInfo;
use crate::state::ids::{member_id, node_id};
use crate::url::Url;
use std::collections::{BTreeMap, BTreeSet};

pub struct Cluster {
    pub id: i32,
    pub name: String,
    pub listener: Url,
    /// The peer URL that other members use to reach this member.
    pub advertised: Url,
    /// The advertised peer URL according to the flags, ignoring any MemberUpdate.
    pub flagged: Url,
    /// The peer URLs of the other initial voters, or of the cluster being joined, keyed by member
    /// name.
    pub other_peer_urls: BTreeMap<String, Url>,
    /// The peer URLs of all other members in the current `--initial-cluster`.
    pub configured_peer_urls: Vec<Url>,
    pub first: FirstFlags,
    pub is_first_start: bool,
}

/// Parses `--initial-cluster` into a peer URL for each member name. If a name has several URLs, the
/// first is used.
fn members(text: &str) -> Result<BTreeMap<String, Url>, String> {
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
fn listener(flags: &Flags, called: Option<&Url>) -> Result<Url, String> {
    let Some(all) = flags.list::<Url>("listen-peer-urls")? else {
        return "http://127.0.0.1:2380".parse();
    };
    if let [only] = &all[..] {
        return Ok(only.clone());
    }
    let takes_any_host = |url: &&Url| {
        **url != url.reachable() && called.is_some_and(|called| called.port == url.port)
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
    fn update_of(&self, url: &Url) -> Option<&str> {
        let [from, to] = self.moved.as_ref()?;
        (*from == url.to_string()).then_some(to)
    }

    /// Returns the peer URL that MemberUpdate has substituted for `url`, or else `url` itself.
    fn updated_url(&self, url: Url) -> Url {
        let updated = self.update_of(&url).and_then(|to| to.parse().ok());
        updated.unwrap_or(url)
    }
}

impl Cluster {
    /// Returns whether the peer port is 0, which lets the OS choose a port at each start.
    pub fn takes_free_port(&self) -> bool {
        self.listener.port == 0
    }

    pub fn of(flags: &Flags, stored: Option<FirstFlags>) -> Result<Self, String> {
        let name = flags
            .get("name")?
            .or(stored.as_ref().map(|first| first.name.clone()))
            .unwrap_or("default".to_owned());
        let is_first_start = stored.is_none();
        let wanted = flags.list::<Url>("initial-advertise-peer-urls")?;
        let wanted = wanted.and_then(|all| all.into_iter().next());
        let mut given = flags.parse("initial-cluster", members)?.unwrap_or_default();
        let listed = given.remove(&name);
        let configured_peer_urls = given.values().cloned().collect();
        let mut first = match stored {
            Some(first) => first,
            None if listed.is_none() && !given.is_empty() => {
                return Err(format!(
                    "--initial-cluster has no member {name}. Correct it or --name"
                ));
            }
            None => FirstFlags {
                name: name.clone(),
                cluster: flags.text("initial-cluster").to_owned(),
                joins: flags.choice(
                    "initial-cluster-state",
                    &[("new", false), ("existing", true)],
                )? == Some(true),
                ..FirstFlags::default()
            },
        };
        let mut other_peer_urls = members(&first.cluster)?;
        let known = other_peer_urls.remove(&first.name);
        if other_peer_urls.contains_key(&name) {
            return Err(format!(
                "the data directory belongs to the member {}. Correct --name or --data-dir",
                first.name
            ));
        }
        if let (Some(wanted), Some(listed)) = (&wanted, &listed)
            && is_first_start
            && !(flags
                .list::<Url>("initial-advertise-peer-urls")?
                .iter()
                .flatten())
            .any(|url| url.reachable() == listed.reachable())
        {
            return Err(format!(
                "--initial-advertise-peer-urls has {wanted}, but --initial-cluster has {listed}"
            ));
        }
        let is_alone = other_peer_urls.is_empty() && flags.text("initial-cluster").is_empty();
        // On later starts, flags can change addresses, but only the log adds or removes voters.
        given.retain(|name, _| {
            *name != first.name && (first.joins || other_peer_urls.contains_key(name))
        });
        other_peer_urls.extend(given);
        let named = wanted.or(listed);
        let called = named
            .clone()
            .or(known.clone())
            .map(|url| first.updated_url(url));
        let listener = listener(flags, called.as_ref())?;
        let follows_listener = is_alone
            && !flags.text("listen-peer-urls").is_empty()
            && listener == listener.reachable();
        let flagged = named.or(known.filter(|_| !follows_listener));
        let flagged = flagged.as_ref().unwrap_or(&listener).reachable();
        if first.cluster.is_empty() {
            first.cluster = format!("{name}={flagged}");
        }
        if first.cluster_id.is_none() {
            first.others = other_peer_urls.values().map(Url::to_string).collect();
        }
        let mut advertised = first.updated_url(flagged.clone());
        // The member may not yet have seen the MemberUpdate that switches it to https.
        advertised.is_tls |= listener.is_tls && !is_first_start;
        let cluster = Self {
            id: first.id.unwrap_or(node_id(&first.name)),
            name,
            listener,
            advertised,
            flagged,
            other_peer_urls,
            configured_peer_urls,
            first,
            is_first_start,
        };
        cluster.check().map(|()| cluster)
    }

    fn check(&self) -> Result<(), String> {
        let listener = &self.listener;
        let others = self.other_peer_urls.values();
        // The stored URLs of the other members may predate their switch to TLS.
        let mut all = others
            .clone()
            .filter(|_| self.is_first_start)
            .chain([&self.advertised]);
        if let Some(other) = all.find(|url| url.is_tls != listener.is_tls) {
            return Err(format!(
                "the peer URLs {listener} and {other} use different schemes. Use https for all \
                 peers, or for none"
            ));
        }
        let mut all = others.chain([listener, &self.advertised]);
        if !self.other_peer_urls.is_empty() && all.any(|url| url.port == 0) {
            return Err(
                "only a cluster of one can use the peer port 0. Give each member a fixed port"
                    .to_owned(),
            );
        }
        if self.first.joins && self.other_peer_urls.is_empty() {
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
        self.first.update_of(&self.flagged).is_some()
    }

    /// Reduces the initial cluster to this member alone.
    pub fn keep_only_self(&mut self) {
        self.other_peer_urls.clear();
        self.first.others.clear();
        self.first.cluster = format!("{}={}", self.first.name, self.flagged);
        self.first.joins = false;
    }

    /// Returns the settings with which this member joins the `listed` members from scratch.
    pub fn flags_to_join(&self, listed: &[MemberInfo]) -> FirstFlags {
        let own_urls = [&self.flagged, &self.advertised].map(Url::to_string);
        let others = listed
            .iter()
            .filter(|one| one.name != self.name)
            .filter_map(|one| {
                let url = one
                    .peer_urls
                    .first()
                    .filter(|url| !own_urls.contains(url))?;
                // A member that has never started has no name, so all are named by their IDs.
                Some(format!(",{:x}={url}", one.id))
            });
        FirstFlags {
            name: self.name.clone(),
            cluster: format!(
                "{}={}{}",
                self.name,
                self.flagged,
                String::from_iter(others)
            ),
            joins: true,
            moved: self.first.moved.clone(),
            ..FirstFlags::default()
        }
    }

    /// Formats the members for the engine's configuration, as `ID@HOST:PORT,..`.
    pub fn voter_list(&self) -> String {
        let others = self
            .other_peer_urls
            .iter()
            .map(|(name, url)| (node_id(name), url));
        let own = (!self.first.joins).then_some((self.id, &self.advertised));
        let all = BTreeMap::from_iter(others.chain(own));
        let all = all
            .iter()
            .map(|(id, url)| format!("{id}@{}", url.address()));
        Vec::from_iter(all).join(",")
    }

    /// Returns all known peer addresses of the other members, from both the flags and membership
    /// RPCs.
    pub fn addresses(&self) -> BTreeSet<String> {
        let told = self.first.peers.iter().filter_map(|url| url.parse().ok());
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
