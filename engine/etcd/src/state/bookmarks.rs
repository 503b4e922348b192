//! Remembers how many keys were left of a list, so that its next page need not count them again.

use crate::api::interval::Interval;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

const BOOKMARKS_MAX: usize = 256;
const KEY_BYTES_MAX: usize = 16 << 10;

/// `count` keys were live from `key` to `end` at `revision`.
pub struct Bookmark {
    revision: i64,
    pub key: Vec<u8>,
    end: Vec<u8>,
    pub count: usize,
}

/// All views of a store share them. They are about past revisions, which no view can change.
#[derive(Clone, Default)]
pub struct Bookmarks(Arc<Mutex<VecDeque<Bookmark>>>);

impl Bookmarks {
    /// The nearest one whose interval contains `keys`, and ends with it.
    pub fn take(&self, keys: Interval<'_>, revision: i64) -> Option<Bookmark> {
        let mut all = self.0.lock();
        let fitting = all.iter().enumerate().filter(|(_, one)| {
            one.revision == revision && one.end == keys.1 && *one.key <= *keys.0
        });
        let (at, _) = fitting.max_by_key(|(_, one)| &one.key)?;
        all.remove(at)
    }

    pub fn add(&self, keys: Interval<'_>, revision: i64, count: usize) {
        if keys.0.len() + keys.1.len() <= KEY_BYTES_MAX {
            self.put_back(Bookmark {
                revision,
                key: keys.0.to_vec(),
                end: keys.1.to_vec(),
                count,
            });
        }
    }

    pub fn put_back(&self, bookmark: Bookmark) {
        let mut all = self.0.lock();
        all.truncate(BOOKMARKS_MAX - 1);
        all.push_front(bookmark);
    }
}
