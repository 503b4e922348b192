//! Forwards requests to the leader, pipelined on links separate from Raft traffic.
//!
//! Responses arrive in order, and the leader holds an administrative change until it commits. To
//! avoid head-of-line blocking, each such change gets its own link. Other requests share a link
//! only with requests of the same API. A forwarded change carries the principal of its original
//! client, so that the leader can authorize it.
//!
//! The leader does not introduce itself on these links. They therefore go to the address at which
//! the Raft link has found the leader, and are closed if that link finds it elsewhere.

use super::Peers;
use super::link::{ForwardQueue, Link};
use super::speed_probes::SPEED_PROBE_PEER_ID;
use quorate_raft::{Instant, Peer, RequestFailure};
use quorate_ring::Ring;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use std::net::SocketAddr;

impl Peers {
    /// Forwards `request` to the leader, unless `deadline` passes first. The caller must enforce
    /// its own timeout, because a hung leader yields no result.
    pub fn forward(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        leader: Peer,
        (id, deadline): (u64, Instant),
        request: ApiRequest,
    ) {
        self.now = now;
        let found = self.find_forwarding_link(now, &leader, request.api());
        let Some(index) =
            found.or_else(|| self.create_link(now, leader, Some(ForwardQueue::default())))
        else {
            return self.forwarded_responses.push((id, None));
        };
        let link = self.links[index].as_mut().expect("it was found or opened");
        let forwards = link.forward_queue.as_mut().expect("it is for the leader");
        let shared = [ApiKey::DescribeQuorum, ApiKey::Propose, ApiKey::AskState];
        forwards.pipelined_api_key = shared.into_iter().find(|api| *api == request.api());
        forwards.requests.push_back((id, deadline, Some(request)));
        match (found, self.address_of_raft_link(index)) {
            (Some(_), _) => self.mark_dirty(index),
            (None, Some(address)) => self.connect(ring, index, vec![address]),
            (None, None) => self.resolve_and_connect(ring, index),
        }
    }

    /// Takes the ID and response of each finished forwarded request. `None` means that it failed.
    pub fn take_forwarded_responses(&mut self) -> Vec<(u64, Option<ApiResponse>)> {
        std::mem::take(&mut self.forwarded_responses)
    }

    /// Keeps the memory of a vector from [`Self::take_forwarded_responses`] for reuse.
    pub fn recycle_forwarded_responses(&mut self, mut taken: Vec<(u64, Option<ApiResponse>)>) {
        if self.forwarded_responses.is_empty() {
            taken.clear();
            self.forwarded_responses = taken;
        }
    }
}

impl Peers {
    /// Returns the address at which the Raft link has reached the peer of the link `index`.
    fn address_of_raft_link(&self, index: usize) -> Option<SocketAddr> {
        let peer = &self.links[index].as_ref()?.peer;
        let link = self.links[*self.link_index_by_peer.get(&peer.id)?].as_ref()?;
        let is_verified = link.is_handshake_processed && !link.is_peer_doubtful;
        let (address, _) = link.dialled_address?;
        (is_verified && link.peer == *peer).then_some(address)
    }

    /// Closes the forwarding links that go to the address of the Raft link `raft_index` although it
    /// has not reached its peer, or to another address although it has.
    pub(super) fn close_misdirected_forwarding_links(&mut self, raft_index: usize, is_right: bool) {
        let address_of = |link: &Link| link.dialled_address.map(|(address, _)| address);
        let raft_link = self.links[raft_index]
            .as_ref()
            .expect("checked by the caller");
        let (peer, address) = (raft_link.peer.clone(), address_of(raft_link));
        for index in 0..self.links.len() {
            let is_misdirected = self.links[index].as_ref().is_some_and(|link| {
                link.forward_queue.is_some()
                    && !link.is_closing
                    && link.peer == peer
                    && link.dialled_address.is_some()
                    && (address_of(link) == address) != is_right
            });
            if is_misdirected {
                self.fail_link(index, RequestFailure::Disconnected);
            }
        }
    }

    /// Finds a link to the leader that can carry another `api` request, and closes obsolete links.
    fn find_forwarding_link(&mut self, now: Instant, leader: &Peer, api: ApiKey) -> Option<usize> {
        let mut found = None;
        for index in 0..self.links.len() {
            let link = self.links[index].as_ref();
            let link = link.filter(|link| !link.is_closing && link.peer.id != SPEED_PROBE_PEER_ID);
            let Some((link, forwards)) =
                link.and_then(|one| Some((one, one.forward_queue.as_ref()?)))
            else {
                continue;
            };
            let is_good = link.peer == *leader
                && !link.is_login_expiring(now)
                && forwards.pipelined_api_key.is_some();
            let fits = is_good && forwards.pipelined_api_key == Some(api);
            match forwards.requests.front() {
                Some((_, deadline, _)) if *deadline > now => {
                    found = found.or(fits.then_some(index))
                }
                None if is_good => found = fits.then_some(index).or(found),
                _ => self.fail_link(index, RequestFailure::Disconnected),
            }
        }
        found
    }

    /// Encodes the requests that wait on a link whose versions are negotiated.
    pub(super) fn encode_forwarded_requests(&mut self, now: Instant, index: usize) {
        let link = self.links[index].as_mut().expect("checked by the caller");
        if !std::mem::replace(&mut link.is_handshake_processed, true) {
            link.schedule_login_expiry(now);
        }
        let forwards = link.forward_queue.as_mut().expect("checked by the caller");
        forwards.requests.retain_mut(|(id, deadline, request)| {
            let Some(request) = request.take() else {
                return true;
            };
            link.next_correlation_id = link.next_correlation_id.wrapping_add(1);
            let is_sent = now < *deadline
                && link
                    .protocol_state
                    .enqueue(&request, link.next_correlation_id)
                    .is_ok();
            if is_sent {
                self.traffic.requests.add(1);
            } else {
                self.forwarded_responses.push((*id, None));
            }
            is_sent
        });
    }

    /// Records the response to a forwarded request. Returns whether the link is still open.
    pub(super) fn on_forward_response(&mut self, index: usize, response: ApiResponse) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let forwards = link.forward_queue.as_mut().expect("checked by the caller");
        let (id, ..) = forwards
            .requests
            .pop_front()
            .expect("the outbound side matches responses");
        self.forwarded_responses.push((id, Some(response)));
        let is_used_up = forwards.pipelined_api_key.is_none() && forwards.requests.is_empty();
        if is_used_up {
            self.drop_link(index);
        }
        !is_used_up
    }
}
