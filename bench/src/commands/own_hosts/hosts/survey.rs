//! Compares the disks and the links of the three hosts, to point to a slow one.
//!
//! Commit latency hides one slow host, because the other two are a majority. That host matters as
//! soon as another one fails or restarts, so each disk and each link is measured by itself.

use crate::measure::output::format_us;
use crate::measure::sweep::summary::Table;
use crate::measure::table::with_headings;
use crate::measure::{Latencies, Outcome};
use serde::{Deserialize, Serialize};

/// The pairs of hosts. The link at each index is the one that avoids the host at `2 - index`.
pub(super) const HOST_PAIRS: [(usize, usize); 3] = [(0, 1), (0, 2), (1, 2)];

/// A disk or a link is slow if its median exceeds the fastest one by this factor, and also by
/// [`SLOW_MARGIN_US`]. The margin keeps scheduling noise from blaming a host.
const SLOW_FACTOR: f64 = 2.0;
const SLOW_MARGIN_US: f64 = 200.0;

/// The number of measurements in which a disk or a link must be slow before it is named.
const MEASUREMENTS_MAX: usize = 3;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Timing {
    p50_us: f64,
    /// The 99th percentile, or `None` if there were too few samples.
    p99_us: Option<f64>,
}

impl Timing {
    pub(super) fn from_latencies(latencies: &Latencies) -> Self {
        Self {
            p50_us: latencies.quantile_us(0.5),
            p99_us: latencies.try_quantile_us(0.99),
        }
    }
}

pub(super) struct HostTimings {
    pub(super) host_names: [String; 3],
    pub(super) fsyncs: [Timing; 3],
    /// The round trips, in the order of [`HOST_PAIRS`].
    pub(super) round_trips: [Timing; 3],
    /// The round trip from the load generator to the first host.
    pub(super) client_round_trip: Timing,
}

/// Returns the lowest median, and the indexes of the timings that are much slower.
fn outliers(timings: [Timing; 3]) -> (f64, Vec<usize>) {
    let medians = timings.map(|timing| timing.p50_us);
    let fastest = medians.into_iter().fold(f64::MAX, f64::min);
    let limit = (SLOW_FACTOR * fastest).max(fastest + SLOW_MARGIN_US);
    (
        fastest,
        (0..3).filter(|index| medians[*index] > limit).collect(),
    )
}

impl HostTimings {
    /// Repeats `measure` while anything seems slow, and keeps the best timing of each disk and
    /// link, so that a brief stall blames no host.
    pub(super) fn measure_with_retries(
        mut measure: impl FnMut() -> Outcome<Self>,
    ) -> Outcome<Self> {
        let mut best = measure()?;
        for _ in 1..MEASUREMENTS_MAX {
            if best.warnings().is_empty() {
                break;
            }
            let next = measure()?;
            let kept = best.fsyncs.iter_mut().chain(&mut best.round_trips);
            for (kept, new) in kept.zip(next.fsyncs.into_iter().chain(next.round_trips)) {
                if new.p50_us < kept.p50_us {
                    *kept = new;
                }
            }
        }
        Ok(best)
    }

    fn link_name(&self, link: usize) -> String {
        let (from, to) = HOST_PAIRS[link];
        format!("{} and {}", self.host_names[from], self.host_names[to])
    }

    /// Returns a sentence for each slow disk, and one for the slow links.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut findings = Vec::new();
        let (fastest, slow) = outliers(self.fsyncs);
        for host in slow {
            findings.push(format!(
                "The disk of {} is slow: an fsync takes {}, against {} on the fastest host.",
                self.host_names[host],
                format_us(self.fsyncs[host].p50_us),
                format_us(fastest)
            ));
        }
        let (fastest, slow) = outliers(self.round_trips);
        let median = |link: usize| format_us(self.round_trips[link].p50_us);
        match slow[..] {
            [link] => findings.push(format!(
                "The link between {} is slow: a round trip takes {}, against {} on the best one.",
                self.link_name(link),
                median(link),
                format_us(fastest)
            )),
            [one, other] => {
                let fast_link = 3 - one - other;
                findings.push(format!(
                    "The network of {} is slow: its round trips take {} and {}, against {} between \
                     the other hosts.",
                    self.host_names[2 - fast_link],
                    median(one),
                    median(other),
                    format_us(fastest)
                ));
            }
            _ => {}
        }
        findings
    }

    pub(super) fn table(&self) -> Table {
        let row = |what: &str, place: String, timing: Timing| {
            let p99 = timing.p99_us.map_or_else(|| "-".to_owned(), format_us);
            vec![what.to_owned(), place, format_us(timing.p50_us), p99]
        };
        let mut table = with_headings(&["measurement", "where", "p50", "p99"]);
        for (name, timing) in self.host_names.iter().zip(self.fsyncs) {
            table.push(row("write and fsync of 4 KiB", name.clone(), timing));
        }
        for (link, timing) in self.round_trips.into_iter().enumerate() {
            table.push(row("round trip", self.link_name(link), timing));
        }
        let client = format!("the load generator and {}", self.host_names[0]);
        table.push(row("round trip", client, self.client_round_trip));
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn survey(fsyncs: [u32; 3], links: [u32; 3]) -> HostTimings {
        let timing = |micros: u32| Timing {
            p50_us: micros.into(),
            p99_us: None,
        };
        HostTimings {
            host_names: ["a", "b", "c"].map(str::to_owned),
            fsyncs: fsyncs.map(timing),
            round_trips: links.map(timing),
            client_round_trip: timing(50),
        }
    }

    fn warnings(fsyncs: [u32; 3], links: [u32; 3]) -> String {
        let survey = HostTimings::measure_with_retries(|| Ok(survey(fsyncs, links)));
        survey.unwrap().warnings().concat()
    }

    #[test]
    fn a_disk_that_stalls_in_only_one_measurement_is_not_reported_as_slow() {
        let mut fsyncs = [[400, 60_000, 400], [9000, 400, 400]].into_iter();
        let survey =
            HostTimings::measure_with_retries(|| Ok(survey(fsyncs.next().unwrap(), [90; 3])));
        assert!(survey.unwrap().warnings().is_empty());
    }

    #[test]
    fn small_latency_differences_between_hosts_cause_no_warning() {
        assert_eq!(warnings([1000, 1900, 1200], [20, 90, 200]), "");
    }

    #[test]
    fn a_slow_disk_is_named_with_its_time() {
        assert_eq!(
            warnings([400, 330_825, 500], [90; 3]),
            "The disk of b is slow: an fsync takes 331 ms, against 400 us on the fastest host."
        );
    }

    #[test]
    fn two_slow_links_point_to_the_host_that_they_share() {
        for (links, expected) in [
            ([900, 900, 90], "The network of a "),
            ([900, 90, 900], "The network of b "),
            ([90, 900, 900], "The network of c "),
            ([90, 900, 90], "The link between a and c "),
        ] {
            assert!(warnings([400; 3], links).starts_with(expected), "{links:?}");
        }
    }
}
