//! The way in which the latency report prints a duration.

pub(super) fn format_millis(us: u64) -> String {
    format!("{}.{:02} ms", us / 1000, us % 1000 / 10)
}
