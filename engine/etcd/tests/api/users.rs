//! Tests of users, roles and permissions. Each bug in etcd's security advisories has a test here or
//! in the `tls` module.

use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{assert_has, output};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_etcd::api::error::UNAVAILABLE;
use quorate_etcd::api::messages::*;
use quorate_testbed::FailureDetection;
use std::fs;

pub const DENIED: &str = "7 permission denied";
/// The curl arguments that send a JSON Put request for the key `a` and print the HTTP status.
const PUT: &str = r#"-s --noproxy * -w %{http_code} -d{"key":"YQ=="}"#;
const WATCH_DENIED: &str =
    "'rpc error: code = PermissionDenied desc = etcdserver: permission denied'";

/// Creates a cluster and passes it to [`start_with_auth`].
pub fn with_auth(count: u16, flags: &str) -> Members {
    start_with_auth(Members::new(count, flags))
}

/// Starts a cluster, adds the users `root` and `ann`, and enables authentication. `ann` may read
/// and write the key range `a..b`, write `w`, and read `r`.
pub fn start_with_auth(mut members: Members) -> Members {
    members.flags += " --bcrypt-cost=4";
    members.start_all();
    members.session(0).run(
        "UserAdd {Name: root, password: root-secret}
         UserGrantRole {user: root, role: root}
         UserAdd {Name: ann, password: ann-secret}
         RoleAdd {Name: own}
         RoleGrantPermission {Name: own, perm: {permType: READWRITE, key: a, end: b}}
         RoleGrantPermission {Name: own, perm: {permType: WRITE, key: w}}
         RoleGrantPermission {Name: own, perm: {permType: READ, key: r}}
         UserGrantRole {user: ann, role: own}
         grant {ID: 1, TTL: 600}
         put {key: a1, lease: 1}
         put {key: hidden, value: secret, lease: 1}
         AuthEnable {}",
    );
    members
}

pub fn root(members: &Members, member: u16) -> Session {
    members.session_of(member, "root:root-secret")
}

pub fn ann(members: &Members, member: u16) -> Session {
    members.session_of(member, "ann:ann-secret")
}

#[test]
fn a_reversed_range_needs_permission_only_for_its_first_key() {
    let members = with_auth(1, "");
    let ann = ann(&members, 0);
    ann.call("get {key: r, end: a1}").unwrap();
    assert_has(
        &ann.call("get {key: c, end: a1}").unwrap_err().text,
        "permission denied",
    );
}

#[test]
fn only_public_rpcs_work_without_a_login() {
    let members = with_auth(1, "");
    let nobody = members.session(0);
    let ann = ann(&members, 0);
    let for_root = "KV/Compact Cluster/MemberAdd Cluster/MemberPromote Cluster/MemberRemove \
        Cluster/MemberUpdate Maintenance/Defragment Maintenance/Hash Maintenance/HashKV \
        Maintenance/MoveLeader Maintenance/Snapshot quorate.Quorate/Upgrade Auth/AuthEnable \
        Auth/AuthDisable Auth/UserAdd Auth/UserGet Auth/UserList Auth/UserDelete \
        Auth/UserChangePassword Auth/UserGrantRole Auth/UserRevokeRole Auth/RoleAdd Auth/RoleGet \
        Auth/RoleList Auth/RoleDelete Auth/RoleGrantPermission Auth/RoleRevokePermission";
    let for_users = "KV/Range KV/Put KV/DeleteRange KV/RangeStream Lease/LeaseGrant \
        Lease/LeaseRevoke Lease/LeaseKeepAlive Lease/LeaseTimeToLive Lease/LeaseLeases \
        Cluster/MemberList Maintenance/Status Maintenance/Alarm v3lockpb.Lock/Lock \
        v3lockpb.Lock/Unlock v3electionpb.Election/Campaign v3electionpb.Election/Proclaim \
        v3electionpb.Election/Resign v3electionpb.Election/Leader v3electionpb.Election/Observe";
    let refusal = |session: &Session, method| {
        let error = session.download::<Done>(method, &Empty {}).unwrap_err();
        error.text.into_owned()
    };
    for method in for_root.split(' ').chain(for_users.split(' ')) {
        assert_has(&refusal(&nobody, method), "user name is empty");
    }
    for method in for_root.split(' ') {
        assert_has(&refusal(&ann, method), "permission denied");
    }
    // This count fails if a new RPC is missing from the lists above. The seven unlisted RPCs are
    // Txn, Watch, two of the Auth service and three of the Health service.
    let routes = members.curl(0, "/metrics", "");
    let named = for_root.split(' ').count() + for_users.split(' ').count();
    assert_eq!(
        routes.matches("\ngrpc_server_started_total").count(),
        named + 7
    );
    members.session(0).run(
        "AuthStatus {} => {enabled: true, authRevision: 9}
         txn {} => {succeeded: true}
         txn {compare: [{key: a}]} => 3 user name is empty
         watch {key: a} => {canceled: true}",
    );
    assert_has(&members.curl(0, "/readyz", ""), "200");
}

