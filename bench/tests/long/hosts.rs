//! Tests `hosts` through real ssh servers.

use crate::common::{BENCH, build_without_uring, run_ok};
use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn the_hosts_command_measures_three_ssh_hosts_and_cleans_up() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    build_without_uring(dir.path());
    let mut script = Command::new("timeout");
    script.args("--signal=KILL 600 unshare --net --pid --mount-proc --kill-child sh".split(' '));
    script.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/long/hosts.sh"));
    run_ok(script.arg(BENCH).current_dir(&dir));

    let read = |name: &str| fs::read_to_string(dir.path().join("complete").join(name)).unwrap();
    let page = read("index.html");
    for text in [
        "floor: no protocol",
        "Quorate, baseline pull",
        "Quorate, split",
        "ms passed",
        "</h1>\n<h2>Conclusion",
        "host 2 (root@10.77.0.2) and host 3",
        "<td>io_uring<",
        "<td>threads<",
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
