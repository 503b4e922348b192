//! A replicated counter on `quorate-engine`. It accepts the same stdin commands as the binaries in
//! `bench/libraries`.

use crate::measure::tasks::{self, block_on};
use crate::measure::{Outcome, Plan};
use quorate_engine::{Committed, Config, Node, Pending, Save, Snapshot, StateMachine};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use std::time::Instant;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    id: i32,
    dir: String,
    addresses: String,
}

/// The response to `propose IN_FLIGHT MILLIS BYTES` and `read IN_FLIGHT MILLIS`.
#[derive(Serialize, Deserialize)]
pub(super) struct LoadResult {
    pub count: u64,
    pub errors: u64,
    pub seconds: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

struct Counter(u64);

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Output = u64;

    fn apply(&mut self, _: &Committed<'_>) -> io::Result<u64> {
        self.0 += 1;
        Ok(self.0)
    }

    fn snapshot(&self) -> Option<Save> {
        let count = self.0;
        Some(Box::new(move |out| out.write_all(&count.to_le_bytes())))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut bytes = [0; 8];
        snapshot
            .read_exact(&mut bytes)
            .map(|()| self.0 = u64::from_le_bytes(bytes))
    }
}

pub(crate) fn run(Arguments { id, dir, addresses }: &Arguments) -> Outcome<()> {
    let voters = (1..)
        .zip(addresses.split(','))
        .map(|(id, address)| format!("{id}@{address}"));
    let config = Config::new(dir, *id, &voters.collect::<Vec<_>>().join(","));
    let config = config
        .set("controller.quorum.fetch.timeout.ms", 1000)
        .format_if_empty();
    let node = Node::start(config, Counter(0))?;
    for line in io::stdin().lines() {
        let node = node.clone();
        let response = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["leads"] => node.status().leads.to_string(),
            ["count"] => node.read_stale(|state| state.0).wait()?.to_string(),
            ["read", in_flight, ms] => measure(in_flight, ms, move || node.read(|state| state.0))?,
            ["propose", in_flight, ms, bytes] => {
                let command = vec![b'v'; bytes.parse()?];
                measure(in_flight, ms, move || node.propose(&command))?
            }
            _ => return Err("use leads, count, read or propose".into()),
        };
        println!("{response}");
    }
    Ok(())
}

fn measure<T: 'static>(
    in_flight: &str,
    ms: &str,
    call: impl Fn() -> Pending<T> + Clone + 'static,
) -> Outcome<String> {
    let plan = Plan::closed_loop(in_flight.parse()?, ms.parse::<f64>()? / 1e3).without_warm_up();
    let start = Instant::now();
    let run = tasks::run(&plan, vec![call; plan.clients], async |call| {
        call().await?;
        Ok(())
    });
    let (latencies, _) = block_on(run)?;
    Ok(serde_json::to_string(&LoadResult {
        count: latencies.count(),
        errors: 0, // an error ends this process
        seconds: start.elapsed().as_secs_f64(),
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
    })?)
}
