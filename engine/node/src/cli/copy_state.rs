//! Backs up a replicated state machine by copying the leader's newest snapshot and the log after
//! it.

use super::error::CliError;
use quorate_archive::progress::Meter;
use quorate_client::Client;
use quorate_format::{BatchError, BatchHeader, STATE_MACHINE_NAME_SETTING};
use quorate_raft::Offset;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use std::io;

/// Returns whether the log belongs to an embedded state machine.
pub(super) async fn has_state_machine(client: &mut Client) -> Result<bool, CliError> {
    let settings = client.log_settings().await?;
    Ok((settings.iter()).any(|(name, _)| name == STATE_MACHINE_NAME_SETTING))
}

pub(super) fn incomplete_backup_error() -> io::Error {
    io::Error::other("the leader has sent an incomplete backup. Run the command again")
}

/// Calls `add` for each batch of the snapshot and then of the committed log, and returns the end
/// offset.
pub(super) async fn copy_snapshot_and_log(
    client: &mut Client,
    plan: &FetchStateResponse,
    meter: &mut Meter,
    mut add: impl FnMut(&BatchHeader, &[u8]) -> Result<(), CliError>,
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
            add(&header, &rest[at..at + header.size])?;
            at += header.size;
            if position < 0 {
                offset = header.end_offset();
            }
        }
        rest.drain(..at);
    }
    Ok(offset)
}
