//! The admin listener: a small HTTP listener with health, metrics and a page.
//!
//! One thread of its own, on plain sockets, so that whatever a stranger does here meets neither the
//! raft loop nor the disk. It reads the loops' counters and asks the raft loop for its state; it
//! changes nothing.
//!
//! | path | response |
//! |---|---|
//! | `/` | a page that shows the quorum live |
//! | `/livez` | 200 while the raft loop turns, else 503 |
//! | `/readyz` | 200 while the node is of use, else 503; `?verbose` says why |
//! | `/metrics` | Prometheus' text format |
//! | `/api/status`, `/api/history` | what the page shows, as JSON |

mod connections;
mod exposition;
mod groups;
mod health;
mod history;
mod http;
pub mod inquiry;
mod leader_view;
mod log_metrics;
mod machine;
mod process;
mod prometheus;
mod status;
mod traffic_metrics;

use crate::clock::Clock;
use crate::metrics::{BackgroundCounts, LogQueue, Metrics};
#[cfg(feature = "released")]
#[doc(hidden)]
pub use crate::released::admin_start::{start, start_on};
use connections::Connections;
use health::Check;
use history::History;
use http::{HTML, JSON, METRICS, Request, Response};
use inquiry::{Inquirer, NodeStatus, Silence};
use process::{FileCounter, LogFiles};
use prometheus::Scrape;
use quorate_net::peers::Traffic;
use quorate_problems::{Problem, Problems};
use quorate_raft::{Endpoint, NodeId};
use quorate_replica::Now;
use quorate_security::Guard;
use serde::Serialize;
pub use status::ShownProblem;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// How long a request waits for the raft loop. A turn takes well under a millisecond; more than
/// this is worth telling, and other requests wait meanwhile.
const RESPONSE_PATIENCE: Duration = Duration::from_millis(500);

/// A state that is younger than this is shown again: however many ask, the raft loop is asked
/// fifty times a second at most.
pub(crate) const FRESH_MS: u64 = 20;

/// What does not change while a node runs.
#[derive(Clone, Debug)]
pub struct Facts {
    /// `node.id`
    pub node_id: NodeId,
    /// `cluster.id`
    pub cluster_id: String,
    /// `directory.id`
    pub directory_id: String,
    /// When the process started, in ms since 1970.
    pub started_ms: i64,
    /// Name of the log's topic.
    pub topic: String,
    /// Where the log's files are.
    pub log_dir: PathBuf,
    /// Threads for clients.
    pub client_loops: usize,
}

/// The file system of the log.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct FileSystemFacts {
    /// Such as `ext4`.
    pub name: String,
    /// The label of the guarantee that it lacks.
    pub risk: Option<&'static str>,
}

/// What several threads write.
#[derive(Clone, Default)]
pub struct Shared {
    /// The background threads' queues.
    pub background: Arc<BackgroundCounts>,
    /// Problems of the quorum.
    pub problems: Problems,
    /// The security of the node.
    pub guard: Option<Arc<Guard>>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shared = f.debug_struct("Shared");
        shared
            .field("background", &self.background)
            .finish_non_exhaustive()
    }
}

/// Everything the admin listener shows.
pub struct Admin {
    /// What does not change.
    pub facts: Facts,
    /// What the loops count.
    pub metrics: Arc<Metrics>,
    /// What several threads count.
    pub shared: Shared,
    /// Asks the raft loop.
    pub inquirer: Inquirer,
    /// The clock that the loops go by.
    pub clock: Clock,
}

/// What the listener makes of the bytes that a connection has sent so far: `None` while it waits
/// for more, else whether they are a request that it responds. For fuzzing.
#[doc(hidden)]
#[must_use]
pub fn is_request(bytes: &[u8]) -> Option<bool> {
    match http::parse(bytes) {
        http::Parsed::Partial => None,
        http::Parsed::Get(request) => {
            let _ = request.has("verbose");
            Some(true)
        }
        http::Parsed::Refused(response) => {
            assert!(!response.into_bytes(false).is_empty());
            Some(false)
        }
    }
}

/// Binds the first address of `endpoint`; a busy port is the caller's to tell.
///
/// # Errors
/// The name cannot be resolved or the address cannot be bound.
pub fn bind(endpoint: &Endpoint) -> io::Result<TcpListener> {
    Ok(quorate_ring::bind_all(&endpoint.host, endpoint.port)?.swap_remove(0))
}

