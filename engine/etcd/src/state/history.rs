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

const BLOCK_LINKS: u64 = 128;

#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub new: Entry,
    pub old: Option<Entry>,
}

impl Change {
    pub fn bytes(&self) -> i64 {
        self.new.bytes() + self.old.as_ref().map_or(0, Entry::bytes)
    }
}

#[derive(Clone)]
struct Link {
    change: Change,
    /// The cumulative quota size of all versions replaced by this and earlier writes.
    replaced_bytes: i64,
    jump: Jump,
}

/// A skip pointer to an earlier version of the same key.
///
/// After two consecutive jumps of equal length, the next version gets a jump that spans both, so a
/// search takes a logarithmic number of steps (Myers, 1983).
#[derive(Clone, Copy, Default)]
struct Jump {
    /// The number of history positions to jump back, or 0 if there is no skip pointer.
    distance: u32,
    versions: u32,
}

type Block = Arc<Vec<Option<Link>>>;

#[derive(Clone, Default)]
pub struct History {
    /// The completed blocks of history entries, keyed by block number.
    blocks: OrdMap<u64, Block>,
    last: Block,
    start: u64,
    end: u64,
    replaced_bytes: i64,
}

impl History {
    pub fn positions(&self) -> Range<u64> {
        self.start..self.end
    }

    /// Returns the position of `entry`, which must be in this history.
    pub fn position(&self, entry: &Entry) -> u64 {
        self.end - u64::from((self.end as u32).wrapping_sub(entry.number()))
    }

    fn block(&self, number: u64) -> &Block {
        if number == self.end / BLOCK_LINKS {
            &self.last
        } else {
            &self.blocks[&number]
        }
    }

    fn link(&self, position: u64) -> &Link {
        let link = &self.block(position / BLOCK_LINKS)[(position % BLOCK_LINKS) as usize];
        link.as_ref().expect("the position is in the history")
    }

    fn slot(&mut self, position: u64) -> &mut Option<Link> {
        let block = match position / BLOCK_LINKS {
            number if number == self.end / BLOCK_LINKS => &mut self.last,
            number => &mut self.blocks[&number],
        };
        &mut Arc::make_mut(block)[(position % BLOCK_LINKS) as usize]
    }

    pub fn changes(&self, positions: Range<u64>) -> impl Iterator<Item = &Change> {
        let Range { start, end } = positions;
        assert!(
            self.start <= start && start <= end && end <= self.end,
            "the positions are in the history"
        );
        let links = (start / BLOCK_LINKS..end.div_ceil(BLOCK_LINKS)).flat_map(move |number| {
            let place = |position: u64| position.saturating_sub(number * BLOCK_LINKS) as usize;
            &self.block(number)[place(start)..place(end).min(BLOCK_LINKS as usize)]
        });
        links.map(|link| &link.as_ref().expect("it is in the history").change)
    }

    /// Returns the change that wrote `entry`, which must be in this history.
    pub fn change_of(&self, entry: &Entry) -> &Change {
        let change = &self.link(self.position(entry)).change;
        assert!(change.new.is(entry), "an entry knows its position");
        change
    }

    /// Returns the position of the first change at or after `revision`.
    pub fn position_of(&self, revision: i64) -> u64 {
        let Range { mut start, mut end } = self.positions();
        while start < end {
            let middle = start.midpoint(end);
            if self.link(middle).change.new.mod_revision() < revision {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        start
    }

    /// Returns the cumulative quota size of all versions replaced before `position`, or `None` if
    /// the history retains no earlier change.
    pub fn replaced_bytes(&self, position: u64) -> Option<i64> {
        (position > self.start).then(|| self.link(position - 1).replaced_bytes)
    }

    fn target(&self, position: u64, jump: Jump) -> Option<u64> {
        let target = position - u64::from(jump.distance);
        (self.start..position).contains(&target).then_some(target)
    }

    /// Returns an earlier version of `entry`'s key, as one step in the search for its version at
    /// `revision`. Follows the skip pointer unless that could overshoot.
    pub fn step_back(&self, entry: &Entry, revision: i64) -> Option<&Entry> {
        assert!(revision < entry.mod_revision(), "the search goes backwards");
        let position = self.position(entry);
        let link = self.link(position);
        assert!(link.change.new.is(entry), "an entry knows its position");
        let far = self.target(position, link.jump);
        far.map(|far| &self.link(far).change.new)
            .filter(|far| far.mod_revision() > revision)
            .or(link.change.old.as_ref())
    }

    /// Computes the skip pointer for a new key version whose predecessor is at position `previous`.
    fn compute_skip_pointer(&self, previous: u64) -> Jump {
        let to = |target: u64, versions| Jump {
            distance: (self.end - target) as u32,
            versions,
        };
        let first = self.link(previous).jump;
        let both = self.target(previous, first).and_then(|middle| {
            let second = self.link(middle).jump;
            let far = self.target(middle, second)?;
            (first.versions == second.versions).then(|| to(far, 2 * first.versions + 1))
        });
        both.unwrap_or(to(previous, 1))
    }

    /// Appends a change. Versions older than revision `history_from` are not linked by a skip
    /// pointer, because they are absent from the history or about to be freed.
    pub fn push(&mut self, change: Change, history_from: i64) {
        assert_eq!(change.new.number(), self.end as u32);
        assert!(self.end - self.start < u64::from(u32::MAX));
        if self.end > self.start {
            let last = &self.link(self.end - 1).change.new;
            assert!(last.mod_revision() <= change.new.mod_revision());
        }
        let previous = (change.old.as_ref()).filter(|old| old.mod_revision() >= history_from);
        let jump = previous.map_or(Jump::default(), |old| {
            self.compute_skip_pointer(self.position(old))
        });
        self.replaced_bytes += change.old.as_ref().map_or(0, Entry::quota_bytes);
        let last = Arc::make_mut(&mut self.last);
        last.reserve_exact(BLOCK_LINKS as usize - last.len());
        last.push(Some(Link {
            change,
            replaced_bytes: self.replaced_bytes,
            jump,
        }));
        self.end += 1;
        if self.end.is_multiple_of(BLOCK_LINKS) {
            let full = std::mem::take(&mut self.last);
            self.blocks.insert(self.end / BLOCK_LINKS - 1, full);
        }
    }

    pub fn pop_first(&mut self) -> Change {
        let link = self.slot(self.start).take().expect("it is not empty");
        self.start += 1;
        if self.start.is_multiple_of(BLOCK_LINKS) {
            self.blocks.remove(&(self.start / BLOCK_LINKS - 1));
        }
        link.change
    }

    pub fn forget_old(&mut self, position: u64) {
        let link = self.slot(position).as_mut().expect("it is in the history");
        link.change.old = None;
    }

    /// Panics unless the changes are ordered by revision and link only to versions of their key.
    pub(super) fn check_invariants(&self) {
        let changes = self.changes(self.positions());
        assert!(changes.is_sorted_by_key(|change| change.new.mod_revision()));
        for position in self.positions() {
            let Link { change, jump, .. } = self.link(position);
            assert_eq!(self.position(&change.new), position);
            let target = self.target(position, *jump);
            let skipped_to = target.map(|target| &self.link(target).change.new);
            for earlier in change.old.iter().chain(skipped_to) {
                assert_eq!(earlier.key(), change.new.key());
                assert!(earlier.mod_revision() <= change.new.mod_revision());
            }
        }
    }
}
