//! The admin listener: a small read-only HTTP server for health checks, metrics and a status page.
//!
//! It runs on a dedicated thread with plain sockets, so that untrusted clients cannot hold up the
//! raft loop or the disk. It reads the counters that the event loops publish, and requests the
//! node's status from the raft loop through [`inquiry`].
//!
//! | path | response |
//! |---|---|
//! | `/` | a live status page for the quorum |
//! | `/livez` | 200 unless the raft loop is stuck, otherwise 503 |
//! | `/readyz` | 200 if the node is ready to serve, otherwise 503; `?verbose` lists all checks |
//! | `/metrics` | metrics in the Prometheus text format |
//! | `/api/status`, `/api/history` | the data behind the status page, as JSON |

mod connections;
pub mod exposition;
mod groups;
mod health;
mod history;
mod http;
pub mod inquiry;
mod leader_view;
mod log_metrics;
mod loop_metrics;
mod machine;
mod process;
mod prometheus;
mod quorum_metrics;
mod raft_loop_metrics;
pub(crate) mod reader_metrics;
mod status;
mod traffic_metrics;

use crate::clock::Clock;
use crate::latency::LatencyReport;
use crate::metrics::loops::LoopRegistry;
use crate::metrics::{BackgroundCounts, LogQueue, Metrics};
use connections::Connections;
use health::Check;
use history::MetricsHistory;
use http::{CONTENT_TYPE_HTML, CONTENT_TYPE_JSON, CONTENT_TYPE_METRICS, Request, Response};
use inquiry::{Inquirer, NodeStatus, Silence};
use process::{SegmentCounter, SegmentFileStats};
use prometheus::ScrapeInputs;
use quorate_net::peers::Traffic;
use quorate_raft::NodeId;
use quorate_replica::Now;
use quorate_security::Guard;
use quorate_wire::describe_quorum::DescribedProblem;
use quorate_wire::problems::{Problem, Problems, describe};
use serde::Serialize;
pub use status::ProblemJson;

pub use connections::connections_max;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// How long an HTTP request waits for the raft loop. An iteration takes well under a millisecond,
/// so a longer delay is worth reporting, and it blocks other HTTP requests.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the node's status is cached. This limits queries to the raft loop to 50 per second,
/// regardless of the HTTP request rate.
pub(crate) const STATUS_CACHE_TTL_MS: u64 = 20;

/// How long a follower's `/api/status` waits for the leader's view of the quorum. The wait blocks
/// other HTTP requests, so it is shorter than the usual timeout of a health probe.
const LEADER_VIEW_TIMEOUT_MS: u64 = 500;

/// How long `/api/status` responds without waiting after the leader has not sent its view in time.
const LEADER_VIEW_BACKOFF_MS: u64 = 5_000;

const FOREIGN_HOST_MESSAGE: &str = "a browser must use an IP address, localhost or a name of this \
    node, so that no web page can read this port. Add other names to quorate.host.names\n";

/// Static information about a running node.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The value of `node.id`.
    pub node_id: NodeId,
    /// The value of `cluster.id`.
    pub cluster_id: String,
    /// The value of `directory.id`.
    pub directory_id: String,
    /// The start time of the process, in ms since the Unix epoch.
    pub started_ms: i64,
    /// Name of the log's topic.
    pub topic: String,
    /// The directory that contains the log's files.
    pub log_dir: PathBuf,
    /// The number of dedicated client threads, or 0 if the raft loop serves clients.
    pub client_loops: usize,
    /// The names under which a browser may open the admin listener.
    pub host_names: Vec<String>,
}

/// Information about the file system that holds the log.
#[derive(Clone, Debug, Default)]
pub struct FileSystemInfo {
    /// The file system type, such as `ext4`.
    pub name: String,
    /// The metric label for a durability guarantee that the file system lacks, if any.
    pub durability_risk: Option<&'static str>,
}

