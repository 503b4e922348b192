//! The background threads: everything that blocks on files or names and must stay off the loops.
//!
//! | thread | work |
//! |---|---|
//! | votes | writes votes; nothing else may hold them up |
//! | files | rolls, truncates and closes the log, and prepares the next segment in small steps |
//! | reads | reads records that are no longer in memory, for followers and consumers |
//! | scans | does the large reads of consumers, while a CPU is idle |
//! | checks | decompresses and checks batches of clients |
//! | snapshots | makes snapshots |
//! | repairs | repairs damaged segments |
//! | downloads | stores snapshots that the leader sends, removes old ones, and searches by time |
//! | names | starts a thread for each name look-up and each question to the leader |
//! | watch | checks every few seconds the log directory and the free space of its disk |
//!
//! They decide nothing: results go back to the loop that asked.

mod scans;

pub use crate::loops::mailbox::Mailbox;
use crate::loops::repair::{RepairDone, RepairTask};
use bytes::Bytes;
use quorate_client::blocking_client::BlockingClient;
use quorate_client::describe_client::LeaderClient;
use quorate_format::Decompressor;
pub use quorate_observe::metrics::BackgroundCounts;
use quorate_raft::{DirectoryId, ElectionSeq, ElectionState, Endpoint, Holder, NodeId};
use quorate_replica::client_service::{BatchCheck, BatchChecked, Forward, LeaderQuestion};
use quorate_replica::replica::{ReadId, SnapshotDone, SnapshotTask};
use quorate_ring::{Waker, give_way_to_loops};
use quorate_security::{ClientSecurity, Guard};
use quorate_storage::{
    Appended, DirGone, DirWatch, FileDisk, Job, JobDone, ReadError, ReadPlan, ReadState,
    SnapshotPace, SnapshotRead, write_quorum_state, write_quorum_state_without_voters,
    write_voter_holders,
};
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::fs::statvfs;
use scans::Scans;
use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Tasks that may wait for a thread. The loops have few under way at a time: one storage job,
/// one state file, some dozens of reads, a name per peer.
const TASKS_MAX: usize = 4096;

/// Results that may wait for a loop; never fewer than tasks, so that the thread never blocks on a
/// loop that waits for it.
const RESULTS_MAX: usize = 4 * TASKS_MAX;

/// Pause between two steps of preparing a spare segment, so that commits keep the disk. A step that
/// meets a commit costs it much the same whatever its size, so there are few of them.
const PREPARE_PAUSE: Duration = Duration::from_millis(10);

/// Time between two looks whether the log's directory is still there.
const WATCH_PAUSE: Duration = Duration::from_secs(5);

/// Something to do in the background.
#[derive(Debug)]
pub enum Task {
    /// A blocking job of the log writer.
    Storage(Job<FileDisk>),
    /// Write the quorum-state file.
    PersistElection {
        /// Comes back.
        seq: ElectionSeq,
        /// What to write.
        election: ElectionState,
        /// The log names the voters, so the file does not.
        are_voters_logged: bool,
    },
    /// Store which process holds which voter id.
    StoreHolders {
        /// Comes back.
        version: u64,
        /// This node's data directory.
        own: DirectoryId,
        /// The processes behind the voter ids.
        holders: Vec<Holder>,
    },
    /// Read from the log.
    Read {
        /// Comes back.
        id: ReadId,
        /// What to read.
        plan: ReadPlan,
    },
    /// Read from a snapshot. The result is that of a read.
    ReadSnapshot {
        /// Comes back.
        id: ReadId,
        /// What to read.
        read: SnapshotRead,
    },
    /// Make, store or remove snapshots.
    Snapshot(SnapshotTask),
    /// Repair the log with the records of other voters.
    Repair(RepairTask),
    /// Check compressed batches.
    Check(BatchCheck),
    /// Look a host name up.
    Resolve {
        /// The name and port; comes back.
        endpoint: Endpoint,
    },
    /// Ask the leader how the quorum is.
    AskLeader(LeaderQuestion),
    /// Pass a request on to the leader.
    Forward(Forward),
}

/// What came of a [`Task`] of the raft loop.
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
    /// What the leader says of the quorum, if it does.
    LeaderSaid(Option<DescribeQuorumPartitionResponse>),
    /// The leader's response to the request with this id, if it has responded.
    Forwarded(u64, Option<ApiResponse>),
}

