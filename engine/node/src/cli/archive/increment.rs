//! Copies the batches since an archive's last run, if the live log still continues that run.
//!
//! The copy begins at the last archived batch. A log that has another batch there was rolled back.
//! From the archived end on, the offsets must have no hole, because a hole means that compaction or
//! retention has been there first.
//!
//! Two things keep a quiet log from looking like that. If the epochs prove that the log continues
//! the run, its last batch need not exist any more. And the run has seen that only control records
//! lie between its end and the end of the log, so those offsets may have a hole.

use crate::cli::backup_source::{BackupSource, LogContent};
use crate::cli::error::{CliError, invalid_request};
use quorate_archive::progress::Meter;
use quorate_archive::{BatchId, Manifest, NewFile};
use quorate_client::{Bytes, Client, ClientError, OffsetSpec};
use quorate_format::{BatchHeader, batches};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch_state::FetchStateRequest;

const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES_MAX: i32 = 4 << 20;

/// The number of consecutive responses without a batch after which the run fails.
const EMPTY_RESPONSES_MAX: u32 = 30;

/// The size above which a piece shows its progress.
const SILENT_BYTES_MAX: u64 = 16 << 20;

/// The result of trying to continue a chain.
pub(super) enum Increment {
    /// The file has all batches up to `end`.
    Copied {
        end: Offset,
        last_batch: Option<BatchId>,
    },
    /// The log no longer has the batches that the chain needs.
    Removed,
    /// The log has other batches than the chain.
    RolledBack,
}

/// Returns whether a different batch has offsets of the `archived` one, and cannot be what
/// compaction has left of that.
fn replaces(header: &BatchHeader, archived: BatchId) -> bool {
    let found = BatchId::from(header);
    let is_within = archived.offset <= found.offset && found.end_offset <= archived.end_offset;
    let is_remainder = is_within
        && found.epoch == archived.epoch
        && i64::from(header.count) < archived.end_offset - archived.offset;
    found.offset < archived.end_offset && !is_remainder
}

