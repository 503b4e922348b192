//! Tests that the data of every release opens whole, with the fixtures in `stored`.
//!
//! `single-member` has a directory of each release. Each of `state-1` to `state-3` continues one of
//! those with the first release that had that state version, and with the last release. These
//! fixtures also have a backup, and the responses that the release gave to [`QUERIES`].
//! `quorate_testbed::releases` says how to add a fixture.

use super::upgrade::last_release;
use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{PROGRAM, assert_has, output};
use quorate_etcd::api::messages::{Empty, SnapshotResponse};
use quorate_testbed::releases::{Fixtures, last_release_binary};
use serde_json::Value;
use std::fs;
use std::path::Path;

const SMALL_SNAPSHOTS: &str = "--quorate metadata.log.max.record.bytes.between.snapshots=65536 \
                               --quorate internal.metadata.log.segment.bytes=65536";

/// Requests whose responses show the keys, their history, the leases, the users and the roles.
const QUERIES: [&str; 9] = [
    "get {key: a, end: z}",
    "get {key: a, end: z, revision: 104}",
    "get {key: a, end: z, revision: 49}",
    "leases {}",
    "ttl {ID: 1, keys: true}",
    "ttl {ID: 2, keys: true}",
    "UserList {}",
    "UserGet {Name: ann}",
    "RoleGet {Name: own}",
];

pub fn fixtures(kind: &str) -> Fixtures {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/operations/stored");
    Fixtures {
        directory: Path::new(stored).join(kind),
        scratch: env!("CARGO_TARGET_TMPDIR").into(),
    }
}

fn large_value() -> String {
    "v".repeat(2_000)
}

/// Writes the keys `k0` to `k99`, which is enough for a snapshot.
fn write_until_snapshot(members: &Members, session: &mut Session) {
    for number in 0..100 {
        session.run(&format!("put {{key: k{number}, value: {}}}", large_value()));
    }
    members.wait_for_log(0, "made a snapshot of the log");
}

/// Stores the directory of a member with keys and a lease, before and after a snapshot.
fn write_single_member(fixture: &Path) {
    let mut members = Members::new(1, SMALL_SNAPSHOTS);
    members.program = last_release();
    let mut members = members.started();
    let mut session = members.session(0);
    session.run("grant {ID: 1, TTL: 600} \n put {key: a, value: b, lease: 1}");
    write_until_snapshot(&members, &mut session);
    session.run("put {key: m, value: last}");
    members.stop(0);
    fs::rename(members.path("m0.etcd"), fixture).unwrap();
}

#[test]
fn single_member_of_each_release_opens_whole_and_accepts_writes() {
    for fixture in fixtures("single-member").unpack_each(write_single_member) {
        let mut members = Members::new(1, "");
        fs::rename(&fixture, members.path("m0.etcd")).unwrap();
        members.start(0);
        let mut session = members.session(0);
        session.run(
            "renew {ID: 1} => {TTL: 600}
             put {key: new, value: b}
             get {key: a, end: z, keys_only: true} => {count: 103, rev: 104}
             get {key: a} => {kvs: [{value: b, lease: 1, mod_revision: 2}]}
             get {key: m} => {kvs: [{value: last, mod_revision: 103}]}",
        );
        for number in 0..100 {
            let stored = format!("{{value: {}, mod_revision: {}}}", large_value(), number + 3);
            session.run(&format!("get {{key: k{number}}} => {{kvs: [{stored}]}}"));
        }
    }
}

/// Connects to the member, as `root` if its state version has users.
fn root_session(members: &Members, state_version: u16) -> Session {
    match state_version {
        1 => members.session(0),
        _ => members.session_of(0, "root:secret"),
    }
}

/// Returns the responses to [`QUERIES`], without the fields that differ between two starts.
fn responses(session: &Session, state_version: u16) -> Vec<Value> {
    let respond = |query: &&str| match session.call(query) {
        Ok(mut response) => {
            response["header"] = response["header"]["revision"].take();
            response["TTL"].take();
            response
        }
        Err(error) => error.to_string().into(),
    };
    let without_users = &QUERIES[..6];
    let queries = if state_version == 1 {
        without_users
    } else {
        &QUERIES
    };
    queries.iter().map(respond).collect()
}

fn update_archive(members: &Members, quorate: &Path, archive: &Path) -> String {
    let words = format!(
        "archive update --bootstrap-controller 127.0.0.1:{}",
        members.port(100)
    );
    output(
        members
            .command(&quorate.to_string_lossy(), &words)
            .arg(archive),
    )
    .unwrap()
}

