//! Three members of etcd with their defaults.

use crate::processes::{Processes, brought};
use crate::site::Site;
use std::error::Error;
use std::path::Path;
use std::process::Command;

/// A member's port for its peers is this much above its port for clients.
const PEER_PORT_DISTANCE: u16 = 10;

/// Port of the first member's clients.
pub(super) const BASE_PORT: u16 = 32_379;

const MEMBERS: u16 = 3;

/// Starts them. Returns where their clients ask, HOST:PORT.
pub(super) fn start(
    peers: &Path,
    parent: &Path,
    site: &Site,
) -> Result<(Processes, Vec<String>), Box<dyn Error>> {
    start_program(
        &brought(peers, "etcd")?,
        Processes::new(parent, "etcd")?,
        BASE_PORT,
        site,
    )
}

/// The same with any program that takes etcd's flags.
pub(super) fn start_program(
    program: &Path,
    mut processes: Processes,
    base_port: u16,
    site: &Site,
) -> Result<(Processes, Vec<String>), Box<dyn Error>> {
    let ports = base_port..base_port + MEMBERS;
    let distant = ports
        .clone()
        .map(|port| site.distant(port + PEER_PORT_DISTANCE));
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
        command.args(["--initial-cluster", &members]);
        command.args(["--listen-client-urls", &client]);
        command.args(["--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer]);
        let advertised = format!("http://{}", distant[index]);
        command.args(["--initial-advertise-peer-urls", &advertised]);
        command
            .arg("--data-dir")
            .arg(site.dir(index, &processes.directory).join(&name));
        processes.start(&name, command)?;
    }
    let endpoints = ports.map(|port| format!("127.0.0.1:{port}"));
    Ok((processes, endpoints.collect()))
}
