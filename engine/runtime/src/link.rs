//! The queues between application threads, the raft loop and the apply thread.

use crate::durable::DurableProgress;
use crate::machine::file_system::FileSystem;
use crate::own_problem::LocalProblemReporter;
use crate::process::Controls;
use crossbeam_queue::{ArrayQueue, SegQueue};
use quorate_net::connection_set::HttpPages;
use quorate_observe::admin::Pages;
use quorate_raft::Peer;
use quorate_security::Guard;
use quorate_state::driver::{
    ApplierReport, ApplierTask, Call, Progress, Promise, StateMachineSpec,
};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};

pub struct NodeChannels {
    pub state_machine_spec: StateMachineSpec,
    pub apply_progress: Arc<Progress>,
    /// Application calls for the raft loop, bounded by the limit on open calls.
    pub queued_calls: SegQueue<Call>,
    /// Results from the apply thread, bounded by the window of work sent to it.
    pub apply_results: SegQueue<ApplierReport>,
    /// Local reads, which the apply thread serves between other work items.
    pub local_reads: SegQueue<ApplierTask>,
    /// Whether the application has requested a graceful stop.
    pub is_stopping: AtomicBool,
    /// Empty vectors returned to the raft loop for reuse.
    pub recycled_apply_batches: ArrayQueue<Vec<ApplierTask>>,
    pub process_controls: OnceLock<Controls>,
    pub node_security: OnceLock<Arc<Guard>>,
    pub file_system: OnceLock<FileSystem>,
    pub local_problem_reporter: OnceLock<LocalProblemReporter>,
    pub admin_endpoints: OnceLock<Weak<Pages>>,
    pub durable_progress: OnceLock<Arc<DurableProgress>>,
    pub peer_http_pages: OnceLock<HttpPages>,
    /// Observers to which this leader should announce itself.
    pub observers_to_invite: ArrayQueue<Peer>,
}

impl NodeChannels {
    pub fn new(state_machine_spec: StateMachineSpec, apply_progress: Arc<Progress>) -> Arc<Self> {
        Arc::new(Self {
            state_machine_spec,
            apply_progress,
            queued_calls: SegQueue::new(),
            apply_results: SegQueue::new(),
            local_reads: SegQueue::new(),
            is_stopping: AtomicBool::new(false),
            recycled_apply_batches: ArrayQueue::new(4),
            process_controls: OnceLock::new(),
            node_security: OnceLock::new(),
            file_system: OnceLock::new(),
            local_problem_reporter: OnceLock::new(),
            admin_endpoints: OnceLock::new(),
            durable_progress: OnceLock::new(),
            peer_http_pages: OnceLock::new(),
            observers_to_invite: ArrayQueue::new(16),
        })
    }

    pub fn wake_raft_loop(&self) {
        self.process_controls
            .get()
            .and_then(|controls| controls.waker.get())
            .inspect(|waker| waker.wake());
    }
}

/// The raft loop's side of the queues to the application and the apply thread. Dropping it ends the
/// apply thread.
pub struct RaftLoopChannels {
    pub shared: Arc<NodeChannels>,
    pub apply_sender: Sender<Vec<ApplierTask>>,
    /// The promise that `Node::start` waits on.
    pub startup_promise: Option<Arc<Promise<()>>>,
    /// Whether the voter ports were freshly assigned, so that no older quorum can contact them.
    pub has_ephemeral_ports: bool,
}

/// The stop reason reported after a shutdown that the application requested.
pub const APPLICATION_STOP_REASON: &str = "the program has stopped it";
