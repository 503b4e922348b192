//! Asks the other members about their cluster, without being a part of it.

use super::cluster::Cluster;
use crate::api::messages::MemberInfo;
use crate::server::member::{member_id, node_id_of};
use crate::state::machine::{Listing, Question};
use crate::url::Url;
use prost::Message;
use quorate_engine::{Config, Error};
use std::collections::BTreeSet;
use std::net::ToSocketAddrs;
use std::time::Duration;

/// The id that MemberAdd has given to its peer URL, or that of the member with its name. `None`:
/// the cluster knows neither, so the id is derived from the name.
pub async fn find_id(config: &Config, cluster: &Cluster) -> Result<Option<i32>, String> {
    let Listing {
        members,
        is_removed,
        ..
    } = ask(config, cluster.id).await?;
    let is_seat = |one: &&MemberInfo| {
        let mut urls = one.peer_urls.iter().filter_map(|url| url.parse().ok());
        one.name.is_empty() && urls.any(|url| is_same_place(&url, &cluster.advertised))
    };
    let found = members.iter().find(is_seat);
    match found.or(members.iter().find(|one| one.name == cluster.name)) {
        Some(own) => Ok(node_id_of(own.id)),
        None if is_removed => Err(format!(
            "the member {0} was removed. Run `etcdctl member add {0} --peer-urls={1}` first",
            cluster.name, cluster.advertised
        )),
        // A member that has changed its name keeps the id of its first one.
        None if members.iter().any(|one| one.id == member_id(cluster.id)) => Err(format!(
            "another member has the id of the name {0}. Run `etcdctl member add {0} \
             --peer-urls={1}` first",
            cluster.name, cluster.advertised
        )),
        None => Ok(None),
    }
}

/// Tells if the other members have formed a cluster that this directory is not from.
pub async fn look_for_other_cluster(config: &Config, cluster: &Cluster) {
    let addresses = Vec::from_iter(cluster.others.values().map(Url::address));
    let Some(own) = cluster.first.cluster_id.filter(|_| !addresses.is_empty()) else {
        return;
    };
    let config = (config.clone()).set("controller.quorum.bootstrap.servers", addresses.join(","));
    let response = config.ask_leader(question(cluster.id)).await;
    let listing = Listing::decode(&*response.unwrap_or_default()).unwrap_or_default();
    if ![0, own].contains(&listing.cluster_id) {
        // The scripts of installers look for the first words.
        tracing::error!(
            "\"error\":\"cluster ID mismatch\": this directory is of the cluster {own:x}, and its \
             peers are of {:x}. Correct their URLs, or empty the directory and add the member",
            listing.cluster_id
        );
    }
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
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn is_same_place(one: &Url, other: &Url) -> bool {
    let addresses =
        |url: &Url| BTreeSet::from_iter(url.address().to_socket_addrs().into_iter().flatten());
    one == other || one.port == other.port && !addresses(one).is_disjoint(&addresses(other))
}
