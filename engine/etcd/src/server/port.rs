//! A common interface for TCP and Unix domain listeners and their connections.

use super::socket::Stream;
use rustix::net::{RecvFlags, recv, sockopt};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

pub enum ListenSocket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

pub(super) enum AcceptedSocket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl ListenSocket {
    /// Accepts a connection. Clients of a Unix socket have no address, and are reported as
    /// `0.0.0.0:0`.
    pub(super) async fn accept(&self) -> io::Result<(AcceptedSocket, SocketAddr)> {
        match self {
            Self::Tcp(socket) => {
                let (stream, client) = socket.accept().await?;
                let _ = stream.set_nodelay(true);
                let _ = sockopt::set_socket_keepalive(&stream, true);
                Ok((AcceptedSocket::Tcp(stream), client))
            }
            Self::Unix(socket) => {
                let (stream, _) = socket.accept().await?;
                Ok((
                    AcceptedSocket::Unix(stream),
                    (Ipv4Addr::UNSPECIFIED, 0).into(),
                ))
            }
        }
    }
}

impl AcceptedSocket {
    /// Peeks at the first byte without consuming it. Returns `None` if the client disconnects.
    pub(super) async fn peek_first_byte(&self) -> Option<u8> {
        let mut byte = [0];
        let count = match self {
            Self::Tcp(stream) => stream.peek(&mut byte).await,
            Self::Unix(stream) => {
                let peek = || Ok(recv(stream, &mut byte, RecvFlags::PEEK)?.0);
                stream.async_io(Interest::READABLE, peek).await
            }
        };
        (count.ok()? > 0).then_some(byte[0])
    }

    pub(super) fn into_boxed_stream(self) -> Box<dyn Stream> {
        match self {
            Self::Tcp(stream) => Box::new(stream),
            Self::Unix(stream) => Box::new(stream),
        }
    }
}
