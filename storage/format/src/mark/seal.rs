//! The checksum of a mark. Most marks are short, and arithmetic extends their CRC over the zeros.

use super::CRC_AT;
use crate::crc::{ZeroRunTables, crc32c};

/// The content length up to which the CRC takes a fast path that skips the zero padding. The
/// recovery metadata of a one- or two-block write fits in this length.
const SHORT_BYTES: usize = 128;

static PADDING_SHIFT: ZeroRunTables = ZeroRunTables::new(CRC_AT - SHORT_BYTES);

/// Writes the CRC of `block` into its last four bytes. The bytes between `used` and the CRC must be
/// zero.
pub(super) fn seal(block: &mut [u8], used: usize) {
    let crc = if used <= SHORT_BYTES {
        !PADDING_SHIFT.after(!crc32c(&block[..SHORT_BYTES]))
    } else {
        crc32c(&block[..CRC_AT])
    };
    block[CRC_AT..].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_checksum_of_a_short_mark_equals_that_of_its_whole_block() {
        let mut block = [0; CRC_AT + 4];
        for used in 1..2 * SHORT_BYTES {
            block[used - 1] = used as u8 | 1;
            seal(&mut block, used);
            assert_eq!(block[CRC_AT..], crc32c(&block[..CRC_AT]).to_be_bytes());
        }
    }
}
