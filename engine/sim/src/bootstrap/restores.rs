//! A scenario that restores one backup twice. The voters start at different times, and crash while
//! they are agreeing on the offset gap that follows the restored records.

use super::site::BootstrapSim;
use crate::checkers::Violation;
use crate::clients::workload::Batches;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{
    NodeConfig, build_voters_record, empty_disk, initial_voters, log_dir, voter_ids,
};
use quorate_format::{BatchHeader, Cleanup, CleanupPolicy, ConditionSettings, LoggedVoters, stamp};
use quorate_raft::{
    Epoch, Offset, OffsetAndEpoch, RestoreGapState, Role, ms_until_clock_passes_epoch,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Backup, DerivedState, Disk, GapRule, NewVoters, ProducerLimits, Restore};
use std::path::Path;

const DAY_MS: i64 = 86_400_000;

const BACKUP_PATH: &str = "/backups/first";

/// Runs the scenario and returns the number of restores. The second restore must not reuse offsets
/// of the first, and must start in a later epoch.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<u64, Violation> {
    let scenario = random_restore_scenario(scenario, rng);
    let backup = random_backup_file(rng);
    let mut site = BootstrapSim::new(scenario, rng, trace);
    let first = restore_quorum(&mut site, 0, &backup, rng)?;
    (0..site.hosts.len()).for_each(|host| site.power_off_host(host));
    // Wait out the clock skew, which has the same effect as a clock that is set back.
    site.run_for(if site.has_clock_skew { 2 * S } else { 0 })?;
    let second = restore_quorum(&mut site, 1, &backup, rng)?;
    let used = site.committed_end_by_quorum[&0];
    if second.offset < used.offset || second.epoch <= first.epoch {
        return Err(Violation::NumbersUsedAgain {
            used: used.offset,
            start: second.offset,
        });
    }
    Ok(2)
}

pub(super) fn random_restore_scenario(scenario: &Scenario, rng: &mut Rng) -> Scenario {
    let commands = [
        FirstCommand::FixedVoters,
        FirstCommand::InitialControllers,
        FirstCommand::Start,
    ];
    let first_command = rng.pick(&commands);
    Scenario {
        voters: rng.pick(&[1, 2, 3, 3, 5]),
        is_embedded: first_command == FirstCommand::FixedVoters && rng.chance(500),
        first_command,
        ..scenario.clone()
    }
}

fn disk_for_backup() -> SimDisk {
    let disk = empty_disk();
    let made = disk.create_dir_all(Path::new("/backups"));
    made.expect("a new disk works");
    disk
}

/// Returns the contents of a backup file with up to four batches.
fn random_backup_file(rng: &mut Rng) -> Vec<u8> {
    let mut batches = Batches::new(rng.fork());
    backup_file(
        None,
        None,
        (0..rng.below(5)).map(|_| batches.next(0, 0).batch.to_vec()),
    )
}

pub(super) fn backup_file(
    settings: Option<ConditionSettings>,
    policy: Option<CleanupPolicy>,
    batches: impl IntoIterator<Item = Vec<u8>>,
) -> Vec<u8> {
    let disk = disk_for_backup();
    let path = Path::new(BACKUP_PATH);
    let mut state = DerivedState::new(ProducerLimits::default(), Offset(i64::MAX));
    state.condition_settings = settings;
    let voters = LoggedVoters {
        policy,
        ..LoggedVoters::default()
    };
    let mut end = Offset(0);
    let begun =
        Backup::begin_with_state(&disk, path, end, "simulated", voters, (state, None), 0, 0);
    let mut backup = begun.expect("a new disk works");
    for mut batch in batches {
        stamp(&mut batch, end, Epoch(3));
        end = BatchHeader::parse(&batch).expect("a batch").end_offset();
        backup.add(&batch).expect("a new disk works");
    }
    backup.finish(end).expect("a new disk works");
    disk.content(path).expect("the backup")
}

fn restored_disk(scenario: &Scenario, backup: &[u8]) -> SimDisk {
    let disk = disk_for_backup();
    let ids = voter_ids(scenario);
    disk.put(Path::new(BACKUP_PATH), backup);
    let restore = Restore {
        path: Path::new(BACKUP_PATH),
        dir: &log_dir(),
        cluster_id: None,
        voters: match scenario.first_command {
            FirstCommand::InitialControllers => {
                NewVoters::Logged(build_voters_record(initial_voters(scenario)))
            }
            _ => NewVoters::Configured(&ids),
        },
        gap: GapRule::Clock { wall_ms: 0 },
    };
    restore.run(&disk, &mut drop).expect("a new disk works");
    disk
}

