//! The model of the network between nodes.
//!
//! Each request and its response form an [`Exchange`]. Messages can be delayed, duplicated or lost,
//! and a response can arrive after the requester has moved on. Each direction of a link can be cut,
//! slowed or throttled, and connections can be half-open.
//!
//! The messages of a pipelined Fetch session stay in order. All others can overtake each other.
//! This module only decides whether and when a message arrives; `messages.rs` delivers it.

use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::scenario::{Delays, Scenario};
use crate::world::queue::{Nanos, S};
use bytes::Bytes;
use quorate_raft::{Epoch, Introduction, NodeId, Request, RequestId, Response, SenderMetadata};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The id of a request/response exchange. The receiver uses it as the request token.
pub(crate) type ExchangeId = u64;

/// An id that matches no exchange, so a response to it is discarded.
pub(crate) const NO_EXCHANGE: ExchangeId = 0;

/// One request and its response, on one connection.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    /// The index of the requesting node.
    pub(crate) from: usize,
    pub(crate) from_incarnation: u64,
    /// The index of the receiving node.
    pub(crate) to: usize,
    /// The receiver's incarnation number, once the request has been delivered.
    pub(crate) to_incarnation: Option<u64>,
    /// The node id that the request was addressed to. Negative for a bootstrap server.
    pub(crate) destination_id: NodeId,
    pub(crate) request_id: RequestId,
    /// The identity of the requesting process.
    pub(crate) sender_identity: Option<Arc<Introduction>>,
    /// The identity of the responding process.
    pub(crate) responder_identity: Option<Arc<Introduction>>,
    /// The stamp attached to the request, later replaced by the response's stamp.
    pub(crate) sender_metadata: Option<SenderMetadata>,
    /// The request, while it is in flight.
    pub(crate) request: Option<Request>,
    /// The response and its records, once the receiver has sent them.
    pub(crate) response: Option<(Response, Bytes)>,
    /// Whether the request is a duplicate, as if from an abandoned connection.
    pub(crate) is_duplicate: bool,
    /// Whether the request continues a pipelined Fetch session on the same connection.
    pub(crate) continues_fetch_session: bool,
    /// The epoch and the candidate of a vote request. `None` for pre-votes and other requests.
    pub(crate) vote_epoch_and_candidate: Option<(Epoch, NodeId)>,
    /// The connection id that the receiver sees.
    pub(crate) connection: u64,
}

/// The fault state of one direction between two nodes.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    /// The time until which all messages are dropped.
    partitioned_until: Nanos,
    /// The time until which latency is multiplied by [`SLOW_LINK_LATENCY_FACTOR`].
    slow_until: Nanos,
    /// The end time of a bandwidth limit, and the limit in bytes per second.
    bandwidth_limit: (Nanos, u64),
}

/// A defect of all links of one node, which [`Network::heal`] does not end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LinkDefect {
    /// The extra one-way latency.
    pub(crate) delay: Nanos,
    /// The time after which TCP first repeats a lost packet, or 0 if no packets are lost.
    pub(crate) retransmission_timeout: Nanos,
    /// The bandwidth, if it is limited.
    pub(crate) bytes_per_s: Option<u64>,
}

/// The probability, per mille, that a lossy link loses a packet.
const PACKET_LOSS_PER_MILLE: u64 = 100;

/// The latency multiplier of a slow link.
const SLOW_LINK_LATENCY_FACTOR: u64 = 100;

/// The maximum extra delay of a duplicated session message.
const DUPLICATE_DELAY_MAX: Nanos = 5 * S;

