//! The handle of an embedded node.

use super::config::Config;
use super::threads;
use crate::link::{Link, STOPPED_BY_PROGRAM};
use crate::machine::file_system::FileSystem;
use quorate_client::{Client, ClientOptions, ListenerKind};
use quorate_raft::Endpoint;
use quorate_state::driver::{Applier, Call, Calls, Promise, Spec, may_wait, panic_text};
use quorate_state::{Applied, Error, Health, Pending, Proposal, StateMachine, Status};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

/// One running node with the state `S`. Its clones are the same node, for any thread or task.
///
/// No call blocks but [`start`](Self::start). Dropping the last clone stops the node, and blocks
/// until it has stopped.
pub struct Node<S> {
    handle: Arc<Handle>,
    state: PhantomData<fn() -> S>,
}

struct Handle {
    life: Arc<Life>,
    calls: Calls,
    address: Endpoint,
    topic: String,
    thread: Option<JoinHandle<()>>,
}

/// The handles share this with the node's first thread.
struct Life {
    link: Arc<Link>,
    /// Why calls are refused.
    refusal: OnceLock<String>,
    end: Mutex<End>,
}

#[derive(Default)]
struct End {
    result: Option<Result<(), Error>>,
    waiting: Vec<Arc<Promise<()>>>,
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
        let life = Arc::new(Life {
            link: Arc::clone(&link),
            refusal: OnceLock::new(),
            end: Mutex::default(),
        });
        let mut handle = Handle {
            life: Arc::clone(&life),
            calls: Calls::new(server.in_flight_bytes_max, server.frame_bytes_max),
            address: server.raft_listener().advertised.clone(),
            topic: server.topic_name.clone(),
            thread: None,
        };
        let (begun, started) = Promise::pair();
        let run = move || {
            let on_loop_end = |result: &Result<(), String>| {
                life.refuse_calls(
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
    /// # Errors
    /// After [`Error::Unknown`] it may be committed. After each other error it is not.
    pub fn propose<'a>(&self, proposal: impl Into<Proposal<'a>>) -> Pending<Applied<S::Output>> {
        #[allow(clippy::disallowed_methods)] // the time of the call
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        self.send(
            self.handle
                .calls
                .propose::<S>(&proposal.into(), now.as_millis() as i64),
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
    /// restart it can be older than before.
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
    /// [`Error::Unavailable`] after 10 s. A state may have got the request.
    pub fn ask_leader(&self, request: impl AsRef<[u8]>) -> Pending<Vec<u8>> {
        self.send(self.handle.calls.ask(request.as_ref()))
    }

    /// The quorum as this node knows it. It does not wait for the state.
    #[must_use]
    pub fn status(&self) -> Status {
        self.handle.life.link.progress.status()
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
        self.handle.address.to_string()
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
        let Handle {
            life,
            address,
            topic,
            ..
        } = &*self.handle;
        life.check_running()?;
        let builder = Client::builder(
            &[(address.host.to_string(), address.port)],
            ListenerKind::Controller,
        )
        .options(ClientOptions {
            topic: topic.clone(),
            ..ClientOptions::default()
        })
        .security(life.link.guard.get().expect("the node has started").peers());
        builder
            .connect()
            .await
            .map_err(|error| Error::Unavailable(error.to_string()))
    }

    /// Stops the node. A leader hands over first. Later calls get [`Error::Stopped`].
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
        let (mut end, (promise, pending)) = (self.handle.life.end(), Promise::pair());
        end.waiting.retain(|promise| Arc::strong_count(promise) > 1);
        match &end.result {
            Some(result) => promise.finish(result.clone()),
            None => end.waiting.push(promise),
        }
        pending
    }

    fn send<T>(&self, made: Result<(Call, Pending<T>), Error>) -> Pending<T> {
        let life = &self.handle.life;
        let (call, pending) = match life.check_running().and(made) {
            Ok(made) => made,
            Err(error) => return Promise::ended(Err(error)),
        };
        life.link.calls.push(call);
        life.link.wake_loop();
        // Either this sees the end of the loop, or that end sees the call.
        fence(Ordering::SeqCst);
        life.refusal
            .get()
            .inspect(|reason| life.refuse_calls(reason));
        pending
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

impl Life {
    fn check_running(&self) -> Result<(), Error> {
        self.refusal
            .get()
            .map_or(Ok(()), |reason| Err(Error::Stopped(reason.clone())))
    }

    fn refuse_calls(&self, reason: &str) {
        let reason = self.refusal.get_or_init(|| reason.to_owned());
        fence(Ordering::SeqCst);
        while let Some(call) = self.link.calls.pop() {
            call.refuse(Error::Stopped(reason.clone()));
        }
    }

    fn stop(&self) {
        self.refusal.get_or_init(|| STOPPED_BY_PROGRAM.to_owned());
        self.link
            .controls
            .get()
            .inspect(|controls| controls.stop.graceful.store(true, Ordering::Release));
        self.link.wake_loop();
    }

    fn finish(&self, result: &Result<(), Error>) {
        let end = End {
            result: Some(result.clone()),
            waiting: Vec::new(),
        };
        let waiting = std::mem::replace(&mut *self.end(), end).waiting;
        waiting
            .iter()
            .for_each(|promise| promise.finish(result.clone()));
    }

    fn end(&self) -> MutexGuard<'_, End> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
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
