//! A bounded map that drops its oldest entries.

use std::collections::HashMap;
use std::hash::Hash;

/// Minimum number of insertions that an entry survives. The map holds at most twice this many.
const RETAINED_ENTRIES_MIN: usize = 16_384;

/// A bounded map that keeps the most recently inserted entries.
pub(super) struct Recent<K, V> {
    newer: HashMap<K, V>,
    older: HashMap<K, V>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self {
            newer: HashMap::new(),
            older: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash, V> Recent<K, V> {
    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.newer.get_mut(key).or_else(|| self.older.get_mut(key))
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        self.remove(&key);
        if self.newer.len() == RETAINED_ENTRIES_MIN {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key, value);
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.newer.remove(key);
        self.older.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_map_drops_the_oldest_entries_and_keeps_the_newest() {
        let mut map = Recent::default();
        let count = 4 * RETAINED_ENTRIES_MIN + 1;
        for key in 0..count {
            map.insert(key, ());
            assert!(map.newer.len() + map.older.len() <= 2 * RETAINED_ENTRIES_MIN);
        }
        assert!(map.get_mut(&0).is_none());
        assert!((count - RETAINED_ENTRIES_MIN..count).all(|key| map.get_mut(&key).is_some()));
    }
}
