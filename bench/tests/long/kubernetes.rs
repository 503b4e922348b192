//! Tests the `kubernetes` benchmark with a small cluster. `quorate-etcd` must be in the same
//! directory as `quorate-bench`.
#![cfg(feature = "peers")]

use quorate_etcd::api::messages::{Done, PutRequest, RangeRequest, RangeResponse};
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::Cluster;
use serde::Deserialize;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use tempfile::TempDir;

const BENCH: &str = env!("CARGO_BIN_EXE_quorate-bench");

/// The arguments for a small cluster with 100 leases, 100 nodes, 300 pods and 100 events.
const SMALL_CLUSTER_ARGUMENTS: &str = "\
    kubernetes --json --nodes 100 --pods-per-node 3 --event-seconds 10 \
    --watches 5 --phase-seconds 1 --limit-seconds 120";

#[derive(Debug, Deserialize)]
struct RunResult {
    writes: u64,
    events: u64,
    abandoned: u64,
    resumed_watches: u64,
    compacts: u32,
    listed_keys: u64,
    backup_mb: f64,
    replace_s: Option<f64>,
    memory_mib: Option<f64>,
}

/// Creates a temporary directory in the build directory, because `/tmp` may be a tmpfs.
fn new_dir() -> TempDir {
    TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

fn bench(dir: &TempDir, arguments: &[&str]) -> Output {
    let mut command = Command::new(BENCH);
    command
        .args(SMALL_CLUSTER_ARGUMENTS.split_whitespace())
        .args(arguments);
    command.current_dir(dir).output().unwrap()
}

fn stderr_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Parses a run's results and asserts the properties that every run must have.
fn checked_result(output: &Output) -> RunResult {
    assert!(output.status.success(), "{}", stderr_text(output));
    let [run]: [RunResult; 1] = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((run.compacts, run.abandoned), (3, 0), "{run:?}");
    // The model has 38 writes a second. Each of the three API servers gets all but the events.
    assert!(run.writes >= 150, "{run:?}");
    assert!(
        (2 * run.writes..3 * run.writes).contains(&run.events),
        "{run:?}"
    );
    // A pod is missing while it is replaced, but more events have been written by then.
    assert!(run.listed_keys >= 600, "{run:?}");
    assert!(run.backup_mb >= 2.2, "{run:?}");
    run
}

#[test]
fn watches_miss_nothing_while_the_leader_is_killed_and_replaced() {
    let dir = new_dir();
    let run = checked_result(&bench(&dir, &[]));
    assert!(run.resumed_watches > 0, "{run:?}");
    assert!(run.replace_s.is_some() && run.memory_mib.is_some());
    let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
    for phase in ["Compact", "list", "backup", "kill", "new member"] {
        assert!(read("kubernetes.csv").contains(phase), "{phase}");
        assert!(read("kubernetes.svg").contains(phase), "{phase}");
    }
    assert_eq!(dir.path().read_dir().unwrap().count(), 2, "data is left");
}

async fn put(url: &str, key: &'static str) -> Option<Client> {
    let request = PutRequest {
        key: key.into(),
        ..PutRequest::default()
    };
    let client = Client::connect(url, &Files::default()).await.ok()?;
    client.call::<Done>("KV/Put", &request).await.ok()?;
    Some(client)
}

#[test]
fn an_existing_store_keeps_its_keys_and_is_refused_if_the_prefix_is_in_use() {
    let dir = new_dir();
    let mut cluster: Cluster = Cluster::temporary(dir.path(), "member-", None).unwrap();
    let url = format!("http://127.0.0.1:{}", cluster.base_port());
    let mut command = Command::new(Path::new(BENCH).with_file_name("quorate-etcd"));
    command.args(["--listen-client-urls", &url, "--log-level", "error"]);
    command.args(["--listen-peer-urls", "http://127.0.0.1:0"]);
    command.current_dir(cluster.directory());
    let started = cluster.spawn(1, &mut command);
    started.expect("`cargo build -p quorate-etcd` has run");
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let first_put = || runtime.block_on(put(&url, "/registry/pods/real"));
    let client = cluster.wait_for("the first put", first_put).unwrap();

    let refused = bench(&dir, &["--endpoints", &url]);
    assert!(!refused.status.success());
    assert!(stderr_text(&refused).contains("has keys under /registry/"));

    let output = bench(&dir, &["--endpoints", &url, "--prefix", "/model/"]);
    assert_eq!(checked_result(&output).replace_s, None);
    for words in [
        "compacts the history of ALL keys",
        "are left out",
        "shortened",
    ] {
        assert!(
            stderr_text(&output).contains(words),
            "{}",
            stderr_text(&output)
        );
    }
    let all = RangeRequest {
        key: "/".into(),
        range_end: "0".into(),
        ..RangeRequest::default()
    };
    let left: RangeResponse = runtime.block_on(client.call("KV/Range", &all)).unwrap();
    let keys = Vec::from_iter(left.kvs.into_iter().map(|kv| kv.key));
    assert_eq!(keys, ["/registry/pods/real"]);
}