/// The links between nodes and the requests in flight on them.
#[derive(Debug)]
pub(crate) struct Network {
    rng: Rng,
    latency_distribution: Delays,
    disconnects_per_mille: u64,
    duplicates_per_mille: u64,
    /// Whether random latency spikes, connection breaks and duplicates are disabled.
    are_random_faults_disabled: bool,
    /// The state of each link, indexed by sender and then receiver.
    links: Vec<Vec<Link>>,
    /// The lasting defect of each node's links.
    lasting_defects: Vec<LinkDefect>,
    /// Whether each connection silently drops messages in both directions until it is
    /// re-established. Indexed by requester and then receiver.
    is_half_open: Vec<Vec<bool>>,
    /// How often each connection has been re-established, indexed by requester and then receiver.
    reconnect_counts: Vec<Vec<u64>>,
    /// The arrival times of the latest session request and response on each connection, indexed by
    /// requester and then receiver.
    last_ordered_arrival_times: Vec<Vec<[Nanos; 2]>>,
    in_flight_exchanges: BTreeMap<ExchangeId, Box<Exchange>>,
    next_exchange_id: ExchangeId,
}

fn next_in_order_arrival_time(last: &mut Nanos, at: Nanos) -> Nanos {
    *last = at.max(*last + 1);
    *last
}

/// The outcome of sending a message over a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryOutcome {
    /// The message arrives at this time.
    Arrives(Nanos),
    /// The connection breaks; both ends notice at this time.
    Breaks(Nanos),
    /// The message is silently dropped.
    Vanishes,
}

impl Network {
    pub(crate) fn new(rng: Rng, scenario: &Scenario) -> Self {
        // The extra slot is for a stray process.
        let nodes = scenario.nodes() + 1;
        Self {
            rng,
            latency_distribution: scenario.network,
            disconnects_per_mille: scenario.breaks_per_mille,
            duplicates_per_mille: match scenario.mutant {
                // This mutant is detectable only if a late duplicate arrives after a disk
                // replacement.
                Some(Mutant::EndedSessionCounts) => 200,
                _ => scenario.copies_per_mille,
            },
            are_random_faults_disabled: false,
            links: vec![vec![Link::default(); nodes]; nodes],
            lasting_defects: vec![LinkDefect::default(); nodes],
            is_half_open: vec![vec![false; nodes]; nodes],
            reconnect_counts: vec![vec![0; nodes]; nodes],
            last_ordered_arrival_times: vec![vec![[0; 2]; nodes]; nodes],
            in_flight_exchanges: BTreeMap::new(),
            next_exchange_id: NO_EXCHANGE + 1,
        }
    }

    /// Samples a one-way network latency.
    pub(crate) fn sample_latency(&mut self) -> Nanos {
        if self.are_random_faults_disabled {
            self.latency_distribution.healthy().next(&mut self.rng)
        } else {
            self.latency_distribution.next(&mut self.rng)
        }
    }

    /// Decides whether and when a request from `requester` reaches `asked`.
    pub(crate) fn transmit_request(
        &mut self,
        now: Nanos,
        requester: usize,
        asked: usize,
    ) -> DeliveryOutcome {
        self.transmit_over_link(now, self.is_half_open[requester][asked], requester, asked)
    }

    /// Decides whether and when a response or a connection error reaches `requester`.
    pub(crate) fn transmit_response(
        &mut self,
        now: Nanos,
        asked: usize,
        requester: usize,
    ) -> DeliveryOutcome {
        self.transmit_over_link(now, self.is_half_open[requester][asked], asked, requester)
    }

    fn transmit_over_link(
        &mut self,
        now: Nanos,
        is_half_open: bool,
        from: usize,
        to: usize,
    ) -> DeliveryOutcome {
        let link = self.links[from][to];
        if link.partitioned_until > now || is_half_open {
            return DeliveryOutcome::Vanishes;
        }
        let is_slow = link.slow_until > now;
        let at = now + self.sample_latency() * if is_slow { SLOW_LINK_LATENCY_FACTOR } else { 1 };
        let at = at + self.sample_defect_delay(from) + self.sample_defect_delay(to);
        if !self.are_random_faults_disabled && self.rng.chance(self.disconnects_per_mille) {
            return DeliveryOutcome::Breaks(at);
        }
        DeliveryOutcome::Arrives(at)
    }

