//! The latest version of each key, in a B+ tree. A clone shares the nodes until one is changed.
//!
//! Each subtree has a summary, so that a count or a search for changes can pass over it.

use super::entry::Entry;
use crate::api::interval::Interval;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

/// The most items of a node.
const WIDTH: usize = 32;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Summary {
    /// The keys that are not deleted.
    pub live: usize,
    /// No key was created or deleted after this revision.
    pub flipped: i64,
    /// No key was written after this revision.
    pub changed: i64,
}

impl Summary {
    fn of(entry: &Entry) -> Self {
        let changed = entry.mod_revision();
        Self {
            live: entry.is_live().into(),
            flipped: match entry.is_live() {
                true => entry.create_revision(),
                false => changed,
            },
            changed,
        }
    }

    fn and(self, other: Self) -> Self {
        Self {
            live: self.live + other.live,
            flipped: self.flipped.max(other.flipped),
            changed: self.changed.max(other.changed),
        }
    }
}

/// What a walk meets.
#[derive(Clone, Copy)]
pub enum Met<'a> {
    /// A subtree whose keys all lie in the interval.
    Group(Summary),
    Key(&'a Entry),
}

/// How a walk goes on.
#[derive(Clone, Copy, PartialEq)]
pub enum Then {
    /// With the items of this group, or with the next key.
    Enter,
    Skip,
    Stop,
}

#[derive(Clone)]
enum Node {
    Leaf(Vec<Entry>),
    Inner(Vec<Subtree>),
}

#[derive(Clone)]
struct Subtree {
    /// Its keys are at least this one, and those of the subtree before are less. A search ignores
    /// it in the first subtree of a node.
    floor: Arc<[u8]>,
    summary: Summary,
    node: Arc<Node>,
}

fn place_in(entries: &[Entry], key: &[u8]) -> Result<usize, usize> {
    entries.binary_search_by(|entry| entry.key().cmp(key))
}

fn way_to(subtrees: &[Subtree], key: &[u8]) -> usize {
    subtrees[1..].partition_point(|subtree| *subtree.floor <= *key)
}

/// Inserts `item`. Returns the upper part if `items` had no room for it.
fn insert<T>(items: &mut Vec<T>, at: usize, item: T) -> Option<Vec<T>> {
    if items.len() < WIDTH {
        items.reserve_exact(WIDTH - items.len());
        items.insert(at, item);
        return None;
    }
    // Keys that arrive in their order leave the nodes nearly full.
    let cut = if at == WIDTH { WIDTH - 2 } else { WIDTH / 2 };
    let mut upper = Vec::with_capacity(WIDTH);
    upper.extend(items.drain(cut..));
    match at.checked_sub(cut) {
        Some(at) => upper.insert(at, item),
        None => items.insert(at, item),
    }
    Some(upper)
}

impl Node {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Inner(subtrees) => subtrees.len(),
        }
    }

    fn summary(&self) -> Summary {
        match self {
            Self::Leaf(entries) => entries.iter().map(Summary::of).reduce(Summary::and),
            Self::Inner(subtrees) => subtrees.iter().map(|one| one.summary).reduce(Summary::and),
        }
        .unwrap_or_default()
    }

    fn entries(&self) -> Box<dyn Iterator<Item = &Entry> + '_> {
        match self {
            Self::Leaf(entries) => Box::new(entries.iter()),
            Self::Inner(subtrees) => Box::new(subtrees.iter().flat_map(|one| one.node.entries())),
        }
    }

    /// `from` and `to` are `None` where this node does not reach beyond the interval.
    fn walk<'a>(
        &'a self,
        (from, to): (Option<&[u8]>, Option<&[u8]>),
        visit: &mut impl FnMut(Met<'a>) -> Then,
    ) -> Option<()> {
        match self {
            Self::Leaf(entries) => {
                let place = |key| place_in(entries, key).unwrap_or_else(|gap| gap);
                for entry in &entries[from.map_or(0, place)..to.map_or(entries.len(), place)] {
                    (visit(Met::Key(entry)) != Then::Stop).then_some(())?;
                }
            }
            Self::Inner(subtrees) => {
                let way = |key| way_to(subtrees, key);
                let (first, last) = (from.map_or(0, way), to.map_or(subtrees.len() - 1, way));
                for (at, subtree) in (first..).zip(&subtrees[first..=last]) {
                    let edges = (from.filter(|_| at == first), to.filter(|_| at == last));
                    let then = match edges {
                        (None, None) => visit(Met::Group(subtree.summary)),
                        _ => Then::Enter,
                    };
                    match then {
                        Then::Enter => subtree.node.walk(edges, visit)?,
                        Then::Skip => {}
                        Then::Stop => return None,
                    }
                }
            }
        }
        Some(())
    }
}

/// The entry that a write has replaced, and the one that it has stored.
pub type Written = (Option<Entry>, Entry);

impl Subtree {
    fn of(node: Node) -> Self {
        let floor = match &node {
            Node::Leaf(entries) => entries.first().map_or(&[][..], Entry::key).into(),
            Node::Inner(subtrees) => Arc::clone(&subtrees[0].floor),
        };
        Self {
            floor,
            summary: node.summary(),
            node: node.into(),
        }
    }

