//! Paths and functions of release 0.2.0 that the code no longer uses.

use crate::loops::background::{Background, BackgroundCounts, Done};
use crate::loops::client_loop::{ClientLane, ClientLoop};
use crate::loops::raft_loop::{Parts, RaftLoop};
use crate::loops::raft_service::{RaftService, Routed};
use crate::loops::repair::{RepairDone, RepairTask};
use crate::loops::wait::WaitKind;
use crate::machine::cpu_usage::SharedCpuUsage;
use bytes::Bytes;
use quorate_net::connection_set::Origin;
use quorate_net::connection_set::{ConnectionSet, SetLimits};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::SetMetrics;
use quorate_raft::{DirectoryId, ElectionSeq, ElectionState, Endpoint, Holder, NodeId};
use quorate_raft::{Instant, RequestToken, Response};
use quorate_replica::client_service::{BatchCheck, Forward, LeaderQuestion};
use quorate_replica::replica::{ReadId, SnapshotTask};
use quorate_ring::{Ring, Waker};
use quorate_security::{ClientSecurity, Gate, Guard};
use quorate_storage::{FileDisk, Job, ReadPlan, SnapshotRead};
use quorate_wire::ApiRequest;
use quorate_wire::ListenerKind;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

#[doc(hidden)]
#[derive(Debug)]
pub enum Task {
    Storage(Job<FileDisk>),
    PersistElection {
        seq: ElectionSeq,
        election: ElectionState,
        are_voters_logged: bool,
    },
    StoreHolders {
        version: u64,
        own: DirectoryId,
        holders: Vec<Holder>,
    },
    Read {
        id: ReadId,
        plan: ReadPlan,
    },
    ReadSnapshot {
        id: ReadId,
        read: SnapshotRead,
    },
    Snapshot(SnapshotTask),
    Repair(RepairTask),
    Check(BatchCheck),
    Resolve {
        endpoint: Endpoint,
    },
    AskLeader(LeaderQuestion),
    Forward(Forward),
}

#[doc(hidden)]
impl RaftLoop {
    #[must_use]
    pub fn new(parts: Parts) -> Self {
        Self::start(parts, None, None)
    }
}

#[doc(hidden)]
impl RaftService {
    pub fn on_request(&mut self, origin: Origin, mut request: ApiRequest) -> Routed {
        self.route(&origin, &mut request)
    }

    pub fn respond(
        &mut self,
        now: Instant,
        connections: &mut ConnectionSet,
        token: RequestToken,
        response: Response,
        mut records: Vec<Bytes>,
    ) {
        self.send(now, connections, token, &response, &mut records);
    }
}

#[doc(hidden)]
impl Background {
    pub fn start_task(&self, task: Task) {
        match task {
            Task::Storage(job) => self.run_job(job),
            Task::PersistElection {
                seq,
                election,
                are_voters_logged,
            } => self.persist_election(seq, election, are_voters_logged),
            Task::StoreHolders {
                version,
                own,
                holders,
            } => self.store_holders(version, own, holders),
            Task::Read { id, plan } => self.read(id, plan),
            Task::ReadSnapshot { id, read } => self.read_snapshot(id, read),
            Task::Snapshot(task) => self.work_on_snapshot(task),
            Task::Repair(task) => self.repair(task),
            Task::Check(check) => self.check(check),
            Task::Resolve { endpoint } => self.resolve(endpoint),
            Task::AskLeader(_) => unreachable!("none is made"),
            Task::Forward(forward) => {
                let (id, security) = (forward.id, self.security());
                let send = move || Done::Forwarded(id, forward.send_secured(&security));
                self.run_alone(send, move |_| Done::Forwarded(id, None));
            }
        }
    }

    pub fn start(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
    ) -> io::Result<Self> {
        Self::spawn(
            log_dir,
            voters,
            counts,
            waker,
            None,
            &SharedCpuUsage::default(),
            || (),
        )
    }

    pub fn start_secured(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
        guard: Option<Arc<Guard>>,
    ) -> io::Result<Self> {
        Self::spawn(
            log_dir,
            voters,
            counts,
            waker,
            guard,
            &SharedCpuUsage::default(),
            || (),
        )
    }
}

#[doc(hidden)]
impl ClientLoop {
    #[must_use]
    pub fn new(
        ring: Ring,
        clock: Clock,
        listeners: Vec<Arc<OwnedFd>>,
        limits: SetLimits,
        lane: ClientLane,
        stop: Arc<AtomicBool>,
        wait: WaitKind,
        metrics: Arc<SetMetrics>,
    ) -> Self {
        let answers = Arc::clone(&limits.answers);
        let connections = ConnectionSet::new(ListenerKind::Client, 0, listeners, limits);
        Self::serve(ring, clock, connections, answers, lane, stop, wait, metrics)
    }

    #[must_use]
    pub fn secured(mut self, gates: Vec<Gate>) -> Self {
        self.connections = self.connections.secured(gates);
        self
    }
}

#[doc(hidden)]
impl RepairTask {
    pub fn run(self) -> RepairDone {
        self.carry_out(&ClientSecurity::default())
    }

    pub fn run_secured(self, security: &ClientSecurity) -> RepairDone {
        self.carry_out(security)
    }
}
