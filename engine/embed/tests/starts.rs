//! A node leaves nothing behind in its host. This test needs a process of its own.

use quorate_engine::{Committed, Config, Node, Proposal, Snapshot, StateMachine};
use quorate_testbed::PortBlock;
use std::{fs, io, time::Duration};

/// Other tests can keep the disk busy for longer than the default timeout.
const PATIENCE: Duration = Duration::from_secs(300);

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

/// The descriptors, threads, signal settings and limits of this process.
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
#[allow(clippy::disallowed_methods)] // no loop runs on this thread
fn a_thousand_starts_leave_the_host_as_it_was() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let ports = PortBlock::acquire().unwrap();
    let voters = format!("1@127.0.0.1:{}", ports.base());
    let before = host();
    for start in 1..=1000 {
        let config = Config::new(dir.path(), 1, &voters)
            .set("internal.metadata.log.segment.bytes", 65536)
            .format_if_empty();
        let node = Node::start(config, Counter(0)).unwrap();
        let proposal = Proposal {
            timeout: PATIENCE,
            .."+1".into()
        };
        assert_eq!(node.propose(proposal).wait().unwrap().output, start);
        node.stop().wait().unwrap();
    }
    // The kernel lists a thread for a moment after its end.
    for _ in (0..6000).take_while(|_| host() != before) {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(host(), before);
}
