//! Queries peers as an outside client, to obtain this member's ID and to detect removal, a cluster
//! ID mismatch or a split cluster.

use super::cluster::Cluster;
use super::node::BOOTSTRAP;
use crate::api::messages::MemberInfo;
use crate::server::member::{Member, member_id, node_id_of};
use crate::server::members::listed;
use crate::state::machine::{Listing, Question};
use crate::url::Url;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use prost::Message;
use quorate_engine::{Config, Error, Peer};
use std::collections::BTreeSet;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};

pub const PEER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long startup waits for peers to report whether this member was removed. Peers without a
/// leader accept connections but do not answer.
const STARTUP_QUERY_TIMEOUT: Duration = Duration::from_millis(300);
const PEER_QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the cluster for this joining member's node ID, matching first by the peer URL given to
/// MemberAdd and then by name.
///
/// Returns `None` if neither matches, in which case the ID is derived from the name.
pub async fn find_id(config: &Config, cluster: &Cluster) -> Result<Option<i32>, String> {
    let Listing {
        members,
        is_removed,
        ..
    } = ask(config, cluster.id).await?;
    let found = members.iter().find(|one| is_free_seat(one, cluster));
    match found.or(members.iter().find(|one| one.name == cluster.name)) {
        Some(own) => Ok(node_id_of(own.id)),
        None if is_removed => Err(format!(
            "the member {0} was removed. Run `etcdctl member add {0} --peer-urls={1}` first",
            cluster.name, cluster.advertised
        )),
        // A renamed member keeps the ID derived from its original name.
        None if members.iter().any(|one| one.id == member_id(cluster.id)) => Err(format!(
            "another member has the id of the name {0}. Run `etcdctl member add {0} \
             --peer-urls={1}` first",
            cluster.name, cluster.advertised
        )),
        None => Ok(None),
    }
}

/// Returns whether `entry` was created by MemberAdd for this member's peer URL and has not been
/// claimed yet.
fn is_free_seat(entry: &MemberInfo, cluster: &Cluster) -> bool {
    let mut urls = entry.peer_urls.iter().filter_map(|url| url.parse().ok());
    entry.name.is_empty() && urls.any(|url| is_same_address(&url, &cluster.advertised))
}

/// Fails if MemberAdd reserved an ID for this member but it started as a non-voter under another
/// ID.
///
/// This happens without `--initial-cluster-state=existing`, and the member would never become a
/// voter.
pub fn check_seat_is_taken(member: &Member, cluster: &Cluster, dir: &Path) -> Result<(), String> {
    let is_missed = |one: &&MemberInfo| one.id != member.info.id && is_free_seat(one, cluster);
    match listed(member).iter().find(is_missed) {
        Some(seat) if !member.node.status().is_voter => Err(format!(
            "`etcdctl member add` has given {} the id {:x}, but this member has another one. Empty \
             {}, and start with --initial-cluster-state=existing",
            cluster.advertised,
            seat.id,
            dir.display()
        )),
        _ => Ok(()),
    }
}

/// Logs an error if the peers belong to a different cluster than this data directory.
pub async fn look_for_other_cluster(config: &Config, cluster: &Cluster) {
    let addresses = Vec::from_iter(cluster.addresses());
    let Some(own) = cluster.first.cluster_id.filter(|_| !addresses.is_empty()) else {
        return;
    };
    let listing = listing_at(config, addresses.join(","), cluster.id).await;
    if ![0, own].contains(&listing.cluster_id) {
        // Installer scripts search the log for the start of this message.
        tracing::error!(
            "\"error\":\"cluster ID mismatch\": this directory is of the cluster {own:x}, and its \
             peers are of {:x}. Correct their URLs, or empty the directory and add the member",
            listing.cluster_id
        );
    }
}

