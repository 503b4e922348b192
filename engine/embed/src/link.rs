//! The queues between application threads, the raft loop and the apply thread.

use crate::durable::DurableProgress;
use crate::machine::file_system::FileSystem;
use crate::own_problem::OwnProblem;
use crate::process::Controls;
use crossbeam_queue::{ArrayQueue, SegQueue};
use quorate_net::connection_set::HttpPages;
use quorate_observe::admin::Pages;
use quorate_raft::Peer;
use quorate_security::Guard;
use quorate_state::driver::{Call, Order, Progress, Promise, Report, Spec};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};

pub(crate) struct Link {
    pub spec: Spec,
    pub progress: Arc<Progress>,
    /// Application calls for the raft loop, bounded by the limit on open calls.
    pub calls: SegQueue<Call>,
    /// Results from the apply thread, bounded by the window of work sent to it.
    pub apply_results: SegQueue<Report>,
    /// Local reads, which the apply thread serves between other work items.
    pub local_reads: SegQueue<Order>,
    /// Whether the application has requested a graceful stop.
    pub is_stopping: AtomicBool,
    /// Empty vectors returned to the raft loop for reuse.
    pub spare_orders: ArrayQueue<Vec<Order>>,
    pub controls: OnceLock<Controls>,
    pub guard: OnceLock<Arc<Guard>>,
    pub file_system: OnceLock<FileSystem>,
    pub own_problem: OnceLock<OwnProblem>,
    pub pages: OnceLock<Weak<Pages>>,
    pub durable: OnceLock<Arc<DurableProgress>>,
    pub peer_pages: OnceLock<HttpPages>,
    /// Observers to which this leader should announce itself.
    pub observers_to_invite: ArrayQueue<Peer>,
}

impl Link {
    pub(crate) fn new(spec: Spec, progress: Arc<Progress>) -> Arc<Self> {
        Arc::new(Self {
            spec,
            progress,
            calls: SegQueue::new(),
            apply_results: SegQueue::new(),
            local_reads: SegQueue::new(),
            is_stopping: AtomicBool::new(false),
            spare_orders: ArrayQueue::new(4),
            controls: OnceLock::new(),
            guard: OnceLock::new(),
            file_system: OnceLock::new(),
            own_problem: OnceLock::new(),
            pages: OnceLock::new(),
            durable: OnceLock::new(),
            peer_pages: OnceLock::new(),
            observers_to_invite: ArrayQueue::new(16),
        })
    }

    pub(crate) fn wake_loop(&self) {
        self.controls
            .get()
            .and_then(|controls| controls.waker.get())
            .inspect(|waker| waker.wake());
    }
}

/// The raft loop's side of the queues to the application and the apply thread. Dropping it ends the
/// apply thread.
pub(crate) struct LoopEnd {
    pub link: Arc<Link>,
    pub orders: Sender<Vec<Order>>,
    /// The promise that `Node::start` waits on.
    pub startup_promise: Option<Arc<Promise<()>>>,
    /// Whether the voter ports were freshly assigned, so that no older quorum can contact them.
    pub has_new_addresses: bool,
}

/// The stop reason reported after a shutdown that the application requested.
pub(crate) const STOPPED_BY_PROGRAM: &str = "the program has stopped it";
