//! The node's ports: taken before the log is opened, served after.

use crate::start::error::ServerError;
use quorate_config::{Listener, ServerConfig};
use quorate_raft::Endpoint;
use quorate_security::Gate;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

/// How often a busy port is tried again, and how long after: for half a second together, so that a
/// node can be started the moment another one was killed, and a port that is really taken is told.
const BUSY_PORT_TRIES: u32 = 50;
const BUSY_PORT_PAUSE: Duration = Duration::from_millis(10);

/// Connections that may wait to be accepted; the kernel has a limit of its own (somaxconn).
const BACKLOG: i32 = 4096;

/// The sockets of some listeners. A listener has one for each address of its host.
pub(super) struct Ports(Vec<Port>);

struct Port {
    socket: Arc<OwnedFd>,
    address: SocketAddr,
    listener: Listener,
    /// The place of the listener in the configuration.
    index: usize,
}

impl Ports {
    /// Binds all listeners. They refuse connections until [`Self::listen`].
    pub(super) fn bind(listeners: &[Listener]) -> Result<Self, ServerError> {
        let mut ports = Vec::new();
        for (index, listener) in listeners.iter().enumerate() {
            let failed = |source| cannot_listen(listener, source);
            for bound in bind_patiently(&listener.bind).map_err(failed)? {
                let address = bound.local_addr().map_err(failed)?;
                // The port refuses until the log is open, so clients ask another node meanwhile.
                let _ = rustix::net::shutdown(&bound, rustix::net::Shutdown::Read);
                let _ = rustix::net::sockopt::set_socket_reuseaddr(&bound, false);
                ports.push(Port {
                    socket: Arc::new(bound.into()),
                    address,
                    listener: listener.clone(),
                    index,
                });
            }
        }
        Ok(Self(ports))
    }

    /// Takes connections from now on. Many may come at one moment, after a leader change for one.
    pub(super) fn listen(&self, kind: &str) -> Result<(), ServerError> {
        for port in &self.0 {
            // Connections of the process before this one may still be ending.
            let _ = rustix::net::sockopt::set_socket_reuseaddr(&port.socket, true);
            rustix::net::listen(&port.socket, BACKLOG)
                .map_err(|error| cannot_listen(&port.listener, error.into()))?;
            let (name, advertised) = (&port.listener.name, &port.listener.advertised);
            tracing::info!(%advertised, "{kind} listener {name} on {}", port.address);
        }
        Ok(())
    }

    pub(super) fn sockets(&self) -> Vec<Arc<OwnedFd>> {
        self.0.iter().map(|port| Arc::clone(&port.socket)).collect()
    }

    /// The gate of each socket, from the gate of each listener.
    pub(super) fn gates(&self, of_listeners: &[Gate]) -> Vec<Gate> {
        let gate = |port: &Port| of_listeners[port.index].clone();
        self.0.iter().map(gate).collect()
    }
}

fn cannot_listen(listener: &Listener, source: io::Error) -> ServerError {
    ServerError::Listen {
        name: listener.name.clone(),
        address: listener.bind.to_string(),
        source,
    }
}

/// The sockets of the admin listener; none if it is turned off. `may_move`: several nodes may share
/// a machine without a setting, so a busy default port gives way to a free one.
pub(super) fn listen_for_admin(
    config: &ServerConfig,
    may_move: bool,
) -> Result<Vec<TcpListener>, ServerError> {
    let Some(endpoint) = &config.admin_listener else {
        return Ok(Vec::new());
    };
    let may_move = may_move && !config.sets_admin_listener();
    let bound = match bind_patiently(endpoint) {
        Err(error) if may_move && error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(
                "{endpoint} is in use, so the admin listener takes a free port. Set admin.listener \
                 for a fixed one"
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

/// Fails as the start of a node would, if one of the ports that it was given is in use.
pub(super) fn check_free(config: &ServerConfig) -> Result<(), ServerError> {
    let _controllers = Ports::bind(&config.controller_listeners)?;
    let _clients = Ports::bind(&config.client_listeners)?;
    match config.sets_admin_listener() {
        true => listen_for_admin(config, false).map(drop),
        false => Ok(()),
    }
}

/// Waits a moment for a busy port: the kernel takes the ring of a killed
/// process down in the background, and with it the listeners that were waiting for connections
/// there. That was measured to last up to 12 ms after the process itself was gone.
#[allow(clippy::disallowed_methods)] // the node does not run yet
fn bind_patiently(endpoint: &Endpoint) -> io::Result<Vec<TcpListener>> {
    let listen = || quorate_ring::bind_all(&endpoint.host, endpoint.port);
    for _ in 0..BUSY_PORT_TRIES {
        match listen() {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                thread::sleep(BUSY_PORT_PAUSE);
            }
            decided => return decided,
        }
    }
    listen()
}
