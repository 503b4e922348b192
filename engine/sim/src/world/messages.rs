//! Carries Raft messages between nodes. Votes and acknowledgements are checked against the sender's
//! disk before they leave. A message may then be delayed, duplicated, lost or refused.

use crate::checkers::Violation;
use crate::faults::addresses::ConnectOutcome;
use crate::mutant::Mutant;
use crate::world::network::{DeliveryOutcome, Exchange, ExchangeId};
use crate::world::node::Input;
use crate::world::setup::{node_index_to_id, recover_log_end_offset};
use crate::world::{Event, World};
use bytes::Bytes;
use quorate_raft::{
    Epoch, Offset, Peer, Request, RequestFailure, RequestId, Response, SenderMetadata,
};
use std::sync::Arc;

/// The log length beyond which crash images are checked proportionally less often.
const LONG_LOG_THRESHOLD_RECORDS: u64 = 2_000;
/// The base for the connection ids of duplicated requests, which match no real connection.
const DUPLICATE_CONNECTION_ID_BASE: u64 = u64::MAX;
/// The probability, per mille, that a Fetch is verified by recovering a crash image of the sender's
/// disk.
const CRASH_IMAGE_CHECKS_PER_MILLE: u64 = 1;

impl World {
    pub(crate) fn send(
        &mut self,
        node: usize,
        to: Peer,
        request_id: RequestId,
        mut request: Request,
        sender_metadata: Option<SenderMetadata>,
    ) -> Result<(), Violation> {
        if !self.is_stray_process(node) {
            self.check_durable_before_send(node, &request)?;
        }
        let target = self.node_index_by_endpoint(&to.endpoint);
        let continues_fetch_session = request.continues_session();
        if !continues_fetch_session {
            for (token, exchange) in self
                .network
                .abandon_superseded_requests(node, target, to.id)
            {
                self.notify_request_abandoned(exchange.to, exchange.to_incarnation, token);
            }
        }
        let connection = self.network.connection_id(node, target, to.id);
        if let Request::Fetch(fetch) = &mut request {
            fetch.connection = connection;
        }
        if let Request::FetchSnapshot(fetch) = &mut request {
            fetch.connection = connection;
        }
        let vote_epoch_and_candidate = match &request {
            Request::Vote(vote) if !vote.pre_vote => Some((vote.epoch, vote.replica.id)),
            _ => None,
        };
        self.trace.record_event(
            self.now,
            node,
            request_trace_template(&request),
            target as u64 + 1,
            request_id.0,
        );
        let exchange = Exchange {
            from: node,
            from_incarnation: self.nodes[node].incarnation,
            to: target,
            to_incarnation: None,
            destination_id: to.id,
            request_id,
            sender_identity: Some(Arc::clone(&self.nodes[node].process_identity)),
            responder_identity: None,
            sender_metadata,
            request: Some(request),
            response: None,
            is_duplicate: false,
            continues_fetch_session,
            vote_epoch_and_candidate,
            connection,
        };
        let mut delivery = self.network.transmit_request(self.now, node, target);
        let reach = self.connect_outcome(target, &to.endpoint);
        if reach != ConnectOutcome::Node {
            let token = self.network.register_exchange(exchange);
            if let (ConnectOutcome::Refused, DeliveryOutcome::Arrives(at)) = (reach, delivery) {
                let event = Event::Broken(token, RequestFailure::Refused);
                self.event_queue.push(at, event);
            }
            return Ok(());
        }
        if let DeliveryOutcome::Arrives(at) = &mut delivery
            && continues_fetch_session
        {
            *at = self.network.ordered_request_arrival(node, target, *at);
        }
        let again = match delivery {
            DeliveryOutcome::Arrives(at) if continues_fetch_session => {
                self.network.maybe_duplicate_with_long_delay(at)
            }
            DeliveryOutcome::Arrives(at) => self.network.maybe_duplicate(at),
            _ => None,
        };
        if let Some(again) = again {
            let mut copy = Exchange {
                is_duplicate: true,
                ..exchange.clone()
            };
            if let Some(Request::Fetch(fetch)) = &mut copy.request {
                // A second Fetch on the same connection would imply that the first response had
                // arrived.
                fetch.connection = DUPLICATE_CONNECTION_ID_BASE - self.stats.copies;
            }
            let copy = self.network.register_exchange(copy);
            self.stats.copies += 1;
            self.event_queue.push(again, Event::Request(copy));
        }
        let token = self.network.register_exchange(exchange);
        match delivery {
            DeliveryOutcome::Arrives(at) => self.event_queue.push(at, Event::Request(token)),
            DeliveryOutcome::Breaks(at) => {
                self.event_queue
                    .push(at, Event::Broken(token, RequestFailure::Disconnected));
            }
            DeliveryOutcome::Vanishes => {}
        }
        Ok(())
    }

