//! A socket that listens, on TCP or in the file system, and its connections.

use super::socket::Stream;
use rustix::net::{RecvFlags, recv, sockopt};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

pub enum Listening {
    Tcp(TcpListener),
    Unix(UnixListener),
}

pub(super) enum Accepted {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Listening {
    /// A client of a Unix socket has no address, so the log shows it as `0.0.0.0:0`.
    pub(super) async fn accept(&self) -> io::Result<(Accepted, SocketAddr)> {
        match self {
            Self::Tcp(socket) => {
                let (stream, client) = socket.accept().await?;
                let _ = stream.set_nodelay(true);
                let _ = sockopt::set_socket_keepalive(&stream, true);
                Ok((Accepted::Tcp(stream), client))
            }
            Self::Unix(socket) => {
                let (stream, _) = socket.accept().await?;
                Ok((Accepted::Unix(stream), (Ipv4Addr::UNSPECIFIED, 0).into()))
            }
        }
    }
}

impl Accepted {
    /// The byte stays unread. `None`: the client has left.
    pub(super) async fn first_byte(&self) -> Option<u8> {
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

    pub(super) fn boxed(self) -> Box<dyn Stream> {
        match self {
            Self::Tcp(stream) => Box::new(stream),
            Self::Unix(stream) => Box::new(stream),
        }
    }
}
