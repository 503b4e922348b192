//! The `key-index` benchmark, which measures how one voter's memory use and its startup time
//! grow with the number of keys.

use crate::clients::key_calls::connect;
use crate::commands::CommonArguments;
use crate::commands::local_quorum::reading::evict_from_cache;
use crate::measure::meter::{parse_field, resident_mib};
use crate::measure::statistics::median;
use crate::measure::tasks::{block_on, join_all};
use crate::measure::{Outcome, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use quorate_client::{Condition, Write};
use serde::{Deserialize, Serialize};
use std::net::TcpStream;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

const VOTER_ID: i32 = 1;

/// The number of keys per batch when filling the log.
const BATCH_KEYS: usize = 1000;
const BATCHES_IN_FLIGHT: usize = 16;

const START_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Numbers of keys, ascending
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000,10000000")]
    keys: Vec<usize>,
    /// Number of starts for each number of keys
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) keys: usize,
    pub(crate) index_bytes_per_key: f64,
    /// The voter's resident memory after the keys were written.
    pub(crate) loaded_mib: f64,
    pub(crate) started_mib: f64,
    pub(crate) start_s: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    if !arguments.keys.is_sorted() || arguments.keys.first() < Some(&BATCH_KEYS) {
        return Err(format!("--keys: ascending numbers of at least {BATCH_KEYS}").into());
    }
    let mut quorum = Quorum::start(Setup {
        voters: 1,
        is_unpinned: true,
        ..arguments.common.setup()
    })?;
    quorum.enable_conditions()?;
    let mut rows = Vec::new();
    let mut filled = 0;
    for &keys in &arguments.keys {
        eprintln!("filling the log to {keys} keys");
        block_on(write_keys(&quorum, filled..keys))?;
        filled = keys;
        let row = measure(&mut quorum, keys, arguments.rounds)?;
        let text = format!(
            "{keys} keys: {:.1} bytes each, {:.0} MiB resident, start {:.2} s",
            row.index_bytes_per_key, row.loaded_mib, row.start_s
        );
        output::print_line(arguments.common.json, text);
        rows.push(row);
    }
    output::print_json(arguments.common.json, &rows)
}

fn key(number: usize) -> String {
    format!("key-{number:012}")
}

fn value(number: usize) -> [u8; 16] {
    (number as u128).to_be_bytes()
}

fn put(number: usize) -> Write {
    Write::put(key(number), value(number))
}

async fn write_keys(quorum: &Quorum, numbers: Range<usize>) -> Outcome<()> {
    let client = connect(&quorum.servers()).await?;
    let Range { start, end } = numbers;
    let writers = (0..BATCHES_IN_FLIGHT).map(|writer| {
        let client = client.clone();
        async move {
            for first in (start + writer * BATCH_KEYS..end).step_by(BATCHES_IN_FLIGHT * BATCH_KEYS)
            {
                let writes: Vec<_> = (first..end.min(first + BATCH_KEYS)).map(put).collect();
                client.write(&writes).await?;
            }
            Ok(())
        }
    });
    join_all(writers).await.map(drop)
}

fn measure(quorum: &mut Quorum, keys: usize, rounds: usize) -> Outcome<Row> {
    quorum.wait_until_idle()?;
    let metrics = quorum.metrics(VOTER_ID)?;
    let indexed = parse_field(&metrics, "quorate_keys ")?;
    if indexed != keys as f64 {
        return Err(format!("the index has {indexed} keys, but {keys} were written").into());
    }
    let loaded_mib = resident_mib(&quorum.process_ids())?;
    let starts_s = (0..rounds).map(|_| Ok(time_restart(quorum, keys - 1)?.as_secs_f64()));
    let start_s = median(starts_s.collect::<Outcome<_>>()?).ok_or("--rounds: at least 1")?;
    quorum.wait_until_idle()?;
    let started_mib = resident_mib(&quorum.process_ids())?;
    Ok(Row {
        keys,
        index_bytes_per_key: parse_field(&metrics, "quorate_key_index_bytes ")? / indexed,
        loaded_mib,
        started_mib,
        start_s,
    })
}

/// Kills and restarts the voter, and returns the time from the restart until a conditional put
/// commits.
fn time_restart(quorum: &mut Quorum, number: usize) -> Outcome<Duration> {
    let found = block_on(async { Ok(connect(&quorum.servers()).await?.get(key(number)).await?) })?;
    let offset = found.entry.ok_or("the last key is absent")?.offset;
    let write = put(number).only_if(Condition::Offset(offset));
    quorum.kill(VOTER_ID)?;
    evict_from_cache(&quorum.segment_files(VOTER_ID)?)?;
    let start = Instant::now();
    quorum.start_node(VOTER_ID)?;
    // Poll the port directly, because the client's backoff would inflate the result.
    while TcpStream::connect(&quorum.servers()[0]).is_err() && start.elapsed() < START_TIMEOUT {
        thread::sleep(Duration::from_millis(2));
    }
    block_on(async {
        connect(&quorum.servers()).await?.write(&[write]).await?;
        Ok(start.elapsed())
    })
}
