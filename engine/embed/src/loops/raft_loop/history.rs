//! Connects the core with the thread that stores the history of the log.

use super::RaftLoop;
use crate::loops::history_writer::HistoryWriter;
use quorate_problems::rejected::history_name;
use quorate_replica::Now;

impl RaftLoop {
    pub(super) fn take_history_result(&mut self, now: Now) {
        let writer = self.history_writer.as_ref();
        if let Some(result) = writer.and_then(HistoryWriter::next_result) {
            let stored = self.member.on_history_written(now, result);
            self.check_stored(now, stored);
        }
    }

    pub(super) fn store_history(&mut self, now: Now) {
        let Some(writer) = &self.history_writer else {
            return;
        };
        let Some(write) = self.member.replica.next_history_write(now) else {
            return;
        };
        if write.needs_fsync && write.content.history.is_known() {
            tracing::info!("this log has {}", history_name(write.content.history));
        }
        if let Some(version) = write.log_version {
            tracing::info!("storing log version {version}, which older releases cannot open");
        }
        writer.write(write);
    }

    /// Writes the final history record on a clean shutdown, so that it covers everything known to
    /// be committed.
    pub(super) fn close_history(&mut self) {
        if let Some(writer) = self
            .history_writer
            .take()
            .filter(|_| self.failure.is_none())
        {
            writer.close(self.member.replica.raft().pending_history_write());
        }
    }
}
