//! The headers of a record, which are decoded only while a reader iterates over them.
//!
//! An empty header takes two bytes in a record, and almost none once it is compressed. A list of
//! decoded headers would take 16 to 32 times the memory of the record.

use crate::varint::{read_nullable_bytes, read_zigzag_i32};
use bytes::{Buf, Bytes};
use std::fmt;

/// An iterator over the names and values of a record's headers, in order.
///
/// `B` is the type of a name or value: `&[u8]` if the record points into its batch, and [`Bytes`]
/// if it owns its data.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Headers<B> {
    count: usize,
    /// The encoded headers, which have been validated.
    encoded: B,
}

impl<B: Clone + AsRef<[u8]>> Headers<B> {
    /// Iterates over the headers without consuming them.
    #[must_use]
    pub fn iter(&self) -> Self
    where
        Self: Iterator,
    {
        self.clone()
    }

    /// Returns the number of headers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns whether there are no headers.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the size of the headers in their record.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.encoded.as_ref().len()
    }
}

impl<'a> Headers<&'a [u8]> {
    /// Validates the header count and the headers at the front of `bytes`, and takes them.
    pub(crate) fn take_from(bytes: &mut &'a [u8]) -> Result<Self, &'static str> {
        let count = read_zigzag_i32(bytes).ok_or("its header count is missing")?;
        let count = usize::try_from(count).map_err(|_| "its header count is negative")?;
        let start = *bytes;
        for _ in 0..count {
            take_header(bytes)?;
        }
        let encoded = &start[..start.len() - bytes.len()];
        Ok(Self { count, encoded })
    }

    /// Returns a copy that does not borrow from the batch.
    #[must_use]
    pub fn copy_to_owned(&self) -> Headers<Bytes> {
        Headers {
            count: self.count,
            encoded: Bytes::copy_from_slice(self.encoded),
        }
    }
}

fn take_header<'a>(bytes: &mut &'a [u8]) -> Result<(&'a [u8], Option<&'a [u8]>), &'static str> {
    let name = read_nullable_bytes(bytes, "a header key is truncated")?;
    let name = name.ok_or("a header has no key")?;
    let value = read_nullable_bytes(bytes, "a header value is truncated")?;
    Ok((name, value))
}

impl<'a> Iterator for Headers<&'a [u8]> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        self.count = self.count.checked_sub(1)?;
        Some(take_header(&mut self.encoded).expect("a validated header"))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl Iterator for Headers<Bytes> {
    type Item = (Bytes, Option<Bytes>);

    fn next(&mut self) -> Option<Self::Item> {
        self.count = self.count.checked_sub(1)?;
        let mut rest = &self.encoded[..];
        let (name, value) = take_header(&mut rest).expect("a validated header");
        let share = |part| self.encoded.slice_ref(part);
        let header = (share(name), value.map(share));
        let taken = self.encoded.len() - rest.len();
        self.encoded.advance(taken);
        Some(header)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl<B: Clone> IntoIterator for &Headers<B>
where
    Headers<B>: Iterator,
{
    type Item = <Headers<B> as Iterator>::Item;
    type IntoIter = Headers<B>;

    fn into_iter(self) -> Headers<B> {
        self.clone()
    }
}

impl<B: AsRef<[u8]>> fmt::Debug for Headers<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let borrowed = Headers {
            count: self.count,
            encoded: self.encoded.as_ref(),
        };
        f.debug_list().entries(borrowed).finish()
    }
}
