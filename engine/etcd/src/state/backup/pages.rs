//! The bbolt file layout, shared by the reader and the writer. Numbers are little-endian.
//!
//! A tree *node* occupies one or more pages. Its header contains its first page number (u64), its
//! type (u16), its element count (u16) and its number of overflow pages (u32). The element headers
//! follow, and then the keys and values.
//!
//! | node type | element header (four bytes per field) |
//! |---|---|
//! | branch | position, key length, child page (eight bytes) |
//! | leaf | flags, position, key length, value length |
//!
//! A position is relative to its element header. The values of the root tree are *buckets*: the
//! root page of another tree (u64) and a counter (u64). If the root page is 0, the bucket's only
//! leaf follows inline.

pub const NODE_HEADER_BYTES: usize = 16;
pub const ELEMENT_HEADER_BYTES: usize = 16;
pub const BUCKET_HEADER_BYTES: usize = 16;

pub const BRANCH_PAGE_FLAG: u16 = 1;
pub const LEAF_PAGE_FLAG: u16 = 2;
const META_PAGE_FLAG: u16 = 4;
/// The flag that marks a leaf element whose value is a bucket.
pub const BUCKET_ELEMENT_FLAG: u32 = 1;

const MAGIC: u32 = 0xED0C_DAED;
const FORMAT_VERSION: u32 = 2;
/// The freelist page number that means no freelist is stored, so that bbolt rebuilds it.
const NO_FREE_LIST: u64 = u64::MAX;
const CHECKSUM_OFFSET: usize = 72;
pub const META_BYTES: usize = CHECKSUM_OFFSET + 8;

/// Reads an `N`-byte little-endian integer at offset `at`. The caller must have checked the bounds.
pub fn read_integer<const N: usize>(bytes: &[u8], at: usize) -> u64 {
    let mut whole = [0; 8];
    whole[..N].copy_from_slice(&bytes[at..at + N]);
    u64::from_le_bytes(whole)
}

pub fn encode_node_header(page: u64, kind: u16, count: u16, further_pages: u32) -> Vec<u8> {
    let parts: [&[u8]; 4] = [
        &page.to_le_bytes(),
        &kind.to_le_bytes(),
        &count.to_le_bytes(),
        &further_pages.to_le_bytes(),
    ];
    parts.concat()
}

/// The contents of a bbolt meta page. Pages 0 and 1 each hold one, and the valid one with the
/// higher transaction ID is used.
#[derive(Clone, Copy)]
pub struct MetaPage {
    pub page_bytes: u64,
    pub root_page: u64,
    pub page_count: u64,
    pub transaction_id: u64,
}

/// Computes the FNV-1a checksum of a meta page.
fn checksum(page: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    (page[NODE_HEADER_BYTES..CHECKSUM_OFFSET].iter()).fold(0xcbf2_9ce4_8422_2325, step)
}

impl MetaPage {
    pub fn has_magic(page: &[u8; META_BYTES]) -> bool {
        read_integer::<4>(page, 16) == u64::from(MAGIC)
    }

    pub fn decode(page: &[u8; META_BYTES]) -> Option<Self> {
        let is_sound = Self::has_magic(page)
            && read_integer::<4>(page, 20) == u64::from(FORMAT_VERSION)
            && read_integer::<8>(page, CHECKSUM_OFFSET) == checksum(page);
        is_sound.then(|| Self {
            page_bytes: read_integer::<4>(page, 24),
            root_page: read_integer::<8>(page, 32),
            page_count: read_integer::<8>(page, 56),
            transaction_id: read_integer::<8>(page, 64),
        })
    }

    /// Encodes a complete meta page. Its page number is the transaction ID modulo 2.
    pub fn encode(&self) -> Vec<u8> {
        let mut page = encode_node_header(self.transaction_id % 2, META_PAGE_FLAG, 0, 0);
        for field in [MAGIC, FORMAT_VERSION, self.page_bytes as u32, 0] {
            page.extend(field.to_le_bytes());
        }
        for field in [
            self.root_page,
            0,
            NO_FREE_LIST,
            self.page_count,
            self.transaction_id,
        ] {
            page.extend(field.to_le_bytes());
        }
        page.extend(checksum(&page).to_le_bytes());
        page.resize(self.page_bytes as usize, 0);
        page
    }
}