/// The pages of one node. The listener's thread and an embedding program share them.
#[doc(hidden)]
pub struct Pages(Mutex<Listener>);

impl Pages {
    /// `traffic` has the counts of the links to peers, and `syncs` the times of the log's groups.
    #[must_use]
    pub fn new(
        admin: Admin,
        traffic: Arc<Traffic>,
        syncs: Arc<crate::metrics::Histogram>,
        file_system: FileSystemFacts,
        log_queue: fn() -> LogQueue,
    ) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Listener {
            admin,
            traffic,
            syncs,
            file_system,
            log_queue,
            files: None,
            history: History::default(),
            asked: None,
        })))
    }

    /// The text of `/metrics`. It waits for the raft loop, and for the disk.
    #[must_use]
    pub fn metrics(&self) -> String {
        self.lock().metrics()
    }

    /// The work of the listener's thread, which ends once `is_over`.
    ///
    /// # Errors
    /// If the sockets cannot be polled.
    pub fn serve(
        self: Arc<Self>,
        sockets: Vec<TcpListener>,
        is_over: fn() -> bool,
    ) -> io::Result<impl FnOnce() + Send> {
        let connections = Connections::new(sockets)?;
        self.lock().start_file_counter();
        Ok(move || self.run(connections, is_over))
    }

    fn lock(&self) -> MutexGuard<'_, Listener> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[allow(clippy::disallowed_methods)] // this loop is where its time comes in
    fn run(&self, mut connections: Connections, is_over: fn() -> bool) {
        // Scrapes can wait; commits cannot.
        quorate_ring::give_way_to_loops();
        let mut next_sample = Instant::now();
        while !is_over() {
            let begun = Instant::now();
            if begun >= next_sample {
                let Listener { history, admin, .. } = &mut *self.lock();
                history.take(admin.clock.read().wall_ms, &admin.metrics);
                next_sample = begun + history::INTERVAL;
            }
            let respond = |request: &Request| self.lock().respond(request);
            if let Err(error) = connections.turn(next_sample, Instant::now, respond) {
                tracing::error!(
                    %error,
                    "the admin listener stops, because its sockets cannot be polled. Restart the \
                     node to start it again"
                );
                return;
            }
        }
    }
}

/// Makes the responses.
struct Listener {
    admin: Admin,
    traffic: Arc<Traffic>,
    syncs: Arc<crate::metrics::Histogram>,
    file_system: FileSystemFacts,
    log_queue: fn() -> LogQueue,
    /// Its thread starts when it is needed.
    files: Option<FileCounter>,
    history: History,
    /// When the state was asked for last, and what came of it.
    asked: Option<(quorate_raft::Instant, Option<Silence>)>,
}

impl Listener {
    /// Without a thread, the metrics of the files are left out until the next try.
    fn start_file_counter(&mut self) {
        if self.files.is_none() {
            self.files = FileCounter::start(self.admin.facts.log_dir.clone()).ok();
        }
    }

    fn metrics(&mut self) -> String {
        let now = self.ask();
        self.start_file_counter();
        let files = self.files.as_mut().and_then(FileCounter::count);
        self.scrape(now, files).text()
    }

    fn respond(&mut self, request: &Request) -> Response {
        match &*request.path {
            "/" => Response::new(200, HTML, PAGE),
            "/livez" => {
                let now = self.ask();
                let check = health::liveness(now.instant, self.silence());
                verdict(&[check], &[], request.has("verbose"))
            }
            "/readyz" => {
                let now = self.ask();
                let problems = self.admin.shared.problems.current(now.instant);
                verdict(&self.readiness(now), &problems, request.has("verbose"))
            }
            "/metrics" => Response::new(200, METRICS, self.metrics()),
            "/api/status" => self.status(),
            "/api/history" => {
                let from = request.value("from").and_then(|from| from.parse().ok());
                json(&self.history.from(from.unwrap_or(0)))
            }
            _ => Response::text(
                404,
                "no such path. There are /, /livez, /readyz, /metrics, /api/status and \
                 /api/history\n",
            ),
        }
    }

