//! A quorum of counters.

use quorate_engine::{Committed, Config, Node, Save, Snapshot, StateMachine};
use quorate_testbed::PortBlock;
use std::io::{self, Read};
use std::time::Duration;
use tempfile::TempDir;

/// Counts proposals. `FLAW` commands show the flaws of single replicas.
#[derive(Default)]
pub struct Counter<const VERSION: u16 = 1> {
    pub count: u64,
    pub restores: u32,
    pub flaw: Option<Flaw>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Flaw {
    Panics,
    CountsTwice,
    RejectsSnapshots,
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
        self.count += match self.flaw.filter(|_| batch.value() == FLAW.as_bytes()) {
            Some(Flaw::Panics) => panic!("on purpose"),
            Some(Flaw::CountsTwice) => 2,
            _ => 1,
        };
        Ok(self.count)
    }

    fn snapshot(&self) -> Option<Save> {
        let bytes = self.count.to_be_bytes();
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        if self.flaw == Some(Flaw::RejectsSnapshots) {
            return Err(io::Error::other("on purpose"));
        }
        let mut bytes = [0; 8];
        snapshot.read_exact(&mut bytes)?;
        self.count = u64::from_be_bytes(bytes);
        self.restores += 1;
        Ok(())
    }
}

/// The directories and ports of voters, whose ids begin at 0.
pub struct Quorum {
    dir: TempDir,
    ports: PortBlock,
    voters: u16,
}

impl Quorum {
    pub fn of(voters: u16) -> Self {
        Self {
            dir: TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(),
            ports: PortBlock::acquire().unwrap(),
            voters,
        }
    }

    pub fn address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base() + id)
    }

    pub fn config(&self, id: u16) -> Config {
        let voters: Vec<_> = (0..self.voters)
            .map(|id| format!("{id}@{}", self.address(id)))
            .collect();
        Config::new(
            self.dir.path().join(id.to_string()),
            id.into(),
            &voters.join(","),
        )
        .set("metadata.log.max.record.bytes.between.snapshots", 65536)
    }

    pub fn start(&self, id: u16, flaw: Option<Flaw>) -> Node<Counter> {
        Node::start(self.config(id).format_if_empty(), counter(flaw)).unwrap()
    }

    pub fn start_all(&self) -> Vec<Node<Counter>> {
        (0..self.voters).map(|id| self.start(id, None)).collect()
    }

    /// Proposes until the voter has a snapshot.
    pub fn fill(&self, id: u16, node: &Node<Counter>) {
        fn has_snapshot(dir: &std::path::Path) -> bool {
            dir.read_dir().into_iter().flatten().flatten().any(|entry| {
                let name = entry.file_name().into_string().unwrap();
                name.ends_with(".checkpoint") && !name.starts_with(&"0".repeat(20))
                    || has_snapshot(&entry.path())
            })
        }
        until("a snapshot", || {
            node.propose(vec![0; 20_000]).wait().unwrap();
            has_snapshot(&self.dir.path().join(id.to_string())).then_some(())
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

pub fn leader(nodes: &[Node<Counter>]) -> usize {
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
