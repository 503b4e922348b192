//! Drops the client's futures at random points while leaders die and hang and responses are lost.
//! An appender shares the lane with these calls (`appender.rs`).
//! Copies of a service elect a leader and follow keys (`service.rs`).
//! Afterwards, the log must agree with everything that the client has reported.
//!
//! `SEED` selects other calls, cancellations and faults. The timing of real nodes still varies.

mod appender;
mod service;

use super::last_release::{last_release, switch};
use super::make_leader;
use super::restoring::{SMALL, log_start};
use crate::common::keys::{
    client_with, gzipped, lose_responses, records_until, relayed, set_policy,
};
use crate::common::{
    QUORATE, TestResult, WAIT_TIMEOUT, fault_voters, kill_while_alone, pause, s, wait_for,
};
use appender::{Stream, check_streams, count_incomplete, push_streams};
use fastrand::Rng;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use quorate_client::{
    BatchBuilder, Bytes, Client, ClientOptions, Condition, KeyError, LogRecord, NewRecord, Offset,
    Records, Start, Write, batch,
};
use quorate_testbed::{Network, Voters};
use service::{Event, Service, change_pairs, check_jobs, check_views};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const CALLS_AT_ONCE: usize = 48;
const VALUE_BYTES_MAX: usize = 8 << 10;

/// The batches of the live calls, and those of calls that were dropped in flight: the window, one
/// more merged batch, and the header that each record has before it is merged.
const HELD_BYTES_MAX: usize = CALLS_AT_ONCE * (VALUE_BYTES_MAX + 200) + (4 << 20) + (512 << 10);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Append,
    Compressed,
    /// An append that only the leader knows to be invalid.
    Refused,
    Put,
    /// A put on the condition that one of a few keys is absent.
    Create,
}

struct Report {
    number: u64,
    kind: Kind,
    /// The call's result, or `None` if it was dropped.
    result: Option<Result<Offset, KeyError>>,
}

#[derive(Default)]
struct Progress {
    acknowledged: AtomicUsize,
    held_bytes: AtomicUsize,
    is_over: AtomicBool,
}

/// A batch that counts itself for as long as the client holds it.
struct TrackedBatch(Bytes, Arc<Progress>);

impl AsRef<[u8]> for TrackedBatch {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for TrackedBatch {
    fn drop(&mut self) {
        self.1.held_bytes.fetch_sub(self.0.len(), SeqCst);
    }
}

impl Progress {
    fn count(self: &Arc<Self>, batch: Bytes) -> Bytes {
        let held = self.held_bytes.fetch_add(batch.len(), SeqCst);
        assert!(held < HELD_BYTES_MAX, "the client holds {held} bytes");
        Bytes::from_owner(TrackedBatch(batch, Arc::clone(self)))
    }

