//! The checksum of a mark. Most marks are short, and arithmetic extends their CRC over the zeros.

use super::CRC_FIELD_POSITION;
use crate::crc::{CrcShiftTables, crc32c};

/// The content length up to which the CRC takes a fast path that skips the zero padding. The
/// recovery metadata of a one- or two-block write fits in this length.
const CRC_FAST_PATH_BYTES_MAX: usize = 128;

static PADDING_CRC_SHIFT_TABLES: CrcShiftTables =
    CrcShiftTables::new(CRC_FIELD_POSITION - CRC_FAST_PATH_BYTES_MAX);

/// Writes the CRC of `block` into its last four bytes. The bytes between `used` and the CRC must be
/// zero.
pub(super) fn write_block_crc(block: &mut [u8], used: usize) {
    let crc = if used <= CRC_FAST_PATH_BYTES_MAX {
        !PADDING_CRC_SHIFT_TABLES.advance_over_zeros(!crc32c(&block[..CRC_FAST_PATH_BYTES_MAX]))
    } else {
        crc32c(&block[..CRC_FIELD_POSITION])
    };
    block[CRC_FIELD_POSITION..].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_path_crc_that_skips_zero_padding_equals_the_full_block_crc() {
        let mut block = [0; CRC_FIELD_POSITION + 4];
        for used in 1..2 * CRC_FAST_PATH_BYTES_MAX {
            block[used - 1] = used as u8 | 1;
            write_block_crc(&mut block, used);
            assert_eq!(
                block[CRC_FIELD_POSITION..],
                crc32c(&block[..CRC_FIELD_POSITION]).to_be_bytes()
            );
        }
    }
}
