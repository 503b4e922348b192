//! Tests of data directories in the flat layout, whose files move into `member` at the next start.

use super::released_data::fixtures;
use super::upgrade::last_release;
use crate::common::members::Members;
use crate::common::{PROGRAM, assert_has, output};
use crate::judges::built;
use quorate_etcd::api::messages::{Empty, SnapshotResponse};
use std::fs;
use std::path::PathBuf;

/// The release whose stored directory has state version 1, and no `member` directory.
const VERSION_1: &str = "a60afe8";
/// The release whose stored directory has state version 2, and a placeholder.
const VERSION_2: &str = "8a29883e";
const HAS_STORED_KEYS: &str = "until get {key: a, end: z, keys_only: true} => {count: 102}";
const IS_EMPTY: &str = "get {key: a} => {count: ~}";

fn data(members: &Members, name: &str) -> PathBuf {
    PathBuf::from(members.path("m0.etcd")).join(name)
}

/// Returns a stopped cluster of one, with the stored directory of `release`.
fn stored_member(release: &str) -> Members {
    let members = Members::new(1, "");
    let stored = fixtures("single-member").unpack(release);
    fs::rename(stored, members.path("m0.etcd")).unwrap();
    members
}

fn assert_starts_with_its_data_in_member(members: &mut Members) {
    members.start(0);
    members.session(0).run(HAS_STORED_KEYS);
    members.kill(0);
    assert_eq!(members.shell("ls m0.etcd"), "member\nmember-mark.json\n");
}

#[test]
fn files_move_into_member_at_any_state_version_and_the_last_release_still_opens_them() {
    for (release, version) in [(VERSION_1, 1), (VERSION_2, 2)] {
        let mut members = stored_member(release);
        assert_starts_with_its_data_in_member(&mut members);
        // The last release cannot read the journal of a killed member, which a clean stop removes.
        members.start(0);
        members.session(0).run(HAS_STORED_KEYS);
        members.stop(0);

        members.program = last_release();
        members.start(0);
        members.wait_for_log(0, "`member` is not a backup");
        members.session(0).run(HAS_STORED_KEYS);
        members.stop(0);
        assert!(data(&members, "meta.properties").exists());

        PROGRAM.clone_into(&mut members.program);
        assert_starts_with_its_data_in_member(&mut members);
        members.start(0);
        members.session(0);
        members.wait_for_count(0, "quorate_etcd_state_version", version);
    }
}

#[test]
fn move_completes_despite_a_kill_at_any_step() {
    let steps = [
        "cd m0.etcd",
        "touch move-in.unfinished",
        "rm member/wal/* member/snap",
        "mkdir -p member/snap/db",
        "mv __cluster_metadata-0 member/wal",
        "mv meta.properties first-flags.json member/wal",
        // The last release was killed while it moved the files out again.
        "mv move-in.unfinished move-out.unfinished; mv member/wal/__cluster_metadata-0 .",
        "mv member/wal/* .; rm -r member",
    ];
    for done in 1..=steps.len() {
        let mut members = stored_member(VERSION_2);
        members.shell(&steps[..done].join(";"));
        assert_starts_with_its_data_in_member(&mut members);
    }
}

#[test]
fn files_of_a_running_member_are_not_moved() {
    let mut members = stored_member(VERSION_2);
    members.program = last_release();
    members.start(0);
    members.session(0).run(HAS_STORED_KEYS);
    let second = members.words(0).replace(&members.url(0), &members.url(1));
    let refusal = output(&mut members.command(PROGRAM, &second)).unwrap_err();
    assert_has(&refusal, "another process");
    assert!(!data(&members, "move-in.unfinished").exists());
}

#[test]
fn placeholder_on_another_file_system_is_refused_until_it_is_copied_back() {
    let mut members = stored_member(VERSION_2);
    let other = tempfile::tempdir_in("/dev/shm").unwrap();
    let other = other.path().display();
    members.shell(&format!(
        "cd m0.etcd; mv member {other}; ln -s {other}/member ."
    ));
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "on another file system");
    members.shell(&format!("cd m0.etcd; rm member; cp -r {other}/member ."));
    assert_starts_with_its_data_in_member(&mut members);
}

