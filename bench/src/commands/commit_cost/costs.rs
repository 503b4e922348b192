//! The `costs` benchmark, which counts the work of the raft threads per commit. Counts vary less
//! between runs than latencies do.
//!
//! System calls, context switches and CPU time come from an ordinary run. Instructions and
//! allocations come from a second run under callgrind, because virtual machines often have no
//! hardware counters.

mod allocations;
mod driver;

use crate::clients::load;
use crate::commands::CommonArguments;
use crate::measure::meter::{parse_field, thread_cpu_times};
use crate::measure::table::decimal;
use crate::measure::{Outcome, Plan, output};
use crate::systems::processes::capture_stdout;
use crate::systems::quorate::{Quorum, Setup};
use crate::systems::scratch::scratch_dir;
use allocations::Calls;
use driver::Workload;
use quorate_testbed::own_quorate;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

/// A shell script that runs a node under callgrind. It expects a symlink named `program` in its own
/// directory. The profile names the call path of each allocation.
const CALLGRIND_SCRIPT: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
[ "$1" = server ] || exec ./program "$@"
exec valgrind -q --tool=callgrind --separate-threads=yes --compress-strings=no --fair-sched=yes \
  --separate-callers40=malloc --separate-callers40=calloc --separate-callers40=realloc \
  --separate-callers40=posix_memalign \
  --callgrind-out-file=%p ./program "$@"
"#;

/// Node settings that keep the counts stable under callgrind or on a busy machine, where expiring
/// timers would add work to each commit.
const STABLE_COUNT_SETTINGS: [&str; 6] = [
    "quorate.cores=fused",
    "log.flush.method=parallel",
    "fetch.hw.linger.ms=400",
    "fetch.pipeline.depth=1",
    "commit.slow.ms=0",
    "metadata.log.segment.bytes=8388608",
];

/// The fewest commits in a profile. The timers of two equally long runs cancel out only roughly,
/// and the remainder is divided by the number of commits, so a slow machine must run for longer.
const PROFILED_COMMITS_MIN: f64 = 500.0;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of each of both runs. The run under callgrind continues until it has 500 commits
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Keep the profiles in this directory, for callgrind_annotate
    #[arg(long, value_name = "DIRECTORY")]
    profiles: Option<PathBuf>,
    /// Consumers that wait at the end of the log. Each of them gets each commit alone
    #[arg(long, default_value_t = 0)]
    consumers: usize,
    /// Requests that the client sends at once
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    in_flight: u16,
    /// Additional setting for the voters. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    common: CommonArguments,
}

/// The average cost of one commit on the leader or a follower.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) role: String,
    /// The number of `io_uring_enter` calls per commit.
    pub(crate) calls: f64,
    /// The number of system calls per commit across all threads, or `None` if strace is
    /// unavailable.
    pub(crate) all_calls: Option<f64>,
    pub(crate) switches: f64,
    pub(crate) cpu_us: f64,
    /// The number of user-space instructions per commit.
    pub(crate) instructions: Option<f64>,
    pub(crate) allocations: Option<f64>,
    /// The allocations that one more commit adds. `allocations` also includes those of timers and
    /// speed probes, whose number per commit rises on a slow machine.
    pub(crate) marginal_allocations: Option<f64>,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let setup = arguments
        .common
        .setup()
        .with_settings(&STABLE_COUNT_SETTINGS);
    let setup = setup.with_settings(&arguments.set);
    let mut rows = measure_counters(setup.clone(), arguments)?;
    if valgrind_version() >= Some((3, 27)) {
        let scratch = scratch_dir(&arguments.common.dir)?;
        let dir = path::absolute(arguments.profiles.as_deref().unwrap_or(scratch.path()))?;
        run_callgrind(setup, arguments, &dir, &mut rows)?;
    } else {
        eprintln!("instructions and allocations are not counted. Install valgrind 3.27 or later");
    }
    for row in &rows {
        let [all_calls, allocations, instructions] =
            [row.all_calls, row.allocations, row.instructions].map(|count| decimal(count, 1));
        let text = format!(
            "{:8}: {:.2} calls ({all_calls} of all threads), {:.2} switches, {:.0} us of CPU, \
             {allocations} allocations, {instructions} instructions",
            row.role, row.calls, row.switches, row.cpu_us
        );
        output::print_line(arguments.common.json, text);
    }
    output::print_json(arguments.common.json, &rows)
}

/// Returns the installed valgrind's major and minor version. Old versions such as 3.19 are
/// unusable, because they block all threads while one waits on io_uring.
fn valgrind_version() -> Option<(u32, u32)> {
    let output = Command::new("valgrind").arg("--version").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let mut numbers = text.split(['-', '.']).flat_map(str::parse);
    numbers.next().zip(numbers.next())
}

/// Starts and warms up a quorum. Returns it with the IDs of the leader and one follower.
fn start_quorum(setup: Setup) -> Outcome<(Quorum, [i32; 2])> {
    let quorum = Quorum::start(setup)?;
    let leader = quorum.wait_until_idle()?;
    load::run(&quorum.leader()?, &Plan::one_client(0.5))?;
    Ok((quorum, [leader, leader % 3 + 1]))
}