/// Returns the address of a peer that reports this member as removed, unless another peer
/// disagrees.
///
/// After `--force-new-cluster`, only the survivor knows of the removal, and the old members would
/// otherwise form a second cluster. The flag may have been a mistake, though, so a working cluster
/// that still includes this member takes precedence.
pub async fn find_remover(config: &Config, cluster: &Cluster) -> Option<String> {
    let own = cluster.first.cluster_id?;
    let (mut removal_reports, mut remover) = (removal_reports(config, cluster, own), None);
    let mut deadline = Instant::now() + STARTUP_QUERY_TIMEOUT;
    while let Ok(Some(report)) = timeout_at(deadline, removal_reports.next()).await {
        match report {
            Some((address, true)) => {
                (remover, deadline) = (Some(address), deadline + PEER_QUERY_TIMEOUT)
            }
            Some((_, false)) => return None,
            None => {}
        }
    }
    remover
}

/// Periodically checks whether a peer has split off with `--force-new-cluster`, and logs an error
/// if so. Never returns.
pub async fn watch_for_split(member: &Member, config: &Config, cluster: &Cluster, own: u64) {
    loop {
        sleep(PEER_CHECK_INTERVAL).await;
        if !misses_a_voter(member).await {
            continue;
        }
        let (mut removal_reports, deadline) = (
            removal_reports(config, cluster, own),
            Instant::now() + PEER_QUERY_TIMEOUT,
        );
        while let Ok(Some(report)) = timeout_at(deadline, removal_reports.next()).await {
            if let Some((address, true)) = report {
                tracing::error!(
                    "the member at {address} is of a cluster that has removed this one. If it was \
                     started with --force-new-cluster, there are two clusters. Stop one of them"
                );
            }
        }
    }
}

/// Asks all known peers whether this member was removed. Yields `(address, is_removed)` for each
/// peer that responds with the cluster ID `own`.
fn removal_reports(
    config: &Config,
    cluster: &Cluster,
    own: u64,
) -> impl Stream<Item = Option<(String, bool)>> + Unpin {
    let ask = move |address: String| async move {
        TcpStream::connect(&address).await.ok()?;
        let listing = listing_at(config, address.clone(), cluster.id).await;
        (listing.cluster_id == own).then_some((address, listing.is_removed))
    };
    FuturesUnordered::from_iter(cluster.addresses().into_iter().map(ask))
}

async fn misses_a_voter(member: &Member) -> bool {
    let status = member.node.status();
    let is_missed = |peer: &Peer| peer.is_voter && !peer.is_reachable;
    match status.leads {
        true => (member.node.peers().await).is_ok_and(|all| all.iter().any(is_missed)),
        false => status.leader.is_none(),
    }
}

/// Fetches the member list from the leader, through `addresses`. Returns an empty list if no leader
/// responds.
async fn listing_at(config: &Config, addresses: String, id: i32) -> Listing {
    let config = config.clone().set(BOOTSTRAP, addresses);
    let response = config.ask_leader(question(id)).await;
    Listing::decode(&*response.unwrap_or_default()).unwrap_or_default()
}

fn question(id: i32) -> Vec<u8> {
    let question = Question {
        member: member_id(id),
        lists_members: true,
        ..Question::default()
    };
    question.encode_to_vec()
}

async fn ask(config: &Config, id: i32) -> Result<Listing, String> {
    loop {
        match config.ask_leader(question(id)).await {
            Ok(response) => return Listing::decode(&*response).map_err(|error| error.to_string()),
            // A cluster whose leader runs release 0.3 has no MemberAdd.
            Err(Error::Invalid(_)) => return Ok(Listing::default()),
            Err(Error::Setup(text)) => return Err(text),
            Err(error) => tracing::warn!("this member waits for the cluster to join: {error}"),
        }
        sleep(Duration::from_millis(500)).await;
    }
}

pub fn is_same_address(one: &Url, other: &Url) -> bool {
    let addresses =
        |url: &Url| BTreeSet::from_iter(url.address().to_socket_addrs().into_iter().flatten());
    one == other || one.port == other.port && !addresses(one).is_disjoint(&addresses(other))
}
