//! Tests an election that needs the vote of a node with a slow disk. This test needs root.

#[allow(dead_code)]
#[path = "embedded/quorum.rs"]
mod quorum;

use quorate_testbed::{FailureDetection, ModelDisk, wait_for};
use quorum::{Quorum, add, count, leader};
use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

/// The most elections that one change of the leader may take. It allows for a candidate that has
/// yet to learn how slow a voter is, and for a split vote.
const ELECTIONS_MAX: u32 = 4;

#[test]
fn lost_leader_is_replaced_while_a_flush_takes_800_ms() {
    ModelDisk::check_machine().unwrap();
    let disks = [(); 3].map(|()| ModelDisk::small_ext4(env!("CARGO_TARGET_TMPDIR")).unwrap());
    let (quorum, network) = Quorum::relayed(3);
    let quorum = quorum.detection(FailureDetection::Default);
    for (id, disk) in (0..).zip(&disks) {
        let data = disk.path().join("data");
        fs::create_dir(&data).unwrap();
        symlink(data, quorum.dir(id)).unwrap();
    }
    let nodes = quorum.start_all();
    let old = leader(&nodes);
    let [slow, fast] = [1, 2].map(|step| (old + step) % 3);
    disks[slow].set_flush_time(Duration::from_millis(800));
    assert_eq!([(); 3].map(|()| add(&nodes[fast])), [1, 2, 3]);
    let before = nodes[fast].status().epoch;

    // A node that is dropped would hand over, so the network makes it look like a killed one.
    let id = i32::try_from(old).unwrap();
    network.close(id);
    network.break_connections(id);
    network.cut_off(id, 0..3);
    wait_for("another leader", || {
        [slow, fast]
            .into_iter()
            .find(|id| nodes[*id].status().leads)
    });
    assert_eq!([(); 2].map(|()| add(&nodes[fast])), [4, 5]);
    assert_eq!(count(&nodes[slow]), 5);
    let elections = nodes[fast].status().epoch - before;
    assert!(elections <= ELECTIONS_MAX, "{elections} elections");
    disks[slow].set_flush_time(Duration::ZERO);
}
