//! Traverses the B+ trees of an untrusted bbolt file, validating every offset and length.
//!
//! No page and no byte of a node is visited twice, so the file size bounds both time and memory.

use super::pages::{
    BRANCH, BUCKET, BUCKET_HEAD_BYTES, ELEMENT_BYTES, LEAF, META_BYTES, Meta, NODE_HEAD_BYTES,
    read_integer,
};
use std::fmt::Display;
use std::io::{self, Read, Seek, SeekFrom};

const PAGE_SIZES: [u64; 8] = [512, 1024, 2048, 4096, 8192, 16_384, 32_768, 65_536];
/// The maximum accepted tree depth. No real tree comes close, because each branch has at least two
/// children.
const DEPTH_MAX: usize = 40;
/// The maximum accepted size of a tree node. It is generous because bbolt never splits a leaf with
/// fewer than five elements, however large.
const NODE_BYTES_MAX: u64 = 512 << 20;

pub struct Element<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    is_bucket: bool,
    /// The byte offset of the value in the file.
    value_at: u64,
}

/// A callback invoked for each leaf element. If it returns an error, the reader adds the file
/// offset to the message.
type LeafVisitor<'a> = dyn FnMut(Element<'_>) -> Result<(), String> + 'a;

/// A bbolt bucket descriptor, as stored in the root tree.
pub struct Bucket {
    value: Vec<u8>,
    at: u64,
}

pub struct Reader<R> {
    file: R,
    meta: Meta,
    /// A bitmap of the pages that have already been read.
    visited: Vec<u64>,
}

/// The state of a traversal of one bbolt tree.
struct Walk<'a, 'b> {
    visit: &'a mut LeafVisitor<'b>,
    last_key: Vec<u8>,
}

