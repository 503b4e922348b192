//! Searches by timestamp, one at a time, on a background thread.

use super::{Replica, SnapshotTask};
use crate::work::Work;
use quorate_raft::ErrorCode;
use quorate_storage::{ReadError, TimeIndex, TimeQuery, TimeSearch, TimedRecord};

#[derive(Debug, Default)]
pub(super) struct TimestampSearchState {
    /// The cached timestamp index, which is moved into each search while it runs.
    cached_index: TimeIndex,
    result: Option<Result<Option<TimedRecord>, ErrorCode>>,
}

impl Replica {
    /// Starts a timestamp search. Its result must be collected with
    /// [`Self::take_timestamp_search_result`] before the next search starts.
    pub(crate) fn search_by_time(&mut self, query: TimeQuery) {
        assert!(
            self.timestamp_search.result.is_none(),
            "the last search has no taker"
        );
        let Some(end) = self
            .consumer_high_watermark()
            .filter(|_| self.may_read_segment_files())
        else {
            self.timestamp_search.result = Some(Err(ErrorCode::OFFSET_NOT_AVAILABLE));
            return;
        };
        let unflushed = self
            .log_tail
            .read(self.segment_index.flushed_end(), usize::MAX, end);
        let search = TimeSearch {
            query,
            index: self.segment_index.clone(),
            snapshot: self.snapshots.newest().cloned(),
            readable: self.earliest_offset()..end,
            unflushed: unflushed.unwrap_or_default(),
        };
        let known = std::mem::take(&mut self.timestamp_search.cached_index);
        self.emit_work(Work::Snapshot(SnapshotTask::Search(
            Box::new(search),
            known,
        )));
    }

    pub(super) fn on_timestamp_search_done(
        &mut self,
        found: Result<Option<TimedRecord>, ReadError>,
        cached_index: TimeIndex,
    ) {
        let found = found.map_err(|error| {
            self.scrub_snapshot_after_read_error(&error);
            if !matches!(error, ReadError::Gone { .. }) {
                self.damaged_records = self
                    .damaged_records
                    .or(self.segment_index.unreadable(&error));
                self.emit_work(Work::ReadFault(error));
            }
            // Clients retry. By then the records are repaired, or a new snapshot has them.
            ErrorCode::OFFSET_NOT_AVAILABLE
        });
        self.timestamp_search = TimestampSearchState {
            cached_index,
            result: Some(found),
        };
    }

    pub(crate) fn take_timestamp_search_result(
        &mut self,
    ) -> Option<Result<Option<TimedRecord>, ErrorCode>> {
        self.timestamp_search.result.take()
    }
}
