//! The multi-version (MVCC) key-value store.
//!
//! A B+ tree holds the latest version of each key, which is a tombstone if the key was deleted. The
//! history lists all writes since the last compaction, each with the version that it replaced. A
//! read at a past revision starts in the tree and follows those links backwards. Both structures
//! are copy-on-write, so a clone is a cheap snapshot for another thread.
//!
//! Compaction only advances a marker, and [`Keys::sweep`] frees the memory later, in small steps.
//! The history keeps cumulative sizes, so the quota is released without waiting for the sweep.
//! Members sweep at different speeds, so no command outcome, size, hash or snapshot byte may depend
//! on the progress of the sweep.

use super::count_cache::CountCache;
use super::entry::{Entry, Fields};
use super::history::{Change, History};
use super::tree::{Tree, Visited, WalkAction};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::KeyValue;
use imbl::OrdSet;
use std::cmp::Ordering;
use std::ops::Range;

/// The number of steps above which the result of counting a key range is cached.
const CHEAP_COUNT_STEPS: usize = 256;

/// A work limit: the number of keys, subtrees and versions that an operation may still visit.
pub struct WorkBudget(pub usize);

impl WorkBudget {
    pub fn take(&mut self, count: usize) -> Result<()> {
        self.0
            .checked_sub(count)
            .map(|left| self.0 = left)
            .ok_or(Error::TOO_MANY_OPS)
    }

    /// Returns a work limit that allows a few full scans of `versions` key versions, so that a
    /// small request cannot run for minutes.
    fn for_scans_of(versions: usize) -> Self {
        Self(4 * versions + 1_000_000)
    }
}

/// A wrapper that orders entries by lease ID and then by key.
#[derive(Clone)]
struct ByLease(Entry);

impl Ord for ByLease {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.lease(), self.0.key()).cmp(&(other.0.lease(), other.0.key()))
    }
}

impl PartialOrd for ByLease {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByLease {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByLease {}

/// Bookkeeping for the data that compaction has discarded and that is freed incrementally.
#[derive(Clone, Default)]
struct Garbage {
    /// The position of the first retained change in the history. All earlier changes can be freed.
    kept_from: u64,
    /// The history positions of the changes at the compaction revision whose previous versions have
    /// yet to be freed.
    replaced: Range<u64>,
    /// The cumulative quota size of all versions discarded by compactions.
    bytes: i64,
}

/// The multi-version key-value store. Each retained version is either the latest of its key or the
/// `old` value of exactly one change in the history.
#[derive(Clone)]
pub struct Keys {
    latest: Tree,
    history: History,
    leased: OrdSet<ByLease>,
    garbage: Garbage,
    count_cache: CountCache,
    pub revision: i64,
    /// The compaction revision, which is the oldest readable revision, or -1 before the first
    /// compaction.
    pub compacted: i64,
    /// The oldest revision from which all watch events are available. After an import this is
    /// `compacted + 1`, because the imported revision has no events.
    pub history_from: i64,
    pub bytes: i64,
}

impl Default for Keys {
    fn default() -> Self {
        Self::at(1, -1, 0)
    }
}

impl PartialEq for Keys {
    fn eq(&self, other: &Self) -> bool {
        let marks = |keys: &Self| (keys.revision, keys.compacted, keys.history_from);
        marks(self) == marks(other) && self.versions().eq(other.versions())
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {} ", self.compacted, self.revision)?;
        f.debug_list().entries(self.versions()).finish()
    }
}

impl Keys {
    pub fn at(revision: i64, compacted: i64, history_from: i64) -> Self {
        let (latest, history, leased, garbage, count_cache) = Default::default();
        Self {
            latest,
            history,
            leased,
            garbage,
            count_cache,
            revision,
            compacted,
            history_from,
            bytes: 0,
        }
    }

