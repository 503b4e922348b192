//! Tests of the Lease, Lock and Election services.

use crate::common::members::{Members, id};
use crate::common::script::message;
use crate::common::{block_on, pause};
use quorate_etcd::api::messages::*;
use quorate_testbed::FailureDetection;
use std::time::Instant;

scripts! {
    r47_a_grant_has_a_free_id_and_a_ttl_within_bounds "
        grant {TTL: 9000000000}
        grant {TTL: 9000000001} => 11 too large lease TTL
        grant {ID: -5, TTL: 60} => {ID: -5}
        grant {ID: -5, TTL: 60} => 9 lease already exists
        leases {} => {leases: [{ID: -5}, {}]}
        grant {TTL: -1} => {TTL: 2}"
    r48_r49_a_revoke_deletes_the_attached_keys_together "
        grant {ID: 1, TTL: 60}
        revoke {ID: 1} => {rev: 1}
        grant {ID: 1, TTL: 60}
        put {key: c, lease: 1}
        put {key: b, lease: 1}
        put {key: b}
        ttl {ID: 1, keys: true} => {keys: [c], grantedTTL: 60}
        put {key: a, lease: 1}
        put {key: a, ignore_lease: true}
        watch {key: a, end: z}
        revoke {ID: 1} => {rev: 7}
        next => {events: [a, c]}"
    r51_only_writes_fail_for_an_unknown_lease "
        renew {ID: 1} => {ID: 1, TTL: ~}
        ttl {ID: 1} => {TTL: -1}
        revoke {ID: 1} => 5 requested lease not found
        put {key: a, lease: 1} => 5 requested lease not found"
}

#[test]
fn r50_a_lease_deletes_its_keys_after_its_ttl() {
    let members = Members::new(1, "").started();
    let start = Instant::now();
    members.session(0).run(
        "grant {ID: 1, TTL: 2}
         watch {key: a}
         put {key: a, lease: 1}
         events 2 => [{}, {type: DELETE}]",
    );
    assert!(start.elapsed().as_secs() >= 2);
}

#[test]
fn r52_r53_deposed_leader_neither_renews_nor_expires_leases() {
    let members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .relayed()
        .started();
    let [old, other, _] = members.roles();
    let [mut stale, mut current] = [old, other].map(|member| members.session(member));
    // The two long pauses outlast the TTL on the old leader. The short one paces renewals.
    current.run("grant {ID: 1, TTL: 5} \n put {key: a, lease: 1} \n pause 2500");
    members.cut_off(old);
    let refused = std::thread::spawn(move || stale.run("renew {ID: 1} => 14 request timed out"));
    current.run("puts b \n pause 2600");
    while !refused.is_finished() {
        current.run("renew {ID: 1} => {TTL: 5} \n pause 200");
    }
    refused.join().unwrap();
    members.heal();
    members
        .session(old)
        .run("get {key: a} => {kvs: [a]} \n until get {key: a} => {kvs: ~}");
}

