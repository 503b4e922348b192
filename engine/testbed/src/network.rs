//! TCP relays that inject partitions, latency, packet loss and bandwidth limits between voters.
//!
//! Each voter advertises the port of a relay that forwards to its controller listener. The relay
//! identifies the connecting voter by the client id in its first request, and applies the [`Way`]
//! configured for each direction.
//!
//! Faults look as they would over real TCP. A partition does not refuse connections or drop bytes:
//! the data is held back until the link heals. A lost packet appears as a retransmission delay.
//! Bytes on one connection always arrive in order.

use crate::conversation::{ConnectionTap, FrameDecoder, Witness};
use quorate_raft::NodeId;
use rustix::net::sockopt::set_socket_recv_buffer_size;
use rustix::net::{listen, shutdown};
use rustix::thread::set_current_timer_slack;
use std::collections::HashMap;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The byte offset of the client id in a request, after the length, API key, version and
/// correlation id.
const CLIENT_ID_POSITION: usize = 12;

/// The prefix of a voter's client id, which is followed by its node id.
const CLIENT_ID_PREFIX: &str = "raft-client-";

/// The placeholder node id for an endpoint that is not a voter.
const NON_VOTER_NODE_ID: NodeId = -1;

/// The length of the accept queue of a reopened port.
const LISTEN_BACKLOG: i32 = 128;

/// The number of chunks forwarded per second on a bandwidth-limited link.
const THROTTLED_CHUNKS_PER_S: usize = 100;

/// The socket receive buffer size on a bandwidth-limited link.
const THROTTLED_BUFFER_BYTES: usize = 32 * 1024;

/// The simulated TCP retransmission timeout for a lost packet.
const RETRANSMIT_TIMEOUT: Duration = Duration::from_millis(200);

/// The faults injected into one direction of the link between two voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Way {
    /// Whether the link is partitioned, which holds back all traffic.
    pub is_cut: bool,
    /// The latency added to all traffic on the link.
    pub delay: Duration,
    /// The packet loss rate: one packet in this many is delayed as if retransmitted. 0 disables
    /// loss.
    pub loses_one_of: u32,
    /// The bandwidth limit per connection, in bytes per second. 0 means unlimited.
    pub bytes_per_s: u32,
}

impl Way {
    /// Returns the faults of a link that lets nothing through.
    #[must_use]
    pub fn severed() -> Self {
        Self {
            is_cut: true,
            ..Self::default()
        }
    }

