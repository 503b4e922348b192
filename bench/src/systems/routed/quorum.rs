//! Starts three voters of Quorate, `quorate-etcd` or etcd, each on its own host of a [`Network`].

use super::forwarder::{Network, address};
use super::links::{CLIENTS, Host, VOTERS};
use crate::clients::failover_writers::Protocol;
use crate::clients::{TOPIC, grpc, leader};
use crate::measure::tasks::retry;
use crate::measure::{Outcome, meter, names};
use crate::systems::disks::Volumes;
use crate::systems::scratch::{ScratchDir, scratch_dir};
use crate::systems::{etcd, quorate};
use clap::ValueEnum;
use quorate_testbed::Process;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The ports of every voter. They cannot be taken, because each voter has its own host.
const CLIENT_PORT: u16 = 32001;
const PEER_PORT: u16 = 32002;

const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(100);

/// The number of lines of each voter's log that an error includes.
const LOG_TAIL_LINES: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
    Quorate,
    QuorateEtcd,
    Etcd,
}

impl System {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Quorate => names::QUORATE,
            Self::QuorateEtcd => names::QUORATE_ETCD,
            Self::Etcd => names::ETCD,
        }
    }
}

/// The binary of a system, and the `KEY=VALUE` settings of Quorate, which etcd does not get.
pub(crate) struct Program<'a> {
    pub(crate) system: System,
    pub(crate) path: PathBuf,
    pub(crate) settings: &'a [String],
}

/// The leader at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: Host,
    /// The leader's epoch, which etcd calls its term.
    pub(crate) epoch: u64,
}

/// Three running voters. The fields are dropped in order, so the voters end before their disks.
pub(crate) struct RoutedQuorum {
    pub(crate) system: System,
    voters: Vec<Process>,
    pub(crate) network: Network,
    volumes: Option<Volumes>,
    directory: ScratchDir,
}

impl RoutedQuorum {
    /// Starts the voters without waiting for them. Their logs are in a new directory under
    /// `parent`, and so is their data unless they get `volumes`.
    pub(crate) fn start(
        program: &Program<'_>,
        parent: &Path,
        volumes: Option<Volumes>,
    ) -> Outcome<Self> {
        let mut quorum = Self {
            system: program.system,
            voters: Vec::new(),
            network: Network::start()?,
            volumes,
            directory: scratch_dir(parent)?,
        };
        for host in VOTERS {
            let mut command = voter_command(program, host, &quorum.data_dir(host));
            // The watchdog of the directory recognizes a voter by its standard error.
            command.stderr(File::create(quorum.log_path(host))?);
            let spawn = || Ok(Process::spawn(&mut command)?);
            quorum.voters.push(quorum.network.host(host).run(spawn)?);
        }
        Ok(quorum)
    }

    /// Returns the addresses for clients, which are valid only on the hosts of the network.
    pub(crate) fn servers(&self) -> Vec<String> {
        VOTERS.map(client_address).collect()
    }

    pub(crate) fn protocol(&self) -> Outcome<Protocol> {
        if self.system != System::Quorate {
            return Ok(Protocol::Etcd);
        }
        let find = || leader::find(&self.servers(), TOPIC);
        Ok(Protocol::Kafka(self.network.host(CLIENTS).run(find)?.topic))
    }

    /// Waits until a voter says that it leads. Fails at once if a voter has exited.
    pub(crate) fn leadership(&self) -> Outcome<Leadership> {
        let poll = || {
            if self.voters.iter().any(Process::has_exited) {
                return Ok(None);
            }
            self.query_leadership().map(Some)
        };
        let clients = self.network.host(CLIENTS);
        match clients.run(|| retry(ELECTION_TIMEOUT, POLL_PERIOD, poll)) {
            Ok(Some(leadership)) => Ok(leadership),
            Ok(None) => Err(self.describe_failure("a voter has exited").into()),
            Err(error) => Err(self.describe_failure(&error.to_string()).into()),
        }
    }

    /// Waits a few seconds at most until the voters have preallocated their logs.
    pub(crate) fn wait_until_idle(&self) -> Outcome<()> {
        meter::wait_until_idle(&Vec::from_iter(self.voters.iter().map(|voter| voter.id())))
    }

