//! Measures the time from the moment at which a record is due until a waiting consumer has it.

use super::systems::Topic;
use crate::clients::consumer::Consumer;
use crate::clients::{leader, load};
use crate::measure::tasks::concurrently;
use crate::measure::{Latencies, Outcome, Plan};
use quorate_raft::Offset;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

pub(super) fn run(topic: &Topic, plan: &Plan) -> Outcome<Latencies> {
    let leader = leader::find(&topic.servers, topic.name)?;
    let probe = load::collect_commits(&leader, &Plan::one_client(0.05).without_warm_up())?;
    let mut consumer = Consumer::connect(&leader.address, 32 << 20)?;
    consumer.topic = topic.name;
    consumer.next_offset = Offset(
        probe
            .last()
            .ok_or("the leader commits nothing")?
            .base_offset,
    );
    consumer.max_wait_ms = 100;
    let last_offset = AtomicI64::new(i64::MAX);
    let mut consume = || {
        // The end offset of each response, with the time of its arrival.
        let mut arrivals = Vec::new();
        while consumer.next_offset.0 <= last_offset.load(Ordering::Relaxed) {
            consumer.send_fetch()?;
            consumer.read_response()?;
            arrivals.push((consumer.next_offset.0, Instant::now()));
        }
        Ok(arrivals)
    };
    let produce = || {
        let commits = load::collect_commits(&leader, plan);
        let last = commits.as_ref().ok().and_then(|commits| commits.last());
        last_offset.store(last.map_or(-1, |last| last.base_offset), Ordering::Relaxed);
        commits
    };
    let (arrivals, commits) = concurrently(|_| consume(), |_| produce())?;
    let latencies = commits.iter().map(|commit| {
        let (_, arrival) =
            arrivals[arrivals.partition_point(|(end, _)| *end <= commit.base_offset)];
        arrival - commit.start
    });
    Ok(latencies.collect())
}
