//! Socket operations on edge-triggered epoll.
//!
//! A socket is registered for both directions the first time an operation on it would block. No
//! readiness event is missed, because:
//!
//! 1. An operation is attempted before it waits. After `EAGAIN`, any progress triggers a new edge.
//! 2. Registration reports the current state, which covers the time since the first attempt.
//! 3. An event with no waiting operation can be dropped, since the next operation is attempted
//!    first.
//! 4. A short receive has drained the socket, which is equivalent to `EAGAIN`. This no longer holds
//!    after end of stream, an error or urgent data.
//!
//! Descriptor numbers are reused after a close, so a registration identifies its socket by a `Weak`
//! reference.

use crate::completion::{Completion, CompletionKind};
use crate::op::{Op, next_send_chunk};
use crate::slots::{OpKey, OpSlab};
use crate::waker::WakeState;
use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio, retry_on_intr};
use rustix::net::sockopt::socket_error;
use rustix::net::{RecvFlags, SendFlags, SocketFlags, accept_with, connect, recv, send, sendmsg};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Maximum number of events per `epoll_wait` call.
const EPOLL_EVENTS_MAX: usize = 256;

/// Maximum number of consecutive accepts on one listener before yielding to other work.
const ACCEPT_BATCH_MAX: usize = 64;

/// The epoll token of the wake-up eventfd. Sockets use their descriptor number.
const WAKEUP_EPOLL_TOKEN: u64 = u64::MAX;

/// All sockets with operations, and the epoll instance that watches them.
pub(super) struct Sockets {
    epoll: OwnedFd,
    /// Per-socket state, indexed by descriptor number.
    states_by_fd: Vec<SocketState>,
    /// Events from epoll that have not been processed yet.
    events: Vec<Event>,
    /// Listeners that hit the accept limit and may have more pending connections.
    listeners_to_resume: Vec<usize>,
}

/// The epoll registration and waiting operations of one descriptor number.
#[derive(Default)]
struct SocketState {
    /// The socket last registered under this descriptor number.
    registered_socket: Weak<OwnedFd>,
    /// Whether the last receive drained the socket and no read event has arrived since.
    is_receive_buffer_drained: bool,
    /// Whether a hang-up, error or urgent data was reported, so that a short receive no longer
    /// implies a drained socket.
    has_hangup_error_or_urgent_data: bool,
    /// Receives and accepts, oldest first.
    waiting_read_ops: VecDeque<OpKey>,
    /// Sends and connects, oldest first.
    waiting_write_ops: VecDeque<OpKey>,
}

#[derive(Clone, Copy)]
enum Direction {
    Incoming,
    Outgoing,
}

impl Direction {
    fn from_op(op: &Op) -> Direction {
        match op {
            Op::Recv { .. } | Op::Accept { .. } => Direction::Incoming,
            _ => Direction::Outgoing,
        }
    }
}

impl SocketState {
    fn waiting_ops_mut(&mut self, direction: Direction) -> &mut VecDeque<OpKey> {
        match direction {
            Direction::Incoming => &mut self.waiting_read_ops,
            Direction::Outgoing => &mut self.waiting_write_ops,
        }
    }
}

/// The outcome of attempting a socket operation.
enum AttemptOutcome {
    Ended(CompletionKind),
    /// The operation would block and must wait for an epoll event.
    Blocked,
    /// The accept limit was reached, and more connections may be pending.
    More,
}