/// The number of tasks on the thread that carries `task` out.
fn count_of<'a>(counts: &'a BackgroundCounts, task: &Task) -> &'a AtomicI64 {
    match task {
        Task::Storage(_) | Task::PersistElection { .. } | Task::StoreHolders { .. } => {
            &counts.files
        }
        Task::Read { .. } | Task::ReadSnapshot { .. } => &counts.reads,
        Task::Snapshot(_) | Task::Repair(_) => &counts.snapshots,
        Task::Check(_) => &counts.checks,
        Task::Resolve { .. } | Task::AskLeader(_) | Task::Forward(_) => &counts.names,
    }
}

fn count_end(counts: &BackgroundCounts, done: &Done) {
    let thread = match done {
        Done::Storage(_) | Done::ElectionPersisted { .. } | Done::HoldersStored { .. } => {
            &counts.files
        }
        Done::Read { .. } => &counts.reads,
        Done::Snapshot(_) | Done::Repaired(_) => &counts.snapshots,
        Done::Checked(_) => &counts.checks,
        Done::Resolved { .. } | Done::LeaderSaid(_) | Done::Forwarded(..) => &counts.names,
        // Nobody asked.
        Done::DirGone(_) => return,
    };
    thread.fetch_sub(1, Ordering::Relaxed);
}

/// The loops' end of the background thread.
#[derive(Clone)]
pub struct Background {
    counts: Arc<BackgroundCounts>,
    votes: SyncSender<Assignment>,
    files: SyncSender<Assignment>,
    reads: SyncSender<Assignment>,
    scans: Scans,
    snapshots: SyncSender<Assignment>,
    repairs: SyncSender<Assignment>,
    downloads: SyncSender<Assignment>,
    checks: SyncSender<Assignment>,
    names: SyncSender<Assignment>,
    results: Arc<Mailbox<Done>>,
    appended: Appended,
    /// Ends the watch with the last of its loops.
    _alive: SyncSender<()>,
}

/// A task, and where its result goes.
type Assignment = (Task, Arc<Mailbox<Done>>);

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
        let (told, seen) = (Arc::clone(&results), Arc::clone(&counts));
        let path = log_dir.clone();
        std::thread::Builder::new()
            .name("watch".into())
            .spawn(move || {
                watch(&dir, &told, &ended, || {
                    // Without a response the last one counts.
                    if let Ok(space) = statvfs(&path) {
                        let free = space.f_bavail * space.f_frsize;
                        seen.disk_free.store(free, Ordering::Relaxed);
                    }
                });
            })?;
        let appended = Appended::default();
        let start = |name: &str, gives_way: bool| {
            let (tasks, receiver) = sync_channel(TASKS_MAX);
            let worker = Worker {
                log_dir: log_dir.clone(),
                voters: voters.clone(),
                counts: Arc::clone(&counts),
                receiver,
                prepare: VecDeque::new(),
                decompressor: Decompressor::new(),
                reads: ReadState::default(),
                leader: Arc::new(Mutex::new(match guard.clone() {
                    Some(guard) => LeaderClient::new(move || guard.peers()),
                    None => LeaderClient::default(),
                })),
                guard: guard.clone(),
                appended: appended.clone(),
            };
            std::thread::Builder::new()
                .name(name.into())
                .spawn(move || {
                    if gives_way {
                        give_way_to_loops();
                    }
                    worker.run();
                })?;
            io::Result::Ok(tasks)
        };
        let reads = start("reads", true)?;
        Ok(Self {
            votes: start("votes", false)?,
            files: start("files", false)?,
            scans: Scans::start(Arc::clone(&counts), reads.clone())?,
            reads,
            snapshots: start("snapshots", true)?,
            repairs: start("repairs", true)?,
            downloads: start("downloads", true)?,
            checks: start("checks", true)?,
            names: start("names", false)?,
            results,
            counts,
            appended,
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
        self.appended.add(bytes);
    }

    /// Hands a task over. Never blocks.
    ///
    /// # Panics
    /// If `TASKS_MAX` tasks of its kind wait already: the loops bound what they have under way.
    pub fn start_task(&self, task: Task) {
        count_of(&self.counts, &task).fetch_add(1, Ordering::Relaxed);
        let Some(task) = self.scans.offer(task, &self.results) else {
            return;
        };
        let thread = match &task {
            Task::PersistElection { .. } => &self.votes,
            Task::Storage(_) | Task::StoreHolders { .. } => &self.files,
            Task::Read { .. } | Task::ReadSnapshot { .. } => &self.reads,
            Task::Snapshot(SnapshotTask::Make { .. }) => &self.snapshots,
            Task::Snapshot(_) => &self.downloads,
            Task::Repair(_) => &self.repairs,
            Task::Check(_) => &self.checks,
            Task::Resolve { .. } | Task::AskLeader(_) | Task::Forward(_) => &self.names,
        };
        match thread.try_send((task, Arc::clone(&self.results))) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => panic!("more than {TASKS_MAX} background tasks"),
            Err(TrySendError::Disconnected(_)) => panic!("a background thread ended"),
        }
    }

    /// Bytes that are free on the disk of the log, if that is known.
    #[must_use]
    pub fn disk_free(&self) -> Option<u64> {
        let free = self.counts.disk_free.load(Ordering::Relaxed);
        Some(free).filter(|free| *free > 0)
    }

    /// The next result, if any.
    #[must_use]
    pub fn next_result(&self) -> Option<Done> {
        self.results.receive()
    }
}

