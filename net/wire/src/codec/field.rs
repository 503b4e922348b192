//! The wire encoding of each field type.

use crate::{DecodeError, EncodeError, Reader, Uuid, Writer};
use bytes::Bytes;
use compact_str::CompactString;
use quorate_types::{DirectoryId, Epoch, ErrorCode, Offset};
use smallvec::SmallVec;
use std::ops::{Deref, DerefMut};

/// A string that stores up to 24 bytes inline, to avoid allocations on the Produce path.
pub type Name = CompactString;

/// A vector that stores one element inline, to avoid allocations on the Produce path.
pub type Few<T> = SmallVec<T, 1>;

/// The API version and encoding style with which fields are read and written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WireFormat {
    pub(crate) version: i16,
    /// Whether the version uses compact lengths and tagged fields.
    pub(crate) is_flexible: bool,
}

/// The maximum string length. Kafka enforces it for compact strings too.
pub(crate) const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A type with a Kafka wire encoding. The `at` arguments name the field in errors.
pub(crate) trait Field: Default {
    /// Returns the minimum encoded size, which is used to validate array lengths.
    fn encoded_size_min(layout: WireFormat) -> usize;
    /// Decodes into `self`. Unchanged strings and arrays of the same length keep their allocations.
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError>;

    /// Decodes a new value.
    fn read(r: &mut Reader<'_>, layout: WireFormat, at: &'static str) -> Result<Self, DecodeError> {
        let mut value = Self::default();
        value.read_into(r, layout, at)?;
        Ok(value)
    }

    /// Encodes the value.
    fn write(
        &self,
        w: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError>;
    /// Returns whether the value is null.
    fn is_null(&self) -> bool {
        false
    }
}

macro_rules! integer_fields {
    ($($integer:ty),*) => {$(
        impl Field for $integer {
            fn encoded_size_min(_: WireFormat) -> usize {
                size_of::<Self>()
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                _: WireFormat,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                *self = Self::from_be_bytes(r.read_byte_array(at)?);
                Ok(())
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                _: WireFormat,
                _: &'static str,
            ) -> Result<(), EncodeError> {
                w.put(&self.to_be_bytes());
                Ok(())
            }
        }
    )*};
}

integer_fields!(i8, i16, u16, i32, i64);

/// Implements [`Field`] for newtypes that are encoded as their inner type.
macro_rules! wrapped_fields {
    ($($wrapper:ident($inner:ty)),*) => {$(
        impl Field for $wrapper {
            fn encoded_size_min(layout: WireFormat) -> usize {
                <$inner>::encoded_size_min(layout)
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                self.0.read_into(r, layout, at)
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                self.0.write(w, layout, at)
            }
        }
    )*};
}
pub(crate) use wrapped_fields;

wrapped_fields!(
    ErrorCode(i16),
    Epoch(i32),
    Offset(i64),
    DirectoryId([u8; 16]),
    Uuid([u8; 16])
);

impl Field for [u8; 16] {
    fn encoded_size_min(_: WireFormat) -> usize {
        16
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        _: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        *self = r.read_byte_array(at)?;
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, _: WireFormat, _: &'static str) -> Result<(), EncodeError> {
        w.put(self);
        Ok(())
    }
}

impl Field for bool {
    fn encoded_size_min(_: WireFormat) -> usize {
        1
    }
    /// Decodes any non-zero byte as `true`, as Kafka does.
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        _: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        *self = r.read_byte_array(at)? != [0];
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, _: WireFormat, _: &'static str) -> Result<(), EncodeError> {
        w.put(&[u8::from(*self)]);
        Ok(())
    }
}

macro_rules! text_fields {
    ($($text:ty),*) => {$(
        impl Field for Option<$text> {
            fn encoded_size_min(layout: WireFormat) -> usize {
                if layout.is_flexible { 1 } else { 2 }
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                match read_string_bytes(r, layout, at)? {
                    Some(text) => assign_string_if_changed(self.get_or_insert_default(), text, at)?,
                    None => *self = None,
                }
                Ok(())
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                match self {
                    None if layout.is_flexible => w.write_compact_length(None, at),
                    text => write_string(text.as_deref(), w, layout, at),
                }
            }
            fn is_null(&self) -> bool {
                self.is_none()
            }
        }

        impl Field for $text {
            fn encoded_size_min(layout: WireFormat) -> usize {
                Option::<Self>::encoded_size_min(layout)
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                let text =
                    read_string_bytes(r, layout, at)?.ok_or(DecodeError::Null { field: at })?;
                assign_string_if_changed(self, text, at)
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                write_string(Some(self), w, layout, at)
            }
        }
    )*};
}

text_fields!(String, Name);

