//! Starts three servers of NATS JetStream, which replicate one stream and fsync every write.

use super::processes::{Processes, installed_path};
use super::site::Site;
use crate::clients::nats::{PORTS, Stream, leader_port};
use crate::clients::require_peers;
use crate::measure::Outcome;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::rc::Rc;

const PEER_PORT_OFFSET: u16 = 10;

pub(crate) fn start(peers: &Path, site: &Site, stream: &Stream) -> Outcome<Rc<Processes>> {
    require_peers()?;
    let program = installed_path(peers, "nats-server")?;
    let mut processes = Processes::new(&site.base_dir)?;
    let peer = |port| format!("127.0.0.1:{}", port + PEER_PORT_OFFSET);
    let advertised = PORTS
        .iter()
        .map(|port| site.peer_address(port + PEER_PORT_OFFSET));
    let advertised = advertised.collect::<Result<Vec<_>, _>>()?;
    let routes = Vec::from_iter(advertised.iter().map(|peer| format!("nats://{peer}")));
    for (index, port) in PORTS.into_iter().enumerate() {
        let store = site
            .node_dir(index, processes.directory())
            .join(port.to_string());
        let config = store.with_extension("conf");
        fs::write(
            &config,
            format!(
                "server_name: \"{port}\"\nlisten: 127.0.0.1:{port}\n\
             jetstream {{ store_dir: {store:?}, sync_interval: always }}\n\
             cluster {{ name: bench, listen: {:?}, advertise: \"{}\", routes: {routes:?} }}\n",
                peer(port),
                advertised[index]
            ),
        )?;
        let mut command = Command::new(&program);
        command.arg("-c").arg(config);
        processes.start(command)?;
    }
    leader_port(stream)?;
    Ok(Rc::new(processes))
}
