//! Starts to serve the connections of clients and peers, on the raft loop or on client loops.

use super::{Node, ServerError};
use crate::loops::background::Mailbox;
use crate::loops::client_loop::{ClientLane, ClientLoop, LANE_MAX, LaneOut};
use crate::loops::raft_loop::tags;
use crate::start::placement::{LoopPlacement, spawn_node_thread};
use quorate_net::connection_set::descriptors::ConnectionShares;
use quorate_net::connection_set::{AnswerBudget, ConnectionSet, SetLimits};
use quorate_observe::admin;
use quorate_raft::FETCH_PIPELINE_DEPTH_MAX;
use quorate_ring::Ring;
use quorate_wire::ListenerKind;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::sync_channel;

/// Maximum size of the response buffer that a client connection keeps for reuse. Peers get more,
/// because they are few and have large responses.
const CLIENT_BUFFER_BYTES: usize = 16 * 1024;
const PEER_BUFFER_BYTES: usize = 512 * 1024;

/// The sources from which the raft loop receives requests.
pub(super) struct Listeners {
    /// The connections of the controller listener.
    pub(super) controllers: ConnectionSet,
    /// The client connections, unless client loops serve them.
    pub(super) clients: Option<ConnectionSet>,
    /// The mailboxes of each client loop.
    pub(super) client_loops: Vec<ClientLane>,
    /// The flag that ends the client loops.
    pub(super) stop_client_loops: Arc<AtomicBool>,
    /// The memory budget for responses that clients have not read yet.
    pub(super) response_budget: Arc<AnswerBudget>,
}

impl Node {
    /// Divides the process's open files between clients and peers, and starts the client loops if
    /// any are configured.
    pub(super) fn start_listeners(
        &self,
        placement: &LoopPlacement,
        ring: &Ring,
        open_files_max: usize,
    ) -> Result<Listeners, ServerError> {
        let config = &self.config;
        let shares = ConnectionShares::configured(
            open_files_max.saturating_sub(admin::connections_max()),
            (config.connections_max, config.is_connections_max_explicit),
            config.controller_connections_max,
        );
        let limits = self.connection_limits(shares.clients, CLIENT_BUFFER_BYTES, 1);
        let stop_client_loops = Arc::new(AtomicBool::new(false));
        let client_loops = self.start_client_loops(placement, ring, &stop_client_loops, &limits)?;
        let clients = client_loops
            .is_empty()
            .then(|| self.new_connection_set(ListenerKind::Client, tags::CLIENTS, limits.clone()));
        let peer_limits = self.connection_limits(
            shares.controllers,
            PEER_BUFFER_BYTES,
            FETCH_PIPELINE_DEPTH_MAX,
        );
        let controllers =
            self.new_connection_set(ListenerKind::Controller, tags::CONTROLLERS, peer_limits);
        Ok(Listeners {
            controllers,
            clients,
            client_loops,
            stop_client_loops,
            response_budget: limits.answers,
        })
    }

    /// Creates the connection set for listeners of `kind`. Security gates are omitted if there is
    /// nothing to check.
    fn new_connection_set(&self, kind: ListenerKind, tag: u8, limits: SetLimits) -> ConnectionSet {
        let clients = self.config.client_listeners.len();
        let ports = match kind {
            ListenerKind::Client => &self.client_listeners,
            ListenerKind::Controller => &self.controller_listeners,
        };
        let gates = if self.config.security.is_secured() || clients > 1 {
            ports.security_per_socket(&self.node_security.gates(kind))
        } else {
            Vec::new()
        };
        ConnectionSet::listen(kind, tag, ports.sockets(), gates, limits)
    }

    fn start_client_loops(
        &self,
        placement: &LoopPlacement,
        ring: &Ring,
        stop: &Arc<AtomicBool>,
        limits: &SetLimits,
    ) -> Result<Vec<ClientLane>, ServerError> {
        let clock = self.clock;
        let mut lanes = Vec::new();
        for index in 0..self.config.client_loops {
            let requests = Mailbox::new(LANE_MAX, ring.waker());
            let (made, waker) = sync_channel(1);
            let (responses_out, responses_in) = sync_channel::<Arc<Mailbox<LaneOut>>>(1);
            let connections = self.new_connection_set(ListenerKind::Client, 0, limits.clone());
            let unread = Arc::clone(&limits.answers);
            let stop = Arc::clone(stop);
            let wait = placement.waiter(2 + index);
            let to_raft = Arc::clone(&requests);
            let metrics = Arc::clone(&self.metrics.clients[index]);
            let placement = placement.clone();
            spawn_node_thread("client", move || {
                let Some(ring) = placement.open_client_ring(&made) else {
                    return;
                };
                let Ok(answers) = responses_in.recv() else {
                    return;
                };
                placement.register_and_pin_thread(2 + index, clock);
                let lane = ClientLane {
                    requests: to_raft,
                    answers,
                };
                let looped =
                    ClientLoop::serve(ring, clock, connections, unread, lane, stop, wait, metrics);
                // Stop the node, or clients would connect and never be served.
                if let Err(error) = looped.run() {
                    panic!("the I/O engine of a client loop failed: {error}");
                }
            })?;
            let waker = waker
                .recv()
                .map_err(|_| ServerError::Panicked("client"))??;
            let answers = Mailbox::new(LANE_MAX, waker);
            let _ = responses_out.send(Arc::clone(&answers));
            lanes.push(ClientLane { requests, answers });
        }
        Ok(lanes)
    }
}
