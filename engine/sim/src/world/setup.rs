//! Builds the disks, identities and configurations of simulated nodes from a scenario.

use crate::scenario::{FirstCommand, Scenario, TRANSFER_BYTES_PER_S_MIN};
use quorate_format::{
    BatchHeader, LoggedVoter, LoggedVoters, VoterListener, snapshot_footer_batch,
    snapshot_header_batch, stamp, voters_batch,
};
use quorate_net::Slot;
use quorate_net::connection_set::{ConnectionId, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_raft::{
    Config, DirectoryId, Endpoint, Epoch, Introduction, NodeId, Offset, Peer, ReplicaKey, Voter,
    VoterSet,
};
use quorate_replica::Now;
use quorate_replica::client_service::ServiceOptions;
use quorate_replica::client_service::{BatchRules, ClientService, ProducerIds};
use quorate_security::Guard;
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Disk, LogConfig, ProducerLimits, open_log, read_quorum_state};
use quorate_wire::ApiKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The producer expiration time: one year, which exceeds the sum of all clock jumps in a run.
const PRODUCER_EXPIRATION_MS: u64 = 365 * 24 * 3600 * 1000;

/// The name of the listener for traffic between voters.
pub(crate) const CONTROLLER_LISTENER_NAME: &str = "CONTROLLER";

/// The topic of the log.
pub(crate) const TOPIC: &str = "__cluster_metadata";
pub(crate) const TOPIC_ID: [u8; 16] = [7; 16];

/// A host name that resolves to any node's current address. The port selects the node by id.
pub(crate) const STABLE_DNS_HOST_NAME: &str = "name";

/// The file name of the empty bootstrap snapshot that holds the initial voter set.
const BOOTSTRAP_SNAPSHOT_FILE: &str = "00000000000000000000-0000000000.checkpoint";

/// Returns the log directory, which is the same on every simulated disk.
pub(crate) fn log_dir() -> PathBuf {
    PathBuf::from("/data/log-0")
}

/// Creates a disk with an empty log directory, as used by joining nodes and static voters.
pub(crate) fn empty_disk() -> SimDisk {
    let disk = SimDisk::new();
    let dir = log_dir();
    let parent = dir.parent().unwrap_or(Path::new("/"));
    let made = disk.create_dir_all(&dir);
    made.and_then(|()| disk.sync_dir(parent))
        .expect("a new disk works");
    disk
}

/// Creates a node's disk as the scenario's format command would leave it.
pub(crate) fn formatted_disk(scenario: &Scenario, node_config: &NodeConfig) -> SimDisk {
    let disk = empty_disk();
    let first = initial_voters(scenario);
    let keys = match scenario.effective_format_mode() {
        _ if first.iter().all(|key| key.id != node_config.replica.id) => return disk,
        FirstCommand::FixedVoters | FirstCommand::Start => return disk,
        FirstCommand::Standalone => vec![node_config.replica],
        FirstCommand::InitialControllers => first,
    };
    let voters = build_voters_record(keys);
    let mut content = Vec::new();
    let mut next = Offset(0);
    let named = voters_batch(next, Epoch(0), 0, true, &voters);
    for mut batch in [snapshot_header_batch(0), named, snapshot_footer_batch(0)] {
        stamp(&mut batch, next, Epoch(0));
        next = BatchHeader::parse(&batch).expect("a batch").end_offset();
        content.extend(batch);
    }
    disk.put(&log_dir().join(BOOTSTRAP_SNAPSHOT_FILE), &content);
    disk
}

/// Builds a voter set record for `keys` with their initial addresses.
pub(crate) fn build_voters_record(keys: Vec<ReplicaKey>) -> LoggedVoters {
    let logged = |key: ReplicaKey| LoggedVoter {
        key,
        listeners: vec![VoterListener {
            name: CONTROLLER_LISTENER_NAME.to_owned(),
            endpoint: endpoint(key.id),
        }],
        versions: (0, 1),
    };
    LoggedVoters {
        voters: keys.into_iter().map(logged).collect(),
        ..Default::default()
    }
}

/// Recovers the log on an unused disk and returns its end offset.
///
/// # Errors
/// Fails if the log cannot be opened.
pub(crate) fn recover_log_end_offset(disk: SimDisk, scenario: &Scenario) -> Result<Offset, String> {
    let election = read_quorum_state(&disk, &log_dir()).map_err(|error| error.to_string())?;
    let epoch = election.unwrap_or_default().epoch;
    let opened = open_log(disk, log_config(scenario), epoch);
    opened
        .map(|opened| opened.log_end)
        .map_err(|error| error.to_string())
}

