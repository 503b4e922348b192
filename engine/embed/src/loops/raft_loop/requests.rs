//! Reads and dispatches peer and client requests, up to a limit per iteration.

use super::work::WorkBuffers;
use super::{RaftLoop, processes};
use crate::loops::raft_service::Routed;
use quorate_net::LastRequest;
use quorate_net::connection_set::Origin;
use quorate_net::raft_wire::repairs;
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::member::Member;
use quorate_state::driver::Agent;
use quorate_wire::ApiRequest;
use quorate_wire::frame::LARGE_FRAME_BYTES;
use std::sync::Arc;

/// Limit on client requests per iteration, in equivalent Produce bytes. It bounds the delay before
/// sends and writes are submitted.
const ITERATION_BYTES: usize = 1024 * 1024;

/// Maximum number of peer requests per iteration.
const PEER_REQUESTS_PER_ITERATION: usize = 256;

/// Reusable request slots, selected by connection number.
type RequestSlots = [LastRequest; 16];

/// Recently decoded requests, whose memory is reused for the next ones.
#[derive(Default)]
pub(super) struct LastRequests {
    pub peers: RequestSlots,
    pub clients: RequestSlots,
}

impl RaftLoop {
    pub(super) fn serve_peers(&mut self, now: Now, places: &mut RequestSlots) {
        for _ in 0..PEER_REQUESTS_PER_ITERATION {
            if !self.controllers.has_ready() {
                return;
            }
            let Some((origin, request)) = self.controllers.read_request(places) else {
                return;
            };
            if matches!(request, ApiRequest::Fetch(fetch) if repairs(fetch)) {
                self.raft_service
                    .set_stamp(self.member.replica.raft().stamp());
            }
            match self.raft_service.route(&origin, request) {
                Routed::Raft(token, ref request) => {
                    let node = self.raft_service.node_of(origin.connection);
                    let (sender, stamp) =
                        node.map_or((None, None), |node| (node.process.as_ref(), node.stamp));
                    self.member
                        .replica
                        .on_stamped_request(now, token, sender, stamp, request);
                    if node.is_some_and(|node| node.listeners.is_some()) {
                        self.learn_listeners(now, origin.connection);
                    }
                }
                Routed::Refused(response) => {
                    self.member.replica.needs_full_turn();
                    let voter = processes::called_voter(request);
                    self.on_refused_request(now, origin.connection, voter, &response);
                    self.observer.on_answer(&response);
                    self.controllers.respond(origin, &response);
                }
                Routed::Other(mut request) => {
                    self.serve_client(now, Lane::Controllers, origin, &mut request);
                }
            }
        }
    }

    /// Serves client requests up to the iteration's limit. Returns the updated time, since a
    /// request may have arrived after the iteration began.
    pub(super) fn serve_clients(
        &mut self,
        mut now: Now,
        places: &mut RequestSlots,
        taken: &mut WorkBuffers,
    ) -> Now {
        let mut left = ITERATION_BYTES;
        while left > 0
            && !self.is_backpressured()
            && let Some(clients) = &mut self.clients
            && clients.has_ready()
            && let Some((origin, request)) = clients.read_request(places)
        {
            left = left.saturating_sub(origin.weight(request));
            self.serve_client(now, Lane::Clients, origin, request);
            // Free large requests, because no memory budget covers the reusable slots.
            if origin.frame_bytes >= LARGE_FRAME_BYTES {
                drop(request.take());
            }
            // Respond now, so that unread responses apply backpressure to the connection's next
            // request.
            self.execute_work(now, taken);
        }
        // Rotate the starting lane, so that a busy client loop cannot starve the others.
        self.next_client_loop = self.next_client_loop.wrapping_add(1);
        let lanes = self.client_mailboxes.len();
        let first = self.next_client_loop;
        for index in (0..lanes).map(|number| first.wrapping_add(number) % lanes) {
            let requests = Arc::clone(&self.client_mailboxes[index].requests);
            while left > 0
                && !self.is_backpressured()
                && let Some(mut batch) = requests.receive()
            {
                now = self.clock.read();
                for (origin, mut request) in batch.requests.drain(..) {
                    left = left.saturating_sub(origin.weight(&request));
                    self.serve_client(now, Lane::Loop(index), origin, &mut request);
                }
                let service = &mut self.member.service;
                service.forget(Lane::Loop(index), &batch.gone);
                batch.gone.clear();
                requests.recycle(batch);
            }
        }
        self.has_more_requests = left == 0;
        now
    }

    /// Discards the pending requests of closed connections.
    pub(super) fn drop_closed_requests(&mut self, now: Now) {
        let Member {
            replica, service, ..
        } = &mut self.member;
        if let Some(clients) = &mut self.clients
            && clients.has_abandoned()
        {
            service.forget(Lane::Clients, &clients.take_abandoned());
        }
        if !self.controllers.has_abandoned() {
            return;
        }
        replica.needs_full_turn();
        let gone = self.controllers.take_abandoned();
        service.forget(Lane::Controllers, &gone);
        for token in self.raft_service.forget(&gone) {
            replica.forget_request(token);
        }
        for process in self.raft_service.take_senders(&gone) {
            replica.on_sender_left(now, &process);
        }
    }

    fn serve_client(&mut self, now: Now, lane: Lane, origin: Origin, request: &mut ApiRequest) {
        if let Some(state) = self.state.as_mut().filter(|_| Agent::serves(request)) {
            if matches!(request, ApiRequest::Propose(_)) {
                self.member.on_forwarded_proposal();
            }
            let replica = &mut self.member.replica;
            let has_room = self.response_budget.room().plenty > 0;
            return state
                .agent
                .on_request(now, replica, (lane, origin), request.take(), has_room);
        }
        self.observer.on_request(now.instant, origin, request);
        self.member.serve_client(now, lane, origin, request);
    }
}
