//! A reader's position in the log, with the fetched batches that it has not decoded yet.

use crate::connector::Connector;
use crate::consistency::Consistency;
use crate::continuity::{Continuity, Skipped, Skips};
use crate::entries::{Change, record_ttl};
use crate::fetched_batch::FetchedBatch;
use crate::fetcher::{FETCH_BYTES_MAX, Fetcher, LONG_POLL_MS};
use crate::key_error::KeyError;
use crate::session::{FetchSpec, FetchedRecords, SeenLog};
use bytes::{Bytes, BytesMut};
use quorate_format::{BatchError, Decompressor, Record};
use quorate_types::Offset;
use quorate_wire::fetch::{KEY_PREFIX_BYTES_MAX, KeyFilter};
use quorate_wire::get_key::GetKeyResponse;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// The time for which a node may filter records for one Fetch of a list, while other reads wait
/// behind it.
const LIST_SCAN_MS_MAX: i32 = 100;

/// The memory of decoded records at which no further batch is decoded. Compressed batches could
/// otherwise turn one response into gigabytes.
const DECODED_BYTES_MAX: usize = 4 << 20;

/// The estimated memory of a decoded record, in addition to its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 100;

/// The size of the allocations that the entries of a list share.
const CHUNK_BYTES: usize = 16 << 10;

pub(crate) struct LogCursor {
    /// The next Fetch. Its offset is that of the first record that is not decoded yet.
    pub(crate) next_fetch: FetchSpec,
    key_prefix: Vec<u8>,
    undecoded_batches: Bytes,
    /// The offset up to which the last response has everything that the cursor wants.
    scanned_end_offset: Offset,
    /// The end of the log's data in the last accepted response, or the highest offset before that.
    pub(crate) last_data_end: Offset,
    /// The offset before which the last response may lack overwritten values.
    pub(crate) compacted_end: Option<Offset>,
    /// Whether any response has left out the keys above those that fill a page.
    pub(crate) has_omitted_keys: bool,
    pub(crate) continuity: Continuity,
    /// Whether the cursor has finished a list, and keeps that copy of the keys current.
    continues_list: bool,
    consistency: Consistency,
    /// The number by which the cursor ranks the replicas, or `None` if it needs the leader.
    replica_seed: Option<u64>,
    /// The time by which the last response was behind the leader.
    replica_lag: Duration,
    /// The log start offset when the cursor began. Only `cleanup.policy=delete` advances the log
    /// start.
    pub(crate) initial_log_start: Option<Offset>,
    /// The history id of the log that the cursor has read from, or 0.
    pub(crate) log_history_id: i64,
    fetcher: Fetcher,
}

impl LogCursor {
    /// Creates a cursor over all records.
    pub(crate) fn new(from: Offset, skips: Skips) -> Self {
        let mut next_fetch = FetchSpec::new(from, LONG_POLL_MS, FETCH_BYTES_MAX);
        next_fetch.options.wants_committed_end = true;
        Self {
            next_fetch,
            key_prefix: Vec::new(),
            undecoded_batches: Bytes::new(),
            scanned_end_offset: from,
            last_data_end: Offset(i64::MAX),
            compacted_end: None,
            has_omitted_keys: false,
            continuity: Continuity::new(skips),
            continues_list: false,
            consistency: Consistency::default(),
            replica_seed: None,
            replica_lag: Duration::ZERO,
            initial_log_start: None,
            log_history_id: 0,
            fetcher: Fetcher::default(),
        }
    }

    /// Creates a cursor over the keys with `prefix`. It fails if it could miss a deletion at or
    /// after `tombstones_from`.
    pub(crate) fn for_key_prefix(prefix: &[u8], from: Offset, tombstones_from: Offset) -> Self {
        let sent = &prefix[..prefix.len().min(KEY_PREFIX_BYTES_MAX)];
        let mut cursor = Self::new(from, Skips::Allowed);
        cursor.key_prefix = prefix.to_vec();
        cursor.next_fetch.tombstones_needed_from = Some(tombstones_from);
        cursor.next_fetch.filter = KeyFilter {
            prefix: Some(Bytes::copy_from_slice(sent)),
            ..KeyFilter::default()
        };
        cursor
    }

    /// Creates a cursor over the changes of the keys with `prefix`, which fails if compaction may
    /// have removed some of them. `log` is the leader's current state.
    pub(crate) fn for_watch(prefix: &[u8], from: Offset, log: &GetKeyResponse) -> Self {
        let mut cursor = Self::for_key_prefix(prefix, from, Offset(0));
        cursor.continuity.skips = Skips::Refused;
        cursor.initial_log_start = Some(log.earliest);
        cursor
    }