    /// Samples the delay that the lasting defect of a node's links adds to a message. TCP doubles
    /// its timeout with each loss of the same packet.
    fn sample_defect_delay(&mut self, node: usize) -> Nanos {
        let defect = self.lasting_defects[node];
        let (mut delay, mut timeout) = (defect.delay, defect.retransmission_timeout);
        while timeout > 0 && self.rng.chance(PACKET_LOSS_PER_MILLE) {
            delay += timeout;
            timeout *= 2;
        }
        delay
    }

    pub(crate) fn set_lasting_defect(&mut self, node: usize, defect: LinkDefect) {
        self.lasting_defects[node] = defect;
    }

    /// Returns the arrival time of a session request: `at`, or later if it would overtake an
    /// earlier request.
    pub(crate) fn ordered_request_arrival(
        &mut self,
        requester: usize,
        asked: usize,
        at: Nanos,
    ) -> Nanos {
        next_in_order_arrival_time(
            &mut self.last_ordered_arrival_times[requester][asked][0],
            at,
        )
    }

    /// Returns the arrival time of a session response: `at`, or later if it would overtake an
    /// earlier response.
    pub(crate) fn ordered_response_arrival(
        &mut self,
        asked: usize,
        requester: usize,
        at: Nanos,
    ) -> Nanos {
        next_in_order_arrival_time(
            &mut self.last_ordered_arrival_times[requester][asked][1],
            at,
        )
    }

    /// Randomly decides to duplicate a message that arrives at `at`, and returns the duplicate's
    /// arrival time.
    pub(crate) fn maybe_duplicate(&mut self, at: Nanos) -> Option<Nanos> {
        let is_copied =
            !self.are_random_faults_disabled && self.rng.chance(self.duplicates_per_mille);
        is_copied.then(|| at + self.sample_latency() * self.rng.below(SLOW_LINK_LATENCY_FACTOR))
    }

    /// Like [`Self::maybe_duplicate`], but the duplicate may be seconds late. By then the sender
    /// may have a new disk, and the message from its ended session must have no effect.
    pub(crate) fn maybe_duplicate_with_long_delay(&mut self, at: Nanos) -> Option<Nanos> {
        let again = self.maybe_duplicate(at)?;
        let is_very_late = self.rng.chance(500);
        Some(
            again
                + if is_very_late {
                    self.rng.below(DUPLICATE_DELAY_MAX)
                } else {
                    0
                },
        )
    }

    /// Cuts one direction of a link.
    pub(crate) fn cut_link(&mut self, from: usize, to: usize, until: Nanos) {
        let link = &mut self.links[from][to];
        link.partitioned_until = link.partitioned_until.max(until);
    }

    /// Makes one direction of a link slow.
    pub(crate) fn slow_down(&mut self, from: usize, to: usize, until: Nanos) {
        let link = &mut self.links[from][to];
        link.slow_until = link.slow_until.max(until);
    }

    /// Limits the bandwidth of one direction of a link.
    pub(crate) fn throttle(&mut self, from: usize, to: usize, until: Nanos, bytes_per_s: u64) {
        self.links[from][to].bandwidth_limit = (until, bytes_per_s);
    }

    /// Returns the bandwidth of a link in bytes per second, if it is throttled.
    pub(crate) fn throttled_bytes_per_s(&self, now: Nanos, from: usize, to: usize) -> Option<u64> {
        let (until, bytes_per_s) = self.links[from][to].bandwidth_limit;
        let lasting = [from, to].map(|node| self.lasting_defects[node].bytes_per_s);
        let limits = lasting.into_iter().flatten();
        limits.chain((until > now).then_some(bytes_per_s)).min()
    }

    /// Makes all incoming and outgoing connections of a node half-open.
    pub(crate) fn make_connections_half_open(&mut self, node: usize) {
        self.set_half_open(node, true);
    }

    /// Clears the half-open connections of a stopped node, because its next process reconnects.
    pub(crate) fn clear_half_open_connections(&mut self, node: usize) {
        self.set_half_open(node, false);
    }

