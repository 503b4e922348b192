//! Tests of copying and removing the `member` directory. The `judges` tests cover directories that
//! etcdutl creates, and the `operations` tests those of earlier releases.

use crate::common::members::Members;
use crate::common::{assert_has, output};
use crate::membership::{add, join};
use quorate_testbed::FailureDetection;
use std::fs;
use std::path::PathBuf;

const PUT_BACK: &str = "rm -r m0.etcd/member; cp -r copy m0.etcd/member";
const PUT_ON_NEW_DISK: &str = "rm -r m0.etcd; mkdir m0.etcd; cp -r copy m0.etcd/member";

fn data(members: &Members, name: &str) -> PathBuf {
    PathBuf::from(members.path("m0.etcd")).join(name)
}

/// Starts a cluster, and copies the folder of member 0 between the writes of `a` and `b`.
fn cluster_with_copy(count: u16) -> Members {
    let mut members = Members::new(count, "")
        .detection(FailureDetection::Default)
        .started();
    members.session(0).run("puts a");
    members.stop(0);
    members.shell("cp -r m0.etcd/member copy");
    members.start(0);
    members.session(0).run("until puts b");
    members
}

#[test]
fn sole_member_is_restored_by_a_member_dir_copy_and_wiped_by_member_dir_deletion() {
    let mut members = cluster_with_copy(1);
    for (script, keys) in [
        (PUT_BACK, "[a]"),
        (PUT_ON_NEW_DISK, "[a]"),
        ("rm -r m0.etcd/member", "~"),
    ] {
        members.kill(0);
        members.shell(script);
        members.start(0);
        members
            .session(0)
            .run(&format!("get {{key: a, end: z}} => {{kvs: {keys}}}"));
    }
}

#[test]
fn copied_directory_in_a_multi_member_cluster_waits_for_a_leader_and_rejoins_empty() {
    let mut members = cluster_with_copy(3);
    for script in [PUT_BACK, PUT_ON_NEW_DISK] {
        members.cluster.kill_all(&[0, 1]).unwrap();
        members.shell(&format!("{script}; rm m0.log"));
        members.start(0);
        members.wait_for_log(0, "is a copy, which may lack votes");
        assert!(!data(&members, "wiped-1").exists());
        members.start(1);
        members.wait_for_health(0);
        members.shell("diff -r copy m0.etcd/wiped-1/member");
        members
            .session(0)
            .run("get {key: a, end: z} => {kvs: [a, b]}");
    }
}

#[test]
fn copied_directory_at_a_new_peer_url_is_untouched_while_the_original_is_a_member() {
    let mut members = cluster_with_copy(3);
    members.shell("mkdir drill; cp -r copy drill/member");
    let words = members
        .words(0)
        .replace(&members.url(0), &members.url(3))
        .replace(&members.url(100), &members.url(103))
        + " --data-dir drill";
    members.spawn(3, &mut members.command(&members.program, &words));
    assert!(!members.end_of(3));
    members.wait_for_log(3, "so this copy stays untouched");
    members.shell("diff -r copy drill/member");
}

#[test]
fn directory_copied_during_writes_restores_the_writes_made_before_the_copy() {
    let mut members = Members::new(1, "").started();
    let segment = "wal/__cluster_metadata-0/00000000000000000000.log";
    members.session(0).run("puts a");
    members.wait_for_placement(0);
    members.shell(&format!("head -c 65536 m0.etcd/member/{segment} > front"));
    members.session(0).run("puts b c d");
    members.wait_for_placement(0);
    members.kill(0);
    members.shell(&format!(
        "cp -r m0.etcd/member copy; dd if=front of=copy/{segment} conv=notrunc"
    ));
    members.shell(PUT_ON_NEW_DISK);
    members.start(0);
    members.session(0).run("get {key: a, end: z} => {kvs: [a]}");

    // A copy that was cut short must not pass for an empty store, which would have no users.
    members.kill(0);
    members.shell(&format!("truncate -s 0 copy/{segment}; {PUT_ON_NEW_DISK}"));
    members.start(0);
    assert!(!members.end_of(0));
}

#[test]
fn directory_copy_taken_before_a_crash_is_detected_as_a_copy() {
    let mut members = Members::new(2, "")
        .detection(FailureDetection::Default)
        .started();
    members.session(0).run("until puts a");
    members.shell("cp -a m0.etcd/member copy");
    let witness = || fs::read(data(&members, "member-mark.json")).unwrap();
    // The first change of the witness may still be for a write that the copy has.
    for _ in 0..2 {
        let earlier = witness();
        members.wait_for("a later position", || {
            members.session(0).run("until puts b");
            (witness() != earlier).then_some(())
        });
    }
    members.kill(0);
    members.shell("cp -a copy/. m0.etcd/member; chmod -R u+w m0.etcd");
    members.start(0);
    members.wait_for_log(0, "is a copy, which may lack votes");
}

