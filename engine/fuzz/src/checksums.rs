//! Recomputes the checksums of mutated data, so that it reaches the code behind the checksum tests.

use quorate_format::{BATCH_HEADER_BYTES, MARK_BYTES, crc32c};

/// The position of the CRC in a batch.
const CRC_FIELD_POSITION: usize = 17;
/// The position of the first byte that a batch's CRC covers.
const CRC_COVERAGE_START: usize = 21;

/// Recomputes the CRC of each batch, stopping at the first batch with an invalid length.
pub(crate) fn fix_batch_crcs(bytes: &mut [u8]) {
    let mut at = 0;
    while let Some(head) = bytes.get(at..at + BATCH_HEADER_BYTES) {
        let length: [u8; 4] = head[8..12].try_into().expect("4 bytes");
        let size = (u32::from_be_bytes(length) as usize).saturating_add(12);
        let end = at.saturating_add(size);
        if size < BATCH_HEADER_BYTES || end > bytes.len() {
            return;
        }
        let crc = crc32c(&bytes[at + CRC_COVERAGE_START..end]);
        bytes[at + CRC_FIELD_POSITION..at + CRC_COVERAGE_START].copy_from_slice(&crc.to_be_bytes());
        at = end;
    }
}

/// Recomputes the checksum in the last four bytes of a mark block.
pub(crate) fn fix_segment_mark_crc(block: &mut [u8]) {
    let (content, crc) = block.split_at_mut(MARK_BYTES - 4);
    crc.copy_from_slice(&crc32c(content).to_be_bytes());
}

/// Recomputes the checksum of each sector of `segment` that begins with a stamp of the journal.
pub(crate) fn fix_journal_stamp_crcs(segment: &mut [u8]) {
    for (sector, to_end) in segment.rchunks_exact_mut(512).zip(1..) {
        if sector.starts_with(b"QRJ1") {
            let crc = crc32c(&sector[8..]) ^ to_end;
            sector[4..8].copy_from_slice(&crc.to_be_bytes());
        }
    }
}
