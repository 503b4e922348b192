//! The buckets of etcd's database, with their keys and values. Numbers are big-endian.

use crate::api::schema::messages;

pub const ALARM_BUCKET: &str = "alarm";
pub const AUTH_BUCKET: &str = "auth";
pub const ROLES_BUCKET: &str = "authRoles";
pub const USERS_BUCKET: &str = "authUsers";
pub const CLUSTER_BUCKET: &str = "cluster";
/// The bbolt bucket that stores every version of every key, indexed by [`encode_revision_key`].
pub const KEY_BUCKET: &str = "key";
pub const LEASE_BUCKET: &str = "lease";
pub const MEMBERS_BUCKET: &str = "members";
pub const REMOVED_MEMBERS_BUCKET: &str = "members_removed";
pub const META_BUCKET: &str = "meta";
/// The bbolt bucket for Quorate's own metadata, which etcd ignores but preserves.
pub const QUORATE_BUCKET: &str = "quorate";

// The keys of `AUTH_BUCKET`.
pub const AUTH_ENABLED_KEY: &[u8] = b"authEnabled";
pub const AUTH_REVISION_KEY: &[u8] = b"authRevision";

// The keys of `META_BUCKET`. Only etcd writes the first two.
pub const CONSISTENT_INDEX_KEY: &[u8] = b"consistent_index";
pub const TERM_KEY: &[u8] = b"term";
pub const FINISHED_COMPACT_KEY: &[u8] = b"finishedCompactRev";
pub const SCHEDULED_COMPACT_KEY: &[u8] = b"scheduledCompactRev";

/// The key under which Quorate's metadata is stored in the `quorate` bucket.
pub const QUORATE_METADATA_KEY: &[u8] = b"facts";

/// The suffix of a revision key that marks a deletion.
pub const TOMBSTONE_SUFFIX: u8 = b't';

messages! {
    StoredLease { 1 id: int64, 2 ttl: int64 }
    /// Quorate-specific backup metadata that etcd's buckets cannot hold.
    Facts {
        1 cluster_id: uint64, 2 earlier_terms: uint64, 3 bump: one(int64), 4 history_from: int64
    }
}

/// Encodes the bbolt key of a key version. `step` is etcd's sub-revision: the index of the write
/// within its revision.
pub fn encode_revision_key(revision: i64, step: u64) -> Vec<u8> {
    [&revision.to_be_bytes()[..], b"_", &step.to_be_bytes()].concat()
}

/// Decodes the bbolt key of a key version into its revision and whether it marks a deletion.
pub fn decode_revision_key(key: &[u8]) -> Option<(i64, bool)> {
    let (revision, rest) = key.split_first_chunk()?;
    let is_delete = match rest.strip_prefix(b"_")?.get(8..)? {
        [] => false,
        [TOMBSTONE_SUFFIX] => true,
        _ => return None,
    };
    Some((i64::from_be_bytes(*revision), is_delete))
}
