//! The pages for probes and for Prometheus.

use super::maintenance::alarms;
use super::member::Member;
use super::sink::Page;
use crate::api::messages::VERSION;
use hyper::Uri;
use quorate_engine::FileSystem;
use serde_json::json;
use std::sync::atomic::Ordering;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

fn page(status: u16, content_type: &'static str, text: impl Into<String>) -> Page {
    Page {
        status,
        content_type,
        text: text.into(),
    }
}

pub async fn serve(member: &Member, uri: &Uri) -> Page {
    let asks = |word| {
        uri.query()
            .is_some_and(|query| query.split('&').any(|part| part == word))
    };
    let has_quorum = async || {
        member.cluster.initialized()
            && member.node.status().leader.is_some()
            && member.condition().stuck.is_none()
            && member.catch_up().await.is_ok()
    };
    match uri.path() {
        "/version" => page(
            200,
            JSON,
            json!({ "etcdserver": VERSION, "etcdcluster": VERSION, "storage": VERSION })
                .to_string(),
        ),
        "/metrics" => page(200, "text/plain; version=0.0.4", metrics(member)),
        "/health" => {
            let (status, reason) = match () {
                () if !asks("exclude=NOSPACE") && !alarms(member).is_empty() => {
                    (503, "ALARM NOSPACE")
                }
                () if !asks("serializable=true") && !has_quorum().await => (503, "RAFT NO LEADER"),
                () => (200, ""),
            };
            page(
                status,
                JSON,
                json!({ "health": reason.is_empty().to_string(), "reason": reason }).to_string(),
            )
        }
        // The member ends by itself if its node fails. No restart frees a disk, finds a leader or
        // loads a snapshot faster.
        "/livez" => check(
            "serializable_read",
            !member.cluster.initialized()
                || !member.health().is_current
                || super::member::in_time(member.node.read_stale(|_| ()))
                    .await
                    .is_ok(),
        ),
        "/readyz" if !member.node.status().is_voter && !asks("exclude=non_learner") => {
            check("non_learner", false)
        }
        "/readyz" => check(
            "linearizable_read",
            asks("exclude=linearizable_read") || has_quorum().await,
        ),
        _ => page(404, TEXT, "404 page not found\n"),
    }
}

fn check(name: &str, holds: bool) -> Page {
    match holds {
        true => page(200, TEXT, "ok\n"),
        false => page(503, TEXT, format!("[-]{name} failed\n")),
    }
}

/// They have the names of etcd's metrics with the same meaning.
fn metrics(member: &Member) -> String {
    let (status, state) = (member.node.status(), member.machine.lock());
    let (store, [streams, watches, slow]) = (
        &state.store,
        state.watches.counts().map(|count| count as i64),
    );
    let mut text = format!(
        "# TYPE etcd_server_version gauge\netcd_server_version{{server_version=\"{VERSION}\"}} 1\n"
    );
    let mut add = |kind, name, value: i64| {
        text += &format!("# TYPE etcd_{name} {kind}\netcd_{name} {value}\n")
    };
    for (name, count) in [
        ("server_leader_changes_seen_total", &member.leader_changes),
        ("server_proposals_failed_total", &member.failed_proposals),
    ] {
        add("counter", name, count.load(Ordering::Relaxed) as i64);
    }
    for (name, value) in [
        ("server_has_leader", status.leader.is_some().into()),
        ("server_is_leader", status.leads.into()),
        ("server_is_learner", (!status.is_voter).into()),
        ("server_proposals_committed_total", status.committed as i64),
        ("server_proposals_applied_total", status.applied as i64),
        ("server_quota_backend_bytes", member.limits.quota),
        ("mvcc_db_total_size_in_bytes", store.bytes()),
        ("mvcc_db_total_size_in_use_in_bytes", store.bytes()),
        ("debugging_mvcc_keys_total", state.live_keys() as i64),
        ("debugging_mvcc_current_revision", store.keys.revision),
        ("debugging_mvcc_compact_revision", store.keys.compacted),
        ("debugging_mvcc_watch_stream_total", streams),
        ("debugging_mvcc_watcher_total", watches),
        ("debugging_mvcc_slow_watcher_total", slow),
    ] {
        add("gauge", name, value);
    }
    for (name, value) in [
        ("etcd_unswept_changes", store.keys.unswept() as usize),
        ("disk_full", usize::from(status.health.is_disk_full)),
        ("uncounted_voters", status.health.uncounted_voters),
    ] {
        text += &format!("# TYPE quorate_{name} gauge\nquorate_{name} {value}\n");
    }
    let (name, rounds) = ("quorate_etcd_renewal_rounds_total", &member.renewal_rounds);
    text += &format!(
        "# TYPE {name} counter\n{name} {}\n",
        rounds.load(Ordering::Relaxed)
    );
    text + &crate::hits::metric()
        + &super::tally::metrics()
        + &file_system_metric(member.node.file_system())
}

/// The metric of `quorate` with the same name.
fn file_system_metric(found: &FileSystem) -> String {
    format!(
        "# TYPE quorate_file_system_risk gauge\n\
         quorate_file_system_risk{{file_system=\"{}\",risk=\"{}\"}} {}\n",
        found.name,
        found.risk.unwrap_or("none"),
        u8::from(found.risk.is_some())
    )
}
