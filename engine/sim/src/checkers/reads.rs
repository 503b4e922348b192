//! Checks that reads of the latest offset are linearizable. A response must cover every record that
//! any client had seen when the request was sent, and no uncommitted record.
//!
//! This must hold under any pause, partition or clock fault.

use super::{LogCopy, Violation};
use quorate_raft::{NodeId, Offset};

/// Tracks the highest offset that any client has seen committed.
#[derive(Debug, Default)]
pub struct Reads {
    observed_commit_end: Offset,
}

impl Reads {
    /// Returns the highest end offset that any client has seen committed.
    #[must_use]
    pub fn known(&self) -> Offset {
        self.observed_commit_end
    }

    /// Records that a client has seen the log committed up to `end`.
    pub fn on_known(&mut self, end: Offset) {
        self.observed_commit_end = self.observed_commit_end.max(end);
    }

    /// Checks that `end`, which `node` reported, is a valid latest offset. `known` is the highest
    /// end offset that clients had seen when the request was sent.
    ///
    /// # Errors
    /// Fails if `end` excludes a data record below `known`, exceeds the committed log, or directly
    /// follows a control record.
    pub fn on_latest(
        &mut self,
        node: NodeId,
        known: Offset,
        end: Offset,
        committed: &LogCopy,
    ) -> Result<(), Violation> {
        let hidden = committed.from(end).iter();
        let mut hidden = hidden.take_while(|batch| batch.base < known);
        if hidden.any(|batch| !batch.is_control) {
            return Err(Violation::StaleLatestOffset { node, end, known });
        }
        if end > committed.end() {
            return Err(Violation::UncommittedLatestOffset { node, end });
        }
        let last = committed.from(Offset(end.0 - 1)).first();
        if last.is_some_and(|batch| batch.is_control && batch.end == end) {
            return Err(Violation::LatestOffsetAfterControl { node, end });
        }
        self.on_known(end);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Entry;
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    #[test]
    fn reported_latest_offset_may_trail_the_commit_only_by_control_records() {
        let control = Entry {
            is_control: true,
            ..entry(5, 6, 1, 9)
        };
        let committed = log(&[entry(0, 2, 1, 7), entry(2, 5, 1, 8), control]);
        let mut reads = Reads::default();
        let mut latest = |known, end| reads.on_latest(1, Offset(known), Offset(end), &committed);
        assert_eq!(latest(2, 2), Ok(()));
        assert_eq!(latest(6, 5), Ok(()));
        assert!(latest(5, 2).is_err());
        assert!(latest(5, 6).is_err());
        assert!(latest(5, 7).is_err());
        assert_eq!(reads.known(), Offset(5));
    }
}
