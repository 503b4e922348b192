//! A copy-on-write B+ tree that holds the latest version of each key.
//!
//! Each subtree has a [`SubtreeSummary`], so that counting keys or searching for changes can skip
//! it without visiting its leaves. The summary's key count is exact, while its revisions are upper
//! bounds. Deleting a key stores a tombstone, which is removed only after compaction. Clones share
//! nodes until they are modified.
//!
//! The tree is implemented here because existing libraries of persistent maps lack such summaries.

use super::entry::Entry;
use crate::api::interval::KeyRange;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

/// The maximum number of entries or children in a tree node.
const FANOUT: usize = 32;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SubtreeSummary {
    /// The number of keys in the subtree, excluding tombstones.
    pub live_key_count: usize,
    /// An upper bound on the last revision at which a key in the subtree was created or deleted.
    pub last_create_or_delete_revision: i64,
    /// An upper bound on the last revision at which a key in the subtree was written.
    pub last_write_revision: i64,
}

impl SubtreeSummary {
    fn from_entry(entry: &Entry) -> Self {
        let last_write_revision = entry.mod_revision();
        Self {
            live_key_count: entry.is_live().into(),
            last_create_or_delete_revision: if entry.is_live() {
                entry.create_revision()
            } else {
                last_write_revision
            },
            last_write_revision,
        }
    }

    fn merge(self, other: Self) -> Self {
        Self {
            live_key_count: self.live_key_count + other.live_key_count,
            last_create_or_delete_revision: self
                .last_create_or_delete_revision
                .max(other.last_create_or_delete_revision),
            last_write_revision: self.last_write_revision.max(other.last_write_revision),
        }
    }
}

/// An item passed to the visitor during a tree traversal.
#[derive(Clone, Copy)]
pub enum WalkItem<'a> {
    /// The summary of a subtree that lies entirely within the traversed key range.
    Group(SubtreeSummary),
    Key(&'a Entry),
}

/// The visitor's decision on how a tree traversal continues.
#[derive(Clone, Copy, PartialEq)]
pub enum WalkAction {
    /// Descend into the current subtree, or continue with the next key.
    Enter,
    Skip,
    Stop,
}

/// The order of the keys in a tree traversal.
#[derive(Clone, Copy, PartialEq)]
pub enum KeyOrder {
    Ascending,
    Descending,
}

impl KeyOrder {
    fn arrange<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Self::Ascending => items.next(),
            Self::Descending => items.next_back(),
        })
    }
}

#[derive(Clone)]
enum Node {
    Leaf(Vec<Entry>),
    Inner(Vec<Subtree>),
}

#[derive(Clone)]
struct Subtree {
    /// The separator key: an inclusive lower bound for this subtree, and an exclusive upper bound
    /// for its left sibling. Ignored for the first child of a node.
    separator_key: Arc<[u8]>,
    summary: SubtreeSummary,
    node: Arc<Node>,
}

fn search_entries(entries: &[Entry], key: &[u8]) -> Result<usize, usize> {
    entries.binary_search_by(|entry| entry.key().cmp(key))
}

fn child_index(subtrees: &[Subtree], key: &[u8]) -> usize {
    subtrees[1..].partition_point(|subtree| *subtree.separator_key <= *key)
}

