//! Starts a three-member etcd cluster with default settings.

use super::processes::{Processes, peer_file};
use super::site::Site;
use crate::measure::Outcome;
use std::path::Path;
use std::process::Command;

/// The offset from a member's client port to its peer port.
const PEER_PORT_DISTANCE: u16 = 10;

/// The client port of the first member.
pub(crate) const BASE_PORT: u16 = 32_379;

const MEMBERS: u16 = 3;

/// Starts the etcd members, and returns their processes and client addresses (`HOST:PORT`).
pub(crate) fn start(peers: &Path, parent: &Path, site: &Site) -> Outcome<(Processes, Vec<String>)> {
    start_program(
        &peer_file(peers, "etcd")?,
        Processes::new(parent)?,
        BASE_PORT,
        site,
    )
}

/// Starts three members of any binary that accepts etcd's flags, and returns their processes and
/// client addresses.
pub(crate) fn start_program(
    program: &Path,
    mut processes: Processes,
    base_port: u16,
    site: &Site,
) -> Outcome<(Processes, Vec<String>)> {
    let ports = base_port..base_port + MEMBERS;
    let distant = ports
        .clone()
        .map(|port| site.peer_address(port + PEER_PORT_DISTANCE));
    let distant = distant.collect::<Result<Vec<_>, _>>()?;
    let members =
        (ports.clone().zip(&distant)).map(|(port, peer)| format!("m{port}=http://{peer}"));
    let members = members.collect::<Vec<_>>().join(",");
    for (index, port) in ports.clone().enumerate() {
        let client = format!("http://127.0.0.1:{port}");
        let peer = format!("http://127.0.0.1:{}", port + PEER_PORT_DISTANCE);
        let name = format!("m{port}");
        let mut command = Command::new(program);
        command.args(["--name", &name, "--log-level", "error"]);
        // No benchmark compacts the history.
        command.arg("--quota-backend-bytes=4294967296");
        command.args(["--initial-cluster", &members]);
        command.args(["--listen-client-urls", &client]);
        command.args(["--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer]);
        let advertised = format!("http://{}", distant[index]);
        command.args(["--initial-advertise-peer-urls", &advertised]);
        command
            .arg("--data-dir")
            .arg(site.dir(index, processes.directory()).join(&name));
        processes.start(command)?;
    }
    let endpoints = ports.map(|port| format!("127.0.0.1:{port}"));
    Ok((processes, endpoints.collect()))
}