impl Sockets {
    pub(super) fn new(wake: &WakeState) -> io::Result<Sockets> {
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        // Each write triggers a new edge, so the eventfd never needs to be read.
        let flags = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, wake, EventData::new_u64(WAKEUP_EPOLL_TOKEN), flags)?;
        Ok(Sockets {
            epoll,
            states_by_fd: Vec::new(),
            events: Vec::with_capacity(EPOLL_EVENTS_MAX),
            listeners_to_resume: Vec::new(),
        })
    }

    /// Starts a socket operation, which completes immediately or is queued on its socket.
    pub(super) fn start_op(&mut self, key: OpKey, slots: &mut OpSlab, out: &mut Vec<Completion>) {
        let slot = slots.get_mut(key);
        slot.is_submitted = true;
        let direction = Direction::from_op(&slot.op);
        let socket = slot.op.socket().expect("a socket operation");
        let number = socket.as_raw_fd() as usize;
        if matches!(slot.op, Op::Accept { .. } | Op::Connect { .. }) {
            // Sends and receives use `MSG_DONTWAIT` instead. An invalid socket fails in the
            // attempt.
            let _ = ioctl_fionbio(socket, true);
        }
        if number >= self.states_by_fd.len() {
            self.states_by_fd
                .resize_with(number + 1, SocketState::default);
        }
        let endpoint = &mut self.states_by_fd[number];
        let would_block = matches!(slot.op, Op::Recv { .. })
            && endpoint.is_receive_buffer_drained
            && Weak::as_ptr(&endpoint.registered_socket) == Arc::as_ptr(socket);
        let queue = endpoint.waiting_ops_mut(direction);
        queue.push_back(key);
        if queue.len() == 1 && !would_block {
            self.run_waiting_ops(number, direction, slots, out);
        }
    }

    /// Returns whether a listener must be retried without waiting for an event.
    pub(super) fn has_listeners_to_resume(&self) -> bool {
        !self.listeners_to_resume.is_empty()
    }

    /// Resumes the listeners that hit the accept limit.
    pub(super) fn resume_accepts(&mut self, slots: &mut OpSlab, out: &mut Vec<Completion>) {
        for number in std::mem::take(&mut self.listeners_to_resume) {
            self.run_waiting_ops(number, Direction::Incoming, slots, out);
        }
    }

    /// Returns whether there are events for [`Sockets::on_events`] to process.
    pub(super) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Waits for epoll events, returning early on a signal. The timeout is rounded up to
    /// milliseconds.
    pub(super) fn poll(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        self.events.clear();
        // A timeout beyond what the kernel can count is as good as none.
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        match epoll::wait(
            &self.epoll,
            spare_capacity(&mut self.events),
            timeout.as_ref(),
        ) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Retries the waiting operations of sockets that became ready.
    pub(super) fn on_events(&mut self, slots: &mut OpSlab, out: &mut Vec<Completion>) {
        let broken = EventFlags::HUP | EventFlags::ERR;
        for at in 0..self.events.len() {
            let data = self.events[at].data.u64();
            let flags = self.events[at].flags;
            if data == WAKEUP_EPOLL_TOKEN {
                continue;
            }
            let number = data as usize;
            self.states_by_fd[number].has_hangup_error_or_urgent_data |=
                flags.intersects(broken | EventFlags::RDHUP | EventFlags::PRI);
            if flags.intersects(EventFlags::IN | broken) {
                self.states_by_fd[number].is_receive_buffer_drained = false;
                self.run_waiting_ops(number, Direction::Incoming, slots, out);
            }
            if flags.intersects(EventFlags::OUT | broken) {
                self.run_waiting_ops(number, Direction::Outgoing, slots, out);
            }
        }
        self.events.clear();
    }

    /// Tries the operations of one direction in order, until one has to wait.
    fn run_waiting_ops(
        &mut self,
        number: usize,
        direction: Direction,
        slots: &mut OpSlab,
        out: &mut Vec<Completion>,
    ) {
        while let Some(&key) = self.states_by_fd[number].waiting_ops_mut(direction).front() {
            let slot = slots.get_mut(key);
            let user = slot.user_data;
            let kind = match attempt_socket_op(&mut slot.op, user, out) {
                AttemptOutcome::Ended(kind) => kind,
                AttemptOutcome::Blocked => {
                    let socket = slot.op.socket().expect("a socket operation").clone();
                    match self.ensure_registered(number, &socket) {
                        Ok(()) => return,
                        Err(error) => error_completion(&mut slot.op, error),
                    }
                }
                AttemptOutcome::More => {
                    if !self.listeners_to_resume.contains(&number) {
                        self.listeners_to_resume.push(number);
                    }
                    return;
                }
            };
            let endpoint = &mut self.states_by_fd[number];
            if let CompletionKind::Received { buf, result } = &kind {
                endpoint.is_receive_buffer_drained = matches!(result, Ok(1..))
                    && buf.len() < buf.capacity()
                    && !endpoint.has_hangup_error_or_urgent_data;
            }
            endpoint.waiting_ops_mut(direction).pop_front();
            slots.remove(key);
            out.push(Completion { user, kind });
        }
    }

    fn ensure_registered(&mut self, number: usize, socket: &Arc<OwnedFd>) -> io::Result<()> {
        let endpoint = &mut self.states_by_fd[number];
        // The `Weak` keeps the allocation's address from being reused for another socket.
        if Weak::as_ptr(&endpoint.registered_socket) == Arc::as_ptr(socket) {
            return Ok(());
        }
        let flags =
            EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::PRI | EventFlags::ET;
        (
            endpoint.is_receive_buffer_drained,
            endpoint.has_hangup_error_or_urgent_data,
        ) = (false, false);
        let data = EventData::new_u64(number as u64);
        match epoll::add(&self.epoll, socket, data, flags) {
            // The socket is still registered through an earlier `Arc`. Modifying the registration
            // makes the kernel report its state again.
            Err(Errno::EXIST) => epoll::modify(&self.epoll, socket, data, flags)?,
            added => added?,
        }
        endpoint.registered_socket = Arc::downgrade(socket);
        Ok(())
    }
}

/// Attempts an operation without blocking. If it finishes, its buffer moves into the completion.
fn attempt_socket_op(op: &mut Op, user: u64, out: &mut Vec<Completion>) -> AttemptOutcome {
    match op {
        Op::Accept { listener } => attempt_accept(listener, user, out),
        Op::Connect {
            socket,
            address,
            begun,
            ..
        } => attempt_connect(socket, *address, begun),
        Op::Recv { socket, buf } => attempt_recv(socket, buf),
        Op::Send {
            socket,
            buf,
            from,
            sent,
            ..
        } => attempt_send(socket, buf, *from, sent),
        Op::SendParts { socket, parts } => attempt_send_vectored(socket, &parts.buffers),
        _ => unreachable!("not a socket operation"),
    }
}

