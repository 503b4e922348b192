//! Runs a quorum of embedded nodes inside the test, with a counter as their state machine.
//!
//! [`Quorum`] builds the configurations and the test owns the nodes, so dropping a node stops it.
//! The helpers for proposals and reads wait as long as the harness does, because a busy machine can
//! exceed the engine's default timeout of 10 s.

use quorate_engine::{
    Applied, Committed, Config, Error, Node, Pending, Proposal, Record, Save, Snapshot,
    StateMachine, Status,
};
use quorate_testbed::{
    Cluster, FailureDetection, Network, SKIP_BOOTSTRAP_WAIT, WAIT_TIMEOUT, capture_embedded_logs,
    has_finished_bootstrap, wait_for,
};
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

/// A state machine that counts proposals, and can simulate a bug on a single replica.
#[derive(Default)]
pub struct Counter<const VERSION: u16 = 1> {
    pub count: u64,
    pub restores: u32,
    pub backups: u32,
    /// The result of `next_offset`, which simulates a state machine with its own storage.
    pub stored_end: u64,
    pub flaw: Option<Flaw>,
    /// How long each call of `apply` sleeps, to simulate a slow state machine.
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

/// The command that triggers `Panics` and `CountsTwice`. As a request, it always causes a panic.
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
        #[allow(clippy::disallowed_methods)] // the delay is an input, and blocks no event loop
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

/// The directories, ports and settings of a quorum. Node ids start at 0.
pub struct Quorum {
    pub cluster: Cluster,
    voters: u16,
    detection: FailureDetection,
    /// The voters whose next configuration skips the bootstrap wait.
    new_voters: Mutex<BTreeSet<u16>>,
    /// The voter that has an admin listener, if any.
    admin_voter: Option<u16>,
    is_founded_by_majority: bool,
    /// The distance from a relay's port to the port of the node behind it, or 0 without relays.
    relay_distance: u16,
}

impl Quorum {
    /// Reserves the resources of a quorum. Failure detection is off if there are several voters, in
    /// which case only node 0 starts the first election.
    pub fn of(voters: u16) -> Self {
        capture_embedded_logs();
        Self {
            cluster: Cluster::new(env!("CARGO_TARGET_TMPDIR"), "node-").unwrap(),
            voters,
            detection: if voters > 1 {
                FailureDetection::Off
            } else {
                FailureDetection::Default
            },
            new_voters: Mutex::new((0..voters).collect()),
            admin_voter: None,
            is_founded_by_majority: false,
            relay_distance: 0,
        }
    }

    /// Creates a quorum whose voters connect through a network that the test can partition.
    pub fn relayed(voters: u16) -> (Self, Network) {
        let mut quorum = Self::of(voters);
        quorum.relay_distance = voters;
        let network = Network::default();
        for (id, port) in (0..voters).zip(quorum.cluster.base_port()..) {
            network.relay(port, id.into(), port + voters).unwrap();
        }
        (quorum, network)
    }

    /// Chooses how the initial voters detect failures.
    pub fn detection(mut self, detection: FailureDetection) -> Self {
        self.detection = detection;
        self
    }

    /// Makes new voters listen for an existing quorum first, as they do in production. That wait
    /// lasts one fetch timeout, so this also selects the default timeouts.
    pub fn with_bootstrap_wait(mut self) -> Self {
        self.new_voters = Mutex::default();
        self.detection(FailureDetection::Default)
    }

    /// Lets a majority of the voters bootstrap the quorum.
    pub fn founded_by_majority(mut self) -> Self {
        self.is_founded_by_majority = true;
        self
    }

    /// Gives voter `id` an admin listener on [`Self::admin_address`].
    pub fn with_admin_listener(mut self, id: u16) -> Self {
        self.admin_voter = Some(id);
        self
    }

    pub fn dir(&self, id: u16) -> PathBuf {
        self.cluster.directory().join(id.to_string())
    }

    fn log_dir(&self, id: u16) -> PathBuf {
        self.dir(id).join("__cluster_metadata-0")
    }

