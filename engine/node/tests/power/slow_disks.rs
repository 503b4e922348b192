//! Checks that a quorum elects a leader and commits while it depends on a voter with a slow disk.
//!
//! A vote takes about four flushes on ext4. A candidate that does not wait that long starts one
//! epoch after another, so these tests count epochs. `quorate-bench slow-voter` measures the time.

use crate::common::{TestResult, read_all, wait_for};
use crate::harness::Trial;
use crate::power::setup::{Quorum, Setup};
use crate::power::writers::{Writers, lost};
use quorate_raft::Epoch;
use std::time::Duration;

/// The most elections that one change of the leader may take. It allows for a candidate that has
/// yet to learn how slow a voter is, and for a split vote.
const ELECTIONS_MAX: i32 = 4;

/// The number of acknowledgements that show progress. They take at least three flushes.
const ACKS: usize = 12;

pub fn all() -> Vec<Trial> {
    let trial = |name: &str, test| Setup::all()[0].trial(module_path!(), name, test);
    let killed = |ms| format!("killed_leader_is_replaced_while_a_flush_takes_{ms}_ms");
    vec![
        trial(&killed(200), killed_leader_is_replaced::<200>),
        trial(&killed(800), killed_leader_is_replaced::<800>),
        trial(&killed(1500), killed_leader_is_replaced::<1500>),
        trial(
            "idle_leader_is_replaced_before_anyone_has_noticed_the_slow_disk",
            idle_leader_is_replaced_before_anyone_has_noticed_the_slow_disk,
        ),
        trial(
            "commits_continue_when_the_disks_of_a_follower_and_the_leader_are_slow",
            commits_continue_when_the_disks_of_a_follower_and_the_leader_are_slow,
        ),
    ]
}

/// Makes each flush of voter `id` take `flush_ms`, and waits until its disk has completed `count`
/// more flushes.
fn slow_down(quorum: &mut Quorum, id: i32, flush_ms: u64, count: u64) {
    let disk = quorum.disk(id);
    disk.set_flush_time(Duration::from_millis(flush_ms));
    let target = disk.io_counts().flushes + count;
    wait_for("slow flushes", || {
        (disk.io_counts().flushes >= target).then_some(())
    });
}

/// Calls [`slow_down`] for one follower, and returns the leader's id and epoch. It starts again if
/// a busy machine causes an election in the meantime.
fn slow_down_a_follower(
    quorum: &mut Quorum,
    flush_ms: u64,
    count: u64,
) -> TestResult<(i32, Epoch)> {
    loop {
        let leader = quorum.voters.leader()?;
        let follower = quorum.voters.others(leader.leader_id)[0];
        slow_down(quorum, follower, flush_ms, count);
        if quorum.voters.leader()?.leader_epoch == leader.leader_epoch {
            return Ok((leader.leader_id, leader.leader_epoch));
        }
        slow_down(quorum, follower, 0, 0);
    }
}

/// Asserts that the writers commit, that few elections have followed the epoch `before`, and that
/// the log has every acknowledged batch.
fn assert_progress(quorum: &mut Quorum, writers: Writers, before: Epoch) -> TestResult {
    writers.wait_for_acks(ACKS);
    let elections = quorum.voters.leader()?.leader_epoch.0 - before.0;
    println!("elections: {elections}");
    assert!(elections <= ELECTIONS_MAX, "{elections} elections");
    let acks = writers.acks();
    drop(writers);
    (1..=3).for_each(|id| slow_down(quorum, id, 0, 0));
    assert_eq!(lost(acks, &read_all(&quorum.voters.bootstrap())), []);
    Ok(())
}

fn killed_leader_is_replaced<const FLUSH_MS: u64>(setup: Setup) -> TestResult {
    let mut quorum = setup.start(3, "")?;
    let writers = Writers::start(&quorum.voters);
    writers.wait_for_acks(ACKS);
    let (leader, epoch) = slow_down_a_follower(&mut quorum, FLUSH_MS, 3)?;
    quorum.voters.kill(leader)?;
    quorum.voters.leader_after(epoch)?;
    assert_progress(&mut quorum, writers, epoch)
}

/// Both survivors have the whole log here, so the slow voter can also be a candidate.
fn idle_leader_is_replaced_before_anyone_has_noticed_the_slow_disk(setup: Setup) -> TestResult {
    let mut quorum = setup.start(3, "")?;
    (1..=3).try_for_each(|id| quorum.voters.wait_until_caught_up(id))?;
    let (leader, epoch) = slow_down_a_follower(&mut quorum, 800, 0)?;
    quorum.voters.kill(leader)?;
    quorum.voters.leader_after(epoch)?;
    let writers = Writers::start(&quorum.voters);
    assert_progress(&mut quorum, writers, epoch)
}

/// The leader may stay or transfer its leadership, but a transfer must not start a series of
/// elections.
fn commits_continue_when_the_disks_of_a_follower_and_the_leader_are_slow(
    setup: Setup,
) -> TestResult {
    let mut quorum = setup.start(3, "")?;
    let writers = Writers::start(&quorum.voters);
    writers.wait_for_acks(ACKS);
    let (leader, epoch) = slow_down_a_follower(&mut quorum, 700, 4)?;
    // Each of these flushes outlasts the fetch timeout, after which a disk counts as stalled.
    slow_down(&mut quorum, leader, 2500, 8);
    assert_progress(&mut quorum, writers, epoch)
}
