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
//! | scans | serves large consumer reads while a CPU is idle |
//! | checks | decompresses and validates client batches |
//! | filters | filters the log for lists and watches |
//! | snapshots | creates snapshots |
//! | late-snapshots | creates overdue snapshots, at normal priority |
//! | searches | looks up offsets by timestamp |
//! | scrub | reads the log and the snapshot to detect corruption |
//! | repairs | repairs damaged segments |
//! | downloads | stores snapshots from the leader, removes old ones and reserves space |
//! | freeing | frees the blocks of deleted segments and snapshots in steps |
//! | names | spawns a thread for each DNS lookup |
//! | watch | periodically checks the log directory and the free disk space |
//!
//! Workers make no protocol decisions. Each result goes to the mailbox of the loop that submitted
//! the job. `disk_budget.rs` throttles their disk use in favour of commits.

mod scans;
mod threads;

use crate::durable::DurableProgress;
use crate::loops::disk_budget::share::Share;
use crate::loops::disk_budget::sliced_disk::SlicedDisk;
use crate::loops::disk_budget::zeros::measure_saving_ns;
use crate::loops::disk_budget::{DiskBudget, freeing};
pub use crate::loops::mailbox::Mailbox;
use crate::loops::repair::{RepairDone, RepairTask};
#[doc(hidden)]
pub use crate::released::Task;
use crate::thread_group;
use bytes::Bytes;
pub use quorate_observe::metrics::BackgroundCounts;
use quorate_raft::{DirectoryId, ElectionSeq, ElectionState, Endpoint, Holder, NodeId};
use quorate_replica::client_service::{BatchCheck, BatchChecked};
use quorate_replica::replica::{ReadId, SnapshotDone, SnapshotTask};
use quorate_ring::{Appended, SnapshotPace, Waker};
use quorate_security::{ClientSecurity, Guard};
use quorate_storage::{
    DeletedFiles, DirGone, DirWatch, FileDisk, Job, JobDone, ReadError, ReadPlan, Reader,
    SnapshotRead, write_quorum_state, write_quorum_state_without_voters, write_voter_holders,
};
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::fs::statvfs;
use scans::Scans;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use threads::{RESULTS_MAX, Thread, Threads, Worker};

/// Interval between checks that the log directory still exists.
const DIRECTORY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum free disk space required to measure the benefit of zero-filling.
const PROBE_FREE_BYTES_MIN: u64 = 16 << 20;

/// Minimum number of bytes that a lagging replica may read per byte appended, so that it catches
/// up.
const CATCH_UP_PER_LOG_BYTE: u64 = 2;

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
    #[doc(hidden)]
    LeaderSaid(Option<DescribeQuorumPartitionResponse>),
    #[doc(hidden)]
    Forwarded(u64, Option<ApiResponse>),
}

/// A handle through which a loop submits background jobs and receives their results.
#[derive(Clone)]
pub struct Background {
    shared: Arc<Shared>,
    threads: Threads,
    scans: Scans,
    results: Arc<Mailbox<Done>>,
    /// Stops the directory watcher when the last handle is dropped.
    _alive: SyncSender<()>,
}

/// Node state shared with background jobs.
struct Shared {
    log_dir: PathBuf,
    dir_watch: DirWatch,
    voters: Vec<NodeId>,
    counts: Arc<BackgroundCounts>,
    guard: Option<Arc<Guard>>,
    appended: Appended,
    budget: Arc<DiskBudget>,
    catch_up: Arc<Share>,
    deleted: Option<Arc<DeletedFiles>>,
    durable: Arc<DurableProgress>,
    zero_fill_saving_ns: OnceLock<u64>,
}

impl Shared {
    /// Updates the free space gauge, and measures the benefit of zero-filling if it is not known
    /// yet.
    fn measure_disk(&self) {
        // On failure, keep the previous value.
        let Ok(space) = statvfs(&self.log_dir) else {
            return;
        };
        let free = space.f_bavail * space.f_frsize;
        // Deleted files give up their space as soon as it is needed, so they must raise no alarm.
        let deleted = self.deleted.as_deref().map_or(0, DeletedFiles::bytes);
        self.counts.set_free_bytes(free + deleted);
        if self.zero_fill_saving_ns.get().is_none()
            && free >= PROBE_FREE_BYTES_MIN
            && let Ok(saving_ns) = measure_saving_ns(&self.log_dir)
        {
            self.zero_fill_saving_ns.get_or_init(|| saving_ns);
        }
    }
}

