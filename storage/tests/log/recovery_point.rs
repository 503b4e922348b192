//! Checks that recovery after a kill scans the log only from the segment of its recovery point.

use crate::common::{config, open};
use quorate_raft::Offset;
use quorate_storage::LogCommand;
use quorate_storage::sim_disk::SimDisk;

#[test]
fn recovery_uses_a_recovery_point_at_any_offset_within_a_segment() {
    // A segment holds 11 batches, so the last case puts the recovery point on a segment boundary.
    for batches in 12..=22 {
        let disk = SimDisk::new();
        let mut driver = open(&disk, config(8192)).unwrap();
        driver.fill(1, batches, 700);
        let point = LogCommand::Prove(driver.producers());
        driver.writer.on_command(point);
        driver.run_until_idle().unwrap();
        driver.fill(1, 30 - batches, 700);
        drop(driver);
        let opened = open(&disk, config(8192)).unwrap().opened;
        assert_eq!(opened.log_end, Offset(30));
        assert_eq!(opened.report.read_from, Offset(11), "point at {batches}");
    }
}
