//! The place of this member in its cluster, from the flags of now and of its first start.

use super::directory::FirstFlags;
use super::flags::Flags;
use crate::url::Url;
use std::collections::BTreeMap;

pub struct Cluster {
    pub id: i32,
    pub name: String,
    pub listener: Url,
    pub advertised: Url,
    /// The first voters, or the members that this one joins. It is among them.
    pub members: BTreeMap<i32, Url>,
    pub first: FirstFlags,
    pub is_first_start: bool,
}

/// Nine digits. They are stored, so they are the same in each release.
pub fn node_id(name: &str) -> i32 {
    (100_000_000 + siphasher::sip::SipHasher13::new().hash(name.as_bytes()) % 900_000_000) as i32
}

fn members(text: &str) -> Result<BTreeMap<i32, Url>, String> {
    let mut members = BTreeMap::new();
    for entry in text.split_terminator(',') {
        let (name, url) = entry.split_once('=').ok_or("each member needs NAME=URL")?;
        if members.insert(node_id(name.trim()), url.parse()?).is_some() {
            return Err(format!("{name} has two URLs, or the id of another name"));
        }
    }
    Ok(members)
}

/// A member has one. Among several it takes the one that its peers call.
fn listener(flags: &Flags, advertised: Option<&Url>) -> Result<Url, String> {
    let Some(all) = flags.list::<Url>("listen-peer-urls")? else {
        return "http://127.0.0.1:2380".parse();
    };
    if let [only] = &all[..] {
        return Ok(only.clone());
    }
    let called = advertised.filter(|url| all.contains(url));
    let called =
        called.ok_or("--listen-peer-urls needs one URL, or the advertised one among them")?;
    tracing::warn!("this member listens for peers only on {called}");
    Ok(called.clone())
}

impl Cluster {
    /// The peer port is 0, so the system chooses one at each start.
    pub fn takes_free_port(&self) -> bool {
        self.listener.port == 0
    }

    pub fn of(flags: &Flags, stored: Option<FirstFlags>) -> Result<Self, String> {
        let name = flags
            .get("name")?
            .or(stored.as_ref().map(|first| first.name.clone()))
            .unwrap_or("default".to_owned());
        let (id, is_first_start) = (node_id(&name), stored.is_none());
        let advertised: Option<Url> = flags.get("initial-advertise-peer-urls")?;
        let given = flags.parse("initial-cluster", members)?;
        let listed = given.as_ref().and_then(|all| all.get(&id));
        let listener = listener(flags, advertised.as_ref().or(listed))?;
        let alone = format!(
            "{name}={}",
            advertised.as_ref().unwrap_or(&listener).reachable()
        );
        let given = given.map_or_else(|| members(&alone), Ok)?;
        let first = stored.unwrap_or(FirstFlags {
            name: name.clone(),
            cluster: flags.get("initial-cluster")?.unwrap_or(alone),
            joins: flags.choice(
                "initial-cluster-state",
                &[("new", false), ("existing", true)],
            )? == Some(true),
        });
        let mut members = members(&first.cluster)?;
        // Later flags can move members. Only the log adds or removes a voter.
        if !flags.text("initial-cluster").is_empty()
            || members.len() == 1
                && !flags.text("listen-peer-urls").is_empty()
                && listener == listener.reachable()
        {
            let moved: Vec<_> = given
                .into_iter()
                .filter(|(id, _)| first.joins || members.contains_key(id))
                .collect();
            members.extend(moved);
        }
        if first.name != name {
            return Err(format!(
                "the data directory belongs to the member {}. Correct --name or --data-dir",
                first.name
            ));
        }
        let own = members.get_mut(&id).ok_or_else(|| {
            format!("--initial-cluster has no member {name}. Correct it or --name")
        })?;
        if let Some(other) = advertised
            .as_ref()
            .filter(|url| is_first_start && url.reachable() != own.reachable())
        {
            return Err(format!(
                "--initial-advertise-peer-urls has {other}, but --initial-cluster has {own}"
            ));
        }
        let advertised = advertised.as_ref().unwrap_or(own).reachable();
        own.clone_from(&advertised);
        if let Some(other) = members.values().find(|url| url.is_tls != listener.is_tls) {
            return Err(format!(
                "the peers {listener} and {other} differ. Use https for all, or for none"
            ));
        }
        if members.len() > 1 && (listener.port == 0 || members.values().any(|url| url.port == 0)) {
            return Err(
                "only a cluster of one can use the peer port 0. Give each member a fixed port"
                    .to_owned(),
            );
        }
        if first.joins && members.len() == 1 {
            return Err("a member that joins needs the others in --initial-cluster".to_owned());
        }
        Ok(Self {
            id,
            name,
            listener,
            advertised,
            members,
            first,
            is_first_start,
        })
    }
}
