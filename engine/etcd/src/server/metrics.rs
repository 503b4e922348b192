//! The Prometheus `/metrics` endpoint. A metric uses etcd's name if etcd has an equivalent.

use super::member::Member;
use super::{call_metrics, certificate_days, round_trips, socket};
use crate::api::messages::ETCD_VERSION;
use quorate_engine::Pending;
use quorate_engine::internal::exposition::{Exposition, MetricType};
use rustix::process::{Resource, getrlimit};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Mutex;

/// The timeout for collecting the engine's metrics. It is short enough that the other metrics are
/// still served within Prometheus's default scrape timeout of 10 s.
const ENGINE_METRICS_TIMEOUT: Duration = Duration::from_secs(4);

/// The engine metrics that are exported under etcd's names, as
/// `(engine name, etcd name, type, help)`.
const ENGINE_TO_ETCD_METRIC_NAMES: [(&str, &str, MetricType, &str); 4] = [
    (
        "quorate_log_sync_seconds",
        "etcd_disk_wal_fsync_duration_seconds",
        MetricType::Histogram,
        "Time to write and flush one group of records to the log.",
    ),
    (
        "quorate_log_write_seconds",
        "etcd_disk_backend_commit_duration_seconds",
        MetricType::Histogram,
        "Time to write one group of records to the log. There is no separate backend database.",
    ),
    (
        "quorate_peer_sent_bytes_total",
        "etcd_network_peer_sent_bytes_total",
        MetricType::Counter,
        "Total bytes sent to all peers.",
    ),
    (
        "quorate_peer_received_bytes_total",
        "etcd_network_peer_received_bytes_total",
        MetricType::Counter,
        "Total bytes received from all peers.",
    ),
];

/// Writes an info-style gauge with value 1 and `value` as its label value. The sample is omitted if
/// `value` is `None`.
fn write_info_gauge(text: &mut Exposition, name: &str, label: &str, value: Option<&str>) {
    text.begin_family(name, MetricType::Gauge, "");
    if let Some(value) = value {
        text.write_sample(name, &[(label, value)], 1);
    }
}

/// Returns the metrics of a process that is still waiting for its cluster.
pub fn render_startup_metrics() -> String {
    let mut text = Exposition::default();
    text.write_single_metric("etcd_server_has_leader", MetricType::Gauge, "", 0);
    text.into_text()
}

pub async fn render_metrics(member: &Member) -> String {
    let of_engine =
        tokio::time::timeout(ENGINE_METRICS_TIMEOUT, fetch_engine_metrics(member)).await;
    let mut text = Exposition::default();
    write_member_metrics(&mut text, member);
    write_state_metrics(&mut text, member);
    write_process_metrics(&mut text);
    write_engine_metrics(&mut text, &of_engine.ok().flatten().unwrap_or_default());
    round_trips::write_metrics(&mut text, member.info.id);
    call_metrics::write_metrics(&mut text);
    crate::limit_hits::write_metrics(&mut text);
    text.into_text()
}

/// Fetches the engine's metrics.
///
/// Only one request is in flight at a time, even after a scrape has timed out, because each
/// occupies one of the few engine threads that membership changes also need.
async fn fetch_engine_metrics(member: &Member) -> Option<String> {
    static OPEN: Mutex<Option<Pending<String>>> = Mutex::const_new(None);
    let mut open = OPEN.lock().await;
    if let Some(abandoned) = &mut *open {
        let _ = abandoned.await;
    }
    let result = open.insert(member.node.metrics()).await;
    *open = None;
    result.ok()
}

fn write_member_metrics(text: &mut Exposition, member: &Member) {
    let status = member.node.status();
    let id = format!("{:x}", member.info.id);
    let minor = ETCD_VERSION.rsplit_once('.').map(|(minor, _)| minor);
    write_info_gauge(
        text,
        "etcd_server_version",
        "server_version",
        Some(ETCD_VERSION),
    );
    write_info_gauge(text, "etcd_cluster_version", "cluster_version", minor);
    write_info_gauge(text, "etcd_server_id", "server_id", Some(&id));
    for (name, count) in [
        (
            "etcd_server_leader_changes_seen_total",
            &member.leader_changes,
        ),
        (
            "etcd_server_proposals_failed_total",
            &member.failed_proposals,
        ),
        (
            "quorate_etcd_renewal_rounds_total",
            &member.lease_renewal_rounds,
        ),
    ] {
        text.write_single_metric(name, MetricType::Counter, "", count.load(Ordering::Relaxed));
    }
    let uncounted = status.health.uncounted_voters as u64;
    for (name, value) in [
        ("etcd_server_has_leader", status.leader.is_some().into()),
        ("etcd_server_is_leader", status.leads.into()),
        ("etcd_server_is_learner", (!status.is_voter).into()),
        ("etcd_server_proposals_committed_total", status.committed),
        ("etcd_server_proposals_applied_total", status.applied),
        (
            "etcd_server_proposals_pending",
            member.pending_proposals.load(Ordering::Relaxed),
        ),
        ("quorate_etcd_state_version", member.state_version().into()),
        ("quorate_disk_full", status.health.is_disk_full.into()),
        ("quorate_uncounted_voters", uncounted),
    ] {
        text.write_single_metric(name, MetricType::Gauge, "", value);
    }
    let name = "quorate_file_system_risk";
    let found = member.node.file_system();
    text.begin_family(name, MetricType::Gauge, "");
    let risk = found.risk.unwrap_or("none");
    let labels = [("file_system", &*found.name), ("risk", risk)];
    text.write_sample(name, &labels, u8::from(found.risk.is_some()));
}

