//! Tests a member that has applied writes which a rollback of the other members has undone. It
//! refuses their log, and must then claim neither a current state nor a leader.

use crate::common::assert_has;
use crate::common::members::Members;
use quorate_testbed::FailureDetection;

/// Starts three members, and returns them with the leader and the two followers. The first two of
/// those have a snapshot of their volume, which lacks the later writes.
fn cluster_with_snapshots() -> (Members, [u16; 3]) {
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let members = members.started();
    let roles = members.roles();
    members.session(roles[0]).run("until puts old");
    for member in &roles[..2] {
        members.wait_for_health(*member);
        members.pause(*member);
        members.shell(&format!("cp -a m{member}.etcd snapshot{member}"));
        members.resume(*member);
    }
    let mut late = members.session(roles[2]);
    (0..40).for_each(|_| late.run("until puts undone"));
    late.run("until get {key: undone} => {kvs: [undone]}");
    (members, roles)
}

fn roll_back(members: &mut Members, early: [u16; 2]) {
    early.iter().for_each(|member| members.kill(*member));
    for member in early {
        members.shell(&format!(
            "rm -r m{member}.etcd; mv snapshot{member} m{member}.etcd"
        ));
        members.start(member);
    }
    members.session(early[0]).run("until puts new");
}

fn assert_claims_nothing(members: &Members, late: u16) {
    members.wait_for_log(late, "rolled back");
    members.wait_for("the loss of the leader", || {
        let metrics = members.curl(late, "/metrics", "");
        (!metrics.contains("\netcd_server_has_leader 1")).then_some(())
    });
    let read = members.curl(late, "/v3/kv/range", r#"{"key":"dW5kb25l"}"#);
    assert!(!read.ends_with("200"), "{read}");
    for (path, code) in [("/health", "503"), ("/readyz", "503"), ("/livez", "200")] {
        let response = members.curl(late, path, "");
        assert!(response.ends_with(code), "{path}: {response}");
    }
}

#[test]
fn member_that_starts_after_a_rollback_serves_no_read_of_an_undone_write() {
    let (mut members, [first, second, late]) = cluster_with_snapshots();
    members.stop(late);
    roll_back(&mut members, [first, second]);
    members.start(late);
    assert_claims_nothing(&members, late);
}

#[test]
fn member_that_runs_through_a_rollback_confirms_no_progress_and_forwards_no_write() {
    let (mut members, [first, second, late]) = cluster_with_snapshots();
    let mut session = members.session(late);
    session.run("watch {key: a}\nsend {progress_request: {}}\nnext => {watch_id: -1}");
    members.pause(late);
    roll_back(&mut members, [first, second]);
    members.resume(late);
    assert_claims_nothing(&members, late);

    session.run("send {progress_request: {}}\nquiet");
    let status = session.call("status {}").unwrap();
    assert_has(&status["errors"].to_string(), "no leader");
    assert!(session.call("put {key: lost, value: v}").is_err());
    members
        .session(first)
        .run("until get {key: a, end: z} => {kvs: [new, old]}");
}
