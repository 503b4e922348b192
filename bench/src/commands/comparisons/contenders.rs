//! The systems that `readers` and `fleet` compare: this build, another build, and etcd.

use crate::clients::grpc;
use crate::commands::CommonArguments;
use crate::measure::tasks::retry;
use crate::measure::{Outcome, names};
use crate::systems::processes::Processes;
use crate::systems::quorate::Quorum;
use crate::systems::{Cluster, etcd};
use quorate_testbed::WAIT_TIMEOUT;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

const POLL_PERIOD: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
    Quorate,
    Baseline,
    Etcd,
}

impl System {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Quorate => names::QUORATE,
            Self::Baseline => names::BASELINE,
            Self::Etcd => names::ETCD,
        }
    }
}

/// The flags that select and configure the systems.
#[derive(clap::Args)]
pub(super) struct Contenders {
    /// The systems. Default: `quorate` and `etcd`, and `baseline` if --baseline is given
    #[arg(long, value_delimiter = ',')]
    systems: Vec<System>,
    /// Another `quorate` program to compare with
    #[arg(long, value_name = "PATH", required_if_eq("systems", "baseline"))]
    baseline: Option<PathBuf>,
    /// A setting for the voters of `quorate` and `baseline`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Directory in which `bench/peers/get` stored etcd
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    pub(super) common: CommonArguments,
}

impl Contenders {
    /// Returns the selected systems. etcd is first, so that a missing program is reported at once.
    pub(super) fn systems(&self) -> impl Iterator<Item = System> {
        let all = [System::Etcd, System::Baseline, System::Quorate];
        all.into_iter().filter(|system| {
            if self.systems.is_empty() {
                *system != System::Baseline || self.baseline.is_some()
            } else {
                self.systems.contains(system)
            }
        })
    }

    pub(super) fn start(&self, system: System) -> Outcome<Nodes> {
        eprintln!("starting {}", system.name());
        let mut setup = self.common.setup().like_production();
        match system {
            System::Etcd => {
                let members = etcd::start(names::ETCD, &self.peers_dir, &setup.site)?;
                return Ok(Nodes::Etcd(Box::new(members)));
            }
            System::Baseline => setup.program.clone_from(&self.baseline),
            System::Quorate => {}
        }
        let quorum = Quorum::start(setup.with_settings(&self.settings))?;
        quorum.enable_conditions()?;
        quorum.wait_until_idle()?;
        Ok(Nodes::Quorate(Box::new(quorum)))
    }
}

/// The three nodes of a system. A node's index is its position among the servers and the processes
/// of the cluster.
pub(super) enum Nodes {
    Quorate(Box<Quorum>),
    Etcd(Box<Processes>),
}

impl Nodes {
    pub(super) fn cluster(&self) -> &dyn Cluster {
        match self {
            Self::Quorate(quorum) => &**quorum,
            Self::Etcd(members) => &**members,
        }
    }

    /// Waits until all nodes serve and one of them leads, and returns its index.
    pub(super) fn wait_until_stable(&self) -> Outcome<usize> {
        match self {
            Self::Quorate(quorum) => Ok(quorum.wait_until_stable()? as usize - 1),
            Self::Etcd(_) => retry(WAIT_TIMEOUT, POLL_PERIOD, || self.leader_index()),
        }
    }

    /// Returns the index of the leader. All members of etcd must respond.
    pub(super) fn leader_index(&self) -> Outcome<usize> {
        if let Self::Quorate(quorum) = self {
            return Ok(quorum.leader()?.voter_index());
        }
        let mut leaders = Vec::new();
        for (index, server) in self.cluster().servers().iter().enumerate() {
            leaders.extend(grpc::term_if_leader(server)?.map(|term| (term, index)));
        }
        Ok(leaders.iter().max().ok_or("etcd has no leader")?.1)
    }

    /// Returns the epoch of the `leader`, and the number of records that are committed.
    pub(super) fn epoch_and_records(&self, leader: usize) -> Outcome<(u64, u64)> {
        match self {
            Self::Quorate(quorum) => {
                let (epoch, records) = (quorum.epoch()?, quorum.high_watermark()?);
                Ok((epoch.try_into()?, records.try_into()?))
            }
            Self::Etcd(members) => grpc::term_and_index(&members.servers()[leader]),
        }
    }

    pub(super) fn signal(&self, index: usize, signal: Signal) -> Outcome<()> {
        match self {
            Self::Quorate(quorum) => quorum.signal(index as i32 + 1, signal),
            Self::Etcd(members) => members.cluster.signal(index as i32, signal),
        }
    }

    /// Waits for the exit of a node that has had a signal, and starts it again.
    pub(super) fn restart_after_exit(&mut self, index: usize) -> Outcome<()> {
        match self {
            Self::Quorate(quorum) => quorum.restart_after_exit(index as i32 + 1),
            Self::Etcd(members) => {
                members.cluster.wait_for_end(index as i32)?;
                Ok(members.restart(index)?)
            }
        }
    }

    /// Transfers the leadership from `leader` to the next node.
    pub(super) fn transfer_leadership(&mut self, leader: usize) -> Outcome<()> {
        match self {
            Self::Quorate(quorum) => {
                quorum.start_transfer(leader as i32 + 1)?;
                quorum.finish_transfer()
            }
            Self::Etcd(members) => {
                let servers = members.servers();
                grpc::move_leader(&servers[leader], &servers[(leader + 1) % servers.len()])
            }
        }
    }
}
