//! Checks from outside that a system acknowledges a record only after a majority has flushed it.
//!
//! Each node gets a modelled disk with a write cache. Two of the disks then take
//! [`SLOW_FLUSH_TIME`] for a cache flush, while their writes stay fast. Every majority includes one
//! of them, so no commit may be faster than that. This holds for any system call, also through
//! io_uring or a mapping.

use super::systems::{LaunchArguments, RunningSystems, System};
use crate::measure::{Outcome, Plan, output};
use crate::systems::scratch::scratch_dir;
use crate::systems::site::Site;
use quorate_testbed::{DiskModel, DiskSpeed, FileSystem, ModelDisk};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const SLOW_FLUSH_TIME: Duration = Duration::from_millis(40);
/// A cold JVM can be slower than [`SLOW_FLUSH_TIME`] without any flush.
const JAVA_WARM_UP_S: f64 = 15.0;
const DISK_MODEL: DiskModel = DiskModel {
    bytes: 2 << 30,
    file_system: FileSystem::Ext4,
    has_write_cache: true,
    speed: DiskSpeed::UNLIMITED,
};

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) system: String,
    /// The fastest commit while all disks flush at once.
    pub(crate) usual_ms: f64,
    /// The fastest commit while any two disks flush slowly.
    pub(crate) slowed_ms: f64,
    pub(crate) waits_for_majority: bool,
}

pub(super) fn run(systems: &[System], sources: &LaunchArguments, json: bool) -> Outcome<()> {
    ModelDisk::check_machine().map_err(|lack| format!("a modelled disk {lack}"))?;
    let mounts_dir = scratch_dir(&sources.common.dir)?;
    let mut rows = Vec::new();
    for system in systems {
        let disks = (0..3).map(|_| ModelDisk::new(mounts_dir.path(), DISK_MODEL));
        let disks = disks.collect::<Result<Vec<_>, _>>()?;
        let site = Site {
            volumes: disks.iter().map(ModelDisk::path).collect(),
            ..Site::shared_disk(&sources.common.dir)
        };
        let mut running = RunningSystems::default();
        running.start(*system, sources, &site, JAVA_WARM_UP_S)?;
        let plan = Plan::one_client(1.0).without_warm_up();
        for subject in running
            .subjects
            .iter()
            .filter(|subject| (subject.supports_plan)(&plan))
        {
            let fastest_ms = |slow: &[usize]| -> Outcome<f64> {
                for (index, disk) in disks.iter().enumerate() {
                    let flush = if slow.contains(&index) {
                        SLOW_FLUSH_TIME
                    } else {
                        Duration::ZERO
                    };
                    disk.set_speed(DiskSpeed {
                        flush,
                        ..DISK_MODEL.speed
                    });
                }
                Ok((subject.run)(&plan)?.quantile_us(0.0).round() / 1e3)
            };
            let usual_ms = fastest_ms(&[])?;
            let slowed_ms = fastest_ms(&[0, 1])?
                .min(fastest_ms(&[0, 2])?)
                .min(fastest_ms(&[1, 2])?);
            let system = subject.name();
            output::print_line(
                json,
                format!(
                    "{system}: the fastest commit takes {usual_ms} ms, and {slowed_ms} ms if two \
                 disks need {SLOW_FLUSH_TIME:?} for a flush"
                ),
            );
            let waits_for_majority = slowed_ms >= SLOW_FLUSH_TIME.as_secs_f64() * 1e3;
            rows.push(Row {
                system,
                usual_ms,
                slowed_ms,
                waits_for_majority,
            });
        }
    }
    output::print_json(json, &rows)
}
