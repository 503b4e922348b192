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
use crate::record_check::{CheckedRecords, RecordsFault, check_records};
use flate2::bufread::GzDecoder;
use lz4_flex::frame::FrameDecoder;
use std::fmt;
use std::io::{self, BufRead, Read};
use zstd::stream::raw::{DParameter, Decoder as ZstdDecoder, InBuffer, Operation, OutBuffer};

/// The size of the streaming decompression buffer.
const BUFFER_BYTES: usize = 64 * 1024;

/// The largest allowed value of the `produce.decompressed.max.bytes` setting.
const RECORDS_BYTES_MAX: u64 = 1 << 30;

/// The largest buffer that is kept for reuse.
const KEPT_BYTES_MAX: usize = 1024 * 1024;

/// Greatest window of a Zstandard frame, as a power of two (Kafka's reader: zstd-jni's default).
const ZSTD_WINDOW_LOG_MAX: u32 = 27;

/// The magic string at the start of a snappy-java stream.
const XERIAL_MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;

/// Snappy's maximum expansion ratio: a 3-byte element yields at most 64 bytes.
const SNAPPY_RATIO_MAX: usize = 22;

const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// An optional destination for decompressed records.
type OutputBuffer<'a> = Option<&'a mut Vec<u8>>;

/// A batch decompressor and validator that reuses its buffers.
#[derive(Default)]
pub struct Decompressor {
    buffer: Vec<u8>,
    /// The most recently decompressed records.
    records: Vec<u8>,
    zstd: Option<ZstdDecoder<'static>>,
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

    /// Validates the records of a batch whose header and CRC are already checked. Returns their
    /// decompressed size in bytes.
    ///
    /// # Errors
    /// Returns `Record` for a malformed record, `Compression` for an invalid stream, and
    /// `Decompressed` if the size exceeds `bytes_max`.
    pub fn check(&mut self, batch: &[u8], bytes_max: u64) -> Result<u64, BatchError> {
        Ok(self.inspect(batch, bytes_max)?.bytes)
    }

    /// Validates like [`Self::check`], and also reports whether any record has a conditional-append
    /// header (`quorate.if.*`).
    #[doc(hidden)]
    pub fn inspect(&mut self, batch: &[u8], bytes_max: u64) -> Result<CheckedRecords, BatchError> {
        self.look_at(batch, bytes_max, None)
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
        Ok(Records::new(header, self.plain(&header, batch, u64::MAX)?))
    }

    /// Returns a batch's uncompressed record bytes, decompressing at most `bytes_max`.
    #[doc(hidden)]
    pub fn plain<'a>(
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
        let decompressed = self.look_at(batch, bytes_max.min(RECORDS_BYTES_MAX), Some(&mut plain));
        self.records = plain;
        decompressed?;
        Ok(&self.records)
    }

    /// Releases excess memory after a large batch.
    #[doc(hidden)]
    pub fn shrink(&mut self) {
        self.records.clear();
        self.records.shrink_to(KEPT_BYTES_MAX);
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
        self.look_at(batch, bytes_max, Some(into))
    }

    fn look_at(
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
        let checked = self.check_stream(&header, bytes, bytes_max, keep);
        self.release_large_buffers(checked.map_or(u64::MAX, |checked| checked.bytes));
        checked.map_err(|fault| match fault {
            RecordsFault::Record { index, fault } => BatchError::Record { index, fault },
            RecordsFault::TooLarge => BatchError::Decompressed(bytes_max),
            RecordsFault::Source => BatchError::Compression(header.codec()),
        })
    }

    /// Frees the buffer and the Zstandard decoder if a large batch has made them grow.
    fn release_large_buffers(&mut self, decompressed_bytes: u64) {
        if self.buffer.len() > KEPT_BYTES_MAX {
            self.buffer = Vec::new();
        }
        // Its window is as large as what it has seen, at most.
        if decompressed_bytes > KEPT_BYTES_MAX as u64 {
            self.zstd = None;
        }
    }

    fn check_stream(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsFault> {
        match header.codec() {
            Codec::None => check_or_keep(&mut &*bytes, header, bytes_max, keep),
            Codec::Gzip => self.gzip(header, bytes, bytes_max, keep),
            Codec::Snappy => self.snappy(header, bytes, bytes_max, keep),
            Codec::Lz4 => lz4(header, bytes, bytes_max, keep),
            Codec::Zstd => self.zstd(header, bytes, bytes_max, keep),
            Codec::Unknown(_) => Err(RecordsFault::Source),
        }
    }

    fn gzip(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsFault> {
        let mut source = Buffered::new(GzDecoder::new(bytes), &mut self.buffer);
        let checked = check_or_keep(&mut source, header, bytes_max, keep)?;
        nothing_follows(source.reader.into_inner())?;
        Ok(checked)
    }

    fn snappy(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsFault> {
        let (blocks, is_framed) = match bytes.split_at_checked(XERIAL_HEADER_BYTES) {
            Some((start, blocks)) if start.starts_with(XERIAL_MAGIC) => (blocks, true),
            _ => (bytes, false),
        };
        let mut source = Snappy {
            blocks,
            is_framed,
            block: &mut self.buffer,
            at: 0,
            end: 0,
            remaining_bytes: bytes_max,
        };
        check_or_keep(&mut source, header, bytes_max, keep)
    }

    fn zstd(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        bytes_max: u64,
        keep: OutputBuffer<'_>,
    ) -> Result<CheckedRecords, RecordsFault> {
        let source = |_| RecordsFault::Source;
        let decoder = match &mut self.zstd {
            Some(decoder) => decoder,
            none => none.insert(zstd_decoder().map_err(source)?),
        };
        decoder.reinit().map_err(source)?;
        let frame = ZstdFrame {
            decoder,
            bytes,
            is_over: false,
        };
        let mut source = Buffered::new(frame, &mut self.buffer);
        let checked = check_or_keep(&mut source, header, bytes_max, keep)?;
        nothing_follows(source.reader.bytes)?;
        Ok(checked)
    }
}

/// Validates the records read from `source`. If `keep` is a buffer, also appends them to it.
fn check_or_keep(
    source: &mut impl BufRead,
    header: &BatchHeader,
    bytes_max: u64,
    keep: OutputBuffer<'_>,
) -> Result<CheckedRecords, RecordsFault> {
    let Some(into) = keep else {
        return check_records(source, header, bytes_max);
    };
    let start = into.len();
    // One more, which tells that there is too much.
    let read = source.take(bytes_max.saturating_add(1)).read_to_end(into);
    read.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => RecordsFault::TooLarge,
        _ => RecordsFault::Source,
    })?;
    check_records(&mut &into[start..], header, bytes_max)
}

