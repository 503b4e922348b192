//! Rate limiting for log lines, some of which untrusted peers can trigger at will.

use quorate_types::Instant;

/// A fixed-window rate limiter for log lines that also counts the suppressed lines.
#[derive(Clone, Copy, Debug)]
pub struct Throttle {
    interval_ms: u64,
    lines_per_window_max: u32,
    window_start: Option<Instant>,
    admitted_lines: u32,
    suppressed_lines: u64,
}

impl Throttle {
    /// Creates a limiter that allows `lines_per_window_max` lines per `interval_ms`.
    #[must_use]
    pub const fn new(lines_per_window_max: u32, interval_ms: u64) -> Self {
        Self {
            interval_ms,
            lines_per_window_max,
            window_start: None,
            admitted_lines: 0,
            suppressed_lines: 0,
        }
    }

    /// Returns `None` if the line must be suppressed. Otherwise returns the number of lines
    /// suppressed since the last admitted one.
    pub fn admit(&mut self, now: Instant) -> Option<u64> {
        if self
            .window_start
            .is_none_or(|window_start| now.ms_since(window_start) >= self.interval_ms)
        {
            self.window_start = Some(now);
            self.admitted_lines = 0;
        }
        if self.admitted_lines < self.lines_per_window_max {
            self.admitted_lines += 1;
            return Some(std::mem::take(&mut self.suppressed_lines));
        }
        self.suppressed_lines += 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttle_passes_some_events_and_counts_the_suppressed_ones() {
        let mut throttle = Throttle::new(2, 1000);
        let at = |ms| Instant(0).plus_ms(ms);
        let admitted: Vec<_> = (0..5).map(|ms| throttle.admit(at(ms))).collect();
        assert_eq!(admitted, [Some(0), Some(0), None, None, None]);
        assert_eq!(throttle.admit(at(1000)), Some(3));
        assert_eq!(throttle.admit(at(1001)), Some(0));
        assert_eq!(throttle.admit(at(1002)), None);
    }
}
