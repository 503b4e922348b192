//! The ordered list of writes since the last compaction, used by watches and by reads at past
//! revisions.
//!
//! Each write has a *position*, counted from the creation of the history, and revisions never
//! decrease with the position. A write refers to the version that it replaced, so the versions of
//! one key form a backward chain, with skip pointers for fast searches. Writes are stored in
//! copy-on-write blocks, which makes clones cheap.

use super::entry::Entry;
use imbl::OrdMap;
use std::ops::Range;
use std::sync::Arc;

const CHANGES_PER_BLOCK: u64 = 128;

#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub new: Entry,
    pub old: Option<Entry>,
}

impl Change {
    pub fn size_bytes(&self) -> i64 {
        self.new.size_bytes() + self.old.as_ref().map_or(0, Entry::size_bytes)
    }
}

#[derive(Clone)]
struct HistoryRecord {
    change: Change,
    /// The cumulative quota size of all versions replaced by this and earlier writes.
    cumulative_replaced_bytes: i64,
    skip_pointer: SkipPointer,
}

/// A skip pointer to an earlier version of the same key.
///
/// After two consecutive jumps of equal length, the next version gets a jump that spans both, so a
/// search takes a logarithmic number of steps (Myers, 1983).
#[derive(Clone, Copy, Default)]
struct SkipPointer {
    /// The number of history positions to jump back, or 0 if there is no skip pointer.
    distance: u32,
    skipped_versions: u32,
}

type RecordBlock = Arc<Vec<Option<HistoryRecord>>>;

#[derive(Clone, Default)]
pub struct History {
    /// The completed blocks of history entries, keyed by block number.
    full_blocks: OrdMap<u64, RecordBlock>,
    open_block: RecordBlock,
    start_position: u64,
    end_position: u64,
    cumulative_replaced_bytes: i64,
}

impl History {
    pub fn position_range(&self) -> Range<u64> {
        self.start_position..self.end_position
    }

    /// Returns the position of `entry`, which must be in this history.
    pub fn entry_position(&self, entry: &Entry) -> u64 {
        self.end_position
            - u64::from((self.end_position as u32).wrapping_sub(entry.history_position_low_bits()))
    }

    fn block(&self, number: u64) -> &RecordBlock {
        if number == self.end_position / CHANGES_PER_BLOCK {
            &self.open_block
        } else {
            &self.full_blocks[&number]
        }
    }

    fn record(&self, position: u64) -> &HistoryRecord {
        let link =
            &self.block(position / CHANGES_PER_BLOCK)[(position % CHANGES_PER_BLOCK) as usize];
        link.as_ref().expect("the position is in the history")
    }

    fn record_slot_mut(&mut self, position: u64) -> &mut Option<HistoryRecord> {
        let block = match position / CHANGES_PER_BLOCK {
            number if number == self.end_position / CHANGES_PER_BLOCK => &mut self.open_block,
            number => &mut self.full_blocks[&number],
        };
        &mut Arc::make_mut(block)[(position % CHANGES_PER_BLOCK) as usize]
    }

    pub fn changes(&self, positions: Range<u64>) -> impl Iterator<Item = &Change> {
        let Range { start, end } = positions;
        assert!(
            self.start_position <= start && start <= end && end <= self.end_position,
            "the positions are in the history"
        );
        let links =
            (start / CHANGES_PER_BLOCK..end.div_ceil(CHANGES_PER_BLOCK)).flat_map(move |number| {
                let place =
                    |position: u64| position.saturating_sub(number * CHANGES_PER_BLOCK) as usize;
                &self.block(number)[place(start)..place(end).min(CHANGES_PER_BLOCK as usize)]
            });
        links.map(|link| &link.as_ref().expect("it is in the history").change)
    }

    /// Returns the change that wrote `entry`, which must be in this history.
    pub fn change_for_entry(&self, entry: &Entry) -> &Change {
        let change = &self.record(self.entry_position(entry)).change;
        assert!(change.new.ptr_eq(entry), "an entry knows its position");
        change
    }

