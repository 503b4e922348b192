//! The Prometheus metrics for the log's size, keys, snapshots and writes.

use super::FileSystemInfo;
use super::exposition::{COUNT_BUCKETS, DURATION_BUCKETS, Exposition, MetricType, SIZE_BUCKETS};
use super::inquiry::NodeStatus;
use super::process::SegmentFileStats;
use crate::metrics::{Histogram, LogMetrics};
use quorate_replica::replica::{KeyIndexStats, QuotaLevel, SnapshotFailures};

pub(super) fn write_log_size(page: &mut Exposition, status: &NodeStatus) {
    let size = status.log_size;
    let help = "Bytes of all batches in the log.";
    let bytes = size.bytes.saturating_sub(status.keeping.snapshot_bytes);
    page.write_single_metric("quorate_log_batch_bytes", MetricType::Gauge, help, bytes);
    let help = "Used share of log.max.bytes, in percent; 0 without a limit.";
    let percent = size.percent();
    page.write_single_metric(
        "quorate_log_quota_percent",
        MetricType::Gauge,
        help,
        percent,
    );
    let help = "1 if the log has reached log.max.bytes, so that client appends are rejected.";
    let is_used_up = u8::from(size.level() == QuotaLevel::UsedUp);
    page.write_single_metric("quorate_log_read_only", MetricType::Gauge, help, is_used_up);
}

pub(super) fn write_key_index_metrics(page: &mut Exposition, keys: KeyIndexStats) {
    let help = "Live keys; 0 without conditions=on.";
    page.write_single_metric("quorate_keys", MetricType::Gauge, help, keys.key_count);
    let help = "The value of conditions.keys.max; 0 without conditions=on.";
    page.write_single_metric("quorate_keys_max", MetricType::Gauge, help, keys.keys_max);
    let help = "Memory used by the key index, in bytes.";
    page.write_single_metric(
        "quorate_key_index_bytes",
        MetricType::Gauge,
        help,
        keys.memory_bytes,
    );
    let help =
        "Offsets that the key index has not read yet. A leader serves keys only when this is 0.";
    page.write_single_metric("quorate_key_index_lag", MetricType::Gauge, help, keys.lag);
    let help = "Progress of building the key index, in percent; 100 if no build is running.";
    page.write_single_metric(
        "quorate_key_index_percent",
        MetricType::Gauge,
        help,
        keys.build_percent.unwrap_or(100),
    );
    let help = "Live keys that have a TTL.";
    page.write_single_metric(
        "quorate_expiring_keys",
        MetricType::Gauge,
        help,
        keys.expiring_key_count,
    );
    for (name, help, bytes) in [
        (
            "quorate_expiring_bytes",
            "Memory of the keys that have a TTL, in bytes.",
            keys.expiring_bytes,
        ),
        (
            "quorate_expiring_bytes_max",
            "The limit of that memory, at which new keys with a TTL are refused.",
            keys.expiring_bytes_max,
        ),
    ] {
        page.write_single_metric(name, MetricType::Gauge, help, bytes);
    }
    let counts = keys.expiry_counts;
    for (name, help, count) in [
        (
            "quorate_expired_keys_total",
            "Keys that this node has deleted after their TTL.",
            counts.expired_keys,
        ),
        (
            "quorate_renewals_total",
            "Keys that this node has renewed.",
            counts.renewals,
        ),
        (
            "quorate_renewals_refused_total",
            "Keys that this node has refused to renew.",
            counts.refused_renewals,
        ),
    ] {
        page.write_single_metric(name, MetricType::Counter, help, count);
    }
}