/// Inserts `item` at index `at`. If the node is full, splits it and returns the upper part.
fn insert_or_split<T>(items: &mut Vec<T>, at: usize, item: T) -> Option<Vec<T>> {
    if items.len() < FANOUT {
        items.reserve_exact(FANOUT - items.len());
        items.insert(at, item);
        return None;
    }
    // Split unevenly on append, so that sequential inserts leave the nodes nearly full.
    let cut = if at == FANOUT { FANOUT - 2 } else { FANOUT / 2 };
    let mut upper = Vec::with_capacity(FANOUT);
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

    fn summary(&self) -> SubtreeSummary {
        match self {
            Self::Leaf(entries) => entries
                .iter()
                .map(SubtreeSummary::from_entry)
                .reduce(SubtreeSummary::merge),
            Self::Inner(subtrees) => subtrees
                .iter()
                .map(|one| one.summary)
                .reduce(SubtreeSummary::merge),
        }
        .unwrap_or_default()
    }

    fn entries(&self) -> Box<dyn Iterator<Item = &Entry> + '_> {
        match self {
            Self::Leaf(entries) => Box::new(entries.iter()),
            Self::Inner(subtrees) => Box::new(subtrees.iter().flat_map(|one| one.node.entries())),
        }
    }

    /// Traverses this node's keys from `from` up to `to`, and returns `None` if the visitor stops
    /// early. A bound is `None` if the node lies entirely within it.
    fn walk<'a>(
        &'a self,
        (from, to): (Option<&[u8]>, Option<&[u8]>),
        order: KeyOrder,
        visit: &mut impl FnMut(WalkItem<'a>) -> WalkAction,
    ) -> Option<()> {
        match self {
            Self::Leaf(entries) => {
                let place = |key| search_entries(entries, key).unwrap_or_else(|gap| gap);
                let entries = &entries[from.map_or(0, place)..to.map_or(entries.len(), place)];
                for entry in order.arrange(entries.iter()) {
                    (visit(WalkItem::Key(entry)) != WalkAction::Stop).then_some(())?;
                }
            }
            Self::Inner(subtrees) => {
                let way = |key| child_index(subtrees, key);
                let first = from.map_or(0, way);
                let last = to.map_or(subtrees.len() - 1, way);
                for at in order.arrange(first..last + 1) {
                    let subtree = &subtrees[at];
                    let edges = (from.filter(|_| at == first), to.filter(|_| at == last));
                    let then = match edges {
                        (None, None) => visit(WalkItem::Group(subtree.summary)),
                        _ => WalkAction::Enter,
                    };
                    match then {
                        WalkAction::Enter => subtree.node.walk(edges, order, visit)?,
                        WalkAction::Skip => {}
                        WalkAction::Stop => return None,
                    }
                }
            }
        }
        Some(())
    }
}

/// The result of a tree write: the replaced entry, if any, and the new entry.
pub type OldAndNewEntry = (Option<Entry>, Entry);

impl Subtree {
    fn from_node(node: Node) -> Self {
        let separator_key = match &node {
            Node::Leaf(entries) => entries.first().map_or(&[][..], Entry::key).into(),
            Node::Inner(subtrees) => Arc::clone(&subtrees[0].separator_key),
        };
        Self {
            separator_key,
            summary: node.summary(),
            node: node.into(),
        }
    }

    /// Inserts or replaces the entry for `key`. Also returns the new right sibling if this subtree
    /// was split.
    fn upsert(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>) -> Entry,
    ) -> (OldAndNewEntry, Option<Self>) {
        let ((old, new), upper) = match Arc::make_mut(&mut self.node) {
            Node::Leaf(entries) => match search_entries(entries, key) {
                Ok(at) => {
                    let new = make(Some(&entries[at]));
                    let old = std::mem::replace(&mut entries[at], new.clone());
                    ((Some(old), new), None)
                }
                Err(at) => {
                    let new = make(None);
                    let upper = insert_or_split(entries, at, new.clone());
                    ((None, new), upper.map(Node::Leaf))
                }
            },
            Node::Inner(subtrees) => {
                let at = child_index(subtrees, key);
                let (written, split) = subtrees[at].upsert(key, make);
                let upper = split.and_then(|split| insert_or_split(subtrees, at + 1, split));
                (written, upper.map(Node::Inner))
            }
        };
        if upper.is_some() {
            self.summary = self.node.summary();
        } else {
            self.summary = self.summary.merge(SubtreeSummary::from_entry(&new));
            self.summary.live_key_count -= usize::from(old.as_ref().is_some_and(Entry::is_live));
        }
        ((old, new), upper.map(Self::from_node))
    }

    /// Removes the tombstone for `key`. Subtree summaries stay valid, because they do not count
    /// tombstones and their revisions are upper bounds.
    fn remove_tombstone(&mut self, key: &[u8]) {
        match Arc::make_mut(&mut self.node) {
            Node::Leaf(entries) => {
                let removed =
                    entries.remove(search_entries(entries, key).expect("the key is there"));
                assert!(!removed.is_live(), "only a tombstone leaves the tree");
            }
            Node::Inner(subtrees) => {
                let at = child_index(subtrees, key);
                subtrees[at].remove_tombstone(key);
                if subtrees[at].node.len() == 0 {
                    subtrees.remove(at);
                } else if subtrees[at].node.len() < FANOUT / 2 {
                    merge_small_siblings(subtrees, at + 1);
                    merge_small_siblings(subtrees, at);
                }
            }
        }
    }

    /// Checks the node sizes, separator keys and summaries, and returns the subtree's height.
    fn check_invariants(&self) -> usize {
        assert!(self.node.len() <= FANOUT, "no node is overfull");
        let actual = self.node.summary();
        assert_eq!(
            self.summary.live_key_count, actual.live_key_count,
            "key counts are exact"
        );
        assert!(
            self.summary.last_create_or_delete_revision >= actual.last_create_or_delete_revision
                && self.summary.last_write_revision >= actual.last_write_revision,
            "a summary's revisions are upper bounds"
        );
        let Node::Inner(children) = &*self.node else {
            return 0;
        };
        let height = children[0].check_invariants();
        for (left, right) in children.iter().zip(&children[1..]) {
            assert_eq!(right.check_invariants(), height, "the tree is balanced");
            let below = left.node.entries().last().expect("no child is empty");
            let above = right.node.entries().next().expect("no child is empty");
            assert!(
                *below.key() < *right.separator_key && *right.separator_key <= *above.key(),
                "a separator key lies between its two subtrees"
            );
        }
        height + 1
    }
}

