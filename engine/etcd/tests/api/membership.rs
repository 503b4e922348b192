//! Tests of the membership RPCs, of `--force-new-cluster`, and of changing a member's name or URL.

use crate::common::assert_has;
use crate::common::members::{FOUND_WITH_MAJORITY, Members, id};
use crate::common::script::Session;
use quorate_testbed::FailureDetection;
use serde_json::Value;
use std::fs;

const JOINS: &str = "--initial-cluster-state=existing";
const TOO_FEW: &str = "2 re-configuration failed due to not enough started members";

/// Calls MemberAdd with the peer URL of `member`, and returns the assigned member ID.
pub fn add(members: &Members, session: &Session, member: u16, is_learner: bool) -> String {
    let url = members.url(100 + member);
    let call = format!("MemberAdd {{peerURLs: ['{url}'], isLearner: {is_learner}}}");
    text(&session.call(&call).unwrap()["member"]["ID"])
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

pub fn own_id(members: &Members, member: u16) -> String {
    text(&members.session(member).call("status {}").unwrap()["header"]["member_id"])
}

pub fn join(members: &mut Members, member: u16) {
    members.count = members.count.max(member + 1);
    JOINS.clone_into(&mut members.flags);
    members.start(member);
}

pub fn wipe(members: &Members, member: u16) {
    fs::remove_dir_all(members.path(&format!("m{member}.etcd"))).unwrap();
}

#[test]
fn a_cluster_grows_to_three_and_shrinks_to_its_last_member() {
    let mut members = Members::new(1, "")
        .detection(FailureDetection::Fixed)
        .started();
    let mut first = members.session(0);
    let first_id = own_id(&members, 0);
    let second = add(&members, &first, 1, false);
    // An added voter does not count toward the quorum until it has started.
    first.run(&format!(
        "puts a
         MemberRemove {{ID: {first_id}}} => {TOO_FEW}
         MemberPromote {{ID: {second}}} => 9 can only promote a learner member
         MemberAdd {{peerURLs: ['{}']}} => {TOO_FEW}",
        members.url(102)
    ));
    join(&mut members, 1);
    assert_eq!(own_id(&members, 1), second);
    members.session(1).run("until status {} => {isLearner: ~}");
    let third = add(&members, &first, 2, true);
    let promote = format!("MemberPromote {{ID: {third}}}");
    first.run(&format!(
        "{promote} => 9 can only promote a learner member which is in sync with leader
         MemberAdd {{peerURLs: ['{}'], isLearner: true}} => 9 too many learner members in cluster",
        members.url(103)
    ));
    join(&mut members, 2);
    members.session(2).run("status {} => {isLearner: true}");
    first.run(&format!(
        "{promote} => {{members: [{{isLearner: ~}}, {{isLearner: ~}}, {{isLearner: ~}}]}}"
    ));
    // The leader removes itself, and still responds.
    let leader = members.roles()[0];
    let removal = format!("MemberRemove {{ID: {}}}", own_id(&members, leader));
    let next = (leader + 1) % 3;
    (members.session(leader)).run(&format!("{removal} => {{members: [{{}}, {{}}]}}"));
    assert!(members.end_of(leader));
    members.start(leader);
    assert!(members.end_of(leader));
    let log = members.log(leader);
    assert_eq!(
        log.matches("has been permanently removed from the cluster")
            .count(),
        2
    );
    let last = (leader + 2) % 3;
    let next_id = own_id(&members, next);
    members.session(last).run(&format!(
        "{removal} => 5 member not found \n MemberRemove {{ID: {next_id}}} => {{members: [{{}}]}}"
    ));
    assert!(members.end_of(next));
    members.start(last);
    members
        .session(last)
        .run("puts b \n get {key: a} => {kvs: [a]}");
}

#[test]
fn a_member_that_has_lost_its_disk_is_removed_and_added_with_a_new_id() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Fixed)
        .started();
    let [old, other] = [2, 1].map(|one| own_id(&members, one));
    let mut session = members.session(0);
    members.kill(2);
    wipe(&members, 2);
    // The outage outlasts the fetch timeout, after which the member counts as unreachable.
    session.run(&format!(
        "until puts a
         pause 3000
         MemberRemove {{ID: {other}}} => 14 unhealthy cluster
         MemberRemove {{ID: {old}}} => {{members: [{{}}, {{}}]}}"
    ));
    join(&mut members, 2);
    assert!(!members.end_of(2));
    members.wait_for_log(2, "Run `etcdctl member add m2");
    let new = add(&members, &session, 2, false);
    join(&mut members, 2);
    assert!(own_id(&members, 2) == new && new != old);
    members.session(2).run("until status {} => {isLearner: ~}");
    members.wait_for_log(2, "established TCP streaming connection with remote peer");
    // After a second disk loss, MemberPromote succeeds although the leader needs no such call.
    members.kill(2);
    wipe(&members, 2);
    join(&mut members, 2);
    assert_eq!(own_id(&members, 2), new);
    session.run(&format!("until MemberPromote {{ID: {new}}}"));
    members.kill(0);
    members.session(2).run("until puts b");
}

