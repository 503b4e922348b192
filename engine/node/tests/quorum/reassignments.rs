//! Tests voter changes that directly follow a failure, and the exit codes that scripts rely on.

use crate::common::{
    CommandResult, FailureDetection, TestResult, WAIT_TIMEOUT, fixed_voters, run, scrape, voters,
    wait_for,
};
use quorate_client as client;
use quorate_client::Client;
use quorate_raft::NodeId;
use quorate_testbed::{Voters, VotersBuilder};
use quorate_wire::ListenerKind;
use std::{fs, thread};

/// Starts a quorum, and waits until all its nodes have caught up.
fn caught_up(voters: VotersBuilder) -> TestResult<Voters> {
    let voters = voters.start()?;
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    Ok(voters)
}

fn quorum(voters: &Voters, arguments: &str) -> CommandResult {
    let arguments: Vec<&str> = ["quorum"].into_iter().chain(arguments.split(' ')).collect();
    run(voters.client(&arguments), "", WAIT_TIMEOUT)
}

fn voter_ids(voters: &Voters) -> TestResult<Vec<NodeId>> {
    let described = voters.leader()?.current_voters;
    Ok(described.iter().map(|voter| voter.replica_id).collect())
}

#[test]
fn reassignment_just_after_a_voter_hangs_leaves_a_working_quorum() -> TestResult {
    let voters = caught_up(voters(3).failure_detection(FailureDetection::Fixed))?;
    let leader = voters.leader()?.leader_id;
    let [live, hung] = voters.others(leader)[..] else {
        panic!("three voters")
    };
    // The commands get only the leader's address, so that they do not wait for the paused node.
    let at_leader = |arguments: String| {
        let arguments = format!(
            "quorum {arguments} --bootstrap-server {}",
            voters.address(leader)
        );
        crate::common::quorate(&arguments.split(' ').collect::<Vec<_>>(), "", WAIT_TIMEOUT)
    };
    voters.pause(hung)?;
    thread::scope(|scope| {
        let removal = scope.spawn(|| at_leader(format!("remove-voter --id {live}")));
        let reassignment = at_leader(format!("reassign --voters {leader},{hung}"));
        for refused in [reassignment, removal.join().expect("no panic")] {
            assert!(!refused.status.success(), "{refused:?}");
            assert!(
                refused.stderr.contains("fewer than a majority"),
                "{refused:?}"
            );
        }
    });
    let said = at_leader(format!("reassign --voters {leader} --wait")).expect_success();
    assert!(
        said.ends_with(&format!("voters {leader}   no reassignment\n")),
        "{said}"
    );
    Ok(())
}

#[test]
fn waiting_for_a_reassignment_fails_if_another_request_cancels_it() -> TestResult {
    let mut voters = caught_up(voters(3).observers(1))?;
    voters.kill(4)?;
    quorum(&voters, "reassign --voters 1,2,3,4").expect_success();
    let before = voters.leader()?;
    quorum(&voters, "reassign --voters 1,2,3,4").expect_success();
    let after = voters.leader()?;
    if after.leader_epoch == before.leader_epoch {
        assert_eq!(after.high_watermark, before.high_watermark, "one record");
    }

    let addresses = [("127.0.0.1".to_owned(), voters.port(1))];
    let info = client::run(async {
        Client::connect(&addresses, ListenerKind::Client)
            .await?
            .quorum_info()
            .await
    })??;
    for (target, voter) in info.target_voters.iter().zip(&info.voters) {
        assert!(target.log_end_offset.is_some() && target.last_caught_up_ms.is_some());
        assert_eq!(target.log_end_offset, voter.log_end_offset);
    }
    assert_eq!(info.target_voters.len(), 4);
    let wait_for_metric = |value: f64| {
        wait_for("the metric of the reassignment", || {
            let samples = scrape(&voters.admin_address(1));
            (samples.get("quorate_reassignment_in_progress") == Some(&value)).then_some(())
        });
    };
    wait_for_metric(1.0);

    let waited = thread::scope(|scope| {
        let waiter = scope.spawn(|| quorum(&voters, "reassign --voters 4,1,2,3 --wait"));
        wait_for("the new target", || {
            (voters.try_leader()?.targets.first()?.replica_id == 4).then_some(())
        });
        quorum(&voters, "reassign --cancel --wait").expect_success();
        waiter.join().expect("no panic")
    });
    wait_for_metric(0.0);
    assert!(!waited.status.success(), "{waited:?}");
    assert!(
        waited.stderr.contains("cancelled or replaced"),
        "{waited:?}"
    );
    assert_eq!(voter_ids(&voters)?, [1, 2, 3]);
    Ok(())
}

#[test]
fn disk_replacement_is_reported_done_only_once_the_new_directory_is_a_voter() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    quorum(&voters, "upgrade").expect_success();
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    let lost = voters.others(voters.leader()?.leader_id)[0];
    let meta = voters.data_dir(lost).join("meta.properties");
    let property = |key: &str| -> TestResult<String> {
        let text = fs::read_to_string(&meta)?;
        let value = text.lines().find_map(|line| line.strip_prefix(key));
        Ok(value.expect("the key").to_owned())
    };
    let described = |voters: &Voters| -> TestResult<serde_json::Value> {
        let json = quorum(voters, "describe --json").expect_success();
        let json: serde_json::Value = serde_json::from_str(&json)?;
        Ok(json["voters"][usize::try_from(lost)? - 1]["directory_id"].clone())
    };
    assert_eq!(described(&voters)?, property("directory.id=")?);
    let cluster_id = format!("--cluster-id={}", property("cluster.id=")?);
    voters.kill(lost)?;
    fs::remove_file(&meta)?;
    fs::remove_dir_all(voters.log_dir(lost))?;
    let config = voters.config(lost).display().to_string();
    let format = [
        "format",
        "--config",
        &config,
        &cluster_id,
        "--flush-method",
        "parallel",
    ];
    crate::common::quorate(&format, "", WAIT_TIMEOUT).expect_success();

    let early = quorum(&voters, "reassign --voters 1,2,3 --wait");
    assert!(!early.status.success(), "{early:?}");
    assert!(
        early.stderr.contains("start it, and try again"),
        "{early:?}"
    );
    voters.start(lost)?;
    wait_for("the new directory fetches", || {
        (!voters.try_leader()?.observers.is_empty()).then_some(())
    });
    quorum(&voters, "reassign --voters 1,2,3 --wait").expect_success();
    assert_eq!(described(&voters)?, property("directory.id=")?);
    Ok(())
}
