//! Connects the core with the threads that store the history of the log and its first voters.

use super::RaftLoop;
use crate::loops::history_writer::HistoryFileWriter;
use quorate_replica::Now;
use quorate_replica::problems::rejected::format_history_id;

impl RaftLoop {
    pub(super) fn handle_history_write_result(&mut self, now: Now) {
        let writer = self.history_file_writer.as_ref();
        if let Some(result) = writer.and_then(HistoryFileWriter::next_result) {
            let stored = self.quorum_member.on_history_file_written(now, result);
            self.on_state_file_result(now, stored);
        }
    }

    pub(super) fn write_history_file(&mut self, now: Now) {
        let Some(writer) = &self.history_file_writer else {
            return;
        };
        let Some(write) = self.quorum_member.replica.next_history_file_write(now) else {
            return;
        };
        if write.needs_fsync && write.content.history_id.is_known() {
            tracing::info!(
                "this log has {}",
                format_history_id(write.content.history_id)
            );
        }
        if let Some(version) = write.log_version {
            let version = quorate_raft::log_version_number(version);
            tracing::info!("storing log version {version}, which older releases cannot open");
        }
        writer.write(write);
    }

    /// Removes the voters from `quorum-state` once the log has committed its own. Otherwise the
    /// file would list the first voters until the next election.
    pub(super) fn remove_outdated_voters_from_quorum_state(&mut self) {
        if !self.has_voters_in_quorum_state {
            return;
        }
        let raft = self.quorum_member.replica.raft();
        let record = raft.voters_record();
        if record.is_some_and(|record| Some(record.offset) < raft.committed_offset()) {
            self.has_voters_in_quorum_state = false;
            self.background_jobs.remove_voters_from_quorum_state();
        }
    }

    /// Writes the final history record on a clean shutdown, so that it covers everything known to
    /// be committed.
    pub(super) fn close_history_writer(&mut self) {
        if let Some(writer) = self
            .history_file_writer
            .take()
            .filter(|_| self.fatal_error.is_none())
        {
            writer.close(self.quorum_member.replica.raft().pending_history_write());
        }
    }
}
