//! A closed or open loop through the appender of `quorate-client`, as an application would use it.
//!
//! Each connection has a client and an appender of its own. They share a single-threaded runtime.
//! An appender reports its records in the order of their pushes, so a queue is enough to tell whose
//! record has been committed.
//!
//! The load must not add to the latency that it measures. So it runs in a task, because tokio polls
//! the sockets once more before it resumes the future of `block_on`. It also sets its timer only
//! after the library has sent the records.

use crate::measure::pacing::PacedClients;
use crate::measure::tasks::{Timer, new_runtime};
use crate::measure::{Latencies, Outcome, Plan};
use quorate_client::{Appender, Client, ClientBuilder, Offset};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

const NO_RESULT_ERROR: &str = "the appender has no result for a record that was pushed";

/// Runs `plan`, and returns the latencies of the records that were due after the warm-up.
pub(crate) fn run(servers: &[String], plan: &Plan) -> Outcome<Latencies> {
    let runtime = new_runtime()?;
    let (servers, plan) = (servers.to_vec(), plan.clone());
    let task = runtime.spawn(async move {
        let outcome = generate_load(&servers, &plan).await;
        outcome.map_err(|error| error.to_string())
    });
    Ok(runtime.block_on(task)??)
}

async fn generate_load(servers: &[String], plan: &Plan) -> Outcome<Latencies> {
    let value = Vec::from_iter((0..plan.record_size).map(|at| at as u8));
    let mut connections = Vec::new();
    for _ in 0..plan.connections.min(plan.clients) {
        let connection = Connection::open(servers, &value).await?;
        connections.push(connection);
    }
    let mut timer = Timer::new()?;
    let mut clients = PacedClients::start(plan)?;
    let mut done = Vec::new();
    loop {
        let now = Instant::now();
        while let Some(client) = clients.take_due_client(now) {
            let index = client % connections.len();
            connections[index].appender.push(&value[..]).await?;
            connections[index].waiting_clients.push_back(client);
        }
        if clients.is_finished(now) {
            return Ok(clients.latencies);
        }
        let_ready_tasks_run().await;
        timer.expire_within(clients.timeout())?;
        poll_fn(|cx| match poll_commits(cx, &mut connections, &mut done) {
            Poll::Pending => timer.poll_expired(cx).map_err(Into::into),
            committed => committed,
        })
        .await?;
        clients.on_wait_ended(&mut done)?;
    }
}

/// Moves this task behind the others that are ready. Tokio's `yield_now` would also poll the
/// sockets.
async fn let_ready_tasks_run() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Adds the clients of all new commits to `done`, and is ready if there are any.
fn poll_commits(
    cx: &mut Context,
    connections: &mut [Connection],
    done: &mut Vec<usize>,
) -> Poll<Outcome<()>> {
    for connection in connections {
        if !connection.waiting_clients.is_empty()
            && let Poll::Ready(count) = connection.poll_committed_count(cx)
        {
            done.extend(connection.waiting_clients.drain(..count?));
        }
    }
    if done.is_empty() {
        Poll::Pending
    } else {
        Poll::Ready(Ok(()))
    }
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

    /// Returns the number of the next committed records.
    fn poll_committed_count(&mut self, cx: &mut Context) -> Poll<Outcome<usize>> {
        // A cancelled call loses no result.
        let committed = ready!(pin!(self.appender.committed()).poll(cx))?;
        let offsets = committed.ok_or(NO_RESULT_ERROR)?.offsets;
        let count = usize::try_from(offsets.end.0 - offsets.start.0)?;
        if offsets.start < self.end_offset || count > self.waiting_clients.len() {
            let message = format!("the appender reported the unexpected offsets {offsets:?}");
            return Poll::Ready(Err(message.into()));
        }
        self.end_offset = offsets.end;
        Poll::Ready(Ok(count))
    }
}
