//! Brings back Kubernetes objects from the archive of a cluster, with the commands of the manual.

use crate::common::members::Members;
use crate::common::{PROGRAM, assert_has, output};
use crate::judges::built;
use crate::judges::clients::etcdctl;
use crate::judges::kubernetes::Kubernetes;
use quorate_testbed::{FailureDetection, Minio};
use serde_json::Value;
use std::path::Path;

/// Runs `quorate archive update` against the peer port of the first member.
fn update_archive(members: &Members, flags: &str) -> String {
    let quorate = Path::new(PROGRAM).with_file_name("quorate");
    let port = members.port(100);
    let words = format!("archive update archive --bootstrap-controller 127.0.0.1:{port} {flags}");
    let done = members
        .command(&quorate.to_string_lossy(), &words)
        .output()
        .unwrap();
    // The users are part of the state, so no warning may say that the archive lacks them.
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(
        done.status.success() && !errors.contains("users"),
        "{errors}"
    );
    String::from_utf8(done.stdout).unwrap()
}

fn restore_in_place(members: &mut Members, snapshot: &str) {
    members.kill_all();
    members.shell("mv m0.etcd old.etcd");
    members
        .run(&format!("restore {snapshot} --data-dir m0.etcd"))
        .unwrap();
    members.start_all();
}

#[test]
fn objects_that_were_deleted_by_mistake_come_back_from_the_revision_before() {
    let members = Members::new(1, "").detection(FailureDetection::Default);
    let mut members = members.secured().started();
    members.shell(
        "cat key.pem cert.pem > peer.pem && printf '%s\\n' security.protocol=SSL \
         ssl.truststore.location=$PWD/ca.pem ssl.keystore.location=$PWD/peer.pem > peer.properties",
    );
    let login = "--command-config peer.properties";
    let kubernetes = Kubernetes::start(&members);
    update_archive(&members, login);
    for name in ["one", "two"] {
        let create = format!("create configmap {name} --from-literal=name={name}");
        kubernetes.run(&create).unwrap();
    }
    let listed = kubernetes.run("get --raw /api/v1/namespaces/default/configmaps");
    let listed: Value = serde_json::from_str(&listed.unwrap()).unwrap();
    let revision = listed["items"][1]["metadata"]["resourceVersion"]
        .as_str()
        .unwrap();
    kubernetes.run("delete configmaps --all").unwrap();
    assert!(!update_archive(&members, login).contains("new base"));
    drop(kubernetes);

    let extracted = members.run(&format!("extract archive moment.db --revision {revision}"));
    assert_has(&extracted.unwrap(), &format!("of revision {revision}"));
    let status = output(&mut members.command(&built("etcdutl"), "snapshot status moment.db"));
    assert_has(&status.unwrap(), &format!(", {revision}, "));
    restore_in_place(&mut members, "moment.db");
    let kubernetes = Kubernetes::start(&members);
    let names = kubernetes.run("get configmaps -o jsonpath={.items[*].data.name}");
    assert_eq!(names.unwrap().trim(), "one two");
    update_archive(&members, login);
}

#[test]
fn extracted_snapshot_lacks_a_user_that_was_deleted_after_its_moment() {
    let mut members = Members::new(1, "").started();
    etcdctl(&members, "user add alice:secret");
    etcdctl(&members, "put key old");
    update_archive(&members, "");
    etcdctl(&members, "user delete alice");
    etcdctl(&members, "put key new");
    update_archive(&members, "");
    let with_users = members.run("extract archive old.db --revision 2 --old-users");
    assert_has(&with_users.unwrap(), "1 users");
    assert_has(
        &members
            .run("extract archive late.db --revision 9")
            .unwrap_err(),
        "revision 3",
    );
    members.shell("cp -a archive damaged && truncate -s 0 damaged/*/*/*.piece");
    let refused = members.run("extract damaged moment.db --revision 2");
    assert_has(
        &refused.unwrap_err(),
        "a login that was revoked could return",
    );
    members
        .run("extract archive moment.db --revision 2")
        .unwrap();
    restore_in_place(&mut members, "moment.db");
    assert_eq!(
        etcdctl(&members, "get key --print-value-only").trim(),
        "old"
    );
    assert_eq!(etcdctl(&members, "user list").trim(), "");
}

