//! The writes since the last Compact, in their order. A clone shares the memory.
//!
//! Each write has a *position*, which counts from the creation of this history.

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
    /// The counted bytes of all versions that were replaced up to here.
    replaced_bytes: i64,
    jump: Jump,
}

/// A shortcut to an earlier version of the same key. Two equal jumps in a row give the next version
/// one that spans both, so a search needs a logarithmic number of them (Myers, 1983).
#[derive(Clone, Copy, Default)]
struct Jump {
    /// The difference of the positions. It is 0 without a shortcut.
    distance: u32,
    versions: u32,
}

type Block = Arc<Vec<Option<Link>>>;

#[derive(Clone, Default)]
pub struct History {
    /// The full blocks, by their number.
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

    /// The position of an entry that is in this history.
    pub fn position(&self, entry: &Entry) -> u64 {
        self.end - u64::from((self.end as u32).wrapping_sub(entry.number()))
    }

    fn block(&self, number: u64) -> &Block {
        match number == self.end / BLOCK_LINKS {
            true => &self.last,
            false => &self.blocks[&number],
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
        let links = (start / BLOCK_LINKS..end.div_ceil(BLOCK_LINKS)).flat_map(move |number| {
            let place = |position: u64| position.saturating_sub(number * BLOCK_LINKS) as usize;
            &self.block(number)[place(start)..place(end).min(BLOCK_LINKS as usize)]
        });
        links.map(|link| &link.as_ref().expect("it is in the history").change)
    }

    /// The write of an entry that is in this history.
    pub fn change_of(&self, entry: &Entry) -> &Change {
        let change = &self.link(self.position(entry)).change;
        assert!(change.new.is(entry), "an entry knows its position");
        change
    }

    /// The position of the first change from `revision` on.
    pub fn position_of(&self, revision: i64) -> u64 {
        let Range { mut start, mut end } = self.positions();
        while start < end {
            let middle = start.midpoint(end);
            match self.link(middle).change.new.mod_revision() < revision {
                true => start = middle + 1,
                false => end = middle,
            }
        }
        start
    }

    /// The counted bytes of all versions that were replaced before `position`. `None`: no change
    /// before it is left.
    pub fn replaced_bytes(&self, position: u64) -> Option<i64> {
        (position > self.start).then(|| self.link(position - 1).replaced_bytes)
    }

    fn target(&self, position: u64, jump: Jump) -> Option<u64> {
        let target = position - u64::from(jump.distance);
        (self.start..position).contains(&target).then_some(target)
    }

    /// One step from `entry` towards the version that its key had at `revision`, which is earlier.
    pub fn step_back(&self, entry: &Entry, revision: i64) -> Option<&Entry> {
        let position = self.position(entry);
        let link = self.link(position);
        assert!(link.change.new.is(entry), "an entry knows its position");
        let far = self.target(position, link.jump);
        far.map(|far| &self.link(far).change.new)
            .filter(|far| far.mod_revision() > revision)
            .or(link.change.old.as_ref())
    }

    /// The shortcut of a new version whose previous one is at `previous`.
    fn jump_behind(&self, previous: u64) -> Jump {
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

    /// Writes before `history_from` are not in the history, or are leaving it.
    pub fn push(&mut self, change: Change, history_from: i64) {
        assert_eq!(change.new.number(), self.end as u32);
        assert!(self.end - self.start < u64::from(u32::MAX));
        if self.end > self.start {
            let last = &self.link(self.end - 1).change.new;
            assert!(last.mod_revision() <= change.new.mod_revision());
        }
        let previous = (change.old.as_ref()).filter(|old| old.mod_revision() >= history_from);
        let jump = previous.map_or(Jump::default(), |old| self.jump_behind(self.position(old)));
        self.replaced_bytes += change.old.as_ref().map_or(0, Entry::counted_bytes);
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
}
