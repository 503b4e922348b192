//! Paced writers that move to the next node after an error, for Kafka's protocol and etcd's API.
//!
//! Each writer has its own connection and key, and one write in flight. It repeats a write until it
//! is acknowledged, and the latency counts from the first attempt, as an application would see it.
//! A writer starts its next write after a random interval, or at once if the last one took longer.
//! So slow commits lower the rate, instead of building a queue that would hide a recovery.

use super::grpc::PutConnection;
use super::load::build_batch;
use super::session::{Session, Topic};
use crate::measure::Outcome;
use crate::measure::tasks::{block_on, join_all};
use bytes::Bytes;
use quorate_security::Speaker;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

/// The pause before a writer tries the next node.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(crate) enum Protocol {
    /// Produce requests to this topic, which only the leader accepts.
    Kafka(Topic),
    /// Put calls, which a follower forwards to the leader.
    Etcd,
}

/// A group of equal writers.
#[derive(Clone, Copy)]
pub(crate) struct Workload {
    /// The start of the writers' keys.
    pub(crate) key_prefix: &'static str,
    pub(crate) writers: usize,
    /// The mean time between the starts of two writes of one writer.
    pub(crate) interval: Duration,
    pub(crate) value_bytes: usize,
    /// The time after which a writer gives up on a node that does not respond.
    pub(crate) attempt_timeout: Duration,
}

/// The nodes to write to.
pub(crate) struct Target {
    pub(crate) protocol: Protocol,
    pub(crate) servers: Vec<String>,
    /// The indexes of the servers over which the writers are spread at first.
    pub(crate) first_servers: Vec<usize>,
}

/// An acknowledged write.
#[derive(Clone, Copy)]
pub(crate) struct Write {
    pub(crate) started_at: Instant,
    pub(crate) acked_at: Instant,
}

/// Runs the writers on this thread until `end`, and returns their acknowledged writes.
pub(crate) fn run(target: &Target, workload: Workload, end: Instant) -> Outcome<Vec<Write>> {
    let mut value = vec![0; workload.value_bytes];
    fastrand::fill(&mut value);
    let value = Bytes::from(value);
    let writers = (0..workload.writers).map(|number| Writer {
        workload,
        protocol: target.protocol.clone(),
        servers: target.servers.clone(),
        server: target.first_servers[number % target.first_servers.len()],
        key: format!("{}/{number}", workload.key_prefix).into(),
        value: value.clone(),
        connection: None,
    });
    let writes = block_on(join_all(writers.map(|writer| writer.run(end))))?;
    Ok(writes.concat())
}

struct Writer {
    workload: Workload,
    protocol: Protocol,
    servers: Vec<String>,
    /// The index of the server that gets the next attempt.
    server: usize,
    key: Bytes,
    value: Bytes,
    connection: Option<Connection>,
}

enum Connection {
    Kafka(TcpStream, Session),
    Etcd(PutConnection),
}

impl Writer {
    async fn run(mut self, end: Instant) -> Outcome<Vec<Write>> {
        let interval = self.workload.interval;
        let mut writes = Vec::new();
        let mut due = Instant::now() + interval.mul_f64(fastrand::f64());
        while due < end {
            sleep_until(due.into()).await;
            let started_at = Instant::now();
            if timeout_at(end.into(), self.write()).await.is_err() {
                break;
            }
            let acked_at = Instant::now();
            writes.push(Write {
                started_at,
                acked_at,
            });
            // The jitter keeps the writers from falling into step after a pause.
            due = acked_at.max(started_at + interval.mul_f64(0.5 + fastrand::f64()));
        }
        Ok(writes)
    }

    /// Tries one node after the other until the write is acknowledged.
    async fn write(&mut self) {
        let limit = self.workload.attempt_timeout;
        while !matches!(timeout(limit, self.attempt()).await, Ok(Ok(()))) {
            self.server = (self.server + 1) % self.servers.len();
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends the write once. The connection is kept only if that succeeds.
    async fn attempt(&mut self) -> Outcome<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        match &mut connection {
            Connection::Kafka(stream, session) => {
                session.produce(0)?;
                while session.next_ack()?.is_none() {
                    write_and_read(stream, session).await?;
                }
            }
            Connection::Etcd(connection) => _ = connection.put(&self.key, &self.value).await?,
        }
        self.connection = Some(connection);
        Ok(())
    }

    async fn connect(&self) -> Outcome<Connection> {
        let server = &self.servers[self.server];
        let Protocol::Kafka(topic) = &self.protocol else {
            return Ok(Connection::Etcd(PutConnection::open(server).await?));
        };
        let batch = build_batch(Some(&self.key), self.value.len())?;
        let mut session = Session::new(topic, batch.into());
        let stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        while session.next_ack()?.is_none() && !session.is_ready() {
            write_and_read(&stream, &mut session).await?;
        }
        Ok(Connection::Kafka(stream, session))
    }
}

/// Writes any pending output of `session` to `stream`, then waits for input.
async fn write_and_read(stream: &TcpStream, session: &mut Session) -> io::Result<()> {
    if let Some(output) = session.take_output() {
        let mut written = 0;
        while written < output.len() {
            stream.writable().await?;
            match stream.try_write(&output[written..]) {
                Ok(count) => written += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        session.recycle(output);
    }
    stream.readable().await?;
    let mut input = [0; 4096];
    match stream.try_read(&mut input) {
        Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
        Ok(count) => session.received(&input[..count]),
        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
