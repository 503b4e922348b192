//! Opens the sockets of the URLs that a member listens on.

use super::settings::Settings;
use crate::server::handshake::Acceptor;
use crate::server::listener::{ApisByScheme, EnabledApis, Port};
use crate::server::port::ListenSocket;
use crate::url::{ClientUrl, Url};
use rustix::net::sockopt;
use std::collections::BTreeSet;
use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::sync::Arc;
use std::{fs, io};
use tokio::net::{TcpListener, TcpSocket, UnixListener, UnixStream};

/// A guard that deletes a Unix socket file on drop.
pub struct SocketFile {
    path: String,
    /// The inode number and modification time of the socket file. The time is needed because inode
    /// numbers are reused.
    inode_and_mtime: (u64, i64, i64),
}

fn read_inode_and_mtime(path: &str) -> io::Result<(u64, i64, i64)> {
    fs::symlink_metadata(path).map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // A newer process may already have replaced the socket.
        if read_inode_and_mtime(&self.path).is_ok_and(|now| now == self.inode_and_mtime) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[derive(PartialEq)]
enum BindTarget {
    /// All TCP addresses that the URL's host resolves to, of which the locally available ones are
    /// bound.
    Tcp(BTreeSet<SocketAddr>),
    Unix(String),
}

/// An address to listen on, with the first URL that refers to it and the schemes it serves.
struct ListenAddress<'a> {
    url: &'a ClientUrl,
    bind_target: BindTarget,
    apis_by_scheme: ApisByScheme,
}

fn listen_error_message(url: &ClientUrl, error: io::Error) -> String {
    format!("cannot listen on {url}: {error}. Free the address, or use another URL")
}

/// Opens the ports for clients and for metrics.
pub async fn open(settings: &Settings) -> Result<(Vec<Port>, Vec<SocketFile>), String> {
    let own = (settings.self_signed_cert.as_ref()).map(|own| Arc::clone(&own.certified_key));
    let tls = (settings.tls.clone())
        .map(|files| Acceptor::new(files, own, settings.uses_common_name_as_user))
        .transpose()?;
    let wanted = group_by_address(&settings.listen_urls, tls.as_ref())?;
    let named: Vec<SocketAddr> = (wanted.iter())
        .flat_map(|one| match &one.bind_target {
            BindTarget::Tcp(addresses) => Vec::from_iter(addresses.iter().copied()),
            BindTarget::Unix(_) => Vec::new(),
        })
        .collect();
    let mut ports = Vec::new();
    let mut files = Vec::new();
    for one in wanted {
        let failed = |error| listen_error_message(one.url, error);
        let sockets = match one.bind_target {
            BindTarget::Tcp(addresses) => bind_all(one.url, addresses, &named).map_err(failed)?,
            BindTarget::Unix(path) => {
                let socket = bind_unix(&path).await.map_err(failed)?;
                let inode_and_mtime = read_inode_and_mtime(&path).map_err(failed)?;
                files.push(SocketFile {
                    path,
                    inode_and_mtime,
                });
                vec![ListenSocket::Unix(socket)]
            }
        };
        ports.extend(sockets.into_iter().map(|socket| Port {
            socket,
            apis_by_scheme: one.apis_by_scheme.clone(),
        }));
    }
    Ok((ports, files))
}