/// State that several threads update and the admin listener reads.
#[derive(Clone, Default)]
pub struct Shared {
    /// The queue depths of the background threads.
    pub background: Arc<BackgroundCounts>,
    /// The problems that the node has detected in its quorum.
    pub problems: Problems,
    /// The node's TLS, authentication and access control state.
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

/// The data sources of the admin listener.
pub struct Admin {
    /// Static information about the node.
    pub facts: Facts,
    /// The metrics that the event loops publish.
    pub metrics: Arc<Metrics>,
    /// State that is updated by several threads.
    pub shared: Shared,
    /// The handle for requesting the node's status from the raft loop.
    pub inquirer: Inquirer,
    /// The clock that the event loops also use.
    pub clock: Clock,
}

/// Exposes the HTTP parser for fuzzing. Returns `None` if `bytes` is incomplete, and otherwise
/// whether it is an acceptable request.
#[must_use]
pub fn is_valid_http_request(bytes: &[u8]) -> Option<bool> {
    match http::parse(bytes) {
        http::ParseOutcome::Partial => None,
        http::ParseOutcome::Get(request) => {
            let _ = request.has_query_param("verbose");
            Some(true)
        }
        http::ParseOutcome::Refused(response) => {
            assert!(!response.into_bytes(false).is_empty());
            Some(false)
        }
    }
}

/// The admin endpoints of one node, shared by the listener thread and an embedding application.
pub struct Pages(Mutex<RequestHandler>);

impl Pages {
    /// Creates the admin endpoints. `peer_traffic` holds the counters of peer connections, and
    /// `sync_latency` the combined write and flush latency of write groups.
    #[must_use]
    pub fn new(
        sources: Admin,
        peer_traffic: Arc<Traffic>,
        sync_latency: Arc<crate::metrics::Histogram>,
        file_system: FileSystemInfo,
        logging_queue_stats: fn() -> LogQueue,
    ) -> Arc<Self> {
        Arc::new(Self(Mutex::new(RequestHandler {
            sources,
            peer_traffic,
            sync_latency,
            file_system,
            logging_queue_stats,
            loop_registry: Arc::default(),
            segment_counter: None,
            metrics_history: MetricsHistory::default(),
            last_status_query: None,
            skip_leader_view_wait_until: quorate_raft::Instant::default(),
        })))
    }

    /// Returns the list in which the node's event loops register their threads.
    #[must_use]
    pub fn loop_registry(&self) -> Arc<LoopRegistry> {
        Arc::clone(&self.lock().loop_registry)
    }

    /// Returns the body of `/metrics`. May block briefly on the raft loop and on the disk.
    #[must_use]
    pub fn render_metrics(&self) -> String {
        self.lock().render_metrics()
    }

    /// Returns the main function of the listener thread, which serves `sockets` until `is_over`
    /// returns true.
    ///
    /// # Errors
    /// Fails if the sockets cannot be made non-blocking.
    pub fn serve(
        self: Arc<Self>,
        sockets: Vec<TcpListener>,
        is_over: fn() -> bool,
    ) -> io::Result<impl FnOnce() + Send> {
        let connections = Connections::new(sockets)?;
        self.lock().start_segment_counter();
        Ok(move || self.run(connections, is_over))
    }

