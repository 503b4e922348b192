//! Drives all benchmark clients from one thread, over a few connections on one ring.
//!
//! A load can follow a change of the leader. It then sends its open commits again, and their
//! latency includes the election.

use super::leader::{self, Leader, split_address};
use super::session::{ProduceAck, ResponseError, Session};
use crate::measure::machine::new_ring;
use crate::measure::pacing::Schedule;
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BatchBuilder, NewRecord};
use quorate_raft::ErrorCode;
use quorate_ring::{Completion, CompletionKind, Ring, Wait};
use quorate_security::Channel;
use rustix::thread::set_current_timer_slack;
use std::error::Error;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::num::NonZeroU64;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The size of each connection's receive buffer.
const RECEIVE_BYTES: usize = 64 << 10;

/// The maximum time without any I/O completion before the run fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The silence after which a load that follows elections looks for another leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
const RING_ENTRIES: u32 = 64;
const RECONNECT_PAUSE: Duration = Duration::from_millis(10);

type FindLeader<'a> = &'a dyn Fn() -> Outcome<Leader>;

struct Connection {
    socket: Arc<OwnedFd>,
    channel: Channel,
    session: Session,
    is_sending: bool,
    /// The number of bytes of the current output buffer that have been sent.
    sent_bytes: usize,
}

struct Generator<'a> {
    plan: &'a Plan,
    ring: Ring,
    connections: Vec<Connection>,
    /// The start time of each client's outstanding request, or `None` if the client is idle.
    start_times: Vec<Option<Instant>>,
    schedule: Schedule,
    /// The clients of an open loop that have no request in flight.
    idle_clients: Vec<usize>,
    /// The callback for each commit, including those of the warm-up.
    on_commit: &'a mut dyn FnMut(Commit),
    last_commit_at: Instant,
}

/// The offset and timing of one commit, as observed by the client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub(crate) base_offset: i64,
    /// The time at which the commit started, or was scheduled to start in an open loop.
    pub(crate) start: Instant,
    pub(crate) latency: Duration,
    /// Whether the commit started within the measurement interval, and not in the warm-up.
    pub(crate) is_measured: bool,
}

/// Runs `plan` against the leader and returns the latencies of the commits started after the
/// warm-up.
pub(crate) fn run(leader: &Leader, plan: &Plan) -> Outcome<Latencies> {
    Ok(to_latencies(&collect_commits(leader, plan)?))
}

/// Runs `plan` again and again while `condition` holds, and returns all its latencies.
pub(crate) fn repeat_while(
    leader: &Leader,
    plan: &Plan,
    condition: &dyn Fn() -> bool,
) -> Outcome<Latencies> {
    let mut latencies = Latencies::default();
    while condition() {
        latencies.merge(&run(leader, plan)?);
    }
    Ok(latencies)
}

pub(crate) fn to_latencies(commits: &[Commit]) -> Latencies {
    commits.iter().map(|commit| commit.latency).collect()
}

/// Runs `plan` on the leader of `topic` among `servers`, and follows the leader if it changes.
pub(crate) fn run_on_servers(servers: &[String], topic: &str, plan: &Plan) -> Outcome<Latencies> {
    run_through_elections(&|| leader::find(servers, topic), plan)
}

/// Works like [`run`], but calls `find` again whenever the leader is lost.
pub(crate) fn run_through_elections(find: FindLeader<'_>, plan: &Plan) -> Outcome<Latencies> {
    let mut commits = Vec::new();
    stream_commits(find, plan, &mut |commit| commits.push(commit))?;
    Ok(to_latencies(&check_and_drop_warm_up(commits)?))
}

/// Runs `plan` through any elections, and reports each commit, including those of the warm-up.
pub(crate) fn stream_commits(
    find: FindLeader<'_>,
    plan: &Plan,
    on_commit: &mut dyn FnMut(Commit),
) -> Outcome<()> {
    let mut leader = find()?;
    let mut load = Generator::new(plan, on_commit)?;
    let mut reported_at = None;
    loop {
        match load.run(&leader, LEADER_TIMEOUT) {
            Err(error)
                if is_leader_lost(&*error) && load.last_commit_at.elapsed() < STALL_TIMEOUT =>
            {
                if reported_at.replace(load.last_commit_at) != Some(load.last_commit_at) {
                    eprintln!("{}: {error}. Looking for the leader again", leader.address);
                }
            }
            outcome => return Ok(outcome.map_err(|error| format!("{}: {error}", leader.address))?),
        }
        // A new ring drops the completions of the old connections.
        load.ring = new_ring(RING_ENTRIES)?;
        std::thread::sleep(RECONNECT_PAUSE);
        leader = find()?;
    }
}

