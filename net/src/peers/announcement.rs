//! Tells a leader of Kafka where this voter is reached, and which levels of kraft.version it
//! supports (KIP-853, UpdateRaftVoter). Quorate's nodes know it from each other's introduction.

use super::{Link, Peers};

use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Request};
use quorate_wire::update_raft_voter::{SupportedRange, UpdateRaftVoterRequest};
use quorate_wire::{ApiRequest, ApiResponse, KRAFT_VERSIONS, LeaderEndpoint};

/// A leader that refuses for the moment is told again after this long.
const RETRY_MS: u64 = 2_000;

/// What a leader still has to know.
#[derive(Debug)]
pub(super) struct Announcement {
    /// Its epoch.
    epoch: Epoch,
    sent_at: Option<Instant>,
    /// The peer and the correlation id of the request that is under way.
    waits_for: Option<(NodeId, i32)>,
}

impl Peers {
    /// Tells the leader of this epoch about this voter, if it is a node of Kafka. `None`: the
    /// leader knows it.
    pub fn announce_voter(&mut self, epoch: Option<Epoch>) {
        self.announcement = epoch.map(|epoch| Announcement {
            epoch,
            sent_at: None,
            waits_for: None,
        });
    }

    /// Sends the announcement ahead of a Fetch.
    pub(super) fn announce(&mut self, now: Instant, index: usize) {
        let (Some(announcement), Some(own)) = (&mut self.announcement, &self.own) else {
            return;
        };
        let link = self.links[index].as_mut().expect("checked by the caller");
        let fetches = |link: &Link| {
            link.requests.iter().any(|(_, request)| match request {
                Request::Fetch(fetch) => fetch.current_leader_epoch == announcement.epoch,
                _ => false,
            })
        };
        let is_early = |at: Instant| now.ms_since(at) < RETRY_MS;
        if announcement.sent_at.is_some_and(is_early) || !fetches(link) {
            return;
        }
        let request = ApiRequest::UpdateRaftVoter(UpdateRaftVoterRequest {
            cluster_id: Some(self.identity.cluster_id.clone()),
            current_leader_epoch: announcement.epoch,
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
        let correlation = link.next_correlation();
        announcement.sent_at = Some(now);
        if link.outbound.enqueue(&request, correlation).is_ok() {
            announcement.waits_for = Some((link.peer.id, correlation));
            self.traffic.requests.add(1);
        }
    }

    /// Whether this is the response to the announcement.
    pub(super) fn is_announced(
        &mut self,
        from: NodeId,
        correlation: i32,
        response: &ApiResponse,
    ) -> bool {
        let Some(announcement) = &mut self.announcement else {
            return false;
        };
        if announcement.waits_for != Some((from, correlation)) {
            return false;
        }
        announcement.waits_for = None;
        if let ApiResponse::UpdateRaftVoter(response) = response {
            let error = response.error_code;
            tracing::info!(
                leader = from,
                ?error,
                "reported the address of this voter to the leader"
            );
            if [ErrorCode::NONE, ErrorCode::UNSUPPORTED_VERSION].contains(&error) {
                self.announcement = None;
            }
        }
        true
    }
}
