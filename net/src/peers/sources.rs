//! Reaches a voter whose host name still leads to its old IP address.
//!
//! A restarted container often has a new address, and name servers cache the old one for a while.
//! The address from which that voter is connected, to this node or to the leader, is then the only
//! way to it. That *source* may also be a proxy, so it is only a fallback: a link dials it if the
//! name fails, is slow or leads to another node. The link is kept only if it reaches the very
//! process that is connected from there. A source is never stored, and never verifies an address.

use super::Peers;
use super::link::{Link, LinkState, Source, SourceState};
use quorate_raft::Instant;
use quorate_wire::describe_cluster::VoterSource;
use std::net::{IpAddr, SocketAddr};

/// How long a link with a fallback waits for an address before it tries the next one.
const CONNECT_PATIENCE_MS: u64 = 250;

/// How long a source that has failed is left alone. Meanwhile, links wait for a slow name.
const RETRY_DELAY_MS: u64 = 5_000;

/// The maximum number of sources that are taken from one report.
const REPORTED_SOURCES_MAX: usize = 64;

impl Source {
    /// Returns whether a report about the process `start_id` makes this source a fallback anew.
    ///
    /// A failure may be transient, and the source may be the only way to a voter that is needed for
    /// a majority. Only a process that is still connected is reported, and so retried.
    fn is_replaced_by_report(&self, now: Instant, start_id: u64) -> bool {
        self.process_start_id != start_id
            || matches!(self.state, SourceState::Failed(at) if now.ms_since(at) >= RETRY_DELAY_MS)
    }
}

impl Link {
    /// Returns whether the link's current socket goes to the source of its peer.
    fn is_using_source(&self) -> bool {
        let dialled = self.dialled_address.map(|(address, _)| address.ip());
        self.source.is_some_and(|source| Some(source.ip) == dialled)
    }
}

impl Peers {
    /// Records the IP addresses from which accepted voters are connected.
    pub fn learn_voter_sources(&mut self, reported: &[VoterSource]) {
        for source in reported.iter().take(REPORTED_SOURCES_MAX) {
            let process_start_id = source.start_id.cast_unsigned();
            let Ok(ip) = source.ip.parse::<IpAddr>() else {
                continue;
            };
            let known = self.voter_sources.get(&source.node_id);
            let is_new =
                known.is_none_or(|known| known.is_replaced_by_report(self.now, process_start_id));
            if is_new && source.node_id >= 0 && !ip.is_unspecified() {
                let state = SourceState::Fallback;
                let new = Source {
                    ip,
                    process_start_id,
                    state,
                };
                self.voter_sources.insert(source.node_id, new);
            }
        }
    }

    /// Adds the source of a link's peer to the `addresses` of its host name, if they lack it.
    pub(super) fn add_source_address(&mut self, index: usize, addresses: &mut Vec<SocketAddr>) {
        let link = self.links[index].as_mut().expect("it is being opened");
        let is_useful = |source: &&Source| {
            matches!(source.state, SourceState::Fallback | SourceState::Preferred)
                && link.peer.endpoint.host.parse::<IpAddr>().is_err()
                && addresses.iter().all(|address| address.ip() != source.ip)
        };
        let Some(&source) = self.voter_sources.get(&link.peer.id).filter(is_useful) else {
            return;
        };
        let address = SocketAddr::new(source.ip, link.peer.endpoint.port);
        match source.state {
            SourceState::Preferred => addresses.insert(0, address),
            _ => addresses.push(address),
        }
        link.source = Some(source);
    }

    /// Gives up a slow attempt to connect if the link has a source and another address to try.
    /// Otherwise, schedules a check for the time at which the attempt will be slow.
    pub(super) fn abandon_slow_connect(&mut self, index: usize) {
        let Some(link) = self.links[index].as_ref().filter(|link| {
            link.state == LinkState::Connecting
                && link.source.is_some()
                && !link.addresses.is_empty()
        }) else {
            return;
        };
        let (Some(socket), Some((_, since))) = (&link.socket, link.dialled_address) else {
            return;
        };
        let due: Instant = since.plus_ms(CONNECT_PATIENCE_MS);
        if self.now >= due {
            // The attempt then fails, and its completion starts the next one.
            let _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both);
        } else {
            self.dns_cache.schedule_check(due);
        }
    }

    /// Records that a link could not connect to the address that it has dialled.
    pub(super) fn on_connect_failed(&mut self, index: usize) {
        let link = self.links[index].as_ref().expect("checked by the caller");
        if link.is_using_source() {
            self.set_source_state(index, SourceState::Failed(self.now));
        }
    }

    /// Records the start id of the process that a link has reached, which is `None` for a wrong or
    /// unknown node. Returns `false` if the link has dialled a source in vain.
    pub(super) fn verify_source(&mut self, index: usize, reached_start_id: Option<u64>) -> bool {
        let link = self.links[index].as_ref().expect("checked by the caller");
        let is_using_source = link.is_using_source();
        let Some(source) = link.source else {
            return true;
        };
        let is_expected = reached_start_id == Some(source.process_start_id);
        let state = if is_expected == is_using_source {
            // The source has worked, or the name has failed.
            SourceState::Preferred
        } else if is_using_source {
            SourceState::Failed(self.now)
        } else {
            SourceState::Unused
        };
        self.set_source_state(index, state);
        is_expected || !is_using_source
    }

    /// Records what a link has found out about its source. That says nothing about the source of a
    /// newer process, which may have been reported since the link was opened.
    fn set_source_state(&mut self, index: usize, state: SourceState) {
        let link = self.links[index].as_ref().expect("checked by the caller");
        if let Some(tried) = link.source
            && let Some(source) = self.voter_sources.get_mut(&link.peer.id)
            && source.process_start_id == tried.process_start_id
        {
            source.state = state;
        }
    }
}
