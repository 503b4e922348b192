//! Kafka's raft alone: three of its test servers, whose leader appends at a rate and times itself.
//!
//! It takes no requests, so nobody else's client can ask it, and it tells whole milliseconds. Its
//! latency has no client and no client's connection in it, which is to its advantage.

use super::kafka::java;
use crate::compare::{Arguments, Loop, Row};
use crate::meter::Meter;
use crate::processes::Processes;
use std::error::Error;
use std::fs;
use std::thread;
use std::time::Duration;

/// Records that its leader appends each second.
const RATE: f64 = 1000.0;

/// `controller.quorum.append.linger.ms`: its default, and tuned.
const LINGERS_MS: [(u32, &str); 2] = [
    (25, "kafka-raft (linger 25 ms)"),
    (0, "kafka-raft (linger 0)"),
];

const NODES: u16 = 3;
const BASE_PORT: u16 = 32_291;

/// Java starts and compiles, the servers elect a leader, and its figures are of the last minute:
/// before that the start would be in them.
const WARM_UP: Duration = Duration::from_secs(65);

/// It tells its figures every five seconds.
const MEASURED: Duration = Duration::from_secs(11);

/// Its own figures.
#[derive(Debug, PartialEq)]
struct Told {
    bytes_per_s: f64,
    p75_ms: f64,
    p99_ms: f64,
    p999_ms: f64,
}

/// Measures it with each linger, in turn with `ours` at the same rate.
pub(in crate::compare) fn kafka_raft(
    arguments: &Arguments,
    record_size: usize,
    mut ours: impl FnMut(f64) -> Result<Vec<Row>, Box<dyn Error>>,
) -> Result<Vec<Row>, Box<dyn Error>> {
    let mut rows = Vec::new();
    for linger in LINGERS_MS {
        rows.extend(ours(RATE)?);
        rows.push(measure(arguments, record_size, linger)?);
    }
    Ok(rows)
}

/// Starts the servers, lets them work for a while, and takes down what the leader says.
fn measure(
    arguments: &Arguments,
    record_size: usize,
    (linger_ms, name): (u32, &str),
) -> Result<Row, Box<dyn Error>> {
    let mut processes = Processes::new(&arguments.dir, "kafka-raft")?;
    let ports = BASE_PORT..BASE_PORT + NODES;
    let voters = (1..)
        .zip(ports.clone())
        .map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
    let voters = voters.collect::<Vec<_>>().join(",");
    for (id, port) in (1..).zip(ports) {
        let data = processes.directory.join(format!("node-{id}"));
        fs::create_dir(&data)?;
        let config = data.with_extension("properties");
        let text = format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.voters={voters}\n\
             listeners=CONTROLLER://127.0.0.1:{port}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT\nlog.dirs={}\n\
             controller.quorum.append.linger.ms={linger_ms}\n",
            data.display()
        );
        fs::write(&config, text)?;
        let class = "kafka.tools.TestRaftServer";
        let mut server = java(&arguments.peers_dir, "-Xmx512m", class)?;
        server.arg("--config").arg(&config);
        server.args(["--throughput", &RATE.to_string()]);
        server.args(["--record-size", &record_size.to_string()]);
        // Any id of its own.
        server.arg(format!("--replica-directory-id=AAAAAAAAAAAAAAAAAAAA{id}A"));
        processes.start(&format!("node-{id}"), server)?;
    }
    thread::sleep(WARM_UP);
    let meter = Meter::new(processes.ids(), &arguments.dir)?;
    let before = meter.read()?;
    thread::sleep(MEASURED);
    let usage = meter.read()? - before;
    let said = (1..=NODES).map(|id| fs::read_to_string(processes.log(&format!("node-{id}"))));
    let said = said.collect::<Result<Vec<_>, _>>()?.concat();
    let told = last_told(&said).ok_or_else(|| format!("{name} printed no figures: {said}"))?;
    let commits = RATE * MEASURED.as_secs_f64();
    let load = Loop::Open(RATE);
    Ok(Row {
        name: name.to_owned(),
        kind: load.name(),
        load: load.value(),
        record_size,
        p50_us: None,
        p75_us: Some(told.p75_ms * 1e3),
        p90_us: None,
        p99_us: Some(told.p99_ms * 1e3),
        p999_us: Some(told.p999_ms * 1e3),
        p9999_us: None,
        max_us: None,
        commits_per_s: (told.bytes_per_s / record_size as f64).round(),
        servers_cpu_s_per_million: usage.servers_cpu_s / commits * 1e6,
        client_cpu_s_per_million: 0.0,
        disk_bytes_per_commit: usage.disk_bytes / commits,
        disk_flushes_per_commit: usage.disk_flushes / commits,
    })
}

/// The last line such as "Throughput (bytes/second): 51200.00, Latency (ms): 2.0 p75 15.0 p99 58.0
/// p999".
fn last_told(said: &str) -> Option<Told> {
    let line = said
        .lines()
        .rev()
        .find(|line| line.contains("Throughput"))?;
    let (_, figures) = line.split_once("second): ")?;
    let (bytes, latencies) = figures.split_once(", Latency (ms): ")?;
    let mut words = latencies
        .split([' ', ','])
        .filter_map(|word| word.parse().ok());
    Some(Told {
        bytes_per_s: bytes.parse().ok()?,
        p75_ms: words.next()?,
        p99_ms: words.next()?,
        p999_ms: words.next()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_figures_count() {
        let said = "Throughput (bytes/second): 100.00, Latency (ms): 9.0 p75 9.0 p99 9.0 p999\n\
                    Throughput (bytes/second): 51200.00, Latency (ms): 2.0 p75 15.0 p99 58.0 p999";
        let told = Told {
            bytes_per_s: 51_200.0,
            p75_ms: 2.0,
            p99_ms: 15.0,
            p999_ms: 58.0,
        };
        assert_eq!(last_told(said), Some(told));
        assert_eq!(last_told("nothing yet"), None);
    }
}
