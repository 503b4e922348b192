//! Starts three ZooKeeper servers and their client.

use super::java::{self, LoadGenerator, START_POLL_PERIOD};
use super::processes::Processes;
use super::site::Site;
use super::{Cluster, StartedSystem};
use crate::measure::Outcome;
use crate::measure::names::ZOOKEEPER;
use std::fs;
use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::rc::Rc;

/// The settings of each server. They keep the fsync, and switch off the work that the load does not
/// need. Worker pools only add handovers between threads on a small machine.
const SETTINGS: &str = "\
tickTime=2000
initLimit=30
syncLimit=15
clientPortAddress=127.0.0.1
admin.enableServer=false
forceSync=yes
skipACL=yes
digest.enabled=false
snapCount=100000000
globalOutstandingLimit=16384
commitProcessor.maxCommitBatchSize=1024
commitProcessor.numWorkerThreads=0
nio.numWorkerThreads=0
metricsProvider.className=org.apache.zookeeper.metrics.impl.NullMetricsProvider
";
const SERVER_CLASS: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

pub(crate) fn start(peers: &Path, site: &Site) -> Outcome<StartedSystem> {
    let mut nodes = Processes::new(&site.base_dir)?;
    // Each server has a port for clients, one for its followers, and one for elections.
    let ports = [0, 3, 6].map(|offset| nodes.cluster.base_port() + offset);
    let servers = (1..)
        .zip(ports)
        .map(|(id, port)| format!("server.{id}=127.0.0.1:{}:{}\n", port + 1, port + 2));
    let servers = String::from_iter(servers);
    for (index, port) in ports.into_iter().enumerate() {
        let data = site
            .node_dir(index, nodes.directory())
            .join(format!("zookeeper-{index}"));
        fs::create_dir_all(data.join("data"))?;
        fs::write(data.join("data/myid"), (index + 1).to_string())?;
        fs::write(
            data.join("zoo.cfg"),
            format!("{SETTINGS}{servers}clientPort={port}\ndataDir=./data\n"),
        )?;
        let mut server = java::command(peers, "zookeeper", &[], SERVER_CLASS)?;
        server.current_dir(data).arg("./zoo.cfg");
        nodes.start(server)?;
    }
    let leader = java::wait_for_start(&nodes, || {
        let states = ports.map(|port| server_status(port).unwrap_or_default());
        let leader = states
            .iter()
            .position(|state| state.contains("Mode: leader"));
        leader.filter(|_| states.iter().all(|state| state.contains("Mode: ")))
    });
    let Some(leader) = leader else {
        return nodes.cluster.fail("ZooKeeper has elected no leader");
    };
    let mut client = java::command(peers, "zookeeper", &[], "ZooKeeperClient")?;
    client.arg(format!("127.0.0.1:{}", ports[leader]));
    let client = LoadGenerator::start(client, &site.base_dir)?;
    let process = client.pid();
    let nodes = Rc::new(nodes);
    let subject = nodes.subject(ZOOKEEPER, move |_, plan| client.run(plan, 0, false));
    Ok((nodes, vec![subject.with_client_process(process)]))
}

fn server_status(port: u16) -> io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(10 * START_POLL_PERIOD))?;
    stream.write_all(b"srvr")?;
    io::read_to_string(stream)
}
