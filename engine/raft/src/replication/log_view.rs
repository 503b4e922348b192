//! The metadata of the local log: its start, end, flushed offset and epoch boundaries.
//!
//! The view holds no records. The driver performs the appends and truncations decided here.

use crate::config::{LogState, epochs_from};
use crate::output::Generation;
use alloc::vec::Vec;
use quorate_types::{Epoch, EpochStart, Offset, OffsetAndEpoch};

/// The maximum number of epochs whose checksums are remembered.
const EPOCH_CHECKSUMS_MAX: usize = 64;

/// The result of validating a fetch position against the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchPositionValidity {
    /// The fetcher's log is a prefix of this one.
    Valid,
    /// The fetcher's log diverges. Holds the largest local epoch that is not above the fetcher's,
    /// and its end offset.
    Diverging(OffsetAndEpoch),
    /// The fetcher must start from a snapshot. Holds the newest snapshot, or `None` if there is
    /// none.
    NeedsSnapshot(Option<OffsetAndEpoch>),
}

/// The offsets and epochs of the local log, without the record data.
#[derive(Clone, Debug)]
pub(crate) struct LogView {
    start: Offset,
    /// The epoch of the record before the log start, or 0 if there is none or it is unknown.
    start_epoch: Epoch,
    /// The newest snapshot on disk.
    snapshot: Option<OffsetAndEpoch>,
    /// Log end offset (exclusive). Invariant: start <= flushed <= end.
    end: Offset,
    /// The end of the durable records (exclusive). Flush reports from before the log's last
    /// truncation or replacement do not advance it.
    flushed_offset: Offset,
    generation: Generation,
    /// Whether a truncation was requested and has not completed yet.
    is_truncating: bool,
    /// The start offset of each epoch, ascending. All are below `end`.
    epochs: Vec<EpochStart>,
    /// The checksums of the first batches of some epochs, with the latest addition first. `None`
    /// stands for an unreadable batch.
    epoch_checksums: Vec<(Epoch, Option<u32>)>,
}

impl LogView {
    /// Creates a view of a recovered, fully flushed log.
    ///
    /// # Panics
    /// Panics if the recovered state is inconsistent.
    pub(crate) fn new(log: LogState) -> Self {
        let view = Self {
            start: log.start_offset,
            start_epoch: Epoch(0),
            snapshot: None,
            end: log.end_offset,
            flushed_offset: log.end_offset,
            generation: Generation(0),
            is_truncating: false,
            epochs: log.epochs,
            epoch_checksums: Vec::new(),
        };
        view.check_invariants();
        view
    }

    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    /// Returns the log start offset and the epoch of the preceding record.
    pub(crate) fn start_position(&self) -> OffsetAndEpoch {
        OffsetAndEpoch::new(self.start, self.start_epoch)
    }

    pub(crate) fn set_start_epoch(&mut self, epoch: Epoch) {
        self.start_epoch = epoch;
    }

    pub(crate) fn set_snapshot(&mut self, id: Option<OffsetAndEpoch>) {
        self.snapshot = id;
    }

    pub(crate) fn end(&self) -> Offset {
        self.end
    }

    pub(crate) fn flushed_offset(&self) -> Offset {
        self.flushed_offset
    }

    pub(crate) fn generation(&self) -> Generation {
        self.generation
    }

    pub(crate) fn epochs(&self) -> &[EpochStart] {
        &self.epochs
    }

    /// Returns the epoch of the last record, or 0 if there has never been one.
    pub(crate) fn last_epoch(&self) -> Epoch {
        let last = self.epochs.last();
        last.map_or(self.start_epoch, |entry| entry.epoch)
    }

