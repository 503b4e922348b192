//! Scrapes a cluster with Prometheus, and runs queries like those in etcd's alerts and dashboard.

use crate::common::members::Members;
use crate::common::{assert_has, output};
use crate::judges::built;
use quorate_testbed::{
    DiskModel, DiskSpeed, FailureDetection, FileSystem, MachineLock, ModelDisk, Process, wait_for,
};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

const FAILURES: &str = "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|\
    DataLoss|DeadlineExceeded";
const FLUSH: Duration = Duration::from_millis(40);

struct Prometheus {
    url: String,
    _process: Process,
}

impl Prometheus {
    fn start(members: &Members) -> Self {
        let address = |number| format!("127.0.0.1:{}", members.port(number));
        let targets = [0, 1, 2].map(|member| {
            json!({ "targets": [address(member)], "labels": { "instance": format!("m{member}") } })
        });
        let config = json!({
            "global": { "scrape_interval": "1s" },
            "scrape_configs": [{ "job_name": "etcd", "static_configs": targets }],
        });
        fs::write(members.path("prometheus.yml"), config.to_string()).unwrap();
        let mut command = members.command("prometheus", "--web.listen-address");
        Self {
            url: format!("http://{}/api/v1/query", address(10)),
            _process: members.spawn_tool("prometheus", command.arg(address(10))),
        }
    }

    /// Runs a PromQL query, and returns the number of resulting series whose value is not NaN.
    fn series(&self, query: &str) -> usize {
        let mut curl = std::process::Command::new("curl");
        curl.args(["-s", "--noproxy", "*", &self.url, "--data-urlencode"]);
        let response = output(curl.arg(format!("query={query}"))).unwrap_or_default();
        let response: Value = serde_json::from_str(&response).unwrap_or_default();
        assert_ne!(response["errorType"], "bad_data", "{query}: {response}");
        let all = response["data"]["result"].as_array().into_iter().flatten();
        all.filter(|one| one["value"][1] != "NaN").count()
    }

    /// Calls `load` repeatedly until each query has returned its expected number of series.
    fn finds(&self, queries: &[(String, usize)], load: impl Fn()) {
        for (query, due) in queries {
            wait_for(&format!("{due} series of {query}"), || {
                load();
                (self.series(query) == *due).then_some(())
            });
        }
    }
}

fn quantile(share: f64, histogram: &str, selector: &str) -> String {
    let rates = format!("rate({histogram}_bucket{{{selector}}}[5m])");
    format!("histogram_quantile({share}, sum by (instance, le) ({rates}))")
}

