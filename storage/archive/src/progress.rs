//! Progress reports on standard error for long-running operations.

use std::io::{self, IsTerminal, Write};
use std::time::Instant;

/// A progress reporter that prints at most one line per second, plus one on completion.
pub struct Meter {
    /// The verb that starts each line, such as "checked".
    action_label: &'static str,
    is_enabled: bool,
    started_at: Instant,
    last_printed_at: Instant,
}

#[allow(clippy::disallowed_methods)] // reports real time, outside the event loops
impl Meter {
    /// Creates a reporter whose lines start with `done`. It prints only if standard error is a
    /// terminal or `always` is set.
    pub fn new(done: &'static str, always: bool) -> Self {
        let started_at = Instant::now();
        Self {
            action_label: done,
            is_enabled: always || io::stderr().is_terminal(),
            started_at,
            last_printed_at: started_at,
        }
    }

    /// Prints the progress if the work is complete or a second has passed since the last line.
    pub fn tell(&mut self, bytes: u64, bytes_total: u64) {
        self.print_if_due(bytes >= bytes_total, |meter| {
            progress_line(meter.action_label, bytes, bytes_total, meter.elapsed_ms())
        });
    }

    /// Works like [`Self::tell`] for a scan whose size is known only in offsets. A scan that takes
    /// less than a second prints nothing.
    pub fn tell_offsets(&mut self, offsets: u64, total: u64) {
        let percent = (u128::from(offsets) * 100).checked_div(total.into());
        self.print_if_due(false, |meter| {
            let (done, percent) = (meter.action_label, percent.unwrap_or(100));
            format!("{done} {offsets} of {total} offsets ({percent} %)")
        });
    }

    fn print_if_due(&mut self, is_complete: bool, line: impl FnOnce(&Self) -> String) {
        let now = Instant::now();
        if self.is_enabled && (is_complete || (now - self.last_printed_at).as_secs() >= 1) {
            self.last_printed_at = now;
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "{}", line(self));
        }
    }

    /// Returns the time since the reporter was created.
    pub fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Formats the bytes processed, the percentage, the speed and the estimated remaining time.
fn progress_line(done: &str, bytes: u64, bytes_total: u64, elapsed_ms: u64) -> String {
    const MIB: u64 = 1024 * 1024;
    let percent = (bytes * 100).checked_div(bytes_total).unwrap_or(100);
    let speed = bytes * 1000 / elapsed_ms.max(1);
    let left_s = bytes_total.saturating_sub(bytes).div_ceil(speed.max(1));
    format!(
        "{done} {} of {} MiB ({percent} %), {} MiB/s, {left_s} s left",
        bytes / MIB,
        bytes_total / MIB,
        speed / MIB
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_shows_percentage_speed_and_remaining_time() {
        let line = progress_line("checked", 256 << 20, 1 << 30, 500);
        assert_eq!(line, "checked 256 of 1024 MiB (25 %), 512 MiB/s, 2 s left");
        let line = progress_line("checked", 0, 0, 0);
        assert_eq!(line, "checked 0 of 0 MiB (100 %), 0 MiB/s, 0 s left");
    }
}
