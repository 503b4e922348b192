//! Creates the hosts of a private network, and forwards the IP packets between them.
//!
//! One thread reads the TUN devices of all hosts, and asks [`Links`] when each packet arrives. It
//! writes the packet to the device of its destination at once, or keeps it until it is due. Every
//! packet takes this detour, also on healthy links, so a healthy control includes its cost.

use super::links::{HOST_COUNT, Host, Links};
use super::namespace::Namespace;
use crate::measure::Outcome;
use crate::systems::processes::capture_stdout;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tun_rs::{DeviceBuilder, SyncDevice};

const DEVICE_NAME: &str = "bench0";

/// The size of the largest packet. Jumbo frames, as in a data centre, keep the forwarder cheap.
const MTU: usize = 9000;

/// The longest time that the thread waits for packets before it checks whether to stop.
const STOP_CHECK_PERIOD: Duration = Duration::from_millis(100);

/// Returns the address of `host`, from a range that is reserved for documentation.
pub(crate) fn address(host: Host) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host as u8 + 1)
}

/// The hosts and the thread that connects them. Dropping this value stops the thread.
pub(crate) struct Network {
    hosts: Vec<Namespace>,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

#[derive(Default)]
struct Shared {
    links: Mutex<Links>,
    should_stop: AtomicBool,
}

impl Shared {
    fn links(&self) -> MutexGuard<'_, Links> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Network {
    /// Fails with a message that names the missing prerequisite, if there is one.
    pub(crate) fn check_machine() -> Result<(), String> {
        Namespace::new().map_err(|error| format!("needs root for network namespaces: {error}"))?;
        let device = File::options().write(true).open("/dev/net/tun");
        device.map_err(|error| format!("needs root and /dev/net/tun: {error}"))?;
        capture_stdout(Command::new("ip").arg("-V"))
            .map_err(|error| format!("needs the program `ip` of iproute2: {error}"))?;
        Ok(())
    }

    /// Creates all hosts, with healthy links between them.
    pub(crate) fn start() -> Outcome<Self> {
        let mut hosts = Vec::new();
        let mut devices = Vec::new();
        for host in 0..HOST_COUNT {
            let namespace = Namespace::new()?;
            devices.push(namespace.run(|| create_device(host))?);
            hosts.push(namespace);
        }
        let shared = Arc::new(Shared::default());
        let forwarder = Forwarder {
            devices,
            shared: Arc::clone(&shared),
            delayed: BTreeMap::new(),
            delayed_count: 0,
        };
        Ok(Self {
            hosts,
            shared,
            thread: Some(thread::spawn(|| forwarder.run())),
        })
    }

    pub(crate) fn host(&self, host: Host) -> &Namespace {
        &self.hosts[host]
    }

    /// Locks the links for a change. No packet is forwarded until the guard is dropped.
    pub(crate) fn links(&self) -> MutexGuard<'_, Links> {
        self.shared.links()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.shared.should_stop.store(true, Ordering::Relaxed);
        if let Some(Ok(Err(error))) = self.thread.take().map(JoinHandle::join) {
            eprintln!("the packet forwarder failed: {error}");
        }
    }
}

/// Creates and configures the TUN device of `host` in the current namespace.
fn create_device(host: Host) -> Outcome<SyncDevice> {
    let device = DeviceBuilder::new().name(DEVICE_NAME).build_sync()?;
    device.set_nonblocking(true)?;
    let own = address(host);
    for words in [
        "link set lo up".to_owned(),
        // A short queue would drop packets of a burst that the model has not chosen to drop.
        format!("link set {DEVICE_NAME} mtu {MTU} txqueuelen 10000 up"),
        format!("address add {own}/32 dev {DEVICE_NAME}"),
        // The effect of loss depends on the congestion control, so do not take the machine's.
        format!("route add 192.0.2.0/24 dev {DEVICE_NAME} congctl cubic"),
    ] {
        capture_stdout(Command::new("ip").args(words.split(' ')))?;
    }
    Ok(device)
}

struct Forwarder {
    devices: Vec<SyncDevice>,
    shared: Arc<Shared>,
    /// The packets on their way, with their destinations. The key is the time of arrival, and a
    /// sequence number that keeps packets with equal times in order.
    delayed: BTreeMap<(Instant, u64), (Host, Vec<u8>)>,
    delayed_count: u64,
}

impl Forwarder {
    fn run(mut self) -> io::Result<()> {
        let mut buffer = vec![0; MTU];
        while !self.shared.should_stop.load(Ordering::Relaxed) {
            // Take one packet from each host in turn, so that a busy host delays no other.
            for source in self.wait_for_packets()? {
                match self.devices[source].recv(&mut buffer) {
                    Ok(length) => self.forward(source, &buffer[..length])?,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
            self.deliver_due_packets()?;
        }
        Ok(())
    }

    /// Waits until a host has sent a packet, or a delayed one is due. Returns the hosts that have
    /// sent one.
    fn wait_for_packets(&self) -> io::Result<Vec<Host>> {
        let timeout = match self.delayed.first_key_value() {
            Some(((due, _), _)) => due.saturating_duration_since(Instant::now()),
            None => STOP_CHECK_PERIOD,
        };
        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        let devices = self.devices.iter();
        let mut polled = Vec::from_iter(devices.map(|device| PollFd::new(device, PollFlags::IN)));
        match poll(&mut polled, Some(&timeout)) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let has_sent = |host: &Host| !polled[*host].revents().is_empty();
        Ok((0..HOST_COUNT).filter(has_sent).collect())
    }

    fn forward(&mut self, source: Host, packet: &[u8]) -> io::Result<()> {
        let Some(destination) = destination(packet) else {
            return Ok(());
        };
        let now = Instant::now();
        let bytes = packet.len();
        let Some(arrival) = self.shared.links().arrival(source, destination, bytes, now) else {
            return Ok(());
        };
        if arrival == now {
            self.devices[destination].send(packet)?;
        } else {
            self.delayed_count += 1;
            let key = (arrival, self.delayed_count);
            self.delayed.insert(key, (destination, packet.to_vec()));
        }
        Ok(())
    }

    fn deliver_due_packets(&mut self) -> io::Result<()> {
        while let Some(first) = self.delayed.first_entry()
            && first.key().0 <= Instant::now()
        {
            let (destination, packet) = first.remove();
            self.devices[destination].send(&packet)?;
        }
        Ok(())
    }
}

/// Returns the host to which an IPv4 packet is addressed. Other packets, such as the router
/// solicitations of IPv6, have none.
fn destination(packet: &[u8]) -> Option<Host> {
    let version = packet.first()? >> 4;
    let octets = packet.get(16..20).filter(|_| version == 4)?;
    (0..HOST_COUNT).find(|host| address(*host).octets() == octets)
}
