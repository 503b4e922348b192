//! The handle of an embedded node.

use super::call_runner::AdminCallRunner;
use super::config::Config;
use super::lifecycle::Lifecycle;
use super::start_error::StartError;
use super::threads;
use quorate_client::{Client, ClientOptions};
use quorate_format::wall_clock::unix_ms;
use quorate_runtime::link::{APPLICATION_STOP_REASON, NodeChannels};
use quorate_runtime::machine::file_system::FileSystem;
use quorate_state::driver::{
    Applier, Call, CallFactory, Promise, StateMachineSpec, may_wait_on_this_thread, panic_message,
};
use quorate_state::{Applied, Error, Health, Pending, Proposal, StateMachine, Status};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};

/// A call that has not been submitted, with the handle for its result.
type PreparedCall<T> = Result<(Call, Pending<T>), Error>;

/// A handle to a running node with the state machine `S`. Clones refer to the same node and can be
/// used from any thread or task.
///
/// [`start`](Self::start) is the only method that blocks. Dropping the last clone stops the node
/// and blocks until it has stopped.
pub struct Node<S> {
    pub(super) inner: Arc<NodeInner>,
    _state_machine_type: PhantomData<fn() -> S>,
}

pub(super) struct NodeInner {
    pub lifecycle: Arc<Lifecycle>,
    pub call_factory: CallFactory,
    pub admin_call_runner: Arc<AdminCallRunner>,
    main_thread: Option<JoinHandle<()>>,
}

impl<S: StateMachine> Node<S> {
    /// Opens the log, restores the latest snapshot into `state` and starts the node's threads. Does
    /// not wait for a leader, since later calls do so.
    ///
    /// # Errors
    /// [`Error::Setup`], for example if a port is in use or the directory belongs to another state
    /// machine. All threads, ports and locks are released.
    pub fn start(config: Config, state: S) -> Result<Self, Error> {
        Self::try_start(config, state).map_err(|error| Error::Setup(error.message))
    }

    /// Starts a node like [`start`](Self::start), but also returns the cause of a failure.
    pub(super) fn try_start(config: Config, state: S) -> Result<Self, StartError> {
        if !may_wait_on_this_thread() {
            return Err(StartError::other(
                "cannot start a node from an internal thread of another node. Use an application \
                 thread",
            ));
        }
        let spec = StateMachineSpec::for_state_machine::<S>().map_err(StartError::other)?;
        let admitted_nodes = config.admits_only_voters.then(Vec::new);
        let setup = config.load_and_validate().map_err(StartError::other)?;
        let server = &setup.server_config;
        if server.http_listener.is_some() {
            return Err(StartError::other(
                "only the `quorate` server has an HTTP API. Remove the key http.listener",
            ));
        }
        server.check_closed_to_network().map_err(|exposure| {
            StartError::other(format!(
                "{exposure}. Give all nodes the same Config::secret, or call Config::insecure on a \
                 trusted network"
            ))
        })?;
        let applier = catch_unwind(AssertUnwindSafe(|| Applier::new(state))).map_err(|panic| {
            StartError::other(format!("next_offset panicked: {}", panic_message(&*panic)))
        })?;
        let link = NodeChannels::new(spec, applier.shared_progress());
        link.admitted_nodes.set(admitted_nodes);
        let lifecycle = Lifecycle::new(Arc::clone(&link));
        let mut handle = NodeInner {
            lifecycle: Arc::clone(&lifecycle),
            call_factory: CallFactory::new(server.in_flight_bytes_max, server.frame_bytes_max),
            admin_call_runner: AdminCallRunner::new(server, Arc::clone(&link)),
            main_thread: None,
        };
        let (begun, started) = Promise::new_with_receiver();
        // The promise can carry only an `Error`.
        let typed_error = Arc::new(OnceLock::new());
        let typed_error_slot = Arc::clone(&typed_error);
        let run = move || {
            let on_loop_end = |result: &Result<(), StartError>| {
                lifecycle.on_raft_loop_exit(
                    result
                        .as_ref()
                        .err()
                        .map_or(APPLICATION_STOP_REASON, |error| &error.message),
                );
            };
            let result =
                threads::run_node_threads(setup, applier, link, Arc::clone(&begun), on_loop_end);
            let result = result.map_err(|error| typed_error_slot.get_or_init(|| error).to_string());
            begun.finish(result.clone().map_err(Error::Setup));
            lifecycle.publish_final_result(&result.map_err(Error::Stopped));
        };
        let thread = thread::Builder::new().name("node".into()).spawn(run);
        handle.main_thread = Some(
            thread.map_err(|error| StartError::other(format!("cannot start a thread: {error}")))?,
        );
        if let Err(error) = started.wait() {
            let typed_error = typed_error.get().cloned();
            return Err(typed_error.unwrap_or_else(|| StartError::other(error)));
        }
        Ok(Self {
            inner: Arc::new(handle),
            _state_machine_type: PhantomData,
        })
    }

