//! The standard cluster setups for the binary under test, and common operations on them.

use super::{QUORATE, TestResult, assert_same_logs, pause};
use quorate_testbed::{Cluster, FailureDetection, Voters, VotersBuilder};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// The offset of the first client record in a quorum of `quorate start` that has had one leader.
pub const FIRST_OFFSET: i64 = 4;

/// Creates an empty cluster, for a test that builds the command lines of its nodes itself.
pub fn cluster() -> TestResult<Cluster> {
    Ok(Cluster::new(env!("CARGO_TARGET_TMPDIR"), "node-")?)
}

/// Describes voters that run `quorate start`, and whose leader no stall of the machine replaces.
///
/// `CORES=split` or `CORES=fused` chooses the event loops regardless of the number of CPUs, and
/// `CLIENT_LOOPS` sets the number of client loops.
pub fn voters(count: u16) -> VotersBuilder {
    // Each new node fills segments with zeros. At the default size, the nodes of parallel tests
    // saturate the disk, so they use the smallest size that users may configure.
    let mut builder = Cluster::servers(count)
        .program(QUORATE)
        .setting("metadata.log.segment.bytes=8388608");
    for (variable, key) in [
        ("CORES", "quorate.cores"),
        ("CLIENT_LOOPS", "quorate.client.loops"),
    ] {
        if let Ok(value) = std::env::var(variable) {
            builder = builder.setting(format!("{key}={value}"));
        }
    }
    builder
}

/// Describes a single voter that runs `quorate start`.
pub fn voter() -> VotersBuilder {
    voters(1)
}

/// Describes voters for a fault test. They run `quorate start` with the default timeouts.
pub fn fault_voters(count: u16) -> VotersBuilder {
    voters(count).failure_detection(FailureDetection::Default)
}

/// Describes fixed voters that run `quorate format` and `quorate server`.
///
/// Only tests of that setup use this: formatting, fixed voter lists, users in files, the switches
/// to newer log formats, and quorums that include Kafka's nodes.
pub fn fixed_voters(count: u16) -> VotersBuilder {
    voters(count).preformatted_static_voters()
}

/// Describes a single voter like [`fixed_voters`].
pub fn fixed_voter() -> VotersBuilder {
    fixed_voters(1)
}

/// Suspends the followers for the duration `alone`, kills the leader, and resumes them. They may
/// then hold records that were never acknowledged to a client.
pub fn kill_while_alone(voters: &mut Voters, leader: i32, alone: Duration) -> TestResult {
    let followers = voters.others(leader);
    for id in &followers {
        voters.pause(*id)?;
    }
    pause(alone);
    voters.kill(leader)?;
    for id in &followers {
        voters.resume(*id)?;
    }
    Ok(())
}

/// Stops all voters gracefully, and asserts that their logs are identical below the high watermark.
pub fn stop_and_compare(voters: &mut Voters) -> TestResult {
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    let end = voters.leader()?.high_watermark.0;
    voters.stop_all()?;
    let logs: Vec<_> = voters.ids().map(|id| voters.log_dir(id)).collect();
    assert_same_logs(&logs, end);
    Ok(())
}

/// Formats the current addresses of these nodes as a value for `controller.quorum.voters`.
pub fn voter_list(voters: &Voters, ids: &[i32]) -> String {
    let voter = |id: &i32| format!("{id}@{}", voters.peer_address(*id));
    ids.iter().map(voter).collect::<Vec<_>>().join(",")
}

/// Writes an executable shell script, which a test can use as a wrapper around the binary.
pub fn write_program(path: &Path, script: &str) -> TestResult {
    fs::write(path, format!("#!/bin/sh\n{script}\n"))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    Ok(())
}
