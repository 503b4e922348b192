//! Real file systems that are full, that fail, or that are taken away under a running node.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Kind, LoopDisk, RawClient, TestResult, batch, get, quorate, read_all, run, s, scrape,
    scratch_dir, skip, voters, wait_for, wait_for_log,
};
use quorate_testbed::Voters;
use std::time::Instant;
use tempfile::TempDir;

/// Kafka's code for a disk that does not take records: clients look for the leader and send again.
const KAFKA_STORAGE_ERROR: i16 = 56;
/// What it was too late to refuse.
const REQUEST_TIMED_OUT: i16 = 7;
const SEGMENT: u64 = 1 << 20;
static VALUE: [u8; 100_000] = [b'x'; 100_000];

/// Voters, each with its data on a file system of its own.
struct OnDisks {
    voters: Voters,
    /// That of voter 1 first.
    disks: Vec<LoopDisk>,
    _dir: TempDir,
}

impl OnDisks {
    /// Not started yet. An error says why no file system can be made here.
    fn format(count: u16, kind: Kind) -> Result<Self, String> {
        let dir = scratch_dir();
        let disk = |id| LoopDisk::new(dir.path(), &format!("disk-{id}"), kind);
        let disks = (1..=count).map(disk).collect::<Result<Vec<_>, _>>()?;
        let segment = format!("internal.metadata.log.segment.bytes={SEGMENT}");
        let mut voters = voters(count).setting(segment);
        for (id, disk) in (1..).zip(&disks) {
            voters = voters.data_dir(id, &disk.data_dir());
        }
        let voters = voters.format().unwrap_or_else(|error| panic!("{error}"));
        Ok(Self {
            voters,
            disks,
            _dir: dir,
        })
    }

    /// Starts voter 1 again on its file system as it is after a new mount.
    fn remount(&mut self) -> TestResult {
        self.disks[0].mount_again();
        Ok(self.voters.start_all()?)
    }
}

fn client(voters: &Voters) -> TestResult<RawClient> {
    let client = RawClient::connect(&voters.address(1))?;
    client.wait_for_responses(s(20))?;
    Ok(client)
}

