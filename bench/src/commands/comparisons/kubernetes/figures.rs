//! The figures of a run, or of one step of the search for the largest cluster.

use serde::{Deserialize, Serialize};

/// The p99 write latency below which a cluster size counts as supported.
pub(crate) const P99_GOAL_MS: f64 = 100.0;

/// The p99 scheduling delay at which the load generator counts as falling behind.
pub(crate) const GENERATOR_LAG_MS_MAX: f64 = 20.0;

pub(crate) const DISK_RATIO_LABEL: &str = "disk bytes for each written byte";

/// The results of one run. A field is `None` if the run ended before it was measured.
///
/// Write, read and watch latencies cover the time before the leader is killed. Fields with `all` in
/// their name also cover the time after it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunResult {
    pub(crate) system: String,
    pub(crate) nodes: u32,
    /// The total size of the keys and values stored before the run.
    pub(crate) live_mb: Option<f64>,
    pub(crate) load_s: Option<f64>,
    /// The number of acknowledged writes, including the warm-up.
    pub(crate) writes: u64,
    pub(crate) writes_per_s: Option<f64>,
    pub(crate) write_p50_ms: Option<f64>,
    pub(crate) write_p99_ms: Option<f64>,
    pub(crate) write_max_ms: Option<f64>,
    pub(crate) write_p99_all_ms: Option<f64>,
    pub(crate) write_max_all_ms: Option<f64>,
    pub(crate) read_p99_ms: Option<f64>,
    pub(crate) watch_p50_ms: Option<f64>,
    pub(crate) watch_p99_ms: Option<f64>,
    pub(crate) watch_max_ms: Option<f64>,
    pub(crate) watch_p99_all_ms: Option<f64>,
    pub(crate) watch_max_all_ms: Option<f64>,
    pub(crate) pause_ms: Option<f64>,
    pub(crate) pause_all_ms: Option<f64>,
    /// The number of failed attempts, including those that were retried successfully.
    pub(crate) errors: u64,
    /// The number of calls that never succeeded.
    pub(crate) abandoned: u64,
    /// The number of watch events that matched an acknowledged write, summed over all watches.
    pub(crate) events: u64,
    pub(crate) resumed_watches: u64,
    pub(crate) compacts: u32,
    pub(crate) listed_keys: Option<u64>,
    pub(crate) list_s: Option<f64>,
    pub(crate) backup_mb: Option<f64>,
    pub(crate) backup_s: Option<f64>,
    pub(crate) replace_s: Option<f64>,
    /// The peak resident memory of any member. `anonymous_mib` excludes file-backed pages.
    pub(crate) memory_mib: Option<f64>,
    pub(crate) anonymous_mib: Option<f64>,
    /// The write amplification: bytes written to a member's disk per byte of keys and values.
    pub(crate) disk_ratio: Option<f64>,
    /// The p99 delay between the scheduled and the actual start of a call.
    pub(crate) late_p99_ms: Option<f64>,
    pub(crate) generator_cpu_percent: Option<f64>,
    /// The duration of the load, including the warm-up.
    pub(crate) seconds: Option<f64>,
    /// The number of whole snapshot cycles that `disk_ratio` covers, with `--hold-seconds`.
    pub(crate) snapshot_cycles: Option<usize>,
    pub(crate) failure: Option<String>,
}

/// Formats a number with one decimal place if it is below 100, and with none otherwise. `None`
/// becomes "-".
pub(crate) fn format_figure(figure: Option<f64>) -> String {
    match figure {
        None => "-".to_owned(),
        Some(figure) if figure < 100.0 => format!("{figure:.1}"),
        Some(figure) => format!("{figure:.0}"),
    }
}

impl RunResult {
    pub(crate) fn meets_goal(&self) -> bool {
        let is_fast = self.write_p99_ms.is_some_and(|p99| p99 < P99_GOAL_MS);
        is_fast && self.abandoned == 0 && self.failure.is_none()
    }

    pub(crate) fn is_generator_late(&self) -> bool {
        self.late_p99_ms
            .is_some_and(|p99| p99 >= GENERATOR_LAG_MS_MAX)
    }

    /// Returns the results as pairs of a label and a formatted value.
    pub(crate) fn labelled_values(&self) -> Vec<(&'static str, String)> {
        let all = |figures: &[Option<f64>]| {
            if figures.iter().all(Option::is_none) {
                format_figure(None)
            } else {
                Vec::from_iter(figures.iter().copied().map(format_figure)).join(" / ")
            }
        };
        let counts = |one: u64, other: u64| match self.writes {
            0 => format_figure(None),
            _ => format!("{one} / {other}"),
        };
        vec![
            (
                "live objects: MB / s to load",
                all(&[self.live_mb, self.load_s]),
            ),
            ("writes a second", format_figure(self.writes_per_s)),
            (
                "writes: p50 / p99 / max ms",
                all(&[self.write_p50_ms, self.write_p99_ms, self.write_max_ms]),
            ),
            (
                "writes, with faults: p99 / max ms",
                all(&[self.write_p99_all_ms, self.write_max_all_ms]),
            ),
            ("reads: p99 ms", format_figure(self.read_p99_ms)),
            (
                "watch delay: p50 / p99 / max ms",
                all(&[self.watch_p50_ms, self.watch_p99_ms, self.watch_max_ms]),
            ),
            (
                "watch delay, with faults: p99 / max ms",
                all(&[self.watch_p99_all_ms, self.watch_max_all_ms]),
            ),
            ("longest pause: ms", format_figure(self.pause_ms)),
            (
                "longest pause, with faults: ms",
                format_figure(self.pause_all_ms),
            ),
            (
                "failed attempts / abandoned calls",
                counts(self.errors, self.abandoned),
            ),
            (
                "checked events / resumed watches",
                counts(self.events, self.resumed_watches),
            ),
            ("full list: s", format_figure(self.list_s)),
            ("backup: s / MB", all(&[self.backup_s, self.backup_mb])),
            ("replacing a member: s", format_figure(self.replace_s)),
            (
                "peak memory of a member / without files: MiB",
                all(&[self.memory_mib, self.anonymous_mib]),
            ),
            (DISK_RATIO_LABEL, format_figure(self.disk_ratio)),
            (
                "generator: p99 ms late / % of a CPU",
                all(&[self.late_p99_ms, self.generator_cpu_percent]),
            ),
        ]
    }

    pub(crate) fn to_text(&self) -> String {
        let mut text = format!("{}, {} nodes:", self.system, self.nodes);
        for (name, figure) in self.labelled_values() {
            if figure != format_figure(None) {
                text += &format!("\n  {name:46}{figure}");
            }
        }
        if self.is_generator_late() {
            text += "\n  The generator did not keep its schedule, and the times include its \
                     delay. Give it a CPU of its own, or lower --nodes.";
        }
        text
    }
}
