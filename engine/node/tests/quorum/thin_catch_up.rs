//! Tests that a replica catches up on a link that is faster than the load, but too slow to deliver
//! a Fetch or FetchSnapshot response of the default size within the request timeout.

use super::restoring::{SMALL, put, set_compact};
use crate::common::{TestResult, fault_voters, pause, wait_for};
use quorate_testbed::{Network, Voters, Way};
use std::iter::repeat_with;
use std::time::Duration;

const REPLICA: i32 = 3;

/// A bandwidth of 0.4 Mbit/s, in bytes per second.
const THIN: u32 = 50_000;

/// The replica misses this many values of [`VALUE_BYTES`], which take 12 s on its link.
const VALUES: u64 = 60;
const VALUE_BYTES: usize = 10_000;

/// Stops the replica, and commits values under distinct keys. Returns the last offset.
fn commit_without_the_replica(voters: &mut Voters) -> TestResult<i64> {
    voters.stop(REPLICA)?;
    let mut random = fastrand::Rng::with_seed(1);
    let mut offset = 0;
    for key in 0..VALUES {
        // Random bytes keep their size if they are compressed.
        let value = Vec::from_iter(repeat_with(|| random.u8(..)).take(VALUE_BYTES));
        offset = put(voters, &key.to_string(), Some(&value))?;
    }
    Ok(offset)
}

/// Starts the replica on its thin link, and commits up to 3 KB a second until it has caught up.
fn catch_up_under_load(voters: &mut Voters) -> TestResult {
    let way = Way {
        bytes_per_s: THIN,
        ..Way::default()
    };
    for other in voters.others(REPLICA) {
        voters.network().set_way(other, REPLICA, way);
    }
    voters.start(REPLICA)?;
    // The second round covers the records of the load that arrived during the first.
    for _ in 0..2 {
        let target = voters.leader()?.high_watermark;
        voters.wait_for("the replica catches up", || {
            put(voters, "load", Some(&[7; 200])).ok()?;
            // At this pace, the leader keeps a snapshot for longer than its download takes.
            (0..2).for_each(|_| pause(Duration::from_millis(50)));
            let mut replicas = voters.try_leader()?.current_voters.into_iter();
            replicas.find(|one| one.replica_id == REPLICA && one.log_end_offset >= target)
        })?;
    }
    Ok(())
}

#[test]
fn replica_catches_up_from_the_log_on_a_thin_link() -> TestResult {
    let mut voters = fault_voters(3).network(Network::default()).start()?;
    commit_without_the_replica(&mut voters)?;
    catch_up_under_load(&mut voters)
}

#[test]
fn replica_catches_up_from_a_snapshot_on_a_thin_link() -> TestResult {
    let builder = fault_voters(3).network(Network::default());
    let mut voters = builder.setting(SMALL).start()?;
    set_compact(&voters, "86400000");
    let last = commit_without_the_replica(&mut voters)?;
    wait_for("a snapshot replaces the values", || {
        put(&voters, "filler", Some(&[7; 8192])).ok()?;
        let mut others = voters.others(REPLICA).into_iter();
        others
            .all(|id| first_segment_offset(&voters, id) > Some(last))
            .then_some(())
    });
    catch_up_under_load(&mut voters)?;
    voters.wait_for_log(REPLICA, &["loaded the snapshot of the leader"]);
    Ok(())
}

/// Returns the base offset of the oldest segment file. Nodes behind relays have no admin listener
/// that could report the start of the log.
fn first_segment_offset(voters: &Voters, id: i32) -> Option<i64> {
    let files = voters.log_dir(id).read_dir().ok()?.flatten();
    let offset = |name: &str| name.strip_suffix(".log")?.parse().ok();
    files
        .filter_map(|file| offset(file.file_name().to_str()?))
        .min()
}
