//! Tests of backup, restore, import and export. The `judges` tests repeat them with a real etcd.

use crate::common::members::Members;
use crate::common::{assert_has, block_on, pause};
use quorate_etcd::api::messages::*;
use quorate_etcd::state::store::{Lease, Store};
use quorate_etcd::transfer::leases::LeaseRenewer;
use quorate_testbed::FailureDetection;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{fs, thread};

fn filled_cluster() -> Members {
    let members = Members::new(1, "").started();
    members
        .session(0)
        .run("grant {ID: 7, TTL: 600} \n puts a a \n put {key: b, lease: 7}");
    members
}

#[test]
fn restore_keeps_all_keys_and_never_reuses_a_revision() {
    let parts = filled_cluster()
        .session(0)
        .download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {})
        .unwrap();
    let mut remaining = 0;
    for part in parts.iter().rev() {
        assert_eq!(part.remaining_bytes, remaining);
        remaining += part.blob.len() as u64;
    }
    let mut file: Vec<u8> = parts.into_iter().flat_map(|part| part.blob).collect();
    let new = Members::new(3, "").detection(FailureDetection::Default);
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
    // A restore derives its first revision from the clock, at 250,000 revisions per second.
    pause(1000);
    assert!((first + 250_000..1 << 53).contains(&again("")));
    assert!(again("--bump-revision 1000000000") > first);
    assert_eq!(again("--bump-revision 500"), 504);
    assert_eq!(again("--bump-revision 0"), 4);
}

#[test]
fn restores_of_a_backup_beyond_the_clock_derived_revision_get_distinct_revisions() {
    let saved = 3_000_000_000_000_000;
    let offset = 2_125_000_000_000_000;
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
    let (old, new, last) = (
        filled_cluster(),
        Members::new(1, ""),
        Members::new(1, "").started(),
    );
    old.session(0).fill(300, 10);
    new.run(&format!("import --no-freeze --from {} file", old.url(0)))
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
fn transfer_that_could_lose_writes_or_logins_needs_a_flag_and_changes_nothing_without_it() {
    let (old, target) = (filled_cluster(), Members::new(1, "").started());
    let (from, to) = (old.url(0), target.url(0));
    let import = format!("import --from {from} file");
    let export = format!("export --allow-lower-revisions --from {from} --to {to}");
    for words in [&import, &export] {
        let refusal = old.run(words).unwrap_err();
        assert_has(&refusal, "Add --freeze");
        assert_has(&refusal, "or --no-freeze");
    }
    assert!(!fs::exists(old.path("file")).unwrap());

    old.session(0).run("RoleAdd {name: readers}");
    let refusal = old.run(&format!("{export} --freeze")).unwrap_err();
    assert_has(&refusal, "add --drop-auth");
    target.session(0).run("get {key: a, end: z} => {count: ~}");
    old.session(0).run("puts c");
    old.run(&format!("{export} --freeze --drop-auth")).unwrap();
    target.session(0).run("get {key: a, end: z} => {count: 3}");
}

#[test]
fn an_export_renews_its_leases_until_it_ends() {
    let target = Members::new(1, "").started();
    let mut session = target.session(0);
    let client = session.client.clone();
    let leases = LeaseRenewer::new(&client);
    let slow = async {
        leases
            .grant(&Lease {
                id: 7,
                ttl: 2,
                serial: 0,
            })
            .await?;
        // The simulated export outlasts the TTL.
        tokio::time::sleep(Duration::from_secs(5)).await;
        Ok(())
    };
    block_on(leases.run_with_keep_alive(slow)).unwrap();
    session.run("put {key: a, lease: 7} \n revoke {ID: 7}");
    let error = block_on(leases.run_with_keep_alive(async { Ok(()) })).unwrap_err();
    assert_has(&error.text, "lease 7");
}

const FROZEN: &str = "put {key: z} => 15 corrupt cluster";

#[test]
fn import_that_freezes_its_source_loses_no_acknowledged_write() {
    let old = filled_cluster();
    let new = Members::new(1, "");
    let writer = old.session(0);
    let (said, last) = thread::scope(|scope| {
        let put = move |number| writer.call(&format!("put {{key: c, value: {number}}}"));
        let load = scope.spawn(move || (0..100_000).map_while(|one| put(one).ok()).last());
        old.session(0).run("until get {key: c} => {count: 1}");
        let said = new.run(&format!("import --freeze --from {} file", old.url(0)));
        (said.unwrap(), load.join().unwrap().unwrap())
    });
    assert_has(&said, "stays frozen");
    old.session(0).run(FROZEN);
    new.run("restore file --data-dir m0.etcd").unwrap();
    let revision = last["header"]["revision"].as_str().unwrap();
    new.started().session(0).run(&format!(
        "get {{key: c}} => {{rev: {revision}, kvs: [{{mod_revision: {revision}}}]}}
         ttl {{ID: 7}} => {{grantedTTL: 600}}
         puts c"
    ));
}

/// Proxies one connection to `port`, and stops forwarding requests once one contains `stall`.
fn stalling_relay(listener: TcpListener, port: u16) {
    let (mut client, _) = listener.accept().unwrap();
    let mut server = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let [mut from, mut to] = [&server, &client].map(|one| one.try_clone().unwrap());
    thread::spawn(move || std::io::copy(&mut from, &mut to));
    let mut bytes = [0; 4096];
    let mut seen = Vec::<u8>::new();
    while let Ok(count @ 1..) = client.read(&mut bytes) {
        seen.extend(&bytes[..count]);
        if !seen.windows(5).any(|part| part == b"stall") {
            server.write_all(&bytes[..count]).unwrap();
        }
    }
}

#[test]
fn failed_or_interrupted_transfer_disarms_only_its_own_alarm() {
    let old = filled_cluster();
    let target = Members::new(1, "").started();
    let mut source = old.session(0);
    source.run("put {key: a, value: stall} \n alarm {action: 1, memberID: 5, alarm: 1}");
    let export = |to: &str| {
        let from = old.url(0);
        format!("export --freeze --allow-lower-revisions --from {from} --to {to}")
    };
    let is_thawed = "alarm {} => {alarms: [{memberID: 5}]}";
    for (number, signal) in [(1, Signal::INT), (2, Signal::TERM)] {
        let listener = TcpListener::bind(("127.0.0.1", target.port(number))).unwrap();
        let port = target.port(0);
        let name = format!("export{number}");
        thread::spawn(move || stalling_relay(listener, port));
        let words = export(&target.url(number));
        let mut process = old.spawn_tool(&name, &mut old.command(&old.program, &words));
        old.wait_for("the freeze", || old.tool_log(&name).find(" is frozen"));
        source.run("del {key: a} => 15 corrupt cluster");
        process.signal(signal).unwrap();
        assert!(!process.wait().unwrap().success());
        let undo = format!("etcdctl --endpoints {} alarm disarm", old.url(0));
        assert_has(old.tool_log(&name).lines().next().unwrap(), &undo);
        source.run(is_thawed);
    }
    let said = target.run(&format!("freeze --endpoint {}", target.url(0)));
    assert_has(&said.unwrap(), "the last revision is 1");
    target.session(0).run(FROZEN);
    let failure = old.run(&export(&target.url(0))).unwrap_err();
    assert_has(&failure, "no longer freezes");
    source.run(is_thawed);
}
