//! Computes the log end that consumers see, which is right after the last committed data record.
//!
//! Elections and consumer groups append control records. If those counted, consumers would wait
//! forever for a record at the latest offset minus one, and each offset commit would trigger
//! another.

use super::Replica;
use quorate_raft::{Mutant, Offset, Role};

impl Replica {
    /// Returns the end of the committed data records, as reported by ListOffsets, if it is known.
    pub(crate) fn latest_offset(&self) -> Option<Offset> {
        let committed = self.raft.high_watermark()?;
        let states = self.derived_state()?;
        let data_end = self.derived.replay.committed_data_end(committed);
        let readable_from = self.snapshot().and_then(|info| info.readable_from);
        let least = readable_from.unwrap_or(self.raft.log_start_offset());
        Some(data_end.min(states.data_end).max(least).min(committed))
    }

    /// Returns the high watermark to show to consumers. It excludes trailing control records,
    /// except while the derived state is being rebuilt.
    pub(crate) fn consumer_high_watermark(&self) -> Option<Offset> {
        if self.raft.has_planted_bug(Mutant::ReplicaServesUncommitted)
            && self.raft.role() == Role::Follower
        {
            return Some(self.raft.log_end_offset());
        }
        self.latest_offset().or(self.raft.high_watermark())
    }
}
