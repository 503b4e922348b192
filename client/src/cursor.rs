//! A reader's position in the log, with the fetched batches that it has not decoded yet.

use crate::connector::Connector;
use crate::entries::Change;
use crate::error::ClientError;
use crate::fetcher::Fetcher;
use crate::key_error::KeyError;
use crate::session::{FetchSpec, FetchedRecords};
use bytes::{Buf, Bytes};
use quorate_format::{BatchError, Decompressor, Record, batches};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch::{KEY_PREFIX_BYTES_MAX, KeyFilter};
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
const RECORD_OVERHEAD_BYTES: usize = 100;

pub(crate) struct LogCursor {
    /// The next Fetch. Its offset is that of the first record that is not decoded yet.
    pub(crate) next_fetch: FetchSpec,
    key_prefix: Vec<u8>,
    undecoded_batches: Bytes,
    /// The offset up to which the leader has filtered the last response.
    filter_end_offset: Offset,
    /// Whether the last response may lack overwritten values. Only a watch finds that out.
    is_compacted: bool,
    /// Whether such a response is an error.
    pub(crate) fails_on_compaction: bool,
    /// The log start offset in the first response. Only `cleanup.policy=delete` advances the log
    /// start.
    initial_log_start: Option<Offset>,
    /// The history id of the log that the cursor has read from, or 0.
    log_history_id: i64,
    fetcher: Fetcher,
}

impl LogCursor {
    /// Creates a cursor over all records.
    pub(crate) fn new(from: Offset) -> Self {
        Self {
            next_fetch: FetchSpec::new(from, LONG_POLL_MS, FETCH_BYTES_MAX),
            key_prefix: Vec::new(),
            undecoded_batches: Bytes::new(),
            filter_end_offset: from,
            is_compacted: false,
            fails_on_compaction: false,
            initial_log_start: None,
            log_history_id: 0,
            fetcher: Fetcher::default(),
        }
    }

    /// Creates a cursor over the keys with `prefix`. It fails if it could miss a deletion at or
    /// after `tombstones_from`.
    pub(crate) fn for_key_prefix(prefix: &[u8], from: Offset, tombstones_from: Offset) -> Self {
        let sent = &prefix[..prefix.len().min(KEY_PREFIX_BYTES_MAX)];
        let mut cursor = Self::new(from);
        cursor.key_prefix = prefix.to_vec();
        cursor.next_fetch.tombstones_needed_from = Some(tombstones_from);
        cursor.next_fetch.filter = KeyFilter {
            prefix: Some(Bytes::copy_from_slice(sent)),
            ..KeyFilter::default()
        };
        cursor
    }

    /// Creates a cursor over the changes of the keys with `prefix`, which notices if compaction may
    /// have removed some of them.
    pub(crate) fn for_watch(prefix: &[u8], from: Offset) -> Self {
        let mut cursor = Self::for_key_prefix(prefix, from, Offset(0));
        cursor.next_fetch.detects_compaction = true;
        cursor
    }

    /// Returns whether the changes that were last decoded may lack overwritten values.
    pub(crate) fn is_compacted(&self) -> bool {
        self.is_compacted
    }

    pub(crate) fn position(&self) -> Offset {
        self.next_fetch.from_offset
    }

    pub(crate) fn needs_fetch(&self) -> bool {
        self.undecoded_batches.is_empty()
    }

    /// Waits for a Fetch in the background, unless there are still batches to decode.
    pub(crate) fn poll_fetch(
        &mut self,
        cx: &mut Context,
        connector: &Arc<Connector>,
    ) -> Poll<Result<(), KeyError>> {
        if !self.needs_fetch() {
            return Poll::Ready(Ok(()));
        }
        let outcome = ready!(self.fetcher.poll(cx, connector, &self.next_fetch));
        Poll::Ready(
            self.on_fetch_result(outcome.map(|(fetched, _)| fetched).map_err(KeyError::from)),
        )
    }

