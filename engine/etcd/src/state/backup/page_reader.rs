//! Traverses the B+ trees of an untrusted bbolt file, validating every offset and length.
//!
//! No page and no byte of a node is visited twice, so the file size bounds both time and memory.

use super::pages::{
    BRANCH_PAGE_FLAG, BUCKET_ELEMENT_FLAG, BUCKET_HEADER_BYTES, ELEMENT_HEADER_BYTES,
    LEAF_PAGE_FLAG, META_BYTES, MetaPage, NODE_HEADER_BYTES, read_integer,
};
use std::fmt::Display;
use std::io::{self, Read, Seek, SeekFrom};

const PAGE_SIZES: [u64; 8] = [512, 1024, 2048, 4096, 8192, 16_384, 32_768, 65_536];
/// The maximum accepted tree depth. No real tree comes close, because each branch has at least two
/// children.
const TREE_DEPTH_MAX: usize = 40;
/// The maximum accepted size of a tree node. It is generous because bbolt never splits a leaf with
/// fewer than five elements, however large.
const NODE_BYTES_MAX: u64 = 512 << 20;

pub struct LeafElement<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    is_bucket: bool,
    /// The byte offset of the value in the file.
    value_file_offset: u64,
}

/// A callback invoked for each leaf element. If it returns an error, the reader adds the file
/// offset to the message.
type LeafVisitor<'a> = dyn FnMut(LeafElement<'_>) -> Result<(), String> + 'a;

/// A bbolt bucket descriptor, as stored in the root tree.
pub struct Bucket {
    descriptor: Vec<u8>,
    file_offset: u64,
}

pub struct Reader<R> {
    file: R,
    meta: MetaPage,
    /// A bitmap of the pages that have already been read.
    visited_pages: Vec<u64>,
}

/// The state of a traversal of one bbolt tree.
struct TreeTraversal<'a, 'b> {
    visitor: &'a mut LeafVisitor<'b>,
    last_key: Vec<u8>,
}

fn find_meta_page(file: &mut (impl Read + Seek), length: u64) -> io::Result<MetaPage> {
    let mut has_magic = false;
    let mut found = None::<MetaPage>;
    for at in std::iter::once(0).chain(PAGE_SIZES) {
        let is_other_size = found.is_some_and(|first| first.page_bytes != at);
        if is_other_size || at + META_BYTES as u64 > length {
            continue;
        }
        let mut page = [0; META_BYTES];
        file.seek(SeekFrom::Start(at))?;
        file.read_exact(&mut page)?;
        has_magic |= MetaPage::has_magic(&page);
        let meta = MetaPage::decode(&page)
            .filter(|meta| PAGE_SIZES.contains(&meta.page_bytes))
            .filter(|meta| at == 0 || at == meta.page_bytes)
            .filter(|meta| found.is_none_or(|first| first.transaction_id < meta.transaction_id));
        found = meta.or(found);
    }
    found.ok_or_else(|| {
        io::Error::other(if has_magic {
            "it is damaged in pages 0 and 1, which hold the file's metadata. Use another backup"
        } else {
            "page 0 does not begin a file written by `etcdctl snapshot save` or `quorate-etcd \
                 import`. See docs/etcd-backup.md"
        })
    })
}

impl<R: Read + Seek> Reader<R> {
    pub fn open(mut file: R) -> io::Result<Self> {
        let length = file.seek(SeekFrom::End(0))?;
        let meta = find_meta_page(&mut file, length)?;
        if meta.page_count > length / meta.page_bytes {
            return Err(io::Error::other(format!(
                "it is cut off at byte {length}, in page {} of {}. Use another backup",
                length / meta.page_bytes,
                meta.page_count
            )));
        }
        let visited_pages = vec![0; meta.page_count.div_ceil(64) as usize];
        Ok(Self {
            file,
            meta,
            visited_pages,
        })
    }

    fn corruption_error(&self, at: u64, what: impl Display) -> io::Error {
        io::Error::other(format!(
            "it is damaged in page {}, at byte {at}: {what}. Use another backup",
            at / self.meta.page_bytes
        ))
    }

    /// Looks up the buckets with the given names. Fails if any bucket in `needed` is missing.
    pub fn find_buckets(
        &mut self,
        names: &[&'static str],
        needed: &[&str],
    ) -> io::Result<Vec<(&'static str, Bucket)>> {
        let mut all = Vec::new();
        let mut visit = |element: LeafElement<'_>| {
            if !element.is_bucket || element.value.len() < BUCKET_HEADER_BYTES {
                return Err("an element of the root tree is not a bucket".to_owned());
            }
            if let Some(name) = names.iter().find(|name| name.as_bytes() == element.key) {
                let descriptor = element.value.to_vec();
                let file_offset = element.value_file_offset;
                all.push((
                    *name,
                    Bucket {
                        descriptor,
                        file_offset,
                    },
                ));
            }
            Ok(())
        };
        self.traverse_node(
            self.meta.root_page,
            0,
            0,
            &mut TreeTraversal::new(&mut visit),
        )?;
        match (needed.iter()).find(|name| all.iter().all(|(other, _)| other != *name)) {
            Some(name) => Err(self.corruption_error(
                self.meta.root_page * self.meta.page_bytes,
                format_args!("etcd's bucket `{name}` is missing"),
            )),
            None => Ok(all),
        }
    }

