//! Repeats a call, and records its mean cost for the client and for the server.

use crate::measure::meter::{CpuTimer, children_cpu_seconds, process_counter};
use crate::measure::statistics::format_number;
use crate::measure::traffic::TrafficMeter;
use crate::measure::{Outcome, table};
use serde::{Deserialize, Serialize};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The time in which `ss` starts to listen for closed sockets, or hears of the last one.
const TRAFFIC_SETTLE_TIME: Duration = Duration::from_millis(40);

/// What a call is compared with. The names are those of other calls on the same store.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reference {
    /// The same call on the small store, where its result has the same size.
    SmallStore,
    /// A call whose client should use about as much CPU time.
    Client(String),
    /// A call whose server should use about as much CPU time.
    Server(String),
    /// The call serves only as the reference of others.
    None,
}

/// The mean cost of one call.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(super) call: String,
    pub(super) keys: usize,
    pub(super) reference: Reference,
    pub(super) wall_ms: f64,
    pub(super) client_cpu_ms: f64,
    pub(super) server_cpu_ms: f64,
    /// The server's system calls that read, which includes those from the page cache.
    pub(super) reads: f64,
    pub(super) read_bytes: f64,
    pub(super) sent_bytes: f64,
}

/// The process that serves the calls.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) process: u32,
    pub(super) address: String,
}

impl Server {
    fn reads_and_bytes(&self) -> Outcome<[f64; 2]> {
        let counter = |name| process_counter(self.process, "io", name);
        Ok([counter("syscr:")?, counter("rchar:")?])
    }
}

/// Where a call spends the CPU time of its client.
#[derive(Clone, Copy)]
pub(super) enum Caller {
    ThisProcess,
    ChildProcess,
}

pub(super) struct Recorder<'a> {
    /// The size of the current store.
    pub(super) keys: usize,
    seconds: f64,
    rows: &'a mut Vec<Row>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(keys: usize, seconds: f64, rows: &'a mut Vec<Row>) -> Self {
        Self {
            keys,
            seconds,
            rows,
        }
    }

    /// Calls `once` with the numbers from 0 on, at least one time.
    pub(super) fn record(
        &mut self,
        call: &str,
        reference: Reference,
        (caller, server): (Caller, &Server),
        mut once: impl FnMut(usize) -> Outcome<()>,
    ) -> Outcome<()> {
        eprintln!("{} keys: {call}", self.keys);
        let traffic = TrafficMeter::start(server.process, &server.address)?;
        sleep(TRAFFIC_SETTLE_TIME);
        let (read_before, children_before) = (server.reads_and_bytes()?, children_cpu_seconds()?);
        let [own_timer, server_timer] = [std::process::id(), server.process].map(CpuTimer::start);
        let (start, mut count) = (Instant::now(), 0);
        while count == 0 || start.elapsed().as_secs_f64() < self.seconds {
            once(count).map_err(|error| format!("{call}: {error}"))?;
            count += 1;
        }
        let wall_s = start.elapsed().as_secs_f64();
        let client_us = match caller {
            Caller::ThisProcess => own_timer.usage().cpu_us,
            Caller::ChildProcess => (children_cpu_seconds()? - children_before) * 1e6,
        };
        let (server_us, read) = (server_timer.usage().cpu_us, server.reads_and_bytes()?);
        sleep(TRAFFIC_SETTLE_TIME);
        let count = count as f64;
        self.rows.push(Row {
            call: call.to_owned(),
            keys: self.keys,
            reference,
            wall_ms: wall_s * 1e3 / count,
            client_cpu_ms: client_us / 1e3 / count,
            server_cpu_ms: server_us / 1e3 / count,
            reads: (read[0] - read_before[0]) / count,
            read_bytes: (read[1] - read_before[1]) / count,
            sent_bytes: traffic.finish()?.sent_to_clients_bytes as f64 / count,
        });
        Ok(())
    }
}

/// Returns a table of all costs, with the rows of each call next to each other.
pub(crate) fn table(rows: &[Row]) -> String {
    let mut sorted = Vec::from_iter(rows);
    sorted.sort_by_key(|row| rows.iter().position(|first| first.call == row.call));
    table::from_rows(sorted, |row| {
        [
            ("call", row.call.clone()),
            ("keys", format_number(row.keys as f64, 9)),
            ("ms", format_number(row.wall_ms, 3)),
            ("client: CPU ms", format_number(row.client_cpu_ms, 3)),
            ("server: CPU ms", format_number(row.server_cpu_ms, 3)),
            ("reads", table::decimal(row.reads, 1)),
            ("KB read", table::decimal(row.read_bytes / 1e3, 1)),
            ("KB sent", table::decimal(row.sent_bytes / 1e3, 1)),
        ]
    })
}