    /// Returns how many bytes to read at once, up to `most`. A bandwidth-limited link uses small
    /// reads so that data arrives steadily.
    fn read_chunk_bytes(&self, most: usize) -> usize {
        match self.bytes_per_s {
            0 => most,
            rate => (rate as usize / THROTTLED_CHUNKS_PER_S).clamp(1, most),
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

/// A set of TCP relays that inject network faults between voters. The listener threads run until
/// the process exits.
#[derive(Clone, Default)]
pub struct Network(Arc<SharedRelayState>);

#[derive(Default)]
struct SharedRelayState {
    traffic_observer: Option<Arc<dyn Witness>>,
    state: Mutex<RelayState>,
    /// Wakes the threads that wait for a link to heal or for a port to reopen.
    state_changed: Condvar,
    packet_count: AtomicU32,
}

#[derive(Default)]
struct RelayState {
    /// Link faults, keyed by sender and receiver. Links without an entry are healthy.
    link_faults: HashMap<(NodeId, NodeId), Way>,
    /// Voters whose ports refuse connections.
    voters_refusing_connections: Vec<NodeId>,
    /// The listening socket of each relay, with the voter that it forwards to.
    listeners: Vec<(NodeId, Arc<TcpListener>)>,
    /// The node ids and the two sockets of each relayed connection, keyed by connection number.
    connections: HashMap<u64, ([NodeId; 2], [TcpStream; 2])>,
    /// The number of connections made so far, used to number them.
    connection_count: u64,
}

impl RelayState {
    fn is_link_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.link_faults
            .get(&(from, to))
            .is_some_and(|way| way.is_cut)
    }

    /// Starts or stops listening on the ports of `voter`, according to
    /// `voters_refusing_connections`. Shutting down a listening socket interrupts `accept` and
    /// refuses connections, but keeps the port bound.
    fn update_listeners(&self, voter: NodeId) {
        for (_, listener) in self.listeners.iter().filter(|(id, _)| *id == voter) {
            if self.voters_refusing_connections.contains(&voter) {
                // This fails if the socket has been shut down already.
                let _ = shutdown(listener, rustix::net::Shutdown::Read);
            } else {
                listen(listener, LISTEN_BACKLOG).expect("the relay still owns its port");
            }
        }
    }
}

impl Network {
    /// Creates a network without faults that reports the traffic between voters to `witness`.
    #[must_use]
    pub fn overheard_by(witness: Arc<dyn Witness>) -> Self {
        Self(Arc::new(SharedRelayState {
            traffic_observer: Some(witness),
            ..SharedRelayState::default()
        }))
    }

    /// Starts a relay that forwards connections from `port` to `voter`'s listener on port `target`.
    ///
    /// # Errors
    /// Returns an error if `port` cannot be bound.
    pub fn relay(&self, port: u16, voter: NodeId, target: u16) -> io::Result<()> {
        let listener = Arc::new(TcpListener::bind(("127.0.0.1", port))?);
        self.0.update(|state| {
            state.listeners.push((voter, Arc::clone(&listener)));
            state.update_listeners(voter);
        });
        let shared = Arc::clone(&self.0);
        thread::spawn(move || {
            loop {
                shared.wait_while(|state| state.voters_refusing_connections.contains(&voter));
                shared.accept(&listener, voter, target);
            }
        });
        Ok(())
    }

    /// Starts a protocol-independent relay to port `target` that adds `delay` in each direction.
    /// Returns the relay's port.
    ///
    /// # Errors
    /// Returns an error if no port is free.
    pub fn delayed_port(target: u16, delay: Duration) -> io::Result<u16> {
        let network = Self::default();
        network.set_way(
            NON_VOTER_NODE_ID,
            NON_VOTER_NODE_ID,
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
                thread::spawn(move || shared.forward(from, to, [NON_VOTER_NODE_ID; 2], None));
            }
            io::Result::Ok(())
        };
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        // A connection that fails is closed.
        thread::spawn(move || listener.incoming().flatten().map(connect).for_each(drop));
        Ok(port)
    }

    /// Sets the faults for traffic from voter `from` to voter `to`.
    pub fn set_way(&self, from: NodeId, to: NodeId, way: Way) {
        self.0.update(|state| {
            state.link_faults.insert((from, to), way);
        });
    }

    /// Delays the traffic between `voter` and `others` by half of `round_trip` in each direction.
    pub fn set_round_trip(
        &self,
        voter: NodeId,
        others: impl IntoIterator<Item = NodeId>,
        round_trip: Duration,
    ) {
        let way = Way {
            delay: round_trip / 2,
            ..Way::default()
        };
        for other in others {
            self.set_way(voter, other, way);
            self.set_way(other, voter, way);
        }
    }

    /// Partitions `voter` from `others` in both directions.
    pub fn cut_off(&self, voter: NodeId, others: impl IntoIterator<Item = NodeId>) {
        let cut = Way::severed();
        for other in others {
            self.set_way(voter, other, cut);
            self.set_way(other, voter, cut);
        }
    }

    /// Removes the faults from all links.
    pub fn heal(&self) {
        self.0.update(|state| state.link_faults.clear());
    }

    /// Shuts down all relayed connections to and from `voter`. Both ends see the connection close.
    pub fn break_connections(&self, voter: NodeId) {
        let state = self.0.state();
        let connections = state.connections.values();
        let of_voter = connections.filter(|(ends, _)| ends.contains(&voter));
        for stream in of_voter.flat_map(|(_, streams)| streams) {
            // The socket may already be closed.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Makes the relay of `voter` refuse connections, as the voter's own port does after its
    /// process exits.
    pub fn close(&self, voter: NodeId) {
        self.0.update(|state| {
            state.voters_refusing_connections.push(voter);
            state.update_listeners(voter);
        });
    }

    /// Makes the relay of `voter` accept connections again after [`Self::close`].
    pub fn open(&self, voter: NodeId) {
        self.0.update(|state| {
            state
                .voters_refusing_connections
                .retain(|closed| *closed != voter);
            state.update_listeners(voter);
        });
    }
}

impl SharedRelayState {
    fn state(&self) -> MutexGuard<'_, RelayState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state and wakes the threads in [`Self::wait_while`].
    fn update(&self, change: impl FnOnce(&mut RelayState)) {
        change(&mut self.state());
        self.state_changed.notify_all();
    }

    fn wait_while(&self, condition: impl FnMut(&mut RelayState) -> bool) {
        drop(self.state_changed.wait_while(self.state(), condition));
    }

    /// Waits for a connection and relays it on a new thread. Returns early if the port is closed.
    fn accept(self: &Arc<Self>, listener: &TcpListener, voter: NodeId, target: u16) {
        let Ok((stream, _)) = listener.accept() else {
            return;
        };
        let shared = Arc::clone(self);
        // An error closes the connection and needs no further handling.
        thread::spawn(move || shared.relay_connection(stream, voter, target));
    }

    fn relay_connection(
        self: &Arc<Self>,
        mut requester: TcpStream,
        voter: NodeId,
        target: u16,
    ) -> io::Result<()> {
        let mut first = vec![0; 4096];
        let count = requester.read(&mut first)?;
        first.truncate(count);
        let peer = parse_sender_node_id(&first).unwrap_or(NON_VOTER_NODE_ID);
        let ears = self
            .traffic_observer
            .clone()
            .filter(|_| peer != NON_VOTER_NODE_ID);
        let ears = ears.map(|witness| ConnectionTap::new_decoder_pair(peer, voter, witness));
        let [mut to_requests, to_answers] = ears.map_or([None, None], |ears| ears.map(Some));
        if let Some(ear) = &mut to_requests {
            ear.decode(&first);
        }
        // A connection that is not forwarded yet ends when its port closes, as in a real backlog.
        self.wait_while(|state| {
            state.is_link_cut(peer, voter) && !state.voters_refusing_connections.contains(&voter)
        });
        if self.state().voters_refusing_connections.contains(&voter) {
            return Ok(());
        }
        let mut listener = TcpStream::connect(("127.0.0.1", target))?;
        listener.set_nodelay(true)?;
        requester.set_nodelay(true)?;
        listener.write_all(&first)?;
        let ends = [peer, voter];
        let number =
            self.register_connection(ends, [requester.try_clone()?, listener.try_clone()?]);
        let (back, responses) = (listener.try_clone()?, requester.try_clone()?);
        let shared = Arc::clone(self);
        let answering =
            thread::spawn(move || shared.forward(back, responses, [voter, peer], to_answers));
        self.forward(requester, listener, ends, to_requests);
        let _ = answering.join();
        self.state().connections.remove(&number);
        Ok(())
    }

    fn register_connection(&self, ends: [NodeId; 2], streams: [TcpStream; 2]) -> u64 {
        let mut state = self.state();
        state.connection_count += 1;
        let number = state.connection_count;
        state.connections.insert(number, (ends, streams));
        number
    }

    fn link_faults(&self, from: NodeId, to: NodeId) -> Way {
        self.state()
            .link_faults
            .get(&(from, to))
            .copied()
            .unwrap_or_default()
    }

    fn wait_until_link_heals(&self, from: NodeId, to: NodeId) {
        self.wait_while(|state| state.is_link_cut(from, to));
    }

    /// Sleeps for the time that `count` bytes take under the link's bandwidth limit, if any. The
    /// receive buffer is kept small so that the sender sees backpressure, as on a real link.
    fn sleep_for_bandwidth_limit(
        &self,
        from: NodeId,
        to: NodeId,
        count: usize,
        stream: &TcpStream,
    ) {
        let way = self.link_faults(from, to);
        if way.bytes_per_s > 0 {
            // If this fails, the link only accepts a larger initial burst.
            let _ = set_socket_recv_buffer_size(stream, THROTTLED_BUFFER_BYTES);
            thread::sleep(Duration::from_secs(1) * count as u32 / way.bytes_per_s);
        }
    }

    /// Returns the delay for the next packet, including the retransmission timeout if it is lost.
    fn next_packet_delay(&self, from: NodeId, to: NodeId) -> Duration {
        let way = self.link_faults(from, to);
        let number = self.packet_count.fetch_add(1, Ordering::Relaxed);
        match way.loses_one_of > 0 && number.is_multiple_of(way.loses_one_of) {
            true => way.delay + RETRANSMIT_TIMEOUT,
            false => way.delay,
        }
    }

    /// Forwards bytes in one direction until either end closes. A delivery thread is started only
    /// once a packet must be delayed, because it costs an extra wake-up per packet.
    fn forward(
        self: &Arc<Self>,
        mut from: TcpStream,
        mut to: TcpStream,
        [sender, receiver]: [NodeId; 2],
        mut ear: Option<FrameDecoder>,
    ) {
        let mut late: Option<DelayQueue> = None;
        let mut bytes = vec![0; 64 * 1024];
        loop {
            let room = self
                .link_faults(sender, receiver)
                .read_chunk_bytes(bytes.len());
            let Ok(count @ 1..) = from.read(&mut bytes[..room]) else {
                break;
            };
            self.sleep_for_bandwidth_limit(sender, receiver, count, &from);
            if let Some(ear) = &mut ear {
                ear.decode(&bytes[..count]);
            }
            let delay = self.next_packet_delay(sender, receiver);
            if late.is_none() && !delay.is_zero() {
                late = DelayQueue::start(self, &to, [sender, receiver]).ok();
            }
            let is_passed = match &late {
                Some(late) => late.enqueue(&bytes[..count], delay),
                None => {
                    self.wait_until_link_heals(sender, receiver);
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
        self.wait_until_link_heals(sender, receiver);
        // The sockets may already be closed.
        let _ = to.shutdown(Shutdown::Both);
        let _ = from.shutdown(Shutdown::Both);
    }
}

/// A queue and a thread that deliver delayed packets in order. Several packets can be in flight, so
/// their delays do not add up.
struct DelayQueue {
    packets: Sender<(Instant, Vec<u8>)>,
    delivery_thread: JoinHandle<io::Result<()>>,
}

impl DelayQueue {
    fn start(
        shared: &Arc<SharedRelayState>,
        to: &TcpStream,
        ends: [NodeId; 2],
    ) -> io::Result<Self> {
        let (packets, received) = channel::<(Instant, Vec<u8>)>();
        let (shared, mut to) = (Arc::clone(shared), to.try_clone()?);
        let delivery_thread = thread::spawn(move || {
            // The default timer slack of 50 us would distort short delays.
            set_current_timer_slack(NonZeroU64::new(1))?;
            for (due, bytes) in received {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                shared.wait_until_link_heals(ends[0], ends[1]);
                to.write_all(&bytes)?;
            }
            Ok(())
        });
        Ok(Self {
            packets,
            delivery_thread,
        })
    }

    /// Queues `bytes` for delivery after `delay`. Returns `false` if the receiver has closed.
    fn enqueue(&self, bytes: &[u8], delay: Duration) -> bool {
        let packet = (Instant::now() + delay, bytes.to_vec());
        self.packets.send(packet).is_ok()
    }

    /// Waits until all queued packets are delivered or the connection fails.
    fn finish(self) {
        drop(self.packets);
        // The caller closes the connection next, so a delivery error does not matter.
        let _ = self.delivery_thread.join();
    }
}

/// Parses the sender's node id from a request's client id. Returns `None` for other clients.
fn parse_sender_node_id(request: &[u8]) -> Option<NodeId> {
    let length = request.get(CLIENT_ID_POSITION..CLIENT_ID_POSITION + 2)?;
    let length = usize::from(u16::from_be_bytes([length[0], length[1]]));
    let name = request.get(CLIENT_ID_POSITION + 2..CLIENT_ID_POSITION + 2 + length)?;
    let name = std::str::from_utf8(name).ok()?;
    name.strip_prefix(CLIENT_ID_PREFIX)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;

    const PAUSE: Duration = Duration::from_millis(2);

    /// Starts a relay in front of a test listener that acts as voter 2.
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
        let mut bytes = vec![0; CLIENT_ID_POSITION];
        bytes.extend((name.len() as u16).to_be_bytes());
        bytes.extend(name.as_bytes());
        bytes
    }

    #[test]
    fn relay_identifies_a_voter_by_its_first_request() {
        assert_eq!(
            parse_sender_node_id(&first_request("raft-client-3")),
            Some(3)
        );
        assert_eq!(parse_sender_node_id(&first_request("rdkafka")), None);
        assert_eq!(
            parse_sender_node_id(&first_request("raft-client-3")[..20]),
            None
        );
    }

    #[test]
    fn bytes_sent_to_an_isolated_voter_arrive_after_the_link_heals() {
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
    fn delays_of_consecutive_packets_overlap_instead_of_adding_up() {
        let delay = Duration::from_secs(3600);
        let (packets, received) = channel();
        let delivery_thread = thread::spawn(|| Ok(()));
        let late = DelayQueue {
            packets,
            delivery_thread,
        };
        for byte in 1..=3 {
            let before = Instant::now();
            assert!(late.enqueue(&[byte], delay));
            let (due, bytes) = received.recv().unwrap();
            assert!((before + delay..=Instant::now() + delay).contains(&due));
            assert_eq!(bytes, [byte]);
        }
    }

    #[test]
    fn relay_port_of_a_stopped_voter_refuses_connections() {
        let (network, listener, address) = relayed();
        network.close(2);
        assert!(TcpStream::connect(address).is_err());
        network.open(2);
        let mut requester = TcpStream::connect(address).unwrap();
        requester.write_all(b"x").unwrap();
        listener.accept().expect("the relay forwards again");
    }
}
