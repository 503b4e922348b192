//! The layout of a bbolt file, for its reader and its writer. Numbers are little-endian.
//!
//! A *node* of a tree takes one page or several. Its head has the number of its first page (u64),
//! its kind (u16), its count of elements (u16), and its count of further pages (u32). The heads of
//! the elements follow, and then their keys and values.
//!
//! | element of | four bytes each |
//! |---|---|
//! | a branch | position, length of the key, the child's page (eight bytes) |
//! | a leaf | flags, position, length of the key, length of the value |
//!
//! A position counts from its element. The values of the root tree are *buckets*: the root page of
//! another tree (u64), and a counter (u64). With page 0, the bucket's only leaf follows inline.

pub const NODE_HEAD_BYTES: usize = 16;
pub const ELEMENT_BYTES: usize = 16;
pub const BUCKET_HEAD_BYTES: usize = 16;

pub const BRANCH: u16 = 1;
pub const LEAF: u16 = 2;
const META: u16 = 4;
/// The flag of a leaf's element whose value is a bucket.
pub const BUCKET: u32 = 1;

const MAGIC: u32 = 0xED0C_DAED;
const FORMAT: u32 = 2;
/// bbolt then finds the free pages itself.
const NO_FREE_LIST: u64 = u64::MAX;
const CHECKSUM_AT: usize = 72;
pub const META_BYTES: usize = CHECKSUM_AT + 8;

/// The number of `N` bytes at `at`. The caller has checked the length.
pub fn number<const N: usize>(bytes: &[u8], at: usize) -> u64 {
    let mut whole = [0; 8];
    whole[..N].copy_from_slice(&bytes[at..at + N]);
    u64::from_le_bytes(whole)
}

pub fn node_head(page: u64, kind: u16, count: u16, further_pages: u32) -> Vec<u8> {
    let parts: [&[u8]; 4] = [
        &page.to_le_bytes(),
        &kind.to_le_bytes(),
        &count.to_le_bytes(),
        &further_pages.to_le_bytes(),
    ];
    parts.concat()
}

/// Pages 0 and 1 each have one. The sound one with the later transaction counts.
#[derive(Clone, Copy)]
pub struct Meta {
    pub page_bytes: u64,
    pub root: u64,
    pub pages: u64,
    pub transaction: u64,
}

/// FNV-1a.
fn checksum(page: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    (page[NODE_HEAD_BYTES..CHECKSUM_AT].iter()).fold(0xcbf2_9ce4_8422_2325, step)
}

impl Meta {
    pub fn has_magic(page: &[u8; META_BYTES]) -> bool {
        number::<4>(page, 16) == u64::from(MAGIC)
    }

    pub fn decode(page: &[u8; META_BYTES]) -> Option<Self> {
        let is_sound = Self::has_magic(page)
            && number::<4>(page, 20) == u64::from(FORMAT)
            && number::<8>(page, CHECKSUM_AT) == checksum(page);
        is_sound.then(|| Self {
            page_bytes: number::<4>(page, 24),
            root: number::<8>(page, 32),
            pages: number::<8>(page, 56),
            transaction: number::<8>(page, 64),
        })
    }

    /// The whole page, whose number follows from the transaction.
    pub fn encode(&self) -> Vec<u8> {
        let mut page = node_head(self.transaction % 2, META, 0, 0);
        for field in [MAGIC, FORMAT, self.page_bytes as u32, 0] {
            page.extend(field.to_le_bytes());
        }
        for field in [self.root, 0, NO_FREE_LIST, self.pages, self.transaction] {
            page.extend(field.to_le_bytes());
        }
        page.extend(checksum(&page).to_le_bytes());
        page.resize(self.page_bytes as usize, 0);
        page
    }
}
