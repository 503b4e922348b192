//! Tests the alerting rules with promtool, and both the rules and the dashboard against a real
//! Prometheus that scrapes a real quorum.

use crate::common::{TestResult, WAIT_TIMEOUT, commit_offset, fault_voters, get, run, wait_for};
use quorate_testbed::{Process, Voters};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn packaged_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../packaging/monitoring")
        .join(name)
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
}

struct Prometheus {
    address: String,
    _process: Process,
}

impl Prometheus {
    fn start(voters: &Voters) -> TestResult<Self> {
        let targets: Vec<_> = voters.ids().map(|id| voters.admin_address(id)).collect();
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [packaged_file("alerts.yml")],
            "scrape_configs": [{"job_name": "quorate", "static_configs": [{"targets": targets}]}],
        });
        fs::write(
            voters.directory().join("prometheus.yml"),
            config.to_string(),
        )?;
        let address = format!("127.0.0.1:{}", voters.free_port(0));
        let mut command = Command::new("prometheus");
        command
            .current_dir(voters.directory())
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"])
            .args(["--web.listen-address", &address]);
        let process = voters.spawn_helper_process("prometheus", &mut command)?;
        wait_for("Prometheus is ready", || {
            get(&address, "/-/ready")
                .ok()
                .filter(|page| page.status == 200)
        });
        Ok(Self {
            address,
            _process: process,
        })
    }

    /// Runs a query with the dashboard's variables filled in, and returns its series.
    fn query(&self, query: &str) -> Vec<Value> {
        let query = query
            .replace("$job", "quorate")
            .replace("$__rate_interval", "5m");
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--data-urlencode", "query@-"])
            .arg(format!("http://{}/api/v1/query", self.address));
        let body = run(curl, &query, WAIT_TIMEOUT).expect_success();
        let response: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!(response["status"], "success", "{query}: {body}");
        items(&response["data"]["result"]).cloned().collect()
    }

    /// Returns whether a panel's query has a number to show. Checks the labels of its legend.
    fn has_data(&self, target: &Value) -> bool {
        let all = self.query(target["expr"].as_str().expect("a query"));
        let legend = target["legendFormat"].as_str().unwrap_or_default();
        for (label, _) in legend.split("{{").filter_map(|part| part.split_once("}}")) {
            assert!(
                all.iter().all(|one| one["metric"][label].is_string()),
                "{target}: {all:?}"
            );
        }
        all.iter().any(|one| one["value"][1] != "NaN")
    }

    fn wait_for_tiles(&self, dashboard: &Value, expected: &[(&str, &str)]) {
        for (title, value) in expected {
            let panel = items(&dashboard["panels"]).find(|panel| panel["title"] == *title);
            let query = panel.and_then(|panel| panel["targets"][0]["expr"].as_str());
            wait_for(&format!("{title} shows {value}"), || {
                let all = self.query(query.expect("a panel with this title"));
                (all.len() == 1 && all[0]["value"][1] == *value).then_some(())
            });
        }
    }
}

#[test]
fn every_alert_has_a_test_that_promtool_passes() -> TestResult {
    let tests = fs::read_to_string(packaged_file("alerts.test.yml"))?;
    for line in fs::read_to_string(packaged_file("alerts.yml"))?.lines() {
        if let Some((_, name)) = line.split_once("- alert: ") {
            assert!(tests.contains(&format!("- name: {name}\n")), "{name}");
        }
    }
    for (verb, file) in [("check", "alerts.yml"), ("test", "alerts.test.yml")] {
        let output = Command::new("promtool")
            .args([verb, "rules"])
            .arg(packaged_file(file))
            .output()?;
        assert!(output.status.success(), "{output:?}");
    }
    Ok(())
}

#[test]
fn dashboard_and_alerts_reflect_a_lost_majority() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let prometheus = Prometheus::start(&voters)?;
    let dashboard: Value = serde_json::from_slice(&fs::read(packaged_file("dashboard.json"))?)?;
    prometheus.wait_for_tiles(
        &dashboard,
        &[
            ("Quorum", "1"),
            ("Failures tolerated", "1"),
            ("Nodes down", "0"),
        ],
    );
    wait_for("no critical alert is pending", || {
        prometheus
            .query("ALERTS{severity='critical'}")
            .is_empty()
            .then_some(())
    });

    for word in words(&fs::read_to_string(packaged_file("alerts.yml"))?) {
        if word.starts_with("quorate_") || word.starts_with("kafka_") {
            wait_for(&format!("the leader exports {word}"), || {
                let leader = voters.admin_address(voters.try_leader()?.leader_id);
                let metrics = get(&leader, "/metrics").ok()?.body;
                words(&metrics).any(|name| name == word).then_some(())
            });
        }
    }

    let targets = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"]));
    let (of_faults, others): (Vec<_>, Vec<_>) = targets.partition(|target| {
        let query = target["expr"].to_string();
        query.contains("quorate_problem") || query.contains("quorate_ready_check")
    });
    assert!(others.len() > 20);
    for target in others {
        wait_for(&format!("data for {target}"), || {
            if prometheus.has_data(target) {
                return Some(());
            }
            // The leader commits these requests, and the followers refuse them.
            for id in voters.ids() {
                commit_offset(voters.port(id), "readers", 0);
                let _ = voters.describe(id);
            }
            voters.append("one\n").expect("a commit");
            None
        });
    }

    let leader = voters.leader()?.leader_id;
    voters.kill_all(&[leader, leader % 3 + 1])?;
    prometheus.wait_for_tiles(
        &dashboard,
        &[
            ("Quorum", "0"),
            ("Failures tolerated", "0"),
            ("Leader", "-1"),
            ("Nodes down", "2"),
        ],
    );
    for target in of_faults {
        wait_for(&format!("data for {target}"), || {
            prometheus.has_data(target).then_some(())
        });
    }
    for name in ["NoQuorum", "MajorityUnreachable", "NodeDown", "Problem"] {
        let query = format!("ALERTS{{alertname='Quorate{name}'}}");
        wait_for(&query, || prometheus.query(&query).pop());
    }
    let log = fs::read_to_string(voters.directory().join("prometheus.log"))?;
    for failure in ["Evaluating rule failed", "Expanding alert template failed"] {
        assert!(!log.contains(failure), "{log}");
    }
    Ok(())
}
