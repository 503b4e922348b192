//! Tests `hosts` through real ssh servers, and `commit` against a secured quorum.

use crate::common::bench;
use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use quorate_testbed::Cluster;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

const BENCH: &str = env!("CARGO_BIN_EXE_quorate-bench");

fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{command:?}: {said}");
    said
}

#[test]
fn three_hosts_are_measured_and_left_as_they_were() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut script = Command::new("timeout");
    script.args("--signal=KILL 600 unshare --net --pid --mount-proc --kill-child sh".split(' '));
    script.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/long/hosts.sh"));
    succeeds(script.arg(BENCH).current_dir(&dir));

    let read = |name: &str| fs::read_to_string(dir.path().join("complete").join(name)).unwrap();
    let page = read("index.html");
    for text in [
        "floor: no protocol",
        "Quorate, baseline pull",
        "Quorate, split",
        "ms passed",
        "it's &lt;b> $HOME 2",
    ] {
        assert!(page.contains(text), "the page lacks {text}");
    }
    let pictures = page.matches("src=\"data:").count();
    assert_eq!(pictures + page.matches("There is no flamegraph").count(), 5);
    for name in ["load", "fetch", "loops"] {
        let log = read(&format!("{name}.hlog"));
        let entries = IntervalLogIterator::new(log.as_bytes()).map(Result::unwrap);
        let histograms = entries.filter(|entry| matches!(entry, LogEntry::Interval(_)));
        assert_eq!(
            histograms.count(),
            read(&format!("{name}.csv")).lines().count() - 1
        );
    }
}

#[test]
fn commit_logs_in_to_a_compacted_log_and_announces_its_size() {
    let mut cluster: Cluster = Cluster::new(env!("CARGO_TARGET_TMPDIR"), "dev-").unwrap();
    let (dir, port) = (cluster.directory().join("data"), cluster.base_port());
    // Under cargo, any benchmark first builds `quorate` next to itself.
    bench(&[
        "commit",
        "--clients=1",
        "--seconds=0.01",
        "--warmup-seconds=0",
    ]);
    let quorate = || Command::new(Path::new(BENCH).with_file_name("quorate"));
    let mut dev = quorate();
    dev.args([
        "dev",
        "--secure",
        "--voters=1",
        "--json",
        &format!("--base-port={port}"),
        "--dir",
    ]);
    cluster
        .spawn(0, dev.arg(&dir).stdout(Stdio::piped()))
        .unwrap();
    let mut ready = BufReader::new(cluster.process_mut(0).unwrap().stdout.take().unwrap());
    ready.read_line(&mut String::new()).unwrap();
    let access = [
        format!("--bootstrap-server=127.0.0.1:{port}"),
        format!(
            "--command-config={}",
            dir.join("certs/client.properties").display()
        ),
    ];
    succeeds(
        quorate()
            .args(["quorum", "policy", "--set=cleanup.policy=compact"])
            .args(&access),
    );

    let commit = |load: &str| {
        let words = [
            "commit",
            "--clients=4",
            "--seconds=0.5",
            "--warmup-seconds=0",
            load,
        ];
        succeeds(Command::new(BENCH).args(words).args(&access))
    };
    let said = commit("--rate=1000");
    assert!(
        said.contains("is compacted") && said.contains("about 500 records, or 0.2 MB"),
        "{said}"
    );
    commit("--library=append");

    succeeds(
        quorate()
            .args(["put", "key-00000000", "precious"])
            .args(&access),
    );
    commit("--library=conditional-put");
    let kept = quorate()
        .args(["get", "key-00000000"])
        .args(&access)
        .output()
        .unwrap();
    assert_eq!(kept.stdout.trim_ascii(), b"precious");
    cluster.stop(0).unwrap();
}