    fn set_half_open(&mut self, node: usize, is_half_open: bool) {
        self.is_half_open[node].fill(is_half_open);
        for connections in &mut self.is_half_open {
            connections[node] = is_half_open;
        }
    }

    /// Ends all link faults and random faults. Half-open connections remain until the nodes replace
    /// them.
    pub(crate) fn heal(&mut self) {
        for links in &mut self.links {
            links.fill(Link::default());
        }
        self.are_random_faults_disabled = true;
    }

    /// Re-enables random latency spikes, connection breaks and duplicates.
    pub(crate) fn enable_random_faults(&mut self) {
        self.are_random_faults_disabled = false;
    }

    /// Returns the id of the current connection from `requester` to `asked`. The id changes
    /// whenever a request fails or is abandoned.
    pub(crate) fn connection_id(&self, requester: usize, asked: usize, addressed: NodeId) -> u64 {
        self.reconnect_counts[requester][asked] * 2 + u64::from(addressed < 0)
    }

    /// Makes the next request from `requester` to `asked` use a new connection.
    pub(crate) fn reconnect(&mut self, requester: usize, asked: usize) {
        self.reconnect_counts[requester][asked] += 1;
    }

    /// Registers an in-flight exchange and returns its id.
    pub(crate) fn register_exchange(&mut self, exchange: Exchange) -> ExchangeId {
        let id = self.next_exchange_id;
        self.next_exchange_id += 1;
        self.in_flight_exchanges.insert(id, Box::new(exchange));
        id
    }

    pub(crate) fn exchange_mut(&mut self, id: ExchangeId) -> Option<&mut Exchange> {
        self.in_flight_exchanges
            .get_mut(&id)
            .map(|exchange| &mut **exchange)
    }

    pub(crate) fn remove_exchange(&mut self, id: ExchangeId) -> Option<Box<Exchange>> {
        self.in_flight_exchanges.remove(&id)
    }

    /// Abandons the pending requests from `requester` to a peer, and their connection, because a
    /// new request supersedes them. Removes and returns a random half of them. The rest may still
    /// get a late response.
    pub(crate) fn abandon_superseded_requests(
        &mut self,
        requester: usize,
        asked: usize,
        addressed: NodeId,
    ) -> Vec<(ExchangeId, Box<Exchange>)> {
        // Bootstrap servers and probes have connections of their own, without sessions.
        if addressed >= 0 {
            self.last_ordered_arrival_times[requester][asked] = [0; 2];
        }
        let ids = self.matching_exchange_ids(|e| {
            e.from == requester && e.destination_id == addressed && !e.is_duplicate
        });
        if ids.is_empty() {
            return Vec::new();
        }
        self.is_half_open[requester][asked] = false;
        self.reconnect(requester, asked);
        let dropped: Vec<_> = ids.into_iter().filter(|_| self.rng.chance(500)).collect();
        self.take_exchanges(dropped)
    }

    /// Removes and returns the pending requests that `node` has sent, and renews its outgoing
    /// connections.
    pub(crate) fn take_requests_from_node(
        &mut self,
        node: usize,
    ) -> Vec<(ExchangeId, Box<Exchange>)> {
        self.reconnect_counts[node]
            .iter_mut()
            .for_each(|made| *made += 1);
        let ids =
            self.matching_exchange_ids(|exchange| exchange.from == node && !exchange.is_duplicate);
        self.take_exchanges(ids)
    }

    /// Returns the requests that `node` has received but not yet answered.
    pub(crate) fn unanswered_request_ids(&self, node: usize) -> Vec<ExchangeId> {
        self.matching_exchange_ids(|e| {
            e.to == node && e.to_incarnation.is_some() && e.response.is_none()
        })
    }

    /// Returns whether `to` has received a request from `from` that is still pending.
    pub(crate) fn has_pending_request(&self, from: usize, to: usize) -> bool {
        let is_it = |e: &Exchange| (e.from, e.to) == (from, to) && e.to_incarnation.is_some();
        !self.matching_exchange_ids(is_it).is_empty()
    }

