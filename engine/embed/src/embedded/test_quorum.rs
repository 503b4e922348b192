//! A whole quorum inside one process, for the tests of a program.

use super::config::Config;
use super::free_port::FreePort;
use super::node::Node;
use quorate_state::{Error, StateMachine};
use std::fmt;
use tempfile::TempDir;

const VOTERS_MAX: usize = 15;

/// Voters on free ports of 127.0.0.1, with small files in a temporary directory on any file system.
/// They begin their quorum at once. Dropping it stops them, and removes the directory.
///
/// The nodes have the ids 1, 2, 3 and so on.
pub struct TestQuorum<S: StateMachine> {
    nodes: Vec<Node<S>>,
    configs: Vec<Config>,
    /// Each port stays reserved while its node is stopped.
    _ports: Vec<FreePort>,
    _dir: TempDir,
}

impl<S: StateMachine> TestQuorum<S> {
    /// Starts `voters` nodes, each with a result of `state`. Returns when the quorum has begun.
    ///
    /// # Errors
    /// [`Error::Setup`] unless there are 1 to 15 voters, or if a node cannot start.
    /// [`Error::Unavailable`] if the quorum has not begun after 10 s.
    pub fn start(voters: usize, state: impl FnMut() -> S) -> Result<Self, Error> {
        Self::start_with(voters, state, |config| config)
    }

    /// The same, with further settings that `configure` gives to each node.
    ///
    /// # Errors
    /// As [`start`](Self::start).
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
        let ports = (0..voters).map(|_| FreePort::reserve("127.0.0.1").map_err(Error::Setup));
        let ports = ports.collect::<Result<Vec<_>, _>>()?;
        let entry = |(id, port): (i32, &FreePort)| format!("{id}@127.0.0.1:{}", port.number());
        let list = Vec::from_iter((1..).zip(&ports).map(entry)).join(",");
        let config = |id: i32| {
            let mut config = Config::new(dir.path().join(id.to_string()), id, &list)
                .format_if_empty()
                .found_with_all()
                .set("log.dirs.any.file.system", true)
                .set("internal.metadata.log.segment.bytes", 1 << 20);
            config.has_new_addresses = true;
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
        // Until then it needs all voters, so a test could not stop one.
        let reads = Vec::from_iter(quorum.nodes.iter().map(|node| node.read(|_| ())));
        for read in reads {
            read.wait()?;
        }
        Ok(quorum)
    }

    /// All nodes in the order of their ids, also those that have stopped.
    #[must_use]
    pub fn nodes(&self) -> &[Node<S>] {
        &self.nodes
    }

    /// The node with this id.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn node(&self, id: i32) -> &Node<S> {
        &self.nodes[self.place(id)]
    }

    /// Stops the node `id` if it runs, and starts it again on its log and its port, with `state`.
    ///
    /// # Errors
    /// As [`Node::start`].
    ///
    /// # Panics
    /// If there is no such node.
    pub fn restart(&mut self, id: i32, state: S) -> Result<&Node<S>, Error> {
        let place = self.place(id);
        // A node that has stopped by itself can start again too.
        let _ = self.nodes[place].stop().wait();
        self.nodes[place] = Node::start(self.configs[place].clone(), state)?;
        Ok(&self.nodes[place])
    }

    fn place(&self, id: i32) -> usize {
        let place = (1..).take(self.nodes.len()).position(|own| own == id);
        place.unwrap_or_else(|| panic!("the ids are 1 to {}, not {id}", self.nodes.len()))
    }
}

impl<S: StateMachine> Drop for TestQuorum<S> {
    /// A clone of a node may outlive the quorum, but the node must not outlive its directory.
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
