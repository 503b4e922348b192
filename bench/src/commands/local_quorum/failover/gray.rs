//! `failover --defect`, which measures gray failures: a part of the quorum is slow, but not dead.
//!
//! Each system gets a new quorum for each defect. The systems are measured at the same time, on
//! separate networks, because the load is light and a stall of the machine then affects all of
//! them. Only the flood needs the whole machine, so it is measured for one system at a time. A
//! *batch* is the set of quorums that are measured together.
//!
//! Quorate does not replace a slow leader before `quorum.leader.term.min.ms` has passed, so a
//! defect begins only when the leaders are older than that. To save most of this wait, the next
//! batch is already running, without load, while the current one is measured.

use super::defect::{Defect, FLOOD_DISK_MB_PER_S};
use super::figures::Measurement;
use super::observation::{Periods, observe, sleep_until};
use crate::clients::require_peers;
use crate::commands::CommonArguments;
use crate::measure::tasks::in_parallel;
use crate::measure::{Outcome, output};
use crate::systems::disks::Volumes;
use crate::systems::etcd;
use crate::systems::routed::forwarder::Network;
use crate::systems::routed::quorum::{Leadership, Program, RoutedQuorum, System};
use clap::value_parser;
use quorate_testbed::{ModelDisk, own_quorate};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How often a batch waits again because an idle quorum has changed its leader.
const AGE_ATTEMPTS: usize = 3;

#[derive(clap::Args)]
#[group(id = "gray")]
#[command(next_help_heading = "Defects")]
pub(super) struct Arguments {
    /// Measure commits under these lasting defects, instead of a fault. Without a value: all of
    /// them. This needs root
    #[arg(
        long,
        value_delimiter = ',',
        num_args = 0..=1,
        default_missing_value = "none,delay,loss,thin,throttle,far,lan-loss,flood",
        conflicts_with_all = ["fault", "rounds", "client", "client_set", "baseline"]
    )]
    pub(super) defect: Vec<Defect>,
    /// Systems to measure. Both servers of etcd's API need a build with `--features peers`
    #[arg(long, value_delimiter = ',', requires = "defect")]
    #[arg(default_value = "quorate,quorate-etcd,etcd")]
    systems: Vec<System>,
    /// Duration of each defect
    #[arg(long, default_value_t = 40, value_parser = value_parser!(u16).range(2..))]
    #[arg(requires = "defect")]
    seconds: u16,
    /// Duration of the healthy period before each defect
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u16).range(1..))]
    #[arg(requires = "defect", value_name = "SECONDS")]
    healthy_seconds: u16,
    /// Least age of the leader when a defect begins. It should exceed quorum.leader.term.min.ms
    #[arg(long, default_value_t = 61, value_name = "SECONDS")]
    #[arg(requires = "defect")]
    leader_age: u16,
    /// Program of quorate-etcd. Default: `quorate-etcd` beside this program
    #[arg(long, value_name = "PATH", requires = "defect")]
    quorate_etcd: Option<PathBuf>,
    /// Program of etcd. Default: the one that `bench/peers/get` puts into target/peers
    #[arg(long, value_name = "PATH", requires = "defect")]
    etcd: Option<PathBuf>,
}

/// Measures each defect on each system, and prints the figures.
pub(super) fn run(
    arguments: &Arguments,
    common: &CommonArguments,
    settings: &[String],
    should_keep_data: bool,
) -> Outcome<()> {
    Network::check_machine().map_err(|lack| format!("--defect {lack}"))?;
    if arguments.defect.contains(&Defect::Flood) {
        ModelDisk::check_machine().map_err(|lack| format!("--defect flood {lack}"))?;
    }
    let mut programs = Vec::new();
    for &system in &arguments.systems {
        programs.push(Program {
            system,
            path: program_path(system, arguments, common)?,
            settings,
        });
    }
    let periods = Periods {
        healthy_s: arguments.healthy_seconds,
        defect_s: arguments.seconds,
    };
    let leader_age = Duration::from_secs(arguments.leader_age.into());
    let mut batches = plan_batches(&arguments.defect, &programs)
        .map(|(defect, programs)| Batch::start(defect, programs, &common.dir));

    let mut all = Vec::new();
    let mut next = batches.next().transpose()?;
    while let Some(mut batch) = next {
        next = batches.next().transpose()?;
        batch.wait_for_leader_age(leader_age.saturating_sub(periods.lead_time()))?;
        for measurement in batch.measure(periods)? {
            output::print_line(common.json, measurement.figures.to_text());
            all.push(measurement);
        }
        if should_keep_data {
            batch.keep_directories();
        }
    }
    output::print_json(common.json, &all)
}

