//! The storage and network placement of a system's three nodes.

use quorate_testbed::Network;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The disks of a system's nodes and the network delay between them.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    /// The directory for the nodes' messages, and for their data unless they have volumes.
    pub(crate) parent: PathBuf,
    /// An empty directory for each node.
    pub(crate) volumes: Vec<PathBuf>,
    /// The one-way network delay between two nodes.
    pub(crate) delay: Duration,
}

impl Site {
    /// Returns a site whose nodes share the disk of `parent`, and have no delay.
    pub(crate) fn shared(parent: &Path) -> Self {
        Self {
            parent: parent.to_owned(),
            volumes: Vec::new(),
            delay: Duration::ZERO,
        }
    }

    /// Returns the volume of node `index`, or `shared` if it has none.
    pub(crate) fn dir<'a>(&'a self, index: usize, shared: &'a Path) -> &'a Path {
        self.volumes.get(index).map_or(shared, PathBuf::as_path)
    }

    /// Returns the address that peers should use for the local `port`, starting a relay if a delay
    /// is configured.
    pub(crate) fn peer_address(&self, port: u16) -> io::Result<SocketAddr> {
        let port = if self.delay.is_zero() {
            port
        } else {
            Network::delayed_port(port, self.delay)?
        };
        Ok(([127, 0, 0, 1], port).into())
    }
}
