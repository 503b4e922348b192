//! The `libraries` benchmark, which compares the embedded engine with dragonboat and openraft in
//! alternating runs.

pub(crate) mod node;

use crate::clients::load;
use crate::commands::CommonArguments;
use crate::measure::meter::{Meter, resident_mib, sync_and_wait_idle};
use crate::measure::rounds::RoundResults;
use crate::measure::sweep::{RunOrder, run_sequence};
use crate::measure::{Outcome, Plan};
use crate::systems::Cluster;
use crate::systems::processes::{Processes, installed_path, poll_with_pause};
use crate::systems::quorate::Quorum;
use node::LoadResult;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The names of the compared systems. `socket` is standalone Quorate, and `control` is a second
/// embedded quorum that shows the noise.
pub(crate) const SYSTEMS: [&str; 5] = ["Quorate", "openraft", "dragonboat", "socket", "control"];
const PROPOSAL_BYTES: usize = 128;
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_PERIOD: Duration = Duration::from_millis(10);
const P50_LABEL: &str = "one proposal: p50 us";
const P99_LABEL: &str = "one proposal: p99 us";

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
struct LibraryCluster {
    name: &'static str,
    nodes: Processes,
    acked_proposals: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let own = std::env::current_exe()?;
    let [ours, openraft, dragonboat, socket, control] = SYSTEMS;
    let peer = |name| {
        let program = installed_path(&arguments.peers_dir, &format!("{name}-node"))?;
        LibraryCluster::start(name, &program, None, &arguments.common.dir)
    };
    let embedded =
        |name| LibraryCluster::start(name, &own, Some("library-node"), &arguments.common.dir);
    let mut libraries = [
        embedded(ours)?,
        peer(openraft)?,
        embedded(control)?,
        peer(dragonboat)?,
    ];
    let servers = Quorum::start_and_settle(arguments.common.setup().unpinned())?;
    let mut rounds = RoundResults::default();
    // The last turn is that of the servers.
    for (round, index) in run_sequence(libraries.len() + 1, arguments.rounds, RunOrder::Rotated) {
        if let Some(library) = libraries.get_mut(index) {
            eprintln!("round {round} of {}: {}", arguments.rounds, library.name);
            library
                .measure(arguments.millis, &mut rounds)
                .map_err(|error| format!("{}: {error}", library.name))?;
            continue;
        }
        let plan = Plan {
            record_size: PROPOSAL_BYTES,
            ..Plan::one_client(f64::from(arguments.millis) / 1e3)
        };
        let commits = load::run(&servers.leader()?, &plan)?;
        rounds.add(socket, P50_LABEL, commits.quantile_us(0.5));
        rounds.add(socket, P99_LABEL, commits.quantile_us(0.99));
    }
    rounds.print(arguments.common.json)
}

impl LibraryCluster {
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
            acked_proposals: 0,
        })
    }

    /// Sends `line` to `nodes` repeatedly until one replies with `response`, and returns that node.
    fn wait_for_reply(&mut self, nodes: &[usize], line: &str, response: &str) -> Outcome<usize> {
        let mut nodes = nodes.iter().copied().cycle();
        let found = poll_with_pause(TIMEOUT, POLL_PERIOD, || {
            let node = nodes.next()?;
            let reply = self.nodes.query_stdio(node, line);
            reply
                .map(|reply| (reply == response).then_some(node))
                .transpose()
        });
        found.unwrap_or_else(|| {
            let what = format!("`{line}` does not reach {response} within {TIMEOUT:?}");
            self.nodes.cluster.fail(&what)
        })
    }

    fn run_load(&mut self, line: &str) -> Outcome<LoadResult> {
        let leader = self.wait_for_reply(&[0, 1, 2], "leads", "true")?;
        let block: LoadResult = serde_json::from_str(&self.nodes.query_stdio(leader, line)?)?;
        if block.errors > 0 {
            return Err(format!("{} calls of `{line}` failed", block.errors).into());
        }
        if line.starts_with("propose") {
            self.acked_proposals += block.count;
            for node in 0..3 {
                self.wait_for_reply(&[node], "count", &self.acked_proposals.to_string())?;
            }
        }
        Ok(block)
    }

    fn measure(&mut self, ms: u32, rounds: &mut RoundResults) -> Outcome<()> {
        let name = self.name;
        let meter = Meter::new(self.nodes.process_ids(), self.nodes.directory())?;
        self.run_load(&format!("propose 1 {} {PROPOSAL_BYTES}", ms / 4))?;
        let mut metered = |line: String| -> Outcome<(LoadResult, f64)> {
            let before = meter.read()?;
            let block = self.run_load(&line)?;
            let cpu_us = (meter.read()? - before).servers_cpu_s * 1e6 / block.count as f64;
            Ok((block, cpu_us))
        };
        let (one, one_cpu) = metered(format!("propose 1 {ms} {PROPOSAL_BYTES}"))?;
        let (read, _) = metered(format!("read 1 {ms}"))?;
        let (reads, _) = metered(format!("read 256 {ms}"))?;
        let (many, many_cpu) = metered(format!("propose 256 {ms} {PROPOSAL_BYTES}"))?;
        for (figure, value) in [
            (P50_LABEL, one.p50_us),
            (P99_LABEL, one.p99_us),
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
        sync_and_wait_idle(&self.nodes.process_ids(), self.nodes.directory())
    }
}