    /// Returns the offset at which `epoch` began, if the log still has that record.
    pub(crate) fn first_offset_of_epoch(&self, epoch: Epoch) -> Option<Offset> {
        let index = self.epochs.binary_search_by_key(&epoch, |one| one.epoch);
        let offset = self.epochs[index.ok()?].start_offset;
        let is_first_at_start =
            self.start == Offset(0) || self.start_epoch > Epoch(0) && self.start_epoch < epoch;
        (offset > self.start || offset == self.start && is_first_at_start).then_some(offset)
    }

    /// Returns the checksum of the first batch of `epoch`, or `None` if nobody has read that batch.
    pub(crate) fn epoch_checksum(&self, epoch: Epoch) -> Option<Option<u32>> {
        let known = self.epoch_checksums.iter().find(|one| one.0 == epoch);
        known.map(|(_, crc)| *crc)
    }

    pub(crate) fn set_epoch_checksum(&mut self, epoch: Epoch, crc: Option<u32>) {
        self.epoch_checksums.retain(|one| one.0 != epoch);
        self.epoch_checksums.insert(0, (epoch, crc));
        self.epoch_checksums.truncate(EPOCH_CHECKSUMS_MAX);
    }

    /// Returns the epoch of the record at `offset`, if the log contains it.
    pub(crate) fn epoch_at_offset(&self, offset: Offset) -> Option<Epoch> {
        let is_in_log = (self.start..self.end).contains(&offset);
        is_in_log.then(|| self.last_epoch_starting_before(Offset(offset.0 + 1)))?
    }

    /// Returns the latest epoch that starts before `end`. That is usually the newest one, which is
    /// therefore checked before the search.
    #[inline]
    fn last_epoch_starting_before(&self, end: Offset) -> Option<Epoch> {
        let starts_before = |entry: &EpochStart| entry.start_offset < end;
        let newest = self.epochs.last().filter(|entry| starts_before(entry));
        let entry =
            newest.or_else(|| self.epochs[..self.epochs.partition_point(starts_before)].last());
        Some(entry?.epoch)
    }

    /// Returns the log end offset and the epoch of the last record.
    pub(crate) fn end_position(&self) -> OffsetAndEpoch {
        OffsetAndEpoch::new(self.end, self.last_epoch())
    }

    /// Returns the flushed end offset and its epoch. Elections compare this position, because it
    /// survives a crash. During a truncation, the disk may still hold more.
    pub(crate) fn durable_position(&self) -> OffsetAndEpoch {
        let epoch = self.last_epoch_starting_before(self.flushed_offset);
        OffsetAndEpoch::new(self.flushed_offset, epoch.unwrap_or(self.start_epoch))
    }

    /// Returns the position that this replica may acknowledge, or `None` while a truncation is in
    /// progress.
    pub(crate) fn flushed_position(&self) -> Option<OffsetAndEpoch> {
        (!self.is_truncating).then(|| self.durable_position())
    }

    /// Returns whether all appends and truncations are durable.
    pub(crate) fn is_flushed(&self) -> bool {
        !self.is_truncating && self.flushed_offset == self.end
    }

    /// Returns whether a log that ends at `other` is at least as up to date as the flushed local
    /// log, comparing epochs first and then offsets (KIP-595, Vote).
    pub(crate) fn is_other_log_up_to_date(&self, other: OffsetAndEpoch) -> bool {
        let own = self.durable_position();
        (other.epoch, other.offset) >= (own.epoch, own.offset)
    }

    /// Extends the log to `end` (exclusive) with records of `epoch`, and returns their base offset.
    ///
    /// # Panics
    /// Panics if no records are added or the epoch decreases. Callers check both first.
    #[inline]
    pub(crate) fn extend_to_offset(&mut self, end: Offset, epoch: Epoch) -> Offset {
        let base = self.end;
        assert!(end > base, "append of nothing: end {end} at {base}");
        if self.epochs.last().is_none_or(|last| last.epoch != epoch) {
            self.begin_epoch(epoch);
        }
        self.end = end;
        base
    }

