//! The Propose requests of a node that follows: its proposals, its reads and its hashes.

use super::context::{Context, HOLD_MS, RETRY_MS};
use super::hashes::Hashes;
use super::proposals::{Proposals, STEP_BYTES};
use super::reads::Reads;
use crate::call::FRAME_EXTRA_BYTES;
use quorate_raft::{Epoch, Instant};
use quorate_wire::propose::{ProposeRequest, ProposeResponse};
use std::collections::VecDeque;

/// Further calls wait, and share the next request.
const IN_FLIGHT_MAX: usize = 8;
/// The leader hears of the version and the hashes so often.
const STATE_EVERY_MS: u64 = 1_000;
/// A request may travel at 1 Mbit/s.
const BYTES_PER_MS: usize = 125;
const RETRY_MAX_MS: u64 = 160;

struct Flight {
    id: u64,
    epoch: Epoch,
    last_read: Option<u64>,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct Uplink {
    flights: VecDeque<Flight>,
    paused_until: Option<Instant>,
    pause_ms: u64,
    /// When the state is sent next.
    pub state_at: Instant,
    /// Why the last request has failed.
    pub trouble: Option<String>,
}

impl Uplink {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.paused_until
            .or(self.flights.front().map(|first| first.deadline))
    }

    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        mut proposals: Option<&mut Proposals>,
        reads: &mut Reads,
        hashes: &Hashes,
    ) {
        let (now, epoch) = (cx.now.instant, cx.raft().epoch());
        self.paused_until.take_if(|until| *until <= now);
        while self.paused_until.is_none() && self.flights.len() < IN_FLIGHT_MAX {
            let has_proposals = proposals.as_mut().is_some_and(|own| own.has_unsent(epoch));
            let (last_read, has_state) = (reads.ask(), self.state_at <= now);
            if !has_proposals && last_read.is_none() && !has_state {
                return;
            }
            let mut request = ProposeRequest {
                epoch,
                node_id: cx.raft().node_id(),
                start: cx.setup.start.cast_signed(),
                has_reads: last_read.is_some(),
                ..Default::default()
            };
            if let Some(proposals) = proposals.as_mut().filter(|_| has_proposals) {
                proposals.fill(
                    &mut request,
                    STEP_BYTES.min(cx.setup.limits.frame_bytes_max - FRAME_EXTRA_BYTES),
                );
            }
            if has_state {
                request.states.push(hashes.own_state(cx));
                self.state_at = now.plus_ms(STATE_EVERY_MS);
            }
            let travel_ms = request
                .batches
                .as_ref()
                .map_or(0, |all| all.len() / BYTES_PER_MS);
            let (id, deadline) = (
                cx.out.next_id(),
                now.plus_ms(HOLD_MS + 500 + travel_ms as u64),
            );
            self.flights.push_back(Flight {
                id,
                epoch,
                last_read,
                deadline,
            });
            cx.send(id, request, deadline);
        }
    }

    /// The request that has waited too long.
    pub(super) fn overdue(&self, now: Instant) -> Option<u64> {
        self.flights
            .front()
            .filter(|first| first.deadline <= now)
            .map(|first| first.id)
    }

    /// Takes a response or its lack. Returns the leader's epoch if the request has succeeded.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        id: u64,
        response: Option<&ProposeResponse>,
        proposals: &mut Proposals,
        reads: &mut Reads,
    ) -> Option<Epoch> {
        let flight = self
            .flights
            .remove(self.flights.iter().position(|one| one.id == id)?)?;
        response.inspect(|response| proposals.on_response(flight.epoch, response));
        let Some(done) = response.filter(|response| response.error_code.is_none()) else {
            let said = response.and_then(|response| response.error_message.clone());
            self.trouble = Some(said.unwrap_or_else(|| "the leader does not respond".to_owned()));
            self.pause_ms = (2 * self.pause_ms).clamp(RETRY_MS, RETRY_MAX_MS);
            (self.paused_until, self.state_at) = (Some(now.plus_ms(self.pause_ms)), now);
            self.flights.clear();
            proposals.send_again();
            reads.ask_again();
            return None;
        };
        (self.trouble, self.pause_ms) = (None, 0);
        flight
            .last_read
            .inspect(|last| reads.on_confirmed(*last, done.committed));
        Some(flight.epoch)
    }
}
