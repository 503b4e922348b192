//! Counts the TCP traffic of a server with the kernel's counters, so that the method is the same
//! for every system.
//!
//! `ss` lists the counters of each open socket. They vanish with the socket, so a second `ss`
//! collects the final counters of the client connections that close during the measurement.

use super::Outcome;
use quorate_testbed::Process;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::process::Command;

/// The flags of `ss` for one line with numeric addresses and counters for each TCP socket.
const FORMAT_FLAGS: &str = "-tinHO";

/// The traffic of a server during a measurement.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Traffic {
    /// The payload that the server has sent to clients and to other nodes.
    pub(crate) sent_bytes: u64,
    pub(crate) sent_to_clients_bytes: u64,
    /// The segments with a payload that clients have sent, which approximate their requests.
    pub(crate) client_segments: u64,
    /// The client connections that were open at any time.
    pub(crate) client_connections: u64,
}

pub(crate) struct TrafficMeter {
    server: Server,
    open_at_start: String,
    collector: Process,
    /// The output of `collector`.
    closed: File,
}

impl TrafficMeter {
    /// Starts counting for the `process` whose clients connect to `address`.
    pub(crate) fn start(process: u32, address: &str) -> Outcome<Self> {
        let server = Server {
            owner: format!("pid={process},"),
            address: address.to_owned(),
        };
        let open_at_start = list_open_sockets()?;
        let closed = tempfile::tempfile()?;
        let mut command = Command::new("stdbuf");
        command.args(["-oL", "ss", FORMAT_FLAGS, "--events", "src", address]);
        Ok(Self {
            server,
            open_at_start,
            collector: Process::spawn(command.stdout(closed.try_clone()?))?,
            closed,
        })
    }

    pub(crate) fn finish(mut self) -> Outcome<Traffic> {
        if self.collector.try_wait()?.is_some() {
            let advice = "If it has lost events, raise net.core.rmem_max";
            return Err(format!("`ss --events` has ended early. {advice}").into());
        }
        drop(self.collector);
        let open = list_open_sockets()?;
        self.closed.rewind()?;
        let closed_and_open = io::read_to_string(self.closed)? + "\n" + &open;
        Ok(self.server.traffic(&self.open_at_start, &closed_and_open))
    }
}

fn list_open_sockets() -> Outcome<String> {
    let output = Command::new("ss").args([FORMAT_FLAGS, "-p"]).output();
    let output = output.map_err(|error| format!("needs the program `ss` of iproute2: {error}"))?;
    if !output.status.success() {
        return Err(format!("ss failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The two marks by which a line of `ss` belongs to the server. A closed socket has no owner.
struct Server {
    owner: String,
    address: String,
}

impl Server {
    /// Returns the local and the remote address of each of the server's sockets in `lines`, with
    /// its sent bytes and its received segments.
    fn sockets<'a>(&self, lines: &'a str) -> impl Iterator<Item = ([&'a str; 2], [u64; 2])> {
        lines.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            let addresses = [words.nth(3)?, words.next()?];
            let counter = |name| {
                let value = words.clone().find_map(|word| word.strip_prefix(name));
                value.and_then(|value| value.parse().ok()).unwrap_or(0)
            };
            let is_own = addresses[0] == self.address || line.contains(&self.owner);
            is_own.then(|| (addresses, ["bytes_sent:", "data_segs_in:"].map(counter)))
        })
    }

    /// Subtracts two outputs of `ss`. If two connections in `after` have had the same addresses,
    /// the earlier one must come first.
    fn traffic(&self, before: &str, after: &str) -> Traffic {
        let mut before = BTreeMap::from_iter(self.sockets(before));
        let mut traffic = Traffic::default();
        for (addresses, [bytes, segments]) in self.sockets(after) {
            let [old_bytes, old_segments] = before.remove(&addresses).unwrap_or_default();
            let bytes = bytes.saturating_sub(old_bytes);
            traffic.sent_bytes += bytes;
            if addresses[0] == self.address {
                traffic.sent_to_clients_bytes += bytes;
                traffic.client_segments += segments.saturating_sub(old_segments);
                traffic.client_connections += 1;
            }
        }
        traffic
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_includes_closed_connections_and_peers_but_no_other_process() {
        let server = Server {
            owner: "pid=7,".to_owned(),
            address: "a:1".to_owned(),
        };
        let before = "ESTAB 0 0 a:1 b:5 users:((\"q\",pid=7,fd=3)) bytes_sent:100 data_segs_in:4\n\
                      ESTAB 0 0 a:2 b:6 users:((\"q\",pid=7,fd=4)) bytes_sent:1000";
        let after = "UNCONN 0 0 a:1 b:5 bytes_sent:130 data_segs_in:6\n\
                     ESTAB 0 0 a:1 b:5 users:((\"q\",pid=7,fd=3)) bytes_sent:5 data_segs_in:1\n\
                     ESTAB 0 0 a:2 b:6 users:((\"q\",pid=7,fd=4)) bytes_sent:1200 data_segs_in:9\n\
                     ESTAB 0 0 b:5 a:1 users:((\"w\",pid=77,fd=4)) bytes_sent:9999";
        let expected = Traffic {
            sent_bytes: 235,
            sent_to_clients_bytes: 35,
            client_segments: 3,
            client_connections: 2,
        };
        assert_eq!(server.traffic(before, after), expected);
    }
}
