//! The checksum of a mark. Most marks are short, and arithmetic extends their CRC over the zeros.

use super::CRC_AT;
use crate::batch::crc32c;

/// The mark of a group of one or two blocks has only zeros from here on.
const SHORT_BYTES: usize = 128;

/// The polynomial, with its bits reversed.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// The effect of a run of zeros on each byte of the CRC's state.
struct Zeros([[u32; 256]; 4]);

impl Zeros {
    const fn new(bytes: usize) -> Self {
        let mut table = [[0; 256]; 4];
        let (mut state, mut bit) = (1 << 31, 8 * bytes + 31);
        while bit > 0 {
            state = (state >> 1) ^ ((state & 1) * POLYNOMIAL);
            bit -= 1;
            let mut byte = 0;
            while bit < 32 && byte < 256 {
                table[bit / 8][byte] ^= state * (byte as u32 >> (bit % 8) & 1);
                byte += 1;
            }
        }
        Self(table)
    }

    fn after(&self, state: u32) -> u32 {
        let bytes = self.0.iter().zip(state.to_le_bytes());
        bytes.fold(0, |sum, (table, byte)| sum ^ table[usize::from(byte)])
    }
}

static REST: Zeros = Zeros::new(CRC_AT - SHORT_BYTES);

/// Writes the checksum of a block that has only zeros from `used` on.
pub(super) fn seal(block: &mut [u8], used: usize) {
    let crc = if used <= SHORT_BYTES {
        !REST.after(!crc32c(&block[..SHORT_BYTES]))
    } else {
        crc32c(&block[..CRC_AT])
    };
    block[CRC_AT..].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_mark_has_the_checksum_of_its_whole_block() {
        let mut block = [0; CRC_AT + 4];
        for used in 1..2 * SHORT_BYTES {
            block[used - 1] = used as u8 | 1;
            seal(&mut block, used);
            assert_eq!(block[CRC_AT..], crc32c(&block[..CRC_AT]).to_be_bytes());
        }
    }
}
