//! Tests with real file systems that fill up, stall or fail under a running node.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Background, FailureDetection, Kind, LoopDisk, RawClient, TestResult, WAIT_TIMEOUT, batch, get,
    pause, quorate, read_all, run, scrape, scratch_dir, skip, voters, wait_for,
};
use quorate_testbed::Voters;
use std::fs::File;
use std::io::Write;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Kafka's error code for a disk that cannot store records. Clients look up the leader and retry.
const KAFKA_STORAGE_ERROR: i16 = 56;
/// The error code for a batch that the node had accepted before it noticed the full disk.
const REQUEST_TIMED_OUT: i16 = 7;
const SEGMENT: u64 = 1 << 20;
static VALUE: [u8; 100_000] = [b'x'; 100_000];

/// A quorum in which each voter keeps its data on a separate file system.
struct OnDisks {
    voters: Voters,
    /// The voters' disks, ordered by node id.
    disks: Vec<LoopDisk>,
    _dir: TempDir,
}

impl OnDisks {
    /// Creates the disks and configures the voters without starting them. Returns the reason if
    /// this host cannot create the file system.
    fn configure(count: u16, kind: Kind) -> Result<Self, String> {
        let dir = scratch_dir();
        let disk = |id| LoopDisk::new(dir.path(), &format!("disk-{id}"), kind);
        let disks = (1..=count).map(disk).collect::<Result<Vec<_>, _>>()?;
        let segment = format!("internal.metadata.log.segment.bytes={SEGMENT}");
        // Disk faults are detected after a fetch timeout, and the tests script which node leads.
        let mut voters = voters(count)
            .failure_detection(FailureDetection::Fixed)
            .setting(segment);
        for (id, disk) in (1..).zip(&disks) {
            voters = voters.data_dir(id, &disk.data_dir());
        }
        let voters = voters.configure().unwrap_or_else(|error| panic!("{error}"));
        Ok(Self {
            voters,
            disks,
            _dir: dir,
        })
    }

    /// Remounts the file system of the only voter, and restarts the voter.
    fn remount(&mut self) -> TestResult {
        self.disks[0].mount_again();
        Ok(self.voters.start_all()?)
    }
}