    pub fn address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.cluster.base_port() + id)
    }

    pub fn admin_address(&self) -> String {
        format!("127.0.0.1:{}", self.cluster.free_port(0))
    }

    pub fn voters(&self) -> String {
        let voters = (0..self.voters).map(|id| format!("{id}@{}", self.address(id)));
        voters.collect::<Vec<_>>().join(",")
    }

    /// Returns the configuration of an initial voter. Only the first one for each voter skips the
    /// bootstrap wait, so that a voter whose directory was wiped looks for its quorum.
    pub fn config(&self, id: u16) -> Config {
        let listener = |number| format!("CONTROLLER://{}", self.address(number));
        let mut config = Config::new(self.dir(id), id.into(), &self.voters())
            .set("log.dirs.any.file.system", true)
            .set("metadata.log.max.record.bytes.between.snapshots", 65536)
            .set("internal.metadata.log.segment.bytes", 262_144);
        for (key, value) in self.detection.settings() {
            config = config.set(key, value);
        }
        if self.new_voters.lock().unwrap().remove(&id) {
            let (key, value) = SKIP_BOOTSTRAP_WAIT;
            config = config.set(key, value);
        }
        if self.is_founded_by_majority {
            config = config.set("quorum.founding", "majority");
        }
        if self.admin_voter == Some(id) {
            config = config.set("admin.listener", self.admin_address());
        }
        match self.relay_distance {
            0 => config,
            distance => config
                .set("listeners", listener(id + distance))
                .set("advertised.listeners", listener(id)),
        }
    }

    /// Returns the configuration of a new observer that finds the quorum through node 0.
    pub fn joining(&self, id: u16) -> Config {
        Config::join(self.dir(id), id.into(), &self.address(id), &self.address(0)).format_if_empty()
    }

    pub fn start(&self, id: u16, flaw: Option<Flaw>) -> Node<Counter> {
        Node::start(self.config(id).format_if_empty(), counter(flaw)).unwrap()
    }

    /// Starts all voters, and waits until they have finished bootstrap.
    pub fn start_all(&self) -> Vec<Node<Counter>> {
        self.start_all_with(|_| counter(None))
    }

    /// Starts all voters like [`Self::start_all`], with the state machine `state(id)` for each.
    pub fn start_all_with<S: StateMachine>(&self, mut state: impl FnMut(u16) -> S) -> Vec<Node<S>> {
        let start = |id| Node::start(self.config(id).format_if_empty(), state(id)).unwrap();
        let nodes = (0..self.voters).map(start).collect();
        self.wait_for_bootstrap(0..self.voters);
        nodes
    }

    /// Waits until each of these nodes has stored which quorum it belongs to.
    pub fn wait_for_bootstrap(&self, ids: impl IntoIterator<Item = u16>) {
        for id in ids {
            wait_for(&format!("node {id} finishes bootstrap"), || {
                has_finished_bootstrap(&self.log_dir(id)).then_some(())
            });
        }
    }

    /// Lists the files in a node's log directory whose names end with `end`.
    pub fn files(&self, id: u16, end: &str) -> Vec<PathBuf> {
        let entries = self.log_dir(id).read_dir().unwrap().flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| path.to_string_lossy().ends_with(end))
            .collect()
    }
}

/// Proposes on `node` until it has replaced its current records with a snapshot.
pub fn fill(node: &Node<impl StateMachine>) {
    fill_until_trimmed(node, || commit(node, vec![0; 20_000]).offset);
}

/// Calls `propose` until the log of `node` starts after all records that it has now. `propose`
/// returns the offset that it has committed.
///
/// The segment files do not show the log start. A node serves the records of a deleted segment from
/// memory until the deletion is durable.
pub fn fill_until_trimmed(node: &Node<impl StateMachine>, propose: impl Fn() -> u64) {
    let last = propose().cast_signed();
    wait_for("a trimmed log", || {
        propose();
        // The metric is missing until the raft loop has answered its first status request.
        let text = node.metrics().wait().unwrap();
        (find_metric(&text, "quorate_log_start_offset")? > last).then_some(())
    });
}

/// Waits until one of `nodes` leads, and returns its index.
pub fn leader(nodes: &[Node<impl StateMachine>]) -> usize {
    wait_for("a leader", || {
        nodes.iter().position(|node| node.status().leads)
    })
}

/// Gives a proposal the harness's wait limit as its timeout.
pub fn with_long_timeout<'a>(proposal: impl Into<Proposal<'a>>) -> Proposal<'a> {
    Proposal {
        timeout: WAIT_TIMEOUT,
        ..proposal.into()
    }
}

/// Proposes once, and waits until `node` has applied the proposal.
#[track_caller]
pub fn commit<'a, S: StateMachine>(
    node: &Node<S>,
    proposal: impl Into<Proposal<'a>>,
) -> Applied<S::Output> {
    node.propose(with_long_timeout(proposal)).wait().unwrap()
}

/// Repeats an idempotent call for as long as it runs into the engine's fixed timeout.
#[track_caller]
pub fn when_available<T>(mut call: impl FnMut() -> Pending<T>) -> Result<T, Error> {
    wait_for("an available quorum", || match call().wait() {
        Err(Error::Unavailable(cause)) => {
            eprintln!("still unavailable: {cause}");
            None
        }
        result => Some(result),
    })
}

/// Performs a linearizable read.
#[track_caller]
pub fn read<S: StateMachine, T: Send + 'static>(node: &Node<S>, get: fn(&S) -> T) -> T {
    when_available(|| node.read(get)).unwrap()
}

/// Increments the counter and returns its new value.
#[track_caller]
pub fn add(node: &Node<Counter>) -> u64 {
    commit(node, "+1").output
}

#[track_caller]
pub fn count(node: &Node<Counter>) -> u64 {
    read(node, |state| state.count)
}

/// Returns the value of a metric that has no labels.
pub fn metric(node: &Node<impl StateMachine>, name: &str) -> i64 {
    let text = node.metrics().wait().unwrap();
    find_metric(&text, name).unwrap_or_else(|| panic!("no {name} in {text}"))
}

fn find_metric(text: &str, name: &str) -> Option<i64> {
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    Some(value.parse().unwrap())
}
