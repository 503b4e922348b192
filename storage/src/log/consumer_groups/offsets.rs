//! Committed consumer group offsets derived from the log.
//!
//! Offsets are control records, so they are as durable as other records, and snapshots and backups
//! include them. A separate log, as in Kafka, would need its own replication and fsyncs.

use quorate_format::{CommittedOffset, decode_group_offset, encode_group_offset};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The encoding overhead per group, excluding its name and metadata.
const ENTRY_OVERHEAD_BYTES: usize = 25;

/// The committed offsets of all consumer groups. Copies share their memory until one changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupOffsets {
    groups: Arc<BTreeMap<String, CommittedOffset>>,
    encoded_bytes: usize,
}

fn encoded_entry_bytes(group: &str, offset: Option<&CommittedOffset>) -> usize {
    offset.map_or(0, |offset| {
        ENTRY_OVERHEAD_BYTES + group.len() + offset.metadata.len()
    })
}

impl GroupOffsets {
    /// The maximum encoded size of all committed offsets. They must fit in a snapshot's first
    /// batch, together with producer state.
    pub const BYTES_MAX: usize = 1 << 20;

    /// Returns the committed offset of `group`.
    #[must_use]
    pub fn get(&self, group: &str) -> Option<&CommittedOffset> {
        self.groups.get(group)
    }

    /// Returns all groups, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &CommittedOffset)> {
        self.groups.iter()
    }

    /// Returns the encoded size of all offsets.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// Returns the encoded size of the offsets that `is_counted` selects.
    pub fn encoded_bytes_of(&self, is_counted: impl Fn(&str, &CommittedOffset) -> bool) -> usize {
        let counted = self
            .iter()
            .filter(|(name, offset)| is_counted(name, offset));
        counted
            .map(|(name, offset)| encoded_entry_bytes(name, Some(offset)))
            .sum()
    }

    /// Returns whether all groups stay within [`Self::BYTES_MAX`] if `group` commits `offset`.
    #[must_use]
    pub fn fits(&self, group: &str, offset: &CommittedOffset) -> bool {
        self.encoded_bytes_after_update(group, Some(offset)) <= Self::BYTES_MAX
    }

    fn encoded_bytes_after_update(&self, group: &str, offset: Option<&CommittedOffset>) -> usize {
        self.encoded_bytes - encoded_entry_bytes(group, self.get(group))
            + encoded_entry_bytes(group, offset)
    }

    /// Sets or deletes the offset of `group`.
    pub fn set(&mut self, group: String, offset: Option<CommittedOffset>) {
        self.encoded_bytes = self.encoded_bytes_after_update(&group, offset.as_ref());
        let groups = Arc::make_mut(&mut self.groups);
        match offset {
            Some(offset) => groups.insert(group, offset),
            None => groups.remove(&group),
        };
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for (group, offset) in self.iter() {
            encode_group_offset(out, group, Some(offset));
        }
    }

    pub(crate) fn decode(mut rest: &[u8]) -> Option<Self> {
        let mut offsets = Self::default();
        while !rest.is_empty() {
            let (group, offset) = decode_group_offset(&mut rest)?;
            offsets.set(group, Some(offset?));
        }
        Some(offsets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Epoch, Offset};

    #[test]
    fn repeated_offset_commits_store_one_entry_per_group() {
        let mut offsets = GroupOffsets::default();
        for number in 0..1000 {
            let offset = CommittedOffset {
                offset: Offset(number),
                epoch: Epoch(2),
                time_ms: 7,
                metadata: "ü".into(),
            };
            offsets.set(format!("g{}", number % 3), Some(offset));
        }
        offsets.set("g1".into(), None);
        let mut stored = Vec::new();
        offsets.encode(&mut stored);
        assert_eq!((stored.len(), offsets.encoded_bytes), (58, 58));
        assert_eq!(offsets.get("g0").unwrap().offset, Offset(999));
        assert_eq!(GroupOffsets::decode(&stored), Some(offsets));
        assert_eq!(GroupOffsets::decode(&stored[..57]), None);
    }
}
