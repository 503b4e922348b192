//! The unsupported methods of a node.

use super::{DurableProgress, LocalProblemReporter, StartError};
use crate::{Config, Node, StateMachine};
use quorate_runtime::link::NodeChannels;
use std::sync::Arc;

impl<S: StateMachine> Node<S> {
    /// Starts a node like [`start`](Self::start), but also returns the cause of a failure.
    ///
    /// # Errors
    /// See [`start`](Self::start).
    pub fn start_with_typed_error(config: Config, state: S) -> Result<Self, StartError> {
        Self::try_start(config, state)
    }

    /// Returns whether this node and its leader refuse each other, so that its state may hold
    /// changes that the quorum lacks.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.channels().apply_progress.is_refused()
    }

    /// Announces this leader once to the observer `id` at `address`, which may know none of the
    /// current voters. Nothing reports whether the announcement has arrived.
    pub fn invite_observer(&self, id: i32, address: &str) {
        let link = self.channels();
        if let Ok(endpoint) = quorate_config::parse_remote(address) {
            link.observers_to_invite
                .force_push(quorate_raft::Peer { id, endpoint });
            link.wake_raft_loop();
        }
    }

    /// Returns a view of what the node has made durable.
    #[must_use]
    pub fn durable_progress(&self) -> Arc<DurableProgress> {
        let durable = self.channels().durable_progress.get();
        durable.cloned().expect("the node has started")
    }

    /// Returns a handle with which the application reports a problem of this node.
    #[must_use]
    pub fn local_problem_reporter(&self) -> LocalProblemReporter {
        let problem = self.channels().local_problem_reporter.get();
        problem.cloned().expect("the node has started")
    }

    /// Replaces the JSON documents that the controller listener serves over HTTP, by their paths.
    pub fn publish_peer_http_pages(&self, pages: Vec<(&'static str, String)>) {
        if let Some(published) = self.channels().peer_http_pages.get() {
            published.publish(pages);
        }
    }

    /// Limits the controller listener to the voters and the nodes `ids`, or lifts that limit. Tools
    /// can then only describe the quorum. This node needs to be listed for its own admin calls.
    pub fn admit_only_nodes(&self, ids: Option<Vec<i32>>) {
        self.channels().admitted_nodes.set(ids);
    }

    fn channels(&self) -> &NodeChannels {
        &self.inner.lifecycle.channels
    }
}
