//! Encodes the key index in small chunks while it keeps changing, and decodes those chunks.
//!
//! A save never copies or freezes the index. It notes the offset that the index has reached, the
//! *replay offset*, and then encodes the parts and the hash table shards one after another. It
//! leaves out each key that has changed since the replay offset. A shard that is encoded later
//! therefore lacks more keys, but a replay of the log from the replay offset restores all of them.
//! That requires the log up to the last change during the save, so the file is tied to that end.
//!
//! The parts are saved first, and only the keys say which of their values are live. A key that has
//! not changed when its shard is encoded was also live earlier, so a saved part covers it. The TTLs
//! are saved last, so each of them belongs to a saved key.
//!
//! | first byte of a chunk | repeated entries |
//! |---|---|
//! | 1 | a part, as in release 0.8.0: its first offset (8), average record size (8) and summary |
//! | 2 | a key: its hash (16) and the offset of its value (8) |
//! | 3 | a value with a TTL: its offset (8), its TTL (4), the length of its key (2) and the key |
//! | 4 | such a part, a count (2), and for each value its distance (2) and its stem rank (1) |

use super::KeyIndex;
use super::expiring::ExpiringValue;
use super::key_summary::KeyPrefixSummary;
use super::log_parts::LogPart;
use bytes::{Buf, BufMut};
use quorate_raft::Offset;

const PARTS_WITHOUT_RANKS_CHUNK: u8 = 1;
const KEYS_CHUNK: u8 = 2;
const TTLS_CHUNK: u8 = 3;
const PARTS_CHUNK: u8 = 4;

/// The usual size of a saved index for each key, with its share of the summaries.
const SAVED_BYTES_PER_KEY: u64 = 39;

impl KeyIndex {
    /// Estimates the size of the saved index.
    pub(crate) fn saved_bytes(&self) -> u64 {
        self.key_count as u64 * SAVED_BYTES_PER_KEY + self.expiring.saved_bytes() as u64
    }
}

/// The progress of encoding an index. It is void after a truncation below the index's end.
#[derive(Debug)]
pub(crate) struct IndexEncoder {
    replay_offset: Offset,
    /// The offset from which the parts are still to be encoded.
    next_part_offset: Offset,
    next_shard: usize,
    /// The offset from which the TTLs are still to be encoded.
    next_ttl_offset: Offset,
}

impl IndexEncoder {
    pub(crate) fn new(index: &mut KeyIndex) -> Self {
        index.log_part_index.start_part(index.indexed_end_offset);
        Self {
            replay_offset: index.indexed_end_offset,
            next_part_offset: Offset(0),
            next_shard: 0,
            next_ttl_offset: Offset(0),
        }
    }

    pub(crate) fn replay_offset(&self) -> Offset {
        self.replay_offset
    }

    /// Encodes about `target_bytes` more of `index`. Returns `None` when all of it is encoded.
    pub(crate) fn next_chunk(&mut self, index: &KeyIndex, target_bytes: usize) -> Option<Vec<u8>> {
        if self.next_part_offset < self.replay_offset {
            Some(self.encode_parts(index, target_bytes))
        } else if self.next_shard < index.shards.len() {
            Some(self.encode_keys(index, target_bytes))
        } else {
            self.encode_ttls(index, target_bytes)
        }
    }

    fn encode_parts(&mut self, index: &KeyIndex, target_bytes: usize) -> Vec<u8> {
        let from = std::mem::replace(&mut self.next_part_offset, self.replay_offset);
        let mut chunk = vec![PARTS_CHUNK];
        let parts = index.log_part_index.sealed_parts_from(from);
        for (start, part) in parts.take_while(|(start, _)| *start < self.replay_offset) {
            if start > from && chunk.len() >= target_bytes {
                self.next_part_offset = start;
                break;
            }
            // The part at `from` may have been merged into one that is already encoded.
            chunk.put_i64(start.max(from).0);
            chunk.put_u64(part.record_bytes);
            part.key_summary.write_to(&mut chunk);
            let ranks = part.live_offsets.iter().zip(&part.stem_ranks);
            let ranks = Vec::from_iter(ranks.filter_map(|(offset, rank)| {
                Some((u16::try_from(offset.0 - start.max(from).0).ok()?, *rank))
            }));
            chunk.put_u16(u16::try_from(ranks.len()).expect("a part with ranks is small"));
            for (distance, rank) in ranks {
                chunk.put_u16(distance);
                chunk.put_u8(rank);
            }
        }
        chunk
    }

    fn encode_keys(&mut self, index: &KeyIndex, target_bytes: usize) -> Vec<u8> {
        let mut chunk = vec![KEYS_CHUNK];
        let mut visited_bytes = 0;
        while visited_bytes < target_bytes
            && let Some(shard) = index.shards.get(self.next_shard)
        {
            self.next_shard += 1;
            visited_bytes += shard.len() * size_of::<(u128, Offset)>();
            for (key, offset) in shard {
                if *offset < self.replay_offset {
                    chunk.put_u64(key.0);
                    chunk.put_u64(key.1);
                    chunk.put_i64(offset.0);
                }
            }
        }
        chunk
    }

