//! Deltas of producer state, which contain only the producers that wrote in a range of the log.

use super::{Producer, Producers};
use quorate_raft::Offset;
use std::collections::HashSet;

/// The changes to producer state within a range of the log. Applying them to the state at any
/// offset in the range yields the state at the end of the range.
#[derive(Clone, Debug)]
pub(crate) struct ProducerChanges {
    /// The changed producers, least recently active first.
    changed_producers: Box<[Producer]>,
    /// Producers whose last batch is before this offset are forgotten.
    retained_from_offset: Offset,
    evicted_below_offset: Offset,
}

impl ProducerChanges {
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.changed_producers)
    }

    /// Merges this delta with the preceding one.
    pub(crate) fn merge_with_previous(&self, earlier: &Self) -> Self {
        let newer: HashSet<i64> = self.changed_producers.iter().map(|one| one.id).collect();
        let stays = |one: &&Producer| {
            one.last_batch_base_offset() >= self.retained_from_offset && !newer.contains(&one.id)
        };
        let older = earlier.changed_producers.iter().filter(stays);
        Self {
            changed_producers: older.chain(&self.changed_producers).copied().collect(),
            ..*self
        }
    }
}

impl Producers {
    /// Returns the changes to producer state made by the batches from `start` on.
    pub(crate) fn changes_since_offset(&self, start: Offset) -> ProducerChanges {
        let slot = |index: u32| self.lru_slots.get(index as usize);
        let newest_first = std::iter::successors(slot(self.newest_slot), |at| slot(at.older_slot));
        let mut changed_producers: Box<[Producer]> = newest_first
            .map(|slot| slot.producer)
            .take_while(|producer| producer.last_batch_base_offset() >= start)
            .collect();
        changed_producers.reverse();
        ProducerChanges {
            changed_producers,
            retained_from_offset: self.oldest_producer_offset(),
            evicted_below_offset: self.evicted_below_offset,
        }
    }

    pub(crate) fn apply_changes(&mut self, changes: &ProducerChanges) {
        for producer in &changes.changed_producers {
            let index = match self.slot_by_producer_id.get(&producer.id) {
                Some(&index) => {
                    self.unlink_from_lru(index);
                    self.lru_slots[index as usize].producer = *producer;
                    index
                }
                None => self.insert(*producer),
            };
            self.link_as_most_recent(index);
        }
        while self.oldest_producer_offset() < changes.retained_from_offset {
            self.evict_oldest();
        }
        self.evicted_below_offset = self.evicted_below_offset.max(changes.evicted_below_offset);
    }

    pub(super) fn oldest_producer_offset(&self) -> Offset {
        let oldest = self.iter().next();
        oldest.map_or(Offset(i64::MAX), Producer::last_batch_base_offset)
    }
}
