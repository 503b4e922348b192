//! An optional event loop that takes client networking off the raft loop.
//!
//! It accepts connections, decodes requests and encodes responses, but never touches the replica.
//! Requests and responses travel in batches through a pair of bounded mailboxes, called a lane,
//! which preserves each connection's request order. When the request mailbox is full, the loop
//! keeps its batch and tries again shortly.
//!
//! The raft loop can produce responses for readers faster than this loop can send them. They wait
//! in a queue, of which each iteration sends a share, so that acknowledgements and new requests do
//! not wait behind them.
//!
//! Without client loops, which is the default on few cores, the raft loop serves clients itself.

use crate::loops::background::Mailbox;
use crate::loops::wait::Waiter;
use crate::thread_group;
use quorate_net::connection_set::{AnswerBudget, ConnectionId, ConnectionSet, Origin};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::SetMetrics;
use quorate_replica::client_service::Answer;
use quorate_ring::{Completion, Ring, Wait};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The two mailboxes between a client loop and the raft loop.
pub struct ClientLane {
    /// The mailbox for requests to the raft loop.
    pub requests: Arc<Mailbox<LaneIn>>,
    /// The mailbox for responses to the client loop.
    pub answers: Arc<Mailbox<LaneOut>>,
}

/// A batch of requests and disconnects that a client loop sends to the raft loop.
#[derive(Default)]
pub struct LaneIn {
    /// Requests, in the order in which each connection sent them.
    pub requests: Vec<(Origin, ApiRequest)>,
    /// Connections that closed with requests still pending.
    pub gone: Vec<ConnectionId>,
    /// The estimated total processing cost of the requests.
    estimated_cost: usize,
}

impl LaneIn {
    fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.gone.is_empty()
    }
}

/// A batch of responses that the raft loop sends to a client loop.
pub type LaneOut = Vec<Answer>;

/// The total [`Origin::weight`] at which a request batch is closed. The raft loop processes whole
/// batches, so a large one would delay votes and Fetches.
const REQUEST_BATCH_COST_MAX: usize = 256 * 1024;

/// Capacity of each mailbox between a client loop and the raft loop, in batches. The limits on
/// in-flight requests are normally reached first.
pub const LANE_MAX: usize = 1024;

/// Maximum number of Fetch responses that one iteration sends.
const FETCH_RESPONSES_PER_ITERATION: usize = 16;

/// An event loop that serves client connections and relays their requests to the raft loop.
pub struct ClientLoop {
    ring: Ring,
    clock: Clock,
    pub(crate) connections: ConnectionSet,
    response_budget: Arc<AnswerBudget>,
    mailboxes: ClientLane,
    pending_batch: LaneIn,
    /// The Fetch responses that wait for their turn.
    fetch_responses: VecDeque<Answer>,
    should_stop: Arc<AtomicBool>,
    waiter: Waiter,
    metrics: Arc<SetMetrics>,
}

impl ClientLoop {
    /// Creates a loop that serves `connections` and charges unsent responses to the budget
    /// `response_budget`.
    pub(crate) fn serve(
        ring: Ring,
        clock: Clock,
        connections: ConnectionSet,
        response_budget: Arc<AnswerBudget>,
        mailboxes: ClientLane,
        should_stop: Arc<AtomicBool>,
        waiter: Waiter,
        metrics: Arc<SetMetrics>,
    ) -> Self {
        Self {
            ring,
            clock,
            connections,
            response_budget,
            mailboxes,
            pending_batch: LaneIn::default(),
            fetch_responses: VecDeque::new(),
            should_stop,
            waiter,
            metrics,
        }
    }

    /// Runs until told to stop.
    ///
    /// # Errors
    /// Fails if the ring fails.
    pub fn run(mut self) -> io::Result<()> {
        let mut completions: Vec<Completion> = Vec::new();
        while !self.should_stop.load(Ordering::Acquire) && !thread_group::is_stopping() {
            let now = self.clock.read().instant;
            self.send_responses();
            self.send_requests();
            self.connections.on_tick(&mut self.ring, now);
            self.connections.flush(&mut self.ring);
            self.connections.send_pieces(&mut self.ring);
            self.metrics.publish_set(&self.connections);
            let wait = self.next_wait_mode();
            self.ring.turn(wait, &mut completions)?;
            let now = self.clock.read().instant;
            for Completion { user, kind } in completions.drain(..) {
                self.connections
                    .on_completion(&mut self.ring, now, user, kind);
            }
        }
        Ok(())
    }

    /// Sends the raft loop's responses, but only a share of those to Fetches.
    fn send_responses(&mut self) {
        while let Some(mut responses) = self.mailboxes.answers.receive() {
            for answer in responses.drain(..) {
                match answer.response() {
                    Some(ApiResponse::Fetch(_)) => self.fetch_responses.push_back(answer),
                    _ => self.send_response(answer),
                }
            }
            self.mailboxes.answers.recycle(responses);
        }
        for _ in 0..FETCH_RESPONSES_PER_ITERATION {
            let Some(answer) = self.fetch_responses.pop_front() else {
                return;
            };
            self.send_response(answer);
        }
    }

