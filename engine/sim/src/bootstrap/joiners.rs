//! A scenario in which a voter loses its disk and restarts as a joining node. The only other voter
//! with the newest records is down, and the third voter lacks them.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{NodeConfig, empty_disk, node_index_to_id};

/// Runs the scenario. No committed record may be lost, and the quorum must eventually commit again.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = BootstrapSim::new(scenario.clone(), rng, trace);
    for id in 1..=3 {
        site.add_host(0, NodeConfig::new(scenario, id, 0), empty_disk());
    }
    let kept = rng.index(3);
    let emptied = (kept + 1) % 3;
    let behind = (kept + 2) % 3;
    // Also cover the case in which the lagging voter never had contact with the wiped voter.
    let comes_late = scenario.first_command != FirstCommand::Start && rng.chance(700);
    for host in (0..3).filter(|host| *host != emptied || !comes_late) {
        site.start_host_after_random_delay(host, S);
    }
    site.await_commit(&[kept, behind])?;
    site.await_commit(&[kept, behind])?;
    site.power_off_host(behind);
    site.start_host_after_random_delay(emptied, S);
    for _ in 0..3 {
        site.await_commit(&[kept, emptied])?;
    }
    site.power_off_host(emptied);
    let node_config = NodeConfig {
        voters: Vec::new(),
        uses_dns_bootstrap_servers: true,
        ..NodeConfig::new(scenario, node_index_to_id(emptied), 1)
    };
    let joiner = site.add_host(0, node_config, empty_disk());
    site.start_host_after_random_delay(joiner, 100 * MS);
    site.run_for(rng.pick(&[0, 0, 50 * MS, 100 * MS]))?;
    site.power_off_host(kept);
    if rng.chance(500) {
        // Restart the joining node with the configuration of an initial voter.
        site.run_for(S)?;
        site.hosts[joiner].node.node_config =
            NodeConfig::new(scenario, node_index_to_id(emptied), 1);
        site.crash(joiner);
    }
    site.start_host_after_random_delay(behind, S);
    site.crashes_per_mille = rng.pick(&[0, 2]);
    site.run_for(5 * scenario.fetch_timeout_ms() * MS + S)?;
    site.stop_faults();
    site.start_host_after_random_delay(kept, S);
    site.await_commit(&[kept, behind])
}
