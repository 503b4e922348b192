//! Operations in flight: each owns its buffer and its file until the kernel is done with both.
//!
//! An [`Op`] is what a slot holds. For io_uring it turns into a submission entry, and later, with
//! the kernel's result, into a completion. Nothing here talks to the kernel.
//!
//! A short send can be submitted silently, so that the kernel reports it only if it fails to send
//! all bytes. That saves the loop a wake-up (`skip_success_sqe`).

use crate::buffer::AlignedBuf;
use crate::completion::CompletionKind;
use crate::parts::VectoredSend;
use crate::waker::WakeState;
use io_uring::{opcode, squeue, types};
use std::mem::size_of;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::sync::Arc;
use std::{io, ptr};

/// Maximum size of one send. The kernel copies the data, and on loopback delivers it, during
/// submission, so 1 MiB would stall the loop for half a millisecond.
const SEND_BYTES_MAX: usize = 64 * 1024;

/// Linux moves at most this many bytes in one call (MAX_RW_COUNT for 4 KiB pages).
const TRANSFER_BYTES_MAX: usize = 0x7fff_f000;

/// An I/O operation and the resources that must stay alive until it completes.
#[repr(u8)] // a plain tag is quicker to test
pub(crate) enum Op {
    Accept {
        listener: Arc<OwnedFd>,
    },
    Connect {
        socket: Arc<OwnedFd>,
        address: SocketAddr,
        /// The address as a C `sockaddr`, created when io_uring needs it.
        raw: Option<Box<SockAddr>>,
        /// Whether the thread engine has already called `connect`.
        begun: bool,
    },
    Recv {
        socket: Arc<OwnedFd>,
        buf: Vec<u8>,
    },
    Send {
        socket: Arc<OwnedFd>,
        buf: Vec<u8>,
        from: usize,
        /// Bytes sent so far by the thread engine. Always 0 on io_uring.
        sent: usize,
        /// Whether immediate success should be reported without waking the loop.
        quiet: bool,
    },
    SendParts {
        socket: Arc<OwnedFd>,
        parts: Box<VectoredSend>,
    },
    Write {
        file: Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        dsync: bool,
    },
    Flush {
        file: Arc<OwnedFd>,
    },
    /// The internal eventfd read that a wake-up completes.
    Wake {
        state: Arc<WakeState>,
    },
    /// An internal timeout that ends the ring's sleep.
    Timer {
        after: Box<types::Timespec>,
    },
}

/// The registered buffer and file indexes that an operation can use, if any.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RegisteredIndexes {
    pub(crate) buffer: Option<u16>,
    pub(crate) file: Option<u32>,
}

/// Evaluates `$entry` with `$fd` bound to the registered file index or the raw descriptor. This is
/// a macro because the two have different types.
macro_rules! on_file {
    ($known:expr, $file:expr, |$fd:ident| $entry:expr) => {
        match $known.file {
            Some(number) => {
                let $fd = types::Fixed(number);
                $entry
            }
            None => {
                let $fd = uring_fd($file);
                $entry
            }
        }
    };
}

impl Op {
    /// Returns whether this is a disk operation, which completes regardless of any peer. Only these
    /// count against the completion queue's capacity, because socket operations may wait forever.
    pub(crate) fn is_disk_io(&self) -> bool {
        matches!(self, Op::Write { .. } | Op::Flush { .. })
    }

    /// Returns whether the operation must be resubmitted after `result`: a successful accept, or an
    /// interrupted send or receive. Disk errors always go to the caller, and a connect cannot be
    /// restarted.
    pub(crate) fn needs_resubmit(&self, result: i32) -> bool {
        match self {
            Op::Accept { .. } => result >= 0,
            Op::Recv { .. } | Op::Send { .. } | Op::SendParts { .. } => result == -libc::EINTR,
            _ => false,
        }
    }

    /// Returns whether `result` is a full success, which allows a linked operation to start.
    pub(crate) fn is_full_success(&self, result: i32) -> bool {
        match self {
            Op::Write { buf, .. } => usize::try_from(result).is_ok_and(|count| count == buf.len()),
            _ => result >= 0,
        }
    }

