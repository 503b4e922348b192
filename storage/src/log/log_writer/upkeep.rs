//! The jobs that run beside groups: one at a time, and none of them holds up a commit.

use crate::log::derived::StateAt;
use quorate_raft::{Offset, OffsetAndEpoch};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// A step of preparing the next segment.
    Spare,
    /// Cuts the last segment to its end, and writes its indexes.
    Finish,
    /// Notes the end of the log, or a recovery point.
    Note,
    Trim,
}

/// The job in flight, and those that are wanted.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    running: Option<Chore>,
    /// The end that the note on disk names.
    pub noted_end: Offset,
    /// It is to be noted how far the log is by now.
    pub wants_note: bool,
    /// To be noted for the next start.
    pub recovery_point: Option<StateAt>,
    /// Where the log is to begin.
    pub start: Option<OffsetAndEpoch>,
}

impl Upkeep {
    pub(super) fn new(noted_end: Offset) -> Self {
        Self {
            noted_end,
            ..Self::default()
        }
    }

    pub(super) fn running(&self) -> Option<Chore> {
        self.running
    }

    pub(super) fn begin(&mut self, chore: Chore) {
        assert_eq!(
            self.running.replace(chore),
            None,
            "{chore:?} beside another job"
        );
    }

    pub(super) fn end(&mut self, chore: Chore) {
        assert_eq!(
            self.running.take(),
            Some(chore),
            "a job came back that was not in flight"
        );
    }
}
