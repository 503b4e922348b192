//! Tests the stored state of an embedded node, and its backup, with `embedded_counter.rs`.

use super::fixtures;
use crate::common::{TestResult, WAIT_TIMEOUT, cluster, contents, run, wait_for};
use crate::quorum::embedded_counter::{Counter, config};
use crate::quorum::last_release::{create_certificates, last_release, last_release_program};
use quorate_engine::{Config, Node};
use quorate_testbed::PortBlock;
use serde::{Deserialize, Serialize};
use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

/// The possible values of the counter. It kept counting while it was backed up and killed.
#[derive(Serialize, Deserialize)]
struct Counts {
    in_backup: RangeInclusive<u64>,
    in_directory: RangeInclusive<u64>,
}

/// Stores the directory of a killed node that has a snapshot, and a backup.
fn write_counter(fixture: &Path) -> TestResult {
    let (mut cluster, ports) = (cluster()?, PortBlock::of_fixtures()?);
    let dir = cluster.directory().display().to_string();
    let address = format!("127.0.0.1:{}", ports.base());
    create_certificates(&dir);
    let mut counter = Command::new(last_release_program("-counter"));
    cluster.spawn(1, counter.args([&dir, "1", &format!("1@{address}")]))?;
    let acknowledged = || {
        let values = fs::read_to_string(format!("{dir}/values-1")).unwrap_or_default();
        values.lines().count() as u64
    };
    wait_for("enough commands for a snapshot", || {
        (acknowledged() >= 200).then_some(())
    });

    let settings = format!(
        "security.protocol=SSL\nssl.keystore.location={dir}/localhost.pem\n\
         ssl.truststore.location={dir}/ca.pem\n"
    );
    fs::write(format!("{dir}/client.properties"), settings)?;
    let mut save = Command::new(last_release());
    save.args(["snapshot", "save", "--bootstrap-controller", &address]);
    save.arg(format!("--command-config={dir}/client.properties"));
    save.arg(fixture.join("backup"));
    let before_backup = acknowledged();
    run(save, "", WAIT_TIMEOUT).expect_success();
    // One command can be committed without being acknowledged yet.
    let in_backup = before_backup..=acknowledged() + 1;
    cluster.kill(1)?;
    let counts = Counts {
        in_backup,
        in_directory: acknowledged()..=acknowledged() + 1,
    };
    fs::write(fixture.join("counts.json"), serde_json::to_vec(&counts)?)?;
    Ok(fs::rename(format!("{dir}/data-1"), fixture.join("data-1"))?)
}

fn assert_counts_on_from(config: Config, expected: &RangeInclusive<u64>) -> TestResult {
    let node = Node::start(config, Counter(0))?;
    let stored = node.propose("+1").wait()?.output - 1;
    assert!(
        expected.contains(&stored),
        "{stored} is not in {expected:?}"
    );
    Ok(node.stop().wait()?)
}

#[test]
fn embedded_state_and_its_backup_open_whole_and_accept_commands() -> TestResult {
    for fixture in fixtures("embedded").unpack_each(|to| write_counter(to).unwrap()) {
        let ports = PortBlock::of_fixtures()?;
        let voters = format!("1@127.0.0.1:{}", ports.base());
        let dir = fixture.path().display().to_string();
        let counts: Counts = serde_json::from_slice(&fs::read(format!("{dir}/counts.json"))?)?;
        let is_snapshot = |path: &Path| path.extension().is_some_and(|end| end == "checkpoint");
        assert!(
            contents(fixture.path())
                .iter()
                .any(|(path, _)| is_snapshot(path))
        );
        create_certificates(&dir);
        assert_counts_on_from(config(&dir, 1, &voters), &counts.in_directory)?;

        fs::remove_dir_all(format!("{dir}/data-1"))?;
        let restoring = config(&dir, 1, &voters).restore_if_empty(format!("{dir}/backup"));
        assert_counts_on_from(restoring, &counts.in_backup)?;
    }
    Ok(())
}