    pub(crate) fn signal(&self, voter: Host, signal: Signal) -> Outcome<()> {
        Ok(self.voters[voter].signal(signal)?)
    }

    /// Ends the voters, but keeps their directory. Returns its path.
    pub(crate) fn keep_directory(mut self) -> PathBuf {
        self.voters.clear();
        self.directory.keep();
        self.directory.path().to_owned()
    }

    /// Asks each voter whether it leads. If several think so, the highest epoch counts.
    fn query_leadership(&self) -> Outcome<Leadership> {
        let mut claims = Vec::new();
        for host in VOTERS {
            let server = client_address(host);
            let epoch = match self.system {
                System::Quorate => leader::epoch_if_leader(&server, voter_id(host), TOPIC)?,
                System::QuorateEtcd | System::Etcd => grpc::term_if_leader(&server)?,
            };
            claims.extend(epoch.map(|epoch| Leadership {
                leader: host,
                epoch,
            }));
        }
        let latest = claims.into_iter().max_by_key(|claim| claim.epoch);
        Ok(latest.ok_or("no voter leads")?)
    }

    fn data_dir(&self, host: Host) -> PathBuf {
        let shared = self.directory.path();
        let name = format!("voter-{}", voter_id(host));
        match &self.volumes {
            Some(volumes) => volumes.site(shared, 0).node_dir(host, shared).join(name),
            None => shared.join(name),
        }
    }

    fn log_path(&self, host: Host) -> PathBuf {
        let name = format!("voter-{}.log", voter_id(host));
        self.directory.path().join(name)
    }

    /// Returns `cause`, followed by the end of each voter's log.
    fn describe_failure(&self, cause: &str) -> String {
        let mut text = format!("{}: {cause}", self.system.name());
        for host in VOTERS {
            let log = fs::read_to_string(self.log_path(host)).unwrap_or_default();
            let skipped = log.lines().count().saturating_sub(LOG_TAIL_LINES);
            for line in log.lines().skip(skipped) {
                text += &format!("\nvoter {}: {line}", voter_id(host));
            }
        }
        text
    }
}

fn voter_id(host: Host) -> i32 {
    host as i32 + 1
}

fn client_address(host: Host) -> String {
    format!("{}:{CLIENT_PORT}", address(host))
}

fn peer_address(host: Host) -> String {
    format!("{}:{PEER_PORT}", address(host))
}

fn voter_command(program: &Program<'_>, host: Host, data_dir: &Path) -> Command {
    let mut command = Command::new(&program.path);
    // Variables such as QUORATE_CONFIG and HTTP_PROXY would replace the defaults.
    command.env_clear();
    command.stdin(Stdio::null()).stdout(Stdio::null());
    if program.system == System::Quorate {
        let peers = Vec::from_iter(VOTERS.map(peer_address));
        let (id, listen) = (voter_id(host), client_address(host));
        let arguments = quorate::start_arguments(id, &listen, &peers, program.settings);
        command.args(arguments).arg("--dir").arg(data_dir);
        // Earlier releases ignore the variable, but would refuse the flag.
        command.env("QUORATE_INSECURE", "true");
    } else {
        command.args(etcd_flags(host));
        command.arg("--data-dir").arg(data_dir);
    }
    if program.system == System::QuorateEtcd {
        for setting in program.settings {
            command.args(["--quorate", setting]);
        }
    }
    command
}

fn etcd_flags(host: Host) -> [String; 7] {
    let members = VOTERS.map(|host| format!("m{}=http://{}", voter_id(host), peer_address(host)));
    let (client, peer) = (client_address(host), peer_address(host));
    [
        format!("--name=m{}", voter_id(host)),
        format!("--listen-client-urls=http://{client}"),
        format!("--advertise-client-urls=http://{client}"),
        format!("--listen-peer-urls=http://{peer}"),
        format!("--initial-advertise-peer-urls=http://{peer}"),
        format!("--initial-cluster={}", Vec::from_iter(members).join(",")),
        etcd::QUOTA_FLAG.to_owned(),
    ]
}
