//! Where the three nodes of a system keep their data, and how far apart they are.

use quorate_testbed::Network;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// By default, the nodes share one disk and nothing is between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// An empty directory for each node.
    pub(crate) volumes: Vec<PathBuf>,
    /// One way.
    pub(crate) delay: Duration,
}

impl Site {
    /// The volume of node number `index`, or else `shared`.
    pub(crate) fn dir<'a>(&'a self, index: usize, shared: &'a Path) -> &'a Path {
        self.volumes.get(index).map_or(shared, PathBuf::as_path)
    }

    /// The address at which the other nodes reach this local port.
    pub(crate) fn distant(&self, port: u16) -> io::Result<SocketAddr> {
        let port = match self.delay.is_zero() {
            true => port,
            false => Network::delayed_port(port, self.delay)?,
        };
        Ok(([127, 0, 0, 1], port).into())
    }
}
