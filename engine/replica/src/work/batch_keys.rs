//! The keys and the conditions of one batch, in the form that the index of the keys takes.

use quorate_format::{BatchError, BatchHeader, Condition, is_misspelt_condition, keyed_records};
use siphasher::sip128::SipHasher13;
use std::hash::{BuildHasher, RandomState};

/// Keys and conditions in one request, at most. The raft loop takes each of them into its index.
pub(crate) const ENTRIES_MAX: usize = 262_144;

/// Stands for a key. Among a billion keys, two share a hash with a chance below 1 in 10^20.
pub(crate) type KeyHash = (u64, u64);

/// Hashes keys with a secret of this process, so that no client can choose keys that collide.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyHasher(u64, u64);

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

/// A record with a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyChange {
    pub key: KeyHash,
    /// Its offset in the batch.
    pub record: u32,
    pub has_value: bool,
}

/// Both lists are in the order of the records.
#[derive(Debug, Default)]
pub(crate) struct BatchKeys {
    pub changes: Vec<KeyChange>,
    /// Each with the offset of its record in the batch.
    pub conditions: Vec<(u32, Condition<KeyHash>)>,
    /// The first record with a header that only resembles a condition.
    pub misspelt: Option<u32>,
}

impl BatchKeys {
    pub(crate) fn len(&self) -> usize {
        self.changes.len() + self.conditions.len()
    }

    /// Reads the decompressed records of a batch, in the memory of the batch before. A producer's
    /// batch has a `limit`. A batch of the log has none, and its headers do not count any more.
    pub(crate) fn read(
        &mut self,
        hasher: KeyHasher,
        header: &BatchHeader,
        plain: &[u8],
        limit: Option<usize>,
    ) -> Result<(), BatchError> {
        self.changes.clear();
        self.conditions.clear();
        self.misspelt = None;
        for found in keyed_records(header, plain) {
            let found = found?;
            let record = (found.offset.0 - header.base_offset.0) as u32;
            self.changes.extend(found.key.map(|key| KeyChange {
                key: hasher.hash(key),
                record,
                has_value: found.has_value,
            }));
            let Some(limit) = limit else { continue };
            let invalid = |fault| BatchError::Record {
                index: record.cast_signed(),
                fault,
            };
            let parse = |(name, value)| {
                if is_misspelt_condition(name) {
                    self.misspelt.get_or_insert(record);
                }
                Condition::parse(name, value, |key| hasher.hash(key))
            };
            for condition in found.headers().filter_map(parse).take(limit + 1) {
                let condition = condition.map_err(invalid)?;
                if found.key.is_none()
                    && matches!(condition, Condition::Offset(_) | Condition::Absent)
                {
                    return Err(invalid("it has a condition on its key, but no key"));
                }
                self.conditions.push((record, condition));
            }
            if self.len() > limit {
                return Err(invalid(
                    "the batch has more than 262,144 keys and conditions. Send smaller batches",
                ));
            }
        }
        Ok(())
    }
}
