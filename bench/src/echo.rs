//! The `echo` benchmark, which runs the load generator against a server without consensus or a
//! disk. It uses the same connections, requests and codecs as `commit`.
//!
//! The server is a separate process with one thread and one ring, like a voter with
//! `quorate.cores=fused`.

mod server;

use crate::commit::session::Topic;
use crate::commit::{self, Plan, leader::Leader};
use quorate_testbed::Process;
use quorate_wire::Uuid;
use std::error::Error;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

pub(crate) use server::serve;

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

/// The echo server's process, which is killed on drop.
pub(crate) struct Echo {
    child: Process,
    address: String,
}

impl Echo {
    pub(crate) fn start() -> Result<Echo, Box<dyn Error>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("echo-server").stdin(Stdio::null());
        let mut child = Process::spawn(command.stdout(Stdio::piped()))?;
        let stdout = child.stdout.take().expect("piped above");
        let mut address = String::new();
        BufReader::new(stdout).read_line(&mut address)?;
        let address = address.trim().to_owned();
        let echo = Echo { child, address };
        match echo.address.is_empty() {
            true => Err("the echo server did not start".into()),
            false => Ok(echo),
        }
    }

    pub(crate) fn process(&self) -> u32 {
        self.child.id()
    }

    /// Returns the echo server as a target for the load generator. The server accepts any topic.
    pub(crate) fn leader(&self) -> Leader {
        let topic = Topic {
            name: "echo".to_owned(),
            id: Uuid([7; 16]),
        };
        let address = self.address.clone();
        Leader {
            id: 1,
            address,
            topic,
            security: Default::default(),
        }
    }
}

/// Runs the benchmark for each number of clients and prints the results.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let echo = Echo::start()?;
    let plans = arguments.clients.iter().map(|&clients| Plan {
        clients,
        record_size: arguments.record_size,
        warm_up: Duration::from_millis(500),
        ..Plan::one_client(arguments.seconds)
    });
    commit::measure_all(
        "an echo server on this machine",
        |plan| commit::load::run(&echo.leader(), plan),
        plans,
        arguments.json,
    )
}
