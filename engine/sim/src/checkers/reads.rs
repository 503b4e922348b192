//! Reads of the latest offset are linearizable: a response covers every record that any client knew
//! when the request was sent, and nothing that is not committed.
//!
//! No pause, partition or clock excuses an older response.

use super::{LogCopy, Violation};
use quorate_raft::{NodeId, Offset};

/// How much of the log the clients know.
#[derive(Debug, Default)]
pub struct Reads {
    known: Offset,
}

impl Reads {
    /// The end of what any client knows to be committed (exclusive).
    #[must_use]
    pub fn known(&self) -> Offset {
        self.known
    }

    /// A client learns that the log is committed up to `end`.
    pub fn on_known(&mut self, end: Offset) {
        self.known = self.known.max(end);
    }

    /// `node` reports `end` as the latest offset. Clients knew the log up to `known` when the
    /// request was sent.
    ///
    /// # Errors
    /// If `end` hides a known record, or is not committed. It must hide control records at the end.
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
    fn latest_offset_may_hide_control_records_and_nothing_else() {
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
