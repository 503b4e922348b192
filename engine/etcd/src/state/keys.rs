//! The multi-version (MVCC) key-value store.
//!
//! A B+ tree holds the latest version of each key, which is a tombstone if the key was deleted. The
//! history lists all writes since the last compaction, each with the version that it replaced. A
//! read at a past revision starts in the tree and follows those links backwards. Both structures
//! are copy-on-write, so a clone is a cheap snapshot for another thread.
//!
//! Compaction only advances a marker, and [`MvccStore::free_compacted_changes`] frees the memory
//! later, in small steps. The history keeps cumulative sizes, so the quota is released without
//! waiting for the sweep. Members sweep at different speeds, so no command outcome, size, hash or
//! snapshot byte may depend on the progress of the sweep.

use super::count_cache::CountCache;
use super::entry::{Entry, EntryFields};
use super::history::{Change, History};
pub use super::tree::KeyOrder;
use super::tree::{Tree, WalkAction, WalkItem};
use crate::api::error::{Error, Result};
use crate::api::interval::KeyRange;
use crate::api::messages::KeyValue;
use imbl::OrdSet;
use std::cmp::Ordering;
use std::ops::Range;

/// The number of steps above which the result of counting a key range is cached.
const COUNT_CACHING_THRESHOLD_STEPS: usize = 256;

/// A work limit: the number of keys, subtrees and versions that an operation may still visit.
pub struct WorkBudget(pub usize);

impl WorkBudget {
    pub fn consume(&mut self, count: usize) -> Result<()> {
        self.0
            .checked_sub(count)
            .map(|left| self.0 = left)
            .ok_or(Error::TOO_MANY_OPS)
    }

    /// Returns a work limit that allows a few full scans of `versions` key versions, so that a
    /// small request cannot run for minutes.
    fn for_full_scans(versions: usize) -> Self {
        Self(4 * versions + 1_000_000)
    }
}

/// A wrapper that orders entries by lease ID and then by key.
#[derive(Clone)]
struct LeaseOrderedEntry(Entry);

impl Ord for LeaseOrderedEntry {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.lease(), self.0.key()).cmp(&(other.0.lease(), other.0.key()))
    }
}

impl PartialOrd for LeaseOrderedEntry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for LeaseOrderedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for LeaseOrderedEntry {}

/// Bookkeeping for the data that compaction has discarded and that is freed incrementally.
#[derive(Clone, Default)]
struct CompactionGarbage {
    /// The position of the first retained change in the history. All earlier changes can be freed.
    first_retained_position: u64,
    /// The history positions of the changes at the compaction revision whose previous versions have
    /// yet to be freed.
    unfreed_replaced_positions: Range<u64>,
    /// The cumulative quota size of all versions discarded by compactions.
    discarded_bytes: i64,
}

/// The multi-version key-value store. Each retained version is either the latest of its key or the
/// `old` value of exactly one change in the history.
#[derive(Clone)]
pub struct MvccStore {
    latest_versions: Tree,
    history: History,
    entries_by_lease: OrdSet<LeaseOrderedEntry>,
    compaction_garbage: CompactionGarbage,
    count_cache: CountCache,
    pub revision: i64,
    /// The compaction revision, which is the oldest readable revision, or -1 before the first
    /// compaction.
    pub compact_revision: i64,
    /// The oldest revision from which all watch events are available. After an import this is
    /// `compact_revision + 1`, because the imported revision has no events.
    pub oldest_watchable_revision: i64,
    pub used_quota_bytes: i64,
}

impl Default for MvccStore {
    fn default() -> Self {
        Self::empty_at_revision(1, -1, 0)
    }
}

impl PartialEq for MvccStore {
    fn eq(&self, other: &Self) -> bool {
        let marks = |keys: &Self| {
            (
                keys.revision,
                keys.compact_revision,
                keys.oldest_watchable_revision,
            )
        };
        marks(self) == marks(other) && self.retained_versions().eq(other.retained_versions())
    }
}

impl std::fmt::Debug for MvccStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {} ", self.compact_revision, self.revision)?;
        f.debug_list().entries(self.retained_versions()).finish()
    }
}

impl MvccStore {
    pub fn empty_at_revision(
        revision: i64,
        compact_revision: i64,
        oldest_watchable_revision: i64,
    ) -> Self {
        let (latest_versions, history, entries_by_lease, compaction_garbage, count_cache) =
            Default::default();
        Self {
            latest_versions,
            history,
            entries_by_lease,
            compaction_garbage,
            count_cache,
            revision,
            compact_revision,
            oldest_watchable_revision,
            used_quota_bytes: 0,
        }
    }

