//! Per-RPC call counts and latency histograms, under etcd's metric names.

use super::table::ROUTES;
use crate::api::error::{CANCELED, CODE_NAMES, Result};
use std::fmt::Write;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The upper bounds of the latency histogram's buckets, in microseconds.
const BOUNDS_US: [u64; 14] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

#[derive(Default)]
struct Counts {
    started: AtomicU64,
    by_code: [AtomicU64; CODE_NAMES.len()],
    /// The number of calls in each latency bucket. The last bucket counts calls above all bounds.
    latency_buckets: [AtomicU64; BOUNDS_US.len() + 1],
    total_us: AtomicU64,
}

static COUNTS: LazyLock<Vec<Counts>> =
    LazyLock::new(|| ROUTES.iter().map(|_| Counts::default()).collect());

/// A guard that records a call's latency and status code on drop. A call without a result is
/// counted as cancelled.
pub struct CallMetrics {
    counts: &'static Counts,
    began: Instant,
    code: u8,
}

impl CallMetrics {
    pub fn begin(route: usize) -> Self {
        let counts = &COUNTS[route];
        counts.started.fetch_add(1, Ordering::Relaxed);
        Self {
            counts,
            began: Instant::now(),
            code: CANCELED,
        }
    }

    pub fn end(mut self, result: &Result<()>) {
        self.code = result.as_ref().map_or_else(|error| error.code, |()| 0);
    }
}

impl Drop for CallMetrics {
    fn drop(&mut self) {
        let counts = self.counts;
        let us = self.began.elapsed().as_micros() as u64;
        let bucket = BOUNDS_US.partition_point(|bound| *bound < us);
        counts.by_code[usize::from(self.code)].fetch_add(1, Ordering::Relaxed);
        counts.latency_buckets[bucket].fetch_add(1, Ordering::Relaxed);
        counts.total_us.fetch_add(us, Ordering::Relaxed);
    }
}

/// Returns the per-RPC metrics in Prometheus text format. An RPC's error counters and histogram
/// appear only after its first call.
pub fn metrics() -> String {
    let mut started = "# TYPE grpc_server_started_total counter\n".to_owned();
    let mut handled = "# TYPE grpc_server_handled_total counter\n".to_owned();
    let mut times = "# TYPE grpc_server_handling_seconds histogram\n".to_owned();
    let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
    for (route, counts) in ROUTES.iter().zip(&*COUNTS) {
        let (service, method) = route.method[1..].split_once('/').expect("it has both");
        let kind = route.function.kind;
        let labels =
            format!(r#"grpc_method="{method}",grpc_service="{service}",grpc_type="{kind}""#);
        let calls = get(&counts.started);
        let _ = writeln!(started, "grpc_server_started_total{{{labels}}} {calls}");
        let codes = CODE_NAMES.iter().zip(&counts.by_code);
        for (code, count) in codes.take(if calls > 0 { CODE_NAMES.len() } else { 1 }) {
            let name = "grpc_server_handled_total";
            let count = get(count);
            let _ = writeln!(handled, r#"{name}{{grpc_code="{code}",{labels}}} {count}"#);
        }
        if calls > 0 {
            let name = "grpc_server_handling_seconds";
            let mut below = 0;
            let bounds = BOUNDS_US.iter().map(|us| seconds(*us).to_string());
            for (bound, count) in bounds
                .chain(["+Inf".to_owned()])
                .zip(&counts.latency_buckets)
            {
                below += get(count);
                let _ = writeln!(times, r#"{name}_bucket{{{labels},le="{bound}"}} {below}"#);
            }
            let sum = seconds(get(&counts.total_us));
            let _ = writeln!(times, "{name}_sum{{{labels}}} {sum}");
            let _ = writeln!(times, "{name}_count{{{labels}}} {below}");
        }
    }
    started + &handled + &times
}

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}
