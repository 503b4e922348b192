//! Connections between nodes: requests that arrive late, twice, never, or at a node that is down;
//! answers that come after the requester has asked something else; links that are cut or slow in
//! one direction or both; connections that are gone without either end knowing.
//!
//! A request and its response keep their order on a connection, and so do the Fetches of a session;
//! everything else overtakes.

use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::scenario::{Delays, Scenario};
use crate::world::queue::{Nanos, S};
use bytes::Bytes;
use quorate_raft::{Epoch, Introduction, NodeId, Request, RequestId, Response, Stamp};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Names an exchange; also the token under which its receiver answers.
pub(crate) type ExchangeId = u64;

/// Names none: a response to it is heard by nobody.
pub(crate) const NOBODY: ExchangeId = 0;

/// One request and its response, on one connection.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    /// Index of the node that asks, and which of its lives it is in.
    pub(crate) from: usize,
    pub(crate) from_life: u64,
    /// Index of the node that is asked.
    pub(crate) to: usize,
    /// The life in which it took the request.
    pub(crate) to_life: Option<u64>,
    /// The id it was addressed by; negative for a bootstrap server.
    pub(crate) addressed: NodeId,
    pub(crate) id: RequestId,
    /// The process that asks.
    pub(crate) sender: Option<Arc<Introduction>>,
    /// The process that responds.
    pub(crate) answering: Option<Arc<Introduction>>,
    /// The stamp of the request, and then that of the response.
    pub(crate) stamp: Option<Stamp>,
    /// Until it arrives.
    pub(crate) request: Option<Request>,
    /// Until it arrives.
    pub(crate) answer: Option<(Response, Bytes)>,
    /// The request comes a second time, from a connection that nobody remembers.
    pub(crate) is_copy: bool,
    /// It goes on with a session, on the connection of those before it.
    pub(crate) continues_session: bool,
    /// If it asks for a vote (not a pre-vote): the epoch and who asks.
    pub(crate) vote: Option<(Epoch, NodeId)>,
    /// The connection, as the node that is asked knows it.
    pub(crate) connection: u64,
}

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    /// Nothing gets through until then.
    cut_until: Nanos,
    /// Everything takes [`SLOW_FACTOR`] times as long until then.
    slow_until: Nanos,
    /// So many bytes get through in a second until then.
    thin: (Nanos, u64),
}

/// How much longer a slow link takes.
const SLOW_FACTOR: u64 = 100;

/// The latest that a message of a session comes a second time.
const VERY_LATE: Nanos = 5 * S;

/// The links and what travels on them.
#[derive(Debug)]
pub(crate) struct Network {
    rng: Rng,
    delays: Delays,
    breaks_per_mille: u64,
    copies_per_mille: u64,
    /// No message is late, lost or copied.
    is_calm: bool,
    /// By sender and receiver.
    links: Vec<Vec<Link>>,
    /// By who made the connection and to whom: what is sent on it vanishes, either way, until it is
    /// made anew.
    is_half_open: Vec<Vec<bool>>,
    /// The same: how often it was made.
    made: Vec<Vec<u64>>,
    /// The same: when the last message of a session on it arrives, there and back.
    last_in_order: Vec<Vec<[Nanos; 2]>>,
    exchanges: BTreeMap<ExchangeId, Box<Exchange>>,
    next: ExchangeId,
}

fn behind(last: &mut Nanos, at: Nanos) -> Nanos {
    *last = at.max(*last + 1);
    *last
}

/// What becomes of one crossing of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crossing {
    /// It arrives at this time.
    Arrives(Nanos),
    /// The connection breaks; both ends notice at this time.
    Breaks(Nanos),
    /// It vanishes, and nobody is told.
    Vanishes,
}

impl Network {
    pub(crate) fn new(rng: Rng, scenario: &Scenario) -> Self {
        // One more: a stray.
        let nodes = scenario.nodes() + 1;
        Self {
            rng,
            delays: scenario.network,
            breaks_per_mille: scenario.breaks_per_mille,
            copies_per_mille: match scenario.mutant {
                // It shows only in what comes late and finds a new disk.
                Some(Mutant::EndedSessionCounts) => 200,
                _ => scenario.copies_per_mille,
            },
            is_calm: false,
            links: vec![vec![Link::default(); nodes]; nodes],
            is_half_open: vec![vec![false; nodes]; nodes],
            made: vec![vec![0; nodes]; nodes],
            last_in_order: vec![vec![[0; 2]; nodes]; nodes],
            exchanges: BTreeMap::new(),
            next: NOBODY + 1,
        }
    }

    /// How long something takes on a link.
    pub(crate) fn delay(&mut self) -> Nanos {
        match self.is_calm {
            true => self.delays.healthy().next(&mut self.rng),
            false => self.delays.next(&mut self.rng),
        }
    }

    /// Sends a request from `requester` to `asked`.
    pub(crate) fn cross(&mut self, now: Nanos, requester: usize, asked: usize) -> Crossing {
        self.cross_on(now, self.is_half_open[requester][asked], requester, asked)
    }

