//! Appends the committed offsets of consumer groups, and hides them at the end of the log.
//!
//! A commit takes an offset of the log. If consumers saw that, their position would move, and they
//! would commit again without end. So the log ends for them before the last run of commits.

use super::Replica;
use crate::now::Now;
use quorate_raft::{Epoch, ErrorCode, LeaderInfo, Offset};
use quorate_storage::format::{CommittedOffset, group_offset_batch};
use std::ops::Range;

/// Consumers can still commit when producers have used up `log.max.bytes`, up to this percentage.
const QUOTA_PERCENT: u64 = 110;

/// The last commits without another record between them. Each leader starts with a record of its
/// own, so only those of its epoch matter.
#[derive(Debug, Default)]
pub(super) struct OffsetRun {
    epoch: Epoch,
    offsets: Range<Offset>,
}

impl Replica {
    /// Appends the record that sets or deletes the offset of `group`.
    ///
    /// # Errors
    /// The error for the client. Nothing was appended.
    pub fn append_group_offset(
        &mut self,
        now: Now,
        group: &str,
        offset: Option<&CommittedOffset>,
    ) -> Result<(), ErrorCode> {
        if self.is_disk_full() {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        if self.log_size().percent() >= QUOTA_PERCENT {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        let batch = group_offset_batch(group, offset, now.wall_ms);
        let appended = self.append_hidden(now, &batch);
        appended.map_err(|_| ErrorCode::NOT_COORDINATOR)
    }

    /// Appends a control record that does not move the end of the log for consumers.
    pub(super) fn append_hidden(&mut self, now: Now, batch: &[u8]) -> Result<(), LeaderInfo> {
        let mut offsets = self.append_as_leader(now, batch, 1)?;
        if let Some(run) = self.offset_run().filter(|run| run.end == offsets.start) {
            offsets.start = run.start;
        }
        let epoch = self.raft.epoch();
        self.offset_run = OffsetRun { epoch, offsets };
        Ok(())
    }

    fn offset_run(&self) -> Option<&Range<Offset>> {
        (self.offset_run.epoch == self.raft.epoch()).then_some(&self.offset_run.offsets)
    }

    /// The high watermark at which all offsets that this leader has appended are committed.
    pub(crate) fn group_offsets_end(&self) -> Offset {
        self.offset_run().map_or(Offset(0), |run| run.end)
    }

    /// The high watermark that consumers see.
    pub(crate) fn visible_end(&self) -> Option<Offset> {
        let committed = self.raft.high_watermark()?;
        let Some(run) = self.offset_run().filter(|run| committed <= run.end) else {
            return Some(committed);
        };
        // One batch of the segments stays visible: it leads readers of a snapshot to the end.
        let (earliest, start) = (self.earliest_offset(), self.raft.log_start_offset());
        let least = match earliest < start {
            true => Offset(start.0 + 1),
            false => earliest,
        };
        Some(run.start.max(least).min(committed))
    }
}
