//! What the calls by key take and return.

use crate::key_error::KeyError;
use crate::records::unix_ms;
use bytes::Bytes;
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, Header, NewRecord};
use quorate_raft::Offset;

/// The longest key that a read can ask for.
const KEY_BYTES_MAX: usize = 32 << 10;

/// A fact that must hold for a [`Write`] to be stored.
pub type Condition = quorate_format::Condition<Bytes>;

/// A new value of a key, or its deletion.
#[derive(Clone, Debug)]
#[must_use]
pub struct Write {
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    conditions: Vec<(&'static str, Vec<u8>)>,
}

impl Write {
    /// Sets the value of a key.
    pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self {
            value: Some(value.as_ref().to_vec()),
            ..Self::delete(key)
        }
    }

    /// Deletes a key, if it is there.
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self {
            key: key.as_ref().to_vec(),
            value: None,
            conditions: Vec::new(),
        }
    }

    /// Adds a condition. All conditions must hold.
    pub fn only_if(mut self, condition: Condition) -> Self {
        self.conditions.push((condition.name(), condition.value()));
        self
    }
}

/// The newest record of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// Its value.
    pub value: Bytes,
    /// The offset of the record, for [`Condition::Offset`].
    pub offset: Offset,
}

/// The result of a read by key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lookup {
    /// `None` if the key is absent.
    pub entry: Option<Entry>,
    /// A watch from this offset gets all later changes.
    pub end: Offset,
}

impl Lookup {
    /// The condition that the key is still as it was read.
    #[must_use]
    pub fn unchanged(&self) -> Condition {
        self.entry
            .as_ref()
            .map_or(Condition::Absent, |entry| Condition::Offset(entry.offset))
    }
}

/// The keys with a prefix, at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// In the order of the bytes of their keys.
    pub entries: Vec<Entry>,
    /// A watch from this offset gets all later changes.
    pub end: Offset,
}

/// A committed record of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// `None` if the key is deleted.
    pub value: Option<Bytes>,
    /// The offset of the record.
    pub offset: Offset,
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), KeyError> {
    match key.len() <= KEY_BYTES_MAX {
        true => Ok(()),
        false => Err(KeyError::Invalid(
            "the key has more than 32 KiB. Use a shorter key",
        )),
    }
}

pub(crate) fn batch_of(writes: &[Write]) -> Result<Bytes, KeyError> {
    let too_large = KeyError::Invalid("the write has more than 8 MiB. Write less at once");
    let (mut builder, timestamp) = (BatchBuilder::produced(), unix_ms());
    for Write {
        key,
        value,
        conditions,
    } in writes
    {
        // Other clients may have written a longer key.
        value.as_ref().map_or(Ok(()), |_| check_key(key))?;
        let parts = conditions
            .iter()
            .map(|(_, value)| value)
            .chain(value)
            .chain([key]);
        if builder.size() + parts.map(Vec::len).sum::<usize>() > BATCH_BYTES_MAX {
            return Err(too_large);
        }
        let headers: Vec<Header> = conditions
            .iter()
            .map(|(name, value)| (*name, Some(&**value)))
            .collect();
        builder.push(NewRecord {
            timestamp,
            key: Some(key),
            value: value.as_deref(),
            headers: &headers,
        });
    }
    match builder.count() {
        0 => Err(KeyError::Invalid("the write has no key. Give at least one")),
        _ if builder.size() > BATCH_BYTES_MAX => Err(too_large),
        _ => Ok(builder.build().into()),
    }
}
