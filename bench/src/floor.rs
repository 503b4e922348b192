//! The `floor` benchmark, which measures the lowest latency at which this machine can replicate and
//! flush a record, without any consensus protocol.
//!
//! A client sends a frame of [`FRAME_BYTES`] with an increasing sequence number. The leader
//! forwards it to two followers, all three write and flush it, and the leader responds with the
//! number once a majority has flushed. The benchmark tries several I/O and CPU configurations and
//! reports the best.
//!
//! `way` lists the configurations and `client` measures one. `member_ring` and `member_blocking`
//! implement the members, `quorum` counts their flushes, and `disk` prepares their files. `bound`
//! checks that the result is plausible.

pub(crate) mod bound;
mod client;
mod disk;
mod member_blocking;
mod member_ring;
pub(crate) mod pipelined;
mod quorum;
mod way;

use crate::commit::Plan;
use crate::latency::Latencies;
use crate::site::Site;
use clap::value_parser;
use quorate_testbed::Process;
use serde::Serialize;
use std::error::Error;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
pub(crate) use way::Engine;
use way::Way;

/// The size of a frame that the client sends and the leader forwards.
const FRAME_BYTES: usize = 256;

/// The size of a response, which holds only the frame's sequence number.
const RESPONSE_BYTES: usize = 8;

/// The time for which the client runs before latencies are recorded.
const WARM_UP: Duration = Duration::from_millis(200);

/// The maximum time to wait for a response.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of each measurement
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS")]
    seconds: f64,
    /// Directory for the files of the three members, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Measure only ways whose description contains this text, such as "ring, sleep"
    #[arg(long, default_value = "", value_name = "TEXT")]
    method: String,
    /// Begin this many commits per second, even while earlier ones are in flight (open loop). Only
    /// the ways with a ring are measured, because the others do not share a flush among commits
    #[arg(long, value_name = "COMMITS_PER_S", value_parser = value_parser!(u32).range(1..=100_000))]
    rate: Option<u32>,
    /// Print one JSON object instead of a line of text
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args)]
pub(crate) struct MemberArguments {
    #[arg(long)]
    engine: Engine,
    #[arg(long)]
    spin: bool,
    #[arg(long)]
    cpu: Option<usize>,
    #[arg(long)]
    dir: PathBuf,
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Followers to forward to; with none, the member is a follower itself.
    #[arg(long)]
    follower: Vec<SocketAddr>,
}

/// The commit latencies measured with one configuration.
#[derive(Clone, Debug, Serialize)]
struct Figures {
    method: String,
    commits: u64,
    p50_us: f64,
    p99_us: f64,
    p999_us: f64,
}

/// The JSON report, with the results of the fastest configuration and of all those tried.
#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    best: &'a Figures,
    /// The highest median latency that is plausible as this machine's baseline.
    bound_us: f64,
    tried: &'a [Figures],
}

/// Measures every selected configuration and prints the fastest.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let cpus = std::thread::available_parallelism()?.get();
    let mut tried = Vec::new();
    for way in way::all(cpus) {
        let keeps_up = arguments.rate.is_none() || way.engine == Engine::Ring;
        if !keeps_up || !way.to_string().contains(&arguments.method) {
            continue;
        }
        let latencies = measure(
            &way,
            &arguments.dir,
            &Site::default(),
            arguments.seconds,
            arguments.rate,
        )?;
        let figures = figures(&way, &latencies);
        eprintln!(
            "{:60} p50 {:7.1} us   p99 {:7.1} us   p99.9 {:7.1} us",
            figures.method, figures.p50_us, figures.p99_us, figures.p999_us
        );
        tried.push(figures);
    }
    let best = tried.iter().min_by(|a, b| a.p50_us.total_cmp(&b.p50_us));
    let best = best.ok_or("--method matches no way to measure")?;
    let bound_us = bound::measure_us(&arguments.dir)?;
    if arguments.json {
        println!(
            "{}",
            serde_json::to_string(&Report {
                best,
                bound_us,
                tried: &tried
            })?
        );
    } else if let Some(rate) = arguments.rate {
        println!(
            "floor at {rate} commits/s: p50 {} us, p99 {} us, p99.9 {} us ({})",
            best.p50_us, best.p99_us, best.p999_us, best.method
        );
    } else {
        println!(
            "floor: p50 {} us, p99 {} us, p99.9 {} us ({}); {} us for three flushes at once and \
             two round trips: {}",
            best.p50_us,
            best.p99_us,
            best.p999_us,
            best.method,
            bound_us.round(),
            if best.p50_us > bound_us {
                "the result is not a floor"
            } else {
                "a floor"
            }
        );
    }
    Ok(())
}

