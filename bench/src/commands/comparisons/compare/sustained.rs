//! Measures sustained throughput. This fills the disk, so each system's data is deleted after its
//! run.

use super::systems::{
    BATCHED_FLUSHED, BATCHED_UNFLUSHED, KAFKA_FLUSHED, KAFKA_UNFLUSHED, NATS, QUORATE,
};
use super::{Arguments, Row, report};
use crate::measure::sweep::Subject;
use crate::measure::{Outcome, Plan, names};
use crate::systems::floor::bandwidth;
use crate::systems::site::Site;
use rustix::fs::syncfs;
use std::fs::File;
use std::time::Duration;

/// The small-record load, as (commits in flight, record size in bytes).
const SMALL: (usize, usize) = (1024, 256);
const LARGE: (usize, usize) = (8, 1_000_000);

/// Returns the loads that suit the named system. Kafka needs librdkafka to batch small records, and
/// large records would exceed etcd's quota.
fn loads_of(name: &str) -> &'static [(usize, usize)] {
    match name {
        QUORATE | NATS => &[SMALL, LARGE],
        names::ETCD | BATCHED_UNFLUSHED | BATCHED_FLUSHED => &[SMALL],
        "floor" | KAFKA_UNFLUSHED | KAFKA_FLUSHED => &[LARGE],
        _ => &[],
    }
}

pub(super) fn measure(
    arguments: &Arguments,
    mut subjects: Vec<Subject<'static>>,
    seconds: f64,
    rows: &mut Vec<Row>,
) -> Outcome<()> {
    let site = Site::shared(&arguments.common.dir);
    let mut floor = Subject::new("floor", move |plan| bandwidth::run(&site, plan));
    floor.disks.push(arguments.common.dir.clone());
    subjects.insert(1, floor);
    subjects.retain(|subject| !loads_of(subject.system).is_empty());
    while let Some(nodes) = subjects.last().map(|last| last.cpu.nodes.clone()) {
        let system = Vec::from_iter(subjects.extract_if(.., |subject| subject.cpu.nodes == nodes));
        for load @ (clients, record_size) in [SMALL, LARGE] {
            let plan = Plan {
                record_size,
                warm_up: Duration::from_secs(2),
                ..Plan::closed(clients, seconds)
            };
            let takes_part = |subject: &&Subject<'_>| loads_of(subject.system).contains(&load);
            for subject in system.iter().filter(takes_part) {
                match super::measure(1, [subject], &plan) {
                    Ok(mut cell) => {
                        cell[0].kind = "sustained".to_owned();
                        report(rows, cell, arguments.common.json);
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
