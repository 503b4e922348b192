//! Scans the log for the changes of one key.

use crate::continuity::Skips;
use crate::cursor::LogCursor;
use crate::entries::{check_key, record_ttl};
use crate::pipeline::ReadPriority;
use crate::{Client, KeyError};
use bytes::Bytes;
use quorate_types::Offset;
use quorate_wire::fetch::KEY_PREFIX_BYTES_MAX;
use std::future::poll_fn;
use std::ops::Range;
use std::time::Duration;

/// A put or a delete in the history of a key.
pub struct PastChange {
    /// The offset of the record.
    pub offset: Offset,
    /// The time of the record, by the clock of its writer.
    pub timestamp_ms: i64,
    /// The new value, or `None` if the key was deleted.
    pub value: Option<Bytes>,
    /// The TTL of the write.
    pub ttl: Option<Duration>,
}

/// A scan that [`Client::key_history`] has begun.
pub struct KeyHistory {
    client: Client,
    key: Vec<u8>,
    cursor: LogCursor,
    offsets: Range<Offset>,
    /// The offset from which the scan has missed nothing.
    complete_from: Offset,
}

impl Client {
    /// Begins a scan for the changes of `key`, up to the current end of the log.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn key_history(&self, key: &[u8]) -> Result<KeyHistory, KeyError> {
        check_key(key)?;
        let log = self.pipelines.log_offsets(ReadPriority::Ordinary).await?;
        let mut cursor = LogCursor::for_key_prefix(key, log.earliest, log.tombstones_from);
        cursor.continuity.skips = Skips::Allowed;
        let filter = &mut cursor.next_fetch.filter;
        filter.wanted_end = log.latest;
        filter.end_key = (key.len() < KEY_PREFIX_BYTES_MAX).then(|| [key, &[0]].concat().into());
        Ok(KeyHistory {
            client: self.clone(),
            key: key.to_vec(),
            cursor,
            offsets: log.earliest..log.latest,
            complete_from: Offset(0),
        })
    }
}

impl KeyHistory {
    /// Returns the changes in the next part of the log, or `None` at its end.
    ///
    /// # Errors
    /// Fails like [`Watch::next`](crate::Watch::next).
    pub async fn next(&mut self) -> Result<Option<Vec<PastChange>>, KeyError> {
        if self.cursor.position() >= self.offsets.end {
            return Ok(None);
        }
        poll_fn(|cx| self.cursor.poll_fetch(cx, &self.client.connector)).await?;
        let changes = self.cursor.decode(|record| {
            (record.key == Some(&self.key)).then(|| PastChange {
                offset: record.offset,
                timestamp_ms: record.timestamp,
                value: record.value.map(Bytes::copy_from_slice),
                ttl: record_ttl(record),
            })
        })?;
        if let Some(end) = self.cursor.compacted_end {
            self.complete_from = self.complete_from.max(end.min(self.cursor.position()));
        }
        Ok(Some(changes))
    }

    /// Returns the number of offsets that are scanned, and the number of all.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        let Range { start, end } = self.offsets;
        let position = self.cursor.position().min(end);
        (position.0.abs_diff(start.0), end.0.abs_diff(start.0))
    }

    /// Returns the offset before which compaction or retention may have removed changes, if any.
    #[must_use]
    pub fn incomplete_before(&self) -> Option<Offset> {
        Some(self.complete_from.max(self.offsets.start)).filter(|end| *end > Offset(0))
    }
}
