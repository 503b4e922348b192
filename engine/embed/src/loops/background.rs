//! The background threads: everything that blocks on files or names and must stay off the loops.
//!
//! | thread | work |
//! |---|---|
//! | votes | writes votes; nothing else may hold them up |
//! | files | rolls, truncates and closes the log, and prepares the next segment in small steps |
//! | reads | reads records that are no longer in memory, for consumers and the node itself |
//! | catch-up | reads records and snapshots for other replicas |
//! | scans | does the large reads of consumers, while a CPU is idle |
//! | checks | decompresses and checks batches of clients |
//! | filters | picks the records of lists and watches out of the log |
//! | snapshots | makes snapshots |
//! | late-snapshots | makes those that must catch up with the log, at the usual priority |
//! | searches | searches by time |
//! | scrub | reads the log and the snapshot to find damage |
//! | repairs | repairs damaged segments |
//! | downloads | stores snapshots that the leader sends, removes old ones, and keeps room |
//! | names | starts a thread for each look-up of a host name |
//! | watch | checks every few seconds the log directory and the free space of its disk |
//!
//! They decide nothing: results go back to the loop that asked. `disk_budget.rs` lets them yield to
//! commits.

mod scans;
mod threads;

use crate::crew;
use crate::loops::disk_budget::DiskBudget;
use crate::loops::disk_budget::share::Share;
use crate::loops::disk_budget::sliced_disk::SlicedDisk;
use crate::loops::disk_budget::zeros::measure_saving_ns;
pub use crate::loops::mailbox::Mailbox;
use crate::loops::repair::{RepairDone, RepairTask};
#[doc(hidden)]
pub use crate::released::Task;
use bytes::Bytes;
pub use quorate_observe::metrics::BackgroundCounts;
use quorate_raft::{DirectoryId, ElectionSeq, ElectionState, Endpoint, Holder, NodeId};
use quorate_replica::client_service::{BatchCheck, BatchChecked};
use quorate_replica::replica::{ReadId, SnapshotDone, SnapshotTask};
use quorate_ring::{Appended, SnapshotPace, Waker};
use quorate_security::{ClientSecurity, Guard};
use quorate_storage::{
    DirGone, DirWatch, FileDisk, Job, JobDone, ReadError, ReadPlan, Reader, SnapshotRead,
    write_quorum_state, write_quorum_state_without_voters, write_voter_holders,
};
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::fs::statvfs;
use scans::Scans;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use threads::{RESULTS_MAX, Thread, Threads, Worker};

/// Time between two checks whether the log's directory is still there.
const WATCH_PAUSE: Duration = Duration::from_secs(5);

/// With less free space, no measurement may take any.
const PROBE_FREE_BYTES_MIN: u64 = 16 << 20;

/// A replica that catches up gets at least so many bytes for each new one.
const CATCH_UP_PER_LOG_BYTE: u64 = 2;

/// What came of work in the background.
#[derive(Debug)]
pub enum Done {
    /// A storage job (only in the `fused` placement, where the raft loop drives the log writer).
    Storage(JobDone<FileDisk>),
    /// The quorum-state file is written, or could not be.
    ElectionPersisted {
        /// Which election.
        seq: ElectionSeq,
        /// A failure is final, unless the disk is full: then the vote is written again later.
        result: io::Result<()>,
    },
    /// The processes behind the voter ids are stored, or could not be.
    HoldersStored {
        /// Which version.
        version: u64,
        /// What came of it.
        result: io::Result<()>,
    },
    /// The read ended.
    Read {
        /// Which read.
        id: ReadId,
        /// The records.
        result: Result<Bytes, ReadError>,
    },
    /// Work on snapshots is done.
    Snapshot(Box<SnapshotDone>),
    /// A repair of the log is over.
    Repaired(Box<RepairDone>),
    /// The batches are checked.
    Checked(BatchChecked),
    /// The directory of the log was removed, moved away or replaced.
    DirGone(DirGone),
    /// The name is looked up.
    Resolved {
        /// The name and port.
        endpoint: Endpoint,
        /// Its addresses, best first.
        result: io::Result<Vec<SocketAddr>>,
    },
    #[doc(hidden)]
    LeaderSaid(Option<DescribeQuorumPartitionResponse>),
    #[doc(hidden)]
    Forwarded(u64, Option<ApiResponse>),
}

/// The loops' end of the background threads.
#[derive(Clone)]
pub struct Background {
    shared: Arc<Shared>,
    threads: Threads,
    scans: Scans,
    results: Arc<Mailbox<Done>>,
    /// Ends the watch with the last of its loops.
    _alive: SyncSender<()>,
}

/// What the tasks know of the node.
struct Shared {
    log_dir: PathBuf,
    voters: Vec<NodeId>,
    counts: Arc<BackgroundCounts>,
    guard: Option<Arc<Guard>>,
    appended: Appended,
    budget: Arc<DiskBudget>,
    catch_up: Arc<Share>,
    zeros_saving_ns: OnceLock<u64>,
}

impl Shared {
    /// Measures the free space, and once the saving by zeros.
    fn measure_disk(&self) {
        // Without a response the last one counts.
        let Ok(space) = statvfs(&self.log_dir) else {
            return;
        };
        let free = space.f_bavail * space.f_frsize;
        self.counts.disk_free.store(free, Ordering::Relaxed);
        if self.zeros_saving_ns.get().is_none()
            && free >= PROBE_FREE_BYTES_MIN
            && let Ok(saving_ns) = measure_saving_ns(&self.log_dir)
        {
            self.zeros_saving_ns.get_or_init(|| saving_ns);
        }
    }
}

