//! The `key-index` benchmark, which measures how one voter's memory use and its startup, get and
//! list times grow with the number of keys.

use crate::clients::key_calls::connect;
use crate::commands::CommonArguments;
use crate::commands::local_quorum::reading::evict_from_cache;
use crate::measure::meter::{parse_field, process_counter, resident_mib};
use crate::measure::statistics::median;
use crate::measure::tasks::{block_on, join_all};
use crate::measure::{Latencies, Outcome, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, Setup};
use quorate_client::{Condition, Write};
use serde::{Deserialize, Serialize};
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, Instant};
use std::{io, thread};

const VOTER_ID: i32 = 1;

/// The number of keys per batch when filling the log.
const BATCH_KEYS: usize = 1000;
const BATCHES_IN_FLIGHT: usize = 16;

const GET_COUNT: usize = 200;

/// The prefix shared by exactly the first [`LISTED_KEYS`] keys.
const LIST_PREFIX: &str = "key-0000000000";
const LISTED_KEYS: usize = 100;

const START_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Numbers of keys, ascending
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000,10000000")]
    keys: Vec<usize>,
    /// Number of starts and lists for each number of keys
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
    pub(crate) get_p50_us: f64,
    /// The KiB read from disk per get, which confirms that the values were not cached.
    pub(crate) disk_kib_per_get: f64,
    pub(crate) list_s: f64,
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
            "{keys} keys: {:.1} bytes each, {:.0} MiB resident, start {:.2} s, get {:.0} us, \
             list {:.2} s",
            row.index_bytes_per_key, row.loaded_mib, row.start_s, row.get_p50_us, row.list_s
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
    let start_s = median_seconds(rounds, "start", || time_restart(quorum, keys - 1))?;
    quorum.wait_until_idle()?;
    let started_mib = resident_mib(&quorum.process_ids())?;
    let read_before = process_counter(quorum.pid(VOTER_ID)?, "io", "read_bytes:")?;
    let get_p50_us = block_on(time_uncached_gets(quorum, keys))?;
    let read = process_counter(quorum.pid(VOTER_ID)?, "io", "read_bytes:")? - read_before;
    Ok(Row {
        keys,
        index_bytes_per_key: parse_field(&metrics, "quorate_key_index_bytes ")? / indexed,
        loaded_mib,
        started_mib,
        start_s,
        get_p50_us,
        disk_kib_per_get: read / 1024.0 / GET_COUNT as f64,
        list_s: median_seconds(rounds, "list", || block_on(time_list(quorum)))?,
    })
}

/// Calls `once` for each round and returns the median duration in seconds.
fn median_seconds(
    rounds: usize,
    name: &str,
    mut once: impl FnMut() -> Outcome<Duration>,
) -> Outcome<f64> {
    let mut times = Vec::new();
    for round in 1..=rounds {
        let seconds = once()?.as_secs_f64();
        eprintln!("{name} {round} of {rounds}: {seconds:.2} s");
        times.push(seconds);
    }
    Ok(median(times).ok_or("--rounds: at least 1")?)
}

/// Removes the segments from the page cache.
fn evict_log_from_cache(quorum: &Quorum) -> io::Result<()> {
    evict_from_cache(&quorum.segment_files(VOTER_ID)?)
}

/// Kills and restarts the voter, and returns the time from the restart until a conditional put
/// commits.
fn time_restart(quorum: &mut Quorum, number: usize) -> Outcome<Duration> {
    let found = block_on(async { Ok(connect(&quorum.servers()).await?.get(key(number)).await?) })?;
    let offset = found.entry.ok_or("the last key is absent")?.offset;
    let write = put(number).only_if(Condition::Offset(offset));
    quorum.kill(VOTER_ID)?;
    evict_log_from_cache(quorum)?;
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

/// Returns the median latency of uncached gets from the older half of the keys, in microseconds.
async fn time_uncached_gets(quorum: &Quorum, keys: usize) -> Outcome<f64> {
    let client = connect(&quorum.servers()).await?;
    let mut latencies = Latencies::default();
    // A large prime scatters the keys over the batches, and within them.
    for number in (1..=GET_COUNT).map(|get| get * 15_485_863 % (keys / 2)) {
        evict_log_from_cache(quorum)?;
        let start = Instant::now();
        let found = client.get(key(number)).await?;
        latencies.record(start.elapsed());
        if found
            .entry
            .is_none_or(|entry| *entry.value != value(number))
        {
            return Err(format!("a get of {} did not return its value", key(number)).into());
        }
    }
    Ok(latencies.quantile_us(0.5))
}

async fn time_list(quorum: &Quorum) -> Outcome<Duration> {
    let client = connect(&quorum.servers()).await?;
    evict_log_from_cache(quorum)?;
    let start = Instant::now();
    match client.list(LIST_PREFIX).await?.entries.len() {
        LISTED_KEYS => Ok(start.elapsed()),
        count => Err(format!("the list has {count} keys, but {LISTED_KEYS} were written").into()),
    }
}