impl Background {
    /// Starts the worker threads for the open log in `log_dir`. `waker` wakes the loop that
    /// receives results, and `guard` supplies credentials for connecting to peers. The
    /// `watch_log_directory` thread calls `check_next_start` periodically.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned or the log is missing.
    pub(crate) fn spawn(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
        guard: Option<Arc<Guard>>,
        mut check_next_start: impl FnMut() + Send + 'static,
    ) -> io::Result<Self> {
        let results = Mailbox::new(RESULTS_MAX, waker);
        let dir_watch = DirWatch::new(&log_dir)?;
        let (alive, ended) = sync_channel(0);
        let threads = Threads::start(&counts)?;
        let budget = Arc::default();
        let shared = Arc::new(Shared {
            deleted: freeing::start(&log_dir, &budget)?,
            log_dir,
            dir_watch,
            voters,
            counts,
            guard,
            appended: Appended::default(),
            catch_up: Share::new(&budget, CATCH_UP_PER_LOG_BYTE),
            budget,
            durable: Arc::default(),
            zero_fill_saving_ns: OnceLock::new(),
        });
        let mailbox = Arc::clone(&results);
        let watched = Arc::clone(&shared);
        thread_group::spawn("watch", move || {
            watch_log_directory(&watched.dir_watch, &mailbox, &ended, || {
                watched.measure_disk();
                check_next_start();
            });
        })?;
        Ok(Self {
            scans: Scans::start(threads.clone())?,
            shared,
            threads,
            results,
            _alive: alive,
        })
    }

    /// Returns a handle for another loop, with the same workers and a separate result mailbox.
    #[must_use]
    pub fn for_loop(&self, waker: Waker) -> Self {
        Self {
            results: Mailbox::new(RESULTS_MAX, waker),
            ..self.clone()
        }
    }

    /// Records appended bytes, which determine the pace of snapshots.
    pub fn on_append(&self, bytes: usize) {
        self.shared.appended.add(bytes);
    }

    pub(super) fn dir_watch(&self) -> &DirWatch {
        &self.shared.dir_watch
    }

    pub(crate) fn durable(&self) -> &Arc<DurableProgress> {
        &self.shared.durable
    }

    pub(super) fn budget(&self) -> &DiskBudget {
        &self.shared.budget
    }

    /// Returns the time that zero-filling saves per write group, once measured.
    pub(super) fn zero_fill_saving_ns(&self) -> Option<u64> {
        self.shared.zero_fill_saving_ns.get().copied()
    }

    /// Queues `step` on the given worker thread without blocking.
    fn run(&self, thread: Thread, step: impl FnOnce(&mut Worker) -> Done + Send + 'static) {
        self.threads
            .run(thread, Arc::clone(&self.results), Box::new(step));
    }

