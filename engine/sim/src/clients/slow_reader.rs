//! A slow reader of a compacted log. It reads the start of the log, stalls, and then catches up
//! quickly. At the end of the log its key-value map is checked, and it starts over.

use crate::checkers::{ReaderMap, Violation};
use crate::clients::workload::Pass;
use crate::world::World;
use crate::world::queue::{MS, Nanos, S};
use quorate_format::batches;
use quorate_raft::Offset;

/// Index of the slow reader among the readers.
pub(crate) const SLOW_READER: usize = 0;

/// The Fetch size while the slow reader catches up after its stall.
const CATCH_UP_BYTES: i32 = 64 * 1024;

impl World {
    /// Clears the slow reader's map and starts a new pass at offset `start`.
    pub(crate) fn begin_pass(&mut self, start: Offset) {
        self.readers[SLOW_READER].position = start;
        self.pass = self
            .checkers
            .retention_checker
            .is_compacted()
            .then(|| Pass {
                map: ReaderMap::new(start),
                responses_until_stall: self.rng.between(1, 12),
                must_reach: Offset(0),
            });
    }

    /// Returns the larger Fetch size if `reader` is the slow reader and is catching up.
    pub(crate) fn catch_up_bytes(&self, reader: usize) -> Option<i32> {
        let pass = self.pass.as_ref().filter(|_| reader == SLOW_READER)?;
        (pass.responses_until_stall == 0).then_some(CATCH_UP_BYTES)
    }

    /// Applies the records in `from..end` to the slow reader's map. Returns the delay before its
    /// next request.
    pub(crate) fn apply(&mut self, from: Offset, end: Offset, records: &[u8]) -> Option<Nanos> {
        let pass = self.pass.as_mut()?;
        let asked_at = self.readers[SLOW_READER].sent_at?;
        let mut offsets = 0;
        for (header, range) in batches(records).map_while(Result::ok) {
            offsets += i64::from(header.count);
            if !header.is_control() {
                pass.map.on_batch(asked_at, from, &records[range]);
            }
        }
        if offsets != end.0 - from.0 {
            pass.must_reach = self.checkers.committed.log().end();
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
    pub(crate) fn maybe_finish_pass(&mut self, end: Offset) -> Result<(), Violation> {
        let position = self.readers[SLOW_READER].position;
        let Some(pass) = &self.pass else {
            if self.checkers.retention_checker.is_compacted() {
                self.begin_pass(Offset(0));
            }
            return Ok(());
        };
        if pass.responses_until_stall > 0 || position < end.max(pass.must_reach) {
            return Ok(());
        }
        self.checkers.states.follow(self.checkers.committed.log());
        let promised = self.scenario.promised_tombstones_ms().unsigned_abs() * MS;
        let states = &self.checkers.states;
        pass.map.on_finished(self.now, position, states, promised)?;
        self.stats.maps += 1;
        self.begin_pass(Offset(0));
        Ok(())
    }
}
