//! A scenario in which host names lead to old addresses for a while.
//!
//! First, a new quorum without a name starts beside an existing one, and one name of either quorum
//! leads to a node of the other. Then a follower hangs, and a successor starts on a copy of its
//! disk under the same name. The old process wakes up while that name still leads to it.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{NodeConfig, empty_disk};
use quorate_raft::{Endpoint, NodeId, Raft, Role};

const EXISTING_HOSTS: [usize; 3] = [0, 1, 2];
const NEW_HOSTS: [usize; 3] = [3, 4, 5];

/// Runs the scenario. No vote may pass between the quorums, no node may join the other one, both
/// must commit, and the successor must not be stopped.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = BootstrapSim::new(scenario.clone(), rng, trace);
    site.may_send_records_to_other_quorum = true;
    start_quorum(&mut site, 0);
    site.await_commit(&EXISTING_HOSTS)?;
    site.run_for(2 * scenario.fetch_timeout_ms() * MS)?;
    start_beside_existing_quorum(&mut site)?;
    NEW_HOSTS
        .into_iter()
        .for_each(|host| site.power_off_host(host));
    wake_replaced_follower(&mut site)
}

fn address(quorum_index: usize, id: NodeId) -> Endpoint {
    Endpoint {
        host: format!("node-{id}.quorum-{quorum_index}").into(),
        port: u16::try_from(10 * quorum_index).expect("few quorums") + id.unsigned_abs() as u16,
    }
}

fn start_quorum(site: &mut BootstrapSim<'_>, quorum_index: usize) {
    for id in 1..=3 {
        let node_config = NodeConfig {
            endpoint: address(quorum_index, id),
            addresses: (1..=3).map(|id| address(quorum_index, id)).collect(),
            ..NodeConfig::new(&site.scenario, id, quorum_index as u8)
        };
        let host = site.add_host(quorum_index, node_config, empty_disk());
        site.start_host_after_random_delay(host, S);
    }
}

fn start_beside_existing_quorum(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    start_quorum(site, 1);
    let place = site.rng.index(3);
    let mut pair = [EXISTING_HOSTS[place], NEW_HOSTS[place]];
    pair.rotate_left(site.rng.index(2));
    let [named, reached] = pair;
    let port = site.hosts[named].node.address.port;
    site.stale_names.insert(port, reached);
    let lag = site.rng.below(10 * S);
    site.run_for(lag)?;
    site.stale_names.clear();
    site.await_commit(&NEW_HOSTS)?;
    site.await_commit(&EXISTING_HOSTS)?;
    let history = |host| site.raft(host).map(Raft::history_id);
    let is_drawn_in = |host: &usize| history(*host) == history(EXISTING_HOSTS[place]);
    NEW_HOSTS
        .into_iter()
        .find(is_drawn_in)
        .map_or(Ok(()), |host| {
            Err(Violation::QuorumsMixed {
                node: site.hosts[EXISTING_HOSTS[place]].node.id,
                other: site.hosts[host].node.id,
            })
        })
}

fn wake_replaced_follower(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let is_follower = |host: &usize| site.raft(*host).map(Raft::role) != Some(Role::Leader);
    let old = EXISTING_HOSTS.into_iter().find(is_follower);
    let old = old.expect("at most one voter leads");
    site.hosts[old].is_isolated = true;
    let node = &site.hosts[old].node;
    site.stale_names.insert(node.address.port, old);
    let mut voters = EXISTING_HOSTS;
    voters[old] = site.add_host(0, node.node_config.clone(), node.disk.durable_only());
    site.start_host_after_random_delay(voters[old], S);
    // The successor reaches the others, although they cannot call it.
    let fetch_timeout = site.scenario.fetch_timeout_ms() * MS;
    site.await_commit(&voters)?;
    site.run_for(fetch_timeout)?;
    site.await_commit(&voters)?;
    site.hosts[old].is_isolated = false;
    let awake = site.rng.below(5 * fetch_timeout);
    site.run_for(awake)?;
    site.power_off_host(old);
    site.stale_names.clear();
    site.await_commit(&voters)
}
