//! Queries peers as an outside client, to obtain this member's ID and to detect removal, a cluster
//! ID mismatch or a split cluster.

use super::cluster::ClusterConfig;
use super::node::BOOTSTRAP_SERVERS_SETTING;
use super::notices;
use crate::server::lease_ages;
use crate::server::member::Member;
use crate::server::registration::has_peer_url;
use crate::state::ids::{member_id, node_id, node_id_from_member_id};
use crate::state::machine::{Listing, Question};
use crate::url::Url;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use prost::Message;
use quorate_engine::{Config, Error, Peer};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};

pub const PEER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long startup waits for peers to report whether this member was removed. Peers without a
/// leader accept connections but do not answer.
const STARTUP_QUERY_TIMEOUT: Duration = Duration::from_millis(300);
const PEER_QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the cluster for a joining member's node ID.
///
/// The member is found by the peer URL given to MemberAdd, by its name, or else by a listed peer
/// URL. If none matches, the ID is `None`, and is then derived from the name.
pub async fn fetch_node_id(
    config: &Config,
    cluster: &ClusterConfig,
) -> Result<Option<i32>, String> {
    let Listing {
        members,
        is_removed,
        leader,
        ..
    } = query_member_list(config, cluster.node_id).await?;
    let name = &cluster.member_name;
    let url = cluster.advertised_peer_url.to_string();
    let reserved = members
        .iter()
        .find(|one| one.name.is_empty() && has_peer_url(one, &url));
    // An entry from a start before MemberAdd may still be listed, under the ID of the name.
    let named = members
        .iter()
        .filter(|one| one.name == *name)
        .min_by_key(|one| {
            (
                !one.peer_urls.contains(&url),
                one.id == member_id(cluster.node_id),
            )
        });
    let renamed = members.iter().find(|one| has_peer_url(one, &url));
    if let Some(own) = reserved.or(named).or(renamed) {
        if own.id == member_id(leader) {
            return Err(notices::duplicate_id_error(own.id, name));
        }
        return Ok(node_id_from_member_id(own.id));
    }
    let remedy = format!("Run `etcdctl member add {name} --peer-urls={url}` first");
    if is_removed
        || query_member_list(config, node_id(&cluster.advertised_peer_url.address()))
            .await?
            .is_removed
    {
        Err(format!("the member {name} was removed. {remedy}"))
    } else if members
        .iter()
        .any(|one| one.id == member_id(cluster.node_id))
    {
        // A renamed member keeps the ID derived from its original name.
        Err(format!(
            "the name {name} maps to the id of another member. {remedy}"
        ))
    } else {
        Ok(None)
    }
}