impl Background {
    /// Starts the threads for the open log in `log_dir`. Results go to the loop behind `waker`.
    /// `guard` says how other nodes are reached.
    ///
    /// # Errors
    /// If a thread can't be started, or the log is not there.
    pub(crate) fn spawn(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
        guard: Option<Arc<Guard>>,
    ) -> io::Result<Self> {
        let results = Mailbox::new(RESULTS_MAX, waker);
        let dir = DirWatch::new(&log_dir)?;
        let (alive, ended) = sync_channel(0);
        let threads = Threads::start(&counts)?;
        let budget = Arc::default();
        let shared = Arc::new(Shared {
            log_dir,
            voters,
            counts,
            guard,
            appended: Appended::default(),
            catch_up: Share::new(&budget, CATCH_UP_PER_LOG_BYTE),
            budget,
            zeros_saving_ns: OnceLock::new(),
        });
        let (told, seen) = (Arc::clone(&results), Arc::clone(&shared));
        crew::spawn("watch", move || {
            watch(&dir, &told, &ended, || seen.measure_disk());
        })?;
        Ok(Self {
            scans: Scans::start(threads.clone())?,
            shared,
            threads,
            results,
            _alive: alive,
        })
    }

    /// The same threads for another loop, with results of its own.
    #[must_use]
    pub fn for_loop(&self, waker: Waker) -> Self {
        Self {
            results: Mailbox::new(RESULTS_MAX, waker),
            ..self.clone()
        }
    }

    /// Says that a client has appended so many bytes.
    pub fn on_append(&self, bytes: usize) {
        self.shared.appended.add(bytes);
    }

    pub(super) fn budget(&self) -> &DiskBudget {
        &self.shared.budget
    }

    /// The time that zeros save for one group, once it is measured.
    pub(super) fn zeros_saving_ns(&self) -> Option<u64> {
        self.shared.zeros_saving_ns.get().copied()
    }

    /// Has `thread` do `step`. Never blocks.
    fn run(&self, thread: Thread, step: impl FnOnce(&mut Worker) -> Done + Send + 'static) {
        self.threads
            .run(thread, Arc::clone(&self.results), Box::new(step));
    }

    /// Runs a blocking job of the log writer.
    pub(crate) fn run_job(&self, job: Job<FileDisk>) {
        let thread = match job.is_prepare() && !job.is_urgent() {
            true => Thread::Spare,
            false => Thread::Files,
        };
        let budget = Arc::clone(&self.shared.budget);
        self.run(thread, move |_| {
            let _step = (job.zero_bytes() > 0).then(|| budget.zeros.begin());
            Done::Storage(job.run())
        });
    }

    /// Writes the quorum-state file. It does not name voters that the log names.
    pub(crate) fn persist_election(
        &self,
        seq: ElectionSeq,
        election: ElectionState,
        are_voters_logged: bool,
    ) {
        let shared = Arc::clone(&self.shared);
        self.run(Thread::Votes, move |_| {
            let dir = &shared.log_dir;
            let result = match are_voters_logged {
                true => write_quorum_state_without_voters(&FileDisk, dir, &election),
                false => write_quorum_state(&FileDisk, dir, &election, &shared.voters),
            };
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
        let (appended, deadline) = (self.shared.appended.clone(), share.deadline());
        self.run(thread, move |_| {
            let mut pace = SnapshotPace::new(appended);
            let mut step = Some(share.next_step(deadline));
            let done = task.run(&SlicedDisk(Arc::clone(&share)), &mut |bytes| {
                drop(step.take());
                share.advance(bytes);
                pace.pass(bytes);
                step = Some(share.next_step(share.deadline()));
                !crew::is_over()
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
        let thread = match check.is_for_reader() {
            true => Thread::Filters,
            false => Thread::Checks,
        };
        self.run(thread, |worker| {
            Done::Checked(check.run(&mut worker.decompressor))
        });
    }

    /// Looks a host name up. There are as many look-ups at a time as names in use:
    /// [`Peers`](quorate_net::peers::Peers) asks for a name again only when it got a response.
    pub(crate) fn resolve(&self, endpoint: Endpoint) {
        let name = endpoint.clone();
        let look_up = move || {
            let result = (&*name.host, name.port)
                .to_socket_addrs()
                .map(Iterator::collect);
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

    /// Does `step` on a thread of its own. `failed` is the result if there is no thread.
    pub(crate) fn run_alone(
        &self,
        step: impl FnOnce() -> Done + Send + 'static,
        failed: impl FnOnce(io::Error) -> Done + Send + 'static,
    ) {
        self.threads
            .run_alone(Arc::clone(&self.results), step, failed);
    }

    /// How other nodes are reached now.
    pub(crate) fn security(&self) -> ClientSecurity {
        self.shared
            .guard
            .as_deref()
            .map(Guard::peers)
            .unwrap_or_default()
    }

    /// Bytes that are free on the disk of the log, if that is known.
    #[must_use]
    pub fn disk_free(&self) -> Option<u64> {
        let free = self.shared.counts.disk_free.load(Ordering::Relaxed);
        Some(free).filter(|free| *free > 0)
    }

    /// The next result, if any.
    #[must_use]
    pub fn next_result(&self) -> Option<Done> {
        self.results.receive()
    }

    pub(crate) fn has_results(&self) -> bool {
        !self.results.is_empty()
    }
}

/// Checks now and then whether the log's directory is still there, and tells it once. `also`: what
/// else is to be done each time.
fn watch(dir: &DirWatch, results: &Mailbox<Done>, ended: &Receiver<()>, also: impl Fn()) {
    also();
    while ended.recv_timeout(WATCH_PAUSE) == Err(RecvTimeoutError::Timeout) {
        also();
        if let Err(gone) = dir.check() {
            let told = results.send(Done::DirGone(gone));
            assert!(told.is_ok(), "a loop reads its results");
            return;
        }
    }
}
