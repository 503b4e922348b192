//! Tests which signals stop a node, and in which state they leave its directory.

use crate::common::{TestResult, WAIT_TIMEOUT, quorate, voters};
use rustix::process::Signal;

#[test]
fn sighup_is_logged_and_the_node_continues() -> TestResult {
    let mut voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    voters.signal(leader, Signal::HUP)?;
    voters.wait_for_log(leader, &["SIGHUP"]);
    voters.append("after SIGHUP\n")?;
    voters.wait_until_caught_up(leader)?;
    voters.stop_all()?;
    Ok(())
}

/// The followers are paused, so the leader would keep waiting for a successor.
#[test]
fn second_signal_skips_the_leadership_transfer_and_closes_the_log_cleanly() -> TestResult {
    let mut voters = voters(3).start()?;
    voters.append("a line\n")?;
    let leader = voters.leader()?.leader_id;
    for id in voters.others(leader) {
        voters.wait_until_caught_up(id)?;
    }
    for id in voters.others(leader) {
        voters.pause(id)?;
    }
    // The signals differ, because the kernel may merge two identical ones.
    voters.signal(leader, Signal::TERM)?;
    voters.signal(leader, Signal::INT)?;
    let status = voters.wait_for_end(leader)?;
    let log = voters.log(leader);
    // The kernel decides which signal is delivered first.
    assert!(matches!(status.code(), Some(130 | 143)), "{status}: {log}");
    assert!(log.contains("without handing over leadership"), "{log}");
    let last = log.lines().last().expect("a line");
    assert!(last.starts_with("quorate: a second signal"), "{log}");
    let dir = voters.log_dir(leader);
    assert!(dir.join(".quorate_cleanshutdown").exists(), "{log}");
    let verify = ["log".as_ref(), "verify".as_ref(), dir.as_os_str()];
    let verified = quorate(&verify, "", WAIT_TIMEOUT).expect_success();
    assert!(verified.contains(" closed cleanly"), "{verified}");
    Ok(())
}
