//! A loop of its own for clients: accepts, parses, encodes; the raft loop decides.
//!
//! Requests go to the raft loop in batches, responses come back the same way. With no
//! such loop (the default on few cores) the raft loop serves its clients itself.

use crate::crew;
use crate::loops::background::Mailbox;
use crate::loops::raft_loop::WaitKind;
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
    /// To the raft loop.
    pub requests: Arc<Mailbox<LaneIn>>,
    /// To the client loop.
    pub answers: Arc<Mailbox<LaneOut>>,
}

/// What a client loop sends the raft loop: what came up in one turn, or a part of it.
#[derive(Default)]
pub struct LaneIn {
    /// Requests, in the order in which each connection sent them.
    pub requests: Vec<(Origin, ApiRequest)>,
    /// Connections that are gone and have requests that wait.
    pub gone: Vec<ConnectionId>,
    /// Of the requests together.
    weight: usize,
}

impl LaneIn {
    fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.gone.is_empty()
    }
}

/// What comes back.
pub type LaneOut = Vec<Answer>;

/// A batch ends with the request that makes it weigh so much ([`Origin::weight`]): the raft loop
/// takes batches whole, and must not be kept from votes and Fetches by one.
const BATCH_WEIGHT: usize = 256 * 1024;

/// Batches that may wait in one direction; the loops' limits on requests in flight come first.
pub const LANE_MAX: usize = 1024;

/// A client loop.
pub struct ClientLoop {
    ring: Ring,
    clock: Clock,
    pub(crate) connections: ConnectionSet,
    answers: Arc<AnswerBudget>,
    lane: ClientLane,
    pending: LaneIn,
    stop: Arc<AtomicBool>,
    wait: WaitKind,
    metrics: Arc<SetMetrics>,
}

impl ClientLoop {
    /// A loop that serves `connections`. Their unread responses count in `answers`.
    pub(crate) fn serve(
        ring: Ring,
        clock: Clock,
        connections: ConnectionSet,
        answers: Arc<AnswerBudget>,
        lane: ClientLane,
        stop: Arc<AtomicBool>,
        wait: WaitKind,
        metrics: Arc<SetMetrics>,
    ) -> Self {
        Self {
            ring,
            clock,
            connections,
            answers,
            lane,
            pending: LaneIn::default(),
            stop,
            wait,
            metrics,
        }
    }

    /// Runs until told to stop.
    ///
    /// # Errors
    /// If the ring fails.
    pub fn run(mut self) -> io::Result<()> {
        let mut completions: Vec<Completion> = Vec::new();
        while !self.stop.load(Ordering::Acquire) && !crew::is_over() {
            let now = self.clock.read().instant;
            while let Some(mut responses) = self.lane.answers.receive() {
                responses.drain(..).for_each(|response| self.give(response));
                self.lane.answers.recycle(responses);
            }
            self.send_requests();
            self.connections.on_tick(&mut self.ring, now);
            self.connections.flush(&mut self.ring);
            self.connections.send_pieces(&mut self.ring);
            self.metrics.publish_set(&self.connections);
            self.ring.turn(self.next_wait(), &mut completions)?;
            let now = self.clock.read().instant;
            for Completion { user, kind } in completions.drain(..) {
                self.connections
                    .on_completion(&mut self.ring, now, user, kind);
            }
        }
        Ok(())
    }

    /// Hands all requests to the raft loop, as far as its box has room.
    fn send_requests(&mut self) {
        if self.connections.waits_for_answers() {
            // It knows nothing of that, and may let go of responses that others lie behind.
            self.lane.requests.wake();
        }
        loop {
            self.fill_batch();
            if self.pending.is_empty() {
                return;
            }
            if !self.lane.requests.send_from(&mut self.pending) {
                return;
            }
            self.pending.weight = 0;
        }
    }

    fn fill_batch(&mut self) {
        while self.pending.weight < BATCH_WEIGHT
            && let Some((origin, request)) = self.connections.next_request()
        {
            self.pending.weight += origin.weight(&request);
            self.pending.requests.push((origin, request));
        }
        self.pending.gone.extend(self.connections.take_abandoned());
    }

    fn give(&mut self, answer: Answer) {
        if let Some(response) = answer.response() {
            self.answers.discharge(response);
        }
        answer.give(&mut self.connections);
    }

    fn next_wait(&self) -> Wait {
        if !self.pending.is_empty() {
            // The raft loop's box is full: look again soon.
            return Wait::Until {
                timeout: Some(Duration::from_millis(1)),
            };
        }
        let now = self.clock.read().instant;
        let deadline = self.connections.next_deadline();
        let timeout = deadline.map(|at| at.since(now));
        self.wait.until(timeout)
    }
}
