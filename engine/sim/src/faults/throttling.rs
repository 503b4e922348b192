//! Bandwidth-limited links. The records of a response arrive packet by packet, and both ends
//! observe the progress. Each packet uses the link's current rate.
//!
//! Responses within a pipelined Fetch session are not throttled, because they would have to queue
//! behind each other.

use crate::rng::Rng;
use crate::scenario::TRANSFER_BYTES_PER_S_MIN;
use crate::world::network::ExchangeId;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::{Event, World};

/// The possible rates of a throttled link in bytes per second, both below and above
/// [`TRANSFER_BYTES_PER_S_MIN`].
const THROTTLE_RATES_BYTES_PER_S: [u64; 4] = [
    TRANSFER_BYTES_PER_S_MIN / 4,
    2 * TRANSFER_BYTES_PER_S_MIN,
    4 * TRANSFER_BYTES_PER_S_MIN,
    16 * TRANSFER_BYTES_PER_S_MIN,
];

/// The interval between packets on a throttled link.
const PACKET_INTERVAL: Nanos = 10 * MS;

impl World {
    /// Throttles either the incoming or the outgoing links of a node.
    pub(crate) fn throttle_links(&mut self, node: usize, rng: &mut Rng, until: Nanos) {
        let rate = rng.pick(&THROTTLE_RATES_BYTES_PER_S);
        let is_inbound = rng.chance(500);
        self.stats.pauses += 1;
        for other in 0..self.nodes.len() {
            let (from, to) = if is_inbound {
                (other, node)
            } else {
                (node, other)
            };
            self.network.throttle(from, to, until, rate);
        }
    }

    /// Delivers the next packet of a throttled response that has `left` bytes outstanding.
    pub(crate) fn deliver_throttled_packet(&mut self, token: ExchangeId, left: u64) {
        let Some(exchange) = self.network.exchange_mut(token) else {
            return;
        };
        let from = exchange.from;
        let to = exchange.to;
        let from_incarnation = exchange.from_incarnation;
        let to_incarnation = exchange.to_incarnation;
        let asked = exchange.destination_id;
        let connection = exchange.connection;
        let rate = self.network.throttled_bytes_per_s(self.now, to, from);
        let packet = rate.map_or(left, |rate| left.min(rate * PACKET_INTERVAL / S));
        if packet == left {
            self.on_response_arrives(token);
            return;
        }
        let bytes = usize::try_from(packet).unwrap_or(usize::MAX);
        if from_incarnation == self.nodes[from].incarnation {
            let input = Input::Arriving { from: asked, bytes };
            self.deliver_input(from, input);
        }
        if to_incarnation == Some(self.nodes[to].incarnation) {
            let input = Input::Leaving {
                to: from,
                connection,
                bytes,
            };
            self.deliver_input(to, input);
        }
        let event = Event::Packet(token, left - packet);
        self.event_queue.push(self.now + PACKET_INTERVAL, event);
    }
}
