//! Many readers that follow a log, each on a connection of its own.
//!
//! The readers share the machine with the nodes, so they run in a child process of the lowest
//! priority, and do little for a response: they note which versions it had, and when it arrived.
//! A *version* is an offset in Quorate, and a revision in etcd. After the run, the parent sends the
//! version and the start time of each commit. The child checks that every reader has received
//! exactly its commits, in order, and computes their delays.
//!
//! The two processes exchange lines of JSON: a [`Spec`], an empty response once all readers are
//! connected, the [`Written`] commits, and the [`Delivery`].

#[cfg(feature = "peers")]
mod etcd;
mod fetch;
mod receipts;

#[cfg(not(feature = "peers"))]
use super::not_built::etcd_watch as etcd;
pub(crate) use receipts::{Commit, monotonic_ns};

use super::child::{Child, read_line, wait_for_all, write_line};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome};
use receipts::Receipts;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The start of all keys that the benchmark writes.
pub(crate) const KEY_PREFIX: &str = "readers/";

/// Returns the prefix that reader `number` watches if it follows only its own keys.
pub(crate) fn own_prefix(number: usize) -> String {
    format!("{KEY_PREFIX}{number}/")
}

/// The description of a group of readers.
#[derive(Serialize, Deserialize)]
pub(crate) struct Spec {
    pub(crate) is_etcd: bool,
    /// The nodes over which the readers are spread.
    pub(crate) servers: Vec<String>,
    pub(crate) reads_from_replicas: bool,
    pub(crate) count: usize,
    /// Whether each reader follows only its [`own_prefix`], instead of all records.
    pub(crate) has_own_prefixes: bool,
    pub(crate) first_version: i64,
}

impl Spec {
    fn server_of(&self, reader: usize) -> &str {
        &self.servers[reader % self.servers.len()]
    }
}

/// The commits that the readers must have received.
#[derive(Serialize, Deserialize)]
pub(crate) struct Written {
    /// All commits in the order of their versions, or one for each reader's own prefix.
    pub(crate) commits: Vec<Commit>,
    /// The end of the warm-up. The delays of earlier commits do not count.
    pub(crate) measured_from_ns: u64,
}

impl Written {
    fn commits_for(&self, spec: &Spec, reader: usize) -> &[Commit] {
        if spec.has_own_prefixes {
            &self.commits[reader..=reader]
        } else {
            &self.commits
        }
    }
}

/// The measured deliveries to all readers together.
#[derive(Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) records: u64,
    pub(crate) responses: u64,
    pub(crate) delay_p50_us: Option<f64>,
    pub(crate) delay_p99_us: Option<f64>,
}

/// The parent's handle to the process of the readers, which ends when the handle is dropped.
pub(crate) struct ReaderProcess(Child);

impl ReaderProcess {
    /// Starts the readers, and waits until each has had a first response.
    pub(crate) fn start(spec: &Spec) -> Outcome<Self> {
        Child::start("reader-process", spec).map(Self)
    }

    /// Gives the readers the highest nice value. With `SCHED_IDLE`, a busy node would keep them
    /// from fetching, and so hide what they cost.
    pub(crate) fn lower_priority(&self) -> Outcome<()> {
        let process = rustix::process::Pid::from_child(&self.0.process);
        Ok(rustix::process::setpriority_process(Some(process), 19)?)
    }

    /// Waits until the readers have caught up. Fails unless each has received exactly its commits.
    pub(crate) fn finish(mut self, written: &Written) -> Outcome<Delivery> {
        self.0.call(written)
    }
}

/// Runs the child's side of a [`ReaderProcess`].
pub(crate) fn serve() -> Outcome<()> {
    let spec = Rc::new(read_line::<Spec>(io::stdin().lock())?);
    let (sender, written) = oneshot::channel();
    std::thread::spawn(move || sender.send(read_line::<Written>(io::stdin().lock())));
    block_on(async {
        let readers = Vec::from_iter((0..spec.count).map(|_| Rc::<RefCell<Receipts>>::default()));
        let mut tasks = JoinSet::new();
        for (number, receipts) in readers.iter().cloned().enumerate() {
            let spec = Rc::clone(&spec);
            tasks.spawn_local(async move {
                let Err(error) = if spec.is_etcd {
                    etcd::follow(&spec, number, &receipts).await
                } else {
                    fetch::follow(&spec, number, &receipts).await
                };
                format!("reader {number} at {}: {error}", spec.server_of(number))
            });
        }
        tokio::select! {
            Some(error) = tasks.join_next() => Err(error?.into()),
            outcome = supervise(&spec, &readers, written) => outcome,
        }
    })
}

async fn supervise(
    spec: &Spec,
    readers: &[Rc<RefCell<Receipts>>],
    written: oneshot::Receiver<io::Result<Written>>,
) -> Outcome<()> {
    wait_for_all(readers, "connected", |_, receipts| receipts.is_connected).await?;
    write_line(io::stdout(), &())?;
    let written = written.await??;
    wait_for_all(readers, "received its last record", |number, receipts| {
        receipts.has_reached_end_of(written.commits_for(spec, number))
    })
    .await?;
    let mut delays = Latencies::default();
    let mut responses = 0;
    for (number, receipts) in readers.iter().enumerate() {
        let commits = written.commits_for(spec, number);
        responses += (receipts.borrow())
            .check_and_measure(commits, written.measured_from_ns, &mut delays)
            .map_err(|error| format!("reader {number} {error}"))?;
    }
    let delivery = Delivery {
        records: delays.count(),
        responses,
        delay_p50_us: delays.try_quantile_us(0.5),
        delay_p99_us: delays.try_quantile_us(0.99),
    };
    Ok(write_line(io::stdout(), &delivery)?)
}
