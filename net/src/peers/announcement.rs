//! Sends UpdateRaftVoter (KIP-853) to an Apache Kafka leader, to report this voter's endpoint and
//! supported `kraft.version` range. Quorate nodes exchange these in ApiVersions instead.

use super::{Link, Peers};

use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Request};
use quorate_wire::update_raft_voter::{SupportedRange, UpdateRaftVoterRequest};
use quorate_wire::{ApiRequest, ApiResponse, KRAFT_VERSIONS, LeaderEndpoint};

/// The retry interval for UpdateRaftVoter.
const VOTER_UPDATE_RETRY_MS: u64 = 2_000;

/// An UpdateRaftVoter that the leader has not acknowledged yet.
#[derive(Debug)]
pub(super) struct PendingVoterUpdate {
    /// The epoch of the leader to notify.
    leader_epoch: Epoch,
    sent_at: Option<Instant>,
    /// The peer and correlation ID of the request in flight.
    in_flight_request: Option<(NodeId, i32)>,
}

impl Peers {
    /// Schedules an UpdateRaftVoter for the leader of `epoch`, if that is an Apache Kafka node.
    /// `None` cancels it.
    pub fn announce_voter(&mut self, epoch: Option<Epoch>) {
        self.pending_voter_update = epoch.map(|leader_epoch| PendingVoterUpdate {
            leader_epoch,
            sent_at: None,
            in_flight_request: None,
        });
    }

    /// Queues an UpdateRaftVoter request ahead of the next Fetch, if it is time to send or retry
    /// one.
    pub(super) fn send_voter_update_if_due(&mut self, now: Instant, index: usize) {
        let (Some(announcement), Some(own)) = (&mut self.pending_voter_update, &self.own) else {
            return;
        };
        let link = self.links[index].as_mut().expect("checked by the caller");
        let fetches = |link: &Link| {
            link.queued_requests
                .iter()
                .any(|(_, request)| match request {
                    Request::Fetch(fetch) => {
                        fetch.current_leader_epoch == announcement.leader_epoch
                    }
                    _ => false,
                })
        };
        let is_early = |at: Instant| now.ms_since(at) < VOTER_UPDATE_RETRY_MS;
        if announcement.sent_at.is_some_and(is_early) || !fetches(link) {
            return;
        }
        let request = ApiRequest::UpdateRaftVoter(UpdateRaftVoterRequest {
            cluster_id: Some(self.identity.cluster_id.clone()),
            current_leader_epoch: announcement.leader_epoch,
            voter_id: self.identity.node_id,
            voter_directory_id: self.identity.directory_id,
            listeners: vec![LeaderEndpoint {
                name: self.identity.listener_name.clone(),
                host: own.host.clone(),
                port: own.port,
            }],
            kraft_version_feature: SupportedRange {
                min_supported_version: *KRAFT_VERSIONS.start(),
                max_supported_version: *KRAFT_VERSIONS.end(),
            },
        });
        let correlation = link.next_correlation_id();
        announcement.sent_at = Some(now);
        if link.protocol_state.enqueue(&request, correlation).is_ok() {
            announcement.in_flight_request = Some((link.peer.id, correlation));
            self.traffic.requests.add(1);
        }
    }

    /// Handles the response if it belongs to the pending UpdateRaftVoter, and returns whether it
    /// did.
    pub(super) fn handle_voter_update_response(
        &mut self,
        from: NodeId,
        correlation: i32,
        response: &ApiResponse,
    ) -> bool {
        let Some(announcement) = &mut self.pending_voter_update else {
            return false;
        };
        if announcement.in_flight_request != Some((from, correlation)) {
            return false;
        }
        announcement.in_flight_request = None;
        if let ApiResponse::UpdateRaftVoter(response) = response {
            let error = response.error_code;
            if error.is_none() || self.log_throttle.admit(self.now).is_some() {
                tracing::info!(
                    leader = from,
                    ?error,
                    "reported the address of this voter to the leader"
                );
            }
            if [ErrorCode::NONE, ErrorCode::UNSUPPORTED_VERSION].contains(&error) {
                self.pending_voter_update = None;
            }
        }
        true
    }
}
