//! `quorate-bench` measures Quorate, comparable systems, and the limits of the machine.
//!
//! Each subcommand has a module. Results go to standard output (one JSON value with `--json`), and
//! progress goes to standard error. `report` runs the other subcommands and writes the pages in
//! `perf-reports`. No code of this crate runs in a node.
//!
//! The directories are `measure`, `clients`, `systems`, `commands` and `report`. Each imports only
//! those before it.
//!
//! The modules share these terms:
//!
//! - A *floor* is a hardware baseline: the same disk and network work without a protocol.
//! - A *block* is one short run. Compared systems alternate block by block, so that drift in the
//!   machine's speed affects all of them. A *round* has one block per system.
//! - A *control* compares a system with itself, to show the noise.
//! - A *closed loop* keeps a fixed number of requests in flight. An *open loop* starts requests at
//!   a fixed rate.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods)] // a bench reads clocks

mod clients;
mod commands;
mod measure;
mod report;
mod systems;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use commands::commit_cost::{costs, loops, stages};
use commands::comparisons::{
    calls, compare, etcd_api, fleet, keys, kubernetes, libraries, readers, rivals, volumes,
};
use commands::help;
use commands::local_quorum::{
    disturbed, failover, reading, scale, secured, settings, slow_voter, transfer,
};
use commands::own_hosts::{commit, flame, floor, hosts, soak};
use commands::storage::{key_index, log, snapshot, start};
use measure::{Outcome, machine, output};
use std::process::ExitCode;

