//! The node's listening sockets, which are bound before the log is opened and accept connections
//! afterwards.

use crate::start::error::ServerError;
use quorate_config::{Listener, ServerConfig};
use quorate_raft::Endpoint;
use quorate_security::Gate;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

/// Number of retries for a port in use. They last half a second in total, which allows a restart
/// right after a kill but still reports real conflicts promptly.
const BIND_RETRIES_MAX: u32 = 50;
const BIND_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The listen backlog, which the kernel caps at `somaxconn`.
const BACKLOG: i32 = 4096;

/// The bound sockets of a set of listeners, one per resolved address.
pub(super) struct ListenerSockets(Vec<BoundSocket>);

struct BoundSocket {
    socket: Arc<OwnedFd>,
    address: SocketAddr,
    listener: Listener,
    /// The listener's index in the configuration.
    listener_index: usize,
}

impl ListenerSockets {
    /// Binds all listeners. They refuse connections until [`Self::listen`].
    pub(super) fn bind(listeners: &[Listener]) -> Result<Self, ServerError> {
        let mut ports = Vec::new();
        for (listener_index, listener) in listeners.iter().enumerate() {
            let failed = |source| listen_error(listener, source);
            for bound in bind_with_retries(&listener.bind).map_err(failed)? {
                let address = bound.local_addr().map_err(failed)?;
                // The port refuses until the log is open, so clients ask another node meanwhile.
                let _ = rustix::net::shutdown(&bound, rustix::net::Shutdown::Read);
                let _ = rustix::net::sockopt::set_socket_reuseaddr(&bound, false);
                ports.push(BoundSocket {
                    socket: Arc::new(bound.into()),
                    address,
                    listener: listener.clone(),
                    listener_index,
                });
            }
        }
        Ok(Self(ports))
    }

    /// Starts listening, with a backlog large enough for the burst after a leader change.
    pub(super) fn listen(&self, kind: &str) -> Result<(), ServerError> {
        for port in &self.0 {
            // Connections of the process before this one may still be ending.
            let _ = rustix::net::sockopt::set_socket_reuseaddr(&port.socket, true);
            rustix::net::listen(&port.socket, BACKLOG)
                .map_err(|error| listen_error(&port.listener, error.into()))?;
            let name = &port.listener.name;
            let advertised = &port.listener.advertised;
            tracing::info!(%advertised, "{kind} listener {name} on {}", port.address);
        }
        Ok(())
    }

    pub(super) fn addresses(&self) -> Vec<std::net::IpAddr> {
        self.0.iter().map(|port| port.address.ip()).collect()
    }

    pub(super) fn sockets(&self) -> Vec<Arc<OwnedFd>> {
        self.0.iter().map(|port| Arc::clone(&port.socket)).collect()
    }

    /// Returns one security gate per socket, given one per listener.
    pub(super) fn security_per_socket(&self, of_listeners: &[Gate]) -> Vec<Gate> {
        let gate = |port: &BoundSocket| of_listeners[port.listener_index].clone();
        self.0.iter().map(gate).collect()
    }
}

fn listen_error(listener: &Listener, source: io::Error) -> ServerError {
    ServerError::Listen {
        name: listener.name.clone(),
        address: listener.bind.to_string(),
        source,
    }
}

/// Binds the admin listener, if enabled. With `may_move`, a busy default port is replaced by a free
/// one, so that several nodes can share a machine.
pub(super) fn bind_admin_listener(
    config: &ServerConfig,
    may_move: bool,
) -> Result<Vec<TcpListener>, ServerError> {
    let Some(endpoint) = &config.admin_listener else {
        return Ok(Vec::new());
    };
    let may_move = may_move && !config.is_admin_listener_explicit;
    let bound = match bind_with_retries(endpoint) {
        Err(error) if may_move && error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(
                "{endpoint} is in use, so the admin listener takes a free port. Set \
                 admin.listener to choose a fixed port"
            );
            quorate_ring::bind_all(&endpoint.host, 0)
        }
        bound => bound,
    };
    bound.map_err(|source| ServerError::ListenAdmin {
        address: endpoint.to_string(),
        source,
    })
}

/// Binds the HTTP listener, if enabled. It refuses connections until the log is open.
pub(super) fn bind_http_listener(config: &ServerConfig) -> Result<ListenerSockets, ServerError> {
    let listener = config.http_listener.clone().map(|endpoint| Listener {
        name: "HTTP".to_owned(),
        bind: endpoint.clone(),
        advertised: endpoint,
    });
    ListenerSockets::bind(listener.as_slice())
}

/// Returns the error that startup would return if a configured port is in use.
pub(super) fn check_ports_free(config: &ServerConfig) -> Result<(), ServerError> {
    let _controllers = ListenerSockets::bind(&config.controller_listeners)?;
    let _clients = ListenerSockets::bind(&config.client_listeners)?;
    let _http = bind_http_listener(config)?;
    if config.is_admin_listener_explicit {
        bind_admin_listener(config, false).map(drop)
    } else {
        Ok(())
    }
}

/// Binds `endpoint`, retrying briefly if the port is in use. The kernel tears down a killed
/// process's ring asynchronously, which was measured to hold its listeners for up to 12 ms.
#[allow(clippy::disallowed_methods)] // the node does not run yet
fn bind_with_retries(endpoint: &Endpoint) -> io::Result<Vec<TcpListener>> {
    let listen = || quorate_ring::bind_all(&endpoint.host, endpoint.port);
    for _ in 0..BIND_RETRIES_MAX {
        match listen() {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                thread::sleep(BIND_RETRY_DELAY);
            }
            decided => return decided,
        }
    }
    listen()
}
