//! Sizes the chunks of each backup to the speed of its connection.
//!
//! The leader retains a backup's data only for a while after each request, and the request cannot
//! name a size. On a slow link, a large chunk would take longer than that to arrive, so the next
//! snapshot would end the backup. On a lossy link, a large chunk could break off in every attempt.
//!
//! So each connection starts with a small chunk. A backup sends its next request when a chunk has
//! arrived, and the time between two requests determines the next size.

use quorate_raft::Instant;
use std::collections::VecDeque;

const CHUNK_BYTES_MIN: u64 = 32 << 10;
const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// The time that a chunk should take. It must be well below [`super::LOG_RETENTION_MS`].
const CHUNK_TIME_TARGET_MS: u64 = 2_000;

/// The number of connections that are remembered. A forgotten one starts again with a small chunk.
const CONNECTIONS_MAX: usize = 64;

/// The latest request of each connection `C`, with its time and chunk size, oldest first.
pub(super) struct ChunkSizes<C>(VecDeque<(C, Instant, u64)>);

impl<C> Default for ChunkSizes<C> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<C: PartialEq> ChunkSizes<C> {
    /// Returns the size of the chunk for a request that has arrived on `connection`.
    pub(super) fn next_chunk_bytes(&mut self, connection: C, now: Instant) -> usize {
        let index = self.0.iter().position(|(known, ..)| *known == connection);
        let bytes = match index.and_then(|index| self.0.remove(index)) {
            Some((_, asked_at, bytes)) => {
                let in_target_time = bytes * CHUNK_TIME_TARGET_MS / now.ms_since(asked_at).max(1);
                in_target_time.clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX.min(2 * bytes))
            }
            None => CHUNK_BYTES_MIN,
        };
        if self.0.len() == CONNECTIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((connection, now, bytes));
        bytes as usize
    }
}

#[cfg(test)]
mod tests {
    use super::super::LOG_RETENTION_MS;
    use super::*;

    /// Copies 20 chunks at this speed, and returns their sizes.
    fn copy(sizes: &mut ChunkSizes<u8>, connection: u8, bytes_per_ms: u64) -> Vec<u64> {
        let mut now = Instant(0);
        let next = |_| {
            let bytes = sizes.next_chunk_bytes(connection, now) as u64;
            now = now.plus_ms(100 + bytes / bytes_per_ms);
            bytes
        };
        (0..20).map(next).collect()
    }

    #[test]
    fn each_chunk_arrives_while_the_log_is_retained_and_fast_links_get_full_chunks() {
        let mut sizes = ChunkSizes::default();
        assert_eq!(copy(&mut sizes, 1, 100_000)[5..], [CHUNK_BYTES_MAX; 15]);
        let slow = copy(&mut sizes, 2, 25);
        assert!(slow.iter().all(|bytes| bytes / 25 < LOG_RETENTION_MS / 2));
    }
}
