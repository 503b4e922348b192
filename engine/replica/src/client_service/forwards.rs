//! Changes of the voters or of the log's policy that a client sends to a node that does not lead:
//! it passes them on to the leader, as Kafka's brokers do. Kafka's tools ask one node and no other.

use super::refusals::not_led;
use super::{Answer, ClientService, Requester};
use crate::replica::Replica;
use crate::work::for_leader::Forward;
use quorate_raft::Role;
use quorate_wire::{ApiRequest, ApiResponse};

/// Requests under way at a time. Further clients are told that this node does not lead.
const FORWARDS_MAX: usize = 16;

/// Those under way.
#[derive(Debug, Default)]
pub(super) struct Forwards {
    last_id: u64,
    to_send: Vec<Forward>,
    /// With the response if the leader does not respond.
    waiting: Vec<(u64, Requester, ApiResponse)>,
}

impl Forwards {
    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.waiting
            .retain(|(_, requester, _)| !is_gone(*requester));
    }
}

impl ClientService {
    /// Whether another node leads, which can be asked.
    pub(super) fn can_forward(&self, replica: &Replica) -> bool {
        replica.raft().role() != Role::Leader
            && replica.raft().leader_info().endpoint.is_some()
            && self.forwards.waiting.len() < FORWARDS_MAX
    }

    /// Passes a request on to the leader.
    pub(super) fn forward(&mut self, replica: &Replica, requester: Requester, request: ApiRequest) {
        let forwards = &mut self.forwards;
        let leader = replica.raft().leader_info().endpoint;
        forwards.last_id += 1;
        let id = forwards.last_id;
        forwards.waiting.push((id, requester, not_led(&request)));
        forwards.to_send.push(Forward {
            id,
            endpoint: leader.expect("checked by the caller"),
            request,
        });
    }

    /// The next request for the leader.
    pub fn next_forward(&mut self) -> Option<Forward> {
        self.forwards.to_send.pop()
    }

    /// The leader has responded, or not.
    pub fn on_forwarded(
        &mut self,
        id: u64,
        response: Option<ApiResponse>,
        responses: &mut Vec<Answer>,
    ) {
        let mut waiting = self.forwards.waiting.iter();
        let Some(index) = waiting.position(|(other, ..)| *other == id) else {
            return;
        };
        let (_, requester, not_led) = self.forwards.waiting.swap_remove(index);
        responses.push(requester.answer(response.unwrap_or(not_led)));
    }
}