    fn wait_for_writes(&self) {
        let wanted = self.acknowledged.load(SeqCst) + 200;
        wait_for("more writes", || {
            (self.acknowledged.load(SeqCst) >= wanted).then_some(())
        });
    }
}

async fn call(client: &Client, progress: &Arc<Progress>, number: u64, mut rng: Rng) -> Report {
    let mut value = number.to_be_bytes().to_vec();
    value.resize(rng.usize(64..VALUE_BYTES_MAX), 0);
    let kind = match rng.u8(..50) {
        0 => Kind::Refused,
        1 => Kind::Compressed,
        2..8 => Kind::Put,
        8..14 => Kind::Create,
        _ => Kind::Append,
    };
    // Few calls are patient, because those would soon be the only ones during an outage.
    let limit = match rng.u8(..20) {
        0 => WAIT_TIMEOUT,
        _ => Duration::from_millis(rng.u64(..60)),
    };
    let write = async {
        let records = match kind {
            Kind::Append => batch([value]),
            Kind::Compressed => gzipped(&batch([value])).expect("compression"),
            Kind::Refused => {
                let mut builder = BatchBuilder::produced();
                let headers = &[("quorate.if-absent", None)];
                builder.push(NewRecord {
                    headers,
                    ..NewRecord::value(0, &value)
                });
                builder.build().into()
            }
            Kind::Put => return client.put("put", value).await,
            Kind::Create => {
                let write = Write::put((number / 20).to_string(), value);
                return client.write(&[write.only_if(Condition::Absent)]).await;
            }
        };
        client.append(progress.count(records)).await
    };
    let result = timeout(limit, write).await.ok();
    progress
        .acknowledged
        .fetch_add(matches!(result, Some(Ok(_))).into(), SeqCst);
    sleep(Duration::from_millis(rng.u64(..10))).await;
    Report {
        number,
        kind,
        result,
    }
}

/// Makes calls until the test is over. They are first polled in the order of their numbers.
async fn write(client: Client, progress: Arc<Progress>, mut rng: Rng) -> Vec<Report> {
    let mut calls = FuturesUnordered::new();
    let mut reports = Vec::new();
    for number in (0..).take_while(|_| !progress.is_over.load(SeqCst)) {
        calls.push(call(&client, &progress, number, rng.fork()));
        if calls.len() == CALLS_AT_ONCE {
            reports.extend(calls.next().await);
        }
    }
    reports.extend(calls.collect::<Vec<_>>().await);
    reports
}

/// Reads up to the key `end`, and drops each wait after a few milliseconds.
async fn follow(mut records: Records, mut rng: Rng) -> Vec<Offset> {
    let mut offsets = Vec::new();
    loop {
        let Ok(next) = timeout(Duration::from_millis(rng.u64(..10)), records.next()).await else {
            continue;
        };
        match next.expect("the stream continues") {
            Ok(record) if record.key.as_deref() == Some(b"end") => return offsets,
            Ok(record) => offsets.push(record.offset),
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
    }
}

fn inject(fault: u8, voters: &mut Voters, network: &Network, progress: &Progress) -> TestResult {
    let old = voters.leader()?;
    let id = old.leader_id;
    if fault >= 2 {
        lose_responses(network, id);
        pause(Duration::from_millis(50));
    }
    match fault {
        0 | 2 => kill_while_alone(voters, id, Duration::from_millis(50))?,
        1 => voters.pause(id)?,
        _ => {}
    }
    if fault >= 2 {
        network.break_connections(id);
        network.heal();
    }
    progress.wait_for_writes();
    match fault {
        0 | 2 => voters.start(id)?,
        1 => voters.resume(id)?,
        _ => {}
    }
    Ok(voters.wait_until_caught_up(id)?)
}

/// Compares the log with the results of the calls, and returns how many of those are unknown.
fn check(log: &[LogRecord], mut reports: Vec<Report>) -> usize {
    let mut stored = HashMap::new();
    for record in log {
        let number = record.value.as_ref().and_then(|value| value.first_chunk());
        let number = u64::from_be_bytes(*number.expect("a numbered value"));
        assert_eq!(
            stored.insert(number, record.offset),
            None,
            "{number} is stored twice"
        );
    }
    reports.sort_by_key(|report| report.number);
    let mut last_append = None;
    let mut dropped = 0;
    let mut unknown = 0;
    for Report {
        number,
        kind,
        result,
    } in &reports
    {
        let offset = stored.get(number);
        match (kind, result) {
            (_, Some(Ok(reported))) => assert_eq!(offset, Some(reported), "call {number}"),
            (_, None) => dropped += 1,
            (_, Some(Err(KeyError::Unknown(_)))) => unknown += 1,
            (Kind::Refused, Some(Err(KeyError::Failed(_))))
            | (Kind::Create, Some(Err(KeyError::ConditionFailed(_)))) => {
                assert_eq!(offset, None, "call {number} was reported as not stored");
            }
            (_, Some(Err(error))) => panic!("{kind:?} {number} has failed: {error}"),
        }
        if matches!(kind, Kind::Append | Kind::Compressed) && offset.is_some() {
            assert!(
                last_append < offset,
                "append {number} has overtaken an earlier one"
            );
            last_append = offset;
        }
    }
    println!(
        "{} calls, {dropped} dropped, {unknown} unknown",
        reports.len()
    );
    assert!(dropped > 0);
    unknown
}

/// A quorum, and a client whose appender writes to it.
struct Scenario {
    rng: Rng,
    voters: Voters,
    network: Network,
    client: Client,
    progress: Arc<Progress>,
    streams: JoinHandle<Vec<Stream>>,
}

impl Scenario {
    async fn start(setting: &str) -> TestResult<Self> {
        let (voters, network) = relayed(fault_voters(3).setting(setting).configure()?)?;
        Self::start_on(voters, network).await
    }

    async fn start_on(voters: Voters, network: Network) -> TestResult<Self> {
        let mut rng = Rng::with_seed(std::env::var("SEED").map_or(Ok(1), |seed| seed.parse())?);
        let options = ClientOptions {
            deadline: s(600),
            ..ClientOptions::default()
        };
        let client = client_with(&voters, options).await?;
        let progress = Arc::default();
        let streams = tokio::spawn(push_streams(
            client.clone(),
            Arc::clone(&progress),
            rng.fork(),
        ));
        Ok(Self {
            rng,
            voters,
            network,
            client,
            progress,
            streams,
        })
    }

    fn start_compaction(&self) {
        wait_for("the new policy", || {
            let finished = set_policy(&self.voters, &["cleanup.policy=compact"]);
            finished.status.success().then_some(())
        });
        wait_for("a compaction", || {
            (log_start(&self.voters, 1) > Some(0)).then_some(())
        });
    }

    /// Injects each kind of fault once, in a random order.
    fn inject_faults(&mut self) -> TestResult {
        let mut faults = [0, 1, 2, 3];
        self.rng.shuffle(&mut faults);
        for fault in faults {
            self.progress.wait_for_writes();
            inject(fault, &mut self.voters, &self.network, &self.progress)?;
        }
        Ok(())
    }

    /// Stops the appender, and checks its records. Returns the log, and how many appenders
    /// lacked a result.
    async fn finish(&mut self) -> TestResult<(Vec<LogRecord>, usize)> {
        self.progress.is_over.store(true, SeqCst);
        let streams = (&mut self.streams).await?;
        let log = records_until(&self.client, self.client.put("end", "").await?).await?;
        check_streams(&log, &streams);
        Ok((log, count_incomplete(&streams)))
    }
}

/// Adds single calls and a reader to a scenario. Returns the number of unknown results.
async fn run(setting: &str) -> TestResult<usize> {
    let mut scenario = Scenario::start(setting).await?;
    let Scenario {
        client,
        progress,
        rng,
        ..
    } = &mut scenario;
    let reader = tokio::spawn(follow(client.records(Start::Earliest).await?, rng.fork()));
    let writer = tokio::spawn(write(client.clone(), Arc::clone(progress), rng.fork()));
    scenario.inject_faults()?;
    scenario.inject_faults()?;
    scenario.progress.is_over.store(true, SeqCst);
    let reports = writer.await?;
    let (mut log, failures) = scenario.finish().await?;
    let followed = timeout(WAIT_TIMEOUT, reader).await??;
    assert!(log.iter().map(|record| record.offset).eq(followed));
    log.retain(|record| appender::identify(record).is_none());
    Ok(check(&log, reports) + failures)
}

#[tokio::test(flavor = "multi_thread")]
async fn append_results_and_order_survive_cancelled_calls_during_faults() -> TestResult {
    assert_eq!(run("").await?, 0, "a failover has caused Unknown");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn append_results_and_order_stay_correct_when_producer_state_is_evicted() -> TestResult {
    run("producer.ids.max=16\nproducer.id.expiration.ms=50").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn appender_results_match_the_log_during_faults_and_compaction() -> TestResult {
    let mut scenario = Scenario::start(SMALL).await?;
    scenario.start_compaction();
    scenario.inject_faults()?;
    scenario.finish().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn appender_results_match_the_log_when_a_leader_of_the_last_release_takes_over() -> TestResult
{
    let old = last_release();
    // Only a quorum that the last release has founded can go back to it.
    let (mut voters, network) = relayed(fault_voters(3).program(&old).configure()?)?;
    for id in 1..=3 {
        switch(&mut voters, id, QUORATE.as_ref())?;
    }
    let mut scenario = Scenario::start_on(voters, network).await?;
    scenario.progress.wait_for_writes();
    let leader = scenario.voters.leader()?.leader_id;
    let downgraded = scenario.voters.others(leader)[0];
    // The client fills its wide window, and retries those batches at the downgraded node.
    lose_responses(&scenario.network, leader);
    switch(&mut scenario.voters, downgraded, &old)?;
    make_leader(&scenario.voters, downgraded);
    scenario.network.break_connections(leader);
    scenario.network.heal();
    scenario.inject_faults()?;
    scenario.finish().await?;
    Ok(())
}

/// Replaces the leader of a service after each fault of the quorum.
async fn run_service(ttl: Duration, events: &[Event]) -> TestResult {
    let mut scenario = Scenario::start(SMALL).await?;
    scenario.start_compaction();
    let progress = Arc::clone(&scenario.progress);
    let is_over = move || progress.is_over.load(SeqCst);
    let writer = change_pairs(scenario.client.clone(), scenario.rng.fork(), is_over);
    let writer = tokio::spawn(writer);
    let mut service = Service::start(scenario.voters.bootstrap(), ttl);
    let Scenario {
        rng,
        voters,
        network,
        progress,
        ..
    } = &mut scenario;
    for round in 0..6 {
        let (fault, event) = (rng.u8(..4), events[round % events.len()]);
        println!("fault {fault} of the quorum, and then {event:?}");
        inject(fault, voters, network, progress)?;
        service.replace_leader(event, round % 2 == 1);
    }
    let observations = service.stop();
    progress.is_over.store(true, SeqCst);
    check_views(&observations, &writer.await?);
    check_jobs(&scenario.finish().await?.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn service_has_a_leader_after_each_deployment_without_waiting_for_a_ttl() -> TestResult {
    run_service(s(3600), &[Event::Deploy]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn service_has_a_leader_and_true_views_after_each_kill_and_pause() -> TestResult {
    run_service(s(3), &[Event::Kill, Event::Pause, Event::Deploy]).await
}
