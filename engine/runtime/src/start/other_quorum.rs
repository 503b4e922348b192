//! Rejects a data directory from another quorum before the log is opened.
//!
//! A running node detects this only through the voters in its own log. A directory from a
//! single-voter quorum has no one to ask, and would serve its records at this node's address.
//! However, if the log lists this node at its current address, the directory is assumed correct and
//! the configured peers outdated.

use super::error::ServerError;
use crate::loops::raft_loop::LoopError;
use quorate_config::ServerConfig;
use quorate_config::meta_properties::FROM_QUORUM;
use quorate_net::blocking_client::BlockingClient;
use quorate_net::raft_wire::ENDPOINT_TYPE_CONTROLLER;
use quorate_raft::{Endpoint, NodeId};
use quorate_replica::replica::voters_record;
use quorate_security::ClientSecurity;
use quorate_storage::{FileDisk, voters_of_damaged_log};
use quorate_wire::describe_cluster::DescribeClusterRequest;
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::BTreeSet;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

/// The time for which each start waits for the cluster ids of its peers. It is short, because a
/// hung peer delays the start by that much.
const CLUSTER_ID_TIMEOUT: Duration = Duration::from_millis(500);
/// The time for which an empty node waits for a voter with a log. It covers the name lookup, TLS
/// and the login on a distant link or a busy host.
const VOTER_SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares `cluster_id` with that of the configured peers, and succeeds as soon as one matches.
///
/// # Errors
/// Fails if at least half of the listed nodes belong to another cluster, unless the log has this
/// node at its current address.
pub(super) fn check_peer_cluster_ids(
    config: &ServerConfig,
    cluster_id: &str,
    security: &ClientSecurity,
) -> Result<(), ServerError> {
    let listed = configured_nodes(config);
    let mut voters = BTreeSet::new();
    for (id, found) in query_peer_cluster_ids(config, security, CLUSTER_ID_TIMEOUT) {
        if found == cluster_id {
            return Ok(());
        }
        voters.insert(id);
    }
    if voters.is_empty() || 2 * voters.len() < listed.len() || address_matches_voter_set(config) {
        return Ok(());
    }
    let cluster_id = cluster_id.to_owned();
    Err(LoopError::WrongCluster { cluster_id, voters }.into())
}

/// Returns a listed node that responds and already belongs to a quorum.
pub(super) fn find_bootstrapped_voter(
    config: &ServerConfig,
    security: &ClientSecurity,
) -> Option<NodeId> {
    query_peer_cluster_ids(config, security, VOTER_SEARCH_TIMEOUT)
        .next()
        .map(|(id, _)| id)
}

fn configured_nodes(config: &ServerConfig) -> Vec<(NodeId, &Endpoint)> {
    match config.voters.voters() {
        // Bootstrap servers have negative ids.
        [] => (1..).map(|at| -at).zip(&config.bootstrap_servers).collect(),
        voters => Vec::from_iter(voters.iter().map(|one| (one.key.id, &one.endpoint))),
    }
}

/// Asks all other listed nodes at once, and yields the cluster id of each one that has an id.
#[allow(clippy::disallowed_methods)] // no loop runs yet
fn query_peer_cluster_ids(
    config: &ServerConfig,
    security: &ClientSecurity,
    timeout: Duration,
) -> impl Iterator<Item = (NodeId, String)> {
    let listed = configured_nodes(config);
    let own = &config.raft_listener().advertised;
    let (sender, responses) = channel();
    for &(id, endpoint) in listed.iter().filter(|one| one.1 != own && one.1.is_known()) {
        let endpoint = endpoint.clone();
        let security = security.clone();
        let sender = sender.clone();
        // No thread is joined: the look-up of a name has no time limit.
        let ask = move || _ = sender.send((id, query_cluster_id(&endpoint, &security, timeout)));
        let _ = thread::Builder::new().name("cluster".into()).spawn(ask);
    }
    let begun = Instant::now();
    let next = move || {
        responses
            .recv_timeout(timeout.saturating_sub(begun.elapsed()))
            .ok()
    };
    std::iter::from_fn(next).filter_map(|(id, found)| Some((id, found?)))
}

/// Returns whether the log lists this node at its current address. A single-voter log does not
/// count if voters are configured, because it may be left over from a trial.
fn address_matches_voter_set(config: &ServerConfig) -> bool {
    let listener = config.raft_listener();
    let sets = voters_of_damaged_log(&FileDisk, &config.topic_dir());
    let newest = sets.iter().max_by_key(|set| set.offset);
    let Some(record) = newest.and_then(|set| voters_record(&listener.name, set)) else {
        return false;
    };
    let own = record.voters.get(config.node_id);
    own.is_some_and(|own| own.endpoint == listener.advertised)
        && (record.voters.voters().len() > 1 || config.voters.is_empty())
}

fn query_cluster_id(
    endpoint: &Endpoint,
    security: &ClientSecurity,
    timeout: Duration,
) -> Option<String> {
    let Endpoint { host, port } = endpoint;
    let mut client =
        BlockingClient::connect(host, *port, "quorate-start", timeout, security).ok()?;
    let request = ApiRequest::DescribeCluster(DescribeClusterRequest {
        endpoint_type: ENDPOINT_TYPE_CONTROLLER,
        ..Default::default()
    });
    match client.ask(&request).ok()? {
        ApiResponse::DescribeCluster(cluster) => {
            Some(cluster.cluster_id).filter(|id| !id.is_empty() && id != FROM_QUORUM)
        }
        _ => None,
    }
}
