//! The floor: three processes that replicate and flush a record without any consensus protocol.
//!
//! A client sends a frame of [`FRAME_BYTES`] with an increasing sequence number. The leader
//! forwards it to two followers, all three write and flush it, and the leader responds with the
//! number once a majority has flushed.
//!
//! `way` lists the configurations and `client` measures one. `member_ring` and `member_blocking`
//! implement the members, `quorum` counts their flushes, and `disk` prepares their files. `bound`
//! checks that the result is plausible. `bandwidth` is a separate floor for large batches.

pub(crate) mod bandwidth;
pub(crate) mod bound;
mod client;
mod disk;
mod member_blocking;
mod member_ring;
pub(crate) mod pipelined;
mod quorum;
pub(crate) mod way;

use super::processes::spawn_server;
use super::site::Site;
use crate::measure::sweep::Subject;
use crate::measure::{Latencies, Outcome, Plan, names};
use quorate_testbed::Process;
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
pub(crate) use way::Engine;
use way::FloorConfig;

/// The size of a frame that the client sends and the leader forwards.
const FRAME_BYTES: usize = 256;

/// The size of a response, which holds only the frame's sequence number.
const RESPONSE_BYTES: usize = 8;

/// The time for which the client runs before latencies are recorded.
const WARM_UP: Duration = Duration::from_millis(200);

/// The maximum time to wait for a response.
const TIMEOUT: Duration = Duration::from_secs(10);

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

/// Runs this process as the leader or a follower, until the upstream connection closes.
pub(crate) fn run_member(arguments: &MemberArguments) -> Outcome<()> {
    if let Some(cpu) = arguments.cpu {
        // Unlike `pin_to_cpu`, this also confines the fsync workers, as `quorate dev` does.
        let mut only = rustix::thread::CpuSet::new();
        only.set(cpu);
        rustix::thread::sched_setaffinity(None, &only)?;
    }
    let sockets = member_blocking::connect(arguments.listen, &arguments.follower)?;
    let served = match arguments.engine {
        Engine::Blocking => member_blocking::serve(sockets, &arguments.dir),
        Engine::Ring => member_ring::serve(sockets, &arguments.dir, arguments.spin, 1),
        Engine::Overlap => member_ring::serve(sockets, &arguments.dir, arguments.spin, 2),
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
pub(crate) fn measure_blocking(site: &Site, seconds: f64) -> Outcome<Latencies> {
    measure(&way::all_configs(1)[0], site, seconds, None)
}

pub(crate) fn measure(
    way: &FloorConfig,
    site: &Site,
    seconds: f64,
    rate: Option<u32>,
) -> Outcome<Latencies> {
    let members = start_members(way, site)?;
    let mut plan = match rate {
        Some(rate) => Plan::open_loop(rate.into(), seconds),
        None => Plan::one_client(seconds),
    };
    plan.warm_up = WARM_UP;
    client::measure(members[0].1, way, &plan)
}

/// Returns a floor that starts new, unpinned members for each run.
pub(crate) fn subject(engine: Engine, should_spin: bool, site: &Site) -> Subject<'static> {
    let site = site.clone();
    let way = FloorConfig {
        engine,
        should_spin,
        ..way::all_configs(1)[0]
    };
    Subject::new(names::FLOOR, move |plan| {
        let members = start_members(&way, &site)?;
        pipelined::run(TcpStream::connect(members[0].1)?, plan)
    })
}

/// Starts the three members, and returns the leader first.
fn start_members(way: &FloorConfig, site: &Site) -> Outcome<[(Process, SocketAddr); 3]> {
    let start = |index, cpu: Option<usize>, followers: &[SocketAddr]| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["floor-member", "--engine", &names::cli_name(&way.engine)]);
        command
            .arg("--dir")
            .arg(site.node_dir(index, &site.base_dir));
        command.args(way.should_spin.then_some("--spin"));
        command.args(cpu.map(|cpu| format!("--cpu={cpu}")));
        for follower in followers {
            let address = site.peer_address(follower.port())?;
            command.arg(format!("--follower={address}"));
        }
        spawn_server(&mut command)
    };
    let first = start(1, way.placement.followers, &[])?;
    let second = start(2, way.placement.followers, &[])?;
    let leader = start(0, way.placement.leader, &[first.1, second.1])?;
    Ok([leader, first, second])
}
