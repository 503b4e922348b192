//! Worker threads for blocking or CPU-heavy jobs that must not run on an event loop.
//!
//! Each kind of job has its own thread, so that a long snapshot cannot delay a vote.
//!
//! | thread | work |
//! |---|---|
//! | votes | persists the election state |
//! | files | rolls, truncates and closes the log, and preallocates the next segment |
//! | reads | reads records that are no longer in memory, for consumers and the node itself |
//! | catch-up | reads records and snapshots for other replicas |
//! | scans | serves large consumer reads, so that they do not delay small ones |
//! | checks | decompresses and validates client batches |
//! | filters | filters the log for lists and watches |
//! | snapshots | creates snapshots |
//! | searches | looks up offsets by timestamp |
//! | scrub | reads the log and the snapshot to detect corruption |
//! | repairs | repairs damaged segments |
//! | downloads | stores and removes snapshots, reserves space, and saves and loads the key index |
//! | freeing | frees the blocks of deleted segments and snapshots in steps |
//! | names | spawns a thread for each DNS lookup |
//! | watch | periodically checks the log directory, the free disk space and the CPU usage |
//!
//! Workers make no protocol decisions. Each result goes to the mailbox of the loop that submitted
//! the job. `disk_budget.rs` throttles their disk use in favour of commits, and
//! `cpu_share.rs` explains how they share the CPUs with the loops.

mod threads;

use crate::durable::DurableProgress;
use crate::loops::disk_budget::share::JobPacer;
use crate::loops::disk_budget::sliced_disk::ThrottledDisk;
use crate::loops::disk_budget::zeros::measure_zero_fill_saving_ns;
use crate::loops::disk_budget::{DiskBudget, freeing};
pub use crate::loops::mailbox::Mailbox;
use crate::loops::repair::{RepairDone, RepairTask};
use crate::machine::cpu_usage::SharedCpuUsage;
use crate::thread_group;
use bytes::Bytes;
pub use quorate_observe::metrics::BackgroundCounts;
use quorate_raft::{DirectoryId, ElectionSeq, ElectionState, Endpoint, Holder, NodeId};
use quorate_replica::client_service::{BatchCheck, BatchChecked};
use quorate_replica::replica::{ReadId, SnapshotDone, SnapshotTask};
use quorate_ring::{Appended, SnapshotPace, Waker};
use quorate_security::{ClientSecurity, Guard};
use quorate_storage::{
    DeletedFiles, DirGone, DirWatch, FileDisk, Job, JobDone, ReadError, ReadPlan, ReadRequester,
    SnapshotRead, read_quorum_state, write_quorum_state, write_quorum_state_without_voters,
    write_voter_holders,
};
use rustix::fs::statvfs;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use threads::{QUEUED_RESULTS_MAX, WorkerKind, WorkerPool, WorkerState};

/// Interval between checks that the log directory still exists.
const DIRECTORY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum free disk space required to measure the benefit of zero-filling.
const ZERO_FILL_PROBE_FREE_BYTES_MIN: u64 = 16 << 20;

/// Minimum number of bytes that a lagging replica may read per byte appended, so that it catches
/// up.
const CATCH_UP_TO_APPEND_RATIO: u64 = 2;

/// The result of a background job.
#[derive(Debug)]
pub enum Done {
    /// A blocking job of the log writer finished.
    Storage(JobDone<FileDisk>),
    /// A write of the quorum-state file finished.
    ElectionPersisted {
        /// The sequence number of the election state that was written.
        seq: ElectionSeq,
        /// The outcome of the write. A full disk causes a retry, and any other error is fatal.
        result: io::Result<()>,
    },
    /// A write of the file that maps voter ids to processes finished.
    HoldersStored {
        /// The version of the mapping that was written.
        version: u64,
        /// The outcome of the write.
        result: io::Result<()>,
    },
    /// A log or snapshot read finished.
    Read {
        /// The id of the read request.
        id: ReadId,
        /// The bytes read, or the error.
        result: Result<Bytes, ReadError>,
    },
    /// A snapshot task finished.
    Snapshot(Box<SnapshotDone>),
    /// A segment repair finished.
    Repaired(Box<RepairDone>),
    /// Validation or filtering of record batches finished.
    Checked(BatchChecked),
    /// The directory of the log was removed, moved away or replaced.
    DirGone(DirGone),
    /// A DNS lookup finished.
    Resolved {
        /// The host and port that were looked up.
        endpoint: Endpoint,
        /// The resolved addresses, in order of preference.
        result: io::Result<Vec<SocketAddr>>,
    },
}