impl BackupSource {
    /// Reads the batch that has `from` or follows it, and possibly more. Returns `None` if the log
    /// lacks that offset.
    async fn read_batches(
        &self,
        client: &mut Client,
        from: Offset,
    ) -> Result<Option<Bytes>, ClientError> {
        let read = match self.content {
            LogContent::Records(_) => {
                let fetch =
                    client.fetch_preferring_uncompacted(from, FETCH_WAIT_MS, FETCH_BYTES_MAX);
                fetch.await.map(|fetched| fetched.records)
            }
            LogContent::StateMachine(_) => {
                let request = FetchStateRequest {
                    offset: from,
                    ..FetchStateRequest::default()
                };
                let response = client.fetch_state_backup(request).await;
                response.map(|response| response.bytes.unwrap_or_default())
            }
        };
        match read {
            Err(error) if error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Returns whether a later run can read this batch again, as long as it is in the log.
    /// Consumers do not get the control batches at the end of the log.
    pub(super) fn is_comparable(&self, header: &BatchHeader) -> bool {
        matches!(self.content, LogContent::StateMachine(_)) || !header.is_control()
    }

    /// Returns the batch before `end`, if the log of a state machine still has it.
    pub(super) async fn read_batch_before(
        &self,
        client: &mut Client,
        end: Offset,
    ) -> Result<Option<BatchId>, ClientError> {
        if matches!(self.content, LogContent::Records(_)) || end == Offset(0) {
            return Ok(None);
        }
        let bytes = self.read_batches(client, Offset(end.0 - 1)).await?;
        let header = bytes.and_then(|bytes| BatchHeader::parse(&bytes).ok());
        Ok(header.as_ref().map(BatchId::from))
    }

    /// Adds the batches after the run `head` to `file`. `is_proven` says whether the log is known
    /// to continue the [`Manifest::log_end`] of that run.
    pub(super) async fn copy_increment(
        &self,
        client: &mut Client,
        head: &Manifest,
        is_proven: bool,
        file: &mut NewFile<'_>,
        meter: &mut Meter,
    ) -> Result<Increment, CliError> {
        let archived_end = Offset(head.end_offset);
        let (wanted_end, log_start) = match self.content {
            LogContent::Records(start) => (client.list_offsets(OffsetSpec::Latest).await?, start),
            LogContent::StateMachine(_) if head.last_batch.is_none() && head.end_offset > 0 => {
                return Ok(Increment::Removed);
            }
            LogContent::StateMachine(_) => (self.committed, Offset(0)),
        };
        let mut last_batch = head.last_batch;
        if last_batch.is_some_and(|last| wanted_end.0 < last.end_offset) {
            return Ok(Increment::RolledBack);
        }
        let quiet_end = match (&self.content, head.log_end) {
            (LogContent::Records(_), Some(end)) => Offset(end.offset),
            _ => Offset(0),
        };
        // The records from this offset on must all be there.
        let needed_from = archived_end.max(quiet_end);
        let mut unchecked = last_batch;
        let mut next = last_batch.map_or(log_start.min(archived_end), |last| Offset(last.offset));
        let skips_comparison = is_proven && archived_end <= quiet_end;
        if skips_comparison {
            (unchecked, next) = (None, archived_end);
        }
        let mut empty_count = 0;
        'fetch: while next < wanted_end {
            // A response from a snapshot is compacted to its end. One that begins later may not be.
            let may_skip = next < needed_from;
            let Some(bytes) = self.read_batches(client, next).await? else {
                if !may_skip || unchecked.is_some() {
                    return Ok(Increment::Removed);
                }
                next = needed_from;
                continue;
            };
            empty_count += 1;
            for batch in batches(&bytes) {
                let offset = next;
                let (header, range) = batch.map_err(|source| CliError::Batch { offset, source })?;
                let id = BatchId::from(&header);
                if let Some(archived) = unchecked.take() {
                    if id != archived {
                        // Only a base can end with a batch that compaction had changed.
                        let is_original = head.run > 0 || archived.offset >= head.start_offset;
                        if is_original && replaces(&header, archived) {
                            return Ok(Increment::RolledBack);
                        }
                        return self.explain_difference(client, next).await;
                    }
                } else if header.base_offset < archived_end && !skips_comparison {
                    if self.is_comparable(&header) {
                        return Ok(Increment::RolledBack);
                    }
                } else if header.base_offset != next.max(archived_end)
                    || header.count != header.last_offset_delta + 1
                {
                    if !may_skip {
                        return Ok(Increment::Removed);
                    }
                    next = next.max(needed_from);
                    continue 'fetch;
                } else {
                    file.add(&bytes[range])?;
                    if self.is_comparable(&header) {
                        last_batch = Some(id);
                    }
                }
                (next, empty_count) = (header.end_offset(), 0);
            }
            if file.batch_bytes() > SILENT_BYTES_MAX {
                let bytes_per_offset = file.batch_bytes() / next.0.abs_diff(archived_end.0);
                let left = (wanted_end.0 - next.0).max(0).cast_unsigned() * bytes_per_offset;
                meter.tell(file.batch_bytes(), file.batch_bytes() + left);
            }
            if empty_count >= EMPTY_RESPONSES_MAX {
                let text = format!("the leader returns no records from offset {next}. Try again");
                return Err(invalid_request(text));
            }
        }
        let end = next.max(archived_end);
        Ok(Increment::Copied { end, last_batch })
    }

    /// Tells why the log has another batch at `offset` than the archive.
    async fn explain_difference(
        &self,
        client: &mut Client,
        offset: Offset,
    ) -> Result<Increment, CliError> {
        let is_compacted = matches!(self.content, LogContent::Records(_))
            && offset < client.list_offsets(OffsetSpec::FirstSegment).await?;
        Ok(match is_compacted {
            true => Increment::Removed,
            false => Increment::RolledBack,
        })
    }
}
