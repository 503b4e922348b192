//! Checks that a leader with a slower disk than its followers transfers leadership and logs why,
//! and that `quorate quorum describe` finds the slow disks of followers.
//!
//! The disk is a loop device that the blkio controller of cgroup v1 throttles, which needs root.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    FailureDetection, Kind, Load, LoopDisk, TestResult, WAIT_TIMEOUT, read_all, run, scratch_dir,
    skip, voters,
};
use serde_json::Value;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;

const RULES: &str = "/sys/fs/cgroup/blkio/blkio.throttle.write_iops_device";

/// A limit on a disk's writes per second, which is lifted when this value is dropped.
struct Throttle {
    device: String,
}

impl Throttle {
    fn new(disk: &LoopDisk, writes_per_s: u32) -> io::Result<Self> {
        let number = fs::metadata(disk.at())?.dev();
        let device = format!(
            "{}:{}",
            rustix::fs::major(number),
            rustix::fs::minor(number)
        );
        fs::write(RULES, format!("{device} {writes_per_s}"))?;
        Ok(Self { device })
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        fs::write(RULES, format!("{} 0", self.device)).expect("a rule that can be taken back");
    }
}

pub fn a_leader_whose_disk_falls_behind_transfers_leadership() -> TestResult {
    let dir = scratch_dir();
    let disks: Result<Vec<_>, _> = (1..=3)
        .map(|id| LoopDisk::new(dir.path(), &format!("disk-{id}"), Kind::Ext4))
        .collect();
    let disks = match disks {
        Ok(disks) if fs::metadata(RULES).is_ok() => disks,
        Ok(_) => return skip(&format!("{RULES} is not there")),
        Err(error) => return skip(&format!("no loop devices ({error})")),
    };
    let mut voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        // The empty value restores the default threshold for a slow disk.
        .setting("quorum.leader.slow.disk.ms=")
        .setting("internal.metadata.log.segment.bytes=4194304\nquorum.leader.term.min.ms=1000");
    for (id, disk) in (1..).zip(&disks) {
        let log_dir = format!("metadata.log.dir={}", disk.data_dir().display());
        voters = voters.setting_of(id, log_dir);
    }
    let voters = voters.start()?;
    let load = Load::start(&voters.bootstrap(), 1);
    load.wait_for_acks(100);

    let slow = voters.leader()?;
    // One slow follower delays no commit, so throttle both.
    let followers = (1..).zip(&disks).filter(|(id, _)| *id != slow.leader_id);
    let throttles: io::Result<Vec<_>> =
        followers.map(|(_, disk)| Throttle::new(disk, 20)).collect();
    let throttles = throttles?;
    voters.wait_for("`describe` blames a follower's disk", || {
        let described = run(
            voters.client(&["quorum", "describe", "--json"]),
            "",
            WAIT_TIMEOUT,
        );
        let described: Value = serde_json::from_str(&described.stdout).ok()?;
        let latency = &described["commit_latency"];
        let is_blamed = latency["slowest_stage"] == "disk" && latency["voter_id"] != slow.leader_id;
        (is_blamed && latency["stage_us"].as_u64() > Some(20_000)).then_some(())
    })?;
    drop(throttles);

    let slow = voters.leader()?;
    let throttle = Throttle::new(&disks[slow.leader_id as usize - 1], 20)?;
    let next = voters.leader_after(slow.leader_epoch)?;
    assert_ne!(next.leader_id, slow.leader_id);
    voters.wait_for_log(slow.leader_id, &["the disks of the others are faster"]);
    drop(throttle);
    load.wait_for_acks(100);
    load.finish()
        .assert_all_kept(&read_all(&voters.bootstrap()));
    Ok(())
}
