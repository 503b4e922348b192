//! All keys with their versions since the last Compact. A clone shares the memory, so it is a cheap
//! view for another thread.

use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::{Event, KeyValue, event};
use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;

/// The memory of a version or a lease, beside key and value. It decides the outcome of commands.
pub const ITEM_BYTES: i64 = 256;

/// A key at one revision. A tombstone has only `key` and `mod_revision`.
#[derive(Debug)]
pub struct Version {
    pub kv: KeyValue,
    /// Its number among the writes of that revision, while the history has them.
    step: u32,
}

pub type Entry = Arc<Version>;

impl Deref for Version {
    type Target = KeyValue;

    fn deref(&self) -> &KeyValue {
        &self.kv
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.kv == other.kv
    }
}

impl Version {
    pub fn is_live(&self) -> bool {
        self.version != 0
    }

    pub fn bytes(&self) -> i64 {
        (self.key.len() + self.value.len()) as i64 + ITEM_BYTES
    }

    /// Compact keeps the last tombstones, so they could keep a store full for ever.
    fn counted_bytes(&self) -> i64 {
        self.bytes() * i64::from(self.is_live())
    }

    fn place(&self) -> (i64, u32) {
        (self.mod_revision, self.step)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub new: Entry,
    pub old: Option<Entry>,
}

impl Change {
    pub fn bytes(&self) -> i64 {
        self.new.bytes() + self.old.as_deref().map_or(0, Version::bytes)
    }

    pub fn event(&self) -> Event {
        Event {
            kind: if self.new.is_live() {
                event::PUT
            } else {
                event::DELETE
            },
            kv: Some(self.new.kv.clone()),
            prev_kv: self.old.as_ref().map(|old| old.kv.clone()),
        }
    }
}

/// The versions that an operation may still visit.
pub struct Steps(pub usize);

impl Steps {
    pub fn take(&mut self, count: usize) -> Result<()> {
        self.0
            .checked_sub(count)
            .map(|left| self.0 = left)
            .ok_or(Error::TOO_MANY_OPS)
    }
}

/// Each version is the latest of its key, or the `old` one of exactly one change.
#[derive(Clone, Debug, PartialEq)]
pub struct Keys {
    latest: OrdMap<Bytes, Entry>,
    history: OrdMap<(i64, u32), Change>,
    leased: OrdSet<(i64, Bytes)>,
    pub revision: i64,
    /// Reads reach back to here. It is -1 before the first Compact.
    pub compacted: i64,
    /// The history is whole from here on. An import has no events of its first revision.
    pub history_from: i64,
    pub bytes: i64,
    pub live: usize,
}

impl Default for Keys {
    fn default() -> Self {
        Self::at(1, -1, 0)
    }
}

impl Keys {
    pub fn at(revision: i64, compacted: i64, history_from: i64) -> Self {
        let (latest, history, leased) = Default::default();
        Self {
            latest,
            history,
            leased,
            revision,
            compacted,
            history_from,
            bytes: 0,
            live: 0,
        }
    }

    /// The keys, with the deleted ones that are not compacted.
    pub fn known(&self) -> usize {
        self.latest.len()
    }

    /// One scan takes no more.
    pub fn scan_steps(&self) -> usize {
        self.latest.len() + self.history.len()
    }

    /// Enough for a few scans of everything, so a short request cannot take minutes.
    pub fn steps_max(&self) -> Steps {
        Steps(4 * self.scan_steps() + 1_000_000)
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.latest.get(key).filter(|entry| entry.is_live())
    }

    /// The keys of now, in their order.
    pub fn all(&self) -> impl Iterator<Item = &Entry> {
        self.latest.values().filter(|entry| entry.is_live())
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

    /// Visits the keys of a readable revision, in their order.
    pub fn scan(
        &self,
        keys: Interval<'_>,
        revision: i64,
        steps: &mut Steps,
        mut visit: impl FnMut(&Entry),
    ) -> Result<()> {
        let mut step = |latest| {
            self.back_to(latest, revision, steps)
                .map(|entry| entry.into_iter().for_each(&mut visit))
        };
        match keys {
            Interval(key, []) => self.latest.get(key).map_or(Ok(()), step),
            _ if !keys.has(keys.0) => Ok(()),
            _ => self
                .latest
                .range::<_, [u8]>(keys)
                .try_for_each(|(_, latest)| step(latest)),
        }
    }

    fn back_to<'a>(
        &'a self,
        from: &'a Entry,
        revision: i64,
        steps: &mut Steps,
    ) -> Result<Option<&'a Entry>> {
        let mut entry = Some(from);
        steps.take(1)?;
        while let Some(newer) = entry.filter(|entry| entry.mod_revision > revision) {
            steps.take(1)?;
            entry = self.history[&newer.place()].old.as_ref();
        }
        Ok(entry.filter(|entry| entry.is_live()))
    }