fn find_meta(file: &mut (impl Read + Seek), length: u64) -> io::Result<Meta> {
    let mut has_magic = false;
    let mut found = None::<Meta>;
    for at in std::iter::once(0).chain(PAGE_SIZES) {
        let is_other_size = found.is_some_and(|first| first.page_bytes != at);
        if is_other_size || at + META_BYTES as u64 > length {
            continue;
        }
        let mut page = [0; META_BYTES];
        file.seek(SeekFrom::Start(at))?;
        file.read_exact(&mut page)?;
        has_magic |= Meta::has_magic(&page);
        let meta = Meta::decode(&page)
            .filter(|meta| PAGE_SIZES.contains(&meta.page_bytes))
            .filter(|meta| at == 0 || at == meta.page_bytes)
            .filter(|meta| found.is_none_or(|first| first.transaction < meta.transaction));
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
        let meta = find_meta(&mut file, length)?;
        if meta.pages > length / meta.page_bytes {
            return Err(io::Error::other(format!(
                "it is cut off at byte {length}, in page {} of {}. Use another backup",
                length / meta.page_bytes,
                meta.pages
            )));
        }
        let visited = vec![0; meta.pages.div_ceil(64) as usize];
        Ok(Self {
            file,
            meta,
            visited,
        })
    }

    fn corruption_error(&self, at: u64, what: impl Display) -> io::Error {
        io::Error::other(format!(
            "it is damaged in page {}, at byte {at}: {what}. Use another backup",
            at / self.meta.page_bytes
        ))
    }

    /// Looks up the buckets with the given names. Fails if any bucket in `needed` is missing.
    pub fn buckets(
        &mut self,
        names: &[&'static str],
        needed: &[&str],
    ) -> io::Result<Vec<(&'static str, Bucket)>> {
        let mut all = Vec::new();
        let mut visit = |element: Element<'_>| {
            if !element.is_bucket || element.value.len() < BUCKET_HEAD_BYTES {
                return Err("an element of the root tree is not a bucket".to_owned());
            }
            if let Some(name) = names.iter().find(|name| name.as_bytes() == element.key) {
                let value = element.value.to_vec();
                let at = element.value_at;
                all.push((*name, Bucket { value, at }));
            }
            Ok(())
        };
        self.node(self.meta.root, 0, 0, &mut Walk::new(&mut visit))?;
        match (needed.iter()).find(|name| all.iter().all(|(other, _)| other != *name)) {
            Some(name) => Err(self.corruption_error(
                self.meta.root * self.meta.page_bytes,
                format_args!("etcd's bucket `{name}` is missing"),
            )),
            None => Ok(all),
        }
    }

    /// Calls `visit` for each element of `bucket`, in key order.
    pub fn each(&mut self, bucket: &Bucket, visit: &mut LeafVisitor<'_>) -> io::Result<()> {
        let mut visit = |element: Element<'_>| {
            if element.is_bucket {
                Err("a bucket holds another bucket".to_owned())
            } else {
                visit(element)
            }
        };
        let walk = &mut Walk::new(&mut visit);
        match read_integer::<8>(&bucket.value, 0) {
            0 => {
                let leaf = &bucket.value[BUCKET_HEAD_BYTES..];
                if leaf.len() < NODE_HEAD_BYTES || read_integer::<2>(leaf, 8) != u64::from(LEAF) {
                    return Err(self.corruption_error(bucket.at, "an inline bucket has no leaf"));
                }
                self.elements(leaf, bucket.at + BUCKET_HEAD_BYTES as u64, 0, walk)
            }
            root => self.node(root, bucket.at, 0, walk),
        }
    }

    /// Reads the tree node at `page` and traverses its subtree. `from` is the file offset of the
    /// reference to it, for error messages.
    fn node(
        &mut self,
        page: u64,
        from: u64,
        depth: usize,
        walk: &mut Walk<'_, '_>,
    ) -> io::Result<()> {
        let Meta {
            page_bytes, pages, ..
        } = self.meta;
        if !(2..pages).contains(&page) {
            let what = format!("it points at page {page}, which is not among the pages of nodes");
            return Err(self.corruption_error(from, what));
        } else if depth > DEPTH_MAX {
            return Err(self.corruption_error(from, "the tree is too deep"));
        }
        let at = page * page_bytes;
        let mut bytes = vec![0; page_bytes as usize];
        self.file.seek(SeekFrom::Start(at))?;
        self.file.read_exact(&mut bytes)?;
        let count = 1 + read_integer::<4>(&bytes, 12);
        if read_integer::<8>(&bytes, 0) != page {
            return Err(self.corruption_error(at, "the page header has the wrong page number"));
        } else if count > pages - page || count * page_bytes > NODE_BYTES_MAX {
            return Err(
                self.corruption_error(at, format_args!("a node of {count} pages is too long"))
            );
        }
        for page in page..page + count {
            let word = &mut self.visited[(page / 64) as usize];
            let bit = 1 << (page % 64);
            if std::mem::replace(word, *word | bit) & bit != 0 {
                return Err(self.corruption_error(from, format_args!("page {page} is used twice")));
            }
        }
        bytes.resize((count * page_bytes) as usize, 0);
        self.file.read_exact(&mut bytes[page_bytes as usize..])?;
        self.elements(&bytes, at, depth, walk)
    }

    fn elements(
        &mut self,
        node: &[u8],
        at: u64,
        depth: usize,
        walk: &mut Walk<'_, '_>,
    ) -> io::Result<()> {
        let kind = read_integer::<2>(node, 8) as u16;
        let count = read_integer::<2>(node, 10) as usize;
        let heads_end = NODE_HEAD_BYTES + count * ELEMENT_BYTES;
        if kind != LEAF && (kind != BRANCH || count == 0) {
            return Err(
                self.corruption_error(at, "the node is neither a leaf nor a branch with children")
            );
        } else if heads_end > node.len() {
            return Err(
                self.corruption_error(at, format_args!("{count} elements do not fit the node"))
            );
        }
        let mut used = heads_end as u64;
        for head in (NODE_HEAD_BYTES..heads_end).step_by(ELEMENT_BYTES) {
            let [a, b, c, d] = [0, 4, 8, 12].map(|field| read_integer::<4>(node, head + field));
            let (flags, position, key_bytes, value_bytes) = match kind {
                LEAF => (a, b, c, d),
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
            if kind == BRANCH {
                self.node(read_integer::<8>(node, head + 8), head_at, depth + 1, walk)?;
                continue;
            }
            let element = Element {
                key: &node[start as usize..middle as usize],
                value: &node[middle as usize..end as usize],
                is_bucket: flags & u64::from(BUCKET) != 0,
                value_at: at + middle,
            };
            (walk.step(element)).map_err(|what| self.corruption_error(at + start, what))?;
        }
        Ok(())
    }
}

impl<'a, 'b> Walk<'a, 'b> {
    fn new(visit: &'a mut LeafVisitor<'b>) -> Self {
        let last_key = Vec::new();
        Self { visit, last_key }
    }

    fn step(&mut self, element: Element<'_>) -> Result<(), String> {
        if *element.key <= *self.last_key {
            return Err("the keys do not ascend".to_owned());
        }
        element.key.clone_into(&mut self.last_key);
        (self.visit)(element)
    }
}
