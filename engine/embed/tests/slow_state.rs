//! A state that blocks for a minute. This test measures the memory of its process.

#[allow(dead_code)]
#[path = "embedded/quorum.rs"]
mod quorum;

use quorate_engine::{Error, Node, Proposal};
use quorum::{Quorum, counter, leader};
use std::time::Duration;

/// Other tests can keep the disk busy for longer than the default timeout.
const PATIENCE: Duration = Duration::from_secs(300);

fn resident_mib() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    (pages.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * rustix::param::page_size()) >> 20
}

#[test]
#[allow(clippy::disallowed_methods)] // no loop runs on this thread
fn a_voter_whose_state_blocks_for_a_minute_goes_on_in_bounded_memory() {
    let quorum = Quorum::of(3);
    let nodes = [0, 1, 2].map(|id| {
        let config = quorum
            .config(id)
            .format_if_empty()
            .set("internal.metadata.log.segment.bytes", 8 << 20)
            .set("metadata.log.max.record.bytes.between.snapshots", 20 << 20)
            .set("controller.quorum.fetch.timeout.ms", 5000);
        Node::start(config, counter(None)).unwrap()
    });
    let first = leader(&nodes);
    let (blocked, other) = (&nodes[first], &nodes[(first + 1) % 3]);
    let (release, gate) = std::sync::mpsc::channel::<()>();
    drop(blocked.read_stale(move |_| gate.recv()));
    let commit_mib = |mib| {
        for _ in 0..mib {
            let proposal = Proposal {
                timeout: PATIENCE,
                ..vec![1; 1 << 20].into()
            };
            other.propose(proposal).wait().unwrap();
            std::thread::sleep(Duration::from_millis(100));
        }
        resident_mib()
    };
    let (early, late) = (commit_mib(200), commit_mib(400));
    assert!(late < early + 150, "from {early} to {late} MiB");
    drop(release);
    // On a busy disk, its state needs longer for the backlog than one read waits.
    let mut reads = (0..30).map(|_| blocked.read(|state| state.count).wait());
    let count = reads.find(|read| !matches!(read, Err(Error::Unavailable(_))));
    assert_eq!(count.expect("the state catches up").unwrap(), 600);
}