#[derive(Parser)]
#[command(
    name = "quorate-bench",
    version,
    about = "Measures Quorate and the machine under it"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measure a scratch quorum on three hosts, and write the results as one HTML page
    ///
    /// The command copies `quorate` and itself into a new directory on each host, and removes those
    /// directories when it ends for any reason. This machine generates the load, so it should be
    /// close to the hosts. The scratch quorum has no TLS and no logins.
    Hosts(hosts::Arguments),
    /// The process that `hosts` starts on each host
    #[command(hide = true)]
    HostAgent,
    /// Draw a flamegraph of a node that runs on this host. This needs perf
    Flamegraph(flame::Arguments),
    /// Measure latency, memory and disk use during one long run
    Soak(soak::Arguments),
    /// Measure the CPU time that each loop of a voter spends on a commit
    Loops(loops::Arguments),
    /// Compare latency by offered load with Aeron Cluster, Kafka, NATS, ZooKeeper and etcd
    ///
    /// Run `bench/peers/get` first. Kafka, NATS and both servers of etcd's API need a build with
    /// `--features peers`. With the default runs, a fast system writes about 10 GB.
    #[command(args_override_self = true)]
    Rivals(rivals::Arguments),
    /// Measure the fastest possible commit on this machine: one client, one leader, two followers
    ///
    /// Four processes use loopback TCP without a protocol. The client sends a frame to the leader.
    /// The leader forwards it to both followers before its own write. All three write 4 KiB with
    /// O_DIRECT and flush. The leader responds after any two flushes. The command tries several
    /// ways to wait and to place the processes, and reports the way with the lowest median.
    Floor(floor::Arguments),
    /// Measure latency and rate of commits, on a running quorum or a new one
    ///
    /// Each client has one Produce (acks=all) with one record in flight, and the clients share a
    /// few connections. The command starts three voters, unless you name the servers of a quorum.
    Commit(commit::Arguments),
    /// Count system calls, context switches, allocations and instructions per commit
    ///
    /// One client commits. The counts are those of the raft thread of the leader and of a follower.
    /// Allocations and instructions need valgrind.
    Costs(costs::Arguments),
    /// Measure a consumer that reads a cold log at full speed, and commits beside it
    Reading(reading::Arguments),
    /// Measure commits while connections, consumers, nodes, records, the log or its keys grow
    Scale(scale::Arguments),
    /// Measure commits during a segment roll, a full read, and the catch-up of a follower
    Disturbed(disturbed::Arguments),
    /// Compare Quorate with etcd, Kafka and NATS in one run: latency, rate, CPU and disk
    ///
    /// Run `bench/peers/get` first, and build with `--features peers`. The command starts the nodes
    /// of all systems on this machine and measures the systems in turn.
    Compare(compare::Arguments),
    /// Measure systems with each node on a volume of its own: latency, rate and disk traffic
    ///
    /// The volumes are models of cloud volumes, unless you name real ones. A relay delays the
    /// messages between the nodes.
    Volumes(volumes::Arguments),
    /// Compare conditional puts and reads by key with those of etcd and NATS, in one run
    ///
    /// Run `bench/peers/get` first, and build with `--features peers`.
    Keys(keys::Arguments),
    /// Measure single calls on a small and a large store: CPU time, disk reads and bytes sent
    ///
    /// The command needs `ss` of iproute2. For librdkafka and etcd, run `bench/peers/get` first,
    /// and build with `--features peers`. `quorate-etcd` must then lie beside this program.
    Calls(calls::Arguments),
    /// Compare what many readers cost a commit with an older build and with etcd, in one run
    ///
    /// The command measures commit latency, the readers' delay and the leader's CPU time. Times in
    /// its last table are in ms. For etcd, run `bench/peers/get` first, and build with `--features
    /// peers`.
    Readers(readers::Arguments),
    /// The process that `readers` starts for its readers
    #[command(hide = true)]
    ReaderProcess,
    /// Compare what a fleet of registered workers costs the leader with etcd's leases, in one run
    ///
    /// The command also counts the workers that expire wrongly during faults, and measures how soon
    /// a dead one disappears. It needs `ss` of iproute2. For etcd, run `bench/peers/get` first, and
    /// build with `--features peers`.
    Fleet(fleet::Arguments),
    /// The process that `fleet` starts for its workers
    #[command(hide = true)]
    WorkerProcess,
    /// Measure the memory and the start of one voter, by the number of its keys
    KeyIndex(key_index::Arguments),
    /// Compare the embedded engine with openraft and dragonboat, in one run
    ///
    /// Run `bench/peers/get` first.
    Libraries(libraries::Arguments),
    /// Compare `quorate-etcd` with etcd, in one run
    ///
    /// Run `bench/peers/get` first, and build with `--features peers`. `quorate-etcd` must lie
    /// beside this program.
    Etcd(etcd_api::Arguments),
    /// Send the load of a Kubernetes cluster to `quorate-etcd`, to etcd, or to any endpoints
    ///
    /// The command loads the live objects, sends at fixed rates, and checks that the watches miss
    /// nothing. It runs through three Compacts, a full list and a backup. With three members of its
    /// own, it also kills the leader and replaces it. Build with `--features peers`.
    Kubernetes(kubernetes::arguments::Arguments),
    /// One of the nodes that `libraries` starts
    #[command(hide = true)]
    LibraryNode(libraries::node::Arguments),
    /// Measure how long clients wait for a new leader after a fault
    ///
    /// The command starts three voters with default timeouts and one client for each. It measures
    /// the time from the fault to the response for the first commit of another leader.
    ///
    /// With --defect, it measures commit latency while a link, the leader's CPU or the disks stay
    /// slow, also for `quorate-etcd` and etcd, and the time until the quorum heals by itself.
    Failover(failover::Arguments),
    /// Measure a failover that needs the vote of a follower with a slow disk
    ///
    /// The command starts three voters on modelled volumes, which need root. It slows down the
    /// flushes of one follower, kills the leader, and measures the time to the next commit.
    SlowVoter(slow_voter::Arguments),
    /// Measure leadership transfers under load to a distant voter
    ///
    /// The command counts the transfers that succeed, and measures the longest time between two
    /// commits around each of them.
    Transfer(transfer::Arguments),
    /// Measure the overhead of the storage engine over plain writes and flushes
    ///
    /// The command compares the engine, without a quorum, with a bare ring that does the same
    /// writes and flushes, by size of group. Engine and ring
    /// take turns, and the ratios are engine to ring.
    Log(log::Arguments),
    /// Compare an encrypted listener to a plain one of the same quorum: latency, rate, and reading
    Secured(secured::Arguments),
    /// Compare quorums with other settings to a quorum with the defaults
    Settings(settings::Arguments),
    /// Measure how long it takes to make a snapshot of a compacted log, by number of keys
    Snapshot(snapshot::Arguments),
    /// Measure how soon a killed node takes appends again, by the size of its log
    Start(start::Arguments),
    /// Show the time of each stage of a commit, as measured by the voters
    Stages(stages::Arguments),
    /// Measure one topic and write its report: text, raw data, plots and flamegraphs
    ///
    /// Run nothing else on the machine meanwhile.
    Report(report::Arguments),
    /// One of the three members that `floor` starts
    #[command(hide = true)]
    FloorMember(systems::floor::MemberArguments),
    /// The server that `compare --peers echo` starts
    #[command(hide = true)]
    EchoServer,
}