    #[cold]
    fn begin_epoch(&mut self, epoch: Epoch) {
        assert!(
            epoch >= self.last_epoch(),
            "append of epoch {epoch} after {}",
            self.last_epoch()
        );
        self.epochs.push(EpochStart {
            epoch,
            start_offset: self.end,
        });
    }

    /// Returns the largest epoch that is not above `epoch`, and its end offset (Kafka
    /// `LeaderEpochFileCache.endOffsetFor`).
    ///
    /// If `epoch` is above all epochs in the log, the result is the log end.
    ///
    /// If `epoch` is below all of them, the returned offset is the start of the first epoch. The
    /// returned epoch is then `epoch`, or the epoch before the log start if that is known and
    /// lower.
    pub(crate) fn end_offset_for_epoch(&self, epoch: Epoch) -> OffsetAndEpoch {
        let above = self.epochs.partition_point(|entry| entry.epoch <= epoch);
        let Some(next) = self.epochs.get(above) else {
            return self.end_position();
        };
        let floor = above.checked_sub(1).map(|index| self.epochs[index].epoch);
        let before = match self.start_epoch {
            Epoch(0) => epoch,
            known => known.min(epoch),
        };
        OffsetAndEpoch::new(next.start_offset.max(self.start), floor.unwrap_or(before))
    }

    /// Checks whether a log that ends at `position` is a prefix of this one (KIP-595, Fetch, step
    /// 2). An offset beyond the log end also counts as diverging.
    pub(crate) fn validate_fetch_position(
        &self,
        position: OffsetAndEpoch,
    ) -> FetchPositionValidity {
        let is_first = position.offset == Offset(0);
        // An empty replica gets the snapshot instead of replaying the whole log.
        if is_first && self.snapshot.is_some() {
            return FetchPositionValidity::NeedsSnapshot(self.snapshot);
        }
        if is_first && self.start == Offset(0) {
            return FetchPositionValidity::Valid;
        }
        let is_other = position.offset == self.start && position.epoch != self.start_epoch;
        let knows_epoch = self.start_epoch > Epoch(0);
        if position.offset < self.start
            || knows_epoch && (is_other || position.epoch < self.start_epoch)
        {
            return FetchPositionValidity::NeedsSnapshot(self.snapshot);
        }
        let end = self.end_offset_for_epoch(position.epoch);
        if end.epoch == position.epoch && end.offset >= position.offset {
            FetchPositionValidity::Valid
        } else {
            FetchPositionValidity::Diverging(end)
        }
    }

    /// Returns the offset to truncate to, given the diverging epoch reported by the leader (Kafka
    /// `ReplicatedLog.truncateToEndOffset`).
    pub(crate) fn truncation_offset(&self, diverging: OffsetAndEpoch) -> Offset {
        if diverging.epoch == Epoch(0) {
            return diverging.offset.min(self.end);
        }
        let local = self.end_offset_for_epoch(diverging.epoch);
        if local.epoch == diverging.epoch {
            local.offset.min(diverging.offset)
        } else {
            local.offset
        }
    }

    /// Truncates the log to `end`, and returns the new generation that flush reports must carry.
    ///
    /// # Panics
    /// Panics if `end` is not below the log end, or is below the log start.
    pub(crate) fn truncate_to(&mut self, end: Offset) -> Generation {
        assert!(
            end < self.end,
            "truncation to {end} of a log to {}",
            self.end
        );
        assert!(
            end >= self.start,
            "truncation to {end} below {}",
            self.start
        );
        self.end = end;
        self.flushed_offset = self.flushed_offset.min(end);
        let kept = self.epochs.partition_point(|e| e.start_offset < end);
        self.epochs.truncate(kept);
        let last_epoch = self.last_epoch();
        self.epoch_checksums.retain(|one| one.0 <= last_epoch);
        self.generation.0 += 1;
        self.is_truncating = true;
        self.generation
    }

