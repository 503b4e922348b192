//! Compresses records in the formats that Kafka's clients read, for compaction and for the client.

use crate::batch::Codec;
use flate2::Compression;
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};
use std::io::{self, Write};

/// The uncompressed size of a Snappy block, chosen to match snappy-java.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;

/// The snappy-java stream header: a magic string and two version numbers.
const SNAPPY_HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

/// Compresses `records` into one stream.
///
/// # Errors
/// Returns the codec's error, or `Unsupported` for an unknown codec.
pub(crate) fn compress(codec: Codec, records: &[u8]) -> io::Result<Vec<u8>> {
    match codec {
        Codec::None => Ok(records.to_vec()),
        Codec::Gzip => {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(records)?;
            encoder.finish()
        }
        Codec::Snappy => compress_snappy(records),
        Codec::Lz4 => {
            let info = FrameInfo::new().block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
            encoder.write_all(records)?;
            encoder.finish().map_err(io::Error::other)
        }
        // This frame names its content size. librdkafka cannot read a large one without it.
        Codec::Zstd => zstd::bulk::compress(records, 0),
        Codec::Unknown(_) => Err(io::ErrorKind::Unsupported.into()),
    }
}

fn compress_snappy(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = SNAPPY_HEADER.to_vec();
    for block in records.chunks(SNAPPY_BLOCK_BYTES) {
        let block = snap::raw::Encoder::new()
            .compress_vec(block)
            .map_err(io::Error::other)?;
        let size = u32::try_from(block.len()).map_err(io::Error::other)?;
        out.extend_from_slice(&size.to_be_bytes());
        out.extend_from_slice(&block);
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zstd_frame_header_includes_the_content_size() {
        let frame = compress(Codec::Zstd, &vec![7; 1 << 20]).unwrap();
        let size = zstd::zstd_safe::get_frame_content_size(&frame);
        assert_eq!(size.ok().flatten(), Some(1 << 20));
    }
}
