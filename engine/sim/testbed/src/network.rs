//! A relay in front of each voter's controller listener, so that voters can be cut off from each
//! other, and their links made slow or lossy.
//!
//! As in a real network nobody is refused: what is sent waits, and arrives when the way is free
//! again. Who is at the other end of a connection stands in its first request.

use crate::conversation::{Conversation, Ear, Witness};
use quorate_raft::NodeId;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_recv_buffer_size;
use rustix::thread::set_current_timer_slack;
use std::collections::HashMap;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Where the client id stands in a request: behind length, API, version and correlation id.
const CLIENT_ID_AT: usize = 12;

/// What voters call themselves in their requests, before the id.
const PEER_NAME: &str = "raft-client-";

/// Who is no voter.
const NOBODY: NodeId = -1;

/// Between two looks whether the way is free again, or the door closed.
const PAUSE: Duration = Duration::from_millis(2);

/// So often in a second something gets through on a thin way.
const THIN_STEPS_PER_S: usize = 100;

/// What the kernel keeps for a thin way at most.
const THIN_BUFFER_BYTES: usize = 32 * 1024;

/// How long TCP waits before it sends a lost packet again.
const RESENT_AFTER: Duration = Duration::from_millis(200);

/// One direction between two voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Way {
    /// Nothing gets through.
    pub is_cut: bool,
    /// How much later everything arrives.
    pub delay: Duration,
    /// Of so many packets one is lost, and so comes late; 0: none.
    pub loses_one_of: u32,
    /// So much gets through in a second, on each connection; 0: as much as comes.
    pub bytes_per_s: u32,
}

impl Way {
    /// How much to take from the sender at once, so that bytes arrive steadily on a thin way.
    fn room(&self, most: usize) -> usize {
        match self.bytes_per_s {
            0 => most,
            rate => (rate as usize / THIN_STEPS_PER_S).clamp(1, most),
        }
    }
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { is_cut: true, .. } => write!(f, "nothing gets through"),
            Self {
                bytes_per_s: bytes_per_s @ 1..,
                ..
            } => write!(f, "{bytes_per_s} bytes get through in a second"),
            Self {
                loses_one_of: 0,
                delay,
                ..
            } => write!(f, "{delay:?} longer"),
            Self { loses_one_of, .. } => write!(f, "one packet of {loses_one_of} is lost"),
        }
    }
}

/// The ways between the voters. Its threads end with the process.
#[derive(Clone, Default)]
pub struct Network(Arc<Shared>);

#[derive(Default)]
struct Shared {
    witness: Option<Arc<dyn Witness>>,
    state: Mutex<State>,
    packets: AtomicU32,
}

#[derive(Default)]
struct State {
    /// By sender and receiver; those that are not here are free.
    ways: HashMap<(NodeId, NodeId), Way>,
    /// Voters whose ports refuse connections.
    closed: Vec<NodeId>,
    /// Who is at the ends of each connection, and its two halves, by number.
    connections: HashMap<u64, ([NodeId; 2], [TcpStream; 2])>,
    /// Connections so far.
    made: u64,
}

impl Network {
    /// Free ways, and somebody who listens to what is said on them.
    #[must_use]
    pub fn overheard_by(witness: Arc<dyn Witness>) -> Self {
        Self(Arc::new(Shared {
            witness: Some(witness),
            ..Shared::default()
        }))
    }

