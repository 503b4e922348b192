//! A closed or open loop through the appender of `quorate-client`, as an application would use it.
//!
//! Each connection has a client and an appender of its own. They share a single-threaded runtime,
//! which runs while `pacing` waits for commits. An appender reports its records in the order of
//! their pushes, so a queue is enough to tell whose record has been committed.

use crate::measure::pacing::{self, Transport};
use crate::measure::tasks::{Timer, new_runtime};
use crate::measure::{Latencies, Outcome, Plan};
use quorate_client::{Appender, Client, ClientBuilder, Offset};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Runtime;

const NO_RESULT_ERROR: &str = "the appender has no result for a record that was pushed";

/// Runs `plan`, and returns the latencies of the records that were due after the warm-up.
pub(crate) fn run(servers: &[String], plan: &Plan) -> Outcome<Latencies> {
    let runtime = new_runtime()?;
    let _context = runtime.enter();
    let value = Vec::from_iter((0..plan.record_size).map(|at| at as u8));
    let mut connections = Vec::new();
    for _ in 0..plan.connections.min(plan.clients) {
        connections.push(runtime.block_on(Connection::open(servers, &value))?);
    }

    let mut load = AppenderLoad {
        runtime: &runtime,
        connections,
        value,
        due_clients: Vec::new(),
        timer: Timer::new()?,
    };
    pacing::run(&mut load, plan)
}

struct AppenderLoad<'a> {
    runtime: &'a Runtime,
    connections: Vec<Connection>,
    value: Vec<u8>,
    /// The clients of the plan whose records have not been pushed yet.
    due_clients: Vec<usize>,
    timer: Timer,
}

impl Transport for AppenderLoad<'_> {
    fn send(&mut self, client: usize) -> Outcome<()> {
        self.due_clients.push(client);
        Ok(())
    }

    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()> {
        self.timer.set(timeout)?;
        self.runtime.block_on(async {
            for client in self.due_clients.drain(..) {
                let index = client % self.connections.len();
                let connection = &mut self.connections[index];
                connection.appender.push(&self.value[..]).await?;
                connection.waiting_clients.push_back(client);
            }
            tokio::select! {
                biased;
                result = next_commits(&mut self.connections, done) => result?,
                expired = self.timer.expired() => expired?,
            }
            Ok(())
        })
    }
}

/// Waits until any connection has a commit, and adds the clients of all new commits to `done`.
async fn next_commits(connections: &mut [Connection], done: &mut Vec<usize>) -> Outcome<()> {
    let busy = connections
        .iter_mut()
        .filter(|connection| !connection.waiting_clients.is_empty());
    let mut commits =
        Vec::from_iter(busy.map(|connection| Box::pin(connection.wait_for_commits())));
    poll_fn(|cx| {
        let mut progress = Poll::Pending;
        for commit in &mut commits {
            if let Poll::Ready(clients) = commit.as_mut().poll(cx) {
                done.extend(clients?);
                progress = Poll::Ready(Ok(()));
            }
        }
        progress
    })
    .await
}

struct Connection {
    appender: Appender,
    _client: Client,
    /// The clients of the plan whose records are in flight, in the order of their pushes.
    waiting_clients: VecDeque<usize>,
    /// The offset after the last committed record.
    end_offset: Offset,
}

impl Connection {
    /// Connects and commits one record, so that the load does not wait for a producer id.
    async fn open(servers: &[String], value: &[u8]) -> Outcome<Self> {
        let client = ClientBuilder::new(servers.join(",")).connect().await?;
        let mut appender = client.appender();
        appender.push(value).await?;
        let first = appender.committed().await?.ok_or(NO_RESULT_ERROR)?;
        Ok(Self {
            appender,
            _client: client,
            waiting_clients: VecDeque::new(),
            end_offset: first.offsets.end,
        })
    }

    /// Waits for the next committed records, and returns their clients.
    async fn wait_for_commits(&mut self) -> Outcome<impl Iterator<Item = usize>> {
        let offsets = self
            .appender
            .committed()
            .await?
            .ok_or(NO_RESULT_ERROR)?
            .offsets;
        let count = usize::try_from(offsets.end.0 - offsets.start.0)?;
        if offsets.start < self.end_offset || count > self.waiting_clients.len() {
            return Err(format!("the appender reported the unexpected offsets {offsets:?}").into());
        }
        self.end_offset = offsets.end;
        Ok(self.waiting_clients.drain(..count))
    }
}
