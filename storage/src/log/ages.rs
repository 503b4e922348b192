//! How long ago the log reached its offsets, in the file `quorate-ages`.
//!
//! Ages count the time for which the node has run, so no time of day and no timestamp of a client
//! affects them. They are lower bounds: a lost or old file only keeps records for longer.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | version 1 |
//! | 8 | running time, in ms |
//! | 4, 16 each | count of marks of committed records, then offset and running time of each |
//! | 4, 16 each | the same for compacted records |
//! | 4 | CRC-32C of all that |

use crate::disk::reserve::write_file_atomically;
use crate::disk::{Disk, read_file};
use bytes::{Buf, BufMut};
use quorate_format::crc32c;
use quorate_raft::Offset;
use std::io;
use std::path::Path;

const RECORD_AGES_FILE_NAME: &str = "quorate-ages";
const VERSION: u32 = 1;
const SAMPLES_MAX: usize = 1024;
const FILE_BYTES_MAX: usize = 64 * 1024;

/// The number of sampling intervals per retention period. A record's age is underestimated by at
/// most one interval.
const SAMPLES_PER_RETENTION_PERIOD: u64 = 64;

/// Samples of an increasing offset over the node's cumulative uptime, in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetTimeline {
    samples: Vec<(Offset, u64)>,
}

impl OffsetTimeline {
    /// Records that `offset` was reached at `now_ms`.
    ///
    /// `age_ms` is the age that the caller will pass to [`Self::highest_offset_older_than`].
    /// Samples that such a query does not need are dropped.
    pub fn record_sample(&mut self, offset: Offset, now_ms: u64, age_ms: u64) {
        if offset <= self.newest_offset() {
            return;
        }
        let needless = self.count_older_samples(now_ms, age_ms).saturating_sub(1);
        self.samples.drain(..needless);
        let is_close = matches!(self.samples[..], [.., (_, before_ms), _]
            if now_ms.saturating_sub(before_ms) < age_ms / SAMPLES_PER_RETENTION_PERIOD);
        if is_close || self.samples.len() >= SAMPLES_MAX {
            self.samples.pop();
        }
        self.samples.push((offset, now_ms));
    }

    /// Returns the highest sampled offset that was reached at least `age_ms` ago.
    #[must_use]
    pub fn highest_offset_older_than(&self, now_ms: u64, age_ms: u64) -> Offset {
        let last = self.count_older_samples(now_ms, age_ms).checked_sub(1);
        last.map_or(Offset(0), |at| self.samples[at].0)
    }

    /// Returns the most recently recorded offset.
    #[must_use]
    pub fn newest_offset(&self) -> Offset {
        self.samples.last().map_or(Offset(0), |(offset, _)| *offset)
    }

    fn count_older_samples(&self, now_ms: u64, age_ms: u64) -> usize {
        let is_older = |(_, at_ms): &(Offset, u64)| at_ms.saturating_add(age_ms) <= now_ms;
        self.samples.partition_point(is_older)
    }
}

/// Tracks how long ago offsets were committed and compacted, measured in node uptime instead of
/// wall-clock time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordAges {
    /// The node's cumulative uptime across restarts.
    pub total_uptime_ms: u64,
    /// Samples of the committed end offset over time.
    pub commit_timeline: OffsetTimeline,
    /// Samples of compaction progress over time. Each is an offset below which all voters serve
    /// only compacted records.
    pub compaction_timeline: OffsetTimeline,
}

impl RecordAges {
    /// Reads `quorate-ages`, dropping samples past `log_end`. If the file is missing or corrupt,
    /// all ages are zero.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &Path, log_end: Offset) -> Self {
        let content =
            read_file(disk, &dir.join(RECORD_AGES_FILE_NAME), FILE_BYTES_MAX).unwrap_or_default();
        let mut ages = Self::decode(&content).unwrap_or_default();
        for timeline in [&mut ages.commit_timeline, &mut ages.compaction_timeline] {
            timeline.samples.retain(|(offset, _)| *offset <= log_end);
        }
        ages
    }

    /// Atomically and durably writes the `quorate-ages` file.
    pub(crate) fn write<D: Disk>(&self, disk: &D, dir: &Path) -> io::Result<()> {
        write_file_atomically(disk, dir, RECORD_AGES_FILE_NAME, &self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u32(VERSION);
        out.put_u64(self.total_uptime_ms);
        for timeline in [&self.commit_timeline, &self.compaction_timeline] {
            out.put_u32(u32::try_from(timeline.samples.len()).expect("few marks"));
            for (offset, at_ms) in &timeline.samples {
                out.put_i64(offset.0);
                out.put_u64(*at_ms);
            }
        }
        let sum = crc32c(&out);
        out.put_u32(sum);
        out
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let (mut rest, mut sum) = content.split_at_checked(content.len().checked_sub(4)?)?;
        if sum.get_u32() != crc32c(rest) || rest.try_get_u32().ok()? != VERSION {
            return None;
        }
        let total_uptime_ms = rest.try_get_u64().ok()?;
        let mut timeline = || {
            let mut samples = Vec::new();
            for _ in 0..rest.try_get_u32().ok()? {
                samples.push((Offset(rest.try_get_i64().ok()?), rest.try_get_u64().ok()?));
            }
            Some(OffsetTimeline { samples })
        };
        Some(Self {
            total_uptime_ms,
            commit_timeline: timeline()?,
            compaction_timeline: timeline()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn estimated_record_age_is_close_to_and_never_above_the_real_age() {
        const AGE_MS: u64 = 6400;
        let mut timeline = OffsetTimeline::default();
        // The offset equals the time.
        for now in 1..50_000_i64 {
            timeline.record_sample(Offset(now), now.unsigned_abs(), AGE_MS);
            let old = timeline
                .highest_offset_older_than(now.unsigned_abs(), AGE_MS)
                .0;
            assert!(old <= (now - 6400).max(0), "{old} at {now}");
            assert!(old >= now - 6500, "{old} at {now}");
            assert!(timeline.samples.len() < 140);
        }
    }

    #[test]
    fn sample_after_a_long_pause_does_not_reduce_the_age_of_earlier_records() {
        let mut timeline = OffsetTimeline::default();
        for (offset, now_ms) in [(1, 0), (2, 1), (3, 6000)] {
            timeline.record_sample(Offset(offset), now_ms, 6400);
        }
        assert_eq!(timeline.highest_offset_older_than(6401, 6400), Offset(2));
    }

    #[test]
    fn record_ages_file_round_trips_and_a_corrupt_file_yields_no_ages() {
        let disk = SimDisk::new();
        let dir = Path::new("/log");
        disk.create_dir_all(dir).unwrap();
        let mut ages = RecordAges {
            total_uptime_ms: 90,
            ..RecordAges::default()
        };
        ages.commit_timeline.record_sample(Offset(7), 20, 50);
        ages.compaction_timeline.record_sample(Offset(5), 30, 50);
        ages.write(&disk, dir).unwrap();
        assert_eq!(RecordAges::read(&disk, dir, Offset(7)), ages);
        let shorter = RecordAges::read(&disk, dir, Offset(6));
        assert_eq!(shorter.commit_timeline, OffsetTimeline::default());
        for at in 0..ages.encode().len() {
            let mut damaged = ages.encode();
            damaged[at] ^= 1;
            disk.put(&dir.join(RECORD_AGES_FILE_NAME), &damaged);
            assert_eq!(
                RecordAges::read(&disk, dir, Offset(7)),
                RecordAges::default()
            );
        }
    }
}
