//! All keys with their versions since the last Compact. A clone shares the memory, so it is a cheap
//! view for another thread.
//!
//! Compact only moves a mark, and [`Keys::sweep`] frees the memory later. No outcome, size, hash or
//! saved byte depends on how far the sweep has come.

use super::bookmarks::Bookmarks;
use super::entry::{Entry, Fields};
use super::history::{Change, History};
use super::tree::{Met, Then, Tree};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::KeyValue;
use imbl::OrdSet;
use std::cmp::Ordering;
use std::ops::Range;

/// A count that takes more steps leaves a bookmark.
const CHEAP_COUNT_STEPS: usize = 256;

/// The keys, groups of keys and versions that an operation may still visit.
pub struct Steps(pub usize);

impl Steps {
    pub fn take(&mut self, count: usize) -> Result<()> {
        self.0
            .checked_sub(count)
            .map(|left| self.0 = left)
            .ok_or(Error::TOO_MANY_OPS)
    }

    /// Enough for a few scans of so many versions, so a short request cannot take minutes.
    fn for_scans_of(versions: usize) -> Self {
        Self(4 * versions + 1_000_000)
    }
}

/// Orders live keys by their lease.
#[derive(Clone)]
struct Leased(Entry);

impl Ord for Leased {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.lease(), self.0.key()).cmp(&(other.0.lease(), other.0.key()))
    }
}

impl PartialOrd for Leased {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Leased {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Leased {}

/// What the last Compact has given up.
#[derive(Clone, Default)]
struct Waste {
    /// All changes before this position.
    kept_from: u64,
    /// The replaced versions at these positions, which are changes of the compacted revision.
    replaced: Range<u64>,
    /// The counted bytes of all versions that any Compact has given up.
    bytes: i64,
}

/// Each version is the latest of its key, or the `old` one of exactly one change.
#[derive(Clone)]
pub struct Keys {
    latest: Tree,
    history: History,
    leased: OrdSet<Leased>,
    waste: Waste,
    bookmarks: Bookmarks,
    pub revision: i64,
    /// Reads reach back to here. It is -1 before the first Compact.
    pub compacted: i64,
    /// The history is whole from here on. An import has no events of its first revision.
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
        let (latest, history, leased, waste, bookmarks) = Default::default();
        Self {
            latest,
            history,
            leased,
            waste,
            bookmarks,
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

    /// One scan takes no more.
    pub fn scan_steps(&self) -> usize {
        let Range { start, end } = self.history.positions();
        self.latest.known() + (end - start) as usize
    }

    /// The limit of an operation. It is too high while the sweep has work.
    pub fn steps_max(&self) -> Steps {
        Steps::for_scans_of(self.scan_steps())
    }

    /// No more than [`Self::steps_max`] will be after the sweep.
    pub fn sure_steps(&self) -> Steps {
        match self.unswept() {
            0 => self.steps_max(),
            _ => Steps::for_scans_of(self.live()),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.latest.get(key).filter(|entry| entry.is_live())
    }

    /// The keys of now, in their order.
    pub fn all(&self) -> impl Iterator<Item = &Entry> {
        self.latest.entries().filter(|entry| entry.is_live())
    }

    /// The revision that a read means.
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

    /// A walk that ends with the first error.
    fn walk<'a>(
        &'a self,
        keys: Interval<'_>,
        mut visit: impl FnMut(Met<'a>) -> Result<Then>,
    ) -> Result<()> {
        let mut result = Ok(());
        self.latest.walk(keys, |met| {
            visit(met).unwrap_or_else(|error| {
                result = Err(error);
                Then::Stop
            })
        });
        result
    }

    /// Visits the keys of now for a command. Each key and each tombstone that is not compacted
    /// takes one step, on all members and in all releases.
    pub fn scan_now(
        &self,
        keys: Interval<'_>,
        steps: &mut Steps,
        mut visit: impl FnMut(&Entry),
    ) -> Result<()> {
        self.walk(keys, |met| {
            match met {
                Met::Group(group) if group.live == 0 && group.changed < self.compacted => {
                    return Ok(Then::Skip);
                }
                Met::Key(entry) if !is_waste(entry, self.compacted) => {
                    steps.take(1)?;
                    entry.is_live().then(|| visit(entry));
                }
                _ => {}
            }
            Ok(Then::Enter)
        })
    }

    /// Visits the keys of a readable revision in their order, while `visit` wants more.
    pub fn scan(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut Steps,
        mut visit: impl FnMut(&Entry) -> bool,
    ) -> Result<()> {
        self.walk(keys, |met| {
            Ok(match met {
                Met::Group(group) if group.live == 0 && group.flipped <= revision => {
                    steps.take(1)?;
                    Then::Skip
                }
                Met::Group(_) => Then::Enter,
                Met::Key(latest) => match self.back_to(latest, revision, steps)? {
                    Some(entry) if !visit(entry) => Then::Stop,
                    _ => Then::Enter,
                },
            })
        })
    }

    /// The number of keys at a readable revision.
    pub fn count(&self, keys: Interval<'_>, revision: i64, steps: &mut Steps) -> Result<usize> {
        // A Txn can still change the present revision.
        if revision == self.revision || keys.1.is_empty() || !keys.has(keys.0) {
            return self.count_anew(keys, revision, steps);
        }
        let (known, before) = (self.bookmarks.take(keys, revision), steps.0);
        let count = match &known {
            Some(known) if known.key == keys.0 => Ok(known.count),
            Some(known) => (self.count_anew(Interval(&known.key, keys.0), revision, steps))
                .map(|passed| known.count - passed),
            None => self.count_anew(keys, revision, steps),
        };
        match (&count, known) {
            (Err(_), Some(known)) => self.bookmarks.put_back(known),
            (Ok(count), known) if known.is_some() || before - steps.0 > CHEAP_COUNT_STEPS => {
                self.bookmarks.add(keys, revision, *count);
            }
            _ => {}
        }
        count
    }

    /// It looks at single keys only where some were created or deleted after `revision`.
    fn count_anew(&self, keys: Interval<'_>, revision: i64, steps: &mut Steps) -> Result<usize> {
        let mut count = 0;
        self.walk(keys, |met| {
            steps.take(1)?;
            count += match met {
                Met::Group(group) if group.flipped > revision => return Ok(Then::Enter),
                Met::Group(group) => group.live,
                Met::Key(entry) if entry.mod_revision() <= revision => entry.is_live().into(),
                Met::Key(entry) if entry.is_live() && entry.create_revision() <= revision => 1,
                Met::Key(entry) => self.back_to(entry, revision, steps)?.is_some().into(),
            };
            Ok(Then::Skip)
        })?;
        Ok(count)
    }

    /// The live version that the key of `from` had at `revision`.
    fn back_to<'a>(
        &'a self,
        from: &'a Entry,
        revision: i64,
        steps: &mut Steps,
    ) -> Result<Option<&'a Entry>> {
        let mut entry = Some(from);
        steps.take(1)?;
        while let Some(newer) = entry.filter(|entry| entry.mod_revision() > revision) {
            steps.take(1)?;
            entry = self.history.step_back(newer, revision);
        }
        Ok(entry.filter(|entry| entry.is_live()))
    }

