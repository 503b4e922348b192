//! Blocks a state machine for a minute. The test measures memory, so it needs its own process.

#[allow(dead_code)]
#[path = "embedded/quorum.rs"]
mod quorum;

use quorate_engine::{Error, Node, Proposal};
use quorate_testbed::poll_until;
use quorum::{Quorum, counter, leader};
use std::time::Duration;

/// The timeout for calls, which is long because other tests can keep the disk busy.
const TIMEOUT: Duration = Duration::from_secs(300);

fn resident_mib() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    (pages.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * rustix::param::page_size()) >> 20
}

#[test]
#[allow(clippy::disallowed_methods)] // the delay is an input, and blocks no event loop
fn voter_with_a_state_machine_blocked_for_a_minute_runs_in_bounded_memory() {
    let quorum = Quorum::of(3);
    let nodes = [0, 1, 2].map(|id| {
        let config = quorum
            .config(id)
            .format_if_empty()
            .set("internal.metadata.log.segment.bytes", 8 << 20)
            .set("metadata.log.max.record.bytes.between.snapshots", 20 << 20);
        Node::start(config, counter(None)).unwrap()
    });
    quorum.wait_for_bootstrap(0..3);
    let first = leader(&nodes);
    let blocked = &nodes[first];
    let other = &nodes[(first + 1) % 3];
    let (release, gate) = std::sync::mpsc::channel::<()>();
    drop(blocked.read_stale(move |_| gate.recv()));
    let commit_mib = |mib| {
        for _ in 0..mib {
            let proposal = Proposal {
                timeout: TIMEOUT,
                ..vec![1; 1 << 20].into()
            };
            other.propose(proposal).wait().unwrap();
            // The pacing keeps the state machine blocked for a minute.
            std::thread::sleep(Duration::from_millis(100));
        }
        resident_mib()
    };
    let early = commit_mib(200);
    let late = commit_mib(400);
    assert!(late < early + 150, "from {early} to {late} MiB");
    drop(release);
    // On a busy disk, applying the backlog can take longer than the timeout of one read.
    let count = poll_until(TIMEOUT, || {
        let read = blocked.read(|state| state.count).wait();
        Some(read).filter(|read| !matches!(read, Err(Error::Unavailable(_))))
    });
    assert_eq!(count.expect("the state catches up").unwrap(), 600);
}
