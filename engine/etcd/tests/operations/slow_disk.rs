//! Tests an election that needs the vote of a member with a slow disk. The test needs root.

use crate::common::members::Members;
use quorate_testbed::{FailureDetection, ModelDisk};
use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

/// The most elections that one change of the leader may take. It allows for a candidate that has
/// yet to learn how slow a voter is, and for a split vote.
const ELECTIONS_MAX: u64 = 4;

fn raft_term(members: &Members, member: u16) -> u64 {
    let session = members.session(member);
    let status = members.wait_for("a status", || session.call("status {}").ok());
    status["raftTerm"].as_str().unwrap().parse().unwrap()
}

#[test]
fn killed_leader_is_replaced_while_a_flush_takes_800_ms() {
    ModelDisk::check_machine().unwrap();
    let disks = [(); 3].map(|()| ModelDisk::small_ext4(env!("CARGO_TARGET_TMPDIR")).unwrap());
    let members = Members::new(3, "").detection(FailureDetection::Default);
    for (member, disk) in disks.iter().enumerate() {
        let data = disk.path().join("data");
        fs::create_dir(&data).unwrap();
        symlink(data, members.path(&format!("m{member}.etcd"))).unwrap();
    }
    let mut members = members.started();
    let [leader, slow, fast] = members.roles();
    let mut session = members.session(fast);
    disks[usize::from(slow)].set_flush_time(Duration::from_millis(800));
    session.run("until puts a b c");
    let before = raft_term(&members, fast);
    members.kill(leader);
    session.run("until puts d \n until puts e \n until get {key: a, end: z} => {count: 5}");
    let elections = raft_term(&members, fast) - before;
    assert!(elections <= ELECTIONS_MAX, "{elections} elections");
    disks[usize::from(slow)].set_flush_time(Duration::ZERO);
}
