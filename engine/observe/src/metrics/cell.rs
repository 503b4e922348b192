//! Counters and gauges that one thread writes and any thread reads.
//!
//! Each cell has exactly one writer, so an update is a relaxed load and a relaxed store, without a
//! locked instruction. A second writer would only cause lost counts. A reader may see two cells
//! from different loop iterations, which is acceptable for monitoring.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// A single-writer counter that starts at 0.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds `count` to the counter.
    pub fn add(&self, count: u64) {
        let sum = self.get().wrapping_add(count);
        self.0.store(sum, Ordering::Relaxed);
    }

    /// Sets the counter to a total that is maintained elsewhere.
    pub fn set(&self, total: u64) {
        self.0.store(total, Ordering::Relaxed);
    }

    /// Sets the counter to `value` if that is greater than the current value.
    pub fn raise(&self, value: u64) {
        if value > self.get() {
            self.set(value);
        }
    }

    /// Returns the current value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A single-writer value that can go up and down.
#[derive(Debug, Default)]
pub struct Gauge(AtomicI64);

impl Gauge {
    /// Sets the gauge to `value`.
    pub fn set(&self, value: i64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Sets the gauge to a length or size, saturating at `i64::MAX`.
    pub fn set_size(&self, size: usize) {
        self.set(i64::try_from(size).unwrap_or(i64::MAX));
    }

    /// Returns the current value.
    #[must_use]
    pub fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_cells_return_the_stored_values() {
        let counter = Counter::default();
        counter.add(2);
        counter.add(3);
        assert_eq!(counter.get(), 5);
        counter.raise(4);
        assert_eq!(counter.get(), 5);
        counter.raise(9);
        assert_eq!(counter.get(), 9);
        let gauge = Gauge::default();
        gauge.set(-1);
        assert_eq!(gauge.get(), -1);
        gauge.set_size(usize::MAX);
        assert_eq!(gauge.get(), i64::MAX);
    }
}
