//! Reads a connection's delivery progress from `TCP_INFO`.

use std::io;
use std::os::fd::{AsFd, AsRawFd};

/// Number of bytes to read from `struct tcp_info` (linux/tcp.h), available since Linux 4.6.
const TCP_INFO_BYTES: usize = 148;

/// Byte offset of `tcpi_unacked` in `struct tcp_info`.
const UNACKED_FIELD_POSITION: usize = 24;
const BYTES_ACKED_FIELD_POSITION: usize = 120;
const NOTSENT_BYTES_FIELD_POSITION: usize = 144;

/// The delivery progress of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivered {
    /// Bytes that the other end has acknowledged since the connection was made.
    pub bytes: u64,
    /// Whether all data written to the socket has been acknowledged.
    pub is_all: bool,
}

/// Returns how much data the peer of `socket` has acknowledged.
///
/// # Errors
/// Fails if `socket` is not a TCP socket or the kernel is too old.
pub fn delivered(socket: &impl AsFd) -> io::Result<Delivered> {
    let mut info = [0_u8; TCP_INFO_BYTES];
    let mut length = TCP_INFO_BYTES as libc::socklen_t;
    // SAFETY: `info` is writable for `length` bytes, and both outlive the call.
    let result = unsafe {
        libc::getsockopt(
            socket.as_fd().as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    if (length as usize) < TCP_INFO_BYTES {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let int32 =
        |at: usize| u32::from_ne_bytes([info[at], info[at + 1], info[at + 2], info[at + 3]]);
    let mut acked = [0; 8];
    acked.copy_from_slice(&info[BYTES_ACKED_FIELD_POSITION..BYTES_ACKED_FIELD_POSITION + 8]);
    Ok(Delivered {
        bytes: u64::from_ne_bytes(acked),
        is_all: int32(UNACKED_FIELD_POSITION) == 0 && int32(NOTSENT_BYTES_FIELD_POSITION) == 0,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::time::Duration;

    #[allow(clippy::disallowed_methods)] // the other end acknowledges when it likes
    fn bytes_count_as_delivered_once_the_other_end_has_them() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut receiver, _) = listener.accept().unwrap();
        let before = delivered(&sender).unwrap();
        // Fill the socket buffers while the receiver is not reading.
        sender.set_nonblocking(true).unwrap();
        let bytes = vec![7; 1 << 20];
        let mut sent = 0;
        while let Ok(count) = sender.write(&bytes) {
            sent += count;
        }
        assert!(!delivered(&sender).unwrap().is_all);
        receiver
            .set_read_timeout(Some(Duration::from_secs(30)))
            .unwrap();
        receiver.read_exact(&mut vec![0; sent]).unwrap();
        let all = (0..3_000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(10));
            delivered(&sender)
                .unwrap()
                .is_all
                .then(|| delivered(&sender).unwrap())
        });
        let all = all.expect("the last acknowledgement comes");
        assert!(all.bytes - before.bytes >= sent as u64);
    }

    fn other_sockets_are_refused() {
        let (socket, _other) = std::os::unix::net::UnixStream::pair().unwrap();
        assert!(delivered(&socket).is_err());
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            bytes_count_as_delivered_once_the_other_end_has_them,
            other_sockets_are_refused,
        ]
    }
}
