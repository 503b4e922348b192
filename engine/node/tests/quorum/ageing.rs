//! Ages a quorum quickly, and checks that its costs follow its live data instead of its history.
//!
//! Each round has a busy period and a quiet one. It churns keys, producers, groups, locks,
//! connections and leaders, and leaves the same live data behind. The costs are counts, which are
//! taken after some rounds and again after ten times as many.

use super::make_leader;
use crate::common::keys::client_of;
use crate::common::received::{ReceivedBytes, relayed_client};
use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, commit_offset, numbered_batch, pause, scrape, voters,
    wait_for,
};
use fastrand::Rng;
use quorate_client::{Client, Write};
use quorate_testbed::{Voters, poll_until};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const SETTINGS: &str = "log.tail.bytes=1048576
log.unflushed.max.bytes=1048576
internal.metadata.log.segment.bytes=1048576
producer.ids.max=256";

const LIVE_KEYS: usize = 1_000;
const GROUPS: usize = 10;

/// The descriptors of a voter without clients, with a margin.
const IDLE_DESCRIPTORS_MAX: u64 = 32;

/// The length of a quiet period, in which followers mostly receive empty responses.
const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// The largest value of each cost among the voters.
#[derive(Debug)]
struct Costs {
    heap_bytes: u64,
    descriptors: u64,
    bytes_read_at_start: u64,
    list_bytes: u64,
}

impl Costs {
    /// Returns the names of the costs that exceed those of a `young` quorum by a wide margin.
    fn grown_since(&self, young: &Self) -> Vec<&'static str> {
        let costs = [
            ("heap", self.heap_bytes, young.heap_bytes + (12 << 20)),
            ("descriptors", self.descriptors, young.descriptors + 16),
            (
                "start",
                self.bytes_read_at_start,
                young.bytes_read_at_start + (8 << 20),
            ),
            ("list", self.list_bytes, young.list_bytes + (32 << 10)),
        ];
        let grown = costs.into_iter().filter(|(_, cost, limit)| cost > limit);
        grown.map(|(name, ..)| name).collect()
    }
}

/// Returns a number from a file of `/proc` that has lines like `name: 123`.
fn proc_field(path: impl AsRef<Path>, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Returns the bytes that a process has read, without those of the scrubber, which depend on time.
fn bytes_read(process: u32) -> TestResult<u64> {
    let mut total = proc_field(format!("/proc/{process}/io"), "rchar:").expect("a count");
    for thread in fs::read_dir(format!("/proc/{process}/task"))? {
        let thread = thread?.path();
        if fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.contains("scrub")) {
            total = total.saturating_sub(proc_field(thread.join("io"), "rchar:").unwrap_or(0));
        }
    }
    Ok(total)
}

struct AgeingQuorum {
    voters: Voters,
    received: Arc<ReceivedBytes>,
    random: Rng,
    rounds: usize,
    /// The voter that a measurement has restarted. Its heap includes the buffers of its recovery.
    restarted: Option<i32>,
}

impl AgeingQuorum {
    fn start(seed: u64) -> TestResult<Self> {
        let mut voters = voters(3).setting(SETTINGS).configure()?;
        let received = ReceivedBytes::of_voters(&mut voters)?;
        voters.start_all()?;
        Ok(Self {
            voters,
            received,
            random: Rng::with_seed(seed),
            rounds: 0,
            restarted: None,
        })
    }

    async fn age_until(&mut self, rounds: usize) -> TestResult {
        while self.rounds < rounds {
            self.rounds += 1;
            let leader = self.random.i32(1..=3);
            make_leader(&self.voters, leader);
            let client = client_of(&self.voters).await?;
            self.churn_keys(&client).await?;
            self.churn_locks(&client).await?;
            self.churn_producers_and_groups(leader)?;
            for _ in 0..10 {
                client.put("heartbeat", "").await?;
                pause(QUIET_PERIOD / 10);
            }
        }
        Ok(())
    }

