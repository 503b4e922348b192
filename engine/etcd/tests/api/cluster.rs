//! Tests of three-member clusters: request forwarding, leader failures and loss of the quorum.

use crate::common::frames::{Frames, SETTINGS};
use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{assert_has, block_on, output, pause};
use quorate_etcd::transfer::client::Client;
use quorate_testbed::{FailureDetection, WAIT_TIMEOUT};
use std::io::ErrorKind;
use std::time::Instant;

#[test]
fn r30_r54_r58_r59_each_member_serves_all_calls() {
    let members = Members::new(3, "").started();
    let [leader, follower, _] = members.roles();
    let mut session = members.session(follower);
    session.run(
        "grant {ID: 1, TTL: 60}
         renew {ID: 1} => {TTL: 60}
         puts a a
         compact {revision: 3}
         txn {success: [{put: {key: b}}, {get: {key: a, revision: 2}}]}
         => 11 mvcc: required revision has been compacted
         move {targetID: 1} => 9 not leader",
    );
    let list = session.call("members {linearizable: true}").unwrap();
    for member in 0..3 {
        members
            .session(member)
            .run("get {key: b} => {rev: 3, kvs: ~}");
        let own = list["members"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["name"] == format!("m{member}"));
        assert_eq!(own.unwrap()["clientURLs"][0], members.url(member));
    }
    members.session(leader).run(&format!(
        "move {{targetID: {}}}",
        list["header"]["member_id"]
    ));
    assert_eq!(members.roles()[0], follower);
}

#[test]
fn r55_r60_put_and_watch_survive_leader_loss() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    let [leader, follower, _] = members.roles();
    let mut session = members.session(follower);
    session.run("watch {key: a}");
    let before = session.call("status {}").unwrap();
    members.kill(leader);
    session.run("put {key: a} => {rev: 2} \n next => {events: [a]}");
    members.kill_all();
    // The restarted member has not caught up, so it must not report its stale revision.
    members.start(follower);
    let alone = members.wait_for("its port", || {
        block_on(Client::connect(&members.url(follower), &members.tls)).ok()
    });
    Session::new(alone).run("status {} => 14 request timed out");
    let members = members.started();
    let after = members
        .session(leader)
        .call("get {key: a, serializable: true}")
        .unwrap();
    let term = |one: &serde_json::Value| {
        one["header"]["raft_term"]
            .as_str()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    assert!(term(&after) > term(&before) && after["count"] == "1");
    assert_eq!(
        after["header"]["cluster_id"].as_str().unwrap(),
        before["header"]["cluster_id"]
    );
}

#[test]
fn r56_r57_r59_member_without_a_quorum_serves_only_local_reads() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    let [mut plain, mut writer, mut strict] = [0; 3].map(|member| members.session(member));
    strict
        .client
        .metadata
        .insert("hasleader", "true".parse().unwrap());
    plain.run("puts a \n watch {key: b}");
    strict.run("watch {key: b}");
    members.cluster.kill_all(&[1, 2]).unwrap();
    let start = Instant::now();
    let put = std::thread::spawn(move || writer.run("put {key: c} => 14 request timed out"));
    plain.run("get {key: a} => 14 request timed out");
    put.join().unwrap();
    assert!(start.elapsed().as_secs() < 7);
    strict.run("next => 14 no leader \n get {key: a, serializable: true} => 14 no leader");
    plain.run(
        "get {key: a, serializable: true} => {kvs: [a]}
         status {} => {leader: ~, errors: ['etcdserver: no leader']}
         members {} => {members: [{}, {}, {}]}",
    );
    for (path, status) in [("/health", "503"), ("/readyz", "503"), ("/livez", "200")] {
        assert_has(&members.curl(0, path, ""), status);
    }
    members.start(1);
    plain.run("until put {key: b} \n next => {events: [b]}");
}

fn needing_a_leader(members: &Members, member: u16) -> Session {
    let mut session = members.session(member);
    (session.client.metadata).insert("hasleader", "true".parse().unwrap());
    session
}

#[test]
fn require_leader_watch_survives_an_election_and_a_member_pause() {
    // Even several split votes must take less than 3 s.
    let flags = "--quorate controller.quorum.election.timeout.ms=200";
    let mut members = Members::new(3, flags)
        .detection(FailureDetection::Fixed)
        .started();
    let [leader, follower, other] = members.roles();
    let [mut early, mut late] = [0; 2].map(|_| needing_a_leader(&members, follower));
    early.run("watch {key: a}");
    // No election can end before the other voter runs again.
    members.pause(other);
    members.kill(leader);
    late.run("until status {} => {leader: ~} \n watch {key: a} => {created: true}");
    members.pause(follower);
    // The fault outlasts the 3 s after which a member without a leader ends such watches.
    pause(3500);
    for member in [other, follower] {
        members.resume(member);
    }
    early.run("until puts a \n next => {events: [a]}");
    late.run("next => {events: [a]}");
}