    pub fn live_key_count(&self) -> usize {
        self.latest_versions.live_key_count()
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns an upper bound on the number of steps in one full scan of the keys.
    pub fn full_scan_steps(&self) -> usize {
        let Range { start, end } = self.history.position_range();
        self.latest_versions.entry_count() + (end - start) as usize
    }

    /// Returns the work limit for one operation. The limit is inflated while compacted data has yet
    /// to be freed.
    pub fn work_budget(&self) -> WorkBudget {
        WorkBudget::for_full_scans(self.full_scan_steps())
    }

    /// Returns a conservative work limit, which never exceeds what [`Self::work_budget`] will be
    /// once all compacted data is freed.
    pub fn conservative_work_budget(&self) -> WorkBudget {
        match self.unfreed_change_count() {
            0 => self.work_budget(),
            _ => WorkBudget::for_full_scans(self.live_key_count()),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.latest_versions
            .get(key)
            .filter(|entry| entry.is_live())
    }

    /// Returns the latest version of every live key, in key order.
    pub fn live_entries(&self) -> impl Iterator<Item = &Entry> {
        self.latest_versions
            .entries()
            .filter(|entry| entry.is_live())
    }

    /// Resolves the revision of a read, where 0 or less means the current one. Fails if it is
    /// compacted or in the future.
    pub fn resolve_read_revision(&self, revision: i64) -> Result<i64> {
        let revision = if revision > 0 {
            revision
        } else {
            self.revision
        };
        Error::FUTURE.unless(revision <= self.revision)?;
        Error::COMPACTED
            .unless(revision >= self.compact_revision)
            .map(|()| revision)
    }

    /// Panics if `revision` is compacted or in the future. A revision from a request must pass
    /// [`Self::resolve_read_revision`] first.
    fn assert_revision_readable(&self, revision: i64) {
        assert!(
            (self.compact_revision..=self.revision).contains(&revision),
            "revision {revision} is readable"
        );
    }

    /// Traverses a key range with a fallible visitor, stopping at the first error.
    fn walk_range<'a>(
        &'a self,
        keys: KeyRange<'_>,
        order: KeyOrder,
        mut visit: impl FnMut(WalkItem<'a>) -> Result<WalkAction>,
    ) -> Result<()> {
        let mut result = Ok(());
        self.latest_versions.walk(keys, order, |met| {
            visit(met).unwrap_or_else(|error| {
                result = Err(error);
                WalkAction::Stop
            })
        });
        result
    }

    /// Visits the live keys in a range at the current revision, for use by replicated commands.
    ///
    /// Each key and each uncompacted tombstone costs exactly one step. This must be identical on
    /// all members and in all releases.
    pub fn scan_current_revision(
        &self,
        keys: KeyRange<'_>,
        steps: &mut WorkBudget,
        mut visit: impl FnMut(&Entry),
    ) -> Result<()> {
        self.walk_range(keys, KeyOrder::Ascending, |met| {
            match met {
                WalkItem::Group(group)
                    if group.live_key_count == 0
                        && group.last_write_revision < self.compact_revision =>
                {
                    return Ok(WalkAction::Skip);
                }
                WalkItem::Key(entry) if !is_compacted_tombstone(entry, self.compact_revision) => {
                    steps.consume(1)?;
                    entry.is_live().then(|| visit(entry));
                }
                _ => {}
            }
            Ok(WalkAction::Enter)
        })
    }

    /// Visits the keys in a range as of `revision`, until `visit` returns `false`.
    /// The revision must not be compacted.
    pub fn scan(
        &self,
        keys: KeyRange<'_>,
        revision: i64,
        order: KeyOrder,
        steps: &mut WorkBudget,
        mut visit: impl FnMut(&Entry) -> bool,
    ) -> Result<()> {
        self.assert_revision_readable(revision);
        self.walk_range(keys, order, |met| {
            Ok(match met {
                WalkItem::Group(group)
                    if group.live_key_count == 0
                        && group.last_create_or_delete_revision <= revision =>
                {
                    steps.consume(1)?;
                    WalkAction::Skip
                }
                WalkItem::Group(_) => WalkAction::Enter,
                WalkItem::Key(latest) => match self.version_at_revision(latest, revision, steps)? {
                    Some(entry) if !visit(entry) => WalkAction::Stop,
                    _ => WalkAction::Enter,
                },
            })
        })
    }

    /// Counts the keys in a range as of `revision`, which must not be compacted.
    pub fn count(
        &self,
        keys: KeyRange<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<usize> {
        self.assert_revision_readable(revision);
        // Do not cache counts for the current revision, which a running Txn can still change.
        if revision == self.revision || keys.1.is_empty() || !keys.contains_key(keys.0) {
            return self.count_uncached(keys, revision, steps);
        }
        let known = self.count_cache.take(keys, revision);
        let before = steps.0;
        let count = match &known {
            Some(known) if known.key == keys.0 => Ok(known.count),
            Some(known) => (self.count_uncached(KeyRange(&known.key, keys.0), revision, steps))
                .map(|passed| known.count - passed),
            None => self.count_uncached(keys, revision, steps),
        };
        match (&count, known) {
            (Err(_), Some(known)) => self.count_cache.reinsert(known),
            (Ok(count), known)
                if known.is_some() || before - steps.0 > COUNT_CACHING_THRESHOLD_STEPS =>
            {
                self.count_cache.add(keys, revision, *count);
            }
            _ => {}
        }
        count
    }

    /// Counts the keys in a range without using the cache. Descends only into subtrees where keys
    /// were created or deleted after `revision`.
    fn count_uncached(
        &self,
        keys: KeyRange<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<usize> {
        let mut count = 0;
        self.walk_range(keys, KeyOrder::Ascending, |met| {
            steps.consume(1)?;
            count += match met {
                WalkItem::Group(group) if group.last_create_or_delete_revision > revision => {
                    return Ok(WalkAction::Enter);
                }
                WalkItem::Group(group) => group.live_key_count,
                WalkItem::Key(entry) if entry.mod_revision() <= revision => entry.is_live().into(),
                WalkItem::Key(entry) if entry.is_live() && entry.create_revision() <= revision => 1,
                WalkItem::Key(entry) => self
                    .version_at_revision(entry, revision, steps)?
                    .is_some()
                    .into(),
            };
            Ok(WalkAction::Skip)
        })?;
        Ok(count)
    }

    /// Returns the version that `from`'s key had at `revision`, or `None` if the key did not exist
    /// then.
    fn version_at_revision<'a>(
        &'a self,
        from: &'a Entry,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<Option<&'a Entry>> {
        let mut entry = Some(from);
        steps.consume(1)?;
        while let Some(newer) = entry.filter(|entry| entry.mod_revision() > revision) {
            steps.consume(1)?;
            entry = self.history.earlier_key_version(newer, revision);
        }
        Ok(entry.filter(|entry| entry.is_live()))
    }

    /// Returns the history positions of all changes at or after `revision`, which must be at least
    /// `oldest_watchable_revision`.
    pub fn positions_since_revision(&self, revision: i64) -> Range<u64> {
        self.history.position_for_revision(revision)..self.history.position_range().end
    }

    /// Returns the changes to a key range at or after `revision`, which must be above the
    /// compaction revision. Searches by key, so changes to other keys add no cost.
    pub fn changes_in_range(
        &self,
        keys: KeyRange<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<Vec<&Change>> {
        assert!(revision > self.compact_revision);
        let mut changes = Vec::new();
        self.walk_range(keys, KeyOrder::Ascending, |met| {
            steps.consume(1)?;
            let mut next = match met {
                WalkItem::Group(group) if group.last_write_revision < revision => {
                    return Ok(WalkAction::Skip);
                }
                WalkItem::Group(_) => None,
                WalkItem::Key(entry) => Some(entry),
            };
            while let Some(entry) = next.filter(|entry| entry.mod_revision() >= revision) {
                // The result keeps its values in memory, so large ones count more.
                steps.consume(1 + (entry.value().len() >> 10))?;
                let change = self.history.change_for_entry(entry);
                changes.push(change);
                next = change.old.as_ref();
            }
            Ok(WalkAction::Enter)
        })?;
        changes.sort_by_cached_key(|change| self.history.entry_position(&change.new));
        Ok(changes)
    }

    /// Returns the `prev_kv` of a watch event, which is the key's version one revision before the
    /// change.
    pub fn prev_kv(&self, Change { new, old }: &Change) -> Option<Entry> {
        let has_one = new.version() != 1 && new.mod_revision() > self.compact_revision;
        let old = old.as_ref().filter(|_| has_one)?;
        self.version_at_revision(old, new.mod_revision() - 1, &mut WorkBudget(usize::MAX))
            .ok()?
            .cloned()
    }

    pub fn lease_entries(&self, lease: i64) -> impl Iterator<Item = &Entry> {
        self.lease_entries_from_key(lease, &[])
    }

    /// Returns the keys attached to `lease` in key order, starting at `key`.
    pub fn lease_entries_from_key<'a>(
        &'a self,
        lease: i64,
        key: &[u8],
    ) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let fields = EntryFields {
            key,
            lease,
            ..EntryFields::default()
        };
        let all = self
            .entries_by_lease
            .range(LeaseOrderedEntry(Entry::new(fields, 0))..);
        all.map(|leased| &leased.0)
            .take_while(move |entry| entry.lease() == lease)
    }

    /// Returns all retained key versions, in an order that rebuilds the same store when they are
    /// replayed.
    pub fn retained_versions(&self) -> impl Iterator<Item = &Entry> {
        let end = self.history.position_range().end;
        let latest = (self.latest_versions.entries())
            .filter(|entry| !is_compacted_tombstone(entry, self.compact_revision));
        let replacing = self
            .history
            .changes(self.compaction_garbage.unfreed_replaced_positions.end..end);
        let early = latest
            .chain(replacing.filter_map(|change| change.old.as_ref()))
            .filter(|entry| entry.mod_revision() < self.oldest_watchable_revision);
        let kept = self
            .history
            .changes(self.compaction_garbage.first_retained_position..end);
        early.chain(kept.map(|change| &change.new))
    }

    /// Stores a new version of `key`, and returns the previous live version. `make` builds the new
    /// entry from the previous live version and the new history position.
    pub fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>, u32) -> Entry,
    ) -> Option<Entry> {
        let number = self.history.position_range().end as u32;
        let (old, new) =
            (self.latest_versions).upsert(key, |old| make(old.filter(|old| old.is_live()), number));
        let old = old.filter(|old| !is_compacted_tombstone(old, self.compact_revision));
        let live = old.clone().filter(Entry::is_live);
        if let Some(old) = live.as_ref().filter(|old| old.lease() != 0) {
            self.entries_by_lease
                .remove(&LeaseOrderedEntry(old.clone()));
        }
        if new.lease() != 0 {
            self.entries_by_lease.insert(LeaseOrderedEntry(new.clone()));
        }
        self.used_quota_bytes += new.quota_bytes();
        self.revision = self.revision.max(new.mod_revision());
        if new.mod_revision() >= self.oldest_watchable_revision {
            self.history
                .push(Change { new, old }, self.oldest_watchable_revision);
        }
        live
    }

    /// Inserts a key version from a snapshot or another store, preserving its revisions.
    pub fn import_version(&mut self, kv: &KeyValue) {
        self.write(&kv.key, |_, number| Entry::new(kv.into(), number));
    }

    /// Writes a tombstone for `key` at `mod_revision`, which must be the current or next revision.
    pub fn delete(&mut self, key: &[u8], mod_revision: i64) {
        assert!(
            (self.revision..=self.revision + 1).contains(&mod_revision),
            "a delete has the current or the next revision"
        );
        let tombstone = EntryFields {
            key,
            mod_revision,
            ..EntryFields::default()
        };
        self.write(key, |_, number| Entry::new(tombstone, number));
    }

    /// Discards all versions that reads and watches at or after `revision` do not need. The memory
    /// is freed later, so the cost does not depend on the amount discarded.
    pub fn compact(&mut self, revision: i64) {
        assert!((self.compact_revision..=self.revision).contains(&revision));
        (self.compact_revision, self.oldest_watchable_revision) =
            (revision, self.oldest_watchable_revision.max(revision));
        let [first_retained_position, end] =
            [revision, revision + 1].map(|at| self.history.position_for_revision(at));
        let discarded_bytes = (self.history.cumulative_replaced_bytes(end))
            .unwrap_or(self.compaction_garbage.discarded_bytes);
        self.used_quota_bytes -= discarded_bytes - self.compaction_garbage.discarded_bytes;
        assert!(
            self.used_quota_bytes >= 0
                && discarded_bytes >= self.compaction_garbage.discarded_bytes
        );
        self.compaction_garbage = CompactionGarbage {
            first_retained_position,
            unfreed_replaced_positions: first_retained_position..end,
            discarded_bytes,
        };
    }

    /// Returns the number of compacted changes whose memory has yet to be freed.
    pub fn unfreed_change_count(&self) -> u64 {
        let Range { start, end } = self.compaction_garbage.unfreed_replaced_positions;
        (self.compaction_garbage.first_retained_position - self.history.position_range().start)
            + (end - start)
    }

    /// Frees the memory of up to `changes` compacted changes.
    pub fn free_compacted_changes(&mut self, changes: u64) {
        for _ in 0..changes.min(self.unfreed_change_count()) {
            if self.history.position_range().start < self.compaction_garbage.first_retained_position
            {
                let Change { new, .. } = self.history.pop_first();
                if !new.is_live()
                    && self
                        .latest_versions
                        .get(new.key())
                        .is_some_and(|one| one.ptr_eq(&new))
                {
                    self.latest_versions.remove_tombstone(new.key());
                }
            } else if let Some(position) = self.compaction_garbage.unfreed_replaced_positions.next()
            {
                self.history.drop_previous_version(position);
            }
        }
    }

    /// Returns the cumulative quota size of all versions discarded by compactions.
    pub fn discarded_bytes(&self) -> i64 {
        self.compaction_garbage.discarded_bytes
    }

    /// Defragments the heap by reallocating old keys, so that a few survivors do not pin whole
    /// allocator pages.
    ///
    /// Processes about `bytes` bytes starting at key `from`. Returns the key at which to continue,
    /// or `None` when done.
    pub fn defragment_heap(&mut self, from: &[u8], mut bytes: i64) -> Option<Vec<u8>> {
        let mut old = Vec::new();
        let mut next = None;
        self.latest_versions
            .walk(KeyRange(from, &[0]), KeyOrder::Ascending, |met| match met {
                WalkItem::Group(_) => WalkAction::Enter,
                WalkItem::Key(entry) if bytes <= 0 => {
                    next = Some(entry.key().to_vec());
                    WalkAction::Stop
                }
                WalkItem::Key(entry) => {
                    bytes -= entry.size_bytes();
                    // Newer entries cannot move, because the history also points to them.
                    if entry.is_live() && entry.mod_revision() < self.oldest_watchable_revision {
                        old.push(entry.clone());
                    }
                    WalkAction::Enter
                }
            });
        for entry in old {
            let copy = Entry::new(entry.fields(), entry.history_position_low_bits());
            let (_, copy) = self.latest_versions.upsert(entry.key(), |_| copy);
            if self
                .entries_by_lease
                .remove(&LeaseOrderedEntry(entry))
                .is_some()
            {
                self.entries_by_lease.insert(LeaseOrderedEntry(copy));
            }
        }
        next
    }

    /// Panics unless the tree, history, lease index and quota usage agree with each other. Visits
    /// every version, so it is meant for tests.
    pub fn check_invariants(&self) {
        self.latest_versions.check_invariants();
        self.history.check_invariants();
        assert!((-1..=self.revision).contains(&self.compact_revision));
        assert!(
            (self.compact_revision..=self.compact_revision + 1)
                .contains(&self.oldest_watchable_revision)
        );

        let Range { start, end } = self.history.position_range();
        let CompactionGarbage {
            first_retained_position,
            unfreed_replaced_positions: replaced,
            ..
        } = &self.compaction_garbage;
        assert!(
            [
                start,
                *first_retained_position,
                replaced.start,
                replaced.end,
                end
            ]
            .is_sorted()
        );
        assert_eq!(
            *first_retained_position,
            self.history.position_for_revision(self.compact_revision)
        );

        let changes = self.history.changes(replaced.end..end);
        let superseded = changes.filter_map(|change| change.old.as_ref());
        let mut bytes = 0;
        for entry in self.latest_versions.entries().chain(superseded) {
            assert!(entry.mod_revision() <= self.revision);
            if entry.mod_revision() >= self.oldest_watchable_revision {
                assert!(self.history.change_for_entry(entry).new.ptr_eq(entry));
            }
            bytes += entry.quota_bytes();
        }
        assert_eq!(
            self.used_quota_bytes, bytes,
            "the quota counts each version once"
        );

        let leased = self.live_entries().filter(|entry| entry.lease() != 0);
        assert_eq!(
            self.entries_by_lease.len(),
            leased.count(),
            "leased keys are indexed"
        );
        for LeaseOrderedEntry(entry) in &self.entries_by_lease {
            assert!(
                entry.lease() != 0 && self.get(entry.key()).is_some_and(|live| live.ptr_eq(entry)),
                "the lease index holds only the latest versions of leased keys"
            );
        }
    }
}

/// Returns whether `entry` is a tombstone that compaction has discarded.
fn is_compacted_tombstone(entry: &Entry, compacted: i64) -> bool {
    !entry.is_live() && entry.mod_revision() < compacted
}
