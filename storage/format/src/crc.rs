//! CRC-32C, with the fastest implementation for each length.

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
