//! A quorum of counters.

use quorate_engine::{Committed, Config, Node, Record, Save, Snapshot, StateMachine, Status};
use quorate_testbed::{Network, PortBlock};
use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

/// Counts proposals. `FLAW` commands show the flaws of single replicas.
#[derive(Default)]
pub struct Counter<const VERSION: u16 = 1> {
    pub count: u64,
    pub restores: u32,
    pub backups: u32,
    /// As if the state had its own files.
    pub stored_end: u64,
    pub flaw: Option<Flaw>,
    /// The time of each `apply`.
    pub delay: Duration,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Flaw {
    Panics,
    CountsTwice,
    RejectsSnapshots,
    SavePanics,
    RestoreForgets,
    NextOffsetPanics,
    StatusPanics,
}

pub const FLAW: &str = "flaw";

pub fn counter(flaw: Option<Flaw>) -> Counter {
    Counter {
        flaw,
        ..Counter::default()
    }
}

impl<const VERSION: u16> StateMachine for Counter<VERSION> {
    const NAME: &'static str = "counter";
    const VERSION: u16 = VERSION;
    type Output = u64;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
        #[allow(clippy::disallowed_methods)] // no loop runs on this thread
        std::thread::sleep(self.delay);
        self.count += match self.flaw.filter(|_| batch.value == FLAW.as_bytes()) {
            Some(Flaw::Panics) => panic!("on purpose"),
            Some(Flaw::CountsTwice) => 2,
            _ => 1,
        };
        Ok(self.count)
    }

    fn snapshot(&self) -> Option<Save> {
        if self.flaw == Some(Flaw::SavePanics) {
            return Some(Box::new(|_| panic!("on purpose")));
        }
        let bytes = self.count.to_be_bytes();
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        if self.flaw == Some(Flaw::RejectsSnapshots) {
            return Err(io::Error::other("on purpose"));
        }
        let mut bytes = [0; 8];
        snapshot.read_exact(&mut bytes)?;
        self.count = u64::from_be_bytes(bytes) - u64::from(self.flaw == Some(Flaw::RestoreForgets));
        self.restores += 1;
        Ok(())
    }

    fn next_offset(&self) -> u64 {
        assert!(self.flaw != Some(Flaw::NextOffsetPanics));
        self.stored_end
    }

    fn on_status(&mut self, status: &Status) {
        assert!(!status.leads || self.flaw != Some(Flaw::StatusPanics));
    }

    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        assert!(request != FLAW.as_bytes(), "on purpose");
        [request, self.count.to_string().as_bytes()].concat()
    }

    fn on_backup_restored(&mut self, _: u64) -> io::Result<()> {
        self.backups += 1;
        Ok(())
    }

    fn admits(record: &Record<'_>) -> bool {
        record.value.as_deref() == Some(b"admitted")
    }
}

/// The directories and ports of voters, whose ids begin at 0.
pub struct Quorum {
    dir: TempDir,
    ports: PortBlock,
    voters: u16,
    /// A node listens this far above its address, behind a relay.
    relay_distance: u16,
}

impl Quorum {
    pub fn of(voters: u16) -> Self {
        Self {
            dir: TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(),
            ports: PortBlock::acquire().unwrap(),
            voters,
            relay_distance: 0,
        }
    }

    pub fn relayed(voters: u16) -> (Self, Network) {
        let (quorum, network) = (
            Self {
                relay_distance: voters,
                ..Self::of(voters)
            },
            Network::default(),
        );
        for (id, port) in (0..voters).zip(quorum.ports.base()..) {
            network.relay(port, id.into(), port + voters).unwrap();
        }
        (quorum, network)
    }

    pub fn dir(&self, id: u16) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub fn address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base() + id)
    }

    pub fn voters(&self) -> String {
        let voters = (0..self.voters).map(|id| format!("{id}@{}", self.address(id)));
        voters.collect::<Vec<_>>().join(",")
    }

    pub fn config(&self, id: u16) -> Config {
        let listener = |number| format!("CONTROLLER://{}", self.address(number));
        let config = Config::new(self.dir(id), id.into(), &self.voters())
            .set("log.dirs.any.file.system", true)
            .set("metadata.log.max.record.bytes.between.snapshots", 65536)
            .set("internal.metadata.log.segment.bytes", 262_144);
        match self.relay_distance {
            0 => config,
            distance => config
                .set("listeners", listener(id + distance))
                .set("advertised.listeners", listener(id)),
        }
    }

    /// A new node that finds the quorum through node 0.
    pub fn joining(&self, id: u16) -> Config {
        Config::join(self.dir(id), id.into(), &self.address(id), &self.address(0)).format_if_empty()
    }

    pub fn start(&self, id: u16, flaw: Option<Flaw>) -> Node<Counter> {
        Node::start(self.config(id).format_if_empty(), counter(flaw)).unwrap()
    }

    pub fn start_all(&self) -> Vec<Node<Counter>> {
        (0..self.voters).map(|id| self.start(id, None)).collect()
    }

    /// The files of a node's log whose names have this end.
    pub fn files(&self, id: u16, end: &str) -> Vec<PathBuf> {
        let entries = self
            .dir(id)
            .join("__cluster_metadata-0")
            .read_dir()
            .unwrap()
            .flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| path.to_string_lossy().ends_with(end))
            .collect()
    }

    /// Proposes until the voter has a snapshot.
    pub fn fill(&self, id: u16, node: &Node<Counter>) {
        self.fill_until_trimmed(id, || _ = node.propose(vec![0; 20_000]).wait().unwrap());
    }

    /// Proposes until the node has removed all segments that it has now.
    pub fn fill_until_trimmed(&self, id: u16, propose: impl Fn()) {
        propose();
        let segments = self.files(id, ".log");
        until("a trimmed log", || {
            propose();
            segments.iter().all(|path| !path.exists()).then_some(())
        });
    }
}

#[allow(clippy::disallowed_methods)] // no loop runs on this thread
pub fn until<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let found = (0..1000).find_map(|_| {
        std::thread::sleep(Duration::from_millis(20));
        find()
    });
    found.unwrap_or_else(|| panic!("waited in vain for {what}"))
}

pub fn leader(nodes: &[Node<impl StateMachine>]) -> usize {
    until("a leader", || {
        nodes.iter().position(|node| node.status().leads)
    })
}

pub fn add(node: &Node<Counter>) -> u64 {
    node.propose("+1").wait().unwrap().output
}

pub fn count(node: &Node<Counter>) -> u64 {
    node.read(|state| state.count).wait().unwrap()
}

/// The value of a metric without labels.
pub fn metric(node: &Node<impl StateMachine>, name: &str) -> i64 {
    let text = node.metrics().wait().unwrap();
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value
        .unwrap_or_else(|| panic!("no {name} in {text}"))
        .parse()
        .unwrap()
}

/// Has all `nodes` save their states, and waits until each has compared them or has an alarm.
pub fn check_states<S: StateMachine>(nodes: &[Node<S>]) {
    let end = nodes[0].snapshot_now().wait().unwrap().cast_signed();
    for node in nodes {
        until("a comparison", || {
            let is_checked = metric(node, "quorate_state_checked_offset") >= end;
            (is_checked || metric(node, "quorate_state_differs") == 1).then_some(())
        });
    }
}
