//! Tracks runs of control records in order to find where the committed data records end.

use quorate_raft::Offset;
use std::collections::VecDeque;
use std::ops::Range;

/// Ascending offset ranges of control records that are followed by possibly uncommitted data.
#[derive(Debug, Default)]
pub(super) struct ControlRecordRanges(VecDeque<Range<Offset>>);

impl ControlRecordRanges {
    /// Records the control records, if any, between the previous `data_end` and a new data batch at
    /// `base`.
    pub(super) fn on_data_batch(&mut self, data_end: Offset, base: Offset, committed: Offset) {
        if data_end < base {
            while self.0.pop_front_if(|run| run.end < committed).is_some() {}
            self.0.push_back(data_end..base);
        }
    }

    /// Discards the ranges that a replay from offset `next` will add again.
    pub(super) fn discard_from_offset(&mut self, next: Offset) {
        while self.0.pop_back_if(|run| run.end >= next).is_some() {}
    }

    /// Returns the end offset of the last data batch below `committed`.
    pub(super) fn committed_data_end(&self, committed: Offset) -> Offset {
        if self.0.back().is_none_or(|run| run.end < committed) {
            return committed;
        }
        let next = self.0.partition_point(|run| run.end < committed);
        self.0
            .get(next)
            .map_or(committed, |run| run.start.min(committed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_records_stay_hidden_until_the_data_after_them_is_committed() {
        let mut runs = ControlRecordRanges::default();
        runs.on_data_batch(Offset(3), Offset(5), Offset(0));
        runs.on_data_batch(Offset(7), Offset(7), Offset(0));
        runs.on_data_batch(Offset(8), Offset(9), Offset(0));
        let ends = |runs: &ControlRecordRanges| {
            [2, 4, 5, 7, 9, 10].map(|at| runs.committed_data_end(Offset(at)).0)
        };
        assert_eq!(ends(&runs), [2, 3, 3, 7, 8, 10]);
        runs.discard_from_offset(Offset(9));
        assert_eq!(ends(&runs), [2, 3, 3, 7, 9, 10]);
    }
}
