//! Starts members of etcd or of `quorate-etcd`, which take the same flags.

use super::processes::{Processes, installed_path};
use super::site::Site;
use crate::clients::{grpc, require_peers};
use crate::measure::{Outcome, names};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The offset from a member's client port to its peer port.
const PEER_PORT_OFFSET: u16 = 100;

/// The flag that sets the quota, which is large because nothing compacts the history.
pub(super) const QUOTA_FLAG: &str = "--quota-backend-bytes=4294967296";

/// The flags of a comparison.
const FLAGS: [&str; 2] = ["--log-level=error", QUOTA_FLAG];

/// Returns the binary of `name`, which is [`names::ETCD`] or [`names::QUORATE_ETCD`].
pub(crate) fn binary_path(name: &str, peers: &Path) -> Outcome<PathBuf> {
    require_peers()?;
    if name == names::ETCD {
        return installed_path(peers, name);
    }
    let program = std::env::current_exe()?.with_file_name(name);
    if !program.exists() {
        let advice = "Build it with `cargo build --release -p quorate-etcd`";
        return Err(format!("{} does not exist. {advice}", program.display()).into());
    }
    Ok(program)
}

/// Starts three members of the system `name`, and waits for their leader.
pub(crate) fn start(name: &str, peers: &Path, site: &Site) -> Outcome<Processes> {
    start_members(name, 3, peers, site)
}

pub(crate) fn start_members(
    name: &str,
    count: u16,
    peers: &Path,
    site: &Site,
) -> Outcome<Processes> {
    let program = binary_path(name, peers)?;
    let mut nodes = Processes::new(&site.base_dir)?;
    let members = (0..count).map(|number| Member::new(&nodes, site, number, number.into()));
    let members = members.collect::<Outcome<Vec<_>>>()?;
    for member in &members {
        let mut command = member.command(&program, &members, &member.data_dir(&nodes, site));
        command.args(FLAGS);
        nodes.start(command)?;
        nodes.servers.push(member.address());
    }
    grpc::wait_for_leader(&nodes.servers)?;
    Ok(nodes)
}

/// The name, the addresses and the volume of one member.
#[derive(Clone, Copy)]
pub(crate) struct Member {
    /// The member's index in the process list, which also determines its name and ports.
    pub(crate) number: u16,
    pub(crate) volume: usize,
    pub(crate) peer_port: u16,
    /// The peer address advertised to the other members, which may be that of a relay.
    peer_address: SocketAddr,
}

impl Member {
    pub(crate) fn new(nodes: &Processes, site: &Site, number: u16, volume: usize) -> Outcome<Self> {
        let peer_port = nodes.cluster.base_port() + number + PEER_PORT_OFFSET;
        Ok(Self {
            number,
            volume,
            peer_port,
            peer_address: site.peer_address(peer_port)?,
        })
    }

    pub(crate) fn name(self) -> String {
        format!("m{}", self.number)
    }

    pub(crate) fn address(self) -> String {
        format!("127.0.0.1:{}", self.peer_port - PEER_PORT_OFFSET)
    }

    pub(crate) fn peer_url(self) -> String {
        format!("http://{}", self.peer_address)
    }

    pub(crate) fn data_dir(self, nodes: &Processes, site: &Site) -> PathBuf {
        site.node_dir(self.volume, nodes.directory())
            .join(self.name())
    }

    /// Returns the command that runs this member in a cluster of `all`.
    pub(crate) fn command(self, program: &Path, all: &[Self], data_dir: &Path) -> Command {
        let cluster = Vec::from_iter(all.iter().map(|one| one.name() + "=" + &one.peer_url()));
        let client = format!("http://{}", self.address());
        let peer = format!("http://127.0.0.1:{}", self.peer_port);
        let mut command = Command::new(program);
        command.args(["--name", &self.name()]);
        command.arg("--data-dir").arg(data_dir);
        command.args(["--listen-client-urls", &client]);
        command.args(["--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer]);
        command.args(["--initial-advertise-peer-urls", &self.peer_url()]);
        command.args(["--initial-cluster", &cluster.join(",")]);
        command
    }
}
