//! Caches the remaining key count of paginated Range requests, so that each page need not count the
//! rest of the range again.

use crate::api::interval::KeyRange;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

const CACHED_COUNTS_MAX: usize = 256;
const KEY_BYTES_MAX: usize = 16 << 10;

/// A cached count of the live keys between `key` and `range_end` at `revision`.
pub struct CachedCount {
    revision: i64,
    pub key: Vec<u8>,
    range_end: Vec<u8>,
    pub count: usize,
}

/// A cache of range counts, shared by all clones of a store. Sharing is safe because the counts
/// refer to past revisions, which are immutable.
#[derive(Clone, Default)]
pub struct CountCache(Arc<Mutex<VecDeque<CachedCount>>>);

impl CountCache {
    /// Removes and returns the cached count at `revision` for the smallest range that contains
    /// `keys` and has the same end.
    pub fn take(&self, keys: KeyRange<'_>, revision: i64) -> Option<CachedCount> {
        let mut all = self.0.lock();
        let fitting = all.iter().enumerate().filter(|(_, one)| {
            one.revision == revision && one.range_end == keys.1 && *one.key <= *keys.0
        });
        let (at, _) = fitting.max_by_key(|(_, one)| &one.key)?;
        all.remove(at)
    }

    pub fn add(&self, keys: KeyRange<'_>, revision: i64, count: usize) {
        if keys.0.len() + keys.1.len() <= KEY_BYTES_MAX {
            self.reinsert(CachedCount {
                revision,
                key: keys.0.to_vec(),
                range_end: keys.1.to_vec(),
                count,
            });
        }
    }

    pub fn reinsert(&self, bookmark: CachedCount) {
        let mut all = self.0.lock();
        all.truncate(CACHED_COUNTS_MAX - 1);
        all.push_front(bookmark);
    }
}
