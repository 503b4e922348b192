//! The network of the bootstrap scenarios: which host an address leads to, and what a caller learns
//! about the process there.

use super::site::{BootstrapSim, HostEvent, Requester};
use crate::world::setup::raft_config;
use quorate_raft::{Endpoint, Peer, Raft, Request, RequestFailure, RequestId, RequestToken};
use quorate_replica::replica::StartingNode;
use std::sync::Arc;

impl BootstrapSim<'_> {
    /// Returns the host to which `address` leads. Each address has its own port.
    pub(super) fn resolve(&self, address: &Endpoint) -> Option<usize> {
        let mut ports = self.hosts.iter().map(|host| host.node.address.port);
        let stale = self.stale_names.get(&address.port).copied();
        stale.or_else(|| ports.rposition(|port| port == address.port))
    }

    fn are_connected(&self, one: usize, other: usize) -> bool {
        let [one, other] = [&self.hosts[one], &self.hosts[other]];
        !one.is_isolated && !other.is_isolated && one.network == other.network
    }

    /// Returns the host whose process accepts a connection from `caller` at `address`.
    fn reach(&self, caller: usize, address: &Endpoint) -> Option<usize> {
        let host = self.resolve(address)?;
        // A node that calls its own address is in the middle of an iteration, and so runs.
        let runs = host == caller || self.hosts[host].node.running_state.is_some();
        (runs && self.are_connected(caller, host)).then_some(host)
    }

    /// Returns whether a node that has opened its log finds another process with its directory at
    /// an old address.
    pub(super) fn finds_original_at_old_address(&self, host: usize) -> bool {
        let own = &self.hosts[host];
        let raft = self.raft(host).expect("it has opened its log");
        let config = raft_config(&self.scenario, &own.node.node_config, 0);
        let servers = Vec::from_iter(config.bootstrap.into_iter().map(|peer| peer.endpoint));
        let node = StartingNode {
            replica: config.local,
            start_id: own.node.process_identity.start,
            address: &config.local_endpoint,
            recorded_address: own.recorded_address.as_ref(),
            logged_voters: raft.voters_record().map(|record| &record.voters),
            configured_voters: &config.voters,
            bootstrap_servers: &servers,
        };
        // The node itself does not listen yet.
        let reach = |address: &Endpoint| self.reach(host, address).filter(|found| *found != host);
        let old = node.old_addresses();
        let voters = old.other_voters.iter().filter_map(reach);
        let reported = voters.filter_map(|voter| self.raft(voter)?.voter_address(own.node.id));
        let responses = old
            .own_addresses
            .iter()
            .chain(reported)
            .filter_map(|address| {
                let process = &self.hosts[reach(address)?].node.process_identity;
                Some((address.clone(), (**process).clone()))
            });
        node.find_original(responses).is_some()
    }

    pub(super) fn send_request(
        &mut self,
        host: usize,
        raft: &Raft,
        to: &Peer,
        request_id: RequestId,
        request: Request,
    ) {
        let own = &self.hosts[host].node;
        let requester = Requester {
            host,
            incarnation: own.incarnation,
            destination_id: to.id,
            request_id,
        };
        let Some(receiver) = self.resolve(&to.endpoint) else {
            let failure = HostEvent::Failed(requester, RequestFailure::Refused);
            return self.send_to_requester(host, requester, failure);
        };
        // A real link knows the process from its handshake.
        let reached = self.reach(host, &to.endpoint);
        let reached = reached.map(|found| self.hosts[found].node.process_identity.replica);
        let stamp = Some(raft.sender_metadata_for(to, &request, reached));
        let sender = (Arc::clone(&own.process_identity), stamp);
        let step = HostEvent::Request(requester, sender, Box::new(request));
        self.send(host, (receiver, None), step);
    }

    /// Schedules the delivery of a message, unless it is randomly lost or the hosts are cut off
    /// from each other.
    pub(super) fn send(
        &mut self,
        from: usize,
        (to, incarnation): (usize, Option<u64>),
        step: HostEvent,
    ) {
        let is_lost = self.crashes_per_mille > 0 && self.rng.chance(20);
        if !is_lost && self.are_connected(from, to) {
            let at = self.now + self.scenario.network.healthy().next(&mut self.rng);
            self.event_queue.push(at, (to, incarnation, step));
        }
    }

    pub(super) fn send_to_requester(&mut self, from: usize, requester: Requester, step: HostEvent) {
        self.send(from, (requester.host, Some(requester.incarnation)), step);
    }

    /// Notifies the peers of a process that has exited.
    pub(super) fn close_connections(&mut self, host: usize) {
        let is_affected = |_: &u64, (receiver, sender): &mut (usize, Requester)| {
            [*receiver, sender.host].contains(&host)
        };
        let pending = Vec::from_iter(self.pending_requesters.extract_if(.., is_affected));
        for (_, (receiver, requester)) in &pending {
            if *receiver == host {
                let failure = HostEvent::Failed(*requester, RequestFailure::Disconnected);
                self.send_to_requester(host, *requester, failure);
            }
        }
        for peer in (0..self.hosts.len()).filter(|peer| *peer != host) {
            if self.hosts[peer].callers.remove(&host) {
                let abandoned = pending
                    .iter()
                    .filter(|(_, (receiver, _))| *receiver == peer);
                let tokens = abandoned.map(|(token, _)| RequestToken(*token)).collect();
                let process = Arc::clone(&self.hosts[host].node.process_identity);
                let incarnation = Some(self.hosts[peer].node.incarnation);
                self.send(host, (peer, incarnation), HostEvent::Left(process, tokens));
            }
        }
    }
}
