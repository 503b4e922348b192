//! Consumer group membership derived from the log.

use bytes::Bytes;
use quorate_format::{decode_group_members, encode_group_members};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The encoding overhead per group, excluding its name and members.
const ENTRY_OVERHEAD_BYTES: usize = 6;

/// The members of all consumer groups. Copies share their memory until one changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMembers {
    groups: Arc<BTreeMap<String, Bytes>>,
    encoded_bytes: usize,
}

fn encoded_entry_bytes(group: &str, members: &[u8]) -> usize {
    match members.len() {
        0 => 0,
        length => ENTRY_OVERHEAD_BYTES + group.len() + length,
    }
}

impl GroupMembers {
    /// The maximum encoded size of all groups' members. They must fit in a snapshot's first batch,
    /// together with producer state and committed offsets.
    pub const ENCODED_BYTES_MAX: usize = 768 << 10;

    /// Returns the encoded members of `group`, or an empty slice.
    #[must_use]
    pub fn get(&self, group: &str) -> &[u8] {
        self.groups.get(group).map_or(&[], |members| members)
    }

    /// Returns all groups with members, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.groups.iter()
    }

    /// Returns the encoded size of all groups.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// Returns what the total encoded size would be if `group` had `members`.
    #[must_use]
    pub fn encoded_bytes_after_update(&self, group: &str, members: &[u8]) -> usize {
        self.encoded_bytes - encoded_entry_bytes(group, self.get(group))
            + encoded_entry_bytes(group, members)
    }

    /// Sets the members of `group`.
    pub fn set(&mut self, group: String, members: &[u8]) {
        self.encoded_bytes = self.encoded_bytes_after_update(&group, members);
        let groups = Arc::make_mut(&mut self.groups);
        if members.is_empty() {
            groups.remove(&group);
        } else {
            groups.insert(group, Bytes::copy_from_slice(members));
        };
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for (group, members) in self.iter() {
            encode_group_members(out, group, members);
        }
    }

    pub(crate) fn decode(mut rest: &[u8]) -> Option<Self> {
        let mut all = Self::default();
        while !rest.is_empty() {
            let (group, members) = decode_group_members(&mut rest)?;
            all.set(group, members);
        }
        Some(all)
    }
}
