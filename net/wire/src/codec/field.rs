//! How each Rust type stands on the wire.

use crate::{DecodeError, EncodeError, Reader, Uuid, Writer};
use bytes::Bytes;
use compact_str::CompactString;
use quorate_raft::{DirectoryId, Epoch, ErrorCode, Offset};
use smallvec::SmallVec;
use std::ops::{Deref, DerefMut};

/// A name on the path of every append: up to 24 bytes take no memory of their own.
pub type Name = CompactString;

/// An array that nearly always has one element, on the same path: the first takes no memory of its
/// own.
pub type Few<T> = SmallVec<[T; 1]>;

/// What decides a field's form: the version, and whether it is a flexible one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) version: i16,
    /// Compact lengths and tagged sections.
    pub(crate) flexible: bool,
}

/// Longest string. Kafka's readers refuse a longer one also where its length is a compact one.
pub(crate) const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A type with a form on the wire. `at` names the field in errors.
pub(crate) trait Field: Default {
    /// Fewest bytes that a value takes; what bounds the length of an array.
    fn size_min(layout: Layout) -> usize;
    /// Replaces this value by the next one. Equal strings and arrays of the same length keep their
    /// memory, so a message like the last one allocates nothing.
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError>;

    /// Reads a new value.
    fn read(r: &mut Reader<'_>, layout: Layout, at: &'static str) -> Result<Self, DecodeError> {
        let mut value = Self::default();
        value.read_into(r, layout, at)?;
        Ok(value)
    }

    /// Writes a value.
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError>;
    /// Whether it is null.
    fn is_null(&self) -> bool {
        false
    }
}

macro_rules! integer_fields {
    ($($integer:ty),*) => {$(
        impl Field for $integer {
            fn size_min(_: Layout) -> usize {
                size_of::<Self>()
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                _: Layout,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                *self = Self::from_be_bytes(r.array(at)?);
                Ok(())
            }
            #[inline]
            fn write(&self, w: &mut Writer, _: Layout, _: &'static str) -> Result<(), EncodeError> {
                w.put(&self.to_be_bytes());
                Ok(())
            }
        }
    )*};
}

integer_fields!(i8, i16, u16, i32, i64);

/// Newtypes that stand on the wire as what they wrap.
macro_rules! wrapped_fields {
    ($($wrapper:ident($inner:ty)),*) => {$(
        impl Field for $wrapper {
            fn size_min(layout: Layout) -> usize {
                <$inner>::size_min(layout)
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                self.0.read_into(r, layout, at)
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                self.0.write(w, layout, at)
            }
        }
    )*};
}

wrapped_fields!(
    ErrorCode(i16),
    Epoch(i32),
    Offset(i64),
    DirectoryId([u8; 16]),
    Uuid([u8; 16])
);

impl Field for [u8; 16] {
    fn size_min(_: Layout) -> usize {
        16
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        _: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        *self = r.array(at)?;
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, _: Layout, _: &'static str) -> Result<(), EncodeError> {
        w.put(self);
        Ok(())
    }
}

impl Field for bool {
    fn size_min(_: Layout) -> usize {
        1
    }
    /// As Kafka does: every byte but 0 is true.
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        _: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        *self = r.array(at)? != [0];
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, _: Layout, _: &'static str) -> Result<(), EncodeError> {
        w.put(&[u8::from(*self)]);
        Ok(())
    }
}

macro_rules! text_fields {
    ($($text:ty),*) => {$(
        impl Field for Option<$text> {
            fn size_min(layout: Layout) -> usize {
                if layout.flexible { 1 } else { 2 }
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                match read_text(r, layout, at)? {
                    Some(text) => set_text(self.get_or_insert_default(), text, at)?,
                    None => *self = None,
                }
                Ok(())
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                write_text(self.as_deref(), w, layout, at)
            }
            fn is_null(&self) -> bool {
                self.is_none()
            }
        }

        impl Field for $text {
            fn size_min(layout: Layout) -> usize {
                Option::<Self>::size_min(layout)
            }
            #[inline]
            fn read_into(
                &mut self,
                r: &mut Reader<'_>,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), DecodeError> {
                let text = read_text(r, layout, at)?.ok_or(DecodeError::Null { field: at })?;
                set_text(self, text, at)
            }
            #[inline]
            fn write(
                &self,
                w: &mut Writer,
                layout: Layout,
                at: &'static str,
            ) -> Result<(), EncodeError> {
                write_text(Some(self), w, layout, at)
            }
        }
    )*};
}

text_fields!(String, Name);

