//! Launchers and clients for the systems that Quorate is compared with. Requires the `peers`
//! feature.
//!
//! `etcd`, `nats`, `kafka` and `kafka_raft` start the nodes. `grpc` and `librdkafka` are clients.
//! `etcd_keys` and `nats_keys` implement key-value operations.

mod etcd_api;
mod kafka_raft;
pub(crate) mod on_volumes;

use super::Arguments;
use super::contestant::{Contestant, Systems, ring_client};
use crate::clients::key_calls::System;
use crate::clients::{TOPIC, etcd_keys, grpc, librdkafka, nats, nats_keys};
use crate::measure::Outcome;
use crate::systems::site::Site;
use crate::systems::{etcd, kafka};
use std::path::Path;
use std::rc::Rc;

pub(crate) use etcd_api::etcd_api;
pub(super) use kafka_raft::kafka_raft;
pub(crate) use librdkafka::producer;

/// The Kafka topics to measure, as (topic, display name, `flush.messages` override). Both have
/// three replicas and require two in sync.
const KAFKA_TOPICS: [(&str, &str, Option<&str>); 2] = [
    ("unflushed", "kafka (defaults, not flushed)", None),
    ("flushed", "kafka (flushed)", Some("1")),
];

pub(super) fn add_etcd(systems: &mut Systems, arguments: &Arguments) -> Outcome<()> {
    let (processes, endpoints) =
        etcd::start(&arguments.peers_dir, &arguments.dir, &Site::default())?;
    grpc::wait_for_leader(&endpoints)?;
    systems.contestants.push(Contestant {
        name: "etcd",
        processes: processes.ids(),
        run: Box::new(move |plan| grpc::run(&endpoints, plan)),
        is_brief: false,
    });
    systems.others.push(("etcd", Box::new(processes)));
    Ok(())
}

pub(super) fn add_nats(systems: &mut Systems, arguments: &Arguments) -> Outcome<()> {
    let processes = crate::systems::nats::start(
        &arguments.peers_dir,
        &arguments.dir,
        &Site::default(),
        &nats::LOG,
    )?;
    systems.contestants.push(Contestant {
        name: "nats (sync always)",
        processes: processes.ids(),
        run: Box::new(nats::run),
        is_brief: true,
    });
    systems.others.push(("nats", Box::new(processes)));
    Ok(())
}

/// Starts Kafka and adds it to the comparison. Also adds runs that use librdkafka as the client,
/// for both Kafka and Quorate.
pub(super) fn add_kafka(systems: &mut Systems, arguments: &Arguments) -> Outcome<()> {
    let (processes, servers) =
        kafka::start(&arguments.peers_dir, &arguments.dir, &Site::default())?;
    for (topic, name, flush_messages) in KAFKA_TOPICS {
        librdkafka::create_topic(&servers, topic, flush_messages)?;
        systems.contestants.push(Contestant {
            name,
            processes: processes.ids(),
            run: ring_client(servers.clone(), topic),
            is_brief: false,
        });
    }
    let ours = systems.servers.clone();
    let voters = systems.contestants[0].processes.clone();
    for (name, servers, topic, processes) in [
        ("quorate, librdkafka", ours, TOPIC, voters),
        (
            "kafka (defaults), librdkafka",
            servers.clone(),
            "unflushed",
            processes.ids(),
        ),
        (
            "kafka (flushed), librdkafka",
            servers,
            "flushed",
            processes.ids(),
        ),
    ] {
        systems.contestants.push(Contestant {
            name,
            processes,
            run: Box::new(move |plan| librdkafka::run(&servers, topic, plan)),
            is_brief: true,
        });
    }
    systems.others.push(("kafka", Box::new(processes)));
    Ok(())
}

/// Starts etcd and NATS for the key-value benchmark. The NATS client supports only conditional
/// puts.
pub(crate) fn key_stores(peers: &Path, parent: &Path) -> Outcome<[System; 2]> {
    let (etcd, endpoints) = etcd::start(peers, parent, &Site::default())?;
    let nats = crate::systems::nats::start(peers, parent, &Site::default(), &nats_keys::BUCKET)?;
    grpc::wait_for_leader(&endpoints)?;
    Ok([
        System {
            processes: etcd.ids(),
            run: Box::new(move |call, plan| etcd_keys::run(&endpoints, call, plan)),
            _nodes: Rc::new(etcd),
        },
        System {
            processes: nats.ids(),
            run: Box::new(|_, plan| nats_keys::run(plan)),
            _nodes: Rc::new(nats),
        },
    ])
}
