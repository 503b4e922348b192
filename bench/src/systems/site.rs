//! The storage and network placement of a system's three nodes.

use quorate_testbed::Network;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The disks of a system's nodes and the network delay between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// The directory for the nodes' messages, and for their data unless they have volumes.
    pub(crate) base_dir: PathBuf,
    /// An empty directory for each node.
    pub(crate) volumes: Vec<PathBuf>,
    /// The one-way network delay between two nodes.
    pub(crate) peer_delay: Duration,
}

impl Site {
    /// Returns a site whose nodes share the disk of `parent`, and have no delay.
    pub(crate) fn shared_disk(parent: &Path) -> Self {
        Self {
            base_dir: parent.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the volume of node `index`, or `shared` if it has none.
    pub(crate) fn node_dir<'a>(&'a self, index: usize, shared: &'a Path) -> &'a Path {
        self.volumes.get(index).map_or(shared, PathBuf::as_path)
    }

    /// Returns the address that peers should use for the local `port`, starting a relay if a delay
    /// is configured.
    pub(crate) fn peer_address(&self, port: u16) -> io::Result<SocketAddr> {
        delayed_address(port, self.peer_delay)
    }

    /// Returns a directory on each disk that the nodes write to.
    pub(crate) fn disks(&self) -> Vec<PathBuf> {
        if self.volumes.is_empty() {
            return vec![self.base_dir.clone()];
        }
        self.volumes.clone()
    }
}

/// Returns an address that leads to the local `port` with a one-way `delay`.
pub(super) fn delayed_address(mut port: u16, delay: Duration) -> io::Result<SocketAddr> {
    if !delay.is_zero() {
        port = Network::delayed_port(port, delay)?;
    }
    Ok(([127, 0, 0, 1], port).into())
}
