//! The end of the log for consumers: it comes right after the last committed data record.
//!
//! Elections and consumer groups write control records. If consumers saw those at the end of the
//! log, they would wait for a record at the latest offset minus one, and commit without end.

use super::Replica;
use quorate_raft::Offset;

impl Replica {
    /// The latest offset for ListOffsets, once it is known.
    pub(crate) fn latest_offset(&self) -> Option<Offset> {
        let (committed, states) = (self.raft.high_watermark()?, self.derived_state()?);
        let data_end = self.derived.replay.data_before(committed);
        let readable_from = self.snapshot().and_then(|info| info.readable_from);
        let least = readable_from.unwrap_or(self.raft.log_start_offset());
        Some(data_end.min(states.data_end).max(least).min(committed))
    }

    /// The high watermark that consumers see. They need not wait until the latest offset is known.
    pub(crate) fn visible_end(&self) -> Option<Offset> {
        self.latest_offset().or(self.raft.high_watermark())
    }
}