/// Record bytes of a request: the received memory itself.
impl Field for Option<Bytes> {
    fn size_min(layout: Layout) -> usize {
        if layout.flexible { 1 } else { 4 }
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let length = read_length32(r, layout, at)?;
        *self = length.map(|length| r.slice(length, at)).transpose()?;
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
        write_length32(self.as_ref().map(Bytes::len), w, layout, at)?;
        if let Some(bytes) = self {
            w.records(bytes);
        }
        Ok(())
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

/// Record bytes of a response, gathered from parts. Null reads as no part; null is never written
/// (librdkafka takes it for a fault).
impl Field for Vec<Bytes> {
    fn size_min(layout: Layout) -> usize {
        Option::<Bytes>::size_min(layout)
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        self.clear();
        if let Some(length @ 1..) = read_length32(r, layout, at)? {
            self.push(r.slice(length, at)?);
        }
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
        write_length32(Some(self.iter().map(Bytes::len).sum()), w, layout, at)?;
        for part in self {
            w.records(part);
        }
        Ok(())
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn size_min(layout: Layout) -> usize {
        if layout.flexible { 1 } else { 4 }
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        match read_length32(r, layout, at)? {
            Some(count) => read_elements(self.get_or_insert_default(), count, r, layout, at)?,
            None => *self = None,
        }
        Ok(())
    }
    #[inline]
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
        match self {
            Some(elements) => elements.write(w, layout, at),
            None => write_length32(None, w, layout, at),
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl<T: Field> Field for Few<T> {
    fn size_min(layout: Layout) -> usize {
        Vec::<T>::size_min(layout)
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let count = read_length32(r, layout, at)?.ok_or(DecodeError::Null { field: at })?;
        read_elements(self, count, r, layout, at)
    }
    #[inline]
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
        write_elements(self, w, layout, at)
    }
}

impl<T: Field> Field for Vec<T> {
    fn size_min(layout: Layout) -> usize {
        Option::<Self>::size_min(layout)
    }
    #[inline]
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let count = read_length32(r, layout, at)?.ok_or(DecodeError::Null { field: at })?;
        read_elements(self, count, r, layout, at)
    }
    #[inline]
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
        write_elements(self, w, layout, at)
    }
}

#[inline]
fn read_elements<T: Field>(
    elements: &mut (impl DerefMut<Target = [T]> + FromIterator<T>),
    count: usize,
    r: &mut Reader<'_>,
    layout: Layout,
    at: &'static str,
) -> Result<(), DecodeError> {
    r.check_count(count, T::size_min(layout), at)?;
    if elements.len() != count {
        #[cfg(test)]
        {
            r.reserved_bytes += count * size_of::<T>();
        }
        *elements = defaults(count);
    }
    elements
        .iter_mut()
        .try_for_each(|element| element.read_into(r, layout, at))
}

#[cold]
fn defaults<T: Default, A: FromIterator<T>>(count: usize) -> A {
    (0..count).map(|_| T::default()).collect()
}

#[inline]
fn write_elements<T: Field>(
    elements: &[T],
    w: &mut Writer,
    layout: Layout,
    at: &'static str,
) -> Result<(), EncodeError> {
    write_length32(Some(elements.len()), w, layout, at)?;
    elements
        .iter()
        .try_for_each(|element| element.write(w, layout, at))
}

#[inline]
fn set_text<'a>(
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
fn read_text<'a>(
    r: &mut Reader<'a>,
    layout: Layout,
    at: &'static str,
) -> Result<Option<&'a [u8]>, DecodeError> {
    let length = if layout.flexible {
        r.compact_length(at)?
    } else {
        Reader::signed_length(i32::from(r.int16(at)?), at)?
    };
    match length {
        Some(length) if length > STRING_BYTES_MAX => {
            Err(DecodeError::StringTooLong { field: at, length })
        }
        Some(length) => r.take(length, at).map(Some),
        None => Ok(None),
    }
}

fn write_text(
    text: Option<&str>,
    w: &mut Writer,
    layout: Layout,
    at: &'static str,
) -> Result<(), EncodeError> {
    let length = text.map(str::len);
    if let Some(length) = length.filter(|length| *length > STRING_BYTES_MAX) {
        return Err(EncodeError::TooLong { field: at, length });
    }
    if layout.flexible {
        w.compact_length(length, at)?;
    } else {
        w.length16(length, at)?;
    }
    w.put(text.unwrap_or_default().as_bytes());
    Ok(())
}

#[inline]
pub(crate) fn read_length32(
    r: &mut Reader<'_>,
    layout: Layout,
    at: &'static str,
) -> Result<Option<usize>, DecodeError> {
    if layout.flexible {
        r.compact_length(at)
    } else {
        Reader::signed_length(r.int32(at)?, at)
    }
}

#[inline]
fn write_length32(
    length: Option<usize>,
    w: &mut Writer,
    layout: Layout,
    at: &'static str,
) -> Result<(), EncodeError> {
    if layout.flexible {
        w.compact_length(length, at)
    } else {
        w.length32(length, at)
    }
}
