//! Notices the two kinds of gap that a reader's position does not show.
//!
//! **A rollback of all volumes** keeps the log's history id, and uses its offsets again. So each
//! response names the end of the committed log. The process that has sent it still has that log,
//! and any other one is asked to compare the end with its own. That includes a node which has been
//! running all along, because an observer can outlast a rollback.
//!
//! **A compaction** removes overwritten records, and a response says if it may lack some. A reader
//! that needs every record then asks the leader for the original batches, which outlast their
//! compaction for a while. It fails only if those are gone too.

use crate::clock::BootInstant;
use crate::session::{FetchSpec, FetchedRecords, SeenLog};
use quorate_types::Offset;

/// Whether a reader may pass records that a compaction has removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skips {
    Allowed,
    /// The reader accepts what is left of the old records, until it has reached the end of the log
    /// for the first time. The offset is the end that the last response has reported.
    AllowedUntilEnd(Offset),
    Refused,
}

impl Skips {
    /// The rule for a reader that begins at the start of the log.
    pub(crate) const FROM_START: Self = Self::AllowedUntilEnd(Offset(i64::MAX));
}

/// A response lacks records that the reader needs, and the leader does not have them either.
pub(crate) struct Skipped;

/// The checks of one reader's responses.
pub(crate) struct Continuity {
    pub(crate) skips: Skips,
    /// When the reader was created or got its last response, and so before its next Fetch is sent.
    pub(crate) last_response_at: BootInstant,
}

impl Continuity {
    pub(crate) fn new(skips: Skips) -> Self {
        Self {
            skips,
            last_response_at: BootInstant::now(),
        }
    }

    /// Checks that the response to `spec` lacks no record that the reader needs. Returns `false` if
    /// the Fetch must be repeated with the changed `spec`.
    pub(crate) fn check_skips(
        &mut self,
        spec: &mut FetchSpec,
        fetched: &FetchedRecords,
    ) -> Result<bool, Skipped> {
        let end = fetched.result.high_watermark;
        if let Skips::AllowedUntilEnd(last_end) = self.skips {
            if spec.from_offset >= last_end {
                self.skips = Skips::Refused;
            } else if end >= Offset(0) {
                self.skips = Skips::AllowedUntilEnd(end);
            }
        }
        let is_at_end = (Offset(0)..=spec.from_offset).contains(&end);
        if self.skips != Skips::Refused || fetched.compacted_end.is_none() || is_at_end {
            return Ok(true);
        }
        if spec.options.prefers_uncompacted {
            return Err(Skipped);
        }
        (spec.options.prefers_uncompacted, spec.replica_seed) = (true, None);
        Ok(false)
    }

    /// Notes an accepted response in `spec`, for the next Fetch. Returns the offset at which the
    /// reader continues at the least, once it has taken the batches.
    pub(crate) fn on_response(&mut self, spec: &mut FetchSpec, fetched: &FetchedRecords) -> Offset {
        let asked_at = std::mem::replace(&mut self.last_response_at, BootInstant::now());
        let data_end = fetched.result.high_watermark;
        let scanned_end = spec.from_offset.max(fetched.filter_end_offset);
        // A node that has stopped serving vouches for no end, so the previous one stays.
        if data_end < Offset(0) {
            return scanned_end;
        }
        let end = fetched.committed_end.as_ref();
        let follows_keys = spec.tombstones_needed_from.is_some();
        spec.last_seen = Some(SeenLog {
            at: asked_at.max(fetched.node_started_by),
            end: end.map(|end| (fetched.node.clone(), end.clone())),
            history_id: (!follows_keys).then_some(fetched.log_history_id),
        });
        if self.skips != Skips::Refused {
            return scanned_end;
        }
        spec.options.prefers_uncompacted = false;
        match end {
            // Only control records follow. Their compaction must not look like a skip later.
            Some(end) if scanned_end >= data_end => scanned_end.max(end.offset),
            _ => scanned_end,
        }
    }
}
