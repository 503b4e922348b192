//! Messages on their way from node to node: what a node says is checked against its disk before it
//! leaves, and arrives late, never, or at a node that is down.

use crate::checkers::Violation;
use crate::faults::addresses::Reach;
use crate::mutant::Mutant;
use crate::world::network::{Crossing, Exchange, ExchangeId};
use crate::world::node::Input;
use crate::world::setup::{id_of, log_end_on};
use crate::world::{Event, World};
use bytes::Bytes;
use quorate_raft::{Epoch, Offset, Peer, Request, RequestFailure, RequestId, Response, Stamp};
use std::sync::Arc;

/// Offsets from which on fewer images are opened.
const LONG_LOG: u64 = 2_000;
/// Nobody remembers it.
const NO_CONNECTION: u64 = u64::MAX;
/// Of 1000 Fetches, those for which the durable image of the disk is opened.
const IMAGES_PER_MILLE: u64 = 1;

impl World {
    pub(crate) fn send(
        &mut self,
        node: usize,
        to: Peer,
        id: RequestId,
        mut request: Request,
        stamp: Option<Stamp>,
    ) -> Result<(), Violation> {
        if !self.is_stray(node) {
            self.check_sent(node, &request)?;
        }
        let target = self.place_of(&to.endpoint);
        let continues_session = request.continues_session();
        if !continues_session {
            for (token, exchange) in self.network.drop_obsolete(node, target, to.id) {
                self.forget_at(exchange.to, exchange.to_life, token);
            }
        }
        let connection = self.network.connection(node, target, to.id);
        if let Request::Fetch(fetch) = &mut request {
            fetch.connection = connection;
        }
        if let Request::FetchSnapshot(fetch) = &mut request {
            fetch.connection = connection;
        }
        let vote = match &request {
            Request::Vote(vote) if !vote.pre_vote => Some((vote.epoch, vote.replica.id)),
            _ => None,
        };
        self.trace
            .note(self.now, node, name_of(&request), target as u64 + 1, id.0);
        let exchange = Exchange {
            from: node,
            from_life: self.nodes[node].life,
            to: target,
            to_life: None,
            addressed: to.id,
            id,
            sender: Some(Arc::clone(&self.nodes[node].process)),
            answering: None,
            stamp,
            request: Some(request),
            answer: None,
            is_copy: false,
            continues_session,
            vote,
            connection,
        };
        let mut crossing = self.network.cross(self.now, node, target);
        let reach = self.reach(target, &to.endpoint);
        if reach != Reach::Node {
            let token = self.network.open(exchange);
            if let (Reach::Refused, Crossing::Arrives(at)) = (reach, crossing) {
                let event = Event::Broken(token, RequestFailure::Refused);
                self.queue.push(at, event);
            }
            return Ok(());
        }
        if let Crossing::Arrives(at) = &mut crossing
            && continues_session
        {
            *at = self.network.in_order(node, target, *at);
        }
        let again = match crossing {
            Crossing::Arrives(at) if continues_session => self.network.copy_of_session(at),
            Crossing::Arrives(at) => self.network.copy(at),
            _ => None,
        };
        if let Some(again) = again {
            let mut copy = Exchange {
                is_copy: true,
                ..exchange.clone()
            };
            if let Some(Request::Fetch(fetch)) = &mut copy.request {
                // Two copies on one connection would claim that a response had arrived.
                fetch.connection = NO_CONNECTION - self.stats.copies;
            }
            let copy = self.network.open(copy);
            self.stats.copies += 1;
            self.queue.push(again, Event::Request(copy));
        }
        let token = self.network.open(exchange);
        match crossing {
            Crossing::Arrives(at) => self.queue.push(at, Event::Request(token)),
            Crossing::Breaks(at) => {
                self.queue
                    .push(at, Event::Broken(token, RequestFailure::Disconnected));
            }
            Crossing::Vanishes => {}
        }
        Ok(())
    }

