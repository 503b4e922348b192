//! Tests that a member without disk space for its next segment reports it and turns clients away.

use crate::common::members::Members;
use crate::common::{assert_has, output, pause};
use quorate_testbed::FailureDetection;
use std::process::Command;
use std::{fs, io, thread};

/// A small tmpfs that is mounted on a member's data directory, and unmounted on drop.
struct Disk(String);

impl Disk {
    fn of(members: &Members, member: u16) -> Self {
        let dir = members.path(&format!("m{member}.etcd"));
        fs::create_dir(&dir).unwrap();
        output(Command::new("mount").args(["-t", "tmpfs", "-o", "size=32m", "none", &dir]))
            .unwrap();
        Self(dir)
    }

    fn fill(&self) {
        let mut file = fs::File::options();
        let file = file
            .create(true)
            .append(true)
            .open(format!("{}/filler", self.0));
        io::copy(&mut io::repeat(1), &mut file.unwrap()).unwrap_err();
    }

    fn free_space(&self) {
        fs::remove_file(format!("{}/filler", self.0)).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = output(Command::new("umount").args(["--lazy", &self.0]));
    }
}

#[test]
fn sole_member_with_a_full_disk_rejects_writes_and_serves_reads_even_after_a_restart() {
    let members = Members::new(1, "");
    let disk = Disk::of(&members, 0);
    let mut members = members.started();
    let mut session = members.session(0);
    session.run("puts a");
    let large = format!("put {{key: large, value: {}}}", "v".repeat(100_000));
    let refusal = members.wait_for("a refusal", || {
        disk.fill();
        session.call(&large).err().filter(|error| error.code == 8)
    });
    assert_has(&refusal.text, "database space exceeded");
    members.stop(0);
    disk.fill();
    members.start(0);
    members.session(0).run("get {key: a} => {kvs: [a]}");
    members.wait_for("the alarm", || {
        members
            .curl(0, "/health", "")
            .contains("NOSPACE")
            .then_some(())
    });
    assert_has(&members.curl(0, "/readyz", ""), "200");
    disk.free_space();
    members.session(0).run("until puts b");
}

#[test]
fn member_stalled_by_a_full_disk_ends_its_watches_but_passes_liveness_probes() {
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let disks = [0, 1, 2].map(|member| Disk::of(&members, member));
    let members = members.started();
    let [leader, full, _] = members.roles();
    let disk = &disks[usize::from(full)];
    let [mut writer, mut watcher] = [leader, full].map(|member| members.session(member));
    watcher.run("watch {key: a}");
    for _ in 0..50 {
        disk.fill();
        writer.fill(1, 100_000);
    }
    writer.run("puts a");
    assert_has(
        &watcher.response().unwrap_err().text,
        "disk of this node is full",
    );
    for (path, status) in [
        ("/health", "NOSPACE"),
        ("/readyz", "503"),
        ("/livez", "200"),
    ] {
        assert_has(&members.curl(full, path, ""), status);
    }
    assert_has(&members.curl(full, "/metrics", ""), "quorate_disk_full 1");
    for call in ["get {key: a}", "put {key: b}"] {
        assert_has(
            &watcher.call(call).unwrap_err().text,
            "disk of this node is full",
        );
    }
    writer.run("get {key: b} => {kvs: ~}");
    disk.free_space();
    members.wait_for("its health", || {
        members
            .curl(full, "/health", "")
            .ends_with("200")
            .then_some(())
    });
    watcher.run("get {key: a} => {kvs: [a]}");
}

#[test]
fn two_full_disks_of_three_block_writes_but_not_reads() {
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let disks = [0, 1, 2].map(|member| Disk::of(&members, member));
    let mut members = members.started();
    let [leader, one, other] = members.roles();
    let mut session = members.session(leader);
    session.run("puts a");
    let full = [one, other].map(|member| &disks[usize::from(member)]);
    let large = format!("put {{key: large, value: {}}}", "v".repeat(20_000));
    let refusal = members.wait_for("a refusal", || {
        full.iter().for_each(|disk| disk.fill());
        session.call(&large).err()
    });
    assert_has(&refusal.text, "database space exceeded");
    session.run("get {key: a} => {kvs: [a]}");
    members.kill_all();
    (0..3).for_each(|member| members.start(member));
    let mut session = members.session(leader);
    session.run("until get {key: a} => {kvs: [a]}");
    full.iter().for_each(|disk| disk.free_space());
    session.run("until puts b");
}

#[test]
fn follower_serves_reads_while_a_leader_with_a_full_disk_refuses_writes() {
    let members = Members::new(3, "");
    let disks = [0, 1, 2].map(|member| Disk::of(&members, member));
    let members = members.started();
    let mut session = members.session(members.roles()[0]);
    session.run("puts a");
    let large = format!("put {{key: large, value: {}}}", "v".repeat(20_000));
    members.wait_for("full disks", || {
        disks.iter().for_each(Disk::fill);
        session.call(&large).err()
    });
    let [_, follower, _] = members.roles();
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut session = members.session(follower);
            for _ in 0..10 {
                pause(100);
                session.run("get {key: a} => {kvs: [a]}");
            }
        });
        // The writes overlap, so that one is pending for the whole timeout of each read.
        while !reader.is_finished() {
            scope.spawn(|| drop(members.session(follower).call("put {key: b}")));
            pause(1_000);
        }
    });
}