    /// Runs a blocking job of the log writer.
    pub(crate) fn run_job(&self, job: Job<FileDisk>) {
        let thread = if job.is_prepare() && !job.is_urgent() {
            Thread::Spare
        } else {
            Thread::Files
        };
        let budget = Arc::clone(&self.shared.budget);
        self.run(thread, move |_| {
            let _step = (job.zero_bytes() > 0).then(|| budget.zero_fill.begin());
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
        let shared = Arc::clone(&self.shared);
        self.run(Thread::Votes, move |_| {
            let dir = &shared.log_dir;
            let result = if are_voters_logged {
                write_quorum_state_without_voters(&FileDisk, dir, &election)
            } else {
                write_quorum_state(&FileDisk, dir, &election, &shared.voters)
            };
            if result.is_ok() {
                shared.durable.on_election_stored(election.epoch);
            }
            Done::ElectionPersisted { seq, result }
        });
    }

    pub(crate) fn store_holders(&self, version: u64, own: DirectoryId, holders: Vec<Holder>) {
        let shared = Arc::clone(&self.shared);
        self.run(Thread::Files, move |_| {
            let result = write_voter_holders(&FileDisk, &shared.log_dir, own, &holders);
            Done::HoldersStored { version, result }
        });
    }

    pub(crate) fn read(&self, id: ReadId, plan: ReadPlan) {
        match plan.reader() {
            Reader::Replica => self.read_for_replica(id, move |disk, worker| {
                plan.run_with(disk, &mut worker.reads, &mut |_| true)
            }),
            Reader::Scrub => self.scrub(id, move || plan.run(&FileDisk)),
            _ => self.scans.read(id, plan, Arc::clone(&self.results)),
        }
    }

    pub(crate) fn read_snapshot(&self, id: ReadId, read: SnapshotRead) {
        match read.reader() {
            Reader::Replica => self.read_for_replica(id, move |disk, _| read.run(disk)),
            Reader::Scrub => self.scrub(id, move || read.run(&FileDisk)),
            _ => self.run(Thread::Reads, move |_| Done::Read {
                id,
                result: read.run(&FileDisk),
            }),
        }
    }

    fn scrub(&self, id: ReadId, read: impl FnOnce() -> Result<Bytes, ReadError> + Send + 'static) {
        let budget = Arc::clone(&self.shared.budget);
        self.run(Thread::Scrub, move |worker| Done::Read {
            id,
            result: worker.scrub.run(&budget, read),
        });
    }

    fn read_for_replica(
        &self,
        id: ReadId,
        read: impl FnOnce(&SlicedDisk, &mut Worker) -> Result<Bytes, ReadError> + Send + 'static,
    ) {
        let share = Arc::clone(&self.shared.catch_up);
        let deadline = share.deadline();
        self.run(Thread::CatchUp, move |worker| {
            share.resume();
            let _step = share.next_step(deadline);
            let result = read(&SlicedDisk(Arc::clone(&share)), worker);
            share.advance(result.as_ref().map_or(0, Bytes::len) as u64);
            Done::Read { id, result }
        });
    }

    pub(crate) fn work_on_snapshot(&self, task: SnapshotTask) {
        let (thread, per_log_byte) = match &task {
            // A thread cannot raise its priority again without a privilege.
            SnapshotTask::Make { plan, .. } if plan.is_late() => {
                (Thread::LateSnapshots, plan.work_per_appended())
            }
            SnapshotTask::Search(..) => (Thread::Searches, 0),
            SnapshotTask::Make { plan, .. } => (Thread::Snapshots, plan.work_per_appended()),
            _ => (Thread::Downloads, 0),
        };
        let share = Share::new(&self.shared.budget, per_log_byte);
        let appended = self.shared.appended.clone();
        let deadline = share.deadline();
        self.run(thread, move |_| {
            let mut pace = SnapshotPace::new(appended);
            let mut step = Some(share.next_step(deadline));
            let done = task.run(&SlicedDisk(Arc::clone(&share)), &mut |bytes| {
                drop(step.take());
                share.advance(bytes);
                pace.pass(bytes);
                step = Some(share.next_step(share.deadline()));
                !thread_group::is_stopping()
            });
            Done::Snapshot(Box::new(done))
        });
    }

    pub(crate) fn repair(&self, task: RepairTask) {
        let security = self.security();
        self.run(Thread::Repairs, move |_| {
            Done::Repaired(Box::new(task.carry_out(&security)))
        });
    }

    pub(crate) fn check(&self, check: BatchCheck) {
        let thread = if check.is_for_reader() {
            Thread::Filters
        } else {
            Thread::Checks
        };
        self.run(thread, |worker| {
            Done::Checked(check.run(&mut worker.decompressor))
        });
    }

    /// Resolves a host name on a new thread. The number of threads is bounded, because
    /// [`Peers`](quorate_net::peers::Peers) has at most one lookup pending per name.
    pub(crate) fn resolve(&self, endpoint: Endpoint) {
        let name = endpoint.clone();
        let look_up = move || {
            let address = (name.host.to_string(), name.port);
            let result = thread_group::until_stopped(move || {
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
        self.threads
            .run_on_new_thread(Arc::clone(&self.results), step, failed);
    }

    /// Returns the current TLS and SASL settings for connecting to peers.
    pub(crate) fn security(&self) -> ClientSecurity {
        self.shared
            .guard
            .as_deref()
            .map(Guard::peers)
            .unwrap_or_default()
    }

    /// Returns the free bytes on the log's disk, or `None` if they have not been measured.
    #[must_use]
    pub fn disk_free(&self) -> Option<u64> {
        self.shared.counts.free_bytes()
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
