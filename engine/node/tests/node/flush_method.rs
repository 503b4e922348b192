//! Tests that `quorate format` benchmarks the flush methods, and that the node uses the chosen one.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::keys::client_of;
use crate::common::{
    CommandResult, QUORATE, TestResult, WAIT_TIMEOUT, fixed_voter, run, scrape, voter,
};
use quorate_storage::disk_io::FlushMethod;
use quorate_testbed::Voters;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

fn format(config: &Path, more: &[&str]) -> CommandResult {
    let mut command = Command::new(QUORATE);
    command.args(["format", "--config"]).arg(config).args(more);
    run(command, "", WAIT_TIMEOUT)
}

#[test]
fn format_probes_flush_methods_once_per_device_and_stores_the_results() -> TestResult {
    let voter = fixed_voter().configure()?;
    let config = voter.config(1);
    let data_dir = voter.data_dir(1);
    let said = format(config, &[]).expect_success();
    let stored = fs::read(data_dir.join("flush-method"))?;
    let choice: Value = serde_json::from_slice(&stored).expect("JSON");
    for method in FlushMethod::DISTINCT.map(FlushMethod::name) {
        assert!(said.lines().any(|line| line.contains(method)), "{said}");
        let rows = choice["rows"].as_array().expect("rows");
        let row = rows
            .iter()
            .find(|row| row["method"] == method)
            .expect(method);
        assert!(row["groups"].as_u64() >= Some(16), "{row}");
        for time in ["idle_p50_us", "idle_p99_us", "busy_p50_us", "busy_p99_us"] {
            assert!(row[time].as_f64() > Some(0.0), "{row}");
        }
    }
    assert!(FlushMethod::from_name(choice["method"].as_str().unwrap()).is_some());
    let names = fs::read_dir(&data_dir)?;
    let left = names.filter(|name| {
        let name = name.as_ref().unwrap().file_name();
        name.to_string_lossy().contains("tmp")
    });
    assert_eq!(left.count(), 0, "the probe cleans up");

    // A second run on the same device neither measures nor changes anything.
    let again = format(config, &["--ignore-formatted"]).expect_success();
    assert!(!again.contains("idle"), "{again}");
    assert_eq!(fs::read(data_dir.join("flush-method"))?, stored);
    // The benchmark runs again if the directory has moved to another device.
    let moved = String::from_utf8(stored)
        .unwrap()
        .replace("\"device\": \"", "\"device\": \"9");
    fs::write(data_dir.join("flush-method"), moved)?;
    let anew = format(config, &["--ignore-formatted"]).expect_success();
    assert!(anew.contains("idle p50"), "{anew}");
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