    /// Sends a response back, or the news that there is none.
    pub(crate) fn cross_back(&mut self, now: Nanos, asked: usize, requester: usize) -> Crossing {
        self.cross_on(now, self.is_half_open[requester][asked], asked, requester)
    }

    fn cross_on(&mut self, now: Nanos, is_half_open: bool, from: usize, to: usize) -> Crossing {
        let link = self.links[from][to];
        if link.cut_until > now || is_half_open {
            return Crossing::Vanishes;
        }
        let is_slow = link.slow_until > now;
        let at = now + self.delay() * if is_slow { SLOW_FACTOR } else { 1 };
        if !self.is_calm && self.rng.chance(self.breaks_per_mille) {
            return Crossing::Breaks(at);
        }
        Crossing::Arrives(at)
    }

    /// When a request of a session arrives that by itself would do so `at`: behind those before it.
    pub(crate) fn in_order(&mut self, requester: usize, asked: usize, at: Nanos) -> Nanos {
        behind(&mut self.last_in_order[requester][asked][0], at)
    }

    /// The same for a response.
    pub(crate) fn in_order_back(&mut self, asked: usize, requester: usize, at: Nanos) -> Nanos {
        behind(&mut self.last_in_order[requester][asked][1], at)
    }

    /// Whether what arrives comes a second time, and when.
    pub(crate) fn copy(&mut self, at: Nanos) -> Option<Nanos> {
        let is_copied = !self.is_calm && self.rng.chance(self.copies_per_mille);
        is_copied.then(|| at + self.delay() * self.rng.below(SLOW_FACTOR))
    }

    /// The same for what goes on with a session. It may come when the replica has lost its disk and
    /// has a new one: by then its session is over, and it must say nothing.
    pub(crate) fn copy_of_session(&mut self, at: Nanos) -> Option<Nanos> {
        let again = self.copy(at)?;
        let is_very_late = self.rng.chance(500);
        Some(
            again
                + if is_very_late {
                    self.rng.below(VERY_LATE)
                } else {
                    0
                },
        )
    }

    /// Cuts one direction of a link.
    pub(crate) fn cut(&mut self, from: usize, to: usize, until: Nanos) {
        let link = &mut self.links[from][to];
        link.cut_until = link.cut_until.max(until);
    }

    /// Makes one direction of a link slow.
    pub(crate) fn slow_down(&mut self, from: usize, to: usize, until: Nanos) {
        let link = &mut self.links[from][to];
        link.slow_until = link.slow_until.max(until);
    }

    /// Lets only so many bytes a second through one direction of a link.
    pub(crate) fn thin_out(&mut self, from: usize, to: usize, until: Nanos, bytes_per_s: u64) {
        self.links[from][to].thin = (until, bytes_per_s);
    }

    /// How many bytes get through in a second, if that is few.
    pub(crate) fn rate(&self, now: Nanos, from: usize, to: usize) -> Option<u64> {
        let (until, bytes_per_s) = self.links[from][to].thin;
        (until > now).then_some(bytes_per_s)
    }

    /// The connections of a node are gone, whoever made them, and nobody is told.
    pub(crate) fn half_open(&mut self, node: usize) {
        self.set_half_open(node, true);
    }

    /// The process of a node is gone: the next one makes its connections anew.
    pub(crate) fn forget_connections(&mut self, node: usize) {
        self.set_half_open(node, false);
    }

    fn set_half_open(&mut self, node: usize, is_half_open: bool) {
        self.is_half_open[node].fill(is_half_open);
        for connections in &mut self.is_half_open {
            connections[node] = is_half_open;
        }
    }

    /// Ends everything that goes wrong here. Connections are made anew when they are found out.
    pub(crate) fn heal(&mut self) {
        for links in &mut self.links {
            links.fill(Link::default());
        }
        self.is_calm = true;
    }

    /// Messages are late, lost and copied again.
    pub(crate) fn disturb(&mut self) {
        self.is_calm = false;
    }

    /// Names the connection on which `requester` asks now. It has the responses to all that it
    /// asked on it before.
    pub(crate) fn connection(&self, requester: usize, asked: usize, addressed: NodeId) -> u64 {
        self.made[requester][asked] * 2 + u64::from(addressed < 0)
    }

    /// The next request goes on a new connection.
    pub(crate) fn renew(&mut self, requester: usize, asked: usize) {
        self.made[requester][asked] += 1;
    }

    /// Begins an exchange.
    pub(crate) fn open(&mut self, exchange: Exchange) -> ExchangeId {
        let id = self.next;
        self.next += 1;
        self.exchanges.insert(id, Box::new(exchange));
        id
    }

    pub(crate) fn get_mut(&mut self, id: ExchangeId) -> Option<&mut Exchange> {
        self.exchanges.get_mut(&id).map(|exchange| &mut **exchange)
    }

    pub(crate) fn close(&mut self, id: ExchangeId) -> Option<Box<Exchange>> {
        self.exchanges.remove(&id)
    }