    /// The positions of the changes from `revision` on, which is not before `history_from`.
    pub fn positions_from(&self, revision: i64) -> Range<u64> {
        self.history.position_of(revision)..self.history.positions().end
    }

    /// The changes of an interval from `revision` on, which is after the last Compact. It finds
    /// them by their keys, so those of other keys cost nothing.
    pub fn changes_of(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut Steps,
    ) -> Result<Vec<&Change>> {
        assert!(revision > self.compacted);
        let mut changes = Vec::new();
        self.walk(keys, |met| {
            steps.take(1)?;
            let mut next = match met {
                Met::Group(group) if group.changed < revision => return Ok(Then::Skip),
                Met::Group(_) => None,
                Met::Key(entry) => Some(entry),
            };
            while let Some(entry) = next.filter(|entry| entry.mod_revision() >= revision) {
                // The result keeps its values in memory, so large ones count more.
                steps.take(1 + (entry.value().len() >> 10))?;
                let change = self.history.change_of(entry);
                changes.push(change);
                next = change.old.as_ref();
            }
            Ok(Then::Enter)
        })?;
        changes.sort_by_cached_key(|change| self.history.position(&change.new));
        Ok(changes)
    }

    /// The `prev_kv` of an event: its key one revision earlier.
    pub fn before(&self, Change { new, old }: &Change) -> Option<Entry> {
        let has_one = new.version() != 1 && new.mod_revision() > self.compacted;
        let old = old.as_ref().filter(|_| has_one)?;
        self.back_to(old, new.mod_revision() - 1, &mut Steps(usize::MAX))
            .ok()?
            .cloned()
    }

    pub fn of_lease(&self, lease: i64) -> impl Iterator<Item = &Entry> {
        self.of_lease_from(lease, &[])
    }

    /// The keys of a lease from `key` on, in their order.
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
        let all = self.leased.range(Leased(Entry::new(fields, 0))..);
        all.map(|leased| &leased.0)
            .take_while(move |entry| entry.lease() == lease)
    }

