//! A reader's position in the log, with the fetched batches that it has not decoded yet.

use crate::connector::Connector;
use crate::entries::Change;
use crate::error::ClientError;
use crate::fetcher::Fetcher;
use crate::key_error::KeyError;
use crate::session::{FetchSpec, Fetched};
use bytes::{Buf, Bytes};
use quorate_format::{BatchError, Decompressor, Record, batches};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch::{KeyFilter, PREFIX_BYTES_MAX};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// Maximum long-poll time of a Fetch.
const LONG_POLL_MS: i32 = 500;

/// Maximum size of a Fetch response. The leader exceeds it only for a single batch.
const FETCH_BYTES_MAX: i32 = 4 << 20;

/// The memory of decoded records at which no further batch is decoded. Compressed batches could
/// otherwise turn one response into gigabytes.
const DECODED_BYTES_MAX: usize = 4 << 20;

/// The estimated memory of a decoded record or header, in addition to its key and value.
const OVERHEAD_BYTES: usize = 100;

pub(crate) struct Cursor {
    /// The next Fetch. Its offset is that of the first record that is not decoded yet.
    pub(crate) next: FetchSpec,
    prefix: Vec<u8>,
    undecoded: Bytes,
    /// The offset up to which the leader has filtered the last response.
    filtered_end: Offset,
    /// The log start offset in the first response. Only `cleanup.policy=delete` advances the log
    /// start.
    earliest: Option<Offset>,
    /// The history id of the log that the cursor has read from, or 0.
    history: i64,
    fetcher: Fetcher,
}

impl Cursor {
    /// Creates a cursor over all records.
    pub(crate) fn new(from: Offset) -> Self {
        Self {
            next: FetchSpec::new(from, LONG_POLL_MS, FETCH_BYTES_MAX),
            prefix: Vec::new(),
            undecoded: Bytes::new(),
            filtered_end: from,
            earliest: None,
            history: 0,
            fetcher: Fetcher::default(),
        }
    }

    /// Creates a cursor over the keys with `prefix`. It fails if it could miss a deletion at or
    /// after `tombstones_from`.
    pub(crate) fn of_keys(prefix: &[u8], from: Offset, tombstones_from: Offset) -> Self {
        let sent = &prefix[..prefix.len().min(PREFIX_BYTES_MAX)];
        let mut cursor = Self::new(from);
        cursor.prefix = prefix.to_vec();
        cursor.next.tombstones_from = Some(tombstones_from);
        cursor.next.filter = KeyFilter {
            prefix: Some(Bytes::copy_from_slice(sent)),
            ..KeyFilter::default()
        };
        cursor
    }

    pub(crate) fn position(&self) -> Offset {
        self.next.from
    }

    pub(crate) fn needs_fetch(&self) -> bool {
        self.undecoded.is_empty()
    }

    /// Waits for a Fetch in the background, unless there are still batches to decode.
    pub(crate) fn poll_fill(
        &mut self,
        cx: &mut Context,
        connector: &Arc<Connector>,
    ) -> Poll<Result<(), KeyError>> {
        if !self.needs_fetch() {
            return Poll::Ready(Ok(()));
        }
        let outcome = ready!(self.fetcher.poll(cx, connector, &self.next));
        Poll::Ready(self.fill(outcome.map(|(fetched, _)| fetched).map_err(KeyError::from)))
    }

    /// Waits for the next changes of the keys with the cursor's prefix.
    pub(crate) fn poll_changes(
        &mut self,
        cx: &mut Context,
        connector: &Arc<Connector>,
    ) -> Poll<Result<Vec<Change>, KeyError>> {
        loop {
            ready!(self.poll_fill(cx, connector))?;
            let changes = self.decode_changes()?;
            if !changes.is_empty() {
                return Poll::Ready(Ok(changes));
            }
        }
    }

    /// Takes the result of the Fetch [`Self::next`].
    pub(crate) fn fill(&mut self, result: Result<Fetched, KeyError>) -> Result<(), KeyError> {
        let follows_keys = self.next.tombstones_from.is_some();
        let Fetched {
            result,
            filtered_end,
            history,
            ..
        } = match result {
            Err(KeyError::Failed(error)) if follows_keys && is_out_of_range(&error) => {
                return Err(KeyError::ListAgain(self.position()));
            }
            other => other?,
        };
        // `cleanup.policy=delete` removes keys without a tombstone, and may have been on only
        // briefly.
        if follows_keys && *self.earliest.get_or_insert(result.log_start) < result.log_start {
            return Err(KeyError::ListAgain(self.position()));
        }
        // For keys, the leader itself reports a restore that may have lost a change.
        if !follows_keys && ![0, history].contains(&self.history) {
            return Err(KeyError::Restored(self.position()));
        }
        self.history = history;
        (self.undecoded, self.filtered_end) = (result.records, filtered_end);
        Ok(())
    }

    /// Decodes the next changes. It filters by the prefix again, because a node may return extra
    /// records and older releases ignore the prefix.
    pub(crate) fn decode_changes(&mut self) -> Result<Vec<Change>, BatchError> {
        let prefix = std::mem::take(&mut self.prefix);
        let changes = self.decode(|record| {
            let key = record.key.filter(|key| key.starts_with(&prefix))?;
            Some(Change {
                key: Bytes::copy_from_slice(key),
                value: record.value.map(Bytes::copy_from_slice),
                offset: record.offset,
            })
        });
        self.prefix = prefix;
        changes
    }

    /// Converts the records of some whole batches, and moves past them. After an error, the
    /// position is unchanged and the batches are fetched again.
    pub(crate) fn decode<T>(
        &mut self,
        convert: impl Fn(&Record) -> Option<T>,
    ) -> Result<Vec<T>, BatchError> {
        let mut rest = std::mem::take(&mut self.undecoded);
        let mut position = self.position();
        let mut decompressor = Decompressor::new();
        let mut decoded = Vec::new();
        let mut bytes = 0;
        while bytes < DECODED_BYTES_MAX {
            let Some((header, range)) = batches(&rest).next().transpose()? else {
                (rest, position) = (Bytes::new(), position.max(self.filtered_end));
                break;
            };
            // Control batches are internal to the quorum.
            if !header.is_control() {
                for record in decompressor.records(&rest[range])? {
                    let record = record?;
                    if record.offset >= position {
                        bytes += memory_of(&record);
                        decoded.extend(convert(&record));
                    }
                }
            }
            position = position.max(header.end_offset());
            rest.advance(header.size);
        }
        (self.undecoded, self.next.from) = (rest, position);
        Ok(decoded)
    }
}

fn is_out_of_range(error: &ClientError) -> bool {
    error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
}

fn memory_of(record: &Record) -> usize {
    let own = (record.key.unwrap_or_default(), record.value);
    let pairs = record.headers.iter().chain([&own]);
    pairs
        .map(|(key, value)| OVERHEAD_BYTES + key.len() + value.map_or(0, <[u8]>::len))
        .sum()
}
