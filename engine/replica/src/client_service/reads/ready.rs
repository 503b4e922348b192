//! Limits the work that one loop iteration does for readers, so that commits go first.
//!
//! A commit can wake thousands of readers, and responding to all of them would delay the next
//! commit by milliseconds. So they queue here in the order in which they became ready, and each
//! iteration serves a share of them before it returns to appends, the voters' Fetches and fsyncs. A
//! reader reads the log only at its turn. If it waits through several commits, one response carries
//! all of them, and the cost of readers stops growing with the rate of commits.
//!
//! Every iteration serves at least one reader, and the loop does not sleep for long while any is
//! ready, so none starves. A few readers fit into one share, and are served with the commit.

use crate::client_service::context::Requester;
use crate::client_service::reader::ConsumerFetch;
use crate::replica::Replica;
use quorate_raft::Instant;
use std::collections::VecDeque;

/// The readers that an iteration serves if they are all that wait, or if no commit is near.
const FULL_SHARE: usize = 16;

/// The readers that an iteration serves while a commit is under way or likely to begin.
const REDUCED_SHARE: usize = 4;

/// The time after a commit within which its client is likely to append again.
const NEXT_APPEND_NS: u64 = 500_000;

/// The bytes of a response that take about as long to send as another small response.
const BYTES_PER_TURN: usize = 32 << 10;

/// The Fetches that have something to read, and wait for their turn.
#[derive(Default)]
pub(super) struct ReadyFetches {
    queue: VecDeque<ConsumerFetch>,
    /// The turns that the current iteration has used.
    used_turns: usize,
    next_append_expected_until: Instant,
}

impl ReadyFetches {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn push(&mut self, now: Instant, mut reader: ConsumerFetch) {
        reader.ready_since = now;
        self.queue.push_back(reader);
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queue.retain(|reader| !is_gone(reader.requester));
    }

    pub(super) fn on_commit(&mut self, now: Instant) {
        self.next_append_expected_until = Instant(now.0 + NEXT_APPEND_NS);
    }

    /// Returns the reader whose turn it is, unless the iteration has used its share.
    pub(super) fn next_turn(&mut self, now: Instant, replica: &Replica) -> Option<ConsumerFetch> {
        if self.queue.is_empty() || self.used_turns >= self.share(now, replica) {
            return None;
        }
        self.used_turns += 1;
        self.queue.pop_front()
    }

    /// Counts a large response as several turns.
    pub(super) fn on_records_sent(&mut self, bytes: usize) {
        self.used_turns += bytes / BYTES_PER_TURN;
    }

    pub(super) fn begin_next_share(&mut self) {
        self.used_turns = 0;
    }

    fn share(&self, now: Instant, replica: &Replica) -> usize {
        let raft = replica.raft();
        let is_commit_near = now < self.next_append_expected_until
            || raft.high_watermark() < Some(raft.log_end_offset());
        let are_many = self.used_turns + self.queue.len() > FULL_SHARE;
        if are_many && is_commit_near {
            REDUCED_SHARE
        } else {
            FULL_SHARE
        }
    }
}
