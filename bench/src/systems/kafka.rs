//! Starts three Kafka nodes, each of which is both a broker and a controller.

use super::processes::{Processes, capture_stdout, installed_path};
use super::site::Site;
use crate::clients::{librdkafka, require_peers};
use crate::measure::Outcome;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

/// The client port of the first broker. Its controller port is higher by
/// [`CONTROLLER_PORT_OFFSET`].
const BASE_PORT: u16 = 32_191;
const CONTROLLER_PORT_OFFSET: u16 = 10;
/// The offset from a broker's client port to its replication port.
const REPLICA_PORT_OFFSET: u16 = 20;

const NODES: u16 = 3;

/// The JVM heap limit. It is small because three JVMs share the machine with the other systems.
const HEAP_FLAG: &str = "-Xmx700m";

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// Returns a `java` command that runs `class` from Kafka's jars.
pub(crate) fn java_command(peers: &Path, heap: &str, class: &str) -> Outcome<Command> {
    let jars = installed_path(peers, "kafka")?;
    let mut command = Command::new("java");
    let logging = jars.join("log4j2.yaml");
    // The default collector has threads that compete with the broker for few CPUs.
    command.args(["-XX:+UseParallelGC", &heap.replace("-Xmx", "-Xms")]);
    command.arg(heap).arg("-cp").arg(jars.join("*"));
    command.arg(format!("-Dlog4j2.configurationFile={}", logging.display()));
    command.arg(class);
    Ok(command)
}

/// The topic that flushes every message.
pub(crate) const FSYNC_TOPIC: &str = "flushed";
/// The topic with Kafka's defaults.
pub(crate) const NO_FSYNC_TOPIC: &str = "unflushed";

/// Starts the nodes and creates `topics`, which takes about 30 seconds. Each of `settings` is an
/// additional line of the brokers' configuration.
pub(crate) fn start(
    peers: &Path,
    site: &Site,
    topics: &[&str],
    settings: &[String],
) -> Outcome<Rc<Processes>> {
    require_peers()?;
    let mut processes = Processes::new(&site.base_dir)?;
    let ports = BASE_PORT..BASE_PORT + NODES;
    let controllers = ports.clone().map(|port| port + CONTROLLER_PORT_OFFSET);
    for (id, port) in (1..).zip(ports.clone()) {
        let replica = port + REPLICA_PORT_OFFSET;
        let advertised = site.peer_address(replica)?;
        let text = format!(
            "process.roles=broker,controller\n\
             listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{},\
             REPLICA://127.0.0.1:{replica}\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{port},REPLICA://{advertised}\n\
             inter.broker.listener.name=REPLICA\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,\
             REPLICA:PLAINTEXT\n\
             min.insync.replicas=2\noffsets.topic.replication.factor=1\n{}\n",
            port + CONTROLLER_PORT_OFFSET,
            settings.join("\n"),
        );
        let parent = site.node_dir(id - 1, processes.directory());
        let config = write_config(parent, id, controllers.clone(), &text)?;
        let mut format = java_command(peers, HEAP_FLAG, "kafka.tools.StorageTool")?;
        format.args(["format", "-t", CLUSTER_ID, "-c"]).arg(&config);
        capture_stdout(&mut format).map_err(|error| format!("Kafka's storage tool: {error}"))?;
        let mut node = java_command(peers, HEAP_FLAG, "kafka.Kafka")?;
        node.arg(&config);
        processes.start(node)?;
    }
    processes.servers = ports.map(|port| format!("127.0.0.1:{port}")).collect();
    for &topic in topics {
        let flush_messages = (topic == FSYNC_TOPIC).then_some("1");
        librdkafka::create_topic(&processes.servers, topic, flush_messages)?;
    }
    Ok(Rc::new(processes))
}

/// Creates the data directory of node `id` under `parent`, and returns its configuration file.
pub(crate) fn write_config(
    parent: &Path,
    id: usize,
    controller_ports: impl Iterator<Item = u16>,
    settings: &str,
) -> Outcome<PathBuf> {
    let voter = |(id, port)| format!("{id}@127.0.0.1:{port}");
    let voters = Vec::from_iter((1..).zip(controller_ports).map(voter)).join(",");
    let data = parent.join(format!("node-{id}"));
    fs::create_dir(&data)?;
    let config = data.with_extension("properties");
    let text = format!(
        "node.id={id}\ncontroller.quorum.voters={voters}\ncontroller.listener.names=CONTROLLER\n\
         log.dirs={}\n{settings}",
        data.display()
    );
    fs::write(&config, text)?;
    Ok(config)
}
