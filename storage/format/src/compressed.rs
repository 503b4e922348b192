//! Streaming validation and decompression of record batches.
//!
//! A batch must contain exactly one stream, in a form that Kafka's clients can read:
//! - gzip (RFC 1952), one member.
//! - Snappy, in snappy-java's framing or as one raw block.
//! - LZ4 frames with independent blocks and no dictionary (Kafka: `Lz4BlockInputStream`).
//! - Zstandard (RFC 8878), one frame, with a window of at most 128 MiB.
//!
//! Output size and memory are bounded regardless of what the input claims. Snappy blocks cannot be
//! streamed, so their declared size is checked against the maximum compression ratio first.

use crate::batch::{BATCH_HEADER_BYTES, BatchError, BatchHeader, Codec};
use crate::record::{Records, records};
use crate::record_check::{CheckedRecords, PRODUCED_ITEMS_MAX, RecordsError, check_records};
use flate2::bufread::GzDecoder;
use lz4_flex::frame::FrameDecoder;
use std::fmt;
use std::io::{self, BufRead, Read};
use zstd::stream::raw::{DParameter, Decoder as ZstdDecoder, InBuffer, Operation, OutBuffer};

/// The size of the streaming decompression buffer.
const BUFFER_BYTES: usize = 64 * 1024;

/// The largest allowed value of the `produce.decompressed.max.bytes` setting.
const DECOMPRESSED_BYTES_MAX: u64 = 1 << 30;

/// The largest buffer that is kept for reuse.
const REUSED_BUFFER_BYTES_MAX: usize = 1024 * 1024;

/// Greatest window of a Zstandard frame, as a power of two (Kafka's reader: zstd-jni's default).
const ZSTD_WINDOW_LOG_MAX: u32 = 27;

/// The magic string at the start of a snappy-java stream.
const XERIAL_MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;

/// Snappy's maximum expansion ratio: a 3-byte element yields at most 64 bytes.
const SNAPPY_EXPANSION_RATIO_MAX: usize = 22;

const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// An optional destination for decompressed records.
type OutputBuffer<'a> = Option<&'a mut Vec<u8>>;

/// A batch decompressor and validator that reuses its buffers.
#[derive(Default)]
pub struct Decompressor {
    buffer: Vec<u8>,
    /// The most recently decompressed records.
    records: Vec<u8>,
    zstd_decoder: Option<ZstdDecoder<'static>>,
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor").finish_non_exhaustive()
    }
}

impl Decompressor {
    /// Creates a decompressor without allocating.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Validates the records of a produced batch whose header and CRC are already checked. Returns
    /// their decompressed size in bytes.
    ///
    /// # Errors
    /// Returns `Record` for a malformed record or too many records and headers, `Compression` for
    /// an invalid stream, and `Decompressed` if the size exceeds `bytes_max`.
    pub fn check(&mut self, batch: &[u8], bytes_max: u64) -> Result<u64, BatchError> {
        Ok(self
            .validate_and_summarize(batch, bytes_max)?
            .uncompressed_bytes)
    }

    /// Validates like [`Self::check`], and also reports whether any record has a conditional-append
    /// header (`quorate.if.*`).
    pub fn validate_and_summarize(
        &mut self,
        batch: &[u8],
        bytes_max: u64,
    ) -> Result<CheckedRecords, BatchError> {
        self.validate_with_output(batch, bytes_max, None)
    }

    /// Iterates over a batch's records, decompressing them if needed. The CRC is not checked.
    ///
    /// # Errors
    /// See [`records`] and [`Self::check`]. The decompressed size is limited to 1 GiB.
    pub fn records<'a>(&'a mut self, batch: &'a [u8]) -> Result<Records<'a>, BatchError> {
        let header = BatchHeader::parse(batch)?;
        if header.codec() == Codec::None {
            return records(batch);
        }
        Ok(Records::new(
            header,
            self.uncompressed_record_bytes(&header, batch, u64::MAX)?,
        ))
    }