fn nothing_follows(rest: &[u8]) -> Result<(), RecordsFault> {
    if rest.is_empty() {
        Ok(())
    } else {
        Err(RecordsFault::Source)
    }
}

/// A buffered reader that borrows its buffer.
struct Buffered<'a, R> {
    reader: R,
    buffer: &'a mut [u8],
    at: usize,
    end: usize,
}

impl<'a, R> Buffered<'a, R> {
    fn new(reader: R, buffer: &'a mut Vec<u8>) -> Self {
        buffer.resize(BUFFER_BYTES, 0);
        Self {
            reader,
            buffer,
            at: 0,
            end: 0,
        }
    }
}

impl<R: Read> Read for Buffered<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read> BufRead for Buffered<'_, R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.at == self.end {
            self.at = 0;
            self.end = self.reader.read(self.buffer)?;
        }
        Ok(&self.buffer[self.at..self.end])
    }

    fn consume(&mut self, count: usize) {
        self.at += count;
        assert!(self.at <= self.end, "took more than there was");
    }
}

/// Snappy blocks, decompressed one at a time.
struct Snappy<'a> {
    blocks: &'a [u8],
    /// Whether each block has a length prefix.
    is_framed: bool,
    block: &'a mut Vec<u8>,
    at: usize,
    end: usize,
    /// The remaining budget of decompressed bytes.
    remaining_bytes: u64,
}

impl Snappy<'_> {
    fn next_block(&mut self) -> io::Result<()> {
        let block = if self.is_framed {
            let (size, rest) = self.blocks.split_first_chunk().ok_or_else(invalid)?;
            let size = u32::from_be_bytes(*size) as usize;
            let (block, rest) = rest.split_at_checked(size).ok_or_else(invalid)?;
            self.blocks = rest;
            block
        } else {
            std::mem::take(&mut self.blocks)
        };
        let size = snap::raw::decompress_len(block).map_err(|_| invalid())?;
        if size > block.len().saturating_mul(SNAPPY_RATIO_MAX) {
            return Err(invalid());
        }
        if size as u64 > self.remaining_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.remaining_bytes -= size as u64;
        self.block.resize(size, 0);
        let made = snap::raw::Decoder::new().decompress(block, self.block);
        self.at = 0;
        self.end = made.map_err(|_| invalid())?;
        Ok(())
    }
}

fn invalid() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

impl Read for Snappy<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Snappy<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.at == self.end && !self.blocks.is_empty() {
            self.next_block()?;
        }
        Ok(&self.block[self.at..self.end])
    }

    fn consume(&mut self, count: usize) {
        self.at += count;
        assert!(self.at <= self.end, "took more than there was");
    }
}

fn lz4(
    header: &BatchHeader,
    bytes: &[u8],
    bytes_max: u64,
    keep: OutputBuffer<'_>,
) -> Result<CheckedRecords, RecordsFault> {
    // Version 1, independent blocks, no dictionary, nothing reserved. The rest the decoder checks.
    match bytes.split_first_chunk() {
        Some((&LZ4_MAGIC, [flags, ..])) if flags & 0b1110_0011 == 0b0110_0000 => {}
        _ => return Err(RecordsFault::Source),
    }
    let input = Input {
        bytes,
        is_short: false,
    };
    let mut source = FrameDecoder::new(input);
    let checked = check_or_keep(&mut source, header, bytes_max, keep)?;
    let input = source.into_inner();
    if input.is_short {
        return Err(RecordsFault::Source);
    }
    nothing_follows(input.bytes)?;
    Ok(checked)
}

/// A reader that notes any attempt to read past its end. This detects a truncated LZ4 frame, which
/// the LZ4 decoder does not report.
struct Input<'a> {
    bytes: &'a [u8],
    is_short: bool,
}

impl Read for Input<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.is_short |= self.bytes.is_empty() && !into.is_empty();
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
    is_over: bool,
}

impl Read for ZstdFrame<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.is_over || into.is_empty() {
                return Ok(0);
            }
            let mut input = InBuffer::around(self.bytes);
            let mut output = OutBuffer::around(&mut *into);
            let wanted = self.decoder.run(&mut input, &mut output)?;
            let taken = input.pos();
            let made = output.pos();
            self.bytes = &self.bytes[taken..];
            self.is_over = wanted == 0;
            if made > 0 {
                return Ok(made);
            }
            if taken == 0 && !self.is_over {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

#[cfg(test)]
mod tests;
