//! Tests that a node uses the configured or stored flush method, and otherwise chooses one.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::keys::client_of;
use crate::common::{
    CommandResult, QUORATE, TestResult, WAIT_TIMEOUT, fixed_voter, run, scrape, voter,
};
use quorate_storage::disk_io::FlushMethod;
use quorate_testbed::Voters;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

fn format(config: &Path, more: &[&str]) -> CommandResult {
    let mut command = Command::new(QUORATE);
    command.args(["format", "--config"]).arg(config).args(more);
    run(command, "", WAIT_TIMEOUT)
}

#[test]
fn format_stores_a_flush_method_only_when_one_is_named() -> TestResult {
    let voter = fixed_voter().configure()?;
    let config = voter.config(1);
    let path = voter.data_dir(1).join("flush-method");
    format(config, &[]).expect_success();
    assert!(!path.exists());

    let said = format(config, &["--ignore-formatted", "--flush-method=dsync"]).expect_success();
    assert!(said.contains("log.flush.method=auto uses dsync"), "{said}");
    let stored = fs::read(&path)?;
    format(config, &["--ignore-formatted"]).expect_success();
    assert_eq!(fs::read(&path)?, stored);
    Ok(())
}

#[test]
fn node_uses_the_measured_flush_method_of_an_old_directory() -> TestResult {
    let mut voter = fixed_voter().flush_method("thread").format()?;
    let path = voter.data_dir(1).join("flush-method");
    let mut stored: Value = serde_json::from_slice(&fs::read(&path)?)?;
    stored["rows"] = json!([{"method": "thread", "groups": 100, "idle_p50_us": 1.5}]);
    fs::write(&path, stored.to_string())?;
    let log = log_of_run(&mut voter)?;
    assert!(log.contains("flush_method=thread"), "{log}");
    Ok(())
}

/// Starts the node, appends 15 records and stops it. Returns the log output of all its runs.
fn log_of_run(voter: &mut Voters) -> TestResult<String> {
    voter.start_all()?;
    for _ in 0..5 {
        voter.append("a\nb\nc\n")?;
    }
    let samples = scrape(&voter.admin_address(1));
    for time in ["write", "flush"] {
        let name = format!("quorate_log_{time}_seconds_sum");
        assert!(samples[&name] > 0.0, "{name} stays 0");
    }
    voter.stop(1)?;
    Ok(voter.log(1))
}

#[test]
fn node_uses_the_configured_flush_method() -> TestResult {
    for method in FlushMethod::ALL.map(FlushMethod::name) {
        for placement in ["fused", "split"] {
            let voter = fixed_voter().setting(format!("quorate.cores={placement}"));
            // One case takes the method from the configuration, and the other from the stored file.
            let mut voter = match placement {
                "split" => voter.setting(format!("log.flush.method={method}")),
                _ => voter.flush_method(method),
            }
            .format()?;
            // Each run adds a LeaderChange record and 15 client records.
            for expected_end in [16, 32] {
                let log = log_of_run(&mut voter)?;
                let chosen = format!("flush_method={method}");
                assert_eq!(log.matches(&chosen).count(), expected_end / 16, "{log}");
                let end = stored_end(&voter);
                assert_eq!(end, expected_end as i64, "{method}, {placement}");
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn running_node_benchmarks_flush_methods_unless_one_is_configured() -> TestResult {
    const GROUPS: i64 = 1_400;
    for (setting, compares) in [
        ("quorate.cores=fused", true),
        ("quorate.cores=split", true),
        ("log.flush.method=parallel", false),
    ] {
        let mut voter = voter().setting(setting).start()?;
        let client = client_of(&voter).await?;
        for _ in 0..GROUPS {
            client.put("key", "value").await?;
        }
        voter.stop(1)?;
        let log = voter.log(1);
        assert_eq!(
            log.contains("compared the median latencies"),
            compares,
            "{log}"
        );
        assert!(stored_end(&voter) > GROUPS);
    }
    Ok(())
}

/// Verifies that the log is intact and was closed cleanly, and returns its end offset.
fn stored_end(voter: &Voters) -> i64 {
    let report = quorate_storage::verify_dir(&voter.log_dir(1), &mut |_, _| ());
    let report = report.expect("a whole log");
    assert!(report.is_clean && report.torn.is_none(), "{report:?}");
    report.log_end.0
}

#[test]
fn unusable_flush_method_file_is_logged_and_ignored() -> TestResult {
    for (content, told) in [
        ("{", "EOF while parsing"),
        (
            "{\"method\":\"thread\",\"device\":\"99:99\"}",
            "on device 99:99",
        ),
    ] {
        let mut voter = fixed_voter().format()?;
        fs::write(voter.data_dir(1).join("flush-method"), content)?;
        let log = log_of_run(&mut voter)?;
        assert!(log.contains(told), "{told} is not in {log}");
        assert!(log.contains("flush_method=parallel"), "{log}");
    }
    Ok(())
}