    /// `requester` asks `asked` something new: what it has asked it before is obsolete, and so is
    /// the connection. Some of that is dropped at once; the rest may still get a response, for
    /// nobody.
    pub(crate) fn drop_obsolete(
        &mut self,
        requester: usize,
        asked: usize,
        addressed: NodeId,
    ) -> Vec<(ExchangeId, Box<Exchange>)> {
        // Bootstrap servers and probes have connections of their own, without sessions.
        if addressed >= 0 {
            self.last_in_order[requester][asked] = [0; 2];
        }
        let ids = self.ids_where(|e| e.from == requester && e.addressed == addressed && !e.is_copy);
        if ids.is_empty() {
            return Vec::new();
        }
        self.is_half_open[requester][asked] = false;
        self.renew(requester, asked);
        let dropped: Vec<_> = ids.into_iter().filter(|_| self.rng.chance(500)).collect();
        self.take(dropped)
    }

    /// The exchanges that `node` asked.
    pub(crate) fn take_asked_by(&mut self, node: usize) -> Vec<(ExchangeId, Box<Exchange>)> {
        self.made[node].iter_mut().for_each(|made| *made += 1);
        let ids = self.ids_where(|exchange| exchange.from == node && !exchange.is_copy);
        self.take(ids)
    }

    /// The exchanges that `node` took and has not responded.
    pub(crate) fn taken_by(&self, node: usize) -> Vec<ExchangeId> {
        self.ids_where(|e| e.to == node && e.to_life.is_some() && e.answer.is_none())
    }

    /// Whether `to` has taken a request of `from`, and that exchange is open.
    pub(crate) fn is_taken(&self, from: usize, to: usize) -> bool {
        let is_it = |e: &Exchange| (e.from, e.to) == (from, to) && e.to_life.is_some();
        !self.ids_where(is_it).is_empty()
    }

    fn ids_where(&self, is_it: impl Fn(&Exchange) -> bool) -> Vec<ExchangeId> {
        self.exchanges
            .iter()
            .filter(|(_, e)| is_it(e))
            .map(|(id, _)| *id)
            .collect()
    }

    fn take(&mut self, ids: Vec<ExchangeId>) -> Vec<(ExchangeId, Box<Exchange>)> {
        ids.into_iter()
            .filter_map(|id| Some((id, self.close(id)?)))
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
        network.open(Exchange {
            from: requester,
            from_life: 0,
            to: asked,
            to_life: None,
            addressed: 2,
            id: RequestId(1),
            sender: None,
            stamp: None,
            answering: None,
            request: None,
            answer: None,
            is_copy: false,
            continues_session: false,
            vote: None,
            connection: 0,
        });
    }

    #[test]
    fn cut_link_takes_one_direction_and_heals() {
        let mut network = network();
        network.cut(0, 1, 100);
        assert_eq!(network.cross(99, 0, 1), Crossing::Vanishes);
        assert!(matches!(network.cross(99, 1, 0), Crossing::Arrives(_)));
        assert!(matches!(network.cross(100, 0, 1), Crossing::Arrives(at) if at > 100));
        network.cut(0, 1, 1000);
        network.heal();
        assert!(matches!(network.cross(200, 0, 1), Crossing::Arrives(_)));
    }

    #[test]
    fn slow_link_takes_one_direction() {
        let mut network = network();
        network.slow_down(0, 1, 100);
        assert!(matches!(network.cross(0, 0, 1), Crossing::Arrives(at) if at >= 500));
        assert!(matches!(network.cross(0, 1, 0), Crossing::Arrives(at) if at <= 50));
    }

    #[test]
    fn half_open_connection_swallows_both_ways_until_it_is_made_anew() {
        let mut network = network();
        network.half_open(1);
        assert!(
            network.drop_obsolete(0, 1, 2).is_empty(),
            "nothing was asked"
        );
        assert_eq!(network.cross(0, 0, 1), Crossing::Vanishes);
        assert_eq!(network.cross_back(0, 1, 0), Crossing::Vanishes);
        ask(&mut network, 0, 1);
        network.drop_obsolete(0, 1, 2);
        assert!(matches!(network.cross(0, 0, 1), Crossing::Arrives(_)));
        assert!(matches!(network.cross_back(0, 1, 0), Crossing::Arrives(_)));
    }

    #[test]
    fn newer_request_drops_the_older_one_or_leaves_it_to_be_answered_late() {
        let (mut dropped, mut left) = (0, 0);
        for _ in 0..100 {
            let mut network = network();
            network.rng = Rng::new(dropped + 100 * left);
            ask(&mut network, 0, 1);
            assert!(
                network.drop_obsolete(1, 0, 2).is_empty(),
                "of somebody else"
            );
            match network.drop_obsolete(0, 1, 2).len() {
                0 => left += 1,
                _ => dropped += 1,
            }
        }
        assert!(dropped > 10 && left > 10, "{dropped} dropped, {left} left");
    }
}