/// Groups the listen URLs by socket address. A TLS URL and a plaintext URL can share one address.
fn group_by_address<'a>(
    urls: &'a [(ClientUrl, EnabledApis)],
    tls: Option<&Arc<Acceptor>>,
) -> Result<Vec<ListenAddress<'a>>, String> {
    let mut all: Vec<ListenAddress<'_>> = Vec::new();
    for (url, apis) in urls {
        let bind_target = match url {
            ClientUrl::Tcp(tcp) => {
                let addresses = tcp.address().to_socket_addrs();
                BindTarget::Tcp(
                    addresses
                        .map_err(|e| listen_error_message(url, e))?
                        .collect(),
                )
            }
            ClientUrl::Unix { path, .. } => BindTarget::Unix(path.clone()),
        };
        let is_fixed = url.as_tcp_url().is_none_or(|tcp| tcp.port != 0);
        let known = all
            .iter()
            .position(|one| is_fixed && one.bind_target == bind_target);
        let index = known.unwrap_or_else(|| {
            let apis_by_scheme = ApisByScheme::default();
            all.push(ListenAddress {
                url,
                bind_target,
                apis_by_scheme,
            });
            all.len() - 1
        });
        let schemes = &mut all[index].apis_by_scheme;
        let earlier = if url.is_tls() {
            let tls = Arc::clone(tls.ok_or_else(|| format!("{url} needs a certificate"))?);
            schemes.tls.replace((tls, *apis)).map(|(_, apis)| apis)
        } else {
            schemes.plaintext.replace(*apis)
        };
        if earlier.is_some_and(|earlier| earlier != *apis) {
            return Err(format!(
                "two of the --listen flags have {url}. Give each flag its own port"
            ));
        }
    }
    Ok(all)
}

/// Binds listeners for the resolved `addresses` of one URL. `named` holds the addresses of all
/// configured URLs, to avoid conflicts between IPv4 and IPv6.
fn bind_all(
    url: &ClientUrl,
    addresses: BTreeSet<SocketAddr>,
    named: &[SocketAddr],
) -> io::Result<Vec<ListenSocket>> {
    let has_other_family = |own: SocketAddr| {
        (named.iter()).any(|one| one.port() == own.port() && one.is_ipv4() != own.is_ipv4())
    };
    let bind_one = |own: SocketAddr| bind(own, own.port() != 0 && has_other_family(own));
    let mut all: Vec<_> = addresses.into_iter().map(bind_one).collect();
    if all.iter().any(Result::is_ok) {
        all.retain(|one| {
            one.as_ref()
                .err()
                .is_none_or(|error| error.kind() == io::ErrorKind::AddrInUse)
        });
    }
    let mut sockets = Vec::new();
    for socket in all {
        let socket = socket?;
        let address = socket.local_addr()?;
        if url.as_tcp_url().is_some_and(|tcp| tcp.port == 0) {
            tracing::info!(%address, "{url} was bound to a free port");
        }
        sockets.push(socket);
        // As in Go, 0.0.0.0 also covers IPv6, unless another URL binds IPv6 on this port.
        if address.is_ipv4() && address.ip().is_unspecified() && !has_other_family(address) {
            match bind((Ipv6Addr::UNSPECIFIED, address.port()).into(), true) {
                Ok(socket) => sockets.push(socket),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    tracing::warn!("{url} serves only IPv4, because its IPv6 port is in use");
                }
                // This machine has no IPv6.
                Err(_) => {}
            }
        }
    }
    Ok(sockets.into_iter().map(ListenSocket::Tcp).collect())
}

/// Binds a TCP listener. Unless `is_one_family` is true, `[::]` also accepts IPv4 connections.
fn bind(address: SocketAddr, is_one_family: bool) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, is_one_family)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(4096)
}

/// Binds a Unix socket. Replaces a stale socket left by a killed process, but never any other file.
async fn bind_unix(path: &str) -> io::Result<UnixListener> {
    if let Ok(file) = fs::symlink_metadata(path) {
        if !file.file_type().is_socket() {
            return Err(io::Error::other(
                "the file already exists and is not a socket",
            ));
        }
        let refused = UnixStream::connect(path).await.err();
        if refused.is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            fs::remove_file(path)?;
        }
    }
    UnixListener::bind(path)
}

/// Returns the address on which the engine listens for peers. On dual-stack hosts, `0.0.0.0` is
/// replaced with `[::]`.
pub fn peer_listen_address(url: &Url) -> String {
    let has_both = || TcpSocket::new_v6().is_ok_and(|one| sockopt::ipv6_v6only(&one) == Ok(false));
    if url.host == "0.0.0.0" && has_both() {
        format!("[::]:{}", url.port)
    } else {
        url.address()
    }
}
