//! Reads and dispatches peer and client requests, up to a limit per iteration.

use super::work::WorkBuffers;
use super::{RaftLoop, processes};
use crate::loops::raft_service::Routed;
use quorate_net::RequestDecodeCache;
use quorate_net::connection_set::Origin;
use quorate_net::raft_wire::repairs;
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::member::Member;
use quorate_state::driver::Agent;
use quorate_wire::ApiRequest;
use quorate_wire::frame::LARGE_FRAME_THRESHOLD_BYTES;
use std::sync::Arc;

/// Limit on client requests per iteration, in equivalent Produce bytes. It bounds the delay before
/// sends and writes are submitted.
const CLIENT_BYTES_PER_ITERATION: usize = 1024 * 1024;

/// Maximum number of peer requests per iteration.
const PEER_REQUESTS_PER_ITERATION: usize = 256;

/// Reusable request slots, selected by connection number.
type ReusableRequestSlots = [RequestDecodeCache; 16];

/// Recently decoded requests, whose memory is reused for the next ones.
#[derive(Default)]
pub(super) struct ReusableRequests {
    pub peer_slots: ReusableRequestSlots,
    pub client_slots: ReusableRequestSlots,
}

impl RaftLoop {
    pub(super) fn serve_peers(&mut self, now: Now, places: &mut ReusableRequestSlots) {
        for _ in 0..PEER_REQUESTS_PER_ITERATION {
            if !self.controller_connections.has_ready() {
                return;
            }
            let Some((origin, request)) = self.controller_connections.read_request(places) else {
                return;
            };
            if matches!(request, ApiRequest::Fetch(fetch) if repairs(fetch)) {
                self.raft_service
                    .set_history_stamp(Some(self.quorum_member.replica.raft().sender_metadata()));
            }
            match self.raft_service.route(&origin, request) {
                Routed::Raft(token, ref request) => {
                    let node = self.raft_service.inbound_peer(origin.connection);
                    let (sender, stamp) = node.map_or((None, None), |node| {
                        (node.process_identity.as_ref(), node.history_stamp)
                    });
                    self.quorum_member
                        .replica
                        .on_stamped_request(now, token, sender, stamp, request);
                    if node.is_some_and(|node| node.client_listeners.is_some()) {
                        self.record_peer_client_listeners(now, origin.connection);
                    }
                }
                Routed::Refused(response) => {
                    self.quorum_member.replica.request_full_iteration();
                    let voter = processes::addressed_voter_id(request);
                    self.on_refused_request(now, origin.connection, voter, &response);
                    self.telemetry.on_answer(&response);
                    self.controller_connections.respond(origin, &response);
                }
                Routed::Other(ApiRequest::SpeedProbe(probe))
                    if self.serve_speed_probe(now, origin, &probe) => {}
                Routed::Other(mut request) => {
                    self.serve_client_request(now, Lane::Controllers, origin, &mut request);
                }
            }
        }
    }

    /// Serves client requests up to the iteration's limit. Returns the updated time, since a
    /// request may have arrived after the iteration began.
    pub(super) fn serve_clients(
        &mut self,
        mut now: Now,
        places: &mut ReusableRequestSlots,
        taken: &mut WorkBuffers,
    ) -> Now {
        let mut left = CLIENT_BYTES_PER_ITERATION;
        while left > 0
            && !self.is_backpressured()
            && let Some(clients) = &mut self.client_connections
            && clients.has_ready()
            && let Some((origin, request)) = clients.read_request(places)
        {
            left = left.saturating_sub(origin.weight(request));
            self.serve_client_request(now, Lane::Clients, origin, request);
            // Free large requests, because no memory budget covers the reusable slots.
            if origin.frame_bytes >= LARGE_FRAME_THRESHOLD_BYTES {
                drop(request.take());
            }
            // Respond now, so that unread responses apply backpressure to the connection's next
            // request. Appended batches can wait, and reach the log writer as one run.
            if self.quorum_member.has_work_besides_appends() {
                self.execute_work(now, taken);
            }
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
                    self.external_load.lane_received_bytes += origin.frame_bytes as u64;
                    self.serve_client_request(now, Lane::Loop(index), origin, &mut request);
                }
                let service = &mut self.quorum_member.service;
                service.forget(Lane::Loop(index), &batch.gone);
                batch.gone.clear();
                requests.recycle(batch);
            }
        }
        self.has_more_requests = left == 0;
        now
    }

    /// Discards the pending requests of closed connections.
    pub(super) fn drop_disconnected_requests(&mut self, now: Now) {
        let Member {
            replica, service, ..
        } = &mut self.quorum_member;
        if let Some(clients) = &mut self.client_connections
            && clients.has_abandoned_connections()
        {
            service.forget(Lane::Clients, &clients.take_abandoned());
        }
        if !self.controller_connections.has_abandoned_connections() {
            return;
        }
        replica.request_full_iteration();
        let gone = self.controller_connections.take_abandoned();
        service.forget(Lane::Controllers, &gone);
        for token in self.raft_service.forget(&gone) {
            replica.forget_request(token);
        }
        for process in self.raft_service.take_senders(&gone) {
            replica.on_sender_left(now, &process);
        }
    }

    fn serve_client_request(
        &mut self,
        now: Now,
        lane: Lane,
        origin: Origin,
        request: &mut ApiRequest,
    ) {
        if let Some(state) = self
            .state_machine
            .as_mut()
            .filter(|_| Agent::handles_request(request))
        {
            if matches!(request, ApiRequest::Propose(_)) {
                self.quorum_member.on_forwarded_proposal();
            }
            let replica = &mut self.quorum_member.replica;
            let has_room = self.response_budget.room().plenty > 0;
            return state
                .driver
                .on_request(now, replica, (lane, origin), request.take(), has_room);
        }
        self.controller_connections.note_requested_voters(request);
        self.telemetry.on_request(now.instant, origin, request);
        self.quorum_member
            .on_client_request_by_ref(now, lane, origin, request);
    }
}
