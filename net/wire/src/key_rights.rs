//! The keys that a user may read and write, if ACLs for key prefixes confine that user.
//!
//! Access control computes these sets once for a connection. A lookup is a binary search, so its
//! cost hardly depends on the number of rules.

use crate::codec::field::{Field, WireFormat};
use crate::{DecodeError, EncodeError, Reader, Writer};
use std::sync::Arc;

/// Sorted prefixes, none of which begins with another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Prefixes(Vec<Box<[u8]>>);

impl Prefixes {
    fn new<'a>(prefixes: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut sorted = Vec::from_iter(prefixes);
        sorted.sort_unstable();
        sorted.dedup_by(|later, earlier| later.starts_with(earlier));
        Self(sorted.into_iter().map(Box::from).collect())
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|prefix| &**prefix)
    }

    /// Returns whether `key` begins with one of the prefixes.
    fn covers(&self, key: &[u8]) -> bool {
        let after = self.0.partition_point(|prefix| **prefix <= *key);
        after > 0 && key.starts_with(&self.0[after - 1])
    }

    /// Returns whether one of the prefixes begins with `start`.
    fn has_prefix_under(&self, start: &[u8]) -> bool {
        let first = self.0.partition_point(|prefix| **prefix < *start);
        (self.0.get(first)).is_some_and(|prefix| prefix.starts_with(start))
    }
}

/// The keys that begin with an allowed prefix, and with no denied one. The default is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySet {
    allowed: Prefixes,
    denied: Prefixes,
}

impl KeySet {
    /// Creates a set. The empty prefix stands for all keys.
    pub fn new<'a>(
        allowed: impl IntoIterator<Item = &'a [u8]>,
        denied: impl IntoIterator<Item = &'a [u8]>,
    ) -> Self {
        let denied = Prefixes::new(denied);
        let allowed = allowed.into_iter().filter(|prefix| !denied.covers(prefix));
        Self {
            allowed: Prefixes::new(allowed),
            denied,
        }
    }

    /// Returns the set of all keys.
    #[must_use]
    pub fn all() -> Self {
        Self::new([&b""[..]], [])
    }

    /// Returns the keys that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let own = self.allowed.iter().filter(|it| other.allowed.covers(it));
        let others = other.allowed.iter().filter(|it| self.allowed.covers(it));
        Self::new(
            own.chain(others),
            self.denied.iter().chain(other.denied.iter()),
        )
    }

    /// Returns whether the set has no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.allowed.0.is_empty()
    }

    /// Returns whether the set has every key.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.contains_prefix(b"")
    }

    /// Returns whether the set has `key`.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.allowed.covers(key) && !self.denied.covers(key)
    }

    /// Returns whether the set has every key that begins with `prefix`.
    #[must_use]
    pub fn contains_prefix(&self, prefix: &[u8]) -> bool {
        self.contains(prefix) && !self.denied.has_prefix_under(prefix)
    }
}

/// The rights of a user who may read or write some keys, but not all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRights {
    /// The user, as `User:NAME`.
    pub principal: String,
    /// The keys that the user may get, list and watch.
    pub readable: KeySet,
    /// The keys that the user may write, delete and renew.
    pub writable: KeySet,
}

/// The listener attaches rights to a request. They are in no version, and so are never encoded.
impl Field for Option<Arc<KeyRights>> {
    fn encoded_size_min(_: WireFormat) -> usize {
        0
    }

    fn read_into(
        &mut self,
        _: &mut Reader<'_>,
        _: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        unreachable!("{at} is in no version")
    }

    fn write(&self, _: &mut Writer, _: WireFormat, at: &'static str) -> Result<(), EncodeError> {
        unreachable!("{at} is in no version")
    }
}

#[cfg(test)]
impl crate::tests::sample::Sample for Option<Arc<KeyRights>> {
    fn sample(_: &mut crate::tests::sample::Source<'_>, _: WireFormat) -> Self {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// The allowed and the denied prefixes, over the letters 0 and 1.
    type Rules = (Vec<Vec<u8>>, Vec<Vec<u8>>);

    fn rules() -> impl Strategy<Value = Rules> {
        let prefixes = |count| vec(vec(0..2_u8, 0..4), 0..count);
        (prefixes(5), prefixes(3))
    }

    fn key_set((allowed, denied): &Rules) -> KeySet {
        KeySet::new(
            allowed.iter().map(Vec::as_slice),
            denied.iter().map(Vec::as_slice),
        )
    }

    fn model_contains((allowed, denied): &Rules, key: &[u8]) -> bool {
        let matches = |prefix: &Vec<u8>| key.starts_with(prefix);
        allowed.iter().any(matches) && !denied.iter().any(matches)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn intersection_has_the_keys_and_prefixes_of_a_model(one in rules(), other in rules()) {
            let both = key_set(&one).intersection(&key_set(&other));
            let keys: Vec<Vec<u8>> = (0..5)
                .flat_map(|length| (0..1_u8 << length).map(move |bits| (length, bits)))
                .map(|(length, bits)| (0..length).map(|at| bits >> at & 1).collect())
                .collect();
            let has = |key: &Vec<u8>| model_contains(&one, key) && model_contains(&other, key);
            for key in &keys {
                prop_assert_eq!(both.contains(key), has(key));
                let mut longer = keys.iter().filter(|longer| longer.starts_with(key));
                prop_assert_eq!(both.contains_prefix(key), longer.all(has));
            }
            prop_assert_eq!(both.is_empty(), !keys.iter().any(has));
        }
    }
}
