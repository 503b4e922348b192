//! A gRPC load generator for etcd's Put call, built on the `h2` crate.
//!
//! It runs on one epoll thread and uses as many connections as the other load generators. It
//! competes with the members for CPU time, so its own cost affects the results.

use crate::measure::tasks::{self, block_on, retry};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Method, Request, Version};
use prost::Message;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::spawn_local;
use tokio::time::timeout;

pub(crate) const PUT_PATH: &str = "/etcdserverpb.KV/Put";
const STATUS_PATH: &str = "/etcdserverpb.Maintenance/Status";
const MOVE_LEADER_PATH: &str = "/etcdserverpb.Maintenance/MoveLeader";

/// The size of the compression flag and the length that precede each gRPC message.
pub(crate) const FRAME_HEADER_BYTES: usize = 5;

/// The number of keys that each client cycles through.
const KEYS_PER_CLIENT: usize = 10_000;

/// The maximum time to wait for a leader election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum time to wait for the status of one member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Message)]
pub(crate) struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

#[derive(Message)]
pub(crate) struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    pub(crate) revision: i64,
}

#[derive(Message)]
struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    target_id: u64,
}

/// The fields that the benchmark reads from a Put or Status response.
#[derive(Message)]
struct Response {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// The leader's member ID. Only Status responses set it.
    #[prost(uint64, tag = "4")]
    leader: u64,
    /// The member's commit index. Only Status responses set it.
    #[prost(uint64, tag = "5")]
    raft_index: u64,
    /// The member's Raft term. Only Status responses set it.
    #[prost(uint64, tag = "6")]
    raft_term: u64,
}

impl Response {
    /// Returns whether this is the Status response of the leader.
    fn is_from_leader(&self) -> bool {
        let header = self.header.as_ref();
        self.leader != 0 && header.is_some_and(|own| own.member_id == self.leader)
    }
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
    connection: SendRequest<Bytes>,
    index: usize,
    put_count: usize,
    value: Bytes,
}

impl Writer {
    async fn put(&mut self) -> Outcome<()> {
        let request = PutRequest {
            key: format!("{}-{}", self.index, self.put_count % KEYS_PER_CLIENT).into(),
            value: self.value.clone(),
        };
        self.put_count += 1;
        put(&self.connection, &request).await.map(drop)
    }
}

pub(crate) async fn connect_to_leader(
    endpoints: &[String],
    plan: &Plan,
) -> Outcome<Vec<SendRequest<Bytes>>> {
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
        if status(endpoint).await?.is_from_leader() {
            return Ok(endpoint);
        }
    }
    Err("etcd has no leader".into())
}

/// Returns the term of the member at `endpoint`, if that member is the leader.
pub(crate) fn term_if_leader(endpoint: &str) -> Outcome<Option<u64>> {
    let status = blocking_status(endpoint)?;
    Ok(status.is_from_leader().then_some(status.raft_term))
}

/// Returns the term and the commit index of the member at `endpoint`.
pub(crate) fn term_and_index(endpoint: &str) -> Outcome<(u64, u64)> {
    blocking_status(endpoint).map(|status| (status.raft_term, status.raft_index))
}

/// Transfers the leadership between the members at two endpoints.
pub(crate) fn move_leader(leader: &str, successor: &str) -> Outcome<()> {
    let header = blocking_status(successor)?.header;
    let target_id = header.ok_or("the status has no header")?.member_id;
    let request = MoveLeaderRequest { target_id };
    let call = async { call_unary(&connect(leader).await?, MOVE_LEADER_PATH, &request).await };
    block_on(async { timeout(ELECTION_TIMEOUT, call).await? })
}

fn blocking_status(endpoint: &str) -> Outcome<Response> {
    block_on(async { timeout(STATUS_TIMEOUT, status(endpoint)).await? })
}

async fn status(endpoint: &str) -> Outcome<Response> {
    call_unary(&connect(endpoint).await?, STATUS_PATH, &()).await
}

/// A connection to one member, which need not be the leader.
pub(crate) struct PutConnection(SendRequest<Bytes>);

impl PutConnection {
    pub(crate) async fn open(endpoint: &str) -> Outcome<Self> {
        connect(endpoint).await.map(Self)
    }

    /// Writes a key, and returns its new revision.
    pub(crate) async fn put(&self, key: &Bytes, value: &Bytes) -> Outcome<i64> {
        let request = PutRequest {
            key: key.clone(),
            value: value.clone(),
        };
        put(&self.0, &request).await
    }
}

async fn put(connection: &SendRequest<Bytes>, request: &PutRequest) -> Outcome<i64> {
    let response: Response = call_unary(connection, PUT_PATH, request).await?;
    let header = response.header.filter(|header| header.revision != 0);
    Ok(header
        .ok_or("the response to a put has no revision")?
        .revision)
}

pub(crate) async fn connect(endpoint: &str) -> Outcome<SendRequest<Bytes>> {
    let stream = TcpStream::connect(endpoint).await?;
    stream.set_nodelay(true)?;
    // With the default window, `h2` takes a thousand small responses at once for an attack.
    let (requests, connection) = h2::client::Builder::new()
        .initial_connection_window_size(16 << 20)
        .handshake(stream)
        .await?;
    spawn_local(async move {
        // A connection error also fails every request, so it is reported there.
        let _ = connection.await;
    });
    Ok(requests)
}

/// Starts a gRPC call to `path` with its first message, and waits for the response's headers.
pub(crate) async fn start_call(
    connection: &SendRequest<Bytes>,
    path: &str,
    message: &impl Message,
    is_last_message: bool,
) -> Outcome<(SendStream<Bytes>, RecvStream)> {
    let request = Request::builder()
        .method(Method::POST)
        .version(Version::HTTP_2)
        .uri(format!("http://etcd{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())?;
    let mut connection = connection.clone().ready().await?;
    let (response, mut body) = connection.send_request(request, false)?;
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_BYTES + message.encoded_len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.encoded_len())?);
    message.encode(&mut framed)?;
    body.send_data(framed.freeze(), is_last_message)?;
    let response = response.await?;
    check_status(response.headers())?;
    Ok((body, response.into_body()))
}

/// Makes a unary gRPC call to `path` and decodes the response.
pub(crate) async fn call_unary<R: Message + Default>(
    connection: &SendRequest<Bytes>,
    path: &str,
    message: &impl Message,
) -> Outcome<R> {
    let (_requests, mut stream) = start_call(connection, path, message, true).await?;
    let mut answer = BytesMut::new();
    while let Some(data) = stream.data().await {
        let data = data?;
        stream.flow_control().release_capacity(data.len())?;
        answer.extend_from_slice(&data);
    }
    if let Some(trailers) = stream.trailers().await? {
        check_status(&trailers)?;
    }
    Ok(R::decode(
        answer.get(FRAME_HEADER_BYTES..).unwrap_or_default(),
    )?)
}

/// Returns an error if `headers` contain a nonzero gRPC status. The status is in the trailers, or
/// in the headers if the response has no body.
fn check_status(headers: &HeaderMap) -> Outcome<()> {
    match headers.get("grpc-status") {
        Some(status) if status != "0" => {
            let message = headers.get("grpc-message").map(|text| text.as_bytes());
            let message = String::from_utf8_lossy(message.unwrap_or_default());
            Err(format!("gRPC status {}: {message}", status.to_str()?).into())
        }
        _ => Ok(()),
    }
}
