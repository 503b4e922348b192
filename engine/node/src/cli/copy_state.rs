//! Backs up a replicated state machine by copying the leader's newest snapshot and the log after
//! it.

use super::connect::unix_ms;
use super::error::CliError;
use quorate_client::{Client, ClientError};
use quorate_format::{
    BatchError, BatchHeader, LoggedVoters, STATE_MACHINE_NAME_SETTING, StateImageMetadata,
};
use quorate_raft::Offset;
use quorate_storage::{AccessTables, Backup, DerivedState, FileDisk};
use quorate_terminal::progress::Meter;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Returns whether the log belongs to an embedded state machine.
pub(super) async fn has_state_machine(client: &mut Client) -> Result<bool, CliError> {
    match client.log_settings().await {
        Err(ClientError::Unsupported { .. }) => Ok(false),
        settings => Ok(settings?
            .iter()
            .any(|(name, _)| name == STATE_MACHINE_NAME_SETTING)),
    }
}

/// Writes a backup of the state machine to `file`, discarding the partial backup if the copy fails.
pub(super) async fn save_state_machine_backup(
    client: &mut Client,
    file: &Path,
    cluster_id: &str,
    (voters, access): (LoggedVoters, Option<Arc<AccessTables>>),
    protection: u8,
    meter: Meter,
) -> Result<(), CliError> {
    let plan = client
        .fetch_state_backup(FetchStateRequest::default())
        .await?;
    let mut derived = plan
        .bytes
        .as_deref()
        .and_then(DerivedState::decode_from_backup)
        .ok_or_else(incomplete_backup_error)?;
    derived.access_tables = access;
    let saved = StateImageMetadata {
        applied_end_offset: plan.state_end,
        version: plan.state_version,
    };
    let states = (
        derived,
        (saved.applied_end_offset >= Offset(0)).then_some(saved),
    );
    let mut backup = Backup::begin_with_state(
        &FileDisk,
        file,
        plan.readable_from,
        cluster_id,
        voters,
        states,
        protection,
        unix_ms(),
    )?;
    backup.set_quorum_epoch(plan.epoch);
    match copy_snapshot_and_log(client, &plan, &mut backup, meter).await {
        Ok(end) => Ok(backup.finish(end).map(drop)?),
        Err(error) => {
            backup.give_up();
            Err(error)
        }
    }
}

fn incomplete_backup_error() -> io::Error {
    io::Error::other("the leader has sent an incomplete backup. Run the command again")
}

/// Copies the snapshot and then the committed log into `backup`, and returns the end offset.
async fn copy_snapshot_and_log(
    client: &mut Client,
    plan: &FetchStateResponse,
    backup: &mut Backup<'_>,
    mut meter: Meter,
) -> Result<Offset, CliError> {
    let mut offset = plan.snapshot_end;
    let mut copied = 0;
    let mut rest = Vec::new();
    while copied < plan.snapshot_bytes || offset < plan.committed {
        let position = if copied < plan.snapshot_bytes {
            copied
        } else {
            -1
        };
        let response = client
            .fetch_state_backup(FetchStateRequest {
                offset,
                position,
                epoch: plan.epoch,
            })
            .await?;
        let bytes = response
            .bytes
            .filter(|bytes| !bytes.is_empty())
            .ok_or_else(incomplete_backup_error)?;
        copied += bytes.len() as i64;
        meter.tell(
            copied.unsigned_abs(),
            plan.total_bytes.max(copied).unsigned_abs(),
        );
        rest.extend_from_slice(&bytes);
        let mut at = 0;
        while at < rest.len() {
            let header = match BatchHeader::parse_whole(&rest[at..]) {
                Err(BatchError::Cut { .. }) if copied < plan.snapshot_bytes => break,
                parsed => parsed.map_err(|source| CliError::Batch { offset, source })?,
            };
            backup.add(&rest[at..at + header.size])?;
            at += header.size;
            if position < 0 {
                offset = header.end_offset();
            }
        }
        rest.drain(..at);
    }
    Ok(offset)
}
