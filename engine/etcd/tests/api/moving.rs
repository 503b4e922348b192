//! Backups, import and export. `judges` does the same with a real etcd.

use crate::common::members::Members;
use crate::common::{assert_has, block_on};
use quorate_etcd::api::messages::*;
use quorate_etcd::state::store::{Lease, Store};
use quorate_etcd::transfer::leases::Leases;
use std::fs;
use std::time::Duration;

fn filled() -> Members {
    let members = Members::new(1, "").started();
    members
        .session(0)
        .run("grant {ID: 7, TTL: 600} \n puts a a \n put {key: b, lease: 7}");
    members
}

#[test]
fn a_restore_keeps_the_keys_and_uses_no_revision_twice() {
    let parts = filled()
        .session(0)
        .download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {})
        .unwrap();
    let (mut file, new): (Vec<u8>, _) = (
        parts.into_iter().flat_map(|part| part.blob).collect(),
        Members::new(3, ""),
    );
    fs::write(new.path("sound"), &file).unwrap();
    file[50] ^= 1;
    fs::write(new.path("wrong"), &file).unwrap();
    assert_has(
        &new.run("restore wrong --data-dir m0.etcd").unwrap_err(),
        "damaged",
    );
    (0..3).for_each(|member| {
        assert_has(
            &new.run(&format!("restore sound --data-dir m{member}.etcd"))
                .unwrap(),
            "2 keys",
        )
    });
    let mut new = new.started();
    assert_has(
        &new.run("restore sound --data-dir m0.etcd").unwrap_err(),
        "not empty",
    );
    new.start(1);
    let first = restored_revision(&new, 1);
    new.session(1).run(&format!(
        "get {{key: a, end: z}} => {{kvs: [{{mod_revision: 3, version: 2}}, {{lease: 7}}]}}
         watch {{key: a, start_revision: 5}}
         next => {{compact_revision: {first}}}
         revoke {{ID: 7}} => {{rev: {}}}",
        first + 1
    ));
    let sound = new.path("sound");
    let again = |more: &str| {
        let members = Members::new(1, "");
        let command = format!("restore {sound} --data-dir m0.etcd {more}");
        members.run(command.trim_end()).unwrap();
        restored_revision(&members.started(), 0)
    };
    assert!((first + 250_000..1 << 53).contains(&again("")));
    assert_eq!(again("--bump-revision 500"), 504);
}

#[test]
fn restores_of_a_backup_that_is_ahead_of_the_clock_differ_too() {
    let (saved, offset) = (3_000_000_000_000_000, 2_125_000_000_000_000);
    let [first, second] = [offset, offset + 4_000_000].map(|offset| {
        let mut store = Store::default();
        store.keys.revision = saved;
        store.on_restored(offset);
        store.keys.revision
    });
    assert!(first > saved && second == first + 250_000);
}

fn restored_revision(members: &Members, member: u16) -> i64 {
    let response = members.session(member).call("get {key: a}").unwrap();
    let revision = response["header"]["revision"].as_str().unwrap();
    revision.parse().unwrap()
}

#[test]
fn an_import_keeps_revisions_and_an_export_keeps_leases() {
    let (old, new, last) = (filled(), Members::new(1, ""), Members::new(1, "").started());
    old.session(0).fill(300, 10);
    new.run(&format!("import --from {} file", old.url(0)))
        .unwrap();
    new.run("restore file --data-dir m0.etcd").unwrap();
    let new = new.started();
    new.session(0).run(
        "get {key: a, end: z, limit: 1} => {rev: 304, count: 302, kvs: [{create_revision: 2}]}
         watch {key: a, start_revision: 304}
         next => {compact_revision: 305}",
    );
    let export = |more| {
        new.run(&format!(
            "export --from {} --to {} --no-wait {more}",
            new.url(0),
            last.url(0)
        ))
    };
    assert_has(&export("").unwrap_err(), "would miss");
    export("--allow-lower-revisions").unwrap();
    assert_has(&export("--allow-lower-revisions").unwrap_err(), "302 keys");
    last.session(0)
        .run("ttl {ID: 7, keys: true} => {grantedTTL: 600, keys: [b]}");
}

#[test]
fn an_export_renews_its_leases_until_it_ends() {
    let target = Members::new(1, "").started();
    let mut session = target.session(0);
    let client = session.client.clone();
    let leases = Leases::at(&client);
    let slow = async {
        leases
            .grant(&Lease {
                id: 7,
                ttl: 2,
                serial: 0,
            })
            .await?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        Ok(())
    };
    block_on(leases.kept_alive(slow)).unwrap();
    session.run("put {key: a, lease: 7} \n revoke {ID: 7}");
    let error = block_on(leases.kept_alive(async { Ok(()) })).unwrap_err();
    assert_has(&error.text, "lease 7");
}
