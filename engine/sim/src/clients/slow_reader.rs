//! A slow reader of a compacted log. It reads the start of the log, stalls, and then catches up
//! quickly. At the end of the log its key-value map is checked, and it starts over.

use crate::checkers::{ReaderMap, Violation};
use crate::clients::workload::SlowReaderScan;
use crate::world::World;
use crate::world::queue::{MS, Nanos, S};
use quorate_format::batches;
use quorate_raft::Offset;

/// Index of the slow reader among the readers.
pub(crate) const SLOW_READER_INDEX: usize = 0;

/// The Fetch size while the slow reader catches up after its stall.
const CATCH_UP_FETCH_BYTES: i32 = 64 * 1024;

impl World {
    /// Clears the slow reader's map and starts a new pass at offset `start`.
    pub(crate) fn start_slow_reader_scan(&mut self, start: Offset) {
        self.readers[SLOW_READER_INDEX].position = start;
        self.slow_reader_scan =
            self.checkers
                .retention_checker
                .is_compacted()
                .then(|| SlowReaderScan {
                    key_value_view: ReaderMap::new(start),
                    responses_until_stall: self.rng.between(1, 12),
                    required_end_offset: Offset(0),
                });
    }

    /// Returns the larger Fetch size if `reader` is the slow reader and is catching up.
    pub(crate) fn catch_up_fetch_bytes(&self, reader: usize) -> Option<i32> {
        let pass = self
            .slow_reader_scan
            .as_ref()
            .filter(|_| reader == SLOW_READER_INDEX)?;
        (pass.responses_until_stall == 0).then_some(CATCH_UP_FETCH_BYTES)
    }

    /// Applies the records in `from..end` to the slow reader's map. Returns the delay before its
    /// next request.
    pub(crate) fn apply_slow_reader_records(
        &mut self,
        from: Offset,
        end: Offset,
        records: &[u8],
    ) -> Option<Nanos> {
        let pass = self.slow_reader_scan.as_mut()?;
        let asked_at = self.readers[SLOW_READER_INDEX].sent_at?;
        let mut offsets = 0;
        for (header, range) in batches(records).map_while(Result::ok) {
            offsets += i64::from(header.count);
            if !header.is_control() {
                pass.key_value_view
                    .on_batch(asked_at, from, &records[range]);
            }
        }
        if offsets != end.0 - from.0 {
            pass.required_end_offset = self.checkers.committed_log.log().end();
        }
        let stalls = pass.responses_until_stall == 1;
        pass.responses_until_stall = pass.responses_until_stall.saturating_sub(1);
        let longest = self.scenario.tombstones_ms.unsigned_abs() * MS;
        Some(if stalls {
            self.rng.below(longest.clamp(S, 5 * S))
        } else {
            self.rng.between(MS, 20 * MS)
        })
    }

    /// Checks the slow reader's map and starts a new pass if the reader has reached the log end
    /// `end`.
    pub(crate) fn maybe_finish_slow_reader_scan(&mut self, end: Offset) -> Result<(), Violation> {
        let position = self.readers[SLOW_READER_INDEX].position;
        let Some(pass) = &self.slow_reader_scan else {
            if self.checkers.retention_checker.is_compacted() {
                self.start_slow_reader_scan(Offset(0));
            }
            return Ok(());
        };
        if pass.responses_until_stall > 0 || position < end.max(pass.required_end_offset) {
            return Ok(());
        }
        self.checkers
            .key_values
            .follow(self.checkers.committed_log.log());
        let promised = self.scenario.tombstone_retention_ms_min().unsigned_abs() * MS;
        let states = &self.checkers.key_values;
        pass.key_value_view
            .on_finished(self.now, position, states, promised)?;
        self.stats.maps += 1;
        self.start_slow_reader_scan(Offset(0));
        Ok(())
    }
}