/// Appends until it is refused, which must happen within some segments. How many were taken, and
/// how many wait for room: one that comes just before the node finds the disk full.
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
    let mut node = match OnDisks::format(1, kind) {
        Ok(node) => node,
        Err(reason) => return skip(&format!("no {kind:?} can be made here ({reason})")),
    };
    let (voter, disk) = (&mut node.voters, &node.disks[0]);
    voter.start_all()?;
    let (bootstrap, admin) = (voter.bootstrap(), voter.admin_address(1));
    let mut client = client(voter)?;
    assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
    wait_for("the spare", s(20), || {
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
    wait_for_log(voter, 1, &["the disk is full"]);
    assert_eq!(read_all(&bootstrap).len(), taken, "what it took, it has");
    assert!(voter.is_running(1)?);

    disk.make_room();
    wait_for("a node that takes records again", s(20), || {
        let error = client.produce(&batch(&VALUE)).expect("an answer").error;
        (error == 0).then_some(())
    });
    taken += waiting + 1;
    wait_for_log(voter, 1, &["has free space again"]);
    for _ in 0..30 {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
        taken += 1;
    }
    assert_eq!(read_all(&bootstrap).len(), taken);

    // Full again, and killed: it starts with a small segment, and serves reads and backups.
    disk.fill(0);
    taken += fill_log(&mut client).0;
    voter.kill(1)?;
    disk.make_room();
    disk.fill(0);
    if let Err(error) = voter.start_all() {
        // It frees the blocks of the reserve only with a later transaction.
        assert_eq!(kind, Kind::Btrfs, "{error}");
        assert!(error.to_string().contains("bytes free"), "{error}");
        disk.make_room();
        voter.start_all()?;
        assert_eq!(read_all(&bootstrap).len(), taken);
        return Ok(voter.stop(1)?);
    }
    assert_eq!(read_all(&bootstrap).len(), taken);
    let (elsewhere, save) = (scratch_dir(), ["snapshot", "save"]);
    let mut save = voter.client(&save);
    save.arg(elsewhere.path().join("backup"));
    run(save, "", s(60)).expect_success();
    wait_for("a full disk", s(20), || {
        (scrape(&admin)["quorate_disk_full"] == 1.0).then_some(())
    });
    disk.make_room();
    voter.append("again\n")?;
    taken += 1;
    assert_eq!(read_all(&bootstrap).len(), taken);
    Ok(voter.stop(1)?)
}

pub fn a_full_ext4_refuses_until_there_is_room() -> TestResult {
    refuses_until_there_is_room(Kind::Ext4)
}

pub fn a_full_xfs_refuses_until_there_is_room() -> TestResult {
    refuses_until_there_is_room(Kind::Xfs)
}

/// XFS needs much more room for a new file than the file takes.
pub fn voters_on_full_xfs_elect_a_leader() -> TestResult {
    let mut nodes = match OnDisks::format(3, Kind::Xfs) {
        Ok(nodes) => nodes,
        Err(why) => return skip(&why),
    };
    let voters = &mut nodes.voters;
    voters.start_all()?;
    voters.append("kept\n")?;
    for (id, disk) in (1..).zip(&nodes.disks) {
        voters.wait_until_caught_up(id)?;
        let spare = voters.log_dir(id).join("segment.spare");
        wait_for("the next segment", s(20), || spare.exists().then_some(()));
        disk.fill(0);
    }
    let leader = voters.leader()?;
    voters.kill(leader.leader_id)?;
    voters.leader_after(leader.leader_epoch)?;
    assert_eq!(read_all(&voters.bootstrap()).len(), 1);
    Ok(())
}

pub fn a_full_btrfs_refuses_until_there_is_room() -> TestResult {
    refuses_until_there_is_room(Kind::Btrfs)
}

/// The node stops with exit code 3 and says what failed; what it acknowledged is there.
fn stops_and_loses_nothing(node: &mut OnDisks, fail: impl Fn(&LoopDisk)) -> TestResult {
    node.voters.start_all()?;
    let mut client = client(&node.voters)?;
    let mut taken = 0;
    while taken < 25 {
        assert_eq!(client.produce(&batch(&VALUE))?.error, 0);
        taken += 1;
    }
    fail(&node.disks[0]);
    // It may notice by itself. Whatever is sent to it now is not acknowledged.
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
    let mut node = match OnDisks::format(1, Kind::Ext4) {
        Ok(node) => node,
        Err(reason) => return skip(&format!("no ext4 can be made here ({reason})")),
    };
    stops_and_loses_nothing(&mut node, LoopDisk::become_read_only)?;
    // As a backup may be: its log can be checked all the same.
    node.disks[0].become_read_only();
    let log = node.voters.log_dir(1);
    let verify = ["log".as_ref(), "verify".as_ref(), log.as_os_str()];
    quorate(&verify, "", s(20)).expect_success();
    Ok(())
}

pub fn a_device_of_an_ext4_that_fails_stops_the_node() -> TestResult {
    stops_when_its_device_fails(Kind::Ext4)
}

pub fn a_device_of_an_xfs_that_fails_stops_the_node() -> TestResult {
    stops_when_its_device_fails(Kind::Xfs)
}

fn stops_when_its_device_fails(kind: Kind) -> TestResult {
    let node = LoopDisk::can_break_down().and_then(|()| OnDisks::format(1, kind));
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

/// The leader's disk takes writes and never ends them. Another leads within seconds, and the old
/// leader has everything once its disk goes on.
pub fn a_leader_whose_disk_stands_still_hands_over() -> TestResult {
    let mut three = match OnDisks::format(3, Kind::Ext4) {
        Ok(three) => three,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let voters = &mut three.voters;
    voters.start_all()?;
    append_everywhere(voters, "before")?;
    let first = voters.leader()?;
    let frozen = three.disks[first.leader_id as usize - 1].freeze();
    let begun = Instant::now();
    // Committed without the leader's disk; later ones have to wait for it, or for another leader.
    voters.append("on two disks\n")?;
    let second = voters.leader_after(first.leader_epoch)?;
    println!("another leads after {:?}", begun.elapsed());
    assert_ne!(second.leader_id, first.leader_id);
    voters.append("after\n")?;
    drop(frozen);
    append_everywhere(voters, "on all disks")?;
    Ok(voters.stop_all()?)
}

pub fn a_follower_whose_disk_stands_still_is_not_ready() -> TestResult {
    let mut three = match OnDisks::format(3, Kind::Ext4) {
        Ok(three) => three,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let voters = &mut three.voters;
    voters.start_all()?;
    append_everywhere(voters, "before")?;
    let stalled = voters.leader()?.leader_id % 3 + 1;
    let admin = voters.admin_address(stalled);
    let readiness = || get(&admin, "/readyz?verbose").expect("an answer");
    wait_for("a follower that is ready", s(30), || {
        (readiness().status == 200).then_some(())
    });
    let frozen = three.disks[stalled as usize - 1].freeze();
    voters.append("on two disks\n")?;
    wait_for("a follower that is not ready", s(30), || {
        let answered = readiness();
        let names_disk = answered.body.contains("[-]disk: STALLED");
        (answered.status == 503 && names_disk).then_some(())
    });
    drop(frozen);
    wait_for("a follower that is ready again", s(30), || {
        (readiness().status == 200).then_some(())
    });
    Ok(voters.stop_all()?)
}

/// The leader's disk is full: another leads, and goes on taking records. The full one votes still,
/// and with room again it has everything.
pub fn a_leader_with_a_full_disk_hands_over_votes_and_catches_up() -> TestResult {
    let mut three = match OnDisks::format(3, Kind::Ext4) {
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
        // The active segment must have room when the node finds the disk full: a full voter
        // follows only so far.
        wait_for("a spare, or no room for one", s(60), || {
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
    wait_for_log(voters, full, &["the disk is full"]);
    voters.append(&format!("{line}\n"))?;

    // Its vote counts: without the second leader there are the full one and a third.
    voters.kill(second.leader_id)?;
    let third = voters.leader_after(second.leader_epoch)?;
    assert_ne!(third.leader_id, full, "one with room stands first");

    disk.make_room();
    voters.append(&format!("{line}\n"))?;
    voters.wait_until_caught_up(full)?;
    voters.start(second.leader_id)?;
    append_everywhere(voters, &line)?;
    Ok(voters.stop_all()?)
}