/// Grants a lease of 6 s, and changes the leader every 3 s until the lease has ended.
fn assert_lease_ends_despite(change_leader: impl Fn(&mut Members, [u16; 3])) {
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let mut members = members.started();
    let start = Instant::now();
    (members.session(0)).run("grant {ID: 1, TTL: 6} \n put {key: a, lease: 1}");
    for _ in 0..8 {
        // The length of a term is the input of this test.
        pause(3000);
        let roles = members.roles();
        if !(members.curl(roles[0], "/v3/kv/range", r#"{"key":"YQ=="}"#)).contains("kvs") {
            return assert!(start.elapsed().as_secs() >= 6);
        }
        change_leader(&mut members, roles);
    }
    panic!("the lease has outlived eight leaders");
}

#[test]
fn lease_ends_although_leaders_hand_over_more_often() {
    assert_lease_ends_despite(|members, [leader, follower, _]| {
        let target = quorate_etcd::state::ids::member_id(id(follower));
        let body = format!(r#"{{"targetID":"{target}"}}"#);
        members.curl(leader, "/v3/maintenance/transfer-leadership", &body);
        assert_eq!(members.roles()[0], follower);
    });
}

#[test]
fn lease_ends_although_leaders_are_restarted_more_often() {
    assert_lease_ends_despite(|members, [leader, ..]| {
        members.stop(leader);
        members.start(leader);
        members.wait_for_health(leader);
    });
}

#[test]
fn leases_do_not_expire_because_of_a_leader_stall() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    session.run("grant {ID: 1, TTL: 3}");
    members.pause(0);
    // The stall outlasts the TTL.
    pause(4000);
    members.resume(0);
    // The pause spans several ticks of the expiry timer, which show nothing unless a lease ends.
    session.run("pause 300 \n renew {ID: 1} => {TTL: 3}");
}

#[test]
fn lock_is_granted_to_the_oldest_remaining_waiter() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    let mut revision = 1;
    let [mut first, left, retry, mut expired, mut last] = [1, 2, 2, 3, 4].map(|id| {
        revision += 1;
        let _ = session.call(&format!("grant {{ID: {id}, TTL: 600}}"));
        let mut call = block_on(session.client.open("v3lockpb.Lock/Lock")).unwrap();
        call.send(
            &message::<Claim>(&format!("{{name: l, lease: {id}}}")),
            true,
        );
        session.run(&format!("until get {{key: l/{id}}} => {{rev: {revision}}}"));
        call
    });
    assert_eq!(
        block_on(first.next::<LockResponse>()).unwrap().unwrap().key,
        "l/1"
    );
    drop((left, retry));
    session.run("until get {key: l/2} => {kvs: ~} \n revoke {ID: 3} \n unlock {key: l/1}");
    assert!(block_on(expired.next::<LockResponse>()).is_err());
    let held = block_on(last.next::<LockResponse>()).unwrap().unwrap();
    assert_eq!((held.key, held.header.unwrap().revision), ("l/4".into(), 9));
}

#[test]
fn election_observer_sees_each_value_of_each_leader() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    let mut observer = block_on(session.client.open("v3electionpb.Election/Observe")).unwrap();
    observer.send(&message::<Claim>("{name: e}"), true);
    let mut seen = || {
        block_on(observer.next::<LeaderResponse>())
            .unwrap()
            .unwrap()
            .kv
            .unwrap()
            .value
    };
    session.run(
        "grant {ID: 10, TTL: 600}
         Leader {name: e} => 2 election: no leader
         Campaign {name: e, lease: 10, value: one} => {leader: {key: e/a, lease: 10}}",
    );
    assert_eq!(seen(), "one");
    session.run(
        "Proclaim {leader: {key: e/a, rev: 9, lease: 10}, value: x} => 2 election: not leader
         Proclaim {leader: {key: e/a, rev: 2, lease: 10}, value: two}
         Leader {name: e} => {kv: {value: two}}
         Resign {leader: {key: e/a, rev: 2, lease: 10}}
         Campaign {name: e, value: three}",
    );
    assert_eq!([seen(), seen()], ["two", "three"]);
}

#[test]
fn cancelled_lock_call_keeps_its_key_if_it_already_holds_the_lock() {
    let members = Members::new(3, "")
        .detection(FailureDetection::Fixed)
        .relayed()
        .started();
    let [leader, follower, _] = members.roles();
    let [mut watcher, mut client] = [leader, follower].map(|member| members.session(member));
    watcher.run("grant {ID: 1, TTL: 600} \n watch {key: l/1}");
    members.cut_off(follower);
    let mut call = block_on(client.client.open("v3lockpb.Lock/Lock")).unwrap();
    call.send(&message::<Claim>("{name: l, lease: 1}"), true);
    let started = r#"grpc_server_started_total{grpc_method="Lock""#;
    members.wait_for_count(follower, started, 1);
    drop(call);
    let cancelled = r#"grpc_server_handled_total{grpc_code="Canceled",grpc_method="Lock""#;
    members.wait_for_count(follower, cancelled, 1);
    members.heal();
    watcher.run("events 1 => [l/1]");
    // These writes take more round trips to the leader than a removal of the claim would.
    client.run("until puts a b c d");
    watcher.run("quiet \n get {key: l/1} => {kvs: [l/1]}");
}
