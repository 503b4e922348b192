//! How far large responses to peers have got. The kernel takes some megabytes at once and sends
//! them as fast as the link allows, so only what the other end has acknowledged counts.

use super::{ConnectionId, ConnectionSet};
use quorate_raft::Instant;
use quorate_ring::delivered;

/// Between two looks at a connection that has a large response on its way.
const POLL_MS: u64 = 100;

/// Connections with large responses on their way.
#[derive(Default)]
pub(super) struct Leaving {
    /// Each with the bytes that had reached its other end at the last look.
    connections: Vec<(ConnectionId, u64)>,
    next_poll: Instant,
    /// What has reached the other end since it was taken.
    progress: Vec<(ConnectionId, usize)>,
}

impl Leaving {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.connections.is_empty()).then_some(self.next_poll)
    }
}

impl ConnectionSet {
    /// A large response begins to leave on a connection of a peer.
    pub(super) fn watch_leaving(&mut self, index: u32) {
        let entry = &self.slots[index as usize];
        let id = ConnectionId {
            index,
            generation: entry.generation,
        };
        let is_watched = self
            .leaving
            .connections
            .iter()
            .any(|(known, _)| *known == id);
        let socket = entry.open.as_ref().map(|open| &open.socket);
        if !is_watched && let Some(Ok(before)) = socket.map(delivered) {
            if self.leaving.connections.is_empty() {
                self.leaving.next_poll = self.now.plus_ms(POLL_MS);
            }
            self.leaving.connections.push((id, before.bytes));
        }
    }

    /// Looks how far the large responses are, if it is time.
    pub(super) fn check_leaving(&mut self, now: Instant) {
        if self.leaving.next_deadline().is_none_or(|due| due > now) {
            return;
        }
        let Self { slots, leaving, .. } = self;
        leaving.next_poll = now.plus_ms(POLL_MS);
        leaving.connections.retain_mut(|(id, before)| {
            let entry = &slots[id.index as usize];
            let is_same = entry.generation == id.generation;
            let open = entry.open.as_ref().filter(|open| is_same && !open.closing);
            let Some(open) = open else {
                return false;
            };
            let Ok(reached) = delivered(&open.socket) else {
                return false;
            };
            let bytes = reached.bytes.saturating_sub(*before);
            if bytes > 0 {
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                leaving.progress.push((*id, bytes));
            }
            *before = reached.bytes;
            open.sending || !reached.is_all
        });
    }

    /// How many bytes of large responses have reached their peers since this was asked last.
    pub fn take_progress(&mut self) -> Vec<(ConnectionId, usize)> {
        std::mem::take(&mut self.leaving.progress)
    }
}