fn is_leader_lost(error: &(dyn Error + 'static)) -> bool {
    const CODES: [ErrorCode; 4] = [
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::LEADER_NOT_AVAILABLE,
        ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorCode::REQUEST_TIMED_OUT,
    ];
    match error.downcast_ref() {
        Some(ResponseError::Refused(code)) => CODES.contains(code),
        _ => error.is::<io::Error>(),
    }
}

/// Runs `plan` against the leader and returns every commit started after the warm-up, sorted by
/// offset.
pub(crate) fn collect_commits(leader: &Leader, plan: &Plan) -> Outcome<Vec<Commit>> {
    let mut commits = Vec::new();
    Generator::new(plan, &mut |commit| commits.push(commit))?.run(leader, STALL_TIMEOUT)?;
    check_and_drop_warm_up(commits)
}

/// Builds a batch of one record whose value has `record_size` bytes.
pub(crate) fn build_batch(key: Option<&[u8]>, record_size: usize) -> Outcome<Vec<u8>> {
    let now = unix_ms();
    let value: Vec<u8> = (0..record_size).map(|at| at as u8).collect();
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key,
        ..NewRecord::value(now, &value)
    });
    Ok(builder.build())
}

fn connect(leader: &Leader, batch: &Bytes) -> Outcome<Connection> {
    let (host, port) = split_address(&leader.address)?;
    let mut stream = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in (host, port).to_socket_addrs()? {
        stream =
            stream.or_else(|_: io::Error| TcpStream::connect_timeout(&address, LEADER_TIMEOUT));
    }
    let stream = stream?;
    stream.set_nodelay(true)?;
    let session = Session::new(&leader.topic, batch.clone()).with_login(&leader.security);
    let channel = leader.security.channel(host);
    Ok(Connection {
        socket: Arc::new(stream.into()),
        channel: channel?,
        session,
        is_sending: false,
        sent_bytes: 0,
    })
}

/// Returns the measured `commits`, sorted by offset. Fails if any two have the same offset.
fn check_and_drop_warm_up(mut commits: Vec<Commit>) -> Outcome<Vec<Commit>> {
    commits.sort_unstable_by_key(|commit| commit.base_offset);
    let mut pairs = commits.windows(2);
    if let Some(pair) = pairs.find(|pair| pair[0].base_offset == pair[1].base_offset) {
        return Err(format!("two commits got offset {}", pair[0].base_offset).into());
    }
    commits.retain(|commit| commit.is_measured);
    Ok(commits)
}

impl<'a> Generator<'a> {
    fn new(plan: &'a Plan, on_commit: &'a mut dyn FnMut(Commit)) -> Outcome<Self> {
        // The default timer slack would start scheduled commits up to 50 us late.
        set_current_timer_slack(NonZeroU64::new(1))?;
        Ok(Generator {
            plan,
            ring: new_ring(RING_ENTRIES)?,
            connections: Vec::new(),
            start_times: vec![None; plan.clients],
            schedule: Schedule::start(plan),
            idle_clients: Vec::new(),
            on_commit,
            last_commit_at: Instant::now(),
        })
    }

    /// Connects to `leader`, and runs the rest of the plan unless it is silent for `silence_max`.
    fn run(&mut self, leader: &Leader, silence_max: Duration) -> Outcome<()> {
        let plan = self.plan;
        let batch = Bytes::from(build_batch(plan.key, plan.record_size)?);
        let connections = (0..plan.clients.min(plan.connections)).map(|_| connect(leader, &batch));
        self.connections = connections.collect::<Result<_, _>>()?;
        // Each client becomes idle again when its new connection is ready.
        self.idle_clients.clear();
        for index in 0..self.connections.len() {
            self.receive(index, Vec::with_capacity(RECEIVE_BYTES));
            self.send(index);
        }
        let mut done = Vec::new();
        let mut last_completion = Instant::now();
        while !self.is_finished() {
            let timeout = Some(self.start_due_commits()?.min(silence_max / 30));
            let wait = if plan.spin_time.is_zero() {
                Wait::Until { timeout }
            } else {
                Wait::Spin {
                    for_: plan.spin_time,
                    timeout,
                }
            };
            self.ring.turn(wait, &mut done)?;
            let now = Instant::now();
            if !done.is_empty() {
                last_completion = now;
            } else if now - last_completion >= silence_max + self.plan.commit_interval() {
                return Err(io::Error::other(format!("no response for {silence_max:?}")).into());
            }
            for completion in done.drain(..) {
                self.on_completion(completion, now)?;
            }
        }
        Ok(())
    }