    /// Waits for the next changes of the keys with the cursor's prefix.
    pub(crate) fn poll_changes(
        &mut self,
        cx: &mut Context,
        connector: &Arc<Connector>,
    ) -> Poll<Result<Vec<Change>, KeyError>> {
        loop {
            ready!(self.poll_fetch(cx, connector))?;
            let changes = self.decode_changes()?;
            if !changes.is_empty() {
                return Poll::Ready(Ok(changes));
            }
        }
    }

    /// Takes the result of the Fetch [`Self::next_fetch`].
    pub(crate) fn on_fetch_result(
        &mut self,
        result: Result<FetchedRecords, KeyError>,
    ) -> Result<(), KeyError> {
        let follows_keys = self.next_fetch.tombstones_needed_from.is_some();
        let FetchedRecords {
            result,
            filter_end_offset,
            is_compacted,
            log_history_id,
            ..
        } = match result {
            Err(KeyError::Failed(error)) if follows_keys && is_out_of_range(&error) => {
                return Err(KeyError::ListAgain(self.position()));
            }
            other => other?,
        };
        // `cleanup.policy=delete` removes keys without a tombstone, and may have been on only
        // briefly.
        if follows_keys
            && *self.initial_log_start.get_or_insert(result.log_start) < result.log_start
        {
            return Err(KeyError::ListAgain(self.position()));
        }
        self.is_compacted = is_compacted.unwrap_or(false);
        if self.is_compacted && self.fails_on_compaction {
            return Err(KeyError::ListAgain(self.position()));
        }
        // For keys, the leader itself reports a restore that may have lost a change.
        if !follows_keys && ![0, log_history_id].contains(&self.log_history_id) {
            return Err(KeyError::Restored(self.position()));
        }
        self.log_history_id = log_history_id;
        (self.undecoded_batches, self.filter_end_offset) = (result.records, filter_end_offset);
        Ok(())
    }

    /// Decodes the next changes. It filters by the prefix again, because a node may return extra
    /// records and older releases ignore the prefix.
    pub(crate) fn decode_changes(&mut self) -> Result<Vec<Change>, BatchError> {
        let prefix = std::mem::take(&mut self.key_prefix);
        let changes = self.decode(|record| {
            let key = record.key.filter(|key| key.starts_with(&prefix))?;
            Some(Change {
                key: Bytes::copy_from_slice(key),
                value: record.value.map(Bytes::copy_from_slice),
                offset: record.offset,
            })
        });
        self.key_prefix = prefix;
        changes
    }

    /// Converts the records of some whole batches, and moves past them. After an error, the
    /// position is unchanged and the batches are fetched again.
    pub(crate) fn decode<T>(
        &mut self,
        convert: impl Fn(&Record) -> Option<T>,
    ) -> Result<Vec<T>, BatchError> {
        let mut rest = std::mem::take(&mut self.undecoded_batches);
        let mut position = self.position();
        let mut decompressor = Decompressor::new();
        let mut decoded = Vec::new();
        let mut bytes = 0;
        while bytes < DECODED_BYTES_MAX {
            let Some((header, range)) = batches(&rest).next().transpose()? else {
                (rest, position) = (Bytes::new(), position.max(self.filter_end_offset));
                break;
            };
            // Control batches are internal to the quorum.
            if !header.is_control() {
                for record in decompressor.records(&rest[range])? {
                    let record = record?;
                    if record.offset >= position {
                        bytes += record_memory_bytes(&record);
                        decoded.extend(convert(&record));
                    }
                }
            }
            position = position.max(header.end_offset());
            rest.advance(header.size);
        }
        (self.undecoded_batches, self.next_fetch.from_offset) = (rest, position);
        Ok(decoded)
    }
}

fn is_out_of_range(error: &ClientError) -> bool {
    error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
}

fn record_memory_bytes(record: &Record) -> usize {
    let own = (record.key.unwrap_or_default(), record.value);
    let pairs = record.headers.iter().chain([&own]);
    pairs
        .map(|(key, value)| RECORD_OVERHEAD_BYTES + key.len() + value.map_or(0, <[u8]>::len))
        .sum()
}
