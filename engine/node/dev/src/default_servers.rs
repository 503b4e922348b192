//! Where a command looks for a quorum if no flag and no variable names one.

use crate::layout::BASE_PORT;
use crate::plan::{ID_MAX, PEER_PORTS};
use quorate_raft::Endpoint;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// A connection on this machine takes longer only if the listener's queue is full.
const PATIENCE: Duration = Duration::from_millis(100);

/// The client port of voter 1 of `quorate dev`, and those of its other voters that run.
///
/// Another quorum may use the ports after 9092, and must not get the writes while voter 1 is down.
/// So a port counts only if the voter's port for peers is open too.
#[doc(hidden)]
#[must_use]
pub fn default_servers() -> Vec<Endpoint> {
    let is_open = |port: u16| {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        TcpStream::connect_timeout(&address, PATIENCE).is_ok()
    };
    let others = (BASE_PORT + 1..)
        .take(ID_MAX as usize - 1)
        .filter(|port| is_open(port + PEER_PORTS) && is_open(*port));
    let endpoint = |port| Endpoint {
        host: Ipv4Addr::LOCALHOST.to_string().into(),
        port,
    };
    let ports = [BASE_PORT].into_iter().chain(others);
    ports.map(endpoint).collect()
}
