//! Tests of a cluster whose members are all copies, and of clones of whole data directories.

use crate::common::assert_has;
use crate::common::members::Members;
use crate::membership::{add, join};
use quorate_testbed::FailureDetection;
use serde_json::Value;

fn cluster(count: u16) -> Members {
    Members::new(count, "").detection(FailureDetection::Default)
}

fn list(members: &Members) -> Option<Value> {
    let response = members.session(0).call("members {linearizable: true}");
    Some(response.ok()?["members"].clone())
}

fn revision(members: &Members) -> u64 {
    let status = members.session(0).call("status {}").unwrap();
    status["header"]["revision"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap()
}

#[test]
fn recovery_from_copied_directories_awaits_all_members_and_picks_the_most_complete_log() {
    let mut members = cluster(3).secured().started();
    let listed = members.wait_for("the members", || list(&members));
    members.session(0).run("until puts a");
    for member in [0, 2] {
        members.stop(member);
        members.shell(&format!("cp -r m{member}.etcd/member copy{member}"));
        members.start(member);
    }
    members.session(1).run("until puts b");
    members.stop(1);
    members.kill_all();
    members.shell("mv m1.etcd/member copy1; rm -r m?.etcd");
    members.shell("for n in 0 1 2; do mkdir m$n.etcd; cp -r copy$n m$n.etcd/member; done");

    // Member 1 trusts the others, but they do not trust its certificate.
    members.shell("mkdir kept other; mv *.pem kept");
    members.write_certificates();
    members.shell("mv *.pem other; mv kept/* .; cat ca.pem >> other/ca.pem");
    let untrusted = members.words(1)
        + " --peer-cert-file=other/cert.pem --peer-key-file=other/key.pem \
           --peer-trusted-ca-file=other/ca.pem";
    members.spawn(1, &mut members.command(&members.program, &untrusted));
    members.start(0);
    members.start(2);
    for member in 0..3 {
        members.wait_for_log(member, "the peer certificates");
    }
    members.kill(1);
    members.wait_for_log(0, "it is down");
    members.shell("diff -r copy0 m0.etcd/member");

    members.start(1);
    members
        .session(0)
        .run("until get {key: a, end: z} => {kvs: [a, b]}");
    assert!(revision(&members) > 1_000_000);
    members.wait_for("the same members", || {
        list(&members).filter(|now| *now == listed)
    });
}

#[test]
fn recovery_from_copied_directories_keeps_added_members_and_learners_despite_a_kill() {
    let mut members = cluster(1).started();
    for member in [1, 2] {
        add(&members, &members.session(0), member, member == 2);
        join(&mut members, member);
        members.wait_for_log(member, "ready to serve client requests");
    }
    let listed = members.wait_for("the members", || list(&members));
    members.stop(2);
    members.session(0).run("until puts a");
    members.kill_all();
    members.shell("rm m?.etcd/member-mark.json");
    (0..3).for_each(|member| members.start(member));
    let chosen = members.wait_for("the recovery", || {
        (0..3).find(|member| {
            members
                .log(*member)
                .contains("once a majority has rejoined")
        })
    });
    members.start(chosen);
    members.wait_for("the same members", || {
        list(&members).filter(|now| *now == listed)
    });
    members.session(1).run("until get {key: a} => {kvs: [a]}");
}

#[test]
fn cluster_of_copies_starts_behind_proxies_whichever_members_look_like_copies() {
    for copies in ["m?", "m[01]"] {
        let mut members = cluster(3);
        members.start_proxies();
        members.start_all();
        members.session(0).run("until puts a");
        members.kill_all();
        members.shell(&format!("rm {copies}.etcd/member-mark.json"));
        (0..3).for_each(|member| members.start(member));
        for member in 0..3 {
            let check = "until get {key: a} => {kvs: [a]}";
            members.session(member).run(check);
        }
    }
}

#[test]
fn running_member_joins_the_recovery_when_all_others_return_as_copies() {
    let mut members = cluster(3).started();
    members.session(2).run("until puts a");
    members.wait_for_log(2, "ready to serve client requests");
    members.cluster.kill_all(&[0, 1]).unwrap();
    members.shell("rm m[01].etcd/member-mark.json");
    (0..2).for_each(|member| members.start(member));
    members.session(0).run("until get {key: a} => {kvs: [a]}");
}

#[test]
fn members_serve_after_their_addresses_have_led_to_each_other() {
    let mut members = cluster(3);
    let proxies = members.start_proxies();
    members.start_all();
    members.session(0).run("until puts a");
    members.kill_all();
    let route = |members: &Members, shift: u16| {
        for (member, proxy) in (0..).zip(&proxies) {
            proxy.set_target(members.port(150 + (member + shift) % 3));
        }
    };
    route(&members, 1);
    (0..3).for_each(|member| members.start(member));
    for member in 0..3 {
        members.wait_for_log(member, "cannot serve keys yet");
    }
    route(&members, 0);
    for member in 0..3 {
        members.session(member).run("until puts b");
    }
}

#[test]
fn recovery_from_copied_directories_waits_while_an_unknown_member_is_running() {
    let mut members = cluster(2).started();
    members.kill_all();
    members.shell("cp -r m0.etcd/member copy0; cp -r m1.etcd/member copy1");
    members.start_all();
    add(&members, &members.session(0), 2, false);
    join(&mut members, 2);
    members.wait_for_health(2);
    members.cluster.kill_all(&[0, 1]).unwrap();
    members.shell("for n in 0 1; do rm -r m$n.etcd/*; mv copy$n m$n.etcd/member; done");
    members.count = 2;
    (0..2).for_each(|member| members.start(member));
    members.wait_for_log(0, "that is not a copy is connecting");
}

#[test]
fn cloned_data_directory_is_refused_even_while_the_original_member_is_down() {
    let mut members = cluster(2).secured().started();
    members.pause(0);
    members.shell("cp -a m0.etcd clone");
    members.resume(0);
    let words = members
        .words(0)
        .replace(&members.url(0), &members.url(3))
        .replace(&members.url(100), &members.url(103))
        + " --data-dir clone";
    assert_has(&members.run(&words).unwrap_err(), "as a clone");
    members.kill(0);
    assert_has(&members.run(&words).unwrap_err(), "as a clone");
    let forced = words + " --force-new-cluster --assume-stopped";
    members.spawn(3, &mut members.command(&members.program, &forced));
    members.session(3).run("puts a");
    members.start(0);
    members.session(0).run("until get {key: a} => {kvs: ~}");
}
