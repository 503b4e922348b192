//! The queues between the program's threads, the raft loop and the thread of the state.

use crate::machine::file_system::FileSystem;
use crate::process::Controls;
use crossbeam_queue::{ArrayQueue, SegQueue};
use quorate_observe::admin::Pages;
use quorate_security::Guard;
use quorate_state::driver::{Call, Order, Progress, Promise, Report, Spec};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};

pub(crate) struct Link {
    pub spec: Spec,
    pub progress: Arc<Progress>,
    /// The limit of open calls bounds them, and the window of orders bounds the reports.
    pub calls: SegQueue<Call>,
    pub reports: SegQueue<Report>,
    /// The thread of the state takes these between any two orders.
    pub local_reads: SegQueue<Order>,
    /// The program has stopped the node, which lets the open calls finish first.
    pub is_stopping: AtomicBool,
    /// Emptied lists on their way back to the loop.
    pub spare_orders: ArrayQueue<Vec<Order>>,
    pub controls: OnceLock<Controls>,
    pub guard: OnceLock<Arc<Guard>>,
    pub file_system: OnceLock<FileSystem>,
    pub pages: OnceLock<Weak<Pages>>,
}

impl Link {
    pub(crate) fn new(spec: Spec, progress: Arc<Progress>) -> Arc<Self> {
        Arc::new(Self {
            spec,
            progress,
            calls: SegQueue::new(),
            reports: SegQueue::new(),
            local_reads: SegQueue::new(),
            is_stopping: AtomicBool::new(false),
            spare_orders: ArrayQueue::new(4),
            controls: OnceLock::new(),
            guard: OnceLock::new(),
            file_system: OnceLock::new(),
            pages: OnceLock::new(),
        })
    }

    pub(crate) fn wake_loop(&self) {
        self.controls
            .get()
            .and_then(|controls| controls.waker.get())
            .inspect(|waker| waker.wake());
    }
}

/// The raft loop's end. The thread of the state ends when this is dropped.
pub(crate) struct LoopEnd {
    pub link: Arc<Link>,
    pub orders: Sender<Vec<Order>>,
    /// Ends `Node::start`.
    pub begun: Option<Arc<Promise<()>>>,
    /// The system has just chosen the ports of the voters, so no older quorum can call them.
    pub has_new_addresses: bool,
}

/// Why a node has stopped without a fault.
pub(crate) const STOPPED_BY_PROGRAM: &str = "the program has stopped it";
