//! The handle of an embedded node.

use super::config::Config;
use super::contact::Contact;
use super::life::Life;
use super::threads;
use crate::link::{Link, STOPPED_BY_PROGRAM};
use crate::machine::file_system::FileSystem;
use quorate_client::{Client, ClientOptions};
use quorate_state::driver::{Applier, Call, Calls, Promise, Spec, may_wait, panic_text};
use quorate_state::{Applied, Error, Health, Pending, Proposal, StateMachine, Status};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

/// One running node with the state `S`. Its clones are the same node, for any thread or task.
///
/// No call blocks but [`start`](Self::start). Dropping the last clone stops the node, and blocks
/// until it has stopped.
pub struct Node<S> {
    pub(super) handle: Arc<Handle>,
    state: PhantomData<fn() -> S>,
}

pub(super) struct Handle {
    pub life: Arc<Life>,
    pub calls: Calls,
    pub contact: Arc<Contact>,
    thread: Option<JoinHandle<()>>,
}

impl<S: StateMachine> Node<S> {
    /// Opens the log, restores the newest snapshot into `state`, and starts the node's threads.
    /// It does not wait for a leader: calls do that.
    ///
    /// # Errors
    /// [`Error::Setup`], such as for a port in use or the directory of another state machine. No
    /// thread, port or lock remains.
    pub fn start(config: Config, state: S) -> Result<Self, Error> {
        if !may_wait() {
            return Err(Error::Setup(
                "a thread of a node must not start another node".to_owned(),
            ));
        }
        let (spec, setup) = (Spec::of::<S>().map_err(Error::Setup)?, config.read()?);
        let server = &setup.server;
        let applier = catch_unwind(AssertUnwindSafe(|| Applier::new(state))).map_err(|panic| {
            Error::Setup(format!("next_offset panicked: {}", panic_text(&*panic)))
        })?;
        let link = Link::new(spec, applier.progress());
        let life = Life::new(Arc::clone(&link));
        let mut handle = Handle {
            life: Arc::clone(&life),
            calls: Calls::new(server.in_flight_bytes_max, server.frame_bytes_max),
            contact: Contact::new(server, Arc::clone(&link)),
            thread: None,
        };
        let (begun, started) = Promise::pair();
        let run = move || {
            let on_loop_end = |result: &Result<(), String>| {
                life.on_loop_end(
                    result
                        .as_ref()
                        .err()
                        .map_or(STOPPED_BY_PROGRAM, |reason| reason),
                );
            };
            let result = threads::run(setup, applier, link, Arc::clone(&begun), on_loop_end);
            begun.finish(result.clone().map_err(Error::Setup));
            life.finish(&result.map_err(Error::Stopped));
        };
        let thread = thread::Builder::new().name("node".into()).spawn(run);
        handle.thread =
            Some(thread.map_err(|error| Error::Setup(format!("cannot start a thread: {error}")))?);
        started.wait()?;
        Ok(Self {
            handle: Arc::new(handle),
            state: PhantomData,
        })
    }

