//! Writes Kafka's primitives into a growing buffer.

use super::places::PatchableFieldRanges;
use crate::EncodeError;
use bytes::Bytes;

/// An output buffer for encoding. Existing contents are preserved.
#[derive(Debug, Default)]
pub struct Writer {
    bytes: Vec<u8>,
    pub(crate) places: PatchableFieldRanges,
    /// If set, collects record buffers and their output positions instead of copying them.
    pub left_out: Option<Vec<(usize, Bytes)>>,
    /// The positions of all length fields, so that tests can corrupt them.
    #[cfg(test)]
    pub(crate) lengths: Vec<LengthAt>,
}

/// The position and encoding of a length prefix in the output, recorded so that tests can corrupt
/// it.
#[cfg(test)]
#[derive(Clone, Copy, Debug)]
pub(crate) struct LengthAt {
    pub(crate) position: usize,
    pub(crate) size: usize,
    pub(crate) compact: bool,
}

impl Writer {
    /// Creates an empty writer.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a writer that appends to `bytes`.
    #[must_use]
    pub fn appending_to(bytes: Vec<u8>) -> Self {
        let mut writer = Self::new();
        writer.bytes = bytes;
        writer
    }

    /// Returns the contents of the buffer.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Consumes the writer and returns its buffer.
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Returns the length of the buffer in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Shortens the buffer to `length` bytes.
    pub(crate) fn truncate(&mut self, length: usize) {
        self.bytes.truncate(length);
    }

    /// Appends `bytes` as they are.
    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends record batches to the output. If `left_out` is set, they are added to that list with
    /// their output position instead of being copied.
    pub(crate) fn write_records(&mut self, records: &Bytes) {
        match &mut self.left_out {
            Some(left_out) => left_out.push((self.bytes.len(), records.clone())),
            None => self.put(records),
        }
    }

    /// Appends a big-endian int32.
    pub fn write_int32(&mut self, value: i32) {
        self.put(&value.to_be_bytes());
    }

    /// Overwrites the int32 at `position`.
    pub fn overwrite_int32(&mut self, position: usize, value: i32) {
        self.bytes[position..position + 4].copy_from_slice(&value.to_be_bytes());
    }

    /// Appends an unsigned varint.
    #[inline]
    pub(crate) fn write_uvarint(&mut self, value: u32) {
        match value {
            ..0x80 => self.bytes.push(value as u8),
            0x80..0x4000 => self.put(&[value as u8 | 0x80, (value >> 7) as u8]),
            _ => self.write_multi_byte_uvarint(value),
        }
    }

    #[cold]
    fn write_multi_byte_uvarint(&mut self, value: u32) {
        let (encoded, width) = encode_uvarint(value);
        self.put(&encoded[..width]);
    }

    /// Writes a compact length, or null for `None`.
    #[inline]
    pub(crate) fn write_compact_length(
        &mut self,
        length: Option<usize>,
        field: &'static str,
    ) -> Result<(), EncodeError> {
        let position = self.len();
        let plus_one = match length {
            None => 0,
            Some(length) => length_to_i32(length, field)?.cast_unsigned() + 1,
        };
        self.write_uvarint(plus_one);
        self.track_length_prefix(position, true);
        Ok(())
    }

    /// Writes an int32 length or count, or -1 for `None`.
    pub(crate) fn write_int32_length(
        &mut self,
        length: Option<usize>,
        field: &'static str,
    ) -> Result<(), EncodeError> {
        let position = self.len();
        self.write_int32(length.map_or(Ok(-1), |length| length_to_i32(length, field))?);
        self.track_length_prefix(position, false);
        Ok(())
    }

    /// Writes an int16 length, or -1 for `None`.
    pub(crate) fn write_int16_length(
        &mut self,
        length: Option<usize>,
        field: &'static str,
    ) -> Result<(), EncodeError> {
        let position = self.len();
        let value = match length {
            None => -1,
            Some(length) => {
                i16::try_from(length).map_err(|_| EncodeError::TooLong { field, length })?
            }
        };
        self.put(&value.to_be_bytes());
        self.track_length_prefix(position, false);
        Ok(())
    }

    /// Writes the number of tagged fields that follow.
    #[inline]
    pub(crate) fn write_tag_count(&mut self, count: u32) {
        let position = self.len();
        self.write_uvarint(count);
        self.track_length_prefix(position, true);
    }

    /// Writes a tagged field: the tag, the size, and the value that `write` produces.
    #[inline]
    pub(crate) fn write_tagged_field(
        &mut self,
        tag: u32,
        field: &'static str,
        write: impl FnOnce(&mut Self) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        self.write_uvarint(tag);
        let size_at = self.len();
        // Reserve one byte for the size, and shift the value in the rare case that it needs more.
        self.put(&[0]);
        write(self)?;
        let length = self.len() - size_at - 1;
        if length >= 0x80 {
            return self.widen_size_prefix(size_at, length, field);
        }
        self.bytes[size_at] = length as u8;
        self.track_widened_prefix(size_at, 1);
        Ok(())
    }

    #[cold]
    fn widen_size_prefix(
        &mut self,
        size_at: usize,
        length: usize,
        field: &'static str,
    ) -> Result<(), EncodeError> {
        let (encoded, width) = encode_uvarint(length_to_i32(length, field)?.cast_unsigned());
        self.bytes
            .splice(size_at..=size_at, encoded[..width].iter().copied());
        self.track_widened_prefix(size_at, width);
        Ok(())
    }

    #[cfg(test)]
    fn track_length_prefix(&mut self, position: usize, compact: bool) {
        let size = self.len() - position;
        self.lengths.push(LengthAt {
            position,
            size,
            compact,
        });
    }

    #[cfg(not(test))]
    fn track_length_prefix(&self, _position: usize, _compact: bool) {}

    #[cfg(test)]
    fn track_widened_prefix(&mut self, size_at: usize, width: usize) {
        for length in &mut self.lengths {
            if length.position > size_at {
                length.position += width - 1;
            }
        }
        self.lengths.push(LengthAt {
            position: size_at,
            size: width,
            compact: true,
        });
    }

    #[cfg(not(test))]
    fn track_widened_prefix(&self, _size_at: usize, _width: usize) {}
}

fn length_to_i32(length: usize, field: &'static str) -> Result<i32, EncodeError> {
    i32::try_from(length).map_err(|_| EncodeError::TooLong { field, length })
}

fn encode_uvarint(mut value: u32) -> ([u8; 5], usize) {
    let mut encoded = [0; 5];
    let mut size = 0;
    loop {
        let low = (value & 0x7f) as u8;
        value >>= 7;
        encoded[size] = if value == 0 { low } else { low | 0x80 };
        size += 1;
        if value == 0 {
            return (encoded, size);
        }
    }
}
