//! A scenario in which all voters are rolled back to snapshots of their disks from different
//! moments, with elections in between.
//!
//! Two voters start first and commit. The third starts late, and may have records of the same or of
//! higher epochs from before the rollback. Further elections then give it the chance to lead.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::disk::segment_has_batch;
use crate::world::queue::{MS, S};
use crate::world::setup::{NodeConfig, empty_disk, log_dir, node_index_to_id};
use bytes::Bytes;
use quorate_raft::{Offset, Raft, Role};
use quorate_replica::replica::CommittedRead;
use quorate_storage::Disk;

const HOSTS: [usize; 3] = [0, 1, 2];

/// Runs the scenario. No record that is committed after the rollback may be lost, and the voters
/// that have those records must keep committing.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    run_rollback(&mut BootstrapSim::new(scenario.clone(), rng, trace))
}

fn run_rollback(site: &mut BootstrapSim<'_>) -> Result<(), Violation> {
    for host in HOSTS {
        let node_config = NodeConfig::new(&site.scenario, node_index_to_id(host), 0);
        site.add_host(0, node_config, empty_disk());
        site.start_host_after_random_delay(host, S);
    }
    site.await_commit(&HOSTS)?;
    site.run_for(S + site.scenario.fetch_timeout_ms() * MS)?;
    let order = roll_back_to_different_moments(site)?;
    let late_place = site.rng.pick(&[0, 1, 2, 2, 2]);
    let late = order[late_place];
    let early = Vec::from_iter(HOSTS.into_iter().filter(|host| *host != late));
    for host in &early {
        site.start_host_after_random_delay(*host, S);
    }
    site.await_commit(&early)?;
    run_until_commit_is_stored(site, &early)?;
    let (offset, batch) = newest_committed_batch(site, &early)?;

    // The late voter may also find the others down, or the quorum without a leader.
    for host in &early {
        if site.rng.chance(400) {
            site.crash(*host);
        }
    }
    site.start_host_after_random_delay(late, 100 * MS);
    for _ in 0..3 {
        site.await_commit(&early)?;
        check_committed_logs_have_batch(site, offset, &batch)?;
        restart_leader(site);
    }
    site.await_commit(&early)?;
    check_committed_logs_have_batch(site, offset, &batch)
}

/// Takes a snapshot of each disk in turn, stops all hosts, and puts the snapshots back. Returns the
/// hosts from the oldest snapshot to the newest.
fn roll_back_to_different_moments(site: &mut BootstrapSim<'_>) -> Result<[usize; 3], Violation> {
    let mut order = HOSTS;
    order.rotate_left(site.rng.index(HOSTS.len()));
    let mut snapshots = Vec::new();
    for host in order {
        for _ in 0..site.rng.pick(&[0, 0, 1, 1, 3]) {
            restart_leader(site);
            site.await_commit(&HOSTS)?;
        }
        let pause = site.rng.below(2 * S);
        site.run_for(pause)?;
        snapshots.push(site.hosts[host].node.disk.durable_only());
    }
    for (host, snapshot) in order.into_iter().zip(snapshots) {
        site.power_off_host(host);
        site.hosts[host].node.disk = snapshot;
    }
    // The messages of the old timeline are gone by the time that the machines are back.
    site.run_for(5 * S)?;
    site.committed_end_by_quorum.clear();
    Ok(order)
}

fn restart_leader(site: &mut BootstrapSim<'_>) {
    let is_leader = |host: &usize| site.raft(*host).map(Raft::role) == Some(Role::Leader);
    if let Some(leader) = HOSTS.into_iter().find(is_leader) {
        site.crash(leader);
    }
}

/// Runs until `hosts` have durably stored that a record of the new timeline is committed.
fn run_until_commit_is_stored(
    site: &mut BootstrapSim<'_>,
    hosts: &[usize],
) -> Result<(), Violation> {
    site.await_commit(hosts)?;
    site.run_for(S)?;
    site.await_commit(hosts)
}

/// Returns a batch that `hosts` have committed since the rollback, with its offset.
fn newest_committed_batch(
    site: &mut BootstrapSim<'_>,
    hosts: &[usize],
) -> Result<(Offset, Bytes), Violation> {
    loop {
        let running = site.hosts[hosts[0]].node.running_state.as_mut();
        let replica = &mut running.expect("it has just committed").member.replica;
        let end = replica.raft().high_watermark().expect("it has committed");
        let offset = Offset(end.0 - 1);
        if let CommittedRead::Records(batches) = replica.read_log_for_state_machine(offset, 1, end)
        {
            return Ok((offset, batches.concat().into()));
        }
        site.await_commit(hosts)?;
    }
}

fn check_committed_logs_have_batch(
    site: &BootstrapSim<'_>,
    offset: Offset,
    batch: &[u8],
) -> Result<(), Violation> {
    for host in HOSTS {
        let has_committed = site.raft(host).is_some_and(|raft| {
            raft.high_watermark() > Some(offset) && raft.flushed_offset() > offset
        });
        let node = &site.hosts[host].node;
        let names = node.disk.list(&log_dir()).unwrap_or_default();
        let segments = names.iter().filter(|name| name.ends_with(".log"));
        let mut contents = segments.filter_map(|name| node.disk.content(&log_dir().join(name)));
        let has_batch = |content: Vec<u8>| segment_has_batch(&content, batch);
        if has_committed && !contents.any(has_batch) {
            let end = offset + 1;
            return Err(Violation::CommitsWithout { node: node.id, end });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::three_voter_scenario;
    use crate::mutant::Mutant;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    #[test]
    fn later_records_are_lost_if_an_epoch_is_trusted_to_be_used_once() {
        let loses_records = |seed| {
            let rng = &mut Rng::new(seed);
            let trace = &mut Trace::new(false);
            let scenario = Scenario {
                mutant: Some(Mutant::RollbackIgnored),
                ..three_voter_scenario(&Scenario::of(seed), rng)
            };
            let site = &mut BootstrapSim::new(scenario, rng, trace);
            // Such a node may also fail, when it truncates its log inside a batch.
            let result = catch_unwind(AssertUnwindSafe(|| run_rollback(site)));
            matches!(result, Ok(Err(Violation::CommitsWithout { .. })))
        };
        assert!((0..300).any(loses_records));
    }
}