pub(super) fn write_snapshot_metrics(page: &mut Exposition, status: &NodeStatus) {
    let keeping = &status.keeping;
    let help = "1 for the active cleanup.policy, which decides what happens to old records.";
    let name = "quorate_log_cleanup_policy";
    let policy = keeping.policy.cleanup.to_string();
    page.begin_family(name, MetricType::Gauge, help);
    page.write_sample(name, &[("policy", &*policy)], 1);
    let help = "Bytes of the newest snapshot; 0 if there is none. With cleanup.policy=compact this \
                is about the size of the live records.";
    let bytes = keeping.snapshot_bytes;
    page.write_single_metric("quorate_snapshot_bytes", MetricType::Gauge, help, bytes);
    if let Some(end) = keeping.snapshot_end {
        let help = "End of the newest snapshot (exclusive).";
        page.write_single_metric("quorate_snapshot_end_offset", MetricType::Gauge, help, end);
    }
    if let Some(made_ms) = keeping.snapshot_made_ms {
        let help = "Time since the newest snapshot was made.";
        let seconds = (status.wall_ms - made_ms).max(0) as f64 / 1000.0;
        page.write_single_metric(
            "quorate_snapshot_age_seconds",
            MetricType::Gauge,
            help,
            seconds,
        );
    }
    if let Some(percent) = keeping.making_percent {
        let help = "Progress of the snapshot that is being created.";
        page.write_single_metric(
            "quorate_snapshot_making_percent",
            MetricType::Gauge,
            help,
            percent,
        );
    }
    if let Some(bytes) = keeping.loaded_bytes {
        let help =
            "Bytes received so far of the snapshot that is being downloaded from the leader.";
        page.write_single_metric(
            "quorate_snapshot_loaded_bytes",
            MetricType::Gauge,
            help,
            bytes,
        );
    }
}

pub(super) fn write_snapshot_failures(page: &mut Exposition, failures: &SnapshotFailures) {
    let help = "Snapshots that this node failed to create.";
    let name = "quorate_snapshot_failures_total";
    page.write_single_metric(name, MetricType::Counter, help, failures.count);
    let help = "1 if the last snapshot has failed, so that the log only grows.";
    let is_failing = u8::from(failures.reason.is_some());
    page.write_single_metric(
        "quorate_snapshot_failing",
        MetricType::Gauge,
        help,
        is_failing,
    );
}

pub(super) fn write_log_writer_metrics(page: &mut Exposition, log: &LogMetrics, syncs: &Histogram) {
    for (name, help, scale, histogram) in [
        (
            "quorate_log_write_seconds",
            "Time to write one group of batches. With log.flush.method dsync or thread this \
             includes the flush.",
            DURATION_BUCKETS,
            &log.write,
        ),
        (
            "quorate_log_flush_seconds",
            "Time to flush one group of batches. With log.flush.method dsync or thread this \
             includes the write.",
            DURATION_BUCKETS,
            &log.flush,
        ),
        (
            "quorate_log_sync_seconds",
            "Time to write and flush one group of batches, with any log.flush.method.",
            DURATION_BUCKETS,
            syncs,
        ),
        (
            "quorate_log_group_bytes",
            "Bytes of batches per group commit.",
            SIZE_BUCKETS,
            &log.group_bytes,
        ),
        (
            "quorate_log_group_batches",
            "Batches per group commit.",
            COUNT_BUCKETS,
            &log.group_batches,
        ),
    ] {
        page.begin_family(name, MetricType::Histogram, help);
        page.write_histogram(name, &[], &scale, histogram);
    }
    let help = "Segments sealed because they were full.";
    page.write_single_metric(
        "quorate_log_rolls_total",
        MetricType::Counter,
        help,
        log.rolls.get(),
    );
}

pub(super) fn write_segment_file_metrics(page: &mut Exposition, files: SegmentFileStats) {
    let help = "Segments, the active one included.";
    page.write_single_metric(
        "quorate_log_segments",
        MetricType::Gauge,
        help,
        files.segments,
    );
    let help = "Bytes of the segment files. The active segment counts with its full size, because \
                it is preallocated.";
    page.write_single_metric("quorate_log_bytes", MetricType::Gauge, help, files.bytes);
}

pub(super) fn write_file_system_metrics(page: &mut Exposition, facts: &FileSystemInfo) {
    let name = "quorate_file_system_risk";
    let help = "1 if the file system of the log may lose acknowledged records. The label risk says \
                when.";
    page.begin_family(name, MetricType::Gauge, help);
    let labels = [
        ("file_system", &*facts.name),
        ("risk", facts.durability_risk.unwrap_or("none")),
    ];
    page.write_sample(name, &labels, u64::from(facts.durability_risk.is_some()));
}
