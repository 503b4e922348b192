//! Looks in the log for what a read by key cannot show: an earlier value, or a record's headers.

use super::keys::{LockKeys, is_heartbeat};
use crate::cursor::LogCursor;
use crate::entries::{Condition, Entry};
use crate::fetcher::LONG_POLL_MS;
use crate::key_error::KeyError;
use quorate_format::Record;
use quorate_types::Offset;
use std::future::poll_fn;
use std::ops::Range;

#[derive(PartialEq, Eq)]
pub(super) enum SearchResult {
    Found,
    Absent,
    /// The log has no such record, but has lost some to a compaction or a restore.
    MaybeRemoved,
}

impl LockKeys {
    /// Looks for the heartbeat that a claim writes after its owner at `token`, or for a later one
    /// before `end`.
    pub(super) async fn find_heartbeat_in_log(
        &self,
        token: Offset,
        end: Offset,
    ) -> Result<SearchResult, KeyError> {
        let has_heartbeat = |record: &Record| record.value.is_some_and(is_heartbeat);
        (self.search_log(&self.heartbeat_key, token + 1..end, has_heartbeat)).await
    }

    /// Returns whether the log shows that `entry` was written without any condition.
    pub(super) async fn is_unconditional(&self, entry: &Entry) -> Result<bool, KeyError> {
        let has_no_condition = |record: &Record| {
            let mut headers = record.headers.iter();
            headers.all(|(name, _)| Condition::parse(name, &[], |_| Default::default()).is_none())
        };
        let offsets = entry.offset..entry.offset + 1;
        let result = self
            .search_log(&entry.key, offsets, has_no_condition)
            .await?;
        Ok(result == SearchResult::Found)
    }

    /// Looks for a wanted record of `key` at the first of `offsets`. It searches the others only if
    /// a compaction may have removed that one.
    async fn search_log(
        &self,
        key: &[u8],
        offsets: Range<Offset>,
        is_wanted: fn(&Record) -> bool,
    ) -> Result<SearchResult, KeyError> {
        let mut cursor = LogCursor::for_key_prefix(key, offsets.start, Offset(i64::MAX));
        let mut search_end = offsets.end.min(offsets.start + 1);
        let mut result = SearchResult::Absent;
        // The first Fetch may be at the end of the log, and must not wait for a later record.
        cursor.next_fetch.max_wait_ms = 0;
        // A cursor does not pass the control records at the end of the log.
        while cursor.position() < search_end.min(cursor.last_data_end) {
            cursor.next_fetch.filter.wanted_end = search_end;
            match poll_fn(|cx| cursor.poll_fetch(cx, &self.registry.connector)).await {
                Err(KeyError::ListAgain(_)) => return Ok(SearchResult::MaybeRemoved),
                fetched => fetched?,
            }
            if cursor.compacted_end.is_some_and(|end| offsets.start < end) {
                (search_end, result) = (offsets.end, SearchResult::MaybeRemoved);
            }
            let found = cursor.decode(|record| {
                let is_in_search = record.key == Some(key) && record.offset < search_end;
                (is_in_search && is_wanted(record)).then_some(())
            })?;
            if !found.is_empty() {
                return Ok(SearchResult::Found);
            }
            cursor.next_fetch.max_wait_ms = LONG_POLL_MS;
        }
        Ok(result)
    }
}
