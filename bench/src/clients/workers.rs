//! Many workers that register as members and follow each other, each with a client of its own.
//!
//! The workers run on one thread of a child process, so that the parent can inject faults
//! meanwhile, and can kill workers without giving them a chance to clean up. The parent sends a
//! [`Spec`], and then one [`Request`] at a time, each of which applies to all workers of the child.

#[cfg(feature = "peers")]
mod etcd;
mod quorate;
mod view;
mod worker;

pub(crate) use view::Departure;

use super::child::{Child, read_line, wait_for_all, write_line};
use crate::measure::Outcome;
use crate::measure::tasks::{block_on, join_all};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::sleep;
use view::View;
use worker::Worker;

/// The number of followers that read their first list at the same time. All at once would keep
/// the one thread too busy to renew.
const CONCURRENT_LISTS: usize = 10;

/// The description of a group of workers.
#[derive(Serialize, Deserialize)]
pub(crate) struct Spec {
    pub(crate) is_etcd: bool,
    /// The addresses of all nodes, beginning with the leader.
    pub(crate) servers: Vec<String>,
    pub(crate) ids: Range<usize>,
    pub(crate) ttl: Duration,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Register { spread: Duration },
    Leave,
    Follow,
    WaitForMembers { count: usize },
}

/// The parent's handle to a group of workers. Dropping it kills them, so they do not clean up.
pub(crate) struct WorkerProcess(Child);

impl WorkerProcess {
    /// Starts the workers and connects their clients.
    pub(crate) fn start(spec: &Spec) -> Outcome<Self> {
        Child::start("worker-process", spec).map(Self)
    }

    /// Registers the workers, at even intervals over the time `spread`.
    pub(crate) fn register(&mut self, spread: Duration) -> Outcome<()> {
        self.0.call(&Request::Register { spread })
    }

    /// Removes the registrations, and ends the process.
    pub(crate) fn leave(mut self) -> Outcome<()> {
        self.0.call(&Request::Leave)
    }

    /// Starts following the members in each worker, and waits for the first list of each.
    pub(crate) fn follow(&mut self) -> Outcome<()> {
        self.0.call(&Request::Follow)
    }

    /// Waits until each follower sees `count` members. Returns the registrations that have vanished
    /// for any follower since the last call.
    pub(crate) fn wait_for_members(&mut self, count: usize) -> Outcome<Vec<Departure>> {
        self.0.call(&Request::WaitForMembers { count })
    }
}

/// Runs the child's side of a [`WorkerProcess`].
pub(crate) fn serve() -> Outcome<()> {
    let spec: Spec = read_line(io::stdin().lock())?;
    match spec.is_etcd {
        false => block_on(serve_requests::<quorate::Registrant>(spec)),
        #[cfg(feature = "peers")]
        true => block_on(serve_requests::<etcd::LeaseHolder>(spec)),
        #[cfg(not(feature = "peers"))]
        true => super::require_peers(),
    }
}

async fn serve_requests<W: Worker>(spec: Spec) -> Outcome<()> {
    let (sender, mut requests) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        while read_line(io::stdin().lock()).is_ok_and(|request| sender.send(request).is_ok()) {}
    });
    let connections = spec.ids.map(|id| {
        let servers = spec.servers.clone();
        async move { W::connect(servers, id, spec.ttl).await.map(Rc::new) }
    });
    let (failure_sender, mut failures) = mpsc::unbounded_channel();
    let mut group = Group {
        workers: join_all(connections).await?,
        views: Vec::new(),
        failures: failure_sender,
    };
    write_line(io::stdout(), &())?;
    let serve = async {
        while let Some(request) = requests.recv().await {
            let response = group.handle(request).await?;
            write_line(io::stdout(), &response)?;
        }
        Ok(())
    };
    tokio::select! {
        Some(failure) = failures.recv() => Err(failure.into()),
        outcome = serve => outcome,
    }
}

struct Group<W> {
    workers: Vec<Rc<W>>,
    views: Vec<Rc<RefCell<View>>>,
    /// The channel for the errors of followers, any of which ends the process.
    failures: mpsc::UnboundedSender<String>,
}

impl<W: Worker> Group<W> {
    async fn handle(&mut self, request: Request) -> Outcome<Value> {
        let workers = self.workers.iter().cloned();
        match request {
            Request::Register { spread } => {
                let interval = spread / self.workers.len() as u32;
                let registrations = (0..).zip(workers).map(|(number, worker)| async move {
                    sleep(interval * number).await;
                    worker.register().await
                });
                join_all(registrations).await?;
            }
            Request::Leave => {
                join_all(workers.map(|worker| async move { worker.leave().await })).await?;
            }
            Request::Follow => {
                for chunk in self.workers.chunks(CONCURRENT_LISTS) {
                    let views = chunk.iter().map(|one| start_following(one, &self.failures));
                    self.views.extend(views);
                    let has_list = |_, view: &View| view.member_count().is_some();
                    wait_for_all(&self.views, "listed the members", has_list).await?;
                }
            }
            Request::WaitForMembers { count } => {
                let has_count = |_, view: &View| view.member_count() == Some(count);
                wait_for_all(&self.views, &format!("seen {count} members"), has_count).await?;
                return Ok(json!(view::take_departures(&self.views)));
            }
        }
        Ok(Value::Null)
    }
}

fn start_following(
    worker: &Rc<impl Worker>,
    failures: &mpsc::UnboundedSender<String>,
) -> Rc<RefCell<View>> {
    let view = Rc::<RefCell<View>>::default();
    let (worker, failures, own_view) = (Rc::clone(worker), failures.clone(), Rc::clone(&view));
    spawn_local(async move {
        let Err(error) = worker.follow(&own_view).await;
        failures.send(format!("cannot follow the members: {error}"))
    });
    view
}
