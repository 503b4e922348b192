//! Tracks maintenance jobs, which run one at a time, concurrently with write groups.

use crate::log::derived::StateAt;
use quorate_raft::{Offset, OffsetAndEpoch};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MaintenanceJob {
    /// A step of preparing the next segment.
    Spare,
    /// Seals the previous segment and writes its indexes.
    Finish,
    /// Persists the current log end offset or a recovery checkpoint.
    Note,
    Trim,
}

/// The running maintenance job and the pending maintenance requests.
#[derive(Debug, Default)]
pub(super) struct Maintenance {
    running_job: Option<MaintenanceJob>,
    /// The log end offset most recently recorded in `quorate-end.tmp`.
    pub checkpointed_log_end: Offset,
    /// Whether a request to record the log end in `quorate-end.tmp` is pending.
    pub is_end_checkpoint_requested: bool,
    /// The state to persist in the next recovery checkpoint, if one has been requested.
    pub requested_recovery_point: Option<StateAt>,
    /// The new log start, if a request to remove old segments is pending.
    pub requested_log_start: Option<OffsetAndEpoch>,
}

impl Maintenance {
    pub(super) fn new(checkpointed_log_end: Offset) -> Self {
        Self {
            checkpointed_log_end,
            ..Self::default()
        }
    }

    pub(super) fn running_job(&self) -> Option<MaintenanceJob> {
        self.running_job
    }

    pub(super) fn begin_job(&mut self, job: MaintenanceJob) {
        assert_eq!(
            self.running_job.replace(job),
            None,
            "{job:?} beside another job"
        );
    }

    pub(super) fn finish_job(&mut self, job: MaintenanceJob) {
        assert_eq!(
            self.running_job.take(),
            Some(job),
            "a job came back that was not in flight"
        );
    }
}
