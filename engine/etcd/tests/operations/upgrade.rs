//! Tests upgrades, downgrades and mixed clusters with the last release. `.ci/release upgrades` runs
//! them.

use crate::common::members::{FOUND_WITH_MAJORITY, Members};
use crate::common::random::Random;
use crate::common::script::Session;
use crate::common::{PROGRAM, assert_has, output};
use quorate_etcd::api::messages::{Done, Empty, HashResponse, SnapshotResponse};
use quorate_etcd::state::store::Command as Change;
use quorate_testbed::FailureDetection;
use quorate_testbed::releases::last_release_binary;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// Returns the path of the last release's `quorate-etcd`, and builds the release if necessary.
pub fn last_release() -> String {
    let binary = last_release_binary(env!("CARGO_TARGET_TMPDIR"), "-etcd");
    binary.display().to_string()
}

/// Starts three members on the last release, and then upgrades all except member 0.
fn mixed_version_cluster(flags: &str) -> Members {
    let mut members = Members::new(3, flags).detection(FailureDetection::Default);
    members.program = last_release();
    let mut members = members.started();
    PROGRAM.clone_into(&mut members.program);
    for member in 1..3 {
        members.start(member);
        members.session(member);
    }
    members
}

/// Restarts a member with `program` while a client writes through another member. Returns the keys
/// of the acknowledged writes.
fn switch(
    members: &mut Members,
    member: u16,
    program: &str,
    round: usize,
    connect: fn(&Members, u16) -> Session,
) -> Vec<String> {
    let writer = connect(members, (member + 1) % 3);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let is_done = &is_done;
        let load = scope.spawn(move || {
            let keys = (0..20_000).map(|number| format!("k{round}.{number}"));
            let value = "v".repeat(2_000);
            let put = |key: &String| writer.call(&format!("put {{key: {key}, value: {value}}}"));
            let mut acknowledged = Vec::new();
            for key in keys.filter(|key| put(key).is_ok()) {
                acknowledged.push(key);
                if acknowledged.len() >= 20 && is_done.load(Ordering::Relaxed) {
                    break;
                }
            }
            acknowledged
        });
        members.stop(member);
        program.clone_into(&mut members.program);
        members.start(member);
        connect(members, member);
        is_done.store(true, Ordering::Relaxed);
        load.join().unwrap()
    })
}

#[test]
fn cluster_with_a_token_is_upgraded_under_load_and_downgrades() {
    let flags = "--initial-cluster-token=ours \
                 --quorate metadata.log.max.record.bytes.between.snapshots=65536";
    let old = last_release();
    let mut members = Members::new(3, flags).detection(FailureDetection::Default);
    members.program.clone_from(&old);
    let mut members = members.started();
    let mut keys = Vec::new();
    for (round, program) in [PROGRAM, &old]
        .into_iter()
        .flat_map(|one| [one; 3])
        .enumerate()
    {
        keys.extend(switch(
            &mut members,
            round as u16 % 3,
            program,
            round,
            Members::session,
        ));
    }
    assert!(keys.len() >= 100, "{}", keys.len());
    for member in 0..3 {
        let mut session = members.session(member);
        for key in &keys {
            session.run(&format!(
                "get {{key: {key}, keys_only: true}} => {{count: 1}}"
            ));
        }
    }
}

#[test]
fn secured_cluster_is_upgraded_under_load_and_downgrades() {
    let old = last_release();
    let flags = "--bcrypt-cost=4 --quorate metadata.log.max.record.bytes.between.snapshots=65536";
    let mut members = Members::new(3, flags)
        .detection(FailureDetection::Default)
        .secured();
    members.program.clone_from(&old);
    let mut members = members.started();
    let mut keys = Vec::new();
    members.session(0).run(
        "UserAdd {Name: root, password: secret}
         UserGrantRole {user: root, role: root}
         UserAdd {Name: ann, password: secret}
         AuthEnable {}",
    );
    let root = |members: &Members, member| members.session_of(member, "root:secret");
    for (pass, program) in [PROGRAM, &old].into_iter().enumerate() {
        for member in 0..3 {
            keys.extend(switch(
                &mut members,
                member,
                program,
                3 * pass + usize::from(member),
                root,
            ));
        }
        let denied = members.session_of(0, "ann:secret").call("get {key: k}");
        assert_has(&denied.unwrap_err().text, "permission denied");
    }
    assert!(keys.len() >= 100, "{}", keys.len());
    for member in 0..3 {
        let mut session = root(&members, member);
        for key in &keys {
            session.run(&format!(
                "get {{key: {key}, keys_only: true}} => {{count: 1}}"
            ));
        }
    }
}

