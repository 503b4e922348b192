//! The `transfer` benchmark, which measures leadership transfers under load to a distant voter.
//!
//! Two voters are close to each other, and relays delay their traffic with the third. Each voter
//! has a local client that produces continuously, and is rejected unless its voter is the leader.
//! The clients' pause is the longest time between two commits around the transfer. After a
//! successful transfer, it includes the round trip of the new leader's first commit.

use super::failover::RECORD_BYTES;
use crate::clients::writers::Writers;
use crate::commands::{CommonArguments, at_least_one};
use crate::measure::statistics::median_and_range;
use crate::measure::{Outcome, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use serde::Serialize;
use std::thread;
use std::time::{Duration, Instant};

/// The voter that leads before each transfer.
const NEAR: i32 = 1;
/// The distant voter, which [`Quorum::start_transfer`] chooses as the successor of [`NEAR`].
const FAR: i32 = 2;

/// The time for which the load runs before each transfer.
const WARM_UP: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Round trips between the successor and the other voters
    #[arg(long, value_delimiter = ',', default_value = "80")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000))]
    round_trip_ms: Vec<u64>,
    /// Number of transfers for each round trip
    #[arg(long, default_value_t = 10, value_parser = at_least_one)]
    rounds: usize,
    #[command(flatten)]
    common: CommonArguments,
    /// Keep the data and logs of the voters
    #[arg(long)]
    keep: bool,
}

/// The transfers that were measured with one round trip.
#[derive(Serialize)]
struct Row {
    round_trip_ms: u64,
    transfers: Vec<Transfer>,
}

#[derive(Serialize)]
struct Transfer {
    /// Whether the command succeeded, and the distant voter made the next commit.
    succeeded: bool,
    pause_ms: f64,
    pause_round_trips: f64,
}

/// Measures each round trip and prints the figures.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for &round_trip_ms in &arguments.round_trip_ms {
        let round_trip = Duration::from_millis(round_trip_ms);
        let mut quorum = Quorum::start_and_settle(Setup {
            is_relayed: true,
            should_keep_data: arguments.keep,
            ..arguments.common.setup()
        })?;
        quorum.set_round_trip(FAR, round_trip);
        let mut transfers = Vec::new();
        for round in 1..=arguments.rounds {
            let transfer = measure(&mut quorum, round_trip)?;
            let result = if transfer.succeeded {
                "succeeded"
            } else {
                "failed"
            };
            eprintln!(
                "{round_trip_ms} ms, round {round} of {}: {result}, pause {:.0} ms",
                arguments.rounds, transfer.pause_ms
            );
            transfers.push(transfer);
        }
        let row = Row {
            round_trip_ms,
            transfers,
        };
        output::print_line(arguments.common.json, row.to_text());
        rows.push(row);
    }
    output::print_json(arguments.common.json, &rows)
}

fn measure(quorum: &mut Quorum, round_trip: Duration) -> Outcome<Transfer> {
    quorum.make_leader(NEAR)?;
    let mut writers = Writers::start(&quorum.servers(), RECORD_BYTES)?;
    thread::sleep(WARM_UP);
    writers.wait_for_commit(NEAR)?;
    let start = Instant::now();
    quorum.start_transfer(NEAR)?;
    let is_confirmed = quorum.finish_transfer().is_ok();
    let (pause, leader) = writers.longest_pause_since(start)?;
    Ok(Transfer {
        succeeded: is_confirmed && leader == FAR,
        pause_ms: pause.as_secs_f64() * 1e3,
        pause_round_trips: pause.div_duration_f64(round_trip),
    })
}

impl Row {
    fn to_text(&self) -> String {
        let mut text = format!("round trip of {} ms", self.round_trip_ms);
        for (succeeded, result) in [(true, "succeeded"), (false, "failed")] {
            let all = self.transfers.iter();
            let some = Vec::from_iter(all.filter(|one| one.succeeded == succeeded));
            if !some.is_empty() {
                text += &format!(
                    "; {} of {} {result}, pause {} ms or {} round trips",
                    some.len(),
                    self.transfers.len(),
                    median_and_range(some.iter().map(|one| one.pause_ms).collect(), 0),
                    median_and_range(some.iter().map(|one| one.pause_round_trips).collect(), 1),
                );
            }
        }
        text
    }
}
