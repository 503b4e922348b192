//! Remembers which records were read lately, so that only records with several readers go through
//! the page cache.
//!
//! Filling the cache costs more than the read itself, and delays fsyncs. One pass over the log
//! gains nothing from the cache. Many consumers that start together need it to spare the disk. So
//! the first large read of a range bypasses the cache, and a second reader uses the cache if it
//! follows within 16 segments.

use quorate_raft::Offset;
use std::collections::VecDeque;

/// The number of recently read segments to track, 1 GiB of log by default.
const TRACKED_SEGMENTS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct ReadHistory {
    /// Each segment's base offset and the highest offset read in it, most recent first.
    segments: VecDeque<(Offset, Offset)>,
}

impl ReadHistory {
    /// Returns whether a read of the segment at `base` has passed `offset` lately.
    pub(super) fn was_recently_read(&self, base: Offset, offset: Offset) -> bool {
        offset < self.highest_read_offset(base)
    }

    pub(super) fn record_read(&mut self, base: Offset, end: Offset) {
        let end = end.max(self.highest_read_offset(base));
        self.segments.retain(|(other, _)| *other != base);
        self.segments.push_front((base, end));
        self.segments.truncate(TRACKED_SEGMENTS_MAX);
    }

    fn highest_read_offset(&self, base: Offset) -> Offset {
        let found = self.segments.iter().find(|(other, _)| *other == base);
        found.map_or(base, |(_, end)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_remembers_read_ranges_for_the_last_16_segments() {
        let mut history = ReadHistory::default();
        history.record_read(Offset(0), Offset(50));
        history.record_read(Offset(0), Offset(10));
        assert!(
            !history.was_recently_read(Offset(0), Offset(50)),
            "the first reader"
        );
        for base in (100..=1600).step_by(100).map(Offset) {
            assert!(
                history.was_recently_read(Offset(0), Offset(10)),
                "the second reader"
            );
            assert!(!history.was_recently_read(base, base));
            history.record_read(base, Offset(base.0 + 100));
        }
        assert!(!history.was_recently_read(Offset(0), Offset(10)));
    }
}