fn write_state_metrics(text: &mut Exposition, member: &Member) {
    let state = member.state_machine.lock();
    let store = &state.store;
    let keys = &state.store.keys;
    let [streams, watches, slow] = state
        .watches
        .stream_and_watch_counts()
        .map(|count| count as i64);
    for (name, value) in [
        (
            "etcd_server_quota_backend_bytes",
            member.limits.storage_quota_bytes,
        ),
        ("etcd_mvcc_db_total_size_in_bytes", store.used_quota_bytes()),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            store.used_quota_bytes(),
        ),
        (
            "etcd_debugging_mvcc_keys_total",
            state.live_key_count() as i64,
        ),
        ("etcd_debugging_mvcc_current_revision", keys.revision),
        (
            "etcd_debugging_mvcc_compact_revision",
            keys.compact_revision,
        ),
        ("etcd_debugging_mvcc_watch_stream_total", streams),
        ("etcd_debugging_mvcc_watcher_total", watches),
        ("etcd_debugging_mvcc_slow_watcher_total", slow),
        ("etcd_debugging_auth_revision", store.auth.revision as i64),
        (
            "quorate_etcd_unswept_changes",
            keys.unfreed_change_count() as i64,
        ),
    ] {
        text.write_single_metric(name, MetricType::Gauge, "", value);
    }
    text.write_single_metric(
        "etcd_mvcc_put_total",
        MetricType::Counter,
        "",
        state.applied_put_count,
    );
    let open_port = (member.peer_port.unauthenticated_url.as_ref()).map(ToString::to_string);
    let open_port = open_port.as_deref().filter(|_| store.auth.is_enabled);
    write_info_gauge(text, "quorate_etcd_open_peer_port", "url", open_port);
}

fn write_process_metrics(text: &mut Exposition) {
    for (direction, bytes) in [
        ("sent", &socket::SENT_BYTES),
        ("received", &socket::RECEIVED_BYTES),
    ] {
        let name = format!("etcd_network_client_grpc_{direction}_bytes_total");
        let help = format!("Bytes {direction} on HTTP/2 client connections.");
        text.write_single_metric(
            &name,
            MetricType::Counter,
            &help,
            bytes.load(Ordering::Relaxed),
        );
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        text.write_single_metric("process_max_fds", MetricType::Gauge, "", limit);
    }
}

/// Copies the process metrics and the metrics in `ENGINE_TO_ETCD_METRIC_NAMES` from the engine's
/// Prometheus output.
fn write_engine_metrics(text: &mut Exposition, page: &str) {
    let starts = ["process_", "# HELP process_", "# TYPE process_"];
    page.lines()
        .filter(|line| starts.iter().any(|start| line.starts_with(start)))
        .for_each(|line| text.write_raw_line(line));
    for name in ["quorate_problem", "quorate_certificate_days"] {
        text.begin_family(name, MetricType::Gauge, "");
        let start = format!("{name}{{");
        page.lines()
            .filter(|line| line.starts_with(&start))
            .for_each(|line| text.write_raw_line(line));
    }
    if let Some(days) = certificate_days::days_left() {
        text.write_sample("quorate_certificate_days", &[("listener", "CLIENT")], days);
    }
    for (theirs, ours, kind, help) in ENGINE_TO_ETCD_METRIC_NAMES {
        let samples = page.lines().filter_map(|line| line.strip_prefix(theirs));
        for (index, rest) in samples.enumerate() {
            if index == 0 {
                text.begin_family(ours, kind, help);
            }
            text.write_raw_line(format_args!("{ours}{rest}"));
        }
    }
}
