//! Reads what a node has on its disk: its vote, its log, and the small files beside them.

use crate::start::error::ServerError;
use quorate_raft::{DirectoryId, ElectionState, HistoryWrite, Holder, NodeId, StoredHistory};
use quorate_replica::problems::rejected::format_history_id;
use quorate_storage::{
    FileDisk, LogConfig, OpenedLog, newest_snapshot_history_id, open_log, open_quorum_state,
    read_history, read_log_identity_hash, read_log_version, read_voter_holders, write_history,
};
use std::path::Path;

/// The persistent state loaded at startup.
pub(super) struct LoadedState {
    pub(super) log: OpenedLog<FileDisk>,
    pub(super) election_state: ElectionState,
    /// The process recorded for each voter id.
    pub(super) voter_processes: Vec<Holder>,
    pub(super) log_history: StoredHistory,
    pub(super) log_version: u8,
    /// An id that distinguishes this log from earlier logs in the same directory.
    pub(super) log_incarnation_id: u32,
}

impl LoadedState {
    /// Opens the log and state files of node `id`. `own` is its directory id, and `voters` are the
    /// configured voters.
    pub(super) fn read(
        config: LogConfig,
        id: NodeId,
        own: DirectoryId,
        voters: &[NodeId],
    ) -> Result<Self, ServerError> {
        let dir = config.dir.clone();
        let mut log_history = read_history(&FileDisk, &dir)?;
        if log_history.history_id.id == 0 {
            log_history.history_id =
                newest_snapshot_history_id(&FileDisk, &dir).unwrap_or(log_history.history_id);
        }
        let election_state = open_quorum_state(&FileDisk, &dir, id, voters)?;
        let log = open_log(FileDisk, config, election_state.epoch)?;
        tracing::info!(end_offset = %log.log_end, "log opened: {}", log.report);
        let holders = read_voter_holders(&FileDisk, &dir, own).unwrap_or_else(|error| {
            tracing::warn!(
                %error,
                "cannot read which data directory belongs to which voter id. The node collects \
                 this list again from the other voters"
            );
            Vec::new()
        });
        Ok(Self {
            // A log that comes from Kafka gets a new disk id, and so may those of the others.
            voter_processes: if log.report.is_foreign {
                Vec::new()
            } else {
                holders
            },
            log,
            election_state,
            log_history,
            log_version: read_log_version(&FileDisk, &dir)?,
            log_incarnation_id: read_log_identity_hash(&FileDisk, &dir)?,
        })
    }
}

/// Writes a new log's history file and returns whether that succeeded. On failure, the running node
/// retries and reports the error.
pub(super) fn write_history_file(dir: &Path, write: &HistoryWrite) -> bool {
    let is_stored = write_history(&FileDisk, dir, write).is_ok();
    if is_stored && write.content.history_id.is_known() {
        tracing::info!(
            "this log has {}",
            format_history_id(write.content.history_id)
        );
    }
    is_stored
}