fn run(command: Command) -> Outcome<()> {
    if !matches!(
        command,
        Command::EchoServer
            | Command::HostAgent
            | Command::Hosts(_)
            | Command::FloorMember(_)
            | Command::Kubernetes(_)
            | Command::LibraryNode(_)
            | Command::ReaderProcess
            | Command::Report(_)
            | Command::WorkerProcess
    ) {
        output::show_progress();
        if !machine::has_uring() && !matches!(command, Command::Flamegraph(_)) {
            eprintln!("io_uring is not available here, so this run uses threads, as a node does.");
        }
    }
    match command {
        Command::Hosts(arguments) => hosts::run(&arguments),
        Command::Flamegraph(arguments) => flame::run(&arguments),
        Command::Calls(arguments) => calls::run(&arguments),
        Command::Soak(arguments) => soak::run(&arguments),
        Command::Loops(arguments) => loops::run(&arguments),
        Command::Rivals(arguments) => rivals::run(&arguments),
        Command::HostAgent => hosts::agent::run(),
        Command::Commit(arguments) => commit::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::Costs(arguments) => costs::run(&arguments),
        Command::Readers(arguments) => readers::run(&arguments),
        Command::ReaderProcess => clients::readers::serve(),
        Command::Fleet(arguments) => fleet::run(&arguments),
        Command::WorkerProcess => clients::workers::serve(),
        Command::Reading(arguments) => reading::run(&arguments),
        Command::Scale(arguments) => scale::run(&arguments),
        Command::Disturbed(arguments) => disturbed::run(&arguments),
        Command::EchoServer => systems::echo::server::serve(),
        Command::Failover(arguments) => failover::run(&arguments),
        Command::SlowVoter(arguments) => slow_voter::run(&arguments),
        Command::Transfer(arguments) => transfer::run(&arguments),
        Command::Floor(arguments) => floor::run(&arguments),
        Command::KeyIndex(arguments) => key_index::run(&arguments),
        Command::Keys(arguments) => keys::run(&arguments),
        Command::Kubernetes(arguments) => kubernetes::run(&arguments),
        Command::Libraries(arguments) => libraries::run(&arguments),
        Command::LibraryNode(arguments) => libraries::node::run(&arguments),
        Command::Etcd(arguments) => etcd_api::run(&arguments),
        Command::Log(arguments) => log::run(&arguments),
        Command::Report(arguments) => report::run(&arguments),
        Command::Secured(arguments) => secured::run(&arguments),
        Command::Settings(arguments) => settings::run(&arguments),
        Command::Snapshot(arguments) => snapshot::run(&arguments),
        Command::Start(arguments) => start::run(&arguments),
        Command::Stages(arguments) => stages::run(&arguments),
        Command::Volumes(arguments) => volumes::run(&arguments),
        Command::FloorMember(arguments) => systems::floor::run_member(&arguments),
    }
}

fn main() -> ExitCode {
    let matches = help::group_subcommands(Arguments::command()).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match run(arguments.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-bench: {error}");
            ExitCode::FAILURE
        }
    }
}
