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
use crate::cli::copy::fetch_header_before;
use crate::cli::error::CliError;
use quorate_archive::progress::Meter;
use quorate_archive::{BatchId, Manifest, NewFile};
use quorate_client::internal::{BatchSource, BatchStream};
use quorate_client::{Client, OffsetSpec};
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use std::ops::Range;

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

/// Returns whether a batch begins at `offset`, and compaction has removed none of its records.
fn is_whole_and_begins_at(header: &BatchHeader, offset: Offset) -> bool {
    header.base_offset == offset && header.count == header.last_offset_delta + 1
}

/// Shows the progress of a large piece that has the `copied` offsets so far.
fn report_progress(meter: &mut Meter, file: &NewFile<'_>, copied: Range<Offset>, end: Offset) {
    let bytes = file.batch_bytes();
    if bytes > SILENT_BYTES_MAX {
        let bytes_per_offset = bytes / copied.end.0.abs_diff(copied.start.0);
        let left = (end.0 - copied.end.0).max(0).cast_unsigned() * bytes_per_offset;
        meter.tell(bytes, bytes + left);
    }
}

impl BackupSource {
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
    ) -> Result<Option<BatchId>, CliError> {
        if matches!(self.content, LogContent::Records(_)) {
            return Ok(None);
        }
        match fetch_header_before(client, end, BatchSource::StateMachine).await {
            Err(error) if error.is_out_of_range() => Ok(None),
            header => Ok(header?.as_ref().map(BatchId::from)),
        }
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
        let skips_comparison = is_proven && archived_end <= quiet_end;
        let mut unchecked = last_batch.filter(|_| !skips_comparison);
        let from = match unchecked {
            Some(last) => Offset(last.offset),
            None if skips_comparison => archived_end,
            None => log_start.min(archived_end),
        };
        let mut stream = BatchStream::new(from, self.batch_source());
        loop {
            // A response from a snapshot is compacted to its end. One that begins later may not be.
            let may_skip = stream.position() < needed_from;
            match stream.fetch_before(client, wanted_end).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) if !error.is_out_of_range() => return Err(error.into()),
                Err(_) if may_skip && unchecked.is_none() => stream.seek(needed_from),
                Err(_) => return Ok(Increment::Removed),
            }
            while let Some(batch) = stream.next_batch()? {
                let (header, id) = (&batch.header, BatchId::from(&batch.header));
                if let Some(archived) = unchecked.take() {
                    if id != archived {
                        return self
                            .explain_difference(client, head, archived, header)
                            .await;
                    }
                } else if header.base_offset < archived_end && !skips_comparison {
                    if self.is_comparable(header) {
                        return Ok(Increment::RolledBack);
                    }
                } else if is_whole_and_begins_at(header, batch.read_from.max(archived_end)) {
                    file.add(&batch.bytes)?;
                    if self.is_comparable(header) {
                        last_batch = Some(id);
                    }
                } else if may_skip {
                    stream.seek(batch.read_from.max(needed_from));
                } else {
                    return Ok(Increment::Removed);
                }
            }
            report_progress(meter, file, archived_end..stream.position(), wanted_end);
        }
        let end = stream.position().max(archived_end);
        Ok(Increment::Copied { end, last_batch })
    }

    fn batch_source(&self) -> BatchSource {
        match self.content {
            LogContent::Records(_) => BatchSource::Uncompacted,
            LogContent::StateMachine(_) => BatchSource::StateMachine,
        }
    }

    /// Tells why the log has the batch `found` where the run `head` ends with `archived`.
    async fn explain_difference(
        &self,
        client: &mut Client,
        head: &Manifest,
        archived: BatchId,
        found: &BatchHeader,
    ) -> Result<Increment, CliError> {
        // Only a base can end with a batch that compaction had changed.
        let is_original = head.run > 0 || archived.offset >= head.start_offset;
        if is_original && replaces(found, archived) {
            return Ok(Increment::RolledBack);
        }
        let is_compacted = matches!(self.content, LogContent::Records(_))
            && archived.offset < client.list_offsets(OffsetSpec::FirstSegment).await?.0;
        Ok(match is_compacted {
            true => Increment::Removed,
            false => Increment::RolledBack,
        })
    }
}