    /// Has the quorum commit a proposal, and returns the output of this node's state.
    ///
    /// Any node takes it, and sends it again after a change of the leader. It is applied at most
    /// once. The proposals of one node are applied in the order of their calls.
    ///
    /// It waits in this node while `apply` is behind, here or on a majority. After half of its
    /// timeout it is then refused with [`Error::NotCommitted`].
    ///
    /// # Errors
    /// After [`Error::Unknown`] it may be committed. After each other error it is not.
    pub fn propose<'a>(&self, proposal: impl Into<Proposal<'a>>) -> Pending<Applied<S::Output>> {
        self.propose_with_version(1, proposal)
    }

    /// As [`propose`](Self::propose), for a command that programs before `version` do not know.
    ///
    /// # Errors
    /// Also [`Error::NeedsVersion`], until [`raise_version`](Self::raise_version) has succeeded.
    pub fn propose_with_version<'a>(
        &self,
        version: u16,
        proposal: impl Into<Proposal<'a>>,
    ) -> Pending<Applied<S::Output>> {
        #[allow(clippy::disallowed_methods)] // the time of the call
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        self.send(
            self.handle
                .calls
                .propose::<S>(&proposal.into(), version, now.as_millis() as i64),
        )
    }

    /// Reads the state linearizably, on any node. `read` sees each proposal that any node had
    /// applied before this call. It runs on the state's thread, so it should be quick.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after 10 s. [`Error::Invalid`] if `read` panics; the node goes on.
    pub fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Pending<T> {
        self.send(self.handle.calls.read(false, read))
    }

    /// Reads the state as this node has it, without the network. It can be of any age. After a
    /// restart it can be older than before. It does not wait for the commands that `apply` has yet
    /// to do.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn read_stale<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Pending<T> {
        self.send(self.handle.calls.read(true, read))
    }

    /// Sends up to 32 KiB to [`on_request`](StateMachine::on_request) of the leader's state, and
    /// returns the response. The log gets no record. That state is as new as for a read.
    ///
    /// After a failure the request is sent again, so states may get it more than once.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after 10 s. A state may have got the request. [`Error::Invalid`] if
    /// `on_request` panics; all nodes go on.
    pub fn ask_leader(&self, request: impl AsRef<[u8]>) -> Pending<Vec<u8>> {
        self.send(self.handle.calls.ask(request.as_ref()))
    }

    /// The quorum as this node knows it. It does not wait for the state.
    #[must_use]
    pub fn status(&self) -> Status {
        self.handle.life.link.progress.status()
    }

    /// Waits until the status differs from `known` in more than its two offsets, and returns it.
    /// It has no timeout. Changes that follow each other quickly may give one result.
    ///
    /// # Errors
    /// [`Error::Stopped`] if `known` is the last status of a node that has stopped.
    pub fn status_change(&self, known: &Status) -> Pending<Status> {
        self.handle.life.link.progress.status_change(known)
    }

    /// The health of [`status`](Self::status), for a caller that asks often.
    #[must_use]
    pub fn health(&self) -> Health {
        self.handle.life.link.progress.health()
    }

    /// The address at which other nodes reach this one, as `host:port`. After port 0 in
    /// [`Config::new`], it has the port that the system has chosen.
    #[must_use]
    pub fn address(&self) -> String {
        self.handle.contact.address.to_string()
    }

    /// The file system of the log, and whether it may lose acknowledged records.
    #[must_use]
    pub fn file_system(&self) -> &FileSystem {
        let file_system = self.handle.life.link.file_system.get();
        file_system.expect("the node has started")
    }

    /// A client of the leader's controller listener, with this node's certificate and login. It
    /// has `add_voter`, `remove_voter` and the other calls of `quorate quorum`.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if it finds no leader in 30 s.
    ///
    /// # Panics
    /// Outside a runtime of tokio. No other call needs one.
    pub async fn client(&self) -> Result<Client, Error> {
        self.handle.life.check_running()?;
        self.handle.contact.connect(ClientOptions::default()).await
    }

    /// Stops the node. The calls in flight get 3 s to finish, or 1 s without a leader. A leader
    /// then hands over. Later calls get [`Error::Stopped`].
    ///
    /// # Errors
    /// As [`stopped`](Self::stopped).
    pub fn stop(&self) -> Pending<()> {
        self.handle.life.stop();
        self.stopped()
    }

    /// Ends when the node has stopped: its state is dropped, and its ports and its directory are
    /// free. That waits for a method of the state that still runs.
    ///
    /// # Errors
    /// [`Error::Stopped`] with the cause, if the node has stopped by itself.
    pub fn stopped(&self) -> Pending<()> {
        self.handle.life.stopped()
    }

    pub(super) fn send<T>(&self, made: Result<(Call, Pending<T>), Error>) -> Pending<T> {
        let life = &self.handle.life;
        match life.check_running().and(made) {
            Ok((call, pending)) => {
                life.send(call);
                pending
            }
            Err(error) => Promise::ended(Err(error)),
        }
    }
}

impl<S> Clone for Node<S> {
    fn clone(&self) -> Self {
        Self {
            handle: Arc::clone(&self.handle),
            state: PhantomData,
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

impl Drop for Handle {
    fn drop(&mut self) {
        self.life.stop();
        if let Some(thread) = self.thread.take().filter(|_| may_wait()) {
            // It catches its panics.
            let _ = thread.join();
        }
    }
}
