//! Measures Kafka's Raft layer alone, using three instances of its `TestRaftServer`.
//!
//! That server accepts no client requests. The leader appends at a fixed rate and reports its own
//! latency in whole milliseconds. The latency therefore excludes the client's round trip, which
//! favours Kafka.

use super::{Arguments, Row};
use crate::measure::meter::Meter;
use crate::measure::{Outcome, Plan};
use crate::systems::Cluster;
use crate::systems::kafka::{java_command, write_config};
use crate::systems::processes::Processes;
use std::thread;
use std::time::Duration;

/// The number of records that Kafka's leader appends per second.
pub(super) const RECORDS_PER_S: f64 = 1000.0;

/// The values of `controller.quorum.append.linger.ms` to measure (the default and zero), with their
/// display names.
pub(super) const LINGERS_MS: [(u32, &str); 2] = [
    (25, "kafka-raft (linger 25 ms)"),
    (0, "kafka-raft (linger 0)"),
];

const NODES: u16 = 3;
const BASE_PORT: u16 = 32_291;

/// The warm-up time. Kafka's statistics cover the last minute, so a shorter wait would include JVM
/// startup and the election.
const WARM_UP: Duration = Duration::from_secs(65);

/// The measurement time. It covers at least two of the reports that Kafka prints every five
/// seconds.
const RUN_DURATION: Duration = Duration::from_secs(11);

/// The throughput and latency that Kafka's test server reports about itself.
#[derive(Debug, PartialEq)]
struct ReportedStats {
    bytes_per_s: f64,
    p75_ms: f64,
    p99_ms: f64,
    p999_ms: f64,
}

/// Runs the test servers with one linger setting and returns the leader's last reported statistics.
pub(super) fn measure(
    arguments: &Arguments,
    plan: &Plan,
    (linger_ms, name): (u32, &str),
) -> Outcome<Row> {
    let record_size = plan.record_size;
    let mut processes = Processes::new(&arguments.common.dir)?;
    let ports = BASE_PORT..BASE_PORT + NODES;
    for (id, port) in (1..).zip(ports.clone()) {
        let text = format!(
            "process.roles=controller\nlisteners=CONTROLLER://127.0.0.1:{port}\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT\n\
             controller.quorum.append.linger.ms={linger_ms}\n"
        );
        let config = write_config(processes.directory(), id, ports.clone(), &text)?;
        let class = "kafka.tools.TestRaftServer";
        let mut server = java_command(&arguments.peers_dir, "-Xmx512m", class)?;
        server.arg("--config").arg(&config);
        server.args(["--throughput", &RECORDS_PER_S.to_string()]);
        server.args(["--record-size", &record_size.to_string()]);
        // The directory ID only needs to be unique.
        server.arg(format!("--replica-directory-id=AAAAAAAAAAAAAAAAAAAA{id}A"));
        processes.start(server)?;
    }
    thread::sleep(WARM_UP);
    let meter = Meter::new(processes.process_ids(), &arguments.common.dir)?;
    let before = meter.read()?;
    thread::sleep(RUN_DURATION);
    let usage = meter.read()? - before;
    let output = String::from_iter((0..NODES).map(|index| processes.cluster.log(index.into())));
    let stats =
        parse_last_stats(&output).ok_or_else(|| format!("{name} printed no figures: {output}"))?;
    let commits = RECORDS_PER_S * RUN_DURATION.as_secs_f64();
    Ok(Row {
        p75_us: Some(stats.p75_ms * 1e3),
        p99_us: Some(stats.p99_ms * 1e3),
        p999_us: Some(stats.p999_ms * 1e3),
        commits_per_s: (stats.bytes_per_s / record_size as f64).round(),
        client_cpu_s_per_million: 0.0,
        ..Row::from_usage(name, plan, usage, commits)
    })
}

/// Parses the last statistics line of the server output, such as "Throughput (bytes/second):
/// 51200.00, Latency (ms): 2.0 p75 15.0 p99 58.0 p999".
fn parse_last_stats(output: &str) -> Option<ReportedStats> {
    let line = output
        .lines()
        .rev()
        .find(|line| line.contains("Throughput"))?;
    let (_, figures) = line.split_once("second): ")?;
    let (bytes, latencies) = figures.split_once(", Latency (ms): ")?;
    let mut words = latencies
        .split([' ', ','])
        .filter_map(|word| word.parse().ok());
    Some(ReportedStats {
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
    fn only_the_last_statistics_line_of_the_server_is_parsed() {
        let output = "Throughput (bytes/second): 100.00, Latency (ms): 9.0 p75 9.0 p99 9.0 p999\n\
                    Throughput (bytes/second): 51200.00, Latency (ms): 2.0 p75 15.0 p99 58.0 p999";
        let stats = ReportedStats {
            bytes_per_s: 51_200.0,
            p75_ms: 2.0,
            p99_ms: 15.0,
            p999_ms: 58.0,
        };
        assert_eq!(parse_last_stats(output), Some(stats));
        assert_eq!(parse_last_stats("nothing yet"), None);
    }
}