    /// Relays what comes to `port` to `voter`, whose listener is at `target`.
    ///
    /// # Errors
    /// The port is taken.
    pub fn relay(&self, port: u16, voter: NodeId, target: u16) -> io::Result<()> {
        let listener = TcpListener::bind(("127.0.0.1", port))?;
        let shared = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut listener = Some(listener);
            loop {
                if shared.state().closed.contains(&voter) {
                    // From now on whoever connects is refused by the kernel.
                    listener = None;
                    thread::sleep(PAUSE);
                    continue;
                }
                match &listener {
                    Some(listener) => shared.accept(listener, voter, target),
                    // Tried again, should somebody have it for a moment.
                    None => listener = TcpListener::bind(("127.0.0.1", port)).ok(),
                }
            }
        });
        Ok(())
    }

    /// A new port that leads to `target`, with `delay` in each direction. It serves any protocol.
    ///
    /// # Errors
    /// No port is free.
    #[doc(hidden)]
    pub fn delayed_port(target: u16, delay: Duration) -> io::Result<u16> {
        let network = Self::default();
        network.set_way(
            NOBODY,
            NOBODY,
            Way {
                delay,
                ..Way::default()
            },
        );
        let connect = move |near: TcpStream| {
            let far = TcpStream::connect(("127.0.0.1", target))?;
            for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
                to.set_nodelay(true)?;
                let shared = Arc::clone(&network.0);
                thread::spawn(move || shared.pass_on(from, to, [NOBODY; 2], None));
            }
            io::Result::Ok(())
        };
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        // A connection that fails is closed.
        thread::spawn(move || listener.incoming().flatten().map(connect).for_each(drop));
        Ok(port)
    }

    /// How it is from now on from one voter to another.
    pub fn set_way(&self, from: NodeId, to: NodeId, way: Way) {
        self.0.state().ways.insert((from, to), way);
    }

    /// Separates a voter from `others`.
    pub fn cut_off(&self, voter: NodeId, others: impl IntoIterator<Item = NodeId>) {
        let cut = Way {
            is_cut: true,
            ..Way::default()
        };
        for other in others {
            self.set_way(voter, other, cut);
            self.set_way(other, voter, cut);
        }
    }

    /// Frees all ways.
    pub fn heal(&self) {
        self.0.state().ways.clear();
    }

    /// Breaks all connections that a voter has with others; both ends notice.
    pub fn break_connections(&self, voter: NodeId) {
        let state = self.0.state();
        let connections = state.connections.values();
        let of_voter = connections.filter(|(ends, _)| ends.contains(&voter));
        for stream in of_voter.flat_map(|(_, streams)| streams) {
            // It may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// The process of a voter is gone: its port refuses connections, as if there were no relay.
    pub fn close(&self, voter: NodeId) {
        self.0.state().closed.push(voter);
    }

    /// The voter is there again, or soon will be.
    pub fn open(&self, voter: NodeId) {
        self.0.state().closed.retain(|closed| *closed != voter);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a connection, if one comes soon.
    fn accept(self: &Arc<Self>, listener: &TcpListener, voter: NodeId, target: u16) {
        let mut fds = [PollFd::new(listener, PollFlags::IN)];
        let timeout = Timespec::try_from(PAUSE).ok();
        if !matches!(poll(&mut fds, timeout.as_ref()), Ok(1..)) {
            return;
        }
        let Ok((stream, _)) = listener.accept() else {
            return;
        };
        let shared = Arc::clone(self);
        // A connection that fails is closed, which is all that there is to do.
        thread::spawn(move || shared.connect(stream, voter, target));
    }

    fn connect(
        self: &Arc<Self>,
        mut requester: TcpStream,
        voter: NodeId,
        target: u16,
    ) -> io::Result<()> {
        let mut first = vec![0; 4096];
        let count = requester.read(&mut first)?;
        first.truncate(count);
        let peer = peer_of(&first).unwrap_or(NOBODY);
        let ears = self.witness.clone().filter(|_| peer != NOBODY);
        let ears = ears.map(|witness| Conversation::between(peer, voter, witness));
        let [mut to_requests, to_answers] = ears.map_or([None, None], |ears| ears.map(Some));
        if let Some(ear) = &mut to_requests {
            ear.hear(&first);
        }
        self.wait_while_cut(peer, voter);
        let mut listener = TcpStream::connect(("127.0.0.1", target))?;
        listener.set_nodelay(true)?;
        requester.set_nodelay(true)?;
        listener.write_all(&first)?;
        let ends = [peer, voter];
        let number = self.remember(ends, [requester.try_clone()?, listener.try_clone()?]);
        let (back, responses) = (listener.try_clone()?, requester.try_clone()?);
        let shared = Arc::clone(self);
        let answering =
            thread::spawn(move || shared.pass_on(back, responses, [voter, peer], to_answers));
        self.pass_on(requester, listener, ends, to_requests);
        let _ = answering.join();
        self.state().connections.remove(&number);
        Ok(())
    }

    fn remember(&self, ends: [NodeId; 2], streams: [TcpStream; 2]) -> u64 {
        let mut state = self.state();
        state.made += 1;
        let number = state.made;
        state.connections.insert(number, (ends, streams));
        number
    }

    fn way(&self, from: NodeId, to: NodeId) -> Way {
        self.state()
            .ways
            .get(&(from, to))
            .copied()
            .unwrap_or_default()
    }

    fn wait_while_cut(&self, from: NodeId, to: NodeId) {
        while self.way(from, to).is_cut {
            thread::sleep(PAUSE);
        }
    }

    /// Waits as long as a thin way takes for `count` bytes. What comes meanwhile stays with the
    /// sender, as on a real link, and not in buffers of the relay.
    fn take_time(&self, from: NodeId, to: NodeId, count: usize, stream: &TcpStream) {
        let way = self.way(from, to);
        if way.bytes_per_s > 0 {
            // Without it the way is merely too fast at first.
            let _ = set_socket_recv_buffer_size(stream, THIN_BUFFER_BYTES);
            thread::sleep(Duration::from_secs(1) * count as u32 / way.bytes_per_s);
        }
    }

    /// How much later the next packet arrives.
    fn delay(&self, from: NodeId, to: NodeId) -> Duration {
        let way = self.way(from, to);
        let number = self.packets.fetch_add(1, Ordering::Relaxed);
        match way.loses_one_of > 0 && number.is_multiple_of(way.loses_one_of) {
            true => way.delay + RESENT_AFTER,
            false => way.delay,
        }
    }

    /// Passes bytes on until either end closes. As long as nothing is late this thread does it
    /// alone: each further one would cost a wake-up.
    fn pass_on(
        self: &Arc<Self>,
        mut from: TcpStream,
        mut to: TcpStream,
        [sender, receiver]: [NodeId; 2],
        mut ear: Option<Ear>,
    ) {
        let mut late: Option<Late> = None;
        let mut bytes = vec![0; 64 * 1024];
        loop {
            let room = self.way(sender, receiver).room(bytes.len());
            let Ok(count @ 1..) = from.read(&mut bytes[..room]) else {
                break;
            };
            self.take_time(sender, receiver, count, &from);
            if let Some(ear) = &mut ear {
                ear.hear(&bytes[..count]);
            }
            let delay = self.delay(sender, receiver);
            if late.is_none() && !delay.is_zero() {
                late = Late::start(self, &to, [sender, receiver]).ok();
            }
            let is_passed = match &late {
                Some(late) => late.pass(&bytes[..count], delay),
                None => {
                    self.wait_while_cut(sender, receiver);
                    to.write_all(&bytes[..count]).is_ok()
                }
            };
            if !is_passed {
                break;
            }
        }
        if let Some(late) = late {
            late.finish();
        }
        self.wait_while_cut(sender, receiver);
        // It may be closed already.
        let _ = to.shutdown(Shutdown::Both);
        let _ = from.shutdown(Shutdown::Both);
    }
}

/// Delivers what is late, in order. What is sent meanwhile is on its way as well.
struct Late {
    packets: Sender<(Instant, Vec<u8>)>,
    deliverer: JoinHandle<io::Result<()>>,
}

impl Late {
    fn start(shared: &Arc<Shared>, to: &TcpStream, ends: [NodeId; 2]) -> io::Result<Self> {
        let (packets, received) = channel::<(Instant, Vec<u8>)>();
        let (shared, mut to) = (Arc::clone(shared), to.try_clone()?);
        let deliverer = thread::spawn(move || {
            // By default a sleep may end 50 us late, as much as a short delay is long.
            set_current_timer_slack(NonZeroU64::new(1))?;
            for (due, bytes) in received {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                shared.wait_while_cut(ends[0], ends[1]);
                to.write_all(&bytes)?;
            }
            Ok(())
        });
        Ok(Self { packets, deliverer })
    }

    /// Has bytes arrive after `delay`. False: the other end has closed.
    fn pass(&self, bytes: &[u8], delay: Duration) -> bool {
        let packet = (Instant::now() + delay, bytes.to_vec());
        self.packets.send(packet).is_ok()
    }

    /// Waits until all has arrived.
    fn finish(self) {
        drop(self.packets);
        // Its error is the end of the connection, which follows anyway.
        let _ = self.deliverer.join();
    }
}

/// The id of the voter whose first request this is.
fn peer_of(request: &[u8]) -> Option<NodeId> {
    let length = request.get(CLIENT_ID_AT..CLIENT_ID_AT + 2)?;
    let length = usize::from(u16::from_be_bytes([length[0], length[1]]));
    let name = request.get(CLIENT_ID_AT + 2..CLIENT_ID_AT + 2 + length)?;
    let name = std::str::from_utf8(name).ok()?;
    name.strip_prefix(PEER_NAME)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;

    /// A relay to a listener of ours, which stands for voter 2.
    fn relayed() -> (Network, TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = listener.local_addr().unwrap().port();
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap();
        drop(free);
        let network = Network::default();
        network.relay(address.port(), 2, target).unwrap();
        (network, listener, address)
    }

    fn first_request(name: &str) -> Vec<u8> {
        let mut bytes = vec![0; CLIENT_ID_AT];
        bytes.extend((name.len() as u16).to_be_bytes());
        bytes.extend(name.as_bytes());
        bytes
    }

    #[test]
    fn voters_are_known_by_their_first_request() {
        assert_eq!(peer_of(&first_request("raft-client-3")), Some(3));
        assert_eq!(peer_of(&first_request("rdkafka")), None);
        assert_eq!(peer_of(&first_request("raft-client-3")[..20]), None);
    }

    #[test]
    fn what_is_sent_to_a_voter_that_is_cut_off_arrives_later() {
        let (network, listener, address) = relayed();
        network.cut_off(2, [3]);
        let request = first_request("raft-client-3");
        let mut requester = TcpStream::connect(address).unwrap();
        requester.write_all(&request).unwrap();
        listener.set_nonblocking(true).unwrap();
        thread::sleep(20 * PAUSE);
        assert!(listener.accept().is_err(), "it is cut off");
        network.heal();
        listener.set_nonblocking(false).unwrap();
        let mut heard = vec![0; request.len()];
        listener.accept().unwrap().0.read_exact(&mut heard).unwrap();
        assert_eq!(heard, request);
    }

    #[test]
    fn delayed_bytes_arrive_in_order_and_not_before_their_delay() {
        let delay = Duration::from_millis(20);
        let (network, listener, address) = relayed();
        let request = first_request("raft-client-3");
        let mut requester = TcpStream::connect(address).unwrap();
        requester.write_all(&request).unwrap();
        let mut heard = listener.accept().unwrap().0;
        heard.read_exact(&mut vec![0; request.len()]).unwrap();
        let way = Way {
            delay,
            ..Way::default()
        };
        network.set_way(3, 2, way);
        let start = Instant::now();
        for byte in 1..=5 {
            requester.write_all(&[byte]).unwrap();
            thread::sleep(PAUSE);
        }
        let mut bytes = [0; 5];
        heard.read_exact(&mut bytes[..1]).unwrap();
        assert!(start.elapsed() >= delay, "after {:?}", start.elapsed());
        heard.read_exact(&mut bytes[1..]).unwrap();
        assert_eq!(bytes, [1, 2, 3, 4, 5]);
    }

    #[test]
    fn delay_of_a_packet_begins_when_it_is_sent_and_not_when_the_one_before_arrives() {
        let delay = Duration::from_secs(3600);
        let (packets, received) = channel();
        let deliverer = thread::spawn(|| Ok(()));
        let late = Late { packets, deliverer };
        for byte in 1..=3 {
            let before = Instant::now();
            assert!(late.pass(&[byte], delay));
            let (due, bytes) = received.recv().unwrap();
            assert!((before + delay..=Instant::now() + delay).contains(&due));
            assert_eq!(bytes, [byte]);
        }
    }

    #[test]
    fn the_port_of_a_voter_that_is_gone_refuses_connections() {
        let (network, _listener, address) = relayed();
        network.close(2);
        let is_refused = |_: &u32| {
            thread::sleep(PAUSE);
            TcpStream::connect(address).is_err()
        };
        assert!((0..1_000).any(|number| is_refused(&number)));
        network.open(2);
        assert!((0..1_000).any(|number| !is_refused(&number)));
    }
}