    /// What a node says of itself must be on its disk.
    fn check_sent(&mut self, node: usize, request: &Request) -> Result<(), Violation> {
        match request {
            Request::Vote(vote) if !vote.pre_vote => {
                self.checkers
                    .votes
                    .on_told(id_of(node), vote.epoch, id_of(node))
            }
            Request::Fetch(fetch) => {
                let (end, epoch) = (fetch.fetch_offset, fetch.last_fetched_epoch);
                self.checkers.logs[node].on_acknowledge(end, epoch)?;
                // It takes as long as the log is.
                let long = end.0.unsigned_abs().max(LONG_LOG);
                if self.rng.chance(IMAGES_PER_MILLE) && self.rng.below(long) < LONG_LOG {
                    self.check_image(node, end, epoch)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Opens what the disk would hold if power failed now and nothing unflushed survived.
    fn check_image(
        &mut self,
        node: usize,
        acknowledged: Offset,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        self.stats.images_opened += 1;
        let image = self.nodes[node].disk.durable_only();
        if let Some(flipped) = &self.nodes[node].flipped {
            flipped.undo_on(&image);
        }
        // What is asked is what is on it, not whether it has room.
        image.limit_room(None);
        match log_end_on(image, &self.scenario) {
            Ok(durable) if durable >= acknowledged => Ok(()),
            Ok(durable) => {
                let node = id_of(node);
                Err(Violation::AcknowledgedUnflushed {
                    node,
                    acknowledged,
                    epoch,
                    durable,
                })
            }
            Err(reason) => Err(Violation::RecoveryRefused {
                node: id_of(node),
                reason,
            }),
        }
    }

    pub(crate) fn respond(
        &mut self,
        node: usize,
        token: ExchangeId,
        mut response: Response,
        records: &[Bytes],
        stamp: Option<Stamp>,
    ) -> Result<(), Violation> {
        if self.scenario.mutant == Some(Mutant::WrongDivergingEpoch)
            && let Response::Fetch(answer) = &mut response
            && let Some(diverging) = &mut answer.diverging
        {
            diverging.epoch = answer.leader.epoch;
        }
        let life = self.nodes[node].life;
        let is_stray = self.is_stray(node);
        let process = Arc::clone(&self.nodes[node].process);
        let Some(exchange) = self.network.get_mut(token) else {
            return Ok(());
        };
        if exchange.to != node || exchange.to_life != Some(life) || exchange.answer.is_some() {
            return Ok(());
        }
        if let Response::Vote(answer) = &response
            && answer.granted
            && !is_stray
            && let Some((epoch, candidate)) = exchange.vote
        {
            self.checkers.votes.on_told(id_of(node), epoch, candidate)?;
        }
        let (from, continues_session) = (exchange.from, exchange.continues_session);
        let records = match records {
            [] => Bytes::new(),
            [all] => all.clone(),
            parts => Bytes::from(parts.concat()),
        };
        if let Response::FetchSnapshot(answer) = &mut response {
            answer.bytes = records.len() as u64;
        }
        exchange.answering = Some(process);
        exchange.stamp = stamp;
        let bytes = records.len() as u64;
        let is_thin = self.network.rate(self.now, node, from).is_some();
        let is_slow = is_thin && bytes > 0 && !continues_session;
        let exchange = self.network.get_mut(token).expect("it is there");
        exchange.answer = Some((response, records));
        match self.network.cross_back(self.now, node, from) {
            Crossing::Arrives(at) => {
                let at = if continues_session {
                    self.network.in_order_back(node, from, at)
                } else {
                    at
                };
                self.queue.push(
                    at,
                    match is_slow {
                        true => Event::Packet(token, bytes),
                        false => Event::Answer(token),
                    },
                );
            }
            Crossing::Breaks(at) => {
                self.queue
                    .push(at, Event::Broken(token, RequestFailure::Disconnected));
            }
            Crossing::Vanishes => {}
        }
        Ok(())
    }

    pub(crate) fn on_request_arrives(&mut self, token: ExchangeId) {
        let Some(exchange) = self.network.get_mut(token) else {
            return;
        };
        let (from, to) = (exchange.from, exchange.to);
        let Some(request) = exchange.request.take() else {
            return;
        };
        let is_pre_vote = matches!(&request, Request::Vote(vote) if vote.pre_vote);
        let refuses = self.nodes[to].running.is_none() || self.nodes[to].refuses_until > self.now;
        let failure = if refuses {
            RequestFailure::Refused
        } else if is_pre_vote && self.scenario.without_pre_vote == Some(to) {
            RequestFailure::UnsupportedVersion
        } else {
            exchange.to_life = Some(self.nodes[to].life);
            let sender = exchange.sender.clone();
            let input = Input::Request {
                token,
                sender,
                stamp: exchange.stamp,
                request,
            };
            self.give(to, input);
            return;
        };
        if let Crossing::Arrives(at) | Crossing::Breaks(at) =
            self.network.cross_back(self.now, to, from)
        {
            self.queue.push(at, Event::Broken(token, failure));
        }
    }

    pub(crate) fn on_answer_arrives(&mut self, token: ExchangeId) {
        let Some(exchange) = self.network.close(token) else {
            return;
        };
        let node = exchange.from;
        if exchange.answer.is_some() && exchange.from_life == self.nodes[node].life {
            if let Some(at) = self.network.copy(self.now) {
                self.stats.copies += 1;
                let life = Some(exchange.from_life);
                let input = Input::Answer(exchange.clone());
                self.queue.push(at, Event::Arrives { node, life, input });
            }
            self.give(node, Input::Answer(exchange));
        }
    }

    pub(crate) fn on_broken(&mut self, token: ExchangeId, failure: RequestFailure) {
        let Some(exchange) = self.network.close(token) else {
            return;
        };
        self.network.renew(exchange.from, exchange.to);
        self.forget_at(exchange.to, exchange.to_life, token);
        if exchange.from_life == self.nodes[exchange.from].life {
            let (from, id) = (exchange.addressed, exchange.id);
            self.give(exchange.from, Input::Failed { from, id, failure });
        }
    }

    /// The node that took a request learns that nobody waits for its response.
    pub(crate) fn forget_at(&mut self, node: usize, life: Option<u64>, token: ExchangeId) {
        if life.is_some() {
            let at = self.now + self.network.delay();
            let input = Input::Forget { token };
            self.queue.push(at, Event::Arrives { node, life, input });
        }
    }
}

/// With the receiver for `{a}`.
fn name_of(request: &Request) -> &'static str {
    match request {
        Request::Vote(vote) if vote.pre_vote => "asks node {a} for its pre-vote",
        Request::Vote(_) => "asks node {a} for its vote",
        Request::BeginQuorumEpoch(_) => "tells node {a} that it leads",
        Request::EndQuorumEpoch(_) => "tells node {a} that it resigns",
        Request::Fetch(_) => "fetches from node {a}",
        Request::FetchSnapshot(_) => "fetches a snapshot from node {a}",
    }
}
