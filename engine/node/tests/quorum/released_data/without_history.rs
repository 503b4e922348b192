//! Tests that directories of release 0.2.0, which have no history id, are protected from a voter
//! that has lost its data. The nodes compare their first batches, epochs and voters instead.

use super::fixtures;
use super::quorums::{Contents, as_in_fixtures, keys_in_log};
use crate::common::{TestResult, WAIT_TIMEOUT, assert_refused, fixed_voters, quorate, wait_for};
use crate::quorum::histories::{format_anew, replace_voters_by_bootstrap_servers, stored_history};
use quorate_testbed::Voters;
use std::fs;
use std::path::Path;

/// The first build of release 0.2.0, which has only static voters.
const STATIC_BUILD: &str = "ed5a09c";
/// The second build of release 0.2.0, which can keep the voters in the log.
const DYNAMIC_BUILD: &str = "ab2ce7c";

/// Loads a fixture whose voters are in the log. Then reformats voter 1 as a quorum of its own, with
/// the additional `flags`, and starts it.
fn with_reformatted_first_voter(fixture: &Path, flags: &[&str]) -> TestResult<(Voters, Contents)> {
    let mut voters = as_in_fixtures(fixed_voters(3)).configure()?;
    replace_voters_by_bootstrap_servers(&mut voters)?;
    let contents = Contents::load(fixture, &voters)?;
    format_anew(&voters, 1, &[&["--standalone"], flags].concat());
    voters.start(1)?;
    Ok((voters, contents))
}

/// Asserts that voters 2 and 3 refuse to follow voter 1, and keep their keys.
fn assert_others_keep(contents: &Contents, voters: &mut Voters) -> TestResult {
    for id in [2, 3] {
        voters.start(id)?;
        voters.wait_for_log(id, &["another history"]);
    }
    voters.kill(1)?;
    assert_eq!(keys_in_log(voters), contents.keys);
    Ok(())
}

fn assert_recover_sees_different_histories(voters: &Voters, ids: [i32; 2]) {
    let dirs = ids.map(|id| voters.data_dir(id).display().to_string());
    let recover = ["recover", "--plan", "--dir", &dirs[0], "--dir", &dirs[1]];
    let result = quorate(&recover, "", WAIT_TIMEOUT);
    assert_refused(&result, &["different histories"]);
}

#[test]
fn voters_do_not_follow_a_reformatted_voter() -> TestResult {
    let fixture = fixtures("added-voters").unpack(DYNAMIC_BUILD);
    let (mut voters, contents) = with_reformatted_first_voter(fixture.path(), &[])?;
    voters.append(&"other\n".repeat(200))?;
    voters.start(2)?;
    voters.start(3)?;
    voters.wait_for_log(1, &["Resigned", "count this node among them"]);
    voters.kill(1)?;
    assert_eq!(keys_in_log(&voters), contents.keys);
    Ok(())
}

#[test]
fn restored_voter_does_not_overwrite_the_other_logs() -> TestResult {
    let fixture = fixtures("added-voters").unpack(DYNAMIC_BUILD);
    let backup = fixture.path().join("backup").display().to_string();
    let (mut voters, contents) =
        with_reformatted_first_voter(fixture.path(), &["--from", &backup])?;
    assert_others_keep(&contents, &mut voters)
}

#[test]
fn reformatted_voter_does_not_overwrite_compacted_logs() -> TestResult {
    let fixture = fixtures("compacted").unpack(DYNAMIC_BUILD);
    let (mut voters, contents) = with_reformatted_first_voter(fixture.path(), &[])?;
    voters.append(&"other\n".repeat(2000))?;
    voters.stop(1)?;
    assert_recover_sees_different_histories(&voters, [1, 2]);
    voters.start(1)?;
    assert_others_keep(&contents, &mut voters)
}

#[test]
fn wiped_voter_cannot_elect_a_lagging_voter() -> TestResult {
    let mut voters = as_in_fixtures(fixed_voters(3)).configure()?;
    let fixture = fixtures("static-voters").unpack(STATIC_BUILD);
    let contents = Contents::load(fixture.path(), &voters)?;
    let (intact, wiped, lagging) = (1, 2, 3);
    format_anew(&voters, wiped, &[]);
    voters.start(wiped)?;
    voters.start(lagging)?;
    wait_for("two failed elections", || {
        (voters.log(lagging).matches("Prospective").count() > 4).then_some(())
    });
    assert!(voters.try_leader().is_none());
    voters.start(intact)?;
    assert_eq!(keys_in_log(&voters), contents.keys);
    Ok(())
}

#[test]
fn last_intact_voter_keeps_its_log_despite_two_wiped_voters() -> TestResult {
    let mut voters = as_in_fixtures(fixed_voters(3)).configure()?;
    let fixture = fixtures("static-voters").unpack(STATIC_BUILD);
    Contents::load(fixture.path(), &voters)?;
    for id in [2, 3] {
        format_anew(&voters, id, &[]);
        // The new log begins in a later epoch, as after a split vote.
        let state = r#"{"leaderId":-1,"leaderEpoch":50,"votedId":-1,"appliedOffset":0,
            "clusterId":"","currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}],
            "data_version":0}"#;
        fs::write(voters.log_dir(id).join("quorum-state"), state)?;
        voters.start(id)?;
    }
    voters.append("other\n")?;
    assert_eq!(stored_history(&voters, 2), stored_history(&voters, 3));
    voters.stop_all()?;
    assert_recover_sees_different_histories(&voters, [2, 1]);
    (1..=3).rev().try_for_each(|id| voters.start(id))?;
    voters.wait_for_log(1, &["another history"]);
    voters.stop(1)?;
    assert!(!voters.log(1).contains("truncating the log"));
    Ok(())
}