    /// Advances the log start to `start`.
    ///
    /// # Panics
    /// Panics if `start` is beyond the flushed offset.
    pub(crate) fn advance_log_start(&mut self, start: OffsetAndEpoch) {
        assert!(
            start.offset <= self.flushed_offset,
            "a log to {} begins at {}",
            self.flushed_offset,
            start.offset
        );
        if start.offset > self.start {
            (self.start, self.start_epoch) = (start.offset, start.epoch);
            self.epochs = epochs_from(&self.epochs, self.start, self.end);
        }
    }

    /// Resets the log to an empty one that starts at snapshot `at`. Returns the new generation that
    /// flush reports must carry.
    pub(crate) fn reset_to_snapshot(&mut self, at: OffsetAndEpoch) -> Generation {
        (self.start, self.start_epoch) = (at.offset, at.epoch);
        (self.end, self.flushed_offset) = (at.offset, at.offset);
        self.epochs.clear();
        self.epoch_checksums.clear();
        self.generation.0 += 1;
        self.is_truncating = true;
        self.generation
    }

    /// Returns whether the disk may still hold records that were truncated or replaced.
    pub(crate) fn is_truncating(&self) -> bool {
        self.is_truncating
    }

    /// Applies a flush report. Returns `false` and ignores it if it belongs to another generation.
    ///
    /// # Panics
    /// Panics if `end` is beyond the log end.
    pub(crate) fn on_flushed(&mut self, generation: Generation, end: Offset) -> bool {
        if generation != self.generation {
            return false;
        }
        assert!(end <= self.end, "flushed to {end} of a log to {}", self.end);
        self.is_truncating = false;
        self.flushed_offset = self.flushed_offset.max(end);
        true
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.start >= Offset(0), "log start {}", self.start);
        assert!(
            self.start <= self.flushed_offset && self.flushed_offset <= self.end,
            "start {}, flushed {}, end {}",
            self.start,
            self.flushed_offset,
            self.end
        );
        for pair in self.epochs.windows(2) {
            assert!(
                pair[0].epoch < pair[1].epoch && pair[0].start_offset < pair[1].start_offset,
                "epochs out of order: {pair:?}"
            );
        }
        if let Some(last) = self.epochs.last() {
            assert!(last.start_offset < self.end, "{last:?} at {}", self.end);
        }
        assert!(
            self.start == self.end || !self.epochs.is_empty(),
            "records without an epoch"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    fn log(epochs: &[(i32, i64)], end: i64) -> LogView {
        LogView::new(LogState {
            start_offset: Offset(0),
            end_offset: Offset(end),
            epochs: epochs
                .iter()
                .map(|&(epoch, start)| EpochStart {
                    epoch: Epoch(epoch),
                    start_offset: Offset(start),
                })
                .collect(),
        })
    }

    fn at(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch::new(Offset(offset), Epoch(epoch))
    }

    /// Conformance 286. Checks that an epoch lookup returns the largest epoch that is not above the
    /// requested one, with its end offset.
    #[test]
    fn end_offset_for_epoch_returns_the_largest_epoch_not_above_the_requested_one() {
        let log = log(&[(1, 0), (3, 10), (6, 15)], 20);
        assert_eq!(log.end_offset_for_epoch(Epoch(0)), at(0, 0));
        assert_eq!(log.end_offset_for_epoch(Epoch(1)), at(10, 1));
        assert_eq!(log.end_offset_for_epoch(Epoch(2)), at(10, 1));
        assert_eq!(log.end_offset_for_epoch(Epoch(5)), at(15, 3));
        assert_eq!(log.end_offset_for_epoch(Epoch(6)), at(20, 6));
        assert_eq!(log.end_offset_for_epoch(Epoch(9)), at(20, 6));
    }

    #[test]
    fn empty_log_is_a_prefix_of_every_log() {
        let ours = log(&[(1, 0)], 5);
        assert_eq!(
            ours.validate_fetch_position(at(0, 0)),
            FetchPositionValidity::Valid
        );
        let empty = log(&[], 0);
        assert_eq!(
            empty.validate_fetch_position(at(0, 0)),
            FetchPositionValidity::Valid
        );
        assert_eq!(
            empty.validate_fetch_position(at(3, 2)),
            FetchPositionValidity::Diverging(at(0, 0))
        );
    }

    /// Conformance 287. Checks that a fetch position diverges if its epoch is not in the log, or if
    /// its offset is beyond the end of that epoch.
    #[test]
    fn fetch_position_diverges_if_its_epoch_is_unknown_or_its_offset_is_past_the_epoch_end() {
        let log = log(&[(1, 0), (3, 10), (6, 15)], 20);
        assert_eq!(
            log.validate_fetch_position(at(10, 1)),
            FetchPositionValidity::Valid
        );
        assert_eq!(
            log.validate_fetch_position(at(11, 1)),
            FetchPositionValidity::Diverging(at(10, 1))
        );
        assert_eq!(
            log.validate_fetch_position(at(13, 2)),
            FetchPositionValidity::Diverging(at(10, 1))
        );
        assert_eq!(
            log.validate_fetch_position(at(21, 6)),
            FetchPositionValidity::Diverging(at(20, 6))
        );
        let far = log.validate_fetch_position(at(i64::MAX, 6));
        assert_eq!(far, FetchPositionValidity::Diverging(at(20, 6)));
    }

    #[test]
    fn follower_without_the_diverging_epoch_truncates_to_its_previous_epoch() {
        let follower = log(&[(1, 0), (2, 10), (4, 13)], 21);
        assert_eq!(follower.truncation_offset(at(15, 3)), Offset(13));
        assert_eq!(follower.truncation_offset(at(10, 1)), Offset(10));
        assert_eq!(follower.truncation_offset(at(5, 1)), Offset(5));
        assert_eq!(follower.truncation_offset(at(7, 0)), Offset(7));
    }

    /// Two logs that diverged under different leaders reconcile in a bounded number of rounds, and
    /// keep their common prefix.
    #[test]
    fn random_logs_reconcile_to_their_common_prefix() {
        let mut rng = Rng::new(11);
        for _ in 0..3_000 {
            let shared = extended(&mut rng, &[], 1, 1);
            let base = shared.last().copied().unwrap_or(0);
            let leader = log_of(&extended(&mut rng, &shared, base + 1, 2));
            // The follower may also have more of the last shared epoch than the leader.
            let first = base
                + if base > 0 && rng.next_below(2) == 0 {
                    0
                } else {
                    2
                };
            let mut follower = log_of(&extended(&mut rng, &shared, first, 2));
            let mut rounds = 0;
            while let FetchPositionValidity::Diverging(end) =
                leader.validate_fetch_position(follower.end_position())
            {
                rounds += 1;
                assert!(rounds <= 14, "no progress");
                follower.truncate_to(follower.truncation_offset(end));
            }
            let position = follower.end_position();
            assert_eq!(
                leader.validate_fetch_position(position),
                FetchPositionValidity::Valid
            );
            assert!(position.offset >= Offset(i64::try_from(shared.len()).unwrap()));
        }
    }

    /// Generates one epoch per record: `prefix`, followed by fewer than 12 records whose epochs
    /// start at `first` and rise by multiples of `step`.
    fn extended(rng: &mut Rng, prefix: &[i32], first: i32, step: i32) -> Vec<i32> {
        let mut epochs = prefix.to_vec();
        let mut epoch = first;
        for _ in 0..rng.next_below(12) {
            epochs.push(epoch);
            epoch += step * i32::try_from(rng.next_below(3)).unwrap();
        }
        epochs
    }

    fn log_of(record_epochs: &[i32]) -> LogView {
        let mut view = log(&[], 0);
        for &epoch in record_epochs {
            view.extend_to_offset(Offset(view.end.0 + 1), Epoch(epoch));
        }
        view
    }

    #[test]
    fn flush_report_from_before_a_truncation_does_not_advance_the_flushed_offset() {
        let mut log = log(&[(1, 0)], 4);
        log.extend_to_offset(Offset(6), Epoch(1));
        let generation = log.truncate_to(Offset(5));
        log.extend_to_offset(Offset(9), Epoch(2));
        assert!(!log.on_flushed(Generation(0), Offset(6)));
        assert_eq!(log.flushed_offset(), Offset(4));
        assert_eq!(log.flushed_position(), None);
        assert!(log.on_flushed(generation, Offset(5)));
        assert_eq!(log.flushed_position(), Some(at(5, 1)));
        assert!(!log.is_flushed());
        assert!(log.on_flushed(generation, Offset(9)));
        assert!(log.is_flushed());
        assert_eq!(log.flushed_position(), Some(at(9, 2)));
    }

    #[test]
    fn truncation_removes_epochs_that_start_in_the_truncated_range() {
        let mut log = log(&[(1, 0), (3, 10), (6, 15)], 20);
        log.truncate_to(Offset(10));
        assert_eq!(log.end_position(), at(10, 1));
        assert_eq!(log.epochs().len(), 1);
        log.truncate_to(Offset(0));
        assert_eq!(log.end_position(), at(0, 0));
        log.check_invariants();
    }

    #[test]
    fn vote_compares_epoch_first_and_then_offset() {
        let log = log(&[(1, 0), (3, 10)], 12);
        assert!(log.is_other_log_up_to_date(at(12, 3)));
        assert!(log.is_other_log_up_to_date(at(1, 4)));
        assert!(!log.is_other_log_up_to_date(at(11, 3)));
        assert!(!log.is_other_log_up_to_date(at(99, 2)));
    }

    #[test]
    fn vote_compares_only_the_flushed_log() {
        let mut log = log(&[(1, 0)], 4);
        log.extend_to_offset(Offset(6), Epoch(3));
        assert_eq!(log.durable_position(), at(4, 1));
        assert!(log.is_other_log_up_to_date(at(4, 1)));
        log.on_flushed(Generation(0), Offset(5));
        assert!(!log.is_other_log_up_to_date(at(4, 1)));
    }

    /// Conformance 191. Checks that a fetch position below the log start requires a snapshot.
    #[test]
    fn position_below_the_log_start_needs_a_snapshot() {
        let mut log = LogView::new(LogState {
            start_offset: Offset(10),
            end_offset: Offset(12),
            epochs: [EpochStart {
                epoch: Epoch(3),
                start_offset: Offset(10),
            }]
            .to_vec(),
        });
        let none = FetchPositionValidity::NeedsSnapshot(None);
        assert_eq!(log.validate_fetch_position(at(9, 3)), none);
        assert_eq!(
            log.validate_fetch_position(at(10, 3)),
            FetchPositionValidity::Valid
        );
        assert_eq!(
            log.validate_fetch_position(at(11, 2)),
            FetchPositionValidity::Diverging(at(10, 2))
        );
        log.set_start_epoch(Epoch(1));
        log.set_snapshot(Some(at(12, 3)));
        let snapshot = FetchPositionValidity::NeedsSnapshot(Some(at(12, 3)));
        assert_eq!(log.validate_fetch_position(at(0, 0)), snapshot);
        assert_eq!(
            log.validate_fetch_position(at(10, 1)),
            FetchPositionValidity::Valid
        );
        assert_eq!(log.validate_fetch_position(at(10, 3)), snapshot);
        assert_eq!(log.validate_fetch_position(at(11, 0)), snapshot);
        assert_eq!(
            log.validate_fetch_position(at(11, 2)),
            FetchPositionValidity::Diverging(at(10, 1))
        );
    }
}