    /// Returns a non-blocking submission entry and its length if this is a short quiet send. The
    /// kernel posts a completion for it only if it cannot send all bytes.
    pub(crate) fn skip_success_sqe(&self) -> Option<(squeue::Entry, i32)> {
        let Op::Send {
            socket,
            buf,
            from: 0,
            quiet: true,
            ..
        } = self
        else {
            return None;
        };
        (buf.len() <= SEND_BYTES_MAX).then(|| {
            let send = opcode::Send::new(
                uring_fd(socket),
                buf.as_ptr(),
                capped_transfer_len(buf.len()),
            );
            let send = send.flags(libc::MSG_NOSIGNAL | libc::MSG_WAITALL | libc::MSG_DONTWAIT);
            (
                send.build().flags(squeue::Flags::SKIP_SUCCESS),
                buf.len() as i32,
            )
        })
    }

    /// Converts a quiet send into an ordinary one if the socket buffer was full. Returns whether it
    /// must be resubmitted.
    pub(crate) fn retry_if_buffer_full(&mut self, result: i32) -> bool {
        match self {
            Op::Send { quiet, .. } => result == -libc::EAGAIN && std::mem::take(quiet),
            _ => false,
        }
    }

    /// Returns the operation's socket, or `None` for disk and internal operations.
    pub(crate) fn socket(&self) -> Option<&Arc<OwnedFd>> {
        use Op::*;
        match self {
            Accept { listener } => Some(listener),
            Connect { socket, .. }
            | Recv { socket, .. }
            | Send { socket, .. }
            | SendParts { socket, .. } => Some(socket),
            _ => None,
        }
    }

    /// Returns the source buffer if this is a file write.
    pub(crate) fn file_write_buffer(&self) -> Option<&AlignedBuf> {
        match self {
            Op::Write { buf, .. } => Some(buf),
            _ => None,
        }
    }

    /// Returns the operation's file, or `None` for socket and internal operations.
    pub(crate) fn file(&self) -> Option<&Arc<OwnedFd>> {
        match self {
            Op::Write { file, .. } | Op::Flush { file } => Some(file),
            _ => None,
        }
    }

    /// Builds the submission entry, using the registered indexes in `known`. The entry points into
    /// heap memory owned by `self`, so it stays valid when `self` moves.
    #[inline(always)]
    pub(crate) fn build_sqe(&mut self, known: RegisteredIndexes) -> squeue::Entry {
        match self {
            Op::Accept { listener } => {
                // Multishot accept could exhaust the descriptors while the loop is stalled, leaving
                // none for the log.
                let accept =
                    opcode::Accept::new(uring_fd(listener), ptr::null_mut(), ptr::null_mut());
                accept.flags(libc::SOCK_CLOEXEC).build()
            }
            Op::Connect {
                socket,
                address,
                raw,
                ..
            } => {
                let (start, len) = raw.insert(SockAddr::new(*address)).as_raw();
                opcode::Connect::new(uring_fd(socket), start, len).build()
            }
            Op::Recv { socket, buf } => {
                let spare = buf.spare_capacity_mut();
                let len = capped_transfer_len(spare.len());
                opcode::Recv::new(uring_fd(socket), spare.as_mut_ptr().cast(), len).build()
            }
            Op::Send {
                socket, buf, from, ..
            } => {
                let part = next_send_chunk(buf, *from);
                let send = opcode::Send::new(
                    uring_fd(socket),
                    part.as_ptr(),
                    capped_transfer_len(part.len()),
                );
                send.flags(libc::MSG_NOSIGNAL | libc::MSG_WAITALL).build()
            }
            Op::SendParts { socket, parts } => {
                opcode::SendMsg::new(uring_fd(socket), parts.build_msghdr())
                    .flags(libc::MSG_NOSIGNAL.cast_unsigned())
                    .build()
            }
            Op::Write {
                file,
                position,
                buf,
                dsync,
            } => {
                let start = buf.as_ptr();
                let len = capped_transfer_len(buf.len());
                let flags = if *dsync { libc::RWF_DSYNC } else { 0 };
                on_file!(known, file, |fd| match known.buffer {
                    Some(index) => opcode::WriteFixed::new(fd, start, len, index)
                        .offset(*position)
                        .rw_flags(flags)
                        .build(),
                    None => opcode::Write::new(fd, start, len)
                        .offset(*position)
                        .rw_flags(flags)
                        .build(),
                })
            }
            Op::Flush { file } => on_file!(known, file, |fd| opcode::Fsync::new(fd)
                .flags(types::FsyncFlags::DATASYNC)
                .build()),
            Op::Wake { state } => {
                let fd = types::Fd(state.raw_fd());
                opcode::Read::new(fd, state.eventfd_read_buffer_ptr(), 8).build()
            }
            Op::Timer { after } => opcode::Timeout::new(&raw const **after).build(),
        }
    }