    /// Sends pending requests to the raft loop until its mailbox is full.
    fn send_requests(&mut self) {
        if self.connections.waits_for_answers() {
            // Wake the raft loop, which may release responses that others are queued behind.
            self.mailboxes.requests.wake();
        }
        loop {
            self.fill_request_batch();
            if self.pending_batch.is_empty() {
                return;
            }
            if !self
                .mailboxes
                .requests
                .send_and_replace(&mut self.pending_batch)
            {
                return;
            }
            self.pending_batch.estimated_cost = 0;
        }
    }

    fn fill_request_batch(&mut self) {
        while self.pending_batch.estimated_cost < REQUEST_BATCH_COST_MAX
            && let Some((origin, request)) = self.connections.next_request()
        {
            self.pending_batch.estimated_cost += origin.weight(&request);
            self.pending_batch.requests.push((origin, request));
        }
        self.pending_batch
            .gone
            .extend(self.connections.take_abandoned());
    }

    fn send_response(&mut self, answer: Answer) {
        if let Some(response) = answer.response() {
            self.response_budget.discharge(response);
        }
        answer.give(&mut self.connections);
    }

    fn next_wait_mode(&mut self) -> Wait {
        if !self.fetch_responses.is_empty() {
            return Wait::No;
        }
        if !self.pending_batch.is_empty() {
            // The raft loop's mailbox is full, so retry soon.
            return Wait::Until {
                timeout: Some(Duration::from_millis(1)),
            };
        }
        // A timer or a flush can make a connection ready after the requests have been taken.
        if self.connections.has_ready() {
            return Wait::No;
        }
        let now = self.clock.read().instant;
        self.waiter.until(now, self.connections.next_deadline())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_net::Limits;
    use quorate_net::connection_set::{ConnectionCount, RequestBudget, SetLimits};
    use quorate_replica::client_service::{Lane, Reply};
    use quorate_ring::RingConfig;
    use quorate_wire::ListenerKind;
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    /// An ApiVersions request of version 0, without a client id.
    const REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];

    fn client_loop(listener: TcpListener) -> ClientLoop {
        let ring = Ring::new(&RingConfig::available()).unwrap();
        let answers = AnswerBudget::new(1 << 20);
        let limits = SetLimits {
            connections: ConnectionCount::new(1),
            requests: RequestBudget::new(1 << 20),
            answers: Arc::clone(&answers),
            idle_ms: 600_000,
            connection: Limits::default(),
        };
        let sockets = vec![Arc::new(listener.into())];
        let connections =
            ConnectionSet::listen(ListenerKind::Client, 0, sockets, Vec::new(), limits);
        let lane = ClientLane {
            requests: Mailbox::new(LANE_MAX, ring.waker()),
            answers: Mailbox::new(LANE_MAX, ring.waker()),
        };
        ClientLoop::serve(
            ring,
            Clock::new(),
            connections,
            answers,
            lane,
            Arc::default(),
            Waiter::default(),
            Arc::default(),
        )
    }

    /// Runs the loop's connections until one of them has a request.
    fn receive_request(server: &mut ClientLoop) {
        let now = server.clock.instant();
        let ring = &mut server.ring;
        let connections = &mut server.connections;
        quorate_testbed::wait_for("a ready connection", || {
            let mut completions = Vec::new();
            connections.on_tick(ring, now);
            connections.flush(ring);
            ring.turn(Wait::No, &mut completions).unwrap();
            for Completion { user, kind } in completions {
                connections.on_completion(ring, now, user, kind);
            }
            connections.has_ready().then_some(())
        });
    }

    #[test]
    fn other_responses_overtake_the_fetch_responses_beyond_one_share() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.write_all(&REQUEST).unwrap();
        let mut server = client_loop(listener);
        receive_request(&mut server);
        let (origin, _) = server.connections.next_request().unwrap();
        let answer = |origin, response| Answer {
            lane: Lane::Loop(0),
            origin,
            reply: Reply::Response(response),
        };
        // The readers had the same slot before, and have disconnected.
        let reader = Origin {
            connection: ConnectionId::of_number(origin.connection.number() + (1 << 32)),
            ..origin
        };
        let fetch = || answer(reader, ApiResponse::Fetch(Default::default()));
        let mut answers: Vec<_> = std::iter::repeat_with(fetch).take(100).collect();
        answers.push(answer(origin, ApiResponse::ApiVersions(Default::default())));
        assert!(server.mailboxes.answers.send_and_replace(&mut answers));

        server.send_responses();
        assert_eq!(server.connections.request_bytes(), 0, "it is answered");
        assert_eq!(
            server.fetch_responses.len(),
            100 - FETCH_RESPONSES_PER_ITERATION
        );
        assert!(matches!(server.next_wait_mode(), Wait::No));
    }

    #[test]
    fn the_loop_sleeps_only_when_no_connection_is_ready() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.write_all(&REQUEST).unwrap();
        let mut server = client_loop(listener);
        receive_request(&mut server);

        assert!(matches!(server.next_wait_mode(), Wait::No));
        server.send_requests();
        assert!(matches!(server.next_wait_mode(), Wait::Until { .. }));
    }
}
