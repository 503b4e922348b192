//! Drives all benchmark clients from one thread, over a few connections on one ring.
//!
//! In a closed loop, a client starts its next commit when the previous one completes. In an open
//! loop, commits are scheduled at a fixed rate, and latency is measured from the scheduled start
//! even if no client was free then. This avoids coordinated omission: a server that stalls is also
//! charged for the commits that could not be sent during the stall.

use super::Plan;
use super::leader::Leader;
use super::session::{Committed, Session};
use crate::latency::Latencies;
use bytes::Bytes;
use quorate_format::{BatchBuilder, NewRecord};
use quorate_ring::{Completion, CompletionKind, Ring, RingConfig, Wait};
use quorate_security::Channel;
use rustix::thread::set_current_timer_slack;
use std::error::Error;
use std::io;
use std::net::TcpStream;
use std::num::NonZeroU64;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The size of each connection's receive buffer.
const RECEIVE_BYTES: usize = 64 << 10;

/// The maximum time without any I/O completion before the run fails.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The minimum sleep of an open-loop load. Commits that fall due during the sleep start together,
/// because at high rates one wake-up per commit would take CPU time from the servers.
const TICK: Duration = Duration::from_micros(50);

struct Connection {
    socket: Arc<OwnedFd>,
    channel: Channel,
    session: Session,
    sending: bool,
    /// The number of bytes of the current output buffer that have been sent.
    sent: usize,
}

/// The measurement interval. Only commits that start within it are reported.
struct Window {
    start: Instant,
    end: Instant,
}

/// The schedule on which an open-loop load starts commits.
struct Schedule {
    next: Instant,
    interval: Duration,
    /// The clients that have no request in flight.
    free: Vec<usize>,
}

struct Load {
    ring: Ring,
    connections: Vec<Connection>,
    /// The start time of each client's outstanding request, or `None` if the client is idle.
    started: Vec<Option<Instant>>,
    /// The schedule of an open-loop load, or `None` for a closed loop.
    schedule: Option<Schedule>,
    window: Window,
    /// All acknowledged commits, including those of the warm-up.
    commits: Vec<Commit>,
}

/// The offset and timing of one commit, as observed by the client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub(crate) base_offset: i64,
    /// The time at which the commit started, or was scheduled to start in an open loop.
    pub(crate) start: Instant,
    pub(crate) latency: Duration,
}

/// Runs `plan` against the leader and returns the latencies of the commits started after the
/// warm-up.
pub(crate) fn run(leader: &Leader, plan: &Plan) -> Result<Latencies, Box<dyn Error>> {
    let mut latencies = Latencies::new();
    let commits = commits(leader, plan)?;
    commits
        .iter()
        .for_each(|commit| latencies.record(commit.latency));
    Ok(latencies)
}

/// Runs `plan` against the leader and returns every commit started after the warm-up, sorted by
/// offset.
pub(crate) fn commits(leader: &Leader, plan: &Plan) -> Result<Vec<Commit>, Box<dyn Error>> {
    let batch = Bytes::from(batch_with(plan.key, plan.record_size)?);
    let connect = |_| connect(leader, &batch);
    let count = plan.clients.min(plan.connections);
    let connections = (0..count).map(connect).collect::<io::Result<Vec<_>>>()?;
    // The default timer slack would start scheduled commits up to 50 us late.
    set_current_timer_slack(NonZeroU64::new(1))?;
    let now = Instant::now();
    let start = now + plan.warm_up;
    let mut load = Load {
        ring: Ring::new(&RingConfig {
            entries: 64,
            ..RingConfig::default()
        })?,
        connections,
        started: vec![None; plan.clients],
        schedule: plan.rate.map(|rate| Schedule {
            next: now,
            interval: Duration::from_secs_f64(1.0 / rate),
            free: Vec::new(),
        }),
        window: Window {
            start,
            end: start + plan.duration,
        },
        commits: Vec::new(),
    };
    load.run(plan.spin)?;
    let Load {
        mut commits,
        window,
        ..
    } = load;
    check_unique_offsets(&mut commits)?;
    commits.retain(|commit| commit.start >= window.start && commit.start < window.end);
    Ok(commits)
}

/// Builds a batch of one record whose value has `record_size` bytes.
pub(crate) fn batch(record_size: usize) -> Result<Vec<u8>, Box<dyn Error>> {
    batch_with(None, record_size)
}

fn batch_with(key: Option<&[u8]>, record_size: usize) -> Result<Vec<u8>, Box<dyn Error>> {
    let now = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
    let value: Vec<u8> = (0..record_size).map(|at| at as u8).collect();
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key,
        ..NewRecord::value(now, &value)
    });
    Ok(builder.build())
}

fn connect(leader: &Leader, batch: &Bytes) -> io::Result<Connection> {
    let stream = TcpStream::connect(&leader.address)?;
    stream.set_nodelay(true)?;
    let session = Session::new(&leader.topic, batch.clone());
    let host = leader.address.split(':').next().unwrap_or_default();
    let channel = leader.security.channel(host);
    Ok(Connection {
        socket: Arc::new(stream.into()),
        channel: channel.map_err(io::Error::other)?,
        session,
        sending: false,
        sent: 0,
    })
}