/// A handle through which a loop submits background jobs and receives their results.
#[derive(Clone)]
pub struct Background {
    job_context: Arc<JobContext>,
    workers: WorkerPool,
    results: Arc<Mailbox<Done>>,
    /// Stops the directory watcher when the last handle is dropped.
    _dir_watcher_guard: SyncSender<()>,
}

/// Node state shared with background jobs.
struct JobContext {
    log_dir: PathBuf,
    dir_watch: DirWatch,
    voters: Vec<NodeId>,
    job_counts: Arc<BackgroundCounts>,
    node_security: Option<Arc<Guard>>,
    appended_bytes: Appended,
    disk_budget: Arc<DiskBudget>,
    catch_up_pacer: Arc<JobPacer>,
    deleted_files: Option<Arc<DeletedFiles>>,
    durable_progress: Arc<DurableProgress>,
    zero_fill_saving_ns: OnceLock<u64>,
}

impl JobContext {
    /// Updates the free space gauge, and measures the benefit of zero-filling if it is not known
    /// yet.
    fn update_disk_measurements(&self) {
        // On failure, keep the previous value.
        let Ok(space) = statvfs(&self.log_dir) else {
            return;
        };
        let free = space.f_bavail * space.f_frsize;
        // Deleted files give up their space as soon as it is needed, so they must raise no alarm.
        let deleted = self
            .deleted_files
            .as_deref()
            .map_or(0, DeletedFiles::backlog_bytes);
        self.job_counts.set_free_bytes(free + deleted);
        if self.zero_fill_saving_ns.get().is_none()
            && free >= ZERO_FILL_PROBE_FREE_BYTES_MIN
            && let Ok(saving_ns) = measure_zero_fill_saving_ns(&self.log_dir)
        {
            self.zero_fill_saving_ns.get_or_init(|| saving_ns);
        }
    }
}

impl Background {
    /// Starts the worker threads for the open log in `log_dir`. `waker` wakes the loop that
    /// receives results, and `node_security` supplies credentials for connecting to peers. The
    /// `watch_log_directory` thread periodically updates `cpu_usage`, with the calling thread as
    /// the raft loop, and calls `check_next_start`.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned or the log is missing.
    pub(crate) fn spawn(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        job_counts: Arc<BackgroundCounts>,
        waker: Waker,
        node_security: Option<Arc<Guard>>,
        cpu_usage: &SharedCpuUsage,
        mut check_next_start: impl FnMut() + Send + 'static,
    ) -> io::Result<Self> {
        let results = Mailbox::new(QUEUED_RESULTS_MAX, waker);
        let dir_watch = DirWatch::new(&log_dir)?;
        let (alive, ended) = sync_channel(0);
        let workers = WorkerPool::start(&job_counts)?;
        let disk_budget = Arc::default();
        let job_context = Arc::new(JobContext {
            deleted_files: freeing::spawn_reclaim_thread(&log_dir, &disk_budget)?,
            log_dir,
            dir_watch,
            voters,
            job_counts,
            node_security,
            appended_bytes: Appended::default(),
            catch_up_pacer: JobPacer::new(&disk_budget, CATCH_UP_TO_APPEND_RATIO),
            disk_budget,
            durable_progress: Arc::default(),
            zero_fill_saving_ns: OnceLock::new(),
        });
        let mailbox = Arc::clone(&results);
        let watched = Arc::clone(&job_context);
        let mut sample_cpu_usage = cpu_usage.sampler();
        thread_group::spawn("watch", move || {
            watch_log_directory(&watched.dir_watch, &mailbox, &ended, || {
                sample_cpu_usage();
                watched.update_disk_measurements();
                check_next_start();
            });
        })?;
        Ok(Self {
            job_context,
            workers,
            results,
            _dir_watcher_guard: alive,
        })
    }

    /// Returns a handle for another loop, with the same workers and a separate result mailbox.
    #[must_use]
    pub fn for_loop(&self, waker: Waker) -> Self {
        Self {
            results: Mailbox::new(QUEUED_RESULTS_MAX, waker),
            ..self.clone()
        }
    }

    /// Records appended bytes, which determine the pace of snapshots.
    pub fn on_append(&self, bytes: usize) {
        self.job_context.appended_bytes.add(bytes);
    }

    pub(super) fn dir_watch(&self) -> &DirWatch {
        &self.job_context.dir_watch
    }

    pub(crate) fn durable_progress(&self) -> &Arc<DurableProgress> {
        &self.job_context.durable_progress
    }

    pub(super) fn disk_budget(&self) -> &DiskBudget {
        &self.job_context.disk_budget
    }

