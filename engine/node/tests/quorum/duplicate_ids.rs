//! A change of the ACL files fails while two nodes share an id, because it could miss one of them.

use crate::common::{
    FailureDetection, Secured, TestResult, WAIT_TIMEOUT, fixed_voters, run, voters, wait_for,
};
use std::fs;

/// Two nodes share an id when a replacement starts before the old node has stopped.
#[test]
fn acl_change_fails_while_two_nodes_have_one_id() -> TestResult {
    change_rules_beside_a_second(2, false)
}

#[test]
fn acl_change_fails_while_a_copy_of_an_observer_runs() -> TestResult {
    change_rules_beside_a_second(2, true)
}

#[test]
fn acl_change_fails_while_a_node_has_the_id_of_the_leader() -> TestResult {
    change_rules_beside_a_second(1, false)
}

#[test]
fn acl_change_fails_while_a_node_duplicates_the_leaders_id_in_a_static_quorum() -> TestResult {
    let mut secured = Secured::of(
        fixed_voters(2)
            .failure_detection(FailureDetection::Fixed)
            .observers(1),
    )?;
    let voters = &mut secured.voters;
    let leader = voters.leader()?.leader_id;
    voters.stop(3)?;
    let meta = voters.data_dir(3).join("meta.properties");
    let setting = format!("node.id={leader}");
    fs::write(
        &meta,
        fs::read_to_string(&meta)?.replace("node.id=3", &setting),
    )?;
    voters.set(3, &setting)?;
    voters.start(3)?;
    // The duplicate takes itself for the leader after a restart. It resigns, which may cause an
    // election.
    wait_for("the leader refuses it", || {
        let problems = voters.try_leader()?.problems;
        problems
            .iter()
            .any(|one| one.kind == "refused")
            .then_some(())
    });
    let added = run(
        voters.client(&["acl", "add", "allow READ topic * bob"]),
        "",
        WAIT_TIMEOUT,
    );
    assert_eq!(added.status.code(), Some(1));
    assert!(added.stderr.contains("the leader refuses it"), "{added:?}");
    Ok(())
}

fn change_rules_beside_a_second(id: i32, is_copy: bool) -> TestResult {
    let setting = format!("node.id={id}");
    let mut secured = Secured::of(voters(1).observers(2))?;
    let voters = &mut secured.voters;
    run(voters.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    wait_for("both observers have started", || {
        (voters.describe(1)?.observers.len() == 2).then_some(())
    });
    voters.stop(3)?;
    let meta = voters.data_dir(3).join("meta.properties");
    fs::write(
        &meta,
        fs::read_to_string(&meta)?.replace("node.id=3", &setting),
    )?;
    if is_copy {
        fs::copy(voters.data_dir(id).join("meta.properties"), &meta)?;
    }
    voters.set(3, &setting)?;
    let leader = voters.listener(1, "CONTROLLER");
    voters.set(3, &format!("controller.quorum.bootstrap.servers={leader}"))?;
    voters.start(3)?;
    wait_for("the leader knows both", || {
        let quorum = voters.describe(1)?;
        (quorum.current_voters.iter().chain(&quorum.observers))
            .filter(|one| one.replica_id == id)
            .nth(1)
            .map(drop)
    });
    let add = voters.client(&["acl", "add", "allow READ topic * bob"]);
    let added = run(add, "", WAIT_TIMEOUT);
    assert_eq!(added.status.code(), Some(1));
    assert!(
        added
            .stderr
            .contains(&format!("a second node with id {id}")),
        "{added:?}"
    );
    Ok(())
}
