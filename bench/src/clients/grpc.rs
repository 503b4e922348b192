//! A gRPC load generator for etcd's Put call, with the client of `quorate-etcd`.
//!
//! It runs on one epoll thread and uses as many connections as the other load generators. It
//! competes with the members for CPU time, so its own cost affects the results.

use super::etcd_link::member_id;
use crate::measure::tasks::{self, block_on, retry};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_etcd::api::messages::{Done, Empty, MoveLeaderRequest, PutRequest, StatusResponse};
use quorate_etcd::transfer::client::Client;
use std::time::Duration;
use tokio::time::timeout;

/// The number of keys that each client cycles through.
const KEYS_PER_CLIENT: usize = 10_000;

/// The maximum time to wait for a leader election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum time to wait for the status of one member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

fn is_from_leader(status: &StatusResponse) -> bool {
    status.leader != 0 && status.leader == member_id(status)
}

/// Blocks until one of the members is the leader. Fails if there is still no leader after
/// `ELECTION_TIMEOUT`.
pub(crate) fn wait_for_leader(endpoints: &[String]) -> Outcome<()> {
    let find = || block_on(find_leader(endpoints)).map(drop);
    Ok(retry(ELECTION_TIMEOUT, Duration::from_millis(200), find)
        .map_err(|error| format!("etcd: {error}"))?)
}

/// Runs `plan` against the etcd leader and returns the put latencies.
pub(crate) fn run(endpoints: &[String], plan: &Plan) -> Outcome<Latencies> {
    block_on(async {
        let connections = connect_to_leader(endpoints, plan).await?;
        let value = Bytes::from(vec![b'v'; plan.record_size]);
        let writers = (0..plan.clients).map(|index| Writer {
            connection: connections[index % connections.len()].clone(),
            index,
            put_count: 0,
            value: value.clone(),
        });
        let (latencies, _) = tasks::run(plan, writers.collect(), Writer::put).await?;
        Ok(latencies)
    })
}

/// A client that cycles through its own keys.
struct Writer {
    connection: Client,
    index: usize,
    put_count: usize,
    value: Bytes,
}

impl Writer {
    async fn put(&mut self) -> Outcome<()> {
        let key = format!("{}-{}", self.index, self.put_count % KEYS_PER_CLIENT);
        self.put_count += 1;
        put(&self.connection, key.into(), self.value.clone()).await?;
        Ok(())
    }
}

pub(crate) async fn connect_to_leader(endpoints: &[String], plan: &Plan) -> Outcome<Vec<Client>> {
    let leader = find_leader(endpoints).await?;
    let mut connections = Vec::new();
    for _ in 0..plan.clients.min(plan.connections) {
        connections.push(connect(leader).await?);
    }
    Ok(connections)
}

/// Returns the endpoint of the current leader.
pub(crate) async fn find_leader(endpoints: &[String]) -> Outcome<&str> {
    for endpoint in endpoints {
        if is_from_leader(&status(endpoint).await?) {
            return Ok(endpoint);
        }
    }
    Err("etcd has no leader".into())
}

/// Returns the term of the member at `endpoint`, if that member is the leader.
pub(crate) fn term_if_leader(endpoint: &str) -> Outcome<Option<u64>> {
    let status = block_on(status(endpoint))?;
    Ok(is_from_leader(&status).then_some(status.raft_term))
}

/// Returns the term and the commit index of the member at `endpoint`.
pub(crate) fn term_and_index(endpoint: &str) -> Outcome<(u64, u64)> {
    block_on(status(endpoint)).map(|status| (status.raft_term, status.raft_index))
}

/// Transfers the leadership between the members at two endpoints.
pub(crate) fn move_leader(leader: &str, successor: &str) -> Outcome<()> {
    let target_id = member_id(&block_on(status(successor))?);
    let request = MoveLeaderRequest { target_id };
    block_on(async {
        let client = connect(leader).await?;
        let call = client.call::<Done>("Maintenance/MoveLeader", &request);
        timeout(ELECTION_TIMEOUT, call).await??;
        Ok(())
    })
}

async fn status(endpoint: &str) -> Outcome<StatusResponse> {
    let call = async {
        let client = connect(endpoint).await?;
        Outcome::Ok(client.call("Maintenance/Status", &Empty {}).await?)
    };
    timeout(STATUS_TIMEOUT, call).await?
}

/// A connection to one member, which need not be the leader.
pub(crate) struct PutConnection(Client);

impl PutConnection {
    pub(crate) async fn open(endpoint: &str) -> Outcome<Self> {
        connect(endpoint).await.map(Self)
    }

    /// Writes a key, and returns its new revision.
    pub(crate) async fn put(&self, key: &Bytes, value: &Bytes) -> Outcome<i64> {
        put(&self.0, key.clone(), value.clone()).await
    }
}

/// Writes a key, and returns its new revision.
pub(crate) async fn put(client: &Client, key: Bytes, value: Bytes) -> Outcome<i64> {
    let request = PutRequest {
        key,
        value,
        ..PutRequest::default()
    };
    let response: Done = client.call("KV/Put", &request).await?;
    let header = response.header.filter(|header| header.revision != 0);
    Ok(header
        .ok_or("the response to a put has no revision")?
        .revision)
}

/// Connects to the member at `HOST:PORT`, without TLS.
pub(crate) async fn connect(endpoint: &str) -> Outcome<Client> {
    Ok(Client::connect(endpoint, &Default::default()).await?)
}
