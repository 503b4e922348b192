//! The configurations that the `floor` benchmark tries: I/O engine, wait strategy and CPU
//! placement.

use crate::measure::names::cli_name;
use clap::ValueEnum;
use std::fmt;

/// The I/O mechanism with which a member receives, writes and flushes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Engine {
    /// One thread of plain system calls.
    Blocking,
    /// One io_uring, with one synchronous write in flight.
    Ring,
    /// One io_uring, with two synchronous writes in flight.
    Overlap,
}

/// The CPU to which each role is pinned. `None` leaves the placement to the scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CpuPlacement {
    pub(crate) client: Option<usize>,
    pub(crate) leader: Option<usize>,
    pub(crate) followers: Option<usize>,
}

/// One combination of I/O engine, wait strategy and CPU placement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FloorConfig {
    pub(crate) engine: Engine,
    /// Whether the client and the io_uring members busy-poll while waiting.
    pub(crate) should_spin: bool,
    pub(crate) placement: CpuPlacement,
}

impl fmt::Display for FloorConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpu = |cpu: Option<usize>| cpu.map_or_else(|| "any".to_owned(), |cpu| cpu.to_string());
        let CpuPlacement {
            client,
            leader,
            followers,
        } = self.placement;
        let wait = if self.should_spin { "spin" } else { "sleep" };
        write!(f, "{}, {wait}, cpu of ", cli_name(&self.engine))?;
        write!(f, "client {}, leader {}, ", cpu(client), cpu(leader))?;
        write!(f, "followers {}", cpu(followers))
    }
}

/// Returns all configurations to try on a machine with `cpus` CPUs.
pub(crate) fn all_configs(cpus: usize) -> Vec<FloorConfig> {
    let mut ways = Vec::new();
    for placement in placements(cpus) {
        for engine in [Engine::Blocking, Engine::Ring] {
            for should_spin in [false, true] {
                ways.push(FloorConfig {
                    engine,
                    should_spin,
                    placement,
                });
            }
        }
    }
    ways
}

/// Returns the CPU placements to try: unpinned, all on one CPU, and every split over two CPUs. Each
/// split is also mirrored, because it is unknown which CPU handles the disk's interrupts.
fn placements(cpus: usize) -> Vec<CpuPlacement> {
    let place = |client, leader, followers| CpuPlacement {
        client,
        leader,
        followers,
    };
    let mut placements = vec![place(None, None, None), place(Some(0), Some(0), Some(0))];
    if cpus >= 2 {
        for (here, there) in [(Some(0), Some(1)), (Some(1), Some(0))] {
            placements.push(place(here, here, there));
            placements.push(place(here, there, there));
            placements.push(place(here, there, here));
        }
    }
    placements
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configurations_are_distinct_and_use_only_available_cpus() {
        let two = all_configs(2);
        assert_eq!(two.len(), 32);
        assert!((0..two.len()).all(|index| !two[..index].contains(&two[index])));
        let one = all_configs(1);
        assert_eq!(one.len(), 8);
        assert!(one.iter().all(|way| way.placement.leader.unwrap_or(0) == 0));
    }
}