#[test]
fn member_removed_while_down_exits_without_serving() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    let id = own_id(&members, 2);
    members.kill(2);
    (members.session(0)).run(&format!("until MemberRemove {{ID: {id}}}"));
    members.start(2);
    assert!(members.end_of(2));
    let log = members.cluster.log_since_start(2);
    assert!(log.contains("permanently removed") && !log.contains("ready to serve"));
}

#[test]
fn an_initial_member_that_never_ran_is_listed_and_can_be_removed() {
    let mut members = Members::new(3, FOUND_WITH_MAJORITY).detection(FailureDetection::Fixed);
    (0..2).for_each(|member| members.start(member));
    let mut session = members.session(0);
    let absent = i64::from_str_radix(&id(2).to_string(), 16).unwrap();
    assert_has(
        &session.call("members {}").unwrap().to_string(),
        &members.url(102),
    );
    let voter = session.call("MemberAdd {peerURLs: ['http://127.0.0.1:1']}");
    assert_has(&voter.unwrap_err().text, "has never run");
    session.run(&format!(
        "MemberAdd {{peerURLs: [' {}']}} => 9 Peer URLs already exists
         MemberAdd {{peerURLs: [nowhere]}} => 3 given member URLs are invalid
         MemberAdd {{}} => 3 given member URLs are invalid
         MemberAdd {{peerURLs: ['http://127.0.0.1:1/']}} => 3 given member URLs are invalid
         MemberUpdate {{ID: 5, peerURLs: ['http://127.0.0.1:1']}} => 5 member not found",
        members.url(102).to_uppercase()
    ));
    let learner = add(&members, &session, 3, true);
    join(&mut members, 3);
    let list = members.session(3).call("members {}").unwrap().to_string();
    assert_eq!(list.matches("isLearner").count(), 1, "{list}");
    session.run(&format!(
        "until MemberRemove {{ID: {absent}}} \n until MemberPromote {{ID: {learner}}}"
    ));
}

#[test]
fn an_added_learner_stays_listed_while_it_is_down() {
    let mut members = Members::new(1, "").started();
    let mut session = members.session(0);
    let learner = add(&members, &session, 1, true);
    join(&mut members, 1);
    members.session(1);
    members.kill(1);
    // The outage outlasts the 10 s after which a silent learner that nobody added is unlisted.
    session.run(&format!(
        "pause 11500
         members {{}} => {{members: [{{}}, {{}}]}}
         MemberRemove {{ID: {learner}}} => {{members: [{{name: m0}}]}}"
    ));
}