#[test]
fn locks_and_elections_need_permission_for_their_keys() {
    let members = with_auth(1, "");
    ann(&members, 0).run(&format!(
        "lock {{name: x}} => {DENIED}
         unlock {{key: hidden}} => {DENIED}
         Campaign {{name: x}} => {DENIED}
         Leader {{name: x}} => {DENIED}
         Proclaim {{leader: {{key: hidden, rev: 3}}}} => {DENIED}
         Resign {{leader: {{key: hidden, rev: 3}}}} => {DENIED}
         alarm {{action: ACTIVATE, alarm: NOSPACE}} => {DENIED}
         lock {{name: alock}}"
    ));
}

#[test]
fn txn_permissions_are_checked_in_both_branches_at_every_nesting_depth() {
    let members = with_auth(1, "");
    let mut ann = ann(&members, 0);
    for op in [
        "{get: {key: hidden}}",
        "{get: {key: a, end: c}}",
        "{put: {key: r}}",
        "{put: {key: w, prev_kv: true}}",
        "{put: {key: a, lease: 1}}",
        "{del: {key: w, prev_kv: true}}",
        "{del: {key: a, end: \"\\0\"}}",
        "{txn: {compare: [{key: hidden}]}}",
    ] {
        ann.run(&format!(
            "txn {{success: [{op}]}} => {DENIED}
             txn {{success: [{{put: {{key: a2}}}}], failure: [{op}]}} => {DENIED}
             txn {{success: [{{txn: {{failure: [{{txn: {{success: [{op}]}}}}]}}}}]}} => {DENIED}"
        ));
    }
    ann.run(
        "txn {compare: [{key: r}], success: [{put: {key: w}}, {get: {key: a, end: b}}]}
         => {rev: 4, responses: [{}, {response_range: {kvs: [a1]}}]}",
    );
}

#[test]
fn lease_calls_neither_reveal_nor_delete_forbidden_keys() {
    let members = with_auth(1, "");
    ann(&members, 0).run(&format!(
        "ttl {{ID: 1}} => {{grantedTTL: 600}}
         ttl {{ID: 1, keys: true}} => {DENIED}
         leases {{}} => {DENIED}
         renew {{ID: 1}} => {DENIED}
         revoke {{ID: 1}} => {DENIED}
         grant {{ID: 2, TTL: 60}}
         put {{key: w, lease: 2}}
         renew {{ID: 2}} => {{TTL: 60}}
         ttl {{ID: 2, keys: true}} => {DENIED}
         revoke {{ID: 2}}"
    ));
}

