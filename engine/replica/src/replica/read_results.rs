//! Routes the result of a disk read to the component that requested it.

use super::{PendingRead, ReadId, Replica, read_error_code};
use crate::work::{Emitted, Work};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_storage::ReadError;

impl Replica {
    /// Handles a completed disk read.
    ///
    /// If the log was truncated in the meantime, a segment read's result is discarded and the
    /// requester must retry. Otherwise an error is reported as a fault of the log.
    pub fn on_read(&mut self, id: ReadId, result: Result<Bytes, ReadError>) {
        let Some((generation, read)) = self.disk_reads.complete_read(id) else {
            return;
        };
        let read = match read {
            PendingRead::Compacted { below, bytes_max } => {
                return self.on_compacted_read(id, below, bytes_max, result);
            }
            PendingRead::Piece { token, response } => {
                return self.on_snapshot_chunk_read(token, response, result);
            }
            PendingRead::SnapshotCheck => return self.on_snapshot_chunk_scrubbed(id, result.err()),
            PendingRead::SnapshotKeys => {
                let batches = result.map_err(|error| self.on_snapshot_unreadable(error));
                return self.derived.key_indexer.on_disk_read(id, batches.ok());
            }
            PendingRead::LentSnapshot => {
                let bytes = result.map_err(|error| self.on_snapshot_unreadable(error));
                return self.state_machine.completed_reads.push((id, bytes));
            }
            other => other,
        };
        let is_current = generation == self.raft.generation() && self.may_read_segment_files();
        let mut damaged = None;
        let records = match result {
            Ok(records) if is_current => Ok(records),
            Err(error) if self.is_removed_segment_error(&error) => {
                Err(ErrorCode::KAFKA_STORAGE_ERROR)
            }
            Err(error) if is_current => {
                let unreadable = self.segment_index.unreadable(&error);
                // An undamaged voter is about to take over, so make the requester look for the
                // leader and retry.
                let code = if unreadable.is_some() && self.raft.has_sounder_voter() {
                    ErrorCode::KAFKA_STORAGE_ERROR
                } else {
                    read_error_code(&error)
                };
                damaged = unreadable;
                self.damaged_records = self.damaged_records.or(unreadable);
                self.emit_work(Work::ReadFault(error));
                Err(code)
            }
            _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
        };
        match read {
            PendingRead::Consumer => self.emitted.push_back(Emitted::ConsumerRead(id, records)),
            PendingRead::Lent => self.state_machine.completed_reads.push((id, records)),
            PendingRead::Scrub => self.on_scrubbed(records.as_ref().ok(), damaged),
            PendingRead::Replay => self.derived.replay.on_disk_read(id, records.ok()),
            PendingRead::EpochStart(start) if is_current => {
                self.on_epoch_start_read(start, records.ok());
            }
            PendingRead::EpochStart(_) => {}
            PendingRead::Keys => self.derived.key_indexer.on_disk_read(id, records.ok()),
            PendingRead::Compacted { .. }
            | PendingRead::LentSnapshot
            | PendingRead::SnapshotKeys
            | PendingRead::Piece { .. }
            | PendingRead::SnapshotCheck => {
                unreachable!("it was handled")
            }
            PendingRead::Replica {
                token,
                response,
                tell_end,
            } => {
                self.respond_from_disk(token, response, tell_end, records);
            }
        }
    }
}