    /// Returns whether the measurement interval has ended and every request has received its
    /// response.
    fn is_finished(&self) -> bool {
        self.schedule.has_ended(Instant::now()) && self.start_times.iter().all(Option::is_none)
    }

    /// Starts the open-loop commits that are due, and returns how long the caller may sleep.
    fn start_due_commits(&mut self) -> Outcome<Duration> {
        while let Some(&client) = self.idle_clients.last()
            && let Some(start) = self.schedule.take_due_commit(Instant::now())
        {
            self.idle_clients.pop();
            self.produce(client, start)?;
        }
        if self.plan.rate.is_some() {
            (0..self.connections.len()).for_each(|index| self.send(index));
        }
        let pause = self
            .schedule
            .sleep_time()
            .filter(|_| !self.idle_clients.is_empty());
        Ok(pause.unwrap_or(STALL_TIMEOUT))
    }

    fn receive(&mut self, index: usize, buf: Vec<u8>) {
        self.ring
            .recv(&self.connections[index].socket, buf, index as u64);
    }

    /// Sends the pending output of connection `index`, unless a send is already in flight.
    fn send(&mut self, index: usize) {
        let connection = &mut self.connections[index];
        if connection.is_sending {
            return;
        }
        if let Some(output) = connection.channel.take_output(&mut connection.session) {
            connection.is_sending = true;
            connection.sent_bytes = 0;
            self.ring
                .send_quietly(&connection.socket, output, index as u64);
        }
    }

    fn on_completion(&mut self, done: Completion, now: Instant) -> Outcome<()> {
        let index = done.user as usize;
        match done.kind {
            CompletionKind::Received { mut buf, result } => {
                if result? == 0 {
                    return Err(io::Error::other("the server closed the connection").into());
                }
                self.on_bytes(index, &buf, now)?;
                buf.clear();
                self.receive(index, buf);
            }
            CompletionKind::Sent { buf, result } => {
                let connection = &mut self.connections[index];
                connection.sent_bytes += result?;
                if connection.sent_bytes < buf.len() {
                    let socket = &connection.socket;
                    let from = connection.sent_bytes;
                    self.ring.send(socket, buf, from, index as u64);
                    return Ok(());
                }
                connection.is_sending = false;
                connection.channel.recycle(buf, &mut connection.session);
            }
            other => panic!("never asked for: {other:?}"),
        }
        self.send(index);
        Ok(())
    }

    fn on_bytes(&mut self, index: usize, bytes: &[u8], now: Instant) -> Outcome<()> {
        let was_ready = self.connections[index].session.is_ready();
        let connection = &mut self.connections[index];
        connection
            .channel
            .received(bytes, &mut connection.session)?;
        while let Some(committed) = self.connections[index].session.next_ack()? {
            self.on_committed(committed, now)?;
        }
        if !was_ready && self.connections[index].session.is_ready() {
            let first_of_each = index..self.start_times.len();
            for client in first_of_each.step_by(self.connections.len()) {
                match self.start_times[client] {
                    Some(start) => self.produce(client, start)?,
                    None => self.on_client_idle(client)?,
                }
            }
            // Neighbouring clients have different connections, so concurrent commits spread out.
            self.idle_clients.sort_unstable();
        }
        Ok(())
    }

    fn on_committed(&mut self, done: ProduceAck, now: Instant) -> Outcome<()> {
        let start = self.start_times.get_mut(done.client).and_then(Option::take);
        let start = start.ok_or("a response for a client without a pending request")?;
        self.last_commit_at = now;
        (self.on_commit)(Commit {
            base_offset: done.base_offset,
            start,
            latency: now - start,
            is_measured: self.schedule.is_measured(start),
        });
        self.on_client_idle(done.client)
    }

    /// Queues an idle client of an open loop, or starts its next commit in a closed loop.
    fn on_client_idle(&mut self, client: usize) -> Outcome<()> {
        if self.plan.rate.is_some() {
            self.idle_clients.push(client);
        } else if let Some(start) = self.schedule.take_due_commit(Instant::now()) {
            self.produce(client, start)?;
        }
        Ok(())
    }

    fn produce(&mut self, client: usize, start: Instant) -> Outcome<()> {
        let index = client % self.connections.len();
        self.start_times[client] = Some(start);
        self.connections[index].session.produce(client)
    }
}
