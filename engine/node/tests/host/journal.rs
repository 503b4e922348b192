//! The raft loop does not wait for the journal of ext4. Needs root.

use crate::common::{Kind, LoopDisk, TestResult, pause, run, s, scratch_dir, skip, voters};

pub fn followers_commit_while_the_journal_of_the_leader_stands_still() -> TestResult {
    let dir = scratch_dir();
    let below = match LoopDisk::for_dev(dir.path(), "below", Kind::Ext4) {
        Ok(below) => below,
        Err(error) => return skip(&format!("no loop devices ({error})")),
    };
    let disk = LoopDisk::new(below.at(), "disk", Kind::Ext4)?;
    let settings = "internal.metadata.log.segment.bytes=4194304\nquorate.cores=fused\n\
                    quorum.leader.slow.disk.ms=0";
    let voters = voters(3).setting(settings).flush_method("parallel");
    let voters = voters.data_dir(1, &disk.data_dir()).start()?;
    if voters.leader()?.leader_id != 1 {
        voters.wait_until_caught_up(1)?;
        run(voters.transfer(1), "", s(30)).expect_success();
    }
    let epoch = voters.leader()?.leader_epoch;
    voters.append("first\n")?;
    let _frozen = below.freeze();
    // The journal begins its commit after 5 s, and holds the block with the file's time.
    (0..140).for_each(|_| pause(std::time::Duration::from_millis(50)));
    voters.append("second\n")?;
    assert_eq!(voters.leader()?.leader_epoch, epoch);
    Ok(())
}
