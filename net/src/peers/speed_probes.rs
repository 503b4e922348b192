//! Sends the speed probes of the core, on one link for each voter.
//!
//! These links work like those that forward requests. They carry no Raft traffic, so a probe never
//! waits behind records, and they introduce no process. Their failures are not reported as
//! problems: the Raft links do that, and a voter may be down without concerning a follower.

use super::Peers;
use super::link::ForwardQueue;
use crate::raft_wire;
use quorate_raft::{Instant, NodeId, OutgoingProbe, Peer, RequestFailure, SPEED_PROBE_TIMEOUT_MS};
use quorate_ring::Ring;
use quorate_wire::ApiKey;

/// The peer id of all links for speed probes. It lies in the range of discovery probes, for which
/// nothing is reported or remembered.
pub(super) const SPEED_PROBE_PEER_ID: NodeId = NodeId::MIN;

impl Peers {
    /// Sends a probe. Its outcome is returned by [`Self::take_forwarded_responses`] under `id`.
    pub fn send_speed_probe(&mut self, ring: &mut Ring, now: Instant, id: u64, out: OutgoingProbe) {
        self.now = now;
        let peer = Peer {
            id: SPEED_PROBE_PEER_ID,
            endpoint: out.to.endpoint,
        };
        let found = self.find_speed_probe_link(now, &peer, out.needs_new_connection);
        let queue = ForwardQueue {
            pipelined_api_key: Some(ApiKey::AskState),
            ..ForwardQueue::default()
        };
        let Some(index) = found.or_else(|| self.create_link(now, peer, Some(queue))) else {
            return self.forwarded_responses.push((id, None));
        };
        let link = self.links[index].as_mut().expect("it was found or opened");
        let queue = link.forward_queue.as_mut().expect("it is for probes");
        let request = raft_wire::speed_probe_to_wire(&out.probe);
        let deadline = now.plus_ms(SPEED_PROBE_TIMEOUT_MS);
        queue.requests.push_back((id, deadline, Some(request)));
        match found {
            Some(_) => self.mark_dirty(index),
            None => self.resolve_and_connect(ring, index),
        }
    }

    /// Closes the links that have received nothing for as long as a probe may take. Their voters
    /// have left, moved or hung, or do not report.
    pub fn close_silent_speed_probe_links(&mut self, now: Instant) {
        for index in 0..self.links.len() {
            if self.links[index].as_ref().is_some_and(|link| {
                link.peer.id == SPEED_PROBE_PEER_ID
                    && !link.is_closing
                    && now.ms_since(link.awaiting_data_since) >= SPEED_PROBE_TIMEOUT_MS
            }) {
                self.fail_link(index, RequestFailure::Disconnected);
            }
        }
    }

    /// Returns the link to `peer` if it can be used again, and otherwise closes it.
    fn find_speed_probe_link(&mut self, now: Instant, peer: &Peer, is_bad: bool) -> Option<usize> {
        let mut links = self.links.iter().enumerate();
        let (index, link) = links.find_map(|(index, link)| {
            let link = link.as_ref()?;
            (!link.is_closing && link.peer == *peer).then_some((index, link))
        })?;
        if is_bad || link.is_login_expiring(now) {
            self.fail_link(index, RequestFailure::Disconnected);
            return None;
        }
        Some(index)
    }
}