#[test]
fn member_without_its_placeholder_starts_empty_and_keeps_the_old_files() {
    let killed_during_wipe = "mkdir member wiped-1; mv meta.properties wiped-1";
    for script in ["true", killed_during_wipe] {
        let mut members = stored_member(VERSION_2);
        members.shell(&format!("cd m0.etcd; touch notes; mv member ..; {script}"));
        let restore = members.run("restore file --data-dir m0.etcd");
        assert_has(&restore.unwrap_err(), "not empty");
        members.start(0);
        members.wait_for_log(0, "wiped-1");
        members.session(0).run(IS_EMPTY);
        assert!(data(&members, "notes").exists());

        // `wiped-1` is a complete data directory once the placeholder is moved back into it.
        members.kill(0);
        members.shell("mv member m0.etcd/wiped-1");
        members.flags = "--data-dir m0.etcd/wiped-1".to_owned();
        members.start(0);
        members.session(0).run(HAS_STORED_KEYS);
    }
}

#[test]
fn placeholder_that_is_foreign_or_older_than_the_data_is_refused() {
    for (field, value) in [("random", 1), ("starts", 1_000)] {
        let members = stored_member(VERSION_2);
        let path = data(&members, "first-flags.json");
        let mut flags: serde_json::Value =
            serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        flags["member_folder"][field] = value.into();
        fs::write(path, flags.to_string()).unwrap();
        let refusal = members.run(&members.words(0)).unwrap_err();
        assert_has(&refusal, "is an older copy or from another data directory");
        assert!(data(&members, "meta.properties").exists());
    }
}

#[test]
fn placeholder_without_data_is_refused() {
    let members = stored_member(VERSION_2);
    members.shell("mkdir new; mv m0.etcd/member new");
    let refusal = members.run(&format!("{} --data-dir new", members.words(0)));
    assert_has(&refusal.unwrap_err(), "holds no data itself");
}

#[test]
fn directory_whose_placeholder_was_never_recorded_loses_no_data() {
    for script in ["true", "mv member member.unfinished"] {
        let mut members = stored_member(VERSION_2);
        members.shell(&format!(
            "cd m0.etcd; sed -i s/member_folder/unknown/ first-flags.json; {script}"
        ));
        members.start(0);
        members.session(0).run(HAS_STORED_KEYS);
    }
}

#[test]
fn state_version_rises_without_a_restart() {
    let members = stored_member(VERSION_2).started();
    let upgrade = format!("upgrade --endpoint {}", members.url(0));
    assert_has(&members.run(&upgrade).unwrap(), "has version 2");
    assert_has(
        &members.run(&(upgrade + " --to 3")).unwrap(),
        "has version 3",
    );
    members.wait_for_count(0, "quorate_etcd_state_version", 3);
}

#[test]
fn backup_at_state_version_1_has_the_format_of_etcd() {
    let members = stored_member(VERSION_1).started();
    let parts =
        (members.session(0)).download::<SnapshotResponse>("Maintenance/Snapshot", &Empty {});
    let bytes = Vec::from_iter(parts.unwrap().into_iter().flat_map(|part| part.blob));
    let bbolt_magic = 0xED0C_DAED_u32.to_le_bytes();
    assert_eq!(bytes[16..20], bbolt_magic);

    let mut restored = Members::new(1, "");
    fs::write(restored.path("backup"), bytes).unwrap();
    restored.run("restore backup --data-dir m0.etcd").unwrap();
    restored.start(0);
    restored.session(0).run(HAS_STORED_KEYS);
}

#[test]
fn members_join_a_cluster_at_state_version_1_and_recover_it_from_copies() {
    let mut members = stored_member(VERSION_1).started();
    members.count = 3;
    members.flags = "--initial-cluster-state=existing".to_owned();
    for member in 1..3 {
        members.start(member);
        members.session(member).run(HAS_STORED_KEYS);
    }
    members.reassign(&[0, 1, 2]);
    (0..3).for_each(|member| members.wait_for_health(member));
    (0..3).for_each(|member| members.stop(member));

    members.shell("rm m?.etcd/member-mark.json");
    (0..3).for_each(|member| members.start(member));
    (0..3).for_each(|member| members.session(member).run(HAS_STORED_KEYS));
    members.wait_for_count(0, "quorate_etcd_state_version", 2);
}

#[test]
fn etcd_refuses_a_data_directory_without_modifying_it() {
    let mut members = Members::new(1, "").started();
    members.stop(0);
    let list = "find m0.etcd -type d -print -o -printf '%p %s %T@\\n' | sort";
    let before = members.shell(list);
    members.program = built("server");
    let refusal = output(&mut members.command(&members.program, &members.words(0)));
    assert_has(&refusal.unwrap_err(), "is a directory");
    assert_eq!(members.shell(list), before);
}