/// Releases must agree on both values, because members compare hashes of their serialized state,
/// and each member decides independently whether a write fits the quota.
#[test]
fn old_and_new_release_produce_identical_snapshots_and_quota_usage() {
    let members = mixed_version_cluster("--quota-backend-bytes=40000");
    let sessions = [0, 1].map(|member| members.session(member));
    let mut random = Random {
        seed: 5,
        revision: 1,
    };
    for _ in 0..15 {
        for _ in 0..60 {
            let command = random.command();
            let writer = &sessions[0];
            let done = match &command {
                Change { put: Some(put), .. } => writer.download::<Done>("KV/Put", put),
                Change { txn: Some(txn), .. } => writer.download("KV/Txn", &**txn),
                Change {
                    delete: Some(delete),
                    ..
                } => writer.download("KV/DeleteRange", &**delete),
                Change {
                    compact: Some(compact),
                    ..
                } => writer.download("KV/Compact", compact),
                Change {
                    grant: Some(grant), ..
                } => writer.download("Lease/LeaseGrant", grant),
                Change { revoke, .. } => {
                    writer.download("Lease/LeaseRevoke", revoke.as_ref().unwrap())
                }
            };
            if let Ok(
                [
                    Done {
                        header: Some(header),
                    },
                ],
            ) = done.as_deref()
            {
                random.revision = header.revision;
            }
        }
        let of_member = |session: &Session| {
            let parts = session.download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {});
            let bytes = Vec::from_iter(parts.unwrap().into_iter().flat_map(|part| part.blob));
            let hash = session.download::<HashResponse>("Maintenance/HashKV", &Empty {});
            (
                bytes,
                hash.unwrap()[0].hash,
                session.call("status {}").unwrap()["dbSize"].clone(),
            )
        };
        // A backup contains the Raft term, so an election between the two backups makes them
        // differ.
        members.wait_for("equal states", || {
            (of_member(&sessions[0]) == of_member(&sessions[1])).then_some(())
        });
    }
}

#[test]
fn leases_are_renewed_through_a_leader_of_the_last_release() {
    let members = mixed_version_cluster("");
    let id = &members.session(0).call("status {}").unwrap()["header"]["member_id"];
    members.wait_for("the older leader", || {
        let leader = members.roles()[0];
        let _ = (members.session(leader)).call(&format!("move {{targetID: {id}}}"));
        (leader == 0).then_some(())
    });
    (members.session(1)).run(
        "grant {ID: 1, TTL: 60} \n renew {ID: 1} => {TTL: 60} \n renew {ID: 2} => {ID: 2, TTL: ~}",
    );
}

#[test]
fn new_member_joins_a_leader_of_the_last_release() {
    let mut members = Members::new(1, "");
    members.program = last_release();
    let mut members = members.started();
    members.session(0).run("puts a");
    (members.count, members.program) = (2, PROGRAM.to_owned());
    members.flags += " --initial-cluster-state=existing";
    members.start(1);
    members.session(1).run("get {key: a} => {kvs: [a]}");
}

/// Release 0.8.0 bootstraps with a majority, and its voters stay static until all have run.
#[test]
fn cluster_that_began_without_its_third_member_upgrades_and_admits_that_member() {
    let mut members = Members::new(3, FOUND_WITH_MAJORITY).detection(FailureDetection::Default);
    members.program = last_release();
    (0..2).for_each(|member| members.start(member));
    members.session(0).run("until puts a");
    members.session(1).run("until get {key: a} => {kvs: [a]}");
    members.flags.clear();
    PROGRAM.clone_into(&mut members.program);
    for (member, key) in [(0, "b"), (1, "c")] {
        members.stop(member);
        members.start(member);
        members.session(member).run(&format!("until puts {key}"));
    }
    members.kill_all();
    (0..2).for_each(|member| members.start(member));
    members.session(0).run("until puts d");

    members.start(2);
    members.wait_for_health(2);
    members.wait_for_bootstrap(2);
    members.kill(0);
    (members.session(2)).run("until puts e \n get {key: a, end: z} => {count: 5}");
}

#[test]
fn restored_member_keeps_its_revision_after_a_downgrade() {
    let old = mixed_version_cluster("");
    let mut new = Members::new(1, "");
    old.session(0).run("put {key: a, value: b}");
    let parts = old
        .session(1)
        .download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {});
    let bytes = Vec::from_iter(parts.unwrap().into_iter().flat_map(|part| part.blob));
    fs::write(new.path("backup"), bytes).unwrap();
    // A restore by this release has a state version that the last release refuses.
    output(&mut new.command(&last_release(), "restore backup --data-dir m0.etcd")).unwrap();
    new.run("restore backup --data-dir other").unwrap();
    new.start(0);
    let written = new.session(0).call("put {key: c, value: d}").unwrap();
    let revision = written["header"]["revision"].as_str().unwrap();
    new.wait_for_log(0, "made a snapshot of the log");
    new.stop(0);
    new.program = last_release();
    new.start(0);
    new.session(0).run(&format!(
        "get {{key: a, end: z}} => {{count: 2, rev: {revision}}}"
    ));
}
