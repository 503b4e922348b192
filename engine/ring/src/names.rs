//! Configures name resolution, and binds listeners to all addresses of a host.

use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};

/// Listens on every local address of `host` and returns at least one socket. An empty host means
/// all interfaces. With port 0, all sockets get the same free port.
///
/// # Errors
/// Fails if the name does not resolve or no address can be bound. Also fails if the port is in use
/// on any address, since some clients would reach another process.
pub fn bind_all(host: &str, port: u16) -> io::Result<Vec<TcpListener>> {
    if !host.is_empty() {
        return bind_addresses((host, port).to_socket_addrs()?.collect());
    }
    match bind_all("::", port) {
        // A host without IPv6: all interfaces means all of IPv4.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => bind_all("0.0.0.0", port),
        bound => bound,
    }
}

fn bind_addresses(addresses: Vec<SocketAddr>) -> io::Result<Vec<TcpListener>> {
    let mut sockets: Vec<TcpListener> = Vec::new();
    let mut failure = io::ErrorKind::AddrNotAvailable.into();
    for (index, mut address) in addresses.iter().copied().enumerate() {
        // A hosts file may list an address twice.
        if addresses[..index].contains(&address) {
            continue;
        }
        if let Some(first) = sockets.first() {
            address.set_port(first.local_addr()?.port());
        }
        match TcpListener::bind(address) {
            Ok(socket) => sockets.push(socket),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => failure = error,
        }
    }
    if sockets.is_empty() {
        Err(failure)
    } else {
        Ok(sockets)
    }
}

/// Restricts name resolution to `/etc/hosts` and DNS in a binary that links glibc statically. Does
/// nothing in other builds.
///
/// glibc would otherwise load the NSS modules in `nsswitch.conf`, which require the host's glibc
/// version.
pub fn use_built_in_resolver() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    {
        use std::ffi::{c_char, c_int};
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        // SAFETY: the declaration is that of <nss.h>. Both strings are static and end with a zero.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn at(last_bytes: &[u8], port: u16) -> Vec<SocketAddr> {
        last_bytes
            .iter()
            .map(|last| ([127, 0, 0, *last], port).into())
            .collect()
    }

    fn each_address_is_bound_once_and_a_busy_one_fails_all() {
        let sockets = bind_addresses(at(&[71, 72, 71], 0)).unwrap();
        let bound: Vec<_> = sockets
            .iter()
            .map(|one| one.local_addr().unwrap())
            .collect();
        let port = bound[0].port();
        assert_eq!(bound, at(&[71, 72], port));
        let busy = bind_addresses(at(&[73, 72], port)).unwrap_err();
        assert_eq!(busy.kind(), io::ErrorKind::AddrInUse);
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            each_address_is_bound_once_and_a_busy_one_fails_all,
        ]
    }
}