    /// Checks that the vote or the fetch offset in an outgoing request is durable on the sender's
    /// disk.
    fn check_durable_before_send(
        &mut self,
        node: usize,
        request: &Request,
    ) -> Result<(), Violation> {
        match request {
            Request::Vote(vote) if !vote.pre_vote => self.checkers.votes.on_told(
                node_index_to_id(node),
                vote.epoch,
                node_index_to_id(node),
            ),
            Request::Fetch(fetch) => {
                let end = fetch.fetch_offset;
                let epoch = fetch.last_fetched_epoch;
                self.checkers.durability_by_node[node].on_acknowledge(end, epoch)?;
                // The cost of the check is proportional to the length of the log.
                let long = end.0.unsigned_abs().max(LONG_LOG_THRESHOLD_RECORDS);
                if self.rng.chance(CRASH_IMAGE_CHECKS_PER_MILLE)
                    && self.rng.below(long) < LONG_LOG_THRESHOLD_RECORDS
                {
                    self.check_crash_image(node, end, epoch)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Recovers a copy of the disk without its unflushed data, and checks that the log reaches
    /// `acknowledged`.
    fn check_crash_image(
        &mut self,
        node: usize,
        acknowledged: Offset,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        self.stats.images_opened += 1;
        let image = self.nodes[node].disk.durable_only();
        if let Some(flipped) = &self.nodes[node].injected_corruption {
            flipped.revert(&image);
        }
        // Only the contents matter here, so a full disk must not fail the recovery.
        image.limit_room(None);
        match recover_log_end_offset(image, &self.scenario) {
            Ok(durable) if durable >= acknowledged => Ok(()),
            Ok(durable) => {
                let node = node_index_to_id(node);
                Err(Violation::AcknowledgedUnflushed {
                    node,
                    acknowledged,
                    epoch,
                    durable,
                })
            }
            Err(reason) => Err(Violation::RecoveryRefused {
                node: node_index_to_id(node),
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
        stamp: Option<SenderMetadata>,
    ) -> Result<(), Violation> {
        if self.scenario.has_planted_bug(Mutant::WrongDivergingEpoch)
            && let Response::Fetch(answer) = &mut response
            && let Some(diverging) = &mut answer.diverging
        {
            diverging.epoch = answer.leader.epoch;
        }
        let incarnation = self.nodes[node].incarnation;
        let is_stray = self.is_stray_process(node);
        let process = Arc::clone(&self.nodes[node].process_identity);
        let Some(exchange) = self.network.exchange_mut(token) else {
            return Ok(());
        };
        if exchange.to != node
            || exchange.to_incarnation != Some(incarnation)
            || exchange.response.is_some()
        {
            return Ok(());
        }
        if let Response::Vote(answer) = &response
            && answer.granted
            && !is_stray
            && let Some((epoch, candidate)) = exchange.vote_epoch_and_candidate
        {
            self.checkers
                .votes
                .on_told(node_index_to_id(node), epoch, candidate)?;
        }
        let from = exchange.from;
        let continues_session = exchange.continues_fetch_session;
        let records = match records {
            [] => Bytes::new(),
            [all] => all.clone(),
            parts => Bytes::from(parts.concat()),
        };
        if let Response::FetchSnapshot(answer) = &mut response {
            answer.bytes = records.len() as u64;
        }
        exchange.responder_identity = Some(process);
        exchange.sender_metadata = stamp;
        let bytes = records.len() as u64;
        let is_throttled = self
            .network
            .throttled_bytes_per_s(self.now, node, from)
            .is_some();
        let is_slow = is_throttled && bytes > 0 && !continues_session;
        let exchange = self.network.exchange_mut(token).expect("it is there");
        exchange.response = Some((response, records));
        match self.network.transmit_response(self.now, node, from) {
            DeliveryOutcome::Arrives(at) => {
                let at = if continues_session {
                    self.network.ordered_response_arrival(node, from, at)
                } else {
                    at
                };
                self.event_queue.push(
                    at,
                    if is_slow {
                        Event::Packet(token, bytes)
                    } else {
                        Event::Answer(token)
                    },
                );
            }
            DeliveryOutcome::Breaks(at) => {
                self.event_queue
                    .push(at, Event::Broken(token, RequestFailure::Disconnected));
            }
            DeliveryOutcome::Vanishes => {}
        }
        Ok(())
    }

    pub(crate) fn on_request_arrives(&mut self, token: ExchangeId) {
        let Some(exchange) = self.network.exchange_mut(token) else {
            return;
        };
        let from = exchange.from;
        let to = exchange.to;
        let Some(request) = exchange.request.take() else {
            return;
        };
        let is_pre_vote = matches!(&request, Request::Vote(vote) if vote.pre_vote);
        let refuses = self.nodes[to].running_state.is_none()
            || self.nodes[to].refuses_connections_until > self.now;
        let failure = if refuses {
            RequestFailure::Refused
        } else if is_pre_vote && self.scenario.without_pre_vote == Some(to) {
            RequestFailure::UnsupportedVersion
        } else {
            exchange.to_incarnation = Some(self.nodes[to].incarnation);
            let sender = exchange.sender_identity.clone();
            let input = Input::Request {
                token,
                sender,
                stamp: exchange.sender_metadata,
                request,
            };
            self.deliver_input(to, input);
            return;
        };
        if let DeliveryOutcome::Arrives(at) | DeliveryOutcome::Breaks(at) =
            self.network.transmit_response(self.now, to, from)
        {
            self.event_queue.push(at, Event::Broken(token, failure));
        }
    }

    pub(crate) fn on_response_arrives(&mut self, token: ExchangeId) {
        let Some(exchange) = self.network.remove_exchange(token) else {
            return;
        };
        let node = exchange.from;
        if exchange.response.is_some() && exchange.from_incarnation == self.nodes[node].incarnation
        {
            if let Some(at) = self.network.maybe_duplicate(self.now) {
                self.stats.copies += 1;
                let incarnation = Some(exchange.from_incarnation);
                let input = Input::Answer(exchange.clone());
                self.event_queue.push(
                    at,
                    Event::Arrives {
                        node,
                        incarnation,
                        input,
                    },
                );
            }
            self.deliver_input(node, Input::Answer(exchange));
        }
    }

    pub(crate) fn on_connection_broken(&mut self, token: ExchangeId, failure: RequestFailure) {
        let Some(exchange) = self.network.remove_exchange(token) else {
            return;
        };
        self.network.reconnect(exchange.from, exchange.to);
        self.notify_request_abandoned(exchange.to, exchange.to_incarnation, token);
        if exchange.from_incarnation == self.nodes[exchange.from].incarnation {
            let from = exchange.destination_id;
            let id = exchange.request_id;
            self.deliver_input(exchange.from, Input::Failed { from, id, failure });
        }
    }

    /// Notifies the receiver of a request that the sender has abandoned it.
    pub(crate) fn notify_request_abandoned(
        &mut self,
        node: usize,
        incarnation: Option<u64>,
        token: ExchangeId,
    ) {
        if incarnation.is_some() {
            let at = self.now + self.network.sample_latency();
            let input = Input::Forget { token };
            self.event_queue.push(
                at,
                Event::Arrives {
                    node,
                    incarnation,
                    input,
                },
            );
        }
    }
}

/// Returns the trace message for a request, with `{a}` as the placeholder for the receiver.
fn request_trace_template(request: &Request) -> &'static str {
    match request {
        Request::Vote(vote) if vote.pre_vote => "asks node {a} for its pre-vote",
        Request::Vote(_) => "asks node {a} for its vote",
        Request::BeginQuorumEpoch(_) => "tells node {a} that it leads",
        Request::EndQuorumEpoch(_) => "tells node {a} that it resigns",
        Request::Fetch(_) => "fetches from node {a}",
        Request::FetchSnapshot(_) => "fetches a snapshot from node {a}",
    }
}
