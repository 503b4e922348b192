//! Compares `quorate-etcd` with etcd in alternating runs, using the same flags and client.

use super::{Arguments, SYSTEMS};
use crate::clients::etcd_keys;
use crate::clients::grpc::{self, connect, connect_to_leader};
use crate::clients::key_calls::{Call, Store, client_key, new_key};
use crate::measure::meter::{Meter, resident_mib, wait_until_idle};
use crate::measure::rounds::RoundResults;
use crate::measure::sweep::{RunOrder, run_interleaved};
use crate::measure::tasks::{self, block_on};
use crate::measure::{Latencies, Outcome, Plan};
use crate::systems::processes::Processes;
use crate::systems::site::Site;
use crate::systems::{Cluster, etcd};
use bytes::Bytes;
use quorate_etcd::api::messages::{
    Done, Op, PutRequest, TxnRequest, WatchCreate, WatchRequest, WatchResponse,
};
use rustix::process::Signal;
use std::ops::Range;
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

const PROBE_PERIOD: Duration = Duration::from_millis(10);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const PUT_VALUE: Bytes = Bytes::from_static(&[b'v'; 256]);

struct Members {
    name: &'static str,
    nodes: Processes,
    endpoints: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let clusters = start(arguments)?;
    let mut rounds = RoundResults::default();
    run_interleaved(&clusters, arguments.rounds, RunOrder::Reversed, |cluster| {
        cluster.measure_calls(arguments.millis, &mut rounds)
    })?;
    drop(clusters);
    let mut clusters = start(arguments)?;
    let mut loaded = 0;
    for (fault, signal) in [("kill", Signal::KILL), ("hang", Signal::STOP)].repeat(arguments.faults)
    {
        eprintln!("a {fault} of the leader");
        clusters
            .iter_mut()
            .try_for_each(|one| one.measure_failover(fault, signal, &mut rounds))?;
    }
    for &keys in &arguments.keys {
        eprintln!("{keys} keys");
        clusters.iter_mut().try_for_each(|one| {
            one.measure_memory_and_restart(loaded..keys, arguments.faults, &mut rounds)
        })?;
        loaded = keys;
    }
    rounds.print(arguments.json)
}

fn start(arguments: &Arguments) -> Outcome<Vec<Members>> {
    let start = |name| {
        let nodes = etcd::start(
            name,
            &arguments.peers_dir,
            &Site::shared_disk(&arguments.dir),
        )?;
        Ok(Members {
            name,
            endpoints: nodes.servers(),
            nodes,
        })
    };
    SYSTEMS.into_iter().map(start).collect()
}

impl Members {
    /// Waits until the cluster is idle, so that delayed writes do not affect the next measurement.
    /// Returns a meter for the cluster.
    fn meter_when_idle(&self) -> Outcome<Meter> {
        wait_until_idle(&self.nodes.process_ids())?;
        Meter::new(self.nodes.process_ids(), self.nodes.directory())
    }

    fn leader_index(&self) -> Outcome<usize> {
        grpc::wait_for_leader(&self.endpoints)?;
        let leader = block_on(grpc::find_leader(&self.endpoints))?;
        Ok(self
            .endpoints
            .iter()
            .take_while(|other| *other != leader)
            .count())
    }

    fn measure_calls(&self, millis: u32, rounds: &mut RoundResults) -> Outcome<()> {
        let seconds = f64::from(millis) / 1e3;
        grpc::run(&self.endpoints, &Plan::one_client(seconds / 4.0))?;
        for (clients, call) in [1, 256]
            .into_iter()
            .flat_map(|clients| ["put", "Txn", "Range", "watch"].map(|call| (clients, call)))
        {
            let plan = Plan::closed_loop(clients, seconds).without_warm_up();
            let meter = self.meter_when_idle()?;
            let before = meter.read()?;
            let times = match call {
                "put" => grpc::run(&self.endpoints, &plan),
                "Txn" => etcd_keys::run(&self.endpoints, Call::ConditionalPut, &plan),
                "Range" => etcd_keys::run(&self.endpoints, Call::Get, &plan),
                _ => block_on(watch_latencies(&self.endpoints, &plan)),
            }?;
            let cpu_us = (self.meter_when_idle()?.read()? - before).servers_cpu_s * 1e6;
            let mut add = |figure, value| {
                let figure = format!("{call}, {clients} in flight: {figure}");
                rounds.add(self.name, &figure, value);
            };
            add("p50 us", times.quantile_us(0.5));
            add("p99 us", times.quantile_us(0.99));
            if clients > 1 {
                add("calls/s", times.count() as f64 / seconds);
            }
            if call == "put" {
                add("CPU us", cpu_us / times.count() as f64);
            }
        }
        Ok(())
    }

