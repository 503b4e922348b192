//! Measures sustained throughput. This fills the disk, so each system's data is deleted after its
//! run.

use super::systems::{
    KAFKA_FLUSHED, KAFKA_UNFLUSHED, NATS, QUORATE, RDKAFKA_FLUSHED, RDKAFKA_UNFLUSHED,
};
use super::{Arguments, Row, print_and_keep};
use crate::measure::sweep::Subject;
use crate::measure::{Outcome, Plan, names};
use crate::systems::floor::bandwidth;
use crate::systems::site::Site;
use rustix::fs::syncfs;
use std::fs::File;
use std::time::Duration;

/// The small-record load, as (commits in flight, record size in bytes).
const SMALL_RECORDS: (usize, usize) = (1024, 256);
const LARGE_RECORDS: (usize, usize) = (8, 1_000_000);

/// Returns the loads that suit the named system. Kafka needs librdkafka to batch small records, and
/// large records would exceed etcd's quota.
fn suitable_loads(name: &str) -> &'static [(usize, usize)] {
    match name {
        QUORATE | NATS => &[SMALL_RECORDS, LARGE_RECORDS],
        names::ETCD | RDKAFKA_UNFLUSHED | RDKAFKA_FLUSHED => &[SMALL_RECORDS],
        "floor" | KAFKA_UNFLUSHED | KAFKA_FLUSHED => &[LARGE_RECORDS],
        _ => &[],
    }
}

pub(super) fn measure(
    arguments: &Arguments,
    mut subjects: Vec<Subject<'static>>,
    seconds: f64,
    rows: &mut Vec<Row>,
) -> Outcome<()> {
    let site = Site::shared_disk(&arguments.common.dir);
    let mut floor = Subject::new("floor", move |plan| bandwidth::run(&site, plan));
    floor.disks.push(arguments.common.dir.clone());
    subjects.insert(1, floor);
    subjects.retain(|subject| !suitable_loads(subject.system).is_empty());
    while let Some(nodes) = subjects.last().map(|last| last.cpu_meter.node_pids.clone()) {
        let system =
            Vec::from_iter(subjects.extract_if(.., |subject| subject.cpu_meter.node_pids == nodes));
        for load @ (clients, record_size) in [SMALL_RECORDS, LARGE_RECORDS] {
            let plan = Plan {
                record_size,
                warm_up: Duration::from_secs(2),
                ..Plan::closed_loop(clients, seconds)
            };
            let takes_part =
                |subject: &&Subject<'_>| suitable_loads(subject.system).contains(&load);
            for subject in system.iter().filter(takes_part) {
                match super::measure(1, [subject], &plan) {
                    Ok(mut cell) => {
                        cell[0].kind = "sustained".to_owned();
                        print_and_keep(rows, cell, arguments.common.json);
                    }
                    Err(error) => {
                        eprintln!("not measured with records of {record_size} bytes: {error}")
                    }
                }
            }
        }
        drop(system);
        syncfs(File::open(&arguments.common.dir)?)?;
    }
    Ok(())
}