#[test]
fn renamed_member_keeps_its_id_and_adopts_an_updated_peer_url() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Fixed)
        .started();
    let id = own_id(&members, 2);
    let moved = members.url(110);
    (members.session(0)).run(&format!("MemberUpdate {{ID: {id}, peerURLs: ['{moved}']}}"));
    members.wait_for_log(2, "from its next start");
    members.stop(2);
    let swapped = format!(
        "{} --data-dir=m2.etcd",
        members.words(1).replace(&members.url(1), &members.url(2))
    );
    assert_has(
        &members.run(&swapped).unwrap_err(),
        "belongs to the member m2",
    );
    members.flags = format!("--name=other --data-dir=m2.etcd --listen-peer-urls={moved}");
    members.flags += " --initial-cluster=";
    members.start(2);
    assert_eq!(own_id(&members, 2), id);
    let list = members
        .session(0)
        .call("members {linearizable: true}")
        .unwrap();
    let own = list["members"]
        .as_array()
        .unwrap()
        .iter()
        .find(|one| one["ID"] == id);
    assert!(own.is_some_and(|own| own["name"] == "other" && own["peerURLs"][0] == moved));
    // Make the member the leader, to prove that its peers reach it at the new URL.
    members.wait_for("its lead", || {
        let _ = (members.session(members.roles()[0])).call(&format!("move {{targetID: {id}}}"));
        (members.roles()[0] == 2).then_some(())
    });
    members.session(0).run("puts a");
}

#[test]
fn sole_member_accepts_a_joiner_after_a_peer_url_fix_without_a_restart() {
    let mut members = Members::new(1, "").detection(FailureDetection::Fixed);
    let wrong = members.url(100).replace("127.0.0.1", "127.0.0.9");
    members.flags = format!("--initial-advertise-peer-urls={wrong} --initial-cluster=m0={wrong}");
    members.start_all();
    let id = own_id(&members, 0);
    let right = members.url(100);
    (members.session(0)).run(&format!("MemberUpdate {{ID: {id}, peerURLs: ['{right}']}}"));
    members.wait_for("the second start", || {
        members.log(0).matches("ready to serve").nth(1).map(drop)
    });
    add(&members, &members.session(0), 1, false);
    join(&mut members, 1);
    (members.session(1)).run("until status {} => {isLearner: ~} \n puts a");
}

#[test]
fn member_that_was_down_does_not_undo_a_peer_url_update() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    let id = own_id(&members, 2);
    let right = members.url(102);
    let update = |url: &str| format!("until MemberUpdate {{ID: {id}, peerURLs: ['{url}']}}");
    (members.session(2)).run(&update(&right.replace("127.0.0.1", "127.0.0.9")));
    members.stop(2);
    members.session(0).run(&update(&right));
    members.start(2);
    members.wait_for("its second start", || {
        members.log(2).matches("ready to serve").nth(2).map(drop)
    });
    let list = members.session(0).call("members {linearizable: true}");
    assert_has(&list.unwrap().to_string(), &right);
}

#[test]
fn members_reconnect_after_all_peer_urls_change_at_once() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    for member in 0..3 {
        let id = own_id(&members, member);
        let moved = members.url(110 + member);
        (members.session(0)).run(&format!("MemberUpdate {{ID: {id}, peerURLs: ['{moved}']}}"));
    }
    (0..3).for_each(|member| members.session(member).run("get {key: a}"));
    (0..3).for_each(|member| members.stop(member));
    for member in 0..2 {
        members.flags = format!("--listen-peer-urls={}", members.url(110 + member));
        members.start(member);
    }
    members.session(0).run("until puts a");
}

#[test]
fn peer_urls_can_switch_to_https_one_member_at_a_time() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    members.write_certificates();
    let tls = "--peer-cert-file=cert.pem --peer-key-file=key.pem --peer-trusted-ca-file=ca.pem";
    let urls = [100, 101, 102].map(|port| members.url(port).replace("http", "https"));
    for is_mixed in [true, false] {
        for (member, url) in (0..).zip(&urls) {
            let id = own_id(&members, member);
            let update = format!("until MemberUpdate {{ID: {id}, peerURLs: ['{url}']}}");
            members.stop(member);
            members.session((member + 1) % 3).run(&update);
            members.flags = format!(
                "{tls} --listen-peer-urls={url} --quorate quorate.plaintext.peers={is_mixed}"
            );
            members.start(member);
            members.session(member).run("until puts a");
        }
    }
}

#[test]
fn added_member_started_as_an_initial_member_takes_its_assigned_id() {
    let mut members = Members::new(1, "").started();
    let id = add(&members, &members.session(0), 1, false);
    members.count = 2;
    members.start(1);
    members.wait_for_health(1);
    assert_eq!(own_id(&members, 1), id);
}