#[test]
fn roles_combine_to_cover_a_key_range_and_an_empty_permission_is_rejected() {
    let members = with_auth(1, "");
    let mut ann = ann(&members, 0);
    ann.run(&format!(
        "watch {{key: r, end: \"\\0\"}} => {{canceled: true, cancel_reason: {WATCH_DENIED}}}
         watch {{key: r}} => {{canceled: ~}}
         get {{key: a, end: c}} => {DENIED}"
    ));
    root(&members, 0).run(
        "RoleAdd {Name: more}
         RoleGrantPermission {Name: more} => 3 permission not given
         RoleGrantPermission {Name: more, perm: {}} => 3 invalid auth management
         RoleGrantPermission {Name: more, perm: {key: c, end: b}} => 3 invalid auth management
         RoleGrantPermission {Name: more, perm: {key: b, end: c}}
         UserGrantRole {user: ann, role: more}
         UserDelete {Name: root} => 3 invalid auth management",
    );
    ann.run(&format!(
        "get {{key: a, end: c}} => {{kvs: [a1]}}
         stream {{key: a, end: d}} => {DENIED}
         del {{key: a, end: c}} => {DENIED}
         UserGet {{Name: ann}} => {{roles: [more, own]}}
         RoleGet {{role: more}} => {{perm: [b]}}"
    ));
}

#[test]
fn lock_waiter_that_loses_permission_leaves_the_queue() {
    let members = with_auth(1, "");
    let mut root = root(&members, 0);
    let ann = ann(&members, 0);
    root.run("lock {name: alock}");
    let waiting = std::thread::spawn(move || ann.call("lock {name: alock}").unwrap_err());
    root.run(
        "until get {key: alock/, end: alock0} => {count: 2}
         UserRevokeRole {Name: ann, role: own}
         until get {key: alock/, end: alock0} => {count: 1, kvs: [{create_revision: 4}]}",
    );
    assert_has(&waiting.join().unwrap().to_string(), "permission denied");
}

#[test]
fn supplied_hash_is_refused_if_a_login_would_take_too_long() {
    let members = with_auth(1, "");
    let root = root(&members, 0);
    let set_hash = |cost: &str| {
        let hash = bcrypt::hash("new", 4).unwrap().replacen("$04$", cost, 1);
        let hash = BASE64_STANDARD.encode(hash);
        root.call(&format!(
            "UserChangePassword {{Name: ann, hashedPassword: '{hash}'}}"
        ))
    };
    assert_has(&set_hash("$31$").unwrap_err().text, "bcrypt cost above 14");
    set_hash("$04$").unwrap();
    members
        .session(0)
        .run("Authenticate {Name: ann, password: new}");
}

#[test]
fn a_change_to_the_empty_password_locks_the_user_out() {
    let members = with_auth(1, "");
    root(&members, 0).run("UserChangePassword {Name: ann}");
    for password in ["''", "ann-secret"] {
        let login = format!("Authenticate {{Name: ann, password: {password}}}");
        let refusal = members.session(0).call(&login).unwrap_err();
        assert_has(&refusal.text, "invalid user ID or password");
    }
}

#[test]
fn login_succeeds_while_the_same_password_is_set_again() {
    let members = with_auth(1, "");
    let mut root = root(&members, 0);
    let setter = std::thread::spawn(move || {
        // The pacing lets logins complete between the changes.
        for _ in 0..40 {
            root.run("UserChangePassword {Name: ann, password: ann-secret} \n pause 20");
        }
    });
    let mut session = members.session(0);
    while !setter.is_finished() {
        session.run("Authenticate {Name: ann, password: ann-secret}");
    }
    setter.join().unwrap();
}

#[test]
fn lock_checks_permission_for_its_whole_prefix_before_writing() {
    let members = with_auth(1, "");
    let mut root = root(&members, 0);
    root.run("grant {ID: 2, TTL: 600}");
    root.run("RoleGrantPermission {Name: own, perm: {permType: READWRITE, key: x/2}}");
    ann(&members, 0).run(&format!("lock {{name: x, lease: 2}} => {DENIED}"));
    root.run("get {key: x/2} => {count: ~}");
}

