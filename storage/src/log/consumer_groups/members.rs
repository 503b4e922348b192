//! The members of each consumer group, as the log says them up to some offset.

use bytes::Bytes;
use quorate_format::{put_group_members, take_group_members};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Stored bytes of a group besides its name and its members.
const ENTRY_BYTES: usize = 6;

/// The members of all consumer groups. Copies share their memory until one changes.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMembers {
    groups: Arc<BTreeMap<String, Bytes>>,
    bytes: usize,
}

fn stored_bytes(group: &str, members: &[u8]) -> usize {
    match members.len() {
        0 => 0,
        length => ENTRY_BYTES + group.len() + length,
    }
}

impl GroupMembers {
    /// The space for all groups: what producers and offsets leave of a snapshot's first batch.
    pub const BYTES_MAX: usize = 768 << 10;

    /// The members of `group`; empty if it has none.
    #[must_use]
    pub fn get(&self, group: &str) -> &[u8] {
        self.groups.get(group).map_or(&[], |members| members)
    }

    /// All groups with members, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.groups.iter()
    }

    /// The space that they take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The space that they would take with these members of `group`.
    #[must_use]
    pub fn bytes_with(&self, group: &str, members: &[u8]) -> usize {
        self.bytes - stored_bytes(group, self.get(group)) + stored_bytes(group, members)
    }

    /// Sets the members of `group`.
    pub fn set(&mut self, group: String, members: &[u8]) {
        self.bytes = self.bytes_with(&group, members);
        let groups = Arc::make_mut(&mut self.groups);
        match members.is_empty() {
            true => groups.remove(&group),
            false => groups.insert(group, Bytes::copy_from_slice(members)),
        };
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for (group, members) in self.iter() {
            put_group_members(out, group, members);
        }
    }

    pub(crate) fn decode(mut rest: &[u8]) -> Option<Self> {
        let mut all = Self::default();
        while !rest.is_empty() {
            let (group, members) = take_group_members(&mut rest)?;
            all.set(group, members);
        }
        Some(all)
    }
}
