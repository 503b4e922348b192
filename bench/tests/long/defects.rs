//! Runs `failover --defect` briefly. The tests need root.

use crate::common::{BENCH, bench};
use std::process::Command;

#[test]
fn a_defect_of_the_network_reaches_the_commits_of_each_system() {
    let systems: &[&str] = if cfg!(feature = "peers") {
        &["quorate", "quorate-etcd"]
    } else {
        &["quorate"]
    };
    let report = bench(&[
        "failover",
        "--defect=delay,lan-loss",
        &format!("--systems={}", systems.join(",")),
        "--seconds=4",
        "--healthy-seconds=2",
        "--leader-age=0",
    ]);
    let rows = report.as_array().unwrap();
    assert_eq!(rows.len(), 2 * systems.len(), "{report}");
    for (row, system) in rows.iter().zip(systems.iter().cycle()) {
        assert_eq!(row["system"], *system, "{row}");
        let timeline = row["timeline"].as_array().unwrap();
        assert_eq!(timeline.len(), 6, "{row}");
        let commits = timeline[2..].iter().map(|one| one["commits"].as_u64());
        assert_eq!(commits.sum::<Option<u64>>(), row["commits"].as_u64());
        assert!(row["commits"].as_u64() > Some(0), "{row}");
    }
    for row in &rows[..systems.len()] {
        // A stalled machine can replace the leader, which ends the delay. Otherwise the delay is a
        // lower bound of each commit, however busy the machine is.
        if row["elections"] == 0 {
            assert!(row["end_p50_ms"].as_f64() >= Some(100.0), "{row}");
        }
    }
}

#[test]
fn without_privileges_the_command_asks_for_root() {
    let mut command = Command::new("setpriv");
    command.args(["--bounding-set=-all", "--inh-caps=-all", BENCH]);
    let output = command.args(["failover", "--defect"]).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(message.contains("--defect needs root"), "{message}");
}
