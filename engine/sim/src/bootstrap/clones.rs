//! A scenario in which clones of the voters' disks run at new addresses, beside their originals.
//!
//! The clones start behind a partition, so their question to the old address goes unanswered and
//! only the protocol can find them. After the partition has healed, the originals restart or are
//! cut off in turn, while the clones restart too. Then the clones are deleted.
//!
//! In the second half a voter really moves, and its old machine comes back later. This time the
//! directory at the new address must stay.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, empty_disk, endpoint, node_index_to_id};
use quorate_raft::{Raft, Role};

const ORIGINAL_HOSTS: [usize; 3] = [0, 1, 2];

/// Runs the scenario. No committed record may be lost, and no accepted process may be stopped.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = BootstrapSim::new(scenario.clone(), rng, trace);
    run_clones_with_live_originals(&mut site)?;
    move_disk_and_restart_old_host(&mut site)
}

fn run_clones_with_live_originals(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    for host in ORIGINAL_HOSTS {
        let node_config = NodeConfig::new(&site.scenario, node_index_to_id(host), 0);
        site.add_host(0, node_config, empty_disk());
        site.start_host_after_random_delay(host, S);
    }
    run_until_identities_stored(site, &ORIGINAL_HOSTS)?;
    let spared = site.rng.index(6);
    let cloned = ORIGINAL_HOSTS.into_iter().filter(|host| *host != spared);
    let clones = Vec::from_iter(cloned.map(|host| add_clone(site, host)));
    for clone in &clones {
        site.hosts[*clone].is_isolated = true;
        site.start_host_after_random_delay(*clone, S);
    }
    let partition = site.rng.below(2 * fetch_timeout(site));
    site.run_for(partition)?;
    for clone in &clones {
        site.hosts[*clone].is_isolated = false;
    }
    wait_until_clones_marked(site, &clones)?;

    let mut order = ORIGINAL_HOSTS;
    order.sort_by_key(|host| site.raft(*host).map(Raft::role) == Some(Role::Leader));
    for host in order {
        if site.rng.chance(300) {
            site.hosts[host].is_isolated = true;
        } else {
            site.power_off_host(host);
        }
        for clone in &clones {
            if site.hosts[*clone].node.id == node_index_to_id(host) {
                site.crash(*clone);
            }
        }
        let absence = site.rng.below(6 * fetch_timeout(site));
        site.run_for(absence)?;
        site.hosts[host].is_isolated = false;
        site.start_host_after_random_delay(host, 100 * MS);
        site.run_for(fetch_timeout(site))?;
    }
    clones.iter().for_each(|clone| site.power_off_host(*clone));
    ORIGINAL_HOSTS.into_iter().for_each(|host| site.crash(host));
    run_until_identities_stored(site, &ORIGINAL_HOSTS)
}

fn move_disk_and_restart_old_host(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    let old = site.rng.index(ORIGINAL_HOSTS.len());
    site.power_off_host(old);
    let mut voters = ORIGINAL_HOSTS;
    voters[old] = add_clone(site, old);
    site.start_host_after_random_delay(voters[old], S);
    run_until_identities_stored(site, &voters)?;
    site.start_host_after_random_delay(old, S);
    wait_until_clones_marked(site, &[old])?;
    site.crash(voters[old]);
    site.crash(old);
    site.await_commit(&voters)
}

fn fetch_timeout(site: &BootstrapSim<'_>) -> Nanos {
    site.scenario.fetch_timeout_ms() * MS
}

/// Adds a stopped host with a snapshot of the disk of `original`, and a new address.
fn add_clone(site: &mut BootstrapSim<'_>, original: usize) -> usize {
    let node = &site.hosts[original].node;
    let node_config = NodeConfig {
        endpoint: endpoint(node_index_to_id(site.hosts.len())),
        ..node.node_config.clone()
    };
    let disk = node.disk.durable_only();
    site.add_host(0, node_config, disk)
}

/// Runs until `voters` commit, and have had the time to store each other's processes.
fn run_until_identities_stored(
    site: &mut BootstrapSim<'_>,
    voters: &[usize],
) -> Result<(), Violation> {
    site.await_commit(voters)?;
    site.run_for(fetch_timeout(site))?;
    site.await_commit(voters)
}

fn wait_until_clones_marked(
    site: &mut BootstrapSim<'_>,
    clones: &[usize],
) -> Result<(), Violation> {
    let limit = 20 * fetch_timeout(site) + 15 * S;
    let are_marked =
        |site: &BootstrapSim<'_>| Ok(clones.iter().all(|host| site.hosts[*host].is_clone));
    if site.run_until(limit, are_marked)? {
        return Ok(());
    }
    Err(Violation::Stuck {
        waited_ms: limit / MS,
        what: format!("the hosts {clones:?} do not all find out that they are clones"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::three_voter_scenario;

    #[test]
    fn committed_records_are_lost_if_detected_clones_keep_running() {
        let loses_records = |seed| {
            let rng = &mut Rng::new(seed);
            let trace = &mut Trace::new(false);
            let mut site =
                BootstrapSim::new(three_voter_scenario(&Scenario::of(seed), rng), rng, trace);
            site.ignores_clone_markers = true;
            let result = run_clones_with_live_originals(&mut site);
            matches!(result, Err(Violation::CommitsWithout { .. }))
        };
        assert!((0..300).any(loses_records));
    }
}
