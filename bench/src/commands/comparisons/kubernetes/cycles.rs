//! Measures disk traffic from the end of one snapshot to the end of a later one. A shorter time
//! would contain either none or too much of a snapshot's writes.

use std::ffi::OsString;

/// Cumulative byte counts at one moment.
#[derive(Clone, Copy)]
pub(super) struct Counts {
    pub(super) disk: f64,
    pub(super) written: f64,
}

impl Counts {
    /// Returns the disk bytes for each byte written since `first`, if any was written.
    pub(super) fn ratio_since(self, first: Self) -> Option<f64> {
        let written = self.written - first.written;
        (written > 0.0).then(|| (self.disk - first.disk) / written)
    }
}

#[derive(Default)]
pub(super) struct Cycles {
    /// The name of the newest snapshot at the last sample, which is empty if there was none.
    snapshot: Option<OsString>,
    /// The counts at each moment when a new snapshot had appeared.
    ends: Vec<Counts>,
}

impl Cycles {
    pub(super) fn sample(&mut self, snapshot: OsString, counts: Counts) {
        if self.snapshot.as_ref().is_some_and(|last| *last != snapshot) {
            self.ends.push(counts);
        }
        self.snapshot = Some(snapshot);
    }

    pub(super) fn count(&self) -> usize {
        self.ends.len().saturating_sub(1)
    }

    /// Returns the disk bytes for each written byte, or `None` before a cycle is complete.
    pub(super) fn ratio(&self) -> Option<f64> {
        self.ends.last()?.ratio_since(*self.ends.first()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_before_the_first_and_after_the_last_snapshot_does_not_count() {
        let mut cycles = Cycles::default();
        let samples = [
            ("", 0.0, 0.0),
            ("a", 90.0, 1.0),
            ("b", 96.0, 3.0),
            ("b", 200.0, 4.0),
        ];
        let ratios = samples.map(|(snapshot, disk, written)| {
            cycles.sample(snapshot.into(), Counts { disk, written });
            cycles.ratio()
        });
        assert_eq!(ratios, [None, None, Some(3.0), Some(3.0)]);
    }
}