    fn measure_failover(
        &mut self,
        fault: &str,
        signal: Signal,
        rounds: &mut RoundResults,
    ) -> Outcome<()> {
        let leader = self.leader_index()?;
        let (eager, patient) = block_on(async {
            let follower = connect(&self.endpoints[(leader + 1) % 3]).await?;
            let put = || {
                let follower = follower.clone();
                async move {
                    follower
                        .store(&"probe".into(), &PUT_VALUE, None)
                        .await
                        .map(|_| Instant::now())
                }
            };
            put().await?;
            sleep(Duration::from_secs(1)).await;
            self.nodes.cluster.signal(leader as i32, signal)?;
            let start = Instant::now();
            let mut probes = JoinSet::new();
            let patient = async {
                loop {
                    sleep(PROBE_PERIOD).await;
                    if let Ok(at) = put().await {
                        return at - start;
                    }
                }
            };
            let eager = async {
                loop {
                    if let Ok(Some(Ok(Ok(at)))) = timeout(PROBE_PERIOD, probes.join_next()).await {
                        return at - start;
                    }
                    probes.spawn_local(put());
                }
            };
            Ok::<(Duration, Duration), _>(
                timeout(RECOVERY_TIMEOUT, async { tokio::join!(eager, patient) }).await?,
            )
        })?;
        for (client, pause) in [("the first put", eager), ("one client", patient)] {
            let figure = format!("after a {fault}, {client}: ms");
            rounds.add(self.name, &figure, pause.as_secs_f64() * 1e3);
        }
        self.restart(leader).map(drop)
    }

    /// Restarts `member` and returns the time until it serves a linearizable read.
    fn restart(&mut self, member: usize) -> Outcome<Duration> {
        self.nodes.restart(member)?;
        let start = Instant::now();
        let read = async || {
            connect(&self.endpoints[member])
                .await?
                .load(&"probe".into())
                .await
        };
        block_on(async {
            Ok(timeout(RECOVERY_TIMEOUT, async {
                while read().await.is_err() {
                    sleep(PROBE_PERIOD).await;
                }
            })
            .await?)
        })?;
        Ok(start.elapsed())
    }

    fn measure_memory_and_restart(
        &mut self,
        keys: Range<usize>,
        starts: usize,
        rounds: &mut RoundResults,
    ) -> Outcome<()> {
        block_on(async {
            let leader = connect(grpc::find_leader(&self.endpoints).await?).await?;
            for first in keys.clone().step_by(125) {
                let put = |number| {
                    Op::Put(&PutRequest {
                        key: format!("{number:016}").into(),
                        value: PUT_VALUE,
                        ..Default::default()
                    })
                    .into()
                };
                let request = TxnRequest {
                    success: (first..keys.end).take(125).map(put).collect(),
                    ..TxnRequest::default()
                };
                leader.call::<Done>("KV/Txn", &request).await?;
            }
            Ok(())
        })?;
        self.meter_when_idle()?;
        let name = self.name;
        let follower = (self.leader_index()? + 1) % 3;
        let mut add =
            |figure, value| rounds.add(name, &format!("{} keys: {figure}", keys.end), value);
        add(
            "MiB after the load",
            resident_mib(&self.nodes.process_ids())?,
        );
        for _ in 0..starts {
            add("start ms", self.restart(follower)?.as_secs_f64() * 1e3);
            add(
                "MiB after a start",
                resident_mib(&[self.nodes.process_ids()[follower]])?,
            );
        }
        Ok(())
    }
}

/// Measures the latency from sending a put to receiving its watch event. A single watch covers the
/// keys of all clients.
async fn watch_latencies(endpoints: &[String], plan: &Plan) -> Outcome<Latencies> {
    let key = Bytes::from(new_key());
    let watcher = connect(grpc::find_leader(endpoints).await?).await?;
    let mut stream = watcher.open("Watch/Watch").await?;
    let create_request = Some(WatchCreate {
        key: key.clone(),
        range_end: [&key[..], b"~"].concat().into(),
        ..WatchCreate::default()
    });
    stream.send(
        &WatchRequest {
            create_request,
            ..WatchRequest::default()
        },
        false,
    );
    stream.next::<WatchResponse>().await?;
    let connections = connect_to_leader(endpoints, plan).await?;
    let start = Instant::now();
    let seen = spawn_local(async move {
        let mut delays = Latencies::default();
        while let Some(WatchResponse { events, .. }) = stream.next().await? {
            for kv in events.into_iter().flat_map(|event| event.kv) {
                let Some(sent) = kv.value.first_chunk() else {
                    return Ok(delays);
                };
                delays.record(start.elapsed() - Duration::from_nanos(u64::from_le_bytes(*sent)));
            }
        }
        Outcome::Err("the watch has ended".into())
    });
    let writers = (0..plan.clients).map(|number| {
        let connection = connections[number % connections.len()].clone();
        (connection, client_key(&key, number))
    });
    let run = tasks::run(plan, writers.collect(), async move |(connection, key)| {
        let sent = start.elapsed().as_nanos() as u64;
        let value = sent.to_le_bytes().repeat(32).into();
        grpc::put(connection, key.clone(), value).await.map(drop)
    });
    let (puts, _) = run.await?;
    // An empty value ends the watch.
    connections[0].store(&key, &Bytes::new(), None).await?;
    Ok(Some(seen.await??)
        .filter(|delays| delays.count() == puts.count())
        .ok_or("a put has no event")?)
}
