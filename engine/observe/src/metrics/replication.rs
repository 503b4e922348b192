//! Where the time of a commit goes at its followers, and on the way to them and back.
//!
//! A follower takes one mark for what a response brought, and its log writer says the rest. The way
//! is measured by the leader: what lies between a response and the Fetch that acknowledges it, less
//! the time that the follower says it had the records for.

use super::histogram::Histogram;
use super::stages::ns;
use quorate_raft::{Instant, Offset};
use quorate_storage::GroupTimes;
use std::collections::VecDeque;
use std::sync::Arc;

/// Responses whose records wait for their flush and are followed.
const MARKS_MAX: usize = 1024;

/// Histograms of the stages, in ns, one value for each response with records.
#[derive(Debug, Default)]
pub struct ReplicationStages {
    /// A leader's: to the follower and back.
    pub wire: Histogram,
    /// A follower's: from the append until the log writer starts the group.
    pub group: Histogram,
    /// Until the group is written.
    pub write: Histogram,
    /// Until it is flushed.
    pub flush: Histogram,
    /// From the append to the flush: what the leader waits for, but for the way.
    pub total: Histogram,
}

/// Follows what a follower appends to its flush.
#[derive(Debug)]
pub struct ReplicationTrace {
    stages: Arc<ReplicationStages>,
    /// Where the records of a response end, and when they were appended.
    marks: VecDeque<(Offset, Instant)>,
}

impl ReplicationTrace {
    /// Nothing under way.
    #[must_use]
    pub fn new(stages: Arc<ReplicationStages>) -> Self {
        Self {
            stages,
            marks: VecDeque::new(),
        }
    }

    /// What was fetched is appended up to `end`.
    pub fn on_appended(&mut self, now: Instant, end: Offset) {
        if self.marks.len() < MARKS_MAX {
            self.marks.push_back((end, now));
        }
    }

    /// This node's log is flushed up to `end`, by a group with these times.
    pub fn on_flushed(&mut self, end: Offset, times: GroupTimes) {
        while let Some((_, appended)) = self.marks.pop_front_if(|(mark, _)| *mark <= end) {
            let stages = &self.stages;
            stages.group.record(ns(appended, times.started));
            stages.write.record(ns(times.started, times.written));
            stages.flush.record(ns(times.written, times.flushed));
            stages.total.record(ns(appended, times.flushed));
        }
    }

    /// The log was cut.
    pub fn clear(&mut self) {
        self.marks.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_is_followed_to_the_flush_that_covers_it() {
        let us = |us: u64| Instant(us * 1000);
        let mut trace = ReplicationTrace::new(Arc::default());
        trace.on_appended(us(10), Offset(5));
        trace.on_appended(us(20), Offset(7));
        let times = GroupTimes {
            started: us(12),
            written: us(40),
            flushed: us(90),
        };
        trace.on_flushed(Offset(6), times);
        let stages = Arc::clone(&trace.stages);
        let sums = [&stages.group, &stages.write, &stages.flush, &stages.total];
        assert_eq!(sums.map(|stage| stage.read().sum() / 1000), [2, 28, 50, 80]);
        trace.on_flushed(Offset(7), times);
        assert_eq!(stages.total.read().count(), 2);
    }
}
