//! Tests of migrating data between a real etcd and `quorate-etcd`, with snapshots and with
//! `import`.

use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{PROGRAM, assert_has, block_on, output, pause};
use crate::judges::clients::etcdctl;
use crate::judges::kubernetes::Kubernetes;
use crate::judges::{built, real_etcd};
use parking_lot::Mutex;
use quorate_etcd::api::messages::*;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::wait_for;
use std::sync::Arc;
use std::thread;

const ROOT: &str = "--user root:secret";

/// Populates a store with compacted and retained history, leases, large values and users.
pub fn fill(members: &Members) {
    let mut session = members.session(0);
    session.run(
        "grant {ID: 7, TTL: 600} \n grant {ID: -2, TTL: 900} \n puts a a b gone
         del {key: gone}
         txn {success: [{put: {key: d}}, {put: {key: c, lease: 7}}, {put: {key: e}}]}",
    );
    session.fill(150, 9000);
    session.run(
        "del {key: d, end: f} => {rev: 158}
         puts a b a d
         put {key: f, lease: -2}
         del {key: k0001, end: k0002}
         compact {revision: 158}",
    );
    for words in [
        "user add root:secret",
        "user add reader:other",
        "role add readers",
        "role grant-permission readers read a c",
        "user grant-role reader readers",
        "auth enable",
    ] {
        etcdctl(members, words);
    }
}

/// Checks a store that [`fill`] populated, and returns its events, keys and permissions for
/// comparison.
pub fn contents(members: &Members) -> Vec<String> {
    let mut client = members.wait_for("a member", || {
        block_on(async {
            let mut client = Client::connect(&members.url(0), &members.tls).await?;
            client.log_in("root:secret").await.map(|()| client)
        })
        .ok()
    });
    let mut session = Session::new(client.clone());
    session.run(
        "get {key: a, revision: 157} => 11 mvcc: required revision has been compacted
         get {key: a} => {rev: 164}
         ttl {ID: 7, keys: true} => {grantedTTL: 600, keys: [c]}
         ttl {ID: -2, keys: true} => {grantedTTL: 900, keys: [f]}
         watch {key: a, end: z, start_revision: 159, prev_kv: true}",
    );
    let mut all = Vec::new();
    let mut events = Vec::new();
    while events.len() < 15 {
        events.extend(session.response().unwrap().events);
    }
    all.push(format!("{events:?}"));
    for revision in 158..=164 {
        let response = session.call(&format!("get {{key: a, end: z, revision: {revision}}}"));
        all.push(response.unwrap()["kvs"].to_string());
    }
    all.push(etcdctl(
        members,
        &format!("{ROOT} user get reader --detail"),
    ));
    block_on(client.log_in("reader:other")).unwrap();
    Session::new(client).run("get {key: a} => {count: 1} \n get {key: c} => 7 permission denied");
    all
}

/// Runs `etcdutl snapshot restore` for one member.
pub fn etcdutl_restore(members: &Members, member: u16, file: &str, more: &str) {
    let all = (0..members.count).map(|one| format!("m{one}={}", members.url(100 + one)));
    let words = format!(
        "snapshot restore {file} --name m{member} --initial-cluster {} \
         --initial-advertise-peer-urls {} {more}",
        all.collect::<Vec<_>>().join(","),
        members.url(100 + member)
    );
    output(&mut members.command(&built("etcdutl"), &words)).unwrap();
}

#[test]
fn restoring_an_etcd_snapshot_keeps_history_leases_and_users() {
    let old = real_etcd().started();
    let mut new = Members::new(1, "");
    fill(&old);
    etcdctl(&old, &format!("{ROOT} snapshot save {}", new.path("file")));
    let said = new.run("restore file --data-dir m0.etcd").unwrap();
    assert_has(&said, "2 users and 2 roles, and authentication is on");
    new.start(0);
    assert!(contents(&new) == contents(&old));
}

