//! Per-RPC call counts and latency histograms, under etcd's metric names.

use super::table::ROUTES;
use crate::api::error::{CANCELED, CODE_NAMES, Result};
use quorate_engine::exposition::{Exposition, Kind};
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

/// Writes the per-RPC metrics. An RPC's error counters and histogram appear only after its first
/// call.
pub fn write_metrics(text: &mut Exposition) {
    const STARTED: &str = "grpc_server_started_total";
    const HANDLED: &str = "grpc_server_handled_total";
    const TIME: &str = "grpc_server_handling_seconds";
    let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
    let rpcs = Vec::from_iter(ROUTES.iter().zip(&*COUNTS).map(|(route, counts)| {
        let (service, method) = route.method[1..].split_once('/').expect("it has both");
        let labels = [
            ("grpc_method", method),
            ("grpc_service", service),
            ("grpc_type", route.function.kind),
        ];
        (labels, counts, get(&counts.started))
    }));
    text.family(STARTED, Kind::Counter, "");
    for (labels, _, calls) in &rpcs {
        text.sample(STARTED, labels, calls);
    }
    text.family(HANDLED, Kind::Counter, "");
    for &([method, service, kind], counts, calls) in &rpcs {
        let codes = CODE_NAMES.iter().zip(&counts.by_code);
        for (code, count) in codes.take(if calls > 0 { CODE_NAMES.len() } else { 1 }) {
            let labels = [("grpc_code", *code), method, service, kind];
            text.sample(HANDLED, &labels, get(count));
        }
    }
    text.family(TIME, Kind::Histogram, "");
    for (labels, counts, _) in rpcs.iter().filter(|(_, _, calls)| *calls > 0) {
        let mut total = 0;
        let cumulative = counts.latency_buckets.each_ref().map(|count| {
            total += get(count);
            total
        });
        let bounds = BOUNDS_US.iter().map(|us| seconds(*us).to_string());
        let sum = seconds(get(&counts.total_us));
        text.buckets(TIME, labels, bounds.zip(cumulative), sum, total);
    }
}

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}