    pub fn live(&self) -> usize {
        self.latest.live()
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns an upper bound on the number of steps in one full scan of the keys.
    pub fn scan_steps(&self) -> usize {
        let Range { start, end } = self.history.positions();
        self.latest.entry_count() + (end - start) as usize
    }

    /// Returns the work limit for one operation. The limit is inflated while compacted data has yet
    /// to be freed.
    pub fn steps_max(&self) -> WorkBudget {
        WorkBudget::for_scans_of(self.scan_steps())
    }

    /// Returns a conservative work limit, which never exceeds what [`Self::steps_max`] will be once
    /// all compacted data is freed.
    pub fn conservative_steps(&self) -> WorkBudget {
        match self.unswept() {
            0 => self.steps_max(),
            _ => WorkBudget::for_scans_of(self.live()),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.latest.get(key).filter(|entry| entry.is_live())
    }

    /// Returns the latest version of every live key, in key order.
    pub fn live_entries(&self) -> impl Iterator<Item = &Entry> {
        self.latest.entries().filter(|entry| entry.is_live())
    }

    /// Resolves the revision of a read, where 0 or less means the current one. Fails if it is
    /// compacted or in the future.
    pub fn readable(&self, revision: i64) -> Result<i64> {
        let revision = if revision > 0 {
            revision
        } else {
            self.revision
        };
        Error::FUTURE.unless(revision <= self.revision)?;
        Error::COMPACTED
            .unless(revision >= self.compacted)
            .map(|()| revision)
    }

    /// Panics if `revision` is compacted or in the future. A revision from a request must pass
    /// [`Self::readable`] first.
    fn assert_readable(&self, revision: i64) {
        assert!(
            (self.compacted..=self.revision).contains(&revision),
            "revision {revision} is readable"
        );
    }

    /// Traverses a key range with a fallible visitor, stopping at the first error.
    fn walk<'a>(
        &'a self,
        keys: Interval<'_>,
        mut visit: impl FnMut(Visited<'a>) -> Result<WalkAction>,
    ) -> Result<()> {
        let mut result = Ok(());
        self.latest.walk(keys, |met| {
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
    pub fn scan_current(
        &self,
        keys: Interval<'_>,
        steps: &mut WorkBudget,
        mut visit: impl FnMut(&Entry),
    ) -> Result<()> {
        self.walk(keys, |met| {
            match met {
                Visited::Group(group)
                    if group.live_keys == 0 && group.written_revision < self.compacted =>
                {
                    return Ok(WalkAction::Skip);
                }
                Visited::Key(entry) if !is_garbage(entry, self.compacted) => {
                    steps.take(1)?;
                    entry.is_live().then(|| visit(entry));
                }
                _ => {}
            }
            Ok(WalkAction::Enter)
        })
    }

    /// Visits the keys in a range as of `revision`, in key order, until `visit` returns `false`.
    /// The revision must not be compacted.
    pub fn scan(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut WorkBudget,
        mut visit: impl FnMut(&Entry) -> bool,
    ) -> Result<()> {
        self.assert_readable(revision);
        self.walk(keys, |met| {
            Ok(match met {
                Visited::Group(group)
                    if group.live_keys == 0 && group.created_or_deleted_revision <= revision =>
                {
                    steps.take(1)?;
                    WalkAction::Skip
                }
                Visited::Group(_) => WalkAction::Enter,
                Visited::Key(latest) => match self.version_at(latest, revision, steps)? {
                    Some(entry) if !visit(entry) => WalkAction::Stop,
                    _ => WalkAction::Enter,
                },
            })
        })
    }

    /// Counts the keys in a range as of `revision`, which must not be compacted.
    pub fn count(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<usize> {
        self.assert_readable(revision);
        // Do not cache counts for the current revision, which a running Txn can still change.
        if revision == self.revision || keys.1.is_empty() || !keys.has(keys.0) {
            return self.count_uncached(keys, revision, steps);
        }
        let known = self.count_cache.take(keys, revision);
        let before = steps.0;
        let count = match &known {
            Some(known) if known.key == keys.0 => Ok(known.count),
            Some(known) => (self.count_uncached(Interval(&known.key, keys.0), revision, steps))
                .map(|passed| known.count - passed),
            None => self.count_uncached(keys, revision, steps),
        };
        match (&count, known) {
            (Err(_), Some(known)) => self.count_cache.put_back(known),
            (Ok(count), known) if known.is_some() || before - steps.0 > CHEAP_COUNT_STEPS => {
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
        keys: Interval<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<usize> {
        let mut count = 0;
        self.walk(keys, |met| {
            steps.take(1)?;
            count += match met {
                Visited::Group(group) if group.created_or_deleted_revision > revision => {
                    return Ok(WalkAction::Enter);
                }
                Visited::Group(group) => group.live_keys,
                Visited::Key(entry) if entry.mod_revision() <= revision => entry.is_live().into(),
                Visited::Key(entry) if entry.is_live() && entry.create_revision() <= revision => 1,
                Visited::Key(entry) => self.version_at(entry, revision, steps)?.is_some().into(),
            };
            Ok(WalkAction::Skip)
        })?;
        Ok(count)
    }

    /// Returns the version that `from`'s key had at `revision`, or `None` if the key did not exist
    /// then.
    fn version_at<'a>(
        &'a self,
        from: &'a Entry,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<Option<&'a Entry>> {
        let mut entry = Some(from);
        steps.take(1)?;
        while let Some(newer) = entry.filter(|entry| entry.mod_revision() > revision) {
            steps.take(1)?;
            entry = self.history.step_back(newer, revision);
        }
        Ok(entry.filter(|entry| entry.is_live()))
    }

    /// Returns the history positions of all changes at or after `revision`, which must be at least
    /// `history_from`.
    pub fn positions_from(&self, revision: i64) -> Range<u64> {
        self.history.position_of(revision)..self.history.positions().end
    }

    /// Returns the changes to a key range at or after `revision`, which must be above the
    /// compaction revision. Searches by key, so changes to other keys add no cost.
    pub fn changes_of(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut WorkBudget,
    ) -> Result<Vec<&Change>> {
        assert!(revision > self.compacted);
        let mut changes = Vec::new();
        self.walk(keys, |met| {
            steps.take(1)?;
            let mut next = match met {
                Visited::Group(group) if group.written_revision < revision => {
                    return Ok(WalkAction::Skip);
                }
                Visited::Group(_) => None,
                Visited::Key(entry) => Some(entry),
            };
            while let Some(entry) = next.filter(|entry| entry.mod_revision() >= revision) {
                // The result keeps its values in memory, so large ones count more.
                steps.take(1 + (entry.value().len() >> 10))?;
                let change = self.history.change_of(entry);
                changes.push(change);
                next = change.old.as_ref();
            }
            Ok(WalkAction::Enter)
        })?;
        changes.sort_by_cached_key(|change| self.history.position(&change.new));
        Ok(changes)
    }

    /// Returns the `prev_kv` of a watch event, which is the key's version one revision before the
    /// change.
    pub fn before(&self, Change { new, old }: &Change) -> Option<Entry> {
        let has_one = new.version() != 1 && new.mod_revision() > self.compacted;
        let old = old.as_ref().filter(|_| has_one)?;
        self.version_at(old, new.mod_revision() - 1, &mut WorkBudget(usize::MAX))
            .ok()?
            .cloned()
    }

    pub fn of_lease(&self, lease: i64) -> impl Iterator<Item = &Entry> {
        self.of_lease_from(lease, &[])
    }

    /// Returns the keys attached to `lease` in key order, starting at `key`.
    pub fn of_lease_from<'a>(
        &'a self,
        lease: i64,
        key: &[u8],
    ) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let fields = Fields {
            key,
            lease,
            ..Fields::default()
        };
        let all = self.leased.range(ByLease(Entry::new(fields, 0))..);
        all.map(|leased| &leased.0)
            .take_while(move |entry| entry.lease() == lease)
    }

    /// Returns all retained key versions, in an order that rebuilds the same store when they are
    /// replayed.
    pub fn versions(&self) -> impl Iterator<Item = &Entry> {
        let end = self.history.positions().end;
        let latest = (self.latest.entries()).filter(|entry| !is_garbage(entry, self.compacted));
        let replacing = self.history.changes(self.garbage.replaced.end..end);
        let early = latest
            .chain(replacing.filter_map(|change| change.old.as_ref()))
            .filter(|entry| entry.mod_revision() < self.history_from);
        let kept = self.history.changes(self.garbage.kept_from..end);
        early.chain(kept.map(|change| &change.new))
    }

    /// Stores a new version of `key`, and returns the previous live version. `make` builds the new
    /// entry from the previous live version and the new history position.
    pub fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>, u32) -> Entry,
    ) -> Option<Entry> {
        let number = self.history.positions().end as u32;
        let (old, new) =
            (self.latest).write(key, |old| make(old.filter(|old| old.is_live()), number));
        let old = old.filter(|old| !is_garbage(old, self.compacted));
        let live = old.clone().filter(Entry::is_live);
        if let Some(old) = live.as_ref().filter(|old| old.lease() != 0) {
            self.leased.remove(&ByLease(old.clone()));
        }
        if new.lease() != 0 {
            self.leased.insert(ByLease(new.clone()));
        }
        self.bytes += new.quota_bytes();
        self.revision = self.revision.max(new.mod_revision());
        if new.mod_revision() >= self.history_from {
            self.history.push(Change { new, old }, self.history_from);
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
        let tombstone = Fields {
            key,
            mod_revision,
            ..Fields::default()
        };
        self.write(key, |_, number| Entry::new(tombstone, number));
    }

    /// Discards all versions that reads and watches at or after `revision` do not need. The memory
    /// is freed later, so the cost does not depend on the amount discarded.
    pub fn compact(&mut self, revision: i64) {
        assert!((self.compacted..=self.revision).contains(&revision));
        (self.compacted, self.history_from) = (revision, self.history_from.max(revision));
        let [kept_from, end] = [revision, revision + 1].map(|at| self.history.position_of(at));
        let bytes = (self.history.replaced_bytes(end)).unwrap_or(self.garbage.bytes);
        self.bytes -= bytes - self.garbage.bytes;
        assert!(self.bytes >= 0 && bytes >= self.garbage.bytes);
        self.garbage = Garbage {
            kept_from,
            replaced: kept_from..end,
            bytes,
        };
    }

    /// Returns the number of compacted changes whose memory has yet to be freed.
    pub fn unswept(&self) -> u64 {
        let Range { start, end } = self.garbage.replaced;
        (self.garbage.kept_from - self.history.positions().start) + (end - start)
    }

    /// Frees the memory of up to `changes` compacted changes.
    pub fn sweep(&mut self, changes: u64) {
        for _ in 0..changes.min(self.unswept()) {
            if self.history.positions().start < self.garbage.kept_from {
                let Change { new, .. } = self.history.pop_first();
                if !new.is_live() && self.latest.get(new.key()).is_some_and(|one| one.is(&new)) {
                    self.latest.remove_tombstone(new.key());
                }
            } else if let Some(position) = self.garbage.replaced.next() {
                self.history.forget_old(position);
            }
        }
    }

    /// Returns the cumulative quota size of all versions discarded by compactions.
    pub fn discarded_bytes(&self) -> i64 {
        self.garbage.bytes
    }

    /// Defragments the heap by reallocating old keys, so that a few survivors do not pin whole
    /// allocator pages.
    ///
    /// Processes about `bytes` bytes starting at key `from`. Returns the key at which to continue,
    /// or `None` when done.
    pub fn repack(&mut self, from: &[u8], mut bytes: i64) -> Option<Vec<u8>> {
        let mut old = Vec::new();
        let mut next = None;
        self.latest.walk(Interval(from, &[0]), |met| match met {
            Visited::Group(_) => WalkAction::Enter,
            Visited::Key(entry) if bytes <= 0 => {
                next = Some(entry.key().to_vec());
                WalkAction::Stop
            }
            Visited::Key(entry) => {
                bytes -= entry.bytes();
                // Newer entries cannot move, because the history also points to them.
                if entry.is_live() && entry.mod_revision() < self.history_from {
                    old.push(entry.clone());
                }
                WalkAction::Enter
            }
        });
        for entry in old {
            let copy = Entry::new(entry.fields(), entry.number());
            let (_, copy) = self.latest.write(entry.key(), |_| copy);
            if self.leased.remove(&ByLease(entry)).is_some() {
                self.leased.insert(ByLease(copy));
            }
        }
        next
    }

    /// Panics unless the tree, history, lease index and quota usage agree with each other. Visits
    /// every version, so it is meant for tests.
    #[doc(hidden)]
    pub fn check_invariants(&self) {
        self.latest.check_invariants();
        self.history.check_invariants();
        assert!((-1..=self.revision).contains(&self.compacted));
        assert!((self.compacted..=self.compacted + 1).contains(&self.history_from));

        let Range { start, end } = self.history.positions();
        let Garbage {
            kept_from,
            replaced,
            ..
        } = &self.garbage;
        assert!([start, *kept_from, replaced.start, replaced.end, end].is_sorted());
        assert_eq!(*kept_from, self.history.position_of(self.compacted));

        let changes = self.history.changes(replaced.end..end);
        let superseded = changes.filter_map(|change| change.old.as_ref());
        let mut bytes = 0;
        for entry in self.latest.entries().chain(superseded) {
            assert!(entry.mod_revision() <= self.revision);
            if entry.mod_revision() >= self.history_from {
                assert!(self.history.change_of(entry).new.is(entry));
            }
            bytes += entry.quota_bytes();
        }
        assert_eq!(self.bytes, bytes, "the quota counts each version once");

        let leased = self.live_entries().filter(|entry| entry.lease() != 0);
        assert_eq!(self.leased.len(), leased.count(), "leased keys are indexed");
        for ByLease(entry) in &self.leased {
            assert!(
                entry.lease() != 0 && self.get(entry.key()).is_some_and(|live| live.is(entry)),
                "the lease index holds only the latest versions of leased keys"
            );
        }
    }
}

/// Returns whether `entry` is a tombstone that compaction has discarded.
fn is_garbage(entry: &Entry, compacted: i64) -> bool {
    !entry.is_live() && entry.mod_revision() < compacted
}
