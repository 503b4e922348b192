//! An in-process quorum for application tests.

use super::config::Config;
use super::free_port::PortReservation;
use super::node::Node;
use quorate_state::{Error, StateMachine};
use std::fmt;
use tempfile::TempDir;

const VOTERS_MAX: usize = 15;

/// An in-process quorum for tests. Its voters use free ports on 127.0.0.1 and small files in a
/// temporary directory on any file system, and bootstrap without delay. Dropping it stops the nodes
/// and removes the directory.
///
/// Node ids start at 1.
pub struct TestQuorum<S: StateMachine> {
    nodes: Vec<Node<S>>,
    configs: Vec<Config>,
    /// Reservations that keep each port available while its node is stopped.
    _ports: Vec<PortReservation>,
    _dir: TempDir,
}

impl<S: StateMachine> TestQuorum<S> {
    /// Starts `voters` nodes, calling `state` to create each state machine. Returns once the quorum
    /// serves reads.
    ///
    /// # Errors
    /// [`Error::Setup`] unless there are 1 to 15 voters, or if a node cannot start.
    /// [`Error::Unavailable`] if the quorum is not ready after 10 s.
    pub fn start(voters: usize, state: impl FnMut() -> S) -> Result<Self, Error> {
        Self::start_with(voters, state, |config| config)
    }

    /// Starts a test quorum, passing each node's configuration through `configure`.
    ///
    /// # Errors
    /// See [`start`](Self::start).
    pub fn start_with(
        voters: usize,
        mut state: impl FnMut() -> S,
        mut configure: impl FnMut(Config) -> Config,
    ) -> Result<Self, Error> {
        if !(1..=VOTERS_MAX).contains(&voters) {
            let fault = format!("a test quorum has 1 to {VOTERS_MAX} voters, not {voters}");
            return Err(Error::Setup(fault));
        }
        let dir = TempDir::with_prefix("quorate-").map_err(|error| {
            Error::Setup(format!(
                "cannot create a temporary directory: {error}. Check TMPDIR"
            ))
        })?;
        let ports =
            (0..voters).map(|_| PortReservation::reserve("127.0.0.1").map_err(Error::Setup));
        let ports = ports.collect::<Result<Vec<_>, _>>()?;
        let entry = |(id, port): (i32, &PortReservation)| format!("{id}@127.0.0.1:{}", port.port());
        let list = Vec::from_iter((1..).zip(&ports).map(entry)).join(",");
        let config = |id: i32| {
            let mut config = Config::new(dir.path().join(id.to_string()), id, &list)
                .format_if_empty()
                .set("log.dirs.any.file.system", true)
                .set("internal.metadata.log.segment.bytes", 1 << 20);
            config.has_ephemeral_ports = true;
            configure(config)
        };
        let configs: Vec<Config> = (1..).take(voters).map(config).collect();
        let mut quorum = Self {
            nodes: Vec::new(),
            configs,
            _ports: ports,
            _dir: dir,
        };
        // Node 1 stands for election at once, so it comes last.
        let states: Vec<S> = (0..voters).map(|_| state()).collect();
        for (config, state) in quorum.configs.iter().zip(states).rev() {
            quorum.nodes.insert(0, Node::start(config.clone(), state)?);
        }
        // Wait for bootstrap, which needs all voters, so that the test may stop one afterwards.
        let reads = Vec::from_iter(quorum.nodes.iter().map(|node| node.read(|_| ())));
        for read in reads {
            read.wait()?;
        }
        Ok(quorum)
    }

    /// Returns all nodes in id order, including stopped ones.
    #[must_use]
    pub fn nodes(&self) -> &[Node<S>] {
        &self.nodes
    }

    /// Returns the node with the given id.
    ///
    /// # Panics
    /// Panics if there is no such node.
    #[must_use]
    pub fn node(&self, id: i32) -> &Node<S> {
        &self.nodes[self.node_index(id)]
    }

    /// Restarts node `id` with the state machine `state`, keeping its log and port. Stops the node
    /// first if it is running.
    ///
    /// # Errors
    /// See [`Node::start`].
    ///
    /// # Panics
    /// Panics if there is no such node.
    pub fn restart(&mut self, id: i32, state: S) -> Result<&Node<S>, Error> {
        let place = self.node_index(id);
        // A node that has stopped by itself can start again too.
        let _ = self.nodes[place].stop().wait();
        self.nodes[place] = Node::start(self.configs[place].clone(), state)?;
        Ok(&self.nodes[place])
    }

    fn node_index(&self, id: i32) -> usize {
        let place = (1..).take(self.nodes.len()).position(|own| own == id);
        place.unwrap_or_else(|| panic!("the ids are 1 to {}, not {id}", self.nodes.len()))
    }
}

impl<S: StateMachine> Drop for TestQuorum<S> {
    /// Stops all nodes explicitly, because a cloned handle could otherwise keep one running after
    /// its directory is removed.
    fn drop(&mut self) {
        let stopping: Vec<_> = self.nodes.iter().map(Node::stop).collect();
        for stopped in stopping {
            let _ = stopped.wait();
        }
    }
}

impl<S: StateMachine> fmt::Debug for TestQuorum<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TestQuorum").field(&self.nodes).finish()
    }
}