/// Nullable bytes, decoded as a zero-copy slice of the input.
impl Field for Option<Bytes> {
    fn encoded_size_min(layout: WireFormat) -> usize {
        if layout.is_flexible { 1 } else { 4 }
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let length = read_length32(r, layout, at)?;
        *self = length
            .map(|length| r.read_shared_bytes(length, at))
            .transpose()?;
        Ok(())
    }
    #[inline]
    fn write(
        &self,
        w: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError> {
        write_length32(self.as_ref().map(Bytes::len), w, layout, at)?;
        if let Some(bytes) = self {
            w.write_records(bytes);
        }
        Ok(())
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

/// Record bytes gathered from several buffers. Null decodes as empty and is never written, because
/// librdkafka treats it as an error.
impl Field for Vec<Bytes> {
    fn encoded_size_min(layout: WireFormat) -> usize {
        Option::<Bytes>::encoded_size_min(layout)
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        self.clear();
        if let Some(length @ 1..) = read_length32(r, layout, at)? {
            self.push(r.read_shared_bytes(length, at)?);
        }
        Ok(())
    }
    #[inline]
    fn write(
        &self,
        w: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError> {
        write_length32(Some(self.iter().map(Bytes::len).sum()), w, layout, at)?;
        for part in self {
            w.write_records(part);
        }
        Ok(())
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn encoded_size_min(layout: WireFormat) -> usize {
        if layout.is_flexible { 1 } else { 4 }
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        match read_length32(r, layout, at)? {
            Some(count) => read_elements(self.get_or_insert_default(), count, r, layout, at)?,
            None => *self = None,
        }
        Ok(())
    }
    #[inline]
    fn write(
        &self,
        w: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError> {
        match self {
            Some(elements) => elements.write(w, layout, at),
            None => write_length32(None, w, layout, at),
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

macro_rules! array_fields {
    ($($array:ident),*) => {$(
        impl<T: Field> Field for $array<T> {
            fn encoded_size_min(layout: WireFormat) -> usize {
                Option::<Vec<T>>::encoded_size_min(layout)
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                let count = read_length32(r, layout, at)?.ok_or(DecodeError::Null { field: at })?;
                read_elements(self, count, r, layout, at)
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: WireFormat,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                write_elements(self, w, layout, at)
            }
        }
    )*};
}

array_fields!(Vec, Few);

#[inline]
fn read_elements<T: Field>(
    elements: &mut (impl DerefMut<Target = [T]> + FromIterator<T>),
    count: usize,
    r: &mut Reader<'_>,
    layout: WireFormat,
    at: &'static str,
) -> Result<(), DecodeError> {
    r.check_array_length(count, T::encoded_size_min(layout), at)?;
    if elements.len() != count {
        #[cfg(test)]
        {
            r.reserved_bytes += count * size_of::<T>();
        }
        *elements = default_elements(count);
    }
    elements
        .iter_mut()
        .try_for_each(|element| element.read_into(r, layout, at))
}

#[cold]
fn default_elements<T: Default, A: FromIterator<T>>(count: usize) -> A {
    (0..count).map(|_| T::default()).collect()
}

#[inline]
fn write_elements<T: Field>(
    elements: &[T],
    w: &mut Writer,
    layout: WireFormat,
    at: &'static str,
) -> Result<(), EncodeError> {
    write_length32(Some(elements.len()), w, layout, at)?;
    elements
        .iter()
        .try_for_each(|element| element.write(w, layout, at))
}

#[inline]
fn assign_string_if_changed<'a>(
    place: &mut (impl Deref<Target = str> + From<&'a str>),
    text: &'a [u8],
    field: &'static str,
) -> Result<(), DecodeError> {
    if place.as_bytes() != text {
        *place = std::str::from_utf8(text)
            .map_err(|_| DecodeError::NotUtf8 { field })?
            .into();
    }
    Ok(())
}

#[inline]
fn read_string_bytes<'a>(
    r: &mut Reader<'a>,
    layout: WireFormat,
    at: &'static str,
) -> Result<Option<&'a [u8]>, DecodeError> {
    let length = if layout.is_flexible {
        r.read_compact_length(at)?
    } else {
        Reader::validate_signed_length(i32::from(r.read_int16(at)?), at)?
    };
    match length {
        Some(length) if length > STRING_BYTES_MAX => {
            Err(DecodeError::StringTooLong { field: at, length })
        }
        Some(length) => r.take_bytes(length, at).map(Some),
        None => Ok(None),
    }
}

fn write_string(
    text: Option<&str>,
    w: &mut Writer,
    layout: WireFormat,
    at: &'static str,
) -> Result<(), EncodeError> {
    let length = text.map(str::len);
    if let Some(length) = length.filter(|length| *length > STRING_BYTES_MAX) {
        return Err(EncodeError::TooLong { field: at, length });
    }
    if layout.is_flexible {
        w.write_compact_length(length, at)?;
    } else {
        w.write_int16_length(length, at)?;
    }
    w.put(text.unwrap_or_default().as_bytes());
    Ok(())
}

#[inline]
pub(crate) fn read_length32(
    r: &mut Reader<'_>,
    layout: WireFormat,
    at: &'static str,
) -> Result<Option<usize>, DecodeError> {
    if layout.is_flexible {
        r.read_compact_length(at)
    } else {
        Reader::validate_signed_length(r.read_int32(at)?, at)
    }
}

#[inline]
fn write_length32(
    length: Option<usize>,
    w: &mut Writer,
    layout: WireFormat,
    at: &'static str,
) -> Result<(), EncodeError> {
    if layout.is_flexible {
        w.write_compact_length(length, at)
    } else {
        w.write_int32_length(length, at)
    }
}
