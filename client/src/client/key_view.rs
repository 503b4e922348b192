//! The state of a followed prefix at one offset.

use crate::clock::BootInstant;
use crate::entries::{Change, Entry, Listing};
use bytes::Bytes;
use quorate_types::Offset;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The time without a response after which a follower counts as cut off. A leader responds twice a
/// second, and an ordinary failover is shorter than this.
const CUT_OFF_AFTER: Duration = Duration::from_secs(3);

/// The keys with a prefix, as the log had them at one offset. [`SharedKeys`](crate::SharedKeys)
/// returns such views. A view never changes, and cloning it is cheap.
#[derive(Clone, Debug)]
pub struct KeyView {
    /// The entries, which an update copies only while an earlier view still has them.
    entries: Arc<BTreeMap<Bytes, Entry>>,
    position: Offset,
    /// When the last response from a leader arrived, here or at the replica that serves the view.
    updated_at: Option<BootInstant>,
}

impl KeyView {
    pub(super) fn new() -> Self {
        Self {
            entries: Arc::default(),
            position: Offset(0),
            updated_at: None,
        }
    }

    /// Returns the entry of `key`, which includes the prefix.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.entries.get(key.as_ref())
    }

    /// Returns all entries, sorted bytewise by key.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries.values()
    }

    /// Returns the offset below which the view has all changes. It has none from there on.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.position
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.updated_at
            .is_none_or(|at| at + CUT_OFF_AFTER <= BootInstant::now())
    }

    /// Returns the changes that turn the view into `listing`, in the order of their offsets.
    pub(super) fn diff_against_listing(&self, listing: Listing) -> Vec<Change> {
        let mut changes = Vec::new();
        for key in self.entries.keys() {
            let listed = listing.entries.binary_search_by(|entry| entry.key.cmp(key));
            if listed.is_err() {
                changes.push(Change {
                    key: key.clone(),
                    value: None,
                    offset: Offset(listing.end.0 - 1),
                    ttl: None,
                    ends_atomic_write: false,
                });
            }
        }
        for entry in listing.entries {
            if self.get(&entry.key) != Some(&entry) {
                changes.push(Change {
                    key: entry.key,
                    value: Some(entry.value),
                    offset: entry.offset,
                    ttl: entry.ttl,
                    ends_atomic_write: false,
                });
            }
        }
        changes.sort_by_key(|change| change.offset);
        if let Some(last) = changes.last_mut() {
            last.ends_atomic_write = true;
        }
        changes
    }

    /// Applies the changes of a response that has led to `position`, from a node that was
    /// `replica_lag` behind the leader.
    pub(super) fn apply(&mut self, changes: &[Change], position: Offset, replica_lag: Duration) {
        for change in changes {
            let entries = Arc::make_mut(&mut self.entries);
            match change.clone().into_entry() {
                Some(entry) => entries.insert(change.key.clone(), entry),
                None => entries.remove(&change.key),
            };
        }
        self.position = position;
        self.updated_at = self.updated_at.max(Some(BootInstant::now() - replica_lag));
    }
}
