//! Tests with etcdctl and the Go client's concurrency recipes, and of migrating from etcd and back.

use crate::common::members::Members;
use crate::common::{assert_has, output};
use crate::judges::{built, real_etcd};
use quorate_testbed::WAIT_TIMEOUT;

pub fn etcdctl(members: &Members, words: &str) -> String {
    let tls = if members.tls.cert.is_empty() {
        ""
    } else {
        "--cacert ca.pem --cert cert.pem --key key.pem"
    };
    // By default, etcdctl waits only 2 s for a login, which is less than an election may take.
    let timeouts = format!("--dial-timeout {WAIT_TIMEOUT:?} --command-timeout {WAIT_TIMEOUT:?}");
    output(&mut members.command(
        &built("etcdctl"),
        &format!("--endpoints {} {tls} {timeouts} {words}", members.url(0)),
    ))
    .unwrap()
}

#[test]
fn etcdctl_works_over_mutual_tls() {
    let members = Members::new(3, "").secured().started();
    for (words, part) in [
        ("put a 1", "OK"),
        ("get --stream --prefix a", "a\n1"),
        ("lease grant 3600", "TTL(3600s)"),
        ("lease list", "found 1"),
        ("member list", "started, m2"),
        ("endpoint status --cluster", "3.7.4"),
        ("endpoint health -w json", "\"health\":true"),
        ("endpoint hashkv", "127"),
        ("alarm disarm", ""),
        ("compact 2", "compacted"),
        ("defrag", "Finished"),
        ("auth status", "false"),
        ("snapshot save file", "saved"),
        ("lock l echo held", "held"),
    ] {
        assert_has(&etcdctl(&members, words), part);
    }
    assert_has(
        &members.run("restore file --data-dir new").unwrap(),
        "1 keys and 1 leases",
    );
}

#[test]
fn mutex_election_and_stm_recipes_lose_no_increment() {
    let members = Members::new(3, "").started();
    output(&mut members.command(&built("recipes"), &members.urls())).unwrap();
    members
        .session(0)
        .run("get {key: c, end: d} => {kvs: [{value: 120}, {value: 120}, {value: 120}]}");
}

#[test]
fn store_is_imported_under_writes_and_exported_again() {
    let old = real_etcd().started();
    let ours = Members::new(1, "");
    let mut source = old.session(0);
    source.fill(500, 100);
    let mut import = ours.spawn_tool(
        "import",
        &mut ours.command(
            &ours.program,
            &format!("import --no-freeze --from {} file", old.url(0)),
        ),
    );
    old.wait_for("its progress", || {
        source.run("puts a");
        ours.tool_log("import").find("Stop the writers")
    });
    source.run("grant {ID: 7, TTL: 600} \n put {key: b, lease: 7} \n del {key: k001, end: k002}");
    assert!(import.wait().unwrap().success());
    ours.run("restore file --data-dir m0.etcd").unwrap();
    let ours = ours.started();
    let [before, after] =
        [&old, &ours].map(|one| one.session(0).call("get {key: a, end: z}").unwrap());
    assert!(
        before["kvs"] == after["kvs"]
            && before["header"]["revision"] == after["header"]["revision"]
    );

    let mut new = real_etcd().started();
    new.session(0).run("puts a \n del {key: a}");
    etcdctl(&new, "snapshot save empty.db");
    let peer = new.url(100);
    let revision = after["header"]["revision"].as_str().unwrap();
    let words = format!(
        "snapshot restore empty.db --bump-revision {revision} --mark-compacted --data-dir raised \
         --name m0 --initial-cluster m0={peer} --initial-advertise-peer-urls {peer}"
    );
    output(&mut new.command(&built("etcdutl"), &words)).unwrap();
    new.flags += " --data-dir raised";
    let new = new.started();
    ours.run(&format!(
        "export --no-freeze --from {} --to {}",
        ours.url(0),
        new.url(0)
    ))
    .unwrap();
    assert!(etcdctl(&new, "get a z") == etcdctl(&old, "get a z"));
    new.session(0)
        .run("ttl {ID: 7, keys: true} => {grantedTTL: 600, keys: [b]}");
}
