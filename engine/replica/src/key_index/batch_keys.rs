//! Extracts the hashed keys, the TTLs and the conditions of a batch, for use with the key index.

use quorate_format::{
    BatchError, BatchHeader, Condition, WRITER_CHECKS_HEADER, is_misspelt_header, keyed_records,
};
use siphasher::sip128::SipHasher13;
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;

/// Maximum number of keys and conditions per request, which bounds the time that the raft loop
/// needs to check them.
pub(crate) const KEYS_AND_CONDITIONS_MAX: usize = 262_144;

/// The number of keys that one iteration of the raft loop hashes or indexes. A batch with more is
/// large.
pub(crate) const KEYS_PER_STEP: usize = 16_384;

/// The bytes of long keys that count as one key. Compression could otherwise multiply their memory.
const BYTES_PER_COUNTED_KEY: usize = 64;

/// The number of leading bytes of a key by which a list can skip parts of the log.
const KEY_PREFIX_BYTES_MAX: usize = 512;

/// The memory that a reused [`BatchKeys`] may keep between batches.
const RETAINED_BYTES_MAX: usize = 1 << 20;

/// A 128-bit hash of a key. Among a billion keys, the chance of a collision is below 10^-20.
pub(crate) type KeyHash = (u64, u64);

/// Hashes keys with a random secret, so that clients cannot craft collisions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyHasher(pub u64, pub u64);

impl Default for KeyHasher {
    fn default() -> Self {
        let random = RandomState::new();
        Self(random.hash_one(0), random.hash_one(1))
    }
}

impl KeyHasher {
    pub(crate) fn hash(self, key: &[u8]) -> KeyHash {
        SipHasher13::new_with_keys(self.0, self.1)
            .hash(key)
            .as_u64()
    }
}

/// A write or deletion of a key by one record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyChange {
    pub key: KeyHash,
    /// The record's offset relative to the start of its batch.
    pub offset_delta: u32,
    pub has_value: bool,
    pub ttl_ms: Option<NonZeroU32>,
    /// The place of the key's leading bytes in [`BatchKeys::key_prefixes`].
    key_prefix_start: u32,
    key_prefix_length: u16,
}

/// The key changes and conditions of one batch, both in record order.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchKeys {
    pub key_changes: Vec<KeyChange>,
    /// The batch's conditions, each with the relative offset of its record.
    pub conditions: Vec<(u32, Condition<KeyHash>)>,
    /// The relative offset of the first record with a misspelt condition or TTL.
    pub misspelt_header_record: Option<u32>,
    /// Whether a record has a condition that a retry of the batch could fail, and lacks
    /// [`WRITER_CHECKS_HEADER`].
    pub needs_idempotence: bool,
    /// Whether a value has a TTL.
    pub has_ttls: bool,
    /// The leading bytes of each key, or all of them if the key has a TTL. A whole key ends with an
    /// added zero, so that it does not stand for all longer keys.
    key_prefixes: Vec<u8>,
    /// The average size of a record, with its share of the batch header.
    pub average_record_bytes: u64,
}

impl BatchKeys {
    /// Returns how much the batch counts against [`KEYS_AND_CONDITIONS_MAX`].
    pub(crate) fn len(&self) -> usize {
        let key_bytes = self.key_prefixes.len() - self.key_changes.len();
        (self.key_changes.len() + self.conditions.len()).max(key_bytes / BYTES_PER_COUNTED_KEY)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.key_prefixes.capacity()
            + self.key_changes.capacity() * size_of::<KeyChange>()
            + self.conditions.capacity() * size_of::<(u32, Condition<KeyHash>)>()
    }

    /// Frees the memory that an unusually large batch has left behind.
    #[inline]
    pub(crate) fn release_excess_memory(&mut self) {
        if self.memory_bytes() > RETAINED_BYTES_MAX {
            *self = Self::default();
        }
    }