/// Sorts `commits` by offset, and returns an error if two of them have the same offset.
fn check_unique_offsets(commits: &mut [Commit]) -> Result<(), Box<dyn Error>> {
    commits.sort_unstable_by_key(|commit| commit.base_offset);
    let mut pairs = commits.windows(2);
    match pairs.find(|pair| pair[0].base_offset == pair[1].base_offset) {
        Some(pair) => Err(format!("two commits got offset {}", pair[0].base_offset).into()),
        None => Ok(()),
    }
}

impl Load {
    fn run(&mut self, spin: Duration) -> Result<(), Box<dyn Error>> {
        for index in 0..self.connections.len() {
            self.receive(index, Vec::with_capacity(RECEIVE_BYTES));
            self.send(index);
        }
        let mut done = Vec::new();
        let mut last_sign = Instant::now();
        while !self.is_over() {
            let timeout = Some(self.begin_due()?);
            let wait = match spin.is_zero() {
                true => Wait::Until { timeout },
                false => Wait::Spin {
                    for_: spin,
                    timeout,
                },
            };
            self.ring.turn(wait, &mut done)?;
            let now = Instant::now();
            if !done.is_empty() {
                last_sign = now;
            } else if now - last_sign >= TIMEOUT {
                return Err(format!("no response for {TIMEOUT:?}").into());
            }
            for completion in done.drain(..) {
                self.on_completion(completion, now)?;
            }
        }
        Ok(())
    }

    /// Returns whether the measurement interval has ended and every request has received its
    /// response.
    fn is_over(&self) -> bool {
        let schedule = self.schedule.as_ref();
        let next = schedule.map_or_else(Instant::now, |schedule| schedule.next);
        next >= self.window.end && self.started.iter().all(Option::is_none)
    }

    /// Starts the open-loop commits that are due, and returns how long the caller may sleep.
    fn begin_due(&mut self) -> Result<Duration, Box<dyn Error>> {
        let mut idle = TIMEOUT;
        while let Some(schedule) = &mut self.schedule
            && schedule.next < self.window.end
            && let Some(&client) = schedule.free.last()
        {
            let (due, now) = (schedule.next, Instant::now());
            if due > now {
                idle = TICK.max(due - now);
                break;
            }
            schedule.next += schedule.interval;
            schedule.free.pop();
            self.produce(client, due)?;
        }
        if self.schedule.is_some() {
            (0..self.connections.len()).for_each(|index| self.send(index));
        }
        Ok(idle)
    }

    fn receive(&mut self, index: usize, buf: Vec<u8>) {
        self.ring
            .recv(&self.connections[index].socket, buf, index as u64);
    }

    /// Sends the pending output of connection `index`, unless a send is already in flight.
    fn send(&mut self, index: usize) {
        let connection = &mut self.connections[index];
        if connection.sending {
            return;
        }
        if let Some(output) = connection.channel.take_output(&mut connection.session) {
            connection.sending = true;
            connection.sent = 0;
            self.ring
                .send_quietly(&connection.socket, output, index as u64);
        }
    }

    fn on_completion(&mut self, done: Completion, now: Instant) -> Result<(), Box<dyn Error>> {
        let index = done.user as usize;
        match done.kind {
            CompletionKind::Received { mut buf, result } => {
                if result? == 0 {
                    return Err("the server closed the connection".into());
                }
                self.on_bytes(index, &buf, now)?;
                buf.clear();
                self.receive(index, buf);
            }
            CompletionKind::Sent { buf, result } => {
                let connection = &mut self.connections[index];
                connection.sent += result?;
                if connection.sent < buf.len() {
                    let (socket, from) = (&connection.socket, connection.sent);
                    self.ring.send(socket, buf, from, index as u64);
                    return Ok(());
                }
                connection.sending = false;
                connection.channel.recycle(buf, &mut connection.session);
            }
            other => panic!("never asked for: {other:?}"),
        }
        self.send(index);
        Ok(())
    }

    fn on_bytes(&mut self, index: usize, bytes: &[u8], now: Instant) -> Result<(), Box<dyn Error>> {
        let was_ready = self.connections[index].session.is_ready();
        let connection = &mut self.connections[index];
        connection
            .channel
            .received(bytes, &mut connection.session)?;
        while let Some(committed) = self.connections[index].session.next_committed()? {
            self.on_committed(committed, now)?;
        }
        if !was_ready && self.connections[index].session.is_ready() {
            let first_of_each = index..self.started.len();
            for client in first_of_each.step_by(self.connections.len()) {
                self.on_client_idle(client, now)?;
            }
        }
        Ok(())
    }

    fn on_committed(&mut self, done: Committed, now: Instant) -> Result<(), Box<dyn Error>> {
        let start = self.started.get_mut(done.client).and_then(Option::take);
        let start = start.ok_or("a response for a client without a pending request")?;
        self.commits.push(Commit {
            base_offset: done.base_offset,
            start,
            latency: now - start,
        });
        self.on_client_idle(done.client, now)
    }

    /// Starts an idle client's next commit (closed loop), or returns the client to the free list
    /// (open loop).
    fn on_client_idle(&mut self, client: usize, now: Instant) -> Result<(), Box<dyn Error>> {
        match &mut self.schedule {
            Some(schedule) => schedule.free.push(client),
            None if now < self.window.end => self.produce(client, Instant::now())?,
            None => {}
        }
        Ok(())
    }

    fn produce(&mut self, client: usize, start: Instant) -> Result<(), Box<dyn Error>> {
        let index = client % self.connections.len();
        self.started[client] = Some(start);
        self.connections[index].session.produce(client)
    }
}