/// Merges the subtree at index `upper` into its left sibling, if together they fill at most three
/// quarters of a node.
fn merge_small_siblings(subtrees: &mut Vec<Subtree>, upper: usize) {
    let pair = subtrees.get(upper.saturating_sub(1)..=upper);
    if !matches!(pair, Some([one, other]) if one.node.len() + other.node.len() <= FANOUT * 3 / 4) {
        return;
    }
    let taken = subtrees.remove(upper);
    let lower = &mut subtrees[upper - 1];
    lower.summary = lower.summary.merge(taken.summary);
    match (
        Arc::make_mut(&mut lower.node),
        Arc::unwrap_or_clone(taken.node),
    ) {
        (Node::Leaf(entries), Node::Leaf(more)) => entries.extend(more),
        (Node::Inner(subtrees), Node::Inner(mut more)) => {
            more[0].separator_key = taken.separator_key;
            subtrees.extend(more);
        }
        _ => unreachable!("all leaves have the same depth"),
    }
}

#[derive(Clone)]
pub struct Tree {
    root: Subtree,
    entry_count: usize,
}

impl Default for Tree {
    fn default() -> Self {
        Self {
            root: Subtree::from_node(Node::Leaf(Vec::new())),
            entry_count: 0,
        }
    }
}

impl Tree {
    /// Returns the number of entries in the tree, including tombstones.
    pub fn entry_count(&self) -> usize {
        self.entry_count
    }

    pub fn live_key_count(&self) -> usize {
        self.root.summary.live_key_count
    }

    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        let mut node = &*self.root.node;
        loop {
            match node {
                Node::Leaf(entries) => {
                    return search_entries(entries, key).ok().map(|at| &entries[at]);
                }
                Node::Inner(subtrees) => node = &subtrees[child_index(subtrees, key)].node,
            }
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.root.node.entries()
    }

    /// Traverses a key range.
    pub fn walk<'a>(
        &'a self,
        keys: KeyRange<'_>,
        order: KeyOrder,
        mut visit: impl FnMut(WalkItem<'a>) -> WalkAction,
    ) {
        let end = match keys.end_bound() {
            Bound::Included(key) => {
                self.get(key).map(|entry| visit(WalkItem::Key(entry)));
                return;
            }
            Bound::Excluded(end) => Some(end),
            Bound::Unbounded => None,
        };
        self.root.node.walk((Some(keys.0), end), order, &mut visit);
    }

    /// Inserts or replaces the entry for `key`. `make` builds the new entry from the existing one,
    /// if any.
    pub fn upsert(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Entry>) -> Entry,
    ) -> OldAndNewEntry {
        let (written, upper) = self.root.upsert(key, make);
        assert!(
            written.1.key() == key,
            "an entry is stored under its own key"
        );
        if let Some(upper) = upper {
            self.root = Subtree::from_node(Node::Inner(vec![self.root.clone(), upper]));
        }
        self.entry_count += usize::from(written.0.is_none());
        written
    }

    pub fn remove_tombstone(&mut self, key: &[u8]) {
        self.root.remove_tombstone(key);
        self.entry_count -= 1;
        while let Node::Inner(subtrees) = &*self.root.node
            && let [only] = &subtrees[..]
        {
            self.root = only.clone();
        }
    }

    /// Panics unless the tree is sorted and balanced, and its summaries match its entries.
    pub(super) fn check_invariants(&self) {
        self.root.check_invariants();
        assert_eq!(self.entries().count(), self.entry_count);
        let keys = self.entries().map(Entry::key);
        assert!(
            keys.is_sorted_by(|a, b| a < b),
            "keys are sorted and unique"
        );
    }
}