    fn matching_exchange_ids(&self, is_it: impl Fn(&Exchange) -> bool) -> Vec<ExchangeId> {
        self.in_flight_exchanges
            .iter()
            .filter(|(_, e)| is_it(e))
            .map(|(id, _)| *id)
            .collect()
    }

    fn take_exchanges(&mut self, ids: Vec<ExchangeId>) -> Vec<(ExchangeId, Box<Exchange>)> {
        ids.into_iter()
            .filter_map(|id| Some((id, self.remove_exchange(id)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network() -> Network {
        let scenario = Scenario {
            voters: 2,
            observers: 0,
            network: Delays {
                usual: (5, 10),
                long: 50,
                long_per_mille: 100,
            },
            breaks_per_mille: 0,
            ..Scenario::of(1)
        };
        Network::new(Rng::new(1), &scenario)
    }

    fn ask(network: &mut Network, requester: usize, asked: usize) {
        network.register_exchange(Exchange {
            from: requester,
            from_incarnation: 0,
            to: asked,
            to_incarnation: None,
            destination_id: 2,
            request_id: RequestId(1),
            sender_identity: None,
            sender_metadata: None,
            responder_identity: None,
            request: None,
            response: None,
            is_duplicate: false,
            continues_fetch_session: false,
            vote_epoch_and_candidate: None,
            connection: 0,
        });
    }

    #[test]
    fn link_cut_affects_one_direction_and_heals() {
        let mut network = network();
        network.cut_link(0, 1, 100);
        assert_eq!(
            network.transmit_request(99, 0, 1),
            DeliveryOutcome::Vanishes
        );
        assert!(matches!(
            network.transmit_request(99, 1, 0),
            DeliveryOutcome::Arrives(_)
        ));
        assert!(
            matches!(network.transmit_request(100, 0, 1), DeliveryOutcome::Arrives(at) if at > 100)
        );
        network.cut_link(0, 1, 1000);
        network.heal();
        assert!(matches!(
            network.transmit_request(200, 0, 1),
            DeliveryOutcome::Arrives(_)
        ));
    }

    #[test]
    fn slow_link_affects_one_direction() {
        let mut network = network();
        network.slow_down(0, 1, 100);
        assert!(
            matches!(network.transmit_request(0, 0, 1), DeliveryOutcome::Arrives(at) if at >= 500)
        );
        assert!(
            matches!(network.transmit_request(0, 1, 0), DeliveryOutcome::Arrives(at) if at <= 50)
        );
    }

    #[test]
    fn half_open_connection_drops_both_directions_until_reconnect() {
        let mut network = network();
        network.make_connections_half_open(1);
        assert!(
            network.abandon_superseded_requests(0, 1, 2).is_empty(),
            "nothing was asked"
        );
        assert_eq!(network.transmit_request(0, 0, 1), DeliveryOutcome::Vanishes);
        assert_eq!(
            network.transmit_response(0, 1, 0),
            DeliveryOutcome::Vanishes
        );
        ask(&mut network, 0, 1);
        network.abandon_superseded_requests(0, 1, 2);
        assert!(matches!(
            network.transmit_request(0, 0, 1),
            DeliveryOutcome::Arrives(_)
        ));
        assert!(matches!(
            network.transmit_response(0, 1, 0),
            DeliveryOutcome::Arrives(_)
        ));
    }

    #[test]
    fn superseded_request_is_either_dropped_or_answered_late() {
        let mut dropped = 0;
        let mut left = 0;
        for _ in 0..100 {
            let mut network = network();
            network.rng = Rng::new(dropped + 100 * left);
            ask(&mut network, 0, 1);
            assert!(
                network.abandon_superseded_requests(1, 0, 2).is_empty(),
                "of somebody else"
            );
            match network.abandon_superseded_requests(0, 1, 2).len() {
                0 => left += 1,
                _ => dropped += 1,
            }
        }
        assert!(dropped > 10 && left > 10, "{dropped} dropped, {left} left");
    }
}
