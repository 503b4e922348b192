//! Links that let few bytes through: the records of a response arrive little by little, and both
//! ends see it. A response on its way takes the speed that the link has at each moment.
//!
//! Only answers that come by themselves are slow. Those of a session would have to queue.

use crate::rng::Rng;
use crate::scenario::RATE_MIN;
use crate::world::network::ExchangeId;
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos, S};
use crate::world::{Event, World};

/// What a thin link lets through in a second: too little, and enough.
const RATES: [u64; 4] = [RATE_MIN / 4, 2 * RATE_MIN, 4 * RATE_MIN, 16 * RATE_MIN];

/// Between two packets.
const PACKET_EVERY: Nanos = 10 * MS;

impl World {
    /// One node's links become thin, to it or from it.
    pub(crate) fn thin_out_links(&mut self, node: usize, rng: &mut Rng, until: Nanos) {
        let (rate, is_inbound) = (rng.pick(&RATES), rng.chance(500));
        self.stats.pauses += 1;
        for other in 0..self.nodes.len() {
            let (from, to) = match is_inbound {
                true => (other, node),
                false => (node, other),
            };
            self.network.thin_out(from, to, until, rate);
        }
    }

    /// Some more of a response gets through; `left` bytes are still to come.
    pub(crate) fn on_packet(&mut self, token: ExchangeId, left: u64) {
        let Some(exchange) = self.network.get_mut(token) else {
            return;
        };
        let (from, to) = (exchange.from, exchange.to);
        let (from_life, to_life) = (exchange.from_life, exchange.to_life);
        let (asked, connection) = (exchange.addressed, exchange.connection);
        let rate = self.network.rate(self.now, to, from);
        let packet = rate.map_or(left, |rate| left.min(rate * PACKET_EVERY / S));
        if packet == left {
            self.on_answer_arrives(token);
            return;
        }
        let bytes = usize::try_from(packet).unwrap_or(usize::MAX);
        if from_life == self.nodes[from].life {
            let input = Input::Arriving { from: asked, bytes };
            self.give(from, input);
        }
        if to_life == Some(self.nodes[to].life) {
            let input = Input::Leaving {
                to: from,
                connection,
                bytes,
            };
            self.give(to, input);
        }
        let event = Event::Packet(token, left - packet);
        self.queue.push(self.now + PACKET_EVERY, event);
    }
}