/// Returns PromQL queries that should each yield one series per healthy member.
fn queries_of_each_member() -> Vec<String> {
    let rate = |counter: &str| format!("sum by (instance) (rate({counter}[5m]))");
    let handled = "grpc_server_handled_total";
    let failed = format!(r#"{handled}{{grpc_type="unary",grpc_code=~"{FAILURES}"}}"#);
    let open_streams = |service| {
        let labels = format!(r#"grpc_service="etcdserverpb.{service}",grpc_type="bidi_stream""#);
        let [started, ended] = ["started", "handled"]
            .map(|what| format!("sum by (instance) (grpc_server_{what}_total{{{labels}}})"));
        format!("{started} - {ended}")
    };
    let size = "etcd_mvcc_db_total_size_in_bytes";
    let quota = "etcd_server_quota_backend_bytes";
    let unary = r#"grpc_type="unary",grpc_method!="Defragment""#;
    let mut all = vec![
        "up == 1".to_owned(),
        "etcd_server_has_leader == 1".to_owned(),
        "etcd_server_leader_changes_seen_total > 0".to_owned(),
        "process_resident_memory_bytes > 1e6".to_owned(),
        "0 < process_open_fds / process_max_fds < 1".to_owned(),
        rate("etcd_server_proposals_failed_total"),
        format!("0 < {} / {} < 1", rate(&failed), rate(handled)),
        format!("{} == 1", open_streams("Watch")),
        format!("{} == 0", open_streams("Lease")),
        format!("0 < {size} / {quota} < 0.95"),
        format!("predict_linear({size}[4h], 60) > {size}"),
        format!("etcd_mvcc_db_total_size_in_use_in_bytes / {size} == 1"),
        quantile(0.99, "grpc_server_handling_seconds", unary),
        quantile(0.99, "etcd_disk_wal_fsync_duration_seconds", ""),
        quantile(0.99, "etcd_disk_backend_commit_duration_seconds", ""),
        quantile(0.99, "etcd_network_peer_round_trip_time_seconds", ""),
    ];
    let growing = [
        r#"grpc_server_started_total{grpc_type="unary"}"#,
        "etcd_network_client_grpc_received_bytes_total",
        "etcd_network_client_grpc_sent_bytes_total",
        "etcd_network_peer_received_bytes_total",
        "etcd_network_peer_sent_bytes_total",
        "process_cpu_seconds_total",
    ];
    all.extend(growing.map(|counter| format!("{} > 0", rate(counter))));
    all
}

fn slow_disk() -> ModelDisk {
    let model = DiskModel {
        bytes: 512 << 20,
        file_system: FileSystem::Ext4,
        has_write_cache: true,
        speed: DiskSpeed {
            flush: FLUSH,
            ..DiskSpeed::UNLIMITED
        },
    };
    ModelDisk::check_machine().unwrap();
    ModelDisk::new(env!("CARGO_TARGET_TMPDIR").as_ref(), model).unwrap()
}

#[test]
fn prometheus_scrapes_all_metrics_and_detects_a_slow_disk_and_a_dead_member() {
    // Creating the disk must not disturb a test that needs the whole machine.
    let _machine = MachineLock::acquire().unwrap();
    let disk = slow_disk();
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let slow_dir = disk.path().join("data");
    fs::create_dir(&slow_dir).unwrap();
    std::os::unix::fs::symlink(slow_dir, members.path("m2.etcd")).unwrap();
    let prometheus = Prometheus::start(&members);
    let mut members = members.started();
    let mut sessions = [0, 1, 2].map(|member| members.session(member));
    for session in &mut sessions {
        session.run("watch {key: quiet}");
    }
    let load = || {
        for session in &sessions {
            let _ = session.call("put {key: a, value: v}");
            // Leaders and followers both refuse this with FailedPrecondition.
            session.call("move {targetID: 1}").unwrap_err();
        }
    };
    let of_each = queries_of_each_member().into_iter();
    let mut queries = Vec::from_iter(of_each.map(|query| (query, 3)));
    let fsync = quantile(0.1, "etcd_disk_wal_fsync_duration_seconds", "instance='m2'");
    // The quantile is only as exact as the buckets.
    let least = FLUSH.as_secs_f64() * 0.75;
    queries.push((format!("{least} < {fsync} < 10"), 1));
    queries.push(("etcd_network_peer_sent_failures_total".to_owned(), 6));
    prometheus.finds(&queries, load);

    let status = sessions[0].call("status {}").unwrap();
    let dead = status["header"]["member_id"].as_str().unwrap();
    let dead: u64 = dead.parse().unwrap();
    members.kill(0);
    let failures = format!("etcd_network_peer_sent_failures_total{{To='{dead:x}'}}");
    let queries = [
        (format!("increase({failures}[2m]) > 2"), 2),
        ("up == 0".to_owned(), 1),
        ("etcd_server_has_leader == 1".to_owned(), 2),
    ];
    prometheus.finds(&queries, || ());
}

#[test]
fn etcdctl_check_datascale_finds_the_memory_metric() {
    let members = Members::new(1, "").started();
    let words = format!("--endpoints {} check datascale", members.url(0));
    let report = output(&mut members.command(&built("etcdctl"), &words)).unwrap();
    assert_has(&report, "PASS: Approximate system memory used");
}
