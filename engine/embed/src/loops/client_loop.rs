//! An optional event loop that takes client networking off the raft loop.
//!
//! It accepts connections, decodes requests and encodes responses, but never touches the replica.
//! Requests and responses travel in batches through a pair of bounded mailboxes, called a lane,
//! which preserves each connection's request order. When the request mailbox is full, the loop
//! keeps its batch and tries again shortly.
//!
//! Without client loops, which is the default on few cores, the raft loop serves clients itself.

use crate::loops::background::Mailbox;
use crate::loops::wait::WaitKind;
use crate::thread_group;
use quorate_net::connection_set::{AnswerBudget, ConnectionId, ConnectionSet, Origin};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::SetMetrics;
use quorate_replica::client_service::Answer;
use quorate_ring::{Completion, Ring, Wait};
use quorate_wire::ApiRequest;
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

/// An event loop that serves client connections and relays their requests to the raft loop.
pub struct ClientLoop {
    ring: Ring,
    clock: Clock,
    pub(crate) connections: ConnectionSet,
    response_budget: Arc<AnswerBudget>,
    mailboxes: ClientLane,
    pending_batch: LaneIn,
    should_stop: Arc<AtomicBool>,
    wait_strategy: WaitKind,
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
        wait_strategy: WaitKind,
        metrics: Arc<SetMetrics>,
    ) -> Self {
        Self {
            ring,
            clock,
            connections,
            response_budget,
            mailboxes,
            pending_batch: LaneIn::default(),
            should_stop,
            wait_strategy,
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
            while let Some(mut responses) = self.mailboxes.answers.receive() {
                responses
                    .drain(..)
                    .for_each(|response| self.send_response(response));
                self.mailboxes.answers.recycle(responses);
            }
            self.send_requests();
            self.connections.on_tick(&mut self.ring, now);
            self.connections.flush(&mut self.ring);
            self.connections.send_pieces(&mut self.ring);
            self.metrics.publish_set(&self.connections);
            self.ring.turn(self.next_wait_mode(), &mut completions)?;
            let now = self.clock.read().instant;
            for Completion { user, kind } in completions.drain(..) {
                self.connections
                    .on_completion(&mut self.ring, now, user, kind);
            }
        }
        Ok(())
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

    fn next_wait_mode(&self) -> Wait {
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
        let deadline = self.connections.next_deadline();
        let timeout = deadline.map(|at| at.since(now));
        self.wait_strategy.until(timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_net::Limits;
    use quorate_net::connection_set::{ConnectionCount, RequestBudget, SetLimits};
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
            WaitKind::Block,
            Arc::default(),
        )
    }

    #[test]
    fn the_loop_sleeps_only_when_no_connection_is_ready() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.write_all(&REQUEST).unwrap();
        let mut server = client_loop(listener);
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

        assert!(matches!(server.next_wait_mode(), Wait::No));
        server.send_requests();
        assert!(matches!(server.next_wait_mode(), Wait::Until { .. }));
    }
}
