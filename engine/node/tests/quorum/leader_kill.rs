//! Kills the leader repeatedly under load, and checks that no acknowledged record is lost and that
//! the high watermark never moves back.

use crate::common::{
    Follower, Load, TestResult, Watermarks, fault_voters, kill_while_alone, read_all,
    stop_and_compare,
};
use std::time::Duration;

/// The number of times that the leader is killed.
const KILLS: u64 = 20;
/// The average number of high watermarks to check for each kill.
const WATERMARKS_PER_KILL: u64 = 51;
/// How long the followers are paused before every second kill.
const ALONE: Duration = Duration::from_millis(40);
/// The number of acknowledgements to wait for between two kills. It covers the requests that were
/// in flight when the old leader died, and some later ones.
const ACKS_BETWEEN: u64 = 400;

#[test]
fn nothing_acknowledged_is_lost_when_the_leader_is_killed_twenty_times() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 4);
    let watermarks = Watermarks::start(&bootstrap, load.newest_acked());
    let follower = Follower::start(&bootstrap);
    load.wait_for_acks(ACKS_BETWEEN);

    for kill in 1..=KILLS {
        let old = voters.leader()?;
        let killed = old.leader_id;
        if kill % 2 == 0 {
            kill_while_alone(&mut voters, killed, ALONE)?;
        } else {
            voters.kill(killed)?;
        }
        let new = voters.leader_after(old.leader_epoch)?;
        assert_ne!(new.leader_id, killed, "a dead leader");
        load.wait_for_acks(ACKS_BETWEEN);
        voters.restart(killed)?;
        watermarks.wait_for_answers(kill * WATERMARKS_PER_KILL);
        eprintln!(
            "kill {kill}: voter {killed} of epoch {}, then voter {} of epoch {}; {} acknowledged",
            old.leader_epoch,
            new.leader_id,
            new.leader_epoch,
            load.acked_count(),
        );
    }

    let report = load.finish();
    let log = read_all(&bootstrap);
    report.assert_all_kept(&log);

    let (high_watermark, answers) = watermarks.finish();
    let last = log.last().expect("records").offset;
    assert!(
        answers > 1_000,
        "the high watermark was seen {answers} times only"
    );
    let end = voters.leader()?.high_watermark.0;
    assert!(high_watermark <= end && last < end);

    let live = follower.finish(last);
    assert_eq!(
        live.len(),
        log.len(),
        "the live consumer got as many records as the log has"
    );
    for (live, kept) in live.iter().zip(&log) {
        assert_eq!(live, kept, "the live consumer got what is in the log");
    }
    stop_and_compare(&mut voters)?;
    println!(
        "{} acknowledged, {} in the log, {answers} high watermarks",
        report.sent,
        log.len()
    );
    Ok(())
}