    /// Asks the raft loop, unless that was done a moment ago.
    fn ask(&mut self) -> Now {
        if let Some(id) = self.admin.inquirer.cluster_id.get() {
            self.admin.facts.cluster_id.clone_from(id);
        }
        let now = self.admin.clock.read();
        let is_fresh = |at: quorate_raft::Instant| now.instant.ms_since(at) < FRESH_MS;
        if !self
            .asked
            .is_some_and(|(at, silence)| silence.is_none() && is_fresh(at))
        {
            let asked = self.admin.inquirer.ask(now.instant, RESPONSE_PATIENCE);
            self.asked = Some((now.instant, asked.err()));
        }
        // The response took its time.
        self.admin.clock.read()
    }

    fn silence(&self) -> Option<Silence> {
        self.asked.and_then(|(_, silence)| silence)
    }

    fn known(&self) -> Result<&NodeStatus, Silence> {
        match (self.silence(), self.admin.inquirer.last()) {
            (None, Some(status)) => Ok(status),
            (silence, _) => Err(silence.unwrap_or(Silence::NotStarted)),
        }
    }

    fn readiness(&self, now: Now) -> Vec<Check> {
        let mut checks = health::readiness(now.instant, self.known());
        checks.extend(health::snapshots(self.admin.inquirer.snapshot_failures()));
        checks.extend(self.admin.inquirer.machine().map(machine::check));
        checks.extend(health::security(self.admin.shared.guard.as_deref()));
        checks
    }

    fn scrape(&self, now: Now, files: Option<LogFiles>) -> Scrape<'_> {
        Scrape {
            now: now.instant,
            wall_ms: now.wall_ms,
            facts: &self.admin.facts,
            file_system: &self.file_system,
            metrics: &self.admin.metrics,
            shared: &self.admin.shared,
            traffic: &self.traffic,
            syncs: &self.syncs,
            log_queue: (self.log_queue)(),
            status: self.known(),
            last: self.admin.inquirer.last(),
            groups: self.admin.inquirer.groups(),
            keys: self.admin.inquirer.keys(),
            machine: self.admin.inquirer.machine(),
            uncounted_voters: self.admin.inquirer.uncounted_voters(),
            snapshot_failures: self.admin.inquirer.snapshot_failures(),
            files,
        }
    }

    fn status(&mut self) -> Response {
        self.admin.inquirer.want_leader_view();
        let now = self.ask();
        let checks = self.readiness(now);
        let facts = &self.admin.facts;
        let last = self.admin.inquirer.last();
        let mut problems_of_leader = Vec::new();
        let quorum = last.map(|last| {
            let said = self.admin.inquirer.leader_view();
            let of_leader = said.and_then(|said| leader_view::view(last, said));
            let (replicas, problems) = of_leader.unzip();
            problems_of_leader = problems.unwrap_or_default();
            status::Quorum::of(facts, last, replicas)
        });
        let own = self.admin.shared.problems.current(now.instant);
        json(&status::Status {
            version: env!("CARGO_PKG_VERSION"),
            node: status::Node {
                id: facts.node_id,
                cluster_id: &facts.cluster_id,
                directory_id: &facts.directory_id,
                started_ms: facts.started_ms,
                now_ms: now.wall_ms,
            },
            live: health::liveness(now.instant, self.silence()).ok,
            ready: checks.iter().all(|check| check.ok),
            checks,
            problems: status::problems(&own, problems_of_leader),
            quorum,
            groups: groups::Groups::of(self.admin.inquirer.groups()),
        })
    }
}

/// The page: one file, which asks for nothing but what this listener has.
const PAGE: &str = include_str!("admin/page.html");

/// 200 if all is well, else 503, in words if asked for or bad. Problems of the quorum make no node
/// useless.
fn verdict(checks: &[Check], problems: &[Problem], verbose: bool) -> Response {
    let ok = checks.iter().all(|check| check.ok);
    let shown = checks.iter().filter(|check| verbose || !check.ok);
    let mut text: String = shown.map(Check::line).collect();
    let problems = problems.iter().filter(|_| verbose || !ok);
    text.extend(problems.map(|problem| format!("[!]{problem}\n")));
    text.push_str(if ok { "ok\n" } else { "not ok\n" });
    Response::text(if ok { 200 } else { 503 }, text)
}

fn json(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(text) => Response::new(200, JSON, text),
        Err(error) => Response::text(500, format!("{error}\n")),
    }
}
