//! How far long work is, on standard error.

use std::io::{self, IsTerminal, Write};
use std::time::Instant;

/// Says how far work is, in a line per second at most.
pub struct Meter {
    /// What is done with the bytes.
    done: &'static str,
    is_shown: bool,
    started: Instant,
    told: Instant,
}

#[allow(clippy::disallowed_methods)] // a person watches, and no loop runs it
impl Meter {
    /// For a terminal, or `always`.
    pub fn new(done: &'static str, always: bool) -> Self {
        let started = Instant::now();
        Self {
            done,
            is_shown: always || io::stderr().is_terminal(),
            started,
            told: started,
        }
    }

    /// Prints a line if one is due: at the end, and a second after the last.
    pub fn tell(&mut self, bytes: u64, bytes_total: u64) {
        let now = Instant::now();
        let is_due = (now - self.told).as_secs() >= 1 || bytes >= bytes_total;
        if !self.is_shown || !is_due {
            return;
        }
        self.told = now;
        let line = progress_line(self.done, bytes, bytes_total, self.elapsed_ms());
        // Nobody may read it.
        let _ = writeln!(io::stderr(), "{line}");
    }

    /// Since the work began.
    pub fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Bytes, share, speed, and the time that is left at that speed.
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
    fn progress_has_share_speed_and_the_time_that_is_left() {
        let line = progress_line("checked", 256 << 20, 1 << 30, 500);
        assert_eq!(line, "checked 256 of 1024 MiB (25 %), 512 MiB/s, 2 s left");
        let line = progress_line("checked", 0, 0, 0);
        assert_eq!(line, "checked 0 of 0 MiB (100 %), 0 MiB/s, 0 s left");
    }
}
