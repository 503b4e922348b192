//! Tests the alerting rules with promtool, and both the rules and the dashboard against a real
//! Prometheus that scrapes a real quorum.

use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, commit_offset, fault_voters, get, run, voter_list,
    wait_for,
};
use quorate_testbed::{Process, Voters};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const TARGETS_FILE: &str = "targets.json";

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
        Self::set_targets(voters, &Vec::from_iter(voters.ids()))?;
        let discovery = json!([{"files": [TARGETS_FILE], "refresh_interval": "1s"}]);
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [packaged_file("alerts.yml")],
            "scrape_configs": [{"job_name": "quorate", "file_sd_configs": discovery}],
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

    /// Makes service discovery list only these nodes, as it lists only the existing pods.
    fn set_targets(voters: &Voters, ids: &[i32]) -> TestResult {
        let targets = Vec::from_iter(ids.iter().map(|id| voters.admin_address(*id)));
        let list = json!([{"targets": targets}]).to_string();
        Ok(fs::write(voters.directory().join(TARGETS_FILE), list)?)
    }

    /// Waits until the pending and firing alerts about availability are exactly the `expected`.
    fn wait_for_availability_alerts(&self, expected: &[&str]) {
        let names = "NoQuorum|MajorityUnreachable|NodeDown|NodeNotReady|VoterNotCounted";
        let query = format!("count by (alertname) (ALERTS{{alertname=~'Quorate({names})'}})");
        let expected = BTreeSet::from_iter(expected.iter().map(|name| format!("Quorate{name}")));
        wait_for(&format!("the alerts {expected:?}"), || {
            let alerts = self.query(&query);
            let names = alerts.iter().map(|one| &one["metric"]["alertname"]);
            let active = names.filter_map(|name| Some(name.as_str()?.to_owned()));
            (BTreeSet::from_iter(active) == expected).then_some(())
        });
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
        // The command `quorate archive update` writes its metric to a file.
        let is_of_node = word.starts_with("quorate_") && !word.starts_with("quorate_archive_");
        if is_of_node || word.starts_with("kafka_") {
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
            // The leader serves these requests, and the followers refuse them.
            for id in voters.ids() {
                commit_offset(voters.port(id), "readers", 0);
                let _ = voters.describe(id);
                let _ = RawClient::connect(&voters.address(id)).and_then(|mut it| it.fetch(0, 0));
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

#[test]
fn dashboard_and_alerts_follow_five_voters_until_all_have_vanished() -> TestResult {
    let mut voters = fault_voters(5).start()?;
    let prometheus = Prometheus::start(&voters)?;
    let dashboard: Value = serde_json::from_slice(&fs::read(packaged_file("dashboard.json"))?)?;
    let expect = |[quorum, tolerated, down]: [&str; 3], alerts: &[&str]| {
        let tiles = [
            ("Quorum", quorum),
            ("Failures tolerated", tolerated),
            ("Nodes down", down),
        ];
        prometheus.wait_for_tiles(&dashboard, &tiles);
        prometheus.wait_for_availability_alerts(alerts);
    };
    expect(["1", "2", "0"], &[]);

    // At another address, an emptied voter stays an observer, and is not ready. It counts as one
    // failure, not as two.
    voters.kill(5)?;
    expect(["1", "1", "1"], &["NodeDown"]);
    fs::remove_dir_all(voters.data_dir(5))?;
    let (client, peer) = (voters.address(5), voters.free_port(1));
    let listeners = format!("listeners=CLIENT://{client},CONTROLLER://127.0.0.1:{peer}");
    let list = voter_list(&voters, &[1, 2, 3, 4]);
    let moved = format!("{listeners}\ncontroller.quorum.voters={list},5@127.0.0.1:{peer}");
    voters.set(5, &moved)?;
    voters.start(5)?;
    expect(["1", "1", "0"], &["NodeNotReady", "VoterNotCounted"]);

    voters.kill_all(&[4, 5])?;
    Prometheus::set_targets(&voters, &[1, 2, 3])?;
    expect(["1", "0", "2"], &[]);
    voters.kill_all(&[1, 2, 3])?;
    Prometheus::set_targets(&voters, &[])?;
    expect(["0", "0", "5"], &["NoQuorum"]);
    Ok(())
}
