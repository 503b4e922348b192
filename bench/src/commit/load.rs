//! Drives all clients from one thread, over a few connections on one ring.
//!
//! In a closed loop a client begins its next commit when the last got a response. In an open loop
//! commits begin at a rate, and count from when they were to begin, even if no client was free: a
//! server that stalls is not spared the commits that it kept from being asked.

use super::leader::Leader;
use super::session::{Committed, Session};
use super::{CONNECTIONS_MAX, Plan};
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

/// Bytes a receive takes at most.
const RECEIVE_BYTES: usize = 64 << 10;

/// Longest silence of a server.
const PATIENCE: Duration = Duration::from_secs(30);

/// Shortest sleep of an open loop. What is due meanwhile begins together: at high rates a wake-up
/// for each commit would take the CPU from the servers.
const TICK: Duration = Duration::from_micros(50);

struct Connection {
    socket: Arc<OwnedFd>,
    channel: Channel,
    session: Session,
    sending: bool,
    /// Bytes of what is being sent that are gone.
    sent: usize,
}

/// When the clock counts.
struct Window {
    start: Instant,
    end: Instant,
}

/// When commits are to begin in an open loop.
struct Schedule {
    next: Instant,
    interval: Duration,
    /// Clients that have nothing under way.
    free: Vec<usize>,
}

struct Load {
    ring: Ring,
    connections: Vec<Connection>,
    /// Per client when its outstanding request was made; None: it has none.
    started: Vec<Option<Instant>>,
    /// None: a closed loop.
    schedule: Option<Schedule>,
    window: Window,
    /// All that were answered.
    commits: Vec<Commit>,
}

/// One commit, as its client saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub(crate) base_offset: i64,
    /// When it began, or was to begin.
    pub(crate) start: Instant,
    pub(crate) latency: Duration,
}

/// Runs the plan against the leader. Latencies are those of commits begun after the warm-up.
pub(crate) fn run(leader: &Leader, plan: &Plan) -> Result<Latencies, Box<dyn Error>> {
    let mut latencies = Latencies::new();
    let commits = commits(leader, plan)?;
    commits
        .iter()
        .for_each(|commit| latencies.record(commit.latency));
    Ok(latencies)
}

/// The same, commit by commit.
pub(crate) fn commits(leader: &Leader, plan: &Plan) -> Result<Vec<Commit>, Box<dyn Error>> {
    let batch = Bytes::from(batch_with(plan.key, plan.record_size)?);
    let connect = |_| connect(leader, &batch);
    let count = plan.clients.min(CONNECTIONS_MAX);
    let connections = (0..count).map(connect).collect::<io::Result<Vec<_>>>()?;
    // By default a wait may end 50 us late, and what is to begin then as well.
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
    check_given_once(&mut commits)?;
    commits.retain(|commit| commit.start >= window.start && commit.start < window.end);
    Ok(commits)
}

/// One record with a value of `record_size` bytes.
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

/// Sorts the commits by their offsets, which must all differ.
fn check_given_once(commits: &mut [Commit]) -> Result<(), Box<dyn Error>> {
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
            } else if now - last_sign >= PATIENCE {
                return Err(format!("no response for {PATIENCE:?}").into());
            }
            for completion in done.drain(..) {
                self.on_completion(completion, now)?;
            }
        }
        Ok(())
    }

    /// After the window no client begins any more; it is over when the last got a response.
    fn is_over(&self) -> bool {
        let schedule = self.schedule.as_ref();
        let next = schedule.map_or_else(Instant::now, |schedule| schedule.next);
        next >= self.window.end && self.started.iter().all(Option::is_none)
    }

    /// Begins what is due in an open loop. Returns how long there is nothing to begin.
    fn begin_due(&mut self) -> Result<Duration, Box<dyn Error>> {
        let mut idle = PATIENCE;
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

    /// Sends what the session has, unless the last send still goes on.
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
                self.go_on(client, now)?;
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
        self.go_on(done.client, now)
    }

    /// Has a client that is free do what is next.
    fn go_on(&mut self, client: usize, now: Instant) -> Result<(), Box<dyn Error>> {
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
