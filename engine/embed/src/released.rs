//! Paths and functions of release 0.2.0 that the code no longer uses.

use crate::loops::background::{Background, BackgroundCounts};
use crate::loops::client_loop::{ClientLane, ClientLoop};
use crate::loops::repair::{RepairDone, RepairTask};
use crate::loops::wait::WaitKind;
use quorate_net::connection_set::{ConnectionSet, SetLimits};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::SetMetrics;
use quorate_raft::NodeId;
use quorate_ring::{Ring, Waker};
use quorate_security::{ClientSecurity, Gate, Guard};
use quorate_wire::ListenerKind;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

#[doc(hidden)]
impl Background {
    pub fn start(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
    ) -> io::Result<Self> {
        Self::spawn(log_dir, voters, counts, waker, None)
    }

    pub fn start_secured(
        log_dir: PathBuf,
        voters: Vec<NodeId>,
        counts: Arc<BackgroundCounts>,
        waker: Waker,
        guard: Option<Arc<Guard>>,
    ) -> io::Result<Self> {
        Self::spawn(log_dir, voters, counts, waker, guard)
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