/// Runs this process as the leader or a follower, until the upstream connection closes.
pub(crate) fn run_member(arguments: &MemberArguments) -> Result<(), Box<dyn Error>> {
    if let Some(cpu) = arguments.cpu {
        // Unlike `pin_to_cpu`, this also confines the fsync workers, as `quorate dev` does.
        let mut only = rustix::thread::CpuSet::new();
        only.set(cpu);
        rustix::thread::sched_setaffinity(None, &only)?;
    }
    let sockets = member_blocking::connect(arguments.listen, &arguments.follower)?;
    let served = match arguments.engine {
        Engine::Blocking => member_blocking::serve(sockets, &arguments.dir),
        Engine::Ring => member_ring::serve(sockets, &arguments.dir, arguments.spin),
    };
    served.or_else(|error| {
        if is_hang_up(error.as_ref()) {
            Ok(())
        } else {
            Err(error)
        }
    })
}

/// Returns whether `error` means that the peer disconnected, which is normal at the end of a
/// measurement.
fn is_hang_up(error: &(dyn Error + 'static)) -> bool {
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    matches!(
        kind,
        Some(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
    )
}

/// Measures the baseline commit latency with blocking system calls and no CPU pinning. On a slow
/// disk, the configuration hardly matters.
pub(crate) fn measure_at(
    dir: &Path,
    site: &Site,
    seconds: f64,
) -> Result<Latencies, Box<dyn Error>> {
    measure(&way::all(1)[0], dir, site, seconds, None)
}

fn measure(
    way: &Way,
    dir: &Path,
    site: &Site,
    seconds: f64,
    rate: Option<u32>,
) -> Result<Latencies, Box<dyn Error>> {
    let members = start_members(way, dir, site)?;
    client::measure(
        members[0].address,
        way,
        Duration::from_secs_f64(seconds),
        rate,
    )
}

/// Runs `plan` against unpinned members.
pub(crate) fn run_plan(
    engine: Engine,
    dir: &Path,
    site: &Site,
    plan: &Plan,
) -> Result<Latencies, Box<dyn Error>> {
    let members = start_members(
        &Way {
            engine,
            ..way::all(1)[0]
        },
        dir,
        site,
    )?;
    pipelined::run(TcpStream::connect(members[0].address)?, plan)
}

/// Starts the three members, and returns the leader first.
fn start_members(way: &Way, dir: &Path, site: &Site) -> Result<[Member; 3], Box<dyn Error>> {
    let follower = |index| Member::start(way, way.placement.followers, site.dir(index, dir), &[]);
    let (first, second) = (follower(1)?, follower(2)?);
    let addresses = [
        site.peer_address(first.address.port())?,
        site.peer_address(second.address.port())?,
    ];
    let leader = Member::start(way, way.placement.leader, site.dir(0, dir), &addresses)?;
    Ok([leader, first, second])
}

fn figures(way: &Way, latencies: &Latencies) -> Figures {
    Figures {
        method: way.to_string(),
        commits: latencies.count(),
        p50_us: latencies.quantile_us(0.5),
        p99_us: latencies.quantile_us(0.99),
        p999_us: latencies.quantile_us(0.999),
    }
}

/// A leader or follower process, which is killed on drop.
struct Member {
    _process: Process,
    address: SocketAddr,
}

impl Member {
    fn start(
        way: &Way,
        cpu: Option<usize>,
        dir: &Path,
        followers: &[SocketAddr],
    ) -> Result<Member, Box<dyn Error>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("floor-member").arg("--dir").arg(dir);
        command.arg("--engine").arg(way.engine.to_string());
        command.args(way.spin.then_some("--spin"));
        command.args(cpu.map(|cpu| format!("--cpu={cpu}")));
        command.args(
            followers
                .iter()
                .map(|address| format!("--follower={address}")),
        );
        let mut child = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
        let mut line = String::new();
        let stdout = child.stdout.take().expect("piped above");
        BufReader::new(stdout).read_line(&mut line)?;
        match line.trim().parse() {
            Ok(address) => Ok(Member {
                _process: child,
                address,
            }),
            Err(_) => {
                let status = child.wait()?;
                Err(format!("a member of the floor did not start ({status})").into())
            }
        }
    }
}
