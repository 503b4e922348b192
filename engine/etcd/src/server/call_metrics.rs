//! Per-RPC call counts and latency histograms, under etcd's metric names.

use super::table::ROUTES;
use crate::api::error::{CANCELED, CODE_NAMES, Result};
use quorate_engine::internal::exposition::{Exposition, MetricType};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The upper bounds of the latency histogram's buckets, in microseconds.
const LATENCY_BUCKET_BOUNDS_US: [u64; 14] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

#[derive(Default)]
struct RpcCounters {
    started_calls: AtomicU64,
    calls_by_status_code: [AtomicU64; CODE_NAMES.len()],
    /// The number of calls in each latency bucket. The last bucket counts calls above all bounds.
    latency_buckets: [AtomicU64; LATENCY_BUCKET_BOUNDS_US.len() + 1],
    total_latency_us: AtomicU64,
}

static RPC_COUNTERS: LazyLock<Vec<RpcCounters>> =
    LazyLock::new(|| ROUTES.iter().map(|_| RpcCounters::default()).collect());

/// A guard that records a call's latency and status code on drop. A call without a result is
/// counted as cancelled.
pub struct CallMetrics {
    counters: &'static RpcCounters,
    started_at: Instant,
    status_code: u8,
}

impl CallMetrics {
    pub fn begin(route: usize) -> Self {
        let counters = &RPC_COUNTERS[route];
        counters.started_calls.fetch_add(1, Ordering::Relaxed);
        Self {
            counters,
            started_at: Instant::now(),
            status_code: CANCELED,
        }
    }

    pub fn end(mut self, result: &Result<()>) {
        self.status_code = result.as_ref().map_or_else(|error| error.code, |()| 0);
    }
}

impl Drop for CallMetrics {
    fn drop(&mut self) {
        let counts = self.counters;
        let us = self.started_at.elapsed().as_micros() as u64;
        let bucket = LATENCY_BUCKET_BOUNDS_US.partition_point(|bound| *bound < us);
        counts.calls_by_status_code[usize::from(self.status_code)].fetch_add(1, Ordering::Relaxed);
        counts.latency_buckets[bucket].fetch_add(1, Ordering::Relaxed);
        counts.total_latency_us.fetch_add(us, Ordering::Relaxed);
    }
}

/// Writes the per-RPC metrics. An RPC's error counters and histogram appear only after its first
/// call.
pub fn write_metrics(text: &mut Exposition) {
    const STARTED: &str = "grpc_server_started_total";
    const HANDLED: &str = "grpc_server_handled_total";
    const TIME: &str = "grpc_server_handling_seconds";
    let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
    let rpcs = Vec::from_iter(ROUTES.iter().zip(&*RPC_COUNTERS).map(|(route, counts)| {
        let (service, method) = route.grpc_path[1..].split_once('/').expect("it has both");
        let labels = [
            ("grpc_method", method),
            ("grpc_service", service),
            ("grpc_type", route.handler.grpc_type),
        ];
        (labels, counts, get(&counts.started_calls))
    }));
    text.begin_family(STARTED, MetricType::Counter, "");
    for (labels, _, calls) in &rpcs {
        text.write_sample(STARTED, labels, calls);
    }
    text.begin_family(HANDLED, MetricType::Counter, "");
    for &([method, service, kind], counts, calls) in &rpcs {
        let codes = CODE_NAMES.iter().zip(&counts.calls_by_status_code);
        for (code, count) in codes.take(if calls > 0 { CODE_NAMES.len() } else { 1 }) {
            let labels = [("grpc_code", *code), method, service, kind];
            text.write_sample(HANDLED, &labels, get(count));
        }
    }
    text.begin_family(TIME, MetricType::Histogram, "");
    for (labels, counts, _) in rpcs.iter().filter(|(_, _, calls)| *calls > 0) {
        let mut total = 0;
        let cumulative = counts.latency_buckets.each_ref().map(|count| {
            total += get(count);
            total
        });
        let bounds = LATENCY_BUCKET_BOUNDS_US
            .iter()
            .map(|us| micros_to_seconds(*us).to_string());
        let sum = micros_to_seconds(get(&counts.total_latency_us));
        text.write_buckets(TIME, labels, bounds.zip(cumulative), sum, total);
    }
}

fn micros_to_seconds(us: u64) -> f64 {
    us as f64 / 1e6
}
