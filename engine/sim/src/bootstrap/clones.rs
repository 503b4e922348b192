//! A scenario in which clones of the voters' disks run at new addresses, beside their originals.
//!
//! The clones start behind a partition, so their question to the old address goes unanswered and
//! only the protocol can find them. After the partition has healed, the originals restart or are
//! cut off in turn, while the clones restart too. Then the clones are deleted.
//!
//! In the second half a voter really moves, and its old machine comes back later. This time the
//! directory at the new address must stay.

use super::site::Site;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, empty_disk, endpoint, id_of};
use quorate_raft::{Raft, Role};

const ORIGINALS: [usize; 3] = [0, 1, 2];

/// Runs the scenario. No committed record may be lost, and no accepted process may be stopped.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = Site::new(scenario.clone(), rng, trace);
    clone_beside_originals(&mut site)?;
    move_and_start_old_machine(&mut site)
}

fn clone_beside_originals(site: &mut Site<'_>) -> Result<(), Violation> {
    for host in ORIGINALS {
        let node_config = NodeConfig::new(&site.scenario, id_of(host), 0);
        site.add(0, node_config, empty_disk());
        site.start_within(host, S);
    }
    settle(site, &ORIGINALS)?;
    let spared = site.rng.index(6);
    let cloned = ORIGINALS.into_iter().filter(|host| *host != spared);
    let clones = Vec::from_iter(cloned.map(|host| add_clone(site, host)));
    for clone in &clones {
        site.hosts[*clone].is_cut_off = true;
        site.start_within(*clone, S);
    }
    let partition = site.rng.below(2 * fetch_timeout(site));
    site.run_for(partition)?;
    for clone in &clones {
        site.hosts[*clone].is_cut_off = false;
    }
    await_markers(site, &clones)?;

    let mut order = ORIGINALS;
    order.sort_by_key(|host| site.raft(*host).map(Raft::role) == Some(Role::Leader));
    for host in order {
        if site.rng.chance(300) {
            site.hosts[host].is_cut_off = true;
        } else {
            site.switch_off(host);
        }
        for clone in &clones {
            if site.hosts[*clone].node.id == id_of(host) {
                site.crash(*clone);
            }
        }
        let absence = site.rng.below(6 * fetch_timeout(site));
        site.run_for(absence)?;
        site.hosts[host].is_cut_off = false;
        site.start_within(host, 100 * MS);
        site.run_for(fetch_timeout(site))?;
    }
    clones.iter().for_each(|clone| site.switch_off(*clone));
    ORIGINALS.into_iter().for_each(|host| site.crash(host));
    settle(site, &ORIGINALS)
}

fn move_and_start_old_machine(site: &mut Site<'_>) -> Result<(), Violation> {
    let old = site.rng.index(ORIGINALS.len());
    site.switch_off(old);
    let mut voters = ORIGINALS;
    voters[old] = add_clone(site, old);
    site.start_within(voters[old], S);
    settle(site, &voters)?;
    site.start_within(old, S);
    await_markers(site, &[old])?;
    site.crash(voters[old]);
    site.crash(old);
    site.await_commit(&voters)
}

fn fetch_timeout(site: &Site<'_>) -> Nanos {
    site.scenario.fetch_timeout_ms() * MS
}

/// Adds a stopped host with a snapshot of the disk of `original`, and a new address.
fn add_clone(site: &mut Site<'_>, original: usize) -> usize {
    let node = &site.hosts[original].node;
    let node_config = NodeConfig {
        endpoint: endpoint(id_of(site.hosts.len())),
        ..node.node_config.clone()
    };
    let disk = node.disk.durable_only();
    site.add(0, node_config, disk)
}

/// Runs until `voters` commit, and have had the time to store each other's processes.
fn settle(site: &mut Site<'_>, voters: &[usize]) -> Result<(), Violation> {
    site.await_commit(voters)?;
    site.run_for(fetch_timeout(site))?;
    site.await_commit(voters)
}

fn await_markers(site: &mut Site<'_>, clones: &[usize]) -> Result<(), Violation> {
    let limit = 20 * fetch_timeout(site) + 15 * S;
    let are_marked = |site: &Site<'_>| Ok(clones.iter().all(|host| site.hosts[*host].is_clone));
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
    use crate::bootstrap::plain_scenario;

    #[test]
    fn clones_that_ignore_their_marker_lose_committed_records() {
        let loses_records = |seed| {
            let rng = &mut Rng::new(seed);
            let trace = &mut Trace::new(false);
            let mut site = Site::new(plain_scenario(&Scenario::of(seed), rng), rng, trace);
            site.ignores_clone_markers = true;
            let result = clone_beside_originals(&mut site);
            matches!(result, Err(Violation::CommitsWithout { .. }))
        };
        assert!((0..300).any(loses_records));
    }
}
