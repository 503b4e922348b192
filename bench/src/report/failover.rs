//! The failover report: how long clients wait for the next leader.

use super::Report;
use super::origin::{Provenance, cargo_command};
use crate::commands::local_quorum::failover::{FailoverTimes, Fault};
use crate::measure::{Outcome, table};

const INTRODUCTION: &str = "\
# Failover

The table shows the time from a fault of the leader to the first commit under its successor, as a
client sees it. Three voters run on one machine with default timeouts.\n\n";

const METHOD: &str = "
Each round has a new quorum. A connection to each voter shows the time of the quorum alone. A real
client must also find the new leader. librdkafka waits for its own timeout if the leader is silent:
[clients.md](../docs/clients.md) has the settings.\n\n";

/// The clients to measure, as (display name, number of rounds, command-line arguments).
const CLIENTS: [(&str, &str, &str); 4] = [
    (
        "a connection to each voter",
        "7",
        "--fault kill,term,transfer,stop,partition",
    ),
    (
        "quorate-client",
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
    let mut text = INTRODUCTION.to_owned();
    text += &table::header(&["client", "fault", "rounds", "median", "longest"]);
    for (client, rounds, arguments) in CLIENTS {
        if client.starts_with("librdkafka") && !cfg!(feature = "peers") {
            continue;
        }
        let rounds = report.full_or_quick(rounds, "1");
        for row in
            report.measure::<FailoverTimes>(&format!("failover --rounds {rounds} {arguments}"))?
        {
            text += &table::format_row(&[
                client,
                describe_fault(row.fault),
                &row.rounds.to_string(),
                &format_ms(row.p50_ms),
                &format_ms(row.max_ms),
            ]);
        }
    }
    let origin = Provenance::now(report, "failover")?;
    Ok(format!(
        "{text}{METHOD}{origin}\n\n{}",
        cargo_command("--features peers -- report failover")
    ))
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
