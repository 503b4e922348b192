//! Keeps a follower in contact with its leader while it waits for a slow disk.
//!
//! A follower sends its next Fetch only after a flush. If that takes seconds, both sides take each
//! other for dead: the follower campaigns, and a leader that needs it resigns. The next leader then
//! needs even more flushes of that disk.
//!
//! So a waiting follower sends a *keep-alive*: an ordinary Fetch at its flushed offset, which asks
//! for 0 bytes. Every KIP-595 leader counts it as contact. Kafka still returns a batch, which the
//! follower ignores. A keep-alive also reveals a dead leader.
//!
//! The keep-alives end after [`Raft::disk_patience_ms`], so that a leader which needs a dead disk
//! resigns.

use crate::identity::stamp::SenderMetadata;
use crate::message::{FetchRequest, FetchResponse, Request};
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::requests::RequestKind;
use quorate_types::{Instant, NodeId, Peer};

/// The number of keep-alives in one fetch timeout.
const KEEP_ALIVES_PER_FETCH_TIMEOUT: u64 = 4;

/// A follower's wait for its disk, since the last response that it had to store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskWait {
    began_at: Instant,
    /// The time of the last response to a keep-alive, or the beginning of the wait.
    last_contact_at: Instant,
}

/// Returns whether a Fetch only shows that its sender is alive. Kafka's nodes send no stamp, and
/// expect a batch whatever size they ask for.
pub(crate) fn is_keep_alive(request: &FetchRequest, stamp: Option<&SenderMetadata>) -> bool {
    request.max_bytes == 0 && request.session.is_none() && stamp.is_some()
}

impl Raft {
    /// Returns when the next keep-alive is due, or `None` if none can be sent.
    #[inline]
    pub(crate) fn keep_alive_deadline(&self) -> Option<Instant> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let wait = follower.disk_wait?;
        let may_send = !follower.leader_resigned
            && self.session_deadline().is_none()
            && self.requests.is_ready(self.leader_id()?)
            && !self.has_storage_failed
            && wait.last_contact_at.ms_since(wait.began_at) < self.disk_patience_ms();
        let interval_ms = self.config.fetch_timeout_ms / KEEP_ALIVES_PER_FETCH_TIMEOUT;
        may_send.then(|| wait.last_contact_at.plus_ms(interval_ms.max(1)))
    }

    /// Sends a keep-alive if this follower has waited long enough for its disk.
    #[inline]
    pub(crate) fn keep_leader_contact(&mut self, now: Instant, out: &mut Outputs) {
        let is_waiting = !self.log.is_flushed() || self.is_storing_snapshot_chunk();
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        let new_wait = DiskWait {
            began_at: now,
            last_contact_at: now,
        };
        let earlier_wait = follower.disk_wait;
        follower.disk_wait = is_waiting.then_some(earlier_wait.unwrap_or(new_wait));
        if earlier_wait.is_some() && self.keep_alive_deadline().is_some_and(|due| due <= now) {
            self.send_keep_alive(now, out);
        }
    }

    #[cold]
    fn send_keep_alive(&mut self, now: Instant, out: &mut Outputs) {
        let (Some(id), Some(endpoint)) = (self.leader_id(), self.leader_endpoint.clone()) else {
            unreachable!("a follower without a leader");
        };
        // The leader ends a session at the first Fetch that is not part of it.
        self.end_follower_session();
        // During a truncation, the follower may acknowledge nothing.
        let position = self.log.flushed_position().unwrap_or_default();
        let request = Request::Fetch(FetchRequest {
            max_wait_ms: 0,
            max_bytes: 0,
            ..self.fetch_request(position, None)
        });
        let leader = Peer { id, endpoint };
        self.send(now, leader, RequestKind::KeepAlive, request, out);
    }

    /// Handles the response to a keep-alive, which names the current epoch and leader.
    pub(crate) fn on_keep_alive_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchResponse,
        out: &mut Outputs,
    ) {
        if !response.error.is_none() {
            return self.on_fetch_refused(now, from, response.error, out);
        }
        self.requests.on_success(from);
        self.on_unused_fetch_response(now, from, response);
        self.on_voter_table_confirmed(now);
        if let State::Follower(follower) = &mut self.state
            && let Some(wait) = &mut follower.disk_wait
        {
            wait.last_contact_at = now;
        }
    }
}
