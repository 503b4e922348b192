//! The other systems with their nodes apart, for `volumes`.

use super::{etcd, grpc, kafka, librdkafka, nats};
use crate::commit::{Plan, leader, load};
use crate::entrant::{Entrant, Load};
use crate::site::Site;
use std::error::Error;
use std::path::Path;

pub(crate) use librdkafka::batched;

const TOPIC: &str = "log";

/// Java compiles the code that it runs often. For each of two loads.
const JAVA_WARM_UP_S: f64 = 20.0;

type Started = Result<Entrant, Box<dyn Error>>;

pub(crate) fn etcd(peers: &Path, parent: &Path, site: &Site) -> Started {
    let (processes, endpoints) = etcd::start(peers, parent, site)?;
    grpc::wait_for_leader(&endpoints)?;
    Ok(Entrant {
        run: Box::new(move |load, seconds| match load {
            Load::Batched => Ok(None),
            _ => grpc::run(&endpoints, &load.plan(seconds)).map(Some),
        }),
        _nodes: Box::new(processes),
    })
}

pub(crate) fn nats(peers: &Path, parent: &Path, site: &Site) -> Started {
    Ok(Entrant {
        run: Box::new(|load, seconds| match load {
            Load::Batched => Ok(None),
            _ => nats::run(&load.plan(seconds)).map(Some),
        }),
        _nodes: Box::new(nats::start(peers, parent, site, &nats::LOG)?),
    })
}

/// `flush_messages` is the topic's `flush.messages`, if not the default.
pub(crate) fn kafka(
    peers: &Path,
    parent: &Path,
    site: &Site,
    flush_messages: Option<&str>,
) -> Started {
    let (processes, servers) = kafka::start(peers, parent, site)?;
    librdkafka::create_topic(&servers, TOPIC, flush_messages)?;
    for clients in [16, 1] {
        let plan = Plan {
            clients,
            ..Plan::one_client(JAVA_WARM_UP_S)
        };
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
    Ok(Entrant {
        run: Box::new(run),
        _nodes: Box::new(processes),
    })
}