    fn lock(&self) -> MutexGuard<'_, RequestHandler> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[allow(clippy::disallowed_methods)] // this loop owns its clock
    fn run(&self, mut connections: Connections, is_over: fn() -> bool) {
        // A scrape must not preempt a commit, but health probes need their share of a busy CPU.
        quorate_ring::run_as_batch_thread();
        let loops = self.loop_registry();
        let mut next_sample = Instant::now();
        while !is_over() {
            let begun = Instant::now();
            if begun >= next_sample {
                let RequestHandler {
                    metrics_history,
                    sources,
                    ..
                } = &mut *self.lock();
                metrics_history.record_sample(sources.clock.read().wall_ms, &sources.metrics);
                loops.sample_cpu_usage(sources.clock.instant());
                next_sample = begun + history::SAMPLE_INTERVAL;
            }
            let respond = |request: &Request| self.lock().respond(request);
            if let Err(error) = connections.run_iteration(next_sample, Instant::now, respond) {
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

/// The request handler and its cached state.
struct RequestHandler {
    sources: Admin,
    peer_traffic: Arc<Traffic>,
    sync_latency: Arc<crate::metrics::Histogram>,
    file_system: FileSystemInfo,
    logging_queue_stats: fn() -> LogQueue,
    loop_registry: Arc<LoopRegistry>,
    /// The counter of log files, whose thread is started on first use.
    segment_counter: Option<SegmentCounter>,
    metrics_history: MetricsHistory,
    /// The time of the last status query, and its error if it failed.
    last_status_query: Option<(quorate_raft::Instant, Option<Silence>)>,
    skip_leader_view_wait_until: quorate_raft::Instant,
}

impl RequestHandler {
    /// Starts the file counter's thread if necessary. On failure, the file metrics are omitted
    /// until the next attempt.
    fn start_segment_counter(&mut self) {
        if self.segment_counter.is_none() {
            self.segment_counter = SegmentCounter::start(self.sources.facts.log_dir.clone()).ok();
        }
    }

    fn render_metrics(&mut self) -> String {
        let now = self.refresh_status();
        self.start_segment_counter();
        let files = self
            .segment_counter
            .as_mut()
            .and_then(SegmentCounter::count);
        self.scrape_inputs(now, files).render()
    }

    /// Returns the problems that this node notices.
    fn current_problems(&self, now: Now) -> Vec<Problem> {
        let reported = self.sources.shared.problems.current(now.instant);
        let node_id = self.sources.facts.node_id;
        loop_metrics::with_placement_problems(reported, &self.loop_registry, node_id)
    }

    fn respond(&mut self, request: &Request) -> Response {
        if request.may_come_from_foreign_page(&self.sources.facts.host_names) {
            return Response::text(403, FOREIGN_HOST_MESSAGE);
        }
        match &*request.path {
            "/" => Response::new(200, CONTENT_TYPE_HTML, STATUS_PAGE_HTML),
            "/livez" => {
                let now = self.refresh_status();
                let check = health::liveness(now.instant, self.last_status_error());
                health_response(&[check], &[], request.has_query_param("verbose"))
            }
            "/readyz" => {
                let now = self.refresh_status();
                let problems = self.current_problems(now);
                let problems: Vec<_> = problems.iter().map(DescribedProblem::from).collect();
                health_response(
                    &self.readiness_checks(now),
                    &problems,
                    request.has_query_param("verbose"),
                )
            }
            "/metrics" => Response::new(200, CONTENT_TYPE_METRICS, self.render_metrics()),
            "/api/status" => self.status_response(),
            "/api/history" => {
                let from = request
                    .query_param("from")
                    .and_then(|from| from.parse().ok());
                json_response(&self.metrics_history.samples_since(from.unwrap_or(0)))
            }
            _ => Response::text(
                404,
                "no such path. The available paths are /, /livez, /readyz, /metrics, /api/status \
                 and /api/history\n",
            ),
        }
    }

    /// Refreshes the node's status from the raft loop unless the cached one is fresh. Returns the
    /// current time.
    fn refresh_status(&mut self) -> Now {
        if let Some(id) = self.sources.inquirer.cluster_id.get() {
            self.sources.facts.cluster_id.clone_from(id);
        }
        let now = self.sources.clock.read();
        let is_fresh = |at: quorate_raft::Instant| now.instant.ms_since(at) < STATUS_CACHE_TTL_MS;
        if !self
            .last_status_query
            .is_some_and(|(at, silence)| silence.is_none() && is_fresh(at))
        {
            let asked = self.sources.inquirer.ask(now.instant, RESPONSE_TIMEOUT);
            self.last_status_query = Some((now.instant, asked.err()));
        }
        // Read the clock again, because the query may have blocked.
        self.sources.clock.read()
    }

    fn last_status_error(&self) -> Option<Silence> {
        self.last_status_query.and_then(|(_, silence)| silence)
    }

    fn last_status(&self) -> Result<&NodeStatus, Silence> {
        match (self.last_status_error(), self.sources.inquirer.last()) {
            (None, Some(status)) => Ok(status),
            (silence, _) => Err(silence.unwrap_or(Silence::NotStarted)),
        }
    }

    fn readiness_checks(&self, now: Now) -> Vec<Check> {
        let mut checks = health::readiness(
            now.instant,
            self.last_status(),
            self.sources.inquirer.status_details(),
        );
        let is_storing_id = self.sources.inquirer.is_storing_history_id();
        checks.extend(is_storing_id.then(health::unstored_history_id_failure));
        checks.extend(health::check_snapshot_failures(
            self.sources.inquirer.snapshot_failures(),
        ));
        checks.extend(
            self.sources
                .inquirer
                .state_machine_report()
                .map(machine::check_state_machine),
        );
        checks.extend(health::check_security(self.sources.shared.guard.as_deref()));
        checks
    }

    fn scrape_inputs(&self, now: Now, segment_files: Option<SegmentFileStats>) -> ScrapeInputs<'_> {
        ScrapeInputs {
            now: now.instant,
            wall_ms: now.wall_ms,
            node_info: &self.sources.facts,
            file_system: &self.file_system,
            metrics: &self.sources.metrics,
            admin_state: &self.sources.shared,
            peer_traffic: &self.peer_traffic,
            sync_latency: &self.sync_latency,
            loop_registry: &self.loop_registry,
            logging_queue_stats: (self.logging_queue_stats)(),
            status: self.last_status(),
            last_status: self.sources.inquirer.last(),
            readiness_checks: self.readiness_checks(now),
            consumer_groups: self.sources.inquirer.consumer_group_report(),
            key_index: self.sources.inquirer.key_index_report(),
            state_machine: self.sources.inquirer.state_machine_report(),
            status_details: self.sources.inquirer.status_details(),
            snapshot_failures: self.sources.inquirer.snapshot_failures(),
            segment_files,
        }
    }

    /// Refreshes the node's status like [`Self::refresh_status`]. A follower also requests the
    /// leader's view of the quorum, and waits for that view unless it has a recent one.
    #[allow(clippy::disallowed_methods)] // this thread has no ring to wait on
    fn refresh_status_and_leader_view(&mut self) -> Now {
        self.sources.inquirer.request_leader_quorum_view();
        let mut now = self.refresh_status();
        let deadline = now.instant.plus_ms(LEADER_VIEW_TIMEOUT_MS);
        while now.instant >= self.skip_leader_view_wait_until && self.is_leader_view_due() {
            if now.instant >= deadline {
                self.skip_leader_view_wait_until = now.instant.plus_ms(LEADER_VIEW_BACKOFF_MS);
                break;
            }
            std::thread::sleep(Duration::from_millis(STATUS_CACHE_TTL_MS));
            now = self.refresh_status();
        }
        now
    }

    /// Returns whether this node has a leader to ask, but no recent view from that leader.
    fn is_leader_view_due(&self) -> bool {
        let view = self.sources.inquirer.leader_quorum_view();
        self.last_status().is_ok_and(|status| {
            status.hears_leader && !view.is_some_and(|view| leader_view::is_fresh(status, view))
        })
    }

    fn status_response(&mut self) -> Response {
        let now = self.refresh_status_and_leader_view();
        let checks = self.readiness_checks(now);
        let facts = &self.sources.facts;
        let last = self.sources.inquirer.last();
        let mut problems_of_leader = Vec::new();
        let mut latency = self.sources.inquirer.status_details().latency.clone();
        let quorum = last.map(|last| {
            let said = self.sources.inquirer.leader_quorum_view();
            let of_leader =
                said.and_then(|said| leader_view::fresh_replicas_and_problems(last, said));
            if of_leader.is_some() {
                latency = said.map(|(_, said)| LatencyReport::from_response(said));
            }
            let (replicas, problems) = of_leader.unzip();
            problems_of_leader = problems.unwrap_or_default();
            status::Quorum::from_status(facts, last, replicas)
        });
        let own = self.current_problems(now);
        let lost_majority = self
            .sources
            .inquirer
            .status_details()
            .lost_majority
            .as_ref();
        let problems = status::merge_problems(&own, problems_of_leader);
        json_response(&status::Status {
            version: env!("CARGO_PKG_VERSION"),
            node: status::Node {
                id: facts.node_id,
                cluster_id: &facts.cluster_id,
                directory_id: &facts.directory_id,
                started_ms: facts.started_ms,
                now_ms: now.wall_ms,
            },
            live: health::liveness(now.instant, self.last_status_error()).ok,
            ready: checks.iter().all(|check| check.ok),
            checks,
            lost_majority: lost_majority.map(Into::into),
            problems,
            loops: self.loop_registry.statuses(now.instant),
            quorum,
            // Every voter diagnoses slow parts, so they are known without the leader too.
            latency: latency.unwrap_or_else(|| LatencyReport {
                slow_parts: self.sources.inquirer.status_details().slow_parts.clone(),
                ..LatencyReport::default()
            }),
            groups: groups::ConsumerGroupsSection::from_report(
                self.sources.inquirer.consumer_group_report(),
                self.sources.shared.guard.as_deref(),
            ),
        })
    }
}

/// The status page, a self-contained HTML file that only contacts this listener.
const STATUS_PAGE_HTML: &str = include_str!("admin/page.html");

/// Builds a health response: 200 if all checks pass, otherwise 503. Details are included on failure
/// or if `verbose` is set. `problems` never affect the status code.
fn health_response(checks: &[Check], problems: &[DescribedProblem], verbose: bool) -> Response {
    let ok = checks.iter().all(|check| check.ok);
    let shown = checks.iter().filter(|check| verbose || !check.ok);
    let mut text: String = shown.map(Check::format_line).collect();
    let problems = problems.iter().filter(|_| verbose || !ok);
    let problems = problems.map(|one| describe(&one.kind, one.node_id, &one.address, &one.text));
    text.extend(problems.map(|problem| format!("[!]{problem}\n")));
    text.push_str(if ok { "ok\n" } else { "not ok\n" });
    Response::text(if ok { 200 } else { 503 }, text)
}

fn json_response(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(text) => Response::new(200, CONTENT_TYPE_JSON, text),
        Err(error) => Response::text(500, format!("{error}\n")),
    }
}
