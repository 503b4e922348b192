//! Tests of the data directories of state version 2, whose `member` directory is a placeholder, and
//! of their switch to version 3.

use crate::common::members::Members;
use crate::common::{PROGRAM, assert_has, output};
use crate::judges::built;
use crate::operations::upgrade::last_release;
use quorate_testbed::FailureDetection;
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

/// Lets release 0.4.0 create a cluster, and restarts it with this build.
fn create(members: &mut Members) {
    members.program = last_release();
    members.start_all();
    (0..members.count).for_each(|member| members.wait_for_log(member, "ready to serve"));
    PROGRAM.clone_into(&mut members.program);
    restart(members);
}

fn filled_cluster() -> Members {
    let mut members = Members::new(1, "");
    create(&mut members);
    members.session(0).run("puts a");
    members
}

#[test]
fn member_without_its_member_directory_starts_empty_and_keeps_the_old_files() {
    let mut members = filled_cluster();
    fs::write(data(&members, "notes"), "").unwrap();
    fs::rename(data(&members, "member"), members.path("wiped-1")).unwrap();
    let second = members.words(0).replace(&members.url(0), &members.url(1));
    assert_has(&members.run(&second).unwrap_err(), "another process");
    members.kill(0);
    let restore = members.run("restore file --data-dir m0.etcd");
    assert_has(&restore.unwrap_err(), "not empty");
    members.start_all();
    members.wait_for_log(0, "wiped-1");
    members.session(0).run("get {key: a} => {count: ~}");
    members.kill(0);
    fs::remove_dir_all(data(&members, "member")).unwrap();
    create(&mut members);
    members.session(0).run("puts b");
    assert!(data(&members, "notes").exists());

    // Simulate a crash in the middle of the second wipe.
    members.kill(0);
    fs::rename(data(&members, "member"), members.path("wiped-2")).unwrap();
    fs::create_dir(data(&members, "member")).unwrap();
    fs::create_dir(data(&members, "wiped-2")).unwrap();
    let [from, to] = ["meta.properties", "wiped-2/meta.properties"].map(|one| data(&members, one));
    fs::rename(from, to).unwrap();
    members.start_all();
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
fn member_directory_from_another_data_directory_is_refused() {
    let mut members = filled_cluster();
    members.kill(0);
    fs::rename(data(&members, "member"), members.path("copy")).unwrap();
    create(&mut members);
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
fn older_copy_of_the_member_directory_is_refused() {
    let mut members = filled_cluster();
    let marked = data(&members, "member/wal/quorate-etcd.wal");
    let older = fs::read(&marked).unwrap();
    restart(&mut members);
    members.kill(0);
    fs::write(marked, older).unwrap();
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "is an older copy");
}

#[test]
fn kill_while_creating_the_member_directory_loses_no_data() {
    let mut members = filled_cluster();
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
fn members_that_join_an_older_cluster_keep_its_layout_and_can_downgrade() {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    create(&mut members);
    members.session(0).run("until puts a");
    for state in ["new", "existing"] {
        members.kill(0);
        members.shell("rm -r m0.etcd m0.log");
        members.flags = format!("--initial-cluster-state={state}");
        PROGRAM.clone_into(&mut members.program);
        members.start(0);
        members.wait_for_health(0);
        members.wait_for_log(0, "`member` is not a backup");
        members.program = last_release();
        members.start(0);
        members
            .session(0)
            .run("until get {key: a} => {kvs: [a]} \n status {} => {isLearner: ~}");
    }
}

#[test]
fn layout_migration_completes_despite_a_kill_at_any_step() {
    let mut members = filled_cluster();
    let upgrade = format!("upgrade --endpoint {}", members.url(0));
    assert_has(&members.run(&upgrade).unwrap(), "has version 2");
    assert_has(
        &members.run(&(upgrade + " --to 3")).unwrap(),
        "has version 3",
    );
    members.kill(0);
    members.shell("cp -r m0.etcd switched");
    let steps = [
        "cd m0.etcd",
        "touch move-in.unfinished",
        "rm member/wal/* member/snap",
        "mkdir -p member/snap/db",
        "mv __cluster_metadata-0 member/wal",
        "mv meta.properties first-flags.json member/wal",
    ];
    for done in 1..=steps.len() {
        members.shell(&format!(
            "rm -r m0.etcd; cp -r switched m0.etcd; {}",
            steps[..done].join(";")
        ));
        members.start_all();
        members.session(0).run("get {key: a} => {kvs: [a]}");
        members.kill(0);
        assert_eq!(members.shell("ls m0.etcd"), "member\nmember-mark.json\n");
    }
}

#[test]
fn etcd_and_release_0_4_0_refuse_a_new_layout_directory_without_modifying_it() {
    let mut members = Members::new(1, "").started();
    members.stop(0);
    let list = "find m0.etcd -type d -print -o -printf '%p %s %T@\\n' | sort";
    let before = members.shell(list);
    for (program, cause) in [
        (built("server"), "is a directory"),
        (last_release(), "stays untouched"),
    ] {
        members.program = program;
        let refusal = output(&mut members.command(&members.program, &members.words(0)));
        assert_has(&refusal.unwrap_err(), cause);
        assert_eq!(members.shell(list), before);
    }
}