#[test]
fn range_access_through_many_roles_is_denied_if_one_key_is_not_covered() {
    let members = with_auth(1, "");
    let mut root = root(&members, 0);
    let mut ann = ann(&members, 0);
    root.run("grant {ID: 2, TTL: 600}");
    for number in 10..40 {
        let keys = format!("key: k{number}, end: k{}", number + 1);
        root.run(&format!(
            "RoleAdd {{Name: r{number}}}
             RoleGrantPermission {{Name: r{number}, perm: {{permType: READWRITE, {keys}}}}}
             UserGrantRole {{user: ann, role: r{number}}}
             put {{key: k{number}, lease: 2}}"
        ));
    }
    ann.run(&format!(
        "get {{key: k10, end: k40}} => {{count: 30}}
         get {{key: k10, end: k400}} => {DENIED}
         put {{key: a, lease: 2}}"
    ));
    root.run("UserRevokeRole {Name: ann, role: r35}");
    ann.run(&format!(
        "del {{key: k10, end: k40}} => {DENIED} \n revoke {{ID: 2}} => {DENIED}"
    ));
}

#[test]
fn watch_ends_when_its_permission_is_revoked() {
    let members = with_auth(3, "");
    let mut root = root(&members, 0);
    let mut watcher = ann(&members, 1);
    watcher.run("watch {key: r} \n watch {key: a}");
    root.run("RoleRevokePermission {role: own, key: r} \n puts r a");
    // After UNAVAILABLE, clients resume their watches and learn which of them are denied.
    let assert_ended = |watcher: &mut Session, cause| loop {
        match watcher.response() {
            Ok(response) => assert!(response.events.is_empty() && !response.canceled),
            Err(error) => {
                assert_eq!(error.code, UNAVAILABLE);
                break assert_has(&error.to_string(), cause);
            }
        }
    };
    assert_ended(&mut watcher, "permission denied");
    let mut watcher = ann(&members, 1);
    watcher.run("watch {key: r} => {canceled: true} \n watch {key: a} => {canceled: ~}");
    root.run("puts other");
    let before = root.call("get {key: a}").unwrap()["header"]["revision"].clone();
    root.run("UserChangePassword {Name: ann, password: new} \n puts a");
    // A final progress notification lets the client resume without repeating an event or requesting
    // a compacted revision.
    watcher.run(&format!("next => {{rev: {before}, events: ~}}"));
    assert_ended(&mut watcher, "invalid auth token");
    root.run("AuthDisable {}");
    let mut nobody = members.session(2);
    nobody.run("get {key: a} \n watch {key: a} => {canceled: ~} \n AuthEnable {}");
    self::root(&members, 0).run("puts a");
    assert_ended(&mut nobody, "user name is empty");
}

#[test]
fn permissions_survive_a_restart_and_a_snapshot_load() {
    let flags = "--quorate metadata.log.max.record.bytes.between.snapshots=65536";
    let mut members = start_with_auth(Members::new(3, flags).detection(FailureDetection::Default));
    let [leader, away, _] = members.roles_as(|member| root(&members, member));
    members.kill(away);
    let mut writer = root(&members, leader);
    writer.run("RoleRevokePermission {role: own, key: r}");
    let first = members.path(&format!(
        "m{leader}.etcd/member/wal/__cluster_metadata-0/{:020}.log",
        0
    ));
    members.wait_for("a trimmed log", || {
        writer.fill(10, 50_000);
        fs::metadata(&first).err()
    });
    let check = |members: &Members, member| {
        ann(members, member).run(&format!(
            "get {{key: r}} => {DENIED} \n get {{key: a1}} => {{count: 1}}"
        ));
        (members.session(member)).run("get {key: a1, serializable: true} => 3 user name is empty");
    };
    members.start(away);
    check(&members, away);
    members.wait_for_log(away, "loaded the snapshot");
    members.kill_all();
    check(&members.started(), leader);
}

