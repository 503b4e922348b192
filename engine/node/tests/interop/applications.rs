//! Checks that applications which exit on a failed offset commit survive when leaders are killed or
//! stopped.

use crate::common::{TOPIC, TestResult, fault_voters, read_all};
use crate::interop::group::{wait_for_commit, wait_for_members};
use crate::interop::program::Program;
use crate::interop::toolchain::Toolchain;

fn outlive_ten_leaders(toolchain: Toolchain, program: &str) -> TestResult {
    let tools = toolchain.prepare();
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let mut application = Program::start(tools.command(program), &["commit", &bootstrap, TOPIC]);
    let member = wait_for_members(&voters, "readers", 1);
    for round in 0..10 {
        // The application is still processing these records when it loses its coordinator.
        voters.append(
            &(0..50)
                .map(|number| format!("{round}-{number}\n"))
                .collect::<String>(),
        )?;
        application.wait_for_lines(round * 50 + 1);
        let old = voters.leader()?;
        match round % 2 {
            0 => voters.kill(old.leader_id)?,
            _ => voters.stop(old.leader_id)?,
        }
        voters.leader_after(old.leader_epoch)?;
        voters.restart(old.leader_id)?;
    }
    let log = read_all(&bootstrap);
    application.wait_for_lines(log.len());
    wait_for_commit(&voters, "readers", log.last().expect("records").offset);
    assert_eq!(
        wait_for_members(&voters, "readers", 1),
        member,
        "it has joined again"
    );
    let values = log.into_iter().flat_map(|record| record.value);
    let values: Vec<String> = values.map(String::from_utf8).collect::<Result<_, _>>()?;
    assert_eq!(application.stop().0, values);
    Ok(())
}

#[test]
fn java_commit_sync_loop_survives_ten_leader_changes() -> TestResult {
    outlive_ten_leaders(Toolchain::Java, "Client.java")
}

#[test]
fn quix_streams_survives_ten_leader_changes() -> TestResult {
    outlive_ten_leaders(Toolchain::Quix, "application.py")
}