    /// Commits a proposal and returns the output of applying it to this node's state machine.
    ///
    /// Any node accepts proposals, and resends them after a leader change. A proposal is applied at
    /// most once, and one node's proposals are applied in call order.
    ///
    /// While `apply` lags on this node or on a majority, the proposal is queued locally. If it is
    /// still queued after half of its timeout, it fails with [`Error::NotCommitted`].
    ///
    /// # Errors
    /// After [`Error::Unknown`] the proposal may have committed. After any other error it has not.
    pub fn propose<'a>(&self, proposal: impl Into<Proposal<'a>>) -> Pending<Applied<S::Output>> {
        self.propose_with_version(1, proposal)
    }

    /// Proposes a command that requires state machine version `version` or later.
    ///
    /// # Errors
    /// In addition to the errors of [`propose`](Self::propose), returns [`Error::NeedsVersion`]
    /// until [`raise_version`](Self::raise_version) has succeeded.
    pub fn propose_with_version<'a>(
        &self,
        version: u16,
        proposal: impl Into<Proposal<'a>>,
    ) -> Pending<Applied<S::Output>> {
        self.submit_call(self.proposal_call(version, &proposal.into()))
    }

    /// Proposes a command that has no fixed place among this node's other proposals.
    ///
    /// Only a few large proposals are uncommitted at a time, and the rest wait on their node. With
    /// [`propose`](Self::propose), all later proposals of that node wait behind them. Use this
    /// method for bulk writes that small ones may overtake.
    ///
    /// # Errors
    /// See [`propose`](Self::propose).
    pub fn propose_unordered<'a>(
        &self,
        proposal: impl Into<Proposal<'a>>,
    ) -> Pending<Applied<S::Output>> {
        self.propose_unordered_with_version(1, proposal)
    }

    /// Combines [`Self::propose_unordered`] and [`Self::propose_with_version`].
    ///
    /// # Errors
    /// See [`Self::propose_with_version`].
    pub fn propose_unordered_with_version<'a>(
        &self,
        version: u16,
        proposal: impl Into<Proposal<'a>>,
    ) -> Pending<Applied<S::Output>> {
        let made = self.proposal_call(version, &proposal.into());
        self.submit_call(made.map(|(call, pending)| (call.unordered(), pending)))
    }

    fn proposal_call(
        &self,
        version: u16,
        proposal: &Proposal<'_>,
    ) -> PreparedCall<Applied<S::Output>> {
        let factory = &self.inner.call_factory;
        factory.propose::<S>(proposal, version, unix_ms())
    }

    /// Performs a linearizable read, on any node. `read` sees every proposal that any node applied
    /// before this call. It runs on the apply thread, so it should be quick.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after 10 s. [`Error::Invalid`] if `read` panics, which does not stop
    /// the node.
    pub fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Pending<T> {
        self.submit_call(self.inner.call_factory.read(false, read))
    }

    /// Reads the local state without contacting other nodes or waiting for pending commands. The
    /// state may be arbitrarily stale, and may go backwards across a restart.
    ///
    /// # Errors
    /// See [`read`](Self::read).
    pub fn read_stale<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Pending<T> {
        self.submit_call(self.inner.call_factory.read(true, read))
    }

    /// Sends up to 32 KiB to [`on_request`](StateMachine::on_request) on the leader and returns the
    /// response. Nothing is written to the log. The leader's state is as current as for a
    /// linearizable read.
    ///
    /// The request is retried after failures, so it may be delivered more than once.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after 10 s, in which case the request may have been delivered.
    /// [`Error::Invalid`] if `on_request` panics, which stops no node.
    pub fn ask_leader(&self, request: impl AsRef<[u8]>) -> Pending<Vec<u8>> {
        self.submit_call(self.inner.call_factory.ask_leader(request.as_ref()))
    }

    /// Returns this node's current view of the quorum, without waiting for the apply thread.
    #[must_use]
    pub fn status(&self) -> Status {
        self.inner.lifecycle.channels.apply_progress.status()
    }

    /// Waits until the status differs from `known`, ignoring the offset fields, and returns it.
    /// There is no timeout, and rapid changes may be coalesced.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the node has stopped and `known` was its last status.
    pub fn status_change(&self, known: &Status) -> Pending<Status> {
        self.inner
            .lifecycle
            .channels
            .apply_progress
            .wait_for_status_change(known)
    }

    /// Returns only the health field of [`status`](Self::status), for callers that poll frequently.
    #[must_use]
    pub fn health(&self) -> Health {
        self.inner.lifecycle.channels.apply_progress.health()
    }

    /// Returns the `host:port` at which peers reach this node. If [`Config::new`] was given port 0,
    /// this contains the assigned port.
    #[must_use]
    pub fn address(&self) -> String {
        self.inner.admin_call_runner.controller_address.to_string()
    }

    /// Returns the type of the log's file system and any durability risk that it has.
    #[must_use]
    pub fn file_system(&self) -> &FileSystem {
        let file_system = self.inner.lifecycle.channels.file_system.get();
        file_system.expect("the node has started")
    }

    /// Connects a client to the leader's controller listener, using this node's credentials. The
    /// client offers administrative calls such as `add_voter` and `remove_voter`.
    ///
    /// # Errors
    /// Returns [`Error::Stopped`] if the node is stopping, and [`Error::Unavailable`] if connecting
    /// fails, for example because no leader is found in 30 s.
    ///
    /// # Panics
    /// Panics outside a tokio runtime. No other `Node` method needs one.
    pub async fn client(&self) -> Result<Client, Error> {
        self.inner.lifecycle.check_running()?;
        self.inner
            .admin_call_runner
            .connect(ClientOptions::default())
            .await
    }

    /// Stops the node gracefully. In-flight calls get 3 s to finish, or 1 s without a leader. A
    /// leader then transfers leadership. New calls fail with [`Error::Stopped`].
    ///
    /// # Errors
    /// See [`stopped`](Self::stopped).
    pub fn stop(&self) -> Pending<()> {
        self.inner.lifecycle.stop();
        self.stopped()
    }

    /// Completes when the node has stopped, dropped its state machine and released its ports and
    /// directory. This includes waiting for a running state machine method.
    ///
    /// # Errors
    /// [`Error::Stopped`] with the cause, if the node stopped on its own.
    pub fn stopped(&self) -> Pending<()> {
        self.inner.lifecycle.wait_until_stopped()
    }

    pub(super) fn submit_call<T>(&self, made: PreparedCall<T>) -> Pending<T> {
        let lifecycle = &self.inner.lifecycle;
        match lifecycle.check_running().and(made) {
            Ok((call, pending)) => {
                lifecycle.submit_call(call);
                pending
            }
            Err(error) => Promise::already_completed(Err(error)),
        }
    }
}

impl<S> Clone for Node<S> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            _state_machine_type: PhantomData,
        }
    }
}

impl<S: StateMachine> std::fmt::Debug for Node<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Node")
            .field(&S::NAME)
            .field(&self.status())
            .finish()
    }
}

impl Drop for NodeInner {
    fn drop(&mut self) {
        self.lifecycle.stop();
        if let Some(thread) = self
            .main_thread
            .take()
            .filter(|_| may_wait_on_this_thread())
        {
            // The thread catches its own panics.
            let _ = thread.join();
        }
    }
}
