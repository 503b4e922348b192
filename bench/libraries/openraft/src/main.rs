//! One node of an openraft cluster, for the comparison of embedded Raft libraries.
//!
//! Usage: `openraft-node ID DIR ADDR1,ADDR2,ADDR3`
//!
//! It answers each line of stdin with one line on stdout. The commands are `leads`, `count`,
//! `propose IN_FLIGHT MILLIS BYTES` and `read IN_FLIGHT MILLIS`.

mod load;
mod machine;
mod network;
mod store;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use openraft::{BasicNode, Config, ReadPolicy, SnapshotPolicy};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use machine::Machine;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(pub Types: D = Command, R = u64);

type Raft = openraft::Raft<Types, Machine>;
type Error = Box<dyn std::error::Error + Send + Sync>;

struct Node {
    raft: Raft,
    machine: Machine,
}

impl Node {
    async fn start(id: u64, dir: &str, addresses: &str) -> Result<Self, Error> {
        let members: BTreeMap<u64, _> = (1..)
            .zip(addresses.split(',').map(BasicNode::new))
            .collect();
        let own = members.get(&id).ok_or("the ID has no address")?;
        let listener = TcpListener::bind(&own.addr).await?;
        let config = Config {
            // A slow flush must not start an election.
            heartbeat_interval: 100,
            election_timeout_min: 1000,
            election_timeout_max: 2000,
            install_snapshot_timeout: 5000,
            // Replication starts as soon as the leader has queued its own write.
            broadcast_submitted_on_append: Some(true),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(100_000),
            // A follower that is a little behind needs no snapshot.
            max_in_snapshot_log_to_keep: 20_000,
            replication_lag_threshold: 200_000,
            ..Config::default()
        };
        let config = Arc::new(config.validate()?);
        let store = store::Store::open(format!("{dir}/log"))?;
        let machine = Machine::new(dir.into());
        let raft = Raft::new(id, config, network::Network, store, machine.clone()).await?;
        if id == 1 {
            raft.initialize(members).await?;
        }
        tokio::spawn(network::listen(listener, raft.clone()));
        Ok(Self { raft, machine })
    }

    async fn propose(&self, command: Command) -> bool {
        self.raft.client_write(command).await.is_ok()
    }

    async fn read(&self) -> bool {
        let ready = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
        std::hint::black_box(self.machine.count());
        ready.is_ok()
    }

    async fn answer(&'static self, line: &str) -> Result<String, Error> {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["leads"] => Ok(self.raft.is_leader().to_string()),
            ["count"] => Ok(self.machine.count().to_string()),
            ["propose", in_flight, millis, size] => {
                let random = RandomState::new();
                let bytes: Bytes = (0..size.parse()?)
                    .map(|i: usize| random.hash_one(i) as u8)
                    .collect();
                // Each proposal owns its bytes, as distinct commands would.
                let propose = move || self.propose(Command(Bytes::copy_from_slice(&bytes)));
                load::measure(in_flight.parse()?, millis.parse()?, propose).await
            }
            ["read", in_flight, millis] => {
                load::measure(in_flight.parse()?, millis.parse()?, move || self.read()).await
            }
            _ => Err(format!("unknown command {line:?}").into()),
        }
    }
}

fn main() -> Result<(), Error> {
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(io::stderr)
        .init();
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [id, dir, addresses] = &arguments[..] else {
        return Err("usage: openraft-node ID DIR ADDR1,ADDR2,ADDR3".into());
    };
    // One thread measured faster than a pool, for writes and reads. Flushes have their own thread.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let node = runtime.block_on(Node::start(id.parse()?, dir, addresses))?;
    let node: &Node = Box::leak(Box::new(node));
    let next_line = || runtime.spawn_blocking(|| io::stdin().lines().next());
    while let Some(line) = runtime.block_on(next_line())? {
        println!("{}", runtime.block_on(node.answer(&line?))?);
    }
    // Every acknowledged entry is already durable, so no graceful shutdown is needed.
    std::process::exit(0)
}
