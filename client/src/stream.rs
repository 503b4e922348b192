//! A client's socket: tokio's, on every loop.
//!
//! tokio's sockets also work on a tokio-uring loop. They are faster there than those of tokio-uring
//! (25 us a call instead of 32), may move between threads, and leave nothing in the kernel when a
//! call is cancelled. Nothing therefore has to know which loop it is on.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};

/// A TCP connection. It follows its client from one loop to the next.
pub(crate) struct Stream {
    socket: TcpStream,
    /// The loop that watches the socket. It may have ended.
    home: Id,
}

impl Stream {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<Self> {
        let socket = TcpStream::connect(address).await?;
        // Requests are small and awaited: never held back for more to come.
        socket.set_nodelay(true)?;
        let home = Handle::current().id();
        Ok(Self { socket, home })
    }

    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.move_here()?;
        self.socket.write_all(bytes).await
    }

    /// Reads into the free capacity of `buffer`; 0 is the end.
    pub(crate) async fn read(&mut self, buffer: &mut Vec<u8>) -> io::Result<usize> {
        self.move_here()?;
        self.socket.read_buf(buffer).await
    }

    /// Has the present loop watch the socket, if another one did.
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
