//! Records which node serves each read of the Rust client, and can hold a response back.

use super::keys::advertise_relays;
use super::{TestResult, wait_for};
use quorate_client::{ClientBuilder, ClientOptions, NodeId, Offset};
use quorate_testbed::{Network, Voters, VotersBuilder, Witness};
use quorate_wire::{ApiRequest, ApiResponse, DecodeError};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

/// A Fetch with its response.
#[derive(Clone, Copy, Debug)]
pub struct SeenFetch {
    pub node: NodeId,
    pub from: Offset,
    /// Whether the Fetch belongs to the first round of a list.
    pub is_list: bool,
    pub record_bytes: usize,
}

#[derive(Default)]
struct State {
    fetches: Vec<SeenFetch>,
    /// The node that has received each request of any kind.
    asked_nodes: Vec<NodeId>,
    /// The number of responses with records that may still pass, or `None` for any number.
    passing_responses: Option<usize>,
    held_responses: usize,
}

/// The traffic of the clients from [`Self::client`].
#[derive(Default)]
pub struct Reads {
    state: Mutex<State>,
    released: Condvar,
}

impl Witness for Reads {
    fn on_request(&self, _: NodeId, node: NodeId, _: &ApiRequest) {
        self.state().asked_nodes.push(node);
    }

    fn on_answer(&self, node: NodeId, _: NodeId, request: &ApiRequest, answer: &ApiResponse) {
        let (ApiRequest::Fetch(request), ApiResponse::Fetch(_)) = (request, answer) else {
            return;
        };
        let asked = &request.topics[0].partitions[0];
        let mut state = self.state();
        state.fetches.push(SeenFetch {
            node,
            from: asked.fetch_offset,
            is_list: asked.options.key_filter.skips_replaced,
            record_bytes: answer.record_bytes(),
        });
        if answer.record_bytes() > 0 {
            state.held_responses += 1;
            let is_held = |state: &mut State| state.passing_responses == Some(0);
            state = self.released.wait_while(state, is_held).expect("no panic");
            state.held_responses -= 1;
            state.passing_responses = state.passing_responses.map(|count| count - 1);
        }
    }

    fn on_nonsense(&self, _: NodeId, _: NodeId, error: DecodeError) {
        panic!("{error}");
    }
}

impl Reads {
    /// Starts nodes that advertise relays, which report the reads.
    pub fn start(nodes: VotersBuilder) -> TestResult<(Voters, Arc<Self>)> {
        Self::start_configured(nodes.configure()?)
    }

    /// Does the same as [`Self::start`] for nodes that are already configured or formatted.
    pub fn start_configured(mut nodes: Voters) -> TestResult<(Voters, Arc<Self>)> {
        let reads = Arc::<Self>::default();
        advertise_relays(&mut nodes, &Network::overheard_by(reads.clone()))?;
        nodes.start_all()?;
        Ok((nodes, reads))
    }

    /// Describes a client whose reads are recorded. It has a node's client id, because the relay
    /// decodes only such connections.
    pub fn client(nodes: &Voters) -> ClientBuilder {
        let relay = |id| format!("127.0.0.1:{}", nodes.free_port(id as u16));
        let servers = Vec::from_iter(nodes.ids().map(relay)).join(",");
        ClientBuilder::new(servers).options(ClientOptions {
            client_id: "raft-client-9".to_owned(),
            ..ClientOptions::default()
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    /// Returns the Fetches since the last call.
    pub fn take(&self) -> Vec<SeenFetch> {
        std::mem::take(&mut self.state().fetches)
    }

    /// Returns the receivers of all requests since the last call.
    pub fn take_asked_nodes(&self) -> Vec<NodeId> {
        std::mem::take(&mut self.state().asked_nodes)
    }

    /// Lets `count` more responses with records pass, or all of them.
    pub fn let_pass(&self, count: Option<usize>) {
        self.state().passing_responses = count;
        self.released.notify_all();
    }

    /// Waits until a response is held back, and returns its Fetch.
    pub fn wait_until_held(&self) -> SeenFetch {
        wait_for("a response is held back", || {
            let state = self.state();
            let is_held = state.passing_responses == Some(0) && state.held_responses > 0;
            let last = state.fetches.iter().rfind(|one| one.record_bytes > 0);
            last.filter(|_| is_held).copied()
        })
    }
}
