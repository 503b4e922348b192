//! The bootstrap servers that commands use when neither a flag nor an environment variable names
//! any.

use crate::dev::layout::BASE_PORT;
use crate::dev::plan::{PEER_PORT_OFFSET, VOTER_ID_MAX};
use quorate_raft::Endpoint;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// The timeout for probing a local port. A loopback connection takes longer only if the listen
/// backlog is full.
const PORT_PROBE_TIMEOUT: Duration = Duration::from_millis(100);

/// Returns the default client address of voter 1 of `quorate dev`, followed by those of its other
/// running voters.
///
/// An unrelated quorum may use the ports after 9092, and must not receive writes while voter 1 is
/// down. Such a port is therefore included only if the matching peer port is open too.
#[must_use]
pub fn default_servers() -> Vec<Endpoint> {
    let is_open = |port: u16| {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        TcpStream::connect_timeout(&address, PORT_PROBE_TIMEOUT).is_ok()
    };
    let others = (BASE_PORT + 1..)
        .take(VOTER_ID_MAX as usize - 1)
        .filter(|port| is_open(port + PEER_PORT_OFFSET) && is_open(*port));
    let endpoint = |port| Endpoint {
        host: Ipv4Addr::LOCALHOST.to_string().into(),
        port,
    };
    let ports = [BASE_PORT].into_iter().chain(others);
    ports.map(endpoint).collect()
}
