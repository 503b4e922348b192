//! Batches, as far as checkers tell them apart: by the client that sent them, and by their place
//! and content in a log.

use quorate_format::{BatchError, BatchHeader, batches};
use quorate_raft::{Epoch, Offset};

/// One batch of one client, sent once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpId(pub u64);

/// A batch, as far as logs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// Offset of its first record.
    pub base: Offset,
    /// Offset after its last record (exclusive).
    pub end: Offset,
    /// Its leader epoch.
    pub epoch: Epoch,
    /// [`content_of`] it.
    pub content: u64,
    /// Whether it holds control records: made by a leader, not by a client.
    pub is_control: bool,
}

impl Entry {
    /// The entry of a batch, whose CRC somebody must have checked.
    #[must_use]
    pub fn of(header: &BatchHeader) -> Self {
        Self {
            base: header.base_offset,
            end: header.end_offset(),
            epoch: header.epoch,
            content: content_of(header),
            is_control: header.is_control(),
        }
    }
}

/// Tells a batch from all others, whatever its place in a log: by its CRC, and by what else its
/// header says, so that it is no matter if two of some million CRCs are the same.
#[must_use]
pub fn content_of(header: &BatchHeader) -> u64 {
    let sequence = u64::from(header.base_sequence.cast_unsigned());
    let words = [
        u64::from(header.crc) | (header.size as u64) << 32,
        header.max_timestamp.cast_unsigned(),
        header.producer_id.cast_unsigned() << 32 ^ sequence,
    ];
    words.into_iter().fold(0, |hash: u64, word| {
        let mixed = (hash ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        mixed ^ (mixed >> 32)
    })
}

/// The batches in a run of bytes, each checked by its CRC. After one that is malformed nothing more
/// comes.
pub fn entries_in(bytes: &[u8]) -> impl Iterator<Item = Result<Entry, BatchError>> + '_ {
    batches(bytes).map(|found| found.map(|(header, _)| Entry::of(&header)))
}

/// The same of bytes whose CRCs were just checked.
pub fn entries_in_checked(bytes: &[u8]) -> impl Iterator<Item = Result<Entry, BatchError>> + '_ {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let header = (!rest.is_empty()).then(|| BatchHeader::parse(rest))?;
        rest = match &header {
            Ok(header) => rest.get(header.size..).unwrap_or_default(),
            Err(_) => &[],
        };
        Some(header.map(|header| Entry::of(&header)))
    })
}

/// All batches in a run of bytes.
///
/// # Errors
/// If there is one that is malformed.
pub fn entries_of(bytes: &[u8]) -> Result<Vec<Entry>, BatchError> {
    entries_in(bytes).collect()
}
