//! Checks that `--from-archive` restores its moment once, and never again.

use crate::common::members::Members;
use crate::common::{PROGRAM, assert_has, output};
use quorate_testbed::FailureDetection;
use std::path::Path;

fn update_archive(members: &Members) {
    let quorate = Path::new(PROGRAM).with_file_name("quorate");
    let port = members.port(100);
    let words = format!("archive update archive --bootstrap-controller 127.0.0.1:{port}");
    output(&mut members.command(&quorate.to_string_lossy(), &words)).unwrap();
}

fn wipe_all(members: &mut Members) {
    members.kill_all();
    members.shell("rm -r m?.etcd");
}

fn expect_keys(members: &Members, member: u16, keys: &str) {
    let script = format!("until get {{key: a, range_end: z}} => {{kvs: [{keys}]}}");
    members.wait_for_health(member);
    members.session(member).run(&script);
}

#[test]
fn flag_that_stays_set_restores_only_once() {
    let members = Members::new(3, "").detection(FailureDetection::Default);
    let mut members = members.started();
    members.session(0).run("until puts a");
    update_archive(&members);
    members.session(0).run("until puts b");
    update_archive(&members);
    wipe_all(&mut members);
    let flags = "--from-archive archive --revision 2";
    members.flags = flags.to_owned();
    members.start_all();
    expect_keys(&members, 0, "a");
    members.session(0).run("until puts c");

    // A member that lost its disk cannot reach the others at first.
    members.kill_all();
    members.shell("rm -r m0.etcd");
    members.start(0);
    members.wait_for_peer_port(0);
    let marker = members.path("m0.etcd/member/wal/quorate-restoring");
    members.wait_for("the marker of a restore", || {
        std::fs::metadata(&marker).ok()
    });
    (1..3).for_each(|member| members.start(member));
    expect_keys(&members, 0, "a, c");
    update_archive(&members);

    // Neither a member with data nor one that finds a peer needs the archive.
    members.flags = "--from-archive missing --time 2999-01-01T00:00:00Z".to_owned();
    members.start_all();
    members.kill(1);
    members.shell("rm -r m1.etcd");
    members.start(1);
    expect_keys(&members, 1, "a, c");

    wipe_all(&mut members);
    members.flags = flags.to_owned();
    let refusal = members.run(&members.words(0)).unwrap_err();
    assert_has(&refusal, "already been replaced");
    let mut words = refusal.split(' ');
    let consent = words.find(|word| word.starts_with("--replace-cluster="));
    members.flags = format!("{flags} {}", consent.unwrap());
    members.start_all();
    expect_keys(&members, 2, "a");
}

#[test]
fn archive_without_one_moment_is_refused() {
    let members = Members::new(1, "");
    for moment in ["", "--revision 2 --before-offset 3"] {
        let words = format!("{} --from-archive archive {moment}", members.words(0));
        assert_has(&members.run(&words).unwrap_err(), "needs one of --time");
    }
}
