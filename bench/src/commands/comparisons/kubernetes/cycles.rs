//! Measures disk traffic from the end of one snapshot to the end of a later one. A shorter time
//! would contain either none or too much of a snapshot's writes.

use std::ffi::OsString;

/// Cumulative byte counts at one moment.
#[derive(Clone, Copy)]
pub(super) struct ByteCounts {
    pub(super) disk_bytes: f64,
    pub(super) payload_bytes: f64,
}

impl ByteCounts {
    /// Returns the disk bytes for each byte written since `first`, if any was written.
    pub(super) fn amplification_since(self, first: Self) -> Option<f64> {
        let written = self.payload_bytes - first.payload_bytes;
        (written > 0.0).then(|| (self.disk_bytes - first.disk_bytes) / written)
    }
}

#[derive(Default)]
pub(super) struct SnapshotCycles {
    /// The name of the newest snapshot at the last sample, which is empty if there was none.
    last_snapshot: Option<OsString>,
    /// The counts at each moment when a new snapshot had appeared.
    cycle_ends: Vec<ByteCounts>,
}

impl SnapshotCycles {
    pub(super) fn add_sample(&mut self, snapshot: OsString, counts: ByteCounts) {
        if self
            .last_snapshot
            .as_ref()
            .is_some_and(|last| *last != snapshot)
        {
            self.cycle_ends.push(counts);
        }
        self.last_snapshot = Some(snapshot);
    }

    pub(super) fn count(&self) -> usize {
        self.cycle_ends.len().saturating_sub(1)
    }

    /// Returns the disk bytes for each written byte, or `None` before a cycle is complete.
    pub(super) fn write_amplification(&self) -> Option<f64> {
        self.cycle_ends
            .last()?
            .amplification_since(*self.cycle_ends.first()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_before_the_first_and_after_the_last_snapshot_does_not_count() {
        let mut cycles = SnapshotCycles::default();
        let samples = [
            ("", 0.0, 0.0),
            ("a", 90.0, 1.0),
            ("b", 96.0, 3.0),
            ("b", 200.0, 4.0),
        ];
        let ratios = samples.map(|(snapshot, disk_bytes, payload_bytes)| {
            cycles.add_sample(
                snapshot.into(),
                ByteCounts {
                    disk_bytes,
                    payload_bytes,
                },
            );
            cycles.write_amplification()
        });
        assert_eq!(ratios, [None, None, Some(3.0), Some(3.0)]);
    }
}
