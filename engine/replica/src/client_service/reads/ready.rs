//! Limits the work that one loop iteration does for readers, so that commits go first.
//!
//! A commit can wake thousands of readers, and responding to all of them would delay the next
//! commit by milliseconds. So they queue here in the order in which they became ready, and each
//! iteration serves a share of them before it returns to appends, the voters' Fetches and fsyncs. A
//! reader reads the log only at its turn. If it waits through several commits, one response carries
//! all of them, and the cost of readers stops growing with the rate of commits.
//!
//! The share does not grow with the time between commits, because a slow commit would then make the
//! next one slower. A few readers are served with the commit.
//!
//! While commits are frequent, a pause follows each share, and no iteration serves readers during
//! it. Otherwise the next Fetches of fast readers would keep the loop busy. Every share serves at
//! least one reader, so none starves.

use crate::client_service::context::Requester;
use crate::client_service::reader::ConsumerFetch;
use crate::replica::Replica;
use quorate_raft::{Instant, Role};
use std::collections::VecDeque;

/// The most readers that an iteration serves.
const FEW_READERS: usize = 16;

/// The readers of an iteration while a commit is under way, which needs several iterations.
const COMMITTING_SHARE: usize = 4;

/// The time between commits below which a pause follows each share. A loop that never sleeps keeps
/// its CPU from the threads that the commit needs.
const FREQUENT_COMMITS_NS: u64 = 1_000_000;

/// The length of that pause for each reader of the share. It does not grow with the responses,
/// because a longer pause makes the next ones larger.
const PAUSE_NS_PER_READER: u64 = 25_000;

/// The bytes of a response that take about as long to send as another small response.
const BYTES_PER_TURN: usize = 32 << 10;

/// The Fetches that have something to read, and wait for their turn.
#[derive(Default)]
pub(super) struct ReadyFetches {
    queue: VecDeque<ConsumerFetch>,
    /// The turns that the current iteration has used.
    used_turns: usize,
    served_readers: u64,
    /// Whether the current share follows a commit. Its responses are submitted together with the
    /// acknowledgements or with a follower's next Fetch, so it is the smallest.
    is_share_of_commit: bool,
    last_commit_at: Instant,
    /// The time between the last two commits.
    commit_interval_ns: u64,
    next_share_at: Instant,
}

impl ReadyFetches {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns when the next iteration must begin, if any reader waits.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.queue.is_empty()).then_some(self.next_share_at)
    }

    pub(super) fn push(&mut self, now: Instant, mut reader: ConsumerFetch) {
        reader.ready_since = now;
        self.queue.push_back(reader);
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queue.retain(|reader| !is_gone(reader.requester));
    }

    pub(super) fn on_commit(&mut self, now: Instant) {
        self.commit_interval_ns = now.0.saturating_sub(self.last_commit_at.0);
        (self.last_commit_at, self.is_share_of_commit) = (now, true);
    }

    /// Returns the reader whose turn it is, unless the iteration has used its share.
    pub(super) fn next_turn(&mut self, now: Instant, replica: &Replica) -> Option<ConsumerFetch> {
        if self.queue.is_empty()
            || now < self.next_share_at
            || self.used_turns >= self.share(replica)
        {
            return None;
        }
        self.used_turns += 1;
        self.served_readers += 1;
        self.queue.pop_front()
    }

    /// Counts a large response as several turns.
    pub(super) fn on_records_sent(&mut self, bytes: usize) {
        self.used_turns += bytes / BYTES_PER_TURN;
    }

    pub(super) fn begin_next_share(&mut self, now: Instant) {
        (self.used_turns, self.is_share_of_commit) = (0, false);
        if self.served_readers == 0 {
            return;
        }
        let pause_ns = std::mem::take(&mut self.served_readers) * PAUSE_NS_PER_READER;
        let pauses = self.queue.len() > FEW_READERS
            && self.expected_commit_interval_ns(now) < FREQUENT_COMMITS_NS;
        self.next_share_at = Instant(if pauses { now.0 + pause_ns } else { 0 });
    }

    fn expected_commit_interval_ns(&self, now: Instant) -> u64 {
        let quiet_ns = now.0.saturating_sub(self.last_commit_at.0);
        self.commit_interval_ns.max(quiet_ns)
    }

    fn share(&self, replica: &Replica) -> usize {
        let are_few = self.used_turns + self.queue.len() <= FEW_READERS;
        if !are_few && (self.is_share_of_commit || is_committing(replica)) {
            COMMITTING_SHARE
        } else {
            FEW_READERS
        }
    }
}

/// Returns whether a commit waits for this node. A follower has done its part after its fsync.
fn is_committing(replica: &Replica) -> bool {
    let raft = replica.raft();
    let done = match raft.role() {
        Role::Leader => raft.high_watermark(),
        _ => Some(raft.flushed_offset()),
    };
    done < Some(raft.log_end_offset())
}
