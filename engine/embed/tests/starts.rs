//! Checks that a stopped node leaks no resources. The test needs its own process to count them.

use quorate_engine::{Committed, Config, Node, Proposal, Snapshot, StateMachine};
use quorate_testbed::{
    Cluster, SKIP_BOOTSTRAP_WAIT, WAIT_TIMEOUT, capture_embedded_logs, poll_until,
};
use std::{fs, io, time::Duration};

/// The timeout for calls, which is long because other tests can keep the disk busy.
const TIMEOUT: Duration = Duration::from_secs(300);

struct Counter(u64);

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Output = u64;
    fn apply(&mut self, _: &Committed<'_>) -> io::Result<u64> {
        self.0 += 1;
        Ok(self.0)
    }
    fn restore(&mut self, _: &mut Snapshot<'_>) -> io::Result<()> {
        Err(io::Error::other("this state makes no snapshots"))
    }
}

/// Returns this process's descriptor count, thread count, signal dispositions and resource limits.
fn host() -> (usize, Vec<String>, String) {
    let read = |name| fs::read_to_string(format!("/proc/self/{name}")).unwrap();
    let is_kept = |line: &&str| {
        ["Threads", "SigIgn", "SigCgt"]
            .iter()
            .any(|key| line.starts_with(key))
    };
    let status = read("status")
        .lines()
        .filter(is_kept)
        .map(String::from)
        .collect();
    (
        fs::read_dir("/proc/self/fd").unwrap().count(),
        status,
        read("limits"),
    )
}

#[test]
fn a_thousand_node_starts_leak_no_process_resources() {
    capture_embedded_logs();
    let cluster: Cluster = Cluster::new(env!("CARGO_TARGET_TMPDIR"), "node-").unwrap();
    let voters = format!("1@127.0.0.1:{}", cluster.base_port());
    let before = host();
    for start in 1..=1000 {
        let config = Config::new(cluster.directory(), 1, &voters)
            .set("internal.metadata.log.segment.bytes", 65536)
            .set(SKIP_BOOTSTRAP_WAIT.0, start == 1)
            .format_if_empty();
        let node = Node::start(config, Counter(0)).unwrap();
        let proposal = Proposal {
            timeout: TIMEOUT,
            .."+1".into()
        };
        assert_eq!(node.propose(proposal).wait().unwrap().output, start);
        node.stop().wait().unwrap();
    }
    // The kernel still lists a thread for a moment after it has been joined.
    poll_until(WAIT_TIMEOUT, || (host() == before).then_some(()));
    assert_eq!(host(), before);
}