struct Worker {
    log_dir: PathBuf,
    voters: Vec<NodeId>,
    counts: Arc<BackgroundCounts>,
    receiver: Receiver<Assignment>,
    prepare: VecDeque<(Job<FileDisk>, Arc<Mailbox<Done>>)>,
    decompressor: Decompressor,
    reads: ReadState,
    /// Kept from one question to the next.
    leader: Arc<Mutex<LeaderClient>>,
    guard: Option<Arc<Guard>>,
    appended: Appended,
}

/// Looks now and then whether the log's directory is still there, and tells it once. `look`: what
/// else is to be done each time.
fn watch(dir: &DirWatch, results: &Mailbox<Done>, ended: &Receiver<()>, look: impl Fn()) {
    look();
    while ended.recv_timeout(WATCH_PAUSE) == Err(RecvTimeoutError::Timeout) {
        look();
        if let Err(gone) = dir.check() {
            let told = results.send(Done::DirGone(gone));
            assert!(told.is_ok(), "a loop reads its results");
            return;
        }
    }
}

impl Worker {
    fn run(mut self) {
        loop {
            let next = if self.prepare.is_empty() {
                self.receiver
                    .recv()
                    .map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                self.receiver.recv_timeout(PREPARE_PAUSE)
            };
            match next {
                Ok((Task::Storage(job), results)) if job.is_prepare() && !job.is_urgent() => {
                    self.prepare.push_back((job, results));
                }
                Ok((Task::Resolve { endpoint }, results)) => self.look_up(endpoint, results),
                Ok((Task::AskLeader(question), results)) => self.ask_leader(question, results),
                Ok((Task::Forward(forward), results)) => self.forward(forward, results),
                Ok((vote @ Task::PersistElection { .. }, results)) => {
                    let newest = self.skip_to_newest(vote);
                    let done = self.carry_out(newest);
                    self.post(&results, done);
                }
                Ok((task, results)) => {
                    let done = self.carry_out(task);
                    self.post(&results, done);
                }
                Err(RecvTimeoutError::Timeout) => self.prepare_one_step(),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Skips elections that a newer one replaces. One write is enough for all of them, and with
    /// slow fsyncs the others would hold it up. The thread for votes has no other tasks.
    fn skip_to_newest(&self, vote: Task) -> Task {
        let mut newest = vote;
        while let Ok((next, _)) = self.receiver.try_recv() {
            let is_vote = matches!(next, Task::PersistElection { .. });
            assert!(is_vote, "another task on the thread for votes");
            count_of(&self.counts, &newest).fetch_sub(1, Ordering::Relaxed);
            newest = next;
        }
        newest
    }

    fn prepare_one_step(&mut self) {
        if let Some((job, results)) = self.prepare.pop_front() {
            let done = Done::Storage(job.run());
            self.post(&results, done);
        }
    }

    fn carry_out(&mut self, task: Task) -> Done {
        match task {
            Task::Storage(job) => Done::Storage(job.run()),
            Task::PersistElection {
                seq,
                election,
                are_voters_logged,
            } => {
                let dir = &self.log_dir;
                let result = match are_voters_logged {
                    true => write_quorum_state_without_voters(&FileDisk, dir, &election),
                    false => write_quorum_state(&FileDisk, dir, &election, &self.voters),
                };
                Done::ElectionPersisted { seq, result }
            }
            Task::StoreHolders {
                version,
                own,
                holders,
            } => Done::HoldersStored {
                version,
                result: write_voter_holders(&FileDisk, &self.log_dir, own, &holders),
            },
            Task::Read { id, plan } => Done::Read {
                id,
                result: plan.run_with(&FileDisk, &mut self.reads, &mut |_| true),
            },
            Task::ReadSnapshot { id, read } => Done::Read {
                id,
                result: read.run(&FileDisk),
            },
            Task::Snapshot(task) => {
                let mut pace = SnapshotPace::new(self.appended.clone());
                let done = task.run(&FileDisk, &mut |bytes| {
                    pace.pass(bytes);
                    true
                });
                Done::Snapshot(Box::new(done))
            }
            Task::Repair(task) => Done::Repaired(Box::new(task.carry_out(&self.security()))),
            Task::Check(check) => Done::Checked(check.run(&mut self.decompressor)),
            Task::Resolve { .. } | Task::AskLeader(_) | Task::Forward(_) => {
                unreachable!("tasks that wait for the network have their own thread")
            }
        }
    }

    /// Starts a look-up. There are as many at a time as names in use:
    /// [`Peers`](quorate_net::peers::Peers) asks for a name again only when it got a response.
    fn look_up(&self, endpoint: Endpoint, results: Arc<Mailbox<Done>>) {
        let (counts, back) = (Arc::clone(&self.counts), Arc::clone(&results));
        let looked_up = endpoint.clone();
        let run = move || {
            let found = (&*endpoint.host, endpoint.port).to_socket_addrs();
            let result = found.map(Iterator::collect);
            post(&counts, &back, Done::Resolved { endpoint, result });
        };
        let thread = std::thread::Builder::new().name("name".into()).spawn(run);
        if let Err(error) = thread {
            let result = Err(error);
            let endpoint = looked_up;
            self.post(&results, Done::Resolved { endpoint, result });
        }
    }

    /// Starts to ask. One question at a time comes from the
    /// [`ClientService`](quorate_replica::client_service::ClientService).
    fn ask_leader(&self, question: LeaderQuestion, results: Arc<Mailbox<Done>>) {
        let (counts, back) = (Arc::clone(&self.counts), Arc::clone(&results));
        let leader = Arc::clone(&self.leader);
        let run = move || {
            let mut leader = leader.lock().unwrap_or_else(PoisonError::into_inner);
            let said = leader.ask(
                &question.endpoint,
                &question.topic,
                LeaderQuestion::PATIENCE,
            );
            post(&counts, &back, Done::LeaderSaid(said));
        };
        let thread = std::thread::Builder::new().name("leader".into()).spawn(run);
        if thread.is_err() {
            self.post(&results, Done::LeaderSaid(None));
        }
    }

    /// Starts to pass a request on. The service bounds how many are under way.
    fn forward(&self, forward: Forward, results: Arc<Mailbox<Done>>) {
        let (counts, back) = (Arc::clone(&self.counts), Arc::clone(&results));
        let id = forward.id;
        let security = self.security();
        let run = move || {
            let (Endpoint { host, port }, name) = (&forward.endpoint, "quorate-forward");
            let leader = BlockingClient::connect(host, *port, name, Forward::PATIENCE, &security);
            let response = leader.and_then(|mut leader| leader.ask(&forward.request));
            post(&counts, &back, Done::Forwarded(id, response.ok()));
        };
        let thread = std::thread::Builder::new().name("forward".into());
        if thread.spawn(run).is_err() {
            self.post(&results, Done::Forwarded(id, None));
        }
    }

    /// How other nodes are reached now.
    fn security(&self) -> ClientSecurity {
        self.guard
            .as_ref()
            .map(|guard| guard.peers())
            .unwrap_or_default()
    }

    fn post(&self, results: &Mailbox<Done>, done: Done) {
        post(&self.counts, results, done);
    }
}

/// Results outnumber tasks under way never, so the box has room.
fn post(counts: &BackgroundCounts, results: &Mailbox<Done>, done: Done) {
    count_end(counts, &done);
    assert!(
        results.send(done).is_ok(),
        "a loop left more than {RESULTS_MAX} results unread"
    );
}