fn program_path(
    system: System,
    arguments: &Arguments,
    common: &CommonArguments,
) -> Outcome<PathBuf> {
    if system != System::Quorate {
        require_peers().map_err(|error| format!("{error}, or choose --systems quorate"))?;
    }
    let given = match system {
        System::Quorate => &common.quorate,
        System::QuorateEtcd => &arguments.quorate_etcd,
        System::Etcd => &arguments.etcd,
    };
    match given {
        Some(path) => {
            let named = |error| format!("{}: {error}", path.display());
            Ok(path.canonicalize().map_err(named)?)
        }
        None if system == System::Quorate => own_quorate(),
        None => etcd::binary_path(system.name(), Path::new("target/peers")),
    }
}

/// Returns the defect and the programs of each batch.
fn plan_batches<'a>(
    defects: &'a [Defect],
    programs: &'a [Program<'a>],
) -> impl Iterator<Item = (Defect, &'a [Program<'a>])> {
    defects.iter().flat_map(move |&defect| {
        let size = match defect {
            Defect::Flood => 1,
            _ => programs.len(),
        };
        programs.chunks(size).map(move |batch| (defect, batch))
    })
}

struct Batch {
    defect: Defect,
    quorums: Vec<RoutedQuorum>,
    /// The leader of each quorum, as seen at `leaders_seen_at`.
    leaders: Vec<Leadership>,
    leaders_seen_at: Instant,
}

impl Batch {
    /// Starts the quorums, and waits until they have leaders and no longer use the disk.
    fn start(defect: Defect, programs: &[Program<'_>], dir: &Path) -> Outcome<Self> {
        let mut quorums = Vec::new();
        for program in programs {
            let volumes = match defect {
                Defect::Flood => Some(Volumes::with_bandwidth(dir, FLOOD_DISK_MB_PER_S)?),
                _ => None,
            };
            quorums.push(RoutedQuorum::start(program, dir, volumes)?);
        }
        let leaders = in_parallel(&quorums, RoutedQuorum::leadership)?;
        let leaders_seen_at = Instant::now();
        in_parallel(&quorums, RoutedQuorum::wait_until_idle)?;
        Ok(Self {
            defect,
            quorums,
            leaders,
            leaders_seen_at,
        })
    }

    /// Waits until each leader has led for at least `age`.
    fn wait_for_leader_age(&mut self, age: Duration) -> Outcome<()> {
        for _ in 0..AGE_ATTEMPTS {
            sleep_until(self.leaders_seen_at + age);
            let leaders = in_parallel(&self.quorums, RoutedQuorum::leadership)?;
            if leaders == self.leaders {
                return Ok(());
            }
            eprintln!("an idle quorum has elected a new leader, so the wait begins again");
            self.leaders = leaders;
            self.leaders_seen_at = Instant::now();
        }
        Err("idle quorums keep electing new leaders. Run nothing else on the machine".into())
    }

    fn measure(&self, periods: Periods) -> Outcome<Vec<Measurement>> {
        in_parallel(&self.quorums, |quorum| {
            Ok(observe(quorum, self.defect, periods)?.summarize())
        })
    }

    fn keep_directories(self) {
        for quorum in self.quorums {
            let name = quorum.system.name();
            let path = quorum.keep_directory();
            eprintln!("{name}, {}: kept {}", self.defect.label(), path.display());
        }
    }
}
