//! Lets a caller repeat a conditional write whose outcome it does not know, through any client.
//!
//! The write carries an id in a record header, and has a condition that it makes false itself. So a
//! repetition is not stored, unless a key that had to be absent is deleted again. If its condition
//! fails, the client reads the key's newest record, and reports success if that has the id.

use crate::cursor::LogCursor;
use crate::pipeline::ReadPriority;
use crate::{Client, ClientError, Condition, KeyError, Write};
use bytes::Bytes;
use quorate_types::Offset;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;

/// The header whose value is the id, a colon, and the index of the record in its write.
const WRITE_ID_HEADER: &str = "idempotency-key";

const UNCONDITIONAL_ERROR: KeyError = KeyError::Invalid(
    "an idempotency key needs a write that cannot be stored twice. Require the offset of a key \
     that it writes, or that a key which it sets is absent",
);

/// The key by whose newest record a repetition is recognized.
struct Witness {
    key: Vec<u8>,
    /// The offset that the key had before, if the write deletes it.
    deleted_offset: Option<Offset>,
}

impl Witness {
    /// Returns the witness that the conditions of `write` make, which is one of `writes`.
    fn of_write(write: &Write, writes: &[Write]) -> Option<Self> {
        write.conditions.iter().find_map(|(name, value)| {
            let condition = Condition::parse(name.as_bytes(), value, |_| Bytes::new())?.ok()?;
            let is_deleted = || {
                let last = writes.iter().rfind(|other| other.key == write.key);
                last.is_some_and(Write::is_delete)
            };
            let deleted_offset = match condition {
                Condition::Offset(offset) => is_deleted().then_some(offset),
                Condition::Absent if !is_deleted() => None,
                _ => return None,
            };
            Some(Self {
                key: write.key.clone(),
                deleted_offset,
            })
        })
    }
}

impl Write {
    /// Adds a condition that the leader checks before all others of this write.
    pub fn prepend_condition(&mut self, condition: &Condition) {
        (self.conditions).insert(0, (condition.name(), condition.value()));
    }

    /// Returns bytes that differ for writes with other keys or values.
    #[must_use]
    pub fn encode_content(writes: &[Self]) -> Vec<u8> {
        let mut content = Vec::new();
        for part in writes
            .iter()
            .flat_map(|it| [Some(&it.key), it.value.as_ref()])
        {
            content.extend(part.map_or(u64::MAX, |it| it.len() as u64).to_be_bytes());
            content.extend(part.into_iter().flatten());
        }
        content
    }
}

impl Client {
    /// Stores `writes` like [`Self::write_unless_key_of_lock`]. Also succeeds if an earlier call
    /// with the same `id` has stored them, as long as their first conditional key has not been
    /// written since.
    ///
    /// # Errors
    /// Fails unless a condition of `writes` rules out that they are stored twice. The outcome is
    /// unknown if a condition fails and the key cannot be read in time.
    pub async fn write_with_id(
        &self,
        mut writes: Vec<Write>,
        id: &str,
    ) -> Result<Offset, KeyError> {
        let witness = writes
            .iter()
            .find_map(|one| Witness::of_write(one, &writes));
        let witness = witness.ok_or(UNCONDITIONAL_ERROR)?;
        for (index, write) in writes.iter_mut().enumerate() {
            if write.key == witness.key {
                (write.conditions).push((WRITE_ID_HEADER, format!("{id}:{index}").into_bytes()));
            }
        }
        match self.write_unless_key_of_lock(&writes).await {
            Err(refusal @ KeyError::ConditionFailed(_)) => {
                match self.find_stored_write(&witness, id).await {
                    Ok(offset) => offset.ok_or(refusal),
                    // No retry could succeed, and this attempt has stored nothing.
                    Err(error @ KeyError::Failed(_)) if !error.is_retriable() => Err(error),
                    Err(KeyError::Failed(cause)) => Err(KeyError::Unknown(cause)),
                    Err(other) => Err(KeyError::Unknown(Arc::new(ClientError::Disconnected {
                        address: self.connector.discovery.likely_leader(),
                        error: io::Error::other(other.to_string()),
                    }))),
                }
            }
            result => result,
        }
    }

    /// Returns the first offset of the write `id`, if it has the newest record of `witness`.
    async fn find_stored_write(
        &self,
        witness: &Witness,
        id: &str,
    ) -> Result<Option<Offset>, KeyError> {
        let offsets = match (self.get(&witness.key).await?.entry, witness.deleted_offset) {
            (Some(entry), None) => entry.offset..entry.offset + 1,
            // The leader does not keep the offset of a tombstone, so the client searches for it.
            (None, Some(before)) => {
                before
                    ..self
                        .pipelines
                        .log_offsets(ReadPriority::Ordinary)
                        .await?
                        .latest
            }
            _ => return Ok(None),
        };
        let mut cursor = LogCursor::for_key_prefix(&witness.key, offsets.start, offsets.end);
        cursor.next_fetch.filter.wanted_end = offsets.end;
        let mut first_offset = None;
        while cursor.position() < offsets.end {
            poll_fn(|cx| cursor.poll_fetch(cx, &self.connector)).await?;
            let found = cursor.decode(|record| {
                let is_wanted = record.key == Some(&witness.key) && record.offset < offsets.end;
                is_wanted.then(|| {
                    let mut headers = record.headers.iter();
                    let (_, value) =
                        headers.find(|(name, _)| *name == WRITE_ID_HEADER.as_bytes())?;
                    let index = str::from_utf8(value?).ok()?.strip_prefix(id)?;
                    let index: u32 = index.strip_prefix(':')?.parse().ok()?;
                    Some(Offset(record.offset.0 - i64::from(index)))
                })
            })?;
            first_offset = found.last().copied().unwrap_or(first_offset);
        }
        Ok(first_offset)
    }
}
