//! The end of the log for consumers: it comes right after the last committed data record.
//!
//! Elections and consumer groups write control records. If consumers saw those at the end of the
//! log, they would wait for a record at the latest offset minus one, and commit without end.

use super::Replica;
use quorate_raft::Offset;
use std::collections::VecDeque;
use std::ops::Range;

/// Runs of control records that are followed by data which is not committed yet, ascending.
#[derive(Debug, Default)]
pub(super) struct ControlRuns(VecDeque<Range<Offset>>);

impl ControlRuns {
    /// Data was appended at `base`. The data before it ended at `data_end`.
    pub(super) fn on_data(&mut self, data_end: Offset, base: Offset, committed: Offset) {
        if data_end < base {
            while self.0.pop_front_if(|run| run.end < committed).is_some() {}
            self.0.push_back(data_end..base);
        }
    }

    /// The batches from `next` on will be seen again.
    pub(super) fn forget_from(&mut self, next: Offset) {
        while self.0.pop_back_if(|run| run.end >= next).is_some() {}
    }

    /// The end of the data before `committed`.
    fn data_before(&self, committed: Offset) -> Offset {
        let next = self.0.partition_point(|run| run.end < committed);
        self.0
            .get(next)
            .map_or(committed, |run| run.start.min(committed))
    }
}

impl Replica {
    /// The latest offset for ListOffsets, once it is known.
    pub(crate) fn latest_offset(&self) -> Option<Offset> {
        let (committed, states) = (self.raft.high_watermark()?, self.producers()?);
        let data_end = self.producers.control_runs.data_before(committed);
        let readable_from = self.snapshot().and_then(|info| info.readable_from);
        let least = readable_from.unwrap_or(self.raft.log_start_offset());
        Some(data_end.min(states.data_end()).max(least).min(committed))
    }

    /// The high watermark that consumers see. They need not wait until the latest offset is known.
    pub(crate) fn visible_end(&self) -> Option<Offset> {
        self.latest_offset().or(self.raft.high_watermark())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_records_stay_hidden_until_the_data_after_them_is_committed() {
        let mut runs = ControlRuns::default();
        runs.on_data(Offset(3), Offset(5), Offset(0));
        runs.on_data(Offset(7), Offset(7), Offset(0));
        runs.on_data(Offset(8), Offset(9), Offset(0));
        let ends =
            |runs: &ControlRuns| [2, 4, 5, 7, 9, 10].map(|at| runs.data_before(Offset(at)).0);
        assert_eq!(ends(&runs), [2, 3, 3, 7, 8, 10]);
        runs.forget_from(Offset(9));
        assert_eq!(ends(&runs), [2, 3, 3, 7, 9, 10]);
    }
}