    /// Creates a cursor whose changes add up to the keys with `prefix`, in a state that is at least
    /// as new as the leader's `log`.
    pub(crate) fn for_list(prefix: &[u8], log: &GetKeyResponse) -> Self {
        let mut cursor = Self::for_key_prefix(prefix, log.earliest, log.tombstones_from);
        cursor.next_fetch.max_wait_ms = LIST_SCAN_MS_MAX;
        let filter = &mut cursor.next_fetch.filter;
        (filter.skips_replaced, filter.wanted_end) = (true, log.latest);
        cursor.next_fetch.options.requires_seen_end = true;
        cursor.initial_log_start = Some(log.earliest);
        cursor.read_at_least_to(log.latest);
        cursor
    }

    /// Turns the cursor of a list, which equals the log at `end`, into one over later changes.
    pub(crate) fn continue_after_list(&mut self, end: Offset) {
        (self.continues_list, self.consistency) = (true, Consistency::default());
        let fetch = &mut self.next_fetch;
        (fetch.from_offset, fetch.max_wait_ms) = (end, LONG_POLL_MS);
        fetch.replica_seed = self.replica_seed;
        fetch.tombstones_needed_from = Some(end);
        fetch.last_seen.get_or_insert(SeenLog {
            at: self.continuity.last_response_at,
            end: None,
            history_id: None,
        });
    }

    /// Lets replicas serve the cursor if the client reads from them. Cursors with the same `seed`
    /// prefer the same replica.
    pub(crate) fn allow_replicas(mut self, seed: Option<u64>) -> Self {
        (self.replica_seed, self.next_fetch.replica_seed) = (seed, seed);
        self
    }

    /// Makes the cursor count as consistent only from `end` on.
    pub(crate) fn read_at_least_to(&mut self, end: Offset) {
        self.consistency.consistent_from = self.consistency.consistent_from.max(end);
    }

    /// Returns whether the changes so far add up to the state of the log at the cursor's position.
    pub(crate) fn is_consistent(&self) -> bool {
        self.position() >= self.consistency.consistent_from
    }

