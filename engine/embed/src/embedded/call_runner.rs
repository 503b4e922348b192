//! Runs `Node` calls that block or need a quorum client, each on its own thread.

use quorate_client::{Client, ClientOptions, ListenerKind};
use quorate_config::ServerConfig;
use quorate_net::connection_set::node_call_client_id;
use quorate_raft::Endpoint;
use quorate_runtime::link::NodeChannels;
use quorate_state::driver::Promise;
use quorate_state::{Error, Pending};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::{future, thread};

pub(super) struct AdminCallRunner {
    /// The address of this node's controller listener, used to discover the leader.
    pub controller_address: Endpoint,
    topic: String,
    client_id: String,
    pub channels: Arc<NodeChannels>,
    running_calls: AtomicUsize,
}

impl AdminCallRunner {
    pub(super) fn new(server: &ServerConfig, channels: Arc<NodeChannels>) -> Arc<Self> {
        Arc::new(Self {
            controller_address: server.raft_listener().advertised.clone(),
            topic: server.topic_name.clone(),
            client_id: node_call_client_id(server.node_id),
            channels,
            running_calls: AtomicUsize::new(0),
        })
    }

    /// Connects a client to the leader, using this node's credentials.
    pub(super) async fn connect(&self, options: ClientOptions) -> Result<Client, Error> {
        let own = (
            self.controller_address.host.to_string(),
            self.controller_address.port,
        );
        let guard = self
            .channels
            .node_security
            .get()
            .expect("the node has started");
        Client::builder(&[own], ListenerKind::Controller)
            .options(ClientOptions {
                topic: self.topic.clone(),
                client_id: self.client_id.clone(),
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
    pub(super) fn spawn_call<T: Send + 'static>(
        self: &Arc<Self>,
        threads_max: usize,
        (mut stopped, if_stopped): (Pending<()>, Error),
        call: impl AsyncFnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        if self.running_calls.fetch_add(1, Ordering::Relaxed) >= threads_max {
            self.running_calls.fetch_sub(1, Ordering::Relaxed);
            let text = format!(
                "{threads_max} calls of this kind are already in flight. Wait for some of them to \
                 finish"
            );
            return Promise::already_completed(Err(Error::Unavailable(text)));
        }
        let (promise, pending) = Promise::new_with_receiver();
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
            runner.running_calls.fetch_sub(1, Ordering::Relaxed);
            caller.finish(result);
        };
        if let Err(error) = thread::Builder::new().name("node-call".into()).spawn(work) {
            self.running_calls.fetch_sub(1, Ordering::Relaxed);
            promise.finish(Err(cannot_start(error)));
        }
        pending
    }
}
