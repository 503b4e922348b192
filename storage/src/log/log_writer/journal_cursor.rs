//! Tracks how far the active segment's batches have come, and which journal blocks are free.
//!
//! A small group passes these points in order. A large one is written and placed by its own write.
//!
//! ```text
//! submitted -> durable in the journal -> written in place -> placed -> recorded
//! ```
//!
//! Batches are *placed* once a flush has made them durable in their place, and *recorded* once a
//! durable entry says so. Only then may the blocks of their entries be reused, because recovery
//! looks for all other batches in the journal.
//!
//! Recording needs an entry, and so free blocks. Every other entry therefore leaves room for one
//! without batches. That one is written when everything is placed, and frees the whole ring.
//!
//! Where flushes take turns, each flush of the journal's own upkeep delays a commit. So a small
//! placement waits for the next group and shares its flush, and any group records the placements
//! before it at no cost. Either becomes a request of its own only if no group has followed within
//! one settling interval.
//!
//! The entry that begins a run is the only one in the ring, so one destroyed block could take it.
//! If no group follows it soon, a second entry without batches does.

use crate::segment::SegmentLayout;
use quorate_format::journal_blocks_promised;

/// The most bytes that a placement may have to share a group's request. A larger write would delay
/// that group more than a flush of its own does.
const SHARED_PLACEMENT_BYTES_MAX: u64 = 32 * 1024;

/// A boundary between two write groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Boundary {
    /// The file position where the earlier group's batches end.
    pub position: u64,
    /// The sequence number of the later group's entry.
    pub sequence: u64,
}

#[derive(Debug)]
pub(super) struct JournalCursor {
    layout: SegmentLayout,
    pub submitted: Boundary,
    pub durable: Boundary,
    /// The end of the last write in place, which may be in flight.
    pub written: Boundary,
    placed: Boundary,
    recorded: Boundary,
    /// The file position up to which batches should be placed with the next group.
    placement_wanted_position: u64,
    /// The file position up to which batches should be placed without further delay.
    placement_due_position: u64,
    /// The file position up to which they should also be recorded.
    record_due_position: u64,
    /// See [`journal_blocks_promised`].
    next_entry_blocks_min: u64,
    second_entry: SecondEntry,
}

/// The state of the entry that follows the one with which the run began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SecondEntry {
    /// It may still be that of a group.
    Awaited,
    Due,
    /// It was submitted, or the ring is too small for it.
    Settled,
}

impl JournalCursor {
    /// Starts after the durable entry `sequence`, which has no batches and records `position`.
    pub(super) fn new(layout: SegmentLayout, position: u64, sequence: u64) -> Self {
        let end = Boundary {
            position,
            sequence: sequence + layout.entry_blocks(sequence, 1),
        };
        Self {
            layout,
            submitted: end,
            durable: end,
            written: end,
            placed: end,
            recorded: Boundary { position, sequence },
            placement_wanted_position: position,
            placement_due_position: position,
            record_due_position: position,
            next_entry_blocks_min: journal_blocks_promised(end.sequence - sequence, false),
            second_entry: match layout.record_entry_blocks() {
                1 => SecondEntry::Settled,
                _ => SecondEntry::Awaited,
            },
        }
    }

    /// Returns what the next entry may call placed.
    pub(super) fn recordable(&self) -> Boundary {
        if self.placed.position >= self.durable.position {
            self.durable
        } else {
            self.placed
        }
    }

    /// Returns the length of the next entry, whose content takes `needed` blocks.
    pub(super) fn next_entry_blocks(&self, needed: u64) -> u64 {
        let needed = needed.max(self.next_entry_blocks_min);
        self.layout.entry_blocks(self.submitted.sequence, needed)
    }

    /// Notes that an entry of `blocks` was submitted, for a group of `bytes`.
    pub(super) fn on_submitted(&mut self, blocks: u64, bytes: u64) {
        self.submitted.sequence += blocks;
        self.submitted.position += bytes;
        self.next_entry_blocks_min = journal_blocks_promised(blocks, bytes > 0);
        self.second_entry = SecondEntry::Settled;
    }

    /// Returns whether the ring has room for the next entry, which takes `blocks`.
    pub(super) fn has_room(&self, blocks: u64, has_batches: bool) -> bool {
        let mut end = self.submitted.sequence + blocks;
        if has_batches || self.recordable() != self.submitted {
            end += self
                .layout
                .entry_blocks(end, self.layout.record_entry_blocks());
        }
        end <= self.recorded.sequence + self.layout.journal_blocks()
    }

