//! Keeps an observer from following one quorum while its bootstrap servers lead to another.
//!
//! A restarted observer finds its leader through its log. If it has once followed a copy of its
//! quorum, that log lists the copy's addresses, so correcting the bootstrap servers would change
//! nothing. But bootstrap servers may also be aliases, or merely outdated, and neither is a fault.
//!
//! So an observer whose log lists none of its bootstrap servers probes them, and the leaders that
//! they name. If one of these processes leads, the observer refuses every other leader. The check
//! ends once the observer follows that process. An address without a leader of this cluster changes
//! nothing.
//!
//! A process can take itself for the leader for a while after its replacement. Its claim therefore
//! expires unless it is repeated. It stays only if two leaders have coexisted for longer than a
//! leader lasts without a majority.

use crate::identity::stamp::{PeerRejectionReason, SenderMetadata};
use crate::message::Response;
use crate::raft::Raft;
use alloc::vec::Vec;
use quorate_types::{Endpoint, ErrorCode, Instant, NodeId};

/// The number of addresses from which on no further named leader is probed.
const PROBED_ADDRESSES_MAX: usize = 64;

/// The number of fetch timeouts that a leader cannot outlast without a majority.
const CLAIM_FETCH_TIMEOUTS: u64 = 2;

/// The comparison of an observer's leader with the one that its bootstrap servers lead to.
#[derive(Debug, Default)]
pub(crate) struct JoinCheck {
    /// The addresses to probe. There are none if the check is needless or has ended.
    addresses: Vec<Endpoint>,
    leader: Option<JoinedLeader>,
}

/// The leader that the bootstrap servers lead to.
#[derive(Debug)]
struct JoinedLeader {
    /// The address that the leader advertises.
    endpoint: Endpoint,
    first_seen_at: Instant,
    last_seen_at: Instant,
    /// Whether another leader has coexisted with this one, so that they have separate quorums.
    is_separate: bool,
}

impl Raft {
    /// Begins the check at startup, if the log leads elsewhere than the bootstrap servers.
    pub(crate) fn start_join_check(&mut self) {
        let servers = self.config.bootstrap.iter().map(|peer| &peer.endpoint);
        let voters = self.voters().voters();
        let is_listed = |server: &Endpoint| voters.iter().any(|voter| voter.endpoint == *server);
        if self.has_voters_in_log() && !self.is_voter() && !servers.clone().any(is_listed) {
            let others = servers.filter(|server| **server != self.config.local_endpoint);
            self.join_check.addresses = others.cloned().collect();
        }
    }

    /// Returns the addresses that the check probes. It ends if this replica becomes a voter.
    pub(crate) fn join_addresses_to_probe(&mut self) -> &[Endpoint] {
        if self.is_voter() {
            self.join_check = JoinCheck::default();
        }
        &self.join_check.addresses
    }

    /// Returns the reason to reject `response`, if it comes from another leader than the one that
    /// the bootstrap servers lead to.
    #[inline]
    pub(crate) fn check_joined_quorum(
        &mut self,
        now: Instant,
        from: NodeId,
        stamp: Option<&SenderMetadata>,
        response: &Response,
    ) -> Option<PeerRejectionReason> {
        let addresses = &self.join_check.addresses;
        if addresses.is_empty() || response.error() == ErrorCode::INCONSISTENT_CLUSTER_ID {
            return None;
        }
        let is_asked = (self.probed_address(from)).is_some_and(|one| addresses.contains(one));
        if stamp?.is_leader {
            let endpoint = self.process_at_address(from)?.endpoint.clone();
            if !is_asked {
                return self.compare_with_joined_leader(now, from, &endpoint);
            }
            self.join_check.on_leader_found(now, endpoint);
        } else if is_asked
            && let Response::Fetch(fetch) = response
            && let Some(named) = &fetch.leader.endpoint
            && !addresses.contains(named)
            && addresses.len() < PROBED_ADDRESSES_MAX
        {
            self.join_check.addresses.push(named.clone());
            self.schedule_early_probes(now);
        }
        None
    }

    /// Handles a response of the leader `from`, which advertises `endpoint`.
    fn compare_with_joined_leader(
        &mut self,
        now: Instant,
        from: NodeId,
        endpoint: &Endpoint,
    ) -> Option<PeerRejectionReason> {
        let is_followed = self.leader_id() == Some(from) && self.follows_leader(now);
        let joined = self.join_check.leader.as_mut()?;
        if joined.endpoint == *endpoint {
            if is_followed {
                self.join_check = JoinCheck::default();
            }
            return None;
        }
        let claim_ms = CLAIM_FETCH_TIMEOUTS * self.config.fetch_timeout_ms;
        let is_recent = now.ms_since(joined.last_seen_at) < claim_ms;
        let has_lasted = joined.last_seen_at.ms_since(joined.first_seen_at) >= claim_ms;
        joined.is_separate |= is_recent && has_lasted;
        (is_recent || joined.is_separate).then_some(PeerRejectionReason::NotJoined)
    }
}

impl JoinCheck {
    fn on_leader_found(&mut self, now: Instant, endpoint: Endpoint) {
        self.leader.take_if(|known| known.endpoint != endpoint);
        let leader = self.leader.get_or_insert(JoinedLeader {
            endpoint,
            first_seen_at: now,
            last_seen_at: now,
            is_separate: false,
        });
        leader.last_seen_at = now;
    }
}
