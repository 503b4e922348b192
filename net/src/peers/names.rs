//! Remembers the addresses of peers, so that a failover needs no name server.
//!
//! Followers have no links to each other until an election. The names of all voters are therefore
//! resolved ahead of need, and again at intervals.
//!
//! Each new link still asks the resolver, because a restarted peer may have a new address. The link
//! uses the last known addresses only if that lookup fails or is slow. If the name server responds
//! that the name does not exist, the addresses are forgotten, since another host may reuse them.

use super::link::LinkState;
use super::{PeerEvent, Peers};
use quorate_raft::{Endpoint, Instant, VoterSet};
use quorate_ring::Ring;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

/// How long links wait for a lookup before they use the last known addresses.
const DNS_FALLBACK_DELAY_MS: u64 = 100;

/// The interval between lookups of a voter whose addresses are known.
const DNS_REFRESH_INTERVAL_MS: u64 = 10_000;

/// The interval at which new voters, and voters without a known address, are looked up.
const DNS_CHECK_INTERVAL_MS: u64 = 1_000;

/// The lookups in progress and the results of earlier ones.
#[derive(Default)]
pub(super) struct DnsCache {
    entries: HashMap<Endpoint, DnsCacheEntry>,
    /// When [`Peers::refresh_dns`] must run next. It is never later than `next_lookup_timeout_at`.
    next_check_at: Instant,
    /// When the first waiting link stops waiting for its lookup, or for a slow address.
    next_lookup_timeout_at: Option<Instant>,
}

#[derive(Default)]
struct DnsCacheEntry {
    addresses: Vec<SocketAddr>,
    /// When the latest lookup began.
    lookup_started_at: Instant,
    is_lookup_pending: bool,
}

impl DnsCache {
    /// Makes the loop call [`Peers::refresh_dns`] at `due`, for a link that waits until then.
    pub(super) fn schedule_check(&mut self, due: Instant) {
        self.next_check_at = self.next_check_at.min(due);
        self.next_lookup_timeout_at = Instant::earliest([self.next_lookup_timeout_at, Some(due)]);
    }

    /// Records the result of a lookup, and returns the addresses to connect to.
    pub(super) fn on_lookup_result(
        &mut self,
        endpoint: &Endpoint,
        result: io::Result<Vec<SocketAddr>>,
    ) -> io::Result<Vec<SocketAddr>> {
        let entry = self.entries.entry(endpoint.clone()).or_default();
        entry.is_lookup_pending = false;
        match result {
            Ok(addresses) => entry.addresses = addresses,
            Err(error) if entry.addresses.is_empty() || is_host_not_found(&error) => {
                entry.addresses.clear();
                return Err(error);
            }
            Err(_) => {}
        }
        Ok(entry.addresses.clone())
    }
}

/// Returns whether a lookup failed with `EAI_NONAME` or `EAI_NODATA`. The standard library exposes
/// only the text of these errors, which differs between glibc and musl.
fn is_host_not_found(error: &io::Error) -> bool {
    const TEXTS: [&str; 4] = [
        "Name or service not known",
        "No address associated with hostname",
        "Name does not resolve",
        "Name has no usable address",
    ];
    let message = error.to_string();
    TEXTS.iter().any(|text| message.ends_with(text))
}

impl Peers {
    /// Returns whether the loop must call [`Self::refresh_dns`].
    #[inline]
    #[must_use]
    pub fn is_dns_refresh_due(&self, now: Instant) -> bool {
        now >= self.dns_cache.next_check_at
    }

    /// Returns when the loop must wake up for a link that is waiting for a lookup.
    #[inline]
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.dns_cache.next_lookup_timeout_at
    }

    /// Resolves the names of `voters` ahead of need, and connects the links whose lookup is slow.
    #[cold]
    pub fn refresh_dns(&mut self, ring: &mut Ring, now: Instant, voters: &VoterSet) {
        self.now = now;
        self.dns_cache.next_check_at = now.plus_ms(DNS_CHECK_INTERVAL_MS);
        self.dns_cache.next_lookup_timeout_at = None;
        for index in 0..self.links.len() {
            self.use_cached_address_if_dns_slow(ring, index);
            self.abandon_slow_connect(index);
        }
        for voter in voters.voters() {
            let is_name = voter.endpoint.host.parse::<IpAddr>().is_err();
            let is_due = self
                .dns_cache
                .entries
                .get(&voter.endpoint)
                .is_none_or(|entry| {
                    entry.addresses.is_empty()
                        || now.ms_since(entry.lookup_started_at) >= DNS_REFRESH_INTERVAL_MS
                });
            if is_name && is_due && voter.key.id != self.identity.node_id {
                self.request_dns_lookup(voter.endpoint.clone());
            }
        }
        // Only the names of voters are refreshed, so all other entries expire here.
        self.dns_cache.entries.retain(|_, entry| {
            entry.is_lookup_pending
                || now.ms_since(entry.lookup_started_at) < DNS_REFRESH_INTERVAL_MS
        });
    }

    /// Requests a lookup unless one is pending, so that lookups that hang cannot pile up.
    pub(super) fn request_dns_lookup(&mut self, endpoint: Endpoint) {
        let entry = self.dns_cache.entries.entry(endpoint.clone()).or_default();
        if !entry.is_lookup_pending {
            entry.is_lookup_pending = true;
            entry.lookup_started_at = self.now;
            self.pending_events.push(PeerEvent::Resolve { endpoint });
        }
    }

    /// Connects a link to its peer's last known addresses if the lookup has taken too long.
    /// Otherwise, schedules a check for the time at which it will have.
    pub(super) fn use_cached_address_if_dns_slow(&mut self, ring: &mut Ring, index: usize) {
        let names = &mut self.dns_cache;
        let Some(entry) = self.links[index]
            .as_ref()
            .filter(|link| link.state == LinkState::Resolving && !link.is_closing)
            .and_then(|link| names.entries.get(&link.peer.endpoint))
            .filter(|entry| !entry.addresses.is_empty())
        else {
            return;
        };
        let due = entry.lookup_started_at.plus_ms(DNS_FALLBACK_DELAY_MS);
        if self.now >= due {
            let addresses = entry.addresses.clone();
            self.connect(ring, index, addresses);
        } else {
            names.schedule_check(due);
        }
    }
}
