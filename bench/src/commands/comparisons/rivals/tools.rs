//! Runs Kafka's own three performance tools with their default client settings.

use super::systems::Topic;
use crate::measure::sweep::{RunOrder, run_sequence};
use crate::measure::{Outcome, output};
use crate::systems::processes::{capture_stdout, installed_path};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::process::Command;

/// EndToEndLatency sends one record at a time, so it gets only this fraction of the records.
const LATENCY_RECORDS_DIVISOR: u32 = 150;

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) system: String,
    pub(crate) round: usize,
    pub(crate) records: u32,
    pub(crate) produced_per_s: f64,
    /// The consumer's rate without the time that it needs to join its group.
    pub(crate) consumed_per_s: f64,
    pub(crate) end_to_end_mean_ms: f64,
    pub(crate) end_to_end_p99_ms: f64,
}

pub(super) fn run(
    topics: &[Topic],
    peers: &Path,
    records: u32,
    rounds: u16,
    json: bool,
) -> Outcome<()> {
    let jars = installed_path(peers, "kafka")?.join("*");
    let mut rows = Vec::new();
    for (round, index) in run_sequence(topics.len(), rounds.into(), RunOrder::Reversed) {
        let topic = &topics[index];
        let tool = |name: &str, records: u32, flags: &str| -> Outcome<String> {
            let mut java = Command::new("java");
            java.args(["-Xmx512m", "-cp"])
                .arg(&jars)
                .arg("-Duser.language=en");
            java.arg(format!("org.apache.kafka.tools.{name}"));
            java.args([
                "--bootstrap-server",
                &topic.servers.join(","),
                "--topic",
                topic.name,
            ]);
            let text = capture_stdout(
                java.args(["--num-records", &records.to_string()])
                    .args(flags.split(' ')),
            )?;
            let last = text.lines().last().unwrap_or_default();
            output::print_line(
                json,
                format!("{}, round {round}, {name}: {last}", topic.system),
            );
            Ok(text)
        };
        let produced = tool(
            "ProducerPerformance",
            records,
            "--record-size 256 --throughput -1",
        )?;
        let consumed = tool("ConsumerPerformance", records, "--timeout 60000")?;
        let timed = tool(
            "EndToEndLatency",
            records / LATENCY_RECORDS_DIVISOR,
            "--record-size 256 --producer-acks all",
        )?;
        rows.push(Row {
            system: topic.system.to_owned(),
            round,
            records,
            produced_per_s: number_after_last(&produced, "records sent,")?,
            consumed_per_s: number_after_last(&consumed, ",")?,
            end_to_end_mean_ms: number_after_last(&timed, "Avg latency:")?,
            end_to_end_p99_ms: number_after_last(&timed, " 99th =")?,
        });
    }

    output::print_json(json, &rows)
}

fn number_after_last(text: &str, label: &str) -> Outcome<f64> {
    let word = text
        .rsplit_once(label)
        .and_then(|(_, rest)| rest.split_whitespace().next());
    let number = word.and_then(|word| word.trim_end_matches(',').parse().ok());
    Ok(number.ok_or_else(|| format!("the tool printed no number after {label:?}:\n{text}"))?)
}