/// Continues the single member of the release `creator`, which has this state version. Stores the
/// directory of the killed member, a backup, an archive and the responses.
fn write_state(fixture: &Path, state_version: u16, creator: &str) {
    let mut members = Members::new(1, SMALL_SNAPSHOTS);
    members.program = last_release();
    fs::rename(
        fixtures("single-member").unpack(creator),
        members.path("m0.etcd"),
    )
    .unwrap();
    if state_version > 1 {
        members.flags += " --bcrypt-cost=4";
    }
    members.start(0);
    if state_version > 1 {
        members.session(0).run(
            "UserAdd {Name: root, password: secret}
             UserGrantRole {user: root, role: root}
             UserAdd {Name: ann, password: secret}
             RoleAdd {Name: own}
             RoleGrantPermission {Name: own, perm: {permType: READ, key: a, end: b}}
             UserGrantRole {user: ann, role: own}
             AuthEnable {}",
        );
    }
    let mut session = root_session(&members, state_version);
    write_until_snapshot(&members, &mut session);
    let quorate = last_release_binary(env!("CARGO_TARGET_TMPDIR"), "");
    update_archive(&members, &quorate, &fixture.join("archive"));
    session.run(
        "compact {revision: 50}
         grant {ID: 2, TTL: 900}
         put {key: b, value: leased, lease: 2}
         del {key: k1, end: k2}",
    );
    update_archive(&members, &quorate, &fixture.join("archive"));
    let parts = session.download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {});
    let backup = Vec::from_iter(parts.unwrap().into_iter().flat_map(|part| part.blob));
    fs::write(fixture.join("backup"), backup).unwrap();
    let responses = Value::from(responses(&session, state_version)).to_string();
    fs::write(fixture.join("responses.json"), responses).unwrap();
    members.kill(0);
    fs::rename(members.path("m0.etcd"), fixture.join("m0.etcd")).unwrap();
}

/// Starts the member, which must give the `expected` responses, enforce its roles and accept a
/// write.
fn assert_serves(members: &mut Members, state_version: u16, expected: &[Value]) {
    members.start(0);
    let mut session = root_session(members, state_version);
    assert_eq!(responses(&session, state_version), expected);
    session.run("put {key: new, value: v}");
    if state_version > 1 {
        members.session_of(0, "ann:secret").run(
            "get {key: a} => {count: 1}
             get {key: b} => 7 permission denied
             put {key: a} => 7 permission denied",
        );
    }
}

fn assert_restores(backup: &Path, state_version: u16, expected: &[Value]) {
    let mut members = Members::new(1, "");
    fs::rename(backup, members.path("backup")).unwrap();
    let restore = "restore backup --data-dir m0.etcd --bump-revision 0";
    members.run(restore).unwrap();
    assert_serves(&mut members, state_version, expected);
}

fn assert_archive_has(members: &Members, archive: &Path, state_version: u16, expected: &[Value]) {
    output(
        members
            .command(PROGRAM, "extract")
            .arg(archive)
            .arg("moment"),
    )
    .unwrap();
    assert_restores(members.path("moment").as_ref(), state_version, expected);
}

fn assert_state_opens_whole(state_version: u16, creator: &str) {
    let fixtures = fixtures(&format!("state-{state_version}"));
    for fixture in fixtures.unpack_each(|to| write_state(to, state_version, creator)) {
        let path = |name| fixture.path().join(name);
        let expected = fs::read(path("responses.json")).unwrap();
        let expected: Vec<Value> = serde_json::from_slice(&expected).unwrap();
        let mut members = Members::new(1, "--insecure");
        fs::rename(path("m0.etcd"), members.path("m0.etcd")).unwrap();
        assert_serves(&mut members, state_version, &expected);
        assert_restores(&path("backup"), state_version, &expected);

        // Archives exist since release 0.7.0.
        let archive = path("archive");
        if archive.exists() {
            assert_archive_has(&members, &archive, state_version, &expected);
            let quorate = Path::new(PROGRAM).with_file_name("quorate");
            assert_has(&update_archive(&members, &quorate, &archive), ".piece");
            let newest = responses(&root_session(&members, state_version), state_version);
            assert_archive_has(&members, &archive, state_version, &newest);
        }
    }
}

#[test]
fn state_version_1_opens_whole_with_its_backup_and_archive() {
    assert_state_opens_whole(1, "a60afe8");
}

#[test]
fn state_version_2_opens_whole_with_its_backup_and_archive() {
    assert_state_opens_whole(2, "8a29883e");
}

#[test]
fn state_version_3_opens_whole_with_its_backup_and_archive() {
    assert_state_opens_whole(3, "e9249222");
}

#[test]
fn calls_of_state_version_2_are_refused_until_the_version_is_raised() {
    let mut members = Members::new(1, "--bcrypt-cost=4");
    let fixture = fixtures("single-member").unpack("a60afe8");
    fs::rename(&fixture, members.path("m0.etcd")).unwrap();
    members.start(0);
    let mut session = members.session(0);
    let peer = members.url(101);
    let add = format!("MemberAdd {{peerURLs: ['{peer}'], isLearner: true}}");
    let alarm = "alarm {action: ACTIVATE, alarm: CORRUPT}";
    for call in ["UserAdd {Name: root}", "AuthEnable {}", &add, alarm] {
        let refusal = session.call(call).unwrap_err();
        assert_has(&refusal.text, "`quorate-etcd upgrade --endpoint URL`");
    }
    let upgrade = format!("upgrade --endpoint {}", members.url(0));
    members.wait_for("the upgrade", || members.run(&upgrade).ok());
    session.run(&format!(
        "{add}
         UserAdd {{Name: root, password: p}}
         UserGrantRole {{user: root, role: root}}
         AuthEnable {{}}"
    ));
}

#[test]
fn cluster_of_release_0_3_0_stores_its_token() {
    let mut members = Members::new(1, "--initial-cluster-token=ours");
    let fixture = fixtures("single-member").unpack("a60afe8");
    fs::rename(&fixture, members.path("m0.etcd")).unwrap();
    members.start(0);
    members.wait_for("the stored token", || {
        let found = members.shell("find m0.etcd -name quorate-name || true");
        (!found.is_empty()).then_some(())
    });
}