fn attempt_accept(listener: &OwnedFd, user: u64, out: &mut Vec<Completion>) -> AttemptOutcome {
    for _ in 0..ACCEPT_BATCH_MAX {
        match accept_with(listener, SocketFlags::CLOEXEC) {
            Ok(socket) => {
                let kind = CompletionKind::Accepted { socket };
                out.push(Completion { user, kind });
            }
            Err(Errno::AGAIN) => return AttemptOutcome::Blocked,
            Err(Errno::INTR | Errno::CONNABORTED) => {}
            Err(error) => {
                let error = Some(error.into());
                return AttemptOutcome::Ended(CompletionKind::AcceptEnded { error });
            }
        }
    }
    AttemptOutcome::More
}

/// Starts a connect or checks its progress. `connect` is called only once, because a second call
/// would restart it on a socket that has been shut down.
fn attempt_connect(socket: &OwnedFd, address: SocketAddr, begun: &mut bool) -> AttemptOutcome {
    let begins = !std::mem::replace(begun, true);
    let result = if begins {
        connect(socket, &address)
    } else {
        connect_result(socket)
    };
    match result {
        Ok(()) => AttemptOutcome::Ended(CompletionKind::Connected(Ok(()))),
        Err(Errno::INPROGRESS | Errno::INTR) => AttemptOutcome::Blocked,
        Err(error) => AttemptOutcome::Ended(CompletionKind::Connected(Err(error.into()))),
    }
}

/// Returns the result of a pending connect, or `INPROGRESS`.
fn connect_result(socket: &OwnedFd) -> Result<(), Errno> {
    let mut state = [PollFd::new(socket, PollFlags::OUT)];
    poll(&mut state, Some(&Timespec::default()))?;
    let state = state[0].revents();
    if !state.intersects(PollFlags::OUT | PollFlags::HUP | PollFlags::ERR) {
        return Err(Errno::INPROGRESS);
    }
    socket_error(socket)??;
    if state.contains(PollFlags::HUP) {
        Err(Errno::CONNABORTED)
    } else {
        Ok(())
    }
}

fn attempt_recv(socket: &OwnedFd, buf: &mut Vec<u8>) -> AttemptOutcome {
    let result = loop {
        match recv(socket, spare_capacity(buf), RecvFlags::DONTWAIT) {
            Ok((_, count)) => break Ok(count),
            Err(Errno::AGAIN) => return AttemptOutcome::Blocked,
            Err(Errno::INTR) => {}
            Err(error) => break Err(error.into()),
        }
    };
    let buf = std::mem::take(buf);
    AttemptOutcome::Ended(CompletionKind::Received { buf, result })
}

fn attempt_send(
    socket: &OwnedFd,
    buf: &mut Vec<u8>,
    from: usize,
    sent: &mut usize,
) -> AttemptOutcome {
    let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
    let part = next_send_chunk(buf, from);
    let result = loop {
        match send(socket, &part[*sent..], flags) {
            Ok(count) => {
                *sent += count;
                if *sent == part.len() {
                    break Ok(*sent);
                }
            }
            Err(Errno::AGAIN) => return AttemptOutcome::Blocked,
            Err(Errno::INTR) => {}
            // Report the partial send. The error will recur on the next one.
            Err(_) if *sent > 0 => break Ok(*sent),
            Err(error) => break Err(error.into()),
        }
    };
    let buf = std::mem::take(buf);
    AttemptOutcome::Ended(CompletionKind::Sent { buf, result })
}

fn attempt_send_vectored(socket: &OwnedFd, parts: &[Bytes]) -> AttemptOutcome {
    let parts: Vec<_> = parts.iter().map(|part| io::IoSlice::new(part)).collect();
    let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
    match retry_on_intr(|| sendmsg(socket, &parts, &mut Default::default(), flags)) {
        Err(Errno::AGAIN) => AttemptOutcome::Blocked,
        result => AttemptOutcome::Ended(CompletionKind::Sent {
            buf: Vec::new(),
            result: result.map_err(Into::into),
        }),
    }
}

/// Builds the error completion of an operation whose socket could not be registered.
fn error_completion(op: &mut Op, error: io::Error) -> CompletionKind {
    match op {
        Op::Accept { .. } => CompletionKind::AcceptEnded { error: Some(error) },
        Op::Connect { .. } => CompletionKind::Connected(Err(error)),
        Op::SendParts { .. } => CompletionKind::Sent {
            buf: Vec::new(),
            result: Err(error),
        },
        Op::Recv { buf, .. } => CompletionKind::Received {
            buf: std::mem::take(buf),
            result: Err(error),
        },
        Op::Send { buf, .. } => CompletionKind::Sent {
            buf: std::mem::take(buf),
            result: Err(error),
        },
        _ => unreachable!("not a socket operation"),
    }
}
