//! The client's TCP socket, which is tokio's on every runtime.
//!
//! Even on tokio-uring, tokio's sockets are faster than the native ones (25 us per call instead of
//! 32). They can also move between threads, and leave no operation in the kernel when a call is
//! cancelled.

use socket2::SockRef;
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};

/// Maximum number of bytes that wait in the kernel to be sent. The client cannot see those bytes
/// leave, so on a slow link more of them would look like a silent server.
const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// A TCP connection that can migrate between tokio runtimes.
pub(crate) struct Stream {
    socket: TcpStream,
    /// The runtime that the socket is registered with, which may have shut down.
    runtime_id: Id,
}

impl Stream {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<Self> {
        let socket = TcpStream::connect(address).await?;
        // Requests are small and latency-sensitive, so disable Nagle's algorithm.
        socket.set_nodelay(true)?;
        // After an ordinary close, the kernel would go on retransmitting a request that the caller
        // has given up. Such a write could then overwrite a later one.
        socket.set_zero_linger()?;
        // Some sandboxes lack this option, which only refines timeouts.
        let _ = SockRef::from(&socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        let runtime_id = Handle::current().id();
        Ok(Self { socket, runtime_id })
    }

    pub(crate) fn poll_write(&mut self, cx: &mut Context, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.move_to_current_runtime()?;
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    /// Reads into the spare capacity of `buffer`. Returns 0 at the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context,
        buffer: &mut Vec<u8>,
    ) -> Poll<io::Result<usize>> {
        self.move_to_current_runtime()?;
        pin!(self.socket.read_buf(buffer)).poll(cx)
    }

    /// Asks the kernel whether the server has closed the connection.
    pub(crate) fn is_closed(&self) -> bool {
        match SockRef::from(&self.socket).peek(&mut [MaybeUninit::uninit()]) {
            Ok(count) => count == 0,
            Err(error) => error.kind() != io::ErrorKind::WouldBlock,
        }
    }

    pub(crate) fn is_on_current_runtime(&self) -> bool {
        self.runtime_id == Handle::current().id()
    }

    /// Re-registers the socket with the current runtime if the runtime has changed.
    fn move_to_current_runtime(&mut self) -> io::Result<()> {
        let here = Handle::current().id();
        if self.runtime_id != here {
            let socket = self.socket.as_fd().try_clone_to_owned()?;
            self.socket = TcpStream::from_std(socket.into())?;
            self.runtime_id = here;
        }
        Ok(())
    }
}