    /// Also returns the upper part, if this subtree has split.
    fn write(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>) -> Entry,
    ) -> (Written, Option<Self>) {
        let ((old, new), upper) = match Arc::make_mut(&mut self.node) {
            Node::Leaf(entries) => match place_in(entries, key) {
                Ok(at) => {
                    let new = make(Some(&entries[at]));
                    let old = std::mem::replace(&mut entries[at], new.clone());
                    ((Some(old), new), None)
                }
                Err(at) => {
                    let new = make(None);
                    let upper = insert(entries, at, new.clone());
                    ((None, new), upper.map(Node::Leaf))
                }
            },
            Node::Inner(subtrees) => {
                let at = way_to(subtrees, key);
                let (written, split) = subtrees[at].write(key, make);
                let upper = split.and_then(|split| insert(subtrees, at + 1, split));
                (written, upper.map(Node::Inner))
            }
        };
        if upper.is_some() {
            self.summary = self.node.summary();
        } else {
            self.summary = self.summary.and(Summary::of(&new));
            self.summary.live -= usize::from(old.as_ref().is_some_and(Entry::is_live));
        }
        ((old, new), upper.map(Self::of))
    }

    /// No summary changes: a tombstone is not live, and the revisions are upper bounds.
    fn remove_tombstone(&mut self, key: &[u8]) {
        match Arc::make_mut(&mut self.node) {
            Node::Leaf(entries) => {
                let removed = entries.remove(place_in(entries, key).expect("the key is there"));
                assert!(!removed.is_live(), "only a tombstone leaves the tree");
            }
            Node::Inner(subtrees) => {
                let at = way_to(subtrees, key);
                subtrees[at].remove_tombstone(key);
                if subtrees[at].node.len() == 0 {
                    subtrees.remove(at);
                } else if subtrees[at].node.len() < WIDTH / 2 {
                    join_if_small(subtrees, at + 1);
                    join_if_small(subtrees, at);
                }
            }
        }
    }
}

/// Moves the items of the subtree at `upper` into the one before it, if they fit easily.
fn join_if_small(subtrees: &mut Vec<Subtree>, upper: usize) {
    let pair = subtrees.get(upper.saturating_sub(1)..=upper);
    if !matches!(pair, Some([one, other]) if one.node.len() + other.node.len() <= WIDTH * 3 / 4) {
        return;
    }
    let (taken, lower) = (subtrees.remove(upper), &mut subtrees[upper - 1]);
    lower.summary = lower.summary.and(taken.summary);
    match (
        Arc::make_mut(&mut lower.node),
        Arc::unwrap_or_clone(taken.node),
    ) {
        (Node::Leaf(entries), Node::Leaf(more)) => entries.extend(more),
        (Node::Inner(subtrees), Node::Inner(mut more)) => {
            more[0].floor = taken.floor;
            subtrees.extend(more);
        }
        _ => unreachable!("all leaves have the same depth"),
    }
}

#[derive(Clone)]
pub struct Tree {
    root: Subtree,
    known: usize,
}

impl Default for Tree {
    fn default() -> Self {
        Self {
            root: Subtree::of(Node::Leaf(Vec::new())),
            known: 0,
        }
    }
}

impl Tree {
    /// The keys and the tombstones.
    pub fn known(&self) -> usize {
        self.known
    }

    pub fn live(&self) -> usize {
        self.root.summary.live
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        let mut node = &*self.root.node;
        loop {
            match node {
                Node::Leaf(entries) => return place_in(entries, key).ok().map(|at| &entries[at]),
                Node::Inner(subtrees) => node = &subtrees[way_to(subtrees, key)].node,
            }
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.root.node.entries()
    }

    /// Visits an interval in the order of its keys.
    pub fn walk<'a>(&'a self, keys: Interval<'_>, mut visit: impl FnMut(Met<'a>) -> Then) {
        match keys.end_bound() {
            Bound::Included(key) => _ = self.get(key).map(|entry| visit(Met::Key(entry))),
            Bound::Excluded(end) => _ = self.root.node.walk((Some(keys.0), Some(end)), &mut visit),
            Bound::Unbounded => _ = self.root.node.walk((Some(keys.0), None), &mut visit),
        }
    }

    /// Stores the entry that `make` derives from the present one of `key`.
    pub fn write(&mut self, key: &[u8], make: impl FnOnce(Option<&Entry>) -> Entry) -> Written {
        let (written, upper) = self.root.write(key, make);
        if let Some(upper) = upper {
            self.root = Subtree::of(Node::Inner(vec![self.root.clone(), upper]));
        }
        self.known += usize::from(written.0.is_none());
        written
    }

    pub fn remove_tombstone(&mut self, key: &[u8]) {
        self.root.remove_tombstone(key);
        self.known -= 1;
        while let Node::Inner(subtrees) = &*self.root.node
            && let [only] = &subtrees[..]
        {
            self.root = only.clone();
        }
    }
}