    fn encode_ttls(&mut self, index: &KeyIndex, target_bytes: usize) -> Option<Vec<u8>> {
        let from = std::mem::replace(&mut self.next_ttl_offset, self.replay_offset);
        let mut chunk = vec![TTLS_CHUNK];
        for (offset, value) in index.expiring.values_in(from..self.replay_offset) {
            if chunk.len() > target_bytes {
                self.next_ttl_offset = *offset;
                break;
            }
            chunk.put_i64(offset.0);
            chunk.put_u32(value.ttl_ms);
            chunk.put_u16(u16::try_from(value.key.len()).expect("such a key has up to 32 KiB"));
            chunk.put_slice(&value.key);
        }
        (chunk.len() > 1).then_some(chunk)
    }
}

/// Builds an index from the chunks of an [`IndexEncoder`]. Its methods return `None` if the chunks
/// are malformed.
pub(crate) struct IndexDecoder {
    index: KeyIndex,
    /// The parts with their first offsets, ascending.
    parts: Vec<(Offset, LogPart)>,
}

impl IndexDecoder {
    /// Starts to decode an index whose save began at `replay_offset` and ended at `end_offset`.
    pub(crate) fn new(replay_offset: Offset, end_offset: Offset) -> Self {
        let mut index = KeyIndex::new(replay_offset);
        index.log_part_index.start_part(replay_offset);
        // The keys that the save left out cannot be brought back by an undo.
        index.undo_log_start_offset = end_offset;
        Self {
            index,
            parts: Vec::new(),
        }
    }

    pub(crate) fn add_chunk(&mut self, mut chunk: &[u8]) -> Option<()> {
        let kind = chunk.try_get_u8().ok()?;
        while !chunk.is_empty() {
            match kind {
                PARTS_WITHOUT_RANKS_CHUNK => self.add_part(&mut chunk)?,
                PARTS_CHUNK => self
                    .add_part(&mut chunk)
                    .and_then(|()| self.add_ranks(&mut chunk))?,
                KEYS_CHUNK => self.add_key(&mut chunk)?,
                TTLS_CHUNK => self.add_ttl(&mut chunk)?,
                _ => return None,
            }
        }
        Some(())
    }

    fn add_part(&mut self, input: &mut &[u8]) -> Option<()> {
        let start = Offset(input.try_get_i64().ok()?);
        let part = LogPart {
            live_offsets: Vec::new(),
            stem_ranks: Vec::new(),
            record_bytes: input.try_get_u64().ok()?,
            key_summary: KeyPrefixSummary::read_from(input)?,
        };
        let is_next = self.parts.last().is_none_or(|(last, _)| *last < start);
        is_next.then(|| self.parts.push((start, part)))
    }

    /// Gives the last part the ranks of the values that were live when it was saved.
    fn add_ranks(&mut self, input: &mut &[u8]) -> Option<()> {
        let (start, part) = self.parts.last_mut()?;
        for _ in 0..input.try_get_u16().ok()? {
            let offset = start.0.checked_add(input.try_get_u16().ok()?.into())?;
            part.live_offsets.push(Offset(offset));
            part.stem_ranks.push(input.try_get_u8().ok()?);
        }
        Some(())
    }

    fn add_key(&mut self, input: &mut &[u8]) -> Option<()> {
        let key = (input.try_get_u64().ok()?, input.try_get_u64().ok()?);
        let offset = Offset(input.try_get_i64().ok()?);
        let is_new = self.index.set(key, Some(offset)).is_none();
        (is_new && offset < self.index.indexed_end_offset).then_some(())
    }

    fn add_ttl(&mut self, input: &mut &[u8]) -> Option<()> {
        let offset = Offset(input.try_get_i64().ok()?);
        let ttl_ms = input.try_get_u32().ok()?;
        let length = usize::from(input.try_get_u16().ok()?);
        let value = ExpiringValue::new(input.split_off(..length)?, ttl_ms);
        let is_new = !self.index.expiring.contains(offset);
        is_new.then(|| self.index.expiring.insert(offset, value))
    }

    /// Gives each part the offsets of its live values, and returns the index.
    pub(crate) fn finish(mut self) -> Option<KeyIndex> {
        let mut offsets = Vec::with_capacity(self.index.key_count);
        let entries = self.index.shards.iter().flatten();
        offsets.extend(entries.map(|(_, offset)| *offset));
        offsets.sort_unstable();
        let mut unassigned = &offsets[..];
        for (start, mut part) in self.parts.into_iter().rev() {
            let (earlier, own) =
                unassigned.split_at(unassigned.partition_point(|offset| *offset < start));
            unassigned = earlier;
            if !own.is_empty() {
                let rank =
                    |offset| Some(part.stem_ranks[part.live_offsets.binary_search(offset).ok()?]);
                let ranks: Option<Vec<u8>> = own.iter().map(rank).collect();
                part.stem_ranks = ranks.unwrap_or_default();
                part.stem_ranks.shrink_to_fit();
                part.live_offsets = own.to_vec();
                self.index.log_part_index.add_saved_part(start, part);
            }
        }
        self.index.log_part_index.enforce_memory_budget();
        unassigned.is_empty().then_some(self.index)
    }
}
