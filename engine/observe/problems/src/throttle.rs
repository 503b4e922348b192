//! Bounds how often a line may come into the log: untrusted peers cause some as often as they like.

use quorate_raft::Instant;

/// Lets so many lines of one kind through in an interval, and counts the others.
#[derive(Clone, Copy, Debug)]
pub struct Throttle {
    interval_ms: u64,
    lines_max: u32,
    begun: Option<Instant>,
    told: u32,
    untold: u64,
}

impl Throttle {
    /// At most `lines_max` lines in `interval_ms`.
    #[must_use]
    pub const fn new(lines_max: u32, interval_ms: u64) -> Self {
        Self {
            interval_ms,
            lines_max,
            begun: None,
            told: 0,
            untold: 0,
        }
    }

    /// Whether a line may be written now, and how many were not since the last one.
    pub fn admit(&mut self, now: Instant) -> Option<u64> {
        if self
            .begun
            .is_none_or(|begun| now.ms_since(begun) >= self.interval_ms)
        {
            self.begun = Some(now);
            self.told = 0;
        }
        if self.told < self.lines_max {
            self.told += 1;
            return Some(std::mem::take(&mut self.untold));
        }
        self.untold += 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttle_lets_some_through_and_counts_the_rest() {
        let mut throttle = Throttle::new(2, 1000);
        let at = |ms| Instant(0).plus_ms(ms);
        let admitted: Vec<_> = (0..5).map(|ms| throttle.admit(at(ms))).collect();
        assert_eq!(admitted, [Some(0), Some(0), None, None, None]);
        assert_eq!(throttle.admit(at(1000)), Some(3));
        assert_eq!(throttle.admit(at(1001)), Some(0));
        assert_eq!(throttle.admit(at(1002)), None);
    }
}