#[test]
fn passwords_and_tokens_never_appear_in_raft_records_or_log_output() {
    let mut members = with_auth(1, "--log-level=debug");
    let mut root = root(&members, 0);
    root.run(
        "UserChangePassword {Name: ann, password: new-secret}
         Authenticate {Name: ann, password: wrong-secret}
         => 3 authentication failed, invalid user ID or password",
    );
    let token = root.client.metadata["token"].to_str().unwrap();
    // A running member renames files, and grep fails for one that is gone.
    members.stop(0);
    let find = |text: &str| output(members.command("grep", "-rlaF").args([text, "."]));
    assert_has(&find("$2a$04$").unwrap(), "m0.etcd");
    for secret in [
        "root-secret",
        "ann-secret",
        "new-secret",
        "wrong-secret",
        &token[..20],
    ] {
        assert_eq!(find(secret), Err(String::new()));
    }
}

#[test]
fn cross_origin_browser_request_cannot_write() {
    let members = Members::new(1, "").started();
    let words = format!(
        "{PUT} -HOrigin:http://page.example {}/v3/kv/put",
        members.url(0)
    );
    assert_has(
        &output(&mut members.command("curl", &words)).unwrap(),
        "}403",
    );
    members.session(0).run("get {key: a} => {kvs: ~}");
}

/// The member can refuse a call between the two frames in which curl sends its head and its body.
#[test]
fn curl_receives_http2_errors_sent_before_the_request_body_arrives() {
    let members = Members::new(1, "").secured().started();
    let words = format!(
        "{PUT} -S --http2 -HOrigin:http://page.example --cacert ca.pem --cert cert.pem \
         --key key.pem {}/v3/kv/put",
        members.url(0)
    );
    for _ in 0..50 {
        assert_has(
            &output(&mut members.command("curl", &words)).unwrap(),
            "}403",
        );
    }
}

#[test]
fn certificate_name_authenticates_grpc_but_never_json_requests() {
    let mut members = Members::new(1, "--bcrypt-cost=4").secured().started();
    // This is rcgen's default common name.
    let name = "'rcgen self signed cert'";
    members.session(0).run(&format!(
        "UserAdd {{Name: root, password: root-secret}}
         UserGrantRole {{user: root, role: root}}
         UserAdd {{Name: ann, password: ann-secret}}
         AuthEnable {{}}
         put {{key: a}} => {DENIED}"
    ));
    root(&members, 0).run(&format!(
        "UserAdd {{Name: {name}, options: {{no_password: true}}}}
         UserGrantRole {{user: {name}, role: root}}
         Authenticate {{Name: {name}}} => 3 authentication failed, invalid user ID or password"
    ));
    members.session(0).run("put {key: a}");
    ann(&members, 0).run(&format!("put {{key: a}} => {DENIED}"));
    let words = format!(
        "{PUT} --cacert ca.pem --cert cert.pem --key key.pem {}/v3/kv/put",
        members.url(0)
    );
    assert_has(
        &output(&mut members.command("curl", &words)).unwrap(),
        "empty\"}400",
    );
    // A timer logs the warning about an open peer port, but the metric shows its condition at once.
    let words = format!(
        "-sf --noproxy * --cacert ca.pem --cert cert.pem --key key.pem {}/metrics",
        members.url(0)
    );
    let metrics = output(&mut members.command("curl", &words)).unwrap();
    assert_has(&metrics, "etcd_debugging_auth_revision");
    assert!(!metrics.contains("quorate_etcd_open_peer_port{"));
    members.stop(0);
    assert!(!members.log(0).contains("anyone who reaches"));
}

#[test]
fn unprotected_peer_port_is_reported_once_auth_is_enabled() {
    let members = with_auth(1, "");
    let warning = format!("anyone who reaches {} can pose", members.url(100));
    members.wait_for_log(0, &warning);
}
