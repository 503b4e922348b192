//! Tests of members that return empty, after their removal, too early or too late.

use crate::common::members::Members;
use crate::common::{assert_has, pause};
use crate::membership::{add, join, own_id, wipe};
use quorate_testbed::FailureDetection;

fn three() -> Members {
    Members::new(3, "")
        .detection(FailureDetection::Default)
        .started()
}

#[test]
fn health_gated_rollout_can_wipe_every_member_in_turn() {
    let mut members = three();
    members.session(0).run("puts a");
    for member in 0..3 {
        members.kill(member);
        wipe(&members, member);
        join(&mut members, member);
        members.wait_for_health(member);
    }
    members.kill(0);
    members.session(2).run("until get {key: a} => {kvs: [a]}");
}

#[test]
fn two_emptied_members_serve_no_second_cluster_while_the_third_is_down() {
    let mut members = three();
    members.session(0).run("puts a");
    members.kill_all();
    members.shell("mv m0.etcd unmounted0; mv m1.etcd unmounted1");
    (0..2).for_each(|member| members.start(member));
    for member in 0..2 {
        members.wait_for_log(member, "all its voters run (quorum.founding=all)");
    }
    // Elapsed time is the input: a majority would bootstrap after 2 s and one election.
    pause(4000);
    assert_has(&members.curl(0, "/health", ""), "RAFT NO LEADER");

    members.kill(0);
    members.shell("rm -r m0.etcd; mv unmounted0 m0.etcd");
    members.start(0);
    members.start(2);
    members.session(1).run("until get {key: a} => {kvs: [a]}");
}

#[test]
fn pending_voter_that_cannot_be_promoted_is_unhealthy_but_serves_requests() {
    let mut members = Members::new(1, "").started();
    add(&members, &members.session(0), 1, false);
    // The leader gives no vote to a member that it does not reach at its peer URL.
    members.count = 2;
    members.flags = format!(
        "--initial-cluster-state=existing --listen-peer-urls={}",
        members.url(110)
    );
    members.start(1);
    let mut session = members.session(1);
    session.run("puts a \n members {} => {members: [{isLearner: ~}, {isLearner: ~}]}");
    assert_has(
        &session.call("get {key: health}").unwrap_err().text,
        "does not count yet",
    );
    for path in ["/health", "/readyz"] {
        assert_has(&members.curl(1, path, ""), "503");
    }
    join(&mut members, 1);
    members.wait_for_health(1);
    members.session(1).run("get {key: health}");
    members.wait_for_count(0, "etcd_network_active_peers{", 1);
}

#[test]
fn a_voter_that_accepts_no_connections_at_its_peer_url_is_unhealthy_but_serves() {
    let mut members = three();
    let follower = members.roles()[1];
    members.wait_for_health(follower);
    members.flags = format!("--listen-peer-urls={}", members.url(110));
    members.start(follower);
    let mut session = members.session(follower);
    session.run("until puts a");
    members.wait_for("a verdict", || {
        let refusal = session.call("get {key: health}").err()?;
        refusal.text.find("connect to this member's peer URL")
    });
    for (path, cause) in [("/health", "UNREACHABLE"), ("/readyz", "[-]peer_url")] {
        members.wait_for(cause, || members.curl(follower, path, "").find(cause));
    }
    assert!(members.curl(follower, "/livez", "").ends_with("200"));
    members.flags.clear();
    members.start(follower);
    members.wait_for_health(follower);
}

#[test]
fn removed_member_cannot_rejoin_whether_or_not_it_had_started() {
    let mut members = Members::new(1, "").started();
    let mut session = members.session(0);
    for has_started in [true, false] {
        let member = if has_started { 1 } else { 2 };
        let id = add(&members, &session, member, true);
        assert_eq!(format!("{:x}", id.parse::<u64>().unwrap()).len(), 16);
        if has_started {
            join(&mut members, member);
            members.session(member);
            members.kill(member);
            wipe(&members, member);
        }
        session.run(&format!("MemberRemove {{ID: {id}}}"));
        join(&mut members, member);
        assert!(!members.end_of(member));
        members.wait_for_log(member, "was removed. Run `etcdctl member add");
    }
}

