//! Starts etcd, NATS and Kafka with separate volumes and network delay, for the `volumes`
//! benchmark.

use crate::clients::{grpc, leader, librdkafka, load, nats};
use crate::measure::{Outcome, Plan};
use crate::systems::deployment::{Deployment, Load};
use crate::systems::site::Site;
use crate::systems::{etcd, kafka};
use std::path::Path;

pub(crate) use librdkafka::batched;

const TOPIC: &str = "log";

/// The duration of each of the two warm-up loads that let the JVM compile Kafka's hot code, in
/// seconds.
const JAVA_WARM_UP_S: f64 = 20.0;

type Started = Outcome<Deployment>;

pub(crate) fn etcd(peers: &Path, parent: &Path, site: &Site) -> Started {
    let (processes, endpoints) = etcd::start(peers, parent, site)?;
    grpc::wait_for_leader(&endpoints)?;
    Ok(Deployment {
        run: Box::new(move |load, seconds| match load {
            Load::Batched => Ok(None),
            _ => grpc::run(&endpoints, &load.plan(seconds)).map(Some),
        }),
        _nodes: Box::new(processes),
    })
}

pub(crate) fn nats(peers: &Path, parent: &Path, site: &Site) -> Started {
    Ok(Deployment {
        run: Box::new(|load, seconds| match load {
            Load::Batched => Ok(None),
            _ => nats::run(&load.plan(seconds)).map(Some),
        }),
        _nodes: Box::new(crate::systems::nats::start(
            peers,
            parent,
            site,
            &nats::LOG,
        )?),
    })
}

/// Starts and warms up a Kafka cluster. `flush_messages` overrides the topic's `flush.messages`
/// setting.
pub(crate) fn kafka(
    peers: &Path,
    parent: &Path,
    site: &Site,
    flush_messages: Option<&str>,
) -> Started {
    let (processes, servers) = kafka::start(peers, parent, site)?;
    librdkafka::create_topic(&servers, TOPIC, flush_messages)?;
    for clients in [16, 1] {
        let plan = Plan::closed(clients, JAVA_WARM_UP_S);
        librdkafka::run(&servers, TOPIC, &plan)?;
    }
    let run = move |load: Load, seconds| {
        let plan = load.plan(seconds);
        Ok(Some(match load {
            Load::Lone => load::run(&leader::find(&servers, TOPIC)?, &plan)?,
            Load::Small | Load::Large => librdkafka::run(&servers, TOPIC, &plan)?,
            Load::Batched => batched(&servers, TOPIC, &plan)?,
        }))
    };
    Ok(Deployment {
        run: Box::new(run),
        _nodes: Box::new(processes),
    })
}
