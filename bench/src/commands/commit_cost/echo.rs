//! The `echo` benchmark, which runs the load generator against a server without consensus or a
//! disk. It uses the same connections, requests and codecs as `commit`.

use crate::commands::own_hosts::commit;
use crate::measure::{Outcome, Plan};
use crate::systems::echo;
use std::time::Duration;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Numbers of clients, measured in turn
    #[arg(long, value_delimiter = ',', default_value = "1,16,128,1024")]
    clients: Vec<usize>,
    /// Size of a record's value, in bytes
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    record_size: usize,
    /// Duration of each measurement
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

/// Runs the benchmark for each number of clients and prints the results.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let echo = echo::start()?;
    let plans = arguments.clients.iter().map(|&clients| Plan {
        record_size: arguments.record_size,
        warm_up: Duration::from_millis(500),
        ..Plan::closed_loop(clients, arguments.seconds)
    });
    let target = "an echo server on this machine";
    commit::measure_all(target, echo.run, plans, arguments.json)
}
