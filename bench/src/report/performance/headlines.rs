//! The headlines of the performance report, as ratios of figures from one run.

use super::{BASELINE_PULL, Figures, Part};
use crate::latency::median;
use crate::report::summary::Headline;
use serde_json::Value;

/// The ratios that the parts give.
pub(super) fn all(figures: &Figures) -> Vec<Headline> {
    let over_floor = |floor: &'static str, key: &str| {
        let rows = figures.of(Part::Floor).iter();
        let of = |what| rows.clone().filter(move |row| row["what"] == what);
        let pairs = of(floor).zip(of("commit"));
        let ratios =
            pairs.filter_map(|(floor, commit)| Some(number(&commit[key])? / number(&floor[key])?));
        median(ratios.collect())
    };
    let ratio = |own: &str, other: &str, in_flight: f64, key: &str| {
        let rows = figures.of(Part::Compare);
        let figure = |name| number(&closed(rows, name, in_flight)?[key]);
        Some(figure(own)? / figure(other)?)
    };
    let disturbed = |by: &str| {
        let mut rows = figures.of(Part::Disturbed).iter();
        number(&rows.find(|row| row["by"] == by)?["p99_ratio"])
    };
    // The last row that has these values.
    let cell = |part, text: (&str, &str), size: (&str, f64), key: &str| {
        let mut rows = figures.of(part).iter();
        number(&rows.rfind(|row| row[text.0] == text.1 && row[size.0] == size.1)?[key])
    };
    let pipelined = |key| {
        cell(
            Part::Pipeline,
            ("setting", BASELINE_PULL),
            ("delay_ms", 0.5),
            key,
        )
        .map(f64::recip)
    };
    let count = |role: &str, key: &str| {
        let mut rows = figures.of(Part::Costs).iter();
        number(&rows.find(|row| row["role"] == role)?[key])
    };
    let read = |ms: u64, key: &str| {
        let mut rows = figures.of(Part::Reading).iter();
        number(&rows.find(|row| row["round_trip_ms"] == ms)?[key])
    };

    let mut headlines = Vec::new();
    let mut line = |subject: &str, figures: &[(&'static str, Option<f64>)]| {
        headlines.extend(figures.iter().map(|&(figure, value)| Headline {
            subject: subject.to_owned(),
            figure,
            value,
        }));
    };
    let asleep = over_floor("floor that sleeps", "p50_us");
    line(
        "Latency of one client relative to the floor",
        &[
            ("p50", over_floor("floor", "p50_us")),
            ("p99", over_floor("floor", "p99_us")),
            ("p50 to a floor that sleeps", asleep),
        ],
    );
    line(
        "System calls for a commit",
        &[
            ("leader", count("leader", "calls")),
            ("follower", count("follower", "calls")),
        ],
    );
    let kafka = ratio(
        "quorate, librdkafka",
        "kafka (flushed), librdkafka",
        1.0,
        "p50_us",
    );
    line(
        "p50 of one client relative to other systems",
        &[
            ("etcd", ratio("quorate", "etcd", 1.0, "p50_us")),
            ("Kafka with fsync", kafka),
        ],
    );
    let rate = |other, in_flight| ratio("quorate", other, in_flight, "commits_per_s");
    line(
        "Commits/s relative to other systems",
        &[
            ("etcd with 256 in flight", rate("etcd", 256.0)),
            ("an echo server with 1,024", rate("echo", 1024.0)),
        ],
    );
    line(
        "p99 during other work, relative to a quiet quorum",
        &[
            ("segment roll", disturbed("roll")),
            ("consumer at 50 MB/s", disturbed("reader")),
            ("follower that catches up", disturbed("catch-up")),
        ],
    );
    let distances = [("nearby", 0), ("50 ms away", 50)];
    line(
        "Speed of a consumer on a cold log, relative to the disk",
        &distances.map(|(name, ms)| (name, read(ms, "speed_ratio"))),
    );
    line(
        "p99 beside that consumer, relative to a quiet quorum",
        &distances.map(|(name, ms)| (name, read(ms, "p99_ratio"))),
    );
    line(
        "Pipelined Fetch relative to the baseline pull, 0.5 ms one way, half of the highest rate",
        &[
            ("p50", pipelined("p50_ratio")),
            ("p99", pipelined("p99_ratio")),
        ],
    );
    headlines
}

/// The figures of a system with 256-byte records in a closed loop.
fn closed<'a>(rows: &'a [Value], name: &str, in_flight: f64) -> Option<&'a Value> {
    rows.iter().find(|row| {
        row["name"] == name
            && row["loop"] == "closed"
            && row["load"] == in_flight
            && row["record_size"] == 256
    })
}

fn number(value: &Value) -> Option<f64> {
    value.as_f64().filter(|value| value.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn headlines_are_ratios_of_the_figures_of_the_parts() {
        let round = |floor, commit| {
            [
                json!({"what": "floor", "p50_us": floor}),
                json!({"what": "commit", "p50_us": commit}),
            ]
        };
        let row = |name, in_flight, rate| {
            json!({"name": name, "loop": "closed", "load": in_flight, "record_size": 256,
                   "commits_per_s": rate})
        };
        let figures = Figures(vec![
            (
                Part::Floor,
                [round(100, 110), round(100, 130), round(200, 280)].concat(),
            ),
            (
                Part::Compare,
                vec![row("quorate", 256.0, 900.0), row("etcd", 256.0, 100.0)],
            ),
        ]);
        let headlines = all(&figures);
        assert_eq!(headlines[0].value, Some(1.3));
        let mut subjects = headlines.iter();
        let rate = subjects.find(|one| one.subject.starts_with("Commits/s relative to other"));
        assert_eq!(rate.unwrap().value, Some(9.0));
        assert_eq!(headlines[3].value, None);
    }
}
