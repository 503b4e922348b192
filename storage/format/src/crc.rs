//! CRC-32C, and the arithmetic that extends a CRC over zeros.

/// The largest input that is faster without the setup of `crc_fast`'s vector code.
const SCALAR_CRC_BYTES_MAX: usize = 767;

/// Computes the CRC-32C (Castagnoli) of `bytes`, the checksum that record batches use.
#[inline]
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    if bytes.len() <= SCALAR_CRC_BYTES_MAX {
        crc32c::crc32c(bytes)
    } else {
        vector_crc32c(bytes)
    }
}

#[inline(never)]
fn vector_crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The polynomial, with its bits reversed.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Lookup tables that advance a CRC over a fixed number of zero bytes.
pub(crate) struct CrcShiftTables([[u32; 256]; 4]);

impl CrcShiftTables {
    pub(crate) const fn new(bytes: usize) -> Self {
        let mut table = [[0; 256]; 4];
        let mut state = 1 << 31;
        let mut bit = 8 * bytes + 31;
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

    pub(crate) fn advance_over_zeros(&self, state: u32) -> u32 {
        let bytes = self.0.iter().zip(state.to_le_bytes());
        bytes.fold(0, |sum, (table, byte)| sum ^ table[usize::from(byte)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_inputs_get_the_same_kind_of_checksum() {
        let bytes: Vec<u8> = (0..2 * SCALAR_CRC_BYTES_MAX)
            .map(|at| (at * at % 251) as u8)
            .collect();
        for length in 0..bytes.len() {
            assert_eq!(
                crc32c(&bytes[..length]),
                crc_fast::crc32_iscsi(&bytes[..length]),
                "{length}"
            );
        }
    }
}
