//! Asks who runs at a starting node's old addresses, and marks the node as a clone if its original
//! responds. [`StartingNode`] decides whom to ask, and what the responses mean. The file
//! `quorate-address` records the address of the last start.

use super::error::ServerError;
use super::opened::LoadedState;
use crate::clone_marker;
use quorate_config::meta_properties::write_durably;
use quorate_config::{ServerConfig, parse_remote};
use quorate_net::blocking_client::BlockingClient;
use quorate_net::raft_wire::process_from_wire;
use quorate_raft::{DirectoryId, Endpoint, Introduction, NodeId, ReplicaKey, new_process_start_id};
use quorate_replica::replica::{OldAddresses, StartingNode, voters_record};
use quorate_security::ClientSecurity;
use quorate_wire::api_versions::{ApiVersionsRequest, PeerProcess};
use quorate_wire::describe_cluster::{DescribeClusterRequest, ENDPOINT_TYPE_CONTROLLER};
use quorate_wire::{ApiRequest, ApiResponse};
use std::path::Path;
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{fs, io, thread};

const ADDRESS_FILE: &str = "quorate-address";
const CLIENT_NAME: &str = "quorate-start";

/// How long a start waits for an old address that neither responds nor refuses.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the refusal to report if the node is a clone. Otherwise records its current address.
pub(super) fn detect_cloned_directory(
    config: &ServerConfig,
    directory_id: DirectoryId,
    opened: &LoadedState,
    security: &ClientSecurity,
) -> Result<Option<String>, ServerError> {
    let failed = ServerError::wrap_io_error("check whether this node has moved");
    let dir = config.topic_dir();
    if let Some(refusal) = clone_marker::read(&dir).map_err(failed)? {
        return Ok(Some(refusal));
    }
    let recorded = read_address(&dir.join(ADDRESS_FILE)).map_err(failed)?;
    let listener = config.raft_listener();
    let current = &listener.advertised;
    let newest = opened.log.voters.last();
    let record = newest.and_then(|set| voters_record(&listener.name, set));
    let id = config.node_id;
    let node = StartingNode {
        replica: ReplicaKey::new(id, directory_id),
        start_id: new_process_start_id(opened.log_incarnation_id, 0),
        address: current,
        recorded_address: recorded.as_ref(),
        logged_voters: record.as_ref().map(|record| &record.voters),
        configured_voters: &config.voters,
        bootstrap_servers: &config.bootstrap_servers,
    };
    let old = node.old_addresses();
    let responses = probe_old_addresses(&old, id, security).map_err(failed)?;
    if let Some(address) = node.find_original(responses) {
        let evidence = format!("node {id} still responded at {address}");
        return Ok(Some(clone_marker::write(&dir, &evidence)));
    }
    for address in &old.own_addresses {
        tracing::info!("this node no longer responds at {address}, so it has moved");
    }
    // A node must start on a full disk.
    if recorded.as_ref() != Some(current)
        && let Err(error) = write_durably(&dir, ADDRESS_FILE, format!("{current}\n").as_bytes())
    {
        tracing::warn!(%error, "cannot write {ADDRESS_FILE}. The next start tries again");
    }
    Ok(None)
}

fn read_address(path: &Path) -> io::Result<Option<Endpoint>> {
    match fs::read(path) {
        // A damaged address is written again.
        Ok(bytes) => Ok(parse_remote(String::from_utf8_lossy(&bytes).trim()).ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io::Error::other(format!(
            "{}: {error}. Make the file readable, or remove it",
            path.display()
        ))),
    }
}

/// Returns the processes that respond in time at any address that node `id` has had.
fn probe_old_addresses(
    old: &OldAddresses,
    id: NodeId,
    security: &ClientSecurity,
) -> io::Result<impl Iterator<Item = (Endpoint, Introduction)>> {
    let (sender, responses) = channel();
    for endpoint in old.own_addresses.iter().chain(&old.other_voters) {
        let is_own = old.own_addresses.contains(endpoint);
        let mut address = endpoint.clone();
        let security = security.clone();
        let sender = sender.clone();
        let find = move || {
            if !is_own {
                address = query_node_address(&address, id, &security)?;
            }
            let process = query_process_identity(&address, &security)?;
            sender.send((address, process)).ok()
        };
        // The thread is not joined, because the lookup of a name has no time limit.
        thread::Builder::new()
            .name("old-address".into())
            .spawn(find)?;
    }
    Ok(std::iter::from_fn(move || {
        responses.recv_timeout(PROBE_TIMEOUT).ok()
    }))
}

fn connect(
    Endpoint { host, port }: &Endpoint,
    security: &ClientSecurity,
) -> Option<BlockingClient> {
    BlockingClient::connect(host, *port, CLIENT_NAME, PROBE_TIMEOUT, security).ok()
}

/// Returns the address that `voter` knows for node `id`.
fn query_node_address(voter: &Endpoint, id: NodeId, security: &ClientSecurity) -> Option<Endpoint> {
    let request = DescribeClusterRequest {
        endpoint_type: ENDPOINT_TYPE_CONTROLLER,
        ..Default::default()
    };
    let response = connect(voter, security)?.ask(&request.into()).ok()?;
    let ApiResponse::DescribeCluster(cluster) = response else {
        return None;
    };
    let node = cluster
        .brokers
        .into_iter()
        .find(|node| node.broker_id == id)?;
    Some(Endpoint {
        host: node.host.into(),
        port: node.port.try_into().ok()?,
    })
}

fn query_process_identity(address: &Endpoint, security: &ClientSecurity) -> Option<Introduction> {
    let mut client = connect(address, security)?;
    let request = ApiVersionsRequest {
        client_software_name: CLIENT_NAME.to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
        // A node introduces itself only in return. It must not take the caller for any real node.
        process: vec![PeerProcess {
            node_id: -1,
            ..Default::default()
        }],
        ..Default::default()
    };
    match client.ask(&ApiRequest::ApiVersions(request)).ok()? {
        ApiResponse::ApiVersions(response) => process_from_wire(&response.process),
        _ => None,
    }
}
