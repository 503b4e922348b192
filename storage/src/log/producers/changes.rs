//! Deltas of producer state, which contain only the producers that wrote in a range of the log.

use super::{Producer, Producers};
use quorate_raft::Offset;
use std::collections::HashSet;

/// The changes to producer state within a range of the log. Applying them to the state at any
/// offset in the range yields the state at the end of the range.
#[derive(Clone, Debug)]
pub(crate) struct ProducerChanges {
    /// The changed producers, least recently active first.
    changed: Box<[Producer]>,
    /// Producers whose last batch is before this offset are forgotten.
    retained_from: Offset,
    forgotten_below: Offset,
}

impl ProducerChanges {
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.changed)
    }

    /// Merges this delta with the preceding one.
    pub(crate) fn merged_with(&self, earlier: &Self) -> Self {
        let newer: HashSet<i64> = self.changed.iter().map(|one| one.id).collect();
        let stays =
            |one: &&Producer| one.last_base() >= self.retained_from && !newer.contains(&one.id);
        let older = earlier.changed.iter().filter(stays);
        Self {
            changed: older.chain(&self.changed).copied().collect(),
            ..*self
        }
    }
}

impl Producers {
    /// Returns the changes to producer state made by the batches from `start` on.
    pub(crate) fn changes_from(&self, start: Offset) -> ProducerChanges {
        let slot = |index: u32| self.slots.get(index as usize);
        let newest_first = std::iter::successors(slot(self.newest), |at| slot(at.older));
        let mut changed: Box<[Producer]> = newest_first
            .map(|slot| slot.producer)
            .take_while(|producer| producer.last_base() >= start)
            .collect();
        changed.reverse();
        ProducerChanges {
            changed,
            retained_from: self.known_from(),
            forgotten_below: self.evicted_below,
        }
    }

    pub(crate) fn apply(&mut self, changes: &ProducerChanges) {
        for producer in &changes.changed {
            let index = match self.by_id.get(&producer.id) {
                Some(&index) => {
                    self.unlink(index);
                    self.slots[index as usize].producer = *producer;
                    index
                }
                None => self.insert(*producer),
            };
            self.link_newest(index);
        }
        while self.known_from() < changes.retained_from {
            self.forget_oldest();
        }
        self.evicted_below = self.evicted_below.max(changes.forgotten_below);
    }

    pub(super) fn known_from(&self) -> Offset {
        let oldest = self.iter().next();
        oldest.map_or(Offset(i64::MAX), Producer::last_base)
    }
}
