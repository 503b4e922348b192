//! Runs a load on a quorum that holds the user's data.
//!
//! The command says beforehand how much it will write, and stays below the size limits of the log.
//! All records have keys that belong to this run alone. The keys are deleted at the end, also after
//! a failure or Ctrl-C, so that compaction can remove the records.

use super::Arguments;
use super::interruption::DeferredSignal;
use super::limits::Headroom;
use super::target::Target;
use crate::clients::key_calls::client_key;
use crate::clients::leader::Leader;
use crate::clients::library::Call;
use crate::clients::load;
use crate::measure::plan::CommitBudget;
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use quorate_client::Write;
use std::cell::Cell;
use std::io::IsTerminal;
use std::time::{Duration, UNIX_EPOCH};

const PAUSE_AFTER_WARNING: Duration = Duration::from_secs(3);

/// The probe of one closed loop ends after this time, or after about this many bytes.
const PROBE_DURATION: Duration = Duration::from_millis(200);
const PROBE_BYTES: f64 = 1e6;

/// An allowance for the records that a client writes outside of its loop: it creates, checks and
/// deletes its key, or repeats a record after a leader change.
const EXTRA_RECORDS_PER_CLIENT: usize = 4;
/// An allowance for the header and the longer key of a conditional put.
const CONDITION_OVERHEAD_BYTES: usize = 64;
const DELETES_PER_BATCH: usize = 1000;

pub(super) type RunPlanFn<'a> = &'a dyn Fn(&Plan) -> Outcome<Latencies>;