    /// All versions. Writing them in this order gives the same keys.
    pub fn versions(&self) -> impl Iterator<Item = &Entry> {
        let end = self.history.positions().end;
        let latest = (self.latest.entries()).filter(|entry| !is_waste(entry, self.compacted));
        let replacing = self.history.changes(self.waste.replaced.end..end);
        let early = latest
            .chain(replacing.filter_map(|change| change.old.as_ref()))
            .filter(|entry| entry.mod_revision() < self.history_from);
        let kept = self.history.changes(self.waste.kept_from..end);
        early.chain(kept.map(|change| &change.new))
    }

    /// Writes the version that `make` derives from the live one, and returns that live one.
    pub fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>, u32) -> Entry,
    ) -> Option<Entry> {
        let number = self.history.positions().end as u32;
        let (old, new) =
            (self.latest).write(key, |old| make(old.filter(|old| old.is_live()), number));
        let old = old.filter(|old| !is_waste(old, self.compacted));
        let live = old.clone().filter(Entry::is_live);
        if let Some(old) = live.as_ref().filter(|old| old.lease() != 0) {
            self.leased.remove(&Leased(old.clone()));
        }
        if new.lease() != 0 {
            self.leased.insert(Leased(new.clone()));
        }
        self.bytes += new.counted_bytes();
        self.revision = self.revision.max(new.mod_revision());
        if new.mod_revision() >= self.history_from {
            self.history.push(Change { new, old }, self.history_from);
        }
        live
    }

    /// Takes a version from a snapshot or from another store.
    pub fn adopt(&mut self, kv: &KeyValue) {
        self.write(&kv.key, |_, number| Entry::new(kv.into(), number));
    }

    pub fn delete(&mut self, key: &[u8], mod_revision: i64) {
        let tombstone = Fields {
            key,
            mod_revision,
            ..Fields::default()
        };
        self.write(key, |_, number| Entry::new(tombstone, number));
    }

    /// Gives up all that no read and no watch from `revision` on needs. Its time does not depend on
    /// how much that is.
    pub fn compact(&mut self, revision: i64) {
        assert!((self.compacted..=self.revision).contains(&revision));
        (self.compacted, self.history_from) = (revision, self.history_from.max(revision));
        let [kept_from, end] = [revision, revision + 1].map(|at| self.history.position_of(at));
        let bytes = (self.history.replaced_bytes(end)).unwrap_or(self.waste.bytes);
        self.bytes -= bytes - self.waste.bytes;
        assert!(self.bytes >= 0 && bytes >= self.waste.bytes);
        self.waste = Waste {
            kept_from,
            replaced: kept_from..end,
            bytes,
        };
    }

    /// The changes that the sweep has yet to visit.
    pub fn unswept(&self) -> u64 {
        let Range { start, end } = self.waste.replaced;
        (self.waste.kept_from - self.history.positions().start) + (end - start)
    }

    /// Frees what Compact has given up, of at most `changes` changes.
    pub fn sweep(&mut self, changes: u64) {
        for _ in 0..changes.min(self.unswept()) {
            if self.history.positions().start < self.waste.kept_from {
                let Change { new, .. } = self.history.pop_first();
                if !new.is_live() && self.latest.get(new.key()).is_some_and(|one| one.is(&new)) {
                    self.latest.remove_tombstone(new.key());
                }
            } else if let Some(position) = self.waste.replaced.next() {
                self.history.forget_old(position);
            }
        }
    }

    /// The bytes of all versions that any Compact has given up.
    pub fn given_up_bytes(&self) -> i64 {
        self.waste.bytes
    }

    /// Copies keys from `from` on into new memory, until they have about `bytes`. So the few keys
    /// that are left on a page of the allocator no longer hold it. Returns where to go on.
    pub fn repack(&mut self, from: &[u8], mut bytes: i64) -> Option<Vec<u8>> {
        let (mut old, mut next) = (Vec::new(), None);
        self.latest.walk(Interval(from, &[0]), |met| match met {
            Met::Group(_) => Then::Enter,
            Met::Key(entry) if bytes <= 0 => {
                next = Some(entry.key().to_vec());
                Then::Stop
            }
            Met::Key(entry) => {
                bytes -= entry.bytes();
                // The history points to the others.
                if entry.is_live() && entry.mod_revision() < self.history_from {
                    old.push(entry.clone());
                }
                Then::Enter
            }
        });
        for entry in old {
            let copy = Entry::new(entry.fields(), entry.number());
            let (_, copy) = self.latest.write(entry.key(), |_| copy);
            if self.leased.remove(&Leased(entry)).is_some() {
                self.leased.insert(Leased(copy));
            }
        }
        next
    }
}

/// Whether it is a tombstone that Compact has given up.
fn is_waste(entry: &Entry, compacted: i64) -> bool {
    !entry.is_live() && entry.mod_revision() < compacted
}
