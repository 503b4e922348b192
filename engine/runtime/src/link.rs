//! The queues between application threads, the raft loop and the apply thread.

use crate::durable::DurableProgress;
use crate::machine::file_system::FileSystem;
use crate::own_problem::LocalProblemReporter;
use crate::process::Controls;
use crossbeam_queue::{ArrayQueue, SegQueue};
use quorate_net::connection_set::{AdmittedNodes, HttpPages};
use quorate_observe::admin::Pages;
use quorate_raft::Peer;
use quorate_security::Guard;
use quorate_state::driver::{
    ApplierReport, ApplierTask, Call, Progress, Promise, StateMachineSpec,
};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock, Weak};

/// The queues and handles that an application shares with the threads of its embedded node.
pub struct NodeChannels {
    /// The description of the application's state machine.
    pub state_machine_spec: StateMachineSpec,
    /// The progress of the apply thread.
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
    /// The means to wake and stop the raft loop. The start sets this and the following fields.
    pub process_controls: OnceLock<Controls>,
    /// The node's certificates, users and ACLs.
    pub node_security: OnceLock<Arc<Guard>>,
    /// The file system of the data directory.
    pub file_system: OnceLock<FileSystem>,
    /// The application's way to add to the node's list of problems.
    pub local_problem_reporter: OnceLock<LocalProblemReporter>,
    /// The pages of the admin listener.
    pub admin_endpoints: OnceLock<Weak<Pages>>,
    /// The position that the node has made durable.
    pub durable_progress: OnceLock<Arc<DurableProgress>>,
    /// The HTTP pages that the peer listener serves.
    pub peer_http_pages: OnceLock<HttpPages>,
    /// The nodes to which the application limits the peer listener.
    pub admitted_nodes: AdmittedNodes,
    /// Observers to which this leader should announce itself.
    pub observers_to_invite: ArrayQueue<Peer>,
}

impl NodeChannels {
    /// Creates empty queues for a node that has not started yet.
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
            admitted_nodes: AdmittedNodes::default(),
            observers_to_invite: ArrayQueue::new(16),
        })
    }

    /// Wakes the raft loop, if it has started.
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
    /// The part that the application also holds.
    pub shared: Arc<NodeChannels>,
    /// The queue of work for the apply thread.
    pub apply_sender: Sender<Vec<ApplierTask>>,
    /// The promise that `Node::start` waits on.
    pub startup_promise: Option<Arc<Promise<()>>>,
    /// Whether the voter ports were freshly assigned, so that no older quorum can contact them.
    pub has_ephemeral_ports: bool,
}

/// The stop reason reported after a shutdown that the application requested.
pub const APPLICATION_STOP_REASON: &str = "the program has stopped it";