    /// Notes that the entries up to `end` are durable, and that the last one has `recorded`.
    pub(super) fn on_durable(&mut self, end: Boundary, recorded: Boundary) {
        assert!(end.sequence > self.durable.sequence, "order of entries");
        self.durable = end;
        self.recorded = Boundary {
            position: recorded.position,
            sequence: recorded.sequence.max(self.recorded.sequence),
        };
    }

    pub(super) fn on_placed(&mut self, end: Boundary) {
        assert!(end.position > self.placed.position, "order of placements");
        self.placed = end;
    }

    /// Asks for all submitted batches to be placed, if possible with the next group. Those of the
    /// last call must now be placed and recorded.
    pub(super) fn settle(&mut self) {
        self.record_due_position = self.placement_wanted_position;
        self.placement_wanted_position = self.submitted.position;
        let unwritten_bytes = self.submitted.position - self.written.position;
        self.placement_due_position = if unwritten_bytes > SHARED_PLACEMENT_BYTES_MAX {
            self.submitted.position
        } else {
            self.record_due_position
        };
        if self.second_entry == SecondEntry::Awaited {
            self.second_entry = SecondEntry::Due;
        }
    }

    /// Asks for all submitted batches to be placed and recorded, which frees the ring.
    pub(super) fn make_room(&mut self) {
        self.placement_wanted_position = self.submitted.position;
        self.settle();
    }

    pub(super) fn has_unwritten_batches(&self) -> bool {
        self.written.position < self.submitted.position
    }

    pub(super) fn is_all_placed(&self) -> bool {
        self.placed.position == self.submitted.position
    }

    /// Returns whether [`Self::settle`] would have nothing to ask for.
    pub(super) fn is_settled(&self) -> bool {
        self.recorded.position == self.submitted.position
            && self.second_entry == SecondEntry::Settled
    }

    /// Returns whether the next small group should take a placement along.
    pub(super) fn is_placement_waiting_for_group(&self) -> bool {
        self.written.position < self.placement_wanted_position && !self.is_placement_due()
    }

    /// Returns whether a placement should start without waiting for a group.
    pub(super) fn is_placement_due(&self) -> bool {
        self.written.position < self.placement_due_position
    }

    /// Returns whether unwritten batches take half of the ring. They should then be placed, while
    /// groups use the other half.
    pub(super) fn is_half_used(&self) -> bool {
        let used = self.submitted.sequence - self.written.sequence;
        self.has_unwritten_batches() && used >= self.layout.journal_blocks() / 2
    }

    /// Returns whether an entry should be written even if it has no batches.
    pub(super) fn is_record_due(&self) -> bool {
        let is_placement_unrecorded = self.recorded.position < self.record_due_position
            && self.recordable().position >= self.record_due_position;
        is_placement_unrecorded || self.second_entry == SecondEntry::Due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submit(cursor: &mut JournalCursor, needed: u64, bytes: u64) -> bool {
        let layout = cursor.layout;
        let sequence = cursor.submitted.sequence;
        let blocks = cursor.next_entry_blocks(needed);
        if !cursor.has_room(blocks, bytes > 0) {
            return false;
        }
        let ring = layout.journal_blocks();
        assert!(blocks >= needed && sequence % ring + blocks <= ring);
        assert!(sequence + blocks <= cursor.recorded.sequence + ring);
        let recorded = cursor.recordable();
        cursor.on_submitted(blocks, bytes);
        cursor.on_durable(cursor.submitted, recorded);
        true
    }

    #[test]
    fn full_ring_of_any_size_has_room_for_the_entry_that_frees_it() {
        let mut rng = fastrand::Rng::with_seed(1);
        for ring in 4..80 {
            let layout = SegmentLayout::with_data_capacity(1 << 20).with_journal_blocks(ring);
            let mut cursor = JournalCursor::new(layout, 0, 0);
            for _ in 0..500 {
                let needed = rng.u64(1..=layout.small_group_blocks_max());
                if !submit(&mut cursor, needed, 100) {
                    cursor.on_placed(cursor.submitted);
                    assert!(
                        submit(&mut cursor, layout.record_entry_blocks(), 0),
                        "{cursor:?}"
                    );
                    assert!(submit(&mut cursor, needed, 100), "{cursor:?}");
                }
            }
        }
    }
}
