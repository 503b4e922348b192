//! Checks that the raft loop never blocks on the ext4 journal. The test needs root.

use crate::common::{
    FailureDetection, Kind, LoopDisk, TestResult, WAIT_TIMEOUT, pause, run, scratch_dir, skip,
    voters,
};

pub fn followers_commit_while_the_leaders_file_system_journal_stalls() -> TestResult {
    let dir = scratch_dir();
    let below = match LoopDisk::for_dev(dir.path(), "below", Kind::Ext4) {
        Ok(below) => below,
        Err(error) => return skip(&format!("no loop devices ({error})")),
    };
    let disk = LoopDisk::new(below.at(), "disk", Kind::Ext4)?;
    let settings = "internal.metadata.log.segment.bytes=4194304\nquorate.cores=fused\n\
                    log.flush.method=parallel";
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .setting(settings);
    let voters = voters.data_dir(1, &disk.data_dir()).start()?;
    if voters.leader()?.leader_id != 1 {
        voters.wait_until_caught_up(1)?;
        run(voters.transfer(1), "", WAIT_TIMEOUT).expect_success();
    }
    let epoch = voters.leader()?.leader_epoch;
    voters.append("first\n")?;
    let _frozen = below.freeze();
    // Elapsed time is the input here. After 5 s, ext4 starts a journal commit, which locks the
    // block that holds the segment's modification time.
    (0..140).for_each(|_| pause(std::time::Duration::from_millis(50)));
    voters.append("second\n")?;
    assert_eq!(voters.leader()?.leader_epoch, epoch);
    Ok(())
}
