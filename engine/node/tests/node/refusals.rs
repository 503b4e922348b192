//! Tests of the startup errors of `quorate format`, `server` and `dev`. Each error is one line with
//! exit code 1, and leaves the data unchanged.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Dev, QUORATE, TestResult, WAIT_TIMEOUT, assert_refused, cluster, contents, fixed_voter,
    fixed_voters, format, quorate, run, scratch_dir, server,
};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

#[test]
fn a_second_node_on_a_directory_is_refused_and_the_first_continues() -> TestResult {
    let mut first = fixed_voter().start()?;
    let data_dir = first.data_dir(1);
    let second = fixed_voter().data_dir(1, &data_dir).configure()?;
    assert_refused(&server(second.config(1)), &[&data_dir.to_string_lossy()]);

    let link = data_dir.with_extension("link");
    symlink(&data_dir, &link)?;
    let second = fixed_voter().data_dir(1, &link).configure()?;
    assert_refused(&server(second.config(1)), &[&link.to_string_lossy()]);
    assert!(first.is_running(1));

    // The kernel releases the lock and the ports of a killed node, so a restart works immediately.
    first.kill(1)?;
    first.start_all()?;
    Ok(())
}

#[test]
fn a_busy_port_is_refused() -> TestResult {
    let voter = fixed_voter().format()?;
    let before = contents(&voter.data_dir(1));
    for address in [voter.address(1), voter.peer_address(1)] {
        let _taken = TcpListener::bind(&address)?;
        let refused = server(voter.config(1));
        assert_refused(&refused, &["cannot listen on", &address, "in use"]);
    }
    fs::remove_file(voter.data_dir(1).join(".lock"))?;
    assert_eq!(contents(&voter.data_dir(1)), before);
    Ok(())
}

#[test]
fn dev_reports_a_busy_port() -> TestResult {
    let cluster = cluster()?;
    let port = cluster.base_port() + 2;
    let _taken = TcpListener::bind(("127.0.0.1", port))?;
    let mut command = Command::new(QUORATE);
    command.args([
        "dev",
        "--json",
        "--base-port",
        &cluster.base_port().to_string(),
    ]);
    command.arg("--dir").arg(cluster.directory());
    let address = format!("127.0.0.1:{port}");
    let words = ["voter 3", &address, "in use", "--base-port"];
    assert_refused(&run(command, "", WAIT_TIMEOUT), &words);
    Ok(())
}

#[test]
fn second_dev_quorum_on_a_directory_fails_and_the_first_keeps_running() -> TestResult {
    let dir = scratch_dir();
    let first = Dev::start(dir.path(), 1, |_| ())?;
    let data = dir.path().join("data");
    let mut command = Command::new(QUORATE);
    command.args(["dev", "--json", "--dir"]).arg(&data);
    let refused = run(command, "", WAIT_TIMEOUT);
    assert_refused(&refused, &[&data.to_string_lossy(), "in use", "voter 1"]);
    let describe = [
        "quorum",
        "describe",
        "--bootstrap-server",
        &first.voters[0].address,
    ];
    quorate(&describe, "", WAIT_TIMEOUT).expect_success();
    Ok(())
}

#[test]
fn formatting_for_another_cluster_is_refused() -> TestResult {
    let voter = fixed_voter().cluster_id("the-first").format()?;
    let before = contents(&voter.data_dir(1));
    let refused = format(voter.config(1), &["--cluster-id", "the-second"]);
    assert_refused(&refused, &["the-first", "the-second", "meta.properties"]);
    assert_eq!(contents(&voter.data_dir(1)), before);
    Ok(())
}

#[test]
fn voter_with_a_wrong_cluster_id_is_rejected_and_reports_the_mismatch() -> TestResult {
    let mut voters = fixed_voters(3).start()?;
    let before = voters.leader()?;
    let stranger = 1 + before.leader_id % 3;
    voters.kill(stranger)?;
    let meta = voters.data_dir(stranger).join("meta.properties");
    let text = fs::read_to_string(&meta)?;
    let other = text.replace("cluster.id=", "cluster.id=another-");
    assert_ne!(other, text);
    fs::write(&meta, other)?;

    // The node contacts the other follower only after its fetch timeout.
    voters.set(stranger, "controller.quorum.fetch.timeout.ms=2000")?;
    let refused = server(voters.config(stranger));
    assert_refused(&refused, &["another-"]);
    assert_eq!(voters.leader()?.leader_epoch, before.leader_epoch);
    Ok(())
}

#[test]
fn misspelled_config_key_is_reported_with_its_line_and_a_suggestion() -> TestResult {
    let voter = fixed_voter().format()?;
    let text = fs::read_to_string(voter.config(1))?;
    let misspelt = text.replace("controller.quorum.voters", "controler.quorum.voters");
    let line = misspelt
        .lines()
        .position(|line| line.starts_with("controler"));
    fs::write(voter.config(1), misspelt)?;
    let line = format!("Line {}:", line.expect("the key") + 1);
    let words = ["controler.quorum.voters", "controller.quorum.voters", &line];
    assert_refused(&server(voter.config(1)), &words);
    Ok(())
}

/// The node locks the log directory as well as the data directory.
#[test]
fn second_node_with_a_symlink_to_a_locked_log_fails_to_start() -> TestResult {
    let first = fixed_voter().start()?;
    let second = fixed_voter().configure()?;
    fs::create_dir(second.data_dir(1))?;
    let meta = |dir: PathBuf| dir.join("meta.properties");
    fs::copy(meta(first.data_dir(1)), meta(second.data_dir(1)))?;
    let log = second.log_dir(1);
    symlink(first.log_dir(1), &log)?;
    let words = ["is in use by another process", &log.to_string_lossy()];
    assert_refused(&server(second.config(1)), &words);
    assert!(first.is_running(1));
    Ok(())
}
