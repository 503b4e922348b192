//! The facts about the log that the header of a snapshot needs. They come from batches, or from the
//! outline in memory.

use super::pieces::each_batch;
use super::{Pace, SnapshotError, SnapshotPlan, snapshot_producers};
use crate::disk::Disk;
use crate::log::derived::DerivedState;
use crate::log::outline::{Outline, Point};
use crate::log::voter_sets::voters_in;
use quorate_format::{BatchHeader, LoggedVoters};
use quorate_raft::{Epoch, Instant, Offset, OffsetAndEpoch};

/// The state of a log prefix, accumulated for a snapshot header.
pub(super) struct Summary {
    /// The end offset and last epoch of the summarized prefix.
    pub end: OffsetAndEpoch,
    pub last_timestamp: i64,
    pub state: DerivedState,
    pub voters: Option<LoggedVoters>,
    /// The offset of the last data record since the previous snapshot.
    pub last_record: Option<Offset>,
}

impl Summary {
    /// Applies the next batch of the log.
    pub(super) fn apply_batch(&mut self, header: &BatchHeader, batch: &[u8]) {
        self.state.follow(Instant(0), header, batch);
        if !header.is_control() {
            self.last_record = Some(header.last_offset());
        } else if let Some(set) = voters_in(batch) {
            self.take_voters(set.voters);
        }
        self.last_timestamp = header.max_timestamp;
        self.end = OffsetAndEpoch::new(header.end_offset(), header.epoch);
    }

    fn take_voters(&mut self, named: LoggedVoters) {
        let before = self.voters.take().unwrap_or_default();
        self.voters = Some(LoggedVoters {
            cluster_id: named.cluster_id.clone().or(before.cluster_id),
            policy: named.policy.or(before.policy),
            ..named
        });
    }

    /// Advances the summary without reading the log, by applying the in-memory checkpoints in
    /// `outline`. Stops at the first checkpoint that `may_pass` rejects.
    fn skip(&mut self, outline: &Outline, may_pass: impl FnMut(&&Point) -> bool) {
        let from = self.end.offset;
        assert!(from >= outline.start(), "the outline begins after {from}");
        let ahead = outline.points().filter(|point| point.end.offset > from);
        let mut last = None;
        for point in ahead.take_while(may_pass) {
            self.state.producers.apply(&point.producers);
            for (group, offset) in &point.group_offsets {
                self.state.group_offsets.set(group.clone(), offset.clone());
            }
            last = Some(point);
        }
        let Some(last) = last else {
            return;
        };
        if last.other_state.data_end > from {
            self.last_record = Some(Offset(last.other_state.data_end.0 - 1));
        }
        let before = std::mem::replace(&mut self.state, last.other_state.clone());
        self.state.producers = before.producers;
        self.state.group_offsets = before.group_offsets;
        for set in outline.voter_sets() {
            if (from..last.end.offset).contains(&set.offset) {
                self.take_voters(set.voters.clone());
            }
        }
        (self.end, self.last_timestamp) = (last.end, last.timestamp);
    }
}

impl SnapshotPlan {
    /// Returns the log's state at the end of the previous snapshot, from which the new snapshot's
    /// header is built.
    pub(super) fn first_summary<D: Disk>(&self, disk: &D) -> Result<Summary, SnapshotError> {
        let previous = self.previous.as_ref();
        let state = match previous {
            Some(previous) => snapshot_producers(disk, self.index.dir(), previous, self.producers)?,
            None => DerivedState::new(self.producers, self.start()),
        };
        let voters = previous.and_then(|previous| previous.voters.as_ref());
        let epoch = previous.map_or(Epoch(0), |previous| previous.id.epoch);
        Ok(Summary {
            end: OffsetAndEpoch::new(self.start(), epoch),
            last_timestamp: previous.map_or(0, |previous| previous.last_timestamp_ms),
            state,
            voters: voters.map(|set| set.voters.clone()),
            last_record: None,
        })
    }

    /// Applies the expired batches below `limit` to `summary`.
    ///
    /// Stops early at a batch without a timestamp, because its age is unknown. Batches below
    /// [`Self::surplus_end`] never stop it, since they expire regardless of timestamps.
    pub(super) fn apply_expired_batches<D: Disk>(
        &self,
        disk: &D,
        summary: &mut Summary,
        limit: Offset,
        pace: Pace<'_>,
    ) -> Result<(), SnapshotError> {
        let surplus_end = self.surplus_end().max(self.start());
        let mut read = |summary: &mut Summary, to| {
            self.each_piece(disk, summary.end.offset..to, pace, |piece| {
                each_batch(&piece, |header, batch| {
                    let goes = header.max_timestamp >= 0 || header.end_offset() <= surplus_end;
                    if goes {
                        summary.apply_batch(header, batch);
                    }
                    Ok(goes)
                })
            })
        };
        if let Some(outline) = self.outline.as_ref().filter(|one| one.start() < limit) {
            read(summary, outline.start())?;
            if summary.end.offset < outline.start() {
                return Ok(());
            }
            let passed = surplus_end.max(summary.end.offset);
            summary.skip(outline, |point| {
                point.end.offset <= limit && point.timed_from <= passed
            });
        }
        read(summary, limit)
    }
}
