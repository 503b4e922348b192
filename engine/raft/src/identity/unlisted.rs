//! Keeps a new node from joining another quorum to which a stale host name leads.
//!
//! An empty node follows the first existing quorum that it meets, because it may have lost its
//! disk. But a cached host name can lead to an address that another quorum's node has taken over,
//! in either direction. Such a node advertises a host name that the empty node does not list, so
//! the empty node ignores it. It does not found a quorum meanwhile, because its list may be
//! outdated instead. Names catch up within a minute, so a contact that lasts longer is accepted.
//!
//! This holds until the node has its quorum's history id, which tells other quorums apart. Before
//! that, it may already follow a leader, or have the first records of a new log.
//!
//! Two quorums with the same host names, as in two namespaces, need different quorum names. A peer
//! with this node's quorum name is accepted at once.

use crate::identity::stamp::SenderMetadata;
use crate::raft::Raft;
use alloc::vec::Vec;
use core::net::IpAddr;
use quorate_types::{Endpoint, HistoryId, Instant, Voter};

/// The duration of a contact after which its host name counts as an alias of a listed one.
const NAME_LAG_MAX_MS: u64 = 120_000;

/// The maximum number of peers that are remembered as founders.
const FOUNDERS_MAX: usize = 32;

/// The first and the latest time of an uninterrupted contact.
#[derive(Clone, Copy, Debug)]
struct Contact {
    began_at: Instant,
    last_at: Instant,
}

/// What a node without a history id has learned from its peers.
#[derive(Debug, Default)]
pub(crate) struct EarlyContacts {
    /// The latest contact with an existing quorum under host names that are not configured.
    unlisted_quorum: Option<Contact>,
    /// The history id of the latest peer that was accepted.
    accepted_history_id: HistoryId,
    /// The addresses of the peers that had no history id either. If a quorum is then founded, they
    /// belong to it, even if this node lists them under aliases.
    founders: Vec<Endpoint>,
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
    fn lists_voters_by_host_name(&self) -> bool {
        let is_listed_by_name = |voter: &Voter| is_host_name(&voter.endpoint);
        self.voters().len() > 1 && self.voters().voters().iter().all(is_listed_by_name)
    }

    /// Returns whether this is an empty node that lists itself and the other voters by host name,
    /// and has not met their quorum.
    #[inline]
    pub(crate) fn seeks_quorum_by_host_names(&self) -> bool {
        self.must_wait_before_bootstrap()
            && !self.has_seen_existing_quorum()
            && !self.history_id().is_known()
            && self.lists_voters_by_host_name()
    }

    /// Returns whether this node seeks, founds or joins a quorum by host names, and has no history
    /// id yet.
    #[inline]
    pub(crate) fn may_be_drawn_into_other_quorum(&self) -> bool {
        if self.history_id().is_known() {
            return false;
        }
        let has_found_quorum =
            self.is_founder() || self.early_contacts.accepted_history_id.is_known();
        has_found_quorum && self.lists_voters_by_host_name() || self.seeks_quorum_by_host_names()
    }

    /// Returns whether to ignore a process that advertises `endpoint`, and records the contact.
    pub(crate) fn ignore_if_unlisted_quorum(
        &mut self,
        now: Instant,
        endpoint: &Endpoint,
        stamp: SenderMetadata,
    ) -> bool {
        if !stamp.history_id.is_known() {
            let founders = &mut self.early_contacts.founders;
            if founders.len() < FOUNDERS_MAX && !founders.contains(endpoint) {
                founders.push(endpoint.clone());
            }
            return false;
        }
        if !self.may_belong_to_own_quorum(endpoint, stamp) {
            let ongoing = self.ongoing_unlisted_contact(now);
            let began_at = ongoing.map_or(now, |contact| contact.began_at);
            self.early_contacts.unlisted_quorum = Some(Contact {
                began_at,
                last_at: now,
            });
            if now.ms_since(began_at) < NAME_LAG_MAX_MS {
                return true;
            }
        }
        self.early_contacts.accepted_history_id = stamp.history_id;
        false
    }

    fn may_belong_to_own_quorum(&self, endpoint: &Endpoint, stamp: SenderMetadata) -> bool {
        let voters = self.voters().voters().iter().map(|voter| &voter.endpoint);
        let servers = self.config.bootstrap.iter().map(|peer| &peer.endpoint);
        let is_listed = |listed: &Endpoint| may_name_same_host(&listed.host, &endpoint.host);
        let names = self.quorum_name_hashes();
        stamp.history_id == self.early_contacts.accepted_history_id
            || names.is_same_name(stamp.quorum_name_hashes)
            || !is_host_name(endpoint)
            || voters.chain(servers).any(is_listed)
            || self.early_contacts.founders.contains(endpoint) && !self.seeks_quorum_by_host_names()
    }

    fn ongoing_unlisted_contact(&self, now: Instant) -> Option<Contact> {
        let interruption_ms = self.config.fetch_timeout_ms + 2 * self.config.election_timeout_ms;
        let contact = self.early_contacts.unlisted_quorum;
        contact.filter(|contact| now.ms_since(contact.last_at) < interruption_ms)
    }

    /// Returns whether this node has recently ignored a quorum that may be its own.
    pub(crate) fn is_near_unlisted_quorum(&self, now: Instant) -> bool {
        self.ongoing_unlisted_contact(now).is_some() && self.seeks_quorum_by_host_names()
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
