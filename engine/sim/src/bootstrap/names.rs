//! A scenario in which an operator copies a quorum's configuration and changes the quorum name, but
//! forgets to change one voter's address.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{NodeConfig, empty_disk, endpoint, node_index_to_id};
use quorate_raft::hash_quorum_name;

/// The offset between the ports of the original quorum and the ports of its copy.
const SECOND_QUORUM_PORT_OFFSET: i32 = 10;

/// Runs the scenario. The original quorum must commit, and no vote or record may pass between the
/// two quorums.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = BootstrapSim::new(scenario.clone(), rng, trace);
    let forgotten = node_index_to_id(rng.index(3));
    let copy_name = rng.pick(&[Some("staging"), None]);
    for id in 1..=3 {
        let node_config = NodeConfig {
            quorum_name_hash: Some(hash_quorum_name("production")),
            ..NodeConfig::new(scenario, id, 0)
        };
        let host = site.add_host(0, node_config, empty_disk());
        site.start_host_after_random_delay(host, S);
    }
    if rng.chance(500) {
        site.await_commit(&[0, 1, 2])?;
    }
    let address = |id| {
        endpoint(
            id + if id == forgotten {
                0
            } else {
                SECOND_QUORUM_PORT_OFFSET
            },
        )
    };
    for id in (1..=3).filter(|id| *id != forgotten) {
        let node_config = NodeConfig {
            quorum_name_hash: copy_name.map(hash_quorum_name),
            endpoint: address(id),
            addresses: (1..=3).map(address).collect(),
            ..NodeConfig::new(scenario, id, 1)
        };
        let host = site.add_host(1, node_config, empty_disk());
        site.start_host_after_random_delay(host, S);
    }
    site.crashes_per_mille = rng.pick(&[0, 2, 10]);
    site.run_for(3 * scenario.fetch_timeout_ms() * MS + S)?;
    site.stop_faults();
    site.await_commit(&[0, 1, 2])
}