    /// Returns the time that zero-filling saves per write group, once measured.
    pub(super) fn zero_fill_saving_ns(&self) -> Option<u64> {
        self.job_context.zero_fill_saving_ns.get().copied()
    }

    /// Queues `step` on the given worker thread without blocking.
    fn submit_job(
        &self,
        thread: WorkerKind,
        step: impl FnOnce(&mut WorkerState) -> Done + Send + 'static,
    ) {
        self.workers
            .submit_job(thread, Arc::clone(&self.results), Box::new(step));
    }

    /// Runs a blocking job of the log writer.
    pub(crate) fn run_job(&self, job: Job<FileDisk>) {
        let thread = if job.is_prepare() && !job.is_urgent() {
            WorkerKind::Spare
        } else {
            WorkerKind::Files
        };
        let budget = Arc::clone(&self.job_context.disk_budget);
        self.submit_job(thread, move |_| {
            let _step = (job.zero_fill_bytes() > 0).then(|| budget.zero_fill_io.begin_step());
            Done::Storage(job.run())
        });
    }

    /// Queues a write of the quorum-state file. The voter list is omitted if the log stores it.
    pub(crate) fn persist_election(
        &self,
        seq: ElectionSeq,
        election: ElectionState,
        are_voters_logged: bool,
    ) {
        let shared = Arc::clone(&self.job_context);
        self.submit_job(WorkerKind::Votes, move |_| {
            let dir = &shared.log_dir;
            let result = if are_voters_logged {
                write_quorum_state_without_voters(&FileDisk, dir, &election)
            } else {
                write_quorum_state(&FileDisk, dir, &election, &shared.voters)
            };
            if result.is_ok() {
                shared.durable_progress.on_election_stored(election.epoch);
            }
            Done::ElectionPersisted { seq, result }
        });
    }

    /// Queues a rewrite of the quorum-state file with the same election and no voter list. The job
    /// runs in order with the other writes of that file.
    pub(crate) fn remove_voters_from_quorum_state(&self) {
        let shared = Arc::clone(&self.job_context);
        let rewrite = move || {
            let dir = &shared.log_dir;
            if let Ok(Some(election)) = read_quorum_state(&FileDisk, dir) {
                // The old file stays valid after a failure, and the next election replaces it.
                let _ = write_quorum_state_without_voters(&FileDisk, dir, &election);
            }
        };
        self.workers
            .submit_job_without_result(WorkerKind::Votes, rewrite);
    }

    pub(crate) fn store_holders(&self, version: u64, own: DirectoryId, holders: Vec<Holder>) {
        let shared = Arc::clone(&self.job_context);
        self.submit_job(WorkerKind::Files, move |_| {
            let result = write_voter_holders(&FileDisk, &shared.log_dir, own, &holders);
            Done::HoldersStored { version, result }
        });
    }

    pub(crate) fn read(&self, id: ReadId, plan: ReadPlan) {
        match plan.requester() {
            ReadRequester::Replica => {
                self.read_for_replica(id, move |disk, worker| worker.read_log(&plan, disk));
            }
            ReadRequester::Scrub => self.submit_scrub_read(id, move || plan.run(&FileDisk)),
            _ => {
                let thread = if plan.may_wait() {
                    WorkerKind::Scans
                } else {
                    WorkerKind::Reads
                };
                self.submit_job(thread, move |worker| Done::Read {
                    id,
                    result: worker.read_log(&plan, &FileDisk),
                });
            }
        }
    }

    pub(crate) fn read_snapshot(&self, id: ReadId, read: SnapshotRead) {
        match read.requester() {
            ReadRequester::Replica => self.read_for_replica(id, move |disk, _| read.run(disk)),
            ReadRequester::Scrub => self.submit_scrub_read(id, move || read.run(&FileDisk)),
            _ => self.submit_job(WorkerKind::Reads, move |_| Done::Read {
                id,
                result: read.run(&FileDisk),
            }),
        }
    }

    fn submit_scrub_read(
        &self,
        id: ReadId,
        read: impl FnOnce() -> Result<Bytes, ReadError> + Send + 'static,
    ) {
        let budget = Arc::clone(&self.job_context.disk_budget);
        self.submit_job(WorkerKind::Scrub, move |worker| Done::Read {
            id,
            result: worker.scrub_throttle.run_throttled(&budget, read),
        });
    }

