//! Leader discovery with blocking Metadata requests.

use super::session::Topic;
use crate::measure::Outcome;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::NodeId;
use quorate_security::ClientSecurity;
use quorate_wire::metadata::{MetadataRequest, MetadataResponse, MetadataTopicRequest};
use quorate_wire::{ApiRequest, ApiResponse};
use std::thread;
use std::time::{Duration, Instant};

/// The maximum time to wait for the quorum to elect a leader.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(20);

const WARN_AFTER: Duration = Duration::from_secs(2);
/// The delay before the servers are asked for the leader again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The maximum time to wait for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection details of the leader that receives the load.
pub(crate) struct Leader {
    pub(crate) id: NodeId,
    /// The address of the leader's client listener, as `HOST:PORT`.
    pub(crate) address: String,
    pub(crate) topic: Topic,
    /// The TLS and authentication settings for connections to the leader.
    pub(crate) security: ClientSecurity,
}

impl Leader {
    /// Returns the leader's position among voters whose IDs count from 1.
    pub(crate) fn voter_index(&self) -> usize {
        self.id as usize - 1
    }
}

/// Polls `servers` until one of them reports the leader of `topic`, or a timeout expires.
pub(crate) fn find(servers: &[String], topic: &str) -> Outcome<Leader> {
    find_with_security(servers, topic, &ClientSecurity::default())
}

/// Works like [`find`], with TLS or a login.
pub(crate) fn find_with_security(
    servers: &[String],
    topic: &str,
    security: &ClientSecurity,
) -> Outcome<Leader> {
    for server in servers {
        split_address(server)?;
    }
    let start = Instant::now();
    let mut has_warned = false;
    loop {
        let errors = match query_all_servers(servers, topic, security) {
            Ok(leader) => return Ok(leader),
            Err(errors) => errors.join("; "),
        };
        if start.elapsed() >= DISCOVERY_TIMEOUT {
            return Err(format!(
                "no leader found: {errors}. List all voters, and check that most run"
            )
            .into());
        }
        if start.elapsed() >= WARN_AFTER && !std::mem::replace(&mut has_warned, true) {
            eprintln!("{errors}. Trying again for up to {DISCOVERY_TIMEOUT:?}");
        }
        thread::sleep(RETRY_PAUSE);
    }
}

/// Asks all servers at once, so that one that hangs causes no delay. Returns the first leader that
/// any of them names, or else the error of each.
fn query_all_servers(
    servers: &[String],
    topic: &str,
    security: &ClientSecurity,
) -> Result<Leader, Vec<String>> {
    let (sender, responses) = std::sync::mpsc::channel();
    for server in servers {
        let server = server.clone();
        let topic = topic.to_owned();
        let sender = sender.clone();
        let security = security.clone();
        thread::spawn(move || {
            let leader = fetch_metadata(&server, &topic, &security)
                .and_then(|response| parse_leader(&response, &topic, &security));
            let _ = sender.send(leader.map_err(|error| format!("{server}: {error}")));
        });
    }
    drop(sender);
    let mut errors = Vec::new();
    let leader = responses
        .iter()
        .find_map(|response| response.map_err(|error| errors.push(error)).ok());
    leader.ok_or(errors)
}

/// Asks the voter `id` at `server` for the leader. Returns its epoch if it names itself.
pub(crate) fn epoch_if_leader(server: &str, id: NodeId, topic: &str) -> Outcome<Option<u64>> {
    let response = fetch_metadata(server, topic, &ClientSecurity::default())?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let led = partitions.find(|partition| partition.leader_id == id);
    Ok(led.and_then(|partition| partition.leader_epoch.0.try_into().ok()))
}

/// Splits `HOST:PORT`, and removes the brackets of an IPv6 address.
pub(crate) fn split_address(address: &str) -> Outcome<(&str, u16)> {
    let parts = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    Ok(parts.ok_or_else(|| format!("{address} is no HOST:PORT"))?)
}

pub(crate) fn connect(server: &str, security: &ClientSecurity) -> Outcome<BlockingClient> {
    let (host, port) = split_address(server)?;
    let client = BlockingClient::connect(host, port, "quorate-bench", RESPONSE_TIMEOUT, security);
    Ok(client?)
}

fn fetch_metadata(
    server: &str,
    topic: &str,
    security: &ClientSecurity,
) -> Outcome<MetadataResponse> {
    let mut client = connect(server, security)?;
    let request = MetadataRequest {
        topics: Some(vec![MetadataTopicRequest {
            name: Some(topic.to_owned()),
            ..MetadataTopicRequest::default()
        }]),
        ..MetadataRequest::default()
    };
    match client.ask(&ApiRequest::from(request))? {
        ApiResponse::Metadata(response) => Ok(response),
        _ => Err("the response belongs to another API".into()),
    }
}

fn parse_leader(
    response: &MetadataResponse,
    topic: &str,
    security: &ClientSecurity,
) -> Outcome<Leader> {
    let found = response
        .topics
        .iter()
        .find(|found| found.name.as_deref() == Some(topic));
    let found = found.ok_or("the response does not contain the topic")?;
    let partition = found.partitions.first();
    let partition =
        partition.ok_or_else(|| format!("topic {topic}: error {}", found.error_code))?;
    let leader = response
        .brokers
        .iter()
        .find(|broker| broker.node_id == partition.leader_id);
    let leader = leader.ok_or("no leader is known at the moment")?;
    Ok(Leader {
        id: leader.node_id,
        address: if leader.host.contains(':') {
            format!("[{}]:{}", leader.host, leader.port)
        } else {
            format!("{}:{}", leader.host, leader.port)
        },
        topic: Topic {
            name: topic.to_owned(),
            id: found.topic_id,
        },
        security: security.clone(),
    })
}