    /// Converts the kernel's result, a count or a negated errno, into a completion. Returns `None`
    /// for internal operations.
    #[inline(always)]
    pub(crate) fn into_completion(self, result: i32) -> Option<CompletionKind> {
        Some(match self {
            Op::Accept { .. } => CompletionKind::AcceptEnded {
                error: result_to_byte_count(result).err(),
            },
            Op::Connect { .. } => CompletionKind::Connected(result_to_byte_count(result).map(drop)),
            Op::Recv { mut buf, .. } => {
                let result = result_to_byte_count(result);
                extend_by_received_bytes(&mut buf, *result.as_ref().unwrap_or(&0));
                CompletionKind::Received { buf, result }
            }
            Op::Send { buf, .. } => CompletionKind::Sent {
                buf,
                result: result_to_byte_count(result),
            },
            Op::SendParts { .. } => CompletionKind::Sent {
                buf: Vec::new(),
                result: result_to_byte_count(result),
            },
            Op::Write { buf, .. } => CompletionKind::Wrote {
                buf,
                result: result_to_byte_count(result),
            },
            Op::Flush { .. } => CompletionKind::Flushed(result_to_byte_count(result).map(drop)),
            Op::Wake { .. } | Op::Timer { .. } => return None,
        })
    }
}

/// Takes ownership of the descriptor returned by a successful accept.
pub(crate) fn accepted_socket(result: i32) -> OwnedFd {
    assert!(result >= 0, "not a descriptor: {result}");
    // SAFETY: the kernel just opened this descriptor, and it has no other owner.
    unsafe { OwnedFd::from_raw_fd(result) }
}

fn uring_fd(fd: &Arc<OwnedFd>) -> types::Fd {
    types::Fd(fd.as_raw_fd())
}

/// Returns the next chunk of `buf` to send, starting at `from`.
pub(crate) fn next_send_chunk(buf: &[u8], from: usize) -> &[u8] {
    &buf[from..buf.len().min(from + SEND_BYTES_MAX)]
}

fn capped_transfer_len(len: usize) -> u32 {
    len.min(TRANSFER_BYTES_MAX) as u32
}

fn result_to_byte_count(result: i32) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result))
}

/// Extends `buf` by the `count` bytes that the kernel wrote into its spare capacity.
pub(crate) fn extend_by_received_bytes(buf: &mut Vec<u8>, count: usize) {
    let spare = buf.capacity() - buf.len();
    assert!(count <= spare, "{count} bytes received into {spare}");
    let len = buf.len() + count;
    // SAFETY: within capacity (just checked); the kernel initialised these bytes.
    unsafe { buf.set_len(len) }
}

/// A socket address in the kernel's form.
pub(crate) enum SockAddr {
    V4(libc::sockaddr_in),
    V6(libc::sockaddr_in6),
}

impl SockAddr {
    fn new(address: SocketAddr) -> Box<SockAddr> {
        Box::new(match address {
            SocketAddr::V4(v4) => SockAddr::V4(libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: v4.port().to_be(),
                sin_addr: libc::in_addr {
                    s_addr: u32::from_ne_bytes(v4.ip().octets()),
                },
                sin_zero: [0; 8],
            }),
            SocketAddr::V6(v6) => SockAddr::V6(libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: v6.port().to_be(),
                sin6_flowinfo: v6.flowinfo(),
                sin6_addr: libc::in6_addr {
                    s6_addr: v6.ip().octets(),
                },
                sin6_scope_id: v6.scope_id(),
            }),
        })
    }

    fn as_raw(&self) -> (*const libc::sockaddr, libc::socklen_t) {
        match self {
            SockAddr::V4(v4) => (
                (&raw const *v4).cast(),
                size_of::<libc::sockaddr_in>() as u32,
            ),
            SockAddr::V6(v6) => (
                (&raw const *v6).cast(),
                size_of::<libc::sockaddr_in6>() as u32,
            ),
        }
    }
}
