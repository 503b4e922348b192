//! Runs a load on a quorum that holds the user's data.
//!
//! The command says beforehand how much it will write, and stays below the size limits of the log.
//! All records have keys that belong to this run alone. The keys are deleted at the end, so that
//! compaction can remove the records.

use super::leader::Leader;
use super::library::Call;
use super::limits::{Budget, Room};
use super::{Arguments, Plan, load};
use crate::key_calls::{Outcome, block_on, client_key};
use crate::latency::Latencies;
use quorate_client::{ClientBuilder, Write};
use std::cell::Cell;
use std::io::IsTerminal;
use std::time::{Duration, UNIX_EPOCH};

const TIME_TO_READ: Duration = Duration::from_secs(3);

/// The probe of one closed loop ends after this time, or after about this many bytes.
const PROBE: Duration = Duration::from_millis(200);
const PROBE_BYTES: f64 = 1e6;

/// An allowance for the records that a client writes outside of its loop: it creates, checks and
/// deletes its key, or repeats a record after a leader change.
const RECORDS_OUTSIDE_LOOP: usize = 4;
/// An allowance for the header and the longer key of a conditional put.
const CONDITION_BYTES: usize = 64;
const DELETES_PER_BATCH: usize = 1000;

pub(super) type Run<'a> = &'a dyn Fn(&Plan) -> Outcome<Latencies>;

/// Returns the name of the quorum's log.
pub(super) fn topic(client: ClientBuilder) -> Outcome<String> {
    block_on(async { Ok(client.connect().await?.topic().to_owned()) })
}

/// Checks and announces `plans`, and then calls `measure` with a guarded version of `run`.
pub(super) fn guard(
    arguments: &Arguments,
    leader: &Leader,
    client: &dyn Fn() -> ClientBuilder,
    plans: &[Plan],
    run: Run<'_>,
    measure: impl FnOnce(Run<'_>) -> Outcome<()>,
) -> Outcome<()> {
    let room = read_room(arguments, leader)?;
    let prefix: &str = format!("quorate-bench/{:x}/", UNIX_EPOCH.elapsed()?.as_micros()).leak();
    let key = Some(prefix.as_bytes());
    let mut record_bytes = load::batch_with(key, arguments.record_size)?.len();
    let mut deletes = vec![Write::delete(prefix)];
    if arguments.library == Some(Call::ConditionalPut) {
        // A missing READ permission or `conditions=off` must show before the first write.
        block_on(async { Ok(client().connect().await?.get(prefix).await?) })?;
        record_bytes += CONDITION_BYTES;
        let clients = plans.iter().map(|plan| plan.clients).max().unwrap_or(0);
        let keys = (0..clients).map(|number| client_key(prefix.as_bytes(), number));
        deletes = keys.map(Write::delete).collect();
    }
    let has_begun = Cell::new(false);
    let run = |plan: &Plan| {
        has_begun.set(true);
        run(&Plan {
            key,
            ..plan.clone()
        })
    };
    eprintln!("The keys of this run begin with `{prefix}`, and are deleted at its end.");
    let outcome = announce(plans, record_bytes as f64, room.as_ref(), &run).and_then(|budget| {
        measure(&|plan| {
            let latencies = run(&Plan {
                budget: budget.clone(),
                ..plan.clone()
            })?;
            match &room {
                Some(room) if budget.has_run_out() => Err(room.refusal().into()),
                _ => Ok(latencies),
            }
        })
    });
    if has_begun.get()
        && let Err(error) = delete(client(), &deletes)
    {
        eprintln!(
            "The keys were not deleted: {error}. `quorate list {prefix}` shows any that exist."
        );
    }
    outcome
}

fn read_room(arguments: &Arguments, leader: &Leader) -> Result<Option<Room>, String> {
    if arguments.ignore_limits {
        return Ok(None);
    }
    Room::read(leader).map_err(|error| {
        format!(
            "cannot check that the run stays below retention.bytes and log.max.bytes: {}: {error}. \
             The check needs DESCRIBE_CONFIGS on the topic and the cluster, and DESCRIBE on the \
             cluster. If the log has room, skip the check with --ignore-limits",
            leader.address
        )
    })
}

/// Prints how much `plans` will append, and returns their budget. Fails if they do not fit.
fn announce(
    plans: &[Plan],
    record_bytes: f64,
    room: Option<&Room>,
    run: Run<'_>,
) -> Outcome<Budget> {
    let check = |records: f64| match room {
        Some(room) if records * record_bytes > room.bytes => Err(room.refusal()),
        _ => Ok(()),
    };
    let outside_loops = plans.iter().map(|plan| plan.clients * RECORDS_OUTSIDE_LOOP);
    let mut reserved = outside_loops.sum::<usize>() as f64;
    let probes = plans.iter().filter(|plan| plan.rate.is_none()).count() as f64;
    let probe_records = (PROBE_BYTES / record_bytes).ceil();
    // A probe writes about as many records outside of its loop as within, at most.
    let probed = probes * (2.0 * probe_records + RECORDS_OUTSIDE_LOOP as f64);
    reserved += probed;
    check(reserved)?;
    if probes > 0.0 {
        let megabytes = probed * record_bytes / 1e6;
        eprintln!("Appending at most {megabytes:.1} MB, to estimate the size of the run.");
    }
    let mut records = 0.0;
    for plan in plans {
        let rate = match plan.rate {
            Some(rate) => rate,
            None => probe(plan, probe_records as usize, run)?,
        };
        records += rate * (plan.warm_up + plan.duration).as_secs_f64();
    }
    let megabytes = records * record_bytes / 1e6;
    eprintln!("This run appends about {records:.0} records, or {megabytes:.1} MB on each replica.");
    check(reserved + records)?;
    eprintln!(
        "Consumers see them, and only retention or compaction removes them. Press Ctrl-C to stop."
    );
    if std::io::stderr().is_terminal() {
        std::thread::sleep(TIME_TO_READ);
    }
    let budget = room.map(|room| Budget::of((room.bytes / record_bytes - reserved) as i64));
    Ok(budget.unwrap_or_default())
}

/// Estimates the commits per second of a closed loop, from at most `records` commits.
fn probe(plan: &Plan, records: usize, run: Run<'_>) -> Outcome<f64> {
    let clients = (records / RECORDS_OUTSIDE_LOOP).clamp(1, plan.clients);
    let latencies = run(&Plan {
        clients,
        budget: Budget::of(records.try_into()?),
        warm_up: Duration::ZERO,
        duration: PROBE,
        ..plan.clone()
    })?;
    // Little's law gives the rate, even if the budget has ended the probe early.
    Ok(clients as f64 / latencies.mean().unwrap_or(PROBE).as_secs_f64())
}

fn delete(client: ClientBuilder, deletes: &[Write]) -> Outcome<()> {
    block_on(async {
        let client = client.connect().await?;
        for batch in deletes.chunks(DELETES_PER_BATCH) {
            client.write(batch).await?;
        }
        Ok(())
    })
}
