//! Measures sustained throughput. This fills the disk, so each system's data is deleted after its
//! run.

use super::contestant::{Contestant, Systems};
use super::{Arguments, Cell, Loop, Row, report};
use crate::measure::{Outcome, Plan};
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
        "quorate" | "nats (sync always)" => &[SMALL, LARGE],
        "etcd" | "kafka (defaults), librdkafka" | "kafka (flushed), librdkafka" => &[SMALL],
        "floor" | "kafka (defaults, not flushed)" | "kafka (flushed)" => &[LARGE],
        _ => &[],
    }
}

pub(super) fn measure(
    arguments: &Arguments,
    mut systems: Systems,
    seconds: f64,
    rows: &mut Vec<Row>,
) -> Outcome<()> {
    let dir = arguments.dir.clone();
    systems.contestants.push(Contestant {
        name: "floor",
        processes: Vec::new(),
        run: Box::new(move |plan| bandwidth::run(&dir, &Site::default(), plan)),
        is_brief: true,
    });
    systems.others.insert(1, ("floor", Box::new(())));
    while let Some((system, nodes)) = systems.others.pop() {
        for (clients, record_size) in [SMALL, LARGE] {
            let takes_part = |one: &&Contestant| {
                one.name.starts_with(system) && loads_of(one.name).contains(&(clients, record_size))
            };
            for one in systems.contestants.iter().filter(takes_part) {
                let plan = Plan {
                    record_size,
                    warm_up: Duration::from_secs(2),
                    ..Plan::closed(clients, seconds)
                };
                let mut cell = Cell::new();
                match cell.add_block(arguments, one, &plan) {
                    Ok(()) => {
                        let row = Row {
                            kind: "sustained",
                            ..cell.row(one.name, Loop::Closed(clients), record_size)
                        };
                        report(rows, vec![row], arguments.json);
                    }
                    Err(error) => {
                        eprintln!("not measured with records of {record_size} bytes: {error}")
                    }
                }
            }
        }
        drop(nodes);
        syncfs(File::open(&arguments.dir)?)?;
    }
    Ok(())
}