/// Checks and announces `plans`, and then calls `measure` with a function that runs one of them.
pub(super) fn run_within_log_limits(
    arguments: &Arguments,
    plans: &[Plan],
    measure: impl FnOnce(RunPlanFn<'_>) -> Outcome<()>,
) -> Outcome<()> {
    let load = SizeLimitedLoad::new(arguments)?;
    let interruption = DeferredSignal::install_handler(load.budget.clone())?;
    let prefix = load.key_prefix;
    eprintln!("The keys of this run begin with `{prefix}`, and are deleted at its end.");
    let outcome = load
        .announce_size(plans)
        .and_then(|()| measure(&|plan| load.run(plan, &load.budget)));
    if load.has_written.get()
        && let Err(error) = load.delete_keys(plans)
    {
        eprintln!(
            "The keys were not deleted: {error}. `quorate list {prefix}` shows any that exist."
        );
    }
    interruption.reraise()?;
    outcome
}

struct SizeLimitedLoad {
    target: Target,
    /// The beginning of all keys of this run.
    key_prefix: &'static str,
    /// The most that one commit adds to the log.
    record_bytes: f64,
    headroom: Option<Headroom>,
    /// The commits that all measurements together may make.
    budget: CommitBudget,
    has_written: Cell<bool>,
}

impl SizeLimitedLoad {
    /// Connects to the quorum and reads its limits, without writing anything.
    fn new(arguments: &Arguments) -> Outcome<Self> {
        let target = Target::existing_quorum(arguments)?;
        let leader = target
            .find_leader()
            .map_err(|error| format!("{error}. Check also --topic and --command-config"))?;
        let headroom = read_headroom(arguments, &leader)?;
        let run_id = UNIX_EPOCH.elapsed()?.as_micros();
        let key_prefix: &str = format!("quorate-bench/{run_id:x}/").leak();
        let batch = load::build_batch(Some(key_prefix.as_bytes()), arguments.record_size)?;
        let mut record_bytes = batch.len();
        if target.library_call == Some(Call::ConditionalPut) {
            // A missing READ permission or `conditions=off` must show before the first write.
            block_on(async {
                Ok(target
                    .client_builder()
                    .connect()
                    .await?
                    .get(key_prefix)
                    .await?)
            })?;
            record_bytes += CONDITION_OVERHEAD_BYTES;
        }
        Ok(Self {
            target,
            key_prefix,
            record_bytes: record_bytes as f64,
            headroom,
            budget: CommitBudget::new(i64::MAX),
            has_written: Cell::new(false),
        })
    }

    fn run(&self, plan: &Plan, budget: &CommitBudget) -> Outcome<Latencies> {
        self.check_budget()?;
        self.has_written.set(true);
        let latencies = self.target.run(&Plan {
            key: Some(self.key_prefix.as_bytes()),
            budget: budget.clone(),
            ..plan.clone()
        })?;
        self.check_budget()?;
        Ok(latencies)
    }

    /// Fails once a size limit or a signal has ended the run.
    fn check_budget(&self) -> Result<(), String> {
        if !self.budget.is_exhausted() {
            return Ok(());
        }
        let refusal = self.headroom.as_ref().map(Headroom::error_message);
        Err(refusal.unwrap_or_else(|| "the run was interrupted".to_owned()))
    }

    /// Prints how much `plans` will append, and sets their budget. Fails if they do not fit.
    fn announce_size(&self, plans: &[Plan]) -> Outcome<()> {
        let record_bytes = self.record_bytes;
        let check = |records: f64| match &self.headroom {
            Some(headroom) if records * record_bytes > headroom.bytes => {
                Err(headroom.error_message())
            }
            _ => Ok(()),
        };
        let outside_loops = plans
            .iter()
            .map(|plan| plan.clients * EXTRA_RECORDS_PER_CLIENT);
        let mut reserved = outside_loops.sum::<usize>() as f64;
        let probes = plans.iter().filter(|plan| plan.rate.is_none()).count() as f64;
        let probe_records = (PROBE_BYTES / record_bytes).ceil();
        // A probe writes about as many records outside of its loop as within, at most.
        let probed = probes * (2.0 * probe_records + EXTRA_RECORDS_PER_CLIENT as f64);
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
                None => self.estimate_rate(plan, probe_records as usize)?,
            };
            records += rate * (plan.warm_up + plan.duration).as_secs_f64();
        }
        let megabytes = records * record_bytes / 1e6;
        eprintln!(
            "This run appends about {records:.0} records, or {megabytes:.1} MB on each replica."
        );
        check(reserved + records)?;
        eprintln!(
            "Consumers see them, and only retention or compaction removes them. \
             Press Ctrl-C to stop."
        );
        if std::io::stderr().is_terminal() {
            std::thread::sleep(PAUSE_AFTER_WARNING);
        }
        if let Some(headroom) = &self.headroom {
            self.budget
                .lower_to((headroom.bytes / record_bytes - reserved) as i64);
        }
        Ok(())
    }

    /// Estimates the commits per second of a closed loop, from at most `records` commits.
    fn estimate_rate(&self, plan: &Plan, records: usize) -> Outcome<f64> {
        let clients = (records / EXTRA_RECORDS_PER_CLIENT).clamp(1, plan.clients);
        let probe = Plan {
            clients,
            warm_up: Duration::ZERO,
            duration: PROBE_DURATION,
            ..plan.clone()
        };
        let latencies = self.run(&probe, &CommitBudget::new(records.try_into()?))?;
        // Little's law gives the rate, even if the budget has ended the probe early.
        Ok(clients as f64 / latencies.mean().unwrap_or(PROBE_DURATION).as_secs_f64())
    }

    fn delete_keys(&self, plans: &[Plan]) -> Outcome<()> {
        let deletes = if self.target.library_call == Some(Call::ConditionalPut) {
            let clients = plans.iter().map(|plan| plan.clients).max().unwrap_or(0);
            let keys = (0..clients).map(|number| client_key(self.key_prefix.as_bytes(), number));
            keys.map(Write::delete).collect()
        } else {
            vec![Write::delete(self.key_prefix)]
        };
        block_on(async {
            let client = self.target.client_builder().connect().await?;
            for batch in deletes.chunks(DELETES_PER_BATCH) {
                client.write(batch).await?;
            }
            Ok(())
        })
    }
}

fn read_headroom(arguments: &Arguments, leader: &Leader) -> Result<Option<Headroom>, String> {
    if arguments.ignore_limits {
        return Ok(None);
    }
    Headroom::read(leader).map_err(|error| {
        format!(
            "cannot check that the run stays below retention.bytes and log.max.bytes: {}: {error}. \
             The check needs DESCRIBE_CONFIGS on the topic and the cluster, and DESCRIBE on the \
             cluster. If the log has room, skip the check with --ignore-limits",
            leader.address
        )
    })
}
