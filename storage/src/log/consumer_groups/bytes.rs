//! Counts the log bytes used by consumer group and refusal records, which data size limits exclude.

use bytes::{Buf, BufMut};
use quorate_raft::Offset;
use std::sync::Arc;

/// The minimum number of counted bytes between two samples.
const SAMPLE_INTERVAL_BYTES: u64 = 4096;

/// The inverse of the tolerated relative error of a byte count: 50 means 2%. A constant relative
/// error allows older samples to be further apart.
const RELATIVE_ERROR_DIVISOR: u64 = 50;

/// The maximum number of samples, which is enough for 100 TB. The oldest are dropped first.
const SAMPLES_MAX: usize = 2560;

/// The interval, in samples, at which redundant samples are removed.
const DOWNSAMPLE_INTERVAL: usize = 128;

/// A running total of the log bytes used by bookkeeping records (consumer group state and batch
/// rejections), sampled by offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupRecordByteCounter {
    total_bytes: u64,
    /// Samples of an offset and the bytes counted before it, in offset order.
    samples: Arc<Vec<(Offset, u64)>>,
}

/// Removes each sample whose two neighbours are close enough to give the required precision. If too
/// many samples remain, drops the oldest.
fn downsample(marks: &mut Vec<(Offset, u64)>, total: u64) {
    let mut kept = 1;
    for at in 1..marks.len() {
        let is_near = |(_, next): &(Offset, u64)| {
            next.saturating_sub(marks[kept - 1].1) <= (total - next) / RELATIVE_ERROR_DIVISOR
        };
        if !marks.get(at + 1).is_some_and(is_near) {
            marks[kept] = marks[at];
            kept += 1;
        }
    }
    marks.truncate(kept);
    marks.drain(..kept.saturating_sub(SAMPLES_MAX - DOWNSAMPLE_INTERVAL));
}

impl GroupRecordByteCounter {
    pub(crate) fn add(&mut self, offset: Offset, bytes: usize) {
        let last = self.samples.last();
        if last.is_none_or(|(_, before)| self.total_bytes - before >= SAMPLE_INTERVAL_BYTES) {
            let marks = Arc::make_mut(&mut self.samples);
            marks.push((offset, self.total_bytes));
            if marks.len().is_multiple_of(DOWNSAMPLE_INTERVAL) {
                downsample(marks, self.total_bytes);
            }
        }
        self.total_bytes += bytes as u64;
    }

    /// Returns a lower bound on the bytes counted at or after `start`.
    pub(crate) fn bytes_since_offset(&self, start: Offset) -> u64 {
        let next = self.samples.partition_point(|(offset, _)| *offset < start);
        self.samples
            .get(next)
            .map_or(0, |(_, before)| self.total_bytes - before)
    }

    /// Returns the bytes of memory not shared with the clone `earlier`.
    pub(crate) fn unshared_memory_bytes(&self, earlier: &Self) -> usize {
        if Arc::ptr_eq(&self.samples, &earlier.samples) {
            0
        } else {
            self.samples.capacity() * size_of::<(Offset, u64)>()
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64(self.total_bytes);
        // At most `SAMPLES_MAX`.
        out.put_u16(self.samples.len() as u16);
        for (offset, before) in self.samples.iter() {
            out.put_i64(offset.0);
            out.put_u64(*before);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Self> {
        let total_bytes = rest.try_get_u64().ok().filter(|total| *total < 1 << 63)?;
        let count = usize::from(rest.try_get_u16().ok()?);
        let mark = |_| {
            let offset = rest.try_get_i64().ok()?;
            let before = rest.try_get_u64().ok()?;
            (before <= total_bytes && count <= SAMPLES_MAX).then_some((Offset(offset), before))
        };
        let samples = Arc::new((0..count).map(mark).collect::<Option<_>>()?);
        Some(Self {
            total_bytes,
            samples,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_of_any_log_suffix_is_estimated_within_two_percent() {
        const RECORDS: i64 = 1_000_000;
        let mut bytes = GroupRecordByteCounter::default();
        (0..RECORDS).for_each(|offset| bytes.add(Offset(offset), 100));
        assert_eq!(bytes.bytes_since_offset(Offset(0)), 100_000_000);
        for left in [10, 5_000, 40_000, 300_000, 999_000] {
            let found = bytes.bytes_since_offset(Offset(RECORDS - left));
            let right = left.unsigned_abs() * 100;
            assert!(
                found <= right && right - found <= SAMPLE_INTERVAL_BYTES + right / 50,
                "{found} {right}"
            );
        }
        let mut stored = Vec::new();
        bytes.encode(&mut stored);
        assert_eq!(
            GroupRecordByteCounter::decode(&mut &stored[..]),
            Some(bytes)
        );
    }
}
