//! Argument and result types of the key-value API.

use crate::key_error::KeyError;
use bytes::Bytes;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{
    BATCH_BYTES_MAX, BatchBuilder, BatchError, BatchHeader, Decompressor, Header, NewRecord,
    Record, TTL_HEADER, TTL_RANGE_MS, parse_ttl,
};
use quorate_types::Offset;
use quorate_wire::get_key::GetKeyResponse;
use std::time::Duration;

/// Maximum key length for reads and puts.
const KEY_BYTES_MAX: usize = 32 << 10;

/// The size of a batch header, a record's own fields and the names of two conditions, rounded up.
const TYPICAL_WRITE_OVERHEAD_BYTES: usize = 128;

pub(crate) const WRITE_TOO_LARGE_ERROR: KeyError =
    KeyError::Invalid("the write has more than 8 MiB. Write less at once");

/// A precondition that must hold for a [`Write`] to be stored.
pub type Condition = quorate_format::Condition<Bytes>;

/// A put or delete of one key, with optional preconditions and an optional TTL.
#[derive(Clone, Debug)]
#[must_use]
pub struct Write {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<Vec<u8>>,
    /// The headers of the conditions. A conditional write may also have one with its id.
    pub(crate) conditions: Vec<(&'static str, Vec<u8>)>,
    ttl: Option<Duration>,
}

impl Write {
    /// Creates a write that sets `key` to `value`.
    pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self {
            value: Some(value.as_ref().to_vec()),
            ..Self::delete(key)
        }
    }

    /// Creates a write that deletes `key` if it exists.
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self {
            key: key.as_ref().to_vec(),
            value: None,
            conditions: Vec::new(),
            ttl: None,
        }
    }

    /// Adds a condition. All conditions must hold.
    pub fn only_if(mut self, condition: Condition) -> Self {
        self.conditions.push((condition.name(), condition.value()));
        self
    }

    /// Lets the key expire. The leader deletes it once `ttl` has passed since this write or its
    /// last [renewal](crate::Client::renew), and never earlier. A later write of the key replaces
    /// the TTL, or removes it if it has none.
    ///
    /// The write fails unless it is a put, `ttl` is between 100 ms and 30 days, and the quorum has
    /// the setting `expiry=on`.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let ttl = std::time::Duration::from_secs(60);
    /// client.write(&[quorate_client::Write::put("sessions/7", "alice").with_ttl(ttl)]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn with_ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Returns the value of the TTL's header. A fraction of a millisecond is rounded up.
    fn ttl_header_value(&self) -> Result<Option<String>, KeyError> {
        let Some(ttl) = self.ttl else { return Ok(None) };
        let ttl_ms = ttl.as_nanos().div_ceil(1_000_000);
        if self.is_delete() {
            Err(KeyError::Invalid(
                "a delete cannot have a TTL. Give it to a put",
            ))
        } else if ttl_ms.try_into().is_ok_and(|ms| TTL_RANGE_MS.contains(&ms)) {
            Ok(Some(ttl_ms.to_string()))
        } else {
            Err(KeyError::Invalid(
                "the TTL of a key must be between 100 ms and 30 days",
            ))
        }
    }

    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn is_delete(&self) -> bool {
        self.value.is_none()
    }

    /// Returns the size of the key, the value and the conditions.
    pub(crate) fn size(&self) -> usize {
        let conditions = self.conditions.iter().map(|(_, value)| value);
        conditions
            .chain(&self.value)
            .chain([&self.key])
            .map(Vec::len)
            .sum()
    }
}

/// The newest record of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// The key's current value.
    pub value: Bytes,
    /// The offset of the record, for [`Condition::Offset`].
    pub offset: Offset,
    /// The [TTL](Write::with_ttl) of the write. A list of only keys does not report it.
    pub ttl: Option<Duration>,
}

impl Entry {
    /// Returns a condition that holds only if the key is still as it was read.
    #[must_use]
    pub fn unchanged(&self) -> Condition {
        Condition::Offset(self.offset)
    }
}

/// The result of a read by key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lookup {
    /// The key's current entry, or `None` if the key does not exist.
    pub entry: Option<Entry>,
    /// The offset at which to start a watch to receive all changes after this read.
    pub end: Offset,
    /// The time after which the key expires unless it is renewed, if it has a TTL. It can live
    /// longer, for example after a change of leader.
    pub time_left: Option<Duration>,
}