    /// Returns whether [`Self::is_consistent`] holds only if the leader has stayed the same.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.consistency.needs_confirmation
    }

    /// Makes the next Fetch return as soon as the cursor is consistent, and ends the first round of
    /// a list once it is complete.
    pub(crate) fn aim_at_consistency(&mut self) {
        let (position, is_consistent) = (self.position(), self.is_consistent());
        let filter = &mut self.next_fetch.filter;
        filter.skips_replaced &= !is_consistent && position < filter.wanted_end;
        if is_consistent {
            filter.wanted_end = Offset(i64::MAX);
        } else if !filter.skips_replaced {
            filter.wanted_end = self.consistency.consistent_from;
        }
    }

    /// Returns the time by which the node of the last response was behind the leader.
    pub(crate) fn replica_lag(&self) -> Duration {
        self.replica_lag
    }

    /// Returns whether the changes that were last decoded may lack overwritten values.
    pub(crate) fn is_compacted(&self) -> bool {
        self.compacted_end.is_some()
    }

    /// Returns the length of the whole prefix, of which the node may get only the start.
    pub(crate) fn key_prefix_length(&self) -> usize {
        self.key_prefix.len()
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
        Poll::Ready(self.on_fetch_result(outcome.map_err(KeyError::from)))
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
        let fetched = match result {
            Err(KeyError::Failed(error)) if follows_keys && error.is_out_of_range() => {
                return Err(KeyError::ListAgain(self.position()));
            }
            other => other?,
        };
        self.replica_lag = fetched.replica_lag.unwrap_or_default();
        self.compacted_end = None;
        // For keys, the node itself reports a restore that may have lost a change.
        if !follows_keys && ![0, fetched.log_history_id].contains(&self.log_history_id) {
            return Err(KeyError::Restored(self.position()));
        }
        let is_accepted = match self.continuity.check_skips(&mut self.next_fetch, &fetched) {
            Ok(is_whole) => is_whole && (!follows_keys || self.accept_key_response(&fetched)?),
            Err(Skipped) if follows_keys => return Err(KeyError::ListAgain(self.position())),
            Err(Skipped) => return Err(KeyError::Compacted(self.position())),
        };
        if is_accepted {
            self.next_fetch.replica_seed = self.replica_seed.filter(|_| !self.needs_confirmation());
            self.log_history_id = fetched.log_history_id;
            self.last_data_end = fetched.result.high_watermark;
            self.has_omitted_keys |= fetched.has_omitted_keys;
            let may_skip = self.continuity.skips != Skips::Refused;
            self.compacted_end = fetched.compacted_end.filter(|_| may_skip);
            self.scanned_end_offset = self.continuity.on_response(&mut self.next_fetch, &fetched);
            self.undecoded_batches = fetched.result.records;
        }
        Ok(())
    }

    /// Checks that a response continues the changes so far, and notes what it may have left out.
    /// Returns `false` if the Fetch must be repeated.
    fn accept_key_response(&mut self, fetched: &FetchedRecords) -> Result<bool, KeyError> {
        // The node has stopped serving during the Fetch, and so reports no bound for the records
        // that it has left out. The next Fetch gets its error.
        if fetched.result.high_watermark < Offset(0) {
            return Ok(false);
        }
        // `cleanup.policy=delete` removes keys without a tombstone, and may have been on only
        // briefly.
        let log_start = fetched.result.log_start;
        let has_lost_keys = *self.initial_log_start.get_or_insert(log_start) < log_start;
        let fetch = &self.next_fetch;
        // A compaction hides a rollback, which the length of the log would otherwise show.
        let is_copy_in_doubt = self.continues_list
            && (fetched.compacted_end.is_some() || !self.is_consistent())
            && may_be_rolled_back(fetch, fetched);
        if has_lost_keys || is_copy_in_doubt {
            // Each node cleans its log at its own time, so the leader may still have the changes.
            if fetched.replica_lag.is_some() && self.next_fetch.replica_seed.take().is_some() {
                return Ok(false);
            }
            return Err(KeyError::ListAgain(self.position()));
        }
        self.consistency.on_response(fetch, fetched);
        Ok(true)
    }

    /// Decodes the next changes. It filters by the prefix again, because a node may return extra
    /// records.
    pub(crate) fn decode_changes(&mut self) -> Result<Vec<Change>, BatchError> {
        self.decode_changes_with(Bytes::copy_from_slice)
    }

    /// Decodes like [`Self::decode_changes`], but neighbouring changes share one allocation. That
    /// suits a list. In a stream, each change that is kept would hold the memory of dead ones.
    pub(crate) fn decode_changes_in_chunks(&mut self) -> Result<Vec<Change>, BatchError> {
        let chunk_bytes = CHUNK_BYTES.min(self.undecoded_batches.len());
        let mut chunk = BytesMut::new();
        self.decode_changes_with(|bytes| {
            if chunk.capacity() < bytes.len() {
                chunk = BytesMut::with_capacity(chunk_bytes.max(bytes.len()));
            }
            chunk.extend_from_slice(bytes);
            chunk.split().freeze()
        })
    }

    fn decode_changes_with(
        &mut self,
        mut copy: impl FnMut(&[u8]) -> Bytes,
    ) -> Result<Vec<Change>, BatchError> {
        let prefix = std::mem::take(&mut self.key_prefix);
        let convert = |record: &Record| {
            let key = record.key.filter(|key| key.starts_with(&prefix))?;
            Some(Change {
                key: copy(key),
                value: record.value.map(&mut copy),
                offset: record.offset,
                ttl: record_ttl(record),
                ends_atomic_write: false,
            })
        };
        let changes = self.decode_batches(convert, |last| last.ends_atomic_write = true);
        self.key_prefix = prefix;
        changes
    }

    /// Converts the records of some whole batches, and moves past them. After an error, the
    /// position is unchanged and the batches are fetched again.
    pub(crate) fn decode<T>(
        &mut self,
        convert: impl FnMut(&Record) -> Option<T>,
    ) -> Result<Vec<T>, BatchError> {
        self.decode_batches(convert, |_| {})
    }

    /// Works like [`Self::decode`], and passes the last result so far to `on_batch_end`.
    fn decode_batches<T>(
        &mut self,
        mut convert: impl FnMut(&Record) -> Option<T>,
        on_batch_end: impl Fn(&mut T),
    ) -> Result<Vec<T>, BatchError> {
        let mut rest = std::mem::take(&mut self.undecoded_batches);
        let mut position = self.position();
        let mut decompressor = Decompressor::new();
        let mut decoded = Vec::new();
        let mut bytes = 0;
        while bytes < DECODED_BYTES_MAX {
            let Some(batch) = FetchedBatch::take_next(&mut rest, position)? else {
                position = position.max(self.scanned_end_offset);
                break;
            };
            for record in batch.records(&mut decompressor)? {
                let record = record?;
                bytes += record_memory_bytes(&record);
                decoded.extend(convert(&record));
            }
            decoded.last_mut().map(&on_batch_end);
            position = batch.header.end_offset();
        }
        (self.undecoded_batches, self.next_fetch.from_offset) = (rest, position);
        Ok(decoded)
    }
}

/// Returns whether the node has restarted since the reader's last response, and the reader had no
/// end of the log that the node could compare with its own.
fn may_be_rolled_back(spec: &FetchSpec, fetched: &FetchedRecords) -> bool {
    let seen = spec.last_seen.as_ref();
    seen.is_some_and(|seen| seen.at < fetched.node_started_by && seen.end.is_none())
}

fn record_memory_bytes(record: &Record) -> usize {
    let parts = record.key.iter().chain(&record.value);
    RECORD_OVERHEAD_BYTES
        + record.headers.size_bytes()
        + parts.map(|part| part.len()).sum::<usize>()
}