    /// Returns a batch's uncompressed record bytes, decompressing at most `bytes_max`.
    pub fn uncompressed_record_bytes<'a>(
        &'a mut self,
        header: &BatchHeader,
        batch: &'a [u8],
        bytes_max: u64,
    ) -> Result<&'a [u8], BatchError> {
        if header.codec() == Codec::None {
            return Ok(&batch[BATCH_HEADER_BYTES..header.size]);
        }
        let mut plain = std::mem::take(&mut self.records);
        plain.clear();
        let decompressed = self.validate_with_output(
            batch,
            bytes_max.min(DECOMPRESSED_BYTES_MAX),
            Some(&mut plain),
        );
        self.records = plain;
        decompressed?;
        Ok(&self.records)
    }

    /// Releases excess memory after a large batch.
    pub fn shrink_buffers(&mut self) {
        self.records.clear();
        self.records.shrink_to(REUSED_BUFFER_BYTES_MAX);
    }

    /// Validates a batch and appends its decompressed records to `into`.
    ///
    /// # Errors
    /// See [`Self::check`]. `into` may then hold partial output.
    pub(crate) fn decompress(
        &mut self,
        batch: &[u8],
        bytes_max: u64,
        into: &mut Vec<u8>,
    ) -> Result<CheckedRecords, BatchError> {
        self.validate_with_output(batch, bytes_max, Some(into))
    }

    fn validate_with_output(
        &mut self,
        batch: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, BatchError> {
        let header = BatchHeader::parse(batch)?;
        let Some(bytes) = batch.get(BATCH_HEADER_BYTES..header.size) else {
            let needed = header.size;
            let found = batch.len();
            return Err(BatchError::Cut { needed, found });
        };
        let checked = self.validate_compressed_stream(&header, bytes, bytes_max, keep);
        self.release_large_buffers(checked.map_or(u64::MAX, |checked| checked.uncompressed_bytes));
        checked.map_err(|fault| match fault {
            RecordsError::Record { index, fault } => BatchError::Record { index, fault },
            RecordsError::TooLarge => BatchError::Decompressed(bytes_max),
            RecordsError::Source => BatchError::Compression(header.codec()),
        })
    }

    /// Frees the buffer and the Zstandard decoder if a large batch has made them grow.
    fn release_large_buffers(&mut self, decompressed_bytes: u64) {
        if self.buffer.len() > REUSED_BUFFER_BYTES_MAX {
            self.buffer = Vec::new();
        }
        // Its window is as large as what it has seen, at most.
        if decompressed_bytes > REUSED_BUFFER_BYTES_MAX as u64 {
            self.zstd_decoder = None;
        }
    }

    fn validate_compressed_stream(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsError> {
        match header.codec() {
            Codec::None => validate_and_copy_records(&mut &*bytes, header, bytes_max, keep),
            Codec::Gzip => self.validate_gzip(header, bytes, bytes_max, keep),
            Codec::Snappy => self.validate_snappy(header, bytes, bytes_max, keep),
            Codec::Lz4 => validate_lz4(header, bytes, bytes_max, keep),
            Codec::Zstd => self.validate_zstd(header, bytes, bytes_max, keep),
            Codec::Unknown(_) => Err(RecordsError::Source),
        }
    }

    fn validate_gzip(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsError> {
        let mut source = BorrowedBufReader::new(GzDecoder::new(bytes), &mut self.buffer);
        let checked = validate_and_copy_records(&mut source, header, bytes_max, keep)?;
        check_no_trailing_bytes(source.reader.into_inner())?;
        Ok(checked)
    }

    fn validate_snappy(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsError> {
        let (compressed_blocks, has_block_length_prefixes) =
            match bytes.split_at_checked(XERIAL_HEADER_BYTES) {
                Some((start, blocks)) if start.starts_with(XERIAL_MAGIC) => (blocks, true),
                _ => (bytes, false),
            };
        let mut source = SnappyReader {
            compressed_blocks,
            has_block_length_prefixes,
            decompressed_block: &mut self.buffer,
            read_position: 0,
            filled_len: 0,
            output_budget_bytes: bytes_max,
        };
        validate_and_copy_records(&mut source, header, bytes_max, keep)
    }

    fn validate_zstd(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsError> {
        let source = |_| RecordsError::Source;
        let decoder = match &mut self.zstd_decoder {
            Some(decoder) => decoder,
            none => none.insert(zstd_decoder().map_err(source)?),
        };
        decoder.reinit().map_err(source)?;
        let frame = ZstdFrame {
            decoder,
            bytes,
            is_finished: false,
        };
        let mut source = BorrowedBufReader::new(frame, &mut self.buffer);
        let checked = validate_and_copy_records(&mut source, header, bytes_max, keep)?;
        check_no_trailing_bytes(source.reader.bytes)?;
        Ok(checked)
    }
}

/// Validates the records read from `source`. If `keep` is a buffer, also appends them to it, and
/// allows any number of them, because a stored batch must remain readable.
fn validate_and_copy_records(
    source: &mut impl BufRead,
    header: &BatchHeader,
    bytes_max: u64,
    keep: OutputBuffer<'_>,
) -> Result<CheckedRecords, RecordsError> {
    let Some(into) = keep else {
        return check_records(source, header, bytes_max, PRODUCED_ITEMS_MAX);
    };
    let start = into.len();
    // One more, which tells that there is too much.
    let read = source.take(bytes_max.saturating_add(1)).read_to_end(into);
    read.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => RecordsError::TooLarge,
        _ => RecordsError::Source,
    })?;
    check_records(&mut &into[start..], header, bytes_max, u64::MAX)
}

fn check_no_trailing_bytes(rest: &[u8]) -> Result<(), RecordsError> {
    if rest.is_empty() {
        Ok(())
    } else {
        Err(RecordsError::Source)
    }
}

/// A buffered reader that borrows its buffer.
struct BorrowedBufReader<'a, R> {
    reader: R,
    buffer: &'a mut [u8],
    read_position: usize,
    filled_len: usize,
}

impl<'a, R> BorrowedBufReader<'a, R> {
    fn new(reader: R, buffer: &'a mut Vec<u8>) -> Self {
        buffer.resize(BUFFER_BYTES, 0);
        Self {
            reader,
            buffer,
            read_position: 0,
            filled_len: 0,
        }
    }
}

impl<R: Read> Read for BorrowedBufReader<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read> BufRead for BorrowedBufReader<'_, R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.read_position == self.filled_len {
            self.read_position = 0;
            self.filled_len = self.reader.read(self.buffer)?;
        }
        Ok(&self.buffer[self.read_position..self.filled_len])
    }

    fn consume(&mut self, count: usize) {
        self.read_position += count;
        assert!(
            self.read_position <= self.filled_len,
            "took more than there was"
        );
    }
}