    pub(crate) fn key_prefix(&self, change: &KeyChange) -> &[u8] {
        let length = usize::from(change.key_prefix_length).min(KEY_PREFIX_BYTES_MAX);
        &self.key_prefixes[change.key_prefix_start as usize..][..length]
    }

    /// Returns the whole key of a change that has a TTL.
    pub(crate) fn expiring_key(&self, change: &KeyChange) -> &[u8] {
        let length = usize::from(change.key_prefix_length) - 1;
        &self.key_prefixes[change.key_prefix_start as usize..][..length]
    }

    pub(crate) fn push(
        &mut self,
        hasher: KeyHasher,
        key: &[u8],
        offset_delta: u32,
        has_value: bool,
        ttl_ms: Option<u32>,
    ) {
        let ttl_ms = ttl_ms.filter(|_| has_value).and_then(NonZeroU32::new);
        self.has_ttls |= ttl_ms.is_some();
        let key_prefix_start = self.key_prefixes.len();
        if let Some(leading) = key.get(..KEY_PREFIX_BYTES_MAX).filter(|_| ttl_ms.is_none()) {
            self.key_prefixes.extend_from_slice(leading);
        } else {
            self.key_prefixes.extend_from_slice(key);
            self.key_prefixes.push(0);
        }
        self.key_changes.push(KeyChange {
            key: hasher.hash(key),
            offset_delta,
            has_value,
            ttl_ms,
            key_prefix_start: u32::try_from(key_prefix_start).expect("a batch is smaller"),
            key_prefix_length: (self.key_prefixes.len() - key_prefix_start) as u16,
        });
    }

    /// Replaces the contents with the keys and conditions in the decompressed records `plain`.
    ///
    /// Pass a `limit` on their number for a produced batch. Pass `None` for a batch that is already
    /// in the log, whose conditions and malformed TTLs are then ignored.
    pub(crate) fn parse_records(
        &mut self,
        hasher: KeyHasher,
        header: &BatchHeader,
        plain: &[u8],
        limit: Option<usize>,
    ) -> Result<(), BatchError> {
        self.key_changes.clear();
        self.conditions.clear();
        self.misspelt_header_record = None;
        self.needs_idempotence = false;
        self.has_ttls = false;
        self.key_prefixes.clear();
        let count = u64::from(header.count.unsigned_abs().max(1));
        self.average_record_bytes = (header.size as u64).div_ceil(count);
        for found in keyed_records(header, plain) {
            let found = found?;
            let record = (found.offset.0 - header.base_offset.0) as u32;
            let ttl_ms = found.ttl_ms();
            if let Some(key) = found.key {
                self.push(hasher, key, record, found.has_value, ttl_ms.unwrap_or(None));
            }
            let Some(limit) = limit else { continue };
            let invalid = |fault| BatchError::Record {
                index: record.cast_signed(),
                fault,
            };
            ttl_ms.map_err(invalid)?;
            let (mut does_writer_check, mut depends_on_log) = (false, false);
            let parse = |(name, value)| {
                if is_misspelt_header(name) {
                    self.misspelt_header_record.get_or_insert(record);
                }
                does_writer_check |= name == WRITER_CHECKS_HEADER.as_bytes();
                Condition::parse(name, value, |key| hasher.hash(key))
            };
            for condition in found.headers().filter_map(parse).take(limit + 1) {
                let condition = condition.map_err(invalid)?;
                if found.key.is_none()
                    && matches!(condition, Condition::Offset(_) | Condition::Absent)
                {
                    return Err(invalid("it has a condition on its key, but no key"));
                }
                depends_on_log |= !matches!(condition, Condition::Part { .. });
                self.conditions.push((record, condition));
            }
            self.needs_idempotence |= depends_on_log && !does_writer_check;
            if self.len() > limit {
                return Err(invalid(
                    "the batch has more than 262,144 keys and conditions, or more than 16 MiB of \
                     keys. Send smaller batches",
                ));
            }
        }
        Ok(())
    }
}
