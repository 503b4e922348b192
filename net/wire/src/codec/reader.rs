//! Decodes Kafka's primitive types from untrusted input.
//!
//! Every length is checked against the remaining input before slicing or allocating. The reader
//! never panics or recurses, and allocation is bounded by a constant multiple of the input size.

use super::places::PatchableFieldRanges;
use crate::DecodeError;
use bytes::Bytes;

/// The default limit on the total number of array elements in one message.
///
/// Real messages have only a few. An empty string takes one byte on the wire but 24 in memory, so
/// without this limit a frame could expand more than twentyfold.
pub const ELEMENTS_MAX: usize = 10_000;

/// A cursor over received bytes. Records are returned as zero-copy slices.
#[derive(Debug)]
pub struct Reader<'a> {
    bytes: &'a Bytes,
    /// The unread input.
    rest: &'a [u8],
    /// The exclusive end position of the input, or of the current tagged field.
    end: usize,
    elements_left: usize,
    pub(crate) places: PatchableFieldRanges,
    /// The bytes allocated for arrays, tracked so that tests can check the bound.
    #[cfg(test)]
    pub(crate) reserved_bytes: usize,
}

/// The decoder's position within the tagged fields of a struct.
pub(crate) struct TaggedFieldCursor {
    /// The tag of the current field, or [`NO_TAG`].
    current_tag: u64,
    /// The number of tagged fields after the current one.
    remaining_fields: u32,
    outer_end_position: usize,
    struct_name: &'static str,
}

