//! Starts three nodes of Aeron Cluster and their client. `bench/peers/aeron` has the settings.

use super::java::{self, LoadGenerator};
use super::processes::Processes;
use super::scratch::ScratchDir;
use super::site::Site;
use super::{Cluster, StartedSystem};
use crate::measure::Outcome;
use crate::measure::names::{AERON, AERON_PACKED};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const JVM_FLAGS: [&str; 4] = [
    "-Dagrona.disable.bounds.checks=true",
    "--add-opens=java.base/jdk.internal.misc=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-opens=java.base/java.util.zip=ALL-UNNAMED",
];
/// The time after the last record until the nodes stop spinning. See `Scheduler.java`.
const SPIN_TIME: Duration = Duration::from_millis(200);

/// A way to run the agents of a node. `Scheduler.java` has the same list, in the same order.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Threading {
    /// One thread, which yields when it is idle
    One,
    /// One yielding thread for the archive, and one for the other agents
    Two,
    /// One thread, which sleeps briefly when it is idle
    OneSleeping,
    /// Two threads, which sleep briefly when they are idle
    TwoSleeping,
}

impl Threading {
    fn variant(self) -> &'static str {
        match self {
            Self::One => "(one thread)",
            Self::Two => "(two threads)",
            Self::OneSleeping => "(one sleeping thread)",
            Self::TwoSleeping => "(two sleeping threads)",
        }
    }
}

/// Starts the cluster. `with_packing` adds subjects whose client packs records into messages.
pub(crate) fn start(
    peers: &Path,
    site: &Site,
    threadings: &[Threading],
    with_packing: bool,
) -> Outcome<StartedSystem> {
    let shared_memory = ScratchDir::new(Path::new("/dev/shm"))?;
    let mut nodes = Processes::new(&site.base_dir)?;
    let base_port = nodes.cluster.base_port().to_string();
    for index in 0..3 {
        let name = format!("aeron-{index}");
        let mut node = java::command(peers, "aeron", &JVM_FLAGS, "AeronNode")?;
        node.arg(&base_port).arg(shared_memory.path().join(&name));
        node.arg(index.to_string())
            .arg(site.node_dir(index, nodes.directory()).join(&name));
        nodes.start(node)?;
    }
    // Two nodes would commit without the third, and do less work than the other systems.
    let has_joined = |id| {
        std::fs::read_to_string(nodes.cluster.messages(id))
            .is_ok_and(|log| log.contains("has joined"))
    };
    if java::wait_for_start(&nodes, || (0..3).all(has_joined).then_some(())).is_none() {
        return nodes
            .cluster
            .fail("Aeron's nodes have not formed a cluster");
    }
    let mut client = java::command(peers, "aeron", &JVM_FLAGS, "AeronClient")?;
    client
        .arg(&base_port)
        .arg(shared_memory.path().join("client"));
    let client = Rc::new((LoadGenerator::start(client, &site.base_dir)?, shared_memory));
    let process = client.0.pid();
    let nodes = Rc::new(nodes);
    let mut subjects = Vec::new();
    for name in std::iter::once(AERON).chain(with_packing.then_some(AERON_PACKED)) {
        for &threading in threadings {
            let client = Rc::clone(&client);
            let subject = nodes.subject(name, move |_, plan| {
                let latencies = client
                    .0
                    .run(plan, threading as usize, name == AERON_PACKED)?;
                std::thread::sleep(SPIN_TIME);
                Ok(latencies)
            });
            let subject = subject.with_variant(threading.variant(), |_| true);
            subjects.push(subject.with_client_process(process));
        }
    }
    Ok((nodes, subjects))
}
