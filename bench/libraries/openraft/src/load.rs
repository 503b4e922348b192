//! Keeps operations in flight and measures their latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tokio::time::{Duration, Instant};

use crate::Error;

/// A histogram of latencies in nanoseconds. It has 128 buckets per power of two, so its error is
/// below 1%.
struct Histogram([AtomicU64; 58 * 128]);

impl Histogram {
    fn record(&self, latency: Duration) {
        let nanos = latency.as_nanos() as u64;
        let shift = (nanos | 128).ilog2() as usize - 7;
        self.0[shift * 128 + (nanos >> shift) as usize].fetch_add(1, Relaxed);
    }

    fn count(&self) -> u64 {
        self.0.iter().map(|bucket| bucket.load(Relaxed)).sum()
    }

    /// Returns the latency at `percentile` in microseconds, using the midpoint of its bucket.
    fn micros(&self, percentile: u64) -> f64 {
        let rank = (self.count() * percentile).div_ceil(100);
        let mut seen = 0;
        for (i, bucket) in self.0.iter().enumerate() {
            seen += bucket.load(Relaxed);
            if seen >= rank {
                let shift = (i / 128).saturating_sub(1);
                return ((i - shift * 128) as f64 + 0.5) * (1u64 << shift) as f64 / 1000.0;
            }
        }
        0.0
    }
}

/// Repeats an operation in `in_flight` tasks and returns the figures as JSON.
pub async fn measure<F: Future<Output = bool> + Send>(
    in_flight: usize,
    millis: u64,
    operation: impl Fn() -> F + Clone + Send + 'static,
) -> Result<String, Error> {
    let latencies = Arc::new(Histogram(std::array::from_fn(|_| AtomicU64::new(0))));
    let start = Instant::now();
    let end = start + Duration::from_millis(millis);
    let mut clients = Vec::new();
    for _ in 0..in_flight {
        let (latencies, operation) = (latencies.clone(), operation.clone());
        clients.push(tokio::spawn(async move {
            let (mut errors, mut sent) = (0u64, Instant::now());
            while sent < end {
                if operation().await {
                    let now = Instant::now();
                    latencies.record(now - sent);
                    sent = now;
                } else {
                    errors += 1;
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    sent = Instant::now();
                }
            }
            errors
        }));
    }
    let mut errors = 0;
    for client in clients {
        errors += client.await?;
    }
    let seconds = start.elapsed().as_secs_f64();
    Ok(format!(
        r#"{{"count":{},"errors":{errors},"seconds":{seconds:.6},"p50_us":{:.1},"p99_us":{:.1}}}"#,
        latencies.count(),
        latencies.micros(50),
        latencies.micros(99),
    ))
}
