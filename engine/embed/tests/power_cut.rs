//! Cuts the power to all disks of the `stored_counters` example. This test needs root.

#[allow(dead_code)]
#[path = "embedded/example.rs"]
mod example;
#[allow(dead_code)]
#[path = "embedded/quorum.rs"]
mod quorum;

use example::Example;
use quorate_testbed::{DiskModel, DiskSpeed, FileSystem, ModelDisk, wait_for};
use quorum::Quorum;

#[test]
fn stored_counters_apply_acknowledged_commands_exactly_once_across_power_cuts() {
    ModelDisk::check_machine().unwrap();
    let quorum = Quorum::of(3);
    let mut random = fastrand::Rng::with_seed(1);
    let model = DiskModel {
        bytes: 512 << 20,
        file_system: FileSystem::Ext4,
        has_write_cache: true,
        speed: DiskSpeed::UNLIMITED,
    };
    let parent = quorum.cluster.directory();
    let mut disks = [(); 3].map(|()| ModelDisk::new(parent, model).unwrap());
    let start = |disks: &[ModelDisk; 3]| {
        [0, 1, 2].map(|id| Example::start_in(&disks[id].path(), "stored_counters", &quorum, id))
    };
    let mut nodes = start(&disks);
    let mut lost_sectors = 0;
    for round in 1..=4 {
        assert_eq!(nodes[0].numbers("add done 1500"), [round * 1500]);
        if round % 2 == 0 {
            let [_] = nodes[1].numbers("snapshot");
        }
        let [before] = nodes[2].numbers("get open");
        nodes[1].send_line("add open 60000");
        let [seen] = wait_for("a part of them", || {
            Some(nodes[2].numbers("get open")).filter(|[sum]| *sum > before + 2000)
        });
        for disk in &disks {
            lost_sectors += disk.cut_power(|| random.bool());
        }
        drop(nodes);
        disks.iter_mut().for_each(|disk| disk.power_on().unwrap());
        nodes = start(&disks);
        let [sum] = nodes[1].numbers("add open 1");
        assert!((seen + 1..=before + 60_001).contains(&sum), "{seen} {sum}");
        for node in &mut nodes {
            assert_eq!(node.numbers("get done"), [round * 1500]);
            assert_eq!(node.numbers("get open"), [sum]);
            let [commands, _, restores] = node.numbers("work");
            assert!(commands <= sum - before, "{commands} were applied again");
            assert_eq!(restores, 0);
        }
    }
    assert!(lost_sectors > 0, "the cuts met no unflushed write");
}
