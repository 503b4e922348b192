//! A port that the system chooses, and keeps for a node that listens there later.

use rustix::net::{
    AddressFamily, SocketFlags, SocketType, bind, getsockname, socket_with, sockopt,
};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::fd::OwnedFd;

/// A bound socket that does not listen. While it is open, the system gives its port to no other
/// socket that asks for a free one. A listener with `SO_REUSEADDR` can still name the port.
pub(super) struct FreePort {
    _socket: OwnedFd,
    number: u16,
}

impl FreePort {
    /// Takes a port at the first address of `host` that this machine has.
    pub(super) fn reserve(host: &str) -> Result<Self, String> {
        let failed = |error| format!("cannot find a free port on {host}: {error}");
        let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
        for address in format!("{host}:0").to_socket_addrs().map_err(failed)? {
            result = result.or_else(|_| Self::at(address));
        }
        result.map_err(failed)
    }

    fn at(address: SocketAddr) -> io::Result<Self> {
        let family = match address {
            SocketAddr::V4(_) => AddressFamily::INET,
            SocketAddr::V6(_) => AddressFamily::INET6,
        };
        let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        bind(&socket, &address)?;
        // Only now, so that the choice avoids ports that other such sockets hold.
        sockopt::set_socket_reuseaddr(&socket, true)?;
        let number = SocketAddr::try_from(getsockname(&socket)?)?.port();
        Ok(Self {
            _socket: socket,
            number,
        })
    }

    pub(super) fn number(&self) -> u16 {
        self.number
    }
}