/// A sentinel greater than every valid tag.
const NO_TAG: u64 = u64::MAX;

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `bytes`.
    #[must_use]
    pub fn new(bytes: &'a Bytes) -> Self {
        Self {
            bytes,
            rest: bytes,
            end: bytes.len(),
            elements_left: ELEMENTS_MAX,
            places: PatchableFieldRanges::default(),
            #[cfg(test)]
            reserved_bytes: 0,
        }
    }

    /// Sets how many more array elements the message may contain.
    pub(crate) fn set_array_element_budget(&mut self, count: usize) {
        self.elements_left = count;
    }

    /// Returns the number of unread bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Returns the number of bytes consumed.
    #[must_use]
    pub fn position(&self) -> usize {
        self.end - self.rest.len()
    }

    /// Checks that everything was read.
    ///
    /// # Errors
    /// `TrailingBytes` if not.
    pub fn finish(&self) -> Result<(), DecodeError> {
        match self.remaining() {
            0 => Ok(()),
            unread => Err(DecodeError::TrailingBytes { unread }),
        }
    }

    /// Decodes the last `length` consumed bytes as Latin-1.
    pub(crate) fn reread_as_latin1(&self, length: usize) -> String {
        let read = &self.bytes[..self.position()];
        let last = &read[read.len().saturating_sub(length)..];
        last.iter().map(|byte| char::from(*byte)).collect()
    }

    #[inline]
    pub(crate) fn take_bytes(
        &mut self,
        length: usize,
        field: &'static str,
    ) -> Result<&'a [u8], DecodeError> {
        self.rest
            .split_off(..length)
            .ok_or_else(|| self.truncated_error(length, field))
    }

    #[inline]
    fn truncated_error(&self, needed: usize, field: &'static str) -> DecodeError {
        DecodeError::Truncated {
            field,
            needed,
            remaining: self.remaining(),
        }
    }

    /// Reads the next `N` bytes.
    #[inline]
    pub(crate) fn read_byte_array<const N: usize>(
        &mut self,
        field: &'static str,
    ) -> Result<[u8; N], DecodeError> {
        let bytes = self.take_bytes(N, field)?;
        Ok(bytes.try_into().expect("take gave N bytes"))
    }

    /// Reads the next `length` bytes without copying.
    pub(crate) fn read_shared_bytes(
        &mut self,
        length: usize,
        field: &'static str,
    ) -> Result<Bytes, DecodeError> {
        let start = self.position();
        self.take_bytes(length, field)?;
        Ok(self.bytes.slice(start..start + length))
    }

    pub(crate) fn read_int16(&mut self, field: &'static str) -> Result<i16, DecodeError> {
        Ok(i16::from_be_bytes(self.read_byte_array(field)?))
    }

    pub(crate) fn read_int32(&mut self, field: &'static str) -> Result<i32, DecodeError> {
        Ok(i32::from_be_bytes(self.read_byte_array(field)?))
    }

    /// Reads an unsigned 32-bit varint of at most 5 bytes.
    #[inline]
    pub(crate) fn read_uvarint(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        let value;
        (value, self.rest) = match *self.rest {
            [only @ ..0x80, ref rest @ ..] => (u32::from(only), rest),
            [low, high @ ..0x80, ref rest @ ..] => {
                (u32::from(low & 0x7f) | u32::from(high) << 7, rest)
            }
            _ => return self.read_multi_byte_uvarint(field),
        };
        Ok(value)
    }

    #[cold]
    fn read_multi_byte_uvarint(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        let mut value = 0_u32;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.read_byte_array(field)?;
            let low = u32::from(byte & 0x7f);
            if shift == 28 && byte > 0x0f {
                break;
            }
            value |= low << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::VarintRange { field })
    }

    /// Reads a compact length, which is encoded as the length plus one, or 0 for null.
    #[inline]
    pub(crate) fn read_compact_length(
        &mut self,
        field: &'static str,
    ) -> Result<Option<usize>, DecodeError> {
        let plus_one = self.read_uvarint(field)?;
        Ok(plus_one.checked_sub(1).map(|length| length as usize))
    }

    /// Validates a non-compact length: -1 means null, and lower values are errors.
    pub(crate) fn validate_signed_length(
        length: i32,
        field: &'static str,
    ) -> Result<Option<usize>, DecodeError> {
        match usize::try_from(length) {
            Ok(length) => Ok(Some(length)),
            Err(_) if length == -1 => Ok(None),
            Err(_) => Err(DecodeError::NegativeLength {
                field,
                length: i64::from(length),
            }),
        }
    }

    /// Validates an array length before allocating. `count` elements of at least `size_min` bytes
    /// must fit in the remaining input. They also count toward the limit on array elements per
    /// message.
    #[inline]
    pub(crate) fn check_array_length(
        &mut self,
        count: usize,
        size_min: usize,
        field: &'static str,
    ) -> Result<(), DecodeError> {
        let remaining = self.remaining();
        if count.saturating_mul(size_min.max(1)) > remaining {
            return Err(DecodeError::CountTooLarge {
                field,
                count,
                remaining,
            });
        }
        self.elements_left = self
            .elements_left
            .checked_sub(count)
            .ok_or(DecodeError::TooManyElements { field, count })?;
        Ok(())
    }

    /// Starts reading the tagged fields of `struct_name`. Reads are then confined to one field at a
    /// time.
    #[inline(always)]
    pub(crate) fn begin_tagged_fields(
        &mut self,
        struct_name: &'static str,
    ) -> Result<TaggedFieldCursor, DecodeError> {
        let remaining_fields = self.read_uvarint(struct_name)?;
        let mut tags = TaggedFieldCursor {
            current_tag: NO_TAG,
            remaining_fields,
            outer_end_position: self.end,
            struct_name,
        };
        if remaining_fields > 0 {
            self.enter_first_tagged_field(&mut tags)?;
        }
        Ok(tags)
    }

    fn enter_first_tagged_field(
        &mut self,
        tags: &mut TaggedFieldCursor,
    ) -> Result<(), DecodeError> {
        // A tagged field takes two bytes at least: its tag and its size.
        if tags.remaining_fields as usize > self.remaining() / 2 {
            return Err(DecodeError::CountTooLarge {
                field: tags.struct_name,
                count: tags.remaining_fields as usize,
                remaining: self.remaining(),
            });
        }
        self.enter_tagged_field(tags)
    }

    #[inline(always)]
    fn enter_tagged_field(&mut self, tags: &mut TaggedFieldCursor) -> Result<(), DecodeError> {
        let field = tags.struct_name;
        let tag = self.read_uvarint(field)?;
        if let Ok(previous) = u32::try_from(tags.current_tag)
            && previous >= tag
        {
            return Err(DecodeError::TagOrder {
                field,
                tag,
                previous,
            });
        }
        (tags.current_tag, tags.remaining_fields) = (tag.into(), tags.remaining_fields - 1);
        let size = self.read_uvarint(field)? as usize;
        let own = self.take_bytes(size, field)?;
        (self.end, self.rest) = (self.position(), own);
        Ok(())
    }

    /// Skips fields with lower tags, and returns whether the next field has `tag`.
    #[inline(always)]
    pub(crate) fn find_tag(
        &mut self,
        tags: &mut TaggedFieldCursor,
        tag: u64,
    ) -> Result<bool, DecodeError> {
        if tags.current_tag < tag {
            self.skip_tags_before(tags, tag)?;
        }
        Ok(tags.current_tag == tag)
    }

    #[cold]
    fn skip_tags_before(
        &mut self,
        tags: &mut TaggedFieldCursor,
        tag: u64,
    ) -> Result<(), DecodeError> {
        while tags.current_tag < tag {
            self.rest = &[];
            self.next_tag(tags)?;
        }
        Ok(())
    }

    /// Checks that the current tagged field is fully consumed, and advances to the next.
    pub(crate) fn next_tag(&mut self, tags: &mut TaggedFieldCursor) -> Result<(), DecodeError> {
        if !self.rest.is_empty() {
            return Err(DecodeError::TagSize {
                field: tags.struct_name,
                tag: tags.current_tag as u32,
                unread: self.remaining(),
            });
        }
        (self.end, self.rest) = (
            tags.outer_end_position,
            &self.bytes[self.end..tags.outer_end_position],
        );
        if tags.remaining_fields > 0 {
            return self.enter_tagged_field(tags);
        }
        tags.current_tag = NO_TAG;
        Ok(())
    }

    /// Skips the remaining tagged fields.
    #[inline(always)]
    pub(crate) fn skip_remaining_tags(
        &mut self,
        tags: &mut TaggedFieldCursor,
    ) -> Result<(), DecodeError> {
        self.find_tag(tags, NO_TAG).map(drop)
    }

    /// Skips an entire section of tagged fields.
    #[inline]
    pub(crate) fn skip_tags(&mut self, owner: &'static str) -> Result<(), DecodeError> {
        let mut tags = self.begin_tagged_fields(owner)?;
        self.skip_remaining_tags(&mut tags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uvarint(bytes: &'static [u8]) -> Result<u32, DecodeError> {
        let bytes = Bytes::from_static(bytes);
        let mut reader = Reader::new(&bytes);
        let value = reader.read_uvarint("a")?;
        reader.finish()?;
        Ok(value)
    }

    #[test]
    fn varint_holds_32_bits_in_5_bytes_and_no_more() {
        assert_eq!(uvarint(&[0]), Ok(0));
        assert_eq!(uvarint(&[0x80, 1]), Ok(128));
        assert_eq!(uvarint(&[0xff, 0xff, 0xff, 0xff, 0x0f]), Ok(u32::MAX));
        let out_of_range = Err(DecodeError::VarintRange { field: "a" });
        assert_eq!(uvarint(&[0x80, 0x80, 0x80, 0x80, 0x10]), out_of_range);
        assert_eq!(uvarint(&[0x80, 0x80, 0x80, 0x80, 0x80]), out_of_range);
    }

    #[test]
    fn tagged_field_must_consume_its_declared_size() {
        // One tagged field, tag 0 of 5 bytes, of which its reader takes 4.
        let bytes = Bytes::from_static(&[1, 0, 5, 0, 0, 0, 1, 9]);
        let mut reader = Reader::new(&bytes);
        let mut tags = reader.begin_tagged_fields("a").unwrap();
        assert_eq!(reader.read_int32("a.b"), Ok(1));
        let expected = DecodeError::TagSize {
            field: "a",
            tag: 0,
            unread: 1,
        };
        assert_eq!(reader.next_tag(&mut tags), Err(expected));
    }

    #[test]
    fn tagged_field_cannot_read_beyond_its_size() {
        let bytes = Bytes::from_static(&[1, 0, 3, 0, 0, 0, 1, 9]);
        let mut reader = Reader::new(&bytes);
        reader.begin_tagged_fields("a").unwrap();
        let expected = DecodeError::Truncated {
            field: "a.b",
            needed: 4,
            remaining: 3,
        };
        assert_eq!(reader.read_int32("a.b"), Err(expected));
    }

    #[test]
    fn array_element_limit_applies_to_the_whole_message() {
        let bytes = Bytes::from(vec![0; 2 * ELEMENTS_MAX]);
        let mut reader = Reader::new(&bytes);
        reader.check_array_length(ELEMENTS_MAX - 1, 1, "a").unwrap();
        reader.check_array_length(1, 1, "a").unwrap();
        let expected = DecodeError::TooManyElements {
            field: "a",
            count: 1,
        };
        assert_eq!(reader.check_array_length(1, 1, "a"), Err(expected));
    }
}
