//! Searches by timestamp, one at a time, on a background thread.

use super::{Replica, SnapshotTask};
use crate::work::Work;
use quorate_raft::ErrorCode;
use quorate_storage::{ReadError, TimeIndex, TimeQuery, TimeSearch, TimedRecord};

#[derive(Debug, Default)]
pub(super) struct Times {
    /// The cached timestamp index, which is moved into each search while it runs.
    cached_index: TimeIndex,
    result: Option<Result<Option<TimedRecord>, ErrorCode>>,
}

impl Replica {
    /// Starts a timestamp search. Its result must be collected with [`Self::take_found`] before the
    /// next search starts.
    pub(crate) fn search_by_time(&mut self, query: TimeQuery) {
        assert!(self.times.result.is_none(), "the last search has no taker");
        let Some(end) = self.visible_end().filter(|_| self.may_read_disk()) else {
            self.times.result = Some(Err(ErrorCode::OFFSET_NOT_AVAILABLE));
            return;
        };
        let unflushed = self.tail.read(self.index.flushed_end(), usize::MAX, end);
        let search = TimeSearch {
            query,
            index: self.index.clone(),
            snapshot: self.snapshots.newest().cloned(),
            readable: self.earliest_offset()..end,
            unflushed: unflushed.unwrap_or_default(),
        };
        let known = std::mem::take(&mut self.times.cached_index);
        self.emit(Work::Snapshot(SnapshotTask::Search(
            Box::new(search),
            known,
        )));
    }

    pub(super) fn on_searched(
        &mut self,
        found: Result<Option<TimedRecord>, ReadError>,
        cached_index: TimeIndex,
    ) {
        let found = found.map_err(|error| {
            self.suspect_snapshot(&error);
            if !matches!(error, ReadError::Gone { .. }) {
                self.damaged_records = self.damaged_records.or(self.index.unreadable(&error));
                self.emit(Work::ReadFault(error));
            }
            // Clients retry. By then the records are repaired, or a new snapshot has them.
            ErrorCode::OFFSET_NOT_AVAILABLE
        });
        self.times = Times {
            cached_index,
            result: Some(found),
        };
    }

    pub(crate) fn take_found(&mut self) -> Option<Result<Option<TimedRecord>, ErrorCode>> {
        self.times.result.take()
    }
}
