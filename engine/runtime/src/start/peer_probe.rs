//! Finds out whether a voter may still run at an address, before a recovery gives that voter up.
//!
//! An accepted connection proves nothing, because a proxy in front of a lost node also accepts it,
//! and then closes it. A running node responds to ApiVersions or, if it uses TLS, to a ClientHello.
//! So an address is free only if both probes end without a byte. Silence on an open connection
//! counts as a node, because the kernel accepts connections for a hung process too.

use quorate_raft::Endpoint;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a proxy may take to give up on its backend and close the connection.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// An ApiVersions request in version 0, which every node serves before a login.
const API_VERSIONS_REQUEST: &[u8] = b"\0\0\0\x11\0\x12\0\0\0\0\0\x01\0\x07quorate";

/// Returns whether a running or hung node may be at `endpoint`.
#[must_use]
pub fn accepts_connections(endpoint: &Endpoint) -> bool {
    let addresses = (&*endpoint.host, endpoint.port).to_socket_addrs();
    addresses.into_iter().flatten().any(|address| {
        may_have_live_peer(address, API_VERSIONS_REQUEST)
            || may_have_live_peer(address, &client_hello(endpoint, address))
    })
}

/// Returns `false` if a connection to `address` fails, or is closed without a response to `probe`.
fn may_have_live_peer(address: SocketAddr, probe: &[u8]) -> bool {
    let Ok(mut stream) = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) else {
        return false;
    };
    let received = stream
        .set_read_timeout(Some(RESPONSE_TIMEOUT))
        .and_then(|()| stream.write_all(probe))
        .and_then(|()| stream.read(&mut [0]));
    match received {
        Ok(bytes) => bytes > 0,
        Err(error) => !matches!(
            error.kind(),
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
        ),
    }
}

/// Returns the start of a TLS handshake. It names the host, because a proxy may route by that name.
fn client_hello(endpoint: &Endpoint, address: SocketAddr) -> Vec<u8> {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let config = ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("the default provider supports the default versions")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let name = ServerName::try_from(endpoint.host.to_string()).unwrap_or(address.ip().into());
    let mut hello = Vec::new();
    ClientConnection::new(config.into(), name)
        .expect("the default configuration is valid")
        .write_tls(&mut hello)
        .expect("a vector accepts all bytes");
    hello
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    const TLS_HANDSHAKE: u8 = 0x16;

    fn probe(listener: &TcpListener) -> bool {
        let address = listener.local_addr().unwrap().to_string();
        accepts_connections(&quorate_config::parse_remote(&address).unwrap())
    }

    /// Probes a server that responds only to a request which begins with `first_byte`.
    fn probe_server(first_byte: Option<u8>) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let accepting = listener.try_clone().unwrap();
        std::thread::spawn(move || {
            for mut stream in accepting.incoming().flatten().take(2) {
                let mut request = [0; 8192];
                if stream.read(&mut request).unwrap() > 0 && Some(request[0]) == first_byte {
                    return stream.write_all(&[0x15]).unwrap();
                }
            }
        });
        probe(&listener)
    }

    #[test]
    fn peer_counts_as_down_only_if_both_probes_are_closed_without_a_response() {
        assert!(!probe_server(None));
        assert!(probe_server(Some(API_VERSIONS_REQUEST[0])));
        assert!(probe_server(Some(TLS_HANDSHAKE)));
    }

    #[test]
    fn peer_that_accepts_but_never_responds_counts_as_running() {
        assert!(probe(&TcpListener::bind("127.0.0.1:0").unwrap()));
    }
}
