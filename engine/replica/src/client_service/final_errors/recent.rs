//! A bounded map that drops its oldest entries.

use std::collections::HashMap;
use std::hash::Hash;

/// Minimum number of insertions that an entry survives. The map holds at most twice this many.
const RETAINED_ENTRIES_MIN: usize = 16_384;

/// A bounded map that keeps the most recently inserted entries.
pub(super) struct RecentEntriesMap<K, V> {
    newer_entries: HashMap<K, V>,
    older_entries: HashMap<K, V>,
}

impl<K, V> Default for RecentEntriesMap<K, V> {
    fn default() -> Self {
        Self {
            newer_entries: HashMap::new(),
            older_entries: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash, V> RecentEntriesMap<K, V> {
    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.newer_entries
            .get_mut(key)
            .or_else(|| self.older_entries.get_mut(key))
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        self.remove(&key);
        if self.newer_entries.len() == RETAINED_ENTRIES_MIN {
            self.older_entries = std::mem::take(&mut self.newer_entries);
        }
        self.newer_entries.insert(key, value);
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.newer_entries.remove(key);
        self.older_entries.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_map_drops_the_oldest_entries_and_keeps_the_newest() {
        let mut map = RecentEntriesMap::default();
        let count = 4 * RETAINED_ENTRIES_MIN + 1;
        for key in 0..count {
            map.insert(key, ());
            assert!(map.newer_entries.len() + map.older_entries.len() <= 2 * RETAINED_ENTRIES_MIN);
        }
        assert!(map.get_mut(&0).is_none());
        assert!((count - RETAINED_ENTRIES_MIN..count).all(|key| map.get_mut(&key).is_some()));
    }
}