    pub fn changes(&self, revisions: RangeInclusive<i64>) -> impl Iterator<Item = &Change> {
        let all = self
            .history
            .range((*revisions.start(), 0)..)
            .map(|(_, change)| change);
        all.take_while(move |change| change.new.mod_revision <= *revisions.end())
    }

    /// The `prev_kv` of an event: its key one revision earlier.
    pub fn before(&self, change: &Change) -> Option<Entry> {
        let old = change.old.as_ref().filter(|_| change.new.version != 1)?;
        self.back_to(old, change.new.mod_revision - 1, &mut Steps(usize::MAX))
            .ok()?
            .cloned()
    }

    pub fn of_lease(&self, lease: i64) -> impl Iterator<Item = &Bytes> {
        let all = self.leased.range((lease, Bytes::new())..);
        all.take_while(move |(own, _)| *own == lease)
            .map(|(_, key)| key)
    }

    /// All versions. Writing them in this order gives the same keys.
    pub fn versions(&self) -> impl Iterator<Item = &Entry> {
        let replaced = self
            .history
            .values()
            .filter_map(|change| change.old.as_ref());
        let early = self
            .latest
            .values()
            .chain(replaced)
            .filter(|entry| entry.mod_revision < self.history_from);
        early.chain(self.history.values().map(|change| &change.new))
    }

    /// Writes the version that `make` derives from the live one, and returns that live one.
    pub fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>) -> KeyValue,
    ) -> Option<Entry> {
        let slot = self.latest.get_mut(key);
        let old = slot.as_deref().cloned();
        let live = old.clone().filter(|old| old.is_live());
        let mut kv = make(live.as_ref());
        // Copies keep no buffer of a request.
        kv.key = old
            .as_ref()
            .map_or_else(|| Bytes::copy_from_slice(key), |old| old.key.clone());
        kv.value = Bytes::copy_from_slice(&kv.value);
        let last = self
            .history
            .get_max()
            .map(|(place, _)| *place)
            .filter(|place| place.0 == kv.mod_revision);
        let new = Arc::new(Version {
            kv,
            step: last.map_or(0, |place| place.1 + 1),
        });
        match slot {
            Some(slot) => *slot = Arc::clone(&new),
            None => _ = self.latest.insert(new.key.clone(), Arc::clone(&new)),
        }
        if let Some(old) = live.as_ref().filter(|old| old.lease != 0) {
            self.leased.remove(&(old.lease, old.key.clone()));
        }
        if new.lease != 0 {
            self.leased.insert((new.lease, new.key.clone()));
        }
        self.live = self.live + usize::from(new.is_live()) - usize::from(live.is_some());
        self.bytes += new.counted_bytes();
        self.revision = self.revision.max(new.mod_revision);
        if new.mod_revision >= self.history_from {
            self.history.insert(new.place(), Change { new, old });
        }
        live
    }

    /// Takes a version from a snapshot or from another store.
    pub fn adopt(&mut self, kv: &KeyValue) {
        self.write(&kv.key, |_| kv.clone());
    }

    pub fn delete(&mut self, key: &[u8], mod_revision: i64) {
        self.write(key, |_| KeyValue {
            mod_revision,
            ..KeyValue::default()
        });
    }

    /// Frees all that no read and no watch from `revision` on needs.
    pub fn compact(&mut self, revision: i64) {
        (self.compacted, self.history_from) = (revision, self.history_from.max(revision));
        while let Some(&(place, _)) = self
            .history
            .get_min()
            .filter(|(place, _)| place.0 < revision)
        {
            let Change { new, old } = self.history.remove(&place).expect("it is the first");
            self.bytes -= old.map_or(0, |old| old.counted_bytes());
            if !new.is_live() && Arc::ptr_eq(&self.latest[&new.key], &new) {
                self.latest.remove(&new.key);
            }
        }
        let mut step = 0;
        while let Some(change) = self.history.get_mut(&(revision, step)) {
            self.bytes -= change.old.take().map_or(0, |old| old.counted_bytes());
            step += 1;
        }
    }
}
