//! Rate-limits the snapshot thread with a [`Pacer`].

use quorate_types::Pacer;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Snapshot bytes allowed per appended byte. Compaction passes over the state once and the log
/// twice, and must outpace the log's growth.
const IO_BYTES_PER_APPENDED_BYTE: u64 = 6;

/// A shared counter of the bytes appended since the node started.
#[derive(Clone, Debug, Default)]
pub struct Appended(Arc<AtomicU64>);

impl Appended {
    /// Adds `bytes` to the counter.
    pub fn add(&self, bytes: usize) {
        self.0.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A rate limiter for creating one snapshot.
pub struct SnapshotPace {
    appended_bytes: Appended,
    last_seen_appended_bytes: u64,
    started_at: Instant,
    pacer: Pacer,
}

#[allow(clippy::disallowed_methods)] // runs on a dedicated thread
impl SnapshotPace {
    /// Creates a limiter that allows full speed until something is appended.
    #[must_use]
    pub fn new(appended_bytes: Appended) -> Self {
        Self {
            last_seen_appended_bytes: appended_bytes.get(),
            appended_bytes,
            started_at: Instant::now(),
            pacer: Pacer::new(Pacer::DEFAULT_BYTES_PER_S, IO_BYTES_PER_APPENDED_BYTE),
        }
    }

    /// Accounts for `bytes` of I/O and sleeps until the rate limit allows more.
    pub fn pass(&mut self, bytes: u64) {
        let mut unspent = bytes;
        loop {
            let now = quorate_types::Instant(self.started_at.elapsed().as_nanos() as u64);
            let appended = self.appended_bytes.get();
            if appended > self.last_seen_appended_bytes {
                self.pacer
                    .on_append(now, appended - self.last_seen_appended_bytes);
                self.last_seen_appended_bytes = appended;
            }
            self.pacer.refill_budget(now);
            self.pacer.spend(std::mem::take(&mut unspent));
            if self.pacer.next_step_at() <= now {
                return;
            }
            std::thread::sleep(self.pacer.next_step_at().since(now));
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)]
pub(crate) mod tests {
    use super::*;
    use std::time::Duration;

    fn background_work_is_paced_only_during_appends() {
        let appended = Appended::default();
        let mut pace = SnapshotPace::new(appended.clone());
        let begun = Instant::now();
        pace.pass(1 << 40);
        assert!(
            begun.elapsed() < Duration::from_secs(5),
            "nobody else writes"
        );
        appended.add(1);
        pace.pass(1 << 20);

        assert!(
            begun.elapsed() >= Duration::from_millis(15),
            "1 MiB of 32 a second"
        );
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            background_work_is_paced_only_during_appends,
        ]
    }
}
