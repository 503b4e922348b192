//! Other systems: their nodes, and clients for them. Only with the feature `peers`.
//!
//! `etcd`, `kafka` and `kafka_raft` start the nodes; `grpc` and
//! `librdkafka` are clients. `etcd_keys` and `nats_keys` make calls by key.

pub(crate) mod apart;
mod etcd;
mod etcd_api;
mod etcd_keys;
pub(crate) mod grpc;
mod kafka;
mod kafka_raft;
mod librdkafka;
mod nats;
mod nats_keys;

use super::Arguments;
use super::contestant::{Contestant, Field, by_ring};
use crate::key_calls::System;
use crate::quorum::TOPIC;
use crate::site::Site;
use std::error::Error;
use std::path::Path;
use std::rc::Rc;

pub(crate) use etcd_api::etcd_api;
pub(super) use kafka_raft::kafka_raft;
pub(crate) use librdkafka::producer;

/// Kafka's topics: name, contestant, and `flush.messages`, if not the default. Both have three
/// replicas, of which two must have a record.
const KAFKA_TOPICS: [(&str, &str, Option<&str>); 2] = [
    ("unflushed", "kafka (defaults, not flushed)", None),
    ("flushed", "kafka (flushed)", Some("1")),
];

pub(super) fn add_etcd(field: &mut Field, arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let (processes, endpoints) =
        etcd::start(&arguments.peers_dir, &arguments.dir, &Site::default())?;
    grpc::wait_for_leader(&endpoints)?;
    field.contestants.push(Contestant {
        name: "etcd",
        processes: processes.ids(),
        run: Box::new(move |plan| grpc::run(&endpoints, plan)),
        is_brief: false,
    });
    field.others.push(("etcd", Box::new(processes)));
    Ok(())
}

pub(super) fn add_nats(field: &mut Field, arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let processes = nats::start(
        &arguments.peers_dir,
        &arguments.dir,
        &Site::default(),
        &nats::LOG,
    )?;
    field.contestants.push(Contestant {
        name: "nats (sync always)",
        processes: processes.ids(),
        run: Box::new(nats::run),
        is_brief: true,
    });
    field.others.push(("nats", Box::new(processes)));
    Ok(())
}

/// Adds Kafka with the generator's own client, and librdkafka for both Kafka and us.
pub(super) fn add_kafka(field: &mut Field, arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let (processes, servers) =
        kafka::start(&arguments.peers_dir, &arguments.dir, &Site::default())?;
    for (topic, name, flush_messages) in KAFKA_TOPICS {
        librdkafka::create_topic(&servers, topic, flush_messages)?;
        field.contestants.push(Contestant {
            name,
            processes: processes.ids(),
            run: by_ring(servers.clone(), topic),
            is_brief: false,
        });
    }
    let ours = field.servers.clone();
    let voters = field.contestants[0].processes.clone();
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
        field.contestants.push(Contestant {
            name,
            processes,
            run: Box::new(move |plan| librdkafka::run(&servers, topic, plan)),
            is_brief: true,
        });
    }
    field.others.push(("kafka", Box::new(processes)));
    Ok(())
}

/// Starts etcd and NATS for calls by key. The client of NATS makes only conditional puts.
pub(crate) fn key_stores(peers: &Path, parent: &Path) -> Result<[System; 2], Box<dyn Error>> {
    let (etcd, endpoints) = etcd::start(peers, parent, &Site::default())?;
    let nats = nats::start(peers, parent, &Site::default(), &nats_keys::BUCKET)?;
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