#[test]
fn member_add_accepts_a_member_that_is_already_running() {
    let mut members = Members::new(1, "").started();
    join(&mut members, 1);
    let id = own_id(&members, 1);
    members
        .session(1)
        .run("get {key: health} => 14 rpc not supported for learner");
    assert_eq!(add(&members, &members.session(0), 1, false), id);
    members.session(1).run(&format!(
        "until status {{}} => {{isLearner: ~}}
         MemberAdd {{peerURLs: ['{}']}} => 9 Peer URLs already exists",
        members.url(101)
    ));
}

#[test]
fn a_second_process_with_the_name_of_a_running_voter_exits() {
    let mut members = three();
    let twin = members.roles()[1];
    let words = members
        .words(twin)
        .replace(&members.url(twin), &members.url(3))
        .replace(&members.url(100 + twin), &members.url(103))
        + " --data-dir twin --initial-cluster-state=existing";
    members.spawn(3, &mut members.command(&members.program, &words));
    assert!(!members.end_of(3));
    members.wait_for_log(3, "has already been bootstrapped");
    assert!(!members.log(3).contains("ready to serve"));
    members.session(twin).run("status {} => {isLearner: ~}");

    // While the voter is down, the process takes its place only on the operator's word.
    let id = own_id(&members, twin);
    members.kill(twin);
    members.spawn(3, &mut members.command(&members.program, &words));
    members.wait_for_log(3, "is listed with another peer URL");
    members
        .session((twin + 1) % 3)
        .run(&format!("until MemberPromote {{ID: {id}}}"));
    members.wait_for_health(3);
}

#[test]
fn a_wiped_voter_is_recognized_by_its_peer_url_under_a_new_name() {
    let mut members = three();
    let id = own_id(&members, 2);
    members.kill(2);
    let words = members.words(2).replace("m2", "renamed") + " --initial-cluster-state=existing";
    members.spawn(2, &mut members.command(&members.program, &words));
    members.wait_for_health(2);
    assert_eq!(own_id(&members, 2), id);
}

#[test]
fn learner_reconnects_after_all_other_members_were_replaced() {
    let mut members = Members::new(1, "").started();
    let first = own_id(&members, 0);
    add(&members, &members.session(0), 1, true);
    join(&mut members, 1);
    members.session(1);
    members.kill(1);
    add(&members, &members.session(0), 2, false);
    join(&mut members, 2);
    members.wait_for_health(2);
    members
        .session(2)
        .run(&format!("MemberRemove {{ID: {first}}} \n puts a"));
    assert!(members.end_of(0));
    members.count = 2;
    members.start(1);
    members.session(1).run("get {key: a} => {kvs: [a]}");
}

#[test]
fn member_list_on_the_peer_port_requires_a_peer_certificate() {
    let members = Members::new(1, "").secured().started();
    let get = |path: &str, flags: &str| {
        let url = members.url(100);
        members.shell(&format!(
            "curl -s --noproxy '*' --cacert ca.pem {flags} {url}{path} || true"
        ))
    };
    let peer = "--cert cert.pem --key key.pem";
    members.wait_for("the list", || get("/members", peer).find(r#""name":"m0""#));
    assert_has(&get("/version", peer), r#""etcdserver":"3."#);
    assert_eq!(get("/members", ""), "");
}

#[test]
fn unresponsive_peer_blocks_force_new_cluster_unless_assume_stopped_is_set() {
    let mut members = three();
    members.session(0).run("puts a");
    members.cluster.kill_all(&[0, 2]).unwrap();
    members.pause(1);
    "--force-new-cluster".clone_into(&mut members.flags);
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "--assume-stopped",
    );
    members.flags += " --assume-stopped";
    members.start(0);
    members.session(0).run("get {key: a} => {kvs: [a]}");
}