fn measure_counters(setup: Setup, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let (quorum, ids) = start_quorum(setup)?;
    let mut load = Workload::new(&quorum, arguments)?;
    let before = ids.map(|id| raft_thread_counters(&quorum, id));
    let commits = load.run()?;
    let roles = ["leader", "follower"].into_iter().zip(ids).zip(before);
    let rows = roles.map(|((role, id), before)| {
        let before = before?;
        let after = raft_thread_counters(&quorum, id)?;
        let [calls, switches, cpu_us] = [0, 1, 2].map(|at| (after[at] - before[at]) / commits);
        Ok(Row {
            role: role.to_owned(),
            calls,
            switches,
            cpu_us,
            ..Row::default()
        })
    });
    let mut rows = rows.collect::<Outcome<Vec<_>>>()?;
    for (row, id) in rows.iter_mut().zip(ids) {
        row.all_calls = count_syscalls(quorum.pid(id)?, &mut load);
    }
    Ok(rows)
}

/// Runs `load` under strace and returns the system calls per commit across all threads of
/// `process`.
fn count_syscalls(process: u32, load: &mut Workload) -> Option<f64> {
    let mut strace = Command::new("strace");
    strace.args(["-f", "-c", "-U", "calls", "-p", &process.to_string()]);
    let mut strace = strace.stderr(Stdio::piped()).spawn().ok()?;
    let mut lines = BufReader::new(strace.stderr.take()?)
        .lines()
        .map_while(Result::ok);
    // strace prints its first line once it has attached.
    let commits = lines.next().and_then(|_| load.run().ok());
    let _ = kill_process(Pid::from_child(&strace), Signal::INT);
    let total = lines.find(|line| line.ends_with("total"));
    strace.wait().ok()?;
    Some(parse_field(total?.trim(), "").ok()? / commits?)
}

/// Returns the cumulative `io_uring_enter` calls, context switches and CPU microseconds of a node's
/// raft thread.
fn raft_thread_counters(quorum: &Quorum, id: i32) -> Outcome<[f64; 3]> {
    let calls = parse_field(&quorum.metrics(id)?, "quorate_ring_enters_total ")?;
    let mut threads = thread_cpu_times(quorum.pid(id)?).into_iter();
    let raft = threads.find(|(_, (name, _))| name == "raft");
    let (thread, (_, cpu_us)) = raft.ok_or("the node has no raft thread")?;
    let status = fs::read_to_string(thread.join("status"))?;
    let switches = parse_field(&status, "voluntary_ctxt_switches:")?
        + parse_field(&status, "nonvoluntary_ctxt_switches:")?;
    Ok([calls, switches, cpu_us])
}

fn run_callgrind(
    mut setup: Setup,
    arguments: &Arguments,
    dir: &Path,
    rows: &mut [Row],
) -> Outcome<()> {
    fs::create_dir_all(dir)?;
    let program = setup.program.map_or_else(own_quorate, Ok)?;
    let link = dir.join("program");
    let wrapper = dir.join("wrapper");
    let _ = fs::remove_file(&link);
    std::os::unix::fs::symlink(path::absolute(program)?, link)?;
    fs::write(&wrapper, CALLGRIND_SCRIPT)?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    setup.program = Some(wrapper);
    let (quorum, ids) = start_quorum(setup)?;
    let processes = [quorum.pid(ids[0])?, quorum.pid(ids[1])?];
    let order = |what: &str| {
        processes.iter().try_for_each(|process| {
            capture_stdout(Command::new("vgdb").args([&format!("--pid={process}"), what])).map(drop)
        })
    };
    let mut load = Workload::new(&quorum, arguments)?;
    order("zero")?;
    let start = Instant::now();
    let commits = load.run_at_least(PROFILED_COMMITS_MIN)?;
    let seconds = start.elapsed().as_secs_f64();
    // A dump also resets the counters, so the second dump covers only the slow run.
    order("dump")?;
    let fewer_commits = load.run_slowly(seconds)?;
    order("dump")?;
    for (row, process) in rows.iter_mut().zip(processes) {
        let busy = raft_thread_profile(dir, process, 1)?;
        let slow = raft_thread_profile(dir, process, 2)?;
        row.instructions = Some(parse_field(&busy, "totals:")? / commits);
        let (busy_calls, slow_calls) = (Calls::parse(&busy), Calls::parse(&slow));
        row.allocations = Some(busy_calls.allocations() / commits);
        let added =
            busy_calls.allocations_without_probes() - slow_calls.allocations_without_probes();
        row.marginal_allocations =
            (commits > fewer_commits).then(|| added / (commits - fewer_commits));
        fs::write(dir.join(&row.role), busy)?;
    }
    Ok(())
}

/// Reads the raft thread's profile from one dump of a process. Callgrind numbers the dumps from 1
/// and names their files `PROCESS.DUMP-THREAD`.
fn raft_thread_profile(dir: &Path, process: u32, dump: u32) -> Outcome<String> {
    let prefix = format!("{process}.{dump}-");
    let profile = fs::read_dir(dir)?
        .flatten()
        .filter(|file| file.file_name().to_string_lossy().starts_with(&prefix))
        .filter_map(|file| fs::read_to_string(file.path()).ok())
        .find(|text| text.contains("quorate_replica::replica") || text.contains("RaftLoop"));
    Ok(profile.ok_or("callgrind wrote no profile of the raft thread")?)
}