    fn read_for_replica<F>(&self, id: ReadId, read: F)
    where
        F: FnOnce(&ThrottledDisk, &mut WorkerState) -> Result<Bytes, ReadError> + Send + 'static,
    {
        let share = Arc::clone(&self.job_context.catch_up_pacer);
        let deadline = share.step_start_deadline();
        self.submit_job(WorkerKind::CatchUp, move |worker| {
            share.reset_lag_if_idle();
            let _step = share.wait_and_begin_step(deadline);
            let result = read(&ThrottledDisk(Arc::clone(&share)), worker);
            share.record_progress(result.as_ref().map_or(0, Bytes::len) as u64);
            Done::Read { id, result }
        });
    }

    pub(crate) fn work_on_snapshot(&self, task: SnapshotTask) {
        let (thread, per_log_byte, yields_cpu) = match &task {
            SnapshotTask::Make { plan, .. } => (
                WorkerKind::Snapshots,
                plan.work_bytes_per_appended_byte(),
                !plan.is_overdue_and_expensive(),
            ),
            SnapshotTask::Search(..) => (WorkerKind::Searches, 0, true),
            _ => (WorkerKind::Downloads, 0, false),
        };
        let share = JobPacer::new(&self.job_context.disk_budget, per_log_byte);
        let appended = self.job_context.appended_bytes.clone();
        let deadline = share.step_start_deadline();
        self.submit_job(thread, move |worker| {
            let mut pace = SnapshotPace::new(appended);
            let mut step = Some(share.wait_and_begin_step(deadline));
            let done = task.run(&ThrottledDisk(Arc::clone(&share)), &mut |bytes| {
                drop(step.take());
                share.record_progress(bytes);
                pace.pass(bytes);
                if yields_cpu {
                    worker.cpu.yield_if_due();
                }
                step = Some(share.wait_and_begin_step(share.step_start_deadline()));
                !thread_group::is_stopping()
            });
            Done::Snapshot(Box::new(done))
        });
    }

    pub(crate) fn repair(&self, task: RepairTask) {
        let security = self.security();
        self.submit_job(WorkerKind::Repairs, move |_| {
            Done::Repaired(Box::new(task.carry_out(&security)))
        });
    }

    pub(crate) fn check(&self, check: BatchCheck) {
        let thread = if check.is_consumer_filter_job() {
            WorkerKind::Filters
        } else {
            WorkerKind::Checks
        };
        self.submit_job(thread, |worker| {
            Done::Checked(check.run(&mut worker.decompressor))
        });
    }

    /// Resolves a host name on a new thread. The number of threads is bounded, because
    /// [`Peers`](quorate_net::peers::Peers) has at most one lookup pending per name.
    pub(crate) fn resolve(&self, endpoint: Endpoint) {
        let name = endpoint.clone();
        let look_up = move || {
            let address = (name.host.to_string(), name.port);
            let result = thread_group::run_unless_stopped(move || {
                address.to_socket_addrs().map(Iterator::collect)
            });
            Done::Resolved {
                endpoint: name,
                result,
            }
        };
        self.run_alone(look_up, |error| Done::Resolved {
            endpoint,
            result: Err(error),
        });
    }

    /// Runs `step` on a new thread. If spawning fails, `failed` builds the result.
    pub(crate) fn run_alone(
        &self,
        step: impl FnOnce() -> Done + Send + 'static,
        failed: impl FnOnce(io::Error) -> Done + Send + 'static,
    ) {
        self.workers
            .run_on_new_thread(Arc::clone(&self.results), step, failed);
    }

    /// Returns the current TLS and SASL settings for connecting to peers.
    pub(crate) fn security(&self) -> ClientSecurity {
        self.job_context
            .node_security
            .as_deref()
            .map(Guard::peers)
            .unwrap_or_default()
    }

    /// Returns the free bytes on the log's disk, or `None` if they have not been measured.
    #[must_use]
    pub fn disk_free(&self) -> Option<u64> {
        self.job_context.job_counts.free_bytes()
    }

    /// Returns the next finished job's result, if any.
    #[must_use]
    pub fn next_result(&self) -> Option<Done> {
        self.results.receive()
    }

    pub(crate) fn has_results(&self) -> bool {
        !self.results.is_empty()
    }
}

/// Periodically calls `also` and checks that the log directory still exists. Reports its
/// disappearance once and exits.
fn watch_log_directory(
    dir: &DirWatch,
    results: &Mailbox<Done>,
    ended: &Receiver<()>,
    mut also: impl FnMut(),
) {
    also();
    while ended.recv_timeout(DIRECTORY_CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        also();
        if let Err(gone) = dir.check() {
            let sent = results.send(Done::DirGone(gone));
            assert!(sent.is_ok(), "a loop reads its results");
            return;
        }
    }
}