/// Restores a quorum from `backup` and runs it until all voters have committed. Returns the start
/// offset and epoch of its log.
pub(super) fn restore_quorum(
    site: &mut BootstrapSim<'_>,
    quorum: usize,
    backup: &[u8],
    rng: &mut Rng,
) -> Result<OffsetAndEpoch, Violation> {
    let scenario = site.scenario.clone();
    let mut hosts = Vec::new();
    let timeout = scenario.fetch_timeout_ms() * MS;
    for id in voter_ids(&scenario) {
        let disk = restored_disk(&scenario, backup);
        hosts.push(site.add_host(quorum, NodeConfig::new(&scenario, id, 0), disk));
        site.start_host_after_random_delay(
            hosts[hosts.len() - 1],
            rng.pick(&[MS, MS, S, 5 * timeout]),
        );
    }
    if hosts.len() > 2 && rng.chance(200) {
        let clocks = &mut site.hosts[rng.pick(&hosts)].node.clocks;
        clocks.jump_wall_clock(rng.pick(&[-DAY_MS, DAY_MS]));
        site.has_clock_skew = true;
    }
    let mut start = None;
    site.crashes_per_mille = rng.pick(&[0, 10, 50]);
    for _ in 0..rng.below(8) {
        // An isolated leader may have decided on a gap that no other voter knows about.
        let elected = |site: &BootstrapSim<'_>| {
            let mut leaders = hosts
                .iter()
                .filter(|host| is_leader_with_undecided_gap(site, **host));
            leaders.next().copied()
        };
        site.run_until(2 * timeout, |site| {
            check_restored_log_start(site, &hosts, &mut start).map(|()| elected(site).is_some())
        })?;
        if let Some(leader) = elected(site) {
            site.run_for(rng.below(10 * MS))?;
            site.hosts[leader].is_isolated = true;
            site.run_until(2 * timeout, |site| {
                check_restored_log_start(site, &hosts, &mut start).map(|()| false)
            })?;
            site.hosts[leader].is_isolated = false;
        }
    }
    site.stop_faults();
    site.await_commit(&hosts).or_else(|stuck| {
        check_restored_log_start(site, &hosts, &mut start)?;
        Err(stuck)
    })?;
    check_restored_log_start(site, &hosts, &mut start)?;
    Ok(start.expect("a quorum that has committed"))
}

fn is_leader_with_undecided_gap(site: &BootstrapSim<'_>, host: usize) -> bool {
    let raft = site.raft(host);
    raft.is_some_and(|raft| {
        raft.role() == Role::Leader && raft.restore_gap() == RestoreGapState::Open
    })
}

/// Returns whether the log of `host` has a policy that moves its start.
fn is_compacted(site: &BootstrapSim<'_>, host: usize) -> bool {
    let running = site.hosts[host].node.running_state.as_ref();
    running.is_some_and(|one| one.member.replica.log_keeping().policy.cleanup == Cleanup::Compact)
}

/// Checks that all restored logs start at the same offset, even after a restart. The start is
/// derived from the wall clock's current second, so without clock skew no record may be appended
/// until that second has passed.
fn check_restored_log_start(
    site: &BootstrapSim<'_>,
    hosts: &[usize],
    agreed: &mut Option<OffsetAndEpoch>,
) -> Result<(), Violation> {
    for host in hosts {
        let Some(raft) = site.raft(*host) else {
            continue;
        };
        let node = raft.node_id();
        let start = raft.log_start();
        let is_after_gap = start.offset > Offset(u32::MAX.into());
        let wall_ms = site.hosts[*host].node.clocks(site.now).wall_ms;
        let is_early = !site.has_clock_skew
            && raft.log_end_offset() > start.offset
            && ms_until_clock_passes_epoch(start.epoch, wall_ms) > 0;
        let is_wrong = match raft.restore_gap() {
            RestoreGapState::Settled => {
                let has_moved = *agreed.get_or_insert(start) != start;
                // A compaction moves the start to a later epoch, which no clock has chosen.
                (has_moved || is_early) && !is_compacted(site, *host) || !is_after_gap
            }
            RestoreGapState::Open => is_after_gap,
            RestoreGapState::Agreed => false,
        };
        if is_wrong {
            let start = start.offset;
            return Err(Violation::WrongGap { node, start });
        }
    }
    Ok(())
}
