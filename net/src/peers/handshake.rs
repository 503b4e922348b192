//! Checks which process a new Raft link has reached, so that no link to a wrong node is kept.

use super::{PeerEvent, Peers};
use quorate_raft::{ErrorCode, Instant, Introduction, RequestFailure};
use quorate_security::SecurityFileSet;
use quorate_wire::ApiKey;
use std::net::IpAddr;

/// Returns whether a Raft response with `error` comes from a node of another quorum.
pub(super) fn is_from_other_quorum(error: ErrorCode) -> bool {
    error == ErrorCode::INCONSISTENT_CLUSTER_ID || error == ErrorCode::INCONSISTENT_VOTER_SET
}

impl Peers {
    /// Processes the completed handshake of a Raft link. Returns whether the link is still open.
    #[cold]
    pub(super) fn on_handshake(&mut self, now: Instant, index: usize, is_quorate: bool) -> bool {
        let link = self.links[index].as_mut().expect("checked by the caller");
        let id = link.peer.id;
        link.schedule_login_expiry(now);
        link.fetch_version = link
            .protocol_state
            .version_of(ApiKey::Fetch)
            .filter(|_| is_quorate);
        let versions = link.protocol_state.peer_versions();
        let process = link.reached_process();
        let security_flags = versions.and_then(|peer| peer.process.first());
        let security_flags = security_flags.map(|one| (one.node_id, one.security_files));
        if !self.check_reached_process(now, index, process.as_ref()) {
            self.fail_link(index, RequestFailure::Disconnected);
            return false;
        }
        if let Some(guard) = &self.guard {
            let without_files = (!is_quorate).then(|| (id, SecurityFileSet::default().to_wire()));
            for (node, flags) in security_flags.into_iter().chain(without_files) {
                guard.on_peer_security_flags(now, node, flags);
            }
        }
        self.peer_identities
            .extend(process.map(|process| (id, process)));
        let is_open = self.on_api_versions(now, index);
        if is_open {
            self.pending_events.push(PeerEvent::Met { id, is_quorate });
        }
        is_open
    }

    /// Returns whether a link may carry requests to the `process` that it has reached.
    fn check_reached_process(
        &mut self,
        now: Instant,
        index: usize,
        process: Option<&Introduction>,
    ) -> bool {
        let link = self.links[index].as_ref().expect("checked by the caller");
        let id = link.peer.id;
        let reached_id = process.map(|process| process.replica.id);
        let other_id = reached_id.filter(|reached| id >= 0 && *reached != id);
        let start_id = process.filter(|_| other_id.is_none()).map(|one| one.start);
        if !self.verify_source(index, start_id) {
            return false;
        }
        let link = self.links[index].as_mut().expect("still there");
        let is_name = link.peer.endpoint.host.parse::<IpAddr>().is_err();
        // A node without a history cannot tell its own quorum from another by the responses.
        let is_new = (self.local_compatibility_stamp).is_some_and(|own| !own.history_id.is_known());
        let has_other_name =
            process.is_some_and(|one| one.endpoint.host != link.peer.endpoint.host);
        link.is_peer_doubtful = other_id.is_some() || is_name && is_new && has_other_name;
        // A name may resolve to a stale address for a while. The next link resolves it again.
        let misled_to = other_id.filter(|_| is_name);
        self.reachability
            .on_handshake_complete(now, &link.peer, misled_to);
        self.close_misdirected_forwarding_links(index, other_id.is_none());
        misled_to.is_none()
    }
}