fn client(voters: &Voters) -> TestResult<RawClient> {
    let client = RawClient::connect(&voters.address(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    Ok(client)
}

/// Appends until a request fails, which must happen within a few segments.
///
/// Returns the number of acknowledged batches and the number that are waiting for free space. A
/// batch waits if it arrives just before the node notices the full disk.
fn fill_log(client: &mut RawClient) -> (usize, usize) {
    let mut taken = 0;
    loop {
        match client.produce(&batch(&VALUE)).expect("an answer").error {
            0 => taken += 1,
            KAFKA_STORAGE_ERROR => return (taken, 0),
            REQUEST_TIMED_OUT => return (taken, 1),
            other => panic!("error {other} after {taken}"),
        }
        assert!(taken < 60, "a full disk takes segment after segment");
    }
}

fn refuses_until_there_is_room(kind: Kind) -> TestResult {
    let mut node = match OnDisks::configure(1, kind) {
        Ok(node) => node,
        Err(reason) => return skip(&format!("no {kind:?} can be made here ({reason})")),
    };
    let voter = &mut node.voters;
    let disk = &node.disks[0];
    voter.start_all()?;
    let bootstrap = voter.bootstrap();
    let admin = voter.admin_address(1);
    let mut client = client(voter)?;
    assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
    wait_for("the spare", || {
        let spare = voter.log_dir(1).join("segment.spare");
        spare.exists().then_some(())
    });
    disk.fill(SEGMENT / 2);
    let (filled, waiting) = fill_log(&mut client);
    let mut taken = 1 + filled;

    let ready = get(&admin, "/readyz")?;
    assert_eq!(ready.status, 503);
    assert!(ready.body.contains("[-]disk: FULL"), "{}", ready.body);
    assert_eq!(scrape(&admin)["quorate_disk_full"], 1.0);
    voter.wait_for_log(1, &["the disk is full"]);
    assert_eq!(read_all(&bootstrap).len(), taken, "what it took, it has");
    assert!(voter.is_running(1));

    disk.free_space();
    wait_for("a node that takes records again", || {
        let error = client.produce(&batch(&VALUE)).expect("an answer").error;
        (error == 0).then_some(())
    });
    taken += waiting + 1;
    voter.wait_for_log(1, &["has free space again"]);
    for _ in 0..30 {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
        taken += 1;
    }
    assert_eq!(read_all(&bootstrap).len(), taken);

    // After a kill on a full disk, the node must start, and serve reads and
    // backups.
    disk.fill(0);
    taken += fill_log(&mut client).0;
    voter.kill(1)?;
    disk.free_space();
    disk.fill(0);
    if let Err(error) = voter.start_all() {
        // Btrfs frees the blocks of the reserve file only in a later transaction.
        assert_eq!(kind, Kind::Btrfs, "{error}");
        assert!(error.to_string().contains("bytes free"), "{error}");
        disk.free_space();
        voter.start_all()?;
        assert_eq!(read_all(&bootstrap).len(), taken);
        return Ok(voter.stop(1)?);
    }
    assert_eq!(read_all(&bootstrap).len(), taken);
    let elsewhere = scratch_dir();
    let save = ["snapshot", "save"];
    let mut save = voter.client(&save);
    save.arg(elsewhere.path().join("backup"));
    run(save, "", WAIT_TIMEOUT).expect_success();
    wait_for("a full disk", || {
        (scrape(&admin)["quorate_disk_full"] == 1.0).then_some(())
    });
    disk.free_space();
    voter.append("again\n")?;
    taken += 1;
    assert_eq!(read_all(&bootstrap).len(), taken);
    Ok(voter.stop(1)?)
}

pub fn full_ext4_refuses_appends_until_space_is_freed() -> TestResult {
    refuses_until_there_is_room(Kind::Ext4)
}

pub fn full_xfs_refuses_appends_until_space_is_freed() -> TestResult {
    refuses_until_there_is_room(Kind::Xfs)
}

/// Covers XFS, which needs much more free space to create a file than the file occupies.
pub fn voters_on_full_xfs_elect_a_leader() -> TestResult {
    let mut nodes = match OnDisks::configure(3, Kind::Xfs) {
        Ok(nodes) => nodes,
        Err(why) => return skip(&why),
    };
    let voters = &mut nodes.voters;
    voters.start_all()?;
    voters.append("kept\n")?;
    for (id, disk) in (1..).zip(&nodes.disks) {
        voters.wait_until_caught_up(id)?;
        let spare = voters.log_dir(id).join("segment.spare");
        wait_for("the next segment", || spare.exists().then_some(()));
        disk.fill(0);
    }
    let leader = voters.leader()?;
    voters.kill(leader.leader_id)?;
    voters.leader_after(leader.leader_epoch)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 1);
    Ok(())
}

pub fn full_btrfs_refuses_appends_until_space_is_freed() -> TestResult {
    refuses_until_there_is_room(Kind::Btrfs)
}

/// Injects the disk fault `fail`. Asserts that the node exits with code 3, reports the failure, and
/// keeps every acknowledged record.
fn stops_and_loses_nothing(node: &mut OnDisks, fail: impl Fn(&LoopDisk)) -> TestResult {
    node.voters.start_all()?;
    let mut client = client(&node.voters)?;
    let mut taken = 0;
    while taken < 25 {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
        taken += 1;
    }
    fail(&node.disks[0]);
    // Append until the node has noticed the fault. Any acknowledged record must survive.
    while let Ok(answered) = client.produce(&batch(&VALUE)) {
        if answered.error != 0 {
            break;
        }
        taken += 1;
    }
    let status = node.voters.wait_for_end(1)?;
    let log = node.voters.log(1);
    assert_eq!(status.code(), Some(3), "{log}");
    let last = log.lines().last().expect("a line");
    assert!(last.starts_with("quorate: the disk failed"), "{log}");
    assert!(last.contains("disk-1/data"), "{log}");

    node.remount()?;
    assert_eq!(read_all(&node.voters.bootstrap()).len(), taken);
    Ok(node.voters.stop(1)?)
}

pub fn a_file_system_that_becomes_read_only_stops_the_node() -> TestResult {
    let mut node = match OnDisks::configure(1, Kind::Ext4) {
        Ok(node) => node,
        Err(reason) => return skip(&format!("no ext4 can be made here ({reason})")),
    };
    stops_and_loses_nothing(&mut node, LoopDisk::become_read_only)?;
    // Backups can be on read-only mounts too, so `log verify` must work there.
    node.disks[0].become_read_only();
    let log = node.voters.log_dir(1);
    let verify = ["log".as_ref(), "verify".as_ref(), log.as_os_str()];
    quorate(&verify, "", WAIT_TIMEOUT).expect_success();
    Ok(())
}

pub fn device_failure_under_ext4_stops_the_node() -> TestResult {
    stops_when_its_device_fails(Kind::Ext4)
}

pub fn device_failure_under_xfs_stops_the_node() -> TestResult {
    stops_when_its_device_fails(Kind::Xfs)
}

fn stops_when_its_device_fails(kind: Kind) -> TestResult {
    let node = LoopDisk::can_break_down().and_then(|()| OnDisks::configure(1, kind));
    match node {
        Ok(mut node) => stops_and_loses_nothing(&mut node, LoopDisk::break_down),
        Err(reason) => skip(&format!("no device can be made to fail here ({reason})")),
    }
}

/// Commits a record and waits until all three voters have it.
fn append_everywhere(voters: &Voters, line: &str) -> TestResult {
    voters.append(&format!("{line}\n"))?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    Ok(())
}

/// Freezes the leader's disk, so that its writes never complete. Another voter must take over, and
/// the old leader must catch up once its disk resumes.
pub fn leader_with_a_stalled_disk_transfers_leadership() -> TestResult {
    let mut three = match OnDisks::configure(3, Kind::Ext4) {
        Ok(three) => three,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let voters = &mut three.voters;
    for id in 1..=3 {
        // The empty value restores the default, which also enables the detection of a stall.
        voters.set(id, "quorum.leader.slow.disk.ms=")?;
    }
    voters.start_all()?;
    append_everywhere(voters, "before")?;
    let first = voters.leader()?;
    let frozen = three.disks[first.leader_id as usize - 1].freeze();
    let begun = Instant::now();
    // The followers commit this record without the leader's disk. Later records have to wait for
    // that disk or for a new leader.
    voters.append("on two disks\n")?;
    let second = voters.leader_after(first.leader_epoch)?;
    println!("another leads after {:?}", begun.elapsed());
    assert_ne!(second.leader_id, first.leader_id);
    voters.append("after\n")?;
    drop(frozen);
    append_everywhere(voters, "on all disks")?;
    Ok(voters.stop_all()?)
}

pub fn follower_with_a_stalled_disk_is_not_ready() -> TestResult {
    let mut three = match OnDisks::configure(3, Kind::Ext4) {
        Ok(three) => three,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let voters = &mut three.voters;
    voters.start_all()?;
    append_everywhere(voters, "before")?;
    let stalled = voters.leader()?.leader_id % 3 + 1;
    let admin = voters.admin_address(stalled);
    let readiness = || get(&admin, "/readyz?verbose").expect("an answer");
    wait_for("a follower that is ready", || {
        (readiness().status == 200).then_some(())
    });
    let frozen = three.disks[stalled as usize - 1].freeze();
    voters.append("on two disks\n")?;
    wait_for("a follower that is not ready", || {
        let answered = readiness();
        let names_disk = answered.body.contains("[-]disk: STALLED");
        (answered.status == 503 && names_disk).then_some(())
    });
    drop(frozen);
    wait_for("a follower that is ready again", || {
        (readiness().status == 200).then_some(())
    });
    Ok(voters.stop_all()?)
}

/// Fills the leader's disk. Another voter must take over and accept records. The full voter must
/// still vote, and must catch up once it has free space.
pub fn leader_with_a_full_disk_steps_down_still_votes_and_catches_up() -> TestResult {
    let mut three = match OnDisks::configure(3, Kind::Ext4) {
        Ok(three) => three,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let voters = &mut three.voters;
    voters.start_all()?;
    let line = "x".repeat(100_000);
    append_everywhere(voters, &line)?;
    let first = voters.leader()?;
    let full = first.leader_id;

    let disk = &three.disks[full as usize - 1];
    disk.fill(SEGMENT / 2);
    let spare = voters.log_dir(full).join("segment.spare");
    for round in 0..40 {
        // The active segment must still have space when the node notices the full disk, because a
        // full voter only replicates up to the end of that segment.
        wait_for("a spare, or no room for one", || {
            let is_told = || voters.log(full).contains("the disk is full");
            (spare.exists() || is_told()).then_some(())
        });
        voters.append(&format!("{line}\n"))?;
        if voters.leader()?.leader_id != full {
            break;
        }
        assert!(round < 39, "{}", voters.log(full));
    }
    let second = voters.leader_after(first.leader_epoch)?;
    voters.wait_for_log(full, &["the disk is full"]);
    voters.append(&format!("{line}\n"))?;

    // Without the second leader, an election needs the vote of the full node.
    voters.kill(second.leader_id)?;
    let third = voters.leader_after(second.leader_epoch)?;
    assert_ne!(third.leader_id, full, "one with room stands first");

    disk.free_space();
    voters.append(&format!("{line}\n"))?;
    voters.wait_until_caught_up(full)?;
    voters.start(second.leader_id)?;
    append_everywhere(voters, &line)?;
    Ok(voters.stop_all()?)
}

/// Starts a thread that takes every block which becomes free on `disk`.
fn keep_full(disk: &LoopDisk) -> TestResult<Background<()>> {
    let mut file = File::create(disk.at().join("other.log"))?;
    disk.fill(0);
    Ok(Background::start(move |is_stopped| {
        while !is_stopped.load(Ordering::Relaxed) {
            while file.write_all(&VALUE[..4096]).is_ok() {}
            pause(Duration::from_millis(5));
        }
    }))
}

fn elects_and_restarts_without_a_free_block(kind: Kind) -> TestResult {
    let mut quorum = match OnDisks::configure(3, kind) {
        Ok(quorum) => quorum,
        Err(reason) => return skip(&format!("no {kind:?} can be made here ({reason})")),
    };
    let voters = &mut quorum.voters;
    voters.start_all()?;
    voters.append("kept\n")?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
        let spare = voters.log_dir(id).join("segment.spare");
        wait_for("the next segment", || spare.exists().then_some(()));
    }
    let fillers: Vec<_> = quorum
        .disks
        .iter()
        .map(keep_full)
        .collect::<Result<_, _>>()?;
    for round in 0..4 {
        let old = voters.leader()?;
        match round {
            2 => voters.stop_all()?,
            _ => voters.kill_all(&[1, 2, 3])?,
        }
        (1..=3).try_for_each(|id| voters.start(id))?;
        voters.leader_after(old.leader_epoch)?;
        (1..=3).try_for_each(|id| voters.wait_until_caught_up(id))?;
        assert_eq!(read_all(&voters.bootstrap()).len(), 1);
    }
    for (filler, disk) in fillers.into_iter().zip(&quorum.disks) {
        filler.stop();
        filler.join();
        disk.free_space();
    }
    Ok(voters.append("again\n")?)
}

pub fn quorum_elects_and_restarts_while_another_process_keeps_ext4_full() -> TestResult {
    elects_and_restarts_without_a_free_block(Kind::Ext4)
}

pub fn quorum_elects_and_restarts_while_another_process_keeps_xfs_full() -> TestResult {
    elects_and_restarts_without_a_free_block(Kind::Xfs)
}
