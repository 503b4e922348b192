//! Consumer tests that need only one representative client, or that are specific to one client.

use crate::common::{
    FIRST_OFFSET, TOPIC, TestResult, commit_offset, committed_offset, read_all, voter, voters,
    wait_for,
};
use crate::interop::check::assert_read;
use crate::interop::group::{wait_for_commit, wait_for_members};
use crate::interop::program::Program;
use crate::interop::toolchain::Toolchain;
use crate::interop::{CONFLUENT, GROUP};
use std::time::Instant;

#[test]
fn standby_consumer_resumes_at_the_offset_of_a_killed_group_member() -> TestResult {
    let python = Toolchain::Python.prepare();
    let voters = voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let session = "session.timeout.ms=6000";
    let heartbeat = "heartbeat.interval.ms=500";
    let arguments = ["subscribe", &bootstrap, TOPIC, session, heartbeat];
    let mut members =
        [(); 2].map(|()| Program::start(python.command(CONFLUENT.program), &arguments));
    wait_for_members(&voters, GROUP, 2);
    voters.append("first\nsecond\n")?;
    let before = read_all(&bootstrap);
    wait_for_commit(&voters, GROUP, before[1].offset);
    wait_for("the output of the reading member", || {
        members.iter().find(|member| member.line_count() > 0)
    });
    members.sort_by_key(Program::line_count);
    let [waiting, reading] = members;
    assert_read(&reading.stop_after(before[1].offset).0, &before);

    // Only the session timeout removes the dead member in time: a rebalance waits five minutes.
    let killed = Instant::now();
    voters.append("third\n")?;
    let after = &read_all(&bootstrap)[before.len()..];
    assert_read(&waiting.stop_after(after[0].offset).0, after);
    println!(
        "with {session}, the other member read after {:?}",
        killed.elapsed()
    );
    Ok(())
}

#[test]
fn kafka_go_shows_no_control_records_and_waits_at_the_end_of_the_log() -> TestResult {
    let go = Toolchain::Go.prepare();
    let mut voter = voter().start()?;
    for offset in [1, 2] {
        voter.append("one\ntwo\n")?;
        assert!(commit_offset(voter.port(1), GROUP, offset).is_none());
        voter.stop(1)?;
        voter.start_all()?;
        assert_eq!(committed_offset(&voter, GROUP), Some(offset));
    }
    // The log ends with a commit, an election and another commit.
    assert!(commit_offset(voter.port(1), GROUP, 3).is_none());
    let arguments = ["idle", &voter.bootstrap(), TOPIC, "4"];
    let (mut printed, _) = Program::start(go.command("kafka-go"), &arguments).finish();
    let fetches: u32 = printed.pop().expect("a last line").parse()?;
    let records = read_all(&voter.bootstrap());
    assert_eq!(records[0].offset, FIRST_OFFSET, "the first record");
    assert_read(&printed, &records);
    // At the end of the log, each Fetch should wait for almost a second.
    assert!(fetches < 15, "{fetches} fetches in three seconds");
    Ok(())
}

#[test]
fn sarama_lists_the_topic() -> TestResult {
    let go = Toolchain::Go.prepare();
    let voters = voters(3).start()?;
    let arguments = ["topics", &voters.bootstrap(), TOPIC];
    let (listed, _) = Program::start(go.command("sarama"), &arguments).finish();
    assert_eq!(listed, [format!("{TOPIC} 1 3")]);
    Ok(())
}
