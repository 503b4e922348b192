//! The systems and clients that `compare` measures.

use super::{Arguments, Rival};
use crate::clients::{FIVE_BATCHES, TOPIC, grpc, leader, librdkafka, load, nats, require_peers};
use crate::measure::sweep::Subject;
use crate::measure::{Outcome, Plan, names};
use crate::systems::kafka::{self, FSYNC_TOPIC, NO_FSYNC_TOPIC};
use crate::systems::quorate::Quorum;
use crate::systems::site::Site;
use crate::systems::{self, Cluster, etcd};
use std::rc::Rc;

pub(super) const QUORATE: &str = "quorate";
pub(super) const NATS: &str = "nats (sync always)";
pub(super) const KAFKA_UNFLUSHED: &str = "kafka (defaults, not flushed)";
pub(super) const KAFKA_FLUSHED: &str = "kafka (flushed)";
pub(super) const RDKAFKA_UNFLUSHED: &str = "kafka (defaults), librdkafka";
pub(super) const RDKAFKA_FLUSHED: &str = "kafka (flushed), librdkafka";

/// Returns whether `subject` also runs the open loops, and every record size.
pub(super) fn runs_all_loads(subject: &Subject<'_>) -> bool {
    matches!(
        subject.system,
        QUORATE | names::ETCD | KAFKA_UNFLUSHED | KAFKA_FLUSHED
    )
}

/// Starts and warms up the chosen systems. Quorate comes first.
pub(super) fn start(arguments: &Arguments) -> Outcome<Vec<Subject<'static>>> {
    let peers = &arguments.peers_dir;
    let site = &Site::shared_disk(&arguments.common.dir);
    let start_quorum = |is_unpinned| {
        let mut setup = arguments.common.setup();
        setup.is_unpinned = is_unpinned;
        Quorum::start_and_settle(setup).map(Rc::new)
    };
    let requests = |topic| {
        move |servers: &[String], plan: &Plan| load::run(&leader::find(servers, topic)?, plan)
    };
    let batches = |topic| {
        move |servers: &[String], plan: &Plan| librdkafka::run(servers, topic, FIVE_BATCHES, plan)
    };
    let quorum = start_quorum(arguments.unpinned)?;
    let mut subjects = vec![quorum.subject(QUORATE, requests(TOPIC))];
    if !arguments.unpinned {
        subjects.push(start_quorum(true)?.subject("quorate, not pinned", requests(TOPIC)));
    }
    for peer in &arguments.peers {
        match peer {
            Rival::Echo => subjects.push(systems::echo::start()?),
            Rival::Etcd => {
                let nodes = Rc::new(etcd::start(names::ETCD, peers, site)?);
                subjects.push(nodes.subject(names::ETCD, grpc::run));
            }
            Rival::Nats => {
                let nodes = systems::nats::start(peers, site, &nats::LOG_STREAM)?;
                subjects.push(nodes.subject(NATS, |_, plan| nats::run(plan)));
            }
            Rival::Kafka => {
                let nodes = kafka::start(peers, site, &[NO_FSYNC_TOPIC, FSYNC_TOPIC], &[])?;
                subjects.extend([
                    nodes.subject(KAFKA_UNFLUSHED, requests(NO_FSYNC_TOPIC)),
                    nodes.subject(KAFKA_FLUSHED, requests(FSYNC_TOPIC)),
                    quorum.subject("quorate, librdkafka", batches(TOPIC)),
                    nodes.subject(RDKAFKA_UNFLUSHED, batches(NO_FSYNC_TOPIC)),
                    nodes.subject(RDKAFKA_FLUSHED, batches(FSYNC_TOPIC)),
                ]);
            }
            // These servers generate their own load, so they are measured separately.
            Rival::KafkaRaft => require_peers()?,
        }
    }
    for subject in &mut subjects {
        subject.disks = site.disks();
        // Kafka's commits take ten times as long until the JIT compiler has run.
        let is_java = subject.system.starts_with("kafka");
        let seconds = if is_java { 10.0 } else { 1.0 };
        // A single client exercises different code paths than concurrent clients do.
        for clients in [16, 1] {
            subject.measure(&Plan::closed_loop(clients, seconds).without_warm_up())?;
        }
    }
    Ok(subjects)
}
