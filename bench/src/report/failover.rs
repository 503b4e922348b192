//! The failover report: how long clients wait for the next leader.

use super::Report;
use super::origin::{Provenance, cargo_command};
use crate::commands::local_quorum::failover::{FailoverTimes, Fault};
use crate::measure::{Outcome, table};
use serde::{Deserialize, Serialize};

const INTRODUCTION: &str = "\
# Failover

The table shows the time from a fault of the leader to the first commit under its successor, as a
client sees it. Three voters run on one machine with default timeouts.\n\n";

const METHOD: &str = "
Each round has a new quorum. A connection to each voter shows the time of the quorum alone. A real
client must also find the new leader. librdkafka waits for its own timeout if the leader is silent:
[clients.md](../docs/clients.md) has the settings. The raw data are
[these rows](data/failover-times.csv).\n\n";

const OWN_CLIENT: &str = "quorate-client";

/// The failover times that one client has seen after one kind of fault.
#[derive(Serialize, Deserialize)]
struct Row {
    client: String,
    fault: Fault,
    rounds: u64,
    p50_ms: f64,
    max_ms: f64,
}

/// The clients to measure, as (display name, number of rounds, command-line arguments).
const CLIENTS: [(&str, &str, &str); 4] = [
    (
        "a connection to each voter",
        "7",
        "--fault kill,term,transfer,stop,partition",
    ),
    (
        OWN_CLIENT,
        "7",
        "--fault kill,stop,partition --client quorate",
    ),
    (
        "librdkafka, `socket.timeout.ms=10000`",
        "2",
        "--fault kill,stop,partition --client librdkafka --client-set socket.timeout.ms=10000",
    ),
    (
        "librdkafka, `socket.timeout.ms=1000`",
        "3",
        "--fault stop,partition --client librdkafka --client-set socket.timeout.ms=1000",
    ),
];

/// Measures all faults and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let mut rows = Vec::new();
    for (client, rounds, arguments) in CLIENTS {
        if client.starts_with("librdkafka") && !cfg!(feature = "peers") {
            continue;
        }
        let rounds = report.full_or_quick(rounds, "1");
        let line = format!("failover --rounds {rounds} {arguments}");
        let measured = report.measure::<FailoverTimes>(&line)?;
        rows.extend(measured.into_iter().map(|times| Row {
            client: client.to_owned(),
            fault: times.fault,
            rounds: times.rounds,
            p50_ms: times.p50_ms,
            max_ms: times.max_ms,
        }));
    }
    table::write_rows(&report.file_path("times", "csv"), &rows)?;
    let table = table::from_rows(&rows, |row| {
        [
            ("client", row.client.clone()),
            ("fault", describe_fault(row.fault).to_owned()),
            ("rounds", row.rounds.to_string()),
            ("median", format_ms(row.p50_ms)),
            ("longest", format_ms(row.max_ms)),
        ]
    });
    let origin = Provenance::now(report, "failover")?;
    Ok(format!(
        "{INTRODUCTION}{table}{METHOD}{origin}\n\n{}",
        cargo_command("--features peers -- report failover")
    ))
}

/// Returns the main result for the front page, if the times have been measured.
pub(super) fn verdict(report: &Report<'_>) -> Outcome<Option<String>> {
    let rows: Vec<Row> =
        table::read_rows(&report.with_topic("failover").file_path("times", "csv"))?;
    let median_after = |fault| {
        let mut own = rows.iter().filter(|row| row.client == OWN_CLIENT);
        Some(format_ms(own.find(|row| row.fault == fault)?.p50_ms))
    };
    let times = median_after(Fault::Kill).zip(median_after(Fault::Stop));
    Ok(times.map(|(killed, hung)| {
        format!(
            "**Our client commits again {killed} after the leader dies**, and {hung} after it \
             hangs. [Other clients differ](failover.md)."
        )
    }))
}

/// Returns the human-readable description of a `--fault` value.
fn describe_fault(fault: Fault) -> &'static str {
    match fault {
        Fault::Kill => "SIGKILL: the process of the leader dies",
        Fault::Term => "SIGTERM: the leader hands over and stops",
        Fault::Transfer => "`quorate quorum transfer`, from the last commit of the old leader",
        Fault::Stop => "SIGSTOP: the leader stops responding",
        Fault::Partition => "the leader loses its connections to the other voters",
    }
}

fn format_ms(ms: f64) -> String {
    if ms >= 1e3 {
        format!("{:.2} s", ms / 1e3)
    } else {
        format!("{ms:.0} ms")
    }
}
