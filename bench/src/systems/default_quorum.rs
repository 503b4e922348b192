//! Three voters as a user gets them from `quorate start`: unpinned, and with all its defaults.

use super::processes::Processes;
use super::quorate::Setup;
use super::site::Site;
use crate::clients::leader::{self, Leader};
use crate::clients::{TOPIC, load};
use crate::measure::{Latencies, Outcome, Plan};
use quorate_testbed::{Network, own_quorate};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// The client address of each voter. Its peers use the next port.
pub(crate) struct Addresses(pub(crate) [SocketAddr; 3]);

impl Addresses {
    pub(crate) fn servers(&self) -> Vec<String> {
        self.0.iter().map(SocketAddr::to_string).collect()
    }

    pub(crate) fn peer(&self, index: usize) -> SocketAddr {
        SocketAddr::new(self.0[index].ip(), self.0[index].port() + 1)
    }

    /// Returns the arguments of `quorate` that start the voter at `index`, except for `--dir`.
    pub(crate) fn start_arguments(&self, index: usize, settings: &[String]) -> Vec<String> {
        let voters = [0, 1, 2].map(|index| format!("{}@{}", index + 1, self.peer(index)));
        let mut arguments = vec![
            "start".to_owned(),
            format!("--id={}", index + 1),
            format!("--voters={}", voters.join(",")),
            format!("--listen={}", self.0[index]),
            "--set=admin.listener=none".to_owned(),
        ];
        arguments.extend(settings.iter().map(|setting| format!("--set={setting}")));
        arguments
    }

    /// Returns the arguments of `quorate` for a `quorum` command.
    pub(crate) fn quorum_arguments(&self, words: &str) -> Vec<String> {
        let peers = [0, 1, 2]
            .map(|index| self.peer(index).to_string())
            .join(",");
        let line = format!("quorum {words} --bootstrap-controller={peers}");
        line.split(' ').map(str::to_owned).collect()
    }

    /// Returns the arguments of `quorate` that switch retention on, which excludes conditions.
    pub(crate) fn retention_arguments(&self, bytes: u64) -> Vec<String> {
        self.quorum_arguments(&format!(
            "policy --set=conditions=off --set=cleanup.policy=delete --set=retention.bytes={bytes}"
        ))
    }

    pub(crate) fn leader(&self) -> Outcome<Leader> {
        leader::find(&self.servers(), TOPIC)
    }

    pub(crate) fn leader_index(&self) -> Outcome<usize> {
        let leader = self.leader()?.address;
        Ok(self
            .servers()
            .iter()
            .position(|server| *server == leader)
            .ok_or("the leader is no voter")?)
    }

    /// Runs a load, and follows the leader if it changes.
    pub(crate) fn run(&self, plan: &Plan) -> Outcome<Latencies> {
        load::run_through_elections(&|| self.leader(), plan)
    }
}

/// A quorum on this machine, whose processes and data are removed on drop.
pub(crate) struct DefaultQuorum {
    pub(crate) addresses: Addresses,
    /// The addresses that the voters advertise to clients, which may be those of relays.
    pub(crate) servers: Vec<String>,
    pub(crate) processes: Processes,
    pub(crate) data_dirs: [PathBuf; 3],
    program: PathBuf,
}

impl DefaultQuorum {
    /// Starts the voters with the program, directories and settings of `setup`.
    pub(crate) fn start(setup: &Setup<'_>) -> Outcome<Self> {
        Self::start_with_client_delay(setup, Duration::ZERO)
    }

    /// Works like [`Self::start`], with a one-way `delay` between the clients and each voter.
    pub(crate) fn start_with_client_delay(setup: &Setup<'_>, delay: Duration) -> Outcome<Self> {
        let program = setup
            .program
            .map_or_else(own_quorate, |program| Ok(program.to_owned()))?;
        let mut processes = Processes::new(setup.parent)?;
        let base_port = processes.cluster.base_port();
        let addresses =
            Addresses([0, 2, 4].map(|offset| ([127, 0, 0, 1], base_port + offset).into()));
        let site = Site {
            volumes: setup.volumes.to_vec(),
            ..Site::default()
        };
        let data_dirs = [0, 1, 2].map(|index| {
            site.dir(index, processes.directory())
                .join(format!("voter-{index}"))
        });
        let mut servers = addresses.servers();
        for (index, dir) in data_dirs.iter().enumerate() {
            let mut command = Command::new(&program);
            // Variables such as QUORATE_CONFIG would replace the defaults.
            command
                .env_clear()
                .args(addresses.start_arguments(index, setup.settings));
            command.arg("--dir").arg(dir);
            if !delay.is_zero() {
                let port = Network::delayed_port(addresses.0[index].port(), delay)?;
                let relay = format!("127.0.0.1:{port}");
                command.arg(format!("--set=advertised.listeners=CLIENT://{relay}"));
                servers[index] = relay;
            }
            processes.start(command)?;
        }
        if let Err(error) = addresses.run(&Plan::one_client(0.5)) {
            return processes.cluster.fail(&error.to_string());
        }
        Ok(Self {
            addresses,
            servers,
            processes,
            data_dirs,
            program,
        })
    }

    pub(crate) fn retain(&self, bytes: u64) -> Outcome<()> {
        let arguments = self.addresses.retention_arguments(bytes);
        crate::systems::processes::output_of(
            Command::new(&self.program).env_clear().args(arguments),
        )
        .map(drop)
    }
}
