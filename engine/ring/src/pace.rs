//! Rate-limits the snapshot thread with a [`Pacer`].

use quorate_raft::Pacer;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Snapshot bytes allowed per appended byte. Compaction passes over the state once and the log
/// twice, and must outpace the log's growth.
const BYTES_PER_APPENDED_BYTE: u64 = 6;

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
    appended: Appended,
    seen: u64,
    begun: Instant,
    pacer: Pacer,
}

#[allow(clippy::disallowed_methods)] // runs on a dedicated thread
impl SnapshotPace {
    /// Creates a limiter that allows full speed until something is appended.
    #[must_use]
    pub fn new(appended: Appended) -> Self {
        Self {
            seen: appended.get(),
            appended,
            begun: Instant::now(),
            pacer: Pacer::new(Pacer::BYTES_PER_S, BYTES_PER_APPENDED_BYTE),
        }
    }

    /// Accounts for `bytes` of I/O and sleeps until the rate limit allows more.
    pub fn pass(&mut self, bytes: u64) {
        let mut unspent = bytes;
        loop {
            let now = quorate_raft::Instant(self.begun.elapsed().as_nanos() as u64);
            let appended = self.appended.get();
            if appended > self.seen {
                self.pacer.on_append(now, appended - self.seen);
                self.seen = appended;
            }
            self.pacer.on_step(now);
            self.pacer.spend(std::mem::take(&mut unspent));
            if self.pacer.due() <= now {
                return;
            }
            std::thread::sleep(self.pacer.due().since(now));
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
