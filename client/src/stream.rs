//! The client's TCP socket, which is tokio's on every runtime.
//!
//! Even on tokio-uring, tokio's sockets are faster than the native ones (25 us per call instead of
//! 32). They can also move between threads, and leave no operation in the kernel when a call is
//! cancelled.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};

/// A TCP connection that can migrate between tokio runtimes.
pub(crate) struct Stream {
    socket: TcpStream,
    /// The runtime that the socket is registered with, which may have shut down.
    home: Id,
}

impl Stream {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<Self> {
        let socket = TcpStream::connect(address).await?;
        // Requests are small and latency-sensitive, so disable Nagle's algorithm.
        socket.set_nodelay(true)?;
        let home = Handle::current().id();
        Ok(Self { socket, home })
    }

    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.move_here()?;
        self.socket.write_all(bytes).await
    }

    /// Reads into the spare capacity of `buffer`. Returns 0 at the end of the stream.
    pub(crate) async fn read(&mut self, buffer: &mut Vec<u8>) -> io::Result<usize> {
        self.move_here()?;
        self.socket.read_buf(buffer).await
    }

    /// Re-registers the socket with the current runtime if the runtime has changed.
    fn move_here(&mut self) -> io::Result<()> {
        let here = Handle::current().id();
        if self.home != here {
            let socket = self.socket.as_fd().try_clone_to_owned()?;
            self.socket = TcpStream::from_std(socket.into())?;
            self.home = here;
        }
        Ok(())
    }
}