#[test]
fn rejected_member_removal_is_not_applied_later() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Fixed)
        .started();
    let [leader, dead, alive] = members.roles();
    let [dead_id, alive_id] = [dead, alive].map(|member| own_id(&members, member));
    let mut session = members.session(leader);
    members.kill(dead);
    session.run(&format!(
        "MemberRemove {{ID: {alive_id}}} => 14 unhealthy cluster
         until MemberRemove {{ID: {dead_id}}}"
    ));
    // The leader retries all pending changes in each pass. Two later removals span a whole pass.
    for member in [3, 4] {
        let learner = add(&members, &session, member, true);
        session.run(&format!("MemberRemove {{ID: {learner}}}"));
    }
    session.run("members {} => {members: [{isLearner: ~}, {isLearner: ~}]}");
}

#[test]
fn after_force_new_cluster_old_members_cannot_start_but_running_ones_continue() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    members.kill_all();
    "--force-new-cluster".clone_into(&mut members.flags);
    members.start(0);
    members.session(0).run("puts a");
    members.flags.clear();
    (1..3).for_each(|member| members.start(member));
    for member in 1..3 {
        assert!(members.end_of(member));
        members.wait_for_log(member, "permanently removed");
    }
    // Undo a mistaken `--force-new-cluster`. The old cluster serves again, and its members keep
    // running when the forced member returns.
    members.kill(0);
    (1..3).for_each(|member| members.start(member));
    members.session(1).run("until puts b");
    members.start(0);
    members.wait_for("the error", || {
        (members.log(1) + &members.log(2)).find("there are two clusters")
    });
    (1..3).for_each(|member| members.session(member).run("get {key: b} => {kvs: [b]}"));
}

#[test]
fn force_new_cluster_succeeds_once_the_other_members_have_stopped() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    let id = own_id(&members, 0);
    members.session(0).run("puts a");
    members.cluster.kill_all(&[0, 2]).unwrap();
    "--force-new-cluster".clone_into(&mut members.flags);
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "so --force-new-cluster could split the quorum");
    members.kill(1);
    members.start(0);
    let mut session = members.session(0);
    session.run(&format!(
        "get {{key: a}} => {{kvs: [a]}} \n members {{}} => {{members: [{{ID: {id}}}]}}"
    ));
    let revision = text(&session.call("put {key: b}").unwrap()["header"]["revision"]);
    add(&members, &session, 1, true);
    // A restart that still has `--force-new-cluster` only removes the learners.
    members.start(0);
    let mut session = members.session(0);
    session.run(&format!(
        "get {{key: b}} => {{rev: {revision}}} \n members {{}} => {{members: [{{}}]}}"
    ));
    wipe(&members, 1);
    add(&members, &session, 1, false);
    join(&mut members, 1);
    (members.session(1))
        .run("until status {} => {isLearner: ~} \n get {key: a, end: z} => {count: 2}");
}

#[test]
fn member_reports_that_its_peers_belong_to_another_cluster() {
    let mut members = Members::new(3, FOUND_WITH_MAJORITY)
        .detection(FailureDetection::Default)
        .started();
    members.kill_all();
    for member in 0..2 {
        wipe(&members, member);
        members.start(member);
    }
    members.session(0);
    members.start(2);
    members.wait_for_log(2, r#""error":"cluster ID mismatch""#);
}

#[test]
fn corrupt_alarm_blocks_all_writes_until_it_is_disarmed() {
    let frozen = "15 corrupt cluster";
    // The pause outlasts the TTL of the lease.
    Members::new(1, "").started().session(0).run(&format!(
        "grant {{ID: 1, TTL: 2}}
         txn {{success: [{{put: {{key: a, lease: 1}}}}, {{put: {{key: b}}}}]}}
         alarm {{action: ACTIVATE, alarm: CORRUPT, memberID: 7}}
         put {{key: c}} => {frozen}
         del {{key: b}} => {frozen}
         grant {{TTL: 9}} => {frozen}
         revoke {{ID: 1}} => {frozen}
         compact {{revision: 2}} => {frozen}
         pause 2600
         get {{key: a, end: z}} => {{kvs: [a, b]}}
         alarm {{action: DEACTIVATE, alarm: CORRUPT, memberID: 7}}
         until get {{key: a, end: z}} => {{kvs: [b]}}"
    ));
}
