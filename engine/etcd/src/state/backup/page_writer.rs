//! Writes the B+ trees of a bbolt file sequentially, children before parents. Only one unfinished
//! node per level is kept in memory.

use super::pages::{
    BRANCH_PAGE_FLAG, BUCKET_ELEMENT_FLAG, ELEMENT_HEADER_BYTES, LEAF_PAGE_FLAG, MetaPage,
    NODE_HEADER_BYTES, encode_node_header,
};
use std::io::{self, Write};

const PAGE_BYTES: usize = 4096;
/// The target size of a leaf node. Nodes are padded to a page boundary, so multi-page leaves waste
/// less space.
const LEAF_TARGET_BYTES: usize = 4 * PAGE_BYTES;
/// The minimum number of children of a branch node. bbolt panics when it rebalances an only child.
const BRANCH_CHILDREN_MIN: usize = 2;

/// A key and value in a tree node. In a branch node, the value is the child's page number.
type Element = (Vec<u8>, Vec<u8>);

#[derive(Default)]
struct Node {
    elements: Vec<Element>,
    /// The encoded size of the node's elements, excluding the node header.
    encoded_bytes: usize,
}

fn element_bytes((key, value): &Element) -> usize {
    ELEMENT_HEADER_BYTES + key.len() + value.len()
}

impl Node {
    fn push(&mut self, element: Element) {
        self.encoded_bytes += element_bytes(&element);
        self.elements.push(element);
    }

    /// Removes and returns all elements except the last `kept`.
    fn take_leading_elements(&mut self, kept: usize) -> Vec<Element> {
        let rest = self.elements.split_off(self.elements.len() - kept);
        self.encoded_bytes = rest.iter().map(element_bytes).sum();
        std::mem::replace(&mut self.elements, rest)
    }
}

/// A sequential writer for the data pages of a bbolt file, which follow the two meta pages.
pub struct Writer<'a> {
    out: &'a mut dyn Write,
    next_page: u64,
    open_leaf: Node,
    /// The bbolt flags written for each leaf element.
    leaf_element_flags: u32,
    /// The unfinished branch node at each tree level, lowest level first.
    open_branches: Vec<Node>,
    buckets: Vec<Element>,
}

impl<'a> Writer<'a> {
    pub fn new(out: &'a mut dyn Write) -> Self {
        Self {
            out,
            next_page: 2,
            open_leaf: Node::default(),
            leaf_element_flags: 0,
            open_branches: Vec::new(),
            buckets: Vec::new(),
        }
    }

    /// Writes one bucket. Its elements must be sorted by key, and buckets must be written in name
    /// order.
    pub fn write_bucket(
        &mut self,
        name: &str,
        elements: impl IntoIterator<Item = Element>,
    ) -> io::Result<()> {
        let root = self.write_tree(elements)?;
        let value = [root, 0].map(u64::to_le_bytes).concat();
        self.buckets.push((name.into(), value));
        Ok(())
    }

    /// Writes the root tree, and returns the contents of the two meta pages.
    pub fn finish(mut self) -> io::Result<[MetaPage; 2]> {
        self.leaf_element_flags = BUCKET_ELEMENT_FLAG;
        let buckets = std::mem::take(&mut self.buckets);
        let root_page = self.write_tree(buckets)?;
        Ok([2, 1].map(|transaction_id| MetaPage {
            page_bytes: PAGE_BYTES as u64,
            root_page,
            page_count: self.next_page,
            transaction_id,
        }))
    }

    /// Writes sorted elements as a B+ tree, and returns the page number of its root.
    fn write_tree(&mut self, elements: impl IntoIterator<Item = Element>) -> io::Result<u64> {
        for element in elements {
            if let Some((last, _)) = self.open_leaf.elements.last() {
                assert!(*last < element.0, "the keys of a bucket ascend");
                if NODE_HEADER_BYTES + self.open_leaf.encoded_bytes + element_bytes(&element)
                    > LEAF_TARGET_BYTES
                {
                    let full = self.open_leaf.take_leading_elements(0);
                    self.add_child(0, LEAF_PAGE_FLAG, full)?;
                }
            }
            self.open_leaf.push(element);
        }
        let mut kind = LEAF_PAGE_FLAG;
        let mut last = self.open_leaf.take_leading_elements(0);
        let mut level = 0;
        while level < self.open_branches.len() {
            self.add_child(level, kind, last)?;
            (kind, last, level) = (
                BRANCH_PAGE_FLAG,
                self.open_branches[level].take_leading_elements(0),
                level + 1,
            );
        }
        self.open_branches.clear();
        self.write_node(kind, &last)
    }

    /// Writes a node and adds it as a child of the unfinished branch at `level`.
    fn add_child(&mut self, level: usize, kind: u16, mut node: Vec<Element>) -> io::Result<()> {
        let page = self.write_node(kind, &node)?;
        if level == self.open_branches.len() {
            self.open_branches.push(Node::default());
        }
        let branch = &mut self.open_branches[level];
        branch.push((node.swap_remove(0).0, page.to_le_bytes().into()));
        if branch.encoded_bytes > PAGE_BYTES && branch.elements.len() >= 2 * BRANCH_CHILDREN_MIN {
            // Keep some children back, so that the last branch on this level also has the minimum.
            let full = branch.take_leading_elements(BRANCH_CHILDREN_MIN);
            self.add_child(level + 1, BRANCH_PAGE_FLAG, full)?;
        }
        Ok(())
    }

    /// Writes one tree node, and returns the number of its first page.
    fn write_node(&mut self, kind: u16, elements: &[Element]) -> io::Result<u64> {
        assert!(kind == LEAF_PAGE_FLAG || elements.len() >= BRANCH_CHILDREN_MIN);
        let mut heads = Vec::new();
        let mut data = Vec::new();
        for (key, value) in elements {
            let position = elements.len() * ELEMENT_HEADER_BYTES - heads.len() + data.len();
            let [position, key_bytes, value_bytes] =
                [position, key.len(), value.len()].map(|count| (count as u32).to_le_bytes());
            data.extend(key);
            if kind == LEAF_PAGE_FLAG {
                let flags = self.leaf_element_flags.to_le_bytes();
                heads.extend([flags, position, key_bytes, value_bytes].as_flattened());
                data.extend(value);
            } else {
                heads.extend([position, key_bytes].as_flattened());
                heads.extend(value);
            }
        }
        let bytes = NODE_HEADER_BYTES + heads.len() + data.len();
        let page = self.next_page;
        let pages = bytes.div_ceil(PAGE_BYTES);
        let head = encode_node_header(page, kind, elements.len() as u16, pages as u32 - 1);
        let padding = &[0; PAGE_BYTES][..pages * PAGE_BYTES - bytes];
        for part in [&head[..], &heads, &data, padding] {
            self.out.write_all(part)?;
        }
        self.next_page += pages as u64;
        Ok(page)
    }
}
