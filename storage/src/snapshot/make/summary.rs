//! The facts about the log that the header of a snapshot needs. They come from batches, or from the
//! checkpoints in memory.

use super::pieces::for_each_batch;
use super::{Pace, SnapshotError, SnapshotPlan, snapshot_producers};
use crate::disk::Disk;
use crate::log::derived::DerivedState;
use crate::log::outline::{DerivedStateCheckpoints, StateCheckpoint};
use crate::log::voter_sets::voters_in;
use quorate_format::{BatchHeader, LoggedVoters};
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch};

/// The state of a log prefix, accumulated for a snapshot header.
pub(super) struct LogPrefixSummary {
    /// The end offset and last epoch of the summarized prefix.
    pub log_end: OffsetAndEpoch,
    pub last_timestamp: i64,
    pub derived_state: DerivedState,
    pub voters: Option<LoggedVoters>,
    /// The offset of the last data record since the previous snapshot.
    pub last_data_record_offset: Option<Offset>,
}

impl LogPrefixSummary {
    /// Applies the next batch of the log.
    pub(super) fn apply_batch(&mut self, header: &BatchHeader, batch: &[u8]) {
        self.derived_state.follow(Instant(0), header, batch);
        if !header.is_control() {
            self.last_data_record_offset = Some(header.last_offset());
        } else if let Some(set) = voters_in(batch) {
            self.apply_voters_record(set.voters);
        }
        self.last_timestamp = header.max_timestamp;
        self.log_end = OffsetAndEpoch::new(header.end_offset(), header.epoch);
    }

    fn apply_voters_record(&mut self, named: LoggedVoters) {
        let before = self.voters.take().unwrap_or_default();
        self.voters = Some(LoggedVoters {
            cluster_id: named.cluster_id.clone().or(before.cluster_id),
            policy: named.policy.or(before.policy),
            ..named
        });
    }

    /// Advances the summary without reading the log, by applying the in-memory checkpoints in
    /// `outline`. Stops at the first checkpoint that `may_pass` rejects.
    fn advance_using_checkpoints(
        &mut self,
        outline: &DerivedStateCheckpoints,
        may_pass: impl FnMut(&&StateCheckpoint) -> bool,
    ) {
        let from = self.log_end.offset;
        assert!(
            from >= outline.start_offset(),
            "the outline begins after {from}"
        );
        let ahead = outline
            .checkpoints()
            .filter(|point| point.log_end.offset > from);
        let mut last = None;
        for point in ahead.take_while(may_pass) {
            self.derived_state
                .producers
                .apply_changes(&point.producer_changes);
            for (group, offset) in &point.group_offset_changes {
                self.derived_state
                    .group_offsets
                    .set(group.clone(), offset.clone());
            }
            last = Some(point);
        }
        let Some(last) = last else {
            return;
        };
        if last.other_derived_state.data_end > from {
            self.last_data_record_offset = Some(Offset(last.other_derived_state.data_end.0 - 1));
        }
        let before = std::mem::replace(&mut self.derived_state, last.other_derived_state.clone());
        self.derived_state.producers = before.producers;
        self.derived_state.group_offsets = before.group_offsets;
        for set in outline.voter_sets() {
            if (from..last.log_end.offset).contains(&set.offset) {
                self.apply_voters_record(set.voters.clone());
            }
        }
        (self.log_end, self.last_timestamp) = (last.log_end, last.last_batch_timestamp);
    }
}

impl SnapshotPlan {
    /// Returns the log's state at the end of the previous snapshot, from which the new snapshot's
    /// header is built.
    pub(super) fn summary_at_previous_snapshot<D: Disk>(
        &self,
        disk: &D,
    ) -> Result<LogPrefixSummary, SnapshotError> {
        let previous = self.previous_snapshot.as_ref();
        let derived_state = match previous {
            Some(previous) => snapshot_producers(
                disk,
                self.segment_index.dir(),
                previous,
                self.producer_limits,
            )?,
            None => DerivedState::new(self.producer_limits, self.start_offset()),
        };
        let voters = previous.and_then(|previous| previous.voters.as_ref());
        let epoch = previous.map_or(Epoch(0), |previous| previous.id.epoch);
        Ok(LogPrefixSummary {
            log_end: OffsetAndEpoch::new(self.start_offset(), epoch),
            last_timestamp: previous.map_or(0, |previous| previous.last_timestamp_ms),
            derived_state,
            voters: voters.map(|set| set.voters.clone()),
            last_data_record_offset: None,
        })
    }

    /// Applies the expired batches below `limit` to `summary`.
    ///
    /// Stops early at a batch without a timestamp, because its age is unknown. Batches below
    /// [`Self::forced_expiry_end_offset`] never stop it, since they expire regardless of
    /// timestamps.
    pub(super) fn apply_expired_batches<D: Disk>(
        &self,
        disk: &D,
        summary: &mut LogPrefixSummary,
        limit: Offset,
        pace: Pace<'_>,
    ) -> Result<(), SnapshotError> {
        let surplus_end = self.forced_expiry_end_offset().max(self.start_offset());
        let mut read = |summary: &mut LogPrefixSummary, to| {
            self.for_each_log_chunk(disk, summary.log_end.offset..to, pace, |piece| {
                for_each_batch(&piece, |header, batch| {
                    let goes = header.max_timestamp >= 0 || header.end_offset() <= surplus_end;
                    if goes {
                        summary.apply_batch(header, batch);
                    }
                    Ok(goes)
                })
            })
        };
        if let Some(outline) = self
            .state_checkpoints
            .as_ref()
            .filter(|one| one.start_offset() < limit)
        {
            read(summary, outline.start_offset())?;
            if summary.log_end.offset < outline.start_offset() {
                return Ok(());
            }
            let passed = surplus_end.max(summary.log_end.offset);
            summary.advance_using_checkpoints(outline, |point| {
                point.log_end.offset <= limit && point.timestamped_from_offset <= passed
            });
        }
        read(summary, limit)
    }
}