#[test]
fn moment_with_authentication_is_not_extracted_without_it() {
    let members = Members::new(1, "").started();
    for command in [
        "user add root:secret",
        "user grant-role root root",
        "auth enable",
        "--user root:secret put key protected",
        "--user root:secret auth disable",
    ] {
        etcdctl(&members, command);
    }
    update_archive(&members, "");
    let refused = members.run("extract archive moment.db --revision 2");
    assert_has(&refused.unwrap_err(), "would be unprotected");
}

#[test]
fn user_of_an_older_snapshot_enters_an_earlier_moment_only_by_choice() {
    for restores_old_users in [true, false] {
        let mut members = Members::new(1, "").started();
        etcdctl(&members, "user add alice:secret");
        etcdctl(&members, "user add mallory:secret");
        etcdctl(&members, "snapshot save old.db");
        etcdctl(&members, "user delete mallory");
        update_archive(&members, "");
        members.run("extract archive newest.db").unwrap();
        restore_in_place(
            &mut members,
            if restores_old_users {
                "old.db"
            } else {
                "newest.db"
            },
        );
        etcdctl(&members, "put key restored");
        update_archive(&members, "");

        let extract = "extract archive moment.db --chain 1";
        let mut extracted = members.run(extract);
        if restores_old_users {
            let refusal = extracted.unwrap_err();
            assert_has(&refusal, "before: the user \"mallory\".");
            assert_has(&refusal, "--users-of-chain 1");
            extracted = members.run(&format!("{extract} --users-of-chain 1"));
        }
        assert_has(&extracted.unwrap(), "1 users");
    }
}

#[test]
fn damaged_value_blocks_only_the_revisions_from_its_piece_on() {
    let members = Members::new(1, "").started();
    for value in ["intact", "damaged"] {
        etcdctl(&members, &format!("put key {value}"));
        update_archive(&members, "");
    }
    members.shell("LC_ALL=C sed -i s/damaged/DAMAGED/ archive/*/*/*.piece");
    let extracted = members.run("extract archive moment.db --revision 2");
    assert_has(&extracted.unwrap(), "of revision 2");
    let refused = members.run("extract archive later.db --revision 3");
    assert_has(&refused.unwrap_err(), ".piece is damaged");
}

#[test]
fn cluster_whose_machines_are_all_lost_returns_from_a_bucket() {
    let minio = Minio::start().unwrap();
    let url = minio.url("etcd");
    let quorate = Path::new(PROGRAM).with_file_name("quorate");
    let old = Members::new(3, "").started();
    let port = old.port(100);
    let update = format!("archive update {url} --bootstrap-controller 127.0.0.1:{port}");
    let granted = etcdctl(&old, "lease grant 3600");
    let lease = granted.split(' ').nth(1).unwrap();
    for command in [
        "user add alice:secret",
        "put jobs/a first",
        &format!("put jobs/leased owner --lease {lease}"),
        "put jobs/b second",
        "del jobs/a",
    ] {
        etcdctl(&old, command);
        let mut command = old.command(&quorate.to_string_lossy(), &update);
        output(command.envs(minio.environment())).unwrap();
    }
    let keys = |members: &Members| {
        let listed = etcdctl(members, "get jobs/ --prefix -w json");
        serde_json::from_str::<Value>(&listed).unwrap()["kvs"].clone()
    };
    let old_keys = keys(&old);
    assert_eq!(old_keys.as_array().map(Vec::len), Some(2));
    let mut new = Members::new(3, "");
    drop(old);

    let mut extract = new.command(PROGRAM, &format!("extract {url} newest.db"));
    output(extract.envs(minio.environment())).unwrap();
    for member in 0..3 {
        let restore = format!("restore newest.db --data-dir m{member}.etcd --bump-revision 0");
        new.run(&restore).unwrap();
    }
    new.start_all();
    assert_eq!(keys(&new), old_keys);
    assert_has(&etcdctl(&new, "lease list"), lease);
    assert_has(&etcdctl(&new, "user list"), "alice");
    assert_has(&etcdctl(&new, "get jobs/a --rev 2"), "first");
}
