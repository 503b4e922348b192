//! Runs `Node` calls that block or need a quorum client, each on its own thread.

use crate::link::Link;
use quorate_client::{Client, ClientOptions, ListenerKind};
use quorate_config::ServerConfig;
use quorate_raft::Endpoint;
use quorate_state::driver::Promise;
use quorate_state::{Error, Pending};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::{future, thread};

pub(super) struct CallRunner {
    /// The address of this node's controller listener, used to discover the leader.
    pub address: Endpoint,
    topic: String,
    pub link: Arc<Link>,
    threads: AtomicUsize,
}

impl CallRunner {
    pub(super) fn new(server: &ServerConfig, link: Arc<Link>) -> Arc<Self> {
        Arc::new(Self {
            address: server.raft_listener().advertised.clone(),
            topic: server.topic_name.clone(),
            link,
            threads: AtomicUsize::new(0),
        })
    }

    /// Connects a client to the leader, using this node's credentials.
    pub(super) async fn connect(&self, options: ClientOptions) -> Result<Client, Error> {
        let own = (self.address.host.to_string(), self.address.port);
        let guard = self.link.guard.get().expect("the node has started");
        Client::builder(&[own], ListenerKind::Controller)
            .options(ClientOptions {
                topic: self.topic.clone(),
                ..options
            })
            .security(guard.peers())
            .connect()
            .await
            .map_err(|error| Error::Unavailable(error.to_string()))
    }

    /// Runs `call` on a new thread, so that the application needs no async runtime. Fails with
    /// `if_stopped` if the node stops first, and is rejected if `threads_max` calls are already
    /// running.
    pub(super) fn run<T: Send + 'static>(
        self: &Arc<Self>,
        threads_max: usize,
        (mut stopped, if_stopped): (Pending<()>, Error),
        call: impl AsyncFnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        if self.threads.fetch_add(1, Ordering::Relaxed) >= threads_max {
            self.threads.fetch_sub(1, Ordering::Relaxed);
            let text = format!(
                "{threads_max} calls of this kind are already in flight. Wait for some of them to \
                 finish"
            );
            return Promise::ended(Err(Error::Unavailable(text)));
        }
        let (promise, pending) = Promise::pair();
        let runner = Arc::clone(self);
        let caller = Arc::clone(&promise);
        let cannot_start = |error| Error::Unavailable(format!("cannot start the call: {error}"));
        let work = move || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let result = builder.enable_all().build().map_err(cannot_start);
            let result = result.and_then(|runtime| {
                let mut call = pin!(call(&runner));
                runtime.block_on(future::poll_fn(|cx| match call.as_mut().poll(cx) {
                    Poll::Pending => Pin::new(&mut stopped)
                        .poll(cx)
                        .map(|_| Err(if_stopped.clone())),
                    ready => ready,
                }))
            });
            runner.threads.fetch_sub(1, Ordering::Relaxed);
            caller.finish(result);
        };
        if let Err(error) = thread::Builder::new().name("node-call".into()).spawn(work) {
            self.threads.fetch_sub(1, Ordering::Relaxed);
            promise.finish(Err(cannot_start(error)));
        }
        pending
    }
}
