//! Measures one block of the `readers` benchmark.

use super::Arguments;
use super::figures::{Block, Case};
use crate::clients::grpc::PutConnection;
use crate::clients::key_calls;
use crate::clients::readers::{
    Commit, KEY_PREFIX, ReaderProcess, Spec, Written, monotonic_ns, own_prefix,
};
use crate::commands::comparisons::contenders::{Nodes, System};
use crate::measure::meter::{CpuTimer, CpuUsage, wait_until_idle};
use crate::measure::tasks::{self, block_on, join_all};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_client::{Client, Write};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

static VALUE: [u8; 100] = [b'v'; 100];

/// The most commits in flight at a fixed rate. Later commits wait, and that wait counts.
const IN_FLIGHT_MAX: usize = 256;

/// The one connection on which all commits are sent to the leader.
enum Writer {
    Quorate(Box<Client>),
    Etcd(PutConnection),
}

impl Writer {
    async fn connect(nodes: &Nodes, leader: &str) -> Outcome<Rc<Self>> {
        Ok(Rc::new(match nodes {
            Nodes::Quorate(_) => Self::Quorate(key_calls::connect(&[leader.into()]).await?.into()),
            Nodes::Etcd(_) => Self::Etcd(PutConnection::open(leader).await?),
        }))
    }

    async fn put(&self, key: String) -> Outcome<Commit> {
        let (key, value) = (Bytes::from(key), Bytes::from_static(&VALUE));
        let sent_at_ns = monotonic_ns();
        let version = match self {
            Self::Quorate(client) => client.write(&[Write::put(&key, &value)]).await?.0,
            Self::Etcd(connection) => connection.put(&key, &value).await?,
        };
        Ok(Commit {
            version,
            sent_at_ns,
        })
    }

    /// Writes a key that lies under no reader's own prefix.
    async fn put_shared_key(&self) -> Outcome<Commit> {
        self.put(format!("{KEY_PREFIX}shared")).await
    }

    /// Runs `plan`, and adds its commits to `commits`.
    async fn run(self: &Rc<Self>, plan: &Plan, commits: &mut Vec<Commit>) -> Outcome<Latencies> {
        let clients = vec![(Rc::clone(self), Vec::new()); plan.clients.min(IN_FLIGHT_MAX)];
        let put = async |(writer, commits): &mut (Rc<Self>, Vec<Commit>)| {
            commits.push(writer.put_shared_key().await?);
            Ok(())
        };
        let (latencies, clients) = tasks::run(plan, clients, put).await?;
        commits.extend(clients.into_iter().flat_map(|(_, commits)| commits));
        Ok(latencies)
    }

    /// Writes one record for each of `readers` watches, to prove that they all work.
    async fn put_own_keys(self: &Rc<Self>, readers: usize) -> Outcome<Vec<Commit>> {
        let puts = (0..readers).map(|number| {
            let writer = Rc::clone(self);
            async move { writer.put(own_prefix(number) + "key").await }
        });
        join_all(puts).await
    }
}

async fn with_usage<T>(process: u32, work: impl Future<Output = T>) -> (T, CpuUsage) {
    let timer = CpuTimer::start(process);
    (work.await, timer.usage())
}

pub(super) fn measure(
    arguments: &Arguments,
    system: System,
    nodes: &Nodes,
    case: Case,
    round: usize,
) -> Outcome<Block> {
    let readers = match case {
        Case::Closed | Case::NoWatches | Case::Paced => 0,
        Case::ClosedFew => arguments.few,
        _ => arguments.many,
    };
    let mut block = Block::new(round, system, case, readers);
    block.offered_per_s = match case {
        Case::Closed | Case::ClosedFew | Case::ClosedMany => None,
        Case::NoWatches | Case::Watches => Some(arguments.watch_rate),
        Case::Paced | Case::Replicas | Case::PacedMany => Some(arguments.rate),
    };
    wait_until_idle(&nodes.cluster().process_ids())?;
    let leader = nodes.leader_index()?;
    if let Err(error) = block_on(run_load(arguments, nodes, leader, &mut block)) {
        let what = format!("{}, {}: {error}", system.name(), block.label());
        nodes.cluster().error_with_logs(&what)?;
    }
    if nodes.leader_index()? != leader {
        let name = system.name();
        return Err(format!("{name} has changed its leader. Measure on an idle machine").into());
    }
    Ok(block)
}

/// Runs the readers and the writer of `block`, and fills in its figures.
async fn run_load(
    arguments: &Arguments,
    nodes: &Nodes,
    leader: usize,
    block: &mut Block,
) -> Outcome<()> {
    let leader_process = nodes.cluster().process_ids()[leader];
    let mut followers = nodes.cluster().servers();
    let leader = followers.remove(leader);
    let writer = Writer::connect(nodes, &leader).await?;
    let reads_from_replicas = block.case == Case::Replicas;
    let spec = Spec {
        is_etcd: matches!(nodes, Nodes::Etcd(_)),
        servers: if reads_from_replicas {
            followers
        } else {
            vec![leader]
        },
        reads_from_replicas,
        count: block.readers,
        has_own_prefixes: block.case == Case::Watches,
        first_version: writer.put_shared_key().await?.version + 1,
    };
    let readers = (spec.count > 0).then(|| ReaderProcess::start(&spec));
    let readers = readers.transpose()?;
    if let Some(readers) = readers.as_ref().filter(|_| !arguments.normal_priority) {
        readers.lower_priority()?;
    }

    let plan = |seconds| match block.offered_per_s {
        Some(rate) => Plan::open_loop(rate as f64, seconds).without_warm_up(),
        None => Plan::one_client(seconds).without_warm_up(),
    };
    let (warm_up, plan) = (plan(arguments.seconds / 6.0), plan(arguments.seconds));
    let mut commits = Vec::new();
    writer.run(&warm_up, &mut commits).await?;
    let measured_from_ns = monotonic_ns();
    let (latencies, busy) = with_usage(leader_process, writer.run(&plan, &mut commits)).await;
    let latencies = latencies?;
    block.commits = latencies.count();
    block.commits_per_s = (block.commits as f64 / busy.seconds).round();
    block.commit_p50_us = latencies.try_quantile_us(0.5);
    block.commit_p99_us = latencies.try_quantile_us(0.99);
    let per_commit = |cpu_us: f64| (cpu_us / latencies.count().max(1) as f64 * 10.0).round() / 10.0;
    block.leader_cpu_us = per_commit(busy.cpu_us);
    if matches!(block.case, Case::NoWatches | Case::Watches) {
        let pause = Duration::from_secs_f64(arguments.seconds);
        let ((), idle) = with_usage(leader_process, sleep(pause)).await;
        block.leader_idle_cpu_us = Some(per_commit(idle.cpu_us * busy.seconds / idle.seconds));
    }

    let Some(readers) = readers else {
        return Ok(());
    };
    commits.sort_unstable_by_key(|commit| commit.version);
    if spec.has_own_prefixes {
        commits = writer.put_own_keys(spec.count).await?;
    }
    let delivery = readers.finish(&Written {
        commits,
        measured_from_ns,
    })?;
    (block.records, block.responses) = (delivery.records, delivery.responses);
    // The watches receive only the final burst of records, which is not the load of the block.
    if !spec.has_own_prefixes {
        (block.delay_p50_us, block.delay_p99_us) = (delivery.delay_p50_us, delivery.delay_p99_us);
    }
    Ok(())
}