impl Lookup {
    pub(crate) fn from_response(key: Bytes, found: GetKeyResponse) -> Result<Self, BatchError> {
        let offset = found.offset;
        let value = match found.value {
            Some(batch) if found.is_batch => Some(record_value_at_offset(&batch, offset)?),
            // A copy, so that the caller does not keep the buffer of the connection.
            value => value.as_deref().map(Bytes::copy_from_slice),
        };
        let duration = |ms: i64| ms.try_into().ok().map(Duration::from_millis);
        let ttl = duration(found.ttl_ms);
        Ok(Self {
            entry: value.map(|value| Entry {
                key,
                value,
                offset,
                ttl,
            }),
            time_left: duration(found.time_left_ms),
            end: found.end,
        })
    }

    /// Returns a condition that holds only if the key is still as it was read.
    #[must_use]
    pub fn unchanged(&self) -> Condition {
        self.entry
            .as_ref()
            .map_or(Condition::Absent, Entry::unchanged)
    }
}

/// A point-in-time view of the keys with a given prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// The entries, sorted bytewise by key.
    pub entries: Vec<Entry>,
    /// The offset at which to start a watch to receive all changes after this listing.
    pub end: Offset,
    /// Whether a [limit](crate::ListOptions::limit) has left out further entries. Those may have
    /// been deleted during the call.
    pub has_more: bool,
}

/// A committed put or delete, as reported by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` if the key was deleted.
    pub value: Option<Bytes>,
    /// The offset of the record.
    pub offset: Offset,
    /// The [TTL](Write::with_ttl) of a put.
    pub ttl: Option<Duration>,
    /// Whether this is the last change that the watch gets of an atomic write, so that the keys now
    /// have a state that has existed. Concurrent writes of one client may count as one.
    pub ends_atomic_write: bool,
}

impl Change {
    /// Returns the entry that a put has made.
    pub(crate) fn into_entry(self) -> Option<Entry> {
        Some(Entry {
            key: self.key,
            value: self.value?,
            offset: self.offset,
            ttl: self.ttl,
        })
    }
}

pub(crate) fn record_ttl(record: &Record<'_>) -> Option<Duration> {
    let mut headers = record.headers.iter();
    let (_, value) = headers.find(|(name, _)| *name == TTL_HEADER.as_bytes())?;
    Some(Duration::from_millis(parse_ttl(value?).ok()?.into()))
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), KeyError> {
    if key.len() <= KEY_BYTES_MAX {
        Ok(())
    } else {
        Err(KeyError::Invalid(
            "the key has more than 32 KiB. Use a shorter key",
        ))
    }
}

pub(crate) fn build_write_batch(writes: &[Write]) -> Result<BatchBuilder, KeyError> {
    let timestamp = unix_ms();
    let size: usize = writes.iter().map(Write::size).sum();
    let mut builder =
        BatchBuilder::with_capacity(size.min(BATCH_BYTES_MAX) + TYPICAL_WRITE_OVERHEAD_BYTES);
    for write in writes {
        let Write {
            key,
            value,
            conditions,
            ..
        } = write;
        // Other clients may have written a longer key.
        value.as_ref().map_or(Ok(()), |_| check_key(key))?;
        if builder.size() + write.size() > BATCH_BYTES_MAX {
            return Err(WRITE_TOO_LARGE_ERROR);
        }
        let ttl = write.ttl_header_value()?;
        let headers: Vec<Header> = conditions
            .iter()
            .map(|(name, value)| (*name, Some(&**value)))
            .chain(ttl.as_ref().map(|ms| (TTL_HEADER, Some(ms.as_bytes()))))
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
        _ if builder.size() > BATCH_BYTES_MAX => Err(WRITE_TOO_LARGE_ERROR),
        _ => Ok(builder),
    }
}

fn record_value_at_offset(batch: &[u8], offset: Offset) -> Result<Bytes, BatchError> {
    BatchHeader::parse_whole(batch)?;
    for record in Decompressor::new().records(batch)? {
        let record = record?;
        if let Some(value) = record.value.filter(|_| record.offset == offset) {
            return Ok(Bytes::copy_from_slice(value));
        }
    }
    Err(BatchError::Field {
        field: "offset of the key",
        value: offset.0,
    })
}