/// Snappy blocks, decompressed one at a time.
struct SnappyReader<'a> {
    compressed_blocks: &'a [u8],
    /// Whether each block has a length prefix.
    has_block_length_prefixes: bool,
    decompressed_block: &'a mut Vec<u8>,
    read_position: usize,
    filled_len: usize,
    /// The remaining budget of decompressed bytes.
    output_budget_bytes: u64,
}

impl SnappyReader<'_> {
    fn next_block(&mut self) -> io::Result<()> {
        let block = if self.has_block_length_prefixes {
            let (size, rest) = self
                .compressed_blocks
                .split_first_chunk()
                .ok_or_else(invalid_data_error)?;
            let size = u32::from_be_bytes(*size) as usize;
            let (block, rest) = rest.split_at_checked(size).ok_or_else(invalid_data_error)?;
            self.compressed_blocks = rest;
            block
        } else {
            std::mem::take(&mut self.compressed_blocks)
        };
        let size = snap::raw::decompress_len(block).map_err(|_| invalid_data_error())?;
        if size > block.len().saturating_mul(SNAPPY_EXPANSION_RATIO_MAX) {
            return Err(invalid_data_error());
        }
        if size as u64 > self.output_budget_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.output_budget_bytes -= size as u64;
        self.decompressed_block.resize(size, 0);
        let made = snap::raw::Decoder::new().decompress(block, self.decompressed_block);
        self.read_position = 0;
        self.filled_len = made.map_err(|_| invalid_data_error())?;
        Ok(())
    }
}

fn invalid_data_error() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

impl Read for SnappyReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for SnappyReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.read_position == self.filled_len && !self.compressed_blocks.is_empty() {
            self.next_block()?;
        }
        Ok(&self.decompressed_block[self.read_position..self.filled_len])
    }

    fn consume(&mut self, count: usize) {
        self.read_position += count;
        assert!(
            self.read_position <= self.filled_len,
            "took more than there was"
        );
    }
}

fn validate_lz4(
    header: &BatchHeader,
    bytes: &[u8],
    bytes_max: u64,
    keep: OutputBuffer<'_>,
) -> Result<CheckedRecords, RecordsError> {
    // Version 1, independent blocks, no dictionary, nothing reserved. The rest the decoder checks.
    match bytes.split_first_chunk() {
        Some((&LZ4_MAGIC, [flags, ..])) if flags & 0b1110_0011 == 0b0110_0000 => {}
        _ => return Err(RecordsError::Source),
    }
    let input = EofDetectingReader {
        bytes,
        has_read_past_end: false,
    };
    let mut source = FrameDecoder::new(input);
    let checked = validate_and_copy_records(&mut source, header, bytes_max, keep)?;
    let input = source.into_inner();
    if input.has_read_past_end {
        return Err(RecordsError::Source);
    }
    check_no_trailing_bytes(input.bytes)?;
    Ok(checked)
}

/// A reader that notes any attempt to read past its end. This detects a truncated LZ4 frame, which
/// the LZ4 decoder does not report.
struct EofDetectingReader<'a> {
    bytes: &'a [u8],
    has_read_past_end: bool,
}

impl Read for EofDetectingReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.has_read_past_end |= self.bytes.is_empty() && !into.is_empty();
        self.bytes.read(into)
    }
}

fn zstd_decoder() -> io::Result<ZstdDecoder<'static>> {
    let mut decoder = ZstdDecoder::new()?;
    decoder.set_parameter(DParameter::WindowLogMax(ZSTD_WINDOW_LOG_MAX))?;
    Ok(decoder)
}

/// One Zstandard frame.
struct ZstdFrame<'a> {
    decoder: &'a mut ZstdDecoder<'static>,
    /// The remaining compressed input.
    bytes: &'a [u8],
    is_finished: bool,
}

impl Read for ZstdFrame<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.is_finished || into.is_empty() {
                return Ok(0);
            }
            let mut input = InBuffer::around(self.bytes);
            let mut output = OutBuffer::around(&mut *into);
            let wanted = self.decoder.run(&mut input, &mut output)?;
            let taken = input.pos();
            let made = output.pos();
            self.bytes = &self.bytes[taken..];
            self.is_finished = wanted == 0;
            if made > 0 {
                return Ok(made);
            }
            if taken == 0 && !self.is_finished {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

#[cfg(test)]
mod tests;