    /// Returns the position of the first change at or after `revision`.
    pub fn position_for_revision(&self, revision: i64) -> u64 {
        let Range { mut start, mut end } = self.position_range();
        while start < end {
            let middle = start.midpoint(end);
            if self.record(middle).change.new.mod_revision() < revision {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        start
    }

    /// Returns the cumulative quota size of all versions replaced before `position`, or `None` if
    /// the history retains no earlier change.
    pub fn cumulative_replaced_bytes(&self, position: u64) -> Option<i64> {
        (position > self.start_position)
            .then(|| self.record(position - 1).cumulative_replaced_bytes)
    }

    fn skip_target_position(&self, position: u64, jump: SkipPointer) -> Option<u64> {
        let target = position - u64::from(jump.distance);
        (self.start_position..position)
            .contains(&target)
            .then_some(target)
    }

    /// Returns an earlier version of `entry`'s key, as one step in the search for its version at
    /// `revision`. Follows the skip pointer unless that could overshoot.
    pub fn earlier_key_version(&self, entry: &Entry, revision: i64) -> Option<&Entry> {
        assert!(revision < entry.mod_revision(), "the search goes backwards");
        let position = self.entry_position(entry);
        let link = self.record(position);
        assert!(link.change.new.ptr_eq(entry), "an entry knows its position");
        let far = self.skip_target_position(position, link.skip_pointer);
        far.map(|far| &self.record(far).change.new)
            .filter(|far| far.mod_revision() > revision)
            .or(link.change.old.as_ref())
    }

    /// Computes the skip pointer for a new key version whose predecessor is at position `previous`.
    fn compute_skip_pointer(&self, previous: u64) -> SkipPointer {
        let to = |target: u64, skipped_versions| SkipPointer {
            distance: (self.end_position - target) as u32,
            skipped_versions,
        };
        let first = self.record(previous).skip_pointer;
        let both = self
            .skip_target_position(previous, first)
            .and_then(|middle| {
                let second = self.record(middle).skip_pointer;
                let far = self.skip_target_position(middle, second)?;
                (first.skipped_versions == second.skipped_versions)
                    .then(|| to(far, 2 * first.skipped_versions + 1))
            });
        both.unwrap_or(to(previous, 1))
    }

    /// Appends a change. Versions older than revision `history_from` are not linked by a skip
    /// pointer, because they are absent from the history or about to be freed.
    pub fn push(&mut self, change: Change, history_from: i64) {
        assert_eq!(
            change.new.history_position_low_bits(),
            self.end_position as u32
        );
        assert!(self.end_position - self.start_position < u64::from(u32::MAX));
        if self.end_position > self.start_position {
            let last = &self.record(self.end_position - 1).change.new;
            assert!(last.mod_revision() <= change.new.mod_revision());
        }
        let previous = (change.old.as_ref()).filter(|old| old.mod_revision() >= history_from);
        let skip_pointer = previous.map_or(SkipPointer::default(), |old| {
            self.compute_skip_pointer(self.entry_position(old))
        });
        self.cumulative_replaced_bytes += change.old.as_ref().map_or(0, Entry::quota_bytes);
        let last = Arc::make_mut(&mut self.open_block);
        last.reserve_exact(CHANGES_PER_BLOCK as usize - last.len());
        last.push(Some(HistoryRecord {
            change,
            cumulative_replaced_bytes: self.cumulative_replaced_bytes,
            skip_pointer,
        }));
        self.end_position += 1;
        if self.end_position.is_multiple_of(CHANGES_PER_BLOCK) {
            let full = std::mem::take(&mut self.open_block);
            self.full_blocks
                .insert(self.end_position / CHANGES_PER_BLOCK - 1, full);
        }
    }

    pub fn pop_first(&mut self) -> Change {
        let link = self
            .record_slot_mut(self.start_position)
            .take()
            .expect("it is not empty");
        self.start_position += 1;
        if self.start_position.is_multiple_of(CHANGES_PER_BLOCK) {
            self.full_blocks
                .remove(&(self.start_position / CHANGES_PER_BLOCK - 1));
        }
        link.change
    }

    pub fn drop_previous_version(&mut self, position: u64) {
        let link = self
            .record_slot_mut(position)
            .as_mut()
            .expect("it is in the history");
        link.change.old = None;
    }

    /// Panics unless the changes are ordered by revision and link only to versions of their key.
    pub(super) fn check_invariants(&self) {
        let changes = self.changes(self.position_range());
        assert!(changes.is_sorted_by_key(|change| change.new.mod_revision()));
        for position in self.position_range() {
            let HistoryRecord {
                change,
                skip_pointer,
                ..
            } = self.record(position);
            assert_eq!(self.entry_position(&change.new), position);
            let target = self.skip_target_position(position, *skip_pointer);
            let skipped_to = target.map(|target| &self.record(target).change.new);
            for earlier in change.old.iter().chain(skipped_to) {
                assert_eq!(earlier.key(), change.new.key());
                assert!(earlier.mod_revision() <= change.new.mod_revision());
            }
        }
    }
}