    /// Passes jobs through a queue, and overwrites all live keys.
    async fn churn_keys(&mut self, client: &Client) -> TestResult {
        for _ in 0..4 {
            let job = |_| format!("app/jobs/{:016x}", self.random.u64(..));
            let jobs = Vec::from_iter((0..1_000).map(job));
            let puts = Vec::from_iter(jobs.iter().map(|key| Write::put(key, [7; 600])));
            client.write(&puts).await?;
            let deletions = Vec::from_iter(jobs.iter().map(Write::delete));
            client.write(&deletions).await?;
        }
        let put = |key| Write::put(format!("app/config/{key}"), [1; 20]);
        let puts = Vec::from_iter((0..LIVE_KEYS).map(put));
        client.write(&puts).await?;
        Ok(())
    }

    async fn churn_locks(&mut self, client: &Client) -> TestResult {
        for _ in 0..10 {
            let name = format!("locks/{:016x}", self.random.u64(..));
            let lock = client.lock(name, "owner", Duration::from_secs(60)).await?;
            lock.release().await?;
        }
        Ok(())
    }

    /// Lets new producers write once, on new connections, and commits the offsets of the groups.
    fn churn_producers_and_groups(&mut self, leader: i32) -> TestResult {
        for _ in 0..30 {
            let mut connection = RawClient::connect(&self.voters.address(leader))?;
            let first_batch = |_| numbered_batch(b"once", self.random.i64(0..1 << 40), 0, 0);
            connection.send_produce_all(&Vec::from_iter((0..10).map(first_batch)))?;
            let responses = connection.receive_produce_all()?;
            assert!(responses.iter().all(|response| response.error == 0));
        }
        for group in 0..GROUPS {
            let (port, offset) = (self.voters.port(leader), self.rounds as i64);
            assert!(commit_offset(port, &format!("group-{group}"), offset).is_none());
        }
        Ok(())
    }

    fn largest_among_voters(&self, cost: impl Fn(u32) -> Option<u64>) -> u64 {
        let cost_of = |id| self.voters.process(id).and_then(&cost).expect("a process");
        let aged = self.voters.ids().filter(|id| Some(*id) != self.restarted);
        aged.map(cost_of).max().expect("voters")
    }

    /// Measures the costs. Only the follower that it kills and restarts loses its age.
    async fn measure(&mut self) -> TestResult<Costs> {
        let heap_kib = self.largest_among_voters(|process| {
            proc_field(format!("/proc/{process}/status"), "RssAnon:")
        });
        let count_descriptors = || {
            self.largest_among_voters(|process| {
                Some(fs::read_dir(format!("/proc/{process}/fd")).ok()?.count() as u64)
            })
        };
        // The connections of the last round may still be closing.
        let settled = poll_until(WAIT_TIMEOUT, || {
            Some(count_descriptors()).filter(|count| *count <= IDLE_DESCRIPTORS_MAX)
        });
        let descriptors = settled.unwrap_or_else(count_descriptors);
        let client = relayed_client(&self.voters).await?;
        self.received.take();
        assert_eq!(client.list("app/").await?.entries.len(), LIVE_KEYS);
        let list_bytes = self.received.take() as u64;

        let follower = self.voters.others(self.voters.leader()?.leader_id)[0];
        self.restarted = Some(follower);
        self.voters.kill(follower)?;
        self.voters.restart(follower)?;
        wait_for("the key index", || {
            let metrics = scrape(&self.voters.admin_address(follower));
            (metrics.get("quorate_key_index_lag")? < &1.0).then_some(())
        });
        Ok(Costs {
            heap_bytes: heap_kib << 10,
            descriptors,
            bytes_read_at_start: bytes_read(self.voters.process(follower).expect("a process"))?,
            list_bytes,
        })
    }
}

/// Compares the costs of three voters after `rounds` with those after ten times as many.
async fn assert_costs_stay_flat(rounds: usize) -> TestResult {
    let mut quorum = AgeingQuorum::start(rounds as u64)?;
    quorum.age_until(rounds).await?;
    let young = quorum.measure().await?;
    quorum.age_until(10 * rounds).await?;
    let old = quorum.measure().await?;
    eprintln!("{young:#?} {old:#?}");
    assert_eq!(old.grown_since(&young), [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn short_history_costs_no_more_after_growing_tenfold() -> TestResult {
    assert_costs_stay_flat(1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_history_costs_no_more_after_growing_tenfold() -> TestResult {
    assert_costs_stay_flat(10).await
}
