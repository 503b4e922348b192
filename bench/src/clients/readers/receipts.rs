//! Records what one reader has received, and compares that with the commits.

use crate::measure::Latencies;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// Returns the time on a clock that all processes of this machine share.
pub(crate) fn monotonic_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned()
}

/// An acknowledged write of one record.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Commit {
    pub(crate) version: i64,
    pub(crate) sent_at_ns: u64,
}

/// The records that one reader has received.
#[derive(Default)]
pub(crate) struct Receipts {
    /// Whether the reader has had its first response.
    pub(super) is_connected: bool,
    /// Ranges of consecutive versions, each with the arrival time of its response.
    ranges: Vec<(Range<i64>, u64)>,
}

impl Receipts {
    pub(super) fn add(&mut self, versions: Range<i64>, arrived_at_ns: u64) {
        match self.ranges.last_mut() {
            Some((last, at)) if *at == arrived_at_ns && last.end == versions.start => {
                last.end = versions.end;
            }
            _ => self.ranges.push((versions, arrived_at_ns)),
        }
    }

    pub(super) fn has_reached_end_of(&self, commits: &[Commit]) -> bool {
        let received = self.ranges.last().map(|(versions, _)| versions.end - 1);
        received >= commits.last().map(|commit| commit.version)
    }

    /// Checks that exactly `commits` have arrived, in order. Adds the delays of those that were
    /// sent from `measured_from_ns` on to `delays`, and returns the number of their responses.
    pub(super) fn check_and_measure(
        &self,
        commits: &[Commit],
        measured_from_ns: u64,
        delays: &mut Latencies,
    ) -> Result<u64, String> {
        let mut commits = commits.iter();
        let (mut responses, mut last_response_ns) = (0, None);
        for (versions, arrived_at_ns) in &self.ranges {
            for version in versions.clone() {
                let commit = commits.next().filter(|next| next.version == version);
                let commit = commit.ok_or_else(|| {
                    format!("has received version {version}, which is not its next commit")
                })?;
                if commit.sent_at_ns >= measured_from_ns {
                    delays.record(Duration::from_nanos(arrived_at_ns - commit.sent_at_ns));
                    let previous = last_response_ns.replace(arrived_at_ns);
                    responses += u64::from(previous != last_response_ns);
                }
            }
        }
        match commits.next() {
            Some(missed) => Err(format!("has not received version {}", missed.version)),
            None => Ok(responses),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks `received` against commits of the versions 1, 2, 3 and 5, of which the first belongs
    /// to the warm-up. Returns the numbers of measured responses and records.
    fn check(received: &[(Range<i64>, u64)]) -> Result<(u64, u64), String> {
        let commits = [1, 2, 3, 5].map(|version| Commit {
            version,
            sent_at_ns: version.cast_unsigned(),
        });
        let (mut receipts, mut delays) = (Receipts::default(), Latencies::default());
        for (versions, at) in received {
            receipts.add(versions.clone(), *at);
        }
        let responses = receipts.check_and_measure(&commits, 2, &mut delays)?;
        Ok((responses, delays.count()))
    }

    #[test]
    fn records_that_arrive_together_count_as_one_response() {
        let received = [(1..2, 10), (2..3, 20), (3..4, 30), (5..6, 30)];
        assert_eq!(check(&received), Ok((2, 3)));
    }

    #[test]
    fn a_missing_repeated_or_foreign_record_fails_the_check() {
        for received in [
            [(1..3, 10), (5..6, 20)],
            [(1..3, 10), (3..4, 20)],
            [(1..4, 10), (3..4, 20)],
            [(1..4, 10), (4..6, 20)],
            [(1..4, 10), (5..7, 20)],
        ] {
            assert!(check(&received).is_err(), "{received:?}");
        }
    }
}
