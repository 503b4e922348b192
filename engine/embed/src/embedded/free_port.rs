//! Reserves an ephemeral port for a node that will listen on it later.

use rustix::net::{
    AddressFamily, SocketFlags, SocketType, bind, getsockname, socket_with, sockopt,
};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::fd::OwnedFd;

/// A port reservation, held by a bound socket that does not listen. The kernel will not assign the
/// port to anyone else, but a listener with `SO_REUSEADDR` can still bind it explicitly.
pub(super) struct PortReservation {
    _socket: OwnedFd,
    port: u16,
}

impl PortReservation {
    /// Reserves a port on the first address of `host` that can be bound.
    pub(super) fn reserve(host: &str) -> Result<Self, String> {
        let failed = |error| format!("cannot find a free port on {host}: {error}");
        let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
        for address in format!("{host}:0").to_socket_addrs().map_err(failed)? {
            result = result.or_else(|_| Self::bind(address));
        }
        result.map_err(failed)
    }

    fn bind(address: SocketAddr) -> io::Result<Self> {
        let family = match address {
            SocketAddr::V4(_) => AddressFamily::INET,
            SocketAddr::V6(_) => AddressFamily::INET6,
        };
        let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        bind(&socket, &address)?;
        // Set this after binding, so that the kernel avoids ports held by other reservations.
        sockopt::set_socket_reuseaddr(&socket, true)?;
        let port = SocketAddr::try_from(getsockname(&socket)?)?.port();
        Ok(Self {
            _socket: socket,
            port,
        })
    }

    pub(super) fn port(&self) -> u16 {
        self.port
    }
}