#[test]
fn isolated_leader_ends_watches_that_require_a_leader() {
    // The leader never resigns with this timeout. It only notices that no majority is fetching.
    let flags = "--quorate controller.quorum.progress.timeout.ms=600000";
    let members = Members::new(3, flags)
        .detection(FailureDetection::Default)
        .relayed()
        .started();
    let leader = members.roles()[0];
    let mut session = needing_a_leader(&members, leader);
    session.run("watch {key: a}");
    members.cut_off(leader);
    session.run("next => 14 no leader");
}

#[test]
fn write_whose_client_leaves_while_there_is_no_leader_is_dropped() {
    let members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .relayed()
        .started();
    let away = members.roles()[1];
    let mut watcher = needing_a_leader(&members, away);
    watcher.run("watch {key: a}");
    members.cut_off(away);
    watcher.run("next => 14 no leader");
    let put = format!(
        r#"-s --noproxy * -m 1 -d{{"key":"YQ=="}} {}/v3/kv/put"#,
        members.url(away)
    );
    output(&mut members.command("curl", &put)).unwrap_err();
    members.heal();
    // A member's writes commit in order, so the first one would now be visible.
    let session = members.session(away);
    members.wait_for("a write", || session.call("put {key: b}").ok());
    assert!(session.call("get {key: a}").unwrap()["kvs"].is_null());
}

#[test]
fn starting_member_delays_http2_settings_until_it_can_serve() {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    members.start(0);
    let mut waiting = members.wait_for("its port", || Frames::connect(members.port(0)).ok());
    let probe = format!(
        "-sf -m 60 --noproxy * --http2-prior-knowledge {}/livez",
        members.url(0)
    );
    assert_eq!(
        output(&mut members.command("curl", &probe)).unwrap(),
        "ok\n"
    );
    // The member has served a later connection, so it has had its chance to greet the first one.
    waiting.0.set_nonblocking(true).unwrap();
    assert_eq!(waiting.next().unwrap_err().kind(), ErrorKind::WouldBlock);
    waiting.0.set_nonblocking(false).unwrap();
    (1..3).for_each(|member| members.start(member));
    waiting.0.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    assert_eq!(waiting.next().unwrap().0, SETTINGS);
}

#[test]
fn a_watch_loses_nothing_when_its_member_loads_a_snapshot() {
    let flags = "--quorate metadata.log.max.record.bytes.between.snapshots=65536";
    let members = Members::new(3, flags)
        .detection(FailureDetection::Default)
        .relayed()
        .started();
    let [leader, away, _] = members.roles();
    let [mut writer, mut watcher] = [leader, away].map(|member| members.session(member));
    watcher.run("watch {key: a, end: d}");
    members.cut_off(away);
    writer.fill(40, 50_000);
    writer.run("puts a b");
    let first = members.path(&format!(
        "m{leader}.etcd/member/wal/__cluster_metadata-0/{:020}.log",
        0
    ));
    members.wait_for("a trimmed log", || {
        writer.fill(2, 50_000);
        std::fs::metadata(&first).err()
    });
    members.heal();
    watcher.run("events 2 => [a, b] \n until puts c \n next => {events: [c]}");
    members.wait_for_log(away, "loaded the snapshot");
}

#[test]
fn member_started_without_member_add_becomes_a_voter_only_after_reassignment() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    members.session(0).run("puts a");
    (0..3).for_each(|member| members.session(member).run("get {key: a} => {kvs: [a]}"));
    members.kill(1);
    std::fs::remove_dir_all(members.path("m1.etcd")).unwrap();
    members.start(1);
    (members.count, members.flags) = (4, "--initial-cluster-state=existing".to_owned());
    members.start(3);
    members.wait_for_health(1);
    members
        .session(3)
        .run("get {key: a} => {kvs: [a]} \n status {} => {isLearner: true}");
    assert_has(&members.curl(3, "/readyz", ""), "503");
    members.reassign(&[0, 1, 3]);
    members
        .session(2)
        .run("until status {} => {isLearner: true}");
    members.kill(2);
    members
        .session(3)
        .run("until members {} => {members: [{isLearner: ~}, {isLearner: ~}, {isLearner: ~}]}");
    // An initial member ignores the flags for joining when it restarts.
    members.start(1);
    members.kill(0);
    members.session(1).run("until puts b");
}

#[test]
fn wiped_initial_member_with_another_cluster_token_gets_no_keys() {
    let mut members = Members::new(3, "--initial-cluster-token=production")
        .detection(FailureDetection::Default)
        .started();
    members.session(0).run("puts a");
    let start_empty = |members: &mut Members, token| {
        members.kill(2);
        std::fs::remove_dir_all(members.path("m2.etcd")).unwrap();
        std::fs::remove_file(members.path("m2.log")).unwrap();
        members.flags = format!("--initial-cluster-token={token}");
        members.start(2);
    };
    for token in ["staging", "staging --initial-cluster-state=existing"] {
        start_empty(&mut members, token);
        members.wait_for_log(2, "its quorum has another name");
        // The client port opens some time after the process has started.
        let response = members.wait_for("the client port", || {
            let response = members.curl(2, "/v3/kv/range", r#"{"key":"YQ=="}"#);
            (response != "000").then_some(response)
        });
        assert_has(&response, "503");
    }
    start_empty(&mut members, "production");
    members.session(2).run("get {key: a} => {kvs: [a]}");
}
