//! CRC-32C, and the arithmetic that joins the CRCs of two parts.

/// The largest input that `crc_fast` handles without a setup cost. Slightly larger inputs are
/// faster to checksum in pieces of this size.
const FAST_CRC_CHUNK_BYTES: usize = 256;

static CHUNK_CRC_SHIFT_TABLES: CrcShiftTables = CrcShiftTables::new(FAST_CRC_CHUNK_BYTES);

/// Computes the CRC-32C (Castagnoli) of `bytes`, the checksum that record batches use.
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    if bytes.len() > 3 * FAST_CRC_CHUNK_BYTES {
        return crc_fast::crc32_iscsi(bytes);
    }
    let (first, pieces) = bytes.as_rchunks::<FAST_CRC_CHUNK_BYTES>();
    pieces
        .iter()
        .fold(crc_fast::crc32_iscsi(first), |crc, piece| {
            CHUNK_CRC_SHIFT_TABLES.advance_over_zeros(crc) ^ crc_fast::crc32_iscsi(piece)
        })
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
    fn combined_crc_of_parts_equals_the_crc_of_the_whole() {
        let bytes: Vec<u8> = (0..4 * FAST_CRC_CHUNK_BYTES)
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