#[test]
fn etcd_restores_our_snapshot_and_keeps_serving() {
    let old = Members::new(1, "").started();
    let mut new = real_etcd();
    fill(&old);
    etcdctl(&old, &format!("{ROOT} snapshot save {}", new.path("file")));
    let status = output(&mut new.command(&built("etcdutl"), "snapshot status file -w json"));
    assert_has(&status.unwrap(), r#""revision":164,"totalKey":145"#);
    etcdutl_restore(&new, 0, "file", "");
    new.start(0);
    assert!(contents(&new) == contents(&old));
    // This empties most leaves, so bbolt rebalances each branch.
    for words in ["del k l", "put g 1", "compact 166 --physical", "put h 1"] {
        etcdctl(&new, &format!("{ROOT} {words}"));
    }
    etcdctl(&new, &format!("{ROOT} snapshot save again"));
    output(&mut new.command(&built("etcdutl"), "snapshot status again")).unwrap();
    // etcd has preserved Quorate's own bbolt bucket, whose metadata is now stale.
    let said = new.run("restore again --data-dir ours").unwrap();
    assert_has(&said, "has 7 keys");
    assert_has(&said, "begins at revision 167");
}

#[test]
fn revision_bump_with_no_later_write_survives_migration_back_to_etcd() {
    let old = real_etcd().started();
    let ours = Members::new(1, "");
    let new = real_etcd();
    old.session(0).run("puts a a");
    etcdctl(&old, &format!("snapshot save {}", ours.path("file")));
    etcdutl_restore(&ours, 0, "file", "--bump-revision 1000 --mark-compacted");
    let ours = ours.started();
    etcdctl(&ours, &format!("snapshot save {}", new.path("file")));
    etcdutl_restore(&new, 0, "file", "");
    for members in [ours, new.started()] {
        members.session(0).run(
            "get {key: a, end: z} => {rev: 1003, kvs: [{mod_revision: 3, version: 2}]}
             until get {key: a, revision: 1002} => 11 mvcc: required revision has been compacted
             put {key: a} => {rev: 1004}",
        );
    }
}

#[test]
fn import_copies_users_unless_drop_auth_is_set_and_fails_on_concurrent_auth_changes() {
    let mut old = real_etcd();
    old.flags += " --auth-token-ttl=1";
    let old = old.started();
    let mut new = Members::new(1, "");
    for words in ["put a 1", "user add root:secret", "auth enable"] {
        etcdctl(&old, words);
    }
    let import = |more| format!("import --no-freeze --from {} {more}", old.url(0));
    assert_has(&new.run(&import("file")).unwrap_err(), "--user");
    let dropped = new.run(&import("bare --user root:secret --no-wait --drop-auth"));
    assert!(!dropped.unwrap().contains("users"));

    // The auth token expires while the import waits for writes to stop.
    let words = import("file --user root:secret");
    assert_has(&new.run(&words).unwrap(), "1 users");
    new.run("restore file --data-dir m0.etcd").unwrap();
    new.start(0);
    let get = format!("--endpoints {} get a", new.url(0));
    let get = |more| output(&mut new.command(&built("etcdctl"), &format!("{get} {more}")));
    assert_eq!(new.wait_for("the key", || get(ROOT).ok()), "a\n1\n");
    assert_has(&get("").unwrap_err(), "user name is empty");

    // The changes use an open connection, because etcdctl can take longer to start than the import
    // takes to finish.
    let mut root = block_on(Client::connect(&old.url(0), &old.tls)).unwrap();
    block_on(root.log_in("root:secret")).unwrap();
    let words = import("other --user root:secret");
    let mut process = old.spawn_tool("import", &mut old.command(PROGRAM, &words));
    let mut number = 0;
    let status = old.wait_for("the end of the import", || {
        number += 1;
        let role = Name {
            name: format!("r{number}"),
        };
        block_on(root.call::<Done>("Auth/RoleAdd", &role)).unwrap();
        // Leave the import time to log in between two changes.
        pause(200);
        process.try_wait().unwrap()
    });
    assert!(!status.success());
    assert_has(&old.tool_log("import"), "have changed");
}

#[test]
fn etcd_does_not_start_on_our_directory() {
    let mut members = Members::new(1, "").started();
    members.stop(0);
    let list = |members: &Members| {
        output(&mut members.command("find", "m0.etcd -type f -printf %p,%s,%T@\\n")).unwrap()
    };
    let before = list(&members);
    members.program = built("server");
    let refusal = output(&mut members.command(&members.program, &members.words(0)));
    assert_has(&refusal.unwrap_err(), "member/snap");
    assert_eq!(list(&members), before);
}

#[test]
fn kubernetes_migrates_from_etcd_and_back_under_writes_without_loss() {
    let mut members = real_etcd().started();
    let kubernetes = Arc::new(Kubernetes::start(&members));
    let url = members.url(0);
    let created = Arc::new(Mutex::new(Vec::new()));
    // The writer holds only weak references, so it also exits if the test panics.
    let client = Arc::downgrade(&kubernetes);
    let list = Arc::downgrade(&created);
    let writer = thread::spawn(move || {
        (0..).try_for_each(|number| {
            let words = format!("create configmap c{number} -o name --request-timeout=5s");
            match client.upgrade()?.run(&words) {
                Ok(name) => list.upgrade()?.lock().push(name),
                // The writer backs off while the store is frozen or down.
                Err(_) => pause(100),
            }
            Some(())
        })
    });
    let takes_writes = || {
        let enough = created.lock().len() + 5;
        wait_for("more objects", || {
            (created.lock().len() >= enough).then_some(())
        });
    };
    let objects = |members: &Members| {
        let all = RangeRequest {
            key: "/".into(),
            range_end: "0".into(),
            ..RangeRequest::default()
        };
        let responses = members.session(0).download("KV/Range", &all);
        let RangeResponse { header, kvs, .. } = responses.unwrap().remove(0);
        (header.unwrap().revision, kvs)
    };
    // Writes resume right after a switch, so only objects that are still unmodified are compared.
    let switch = |members: &mut Members, program: &str, flags: &str| {
        let (revision, before) = objects(members);
        members.kill(0);
        (members.program, members.flags) = (program.to_owned(), flags.to_owned());
        members.start(0);
        let (now, after) = objects(members);
        assert!(now >= revision && before.len() > 50);
        for kv in before.iter().filter(|kv| kv.lease == 0) {
            let found = after.iter().find(|other| other.key == kv.key).unwrap();
            assert!(found == kv || found.mod_revision > revision, "{:?}", kv.key);
        }
    };
    takes_writes();
    for words in [
        &format!("import --freeze --from {url} in.db"),
        "restore in.db --data-dir ours",
    ] {
        members.run(words).unwrap();
    }
    switch(&mut members, PROGRAM, "--data-dir ours");
    takes_writes();
    members.run(&format!("freeze --endpoint {url}")).unwrap();
    etcdctl(&members, "snapshot save out.db");
    etcdutl_restore(&members, 0, "out.db", "--data-dir back");
    switch(&mut members, &built("server"), "--data-dir back");
    takes_writes();

    let names = created.lock().clone();
    let listed = kubernetes.run("get configmaps -o name").unwrap();
    names.iter().for_each(|name| assert_has(&listed, name));
    drop(kubernetes);
    writer.join().unwrap();
}
