//! A gRPC load generator for etcd's Put call, built on the `h2` crate.
//!
//! It runs on one epoll thread and uses as many connections as the other load generators. It
//! competes with the members for CPU time, so its own cost affects the results.

use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderMap, Method, Request, Version};
use prost::Message;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use std::cell::RefCell;
use std::error::Error;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::io::unix::AsyncFd;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;

pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

/// The number of keys that each client cycles through.
const KEYS: usize = 10_000;

/// The maximum time to wait for a leader election or for outstanding puts.
const TIMEOUT: Duration = Duration::from_secs(30);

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

/// The fields that the benchmark reads from a Put or Status response.
#[derive(Message)]
struct Response {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// The leader's member ID. Only Status responses set it.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// The state shared by all client tasks of a run.
struct Run {
    connections: Vec<SendRequest<Bytes>>,
    value: Bytes,
    measured: std::ops::Range<Instant>,
    latencies: RefCell<Latencies>,
}

/// Blocks until one of the members is the leader. Fails if there is still no leader after
/// `TIMEOUT`.
pub(crate) fn wait_for_leader(endpoints: &[String]) -> Outcome<()> {
    let end = Instant::now() + TIMEOUT;
    loop {
        match block_on(leader(endpoints)) {
            Ok(_) => return Ok(()),
            Err(error) if Instant::now() > end => return Err(format!("etcd: {error}").into()),
            Err(_) => thread::sleep(Duration::from_millis(200)),
        }
    }
}

/// Runs `plan` against the etcd leader and returns the put latencies.
pub(crate) fn run(endpoints: &[String], plan: &Plan) -> Outcome<Latencies> {
    block_on(async {
        let connections = connect_to_leader(endpoints, plan).await?;
        let begin = Instant::now();
        let start = begin + plan.warm_up;
        let run = Rc::new(Run {
            connections,
            value: vec![b'v'; plan.record_size].into(),
            measured: start..start + plan.duration,
            latencies: RefCell::new(Latencies::new()),
        });
        match plan.rate {
            None => closed_loop(&run, plan.clients).await?,
            Some(rate) => open_loop(&run, plan.clients, begin, rate).await?,
        }
        let run = Rc::into_inner(run).ok_or("a commit is still in flight")?;
        Ok(run.latencies.into_inner())
    })
}

pub(crate) async fn connect_to_leader(
    endpoints: &[String],
    plan: &Plan,
) -> Outcome<Vec<SendRequest<Bytes>>> {
    let leader = leader(endpoints).await?;
    let mut connections = Vec::new();
    for _ in 0..plan.clients.min(plan.connections) {
        connections.push(connect(leader).await?);
    }
    Ok(connections)
}

async fn closed_loop(run: &Rc<Run>, clients: usize) -> Outcome<()> {
    let clients = (0..clients).map(|client| {
        let run = Rc::clone(run);
        spawn_local(async move {
            let mut number = 0;
            while Instant::now() < run.measured.end {
                run.commit(client, number, Instant::now()).await?;
                number += 1;
            }
            Ok::<_, Box<dyn Error>>(())
        })
    });
    for client in clients.collect::<Vec<_>>() {
        client.await??;
    }
    Ok(())
}

async fn open_loop(run: &Rc<Run>, clients: usize, begin: Instant, rate: f64) -> Outcome<()> {
    let free = Arc::new(Semaphore::new(clients));
    let timer = Timer::new()?;
    for number in 0.. {
        let due = begin + Duration::from_secs_f64(number as f64 / rate);
        if due >= run.measured.end {
            break;
        }
        timer.wait_until(due).await?;
        let client = Arc::clone(&free)
            .acquire_owned()
            .await
            .map_err(|_| "a put has failed")?;
        let run = Rc::clone(run);
        spawn_local(async move {
            let committed = run.commit(number % clients, number / clients, due).await;
            drop(run);
            // A failed put closes the semaphore, which ends the run with an error.
            match committed {
                Ok(()) => drop(client),
                Err(error) => {
                    eprintln!("etcd: {error}");
                    client.semaphore().close();
                }
            }
        });
    }
    let all = tokio::time::timeout(TIMEOUT, free.acquire_many(clients as u32));
    let _all = all
        .await
        .map_err(|_| "etcd did not respond to every put")??;
    Ok(())
}

impl Run {
    /// Sends one Put and records its latency from `start`, unless `start` is outside the
    /// measurement interval.
    async fn commit(&self, client: usize, number: usize, start: Instant) -> Outcome<()> {
        let connection = &self.connections[client % self.connections.len()];
        let put = PutRequest {
            key: format!("{client}-{}", number % KEYS).into(),
            value: self.value.clone(),
        };
        let response: Response = ask(connection, PUT, &put).await?;
        let revision = response.header.map_or(0, |header| header.revision);
        if revision == 0 {
            return Err("the response to a put has no revision".into());
        }
        if self.measured.contains(&start) {
            self.latencies.borrow_mut().record(start.elapsed());
        }
        Ok(())
    }
}

/// Returns the endpoint of the current leader.
pub(crate) async fn leader(endpoints: &[String]) -> Outcome<&str> {
    for endpoint in endpoints {
        let status: Response = ask(&connect(endpoint).await?, STATUS, &()).await?;
        if status.leader != 0
            && status
                .header
                .is_some_and(|own| own.member_id == status.leader)
        {
            return Ok(endpoint);
        }
    }
    Err("etcd has no leader".into())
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

/// Makes a unary gRPC call to `path` and decodes the response.
pub(crate) async fn ask<R: Message + Default>(
    connection: &SendRequest<Bytes>,
    path: &str,
    message: &impl Message,
) -> Outcome<R> {
    let request = Request::builder()
        .method(Method::POST)
        .version(Version::HTTP_2)
        .uri(format!("http://etcd{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(())?;
    let mut connection = connection.clone().ready().await?;
    let (response, mut body) = connection.send_request(request, false)?;
    // A gRPC frame starts with a compression flag and the message length.
    let mut framed = BytesMut::with_capacity(5 + message.encoded_len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.encoded_len())?);
    message.encode(&mut framed)?;
    body.send_data(framed.freeze(), true)?;
    let response = response.await?;
    check(response.headers())?;
    let mut stream = response.into_body();
    let mut answer = BytesMut::new();
    while let Some(data) = stream.data().await {
        let data = data?;
        stream.flow_control().release_capacity(data.len())?;
        answer.extend_from_slice(&data);
    }
    if let Some(trailers) = stream.trailers().await? {
        check(&trailers)?;
    }
    Ok(R::decode(answer.get(5..).unwrap_or_default())?)
}

/// Returns an error if `headers` contain a nonzero gRPC status. The status is in the trailers, or
/// in the headers if the response has no body.
fn check(headers: &HeaderMap) -> Outcome<()> {
    match headers.get("grpc-status") {
        Some(status) if status != "0" => {
            let message = headers.get("grpc-message").map(|text| text.as_bytes());
            let message = String::from_utf8_lossy(message.unwrap_or_default());
            Err(format!("gRPC status {}: {message}", status.to_str()?).into())
        }
        _ => Ok(()),
    }
}

/// A high-resolution timer based on timerfd. Tokio's timers have only millisecond resolution.
struct Timer(AsyncFd<OwnedFd>);

impl Timer {
    #[expect(
        deprecated,
        reason = "its successor is unsafe, for files that are not owned"
    )]
    fn new() -> Outcome<Timer> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        Ok(Timer(AsyncFd::new(timer)?))
    }

    async fn wait_until(&self, due: Instant) -> Outcome<()> {
        let left = due.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        let zero = Timespec::default();
        let it_value = Timespec::try_from(left)?;
        let once = Itimerspec {
            it_interval: zero,
            it_value,
        };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::empty(), &once)?;
        // Rearming the timer clears its expiration count, so the descriptor need not be read.
        self.0.readable().await?.clear_ready();
        Ok(())
    }
}
