//! Tests of the placeholder `member` directory inside a data directory. The `judges` tests cover
//! directories that etcdutl creates.

use crate::common::members::Members;
use crate::common::{assert_has, output};
use std::fs;
use std::path::PathBuf;

fn data(members: &Members, name: &str) -> PathBuf {
    PathBuf::from(members.path("m0.etcd")).join(name)
}

/// Starts or restarts the member, and asserts that it creates its `member` directory.
fn restart(members: &mut Members) {
    members.start_all();
    assert!(data(members, "member/wal/quorate-etcd.wal").is_file());
    assert!(data(members, "member/snap").is_file());
}

fn filled() -> Members {
    let mut members = Members::new(1, "");
    restart(&mut members);
    members.session(0).run("puts a");
    members
}

#[test]
fn a_member_without_its_folder_starts_empty_and_keeps_the_old_files() {
    let mut members = filled();
    fs::write(data(&members, "notes"), "").unwrap();
    fs::rename(data(&members, "member"), members.path("wiped-1")).unwrap();
    let second = members.words(0).replace(&members.url(0), &members.url(1));
    assert_has(&members.run(&second).unwrap_err(), "another process");
    members.kill(0);
    let restore = members.run("restore file --data-dir m0.etcd");
    assert_has(&restore.unwrap_err(), "not empty");
    restart(&mut members);
    members.wait_for_log(0, "wiped-1");
    members
        .session(0)
        .run("get {key: a} => {count: ~} \n puts b");
    assert!(data(&members, "notes").exists());

    // Simulate a crash in the middle of the second wipe.
    members.kill(0);
    fs::rename(data(&members, "member"), members.path("wiped-2")).unwrap();
    fs::create_dir(data(&members, "member")).unwrap();
    fs::create_dir(data(&members, "wiped-2")).unwrap();
    let [from, to] = ["meta.properties", "wiped-2/meta.properties"].map(|one| data(&members, one));
    fs::rename(from, to).unwrap();
    restart(&mut members);
    members.session(0).run("get {key: b} => {count: ~}");

    // Each `wiped-N` directory is a complete data directory once `member` is moved back into it.
    for (folder, key) in [("wiped-1", "a"), ("wiped-2", "b")] {
        members.kill(0);
        fs::rename(members.path(folder), data(&members, folder).join("member")).unwrap();
        members.flags = format!("--data-dir m0.etcd/{folder}");
        members.start(0);
        (members.session(0)).run(&format!("get {{key: a, end: z}} => {{kvs: [{key}]}}"));
    }
}

#[test]
fn a_folder_from_another_directory_is_refused_because_it_has_no_data() {
    let mut members = filled();
    members.kill(0);
    fs::rename(data(&members, "member"), members.path("copy")).unwrap();
    restart(&mut members);
    members.kill(0);
    fs::remove_dir_all(data(&members, "member")).unwrap();
    fs::rename(members.path("copy"), data(&members, "member")).unwrap();
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "from another data directory");

    fs::create_dir(members.path("new")).unwrap();
    fs::rename(data(&members, "member"), members.path("new/member")).unwrap();
    let refusal = members.run(&format!("{} --data-dir new", members.words(0)));
    assert_has(&refusal.unwrap_err(), "holds no data itself");
}

#[test]
fn an_older_copy_of_the_folder_is_refused() {
    let mut members = filled();
    let marked = data(&members, "member/wal/quorate-etcd.wal");
    let older = fs::read(&marked).unwrap();
    restart(&mut members);
    members.kill(0);
    fs::write(marked, older).unwrap();
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "is an older copy");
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
fn a_kill_while_the_folder_is_made_wipes_nothing() {
    let mut members = filled();
    for is_renamed in [true, false] {
        members.kill(0);
        let flags = fs::read_to_string(data(&members, "first-flags.json")).unwrap();
        assert_has(&flags, "member_folder");
        let earlier = flags.replace("member_folder", "unknown");
        fs::write(data(&members, "first-flags.json"), earlier).unwrap();
        if !is_renamed {
            let [from, to] = ["member", "member.unfinished"].map(|one| data(&members, one));
            fs::rename(from, to).unwrap();
        }
        restart(&mut members);
        members.session(0).run("get {key: a} => {count: 1}");
    }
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
