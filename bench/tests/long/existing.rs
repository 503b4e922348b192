//! Tests `commit --bootstrap-server` against quorums that hold a user's data.

use crate::common::{BENCH, bench, capture_stdout, run_ok};
use quorate_testbed::{Cluster, Voters, wait_for};
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const LOAD_FLAGS: [&str; 3] = [
    "--rate=1000",
    "--library=append",
    "--library=conditional-put",
];

fn quorate_path() -> PathBuf {
    // Under cargo, any benchmark first builds `quorate` next to itself.
    bench(&[
        "commit",
        "--clients=1",
        "--seconds=0.01",
        "--warmup-seconds=0",
    ]);
    Path::new(BENCH).with_file_name("quorate")
}

fn commit_command(load: &str) -> Command {
    let mut command = Command::new(BENCH);
    command.args([
        "commit",
        "--clients=4",
        "--seconds=0.5",
        "--warmup-seconds=0",
    ]);
    command.args(load.split(' '));
    command
}

#[test]
fn a_run_on_a_secured_quorum_announces_its_size_and_preserves_existing_keys() {
    let program = quorate_path();
    let mut cluster: Cluster = Cluster::new(env!("CARGO_TARGET_TMPDIR"), "dev-").unwrap();
    let (dir, port) = (cluster.directory().join("data"), cluster.base_port());
    let mut dev = Command::new(&program);
    dev.args(["dev", "--secure", "--voters=1", "--json"]);
    dev.arg(format!("--base-port={port}"))
        .arg("--dir")
        .arg(&dir);
    cluster.spawn(0, dev.stdout(Stdio::piped())).unwrap();
    let mut ready = BufReader::new(cluster.process_mut(0).unwrap().stdout.take().unwrap());
    ready.read_line(&mut String::new()).unwrap();
    let login = dir.join("certs/client.properties");
    let access = [
        format!("--bootstrap-server=127.0.0.1:{port}"),
        format!("--command-config={}", login.display()),
    ];
    let quorate = |words: &[&str]| capture_stdout(Command::new(&program).args(words).args(&access));
    quorate(&["quorum", "policy", "--set=cleanup.policy=compact"]);
    for key in ["key-00000000", "quorate-bench", "quorate-bench/0"] {
        quorate(&["put", key, "precious"]);
    }
    let before = quorate(&["list"]);
    assert_eq!(before.matches("precious").count(), 3);

    let [said, ..] = LOAD_FLAGS.map(|load| run_ok(commit_command(load).args(&access)));
    assert!(said.contains("about 500 records, or 0.2 MB"), "{said}");
    assert_eq!(quorate(&["list"]), before);
    cluster.stop(0).unwrap();
}

#[test]
fn commit_appends_nothing_if_the_run_would_reach_a_size_limit() {
    let program = quorate_path();
    for (limit, quota, policy) in [
        ("retention.bytes", "-1", "--set=cleanup.policy=delete"),
        ("log.max.bytes", "2000000", "--set=cleanup.policy=compact"),
    ] {
        let voter = Voters::servers(1).program(&program);
        let voter = voter.setting(format!("log.max.bytes={quota}"));
        let voter = voter.start().unwrap();
        let mut change = voter.client(&["quorum", "policy", policy]);
        run_ok(change.args(["--set=conditions=off", "--set=retention.bytes=1900000"]));
        let server = format!("--bootstrap-server={}", voter.bootstrap());
        let log_length = || capture_stdout(&mut voter.client(&["tail"])).len();
        let assert_refused = |load: &str| {
            let before = log_length();
            let output = commit_command(load).arg(&server).output().unwrap();
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success(), "{load}: {said}");
            assert!(said.contains(&format!("reaches {limit}")), "{load}: {said}");
            assert_eq!(log_length(), before);
        };
        for load in ["--rate=100000", "--record-size=100000", "--library=append"] {
            assert_refused(load);
        }
        // Each of these runs appends 0.9 MB, so only the first one fits.
        run_ok(commit_command("--rate=200 --record-size=9000").arg(&server));
        if limit == "retention.bytes" {
            assert_refused("--rate=200 --record-size=9000");
            run_ok(commit_command("--rate=200 --record-size=9000 --ignore-limits").arg(&server));
        }
    }
}

#[test]
fn an_interrupted_run_deletes_its_keys_and_exits_with_the_signal() {
    let voter = Voters::servers(1).program(quorate_path()).start().unwrap();
    run_ok(&mut voter.client(&["quorum", "policy", "--set=conditions=on"]));
    let keys = || capture_stdout(&mut voter.client(&["list"]));
    let mut runs: Cluster = Cluster::new(env!("CARGO_TARGET_TMPDIR"), "commit-").unwrap();
    for (load, signal) in [
        ("--rate=1000", Signal::INT),
        ("--connections=2", Signal::TERM),
        ("--library=conditional-put", Signal::INT),
    ] {
        let mut command = Command::new(BENCH);
        command.args([
            "commit",
            "--clients=4",
            "--seconds=3600",
            "--ignore-limits",
            load,
        ]);
        command.arg(format!("--bootstrap-server={}", voter.bootstrap()));
        runs.spawn(0, &mut command).unwrap();
        wait_for("a key", || keys().contains("quorate-bench/").then_some(()));
        runs.signal(0, signal).unwrap();
        let status = runs.wait_for_end(0).unwrap();
        assert_eq!(status.signal(), Some(signal.as_raw()), "{load}");
        assert_eq!(keys(), "", "{load}");
    }
}
