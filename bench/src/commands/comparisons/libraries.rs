//! The `libraries` benchmark, which compares the embedded engine with dragonboat and openraft in
//! alternating runs.

pub(crate) mod node;

use crate::clients::load;
use crate::commands::CommonArguments;
use crate::measure::meter::{Meter, resident_mib, settle};
use crate::measure::rounds::Rounds;
use crate::measure::sweep::{Order, turns};
use crate::measure::{Outcome, Plan};
use crate::systems::Cluster;
use crate::systems::processes::{Processes, peer_file, poll_with_pause};
use crate::systems::quorate::Quorum;
use node::Block;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The names of the compared systems. `socket` is standalone Quorate, and `control` is a second
/// embedded quorum that shows the noise.
pub(crate) const SYSTEMS: [&str; 5] = ["Quorate", "openraft", "dragonboat", "socket", "control"];
const BYTES: usize = 128;
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(10);
const P50: &str = "one proposal: p50 us";
const P99: &str = "one proposal: p99 us";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of one block
    #[arg(long, default_value_t = 700, value_parser = clap::value_parser!(u32).range(100..))]
    millis: u32,
    /// Number of blocks of each figure
    #[arg(long, default_value_t = 7)]
    rounds: usize,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
}

/// A three-node cluster built on one Raft library. The leader's process generates the load.
struct Library {
    name: &'static str,
    nodes: Processes,
    acknowledged: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let own = std::env::current_exe()?;
    let [ours, openraft, dragonboat, socket, control] = SYSTEMS;
    let peer = |name| {
        let program = peer_file(&arguments.peers_dir, &format!("{name}-node"))?;
        Library::start(name, &program, None, &arguments.common.dir)
    };
    let embedded = |name| Library::start(name, &own, Some("library-node"), &arguments.common.dir);
    let mut libraries = [
        embedded(ours)?,
        peer(openraft)?,
        embedded(control)?,
        peer(dragonboat)?,
    ];
    let servers = Quorum::start_and_settle(arguments.common.setup().unpinned())?;
    let mut rounds = Rounds::default();
    // The last turn is that of the servers.
    for (round, index) in turns(libraries.len() + 1, arguments.rounds, Order::Rotated) {
        if let Some(library) = libraries.get_mut(index) {
            eprintln!("round {round} of {}: {}", arguments.rounds, library.name);
            library
                .measure(arguments.millis, &mut rounds)
                .map_err(|error| format!("{}: {error}", library.name))?;
            continue;
        }
        let plan = Plan {
            record_size: BYTES,
            ..Plan::one_client(f64::from(arguments.millis) / 1e3)
        };
        let commits = load::run(&servers.leader()?, &plan)?;
        rounds.add(socket, P50, commits.quantile_us(0.5));
        rounds.add(socket, P99, commits.quantile_us(0.99));
    }
    rounds.print(arguments.common.json)
}

impl Library {
    fn start(
        name: &'static str,
        program: &Path,
        word: Option<&str>,
        parent: &Path,
    ) -> Outcome<Self> {
        let mut nodes = Processes::new(parent)?;
        let addresses = [0, 1, 2]
            .map(|id| format!("127.0.0.1:{}", nodes.cluster.base_port() + id))
            .join(",");
        for id in ["1", "2", "3"] {
            let mut command = Command::new(program);
            command
                .args(word)
                .arg(id)
                .arg(nodes.directory().join(id))
                .arg(&addresses);
            nodes.start_piped(command)?;
        }
        Ok(Self {
            name,
            nodes,
            acknowledged: 0,
        })
    }

    /// Sends `line` to `nodes` repeatedly until one replies with `response`, and returns that node.
    fn wait_for(&mut self, nodes: &[usize], line: &str, response: &str) -> Outcome<usize> {
        let mut nodes = nodes.iter().copied().cycle();
        let found = poll_with_pause(TIMEOUT, PAUSE, || {
            let node = nodes.next()?;
            let reply = self.nodes.ask(node, line);
            reply
                .map(|reply| (reply == response).then_some(node))
                .transpose()
        });
        found.unwrap_or_else(|| {
            let what = format!("`{line}` does not reach {response} within {TIMEOUT:?}");
            self.nodes.cluster.fail(&what)
        })
    }

    fn block(&mut self, line: &str) -> Outcome<Block> {
        let leader = self.wait_for(&[0, 1, 2], "leads", "true")?;
        let block: Block = serde_json::from_str(&self.nodes.ask(leader, line)?)?;
        if block.errors > 0 {
            return Err(format!("{} calls of `{line}` failed", block.errors).into());
        }
        if line.starts_with("propose") {
            self.acknowledged += block.count;
            for node in 0..3 {
                self.wait_for(&[node], "count", &self.acknowledged.to_string())?;
            }
        }
        Ok(block)
    }

    fn measure(&mut self, ms: u32, rounds: &mut Rounds) -> Outcome<()> {
        let name = self.name;
        let meter = Meter::new(self.nodes.process_ids(), self.nodes.directory())?;
        self.block(&format!("propose 1 {} {BYTES}", ms / 4))?;
        let mut metered = |line: String| -> Outcome<(Block, f64)> {
            let before = meter.read()?;
            let block = self.block(&line)?;
            let cpu_us = (meter.read()? - before).servers_cpu_s * 1e6 / block.count as f64;
            Ok((block, cpu_us))
        };
        let (one, one_cpu) = metered(format!("propose 1 {ms} {BYTES}"))?;
        let (read, _) = metered(format!("read 1 {ms}"))?;
        let (reads, _) = metered(format!("read 256 {ms}"))?;
        let (many, many_cpu) = metered(format!("propose 256 {ms} {BYTES}"))?;
        for (figure, value) in [
            (P50, one.p50_us),
            (P99, one.p99_us),
            ("one proposal: CPU us", one_cpu),
            (
                "256 in flight: proposals/s",
                many.count as f64 / many.seconds,
            ),
            ("256 in flight: CPU us for a proposal", many_cpu),
            ("one linearizable read: p50 us", read.p50_us),
            (
                "256 in flight: linearizable reads/s",
                reads.count as f64 / reads.seconds,
            ),
            (
                "memory of a node: MiB",
                resident_mib(&self.nodes.process_ids())?,
            ),
        ] {
            rounds.add(name, figure, value);
        }
        settle(&self.nodes.process_ids(), self.nodes.directory())
    }
}