pub(crate) fn log_config(scenario: &Scenario) -> LogConfig {
    LogConfig {
        segment_bytes: scenario.segment_bytes,
        journal_bytes: scenario.journal_bytes(),
        group_bytes_max: scenario.group_bytes_max,
        // Clock jumps of up to a day must not make one replica expire a producer that the others
        // still track.
        producers: ProducerLimits {
            expiration_ms: PRODUCER_EXPIRATION_MS,
            ..ProducerLimits::default()
        },
        ..LogConfig::new(log_dir(), [7; 16])
    }
}

/// Returns a node's initial address, whose port is the node id.
pub(crate) fn endpoint(id: NodeId) -> Endpoint {
    let port = u16::try_from(id).expect("a small id");
    Endpoint {
        host: "sim".into(),
        port,
    }
}

/// Returns the ids of the scenario's voters.
pub(crate) fn voter_ids(scenario: &Scenario) -> Vec<NodeId> {
    (1..).take(scenario.voters).collect()
}

/// Returns the first `count` nodes as bootstrap servers, with the placeholder ids -2, -3, ... as in
/// Kafka.
fn bootstrap_servers(count: usize) -> Vec<Peer> {
    (0..count)
        .map(node_index_to_id)
        .map(|id| Peer {
            id: -1 - id,
            endpoint: endpoint(id),
        })
        .collect()
}

fn peers_by_dns_name(scenario: &Scenario, own: NodeId) -> Vec<Peer> {
    let mut servers = bootstrap_servers(scenario.nodes());
    servers.retain(|server| server.id != -1 - own);
    for server in &mut servers {
        server.endpoint.host = STABLE_DNS_HOST_NAME.into();
    }
    servers
}

/// Returns the initial voter set.
pub(crate) fn initial_voters(scenario: &Scenario) -> Vec<ReplicaKey> {
    let first_key = |id| NodeConfig::new(scenario, id, 0).replica;
    let ids = voter_ids(scenario).into_iter();
    match scenario.effective_format_mode() {
        FirstCommand::FixedVoters | FirstCommand::Start => ids.map(ReplicaKey::of).collect(),
        FirstCommand::Standalone => vec![first_key(1)],
        FirstCommand::InitialControllers => ids.map(first_key).collect(),
    }
}

/// A node's configured identity, voters and addresses.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig {
    pub(crate) replica: ReplicaKey,
    /// The voter ids in the node's configuration.
    pub(crate) voters: Vec<NodeId>,
    /// The node's advertised address.
    pub(crate) endpoint: Endpoint,
    /// The addresses of all nodes at the time this node read its configuration.
    pub(crate) addresses: Vec<Endpoint>,
    /// Whether the node uses the stable host names of all other nodes as bootstrap servers.
    pub(crate) uses_dns_bootstrap_servers: bool,
    /// The node's own list of bootstrap servers, which overrides the other choices.
    pub(crate) bootstrap_servers: Vec<Endpoint>,
    /// The hash of the quorum name, if one is configured.
    pub(crate) quorum_name_hash: Option<u64>,
}

impl NodeConfig {
    /// Creates the correct configuration for node `id` after `disks` disk replacements.
    pub(crate) fn new(scenario: &Scenario, id: NodeId, disks: u8) -> Self {
        let mut directory_id = [id.unsigned_abs() as u8; 16];
        directory_id[15] = disks;
        Self {
            replica: ReplicaKey {
                id,
                directory_id: DirectoryId(directory_id),
            },
            voters: match scenario.effective_format_mode() {
                FirstCommand::FixedVoters | FirstCommand::Start => voter_ids(scenario),
                FirstCommand::Standalone | FirstCommand::InitialControllers => Vec::new(),
            },
            endpoint: endpoint(id),
            addresses: Vec::new(),
            uses_dns_bootstrap_servers: false,
            bootstrap_servers: Vec::new(),
            quorum_name_hash: None,
        }
    }

    /// Returns the identity that a process with the start id `start` presents to its peers.
    pub(crate) fn process_identity(&self, start: u64) -> Introduction {
        Introduction {
            client_endpoint: None,
            replica: self.replica,
            start: start.max(1),
            voters: self.voters.clone(),
            endpoint: self.endpoint.clone(),
        }
    }
}