    /// Calls `visit` for each element of `bucket`, in key order.
    pub fn for_each_element(
        &mut self,
        bucket: &Bucket,
        visit: &mut LeafVisitor<'_>,
    ) -> io::Result<()> {
        let mut visit = |element: LeafElement<'_>| {
            if element.is_bucket {
                Err("a bucket holds another bucket".to_owned())
            } else {
                visit(element)
            }
        };
        let walk = &mut TreeTraversal::new(&mut visit);
        match read_integer::<8>(&bucket.descriptor, 0) {
            0 => {
                let leaf = &bucket.descriptor[BUCKET_HEADER_BYTES..];
                if leaf.len() < NODE_HEADER_BYTES
                    || read_integer::<2>(leaf, 8) != u64::from(LEAF_PAGE_FLAG)
                {
                    return Err(
                        self.corruption_error(bucket.file_offset, "an inline bucket has no leaf")
                    );
                }
                self.traverse_elements(
                    leaf,
                    bucket.file_offset + BUCKET_HEADER_BYTES as u64,
                    0,
                    walk,
                )
            }
            root => self.traverse_node(root, bucket.file_offset, 0, walk),
        }
    }

    /// Reads the tree node at `page` and traverses its subtree. `from` is the file offset of the
    /// reference to it, for error messages.
    fn traverse_node(
        &mut self,
        page: u64,
        from: u64,
        depth: usize,
        walk: &mut TreeTraversal<'_, '_>,
    ) -> io::Result<()> {
        let MetaPage {
            page_bytes,
            page_count,
            ..
        } = self.meta;
        if !(2..page_count).contains(&page) {
            let what = format!("it points at page {page}, which is not among the pages of nodes");
            return Err(self.corruption_error(from, what));
        } else if depth > TREE_DEPTH_MAX {
            return Err(self.corruption_error(from, "the tree is too deep"));
        }
        let at = page * page_bytes;
        let mut bytes = vec![0; page_bytes as usize];
        self.file.seek(SeekFrom::Start(at))?;
        self.file.read_exact(&mut bytes)?;
        let count = 1 + read_integer::<4>(&bytes, 12);
        if read_integer::<8>(&bytes, 0) != page {
            return Err(self.corruption_error(at, "the page header has the wrong page number"));
        } else if count > page_count - page || count * page_bytes > NODE_BYTES_MAX {
            return Err(
                self.corruption_error(at, format_args!("a node of {count} pages is too long"))
            );
        }
        for page in page..page + count {
            let word = &mut self.visited_pages[(page / 64) as usize];
            let bit = 1 << (page % 64);
            if std::mem::replace(word, *word | bit) & bit != 0 {
                return Err(self.corruption_error(from, format_args!("page {page} is used twice")));
            }
        }
        bytes.resize((count * page_bytes) as usize, 0);
        self.file.read_exact(&mut bytes[page_bytes as usize..])?;
        self.traverse_elements(&bytes, at, depth, walk)
    }

    fn traverse_elements(
        &mut self,
        node: &[u8],
        at: u64,
        depth: usize,
        walk: &mut TreeTraversal<'_, '_>,
    ) -> io::Result<()> {
        let kind = read_integer::<2>(node, 8) as u16;
        let count = read_integer::<2>(node, 10) as usize;
        let heads_end = NODE_HEADER_BYTES + count * ELEMENT_HEADER_BYTES;
        if kind != LEAF_PAGE_FLAG && (kind != BRANCH_PAGE_FLAG || count == 0) {
            return Err(
                self.corruption_error(at, "the node is neither a leaf nor a branch with children")
            );
        } else if heads_end > node.len() {
            return Err(
                self.corruption_error(at, format_args!("{count} elements do not fit the node"))
            );
        }
        let mut used = heads_end as u64;
        for head in (NODE_HEADER_BYTES..heads_end).step_by(ELEMENT_HEADER_BYTES) {
            let [a, b, c, d] = [0, 4, 8, 12].map(|field| read_integer::<4>(node, head + field));
            let (flags, position, key_bytes, value_bytes) = match kind {
                LEAF_PAGE_FLAG => (a, b, c, d),
                _ => (0, a, b, 0),
            };
            let head_at = at + head as u64;
            let start = head as u64 + position;
            let middle = start + key_bytes;
            let end = start + key_bytes + value_bytes;
            if start < std::mem::replace(&mut used, end) || end > node.len() as u64 {
                return Err(self
                    .corruption_error(head_at, "an element overlaps another or leaves its node"));
            }
            if kind == BRANCH_PAGE_FLAG {
                self.traverse_node(read_integer::<8>(node, head + 8), head_at, depth + 1, walk)?;
                continue;
            }
            let element = LeafElement {
                key: &node[start as usize..middle as usize],
                value: &node[middle as usize..end as usize],
                is_bucket: flags & u64::from(BUCKET_ELEMENT_FLAG) != 0,
                value_file_offset: at + middle,
            };
            (walk.visit_element(element))
                .map_err(|what| self.corruption_error(at + start, what))?;
        }
        Ok(())
    }
}

impl<'a, 'b> TreeTraversal<'a, 'b> {
    fn new(visitor: &'a mut LeafVisitor<'b>) -> Self {
        let last_key = Vec::new();
        Self { visitor, last_key }
    }

    fn visit_element(&mut self, element: LeafElement<'_>) -> Result<(), String> {
        if *element.key <= *self.last_key {
            return Err("the keys do not ascend".to_owned());
        }
        element.key.clone_into(&mut self.last_key);
        (self.visitor)(element)
    }
}
