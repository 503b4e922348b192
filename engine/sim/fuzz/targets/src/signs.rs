//! Gives changed bytes the checksums of their content, so that they get past them.

use quorate_format::{BATCH_HEADER_BYTES, MARK_BYTES, crc32c};

/// Where the CRC stands in a batch, and where what it covers begins.
const CRC_AT: usize = 17;
const CHECKED_FROM: usize = 21;

/// Gives each batch, as far as its length makes sense, the CRC of its content.
pub(crate) fn sign_all(bytes: &mut [u8]) {
    let mut at = 0;
    while let Some(head) = bytes.get(at..at + BATCH_HEADER_BYTES) {
        let length: [u8; 4] = head[8..12].try_into().expect("4 bytes");
        let size = (u32::from_be_bytes(length) as usize).saturating_add(12);
        let end = at.saturating_add(size);
        if size < BATCH_HEADER_BYTES || end > bytes.len() {
            return;
        }
        let crc = crc32c(&bytes[at + CHECKED_FROM..end]);
        bytes[at + CRC_AT..at + CHECKED_FROM].copy_from_slice(&crc.to_be_bytes());
        at = end;
    }
}

/// The checksum of a mark is its last four bytes.
pub(crate) fn sign_mark(block: &mut [u8]) {
    let (content, crc) = block.split_at_mut(MARK_BYTES - 4);
    crc.copy_from_slice(&crc32c(content).to_be_bytes());
}