#[test]
fn empty_members_do_not_bootstrap_while_a_copied_directory_awaits_recovery() {
    let mut members = cluster_with_copy(3);
    members.kill_all();
    members.shell(&format!("{PUT_ON_NEW_DISK}; rm -r m1.etcd m2.etcd"));
    members.start(0);
    members.wait_for_log(0, "is a copy, which may lack votes");
    (1..3).for_each(|member| members.start(member));
    for member in 1..3 {
        members.wait_for_log(member, "waits for the cluster to join");
    }
    for member in 0..2 {
        for (path, status) in [("/health", "503"), ("/readyz", "503"), ("/livez", "200")] {
            assert!(members.curl(member, path, "").ends_with(status), "{path}");
        }
    }
}

#[test]
fn full_data_dir_copies_stay_voters_and_a_single_copy_can_be_force_started() {
    let mut members = cluster_with_copy(3);
    members.kill_all();
    members.shell("for dir in m?.etcd; do cp -r $dir moved; rm -r $dir; mv moved $dir; done");
    members.start_all();
    members.kill_all();
    members.shell("for dir in m?.etcd; do cp -al $dir/member linked; rm -r linked; done");
    members.start_all();
    members.kill_all();
    members.shell(PUT_ON_NEW_DISK);
    "--force-new-cluster".clone_into(&mut members.flags);
    members.start(0);
    members.session(0).run("get {key: a, end: z} => {kvs: [a]}");
}

#[test]
fn directory_copied_before_the_cluster_grew_never_joins_with_its_stale_log() {
    let mut members = cluster_with_copy(1);
    for member in [1, 2] {
        add(&members, &members.session(0), member, false);
        join(&mut members, member);
        members.wait_for_health(member);
    }
    members.kill(0);
    members.shell(PUT_ON_NEW_DISK);
    members.start(0);
    assert!(!members.end_of(0));
    members.wait_for_log(0, "is connecting to this member");

    // While the others are down, the copy cannot know of them. Its log must not mix with theirs.
    members.kill_all();
    members.start(0);
    members.session(0).run("puts c");
    (1..3).for_each(|member| members.start(member));
    members
        .session(1)
        .run("until puts d \n get {key: a, end: z} => {kvs: [a, b, d]}");
    members
        .session(0)
        .run("get {key: a, end: z} => {kvs: [a, c]}");
}

#[test]
fn start_error_names_the_etcd_flag_and_leaves_the_users_path_unchanged() {
    let mut members = cluster_with_copy(1);
    members.stop(0);
    members.shell(
        "mv m0.etcd log.dirs; find log.dirs -name partition.metadata -printf %h | xargs rm -r",
    );
    let words = members.words(0) + " --data-dir log.dirs";
    let error = members.run(&words).unwrap_err();
    assert_has(&error, "Check the volume and --data-dir");
    assert_has(&error, "/log.dirs/");
}

#[test]
fn backup_copied_over_newer_files_is_refused_with_advice() {
    let mut members = cluster_with_copy(1);
    members.stop(0);
    members.shell("cp -r copy/. m0.etcd/member");
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "copied a backup over",
    );
    members.shell("touch backup.db; cp backup.db m0.etcd/member/snap/db");
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "quorate-etcd restore",
    );
}

#[test]
fn a_member_refuses_a_directory_whose_restore_was_killed() {
    let members = Members::new(1, "");
    output(&mut members.command("mkfifo", "file")).unwrap();
    let mut command = members.command(&members.program, "restore file --data-dir m0.etcd");
    let restore = members.spawn_tool("restore", &mut command);
    members.wait_for("its begin", || {
        fs::read_dir(data(&members, "")).ok()?.next()?.ok()
    });
    drop(restore);
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "has not finished");
}

#[test]
fn a_wal_with_a_bad_length_is_refused() {
    let members = Members::new(1, "");
    fs::create_dir_all(data(&members, "member/wal")).unwrap();
    let wal = data(&members, "member/wal/0000000000000000-0000000000000000.wal");
    for length in [u64::MAX, i64::MAX as u64, 9] {
        fs::write(&wal, length.to_le_bytes()).unwrap();
        let refusal = members.run(&members.words(0)).unwrap_err();
        assert_has(&refusal, "is damaged at byte 0");
        assert_eq!(fs::read_dir(data(&members, "")).unwrap().count(), 1);
    }
}
