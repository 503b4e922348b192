//! Prepares a load for a quorum that the user runs, and says beforehand what the load will write.

use super::{Plan, load};
use crate::key_calls::{Outcome, block_on};
use crate::latency::Latencies;
use quorate_client::ClientBuilder;
use std::io::IsTerminal;
use std::time::Duration;

const KEY: &str = "quorate-bench";
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(3);
const TIME_TO_READ: Duration = Duration::from_secs(3);
const PROBE: Duration = Duration::from_millis(200);

/// Returns the key for all records, unless the log is known to accept records without one.
pub(super) fn choose_key(client: ClientBuilder) -> Option<&'static [u8]> {
    let settings = block_on(async {
        let read = async { client.connect().await?.log_settings().await };
        Ok(tokio::time::timeout(SETTINGS_TIMEOUT, read).await??)
    });
    let compacts =
        |(name, value): &(String, String)| name == "cleanup.policy" && value.contains("compact");
    let reason = match settings {
        Ok(settings) if settings.iter().any(compacts) => "The log is compacted",
        Ok(_) => return None,
        Err(_) => "The log's cleanup policy cannot be read",
    };
    eprintln!("{reason}, so all records get the key `{KEY}`.");
    Some(KEY.as_bytes())
}

/// Returns the prefix that keeps conditional puts away from the user's own keys.
pub(super) fn key_prefix() -> &'static [u8] {
    const PREFIX: &str = "quorate-bench/";
    eprintln!("The run writes keys that begin with `{PREFIX}`, and leaves them there.");
    PREFIX.as_bytes()
}

/// Prints how much `plans` will append. The rate of a closed loop comes from a short probe.
pub(super) fn announce(plans: &[Plan], run: impl Fn(&Plan) -> Outcome<Latencies>) -> Outcome<()> {
    if plans.iter().any(|plan| plan.rate.is_none()) {
        eprintln!("Appending for {PROBE:?} at each load, to estimate the size of the run.");
    }
    let (mut records, mut megabytes) = (0.0, 0.0);
    for plan in plans {
        let probe = Plan {
            warm_up: Duration::ZERO,
            duration: PROBE,
            ..plan.clone()
        };
        let rate = match plan.rate {
            Some(rate) => rate,
            None => run(&probe)?.count() as f64 / PROBE.as_secs_f64(),
        };
        let count = rate * (plan.warm_up + plan.duration).as_secs_f64();
        records += count;
        megabytes += count * load::batch_with(plan.key, plan.record_size)?.len() as f64 / 1e6;
    }
    eprintln!(
        "This run appends about {records:.0} records, or {megabytes:.1} MB on each replica. \
         Consumers see them, and only retention or compaction removes them. Press Ctrl-C to stop."
    );
    if std::io::stderr().is_terminal() {
        std::thread::sleep(TIME_TO_READ);
    }
    Ok(())
}