/// Returns the scenario's voters as a static voter set with their initial addresses.
pub(crate) fn static_voter_set(scenario: &Scenario) -> VoterSet {
    voter_set(&voter_ids(scenario), &[])
}

fn voter_set(ids: &[NodeId], addresses: &[Endpoint]) -> VoterSet {
    let address = |id: NodeId| addresses.get(usize::try_from(id - 1).ok()?).cloned();
    let voter = |id: NodeId| Voter {
        key: ReplicaKey::of(id),
        endpoint: address(id).unwrap_or_else(|| endpoint(id)),
    };
    VoterSet::new(ids.iter().copied().map(voter).collect())
}

pub(crate) fn raft_config(scenario: &Scenario, node_config: &NodeConfig, seed: u64) -> Config {
    Config {
        local: node_config.replica,
        voters: voter_set(&node_config.voters, &node_config.addresses),
        bootstrap: if !node_config.bootstrap_servers.is_empty() {
            let servers = (2..).zip(node_config.bootstrap_servers.iter().cloned());
            servers
                .map(|(at, endpoint)| Peer { id: -at, endpoint })
                .collect()
        } else if node_config.uses_dns_bootstrap_servers {
            peers_by_dns_name(scenario, node_config.replica.id)
        } else if scenario.bootstrap {
            bootstrap_servers(scenario.voters)
        } else {
            Vec::new()
        },
        local_endpoint: node_config.endpoint.clone(),
        election_timeout_ms: scenario.election_timeout_ms,
        fetch_timeout_ms: scenario.fetch_timeout_ms(),
        progress_timeout_ms: scenario.fetch_timeout_ms() * 3 / 2,
        election_backoff_max_ms: scenario.election_timeout_ms,
        request_timeout_ms: scenario.fetch_timeout_ms(),
        retry_backoff_ms: 20,
        retry_backoff_max_ms: scenario.election_timeout_ms,
        fetch_max_wait_ms: i32::try_from(scenario.election_timeout_ms / 2).unwrap_or(500),
        fetch_max_bytes: scenario.fetch_max_bytes,
        fetch_pipeline_depth: if scenario.mutant_needs_pipeline() {
            4
        } else {
            scenario.fetch_pipeline_depth
        },
        fetch_hw_linger_ms: scenario.fetch_hw_linger_ms,
        response_rate_min: TRANSFER_BYTES_PER_S_MIN,
        election_early_jitter_ms: 10,
        hand_over: scenario.hand_over.clone(),
        seed,
    }
}

/// Converts a zero-based node index to its node id.
pub(crate) fn node_index_to_id(node: usize) -> NodeId {
    NodeId::try_from(node).expect("few nodes") + 1
}

/// Creates the client service for node `id`.
pub(crate) fn client_service(
    scenario: &Scenario,
    id: NodeId,
    seed: u64,
    access_control: Option<Arc<Guard>>,
) -> ClientService {
    let identity = Identity {
        node_id: id,
        directory_id: DirectoryId([id.unsigned_abs() as u8; 16]),
        cluster_id: "simulated".to_owned(),
        cluster_id_strict: false,
        topic_name: TOPIC.to_owned(),
        topic_id: TOPIC_ID,
        listener_name: CONTROLLER_LISTENER_NAME.to_owned(),
        voters: static_voter_set(scenario),
    };
    let mut directory = Directory::new(id, Some(endpoint(id)));
    for other in (0..scenario.nodes()).map(node_index_to_id) {
        directory.learn(other, vec![(other, endpoint(other))]);
    }
    let rules = BatchRules {
        bytes_max: 1 << 20,
        for_kraft: false,
    };
    let defaults = ServiceOptions::with_rules(rules);
    // Simulated batches are small, so some processes get limits at which they count as bulk.
    let connection_allowance_bytes = match seed % 4 {
        0 => 32,
        _ => defaults.connection_allowance_bytes,
    };
    ClientService::start(
        Arc::new(identity),
        directory,
        ProducerIds::new(seed),
        ServiceOptions {
            access_control,
            connection_allowance_bytes,
            ..defaults
        },
    )
}

/// Creates the origin of a simulated client request on connection `number`.
pub(crate) fn client_request_origin(number: u64, api: ApiKey, version: i16, now: Now) -> Origin {
    Origin {
        connection: ConnectionId::of_number(number),
        slot: Slot::nowhere(api, version),
        version,
        frame_bytes: 0,
        received: now.instant,
    }
}
