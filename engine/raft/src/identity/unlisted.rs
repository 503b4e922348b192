//! Keeps a new node from joining another quorum to which a stale host name leads.
//!
//! An empty node follows the first existing quorum that it meets, because it may have lost its
//! disk. But a cached host name can lead to an address that another quorum's node has taken over,
//! in either direction. Such a node advertises a host name that the empty node does not list, so
//! the empty node ignores it. It does not found a quorum meanwhile, because its list may be
//! outdated instead. Names catch up within a minute, so a contact that lasts longer is accepted.
//!
//! Two quorums with the same host names, as in two namespaces, need different quorum names. A peer
//! with this node's quorum name is accepted at once.

use crate::identity::stamp::SenderMetadata;
use crate::raft::Raft;
use crate::types::{Endpoint, Instant, Voter};
use core::net::IpAddr;

/// The duration of a contact after which its host name counts as an alias of a listed one.
const NAME_LAG_MAX_MS: u64 = 120_000;

/// The first and the latest time of an uninterrupted contact.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnlistedQuorumContact {
    began_at: Instant,
    last_at: Instant,
}

fn is_host_name(endpoint: &Endpoint) -> bool {
    endpoint.is_known() && endpoint.host.parse::<IpAddr>().is_err()
}

/// Returns whether two names are equal, or one is the other with a domain added.
pub(crate) fn may_name_same_host(one: &str, other: &str) -> bool {
    let mut labels = one.split_terminator('.').zip(other.split_terminator('.'));
    labels.all(|(one, other)| one.eq_ignore_ascii_case(other))
}

impl Raft {
    /// Returns whether this is an empty node that lists itself and the other voters by host name,
    /// and has not met their quorum.
    #[inline]
    pub(crate) fn may_be_drawn_into_other_quorum(&self) -> bool {
        let is_listed_by_name = |voter: &Voter| is_host_name(&voter.endpoint);
        self.must_wait_before_bootstrap()
            && !self.has_seen_existing_quorum()
            && !self.history_id().is_known()
            && self.voters().len() > 1
            && self.voters().voters().iter().all(is_listed_by_name)
    }

    /// Returns whether to ignore a process that advertises `endpoint`, and records the contact.
    pub(crate) fn ignore_if_unlisted_quorum(
        &mut self,
        now: Instant,
        endpoint: &Endpoint,
        stamp: SenderMetadata,
    ) -> bool {
        let voters = self.voters().voters().iter().map(|voter| &voter.endpoint);
        let servers = self.config.bootstrap.iter().map(|peer| &peer.endpoint);
        let is_listed = |listed: &Endpoint| may_name_same_host(&listed.host, &endpoint.host);
        if !stamp.history_id.is_known()
            || self
                .quorum_name_hashes()
                .is_same_name(stamp.quorum_name_hashes)
            || !is_host_name(endpoint)
            || voters.chain(servers).any(is_listed)
        {
            return false;
        }
        let ongoing = self
            .unlisted_quorum_contact
            .filter(|_| self.is_near_unlisted_quorum(now));
        let began_at = ongoing.map_or(now, |contact| contact.began_at);
        self.unlisted_quorum_contact = Some(UnlistedQuorumContact {
            began_at,
            last_at: now,
        });
        now.ms_since(began_at) < NAME_LAG_MAX_MS
    }

    /// Returns whether this node has recently ignored a quorum that may be its own.
    pub(crate) fn is_near_unlisted_quorum(&self, now: Instant) -> bool {
        let interruption_ms = self.config.fetch_timeout_ms + 2 * self.config.election_timeout_ms;
        self.unlisted_quorum_contact
            .is_some_and(|contact| now.ms_since(contact.last_at) < interruption_ms)
            && self.may_be_drawn_into_other_quorum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_qualified_names_of_one_host_match() {
        for other in ["db-0", "DB-0.db", "db-0.db.prod.svc", "db-0.db.prod."] {
            assert!(may_name_same_host("db-0.db.prod", other), "{other}");
        }
        for other in ["db-1.db.prod", "db-0.db.staging", "db-01"] {
            assert!(!may_name_same_host("db-0.db.prod", other), "{other}");
        }
    }
}