/// Logs an error if the peers belong to a different cluster than this data directory.
pub async fn log_if_cluster_mismatch(config: &Config, cluster: &ClusterConfig) {
    let addresses = Vec::from_iter(cluster.other_peer_addresses());
    let Some(own) = cluster
        .stored_flags
        .cluster_id
        .filter(|_| !addresses.is_empty())
    else {
        return;
    };
    let listing = fetch_member_list(config, addresses.join(","), cluster.node_id).await;
    if ![0, own].contains(&listing.cluster_id) {
        // Installer scripts search the log for the start of this message.
        tracing::error!(
            "\"error\":\"cluster ID mismatch\": this directory belongs to cluster {own:x}, but its \
             peers belong to {:x}. Correct the peer URLs, or move the directory aside and add \
             the member",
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
pub async fn find_peer_reporting_removal(
    config: &Config,
    cluster: &ClusterConfig,
) -> Option<String> {
    let own = cluster.stored_flags.cluster_id?;
    let mut removal_reports = query_peers_for_removal(config, cluster, own);
    let mut remover = None;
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
pub async fn watch_for_cluster_split(
    member: &Member,
    config: &Config,
    cluster: &ClusterConfig,
    own: u64,
) {
    loop {
        sleep(PEER_CHECK_INTERVAL).await;
        if !has_unreachable_voter(member).await {
            continue;
        }
        let mut removal_reports = query_peers_for_removal(config, cluster, own);
        let deadline = Instant::now() + PEER_QUERY_TIMEOUT;
        while let Ok(Some(report)) = timeout_at(deadline, removal_reports.next()).await {
            if let Some((address, true)) = report {
                tracing::error!(
                    "the member at {address} belongs to a cluster that has removed this member. If \
                     that member was started with --force-new-cluster, there are two clusters. \
                     Stop one of them"
                );
            }
        }
    }
}

/// Asks all known peers whether this member was removed. Yields `(address, is_removed)` for each
/// peer that responds with the cluster ID `own`.
fn query_peers_for_removal(
    config: &Config,
    cluster: &ClusterConfig,
    own: u64,
) -> impl Stream<Item = Option<(String, bool)>> + Unpin {
    let ask = move |address: String| async move {
        TcpStream::connect(&address).await.ok()?;
        let listing = fetch_member_list(config, address.clone(), cluster.node_id).await;
        (listing.cluster_id == own).then_some((address, listing.is_removed))
    };
    FuturesUnordered::from_iter(cluster.other_peer_addresses().into_iter().map(ask))
}

async fn has_unreachable_voter(member: &Member) -> bool {
    let status = member.node.status();
    let is_missed = |peer: &Peer| peer.is_voter && !peer.is_reachable;
    if status.leads {
        (member.node.peers().await).is_ok_and(|all| all.iter().any(is_missed))
    } else {
        status.leader.is_none()
    }
}

/// Fetches the member list from the leader, through `addresses`. Returns an empty list if no leader
/// responds.
pub async fn fetch_member_list(config: &Config, addresses: String, id: i32) -> Listing {
    let config = config.clone().set(BOOTSTRAP_SERVERS_SETTING, addresses);
    let response = config.ask_leader(member_list_request(id)).await;
    Listing::decode(&*response.unwrap_or_default()).unwrap_or_default()
}

/// Gives the ages of the leases to the next leader, if this member has led until its node stopped.
pub async fn hand_over_lease_ages(member: &Member, config: &Config, cluster: &ClusterConfig) {
    {
        let state = &mut *member.state_machine.lock();
        state.ended_leadership = (state.lease_deadlines.take()).or(state.ended_leadership.take());
    }
    let listed = member.membership().list().into_iter();
    let others = listed.filter(|one| one.id != member.info.id);
    let urls = others.flat_map(|one| one.peer_urls);
    let mut addresses = cluster.other_peer_addresses();
    addresses.extend(urls.filter_map(|url| Some(url.parse::<Url>().ok()?.address())));
    let addresses = Vec::from_iter(addresses).join(",");
    let config = config.clone().set(BOOTSTRAP_SERVERS_SETTING, addresses);
    let send = async {
        for request in lease_ages::handover_requests(member) {
            if let Err(error) = config.ask_leader(request).await {
                return tracing::info!(%error, "the next leader restarts the leases");
            }
        }
    };
    // There is no next leader if all members are stopping.
    let _ = tokio::time::timeout(Duration::from_secs(1), send).await;
}

fn member_list_request(id: i32) -> Vec<u8> {
    let question = Question {
        member: member_id(id),
        lists_members: true,
        ..Question::default()
    };
    question.encode_to_vec()
}

async fn query_member_list(config: &Config, id: i32) -> Result<Listing, String> {
    loop {
        match config.ask_leader(member_list_request(id)).await {
            Ok(response) => return Listing::decode(&*response).map_err(|error| error.to_string()),
            Err(Error::Setup(text)) => return Err(text),
            Err(error) => tracing::warn!(
                "this member waits for the cluster to join: {error}. It cannot vote until it has \
                 caught up with a leader. Check --initial-cluster, and start the other voters. If \
                 a majority is permanently lost, start one member that still has its data with \
                 --force-new-cluster"
            ),
        }
        sleep(Duration::from_millis(500)).await;
    }
}
